//! Hold, swap, release, replace: every write and call fails, and a second machine fails after each reconciliation.

use std::sync::OnceLock;

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::resources::crd;
use rstest::rstest;
use serde_json::Value;

use super::world::{Backend, Goal, MaintainedSite, NEW, STAYS, old};
use crate::act::Kind;
use crate::site::tests::world::id;
use crate::testing::fixtures::faults::{Fault, sampled};

/// The state after each reconcile of a scenario without faults.
pub(crate) fn states() -> &'static [MaintainedSite] {
    states_on(Backend::Pool)
}

pub(crate) fn states_on(backend: Backend) -> &'static [MaintainedSite] {
    static STATES: [OnceLock<Vec<MaintainedSite>>; 2] = [OnceLock::new(), OnceLock::new()];
    STATES[backend as usize].get_or_init(|| {
        let mut world = MaintainedSite::on(backend);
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
fn with_nonsense_in_every_message_a_proof_a_hold_and_a_refill_take_the_same_actions(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let mut world = MaintainedSite::unproven(backend);
    world.kube.checks_messages = true;
    world.turn_to(ServicePhase::Completed);
    world.prove();
}

#[test]
fn a_hold_advises_to_wait_only_for_a_proof_that_can_continue() {
    let mut world = MaintainedSite::unproven(Backend::Claims);
    let mut advice_after_turns = |edit: fn(&mut MaintainedSite)| {
        edit(&mut world);
        for _ in 0..3 {
            world.turn();
        }
        world.reported(ConditionType::NodeLocalOutOfService).1
    };
    let running = advice_after_turns(|_| {});
    assert!(running.contains("a proof is running: wait for it"), "{running}");
    let stopped = advice_after_turns(|world| {
        for node in [id(0x11), id(0x22), old()] {
            world.kube.storage.node_mut(node).items = 0;
        }
    });
    assert!(stopped.contains("its proof is stopped with the reason MetadataMayBeLost"), "{stopped}");
}

/// Each reconcile that reports `SafeToService` is also compared with the model, as in every test of this site.
#[rstest]
fn no_block_is_lost_from_the_proof_to_the_refill_although_the_held_member_had_the_only_copy(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let mut world = MaintainedSite::unproven(backend);
    let others = [id(0x11), id(0x22)];
    // Block files have vanished, which only a blocks repair finds.
    for other in others {
        world.kube.storage.node_mut(other).blocks &= !1;
    }
    for _ in 0..3 {
        world.turn();
    }
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "WaitingForProof");
    assert_eq!(others.map(|other| world.kube.storage.lacked_by(other)), [1, 1]);
    world.turn_to(ServicePhase::OutOfService);
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "SafeToService");

    // A client writes, the disk is wiped, and the hold is released.
    world.kube.storage.write();
    let wiped = world.kube.storage.node_mut(old());
    (wiped.items, wiped.blocks) = (0, 0);
    world.turn_to(ServicePhase::Applying);
    assert_eq!((world.goal, world.kube.storage.lacked_by(id(NEW))), (Goal::Replaced, 0b1111));
    world.finish(&"replaced");
    assert_ne!(world.kube.storage.lacked_by(id(NEW)), 0, "the refill outlasts the replacement");

    world.prove();
    assert_eq!(world.kube.storage.acknowledged, 0b1111);
    assert_eq!([others[0], others[1], id(NEW)].map(|node| world.kube.storage.lacked_by(node)), [0; 3]);
}

#[rstest]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_call_fails_and_however_the_whole_scenario_ends_well(
    #[values(Backend::Pool, Backend::Claims)] backend: Backend,
) {
    let states = states_on(backend);
    let names = &states.last().unwrap().garage.faults.names;
    let cases = names.iter().enumerate().flat_map(|(at, name)| {
        // Only a call to Garage can take effect after it has timed out.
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
    let safe =
        |world: &MaintainedSite| world.reported(ConditionType::NodeLocalOutOfService).0 == "SafeToService";
    let mut world = states_on(backend).iter().find(|world| safe(world)).unwrap().clone();
    world.admin_is_idle = true;
    let other = id(0x11);
    // The deletion of a block waits for the stopped member, which is no loss.
    for (deletions, errored, expected) in [(1, 0, "SafeToService"), (0, 1, "WaitingForCopies")] {
        let node = world.kube.storage.node_mut(other);
        (node.deletions, node.errored) = (deletions, errored);
        world.turn();
        let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
        assert_eq!(reason, expected, "{message}");
    }
    world.kube.storage.node_mut(other).errored = 0;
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
    let mut world = MaintainedSite::on(backend);
    world.turn_to(ServicePhase::OutOfService);
    world.admin_is_idle = true;
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "SafeToService");
    world.kube.storage.node_mut(id(0x11)).items = 0;
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert!(
        reason != "SafeToService" && message.contains("may have lost its metadata"),
        "{reason}: {message}"
    );
}
