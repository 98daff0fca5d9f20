//! The next action at each step.

use holdfast_crds::operations::replace_disk::Question;
use holdfast_crds::reports::conditions::OutOfServiceReason;

use super::*;
use crate::act::Action;
use crate::operations::replace_disk::backend::Disks;
use crate::operations::replace_disk::helper_pod::task::REFUSED;
use crate::operations::replace_disk::next::{Next, StepInputs, next};

pub(super) const NONE: Consent = Consent { unverified: false, node_is_off: false, swapped: false };
const ALL: Consent = Consent { unverified: true, node_is_off: true, swapped: true };

impl World {
    pub(super) fn facts(&self) -> StepInputs {
        let disks = Disks {
            stopped: Ok(()),
            rearrange: Ok(None),
            pod: Some(check(&Value::Null)),
            ..Disks::default()
        };
        let node = from_value(json!({"metadata": {"name": "kn-2"}})).ok();
        StepInputs {
            site: self.site(),
            record: self.record(),
            node,
            machine: self.machine,
            disks,
            pod: None,
            trial: None,
            now: at(20),
        }
    }

    pub(super) fn next(&self, consent: Consent) -> Next {
        next(&self.facts(), consent).unwrap()
    }

    /// The site after the write that is next.
    #[track_caller]
    fn advance(self, consent: Consent) -> Self {
        match self.next(consent) {
            Next::Write(plan) => self.apply(&plan),
            other => panic!("no write: {other:?}"),
        }
    }
}

/// The Pod that checks the disks, with this state of its container.
fn check(state: &Value) -> k8s_openapi::api::core::v1::Pod {
    from_value(json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "disk"}]}, "status": {"phase": "Running",
        "containerStatuses": [{"name": "disk", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]}}))
    .unwrap()
}

fn changes_something(next: &Next) -> bool {
    matches!(next, Next::Write(_) | Next::Do(_) | Next::Ask(Question::Swapped, _, _))
}

#[test]
fn no_disk_is_changed_unless_the_hold_allows_it() {
    for (name, step) in [
        (CLAIMS, Step::Hold),
        (CLAIMS, Step::SetAside),
        (CLAIMS, Step::NewDisks),
        (POOL, Step::Hold),
        (POOL, Step::NewDisks),
    ] {
        for reason in OutOfServiceReason::ALL.iter().map(|reason| reason.as_str()) {
            let is_safe = reason == "SafeToService";
            let is_stopped = ["Stopped", "NotProven", "TerminationUnconfirmed"].contains(&reason);
            for (flags, allows) in [("", is_safe), ("--unverified", is_safe || is_stopped)] {
                let mut facts = World::new(name).replacing(flags, step).held(reason).facts();
                let context = format!("{name} {step:?} {reason} {flags}");
                assert_eq!(changes_something(&next(&facts, NONE).unwrap()), allows, "{context}");
                facts.disks.stopped = Err("it has a Pod".to_owned());
                assert!(!changes_something(&next(&facts, NONE).unwrap()), "{context}");
                facts.disks.stopped = Ok(());
                facts.site = World::new(name)
                    .replacing(flags, step)
                    .held(reason)
                    .with_condition("AnotherController", "True", "StatusContested")
                    .site();
                assert!(!changes_something(&next(&facts, ALL).unwrap()), "{context}");
            }
        }
    }
}

#[test]
fn no_claim_is_deleted_beside_a_member_that_is_down_although_the_operator_does_not_report_it() {
    let world = World::new(CLAIMS).replacing("--unverified", Step::SetAside).held("TerminationUnconfirmed");
    assert_eq!(world.clone().advance(ALL).record().step, Step::NewDisks);
    assert!(matches!(world.with_down(2).next(ALL), Next::Attention(text) if text.contains("bring n3 back")));
}

#[test]
fn a_node_that_is_deleted_before_the_hold_is_safe_needs_the_confirmation() {
    let world = |reason| {
        World::new(POOL).replacing("to-node=kn-4", Step::Hold).held(reason).with_machine(Machine::Deleted)
    };
    assert_eq!(world("SafeToService").advance(NONE).record().step, Step::NewDisks);
    for reason in ["WaitingForProof", "WaitingForCopies", "QuorumLost"] {
        assert!(matches!(world(reason).next(NONE), Next::Ask(Question::Unverified, _, _)), "{reason}");
        let record = world(reason).advance(ALL).advance(NONE).record();
        assert!(record.unverified && record.step == Step::NewDisks, "{reason}");
    }
}

#[test]
fn a_member_that_still_runs_with_one_copy_gets_the_operators_advice() {
    let mut world = World::new(CLAIMS).replacing("", Step::Hold).held("NotProven");
    world.status["nodeLocalService"]["proven"] = json!(false);
    assert!(
        matches!(world.next(NONE), Next::Ask(Question::Unverified, why, _) if why.contains("The operator reports"))
    );
    assert!(world.advance(ALL).advance(NONE).record().one_copy);
}

