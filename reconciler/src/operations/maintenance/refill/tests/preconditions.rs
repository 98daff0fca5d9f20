//! The preconditions of a replacement, each violated separately.

use std::collections::BTreeMap;

use rstest::rstest;

use super::super::*;
use super::world::{A, B, NEW, OLD, World, id, reason, request, role};
use crate::observe::{Partition, Role, StagedChange};

type Break = fn(&mut World);
type BreakFacts = fn(&mut Facts<'_>);

#[rstest]
#[case::a_fourth_node_is_down(|w: &mut World| w.roles(|r| { r.insert(id(0x33), role("kn-9")); }), Reason::WaitingForQuorum)]
#[case::another_node_is_down(|w: &mut World| w.down(B), Reason::WaitingForQuorum)]
#[case::a_link_is_broken(|w: &mut World| w.garage.cut = Some((id(A), id(B))), Reason::WaitingForQuorum)]
#[case::a_gateway_is_down(|w: &mut World| w.roles(|r| { r.insert(id(0x33), Role { capacity: None, ..role("kn-9") }); }), Reason::WaitingForQuorum)]
#[case::the_old_one_is_up(|w: &mut World| w.garage.start_empty(id(OLD)), Reason::WaitingForOldIdentity)]
#[case::the_role_of_another_member(|w: &mut World| w.roles(|r| { r.insert(id(OLD), role("kn-8")); }), Reason::WaitingForOldIdentity)]
#[case::both_roles(|w: &mut World| w.roles(|r| { r.insert(id(NEW), role("kn-1")); }), Reason::BothIdentitiesInLayout)]
#[case::foreign_staging(
    |w: &mut World| w.stage(&[StagedChange { id: id(A), role: None }]),
    Reason::ForeignStagedChanges
)]
#[case::half_of_ours(
    |w: &mut World| w.stage(&[StagedChange { id: id(OLD), role: None }]),
    Reason::ForeignStagedChanges
)]
#[case::unsettled(|w: &mut World| w.garage.everywhere(|known| {
    known.trackers = Some(BTreeMap::new());
    known.before = known.roles.keys().copied().collect();
}), Reason::WaitingForLayout)]
#[case::no_process(|w: &mut World| w.down(NEW), Reason::WaitingForNewProcess)]
#[case::a_peer_does_not_see_it(|w: &mut World| w.garage.cut = Some((id(B), id(NEW))), Reason::WaitingForPeers)]
#[case::a_pin_write_is_refused(|w: &mut World| w.refused = true, Reason::PinWriteRefused)]
#[case::stale(|w: &mut World| { w.pin = id(0x77); w.status = id(0x77); }, Reason::Refused)]
fn each_precondition_that_fails_waits_with_its_own_reason_and_changes_nothing(
    #[case] inject: Break,
    #[case] expected: Reason,
) {
    let mut world = World::new();
    inject(&mut world);
    let (view, request) = (world.view(), request());
    let waiting = world.decide(&view, &request);
    assert_eq!(reason(&waiting), expected, "{:?}", waiting.condition);
    assert_eq!(waiting.actions, []);
    let service = waiting.service.clone().unwrap();
    assert_eq!((service.phase, service.replacement.as_ref()), (Phase::Waiting, None));
    // It continues once the fault is fixed.
    let mut fixed = World::new();
    fixed.stored = Some(service);
    let view = fixed.view();
    let next = fixed.decide(&view, &request);
    assert_eq!((reason(&next), next.service.unwrap().phase), (Reason::Applying, Phase::Applying));
    assert_eq!(next.actions, [], "the intent is written first");
}

#[rstest]
#[case::external_operation(|f: &mut Facts<'_>| f.free = Err("a drain".into()), Reason::WaitingForOtherOperation)]
#[case::fewer_roles_than_the_factor(|f: &mut Facts<'_>| f.factor = 4, Reason::WaitingForLayoutRoles)]
#[case::used_elsewhere(|f: &mut Facts<'_>| f.used_by = Some("other".into()), Reason::IdentityInUse)]
#[case::a_rule(|f: &mut Facts<'_>| f.allowed = Err("V8".into()), Reason::Refused)]
#[case::pins_unread(|f: &mut Facts<'_>| f.pins = Err("unread".into()), Reason::WaitingForNewProcess)]
#[case::the_old_disk_is_still_there(
    |f: &mut Facts<'_>| f.process = Ok(NewProcess { id: id(OLD), ..*f.process.as_ref().unwrap() }),
    Reason::WaitingForNewProcess
)]
fn what_kubernetes_shows_is_asked_for_too(#[case] inject: BreakFacts, #[case] expected: Reason) {
    let world = World::new();
    let (view, request) = (world.view(), request());
    let mut facts = world.facts(&view, &request);
    inject(&mut facts);
    let waiting = step(&facts, None);
    assert_eq!((reason(&waiting), waiting.actions.len()), (expected, 0));
}

