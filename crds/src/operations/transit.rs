//! `status.blockTransit`: which nodes may still have blocks to hand over after a layout change. The rules are in
//! `docs/src/internals/rules/transit.md`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{LayoutVersion, NodeId};
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;

/// The blocks that the last change of the storage roles set in motion.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockTransit {
    /// The layout version that was observed last.
    pub layout_version: LayoutVersion,
    /// A digest of what decides which node stores which partition in that version.
    pub assignment: String,
    /// The nodes with a storage role in that version, sorted.
    #[serde(default)]
    pub storage_node_ids: Vec<NodeId>,
    /// The nodes that may have lost partitions, sorted by node ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub senders: Vec<Sender>,
    /// Set from the time at which the operator clears a resync queue until a proof has checked every block again.
    pub cleared: Option<ClearedQueues>,
}

/// A node that may have lost partitions.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sender {
    /// The node's identity.
    pub node_id: NodeId,
    /// What it is handing over.
    pub stage: SenderStage,
    /// In `Tables`, since when its table sync has been idle. After that, when it had sent all references.
    pub since: Option<Time>,
}

/// What a node is handing over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum SenderStage {
    /// The references to its blocks.
    Tables,
    /// The blocks.
    Blocks,
    /// Nothing.
    Done,
}

/// The resync queues that the operator has cleared.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClearedQueues {
    /// Their nodes, sorted.
    pub node_ids: Vec<NodeId>,
    /// When the last of them was cleared.
    pub at: Time,
    /// A proof must start at or after this time. While it is unset, no proof runs.
    pub proof_after: Option<Time>,
}

impl BlockTransit {
    /// T6: whether no proof may run, because its blocks repair would fill a cleared queue just before the version is applied.
    pub fn pauses_proof(&self) -> bool {
        self.cleared.as_ref().is_some_and(|it| it.proof_after.is_none())
    }

    /// T6: the earliest start of the proof that it needs.
    pub fn needed_proof(&self) -> Option<Time> {
        self.cleared.as_ref()?.proof_after
    }
}

impl GarageCluster {
    /// `status.blockTransit`.
    pub fn block_transit(&self) -> Option<&BlockTransit> {
        self.status.as_ref()?.block_transit.as_ref()
    }
}
