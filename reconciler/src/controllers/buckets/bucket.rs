//! Reconciles a GarageBucket.

use std::time::Duration;

use holdfast_crds::buckets::names::{BUCKET_FINALIZER, CLEANUP_DONE, CLEANUP_OLDER_THAN, CLEANUP_UPLOADS};
use holdfast_crds::buckets::{BucketDeletionPolicy, GarageBucket, GarageBucketStatus, Name, check_bucket};
use holdfast_crds::reports::conditions::{
    AccessReason, Condition, ConditionType, DeletionReason, LifecycleReason,
};
use holdfast_crds::resources::managers::manifest_tool;
use jiff::Timestamp;
use serde_json::json;
use tokio::time::Instant;

use super::connect::Connection;
use super::memory::BUCKETS;
use super::object::{Common, Managed, Run};
use super::{Kind, adoption, loss, recovery};
use crate::buckets::adoption::{Basis, Found, check_bucket_deletion};
use crate::buckets::directory::Directory;
use crate::buckets::evidence::{self, Evidence, Unstored};
use crate::buckets::pace::{self, Need};
use crate::buckets::site::Site;
use crate::buckets::{Failure, bucket, condition, handover, ignored, import, trust};
use crate::garage::StatusKind;
use crate::garage::buckets::{BucketInfo, Call, Reply};

/// Conditions that only another operator keeps up to date.
const LEFT_BEHIND: [&str; 3] = ["BucketLookupStuck", "BucketMetadataDegraded", "WebsiteExposed"];

/// How often a cleanup that has to wait is considered again.
const CLEANUP_RETRY: Duration = Duration::from_secs(30);

