//! A member that is stopping or stopped, and when its disk may be touched.

use holdfast_crds::reports::conditions::OutOfServiceReason as Reason;
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase as Phase};

use super::end::{NEXT_STEPS, doubt, unconfirmed};
use super::restore::release;
use super::{
    Annotation, CONTESTED, Condition, HoldFacts, contested, deactivating, enter, others, terminating,
    unknown, unverified,
};

/// The evidence that the member is not out of service.
enum Alive {
    No,
    Started,
    Pod(String),
    Up,
}

fn alive(facts: &HoldFacts) -> Result<Alive, String> {
    if facts.state.as_ref().map_err(Clone::clone)?.switch.is_on() {
        return Ok(Alive::Started);
    }
    if let Some(pod) = facts.pods.as_ref().map_err(Clone::clone)?.first() {
        return Ok(Alive::Pod(pod.name.clone()));
    }
    facts.observed.clone()?;
    match facts.is_up {
        Some(false) => Ok(Alive::No),
        // Its Pod has terminated. A peer counts it as up only because of a stale connection.
        Some(true) if facts.is_silent => Ok(Alive::No),
        Some(true) => Ok(Alive::Up),
        None => Err("no node reported whether the member is up".to_owned()),
    }
}

/// H5: another client has started the member. Withdraws "safe", and counts the event. The preconditions are checked before it is
/// stopped again.
fn returned(facts: &HoldFacts, next: &mut NodeLocalService) -> Condition {
    let returns = next.activation_returns.unwrap_or(0).saturating_add(1);
    next.activation_returns = Some(returns);
    next.safe_since = None;
    next.termination_unconfirmed_since = None;
    doubt(next);
    enter(next, Phase::Deactivating, facts.now);
    if returns >= CONTESTED { contested(facts, returns) } else { deactivating(facts) }
}

/// H3: waits for evidence that the member's process has exited.
pub(super) fn confirm_end(facts: &HoldFacts, next: &mut NodeLocalService) -> Condition {
    if facts.request == Annotation::Absent {
        return release(facts, next);
    }
    let machine = match &facts.state {
        Ok(state) => &state.machine,
        Err(why) => return unknown(facts, why),
    };
    match alive(facts) {
        Err(why) if facts.pods.is_err() => unknown(facts, &why),
        Ok(Alive::Started) => returned(facts, next),
        // Only its kubelet completes the deletion of a Pod, which never happens while the machine is off.
        Ok(Alive::Pod(pod)) if !machine.ready && !machine.out_of_service => Condition::no(
            Reason::TerminationUnconfirmed,
            format!(
                "do not touch the disk of {}: Pod {pod} is terminating, but its Node is not Ready, so the \
                 process may still be running. To continue, {NEXT_STEPS}",
                facts.member
            ),
        ),
        // A forced deletion would remove the only evidence of its process.
        Ok(Alive::Pod(pod)) if facts.pods.iter().flatten().any(|pod| pod.overdue) => Condition::no(
            Reason::Terminating,
            format!(
                "do not touch the disk of {} yet: Pod {pod} should \
                 have terminated by now, and its process is probably hanging on the disk. Restart the \
                 machine. Do not force-delete the Pod",
                facts.member
            ),
        ),
        Ok(Alive::Pod(pod)) => Condition::no(
            Reason::Terminating,
            format!(
                "do not touch the disk of {} yet: Pod {pod} is \
                 terminating",
                facts.member
            ),
        ),
        rest => match (unconfirmed(facts, machine, next), rest) {
            (Some(reported), _) => reported,
            (None, Err(why)) => unknown(facts, &why),
            (None, Ok(Alive::No)) => {
                enter(next, Phase::OutOfService, facts.now);
                off(facts, next)
            }
            (None, Ok(_)) => Condition::no(
                Reason::Terminating,
                format!(
                    "do not touch the disk of {} yet: its Pod is \
                     gone, but other nodes still see it as up",
                    facts.member
                ),
            ),
        },
    }
}

fn safe(facts: &HoldFacts) -> Condition {
    let except = facts.shared_with.as_ref().map_or_else(String::new, |other| {
        format!("do not power off the machine or wipe a disk that it shares with {other}, which runs there too. Otherwise, ")
    });
    Condition::yes(
        Reason::SafeToService,
        format!(
            "{except}you may wipe or replace the disk of {}: its Pod is gone, {} and no node hears from it",
            facts.member,
            facts.words().stopped
        ),
    )
}

/// H4: the disk may be touched, as long as nothing contradicts it.
pub(super) fn holding(facts: &HoldFacts, next: &mut NodeLocalService) -> Condition {
    if facts.request == Annotation::Absent {
        return release(facts, next);
    }
    match alive(facts) {
        Ok(Alive::No) => {}
        Ok(Alive::Started) => return returned(facts, next),
        Ok(Alive::Pod(_) | Alive::Up) => {
            next.safe_since = None;
            enter(next, Phase::Terminating, facts.now);
            return terminating(facts);
        }
        Err(why) => {
            next.safe_since = None;
            return unknown(facts, &why);
        }
    }
    off(facts, next)
}

/// The member is stopped. Its disk may be touched as long as the others keep the site available (H8).
fn off(facts: &HoldFacts, next: &mut NodeLocalService) -> Condition {
    if facts.request == Annotation::Differs {
        // A client that waits for True would take it as the answer to the current annotation.
        next.safe_since = None;
        return Condition::no(
            Reason::Refused,
            format!(
                "V6 (one hold at a time): {} is still out of service, but the annotation requests \
                 something else. Set it back to {}, or remove it and wait until this member is InService",
                facts.member, facts.member
            ),
        );
    }
    if let Err(why) = &facts.kept {
        next.safe_since = None;
        return Condition::no(
            Reason::Refused,
            format!("do not touch the disk of {}, although it is out of service: {why}", facts.member),
        );
    }
    if let Err(why) = &facts.rest {
        next.safe_since = None;
        return Condition::no(
            Reason::QuorumLost,
            format!(
                "do not touch the disk of {}, because the site may need it: {} is out of service and \
                 {why}. If that lasts, fix the other members, or remove the annotation to bring this one back",
                facts.member, facts.member
            ),
        );
    }
    let unverified = next.unverified == Some(true);
    if unverified && let Some(reported) = unverified::stopped(facts, next) {
        return reported;
    }
    if next.proven.is_some_and(|proven| !proven || facts.one_copy) {
        next.safe_since = None;
        return Condition::no(
            Reason::NotProven,
            format!(
                "do not wipe the disk of {}: it may have the only copy of the newest objects, because \
                 consistencyMode dangerous acknowledges a write after one copy. The member is out of \
                 service, so you may work on the machine. Before you wipe the disk, remove the annotation, \
                 set spec.replication.consistencyMode to consistent, restart each member, run a new proof \
                 and hold this member again",
                facts.member
            ),
        );
    }
    if next.proven.is_none() && !unverified {
        next.safe_since = None;
        return Condition::no(
            Reason::NotProven,
            format!(
                "do not wipe any disk of {}: it is out of service without a proof, so its disks may have \
                 the only copy of some data. Put the correct disk back and remove the annotation or, if a \
                 disk is lost, replace the member's identity",
                facts.member
            ),
        );
    }
    if let Err(why) = others::may_lack(facts, next) {
        next.safe_since = None;
        return Condition::no(
            Reason::WaitingForCopies,
            format!("do not touch the disk of {}, although it is out of service: {why}", facts.member),
        );
    }
    next.safe_since.get_or_insert(facts.now);
    safe(facts)
}
