//! Members of the default group that differ from what the group generates.

use holdfast_crds::ids::MemberName;
use serde_json::json;

use super::*;
use crate::act::{Action, Object};
use crate::testing::sim::claims::CLASS;
use crate::testing::sim::pools::NAMESPACE;

/// The first member got the claim `new` during a hold.
fn with_existing_claim() -> World {
    let mut world = settled();
    let claim = json!({ "metadata": { "name": "new", "namespace": NAMESPACE }, "spec": {
        "storageClassName": CLASS, "resources": { "requests": { "storage": "5Gi" } } } });
    world.perform(&Action::Create(Object::new(Kind::PersistentVolumeClaim, claim)));
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.edit(Kind::GarageNode, FIRST, |node| {
        node["spec"]["storage"]["data"] = json!({ "existingClaim": "new" });
    });
    world.settle();
    world.held = None;
    world.settle();
    world
}

fn delete_garage_node(world: &mut World, name: &str) {
    world.remove(Kind::GarageNode, name);
    world.remove(Kind::StatefulSet, name);
    world.controllers();
    world.settle();
}

fn mounts_it(world: &World) -> bool {
    world.get(Kind::Pod, "site-a-storage-0-0").unwrap()["spec"]["volumes"].to_string().contains("\"new\"")
}

#[test]
fn an_existing_claim_in_the_default_group_blocks_no_other_change() {
    let mut world = with_existing_claim();
    assert_eq!((reported(&world).0, world.plan().rolling.unwrap().refused), ("Converged", None));
    edit(&mut world, |spec| spec["storage"]["data"]["size"] = json!("8Gi"));
    delete_garage_node(&mut world, "site-a-storage-1");
    let size = |claim: &str| {
        world.get(Kind::PersistentVolumeClaim, claim).unwrap()["spec"]["resources"]["requests"]["storage"]
            .clone()
    };
    assert_eq!([size("new"), size("data-site-a-storage-1-0")], ["5Gi", "8Gi"]);
    assert_eq!((reported(&world).0, mounts_it(&world)), ("Converged", true));
    let capacities: Vec<_> = world.layout.roles.values().filter_map(|role| role.capacity).collect();
    assert_eq!(capacities, [5 << 30, 8 << 30, 8 << 30]);
}

#[test]
fn a_deleted_garage_node_returns_with_its_existing_claim() {
    let mut world = with_existing_claim();
    delete_garage_node(&mut world, FIRST);
    assert_eq!((reported(&world).0, mounts_it(&world)), ("Converged", true));
}

const CYCLED: &str = "site-a-storage-0-cycle";

/// garage-operator filled the first slot under another name.
fn with_cycled_member() -> World {
    let mut world = settled();
    let mut node = world.get(Kind::GarageNode, FIRST).unwrap().clone();
    node["metadata"]["name"] = json!(CYCLED);
    world.remove(Kind::GarageNode, FIRST);
    world.remove(Kind::StatefulSet, FIRST);
    world.perform(&Action::Create(Object::new(Kind::GarageNode, node)));
    world.settle();
    world
}

#[test]
fn a_deleted_garage_node_returns_under_the_name_that_it_had() {
    let mut world = with_cycled_member();
    delete_garage_node(&mut world, CYCLED);
    assert_eq!(names(&world, Kind::GarageNode), [CYCLED, "site-a-storage-1", "site-a-storage-2"]);
}

#[test]
fn the_slot_of_a_removed_member_stays_empty_whatever_its_name_was() {
    let mut world = with_cycled_member();
    let removed = json!({ "member": CYCLED, "stoppedAt": "2026-11-30T00:00:00Z", "excluded": true });
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"]["memberRemoval"] = json!({ "acceptsRequests": true, "removed": [removed] });
    });
    delete_garage_node(&mut world, CYCLED);
    assert_eq!(names(&world, Kind::GarageNode), ["site-a-storage-1", "site-a-storage-2"]);
}
