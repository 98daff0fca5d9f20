//! The planned operations. Each stops at a random point, so that the next actions happen during it.

use serde_json::json;

use super::super::git::{self, Intent, NODE};
use super::super::plan::{Pick, Trait};
use super::super::world::{MINUTE, OUT_OF_SERVICE, World, member_name};
use super::{Action, any, claims, four, rebuild, three};
use crate::error::{Doing as _, Result};

pub(super) const ALL: &[Action] = &[
    action!("verify", any, verify),
    action!("hold", any, hold),
    action!("release", any, release),
    action!("replace-disk", any, replace_disk),
    action!("request-disk", rebuild::fits, super::replace_disk::request),
    action!("existing-claim", claims, existing_claim),
    action!("remove", four, remove),
    action!("remove-lost", four, remove_lost),
    action!("raise-factor", four, super::factor::raise),
    action!("add-member", three, add_member),
    action!("rollout", any, rollout),
    action!("rebuild", rebuild::fits, rebuild::rebuild),
    action!("new-token", any, new_token),
];

async fn verify(world: &mut World, _: Pick) -> Result<()> {
    world.holdfast("verify", "").await.map(drop)
}

/// Holds a member, after a proof or without one. Returns whether the operator then says that it is out of service.
pub(in super::super) async fn take_out(world: &mut World, member: &str, is_verified: bool) -> Result<bool> {
    world.await_notice().await;
    if is_verified && world.holdfast("verify", "").await? && world.is_true("Ready").await? {
        world.holdfast("wait", "--timeout 3m").await?;
    }
    if !world
        .holdfast("hold", &format!("{member}{}", if is_verified { "" } else { " --unverified --yes" }))
        .await?
    {
        return Ok(false);
    }
    if world.damaged.as_deref() == Some(member) {
        world.provisioner.give_up(world.doomed.clone());
    }
    let is_safe = world.holdfast("wait", "--for hold --timeout 1m").await?;
    Ok(is_safe || !is_verified && world.reason("NodeLocalOutOfService").await? == "Stopped")
}

async fn hold(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    take_out(world, &member, pick.coin()).await.map(drop)
}

async fn release(world: &mut World, _: Pick) -> Result<()> {
    world.holdfast("release", "").await.map(drop)
}

/// Step 3 of the runbooks, for a member that is out of service. `new` is `all` or `data`.
pub(in super::super) async fn swap(world: &World, member: &str, new: &str) -> Result<()> {
    let Some((_, node)) = member.split_once('/') else {
        return world.holdfast("replace-claims", &format!("{member} --new {new} --yes")).await.map(drop);
    };
    world.recorder.note(&format!("# on {node}, replace the disks ({new}) and create their marker files"));
    let (pool, disks) = (&world.site.pools[0], &world.bed.disks);
    for path in [pool.data(), pool.metadata()].iter().take(if new == "all" { 2 } else { 1 }) {
        disks.replace(node, path)?;
        disks.mark(node, path)?;
    }
    let layout = disks.path(node, &pool.metadata()).join("data_layout");
    if layout.exists() {
        std::fs::remove_file(layout).doing(|| "removing data_layout")?;
    }
    Ok(())
}

/// Steps 4 to 6 of the runbooks, as far as `pick` says.
async fn bring_back(world: &World, member: &str, mut pick: Pick) -> Result<()> {
    let steps = pick.below(4);
    if steps > 0 {
        world.holdfast("release", "").await?;
    }
    if steps > 1 && !world.holdfast("wait", "--for release --timeout 90s").await? {
        world.holdfast("replace", &format!("{member} --yes")).await?;
    }
    if steps > 2 {
        world.holdfast("wait", "--for replacement --timeout 2m").await?;
        world.holdfast("verify", "").await?;
    }
    Ok(())
}

async fn replace_disk(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if world.may_damage(&member) && take_out(world, &member, pick.coin()).await? {
        swap(world, &member, if pick.below(3) == 0 { "data" } else { "all" }).await?;
        bring_back(world, &member, pick).await?;
    }
    Ok(())
}

