#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use holdfast_crds::reports::conditions::ConditionStatus;
use rstest::rstest;

use super::*;
use crate::backend::node_local::switch::ActivationLabel;
use crate::backend::{LiveState, Machine};

const OWN: &str = "3333333333333333333333333333333333333333333333333333333333333333";
const OTHER: &str = "c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3c3";

fn at(second: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + second).unwrap())
}

fn member_name() -> MemberName {
    MemberName::Pool { pool: "fast".parse().unwrap(), node: "kn-3".parse().unwrap() }
}

/// A whole site of three, the hold asked for, nothing done yet.
fn whole() -> HoldFacts {
    HoldFacts {
        now: at(0),
        clock: None,
        member: member_name(),
        namespace: "objects".to_owned(),
        request: Annotation::Matches,
        kept: Ok(()),
        acknowledged: None,
        allowed: Ok(()),
        free: Ok(()),
        observed: Ok(()),
        health: Ok(()),
        layout: Ok(()),
        rest_layout: Ok(()),
        members: Ok(()),
        cordoned: Vec::new(),
        free_space: Ok(()),
        proof: Ok(()),
        one_copy: false,
        rest: Ok(()),
        rest_proof: Err("no proof of the others".to_owned()),
        fault: None,
        others: Others { missed: Ok(7), lacks: None, made_up_after: 1400 },
        startable: Ok(()),
        manages: true,
        shared_with: None,
        state: Ok(LiveState {
            switch: Switch::Label(ActivationLabel {
                node: "kn-3".parse().unwrap(),
                uid: "node-uid".to_owned(),
                resource_version: "7".to_owned(),
                has_labels: true,
                key: "garage.rajsingh.info/gc-x".to_owned(),
                value: Some("token".to_owned()),
                token: Some("token".to_owned()),
            }),
            machine: Machine {
                ready: true,
                ready_since: Some(at(-1000)),
                heartbeat: Some(at(0)),
                ..Machine::default()
            },
        }),
        pods: Ok(vec![MemberPod {
            name: "pod-3".to_owned(),
            uid: "pod-uid".to_owned(),
            ..MemberPod::default()
        }]),
        process_ended: false,
        identity: Some(OWN.parse().unwrap()),
        is_up: Some(true),
        is_silent: false,
        own_served: true,
        is_back: Ok(()),
        other_identity: None,
        other_serves: false,
        evictions_blocked: Ok(()),
        turn: Ok(()),
        has_clients: false,
    }
}

fn machine(facts: &mut HoldFacts) -> &mut Machine {
    &mut facts.state.as_mut().unwrap().machine
}

fn label(facts: &mut HoldFacts) -> &mut ActivationLabel {
    let Switch::Label(label) = &mut facts.state.as_mut().unwrap().switch else { panic!("not in a pool") };
    label
}

/// The member is off: no label, no Pod, not up.
fn off() -> HoldFacts {
    let mut facts = whole();
    label(&mut facts).value = None;
    facts.pods = Ok(Vec::new());
    (facts.is_up, facts.own_served) = (Some(false), false);
    facts
}

fn in_phase(phase: Phase) -> NodeLocalService {
    let mut maintenance = begin(&member_name(), at(-100));
    maintenance.phase = phase;
    maintenance.garage_node_id = Some(OWN.parse().unwrap());
    maintenance.pod_uid = Some("pod-uid".to_owned());
    maintenance.proven = Some(true);
    maintenance.missed_writes = Some(7);
    maintenance
}

fn reason(step: &HoldStep) -> Reason {
    step.condition.as_ref().unwrap().reason
}

fn phase(step: &HoldStep) -> Phase {
    step.service.as_ref().unwrap().phase
}

