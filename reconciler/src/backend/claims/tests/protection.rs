//! The claims of a protected site have the label by which the API server refuses their deletion.

use holdfast_crds::ids::MemberName;
use serde_json::json;

use super::*;

const PROTECTED_BY: &str = "garage.rajsingh.info/protected-by";

fn protect(world: &mut World, value: &str) {
    world.edit(Kind::GarageCluster, NAME, |it| {
        it["metadata"]["labels"] = json!({"garage.rajsingh.info/deletion-protection": value});
    });
    world.settle();
}

fn labelled(world: &World, kind: Kind) -> usize {
    world.of(kind).iter().filter(|it| it["metadata"]["labels"][PROTECTED_BY] == NAME).count()
}

fn protected(world: &World) -> usize {
    labelled(world, Kind::PersistentVolumeClaim)
}

#[test]
fn claims_are_protected_unless_the_label_or_the_retention_policy_opts_out() {
    for (label, policy, is_protected) in [
        (None, Value::Null, true),
        (None, json!({"whenDeleted": "Retain", "whenScaled": "Delete"}), true),
        (None, json!({"whenDeleted": "Delete"}), false),
        (Some("true"), json!({"whenDeleted": "Delete"}), true),
        (Some("false"), json!({"whenDeleted": "Retain"}), false),
    ] {
        let mut world = settled();
        edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = policy.clone());
        if let Some(value) = label {
            protect(&mut world, value);
        }
        world.settle();
        let expected = if is_protected { (6, 3) } else { (0, 0) };
        assert_eq!((protected(&world), labelled(&world, Kind::GarageNode)), expected, "{label:?} {policy}");
    }
}

#[test]
fn the_namespace_stays_protected_until_every_claim_is_lifted() {
    let mut world = settled();
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = json!({"whenDeleted": "Delete"}));
    while let Some(action) = super::super::protection::plan(&world.kubernetes()).pop() {
        assert!(protected(&world) == 0 || labelled(&world, Kind::GarageNode) == 3);
        world.perform(&action);
    }
    assert_eq!((protected(&world), labelled(&world, Kind::GarageNode)), (0, 0));
}

#[test]
fn a_removal_deletes_the_claims_that_it_gives_up_even_without_their_stateful_set() {
    let mut world = settled();
    edit(&mut world, |spec| spec["storage"]["pvcRetentionPolicy"] = json!({"whenScaled": "Delete"}));
    world.remove(Kind::StatefulSet, FIRST);
    for (claims, labels) in [(6, 4), (4, 4)] {
        let view = world.kubernetes();
        let own = &view.garage_nodes.as_ref().unwrap()[FIRST];
        for action in super::super::retirement::plan(&view, "objects", FIRST, Some(own)).cleanup {
            world.perform(&action);
        }
        assert_eq!((world.of(Kind::PersistentVolumeClaim).len(), protected(&world)), (claims, labels));
    }
}

#[test]
fn the_claims_follow_the_label_of_their_site_and_nothing_restarts() {
    for is_suspended in [false, true] {
        let mut world = settled();
        edit(&mut world, |spec| spec["maintenance"] = json!({"suspended": is_suspended}));
        let before = objects(&world, &[Kind::StatefulSet, Kind::Pod]);
        for (value, claims) in [("true", 6), ("false", 0), ("True", 6)] {
            protect(&mut world, value);
            assert_eq!(protected(&world), claims, "{value}");
        }
        assert_eq!(objects(&world, &[Kind::StatefulSet, Kind::Pod]), before);
    }
}

#[test]
fn a_held_member_keeps_its_protection_until_a_replacement_lifts_it() {
    let mut world = settled();
    world.held = MemberName::on_claims(FIRST);
    world.edit(Kind::StatefulSet, FIRST, |set| set["spec"]["replicas"] = json!(0));
    world.edit(Kind::PersistentVolumeClaim, &format!("data-{FIRST}-0"), |it| {
        json_patch::merge(it, &json!({"metadata": {"labels": {PROTECTED_BY: null}}}));
    });
    world.settle();
    assert_eq!(protected(&world), 5);
    world.held = None;
    world.settle();
    assert_eq!(protected(&world), 6);
}

#[test]
fn a_removal_lifts_the_protection_of_its_members_claims() {
    let mut world = settled();
    for _ in 0..3 {
        for action in super::super::retirement::plan(&world.kubernetes(), "objects", FIRST, None).cleanup {
            world.perform(&action);
        }
    }
    assert_eq!((protected(&world), world.of(Kind::StatefulSet).len()), (4, 2));
}
