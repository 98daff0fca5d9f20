//! A removal from its request to its end, with each precondition broken and each write failing.

use holdfast_crds::reports::databases::DatabaseState;
use rstest::rstest;

use super::super::*;
use super::world::{LEAVING, REST, World, at, id, write};
use crate::observe::{Role, StagedChange, Worker, WorkerState};
use crate::testing::fixtures::faults::{Faults, pairs, sampled, singles};

fn reason(step: &RemovalStep) -> Reason {
    step.condition.as_ref().unwrap().reason
}

fn phase(step: &RemovalStep) -> Phase {
    step.removal.as_ref().unwrap().phase
}

fn assert_removed(world: &World, case: &dyn std::fmt::Debug) {
    let made: Vec<Vec<NodeId>> =
        world.garage.made.values().flatten().map(|roles| roles.keys().copied().collect()).collect();
    assert_eq!(made, [REST.map(id)], "{case:?}");
    assert!(!world.runs && !world.recorded, "{case:?}");
    assert!(world.garage.skipped.iter().all(|skipped| *skipped == id(LEAVING)), "{case:?}");
}

#[rstest]
#[case::running(World::new())]
#[case::lost(World::lost())]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_call_fails_a_member_is_removed_in_one_version_and_stopped_only_after_a_proof(
    #[case] start: World,
) {
    let mut calm = start.clone();
    calm.run_to(Phase::Removed);
    assert_removed(&calm, &"no fault");
    assert_eq!(calm.garage.skipped.is_empty(), start.acknowledged.is_none());
    let writes = calm.garage.faults.made();
    for plan in singles(writes).chain(sampled(pairs(writes), 23)) {
        let mut world = start.clone();
        world.garage.faults = Faults::of(plan.clone());
        world.run_to(Phase::Removed);
        assert_removed(&world, &plan);
    }
}

#[test]
fn the_disk_is_to_be_kept_until_the_condition_is_true() {
    let mut world = World::new();
    while world.phase() != Some(Phase::Removed) {
        world.turn();
        let condition = world.condition.as_ref().unwrap();
        assert_eq!(condition.is_true(), world.phase() == Some(Phase::Removed));
        assert_eq!(
            condition.message.starts_with("keep the disk of fast/kn-4"),
            !condition.is_true(),
            "{condition:?}"
        );
        assert_ne!(condition.reason, Reason::Stalled);
    }
}

fn stage(world: &mut World, byte: u8) {
    world.garage.everywhere(|known| known.staged = vec![StagedChange { id: id(byte), role: None }]);
}

fn gateway_down(world: &mut World) {
    let role = Role { zone: "z".to_owned(), capacity: None, tags: Vec::new() };
    world.garage.everywhere(|known| drop(known.roles.insert(id(0x77), role.clone())));
}

#[rstest]
#[case::another_node_is_down(|w: &mut World| { w.garage.up.remove(&id(REST[1])); }, Reason::WaitingForNodes)]
#[case::a_gateway_is_down(gateway_down, Reason::WaitingForNodes)]
#[case::a_link_is_cut(|w: &mut World| w.garage.cut = Some((id(REST[1]), id(REST[2]))), Reason::WaitingForNodes)]
#[case::a_peer_does_not_reach_it(|w: &mut World| w.garage.cut = Some((id(REST[1]), id(LEAVING))), Reason::WaitingForNodes)]
#[case::a_block_is_missing(|w: &mut World| { w.garage.in_error.insert(id(REST[2]), 1); }, Reason::WaitingForNodes)]
#[case::foreign_staging(|w: &mut World| stage(w, REST[0]), Reason::WaitingForLayout)]
#[case::it_is_down(|w: &mut World| { w.garage.up.remove(&id(LEAVING)); }, Reason::Refused)]
#[case::another_identity_is_acknowledged(|w: &mut World| *w = World { acknowledged: Some(id(REST[0])), ..World::lost() }, Reason::Refused)]
fn a_site_that_is_not_whole_begins_no_removal_and_applies_none(
    #[case] inject: fn(&mut World),
    #[case] expected: Reason,
) {
    for begun in [Phase::Waiting, Phase::Applying] {
        let mut world = World::new();
        inject(&mut world);
        world.stored.as_mut().unwrap().phase = begun;
        world.turns(5);
        assert_eq!(world.reason(), expected, "{:?}", world.condition);
        assert!(world.garage.made.is_empty() && world.runs);
    }
}