#[test]
fn a_cancellation_withdraws_a_replacement_that_has_not_begun() {
    for (phase, stays) in [("Waiting", false), ("Settling", true)] {
        let mut world =
            World::new(CLAIMS).replacing("", Step::Replace).with_service("ReplaceIdentity", phase);
        world.annotations[key::REPLACE_IDENTITY] = json!(format!("n2/{}", id(2)));
        let (record, what) = begin::cancellation(&world.site(), &world.record(), at(9));
        assert_eq!(what.contains("is withdrawn"), !stays, "{what}");
        world.annotations[key::REPLACE_DISK] = json!(record.text());
        let left = world.advance(NONE);
        assert_eq!(
            (left.annotations.get(key::REPLACE_IDENTITY).is_some(), left.record().step),
            (stays, Step::Cancelled)
        );
    }
}

#[test]
fn someone_who_is_swapping_a_disk_is_told_when_it_is_no_longer_safe() {
    let world = World::new(POOL).replacing("", Step::NewDisks);
    assert!(matches!(world.clone().held("SafeToService").next(NONE), Next::Ask(Question::Swapped, _, _)));
    for reason in ["QuorumLost", "WaitingForCopies"] {
        let (Next::Manual(text) | Next::Attention(text)) = world.clone().held(reason).next(ALL) else {
            panic!("{reason}")
        };
        assert!(text.contains("Do not work on the disks"), "{text}");
    }
}

#[test]
fn an_earlier_proof_does_not_answer_the_request() {
    for (step, then) in [(Step::Verify, Step::Hold), (Step::Refill, Step::Done)] {
        let mut world = World::new(CLAIMS).replacing("", step).verified(-30);
        world.annotations[key::REPLACE_DISK] =
            json!(world.record().with(|it| it.verified_before = Some(at(-30))).text());
        let asked = world.advance(NONE);
        assert!(asked.record().step == step && asked.annotations[key::VERIFY_REDUNDANCY].is_string());
        assert!(matches!(asked.next(NONE), Next::Wait(_)));
        assert_eq!(asked.verified(15).advance(NONE).record().step, then);
    }
}

#[test]
fn the_hold_waits_for_another_site_whose_proof_is_older_than_a_day() {
    let federated = |minute| {
        let mut world = World::new(CLAIMS).replacing("", Step::Verify).verified(15);
        let mut federation = holdfast_crds::operations::federation::Federation::default();
        federation.others.push(holdfast_crds::operations::federation::SiteReport::default());
        federation.others[0].verified_at = Some(at(minute));
        world.status["federation"] = json!(federation);
        world.with_condition("FederationVerified", "True", "AllSitesVerified")
    };
    let next = federated(-25 * 60).next(NONE);
    assert!(matches!(next, Next::Wait(_)) && format!("{next:?}").contains("older than a day"), "{next:?}");
    assert_eq!(federated(-23 * 60).advance(NONE).record().step, Step::Hold);
}

#[test]
fn a_proof_that_is_invalidated_before_the_hold_is_requested_again() {
    let world = World::new(CLAIMS).replacing("", Step::Hold).held("WaitingForProof");
    let asked = world.with_condition("FullyReplicated", "Unknown", "NotVerified").advance(NONE);
    assert!(asked.annotations[key::VERIFY_REDUNDANCY].is_string() && !asked.record().unverified);
}

#[test]
fn a_member_that_breaks_during_the_proof_needs_the_confirmation() {
    for name in [CLAIMS, POOL] {
        for world in [
            World::new(name).replacing("", Step::Verify),
            World::new(name).replacing("", Step::Hold).held("WaitingForHealth"),
        ] {
            let broken = world.with_down(1);
            assert!(matches!(
                broken.next(Consent { unverified: false, ..ALL }),
                Next::Ask(Question::Unverified, _, _)
            ));
            let held = broken.advance(Consent { unverified: true, ..NONE });
            assert_eq!(
                (held.record().step, &held.annotations[key::ACKNOWLEDGE_UNVERIFIED]),
                (Step::Hold, &json!(id(2)))
            );
        }
    }
}

