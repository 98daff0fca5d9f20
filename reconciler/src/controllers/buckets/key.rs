//! Reconciles a GarageKey.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::buckets::names::{KEY_FINALIZER, RESOLVED_IMPORT, USED_REVISION};
use holdfast_crds::buckets::{BucketDeletionPolicy, GarageKey, GarageKeyStatus, Problem, ToKind, check_key};
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType, PermissionsReason};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::connect::Connection;
use super::memory::BUCKETS;
use super::object::{Common, KeyRun, Managed, Run};
use super::{adoption, credentials, deletion, handover, loss, recovery, rotation, secret};
use crate::buckets::directory::Directory;
use crate::buckets::evidence::{Evidence, Subject, Unstored};
use crate::buckets::handover::{Heir, check_renamed};
use crate::buckets::pace::{self, Need};
use crate::buckets::rotation::{is_due, is_preparing, used_revision};
use crate::buckets::{Failure, Listing, ignored, key, record, retirement};
use crate::garage::buckets::{Call, KeyInfo};

impl Managed for GarageKey {
    type Status = GarageKeyStatus;
    const FINALIZER: &'static str = KEY_FINALIZER;

    fn stored_status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn common(status: &mut Self::Status) -> Common<'_> {
        Common {
            phase: &mut status.phase,
            observed_generation: &mut status.observed_generation,
            recovery: &mut status.recovery,
            conditions: &mut status.conditions,
        }
    }

    fn need(&self, directory: &Directory) -> Need {
        pace::of_key(self, directory)
    }

    fn is_retained(&self) -> bool {
        self.spec.deletion_policy == BucketDeletionPolicy::Retain
    }

    fn needs_record(&self) -> bool {
        record::is_needed(self)
    }

    fn evidence(run: &Run<'_, Self>) -> Result<Evidence, Unstored> {
        run.shared.decide(|directory| Evidence::of_key(&run.object, &run.status, run.is_verified, directory))
    }

    async fn prepare(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        run.session.size = pace::size(&run.object);
        credentials::conceal(run).await
    }

    async fn apply(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        let shared = run.shared;
        if let Some(problem) = check_key(&run.object).into_iter().next() {
            return Err(problem.into());
        }
        let granted = shared.decide(|directory| {
            directory.check_grant(&run.object, ToKind::GarageCluster, &run.object.cluster())
        });
        // Its record stops the key (B35).
        granted.map_err(|problem| {
            Failure::new(format!("Without its grant, the operator stops this key. {problem}"))
        })?;
        let connection = run.begin().await?;
        let Some(mut info) = find_or_create(run, &connection).await? else {
            run.report(&["create new credentials, because Garage no longer has the key".to_owned()]).await;
            return Err(Failure::new("Garage no longer has the key; see the Adopted condition"));
        };
        run.is_found = true;
        // What fails from here on is reported after the revocations.
        let mut postponed = shared.decide(|directory| check_renamed(&run.object, directory)).err();
        if run.object.id() == Some(&info.access_key_id)
            && is_due(&run.object, Timestamp::now())
            && run.is_adopted()
        {
            let generation = run.object.metadata.generation;
            match rotation::begin(run, &connection, &info).await {
                Ok(new) => info = new,
                // The rest goes on with the old key only if that is still the current one, for the spec that was validated.
                Err(failure)
                    if run.object.metadata.generation != generation
                        || run.status.access_key_id.as_ref() != Some(&info.access_key_id) =>
                {
                    return Err(failure);
                }
                Err(failure) => postponed = Some(failure),
            }
        }
        let listing = if key::needs_listing(&run.object) {
            run.session.list(&connection, BUCKETS).await.cloned().unwrap_or_else(|failure| {
                postponed.get_or_insert(failure);
                key::own_listing(&info)
            })
        } else {
            Listing::new()
        };
        let mut plan =
            shared.decide(|directory| key::plan(&run.object, &info, &listing, directory, Timestamp::now()));
        if run.is_inherited() {
            postponed.take().map_or(Ok(()), Err)?;
            if differs(run, &connection, &info, &plan).await? {
                return Ok(());
            }
        }

        let awaited = awaited(run, &connection, &plan, &mut postponed).await;
        plan.spare(&awaited);
        let is_restricted = rotation::restrict(run, &connection, &listing, &awaited).await;
        let is_changed = change(run, &connection, &plan, &mut postponed).await?;
        // An entry that Garage refuses does not hold up a rotation: the new key needs only what the old one has.
        let is_prepared = is_restricted? && rotation::prepare(run, &connection).await?;
        let is_complete = is_changed && is_prepared;
        if is_complete {
            run.manage(plan.after);
        }
        let info = observe(run, &connection, &info, plan.denied.as_ref()).await?;

        if is_prepared || !is_preparing(&run.status) {
            secret::publish(run, &connection, &info).await?;
            credentials::claim_snapshot(run).await?;
            let overlap = rotation::retire(run, &connection).await?;
            credentials::report(run, &connection, &info, overlap.last).await?;
            if let Some(due) = overlap.due {
                run.again_within(due);
            }
        }
        run.annotate(USED_REVISION, used_revision(&run.object)).await?;
        if let Some(failure) = postponed.or(plan.denied.map(Failure::from)).or(plan.unresolved) {
            return Err(failure);
        }
        // A rotation waits for the previous one, and for the adoption of the object.
        if !is_complete || is_due(&run.object, Timestamp::now()) {
            run.again_within(Duration::ZERO);
            return Ok(());
        }
        run.status.observed_generation = run.object.metadata.generation;
        if !report_expiry(run, &info).await {
            let until = info.expiration.map_or_default(|end| format!(", and expires at {end}"));
            run.ready("Ready", AccessReason::KeyReady, &format!("Key is ready{until}"));
        }
        Ok(())
    }

    async fn retain(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        secret::orphan(run).await?;
        if is_shared(run).await? { Ok(()) } else { run.leave_record().await }
    }

    async fn clean_up(run: &mut Run<'_, Self>) -> Result<Option<Duration>, Failure> {
        if run.object.id().is_none() {
            return clean_up_unrecorded(run).await.map(|()| None);
        }
        if is_shared(run).await? {
            return Ok(None);
        }
        let mut heir = None;
        if !retirement::is_condemned(&run.object) {
            heir = handover::heir(run.shared, &run.object).await?;
            if let Some(accepted @ Heir::Accepted(_)) = &heir {
                let record = run.shared.decide(|directory| retirement::record(&run.object, directory));
                run.shared.write_record(&record).await?;
                return handover::leave(run, accepted).await.map(|()| None);
            }
            if let Some(left) = run.grace() {
                return Ok(Some(left));
            }
        }
        let key = run.object.clone();
        let is_missing = retire(run, &key).await?;
        if let Some(refused) = &heir {
            handover::leave(run, refused).await?;
        }
        // A replacement of a missing key may have been interrupted.
        if is_missing {
            clean_up_unrecorded(run).await?;
        }
        Ok(None)
    }

    async fn postpone(run: &mut Run<'_, Self>) -> Result<bool, Failure> {
        let record = run.shared.decide(|directory| retirement::missed(&run.object, directory));
        let Some(record) = record else { return Ok(false) };
        if is_shared(run).await? {
            return Ok(false);
        }
        match run.shared.write_record(&record).await {
            Err(failure) if failure.is_namespace_gone => Ok(false),
            result => result.map(|()| true),
        }
    }
}

