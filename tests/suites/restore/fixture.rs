//! A site with a bucket and a key, its manifests, and what must be the same after each disaster.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims;
use holdfast_tests::load::{Load, Store};
use holdfast_tests::site::{Member, Pool, Site, yaml};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::steps::{Admin, Result, WITHIN, eventually};

/// The index of the member that is removed. It is not the last, so the manifests still describe it.
pub(crate) const REMOVED: usize = 0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Group,
    Written,
    Pool,
}

pub(crate) struct Fixture {
    pub admin: Admin,
    pub kind: Kind,
    /// The Node of each member.
    pub nodes: Vec<String>,
    /// The administrator's working directory.
    pub directory: TempDir,
    /// The identities that must have the roles.
    pub roles: BTreeSet<String>,
    pub removed: Option<String>,
    /// The `dataSourceRef` in the manifests.
    pub source: Option<Value>,
    pub access: Option<(Vec<String>, Load)>,
}

impl Fixture {
    pub(crate) async fn begin(bed: Arc<Bed>, namespace: &str, kind: Kind, members: usize) -> Result<Self> {
        bed.ensure_operator().await?;

        let nodes: Vec<String> = (0..members).map(|index| format!("{namespace}-{index}")).collect();
        let spec = json!({"network": {"rpcPingTimeout": "2s", "rpcTimeout": "7s"}});
        let mut site =
            Site { namespace: namespace.to_owned(), pools: Vec::new(), spec, ..Site::new(assets::GARAGE) };
        if kind == Kind::Pool {
            site.pools.push(Pool { nodes: nodes.clone(), ..Pool::new(namespace, &[]) });
            site.prepare(&bed).await?;
        } else {
            site.claim_nodes.clone_from(&nodes);
        }
        let (admin, directory) = (Admin { bed, site }, TempDir::new()?);
        let mut fixture = Self {
            admin,
            kind,
            nodes,
            directory,
            roles: BTreeSet::new(),
            removed: None,
            source: None,
            access: None,
        };
        for index in (0..members).filter(|_| kind != Kind::Pool) {
            let (bed, node) = (&fixture.admin.bed, &fixture.nodes[index]);
            for (path, size) in claims::disks(claims::FIRST) {
                bed.disks.mount(node, &path, size)?;
            }
            bed.add_node(node, &[]).await?;
            fixture.offer_volumes(index).await?;
        }
        fixture.write_manifests()?;
        fixture.follow("Apply a deleted site again", 0).await?;
        fixture.admin.site.wait_up_within(&fixture.admin.bed, WITHIN).await?;
        fixture.follow("Check the site", 0).await?;

        let (access, first) = (fixture.access().await?, fixture.serving().await?.remove(0));
        let load = Load::new(Arc::new(Store::with_key("photos", &access[1], &access[2], first.s3())));
        eventually("the first objects are written", async || Ok(load.write(20, 8_000).await?)).await?;
        fixture.roles = fixture.admin.site.role_ids(&first).await?;
        fixture.access = Some((access, load));
        fixture.await_ledger(members).await?;
        fixture.follow("What to keep", 1).await?;
        Ok(fixture)
    }

    /// The member as the plugin names it.
    pub(crate) fn member(&self, index: usize) -> String {
        match self.kind {
            Kind::Group => self.admin.site.garage_node(index),
            Kind::Written => format!("disk-{index}"),
            Kind::Pool => format!("{}/{}", self.admin.site.namespace, self.nodes[index]),
        }
    }

    pub(crate) async fn identity(&self, index: usize) -> Result<String> {
        let member = self.member(index);
        Ok(self.admin.site.identity(&self.admin.bed, member.rsplit('/').next().unwrap()).await?)
    }

    /// The StorageClass and the volumes of a member, reserved for its claims.
    pub(crate) async fn offer_volumes(&self, index: usize) -> Result<()> {
        let manifest = claims::manifest(&self.nodes[index], claims::FIRST)?;
        let mut objects: Vec<Value> =
            manifest.split("\n---\n").map(|it| serde_norway::from_str(it).unwrap()).collect();
        for (object, (volume, _)) in objects[1..].iter_mut().zip(claims::VOLUMES) {
            let claim = format!("{volume}-{}-0", self.member(index));
            object["spec"]["claimRef"] = json!({"namespace": self.admin.site.namespace, "name": claim});
        }
        eventually("the volumes are applied", async || Ok(self.admin.bed.apply(&yaml(&objects)?).await?))
            .await
            .map(drop)
    }

