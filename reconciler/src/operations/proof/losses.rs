//! Detects nodes that lost, or may have lost, items or blocks since their turn.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{DeferReason, Evidence, Incarnation, NodeStage, Phase, Verification};

use super::facts::NodeFacts;
use super::turns::Evaluation;
use crate::observe::evaluate::Room;

/// How a node may have lost something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    /// It is down.
    Down,
    /// It restarted between two reconciles: its Pod or restart count changed, or its worker IDs decreased.
    Restarted,
    /// It runs on a different file system.
    OtherFileSystem,
    /// It is missing writes because it has no free space.
    NoRoom,
    /// One of its volumes has failed.
    DiskFailed,
}

impl Loss {
    fn describe(self) -> &'static str {
        match self {
            Self::Down => "was down",
            Self::Restarted => "was restarted",
            Self::OtherFileSystem => "moved to another file system",
            Self::NoRoom => "ran out of free space",
            Self::DiskFailed => "had a disk failure",
        }
    }
}

/// Whether the size of a file system changed by more than `1 / parts`.
pub(crate) fn resized(then: Option<i64>, now: Option<i64>, parts: u64) -> bool {
    matches!((then, now), (Some(then), Some(now)) if then.abs_diff(now) > then.unsigned_abs() / parts)
}

/// A size change of up to `1 / OTHER_SIZE` does not indicate another file system. ZFS datasets share their pool's free
/// space, so writing to one shrinks the others, by a gigabyte per second or more.
pub(crate) const OTHER_SIZE: u64 = 20;

/// Whether the node has new table errors. Its syncs fail only if it reaches too few peers, and its own writes only if its
/// metadata disk is full.
fn missed_items(then: &Incarnation, now: &Incarnation) -> bool {
    matches!((then.sync_errors, now.sync_errors), (Some(then), Some(now)) if now > then)
}

/// What has changed since the end of the node's turn.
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
    node.disk_fault
        .map(|_| Loss::DiskFailed)
        .or_else(|| changed(then?, &node.incarnation))
        .or((node.room != Room::Enough).then_some(Loss::NoRoom))
}

/// Whether a proof was completed and is still valid, or will be after another quiet period.
pub(super) fn is_completed(v: &Verification) -> bool {
    v.phase == Phase::Verified
        || v.phase == Phase::Settling && v.verified_at.is_some_and(|at| Some(at) > v.started_at)
}

