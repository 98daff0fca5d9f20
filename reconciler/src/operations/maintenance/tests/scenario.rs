//! Hold, swap, release, replace: every write and call fails, and a second machine fails after each reconciliation.

use std::sync::OnceLock;

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::databases::{DatabaseRecord, DatabaseState, LossSign, SuspectedLoss};
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::resources::crd;
use rstest::rstest;
use serde_json::Value;

use super::world::{Backend, STAYS, World};
use crate::act::Kind;
use crate::testing::fixtures::faults::{Fault, sampled};

/// The state after each reconcile of a scenario without faults.
pub(crate) fn states() -> &'static [World] {
    states_on(Backend::Pool)
}

pub(crate) fn states_on(backend: Backend) -> &'static [World] {
    static STATES: [OnceLock<Vec<World>>; 2] = [OnceLock::new(), OnceLock::new()];
    STATES[backend as usize].get_or_init(|| {
        let mut world = World::on(backend);
        let mut states = vec![world.clone()];
        while !world.is_at_its_end() {
            assert!(states.len() < 100, "no end");
            world.turn();
            states.push(world.clone());
        }
        states
    })
}

#[rstest]
fn a_disk_is_swapped_in_one_version_and_nothing_is_left_to_do(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let mut world = states_on(backend).last().unwrap().clone();
    world.finish(&"calm");
    assert_eq!(world.garage.made.len(), 1, "one version");
    let names = &world.garage.faults.names;
    for call in ["UpdateClusterLayout", "ApplyClusterLayout", "ClusterLayoutSkipDeadNodes"] {
        assert_eq!(names.iter().filter(|one| **one == call).count(), 1, "{call}: {names:?}");
    }
}

#[rstest]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_call_fails_and_however_the_whole_scenario_ends_well(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let states = states_on(backend);
    let names = &states.last().unwrap().garage.faults.names;
    let cases = names.iter().enumerate().flat_map(|(at, name)| {
        // A server answers late or does nothing; a Garage that hangs may do it late.
        let faults = if name.contains("Cluster") && *name != "GarageCluster" {
            [Some(Fault::Before), Some(Fault::After), Some(Fault::Late)]
        } else {
            [Some(Fault::Before), Some(Fault::Crash), None]
        };
        faults.into_iter().flatten().map(move |fault| (at, fault))
    });
    for (at, fault) in sampled(cases, 3) {
        // Up to there, it is the scenario without faults.
        let same = states.iter().rev().find(|world| world.garage.faults.made() <= at).unwrap();
        let mut world = same.clone();
        world.garage.faults.fail(at, fault);
        world.finish(&(at, fault));
        assert_eq!(world.garage.made.len(), 1, "{at} {fault:?}");
    }
}

/// One of the other two members is powered off after each reconcile of the scenario, and comes back.
#[rstest]
#[ignore = "ci: it repeats a scenario for each fault"]
fn a_second_machine_that_fails_after_any_reconcile_loses_nothing_and_the_scenario_goes_on_when_it_is_back(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    for (at, before) in sampled(states_on(backend).iter().enumerate(), 2) {
        let mut world = before.clone();
        (world.second_failure, world.admin_is_idle) = (true, true);
        world.off = Some(STAYS[1].to_owned());
        for _ in 0..6 {
            world.turn();
        }
        (world.off, world.admin_is_idle) = (None, false);
        world.advance(1);
        world.second_failure = false;
        world.finish(&at);
        assert_eq!(world.garage.made.len(), 1, "after pass {at}");
    }
}

#[rstest]
fn a_disk_that_was_safe_is_not_while_another_member_lacks_a_block_that_is_needed(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let safe = |world: &World| world.reported(ConditionType::NodeLocalOutOfService).0 == "SafeToService";
    let mut world = states_on(backend).iter().find(|world| safe(world)).unwrap().clone();
    world.admin_is_idle = true;
    let other = crate::site::tests::world::id(0x11);
    // What was deleted waits for the member that is off, and is no loss.
    for (references, expected) in [(0, "SafeToService"), (1, "WaitingForCopies")] {
        world.garage.in_error.insert(other, references);
        world.turn();
        let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
        assert_eq!(reason, expected, "{message}");
    }
    world.garage.in_error.clear();
    world.turn();
    assert!(!safe(&world), "the list empties on a retry while the block is still missing");
    world.advance(1500);
    world.turn();
    assert!(safe(&world), "{:?}", world.reported(ConditionType::NodeLocalOutOfService));
}

#[test]
fn fields_that_are_deprecated_as_never_populated_never_are() {
    let clusters = (Kind::GarageCluster, crd::garage_cluster(None).unwrap(), 8);
    for (kind, definition, count) in [clusters, (Kind::GarageNode, crd::garage_node().unwrap(), 5)] {
        let definition = serde_json::to_value(definition).unwrap();
        let served = definition["spec"]["versions"].as_array().unwrap().last().unwrap();
        let status = &served["schema"]["openAPIV3Schema"]["properties"]["status"]["properties"];
        let never = |field: &&Value| field["description"] == "Deprecated: never populated.";
        let fields: Vec<_> = status.as_object().unwrap().iter().filter(|(_, field)| never(field)).collect();
        assert_eq!(fields.len(), count);
        for object in states().iter().flat_map(|world| world.kube.of(kind)) {
            assert!(object["status"].is_object());
            for (name, _) in &fields {
                assert!(object["status"][name].is_null(), "{kind:?} has {name}");
            }
        }
    }
}

#[rstest]
fn a_held_disk_is_not_safe_while_another_member_may_have_lost_its_metadata(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let mut world = World::on(backend);
    world.turn_to(ServicePhase::OutOfService);
    world.admin_is_idle = true;
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "SafeToService");
    let since = world.service().unwrap().started_at.unwrap();
    world.databases = vec![DatabaseRecord {
        node_id: world.kube.running().into_iter().next().unwrap().1,
        intact: None,
        data_used: None,
        latest: None,
        suspected_loss: Some(SuspectedLoss { sign: LossSign::Shrunk, since, seen: DatabaseState::default() }),
    }];
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert!(
        reason != "SafeToService" && message.contains("may have lost its metadata"),
        "{reason}: {message}"
    );
}