#[rstest]
#[case::too_few_nodes(|f: &mut Facts<'_>| f.factor = 4, Reason::Refused)]
#[case::too_few_zones(|f: &mut Facts<'_>| f.min_zones = Some(2), Reason::Refused)]
#[case::too_little_space(|f: &mut Facts<'_>| f.disks.get_mut(&id(REST[0])).unwrap().available = 1 << 20, Reason::Refused)]
#[case::not_allowed(|f: &mut Facts<'_>| f.allowed = Err("federated".into()), Reason::Refused)]
#[case::its_metadata_may_be_lost(|f: &mut Facts<'_>| f.suspects = [id(LEAVING)].into(), Reason::Refused)]
#[case::other_metadata_may_be_lost(|f: &mut Facts<'_>| f.suspects = [id(REST[0])].into(), Reason::WaitingForNodes)]
#[case::a_role_that_no_member_records(|f: &mut Facts<'_>| { f.others.remove(&id(REST[0])); }, Reason::Refused)]
#[case::a_copied_identity(|f: &mut Facts<'_>| { f.others.insert(id(LEAVING)); }, Reason::Refused)]
#[case::a_hold(|f: &mut Facts<'_>| f.idle = Err("a hold".into()), Reason::WaitingForOtherOperation)]
#[case::suspended(|f: &mut Facts<'_>| f.free = Err("suspended".into()), Reason::WaitingForOtherOperation)]
#[case::a_member_has_no_role(|f: &mut Facts<'_>| { f.others.insert(id(0x77)); }, Reason::WaitingForLayout)]
fn the_numbers_and_the_other_operations_are_checked_again_before_acting(
    #[case] inject: fn(&mut Facts<'_>),
    #[case] expected: Reason,
) {
    for begun in [Phase::Waiting, Phase::Applying] {
        let mut world = World::new();
        world.run_to(begun);
        let view = world.view();
        let mut facts = world.facts(&view);
        inject(&mut facts);
        let step = step(&facts, world.stored.as_ref().unwrap());
        assert_eq!((reason(&step), step.actions.len()), (expected, 0), "{step:?}");
    }
}

#[test]
fn clients_leave_the_member_before_its_role_does() {
    let mut world = World::new();
    world.run_to(Phase::Applying);
    let view = world.view();
    let mut facts = world.facts(&view);
    facts.member.has_clients = true;
    assert_eq!(step(&facts, world.stored.as_ref().unwrap()).actions, []);
    assert_eq!(world.decide(|_| ()).actions.len(), 2);
}

#[test]
fn the_only_endpoint_keeps_its_role_until_another_member_has_clients_but_not_forever() {
    let changes_layout = |world: &World| {
        let view = world.view();
        let mut facts = world.facts(&view);
        facts.member.is_last_endpoint = true;
        !step(&facts, world.stored.as_ref().unwrap()).actions.is_empty()
    };
    let mut world = World::new();
    world.run_to(Phase::Applying);
    assert!(!changes_layout(&world));
    world.now += 120;
    assert!(changes_layout(&world));

    let mut lost = World::lost();
    lost.run_to(Phase::Applying);
    assert!(changes_layout(&lost), "a dead member serves nobody");
}

#[test]
fn a_dead_member_is_not_given_up_where_it_may_have_the_only_copy() {
    let world = World::lost();
    let view = world.view();
    let facts = Facts { spares_a_dead_node: Err("the factor is 2".to_owned()), ..world.facts(&view) };
    let step = step(&facts, world.stored.as_ref().unwrap());
    assert_eq!((reason(&step), phase(&step)), (Reason::Refused, Phase::Waiting));
}

