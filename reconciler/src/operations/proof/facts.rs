//! A summary of one observation: which nodes are local, up, reporting and have free space. No decision is made here.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::details::DiskFault;
use holdfast_crds::reports::status::{Incarnation, Time};

use super::site::{Site, SiteRole};
use super::timings::Timings;
use super::workers::{Tables, Workers};
use super::{Settings, topology::topology_hash};
use crate::observe::evaluate::{self, Disk, Lacking, Room};
use crate::observe::{Core, GarageView, Health, Partition, databases, locality};

/// The tolerated clock skew between two machines, in seconds.
const CLOCKS_DIFFER: i64 = 20;

/// The parts of an observation that the proof uses.
#[derive(Debug)]
pub struct Facts<'a> {
    /// The Kubernetes half.
    pub site: &'a Site,
    /// The Garage half.
    pub garage: &'a GarageView,
    /// The observed health, status, layout and history.
    pub core: &'a Core,
    /// The time of this reconcile.
    pub now: Time,
    /// Whether other sites share the layout.
    pub federated: bool,
    /// `topologyHash` of the current layout.
    pub topology_hash: Option<String>,
    /// Storage roles of the current layout.
    pub storage: BTreeSet<NodeId>,
    /// Of these, the ones that this site may repair.
    pub local: BTreeSet<NodeId>,
    /// The member that is out of service. It is in neither set, and the others are evaluated as if they were the whole site.
    pub without: Option<NodeId>,
    /// Every storage node, and every other node that answered.
    pub nodes: BTreeMap<NodeId, NodeFacts>,
    /// Nodes that a local node does not see up although the answering one or another local one does: (viewer, unseen).
    /// Empty when the views were not asked.
    pub unseen: Vec<(NodeId, NodeId)>,
    /// Local nodes whose own view could not be asked, or that do not see every storage node up; `None` when this reconcile
    /// did not ask.
    pub blind: Option<BTreeSet<NodeId>>,
    /// Of these, the ones that could not be asked.
    pub unasked: BTreeSet<NodeId>,
}

/// One node.
#[expect(clippy::struct_excessive_bools, reason = "each is one fact of a node, read on its own")]
#[derive(Debug, Clone)]
pub struct NodeFacts {
    /// Up, and not within the first seconds after its start.
    pub up: bool,
    /// It started some seconds ago, and is not counted as up yet.
    pub young: bool,
    /// In both success maps, readably.
    pub reporting: bool,
    /// Its workers, where it answered.
    pub workers: Option<Workers>,
    /// Blocks that it needs and could not get, where it answered.
    pub block_errors: Option<u64>,
    /// The errors were read from the node's list, not only from its workers' count.
    pub errors_listed: bool,
    /// Blocks in error that only wait to be deleted.
    pub waiting_deletions: i64,
    /// Whether it has free space for new writes.
    pub room: Room,
    /// How one of its volumes has failed.
    pub disk_fault: Option<DiskFault>,
    /// The values that would reveal a restart between two reconciles.
    pub incarnation: Incarnation,
    /// Failed table-sync calls since its start, where its metrics page could be read.
    pub sync_rpc_errors: Option<i64>,
    /// The writes that it missed, as counted by the local nodes since they started, if all of them report.
    pub missed_writes: Option<i64>,
    /// Its version is older than 2.3.0 and may silently lose block writes.
    pub blind_to_failed_writes: bool,
    /// End of its last complete scrub.
    pub last_scrub: Option<Time>,
}

impl<'a> Facts<'a> {
    /// Summarizes an observation. The error is a stable description of what was not observed.
    pub fn read(
        site: &'a Site,
        garage: &'a GarageView,
        now: Time,
        settings: &Settings,
    ) -> Result<Self, String> {
        let core = garage.core.as_ref().map_err(|e| e.what.clone())?;
        let Some(members) = &site.members else { return Err("the list of GarageNodes".to_owned()) };
        let h = &core.health;
        if h.storage_nodes_up > h.storage_nodes
            || h.partitions_quorum > h.partitions
            || h.partitions_all_ok > h.partitions_quorum
            || h.connected_nodes > h.known_nodes
        {
            return Err("a GetClusterHealth whose fields agree with each other".to_owned());
        }
        if !garage.workers.values().any(Result::is_ok) {
            return Err("ListWorkers of any node".to_owned());
        }
        if !garage.block_errors.values().any(Result::is_ok) {
            return Err("ListBlockErrors of any node".to_owned());
        }

        let garage_nodes: Vec<locality::Member> = members
            .iter()
            .map(|m| locality::Member {
                ids: m.id.into_iter().collect(),
                external: m.external,
                gateway: m.gateway,
            })
            .collect();
        let is_here = |id: &NodeId| site.pods.contains_key(id) || members.iter().any(|it| it.id == Some(*id));
        // F7: without a role in a federation, a node that is not known yet is more likely one of the site's own.
        let knows_members = !members.is_empty() && members.iter().all(|member| member.id.is_some());
        let has_other_sites = (site.site_role != super::SiteRole::Unset || knows_members)
            && locality::runs_elsewhere(core, is_here);
        let place = if site.alone {
            locality::among(&core.layout, &members.iter().filter_map(|member| member.id).collect())
        } else {
            locality::locality(
                &core.layout,
                &locality::Site {
                    name: &site.name,
                    namespace: &site.namespace,
                    uid: &site.uid,
                    has_remote_clusters: site.remote_clusters || has_other_sites,
                    garage_nodes: &garage_nodes,
                },
            )
        };
        let mut facts = Self {
            site,
            garage,
            core,
            now,
            federated: place.federated,
            topology_hash: topology_hash(&core.layout),
            storage: place.all(),
            local: place.local,
            without: None,
            nodes: BTreeMap::new(),
            unseen: Vec::new(),
            blind: None,
            unasked: BTreeSet::new(),
        };
        if let Some(out) = site.serviced.filter(|_| site.is_out && !facts.federated)
            && facts.local.remove(&out)
        {
            facts.storage.remove(&out);
            facts.without = Some(out);
        }
        let answered = garage.workers.keys().chain(garage.block_errors.keys()).copied();
        let ids: BTreeSet<NodeId> = facts.storage.iter().copied().chain(answered).collect();
        let writers = facts.local.iter().copied().filter(|writer| evaluate::is_up(core, *writer));
        let missed = evaluate::missed_writes(garage, writers);
        for id in ids {
            let mut node = facts.read_node(id, settings);
            let reported = missed.as_ref().filter(|_| facts.local.contains(&id));
            node.missed_writes = reported.map(|missed| missed.get(&id).copied().unwrap_or(0));
            facts.nodes.insert(id, node);
        }
        facts.read_views();
        Ok(facts)
    }

