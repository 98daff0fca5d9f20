//! The scans of an unfinished proof expire (P40). Only a scan finds a block file that vanished, so an old one says little.

use holdfast_crds::reports::status::{NodeStage, Phase, Redundancy, Time, Trigger};

use super::turns::Evaluation;

/// Seconds without progress after which a proof starts again. Its total duration has no limit.
pub(crate) const EXPIRES_AFTER: i64 = 24 * 3600;

/// Whether an unfinished proof has scans, and has made no progress for too long to rely on them.
pub fn has_expired(status: &Redundancy, now: Time) -> bool {
    let Some(v) = &status.verification else { return false };
    let was_completed =
        v.others_verified_at.is_some() || v.verified_at.is_some_and(|at| Some(at) > v.started_at);
    if was_completed || !(v.phase.is_active() || v.phase == Phase::Partial) {
        return false;
    }
    let scanning =
        v.evidence.as_ref().is_some_and(|e| e.node_stage == Some(NodeStage::Blocks) && e.launches > Some(0));
    // On a busy site queues shrink all the time, which is no progress of a proof that waits for a node.
    let progress = status.last_progress_at.filter(|_| v.phase != Phase::Partial);
    let idle = progress.max(v.phase_started_at).is_some_and(|at| now.seconds_since(at) > EXPIRES_AFTER);
    v.expired == Some(true) || idle && (scanning || !v.completed_node_ids.is_empty())
}

impl Evaluation<'_> {
    /// Records the expiry before this reconcile's own progress hides it.
    pub(super) fn note_expiry(&mut self, previous: Option<&Redundancy>) {
        if self.facts.site.clock.is_some() {
            return;
        }
        let paused =
            self.facts.site.condition.as_ref().filter(|c| c.status == "Unknown").and_then(|c| c.since);
        let paused_long = paused.is_some_and(|since| self.now.seconds_since(since) > EXPIRES_AFTER)
            && self.verification.phase.is_active()
            && !self.was_true()
            && !self.verification.completed_node_ids.is_empty();
        if paused_long || previous.is_some_and(|status| has_expired(status, self.now)) {
            self.verification.expired = Some(true);
        }
    }

    /// Starts an expired proof again. It is called only where the proof could continue, so one that is stuck launches nothing.
    pub(super) fn restart_if_expired(&mut self) -> bool {
        let expired = self.verification.expired == Some(true);
        if expired {
            self.restart(self.verification.trigger.unwrap_or(Trigger::Requested));
        }
        expired
    }
}
