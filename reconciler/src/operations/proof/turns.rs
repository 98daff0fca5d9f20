//! Order and turns: whose turn is next, in which round.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{
    DeferReason, DeferredNode, Evidence, NodeStage, Phase, Redundancy, Time, Verification,
};

use super::databases::Databases;
use super::facts::Facts;
use super::federation::Coordinated;
use super::timings::Timings;
use super::{EarlyEnd, ProofDecision, Settings, condition, progress};
use crate::act::Action;
use crate::observe::FailedReads;

/// Launches that a stage may use.
pub(crate) const MAX_LAUNCHES: i32 = 3;

/// The state of one evaluation: the facts, the working copy of the proof, and notes for the condition.
#[derive(Debug)]
pub(super) struct Evaluation<'a> {
    pub(super) facts: &'a Facts<'a>,
    pub(super) failed_reads: &'a FailedReads,
    pub(super) settings: &'a Settings,
    pub(super) timings: &'a Timings,
    pub(super) now: Time,
    pub(super) verification: Verification,
    pub(super) evidence: Evidence,
    pub(super) deferred: BTreeMap<NodeId, DeferredNode>,
    pub(super) coordination: Coordinated,
    pub(super) actions: Vec<Action>,
    pub(super) notes: Notes,
    /// Nodes that ran out of space on a Garage version that ignores failed writes, and have not been scrubbed since.
    pub(super) unscrubbed: BTreeMap<NodeId, Time>,
    /// The writes that each node had missed at the last observation.
    pub(super) missed_before: BTreeMap<NodeId, i64>,
    /// The record of each node's metadata database.
    pub(super) databases: Databases,
    pub(super) early_end: Option<EarlyEnd>,
}

/// Findings that appear in the condition but are not otherwise stored.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// Describes the first failing precondition.
    pub(super) precondition: Option<String>,
    /// The proof cannot continue because metadata may be lost.
    pub(super) metadata_loss: bool,
    /// The message about a block file that no metadata knows.
    pub(super) unknown_file: Option<condition::Summarized>,
    /// Describes the wait for another site.
    pub(super) other_site: Option<String>,
    /// The adopted repair or a sync worker reported errors in this attempt.
    pub(super) worker_errors: Option<String>,
    /// Describes what the turn waits for.
    pub(super) waits_for: Option<String>,
    /// Why the phase became `Idle` in this reconcile.
    pub(super) idle_because: Option<String>,
    /// The phase became `Idle` because a node may have missed data.
    pub(super) outage: bool,
    /// A stage or turn was finished.
    pub(super) progressed: bool,
}

/// Whether a reconcile has more to decide.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    /// Evaluate again, because something was finished, deferred or started.
    Again,
    /// The rest is for a later reconcile.
    Wait,
}

impl<'a> Evaluation<'a> {
    pub(super) fn new(
        facts: &'a Facts<'a>,
        failed_reads: &'a FailedReads,
        settings: &'a Settings,
        previous: Option<&Redundancy>,
        coordination: Coordinated,
    ) -> Self {
        let mut verification = previous.and_then(|r| r.verification.clone()).unwrap_or_default();
        let evidence = verification.evidence.take().unwrap_or_default();
        let deferred =
            previous.map_or_default(|r| r.deferred_nodes.iter().map(|d| (d.node_id, d.clone())).collect());
        Self {
            facts,
            failed_reads,
            settings,
            timings: &settings.timings,
            now: facts.now,
            verification,
            evidence,
            deferred,
            coordination,
            actions: Vec::new(),
            notes: Notes::default(),
            early_end: None,
            databases: Databases::follow(facts, previous),
            unscrubbed: progress::unscrubbed(facts, previous),
            missed_before: previous.map_or_default(|r| {
                r.nodes.iter().filter_map(|n| Some((n.node_id, n.missed_writes?))).collect()
            }),
        }
    }

