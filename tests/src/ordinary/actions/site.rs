//! What happens to the site as a whole, to its namespace, and to the objects that the operator creates.

use serde_json::json;

use super::super::git::{BUCKET, CLUSTER, GRANT, Intent, KEY, NODE};
use super::super::plan::{Pick, Trait};
use super::super::world::{MINUTE, SITE, World};
use super::{Action, any};
use crate::error::Result;

pub(super) const ALL: &[Action] = &[
    action!("prune-site", any, prune_site),
    action!("orphan-site", any, orphan_site),
    action!("rename-site", any, rename_site),
    action!("lose-namespace", any, lose_namespace),
    action!("reconcile", any, reconcile),
    action!("delete-secret", any, delete_secret),
    action!("delete-child", any, delete_child),
    action!("suspend", any, suspend),
];

/// What a backup tool leaves out of an object.
pub(super) const STRIP: &str = "del(.status, (.metadata | .uid, .resourceVersion, .ownerReferences, .managedFields, .creationTimestamp))";

/// Like Velero, so that Flux can still remove the fields that it had set.
const RESTORE_FIELD_OWNERS: &str = r#"jq -r '.items[] | select(.kind | startswith("Garage")) | .kind as $kind | .metadata
  | "kubectl -n \(.namespace) patch \($kind) \(.name) --type=merge -p \({metadata: {managedFields}} | tojson | @sh)"' whole.json | sh"#;

/// Makes sure that the deletion of the site does not ask for its claims, and announces the outage.
pub(super) async fn prepare_deletion(world: &mut World) -> Result<bool> {
    let retain = json!({"storage": {"pvcRetentionPolicy": {"whenDeleted": "Retain"}}});
    let deletes = world.spec("/storage/pvcRetentionPolicy/whenDeleted") == "Delete";
    if !world.has_site() || world.cluster().await?["metadata"].get("deletionTimestamp").is_some() {
        return Ok(false);
    }
    if deletes && !world.edit(Intent::Meant, retain).await? {
        return Ok(false);
    }
    world.pause(if deletes { 10 } else { 0 }).await;
    world.force()?;
    world.clients()?.set_deleted(true);
    Ok(true)
}

async fn prune_site(world: &mut World, mut pick: Pick) -> Result<()> {
    if !prepare_deletion(world).await? {
        return Ok(());
    }
    let kinds: &[&str] = if pick.coin() { &[CLUSTER] } else { &[CLUSTER, NODE, BUCKET, KEY, GRANT] };
    world.commit(Intent::Mistake, |git| kinds.iter().for_each(|kind| git.remove(kind, ""))).await?;
    world.pause(*pick.of(&[2, 20, 20])).await;
    if pick.below(4) > 0 {
        world.revert().await?;
        world.await_return().await?;
    }
    Ok(())
}

async fn orphan_site(world: &mut World, _: Pick) -> Result<()> {
    if prepare_deletion(world).await? {
        world
            .kubectl(&format!("delete garagecluster {SITE} --cascade=orphan --ignore-not-found --timeout=1m"))
            .await?;
        world.reconcile().await?;
        world.await_return().await?;
    }
    Ok(())
}

/// For Flux, a rename creates a second site and prunes the first. The administrator notices that, and reverts it.
async fn rename_site(world: &mut World, mut pick: Pick) -> Result<()> {
    if prepare_deletion(world).await? {
        let rename = json!({"metadata": {"name": format!("{SITE}-renamed")}});
        world.commit_in_order(Intent::Mistake, pick.coin(), |git| git.merge(CLUSTER, SITE, &rename)).await?;
        world.pause(40).await;
        world.revert().await?;
        world.await_return().await?;
    }
    Ok(())
}

