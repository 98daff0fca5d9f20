//! Publishes an Event when the check of the disks stops a member or a site.

use holdfast_crds::reports::conditions::{ConditionType, PoolsReason};

use super::read::{Live, target};
use super::{Error, Shared};
use crate::act::{Action, Event};
use crate::site::SitePlan;

/// One Event for each new reason.
pub(super) async fn publish(shared: &Shared, live: &Live, plan: &SitePlan) -> Result<(), Error> {
    let stored =
        live.cluster.status.as_ref().and_then(|it| it.condition(ConditionType::NodeLocalPoolsReady.as_str()));
    let is_new_refusal = |reason: PoolsReason| {
        matches!(reason, PoolsReason::DiskRefused | PoolsReason::BlocksWithoutMetadata)
            && stored.is_none_or(|stored| stored.reason != reason.as_str())
    };
    let Some(condition) = plan.condition.as_ref().filter(|it| is_new_refusal(it.reason)) else {
        return Ok(());
    };
    let event = Event {
        regarding: target(&live.cluster),
        uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
        warning: true,
        reason: condition.reason.as_str().to_owned(),
        note: condition.message.clone(),
    };
    let outcome = shared.context.write(&Action::Event(event)).await?;
    if !outcome.executed() {
        tracing::debug!(?outcome, "event");
    }
    Ok(())
}
