//! External changes to the pools' objects, and name collisions.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use serde_json::{Value, json};

use super::world::{Disk, World, id};
use crate::act::{Action, Kind};
use crate::observe::Role;

const SET: &str = "site-a-storage-fast";

fn site() -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world
}

fn selector(set: &Value) -> &Value {
    &set["spec"]["template"]["spec"]["nodeSelector"]
}

/// Kubernetes gives the Pods to the new DaemonSet, which ends each whose Node lacks its token.
#[test]
fn a_daemon_set_that_was_removed_from_over_its_pods_is_made_again_with_their_activation() {
    let mut world = site();
    let before = world.get(Kind::DaemonSet, SET).unwrap().clone();
    world.objects.retain(|target, _| target.kind != Kind::DaemonSet);
    let pods: Vec<String> =
        world.of(Kind::Pod).iter().map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned()).collect();
    let created = |world: &World| {
        let made = world.plan().actions.into_iter().find_map(|action| match action {
            Action::Create(object) if object.kind == Kind::DaemonSet => Some(object.value),
            _ => None,
        });
        selector(&made.unwrap()).clone()
    };
    // The Pods of a DaemonSet that was deleted with them terminate automatically, and no new Pod may start beside them.
    assert!(created(&world).to_string().contains("rollout-adoption-fenced"));
    for pod in &pods {
        world.edit(Kind::Pod, pod, |pod| pod["metadata"]["ownerReferences"] = json!([]));
    }
    assert_eq!(created(&world), *selector(&before));
}

#[test]
fn a_token_that_was_taken_off_a_daemon_set_is_read_from_its_template() {
    let mut world = site();
    let before = selector(world.get(Kind::DaemonSet, SET).unwrap()).clone();
    world.edit(Kind::DaemonSet, SET, |set| {
        let annotations = set["metadata"]["annotations"].as_object_mut().unwrap();
        assert!(annotations.remove("garage.rajsingh.info/node-local-pool-activation-value").is_some());
    });
    world.settle();
    assert_eq!(*selector(world.get(Kind::DaemonSet, SET).unwrap()), before);
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
}

#[test]
fn two_members_whose_garage_nodes_would_have_one_name_are_told_apart() {
    let mut world = site();
    world.edit(Kind::GarageCluster, "site-a", |c| {
        let mut second = c["spec"]["storage"]["nodeLocalPools"][0].clone();
        second["name"] = "fast-kn".into();
        second["selector"] = json!({"matchLabels": {"disk": "other"}});
        c["spec"]["storage"]["nodeLocalPools"].as_array_mut().unwrap().push(second);
    });
    world.put(
        Kind::Node,
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "1", "uid": "u", "labels": {"disk": "other"}}}),
    );
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.reason, PoolsReason::ConfigurationInvalid, "{}", condition.message);
    for word in ["fast-kn/1", "fast/kn-1", "site-a-node-local-fast-kn-1", "rename the pool"] {
        assert!(condition.message.contains(word), "{word}: {}", condition.message);
    }
    for action in world.plan().actions {
        world.perform(&action);
    }
    world.plan().actions.iter().for_each(|action| world.perform(action));
    assert_eq!(world.get(Kind::Node, "1").unwrap()["metadata"]["labels"], json!({"disk": "other"}));
}

/// No version settles without its gateways, and until then neither a proof nor a hold continues.
#[test]
fn the_layout_is_not_changed_while_a_gateway_is_down() {
    let mut world = site();
    let gateway: NodeId = id(0xee);
    world.layout.roles.insert(gateway, Role { zone: "z".into(), capacity: None, tags: Vec::new() });
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["storage"]["nodeLocalPools"][0]["capacity"] = "1Ti".into();
    });
    let before = world.versions.len();
    world.settle();
    assert_eq!(world.versions.len(), before);
    let condition = world.plan().condition.unwrap();
    assert!(condition.message.contains("gateway eeeeeeeeeeeeeeee is down"), "{}", condition.message);
}

/// The hold waits for the role and the pools waited for the hold.
#[test]
fn a_member_that_returns_from_a_hold_without_its_role_gets_it_again() {
    let mut world = site();
    let own = world.layout.roles.remove(&id(0x33)).unwrap();
    let before = world.versions.len();
    let service = |node: &str| {
        json!({"replicas": 0, "selector": "", "nodeLocalService": {
            "pool": "fast", "kubernetesNode": node, "operation": "OutOfService", "phase": "Restoring",
        }})
    };
    world.edit(Kind::GarageCluster, "site-a", |c| c["status"] = service("kn-2"));
    world.settle();
    assert_eq!(world.versions.len(), before, "a hold of another member");
    // Whatever else is due waits for the end of the hold.
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["status"] = service("kn-3");
        c["spec"]["defaultNodeTags"] = json!(["row:8"]);
    });
    world.plan().actions.iter().for_each(|action| world.perform(action));
    let role = &world.layout.roles[&id(0x33)];
    assert_eq!((&role.zone, role.capacity), (&own.zone, own.capacity));
    assert!(world.layout.roles[&id(0x11)].tags.contains(&"row:7".to_owned()));
}