/// Stops the key of a deleted object and leaves its record, or destroys it (B34). Returns whether Garage lacked one of its IDs.
async fn retire(run: &mut KeyRun<'_>, key: &GarageKey) -> Result<bool, Failure> {
    let id = key.id().unwrap_or_default();
    if deletion::check_unshared(&mut run.session, key).await? || retirement::is_condemned(key) {
        if pace::extra_timeout(true, run.session.size, 0) > pace::SLOW {
            run.deleting("The key no longer works. Garage needs minutes to delete a key with many buckets");
            run.store().await?;
        }
        deletion::destroy(&mut run.session, key).await?;
        adoption::spend_confirmation(run, id).await;
        return Ok(run.session.memory.missing.contains_key(id));
    }
    let has_all = deletion::stop(&mut run.session, key, key::suspended()).await?;
    let now = Time::new(Timestamp::now());
    let record = run
        .shared
        .decide(|directory| retirement::stopped(&retirement::record(key, directory), directory, now));
    run.shared.write_record(&record).await?;
    run.event(false, "Retired", &retirement::notice(key, now)).await;
    Ok(!has_all)
}

/// Reads the key after its changes, and puts that into the status, with the conditions that do not affect `Ready`.
async fn observe(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    before: &KeyInfo,
    denied: Option<&Problem>,
) -> Result<KeyInfo, Failure> {
    let id = &before.access_key_id;
    let info =
        run.session.key(connection, id).await?.ok_or_else(|| Failure::waiting("the key was just deleted"))?;
    if key::is_stopped(before) && key::is_accepted(&info, Timestamp::now()) {
        let note = format!(
            "Key {id} was stopped, and works again with the same credentials. If they have leaked, raise spec.rotation.revision, with \
             spec.rotation.overlap: 0s"
        );
        run.event(true, "Restored", &note).await;
    }
    let (returned, ignored) = run.shared.decide(|directory| {
        (
            key::follow_revocations(&run.object, &mut run.status, &info, directory),
            ignored::of_key(&run.object, &connection.addresses, directory, Timestamp::now()),
        )
    });
    key::observe(&mut run.status, &info);
    let denied = denied
        .map(|problem| Condition::no(PermissionsReason::BucketScopeDenied, problem.to_string()).written());
    run.announce(ConditionType::PermissionsConfigured, denied.or(returned), true).await;
    run.announce(ConditionType::RequestIgnored, ignored, true).await;
    Ok(info)
}

