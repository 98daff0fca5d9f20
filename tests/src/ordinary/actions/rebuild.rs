//! The rolling rebuild. It stops after its first member, so that the next actions meet members with different engines.

use serde_json::{Value, json};

use super::super::git::{CLUSTER, Intent};
use super::super::plan::{Pick, Shape, Trait};
use super::super::world::{SITE, World};
use crate::error::Result;

const REBUILD: &str = "garage.rajsingh.info/rebuild";

/// A provisioner that names a directory after its claim cannot give a member a new volume beside its old one.
pub(super) fn fits(shape: &Shape) -> bool {
    !shape.has(Trait::NamedPaths) && !shape.has(Trait::Single)
}

/// Commits a new token with this edit of the spec.
async fn request(world: &mut World, spec: Value) -> Result<bool> {
    let old = world.applied.get(CLUSTER, SITE).and_then(|it| it["metadata"]["annotations"][REBUILD].as_str());
    let patch = json!({"metadata": {"annotations": {REBUILD: format!("{}x", old.unwrap_or("rebuild-"))}}, "spec": spec});
    let is_accepted = world.commit(Intent::Meant, |git| git.merge(CLUSTER, SITE, &patch)).await?;
    if is_accepted {
        // Every member may now lose its identity.
        world.first_roles.clear();
    }
    Ok(is_accepted)
}

/// The member that is in the middle of its turn.
pub(in super::super) async fn turn(world: &World) -> Result<Option<String>> {
    Ok(world.cluster().await?["status"]["memberRebuild"]["current"].as_str().map(str::to_owned))
}

pub(super) async fn rebuild(world: &mut World, mut pick: Pick) -> Result<()> {
    if world.damaged.is_some() || world.leaving.is_some() {
        world.recorder.note("# skipped: a member is damaged or leaving");
        return Ok(());
    }
    world.await_notice().await;
    let other = if world.spec("/database/engine") == "sqlite" { "lmdb" } else { "sqlite" };
    let spec = if pick.below(4) < 3 { json!({"database": {"engine": other}}) } else { json!({}) };
    if !request(world, spec).await? {
        return Ok(());
    }
    world.holdfast("rebuild", "--resume --yes --timeout 30s").await?;
    world.holdfast("rebuild", "--pause").await?;
    world.holdfast("rebuild", "--yes --timeout 10m").await?;
    world.damaged = turn(world).await?;
    if pick.coin() {
        let patch = json!({"metadata": {"annotations": {REBUILD: null}}});
        world.commit(Intent::Mistake, |git| git.merge(CLUSTER, SITE, &patch)).await?;
    }
    Ok(())
}

/// What the messages of `MembersRebuilt` ask for.
pub(in super::super) async fn finish(world: &mut World) -> Result<()> {
    if world.reason("MembersRebuilt").await? == "Incomplete" {
        request(world, json!({})).await?;
    }
    world.holdfast("rebuild", "--resume --yes --timeout 15m").await.map(drop)
}
