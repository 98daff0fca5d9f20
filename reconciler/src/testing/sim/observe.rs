//! What one reconciliation would observe of the model: the Garage half of an [`Observation`](crate::observe).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::answers::{self, worker};
use super::garage::{Alive, FIRST_REPAIR, FaultKind, Garage, GarageVersion, ITEMS, Node};
use super::rng::Rng;
use crate::observe::{
    BlockError, BlockErrors, Core, Database, GarageView, Health, Layout, LayoutParameters, NodeState,
    NotObserved, Partition, PeerView, Role, Silence, TableSizes, Tracker, Worker, WorkerState,
    ZoneRedundancy, evaluate,
};

const TERABYTE: u64 = 1 << 40;

/// What is wrong with the reads of one reconcile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadFault {
    /// Nothing.
    #[default]
    None,
    /// The Admin API does not answer at all.
    NoAnswer,
    /// `ListWorkers` of this node times out.
    Silent(usize),
    /// This node's own endpoint cannot be asked.
    NoView(usize),
    /// No metrics page can be read.
    NoMetrics,
    /// Health contradicts itself.
    OddHealth,
    /// Layout and status of different versions.
    Torn,
}

/// One reconcile's view of the model, marking the faults that it shows.
pub fn observe(g: &mut Garage, ask_views: bool, fault: ReadFault) -> GarageView {
    let Some(at) = endpoint(g).filter(|_| fault != ReadFault::NoAnswer) else {
        return GarageView {
            core: Err(NotObserved { what: "GetClusterHealth".to_owned() }),
            workers: BTreeMap::new(),
            block_errors: BTreeMap::new(),
            peer_views: None,
            sync_rpc_errors: BTreeMap::new(),
            sync_rpc_peers: BTreeMap::new(),
            missed_writes: BTreeMap::new(),
            rpc_timeouts: BTreeMap::new(),
            requests: BTreeMap::new(),
            fetched_blocks: BTreeMap::new(),
            corrupt_blocks: BTreeMap::new(),
            worker_variables: BTreeMap::new(),
            databases: BTreeMap::new(),
            oldest_bucket: None,
            disks: crate::observe::disks::Disks::NONE,
            other_sites: crate::observe::OtherSites::NONE,
            transit: None,
            calls: 6,
        };
    };
    let mut core = core(g, at);
    match fault {
        ReadFault::OddHealth => core.health.storage_nodes_up = core.health.storage_nodes + 1,
        ReadFault::Torn => core.status_layout_version = core.status_layout_version.next(),
        _ => {}
    }
    let mut workers = BTreeMap::new();
    let mut block_errors = BTreeMap::new();
    for (i, node) in g.nodes.iter().enumerate().filter(|(_, n)| n.storage || n.alive == Alive::Up) {
        let answer = answers(g, at, i)
            .and_then(|()| if fault == ReadFault::Silent(i) { Err(Silence::TimedOut) } else { Ok(()) });
        workers.insert(node.id, answer.map(|()| list_workers(g, node)));
        block_errors.insert(node.id, answer.map(|()| list_errors(node, g.now)));
    }
    let reports = |n: &&Node| !n.remote && workers.get(&n.id).is_some_and(Result::is_ok);
    let databases = g.nodes.iter().filter(reports).map(|n| (n.id, database(n))).collect();
    let peer_views = ask_views.then(|| {
        let local = g.nodes.iter().enumerate().filter(|(_, n)| n.storage && !n.remote);
        local
            .map(|(i, n)| {
                let view = if n.alive == Alive::Up && fault != ReadFault::NoView(i) {
                    Ok(PeerView { health: health(g, i), up: up_set(g, i), heard: BTreeMap::new() })
                } else {
                    Err(Silence::TimedOut)
                };
                (n.id, view)
            })
            .collect()
    });
    let metrics = g.metrics && fault != ReadFault::NoMetrics;
    let alive = |n: &&Node| n.storage && !n.remote && n.alive == Alive::Up;
    let sync_rpc_errors =
        g.nodes.iter().filter(|n| metrics && alive(n)).map(|n| (n.id, n.sync_rpc_errors)).collect();
    let missed_writes =
        g.nodes.iter().filter(|n| metrics && alive(n)).map(|n| (n.id, missed_writes(g, n))).collect();
    let rpc_timeouts = g
        .nodes
        .iter()
        .filter(|n| g.version == GarageVersion::V250 && alive(n))
        .map(|n| (n.id, Duration::from_secs(u64::try_from(g.rpc_timeout).unwrap_or(300))))
        .collect();
    if fault != ReadFault::OddHealth && fault != ReadFault::Torn {
        mark_shown(g, at, ask_views, fault);
        if metrics {
            mark_counted(g, at);
        }
    }
    GarageView {
        core: Ok(core),
        workers,
        block_errors,
        peer_views,
        sync_rpc_errors,
        sync_rpc_peers: BTreeMap::new(),
        missed_writes,
        rpc_timeouts,
        requests: BTreeMap::new(),
        fetched_blocks: BTreeMap::new(),
        corrupt_blocks: BTreeMap::new(),
        worker_variables: BTreeMap::new(),
        databases,
        oldest_bucket: None,
        disks: crate::observe::disks::Disks::NONE,
        other_sites: crate::observe::OtherSites::NONE,
        transit: None,
        calls: 6 + u32::from(ask_views) * 3,
    }
}

