//! X2: whether a site can take a higher replication factor. Admission and the plugin check what the GarageNodes record, and the
//! reconciler checks what Garage reports before it acts.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt as _;

use super::FactorRequest;
use crate::ids::{NodeId, Quoted};
use crate::operations::operation::{Kind, Start, Stored};
use crate::operations::removal;
use crate::operations::removal::fit::{self, Disk, Holder};
use crate::resources::node::GarageNode;
use crate::resources::spec::{ConsistencyMode, ZoneRedundancyMode};
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::{Volumes, group_capacity, group_size, is_manual, slot_name};
use crate::storage::placement::Locations;
use crate::text::units::count;

/// What an administrator is told before the change.
pub const UNSUPPORTED: &str = "Garage does not officially support a change of the replication factor. Make sure that you have a backup of the objects";

/// How many members have a write once it is acknowledged.
pub fn acknowledged_copies(cluster: &GarageCluster, factor: u8) -> u8 {
    let dangerous = ConsistencyMode::Dangerous;
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let has_run_so =
        running.is_some_and(|it| it.consistency_modes.iter().any(|mode| mode == dangerous.as_str()));
    if has_run_so || cluster.spec.consistency_mode() == dangerous { 1 } else { factor / 2 + 1 }
}

/// X7: whether each block is certain to be on a member that the new layout asks for it. The new layout does not know the old one, so
/// that holds only if the two sets of members cannot be disjoint.
pub fn blocks_stay_readable(copies: u8, to: u8, members: usize) -> bool {
    usize::from(copies + to) > members
}

/// The expected downtime, as a sentence.
pub fn downtime(cluster: &GarageCluster, request: FactorRequest, members: usize) -> String {
    let copies = acknowledged_copies(cluster, request.from);
    let blocks = if blocks_stay_readable(copies, request.to, members) {
        String::new()
    } else {
        format!(
            ". With {members} members they also wait until all blocks are copied, which takes at least half an hour; to avoid that, \
             raise the factor with at most {} members",
            copies + request.to - 1
        )
    };
    format!(
        "Clients cannot connect while all members restart twice and copy their metadata: about 3 minutes, plus 15 minutes for each \
         million objects and blocks{blocks}"
    )
}

/// What the GarageCluster alone says against the request, with the next step. `running` is the factor of its members.
pub fn check_request(cluster: &GarageCluster, request: FactorRequest, running: i64) -> Result<(), String> {
    let FactorRequest { from, to } = request;
    if running != i64::from(from) {
        return Err(format!(
            "the members run with factor {running}, not {from}. If this is an old request, remove it, also from the manifest in Git"
        ));
    }
    let asked = cluster.spec.replication_factor();
    if asked != i32::from(to) {
        return Err(format!("spec.replication.factor is {asked}; set it to {to} in the same change"));
    }
    if let Some(fact) = removal::federation(cluster) {
        return Err(format!("{fact}, so the site is federated; see 'What is not supported' in the manual"));
    }
    cluster.check_no_gateways()?;
    match cluster.other_engine() {
        Some(running) => Err(format!(
            "spec.database.engine is {}, but members run with {}; finish or undo that change first",
            cluster.engine().as_str(),
            Quoted(running)
        )),
        None => Ok(()),
    }
}

/// The operation that must end first, with the next step.
pub fn check_idle(cluster: &GarageCluster, nodes: &[&GarageNode]) -> Result<(), String> {
    Start::of(Kind::Factor).may_begin(&Stored::new(cluster, nodes.iter().copied()).activities())
}

/// The fewest zones that the spec or the layout asks for.
pub fn min_zones(cluster: &GarageCluster) -> Option<i32> {
    let replication = cluster.spec.replication.as_ref();
    let of_spec = replication.filter(|it| it.zone_redundancy_mode == Some(ZoneRedundancyMode::AtLeast));
    of_spec
        .and_then(|it| it.zone_redundancy_min_zones)
        .max(cluster.member_removal().and_then(|it| it.min_zones))
}

/// Checks that these members are enough. The error has the numbers and the next step.
pub fn check_members(
    request: FactorRequest,
    min_zones: Option<i32>,
    members: &[Holder],
) -> Result<(), String> {
    let to = usize::from(request.to);
    if members.len() < to {
        return Err(format!(
            "factor {to} needs {to} members, but the site has {}; raise spec.storage.replicas in the same change, or add members first",
            members.len()
        ));
    }
    let zones = zones(members);
    match min_zones.and_then(|zones| usize::try_from(zones).ok()).map(|required| required.min(to)) {
        Some(required) if zones < required => Err(format!(
            "the members are in {}, but each object must be kept in {required}; add a member in another zone, or lower \
             spec.replication.zoneRedundancyMinZones",
            count(zones, "zone")
        )),
        _ => Ok(()),
    }
}

/// The number of zones of these members.
pub fn zones(members: &[Holder]) -> usize {
    members.iter().map(|member| &member.zone).collect::<BTreeSet<_>>().len()
}

