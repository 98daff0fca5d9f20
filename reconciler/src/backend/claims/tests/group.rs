//! The default group comes up, grows and survives crashes.

use holdfast_crds::names::annotation::cluster::RUN_CLAIM_MEMBERS;
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::act::{Action, Outcome, Refusal};
use crate::site::Input;
use crate::testing::sim::claims::CLASS;
use crate::testing::sim::pools::{UID, id, now};

#[test]
fn the_default_group_comes_up_under_the_names_of_the_full_operator_and_is_then_idle() {
    let mut world = World::on_claims(&NODES);
    // The full operator has no default for snapshots.
    edit(&mut world, |spec| spec["storage"]["metadataAutoSnapshotInterval"] = "".into());
    world.settle();
    assert_eq!(reported(&world).0, "Converged");
    assert_eq!(world.plan().actions, []);
    assert_eq!(world.versions.len(), 1);
    let members = ["site-a-storage-0", "site-a-storage-1", "site-a-storage-2"];
    assert_eq!(names(&world, Kind::GarageNode), members);
    assert_eq!(names(&world, Kind::StatefulSet), members);
    assert!(names(&world, Kind::PersistentVolumeClaim).contains(&"metadata-site-a-storage-2-0"));
    let role = &world.layout.roles[&id(0x11)];
    let uid = format!("cluster-uid:{UID}");
    assert_eq!(role.tags, ["cluster:site-a/objects", &uid, "tier:storage", "row:7", "site-a-storage-0-0"]);
    assert_eq!((role.zone.as_str(), role.capacity), ("rack-1", Some(5 << 30)));
    let node = world.get(Kind::GarageNode, FIRST).unwrap();
    assert_eq!(
        (&node["status"]["kubernetesNode"], &node["status"]["phase"]),
        (&json!("kn-1"), &json!("Ready"))
    );
    let mut set = world.get(Kind::StatefulSet, FIRST).unwrap().clone();
    set["metadata"].as_object_mut().unwrap().remove("resourceVersion");
    insta::assert_yaml_snapshot!("stateful_set", set);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]
    #[test]
    #[ignore = "ci: it repeats a scenario for each fault"]
    fn whatever_single_write_happens_before_each_kill_the_group_ends_the_same(picks in prop::collection::vec(0usize..32, 1..40)) {
        let (calm, mut crashed) = (settled(), World::on_claims(&NODES));
        let mut next = picks.iter().cycle();
        crashed.settle_crashing(|_| *next.next().unwrap());
        let kinds = [Kind::GarageNode, Kind::PersistentVolumeClaim, Kind::ConfigMap];
        prop_assert_eq!(objects(&calm, &kinds), objects(&crashed, &kinds));
        // An update spells out the kind of each claim template, so these are compared as typed values.
        let sets = |world: &World| -> Vec<_> {
            world.kubernetes().stateful_sets.values().map(|it| (it.metadata.uid.clone(), it.spec.clone())).collect()
        };
        prop_assert_eq!(sets(&calm), sets(&crashed));
        prop_assert_eq!(&crashed.versions, &calm.versions);
    }
}

#[test]
fn the_group_grows_by_one_member_in_each_layout_version_with_the_image_that_runs() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4", "kn-5"]);
    world.settle();
    world.settings.image_tag = "v2.9.0".to_owned();
    edit(&mut world, |spec| spec["storage"]["replicas"] = json!(5));
    world.settle();
    assert_eq!(world.versions.iter().map(std::collections::BTreeMap::len).collect::<Vec<_>>(), [3, 4, 5]);
    let pod = world.get(Kind::Pod, "site-a-storage-4-0").unwrap();
    assert_eq!(pod["spec"]["containers"][0]["image"], "dxflrs/garage:v2.5.0");
}

#[test]
fn a_larger_size_expands_the_claims_and_restarts_nothing() {
    let mut world = settled();
    let running = objects(&world, &[Kind::Pod, Kind::StatefulSet]);
    edit(&mut world, |spec| spec["storage"]["data"]["size"] = json!("8Gi"));
    world.settle();
    let claim = world.get(Kind::PersistentVolumeClaim, "data-site-a-storage-1-0").unwrap();
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "8Gi");
    assert_eq!(world.layout.roles[&id(0x22)].capacity, Some(8 << 30));
    assert_eq!(objects(&world, &[Kind::Pod, Kind::StatefulSet]), running);
}

#[test]
fn a_refused_expansion_is_reported_and_not_repeated_at_once() {
    let mut world = settled();
    world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-1-0", |claim| {
        claim["spec"]["resources"]["requests"]["storage"] = json!("4Gi");
        claim["status"]["capacity"]["storage"] = json!("4Gi");
    });
    world.edit(Kind::GarageNode, "site-a-storage-1", |node| {
        node["status"]["boundVolumes"]["data"] = json!("4Gi");
    });
    let observation = world.observe();
    let mut memory = world.memory(&observation);
    let refusal = Refusal::Denied { target: String::new(), message: "the class cannot resize".to_owned() };
    world.plan().note(0, &Outcome::NotExecuted(refusal), &mut memory);
    let input = Input {
        observation: &observation,
        memory: &memory,
        held: None,
        settings: &world.settings,
        entropy: &[0; 32],
    };
    let step = crate::site_plan::step(&input, 0, now());
    let condition = step.condition.unwrap();
    assert!(
        condition.is_true() && condition.message.contains("5Gi (the class cannot resize)"),
        "{condition:?}"
    );
    assert_eq!(step.actions, []);
    let later = crate::site_plan::step(&input, 0, now() + jiff::SignedDuration::from_mins(11));
    assert!(matches!(later.actions[..], [Action::Patch { .. }]));
}

