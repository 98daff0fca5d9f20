//! Which Pods the budgets let Kubernetes evict.

use serde_json::json;

use super::*;
use crate::site::resources::eviction::State;
use crate::testing::sim::reconcile::{evictable, evictable_among};

fn reconcile(world: &mut World, state: State, is_busy: bool) {
    let due = |world: &World| world.plan().eviction.unwrap().plan(&world.kubernetes(), state, is_busy);
    // A budget opens only after a label that must go has gone.
    for _ in 0..2 {
        for action in due(world) {
            world.perform(&action);
        }
    }
    assert_eq!(due(world), []);
}

fn with_budget(budget: Value) -> World {
    let mut world = settled();
    edit(&mut world, |spec| spec["storage"]["podDisruptionBudget"] = budget);
    world
}

fn off() -> Value {
    json!({ "enabled": false })
}

/// Kubernetes alone brings the Pod back.
fn evict(world: &mut World, pod: &str) {
    world.remove(Kind::Pod, pod);
    while world.controllers() {}
}

#[test]
fn after_one_eviction_no_other_is_allowed_until_the_operator_says_that_the_member_has_caught_up() {
    for budget in [Value::Null, json!({}), json!({ "maxUnavailable": 2 }), json!({ "minAvailable": "34%" })] {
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
fn a_site_that_needs_every_member_blocks_drains_only_if_it_has_a_budget() {
    for (budget, expected) in [(json!({ "maxUnavailable": 1 }), 0), (Value::Null, 3)] {
        let mut world = with_budget(budget);
        edit(&mut world, |spec| spec["replication"]["factor"] = json!(2));
        let scene = world.scene();
        let message = world.reconcile(&scene).plans.verdicts.machine.unwrap().message;
        assert_eq!((evictable(&world), message.contains("blocks every drain")), (expected, expected == 0));
    }
}

#[test]
fn a_site_without_a_layout_allows_what_its_spec_allows() {
    for (budget, expected) in [(Value::Null, 3), (json!({}), 3), (json!({ "minAvailable": 3 }), 0)] {
        let mut world = World::on_claims(&NODES);
        edit(&mut world, |spec| {
            spec["layoutManagement"] = json!({ "autoApply": false });
            spec["storage"]["podDisruptionBudget"] = budget;
        });
        world.settle();
        let mut observation = world.observe();
        assert_eq!(State::of(&observation, false), State::NoLayout);
        reconcile(&mut world, State::NoLayout, false);
        assert_eq!(evictable(&world), expected);
        observation.garage.core = Err(crate::observe::NotObserved { what: "any Pod".to_owned() });
        assert_eq!(State::of(&observation, false), State::Behind, "the status may have been lost");
    }
}

#[test]
fn pods_without_their_label_close_the_budget() {
    let mut world = with_budget(json!({}));
    reconcile(&mut world, State::Whole, false);
    for pod in world.kubernetes().pods {
        world.perform(&crate::site::resources::eviction::unlabel(&pod).unwrap());
    }
    assert_eq!(evictable(&world), 0);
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
    assert_eq!((reported(&world).0, evictable(&world)), ("ConfigurationInvalid", 0));
}

#[test]
fn a_suspended_site_closes_its_budget() {
    let mut world = with_budget(json!({}));
    reconcile(&mut world, State::Whole, false);
    edit(&mut world, |spec| spec["maintenance"] = json!({ "suspended": true }));
    reconcile(&mut world, State::Behind, false);
    assert_eq!((reported(&world).0, evictable(&world)), ("Suspended", 0));
}

#[test]
fn an_invalid_spec_neither_raises_the_allowance_nor_keeps_the_budget_closed() {
    for (budget, expected) in [(json!({ "minAvailable": 3 }), 0), (json!({}), 3)] {
        let mut world = with_budget(budget);
        reconcile(&mut world, State::Whole, false);
        edit(&mut world, |spec| spec["blocks"] = json!({ "compressionLevel": "high" }));
        reconcile(&mut world, State::Whole, false);
        assert_eq!(evictable(&world), expected);
        evict(&mut world, "site-a-storage-0-0");
        reconcile(&mut world, State::Whole, false);
        assert_eq!(evictable(&world), expected);
    }
}

#[test]
fn an_operation_blocks_evictions_on_a_site_without_a_budget_whose_spec_is_invalid() {
    let mut world = with_budget(off());
    edit(&mut world, |spec| spec["blocks"] = json!({ "compressionLevel": "high" }));
    reconcile(&mut world, State::Behind, true);
    assert_eq!(evictable(&world), 0);
}

#[test]
fn no_member_is_evicted_while_one_could_not_start_again() {
    let faults: [fn(&mut World); 2] = [
        |world| world.remove(Kind::Secret, "site-a-rpc-secret"),
        |world| delete_claim(world, "data-site-a-storage-1-0"),
    ];
    for (fault, budget) in faults.into_iter().flat_map(|it| [(it, off()), (it, Value::Null)]) {
        let mut world = with_budget(budget);
        reconcile(&mut world, State::Whole, false);
        fault(&mut world);
        reconcile(&mut world, State::Whole, false);
        assert_eq!(evictable(&world), 0);
    }
}

#[test]
fn a_pod_that_is_not_ready_is_not_evicted_while_it_keeps_a_deleted_claim() {
    let mut world = with_budget(json!({}));
    let policies = |world: &mut World| {
        reconcile(world, State::Behind, false);
        let budgets = world.of(Kind::PodDisruptionBudget).into_iter();
        budgets.map(|it| it["spec"]["unhealthyPodEvictionPolicy"].clone()).collect::<Vec<_>>()
    };
    assert_eq!(policies(&mut world), ["AlwaysAllow"; 2]);
    delete_claim(&mut world, "data-site-a-storage-1-0");
    assert_eq!(policies(&mut world), ["IfHealthyBudget"; 2]);
}

#[test]
fn a_member_without_a_role_does_not_count_as_a_spare_one() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    edit(&mut world, |spec| {
        spec["storage"]["replicas"] = json!(4);
        spec["storage"]["podDisruptionBudget"] = json!({});
    });
    world.settle();
    reconcile(&mut world, State::Whole, false);
    edit(&mut world, |spec| spec["layoutManagement"] = json!({ "autoApply": false }));
    world.layout.roles.remove(&world.disks["kn-4"].id);
    world.settle();
    reconcile(&mut world, State::Whole, false);
    evict(&mut world, "site-a-storage-0-0");
    assert_eq!(evictable(&world), 0);
}

#[test]
fn a_failed_read_removes_no_budget() {
    let mut world = with_budget(off());
    world.remove(Kind::Secret, "site-a-rpc-secret");
    reconcile(&mut world, State::Whole, false);
    let mut observation = world.observe();
    observation.kubernetes.unread = Some("Secret site-a-admin could not be read".to_owned());
    let guard = world.plan_on(&observation).eviction.unwrap();
    assert_eq!((evictable(&world), guard.plan(&observation.kubernetes, State::Behind, false)), (0, vec![]));
}

#[test]
fn a_site_that_opts_out_lets_a_drain_pass_while_it_catches_up() {
    let mut world = settled();
    reconcile(&mut world, State::Behind, false);
    assert_eq!(evictable(&world), 0);
    edit(&mut world, |spec| spec["storage"]["podDisruptionBudget"] = off());
    reconcile(&mut world, State::Behind, false);
    assert_eq!((evictable(&world), world.of(Kind::PodDisruptionBudget).len()), (3, 0));
}

#[test]
fn by_default_a_drain_does_not_wait_for_a_member_that_can_return_only_to_the_same_node() {
    let second =
        |pod: &k8s_openapi::api::core::v1::Pod| pod.metadata.name.as_deref() == Some("site-a-storage-1-0");
    for (budget, is_cordoned, is_third_up, is_busy, expected) in [
        (Value::Null, true, true, false, 1),
        (json!({}), true, true, false, 0),
        (Value::Null, false, true, false, 0),
        (Value::Null, true, false, false, 0),
        (Value::Null, true, true, true, 0),
    ] {
        let mut world = with_budget(budget);
        reconcile(&mut world, State::Whole, false);
        world.edit(Kind::Node, "kn-2", |it| it["spec"] = json!({ "unschedulable": is_cordoned }));
        world.edit(Kind::GarageNode, FIRST, |it| it["status"]["kubernetesNode"] = "kn-2".into());
        world.edit(Kind::Pod, "site-a-storage-0-0", |it| {
            it["spec"]["nodeName"] = Value::Null;
            it["status"] = json!({ "conditions": [{ "type": "PodScheduled", "status": "False", "reason": "Unschedulable" }] });
        });
        if !is_third_up {
            world.edit(Kind::Pod, "site-a-storage-2-0", |it| it["status"]["conditions"] = json!([]));
        }
        reconcile(&mut world, State::Behind, is_busy);
        assert_eq!((evictable_among(&world, second), evictable(&world)), (expected, expected));
    }
}
