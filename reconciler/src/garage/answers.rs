//! Responses of Garage's Admin API, as data. A missing value is never treated as zero.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::operations::replace_disk::successor::HANDING_OVER;

use super::secret::Secret;

/// Statistics of a node's S3 requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Requests {
    /// Requests that were answered.
    pub answered: u64,
    /// Milliseconds that they took together.
    pub millis: u64,
    /// Of these, the ones that ended with an error of the server.
    pub failed: u64,
}

impl Requests {
    /// Milliseconds that one took on average; `None` where there was none.
    pub(crate) fn mean(self) -> Option<u64> {
        self.millis.checked_div(self.answered)
    }
}

/// Why one node has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Silence {
    /// Garage says it is not connected to it.
    NotConnected,
    /// No answer within the deadline.
    TimedOut,
    /// It answered with an error, or with something that could not be read.
    Failed,
    /// It is in neither map of the answer.
    Missing,
}

/// `GetClusterHealth`. Storage counts and partitions are over the union of all active layout versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    /// `healthy`, `degraded` or `unavailable`, as Garage wrote it.
    pub status: String,
    /// Nodes that the answering node knows.
    pub known_nodes: u32,
    /// Nodes that it is connected to (itself included).
    pub connected_nodes: u32,
    /// Storage nodes of the active layout versions.
    pub storage_nodes: u32,
    /// Of these, up. From `storageNodesUp` or `storageNodesOk`.
    pub storage_nodes_up: u32,
    /// Partitions (256).
    pub partitions: u32,
    /// Partitions with a write quorum.
    pub partitions_quorum: u32,
    /// Partitions with every node up.
    pub partitions_all_ok: u32,
}

/// One entry of `GetClusterStatus.nodes[]`.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeState {
    /// The answering node's connection to it is up. Lags.
    pub is_up: bool,
    /// It holds a role only in an older active version.
    pub draining: bool,
    /// Its RPC address, where known.
    pub addr: Option<SocketAddr>,
    /// Hostname of its last gossip. Never an identity.
    pub hostname: Option<String>,
    /// Garage's version string, e.g. `cargo:2.5.0`.
    pub version: Option<String>,
    /// Seconds since it was last heard; `None` for the answering node or when never.
    pub last_seen_secs_ago: Option<u64>,
    /// The file system of `data_dir`. `None` means unknown, which must not count as free space.
    pub data_partition: Option<Partition>,
    /// File system under `metadata_dir`.
    pub metadata_partition: Option<Partition>,
    /// What its disk watcher adds to these figures.
    pub tested_full: TestedFull,
}

/// The disks on which a test found no space for a block. Garage's figures can be ten seconds old, are the sum of several paths, and
/// ignore inodes and quotas.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TestedFull {
    /// One of the data volumes.
    pub data: bool,
    /// The metadata volume.
    pub metadata: bool,
}

/// A file system's size, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Partition {
    /// Bytes available.
    pub available: u64,
    /// Bytes in all.
    pub total: u64,
}

/// A role in the layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Role {
    /// Zone.
    pub zone: String,
    /// Bytes; `None` is a gateway.
    pub capacity: Option<u64>,
    /// Tags, in Garage's order.
    pub tags: Vec<String>,
}

impl Role {
    /// Whether this is a storage role: a positive capacity.
    pub fn is_storage(&self) -> bool {
        self.capacity.is_some_and(|c| c > 0)
    }

    /// Whether this is the role of a member whose successor has its partitions (A5).
    pub(crate) fn is_handing_over(&self) -> bool {
        !self.is_storage() && self.tags.iter().any(|tag| tag == HANDING_OVER)
    }
}

/// `GetClusterLayout`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// Current version; 0 before the first layout.
    pub version: LayoutVersion,
    /// Current roles.
    pub roles: BTreeMap<NodeId, Role>,
    /// Layout parameters.
    pub parameters: LayoutParameters,
    /// Staged role changes, in Garage's order.
    pub staged: Vec<StagedChange>,
    /// Staged parameters, if any.
    pub staged_parameters: Option<LayoutParameters>,
}

/// Layout parameters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LayoutParameters {
    /// Zone redundancy.
    pub zone_redundancy: ZoneRedundancy,
}

/// Zone redundancy of the layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZoneRedundancy {
    /// As many zones as possible.
    Maximum,
    /// At least this many.
    AtLeast(u32),
}

/// A staged role change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StagedChange {
    /// The affected node.
    pub id: NodeId,
    /// The new role; `None` removes it.
    pub role: Option<Role>,
}

/// `GetClusterLayoutHistory`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// Current version.
    pub current: LayoutVersion,
    /// Lowest acknowledged version.
    pub min_ack: LayoutVersion,
    /// Kept versions, newest first as Garage lists them.
    pub versions: Vec<HistoryVersion>,
    /// Per node; `None` exactly when one version is live.
    pub trackers: Option<BTreeMap<NodeId, Tracker>>,
}

