//! Changes that admission refuses, applied while the webhook was down.

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::DisruptionReason;
use rstest::rstest;
use serde_json::json;

use super::*;

#[rstest]
#[case("/storage/data/storageClassName", json!("other"), "UnsafeChange", "keeps its class")]
#[case("/storage/data/size", json!("1Gi"), "UnsafeChange", "cannot shrink")]
#[case("/storage/data/paths", json!([{ "path": "/a", "capacity": "5Gi" }]), "UnsafeChange", "no longer listed")]
#[case("/storage/data/type", json!("EmptyDir"), "ConfigurationInvalid", "spec.storage.data.type is EmptyDir")]
#[case("/storage/nodeSelector", json!({ "typo": "x" }), "UnsafeChange", "exclude its Node kn-1")]
#[case("/database/engine", json!("sqlite"), "UnsafeChange", "lmdb")]
#[case("/image", json!("dxflrs/garage:v2.1.0"), "UnsafeChange", "Member site-a-storage-0 keeps")]
fn an_unsafe_change_reaches_no_member(
    #[case] path: &str,
    #[case] value: Value,
    #[case] reason: &str,
    #[case] words: &str,
) {
    let mut world = settled();
    let kinds = [Kind::GarageNode, Kind::StatefulSet, Kind::PersistentVolumeClaim, Kind::Pod];
    let before = objects(&world, &kinds);
    edit(&mut world, |spec| *path.split('/').skip(1).fold(spec, |at, key| &mut at[key]) = value);
    world.settle();
    let reported = reported(&world);
    assert!(reported.0 == reason && reported.1.contains(words), "{reported:?}");
    assert_eq!((objects(&world, &kinds), world.versions.len()), (before, 1));
}

#[test]
fn a_new_garage_version_stays_out_of_the_template_until_the_snapshots_exist() {
    let mut world = settled();
    let before = objects(&world, &[Kind::StatefulSet]);
    edit(&mut world, |spec| spec["image"] = json!("dxflrs/garage:v2.6.0"));
    world.settle();
    assert_eq!(objects(&world, &[Kind::StatefulSet]), before);
    let upgrade = world.plan().rolling.unwrap().upgrade;
    assert_eq!((upgrade.withheld.as_deref(), upgrade.pending.len()), (Some("dxflrs/garage:v2.6.0"), 3));
}

#[test]
fn a_changed_template_makes_the_pods_outdated_and_restarts_none() {
    let mut world = settled();
    let pods = objects(&world, &[Kind::Pod]);
    edit(&mut world, |spec| spec["storage"]["env"] = json!([{ "name": "A", "value": "1" }]));
    assert_eq!(world.plan().rolling.unwrap().members, None, "the GarageNodes are not updated yet");
    world.settle();
    assert_eq!(objects(&world, &[Kind::Pod]), pods);
    let members = world.plan().rolling.unwrap().members.unwrap();
    assert!(members.len() == 3 && members.iter().all(|member| !member.is_current));
}

#[test]
fn scaling_a_member_down_by_hand_is_undone_and_never_deletes_its_claims() {
    let mut world = World::on_claims(&NODES);
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = json!({ "whenScaled": "Delete" }));
    world.settle();
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.controllers();
    world.settle();
    assert_eq!(reported(&world).0, "Converged");
}

#[test]
fn a_held_member_gets_no_claims_and_starts_only_when_its_old_ones_are_gone() {
    let mut world = settled();
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.remove(Kind::PersistentVolumeClaim, "data-site-a-storage-0-0");
    world.edit(Kind::PersistentVolumeClaim, "metadata-site-a-storage-0-0", |claim| {
        claim["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
    });
    for (held, reason) in [(true, "Stopping"), (false, "VolumeUnavailable")] {
        world.held.take_if(|_| !held);
        world.settle();
        assert_eq!(
            (reported(&world).0, world.of(Kind::Pod).len(), world.of(Kind::PersistentVolumeClaim).len()),
            (reason, 2, 5)
        );
    }
    world.remove(Kind::PersistentVolumeClaim, "metadata-site-a-storage-0-0");
    world.settle();
    assert_eq!(reported(&world).0, "Converged");
}

#[test]
fn the_stateful_set_of_a_held_member_is_recreated_without_a_pod() {
    let mut world = settled();
    world.held = MemberName::on_claims(FIRST);
    world.remove(Kind::StatefulSet, FIRST);
    world.settle();
    assert_eq!(world.get(Kind::StatefulSet, FIRST).unwrap()["spec"]["replicas"], 0);
}

#[test]
fn a_claim_that_is_deleted_under_a_running_member_stops_rollouts_and_disruptions() {
    let mut world = settled();
    assert_eq!(world.plan().obstacle, None);
    world.edit(Kind::PersistentVolumeClaim, "data-site-a-storage-1-0", |claim| {
        claim["metadata"]["deletionTimestamp"] = json!("2026-11-30T00:00:00Z");
    });
    assert!(world.plan().rolling.unwrap().refused.unwrap().contains("of volume kn-2 to Retain"));
    let decision = world.decide(&world.scene());
    let allowed = decision.plans.verdicts.machine.unwrap();
    assert!(
        allowed.reason == DisruptionReason::PreconditionsNotMet && allowed.message.contains("to Retain"),
        "{allowed:?}"
    );
}

#[test]
fn a_size_that_no_claim_got_can_be_lowered_again() {
    let mut world = settled();
    let claims = objects(&world, &[Kind::PersistentVolumeClaim]);
    for ordinal in 0..3 {
        world.edit(Kind::GarageNode, &format!("site-a-storage-{ordinal}"), |node| {
            node["spec"]["storage"]["data"]["size"] = json!("5Ti");
        });
    }
    // The API server refuses the expansion.
    for action in
        world.plan().actions.iter().filter(|it| !format!("{it:?}").contains("PersistentVolumeClaim, "))
    {
        world.perform(action);
    }
    world.settle();
    assert_eq!((reported(&world).0, objects(&world, &[Kind::PersistentVolumeClaim])), ("Converged", claims));
}
