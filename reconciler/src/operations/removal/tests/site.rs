//! Removals together with the objects of a site.

use holdfast_crds::names::annotation::node::DRAIN;
use rstest::rstest;
use serde_json::{Value, json};

use super::super::*;
use crate::act::Kind;
use crate::operations::maintenance::Input;
use crate::operations::{conflicts, proof_input};
use crate::testing::sim::pools::{NAME, World, id, now};

const FOURTH: &str = "site-a-node-local-fast-kn-4";

fn four() -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    world.settle();
    world
}

fn at(second: i64) -> Time {
    Time::new(now()).plus_seconds(second)
}

fn reconcile(world: &mut World) -> Outcome {
    world.reconcile(&world.scene()).plans.removal
}

fn with_input<T>(world: &World, decide: impl FnOnce(&Input<'_>) -> T) -> T {
    let scene = world.scene();
    let input = Input {
        observation: &scene.observation,
        stored: &Value::Null,
        live: None,
        memory: &scene.memory,
        settings: &world.settings,
        proof: &world.decide(&scene).plans.proof,
        dry_run: None,
    };
    decide(&input)
}

fn reason(outcome: &Outcome) -> Option<Reason> {
    outcome.condition.as_ref().map(|condition| condition.reason)
}

fn drain(world: &mut World, name: &str, value: &str) {
    world.edit(Kind::GarageNode, name, |node| node["metadata"]["annotations"][DRAIN] = value.into());
}

fn is_anothers(world: &World) -> bool {
    conflicts::conflicting_except_removal(&world.kubernetes()).is_some()
}

#[test]
fn a_request_that_was_there_before_the_operator_accepted_requests_changes_nothing() {
    let mut world = four();
    drain(&mut world, FOURTH, "true");
    for _ in 0..3 {
        let outcome = reconcile(&mut world);
        assert_eq!(
            (reason(&outcome), outcome.is_open(), is_anothers(&world)),
            (Some(Reason::RequestIgnored), false, true)
        );
    }
    drain(&mut world, FOURTH, "false");
    assert_eq!(reason(&reconcile(&mut world)), None);
    drain(&mut world, FOURTH, "true");
    assert!(reconcile(&mut world).is_open() && !is_anothers(&world));
}

#[test]
fn beside_another_operator_a_drain_is_that_operators_work() {
    let mut world = four();
    reconcile(&mut world);
    world.settings.manage = false;
    reconcile(&mut world);
    drain(&mut world, FOURTH, "true");
    let outcome = reconcile(&mut world);
    assert_eq!((reason(&outcome), outcome.is_open(), is_anothers(&world)), (None, false, true));
    world.settings.manage = true;
    assert_eq!(reason(&reconcile(&mut world)), Some(Reason::RequestIgnored));
}

#[test]
fn two_requests_at_once_remove_no_member() {
    let mut world = four();
    reconcile(&mut world);
    drain(&mut world, FOURTH, "true");
    drain(&mut world, "site-a-node-local-fast-kn-3", "true");
    let outcome = reconcile(&mut world);
    assert_eq!((reason(&outcome), outcome.under_way()), (Some(Reason::Refused), None));
}

#[rstest]
#[case::empty(Some(0), None, true)]
#[case::has_blocks(Some(5), None, false)]
#[case::not_observed(None, None, false)]
#[case::on_record(Some(0), Some("member"), false)]
fn a_federated_member_without_a_role_needs_no_proof_only_if_it_never_had_one(
    #[case] queue: Option<u64>,
    #[case] kind: Option<&str>,
    #[case] is_unused: bool,
) {
    let mut world = four();
    reconcile(&mut world);
    let identity = world.disks["kn-4"].id;
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["layoutManagement"]["siteRole"] = "Follower".into();
    });
    world.layout.roles.remove(&identity);
    world.ledger.retain(|it| Some(it.entry.kind.as_str()) == kind);
    drain(&mut world, FOURTH, "true");
    let mut scene = world.scene();
    let workers = &mut scene.observation.garage.workers;
    workers.remove(&identity);
    workers.extend(queue.map(|queue| (identity, Ok(vec![World::resync(queue)]))));
    let current = world.decide(&scene).plans.removal.record.unwrap().current.unwrap();
    assert_eq!(current.node_id.is_none(), is_unused);
}

/// The fourth member has lost its role, and its removal is in this phase.
fn without_its_role(phase: &str) -> World {
    let mut world = four();
    reconcile(&mut world);
    drain(&mut world, FOURTH, "true");
    let identity = world.disks["kn-4"].id;
    world.layout.roles.remove(&identity);
    let current = json!({
        "member": "fast/kn-4", "garageNode": FOURTH, "nodeId": identity, "phase": phase, "since": at(0), "proofAfter": at(0),
    });
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"]["memberRemoval"]["current"] = current);
    if phase == "Stopping" {
        world.prove();
    }
    world
}

