//! Evaluates an observation: one pure function for each rule.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use holdfast_crds::ids::{LayoutVersion, NodeId};

use super::garage::{
    BlockErrors, Core, GarageView, HistoryStatus, NodeState, Partition, Silence, StagedChange, Tracker,
    Worker,
};
use crate::garage::{Version, same_role, silence_phrase};

/// Why a layout is not settled. Its text is stable and names the node where there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Unsettled {
    /// Status, layout and history report different versions.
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

/// Whether every node has the current layout and no change is pending (O5). This does not mean that metadata is complete.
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

/// Explains why the layout is not settled, and adds the next step if it cannot settle automatically: a node that was removed
/// while dead cannot acknowledge the current version. Not for use during a refill, which takes that step itself.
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

/// Like [`settled`], but also accepts an older version that only this node keeps open: all others have acknowledged the
/// current one.
pub(crate) fn settled_but_for(core: &Core, node: NodeId) -> Result<(), Unsettled> {
    let current = core.layout.version;
    let has_current = |id: &NodeId| {
        let tracker = core.history.trackers.as_ref().and_then(|trackers| trackers.get(id));
        tracker.is_some_and(|tracker| tracker.ack >= current)
    };
    match settled(core) {
        Err(Unsettled::NotSynced { .. }) if storage_nodes(core).all(|id| id == node || has_current(&id)) => {
            Ok(())
        }
        result => result,
    }
}

/// Whether only this node keeps the current version from settling, and no node has left the layout. A dead node blocks it
/// permanently, whether it died before acknowledging that version, which keeps the others from syncing it, or before its own
/// sync.
pub(crate) fn is_held_up_by(core: &Core, node: NodeId) -> bool {
    let current = core.layout.version;
    let agree = core.status_layout_version == current && core.history.current == current;
    let Some(trackers) = core.history.trackers.as_ref().filter(|_| agree) else { return false };
    let is_only_one = |is_behind: fn(&Tracker, LayoutVersion) -> bool| {
        trackers.iter().filter(|(_, tracker)| is_behind(tracker, current)).map(|(id, _)| *id).eq([node])
    };
    trackers.keys().eq(core.layout.roles.keys())
        && (is_only_one(|tracker, current| tracker.ack < current)
            || is_only_one(|tracker, current| tracker.sync < current))
}

/// Garage keeps the previous version until every node of the new one has synced, including gateways, even after a skip. With one
/// of them down, a new version would never settle.
pub(crate) fn gateways_are_up(core: &Core) -> Result<(), String> {
    let mut gateways = core.layout.roles.iter().filter(|(_, role)| !role.is_storage());
    gateways.find(|(id, _)| !is_up(core, **id)).map_or(Ok(()), |(id, _)| {
        Err(format!(
            "gateway {} is down, and the layout cannot settle without it: start it again. If it is permanently gone, see 'A gateway is \
             down' in the manual",
            id.short()
        ))
    })
}

/// E7: with the zone redundancy `maximum`, Garage counts the zones of gateways too, and refuses a layout that lacks a copy in each.
pub(crate) fn gateway_zones_fit(core: &Core, changes: &[StagedChange], factor: usize) -> Result<(), String> {
    let kept = core
        .layout
        .roles
        .iter()
        .filter(|(id, _)| changes.iter().all(|it| it.id != **id))
        .map(|(_, role)| role);
    let (storage, gateways): (Vec<_>, Vec<_>) =
        kept.chain(changes.iter().filter_map(|it| it.role.as_ref())).partition(|it| it.is_storage());
    let zones: BTreeSet<&str> = storage.iter().map(|it| it.zone.as_str()).collect();
    let counts = core.layout.parameters.zone_redundancy == crate::garage::ZoneRedundancy::Maximum
        && zones.len() < factor;
    gateways.iter().find(|it| counts && !zones.contains(it.zone.as_str())).map_or(Ok(()), |gateway| Err(format!(
"Garage would refuse a layout with a gateway in zone {} and storage only in {}, because it would want a copy in each zone. Use a \
             zone of the storage nodes; to change that zone, first set spec.gateway.replicas to 0", gateway.zone, zones.iter().copied().collect::<Vec<_>>().join(" and "))))
}

