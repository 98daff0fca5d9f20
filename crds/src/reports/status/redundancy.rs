//! `status.redundancy`: the record of a proof.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Time;
use crate::ids::{LayoutVersion, NodeId};
use crate::reports::databases::DatabaseRecord;
use crate::resources::schema;

/// `status.redundancy`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Redundancy {
    /// Whether every storage role of the layout is local to this site.
    pub scope: Option<Scope>,
    /// Counts of the current layout's storage roles.
    pub storage_nodes: Option<StorageNodes>,
    /// The proof. Unset while the reason is `SiteRoleUnset`.
    pub verification: Option<Verification>,
    /// The state of automatic proofs. Set only if the spec has an interval, a schedule or `afterOutage`.
    pub schedule: Option<Schedule>,
    /// When `nodes` was last updated.
    pub progress_observed_at: Option<Time>,
    /// When the remaining work last decreased. Updated at most every 60 seconds.
    pub last_progress_at: Option<Time>,
    /// Nodes that the proof has deferred.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub deferred_nodes: Vec<DeferredNode>,
    /// Repairs observed on other sites. Set only on federated sites.
    pub coordination: Option<Coordination>,
    /// Progress per node, sorted by node ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub nodes: Vec<NodeRedundancy>,
    /// Each local storage node's metadata database, sorted by node ID. No blocks repair starts while one has `suspectedLoss`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["nodeId"]))]
    pub databases: Vec<DatabaseRecord>,
    /// When an administrator last accepted a loss of metadata. Older block files may be deleted although no metadata knows them.
    pub loss_accepted_at: Option<Time>,
}

/// The state of automatic proofs.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Schedule {
    /// The interval or schedule from which `nextAt` was computed.
    pub cadence: Option<String>,
    /// When the next scheduled proof is due. A time that has passed stays until a proof completes.
    pub next_at: Option<Time>,
    /// When an outage invalidated the last proof. A proof is due until one completes.
    pub outage_at: Option<Time>,
    /// Since when every storage node has been up, without a restart, maintenance or an unmet precondition.
    pub steady_since: Option<Time>,
    /// Why a proof that is due does not start.
    pub waits_for: Option<String>,
    /// Why the interval or schedule cannot be used. It then starts no proof.
    pub error: Option<String>,
}

/// One line for an administrator.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { error: Some(error), .. } => write!(f, "no proof is scheduled: {error}"),
            Self { waits_for: Some(why), .. } => write!(f, "the automatic proof waits, because {why}"),
            Self { outage_at: Some(at), .. } => write!(f, "a proof is due after the outage at {at}"),
            Self { next_at: Some(at), .. } => write!(f, "the next scheduled proof is due at {at}"),
            _ => f.write_str("no proof is due until an outage invalidates a valid one"),
        }
    }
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
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Coordination {
    /// Highest `Block repair worker` ID seen per remote storage node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters", extend("maxProperties" = 256))]
    pub remote_repair_worker_ids: BTreeMap<NodeId, i64>,
    /// When another site's proof was last active. Updated at most every 60 seconds.
    pub last_remote_repair_at: Option<Time>,
    /// The node on which that activity was observed.
    pub last_remote_repair_node_id: Option<NodeId>,
}

/// The progress of one node. A counter that was never observed is unset, not 0.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeRedundancy {
    /// The node's identity.
    pub node_id: NodeId,
    /// Whether the node responded to the last poll. If not, its counters keep their previous values.
    pub observed: bool,
    /// The number of blocks in the resync queue, including delayed rechecks.
    #[schemars(range(min = 0))]
    pub resync_queue_length: Option<i64>,
    /// Whether every enabled resync worker is idle.
    pub resync_idle: Option<bool>,
    /// The number of blocks with resync errors.
    #[schemars(range(min = 0))]
    pub block_errors: Option<i32>,
    /// The total length of the five tables' sync queues. It is 0 between syncs and on an idle site.
    #[schemars(range(min = 0))]
    pub metadata_sync_partitions: Option<i32>,
    /// The total length of the five tables' Merkle and insert queues.
    #[schemars(range(min = 0))]
    pub metadata_queue_length: Option<i64>,
    /// The progress that Garage reports for this proof's blocks repair. Set only while the repair runs.
    #[schemars(length(max = 64))]
    pub block_repair_progress: Option<String>,
    /// When this node, running Garage older than 2.3.0, was last seen without free space. A later scrub clears it.
    pub no_room_seen_at: Option<Time>,
    /// The number of writes that the node missed, as counted by this site's nodes since each started.
    #[schemars(range(min = 0))]
    pub missed_writes: Option<i64>,
    /// The number of missing blocks that the node has fetched since it started.
    #[schemars(range(min = 0))]
    pub fetched_blocks: Option<i64>,
}

