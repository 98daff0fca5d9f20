//! A site that grows twice.

use holdfast_crds::reports::conditions::ConditionType::NodeLocalPoolsReady;
use jiff::SignedDuration;
use serde_json::json;

use super::{expect, patch};
use crate::testing::sim::pools::{World, now};

#[test]
fn a_fifth_member_gets_its_role_once_the_status_shows_that_the_blocks_of_the_fourth_have_moved() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3", "kn-4", "kn-5"]);
    for replicas in [3, 4] {
        patch(&mut world, &json!({"spec": {"storage": {"replicas": replicas}}}));
        world.settle();
    }
    patch(&mut world, &json!({"spec": {"storage": {"replicas": 5}}}));
    let at = |world: &mut World, second: i64| {
        let reconcile = |_| {
            world.controllers();
            let mut scene =
                world.scene(world.observe(), now() + SignedDuration::from_secs(second)).with_idle_nodes();
            // The new member reports its workers too.
            let garage = &mut scene.observation.garage;
            let (workers, errors) =
                (garage.workers.values().next().cloned(), garage.block_errors.values().next().cloned());
            for (_, id) in world.running() {
                garage.workers.insert(id, workers.clone().unwrap());
                garage.block_errors.insert(id, errors.clone().unwrap());
            }
            world.reconcile(&scene.following_transit())
        };
        (0..8).map(reconcile).collect::<Vec<_>>().pop().unwrap()
    };
    expect(&at(&mut world, 0), NodeLocalPoolsReady, "WaitingForData", "sending its tables");
    expect(&at(&mut world, 30), NodeLocalPoolsReady, "WaitingForData", "blocks to hand over");
    assert_eq!(world.layout.roles.len(), 4);
    at(&mut world, 60);
    assert_eq!(world.layout.roles.len(), 5);
}
