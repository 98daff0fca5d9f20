//! A member that is broken itself: no proof of the site can end while it is there, so it is stopped on an exact
//! acknowledgement, and only what the others can vouch for is asked. What its disk holds is not known then.

use holdfast_crds::conditions::OutOfServiceReason as Reason;
use holdfast_crds::names::annotation::cluster::ACKNOWLEDGE_UNVERIFIED;
use holdfast_crds::status::NodeLocalService;

use super::{Condition, Facts, cordon};

/// Somebody has said that exactly this identity may be stopped without a proof.
pub(super) fn is_acknowledged(facts: &Facts) -> bool {
    facts.acknowledged.is_some() && facts.acknowledged == facts.identity
}

/// H19: the others alone, and nothing else is relaxed.
pub(super) fn judge(facts: &Facts) -> Result<(), (Reason, String)> {
    if !is_acknowledged(facts) {
        return Err((Reason::WaitingForProof, "the acknowledgement for it is gone".to_owned()));
    }
    let named = |judged: &Result<(), String>, reason| judged.clone().map_err(|why| (reason, why));
    named(&facts.kept, Reason::Refused)?;
    named(&facts.allowed, Reason::Refused)?;
    named(&facts.free, Reason::WaitingForLayout)?;
    named(&facts.observed, Reason::WaitingForHealth)?;
    named(&facts.members, Reason::WaitingForMembers)?;
    named(&facts.rest, Reason::WaitingForMembers)?;
    named(&facts.rest_layout, Reason::WaitingForLayout)?;
    named(&facts.room, Reason::WaitingForRoom)?;
    cordon::check_unless_broken(facts)
}

/// What a person can do where the member itself keeps its hold from beginning.
pub(super) fn way_out(facts: &Facts) -> String {
    match (&facts.broken, facts.identity) {
        (Some(why), Some(identity)) if !is_acknowledged(facts) => format!(
            "; {why}, and no proof can end with it: to stop it all the same run `kubectl holdfast hold --unverified`, or set \
             {ACKNOWLEDGE_UNVERIFIED}={identity} beside the hold",
        ),
        _ => String::new(),
    }
}

/// Its process has ended. `None`: the others miss nothing, so that its disk may be wiped. Else it may hold the only copy of
/// something.
pub(super) fn stopped(facts: &Facts, next: &mut NodeLocalService) -> Option<Condition> {
    let keep = match &facts.rest_proof {
        _ if facts.one_copy => "with consistencyMode dangerous its disk may hold the only copy of a write".to_owned(),
        Ok(true) => return None,
        Ok(false) => "the others have all that they know of; they were not all proven since one of them was last serviced or \
                      refilled, so this disk may know of more"
            .to_owned(),
        Err(why) => format!("it was stopped without a proof, so its disk may hold what is nowhere else; {why}"),
    };
    next.safe_since = None;
    Some(Condition::no(
        Reason::Stopped,
        format!(
            "{} is out of service: its process has ended, and nothing starts it before the annotation goes. {keep}. Until then \
             keep the disk as it is: mend the machine, or put a new disk in and keep the old one until the site is proven again",
            facts.pair
        ),
    ))
}