/// The namespace is deleted, and comes back from Git or from a backup, as the manual describes.
async fn lose_namespace(world: &mut World, mut pick: Pick) -> Result<()> {
    let (namespace, from_backup) = (world.site.namespace.clone(), pick.coin());
    // The manual excludes both: the first is not in Git, and a backup of deleted claims is no backup.
    let is_excluded = world.shape.has(Trait::Group)
        && world.applied.get("PersistentVolumeClaim", "").is_some()
        || !world.doomed.is_empty();
    if is_excluded || world.is_operator_down() || !prepare_deletion(world).await? {
        return Ok(());
    }
    world.restore_nodes().await?;
    let kinds = "secrets,configmaps,pvc,services,statefulsets,daemonsets,pdb,garagereferencegrants,garageclusters,garagenodes,garagebuckets,garagekeys";
    let unbound = r#"del(.spec.clusterIP | select(. != "None")) | del(.spec.clusterIPs) | del(.metadata.annotations["pv.kubernetes.io/bind-completed"])"#;
    let volumes = format!(
        r#"kubectl get pv -l bed/site={namespace} -o json | jq -r '.items[] | select(.status.phase == "Bound") | .metadata.name'"#
    );
    world.must(&format!(
        r#"set -e
kubectl -n {namespace} get {kinds} -o json --show-managed-fields | tee whole.json |
  jq '.items |= map(select(.metadata.name != "kube-root-ca.crt" and .metadata.deletionTimestamp == null) | {STRIP} | {unbound})' >backup.json
{volumes} >volumes.txt
for volume in $(cat volumes.txt); do kubectl patch pv $volume -p '{{"spec":{{"persistentVolumeReclaimPolicy":"Retain"}}}}'; done
{}"#,
        World::tear_down(&namespace)
    ))
    .await?;
    // Meanwhile, the commands that would undo earlier steps have lost their objects.
    world.undo.retain(|line| line.contains(" node "));
    world.run(&format!("kubectl wait --for=delete namespace/{namespace} --timeout=4m")).await?;
    let unbind = r#"{"spec":{"claimRef":{"uid":null,"resourceVersion":null}}}"#;
    world
        .must(&format!(
            "for volume in $(cat volumes.txt); do kubectl patch pv $volume --type=merge -p '{unbind}'; done"
        ))
        .await?;
    if from_backup {
        world.run(&format!("kubectl create namespace {namespace} && kubectl create -f backup.json")).await?;
        world.run(RESTORE_FIELD_OWNERS).await?;
    }
    world.reconcile().await?;
    world.await_return().await
}

async fn reconcile(world: &mut World, _: Pick) -> Result<()> {
    world.reconcile().await.map(drop)
}

async fn delete_secret(world: &mut World, mut pick: Pick) -> Result<()> {
    let (namespace, secret) = (world.site.namespace.clone(), format!("{SITE}-rpc-secret"));
    if pick.below(3) == 0 {
        world.kubectl(&format!("delete secret {}", world.site.secret())).await?;
    } else if world
        .kubectl(&format!("get secret {secret} -o json >rpc.new && jq '{STRIP}' rpc.new >rpc.json"))
        .await?
    {
        world.kubectl(&format!("delete secret {secret}")).await?;
        world.undo.push(format!(
            "kubectl -n {namespace} get secret {secret} -o name || kubectl create -f rpc.json"
        ));
    }
    world.noticed_within(MINUTE + MINUTE / 4);
    Ok(())
}

async fn delete_child(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let workload = if world.shape.has(Trait::Pool) {
        "daemonsets --all".to_owned()
    } else {
        format!("statefulset {member}")
    };
    let objects = [
        workload,
        format!("garagenode {}", World::garage_node(&member)),
        "services --all".to_owned(),
        "pdb --all".to_owned(),
        format!("configmaps -l garage.rajsingh.info/cluster={SITE}"),
    ];
    world.force()?;
    world.kubectl(&format!("delete {} --wait=false", pick.of(&objects))).await?;
    world.noticed_within(MINUTE);
    Ok(())
}

async fn suspend(world: &mut World, _: Pick) -> Result<()> {
    world.edit(Intent::Mistake, json!({"maintenance": {"suspended": true}})).await?;
    world.noticed_within(MINUTE / 6);
    Ok(())
}
