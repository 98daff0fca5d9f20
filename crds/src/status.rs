//! The operator's own part of a GarageCluster's status. It is the same in both versions.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use crate::cluster_status::GarageClusterStatus;
use crate::databases::DatabaseRecord;
use crate::ids::{LayoutVersion, NodeId, Pair};
use crate::schema;

// Times are whole seconds, RFC 3339: `TimeSeconds` in this module guarantees it.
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

/// `status.redundancy`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Redundancy {
    /// Whether every storage role of the layout is local to this site.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<Scope>,
    /// Counts of the current layout's storage roles.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_nodes: Option<StorageNodes>,
    /// The proof. Unset while the reason is `SiteRoleUnset`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
    /// When `nodes` was last updated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress_observed_at: Option<Time>,
    /// When the remaining work last decreased. Updated at most every 60 seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_progress_at: Option<Time>,
    /// Nodes that the proof has deferred.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub deferred_nodes: Vec<DeferredNode>,
    /// Repairs observed on other sites. Set only on federated sites.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coordination: Option<Coordination>,
    /// Progress per node, sorted by node ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub nodes: Vec<NodeRedundancy>,
    /// Each local storage node's metadata database, sorted by node ID. No blocks repair starts while one has `suspectedLoss`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub databases: Vec<DatabaseRecord>,
}

/// `status.redundancy.scope`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Scope {
    /// Every storage role is local to this site.
    Cluster,
    /// Other sites hold storage roles too.
    Local,
}

/// `status.redundancy.storageNodes`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StorageNodes {
    /// Storage roles of the current layout.
    #[schemars(range(min = 0))]
    pub total: i32,
    /// The number of storage roles on this site.
    #[schemars(range(min = 0))]
    pub local: i32,
    /// The number of storage roles on other sites.
    #[schemars(range(min = 0))]
    pub remote: i32,
    /// The number of local nodes that the current or last proof has finished.
    #[schemars(range(min = 0))]
    pub verified: i32,
}

/// A node that the proof has deferred.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeferredNode {
    /// The node's identity.
    pub node_id: NodeId,
    /// Why the node is deferred.
    pub reason: DeferReason,
    /// When the node was deferred.
    pub since: Time,
    /// The earliest time of the next attempt. Unset for `RepairFailed`, which only a new token retries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after: Option<Time>,
}

/// Why a node is deferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum DeferReason {
    /// It is down.
    Down,
    /// It is up but does not answer.
    NotReporting,
    /// Its repair failed three times.
    RepairFailed,
}

/// `status.redundancy.coordination`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Coordination {
    /// Highest `Block repair worker` ID seen per remote storage node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters", extend("maxProperties" = 256))]
    pub remote_repair_worker_ids: BTreeMap<NodeId, i64>,
    /// When another site's proof was last active. Updated at most every 60 seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_remote_repair_at: Option<Time>,
    /// The node on which that activity was observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_remote_repair_node_id: Option<NodeId>,
}

/// The progress of one node. A counter that was never observed is unset, not 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeRedundancy {
    /// The node's identity.
    pub node_id: NodeId,
    /// Whether the node responded to the last poll. If not, its counters keep their previous values.
    pub observed: bool,
    /// The number of blocks in the resync queue, including delayed rechecks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub resync_queue_length: Option<i64>,
    /// Whether every enabled resync worker is idle.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resync_idle: Option<bool>,
    /// The number of blocks with resync errors.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub block_errors: Option<i32>,
    /// The total length of the five tables' sync queues. It is 0 between syncs and on an idle site.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub metadata_sync_partitions: Option<i32>,
    /// The total length of the five tables' Merkle and insert queues.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub metadata_queue_length: Option<i64>,
    /// The progress that Garage reports for this proof's blocks repair. Set only while the repair runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub block_repair_progress: Option<String>,
    /// When this node, running Garage older than 2.3.0, was last seen without free space. A later scrub clears it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub no_room_seen_at: Option<Time>,
    /// The number of writes that the node missed, as counted by this site's nodes since each started.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub missed_writes: Option<i64>,
}

