//! Drains wait for the members of a pool, through their guard Pods.

use serde_json::{Value, json};

use crate::act::{Action, Kind};
use crate::site::resources::eviction::{self, Guard, State};
use crate::site::{Input, SitePlan};
use crate::testing::sim::pools::{NAME, World, now};
use crate::testing::sim::reconcile::evictable_among;

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];

fn edit(world: &mut World, spec: &Value) {
    world.edit(Kind::GarageCluster, NAME, |it| json_patch::merge(&mut it["spec"], spec));
}

fn settled() -> World {
    let mut world = World::new(&NODES);
    world.settings.own_image = Some("holdfast:1".to_owned());
    world.settle();
    world
}

fn site() -> World {
    let mut world = settled();
    reconcile(&mut world, State::Whole, false);
    world
}

fn due(world: &World, state: State, is_busy: bool) -> Vec<Action> {
    world.plan().eviction.unwrap().plan(&world.kubernetes(), state, is_busy)
}

fn reconcile(world: &mut World, state: State, is_busy: bool) {
    for _ in 0..3 {
        for action in due(world, state, is_busy) {
            world.perform(&action);
            if let Action::Create(pod) = &action
                && pod.kind == Kind::Pod
            {
                world.edit(Kind::Pod, &pod.target().name, |it| it["status"] = json!({"phase": "Pending"}));
            }
        }
        while world.controllers() {}
    }
    assert_eq!(due(world, state, is_busy), []);
}

fn guard_on(world: &World, node: &str) -> Option<String> {
    let guards = world.kubernetes().drain_guards;
    guards.iter().find(|(_, pod)| json!(pod.spec)["nodeName"] == node).map(|(name, _)| name.clone())
}

/// The number of Nodes whose drain would end now.
fn drainable(world: &World) -> usize {
    let guards = world.kubernetes().drain_guards;
    NODES.len() - guards.len() + evictable_among(world, |pod| guards.values().any(|it| **it == *pod))
}

fn cordon(world: &mut World, node: &str, spec: Value) {
    world.edit(Kind::Node, node, |it| it["spec"] = spec);
}

fn remark(world: &World) -> String {
    world.plan().eviction.unwrap().remark().to_owned()
}

#[test]
fn after_one_drain_of_a_pool_the_next_waits_until_the_node_is_back_and_has_caught_up() {
    let tainted = json!({"taints": [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]});
    for closed in [json!({"unschedulable": true}), tainted] {
        let mut world = site();
        assert_eq!((world.kubernetes().drain_guards.len(), drainable(&world)), (3, 3));
        cordon(&mut world, "kn-1", closed);
        world.remove(Kind::Pod, &guard_on(&world, "kn-1").unwrap());
        assert_eq!(drainable(&world), 1, "with the operator down");
        // Its member still runs.
        reconcile(&mut world, State::Whole, false);
        assert_eq!((guard_on(&world, "kn-1"), drainable(&world)), (None, 1));
        assert!(remark(&world).contains("Node kn-1 is drained"), "{}", remark(&world));

        cordon(&mut world, "kn-1", json!({}));
        reconcile(&mut world, State::Behind, false);
        assert_eq!(drainable(&world), 0);
        reconcile(&mut world, State::Whole, false);
        assert_eq!((drainable(&world), remark(&world)), (3, String::new()));
    }
}

#[test]
fn during_an_operation_only_the_node_of_a_stopped_member_can_be_drained() {
    let mut world = site();
    let member = format!("{NAME}-storage-fast-kn-2");
    world.edit(Kind::Pod, &member, |it| it["status"]["conditions"] = json!([]));
    reconcile(&mut world, State::Behind, true);
    assert_eq!((guard_on(&world, "kn-2"), drainable(&world)), (None, 1));
}

#[test]
fn a_pool_that_opts_out_or_needs_every_member_has_no_guard_and_no_budget() {
    let off = json!({"storage": {"podDisruptionBudget": {"enabled": false}}});
    for spec in [off, json!({"replication": {"factor": 2}})] {
        let mut world = site();
        edit(&mut world, &spec);
        reconcile(&mut world, State::Behind, true);
        assert_eq!((world.of(Kind::Pod).len(), world.of(Kind::PodDisruptionBudget).len()), (3, 0), "{spec}");
    }
}

