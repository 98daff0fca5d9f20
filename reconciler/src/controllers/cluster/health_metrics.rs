//! The metrics of each member's disks. Their number is bounded by the members of the layout.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::Time;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::site_metrics::Cluster;
use crate::observe::{Observation, Partition};

/// The last observation of one member.
#[derive(Debug, Clone)]
pub(super) struct Member {
    health: MemberHealth,
    /// The file systems of its data and its metadata, while it is up.
    disks: [Option<Partition>; 2],
    at: Time,
}

/// By the member's name, or by its identity if it has none.
pub(super) type Members = BTreeMap<String, Member>;

pub(super) fn members(observation: &Observation, health: &[MemberHealth], at: Time) -> Members {
    let nodes = observation.kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let names: BTreeMap<_, _> = nodes.filter_map(|node| Some((node.node_id()?, node.member()?))).collect();
    let member = |health: &MemberHealth| {
        let id = health.node_id;
        let state = observation.garage.core.as_ref().ok().and_then(|core| core.nodes.get(&id));
        let state = state.filter(|state| state.is_up);
        let disks = state.map_or([None; 2], |state| [state.data_partition, state.metadata_partition]);
        let name = names.get(&id).map_or_else(|| id.short(), ToString::to_string);
        (name, Member { health: health.clone(), disks, at })
    };
    health.iter().map(member).collect()
}

/// `None` if the value is unknown.
type OfMember = fn(&Member) -> Option<i64>;
type OfDisk = fn(Partition) -> u64;

const PER_MEMBER: &[(&str, &str, OfMember)] = &[
    (
        "member_corrupt_blocks",
        "Corrupt blocks that reads and scrubs have found on a member's identity",
        |member| member.health.corrupt_blocks,
    ),
    (
        "member_scrub_timestamp_seconds",
        "End of a member's last scrub, in seconds since the epoch; 0 before the first",
        |member| member.health.scrub_timestamp(),
    ),
    (
        "member_scrub_overdue",
        "1 if a member's scrub is overdue, otherwise 0; absent if scrubs are disabled",
        |member| member.health.is_scrub_overdue(member.at).map(i64::from),
    ),
    (
        "member_failing_workers",
        "Background workers of a member that keep failing",
        |Member { health, .. }| i64::try_from(health.failing_workers.len()).ok().filter(|_| health.observed),
    ),
];

const PER_DISK: &[(&str, &str, OfDisk)] = &[
    ("member_disk_size_bytes", "Size of the file system of a member's data or metadata", |disk| disk.total),
    ("member_disk_available_bytes", "Free space in the file system of a member's data or metadata", |disk| {
        disk.available
    }),
];

/// Every site's members, read when they are scraped.
#[derive(Debug, Clone, Default)]
pub(super) struct Health(Arc<Mutex<BTreeMap<Cluster, Members>>>);

impl Health {
    pub(super) fn set(&self, site: Cluster, members: Members) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(site, members);
    }

    pub(super) fn forget(&self, site: &Cluster) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(site);
    }
}

impl Collector for Health {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let sites = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let members = sites.iter().flat_map(|(site, members)| {
            members.iter().map(|(name, member)| {
                (
                    [("namespace", site.namespace.as_str()), ("cluster", &site.cluster), ("member", name)],
                    member,
                )
            })
        });
        for (name, help, read) in PER_MEMBER {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (labels, value) in
                members.clone().filter_map(|(labels, member)| Some((labels, read(member)?)))
            {
                metric.encode_family(&labels)?.encode_gauge(&value)?;
            }
        }
        for (name, help, read) in PER_DISK {
            let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for ([namespace, cluster, name], member) in members.clone() {
                for (disk, partition) in ["data", "metadata"].into_iter().zip(member.disks) {
                    let Some(partition) = partition else { continue };
                    let bytes = i64::try_from(read(partition)).unwrap_or(i64::MAX);
                    metric
                        .encode_family(&[namespace, cluster, name, ("disk", disk)])?
                        .encode_gauge(&bytes)?;
                }
            }
        }
        Ok(())
    }
}