/// Adds what the running nodes report of their disks, tables, blocks and workers to a view that has the layout and the peers.
#[cfg(test)]
pub(crate) fn add_node_reports(g: &Garage, view: &mut GarageView) {
    let Ok(core) = &mut view.core else { return };
    for node in g.nodes.iter().filter(|node| node.alive == Alive::Up) {
        let Some(state) = core.nodes.get_mut(&node.id).filter(|state| state.is_up) else { continue };
        [state.data_partition, state.metadata_partition] = partitions(g, node).map(Some);
        view.workers.insert(node.id, Ok(list_workers(g, node)));
        view.block_errors.insert(node.id, Ok(list_errors(node, g.now)));
        view.databases.insert(node.id, database(node));
        view.sync_rpc_errors.insert(node.id, node.sync_rpc_errors);
        view.missed_writes.insert(node.id, missed_writes(g, node));
    }
}

/// How many writes of this node each storage node has missed.
fn missed_writes(g: &Garage, writer: &Node) -> BTreeMap<NodeId, u64> {
    let count = |(x, node): (usize, &Node)| (node.id, writer.missed_writes.get(x).copied().unwrap_or(0));
    g.nodes.iter().enumerate().filter(|(_, node)| node.storage).map(count).collect()
}

/// The data disk and the metadata disk of a node.
fn partitions(g: &Garage, node: &Node) -> [Partition; 2] {
    let total = if node.unmounted.is_some() { g.disk_size / 8 } else { g.disk_size };
    [
        Partition { available: if node.data_full { 1000 } else { total - data_used(node) }, total },
        Partition { available: if node.metadata_full { 0 } else { TERABYTE / 4 }, total: TERABYTE / 2 },
    ]
}

/// A reserve of the file system, and a MiB for each block.
fn data_used(node: &Node) -> u64 {
    TERABYTE / 200 + (u64::from(node.blocks.count_ones()) << 20)
}

/// A node's metadata database as it would report it now.
pub(crate) fn database(node: &Node) -> Database {
    let items = u64::from(node.items.count_ones());
    let sizes = TableSizes { buckets: 1, objects: items, block_refs: items, blocks: items };
    Database { engine: Some(node.engine.to_owned()), sizes }
}

/// Like the operator, skips the block error list of a node whose workers count no errors.
pub(crate) fn spare_lists(view: &mut GarageView) {
    for (id, errors) in &mut view.block_errors {
        let counted =
            view.workers.get(id).and_then(|workers| evaluate::counted_errors(workers.as_ref().ok()?));
        if errors.is_ok() && counted == Some(0) {
            *errors = Ok(BlockErrors::counted(0));
        }
    }
}

/// The local node that speaks for the site: of those that see at least half of the storage nodes up the one that has run
/// for longest, and without any the one that sees the most.
pub(super) fn endpoint(g: &Garage) -> Option<usize> {
    let there = |i: &usize| g.nodes[*i].storage && !g.nodes[*i].remote && g.nodes[*i].alive == Alive::Up;
    let storage = || (0..g.nodes.len()).filter(|i| g.nodes[*i].storage);
    let half = storage().count().div_ceil(2);
    let lacks = |i: usize| half.saturating_sub(storage().filter(|other| g.sees_up(i, *other)).count());
    (0..g.nodes.len()).filter(there).min_by_key(|i| (lacks(*i), g.nodes[*i].started_at))
}

fn answers(g: &Garage, at: usize, i: usize) -> Result<(), Silence> {
    match g.nodes[i].alive {
        Alive::Up if g.linked(at, i) => Ok(()),
        Alive::Down => Err(Silence::NotConnected),
        _ if g.sees_up(at, i) => Err(Silence::TimedOut),
        _ => Err(Silence::NotConnected),
    }
}

