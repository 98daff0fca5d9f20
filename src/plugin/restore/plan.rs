//! H43: what is restored from where, and the Pod that does it. Pure functions.

use std::str::FromStr;

use holdfast_crds::ids::{MemberName, Quoted};
use holdfast_crds::names::clean_path;
use holdfast_crds::resources::spec::DatabaseEngine;
use holdfast_crds::storage::claims::METADATA_MOUNT;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use crate::cluster::SiteView;
use crate::{Failure, backend, helper_pod};
pub(crate) use holdfast_reconciler::operations::replace_disk::backend::Disk;
use holdfast_reconciler::operations::replace_disk::helper_pod::task::{Restore, Task};
use holdfast_terminal::code;

/// Garage removes the record of a deletion after this time. An older snapshot brings the object back.
const TOMBSTONE_LIFETIME: SignedDuration = SignedDuration::from_hours(24);
/// Covers the start of the Pod, and clocks that differ by a few minutes.
const START_WITHIN: SignedDuration = SignedDuration::from_mins(15);

/// The name of a snapshot, which is the time at which it began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Name(String);

impl FromStr for Name {
    type Err = &'static str;
    fn from_str(word: &str) -> Result<Self, Self::Err> {
        let name = word.parse().ok().map(Self::of).filter(|name| name.0 == word);
        name.ok_or("use the name of a snapshot directory, such as 2026-01-02T03:04:05Z; --dry-run lists them")
    }
}

impl Name {
    fn of(time: Timestamp) -> Self {
        Self(time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string())
    }
}

/// What the administrator asked for.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Choice {
    /// Name of the snapshot, such as 2026-01-02T03:04:05Z [default: the newest complete one]
    #[arg(long, value_name = "NAME")]
    pub snapshot: Option<Name>,
    /// Allow a snapshot that is older than 24 hours, although deleted objects can return
    #[arg(long)]
    pub allow_old: bool,
    /// List the snapshots and check the choice, without changing anything
    #[arg(long)]
    pub dry_run: bool,
}

/// The Pod. `spec` says where and as whom it runs, and `disks` are the member's. It mounts them where Garage does.
pub(crate) fn pod(
    site: &SiteView,
    member: &MemberName,
    mut spec: Value,
    disks: &[Disk],
    choice: &Choice,
    now: Timestamp,
) -> Result<Pod, Failure> {
    let directory = directory(site, member);
    let is_above = |disk: &&Disk| {
        directory.strip_prefix(&clean_path(&disk.mount)).is_some_and(|rest| rest.starts_with('/'))
    };
    let holder = disks.iter().find(is_above).ok_or_else(|| {
        Failure::with(
            code::ACT,
            format!(
                "metadataSnapshotsDir {} is not a subdirectory of a disk of {member}, so it has no snapshot; use `kubectl holdfast \
                 disk{} {member} --new database` instead",
                Quoted(&directory),
                site.arguments()
            ),
        )
    })?;
    let (mut volumes, mut mounts) = (Vec::new(), Vec::new());
    let needed: Vec<&Disk> =
        disks.iter().filter(|disk| disk.mount == METADATA_MOUNT || disk.mount == holder.mount).collect();
    for (n, disk) in needed.iter().enumerate() {
        // N177: two directories of one claim share a volume.
        let first = needed.iter().position(|it| it.source == disk.source).unwrap_or(n);
        let (name, mut volume) = (format!("disk-{first}"), disk.source.clone());
        let is_read_only = choice.dry_run || disk.mount != METADATA_MOUNT;
        let mut mount = json!({"name": name, "mountPath": disk.mount, "readOnly": is_read_only});
        if let Some(below) = &disk.sub_path {
            mount["subPath"] = below.as_str().into();
        }
        mounts.push(mount);
        volume["name"] = name.into();
        volumes.extend((first == n).then_some(volume));
    }
    spec["volumes"] = volumes.into();
    spec["containers"][0]["volumeMounts"] = mounts.into();
    helper_pod::assign(&mut spec, &task([METADATA_MOUNT, &directory, engine(site, member)?], choice, now));
    Ok(helper_pod::spec::pod(&pod_name(site, member), &spec)?)
}

pub(super) fn task([metadata, snapshots, engine]: [&str; 3], choice: &Choice, now: Timestamp) -> Task {
    Task::Restore(Restore {
        metadata: metadata.to_owned(),
        snapshots: snapshots.to_owned(),
        engine: engine.to_owned(),
        wanted: choice.snapshot.clone().map(|name| name.0),
        oldest: (!choice.allow_old).then(|| Name::of(now - TOMBSTONE_LIFETIME).0),
        start_by: (now + START_WITHIN).as_second(),
        dry_run: choice.dry_run,
    })
}

/// On claims it is the name that `replace-claims` uses too, so that only one of them works on a member.
fn pod_name(site: &SiteView, member: &MemberName) -> String {
    let node = site.members().find(|node| node.member().as_ref() == Some(member));
    let name = node.and_then(|node| node.metadata.name.clone());
    helper_pod::name(&name.unwrap_or_else(|| member.to_string().replace('/', "-")))
}

/// Where the member writes its snapshots. Garage runs in the root directory.
fn directory(site: &SiteView, member: &MemberName) -> String {
    let own = backend::own_storage(site, member).and_then(|storage| storage["metadataSnapshotsDir"].as_str());
    let shared = site.cluster.spec.storage.as_ref().and_then(|it| it.metadata_snapshots_dir.as_deref());
    let given = [own, shared].into_iter().flatten().find(|directory| !directory.is_empty());
    given.map_or_else(
        || format!("{METADATA_MOUNT}/snapshots"),
        |directory| clean_path(&format!("/{directory}")),
    )
}

/// The engine that the member runs with, which the spec may contradict. On a partly rebuilt site, the members differ.
fn engine<'s>(site: &'s SiteView, member: &MemberName) -> Result<&'s str, Failure> {
    let identity = site.record_of(member).and_then(holdfast_crds::resources::node::GarageNode::node_id);
    let own = identity
        .filter(|_| site.cluster.rebuild().allows_changes())
        .and_then(|id| site.cluster.reported_engine(id));
    let running = site.cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let asked = site.cluster.spec.database.as_ref().and_then(|it| it.engine).unwrap_or(DatabaseEngine::Lmdb);
    match own.unwrap_or_else(|| running.map_or(asked.as_str(), |running| running.database_engine.as_str())) {
        engine @ ("lmdb" | "sqlite") => Ok(engine),
        other => Err(Failure::with(
            code::ACT,
            format!(
                "the database engine is {}, and only snapshots of lmdb and sqlite can be checked; use `kubectl holdfast disk --new \
                 database` instead",
                Quoted(other)
            ),
        )),
    }
}
