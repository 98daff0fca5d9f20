//! U11: the rebuild of a site with a full disk, which copies the members' volumes to larger ones.

use super::check::{self, Target, USABLE_PERCENT, Usage};
use crate::operations::removal::fit;
use crate::operations::replace_disk::{METADATA, Selection};
use crate::reports::details::FullDisk;
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::{Volume, Volumes};
use crate::text::units::coarse_size;

/// Which disks of a member are copied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Growth {
    /// Its metadata volume.
    pub metadata: bool,
    /// All its data volumes.
    pub data: bool,
}

impl Growth {
    /// Those that are smaller than `wanted`.
    pub fn of(cluster: &GarageCluster, node: &GarageNode, wanted: &Volumes) -> Self {
        let [metadata, data] = disks(node, wanted).map(|disk| {
            // Kubernetes reports any size for a local volume that it has expanded.
            let has_not_grown = disk.usage.zip(disk.size()).is_some_and(|(it, size)| it.total < size / 5 * 4);
            disk.volumes.iter().any(|it| bound(node, it).is_some_and(|has| Some(has) < size(it)))
                || has_not_grown && disk.is_full(cluster)
        });
        Self { metadata, data }
    }

    /// `None` if nothing is copied.
    pub fn selection(self) -> Option<Selection> {
        match (self.metadata, self.data) {
            (true, true) => Some(Selection::All),
            (true, false) => Some(Selection::One(METADATA.to_owned())),
            (false, true) => Some(Selection::Data),
            (false, false) => None,
        }
    }
}

/// The metadata volume of a member, or all its data volumes. Garage reports their space together.
struct Disk<'a> {
    node: &'a GarageNode,
    name: &'static str,
    volumes: &'a [Volume],
    usage: Option<Usage>,
}

fn disks<'a>(node: &'a GarageNode, wanted: &'a Volumes) -> [Disk<'a>; 2] {
    let (metadata, data) = check::usage(node);
    [
        Disk { node, name: METADATA, volumes: std::slice::from_ref(&wanted.metadata), usage: metadata },
        Disk { node, name: "data", volumes: &wanted.data, usage: data },
    ]
}

fn size(volume: &Volume) -> Option<u64> {
    volume.managed()?.size.bytes().ok()
}

fn bound(node: &GarageNode, volume: &Volume) -> Option<u64> {
    node.status.as_ref()?.bound_volumes.get(&volume.name)?.bytes().ok()
}

impl Disk<'_> {
    /// `None` if the operator does not create one of its claims.
    fn size(&self) -> Option<u64> {
        self.volumes.iter().filter(|it| !it.read_only).map(size).sum()
    }

    fn is_full(&self, cluster: &GarageCluster) -> bool {
        cluster
            .full_disks()
            .contains(&FullDisk { member: check::name(self.node), volume: self.name.to_owned() })
    }

    /// A directory on a much larger disk shows the usage of that disk.
    fn is_directory(&self) -> bool {
        let claimed: Option<u64> = self.volumes.iter().map(|it| bound(self.node, it)).sum();
        self.usage.zip(claimed).is_some_and(|(it, claimed)| it.total / 2 > claimed)
    }

    fn check(&self, cluster: &GarageCluster) -> Result<(), String> {
        let (member, what) = (check::name(self.node), self.name);
        let Some(size) = self.size() else {
            return Err(format!(
                "the {what} disk of {member} is full, and is an existingClaim, which has no size in the spec; expand that claim, or see \
                 'Work on a disk with downtime' in the manual"
            ));
        };
        // Garage reports the space of several paths together, and each is copied to its own new volume.
        let mut written = self.volumes.iter().filter(|it| self.volumes.len() > 1 && !it.read_only);
        if let Some(volume) = written.find(|it| bound(self.node, it) >= self::size(it)) {
            return Err(format!(
                "the {what} disk of {member} is full, and its volume {} would not grow; raise the size of every data path",
                volume.name
            ));
        }
        let stored = match self.usage.zip(self.node.node_id()) {
            Some((it, id)) if self.is_directory() && what != METADATA => {
                fit::Disk::of(cluster, id, it.available, it.total).stored
            }
            Some((it, _)) if !self.is_directory() => it.total,
            _ => 0,
        };
        let needed = (u128::from(stored) * 100).div_ceil(USABLE_PERCENT);
        if needed <= size.into() {
            return Ok(());
        }
        Err(format!(
            "the {what} disk of {member} is full, so no proof can complete. It can be copied to a volume of {} or more, but its size is \
             {}; free some space, or choose a larger size with --{what}-size",
            coarse_size(needed.next_multiple_of(1 << 20)),
            coarse_size(size.into())
        ))
    }
}

/// The full volumes of a member that are directories on a larger disk. A new volume of the same class would be on that disk too.
pub fn full_directories<'a>(
    cluster: &GarageCluster,
    node: &'a GarageNode,
    wanted: &'a Volumes,
) -> Vec<&'a Volume> {
    let full = disks(node, wanted).into_iter().filter(|it| it.is_full(cluster) && it.is_directory());
    full.flat_map(|it| it.volumes).collect()
}

/// Checks that no disk of these members is full afterwards.
pub(super) fn possible(
    cluster: &GarageCluster,
    nodes: &[&GarageNode],
    target: Target<'_>,
) -> Result<(), String> {
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    if running.is_some_and(|it| it.database_engine != target.engine) {
        return Err(
            "a disk is full, so the engine cannot change; first move to larger volumes, or free some space"
                .to_owned(),
        );
    }
    nodes.iter().try_for_each(|node| match super::wanted_volumes(cluster, node, target.group) {
        Some(wanted) => {
            check::fits(cluster, node, &wanted)?;
            disks(node, &wanted).iter().filter(|it| it.is_full(cluster)).try_for_each(|it| it.check(cluster))
        }
        None if cluster.is_full(&check::name(node)) => Err(format!(
            "a disk of {} is full, so no proof can complete, and a pool has no claims that could be copied; see 'Fix a full disk' in the \
             manual",
            check::name(node)
        )),
        None => Ok(()),
    })
}
