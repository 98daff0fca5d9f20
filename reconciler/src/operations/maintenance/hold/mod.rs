//! Takes one member out of service and brings it back. Pure. The rules H1 to H19 are in `docs/src/internals/rules/hold.md`.
//!
//! Each reconciliation decides from its observation and from `status.nodeLocalService`. A phase is written before the
//! action that it announces, and the action runs in a later reconciliation, on fresh facts. A process that is killed
//! between two writes therefore resumes, and a precondition that has failed in the meantime still blocks the action.

use std::time::Duration;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::REPLACE_IDENTITY;
use holdfast_crds::reports::conditions::{self, OutOfServiceReason as Reason};
use holdfast_crds::reports::status::{NodeLocalService, ServiceOperation, ServicePhase as Phase, Time};

use crate::act::{Action, Kind, Target};
use crate::backend::Switch;
use crate::operations::maintenance::Check;

mod cordon;
mod end;
mod inputs;
mod off;
mod others;
mod restore;
#[cfg(test)]
mod tests;
mod unverified;

pub(crate) use inputs::MemberPod;
pub(crate) use inputs::{Annotation, HoldFacts};

use off::{confirm_end, holding};
pub(crate) use others::Others;
pub(crate) use restore::in_service;
use restore::{release, restore, restoring};

/// After another client has started the member this many times, the reason is `ActivationContested`. Twice is no accident.
const CONTESTED: i32 = 2;

/// For how many seconds a hold waits until the member's clients are sent elsewhere.
const CLIENTS_LEAVE: i64 = 30;

/// `NodeLocalOutOfService`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct HoldStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// `NodeLocalOutOfService`; `None` removes it.
    pub condition: Option<Condition>,
    /// To be performed after the status write has succeeded.
    pub actions: Vec<Action>,
    /// The latest time for the next reconcile.
    pub wake_after: Option<Duration>,
}

/// A new hold, before anything was done.
pub(crate) fn begin(member: &MemberName, now: Time) -> NodeLocalService {
    let (garage_node, pool, kubernetes_node) = member.to_record();
    NodeLocalService {
        pool,
        kubernetes_node,
        garage_node,
        operation: ServiceOperation::OutOfService,
        phase: Phase::Waiting,
        garage_node_id: None,
        pod_uid: None,
        started_at: Some(now),
        phase_started_at: Some(now),
        safe_since: None,
        termination_unconfirmed_since: None,
        activation_returns: None,
        activation_seen: None,
        returned_at: None,
        returned_as: None,
        proven: None,
        unverified: None,
        process_ended_at: None,
        boot_id: None,
        missed_writes: None,
        missed_at: None,
        replacement: None,
        successor_node: None,
    }
}

/// Plans one reconcile of a hold.
pub(crate) fn plan(facts: &HoldFacts, previous: &NodeLocalService) -> HoldStep {
    let mut next = previous.clone();
    // Once the Pod is gone, nothing reports that identity, although its process may still run.
    next.returned_as = facts.other_identity.or(next.returned_as);
    end::follow_machine(facts, &mut next);
    if served_since_its_proof(facts, previous) {
        next.proven = None;
    }
    if matches!(previous.phase, Phase::Deactivating | Phase::Terminating | Phase::OutOfService) {
        end::watch(facts, &mut next);
        others::watch(facts, &mut next);
    }
    let mut actions = Vec::new();
    let condition = match previous.phase {
        Phase::Deactivating => deactivate(facts, &mut next, &mut actions),
        Phase::Terminating => Some(confirm_end(facts, &mut next)),
        Phase::OutOfService => Some(holding(facts, &mut next)),
        Phase::Restoring => Some(restore(facts, &mut next, &mut actions)),
        Phase::InService => Some(in_service(&facts.member)),
        _ => gate(facts, &mut next),
    };
    if previous.phase == Phase::Terminating && next.phase == Phase::Terminating && facts.free.is_ok() {
        actions.extend(never_ran(facts));
    }
    let Some(mut condition) = condition else {
        return HoldStep { service: None, condition: None, actions: Vec::new(), wake_after: None };
    };
    cordon::warn(facts, next.phase, &mut condition);
    let requeue = if next.phase == previous.phase { 10 } else { 2 };
    let wake_after = (next.phase != Phase::InService).then_some(Duration::from_secs(requeue));
    HoldStep { service: Some(next), condition: Some(condition), actions, wake_after }
}

