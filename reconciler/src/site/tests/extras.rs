//! Containers and volumes of a user's own in the Pods of a pool (N42).

use holdfast_crds::reports::conditions::PoolsReason;
use serde_json::{Value, json};

use super::world::World;
use crate::act::Kind;

const SET: &str = "site-a-storage-fast";

fn site(template: &Value) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settings.own_image = Some("registry.example/garage-holdfast:0.1.0".to_owned());
    change(&mut world, template);
    world.settle();
    world
}

fn change(world: &mut World, template: &Value) {
    world.edit(Kind::GarageCluster, "site-a", |cluster| {
        cluster["spec"]["storage"]["nodeLocalPools"][0]["podTemplate"] = template.clone();
    });
}

fn names(world: &World, list: &str) -> Vec<String> {
    let set = world.get(Kind::DaemonSet, SET).unwrap();
    let all = set["spec"]["template"]["spec"][list].as_array().unwrap();
    all.iter().map(|one| one["name"].as_str().unwrap().to_owned()).collect()
}

fn template() -> Value {
    json!({
        "initContainers": [{"name": "unlock", "image": "a", "volumeMounts": [{"name": "keys", "mountPath": "/keys"}]}],
        "extraContainers": [{"name": "ddns", "image": "b", "command": ["sleep"]}],
        "extraVolumes": [{"name": "keys", "secret": {"secretName": "keys"}}],
    })
}

#[test]
fn extras_are_rendered_where_garage_operator_has_them() {
    let world = site(&template());
    assert_eq!(names(&world, "initContainers"), ["unlock", "holdfast-check-disks", "postpone-lifecycle"]);
    assert_eq!(names(&world, "containers"), ["garage", "ddns", "holdfast-watch-disks"]);
    assert!(names(&world, "volumes").ends_with(&["keys", "holdfast-check-disks"].map(str::to_owned)));
    assert_eq!(world.plan().actions, []);
}

/// A default that the API server adds is not a difference, but a field that the user removes is.
#[test]
fn what_is_taken_out_of_one_again_goes_from_the_workload() {
    let mut world = site(&template());
    let mut less = template();
    less["extraContainers"][0].as_object_mut().unwrap().remove("command");
    change(&mut world, &less);
    world.settle();
    let set = world.get(Kind::DaemonSet, SET).unwrap();
    assert_eq!(set["spec"]["template"]["spec"]["containers"][1], less["extraContainers"][0]);
    world.settings.own_image = None;
    change(&mut world, &json!({}));
    world.settle();
    assert!(world.get(Kind::DaemonSet, SET).unwrap()["spec"]["template"]["spec"]["initContainers"].is_null());
    assert_eq!(names(&world, "containers"), ["garage"]);
}

#[test]
fn one_that_reaches_for_garages_disks_is_named_and_the_workload_stays() {
    let mut world = site(&json!({}));
    let before = world.get(Kind::DaemonSet, SET).unwrap().clone();
    let mut bad = template();
    bad["extraContainers"][0]["volumeMounts"] = json!([{"name": "metadata", "mountPath": "/m"}]);
    change(&mut world, &bad);
    world.settle();
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.reason, PoolsReason::ConfigurationInvalid);
    assert!(
        condition.message.contains("podTemplate of pool fast: extraContainers[0] mounts \"metadata\""),
        "{}",
        condition.message
    );
    assert_eq!(*world.get(Kind::DaemonSet, SET).unwrap(), before);
}
