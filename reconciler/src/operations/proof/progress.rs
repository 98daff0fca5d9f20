//! Per-node progress, its update throttle, and the status that a reconciliation writes.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{
    Coordination, Evidence, NodeRedundancy, NodeStage, Phase, Redundancy, Schedule, Scope, StorageNodes,
    Time, Verification,
};

use super::Settings;
use super::databases::Databases;
use super::facts::Facts;
use super::rollback;
use super::turns::Evaluation;
use crate::observe::evaluate::{self, Room};

/// The maximum length of `nodes` and `deferredNodes`.
const MAX_NODES: usize = 256;

/// Builds the next status. It equals the previous one if no write is needed.
pub(super) fn assemble(
    evaluation: &Evaluation<'_>,
    schedule: Option<Schedule>,
    previous: Option<&Redundancy>,
) -> Redundancy {
    let f = evaluation.facts;
    let count = |n: usize| i32::try_from(n).unwrap_or(i32::MAX);
    let total = f.storage.len();
    let local = f.local.len();
    let next = Redundancy {
        scope: Some(if local == total { Scope::Cluster } else { Scope::Local }),
        storage_nodes: Some(StorageNodes {
            total: count(total),
            local: count(local),
            remote: count(total - local),
            verified: count(evaluation.verification.completed_node_ids.len()),
        }),
        verification: Some(Verification {
            evidence: (evaluation.evidence != Evidence::default()).then(|| evaluation.evidence.clone()),
            ..evaluation.verification.clone()
        }),
        schedule,
        deferred_nodes: evaluation.deferred.values().take(MAX_NODES).cloned().collect(),
        coordination: evaluation.coordination.record.clone(),
        databases: evaluation.databases.records(),
        loss_accepted_at: evaluation.databases.loss_accepted_at,
        ..Redundancy::default()
    };
    let nodes = observe_nodes(
        f,
        previous,
        &evaluation.unscrubbed,
        Some((&evaluation.verification, evaluation.evidence.repair_worker_id)),
    );
    with_progress(next, nodes, previous, evaluation.notes.progressed, f, evaluation.settings)
}

/// Of a federated site without a role: `verification`, `scope` and `storageNodes` are absent, `nodes` is still filled.
pub(super) fn without_verification(
    f: &Facts<'_>,
    previous: Option<&Redundancy>,
    coordination: Option<Coordination>,
    settings: &Settings,
) -> Redundancy {
    let databases = Databases::follow(f, previous);
    let next = Redundancy {
        coordination,
        databases: databases.records(),
        loss_accepted_at: databases.loss_accepted_at,
        ..Redundancy::default()
    };
    let nodes = observe_nodes(f, previous, &unscrubbed(f, previous), None);
    with_progress(next, nodes, previous, false, f, settings)
}

/// `nodes` is rewritten only when a value changed, at most once in 60 s unless something else of redundancy changes in the
/// same reconcile. `lastProgressAt` moves in steps of 60 s.
fn with_progress(
    mut next: Redundancy,
    nodes: Vec<NodeRedundancy>,
    previous: Option<&Redundancy>,
    progressed: bool,
    f: &Facts<'_>,
    settings: &Settings,
) -> Redundancy {
    let (now, step) = (f.now, settings.timings.progress_step);
    let due = |last: Option<Time>| last.is_none_or(|t| !(0..step).contains(&now.seconds_since(t)));
    let before: &[NodeRedundancy] = previous.map_or(&[], |r| &r.nodes);
    next.progress_observed_at = previous.and_then(|r| r.progress_observed_at);
    next.last_progress_at = previous.and_then(|r| r.last_progress_at);
    next.nodes = before.to_vec();
    if (progressed || shrank(before, &nodes)) && due(next.last_progress_at) {
        next.last_progress_at = Some(now);
    }
    // A state file is cheap to write, and the next observation may be a week away.
    let exact = if f.site.alone { None } else { rollback::set_aside(&mut next, previous) };
    // The member can be stopped, and start on a larger disk, before the next write is due.
    let unscrubbed =
        |nodes: &[NodeRedundancy]| nodes.iter().filter_map(|it| it.no_room_seen_at).collect::<Vec<_>>();
    let changed = previous != Some(&next) || unscrubbed(&nodes) != unscrubbed(before);
    if nodes != before && (changed || due(next.progress_observed_at)) {
        next.nodes = nodes;
        next.progress_observed_at = Some(now);
    }
    if let Some(exact) = exact {
        let is_recent = |at: Time| (0..step * rollback::STEPS_PER_WRITE).contains(&now.seconds_since(at));
        if previous != Some(&next) {
            next.databases = exact;
        } else if !next.progress_observed_at.is_some_and(is_recent) {
            (next.databases, next.progress_observed_at) = (exact, Some(now));
        }
    }
    next
}

