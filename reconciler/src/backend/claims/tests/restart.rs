//! Nothing stops a member that could not start again, and one that does not start says why.

use rstest::rstest;
use serde_json::json;

use super::*;
use crate::act::Action;

const POD: &str = "site-a-storage-0-0";

fn anti_affinity() -> Value {
    let members = json!({ "matchLabels": { "garage.rajsingh.info/cluster": NAME } });
    let term = json!({ "topologyKey": "kubernetes.io/hostname", "labelSelector": members });
    json!({ "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": [term] } })
}

#[test]
fn an_anti_affinity_is_not_applied_to_members_that_share_a_node() {
    let mut world = on_two_nodes();
    edit(&mut world, |spec| spec["storage"]["affinity"] = anti_affinity());
    world.settle();
    // One of them is down for a moment.
    world.remove(Kind::Pod, POD);
    world.settle();
    let term = &anti_affinity()["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    let is_applied = |name| {
        let rules = super::template(&world, name)["spec"]["affinity"]["podAntiAffinity"].take();
        rules["requiredDuringSchedulingIgnoredDuringExecution"].as_array().unwrap().contains(term)
    };
    assert_eq!([FIRST, "site-a-storage-1", "site-a-storage-2"].map(is_applied), [false, false, true]);
    let (reason, message) = reported(&world);
    assert!(reason == "UnsafeChange" && message.contains("hold it first"), "{message}");
}

#[rstest]
#[case::nothing(|_: &mut World| (), true)]
#[case::a_deleted_claim(|world: &mut World| delete_claim(world, "data-site-a-storage-0-0"), false)]
#[case::a_deleted_secret(|world: &mut World| world.remove(Kind::Secret, "site-a-rpc-secret"), false)]
#[case::a_cordon(
    |world: &mut World| world.edit(Kind::Node, "kn-1", |node| node["spec"] = json!({ "unschedulable": true })),
    false
)]
fn a_pod_in_a_long_crash_loop_is_replaced_only_if_it_would_return(
    #[case] fault: fn(&mut World),
    #[case] is_replaced: bool,
) {
    let mut world = settled();
    world.edit(Kind::Pod, POD, |pod| {
        pod["status"]["initContainerStatuses"] = json!([{
            "name": "postpone-lifecycle", "image": "i", "imageID": "i", "ready": true, "restartCount": 0,
            "state": { "terminated": { "exitCode": 0, "finishedAt": "2026-11-29T00:00:00Z" } },
        }]);
        let garage = &mut pod["status"]["containerStatuses"][0];
        garage["state"] = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        garage["lastState"] = json!({ "terminated": { "exitCode": 1, "startedAt": "2026-11-29T00:00:00Z" } });
        garage["restartCount"] = json!(70);
    });
    fault(&mut world);
    let mut observation = world.observe();
    observation.garage.core.as_mut().unwrap().nodes.get_mut(&world.disks["kn-1"].id).unwrap().is_up = false;
    let step = world.plan_on(&observation);
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == POD);
    assert_eq!(step.actions.iter().any(deletes), is_replaced);
    assert!(!step.condition.unwrap().message.contains("delete Pod"));
    // A rollout replaces a stuck Pod without waiting for the site.
    let is_stuck = step.rolling.unwrap().members.is_some_and(|members| members[0].is_stuck);
    assert_eq!(is_stuck, is_replaced);
}

#[test]
fn an_image_that_cannot_be_pulled_is_named() {
    let mut world = settled();
    world.edit(Kind::Pod, POD, |pod| {
        let garage = &mut pod["status"]["containerStatuses"][0];
        garage["state"] = json!({ "waiting": { "reason": "ImagePullBackOff" } });
        garage["image"] = json!("dxflrs/garge:v2.5.0");
    });
    let (_, message) = reported(&world);
    assert!(message.contains("dxflrs/garge:v2.5.0 (ImagePullBackOff)"), "{message}");
    assert!(message.contains("spec.image"), "{message}");
}

#[test]
fn a_pod_that_waits_for_a_cordoned_node_is_not_said_to_lack_a_volume() {
    let mut world = settled();
    world.edit(Kind::Node, "kn-1", |node| node["spec"] = json!({ "unschedulable": true }));
    world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-0-0", |claim| {
        claim["spec"]["volumeName"] = Value::Null;
    });
    world.edit(Kind::Pod, POD, |pod| {
        pod["spec"]["nodeName"] = Value::Null;
        pod["status"] = json!({ "phase": "Pending", "conditions": [{ "type": "PodScheduled", "status": "False",
            "message": "0/3 nodes are available: 1 node(s) were unschedulable." }] });
    });
    let (reason, message) = reported(&world);
    assert!(
        reason == "WaitingForMembers" && message.contains("kubectl uncordon kn-1"),
        "{reason}: {message}"
    );
    assert!(!message.contains(".."), "{message}");
}

#[test]
fn a_lost_claim_is_not_taken_for_a_lost_volume() {
    let mut world = settled();
    world.remove(Kind::Pod, POD);
    world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-0-0", |claim| {
        claim["status"]["phase"] = json!("Lost");
    });
    let (_, message) = reported(&world);
    assert!(message.contains("If volume kn-1 still exists"), "{message}");
}

