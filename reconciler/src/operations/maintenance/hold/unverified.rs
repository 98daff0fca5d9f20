//! Holds a member that is itself broken. No proof of the site can complete with it, so it is stopped on an exact
//! acknowledgement and only the other members are checked. The contents of its disk are then unknown.

use holdfast_crds::names::annotation::cluster::ACKNOWLEDGE_UNVERIFIED;
use holdfast_crds::reports::conditions::OutOfServiceReason as Reason;
use holdfast_crds::reports::status::NodeLocalService;

use super::{Condition, HoldFacts, cordon};

/// Whether an administrator has acknowledged that exactly this identity may be stopped without a proof.
pub(super) fn is_acknowledged(facts: &HoldFacts) -> bool {
    facts.acknowledged.is_some() && facts.acknowledged == facts.identity
}

/// H19: checks only the other members, and relaxes nothing else.
pub(super) fn check_preconditions(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    if !is_acknowledged(facts) {
        return Err((Reason::WaitingForProof, "the acknowledgement for this member was removed".to_owned()));
    }
    let named = |checked: &Result<(), String>, reason| checked.clone().map_err(|why| (reason, why));
    named(&facts.kept, Reason::Refused)?;
    named(&facts.allowed, Reason::Refused)?;
    named(&facts.free, Reason::WaitingForLayout)?;
    named(&facts.observed, Reason::WaitingForHealth)?;
    named(&facts.members, Reason::WaitingForMembers)?;
    named(&facts.rest, Reason::WaitingForMembers)?;
    named(&facts.rest_layout, Reason::WaitingForLayout)?;
    named(&facts.free_space, Reason::WaitingForRoom)?;
    cordon::check_unless_faulty(facts)?;
    // F17: stopping a member that is down takes nothing from the other sites.
    if facts.is_up == Some(false) { Ok(()) } else { named(&facts.turn, Reason::WaitingForTurn) }
}

/// What an administrator can do if the member's own fault keeps its hold from beginning.
pub(super) fn next_step(facts: &HoldFacts) -> String {
    match (&facts.fault, facts.identity) {
        (Some(why), Some(identity)) if !is_acknowledged(facts) => format!(
            "; {why}, so no proof can complete. To stop it without a proof, run `kubectl holdfast hold \
             CLUSTER MEMBER --unverified`, or set {ACKNOWLEDGE_UNVERIFIED}={identity} in addition to the hold",
        ),
        _ => String::new(),
    }
}

/// The condition once its process has exited. `None` if the others have all data, so that its disk may be wiped.
pub(super) fn stopped(facts: &HoldFacts, next: &mut NodeLocalService) -> Option<Condition> {
    let keep = match &facts.rest_proof {
        _ if facts.one_copy => {
            "with consistencyMode dangerous, it may have the only copy of a write".to_owned()
        }
        Ok(true) => return None,
        Ok(false) => {
            "the other members have all the data that they know of, but no proof has covered every member \
             since one of them was last held or refilled, so this disk may have more"
                .to_owned()
        }
        Err(why) => format!(
            "the member was stopped without a proof, so the disk may have the only copy of some data; \
             {why}"
        ),
    };
    next.safe_since = None;
    Some(Condition::no(
        Reason::Stopped,
        format!(
            "do not wipe the disk of {}: {keep}. Garage has exited there and stays stopped until you \
             remove the annotation. You may repair the machine or install a new disk, but keep the old one \
             until a proof of the site completes",
            facts.member
        ),
    ))
}
