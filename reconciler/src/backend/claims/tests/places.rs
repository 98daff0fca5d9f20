//! A place of the default group that two members share.

use holdfast_crds::names::annotation::cluster::REPLACE_DISK;
use holdfast_crds::names::annotation::node::CYCLE;
use holdfast_crds::names::label::AUTO_NODE_SLOT;
use holdfast_crds::operations::replace_disk::successor::is_cycle_requested;
use holdfast_crds::operations::replace_disk::{DiskRequest, Record, Step};
use holdfast_crds::reports::status::Time;
use serde_json::json;

use super::*;
use crate::act::{Action, Object};
use crate::site::updates::running_config;
use crate::testing::sim::pools::now;

const SUCCESSOR: &str = "site-a-storage-0-cycle";
const WITH_IT: [&str; 4] = [FIRST, SUCCESSOR, "site-a-storage-1", "site-a-storage-2"];

/// Three members and a free Node. The replacement of the first is at this step.
fn replacing(step: Step) -> World {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    world.settle();
    let view = world.kubernetes();
    let node = &view.garage_nodes.as_ref().unwrap()[FIRST];
    let request = DiskRequest::new(node.member().unwrap(), node.node_id().unwrap(), String::new());
    let record = Record::new(&view.cluster, &request, Time::new(now()))
        .with(|it| (it.successor, it.step) = (holdfast_crds::ids::MemberName::on_claims(SUCCESSOR), step));
    world.edit(Kind::GarageCluster, NAME, |it| {
        it["metadata"]["annotations"][REPLACE_DISK] = record.text().into();
    });
    world.settle();
    world
}

fn slot_of(world: &World, kind: Kind, name: &str) -> Value {
    world.get(kind, name).unwrap()["metadata"]["labels"][AUTO_NODE_SLOT].clone()
}

#[test]
fn a_successor_starts_in_the_place_of_its_member_and_gets_no_role_from_the_group() {
    assert_eq!(names(&replacing(Step::NewDisks), Kind::GarageNode).len(), 3);
    let world = replacing(Step::Add);
    assert_eq!(names(&world, Kind::GarageNode), WITH_IT);
    assert_eq!(slot_of(&world, Kind::GarageNode, SUCCESSOR), FIRST);
    assert_eq!((world.running().len(), world.layout.roles.len()), (4, 3));
    let status = &world.get(Kind::GarageNode, FIRST).unwrap()["status"];
    assert_eq!([&status["cyclePhase"], &status["cycleSiblingName"]], ["Provisioning", SUCCESSOR]);
    assert_eq!(
        status["cycleSiblingNodeId"],
        world.get(Kind::GarageNode, SUCCESSOR).unwrap()["status"]["nodeId"]
    );
}

#[test]
fn a_successor_runs_with_fsync_whatever_the_spec_says() {
    let mut world = replacing(Step::Add);
    let syncs = |world: &World, member: &str| {
        let view = world.kubernetes();
        let pod = view.pods.iter().find(|pod| pod.metadata.name == Some(format!("{member}-0"))).unwrap();
        let storage = &world.get(Kind::GarageNode, member).unwrap()["spec"]["storage"];
        (
            running_config::syncs_data(pod, &view),
            storage["dataFsync"] == true && storage["metadataFsync"] == true,
        )
    };
    assert_eq!([syncs(&world, FIRST), syncs(&world, SUCCESSOR)], [(true, false), (true, true)]);
    world.edit(Kind::GarageCluster, NAME, |it| {
        json_patch::merge(&mut it["spec"]["storage"], &json!({"dataFsync": false, "metadataFsync": false}));
    });
    world.settle();
    for member in [FIRST, SUCCESSOR] {
        world.remove(Kind::Pod, &format!("{member}-0"));
    }
    world.settle();
    assert_eq!([syncs(&world, FIRST), syncs(&world, SUCCESSOR)], [(false, false), (true, true)]);
}

#[test]
fn the_claims_alone_bring_both_members_of_a_place_back() {
    let mut world = replacing(Step::Add);
    assert_eq!(slot_of(&world, Kind::PersistentVolumeClaim, "data-site-a-storage-0-cycle-0"), FIRST);
    assert_eq!(slot_of(&world, Kind::PersistentVolumeClaim, "data-site-a-storage-1-0"), Value::Null);
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["annotations"] = json!({});
        cluster["status"]["groupMembers"] = json!([]);
    });
    for name in [FIRST, SUCCESSOR] {
        world.remove(Kind::GarageNode, name);
        world.remove(Kind::StatefulSet, name);
    }
    world.controllers();
    world.settle();
    assert_eq!(names(&world, Kind::GarageNode), WITH_IT);
    assert_eq!(world.layout.roles.len(), 3);
}

#[test]
fn a_cycle_annotation_from_before_the_upgrade_counts_only_when_it_is_set_again() {
    let mut world = settled();
    let set = |world: &mut World, value: &str| {
        world.edit(Kind::GarageNode, FIRST, |node| node["metadata"]["annotations"][CYCLE] = value.into());
        world.settle();
        is_cycle_requested(&world.kubernetes().garage_nodes.unwrap()[FIRST])
    };
    world.edit(Kind::GarageNode, FIRST, |node| {
        node["status"]["conditions"].as_array_mut().unwrap().retain(|it| it["type"] != "Cycling");
    });
    assert_eq!(["true", "false", "True"].map(|value| set(&mut world, value)), [false, false, true]);
}

#[test]
fn two_members_without_an_owner_keep_their_place_and_their_roles() {
    let mut world = replacing(Step::Add);
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["annotations"] = json!({});
        cluster["status"]["groupMembers"] = json!([]);
    });
    for name in [FIRST, SUCCESSOR] {
        world.edit(Kind::GarageNode, name, |node| node["metadata"]["ownerReferences"] = json!([]));
    }
    // The operator dies after each single write.
    world.settle_crashing(|_| 1);
    world.settle();
    assert!(world.of(Kind::GarageNode).iter().all(|it| it["metadata"]["ownerReferences"][0].is_object()));
    assert!(world.kubernetes().cluster.shared_place().is_some());
    assert_eq!(world.layout.roles.len(), 3);
}

#[test]
fn a_copy_of_a_generated_garage_node_is_no_successor() {
    let mut world = settled();
    let mut copy = world.get(Kind::GarageNode, FIRST).unwrap().clone();
    (copy["metadata"]["name"], copy["status"]) = (json!("site-a-storage-0-copy"), json!({}));
    world.perform(&Action::Create(Object::new(Kind::GarageNode, copy)));
    world.settle();
    assert_eq!(world.kubernetes().cluster.shared_place(), None);
}