fn removes_only_the_label(actions: &[Action]) -> bool {
    let [Action::Patch { target, status: false, patch, dry_run: false }] = actions else { return false };
    let text = serde_json::to_string(patch).unwrap();
    *target == Target::node("kn-3")
        && text.matches("\"remove\"").count() == 1
        && text.contains(r#"{"op":"remove","path":"/metadata/labels/garage.rajsingh.info~1gc-x"}"#)
        && text
            .contains(r#"{"op":"test","path":"/metadata/labels/garage.rajsingh.info~1gc-x","value":"token"}"#)
        && !text.contains("\"add\"")
        && !text.contains("\"replace\"")
}

type Break = fn(&mut HoldFacts);

#[rstest]
#[case::flux_ends_it_soon(|f: &mut HoldFacts| f.kept = Err("Flux".into()), Reason::Refused)]
#[case::a_rule_of_admission(|f: &mut HoldFacts| f.allowed = Err("V9".into()), Reason::Refused)]
#[case::external_operation(|f: &mut HoldFacts| f.free = Err("a drain".into()), Reason::WaitingForLayout)]
#[case::garage_is_silent(|f: &mut HoldFacts| f.observed = Err("silent".into()), Reason::WaitingForHealth)]
#[case::health(|f: &mut HoldFacts| f.health = Err("240 of 256".into()), Reason::WaitingForHealth)]
#[case::layout(|f: &mut HoldFacts| f.layout = Err("draining".into()), Reason::WaitingForLayout)]
#[case::members(|f: &mut HoldFacts| f.members = Err("fast/kn-2".into()), Reason::WaitingForMembers)]
#[case::free_space(|f: &mut HoldFacts| f.free_space = Err("no free space".into()), Reason::WaitingForRoom)]
#[case::proof(|f: &mut HoldFacts| f.proof = Err("not proven".into()), Reason::WaitingForProof)]
#[case::no_pod(|f: &mut HoldFacts| f.pods = Ok(Vec::new()), Reason::WaitingForMembers)]
#[case::unread_pods(|f: &mut HoldFacts| f.pods = Err("unread".into()), Reason::WaitingForMembers)]
#[case::unread_node(|f: &mut HoldFacts| f.state = Err("unread".into()), Reason::WaitingForMembers)]
#[case::no_identity(|f: &mut HoldFacts| f.identity = None, Reason::WaitingForMembers)]
fn each_precondition_that_fails_waits_with_its_own_reason_and_goes_on_when_it_is_fixed(
    #[case] inject: Break,
    #[case] expected: Reason,
) {
    let mut facts = whole();
    inject(&mut facts);
    let waiting = plan(&facts, &begin(&member_name(), at(-5)));
    assert_eq!((reason(&waiting), phase(&waiting)), (expected, Phase::Waiting));
    assert_eq!(waiting.actions, []);
    assert_eq!(waiting.condition.as_ref().unwrap().status, ConditionStatus::False);
    // The same input gives the same status, so the next reconcile writes nothing.
    assert_eq!(plan(&facts, waiting.service.as_ref().unwrap()), waiting);

    let fixed = plan(&whole(), waiting.service.as_ref().unwrap());
    assert_eq!((reason(&fixed), phase(&fixed)), (Reason::Deactivating, Phase::Deactivating));
    assert_eq!(fixed.actions, [], "the intent is written before anything is done");
    let maintenance = fixed.service.unwrap();
    assert_eq!(maintenance.garage_node_id.unwrap().to_string(), OWN);
    assert_eq!(maintenance.pod_uid.as_deref(), Some("pod-uid"));
}

#[rstest]
#[case::garage_is_silent(|f: &mut HoldFacts| f.observed = Err("silent".into()))]
#[case::two_of_three_are_up_at_act_time(|f: &mut HoldFacts| f.health = Err("degraded".into()))]
#[case::layout(|f: &mut HoldFacts| f.layout = Err("staged".into()))]
#[case::members(|f: &mut HoldFacts| f.members = Err("fast/kn-2".into()))]
#[case::free_space(|f: &mut HoldFacts| f.free_space = Err("no free space".into()))]
#[case::proof(|f: &mut HoldFacts| f.proof = Err("void".into()))]
#[case::external_operation(|f: &mut HoldFacts| f.free = Err("suspended".into()))]
#[case::refused(|f: &mut HoldFacts| f.allowed = Err("V8".into()))]
fn a_gate_that_closed_after_the_intent_removes_no_label(#[case] inject: Break) {
    let mut facts = whole();
    inject(&mut facts);
    let waiting = plan(&facts, &in_phase(Phase::Deactivating));
    assert_eq!(waiting.actions, []);
    assert_eq!(phase(&waiting), Phase::Waiting);
    let maintenance = waiting.service.unwrap();
    assert_eq!((maintenance.pod_uid, maintenance.proven), (None, None), "it serves on");
}

#[test]
fn only_the_activation_label_is_removed_and_only_with_the_value_that_was_read() {
    let next = plan(&whole(), &in_phase(Phase::Deactivating));
    assert!(removes_only_the_label(&next.actions), "{:?}", next.actions);
    assert_eq!(phase(&next), Phase::Deactivating);
}

#[rstest]
#[case(Phase::Waiting)]
#[case(Phase::Deactivating)]
fn a_hold_that_is_cancelled_before_the_label_went_leaves_nothing(#[case] before: Phase) {
    let mut facts = whole();
    facts.request = Annotation::Absent;
    let cancelled = plan(&facts, &in_phase(before));
    assert_eq!((cancelled.service, cancelled.condition, cancelled.actions), (None, None, vec![]));
}

#[test]
fn a_process_killed_after_the_label_went_goes_on_with_the_pod() {
    let mut facts = whole();
    label(&mut facts).value = None;
    // The gate is no question any more: what was to be done is done.
    facts.health = Err("degraded".to_owned());
    let next = plan(&facts, &in_phase(Phase::Deactivating));
    assert_eq!((phase(&next), reason(&next)), (Phase::Terminating, Reason::Terminating));
    assert_eq!(next.actions, []);
}

#[rstest]
#[case::the_pod_is_there(|f: &mut HoldFacts| f.pods = whole().pods, Reason::Terminating)]
#[case::another_pod_is_there(
    |f: &mut HoldFacts| f.pods = Ok(vec![MemberPod { name: "new".into(), uid: "new".into(), ..MemberPod::default() }]),
    Reason::Terminating
)]
#[case::it_is_seen_up(|f: &mut HoldFacts| f.is_up = Some(true), Reason::Terminating)]
#[case::nobody_knows_whether_it_is_up(|f: &mut HoldFacts| f.is_up = None, Reason::NotObserved)]
#[case::garage_is_silent(|f: &mut HoldFacts| f.observed = Err("silent".into()), Reason::NotObserved)]
#[case::the_pods_are_unread(|f: &mut HoldFacts| f.pods = Err("unread".into()), Reason::NotObserved)]
#[case::the_node_is_unread(|f: &mut HoldFacts| f.state = Err("unread".into()), Reason::NotObserved)]
#[case::flux_ends_it_soon(|f: &mut HoldFacts| f.kept = Err("Flux".into()), Reason::Refused)]
#[case::the_label_is_back(|f: &mut HoldFacts| label(f).value = Some("token".into()), Reason::Deactivating)]
fn nothing_but_the_whole_truth_makes_a_disk_safe(#[case] inject: Break, #[case] expected: Reason) {
    let mut facts = off();
    inject(&mut facts);
    for before in [Phase::Terminating, Phase::OutOfService] {
        let mut maintenance = in_phase(before);
        maintenance.safe_since = (before == Phase::OutOfService).then(|| at(-50));
        let next = plan(&facts, &maintenance);
        assert_eq!(reason(&next), expected, "{before:?}");
        assert_ne!(next.condition.unwrap().status, ConditionStatus::True);
        let unknown = expected == Reason::NotObserved;
        assert!(unknown || next.service.unwrap().safe_since.is_none());
    }
}

