//! The removal of a member that hands over to a successor.

use rstest::rstest;

use super::super::*;
use super::world::{HEIR, LEAVING, REST, World, at, id, waiting};
use crate::testing::fixtures::faults::{Faults, pairs, sampled, singles};

/// For each new layout version, whether the member and its heir store data. `None` is a node without a role.
fn versions(world: &World) -> Vec<[Option<bool>; 2]> {
    let made = world.garage.made.values().flatten();
    made.map(|roles| [LEAVING, HEIR].map(|it| roles.get(&id(it)).map(crate::observe::Role::is_storage)))
        .collect()
}

const HANDED_OVER: [[Option<bool>; 2]; 2] = [[Some(false), Some(true)], [None, Some(true)]];

#[test]
fn one_version_moves_the_partitions_and_the_member_is_a_gateway_for_as_long_as_it_runs() {
    let mut world = World::with_heir();
    world.run_to(Phase::Stopping);
    while world.runs {
        assert_eq!(versions(&world), HANDED_OVER[..1]);
        world.turn();
    }
    world.run_to(Phase::Removed);
    assert_eq!(versions(&world), HANDED_OVER);
    assert_eq!(world.garage.skipped, [id(LEAVING)].into());
    assert_eq!(world.garage.newest().trackers, None);
}

#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_call_fails_a_handover_takes_two_versions_and_stops_the_member_only_after_a_proof() {
    let mut calm = World::with_heir();
    calm.run_to(Phase::Removed);
    let writes = calm.garage.faults.made();
    for plan in singles(writes).chain(sampled(pairs(writes), 23)) {
        let mut world = World::with_heir();
        world.garage.faults = Faults::of(plan.clone());
        world.run_to(Phase::Removed);
        assert_eq!(versions(&world), HANDED_OVER, "{plan:?}");
        assert!(!world.runs && !world.recorded, "{plan:?}");
        assert!(world.garage.skipped.iter().all(|it| *it == id(LEAVING)), "{plan:?}");
    }
}

#[rstest]
#[case::it_is_down(|w: &mut World| { w.garage.up.remove(&id(HEIR)); })]
#[case::a_peer_does_not_reach_it(|w: &mut World| w.garage.cut = Some((id(REST[1]), id(HEIR))))]
#[case::it_has_no_identity(|w: &mut World| w.heir.as_mut().unwrap().id = None)]
#[case::its_pod_is_gone(|w: &mut World| w.heir.as_mut().unwrap().role = Err("it does not run".into()))]
fn an_heir_that_is_not_whole_gets_no_role(#[case] inject: fn(&mut World)) {
    for begun in [Phase::Waiting, Phase::Applying] {
        let mut world = World::with_heir();
        inject(&mut world);
        world.stored.as_mut().unwrap().phase = begun;
        world.turns(5);
        assert_eq!(world.reason(), Reason::WaitingForNodes, "{:?}", world.condition);
        assert!(world.garage.made.is_empty());
    }
}

#[test]
fn the_heir_counts_for_the_factor_and_needs_room_for_the_data() {
    let world = World::with_heir();
    let view = world.view();
    let decide = |available: u64| {
        let mut facts = Facts { factor: 4, ..world.facts(&view) };
        facts.disks.get_mut(&id(HEIR)).unwrap().available = available;
        step(&facts, world.stored.as_ref().unwrap()).condition.unwrap().reason
    };
    assert_eq!([decide(1 << 40), decide(1 << 20)], [Reason::Applying, Reason::Refused]);
}

#[rstest]
#[case(Phase::Waiting)]
#[case(Phase::Applying)]
#[case(Phase::Settling)]
fn a_member_that_dies_before_its_metadata_has_moved_is_not_given_up(#[case] phase: Phase) {
    let mut world = World::with_heir();
    world.run_to(phase);
    world.garage.up.remove(&id(LEAVING));
    world.garage.everywhere(|known| {
        let own = known.trackers.as_mut().and_then(|trackers| trackers.get_mut(&id(LEAVING)));
        if let Some(tracker) = own {
            tracker.sync = LayoutVersion(7);
        }
    });
    world.acknowledged = Some(id(LEAVING));
    world.turns(20);
    assert!(
        world.condition.as_ref().unwrap().message.contains("A member dies meanwhile"),
        "{:?}",
        world.condition
    );
    assert!(world.runs && world.garage.skipped.is_empty());
}

