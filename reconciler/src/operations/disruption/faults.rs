//! The faults of one storage node that a single observation shows (N44). `DisruptionAllowed` and the standalone `status` and `may-stop`
//! all read them here.

use std::fmt;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::details::DiskFault;
use holdfast_crds::text::units::decimal_size;

use crate::observe::evaluate::{self, DatabaseFault, Disk, Room};
use crate::operations::proof::Facts;

/// What is wrong with a storage node. Its text follows the node's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Garage does not see it up.
    Down,
    /// It started so recently that "up" may still describe its previous process.
    JustStarted,
    /// This disk is full.
    Full(Disk),
    /// The free space of this disk is unknown.
    SpaceUnknown(Disk),
    /// One of its volumes has failed.
    Disk(DiskFault),
    /// It runs, but its metadata database fails.
    Database(DatabaseFault),
    /// It does not report its workers or its block errors.
    Silent,
    /// It needs this many blocks that it could not fetch.
    LacksBlocks(u64),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Down => f.write_str("is down"),
            Self::JustStarted => f.write_str("started only seconds ago"),
            Self::Full(disk) => write!(f, "has no free space in its {disk}"),
            Self::SpaceUnknown(disk) => write!(f, "does not report the free space in its {disk}"),
            Self::Disk(fault) => write!(f, "has a volume that {}", fault.words()),
            Self::Database(DatabaseFault::Full) => {
                f.write_str("misses writes because its metadata disk is full")
            }
            Self::Database(DatabaseFault::Damaged) => f.write_str("has a damaged metadata database"),
            Self::Silent => f.write_str("does not report its workers or its block errors"),
            Self::LacksBlocks(1) => f.write_str("is missing 1 block"),
            Self::LacksBlocks(blocks) => write!(f, "is missing {blocks} blocks"),
        }
    }
}

impl Fault {
    /// The text with the values behind it. A condition does without them, because each change would write the status.
    pub fn with_evidence(self, facts: &Facts<'_>, id: NodeId) -> String {
        let evidence = match self {
            Self::Full(disk) => low_space(facts, id, disk),
            Self::Database(DatabaseFault::Damaged) => {
                Some(format!("{self} ({})", failing_workers(facts, id)))
            }
            _ => None,
        };
        evidence.unwrap_or_else(|| self.to_string())
    }

    /// As a sentence about this node.
    pub(super) fn of(self, id: NodeId) -> String {
        format!("storage node {} {self}", id.short())
    }
}

fn low_space(facts: &Facts<'_>, id: NodeId, disk: Disk) -> Option<String> {
    let node = facts.core.nodes.get(&id)?;
    let partition = if disk == Disk::Data { node.data_partition } else { node.metadata_partition }?;
    Some(format!(
        "has too little free space in its {disk} ({}, and less than {} counts as full)",
        decimal_size(partition.available),
        decimal_size(evaluate::min_free_space(partition.total))
    ))
}

/// Garage's error texts are not kept, because they may contain anything. This names the command that shows one.
fn failing_workers(facts: &Facts<'_>, id: NodeId) -> String {
    let workers = facts.garage.workers.get(&id).into_iter().flatten().flatten();
    let failing = workers.filter(|worker| worker.consecutive_errors > 1);
    // A sync worker also fails because of other nodes.
    match failing.max_by_key(|worker| (!worker.name.ends_with(" sync"), worker.consecutive_errors)) {
        Some(worker) => format!(
            "its worker {:?} failed {} times in a row, and `garage worker info {}` on that node shows the error",
            worker.name, worker.consecutive_errors, worker.id
        ),
        None => "it cannot list its block errors, and its log shows why".to_owned(),
    }
}

/// Every fault of a storage node. Nothing else is known about a node that is down.
pub fn all(facts: &Facts<'_>, id: NodeId) -> Vec<Fault> {
    if let Some(down) = down(facts, id) {
        return vec![down];
    }
    let database = evaluate::database_fault(facts.garage, facts.core, id).map(Fault::Database);
    let silent = (!facts.reporting(id)).then_some(Fault::Silent);
    [disk(facts, id), database.or(silent), blocks(facts, id)].into_iter().flatten().collect()
}

pub(super) fn down(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    let is_young = facts.node(id).is_some_and(|node| node.young);
    (!facts.up(id)).then_some(if is_young { Fault::JustStarted } else { Fault::Down })
}

pub(super) fn disk(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    let node = facts.node(id).filter(|node| node.up)?;
    match node.room {
        _ if node.disk_fault.is_some() => node.disk_fault.map(Fault::Disk),
        Room::Enough => None,
        Room::None(disk) => Some(Fault::Full(disk)),
        Room::Unknown(disk) => Some(Fault::SpaceUnknown(disk)),
    }
}

pub(super) fn blocks(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    facts.node(id)?.block_errors.filter(|blocks| *blocks > 0).map(Fault::LacksBlocks)
}
