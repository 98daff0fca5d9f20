//! Tells the rollout which members need a metadata snapshot before they start another Garage version, and whether it fits (N52).

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::cluster::UPGRADE_WITHOUT_SNAPSHOT;
use holdfast_crds::names::clean_path;
use holdfast_crds::storage::claims::METADATA_MOUNT;
use k8s_openapi::api::core::v1::Pod;

use super::image;
use super::running_config::{self, Source};
use crate::garage::{TableSizes, Version};
use crate::observe::{KubernetesView, Observation, Partition, evaluate};
use crate::operations::rollout::{Pending, Space, Upgrade};
use crate::site::members::member::{Member, Roster};
use crate::site::members::record::Record;
use crate::site::pods;

fn is_suspect(kubernetes: &KubernetesView, node: NodeId) -> bool {
    let redundancy = kubernetes.cluster.status.as_ref().and_then(|status| status.redundancy.as_ref());
    let mut records = redundancy.iter().flat_map(|redundancy| &redundancy.databases);
    records.any(|record| record.node_id == node && record.suspected_loss.is_some())
}

pub(crate) fn is_waived(kubernetes: &KubernetesView, image: &str) -> bool {
    kubernetes.cluster.annotation(UPGRADE_WITHOUT_SNAPSHOT) == Some(image)
}

/// Whether a Pod would bring a version to the disk that the pool is not meant to run: its template is about to be reverted, or was
/// changed by another client.
pub(crate) fn is_unwanted(wanted: &str, newest: Option<&Version>, pod: &Pod) -> bool {
    let Some(image) = pod.spec.as_ref().and_then(pods::garage_image) else { return false };
    let is_on_disk = newest.is_some() && newest == Version::of_image(image).as_ref();
    !is_on_disk && image::is_another_version(image, wanted)
}

/// What the rollout has to know.
pub(crate) fn read(members: &Roster<'_>, observation: &Observation) -> Upgrade {
    Upgrade {
        withheld: members.images.iter().copied().find_map(|(_, withheld)| withheld.cloned()),
        pending: members.all.values().filter_map(|member| pending(member, observation)).collect(),
    }
}

