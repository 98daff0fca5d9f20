//! The ways in which a site loses its objects and a member, and the way back from each.

use holdfast_tests::site::condition;
use serde_json::{Value, json};

use super::fixture::{Fixture, Kind, REMOVED};
use crate::steps::{Result, WITHIN, eventually};

/// The index of the member that is lost. It is always the same, so the others keep every object without a proof in between.
pub(crate) const LOST: usize = 1;
const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disaster {
    /// The GarageCluster, the bucket and the key are deleted together.
    Prune,
    /// The GarageCluster is deleted with `--cascade=orphan`.
    Orphan,
    /// The namespace, the PersistentVolumes and the records on the Nodes are gone.
    NewKubernetes,
    /// The same, and the objects are restored without UIDs, status and owners.
    BackupTool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// Its machine is off.
    Dead,
    /// It starts on empty disks.
    Empty,
}

impl Fixture {
    pub(crate) async fn survive(&mut self, disaster: Disaster, loss: Option<Loss>) -> Result<()> {
        println!("{:?}: {disaster:?} with {loss:?}", self.kind);
        let old = self.identity(LOST).await?;
        match disaster {
            Disaster::Prune | Disaster::Orphan => self.delete_and_apply(disaster, loss).await?,
            Disaster::NewKubernetes => self.start_on_a_new_kubernetes(loss).await?,
            Disaster::BackupTool => self.restore_with_a_backup_tool(loss).await?,
        }
        if let Some(loss) = loss {
            self.check_access().await?;
            self.replace(loss, &old).await?;
        }
        self.follow("Check the site", 0).await?;
        self.check_access().await?;
        self.check_members().await
    }

    async fn lose(&self, loss: Option<Loss>) -> Result<()> {
        let Some(loss) = loss else { return Ok(()) };
        let (bed, node) = (&self.admin.bed, &self.nodes[LOST]);
        bed.agent(node)?.power_off().await;
        self.admin.site.swap_disks(bed, node)?;
        if loss == Loss::Empty {
            bed.agent(node)?.power_on();
        }
        Ok(())
    }

    /// The UIDs of the Pods, and the address of the client Service.
    async fn running(&self) -> Result<[String; 2]> {
        let pods = self
            .admin
            .kubectl("get pods -l garage.rajsingh.info/cluster -o jsonpath={.items[*].metadata.uid}")
            .await?;
        Ok([pods, self.admin.kubectl("get service site-a -o jsonpath={.spec.clusterIP}").await?])
    }

    async fn delete_and_apply(&self, disaster: Disaster, loss: Option<Loss>) -> Result<()> {
        let before = self.running().await?;
        self.lose(loss).await?;
        let is_orphan = disaster == Disaster::Orphan;
        let deletion = if is_orphan {
            "garagecluster site-a --cascade=orphan"
        } else {
            "garageclusters,garagebuckets,garagekeys --all"
        };
        self.admin.kubectl(&format!("delete {deletion} --timeout=10m")).await?;
        eventually("Kubernetes has collected the garbage", async || {
            let left = self.admin.kubectl("get services -o name").await?;
            if left.is_empty() || is_orphan { Ok(()) } else { Err(left.into()) }
        })
        .await?;
        self.follow("Apply a deleted site again", 0).await?;
        if loss.is_none() {
            self.follow("Check the site", 0).await?;
            let after = self.running().await?;
            // A pool's Pods get the new activation label one after another.
            let keeps_pods = self.kind == Kind::Written || is_orphan && self.kind == Kind::Group;
            assert!(!keeps_pods || after[0] == before[0], "a member was restarted");
            assert!(!is_orphan || after[1] == before[1], "the Service has another address");
        }
        Ok(())
    }

    /// Leaves nothing of the site but its disks.
    pub(crate) async fn lose_kubernetes(&self) -> Result<()> {
        let admin = &self.admin;
        self.follow("What to keep", 0).await?;
        admin.lift_protection().await?;
        admin.kubectl(&format!("delete namespace {} --timeout=10m", admin.site.namespace)).await?;
        for node in &self.nodes {
            admin
                .kubectl(&format!("delete pv {node}-first-metadata {node}-first-data --ignore-not-found"))
                .await?;
            let object: Value =
                serde_json::from_str(&admin.kubectl(&format!("get node {node} -o json")).await?)?;
            for (map, verb) in [("labels", "label"), ("annotations", "annotate")] {
                let keys = object["metadata"][map].as_object().into_iter().flat_map(|map| map.keys());
                for key in keys.filter(|key| key.starts_with("garage.rajsingh.info/")) {
                    admin.kubectl(&format!("{verb} node {node} {key}-")).await?;
                }
            }
        }
        Ok(())
    }

