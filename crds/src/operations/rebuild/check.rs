//! V35: whether a site can be rebuilt. Admission checks the request, and the reconciler checks again before each member.

use crate::operations::operation::{Kind, Start, Stored};
use crate::operations::remedies::{Remedies, Remedy};
use crate::operations::removal::{self, fit};
use crate::operations::replace_disk::successor;
use crate::resources::node::{GarageNode, PartitionStatus};
use crate::resources::spec::DatabaseEngine;
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::{Volume, Volumes};
use crate::text::units::coarse_size;

/// The part of a new volume that the data may fill, in percent. The rest is for the file system and for writes during the rebuild.
pub(super) const USABLE_PERCENT: u128 = 90;

/// What a rebuild leads to.
#[derive(Debug, Clone, Copy)]
pub struct Target<'a> {
    /// The database engine.
    pub engine: &'a str,
    /// The volumes of the default group.
    pub group: Option<&'a Volumes>,
    /// U11: the volumes are copied.
    pub copies: bool,
}

/// Checks what does not resolve by waiting. `remaining` are the members that are to be rebuilt.
pub fn possible<'n>(
    cluster: &GarageCluster,
    remaining: impl IntoIterator<Item = &'n GarageNode>,
    target: Target<'_>,
) -> Result<(), String> {
    if cluster.spec.storage.is_none() || cluster.spec.connect_to.is_some() {
        return Err("this GarageCluster has no members of its own; request it on the one that has".to_owned());
    }
    if let Some(fact) = removal::federation(cluster) {
        return Err(format!("{fact}, so the site is federated; see 'What is not supported' in the manual"));
    }
    let factor = fit::factor(cluster);
    let remaining: Vec<&GarageNode> = remaining.into_iter().collect();
    if target.copies {
        return super::grow::possible(cluster, &remaining, target);
    }
    if factor < 3 {
        remaining.iter().try_for_each(|node| successor::check(cluster, node)).map_err(|why| {
            format!("with replication factor {factor} the site cannot spare a member, and {why}")
        })?;
    } else if !Remedies::of(cluster).permit(Remedy::Rebuild) {
        return Err("with consistencyMode dangerous, a member may have the only copy of a write; set it to consistent, and wait until \
                    every member has restarted"
            .to_owned());
    }
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let fjall = DatabaseEngine::Fjall.as_str();
    if target.engine == fjall || running.is_some_and(|running| running.database_engine == fjall) {
        return Err("no proof can complete with the engine fjall; use lmdb or sqlite, and convert existing databases with `garage \
                    convert-db`"
            .to_owned());
    }
    remaining.into_iter().try_for_each(|node| match super::wanted_volumes(cluster, node, target.group) {
        Some(volumes) => fits(cluster, node, &volumes),
        None => has_space_for_both_databases(node),
    })
}

/// Checks that every member is up, and that no other operation has the site.
pub fn idle<'n>(
    cluster: &GarageCluster,
    nodes: impl IntoIterator<Item = &'n GarageNode> + Clone,
) -> Result<(), String> {
    if cluster.spec.is_suspended() {
        return Err("spec.maintenance.suspended is set; remove it".to_owned());
    }
    if let Some(what) = cluster.external_layout_operation() {
        return Err(format!(
            "another operator is working on the layout ({what}); wait until it has finished"
        ));
    }
    Start::of(Kind::Rebuild)
        .may_begin(&Stored::new(cluster, nodes.clone().into_iter().collect::<Vec<_>>()).activities())?;
    let members: Vec<_> = nodes.into_iter().filter_map(|node| Some((node.member()?, node))).collect();
    if let Some((member, _)) = members.iter().find(|(_, node)| node.is_suspended()) {
        return Err(format!("{member} is suspended; end its suspension"));
    }
    let serves = |node: &GarageNode| node.status.as_ref().is_some_and(|it| it.connected && it.in_layout);
    let up = members.iter().filter(|(_, node)| serves(node)).count();
    match members.iter().find(|(_, node)| !serves(node)) {
        Some((member, _)) => Err(format!(
            "{member} is down or has no role, and {up} of {} members are up; bring it back first",
            members.len()
        )),
        None if members.is_empty() => Err("the site has no members yet; wait until they run".to_owned()),
        None => Ok(()),
    }
}

