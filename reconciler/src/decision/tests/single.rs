//! A site with three members on claims and a budget.

use holdfast_crds::names::annotation::cluster::{
    CHANGE_RPC_SECRET, OUT_OF_SERVICE, REPLACE_DISK, REPLACE_DISK_REQUEST,
};
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::conditions::ConditionType::{
    DiskReplaced, DisruptionAllowed, NodeLocalOutOfService, RpcSecretChanged,
};
use holdfast_crds::reports::conditions::{Condition, OutOfServiceReason};
use holdfast_crds::reports::status::Time;
use serde_json::json;

use super::{expect, patch};
use crate::act::Kind;
use crate::decision::disk::{self, DiskMemory};
use crate::decision::guards::Guards;
use crate::decision::{Answers, Decision, Need, Undecided, decide, proofs, status};
use crate::operations::maintenance::hold::HOW_TO_RELEASE;
use crate::operations::replace_disk::next::Next;
use crate::operations::replace_disk::{Action, Found, Inquiry, Work};
use crate::site_requests::machines::Machine;
use crate::site_requests::{Error, Site};
use crate::status::Parts;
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
    decide(&world.scene().input(), answers).err().map(|undecided| match undecided {
        Undecided::Needs(need) => need,
        Undecided::Unwritable(why) => panic!("{why}"),
    })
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
    let named = |mut world: World| world.reconcile(&world.scene()).status.records.remove("operation");
    assert_eq!(named(requested(CHANGE_RPC_SECRET, "one")), Some(Some(json!("change-rpc-secret"))));
    assert_eq!(named(requested(OUT_OF_SERVICE, MEMBER)), Some(Some(json!("hold"))));
    assert_eq!(named(caught_up()), Some(None));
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
    let decided = |world: &World, found: &Found| {
        let mut decision = world.decide(&world.scene());
        let (site, _) = decision.disk.need.take().unwrap();
        decision.resume(site, found, Time::new(now()))
    };
    let mut found = Found::default();
    assert!(
        matches!(decided(&world, &found).disk.need, Some((_, Inquiry::Machine(Some(node)))) if node == "kn-2")
    );
    found.machine = Some(Err(Error::failed("nodes is forbidden")));
    expect(&decided(&world, &found), DiskReplaced, "Refused", "nodes is forbidden");
    found.machine = Some(Ok(Machine::Ready));
    let decision = decided(&world, &found);
    assert!(matches!(decision.disk.need, Some((_, Inquiry::Trial(_)))), "{:?}", decision.disk.condition);

    let actions = vec![Action::Reserve("volume".to_owned(), None)];
    found.trial = Some(Ok(Some(Next::Do(actions.clone()))));
    let Some((_, Inquiry::Permissions(needed))) = decided(&world, &found).disk.need else {
        panic!("no permission is checked")
    };
    for (granted, reason, work) in
        [([].into(), "NeedsPermission", None), (needed, "Replacing", Some(Work::Do(actions)))]
    {
        found.permissions = Some(Ok(granted));
        let decision = decided(&world, &found);
        expect(&decision, DiskReplaced, reason, "");
        assert_eq!(decision.disk.work, work);
    }

    // An outage is named, unless that would hide what the administrator must do.
    found.trial = Some(Err(Error::unavailable("no answer")));
    for (reason, message) in [("Replacing", Some("step 1; now: no answer")), ("NeedsWork", None)] {
        let stored = json!({"type": "DiskReplaced", "status": "False", "reason": reason, "message": "step 1; now: waiting", "lastTransitionTime": now()});
        patch(&mut world, &json!({"status": {"conditions": [stored]}}));
        let Decision { status, disk, .. } = decided(&world, &found);
        assert_eq!(status.conditions.get("DiskReplaced").map(|it| it.message.as_str()), message);
        assert!(disk.work.is_none() && status.removed_conditions.iter().all(|it| it != "DiskReplaced"));
    }
}

#[test]
fn a_hold_does_not_advise_releasing_a_member_without_disks() {
    let (mut world, now) = (World::settled(true), Time::new(now()));
    let request = format!("{MEMBER}/{}", id(0x22)).parse().unwrap();
    for (step, is_advised) in
        [(Step::Verify, true), (Step::SetAside, false), (Step::NewDisks, false), (Step::Cancel, false)]
    {
        let record = Record::new(&world.kubernetes().cluster, &request, now).at(step, now);
        patch(&mut world, &json!({"metadata": {"annotations": {REPLACE_DISK: record.text()}}}));
        let mut parts = Parts::default();
        parts.set(
            NodeLocalOutOfService,
            Condition::yes(OutOfServiceReason::SafeToService, format!("you may wipe it{HOW_TO_RELEASE}")),
        );
        let found = Found { objects: Some(Err(Error::failed("no volumes"))), ..Found::default() };
        let site = Box::new(Site::new((*world.kubernetes().cluster).clone(), Vec::new()));
        let parts = status::with_disk(parts, &disk::resume(site, &DiskMemory::default(), &found, now));
        let message = &parts.conditions[NodeLocalOutOfService.as_str()].message;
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
