//! What a site publishes when all planners work together.
#![allow(clippy::unwrap_used, clippy::panic)]

mod admin_token;
mod disks;
mod evidence;
mod federated;
mod ready;
mod single;
mod successors;
mod transit;

use holdfast_crds::reports::conditions::ConditionType;
use serde_json::Value;

use super::Decision;
use crate::act::Kind;
use crate::testing::sim::pools::{NAME, World};

fn patch(world: &mut World, patch: &Value) {
    world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(cluster, patch));
}

#[track_caller]
fn expect(decision: &Decision, kind: ConditionType, reason: &str, words: &str) {
    let condition = decision.published(kind);
    assert!(condition.reason == reason && condition.message.contains(words), "{condition:?}");
}
