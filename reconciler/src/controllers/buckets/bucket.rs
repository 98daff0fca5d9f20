//! Reconciles a GarageBucket.

use std::time::Duration;

use holdfast_crds::buckets::names::{BUCKET_FINALIZER, CLEANUP_OLDER_THAN, CLEANUP_UPLOADS};
use holdfast_crds::buckets::{Catalog, GarageBucket, GarageBucketStatus, Name, check_bucket};
use holdfast_crds::conditions::{AccessReason, Condition, ConditionType, DeletionReason, LifecycleReason};
use serde_json::json;

use super::connect::Connection;
use super::object::{Common, Managed, Run};
use crate::buckets::{Failure, bucket};
use crate::garage::StatusKind;
use crate::garage::buckets::{BucketInfo, Call, Reply};

/// Conditions that only another operator keeps up to date.
const LEFT_BEHIND: [&str; 3] = ["BucketLookupStuck", "BucketMetadataDegraded", "WebsiteExposed"];

impl Managed for GarageBucket {
    type Status = GarageBucketStatus;
    const FINALIZER: &'static str = BUCKET_FINALIZER;

    fn find<'a>(catalog: &'a Catalog, name: &Name) -> Option<&'a Self> {
        catalog.buckets.get(name).map(|bucket| &**bucket)
    }

    fn stored_status(&self) -> Option<&Self::Status> {
        self.status.as_ref()
    }

    fn common(status: &mut Self::Status) -> Common<'_> {
        Common {
            phase: &mut status.phase,
            observed_generation: &mut status.observed_generation,
            conditions: &mut status.conditions,
        }
    }

    async fn apply(run: &mut Run<'_, Self>) -> Result<Option<Duration>, Failure> {
        if let Some(problem) = check_bucket(&run.object).into_iter().next() {
            return Err(problem.into());
        }
        run.shared.decide(|catalog| catalog.check_bucket_access(&run.object))?;
        let connection = run.begin().await?;
        let Some(info) = find_or_create(run, &connection).await? else {
            run.report(&["create the bucket again, because Garage no longer has it".to_owned()]).await;
            return Err(Failure::new("Garage no longer has the bucket; see the Adopted condition"));
        };
        let web_domain = connection.addresses.web_domain.as_deref();
        let plan = run.shared.decide(|catalog| bucket::plan(&run.object, &info, catalog));
        let differences = plan.differences();
        if run.is_inherited() && !differences.is_empty() {
            bucket::observe(&mut run.status, &info, web_domain);
            run.report(&differences).await;
            run.ready_as_found(AccessReason::BucketReady);
            return Ok(None);
        }

        run.manage(plan.before);
        if !plan.changes.is_empty() {
            run.store().await?;
        }
        for change in &plan.changes {
            if let Call::AddAlias { alias, key: None, .. } = &change.call {
                bucket::check_alias(alias, run.session.list(&connection, "ListBuckets").await?)?;
            }
            match run.change(&connection, change).await {
                // The LifecycleConfigured condition reports it.
                Err(refused)
                    if refused.kind.is_some() && matches!(change.call, Call::SetLifecycle { .. }) => {}
                result => result?,
            }
        }
        if let Some(cleanup) = bucket::cleanup(&run.object, &info.id) {
            run.call(&connection, &cleanup).await?;
            run.patch_metadata(json!({"annotations": {CLEANUP_UPLOADS: null, CLEANUP_OLDER_THAN: null}}))
                .await?;
            run.event(false, "UploadsRemoved", "Removed the old incomplete multipart uploads").await;
        }

        let info = run
            .session
            .bucket(&connection, &info.id)
            .await?
            .ok_or_else(|| Failure::waiting("the bucket was just deleted"))?;
        let is_first = run.status.observed_generation != run.object.metadata.generation;
        run.manage(plan.after);
        run.status.conditions.retain(|condition| !LEFT_BEHIND.contains(&condition.type_.as_str()));
        bucket::observe(&mut run.status, &info, web_domain);
        let lifecycle = lifecycle_condition(&run.object, &info);
        run.set(ConditionType::LifecycleConfigured, lifecycle);
        if let Some(failure) = plan.failure {
            return Err(failure);
        }
        if run.status.managed_global_alias.as_deref() != Some(run.object.alias()) {
            // An interrupted rename was finished, and the next one follows.
            return Ok(Some(Duration::ZERO));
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
        Ok(None)
    }

    async fn clean_up(run: &mut Run<'_, Self>) -> Result<(), Failure> {
        if !run.shared.decide(|catalog| bucket::may_delete(&run.object, catalog)) {
            run.event(false, "Retained", "The bucket stays in Garage").await;
            return Ok(());
        }
        let recorded = bucket::known_id(&run.object)?.map(str::to_owned);
        let connection = run.session.connect(run.shared).await?;
        let mut seen = Vec::new();
        if let Some(id) = &recorded {
            seen = run.session.bucket_everywhere(&connection, id).await?;
            if seen.is_empty() {
                run.session.confirm_missing(&connection, "bucket", id)?;
            }
        }
        if seen.is_empty() {
            let reservation = bucket::reservation(&run.object);
            let Some(id) = run.session.resolve(&connection, &reservation).await? else { return Ok(()) };
            seen = run.session.bucket_everywhere(&connection, &id).await?;
        }
        let Some(fullest) = seen.into_iter().max_by_key(|info| info.objects) else { return Ok(()) };
        // Garage refuses too, but an empty member may believe that the bucket is empty.
        if fullest.objects <= 0 {
            match run.call(&connection, &Call::DeleteBucket { bucket: fullest.id.clone() }).await {
                Ok(_) => {
                    run.event(false, "Deleted", &format!("Deleted the empty bucket {}", fullest.id)).await;
                    return Ok(());
                }
                Err(refused) if refused.kind == Some(StatusKind::BucketNotEmpty) => {}
                Err(refused) => return Err(refused.into()),
            }
        }
        let message = "the bucket is not empty, and the operator never empties one; empty it, or set spec.deletionPolicy to Retain to keep it in Garage";
        bucket::observe(&mut run.status, &fullest, connection.addresses.web_domain.as_deref());
        run.set(
            ConditionType::DeletionBlocked,
            Some(Condition::yes(DeletionReason::BucketNotEmpty, message.to_owned()).written()),
        );
        Err(Failure::new(message))
    }
}