    /// Converts the working copy into the status, the condition and the actions.
    pub(super) fn finish(mut self, previous: Option<&Redundancy>) -> ProofDecision {
        let schedule = self.follow_schedule(previous);
        self.watch_block_errors();
        let redundancy = progress::assemble(&self, schedule, previous);
        let (condition, summary) = condition::evaluate(&self, &redundancy);
        let made_up_after = self.timings.anti_entropy + self.quiet_period();
        ProofDecision {
            redundancy: Some(redundancy),
            condition: Some(condition),
            summary,
            actions: self.actions,
            made_up_after,
        }
    }

    /// Enters a phase. Keeps the start time if the phase does not change.
    pub(super) fn enter(&mut self, phase: Phase) {
        if self.verification.phase != phase {
            self.verification.phase = phase;
            self.verification.phase_started_at = Some(self.now);
        }
    }

    /// A time in the future means that the clock went back: such a wait begins again.
    pub(super) fn elapsed_since(&self, t: Time) -> Option<i64> {
        let s = self.now.seconds_since(t);
        (s >= 0).then_some(s)
    }

    /// Whether a wait of the given length is still running. An end further ahead than that length came from a wrong clock,
    /// and is ignored.
    fn is_ahead(&self, end: Option<Time>, wait: i64) -> bool {
        end.is_some_and(|t| self.now < t && t <= self.now.plus_seconds(wait))
    }

    /// Advances the turns as far as this observation allows. Produces at most one launch.
    pub(super) fn run(&mut self) {
        let runs = matches!(
            self.verification.phase,
            Phase::Pending
                | Phase::SyncingMetadata
                | Phase::ScanningBlocks
                | Phase::Settling
                | Phase::Partial
        );
        let waits =
            self.notes.metadata_loss || self.notes.precondition.is_some() || self.notes.waits_for.is_some();
        // A failed precondition pauses the proof. Nothing can be evaluated without the nodes' own views, which the next
        // reconcile reads.
        if !runs || waits || self.facts.blind.is_none() || self.verification.others_verified_at.is_some() {
            return;
        }
        // Every round finishes, defers or begins something; the bound only guards against a mistake here.
        for _ in 0..4 * (self.facts.local.len() + 2) {
            let flow = match (self.verification.current_node_id, self.evidence.node_stage) {
                (Some(node), Some(NodeStage::Tables)) => self.tables(node),
                (Some(node), Some(NodeStage::Blocks)) => self.blocks(node),
                (Some(_), Some(NodeStage::Pause)) => self.pause(),
                _ => self.next_turn(),
            };
            if flow == Flow::Wait {
                return;
            }
        }
    }

    /// As long as the blocks turn took, and two minutes at most. Nothing follows the last one, so it needs no pause.
    fn pause(&mut self) -> Flow {
        if self.is_ahead(self.evidence.pause_until, self.timings.pause) && !self.all_finished() {
            return Flow::Wait;
        }
        self.clear_turn();
        Flow::Again
    }

    /// Picks what comes next.
    fn next_turn(&mut self) -> Flow {
        if self.verification.phase == Phase::Pending && self.must_yield() {
            return Flow::Wait;
        }
        if let Some(node) = self.next_tables().or_else(|| self.next_recheck()) {
            return self.begin(node, NodeStage::Tables, Phase::SyncingMetadata);
        }
        if self.suspects_metadata_loss() {
            // The tables turns did not refill it.
            self.clear_turn();
            self.drop_quiet_period();
            self.notes.metadata_loss = true;
            return Flow::Wait;
        }
        if let Some(node) = self.next_blocks() {
            self.clear_turn();
            self.enter_scanning();
            // What a local node still lacks comes from the other sites' own anti-entropy.
            if self.facts.remote().next().is_some() {
                let since =
                    self.verification.phase_started_at.and_then(|t| self.elapsed_since(t)).unwrap_or(0);
                if since < self.timings.anti_entropy {
                    let whose = if self.facts.site.alone {
                        "the anti-entropy of the nodes that are not queried directly"
                    } else {
                        "the other sites' own anti-entropy"
                    };
                    self.notes.waits_for = Some(whose.to_owned());
                    return Flow::Wait;
                }
            }
            return self.begin(node, NodeStage::Blocks, Phase::ScanningBlocks);
        }
        self.clear_turn();
        if self.all_finished() {
            return self.settle();
        }
        self.drop_quiet_period();
        self.enter(Phase::Partial);
        Flow::Wait
    }

