//! `status.memberRollout`: how far a change of the spec has come to the pools' members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, Pair};
use crate::status::Time;

/// What a roll remembers from pass to pass.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRollout {
    /// What differs of the spec up to this `metadata.generation` is not rolled by itself.
    pub settled_generation: i64,
    /// The newest `metadata.generation` that was looked at here. Where `status.observedGeneration` is newer, another release or
    /// another operator was in charge meanwhile.
    pub observed_generation: i64,
    /// Since when a roll has renewed no further member; absent while there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The member that is being renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<RenewedMember>,
    /// The image with another Garage version that may enter the Pod templates, because the members have their snapshots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prepared_image: Option<String>,
    /// The latest metadata snapshot of each member that has yet to start another Garage version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub snapshots: Vec<MemberSnapshot>,
}

/// One of `memberRollout.snapshots`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberSnapshot {
    /// The member, as `pool/kubernetes-node`.
    pub member: String,
    /// The identity whose database it holds.
    pub node_id: NodeId,
    /// When it was complete.
    pub completed_at: Time,
    /// Garage reported success. False if the snapshot outlasted Garage's RPC timeout, so that only its end was observed.
    pub confirmed: bool,
}

/// `memberRollout.member`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RenewedMember {
    /// Its pool.
    pub pool: String,
    /// Its Kubernetes Node.
    pub kubernetes_node: String,
    /// The Pod that goes.
    pub pod_uid: String,
    /// Where it stands.
    pub phase: RenewalPhase,
    /// Since when; while it returns, since its Pod was deleted.
    pub since: Time,
}

impl RenewedMember {
    /// Whose Pod it is; `None` where the record names nobody.
    pub fn pair(&self) -> Option<Pair> {
        Some(Pair { pool: self.pool.parse().ok()?, node: self.kubernetes_node.parse().ok()? })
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

/// As `disruption`: a record of another release counts as none.
pub(crate) fn read<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<MemberRollout>, D::Error> {
    let value = Option::<serde_json::Value>::deserialize(deserializer)?;
    Ok(value.and_then(|value| serde_json::from_value(value).ok()))
}
