//! A machine is permanently gone, and its successor has another name (R12).

use rstest::rstest;
use serde_json::json;

use super::super::*;
use super::world::{MEMBER, MaintainedSite, NEW, SERVICED, old};
use crate::act::Kind;
use crate::site::tests::world::{Disk, NAME, id};
use crate::testing::fixtures::faults::{Fault, sampled};

const SUCCESSOR: &str = "kn-4";
const REPLACED: ConditionType = ConditionType::NodeLocalIdentityReplaced;
const POOLS: ConditionType = ConditionType::NodeLocalPoolsReady;

fn request() -> String {
    format!("{MEMBER}/{}", old())
}

fn add(world: &mut MaintainedSite, name: &str, identity: u8) {
    let node = json!({"apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "uid": format!("node-{name}-{identity}"), "labels": {"disk": "fast"}}});
    world.kube.put(Kind::Node, node);
    world.kube.disks.insert(name.to_owned(), Disk { id: id(identity), mounted: true });
}

/// The Pods of a Node go with it.
fn remove(world: &mut MaintainedSite, name: &str) {
    world.kube.disks.remove(name);
    world.kube.objects.retain(|target, _| {
        !(target.kind == Kind::Node && target.name == name
            || target.kind == Kind::Pod && target.name.ends_with(name))
    });
}

/// The machine is gone with its Node, and somebody added others.
fn gone(successors: &[(&str, u8)]) -> MaintainedSite {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    remove(&mut world, SERVICED);
    for (name, identity) in successors {
        add(&mut world, name, *identity);
    }
    turn(&mut world, 8);
    world
}

fn turn(world: &mut MaintainedSite, states: u32) {
    for _ in 0..states {
        world.turn();
    }
}

/// Nothing is left of the old member, the new one has its records, and it can be held.
fn assert_taken_over(world: &mut MaintainedSite, about: &dyn std::fmt::Debug) {
    for _ in 0..40 {
        if world.phase() == Some(Phase::Completed) {
            break;
        }
        world.turn();
    }
    turn(world, 4);
    let (reason, message) = world.reported(REPLACED);
    assert_eq!(reason, "Replaced", "{about:?}: {message} {:?}", world.service());
    assert_eq!(world.reported(POOLS).0, "Converged", "{about:?}: {:?}", world.reported(POOLS));
    let roles = world.garage.newest().roles.clone();
    assert_eq!((roles.len(), roles.contains_key(&old())), (3, false), "{about:?}");
    assert!(roles[&id(NEW)].tags.contains(&format!("kubernetes-node:{SUCCESSOR}")), "{about:?}: {roles:?}");
    assert_eq!(world.garage.made.len(), 1, "{about:?}: one version");
    let records = world.kube.of(Kind::GarageNode);
    let of = |node: &str| records.iter().find(|record| record["spec"]["kubernetesNodeName"] == node);
    assert!(of(SERVICED).is_none(), "{about:?}: {:?}", of(SERVICED));
    let own = of(SUCCESSOR).unwrap();
    assert_eq!(own["status"]["nodeId"], id(NEW).to_string(), "{about:?}");
    assert!(own["metadata"]["annotations"].to_string().contains(&id(NEW).to_string()), "{about:?}: the pin");
    let node = world.kube.get(Kind::Node, SUCCESSOR).unwrap().to_string();
    assert_eq!(node.matches(&id(NEW).to_string()).count(), 2, "{about:?}: the claim and the annotation");
}

#[test]
fn the_only_member_without_a_role_takes_over_that_of_a_machine_that_is_gone_and_can_be_held_afterwards() {
    let mut world = gone(&[(SUCCESSOR, NEW)]);
    let (reason, message) = world.reported(POOLS);
    assert_eq!(reason, "RemovalNotManaged", "{message}");
    assert!(message.contains(&format!("{REPLACE_IDENTITY}={}", request())), "{message}");
    assert!(world.garage.made.is_empty(), "nobody asked for it yet");
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    assert_taken_over(&mut world, &"calm");
    // The request stays in Git.
    world.prove();
    world.annotate(OUT_OF_SERVICE, Some("fast/kn-4"));
    turn(&mut world, 12);
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "SafeToService", "{message}");
    world.annotate(OUT_OF_SERVICE, None);
    turn(&mut world, 12);
    assert_eq!(world.phase(), Some(Phase::InService));
    assert_eq!(world.reported(POOLS).0, "Converged");
}

#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_call_fails_the_role_is_taken_over_in_one_version() {
    let calm = gone(&[(SUCCESSOR, NEW)]);
    let before = calm.garage.faults.made();
    let mut whole = calm.clone();
    whole.annotate(REPLACE_IDENTITY, Some(&request()));
    assert_taken_over(&mut whole, &"calm");
    let all = whole.garage.faults.made();
    let cases = (before..all).flat_map(|at| [Fault::Before, Fault::Crash].map(|fault| (at, fault)));
    for (at, fault) in sampled(cases, 3) {
        let mut world = calm.clone();
        world.annotate(REPLACE_IDENTITY, Some(&request()));
        world.garage.faults.fail(at, fault);
        assert_taken_over(&mut world, &(at, fault, &whole.garage.faults.names[at]));
    }
}

