//! Signs that a node has data to receive or to hand over, from one observation (N45, N46). Pure.
//!
//! Garage does not report that a node is being refilled. A new node lists no error, and its resync worker is idle for two RPC
//! timeouts. The length of its resync queue is no sign either, because every client write queues a check. What differs is where
//! the queued checks came from (G58).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::TableSizes;
use holdfast_reconciler::observe::{Core, HistoryStatus, evaluate};
use holdfast_reconciler::operations::proof::Workers;

use crate::observation::Observation;

/// A table sync that overlaps client writes copies a few references whose blocks are already there. More than one reference in this
/// many is a refill.
const REFILL_SHARE: u64 = 20;
/// The metrics pages are not read at the same instant. A table may be smaller than its peer by one row in this many,
const LAG_SHARE: u64 = 10;
/// or by this many rows.
const LAG_ROWS: u64 = 8;

/// What a node's metrics page says about its resync queue. Counters start at zero with the process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Backlog {
    /// Rows in its tables.
    pub sizes: TableSizes,
    /// Blocks in the resync queue.
    pub queued: u64,
    /// Of these, the blocks in error.
    pub errors: u64,
    /// Changes of block references, from any source. Each queues at most one check.
    pub refs_changed: u64,
    /// Block references that a table sync brought.
    pub refs_synced: u64,
    /// Blocks that the resync fetched.
    pub fetched: u64,
}

impl Backlog {
    /// `None` unless the page has every gauge. A counter has no line until it first rises.
    pub(crate) fn read(page: &str) -> Option<Self> {
        const REFS: &str = "table_name=\"block_ref\"";
        let counter = |name, label| {
            samples(page, name, label).try_fold(0_u64, |sum, value| Some(sum.saturating_add(value?)))
        };
        let gauge = |name| samples(page, name, "").next()?;
        Some(Self {
            sizes: TableSizes::from_metrics(page)?,
            queued: gauge("block_resync_queue_length")?,
            errors: gauge("block_resync_errored_blocks")?,
            refs_changed: counter("table_internal_update_counter", REFS)?
                .saturating_add(counter("table_internal_delete_counter", REFS)?),
            refs_synced: counter("table_sync_items_received", REFS)?,
            fetched: counter("block_resync_recv_counter", "")?,
        })
    }
}

/// The resync attempts that have failed since the process started.
pub(crate) fn failed_resyncs(page: &str) -> Option<u64> {
    samples(page, "block_resync_error_counter", "").next().unwrap_or(Some(0))
}

/// The values of a metric's series that have this label; `None` for a value that is not a count.
fn samples<'a>(page: &'a str, name: &'a str, label: &'a str) -> impl Iterator<Item = Option<u64>> + 'a {
    page.lines().filter_map(move |line| {
        let rest = line.strip_prefix(name).filter(|rest| rest.starts_with([' ', '{']))?;
        let (labels, value) = rest.rsplit_once('}').unwrap_or(("", rest));
        labels.contains(label).then(|| value.split_whitespace().next()?.parse().ok())
    })
}

/// Why a storage node may lack data that others have. Its text follows the node's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Behind {
    /// Other nodes count this many failed calls to it, at an unknown time.
    MissedWrites(u64),
    /// One of its tables is clearly smaller than that of a peer.
    LacksRows { has: u64, peer: u64 },
    /// It has this many references from a table sync whose blocks it has not fetched.
    Unfetched(u64),
    /// The same in a cluster whose nodes also give partitions away. That queues blocks too, and makes a sync send references.
    Moving(u64),
    /// Its queue holds little else than this many blocks that it no longer needs.
    Surplus(u64),
    /// Its queue has this many checks that no write since its start explains.
    Unexplained(u64),
    /// This node without a storage role still has data for it or for another storage node.
    AwaitsHandOver(NodeId),
    /// Its metrics page does not show its tables and its queue.
    Unknown,
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissedWrites(calls) => {
                write!(f, "has missed writes ({calls} failed calls to it) and may still be missing them")
            }
            Self::LacksRows { has, peer } => {
                write!(
                    f,
                    "is still being refilled: one of its tables has {has} rows, against {peer} on another node"
                )
            }
            Self::Unfetched(blocks) => {
                write!(f, "is still being refilled: it may lack up to {blocks} blocks")
            }
            Self::Moving(blocks) => {
                write!(
                    f,
                    "is still being refilled or rebalanced: it has up to {blocks} blocks to fetch or to hand over"
                )
            }
            Self::Surplus(blocks) => write!(
                f,
                "is rebalancing: it has up to {blocks} blocks to hand over, whose space is freed ten minutes or more after the \
                 layout has settled"
            ),
            Self::Unexplained(blocks) => {
                write!(f, "was restarted or repaired recently and has not yet checked {blocks} blocks")
            }
            Self::AwaitsHandOver(from) => {
                write!(
                    f,
                    "may still be waiting for data from node {}, which has left the layout",
                    from.short()
                )
            }
            Self::Unknown => f.write_str("does not show its tables and its resync queue on its metrics page"),
        }
    }
}

