//! Q6: what may go down now. The rollout, the budgets and `DisruptionAllowed` all take their answer from [`verdicts`].

use holdfast_crds::operations::operation::{Activity, Kind};

use super::{Condition, Reason};
use crate::site::members::obstacle::{Cause, Obstacle};

#[cfg(test)]
mod tests;

/// The state of the site.
#[derive(Debug, Clone, Default)]
pub(crate) struct Grounds<'a> {
    /// The answer of [`super::step`]. `None` for a cluster without storage of its own.
    pub(crate) nodes: Option<Condition>,
    /// N73: why a member would not start again.
    pub(crate) obstacle: Option<&'a Obstacle>,
    /// E5: why no majority of all roles would remain without a member.
    pub(crate) no_majority: Option<String>,
    /// N72, N176: why a whole Node cannot go down even if a single member can.
    pub(crate) shared_machine: Option<Condition>,
    /// N220: why an eviction fails whatever the site allows.
    pub(crate) budget_conflict: Option<Condition>,
    /// F15: why the federation lets no member of this site restart.
    pub(crate) lacks_turn: Option<String>,
    /// Why the clock cannot be trusted.
    pub(crate) clock: Option<&'a str>,
    /// The API server does not store the records.
    pub(crate) is_pruned: bool,
    /// `spec.storage.podDisruptionBudget` asks for a budget, which then keeps drains waiting even if the site needs every member.
    pub(crate) has_budget: bool,
    /// Why drains do not follow the verdict, as a remark.
    pub(crate) drain_note: &'a str,
}

/// What the operator has taken on. Part of it follows from [`Verdicts::restart`], which therefore does not depend on it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Commitments<'a> {
    /// The operations that are open after this reconcile.
    pub(crate) open: &'a [Activity],
    /// The operation whose proof an eviction would set back.
    pub(crate) awaits_proof: Option<Kind>,
    /// The member that the rollout restarts next. Reboot tools must see this before its Pod is deleted.
    pub(crate) restarts_next: Option<String>,
    /// F15: why the turn of the federation is not open to drains and reboots.
    pub(crate) closed_turn: Option<&'a Condition>,
    /// What a permission says about an open turn.
    pub(crate) turn_note: &'a str,
    /// The site has voted for the turn of another.
    pub(crate) has_voted: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Verdicts {
    pub(crate) restart: Restart,
    pub(crate) eviction: Eviction,
    /// Whether a whole machine may go down. This is `DisruptionAllowed`; `None` removes it.
    pub(crate) machine: Option<Condition>,
}

/// Whether the operator may restart a member.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Restart {
    /// Every member has caught up and would start again. The last restart has ended then, whatever keeps the next one waiting.
    pub(crate) is_whole: Result<(), String>,
    pub(crate) no_majority: Option<String>,
    pub(crate) lacks_turn: Option<String>,
    /// Apart from the turn, one member may go down.
    pub(crate) has_spare_member: bool,
}

/// Whether a member may be evicted. A budget evicts single members, so it does not ask which of them share a Node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Eviction {
    Allowed,
    /// The site cannot spare a member. Only a site that has a budget keeps the drain waiting.
    NoSpareMember,
    /// An operation keeps the drain waiting, on every site.
    Busy,
}

pub(crate) fn verdicts(grounds: &Grounds<'_>, commitments: &Commitments<'_>) -> Verdicts {
    // Each answer is stricter than the one before, and keeps its reason for a refusal.
    let whole = grounds.nodes.as_ref().map(|nodes| with_obstacle(nodes, grounds.obstacle));
    let spare = whole.clone().map(|it| unless(it, grounds.no_majority.clone().map(unmet)));
    let in_turn = spare.clone().map(|it| unless(it, commitments.closed_turn.cloned()));

    let restart = Restart {
        is_whole: match (grounds.clock, whole) {
            // How long ago a member was named is not known then.
            (Some(why), _) => Err(why.to_owned()),
            (None, Some(whole)) if whole.is_true() => Ok(()),
            (None, Some(whole)) => Err(whole.message),
            (None, None) => Err("the site has no storage of its own".to_owned()),
        },
        no_majority: grounds.no_majority.clone(),
        lacks_turn: grounds.lacks_turn.clone(),
        has_spare_member: spare.as_ref().is_some_and(Condition::is_true),
    };
    let is_busy = commitments.open.iter().any(Activity::blocks_evictions)
        || commitments.awaits_proof.is_some()
        || commitments.has_voted;
    let eviction = match &in_turn {
        _ if is_busy => Eviction::Busy,
        Some(it) if it.is_true() => Eviction::Allowed,
        _ => Eviction::NoSpareMember,
    };
    let machine = in_turn.map(|member| {
        if grounds.is_pruned {
            return Condition::unknown(Reason::NotObserved, PRUNED.to_owned());
        }
        let rollout =
            commitments.restarts_next.as_ref().map(|it| unmet(format!("the rollout restarts {it} next")));
        let answer =
            unless(with_remarks(member, grounds, commitments), grounds.shared_machine.clone().or(rollout));
        // These reasons promise that a drain will pass.
        let is_promise =
            answer.is_true() || matches!(answer.reason, Reason::CatchingUp | Reason::TurnNotRequested);
        grounds.budget_conflict.clone().filter(|_| is_promise).unwrap_or(answer)
    });
    Verdicts { restart, eviction, machine }
}

const PRUNED: &str = "the API server does not store the status fields that this condition needs; install the CRDs of this release";

const BLOCKED_DRAINS: &str = "; spec.storage.podDisruptionBudget therefore blocks every drain: delete the member's Pod when \
                              clients can tolerate an interruption, or remove that field";

fn unmet(why: String) -> Condition {
    Condition::no(Reason::PreconditionsNotMet, why)
}

fn unless(answer: Condition, refusal: Option<Condition>) -> Condition {
    refusal.filter(|_| answer.is_true()).unwrap_or(answer)
}

/// N73: the answer while a member would not start again. A deleted claim comes before every other reason, because it loses data.
fn with_obstacle(nodes: &Condition, obstacle: Option<&Obstacle>) -> Condition {
    let would_be_allowed = nodes.is_true() || nodes.reason == Reason::CatchingUp;
    let obstacle = obstacle.filter(|it| would_be_allowed || it.cause <= Cause::DeletedFiles);
    obstacle.map_or_else(|| nodes.clone(), |it| unmet(it.message.clone()))
}

/// Adds what an administrator who is about to drain a Node needs to know.
fn with_remarks(answer: Condition, grounds: &Grounds<'_>, commitments: &Commitments<'_>) -> Condition {
    let remark = match answer.reason {
        _ if answer.is_true() => commitments.turn_note,
        // That advice would interrupt the operation.
        _ if commitments.open.iter().any(Activity::blocks_evictions) => "",
        Reason::NoSpareNode if grounds.has_budget => BLOCKED_DRAINS,
        _ => "",
    };
    let proof = commitments.awaits_proof.map(|it| {
        format!("; evictions wait until the proof for {} has completed, or you cancel that", it.word())
    });
    Condition { message: answer.message + remark + grounds.drain_note + &proof.unwrap_or_default(), ..answer }
}