/// A queue shrank, or the adopted repair moved.
fn shrank(before: &[NodeRedundancy], now: &[NodeRedundancy]) -> bool {
    let before: BTreeMap<NodeId, &NodeRedundancy> = before.iter().map(|n| (n.node_id, n)).collect();
    now.iter().any(|n| {
        let Some(b) = before.get(&n.node_id) else { return false };
        n.resync_queue_length.zip(b.resync_queue_length).is_some_and(|(n, b)| n < b)
            || n.metadata_sync_partitions.zip(b.metadata_sync_partitions).is_some_and(|(n, b)| n < b)
            || n.metadata_queue_length.zip(b.metadata_queue_length).is_some_and(|(n, b)| n < b)
            || (n.block_repair_progress.is_some() && n.block_repair_progress != b.block_repair_progress)
    })
}

fn observe_nodes(
    f: &Facts<'_>,
    previous: Option<&Redundancy>,
    unscrubbed: &BTreeMap<NodeId, Time>,
    proof: Option<(&Verification, Option<i64>)>,
) -> Vec<NodeRedundancy> {
    let before: BTreeMap<NodeId, &NodeRedundancy> =
        previous.map_or_default(|r| r.nodes.iter().map(|n| (n.node_id, n)).collect());
    let small = |n: i64| i32::try_from(n).unwrap_or(i32::MAX);
    let at_rest = evaluate::settled(f.core).is_ok()
        && proof.is_none_or(|(v, _)| matches!(v.phase, Phase::Idle | Phase::Verified));
    f.nodes
        .iter()
        .filter(|(id, n)| f.storage.contains(id) || n.block_errors.is_some_and(|blocks| blocks > 0))
        .take(MAX_NODES)
        .map(|(id, n)| {
            let b = before.get(id);
            let workers = n.workers.as_ref();
            // A busy worker with an empty queue is only polling. Recording that would cause status writes on an idle site.
            let was_idle = b.is_some_and(|b| b.resync_queue_length == Some(0) && b.resync_idle == Some(true));
            // Garage syncs its tables automatically every ten minutes, which would also cause status writes on an idle site.
            let had_compared = at_rest && b.is_some_and(|b| b.metadata_sync_partitions == Some(0));
            let adopted = proof.and_then(|(v, adopted)| adopted.filter(|_| v.current_node_id == Some(*id)));
            NodeRedundancy {
                node_id: *id,
                observed: n.reporting,
                resync_queue_length: workers
                    .map_or_else(|| b.and_then(|b| b.resync_queue_length), |w| w.resync.queue),
                resync_idle: workers.map_or_else(
                    || b.and_then(|b| b.resync_idle),
                    |w| if was_idle && w.resync.queue == Some(0) { Some(true) } else { w.resync.idle },
                ),
                block_errors: n.block_errors.map_or_else(
                    || b.and_then(|b| b.block_errors),
                    |blocks| Some(i32::try_from(blocks).unwrap_or(i32::MAX)),
                ),
                metadata_sync_partitions: workers.map_or_else(
                    || b.and_then(|b| b.metadata_sync_partitions),
                    |w| {
                        w.tables
                            .as_ref()
                            .and_then(|t| t.queue)
                            .map(|n| if had_compared { 0 } else { small(n) })
                    },
                ),
                metadata_queue_length: workers
                    .map_or_else(|| b.and_then(|b| b.metadata_queue_length), |w| w.metadata_queue),
                block_repair_progress: workers.and_then(|w| {
                    w.repairs.iter().find(|r| Some(r.id) == adopted && !r.done).map(|r| r.progress.clone())
                }),
                no_room_seen_at: unscrubbed.get(id).copied(),
                missed_writes: n.missed_writes.or_else(|| b.and_then(|b| b.missed_writes)),
                fetched_blocks: (f
                    .garage
                    .fetched_blocks
                    .get(id)
                    .and_then(|blocks| i64::try_from(*blocks).ok()))
                .or_else(|| b.and_then(|b| b.fetched_blocks)),
            }
        })
        .collect()
}

