//! Edits of the GarageCluster, most of them with a typo, and their revert.

use serde_json::json;

use super::super::git::{self, Intent};
use super::super::plan::{Pick, Trait};
use super::super::world::{MINUTE, World};
use super::{Action, any, claims, group, pool};
use crate::error::Result;

pub(super) const ALL: &[Action] = &[
    action!("image-typo", any, image_typo),
    action!("pod-typo", any, pod_typo),
    action!("secret-typo", any, secret_typo),
    action!("factor-typo", any, factor_typo),
    action!("replicas-typo", group, replicas_typo),
    action!("pool-typo", pool, pool_typo),
    action!("spread", claims, spread),
    action!("budget", claims, budget),
    action!("revert", any, revert),
];

async fn image_typo(world: &mut World, _: Pick) -> Result<()> {
    let image = world.spec("/image").as_str().unwrap_or_default().replacen("garage", "garrage", 1);
    world.edit(Intent::Mistake, json!({"image": image})).await.map(drop)
}

async fn pod_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    let typos = [
        json!({"resources": {"requests": {"memory": "512Ti"}}}),
        json!({"nodeSelector": {"disk": "sdd"}}),
        json!({"priorityClassName": "hihg"}),
        json!({"envFrom": [{"secretRef": {"name": "setings"}}]}),
    ];
    world.edit_pods(Intent::Mistake, pick.of(&typos).clone()).await.map(drop)
}

async fn secret_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    let typos = [
        json!({"admin": {"adminTokenSecretRef": {"name": "site-a-admni"}}}),
        json!({"admin": {"adminTokenSecretRef": {"key": "token"}}}),
        json!({"network": {"rpcSecretRef": {"name": "site-a-rpc", "key": "rpc-secret"}}}),
    ];
    world.edit(Intent::Mistake, pick.of(&typos).clone()).await.map(drop)
}

async fn factor_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    let typos = [json!({"replication": {"factor": 2}}), json!({"database": {"engine": "sqlite"}})];
    world.edit(Intent::Mistake, pick.of(&typos).clone()).await.map(drop)
}

/// No site may go below its factor, so none of these asks for a removal.
async fn replicas_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    let replicas = pick.below(if world.members.len() == 3 { 3 } else { 2 });
    world.edit(Intent::Mistake, json!({"storage": {"replicas": replicas}})).await.map(drop)
}

async fn pool_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    let typos = [
        json!({"name": "fsat"}),
        json!({"selector": {"matchLabels": {"disk": "sdd"}}}),
        json!({"data": {"hostPath": "/srv/garage/fast/dta"}}),
        json!({"capacity": "1Ki"}),
    ];
    let typo = pick.of(&typos);
    world.commit(Intent::Mistake, |git| git.merge_pool(typo)).await.map(drop)
}

/// On a crowded site, this rule cannot be met.
async fn spread(world: &mut World, _: Pick) -> Result<()> {
    let intent = if world.shape.has(Trait::Crowded) { Intent::Mistake } else { Intent::Meant };
    world.edit(intent, json!({"storage": {"affinity": git::anti_affinity()}})).await.map(drop)
}

async fn budget(world: &mut World, mut pick: Pick) -> Result<()> {
    let budgets = [json!({"enabled": true}), json!({"enabled": false})];
    world.edit(Intent::Meant, json!({"storage": {"podDisruptionBudget": pick.of(&budgets)}})).await?;
    world.noticed_within(MINUTE / 4);
    Ok(())
}

async fn revert(world: &mut World, _: Pick) -> Result<()> {
    world.revert().await.map(drop)
}