/// Faults that this reconcile could have known of: what it shows cannot be excused later.
fn mark_shown(g: &mut Garage, at: usize, views: bool, fault: ReadFault) {
    let n = g.nodes.len();
    let seen: Vec<Vec<bool>> = (0..n).map(|o| (0..n).map(|t| g.sees_up(o, t)).collect()).collect();
    let up: Vec<bool> = g.nodes.iter().map(|n| n.alive == Alive::Up && !n.remote).collect();
    for x in 0..n {
        let node = &mut g.nodes[x];
        if !seen[at][x] {
            node.observe_fault(FaultKind::Down);
            node.observe_fault(FaultKind::Frozen);
        }
        if seen[at][x] || x == at {
            if node.data_full {
                node.observe_fault(FaultKind::DataFull);
            }
            if node.metadata_full {
                node.observe_fault(FaultKind::MetadataFull);
            }
            if node.unmounted.is_some() {
                node.observe_fault(FaultKind::Unmounted);
            }
        }
        for other in 0..n {
            let shown = other == at && !seen[at][x]
                || x == at && !seen[at][other]
                || views
                    && (up[other] && !seen[other][x] && fault != ReadFault::NoView(other)
                        || up[x] && !seen[x][other] && fault != ReadFault::NoView(x));
            if shown {
                node.observe_fault(FaultKind::Cut(other));
            }
        }
    }
}

/// Only the writers' counters reveal a read-only disk, and only if all of them could be read.
fn mark_counted(g: &mut Garage, at: usize) {
    let here = |n: &Node| n.storage && !n.remote;
    let told = g.nodes.iter().enumerate().all(|(y, n)| !here(n) || n.alive == Alive::Up || !g.sees_up(at, y));
    for x in 0..g.nodes.len() {
        let counted =
            g.nodes.iter().any(|n| here(n) && n.missed_writes.get(x).is_some_and(|count| *count > 0));
        if told && counted && here(&g.nodes[x]) {
            g.nodes[x].observe_fault(FaultKind::ReadOnly);
        }
    }
}

fn core(g: &Garage, at: usize) -> Core {
    let version = LayoutVersion(g.layout.version);
    let draining = g.layout.draining_until.is_some();
    let row = format!("row:{}", g.layout.tag);
    let role = |n: &Node| {
        let uid = if n.remote { "cluster-uid:uid-remote" } else { "cluster-uid:uid-here" };
        Role {
            zone: "dc1".to_owned(),
            capacity: Some(g.layout.capacity),
            tags: vec![uid.to_owned(), row.clone()],
        }
    };
    let nodes = g.nodes.iter().enumerate().map(|(i, n)| {
        let up = g.sees_up(at, i);
        let [data_partition, metadata_partition] = partitions(g, n).map(Some);
        let state = NodeState {
            tested_full: crate::garage::TestedFull::default(),
            is_up: up,
            draining: draining && !n.storage,
            addr: None,
            hostname: None,
            version: Some(match g.version {
                GarageVersion::V200 => "cargo:2.0.0".to_owned(),
                GarageVersion::V250 => "cargo:2.5.0".to_owned(),
            }),
            last_seen_secs_ago: None,
            data_partition,
            metadata_partition,
        };
        (n.id, state)
    });
    let lag = |n: &Node| {
        let older = LayoutVersion(g.layout.version - 1);
        (n.id, Tracker { ack: version, sync: older, sync_ack: older })
    };
    let roles = g.nodes.iter().filter(|n| n.storage).map(|n| (n.id, role(n))).collect();
    let staged_parameters =
        g.layout.staged.then_some(LayoutParameters { zone_redundancy: ZoneRedundancy::AtLeast(2) });
    let layout = Layout { staged_parameters, ..answers::layout(g.layout.version, roles) };
    let trackers = draining.then(|| g.nodes.iter().filter(|n| n.storage).map(lag).collect());
    answers::core(g.nodes[at].id, health(g, at), nodes.collect(), layout, trackers)
}

fn up_set(g: &Garage, at: usize) -> BTreeSet<NodeId> {
    (0..g.nodes.len()).filter(|i| g.sees_up(at, *i)).map(|i| g.nodes[i].id).collect()
}

fn health(g: &Garage, at: usize) -> Health {
    let storage: Vec<usize> = (0..g.nodes.len()).filter(|i| g.nodes[*i].storage).collect();
    let up = storage.iter().filter(|i| g.sees_up(at, **i)).count();
    let connected = (0..g.nodes.len()).filter(|i| g.sees_up(at, *i)).count();
    answers::health([connected, g.nodes.len()], [up, storage.len()])
}

