//! Stops and destroys keys in Garage (B16, B34). Their access ends with the first call.

use holdfast_crds::buckets::{GarageBucket, GarageKey};
use holdfast_crds::reports::status::Time;

use super::connect::Connection;
use super::session::Session;
use super::{Kind, ledger};
use crate::buckets::adoption::{check_deletion, is_shared};
use crate::buckets::evidence::Subject;
use crate::buckets::{Failure, key};
use crate::garage::StatusKind;
use crate::garage::buckets::{Call, KeyBucket, Reply};

/// How many permissions are revoked one by one when Garage does not delete a key.
const FEW: usize = 20;

/// Fails if the ledger says that another GarageCluster may use the key, and returns whether its deletion is confirmed all the same (B23).
/// A ledger that cannot be read delays no revocation (B16).
pub(super) async fn check_unshared(session: &mut Session<'_>, key: &GarageKey) -> Result<bool, Failure> {
    let (shared, connection) = (session.shared, session.connect().await?);
    let Ok((_, ledger)) = Box::pin(ledger::recent(session, &connection)).await else { return Ok(false) };
    shared.decide(|directory| {
        check_deletion(key, &ledger, directory).map(|()| is_shared(key, &ledger, directory))
    })
}

/// Ends the access of one ID, and returns its buckets; `None` if no member has it.
async fn expire(
    session: &mut Session<'_>,
    connection: &Connection,
    id: &str,
    at: Time,
) -> Result<Option<Vec<KeyBucket>>, Failure> {
    match session.change(connection, &Call::ExpireKey { key: id.to_owned(), at }).await {
        Ok(Reply::Key(info)) => Ok(Some(info.buckets)),
        Ok(_) => Ok(Some(Vec::new())),
        Err(refused)
            if refused.kind == Some(StatusKind::NoSuchAccessKey)
                && session.key(connection, id).await?.is_none() =>
        {
            Ok(None)
        }
        Err(refused) => Err(refused.failure),
    }
}

/// Gives every ID of a key this expiry in the past. Returns whether Garage has all of them.
pub(super) async fn stop(session: &mut Session<'_>, key: &GarageKey, at: Time) -> Result<bool, Failure> {
    let (connection, mut results) = (session.connect().await?, Vec::new());
    for id in key.ids() {
        results.push(expire(session, &connection, id, at).await);
    }
    results.into_iter().try_fold(true, |has_all, result| Ok(result?.is_some() && has_all))
}

/// Deletes every ID of a key for good, and its record.
pub(super) async fn destroy(session: &mut Session<'_>, key: &GarageKey) -> Result<(), Failure> {
    let (shared, connection) = (session.shared, session.connect().await?);
    let (mut found, mut missing) = (Vec::new(), Vec::new());
    for id in key.ids() {
        match expire(session, &connection, id, key::suspended()).await {
            Ok(Some(buckets)) => found.push((id, buckets)),
            Ok(None) => missing.push(id),
            Err(failure) => {
                tracing::debug!(failure.message, "deleting a key that could not be stopped first");
                found.push((id, Vec::new()));
            }
        }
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
    forget(session, key).await
}

/// Removes the record of a key, and has its evidence removed.
pub(super) async fn forget(session: &mut Session<'_>, key: &GarageKey) -> Result<(), Failure> {
    for id in key.ids() {
        session.memory.obsolete.insert((Subject::Key, id.to_owned()));
        session.shared.remove_record::<GarageKey>(&key.cluster(), id).await?;
    }
    Ok(())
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
