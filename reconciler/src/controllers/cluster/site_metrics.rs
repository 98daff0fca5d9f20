//! The per-site metrics. They are computed at scrape time from the status that this process last wrote, so a series
//! ends with its site and never shows two phases at once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_crds::operations::gateways::{Gateways, State};
use holdfast_crds::operations::operation::{Activity, Kind};
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::reports::conditions::ConditionStatus;
use holdfast_crds::reports::details::FailedDisk;
use holdfast_crds::reports::snapshots::{SnapshotState, Snapshots};
use holdfast_crds::reports::status::{DeferReason, NodeLocalService, Phase, Redundancy, Time};
use holdfast_crds::resources::node::GarageNode;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet};
use prometheus_client::metrics::MetricType;

use crate::observe::{GarageView, evaluate};
use crate::status::NextStatus;
use holdfast_crds::operations::federation::Federation;

/// Which site.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelSet)]
pub(super) struct Cluster {
    pub namespace: String,
    pub cluster: String,
}

impl Cluster {
    pub(crate) fn new(namespace: &str, cluster: &str) -> Self {
        Self { namespace: namespace.to_owned(), cluster: cluster.to_owned() }
    }
}

/// The metrics of one site.
#[derive(Debug, Clone, Default)]
pub(super) struct SiteMetrics {
    redundancy: Option<Redundancy>,
    maintenance: Option<NodeLocalService>,
    rollout: Option<MemberRollout>,
    gateways: Option<Box<Gateways>>,
    /// The zone of the site that has the turn of the federation, and since when.
    turn: Option<(String, Time)>,
    /// The zones of the sites without which the federation has no majority.
    essential_sites: Vec<String>,
    /// Type to status and reason.
    conditions: BTreeMap<&'static str, (ConditionStatus, &'static str)>,
    without_room: Option<i64>,
    /// U11: the only member that is down is stopped for a copy.
    is_copying: bool,
    off_site: Option<Box<holdfast_crds::operations::off_site::OffSiteCopy>>,
    failed_disks: Vec<FailedDisk>,
    /// By member.
    snapshots: BTreeMap<String, Snapshots>,
    pub(super) operations: Vec<Activity>,
}

impl SiteMetrics {
    /// Applies a status write. Values that it does not contain are kept.
    pub(super) fn take(&mut self, next: &NextStatus) {
        if let Some(status) = next.known_fields() {
            self.redundancy.clone_from(&status.redundancy);
            self.maintenance.clone_from(&status.node_local_service);
            self.rollout.clone_from(&status.member_rollout);
            self.gateways.clone_from(&status.gateways);
            self.off_site.clone_from(&status.off_site_copy);
            self.failed_disks = status.details.as_ref().map_or_default(|it| it.failed_disks.clone());
            let is_alone = status
                .health
                .as_ref()
                .is_none_or(|it| it.storage_nodes <= it.storage_nodes_ok.map(|up| up + 1));
            self.is_copying = is_alone
                && status.member_rebuild.as_ref().is_some_and(|it| it.copies && it.current.is_some());
            let federation = status.federation.as_ref();
            self.turn =
                federation.and_then(Federation::holder).map(|(site, turn)| (site.zone.clone(), turn.since));
            self.essential_sites = federation.map_or_default(|it| it.essential_sites.clone());
        }
        for kind in &next.removed_conditions {
            self.conditions.remove(kind);
        }
        for (kind, condition) in &next.conditions {
            self.conditions.insert(kind, (condition.status, condition.reason));
        }
    }

    /// Whether any reconcile has reported on this site.
    pub(super) fn is_known(&self) -> bool {
        !self.conditions.is_empty()
    }

    /// Records the status of the members.
    pub(super) fn members<'a>(&mut self, nodes: impl Iterator<Item = &'a GarageNode>) {
        let of = |node: &GarageNode| {
            let snapshots = node.status.as_ref()?.snapshots.clone()?;
            Some((node.member()?.to_string(), snapshots))
        };
        self.snapshots = nodes.filter_map(of).collect();
    }

    /// Records the disk usage from the last observation.
    pub(super) fn record_disks(&mut self, view: &GarageView) {
        self.without_room = without_room(view);
    }
}