/// `status.redundancy.verification`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// The current phase of the proof.
    pub phase: Phase,
    /// What started the proof.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trigger: Option<Trigger>,
    /// When the proof started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When this phase started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase_started_at: Option<Time>,
    /// When a proof last completed. It is kept when the proof becomes invalid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<Time>,
    /// No block scan of this proof began before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_scan_at: Option<Time>,
    /// This proof made no progress for a day, so it starts again when it can continue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expired: Option<bool>,
    /// The layout version that the proof or baseline applies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<LayoutVersion>,
    /// Two hashes of 32 hex characters: one of the storage node IDs, and one that also covers zones, capacities and layout
    /// parameters.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^[0-9a-f]{64}$"))]
    pub topology_hash: Option<String>,
    /// The last `verify-redundancy` token that the operator handled.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub request_token: Option<String>,
    /// The node that is being repaired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current_node_id: Option<NodeId>,
    /// Nodes that have completed both the tables repair and the blocks repair.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub completed_node_ids: BTreeSet<NodeId>,
    /// The out-of-service member that this proof excludes. Such a proof never sets `FullyReplicated` to True.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub without_node_id: Option<NodeId>,
    /// When all other members were verified to have all data that any of them references.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub others_verified_at: Option<Time>,
    /// Whether every storage node was verified since the last layout change or maintenance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub was_whole: Option<bool>,
    /// The member that was last under maintenance or suspected of lost metadata.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serviced_node_id: Option<NodeId>,
    /// Whether every storage node was verified when that maintenance began, and no other member was refilled since. If so, the
    /// others lack nothing that only its disk references.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub others_were_whole: Option<bool>,
    /// The internal state of the running proof. If its format is not recognized, the proof restarts.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "read_evidence")]
    pub evidence: Option<Evidence>,
}

/// `verification.phase`.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum Phase {
    /// No proof runs.
    #[default]
    Idle,
    /// A proof is asked for and waits.
    Pending,
    /// The tables round.
    SyncingMetadata,
    /// The blocks round.
    ScanningBlocks,
    /// The quiet period.
    Settling,
    /// Nothing left to do, but nodes are deferred or due a recheck.
    Partial,
    /// The proof is complete and valid.
    Verified,
}

impl Phase {
    /// Whether a proof is active: not in `Partial`.
    pub const fn is_active(self) -> bool {
        matches!(self, Self::Pending | Self::SyncingMetadata | Self::ScanningBlocks | Self::Settling)
    }
}

/// `verification.trigger`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Trigger {
    /// The annotation.
    Requested,
    /// The set of storage nodes changed.
    NodeChanged,
    /// A zone, a capacity or the parameters changed.
    LayoutChanged,
}

/// Evidence of a shape that this release does not know becomes a marker instead of an error: one bad sub-object must not
/// hide the object, nor pass for "nothing to remember".
fn read_evidence<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Evidence>, D::Error> {
    let value = Option::<serde_json::Value>::deserialize(deserializer)?;
    Ok(value.map(|v| {
        serde_json::from_value(v).unwrap_or_else(|_| Evidence { unrecognized: true, ..Evidence::default() })
    }))
}