/// The staged changes that would have an effect if applied. This excludes the removal of an ID that has no role, and a role
/// that equals the current one. A staging call that runs after its client timed out leaves both kinds.
pub(crate) fn effective_changes(core: &Core) -> impl Iterator<Item = &StagedChange> {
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

/// The number of writes that each node missed, as counted by `writers` since they started. `None` if any writer does not
/// report. A node without an entry missed none.
///
/// Garage counts a failed write on the node that sends it, so the counts of every gateway whose metrics page was read are added (O23).
pub(crate) fn missed_writes(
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

/// The number of block errors according to a node's resync workers, including blocks that await deletion. `None` if no
/// worker reports it. The workers share one queue, and each shows the count at its own last step, at most 10 s ago.
pub(crate) fn counted_errors(workers: &[Worker]) -> Option<u64> {
    let resync = workers.iter().filter(|worker| worker.name.starts_with("Block resync worker"));
    resync.filter_map(|worker| worker.persistent_errors).max()
}

/// The blocks that are missing on a set of nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Lacking {
    /// Their number. A block that is missing on several nodes counts once.
    pub blocks: usize,
    /// The number is a lower bound, because not every block was examined.
    pub at_least: bool,
}

/// Combines the block errors of several nodes.
pub(crate) fn lacking<'a>(nodes: impl Iterator<Item = &'a BlockErrors>) -> Lacking {
    let (mut hashes, mut most, mut at_least) = (BTreeSet::new(), 0, false);
    for node in nodes {
        let missing = usize::try_from(node.missing).unwrap_or(usize::MAX);
        hashes.extend(node.some.iter().map(|block| block.hash.as_str()));
        most = most.max(missing);
        at_least |= missing > node.some.len();
    }
    Lacking { blocks: most.max(hashes.len()), at_least }
}

/// Whether any queried node sees this one up. Nodes notice changes at different times, and the responding node may be
/// partitioned.
pub fn is_seen_up(view: &GarageView, core: &Core, node: NodeId) -> bool {
    let by_peers = view.peer_views.iter().flat_map(|views| views.values()).flatten();
    is_up(core, node) || by_peers.into_iter().any(|peer| peer.up.contains(&node))
}

/// Nodes ping each other every 15 s. A node that is silent for this many seconds has missed a ping.
pub(crate) const SILENT_AFTER: u64 = 20;

/// Whether any queried node has heard from this one in the last `within` seconds. A Pod's address disappears with the Pod,
/// so its peers are not notified: they keep the dead connection and count the node as up for 75 s or more, until five pings
/// are lost. A hung process is silent too, so silence shows that the identity is unused only if its process was observed to
/// exit.
pub(crate) fn is_heard(view: &GarageView, core: &Core, node: NodeId, within: u64) -> bool {
    // A node that is up and has no last-seen time may have responded just now.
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

/// Whether a node has free space for new writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Room {
    /// Both partitions are known to have free space.
    Enough,
    /// This partition is known and full.
    None(Disk),
    /// The free space of this partition is unknown, which does not count as enough.
    Unknown(Disk),
}

/// The minimum free space in bytes, before the cap for small file systems.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// Whether a partition has enough free space. The threshold is 1 % or 256 MiB, whichever is more, but at most a quarter of
/// the total.
pub(crate) fn has_room(partition: Partition) -> bool {
    partition.total > 0 && partition.available >= min_free_space(partition.total)
}

/// The free space, in bytes, below which a file system of this size counts as full.
pub fn min_free_space(total: u64) -> u64 {
    (total / 100).max(MIN_FREE_BYTES).min(total / 4)
}

/// Whether a file system is too small to be one of the `wanted` size. Disks of one model vary slightly, and inode tables and
/// logs make a file system smaller than its device.
pub(crate) fn is_clearly_smaller(total: u64, wanted: u64) -> bool {
    total < wanted - wanted / 20
}

/// The disks of a node without enough free space, data first.
pub(crate) fn full_disks(node: &NodeState) -> impl Iterator<Item = Disk> {
    let disks = [
        (Disk::Data, node.data_partition, node.tested_full.data),
        (Disk::Metadata, node.metadata_partition, node.tested_full.metadata),
    ];
    disks
        .into_iter()
        .filter(|(_, space, is_full)| *is_full || space.is_some_and(|it| !has_room(it)))
        .map(|it| it.0)
}

