//! Disks that come back where they do not belong: a replaced one, a restored copy, and data without its metadata.

use serde_json::json;

use super::super::git::{CLUSTER, Intent, NODE};
use super::super::invariants::Invariant;
use super::super::plan::{Pick, Trait};
use super::super::world::{MINUTE, SITE, World};
use super::site::{STRIP, prepare_deletion};
use super::{Action, any, claims};
use crate::error::{Error, Result};
use crate::site::{Member, Site};

pub(super) const ALL: &[Action] = &[
    action!("old-disk", any, old_disk),
    action!("restore-copy", claims, restore_copy),
    action!("empty-metadata", any, empty_metadata),
];

/// The size of a disk that holds a copy.
const COPY: u64 = 20 << 30;

/// The Node of a member, and the directories of its metadata and its data.
struct Disks {
    node: String,
    paths: [String; 2],
}

impl Disks {
    async fn of(world: &World, member: &str) -> Result<Option<Self>> {
        let Some(node) = world.node_of(member).await? else { return Ok(None) };
        if world.shape.has(Trait::Pool) {
            let pool = &world.site.pools[0];
            return Ok(Some(Self { node, paths: [pool.metadata(), pool.data()] }));
        }
        let volumes = world.provisioner.volumes();
        let names = world.volumes_of(member).await?;
        let paths: Vec<String> =
            names.iter().filter_map(|name| Some(volumes.get(name)?.path.clone())).collect();
        Ok(paths.try_into().ok().map(|paths| Self { node, paths }))
    }

    /// Those of every member, if the site is ready and nothing else is wrong with its disks.
    async fn of_all(world: &World) -> Result<Option<Vec<Self>>> {
        let is_calm = world.doomed.is_empty() && !world.is_operator_down() && world.is_true("Ready").await?;
        if !is_calm || world.healthy_roles().await.is_err() || !world.is_true("NodeLocalPoolsReady").await? {
            world.recorder.note("# skipped: the site is not ready");
            return Ok(None);
        }
        let mut all = Vec::new();
        for member in &world.members {
            all.push(Self::of(world, member).await?);
        }
        Ok(all.into_iter().collect())
    }

    /// Copies one of them to a new disk of the same Node, and returns its directory. The end of the plan removes it.
    fn keep(&self, world: &World, index: usize) -> Result<String> {
        let to = format!("/srv/{}/copy-{:08x}", world.site.namespace, rand::random::<u32>());
        world.bed.disks.duplicate(&self.node, &self.paths[index], &to, COPY)?;
        Ok(to)
    }

    /// Reboots the machine with these files on the disks, or with empty disks. Returns copies of what they held.
    async fn exchange(&self, world: &mut World, content: Option<&[String; 2]>) -> Result<[String; 2]> {
        world.force()?;
        world.power(&self.node, false).await?;
        let kept = [self.keep(world, 0)?, self.keep(world, 1)?];
        for (index, path) in self.paths.iter().enumerate() {
            match content {
                Some(content) => world.bed.disks.copy_files(&self.node, &content[index], path)?,
                None => world.bed.disks.wipe(&self.node, path)?,
            }
        }
        world.power(&self.node, true).await?;
        Ok(kept)
    }
}

async fn identity(world: &World, member: &Member) -> Result<String> {
    let info = world.site_as_known_to(member).await?.admin_get(member, "GetNodeInfo?node=self").await?;
    let id = info["success"].as_object().and_then(|nodes| nodes.keys().next().cloned());
    id.ok_or_else(|| Error::other(format!("{} does not report its identity", member.pod)))
}

/// A member is replaced. Then its machine boots with the old disks, until the administrator notices that.
async fn old_disk(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    if Disks::of_all(world).await?.is_none() || !world.may_damage(&member) {
        return Ok(());
    }
    let (Some(disks), Some(pod)) = (Disks::of(world, &member).await?, world.pod_of(&member).await?) else {
        return Ok(());
    };
    let old = identity(world, &pod).await?;
    world.recorder.note(&format!("# swap the disks of {member} for empty ones"));
    let old_disks = disks.exchange(world, None).await?;
    let request = || async {
        let is_accepted = world.holdfast("replace", &format!("{member} --yes")).await?;
        if is_accepted { Ok(()) } else { Err(Error::other("the replacement is refused")) }
    };
    if world.retry(MINUTE, request).await.is_err()
        || !world.holdfast("wait", "--for replacement --timeout 4m").await?
    {
        return Ok(());
    }
    world.removed.insert(old.clone());
    world.recorder.note(&format!("# mount the old disks of {member} again"));
    let new_disks = disks.exchange(world, Some(&old_disks)).await?;
    for _ in 0..10 {
        world.pause(3).await;
        if let Some(pod) = world.pod_of(&member).await?
            && identity(world, &pod).await.is_ok_and(|running| running == old)
        {
            world.recorder.fail(Invariant::Safe, format!("the replaced identity {old:.16} runs again"));
        }
    }
    world.recorder.note(&format!("# mount the new disks of {member} again"));
    disks.exchange(world, Some(&new_disks)).await?;
    world.force()
}