/// Storage nodes of the layout without free space. An unknown partition is not counted, because it is reported elsewhere.
fn without_room(view: &GarageView) -> Option<i64> {
    let core = view.core.as_ref().ok()?;
    let storage = core.layout.roles.iter().filter(|(_, role)| role.capacity.is_some_and(|c| c > 0));
    let full = storage
        .filter_map(|(id, _)| core.nodes.get(id))
        .filter(|node| matches!(evaluate::room(node), evaluate::Room::None(_)))
        .count();
    i64::try_from(full).ok()
}

/// The site's labels plus additional ones. The derived encoder does not accept borrowed strings.
fn labels<'a, const N: usize>(site: &'a Cluster, more: [(&'a str, &'a str); N]) -> Vec<(&'a str, &'a str)> {
    let mut labels = vec![("namespace", site.namespace.as_str()), ("cluster", site.cluster.as_str())];
    labels.extend(more);
    labels
}

/// Every site, read when it is scraped.
#[derive(Debug)]
pub(super) struct Sites(pub Arc<Mutex<BTreeMap<Cluster, SiteMetrics>>>);

impl Collector for Sites {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        let sites = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        per_site(&mut encoder, &sites)?;
        phases(&mut encoder, &sites)?;
        per_member(&mut encoder, &sites)?;
        operations(&mut encoder, &sites)?;
        failed_disks(&mut encoder, &sites)?;
        turns(&mut encoder, &sites)?;
        essential_sites(&mut encoder, &sites)?;
        gateways(&mut encoder, &sites)?;

        let mut metric = encoder.encode_descriptor(
            "storage_nodes",
            "Storage nodes in the layout, by state: total, local, remote, verified, deferred, \
             repair_failed, silent, without_room",
            None,
            MetricType::Gauge,
        )?;
        for (site, site_metrics) in &sites {
            for (state, count) in states(site_metrics) {
                metric.encode_family(&labels(site, [("state", state)]).as_slice())?.encode_gauge(&count)?;
            }
        }

        let mut metric = encoder.encode_descriptor(
            "service_phase",
            "1 for the current phase of a hold or a replacement",
            None,
            MetricType::Gauge,
        )?;
        for (site, site_metrics) in &sites {
            if let Some(maintenance) = &site_metrics.maintenance {
                let (operation, phase) =
                    (format!("{:?}", maintenance.operation), format!("{:?}", maintenance.phase));
                let labels = labels(site, [("operation", &operation), ("phase", &phase)]);
                metric.encode_family(&labels)?.encode_gauge(&1_i64)?;
            }
        }

        let mut metric = encoder.encode_descriptor(
            "condition",
            "1 for the current status and reason of a condition",
            None,
            MetricType::Gauge,
        )?;
        for (site, site_metrics) in &sites {
            for (kind, (status, reason)) in &site_metrics.conditions {
                let labels = labels(site, [("type", kind), ("status", status.as_str()), ("reason", reason)]);
                metric.encode_family(&labels)?.encode_gauge(&1_i64)?;
            }
        }
        Ok(())
    }
}

/// Reads one metric of a site. `None` if it is unknown.
type Read = fn(&SiteMetrics) -> Option<i64>;