fn run(world: &mut World) -> Outcome {
    for _ in 0..8 {
        reconcile(world);
        world.settle();
    }
    reconcile(world)
}

#[test]
fn a_member_that_is_being_removed_keeps_running_and_gets_no_role() {
    let mut world = without_its_role("Moving");
    world.settle();
    assert_eq!((world.running().len(), world.layout.roles.len()), (4, 3));
    assert!(world.plan().condition.unwrap().is_true());
    assert!(conflicts::conflicting(&world.kubernetes()).is_some());
}

#[rstest]
#[case::while_its_data_moves("Moving")]
#[case::while_it_is_stopped("Stopping")]
fn a_member_whose_removal_is_withdrawn_runs_and_gets_its_role_back(#[case] phase: &str) {
    let mut world = without_its_role(phase);
    reconcile(&mut world);
    world.settle();
    drain(&mut world, FOURTH, "false");
    assert_eq!(reason(&reconcile(&mut world)), Some(Reason::Withdrawn));
    assert_eq!(reason(&run(&mut world)), None);
    assert_eq!((world.running().len(), world.layout.roles.len()), (4, 4));
}

#[test]
fn a_removed_member_of_a_pool_stays_excluded_until_its_disks_are_declared_wiped() {
    let mut world = without_its_role("Stopping");
    assert_eq!(reason(&run(&mut world)), Some(Reason::Removed));
    assert_eq!((world.running().len(), world.of(Kind::GarageNode).len()), (3, 3));
    let left = world.get(Kind::Node, "kn-4").unwrap()["metadata"].to_string();
    assert!(!left.contains("garage.rajsingh.info"), "{left}");
    let ready = world.plan().condition.unwrap();
    assert!(ready.is_true() && ready.message.contains("fast/kn-4 was removed"), "{ready:?}");

    let select = |world: &mut World, disk: &str| {
        world.edit(Kind::Node, "kn-4", |node| node["metadata"]["labels"]["disk"] = disk.into());
        reason(&run(world))
    };
    assert_eq!(select(&mut world, "none"), Some(Reason::Removed));
    assert_eq!((select(&mut world, "fast"), world.running().len()), (Some(Reason::Removed), 3));

    let old = world.disks["kn-4"].id;
    world.connected.remove(&old);
    let wiped = |world: &mut World, id: NodeId| {
        world.edit(Kind::Node, "kn-4", |node| {
            node["metadata"]["annotations"][ACKNOWLEDGE_LOST_SOURCE] = json!(id);
        });
        (reason(&run(world)), world.running().len())
    };
    assert_eq!(wiped(&mut world, id(0x77)), (Some(Reason::Removed), 3));
    assert_eq!(wiped(&mut world, old), (None, 4), "its disk is in use again");
    assert!(!world.connected.contains(&old), "the old identity was introduced");
    assert_eq!(world.layout.roles.len(), 3, "the old identity got a role");
    world.disks.get_mut("kn-4").unwrap().id = id(0xc4);
    world.objects.retain(|target, _| !(target.kind == Kind::Pod && target.name.ends_with("kn-4")));
    run(&mut world);
    assert!(world.layout.roles.contains_key(&id(0xc4)), "{:?}", world.plan().condition);
}

/// A site with a member on claims whose StatefulSet owns one of them, and that uses a claim of the user's.
fn on_claims(when_scaled: &str, node_id: Option<NodeId>) -> World {
    let mut world = World::proven(false);
    let meta = |name: &str| json!({"name": name, "namespace": "objects", "uid": name, "labels": {"garage.rajsingh.info/node": "extra"}});
    let storage = json!({"metadata": {"size": "1Gi"}, "data": {"existingClaim": "own"}});
    let spec = json!({"clusterRef": {"name": NAME}, "zone": "z", "storage": storage});
    world.put(Kind::GarageNode, json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode", "metadata": meta("extra"), "spec": spec}));
    let policy = json!({"whenDeleted": "Delete", "whenScaled": "Retain"});
    let spec = json!({"replicas": 0, "selector": {}, "template": {}, "persistentVolumeClaimRetentionPolicy": policy});
    world.put(Kind::StatefulSet, json!({"metadata": meta("extra"), "spec": spec}));
    let mut owned = meta("metadata-extra-0");
    owned["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "extra", "uid": "extra"}]);
    for metadata in [owned, meta("own")] {
        world.put(Kind::PersistentVolumeClaim, json!({"metadata": metadata}));
    }
    let current = json!({
        "member": "extra", "garageNode": "extra", "nodeId": node_id, "phase": "Cleaning", "since": at(0), "proofAfter": at(-3600),
    });
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["storage"]["pvcRetentionPolicy"] =
            json!({"whenScaled": when_scaled, "whenDeleted": "Delete"});
        cluster["status"]["memberRemoval"] = json!({"acceptsRequests": true, "current": current});
    });
    world
}