async fn existing_claim(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if !world.may_damage(&member) || !take_out(world, &member, pick.coin()).await? {
        return Ok(());
    }
    let own = |volume: &str| json!({"existingClaim": format!("own-{volume}"), "size": null, "storageClassName": null});
    let patch = json!({"spec": {"storage": {"metadata": own("metadata"), "data": own("data")}}});
    let claims = ["own-metadata", "own-data"].map(|name| git::claim(&world.site, name));
    let is_applied = world
        .commit(Intent::Meant, |git| {
            git.remove("PersistentVolumeClaim", "own-");
            git.0.extend(claims.clone());
            git.merge(NODE, &member, &patch);
        })
        .await?;
    if is_applied && world.shape.has(Trait::Group) {
        world.kubectl(&format!("patch garagenode {member} --type=merge -p '{patch}'")).await?;
    }
    bring_back(world, &member, pick).await
}

/// Records a requested removal. Its end may erase the member's volumes.
async fn expect_removal(world: &mut World, member: &str) -> Result<bool> {
    let node = world.json(&format!("garagenode {}", World::garage_node(member))).await?;
    let (Some(identity), None) = (node["status"]["nodeId"].as_str(), &world.leaving) else {
        return Ok(false);
    };
    world.leaving = Some((member.to_owned(), identity.to_owned()));
    if world.shape.has(Trait::DeleteClaims) {
        world.provisioner.give_up(world.volumes_of(member).await?);
    }
    Ok(true)
}

async fn remove(world: &mut World, mut pick: Pick) -> Result<()> {
    let scales = pick.coin() && world.shape.has(Trait::Group);
    let member = if scales { member_name(&world.shape, &world.lane, 3) } else { world.member(&mut pick) };
    if !expect_removal(world, &member).await? {
        return Ok(());
    }
    let is_accepted = if scales {
        world.edit(Intent::Meant, json!({"storage": {"replicas": 3}})).await?
    } else {
        world.holdfast("remove", &format!("{member} --yes")).await?
    };
    if is_accepted {
        world.holdfast("wait", &format!("--for removal --timeout {}", pick.of(&["5s", "1m"]))).await?;
    }
    Ok(())
}

/// A machine dies, its member is removed, and the machine may return.
async fn remove_lost(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    if world.shape.has(Trait::Crowded)
        || !world.may_damage(&member)
        || !expect_removal(world, &member).await?
    {
        return Ok(());
    }
    world.force()?;
    world.power(&node, false).await?;
    world.pause(60).await;
    if world.holdfast("remove", &format!("{member} --lost --yes")).await? {
        world
            .run(&format!("kubectl taint --overwrite nodes {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute"))
            .await?;
        world.holdfast("wait", &format!("--for removal --timeout {}", pick.of(&["5s", "5m", "5m"]))).await?;
    }
    if pick.below(3) > 0 {
        world.restore_nodes().await?;
    }
    world.noticed_within(MINUTE);
    Ok(())
}

async fn add_member(world: &mut World, _: Pick) -> Result<()> {
    let member = member_name(&world.shape, &world.lane, 3);
    if world.members.contains(&member) || !world.has_site() {
        return Ok(());
    }
    let is_added = if world.shape.has(Trait::Pool) {
        world.select(&world.lane.nodes[3]).await?;
        true
    } else if world.shape.has(Trait::Group) {
        world.edit(Intent::Meant, json!({"storage": {"replicas": 4}})).await?
    } else {
        let node = git::garage_node(&world.site, &member);
        world.commit(Intent::Meant, |git| git.0.push(node.clone())).await?
    };
    world.members.extend(is_added.then_some(member));
    Ok(())
}

async fn rollout(world: &mut World, mut pick: Pick) -> Result<()> {
    let resources = json!({"requests": {"memory": format!("{}Mi", 10 + pick.below(50))}});
    world.edit_pods(Intent::Meant, json!({"resources": resources})).await.map(drop)
}

/// A changed Secret starts a rollout, during which the members have different tokens.
async fn new_token(world: &mut World, _: Pick) -> Result<()> {
    let (name, token) =
        (world.site.secret(), format!("admin-token-{}-of-{}", world.tokens.len(), world.site.namespace));
    let patch = json!({"stringData": {"admin-token": token}});
    if world.commit(Intent::Meant, |git| git.merge("Secret", &name, &patch)).await? {
        world.tokens.push(token.clone());
        world.site.token = token;
    }
    Ok(())
}