#[test]
fn a_mistyped_class_is_named_and_can_be_corrected_before_the_first_start() {
    for retention in ["Retain", "Delete"] {
        let mut world = World::on_claims(&NODES);
        edit(&mut world, |spec| {
            spec["storage"]["data"]["storageClassName"] = json!("locl");
            spec["storage"]["pvcRetentionPolicy"] = json!({ "whenDeleted": retention });
        });
        world.settle();
        let (reason, message) = reported(&world);
        assert!(reason == "VolumeUnavailable" && message.contains("has no volume"), "{reason}: {message}");
        edit(&mut world, |spec| spec["storage"]["data"]["storageClassName"] = json!(CLASS));
        world.settle();
        assert_eq!(reported(&world).0, "Converged");
    }
}

#[test]
fn a_rejected_pod_is_explained_in_the_words_of_the_api_server() {
    let mut world = settled();
    world.remove(Kind::Pod, "site-a-storage-1-0");
    let mut observation = world.observe();
    let key = super::super::roster::refusal_key("site-a-storage-1");
    observation.kubernetes.refused_pods.insert(key, "exceeded quota: small".to_owned());
    let condition = world.plan_on(&observation).condition.unwrap();
    assert_eq!(condition.reason.as_str(), "PodRefused");
    assert!(condition.message.contains("exceeded quota: small; raise the quota"), "{}", condition.message);
}

#[test]
fn a_deleted_garage_node_is_recreated_and_still_knows_its_identity() {
    let mut world = settled();
    world.remove(Kind::GarageNode, FIRST);
    world.remove(Kind::StatefulSet, FIRST);
    world.disks.get_mut("kn-1").unwrap().id = id(0xc3);
    world.controllers();
    world.settle();
    let (reason, message) = reported(&world);
    assert_eq!(reason, "WaitingForReplacement");
    assert!(message.contains(&format!("={FIRST}/{}", id(0x11))), "{message}");
    assert_eq!(world.get(Kind::GarageNode, FIRST).unwrap()["status"]["nodeId"], id(0x11).to_string());
    assert_eq!(world.versions.len(), 1);
}

/// A site of pools as an earlier release left it, whose spec also asks for a default group.
fn upgraded(replicas: Value) -> World {
    let mut world = World::new(&["a-1", "a-2", "a-3", "kn-1", "kn-2", "kn-3"]);
    for node in ["a-1", "a-2", "a-3"] {
        world.edit(Kind::Node, node, |node| node["metadata"]["labels"] = json!({}));
    }
    world.settle();
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"].as_object_mut().unwrap().remove("runsClaimMembers");
        cluster["spec"]["storage"]["replicas"] = replicas;
        cluster["spec"]["storage"]["metadata"] = json!({ "storageClassName": CLASS });
        cluster["spec"]["storage"]["data"] = json!({ "storageClassName": CLASS });
    });
    world.settle();
    world
}

#[test]
fn a_site_of_pools_gains_no_member_by_an_upgrade_until_it_opts_in() {
    for replicas in [Value::Null, json!(3)] {
        let mut world = upgraded(replicas);
        assert_eq!((names(&world, Kind::StatefulSet).len(), world.versions.len()), (0, 1));
        let (reason, message) = reported(&world);
        assert!(reason == "NotManaged" && message.contains(RUN_CLAIM_MEMBERS), "{message}");
        world.edit(Kind::GarageCluster, NAME, |cluster| {
            cluster["metadata"]["annotations"][RUN_CLAIM_MEMBERS] = json!("true");
        });
        world.settle();
        assert_eq!((reported(&world).0, world.layout.roles.len()), ("Converged", 6));
    }
}

#[test]
fn raising_replicas_after_the_upgrade_needs_no_annotation() {
    let mut world = upgraded(json!(0));
    edit(&mut world, |spec| spec["storage"]["replicas"] = json!(1));
    world.settle();
    assert_eq!((reported(&world).0, world.layout.roles.len()), ("Converged", 4));
}

#[test]
fn nothing_is_created_where_another_operator_runs_the_members() {
    let mut world = World::on_claims(&NODES);
    world.settings.manage = false;
    assert_eq!(world.plan().actions, []);
}

#[test]
fn the_manual_policy_hands_the_garage_nodes_over_and_changes_nothing_else() {
    let mut world = settled();
    let running = objects(&world, &[Kind::Pod, Kind::StatefulSet, Kind::GarageNode]);
    edit(&mut world, |spec| spec["layoutPolicy"] = json!("Manual"));
    world.settle();
    assert_eq!(world.get(Kind::GarageNode, FIRST).unwrap()["metadata"]["ownerReferences"], json!([]));
    assert_eq!(objects(&world, &[Kind::Pod, Kind::StatefulSet, Kind::GarageNode]), running);
    assert_eq!((reported(&world).0, world.versions.len()), ("Converged", 1));
}

#[test]
fn neither_a_reverted_edit_nor_a_recreated_cluster_counts_as_opting_in() {
    let mut reverted = upgraded(json!(3));
    edit(&mut reverted, |spec| spec["storage"]["replicas"] = json!(0));
    reverted.settle();
    assert_eq!(reported(&reverted).0, "Converged");
    edit(&mut reverted, |spec| spec["storage"]["replicas"] = json!(3));
    let mut recreated = upgraded(json!(3));
    recreated
        .objects
        .retain(|target, _| ![Kind::DaemonSet, Kind::GarageNode, Kind::Pod].contains(&target.kind));
    recreated.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"] = Value::Null);
    for mut world in [reverted, recreated] {
        world.settle();
        assert_eq!((reported(&world).0, world.of(Kind::StatefulSet).len()), ("NotManaged", 0));
    }
}
