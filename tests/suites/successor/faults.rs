//! Disks and members that fail during the handover.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::bed::disks::Disks;
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::load::content;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::fixture::{Fixture, REPLACED, site};
use super::{MEMBER, REQUEST, SUCCESSOR};
use crate::steps::{WITHIN, eventually};

pub(crate) async fn a_block_that_cannot_be_delivered_stops_the_replacement_until_it_is_given_up(
    bed: Arc<Bed>,
) -> TestResult {
    let mut site = Fixture::new(&bed, site("damaged", 1, 1)).await?;
    let (node, key) = ("damaged-1", "the only copy");
    site.stored.store().put(key, content(key, 900_000)).await?;
    let blocks = bed.disks.blocks(node, &claims::path(FIRST, "data"))?;
    let block =
        blocks.iter().find(|it| it.metadata().is_ok_and(|it| it.len() > 800_000)).ok_or("no large block")?;
    Disks::corrupt_block(block)?;
    let hash: String = block.file_name().unwrap().to_string_lossy().chars().take(64).collect();

    println!("the new volume is the old one under another name");
    site.add_volumes(node, "second", claims::CLASS).await?;
    bed.disks.copy_files(node, &claims::path(FIRST, "metadata"), &claims::path("second", "metadata"))?;
    let identity = site.admin.site.identity(&bed, MEMBER).await?;
    site.apply(json!({REQUEST: format!("{MEMBER}/{identity}")})).await?;
    site.reports("the new volumes failed their check").await?;
    assert_eq!(site.admin.site.members(&bed).await?.len(), 1);
    site.wipe(node, "second")?;
    site.admin.kubectl(&format!("delete pod {MEMBER}-disk-task")).await?;

    let message = site.reports(r#""the only copy" in bucket "stored""#).await?;
    assert!(message.contains("block purge") && !message.contains("object-"), "{message}");
    let is_missing = |it: &serde_json::Value| condition(it, "FullyReplicated")["reason"] == "BlockErrors";
    site.removal_of(MEMBER, &["Verifying"]).await?;
    let cluster = site.until("the proof reports the block", is_missing).await?;
    assert_eq!(condition(&cluster, REPLACED)["reason"], "Blocked");
    assert_eq!(site.admin.site.members(&bed).await?.len(), 2, "the old member still runs");
    let successor = site.admin.site.claim_member(&bed, SUCCESSOR).await?;
    site.admin.site.admin_post(&successor, "PurgeBlocks?node=self", json!([hash])).await?;
    site.admin.wait_for("replace-disk").await?;
    site.wipe(node, FIRST)?;
    site.finish().await?;

    println!("a dead disk");
    bed.agent(node)?.power_off().await;
    let refusal = eventually("the member is seen down", async || {
        let output = site.admin.run(&format!("replace-disk {SUCCESSOR} --yes --unverified"), 3).await?;
        if output.contains("off-site copy") { Ok(output) } else { Err(output.into()) }
    });
    assert!(refusal.await?.contains("'With one copy'"));
    Ok(())
}

pub(crate) async fn with_three_copies_a_member_that_dies_after_its_metadata_has_moved_is_given_up(
    bed: Arc<Bed>,
) -> TestResult {
    let mut declared = site("three", 3, 3);
    let members = json!({"matchLabels": {"garage.rajsingh.info/cluster": "site-a"}});
    let apart = json!([{"topologyKey": "kubernetes.io/hostname", "labelSelector": members}]);
    declared.spec["storage"]["affinity"] =
        json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}});
    let mut site = Fixture::new(&bed, declared).await?;
    let node = site.admin.site.claim_member(&bed, MEMBER).await?.node;
    let command = format!("replace-disk {MEMBER} --add-first --yes --keep-waiting");
    let refusal = site.admin.run(&command, 3).await?;
    assert!(refusal.contains("nothing was changed") && refusal.contains("Pod anti-affinity"), "{refusal}");

    site.add_volumes("three-4", FIRST, claims::CLASS).await?;
    let run = site.admin.start(&command)?;
    site.removal_of(MEMBER, &["Moving"]).await?;
    site.finish().await?;
    bed.agent(&node)?.power_off().await;
    site.reports("it is down").await?;
    eventually("the loss is acknowledged", async || {
        site.admin.run(&format!("remove {MEMBER} --lost --yes"), 0).await
    })
    .await?;
    let output = run.ends(0).await?;
    assert!(output.contains(&format!("{SUCCESSOR} has its place now")), "{output}");
    assert_eq!(site.admin.site.claim_member(&bed, SUCCESSOR).await?.node, "three-4");
    site.has_members(&[SUCCESSOR, "site-a-storage-1", "site-a-storage-2"]).await?;
    site.admin.read_back_from_members(&site.stored).await
}