/// One kept layout version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HistoryVersion {
    /// The version.
    pub version: LayoutVersion,
    /// Its state.
    pub status: HistoryStatus,
}

/// State of a layout version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryStatus {
    /// The current one.
    Current,
    /// Older but still read from.
    Draining,
    /// Retired.
    Historical,
}

/// A node's progress through the live versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tracker {
    /// Highest version it acknowledged.
    pub ack: LayoutVersion,
    /// Highest version its tables were synced for.
    pub sync: LayoutVersion,
    /// Highest version whose sync it acknowledged.
    pub sync_ack: LayoutVersion,
}

/// One background worker: its state at its last step, not now.
#[derive(Debug, Clone, PartialEq)]
pub struct Worker {
    /// Its number in this process.
    pub id: u64,
    /// Its name, e.g. `object sync`.
    pub name: Cow<'static, str>,
    /// Its state.
    pub state: WorkerState,
    /// Failed steps since the process started; never goes down.
    pub errors: u64,
    /// Failed steps in a row.
    pub consecutive_errors: u64,
    /// Seconds since its last error, where it had one.
    pub last_error_secs_ago: Option<u64>,
    /// That error, as one short line without anything that has the form of a secret.
    pub last_error: Option<String>,
    /// Garage's progress text, such as `12.50%`.
    pub progress: Option<String>,
    /// Its queue, where it has one.
    pub queue_length: Option<u64>,
    /// A gauge of blocks in error (resync workers), a count elsewhere.
    pub persistent_errors: Option<u64>,
    /// Free text lines.
    pub freeform: Vec<String>,
}

/// A worker's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkerState {
    /// Working.
    Busy,
    /// Pausing on purpose, or backing off after an error.
    Throttled,
    /// Nothing is due.
    Idle,
    /// Finished for good.
    Done,
    /// A state that this release does not know: never idle, never done.
    Unknown,
}

/// A node's block errors (O21). A failing disk can cause a million, so all are counted and only some are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BlockErrors {
    /// Blocks that it needs and lacks.
    pub missing: u64,
    /// Blocks that only wait to be deleted.
    pub deletions: u64,
    /// The first of those that are missing, at most [`BlockErrors::KEPT`], in Garage's order: it is the same on every node.
    pub some: Vec<BlockError>,
    /// Whether the node's list was read. Otherwise the count comes from its resync workers.
    pub listed: bool,
}

impl BlockErrors {
    /// The number of block errors kept per node.
    pub(crate) const KEPT: usize = 1000;

    /// From the resync workers' count, which includes blocks that only await deletion.
    pub(crate) const fn counted(missing: u64) -> Self {
        Self { missing, deletions: 0, some: Vec::new(), listed: false }
    }

    /// Adds an entry of the node's list.
    pub(crate) fn add(&mut self, block: BlockError) {
        if !block.is_missing() {
            self.deletions += 1;
            return;
        }
        self.missing += 1;
        if self.some.len() < Self::KEPT {
            self.some.push(block);
        }
    }
}

impl FromIterator<BlockError> for BlockErrors {
    fn from_iter<I: IntoIterator<Item = BlockError>>(list: I) -> Self {
        let mut errors = Self { listed: true, ..Self::default() };
        list.into_iter().for_each(|block| errors.add(block));
        errors
    }
}

/// One block with resync errors.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BlockError {
    /// Block hash, 64 hex.
    pub hash: String,
    /// References to it on that node.
    pub refcount: u64,
    /// Failed tries.
    pub error_count: u64,
    /// Seconds since the last try.
    pub last_try_secs_ago: u64,
    /// Seconds until the next try.
    pub next_try_in_secs: u64,
}

impl BlockError {
    /// Whether the node needs the block and lacks it. A block without references only awaits deletion, for which Garage asks
    /// every node that may need it, including those that are down (G15).
    pub(crate) const fn is_missing(&self) -> bool {
        self.refcount > 0
    }
}

/// A repair that a node can be told to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RepairKind {
    /// `tables`.
    Tables,
    /// `blocks`.
    Blocks,
    /// `clearResyncQueue`, which Garage 2.0.0 lacks.
    ClearQueue,
}

/// Equal zone and capacity, and equal tags in any order.
pub(crate) fn same_role(a: &Role, b: &Role) -> bool {
    let sorted = |role: &Role| {
        let mut tags = role.tags.clone();
        tags.sort();
        tags
    };
    a.zone == b.zone && a.capacity == b.capacity && sorted(a) == sorted(b)
}

/// The Admin API address and tokens of one Garage process. Each Pod keeps the tokens that it started with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// Address of the running Pod, and the admin port.
    pub address: SocketAddr,
    /// The identity that was last read from this very Pod, where there is one.
    pub node: Option<NodeId>,
    /// Its admin token.
    pub admin: Secret,
    /// Its metrics token, where it has one: without it the page is open.
    pub metrics: Option<Secret>,
}
