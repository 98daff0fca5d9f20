//! The operator's own part of a GarageCluster's status. It is the same in both versions.

mod redundancy;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::redundancy::{
    Coordination, DeferReason, DeferredNode, Evidence, Incarnation, NodeRedundancy, NodeStage, Phase,
    Redundancy, Schedule, Scope, StorageNodes, Trigger, Verification,
};
use crate::ids::{LayoutVersion, MemberName, NodeId};
pub use crate::reports::cluster_status::GarageClusterStatus;

/// A point in time in whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(Timestamp);

impl Time {
    /// Cuts to whole seconds.
    pub fn new(t: Timestamp) -> Self {
        Self(Timestamp::from_second(t.as_second()).unwrap_or(t))
    }
    /// The timestamp.
    pub const fn timestamp(self) -> Timestamp {
        self.0
    }
    /// Seconds since the epoch.
    pub fn as_second(self) -> i64 {
        self.0.as_second()
    }
    /// Whole seconds from `earlier` to this; negative when the clock went back.
    pub fn seconds_since(self, earlier: Self) -> i64 {
        self.as_second() - earlier.as_second()
    }
    /// This many seconds later; saturates at the end of time.
    #[must_use]
    pub fn plus_seconds(self, seconds: i64) -> Self {
        Self(Timestamp::from_second(self.as_second().saturating_add(seconds)).unwrap_or(Timestamp::MAX))
    }
}

impl std::fmt::Display for Time {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Time {
    fn serialize<S: serde::Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: serde::Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        let s = <std::borrow::Cow<'de, str>>::deserialize(d)?;
        s.parse::<Timestamp>().map(Self::new).map_err(serde::de::Error::custom)
    }
}

impl JsonSchema for Time {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Time".into()
    }
    fn inline_schema() -> bool {
        true
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string", "format": "date-time" })
    }
}

/// `status.nodeLocalService`: a hold or a replacement.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeLocalService {
    /// The member's pool. Empty for a member on claims.
    pub pool: String,
    /// The member's Kubernetes Node. For a member on claims, the Node on which its process last ran, if that is known.
    pub kubernetes_node: String,
    /// The GarageNode of a member on claims.
    pub garage_node: Option<String>,
    /// The operation: a hold (`OutOfService`) or a replacement (`ReplaceIdentity`).
    pub operation: ServiceOperation,
    /// The current phase of the operation.
    pub phase: ServicePhase,
    /// The member's identity.
    pub garage_node_id: Option<NodeId>,
    /// The UID of the member's Pod.
    pub pod_uid: Option<String>,
    /// When the request was accepted.
    pub started_at: Option<Time>,
    /// When this phase started.
    pub phase_started_at: Option<Time>,
    /// When the disk became safe to touch.
    pub safe_since: Option<Time>,
    /// When the Pod was first seen gone while its Node was not Ready.
    pub termination_unconfirmed_since: Option<Time>,
    /// How often another client restored the activation label.
    #[schemars(range(min = 0))]
    pub activation_returns: Option<i32>,
    /// Whether the activation label was present at any time since the hold was requested. If so, the operator restores it if it
    /// disappears before the hold begins.
    pub activation_seen: Option<bool>,
    /// Since when every node has reported the returned member as up.
    pub returned_at: Option<Time>,
    /// The different identity that the member started with, on a disk that is not its own.
    pub returned_as: Option<NodeId>,
    /// Whether the hold began with a valid proof and the member has not served requests since. The disk is never safe to touch
    /// otherwise.
    pub proven: Option<bool>,
    /// Whether the hold began with an acknowledgement instead of a proof.
    pub unverified: Option<bool>,
    /// When the process was confirmed to have ended, by its kubelet's report or by a reboot of its machine.
    pub process_ended_at: Option<Time>,
    /// The boot ID of the Node while that process ran.
    pub boot_id: Option<String>,
    /// The number of writes that the other members had missed at the last poll, as counted by them since each started.
    #[schemars(range(min = 0))]
    pub missed_writes: Option<i64>,
    /// When another member last showed signs of missing data. The disk is not safe to touch until some time after this.
    pub missed_at: Option<Time>,
    /// The details of a replacement.
    pub replacement: Option<Replacement>,
    /// The Kubernetes Node of the same pool that takes over the role, if the member's own Node is gone.
    pub successor_node: Option<String>,
}

impl NodeLocalService {
    /// The name of the member under maintenance, as the record has it.
    pub fn member(&self) -> String {
        self.garage_node.clone().unwrap_or_else(|| format!("{}/{}", self.pool, self.kubernetes_node))
    }

    /// The member that is serviced; `None` where the record names none.
    pub fn member_name(&self) -> Option<MemberName> {
        MemberName::of_record(self.garage_node.as_deref(), &self.pool, &self.kubernetes_node)
    }

