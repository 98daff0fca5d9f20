//! Which Garage the members start.

use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use serde_json::{Value, json};

use super::world::World;
use crate::act::{Action, Kind};

const SET: &str = "site-a-storage-fast";
const POD: &str = "site-a-storage-fast-kn-2";

fn site() -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world
}

fn image(object: &Value) -> &str {
    let template = &object["spec"]["template"]["spec"];
    let spec = if template.is_null() { &object["spec"] } else { template };
    spec["containers"][0]["image"].as_str().unwrap()
}

/// The members have their snapshots for it.
fn in_spec(world: &mut World, image: &str) {
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["image"] = image.into();
        c["status"]["memberRollout"] =
            json!({"settledGeneration": 0, "observedGeneration": 1, "preparedImage": image});
    });
    world.settle();
}

/// What our release has as its default is no reason to change, nor to go back.
#[test]
fn a_site_that_names_no_image_keeps_the_garage_that_runs() {
    let mut world = site();
    for other in ["v2.6.0", "v2.0.0"] {
        world.settings.image_tag = other.to_owned();
        world.settle();
        assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.5.0");
        let reported = world.plan().condition.unwrap();
        assert_eq!(
            (reported.status, reported.message.contains("older")),
            (ConditionStatus::True, false),
            "{reported:?}"
        );
        world.objects.retain(|target, _| target.name != POD);
        world.settle();
        assert_eq!(image(world.get(Kind::Pod, POD).unwrap()), "dxflrs/garage:v2.5.0");
    }
    // A mirror is a place and no version.
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["imageRepository"] = "mirror.example/garage".into();
    });
    world.settle();
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "mirror.example/garage:v2.5.0");
}

#[test]
fn an_image_older_than_what_wrote_the_disks_is_not_taken_and_the_condition_says_what_to_do() {
    let mut world = site();
    in_spec(&mut world, "dxflrs/garage:v2.0.0");
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.5.0");
    let reported = world.plan().condition.unwrap();
    assert_eq!((reported.status, reported.reason), (ConditionStatus::False, PoolsReason::UnsafeChange));
    for word in
        ["dxflrs/garage:v2.0.0", "Garage 2.5.0 has written", "fast/kn-", "set spec.image to Garage 2.5.0"]
    {
        assert!(reported.message.contains(word), "{word}: {}", reported.message);
    }
    in_spec(&mut world, "dxflrs/garage:v2.6.0");
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.6.0");
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
}

/// The newest version outlives the Pods: a machine may be off when the spec changes.
#[test]
fn the_newest_garage_of_a_member_is_remembered_without_its_pod() {
    let mut world = site();
    world.objects.retain(|target, _| !matches!(target.kind, Kind::Pod | Kind::DaemonSet));
    in_spec(&mut world, "dxflrs/garage:v2.0.0");
    assert_eq!(image(world.get(Kind::Pod, POD).unwrap()), "dxflrs/garage:v2.5.0");
}

/// As an older release of ours left it, which took its own default for the site's.
#[test]
fn a_pod_of_a_template_with_an_older_garage_is_not_let_go() {
    let mut world = site();
    world.edit(Kind::DaemonSet, SET, |set| {
        set["spec"]["template"]["spec"]["containers"][0]["image"] = "dxflrs/garage:v2.0.0".into();
    });
    world.objects.retain(|target, _| target.name != POD);
    world.controllers();
    assert_eq!(image(world.get(Kind::Pod, POD).unwrap()), "dxflrs/garage:v2.0.0");
    let released =
        |action: &Action| matches!(action, Action::Patch { target, .. } if target.kind == Kind::Pod);
    assert!(!world.plan().actions.iter().any(released), "{:?}", world.plan().actions);
    world.settle();
    assert_eq!(image(world.get(Kind::Pod, POD).unwrap()), "dxflrs/garage:v2.5.0");
}

/// Members of two of them would not see each other.
#[test]
fn another_major_version_is_taken_only_where_the_administrator_restarts_the_pods() {
    let mut world = site();
    in_spec(&mut world, "dxflrs/garage:v3.0.0");
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.5.0");
    let planned = world.plan();
    let reported = planned.condition.unwrap();
    assert_eq!((reported.status, reported.reason), (ConditionStatus::False, PoolsReason::UnsafeChange));
    assert!(reported.message.contains("a different major version from Garage 2.5.0"), "{}", reported.message);
    assert!(reported.message.starts_with(&planned.rolling.unwrap().refused.unwrap()));
    world.edit(Kind::GarageCluster, "site-a", |c| c["spec"]["updateStrategy"] = json!({"type": "OnDelete"}));
    world.settle();
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v3.0.0");
}

/// It exited before it could report its version.
#[test]
fn a_garage_that_ended_at_once_has_been_on_the_disk_too() {
    let mut world = site();
    in_spec(&mut world, "dxflrs/garage:v2.6.0");
    world.objects.retain(|target, _| target.name != POD);
    world.settle();
    world.edit(Kind::Pod, POD, |pod| {
        pod["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        pod["status"]["containerStatuses"][0]["restartCount"] = 3.into();
    });
    in_spec(&mut world, "dxflrs/garage:v2.5.0");
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.6.0");
    assert_eq!(world.plan().condition.unwrap().reason, PoolsReason::UnsafeChange);
    // And one that never started has not.
    let mut world = site();
    in_spec(&mut world, "dxflrs/garage:v2.6.0");
    world.objects.retain(|target, _| target.name != POD);
    world.controllers();
    world.edit(Kind::Pod, POD, |pod| {
        let garage = json!({"name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"waiting": {"reason": "ErrImagePull"}}});
        pod["status"] = json!({"phase": "Failing", "containerStatuses": [garage]});
    });
    in_spec(&mut world, "dxflrs/garage:v2.5.0");
    assert_eq!(image(world.get(Kind::DaemonSet, SET).unwrap()), "dxflrs/garage:v2.5.0");
}

/// A member that starts with another database finds it empty, and one with another factor forgets the layout.
#[test]
fn a_setting_that_all_members_take_together_is_not_rolled_out() {
    for (change, reported) in [
        (json!({"database": {"engine": "sqlite"}}), "It is sqlite"),
        (json!({"replication": {"factor": 2}}), "It is 2"),
    ] {
        let mut world = site();
        world.edit(Kind::GarageCluster, "site-a", |cluster| json_patch::merge(&mut cluster["spec"], &change));
        world.settle();
        let refused = world.plan().rolling.unwrap().refused.unwrap_or_default();
        assert!(refused.contains(reported), "{reported}: {refused}");
    }
    let mut world = site();
    world.edit(Kind::GarageCluster, "site-a", |cluster| {
        cluster["spec"]["network"]["rpcTimeout"] = "20s".into();
    });
    world.settle();
    let rolling = world.plan().rolling.unwrap();
    assert_eq!(rolling.refused, None);
    assert!(rolling.members.unwrap().iter().all(|member| !member.is_current));
}