#[test]
fn a_connection_that_outlives_its_process_keeps_no_disk_from_being_safe() {
    let mut facts = off();
    (facts.is_up, facts.is_silent) = (Some(true), true);
    for phase in [Phase::Terminating, Phase::OutOfService] {
        assert_eq!(reason(&plan(&facts, &in_phase(phase))), Reason::SafeToService);
    }
    // While its Pod is there it may as well hang.
    facts.pods = whole().pods;
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::Terminating);
}

#[test]
fn a_pod_that_ended_on_a_ready_node_makes_the_disk_safe_and_it_stays_so() {
    let safe = plan(&off(), &in_phase(Phase::Terminating));
    assert_eq!((phase(&safe), reason(&safe)), (Phase::OutOfService, Reason::SafeToService));
    assert_eq!(safe.condition.as_ref().unwrap().status, ConditionStatus::True);
    let maintenance = safe.service.unwrap();
    assert_eq!(maintenance.safe_since, Some(at(0)));
    let mut later = off();
    later.now = at(600);
    let still = plan(&later, &maintenance);
    assert_eq!(still.service, Some(maintenance));
    assert_eq!(still.condition, safe.condition);
}

/// A write that another member missed may be only on this disk and one other.
#[rstest]
#[case::one_missed_writes_while_the_pod_ended(|f: &mut HoldFacts| f.others.missed = Ok(8))]
#[case::one_was_restarted_meanwhile(|f: &mut HoldFacts| f.others.missed = Ok(0))]
#[case::one_does_not_tell(|f: &mut HoldFacts| f.others.missed = Err("storage node 2 does not tell".into()))]
fn a_disk_is_safe_only_when_the_others_have_what_was_written_last(#[case] missed: Break) {
    let mut facts = off();
    missed(&mut facts);
    let waits = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!((phase(&waits), reason(&waits)), (Phase::OutOfService, Reason::WaitingForCopies));
    let mut maintenance = waits.service.unwrap();
    for (second, expected) in
        [(10, Reason::WaitingForCopies), (1390, Reason::WaitingForCopies), (1400, Reason::SafeToService)]
    {
        facts.now = at(second);
        let next = plan(&facts, &maintenance);
        assert_eq!(reason(&next), expected, "{second}: {:?}", next.condition);
        maintenance = next.service.unwrap();
    }
    // What others miss once it is off was never on its disk.
    (facts.now, facts.others.missed) = (at(9000), Ok(100));
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::SafeToService);
}

#[test]
fn a_page_that_is_late_once_costs_no_wait_and_a_hold_from_before_writes_were_counted_stays_safe() {
    let mut late = off();
    late.others.missed = Err("late".to_owned());
    let maintenance = plan(&late, &in_phase(Phase::Terminating)).service.unwrap();
    let safe = plan(&off(), &maintenance);
    assert_eq!(reason(&safe), Reason::SafeToService);
    assert_eq!(reason(&plan(&late, safe.service.as_ref().unwrap())), Reason::SafeToService);

    let mut older = in_phase(Phase::OutOfService);
    (older.safe_since, older.missed_writes) = (Some(at(-50)), None);
    assert_eq!(reason(&plan(&off(), &older)), Reason::SafeToService);
}

#[test]
fn a_pod_that_does_not_end_is_told_with_the_next_step_and_not_to_be_deleted_by_force() {
    let mut facts = off();
    facts.pods = Ok(vec![MemberPod { overdue: true, ..whole().pods.unwrap().remove(0) }]);
    let hangs = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&hangs), Reason::Terminating);
    let reported = hangs.condition.unwrap().message;
    assert!(
        reported.contains("Restart the machine") && reported.contains("Do not force-delete"),
        "{reported}"
    );
}

#[test]
fn a_pod_that_never_got_past_its_gate_is_removed_and_keeps_the_disk_unsafe_until_it_is_gone() {
    let mut facts = off();
    facts.pods = Ok(vec![MemberPod {
        name: "gated".to_owned(),
        uid: "g".to_owned(),
        gated: true,
        ..MemberPod::default()
    }]);
    let waiting = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&waiting), Reason::Terminating);
    let target = Target::namespaced(Kind::Pod, "objects", "gated");
    assert_eq!(waiting.actions, [Action::Delete { target, uid: "g".to_owned(), dry_run: false }]);
    facts.free = Err("maintenance.suspended is set".to_owned());
    assert_eq!(plan(&facts, &in_phase(Phase::Terminating)).actions, []);
    // One that runs is never deleted: the DaemonSet's controller ends it.
    facts.free = Ok(());
    facts.pods = whole().pods;
    assert_eq!(plan(&facts, &in_phase(Phase::Terminating)).actions, []);
}

#[test]
fn a_pod_that_vanished_with_its_node_not_ready_is_no_proof_and_both_ways_out_work() {
    let mut facts = off();
    machine(&mut facts).ready = false;
    let unconfirmed = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&unconfirmed), Reason::TerminationUnconfirmed);
    let reported = &unconfirmed.condition.as_ref().unwrap().message;
    assert!(
        reported.contains("Ready") && reported.contains("node.kubernetes.io/out-of-service"),
        "{reported}"
    );
    let maintenance = unconfirmed.service.unwrap();
    assert_eq!(maintenance.termination_unconfirmed_since, Some(at(0)));

    // Ready again, but by a heartbeat from before: it may be the last word of the dead kubelet.
    facts.now = at(60);
    machine(&mut facts).ready = true;
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::TerminationUnconfirmed);
    machine(&mut facts).heartbeat = Some(at(50));
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::SafeToService);

    machine(&mut facts).ready = false;
    machine(&mut facts).heartbeat = Some(at(0));
    machine(&mut facts).out_of_service = true;
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::SafeToService);
}