    /// Writes the directory `site`, as it would be in Git.
    pub(crate) fn write_manifests(&self) -> Result<()> {
        let mut site = self.admin.site.clone();
        let namespace = site.namespace.clone();
        let volume = |size: &str| json!({"size": size, "storageClassName": claims::CLASS, "dataSourceRef": self.source});
        let mut storage = json!({});
        json_patch::merge(&mut storage, &json!({"metadata": volume("1Gi"), "data": volume("5Gi")}));
        let mut members = Vec::new();
        match self.kind {
            Kind::Pool => {}
            Kind::Group => json_patch::merge(&mut site.spec["storage"], &storage),
            Kind::Written => {
                site.spec["storage"]["layoutPolicy"] = json!("Manual");
                members.extend((0..self.nodes.len()).map(|index| json!({
                    "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
                    "metadata": {"name": self.member(index), "namespace": namespace},
                    "spec": {"clusterRef": {"name": site.name}, "zone": "rack-1", "capacity": "5Gi", "storage": storage},
                })));
            }
        }
        let access = std::fs::read_to_string(workspace().join("examples/bucket.yaml"))?;
        let access = access.replace("namespace: objects", &format!("namespace: {namespace}"));
        let directory = self.directory.path().join("site");
        std::fs::create_dir_all(&directory)?;
        Ok(std::fs::write(
            directory.join("site.yaml"),
            [site.manifest()?, yaml(&members)?, access].join("---\n"),
        )?)
    }

    /// Runs the shell commands of the block with this index in a section of the page.
    pub(crate) async fn follow(&self, heading: &str, block: usize) -> Result<()> {
        let page = std::fs::read_to_string(workspace().join("docs/src/backup.md"))?;
        let section =
            page.split("\n## ").find(|it| it.starts_with(heading)).ok_or("the page lacks the section")?;
        let commands = section.split("```sh\n").nth(block + 1).and_then(|it| it.split("```").next());
        let commands =
            commands.ok_or("the section lacks the block")?.replace("objects", &self.admin.site.namespace);
        let script = format!("set -e; cd '{}'\n{commands}", self.directory.path().display());
        // On a busy machine, the webhook may fail to decide in time.
        let is_undecided = |error: &str| {
            error.contains("cannot be validated now") || error.contains("failed calling webhook")
        };
        let decided =
            eventually("a decision of the webhook", async || match self.admin.bed.shell(&script).await {
                Err(error) if is_undecided(&error.to_string()) => Err(error.into()),
                result => Ok(result),
            });
        match decided.await? {
            Ok(_) => Ok(()),
            Err(error) => Err(format!(
                "{heading}: {error}\n{}",
                self.admin.run("status", 0).await.unwrap_or_else(|it| it.to_string())
            )
            .into()),
        }
    }

    /// The bucket's ID, and the credentials in the key's Secret.
    async fn access(&self) -> Result<Vec<String>> {
        let secrets: Api<Secret> = Api::namespaced(self.admin.bed.client.clone(), &self.admin.site.namespace);
        let data = secrets.get("photos-app").await?.data.unwrap_or_default();
        let entry = |name: &str| String::from_utf8(data[name].0.clone());
        let bucket = self.admin.kubectl("get garagebucket photos -o jsonpath={.status.bucketId}").await?;
        Ok(vec![bucket, entry("AWS_ACCESS_KEY_ID")?, entry("AWS_SECRET_ACCESS_KEY")?])
    }

    pub(crate) async fn serving(&self) -> Result<Vec<Member>> {
        eventually("a member serves", async || {
            let mut members = self.admin.site.serving_members(&self.admin.bed).await?;
            members.retain(|member| self.admin.bed.agent(&member.node).is_ok_and(|agent| agent.is_online()));
            if members.is_empty() { Err("none does".into()) } else { Ok(members) }
        })
        .await
    }

