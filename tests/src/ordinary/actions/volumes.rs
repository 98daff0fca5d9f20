//! What happens to claims and disks.

use serde_json::{Value, json};

use super::super::git::{CLUSTER, Intent, NODE};
use super::super::plan::{Pick, Trait};
use super::super::world::{SITE, World};
use super::{Action, any, claims};
use crate::error::Result;

pub(super) const ALL: &[Action] = &[
    action!("delete-claims", claims, delete_claims),
    action!("erase-claims", claims, erase_claims),
    action!("empty-disk", any, empty_disk),
    action!("size-typo", claims, size_typo),
    action!("grow-volumes", claims, grow_volumes),
    action!("class-typo", claims, class_typo),
];

/// Deletes claims of a site that has opted out of their protection for this moment.
async fn delete_unprotected(world: &mut World, claims: &[String]) -> Result<bool> {
    let (claims, label) = (claims.join(" "), "garage.rajsingh.info/deletion-protection");
    world.kubectl(&format!("label garagecluster {SITE} {label}=false --overwrite")).await?;
    world.kubectl(&format!("label pvc {claims} garage.rajsingh.info/protected-by-")).await?;
    let is_deleted = world.kubectl(&format!("delete pvc {claims} --ignore-not-found --wait=false")).await?;
    world.kubectl(&format!("label garagecluster {SITE} {label}-")).await?;
    Ok(is_deleted)
}

/// The claims stay until the Pod ends. Once the operator has noticed, nothing but force may end it.
async fn delete_claims(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if !world.may_damage(&member) {
        return Ok(());
    }
    let (claims, volumes) = (world.claims_of(&member).await?, world.volumes_of(&member).await?);
    let pod = world.pod_of(&member).await?;
    world.provisioner.give_up(volumes.clone());
    // A member that is not running loses its volumes at once.
    world.clients()?.force();
    if !delete_unprotected(world, &claims).await? {
        return Ok(());
    }
    world.pause(if claims[0].starts_with("own-") { 70 } else { 20 }).await;
    let is_planned = world.leaving.is_some()
        || world.cluster().await?["metadata"]["annotations"].to_string().contains(&member);
    let is_same = pod.zip(world.pod_of(&member).await?).is_some_and(|(before, now)| before.uid == now.uid);
    if is_same && !is_planned && !world.is_operator_down() && world.has_site() {
        world.provisioner.keep(&volumes);
        world.doomed = volumes;
    }
    Ok(())
}

/// A replacement without the runbook.
async fn erase_claims(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if world.may_damage(&member) {
        let claims = world.claims_of(&member).await?;
        world.provisioner.give_up(world.volumes_of(&member).await?);
        world.force()?;
        delete_unprotected(world, &claims[pick.below(2)..]).await?;
        world.kubectl(&format!("delete pod {member}-0 --ignore-not-found --wait=false")).await?;
    }
    Ok(())
}

/// A machine returns from repair with empty disks.
async fn empty_disk(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    if !world.may_damage(&member) {
        return Ok(());
    }
    let (pool, volumes) = (world.site.pools[0].clone(), world.provisioner.volumes());
    let mut paths: Vec<String> = world
        .volumes_of(&member)
        .await?
        .iter()
        .filter_map(|name| Some(volumes.get(name)?.path.clone()))
        .collect();
    if world.shape.has(Trait::Pool) {
        paths = vec![pool.metadata(), pool.data()];
    }
    world.force()?;
    world.power(&node, false).await?;
    world.recorder.note(&format!("# empty the disks of {member}"));
    paths.iter().try_for_each(|path| world.bed.disks.replace(&node, path))?;
    world.pause(10).await;
    world.power(&node, true).await?;
    world.force()
}

async fn edit_data(world: &mut World, intent: Intent, data: Value) -> Result<()> {
    let patch = json!({"spec": {"storage": {"data": data}}});
    let (kind, name) = if world.shape.has(Trait::Group) { (CLUSTER, SITE) } else { (NODE, "") };
    let edit = |object: &mut Value| {
        if object["spec"]["storage"]["data"].get("size").is_some() {
            json_patch::merge(object, &patch);
        }
    };
    world.commit(intent, |git| git.each(kind, name, edit)).await.map(drop)
}

async fn size_typo(world: &mut World, mut pick: Pick) -> Result<()> {
    edit_data(world, Intent::Mistake, json!({"size": pick.of(&["5Ti", "5Ti", "5Mi"])})).await
}

async fn grow_volumes(world: &mut World, _: Pick) -> Result<()> {
    edit_data(world, Intent::Meant, json!({"size": "8Gi"})).await
}

async fn class_typo(world: &mut World, _: Pick) -> Result<()> {
    edit_data(world, Intent::Mistake, json!({"storageClassName": "locl"})).await
}

/// The manual's steps for a claim that was deleted by mistake.
pub(in super::super) async fn rescue(world: &mut World, member: &str) -> Result<()> {
    let (namespace, claims) = (world.site.namespace.clone(), world.claims_of(member).await?.join(" "));
    let volumes = world.volumes_of(member).await?.join(" ");
    let suspended = |value: &str| {
        format!(
            r#"kubectl -n {namespace} patch garagenode {member} --type=merge -p '{{"spec":{{"maintenance":{{"suspended":{value}}}}}}}'"#
        )
    };
    world.clients()?.force();
    world.run(&format!(
        r#"set -e
for volume in {volumes}; do kubectl patch pv $volume -p '{{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}'; done
{}
kubectl -n {namespace} patch statefulset {member} --type=merge -p '{{"spec":{{"replicas":0,"persistentVolumeClaimRetentionPolicy":{{"whenScaled":"Retain"}}}}}}'
kubectl -n {namespace} wait --for=delete pvc {claims} --timeout=1m
for volume in {volumes}; do
  kubectl wait pv $volume --for=jsonpath='{{.status.phase}}'=Released
  kubectl patch pv $volume --type=merge -p '{{"spec":{{"claimRef":{{"uid":null,"resourceVersion":null}}}}}}'
done"#,
        suspended("true")
    ))
    .await?;
    world.doomed.clear();
    world.undo.push(suspended("null"));
    Ok(())
}
