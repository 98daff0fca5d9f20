//! `status.contentProof`: the record of a proof that reads every block.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::reports::status::Time;

/// A scrub of each storage node, one at a time, and then a proof of redundancy.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContentProof {
    /// The `verify-content` token that requested it.
    #[schemars(length(max = 253))]
    pub request_token: String,
    /// When it started.
    pub started_at: Time,
    /// When the last of its scrubs ended.
    pub scrubbed_at: Option<Time>,
    /// When the proof of redundancy after the scrubs completed.
    pub completed_at: Option<Time>,
    /// The scrub that is running.
    pub current: Option<Scrub>,
    /// The storage nodes, sorted by node ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub nodes: Vec<NodeContent>,
}

/// A scrub that the proof has started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Scrub {
    /// The node's identity.
    pub node_id: NodeId,
    /// When it was last told to start.
    pub started_at: Time,
    /// How often it was told to start (1 to 3).
    pub launches: i32,
    /// The end of the node's previous scrub, by its own clock. A later time shows that this one has completed.
    pub previous_scrub_at: Time,
    /// Identifies the Garage process.
    pub process: String,
    /// The errors of the scrub worker in that process.
    pub errors: i64,
    /// Whether the scrub may have had an error that was not observed. It is then repeated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unseen_errors: bool,
    /// Its progress.
    #[schemars(range(min = 0, max = 100))]
    pub percent: i32,
    /// When that progress was observed.
    pub observed_at: Time,
}

/// The part of one storage node.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeContent {
    /// The node's identity.
    pub node_id: NodeId,
    /// Its count of corrupt blocks when the proof started.
    pub corrupt_before: Option<i64>,
    /// The corrupt blocks that were found on it during the proof.
    pub corrupt_blocks: Option<i64>,
    /// When the scrub that counts began.
    pub started_at: Option<Time>,
    /// When its scrub ended.
    pub ended_at: Option<Time>,
    /// Why not all of its blocks were read.
    pub failure: Option<String>,
}

impl ContentProof {
    /// The nodes on which not all blocks were read, with the reason.
    pub fn failures(&self) -> impl Iterator<Item = (NodeId, &str)> {
        self.nodes.iter().filter_map(|node| Some((node.node_id, node.failure.as_deref()?)))
    }

    /// The seconds that the remaining scrubs take, if each takes as long as the observed ones. `None` before any progress.
    pub fn scrub_seconds_left(&self) -> Option<i64> {
        let current = self.current.as_ref();
        let running = current.filter(|scrub| scrub.percent > 0).map(|scrub| {
            scrub.observed_at.seconds_since(scrub.started_at).max(0) * 100 / i64::from(scrub.percent)
        });
        let finished = self.nodes.iter().filter(|node| node.failure.is_none());
        let finished =
            finished.filter_map(|node| Some(node.ended_at?.seconds_since(node.started_at?).max(0)));
        let (count, sum) = finished.chain(running).fold((0, 0), |(count, sum), one| (count + 1, sum + one));
        let typical = i64::checked_div(sum, count)?;
        let left = |node: &NodeContent| match current.filter(|scrub| scrub.node_id == node.node_id) {
            Some(scrub) => running.unwrap_or(typical) * i64::from(100 - scrub.percent) / 100,
            None => typical,
        };
        Some(self.nodes.iter().filter(|node| node.ended_at.is_none()).map(left).sum())
    }
}
