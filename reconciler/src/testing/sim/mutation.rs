//! Seeded bugs: each corrupts what the step sees, waits or returns, and each must be caught.

use std::collections::BTreeMap;

use holdfast_crds::reports::status::{Phase, Redundancy};

use super::world::{World, time};
use crate::act::{Action, RepairKind};
use crate::observe::{GarageView, WorkerState};
use crate::operations::proof::{ProofDecision, Settings, Site};

/// A bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// No bug: the real operator.
    None,
    /// True as soon as the blocks round is done (no quiet period).
    NoQuietPeriod,
    /// The nodes' own views are taken as whole.
    TrustOneView,
    /// Restarts between two reconciles are ignored.
    ForgetRestarts,
    /// Full disks are ignored.
    IgnoreRoom,
    /// Another file system under a node is ignored.
    IgnoreFileSystems,
    /// A missed peer needs no recheck.
    NoRecheck,
    /// Blocks turns begin without tables turns.
    BlocksFirst,
    /// A completed node that goes down keeps its completion.
    KeepCompletion,
    /// The launch goes out although the status write failed.
    LaunchWithoutWrite,
    /// Launches are not counted.
    UncountedLaunch,
    /// Remote nodes are taken for local ones.
    RepairRemote,
    /// Another blocks repair that runs does not matter.
    OverlapRepairs,
    /// Block errors and `persistentErrors` are ignored.
    IgnoreBlockErrors,
    /// The deferred worker and due entries of the resync queue are ignored.
    IgnoreResync,
    /// Preconditions do not pause.
    IgnorePreconditions,
    /// A node that is down counts as up.
    BelieveDown,
    /// True is not taken back when block errors appear, and the step forgets what it started from.
    RollBack,
    /// An unwatched full disk of an old release is forgotten.
    ForgetUnscrubbed,
    /// Writes that a node missed are ignored.
    IgnoreMissedWrites,
    /// Merkle queues are ignored.
    IgnoreHashing,
    /// Errors of the sync workers are ignored.
    IgnoreSyncErrors,
    /// A repair is launched at first sight.
    RepairUnasked,
    /// A reconcile writes over what another one wrote meanwhile.
    WriteOverFresh,
    /// The time of the last observation is written in every reconcile.
    WriteAlways,
    /// The step reads its own clock.
    OwnClock,
    /// Every reconcile restarts the quiet period.
    EndlessQuietPeriod,
    /// The record of the databases follows whatever the nodes report.
    ForgetDatabases,
}

/// Free space of a disk that is almost empty. A half-full one would stop the proof as a sign of lost metadata, and hide the bug.
const fn nearly_all(total: u64) -> u64 {
    total - total / 200
}

impl Mutation {
    /// All bugs.
    #[cfg(test)]
    pub(crate) const ALL: [Self; 27] = [
        Self::NoQuietPeriod,
        Self::TrustOneView,
        Self::ForgetRestarts,
        Self::IgnoreRoom,
        Self::IgnoreFileSystems,
        Self::NoRecheck,
        Self::BlocksFirst,
        Self::KeepCompletion,
        Self::LaunchWithoutWrite,
        Self::UncountedLaunch,
        Self::RepairRemote,
        Self::OverlapRepairs,
        Self::IgnoreBlockErrors,
        Self::IgnoreResync,
        Self::IgnorePreconditions,
        Self::BelieveDown,
        Self::RollBack,
        Self::ForgetUnscrubbed,
        Self::IgnoreMissedWrites,
        Self::IgnoreHashing,
        Self::IgnoreSyncErrors,
        Self::RepairUnasked,
        Self::WriteOverFresh,
        Self::WriteAlways,
        Self::OwnClock,
        Self::EndlessQuietPeriod,
        Self::ForgetDatabases,
    ];

