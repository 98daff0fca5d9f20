//! Evaluates an observation: one pure function for each rule.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::garage::{
    BlockErrors, Core, GarageView, HistoryStatus, NodeState, Partition, Silence, StagedChange, Tracker,
    Worker,
};
#[allow(deprecated)]
pub use crate::compat::items::reporting;
use crate::garage::{Version, same_role, silence_phrase};

/// Why a layout is not settled. Its text is stable and names the node where there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unsettled {
    /// Status, layout and history speak of different versions.
    VersionsDisagree {
        /// Of `GetClusterStatus`.
        status: LayoutVersion,
        /// Of `GetClusterLayout`.
        layout: LayoutVersion,
        /// Of `GetClusterLayoutHistory`.
        history: LayoutVersion,
    },
    /// A role change is staged.
    StagedRole(NodeId),
    /// Layout parameters are staged.
    StagedParameters,
    /// The history does not list its own current version as `Current`.
    NoCurrentVersion(LayoutVersion),
    /// An older version is live, and this node's tables are not synced for the current one.
    NotSynced {
        /// The oldest live version.
        draining: LayoutVersion,
        /// The first node that lags.
        node: NodeId,
        /// How many lag.
        lagging: usize,
    },
    /// An older version is live and the history does not show who lags.
    Draining(LayoutVersion),
}

impl fmt::Display for Unsettled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VersionsDisagree { status, layout, history } => {
                write!(f, "layout versions disagree: status {status}, layout {layout}, history {history}")
            }
            Self::StagedRole(id) => write!(f, "a role change of node {} is staged", id.short()),
            Self::StagedParameters => f.write_str("layout parameters are staged"),
            Self::NoCurrentVersion(v) => write!(f, "the layout history does not list version {v} as current"),
            Self::NotSynced { draining, node, lagging: 1 } => {
                write!(f, "layout version {draining} is still draining: node {} has not synced", node.short())
            }
            Self::NotSynced { draining, node, lagging } => write!(
                f,
                "layout version {draining} is still draining: node {} and {} more have not synced",
                node.short(),
                lagging - 1
            ),
            Self::Draining(v) => write!(f, "layout version {v} is still draining"),
        }
    }
}

/// Whether every node has the current layout, and no other is to come (O5). It does not mean that metadata is complete.
pub fn settled(core: &Core) -> Result<(), Unsettled> {
    let current = core.layout.version;
    if core.status_layout_version != current || core.history.current != current {
        return Err(Unsettled::VersionsDisagree {
            status: core.status_layout_version,
            layout: current,
            history: core.history.current,
        });
    }
    if let Some(change) = effective_changes(core).next() {
        return Err(Unsettled::StagedRole(change.id));
    }
    if core.layout.staged_parameters.is_some() {
        return Err(Unsettled::StagedParameters);
    }
    let of = |status| core.history.versions.iter().filter(move |v| v.status == status).map(|v| v.version);
    if of(HistoryStatus::Current).ne([current]) {
        return Err(Unsettled::NoCurrentVersion(current));
    }
    let Some(draining) = of(HistoryStatus::Draining).min() else { return Ok(()) };
    let Some(trackers) = core.history.trackers.as_ref() else { return Err(Unsettled::Draining(draining)) };
    // A storage node of the layout without a tracker has shown no sync; absence is not progress.
    let lagging: BTreeSet<NodeId> = trackers
        .iter()
        .filter(|(_, t)| t.sync < current)
        .map(|(&id, _)| id)
        .chain(storage_nodes(core).filter(|id| !trackers.contains_key(id)))
        .collect();
    match lagging.first() {
        Some(&node) => Err(Unsettled::NotSynced { draining, node, lagging: lagging.len() }),
        None if trackers.is_empty() => Err(Unsettled::Draining(draining)),
        None => Ok(()),
    }
}

/// Why the layout is not settled, with the next step where it never settles by itself: a node that was removed while it was
/// dead cannot tell that it has the current version. For sites on which nobody refills a member just now, since a refill takes
/// this step itself.
pub fn way_to_settle(core: &Core, why: &Unsettled) -> String {
    let current = core.layout.version;
    let is_gone = |id: &NodeId| !core.layout.roles.contains_key(id) && !is_up(core, *id);
    let mut lagging = core.history.trackers.iter().flatten().filter(|(_, tracker)| tracker.sync < current);
    match lagging.find(|(id, _)| is_gone(id)) {
        Some((id, _)) if matches!(why, Unsettled::NotSynced { .. }) => format!(
            "{why}; node {} is down and no longer has a role, so the drain cannot finish automatically. If \
             that node is permanently gone, run `garage layout skip-dead-nodes --version {current}` while \
             all other nodes are up",
            id.short(),
        ),
        _ => why.to_string(),
    }
}

