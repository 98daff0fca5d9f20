//! `status.memberRollout`: the progress of a rollout to the pool members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{MemberName, NodeId};
use crate::reports::status::Time;

/// The state that a rollout keeps between reconciliations.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRollout {
    /// Spec changes up to this `metadata.generation` are not rolled out automatically.
    pub settled_generation: i64,
    /// The newest `metadata.generation` seen. A newer `status.observedGeneration` is from another release or operator.
    pub observed_generation: i64,
    /// A digest of the hand-written GarageNodes' generations. A change starts a rollout.
    pub settled_nodes: Option<String>,
    /// A keyed digest of the tokens, or `Changed` during their rollout.
    pub settled_tokens: Option<String>,
    /// The latest time in the annotation `restart-at` that has come. Members with older Pods are restarted.
    pub restart_at: Option<Time>,
    /// When the rollout started or last finished a member. Unset if there is no rollout.
    pub since: Option<Time>,
    /// The member that is being restarted.
    pub member: Option<RenewedMember>,
    /// The image with another Garage version that may enter the Pod templates, because the members have their snapshots.
    pub prepared_image: Option<String>,
    /// The latest metadata snapshot of each member that has yet to start another Garage version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<MemberSnapshot>,
}

/// The metadata snapshot of one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSnapshot {
    /// The member, as `pool/kubernetes-node`.
    pub member: String,
    /// The identity whose database the snapshot contains.
    pub node_id: NodeId,
    /// When the snapshot completed.
    pub completed_at: Time,
    /// Garage reported success. False if the snapshot outlasted Garage's RPC timeout, so that only its end was observed.
    pub confirmed: bool,
}

/// `memberRollout.member`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenewedMember {
    /// The member's pool. Empty for a member on claims.
    pub pool: String,
    /// The member's Kubernetes Node. Empty for a member on claims.
    pub kubernetes_node: String,
    /// The GarageNode of a member on claims.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub garage_node: Option<String>,
    /// The UID of the Pod that is being replaced.
    pub pod_uid: String,
    /// The current phase of the restart.
    pub phase: RenewalPhase,
    /// When this phase started. In `Returning`, when the Pod was deleted.
    pub since: Time,
}

impl RenewedMember {
    /// Whose Pod it is; `None` where the record names nobody.
    pub fn member_name(&self) -> Option<MemberName> {
        MemberName::of_record(self.garage_node.as_deref(), &self.pool, &self.kubernetes_node)
    }

    /// The name of the member, as the record has it.
    pub fn member(&self) -> String {
        self.garage_node.clone().unwrap_or_else(|| format!("{}/{}", self.pool, self.kubernetes_node))
    }
}

/// `member.phase`, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum RenewalPhase {
    /// Its clients are sent elsewhere, and no other machine is let go. Nothing was done that has to be undone.
    Leaving,
    /// Its Pod is deleted.
    Deleting,
    /// Its new Pod comes up, and gets what it missed.
    Returning,
}
