//! Whether the nodes that remain satisfy the factor, the zones and the stored data (D3). Admission checks the sizes recorded in
//! the GarageNodes, and the reconciler checks those from Garage before it acts.

use std::collections::BTreeMap;

use crate::ids::{NodeId, Quoted};
use crate::resources::v1beta2::GarageCluster;
use crate::storage::placement::Locations;
use crate::text::units::count;

/// Garage's default block size.
const BLOCK_SIZE: u64 = 1 << 20;

/// A storage node of the layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// What messages call it.
    pub name: String,
    /// Its zone.
    pub zone: String,
    /// The capacity of its role, in bytes.
    pub capacity: u64,
    /// Its data disk; `None` if it is not reported.
    pub disk: Option<Disk>,
}

/// A data disk, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// What Garage's blocks take, at most.
    pub stored: u64,
    /// What is free.
    pub available: u64,
    /// The size of the file system.
    pub total: u64,
}

impl Disk {
    /// The data disk of a node of this cluster. A file system may hold other things too, so the node's block count limits what
    /// is taken for Garage's.
    pub fn of(cluster: &GarageCluster, id: NodeId, available: u64, total: u64) -> Self {
        let size = cluster.spec.blocks.as_ref().and_then(|blocks| blocks.size.as_ref()?.bytes().ok());
        let records =
            cluster.status.iter().filter_map(|it| it.redundancy.as_ref()).flat_map(|it| &it.databases);
        let blocks = records
            .filter(|it| it.node_id == id)
            .find_map(|it| u64::try_from(it.intact.as_ref()?.blocks).ok());
        // The recorded count rises in steps of an eighth.
        let most =
            blocks.map(|blocks| (blocks + blocks / 8).saturating_mul(size.unwrap_or(0).max(BLOCK_SIZE)));
        Self { stored: total.saturating_sub(available).min(most.unwrap_or(u64::MAX)), available, total }
    }
}

/// The replication factor that the members run with.
pub fn factor(cluster: &GarageCluster) -> usize {
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let factor =
        running.map_or(cluster.spec.replication_factor().into(), |running| running.replication_factor);
    usize::try_from(factor).unwrap_or(usize::MAX)
}

/// Checks that `rest` can do without `leaving`. The error has the numbers and the next step. Nodes may share a file system.
pub fn check(
    factor: usize,
    min_zones: Option<i32>,
    leaving: &Holder,
    rest: &[Holder],
    locations: &Locations,
) -> Result<(), String> {
    if rest.len() < factor {
        return Err(format!(
            "{} would remain, but the replication factor is {factor}; add a member first, or replace this one",
            count(rest.len(), "storage node")
        ));
    }
    let mut zones: BTreeMap<&str, Vec<&Holder>> = BTreeMap::new();
    for holder in rest {
        zones.entry(&holder.zone).or_default().push(holder);
    }
    let before = zones.len() + usize::from(!zones.contains_key(leaving.zone.as_str()));
    let required = min_zones.and_then(|zones| usize::try_from(zones).ok()).unwrap_or(before).min(factor);
    if zones.len() < required {
        return Err(format!(
            "{} would remain, but each object is kept in {required}; add a member in zone {} first, or lower the requirement \
             with spec.replication.zoneRedundancyMode AtLeast and zoneRedundancyMinZones",
            count(zones.len(), "zone"),
            Quoted(&leaving.zone)
        ));
    }
    space(factor, zones.len().min(factor), leaving, &zones, locations)
}

/// Checks that each remaining node has room for its share.
fn space(
    factor: usize,
    spread: usize,
    leaving: &Holder,
    zones: &BTreeMap<&str, Vec<&Holder>>,
    locations: &Locations,
) -> Result<(), String> {
    let disk = |holder: &Holder| {
        let unknown = || format!("{} does not report its free space; wait until it is up", holder.name);
        holder.disk.ok_or_else(unknown)
    };
    let (mut stored, mut fullest) = (0u128, 0);
    for holder in zones.values().flatten() {
        let bytes = u128::from(disk(holder)?.stored);
        stored += bytes;
        fullest = fullest.max(bytes * u128::from(leaving.capacity) / u128::from(holder.capacity.max(1)));
    }
    // A dead node reports nothing, and counts as being as full as the fullest of the others.
    let total = stored + leaving.disk.map_or(fullest, |disk| disk.stored.into());
    let mut needs = Vec::new();
    for (holder, bytes) in shares(total, factor, spread, zones) {
        let disk = disk(holder)?;
        needs.push((holder, disk, bytes.saturating_sub(disk.stored.into())));
    }
    locations.lacking_space(&needs).map_or(Ok(()), |(need, free)| {
        Err(format!(
            "{need} of free space, but has {free}; delete objects, enlarge its disk or add a member first"
        ))
    })
}

/// Spreads `total` bytes, which include all copies, as Garage does: by capacity, with at most one copy on a node, and with a copy in
/// each of `spread` zones.
pub(crate) fn shares<'h>(
    total: u128,
    factor: usize,
    spread: usize,
    zones: &BTreeMap<&str, Vec<&'h Holder>>,
) -> Vec<(&'h Holder, u128)> {
    let copy = total / factor.max(1) as u128;
    let weight = |holders: &[&Holder]| holders.iter().map(|holder| u128::from(holder.capacity)).sum();
    let limit = |nodes: usize| copy * nodes.min(factor + 1 - spread) as u128;
    let of_zones: Vec<_> = zones.values().map(|holders| (weight(holders), limit(holders.len()))).collect();
    let mut all = Vec::new();
    for (holders, bytes) in zones.values().zip(share(total, &of_zones)) {
        let of_nodes: Vec<_> = holders.iter().map(|holder| (holder.capacity.into(), copy)).collect();
        all.extend(holders.iter().copied().zip(share(bytes, &of_nodes)));
    }
    all
}

/// Divides `total` in proportion to weights, each with a limit. What exceeds a limit goes to the others.
fn share(total: u128, parts: &[(u128, u128)]) -> Vec<u128> {
    let mut order: Vec<(usize, u128, u128)> =
        parts.iter().enumerate().map(|(index, (weight, limit))| (index, (*weight).max(1), *limit)).collect();
    order.sort_by(|a, b| a.2.saturating_mul(b.1).cmp(&b.2.saturating_mul(a.1)));
    let (mut left, mut weights) = (total, order.iter().map(|part| part.1).sum::<u128>());
    let mut shares = BTreeMap::new();
    for (index, weight, limit) in order {
        let bytes = (left.saturating_mul(weight) / weights).min(limit);
        shares.insert(index, bytes);
        (left, weights) = (left - bytes, weights - weight);
    }
    shares.into_values().collect()
}
