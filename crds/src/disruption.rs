//! `status.disruption`: whether every storage node has what was written while one of them was away.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::schema;
use crate::status::Time;

/// What the condition `DisruptionAllowed` remembers from pass to pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Disruption {
    /// What is waited for.
    pub phase: DisruptionPhase,
    /// Since when; absent while blocks are missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The node that was away, or missed something, last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<NodeId>,
    /// When that was first seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disturbed_at: Option<Time>,
    /// Nodes that were not yet seen in this phase as they have to be once.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub waits_for_node_ids: BTreeSet<NodeId>,
    /// Which run of its process each node of this site had, in a hash: another Pod, another start and another boot of its
    /// machine are another one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::map_of::<String>", extend("maxProperties" = 256))]
    pub runs: BTreeMap<NodeId, String>,
    /// Errors of the table syncs of all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_errors: Option<i64>,
    /// Calls of these syncs that failed, where the nodes tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_sync_calls: Option<i64>,
    /// Writes that a node of this site missed, where the nodes tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_writes: Option<i64>,
    /// Hash of the storage roles in the layout. A change moves data between the nodes, so they must catch up again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology_hash: Option<String>,
}

/// `disruption.phase`, in this order.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum DisruptionPhase {
    /// A node is away or misses something, or nothing was looked at yet.
    #[default]
    Away,
    /// Each node has yet to hash what it has: a table sync goes past the rest.
    Hashing,
    /// Each node has yet to compare its tables with the others, as Garage does by itself.
    Comparing,
    /// Each node has yet to check the blocks that this made it look for.
    Fetching,
    /// Every node has what the others have.
    CaughtUp,
}

/// A record of a shape that this release does not know counts as none: everything is then waited for anew, and one word of
/// another release does not hide the whole object.
pub(crate) fn read<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Disruption>, D::Error> {
    let value = Option::<serde_json::Value>::deserialize(deserializer)?;
    Ok(value.and_then(|value| serde_json::from_value(value).ok()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use crate::cluster_status::GarageClusterStatus;

    #[test]
    fn a_record_of_another_release_counts_as_none_and_hides_nothing_else() {
        for (disruption, known) in [
            (json!({"phase": "CaughtUp"}), true),
            (json!({"phase": "Later"}), false),
            (json!({"runs": {"no identity": "x"}}), false),
            (json!("odd"), false),
            (json!(null), false),
        ] {
            let status = json!({"layoutVersion": 7, "disruption": disruption});
            let status: GarageClusterStatus = serde_json::from_value(status).unwrap();
            assert_eq!(
                (status.layout_version, status.disruption.is_some()),
                (Some(7), known),
                "{disruption}"
            );
        }
    }
}
