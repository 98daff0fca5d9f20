//! Keeps another Garage version out of a pool's Pod template until its members have metadata snapshots (N51), and tells the rollout
//! which members need one and whether it fits (N52).

use std::collections::BTreeMap;
use std::fmt::Write as _;

use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::annotation::cluster::UPGRADE_WITHOUT_SNAPSHOT;
use holdfast_crds::names::{self, clean_path, label};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::condition::Condition;
use super::image;
use super::membership::{Member, Members};
use super::model::{Pool, Site};
use super::record::Record;
use super::running::Source;
use crate::garage::version::repository;
use crate::garage::{TableSizes, Version};
use crate::observe::{KubernetesView, Observation, Partition, judge};
use crate::rollout::{Pending, Space, Upgrade};

/// Moves each pool's image to [`Pool::withheld_image`] if it is not prepared. Runs after everything else that chooses the image.
pub(super) fn keep(site: &mut Site, kubernetes: &KubernetesView, records: &BTreeMap<Pair, Record>) {
    let rollout = kubernetes.cluster.status.as_ref().and_then(|status| status.member_rollout.as_ref());
    let prepared = rollout.and_then(|rollout| rollout.prepared_image.as_deref());
    let wrote = image::newest(kubernetes, records);
    for pool in &mut site.pools {
        let set = kubernetes.daemon_sets.get(&names::daemon_set_name(&site.id.name, &pool.name));
        let in_template = set.and_then(|set| image::of_garage(set.spec.as_ref()?.template.spec.as_ref()?));
        if pool.stays {
            pool.image = in_template.unwrap_or(&pool.image).to_owned();
            continue;
        }
        let version = Version::of_image(&pool.image);
        let is_new_to = |(pair, record): (&Pair, &Record)| {
            let has_data = pair.pool == pool.name && record.has_data();
            has_data && (version.is_none() || wrote.get(pair) != version.as_ref())
        };
        if prepared == Some(&pool.image)
            || is_waived(kubernetes, &pool.image)
            || !records.iter().any(is_new_to)
        {
            continue;
        }
        let current = current_image(pool, in_template, site.by_hand, kubernetes);
        if let Some(current) = current.filter(|current| image::is_another_version(current, &pool.image)) {
            pool.withheld_image = Some(std::mem::replace(&mut pool.image, current));
        }
    }
}