#[rstest]
#[case::nobody(&[], &["no longer has a Node", "the pool's labels"])]
#[case::two(&[(SUCCESSOR, NEW), ("kn-5", 0xc5)], &["fast/kn-4 and fast/kn-5 have no role"])]
fn without_exactly_one_successor_nothing_is_done_and_the_condition_says_what_to_do(
    #[case] successors: &[(&str, u8)],
    #[case] words: &[&str],
) {
    let mut world = gone(successors);
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    turn(&mut world, 6);
    let (reason, message) = world.reported(REPLACED);
    assert_eq!(reason, "NoSuccessor", "{message}");
    assert!(words.iter().all(|word| message.contains(word)), "{message}");
    assert!(world.garage.made.is_empty());
    if successors.is_empty() {
        add(&mut world, SUCCESSOR, NEW);
    } else {
        remove(&mut world, "kn-5");
        world
            .kube
            .objects
            .retain(|target, _| target.kind != Kind::GarageNode || !target.name.ends_with("kn-5"));
    }
    assert_taken_over(&mut world, &successors);
}

#[test]
fn a_machine_that_only_was_down_keeps_its_role() {
    let mut world = gone(&[(SUCCESSOR, 0xc5)]);
    add(&mut world, SERVICED, 0x33);
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    turn(&mut world, 10);
    assert!(world.garage.newest().roles.contains_key(&old()));
    let (reason, message) = world.reported(REPLACED);
    assert!(
        ["WaitingForOldIdentity", "WaitingForLayoutRoles"].contains(&reason.as_str()),
        "{reason}: {message}"
    );
}

/// Its tables know nothing of what was deleted since, and would bring it back.
#[test]
fn an_old_machine_that_comes_back_after_its_role_was_given_away_gets_none_until_its_disk_is_emptied() {
    let mut world = gone(&[(SUCCESSOR, NEW)]);
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    assert_taken_over(&mut world, &"before it comes back");
    add(&mut world, SERVICED, 0x33);
    turn(&mut world, 12);
    let (reason, message) = world.reported(POOLS);
    assert_eq!(reason, "RemovalNotManaged", "{message}");
    assert!(message.contains("fast/kn-3 runs with an identity (3333333333333333)"), "{message}");
    assert_eq!(world.garage.newest().roles.len(), 3);
    // Also when the record of the replacement is long gone.
    world.annotate(REPLACE_IDENTITY, None);
    world.kube.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"]["nodeLocalService"] = json!(null));
    turn(&mut world, 6);
    assert_eq!(world.garage.newest().roles.len(), 3);
    // Without its role and its labels, it can be removed permanently.
    world.kube.edit(Kind::Node, SERVICED, |node| {
        node["metadata"]["labels"].as_object_mut().unwrap().remove("disk");
    });
    world.turn();
    let (_, message) = world.reported(POOLS);
    assert!(
        message.contains("kubectl delete garagenode -n objects site-a-node-local-fast-kn-3"),
        "{message}"
    );
    assert!(message.contains("kubectl label node kn-3 garage.rajsingh.info/"), "{message}");
}

#[test]
fn a_machine_that_comes_back_while_its_role_is_given_away_changes_nothing() {
    let mut calm = gone(&[(SUCCESSOR, NEW)]);
    calm.annotate(REPLACE_IDENTITY, Some(&request()));
    for phase in [Phase::Applying, Phase::Settling, Phase::RepairingPins] {
        let mut world = calm.clone();
        world.turn_to(phase);
        add(&mut world, SERVICED, 0x33);
        for _ in 0..40 {
            world.turn();
        }
        assert_eq!(world.phase(), Some(Phase::Completed), "{phase:?}: {:?}", world.reported(REPLACED));
        assert!(!world.garage.newest().roles.contains_key(&old()), "{phase:?}");
        assert_eq!(world.garage.made.len(), 1, "{phase:?}");
        assert!(
            world.reported(POOLS).1.contains("whose role went to another member"),
            "{:?}",
            world.reported(POOLS)
        );
    }
}

/// Its Node was kept and only lost its labels: what the pools wrote there goes with the member.
#[test]
fn a_node_that_is_only_selected_no_longer_is_cleared_of_its_member() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    world.off = Some(SERVICED.to_owned());
    world.kube.edit(Kind::Node, SERVICED, |node| {
        node["metadata"]["labels"].as_object_mut().unwrap().remove("disk");
    });
    add(&mut world, SUCCESSOR, NEW);
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    for _ in 0..40 {
        // The rest of the cluster goes on while that machine is off.
        world.kube.controllers();
        world.turn();
    }
    assert_taken_over(&mut world, &"unselected");
    let node = world.kube.get(Kind::Node, SERVICED).unwrap();
    assert!(!node["metadata"].to_string().contains("garage.rajsingh.info/gc-"), "{node}");
}

