//! Detects nodes that lost, or may have lost, items or blocks since their turn.

use holdfast_crds::ids::NodeId;
use holdfast_crds::status::{DeferReason, Evidence, Incarnation, NodeStage, Phase};

use super::facts::NodeFacts;
use super::turns::Pass;
use crate::observe::evaluate::Room;

/// How a node may have lost something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// It is down.
    Down,
    /// It was down between two passes: another Pod, another start, or worker IDs that fell.
    Restarted,
    /// Another file system lies under it.
    OtherFileSystem,
    /// It is missing writes for want of room.
    NoRoom,
}

impl Loss {
    fn words(self) -> &'static str {
        match self {
            Self::Down => "was down",
            Self::Restarted => "was restarted",
            Self::OtherFileSystem => "moved to another file system",
            Self::NoRoom => "ran out of free space",
        }
    }
}

/// Whether the size of a file system is off by more than one part in so many.
fn resized(then: Option<i64>, now: Option<i64>, parts: u64) -> bool {
    matches!((then, now), (Some(then), Some(now)) if then.abs_diff(now) > then.unsigned_abs() / parts)
}

/// Less than one part in so many is no other file system. The data sets of a ZFS pool share its free space: what is
/// written to one shrinks the others, at a gigabyte a second and more.
const OTHER_SIZE: u64 = 20;

/// Whether its table syncs have failed since, which only those of a node do that reaches too few others, or
/// its own writes, which only those of a full metadata disk do.
fn missed_items(then: &Incarnation, now: &Incarnation) -> bool {
    matches!((then.sync_errors, now.sync_errors), (Some(then), Some(now)) if now > then)
}

/// What differs from the end of its turn.
fn changed(then: &Incarnation, now: &Incarnation) -> Option<Loss> {
    fn differs<T: PartialEq>(a: Option<T>, b: Option<T>) -> bool {
        matches!((a, b), (Some(a), Some(b)) if a != b)
    }
    let fell = matches!((then.highest_worker_id, now.highest_worker_id), (Some(a), Some(b)) if b < a);
    if differs(then.pod_uid.as_ref(), now.pod_uid.as_ref())
        || differs(then.restart_count, now.restart_count)
        || fell
    {
        Some(Loss::Restarted)
    } else if resized(then.data_total, now.data_total, OTHER_SIZE)
        || resized(then.metadata_total, now.metadata_total, OTHER_SIZE)
    {
        Some(Loss::OtherFileSystem)
    } else {
        None
    }
}

fn loss(node: &NodeFacts, then: Option<&Incarnation>) -> Option<Loss> {
    if !node.up {
        return Some(Loss::Down);
    }
    then.and_then(|then| changed(then, &node.incarnation))
        .or((node.room != Room::Enough).then_some(Loss::NoRoom))
}

