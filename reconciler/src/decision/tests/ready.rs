//! `Ready` is what Flux and Helm read.

use holdfast_crds::reports::conditions::ConditionType::Ready;
use rstest::rstest;
use serde_json::{Value, json};

use super::{expect, patch};
use crate::act::Kind;
use crate::testing::sim::pools::{NAME, World, id};

#[rstest]
#[case(json!({"admin": {"adminTokenSecretRef": {"name": "typo"}}}), "Secret typo does not exist")]
#[case(json!({"blocks": {"compressionLevel": "high"}}), "compressionLevel")]
fn ready_names_the_cause(#[case] spec: Value, #[case] cause: &str) {
    let mut world = World::settled(true);
    patch(&mut world, &json!({"spec": spec}));
    expect(&world.decide(&world.scene()), Ready, "NodeLocalPoolsNotReady", cause);
}

#[rstest]
#[case(json!({"blocks": {"compressionLevel": "high"}}), "compressionLevel")]
#[case(json!({"maintenance": {"suspended": true}}), "suspended")]
#[case(json!({"storage": {"replicas": 0}}), "no member")]
fn a_new_site_that_cannot_start_is_seen_and_not_ready(#[case] spec: Value, #[case] cause: &str) {
    let mut world = World::on_claims(&["kn-1"]);
    patch(&mut world, &json!({"spec": spec, "status": {"observedGeneration": -1}}));
    expect(&world.decide_and_store(&world.scene()), Ready, "NodeLocalPoolsNotReady", cause);
    let stored = world.get(Kind::GarageCluster, NAME).unwrap();
    assert_eq!(stored["status"]["observedGeneration"], stored["metadata"]["generation"]);
}

#[test]
fn a_garage_node_is_not_ready_before_garage_has_answered() {
    let (mut world, name) = (World::settled(true), "site-a-storage-0");
    world.edit(Kind::GarageNode, name, |node| node["status"] = json!({"observedGeneration": -1}));
    let mut observation = world.observe();
    observation.garage.core = Err(crate::observe::NotObserved { what: "any Pod".to_owned() });
    for action in world.plan_on(&observation).actions {
        world.perform(&action);
    }
    let ready = &world.get(Kind::GarageNode, name).unwrap()["status"]["conditions"][0];
    assert_eq!([&ready["type"], &ready["status"]], ["Ready", "False"]);
}

#[test]
fn the_default_status_does_not_make_a_request_of_a_new_site_count() {
    let mut world = World::on_claims(&["kn-1"]);
    let request =
        json!({"garage.rajsingh.info/replace-disk-request": format!("site-a-storage-0/{}", id(0x11))});
    patch(&mut world, &json!({"metadata": {"annotations": request}, "status": {"observedGeneration": -1}}));
    for _ in 0..2 {
        let cluster = world.kubernetes().cluster;
        assert!(cluster.disk_request().unwrap().is_ok() && cluster.new_disk_request().is_none());
        world.decide_and_store(&world.scene());
    }
}

#[test]
fn a_misspelled_request_is_named_and_leaves_the_site_ready() {
    let mut world = World::settled(true);
    patch(
        &mut world,
        &json!({"metadata": {"annotations": {"garage.rajsingh.info/verify-redundncy": "one"}}}),
    );
    let members = world.plan().condition.unwrap();
    assert!(members.is_true() && members.message.contains("/verify-redundancy?"), "{members:?}");
}