impl Managed for GarageBucket {
    type Status = GarageBucketStatus;
    const FINALIZER: &'static str = BUCKET_FINALIZER;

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
        pace::of_bucket(self, directory)
    }

    fn is_retained(&self) -> bool {
        self.spec.deletion_policy == BucketDeletionPolicy::Retain
    }

    fn needs_record(&self) -> bool {
        false
    }

    fn evidence(run: &Run<'_, Self>) -> Result<Evidence, Unstored> {
        Ok(Evidence::of_bucket(&run.object, &run.status))
    }

    async fn prepare(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        let masked = run.shared.decide(Directory::masked_ids);
        if masked.is_empty() || run.object.status.is_none() {
            return Ok(());
        }
        import::conceal_in_bucket(&mut run.status, &masked);
        run.store().await
    }

    async fn apply(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        if let Some(problem) = check_bucket(&run.object).into_iter().next() {
            return Err(problem.into());
        }
        run.shared.decide(|directory| bucket::check_access(&run.object, directory))?;
        let connection = run.begin().await?;
        let Some(info) = find_or_create(run, &connection).await? else {
            run.report(&["create the bucket again, because Garage no longer has it".to_owned()]).await;
            return Err(Failure::new("Garage no longer has the bucket; see the Adopted condition"));
        };
        run.is_found = true;
        // A change that fails below does not end the metrics.
        measure(run, &info);
        let plan =
            run.shared.decide(|directory| bucket::plan(&run.object, &info, directory, Timestamp::now()));
        let differences = plan.differences();
        if run.is_inherited() && !differences.is_empty() {
            observe(run, &connection, &info).await;
            run.report(&differences).await;
            run.ready_as_found(AccessReason::BucketReady);
            return Ok(());
        }

        run.manage(plan.before);
        if !plan.changes.is_empty() {
            run.store().await?;
        }
        for change in &plan.changes {
            if let Call::AddAlias { alias, key: None, .. } = &change.call {
                let listing = run.session.list(&connection, BUCKETS).await?;
                run.shared.decide(|directory| bucket::check_alias(&run.object, alias, listing, directory))?;
            }
            match run.change(&connection, change).await {
                // The LifecycleConfigured condition reports it.
                Err(refused)
                    if refused.kind.is_some() && matches!(change.call, Call::SetLifecycle { .. }) => {}
                result => result?,
            }
        }
        let staleness = remove_uploads(run, &connection, &info.id).await?;

        let info = run
            .session
            .bucket(&connection, &info.id)
            .await?
            .ok_or_else(|| Failure::waiting("the bucket was just deleted"))?;
        let is_first = run.status.observed_generation != run.object.metadata.generation;
        run.manage(plan.after);
        run.status.conditions.retain(|condition| !LEFT_BEHIND.contains(&condition.type_.as_str()));
        observe(run, &connection, &info).await;
        let lifecycle = lifecycle_condition(&run.object, &info);
        run.set(ConditionType::LifecycleConfigured, lifecycle);
        let ignored = ignored::of_bucket(&run.object, &connection.addresses, staleness);
        run.announce(ConditionType::RequestIgnored, ignored, true).await;
        if let Some(failure) = plan.failure {
            return Err(failure);
        }
        if run.status.managed_global_alias.as_deref() != Some(run.object.alias()) {
            // An interrupted rename was finished, and the next one follows.
            run.again_within(Duration::ZERO);
            return Ok(());
        }
        if is_first && run.object.spec.website_exposure.is_some() {
            run.event(
                true,
                "Unsupported",
                "spec.websiteExposure has no effect; create an Ingress or HTTPRoute",
            )
            .await;
        }
        run.ready("Ready", AccessReason::BucketReady, "Bucket is ready");
        Ok(())
    }

    async fn retain(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        run.leave_record().await
    }

    async fn clean_up(run: &mut Run<'_, Self>) -> Result<Option<Duration>, Failure> {
        run.check_readable()?;
        if let Some(successor) =
            run.shared.decide(|directory| handover::bucket_successor(&run.object, directory).map(Name::of))
        {
            run.leave_record().await?;
            run.event(
                false,
                "HandedOver",
                &format!("The bucket stays in Garage for GarageBucket {successor}"),
            )
            .await;
            return Ok(None);
        }
        if !run.shared.decide(|directory| bucket::may_delete(&run.object, directory)) {
            if let Some(id) = run.object.id().map(str::to_owned) {
                run.disown(&id);
            }
            run.event(false, "Retained", "The bucket stays in Garage").await;
            return Ok(None);
        }
        let recorded = bucket::known_id(&run.object)?.map(str::to_owned);
        if recorded.is_some()
            && let Some(left) = run.grace()
        {
            return Ok(Some(left));
        }
        let connection = run.session.connect().await?;
        let mut seen = Vec::new();
        if let Some(id) = &recorded {
            let staleness = remove_uploads(run, &connection, id).await?;
            let ignored = ignored::of_bucket(&run.object, &connection.addresses, staleness);
            run.announce(ConditionType::RequestIgnored, ignored, true).await;
            seen = run.session.bucket_everywhere(&connection, id).await?;
            if seen.is_empty() {
                run.session.confirm_missing(&connection, "bucket", id)?;
                run.disown(id);
            }
        }
        if seen.is_empty() {
            let reservation = bucket::reservation(&run.object);
            let Some(id) = run.session.resolve(&connection, &reservation).await? else { return Ok(None) };
            seen = run.session.bucket_everywhere(&connection, &id).await?;
        }
        let Some(fullest) = seen.into_iter().max_by_key(|info| (bucket::has_content(info), info.objects))
        else {
            return Ok(None);
        };
        // Garage refuses too, but an empty member may believe that the bucket is empty.
        if !bucket::has_content(&fullest) {
            connection.check_quorum()?;
            if Site::of(&connection.target).is_federated() {
                let ledger = run.session.ledger(&connection).await?.unwrap_or_default();
                run.shared.decide(|directory| {
                    check_bucket_deletion(&run.object, &fullest.id, &ledger, directory)
                })?;
            }
            match run.session.change(&connection, &Call::DeleteBucket { bucket: fullest.id.clone() }).await {
                Ok(_) => {
                    run.event(false, "Deleted", &format!("Deleted the empty bucket {}", fullest.id)).await;
                    return Ok(None);
                }
                Err(refused) if refused.kind == Some(StatusKind::BucketNotEmpty) => {}
                Err(refused) => return Err(refused.into()),
            }
        }
        let message = run.shared.decide(|directory| bucket::blocked(&run.object, &fullest, directory));
        // This answer is newer than any that is remembered.
        run.session.memory.forget(&fullest.id);
        observe(run, &connection, &fullest).await;
        run.set(
            ConditionType::DeletionBlocked,
            Some(Condition::yes(DeletionReason::BucketNotEmpty, message.clone()).written()),
        );
        // The bucket stays in use, so a permission that its spec no longer gives must still end.
        if run.is_adopted() {
            let plan = run
                .shared
                .decide(|directory| bucket::plan(&run.object, &fullest, directory, Timestamp::now()));
            for change in plan.changes.iter().filter(|change| matches!(change.call, Call::Deny { .. })) {
                run.session.change(&connection, &change.call).await?;
            }
        }
        Err(Failure::new(message))
    }
}