/// Whether this member took writes that its proof does not cover. It did not while a hold begins, because the others were just
/// checked. Nor did it after an external start while the others are healthy, because they get the same writes.
fn served_since_its_proof(facts: &HoldFacts, previous: &NodeLocalService) -> bool {
    let counts = match previous.phase {
        Phase::Waiting | Phase::Restoring => true,
        Phase::Deactivating => match previous.activation_returns {
            None => false,
            Some(0) => true,
            Some(_) => facts.rest.is_err(),
        },
        _ => false,
    };
    counts && facts.own_served
}

/// Deletes Pods that were created while the member was switched on again and never ran. A gated one would stay indefinitely.
fn never_ran(facts: &HoldFacts) -> impl Iterator<Item = Action> {
    facts.pods.iter().flatten().filter(|pod| pod.gated).map(|pod| Action::Delete {
        target: Target::namespaced(Kind::Pod, &facts.namespace, &pod.name),
        uid: pod.uid.clone(),
        dry_run: false,
    })
}

fn enter(maintenance: &mut NodeLocalService, phase: Phase, now: Time) {
    if maintenance.phase != phase {
        maintenance.phase = phase;
        maintenance.phase_started_at = Some(now);
    }
}

/// H1, in the order in which an administrator can fix them. The proof is late, because each problem before it invalidates or blocks
/// it. The site asks for the turn only when nothing else is missing.
fn check_preconditions(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    let named = |checked: &Check, reason| checked.clone().map_err(|why| (reason, why));
    named(&facts.kept, Reason::Refused)?;
    named(&facts.allowed, Reason::Refused)?;
    named(&facts.free, Reason::WaitingForLayout)?;
    named(&facts.observed, Reason::WaitingForHealth)?;
    named(&facts.health, Reason::WaitingForHealth)?;
    named(&facts.layout, Reason::WaitingForLayout)?;
    named(&facts.members, Reason::WaitingForMembers)?;
    named(&facts.free_space, Reason::WaitingForRoom)?;
    cordon::check(facts)?;
    named(&facts.proof, Reason::WaitingForProof)?;
    named(&facts.turn, Reason::WaitingForTurn)
}

fn waits(facts: &HoldFacts, reason: Reason, why: &str) -> Condition {
    Condition::no(
        reason,
        format!("do not touch the disk of {}, which is not out of service yet: {why}", facts.member),
    )
}