#[test]
fn a_silent_member_on_a_node_that_is_not_ready_is_not_called_connected() {
    let mut world = settled();
    world.edit(Kind::Node, "kn-3", |node| {
        node["status"] = json!({ "conditions": [{ "type": "Ready", "status": "Unknown" }] });
    });
    let mut observation = world.observe();
    let nodes = &mut observation.garage.core.as_mut().unwrap().nodes;
    nodes.get_mut(&world.disks["kn-3"].id).unwrap().last_seen_secs_ago = Some(55);
    assert_eq!(world.plan_on(&observation).condition.unwrap().reason.as_str(), "NodeNotReady");
}

#[test]
fn a_deleted_rpc_secret_names_where_its_copy_is() {
    let mut world = settled();
    world.remove(Kind::Secret, "site-a-rpc-secret");
    let (_, message) = reported(&world);
    assert!(message.contains("'The RPC Secret was deleted' in the manual"), "{message}");
}

fn add_env_from(world: &mut World, source: Value) {
    edit(world, |spec| spec["storage"]["envFrom"] = Value::Array(vec![source]));
    world.settle();
}

fn taint(world: &mut World) {
    world.edit(Kind::Node, "kn-1", |node| {
        node["spec"] = json!({ "taints": [{ "key": "old", "effect": "NoSchedule" }] });
    });
}

#[rstest]
#[case::a_mistyped_secret(|it: &mut World| add_env_from(it, json!({ "secretRef": { "name": "typo" } })), Some("Secret typo"))]
#[case::a_mistyped_config_map(
    |it: &mut World| add_env_from(it, json!({ "configMapRef": { "name": "typo" } })),
    Some("ConfigMap typo")
)]
#[case::an_optional_secret(
    |it: &mut World| add_env_from(it, json!({ "secretRef": { "name": "typo", "optional": true } })),
    None
)]
#[case::a_missing_key(|world: &mut World| {
    let from = json!({ "secretKeyRef": { "name": "site-a-admin", "key": "typo" } });
    edit(world, |spec| spec["storage"]["env"] = json!([{ "name": "A", "valueFrom": from }]));
    world.settle();
}, Some("has no key typo"))]
#[case::a_relabelled_node(|world: &mut World| {
    edit(world, |spec| spec["storage"]["nodeSelector"] = json!({ "disk": "ssd" }));
    for node in NODES {
        world.edit(Kind::Node, node, |it| it["metadata"]["labels"] = json!({ "disk": "ssd" }));
    }
    world.settle();
    world.edit(Kind::Node, "kn-2", |node| node["metadata"]["labels"] = json!({}));
}, Some("exclude its Node kn-2"))]
#[case::another_rpc_secret(|world: &mut World| {
    world.edit(Kind::Secret, "site-a-rpc-secret", |secret| secret["data"]["rpc-secret"] = json!("YWFh".repeat(21) + "YQ=="));
}, Some("does not contain the RPC secret"))]
#[case::a_deleted_stateful_set(|world: &mut World| world.remove(Kind::StatefulSet, FIRST), Some("no new Pod"))]
#[case::the_taint_that_begins_a_drain(taint, None)]
fn no_node_may_go_down_while_a_member_would_not_return(
    #[case] change: fn(&mut World),
    #[case] words: Option<&str>,
) {
    let mut world = settled();
    change(&mut world);
    let message = world.plan().obstacle.map(|it| it.message);
    assert_eq!(
        message.as_ref().map(|it| words.is_some_and(|words| it.contains(words))),
        words.map(|_| true),
        "{message:?}"
    );
}

#[test]
fn a_member_of_a_pool_would_not_return_while_the_operator_releases_no_pod() {
    let mut world = World::new(&NODES);
    world.settle();
    assert_eq!(world.plan().obstacle, None);
    edit(&mut world, |spec| spec["blocks"] = json!({ "compressionLevel": "high" }));
    assert!(world.plan().obstacle.unwrap().message.contains("would not start a new Pod"));
}

#[test]
fn a_rollout_learns_of_a_taint_that_would_keep_a_member_of_either_kind_down() {
    for mut world in [World::new(&NODES), World::on_claims(&NODES)] {
        world.settle();
        edit(&mut world, |spec| spec["network"] = json!({ "rpcTimeout": "20s" }));
        world.settle();
        assert_eq!(world.plan().rolling.unwrap().obstacle, None);
        taint(&mut world);
        assert!(
            world.plan().rolling.unwrap().obstacle.unwrap().contains("taint old:NoSchedule of its Node kn-1")
        );
    }
}

#[test]
fn a_spread_constraint_is_not_applied_to_members_that_it_would_leave_without_a_node() {
    for (mut world, is_applied) in [(on_two_nodes(), false), (on_two_nodes(), true)] {
        if !is_applied {
            let labels = json!({ "kubernetes.io/hostname": "kn-4" });
            world.put(Kind::Node, json!({ "metadata": { "name": "kn-4", "labels": labels } }));
        }
        let constraint = json!({ "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": { "matchLabels": { "garage.rajsingh.info/cluster": NAME } } });
        edit(&mut world, |spec| spec["storage"]["topologySpreadConstraints"] = json!([constraint]));
        world.settle();
        assert_eq!(world.get(Kind::StatefulSet, FIRST).unwrap().to_string().contains("maxSkew"), is_applied);
    }
}
