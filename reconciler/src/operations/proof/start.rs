//! Baseline and start, and what a changed set of local nodes means.

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::requests::RequestToken;
use holdfast_crds::reports::status::{Evidence, Phase, Trigger, Verification};

use super::site::{Due, SiteRole};
use super::topology::{Difference, difference, of_the_full_operator};
use super::turns::Evaluation;

impl Evaluation<'_> {
    /// Records the baseline, starts a proof, or lets one go stale.
    pub(super) fn start(&mut self) {
        let hash = self.facts.topology_hash.clone();
        let version = hash.is_some().then_some(self.facts.core.layout.version);
        let is_of_another = self.verification.topology_hash.as_ref().is_some_and(|old| {
            Some(old) != hash.as_ref() && *old == of_the_full_operator(&self.facts.core.layout)
        });
        let changed = match (&self.verification.topology_hash, &hash) {
            // The first layout with storage roles becomes the baseline.
            (None, _) => None,
            _ if is_of_another => None,
            (Some(_), None) => Some(Difference::Nodes),
            (Some(old), Some(new)) => difference(old, new),
        };
        self.verification.topology_hash = hash;
        if changed.is_some() {
            (self.verification.was_whole, self.verification.others_were_whole) = (None, None);
        }
        self.track_maintenance();
        // A higher version with the same hash is only recorded.
        self.verification.layout_version = version;

        let (token, recorded) =
            (self.facts.site.token.as_deref(), self.verification.request_token.as_deref());
        let is_requested = token.is_some_and(|token| RequestToken::is_new(token, recorded));
        // A token that a manifest has brought back starts nothing, but is recorded, because health checks compare the two.
        if let Some(token) = token.filter(|token| Some(token.trim()) != recorded.map(str::trim)) {
            self.verification.request_token = Some(token.to_owned());
        }
        if is_requested {
            self.restart(Trigger::Requested);
        } else if self.is_required_by_removal(changed.is_some()) {
            self.restart(Trigger::NodeChanged);
        } else if let Some(due) = self.open_due() {
            self.restart(due.trigger);
        } else if is_of_another {
            match self.verification.trigger.filter(|_| self.verification.phase.is_active()) {
                // The proof was requested from the other operator, which did not finish it.
                Some(trigger) => self.restart(trigger),
                None => self.stop(
                    "another operator ran the last proof and did not record which processes it covered",
                ),
            }
        } else if let Some(difference) = changed {
            if self.facts.topology_hash.is_some() && self.may_start_automatically() {
                self.restart(match difference {
                    Difference::Nodes => Trigger::NodeChanged,
                    Difference::Roles => Trigger::LayoutChanged,
                });
            } else {
                self.stop("the layout changed after the last proof");
            }
        } else if self.evidence.unrecognized {
            // An unrecognized shape restarts the proof; a finished one proves nothing any more.
            match (self.verification.phase, self.verification.trigger.filter(|_| !self.was_true())) {
                (Phase::Idle, _) => self.evidence = Evidence::default(),
                (_, None) => {
                    self.stop("the evidence of the last proof cannot be read");
                }
                (_, Some(trigger)) => {
                    self.restart(trigger);
                    // The last launched repair may not be visible yet.
                    self.notes.waits_for = Some(
                        "the next reconciliation, because the proof's evidence cannot be read and the \
                         proof restarts"
                            .to_owned(),
                    );
                }
            }
        }
        if self.verification.without_node_id != self.facts.without {
            self.leave_out();
        }
        self.follow_local_nodes();
    }

    /// Whether a removal waits for a proof that is neither running nor finished (D8).
    fn is_required_by_removal(&self, layout_changed: bool) -> bool {
        let v = &self.verification;
        self.facts.site.needed_since.is_some_and(|since| {
            layout_changed || v.phase == Phase::Idle || v.started_at.is_none_or(|started| started < since)
        })
    }

    /// The due proof that has not started yet. One that started before its time would be restarted in every reconcile.
    fn open_due(&self) -> Option<Due> {
        self.facts.site.due.filter(|due| due.since <= self.now && due.is_open(Some(&self.verification)))
    }

    /// Maintenance may change a disk's contents, which only a new proof of all nodes can verify. Until then, the peers of
    /// the first maintained member count as complete, but those of a second one do not.
    fn track_maintenance(&mut self) {
        if let Some(serviced) = self.facts.site.serviced {
            self.doubt_only(serviced);
        }
    }

    /// Records that this node's disk may have changed since the last proof of all nodes, and whether it is the only one.
    pub(super) fn doubt_only(&mut self, node: NodeId) {
        let v = &mut self.verification;
        let was_whole = v.was_whole.take();
        if v.serviced_node_id != Some(node) || was_whole.is_some() {
            (v.serviced_node_id, v.others_were_whole) = (Some(node), was_whole);
        }
    }

    /// Handles a member that went out of service or returned since the last reconcile. The existing evidence covers a
    /// different set of nodes.
    fn leave_out(&mut self) {
        let (before, now) = (self.verification.without_node_id, self.facts.without);
        self.verification.without_node_id = now;
        if self.verification.phase == Phase::Idle {
            return;
        }
        let finished = self.was_true() || self.verification.others_verified_at.is_some();
        if let Some(trigger) = self.verification.trigger.filter(|_| !finished) {
            // The request is still open, so the proof restarts with the current nodes.
            self.restart(trigger);
        } else {
            let why = |id: NodeId, what: &str| format!("storage node {} {what} the last proof", id.short());
            let why = match (now, before) {
                (Some(out), _) => why(out, "was down after"),
                (None, Some(back)) => why(back, "was left out of"),
                (None, None) => return,
            };
            self.stop(&why);
            self.notes.outage = true;
        }
        self.verification.others_verified_at = None;
    }

    /// Only with the flag on, never on a Follower, and in a federation only on the Writer.
    fn may_start_automatically(&self) -> bool {
        let role = self.facts.site.site_role;
        self.facts.site.on_topology_change
            && role != SiteRole::Follower
            && (!self.facts.federated || role == SiteRole::Writer)
    }

    /// Starts a proof from scratch. Keeps `verifiedAt`, the token and the baseline.
    pub(super) fn restart(&mut self, trigger: Trigger) {
        self.verification = Verification {
            phase: Phase::Pending,
            trigger: Some(trigger),
            started_at: Some(self.now),
            phase_started_at: Some(self.now),
            verified_at: self.verification.verified_at,
            layout_version: self.verification.layout_version,
            topology_hash: self.verification.topology_hash.take(),
            request_token: self.verification.request_token.take(),
            without_node_id: self.facts.without,
            was_whole: self.verification.was_whole,
            serviced_node_id: self.verification.serviced_node_id,
            others_were_whole: self.verification.others_were_whole,
            ..Verification::default()
        };
        self.evidence = Evidence::default();
        self.deferred.clear();
    }

    /// Discards a proof that no longer applies to this layout, with its evidence and lists.
    pub(super) fn stop(&mut self, why: &str) {
        if self.verification.phase != Phase::Idle || self.verification.verified_at.is_some() {
            self.notes.idle_because = Some(why.to_owned());
        }
        self.enter(Phase::Idle);
        self.clear_turn();
        self.verification.completed_node_ids.clear();
        self.verification.expired = None;
        self.evidence = Evidence::default();
        self.deferred.clear();
    }

    /// A node that is no longer local leaves all lists; one that became local was not proven.
    fn follow_local_nodes(&mut self) {
        let local = &self.facts.local;
        if self.verification.current_node_id.is_some_and(|id| !local.contains(&id)) {
            self.clear_turn();
        }
        let storage = &self.facts.storage;
        self.deferred.retain(|id, _| local.contains(id));
        Self::keep_local(local, &mut self.verification.completed_node_ids);
        Self::keep_local(local, &mut self.evidence.tables_done_node_ids);
        Self::keep_local(local, &mut self.evidence.tables_recheck_node_ids);
        Self::keep_local(local, &mut self.evidence.missed_node_ids);
        self.evidence.blocks_launches.retain(|id, _| local.contains(id));
        self.evidence.incarnations.retain(|id, _| storage.contains(id));
        let proven = local.iter().all(|id| {
            self.verification.completed_node_ids.contains(id) && self.evidence.incarnations.contains_key(id)
        });
        if self.was_true() && (local.is_empty() || !proven) {
            self.stop("the storage nodes of this site changed after the last proof");
        }
    }
}