#[test]
fn the_dead_identity_is_not_skipped_while_another_node_is_down() {
    let mut world = World::lost();
    world.run_to(Phase::Settling);
    world.garage.up.remove(&id(REST[2]));
    world.turns(10);
    assert_eq!((world.reason(), world.garage.skipped.len()), (Reason::WaitingForNodes, 0));
    world.garage.up.insert(id(REST[2]));
    world.run_to(Phase::Removed);
}

#[test]
fn a_member_that_dies_before_its_data_has_moved_is_waited_for_until_its_loss_is_acknowledged() {
    let mut world = World::new();
    world.run_to(Phase::Moving);
    world.garage.up.remove(&id(LEAVING));
    world.turns(5);
    assert_eq!(world.reason(), Reason::MemberDown);
    world.turns(150);
    assert_eq!((world.phase(), world.reason()), (Some(Phase::Moving), Reason::Stalled));
    world.acknowledged = Some(id(LEAVING));
    world.run_to(Phase::Removed);
}

#[test]
fn a_lost_member_that_returns_hands_over_its_data_and_needs_a_new_proof() {
    let mut world = World::lost();
    world.run_to(Phase::Verifying);
    let first = world.stored.as_ref().unwrap().proof_after;
    world.garage.up.insert(id(LEAVING));
    world.run_to(Phase::Moving);
    world.run_to(Phase::Removed);
    assert!(world.stored.unwrap().proof_after > first);
}

fn worker<'v>(view: &'v mut GarageView, name: &str) -> &'v mut Worker {
    let workers = view.workers.get_mut(&id(LEAVING)).unwrap().as_mut().unwrap();
    workers.iter_mut().find(|worker| worker.name == name).unwrap()
}

const RESYNC: &str = "Block resync worker #1";

#[rstest]
#[case::rows(|v: &mut GarageView| v.databases.get_mut(&id(LEAVING)).unwrap().sizes.objects = 1)]
#[case::queued_rows(|v: &mut GarageView| worker(v, "version queue").queue_length = Some(1))]
#[case::no_table_sizes(|v: &mut GarageView| v.databases.clear())]
#[case::no_workers(|v: &mut GarageView| v.workers.clear())]
#[case::a_damaged_database(|v: &mut GarageView| worker(v, "object Merkle").consecutive_errors = 2)]
#[case::a_failing_sync(|v: &mut GarageView| worker(v, "version sync").consecutive_errors = 1)]
#[case::block_errors(|v: &mut GarageView| worker(v, RESYNC).persistent_errors = Some(1))]
#[case::blocks_that_are_due(|v: &mut GarageView| worker(v, RESYNC).state = WorkerState::Busy)]
fn a_member_that_still_has_something_or_does_not_say_is_not_stopped(#[case] change: fn(&mut GarageView)) {
    for (before, next) in [(Phase::Moving, Phase::Verifying), (Phase::Verifying, Phase::Stopping)] {
        let mut world = World::new();
        world.run_to(before);
        while phase(&world.decide(|_| ())) != next {
            let stored = world.stored.clone();
            world.turn();
            if world.phase() == Some(next) {
                world.stored = stored;
            }
        }
        assert_ne!(phase(&world.decide(change)), next);
    }
}

#[test]
fn only_a_proof_of_the_current_layout_that_began_after_the_handover_counts() {
    for late in [Phase::Verifying, Phase::Stopping, Phase::Cleaning] {
        let mut world = World::new();
        world.run_to(late);
        let (view, removal) = (world.view(), world.stored.as_ref().unwrap());
        let after = removal.proof_after.unwrap();
        for verified in
            [None, Some((LayoutVersion(7), after)), Some((LayoutVersion(8), after.plus_seconds(-1)))]
        {
            let facts = Facts { proof: Proof { verified, is_stuck: false }, ..world.facts(&view) };
            let step = step(&facts, removal);
            assert_eq!(
                (phase(&step), reason(&step), step.actions.len()),
                (late, Reason::Verifying, 0),
                "{verified:?}"
            );
        }
        let facts = Facts { proof: Proof { verified: None, is_stuck: true }, ..world.facts(&view) };
        assert_eq!(reason(&step(&facts, removal)), Reason::Stalled);
    }
}

