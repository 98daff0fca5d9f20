#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod adoption;
mod eviction;
mod group;
mod guards;
mod written;

use serde_json::Value;

use crate::act::Kind;
use crate::testing::sim::pools::{NAME, World};

const NODES: [&str; 3] = ["kn-1", "kn-2", "kn-3"];
const FIRST: &str = "site-a-storage-0";

fn settled() -> World {
    let mut world = World::on_claims(&NODES);
    world.settle();
    world
}

fn edit(world: &mut World, change: impl FnOnce(&mut Value)) {
    world.edit(Kind::GarageCluster, NAME, |cluster| change(&mut cluster["spec"]));
}

/// The reason and the message of `NodeLocalPoolsReady`.
fn said(world: &World) -> (&'static str, String) {
    let condition = world.plan().condition.unwrap();
    (condition.reason.as_str(), condition.message)
}

fn names(world: &World, kind: Kind) -> Vec<&str> {
    world.of(kind).into_iter().map(|object| object["metadata"]["name"].as_str().unwrap()).collect()
}

/// The objects of these kinds, without their versions.
fn objects(world: &World, kinds: &[Kind]) -> Vec<Value> {
    let all = kinds.iter().flat_map(|kind| world.of(*kind));
    all.map(|object| {
        serde_json::json!([object["metadata"]["name"], object["metadata"]["uid"], object["spec"]])
    })
    .collect()
}