/// Checks that the new copies fit on one kind of disk, `data` or `metadata`. A member may get its whole share before it has passed on
/// what it had. Members may share a file system.
pub fn check_space(
    request: FactorRequest,
    kind: &str,
    members: &[Holder],
    locations: &Locations,
) -> Result<(), String> {
    let disk = |member: &Holder| {
        member
            .disk
            .ok_or_else(|| format!("{} does not report its free space; wait until it is up", member.name))
    };
    let mut zones: BTreeMap<&str, Vec<&Holder>> = BTreeMap::new();
    let mut stored = 0u128;
    for member in members {
        stored += u128::from(disk(member)?.stored);
        zones.entry(&member.zone).or_default().push(member);
    }
    let (copy, to) = (stored / u128::from(request.from), usize::from(request.to));
    let mut needs = Vec::new();
    for (member, share) in fit::shares(copy * u128::from(request.to), to, zones.len().min(to), &zones) {
        let disk = disk(member)?;
        needs.push((member, disk, share.min(copy.saturating_sub(disk.stored.into()))));
    }
    locations.lacking_space(&needs).map_or(Ok(()), |(need, free)| {
        Err(format!("{need} of free space on its {kind} disk, but has {free}; delete objects, enlarge that disk or add a member"))
    })
}

/// The members that the site will have, as far as its objects show: its GarageNodes, and those that the default group has yet to create.
/// The error names a member that is down.
pub fn recorded_members(cluster: &GarageCluster, nodes: &[&GarageNode]) -> Result<Vec<Holder>, String> {
    let mut members = Vec::new();
    for node in nodes {
        let Some(name) = node.member() else { continue };
        let (name, status) = (Quoted(&name.to_string()).to_string(), node.status.as_ref());
        if status.is_some_and(|status| status.in_layout && !status.connected) {
            return Err(format!(
                "{name} is down, and every member must take part; bring it back, or replace it first"
            ));
        }
        let disk = |id: NodeId| {
            let partition = status?.data_partition.as_ref()?;
            let (available, total) = (partition.available.as_ref()?, partition.total.as_ref()?);
            Some(Disk::of(cluster, id, available.bytes().ok()?, total.bytes().ok()?))
        };
        let capacity = node.spec.capacity.as_ref().and_then(|capacity| capacity.bytes().ok()).unwrap_or(1);
        let zone = status.and_then(|status| status.zone.clone());
        members.push(if status.is_some_and(|status| status.in_layout) {
            let zone = zone.unwrap_or_else(|| node.spec.zone.clone());
            Holder { name, zone, capacity, disk: node.node_id().and_then(disk) }
        } else {
            let zone = node.spec.zone_from.is_none().then_some(node.spec.zone.as_str());
            let size = node.node_id().and_then(disk).map_or(capacity, |disk| disk.available);
            empty(name, zone, capacity, size)
        });
    }
    members.extend(planned(cluster, nodes));
    Ok(members)
}

/// The members of the default group that have no GarageNode yet.
fn planned(cluster: &GarageCluster, nodes: &[&GarageNode]) -> Vec<Holder> {
    let Some(tier) = cluster.spec.storage.as_ref().filter(|_| !is_manual(&cluster.spec)) else {
        return Vec::new();
    };
    let existing: BTreeSet<usize> = nodes.iter().filter_map(|node| removal::ordinal(cluster, node)).collect();
    let capacity = group_capacity(tier).ok().and_then(|capacity| capacity.bytes().ok()).unwrap_or(1);
    let sizes = |volumes: Volumes| {
        volumes.data.iter().filter_map(|volume| volume.managed()?.size.bytes().ok()).sum::<u64>()
    };
    let size = Volumes::of_group(tier).map_or(capacity, sizes);
    let zone = cluster.spec.zone.as_deref().filter(|zone| !zone.is_empty()).unwrap_or("default");
    let zone = cluster.spec.zone_from.is_none().then_some(zone);
    // A slot may be filled by a hand-written GarageNode of its name, or be left empty by a removal.
    let excluded = cluster.excluded_members().into_iter().map(|member| member.to_string());
    let taken: BTreeSet<String> = nodes.iter().map(|node| node.name_any()).chain(excluded).collect();
    let is_free = |ordinal: &usize| {
        let slot = slot_name(&cluster.name_any(), *ordinal);
        let mut renamed =
            cluster.status.iter().flat_map(|status| &status.group_members).filter(|it| it.slot == slot);
        !existing.contains(ordinal)
            && !taken.contains(&slot)
            && !renamed.any(|it| taken.contains(&it.garage_node))
    };
    // The reconciler refuses a larger group.
    let missing = (0..group_size(&cluster.spec).min(256)).filter(is_free);
    missing.map(|ordinal| empty(format!("the new member {ordinal}"), zone, capacity, size)).collect()
}

/// A member without data. A zone that its Node will decide counts as a new one, until the reconciler knows it.
fn empty(name: String, zone: Option<&str>, capacity: u64, size: u64) -> Holder {
    let zone = zone.map_or_else(|| format!("the zone of {name}"), str::to_owned);
    Holder { name, zone, capacity, disk: Some(Disk { stored: 0, available: size, total: size }) }
}

/// Every check on the stored objects. `cluster` has the requested spec. Returns the members.
pub fn check_site(
    cluster: &GarageCluster,
    nodes: &[&GarageNode],
    request: FactorRequest,
    may_gain_members: bool,
) -> Result<Vec<Holder>, String> {
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let running =
        running.ok_or("no member has run yet, so set spec.replication.factor without this request")?;
    check_request(cluster, request, running.replication_factor)?;
    check_idle(cluster, nodes)?;
    let members = recorded_members(cluster, nodes)?;
    if !may_gain_members {
        check_members(request, min_zones(cluster), &members)?;
        check_space(request, "data", &members, &Locations::of(nodes.iter().copied()))?;
    }
    Ok(members)
}