/// A machine that was powered off before its Pod ended: the Pod object stays for good.
#[test]
fn a_pod_that_is_to_end_on_a_node_that_is_not_ready_says_both_ways_out() {
    let mut facts = off();
    facts.pods = whole().pods;
    machine(&mut facts).ready = false;
    let unconfirmed = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&unconfirmed), Reason::TerminationUnconfirmed);
    let reported = &unconfirmed.condition.unwrap().message;
    assert!(
        reported.contains("back to Ready") && reported.contains("node.kubernetes.io/out-of-service"),
        "{reported}"
    );
    // Kubernetes now deletes the Pod automatically.
    machine(&mut facts).out_of_service = true;
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::Terminating);
}

#[test]
fn a_node_that_has_only_just_become_ready_again_is_given_a_minute_to_end_what_it_finds() {
    // The Node is cut off, its Pod is force-deleted, and it returns between two reconciles, so it was never seen as not Ready.
    let mut facts = off();
    machine(&mut facts).ready_since = Some(at(-5));
    let unconfirmed = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&unconfirmed), Reason::TerminationUnconfirmed);
    assert!(unconfirmed.condition.as_ref().unwrap().message.contains("Ready again"), "{unconfirmed:?}");
    let maintenance = unconfirmed.service.unwrap();
    machine(&mut facts).heartbeat = Some(at(50));
    facts.now = at(54);
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::TerminationUnconfirmed);
    facts.now = at(55);
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::SafeToService);
}

#[test]
fn a_node_that_does_not_say_since_when_it_is_ready_vouches_for_nothing() {
    let mut facts = off();
    machine(&mut facts).ready_since = None;
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::TerminationUnconfirmed);
    machine(&mut facts).out_of_service = true;
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::SafeToService);
}

#[test]
fn a_clock_that_is_wrong_takes_no_pod_for_ended_and_no_member_for_back() {
    let mut facts = off();
    facts.clock = Some("the clock is off");
    let terminating = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&terminating), Reason::TerminationUnconfirmed);
    // It is not remembered by that clock either: as soon as it is right, the Node's own word counts.
    assert_eq!(terminating.service.as_ref().unwrap().termination_unconfirmed_since, None);
    assert!(terminating.condition.unwrap().message.contains("the clock is off"));
    machine(&mut facts).out_of_service = true;
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::SafeToService);

    let mut facts = whole();
    (facts.request, facts.clock) = (Annotation::Absent, Some("the clock is off"));
    let mut seen_back = in_phase(Phase::Restoring);
    seen_back.returned_at = Some(at(-100));
    assert_eq!(phase(&plan(&facts, &seen_back)), Phase::Restoring);
    // By a clock that went back since, it came back in a time to come: the wait begins again.
    facts.clock = None;
    seen_back.returned_at = Some(at(700));
    let again = plan(&facts, &seen_back).service.unwrap();
    assert_eq!((again.phase, again.returned_at), (Phase::Restoring, Some(at(0))));
}

#[test]
fn a_node_object_that_is_gone_or_new_holds_the_member_all_the_same() {
    let mut facts = off();
    label(&mut facts).uid.clear();
    *machine(&mut facts) = Machine::default();
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::TerminationUnconfirmed);
    let mut recreated = off();
    label(&mut recreated).uid = "another-uid".to_owned();
    assert_eq!(reason(&plan(&recreated, &in_phase(Phase::OutOfService))), Reason::SafeToService);
}

#[test]
fn a_label_that_returns_is_withdrawn_counted_and_removed_only_while_the_others_carry_the_site() {
    let mut facts = off();
    label(&mut facts).value = Some("token".to_owned());
    let mut maintenance = in_phase(Phase::OutOfService);
    maintenance.safe_since = Some(at(-50));
    for returns in 1..=3 {
        let back = plan(&facts, &maintenance);
        let now = back.service.unwrap();
        assert_eq!(
            (now.phase, now.activation_returns, now.safe_since),
            (Phase::Deactivating, Some(returns), None)
        );
        assert_eq!(back.actions, [], "withdrawn first");
        let expected = if returns >= 2 { Reason::ActivationContested } else { Reason::Deactivating };
        assert_eq!(back.condition.unwrap().reason, expected);

        // The proof is void by now and is not asked for.
        facts.proof = Err("void".to_owned());
        facts.health = Err("degraded".to_owned());
        assert!(removes_only_the_label(&plan(&facts, &now).actions));
        for inject in [
            (|f: &mut HoldFacts| f.rest = Err("fast/kn-1 is down".into())) as Break,
            |f: &mut HoldFacts| f.observed = Err("silent".into()),
            |f: &mut HoldFacts| f.free = Err("suspended".into()),
            |f: &mut HoldFacts| f.request = Annotation::Differs,
        ] {
            let mut worse = facts.clone();
            inject(&mut worse);
            let stays = plan(&worse, &now);
            assert_eq!(stays.actions, [], "somebody may be saving the site");
            assert_eq!(stays.condition.unwrap().reason, Reason::ActivationContested);
        }
        maintenance = NodeLocalService { phase: Phase::OutOfService, ..now };
    }
}

#[test]
fn another_member_that_goes_down_during_a_hold_is_reported_at_once_and_nothing_is_undone() {
    let mut facts = off();
    facts.rest = Err("fast/kn-1 is down".to_owned());
    let mut maintenance = in_phase(Phase::OutOfService);
    maintenance.safe_since = Some(at(-50));
    let lost = plan(&facts, &maintenance);
    assert_eq!((reason(&lost), phase(&lost)), (Reason::QuorumLost, Phase::OutOfService));
    assert_eq!(lost.actions, []);
    assert!(lost.condition.unwrap().message.contains("fast/kn-1 is down"));
    assert_eq!(reason(&plan(&off(), lost.service.as_ref().unwrap())), Reason::SafeToService);
}