    fn read_node(&self, id: NodeId, settings: &Settings) -> NodeFacts {
        let state = self.core.nodes.get(&id);
        let pod = self.site.pods.get(&id);
        // For a few seconds after a start, "up" may refer to the previous process's dead connection. A start time in the
        // future came from a clock that has since been corrected, and is ignored.
        let young = pod.and_then(|p| p.started_at).is_some_and(|t| {
            (-CLOCKS_DIFFER..settings.timings.settled_start).contains(&self.now.seconds_since(t))
        });
        let up = state.is_some_and(|s| s.is_up) && !young;
        let raw = self.garage.workers.get(&id).and_then(|r| r.as_ref().ok());
        let mut workers = raw.and_then(|list| Workers::read(list));
        // P57: the workers are idle although the queue may hold checks that should have run.
        if let Some(resync) = workers
            .as_mut()
            .map(|it| &mut it.resync)
            .filter(|it| it.queue != Some(0) && self.garage.disks.hidden_until.contains_key(&id))
        {
            resync.idle = resync.idle.and(Some(false));
        }
        let in_error = self.garage.block_errors.get(&id).and_then(|r| r.as_ref().ok());
        let block_errors = in_error.map(|errors| errors.missing);
        let total = |p: Option<Partition>| p.map(|p| i64::try_from(p.total).unwrap_or(i64::MAX));
        // The values of a node that is down are from its last gossip message.
        let fresh = state.filter(|_| up);
        NodeFacts {
            up,
            young,
            reporting: workers.is_some() && block_errors.is_some(),
            block_errors,
            errors_listed: in_error.is_some_and(|errors| errors.listed),
            waiting_deletions: in_error
                .map_or(0, |errors| i64::try_from(errors.deletions).unwrap_or(i64::MAX)),
            disk_fault: self.garage.disks.fault(id),
            room: fresh.map_or(Room::Unknown(Disk::Data), evaluate::room),
            incarnation: Incarnation {
                pod_uid: pod.map(|p| p.uid.clone()),
                restart_count: pod.map(|p| p.restarts),
                highest_worker_id: workers.as_ref().map(|w| w.highest_id),
                data_total: total(fresh.and_then(|s| s.data_partition)),
                metadata_total: total(fresh.and_then(|s| s.metadata_partition)),
                // Every role stores buckets and keys. If as many gateways are down as there are storage nodes, every node's
                // sync of those tables loses its quorum.
                sync_errors: workers
                    .as_ref()
                    .and_then(|w| w.tables.as_ref())
                    .filter(|_| 2 * self.storage.len() > self.core.layout.roles.len())
                    .map(Tables::all_errors),
            },
            // With a member out of service some calls fail in every reconcile.
            sync_rpc_errors: self
                .garage
                .sync_rpc_errors
                .get(&id)
                .filter(|_| self.without.is_none())
                .map(|n| i64::try_from(*n).unwrap_or(i64::MAX)),
            missed_writes: None,
            blind_to_failed_writes: state
                .is_some_and(|s| !evaluate::notices_failed_writes(s.version.as_deref())),
            last_scrub: raw.and_then(|list| databases::last_scrub(list)),
            workers,
        }
    }