/// `verification.evidence`. An unrecognized shape restarts the proof.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Evidence {
    /// Not stored: what was stored has a shape that this release does not know (a field, a word or a type of a later one, or
    /// a damaged one). Nothing else in here is then to be believed, and the proof starts again.
    #[serde(skip)]
    #[schemars(skip)]
    pub unrecognized: bool,
    /// The current node's stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_stage: Option<NodeStage>,
    /// When the stage's repair was launched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage_launched_at: Option<Time>,
    /// The highest worker ID before the repair was launched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker_baseline: Option<i64>,
    /// `errors` of the five sync workers before the launch, by worker name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters")]
    pub sync_error_baselines: BTreeMap<String, i64>,
    /// The time of the first of the two clean observations that end a tables stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_since: Option<Time>,
    /// The ID of the `Block repair worker` that the proof tracks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_worker_id: Option<i64>,
    /// How often this stage's repair was launched (0 to 3).
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 3))]
    pub launches: Option<i32>,
    /// When the pause after a blocks repair ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause_until: Option<Time>,
    /// Whether a peer was down during this tables stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_down_seen: Option<bool>,
    /// Nodes whose tables repair completed without errors.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub tables_done_node_ids: BTreeSet<NodeId>,
    /// Nodes whose tables repair must be repeated.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub tables_recheck_node_ids: BTreeSet<NodeId>,
    /// `persistentErrors` per `<nodeId>/<workerId>`; kept only in `Settling` with empty lists.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters")]
    pub resync_error_baselines: BTreeMap<String, i64>,
    /// The number of failed table sync calls of the current node before the stage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_rpc_error_baseline: Option<i64>,
    /// When the tracked repair was first observed as complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_done_seen_at: Option<Time>,
    /// For each finished node, the values that would reveal a restart between two polls.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::map_of::<Incarnation>", extend("maxProperties" = 256))]
    pub incarnations: BTreeMap<NodeId, Incarnation>,
    /// Nodes that may have missed items from another node's tables repair. Their blocks repair waits until no node needs a
    /// recheck.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub missed_node_ids: BTreeSet<NodeId>,
    /// For each node whose blocks repair was interrupted, the number of launches already used.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters", extend("maxProperties" = 256))]
    pub blocks_launches: BTreeMap<NodeId, i32>,
    /// The number of polls after a blocks launch in which the node reported no new worker (0 to 3).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passes_without_worker: Option<i32>,
    /// Since when the current node (or, between repairs, any node) has been up but not responding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_since: Option<Time>,
    /// Whether a tables stage of this proof ended while its counter of failed sync calls was unreadable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_metrics_unread: Option<bool>,
    /// When the quiet period started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quiet_since: Option<Time>,
    /// When the awaited sync workers were first observed idle together, at least one anti-entropy interval after `quietSince`.
    /// Each has then completed a full sync. The proof awaits the nodes of other sites, or all nodes if a local node missed
    /// writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remote_passes_seen_at: Option<Time>,
    /// A local node that missed writes which no remaining tables repair delivers. The quiet period waits for Garage's periodic
    /// table sync.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed_writes_node_id: Option<NodeId>,
    /// Local nodes whose block resync was busy at every poll since the quiet period ended.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub resync_busy_node_ids: BTreeSet<NodeId>,
    /// The number of block errors at the start of the 30-minute window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_errors_baseline: Option<i32>,
    /// When that window started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub block_errors_baseline_at: Option<Time>,
}

/// `evidence.nodeStage`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NodeStage {
    /// A tables repair.
    Tables,
    /// A blocks repair.
    Blocks,
    /// The pause after it.
    Pause,
}

/// The state of a node at the end of its repair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Incarnation {
    /// The UID of the node's Pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_uid: Option<String>,
    /// The restart count of the `garage` container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restart_count: Option<i32>,
    /// Highest worker ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub highest_worker_id: Option<i64>,
    /// The size of the data file system in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_total: Option<i64>,
    /// The size of the metadata file system in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_total: Option<i64>,
    /// The total errors of the five sync workers. It rises only when the node reaches too few peers. Unset if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_errors: Option<i64>,
}