#[rstest]
#[case::retain("Retain", Some(id(0x77)), &["metadata-extra-0", "own"])]
#[case::delete("Delete", Some(id(0x77)), &["own"])]
#[case::never_examined("Delete", None, &["metadata-extra-0", "own"])]
fn only_when_scaled_decides_about_the_claims_of_a_removed_member(
    #[case] when_scaled: &str,
    #[case] node_id: Option<NodeId>,
    #[case] kept: &[&str],
) {
    let mut world = on_claims(when_scaled, node_id);
    let is_owned = |world: &World| {
        world.of(Kind::PersistentVolumeClaim).iter().any(|claim| claim.to_string().contains("StatefulSet"))
    };
    let outcomes: Vec<Outcome> = (0..5)
        .map(|_| {
            assert!(
                !is_owned(&world) || world.get(Kind::StatefulSet, "extra").is_some(),
                "Kubernetes deletes the claim"
            );
            reconcile(&mut world)
        })
        .collect();
    assert_eq!(outcomes.last().and_then(reason), Some(Reason::Removed), "{outcomes:?}");
    let left = world.of(Kind::PersistentVolumeClaim);
    assert_eq!(
        left.iter().map(|claim| claim["metadata"]["name"].as_str().unwrap()).collect::<Vec<_>>(),
        kept
    );
    assert!(world.of(Kind::StatefulSet).is_empty() && world.get(Kind::GarageNode, "extra").is_none());
}

#[rstest]
#[case("Applying", true)]
#[case("Settling", true)]
#[case("Withdrawn", true)]
#[case("Moving", false)]
fn the_database_record_is_wanted_until_the_layout_has_settled(#[case] phase: &str, #[case] is_kept: bool) {
    let world = without_its_role(phase);
    let site = proof_input::for_proof(&world.kubernetes(), &world.memory(&world.observe()));
    assert_eq!(site.leaving, is_kept.then_some(world.disks["kn-4"].id));
}

#[test]
fn the_claims_outlive_the_garage_node_before_the_role_is_removed() {
    let mut world = on_claims("Delete", Some(id(0x77)));
    drain(&mut world, "extra", "true");
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"]["memberRemoval"]["current"]["phase"] = "Applying".into();
    });
    assert_eq!(reason(&reconcile(&mut world)), Some(Reason::Applying));
    let set = world.get(Kind::StatefulSet, "extra").unwrap();
    assert_eq!(set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"], "Retain");
    let claim = world.get(Kind::PersistentVolumeClaim, "metadata-extra-0").unwrap();
    assert_eq!(claim["metadata"]["ownerReferences"], json!([]));
    assert_eq!(reason(&reconcile(&mut world)), Some(Reason::Settling));
}

const FIRST: &str = "site-a-storage-0";

/// A default group whose claims go with the site, and a removal of its first member in this phase.
fn group(phase: &str) -> World {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["storage"]["pvcRetentionPolicy"] = json!({"whenDeleted": "Delete"});
    });
    world.settle();
    let pod = world.get(Kind::Pod, &format!("{FIRST}-0")).unwrap()["metadata"]["uid"].clone();
    let current =
        json!({"member": FIRST, "garageNode": FIRST, "podUid": pod, "phase": phase, "since": at(0)});
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"]["memberRemoval"] = json!({"acceptsRequests": true, "current": current});
    });
    world
}

