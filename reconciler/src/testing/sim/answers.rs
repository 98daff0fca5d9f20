//! Garage's answers, for the simulated worlds to build on.

use std::collections::BTreeMap;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use crate::observe::{
    Core, Health, History, HistoryStatus, HistoryVersion, Layout, LayoutParameters, NodeState, Partition,
    Role, Tracker, Transit, Worker, WorkerState, ZoneRedundancy,
};

/// A node with two such disks.
pub(crate) fn node(is_up: bool, disk: Partition) -> NodeState {
    NodeState {
        is_up,
        draining: false,
        addr: None,
        hostname: None,
        version: Some("cargo:2.5.0".to_owned()),
        last_seen_secs_ago: None,
        data_partition: Some(disk),
        metadata_partition: Some(disk),
        tested_full: crate::garage::TestedFull::default(),
    }
}

/// How many of all nodes, and of the storage nodes, are up and how many there are.
pub(crate) fn health([connected, known]: [usize; 2], [up, storage]: [usize; 2]) -> Health {
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    let is_whole = up == storage && up > 0;
    Health {
        status: if is_whole { "healthy" } else { "degraded" }.to_owned(),
        known_nodes: count(known),
        connected_nodes: count(connected),
        storage_nodes: count(storage),
        storage_nodes_up: count(up),
        partitions: 256,
        partitions_quorum: if up * 2 > storage { 256 } else { 0 },
        partitions_all_ok: if is_whole { 256 } else { 0 },
    }
}

/// A layout on which nothing is staged.
pub(crate) const fn layout(version: u64, roles: BTreeMap<NodeId, Role>) -> Layout {
    let parameters = LayoutParameters { zone_redundancy: ZoneRedundancy::Maximum };
    Layout { version: LayoutVersion(version), roles, parameters, staged: Vec::new(), staged_parameters: None }
}

/// With `trackers`, the version before is still draining.
pub(crate) fn history(version: LayoutVersion, trackers: Option<BTreeMap<NodeId, Tracker>>) -> History {
    let mut versions = vec![HistoryVersion { version, status: HistoryStatus::Current }];
    if trackers.is_some() {
        versions
            .push(HistoryVersion { version: LayoutVersion(version.0 - 1), status: HistoryStatus::Draining });
    }
    History { current: version, min_ack: version, versions, trackers }
}

pub(crate) fn core(
    answering: NodeId,
    health: Health,
    nodes: BTreeMap<NodeId, NodeState>,
    layout: Layout,
    trackers: Option<BTreeMap<NodeId, Tracker>>,
) -> Core {
    let history = history(layout.version, trackers);
    Core { answering: Some(answering), health, status_layout_version: layout.version, nodes, layout, history }
}

/// For a test that does not follow the blocks in transit.
pub(crate) const fn nothing_in_transit() -> Transit {
    Transit { factor: 3, senders: BTreeMap::new() }
}

pub(crate) fn worker(
    id: u64,
    name: &'static str,
    state: WorkerState,
    errors: u64,
    queue: Option<u64>,
) -> Worker {
    Worker {
        id,
        name: name.into(),
        state,
        errors,
        consecutive_errors: 0,
        last_error_secs_ago: None,
        last_error: None,
        progress: None,
        queue_length: queue,
        persistent_errors: None,
        freeform: Vec::new(),
    }
}
