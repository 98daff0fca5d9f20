//! Stops or destroys the key of a record, as its fate says (B34, B35).

use std::time::Duration;

use holdfast_crds::buckets::GarageKey;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;

use super::connect::leaving;
use super::session::Session;
use super::{Kind, Shared, adoption, deletion, handover, ledger};
use crate::buckets::adoption::check_withdrawal;
use crate::buckets::handover::Heir;
use crate::buckets::record::Record;
use crate::buckets::retirement::{Fate, is_another, notice, stopped};
use crate::buckets::{Failure, evidence, key};

/// The poll interval for a key whose deletion waits, or whose access ends with a recent move.
pub(super) const WAITING: Duration = Duration::from_secs(60);

/// Returns when the record is due again, if that is known.
pub(super) async fn follow(
    session: &mut Session<'_>,
    record: &Record<GarageKey>,
    fate: Fate,
) -> Result<Option<Duration>, Failure> {
    let (shared, key, connection) = (session.shared, &record.object, session.connect().await?);
    let mut found = Vec::new();
    for id in key.ids() {
        found.extend(session.key(&connection, id).await?);
    }
    if fate == Fate::Shared || (fate != Fate::Withdrawn && found.iter().any(|info| is_another(key, info))) {
        return deletion::forget(session, key).await.map(|()| None);
    }
    let is_stopped = found.iter().all(key::is_stopped);
    match fate {
        Fate::Withdrawn if is_stopped => return Ok(None),
        Fate::Retired(left) if is_stopped => return Ok(Some(left)),
        _ if leaving(shared, &key.metadata, &key.cluster()).await?.is_some() => return Ok(Some(WAITING)),
        Fate::Withdrawn => return withdraw(session, key).await.map(|()| None),
        // Another site may have taken the key up since the ledger was read.
        Fate::Retired(_) | Fate::Overdue => drop(session.ledger(&connection).await?),
        _ => {}
    }
    // The record or Garage may have been restored from a backup, so the seven days begin again.
    if record.stopped_at.is_some() && !is_stopped {
        let note = format!(
            "The deleted key {id} worked again, and is stopped once more. If this repeats, another Kubernetes cluster declares it: delete \
             its GarageKey there, or run: garage key delete --yes {id}",
            id = key.id().unwrap_or_default()
        );
        shared.event(key, true, "Retired", &note).await;
        return replace(shared, record, &Record { stopped_at: None, ..record.clone() }).await;
    }
    let heir = if fate == Fate::Condemned { None } else { handover::heir(shared, key).await? };
    if matches!(heir, Some(Heir::Accepted(_))) {
        return Ok(Some(WAITING));
    }
    let is_confirmed = deletion::check_unshared(session, key).await?;
    if is_confirmed || (heir.is_none() && matches!(fate, Fate::Overdue | Fate::Condemned)) {
        return deletion::destroy(session, key).await.map(|()| None);
    }
    if fate != Fate::Deleted {
        return Ok(Some(WAITING));
    }
    stop(session, key, key::suspended()).await?;
    let now = Time::new(Timestamp::now());
    shared.event(key, false, "Retired", &notice(key, now)).await;
    replace(shared, record, &shared.decide(|directory| stopped(record, directory, now))).await
}

/// Stores the next version of a record, unless a successor has replaced it during a slow call.
async fn replace(
    shared: &Shared,
    old: &Record<GarageKey>,
    new: &Record<GarageKey>,
) -> Result<Option<Duration>, Failure> {
    if shared.decide(|directory| directory.records().get(&old.name()) == Some(old)) {
        shared.write_record(new).await?;
    }
    Ok(Some(Duration::ZERO))
}

async fn stop(session: &mut Session<'_>, key: &GarageKey, at: Time) -> Result<(), Failure> {
    let result = deletion::stop(session, key, at).await;
    // An object that has got the key, or its grant, during a slow call undoes this.
    session.enqueue_owner::<GarageKey>(Kind::Key, key.id().unwrap_or_default());
    result.map(drop)
}

async fn withdraw(session: &mut Session<'_>, key: &GarageKey) -> Result<(), Failure> {
    let (shared, connection) = (session.shared, session.connect().await?);
    // A ledger that cannot be read delays no revocation (B16).
    if let Ok((_, ledger)) = Box::pin(ledger::recent(session, &connection)).await {
        shared.decide(|directory| check_withdrawal(key, &ledger, directory))?;
    }
    stop(session, key, key::withdrawn()).await?;
    for id in key.ids() {
        if shared.decide(|directory| evidence::is_confirmed(key, id, directory)) {
            adoption::remove_confirmation(shared, &key.cluster(), id).await;
        }
    }
    let note = format!(
        "Key {} no longer works, because no GarageReferenceGrant allows its namespace to use GarageCluster {}. It works again when it \
         has both its grant and its GarageKey",
        key.id().unwrap_or_default(),
        key.cluster()
    );
    shared.event(key, true, "Revoked", &note).await;
    Ok(())
}