/// An offset in seconds that exceeds any clock error.
const CENTURY: i64 = 100 * 365 * 86_400;

/// The nodes that ran out of space on a Garage version that ignores failed block writes, each with the time after which a
/// scrub is needed. That time advances only if a scrub ended while the disk was still full. While the clock is untrusted, it
/// is set later than any scrub, and corrected afterwards.
pub(super) fn unscrubbed(f: &Facts<'_>, previous: Option<&Redundancy>) -> BTreeMap<NodeId, Time> {
    let before: BTreeMap<NodeId, Time> = previous
        .map_or_default(|r| r.nodes.iter().filter_map(|n| Some((n.node_id, n.no_room_seen_at?))).collect());
    let trusted = f.site.clock.is_none();
    let seen_now = if trusted { f.now } else { f.now.plus_seconds(CENTURY) };
    f.nodes
        .iter()
        .filter(|(id, _)| f.storage.contains(id))
        .filter_map(|(id, n)| {
            let seen = before.get(id).copied();
            let scrubbed = seen.zip(n.last_scrub).is_some_and(|(seen, scrub)| scrub > seen);
            let full = n.up && n.blind_to_failed_writes && matches!(n.room, Room::None(_));
            match (seen, full) {
                (None, true) => Some((*id, seen_now)),
                (Some(_), true) if scrubbed => Some((*id, seen_now)),
                (Some(seen), _) if !scrubbed => Some((*id, if trusted { seen.min(f.now) } else { seen })),
                _ => None,
            }
        })
        .collect()
}

impl Evaluation<'_> {
    /// The 30-minute window in which a growing count of block errors shows. It opens with the
    /// first listed error, so that a steady count reads `BlockErrors` from the start.
    pub(super) fn watch_block_errors(&mut self) {
        let count = i32::try_from(self.facts.local_block_errors().blocks).unwrap_or(i32::MAX);
        if !self.verification.phase.is_active() || count == 0 {
            self.evidence.block_errors_baseline = None;
            self.evidence.block_errors_baseline_at = None;
            return;
        }
        let open = self
            .evidence
            .block_errors_baseline_at
            .and_then(|t| self.elapsed_since(t))
            .is_some_and(|s| s < self.timings.stalled);
        if !open || self.evidence.block_errors_baseline.is_none() {
            self.evidence.block_errors_baseline = Some(count);
            self.evidence.block_errors_baseline_at = Some(self.now);
        }
    }

    /// What runs now, for messages.
    pub(super) fn describe_stage(&self) -> String {
        let node = self.verification.current_node_id.map_or_default(|id| id.short());
        match (self.verification.phase, self.evidence.node_stage) {
            (_, Some(NodeStage::Tables)) => format!("the tables repair on node {node}"),
            (_, Some(NodeStage::Blocks)) => format!("the block repair on node {node}"),
            (_, Some(NodeStage::Pause)) => format!("the pause after the block repair on node {node}"),
            (Phase::Pending, None) => "the first turn".to_owned(),
            (Phase::Settling, None) => "the quiet period".to_owned(),
            (_, None) => "the next turn".to_owned(),
        }
    }
}
