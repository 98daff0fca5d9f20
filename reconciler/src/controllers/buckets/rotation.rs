//! Carries out the rotation of a key (B18).

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::buckets::PreviousKey;
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;

use super::connect::Connection;
use super::object::KeyRun;
use super::{credentials, deletion};
use crate::buckets::adoption::check_retirement;
use crate::buckets::{Failure, Listing, key, rotation};
use crate::garage::buckets::{Call, KeyInfo};

/// A member checks a signature against its own tables, which get a change a moment after the quorum.
const SPREAD: Duration = Duration::from_secs(2);
const RETRY: Duration = Duration::from_secs(10);

/// Creates the next key, and makes it the current one.
pub(super) async fn begin(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    old: &KeyInfo,
) -> Result<KeyInfo, Failure> {
    let new = credentials::next(run, connection).await?;
    if new.access_key_id == old.access_key_id {
        // The status had lost its revision.
        run.status.revision = rotation::revision(&run.object);
    } else {
        rotation::begin(&mut run.status, &run.object, &new);
    }
    run.store().await?;
    Ok(new)
}

/// Applies revocations and an earlier expiry to the previous keys. Returns whether that is done.
pub(super) async fn restrict(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    listing: &Listing,
    awaited: &BTreeSet<String>,
) -> Result<bool, Failure> {
    for PreviousKey { access_key_id: id, .. } in run.status.previous_keys.clone() {
        let Some(old) = run.session.key(connection, &id).await? else { continue };
        let mut plan =
            run.shared.decide(|directory| key::plan(&run.object, &old, listing, directory, Timestamp::now()));
        plan.spare(awaited);
        let expiry = run.object.spec.expires_at.filter(|at| old.expiration.is_none_or(|old| *at < old));
        let calls: Vec<Call> =
            expiry.map(|at| Call::ExpireKey { key: id, at }).into_iter().chain(plan.revocations()).collect();
        if !send(run, connection, &calls).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Gives the new key what the one in the Secret has. Returns whether the Secret may change.
pub(super) async fn prepare(run: &mut KeyRun<'_>, connection: &Connection) -> Result<bool, Failure> {
    let current = run.object.id().unwrap_or_default().to_owned();
    for previous in
        run.status.previous_keys.clone().into_iter().filter(|previous| previous.replaced_at.is_none())
    {
        // Without its record, a permission could not be revoked once the object is gone.
        run.sync_record().await?;
        let Some(old) = run.session.key(connection, &previous.access_key_id).await? else { continue };
        let new = run
            .session
            .key(connection, &current)
            .await?
            .ok_or_else(|| Failure::waiting("the key was just deleted"))?;
        let calls = rotation::copy(&run.object, &old, &new);
        if !send(run, connection, &calls).await? {
            return Ok(false);
        }
        run.session.aside(tokio::time::sleep(SPREAD)).await;
    }
    Ok(true)
}

async fn send(run: &mut KeyRun<'_>, connection: &Connection, calls: &[Call]) -> Result<bool, Failure> {
    let series = run.session.change_all(connection, calls).await;
    if series.is_cut_short && !series.done.is_empty() {
        run.again_within(Duration::ZERO);
    }
    series.failure.map_or(Ok(!series.is_cut_short), Err)
}

/// The previous keys that still work.
#[derive(Default)]
pub(super) struct Overlap {
    /// The one that ends last, and when.
    pub last: Option<(String, Time)>,
    /// When the next one must be deleted.
    pub due: Option<Duration>,
}

/// Starts the overlap, now that the Secret has the new credentials, and deletes the keys whose overlap has ended.
pub(super) async fn retire(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Overlap, Failure> {
    let (now, mut overlap) = (Time::new(Timestamp::now()), Overlap::default());
    if rotation::is_preparing(&run.status) {
        for previous in &mut run.status.previous_keys {
            previous.replaced_at.get_or_insert(now);
        }
        run.store().await?;
    }
    for PreviousKey { access_key_id: id, replaced_at } in run.status.previous_keys.clone() {
        let mut wait = |time: Duration| overlap.due = Some(overlap.due.map_or(time, |due| due.min(time)));
        if let Some(info) = run.session.key(connection, &id).await? {
            // Garage ends the overlap, even while the operator is down.
            let end = rotation::end(&run.object, replaced_at.unwrap_or(now), &info);
            if info.expiration != Some(end) {
                // As for a deletion, a ledger that cannot be read delays nothing (B16).
                if let Ok((_, ledger)) = Box::pin(super::ledger::recent(&mut run.session, connection)).await {
                    run.shared.decide(|directory| check_retirement(&run.object, &id, &ledger, directory))?;
                }
                run.session.change(connection, &Call::ExpireKey { key: id.clone(), at: end }).await?;
                Box::pin(super::adoption::spend_confirmation(run, &id)).await;
            }
            if end > now {
                wait(Duration::from_secs(end.seconds_since(now).unsigned_abs()));
                overlap.last = Some((id, end));
                continue;
            }
            deletion::delete(&mut run.session, connection, &id, &info.buckets).await?;
            run.event(false, "Deleted", &format!("Deleted the previous key {id}")).await;
        } else if run.session.confirm_missing(connection, "key", &id).is_err() {
            wait(RETRY);
            continue;
        }
        run.disown(&id);
        run.status.previous_keys.retain(|previous| previous.access_key_id != id);
    }
    Ok(overlap)
}