/// Updates the bucket's metrics. The answer may come from memory, and is then as old as its entry there.
fn measure(run: &Run<'_, GarageBucket>, info: &BucketInfo) {
    let at = run.session.memory.buckets.get(&info.id).map_or_else(Instant::now, |(at, _)| *at);
    run.shared.metrics.usage.record(&run.object, info.usage(), at);
}

/// Puts what Garage reports into the status and the metrics, with an Event when the state of the quotas changes (B22).
async fn observe(run: &mut Run<'_, GarageBucket>, connection: &Connection, info: &BucketInfo) {
    bucket::observe(&mut run.status, info, connection.addresses.web_domain.as_deref());
    measure(run, info);
    let (kind, pressure) = (ConditionType::QuotaPressure, info.usage().condition());
    let is_warning = pressure.as_ref().is_some_and(Condition::is_true);
    let pressure = pressure.map(Condition::written);
    // A new bucket that is below its quota is no news.
    if is_warning || condition(&run.status.conditions, kind).is_some() {
        run.announce(kind, pressure, is_warning).await;
    } else {
        run.set(kind, pressure);
    }
}

/// Removes old incomplete uploads if an annotation asks for that. Returns why that has to wait, if it does.
async fn remove_uploads(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
    id: &str,
) -> Result<Option<&'static str>, Failure> {
    let token = bucket::cleanup_token(&run.object);
    if token.is_none() {
        run.annotate(CLEANUP_DONE, None).await?;
    }
    let Some(cleanup) = bucket::cleanup(&run.object, id) else { return Ok(None) };
    if let Some(why) = trust::staleness(&connection.target, &connection.health) {
        run.again_within(CLEANUP_RETRY);
        return Ok(Some(why));
    }
    run.session.change(connection, &cleanup).await?;
    // B32: a tool would apply a removed annotation again. The directory keeps no field managers, so they are read here.
    let managers = run
        .shared
        .get(Kind::Bucket, &Name::of(&run.object))
        .await?
        .and_then(|it| it.metadata.managed_fields)
        .unwrap_or_default();
    let is_manual = |key| manifest_tool(&managers, &["metadata", "annotations", key]).is_none();
    let annotations = match [CLEANUP_UPLOADS, CLEANUP_OLDER_THAN].map(is_manual) {
        [false, _] => json!({CLEANUP_DONE: token}),
        [true, false] => json!({CLEANUP_UPLOADS: null}),
        [true, true] => json!({CLEANUP_UPLOADS: null, CLEANUP_OLDER_THAN: null}),
    };
    run.patch_metadata(json!({"annotations": annotations})).await?;
    run.event(false, "UploadsRemoved", "Removed the old incomplete multipart uploads").await;
    Ok(None)
}