#[rstest]
#[case("Waiting")]
#[case("Moving")]
#[case("Withdrawn")]
fn the_stateful_set_of_a_member_without_a_role_retains_its_claims(#[case] phase: &str) {
    let mut world = group(phase);
    world.settle();
    let set = world.get(Kind::StatefulSet, FIRST).unwrap();
    assert_eq!(set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"], "Retain");
}

#[rstest]
#[case::schedulable(json!({}), true)]
#[case::cordoned(json!({"unschedulable": true}), false)]
#[case::tainted(json!({"taints": [{"key": "retired", "effect": "NoSchedule"}]}), false)]
fn the_member_is_restarted_only_if_its_pod_can_return(#[case] spec: Value, #[case] restarts: bool) {
    let mut world = group("Moving");
    for name in ["kn-1", "kn-2", "kn-3"] {
        world.edit(Kind::Node, name, |node| node["spec"] = spec.clone());
    }
    let member = with_input(&world, |input| {
        member::read(input, input.observation.kubernetes.cluster.removal().unwrap(), None, false)
    });
    assert_eq!(member.disconnect.is_some(), restarts);
}

#[test]
fn a_garage_node_that_is_deleted_during_its_removal_is_reported_until_a_later_proof() {
    // The site has a valid proof of the layout without the member.
    let mut world = without_its_role("Stopping");
    let started = world.kubernetes().cluster.verification().unwrap().started_at.unwrap();
    world.remove(Kind::GarageNode, FOURTH);
    let mut decide_with = |field: &str, value: Value| {
        world.edit(Kind::GarageCluster, NAME, |it| it["status"]["memberRemoval"]["current"][field] = value);
        reason(&world.decide_and_store(&world.scene()).plans.removal)
    };
    decide_with("phase", json!("Moving"));
    let reasons = [1, -1].map(|seconds| decide_with("since", json!(started.plus_seconds(seconds))));
    assert_eq!(reasons, [Some(Reason::Stalled), None]);
}

#[test]
fn a_withdrawn_removal_gives_the_role_back_although_the_layout_is_manual() {
    let mut world = without_its_role("Moving");
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["layoutManagement"] = json!({"autoApply": false});
    });
    drain(&mut world, FOURTH, "false");
    assert_eq!((reason(&run(&mut world)), world.layout.roles.len()), (None, 4));
}

#[test]
fn the_member_is_not_restarted_without_its_secret() {
    let mut world = group("Moving");
    world.remove(Kind::Secret, "site-a-rpc-secret");
    let member = with_input(&world, |input| {
        member::read(input, input.observation.kubernetes.cluster.removal().unwrap(), None, false)
    });
    assert_eq!(member.disconnect, None);
}

#[test]
fn a_removed_member_with_another_name_keeps_its_slot_closed_only_while_the_spec_asks_for_it() {
    let mut world = group("Removed");
    let cycled = holdfast_crds::ids::MemberName::on_claims("site-a-storage-2-cycle").unwrap();
    for (replicas, is_excluded) in [(3, true), (2, false)] {
        world.edit(Kind::GarageCluster, NAME, |cluster| {
            cluster["spec"]["storage"]["replicas"] = json!(replicas);
            cluster["status"]["groupMembers"] =
                json!([{"slot": "site-a-storage-2", "garageNode": cycled.to_string()}]);
        });
        assert_eq!(crate::backend::of(&cycled).stays_excluded(&world.kubernetes(), None), is_excluded);
    }
}

#[test]
fn a_removed_member_that_starts_on_restored_claims_is_stopped_again() {
    let (member, mut world) = ("site-a-storage-3", World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]));
    world.settle();
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["storage"]["replicas"] = 4.into();
        let removed =
            json!({ "member": member, "nodeId": id(0x44), "stoppedAt": at(-60), "excluded": false });
        cluster["status"]["memberRemoval"] = json!({ "acceptsRequests": true, "removed": [removed] });
    });
    for volume in ["metadata", "data"] {
        let metadata = json!({ "name": format!("{volume}-{member}-0"), "namespace": "objects", "creationTimestamp": at(-30),
            "uid": volume, "labels": { "garage.rajsingh.info/node": member } });
        let spec = json!({ "storageClassName": "local", "volumeName": "kn-4" });
        world.put(Kind::PersistentVolumeClaim, json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec }));
    }
    world.settle();
    assert_eq!(world.running().len(), 4);
    for _ in 0..3 {
        reconcile(&mut world);
        world.settle();
    }
    assert_eq!((world.running().len(), world.of(Kind::PersistentVolumeClaim).len()), (3, 8));
    assert_eq!(world.get(Kind::GarageNode, member), None);
}

#[test]
fn the_restored_stateful_set_of_a_removed_member_is_deleted_with_its_garage_node() {
    let (member, mut world) = ("site-a-storage-3", World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]));
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["replicas"] = 4.into());
    world.settle();
    world.layout.roles.remove(&id(0x44));
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        let removed = json!({ "member": member, "nodeId": id(0x44), "stoppedAt": at(-60), "excluded": true });
        cluster["status"]["memberRemoval"] = json!({ "acceptsRequests": true, "removed": [removed] });
    });
    world.edit(Kind::StatefulSet, member, |set| set["metadata"]["ownerReferences"] = json!([]));
    for _ in 0..4 {
        reconcile(&mut world);
        world.settle();
    }
    let owner = |set: &serde_json::Value| set["metadata"]["ownerReferences"][0]["name"].clone();
    assert!(world.get(Kind::StatefulSet, member).is_none_or(|set| owner(set) == member));
    assert_eq!((world.running().len(), world.of(Kind::PersistentVolumeClaim).len()), (3, 8));
}