/// A backup tool restores the running site into another namespace, with its StatefulSets or without.
async fn restore_copy(world: &mut World, mut pick: Pick) -> Result<()> {
    let Some(all) = Disks::of_all(world).await? else { return Ok(()) };
    for disks in all.iter().filter(|_| all.len() > 1) {
        world
            .retry(3 * MINUTE, || async { world.bed.disks.check_saved_peers(&disks.node, &disks.paths[0]) })
            .await?;
    }
    let (namespace, drill) = (world.site.namespace.clone(), format!("{}-drill", world.site.namespace));
    let mut objects = vec![json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": drill}})];
    for (member, disks) in world.members.iter().zip(&all) {
        for (index, claim) in world.claims_of(member).await?.iter().enumerate() {
            let on_node = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [disks.node]}]});
            objects.push(json!({
                "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("{drill}-{claim}"), "labels": {"bed/drill": drill}},
                "spec": {
                    "storageClassName": namespace, "capacity": {"storage": "100Gi"}, "accessModes": ["ReadWriteOnce"],
                    "local": {"path": disks.keep(world, index)?}, "claimRef": {"namespace": drill, "name": claim},
                    "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
                },
            }));
        }
    }
    let workloads = if pick.coin() { "statefulsets," } else { "" };
    let unbound = r#"del(.spec.volumeName) | if .kind == "PersistentVolumeClaim" then .metadata.annotations |= with_entries(select(.key | startswith("garage"))) else . end"#;
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    world.must(&format!(
        r#"set -e
kubectl create -f - <<'EOF'
{list}
EOF
kubectl -n {namespace} get secrets,configmaps,pvc,{workloads}garagenodes,garageclusters -o json |
  jq '.items |= map(select(.metadata.name != "kube-root-ca.crt") | {STRIP} | .metadata.namespace = "{drill}" | .metadata.annotations //= {{}}
    | {unbound} | del(.spec.clusterRef.namespace))' | kubectl create -f -"#
    ))
    .await?;
    world
        .run(&format!("kubectl -n {drill} wait garagecluster/{SITE} --for=condition=Ready --timeout=2m"))
        .await?;
    let originals = world.site.members(&world.bed).await?;
    let copies = Site { namespace: drill.clone(), ..world.site.clone() }.members(&world.bed).await?;
    if copies.is_empty() {
        return Err(Error::other("no member of the copy runs"));
    }
    // Garage shows one address for each identity, so either side may have the trace. The copy's roles get the tags of its namespace.
    for (members, others, tag) in
        [(&originals, &copies, Some(format!("/{drill}"))), (&copies, &originals, None)]
    {
        for member in members {
            let Ok(site) = world.site_as_known_to(member).await else { continue };
            let status = site.admin_get(member, "GetClusterStatus").await?.to_string();
            let mut traces = others.iter().map(|other| format!("\"{}:3901", other.ip)).chain(tag.clone());
            if let Some(trace) = traces.find(|trace| status.contains(trace)) {
                world.recorder.fail(
                    Invariant::Data,
                    format!("the copy has joined the original: {} knows {trace}", member.pod),
                );
            }
        }
    }
    let removal = format!(
        "{} && kubectl delete namespace {drill} --ignore-not-found --timeout=4m && kubectl delete pv --selector=bed/drill={drill}",
        World::tear_down(&drill)
    );
    world.retry(5 * MINUTE, || world.must(&removal)).await.map(drop)
}

/// A site with scheduled proofs is applied again, and every member finds an empty metadata disk beside its blocks.
async fn empty_metadata(world: &mut World, _: Pick) -> Result<()> {
    let Some(all) = Disks::of_all(world).await? else { return Ok(()) };
    let schedule =
        json!({"layoutManagement": {"redundancyVerification": {"interval": "1h", "schedule": null}}});
    if !world.edit(Intent::Meant, schedule).await? || !prepare_deletion(world).await? {
        return Ok(());
    }
    world.commit(Intent::Mistake, |git| [CLUSTER, NODE].iter().for_each(|kind| git.remove(kind, ""))).await?;
    let gone = || async {
        let left = world.get("garageclusters,garagenodes,pods -o name").await?;
        if left.is_empty() { Ok(()) } else { Err(Error::other(format!("the site is not deleted: {left}"))) }
    };
    world.retry(4 * MINUTE, gone).await?;
    world.recorder.note("# empty every metadata disk");
    let (mut kept, mut blocks) = (Vec::new(), Vec::new());
    for disks in &all {
        kept.push(disks.keep(world, 0)?);
        world.bed.disks.wipe(&disks.node, &disks.paths[0])?;
        blocks.extend(world.bed.disks.blocks(&disks.node, &disks.paths[1])?);
    }
    world.revert().await?;
    let answered = || async {
        let is_answer = world.reason("NodeLocalPoolsReady").await? == "BlocksWithoutMetadata"
            || world.is_true("Ready").await?;
        if is_answer { Ok(()) } else { Err(Error::other("the site is neither refused nor ready")) }
    };
    world.retry(4 * MINUTE, answered).await?;
    world.pause(20).await;
    if world.is_true("Ready").await? || blocks.iter().any(|block| !block.exists()) {
        world
            .recorder
            .fail(Invariant::Data, "a site whose disks hold blocks was taken for a new one".to_owned());
    }
    world.recorder.note("# put the metadata disks back");
    for disks in &all {
        world.power(&disks.node, false).await?;
    }
    for (disks, kept) in all.iter().zip(&kept) {
        world.bed.disks.copy_files(&disks.node, kept, &disks.paths[0])?;
    }
    world.restore_nodes().await?;
    world.await_return().await
}
