//! A site with three members on claims and a budget.

use holdfast_crds::names::annotation::cluster::{CHANGE_RPC_SECRET, OUT_OF_SERVICE, REPLACE_DISK_REQUEST};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::ConditionType::{DiskReplaced, DisruptionAllowed, RpcSecretChanged};
use holdfast_crds::reports::conditions::{Condition, OutOfServiceReason};

use serde_json::json;

use super::{expect, patch};
use crate::act::{Action, Kind};
use crate::decision::actions::Source;
use crate::decision::disk;
use crate::decision::guards::Guards;
use crate::decision::{Answers, Decision, Need, conclude, plan, proofs, status};

use crate::operations::replace_disk::Read;
use crate::operations::replace_disk::next::Next;
use crate::site_requests::Error;
use crate::site_requests::machines::Machine;

use crate::testing::sim::pools::{World, id, now};
use crate::testing::sim::reconcile::evictable;

const MEMBER: &str = "site-a-storage-1";

pub(super) fn caught_up() -> World {
    let mut world = World::proven(true);
    for node in ["kn-1", "kn-2", "kn-3"] {
        world.edit(Kind::Node, node, |it| {
            it["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
        });
    }
    assert_eq!(evictable(&world), 3);
    world
}

pub(super) fn requested(key: &str, value: &str) -> World {
    let mut world = caught_up();
    patch(&mut world, &json!({"metadata": {"annotations": {key: value}}}));
    world
}

fn need(world: &World, answers: &Answers) -> Option<Need> {
    plan(&world.scene().input(), answers).err()
}

#[test]
fn only_an_operation_needs_a_further_read() {
    let first = |world: World| need(&world, &Answers::default());
    assert!(first(caught_up()).is_none());
    assert!(
        matches!(first(requested(OUT_OF_SERVICE, MEMBER)), Some(Need::Member(it)) if it.to_string() == MEMBER)
    );
    assert!(matches!(first(requested(CHANGE_RPC_SECRET, "one")), Some(Need::Keys)));
}

#[test]
fn the_status_names_an_operation_only_while_it_is_open() {
    let named = |mut world: World| world.reconcile(&world.scene()).status.fields.operation;
    assert_eq!(named(requested(CHANGE_RPC_SECRET, "one")), Some("change-rpc-secret".to_owned()));
    assert_eq!(named(requested(OUT_OF_SERVICE, MEMBER)), Some("hold".to_owned()));
    assert_eq!(named(caught_up()), None);
}

#[test]
fn nothing_may_go_down_from_the_reconcile_in_which_an_operation_begins() {
    let mut world = requested(CHANGE_RPC_SECRET, "one");
    let decision = world.reconcile(&world.scene());
    expect(&decision, RpcSecretChanged, "Changing", "");
    expect(&decision, DisruptionAllowed, "PreconditionsNotMet", "the RPC secret is being changed");
    assert_eq!((decision.plans.verdicts.restart.is_whole.is_ok(), evictable(&world)), (false, 0));
}

/// Each repair would be recorded as launched and then not be sent. After three, the proof would give up on the node.
#[test]
fn the_proof_and_the_verdicts_are_told_while_no_action_is_allowed() {
    let (world, later) = (caught_up(), now().as_second() + 60);
    for (guards, why, reason) in [
        (Guards { contested_until: later, pruned: None }, "another controller", "PreconditionsNotMet"),
        (
            Guards { contested_until: 0, pruned: Some((Vec::new(), later)) },
            "prunes status fields",
            "NotObserved",
        ),
    ] {
        let mut scene = world.scene();
        scene.guards = guards;
        assert!(proofs::site(&scene.input()).busy.unwrap().what.contains(why));
        let decision = world.decide(&scene);
        expect(&decision, DisruptionAllowed, reason, "");
        assert!(decision.plans.verdicts.restart.is_whole.unwrap_err().contains(why));
    }
}

#[test]
fn a_disk_replacement_asks_for_its_trial_and_then_for_its_permissions() {
    let mut world = requested(REPLACE_DISK_REQUEST, &format!("{MEMBER}/{}", id(0x22)));
    let decided = |world: &World, answers: &Answers| {
        let scene = world.scene();
        let plans = world.resolve(&scene, |answers| plan(&scene.input(), answers));
        disk::plan(&scene.input(), &plans, answers).map(|disk| conclude(&scene.input(), plans, disk))
    };
    let actions = |decision: &Decision| {
        decision.actions.iter().find(|it| it.source == Source::DiskReplacement).unwrap().actions.clone()
    };
    let mut answers = Answers::default();
    assert!(
        matches!(decided(&world, &answers), Err(Need::Disks(_, Read::Machine(Some(node)))) if node == "kn-2")
    );
    answers.disks.machine = Some(Err(Error::failed("nodes is forbidden")));
    expect(&decided(&world, &answers).unwrap(), DiskReplaced, "Refused", "nodes is forbidden");
    answers.disks.machine = Some(Ok(Machine::Ready));
    assert!(matches!(decided(&world, &answers), Err(Need::Disks(_, Read::Trial(_)))));

    let wanted = vec![Action::Reserve("volume".to_owned(), None, "claim".to_owned())];
    answers.disks.trial = Some(Ok(Some(Next::Do(wanted.clone()))));
    let Err(Need::Permissions(needed)) = decided(&world, &answers) else {
        panic!("no permission is checked")
    };
    for (granted, reason, due) in [([].into(), "NeedsPermission", Vec::new()), (needed, "Replacing", wanted)]
    {
        answers.permissions = Some(Ok(granted));
        let decision = decided(&world, &answers).unwrap();
        expect(&decision, DiskReplaced, reason, "");
        assert_eq!(actions(&decision), due);
    }

    // An outage is named, unless that would hide what the administrator must do.
    answers.disks.trial = Some(Err(Error::unavailable("no answer")));
    for (reason, message) in [("Replacing", Some("step 1; now: no answer")), ("NeedsWork", None)] {
        let stored = json!({"type": "DiskReplaced", "status": "False", "reason": reason, "message": "m", "lastTransitionTime": now()});
        patch(
            &mut world,
            &json!({"status": {"conditions": [stored], "details": {"diskReplacement": {"position": "step 1"}}}}),
        );
        let decision = decided(&world, &answers).unwrap();
        assert_eq!(decision.status.conditions.get("DiskReplaced").map(|it| it.message.as_str()), message);
        assert!(
            actions(&decision).is_empty() && !decision.status.removed_conditions.contains(&"DiskReplaced")
        );
    }
}

#[test]
fn a_hold_does_not_advise_releasing_a_member_without_disks() {
    let safe = Condition::yes(OutOfServiceReason::SafeToService, "you may wipe it".to_owned()).written();
    for (step, is_advised) in
        [(Step::Verify, true), (Step::SetAside, false), (Step::NewDisks, false), (Step::Cancel, false)]
    {
        let message = status::hold(&safe, Some(step)).message;
        assert_eq!(message.contains("bring the member back"), is_advised, "{message}");
        assert_eq!(message.contains("follow DiskReplaced"), !is_advised, "{message}");
        assert_eq!(message.contains("may wipe"), step != Step::Cancel, "{message}");
    }
}

#[test]
fn the_remark_about_unread_counters_names_the_cause() {
    let world = caught_up();
    let mut scene = world.scene();
    scene.observation.garage.missed_writes.clear();
    scene.failed_reads.metrics_pages =
        scene.memory.identities.values().map(|id| (*id, crate::garage::Error::Timeout)).collect();
    let decision = world.decide(&scene);
    let condition = decision.published(DisruptionAllowed);
    assert!(
        condition.is_true() && condition.message.contains("(no answer in time), so a write"),
        "{condition:?}"
    );
}
