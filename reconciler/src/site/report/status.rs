//! The members' fields in the GarageCluster's status.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::label;
use holdfast_crds::reports::cluster_status::{
    self, BlockErrorDetails, EndpointsStatus, GarageClusterStatus, HealthStatus,
};
use holdfast_crds::reports::conditions::{Condition, ConditionType, PoolsReason, QuorumReason, ReadyReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::list;
use jiff::{SignedDuration, Timestamp};

use super::condition::is_failure;

use crate::observe::{BlockError, BlockErrors, Core, evaluate, majority};
use crate::site::Input;
use crate::site::desired::model::Site;
use crate::site::desired::spec::ClusterView;
use crate::site::members::member::Roster;
use crate::site::pods::is_ready;
use crate::site::problem;

/// What the members contribute to the status.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct MembersStatus {
    /// The stored status, in which the members' fields are current.
    pub fields: Box<GarageClusterStatus>,
    /// Conditions beside `NodeLocalPoolsReady`.
    pub conditions: Vec<(ConditionType, Condition)>,
}

/// Fills the fields.
pub(crate) fn fill(
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    condition: &problem::Condition,
    cluster: &ClusterView,
    now: Timestamp,
) -> MembersStatus {
    let stored = input.observation.kubernetes.cluster.status.clone().unwrap_or_default();
    let mut part = MembersStatus { fields: Box::new(stored), conditions: Vec::new() };
    let core = input.observation.garage.core.as_ref().ok();
    let count = members.all.len();
    let ready = members.all.values().filter(|member| member.pod.is_some_and(is_ready)).count();

    let healthy = core.is_some_and(|core| core.health.status == "healthy");
    let has_layout = core.map_or_else(
        || cluster.status_layout_version().is_some_and(|version| version > 0),
        |core| core.layout.roles.values().any(crate::observe::Role::is_storage),
    );
    let phase = if is_failure(condition.reason) {
        "Failed"
    } else if !has_layout {
        "Pending"
    } else if condition.reason == PoolsReason::Converged && healthy {
        "Running"
    } else {
        "Degraded"
    };
    let fields = &mut part.fields;
    fields.phase = Some(phase.to_owned());
    (fields.replicas, fields.ready_replicas) = (count.try_into().ok(), ready.try_into().ok());
    (fields.storage_replicas, fields.storage_ready_replicas) = (fields.replicas, fields.ready_replicas);
    fields.selector =
        Some(format!("{}={},{}={}", label::CLUSTER, site.id.name, label::TIER, label::TIER_STORAGE));
    fields.observed_generation = site.generation.into();
    fields.endpoints = Some(endpoints(site, &input.settings.cluster_domain));
    if let Some(core) = core {
        let health = &core.health;
        fields.layout_version = core.layout.version.0.try_into().ok();
        fields.draining_nodes = core.nodes.values().filter(|node| node.draining).count().try_into().ok();
        fields.health = Some(HealthStatus {
            status: Some(health.status.clone()),
            healthy: Some(healthy),
            available: Some(health.status != "unavailable"),
            known_nodes: Some(health.known_nodes.into()),
            connected_nodes: Some(health.connected_nodes.into()),
            storage_nodes: Some(health.storage_nodes.into()),
            storage_nodes_ok: Some(health.storage_nodes_up.into()),
            partitions: Some(health.partitions.into()),
            partitions_quorum: Some(health.partitions_quorum.into()),
            partitions_all_ok: Some(health.partitions_all_ok.into()),
        });
        count_blocks(fields, core, input, now);
        let missing = health.partitions.saturating_sub(health.partitions_quorum);
        if has_layout {
            let condition = if missing > 0 {
                Condition::yes(
                    QuorumReason::PartitionsBelowQuorum,
                    "some partitions have no write quorum: writes fail until enough members are back"
                        .to_owned(),
                )
            } else if let Some(why) = super::disks::refused_writes(input.observation, core, site.factor) {
                Condition::yes(QuorumReason::DisksRefuseWrites, why)
            } else if let Some(why) = majority::missing(input.observation).filter(|_| site.is_federated) {
                Condition::yes(
                    QuorumReason::NoMajority,
                    format!("objects can be read and written, but {why}"),
                )
            } else {
                let message = "every partition has its write quorum".to_owned();
                Condition::no(QuorumReason::AllPartitionsQuorate, message)
            };
            part.conditions.push((ConditionType::QuorumAtRisk, condition.written()));
        }
    } else if has_layout {
        let message = "Garage Admin API did not answer".to_owned();
        let condition = Condition::unknown(QuorumReason::NotObserved, message);
        part.conditions.push((ConditionType::QuorumAtRisk, condition.written()));
    }
    let is_ready = if condition.reason != PoolsReason::Converged {
        Condition::no(ReadyReason::NodeLocalPoolsNotReady, condition.message.clone())
    } else if ready < count {
        let unready = members.all.values().filter(|member| !member.pod.is_some_and(is_ready));
        let names = list::separated(unready.map(|member| member.name.to_string()), 5, ", ");
        Condition::no(
            ReadyReason::NotAllReplicasReady,
            format!("the Pods of these members are not ready: {names}"),
        )
    } else {
        Condition::yes(ReadyReason::ClusterReady, "every member is ready".to_owned())
    };
    part.conditions.push((ConditionType::Ready, is_ready.written()));
    part
}

