//! The status and the roles follow the sizes that were granted.

use serde_json::json;

use super::*;
use crate::testing::sim::claims::NO_RESIZER;
use crate::testing::sim::pools::id;

const CLAIM: &str = "data-site-a-storage-0-0";

/// The API server accepts the new size, and no volume grows.
fn asked_for(size: &str) -> World {
    let mut world = settled();
    for claim in names(&world, Kind::PersistentVolumeClaim).into_iter().map(str::to_owned).collect::<Vec<_>>()
    {
        world.edit(Kind::PersistentVolumeClaim, &claim, |it| {
            it["metadata"]["annotations"][NO_RESIZER] = json!("");
        });
    }
    resize(&mut world, size);
    world
}

fn resize(world: &mut World, size: &str) {
    edit(world, |spec| spec["storage"]["data"]["size"] = json!(size));
    world.settle();
}

fn requested(world: &World) -> &Value {
    &world.get(Kind::PersistentVolumeClaim, CLAIM).unwrap()["spec"]["resources"]["requests"]["storage"]
}

#[test]
fn a_size_that_was_accepted_but_never_granted_is_reported_and_raises_no_role() {
    let world = asked_for("5Ti");
    assert_eq!(*requested(&world), "5Ti");
    assert_eq!(world.get(Kind::GarageNode, FIRST).unwrap()["status"]["boundVolumes"]["data"], "5Gi");
    assert_eq!((world.layout.roles[&id(0x11)].capacity, world.versions.len()), (Some(5 << 30), 1));
    let (_, message) = reported(&world);
    assert!(message.contains(&format!("claim {CLAIM} has 5Gi instead of 5Ti")), "{message}");
}

#[test]
fn a_size_that_was_never_granted_can_be_taken_back() {
    // Kubernetes lowers a request only to a size above the one that the volume has.
    for (size, request) in [("5Gi", "5Ti"), ("500Gi", "500Gi")] {
        let mut world = asked_for("5Ti");
        resize(&mut world, size);
        assert_eq!(world.get(Kind::GarageNode, FIRST).unwrap()["spec"]["storage"]["data"]["size"], size);
        assert_eq!((reported(&world).0, requested(&world)), ("Converged", &json!(request)));
    }
}

#[test]
fn a_new_claim_that_asks_for_a_size_that_was_never_granted_follows_the_corrected_spec() {
    let mut world = asked_for("5Ti");
    world.remove(Kind::Pod, "site-a-storage-0-0");
    world.edit(Kind::PersistentVolumeClaim, CLAIM, |claim| {
        (claim["spec"]["volumeName"], claim["status"]) = (Value::Null, Value::Null);
        claim["spec"]["storageClassName"] = json!("none-fits");
    });
    resize(&mut world, "5Gi");
    assert_eq!((reported(&world).0, requested(&world)), ("Converged", &json!("5Gi")));
}

#[test]
fn a_capacity_that_an_earlier_release_raised_is_not_lowered_by_the_upgrade() {
    let mut world = asked_for("5Ti");
    world.edit(Kind::GarageNode, FIRST, |node| node["spec"]["capacity"] = json!("5Ti"));
    world.layout.roles.get_mut(&id(0x11)).unwrap().capacity = Some(5 << 40);
    let versions = world.versions.len();
    world.settle();
    assert_eq!((world.layout.roles[&id(0x11)].capacity, world.versions.len()), (Some(5 << 40), versions));
}

#[test]
fn a_volume_that_is_larger_than_its_claim_counts_with_its_own_size() {
    let mut world = asked_for("5Gi");
    world.edit(Kind::PersistentVolumeClaim, CLAIM, |claim| {
        claim["status"]["capacity"]["storage"] = json!("1Ti");
    });
    for name in names(&world, Kind::GarageNode).into_iter().map(str::to_owned).collect::<Vec<_>>() {
        world.edit(Kind::GarageNode, &name, |node| node["spec"]["storage"]["data"]["size"] = json!("8Gi"));
    }
    edit(&mut world, |spec| spec["storage"]["data"]["size"] = json!("8Gi"));
    // The API server refuses the expansion.
    for action in
        world.plan().actions.iter().filter(|it| !format!("{it:?}").contains("PersistentVolumeClaim, "))
    {
        world.perform(action);
    }
    let capacity = |name| world.get(Kind::GarageNode, name).unwrap()["spec"]["capacity"].clone();
    assert_eq!([FIRST, "site-a-storage-1"].map(capacity), ["8Gi", "5Gi"]);
    assert!(!reported(&world).1.contains(CLAIM));
}
