//! A site of four nodes whose layout travels by gossip, with a member that hands over its data slowly.

use holdfast_crds::operations::removal::fit::Disk;

use super::super::*;
use crate::act::{Kind, Target};
use crate::observe::{Database, Role, TableSizes, Worker, WorkerState};
use crate::operations::proof::REPAIRED_TABLES;
use crate::testing::fixtures::faults::Fault;
use crate::testing::fixtures::layout::Garage;

pub(crate) fn id(byte: u8) -> NodeId {
    NodeId::from_bytes([byte; 32])
}

pub(crate) const REST: [u8; 3] = [0x11, 0x22, 0x33];
pub(crate) const LEAVING: u8 = 0x0f;
pub(crate) const HEIR: u8 = 0x44;
/// Seconds that a proof takes.
const PROOF: i64 = 800;

pub(crate) fn at(second: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + second).unwrap())
}

pub(crate) fn waiting(node_id: NodeId, since: Time) -> Removal {
    Removal {
        member: "fast/kn-4".to_owned(),
        garage_node: "kn-4".to_owned(),
        node_id: Some(node_id),
        pod_uid: None,
        phase: Phase::Waiting,
        since,
        layout_version: None,
        skipped_at: None,
        emptied_at: None,
        proof_after: None,
        remaining: None,
        last_progress_at: None,
        unsynced_receivers: BTreeMap::new(),
        unclean_stop_at: None,
        reads_content: false,
    }
}

pub(crate) fn write(name: &str) -> Action {
    Action::Delete { target: Target::namespaced(Kind::Pod, "n", name), uid: String::new(), dry_run: false }
}

/// Facts in which nothing in Kubernetes is in the way. `runs` and `recorded` say what is left of the member.
pub(crate) fn facts<'a>(
    view: &'a GarageView,
    timings: &'a Timings,
    now: Time,
    runs: bool,
    recorded: bool,
) -> Facts<'a> {
    let disk = Disk { stored: 1 << 30, available: 1 << 40, total: 1 << 41 };
    Facts {
        now,
        timings,
        garage: view,
        requested: true,
        acknowledged: None,
        allowed: Ok(()),
        idle: Ok(()),
        free: Ok(()),
        spares_a_dead_node: Ok(()),
        factor: 3,
        min_zones: None,
        machines: std::collections::BTreeMap::new(),
        disks: view.core.iter().flat_map(|core| core.nodes.keys()).map(|id| (*id, disk)).collect(),
        others: BTreeSet::new(),
        suspects: BTreeSet::new(),
        database: None,
        unsynced: BTreeMap::new(),
        processes: BTreeMap::new(),
        reads_content: false,
        content: None,
        proof: Proof::default(),
        heir: None,
        member: Member {
            is_last_endpoint: false,
            has_clients: false,
            retain: Vec::new(),
            disconnect: None,
            stop: runs.then(|| write("stop")).into_iter().collect(),
            stopped: if runs { Err("it runs".to_owned()) } else { Ok(()) },
            cleanup: Ok(recorded.then(|| write("records")).into_iter().collect()),
        },
    }
}

pub(crate) fn is_write(action: &Action, name: &str) -> bool {
    *action == write(name)
}

#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)]
pub(crate) struct World {
    pub now: i64,
    pub garage: Garage,
    pub timings: Timings,
    pub stored: Option<Removal>,
    pub condition: Option<Condition>,
    pub requested: bool,
    pub acknowledged: Option<NodeId>,
    /// The rows and the queued blocks of the member.
    pub rows: u64,
    pub queue: u64,
    /// When its blocks are due.
    pub blocks_due: Option<i64>,
    /// Whether a proof ever ends.
    pub provable: bool,
    pub runs: bool,
    pub recorded: bool,
    pub heir: Option<heir::Heir>,
}

impl World {
    pub(crate) fn new() -> Self {
        let role = Role { zone: "z".to_owned(), capacity: Some(1 << 30), tags: Vec::new() };
        let all: Vec<NodeId> = REST.into_iter().chain([LEAVING]).map(id).collect();
        let mut garage = Garage::settled(7, &all.iter().map(|id| (*id, role.clone())).collect(), &all);
        garage.gossip_every = 2;
        Self {
            now: 0,
            garage,
            timings: Timings::default(),
            stored: Some(waiting(id(LEAVING), at(0))),
            condition: None,
            requested: true,
            acknowledged: None,
            rows: 40,
            queue: 0,
            blocks_due: None,
            provable: true,
            runs: true,
            recorded: true,
            heir: None,
        }
    }

    /// A fifth node runs without a role, and is to take over.
    pub(crate) fn with_heir() -> Self {
        let role = Role { zone: "z".to_owned(), capacity: Some(1 << 30), tags: Vec::new() };
        let mut world = Self { heir: Some(heir::Heir { id: Some(id(HEIR)), role: Ok(role) }), ..Self::new() };
        world.garage.start_empty(id(HEIR));
        world.garage.exchange(id(HEIR), id(LEAVING));
        world
    }

    /// The member is dead, and its loss is acknowledged.
    pub(crate) fn lost() -> Self {
        let mut world = Self { acknowledged: Some(id(LEAVING)), ..Self::new() };
        world.garage.up.remove(&id(LEAVING));
        world
    }

    pub(crate) fn phase(&self) -> Option<Phase> {
        self.stored.as_ref().map(|removal| removal.phase)
    }

