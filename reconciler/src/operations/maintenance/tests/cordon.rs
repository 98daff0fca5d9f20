//! Whose Node is cordoned when a hold is requested.

use serde_json::json;

use super::super::*;
use super::world::{MaintainedSite, SERVICED, STAYS};
use crate::act::Kind;

#[test]
fn a_cordon_delays_a_hold_only_if_it_is_on_another_members_node() {
    let mut world = MaintainedSite::new();
    for node in [SERVICED, STAYS[0]] {
        world.kube.edit(Kind::Node, node, |node| node["spec"] = json!({"unschedulable": true}));
    }
    for _ in 0..10 {
        world.turn();
    }
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert!(
        reason == "WaitingForMembers" && message.contains("Node kn-1 is cordoned"),
        "{reason}: {message}"
    );
    assert!(world.label(SERVICED).is_some());

    world.kube.edit(Kind::Node, STAYS[0], |node| node["spec"] = json!({}));
    world.turn_to(Phase::OutOfService);
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert!(reason == "SafeToService" && !message.contains("cordoned"), "{reason}: {message}");
}