#[test]
fn a_node_is_tainted_only_after_its_own_confirmation() {
    let world = |name, machine| {
        World::new(name)
            .replacing("--unverified", Step::Hold)
            .held("TerminationUnconfirmed")
            .with_machine(machine)
    };
    let without = Consent { node_is_off: false, ..ALL };
    assert!(matches!(world(CLAIMS, Machine::Down).next(without), Next::Ask(Question::NodeIsOff, _, _)));
    assert!(
        matches!(world(CLAIMS, Machine::Down).next(ALL), Next::Do(actions) if matches!(actions[..], [Action::Taint(_)]))
    );
    for (name, machine) in [(CLAIMS, Machine::Ready), (CLAIMS, Machine::Deleted), (POOL, Machine::Down)] {
        assert!(!matches!(world(name, machine).next(ALL), Next::Do(_)), "{name} {machine:?}");
    }
}

#[test]
fn the_member_is_released_only_after_the_check() {
    let world = World::new(CLAIMS).replacing("", Step::NewDisks).held("SafeToService");
    let with = |state: Value| next(&StepInputs { pod: Some(check(&state)), ..world.facts() }, ALL).unwrap();
    assert!(matches!(world.next(ALL), Next::Do(actions) if matches!(actions[..], [Action::CreatePod(_)])));
    assert!(matches!(with(json!({"running": {}})), Next::Wait(_)));
    for reason in ["ImagePullBackOff", "CreateContainerConfigError"] {
        assert!(matches!(with(json!({"waiting": {"reason": reason}})), Next::Attention(_)), "{reason}");
    }
    assert!(matches!(with(json!({"waiting": {"reason": "ContainerCreating"}})), Next::Wait(_)));
    for (code, message, words) in [
        (REFUSED, "It is used.", "failed their check: It is used"),
        // The image of an earlier release.
        (1, "Nothing was changed. It is used.", "failed their check: It is used"),
        (1, "exec sh: no such file", "could not run"),
    ] {
        let Next::Write(plan) = with(json!({"terminated": {"exitCode": code, "message": message}})) else {
            panic!("{message}")
        };
        // Someone may now work on the disks.
        let asked = world.clone().apply(&plan).next(NONE);
        assert!(matches!(&asked, Next::Ask(Question::Swapped, why, _) if why.contains(words)), "{asked:?}");
    }
    let passed = json!({"terminated": {"exitCode": 0}});
    let Next::Write(release) = with(passed.clone()) else { panic!("not released") };
    assert_eq!((release.key, release.value), (key::OUT_OF_SERVICE, None));

    // Neither the Pod of another command nor a check from before the swap counts.
    let mut other = check(&passed);
    other.metadata.annotations = from_value(json!({"garage.rajsingh.info/disk-task": "another"})).unwrap();
    let pool = World::new(POOL).replacing("", Step::NewDisks).held("SafeToService");
    for (world, pod) in [(world, other), (pool, check(&passed))] {
        let removal = Next::Do(vec![Action::DeletePod(Box::new(pod.clone()))]);
        assert_eq!(next(&StepInputs { pod: Some(pod), ..world.facts() }, ALL).unwrap(), removal);
    }
}

#[test]
fn the_identity_is_replaced_only_if_the_plan_has_a_new_metadata_disk() {
    let returned = |flags, phase, reason| {
        let world = World::new(CLAIMS).replacing(flags, Step::Release).with_service("OutOfService", phase);
        world.with_condition("NodeLocalOutOfService", "False", reason)
    };
    let replacing = returned("", "Restoring", "DifferentIdentity").advance(NONE);
    assert_eq!(replacing.annotations[key::REPLACE_IDENTITY], format!("n2/{}", id(2)));
    let refilling = replacing.with_service("ReplaceIdentity", "Completed").with_identity(9).advance(NONE);
    assert!(
        refilling.record().step == Step::Refill && refilling.annotations.get(key::REPLACE_IDENTITY).is_none()
    );
    assert_eq!(returned("new=data", "InService", "InService").advance(NONE).record().step, Step::Refill);

    for (world, words) in [
        (returned("new=data", "Restoring", "DifferentIdentity"), "another identity"),
        (returned("", "InService", "InService"), "old identity"),
    ] {
        assert!(world.advance(ALL).record().halted.unwrap().contains(words));
    }
}

#[test]
fn a_change_by_another_client_halts_the_replacement() {
    let world = |step| World::new(CLAIMS).replacing("", step);
    let mut held_later = world(Step::SetAside).held("SafeToService");
    held_later.status["nodeLocalService"]["startedAt"] = json!(at(900));
    for (world, words) in [
        (world(Step::Hold), "ended its hold"),
        (world(Step::NewDisks), "ended its hold"),
        (held_later, "ended its hold"),
        (world(Step::Verify).with_identity(9), "identity was replaced"),
        (world(Step::Release).held("NotProven"), "held it again"),
        (world(Step::Replace), "withdrawn"),
    ] {
        let record = world.advance(ALL).record();
        assert!(
            record.is_paused()
                && record.halted.is_some_and(|why| why.contains(words) && why.contains("--cancel"))
        );
    }
}
