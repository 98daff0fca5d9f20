//! What is particular to the hold of a member on claims.

use holdfast_crds::names::annotation::cluster::{
    ACKNOWLEDGE_UNVERIFIED, ALLOW_START, OUT_OF_SERVICE, REPLACE_IDENTITY, SHARE_NODE,
};
use holdfast_crds::reports::conditions::ConditionType::{NodeLocalIdentityReplaced, NodeLocalOutOfService};
use holdfast_crds::reports::status::ServicePhase as Phase;
use serde_json::json;

use super::world::{Backend, MaintainedSite, SERVICED, old};
use crate::act::Kind;

const MEMBER: &str = "site-a-storage-2";

fn turns(world: &mut MaintainedSite, count: usize) -> (String, String) {
    for _ in 0..count {
        world.turn();
    }
    world.reported(NodeLocalOutOfService)
}

fn held() -> MaintainedSite {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.turn_to(Phase::OutOfService);
    world.admin_is_idle = true;
    assert_eq!(world.reported(NodeLocalOutOfService).0, "SafeToService");
    world
}

/// Its machine lost power, and the administrator asks for a hold without a proof.
fn dead() -> MaintainedSite {
    let mut world = MaintainedSite::on(Backend::Claims);
    (world.off, world.admin_is_idle) = (Some(SERVICED.to_owned()), true);
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.annotate(ACKNOWLEDGE_UNVERIFIED, Some(&old().to_string()));
    assert_eq!(turns(&mut world, 8).0, "TerminationUnconfirmed");
    world.kube.remove(Kind::Pod, "site-a-storage-2-0");
    assert_eq!(turns(&mut world, 8).0, "TerminationUnconfirmed", "a deleted Pod is no evidence");
    world
}

#[test]
fn a_member_that_is_scaled_up_during_its_hold_is_not_safe_until_it_has_stopped_again() {
    let mut world = held();
    world.kube.edit(Kind::StatefulSet, MEMBER, |set| set["spec"]["replicas"] = json!(1));
    let (reason, message) = turns(&mut world, 1);
    assert!(reason == "Deactivating" && message.contains("scaling its StatefulSet to 0"), "{message}");
    world.turn_to(Phase::OutOfService);
    assert_eq!(world.label(SERVICED), None);
}

/// The plugin makes this change in one write.
#[test]
fn a_hold_can_take_the_place_of_a_replacement_that_waits() {
    let mut world = MaintainedSite::on(Backend::Claims);
    (world.off, world.admin_is_idle) = (Some(SERVICED.to_owned()), true);
    world.annotate(REPLACE_IDENTITY, Some(&format!("{MEMBER}/{}", old())));
    turns(&mut world, 4);
    assert!(world.service().is_some_and(|it| !it.is_hold() && it.phase == Phase::Waiting));
    world.annotate(REPLACE_IDENTITY, None);
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.annotate(ACKNOWLEDGE_UNVERIFIED, Some(&old().to_string()));
    turns(&mut world, 8);
    assert_eq!(world.label(SERVICED), None);
}

#[test]
fn a_hold_keeps_the_claims_of_a_stateful_set_that_would_delete_them() {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.turn_to(Phase::Deactivating);
    world.kube.edit(Kind::StatefulSet, MEMBER, |set| {
        set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] = json!("Delete");
    });
    let stop = world.reconcile().actions;
    assert!(format!("{stop:?}").contains("whenScaled"), "{stop:?}");
    world.turn_to(Phase::OutOfService);
}

#[test]
fn a_running_member_is_stopped_only_after_the_budget_was_seen_closed() {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.turn_to(Phase::Deactivating);
    for _ in 0..3 {
        world.kube.objects.retain(|target, _| target.kind != Kind::PodDisruptionBudget);
        world.kube.storage.advance(60);
        assert_eq!(world.reconcile().actions, []);
    }
    world.turn_to(Phase::OutOfService);
}

#[test]
fn a_member_on_a_dead_node_is_stopped_when_that_node_is_declared_off() {
    let mut world = dead();
    world.kube.edit(Kind::Node, SERVICED, |node| {
        node["spec"]["taints"] =
            json!([{ "key": "node.kubernetes.io/out-of-service", "effect": "NoExecute" }]);
    });
    assert_eq!(turns(&mut world, 8).0, "Stopped");
    assert_eq!(world.service().unwrap().kubernetes_node, SERVICED);
}

#[test]
fn a_deleted_node_is_no_evidence_and_the_condition_names_the_way_on() {
    let mut world = dead();
    world.kube.remove(Kind::Node, SERVICED);
    let (reason, message) = turns(&mut world, 30);
    assert!(reason == "TerminationUnconfirmed" && message.contains("replace-claims"), "{reason}: {message}");
}