/// Reports a key that Garage refuses, and returns whether it does (B18).
async fn report_expiry(run: &mut KeyRun<'_>, info: &KeyInfo) -> bool {
    let now = Timestamp::now();
    let Some(message) = key::expired(&run.object, info, now) else {
        if let Some(end) = info.expiration {
            run.again_within(end.timestamp().duration_since(now).unsigned_abs());
        }
        return false;
    };
    run.status.phase = Some("Expired".to_owned());
    run.announce(
        ConditionType::Ready,
        Some(Condition::no(AccessReason::KeyExpired, message).written()),
        true,
    )
    .await;
    true
}

/// The buckets whose GarageBucket is not back yet after a restore. Nothing is revoked on them (B19).
async fn awaited(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    plan: &key::Plan,
    postponed: &mut Option<Failure>,
) -> BTreeSet<String> {
    let mut all =
        run.shared.decide(|directory| key::undecided(&run.object, plan, directory, Timestamp::now()));
    if !all.is_empty() {
        match run.session.ledger(connection).await {
            Ok(ledger) => all.retain(|id| ledger.as_ref().is_some_and(|one| one.has(Subject::Bucket, id))),
            Err(failure) => drop(postponed.get_or_insert(failure)),
        }
    }
    all
}

/// Whether another object uses the key through a handle. The key then stays in Garage, and needs no record here.
async fn is_shared(run: &mut KeyRun<'_>) -> Result<bool, Failure> {
    let id = &run.object.id().unwrap_or_default().to_owned();
    let Some(other) =
        run.shared.decide(|directory| key::shared_with(&run.object, id, run.status.created_at, directory))
    else {
        return Ok(false);
    };
    run.shared.remove_record::<GarageKey>(&run.object.cluster(), id).await?;
    run.disown(id);
    run.event(true, "Retained", &format!("Key {id} stays in Garage, because GarageKey {other} uses it"))
        .await;
    Ok(true)
}

/// An interrupted creation may have left a key that the status does not name.
async fn clean_up_unrecorded(run: &mut KeyRun<'_>) -> Result<(), Failure> {
    run.check_readable()?;
    if run.object.spec.import_key.is_some() && !run.object.annotations().contains_key(RESOLVED_IMPORT) {
        return Ok(());
    }
    let connection = run.session.connect().await?;
    // Read first, so that the errors below are those of the credentials.
    run.session.ledger(&connection).await?;
    let own = match credentials::own(run, &connection).await {
        Ok(own) => own,
        Err(failure) if failure.is_api_error => return Err(failure),
        // Without credentials, nothing was created.
        Err(_) => return Ok(()),
    };
    let mut created = None;
    for credentials in &own {
        if let Some(info) = credentials::existing(run, &connection, credentials).await?
            && adoption::question(run, &connection, &credentials::matching(&run.object, &info))
                .await?
                .is_none()
        {
            created = Some(info);
            break;
        }
    }
    let Some(info) = created else { return recovery::report_left_key(run, &connection).await };
    let id = &info.access_key_id;
    let is_own = run.shared.decide(|directory| {
        directory.record::<GarageKey>(&run.object.cluster(), id).is_none()
            && key::shared_with(&run.object, id, info.created, directory).is_none()
            && (run.object.spec.import_key.is_none()
                || crate::buckets::import::check_existing(&run.object, &info, directory).is_ok())
    });
    if is_own {
        let mut status = run.status.clone();
        Evidence::confirmed(&run.object, id).restore(&run.object, &mut status, Timestamp::now());
        key::observe(&mut status, &info);
        run.manage(status);
        let key = GarageKey { status: Some(run.status.clone()), ..run.object.clone() };
        retire(run, &key).await?;
    }
    Ok(())
}