/// The calls are those of the commands in "A member dies meanwhile".
pub(crate) async fn the_manual_turns_back_from_a_successor_that_dies_with_the_role(
    bed: Arc<Bed>,
) -> TestResult {
    let site = Fixture::idle(&bed, site("back", 1, 1)).await?;
    site.add_volumes("back-2", FIRST, claims::CLASS).await?;
    let (own, old) = (&site.admin.site, site.admin.site.claim_member(&bed, MEMBER).await?);
    let role = own.admin_get(&old, "GetClusterLayout").await?["roles"][0].clone();
    site.apply(json!({REQUEST: format!("{MEMBER}/{} to-node=back-2", role["id"].as_str().unwrap())})).await?;
    site.reports("step 3 of 4").await?;
    let id = own.identity(&bed, SUCCESSOR).await?;
    bed.agent("back-2")?.power_off().await;
    let is_stuck = |cluster: &serde_json::Value| {
        let message = condition(cluster, REPLACED)["message"].to_string();
        ["is down", "no second node has confirmed"].iter().any(|words| message.contains(words))
    };
    site.until("the handover waits for the successor", is_stuck).await?;
    // The layout settles within seconds, so the successor dies first. It gets its role here, unless the operator was faster.
    let gateway = json!({"id": role["id"], "zone": role["zone"], "capacity": null, "tags": ["handing-over"]});
    let heir = json!({"id": id, "zone": role["zone"], "capacity": role["capacity"], "tags": []});
    if !own.role_ids(&old).await?.contains(&id) {
        let version = own.admin_get(&old, "GetClusterLayout").await?["version"].as_u64().unwrap() + 1;
        own.admin_post(&old, "UpdateClusterLayout", json!({"roles": [gateway, heir]})).await?;
        own.admin_post(&old, "ApplyClusterLayout", json!({"version": version})).await?;
    }

    site.apply(json!({})).await?;
    let version = own.admin_get(&old, "GetClusterLayout").await?["version"].as_u64().unwrap() + 1;
    let back =
        json!({"id": role["id"], "zone": role["zone"], "capacity": role["capacity"], "tags": role["tags"]});
    own.admin_post(&old, "UpdateClusterLayout", json!({"roles": [back, {"id": id, "remove": true}]})).await?;
    own.admin_post(&old, "ApplyClusterLayout", json!({"version": version})).await?;
    own.admin_post(&old, "ClusterLayoutSkipDeadNodes", json!({"version": version, "allowMissingData": true}))
        .await?;
    site.admin.kubectl("delete node back-2").await?;
    site.has_members(&[MEMBER]).await?;
    own.wait_up_within(&bed, WITHIN).await?;
    site.read_back().await
}

