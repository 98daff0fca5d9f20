//! A disk replacement that is requested in Git. The operator carries it on during the next actions.

use serde_json::json;

use super::super::git::{CLUSTER, Intent};
use super::super::plan::Pick;
use super::super::world::{SITE, World};
use crate::error::Result;

const REQUEST: &str = "garage.rajsingh.info/replace-disk-request";

pub(super) async fn request(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if world.leaving.is_some() || !world.may_damage(&member) {
        return Ok(());
    }
    world.await_notice().await;
    let node = world.json(&format!("garagenode {}", World::garage_node(&member))).await?;
    let Some(identity) = node["status"]["nodeId"].as_str() else { return Ok(()) };
    let value = format!("{member}/{identity} pause new={}", if pick.below(3) == 0 { "data" } else { "all" });
    let patch = |value: Option<&str>| json!({"metadata": {"annotations": {REQUEST: value}}});
    if !world.commit(Intent::Meant, |git| git.merge(CLUSTER, SITE, &patch(Some(&value)))).await? {
        return Ok(());
    }
    // The command retains the volumes, and is gone at some later step.
    world
        .holdfast("replace-disk", &format!("{member} --yes --timeout {}s", [1, 45, 100][pick.below(3)]))
        .await?;
    if pick.below(3) == 0 {
        world.commit(Intent::Meant, |git| git.merge(CLUSTER, SITE, &patch(None))).await?;
    }
    Ok(())
}

/// What the messages of `DiskReplaced` ask for.
pub(in super::super) async fn finish(world: &mut World, member: &str) -> Result<()> {
    let site = world.cluster().await?;
    let record =
        site["metadata"]["annotations"]["garage.rajsingh.info/replace-disk"].as_str().unwrap_or_default();
    let flags = match world.reason("DiskReplaced").await?.as_str() {
        "ConfirmSwapped" => {
            if let Some((_, node)) = member.split_once('/') {
                world.recorder.note(&format!("# on {node}, replace the disks"));
                let pool = &world.site.pools[0];
                for path in [pool.data(), pool.metadata()].iter().take(if record.contains(r#""new":"all""#) {
                    2
                } else {
                    1
                }) {
                    world.bed.disks.replace(node, path)?;
                }
            }
            "--swapped"
        }
        "ConfirmUnverified" => "--unverified",
        "Paused" => "--cancel",
        "Blocked" if site["metadata"]["annotations"][REQUEST].is_null() => "--cancel",
        _ if record.contains(r#""step":"Cancel""#) => "--cancel",
        _ => "",
    };
    world.holdfast("replace-disk", &format!("{member} --yes --timeout 2m {flags}")).await.map(drop)
}
