//! A node's blocks turn.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{DeferReason, NodeStage};

use super::losses::Loss;
use super::metadata_loss::Scan;
use super::turns::{Evaluation, Flow, MAX_LAUNCHES};
use super::workers::{Repair, Workers};
use crate::act::{Action, RepairKind};

impl Evaluation<'_> {
    /// Stores the highest worker ID first. A later reconcile launches the repair.
    pub(super) fn prepare_blocks(&mut self, node: NodeId) -> Flow {
        let f = self.facts;
        let (Some(workers), Some(facts)) = (f.workers(node), f.node(node)) else {
            self.defer_absent(node);
            return Flow::Again;
        };
        self.evidence.launches = Some(self.evidence.blocks_launches.remove(&node).unwrap_or(0));
        self.evidence.incarnations.insert(node, facts.incarnation.clone());
        self.rebase(workers);
        Flow::Wait
    }

    /// Starts a new attempt, with the current worker IDs as its baseline.
    fn rebase(&mut self, workers: &Workers) {
        self.evidence.worker_baseline = Some(workers.highest_id);
        self.evidence.repair_worker_id = None;
        self.evidence.repair_done_seen_at = None;
        self.evidence.stage_launched_at = None;
        self.evidence.passes_without_worker = None;
    }

    pub(super) fn blocks(&mut self, node: NodeId) -> Flow {
        let f = self.facts;
        let used = self.evidence.launches.unwrap_or(0);
        let Some(workers) = f.workers(node) else {
            if used == 0 {
                self.defer_absent(node);
                return Flow::Again;
            }
            return self.silent(node);
        };
        self.evidence.silent_since = None;
        let Some(baseline) = self.evidence.worker_baseline else {
            self.rebase(workers);
            return Flow::Wait;
        };
        // The worker IDs decreased, or the adopted worker is gone or has another name.
        if workers.highest_id < baseline
            || self.evidence.repair_worker_id.is_some_and(|id| !workers.has_repair(id))
        {
            self.lose(node, Loss::Restarted);
            return Flow::Again;
        }
        let above: Vec<&Repair> = workers.repairs_above(baseline).collect();
        if above.is_empty() {
            return self.without_worker(node, workers, baseline, used);
        }
        if used == 0 {
            // Another client started a repair after the baseline was taken. Wait for it, and do not adopt it.
            self.rebase(workers);
            return self.wait_for_repair(node);
        }
        self.adopt(node, workers, &above)
    }

    fn without_worker(&mut self, node: NodeId, workers: &Workers, baseline: i64, used: i32) -> Flow {
        match self.evidence.stage_launched_at {
            None => {
                if used >= MAX_LAUNCHES {
                    self.defer(node, DeferReason::RepairFailed);
                    return Flow::Again;
                }
                if workers.highest_id != baseline {
                    self.rebase(workers);
                    return Flow::Wait;
                }
                if self.must_yield_turn() {
                    return Flow::Wait;
                }
                if let Some(busy) = self.running_repair() {
                    return self.wait_for_repair(busy);
                }
                // A node may have missed writes while this turn waited.
                if !self.may_scan(node) || self.suspects_metadata_loss() {
                    self.interrupt_waiting_blocks(node);
                    return Flow::Again;
                }
                match self.scan(node) {
                    Scan::Launch => {}
                    Scan::Skip => {
                        self.evidence.stage_launched_at = Some(self.now);
                        return self.finish_blocks(node);
                    }
                    Scan::Wait => return Flow::Wait,
                }
                self.evidence.launches = Some(used + 1);
                self.evidence.stage_launched_at = Some(self.now);
                self.actions.push(Action::LaunchRepair { node, kind: RepairKind::Blocks });
                Flow::Wait
            }
            // A worker may appear only after its first step, or long after a launch that timed out.
            Some(at) => {
                let passes =
                    (self.evidence.passes_without_worker.unwrap_or(0) + 1).min(self.timings.lost_passes);
                self.evidence.passes_without_worker = Some(passes);
                let waited = self.elapsed_since(at);
                if waited.is_none() {
                    self.evidence.stage_launched_at = Some(self.now);
                }
                if waited.is_some_and(|s| s >= self.timings.lost_launch) && passes >= self.timings.lost_passes
                {
                    self.rebase(workers);
                    // A later reconcile increments `launches` and launches again.
                }
                Flow::Wait
            }
        }
    }

    /// The turn goes back in the queue before its launch; its tables turn still counts.
    fn interrupt_waiting_blocks(&mut self, node: NodeId) {
        let used = self.evidence.launches.unwrap_or(0);
        self.clear_turn();
        if used > 0 {
            self.evidence.blocks_launches.insert(node, used);
        }
    }

    fn wait_for_repair(&mut self, node: NodeId) -> Flow {
        self.notes.waits_for = Some(format!("the block repair that is running on node {}", node.short()));
        Flow::Wait
    }

    /// Adopts the new worker with the lowest ID. A later worker without errors replaces one with errors. The stage ends when
    /// all new workers are done and, in a later reconcile, their findings have left the deferred queue.
    fn adopt(&mut self, node: NodeId, workers: &Workers, above: &[&Repair]) -> Flow {
        let adopted = self.evidence.repair_worker_id;
        let Some(mut ours) = above.iter().find(|r| Some(r.id) == adopted).or_else(|| above.first()).copied()
        else {
            return Flow::Wait;
        };
        if ours.errors > 0 {
            self.notes.worker_errors =
                Some(format!("the block repair on node {} reported errors", node.short()));
        }
        self.evidence.passes_without_worker = None;
        if above.iter().any(|r| !r.done) {
            self.evidence.repair_worker_id = Some(ours.id);
            self.evidence.repair_done_seen_at = None;
            return Flow::Wait;
        }
        if ours.errors > 0 {
            let Some(clean) = above.iter().find(|r| r.errors == 0) else {
                // A scan that ended with errors is done again.
                self.rebase(workers);
                return Flow::Wait;
            };
            ours = clean;
        }
        self.evidence.repair_worker_id = Some(ours.id);
        let Some(seen) = self.evidence.repair_done_seen_at else {
            self.evidence.repair_done_seen_at = Some(self.now);
            return Flow::Wait;
        };
        let Some(elapsed) = self.elapsed_since(seen) else {
            self.evidence.repair_done_seen_at = Some(self.now);
            return Flow::Wait;
        };
        // The findings wait in the deferred worker for up to 2 s after the scan ends. New writes wait there too, so on a
        // busy site that worker is never observed empty.
        let resync = &workers.resync;
        if !(resync.nothing_deferred() || elapsed >= self.timings.findings && resync.deferred_flows()) {
            self.notes.waits_for = Some("its findings to reach the resync queue".to_owned());
            return Flow::Wait;
        }
        self.finish_blocks(node)
    }

    fn finish_blocks(&mut self, node: NodeId) -> Flow {
        let v = &mut self.verification;
        // An earlier release did not record its scans, which began after its start.
        let others = v.oldest_scan_at.or(v.started_at).filter(|_| !v.completed_node_ids.is_empty());
        v.oldest_scan_at = others.or(self.evidence.stage_launched_at).or(v.started_at);
        v.completed_node_ids.insert(node);
        self.evidence.blocks_launches.remove(&node);
        if let Some(facts) = self.facts.node(node) {
            self.evidence.incarnations.insert(node, facts.incarnation.clone());
        }
        self.notes.progressed = true;
        let took = self.evidence.stage_launched_at.and_then(|t| self.elapsed_since(t));
        self.clear_turn();
        self.verification.current_node_id = Some(node);
        self.evidence.node_stage = Some(NodeStage::Pause);
        self.evidence.pause_until =
            Some(self.now.plus_seconds(self.timings.pause.min(took.unwrap_or(self.timings.pause))));
        Flow::Again
    }
}