#[test]
fn a_member_whose_data_cannot_be_proven_on_the_others_keeps_running() {
    let mut world = World { provable: false, ..World::new() };
    world.turns(300);
    assert_eq!((world.phase(), world.runs), (Some(Phase::Verifying), true));
}

#[test]
fn a_request_can_be_withdrawn_until_the_member_is_stopped() {
    for (when, end) in [
        (Phase::Waiting, None),
        (Phase::Applying, Some(Phase::Withdrawn)),
        (Phase::Settling, Some(Phase::Withdrawn)),
        (Phase::Moving, Some(Phase::Withdrawn)),
        (Phase::Verifying, Some(Phase::Withdrawn)),
        (Phase::Stopping, Some(Phase::Withdrawn)),
        (Phase::Cleaning, Some(Phase::Removed)),
    ] {
        let mut world = World::new();
        world.run_to(when);
        world.requested = false;
        world.turns(5);
        assert_eq!((world.phase(), world.recorded), (end, end != Some(Phase::Removed)), "{when:?}");
    }
}

#[test]
fn a_withdrawal_leaves_no_change_staged() {
    let mut world = World::new();
    world.run_to(Phase::Applying);
    stage(&mut world, LEAVING);
    world.requested = false;
    world.run_to(Phase::Withdrawn);
    assert_eq!(world.garage.newest().staged, []);
}

#[test]
fn a_member_that_another_client_gives_a_role_again_is_not_stopped() {
    for when in [Phase::Moving, Phase::Verifying, Phase::Stopping, Phase::Cleaning] {
        let mut world = World::new();
        let role = world.garage.newest().roles[&id(LEAVING)].clone();
        world.run_to(when);
        world.garage.everywhere(|known| drop(known.roles.insert(id(LEAVING), role.clone())));
        world.turns(100);
        assert_eq!(
            (world.reason(), world.recorded, world.runs),
            (Reason::Stalled, true, when != Phase::Cleaning)
        );
    }
}

#[test]
fn a_role_that_was_removed_manually_is_not_removed_twice_and_still_needs_its_handover() {
    let mut world = World::new();
    world.garage.everywhere(|known| drop(known.roles.remove(&id(LEAVING))));
    world.run_to(Phase::Removed);
    assert!(world.garage.made.is_empty() && at(world.now) > at(1400));
}

#[test]
fn a_member_without_an_identity_is_stopped_only_if_every_role_belongs_to_another() {
    let mut world = World::new();
    world.stored.as_mut().unwrap().node_id = None;
    assert_eq!(reason(&world.decide(|_| ())), Reason::Refused);
    world.garage.everywhere(|known| drop(known.roles.remove(&id(LEAVING))));
    assert_eq!(phase(&world.decide(|_| ())), Phase::Stopping);
}

#[rstest]
#[case::intact(Some((40, 40)), Phase::Moving, Reason::MovingData)]
#[case::its_tables_were_sent(Some((40, 0)), Phase::Moving, Reason::MovingData)]
#[case::emptied(Some((0, 0)), Phase::Settling, Reason::Stalled)]
#[case::not_reported(None, Phase::Settling, Reason::Settling)]
fn an_emptied_database_does_not_count_as_handed_over(
    #[case] counts: Option<(u64, u64)>,
    #[case] next: Phase,
    #[case] expected: Reason,
) {
    let mut world = World::new();
    world.run_to(Phase::Moving);
    let settling = enter(world.stored.as_ref().unwrap(), Phase::Settling, at(world.now));
    let mut view = world.view();
    let mut database = view.databases.remove(&id(LEAVING)).unwrap();
    if let Some(counts) = counts {
        (database.sizes.blocks, database.sizes.block_refs) = counts;
        view.databases.insert(id(LEAVING), database);
    }
    let intact = Some(DatabaseState { engine: None, blocks: 40, block_refs: 40, process: None });
    let facts = Facts {
        database: Some(DatabaseRecord {
            node_id: id(LEAVING),
            intact,
            data_used: None,
            latest: None,
            suspected_loss: None,
        }),
        spares_a_dead_node: Err("the factor is 1".to_owned()),
        ..world.facts(&view)
    };
    let step = step(&facts, &settling);
    assert_eq!((phase(&step), reason(&step)), (next, expected));
}