/// Changes nothing until all preconditions hold, and then records the intent first.
fn gate(facts: &HoldFacts, next: &mut NodeLocalService) -> Option<Condition> {
    if facts.request == Annotation::Absent {
        return None;
    }
    let switch = facts.state.as_ref().ok().map(|state| &state.switch).filter(|switch| switch.exists());
    if switch.is_some_and(Switch::is_on) {
        next.activation_seen = Some(true);
    }
    // A process on the wrong disk serves no data, and may be stopped so that the right disk can be installed.
    let on_wrong_disk = facts.other_identity.is_some() && may_stop_idle_member(facts).is_ok();
    let checked = serves_as_another(facts).map_or_else(|| check_preconditions(facts), Err);
    let is_proven = checked.is_ok();
    let is_unverified =
        !is_proven && serves_as_another(facts).is_none() && unverified::is_acknowledged(facts);
    let open = match checked {
        Err((Reason::Refused, why)) => Err((Reason::Refused, why)),
        _ if is_unverified => unverified::check_preconditions(facts),
        // A hold whose record was lost may have stopped it, and someone may be working on its disk (H10).
        _ if switch.is_some() && next.activation_seen.is_none() => {
            let stopped = facts.words().already_stopped;
            let why = format!(
                "{stopped} while the annotation is set: remove the annotation to bring the member back"
            );
            Err((Reason::WaitingForMembers, why))
        }
        Err(_) if on_wrong_disk => Ok(()),
        checked => checked,
    };
    if let Err((reason, why)) = open {
        enter(next, Phase::Waiting, facts.now);
        return Some(match reason {
            Reason::Refused => Condition::no(reason, why),
            reason => waits(facts, reason, &(why + &unverified::next_step(facts))),
        });
    }
    let pods = match &facts.pods {
        Ok(pods) => pods,
        Err(why) => return Some(waits(facts, Reason::WaitingForMembers, why)),
    };
    let pod = match pods.as_slice() {
        [pod] => Some(Some(pod)),
        // It may have gone before anybody asked.
        [] if is_unverified => Some(None),
        _ => None,
    };
    let (Some(pod), Some(identity)) = (pod, facts.identity) else {
        let why = format!(
            "it has {} Pods and its identity is {}; wait until it runs as one Pod with a known identity",
            pods.len(),
            facts.identity.map_or_else(|| "unknown".to_owned(), |id| id.short()),
        );
        return Some(waits(facts, Reason::WaitingForMembers, &why));
    };
    if let Err(why) = &facts.state {
        return Some(waits(facts, Reason::WaitingForMembers, why));
    }
    next.garage_node_id = Some(identity);
    next.pod_uid = pod.filter(|pod| !pod.gated).map(|pod| pod.uid.clone());
    next.boot_id = facts.state.as_ref().ok().and_then(|state| state.machine.boot_id.clone());
    next.process_ended_at = None;
    next.unverified = is_unverified.then_some(true);
    next.proven = match (is_proven, is_unverified) {
        (true, _) => Some(!facts.one_copy),
        (false, true) => None,
        (false, false) => next.proven,
    };
    next.activation_returns = on_wrong_disk.then_some(0);
    next.missed_writes = facts.others.missed.as_ref().ok().copied();
    next.missed_at = None;
    enter(next, Phase::Deactivating, facts.now);
    Some(deactivating(facts))
}

fn deactivating(facts: &HoldFacts) -> Condition {
    Condition::no(
        Reason::Deactivating,
        format!("do not touch the disk of {} yet: the operator is {}", facts.member, facts.words().stopping),
    )
}

/// H2: stops the member, after checking the preconditions again. Kubernetes then ends its Pod.
fn deactivate(
    facts: &HoldFacts,
    next: &mut NodeLocalService,
    actions: &mut Vec<Action>,
) -> Option<Condition> {
    let switch = match &facts.state {
        Ok(state) => &state.switch,
        Err(why) => return Some(unknown(facts, why)),
    };
    if !switch.is_on() {
        // Whoever switched it off, its Pod terminates now.
        if facts.request == Annotation::Absent {
            return Some(release(facts, next));
        }
        enter(next, Phase::Terminating, facts.now);
        return Some(terminating(facts));
    }
    let returns = next.activation_returns;
    if facts.request != Annotation::Matches && returns.is_none() {
        // The member is still switched on, so there is nothing to undo.
        return None;
    }
    if facts.request == Annotation::Absent {
        return Some(release(facts, next));
    }
    // The proof is invalid once the member was down, so a member that was started again is stopped without one.
    let open = match returns {
        None | Some(0) if next.unverified == Some(true) => unverified::check_preconditions(facts),
        None => check_preconditions(facts),
        Some(0) => may_stop_idle_member(facts),
        Some(_) => may_stop_again(facts),
    };
    if let Err((reason, why)) = open {
        return Some(match returns {
            None => {
                // Nothing was changed yet.
                next.garage_node_id = None;
                end::forget(next);
                next.proven = None;
                next.unverified = None;
                enter(next, Phase::Waiting, facts.now);
                match reason {
                    Reason::Refused => Condition::no(reason, why),
                    reason => waits(facts, reason, &why),
                }
            }
            Some(0) => {
                enter(next, Phase::Restoring, facts.now);
                restoring(facts, &stays(facts, &why))
            }
            Some(_) => Condition::no(
                Reason::ActivationContested,
                format!(
                    "do not touch the disk of {}: another client {}, and the operator {} because {why}",
                    facts.member,
                    facts.words().started_by_another,
                    facts.words().leaves
                ),
            ),
        });
    }
    // Its clients are sent elsewhere first, because a terminating process does not answer them.
    let since = next.phase_started_at.map_or(0, |since| facts.now.seconds_since(since));
    if facts.has_clients && since < CLIENTS_LEAVE {
        return Some(deactivating(facts));
    }
    // N70: stopping a member that is down costs no availability, and one that another client has started cannot wait.
    if let Err(why) = &facts.evictions_blocked
        && returns.is_none()
        && !is_idle(facts)
    {
        return Some(if since < CLIENTS_LEAVE {
            deactivating(facts)
        } else {
            waits(facts, Reason::WaitingForMembers, why)
        });
    }
    actions.push(switch.stop());
    let returns = returns.unwrap_or(0);
    Some(if returns >= CONTESTED { contested(facts, returns) } else { deactivating(facts) })
}