impl Pass<'_> {
    /// Takes evidence back where it no longer holds. Runs in every pass, paused or not.
    pub(super) fn take_losses(&mut self) {
        let stood = self.was_true();
        if stood {
            self.void();
        }
        match self.verification.phase {
            // Nothing was proven yet.
            Phase::Idle | Phase::Pending => {}
            // The error list empties on a retry while the blocks are still missing, so True needs a whole new quiet period.
            Phase::Verified => {
                if self.facts.local_block_errors().blocks > 0 || self.is_cut_off_from_another_site() {
                    self.enter(Phase::Settling);
                    self.drop_quiet_period();
                }
            }
            Phase::Settling if stood => {}
            Phase::SyncingMetadata | Phase::ScanningBlocks | Phase::Settling | Phase::Partial => {
                for id in self.facts.local.clone() {
                    let loss = self
                        .facts
                        .node(id)
                        .map_or(Some(Loss::Down), |n| loss(n, self.evidence.incarnations.get(&id)));
                    if let Some(loss) = loss {
                        self.lose(id, loss);
                    }
                }
                self.take_broken_links();
                self.take_unseen_cuts();
                if self.verification.phase == Phase::Settling && !self.all_finished() {
                    self.drop_quiet_period();
                }
            }
        }
        self.take_missed_writes(stood);
        if self.evidence.missed_writes_node_id.is_some()
            || self.facts.local_block_errors().blocks > 0
            || !self.all_finished()
        {
            self.verification.others_verified_at = None;
        }
        self.follow_drift();
    }

    /// Whether a local node does not see a node of another site. That one may be running, and its writes then miss this site. Only
    /// its own counters show that, and they are not read here.
    pub(super) fn is_cut_off_from_another_site(&self) -> bool {
        let f = self.facts;
        f.remote().any(|id| !f.up(id) || f.unseen.iter().any(|(_, unseen)| *unseen == id))
    }

    /// Whether this proof was completed, and only waits to be true again: nothing is launched for it.
    pub(super) fn was_true(&self) -> bool {
        self.verification.phase == Phase::Verified
            || self.verification.phase == Phase::Settling
                && self.verification.verified_at.is_some_and(|at| Some(at) > self.verification.started_at)
    }

    /// A node that missed writes is not whole, and whoever made them tells at once; blocks in error show only two RPC
    /// timeouts later. Nobody has to mend a link that failed for a moment: what is missing comes by the comparison of
    /// tables that the nodes make by themselves, and the quiet period waits for that.
    fn take_missed_writes(&mut self, stood: bool) {
        if matches!(self.verification.phase, Phase::Idle | Phase::Pending) {
            return;
        }
        let more = |id: &NodeId| {
            let (then, now) =
                (self.missed_before.get(id), self.facts.node(*id).and_then(|n| n.missed_writes));
            matches!((then, now), (Some(then), Some(now)) if now > *then)
        };
        // Where nothing is launched any more, no tables turn follows a broken link either.
        let cut = self
            .facts
            .unseen
            .iter()
            .map(|(_, unseen)| *unseen)
            .filter(|id| stood && self.facts.local.contains(id));
        let missed = self.facts.local.iter().copied().filter(more).chain(cut).next();
        if let Some(id) = missed.filter(|id| !self.is_pushed_to(*id)) {
            self.evidence.missed_writes_node_id = Some(id);
            self.enter_settling_again();
        }
    }

    fn enter_settling_again(&mut self) {
        if self.verification.phase == Phase::Verified {
            self.enter(Phase::Settling);
        }
        self.drop_quiet_period();
    }

    /// Whether a tables turn of another node is still to begin, which brings what this one lacks.
    fn is_pushed_to(&self, id: NodeId) -> bool {
        let e = &self.evidence;
        let begun = |other| self.verification.current_node_id == Some(other) && e.launches.unwrap_or(0) > 0;
        self.facts.local.iter().any(|other| {
            let done = e.tables_done_node_ids.contains(other) || begun(*other);
            *other != id && (!done || e.tables_recheck_node_ids.contains(other))
        })
    }

    /// A finished proof falls. Coming back starts nothing.
    fn void(&mut self) {
        let f = self.facts;
        // Being up is not reporting, and nothing else says that it has no block errors.
        let mut silent = f.local.iter().find(|id| !f.reporting(**id));
        if self.verification.phase != Phase::Verified {
            // Who is silent in a quiet period costs that one.
            silent = None;
        } else if silent.is_none() {
            self.evidence.silent_since = None;
        } else if self.silent_for() < self.timings.silence {
            silent = None;
        }
        let fallen = f.storage.iter().find_map(|id| {
            let node = f.node(*id)?;
            let why = if f.local.contains(id) {
                let then = self.evidence.incarnations.get(id);
                // In a federation other sites that are away cost a node as much.
                let cut = then.is_some_and(|then| missed_items(then, &node.incarnation))
                    && f.remote().next().is_none();
                loss(node, then)
                    .map(Loss::words)
                    .or(cut.then_some("missed writes (it was cut off from its peers or had no free space)"))
                    .or((silent == Some(id)).then_some("did not answer"))
            } else {
                // A remote node that is away voids nothing; one without room misses writes without an error.
                (node.up && node.room != Room::Enough).then_some(Loss::NoRoom.words())
            };
            Some((*id, why?))
        });
        if let Some((id, why)) = fallen {
            self.notes.idle_because = Some(format!("storage node {} {why} after the last proof", id.short()));
            self.enter(Phase::Idle);
            self.clear_turn();
            self.evidence = Evidence::default();
            self.deferred.clear();
        }
    }

    /// A local node may lack items now: it loses what it had, and the others must push to it again before
    /// its blocks turn. A completed one that is down is deferred.
    pub(super) fn lose(&mut self, id: NodeId, loss: Loss) {
        let completed = self.verification.completed_node_ids.remove(&id);
        self.evidence.missed_node_ids.insert(id);
        let others = self.evidence.tables_done_node_ids.iter().copied().filter(|other| *other != id);
        let others: Vec<NodeId> = others.collect();
        self.evidence.tables_recheck_node_ids.extend(others);
        if loss != Loss::NoRoom {
            self.evidence.incarnations.remove(&id);
        }
        if self.verification.current_node_id != Some(id) {
            self.miss_in_stage();
        }
        let stage =
            (self.verification.current_node_id == Some(id)).then_some(self.evidence.node_stage).flatten();
        match (stage, loss) {
            (Some(_), Loss::Down) => self.defer(id, DeferReason::Down),
            // The stage is launched again. What it pushes is not touched by what it may lack itself.
            (Some(NodeStage::Tables), Loss::Restarted | Loss::OtherFileSystem) => {
                self.evidence.stage_launched_at = None;
                self.evidence.idle_since = None;
            }
            (Some(NodeStage::Tables), Loss::NoRoom) => self.evidence.idle_since = None,
            (Some(NodeStage::Blocks), _) => self.interrupt_blocks(id),
            (Some(NodeStage::Pause), _) => {
                self.clear_turn();
                self.evidence.tables_done_node_ids.remove(&id);
            }
            (None, _) => {
                self.evidence.tables_done_node_ids.remove(&id);
                if completed && loss == Loss::Down {
                    self.defer(id, DeferReason::Down);
                }
            }
        }
    }

    /// A restarted node is scanned again only after the others' tables turns; the launches
    /// that its blocks turn has used stay counted.
    pub(super) fn interrupt_blocks(&mut self, id: NodeId) {
        let used = self.evidence.launches.unwrap_or(0);
        self.clear_turn();
        self.evidence.tables_done_node_ids.remove(&id);
        if used > 0 {
            self.evidence.blocks_launches.insert(id, used);
        }
    }

    /// Two nodes that do not reach each other miss each other's writes without a word; what was pushed before does
    /// not cover it. What a node of another site misses is that site's own.
    fn take_broken_links(&mut self) {
        let (f, e) = (self.facts, &mut self.evidence);
        if f.unseen.is_empty() {
            return;
        }
        let ends = f.unseen.iter().flat_map(|(viewer, unseen)| [*viewer, *unseen]);
        e.missed_node_ids.extend(ends.filter(|id| f.local.contains(id)));
        e.tables_recheck_node_ids.extend(e.tables_done_node_ids.iter().copied());
        self.miss_in_stage();
    }

    /// A cut that no pass saw is like a broken link that one did. While somebody is down, that may be all there is to
    /// it; what is left of it shows when everybody is back.
    fn take_unseen_cuts(&mut self) {
        let f = self.facts;
        if !f.storage.iter().all(|id| f.up(*id)) {
            return;
        }
        for id in &f.local {
            let (Some(node), Some(then)) = (f.node(*id), self.evidence.incarnations.get_mut(id)) else {
                continue;
            };
            if !missed_items(then, &node.incarnation) {
                continue;
            }
            then.sync_errors = node.incarnation.sync_errors;
            self.evidence.missed_node_ids.insert(*id);
            self.evidence.tables_recheck_node_ids.extend(self.evidence.tables_done_node_ids.iter().copied());
            if self.verification.current_node_id != Some(*id) {
                self.miss_in_stage();
            }
        }
    }

    /// Sizes that drift are recorded anew before they have drifted as far as another file system would be, and not in
    /// every pass.
    fn follow_drift(&mut self) {
        for (id, then) in &mut self.evidence.incarnations {
            let Some(now) = self.facts.node(*id).map(|node| &node.incarnation) else { continue };
            for (then, now) in
                [(&mut then.data_total, now.data_total), (&mut then.metadata_total, now.metadata_total)]
            {
                if resized(*then, now, 2 * OTHER_SIZE) {
                    *then = now;
                }
            }
        }
    }

    /// The tables stage that runs may have missed somebody. It may be over, or paused, before the stage's own
    /// observations show it: a node that restarted between two passes is up in both.
    fn miss_in_stage(&mut self) {
        if self.evidence.node_stage == Some(NodeStage::Tables) && self.evidence.launches.unwrap_or(0) > 0 {
            self.evidence.peer_down_seen = Some(true);
        }
    }
}
