//! Claims that start from a backup.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::workload::GARAGE_NODE_UID;
use serde_json::json;

use super::*;
use crate::act::Action;

const CLAIM: &str = "data-site-a-storage-0-0";

fn set_source(world: &mut World, name: &str) {
    let source = json!({ "apiGroup": "backup.example.org", "kind": "Restore", "name": name });
    edit(world, |spec| {
        spec["storage"]["metadata"]["dataSourceRef"] = source.clone();
        spec["storage"]["data"]["dataSourceRef"] = source;
    });
}

fn sources(world: &World) -> Vec<Option<&str>> {
    let claims = world.of(Kind::PersistentVolumeClaim).into_iter();
    claims.map(|claim| claim["spec"]["dataSourceRef"]["name"].as_str()).collect()
}

#[test]
fn only_the_first_claims_of_a_site_start_from_the_backup() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    set_source(&mut world, "night");
    world.settle_crashing(|actions| actions - 1);
    assert_eq!((reported(&world).0, sources(&world)), ("Converged", vec![Some("night"); 6]));

    world.remove(Kind::PersistentVolumeClaim, CLAIM);
    world.remove(Kind::Pod, "site-a-storage-0-0");
    edit(&mut world, |spec| spec["storage"]["replicas"] = json!(4));
    world.settle();
    assert_eq!(sources(&world).iter().filter(|source| source.is_none()).count(), 3);
}

#[test]
fn a_mistyped_backup_can_be_corrected_while_no_claim_has_a_volume() {
    let mut world = World::on_claims(&[]);
    set_source(&mut world, "nihgt");
    world.settle();
    set_source(&mut world, "night");
    world.settle();
    assert_eq!(sources(&world), vec![Some("night"); 6]);
}

#[test]
fn beside_the_claim_of_an_earlier_site_nothing_is_restored_and_nothing_starts_empty() {
    let mut world = World::on_claims(&NODES);
    let claim = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "left", "namespace": "objects" } });
    world.put(Kind::PersistentVolumeClaim, claim);
    set_source(&mut world, "night");
    world.settle();
    assert_eq!(names(&world, Kind::PersistentVolumeClaim), ["left"]);
    assert!(reported(&world).1.contains("because claim left may have newer data"), "{}", reported(&world).1);
}

#[test]
fn a_claim_template_with_a_backup_is_dropped_when_its_member_is_held() {
    let mut world = settled();
    world.edit(Kind::StatefulSet, FIRST, |set| {
        set["spec"]["volumeClaimTemplates"][0]["spec"]["dataSourceRef"] =
            json!({ "kind": "Restore", "name": "night" });
    });
    let has_source =
        |world: &World| world.get(Kind::StatefulSet, FIRST).unwrap().to_string().contains("night");
    world.settle();
    assert!(has_source(&world), "a running member keeps its StatefulSet");
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.settle();
    assert!(!has_source(&world));
}

#[test]
fn a_backup_in_another_namespace_is_refused_and_the_own_namespace_is_left_out() {
    let mut world = World::on_claims(&NODES);
    set_source(&mut world, "night");
    edit(&mut world, |spec| spec["storage"]["data"]["dataSourceRef"]["namespace"] = json!("elsewhere"));
    world.settle();
    assert_eq!(
        (reported(&world).0, world.get(Kind::PersistentVolumeClaim, CLAIM)),
        ("ConfigurationInvalid", None)
    );
    edit(&mut world, |spec| spec["storage"]["data"]["dataSourceRef"]["namespace"] = json!("objects"));
    world.settle();
    let source = &world.get(Kind::PersistentVolumeClaim, CLAIM).unwrap()["spec"]["dataSourceRef"];
    assert_eq!((&source["name"], &source["namespace"]), (&json!("night"), &Value::Null));
}

#[test]
fn a_backup_that_a_policy_added_to_a_claim_is_left_alone() {
    let mut world = World::on_claims(&[]);
    world.settle();
    world.edit(Kind::PersistentVolumeClaim, CLAIM, |claim| {
        claim["spec"]["dataSourceRef"] = json!({ "kind": "Restore", "name": "injected" });
    });
    assert_eq!(world.plan().actions, []);
}

#[test]
fn the_stateful_set_of_a_member_that_a_backup_tool_is_still_filling_stays() {
    let mut world = settled();
    world.edit(Kind::GarageNode, FIRST, |node| node["status"] = Value::Null);
    world.edit(Kind::PersistentVolumeClaim, CLAIM, |claim| {
        claim["metadata"]["annotations"][GARAGE_NODE_UID] = json!("earlier");
    });
    for pod in ["site-a-storage-0-0", "site-a-storage-1-0", "site-a-storage-2-0"] {
        world.edit(Kind::Pod, pod, |pod| pod["status"] = json!({ "phase": "Pending" }));
    }
    world.edit(Kind::StatefulSet, FIRST, |set| {
        set["spec"]["volumeClaimTemplates"][1]["spec"]["resources"]["requests"]["storage"] = json!("2Gi");
    });
    assert!(!world.plan().actions.iter().any(|action| matches!(action, Action::Delete { .. })));
}