/// The disk was swapped under a hold, and then the machine died for good.
#[test]
fn a_member_that_was_held_when_its_machine_died_is_succeeded_too() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn_to(Phase::OutOfService);
    remove(&mut world, SERVICED);
    add(&mut world, SUCCESSOR, NEW);
    world.annotate(OUT_OF_SERVICE, None);
    turn(&mut world, 6);
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "Restoring");
    assert!(message.contains("'The new machine has another name'"), "{message}");
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    assert_taken_over(&mut world, &"held before");
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "");
}

/// With the tags of the dead node, as the runbook has it, the request takes it over; without them nobody knows whose role it was.
#[test]
fn a_role_that_an_administrator_gave_to_the_next_machine_is_taken_over_by_its_tags() {
    let mut by_hand = gone(&[(SUCCESSOR, NEW)]);
    let role = by_hand.garage.newest().roles[&old()].clone();
    by_hand.garage.everywhere(|known| {
        known.roles.remove(&old());
        known.roles.insert(id(NEW), role.clone());
    });
    by_hand.annotate(REPLACE_IDENTITY, Some(&request()));
    let mut world = by_hand.clone();
    for _ in 0..30 {
        world.turn();
    }
    assert_eq!(world.reported(REPLACED).0, "Replaced", "{:?}", world.reported(REPLACED));
    assert_eq!(world.reported(POOLS).0, "Converged", "{:?}", world.reported(POOLS));
    assert_eq!(world.kube.of(Kind::GarageNode).len(), 3);

    by_hand.garage.everywhere(|known| known.roles.get_mut(&id(NEW)).unwrap().tags.clear());
    let mut world = by_hand;
    turn(&mut world, 6);
    let (reason, message) = world.reported(REPLACED);
    assert_eq!(reason, "NoSuccessor", "{message}");
    assert!(message.contains("there is nothing to replace"), "{message}");
    let (_, message) = world.reported(POOLS);
    let record = "site-a-node-local-fast-kn-3";
    assert!(message.contains(&format!("kubectl delete garagenode -n objects {record}")), "{message}");
    world.kube.objects.retain(|target, _| target.name != record);
    world.annotate(REPLACE_IDENTITY, None);
    turn(&mut world, 6);
    assert_eq!((world.reported(POOLS).0.as_str(), world.reported(REPLACED).0.as_str()), ("Converged", ""));
}

/// Somebody tidied up first. The layout still knows whose role it was, and the condition has the annotation.
#[test]
fn a_machine_whose_garage_node_was_deleted_too_is_succeeded_all_the_same() {
    let mut world = gone(&[(SUCCESSOR, NEW)]);
    world.kube.objects.retain(|target, _| target.name != "site-a-node-local-fast-kn-3");
    // The site is not new.
    world.kube.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"]["redundancy"] = json!({}));
    turn(&mut world, 4);
    let (_, message) = world.reported(POOLS);
    assert!(message.contains(&format!("{REPLACE_IDENTITY}={}", request())), "{message}");
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    assert_taken_over(&mut world, &"without a GarageNode");
}

/// Both machines are gone before the records are right, and nobody can take the request back in the middle of it.
#[test]
fn a_successor_that_is_gone_as_well_leaves_no_replacement_that_never_ends() {
    let mut calm = gone(&[(SUCCESSOR, NEW)]);
    calm.annotate(REPLACE_IDENTITY, Some(&request()));
    calm.turn_to(Phase::RepairingPins);
    remove(&mut calm, SUCCESSOR);
    for _ in 0..10 {
        calm.turn();
    }
    assert_eq!(calm.phase(), Some(Phase::Completed), "{:?}", calm.reported(REPLACED));
    let (_, message) = calm.reported(POOLS);
    assert!(message.contains(&format!("{REPLACE_IDENTITY}=fast/kn-4/{}", id(NEW))), "{message}");
}

/// Nothing is to be replaced then, and the record of the old machine is all that is left.
#[test]
fn a_disk_that_was_moved_to_another_machine_keeps_its_role() {
    let mut world = gone(&[(SUCCESSOR, 0x33)]);
    world.annotate(REPLACE_IDENTITY, Some(&request()));
    turn(&mut world, 10);
    let (reason, message) = world.reported(REPLACED);
    assert_eq!(reason, "NoSuccessor", "{message}");
    assert!(message.contains("runs as fast/kn-4, so there is nothing to replace"), "{message}");
    let (_, message) = world.reported(POOLS);
    assert!(message.contains("its disk now belongs to fast/kn-4"), "{message}");
    let tags = &world.garage.newest().roles[&old()].tags;
    assert!(tags.contains(&format!("kubernetes-node:{SUCCESSOR}")), "{tags:?}");
}
