//! One block on the nodes of a Garage, with the rules by which it is moved and deleted (G59, G75, G76).
//!
//! A site with more blocks only shows more work in its queues, so one block is the hardest case for the operator.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::replace_disk::successor::HANDING_OVER;

use crate::garage::BlockErrors;
use crate::observe::{
    Core, Database, GarageView, Health, NotObserved, Partition, Role, TableSizes, WorkerState,
};
use crate::testing::sim::answers;

/// The ticks after which Garage checks a block that has lost its last reference.
pub(crate) const GRACE: u8 = 3;

pub(crate) fn id(n: usize) -> NodeId {
    NodeId::from_bytes([u8::try_from(n).unwrap() + 1; 32])
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Place {
    #[default]
    Outside,
    Storage,
    /// A gateway, whose successor has its partitions.
    HandingOver,
}

impl Place {
    pub(crate) fn role(self) -> Option<Role> {
        let role = |capacity, tags| Some(Role { zone: "z".to_owned(), capacity, tags });
        match self {
            Self::Outside => None,
            Self::Storage => role(Some(1 << 30), Vec::new()),
            Self::HandingOver => role(None, vec![HANDING_OVER.to_owned()]),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum File {
    #[default]
    Absent,
    /// It is only in the page cache.
    Unsynced,
    Intact,
    /// What a power cut leaves of an unsynced file. Garage counts it as present.
    Empty,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Check {
    #[default]
    None,
    /// It is due once the grace period is over.
    Queued,
    /// It is retried later, and the worker is idle meanwhile.
    Failed,
}

/// What a node's database has about the block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Rows {
    pub has_reference: bool,
    /// A check is queued that fetches the block.
    pub fetches: bool,
    /// The check that hands the block over and deletes it.
    pub check: Check,
    /// The ticks until a block without a reference may be deleted.
    pub grace: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Power {
    #[default]
    On,
    Off,
    /// Its disks are lost.
    Dead,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    pub place: Place,
    /// The current layout version gives it the block's partition.
    pub holds: bool,
    pub power: Power,
    pub file: File,
    pub rows: Rows,
    /// The rows at the start of the last tick and of this one, to which a power cut can return them.
    pub past: [Rows; 2],
    /// What it receives is not written with fsync.
    pub is_volatile: bool,
    /// Its table sync has yet to notice that it has references to send.
    pub syncs_soon: bool,
}

impl Node {
    pub(crate) fn is_up(&self) -> bool {
        self.power == Power::On
    }

    fn receive_reference(&mut self) {
        if !self.rows.has_reference {
            (self.rows.has_reference, self.rows.fetches) = (true, self.file == File::Absent);
        }
        if !self.is_volatile {
            self.past = [self.rows; 2];
        }
    }

    fn receive_file(&mut self) {
        self.file = if self.is_volatile { File::Unsynced } else { File::Intact };
    }

    pub(crate) fn has_copy(&self) -> bool {
        matches!(self.file, File::Unsynced | File::Intact)
    }
}

/// What Garage does by itself, at any speed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Work {
    Settles,
    SendsReference(usize),
    Checks(usize),
    Fetches(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Garage {
    pub nodes: Vec<Node>,
    pub version: u64,
    /// The version before is still live.
    pub is_draining: bool,
}

impl Garage {
    /// The first `factor` nodes have the block, and the first `members` have a role.
    pub(crate) fn new(factor: usize, members: usize, count: usize) -> Self {
        let node = |n: usize| {
            let rows = Rows { has_reference: n < factor, ..Rows::default() };
            Node {
                place: if n < members { Place::Storage } else { Place::Outside },
                holds: n < factor,
                file: if n < factor { File::Intact } else { File::Absent },
                rows,
                past: [rows; 2],
                ..Node::default()
            }
        };
        Self { nodes: (0..count).map(node).collect(), version: 1, is_draining: false }
    }

    pub(crate) fn indices(&self, test: impl Fn(&Node) -> bool) -> Vec<usize> {
        (0..self.nodes.len()).filter(|n| test(&self.nodes[*n])).collect()
    }

    pub(crate) fn work(&self) -> impl Iterator<Item = Work> + use<> {
        let of = |n| [Work::SendsReference(n), Work::Checks(n), Work::Fetches(n)];
        [Work::Settles].into_iter().chain((0..self.nodes.len()).flat_map(of))
    }

    /// Does the work if it is pending and possible.
    pub(crate) fn perform(&mut self, work: Work) {
        let holders = self.indices(|it| it.holds);
        let are_up = holders.iter().all(|n| self.nodes[*n].is_up());
        match work {
            // A dead node is skipped.
            Work::Settles if self.is_draining && self.nodes.iter().all(|it| it.power != Power::Off) => {
                self.is_draining = false;
                let is_known = self.nodes.iter().any(|it| it.rows.has_reference);
                for node in self.nodes.iter_mut().filter(|it| it.is_up()) {
                    node.syncs_soon = node.rows.has_reference && !node.holds;
                    if node.holds && is_known {
                        node.receive_reference();
                    }
                }
            }
            Work::SendsReference(n) if self.has_reference_to_send(n) && are_up => {
                for holder in &holders {
                    self.nodes[*holder].receive_reference();
                }
                self.nodes[n].syncs_soon = false;
                self.nodes[n].rows = Rows { check: Check::Queued, grace: GRACE, ..Rows::default() };
            }
            Work::Checks(n) if self.nodes[n].is_up() => self.check(n, &holders, are_up),
            Work::Fetches(n) if self.nodes[n].is_up() && self.nodes[n].rows.fetches => {
                let is_offered = self.nodes.iter().any(|it| it.is_up() && it.has_copy());
                let node = &mut self.nodes[n];
                let needs = node.holds && node.rows.has_reference && node.file == File::Absent;
                if needs && is_offered {
                    node.receive_file();
                }
                node.rows.fetches = needs && !is_offered;
            }
            _ => {}
        }
    }

    fn has_reference_to_send(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        node.is_up() && node.rows.has_reference && !node.holds && !self.is_draining
    }

    /// G75: the node deletes a block that it does not reference, and first sends it to each current holder that has the reference
    /// and no file.
    fn check(&mut self, n: usize, holders: &[usize], are_up: bool) {
        let Node { rows, file, .. } = self.nodes[n];
        if rows.check == Check::None || rows.grace > 0 {
            return;
        }
        if !rows.has_reference && file != File::Absent {
            if !are_up {
                self.nodes[n].rows.check = Check::Failed;
                return;
            }
            for holder in holders.iter().filter(|holder| **holder != n) {
                let holder = &mut self.nodes[*holder];
                if holder.rows.has_reference && holder.file == File::Absent && file != File::Empty {
                    holder.receive_file();
                }
            }
            self.nodes[n].file = File::Absent;
        }
        self.nodes[n].rows.check = Check::None;
    }

    /// A blocks repair on every storage node, which makes a check of each file and each reference due.
    pub(crate) fn repair(&mut self) {
        for node in self.nodes.iter_mut().filter(|it| it.is_up() && it.place == Place::Storage) {
            node.rows.fetches |= node.rows.has_reference && node.file == File::Absent;
            if !node.rows.has_reference && node.file != File::Absent && node.rows.grace == 0 {
                node.rows.check = Check::Queued;
            }
        }
    }

    pub(crate) fn clear_queue(&mut self, n: usize) {
        let rows = &mut self.nodes[n].rows;
        (rows.check, rows.fetches) = (Check::None, false);
    }

    pub(crate) fn tick(&mut self) {
        for node in &mut self.nodes {
            node.past = if node.is_up() { [node.past[1], node.rows] } else { [node.rows; 2] };
            for rows in node.past.iter_mut().chain([&mut node.rows]) {
                rows.grace = rows.grace.saturating_sub(1);
            }
            node.syncs_soon = false;
            if node.file == File::Unsynced {
                node.file = File::Intact;
            }
        }
    }

    /// Stops a node. With `past`, it loses power, and its database returns to that state.
    pub(crate) fn stop(&mut self, n: usize, past: Option<usize>) {
        let node = &mut self.nodes[n];
        node.power = Power::Off;
        node.rows = past.map_or(node.rows, |past| node.past[past]);
        node.past = [node.rows; 2];
        if node.file == File::Unsynced {
            node.file = if past.is_some() { File::Empty } else { File::Intact };
        }
    }

    pub(crate) fn core(&self, factor: usize, version: &str) -> Core {
        let roles = self.nodes.iter().enumerate().filter_map(|(n, it)| Some((id(n), it.place.role()?)));
        let state = |(n, node): (usize, &Node)| {
            let mut state = answers::node(node.is_up(), Partition { available: 1 << 31, total: 1 << 31 });
            state.version = Some(version.to_owned());
            (id(n), state)
        };
        let storage = self.indices(|it| it.place == Place::Storage);
        let up = storage.iter().filter(|n| self.nodes[**n].is_up()).count();
        let health = Health {
            partitions_quorum: if storage.len() - up <= (factor - 1) / 2 { 256 } else { 0 },
            ..answers::health([up, storage.len()], [up, storage.len()])
        };
        let (nodes, layout) = (
            self.nodes.iter().enumerate().map(state).collect(),
            answers::layout(self.version, roles.collect()),
        );
        answers::core(id(0), health, nodes, layout, self.is_draining.then(BTreeMap::new))
    }

    /// What the Admin API reports.
    pub(crate) fn view(&self, factor: usize, version: &str) -> GarageView {
        let mut view = GarageView::not_observed(NotObserved { what: String::new() });
        view.core = Ok(self.core(factor, version));
        let state = |is_busy: bool| if is_busy { WorkerState::Busy } else { WorkerState::Idle };
        for n in self.indices(Node::is_up) {
            let Node { rows, file, syncs_soon, .. } = self.nodes[n];
            let sends = self.has_reference_to_send(n) && !syncs_soon;
            let queue = u64::from(rows.check != Check::None) + u64::from(rows.fetches);
            let is_due = rows.check == Check::Queued && rows.grace == 0;
            let workers = vec![
                answers::worker(1, "block_ref sync", state(sends), 0, Some(sends.into())),
                answers::worker(2, "Block resync worker #1", state(is_due), 0, Some(queue)),
            ];
            view.workers.insert(id(n), Ok(workers));
            let deletions = (rows.check == Check::Failed).into();
            view.block_errors
                .insert(id(n), Ok(BlockErrors { deletions, listed: true, ..BlockErrors::counted(0) }));
            // The count of a block stays until its file is deleted.
            let blocks = (rows.has_reference || file != File::Absent).into();
            let sizes = TableSizes { buckets: 1, objects: 0, block_refs: rows.has_reference.into(), blocks };
            view.databases.insert(id(n), Database { engine: None, sizes });
        }
        view
    }
}
