//! The init container that keeps a member that was down from undoing changes.

use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use rstest::rstest;
use serde_json::{Value, json};

use super::world::World;
use crate::act::{Action, Kind};

const SET: &str = "site-a-storage-fast";
const POD: &str = "site-a-storage-fast-kn-3";
const IMAGE: &str = "registry.example/garage-holdfast:0.1.0";

fn site(edit: impl FnOnce(&mut Value)) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settings.own_image = Some(IMAGE.to_owned());
    world.edit(Kind::GarageCluster, "site-a", |cluster| edit(&mut cluster["spec"]));
    world.settle();
    world
}

fn first(world: &World, kind: Kind, name: &str) -> Value {
    let object = world.get(kind, name).unwrap();
    let spec = object.pointer("/spec/template/spec").unwrap_or(&object["spec"]);
    // The check of the disks comes before it.
    spec["initContainers"][1].clone()
}

fn in_template(spec: &mut Value, template: Value) {
    spec["storage"]["nodeLocalPools"][0]["podTemplate"] = template;
}

#[test]
fn each_pod_of_a_pool_runs_this_program_before_garage_with_no_right_but_to_the_metadata() {
    let mut world = site(|_| {});
    assert_eq!(
        first(&world, Kind::Pod, POD),
        json!({
            "name": "postpone-lifecycle",
            "image": IMAGE,
            "imagePullPolicy": "IfNotPresent",
            "args": ["postpone-lifecycle", "/data/metadata"],
            "securityContext": {
                "runAsUser": 0,
                "allowPrivilegeEscalation": false,
                "readOnlyRootFilesystem": true,
                "capabilities": {"drop": ["ALL"], "add": ["CHOWN", "DAC_OVERRIDE"]},
            },
            "volumeMounts": [{"name": "metadata", "mountPath": "/data/metadata"}],
        })
    );
    // A default that the API server adds is not a difference.
    world.edit(Kind::DaemonSet, SET, |set| {
        let container = &mut set["spec"]["template"]["spec"]["initContainers"][1];
        container["resources"] = json!({});
        container["terminationMessagePath"] = "/dev/termination-log".into();
        container["terminationMessagePolicy"] = "File".into();
    });
    assert_eq!(world.plan().actions, []);
}

#[test]
fn it_runs_as_garage_does_and_asks_for_no_more() {
    let amounts = json!({"requests": {"cpu": "1"}, "limits": {"memory": "1Gi"}});
    let world = site(|spec| {
        spec["blocks"] = json!({"useLocalTZ": true});
        in_template(
            spec,
            json!({
                "securityContext": {"runAsUser": 1000, "fsGroup": 1000},
                "containerSecurityContext": {"runAsGroup": 7, "privileged": true, "seLinuxOptions": {"type": "t"}},
                "resources": amounts,
            }),
        );
    });
    let container = first(&world, Kind::DaemonSet, SET);
    assert_eq!(container["resources"], amounts);
    assert_eq!(container["args"][2], "--local-days");
    let context = &container["securityContext"];
    assert_eq!((&context["runAsUser"], &context["runAsGroup"]), (&json!(1000), &json!(7)));
    assert_eq!(context["seLinuxOptions"]["type"], "t");
    assert!(context.get("privileged").is_none());

    // Root would be refused, and with it the Pod.
    let world = site(|spec| in_template(spec, json!({"securityContext": {"runAsNonRoot": true}})));
    let context = &first(&world, Kind::DaemonSet, SET)["securityContext"];
    assert_eq!((context.get("runAsUser"), &context["runAsNonRoot"]), (None, &json!(true)));
}

/// New Pods take the image that runs here; those that run are as current as before.
#[test]
fn an_upgrade_of_the_operator_makes_no_member_outdated() {
    let mut world = site(|_| {});
    let next = IMAGE.replace("0.1.0", "0.2.0");
    world.settings.own_image = Some(next.clone());
    world.settle();
    assert_eq!(first(&world, Kind::DaemonSet, SET)["image"], *next);
    assert_eq!(first(&world, Kind::Pod, POD)["image"], IMAGE);
    let reported = world.plan().condition.unwrap();
    assert_eq!(
        (reported.status, reported.message.contains("older")),
        (ConditionStatus::True, false),
        "{reported:?}"
    );
    world.objects.retain(|target, _| target.name != POD);
    world.settle();
    assert_eq!(first(&world, Kind::Pod, POD)["image"], *next);

    // A member without it is one that may undo something.
    world.settings.own_image = None;
    world.settle();
    assert_eq!(first(&world, Kind::DaemonSet, SET), Value::Null);
    let reported = world.plan().condition.unwrap();
    assert!(reported.message.contains("3 of them run an older configuration"), "{reported:?}");
}