pub(crate) async fn objects_that_are_deleted_during_a_handover_lose_no_data(bed: Arc<Bed>) -> TestResult {
    let (mut site, node) = (Fixture::idle(&bed, site("tired", 1, 1)).await?, "tired-1");
    site.add_volumes(node, "second", claims::CLASS).await?;
    let identity = site.admin.site.identity(&bed, MEMBER).await?;
    let request = json!({REQUEST: format!("{MEMBER}/{identity}")});
    site.apply(request.clone()).await?;

    println!("the old member's GarageNode, and then the GarageCluster without its dependents");
    site.removal_of(MEMBER, &["Moving"]).await?;
    site.admin.kubectl(&format!("delete garagenode {MEMBER}")).await?;
    site.removal_of(MEMBER, &["Withdrawn", "Waiting", "Applying", "Settling"]).await?;
    site.removal_of(MEMBER, &["Moving", "Verifying"]).await?;
    site.admin.kubectl("delete garagecluster site-a --cascade=orphan").await?;
    site.apply(request).await?;
    let members = site.has_members(&[SUCCESSOR]).await?;
    let layout = site.admin.site.admin_get(&members[0], "GetClusterLayout").await?;
    assert_eq!(
        layout["version"], 4,
        "one version each for the handover, the new UID in the tags, and the gateway"
    );
    site.wipe(node, FIRST)?;
    site.read_back().await?;

    println!("after a prune, the old disk dies and the next replacement is cancelled in vain");
    site.prune(json!({}), None).await?;
    site.add_volumes("tired-2", FIRST, claims::CLASS).await?;
    let identity = site.admin.site.identity(&bed, SUCCESSOR).await?;
    site.apply(json!({REQUEST: format!("{SUCCESSOR}/{identity} to-node=tired-2")})).await?;
    let third = site.successor().await?;
    site.removal_of(SUCCESSOR, &["Verifying"]).await?;
    bed.agent(node)?.power_off().await;
    site.reports("it is down").await?;
    site.apply(json!({})).await?;
    site.removal_of(&third, &["Waiting"]).await?;
    site.admin.kubectl("annotate garagecluster site-a garage.rajsingh.info/replace-disk-").await?;
    eventually("the loss is acknowledged", async || {
        site.admin.run(&format!("remove {SUCCESSOR} --lost --yes"), 0).await
    })
    .await?;
    site.admin.kubectl(&format!("delete node {node}")).await?;
    site.has_members(&[&third]).await?;
    site.read_back().await
}

pub(crate) async fn every_block_is_read_on_request_and_after_a_restart_without_fsync(
    bed: Arc<Bed>,
) -> TestResult {
    let mut declared = site("read", 2, 2);
    declared.spec["storage"]["dataFsync"] = false.into();
    let site = Fixture::idle(&bed, declared).await?;
    let is_read = async |member: &str, cause: &str| {
        site.reports(cause).await?;
        let is_stopped = |cluster: &serde_json::Value| {
            let removal = &cluster["status"]["memberRemoval"]["current"];
            removal["member"] == member && ["Stopping", "Cleaning"].iter().any(|it| removal["phase"] == *it)
        };
        let cluster = site.until("the member is stopped", is_stopped).await?;
        assert_eq!(condition(&cluster, "ContentVerified")["status"], "True");
        site.admin.wait_for("replace-disk").await
    };
    let request = async |member: &str, option: &str| {
        let node = site.admin.site.claim_member(&bed, member).await?.node;
        site.add_volumes(&node, "second", claims::CLASS).await?;
        let identity = site.admin.site.identity(&bed, member).await?;
        site.apply(json!({REQUEST: format!("{member}/{identity}{option}")})).await
    };

    request(MEMBER, "").await?;
    site.removal_of(MEMBER, &["Moving"]).await?;
    let other = bed.agent(&site.admin.site.claim_member(&bed, "site-a-storage-1").await?.node)?;
    other.power_off().await;
    other.power_on();
    is_read(MEMBER, "may have lost power").await?;

    request("site-a-storage-1", " content").await?;
    is_read("site-a-storage-1", "the request asks for that").await?;
    site.has_members(&[SUCCESSOR, "site-a-storage-1-cycle"]).await?;
    eventually("every object is read", async || site.read_back().await).await
}