    /// The removed member starts first, so that it is the only one that answers.
    async fn start_on_a_new_kubernetes(&self, loss: Option<Loss>) -> Result<()> {
        self.lose_kubernetes().await?;
        self.lose(loss).await?;
        self.follow("Start on a new Kubernetes", 0).await?;
        let mut others = Vec::new();
        if self.removed.is_some() {
            if self.kind != Kind::Pool {
                self.offer_volumes(REMOVED).await?;
            }
            let agents = self.nodes.iter().skip(REMOVED + 1).map(|node| self.admin.bed.agent(node).unwrap());
            others.extend(agents.filter(|agent| agent.is_online()));
        }
        for agent in &others {
            agent.power_off().await;
        }
        self.follow("Start on a new Kubernetes", 1).await?;
        if !others.is_empty() {
            let answered = |cluster: &Value| match cluster["status"]["layoutVersion"].as_u64() {
                Some(1..) => Ok(()),
                _ => Err(cluster["status"].to_string()),
            };
            self.admin
                .site
                .wait(&self.admin.bed, "the layout of the removed member", WITHIN, answered)
                .await?;
        }
        for agent in others {
            agent.power_on();
        }
        // The volumes of a removed member may stay unbound.
        if self.removed.is_none() {
            self.follow("Start on a new Kubernetes", 2).await?;
        }
        Ok(())
    }

    /// With a lost member, the backup lacks the generated Secrets and the GarageCluster is restored in Velero's order. Otherwise it
    /// comes last, and finds every object without an owner.
    async fn restore_with_a_backup_tool(&self, loss: Option<Loss>) -> Result<()> {
        let admin = &self.admin;
        let order = if loss.is_some() {
            "secrets,configmaps,pvc,services,daemonsets,garagebuckets,garageclusters,garagekeys,garagenodes,pdb,statefulsets"
        } else {
            "secrets,configmaps,pvc,services,daemonsets,garagenodes,pdb,statefulsets,garageclusters,garagebuckets,garagekeys"
        };
        let backup: Value = serde_json::from_str(&admin.kubectl(&format!("get {order} -o json")).await?)?;
        let address = self.running().await?[1].clone();
        self.lose_kubernetes().await?;
        self.lose(loss).await?;
        self.follow("Start on a new Kubernetes", 0).await?;
        admin.kubectl(&format!("create namespace {}", admin.site.namespace)).await?;
        for object in backup["items"].as_array().unwrap() {
            let metadata = &object["metadata"];
            if loss.is_some() && object["kind"] == "Secret" && metadata["name"] != *admin.site.secret() {
                continue;
            }
            let mut object = object.clone();
            object["metadata"] = json!({"name": metadata["name"], "namespace": metadata["namespace"],
                "labels": metadata["labels"], "annotations": metadata["annotations"], "finalizers": metadata["finalizers"]});
            if object["kind"] == "PersistentVolumeClaim" {
                let annotations = object["metadata"]["annotations"].as_object_mut().unwrap();
                annotations.retain(|key, _| !key.starts_with("pv.kubernetes.io/"));
            }
            object.as_object_mut().unwrap().remove("status");
            eventually("an object is restored", async || {
                match admin.bed.kubectl_with(&["create", "-f", "-"], Some(&object.to_string())).await {
                    Err(error) if !error.to_string().contains("already exists") => Err(error.into()),
                    _ => Ok(()),
                }
            })
            .await?;
        }
        self.follow("Restore with a backup tool", 0).await?;
        self.serving().await?;
        assert_eq!(self.running().await?[1], address);
        Ok(())
    }