/// As [`settled`], or an older version is kept open by this node alone: every other one has acknowledged the current one.
pub fn settled_but_for(core: &Core, node: NodeId) -> Result<(), Unsettled> {
    let current = core.layout.version;
    let has_current = |id: &NodeId| {
        let tracker = core.history.trackers.as_ref().and_then(|trackers| trackers.get(id));
        tracker.is_some_and(|tracker| tracker.ack >= current)
    };
    match settled(core) {
        Err(Unsettled::NotSynced { .. }) if storage_nodes(core).all(|id| id == node || has_current(&id)) => {
            Ok(())
        }
        judged => judged,
    }
}

/// Whether this node alone keeps the current version from settling, and no node has left the layout. A dead node does so for good, whether
/// it died before it acknowledged that version, which keeps the others from syncing it, or before its own sync.
pub(crate) fn is_held_up_by(core: &Core, node: NodeId) -> bool {
    let current = core.layout.version;
    let agree = core.status_layout_version == current && core.history.current == current;
    let Some(trackers) = core.history.trackers.as_ref().filter(|_| agree) else { return false };
    let is_alone_in = |is_behind: fn(&Tracker, LayoutVersion) -> bool| {
        trackers.iter().filter(|(_, tracker)| is_behind(tracker, current)).map(|(id, _)| *id).eq([node])
    };
    trackers.keys().eq(core.layout.roles.keys())
        && (is_alone_in(|tracker, current| tracker.ack < current)
            || is_alone_in(|tracker, current| tracker.sync < current))
}

/// Staged changes that an apply would turn into something: all but removals of an ID without a role, and
/// roles that are as they would become: a staging call that ran only after its answer was given up leaves both.
pub fn effective_changes(core: &Core) -> impl Iterator<Item = &StagedChange> {
    core.layout.staged.iter().filter(|change| match (&change.role, core.layout.roles.get(&change.id)) {
        (None, have) => have.is_some(),
        (Some(role), have) => have.is_none_or(|have| !same_role(have, role)),
    })
}

/// The storage nodes of the current layout, in node-ID order.
pub fn storage_nodes(core: &Core) -> impl Iterator<Item = NodeId> + '_ {
    core.layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(&id, _)| id)
}

/// Whether a node is up, in the view of the answering one. A node that it does not list is not up.
pub fn is_up(core: &Core, node: NodeId) -> bool {
    core.nodes.get(&node).is_some_and(|n| n.is_up)
}

/// How many writes did not reach each node as they should, as `writers` have counted them since each started; `None` while
/// one of these does not tell. A node that is not in it missed none.
///
/// Garage counts a failed write on the node that sends it, so the counts of every gateway whose metrics page was read are added (O23).
pub fn missed_writes(
    view: &GarageView,
    writers: impl Iterator<Item = NodeId>,
) -> Option<BTreeMap<NodeId, i64>> {
    let mut missed = BTreeMap::new();
    let roles = view.core.iter().flat_map(|core| &core.layout.roles);
    let gateways = roles.filter(|(id, role)| !role.is_storage() && view.missed_writes.contains_key(id));
    for writer in writers.chain(gateways.map(|(id, _)| *id)).collect::<BTreeSet<_>>() {
        for (node, count) in view.missed_writes.get(&writer)? {
            let sum: &mut i64 = missed.entry(*node).or_default();
            *sum = sum.saturating_add(i64::try_from(*count).unwrap_or(i64::MAX));
        }
    }
    Some(missed)
}

/// How many blocks in error the resync workers of a node count, those that wait to be deleted included; `None` where none of
/// them tells. All serve one queue, and each shows what it saw at its own last step, at most 10 s ago.
pub fn counted_errors(workers: &[Worker]) -> Option<u64> {
    let resync = workers.iter().filter(|worker| worker.name.starts_with("Block resync worker"));
    resync.filter_map(|worker| worker.persistent_errors).max()
}