    pub(super) fn settings(self, settings: &Settings) -> Settings {
        let mut out = settings.clone();
        if self == Self::NoQuietPeriod {
            out.timings.quiet_min = 0;
            out.timings.quiet_margin = -1_000_000;
        }
        out
    }

    /// What the bug does not see.
    pub(super) fn blind(self, view: &mut GarageView, site: &mut Site) {
        match self {
            Self::TrustOneView => {
                if let (Some(views), Ok(core)) = (&mut view.peer_views, &view.core) {
                    let up = core.nodes.iter().filter(|(_, n)| n.is_up).map(|(id, _)| *id).collect();
                    let whole = crate::observe::PeerView {
                        health: core.health.clone(),
                        up,
                        heard: std::collections::BTreeMap::new(),
                    };
                    for v in views.values_mut() {
                        *v = Ok(whole.clone());
                    }
                }
                view.sync_rpc_errors.clear();
            }
            Self::ForgetRestarts => {
                for pod in site.pods.values_mut() {
                    "pod".clone_into(&mut pod.uid);
                    pod.restarts = 0;
                    pod.started_at = None;
                }
            }
            Self::IgnoreRoom | Self::ForgetUnscrubbed => {
                if let Ok(core) = &mut view.core {
                    for p in core.nodes.values_mut() {
                        for p in [&mut p.data_partition, &mut p.metadata_partition].into_iter().flatten() {
                            if self == Self::IgnoreRoom {
                                p.available = nearly_all(p.total);
                            }
                        }
                        if self == Self::ForgetUnscrubbed {
                            p.version = Some("2.5.0".to_owned());
                        }
                    }
                }
            }
            Self::IgnoreFileSystems => {
                if let Ok(core) = &mut view.core {
                    for p in core.nodes.values_mut() {
                        if let Some(p) = &mut p.data_partition {
                            p.available = if p.available < 10_000 { 0 } else { nearly_all(1 << 40) };
                            p.total = 1 << 40;
                        }
                    }
                }
            }
            Self::IgnoreBlockErrors => {
                for errors in view.block_errors.values_mut().flatten() {
                    *errors = [].into_iter().collect();
                }
                for w in view.workers.values_mut().flatten().flatten() {
                    w.persistent_errors = w.persistent_errors.map(|_| 0);
                }
            }
            Self::IgnoreResync => {
                for w in view.workers.values_mut().flatten().flatten() {
                    if w.name.starts_with("Block resync") {
                        w.state = WorkerState::Idle;
                        w.queue_length = w.queue_length.map(|_| 0);
                        w.persistent_errors = w.persistent_errors.map(|_| 0);
                    }
                }
                for errors in view.block_errors.values_mut().flatten() {
                    *errors = [].into_iter().collect();
                }
            }
            Self::IgnoreMissedWrites => view.missed_writes.clear(),
            Self::IgnoreHashing => {
                for w in view.workers.values_mut().flatten().flatten() {
                    if w.name.ends_with(" Merkle") {
                        w.queue_length = Some(0);
                    }
                }
            }
            Self::IgnoreSyncErrors => {
                for w in view.workers.values_mut().flatten().flatten() {
                    w.errors = 0;
                }
            }
            Self::OverlapRepairs => {
                for w in view.workers.values_mut().flatten().flatten() {
                    if w.name == "Block repair worker" && w.state == WorkerState::Busy {
                        w.state = WorkerState::Done;
                    }
                }
            }
            Self::IgnorePreconditions => {
                site.busy = None;
                if let Ok(core) = &mut view.core {
                    core.layout.staged_parameters = None;
                    core.history.versions.truncate(1);
                    core.history.trackers = None;
                }
            }
            Self::BelieveDown => {
                if let Ok(core) = &mut view.core {
                    for n in core.nodes.values_mut() {
                        n.is_up = true;
                    }
                    core.health.storage_nodes_up = core.health.storage_nodes;
                    core.health.partitions_quorum = core.health.partitions;
                    core.health.partitions_all_ok = core.health.partitions;
                }
                let ids: std::collections::BTreeSet<_> = match &view.core {
                    Ok(core) => core.nodes.keys().copied().collect(),
                    Err(_) => return,
                };
                for v in view.peer_views.iter_mut().flat_map(BTreeMap::values_mut).flatten() {
                    v.up.clone_from(&ids);
                    v.health.storage_nodes_up = v.health.storage_nodes;
                    v.health.partitions_all_ok = v.health.partitions;
                }
                for pod in site.pods.values_mut() {
                    "pod".clone_into(&mut pod.uid);
                    pod.restarts = 0;
                }
            }
            Self::RepairRemote => {
                site.remote_clusters = false;
                "uid-here".clone_into(&mut site.uid);
                if let Ok(core) = &mut view.core {
                    for role in core.layout.roles.values_mut() {
                        role.tags = vec!["cluster-uid:uid-here".to_owned()];
                    }
                }
            }
            _ => {}
        }
    }