    /// Follows the runbook for the lost member.
    async fn replace(&mut self, loss: Loss, old: &str) -> Result<()> {
        let (admin, member, node) = (&self.admin, self.member(LOST), &self.nodes[LOST]);
        if loss == Loss::Dead && self.kind != Kind::Pool {
            let hold = format!("hold {member} --unverified --yes");
            eventually("the hold is accepted", async || admin.run(&hold, 0).await).await?;
            admin.kubectl(&format!("taint nodes {node} {OUT_OF_SERVICE}=nodeshutdown:NoExecute")).await?;
            self.replace_claims(&member).await?;
            admin.kubectl(&format!("taint nodes {node} {OUT_OF_SERVICE}-")).await?;
            admin.bed.agent(node)?.power_on();
            admin.run("release", 0).await?;
        } else {
            admin.bed.agent(node)?.power_on();
        }
        let is_asked = |cluster: &Value| {
            let status = cluster["status"]["conditions"].to_string();
            if status.contains(&format!("{member}/{old}")) { Ok(()) } else { Err(status) }
        };
        admin.site.wait(&admin.bed, "the request for a replacement", WITHIN, is_asked).await?;
        let replace = format!("replace {member} --yes");
        eventually("the replacement is accepted", async || admin.run(&replace, 0).await).await?;
        // After `--cascade=orphan`, a pool's Pods have the template of the deleted GarageCluster.
        let is_accepted = |cluster: &Value| {
            let condition = condition(cluster, "NodeLocalIdentityReplaced");
            let message = condition["message"].as_str().unwrap_or_default();
            let pod =
                message.strip_suffix("uses an older template; delete it").map(|it| it.rsplit("Pod ").next());
            let pod = pod.flatten().and_then(|it| it.split(' ').next()).map(str::to_owned);
            let has_begun = cluster["status"]["spentRequests"].to_string().contains(old)
                || ["Applying", "Settling", "RepairingPins"].iter().any(|it| condition["reason"] == *it);
            if pod.is_some() || has_begun { Ok(pod) } else { Err(condition.to_string()) }
        };
        if let Some(pod) = admin.site.wait(&admin.bed, "the replacement", WITHIN, is_accepted).await? {
            admin.kubectl(&format!("delete pod {pod}")).await?;
        }
        admin.wait_for("replacement").await?;
        let new = self.identity(LOST).await?;
        assert!(self.roles.remove(old) && self.roles.insert(new));
        Ok(())
    }

    /// Replaces the claims of the lost member, and offers its disks as new volumes.
    async fn replace_claims(&self, member: &str) -> Result<()> {
        let (request, node) = (format!("replace-claims {member} --new all --yes"), &self.nodes[LOST]);
        eventually("the claims are replaced", async || self.admin.run(&request, 0).await).await?;
        self.admin
            .kubectl(&format!("delete pv {node}-first-metadata {node}-first-data --timeout=10m"))
            .await?;
        self.offer_volumes(LOST).await
    }

    /// The test is the populator: it offers the old disks once each claim asks for the backup.
    pub(crate) async fn start_from_volume_backups(&mut self) -> Result<()> {
        println!("{:?}: volume backups", self.kind);
        self.lose_kubernetes().await?;
        self.source =
            Some(json!({"apiGroup": "backup.example.org", "kind": "Restore", "name": "last-night"}));
        self.write_manifests()?;
        self.follow("Apply a deleted site again", 0).await?;
        let sources = "get pvc -o jsonpath={.items[*].spec.dataSourceRef.name}";
        eventually("every claim asks for the backup", async || {
            let names = self.admin.kubectl(sources).await?;
            if names.matches("last-night").count() == 2 * self.nodes.len() {
                Ok(())
            } else {
                Err(names.into())
            }
        })
        .await?;
        self.follow("Start on a new Kubernetes", 0).await?;
        self.follow("Check the site", 0).await?;
        self.check_access().await?;

        let (admin, member, old) = (&self.admin, self.member(LOST), self.identity(LOST).await?);
        admin.run(&format!("hold {member} --unverified --yes"), 0).await?;
        admin.hold_reason("Stopped").await?;
        admin.site.swap_disks(&admin.bed, &self.nodes[LOST])?;
        self.replace_claims(&member).await?;
        admin.run("release", 0).await?;
        admin.hold_reason("DifferentIdentity").await?;
        let claims = format!(
            "get pvc metadata-{member}-0 data-{member}-0 -o jsonpath={{.items[*].spec.dataSourceRef}}"
        );
        assert_eq!(admin.kubectl(&claims).await?, "", "a replacement starts from the backup");
        self.replace(Loss::Empty, &old).await
    }
}