/// H5: the preconditions for stopping a member that another client has started.
fn may_stop_again(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    if facts.request != Annotation::Matches {
        return Err((Reason::Refused, "the annotation no longer requests this hold".to_owned()));
    }
    let named = |checked: &Check| checked.clone().map_err(|why| (Reason::QuorumLost, why));
    named(&facts.free)?;
    named(&facts.observed)?;
    named(&facts.rest)?;
    cordon::check_unless_faulty(facts)
}

/// Whether the member serves no data: it is down, or its process runs on the wrong disk.
fn is_idle(facts: &HoldFacts) -> bool {
    (facts.other_identity.is_some() && !facts.other_serves) || facts.is_up == Some(false)
}

/// Another client gave the other identity a role, so it holds data like any member.
fn serves_as_another(facts: &HoldFacts) -> Option<(Reason, String)> {
    let (other, own) = (facts.other_identity.filter(|_| facts.other_serves)?, facts.identity?);
    let why = format!(
        "it is serving with an identity ({}) that differs from its recorded one ({}). Update the records \
         first: remove this annotation and set {REPLACE_IDENTITY}={}/{own}",
        other.short(),
        own.short(),
        facts.member,
    );
    Some((Reason::WaitingForMembers, why))
}

/// H9: the preconditions for stopping an idle member without a proof.
fn may_stop_idle_member(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    facts.allowed.clone().map_err(|why| (Reason::Refused, why))?;
    if !is_idle(facts) {
        return Err((Reason::WaitingForProof, "it is up again with its recorded identity".to_owned()));
    }
    may_stop_again(facts)
}

fn stays(facts: &HoldFacts, why: &str) -> String {
    format!("a new hold is requested, but {} because {why}", facts.words().stays)
}

fn contested(facts: &HoldFacts, returns: i32) -> Condition {
    Condition::no(
        Reason::ActivationContested,
        format!(
            "do not touch the disk of {}: another client {} {returns} times. The operator is {}. Find and stop that client",
            facts.member,
            facts.words().started_by_another,
            facts.words().stopping_again
        ),
    )
}

fn terminating(facts: &HoldFacts) -> Condition {
    Condition::no(
        Reason::Terminating,
        format!("do not touch the disk of {} yet: its Pod is terminating", facts.member),
    )
}

fn unknown(facts: &HoldFacts, why: &str) -> Condition {
    Condition::unknown(
        Reason::NotObserved,
        format!("do not touch the disk of {}, because its state is unknown: {why}", facts.member),
    )
}