    /// The member that takes the role over, where it is another than the one that is serviced.
    pub fn successor(&self) -> Option<MemberName> {
        MemberName::in_pool(&self.pool, self.successor_node.as_ref()?)
    }

    /// A hold, and no replacement.
    pub const fn is_hold(&self) -> bool {
        matches!(self.operation, ServiceOperation::OutOfService)
    }

    /// Something was begun that has to be finished or undone: it neither only waits nor is over.
    pub const fn is_under_way(&self) -> bool {
        !matches!(self.phase, ServicePhase::Waiting | ServicePhase::InService | ServicePhase::Completed)
    }

    /// A hold wants its member without activation.
    pub const fn is_off(&self) -> bool {
        self.is_hold()
            && matches!(
                self.phase,
                ServicePhase::Deactivating | ServicePhase::Terminating | ServicePhase::OutOfService
            )
    }

    /// The held member's process was observed to exit, so that the others can be proven without it.
    pub const fn is_out(&self) -> bool {
        matches!(self.phase, ServicePhase::OutOfService) && self.garage_node_id.is_some()
    }

    /// A replacement changes the member's role or its records just now.
    pub const fn moves_identity(&self) -> bool {
        matches!(self.phase, ServicePhase::Applying | ServicePhase::Settling | ServicePhase::RepairingPins)
    }
}

/// `status.spentRequests`: requests that have no effect although their annotation may remain. Reapplying a manifest from Git,
/// or recreating the cluster from it, must not start a hold or a replacement.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpentRequests {
    /// The value of `node-local-out-of-service` that the cluster was created with. Cleared when the annotation is changed or
    /// removed.
    pub out_of_service: Option<String>,
    /// The value of `node-local-replace-identity` that the cluster was created with. Cleared when the annotation is changed or
    /// removed.
    pub replace_identity: Option<String>,
    /// The last completed replacement, as `pool/kubernetes-node/old-id`.
    pub completed_replacement: Option<String>,
    /// Identities that were replaced. Their disks are outdated, so they do not start, and get no role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_identities: Vec<NodeId>,
    /// The last tokens of `rebuild` that are complete, or that the cluster was created with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rebuilds: Vec<String>,
    /// The same for `replace-disk-request`, as `IDENTITY` or `IDENTITY/TOKEN`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disk_replacements: Vec<String>,
    /// The same for `change-rpc-secret`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rpc_secret_changes: Vec<String>,
}

impl SpentRequests {
    /// Whether this value of `node-local-out-of-service` has no effect.
    pub fn is_spent_hold(&self, value: &str) -> bool {
        self.out_of_service.as_deref() == Some(value)
    }

    /// Whether this value of `node-local-replace-identity` replaces nothing. The letters' case of an identity does not count.
    pub fn is_spent_replacement(&self, value: &str) -> bool {
        [&self.replace_identity, &self.completed_replacement]
            .into_iter()
            .any(|spent| spent.as_deref().is_some_and(|spent| spent.eq_ignore_ascii_case(value)))
    }

    /// Whether this value of `rebuild` rebuilds nothing.
    pub(crate) fn is_spent_rebuild(&self, value: &str) -> bool {
        self.rebuilds.iter().any(|spent| spent == value.trim())
    }

    /// Whether this request replaces no disk.
    pub(crate) fn has_disk_request(&self, request: &crate::operations::replace_disk::DiskRequest) -> bool {
        self.disk_replacements.contains(&request.key())
    }

    /// Whether nothing is remembered.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// `nodeLocalService.operation`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceOperation {
    /// A hold.
    OutOfService,
    /// A replacement.
    ReplaceIdentity,
}

/// `nodeLocalService.phase`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServicePhase {
    /// Preconditions do not hold yet (both).
    Waiting,
    /// The activation label goes (hold).
    Deactivating,
    /// The Pod ends (hold).
    Terminating,
    /// The disk may be touched (hold).
    OutOfService,
    /// The member returns (hold).
    Restoring,
    /// It is back (hold).
    InService,
    /// The layout is being applied (replace).
    Applying,
    /// The history settles (replace).
    Settling,
    /// Pins move (replace).
    RepairingPins,
    /// Done (replace).
    Completed,
}

/// `nodeLocalService.replacement`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The identity that is being replaced.
    pub old_node_id: NodeId,
    /// The new identity.
    pub new_node_id: Option<NodeId>,
    /// The layout version before the replacement.
    pub base_layout_version: Option<LayoutVersion>,
    /// The layout version that applies the replacement.
    pub layout_version: Option<LayoutVersion>,
    /// When the dead identity was skipped.
    pub skipped_at: Option<Time>,
    /// When the replacement completed.
    pub completed_at: Option<Time>,
}
