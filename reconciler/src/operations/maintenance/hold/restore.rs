//! The release of a hold: the member returns with the same identity or a different one.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::{OUT_OF_SERVICE, REPLACE_IDENTITY};
use holdfast_crds::reports::conditions::OutOfServiceReason as Reason;
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase as Phase};

use super::end::forget;
use super::{
    Annotation, Condition, HoldFacts, deactivating, enter, is_idle, may_stop_idle_member, stays, unverified,
};
use crate::act::Action;
use crate::backend::Start;

/// For how many seconds every node must see the returned identity up.
const BACK_FOR: i64 = 30;

/// The request was removed, so the member is started again.
pub(super) fn release(facts: &HoldFacts, next: &mut NodeLocalService) -> Condition {
    if next.safe_since.take().is_some() {
        // Any other identity that it had run with was seen down.
        next.returned_as = None;
    }
    next.termination_unconfirmed_since = None;
    next.returned_at = None;
    enter(next, Phase::Restoring, facts.now);
    starting(facts)
}

fn starting(facts: &HoldFacts) -> Condition {
    restoring(facts, &format!("the operator is {}", facts.words().starting))
}

pub(super) fn restoring(facts: &HoldFacts, what: &str) -> Condition {
    Condition::no(Reason::Restoring, format!("{} is returning to service: {what}", facts.member))
}

/// A new request waits until the member has returned. On a wrong or dead disk it never does, so such a member is stopped again if
/// the others keep the quorum. This excludes one that has run with its own identity since its release: it took writes, and only a
/// proof shows that the others have them.
pub(super) fn restore(
    facts: &HoldFacts,
    next: &mut NodeLocalService,
    actions: &mut Vec<Action>,
) -> Condition {
    let acknowledged = unverified::is_acknowledged(facts);
    if facts.request != Annotation::Matches || !(acknowledged || is_idle(facts)) {
        return bring_back(facts, next, actions);
    }
    // On a wrong disk it may be stopped anyway. Once it is stopped, the condition warns that its own disks are not safe to wipe.
    let stopped = if acknowledged {
        unverified::check_preconditions(facts).map_err(|(_, why)| why)
    } else if next.proven.is_none() && facts.other_identity.is_none() {
        let why = "it has been in service since its release, so a hold needs a new proof; if its disk is lost, \
             remove the annotation and replace its identity";
        Err(why.to_owned())
    } else {
        may_stop_idle_member(facts).map_err(|(_, why)| why)
    };
    if let Err(why) = stopped {
        let mut condition = bring_back(facts, next, actions);
        condition.message = format!("{}; {}", condition.message, stays(facts, &why));
        return condition;
    }
    next.unverified = acknowledged.then_some(true);
    next.activation_returns = Some(0);
    forget(next);
    next.returned_at = None;
    // It has missed all writes since its release, so its disk has none of them.
    next.missed_writes = facts.others.missed.as_ref().ok().copied();
    enter(next, Phase::Deactivating, facts.now);
    deactivating(facts)
}

/// H6, H7.
fn bring_back(facts: &HoldFacts, next: &mut NodeLocalService, actions: &mut Vec<Action>) -> Condition {
    let member = &facts.member;
    if let Err(why) = &facts.free {
        return restoring(facts, &format!("the operator takes no action while {why}"));
    }
    // The reason why it cannot be started says more than the fact that it is stopped.
    match facts.startable.as_ref().and(facts.state.as_ref()).map(|state| state.switch.start(facts.manages)) {
        Ok(Start::Done) => {}
        Ok(Start::Pending(start)) => {
            actions.extend(start);
            return starting(facts);
        }
        Ok(Start::Impossible(why)) => return restoring(facts, &why),
        Err(why) => return restoring(facts, why),
    }
    if let (Some(other), Some(recorded)) = (facts.other_identity, facts.identity.or(next.garage_node_id)) {
        next.returned_at = None;
        return Condition::no(
            Reason::DifferentIdentity,
            format!(
                "{member} came back with an identity ({}) that differs from its recorded one ({}), and the \
                 operator does not guess why. If you wiped or replaced its disk on purpose, set the \
                 annotation {REPLACE_IDENTITY}={member}/{recorded}. Otherwise, hold it again \
                 ({OUT_OF_SERVICE}={member}) and put the correct disk back",
                other.short(),
                recorded.short(),
            ),
        );
    }
    if let Err(why) = &facts.is_back {
        next.returned_at = None;
        return restoring(facts, why);
    }
    if let Some(why) = facts.clock {
        return restoring(facts, why);
    }
    // A time in the future means that the clock went back, so the wait starts again.
    let since = next.returned_at.filter(|since| *since <= facts.now).unwrap_or(facts.now);
    next.returned_at = Some(since);
    if facts.now.seconds_since(since) < BACK_FOR {
        return restoring(facts, "it is up, and must stay up for 30 s");
    }
    forget(next);
    next.activation_returns = None;
    next.returned_at = None;
    next.returned_as = None;
    next.proven = None;
    next.unverified = None;
    next.missed_writes = None;
    next.missed_at = None;
    enter(next, Phase::InService, facts.now);
    in_service(member)
}

/// The condition of a finished hold.
pub(crate) fn in_service(member: &MemberName) -> Condition {
    Condition::no(
        Reason::InService,
        format!("{member} is back in service with the same identity; request a proof before the next hold"),
    )
}
