//! Another member's Node is cordoned, in each phase of a hold.

use super::*;

const WARNING: &str = "do not reboot or drain Node kn-1, which is cordoned";

fn cordoned(mut facts: HoldFacts) -> HoldFacts {
    facts.cordoned = vec!["kn-1".parse().unwrap()];
    facts
}

fn message(step: &HoldStep) -> &str {
    &step.condition.as_ref().unwrap().message
}

#[rstest]
fn a_hold_waits_while_another_members_node_is_cordoned_and_says_how_to_proceed(
    #[values(Phase::Waiting, Phase::Deactivating)] before: Phase,
    #[values(false, true)] acknowledged: bool,
) {
    let mut facts = cordoned(whole());
    facts.acknowledged = facts.identity.filter(|_| acknowledged);
    let mut previous = in_phase(before);
    previous.unverified = (acknowledged && before == Phase::Deactivating).then_some(true);
    let waiting = plan(&facts, &previous);
    assert_eq!((reason(&waiting), phase(&waiting)), (Reason::WaitingForMembers, Phase::Waiting));
    assert_eq!(waiting.actions, []);
    for words in ["Node kn-1 is cordoned", "kubectl uncordon"] {
        assert!(message(&waiting).contains(words), "{words}: {}", message(&waiting));
    }
    facts.cordoned.clear();
    assert_eq!(phase(&plan(&facts, waiting.service.as_ref().unwrap())), Phase::Deactivating);
}

#[test]
fn an_unverified_hold_of_a_faulty_member_only_warns_of_a_cordon() {
    let mut facts = cordoned(whole());
    facts.acknowledged = facts.identity;
    (facts.fault, facts.proof) = (Some("this member fails its clients".into()), Err("void".into()));
    let announced = plan(&facts, &begin(&member_name(), at(-5)));
    assert_eq!(phase(&announced), Phase::Deactivating);
    let stopped = plan(&facts, announced.service.as_ref().unwrap());
    assert!(removes_only_the_label(&stopped.actions), "{:?}", stopped.actions);
    for reported in [&announced, &stopped] {
        assert!(message(reported).starts_with(WARNING), "{}", message(reported));
    }
}

#[test]
fn a_cordon_after_the_member_was_stopped_warns_and_the_disk_stays_safe() {
    let safe = plan(&off(), &in_phase(Phase::OutOfService));
    assert!(!message(&safe).contains("cordoned"), "{}", message(&safe));
    let warned = plan(&cordoned(off()), safe.service.as_ref().unwrap());
    assert_eq!((reason(&warned), &warned.service), (Reason::SafeToService, &safe.service));
    assert!(message(&warned).starts_with(WARNING), "{}", message(&warned));

    let mut released = cordoned(off());
    released.request = Annotation::Absent;
    let restoring = plan(&released, warned.service.as_ref().unwrap());
    assert_eq!(phase(&restoring), Phase::Restoring, "a cordon must not delay the member's return");
    assert!(message(&restoring).starts_with(WARNING), "{}", message(&restoring));
}

/// Whoever restored the label may have done so because of the reboot.
#[test]
fn a_member_that_was_restarted_externally_is_not_stopped_again_beside_a_cordon() {
    let mut previous = in_phase(Phase::Deactivating);
    previous.activation_returns = Some(1);
    let mut facts = cordoned(whole());
    let serving = plan(&facts, &previous);
    assert_eq!((reason(&serving), &serving.actions[..]), (Reason::ActivationContested, &[][..]));
    assert!(message(&serving).contains("Node kn-1 is cordoned"), "{}", message(&serving));
    // It does not serve, and its disk may have been removed.
    (facts.is_up, facts.own_served) = (Some(false), false);
    assert!(removes_only_the_label(&plan(&facts, &previous).actions));
}
