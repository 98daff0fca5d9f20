//! `verification.topologyHash`.

use sha2::{Digest, Sha256};

use crate::observe::{Layout, ZoneRedundancy};

/// The hash of a layout: the first 32 hex characters cover the storage node IDs alone, the last 32 also
/// zone and capacity of each and the layout's parameters. `None` while no role is a storage role.
/// Tags and gateways do not count.
pub(crate) fn topology_hash(layout: &Layout) -> Option<String> {
    let mut ids = Sha256::new();
    let mut roles = Sha256::new();
    let mut any = false;
    for (id, role) in layout.roles.iter().filter(|(_, role)| role.is_storage()) {
        any = true;
        ids.update(id.as_bytes());
        roles.update(id.as_bytes());
        // The zone may hold anything: its length goes first, so that no two lists read the same.
        roles.update(role.zone.len().to_be_bytes());
        roles.update(role.zone.as_bytes());
        roles.update(role.capacity.unwrap_or(0).to_be_bytes());
    }
    match layout.parameters.zone_redundancy {
        ZoneRedundancy::Maximum => roles.update("maximum"),
        ZoneRedundancy::AtLeast(n) => roles.update(format!("at least {n}")),
    }
    any.then(|| {
        let mut both = [0u8; 32];
        both[..16].copy_from_slice(&ids.finalize()[..16]);
        both[16..].copy_from_slice(&roles.finalize()[..16]);
        hex::encode(both)
    })
}

/// The layout's hash as garage-operator computes it. A hash that it left in the status is accepted as a baseline.
pub(crate) fn of_the_full_operator(layout: &Layout) -> String {
    let (mut ids, mut roles) = (Sha256::new(), Sha256::new());
    for (id, role) in layout.roles.iter().filter(|(_, role)| role.is_storage()) {
        ids.update(format!("{id}\n"));
        roles.update(format!("{id}|{}|{}\n", role.zone, role.capacity.unwrap_or(0)));
    }
    let half = |hash: Sha256| hex::encode(&hash.finalize()[..16]);
    half(ids) + &half(roles)
}

/// What differs between two hashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Difference {
    /// The set of storage nodes.
    Nodes,
    /// A zone, a capacity or the parameters.
    Roles,
}

/// Compares a recorded hash with the current one.
pub(crate) fn difference(old: &str, new: &str) -> Option<Difference> {
    if old == new {
        None
    } else if old.get(..32) == new.get(..32) {
        Some(Difference::Roles)
    } else {
        Some(Difference::Nodes)
    }
}