/// Continues with the bucket of a deleted GarageBucket, if the new one asks for it (B14).
async fn take_up(run: &mut Run<'_, GarageBucket>, connection: &Connection) -> Result<(), Failure> {
    if !run.shared.decide(|directory| handover::has_record(&run.object, directory)) {
        return Ok(());
    }
    let listing = run.session.list(connection, BUCKETS).await?;
    let Some((previous, status)) = run
        .shared
        .decide(|directory| handover::take_up_bucket(&run.object, listing, directory, Timestamp::now()))
    else {
        return Ok(());
    };
    let id = status.bucket_id.clone().unwrap_or_default();
    let found = Found { id, created: None, basis: Basis::Record(previous), is_known: false };
    adoption::adopt(run, connection, &found, status).await
}

/// The object's bucket; `None` if an inherited object would need a new one.
async fn find_or_create(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
) -> Result<Option<BucketInfo>, Failure> {
    if run.object.id().is_none() {
        take_up(run, connection).await?;
    }
    let (recorded, pinned) = (run.object.id().map(str::to_owned), run.object.pinned_id().map(str::to_owned));
    if let Some(id) = &recorded {
        if let Some(info) = run.session.bucket(connection, id).await? {
            return bucket::known_id(&run.object).map(|_| Some(info));
        }
        run.session.confirm_missing(connection, "bucket", id)?;
    }
    if let Some(id) = &pinned {
        return recovery::pinned_bucket(run, connection, id).await.map(Some);
    }
    if run.is_inherited() {
        return Ok(None);
    }
    if let Some(info) = recovery::bucket(run, connection).await? {
        return Ok(Some(info));
    }
    if let Some(id) = &recorded {
        loss::check_missing(run, connection, id).await?;
    }
    let listing = run.session.list(connection, BUCKETS).await?;
    let info = if let Some(id) = bucket::reserved(&run.object, listing).map(str::to_owned) {
        run.session.bucket(connection, &id).await?
    } else {
        let ledger = run.session.ledger(connection).await?.unwrap_or_default();
        let listing = run.session.list(connection, BUCKETS).await?;
        let creation = run.shared.decide(|directory| {
            evidence::check_alias(&run.object, listing, &ledger, directory)?;
            bucket::creation(&run.object, listing, directory)
        })?;
        if recorded.is_none() {
            loss::check_new(run, connection).await?;
        }
        let reply = match run.session.change(connection, &creation).await {
            Err(refused) if refused.kind.is_some() => {
                // An earlier call may have stored the alias without adding it to the bucket. Adding it again does both.
                let alias = bucket::reservation(&run.object);
                let bucket = run.session.resolve(connection, &alias).await?.ok_or(refused.failure)?;
                run.session.change(connection, &Call::AddAlias { bucket, alias, key: None }).await?
            }
            reply => reply?,
        };
        match reply {
            Reply::Bucket(info) => Some(info),
            _ => None,
        }
    };
    let info = info.ok_or_else(|| Failure::waiting("the new bucket was not found"))?;
    if let Some(id) = &recorded {
        run.disown(id);
        run.repaired(format!("create the bucket again, empty, because Garage no longer has bucket {id}"));
    }
    run.event(false, "Created", &format!("Created bucket {}", info.id)).await;
    Ok(Some(info))
}

fn lifecycle_condition(object: &GarageBucket, info: &BucketInfo) -> Option<Condition> {
    let rules = bucket::lifecycle(object)?;
    if !info.has_rules(rules) {
        let message = "Garage did not store the lifecycle rules; they require Garage 2.3.0 or newer";
        return Some(Condition::no(LifecycleReason::ApplyFailed, message.to_owned()).written());
    }
    let applied = Condition::yes(LifecycleReason::Applied, "Lifecycle rules applied".to_owned());
    object.spec.lifecycle.is_some().then(|| applied.written())
}