/// Blocks that some nodes lack together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lacking {
    /// How many: one that several of them lack counts once.
    pub blocks: usize,
    /// There may be more, since not each of them was looked at.
    pub at_least: bool,
}

/// What the nodes with these blocks in error lack together.
pub fn lacking<'a>(nodes: impl Iterator<Item = &'a BlockErrors>) -> Lacking {
    let (mut hashes, mut most, mut at_least) = (BTreeSet::new(), 0, false);
    for node in nodes {
        let missing = usize::try_from(node.missing).unwrap_or(usize::MAX);
        hashes.extend(node.some.iter().map(|block| block.hash.as_str()));
        most = most.max(missing);
        at_least |= missing > node.some.len();
    }
    Lacking { blocks: most.max(hashes.len()), at_least }
}

/// Whether any node that was asked sees it up: one notices before the others, and the answering one may be cut off.
pub fn is_seen_up(view: &GarageView, core: &Core, node: NodeId) -> bool {
    let by_peers = view.peer_views.iter().flat_map(|views| views.values()).flatten();
    is_up(core, node) || by_peers.into_iter().any(|peer| peer.up.contains(&node))
}

/// Nodes ask each other every 15 s whether they are there: one that has not answered for so many seconds has missed it.
pub const SILENT_AFTER: u64 = 20;

/// Whether any node that was asked has heard of it `within` so many seconds. When a Pod ends, its address goes with it, so that
/// nobody tells the others: they keep the dead connection for 75 s and more, until five of their questions were lost, and
/// count it as up. Only where a process was seen to end does its silence say that nobody else answers by this identity: one
/// that hangs is silent as well.
pub fn is_heard(view: &GarageView, core: &Core, node: NodeId, within: u64) -> bool {
    // Who is up and does not tell for how long it was silent may have answered just now.
    let hears = |up: bool, heard: Option<u64>| up && heard.is_none_or(|seconds| seconds < within);
    let by_peers = view.peer_views.iter().flat_map(|views| views.values()).flatten();
    core.nodes.get(&node).is_some_and(|state| hears(state.is_up, state.last_seen_secs_ago))
        || by_peers.into_iter().any(|peer| hears(peer.up.contains(&node), peer.heard.get(&node).copied()))
}

/// Which file system of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disk {
    /// Under `data_dir`.
    Data,
    /// Under `metadata_dir`.
    Metadata,
}

impl fmt::Display for Disk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Data => "data partition",
            Self::Metadata => "metadata partition",
        })
    }
}

/// Whether a node can take what is written to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Room {
    /// Both partitions are known and have room.
    Enough,
    /// This partition is known and full.
    None(Disk),
    /// This partition is not known, and unknown is not room.
    Unknown(Disk),
}

/// Least bytes available, whatever the size.
const LEAST_ROOM: u64 = 256 << 20;

/// Less than 1 % or 256 MiB available, whichever is more, but never more than a quarter of the total.
pub fn has_room(partition: Partition) -> bool {
    partition.total > 0 && partition.available >= least_room(partition.total)
}

/// The free space, in bytes, below which a file system of this size counts as full.
pub(crate) fn least_room(total: u64) -> u64 {
    (total / 100).max(LEAST_ROOM).min(total / 4)
}

/// Whether a file system is another than one of the `wanted` size. Disks of one kind differ a little, and a file system
/// shows less than its device has: inode tables and logs are its own.
pub fn is_clearly_smaller(total: u64, wanted: u64) -> bool {
    total < wanted - wanted / 20
}

/// The room of one node. A full partition is told before an unknown one, data before metadata.
pub fn room(node: &NodeState) -> Room {
    let disks = [(Disk::Data, node.data_partition), (Disk::Metadata, node.metadata_partition)];
    if let Some((disk, _)) = disks.iter().find(|(_, p)| p.is_some_and(|p| !has_room(p))) {
        return Room::None(*disk);
    }
    disks.iter().find(|(_, p)| p.is_none()).map_or(Room::Enough, |(disk, _)| Room::Unknown(*disk))
}

/// Why the metadata database of a running node fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseFault {
    /// Its disk is full.
    Full,
    /// It is damaged.
    Damaged,
}

