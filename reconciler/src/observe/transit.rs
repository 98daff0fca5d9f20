//! Which nodes may still delete blocks that a layout change took from them.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::h16;
use holdfast_crds::reports::status::Time;

use super::garage::{Role, ZoneRedundancy};

/// The blocks in transit, as [`crate::operations::transit`] has derived them from this observation and its record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transit {
    /// The replication factor.
    pub(crate) factor: usize,
    /// The nodes that have not finished.
    pub(crate) senders: BTreeMap<NodeId, Unfinished>,
}

/// A node that has not finished handing over its blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Unfinished {
    pub(crate) pending: Pending,
    /// It is a node of this site, and its Garage is not known to lack `clearResyncQueue`.
    pub(crate) can_clear: bool,
}

/// What a node has yet to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pending {
    /// It does not report its workers, or the clock cannot be trusted.
    Unknown,
    /// It may still have references to send.
    Tables,
    /// It may have block checks that are due, or that become due before this time.
    Blocks { delayed_until: Option<Time> },
    /// It has failed to hand over some blocks, and keeps trying.
    Failed,
    /// A blocks repair is queueing checks on it.
    Repair,
    /// Its queue was cleared, which a power cut could still undo.
    Clearing,
    /// Its queue was cleared for an earlier change, so a proof may queue checks of undelivered blocks at any moment.
    Unproven,
}

/// A digest of what decides which node stores which partition. With as many storage nodes as copies, each stores all of them.
pub(crate) fn assignment(roles: &BTreeMap<NodeId, Role>, zones: ZoneRedundancy, factor: usize) -> String {
    let storage = roles.iter().filter(|(_, role)| role.is_storage());
    let is_full = storage.clone().count() <= factor;
    let weighted = |(id, role): (&NodeId, &Role)| match role.capacity.filter(|_| !is_full) {
        Some(capacity) => format!("{id} {capacity} {}", role.zone),
        None => id.to_string(),
    };
    let zones = match zones {
        ZoneRedundancy::AtLeast(zones) if !is_full => zones,
        _ => 0,
    };
    h16(&format!("{factor} {zones}\n{}", storage.map(weighted).collect::<Vec<_>>().join("\n")))
}