/// A file system, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Usage {
    pub(super) available: u64,
    pub(super) total: u64,
}

impl Usage {
    fn of(partition: Option<&PartitionStatus>) -> Option<Self> {
        let partition = partition?;
        Some(Self {
            available: partition.available.as_ref()?.bytes().ok()?,
            total: partition.total.as_ref()?.bytes().ok()?,
        })
    }

    pub(super) const fn used(self) -> u64 {
        self.total.saturating_sub(self.available)
    }
}

pub(super) fn name(node: &GarageNode) -> String {
    node.member().map_or_default(|member| member.to_string())
}

/// The metadata and the data file system of a member.
pub(super) fn usage(node: &GarageNode) -> (Option<Usage>, Option<Usage>) {
    let status = node.status.as_ref();
    (
        Usage::of(status.and_then(|it| it.metadata_partition.as_ref())),
        Usage::of(status.and_then(|it| it.data_partition.as_ref())),
    )
}

/// U5: checks that what a member stores fits into each of these volumes that is smaller than its claim.
pub(crate) fn fits(cluster: &GarageCluster, node: &GarageNode, wanted: &Volumes) -> Result<(), String> {
    let (Some(status), Some(id)) = (&node.status, node.node_id()) else { return Ok(()) };
    let bound = |volume: &Volume| status.bound_volumes.get(&volume.name)?.bytes().ok();
    let size = |volume: &Volume| volume.managed().map_or_else(|| bound(volume), |it| it.size.bytes().ok());
    let shrinks = |volume: &Volume| size(volume) < bound(volume);
    let check = |what: &str, stored: Option<u64>, size: u64| {
        let member = name(node);
        let stored = stored
            .ok_or_else(|| format!("{member} does not report the size of its {what}; wait until it is up"))?;
        let needed = (u128::from(stored) * 100).div_ceil(USABLE_PERCENT);
        if needed <= size.into() {
            return Ok(());
        }
        Err(format!(
            "{member} has about {} of {what}, which needs a volume of {} or more, but the new size is {}; choose a larger size",
            coarse_size(stored.into()),
            coarse_size(needed.next_multiple_of(1 << 20)),
            coarse_size(size.into())
        ))
    };
    let (metadata, data) = usage(node);
    if wanted.data.iter().any(shrinks) {
        let stored = data.map(|it| fit::Disk::of(cluster, id, it.available, it.total).stored);
        let writable = wanted.data.iter().filter(|volume| !volume.read_only);
        check("data", stored, writable.filter_map(size).fold(0, u64::saturating_add))?;
        // N158: a provisioner that made a directory on a much larger disk makes the new one beside it.
        let size = wanted.data.iter().filter_map(bound).fold(0, u64::saturating_add);
        if let Some((disk, stored)) =
            data.zip(stored).filter(|(it, stored)| it.total / 2 > size && *stored > it.available)
        {
            return Err(format!(
                "{} has about {} of data, and the file system that would hold its old and its new volume has {} free; free space, or \
                 first change only the StorageClass, to one on another disk",
                name(node),
                coarse_size(stored.into()),
                coarse_size(disk.available.into())
            ));
        }
    }
    // A volume that is a directory on a much larger disk shows the usage of that disk, and has no limit of its own.
    let is_directory = metadata.zip(bound(&wanted.metadata)).is_some_and(|(it, bound)| it.total / 2 > bound);
    if shrinks(&wanted.metadata) && !is_directory {
        check("metadata", metadata.map(Usage::used), size(&wanted.metadata).unwrap_or(0))?;
    }
    Ok(())
}

/// A member of a pool keeps its old database beside the new one. If the blocks may be on the same file system, only the Pod that sets the
/// database aside can measure it.
fn has_space_for_both_databases(node: &GarageNode) -> Result<(), String> {
    match usage(node) {
        (Some(metadata), Some(data))
            if metadata.total != data.total && metadata.available < metadata.used() =>
        {
            Err(format!(
                "the metadata disk of {} has {} in use and {} free, but must hold the old and the new database; free space or enlarge it",
                name(node),
                coarse_size(metadata.used().into()),
                coarse_size(metadata.available.into())
            ))
        }
        _ => Ok(()),
    }
}
