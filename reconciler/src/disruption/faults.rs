//! The faults of one storage node that a single observation shows (N44). `DisruptionAllowed` and the standalone `status` and `may-stop`
//! all read them here.

use std::fmt;

use holdfast_crds::ids::NodeId;

use crate::observe::evaluate::{self, DatabaseFault, Disk, Room};
use crate::proof::Facts;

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
    /// As a sentence about this node.
    pub(super) fn of(self, id: NodeId) -> String {
        format!("storage node {} {self}", id.short())
    }
}

/// Every fault of a storage node. Nothing else is known about a node that is down.
pub fn all(facts: &Facts<'_>, id: NodeId) -> Vec<Fault> {
    if let Some(down) = down(facts, id) {
        return vec![down];
    }
    let database = evaluate::database_fault(facts.garage, facts.core, id).map(Fault::Database);
    let silent = (!facts.reporting(id)).then_some(Fault::Silent);
    [space(facts, id), database.or(silent), blocks(facts, id)].into_iter().flatten().collect()
}

pub(super) fn down(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    let is_young = facts.node(id).is_some_and(|node| node.young);
    (!facts.up(id)).then_some(if is_young { Fault::JustStarted } else { Fault::Down })
}

pub(super) fn space(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    match facts.node(id).filter(|node| node.up)?.room {
        Room::Enough => None,
        Room::None(disk) => Some(Fault::Full(disk)),
        Room::Unknown(disk) => Some(Fault::SpaceUnknown(disk)),
    }
}

pub(super) fn blocks(facts: &Facts<'_>, id: NodeId) -> Option<Fault> {
    facts.node(id)?.block_errors.filter(|blocks| *blocks > 0).map(Fault::LacksBlocks)
}