#[test]
fn the_boot_of_another_node_is_not_taken_for_a_restart_of_the_machine() {
    let mut world = MaintainedSite::on(Backend::Claims);
    for node in ["kn-1", SERVICED] {
        world.kube.edit(Kind::Node, node, |it| it["status"]["nodeInfo"] = json!({ "bootID": node }));
    }
    world.turn_to(Phase::Deactivating);
    world.kube.edit(Kind::Pod, "site-a-storage-2-0", |pod| {
        (pod["metadata"]["uid"], pod["spec"]["nodeName"]) = (json!("moved"), json!("kn-1"));
        pod["metadata"]["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
    });
    let before = world.service().unwrap();
    let after = world.reconcile().service.unwrap();
    assert_eq!((before.kubernetes_node.as_str(), after.kubernetes_node.as_str()), (SERVICED, "kn-1"));
    assert_eq!(after.process_ended_at, None);
}

#[test]
fn a_member_that_another_operator_runs_is_not_held() {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.kube.settings.manage = false;
    let (_, message) = turns(&mut world, 8);
    assert!(message.contains("members.manage=true"), "{message}");
    assert!(world.label(SERVICED).is_some());
}

#[test]
fn a_pod_that_only_waits_on_another_node_is_no_evidence() {
    let mut world = dead();
    let set = world.kube.get(Kind::StatefulSet, MEMBER).unwrap().clone();
    let status = json!({ "phase": "Failed", "containerStatuses": [{ "name": "garage", "image": "", "imageID": "", "ready": false,
        "restartCount": 0, "state": { "terminated": { "exitCode": 137, "reason": "ContainerStatusUnknown" } } }] });
    world.kube.put(Kind::Pod, json!({
        "apiVersion": "v1", "kind": "Pod", "spec": { "nodeName": "kn-1", "containers": [] }, "status": status,
        "metadata": { "name": "site-a-storage-2-0", "namespace": set["metadata"]["namespace"], "uid": "waiting",
            "labels": set["metadata"]["labels"], "deletionTimestamp": "2030-01-01T00:00:00Z" },
    }));
    turns(&mut world, 2);
    world.kube.remove(Kind::Pod, "site-a-storage-2-0");
    assert_eq!(turns(&mut world, 8).0, "TerminationUnconfirmed");
    assert_eq!(world.service().unwrap().kubernetes_node, SERVICED);
}

const POD: &str = "site-a-storage-2-0";

fn hold_unverified(world: &mut MaintainedSite) -> (String, String) {
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.annotate(ACKNOWLEDGE_UNVERIFIED, Some(&old().to_string()));
    turns(world, 12)
}

/// The member's Pod is gone, and its next one is never scheduled.
fn pending(was_seen_to_end: bool) -> MaintainedSite {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.admin_is_idle = true;
    let uid = world.kube.get(Kind::Pod, POD).unwrap()["metadata"]["uid"].as_str().unwrap().to_owned();
    world.ended.extend(was_seen_to_end.then_some(uid));
    world.kube.remove(Kind::Pod, POD);
    world.kube.edit(Kind::PersistentVolumeClaim, &format!("data-{POD}"), |claim| {
        claim["spec"]["storageClassName"] = json!("unschedulable");
    });
    turns(&mut world, 3);
    world
}

#[test]
fn a_member_whose_last_process_was_seen_to_end_is_held_without_a_reboot() {
    let mut world = pending(true);
    // The operator restarts.
    world.ended.clear();
    assert_eq!(hold_unverified(&mut world).0, "Stopped");
}

#[test]
fn a_pending_pod_is_no_evidence_and_the_condition_names_a_way_on_without_a_reboot() {
    let (reason, message) = hold_unverified(&mut pending(false));
    assert_eq!(reason, "TerminationUnconfirmed");
    assert!(message.contains("Node kn-3") && message.contains("replace-claims"), "{message}");
}

#[test]
fn the_end_of_an_earlier_process_says_nothing_about_one_that_ran_while_the_operator_was_down() {
    let mut world = pending(true);
    world.ended.clear();
    world.kube.edit(Kind::Pod, POD, |pod| pod["metadata"]["uid"] = json!("two Pods later"));
    assert_eq!(hold_unverified(&mut world).0, "TerminationUnconfirmed");
}

#[test]
fn a_member_is_not_held_while_its_pod_has_the_last_copy_of_a_secret() {
    for backend in [Backend::Pool, Backend::Claims] {
        let mut world = MaintainedSite::on(backend);
        world.kube.remove(Kind::Secret, "site-a-rpc-secret");
        let (reason, message) = turns(&mut world, 8);
        assert!(
            reason == "WaitingForMembers" && message.contains("site-a-rpc-secret"),
            "{reason}: {message}"
        );
        assert!(world.label(SERVICED).is_some());
    }
}

#[test]
fn a_hold_without_a_proof_does_not_end_the_pod_that_keeps_a_deleted_claim() {
    let mut world = MaintainedSite::unproven(Backend::Claims);
    world.admin_is_idle = true;
    world.kube.edit(Kind::PersistentVolumeClaim, &format!("data-{POD}"), |claim| {
        claim["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
    });
    let (reason, message) = hold_unverified(&mut world);
    assert!(reason == "WaitingForMembers" && message.contains("was deleted"), "{reason}: {message}");
}

#[test]
fn a_member_that_never_started_after_its_release_is_held_again_without_a_reboot() {
    let mut world = pending(true);
    assert_eq!(hold_unverified(&mut world).0, "Stopped");
    world.annotate(OUT_OF_SERVICE, None);
    assert_eq!(turns(&mut world, 4).0, "Restoring");
    assert_eq!(hold_unverified(&mut world).0, "Stopped");
}

#[test]
fn beside_another_operator_a_hold_does_not_miss_the_secrets_that_it_never_reads() {
    let mut world = MaintainedSite::on(Backend::Pool);
    world.kube.settings.manage = false;
    world.kube.remove(Kind::Secret, "site-a-rpc-secret");
    world.turn_to(Phase::OutOfService);
}

#[test]
fn the_end_of_an_earlier_process_says_nothing_about_one_that_ran_while_the_site_was_suspended() {
    let mut world = MaintainedSite::on(Backend::Claims);
    let suspend = |world: &mut MaintainedSite, suspended: bool| {
        world.kube.edit(Kind::GarageCluster, "site-a", |it| {
            it["spec"]["maintenance"] = json!({ "suspended": suspended });
        });
    };
    world.admin_is_idle = true;
    suspend(&mut world, true);
    world.ended.push(world.kube.get(Kind::Pod, POD).unwrap()["metadata"]["uid"].as_str().unwrap().to_owned());
    world.kube.edit(Kind::Pod, POD, |pod| pod["metadata"]["uid"] = json!("the next Pod"));
    turns(&mut world, 2);
    world.kube.remove(Kind::Pod, POD);
    world.kube.edit(Kind::PersistentVolumeClaim, &format!("data-{POD}"), |claim| {
        claim["spec"]["storageClassName"] = json!("unschedulable");
    });
    suspend(&mut world, false);
    turns(&mut world, 3);
    assert_eq!(hold_unverified(&mut world).0, "TerminationUnconfirmed");
}

#[test]
fn a_replacement_ends_only_once_the_old_identity_cannot_start() {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.kube.settings.own_image = Some("registry.example/garage-holdfast:0.1.0".to_owned());
    // The Pods have run that image, so it needs no trial.
    for index in 0..3 {
        let init = json!([{"name": "init", "image": world.kube.settings.own_image}]);
        world.kube.edit(Kind::Pod, &format!("site-a-storage-{index}-0"), |pod| {
            pod["spec"]["initContainers"] = init;
        });
    }
    world.annotate(ALLOW_START, Some(&old().to_string()));
    world.turn_to(Phase::RepairingPins);
    turns(&mut world, 10);
    let (reason, message) = world.reported(NodeLocalIdentityReplaced);
    assert!(reason == "RepairingPins" && message.contains("allow-start names its old identity"), "{message}");
    world.annotate(ALLOW_START, None);
    world.turn_to(Phase::Completed);
    let list =
        world.kube.get(Kind::ConfigMap, "site-a-disk-check").unwrap()["data"]["list.json"].as_str().unwrap();
    let list: holdfast_crds::storage::start::List = serde_json::from_str(list).unwrap();
    assert_eq!((list.retired, list.allowed.len()), ([old()].into(), 0));
}

#[test]
fn a_new_identity_on_the_node_of_another_member_gets_its_role_only_after_a_confirmation() {
    let mut world = MaintainedSite::on(Backend::Claims);
    world.turn_to(Phase::OutOfService);
    // It was on a fourth Node, and the records have another member where its new volumes land.
    world.kube.edit(Kind::GarageNode, MEMBER, |node| node["status"]["identityNode"] = json!("kn-4"));
    for _ in 0..20 {
        world.kube.edit(Kind::GarageNode, "site-a-storage-0", |node| {
            node["status"]["identityNode"] = json!(SERVICED);
        });
        world.turn();
    }
    let (reason, message) = world.reported(NodeLocalIdentityReplaced);
    assert!(
        reason == "WaitingForNewProcess" && message.contains("site-a-storage-0 runs on Node kn-3"),
        "{message}"
    );
    world.annotate(SHARE_NODE, Some(SERVICED));
    world
        .kube
        .edit(Kind::GarageNode, "site-a-storage-0", |node| node["status"]["identityNode"] = json!(SERVICED));
    world.turn();
    assert_ne!(world.reported(NodeLocalIdentityReplaced).0, "WaitingForNewProcess");
    world.turn_to(Phase::Completed);
}