fn pending(member: &Member<'_>, observation: &Observation) -> Option<Pending> {
    let node = member.recorded.or_else(|| member.record?.node_id())?;
    let next = member.withheld_image.unwrap_or(member.image);
    let container = member.pod.and_then(pods::garage_status);
    let started = member.pod.filter(|_| container.is_some_and(pods::was_started));
    let started = started.and_then(|pod| pods::garage_image(pod.spec.as_ref()?));
    if started.is_some_and(|image| !image::is_another_version(image, next)) {
        return None;
    }
    let wrote = member.record.and_then(Record::newest_version);
    if wrote.is_some() && wrote == Version::of_image(next) {
        return None;
    }
    let waiting =
        container.and_then(|container| container.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    Some(Pending {
        image: next.to_owned(),
        cannot_start: waiting == Some("CrashLoopBackOff"),
        is_waived: is_waived(&observation.kubernetes, next),
        ..for_snapshot(member, node, observation)
    })
}

/// Whether and where the member with this identity can take a snapshot, for any purpose.
pub(crate) fn for_snapshot(member: &Member<'_>, node: NodeId, observation: &Observation) -> Pending {
    let may_ask = member.identity() == Some(node) && !member.held && !member.is_left_alone();
    let run = member.process.as_ref().filter(|_| may_ask).map(|process| &process.incarnation);
    Pending {
        pair: member.name.clone(),
        node,
        image: member.image.to_owned(),
        run: run.map(|run| format!("{}/{}", run.pod_uid, run.restarts)),
        cannot_start: false,
        is_suspect: is_suspect(&observation.kubernetes, node),
        is_waived: false,
        space: space(member, node, observation),
    }
}

/// N52: whether a snapshot fits where this member's process would write it.
fn space(member: &Member<'_>, node: NodeId, observation: &Observation) -> Space {
    let state = observation.garage.core.as_ref().ok().and_then(|core| core.nodes.get(&node));
    let state = state.filter(|state| state.is_up);
    let metadata = state.and_then(|state| state.metadata_partition);
    let target = match running_directory(member, &observation.kubernetes) {
        None => metadata,
        Some(directory) => match mount_of(&member.mounts, &directory) {
            None => return Space::Unusable(directory),
            Some(mount) if mount == METADATA_MOUNT => metadata,
            Some(_) => state.and_then(|state| state.data_partition),
        },
    };
    let (Some(metadata), Some(target)) = (metadata, target) else { return Space::Unknown };
    // K2V values have no size limit, so row counts say nothing about them.
    let has_k2v = observation.kubernetes.cluster.spec.k2v_api.is_some();
    let rows = observation.garage.databases.get(&node).filter(|_| !has_k2v).map(|database| database.sizes);
    let needed = largest_snapshot(metadata, rows).saturating_add(evaluate::min_free_space(target.total));
    match needed.saturating_sub(target.available) {
        0 => Space::Enough,
        missing => Space::Missing(missing),
    }
}

/// The space to allow for a snapshot, since Garage does not report the size of its database. The disk's used space is an upper bound,
/// but far too high if the disk also holds blocks, older snapshots or the operating system.
pub(crate) fn largest_snapshot(metadata: Partition, rows: Option<TableSizes>) -> u64 {
    /// Its key, headers and up to 3 KiB of inline data, with its version and its Merkle tree nodes.
    const PER_OBJECT: u64 = 8 << 10;
    /// Its reference, its count and its entry in a version, with their Merkle tree nodes.
    const PER_BLOCK: u64 = 1 << 10;
    /// Buckets, keys and queues.
    const OTHER_TABLES: u64 = 16 << 20;
    let used = metadata.total.saturating_sub(metadata.available);
    rows.map_or(used, |rows| {
        let blocks = rows.block_refs.max(rows.blocks).saturating_mul(PER_BLOCK);
        used.min(rows.objects.saturating_mul(PER_OBJECT).saturating_add(blocks).saturating_add(OTHER_TABLES))
    })
}

/// `metadata_snapshots_dir` of the member's Pod. The spec stands in for a configuration that cannot be read.
pub(crate) fn running_directory(member: &Member<'_>, kubernetes: &KubernetesView) -> Option<String> {
    let Some(text) = member.pod.and_then(|pod| Source::of(pod.spec.as_ref()?)?.text(kubernetes)) else {
        return directory_in_spec(kubernetes).map(str::to_owned);
    };
    let value = running_config::setting(text, "metadata_snapshots_dir")?;
    Some(serde_json::from_str(value).unwrap_or_else(|_| value.to_owned()))
}

fn directory_in_spec(kubernetes: &KubernetesView) -> Option<&str> {
    let directory = kubernetes.cluster.spec.storage.as_ref()?.metadata_snapshots_dir.as_deref();
    directory.filter(|directory| !directory.is_empty())
}

/// The mount of the disk that `directory` is a subdirectory of. A mount itself does not count: Garage deletes all but two entries of
/// the directory after each snapshot.
pub(crate) fn mount_of<'a>(mounts: &'a [String], directory: &str) -> Option<&'a String> {
    let directory = clean_path(&format!("/{directory}"));
    let is_above = |mount: &&String| {
        directory.strip_prefix(&clean_path(mount)).is_some_and(|rest| rest.starts_with('/'))
    };
    mounts.iter().find(is_above)
}

/// Adds what would weaken or stop the next upgrade.
pub(crate) fn note(warnings: &mut Vec<String>, members: &Roster<'_>, kubernetes: &KubernetesView) {
    let mut images =
        members.images.iter().copied().flat_map(|(image, withheld)| withheld.into_iter().chain([image]));
    if let Some(image) = images.find(|image| Version::of_image(image).is_none()) {
        warnings.push(format!("the tag of {image} names no Garage version, so a downgrade or another major version cannot be refused: use a \
             version tag, with a digest to pin it"));
    }
    let is_lost = |directory: &&str| {
        members.all.values().any(|it| !it.mounts.is_empty() && mount_of(&it.mounts, directory).is_none())
    };
    if let Some(directory) = directory_in_spec(kubernetes).filter(is_lost) {
        warnings.push(format!("spec.storage.metadataSnapshotsDir {directory:?} is not a subdirectory of a member's disk, so snapshots are lost and \
             Garage is not upgraded: remove or correct that field"));
    }
}
