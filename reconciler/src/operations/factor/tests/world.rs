//! A site as the planner sees it, which tests change between reconciles. Only the status carries anything from one to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::RAISE_FACTOR;
use holdfast_crds::operations::factor::{FactorChange, FactorPhase as Phase};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde_json::json;

use crate::act::{Action, Kind, Target};
use crate::observe::{
    Core, Database, GarageView, Layout, LayoutParameters, NodeState, NotObserved, Partition, PeerView, Role,
    TableSizes, Worker, WorkerState, ZoneRedundancy,
};
use crate::operations::factor::facts::{Facts, Member, Proof};
use crate::operations::factor::{Decision, step};
use crate::operations::proof::Timings;
use crate::operations::rollout::{Copied, Pending, Space};
use crate::site::Incarnation;
use crate::site::members::member::Process;
use crate::testing::fixtures::node;
use crate::testing::sim::answers;

const TABLES: [&str; 7] =
    ["bucket_v2", "key", "object", "version", "block_ref", "multipart_upload", "k2v_item"];

pub(super) struct World {
    pub(super) cluster: GarageCluster,
    pub(super) garage: GarageView,
    pub(super) members: Vec<Member>,
    pub(super) running: Option<i64>,
    pub(super) has_templates: bool,
    pub(super) found_blocks: Option<String>,
    /// What the controller remembers of the tables repairs.
    pub(super) repaired: Option<String>,
    pub(super) proof: Proof,
    pub(super) copies: BTreeMap<String, Copied>,
    pub(super) is_in_ledger: Option<bool>,
    pub(super) now: Time,
}

pub(super) fn id(n: usize) -> NodeId {
    node(u8::try_from(n + 1).unwrap())
}

pub(super) fn role(zone: &str) -> Role {
    Role { zone: zone.to_owned(), capacity: Some(100 << 30), tags: vec!["tag".to_owned()] }
}

fn member(n: usize) -> Member {
    let (name, address) =
        (MemberName::on_claims(&format!("m{n}")).unwrap(), SocketAddr::from(([10, 0, 0, 1], 3901)));
    let incarnation = Incarnation { pod_uid: format!("pod-{n}"), restarts: 0, address: address.ip() };
    let snapshot = Pending {
        pair: name.clone(),
        node: id(n),
        image: String::new(),
        run: Some(format!("run-{n}")),
        cannot_start: false,
        is_suspect: false,
        is_waived: false,
        space: Space::Enough,
    };
    Member {
        name,
        process: Some((id(n), Process { incarnation, id: Some(id(n)), rpc: address, admin: address })),
        hindrance: None,
        restart: None,
        is_closed: false,
        obstacle: None,
        changes_version: false,
        role: Ok(role("of the spec")),
        snapshot: Some(snapshot),
        node: Some(format!("kn-{n}")),
        disk_check: holdfast_crds::storage::start::Report::default(),
    }
}

fn workers() -> Vec<Worker> {
    let names = TABLES
        .iter()
        .flat_map(|table| ["sync", "Merkle", "queue", "GC"].map(|kind| format!("{table} {kind}")));
    let worker = |(name, id): (String, u64)| Worker {
        name: name.into(),
        ..answers::worker(id, "", WorkerState::Idle, 0, Some(0))
    };
    names.zip(1..).map(worker).collect()
}

