//! Keeps another Garage version out of a Pod template until its members have metadata snapshots (N51), and tells the rollout
//! which members need one and whether it fits (N52).

use std::collections::BTreeMap;
use std::fmt::Write as _;

use holdfast_crds::claims::METADATA_MOUNT;
use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::annotation::cluster::UPGRADE_WITHOUT_SNAPSHOT;
use holdfast_crds::names::clean_path;
use k8s_openapi::api::core::v1::Pod;

use super::image;
use super::running_config::{self, Source};
use crate::garage::version::repository;
use crate::garage::{TableSizes, Version};
use crate::observe::{KubernetesView, Observation, Partition, evaluate};
use crate::rollout::{Pending, Space, Upgrade};
use crate::site::desired::model::Site;
use crate::site::members::member::{Member, Roster};
use crate::site::members::record::Record;
use crate::site::members::template_scope::{self, Choice};
use crate::site::pods;
use crate::site::problem::Condition;

/// Moves each workload's image to its `withheld_image` if it is not prepared. Runs after everything else that chooses the image.
pub(crate) fn keep(site: &mut Site, kubernetes: &KubernetesView, records: &BTreeMap<Pair, Record>) {
    let rollout = kubernetes.cluster.status.as_ref().and_then(|status| status.member_rollout.as_ref());
    let prepared = rollout.and_then(|rollout| rollout.prepared_image.as_deref());
    let wrote = image::newest(kubernetes, records);
    let by_hand = site.by_hand;
    for choice in template_scope::choices(site) {
        let in_template = choice.scope.template(kubernetes).and_then(pods::garage_image);
        if choice.stays {
            if let Some(image) = in_template {
                image.clone_into(choice.image);
            }
            continue;
        }
        let version = Version::of_image(choice.image);
        let is_new_to = |(pair, record): (&Pair, &Record)| {
            let has_data = choice.scope.has(pair) && record.has_data();
            has_data && (version.is_none() || wrote.get(pair) != version.as_ref())
        };
        if prepared == Some(choice.image.as_str())
            || is_waived(kubernetes, choice.image)
            || !records.iter().any(is_new_to)
        {
            continue;
        }
        let current = current_image(&choice, in_template, by_hand, kubernetes);
        if let Some(current) = current.filter(|current| image::is_another_version(current, choice.image)) {
            *choice.withheld_image = Some(std::mem::replace(choice.image, current));
        }
    }
}

/// The image that new Pods get in the meantime: that of the template, unless it is gone or may not start on these disks (N19, N36).
fn current_image(
    choice: &Choice<'_>,
    in_template: Option<&str>,
    by_hand: bool,
    kubernetes: &KubernetesView,
) -> Option<String> {
    let fits = |image: &&str| match (Version::of_image(image), &*choice.newest) {
        (Some(version), Some(newest)) => {
            !version.is_before(newest) && (by_hand || version.works_with(newest))
        }
        _ => true,
    };
    let pods = || kubernetes.pods.iter().map(AsRef::as_ref).filter(|pod| choice.scope.owns(pod));
    let has_started = |pod: &&Pod| pods::garage_status(pod).is_some_and(pods::was_started);
    let started = || pods().filter(has_started).filter_map(|pod| pods::garage_image(pod.spec.as_ref()?));
    // An image that the spec has dropped and that no member ever started may be a typo: no member could return with it.
    let is_usable = |image: &&str| {
        !image::is_another_version(image, choice.image)
            || started().any(|other| other == *image)
            || choice.newest.is_some() && *choice.newest == Version::of_image(image)
    };
    let usable = in_template.filter(is_usable).into_iter().chain(started());
    let in_pods = pods().filter_map(|pod| pods::garage_image(pod.spec.as_ref()?));
    let found = usable.chain(in_template).chain(in_pods).find(fits).map(str::to_owned);
    found.or_else(|| Some(format!("{}:v{}", repository(choice.image), choice.newest.as_ref()?)))
}

fn is_suspect(kubernetes: &KubernetesView, node: NodeId) -> bool {
    let redundancy = kubernetes.cluster.status.as_ref().and_then(|status| status.redundancy.as_ref());
    let mut records = redundancy.iter().flat_map(|redundancy| &redundancy.databases);
    records.any(|record| record.node_id == node && record.suspected_loss.is_some())
}

fn is_waived(kubernetes: &KubernetesView, image: &str) -> bool {
    kubernetes.cluster.annotation(UPGRADE_WITHOUT_SNAPSHOT) == Some(image)
}

/// Whether a Pod would bring a version to the disk that the pool is not meant to run: its template is about to be reverted, or was
/// changed by another client.
pub(crate) fn is_unwanted(wanted: &str, newest: Option<&Version>, pod: &Pod) -> bool {
    let Some(image) = pod.spec.as_ref().and_then(pods::garage_image) else { return false };
    let is_on_disk = newest.is_some() && newest == Version::of_image(image).as_ref();
    !is_on_disk && image::is_another_version(image, wanted)
}

/// The image of each workload, and the one that is withheld from it.
fn images(site: &Site) -> impl Iterator<Item = (&String, Option<&String>)> {
    let pools = site.pools.iter().map(|pool| (&pool.image, pool.withheld_image.as_ref()));
    pools.chain(site.claims.iter().map(|member| (&member.image, member.withheld_image.as_ref())))
}

/// What the rollout has to know.
pub(crate) fn read(site: &Site, members: &Roster<'_>, observation: &Observation) -> Upgrade {
    Upgrade {
        withheld: images(site).find_map(|(_, withheld)| withheld.cloned()),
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
    let may_ask = member.identity() == Some(node) && !member.held && !member.is_left_alone();
    let run = member.process.as_ref().filter(|_| may_ask).map(|process| &process.incarnation);
    let waiting =
        container.and_then(|container| container.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    Some(Pending {
        pair: member.pair.clone(),
        node,
        image: next.to_owned(),
        run: run.map(|run| format!("{}/{}", run.pod_uid, run.restarts)),
        cannot_start: waiting == Some("CrashLoopBackOff"),
        is_suspect: is_suspect(&observation.kubernetes, node),
        is_waived: is_waived(&observation.kubernetes, next),
        space: space(member, node, observation),
    })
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
fn largest_snapshot(metadata: Partition, rows: Option<TableSizes>) -> u64 {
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
pub(crate) fn note(
    condition: &mut Condition,
    site: &Site,
    members: &Roster<'_>,
    kubernetes: &KubernetesView,
) {
    if condition.reason != PoolsReason::Converged {
        return;
    }
    let mut images = images(site).flat_map(|(image, withheld)| withheld.into_iter().chain([image]));
    if let Some(image) = images.find(|image| Version::of_image(image).is_none()) {
        let _ = write!(
            condition.message,
            "; the tag of {image} names no Garage version, so a downgrade or another major version cannot be refused: use a \
             version tag, with a digest to pin it"
        );
    }
    let is_lost = |directory: &&str| {
        members.all.values().any(|it| !it.mounts.is_empty() && mount_of(&it.mounts, directory).is_none())
    };
    if let Some(directory) = directory_in_spec(kubernetes).filter(is_lost) {
        let _ = write!(
            condition.message,
            "; spec.storage.metadataSnapshotsDir {directory:?} is not a subdirectory of a member's disk, so snapshots are lost and \
             Garage is not upgraded: remove or correct that field"
        );
    }
}
