//! Finds the bucket or key of an object whose status does not name it: by evidence (B19), or by a confirmation (B20).

use holdfast_crds::buckets::{GarageBucket, GarageBucketStatus, Name};
use jiff::Timestamp;

use super::connect::Connection;
use super::memory::{BUCKETS, KEYS};
use super::object::{KeyRun, Managed, Run};
use super::{adoption, credentials, loss};
use crate::buckets::adoption::{Basis, Found, former_owner};
use crate::buckets::evidence::{self, Evidence, Subject};
use crate::buckets::key::suspended;
use crate::buckets::{Failure, with_alias};
use crate::garage::buckets::{BucketInfo, KeyInfo};

/// How many keys of one name a message offers.
const OFFERED: usize = 5;

async fn adopt_bucket(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
    info: BucketInfo,
    basis: Basis,
) -> Result<BucketInfo, Failure> {
    let status = GarageBucketStatus { bucket_id: Some(info.id.clone()), ..run.status.clone() };
    let found = Found { id: info.id.clone(), created: info.created, basis, is_known: false };
    adoption::adopt(run, connection, &found, status).await.map(|()| info)
}

/// Succeeds once the buckets or keys that only the ledger still names are missing for certain (B7).
fn write_off<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
    ids: &[String],
) -> Result<(), Failure> {
    let subject = Subject::of::<K>();
    for id in ids {
        if !run.session.memory.obsolete.contains(&(subject, id.clone())) {
            run.session.confirm_missing(connection, subject.word(), id)?;
            run.disown(id);
        }
    }
    Ok(())
}

/// The bucket that `spec.bucketId` names. The status names none, or one that is missing.
pub(super) async fn pinned_bucket(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
    id: &str,
) -> Result<BucketInfo, Failure> {
    if let Some(info) = run.session.bucket(connection, id).await? {
        return adopt_bucket(run, connection, info, Basis::BucketId).await;
    }
    if let Some(recorded) = run.object.id().map(str::to_owned) {
        loss::check_missing(run, connection, &recorded).await?;
    }
    Err(Failure::new(format!(
        "Garage has no bucket {id}; correct spec.bucketId, or remove it to create a bucket"
    )))
}

/// The bucket that has the object's alias, if the ledger or a confirmation says that it is the object's own.
pub(super) async fn bucket(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
) -> Result<Option<BucketInfo>, Failure> {
    let (shared, mut missing, mut renamed) = (run.shared, Vec::new(), None);
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    for id in shared.decide(|directory| evidence::buckets(&run.object, &ledger, directory)) {
        match run.session.bucket(connection, &id).await? {
            Some(info) if info.global_aliases.iter().any(|alias| alias == run.object.alias()) => {
                return adopt_bucket(run, connection, info, Basis::Evidence(Name::of(&run.object)))
                    .await
                    .map(Some);
            }
            Some(info) if shared.decide(|directory| evidence::is_confirmed(&run.object, &id, directory)) => {
                return adopt_bucket(run, connection, info, Basis::Confirmation).await.map(Some);
            }
            // A new namespace has asked for another alias than the earlier one had.
            Some(_)
                if shared
                    .decide(|directory| former_owner(&run.object, (&id, None), &ledger, directory))
                    .is_some() => {}
            Some(info) => renamed = Some(info),
            None => missing.push(id),
        }
    }
    let listing = run.session.list(connection, BUCKETS).await?;
    let is_new = run.object.id().is_none() && with_alias(listing, run.object.alias()).is_none();
    if let Some(info) = renamed.filter(|_| is_new) {
        return Err(evidence::ask_for_alias(&run.object, &info.id, &info.global_aliases));
    }
    let confirmed = shared.decide(|directory| {
        let id = evidence::unclaimed(&run.object, listing, directory)?;
        evidence::is_confirmed(&run.object, id, directory).then(|| id.to_owned())
    });
    if let Some(id) = confirmed
        && let Some(info) = run.session.bucket(connection, &id).await?
    {
        return adopt_bucket(run, connection, info, Basis::Confirmation).await.map(Some);
    }
    write_off(run, connection, &missing).map(|()| None)
}