/// The workers of each repaired table that the proof reads, by their names in Garage.
pub(crate) const TABLE_WORKERS: [[&str; 3]; 5] = [
    ["bucket_v2 Merkle", "bucket_v2 sync", "bucket_v2 queue"],
    ["object Merkle", "object sync", "object queue"],
    ["version Merkle", "version sync", "version queue"],
    ["block_ref Merkle", "block_ref sync", "block_ref queue"],
    ["key Merkle", "key sync", "key queue"],
];

/// What a site that is written to shows at some moment: references on their way to the resync queue, and whether a
/// check of an earlier one is under way. Two of three moments show the first, one of three the other.
fn traffic(g: &Garage, node: &Node) -> (u64, bool) {
    if !g.busy {
        return (0, false);
    }
    let moment = Rng::new(g.now.unsigned_abs() ^ u64::from(node.pod) ^ node.next_worker << 32).below(9);
    (moment % 3, moment / 3 == 0)
}

fn list_workers(g: &Garage, node: &Node) -> Vec<Worker> {
    let mut out = Vec::with_capacity(20);
    let (written, checked) = traffic(g, node);
    if g.version == GarageVersion::V250 {
        let queue = node.deferred.map_or(0, |d| u64::from(d.1.count_ones())) + written;
        let state = if queue == 0 { WorkerState::Idle } else { WorkerState::Busy };
        let mut deferred = worker(1, "Block resync queue deferred worker", state, 0, Some(queue));
        deferred.consecutive_errors = u64::from(g.deferred_fails);
        out.push(deferred);
    }
    let due = node.resync_due(g.now) || checked;
    let mut resync = worker(
        2,
        "Block resync worker #1",
        if due { WorkerState::Busy } else { WorkerState::Idle },
        0,
        Some(node.queue_length() as u64),
    );
    resync.persistent_errors = Some(u64::from(node.persistent_shown + u32::from(node.deletions)));
    out.push(resync);
    let mut disabled = worker(3, "Block resync worker #2", WorkerState::Idle, 0, None);
    disabled.freeform = vec!["This worker is currently disabled".to_owned()];
    out.push(disabled);
    if let Some(at) = node.last_scrub {
        let mut scrub = worker(10, "Block scrub worker", WorkerState::Idle, 0, None);
        let at = jiff::Timestamp::from_second(at).unwrap_or(jiff::Timestamp::UNIX_EPOCH);
        scrub.freeform = vec![format!("Last scrub completed at {at}")];
        out.push(scrub);
    }
    for (k, names) in TABLE_WORKERS.iter().enumerate() {
        let id = 11 + 4 * k as u64;
        let (state, queue) = match (node.sync_throttled, node.syncing()) {
            (true, _) => (WorkerState::Throttled, 1),
            (_, true) => (WorkerState::Busy, 5),
            _ => (WorkerState::Idle, 0),
        };
        let [merkle, sync, insert] = *names;
        let unhashed = u64::from(node.unhashed.count_ones());
        let hashes = if unhashed == 0 { WorkerState::Idle } else { WorkerState::Busy };
        out.push(worker(id, merkle, hashes, 0, Some(unhashed)));
        out.push(worker(id + 1, sync, state, node.sync_errors, Some(queue)));
        out.push(worker(id + 2, insert, WorkerState::Idle, 0, Some(0)));
    }
    for r in &node.repairs {
        let state = if r.done { WorkerState::Done } else { WorkerState::Busy };
        let mut w = worker(r.id, "Block repair worker", state, if r.done { r.errors } else { 0 }, None);
        w.progress = Some(format!("{}.00%", if r.done { 100 } else { r.percent }));
        out.push(w);
    }
    // A worker of another kind now and then: the highest ID is not only about block repairs.
    assert!(node.next_worker >= FIRST_REPAIR);
    out
}

fn list_errors(node: &Node, now: i64) -> BlockErrors {
    (0..ITEMS)
        .filter(|i| node.errored & (1 << i) != 0)
        .map(|i| (i, 1))
        .chain((0..usize::from(node.deletions)).map(|i| (ITEMS + i, 0)))
        .map(|(i, refcount)| BlockError {
            hash: format!("{i:064x}"),
            refcount,
            error_count: 1,
            last_try_secs_ago: 0,
            next_try_in_secs: node
                .queue
                .get(i)
                .and_then(|due| u64::try_from(due.saturating_sub(now)).ok())
                .unwrap_or(0),
        })
        .collect()
}