fn workers(observation: &Observation, id: NodeId) -> Option<Workers> {
    Workers::read(observation.garage.workers.get(&id)?.as_ref().ok()?)
}

/// Checks that have not reached the resync queue yet.
fn deferred(workers: &Workers) -> u64 {
    workers.resync.deferred.flatten().map_or(0, i64::unsigned_abs)
}

/// The failed writes that each node that was asked counts towards `to`. The node `without` counts only while another node sees it:
/// every call of a node that is cut off fails.
pub(crate) fn missed(
    observation: &Observation,
    without: Option<NodeId>,
    to: &BTreeSet<NodeId>,
) -> BTreeMap<NodeId, u64> {
    let is_seen = |id: NodeId| {
        let views = observation.garage.peer_views.iter().flatten().filter(|(viewer, _)| **viewer != id);
        views.filter_map(|(_, view)| view.as_ref().ok()).any(|view| view.up.contains(&id))
    };
    let writers =
        observation.garage.missed_writes.iter().filter(|(id, _)| Some(**id) != without || is_seen(**id));
    let sum = |counts: &BTreeMap<NodeId, u64>| {
        to.iter().filter_map(|id| counts.get(id)).copied().fold(0, u64::saturating_add)
    };
    writers.map(|(id, counts)| (*id, sum(counts))).collect()
}

/// The failed writes that all nodes together count towards one.
pub(crate) fn missed_by(observation: &Observation, without: Option<NodeId>, id: NodeId) -> u64 {
    missed(observation, without, &BTreeSet::from([id])).into_values().fold(0, u64::saturating_add)
}

/// Whether each storage node stores every partition. Only then do all nodes have the same rows.
fn each_has_all(observation: &Observation, core: &Core) -> bool {
    observation.factor.is_some_and(|factor| evaluate::storage_nodes(core).count() <= factor as usize)
}

/// About how many blocks a storage node keeps for partitions that it has given away, unless they are few. It drops their
/// references at once, but counts and queues each block until it has deleted it (G59). A deleted object keeps its references.
pub(crate) fn surplus(observation: &Observation, core: &Core, id: NodeId) -> Option<u64> {
    let own = observation.backlogs.get(&id).filter(|_| !each_has_all(observation, core))?;
    let pending = own.queued.saturating_add(workers(observation, id).as_ref().map_or(0, deferred));
    let blocks = own.sizes.blocks.saturating_sub(own.sizes.block_refs).min(pending);
    (blocks > own.sizes.block_refs / REFILL_SHARE).then_some(blocks)
}

/// Whether no storage node has a block to fetch, now or as part of a refill, except those that are in error.
pub(crate) fn is_fetching_over(observation: &Observation) -> bool {
    let Ok(core) = &observation.garage.core else { return false };
    let is_idle = |id| workers(observation, id).is_some_and(|workers| workers.resync.nothing_due());
    let is_refill =
        |sign: &Behind| matches!(sign, Behind::LacksRows { .. } | Behind::Unfetched(_) | Behind::Moving(_));
    evaluate::storage_nodes(core).all(is_idle) && !behind(observation, core, None).values().any(is_refill)
}

/// N45: the storage nodes that were asked, except `without`, that may lack data.
pub(crate) fn behind(
    observation: &Observation,
    core: &Core,
    without: Option<NodeId>,
) -> BTreeMap<NodeId, Behind> {
    let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
    let each_has_all = each_has_all(observation, core);
    let largest = |rows: fn(&TableSizes) -> u64| {
        storage
            .iter()
            .filter_map(|id| observation.backlogs.get(id))
            .map(|other| rows(&other.sizes))
            .max()
            .unwrap_or(0)
    };
    let (most_refs, most_objects) = (largest(|sizes| sizes.block_refs), largest(|sizes| sizes.objects));
    let leaving = leaving(observation, core).into_keys().next();
    let sign = |id: NodeId| {
        let (Some(own), Some(workers)) = (observation.backlogs.get(&id), workers(observation, id)) else {
            return Some(Behind::Unknown);
        };
        let tables = [(own.sizes.block_refs, most_refs), (own.sizes.objects, most_objects)];
        let lacks = |(has, peer): &(u64, u64)| {
            let lag = peer.saturating_sub(*has);
            *has == 0 && lag > 0 || each_has_all && lag > LAG_ROWS.max(peer / LAG_SHARE)
        };
        // The objects of a bucket are all in one partition, so a node with only some partitions may have none.
        if let Some((has, peer)) = tables.into_iter().take(if each_has_all { 2 } else { 1 }).find(lacks) {
            // A node may also have given away every partition that has a block.
            return Some(
                surplus(observation, core, id).map_or(Behind::LacksRows { has, peer }, Behind::Surplus),
            );
        }
        let waiting = own.queued.saturating_sub(own.errors);
        let pending = waiting.saturating_add(deferred(&workers));
        let unfetched = pending.min(own.refs_synced.saturating_sub(own.fetched));
        let few = own.sizes.block_refs / REFILL_SHARE;
        if unfetched > few {
            // The surplus is an estimate, so it changes only the words.
            return Some(match surplus(observation, core, id) {
                _ if each_has_all => Behind::Unfetched(unfetched),
                Some(blocks) if pending.saturating_sub(blocks) <= few => Behind::Surplus(blocks),
                _ => Behind::Moving(unfetched),
            });
        }
        // The counters do not say when a write failed. A node that has every row and no check left has made up for them.
        let is_complete = each_has_all
            && tables.iter().all(|(has, peer)| has == peer)
            && own.queued == 0
            && workers.resync.nothing_deferred()
            && workers.metadata_queue == Some(0);
        let missed = missed_by(observation, without, id);
        if missed > 0 && !is_complete {
            return Some(Behind::MissedWrites(missed));
        }
        if waiting > own.refs_changed {
            return Some(Behind::Unexplained(waiting - own.refs_changed));
        }
        leaving.map(Behind::AwaitsHandOver)
    };
    let asked =
        storage.iter().copied().filter(|id| Some(*id) != without && observation.marks.contains_key(id));
    asked.filter_map(|id| Some((id, sign(id)?))).collect()
}

