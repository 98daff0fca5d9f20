//! Which sites get a generated admin token.

use rstest::rstest;
use serde_json::json;

use super::patch;
use crate::act::Kind;
use crate::testing::sim::pools::{World, now};

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];
const GENERATED: &str = "site-a-generated-admin-token";

fn without_a_reference(mut world: World) -> World {
    patch(&mut world, &json!({"metadata": {"generation": 1}, "spec": {"admin": null}}));
    world
}

#[rstest]
fn a_new_site_gets_a_token_whenever_the_operator_is_killed(
    #[values(World::new, World::on_claims)] new: fn(&[&str]) -> World,
) {
    let mut world = without_a_reference(new(&NODES));
    // The first status is stored, and none of its actions is performed.
    world.decide_and_store(&world.scene());
    world.settle_crashing(|_| 0);
    assert!(world.plan().condition.unwrap().is_true());
    assert!(!world.decide(&world.scene()).status.conditions.contains_key("UnsupportedFields"));
    world.remove(Kind::Secret, GENERATED);
    world.settle();
    assert_ne!(world.get(Kind::Secret, GENERATED).unwrap()["immutable"], true);
}

#[rstest]
#[case(
    "UnsupportedFields",
    "spec.admin.adminTokenSecretRef is missing: the operator starts no member without an admin token"
)]
#[case("NodeLocalPoolsReady", "spec.admin.adminTokenSecretRef is required with node-local pools")]
fn an_upgrade_does_not_start_a_site_that_had_no_token(#[case] kind: &str, #[case] message: &str) {
    let mut world = without_a_reference(World::on_claims(&NODES));
    let stored = json!({"type": kind, "status": "False", "reason": "Any", "message": message, "observedGeneration": 1, "lastTransitionTime": now()});
    patch(&mut world, &json!({"status": {"conditions": [stored]}}));
    for _ in 0..6 {
        world.reconcile(&world.scene());
    }
    assert!(world.get(Kind::Secret, GENERATED).is_none() && world.of(Kind::StatefulSet).is_empty());
    patch(&mut world, &json!({"metadata": {"generation": 2}, "spec": {"logging": {"level": "info"}}}));
    world.settle();
    assert_eq!(world.running().len(), 3);
}

#[test]
fn a_reference_that_is_removed_by_mistake_changes_no_token() {
    let mut world = without_a_reference(World::settled(true));
    world.settle();
    assert!(world.get(Kind::Secret, GENERATED).is_none());
    assert!(world.plan().condition.unwrap().message.contains("spec.admin.adminTokenSecretRef"));
}

#[test]
fn a_generated_token_that_was_replaced_does_not_return() {
    let mut world = without_a_reference(World::on_claims(&NODES));
    for admin in [
        json!(null),
        json!({"adminTokenSecretRef": {"name": "site-a-admin", "key": "admin-token"}}),
        json!(null),
    ] {
        patch(&mut world, &json!({"spec": {"admin": admin}}));
        world.settle();
    }
    assert!(world.plan().condition.unwrap().message.contains("spec.admin.adminTokenSecretRef"));
}