#[test]
fn the_member_is_not_restarted_while_another_node_is_down() {
    let mut world = World::new();
    world.run_to(Phase::Moving);
    let actions = |world: &World| {
        let view = world.view();
        let mut facts = world.facts(&view);
        facts.member.disconnect = Some(write("restart"));
        step(&facts, world.stored.as_ref().unwrap()).actions
    };
    assert_eq!(actions(&world), [write("restart")]);
    world.garage.up.remove(&id(REST[2]));
    assert_eq!(actions(&world), []);
}

#[test]
fn a_lost_member_does_not_wait_for_a_member_that_cannot_get_its_role() {
    let world = World::lost();
    let view = world.view();
    let mut facts = world.facts(&view);
    facts.others.insert(id(0x77));
    assert_eq!(phase(&step(&facts, world.stored.as_ref().unwrap())), Phase::Applying);
    facts.factor = 4;
    let refusal = step(&facts, world.stored.as_ref().unwrap()).condition.unwrap();
    assert!(
        refusal.reason == Reason::Refused && refusal.message.ends_with("replace it instead"),
        "{refusal:?}"
    );
}

#[test]
fn a_request_that_waits_too_long_for_the_site_is_stalled() {
    let mut world = World::new();
    world.garage.up.remove(&id(REST[1]));
    world.turns(100);
    assert_eq!((world.phase(), world.reason()), (Some(Phase::Waiting), Reason::Stalled));
    world.garage.up.insert(id(REST[1]));
    world.run_to(Phase::Removed);
}

#[test]
fn a_member_that_has_fallen_silent_keeps_its_role_although_it_still_counts_as_up() {
    let world = World::new();
    let mut view = world.view();
    view.core.as_mut().unwrap().nodes.get_mut(&id(LEAVING)).unwrap().last_seen_secs_ago = Some(55);
    for peer in view.peer_views.iter_mut().flat_map(|views| views.values_mut()).flatten() {
        peer.heard.insert(id(LEAVING), 55);
    }
    let step = step(&world.facts(&view), world.stored.as_ref().unwrap());
    assert_eq!((reason(&step), step.actions.len()), (Reason::WaitingForNodes, 0), "{step:?}");
}

#[rstest]
fn a_member_that_died_before_it_synced_a_layout_version_is_removed(
    #[values(false, true)] has_acknowledged: bool,
) {
    let mut world = World::lost();
    world.garage.hold_up(id(LEAVING), has_acknowledged);
    world.run_to(Phase::Removed);
    assert_removed(&world, &has_acknowledged);
}

#[test]
fn a_federated_site_prints_the_commands_and_continues_once_the_role_is_gone() {
    let decide = |world: &World| {
        let mut view = world.view();
        view.other_sites.nodes = [id(REST[2])].into();
        view.other_sites.proofs_since = Some(Ok(None));
        view.peer_views.as_mut().unwrap().remove(&id(REST[2]));
        let mut facts = world.facts(&view);
        facts.others.remove(&id(REST[2]));
        step(&facts, world.stored.as_ref().unwrap())
    };
    let mut world = World::new();
    assert_eq!(phase(&decide(&world)), Phase::Applying);
    world.run_to(Phase::Applying);
    let waiting = decide(&world);
    assert_eq!((reason(&waiting), &waiting.actions), (Reason::Stalled, &Vec::new()));
    let commands = format!("`garage layout remove {}` and `garage layout apply --version 8`", id(LEAVING));
    assert!(waiting.condition.unwrap().message.contains(&commands));

    let applying = world.stored.clone();
    world.run_to(Phase::Settling);
    world.stored = applying;
    assert_eq!(phase(&decide(&world)), Phase::Settling);
}
