//! The one way in which an object gets a bucket or key that it has not created (B23, B24).

use holdfast_crds::buckets::{GarageKeyStatus, Name};
use serde_json::json;

use super::connect::Connection;
use super::object::{KeyRun, Managed, Run};
use super::{Kind, Shared, ledger};
use crate::buckets::Failure;
use crate::buckets::adoption::{self, Basis, Found, Objection};
use crate::buckets::evidence::{self, Subject};
use crate::buckets::record::Record;
use crate::buckets::tenancy::Identity;

/// Marks the records of a cluster whose namespace has a successor.
pub(super) async fn mark_superseded<K: Managed>(shared: &Shared, cluster: &Name) -> Result<(), Failure> {
    let due: Vec<Record<K>> = shared.decide(|directory| {
        let own = directory.records::<K>().values().filter(|record| record.object.cluster_name() == *cluster);
        own.filter_map(|record| record.superseded(directory)).collect()
    });
    for record in due {
        shared.write_record(&record).await?;
    }
    Ok(())
}

/// The question that must be answered before the object gets this bucket or key, if there is one.
pub(super) async fn question<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
    found: &Found,
) -> Result<Option<Failure>, Failure> {
    if found.basis == Basis::BucketId {
        return Ok(None);
    }
    let (shared, cluster) = (run.shared, run.object.cluster_name());
    let ledger = run.session.ledger(connection).await?.unwrap_or_default();
    // The watch of the namespaces may be behind that of the object.
    if let Some(namespace) = run.object.meta().namespace.as_ref().filter(|own| **own != cluster.namespace)
        && let Some(current) = shared.namespace(namespace).await?.as_ref().and_then(Identity::of)
    {
        shared.edit().identities.namespaces.insert(namespace.clone(), current);
    }
    let objection = shared.decide(|directory| adoption::objection(&run.object, found, &ledger, directory));
    if let Some(Objection::Former(owner)) = &objection {
        // A rebuild makes every namespace new, so only the ledger can keep this.
        let marked = ledger.as_former(Subject::of::<K>(), &found.id, owner);
        if let Err(why) = Box::pin(ledger::keep(&mut run.session, &marked, false)).await {
            tracing::debug!(%cluster, ?why, "evidence not marked as that of an earlier namespace");
        }
        if let Err(failure) = Box::pin(mark_superseded::<K>(shared, &cluster)).await {
            tracing::debug!(%cluster, failure.message, "records not marked as those of an earlier namespace");
        }
    }
    Ok(objection.map(|objection| objection.ask(&run.object, found)))
}

/// Stores a status with the ID, or returns the question that comes first.
///
/// The ID is stored before any plan, so that the entries of other objects resolve and nothing is revoked.
async fn try_adopt<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
    found: &Found,
    status: K::Status,
) -> Result<Option<Failure>, Failure> {
    if let Some(question) = question(run, connection, found).await? {
        return Ok(Some(question));
    }
    let (word, kind, id) = (Subject::of::<K>().word(), K::QUEUE.name(), &found.id);
    // Other objects may have had their turn during a call.
    let (is_taken, is_confirmed) = run.shared.decide(|directory| {
        let owner = directory.owner::<K>(&run.object.cluster_name(), id);
        let is_taken = owner.is_some_and(|owner| owner.meta().uid != run.object.meta().uid);
        (is_taken, evidence::is_confirmed(&run.object, id, directory))
    });
    if is_taken {
        return Err(Failure::waiting(format!("another {kind} has just taken over {word} {id}")));
    }
    let lost = run.object.garage_id().map(str::to_owned);
    run.is_verified = true;
    run.status = status;
    // The record of an inherited object does not accept its differences (B10).
    if !matches!(found.basis, Basis::Record(_)) {
        run.manage(run.status.clone());
    }
    run.store().await?;
    let instead =
        lost.as_ref().map(|lost| format!(" in place of {word} {lost}, which Garage does not have,"));
    let adopted = |why: &str| {
        ("Adopted", format!("Adopted {word} {id}{} because {why}", instead.as_deref().unwrap_or(",")))
    };
    let (reason, note) = match &found.basis {
        Basis::Record(previous) => ("TookOver", format!("Took over {word} {id} from {kind} {previous}")),
        Basis::Evidence(owner) if !is_confirmed => {
            adopted(&format!("Garage's ledger names it for {kind} {owner}"))
        }
        Basis::Credentials if !is_confirmed => adopted("it has the credentials of this object"),
        Basis::BucketId => adopted("spec.bucketId names it"),
        _ => adopted("an annotation of the GarageCluster confirms that"),
    };
    run.event(lost.is_some(), reason, &note).await;
    if let Some(lost) = &lost {
        run.disown(lost);
    }
    spend_confirmation(run, id).await;
    Ok(None)
}

pub(super) async fn adopt<K: Managed>(
    run: &mut Run<'_, K>,
    connection: &Connection,
    found: &Found,
    status: K::Status,
) -> Result<(), Failure> {
    try_adopt(run, connection, found, status).await?.map_or(Ok(()), Err)
}

/// Returns whether the key is adopted. An object that has asked for other credentials instead is not asked again.
pub(super) async fn adopt_key(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    found: &Found,
    status: GarageKeyStatus,
) -> Result<bool, Failure> {
    let is_imported = found.basis == Basis::Credentials && found.is_known;
    match try_adopt(run, connection, found, status).await? {
        None => Ok(true),
        Some(_) if evidence::wants_new(&run.object) && !is_imported => Ok(false),
        Some(question) => Err(question),
    }
}

/// If a confirmation has given this bucket or key to the object, removes the evidence of other GarageClusters, and the annotation.
pub(super) async fn spend_confirmation<K: Managed>(run: &mut Run<'_, K>, id: &str) {
    if !run.shared.decide(|directory| evidence::is_confirmed(&run.object, id, directory)) {
        return;
    }
    if let Err(why) = Box::pin(ledger::remove_elsewhere(&mut run.session, id)).await {
        tracing::info!(?why, "the evidence of another GarageCluster was not removed");
    }
    remove_confirmation(run.shared, &run.object.cluster_name(), id).await;
}

/// A confirmation answers one question, and must not answer a later one.
pub(super) async fn remove_confirmation(shared: &Shared, cluster: &Name, id: &str) {
    let patch = json!({"metadata": {"annotations": {evidence::annotation(id): null}}});
    if let Err(failure) = shared.patch(Kind::Handle, cluster, patch).await {
        tracing::info!(failure.message, "a confirmation was used, but not removed");
    }
}