/// The name, help text and source of each metric.
const PER_SITE: &[(&str, &str, Read)] = &[
    (
        "fully_replicated",
        "The FullyReplicated condition of a site: 1 True, 0 False, -1 Unknown; absent until it is set",
        |f| status_of(f, "FullyReplicated"),
    ),
    (
        "disruption_allowed",
        "The DisruptionAllowed condition of a site (whether one more node may go down): 1 True, 0 False, \
         -1 Unknown; absent until it is set",
        |f| status_of(f, "DisruptionAllowed"),
    ),
    (
        "proof_phase_start_timestamp_seconds",
        "Start of the proof's current phase, in seconds since the epoch",
        |f| seconds(f.redundancy.as_ref()?.verification.as_ref()?.phase_started_at),
    ),
    (
        "proof_last_progress_timestamp_seconds",
        "Last time that the remaining work decreased, in seconds since the epoch; advances in steps of 60 s",
        |f| seconds(f.redundancy.as_ref()?.last_progress_at),
    ),
    (
        "verified_timestamp_seconds",
        "End of the last completed proof, in seconds since the epoch; kept after the proof becomes \
         invalid; 0 before the first proof",
        |f| Some(f.redundancy.as_ref()?.verification.as_ref()?.verified_at.map_or(0, Time::as_second)),
    ),
    (
        "proof_ended_by_restart",
        "1 if only restarts by the operator have ended the last proof, otherwise 0",
        |f| Some((f.redundancy.as_ref()?.verification.as_ref()?.ended_by_restart == Some(true)).into()),
    ),
    (
        "copying_volumes",
        "1 while the volumes of a member are copied and no other member is down, otherwise 0",
        |f| Some(f.is_copying.into()),
    ),
    (
        "off_site_copy_timestamp_seconds",
        "End of the last good off-site copy, in seconds since the epoch; 0 before the first; absent without spec.offSiteCopy",
        |f| Some(f.off_site.as_ref()?.copied_at.map_or(0, Time::as_second)),
    ),
    (
        "off_site_rehearsal_timestamp_seconds",
        "End of the last rehearsal that passed, in seconds since the epoch; 0 before the first; absent without spec.offSiteCopy",
        |f| Some(f.off_site.as_ref()?.rehearsed_at.map_or(0, Time::as_second)),
    ),
    ("proof_stage_launches", "Repairs launched for the current stage; at most 3", |f| {
        Some(f.redundancy.as_ref()?.verification.as_ref()?.evidence.as_ref()?.launches.unwrap_or(0).into())
    }),
    (
        "deferred_since_timestamp_seconds",
        "Time at which the longest-waiting node was deferred, in seconds since the epoch; absent if no \
         node is deferred",
        |f| seconds(f.redundancy.as_ref()?.deferred_nodes.iter().map(|d| d.since).min()),
    ),
    (
        "resync_queue_blocks",
        "Blocks in the resync queues of all storage nodes, including delayed rechecks",
        |f| sum(f.redundancy.as_ref()?.nodes.iter().map(|n| n.resync_queue_length)),
    ),
    ("metadata_queue_items", "Entries in the Merkle and insert queues of all storage nodes", |f| {
        sum(f.redundancy.as_ref()?.nodes.iter().map(|n| n.metadata_queue_length))
    }),
    (
        "block_errors",
        "Blocks with resync errors, summed over nodes; a block counts once for each node that is missing it",
        |f| sum(f.redundancy.as_ref()?.nodes.iter().map(|n| n.block_errors.map(i64::from))),
    ),
    (
        "service_phase_start_timestamp_seconds",
        "Start of the current phase of a hold or a replacement, in seconds since the epoch",
        |f| seconds(f.maintenance.as_ref()?.phase_started_at),
    ),
    (
        "member_rollout_since_timestamp_seconds",
        "Last time that the rollout made progress, in seconds since the epoch; absent if there is no \
         rollout",
        |f| seconds(f.rollout.as_ref()?.since),
    ),
    (
        "service_start_timestamp_seconds",
        "Start of a hold or a replacement, in seconds since the epoch",
        |f| seconds(f.maintenance.as_ref()?.started_at),
    ),
];

fn status_of(site_metrics: &SiteMetrics, condition: &str) -> Option<i64> {
    site_metrics.conditions.get(condition).map(|(status, _)| match status {
        ConditionStatus::True => 1,
        ConditionStatus::False => 0,
        ConditionStatus::Unknown => -1,
    })
}

fn per_site(encoder: &mut DescriptorEncoder<'_>, sites: &BTreeMap<Cluster, SiteMetrics>) -> std::fmt::Result {
    for (name, help, read) in PER_SITE {
        let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, site_metrics) in sites {
            if let Some(value) = read(site_metrics) {
                metric.encode_family(labels)?.encode_gauge(&value)?;
            }
        }
    }
    Ok(())
}

/// A metric of one member's snapshots; absent where it is not known.
type OfMember = fn(&Snapshots) -> Option<i64>;

const PER_MEMBER: &[(&str, &str, OfMember)] = &[
    (
        "member_snapshot_timestamp_seconds",
        "Approximate time of a member's last automatic metadata snapshot, in seconds since the epoch; absent if unknown",
        |snapshots| seconds(snapshots.last_at),
    ),
    (
        "member_snapshots_failing",
        "1 if a member's automatic metadata snapshots fail, otherwise 0; absent if it takes none",
        |snapshots| {
            (snapshots.state != SnapshotState::Disabled)
                .then(|| (snapshots.state == SnapshotState::Failing).into())
        },
    ),
];

