//! Which Pods the budgets let Kubernetes evict.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::json;

use super::*;
use crate::site::eviction::State;

/// The number of Pods that could be evicted next, as the eviction API decides it.
fn evictable(world: &World) -> usize {
    let pods = world.map::<Pod>(Kind::Pod);
    let budgets = world.map::<PodDisruptionBudget>(Kind::PodDisruptionBudget);
    let allows = |budget: &PodDisruptionBudget, pod: &Pod| {
        let spec = budget.spec.as_ref().unwrap();
        let selector = Selector::try_from(spec.selector.clone().unwrap()).unwrap();
        let Some(IntOrString::Int(fewest)) = spec.min_available else { panic!("{spec:?}") };
        let healthy = pods.values().filter(|pod| selector.matches(pod.labels())).count();
        !selector.matches(pod.labels()) || healthy > usize::try_from(fewest).unwrap()
    };
    pods.values().filter(|pod| budgets.values().all(|budget| allows(budget, pod))).count()
}

fn reconcile(world: &mut World, state: State, is_busy: bool) {
    let due = |world: &World| world.plan().eviction.unwrap().plan(&world.kubernetes(), state, is_busy);
    for action in due(world) {
        world.perform(&action);
    }
    assert_eq!(due(world), []);
}

fn with_budget(budget: Value) -> World {
    let mut world = settled();
    edit(&mut world, |spec| spec["storage"]["podDisruptionBudget"] = budget);
    world
}

/// Kubernetes alone brings the Pod back.
fn evict(world: &mut World, pod: &str) {
    world.remove(Kind::Pod, pod);
    while world.controllers() {}
}

#[test]
fn after_one_eviction_no_other_is_allowed_until_the_operator_says_that_the_member_has_caught_up() {
    for budget in [json!({}), json!({ "maxUnavailable": 2 }), json!({ "minAvailable": "34%" })] {
        let mut world = with_budget(budget);
        reconcile(&mut world, State::Whole, false);
        assert_eq!(evictable(&world), 3);
        evict(&mut world, "site-a-storage-0-0");
        assert_eq!((world.running().len(), evictable(&world)), (3, 0), "with the operator down");
        reconcile(&mut world, State::Behind, false);
        assert_eq!(evictable(&world), 0);
        reconcile(&mut world, State::Whole, false);
        assert_eq!(evictable(&world), 3);
    }
}

#[test]
fn pods_that_all_restarted_are_protected_too() {
    let mut world = with_budget(json!({}));
    reconcile(&mut world, State::Whole, false);
    for ordinal in 0..3 {
        evict(&mut world, &format!("site-a-storage-{ordinal}-0"));
    }
    assert_eq!(evictable(&world), 0);
}

#[test]
fn an_operation_blocks_evictions_with_or_without_a_budget() {
    for budget in [Value::Null, json!({ "enabled": false }), json!({})] {
        let mut world = with_budget(budget);
        for (is_busy, expected) in [(false, 3), (true, 0), (false, 3)] {
            reconcile(&mut world, State::Whole, is_busy);
            assert_eq!(evictable(&world), expected);
        }
    }
}

#[test]
fn a_site_that_can_never_spare_a_node_does_not_block_drains() {
    let mut world = with_budget(json!({}));
    reconcile(&mut world, State::Behind, false);
    reconcile(&mut world, State::NoSpare, false);
    evict(&mut world, "site-a-storage-0-0");
    assert_eq!(evictable(&world), 3);
}

#[test]
fn a_member_that_never_got_a_volume_does_not_block_drains() {
    let mut world = with_budget(json!({}));
    edit(&mut world, |spec| spec["storage"]["replicas"] = json!(4));
    world.settle();
    reconcile(&mut world, State::Whole, false);
    assert_eq!(evictable(&world), 3);
}

#[test]
fn the_budget_still_closes_while_the_spec_is_invalid() {
    let mut world = with_budget(json!({}));
    reconcile(&mut world, State::Whole, false);
    edit(&mut world, |spec| spec["blocks"] = json!({ "compressionLevel": "high" }));
    reconcile(&mut world, State::Behind, false);
    assert_eq!((said(&world).0, evictable(&world)), ("ConfigurationInvalid", 0));
}
