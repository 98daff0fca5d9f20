//! A site that grows twice.

use holdfast_crds::reports::conditions::ConditionType::NodeLocalPoolsReady;
use serde_json::json;

use super::{expect, patch};
use crate::testing::sim::pools::World;

#[test]
fn a_fifth_member_gets_its_role_once_the_status_shows_that_the_blocks_of_the_fourth_have_moved() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4", "kn-5"]);
    for replicas in [3, 4] {
        patch(&mut world, &json!({"spec": {"storage": {"replicas": replicas}}}));
        world.settle();
    }
    patch(&mut world, &json!({"spec": {"storage": {"replicas": 5}}}));
    let after = |world: &mut World, seconds: i64| {
        world.advance(seconds);
        let reconcile = |_| {
            world.controllers();
            world.reconcile(&world.scene().following_transit())
        };
        (0..8).map(reconcile).collect::<Vec<_>>().pop().unwrap()
    };
    expect(&after(&mut world, 0), NodeLocalPoolsReady, "WaitingForData", "sending its tables");
    expect(&after(&mut world, 30), NodeLocalPoolsReady, "WaitingForData", "blocks to hand over");
    assert_eq!(world.layout.roles.len(), 4);
    after(&mut world, 30);
    assert_eq!(world.layout.roles.len(), 5);
}