fn per_member(
    encoder: &mut DescriptorEncoder<'_>,
    sites: &BTreeMap<Cluster, SiteMetrics>,
) -> std::fmt::Result {
    for (name, help, read) in PER_MEMBER {
        let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (site, site_metrics) in sites {
            for (member, value) in
                site_metrics.snapshots.iter().filter_map(|(member, it)| Some((member, read(it)?)))
            {
                metric.encode_family(&labels(site, [("member", member)]))?.encode_gauge(&value)?;
            }
        }
    }
    Ok(())
}

fn operations(
    encoder: &mut DescriptorEncoder<'_>,
    sites: &BTreeMap<Cluster, SiteMetrics>,
) -> std::fmt::Result {
    let help =
        "Last time that an open operation or one of its steps made progress, in seconds since the epoch";
    let mut metric =
        encoder.encode_descriptor("operation_progress_timestamp_seconds", help, None, MetricType::Gauge)?;
    for (site, site_metrics) in sites {
        for (it, at) in site_metrics.operations.iter().filter_map(|it| Some((it, it.progress_at?))) {
            let (stage, parent) = (format!("{:?}", it.stage), it.parent.map_or("", Kind::word));
            let labels = labels(site, [("operation", it.kind.word()), ("stage", &stage), ("parent", parent)]);
            metric.encode_family(&labels)?.encode_gauge(&at.as_second())?;
        }
    }
    Ok(())
}

fn failed_disks(
    encoder: &mut DescriptorEncoder<'_>,
    sites: &BTreeMap<Cluster, SiteMetrics>,
) -> std::fmt::Result {
    let help = "1 for each volume of a member that has failed; absent otherwise";
    let mut metric = encoder.encode_descriptor("member_disk_failed", help, None, MetricType::Gauge)?;
    for (site, metrics) in sites {
        for it in &metrics.failed_disks {
            let [member, node, volume, fault] =
                [&it.member, &it.node, &it.volume, &format!("{:?}", it.fault)].map(|it| escaped(it));
            let labels = labels(
                site,
                [("member", &member), ("kubernetes_node", &node), ("volume", &volume), ("fault", &fault)],
            );
            metric.encode_family(&labels)?.encode_gauge(&1_i64)?;
        }
    }
    Ok(())
}

/// The encoder does not escape the value of a label.
fn escaped(value: &str) -> String {
    value.replace(['"', '\\', '\n'], "_")
}

fn essential_sites(
    encoder: &mut DescriptorEncoder<'_>,
    sites: &BTreeMap<Cluster, SiteMetrics>,
) -> std::fmt::Result {
    let help = "1 if no majority of all roles would remain without the site with this zone; absent otherwise, and with fewer than three sites";
    let mut metric = encoder.encode_descriptor("federation_essential_site", help, None, MetricType::Gauge)?;
    for (site, metrics) in sites {
        for zone in &metrics.essential_sites {
            metric.encode_family(&labels(site, [("zone", &escaped(zone))]))?.encode_gauge(&1_i64)?;
        }
    }
    Ok(())
}

fn turns(encoder: &mut DescriptorEncoder<'_>, sites: &BTreeMap<Cluster, SiteMetrics>) -> std::fmt::Result {
    let help = "Time at which the site with this zone got the turn of the federation, in seconds since the epoch; absent if none has it";
    let mut metric =
        encoder.encode_descriptor("federation_turn_timestamp_seconds", help, None, MetricType::Gauge)?;
    for (site, (zone, since)) in
        sites.iter().filter_map(|(site, metrics)| Some((site, metrics.turn.as_ref()?)))
    {
        let zone = escaped(zone);
        metric.encode_family(&labels(site, [("holder", &zone)]))?.encode_gauge(&since.as_second())?;
    }
    Ok(())
}

fn gateways(encoder: &mut DescriptorEncoder<'_>, sites: &BTreeMap<Cluster, SiteMetrics>) -> std::fmt::Result {
    let help = "Gateways by state; absent for a site without any";
    let mut metric = encoder.encode_descriptor("gateways", help, None, MetricType::Gauge)?;
    for (site, record) in sites
        .iter()
        .filter_map(|(site, it)| Some((site, it.gateways.as_ref().filter(|it| !it.nodes.is_empty())?)))
    {
        for state in State::ALL {
            let count = i64::try_from(record.nodes.iter().filter(|it| it.state == *state).count())
                .unwrap_or(i64::MAX);
            metric.encode_family(&labels(site, [("state", &format!("{state:?}"))]))?.encode_gauge(&count)?;
        }
    }
    Ok(())
}

