//! What is known of the members' disks, beyond the free space that Garage reports (N211, N212, P55).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::details::{DiskFault, FailedDisk};
use holdfast_crds::reports::status::Time;

use crate::garage::Pages;
use crate::garage::TestedFull;

/// The findings of one reconcile.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Disks {
    /// The volumes that have failed.
    pub failed: Vec<FailedDisk>,
    /// For each node whose volumes were tested, those that have no space for a block.
    pub(crate) are_full: BTreeMap<NodeId, TestedFull>,
    /// P57: the nodes whose block checks may be hidden, with the time at which the last of them shows.
    pub(crate) hidden_until: BTreeMap<NodeId, Time>,
    /// Why volumes of running members are not tested, as sentences.
    pub(crate) untested: Vec<String>,
    /// A member has a disk watcher.
    pub(crate) are_watched: bool,
    /// The block files of each node that has a disk watcher.
    pub(crate) files: BTreeMap<NodeId, Files>,
}

impl Disks {
    pub(crate) const NONE: Self = Self {
        failed: Vec::new(),
        are_full: BTreeMap::new(),
        hidden_until: BTreeMap::new(),
        untested: Vec::new(),
        are_watched: false,
        files: BTreeMap::new(),
    };

    /// How a volume of this node has failed.
    pub(crate) fn fault(&self, id: NodeId) -> Option<DiskFault> {
        self.failed.iter().find(|it| it.node_id == Some(id)).map(|it| it.fault)
    }
}

impl super::GarageView {
    /// Adds the findings, so that every rule about free space sees the disks that a test has found full.
    pub(crate) fn add_disks(&mut self, disks: Disks) {
        for (id, node) in self.core.iter_mut().flat_map(|core| &mut core.nodes) {
            node.tested_full = disks.are_full.get(id).copied().unwrap_or_default();
        }
        self.disks = disks;
    }
}

/// P55: how a node's block files compare with the metadata.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Files {
    /// A blocks repair deletes none that could be needed, and passes none that is known to be damaged.
    Sound,
    /// The comparison is not complete.
    Pending,
    /// It cannot be made, for this reason.
    Unchecked(String),
    /// No node has a reference to a block that was stored at this time.
    Unknown(Time),
    /// At least so many are empty or have the wrong content.
    Damaged(usize),
}

/// P55: whether the write of a block that one node has may have been acknowledged. `others` says whether each other storage node has its
/// file, if that is known. A file that only one of several copies has is left from a failed upload, or from a deletion that its node has missed.
pub(crate) fn may_be_acknowledged(one_copy_is_enough: bool, others: &[Option<bool>]) -> bool {
    one_copy_is_enough || others.iter().any(|has| *has != Some(false))
}

/// What Garage's counters say about the block writes of one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Writes {
    /// The calls that it has answered with an error, as their senders count them. Some of them are reads of a missing block.
    pub(crate) refused: u64,
    /// Its attempts to store a block. One that it has already needs no bytes.
    pub(crate) attempts: u64,
    pub(crate) bytes: u64,
}

impl Writes {
    /// A single failure says nothing.
    const FEWEST: u64 = 2;

    /// Of each node whose metrics page was read.
    pub fn of(pages: &Pages) -> BTreeMap<NodeId, Self> {
        let refused = |id: NodeId| {
            pages.values().map(|it| it.refused.to([id].into_iter())).fold(0, u64::saturating_add)
        };
        pages
            .iter()
            .map(|(id, own)| {
                (*id, Self { refused: refused(*id), attempts: own.block_writes, bytes: own.bytes_written })
            })
            .collect()
    }

    /// Whether a later reading is worth waiting for.
    pub const fn has_refused(self) -> bool {
        self.refused >= Self::FEWEST
    }

    /// Whether it has stored nothing since `then`, in the same process.
    pub(crate) const fn is_stuck_since(self, then: Self) -> bool {
        self.bytes == then.bytes && self.attempts >= then.attempts
    }

    /// Whether only one of the counters has risen. Reads of a missing block and uploads of a known one must not add up to a fault.
    pub(crate) const fn has_other_cause_since(self, then: Self) -> bool {
        (self.attempts > then.attempts) != (self.refused > then.refused)
    }

    /// N212: whether it has been asked to store blocks since `then`, and has only answered with errors.
    pub const fn refuses_since(self, then: Self) -> bool {
        self.is_stuck_since(then)
            && self.attempts - then.attempts >= Self::FEWEST
            && self.refused.saturating_sub(then.refused) >= Self::FEWEST
    }
}

/// The nodes among `all` that cannot store a block, although they are up.
pub(crate) fn refusing(
    disks: &Disks,
    core: &super::Core,
    all: impl Iterator<Item = NodeId>,
) -> BTreeSet<NodeId> {
    /// Garage's default block size.
    const BLOCK: u64 = 1 << 20;
    let refuses = |id: &NodeId| {
        let Some(node) = core.nodes.get(id).filter(|it| it.is_up) else { return false };
        let mut partitions = [node.data_partition, node.metadata_partition].into_iter().flatten();
        disks.fault(*id).is_some()
            || if disks.are_full.contains_key(id) {
                node.tested_full != TestedFull::default()
            } else {
                partitions.any(|it| it.available < BLOCK && !super::evaluate::has_room(it))
            }
    };
    all.filter(refuses).collect()
}