/// It read "no longer selected; select the Node again".
#[test]
fn a_garage_node_that_waits_for_another_operators_finalizer_says_how_it_ends() {
    let mut world = site();
    let name = "site-a-node-local-fast-kn-3";
    world.edit(Kind::GarageNode, name, |node| {
        node["metadata"]["deletionTimestamp"] = "2026-01-02T03:04:05Z".into();
        node["metadata"]["finalizers"] = json!(["garage.rajsingh.info/finalizer"]);
    });
    for selected in [true, false] {
        if !selected {
            world.edit(Kind::Node, "kn-3", |node| node["metadata"]["labels"] = json!({}));
        }
        let condition = world.plan().condition.unwrap();
        assert_eq!(condition.reason, PoolsReason::RemovalNotManaged, "{}", condition.message);
        assert!(
            condition.message.contains(&format!("kubectl patch garagenode {name}")),
            "{}",
            condition.message
        );
        assert!(!condition.message.contains("no longer selected"), "{}", condition.message);
    }
}

#[test]
fn what_another_operator_left_is_taken_for_what_it_is() {
    let mut world = site();
    world.edit(Kind::GarageCluster, "site-a", |cluster| {
        cluster["metadata"]["annotations"]["garage.rajsingh.info/trigger-repair"] = "Blocks".into();
        cluster["status"]["conditions"].as_array_mut().unwrap().push(json!({
            "type": "StorageTopologyReady", "status": "True", "reason": "Converged", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }));
    });
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.status, ConditionStatus::True);
    assert!(condition.message.contains("annotation trigger-repair"), "{}", condition.message);
    let parts = crate::status::NextStatus::of_members(&world.kubernetes().cluster, &world.plan());
    let cluster = world.get(Kind::GarageCluster, "site-a").unwrap();
    let write =
        crate::status::plan(&cluster["status"], &parts, Some(1), jiff::Timestamp::UNIX_EPOCH).unwrap();
    assert!(!write.patch["conditions"].to_string().contains("StorageTopologyReady"), "{:?}", write.patch);
}

/// Garage counts a machine without power as up for over a minute, and the one that takes its place may be there before.
#[test]
fn a_new_member_gets_no_role_beside_that_of_a_machine_that_died_a_moment_ago() {
    let mut world = site();
    let labels = json!({"disk": "fast"});
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "kn-4", "uid": "u", "labels": labels}});
    world.put(Kind::Node, node);
    world.disks.insert("kn-4".to_owned(), Disk { id: id(0x44), mounted: true });
    let layout_writes = |world: &World, change: fn(&mut crate::observe::Observation)| {
        let mut observation = world.observe();
        change(&mut observation);
        let actions = world.plan_on(&observation).actions;
        actions.into_iter().filter(|action| matches!(action, Action::ApplyLayout { .. })).count()
    };
    // Everything but the layout: its Pod runs, its record is there.
    for _ in 0..50 {
        if layout_writes(&world, |_| {}) > 0 {
            break;
        }
        let plan = world.plan();
        plan.actions.iter().for_each(|action| world.perform(action));
        world.write_status(&plan);
        world.controllers();
    }
    assert_eq!(layout_writes(&world, |_| {}), 1, "it would get its role now");
    let silent = layout_writes(&world, |observation| {
        let core = observation.garage.core.as_mut().unwrap();
        core.nodes.get_mut(&id(0x33)).unwrap().last_seen_secs_ago = Some(25);
    });
    assert_eq!(silent, 0, "nobody has heard of kn-3 for 25 s");
    let new_one_silent = layout_writes(&world, |observation| {
        let core = observation.garage.core.as_mut().unwrap();
        core.nodes.get_mut(&id(0x44)).unwrap().last_seen_secs_ago = Some(25);
    });
    assert_eq!(new_one_silent, 0, "the new member may have lost power before its key was on the disk");
    let without_node = layout_writes(&world, |observation| {
        let mut nodes = (*observation.kubernetes.nodes).clone();
        nodes.remove("kn-3");
        observation.kubernetes.nodes = std::sync::Arc::new(nodes);
    });
    assert_eq!(without_node, 0, "the Node of kn-3 is gone");
}