const PHASES: [Phase; 7] = [
    Phase::Idle,
    Phase::Pending,
    Phase::SyncingMetadata,
    Phase::ScanningBlocks,
    Phase::Settling,
    Phase::Partial,
    Phase::Verified,
];

fn phases(encoder: &mut DescriptorEncoder<'_>, sites: &BTreeMap<Cluster, SiteMetrics>) -> std::fmt::Result {
    let help = "1 for the current phase of the proof, 0 for the other phases";
    let mut metric = encoder.encode_descriptor("proof_phase", help, None, MetricType::Gauge)?;
    for (site, site_metrics) in sites {
        let Some(verification) = site_metrics.redundancy.as_ref().and_then(|r| r.verification.as_ref())
        else {
            continue;
        };
        for one in PHASES {
            let phase = format!("{one:?}");
            let labels = labels(site, [("phase", &phase)]);
            metric.encode_family(&labels)?.encode_gauge(&i64::from(one == verification.phase))?;
        }
    }
    Ok(())
}

fn states(site_metrics: &SiteMetrics) -> Vec<(&'static str, i64)> {
    let mut states = Vec::new();
    let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
    if let Some(redundancy) = &site_metrics.redundancy {
        if let Some(nodes) = redundancy.storage_nodes {
            states.extend([
                ("total", nodes.total.into()),
                ("local", nodes.local.into()),
                ("remote", nodes.remote.into()),
                ("verified", nodes.verified.into()),
            ]);
        }
        let deferred = &redundancy.deferred_nodes;
        let failed = deferred.iter().filter(|d| d.reason == DeferReason::RepairFailed).count();
        states.push(("deferred", count(deferred.len())));
        states.push(("repair_failed", count(failed)));
        states.push(("silent", count(redundancy.nodes.iter().filter(|n| !n.observed).count())));
    }
    states.extend(site_metrics.without_room.map(|n| ("without_room", n)));
    states
}

fn seconds(time: Option<Time>) -> Option<i64> {
    time.map(Time::as_second)
}

