//! The members' fields in the GarageCluster's status.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::label;
use holdfast_crds::reports::conditions::{Condition, ConditionType, PoolsReason, QuorumReason, ReadyReason};
use holdfast_crds::text::list;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Map, Value, json};

use super::condition::is_failure;
pub(crate) use crate::controller_runtime::status_merge::whole;
use crate::observe::{BlockError, BlockErrors, Core, evaluate, majority};
use crate::site::Input;
use crate::site::desired::model::Site;
use crate::site::desired::spec::ClusterView;
use crate::site::members::member::Roster;
use crate::site::pods::is_ready;
use crate::site::problem;

/// Fields of the status, by name. Absent ones are left as they are.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ClusterPart {
    /// Fields that are written as soon as they change.
    pub fields: Map<String, Value>,
    /// Counters that change constantly. Once stored, they are updated only together with another change. `null` removes one
    /// that is unknown.
    pub counters: Map<String, Value>,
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
) -> ClusterPart {
    let mut part = ClusterPart::default();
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
    fields.insert("phase".into(), phase.into());
    fields.insert("replicas".into(), count.into());
    fields.insert("readyReplicas".into(), ready.into());
    fields.insert(
        "selector".into(),
        format!("{}={},{}={}", label::CLUSTER, site.id.name, label::TIER, label::TIER_STORAGE).into(),
    );
    fields.insert("storageReplicas".into(), count.into());
    fields.insert("storageReadyReplicas".into(), ready.into());
    fields.insert("observedGeneration".into(), site.generation.into());
    fields.insert("endpoints".into(), endpoints(site, &input.settings.cluster_domain));
    if let Some(core) = core {
        let health = &core.health;
        fields.insert("layoutVersion".into(), core.layout.version.0.into());
        fields
            .insert("drainingNodes".into(), core.nodes.values().filter(|node| node.draining).count().into());
        fields.insert(
            "health".into(),
            json!({
                "status": health.status,
                "healthy": health.status == "healthy",
                "available": health.status != "unavailable",
                "knownNodes": health.known_nodes,
                "connectedNodes": health.connected_nodes,
                "storageNodes": health.storage_nodes,
                "storageNodesOk": health.storage_nodes_up,
                "partitions": health.partitions,
                "partitionsQuorum": health.partitions_quorum,
                "partitionsAllOk": health.partitions_all_ok,
            }),
        );
        let missing = health.partitions.saturating_sub(health.partitions_quorum);
        if has_layout {
            let condition = if missing > 0 {
                Condition::yes(
                    QuorumReason::PartitionsBelowQuorum,
                    "some partitions have no write quorum: writes fail until enough members are back"
                        .to_owned(),
                )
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
        part.counters = counters(core, input, now);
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
pub(crate) fn endpoints(site: &Site, domain: &str) -> Value {
    let at = |service: &str, port: u16| format!("{service}.{}.svc.{domain}:{port}", site.id.namespace);
    let admin = if site.service.hides_admin { site.id.internal_service() } else { site.id.name.clone() };
    json!({
        "s3": at(&site.id.name, site.ports.s3),
        "admin": at(&admin, site.ports.admin),
        "rpc": at(&site.id.headless_service(), site.ports.rpc),
    })
}

/// Queue and block errors over the storage nodes, only when every one of them answered; else they are
/// unknown, and unknown is absent.
fn counters(core: &Core, input: &Input<'_>, now: Timestamp) -> Map<String, Value> {
    let garage = &input.observation.garage;
    let storage: Vec<&NodeId> =
        core.layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(id, _)| id).collect();
    let mut counters = Map::new();

    let queues = storage.iter().try_fold(0i64, |sum, id| {
        let workers = garage.workers.get(*id)?.as_ref().ok()?;
        // All resync workers of a process show the one queue.
        let resync = workers.iter().filter(|worker| worker.name.starts_with("Block resync worker"));
        let queue = resync.filter_map(|worker| worker.queue_length).max()?;
        Some(sum.saturating_add(i64::try_from(queue).unwrap_or(i64::MAX)))
    });
    let queues = queues.filter(|_| !storage.is_empty());
    counters.insert("resyncQueueLength".into(), queues.map_or(Value::Null, Value::from));

    let errors: Option<Vec<&BlockErrors>> =
        storage.iter().map(|id| garage.block_errors.get(*id)?.as_ref().ok()).collect();
    match errors.filter(|_| !storage.is_empty()) {
        None => {
            counters.insert("blockErrors".into(), Value::Null);
            counters.insert("blockErrorDetails".into(), Value::Null);
        }
        Some(nodes) => {
            let count = i32::try_from(evaluate::lacking(nodes.iter().copied()).blocks).unwrap_or(i32::MAX);
            counters.insert("blockErrors".into(), count.into());
            let mut worst: BTreeMap<&str, &BlockError> = BTreeMap::new();
            for error in nodes.iter().flat_map(|node| &node.some) {
                let known = worst.entry(&error.hash).or_insert(error);
                if error.error_count > known.error_count {
                    *known = error;
                }
            }
            let mut top: Vec<_> = worst.into_values().collect();
            top.sort_by(|a, b| b.error_count.cmp(&a.error_count).then_with(|| a.hash.cmp(&b.hash)));
            let details = if top.is_empty() {
                Value::Null
            } else {
                let last = top.iter().map(|error| error.last_try_secs_ago).min().unwrap_or(0);
                json!({
                    "count": count,
                    "lastErrorAt": whole(now - seconds(last)),
                    "topErrors": top.iter().take(10).map(|error| json!({
                        "blockHash": error.hash,
                        "errorCount": i32::try_from(error.error_count).unwrap_or(i32::MAX),
                        "lastAttempt": whole(now - seconds(error.last_try_secs_ago)),
                        "nextRetry": whole(now + seconds(error.next_try_in_secs)),
                    })).collect::<Vec<_>>(),
                })
            };
            counters.insert("blockErrorDetails".into(), details);
        }
    }
    counters
}

/// Converts seconds from Garage, capped so that a time this far away can be serialized.
pub(crate) fn seconds(counted: u64) -> SignedDuration {
    const CENTURY: u32 = 100 * 365 * 86_400;
    SignedDuration::from_secs(u32::try_from(counted).unwrap_or(CENTURY).min(CENTURY).into())
}