    /// The blocks round starts; a phase start in the future (a clock that went back) starts it again.
    fn enter_scanning(&mut self) {
        if self.verification.phase_started_at.is_none_or(|t| t > self.now) {
            self.verification.phase_started_at = Some(self.now);
        }
        self.enter(Phase::ScanningBlocks);
    }

    fn begin(&mut self, node: NodeId, stage: NodeStage, phase: Phase) -> Flow {
        if self.restart_if_expired() {
            return Flow::Wait;
        }
        // A Writer that started never yields.
        if self.must_yield_turn() {
            return Flow::Wait;
        }
        self.clear_turn();
        self.drop_quiet_period();
        self.deferred.remove(&node);
        self.enter(phase);
        self.verification.current_node_id = Some(node);
        self.evidence.node_stage = Some(stage);
        self.evidence.launches = Some(0);
        match stage {
            NodeStage::Tables => Flow::Again,
            NodeStage::Blocks => self.prepare_blocks(node),
            NodeStage::Pause => Flow::Wait,
        }
    }

    /// The tables round: nodes without a tables turn, and deferred ones whose time has come.
    fn next_tables(&mut self) -> Option<NodeId> {
        for node in self.facts.local.clone() {
            let served = self.facts.up(node) && self.facts.reporting(node);
            match self.deferred.get(&node) {
                Some(d) if d.reason == DeferReason::RepairFailed => {}
                Some(d) if served && !self.is_ahead(d.retry_after, self.timings.retry) => return Some(node),
                Some(_) => {}
                None if self.evidence.tables_done_node_ids.contains(&node) => {}
                None if served => return Some(node),
                None => self.defer_absent(node),
            }
        }
        None
    }

    /// Rechecks start once every storage node is up and reachable, and none is deferred as unavailable.
    fn next_recheck(&self) -> Option<NodeId> {
        let any_unavailable = self.deferred.values().any(|d| d.reason != DeferReason::RepairFailed);
        self.evidence.tables_recheck_node_ids.iter().copied().find(|node| {
            !any_unavailable && !self.deferred.contains_key(node) && self.facts.missed_by(*node).is_none()
        })
    }

    /// The blocks round.
    fn next_blocks(&mut self) -> Option<NodeId> {
        for node in self.facts.local.clone() {
            let due = self.evidence.tables_done_node_ids.contains(&node)
                && !self.verification.completed_node_ids.contains(&node)
                && !self.deferred.contains_key(&node);
            if !due {
                continue;
            }
            if !(self.facts.up(node) && self.facts.reporting(node)) {
                self.defer_absent(node);
            } else if self.may_scan(node) {
                return Some(node);
            }
        }
        None
    }

    /// A blocks repair deletes the blocks that the node has no references for. Every other available local node must
    /// therefore have pushed its items first, in a turn that did not miss this node. A node that has just restarted is
    /// available, although it does not count as up yet. So is a node that responds directly but that the trusted endpoint
    /// does not see, because that endpoint may be the partitioned one.
    pub(super) fn may_scan(&self, node: NodeId) -> bool {
        let missed = self.evidence.missed_node_ids.contains(&node);
        let there = |other: &NodeId| {
            self.facts.up(*other) && self.facts.reporting(*other)
                || self.facts.node(*other).is_some_and(|n| n.young)
                || (!self.facts.up(*other) && self.facts.answers(*other))
        };
        self.facts.local.iter().filter(|other| **other != node && there(other)).all(|other| {
            self.evidence.tables_done_node_ids.contains(other)
                && !(missed && self.evidence.tables_recheck_node_ids.contains(other))
        })
    }

