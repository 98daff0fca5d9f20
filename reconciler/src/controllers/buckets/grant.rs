//! Keeps the status of a GarageReferenceGrant current. A grant takes effect without it.

use std::time::Duration;

use holdfast_crds::buckets::{Catalog, GarageReferenceGrant, GarageReferenceGrantStatus, Name, check_grant};
use holdfast_crds::reports::conditions::{AccessReason, Condition, ConditionType, InUseReason};
use jiff::Timestamp;

use super::filing::{Source, file};
use super::{Kind, Shared};
use crate::buckets::set_condition;

/// Objects that are applied together cause one status write.
const GATHER: Duration = Duration::from_secs(1);
const RETRY: Duration = Duration::from_secs(30);

pub(super) async fn reconcile(shared: &Shared, name: &Name) -> Option<Duration> {
    tokio::time::sleep(GATHER).await;
    let (grant, status) = shared.decide(|catalog| {
        catalog.grants.get(name).map(|grant| (grant.clone(), status(grant, catalog, Timestamp::now())))
    })?;
    match shared.patch_status(Kind::Grant, &*grant, (grant.status.as_ref(), &status)).await {
        Ok(stored) => {
            file::<GarageReferenceGrant>(shared, stored?, Source::Response);
            None
        }
        Err(failure) => {
            tracing::info!(failure.message, "status not written");
            Some(RETRY)
        }
    }
}

fn status(grant: &GarageReferenceGrant, catalog: &Catalog, now: Timestamp) -> GarageReferenceGrantStatus {
    let mut status = grant.status.clone().unwrap_or_default();
    status.in_use_by = catalog.users(grant);
    let ready = match check_grant(grant).first() {
        _ if !catalog.is_readable(grant) => {
            let message =
                "the object cannot be parsed and allows nothing; run garage-holdfast lint on its manifest";
            Condition::no(AccessReason::ReconcileFailed, message.to_owned())
        }
        Some(problem) => Condition::no(AccessReason::ReconcileFailed, problem.to_string()),
        None => Condition::yes(AccessReason::GrantPresent, "The grant is valid".to_owned()),
    };
    let in_use = if status.in_use_by.is_empty() {
        Condition::no(InUseReason::NoReferences, "No object uses this grant".to_owned())
    } else {
        Condition::yes(
            InUseReason::ActiveReferences,
            "The objects in status.inUseBy use this grant".to_owned(),
        )
    };
    for (kind, value) in [(ConditionType::Ready, ready.written()), (ConditionType::InUse, in_use.written())] {
        set_condition(&mut status.conditions, kind, Some(value), grant.metadata.generation, now);
    }
    status
}