/// Whether a node runs with a failing database: it lists its workers but not its block errors, or workers that use only the
/// database fail repeatedly.
pub fn database_fault(garage: &GarageView, core: &Core, id: NodeId) -> Option<DatabaseFault> {
    let workers = garage.workers.get(&id)?.as_ref().ok()?;
    let only_there =
        |worker: &&Worker| worker.name.ends_with(" Merkle") || worker.name.starts_with("Block resync worker");
    let fails = workers.iter().filter(only_there).any(|worker| worker.consecutive_errors > 1);
    if !fails && !matches!(garage.block_errors.get(&id), Some(Err(Silence::Failed))) {
        return None;
    }
    let disk = core.nodes.get(&id).and_then(|node| node.metadata_partition);
    Some(if disk.is_some_and(|disk| !has_room(disk)) { DatabaseFault::Full } else { DatabaseFault::Damaged })
}

/// Whether a Garage of this version notices a block that it could not write: from 2.3.0 on.
/// A version string that cannot be read does not.
pub fn notices_failed_writes(version: Option<&str>) -> bool {
    version.and_then(Version::parse).is_some_and(|version| version.is_from(2, 3))
}

/// Somebody who does not see everybody. Both ends are named.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Missed {
    /// Whose view it is.
    pub viewer: NodeId,
    /// What is wrong with it.
    pub how: MissedHow,
}

/// How a view falls short.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissedHow {
    /// It does not see this node up.
    DoesNotSee(NodeId),
    /// Its own endpoint gave no view.
    NotAsked(Silence),
    /// It sees every node, and does not call the site healthy with every partition complete.
    NotHealthy,
}

impl fmt::Display for Missed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let viewer = self.viewer.short();
        match self.how {
            MissedHow::DoesNotSee(node) => write!(f, "node {viewer} does not see node {} up", node.short()),
            MissedHow::NotAsked(silence) => {
                write!(f, "node {viewer} did not report which nodes it sees ({})", silence_phrase(silence))
            }
            MissedHow::NotHealthy => write!(f, "node {viewer} does not report the site as healthy"),
        }
    }
}

/// Who of `viewers` (the local storage nodes) does not see who of `everybody` (all storage nodes) up, or
/// has no view. Empty only when this pass asked and every view is whole. Health is not judged: see
/// [`all_healthy`].
pub fn peers_missed(
    views: Option<&BTreeMap<NodeId, Result<super::PeerView, Silence>>>,
    viewers: impl IntoIterator<Item = NodeId>,
    everybody: &BTreeSet<NodeId>,
) -> Vec<Missed> {
    let mut missed = Vec::new();
    for viewer in viewers {
        match views.and_then(|v| v.get(&viewer)) {
            Some(Ok(view)) => missed.extend(
                everybody
                    .difference(&view.up)
                    .map(|&node| Missed { viewer, how: MissedHow::DoesNotSee(node) }),
            ),
            Some(Err(silence)) => missed.push(Missed { viewer, how: MissedHow::NotAsked(*silence) }),
            None => missed.push(Missed { viewer, how: MissedHow::NotAsked(Silence::Missing) }),
        }
    }
    missed
}

/// [`peers_missed`], and beyond it every view says `healthy` with every storage node up and every partition
/// complete.
pub fn all_healthy(
    views: Option<&BTreeMap<NodeId, Result<super::PeerView, Silence>>>,
    viewers: &BTreeSet<NodeId>,
    everybody: &BTreeSet<NodeId>,
) -> Result<(), Missed> {
    if let Some(&missed) = peers_missed(views, viewers.iter().copied(), everybody).first() {
        return Err(missed);
    }
    let unhealthy = viewers.iter().find(
        |viewer| !matches!(views.and_then(|v| v.get(viewer)), Some(Ok(view)) if is_healthy(&view.health)),
    );
    unhealthy.map_or(Ok(()), |&viewer| Err(Missed { viewer, how: MissedHow::NotHealthy }))
}

/// `healthy`, every storage node up, every partition complete; and there is something to be healthy (2.0.0
/// calls a node without layout healthy).
pub fn is_healthy(health: &super::Health) -> bool {
    health.status == "healthy"
        && health.storage_nodes > 0
        && health.partitions > 0
        && health.storage_nodes_up == health.storage_nodes
        && health.partitions_quorum == health.partitions
        && health.partitions_all_ok == health.partitions
}

#[cfg(test)]
mod tests;