/// The sum of what is known; `None` where nothing is: absence is not zero.
fn sum(counts: impl Iterator<Item = Option<i64>>) -> Option<i64> {
    counts.flatten().reduce(i64::saturating_add)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use holdfast_crds::reports::conditions::{Condition, ConditionType, FullyReplicatedReason};
    use prometheus_client::encoding::text::encode;
    use prometheus_client::registry::Registry;
    use serde_json::json;

    use super::super::metrics::Metrics;
    use super::*;
    use crate::testing::fixtures::objects::cluster;

    fn next() -> NextStatus {
        let mut next = NextStatus::of(&cluster(&json!({}), &json!({})));
        next.set(
            ConditionType::FullyReplicated,
            Condition::no(FullyReplicatedReason::Partial, "m".to_owned()),
        );
        let redundancy = json!({
            "scope": "Cluster", "storageNodes": {"total": 3, "local": 3, "remote": 0, "verified": 2},
            "verification": {"phase": "Partial", "phaseStartedAt": "2026-01-02T03:00:00Z"},
            "deferredNodes": [{"nodeId": "01".repeat(32), "reason": "RepairFailed", "since": "2026-01-02T03:00:00Z"}],
            "nodes": [
                {"nodeId": "01".repeat(32), "observed": false},
                {"nodeId": "02".repeat(32), "observed": true, "resyncQueueLength": 7, "blockErrors": 1},
            ],
        });
        let maintenance = json!({"pool": "fast", "kubernetesNode": "kn-1",
            "operation": "OutOfService", "phase": "Waiting", "startedAt": "2026-01-02T03:00:00Z"});
        next.fields =
            serde_json::from_value(json!({"redundancy": redundancy, "nodeLocalService": maintenance}))
                .unwrap();
        next
    }

    fn scrape(registry: &Registry) -> String {
        let mut text = String::new();
        encode(&mut text, registry).unwrap();
        text
    }

    #[test]
    fn a_site_is_shown_as_its_status_says_and_ends_with_it() {
        let mut registry = Registry::with_prefix("garage_holdfast");
        let metrics = Metrics::register(&mut registry);
        metrics.record_status("objects", "site-a", &next(), false);
        let text = scrape(&registry);
        let site = r#"namespace="objects",cluster="site-a""#;
        for line in [
            format!("garage_holdfast_fully_replicated{{{site}}} 0\n"),
            format!("garage_holdfast_proof_phase{{{site},phase=\"Partial\"}} 1\n"),
            format!("garage_holdfast_proof_phase{{{site},phase=\"Verified\"}} 0\n"),
            format!("garage_holdfast_storage_nodes{{{site},state=\"repair_failed\"}} 1\n"),
            format!("garage_holdfast_storage_nodes{{{site},state=\"silent\"}} 1\n"),
            format!("garage_holdfast_resync_queue_blocks{{{site}}} 7\n"),
            format!("garage_holdfast_deferred_since_timestamp_seconds{{{site}}} 1767322800\n"),
            format!(
                "garage_holdfast_service_phase{{{site},operation=\"OutOfService\",phase=\"Waiting\"}} 1\n"
            ),
            format!(
                "garage_holdfast_condition{{{site},type=\"FullyReplicated\",status=\"False\",reason=\"Partial\"}} 1\n"
            ),
        ] {
            assert!(text.contains(&line), "{line}{text}");
        }
        // Never observed by any node: absent, not 0.
        assert!(!text.contains(&format!("garage_holdfast_metadata_queue_items{{{site}}}")), "{text}");
        for name in ["kn-1", "0101", "0202"] {
            assert!(!text.contains(name), "{name} is an object's name");
        }
        metrics.forget("objects", "site-a");
        assert!(!scrape(&registry).contains("site-a"));
    }

    #[test]
    fn snapshots_are_shown_by_member_and_an_unknown_time_is_absent() {
        let node = |name: &str, state: &str, last: Option<&str>| -> GarageNode {
            let snapshots = json!({"nodeId": "01".repeat(32), "state": state, "lastAt": last});
            let spec = json!({"clusterRef": {"name": "site-a"}, "zone": "z"});
            serde_json::from_value(
                json!({"metadata": {"name": name}, "spec": spec, "status": {"snapshots": snapshots}}),
            )
            .unwrap()
        };
        let mut site_metrics = SiteMetrics::default();
        let taken = Some("2026-01-02T03:00:00Z");
        site_metrics.members(
            [node("a", "Failing", None), node("b", "Scheduled", taken), node("c", "Disabled", None)].iter(),
        );
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Sites(Arc::new(Mutex::new(
            [(Cluster::new("o", "s"), site_metrics)].into(),
        )))));
        let text = scrape(&registry).replace(r#"namespace="o",cluster="s","#, "");
        assert_eq!(
            text.lines().filter(|line| line.starts_with("member_")).collect::<Vec<_>>(),
            [
                r#"member_snapshot_timestamp_seconds{member="b"} 1767322800"#,
                r#"member_snapshots_failing{member="a"} 1"#,
                r#"member_snapshots_failing{member="b"} 0"#,
            ]
        );
    }

    #[test]
    fn a_write_that_omits_a_part_keeps_its_metrics() {
        let mut site_metrics = SiteMetrics::default();
        site_metrics.take(&next());
        site_metrics.take(&NextStatus::default());
        assert!(
            site_metrics.redundancy.is_some()
                && site_metrics.maintenance.is_some()
                && site_metrics.conditions.len() == 1
        );
        let mut gone = NextStatus::of(&cluster(&json!({}), &json!({})));
        gone.removed_conditions.push("FullyReplicated");
        site_metrics.take(&gone);
        assert!(
            site_metrics.redundancy.is_none()
                && site_metrics.maintenance.is_none()
                && site_metrics.conditions.is_empty()
        );
    }

    #[test]
    fn an_action_is_counted_by_its_kind_without_the_names_in_it() {
        let mut registry = Registry::with_prefix("garage_holdfast");
        let metrics = Metrics::register(&mut registry);
        let (node, kind) = (crate::testing::fixtures::node(1), crate::act::RepairKind::Blocks);
        metrics.actions().count(crate::act::Action::LaunchRepair { node, kind }.label(), "executed");
        let text = scrape(&registry);
        assert!(
            text.contains(
                r#"garage_holdfast_actions_total{action="LaunchRepairOperation",result="executed"} 1"#
            ),
            "{text}"
        );
    }
}