/// Returns the key if it is adopted.
async fn adopt_key(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    (evidence, info): (Evidence, KeyInfo),
    basis: Basis,
) -> Result<Option<KeyInfo>, Failure> {
    let mut status = run.status.clone();
    evidence.restore(&run.object, &mut status, Timestamp::now());
    let found = credentials::found(run, &info, basis).await?;
    Ok(adoption::adopt_key(run, connection, &found, status).await?.then_some(info))
}

/// Those of these keys that Garage has, newest first, and the IDs of the others. A key whose deletion has begun is neither.
async fn look_up(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    all: Vec<Evidence>,
) -> Result<(Vec<(Evidence, KeyInfo)>, Vec<String>), Failure> {
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for evidence in all {
        match run.session.key(connection, &evidence.id).await? {
            Some(info) if info.expiration == Some(suspended()) => {}
            Some(info) => found.push((evidence, info)),
            None => missing.push(evidence.id),
        }
    }
    found.sort_by_key(|(_, info)| std::cmp::Reverse(info.created));
    Ok((found, missing))
}

async fn evidenced(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Vec<Evidence>, Failure> {
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    let origin = credentials::origin(run.shared, &run.object).await?;
    Ok(run.shared.decide(|directory| evidence::keys(&run.object, &origin, &ledger, directory)))
}

/// The one key that the ledger names for the object.
pub(super) async fn key(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Option<KeyInfo>, Failure> {
    let all = evidenced(run, connection).await?;
    let (mut found, missing) = look_up(run, connection, all).await?;
    match found.pop() {
        Some(only) if found.is_empty() => {
            let basis = Basis::Evidence(only.0.owner.clone());
            adopt_key(run, connection, only, basis).await
        }
        Some(_) => Ok(None),
        None => write_off(run, connection, &missing).map(|()| None),
    }
}

/// Warns if an object that is deleted had not found its key yet. That key is not deleted, because that could not be undone.
pub(super) async fn report_left_key(run: &mut KeyRun<'_>, connection: &Connection) -> Result<(), Failure> {
    let all = evidenced(run, connection).await?;
    for (Evidence { id, .. }, _) in look_up(run, connection, all).await?.0 {
        let note = format!(
            "Key {id} stays in Garage and keeps working, because this object was deleted before it had found it. To delete the key, \
             apply the object again and delete it once it is ready"
        );
        run.event(true, "Retained", &note).await;
    }
    Ok(())
}

/// For a GarageKey that would get new credentials: the key of its name that a confirmation gives to it. Fails if there may be one.
pub(super) async fn namesake(
    run: &mut KeyRun<'_>,
    connection: &Connection,
) -> Result<Option<KeyInfo>, Failure> {
    if evidence::wants_new(&run.object) {
        return Ok(None);
    }
    let (shared, mut all) = (run.shared, evidenced(run, connection).await?);
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    match run.session.list(connection, KEYS).await {
        Ok(listing) => {
            let ids =
                shared.decide(|directory| evidence::namesakes(&run.object, listing, &ledger, directory));
            all.extend(ids.iter().map(|id| Evidence::confirmed(&run.object, id)));
        }
        Err(failure) if failure.is_denied => {}
        Err(failure) => return Err(failure),
    }
    // A site that was renamed may have another RPC secret, and then derives other credentials. Handles share a Garage on purpose.
    if connection.named.spec.connect_to.is_none() {
        let name = Name::of(&run.object);
        all.extend(ledger.keys_elsewhere(&name).map(|id| Evidence::confirmed(&run.object, id)));
    }
    let (found, _) = look_up(run, connection, all).await?;
    let is_confirmed =
        |id: &str| shared.decide(|directory| evidence::is_confirmed(&run.object, id, directory));
    if let Some(confirmed) = found.iter().find(|(evidence, _)| is_confirmed(&evidence.id)) {
        return adopt_key(run, connection, confirmed.clone(), Basis::Confirmation).await;
    }
    let ids: Vec<&str> = found.iter().take(OFFERED).map(|(evidence, _)| evidence.id.as_str()).collect();
    ids.split_first()
        .map_or(Ok(None), |(newest, others)| Err(evidence::ask_for_key(&run.object, newest, others)))
}
