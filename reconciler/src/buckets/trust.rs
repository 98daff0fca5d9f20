//! When Garage's "not found" can be believed (B7).
//!
//! A member that is empty, stale or being refilled reports existing buckets and keys as missing.

use std::time::Duration;

use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason};
use holdfast_crds::reports::disruption::DisruptionPhase;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::resources::v1beta2::GarageCluster;

use crate::garage::Health;

/// How long a recorded bucket or key must be missing. Members exchange these tables every 10 seconds.
pub(crate) const CONFIRMATION: Duration = Duration::from_secs(30);

/// Whether a member can change what exists. Buckets and keys need a majority of the nodes, which Garage checks for each call.
pub(crate) const fn has_layout(health: &Health) -> bool {
    health.storage_nodes > 0
}

/// Whether a member can create a bucket or key. Garage 2.0.0 reports `healthy` even without a layout.
pub(crate) const fn has_quorum(health: &Health) -> bool {
    has_layout(health) && health.partitions_quorum == health.partitions
}

/// How many of the `reachable` endpoints must answer before a missing entry counts: one for each node that is up.
pub(crate) fn witnesses(health: &Health, reachable: usize) -> usize {
    reachable.min(health.storage_nodes_up as usize).max(1)
}

/// Why a recorded bucket or key that no member finds may still exist.
pub(crate) fn doubt(cluster: &GarageCluster, health: &Health) -> Option<&'static str> {
    let conditions = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let replicated = super::condition(conditions, ConditionType::FullyReplicated);
    if health.storage_nodes_up < health.storage_nodes || !has_quorum(health) {
        Some("a storage node is down")
    } else if cluster.service().is_some_and(|maintenance| {
        !matches!(maintenance.phase, ServicePhase::InService | ServicePhase::Completed)
    }) {
        Some("a member is held or being replaced")
    } else if replicated.is_some_and(|one| one.reason == FullyReplicatedReason::MetadataMayBeLost.as_str()) {
        Some("the cluster's metadata may be lost")
    } else {
        None
    }
}

/// B29: why a member may take a completed upload for an unfinished one.
pub(crate) fn staleness(cluster: &GarageCluster, health: &Health) -> Option<&'static str> {
    let catch_up = cluster.status.as_ref().and_then(|status| status.disruption.as_ref());
    let is_behind = catch_up.is_some_and(|it| it.phase < DisruptionPhase::Fetching);
    doubt(cluster, health).or(is_behind.then_some("a storage node may have missed writes"))
}
