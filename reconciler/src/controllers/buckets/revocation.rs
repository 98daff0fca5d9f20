//! Reconciles the record of a key. It needs no GarageKey, so nothing in the key's namespace can prevent a revocation (B16).

use std::time::Duration;

use holdfast_crds::buckets::{GarageKey, Name};
use holdfast_crds::reports::conditions::AccessReason;
use jiff::Timestamp;

use super::retirement::{self, WAITING};
use super::session::Session;
use super::{Kind, SETTLED_PER_OBJECT, Shared, ledger, lock};
use crate::buckets::directory::Directory;
use crate::buckets::handover::MOVE;
use crate::buckets::pace::{self, Need, Priority};
use crate::buckets::record::Record;
use crate::buckets::retirement::{Fate, fate};
use crate::buckets::{Failure, key};

const RETRY: Duration = Duration::from_secs(10);

/// What a record needs.
struct Duty {
    record: Record<GarageKey>,
    revokes: bool,
    fate: Option<Fate>,
    /// It may need a revocation when a recent move no longer counts.
    revokes_later: bool,
}

fn duty(name: &Name, directory: &Directory, now: Timestamp) -> Option<Duty> {
    let record = directory.records::<GarageKey>().get(name)?;
    let (recorded, id) = (&record.object, record.object.id()?);
    // The record is reconciled again when its GarageCluster returns.
    directory.identities.clusters.get(&recorded.cluster())?;
    let created = recorded.status.as_ref().and_then(|status| status.created_at);
    let is_superseded = match directory.owner::<GarageKey>(&recorded.cluster(), id) {
        Some(owner) => owner.metadata.uid != recorded.metadata.uid,
        None => key::shared_with(recorded, id, created, directory).is_some(),
    };
    let revokes_at = |time| !is_superseded && key::may_exceed_grants(recorded, directory, time);
    Some(Duty {
        record: record.clone(),
        revokes: revokes_at(now),
        fate: fate(record, directory, now),
        revokes_later: now.checked_add(MOVE).is_ok_and(revokes_at),
    })
}

/// When the key of a record is checked again. A restore of Garage's metadata can bring its access back.
fn period(shared: &Shared) -> Duration {
    let count = shared.decide(|directory| directory.records::<GarageKey>().len());
    shared.period().max(SETTLED_PER_OBJECT.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX)))
}

pub(super) async fn reconcile(shared: &Shared, name: &Name) -> Option<Duration> {
    let current = || shared.decide(|directory| duty(name, directory, Timestamp::now()));
    let first = current()?;
    let priority = match first.fate {
        None if !first.revokes => return first.revokes_later.then_some(WAITING),
        // The key has stopped working already.
        Some(Fate::Retired(_) | Fate::Overdue | Fate::Shared) => Priority::Routine,
        _ => Priority::Revocation,
    };
    let cluster = first.record.object.cluster();
    let mut session = Session::enter(shared, &cluster, (Kind::Record, name), |_| Need::alone(priority)).await;
    let result = Box::pin(act(&mut session, &current()?)).await;
    if matches!(result, Ok(None)) {
        Box::pin(ledger::tidy(&mut session)).await;
    }
    let Err(failure) = result else {
        lock(&shared.attempts).remove(&(Kind::Record, name.clone()));
        return Some(result.unwrap_or_default().unwrap_or(Duration::MAX).min(period(shared)));
    };
    let failures = {
        let mut attempts = lock(&shared.attempts);
        let failures = &mut attempts.entry((Kind::Record, name.clone())).or_default().failures;
        *failures = failures.saturating_add(1);
        *failures
    };
    if failures.is_power_of_two() {
        tracing::warn!(key = %Name::of(&first.record.object), failure.message, "a revocation is not finished; retrying");
        // No object is left whose condition could ask.
        if failure.reason == AccessReason::KeyShared {
            shared.event(&first.record.object, true, failure.reason.as_str(), &failure.message).await;
        }
    }
    Some(RETRY)
}

async fn act(session: &mut Session<'_>, duty: &Duty) -> Result<Option<Duration>, Failure> {
    let (shared, key) = (session.shared, &duty.record.object);
    session.size = pace::size(key);
    // A key that cannot be stopped still loses what no grant allows.
    let next = match duty.fate {
        Some(fate) => Box::pin(retirement::follow(session, &duty.record, fate)).await,
        None => Ok(None),
    };
    let is_left =
        shared.decide(|directory| directory.records::<GarageKey>().contains_key(&duty.record.name()));
    if duty.revokes && is_left && !revoke(session, key).await? {
        return Ok(Some(Duration::ZERO));
    }
    next
}

/// Revokes what no grant allows, and returns whether that is done.
async fn revoke(session: &mut Session<'_>, key: &GarageKey) -> Result<bool, Failure> {
    let (shared, connection) = (session.shared, session.connect().await?);
    for id in key.ids() {
        let Some(info) = session.key(&connection, id).await? else {
            session.confirm_missing(&connection, "key", id)?;
            if shared.decide(|directory| directory.owner::<GarageKey>(&key.cluster(), id).is_none())
                && key.ids().count() == 1
            {
                shared.remove_record::<GarageKey>(&key.cluster(), id).await?;
            }
            continue;
        };
        let calls = shared.decide(|directory| key::excess(key, &info, directory, Timestamp::now()));
        let series = session.change_all(&connection, &calls).await;
        if !series.done.is_empty() {
            let done: Vec<String> = series.done.iter().map(|index| calls[*index].to_string()).collect();
            let note = format!(
                "No GarageReferenceGrant allows this access any longer: {}",
                super::object::listed(&done)
            );
            shared.event(key, true, "Revoked", &note).await;
        }
        if let Some(failure) = series.failure {
            return Err(failure);
        }
        if series.is_cut_short {
            return Ok(false);
        }
    }
    Ok(true)
}