    /// Waits until the ledger has the bucket, the key and so many statements about members.
    pub(crate) async fn await_ledger(&self, statements: usize) -> Result<()> {
        eventually("the ledger is complete", async || {
            let tokens =
                self.admin.site.admin_get(&self.serving().await?[0], "ListAdminTokens").await?.to_string();
            let count = |kinds: &[&str]| {
                kinds.iter().map(|it| tokens.matches(&format!("site-a {it} ")).count()).sum::<usize>()
            };
            let is_complete = count(&["member", "removed"]) >= statements && count(&["bucket", "key"]) >= 2;
            if is_complete { Ok(()) } else { Err(tokens.into()) }
        })
        .await
    }

    pub(crate) async fn remove_a_dead_member(&mut self) -> Result<()> {
        let (admin, node) = (&self.admin, &self.nodes[REMOVED]);
        let identity = self.identity(REMOVED).await?;
        admin.bed.agent(node)?.power_off().await;
        let request = format!("remove {} --lost --yes", self.member(REMOVED));
        eventually("the removal is accepted", async || admin.run(&request, 0).await).await?;
        admin.wait_for("removal").await?;
        admin.bed.agent(node)?.power_on();
        self.await_ledger(self.nodes.len() + 1).await?;
        self.roles.remove(&identity);
        self.removed = Some(identity);
        Ok(())
    }

    /// The bucket and the key are ready and unchanged, no other exists, and clients can read and write.
    pub(crate) async fn check_access(&self) -> Result<()> {
        let (before, load) = self.access.as_ref().unwrap();
        eventually("the bucket and the key are ready", async || {
            self.admin.kubectl("wait garagebuckets,garagekeys --all --for=condition=Ready --timeout=1m").await
        })
        .await?;
        assert!(self.access().await? == *before, "the bucket or the credentials have changed");
        eventually("every object is read back", async || {
            load.store().use_members(&self.serving().await?);
            Ok(load.verify().await?)
        })
        .await?;
        for list in ["ListBuckets", "ListKeys"] {
            let all = self.admin.site.admin_get(&self.serving().await?[0], list).await?;
            assert_eq!(all.as_array().map(Vec::len), Some(1), "{all}");
        }
        eventually("more objects are written", async || Ok(load.write(2, 8_000).await?)).await
    }

    /// The same identities have the roles, the removed one has met nobody and is stopped, and every generated object has an owner.
    pub(crate) async fn check_members(&self) -> Result<()> {
        let Admin { bed, site } = &self.admin;
        let members = eventually("only the members with a role run", async || {
            let members = site.members(bed).await?;
            if members.len() == self.roles.len() { Ok(members) } else { Err(format!("{members:?}").into()) }
        });
        for member in members.await? {
            let status = eventually("a member answers", async || {
                Ok(site.admin_get(&member, "GetClusterStatus").await?)
            })
            .await?;
            let nodes = status["nodes"].as_array().unwrap();
            let removed = nodes.iter().find(|node| node["id"].as_str() == self.removed.as_deref());
            assert!(removed.is_none_or(|node| node["isUp"] == false), "{status}");
        }
        assert_eq!(site.role_ids(&self.serving().await?[0]).await?, self.roles);
        eventually("every generated object has an owner", async || {
            let kinds = "garagenodes,services,pdb,configmaps,secrets,daemonsets,statefulsets";
            let list = format!("get {kinds} --selector=garage.rajsingh.info/cluster=site-a -o json");
            let all: Value = serde_json::from_str(&self.admin.kubectl(&list).await?)?;
            let is_orphan = |it: &&Value| it["ownerReferences"].is_null() && it["name"] != "site-a-records";
            let orphan = all["items"].as_array().unwrap().iter().map(|it| &it["metadata"]).find(is_orphan);
            orphan.map_or(Ok(()), |metadata| Err(metadata.to_string().into()))
        })
        .await
    }

    pub(crate) async fn end(self) -> Result<()> {
        self.follow("Check the site", 1).await?;
        self.check_access().await?;
        self.admin.kubectl("delete garageclusters,garagenodes --all --wait=false").await.map(drop)
    }
}
