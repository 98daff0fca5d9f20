#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod adoption;
mod defaults;
mod endpoints;
mod eviction;
mod existing;
mod group;
mod guards;
mod moved_in;
mod places;
mod protection;
mod rebuild;
mod released;
mod restart;
mod retention;
mod separation;
mod sizes;
mod snapshots;
mod source;
mod sub_paths;
mod written;

use holdfast_crds::names::annotation::workload;
use holdfast_crds::names::label;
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

/// Deletes a claim that a Pod still uses.
fn delete_claim(world: &mut World, name: &str) {
    world.edit(Kind::PersistentVolumeClaim, name, |claim| {
        claim["metadata"]["deletionTimestamp"] = "2026-11-30T00:00:00Z".into();
    });
}

/// Three members, of which the first two run on `kn-1`.
fn on_two_nodes() -> World {
    let mut world = settled();
    for node in NODES {
        world.edit(Kind::Node, node, |it| it["metadata"]["labels"]["kubernetes.io/hostname"] = node.into());
    }
    // The world has one disk on each Node, so two Nodes with one host name represent a shared Node.
    world.edit(Kind::Node, "kn-2", |it| it["metadata"]["labels"]["kubernetes.io/hostname"] = "kn-1".into());
    world
}

/// The Pod template of a member.
fn template(world: &World, member: &str) -> Value {
    world.get(Kind::StatefulSet, member).unwrap()["spec"]["template"].clone()
}

/// Makes the objects of a site look as if a release without the present defaults had created them.
fn as_before_the_defaults(world: &mut World) {
    let strip = |pod: &mut Value| {
        let change = serde_json::json!({
            "metadata": {"labels": {label::PLACE: null}, "annotations": {workload::POD_DEFAULTS: null, workload::POD_SPEC_HASH: "old"}},
            "spec": {"affinity": null, "securityContext": null},
        });
        json_patch::merge(pod, &change);
        json_patch::merge(
            &mut pod["spec"]["containers"][0],
            &serde_json::json!({"securityContext": null, "resources": null}),
        );
    };
    for kind in [Kind::StatefulSet, Kind::Pod, Kind::GarageNode, Kind::PersistentVolumeClaim] {
        for name in names(world, kind).into_iter().map(str::to_owned).collect::<Vec<_>>() {
            world.edit(kind, &name, |it| match kind {
                Kind::StatefulSet => {
                    strip(&mut it["spec"]["template"]);
                    it["metadata"]["annotations"] = Value::Null;
                }
                Kind::Pod => strip(it),
                Kind::GarageNode => {
                    json_patch::merge(it, &serde_json::json!({"status": {"ranAsDefaultUser": null}}));
                }
                _ => {
                    drop(
                        it["metadata"]["annotations"].as_object_mut().unwrap().remove(workload::FILES_OWNER),
                    );
                }
            });
        }
    }
}

/// The reason and the message of `NodeLocalPoolsReady`.
fn reported(world: &World) -> (&'static str, String) {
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
