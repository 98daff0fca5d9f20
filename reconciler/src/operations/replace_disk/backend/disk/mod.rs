//! Prepares the disks of a held pool member, with a shell command for its Node or with a Pod.

pub mod aside;
mod job;
pub mod swap;
mod work;

use holdfast_crds::ids::{KubernetesNodeName, MemberName, PoolName, Quoted};
use holdfast_crds::names::{self, ClusterId, DiskLayout, clean_path};
use holdfast_crds::operations::replace_disk::METADATA;
use holdfast_crds::resources::v1beta2::NodeLocalPool;
use holdfast_crds::storage::claims::METADATA_MOUNT;
use holdfast_crds::text::manifest::to_yaml;
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use self::work::Work;
pub(crate) use self::work::{on_metadata, require_unused};
use super::Disk;
use super::permit::hold_allows;
use crate::operations::replace_disk::helper_pod::{self, Helper};
use crate::site_requests::Error;
use crate::site_requests::pending;
use crate::site_requests::request;
use crate::site_requests::{Api, SiteView};

/// What is new on the member's disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum New {
    /// The metadata disk and all data disks. The member gets a new identity
    All,
    /// Only a data disk. The member keeps its identity
    Data,
    /// Only the metadata database, which Garage restores from the other nodes. The member keeps its identity
    Database,
}

/// What the Pods on the disks of a pool member are derived from. Without its DaemonSet, they have no settings to take.
pub async fn helper(api: &Api, site: &SiteView, member: &MemberName, image: &str) -> Result<Helper, Error> {
    let workload: Option<DaemonSet> =
        api.get(&names::daemon_set_name(&site.cluster.name_any(), pool_and_node(member)?.0)).await?;
    let template = workload.and_then(|set| set.spec?.template.spec).unwrap_or_default();
    Ok(Helper { template, image: image.to_owned() })
}

/// The command, or the manifest of a Job that does the same. `on_system_disk` lists the directories that need no disk of
/// their own. If only some data disks are new, `keep` has the name or the directory of each other one.
pub fn text(
    site: &SiteView,
    member: &str,
    new: New,
    keep: &[String],
    on_system_disk: &[String],
    job: Option<&Helper>,
) -> Result<String, Error> {
    let member_name = request::member_named(site, member)?;
    let (pool, layout) = held_disks(site, &member_name)?;
    let staying = staying(&swap::directories(pool, &layout), keep)?;
    let work = Work { staying, ..Work::new(pool, &layout, new, on_system_disk) };
    check_directories(&work, &member_name, on_system_disk)?;
    let Some(helper) = job else { return Ok(work.command()) };
    Ok(to_yaml(&helper_pod::spec::job(
        site.namespace(),
        &job::spec(&id(site)?, pool_and_node(&member_name)?, &work, helper),
    )))
}

/// The directories of the data disks that `--keep` names. `disks` has the name and the directory of each disk.
pub(super) fn staying(disks: &[(String, String)], keep: &[String]) -> Result<Vec<String>, Error> {
    let data = || disks.iter().filter(|(name, _)| name != METADATA);
    let directory = |word: &String| {
        let found = data().find(|(name, path)| name == word || *path == clean_path(word));
        found.map(|(_, path)| path.clone()).ok_or_else(|| {
            let all: Vec<String> = data().map(|(name, path)| format!("{name} ({path})")).collect();
            Error::usage(format!(
                "--keep {} is not a data disk of this member; it has {}",
                Quoted(word),
                all.join(", ")
            ))
        })
    };
    keep.iter().map(directory).collect()
}

fn check_directories(work: &Work, member: &MemberName, on_system_disk: &[String]) -> Result<(), Error> {
    let paths: Vec<&str> = work.directories().map(|(directory, _)| directory.path.as_str()).collect();
    if let Some(path) = paths.iter().find(|path| path.contains('\0')) {
        return Err(Error::failed(format!(
            "the directory {path:?} contains a NUL character; correct the pool's hostPath"
        )));
    }
    if let Some(unknown) = on_system_disk.iter().find(|path| !paths.contains(&clean_path(path).as_str())) {
        return Err(Error::usage(format!(
            "--allow-system-disk {} is not a directory of pool {}; its directories are {}",
            Quoted(unknown),
            pool_and_node(member)?.0,
            paths.join(", ")
        )));
    }
    Ok(())
}

/// The spec of a Pod that runs beside no Garage of a held pool member, and the member's directories.
pub fn access(site: &SiteView, member: &MemberName, helper: &Helper) -> Result<(Value, Vec<Disk>), Error> {
    permits(site, member)?;
    beside_no_garage(site, member, helper)
}

/// The same for a member that may still be running.
fn beside_no_garage(
    site: &SiteView,
    member: &MemberName,
    helper: &Helper,
) -> Result<(Value, Vec<Disk>), Error> {
    let (pool, layout) = declared_disks(site, member)?;
    let disk = |mount: &str, path: &str| Disk {
        mount: mount.to_owned(),
        source: json!({"hostPath": {"path": path, "type": "Directory"}}),
        sub_path: None,
    };
    let mut disks = vec![disk(METADATA_MOUNT, &layout.metadata_host_path)];
    disks.extend(layout.data_paths().iter().map(|data| disk(&data.path, &data.host_path)));
    Ok((
        job::spec(&id(site)?, pool_and_node(member)?, &Work::new(pool, &layout, New::Database, &[]), helper),
        disks,
    ))
}

fn pool_and_node(member: &MemberName) -> Result<(&PoolName, &KubernetesNodeName), Error> {
    match member {
        MemberName::Pool { pool, node } => Ok((pool, node)),
        MemberName::Claims { .. } => Err(Error::failed(format!("{member} is not a member of a pool"))),
    }
}

fn id(site: &SiteView) -> Result<ClusterId, Error> {
    site.cluster.id().ok_or_else(|| Error::failed(format!("{} has no UID", site.name())))
}

fn held_disks<'a>(site: &'a SiteView, member: &MemberName) -> Result<(&'a NodeLocalPool, DiskLayout), Error> {
    permits(site, member)?;
    declared_disks(site, member)
}

/// H30: whether a manual step may work on the member's disks.
fn permits(site: &SiteView, member: &MemberName) -> Result<(), Error> {
    is_out(site, member)?;
    hold_allows(site, member)
}

fn declared_disks<'a>(
    site: &'a SiteView,
    member: &MemberName,
) -> Result<(&'a NodeLocalPool, DiskLayout), Error> {
    let (name, _) = pool_and_node(member)?;
    let pool = site.cluster.spec.node_local_pools().iter().find(|pool| pool.name == *name);
    pool.and_then(|pool| Some((pool, pool.disk_layout()?)))
        .ok_or_else(|| Error::failed(format!("{} declares no disks for pool {name}", site.name())))
}

/// Garage must have ended, and the hold must still be requested: Garage would go on with the files that it has open.
pub(crate) fn is_out(site: &SiteView, member: &MemberName) -> Result<(), Error> {
    if pending::is_out(&site.cluster, member) {
        return Ok(());
    }
    Err(Error::refused(format!(
        "do not change the disks yet: {member} is not out of service, so Garage may be running. {}",
        site.how_to_hold(member)
    )))
}