/// The image that new Pods get in the meantime: that of the template, unless it is gone or may not start on these disks (N19, N36).
fn current_image(
    pool: &Pool,
    in_template: Option<&str>,
    by_hand: bool,
    kubernetes: &KubernetesView,
) -> Option<String> {
    let fits = |image: &&str| match (Version::of_image(image), &pool.newest) {
        (Some(version), Some(newest)) => {
            !version.is_before(newest) && (by_hand || version.works_with(newest))
        }
        _ => true,
    };
    let of_pool =
        |pod: &&Pod| pod.labels().get(label::NODE_LOCAL_POOL).is_some_and(|name| name == pool.name.as_str());
    let pods = || kubernetes.pods.iter().map(AsRef::as_ref).filter(of_pool);
    let has_started = |pod: &&Pod| image::garage_status(pod).is_some_and(image::was_started);
    let started = || pods().filter(has_started).filter_map(|pod| image::of_garage(pod.spec.as_ref()?));
    // An image that the spec has dropped and that no member ever started may be a typo: no member could return with it.
    let is_usable = |image: &&str| {
        !image::is_another_version(image, &pool.image)
            || started().any(|other| other == *image)
            || pool.newest.is_some() && pool.newest == Version::of_image(image)
    };
    let usable = in_template.filter(is_usable).into_iter().chain(started());
    let in_pods = pods().filter_map(|pod| image::of_garage(pod.spec.as_ref()?));
    let found = usable.chain(in_template).chain(in_pods).find(fits).map(str::to_owned);
    found.or_else(|| Some(format!("{}:v{}", repository(&pool.image), pool.newest.as_ref()?)))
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
pub(super) fn is_unwanted(pool: &Pool, pod: &Pod) -> bool {
    let Some(image) = pod.spec.as_ref().and_then(image::of_garage) else { return false };
    let is_on_disk = pool.newest.is_some() && pool.newest == Version::of_image(image);
    !is_on_disk && image::is_another_version(image, &pool.image)
}

/// What the rollout has to know.
pub(super) fn read(site: &Site, members: &Members<'_>, observation: &Observation) -> Upgrade {
    Upgrade {
        withheld: site.pools.iter().find_map(|pool| pool.withheld_image.clone()),
        pending: members.all.values().filter_map(|member| pending(member, observation)).collect(),
    }
}

fn pending(member: &Member<'_>, observation: &Observation) -> Option<Pending> {
    let node = member.recorded.or_else(|| member.record?.node_id())?;
    let next = member.pool.withheld_image.as_ref().unwrap_or(&member.pool.image);
    let container = member.pod.and_then(image::garage_status);
    let started = member.pod.filter(|_| container.is_some_and(image::was_started));
    let started = started.and_then(|pod| image::of_garage(pod.spec.as_ref()?));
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
        image: next.clone(),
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
        Some(directory) => match mount_of(member.pool, &directory) {
            None => return Space::Unusable(directory),
            Some(mount) if mount == member.pool.metadata().mount => metadata,
            Some(_) => state.and_then(|state| state.data_partition),
        },
    };
    let (Some(metadata), Some(target)) = (metadata, target) else { return Space::Unknown };
    // K2V values have no size limit, so row counts say nothing about them.
    let has_k2v = observation.kubernetes.cluster.spec.k2v_api.is_some();
    let rows = observation.garage.databases.get(&node).filter(|_| !has_k2v).map(|database| database.sizes);
    let needed = largest_snapshot(metadata, rows).saturating_add(judge::least_room(target.total));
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
fn running_directory(member: &Member<'_>, kubernetes: &KubernetesView) -> Option<String> {
    let Some(text) = member.pod.and_then(|pod| Source::of(pod.spec.as_ref()?)?.text(kubernetes)) else {
        return directory_in_spec(kubernetes).map(str::to_owned);
    };
    let value = text.lines().find_map(|line| line.strip_prefix("metadata_snapshots_dir = "))?;
    Some(serde_json::from_str(value).unwrap_or_else(|_| value.to_owned()))
}

fn directory_in_spec(kubernetes: &KubernetesView) -> Option<&str> {
    let directory = kubernetes.cluster.spec.storage.as_ref()?.metadata_snapshots_dir.as_deref();
    directory.filter(|directory| !directory.is_empty())
}

/// The mount of the disk that `directory` is a subdirectory of. A mount itself does not count: Garage deletes all but two entries of
/// the directory after each snapshot.
fn mount_of(pool: &Pool, directory: &str) -> Option<String> {
    let directory = clean_path(&format!("/{directory}"));
    let is_above =
        |mount: &String| directory.strip_prefix(&clean_path(mount)).is_some_and(|rest| rest.starts_with('/'));
    pool.volumes().into_iter().map(|volume| volume.mount).find(is_above)
}

/// Adds what would weaken or stop the next upgrade.
pub(super) fn note(condition: &mut Condition, site: &Site, kubernetes: &KubernetesView) {
    if condition.reason != PoolsReason::Converged {
        return;
    }
    let mut images = site.pools.iter().flat_map(|pool| pool.withheld_image.iter().chain([&pool.image]));
    if let Some(image) = images.find(|image| Version::of_image(image).is_none()) {
        let _ = write!(
            condition.message,
            "; the tag of {image} names no Garage version, so a downgrade or another major version cannot be refused: use a \
             version tag, with a digest to pin it"
        );
    }
    let is_lost = |directory: &&str| site.pools.iter().any(|pool| mount_of(pool, directory).is_none());
    if let Some(directory) = directory_in_spec(kubernetes).filter(is_lost) {
        let _ = write!(
            condition.message,
            "; spec.storage.metadataSnapshotsDir {directory:?} is not a subdirectory of a member's disk, so snapshots are lost and \
             Garage is not upgraded: remove or correct that field"
        );
    }
}