#[test]
fn a_guard_that_cannot_run_is_reported_blocks_no_other_node_and_is_replaced_with_the_image() {
    let mut world = site();
    let guard = guard_on(&world, "kn-1").unwrap();
    world.edit(Kind::Pod, &guard, |it| {
        it["status"]["conditions"] = json!([]);
        it["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "ImagePullBackOff"}});
    });
    reconcile(&mut world, State::Whole, false);
    assert!(
        remark(&world).contains("Node kn-1 does not wait") && remark(&world).contains("ImagePullBackOff")
    );
    let budget = world.get(Kind::PodDisruptionBudget, NAME).unwrap();
    assert_eq!(budget["spec"]["minAvailable"], 1, "one of the two other guards");

    world.settings.own_image = Some("holdfast:2".to_owned());
    reconcile(&mut world, State::Whole, false);
    let image = |node| {
        world.get(Kind::Pod, &guard_on(&world, node).unwrap()).unwrap()["spec"]["containers"][0]["image"]
            .clone()
    };
    assert_eq!(
        (NODES.map(image), drainable(&world)),
        (["holdfast:2", "holdfast:1", "holdfast:1"].map(Value::from), 3)
    );
}

#[test]
fn a_guard_that_ended_with_its_node_is_replaced() {
    let mut world = site();
    world.edit(Kind::Pod, &guard_on(&world, "kn-1").unwrap(), |it| it["status"] = json!({"phase": "Failed"}));
    reconcile(&mut world, State::Whole, false);
    assert_eq!(
        world.get(Kind::Pod, &guard_on(&world, "kn-1").unwrap()).unwrap()["status"]["phase"],
        "Running"
    );
}

#[test]
fn a_quota_that_refuses_what_the_spec_does_not_ask_for_leaves_the_site_ready_and_idle() {
    for (kind, words) in
        [(Kind::Pod, "its guard Pod cannot run"), (Kind::PodDisruptionBudget, "may not wait")]
    {
        let world = settled();
        let observation = world.observe();
        let mut memory = world.memory(&observation);
        let actions = due(&world, State::Whole, false);
        for action in &actions {
            let Action::Create(object) = action else { panic!("{action:?}") };
            if object.kind == kind {
                memory.refused.insert(object.target().to_string(), "exceeded quota".to_owned());
            }
        }
        let input = Input {
            observation: &observation,
            memory: &memory,
            held: None,
            settings: &world.settings,
            entropy: &[0; 32],
        };
        let plan = crate::site_plan::step(&input, 0, now());
        let remark = plan.eviction.as_ref().map(Guard::remark).unwrap();
        assert!(remark.contains(words) && remark.contains("exceeded quota"), "{remark}");
        assert!(plan.condition.unwrap().is_true());
        assert!(!SitePlan { actions, ..SitePlan::default() }.changes_anything());
    }
}

#[test]
fn while_a_member_is_gone_the_others_get_guards_unless_a_quota_refuses_its_pod() {
    let mut world = settled();
    world.remove(Kind::Pod, &format!("{NAME}-storage-fast-kn-2"));
    let creates_pod = |it: &&Action| matches!(it, Action::Create(object) if object.kind == Kind::Pod);
    assert_eq!(due(&world, State::Behind, false).iter().filter(creates_pod).count(), 2);

    let mut observation = world.observe();
    let refusal = "exceeded quota: small, requested: pods=1".to_owned();
    observation.kubernetes.refused_pods.insert(format!("{NAME}-storage-fast"), refusal);
    let guard = world.plan_on(&observation).eviction.unwrap();
    let actions = guard.plan(&observation.kubernetes, State::Behind, false);
    assert_eq!(actions.iter().filter(creates_pod).count(), 0);
    assert!(guard.remark().contains("does not wait for the site"), "{}", guard.remark());
}

#[test]
fn guards_make_room_for_a_member_that_a_quota_refuses_unless_a_drain_waits_for_them() {
    let mut world = site();
    world.remove(Kind::Pod, &format!("{NAME}-storage-fast-kn-2"));
    cordon(&mut world, "kn-3", json!({"unschedulable": true}));
    let mut observation = world.observe();
    let refusal = "exceeded quota: small, requested: pods=1".to_owned();
    observation.kubernetes.refused_pods.insert(format!("{NAME}-storage-fast"), refusal);
    let guard = world.plan_on(&observation).eviction.unwrap();
    let (on_first, on_cordoned) = (guard_on(&world, "kn-1").unwrap(), guard_on(&world, "kn-3").unwrap());
    for action in guard.plan(&observation.kubernetes, State::Behind, false) {
        world.perform(&action);
    }
    let is_live =
        |name| world.get(Kind::Pod, name).is_some_and(|it| it["metadata"]["deletionTimestamp"].is_null());
    assert_eq!((is_live(&on_first), is_live(&on_cordoned)), (false, true));
}

#[test]
fn a_guard_that_is_slow_to_start_is_named() {
    let mut world = site();
    let guard = guard_on(&world, "kn-1").unwrap();
    world.edit(Kind::Pod, &guard, |it| {
        it["status"]["conditions"] = json!([]);
        it["status"]["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "ContainerCreating"}});
    });
    assert_eq!(remark(&world), format!("; drains wait until Pod {guard} runs on Node kn-1"));
}

#[test]
fn a_guard_tolerates_the_taints_of_its_node_and_is_not_taken_for_garage() {
    let mut world = settled();
    cordon(&mut world, "kn-1", json!({"taints": [{"key": "storage", "effect": "NoSchedule"}]}));
    reconcile(&mut world, State::Whole, false);
    let guard = world.get(Kind::Pod, &guard_on(&world, "kn-1").unwrap()).unwrap();
    assert_eq!(guard["spec"]["tolerations"], json!([{"key": "storage", "operator": "Exists"}]));
    assert!(guard["metadata"]["labels"]["garage.rajsingh.info/cluster"].is_null());
    let owner = &guard["metadata"]["ownerReferences"][0];
    assert_eq!((&owner["name"], &owner["controller"]), (&json!("site-a-storage-fast-kn-1"), &json!(true)));
}

#[test]
fn guards_without_their_label_close_the_budget() {
    let mut world = site();
    for pod in world.kubernetes().drain_guards.values() {
        world.perform(&eviction::unlabel(pod).unwrap());
    }
    assert_eq!(drainable(&world), 0);
}

/// Kubernetes supports no other form for these Pods, and would report `SyncFailed` forever.
#[test]
fn a_disruption_budget_is_a_whole_number_of_members_that_must_stay() {
    let mut world = site();
    let ask = |world: &mut World, budget: Value| {
        world.edit(Kind::GarageCluster, NAME, |it| it["spec"]["storage"]["podDisruptionBudget"] = budget);
    };
    for (asked, fewest) in [
        (json!({}), 2),
        (json!({"maxUnavailable": 1}), 2),
        (json!({"maxUnavailable": "34%"}), 2),
        (json!({"minAvailable": "50%"}), 2),
        (json!({"minAvailable": 1}), 2),
        (json!({"minAvailable": 3}), 3),
    ] {
        // As an older release made it, and narrowed by hand.
        world.edit(Kind::PodDisruptionBudget, NAME, |budget| {
            budget["spec"].as_object_mut().unwrap().remove("minAvailable");
            budget["spec"]["maxUnavailable"] = 1.into();
            budget["spec"]["selector"]["matchLabels"]["astray"] = "yes".into();
        });
        ask(&mut world, asked.clone());
        reconcile(&mut world, State::Whole, false);
        let budget = &world.get(Kind::PodDisruptionBudget, NAME).unwrap()["spec"];
        assert_eq!(
            [
                &budget["minAvailable"],
                &budget["maxUnavailable"],
                &budget["selector"]["matchLabels"]["astray"]
            ],
            [&json!(fewest), &Value::Null, &Value::Null],
            "{asked}"
        );
    }
    ask(&mut world, json!({"minAvailable": "most"}));
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.reason.as_str(), "ConfigurationInvalid");
    assert!(
        ["podDisruptionBudget.minAvailable", "most", "50%"].iter().all(|it| condition.message.contains(it))
    );
}

#[test]
fn members_on_claims_and_in_a_pool_share_one_allowance() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    world.settings.own_image = Some("holdfast:1".to_owned());
    world.settle();
    let pools = crate::testing::sim::pools::cluster()["spec"]["storage"]["nodeLocalPools"].clone();
    world.edit(Kind::Node, "kn-4", |it| {
        it["metadata"]["labels"] = pools[0]["selector"]["matchLabels"].clone();
    });
    edit(&mut world, &json!({"storage": {"nodeLocalPools": pools}}));
    world.settle();
    reconcile(&mut world, State::Whole, false);
    let evictable = |world: &World| evictable_among(world, |_| true);
    assert_eq!(evictable(&world), 4, "three members and a guard");
    for pod in [guard_on(&world, "kn-4").unwrap(), format!("{NAME}-storage-0-0")] {
        let mut world = world.clone();
        world.remove(Kind::Pod, &pod);
        assert_eq!(evictable(&world), 0, "without {pod}");
    }
}

#[test]
fn a_budget_of_someone_else_is_named_if_it_is_the_second_of_a_pod_that_a_drain_evicts() {
    let conflict = |world: &World, selector: Value| {
        let mut view = world.kubernetes();
        let budget = serde_json::from_value(json!({"metadata": {}, "spec": {"selector": selector}})).unwrap();
        std::sync::Arc::make_mut(&mut view.namespace_budgets)
            .insert("left-over".to_owned(), std::sync::Arc::new(budget));
        crate::site::resources::foreign_budget::conflict(&view).map(|it| it.message)
    };
    let mut world = site();
    assert!(conflict(&world, json!({})).unwrap().contains("delete left-over in namespace"));
    assert_eq!(conflict(&world, Value::Null), None);
    assert_eq!(conflict(&world, json!({"matchLabels": {"app": "other"}})), None);
    let of_members = json!({"matchLabels": {"garage.rajsingh.info/tier": "storage"}});
    assert_eq!(conflict(&world, of_members), None, "a drain skips the Pods of a pool");

    edit(&mut world, &json!({"storage": {"podDisruptionBudget": {"enabled": false}}}));
    reconcile(&mut world, State::Whole, false);
    assert_eq!(conflict(&world, json!({})), None);
}