    /// What the bug returns.
    pub(super) fn corrupt(self, step: &mut ProofDecision, previous: Option<&Redundancy>, world: &World) {
        if let (Self::ForgetDatabases, Some(redundancy)) = (self, &mut step.redundancy) {
            redundancy.databases.clear();
        }
        let Some(v) = step.redundancy.as_mut().and_then(|r| r.verification.as_mut()) else { return };
        let before = previous.and_then(|r| r.verification.as_ref());
        match self {
            Self::NoRecheck => {
                if let Some(e) = &mut v.evidence {
                    e.tables_recheck_node_ids.clear();
                    e.peer_down_seen = None;
                }
            }
            Self::BlocksFirst => {
                let local = world.garage.nodes.iter().filter(|n| n.storage && !n.remote).map(|n| n.id);
                if let Some(e) = &mut v.evidence {
                    e.tables_done_node_ids = local.collect();
                    e.tables_recheck_node_ids.clear();
                }
            }
            Self::KeepCompletion => {
                if let (Some(before), true) = (before, v.phase != Phase::Pending && v.phase != Phase::Idle)
                    && before.started_at == v.started_at
                {
                    v.completed_node_ids.extend(before.completed_node_ids.iter().copied());
                    let kept = v.completed_node_ids.clone();
                    let tables = before.evidence.as_ref().map(|e| e.tables_done_node_ids.clone());
                    if let Some(e) = &mut v.evidence {
                        e.tables_recheck_node_ids.clear();
                        e.tables_done_node_ids.extend(tables.unwrap_or_default());
                    }
                    if let Some(r) = &mut step.redundancy {
                        r.deferred_nodes.retain(|d| !kept.contains(&d.node_id));
                    }
                }
            }
            Self::UncountedLaunch => {
                if let Some(e) = &mut v.evidence {
                    e.launches = e.launches.map(|n| n.min(1));
                }
            }
            Self::EndlessQuietPeriod => {
                if let Some(e) = &mut v.evidence {
                    e.quiet_since = e.quiet_since.map(|_| time(world.garage.now));
                }
            }
            Self::RepairUnasked if v.phase == Phase::Idle => {
                let node = world.garage.nodes[0].id;
                step.actions.push(Action::LaunchRepair { node, kind: RepairKind::Tables });
            }
            Self::WriteAlways => {
                if let Some(r) = &mut step.redundancy {
                    r.progress_observed_at = Some(time(world.garage.now));
                }
            }
            Self::RollBack => {
                if v.phase == Phase::Idle
                    && let Some(before) = before
                    && before.phase == Phase::Verified
                    && before.topology_hash == v.topology_hash
                {
                    *v = before.clone();
                    if let Some(c) = &mut step.condition {
                        c.status = holdfast_crds::reports::conditions::ConditionStatus::True;
                    }
                }
            }
            _ => {}
        }
        step.actions.retain(|a| matches!(a, Action::LaunchRepair { .. }));
    }
}
