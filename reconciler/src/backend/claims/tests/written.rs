//! Hand-written GarageNodes.

use holdfast_crds::ids::MemberName;
use serde_json::json;

use super::*;
use crate::act::{Action, Object};
use crate::testing::sim::claims::CLASS;
use crate::testing::sim::pools::{NAMESPACE, id};

fn sized() -> Value {
    json!({ "size": "1Gi", "storageClassName": CLASS })
}

pub(super) fn add_claim(world: &mut World, name: &str) {
    let claim = json!({ "metadata": { "name": name, "namespace": NAMESPACE }, "spec": {
        "storageClassName": CLASS, "resources": { "requests": { "storage": "1Gi" } } } });
    world.perform(&Action::Create(Object::new(Kind::PersistentVolumeClaim, claim)));
}

pub(super) fn add_node(world: &mut World, name: &str, storage: &Value) {
    let spec = json!({ "clusterRef": { "name": NAME }, "zone": name, "capacity": "1Gi", "storage": storage });
    let node = json!({ "metadata": { "name": name, "namespace": NAMESPACE, "generation": 1 }, "spec": spec });
    world.perform(&Action::Create(Object::new(Kind::GarageNode, node)));
}

pub(super) fn edit_node(world: &mut World, name: &str, change: impl FnOnce(&mut Value)) {
    world.edit(Kind::GarageNode, name, |node| {
        change(&mut node["spec"]);
        node["metadata"]["generation"] = json!(node["metadata"]["generation"].as_i64().unwrap() + 1);
    });
    world.settle();
}

/// One member of each form.
fn manual() -> World {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    edit(&mut world, |spec| spec["storage"]["layoutPolicy"] = json!("Manual"));
    add_claim(&mut world, "nas");
    add_node(&mut world, "n-0", &json!({ "metadata": sized(), "data": sized() }));
    add_node(&mut world, "n-1", &json!({ "metadata": sized(), "data": { "existingClaim": "nas" } }));
    add_node(&mut world, "n-2", &json!({ "metadata": sized(), "dataPaths": [sized()], "dataFsync": false }));
    world.settle();
    world
}

fn configuration(world: &World, member: &str) -> String {
    let volume = &world.get(Kind::StatefulSet, member).unwrap()["spec"]["template"]["spec"]["volumes"][0];
    let map = world.get(Kind::ConfigMap, volume["configMap"]["name"].as_str().unwrap()).unwrap();
    map["data"]["garage.toml"].as_str().unwrap().to_owned()
}

#[test]
fn hand_written_nodes_get_workloads_and_roles_and_no_group_is_generated() {
    let world = manual();
    assert_eq!(
        (reported(&world).0, names(&world, Kind::StatefulSet)),
        ("Converged", vec!["n-0", "n-1", "n-2"])
    );
    assert_eq!(world.layout.roles[&id(0x22)].zone, "n-1");
    assert!(!names(&world, Kind::PersistentVolumeClaim).contains(&"data-n-1-0"));
    let own = configuration(&world, "n-2");
    assert!(
        own.contains("{ path = \"/data/data-0\", capacity = \"1073741824\" }")
            && own.contains("data_fsync = false"),
        "{own}"
    );
    assert!(configuration(&world, "n-0").contains("data_fsync = true"));
}