/// `status.endpoints`.
pub(crate) fn endpoints(site: &Site, domain: &str) -> EndpointsStatus {
    let at = |service: &str, port: u16| format!("{service}.{}.svc.{domain}:{port}", site.id.namespace);
    let admin = if site.service.hides_admin { site.id.internal_service() } else { site.id.name.clone() };
    EndpointsStatus {
        s3: Some(at(&site.id.name, site.ports.s3)),
        admin: Some(at(&admin, site.ports.admin)),
        rpc: Some(at(&site.id.headless_service(), site.ports.rpc)),
    }
}

/// Sets the resync queues and the block errors of all storage nodes. They are absent unless every one has answered.
fn count_blocks(status: &mut GarageClusterStatus, core: &Core, input: &Input<'_>, now: Timestamp) {
    let garage = &input.observation.garage;
    let storage: Vec<&NodeId> =
        core.layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(id, _)| id).collect();

    let queues = storage.iter().try_fold(0i64, |sum, id| {
        let workers = garage.workers.get(*id)?.as_ref().ok()?;
        // All resync workers of a process show the one queue.
        let resync = workers.iter().filter(|worker| worker.name.starts_with("Block resync worker"));
        let queue = resync.filter_map(|worker| worker.queue_length).max()?;
        Some(sum.saturating_add(i64::try_from(queue).unwrap_or(i64::MAX)))
    });
    status.resync_queue_length = queues.filter(|_| !storage.is_empty());

    let errors: Option<Vec<&BlockErrors>> =
        storage.iter().map(|id| garage.block_errors.get(*id)?.as_ref().ok()).collect();
    (status.block_errors, status.block_error_details) = (None, None);
    let Some(nodes) = errors.filter(|_| !storage.is_empty()) else { return };
    status.block_errors =
        Some(i32::try_from(evaluate::lacking(nodes.iter().copied()).blocks).unwrap_or(i32::MAX));
    let mut worst: BTreeMap<&str, &BlockError> = BTreeMap::new();
    for error in nodes.iter().flat_map(|node| &node.some) {
        let known = worst.entry(&error.hash).or_insert(error);
        if error.error_count > known.error_count {
            *known = error;
        }
    }
    let mut top: Vec<_> = worst.into_values().collect();
    top.sort_by(|a, b| b.error_count.cmp(&a.error_count).then_with(|| a.hash.cmp(&b.hash)));
    let listed = top.iter().take(10).map(|error| cluster_status::BlockError {
        block_hash: Some(error.hash.clone()),
        error_count: Some(i32::try_from(error.error_count).unwrap_or(i32::MAX)),
        last_error: None,
        last_attempt: Some(Time::new(now - seconds(error.last_try_secs_ago))),
        next_retry: Some(Time::new(now + seconds(error.next_try_in_secs))),
    });
    status.block_error_details =
        top.iter().map(|error| error.last_try_secs_ago).min().map(|last| BlockErrorDetails {
            count: status.block_errors,
            last_error_at: Some(Time::new(now - seconds(last))),
            top_errors: listed.collect(),
        });
}

/// Converts seconds from Garage, capped so that a time this far away can be serialized.
pub(crate) fn seconds(counted: u64) -> SignedDuration {
    const CENTURY: u32 = 100 * 365 * 86_400;
    SignedDuration::from_secs(u32::try_from(counted).unwrap_or(CENTURY).min(CENTURY).into())
}