/// `status.redundancy.verification`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// The current phase of the proof.
    pub phase: Phase,
    /// What started the proof.
    pub trigger: Option<Trigger>,
    /// When the proof started.
    pub started_at: Option<Time>,
    /// When this phase started.
    pub phase_started_at: Option<Time>,
    /// When a proof last completed. It is kept when the proof becomes invalid.
    pub verified_at: Option<Time>,
    /// No block scan of this proof began before this time.
    pub oldest_scan_at: Option<Time>,
    /// This proof made no progress for a day, so it starts again when it can continue.
    pub expired: Option<bool>,
    /// True if only restarts by the operator have ended the last proof, so that nothing is known to be missing.
    pub ended_by_restart: Option<bool>,
    /// The layout version that the proof or baseline applies to.
    pub layout_version: Option<LayoutVersion>,
    /// Two hashes of 32 hex characters: one of the storage node IDs, and one that also covers zones, capacities and layout
    /// parameters.
    #[schemars(regex(pattern = r"^[0-9a-f]{64}$"))]
    pub topology_hash: Option<String>,
    /// The last `verify-redundancy` token that the operator handled.
    #[schemars(length(max = 253))]
    pub request_token: Option<String>,
    /// The node that is being repaired.
    pub current_node_id: Option<NodeId>,
    /// Nodes that have completed both the tables repair and the blocks repair.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub completed_node_ids: BTreeSet<NodeId>,
    /// The out-of-service member that this proof excludes. Such a proof never sets `FullyReplicated` to True.
    pub without_node_id: Option<NodeId>,
    /// When all other members were verified to have all data that any of them references.
    pub others_verified_at: Option<Time>,
    /// Whether every storage node was verified since the last layout change or maintenance.
    pub was_whole: Option<bool>,
    /// The member that was last under maintenance or suspected of lost metadata.
    pub serviced_node_id: Option<NodeId>,
    /// Whether every storage node was verified when that maintenance began, and no other member was refilled since. If so, the
    /// others lack nothing that only its disk references.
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
    /// The interval or the schedule.
    Scheduled,
    /// An outage invalidated the last proof.
    Outage,
    /// A proof of content has read every block.
    Content,
}

/// Evidence with an unknown shape becomes a marker instead of an error. It must neither make the whole object unreadable nor be
/// mistaken for absent evidence.
fn read_evidence<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Evidence>, D::Error> {
    let value = Option::<serde_json::Value>::deserialize(deserializer)?;
    Ok(value.map(|v| {
        serde_json::from_value(v).unwrap_or_else(|_| Evidence { unrecognized: true, ..Evidence::default() })
    }))
}

/// `verification.evidence`. An unrecognized shape restarts the proof.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Evidence {
    /// Not stored: what was stored has a shape that this release does not know (a field, a word or a type of a later one, or
    /// a damaged one). Nothing else in here is then to be believed, and the proof starts again.
    #[serde(skip)]
    #[schemars(skip)]
    pub unrecognized: bool,
    /// The current node's stage.
    pub node_stage: Option<NodeStage>,
    /// When the stage's repair was launched.
    pub stage_launched_at: Option<Time>,
    /// The highest worker ID before the repair was launched.
    pub worker_baseline: Option<i64>,
    /// `errors` of the five sync workers before the launch, by worker name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schema::counters")]
    pub sync_error_baselines: BTreeMap<String, i64>,
    /// The time of the first of the two clean observations that end a tables stage.
    pub idle_since: Option<Time>,
    /// The ID of the `Block repair worker` that the proof tracks.
    pub repair_worker_id: Option<i64>,
    /// How often this stage's repair was launched (0 to 3).
    #[schemars(range(min = 0, max = 3))]
    pub launches: Option<i32>,
    /// When the pause after a blocks repair ends.
    pub pause_until: Option<Time>,
    /// Whether a peer was down during this tables stage.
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
    pub sync_rpc_error_baseline: Option<i64>,
    /// When the tracked repair was first observed as complete.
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
    pub passes_without_worker: Option<i32>,
    /// Since when the current node (or, between repairs, any node) has been up but not responding.
    pub silent_since: Option<Time>,
    /// Whether a tables stage of this proof ended while its counter of failed sync calls was unreadable.
    pub sync_metrics_unread: Option<bool>,
    /// When the quiet period started.
    pub quiet_since: Option<Time>,
    /// When the awaited sync workers were first observed idle together, at least one anti-entropy interval after `quietSince`.
    /// Each has then completed a full sync. The proof awaits the nodes of other sites, or all nodes if a local node missed
    /// writes.
    pub remote_passes_seen_at: Option<Time>,
    /// A local node that missed writes which no remaining tables repair delivers. The quiet period waits for Garage's periodic
    /// table sync.
    pub missed_writes_node_id: Option<NodeId>,
    /// Local nodes whose block resync was busy at every poll since the quiet period ended.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[schemars(extend("maxItems" = 256, "x-kubernetes-list-type" = "set"))]
    pub resync_busy_node_ids: BTreeSet<NodeId>,
    /// The number of block errors at the start of the 30-minute window.
    pub block_errors_baseline: Option<i32>,
    /// When that window started.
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
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Incarnation {
    /// The UID of the node's Pod.
    pub pod_uid: Option<String>,
    /// The restart count of the `garage` container.
    pub restart_count: Option<i32>,
    /// Highest worker ID.
    pub highest_worker_id: Option<i64>,
    /// The size of the data file system in bytes.
    pub data_total: Option<i64>,
    /// The size of the metadata file system in bytes.
    pub metadata_total: Option<i64>,
    /// The total errors of the five sync workers. It rises only when the node reaches too few peers. Unset if unknown.
    pub sync_errors: Option<i64>,
}
