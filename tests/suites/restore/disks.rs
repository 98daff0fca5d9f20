//! Disks that Garage must not start on as they are: a copy beside the original, a replaced one, and data without its metadata.

use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::Store;
use holdfast_tests::site::{Site, condition};
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::losses::LOST;
use crate::steps::{Result, WITHIN, eventually};

/// The set of volumes that holds a copy of each member's disks from before any loss. It is also the namespace of the drill.
const DRILL: &str = "drill";
/// The set that holds a member's current disks while others are mounted.
const ASIDE: &str = "aside";

impl Fixture {
    fn duplicate(&self, node: &str, to: &str) -> Result<()> {
        for (volume, size) in claims::VOLUMES {
            self.admin.bed.disks.duplicate(
                node,
                &claims::path(FIRST, volume),
                &claims::path(to, volume),
                size << 30,
            )?;
        }
        Ok(())
    }

    /// Reboots the machine of a member with the files of another set of volumes.
    async fn reboot_with(&self, node: &str, set: &str, volumes: &[&str]) -> Result<()> {
        let bed = &self.admin.bed;
        bed.agent(node)?.power_off().await;
        for volume in volumes {
            bed.disks.copy_files(node, &claims::path(set, volume), &claims::path(FIRST, volume))?;
        }
        bed.agent(node)?.power_on();
        Ok(())
    }

    /// Waits for a reason of `NodeLocalPoolsReady` and for its Event, and returns the message.
    async fn refusal(&self, reason: &str) -> Result<String> {
        let is_reported = |cluster: &Value| {
            let condition = condition(cluster, "NodeLocalPoolsReady");
            if condition["reason"] == reason {
                Ok(condition["message"].to_string())
            } else {
                Err(condition.to_string())
            }
        };
        let message = self.admin.site.wait(&self.admin.bed, reason, WITHIN, is_reported).await?;
        eventually("the Event", async || {
            let events = self
                .admin
                .kubectl(&format!("get events --field-selector=reason={reason},type=Warning -o name"))
                .await?;
            if events.is_empty() { Err("there is none".into()) } else { Ok(()) }
        })
        .await?;
        Ok(message)
    }

    /// Follows the drill of the manual, but with the original's RPC secret, so that only the check keeps the sites apart.
    pub(crate) async fn rehearse_a_restore(&self) -> Result<()> {
        let (bed, site) = (&self.admin.bed, &self.admin.site);
        let mut volumes = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let metadata = claims::path(FIRST, "metadata");
            eventually("saved peers", async || Ok(bed.disks.check_saved_peers(node, &metadata)?)).await?;
            self.duplicate(node, DRILL)?;
            for (text, (volume, _)) in
                claims::manifest(node, DRILL)?.split("\n---\n").skip(1).zip(claims::VOLUMES)
            {
                let mut object: Value = serde_norway::from_str(text)?;
                object["spec"]["claimRef"] =
                    json!({"namespace": DRILL, "name": format!("{volume}-{}-0", self.member(index))});
                volumes.push(object);
            }
        }
        let list = json!({"apiVersion": "v1", "kind": "List", "items": volumes});
        std::fs::write(self.directory.path().join("drill-volumes.json"), list.to_string())?;
        bed.shell(&format!(
            r#"kubectl create namespace {DRILL} && kubectl -n {} get secret site-a-rpc-secret -o json |
              jq '.metadata |= {{name, labels, annotations, namespace: "{DRILL}"}}' | kubectl create -f -"#,
            site.namespace
        ))
        .await?;
        self.follow("Rehearse a restore", 0).await?;
        let secret = |namespace: &str| {
            format!("kubectl -n {namespace} get secret site-a-rpc-secret -o jsonpath={{.data}} | sha256sum")
        };
        assert_eq!(bed.shell(&secret(DRILL)).await?, bed.shell(&secret(&site.namespace)).await?);

        let (access, load) = self.access.as_ref().unwrap();
        let copies = Site { namespace: DRILL.to_owned(), ..site.clone() }.members(bed).await?;
        let copy = Store::with_key("photos", &access[1], &access[2], copies[0].s3());
        copy.use_members(&copies);
        let key = "object-000000-8000";
        assert_eq!(
            eventually("the copy serves", async || Ok(copy.get(key).await?)).await?,
            load.store().get(key).await?
        );
        eventually("the copy deletes an object", async || Ok(copy.delete(key).await?)).await?;
        for member in &copies {
            let status = site.admin_get(member, "GetClusterStatus").await?.to_string();
            assert!(
                site.members(bed).await?.iter().all(|it| !status.contains(&format!("\"{}:3901", it.ip))),
                "{status}"
            );
        }
        self.follow("Rehearse a restore", 1).await?;
        self.check_access().await
    }

    /// The copy for the drill has the identity that the lost member had before its replacement.
    pub(crate) async fn refuse_the_replaced_disk(&self) -> Result<()> {
        let (node, both) = (&self.nodes[LOST], ["metadata", "data"]);
        self.admin.bed.agent(node)?.power_off().await;
        self.duplicate(node, ASIDE)?;
        self.reboot_with(node, DRILL, &both).await?;
        let message = self.refusal("DiskRefused").await?;
        let disk = format!("does not start Garage on claim metadata-{}-0 on Node {node}", self.member(LOST));
        assert!(message.contains(&disk) && message.contains("was replaced or removed"), "{message}");
        self.reboot_with(node, ASIDE, &both).await?;
        self.follow("Check the site", 0).await
    }

    /// Kubernetes is new, and every metadata volume is empty. The site comes back when it gets the old ones.
    pub(crate) async fn refuse_blocks_without_metadata(&self) -> Result<()> {
        let (bed, metadata) = (&self.admin.bed, claims::path(FIRST, "metadata"));
        self.lose_kubernetes().await?;
        for node in &self.nodes {
            bed.disks.duplicate(node, &metadata, &claims::path("old", "metadata"), 1 << 30)?;
            bed.disks.wipe(node, &metadata)?;
        }
        self.follow("Start on a new Kubernetes", 0).await?;
        self.follow("Start on a new Kubernetes", 1).await?;
        self.refusal("BlocksWithoutMetadata").await?;
        let none_has_a_role = async || {
            let members = self.admin.site.members(bed).await?;
            for member in &members {
                assert!(self.admin.site.role_ids(member).await?.is_empty());
            }
            if members.len() == self.nodes.len() { Ok(()) } else { Err(format!("{members:?}").into()) }
        };
        eventually("every member runs", none_has_a_role).await?;
        // The second start finds a database.
        self.admin.kubectl("delete pods --all --timeout=5m").await?;
        eventually("every member runs again", none_has_a_role).await?;
        let is_remembered = |cluster: &Value| {
            let message = condition(cluster, "NodeLocalPoolsReady")["message"].to_string();
            let all = (0..self.nodes.len()).map(|index| self.member(index)).collect::<Vec<_>>().join(", ");
            if message.contains(&all) { Ok(()) } else { Err(message) }
        };
        bed.wait_until_idle(&self.admin.site, WITHIN).await?;
        self.admin.site.wait(bed, "the blocks of every member", WITHIN, is_remembered).await?;
        none_has_a_role().await?;
        for node in &self.nodes {
            self.reboot_with(node, "old", &["metadata"]).await?;
        }
        self.follow("Check the site", 0).await
    }
}
