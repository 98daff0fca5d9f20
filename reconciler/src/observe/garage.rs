//! The Garage half of an observation: the view of one trusted endpoint, and each node's responses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::reports::status::Time;

pub(crate) use crate::garage::Requests;
pub use crate::garage::{
    BlockError, BlockErrors, Database, Health, History, HistoryStatus, HistoryVersion, Layout,
    LayoutParameters, NodeState, Partition, Role, Silence, StagedChange, TableSizes, Tracker, Worker,
    WorkerState, ZoneRedundancy,
};

/// What Garage reported in one reconcile.
#[derive(Debug, Clone)]
pub struct GarageView {
    /// Health, status, layout and history from one trusted endpoint, or what failed to respond.
    pub core: Result<Core, NotObserved>,
    /// `ListWorkers` per node: a node without an entry was not asked; `Err` did not report.
    pub workers: BTreeMap<NodeId, Result<Vec<Worker>, Silence>>,
    /// Blocks in error per node, as `workers`: from its list, or by its workers' count where the list could not matter.
    pub block_errors: BTreeMap<NodeId, Result<BlockErrors, Silence>>,
    /// Each local storage node's own view, read from its own endpoint. `None` if it was not requested, as for an idle or
    /// verified proof.
    pub peer_views: Option<BTreeMap<NodeId, Result<PeerView, Silence>>>,
    /// Per node of this site the sum of its failed table-sync calls to storage nodes since its start (undelivered,
    /// in error or timed out, of `garage_table/sync.rs`), where its metrics page could be read.
    pub sync_rpc_errors: BTreeMap<NodeId, u64>,
    /// For each node with failed sync calls, the storage node to which most of them went.
    pub sync_rpc_peers: BTreeMap<NodeId, NodeId>,
    /// For each local node with a readable metrics page: how many of its writes to each storage node have failed since it
    /// started.
    pub missed_writes: BTreeMap<NodeId, BTreeMap<NodeId, u64>>,
    /// Garage's own `rpc_timeout` per node, where `GetNodeInfo` shows it. Up to 2.5.0 none does: its
    /// `connectionParameters` are about S3.
    pub rpc_timeouts: BTreeMap<NodeId, Duration>,
    /// For each local node with a readable metrics page: its S3 requests since it started.
    pub requests: BTreeMap<NodeId, Requests>,
    /// Per node whose metrics page could be read: the missing blocks that it has fetched since its start.
    pub fetched_blocks: BTreeMap<NodeId, u64>,
    /// Per node whose metrics page could be read: the corrupt blocks that reads and scrubs have found since its start.
    pub corrupt_blocks: BTreeMap<NodeId, u64>,
    /// Garage's worker variables, of the nodes that were asked for them.
    pub worker_variables: BTreeMap<NodeId, BTreeMap<String, String>>,
    /// The metadata database of each node whose table sizes are known: from its metrics page, or because [`super::Ask::databases`]
    /// asked for them.
    pub databases: BTreeMap<NodeId, Database>,
    /// When the oldest bucket was created. It is read only where it can explain the usage of a disk (O22).
    pub oldest_bucket: Option<Time>,
    /// What the reports of the other sites mean for this one.
    pub other_sites: super::OtherSites,
    /// The blocks in transit after a layout change; `None` where nobody follows them.
    pub transit: Option<super::Transit>,
    /// What else is known of the members' disks.
    pub disks: super::disks::Disks,
    /// The number of Admin API calls in this reconcile. It does not grow with the number of nodes.
    pub calls: u32,
}

impl GarageView {
    /// Those of these nodes whose own views this site must read.
    pub(crate) fn viewers(&self, nodes: impl IntoIterator<Item = NodeId>) -> BTreeSet<NodeId> {
        nodes.into_iter().filter(|id| !self.other_sites.nodes.contains(id)).collect()
    }

    /// The view of a reconcile that could not query Garage.
    pub const fn not_observed(why: NotObserved) -> Self {
        Self {
            core: Err(why),
            workers: BTreeMap::new(),
            block_errors: BTreeMap::new(),
            peer_views: None,
            sync_rpc_errors: BTreeMap::new(),
            sync_rpc_peers: BTreeMap::new(),
            missed_writes: BTreeMap::new(),
            rpc_timeouts: BTreeMap::new(),
            requests: BTreeMap::new(),
            fetched_blocks: BTreeMap::new(),
            corrupt_blocks: BTreeMap::new(),
            worker_variables: BTreeMap::new(),
            databases: BTreeMap::new(),
            oldest_bucket: None,
            other_sites: super::OtherSites::NONE,
            transit: None,
            disks: super::disks::Disks::NONE,
            calls: 0,
        }
    }
}

/// Why Garage counts as not observed. A fixed phrase, never raw error text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotObserved {
    /// What did not answer, e.g. "no Pod with an address", "GetClusterHealth", "an endpoint with layout version 7".
    pub what: String,
}

impl NotObserved {
    /// The cause as a whole sentence.
    pub(crate) fn describe(&self) -> String {
        format!("Garage cannot be observed: no answer from {}", self.what)
    }
}

/// Health, status, layout and history as one endpoint sees them.
#[derive(Debug, Clone)]
pub struct Core {
    /// The node that answered, where it is known.
    pub answering: Option<NodeId>,
    /// `GetClusterHealth`.
    pub health: Health,
    /// `GetClusterStatus.layoutVersion`.
    pub status_layout_version: LayoutVersion,
    /// `GetClusterStatus.nodes[]`.
    pub nodes: BTreeMap<NodeId, NodeState>,
    /// `GetClusterLayout`.
    pub layout: Layout,
    /// `GetClusterLayoutHistory`.
    pub history: History,
}

/// One node's own view of the site.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerView {
    /// Its `GetClusterHealth`. If the node sees all nodes up, this is derived instead, and gateways count as storage nodes.
    pub health: Health,
    /// Nodes that it sees up, itself included.
    pub up: BTreeSet<NodeId>,
    /// Seconds since each of these nodes last responded to it, if reported.
    pub heard: BTreeMap<NodeId, u64>,
}

impl PeerView {
    /// From a node's `GetClusterStatus`.
    pub(crate) fn of(health: Health, nodes: &BTreeMap<NodeId, NodeState>) -> Self {
        let up = || nodes.iter().filter(|(_, node)| node.is_up);
        Self {
            health,
            up: up().map(|(id, _)| *id).collect(),
            heard: up().filter_map(|(id, node)| Some((*id, node.last_seen_secs_ago?))).collect(),
        }
    }
}
