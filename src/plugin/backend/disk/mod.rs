//! `disk`: prepares the disks of a held member, with a shell command for its Node or with a Job.

pub mod aside;
mod job;
mod script;
pub mod swap;
#[cfg(test)]
mod tests;

use holdfast_crds::claims::METADATA_MOUNT;
use holdfast_crds::ids::{MemberName, Quoted};
use holdfast_crds::manifest::to_yaml;
use holdfast_crds::names::{ClusterId, DiskLayout, clean_path};
use holdfast_crds::status::{NodeLocalService, ServicePhase};
use holdfast_crds::v1beta2::NodeLocalPool;
use serde_json::{Value, json};

use self::script::Work;
pub use self::script::{on_metadata, require_unused};
use crate::cluster::Site;
use crate::pending::is_hold_requested;
use crate::restore::Disk;
use crate::{Failure, code, request};

/// What is new on the member's disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum New {
    /// The metadata disk and all data disks. The member gets a new identity
    All,
    /// Only a data disk. The member keeps its identity
    Data,
    /// Only the metadata database, which Garage restores from the other nodes. The member keeps its identity
    Database,
}

/// The command, or the manifest of a Job that runs it with this image. `on_system_disk` lists the directories that need no disk of
/// their own.
pub fn text(
    site: &Site,
    member: &str,
    new: New,
    on_system_disk: &[String],
    job: Option<&str>,
) -> Result<String, Failure> {
    let member_name = request::member_named(site, member)?;
    let (pool, layout) = held_disks(site, &member_name)?;
    let work = Work::new(pool, &layout, new, on_system_disk);
    check_directories(&work, &member_name, on_system_disk)?;
    let Some(image) = job else { return Ok(work.command()) };
    Ok(to_yaml(&job::manifest(&id(site)?, &member_name, &work, image)))
}

fn check_directories(work: &Work, member: &MemberName, on_system_disk: &[String]) -> Result<(), Failure> {
    let paths: Vec<&str> = work.directories().map(|(directory, _)| directory.path.as_str()).collect();
    if let Some(path) = paths.iter().find(|path| path.contains('\0')) {
        return Err(Failure::error(format!(
            "the directory {path:?} contains a NUL character; correct the pool's hostPath"
        )));
    }
    if let Some(unknown) = on_system_disk.iter().find(|path| !paths.contains(&clean_path(path).as_str())) {
        return Err(Failure::with(
            code::USAGE,
            format!(
                "--allow-system-disk {} is not a directory of pool {}; its directories are {}",
                Quoted(unknown),
                member.pool,
                paths.join(", ")
            ),
        ));
    }
    Ok(())
}

/// The spec of a Pod that runs beside no Garage of a held pool member, and the member's directories.
pub fn access(site: &Site, member: &MemberName, image: &str) -> Result<(Value, Vec<Disk>), Failure> {
    let (pool, layout) = held_disks(site, member)?;
    let disk = |mount: &str, path: &str| Disk {
        mount: mount.to_owned(),
        source: json!({"hostPath": {"path": path, "type": "Directory"}}),
    };
    let mut disks = vec![disk(METADATA_MOUNT, &layout.metadata_host_path)];
    disks.extend(layout.data_paths().iter().map(|data| disk(&data.path, &data.host_path)));
    let mut job = job::manifest(&id(site)?, member, &Work::new(pool, &layout, New::Database, &[]), image);
    Ok((job["spec"]["template"]["spec"].take(), disks))
}

fn id(site: &Site) -> Result<ClusterId, Failure> {
    site.cluster.id().ok_or_else(|| Failure::error(format!("{} has no UID", site.name())))
}

fn held_disks<'a>(site: &'a Site, member: &MemberName) -> Result<(&'a NodeLocalPool, DiskLayout), Failure> {
    is_out(site, member)?;
    declared_disks(site, member)
}

fn declared_disks<'a>(
    site: &'a Site,
    member: &MemberName,
) -> Result<(&'a NodeLocalPool, DiskLayout), Failure> {
    let pool = site.cluster.spec.node_local_pools().iter().find(|pool| pool.name == member.pool);
    pool.and_then(|pool| Some((pool, pool.disk_layout()?)))
        .ok_or_else(|| Failure::error(format!("{} declares no disks for pool {}", site.name(), member.pool)))
}

/// Garage must have ended, and the hold must still be requested: Garage would go on with the files that it has open.
fn is_out(site: &Site, member: &MemberName) -> Result<(), Failure> {
    let service = site.cluster.service().filter(|service| service.pair().as_ref() == Some(member));
    if service.is_some_and(|service: &NodeLocalService| service.phase == ServicePhase::OutOfService)
        && is_hold_requested(&site.cluster)
    {
        return Ok(());
    }
    Err(Failure::with(
        code::ACT,
        format!(
            "do not change the disks yet: {member} is not out of service, so Garage may be running. Run `kubectl holdfast hold{} \
             {member}` (with --unverified if the member is broken), then `kubectl holdfast wait{} --for hold`",
            site.arguments(),
            site.arguments()
        ),
    ))
}