/// The object's key; `None` if an inherited object would need a new one.
async fn find_or_create(run: &mut KeyRun<'_>, connection: &Connection) -> Result<Option<KeyInfo>, Failure> {
    if run.object.id().is_none() && recovery::key(run, connection).await?.is_none() {
        handover::take_up(run, connection).await?;
    }
    let Some(id) = run.object.id().map(str::to_owned) else {
        if let Some(info) = credentials::adopt(run, connection).await? {
            return Ok(Some(info));
        }
        if let Some(info) = recovery::namesake(run, connection).await? {
            return Ok(Some(info));
        }
        credentials::check_predecessor(&run.object)?;
        loss::check_new(run, connection).await?;
        return credentials::create(run, connection).await.map(Some);
    };
    run.shared.decide(|directory| run.object.check_owner(directory.owner(&run.object.cluster(), &id)))?;
    if let Some(info) = run.session.key(connection, &id).await? {
        return Ok(Some(info));
    }
    run.session.confirm_missing(connection, "key", &id)?;
    if run.is_inherited() {
        return Ok(None);
    }
    let info = if let Some(info) = recovery::key(run, connection).await? {
        info
    } else {
        loss::check_missing(run, connection, &id).await?;
        let info = credentials::create(run, connection).await?;
        run.repaired(format!("replace key {id}, which Garage no longer has, with {}", info.access_key_id));
        info
    };
    run.disown(&id);
    run.shared.remove_record::<GarageKey>(&run.object.cluster(), &id).await?;
    Ok(Some(info))
}

/// Reports how an inherited object differs from Garage and from its Secret, and returns whether it does (B10).
async fn differs(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    info: &KeyInfo,
    plan: &key::Plan,
) -> Result<bool, Failure> {
    let stored = secret::stored(run).await?;
    let wanted = secret::wanted(run, connection, info, stored.as_ref()).await;
    let mut differences = plan.differences();
    differences.extend(stored.as_ref().and_then(|stored| secret::change(stored, wanted.as_ref().ok()?)));
    if differences.is_empty() {
        // A Secret that could not be compared might differ.
        return wanted.map(|_| false);
    }
    key::observe(&mut run.status, info);
    run.report(&differences).await;
    if !report_expiry(run, info).await {
        run.ready_as_found(AccessReason::KeyReady);
    }
    Ok(true)
}

/// Records the pairs and changes Garage. Returns whether every change is made. A refusal goes to `postponed`.
async fn change(
    run: &mut KeyRun<'_>,
    connection: &Connection,
    plan: &key::Plan,
    postponed: &mut Option<Failure>,
) -> Result<bool, Failure> {
    run.manage(plan.before.clone());
    if !plan.changes.is_empty()
        || run.object.id() != plan.before.access_key_id.as_deref()
        || is_preparing(&run.status)
    {
        run.store().await?;
    }
    // Without its record, a permission could not be revoked once the object is gone.
    let unrecorded = run.sync_record().await.err();
    let allowed = plan
        .changes
        .iter()
        .filter(|change| unrecorded.is_none() || !matches!(change.call, Call::Allow { .. }));
    let (calls, is_drift): (Vec<Call>, Vec<bool>) =
        allowed.map(|change| (change.call.clone(), change.is_drift)).unzip();
    let series = run.session.change_all(connection, &calls).await;
    if series.is_cut_short && !series.done.is_empty() {
        run.again_within(Duration::ZERO);
    }
    for index in series.done.into_iter().filter(|index| is_drift[*index]) {
        run.repaired(calls[index].to_string());
    }
    match series.failure.or(unrecorded) {
        Some(failure) if failure.reason == AccessReason::ClusterNotReady => Err(failure),
        Some(failure) => {
            *postponed = Some(failure);
            Ok(false)
        }
        None => Ok(!series.is_cut_short),
    }
}