/// The object's bucket; `None` if an inherited object would need a new one.
async fn find_or_create(
    run: &mut Run<'_, GarageBucket>,
    connection: &Connection,
) -> Result<Option<BucketInfo>, Failure> {
    if let Some(id) = bucket::known_id(&run.object)?.map(str::to_owned) {
        if let Some(info) = run.session.bucket(connection, &id).await? {
            return Ok(Some(info));
        }
        if run.object.pinned_id().is_some() {
            return Err(Failure::new(format!(
                "Garage has no bucket {id}; correct spec.bucketId, or remove it to create a bucket"
            )));
        }
        run.session.confirm_missing(connection, "bucket", &id)?;
        if run.is_inherited() {
            return Ok(None);
        }
    }
    let listing = run.session.list(connection, "ListBuckets").await?;
    let info = if let Some(id) = bucket::reserved(&run.object, listing).map(str::to_owned) {
        run.session.bucket(connection, &id).await?
    } else {
        let creation = bucket::creation(&run.object, listing)?;
        let reply = match run.call(connection, &creation).await {
            Err(refused) if refused.kind.is_some() => {
                // An earlier call may have stored the alias without adding it to the bucket. Adding it again does both.
                let alias = bucket::reservation(&run.object);
                let bucket = run.session.resolve(connection, &alias).await?.ok_or(refused.failure)?;
                run.call(connection, &Call::AddAlias { bucket, alias, key: None }).await?
            }
            reply => reply?,
        };
        match reply {
            Reply::Bucket(info) => Some(info),
            _ => None,
        }
    };
    let info = info.ok_or_else(|| Failure::waiting("the new bucket was not found"))?;
    if run.object.id().is_some() {
        run.repaired("create the bucket again, empty, because it was deleted in Garage".to_owned());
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