    /// All local nodes finished, none deferred, no recheck due.
    pub(super) fn all_finished(&self) -> bool {
        !self.facts.local.is_empty()
            && self.facts.local.iter().all(|id| self.verification.completed_node_ids.contains(id))
            && self.deferred.is_empty()
            && self.evidence.tables_recheck_node_ids.is_empty()
    }

    /// A local node, reporting, with a `Block repair worker` that is not done.
    pub(super) fn running_repair(&self) -> Option<NodeId> {
        self.facts
            .local
            .iter()
            .copied()
            .find(|id| self.facts.workers(*id).is_some_and(|w| w.running_repair().is_some()))
    }

    /// Defers the turn of a node that is down or does not report.
    pub(super) fn defer_absent(&mut self, node: NodeId) {
        let reason = if self.facts.up(node) { DeferReason::NotReporting } else { DeferReason::Down };
        self.defer(node, reason);
    }

    /// Defers a node's turn. Its evidence does not carry over.
    pub(super) fn defer(&mut self, node: NodeId, reason: DeferReason) {
        let failed_scan =
            reason == DeferReason::RepairFailed && self.evidence.node_stage == Some(NodeStage::Blocks);
        if self.verification.current_node_id == Some(node) {
            self.clear_turn();
        }
        self.verification.completed_node_ids.remove(&node);
        self.evidence.blocks_launches.remove(&node);
        if !failed_scan {
            // A node whose scan failed has still pushed its items: the others need not wait for it.
            self.evidence.tables_done_node_ids.remove(&node);
            self.evidence.tables_recheck_node_ids.remove(&node);
            // A node that is only slow to respond may restart before its next turn, and nothing else would reveal that.
            if reason != DeferReason::NotReporting {
                self.evidence.incarnations.remove(&node);
            }
        }
        let retry_after =
            (reason != DeferReason::RepairFailed).then(|| self.now.plus_seconds(self.timings.retry));
        self.deferred.insert(node, DeferredNode { node_id: node, reason, since: self.now, retry_after });
    }

    /// Ends the current turn and clears the state of its stage.
    pub(super) fn clear_turn(&mut self) {
        if self.verification.current_node_id.is_none() && self.evidence.node_stage.is_none() {
            return;
        }
        self.verification.current_node_id = None;
        let e = &mut self.evidence;
        e.node_stage = None;
        e.stage_launched_at = None;
        e.worker_baseline = None;
        e.sync_error_baselines = BTreeMap::new();
        e.sync_rpc_error_baseline = None;
        e.idle_since = None;
        e.repair_worker_id = None;
        e.repair_done_seen_at = None;
        e.launches = None;
        e.peer_down_seen = None;
        e.passes_without_worker = None;
        e.silent_since = None;
    }

    /// Records that a node is up but missing from the responses, and returns for how many seconds it has been.
    pub(super) fn silent_for(&mut self) -> i64 {
        let since = self.evidence.silent_since.filter(|t| *t <= self.now).unwrap_or(self.now);
        self.evidence.silent_since = Some(since);
        self.now.seconds_since(since)
    }

    /// Handles a node that is up but does not respond during a launched stage. After five minutes it is deferred.
    pub(super) fn silent(&mut self, node: NodeId) -> Flow {
        if self.silent_for() >= self.timings.silence {
            self.defer_absent(node);
            return Flow::Again;
        }
        self.notes.waits_for = Some(format!("node {} to answer", node.short()));
        Flow::Wait
    }

    /// Keeps only local nodes in a set.
    pub(super) fn keep_local(local: &BTreeSet<NodeId>, set: &mut BTreeSet<NodeId>) {
        set.retain(|id| local.contains(id));
    }
}