    /// Reads which peers each local node sees.
    fn read_views(&mut self) {
        let Some(views) = &self.garage.peer_views else { return };
        let mut blind = BTreeSet::new();
        let mut broken = Vec::new();
        for viewer in &self.local {
            let Some(Ok(view)) = views.get(viewer) else {
                blind.insert(*viewer);
                self.unasked.insert(*viewer);
                continue;
            };
            let unseen: Vec<NodeId> =
                self.storage.iter().filter(|id| !view.up.contains(id)).copied().collect();
            if !unseen.is_empty() || !self.is_whole(&view.health) {
                blind.insert(*viewer);
            }
            // A node that all peers see as down is not a broken link. The responding node may itself be one end of a broken
            // link.
            let seen =
                |id: &NodeId| self.up(*id) || views.values().flatten().any(|view| view.up.contains(id));
            broken.extend(unseen.into_iter().filter(seen).map(|id| (*viewer, id)));
        }
        self.unseen = broken;
        self.blind = Some(blind);
    }

    /// A node's facts.
    pub(crate) fn node(&self, id: NodeId) -> Option<&NodeFacts> {
        self.nodes.get(&id)
    }

    /// Whether it is up.
    pub fn up(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|n| n.up)
    }

    /// Whether it responded directly in this reconcile, regardless of which peers see it up.
    pub(crate) fn answers(&self, id: NodeId) -> bool {
        self.garage.peer_views.as_ref().is_some_and(|views| matches!(views.get(&id), Some(Ok(_))))
    }

    /// Whether it reports.
    pub(crate) fn reporting(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|n| n.reporting)
    }

    /// Its workers, where it reports.
    pub(crate) fn workers(&self, id: NodeId) -> Option<&Workers> {
        self.node(id).filter(|n| n.reporting).and_then(|n| n.workers.as_ref())
    }

    /// Storage nodes of other sites.
    pub(crate) fn remote(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.storage.difference(&self.local).copied()
    }

    /// The nodes that a sync on `node` may have missed in this reconcile, including `node` if it was not fully observed.
    /// `None` if no node was missed.
    pub(crate) fn missed_by(&self, node: NodeId) -> Option<BTreeSet<NodeId>> {
        let mut missed: BTreeSet<NodeId> = self
            .storage
            .iter()
            .copied()
            .filter(|id| !self.up(*id) || (*id != node && !self.reporting(*id)))
            .collect();
        for (viewer, unseen) in &self.unseen {
            missed.insert(*viewer);
            missed.insert(*unseen);
        }
        let whole = self.is_whole(&self.core.health);
        // A node could not be queried, or the counts contradict the list, so it is unknown which node was missed.
        let blind = self.blind.as_ref().is_none_or(|blind| !blind.is_empty());
        if missed.is_empty() && (blind || !whole) {
            missed.clone_from(&self.storage);
            missed.remove(&node);
        }
        (!missed.is_empty()).then_some(missed)
    }

    /// Whether all evaluated nodes are up, according to one node's counts. Garage also counts the member that is out of
    /// service, and without it no partition has all its nodes.
    pub(crate) fn is_whole(&self, health: &Health) -> bool {
        match self.without {
            None => {
                health.storage_nodes_up >= health.storage_nodes
                    && health.partitions_all_ok >= health.partitions
            }
            Some(_) => {
                health.storage_nodes_up + 1 >= health.storage_nodes
                    && health.partitions_quorum >= health.partitions
            }
        }
    }

    /// The member that is out of service, if the write quorum needs it, as with factor 2. Garage syncs tables with that
    /// quorum, so every sync among the others then ends with an error.
    pub(crate) fn quorum_needs(&self) -> Option<NodeId> {
        let health = &self.core.health;
        let others = || self.storage.iter().all(|id| self.up(*id));
        self.without.filter(|_| health.partitions_quorum < health.partitions && others())
    }

    /// Blocks in error on local nodes.
    pub(crate) fn local_block_errors(&self) -> Lacking {
        evaluate::lacking(self.local.iter().filter_map(|id| self.garage.block_errors.get(id)?.as_ref().ok()))
    }

    /// Names the peer with which most of a node's table syncs have failed since it started. Empty if unknown.
    pub(crate) fn failed_with(&self, node: NodeId) -> String {
        let peer = self.garage.sync_rpc_peers.get(&node);
        peer.map_or_default(|peer| format!(", most with node {}", peer.short()))
    }

    /// The seconds after which a missing block is reported, counted from the arrival of its reference on a local node.
    pub(crate) fn quiet_period(&self, timings: &Timings) -> i64 {
        let spec = self.site.rpc_timeout.map_or(timings.rpc_timeout, seconds_up);
        let own = |id| self.garage.rpc_timeouts.get(id).map_or(spec, |timeout| seconds_up(*timeout));
        timings.quiet_period(self.local.iter().map(own).max().unwrap_or(spec))
    }

    /// Whether status, layout and history report the same version.
    pub(crate) fn snapshots_agree(&self) -> bool {
        let version = self.core.layout.version;
        self.core.status_layout_version == version && self.core.history.current == version
    }

    /// Whether this site follows another's layout.
    pub(crate) fn follower(&self) -> bool {
        self.site.site_role == SiteRole::Follower
    }
}

fn seconds_up(timeout: Duration) -> i64 {
    let whole = i64::try_from(timeout.as_secs()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4);
    whole + i64::from(timeout.subsec_nanos() > 0)
}
