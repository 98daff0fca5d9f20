//! A cordon on another member's Node announces a reboot or a drain. With this member stopped, that would cost the site its quorum.

use holdfast_crds::reports::conditions::OutOfServiceReason as Reason;
use holdfast_crds::reports::status::ServicePhase as Phase;
use holdfast_crds::text::list;

use super::{Condition, HoldFacts, is_idle};

/// "Node a" or "Nodes a, b", with the verb that follows it; `None` if no other member's Node is cordoned.
fn nodes(facts: &HoldFacts) -> Option<(String, &'static str)> {
    const NAMED: usize = 4;
    let names = list::some_of(&facts.cordoned, NAMED);
    match facts.cordoned.len() {
        0 => None,
        1 => Some((format!("Node {names}"), "is")),
        _ => Some((format!("Nodes {names}"), "are")),
    }
}

/// H24: a member that serves is not stopped while another member's Node is cordoned.
pub(super) fn check(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    let Some((nodes, are)) = nodes(facts) else { return Ok(()) };
    Err((
        Reason::WaitingForMembers,
        format!(
            "{nodes} {are} cordoned, as before a reboot or a drain, and two members must not be down at once. Finish or cancel \
             that maintenance, then run `kubectl uncordon`; the hold continues automatically"
        ),
    ))
}

/// H25: a broken member does not count towards the quorum, so stopping it does not have to wait.
pub(super) fn check_unless_faulty(facts: &HoldFacts) -> Result<(), (Reason, String)> {
    if facts.fault.is_some() || is_idle(facts) { Ok(()) } else { check(facts) }
}

/// H25: once the member is stopped, or about to be, a cordon only adds a warning.
pub(super) fn warn(facts: &HoldFacts, phase: Phase, condition: &mut Condition) {
    let is_out = match phase {
        // The message of a hold that the cordon stops names the Node already.
        Phase::Deactivating => check_unless_faulty(facts).is_ok(),
        Phase::Terminating | Phase::OutOfService | Phase::Restoring => true,
        _ => false,
    };
    if let Some((nodes, are)) = nodes(facts).filter(|_| is_out) {
        condition.message = format!(
            "do not reboot or drain {nodes}, which {are} cordoned, until this member is back in service: the site may lose its \
             quorum; {}",
            condition.message
        );
    }
}