#[test]
fn the_scale_status_counts_only_the_pods_of_the_default_group() {
    let scale = |world: &World| {
        let fields = world.plan().status.unwrap().fields;
        let selector = fields.scale_selector.unwrap().replace("garage.rajsingh.info/", "");
        (fields.scale_replicas.unwrap(), selector)
    };
    let group = "cluster=site-a,storage-group=default,tier=storage";
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    edit(&mut world, |spec| spec["storage"]["replicas"] = json!(3));
    assert_eq!(scale(&world), (0, group.to_owned()));
    world.settle();
    assert_eq!(scale(&world), (3, group.to_owned()));
    add_node(&mut world, "n-0", &json!({ "metadata": sized(), "data": sized() }));
    world.settle();
    assert_eq!((world.of(Kind::Pod).len(), scale(&world)), (4, (3, format!("{group},node notin (n-0)"))));
    world.edit(Kind::Pod, "site-a-storage-0-0", |pod| {
        pod["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
    });
    assert_eq!(scale(&world).0, 2);

    assert_eq!(scale(&manual()), (0, "cluster=site-a,scale-target=disabled".to_owned()));
    let mut pool = World::new(&NODES);
    pool.settle();
    assert_eq!((pool.of(Kind::Pod).len(), scale(&pool)), (3, (0, group.to_owned())));
}

#[test]
fn a_data_path_can_be_added_although_claim_templates_cannot() {
    let mut world = manual();
    let before = world.plan().rolling.unwrap().written_nodes;
    edit_node(&mut world, "n-2", |spec| spec["storage"]["dataPaths"] = json!([sized(), sized()]));
    assert_ne!(world.plan().rolling.unwrap().written_nodes, before, "an edit starts a rollout");
    world.remove(Kind::Pod, "n-2-0");
    world.settle();
    assert_eq!(reported(&world).0, "Converged");
    assert!(world.get(Kind::Pod, "n-2-0").unwrap()["spec"]["volumes"].to_string().contains("data-1-n-2-0"));
}

#[test]
fn a_claim_that_another_member_uses_starts_no_second_process() {
    for claim in ["nas", "data-n-0-0"] {
        let mut world = manual();
        add_node(&mut world, "a-3", &json!({ "metadata": sized(), "data": { "existingClaim": claim } }));
        world.settle();
        let (reason, message) = reported(&world);
        assert!(reason == "ConfigurationInvalid" && message.contains("GarageNode a-3: claim"), "{message}");
        assert_eq!((names(&world, Kind::StatefulSet), world.running().len()), (vec!["n-0", "n-1", "n-2"], 3));
    }
}

#[test]
fn another_claim_is_applied_only_to_a_held_member() {
    for member in ["n-0", "n-1"] {
        let mut world = manual();
        add_claim(&mut world, "new");
        let before = objects(&world, &[Kind::StatefulSet]);
        edit_node(&mut world, member, |spec| spec["storage"]["data"] = json!({ "existingClaim": "new" }));
        assert_eq!((reported(&world).0, objects(&world, &[Kind::StatefulSet])), ("UnsafeChange", before));
        let claims = world.of(Kind::PersistentVolumeClaim).len();
        world.held = MemberName::on_claims(member);
        world.edit(Kind::StatefulSet, member, |set| set["spec"]["replicas"] = json!(0));
        world.settle();
        world.held = None;
        world.settle();
        assert_eq!((reported(&world).0, world.of(Kind::PersistentVolumeClaim).len()), ("Converged", claims));
        let pod = world.get(Kind::Pod, &format!("{member}-0")).unwrap();
        assert!(pod["spec"]["volumes"].to_string().contains("\"new\""));
    }
}

#[test]
fn a_deleted_garage_node_is_reported_and_its_role_stays() {
    let mut world = manual();
    world.remove(Kind::GarageNode, "n-1");
    world.remove(Kind::StatefulSet, "n-1");
    world.settle();
    let (reason, message) = reported(&world);
    assert!(reason == "RemovalNotManaged" && message.contains(&id(0x22).to_string()), "{reason}: {message}");
    assert_eq!(world.versions.len(), 1);
}

#[test]
fn a_copied_volume_stops_all_work() {
    let mut world = manual();
    world.disks.get_mut("kn-4").unwrap().id = id(0x11);
    add_node(&mut world, "n-3", &json!({ "metadata": sized(), "data": sized() }));
    world.settle();
    assert_eq!((reported(&world).0, world.versions.len()), ("IdentityCollision", 1));
}

#[test]
fn an_added_path_with_a_mistyped_class_can_be_corrected_or_removed() {
    for corrected in [json!([sized(), sized()]), json!([sized()])] {
        let mut world = manual();
        let mistyped = json!({ "size": "1Gi", "storageClassName": "locl" });
        edit_node(&mut world, "n-2", |spec| spec["storage"]["dataPaths"] = json!([sized(), mistyped]));
        world.remove(Kind::Pod, "n-2-0");
        world.settle();
        assert_eq!(reported(&world).0, "VolumeUnavailable");
        edit_node(&mut world, "n-2", |spec| spec["storage"]["dataPaths"] = corrected);
        // As the rollout does with a Pod that never started.
        world.remove(Kind::Pod, "n-2-0");
        world.settle();
        assert_eq!(reported(&world).0, "Converged");
    }
}

#[test]
fn a_stateful_set_is_recreated_only_when_it_owns_no_claim() {
    let mut world = manual();
    add_claim(&mut world, "new");
    world.held = MemberName::on_claims("n-0");
    world.edit(Kind::StatefulSet, "n-0", |set| set["spec"]["replicas"] = json!(0));
    world.edit(Kind::PersistentVolumeClaim, "metadata-n-0-0", |claim| {
        claim["metadata"]["ownerReferences"] =
            json!([{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": "n-0", "uid": "StatefulSet-n-0" }]);
    });
    world.edit(Kind::GarageNode, "n-0", |node| {
        node["spec"]["storage"]["data"] = json!({ "existingClaim": "new" });
    });
    assert!(!world.plan().actions.iter().any(|action| matches!(action, Action::Delete { .. })));
    world.settle();
    assert_eq!(
        world.get(Kind::PersistentVolumeClaim, "metadata-n-0-0").unwrap()["metadata"]["ownerReferences"],
        json!([])
    );
    assert!(world.get(Kind::StatefulSet, "n-0").unwrap().to_string().contains("\"new\""));
}

#[test]
fn a_first_layout_that_needs_a_pool_member_is_left_to_the_administrator_and_the_condition_says_so() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    for node in ["kn-1", "kn-2"] {
        world.edit(Kind::Node, node, |node| node["metadata"]["labels"] = json!({}));
    }
    edit(&mut world, |spec| spec["layoutPolicy"] = json!("Manual"));
    for name in ["n-0", "n-1"] {
        add_node(&mut world, name, &json!({ "metadata": sized(), "data": sized() }));
    }
    world.settle();
    assert_eq!((world.running().len(), world.layout.roles.len()), (3, 0));
    let (_, message) = reported(&world);
    assert!(message.contains("apply the layout manually;") && !message.contains("are up"), "{message}");
}
