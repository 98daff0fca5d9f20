//! `ReplicationFactorRaised`.

use holdfast_crds::operations::factor::{FactorChange, FactorPhase as Phase};
use holdfast_crds::reports::conditions::{self, FactorReason as Reason};

use super::facts::Facts;

/// `ReplicationFactorRaised`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// X11: the seconds without progress after which a phase has stalled. A restart takes no longer on a large site.
const fn patience(phase: Phase, facts: &Facts<'_>) -> i64 {
    match phase {
        Phase::Restarting | Phase::Applying | Phase::Opening | Phase::RollingBack => {
            facts.timings.stalled / 3
        }
        _ => facts.timings.stalled,
    }
}

pub(super) fn has_stalled(change: &FactorChange, facts: &Facts<'_>) -> bool {
    change.phase.is_exclusive()
        && facts.now.seconds_since(change.progress_at) >= patience(change.phase, facts)
}

/// The condition of a recorded change. `waits_for` says what its phase waits for.
pub(super) fn of(change: &FactorChange, waits_for: &str, facts: &Facts<'_>) -> Condition {
    let FactorChange { from, to, phase, .. } = change;
    // N158: admission cannot warn of the members that the request itself creates.
    let nodes = facts.members.iter().flatten().filter_map(|member| member.node.as_deref());
    let note = holdfast_crds::storage::placement::shared_node(nodes).map_or_default(|why| format!("; {why}"));
    let (reason, state) = match phase {
        Phase::Completed => return Condition::yes(Reason::Completed, completed(change) + &note),
        Phase::RolledBack => {
            let message =
                format!("the change to factor {to} was withdrawn, and the members run with factor {from}");
            return Condition::no(Reason::RolledBack, message);
        }
        Phase::Waiting => (Reason::Waiting, "nothing was stopped"),
        Phase::Proving | Phase::Snapshotting => {
            (Reason::Preparing, "clients are served, and the change can be rolled back")
        }
        Phase::Restarting => {
            (Reason::ClosedToClients, "clients are not served, and the change can be rolled back")
        }
        Phase::Applying | Phase::Syncing | Phase::Copying => {
            (Reason::ClosedToClients, "clients are not served")
        }
        Phase::Opening => (Reason::ClosedToClients, "clients are served again as the members return"),
        Phase::Verifying => {
            (Reason::Verifying, "clients are served, but some objects may have only their old copies")
        }
        Phase::RollingBack => (Reason::RollingBack, "clients are served again as the members return"),
    };
    let message = format!("factor {from} to {to}, phase {phase} ({state}): {waits_for}{note}");
    if has_stalled(change, facts) {
        Condition::no(Reason::Stalled, format!("no progress since {}: {message}", change.progress_at))
    } else {
        Condition::no(reason, message)
    }
}

fn completed(change: &FactorChange) -> String {
    let FactorChange { from, to, .. } = change;
    if change.evidence.was_completed || change.opened_at.is_none() {
        return format!(
            "the site already had factor {to} when this GarageCluster was created, so the request does nothing; remove it from the manifest"
        );
    }
    let downtime =
        change.closed_at.zip(change.opened_at).map(|(closed, opened)| opened.seconds_since(closed));
    format!(
        "the factor was raised from {from} to {to}, and a proof found every new copy at {}{}",
        change.phase_started_at,
        downtime.map_or_default(|seconds| format!(". Clients were not served for {seconds} s"))
    )
}