#[test]
fn a_hold_stays_when_its_annotation_is_garbled_and_ends_only_when_it_is_gone() {
    let mut facts = off();
    facts.request = Annotation::Differs;
    let garbled = plan(&facts, &in_phase(Phase::OutOfService));
    assert_eq!((reason(&garbled), phase(&garbled)), (Reason::Refused, Phase::OutOfService));
    assert!(garbled.condition.unwrap().message.contains("fast/kn-3 is still out of service"));
    facts.request = Annotation::Absent;
    for before in [Phase::Deactivating, Phase::Terminating, Phase::OutOfService] {
        let released = plan(&facts, &in_phase(before));
        assert_eq!(
            (phase(&released), reason(&released)),
            (Phase::Restoring, Reason::Restoring),
            "{before:?}"
        );
        assert_eq!(released.service.unwrap().safe_since, None);
    }
}

#[test]
fn a_member_is_back_when_every_node_saw_it_up_for_half_a_minute() {
    let mut facts = whole();
    facts.request = Annotation::Absent;
    let first = plan(&facts, &in_phase(Phase::Restoring)).service.unwrap();
    assert_eq!((first.phase, first.returned_at), (Phase::Restoring, Some(at(0))));
    facts.now = at(20);
    facts.is_back = Err("node 1111111111111111 does not see it up".to_owned());
    let flapped = plan(&facts, &first).service.unwrap();
    assert_eq!(flapped.returned_at, None);
    facts.is_back = Ok(());
    facts.now = at(25);
    let again = plan(&facts, &flapped).service.unwrap();
    facts.now = at(54);
    assert_eq!(plan(&facts, &again).service.unwrap().phase, Phase::Restoring);
    facts.now = at(55);
    let back = plan(&facts, &again);
    assert_eq!((phase(&back), reason(&back)), (Phase::InService, Reason::InService));
    assert_eq!(back.wake_after, None);
}