/// `status.nodeLocalService`: a hold or a replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeLocalService {
    /// The member's pool. Empty for a member on claims.
    pub pool: String,
    /// The member's Kubernetes Node. For a member on claims, the Node on which its process last ran, if that is known.
    pub kubernetes_node: String,
    /// The GarageNode of a member on claims.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub garage_node: Option<String>,
    /// The operation: a hold (`OutOfService`) or a replacement (`ReplaceIdentity`).
    pub operation: ServiceOperation,
    /// The current phase of the operation.
    pub phase: ServicePhase,
    /// The member's identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub garage_node_id: Option<NodeId>,
    /// The UID of the member's Pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod_uid: Option<String>,
    /// When the request was accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When this phase started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase_started_at: Option<Time>,
    /// When the disk became safe to touch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub safe_since: Option<Time>,
    /// When the Pod was first seen gone while its Node was not Ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub termination_unconfirmed_since: Option<Time>,
    /// How often another client restored the activation label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub activation_returns: Option<i32>,
    /// Whether the activation label was present at any time since the hold was requested. If so, the operator restores it if it
    /// disappears before the hold begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub activation_seen: Option<bool>,
    /// Since when every node has reported the returned member as up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_at: Option<Time>,
    /// The different identity that the member started with, on a disk that is not its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_as: Option<NodeId>,
    /// Whether the hold began with a valid proof and the member has not served requests since. The disk is never safe to touch
    /// otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proven: Option<bool>,
    /// Whether the hold began with an acknowledgement instead of a proof.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unverified: Option<bool>,
    /// When the process was confirmed to have ended, by its kubelet's report or by a reboot of its machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process_ended_at: Option<Time>,
    /// The boot ID of the Node while that process ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub boot_id: Option<String>,
    /// The number of writes that the other members had missed at the last poll, as counted by them since each started.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub missed_writes: Option<i64>,
    /// When another member last showed signs of missing data. The disk is not safe to touch until some time after this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed_at: Option<Time>,
    /// The details of a replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replacement: Option<Replacement>,
    /// The Kubernetes Node of the same pool that takes over the role, if the member's own Node is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor_node: Option<String>,
}

impl NodeLocalService {
    /// The name of the member under maintenance, as the record has it.
    pub fn member(&self) -> String {
        self.garage_node.clone().unwrap_or_else(|| format!("{}/{}", self.pool, self.kubernetes_node))
    }

    /// The member that is serviced; `None` where the record names none.
    pub fn pair(&self) -> Option<Pair> {
        Pair::of_record(self.garage_node.as_deref(), &self.pool, &self.kubernetes_node)
    }

    /// The member that takes the role over, where it is another than the one that is serviced.
    pub fn successor(&self) -> Option<Pair> {
        Some(Pair { pool: self.pool.parse().ok()?, node: self.successor_node.as_ref()?.parse().ok()? })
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

    /// A replacement changes the member's role or its records just now.
    pub const fn moves_identity(&self) -> bool {
        matches!(self.phase, ServicePhase::Applying | ServicePhase::Settling | ServicePhase::RepairingPins)
    }
}

/// `status.spentRequests`: requests that have no effect although their annotation may remain. Reapplying a manifest from Git,
/// or recreating the cluster from it, must not start a hold or a replacement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpentRequests {
    /// The value of `node-local-out-of-service` that the cluster was created with. Cleared when the annotation is changed or
    /// removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub out_of_service: Option<String>,
    /// The value of `node-local-replace-identity` that the cluster was created with. Cleared when the annotation is changed or
    /// removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replace_identity: Option<String>,
    /// The last completed replacement, as `pool/kubernetes-node/old-id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_replacement: Option<String>,
    /// Identities whose role moved to a member on another Node. Their disks are outdated, so they never get a role again
    /// automatically.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaced_identities: Vec<NodeId>,
}

impl SpentRequests {
    /// Whether this value of `node-local-out-of-service` holds nobody.
    pub fn is_spent_hold(&self, value: &str) -> bool {
        self.out_of_service.as_deref() == Some(value)
    }

    /// Whether this value of `node-local-replace-identity` replaces nothing. The letters' case of an identity does not count.
    pub fn is_spent_replacement(&self, value: &str) -> bool {
        [&self.replace_identity, &self.completed_replacement]
            .into_iter()
            .any(|spent| spent.as_deref().is_some_and(|spent| spent.eq_ignore_ascii_case(value)))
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Replacement {
    /// The identity that is being replaced.
    pub old_node_id: NodeId,
    /// The new identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_node_id: Option<NodeId>,
    /// The layout version before the replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base_layout_version: Option<LayoutVersion>,
    /// The layout version that applies the replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layout_version: Option<LayoutVersion>,
    /// When the dead identity was skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped_at: Option<Time>,
    /// When the replacement completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,
}
