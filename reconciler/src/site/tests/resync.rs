//! A DaemonSet whose controller has overlooked a Node.

use serde_json::json;

use super::world::World;
use crate::act::{Action, Kind};

const SET: &str = "site-a-storage-fast";
const POD: &str = "site-a-storage-fast-kn-3";

/// One of three members has only the Pod of a deleted DaemonSet, and the DaemonSet counts so many Nodes.
fn site(counted: u32) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world.edit(Kind::Pod, POD, |pod| {
        pod["metadata"]["ownerReferences"][0]["uid"] = json!("deleted");
        pod["metadata"]["deletionTimestamp"] = json!("2026-11-30T01:00:30Z");
    });
    world.edit(Kind::DaemonSet, SET, |set| {
        set["status"] = json!({"desiredNumberScheduled": counted, "currentNumberScheduled": 2, "numberReady": 2, "numberMisscheduled": 0});
    });
    world
}

fn updates(world: &World) -> Vec<Action> {
    let is_update = |action: &Action| matches!(action, Action::Update(set) if set.kind == Kind::DaemonSet);
    world.plan().actions.into_iter().filter(is_update).collect()
}

#[test]
fn a_daemon_set_that_overlooks_a_node_is_changed_once_and_again_when_the_old_pod_is_gone() {
    let mut world = site(2);
    let before = world.get(Kind::DaemonSet, SET).unwrap().clone();
    for _ in 0..2 {
        let [update] = &updates(&world)[..] else { panic!("{:?}", world.plan().actions) };
        world.perform(update);
        world.edit(Kind::DaemonSet, SET, |set| set["status"] = before["status"].clone());
        assert_eq!(updates(&world), []);
        assert_eq!(world.get(Kind::DaemonSet, SET).unwrap()["spec"], before["spec"]);
        world.remove(Kind::Pod, POD);
    }
}

#[test]
fn a_daemon_set_that_counts_the_node_or_does_not_tolerate_it_is_left_alone() {
    assert_eq!(updates(&site(3)), []);
    let mut world = site(2);
    world.edit(Kind::Node, "kn-3", |node| {
        node["spec"] = json!({"taints": [{"key": "db", "effect": "NoSchedule"}]});
    });
    assert_eq!(updates(&world), []);
}
