//! Passes a key from one GarageKey to the next (B14).

use std::time::Duration;

use holdfast_crds::buckets::{GarageKey, Name};
use jiff::Timestamp;

use super::connect::Connection;
use super::object::KeyRun;
use super::{Shared, adoption, credentials, loss, secret};
use crate::buckets::Failure;
use crate::buckets::adoption::Basis;
use crate::buckets::handover::{self, Heir, Predecessor};

/// The new GarageKey that asks for this key, if there is one.
pub(super) async fn heir(shared: &Shared, key: &GarageKey) -> Result<Option<Heir>, Failure> {
    let mut candidates = Vec::new();
    for other in shared.decide(|directory| handover::possible_heirs(key, directory)) {
        let origin = credentials::origin(shared, &other).await?;
        candidates.push((other, origin));
    }
    Ok(shared.decide(|directory| handover::heir(key, &candidates, directory)))
}

/// Leaves the key of a deleted GarageKey, which has its record, for an heir.
pub(super) async fn leave(run: &KeyRun<'_>, heir: &Heir) -> Result<(), Failure> {
    let (own, id) = (Name::of(&run.object), run.object.id().unwrap_or_default().to_owned());
    match heir {
        Heir::Accepted(heir) => {
            let name = Name::of(&**heir);
            if name.namespace == own.namespace && heir.secret_name() == run.object.secret_name() {
                secret::orphan(run).await?;
            }
            run.event(false, "HandedOver", &format!("Key {id} stays in Garage for GarageKey {name}")).await;
        }
        Heir::Refused(heir) => {
            let name = Name::of(&**heir);
            let step = if run.shared.decide(|directory| directory.may_take_over(&**heir, &own)) {
                "resolve what the Ready condition of that object says".to_owned()
            } else {
                run.shared.decide(|directory| handover::consent(&**heir, &own, directory))
            };
            let note = format!(
                "Key {id} no longer works, but stays in Garage while GarageKey {name} may ask for it. To hand it over, {step}"
            );
            run.event(true, "Suspended", &note).await;
        }
    }
    Ok(())
}

/// Continues with the key of a previous object, if the new GarageKey asks for one. Fails while it has to wait for that.
pub(super) async fn take_up(run: &mut KeyRun<'_>, connection: &Connection) -> Result<(), Failure> {
    let origin = credentials::origin(run.shared, &run.object).await?;
    let find = |run: &KeyRun<'_>| {
        run.shared.decide(|directory| handover::key_predecessor(&run.object, &origin, directory))
    };
    let Some(found) = find(run) else { return Ok(()) };
    let id = found.key.id().unwrap_or_default();
    let Some(info) = run.session.key(connection, id).await? else {
        let name = Name::of(&found.key);
        if !found.is_gone {
            return Err(Failure::handover(format!(
                "Garage does not find the key of GarageKey {name}; see its Ready condition"
            )));
        }
        run.session.confirm_missing(connection, "key", id)?;
        loss::check_new(run, connection).await?;
        run.shared.remove_record::<GarageKey>(&found.key.cluster(), id).await?;
        // Another record may have the key.
        run.again_within(Duration::ZERO);
        return Err(Failure::waiting(format!("Garage no longer has the key of GarageKey {name}")));
    };
    // Other objects may have had their turn during that call.
    let Some(Predecessor { key: previous, is_gone, has_consented }) =
        find(run).filter(|now| now.key.id() == found.key.id())
    else {
        return Err(Failure::waiting("the previous GarageKey has just changed"));
    };
    let (own, name) = (Name::of(&run.object), Name::of(&previous));
    if !has_consented {
        let state = if is_gone { "managed" } else { "manages" };
        let step = run.shared.decide(|directory| handover::consent(&run.object, &name, directory));
        return Err(Failure::handover(format!(
            "B5: this object asks for the key that GarageKey {name} {state}; use other credentials, or, to move the key here, {step}"
        )));
    }
    if is_gone {
        let status = handover::take_up_key(&run.object, &previous, Timestamp::now());
        let found = credentials::found(run, &info, Basis::Record(name)).await?;
        if matches!(origin, handover::Origin::Imported(_))
            && crate::buckets::key::is_stopped(&info)
            && !found.is_known
        {
            return Err(Failure::new(
                "spec.importKey has the ID of a deleted key with another secret key. Garage cannot change that, and the old one may have \
                 leaked, so the key stays stopped. Import credentials with another ID, or the original ones",
            ));
        }
        return adoption::adopt_key(run, connection, &found, status).await.map(drop);
    }
    run.is_verified = true;
    if handover::is_reverted(&run.object, &previous) {
        return Err(Failure::handover(format!(
            "GarageKey {name} was renamed from this name, so this object takes its key back when that one is deleted. For a separate \
             key, remove spec.renamedFrom from that object"
        )));
    }
    // An application that moves in the same change needs its Secret before the previous object is pruned.
    if name.namespace != own.namespace || previous.secret_name() != run.object.secret_name() {
        secret::publish(run, connection, &info).await?;
    }
    Err(Failure::handover(format!(
        "GarageKey {name} manages the key or the Secret that this object asks for. This object takes over its credentials when that \
         one is deleted. For a separate key, use another Secret and other credentials"
    )))
}
