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

fn protected(world: &World) -> usize {
    world
        .of(Kind::PersistentVolumeClaim)
        .iter()
        .filter(|it| it["metadata"]["labels"][PROTECTED_BY] == NAME)
        .count()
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
    protect(&mut world, "true");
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
    protect(&mut world, "true");
    for _ in 0..3 {
        for action in super::super::retirement::plan(&world.kubernetes(), "objects", FIRST, None).cleanup {
            world.perform(&action);
        }
    }
    assert_eq!((protected(&world), world.of(Kind::StatefulSet).len()), (4, 2));
}