/// Evaluates a node's free space. A full partition is reported before an unknown one, and data before metadata.
pub fn room(node: &NodeState) -> Room {
    if let Some(disk) = full_disks(node).next() {
        return Room::None(disk);
    }
    let disks = [(Disk::Data, node.data_partition), (Disk::Metadata, node.metadata_partition)];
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
pub(crate) fn database_fault(garage: &GarageView, core: &Core, id: NodeId) -> Option<DatabaseFault> {
    let workers = garage.workers.get(&id)?.as_ref().ok()?;
    let only_there =
        |worker: &&Worker| worker.name.ends_with(" Merkle") || worker.name.starts_with("Block resync worker");
    let fails = workers.iter().filter(only_there).any(|worker| worker.consecutive_errors > 1);
    if !fails && !matches!(garage.block_errors.get(&id), Some(Err(Silence::Failed))) {
        return None;
    }
    let is_full = core.nodes.get(&id).is_some_and(|node| full_disks(node).any(|it| it == Disk::Metadata));
    Some(if is_full { DatabaseFault::Full } else { DatabaseFault::Damaged })
}

/// Whether a Garage of this version notices a block that it could not write: from 2.3.0 on.
/// A version string that cannot be read does not.
pub fn notices_failed_writes(version: Option<&str>) -> bool {
    version.and_then(Version::parse).is_some_and(|version| version.is_from(2, 3))
}

/// A node whose view of its peers is incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Missed {
    /// Whose view it is.
    pub viewer: NodeId,
    /// What is wrong with it.
    pub how: MissedHow,
}

/// What is wrong with a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MissedHow {
    /// It does not see this node up.
    DoesNotSee(NodeId),
    /// Its own endpoint gave no view.
    NotAsked(Silence),
    /// It sees every node, but does not report the site as healthy with every partition complete.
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

/// The `viewers` (the local storage nodes) that have no view, or do not see all storage nodes up. Empty only if this
/// reconcile read the views and all are complete. [`all_healthy`] also checks health.
pub fn peers_missed(
    views: Option<&BTreeMap<NodeId, Result<super::PeerView, Silence>>>,
    viewers: impl IntoIterator<Item = NodeId>,
    all_nodes: &BTreeSet<NodeId>,
) -> Vec<Missed> {
    let mut missed = Vec::new();
    for viewer in viewers {
        match views.and_then(|v| v.get(&viewer)) {
            Some(Ok(view)) => missed.extend(
                all_nodes
                    .difference(&view.up)
                    .map(|&node| Missed { viewer, how: MissedHow::DoesNotSee(node) }),
            ),
            Some(Err(silence)) => missed.push(Missed { viewer, how: MissedHow::NotAsked(*silence) }),
            None => missed.push(Missed { viewer, how: MissedHow::NotAsked(Silence::Missing) }),
        }
    }
    missed
}

/// Like [`peers_missed`], but every view must also report `healthy`, with every storage node up and every partition
/// complete.
pub fn all_healthy(
    views: Option<&BTreeMap<NodeId, Result<super::PeerView, Silence>>>,
    viewers: &BTreeSet<NodeId>,
    all_nodes: &BTreeSet<NodeId>,
) -> Result<(), Missed> {
    if let Some(&missed) = peers_missed(views, viewers.iter().copied(), all_nodes).first() {
        return Err(missed);
    }
    let unhealthy = viewers.iter().find(
        |viewer| !matches!(views.and_then(|v| v.get(viewer)), Some(Ok(view)) if is_healthy(&view.health)),
    );
    unhealthy.map_or(Ok(()), |&viewer| Err(Missed { viewer, how: MissedHow::NotHealthy }))
}

/// Whether the status is `healthy`, every storage node is up and every partition is complete. The layout must not be empty,
/// because Garage 2.0.0 reports a node without a layout as healthy.
pub(crate) fn is_healthy(health: &super::Health) -> bool {
    health.status == "healthy"
        && health.storage_nodes > 0
        && health.partitions > 0
        && health.storage_nodes_up == health.storage_nodes
        && health.partitions_quorum == health.partitions
        && health.partitions_all_ok == health.partitions
}

#[cfg(test)]
mod tests;
