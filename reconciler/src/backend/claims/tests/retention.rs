//! Kubernetes deletes no claim unless the operator has seen `whenDeleted: Delete` on a deleted GarageCluster.

use holdfast_crds::ids::MemberName;
use rstest::rstest;
use serde_json::json;

use super::*;

fn with_policy(policy: &str) -> World {
    let mut world = World::on_claims(&NODES);
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = json!({ "whenDeleted": policy }));
    world.settle();
    world
}

fn policies(world: &World) -> Vec<&Value> {
    let sets = world.of(Kind::StatefulSet).into_iter();
    sets.map(|set| &set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"]).collect()
}

/// The claims that Kubernetes would delete together with a StatefulSet.
fn owned(world: &World) -> Vec<&str> {
    let claims = world.of(Kind::PersistentVolumeClaim).into_iter();
    let owned = claims.filter(|claim| claim["metadata"]["ownerReferences"][0]["kind"] == "StatefulSet");
    owned.map(|claim| claim["metadata"]["name"].as_str().unwrap()).collect()
}

#[test]
fn the_claims_of_a_live_site_have_no_owner_whatever_the_policy() {
    let world = with_policy("Delete");
    assert_eq!((policies(&world), owned(&world)), (vec![&json!("Retain"); 3], vec![]));
}

#[rstest]
#[case::held(|world: &mut World| {
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
})]
#[case::suspended(|world: &mut World| edit(world, |spec| spec["maintenance"] = json!({ "suspended": true })))]
#[case::invalid(|world: &mut World| edit(world, |spec| spec["blocks"] = json!({ "compressionLevel": "high" })))]
#[case::without_its_secret(|world: &mut World| world.remove(Kind::Secret, "site-a-rpc-secret"))]
#[case::member_suspended(|world: &mut World| {
    world.edit(Kind::GarageNode, FIRST, |node| node["spec"]["maintenance"] = json!({ "suspended": true }));
})]
fn claims_that_an_earlier_release_left_owned_are_released_in_every_state(#[case] state: fn(&mut World)) {
    let mut world = with_policy("Retain");
    world.edit(Kind::StatefulSet, FIRST, |set| {
        set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] = json!("Delete");
    });
    world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-0-0", |claim| {
        claim["metadata"]["ownerReferences"] = json!([{ "apiVersion": "apps/v1", "kind": "StatefulSet", "name": FIRST,
            "uid": format!("StatefulSet-{FIRST}"), "controller": true }]);
    });
    state(&mut world);
    world.settle();
    assert_eq!((policies(&world), owned(&world)), (vec![&json!("Retain"); 3], vec![]));
}

/// Deletes the GarageCluster, and reconciles it until only these other finalizers are left.
fn delete(world: &mut World, others: &[&str]) {
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
        cluster["metadata"]["finalizers"].as_array_mut().unwrap().extend(others.iter().map(|it| json!(it)));
    });
    for _ in 0..3 {
        for action in crate::site_plan::on_deletion(&world.kubernetes(), &world.settings) {
            world.perform(&action);
        }
    }
    assert_eq!(world.get(Kind::GarageCluster, NAME).unwrap()["metadata"]["finalizers"], json!(others));
}

#[test]
fn the_finalizer_exists_only_while_the_policy_is_delete() {
    let mut world = with_policy("Delete");
    let finalizers =
        |world: &World| world.kubernetes().cluster.metadata.finalizers.clone().unwrap_or_default().len();
    assert_eq!(finalizers(&world), 1);
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = Value::Null);
    world.settle();
    assert_eq!(finalizers(&world), 0);
}

#[rstest]
#[case::delete("Delete", &[], 6)]
#[case::changed_while_no_operator_ran("Retain", &[], 0)]
#[case::orphaned("Delete", &["orphan"], 0)]
fn the_policy_at_the_time_of_the_deletion_decides(
    #[case] policy: &str,
    #[case] others: &[&str],
    #[case] go: usize,
) {
    let mut world = with_policy("Delete");
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = json!({ "whenDeleted": policy }));
    delete(&mut world, others);
    assert_eq!((owned(&world).len(), world.of(Kind::PersistentVolumeClaim).len()), (go, 6));
}

#[test]
fn a_deletion_in_the_foreground_deletes_the_claims_of_members_but_no_existing_or_retained_one() {
    let mut world = with_policy("Delete");
    world.objects.retain(|target, _| ![Kind::StatefulSet, Kind::GarageNode].contains(&target.kind));
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        let claims = json!({ "data": "data-site-a-storage-0-0" });
        cluster["status"]["groupMembers"] =
            json!([{ "slot": FIRST, "garageNode": FIRST, "existingClaims": claims }]);
        let removed =
            json!({ "member": "site-a-storage-1", "stoppedAt": "2026-11-30T00:00:00Z", "excluded": true });
        cluster["status"]["memberRemoval"] = json!({ "acceptsRequests": true, "removed": [removed] });
    });
    delete(&mut world, &["foregroundDeletion"]);
    assert_eq!(
        names(&world, Kind::PersistentVolumeClaim),
        ["data-site-a-storage-0-0", "data-site-a-storage-1-0", "metadata-site-a-storage-1-0"]
    );
}

#[test]
fn an_orphaning_deletion_is_recognized_after_kubernetes_has_finished_it() {
    let mut world = with_policy("Delete");
    world
        .edit(Kind::Service, "site-a-headless", |service| service["metadata"]["ownerReferences"] = json!([]));
    world.remove(Kind::StatefulSet, FIRST);
    delete(&mut world, &[]);
    assert_eq!((owned(&world).len(), world.of(Kind::PersistentVolumeClaim).len()), (0, 6));
}