#[test]
fn the_label_comes_back_by_the_pools_or_beside_another_operator_by_the_hold_itself() {
    let mut facts = off();
    facts.request = Annotation::Absent;
    assert_eq!(plan(&facts, &in_phase(Phase::Restoring)).actions, []);
    facts.manages = false;
    let actions = plan(&facts, &in_phase(Phase::Restoring)).actions;
    let [Action::Patch { patch, .. }] = actions.as_slice() else { panic!("{actions:?}") };
    let text = serde_json::to_string(patch).unwrap();
    assert!(
        text.contains(r#""op":"add","path":"/metadata/labels/garage.rajsingh.info~1gc-x","value":"token""#)
    );
    assert!(text.contains("/metadata/resourceVersion"), "{text}");
    facts.startable = Err("Node kn-3 is not selected by pool fast".to_owned());
    let without = plan(&facts, &in_phase(Phase::Restoring));
    assert_eq!(
        (without.actions.len(), phase(&without), reason(&without)),
        (0, Phase::Restoring, Reason::Restoring)
    );
    let reported = without.condition.unwrap().message;
    assert!(reported.contains("Node kn-3 is not selected by pool fast"), "{reported}");
}

#[test]
fn another_identity_on_return_is_named_with_the_annotation_to_set_and_nothing_is_inferred() {
    let mut facts = whole();
    facts.request = Annotation::Absent;
    facts.other_identity = Some(OTHER.parse().unwrap());
    facts.is_back = Err("down".to_owned());
    let step = plan(&facts, &in_phase(Phase::Restoring));
    assert_eq!((phase(&step), reason(&step)), (Phase::Restoring, Reason::DifferentIdentity));
    assert_eq!(step.actions, []);
    let reported = step.condition.unwrap().message;
    let wanted = format!("garage.rajsingh.info/node-local-replace-identity=fast/kn-3/{OWN}");
    assert!(
        reported.contains(&wanted) && reported.contains(&OTHER[..16]) && reported.contains(&OWN[..16]),
        "{reported}"
    );
    assert!(reported.len() < 600, "{}", reported.len());
}

#[test]
fn a_member_that_does_not_come_back_is_held_again_only_while_the_others_carry_the_site() {
    let mut facts = whole();
    (facts.is_up, facts.own_served) = (Some(false), false);
    (facts.is_back, facts.proof, facts.health) =
        (Err("down".into()), Err("void".into()), Err("degraded".into()));
    let again = plan(&facts, &in_phase(Phase::Restoring));
    assert_eq!((phase(&again), reason(&again)), (Phase::Deactivating, Reason::Deactivating));
    assert_eq!(again.actions, [], "written first");
    let maintenance = again.service.unwrap();
    assert!(removes_only_the_label(&plan(&facts, &maintenance).actions));
    for inject in [
        (|f: &mut HoldFacts| f.rest = Err("fast/kn-1 is down".into())) as Break,
        |f: &mut HoldFacts| f.allowed = Err("V2".into()),
        |f: &mut HoldFacts| f.free = Err("suspended".into()),
    ] {
        let mut worse = facts.clone();
        inject(&mut worse);
        for before in [&maintenance, &in_phase(Phase::Restoring)] {
            let stays = plan(&worse, before);
            assert_eq!((phase(&stays), reason(&stays)), (Phase::Restoring, Reason::Restoring));
            assert_eq!(stays.actions, []);
            assert!(stays.condition.unwrap().message.contains("a new hold is requested"));
        }
    }
    // One that is back ends its return first: a new hold needs a proof.
    facts.is_back = Ok(());
    (facts.is_up, facts.own_served) = (Some(true), true);
    assert_eq!(phase(&plan(&facts, &in_phase(Phase::Restoring))), Phase::Restoring);
    assert_eq!(
        phase(&plan(&facts, &maintenance)),
        Phase::Restoring,
        "it came back before its label was removed"
    );
}

/// It took writes that perhaps nobody else has whole: what the others lack of them nothing shows.
#[test]
fn a_member_that_served_since_its_release_is_not_held_again_without_a_proof() {
    let mut facts = whole();
    facts.proof = Err("void".into());
    // Up, but one peer does not see it: it serves.
    facts.is_back = Err("fast/kn-1 does not see it".into());
    let serving = plan(&facts, &in_phase(Phase::Restoring));
    assert_eq!((phase(&serving), serving.actions.len()), (Phase::Restoring, 0));
    // Then it dies.
    (facts.is_up, facts.own_served) = (Some(false), false);
    let dead = plan(&facts, &serving.service.unwrap());
    assert_eq!((phase(&dead), reason(&dead)), (Phase::Restoring, Reason::Restoring));
    let reported = dead.condition.unwrap().message;
    assert!(reported.contains("replace its identity"), "{reported}");
}

/// No reconcile ran while it served, but its peers remember.
#[test]
fn a_member_that_was_seen_since_its_release_served_even_if_no_reconcile_saw_it() {
    let mut facts = whole();
    (facts.proof, facts.is_back) = (Err("void".into()), Err("down".into()));
    (facts.is_up, facts.own_served) = (Some(false), false);
    assert_eq!(phase(&plan(&facts, &in_phase(Phase::Restoring))), Phase::Deactivating);
    facts.own_served = true;
    assert_eq!(phase(&plan(&facts, &in_phase(Phase::Restoring))), Phase::Restoring);
}

/// Peers may go on seeing the recorded identity for a while: whose process runs on the wrong disk must stay known until
/// that process is seen down.
#[test]
fn the_identity_of_a_wrong_disk_is_remembered_until_a_hold_was_safe() {
    let wrong = Some("0e".repeat(32).parse().unwrap());
    let mut facts = whole();
    facts.is_back = Err("not by all".into());
    facts.request = Annotation::Absent;
    facts.other_identity = wrong;
    let seen = plan(&facts, &in_phase(Phase::Restoring)).service.unwrap();
    assert_eq!(seen.returned_as, wrong);
    facts.other_identity = None;
    let restarts = plan(&facts, &seen).service.unwrap();
    assert_eq!(restarts.returned_as, wrong);
    // It was certainly down: the next return begins from nothing.
    let mut safe = in_phase(Phase::OutOfService);
    (safe.returned_as, safe.safe_since) = (wrong, Some(at(-50)));
    let mut released = off();
    released.request = Annotation::Absent;
    assert_eq!(plan(&released, &safe).service.unwrap().returned_as, None);
}

/// A replacement that was requested and withdrawn removes the record of the release.
#[test]
fn a_member_that_runs_on_a_wrong_disk_is_taken_out_of_service_without_a_proof() {
    let mut facts = whole();
    (facts.proof, facts.health) = (Err("void".into()), Err("the member itself is down".into()));
    (facts.is_up, facts.own_served) = (Some(true), false);
    facts.other_identity = Some("0e".repeat(32).parse().unwrap());
    let begun = plan(&facts, &begin(&member_name(), at(-100)));
    assert_eq!(phase(&begun), Phase::Deactivating);
    let begun = begun.service.unwrap();
    assert!(removes_only_the_label(&plan(&facts, &begun).actions));
    facts.rest = Err("fast/kn-1 is down".into());
    assert_eq!(reason(&plan(&facts, &begin(&member_name(), at(-100)))), Reason::WaitingForHealth);

    // Its metadata disk may be the only one that was changed: the other has what perhaps nobody else has.
    let unproven = NodeLocalService { phase: Phase::Terminating, ..begun.clone() };
    let stopped = plan(&off(), &unproven);
    assert_eq!((phase(&stopped), reason(&stopped)), (Phase::OutOfService, Reason::NotProven));
    let reported = stopped.condition.unwrap().message;
    assert!(reported.contains("do not wipe any disk"), "{reported}");
    // Where the hold before it was proven, and the member did not serve since, the disk may be touched.
    let proven = NodeLocalService { proven: Some(true), ..unproven };
    assert_eq!(reason(&plan(&off(), &proven)), Reason::SafeToService);
}

/// Somebody saved the site with the held member: it has writes that the one which was down has not.
#[test]
fn a_member_that_served_while_another_was_down_needs_a_new_proof() {
    let mut facts = whole();
    let returned = NodeLocalService { activation_returns: Some(1), ..in_phase(Phase::Deactivating) };
    // The others take what it takes.
    assert_eq!(plan(&facts, &returned).service.unwrap().proven, Some(true));
    facts.rest = Err("fast/kn-1 is down".to_owned());
    let served = plan(&facts, &returned).service.unwrap();
    assert_eq!(served.proven, None);
    let stopped = NodeLocalService { phase: Phase::Terminating, ..served };
    assert_eq!(reason(&plan(&off(), &stopped)), Reason::NotProven);
}

/// An acknowledged write may have been only on this disk when the member stopped, whatever the mode is now.
#[test]
fn with_one_copy_of_a_write_a_member_is_stopped_and_its_disk_is_not_safe() {
    let with = |mut facts: HoldFacts, one_copy| {
        facts.one_copy = one_copy;
        facts
    };
    let mut maintenance = plan(&with(whole(), true), &begin(&member_name(), at(-5))).service.unwrap();
    assert_eq!(maintenance.phase, Phase::Deactivating, "the machine may be serviced");
    for (one_copy, expected) in
        [(true, Phase::Terminating), (true, Phase::OutOfService), (false, Phase::OutOfService)]
    {
        let next = plan(&with(off(), one_copy), &maintenance);
        maintenance = next.service.clone().unwrap();
        assert_eq!(maintenance.phase, expected);
        if expected == Phase::OutOfService {
            let Condition { status, reason, message } = next.condition.unwrap();
            assert_eq!(
                (status, reason, maintenance.safe_since),
                (ConditionStatus::False, Reason::NotProven, None)
            );
            assert!(
                message.contains("do not wipe") && message.contains("consistencyMode to consistent"),
                "{message}"
            );
        }
    }
    // A hold that an older release called safe.
    let mut safe = in_phase(Phase::OutOfService);
    safe.safe_since = Some(at(-50));
    let next = plan(&with(off(), true), &safe);
    assert_eq!((reason(&next), next.service.unwrap().safe_since), (Reason::NotProven, None));
    // It did not serve since, so it is held again without a proof, as any member that does not come back.
    maintenance.phase = Phase::Restoring;
    assert_eq!(phase(&plan(&with(off(), false), &maintenance)), Phase::Deactivating);
}

#[test]
fn a_member_that_serves_under_another_identity_is_not_stopped() {
    let mut facts = whole();
    (facts.proof, facts.health) = (Err("void".into()), Err("the member itself is down".into()));
    (facts.is_up, facts.own_served) = (Some(true), false);
    facts.other_identity = Some(OTHER.parse().unwrap());
    facts.other_serves = true;
    let waits = plan(&facts, &begin(&member_name(), at(-100)));
    assert_eq!((phase(&waits), reason(&waits)), (Phase::Waiting, Reason::WaitingForMembers));
    let reported = waits.condition.unwrap().message;
    assert!(reported.contains(&format!("node-local-replace-identity=fast/kn-3/{OWN}")), "{reported}");
    assert_eq!(phase(&plan(&facts, &in_phase(Phase::Restoring))), Phase::Restoring);
}

#[test]
fn nothing_is_done_on_the_way_back_while_another_operator_has_the_members() {
    let mut facts = off();
    facts.request = Annotation::Absent;
    facts.manages = false;
    facts.free = Err("maintenance.suspended is set".to_owned());
    let step = plan(&facts, &in_phase(Phase::Restoring));
    assert_eq!((step.actions.len(), phase(&step)), (0, Phase::Restoring));
}

/// The planned hold of a member that was whole: its kubelet's word is better than any wait.
#[test]
fn a_disk_is_safe_as_soon_as_the_exact_process_was_seen_to_end() {
    let mut facts = off();
    machine(&mut facts).ready_since = Some(at(-10));
    assert_eq!(reason(&plan(&facts, &in_phase(Phase::Terminating))), Reason::TerminationUnconfirmed);
    facts.process_ended = true;
    let safe = plan(&facts, &in_phase(Phase::Terminating));
    assert_eq!(reason(&safe), Reason::SafeToService);
    // What it said of the one process says nothing of the next.
    label(&mut facts).value = Some("token".to_owned());
    let returned = plan(&facts, safe.service.as_ref().unwrap()).service.unwrap();
    assert_eq!((returned.pod_uid, returned.process_ended_at), (None, None));
}

/// The member is broken: its database is damaged, or its disk is dead, and no proof can end with it.
fn faulty_member() -> HoldFacts {
    let mut facts = whole();
    facts.proof = Err("no proof".to_owned());
    facts.health = Err("degraded".to_owned());
    facts.layout = Err("open by this one".to_owned());
    facts.fault = Some("this member is down".to_owned());
    facts.acknowledged = facts.identity;
    machine(&mut facts).boot_id = Some("monday".to_owned());
    facts
}

#[test]
fn a_faulty_member_is_stopped_on_its_identity_and_its_disk_is_safe_only_after_a_proof_of_the_others() {
    let mut facts = faulty_member();
    let begun = plan(&facts, &begin(&member_name(), at(-5)));
    assert_eq!((phase(&begun), begun.actions.len()), (Phase::Deactivating, 0), "{:?}", begun.condition);
    let maintenance = begun.service.unwrap();
    assert_eq!((maintenance.unverified, maintenance.proven), (Some(true), None));
    let removing = plan(&facts, &maintenance);
    assert!(removes_only_the_label(&removing.actions));
    label(&mut facts).value = None;
    let ending = plan(&facts, &removing.service.unwrap());
    assert_eq!(phase(&ending), Phase::Terminating);
    (facts.pods, facts.is_up, facts.process_ended) = (Ok(Vec::new()), Some(false), true);
    let mut maintenance = ending.service.unwrap();
    for now in [10, 20, 100_000] {
        facts.now = at(now);
        let stopped = plan(&facts, &maintenance);
        assert_eq!((phase(&stopped), reason(&stopped)), (Phase::OutOfService, Reason::Stopped));
        let Condition { status, message: reported, .. } = stopped.condition.unwrap();
        assert_eq!(status, ConditionStatus::False, "people wait for True and then wipe");
        assert!(reported.contains("keep the old one"), "{reported}");
        maintenance = stopped.service.unwrap();
        assert_eq!(maintenance.safe_since, None);
    }
    // The others were proven without it, after one of them had lost its disk before: this one may know of more.
    facts.rest_proof = Ok(false);
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::Stopped);
    facts.rest_proof = Ok(true);
    let safe = plan(&facts, &maintenance);
    assert_eq!(
        (reason(&safe), safe.condition.as_ref().unwrap().status),
        (Reason::SafeToService, ConditionStatus::True)
    );
    for (change, expected) in [
        ((|f| f.one_copy = true) as Break, Reason::Stopped),
        (|f| f.rest = Err("another is down".into()), Reason::QuorumLost),
        (
            |f| f.others.lacks = Some("storage node 2 lists 3 blocks that it lacks".into()),
            Reason::WaitingForCopies,
        ),
        (|f| f.rest_proof = Err("void".into()), Reason::Stopped),
    ] {
        let mut contradicted = facts.clone();
        change(&mut contradicted);
        assert_eq!(reason(&plan(&contradicted, safe.service.as_ref().unwrap())), expected);
    }
}

