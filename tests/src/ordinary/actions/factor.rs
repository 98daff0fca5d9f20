//! Raising the replication factor of a site with four members from 3 to 4.

use serde_json::{Value, json};

use super::super::git::{CLUSTER, Intent};
use super::super::plan::Pick;
use super::super::world::{MINUTE, World};
use crate::error::{Error, Result};

const REQUEST: &str = "garage.rajsingh.info/raise-replication-factor";
/// The phases in which the site does not serve clients.
const DOWNTIME: [&str; 6] = ["Restarting", "Applying", "Syncing", "Copying", "Opening", "RollingBack"];

fn phase(cluster: &Value) -> &str {
    cluster["status"]["factorChange"]["phase"].as_str().unwrap_or_default()
}

/// Whether a change has not ended.
pub(in super::super) fn is_open(cluster: &Value) -> bool {
    !["", "Completed", "RolledBack"].contains(&phase(cluster))
}

async fn commit(world: &mut World, request: Option<&str>, factor: u8) -> Result<bool> {
    let patch =
        json!({"metadata": {"annotations": {REQUEST: request}}, "spec": {"replication": {"factor": factor}}});
    world.commit(Intent::Meant, |git| git.merge(CLUSTER, "", &patch)).await
}

/// Commits the request and waits for a phase, so that the next actions happen during the change. The commit is sometimes reverted.
pub(super) async fn raise(world: &mut World, mut pick: Pick) -> Result<()> {
    if !world.has_site() || !commit(world, Some("3-to-4"), 4).await? {
        return Ok(());
    }
    world.clients()?.expect_downtime(true);
    let wanted = *pick.of(&["Proving", "Restarting", "Syncing", "Verifying"]);
    let reached = world.retry(6 * MINUTE, async || {
        let cluster = world.cluster().await?;
        if [wanted, "Completed"].contains(&phase(&cluster)) {
            Ok(())
        } else {
            Err(Error::other(phase(&cluster)))
        }
    });
    if let Err(last) = reached.await {
        world.recorder.note(&format!("# the change has not reached {wanted}: {last}"));
    }
    if pick.below(3) == 0 {
        commit(world, None, 3).await?;
    }
    Ok(())
}

/// Tells the clients when the announced downtime is over.
pub(in super::super) async fn notice(world: &World) -> Result<()> {
    let cluster = world.cluster().await?;
    let is_requested = cluster["metadata"]["annotations"].get(REQUEST).is_some();
    let is_ahead = is_requested && !["Verifying", "Completed"].contains(&phase(&cluster));
    world.clients()?.expect_downtime(is_ahead || DOWNTIME.contains(&phase(&cluster)));
    Ok(())
}