#[test]
fn a_long_copy_of_the_tables_is_stalled_only_when_the_successor_comes_no_closer() {
    let mut world = World::with_heir();
    world.run_to(Phase::Settling);
    let mut an_hour_later = |own: u64, copied: u64| {
        (world.now, world.rows) = (world.now + 3600, own);
        let step = world.decide(|view| {
            let mut database = view.databases[&id(LEAVING)].clone();
            database.sizes.block_refs = copied;
            view.databases.insert(id(HEIR), database);
        });
        world.stored = step.removal;
        step.condition.unwrap()
    };
    assert_eq!(an_hour_later(9000, 1000).reason, Reason::Settling);
    let copying = an_hour_later(9000, 4000);
    assert!(copying.reason == Reason::Settling && copying.message.contains("5000 table rows"), "{copying:?}");
    // Clients write to both.
    assert_eq!(an_hour_later(9500, 4500).reason, Reason::Stalled);
}

#[test]
fn a_member_that_dies_later_is_given_up_only_with_an_acknowledgement_and_a_proof() {
    let mut world = World::with_heir();
    world.run_to(Phase::Moving);
    world.garage.up.remove(&id(LEAVING));
    world.turns(20);
    assert_eq!((world.reason(), versions(&world).len()), (Reason::MemberDown, 1));
    (world.acknowledged, world.provable) = (Some(id(LEAVING)), false);
    world.turns(100);
    assert_eq!((world.phase(), world.runs), (Some(Phase::Verifying), true));
    world.provable = true;
    world.run_to(Phase::Removed);
    assert_eq!(versions(&world), HANDED_OVER);
}

#[rstest]
#[case(|it: &mut Member| it.has_clients = true)]
#[case(|it: &mut Member| it.is_last_endpoint = true)]
fn the_member_is_not_stopped_while_the_service_routes_to_it(#[case] inject: fn(&mut Member)) {
    let mut world = World::with_heir();
    world.run_to(Phase::Verifying);
    world.now += 1000;
    let view = world.view();
    let mut facts = world.facts(&view);
    let phase = |facts: &Facts<'_>| step(facts, world.stored.as_ref().unwrap()).removal.unwrap().phase;
    assert_eq!(phase(&facts), Phase::Stopping);
    inject(&mut facts.member);
    assert_eq!(phase(&facts), Phase::Verifying);
}

#[test]
fn a_member_whose_garage_node_has_lost_its_identity_is_not_stopped_while_it_hands_over() {
    let mut world = World::with_heir();
    world.run_to(Phase::Moving);
    world.stored = Some(Removal { node_id: None, ..waiting(id(LEAVING), at(world.now)) });
    world.turns(5);
    assert_eq!((world.phase(), world.runs), (Some(Phase::Waiting), true));
}

#[rstest]
#[case::before_the_stop(true, Phase::Verifying)]
#[case::after_the_stop(false, Phase::Cleaning)]
fn another_node_that_dies_at_the_end_can_be_repaired(#[case] runs: bool, #[case] expected: Phase) {
    let mut world = World::with_heir();
    world.run_to(Phase::Stopping);
    while world.runs != runs {
        world.turn();
    }
    world.garage.up.remove(&id(REST[0]));
    world.provable = false;
    world.turns(5);
    assert_eq!((world.phase(), world.runs, world.recorded), (Some(expected), runs, true));
    world.garage.up.insert(id(REST[0]));
    world.provable = true;
    world.run_to(Phase::Removed);
    assert_eq!(versions(&world), HANDED_OVER);
}