#[test]
fn a_faulty_member_that_nobody_acknowledged_waits_and_is_told_the_next_step() {
    let mut facts = faulty_member();
    for acknowledged in [None, Some(OTHER.parse().unwrap())] {
        facts.acknowledged = acknowledged;
        let waits = plan(&facts, &begin(&member_name(), at(-5)));
        assert_eq!((phase(&waits), waits.actions.len()), (Phase::Waiting, 0));
        let reported = waits.condition.unwrap().message;
        assert!(reported.contains("--unverified") && reported.contains(OWN), "{reported}");
    }
    // A member that is only not proven yet needs a proof and no way around it.
    facts.fault = None;
    let reported = plan(&facts, &begin(&member_name(), at(-5))).condition.unwrap().message;
    assert!(!reported.contains("unverified"), "{reported}");
}

#[rstest]
#[case::a_rule_of_admission(|f: &mut HoldFacts| f.allowed = Err("V9".into()), Reason::Refused)]
#[case::external_operation(|f: &mut HoldFacts| f.free = Err("a drain".into()), Reason::WaitingForLayout)]
#[case::garage_is_silent(|f: &mut HoldFacts| f.observed = Err("silent".into()), Reason::WaitingForHealth)]
#[case::another_is_not_active(|f: &mut HoldFacts| f.members = Err("fast/kn-2".into()), Reason::WaitingForMembers)]
#[case::the_others_have_no_quorum(|f: &mut HoldFacts| f.rest = Err("240 of 256".into()), Reason::WaitingForMembers)]
#[case::the_layout_is_open_by_others(|f: &mut HoldFacts| f.rest_layout = Err("draining".into()), Reason::WaitingForLayout)]
#[case::another_has_no_free_space(|f: &mut HoldFacts| f.free_space = Err("no free space".into()), Reason::WaitingForRoom)]
#[case::it_serves_under_another_identity(
    |f: &mut HoldFacts| (f.other_identity, f.other_serves) = (Some(OTHER.parse().unwrap()), true),
    Reason::WaitingForMembers
)]
fn an_acknowledgement_relaxes_nothing_about_the_others(#[case] wrong: Break, #[case] expected: Reason) {
    let mut facts = faulty_member();
    wrong(&mut facts);
    let waits = plan(&facts, &begin(&member_name(), at(-5)));
    assert_eq!((reason(&waits), phase(&waits), waits.actions.len()), (expected, Phase::Waiting, 0));
    if facts.other_identity.is_none() {
        let mut announced = in_phase(Phase::Deactivating);
        (announced.unverified, announced.proven) = (Some(true), None);
        let closed = plan(&facts, &announced);
        assert_eq!((phase(&closed), closed.actions.len()), (Phase::Waiting, 0), "the gate closed meanwhile");
        assert_eq!(closed.service.unwrap().unverified, None);
    }
}

