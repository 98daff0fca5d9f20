//! Deletes a key from Garage (B16). Its access ends with the first call.

use holdfast_crds::buckets::{GarageBucket, GarageKey};

use super::connect::Connection;
use super::session::Session;
use super::{Kind, handover, ledger};
use crate::buckets::adoption::check_deletion;
use crate::buckets::evidence::Subject;
use crate::buckets::handover::Heir;
use crate::buckets::{Failure, key};
use crate::garage::StatusKind;
use crate::garage::buckets::{Call, KeyBucket, Reply};

/// How many permissions are revoked one by one when Garage does not delete a key.
const FEW: usize = 20;

/// Fails if the ledger says that another GarageCluster may use the key (B23). A ledger that cannot be read delays no revocation (B16).
pub(super) async fn check_unshared(session: &mut Session<'_>, key: &GarageKey) -> Result<(), Failure> {
    let (shared, connection) = (session.shared, session.connect().await?);
    let Ok((_, ledger)) = Box::pin(ledger::recent(session, &connection)).await else { return Ok(()) };
    shared.decide(|directory| check_deletion(key, &ledger, directory))
}

/// Ends the access of a key, without deleting it.
pub(super) async fn suspend(session: &mut Session<'_>, key: &GarageKey) -> Result<(), Failure> {
    let connection = session.connect().await?;
    for id in key.ids() {
        match session.change(&connection, &Call::ExpireKey { key: id.to_owned(), at: key::suspended() }).await
        {
            // The deletion confirms that.
            Err(refused) if refused.kind == Some(StatusKind::NoSuchAccessKey) => {}
            result => drop(result?),
        }
    }
    Ok(())
}

/// Deletes every ID of a key, and its record. If another object asks for the key, it only lets it expire, and returns that object.
pub(super) async fn finish(session: &mut Session<'_>, key: &GarageKey) -> Result<Option<Heir>, Failure> {
    check_unshared(session, key).await?;
    let (shared, connection) = (session.shared, session.connect().await?);
    let (mut found, mut missing, mut unexpired) = (Vec::new(), Vec::new(), None);
    for id in key.ids() {
        match session.change(&connection, &Call::ExpireKey { key: id.to_owned(), at: key::suspended() }).await
        {
            Ok(Reply::Key(info)) => found.push((id, info.buckets)),
            Ok(_) => found.push((id, Vec::new())),
            Err(refused)
                if refused.kind == Some(StatusKind::NoSuchAccessKey)
                    && session.key(&connection, id).await?.is_none() =>
            {
                missing.push(id);
            }
            // The deletion may succeed all the same.
            Err(refused) => {
                unexpired = Some(refused.failure);
                found.push((id, Vec::new()));
            }
        }
    }
    if !found.is_empty()
        && let Some(heir) = handover::heir(shared, key).await?
    {
        return unexpired.map_or(Ok(Some(heir)), Err);
    }
    for (id, buckets) in found {
        // A successor may have had its turn during a slow call.
        let owner = shared.decide(|directory| {
            directory.owner::<GarageKey>(&key.cluster(), id).map(|owner| owner.metadata.uid.clone())
        });
        if owner.is_some_and(|uid| uid != key.metadata.uid) {
            session.memory.forget(id);
            session.enqueue_owner::<GarageKey>(Kind::Key, id);
            return Err(Failure::waiting(format!("another GarageKey has just taken over key {id}")));
        }
        delete(session, &connection, id, &buckets).await?;
        shared.event(key, false, "Deleted", &format!("Deleted key {id}")).await;
    }
    // Each call starts the time of its ID.
    let confirmed: Vec<_> =
        missing.into_iter().map(|id| session.confirm_missing(&connection, "key", id)).collect();
    confirmed.into_iter().collect::<Result<(), _>>()?;
    for id in key.ids() {
        session.memory.obsolete.insert((Subject::Key, id.to_owned()));
        shared.remove_record::<GarageKey>(&key.cluster(), id).await?;
    }
    Ok(None)
}

/// Deletes one key that has these buckets.
pub(super) async fn delete(
    session: &mut Session<'_>,
    connection: &Connection,
    id: &str,
    buckets: &[KeyBucket],
) -> Result<(), Failure> {
    session.size = session.size.max(buckets.len());
    if let Err(refused) = session.change(connection, &Call::DeleteKey { key: id.to_owned() }).await {
        // The deletion may hang on one bucket.
        let permitted = buckets.iter().filter(|bucket| bucket.permissions.any()).take(FEW);
        let deny = |bucket: &KeyBucket| Call::Deny {
            bucket: bucket.id.clone(),
            key: id.to_owned(),
            permissions: bucket.permissions,
        };
        if let Some(failure) =
            session.change_all(connection, &permitted.map(deny).collect::<Vec<_>>()).await.failure
        {
            tracing::info!(failure.message, "a key that could not be deleted keeps a permission");
        }
        return Err(refused.failure);
    }
    for bucket in buckets {
        session.enqueue_owner::<GarageBucket>(Kind::Bucket, &bucket.id);
    }
    Ok(())
}
