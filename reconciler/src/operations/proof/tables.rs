//! A node's tables turn.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::DeferReason;

use super::losses::Loss;
use super::turns::{Evaluation, Flow, MAX_LAUNCHES};
use super::workers::{REPAIRED_TABLES, Tables, Workers};
use crate::act::{Action, RepairKind};

/// Every launched stage waits for its node's sync, Merkle and insert queues. Under write load this may take a long time.
const EMPTY_QUEUES: &str = "its table queues to stay empty";

impl Evaluation<'_> {
    pub(super) fn tables(&mut self, node: NodeId) -> Flow {
        let f = self.facts;
        let Some(workers) = f.workers(node) else {
            if self.evidence.launches.unwrap_or(0) == 0 {
                self.defer_absent(node);
                return Flow::Again;
            }
            self.evidence.idle_since = None;
            self.note_missed(node);
            return self.silent(node);
        };
        self.evidence.silent_since = None;
        let Some(launched_at) = self.evidence.stage_launched_at else {
            return self.launch_tables(node, workers);
        };
        self.note_missed(node);
        let Some(tables) = &workers.tables else {
            self.evidence.idle_since = None;
            self.notes.waits_for = Some(format!("node {} to list its five sync workers", node.short()));
            return Flow::Wait;
        };

        let baselines = REPAIRED_TABLES.map(|t| self.evidence.sync_error_baselines.get(t).copied());
        let pairs = || baselines.iter().zip(tables.errors);
        let failed_calls = f.node(node).and_then(|n| n.sync_rpc_errors);
        let fell = |then: Option<i64>, now: i64| then.is_none_or(|then| now < then);
        // A counter that is below its baseline, or has none, indicates a restart since the launch.
        if fell(self.evidence.worker_baseline, workers.highest_id)
            || pairs().any(|(then, now)| fell(*then, now))
            || matches!((self.evidence.sync_rpc_error_baseline, failed_calls), (Some(then), Some(now)) if now < then)
        {
            self.lose(node, Loss::Restarted);
            return self.launch_tables(node, workers);
        }
        let missed = self.evidence.peer_down_seen == Some(true);
        // A failed sync call means that a peer was missed, although all nodes were up in every observation.
        let failed = !missed
            && matches!((self.evidence.sync_rpc_error_baseline, failed_calls), (Some(then), Some(now)) if now > then);
        if !missed && !failed && pairs().any(|(then, now)| then.is_some_and(|then| now > then)) {
            // Buckets and keys are kept by every role: without enough of the gateways they never sync.
            let down = |(id, _): &(&NodeId, _)| f.core.nodes.get(*id).is_none_or(|state| !state.is_up);
            let gateway = f.core.layout.roles.iter().filter(|(_, role)| !role.is_storage()).find(down);
            let why = gateway
                .map(|(id, _)| format!("; gateway {} is down: start it, or remove its role", id.short()));
            self.notes.worker_errors = Some(format!(
                "a sync worker of node {} reported errors{}",
                node.short(),
                why.unwrap_or_default()
            ));
            self.evidence.idle_since = None;
            return if tables.idle_and_empty { self.launch_tables(node, workers) } else { Flow::Wait };
        }

        let synced = tables.idle_and_empty && self.elapsed_since(launched_at).is_some();
        match self.evidence.idle_since.filter(|_| synced).and_then(|t| self.elapsed_since(t)) {
            // Relaunch instead of scheduling a recheck: a link that fails in every sync would cause rechecks forever.
            Some(s) if s >= self.timings.clean_gap && failed => return self.launch_tables(node, workers),
            Some(s) if s >= self.timings.clean_gap => return self.finish_tables(node, failed_calls),
            Some(_) => {}
            // Items from before the launch were already hashed, and later ones were written to all nodes. The queues
            // therefore need to be observed empty only once more. Under write load, they rarely are.
            None => {
                self.evidence.idle_since = (synced && workers.metadata_queue == Some(0)).then_some(self.now);
            }
        }
        self.notes.waits_for = Some(if failed {
            format!("a round in which no table sync fails (some failed{})", f.failed_with(node))
        } else {
            EMPTY_QUEUES.to_owned()
        });
        Flow::Wait
    }

    fn launch_tables(&mut self, node: NodeId, workers: &Workers) -> Flow {
        let used = self.evidence.launches.unwrap_or(0);
        if used >= MAX_LAUNCHES {
            self.defer(node, DeferReason::RepairFailed);
            return Flow::Again;
        }
        if self.must_yield_turn() {
            return Flow::Wait;
        }
        if let Some(busy) = self.running_repair() {
            self.notes.waits_for = Some(format!("the block repair that is running on node {}", busy.short()));
            return Flow::Wait;
        }
        let Some(Tables { errors, .. }) = &workers.tables else {
            self.notes.waits_for = Some(format!("node {} to list its five sync workers", node.short()));
            return Flow::Wait;
        };
        // A sync compares Merkle trees. It silently skips items that are not in this node's tree yet, however soon they are
        // hashed afterwards.
        if workers.metadata_queue != Some(0) {
            self.notes.waits_for = Some(format!("the metadata queues of node {}", node.short()));
            return Flow::Wait;
        }
        let facts = self.facts.node(node);
        self.evidence.worker_baseline = Some(workers.highest_id);
        self.evidence.sync_error_baselines =
            REPAIRED_TABLES.iter().zip(errors).map(|(t, n)| ((*t).to_owned(), *n)).collect();
        self.evidence.sync_rpc_error_baseline = facts.and_then(|n| n.sync_rpc_errors);
        self.evidence.stage_launched_at = None;
        self.evidence.idle_since = None;
        self.evidence.launches = Some(used + 1);
        if let Some(facts) = facts {
            self.evidence.incarnations.insert(node, facts.incarnation.clone());
        }
        // A node that restarts quickly during another node's stage may be missed without a trace. Recording its incarnation
        // now reveals the restart.
        for id in &self.facts.local {
            if let Some(other) = self.facts.node(*id).filter(|n| n.up && n.reporting) {
                self.evidence.incarnations.entry(*id).or_insert_with(|| other.incarnation.clone());
            }
        }
        self.note_missed(node);
        self.notes.waits_for = Some(EMPTY_QUEUES.to_owned());
        self.actions.push(Action::LaunchRepair { node, kind: RepairKind::Tables });
        Flow::Wait
    }

    /// Records the nodes that are down, or unreachable from a peer, in this observation of the stage.
    fn note_missed(&mut self, node: NodeId) {
        if let Some(missed) = self.facts.missed_by(node) {
            self.evidence.peer_down_seen = Some(true);
            self.evidence.missed_node_ids.extend(missed.intersection(&self.facts.local));
        }
    }

    fn finish_tables(&mut self, node: NodeId, failed_calls: Option<i64>) -> Flow {
        if self.evidence.sync_rpc_error_baseline.is_none() || failed_calls.is_none() {
            self.evidence.sync_metrics_unread = Some(true);
        }
        self.evidence.tables_done_node_ids.insert(node);
        if self.evidence.peer_down_seen == Some(true) {
            self.evidence.tables_recheck_node_ids.insert(node);
        } else {
            self.evidence.tables_recheck_node_ids.remove(&node);
            self.notes.progressed = true;
        }
        self.clear_turn();
        Flow::Again
    }
}