/// The process may hang on its disk indefinitely, and force-deleting its Pod removes the only evidence of it.
#[test]
fn a_pod_that_is_gone_is_no_sign_for_a_member_that_was_faulty() {
    let mut facts = faulty_member();
    (facts.pods, facts.is_up) = (Ok(Vec::new()), Some(false));
    label(&mut facts).value = None;
    let mut maintenance = in_phase(Phase::Terminating);
    (maintenance.unverified, maintenance.proven) = (Some(true), None);
    maintenance.boot_id = Some("monday".to_owned());
    facts.now = at(9000);
    let doubt = plan(&facts, &maintenance);
    assert_eq!((phase(&doubt), reason(&doubt)), (Phase::Terminating, Reason::TerminationUnconfirmed));
    assert!(doubt.condition.unwrap().message.contains("Restart the machine"));
    let maintenance = doubt.service.unwrap();
    let signs: [Break; 3] = [
        |f| f.process_ended = true,
        |f| machine(f).boot_id = Some("tuesday".to_owned()),
        |f| machine(f).out_of_service = true,
    ];
    for sign in signs {
        let mut seen = facts.clone();
        sign(&mut seen);
        assert_eq!(reason(&plan(&seen, &maintenance)), Reason::Stopped);
    }
    // A missing boot ID does not count as a reboot.
    machine(&mut facts).boot_id = None;
    assert_eq!(reason(&plan(&facts, &maintenance)), Reason::TerminationUnconfirmed);
}

/// Its Pod went before anybody asked, by hand or with its machine.
#[test]
fn a_faulty_member_without_a_pod_is_held_and_kept_off_its_disk() {
    let mut facts = faulty_member();
    (facts.pods, facts.is_up) = (Ok(Vec::new()), Some(false));
    label(&mut facts).value = None;
    let begun = plan(&facts, &begin(&member_name(), at(-5)));
    assert_eq!(phase(&begun), Phase::Deactivating);
    let ending = plan(&facts, &begun.service.unwrap());
    assert_eq!(phase(&ending), Phase::Terminating);
}

mod cordon;
mod sweep;
mod world;

#[test]
fn clients_are_sent_elsewhere_before_the_member_is_stopped() {
    let mut facts = whole();
    facts.has_clients = true;
    let mut maintenance = in_phase(Phase::Deactivating);
    maintenance.phase_started_at = Some(at(-2));
    let waits = plan(&facts, &maintenance);
    assert_eq!((reason(&waits), phase(&waits)), (Reason::Deactivating, Phase::Deactivating));
    assert_eq!(waits.actions, []);
    // Where the pools cannot get it done, a disk that has to be serviced does not wait for it.
    maintenance.phase_started_at = Some(at(-40));
    assert!(removes_only_the_label(&plan(&facts, &maintenance).actions));
    facts.has_clients = false;
    maintenance.phase_started_at = Some(at(-2));
    assert!(removes_only_the_label(&plan(&facts, &maintenance).actions));
}
