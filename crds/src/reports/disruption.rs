//! `status.disruption`: whether every storage node has caught up on the writes that it missed while it was down.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::reports::status::Time;
use crate::resources::schema;

/// An entry of [`Disruption::runs`]. The operator records it, and the plugin compares it with the live Pods.
pub fn run_hash(pod_uid: &str, restarts: impl std::fmt::Display, boot_id: &str) -> String {
    crate::names::h16(&format!("{pod_uid}/{restarts}/{boot_id}"))
}

/// The state that the `DisruptionAllowed` condition keeps between reconciliations.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Disruption {
    /// The current phase of catching up.
    pub phase: DisruptionPhase,
    /// When this phase started. Unset while blocks are missing.
    pub since: Option<Time>,
    /// The node that was most recently down or missed data.
    pub node_id: Option<NodeId>,
    /// When that was first observed.
    pub disturbed_at: Option<Time>,
    /// Nodes that have not yet been observed to complete this phase.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub waits_for_node_ids: BTreeSet<NodeId>,
    /// A hash that identifies each local node's process. It changes with a new Pod, a container restart or a reboot.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::map_of::<String>", extend("maxProperties" = 256))]
    pub runs: BTreeMap<NodeId, String>,
    /// The total table sync errors of all nodes.
    pub sync_errors: Option<i64>,
    /// The number of failed table sync calls, if the nodes report it.
    pub failed_sync_calls: Option<i64>,
    /// The number of writes that local nodes missed, if the nodes report it.
    pub missed_writes: Option<i64>,
    /// Hash of the storage roles in the layout. A change moves data between the nodes, so they must catch up again.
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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use crate::reports::cluster_status::GarageClusterStatus;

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