    pub(crate) fn reason(&self) -> Reason {
        self.condition.as_ref().unwrap().reason
    }

    pub(crate) fn view(&self) -> GarageView {
        let order: Vec<NodeId> = REST.into_iter().chain([LEAVING, HEIR]).map(id).collect();
        let mut view = self.garage.view(&order, None);
        if self.garage.up.contains(&id(LEAVING)) {
            let tables = REPAIRED_TABLES
                .iter()
                .flat_map(|table| ["Merkle", "sync", "queue"].map(|kind| (format!("{table} {kind}"), 0)));
            let workers = tables.chain([("Block resync worker #1".to_owned(), self.queue)]).zip(1..).map(
                |((name, queue), id)| Worker {
                    id,
                    name: name.into(),
                    state: WorkerState::Idle,
                    errors: 0,
                    consecutive_errors: 0,
                    last_error_secs_ago: None,
                    last_error: None,
                    progress: None,
                    queue_length: Some(queue),
                    persistent_errors: Some(0),
                    freeform: Vec::new(),
                },
            );
            view.workers.insert(id(LEAVING), Ok(workers.collect()));
            let sizes = TableSizes { buckets: 0, objects: 0, block_refs: self.rows, blocks: 40 };
            view.databases.insert(id(LEAVING), Database { engine: None, sizes });
        }
        view
    }

    pub(crate) fn facts<'a>(&'a self, view: &'a GarageView) -> Facts<'a> {
        let started = self.stored.as_ref().and_then(|removal| removal.proof_after);
        let ended = started.filter(|started| self.provable && at(self.now).seconds_since(*started) >= PROOF);
        Facts {
            requested: self.requested,
            acknowledged: self.acknowledged,
            others: REST.map(id).into_iter().chain(self.heir.as_ref().and_then(|it| it.id)).collect(),
            heir: self.heir.clone(),
            proof: Proof {
                verified: ended.map(|at| (LayoutVersion(self.garage.newest().version), at)),
                is_stuck: false,
            },
            ..facts(view, &self.timings, at(self.now), self.runs, self.recorded)
        }
    }

    /// What the next reconciliation decides after `change` was made to what it sees.
    pub(crate) fn decide(&self, change: impl FnOnce(&mut GarageView)) -> RemovalStep {
        let mut view = self.view();
        change(&mut view);
        step(&self.facts(&view), self.stored.as_ref().unwrap())
    }

    /// Twenty seconds and one reconciliation, in which each write or call may fail.
    pub(crate) fn turn(&mut self) {
        self.now += 20;
        self.garage.tick();
        // Garage does not list a staged role that the node has already, which a late call leaves.
        self.garage.everywhere(|known| {
            known.staged.retain(|it| it.role.is_none() || known.roles.get(&it.id) != it.role.as_ref());
        });
        self.garage.crashed = false;
        self.hand_over();
        if self.phase().is_none_or(|phase| matches!(phase, Phase::Removed | Phase::Withdrawn)) {
            return;
        }
        let step = self.decide(|_| ());
        if step.removal != self.stored {
            let fault = self.garage.faults.next("status");
            if !matches!(fault, Some(Fault::Before | Fault::Late)) {
                (self.stored, self.condition) = (step.removal, step.condition.clone());
            }
            if fault.is_some() {
                return;
            }
        }
        self.condition = step.condition;
        for action in &step.actions {
            if !self.perform(action) {
                break;
            }
        }
    }

    fn hand_over(&mut self) {
        let known = &self.garage.nodes[&id(LEAVING)];
        if !self.garage.up.contains(&id(LEAVING))
            || known.roles.get(&id(LEAVING)).is_some_and(Role::is_storage)
            || known.trackers.is_some()
        {
            return;
        }
        if self.rows > 0 {
            (self.rows, self.queue, self.blocks_due) =
                (self.rows - 10, self.queue + 10, Some(self.now + 610));
        } else if self.blocks_due.is_some_and(|due| due <= self.now) {
            self.queue = 0;
        }
    }

    fn perform(&mut self, action: &Action) -> bool {
        if !matches!(action, Action::Delete { .. }) {
            return self.garage.perform(action).executed();
        }
        let is_up = self.garage.up.contains(&id(LEAVING));
        assert!(
            !is_up || self.rows + self.queue == 0,
            "stopped with {} rows and {} blocks",
            self.rows,
            self.queue
        );
        let proving = at(self.now).seconds_since(self.stored.as_ref().unwrap().proof_after.unwrap());
        assert!(self.provable && proving >= PROOF, "stopped without a proof");
        let fault = self.garage.faults.next("Kubernetes");
        if !matches!(fault, Some(Fault::Before | Fault::Late)) {
            if is_write(action, "stop") {
                self.runs = false;
                self.garage.up.remove(&id(LEAVING));
            } else {
                assert!(!self.runs, "its records went while it ran");
                self.recorded = false;
            }
        }
        fault.is_none()
    }

    pub(crate) fn run_to(&mut self, phase: Phase) {
        for _ in 0..300 {
            if self.phase() == Some(phase) {
                return;
            }
            self.turn();
        }
        panic!("{phase:?} was not reached: {:?}", self.condition);
    }

    pub(crate) fn turns(&mut self, turns: usize) {
        (0..turns).for_each(|_| self.turn());
    }
}
