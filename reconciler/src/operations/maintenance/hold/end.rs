//! Decides whether the member's process has exited. A deleted Pod object does not prove that.

use holdfast_crds::reports::conditions::OutOfServiceReason as Reason;
use holdfast_crds::reports::status::NodeLocalService;

use super::{Condition, HoldFacts, MemberPod};
use crate::backend::{LiveState, Machine};

/// For how many seconds a Node must be Ready again before a Pod that vanished meanwhile counts as exited. A kubelet that returns
/// first reports its status, and then stops processes without a Pod within the grace period of 30 s.
const ENDED_FOR: i64 = 60;
/// How to confirm the exit of a process whose Node is not Ready.
pub(super) const NEXT_STEPS: &str = "bring the Node back to Ready, or make sure that the machine is off and then taint the Node with \
     node.kubernetes.io/out-of-service:NoExecute";

/// Clears the record of the process, because the member was not stopped or is back in service.
pub(super) fn forget(next: &mut NodeLocalService) {
    next.pod_uid = None;
    next.boot_id = None;
    next.process_ended_at = None;
}

/// The member was switched on again, so a new process may start, to which the record does not apply. If the last process was not
/// seen to exit, the boot ID stays on record, so that a reboot is still detected.
pub(super) fn doubt(next: &mut NodeLocalService) {
    if next.process_ended_at.is_some() {
        forget(next);
    }
    next.pod_uid = None;
}

/// H26: records the Node of a member that can move. When it has moved, the boot ID of the earlier Node must not be compared with
/// that of the new one, and only the process on the new one can have the member's volumes mounted.
pub(super) fn follow_machine(facts: &HoldFacts, next: &mut NodeLocalService) {
    let name = facts
        .state
        .as_ref()
        .ok()
        .and_then(|state| state.machine.name.as_ref())
        .filter(|_| facts.pods.is_ok());
    if let Some(name) = name.filter(|name| **name != next.kubernetes_node) {
        next.kubernetes_node.clone_from(name);
        forget(next);
    }
}

/// Records where the process runs, and when it was seen to exit: its kubelet reported that, or its machine has rebooted or is
/// declared off.
pub(super) fn watch(facts: &HoldFacts, next: &mut NodeLocalService) {
    let (Ok(LiveState { machine, .. }), Ok(pods)) = (&facts.state, &facts.pods) else { return };
    let has_rebooted = next.boot_id.is_some() && machine.boot_id.is_some() && next.boot_id != machine.boot_id;
    if facts.process_ended || has_rebooted || machine.out_of_service {
        next.process_ended_at.get_or_insert(facts.now);
    }
    let is_known = |pod: &MemberPod| next.pod_uid.as_ref() == Some(&pod.uid);
    if let Some(pod) = pods.iter().find(|pod| !(pod.gated || pod.deleting && is_known(pod))) {
        let one_may_be_left = !is_known(pod) && next.boot_id.is_some() && next.process_ended_at.is_none();
        next.process_ended_at = None;
        next.pod_uid = (!one_may_be_left).then(|| pod.uid.clone());
        if !one_may_be_left {
            next.boot_id.clone_from(&machine.boot_id);
        }
    }
}

/// Why the process may still run although its Pod is gone; `None` if it has exited.
///
/// A Pod that vanished while its Node was not Ready proves nothing. Its process may run until shortly after the Node is Ready
/// again. A process on a failed disk may hang indefinitely, whatever became of its Pod.
pub(super) fn unconfirmed(
    facts: &HoldFacts,
    machine: &Machine,
    next: &mut NodeLocalService,
) -> Option<Condition> {
    if next.process_ended_at.is_some() {
        next.termination_unconfirmed_since = None;
        return None;
    }
    let reported = |what: String| Some(Condition::no(Reason::TerminationUnconfirmed, what));
    if machine.is_deleted {
        next.termination_unconfirmed_since.get_or_insert(facts.now);
        return reported(format!(
            "do not wipe the old volumes of {}: its Node {} was deleted, so the operator cannot confirm that the process has \
             exited{}",
            facts.member,
            next.kubernetes_node,
            facts.words().if_node_deleted
        ));
    }
    if next.unverified == Some(true) {
        next.termination_unconfirmed_since.get_or_insert(facts.now);
        if next.boot_id.is_none() {
            next.boot_id.clone_from(&machine.boot_id);
        }
        let alternative = machine.name.as_ref().map_or("", |_| facts.words().without_restart);
        return reported(format!(
            "do not touch the disk of {}: its Pod is gone, but the operator did not see the process exit, \
             and it may be hanging on the disk of Node {}. Restart the machine (Garage stays stopped afterwards), or \
             make sure that the machine is off and then taint its Node with \
             node.kubernetes.io/out-of-service:NoExecute{alternative}",
            facts.member, next.kubernetes_node
        ));
    }
    if let Some(why) = facts.clock {
        return reported(format!(
            "do not touch the disk of {}: the operator cannot tell how long its Node has been Ready, \
             because {why}",
            facts.member
        ));
    }
    let ready_for = machine.ready_since.filter(|_| machine.ready).map(|since| facts.now.seconds_since(since));
    let ready = ready_for.is_some_and(|seconds| seconds >= ENDED_FOR);
    let confirmed = match next.termination_unconfirmed_since {
        None => ready,
        Some(gone) => ready && machine.heartbeat.is_some_and(|at| at > gone),
    };
    if confirmed {
        next.termination_unconfirmed_since = None;
        return None;
    }
    next.termination_unconfirmed_since.get_or_insert(facts.now);
    reported(if ready_for.is_some() {
        format!(
            "do not touch the disk of {} yet: its Node is Ready again, but Garage may still be running \
             there without a Pod. The operator waits one minute and then for the kubelet's next report",
            facts.member
        )
    } else {
        format!(
            "do not touch the disk of {}: its Pod disappeared while its Node was not Ready, so the process \
             may still be running. To continue, {NEXT_STEPS}",
            facts.member
        )
    })
}