impl World {
    /// The first `old` of `all` members have roles in layout version 5, and the change is requested.
    pub(super) fn new(from: u8, to: u8, old: usize, all: usize) -> Self {
        let cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site", "namespace": "objects", "annotations": {RAISE_FACTOR: format!("{from}-to-{to}")}},
            "spec": {"replication": {"factor": to}, "storage": {"replicas": 0}},
            "status": {"runningConfig": {"databaseEngine": "lmdb", "replicationFactor": from, "consistencyModes": ["consistent"]}},
        });
        let health = answers::health([all, all], [old, old]);
        let disk = Partition { available: 90 << 30, total: 100 << 30 };
        let state = NodeState { version: None, last_seen_secs_ago: Some(1), ..answers::node(true, disk) };
        let ids = || (0..all).map(id);
        let view =
            PeerView { health: health.clone(), up: ids().collect::<BTreeSet<_>>(), heard: BTreeMap::new() };
        let parameters = LayoutParameters { zone_redundancy: ZoneRedundancy::AtLeast(1) };
        let layout = Layout { parameters, ..answers::layout(0, BTreeMap::new()) };
        let core = answers::core(id(0), health, ids().map(|id| (id, state.clone())).collect(), layout, None);
        let database = |n| {
            let rows = if n < old { 1000 } else { 0 };
            Database {
                engine: None,
                sizes: TableSizes { buckets: 1, objects: rows, block_refs: rows, blocks: rows },
            }
        };
        let garage = GarageView {
            core: Ok(core),
            workers: ids().map(|id| (id, Ok(workers()))).collect(),
            peer_views: Some(ids().map(|id| (id, Ok(view.clone()))).collect()),
            sync_rpc_errors: ids().map(|id| (id, 0)).collect(),
            databases: (0..all).map(|n| (id(n), database(n))).collect(),
            transit: Some(answers::nothing_in_transit()),
            ..GarageView::not_observed(NotObserved { what: String::new() })
        };
        let mut world = Self {
            cluster: serde_json::from_value(cluster).unwrap(),
            garage,
            members: (0..all).map(member).collect(),
            running: Some(from.into()),
            has_templates: true,
            found_blocks: None,
            repaired: None,
            proof: Proof::default(),
            copies: BTreeMap::new(),
            is_in_ledger: None,
            now: Time::new("2030-01-01T00:00:00Z".parse().unwrap()),
        };
        world.set_layout(5, old);
        world
    }

    pub(super) fn core(&mut self) -> &mut Core {
        self.garage.core.as_mut().unwrap()
    }

    pub(super) fn set_layout(&mut self, version: u64, roles: usize) {
        let (core, version) = (self.core(), LayoutVersion(version));
        (core.status_layout_version, core.layout.version) = (version, version);
        core.layout.roles = (0..roles).map(|n| (id(n), role("of the layout"))).collect();
        core.history = answers::history(version, None);
    }

    pub(super) fn worker(&mut self, n: usize, name: &str) -> &mut Worker {
        let workers = self.garage.workers.get_mut(&id(n)).unwrap().as_mut().unwrap();
        workers.iter_mut().find(|worker| worker.name == name).unwrap()
    }

    /// Makes every Pod outdated, or current.
    pub(super) fn outdate(&mut self, is_outdated: bool) {
        for member in &mut self.members {
            let target = Target::namespaced(Kind::Pod, "objects", &member.name.to_string());
            member.restart =
                is_outdated.then(|| Action::Delete { target, uid: String::new(), dry_run: false });
        }
    }

    pub(super) fn withdraw(&mut self, factor: i32) {
        self.cluster.metadata.annotations = None;
        self.cluster.spec.replication.as_mut().unwrap().factor = Some(factor);
    }

    pub(super) fn record(&self) -> &FactorChange {
        self.cluster.factor_change().unwrap()
    }

    /// Reconciles after so many seconds, and stores the record.
    pub(super) fn after(&mut self, seconds: i64) -> Decision {
        self.now = self.now.plus_seconds(seconds);
        let decision = step(&Facts {
            cluster: &self.cluster,
            nodes: Vec::new(),
            garage: &self.garage,
            failed_reads: &crate::observe::FailedReads {
                metrics_pages: [(id(0), crate::garage::Error::Refused)].into(),
                ..Default::default()
            },
            members: Ok(self.members.clone()),
            has_templates: self.has_templates,
            conflict: None,
            running: self.running,
            is_managed: true,
            has_closed_pod: self.members.iter().any(|member| member.is_closed),
            found_blocks: self.found_blocks.clone(),
            repaired: self.repaired.as_deref(),
            has_own_image: true,
            proof: self.proof.clone(),
            copies: &self.copies,
            is_in_ledger: self.is_in_ledger,
            ledger_error: self.is_in_ledger.is_none().then_some(crate::garage::Error::Timeout),
            timings: &Timings::default(),
            now: self.now,
        });
        if decision.actions.iter().any(|action| matches!(action, Action::LaunchRepair { .. })) {
            self.repaired = decision.record.as_ref().and_then(|it| Some(it.evidence.sync.clone()?.baseline));
        }
        let stored = serde_json::from_value(json!(decision.record)).unwrap();
        self.cluster.status.get_or_insert_default().factor_change = stored;
        decision
    }

    /// The phase and the message after so many seconds.
    pub(super) fn says(&mut self, seconds: i64) -> (Phase, String) {
        let message = self.after(seconds).condition.unwrap().message;
        (self.record().phase, message)
    }

    /// Lets everything succeed until this phase is recorded. Returns the phases on the way.
    pub(super) fn reach(&mut self, wanted: Phase) -> Vec<Phase> {
        let mut phases = Vec::new();
        for _ in 0..200 {
            let decision = self.after(10);
            let phase = self.record().phase;
            if phases.last() != Some(&phase) {
                phases.push(phase);
            }
            self.copies.extend(decision.copy.map(|(run, _)| (run, Copied::Made { at: self.now })));
            if phase == Phase::Restarting && !self.record().evidence.is_recovered {
                self.set_layout(0, 0);
            }
            self.members.iter_mut().for_each(|member| member.is_closed = phase.is_closed());
            if phase == wanted {
                return phases;
            }
            self.proof.valid_since = self.record().needed_proof().or(self.proof.valid_since);
            self.is_in_ledger = Some(decision.writes_ledger);
            if phase == Phase::Applying {
                self.set_layout(1, self.members.len());
                self.garage
                    .databases
                    .values_mut()
                    .for_each(|it| (it.sizes.objects, it.sizes.block_refs) = (1000, 1000));
            }
        }
        panic!("{wanted} is not reached: {phases:?}, {:?}", self.after(1).condition);
    }
}