impl Evaluation<'_> {
    /// Discards evidence that is no longer valid. Runs in every reconcile, even while the proof is paused.
    pub(super) fn apply_losses(&mut self) {
        let was_completed = self.was_true();
        if was_completed {
            self.invalidate_if_lost();
        }
        let is_only_restarted = self.is_only_restarted();
        self.verification.ended_by_restart.take_if(|_| !is_only_restarted);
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
            Phase::Settling if was_completed => {}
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
                self.apply_broken_links();
                self.apply_unobserved_partitions();
                if self.verification.phase == Phase::Settling && !self.all_finished() {
                    self.drop_quiet_period();
                }
            }
        }
        self.apply_missed_writes(was_completed);
        if self.evidence.missed_writes_node_id.is_some()
            || self.facts.local_block_errors().blocks > 0
            || !self.all_finished()
        {
            self.verification.others_verified_at = None;
        }
        self.follow_drift();
    }

    /// P56: whether nothing is wrong with a local node, apart from a restart by the operator.
    fn is_only_restarted(&self) -> bool {
        let f = self.facts;
        let is_well = |node: &NodeFacts| {
            node.disk_fault.is_none()
                && if node.up {
                    !matches!(node.room, Room::None(_))
                } else {
                    f.site.is_restarting || node.young
                }
        };
        f.local.iter().all(|id| f.node(*id).is_some_and(is_well))
    }

    /// Whether a local node does not see a node of another site. That one may be running, and its writes then miss this site. Only
    /// its own counters show that, and they are not read here.
    pub(super) fn is_cut_off_from_another_site(&self) -> bool {
        let f = self.facts;
        f.remote().any(|id| !f.up(id) || f.unseen.iter().any(|(_, unseen)| *unseen == id))
    }

    /// Whether this proof was completed, and is True or waiting to become True again. It launches no more repairs.
    pub(super) fn was_true(&self) -> bool {
        is_completed(&self.verification)
    }

    /// A node that missed writes is incomplete. The sender reports this immediately, whereas block errors appear only two
    /// RPC timeouts later. A brief link failure needs no repair: Garage's periodic table sync delivers the missing items,
    /// and the quiet period waits for it.
    fn apply_missed_writes(&mut self, was_completed: bool) {
        if matches!(self.verification.phase, Phase::Idle | Phase::Pending) {
            return;
        }
        let more = |id: &NodeId| {
            let (then, now) =
                (self.missed_before.get(id), self.facts.node(*id).and_then(|n| n.missed_writes));
            matches!((then, now), (Some(then), Some(now)) if now > *then)
        };
        // A completed proof launches nothing, so no tables turn would repair a broken link.
        let cut = self
            .facts
            .unseen
            .iter()
            .map(|(_, unseen)| *unseen)
            .filter(|id| was_completed && self.facts.local.contains(id));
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

    /// Whether another node has a tables turn ahead, which will push the items that this one lacks.
    fn is_pushed_to(&self, id: NodeId) -> bool {
        let e = &self.evidence;
        let begun = |other| self.verification.current_node_id == Some(other) && e.launches.unwrap_or(0) > 0;
        self.facts.local.iter().any(|other| {
            let done = e.tables_done_node_ids.contains(other) || begun(*other);
            *other != id && (!done || e.tables_recheck_node_ids.contains(other))
        })
    }

    /// Invalidates a completed proof if a node may have lost data. The node's return does not start a new proof.
    fn invalidate_if_lost(&mut self) {
        let f = self.facts;
        // Being up is not enough: only a node's own report shows that it has no block errors.
        let mut silent = f.local.iter().find(|id| !f.reporting(**id));
        if self.verification.phase != Phase::Verified {
            // During a quiet period, a silent node restarts only that period.
            silent = None;
        } else if silent.is_none() {
            self.evidence.silent_since = None;
        } else if self.silent_for() < self.timings.silence {
            silent = None;
        }
        let invalidated = f.storage.iter().find_map(|id| {
            let node = f.node(*id)?;
            let why = if f.local.contains(id) {
                let then = self.evidence.incarnations.get(id);
                // In a federation, an outage of another site causes the same errors.
                let cut = then.is_some_and(|then| missed_items(then, &node.incarnation))
                    && f.remote().next().is_none();
                loss(node, then)
                    .map(Loss::describe)
                    .or(cut.then_some("missed writes (it was cut off from its peers or had no free space)"))
                    .or((silent == Some(id)).then_some("did not answer"))
            } else {
                // A remote node that is down does not invalidate the proof. One without free space misses writes without an
                // error.
                (node.up && node.room != Room::Enough).then_some(Loss::NoRoom.describe())
            };
            Some((*id, why?))
        });
        if let Some((id, why)) = invalidated {
            let is_planned = f.site.is_restarting && self.is_only_restarted();
            self.verification.ended_by_restart = is_planned.then_some(true);
            self.notes.idle_because = Some(if is_planned {
                "the operator has restarted members since the last proof".to_owned()
            } else {
                format!("storage node {} {why} after the last proof", id.short())
            });
            self.notes.outage = true;
            self.enter(Phase::Idle);
            self.clear_turn();
            self.evidence = Evidence::default();
            self.deferred.clear();
        }
    }

    /// Discards the progress of a local node that may now lack items. The others must push to it again before its blocks
    /// turn. A completed node that is down is deferred.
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
            // The stage is launched again. Items that the node may lack do not affect those that it pushes.
            (Some(NodeStage::Tables), Loss::Restarted | Loss::OtherFileSystem | Loss::DiskFailed) => {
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

    /// Two nodes that cannot reach each other silently miss each other's writes, which earlier pushes do not cover. Writes
    /// that a remote node misses are its own site's responsibility.
    fn apply_broken_links(&mut self) {
        let (f, e) = (self.facts, &mut self.evidence);
        if f.unseen.is_empty() {
            return;
        }
        let ends = f.unseen.iter().flat_map(|(viewer, unseen)| [*viewer, *unseen]);
        e.missed_node_ids.extend(ends.filter(|id| f.local.contains(id)));
        e.tables_recheck_node_ids.extend(e.tables_done_node_ids.iter().copied());
        self.miss_in_stage();
    }

    /// Treats a partition between two reconciles like an observed broken link. While a node is down, its outage may explain
    /// the errors, so they are evaluated once all nodes are back.
    fn apply_unobserved_partitions(&mut self) {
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

    /// Updates a recorded size before it drifts far enough to indicate another file system, but not in every reconcile.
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

    /// Records that the running tables stage may have missed a node. The stage's own observations may not show this before
    /// it ends or pauses: a node that restarted between two reconciles is up in both.
    fn miss_in_stage(&mut self) {
        if self.evidence.node_stage == Some(NodeStage::Tables) && self.evidence.launches.unwrap_or(0) > 0 {
            self.evidence.peer_down_seen = Some(true);
        }
    }
}