#[test]
fn a_node_that_cannot_get_the_image_is_named_with_the_ways_out() {
    let mut world = site(|_| {});
    world.edit(Kind::Pod, POD, |pod| {
        pod["status"]["initContainerStatuses"] = json!([{
            "name": "postpone-lifecycle", "image": IMAGE, "imageID": "", "ready": false, "restartCount": 0,
            "state": {"waiting": {"reason": "ImagePullBackOff"}},
        }]);
        pod["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "PodInitializing"}});
    });
    let reported = world.plan().condition.unwrap();
    assert_eq!(reported.reason, PoolsReason::WaitingForMembers);
    for word in [
        "Node kn-3",
        IMAGE,
        "ImagePullBackOff",
        "spec.imagePullSecrets",
        "members.postponeLifecycle=false",
        "a new Pod does not need this image",
    ] {
        assert!(reported.message.contains(word), "{word}: {}", reported.message);
    }
}

/// With an init container a kubelet reports `PodInitializing` from the first moment on, mounted or not.
#[test]
fn a_disk_that_is_not_mounted_is_distinguished_from_a_garage_that_is_about_to_start() {
    let mut world = site(|_| {});
    let mut shown = |init: Value, history: Value| {
        world.edit(Kind::Pod, POD, |pod| {
            pod["status"] = json!({
                "phase": "Pending",
                "conditions": [{"type": "PodScheduled", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}],
                "initContainerStatuses": [{
                    "name": "postpone-lifecycle", "image": IMAGE, "imageID": "", "ready": false, "restartCount": 0, "state": init,
                }],
                "containerStatuses": [{
                    "name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 0,
                    "state": {"waiting": {"reason": "PodInitializing"}}, "lastState": history,
                }],
            });
        });
        world.plan().condition.unwrap().reason
    };
    let (waits, ended) =
        (json!({"waiting": {"reason": "PodInitializing"}}), json!({"terminated": {"exitCode": 0}}));
    assert_eq!(shown(waits.clone(), json!({})), PoolsReason::MarkerMissing);
    assert_eq!(shown(ended.clone(), json!({})), PoolsReason::WaitingForMembers);
    // Its Node restarted, so the containers' earlier states are obsolete.
    assert_eq!(shown(ended, json!({"terminated": {"exitCode": 255}})), PoolsReason::MarkerMissing);
}

#[rstest]
#[case::another_user(json!({"runAsUser": 1000}), Value::Null)]
#[case::all_dropped(json!({"capabilities": {"drop": ["ALL"]}}), Value::Null)]
#[case::one_dropped(json!({"capabilities": {"drop": ["CAP_CHOWN"]}}), json!(["DAC_OVERRIDE"]))]
#[case::one_added(json!({"capabilities": {"drop": ["ALL"], "add": ["CHOWN", "NET_RAW"]}}), json!(["CHOWN"]))]
fn it_has_only_capabilities_that_garage_has_too(#[case] context: Value, #[case] added: Value) {
    let world = site(|spec| in_template(spec, json!({"containerSecurityContext": context})));
    assert_eq!(first(&world, Kind::DaemonSet, SET)["securityContext"]["capabilities"]["add"], added);
}

/// Earlier releases added no capabilities and no check of the disks, and their Pods carry the hash of that.
#[test]
fn the_added_capabilities_make_no_member_outdated() {
    let world = site(|_| {});
    let template = &world.get(Kind::DaemonSet, SET).unwrap()["spec"]["template"];
    let mut earlier = template["spec"].clone();
    for list in ["initContainers", "volumes"] {
        earlier[list].as_array_mut().unwrap().retain(|item| item["name"] != "holdfast-check-disks");
    }
    for (list, index) in [("initContainers", 0), ("containers", 1)] {
        earlier[list][index]["image"] = Value::Null;
        earlier[list][index]["securityContext"]["capabilities"]
            .as_object_mut()
            .unwrap()
            .remove("add")
            .unwrap();
    }
    let hash =
        &template["metadata"]["annotations"][holdfast_crds::names::annotation::workload::POD_SPEC_HASH];
    assert_eq!(*hash, holdfast_crds::names::h16(&earlier.to_string()));
}

/// The init container of kn-3 ended at this time, with this termination message.
fn ran(world: &mut World, at: &str, message: Option<&str>) {
    world.edit(Kind::Pod, POD, |pod| {
        pod["status"]["initContainerStatuses"] = json!([{
            "name": "postpone-lifecycle", "image": IMAGE, "imageID": "i", "ready": true, "restartCount": 0,
            "state": {"terminated": {"exitCode": 0, "finishedAt": at, "message": message}},
        }]);
    });
}

#[test]
fn a_failure_of_the_init_container_is_named_in_the_condition() {
    let mut world = site(|_| {});
    ran(&mut world, "2026-11-01T00:00:00Z", None);
    assert!(!world.plan().condition.unwrap().message.contains("postpone-lifecycle"));
    ran(&mut world, "2026-11-01T00:00:00Z", Some("lifecycle_worker_state: Permission denied"));
    let planned = world.plan();
    let reported = planned.condition.unwrap().message;
    for words in ["postpone-lifecycle failed", "fast/kn-3", "Permission denied"] {
        assert!(reported.contains(words), "{words}: {reported}");
    }
    assert_eq!(planned.actions, [], "a member that runs is left alone");
}

#[rstest]
#[case::long_ago("2026-11-29T18:00:00Z", json!({}), true, false)]
#[case::recently("2026-11-29T20:00:00Z", json!({}), false, false)]
#[case::on_delete("2026-11-29T18:00:00Z", json!({"updateStrategy": {"type": "OnDelete"}}), false, true)]
#[case::outdated("2026-11-29T18:00:00Z", json!({"network": {"rpcTimeout": "20s"}}), false, true)]
fn the_init_container_runs_again_for_a_member_in_a_long_crash_loop(
    #[case] at: &str,
    #[case] change: Value,
    #[case] is_deleted: bool,
    #[case] is_told: bool,
) {
    let mut world = site(|_| {});
    world.edit(Kind::GarageCluster, "site-a", |cluster| json_patch::merge(&mut cluster["spec"], &change));
    world.settle();
    ran(&mut world, at, None);
    world.edit(Kind::Pod, POD, |pod| {
        pod["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    });
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == POD);
    assert!(!world.plan().actions.iter().any(deletes), "its peers still see it up");
    world.connected.remove(&world.disks["kn-3"].id);
    let planned = world.plan();
    assert_eq!(planned.actions.iter().any(deletes), is_deleted);
    assert_eq!(planned.condition.unwrap().message.contains("before you fix its crash loop"), is_told);
}

#[rstest]
#[case::through_midnight(3700, "2026-11-29T12:00:00Z", true)]
#[case::since_after_midnight(1800, "2026-11-29T12:00:00Z", false)]
#[case::already_postponed(3700, "2026-11-29T23:55:00Z", false)]
fn the_init_container_runs_again_for_a_member_that_is_cut_off(
    #[case] silence: u64,
    #[case] at: &str,
    #[case] is_deleted: bool,
) {
    let mut world = site(|_| {});
    ran(&mut world, at, None);
    let id = world.disks["kn-3"].id;
    world.connected.remove(&id);
    let mut observation = world.observe();
    observation.garage.core.as_mut().unwrap().nodes.get_mut(&id).unwrap().last_seen_secs_ago = Some(silence);
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == POD);
    assert_eq!(world.plan_on(&observation).actions.iter().any(deletes), is_deleted);
}

#[rstest]
#[case::through_midnight(Some(3700), 0, true)]
#[case::since_before_this_process(None, 0, true)]
#[case::since_after_midnight(Some(1800), 0, false)]
#[case::with_a_quorum(Some(3700), 256, false)]
fn the_init_container_runs_again_on_a_site_that_is_cut_off(
    #[case] silence: Option<u64>,
    #[case] quorate: u32,
    #[case] is_deleted: bool,
) {
    let mut world = site(|_| {});
    ran(&mut world, "2026-11-29T12:00:00Z", None);
    let mut observation = world.observe();
    let (core, own, remote) =
        (observation.garage.core.as_mut().unwrap(), world.disks["kn-3"].id, "ab".repeat(32).parse().unwrap());
    core.layout.roles.insert(remote, core.layout.roles[&own].clone());
    core.nodes.insert(
        remote,
        crate::observe::NodeState { is_up: false, last_seen_secs_ago: silence, ..core.nodes[&own].clone() },
    );
    core.health.partitions_quorum = quorate;
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == POD);
    assert_eq!(world.plan_on(&observation).actions.iter().any(deletes), is_deleted);
}

#[rstest]
#[case::restarted_in_its_pod(1, true)]
#[case::checked_at_its_start(0, false)]
fn the_disk_check_runs_again_for_a_member_whose_database_may_be_emptied(
    #[case] restarts: u8,
    #[case] is_deleted: bool,
) {
    let mut world = site(|_| {});
    ran(&mut world, "2026-11-01T00:00:00Z", None);
    world.edit(Kind::Pod, POD, |pod| pod["status"]["containerStatuses"][0]["restartCount"] = json!(restarts));
    let loss =
        json!({"sign": "Shrunk", "since": "2026-11-30T00:01:00Z", "seen": {"blocks": 0, "blockRefs": 0}});
    let redundancy = json!({"databases": [{"nodeId": world.disks["kn-3"].id, "suspectedLoss": loss}]});
    world.edit(Kind::GarageCluster, "site-a", |cluster| cluster["status"]["redundancy"] = redundancy);
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == POD);
    assert_eq!(world.plan().actions.iter().any(deletes), is_deleted);
}
