//! The Kubernetes inputs of the proof, as plain data.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::schedule::Plan;
use holdfast_crds::reports::status::{Time, Trigger, Verification};

/// What the proof needs to know of a GarageCluster and its objects.
#[derive(Debug, Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Site {
    /// Namespace of the GarageCluster.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// It has a storage tier and is not a `connectTo` handle.
    pub storage_tier: bool,
    /// `spec.layoutManagement.siteRole`.
    pub site_role: SiteRole,
    /// `spec.remoteClusters` is not empty.
    pub remote_clusters: bool,
    /// `spec.layoutManagement.redundancyVerification.onTopologyChange` (absent = off).
    pub on_topology_change: bool,
    /// The proofs that start by a schedule or after an outage.
    pub schedule: Plan,
    /// Maintenance that is requested or under way, to which those proofs yield.
    pub maintenance: Option<Maintenance>,
    /// `verify-redundancy`, where it is not empty and not longer than 253 characters.
    pub token: Option<String>,
    /// A removal or a change of the replication factor needs a proof that started at or after this time.
    pub needed_since: Option<Time>,
    /// A proof that is due for another reason.
    pub due: Option<Due>,
    /// The identity whose database record is kept although it has no role (D13).
    pub leaving: Option<NodeId>,
    /// `accept-metadata-loss`, or the flag of that name.
    pub accepted_loss: Option<String>,
    /// The replication factor, where it is known.
    pub replication_factor: Option<usize>,
    /// `spec.network.rpcTimeout`, or a longer one that a member has or recently had (N169).
    pub rpc_timeout: Option<Duration>,
    /// Its GarageNodes; `None` when they could not be read.
    pub members: Option<Vec<Member>>,
    /// The Pod of each local Garage identity, where one is there.
    pub pods: BTreeMap<NodeId, PodFacts>,
    /// The first other operation that controls a member or the layout.
    pub busy: Option<Busy>,
    /// The operator is restarting a member on its own disks.
    pub is_restarting: bool,
    /// The member under maintenance: a hold has stopped it or is restoring it.
    pub serviced: Option<NodeId>,
    /// It is out of service, and its process was seen to end.
    pub is_out: bool,
    /// Why this process's clock cannot be trusted in this reconcile.
    pub clock: Option<&'static str>,
    /// Standalone mode, without Kubernetes: `members` are the nodes that are queried at their own addresses, and a command
    /// requests the proof.
    pub alone: bool,
    /// The stored `FullyReplicated` condition.
    pub condition: Option<PreviousCondition>,
}

/// Starts a proof once, unless one started at or after `since`. It restarts an older one that still runs, and does not start
/// again if the new proof stops or becomes invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Due {
    /// When the proof became due. A time in the future starts nothing yet.
    pub since: Time,
    /// The trigger that the proof records.
    pub trigger: Trigger,
}

impl Due {
    /// Whether no proof has started since it became due.
    pub(super) fn is_open(self, verification: Option<&Verification>) -> bool {
        verification.and_then(|v| v.started_at).is_none_or(|started| started < self.since)
    }
}

/// `spec.layoutManagement.siteRole`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SiteRole {
    /// Absent.
    #[default]
    Unset,
    /// `Writer`.
    Writer,
    /// `Follower`.
    Follower,
}

/// A GarageNode of this cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// `status.nodeId`, else `spec.nodeId`.
    pub id: Option<NodeId>,
    /// `spec.external` is set: it runs at another site.
    pub external: bool,
    /// `spec.gateway`.
    pub gateway: bool,
}

/// What shows that a Pod's Garage was restarted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodFacts {
    /// UID of the Pod.
    pub uid: String,
    /// Restarts of its `garage` container.
    pub restarts: i32,
    /// Start of the running `garage` container, where it runs.
    pub started_at: Option<Time>,
}

/// An operation that controls a member or the layout. Its description is stable and appears in the condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Busy {
    /// What it is, e.g. "a storage drain is active".
    pub what: String,
    /// It moves data, so the quiet period's evidence is dropped (a drain, a migration, a replacement).
    pub moves_data: bool,
}

/// Maintenance that keeps automatic proofs from starting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Maintenance {
    /// A stable description, such as "a rollout is pending".
    pub what: String,
    /// It is waiting for a proof, so an automatic proof that has already started continues.
    pub needs_proof: bool,
}

/// The `FullyReplicated` condition that the last reconcile wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreviousCondition {
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// Its reason.
    pub reason: String,
    /// Its message.
    pub message: String,
    /// The summary of that message.
    pub summary: Option<String>,
    /// When its status last changed.
    pub since: Option<Time>,
}