#[test]
fn a_site_with_more_nodes_than_the_factor_replaces_an_identity_in_one_version() {
    let mut world = World::new();
    world.roles(|roles| drop(roles.insert(id(0x33), role("kn-9"))));
    let known = world.garage.newest().clone();
    world.garage.nodes.insert(id(0x33), known);
    world.back(0x33);
    world.run_to(Phase::Completed);
    let made: Vec<Vec<NodeId>> =
        world.garage.made.values().flatten().map(|roles| roles.keys().copied().collect()).collect();
    assert_eq!(made, [[A, B, 0x33, NEW].map(id)]);
    assert_eq!(world.garage.skipped, [id(OLD)].into());
}

#[test]
fn beside_another_operator_a_process_that_nobody_knows_is_introduced_first() {
    let mut world = World { pools_managed: false, ..World::new() };
    world.garage.strangers.insert(id(NEW));
    let waiting = world.decided();
    assert_eq!(reason(&waiting), Reason::WaitingForPeers);
    assert!(
        matches!(waiting.actions.as_slice(), [Action::ConnectNodes { peers, .. }] if peers[0].id == id(NEW))
    );
    world.run_to(Phase::Completed);
    world.assert_replaced(&"introduced");
}

#[test]
fn peers_that_miss_the_new_process_are_asked_again_soon_and_only_at_first() {
    let mut world = World::new();
    world.garage.cut = Some((id(B), id(NEW)));
    for (now, after) in [(0, AT_ONCE), (2, AT_ONCE), (3, ACTIVE), (-60, ACTIVE)] {
        world.now = now;
        let waiting = world.decided();
        assert_eq!(waiting.wake_after, Some(after), "at {now}");
        world.stored = waiting.service;
    }
}

#[test]
fn a_disk_that_is_smaller_than_the_role_or_full_or_unknown_is_not_taken() {
    let world = World::new();
    let request = request();
    for (partition, word) in [
        (Some(Partition { available: 1 << 29, total: 1 << 29 }), "correct disk"),
        (Some(Partition { available: 0, total: 1 << 31 }), "no free space"),
        (None, "does not report"),
    ] {
        let mut view = world.view();
        view.core.as_mut().unwrap().nodes.get_mut(&id(NEW)).unwrap().data_partition = partition;
        let waiting = step(&world.facts(&view, &request), None);
        assert_eq!(reason(&waiting), Reason::WaitingForRoom);
        assert!(waiting.condition.unwrap().message.contains(word));
    }
}

/// A file system shows less than its device has, and no capacity can be lowered while the old identity is dead.
#[test]
fn a_disk_like_the_old_one_is_taken_although_the_role_promises_more_and_that_of_the_system_is_not() {
    let (world, request) = (World::new(), request());
    let gib = 1 << 30;
    for (told, recorded, total, taken) in [
        (None, None, gib / 100 * 97, true),
        (None, None, gib / 2, false),
        (Some(gib / 2), None, gib / 2, true),
        (None, Some(gib / 2), gib / 100 * 49, true),
        (None, Some(gib / 2), gib / 4, false),
        (Some(gib * 4), Some(gib * 4), gib, true),
    ] {
        let mut view = world.view();
        let nodes = &mut view.core.as_mut().unwrap().nodes;
        let disk = |total| Partition { available: total, total };
        nodes.get_mut(&id(OLD)).unwrap().data_partition = told.map(disk);
        nodes.get_mut(&id(NEW)).unwrap().data_partition = Some(disk(total));
        let mut facts = world.facts(&view, &request);
        facts.old_disk = recorded;
        let step = step(&facts, None);
        let refused = step.condition.map(|reported| reported.reason) == Some(Reason::WaitingForRoom);
        assert_eq!(refused, !taken, "{told:?} {recorded:?} {total}");
    }
}

#[rstest]
fn a_member_that_died_before_it_synced_a_layout_version_is_replaced(
    #[values(false, true)] has_acknowledged: bool,
) {
    let mut world = World::new();
    world.garage.hold_up(id(OLD), has_acknowledged);
    world.run_to(Phase::Completed);
    world.assert_replaced(&has_acknowledged);
}
