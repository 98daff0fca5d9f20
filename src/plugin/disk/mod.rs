//! `disk`: prepares the disks of a held member, with a shell command for its Node or with a Job.

mod job;
mod script;
#[cfg(test)]
mod tests;

use holdfast_crds::ids::{Pair, Quoted};
use holdfast_crds::manifest::to_yaml;
use holdfast_crds::names::clean_path;
use holdfast_crds::status::{NodeLocalService, ServicePhase};

use self::script::Work;
pub use self::script::on_metadata;
use crate::cluster::Site;
use crate::pending::hold_stands;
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
    let pair = request::pair(site, member)?;
    is_out(site, &pair)?;
    let pool = site.cluster.spec.node_local_pools().iter().find(|pool| pool.name == pair.pool);
    let Some((pool, layout)) = pool.and_then(|pool| Some((pool, pool.disk_layout()?))) else {
        return Err(Failure::error(format!("{} declares no disks for pool {}", site.name(), pair.pool)));
    };
    let work = Work::new(pool, &layout, new, on_system_disk);
    let paths: Vec<&str> = work.directories().map(|(directory, _)| directory.path.as_str()).collect();
    if let Some(unknown) = on_system_disk.iter().find(|path| !paths.contains(&clean_path(path).as_str())) {
        return Err(Failure::with(
            code::USAGE,
            format!(
                "--allow-system-disk {} is not a directory of pool {}; its directories are {}",
                Quoted(unknown),
                pair.pool,
                paths.join(", ")
            ),
        ));
    }
    let Some(image) = job else { return Ok(work.command()) };
    let id = site.cluster.id().ok_or_else(|| Failure::error(format!("{} has no UID", site.name())))?;
    Ok(to_yaml(&job::manifest(&id, &pair, &work, image)))
}

/// Garage must have ended, and the hold must still be requested: Garage would go on with the files that it has open.
fn is_out(site: &Site, pair: &Pair) -> Result<(), Failure> {
    let service = site.cluster.service().filter(|service| service.pair().as_ref() == Some(pair));
    if service.is_some_and(|service: &NodeLocalService| service.phase == ServicePhase::OutOfService)
        && hold_stands(&site.cluster)
    {
        return Ok(());
    }
    Err(Failure::with(
        code::ACT,
        format!(
            "do not change the disks yet: {pair} is not out of service, so Garage may be running. Run `kubectl holdfast hold{} \
             {pair}` (with --unverified if the member is broken), then `kubectl holdfast wait{} --for hold`",
            site.arguments(),
            site.arguments()
        ),
    ))
}