/// Why a node without a storage role is still needed. Its text follows the node's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HandOver {
    /// It has a storage role in an older layout version that is still in use.
    Draining,
    /// It still has this many rows of objects and block references.
    Rows(u64),
    /// It still has this many blocks to offer to their new nodes (G59).
    Blocks(u64),
}

impl fmt::Display for HandOver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Draining => f.write_str("still serves data for an older layout version"),
            Self::Rows(rows) => write!(f, "still has {rows} metadata rows to hand over"),
            Self::Blocks(blocks) => write!(f, "still has up to {blocks} blocks to hand over"),
        }
    }
}

/// N46: the nodes without a storage role that are known to have data to hand over.
pub(crate) fn leaving(observation: &Observation, core: &Core) -> BTreeMap<NodeId, HandOver> {
    let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
    let left = |id: NodeId| {
        if core.nodes.get(&id).is_some_and(|node| node.draining) {
            return Some(HandOver::Draining);
        }
        let own = observation.backlogs.get(&id);
        let rows = own.map_or(0, |own| own.sizes.objects.saturating_add(own.sizes.block_refs));
        if rows > 0 {
            return Some(HandOver::Rows(rows));
        }
        // The page is current. A worker shows the queue as it was at its last step.
        let workers = workers(observation, id);
        let by_workers = || workers.as_ref()?.resync.queue.map(i64::unsigned_abs);
        let queued = own.map(|own| own.queued).or_else(by_workers).unwrap_or(0);
        let blocks = queued.saturating_add(workers.as_ref().map_or(0, deferred));
        (blocks > 0).then_some(HandOver::Blocks(blocks))
    };
    let known: BTreeSet<NodeId> = core.nodes.keys().chain(observation.met.keys()).copied().collect();
    known.difference(&storage).filter_map(|id| Some((*id, left(*id)?))).collect()
}

/// Whether an older layout version is still in use. Garage does not mark a node as draining that has become a gateway.
pub(crate) fn is_draining(core: &Core) -> bool {
    core.history.versions.iter().any(|version| version.status == HistoryStatus::Draining)
}

/// Whether a node's workers show that it is not offloading tables and has a queue that is known.
pub(crate) fn is_at_rest(observation: &Observation, id: NodeId) -> bool {
    workers(observation, id).is_some_and(|workers| {
        workers.resync.queue.is_some()
            && workers.resync.nothing_deferred()
            && workers.tables.is_some_and(|tables| tables.idle_and_empty)
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_recorded_page_is_read_and_a_missing_gauge_is_not_zero() {
        let page = include_str!("../../tests/fixtures/garage/2.5.0/metrics-resyncing.txt");
        let read = Backlog::read(page).unwrap();
        assert_eq!(
            (read.queued, read.errors, read.refs_changed, read.refs_synced, read.fetched),
            (5, 0, 5, 0, 0)
        );
        let synced = "table_sync_items_received{from=\"a\",table_name=\"block_ref\"} 7\n\
            table_sync_items_received{from=\"b\",table_name=\"block_ref\"} 4\n\
            table_sync_items_received{from=\"b\",table_name=\"object\"} 9\n";
        assert_eq!(Backlog::read(&format!("{page}{synced}")).unwrap().refs_synced, 11);
        assert_eq!(Backlog::read(&format!("{page}block_resync_recv_counter many\n")), None);
        assert_eq!(Backlog::read(&page.replace("block_resync_queue_length", "other")), None);
    }
}
