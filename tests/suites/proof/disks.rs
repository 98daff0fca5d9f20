//! Disks that fill up, disappear or lose data.

use std::fs;
use std::sync::Arc;

use holdfast_tests::bed::{Bed, Disks};
use holdfast_tests::service::REPLACE;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use nix::sys::signal::Signal;
use serde_json::json;

use super::sites::{Fixture, STEP_TIMEOUT};

/// The data volume in Garage's container.
const DATA: &str = "/data/data";
const ASIDE: &str = "/data/aside";

/// Real Garage says "healthy" all the time, and acknowledges every write.
pub(crate) async fn full_data_and_metadata_disks_are_named_and_fixed_before_it_is_true(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    fixture.prove("before-the-disks-fill").await?;
    let members = fixture.site.members(&bed).await?;
    let pool = &fixture.site.pools[0];
    let (full, other) = (members[0].node.as_str(), members[1].node.as_str());
    let (full_id, other_id) =
        (fixture.site.identity(&bed, full).await?, fixture.site.identity(&bed, other).await?);

    bed.disks.fill(full, &pool.data(), 0)?;
    fixture.reason_with("NotVerified", &[&full_id[..16], "ran out of free space"]).await?;
    let trail = fixture.trail();
    fixture.request("full").await?;
    fixture.reason_with("PreconditionsNotMet", &[&full_id[..16], "no free space", "data"]).await?;
    // Some may be of uploads that failed in a test before.
    let before = fixture.filled_blocks(full)?;
    fixture.write(10).await?;
    let held = fixture.filled_blocks(full)?;
    assert!(held < before + 10, "{full} had {before} blocks and took 10 more with its disk full");
    bed.disks.fill(other, &pool.metadata(), 0)?;
    bed.disks.free(full, &pool.data())?;
    fixture.reason_with("PreconditionsNotMet", &[&other_id[..16], "no free space", "metadata"]).await?;
    fixture.write(10).await?;
    for member in &members {
        assert_eq!(fixture.site.admin_get(member, "GetClusterHealth").await?["status"], "healthy");
    }
    trail.never_true()?;
    drop(trail);
    bed.disks.free(other, &pool.metadata())?;
    if std::env::var("HOLDFAST_GARAGE").is_ok_and(|garage| garage.starts_with("2.0.")) {
        // Until a scrub completes, a block that Garage reports as present may be an empty file.
        let words = [&full_id[..16], &other_id[..16], "failed block writes", "scrub"];
        fixture.reason_with("PreconditionsNotMet", &words).await?;
        // No later test could prove this site, so it is not given back.
        return Ok(());
    }
    fixture.proven("full").await?;
    // Nor does a full metadata disk leave it True.
    bed.disks.fill(other, &pool.metadata(), 0)?;
    fixture.reason_with("NotVerified", &[&other_id[..16], "ran out of free space"]).await?;
    bed.disks.free(other, &pool.metadata())?;
    fixture.give_back();
    Ok(())
}

/// What is written meanwhile lies beneath the mount point, and no health, queue or error shows it.
pub(crate) async fn a_data_disk_unmounted_under_garage_voids_the_proof_and_the_next_one_repairs_it(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    fixture.prove("before-the-disk-goes").await?;
    let member = fixture.site.members(&bed).await?.remove(2);
    let pid = bed.agent(&member.node)?.pid_of(&fixture.site.namespace, &member.pod).ok_or("no process")?;
    Disks::move_in_pod(pid, DATA, ASIDE)?;
    let id = fixture.site.identity(&bed, &member.node).await?;
    fixture.reason_with("NotVerified", &[&id[..16], "another file system"]).await?;
    let trail = fixture.trail();
    let before = fixture.blocks(&member.node)?.len();
    fixture.write(20).await?;
    let held = fixture.blocks(&member.node)?.len();
    assert_eq!(held, before, "blocks came to a disk that is not mounted");
    Disks::move_in_pod(pid, ASIDE, DATA)?;
    assert_eq!(fixture.blocks(&member.node)?.len(), held, "what was written beneath is not on the disk");
    assert_eq!(fixture.site.admin_get(&member, "GetClusterHealth").await?["status"], "healthy");
    // Coming back proves nothing.
    trail.never_true()?;
    drop(trail);
    fixture.prove("after-the-disk-is-back").await?;
    fixture.give_back();
    Ok(())
}

/// A block that is missing on every replica. The list of errors empties on a retry while it still is.
pub(crate) async fn a_block_that_is_nowhere_gives_block_errors_until_it_is_back(bed: Arc<Bed>) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    fixture.prove("before-the-loss").await?;
    let data = fixture.site.pools[0].data();
    let nodes = fixture.site.nodes();
    let lost = bed.disks.blocks(&nodes[0], &data)?.remove(0);
    let name = lost.file_name().ok_or("a block without a name")?.to_owned();
    let content = fs::read(&lost)?;
    for node in &nodes {
        let copies = bed.disks.blocks(node, &data)?;
        let copy = copies.iter().find(|block| block.file_name() == Some(&name)).ok_or("no copy")?;
        Disks::remove_block(copy)?;
    }
    fixture.request("lost").await?;
    let trail = fixture.trail();
    let reported = fixture.reason("BlockErrors").await?;
    assert!(reported.starts_with("1 block has resync errors on node"), "{reported}");
    let members = fixture.site.members(&bed).await?;
    for member in &members {
        fixture.site.admin_post(member, "RetryBlockResync?node=self", json!({"all": true})).await?;
    }
    // Found missing again.
    let reported = fixture.reason("BlockErrors").await?;
    assert!(reported.starts_with("1 block has resync errors on node"), "{reported}");
    trail.never_true()?;
    drop(trail);
    fs::write(&lost, content)?;
    for member in &members {
        fixture.site.admin_post(member, "RetryBlockResync?node=self", json!({"all": true})).await?;
    }
    fixture.proven("lost").await?;
    fixture.give_back();
    Ok(())
}

/// A refill after the loss of only the metadata. The blocks are kept, because no blocks repair runs before their references are
/// restored.
pub(crate) async fn a_member_that_lost_its_metadata_is_replaced_and_keeps_its_blocks(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    fixture.prove("before-the-metadata-is-lost").await?;
    let node = fixture.site.nodes()[0].clone();
    let (pool, old) = (&fixture.site.pools[0], fixture.site.identity(&bed, &node).await?);
    let files =
        |node: &str| -> Result<Vec<(u64, std::path::PathBuf)>, Box<dyn std::error::Error + Send + Sync>> {
            let blocks = bed.disks.blocks(node, &pool.data())?;
            let numbered = |block: std::path::PathBuf| {
                Ok((std::os::unix::fs::MetadataExt::ino(&fs::metadata(&block)?), block))
            };
            blocks.into_iter().map(numbered).collect()
        };
    let before = files(&node)?;
    let machine = bed.agent(&node)?;
    machine.power_off().await;
    bed.disks.wipe(&node, &pool.metadata())?;
    machine.power_on();
    let replacement = format!("{}/{node}/{old}", pool.name);
    fixture
        .site
        .wait(&bed, "the annotation to set named", STEP_TIMEOUT, |object| {
            let ready = condition(object, "NodeLocalPoolsReady");
            let named = ready["message"].to_string().contains(&format!("{REPLACE}={replacement}"));
            if named { Ok(()) } else { Err(ready.to_string()) }
        })
        .await?;
    let trail = fixture.trail();
    fixture.site.annotate(&bed, REPLACE, Some(&replacement)).await?;
    fixture.site.wait_reason(&bed, "NodeLocalIdentityReplaced", "Replaced", STEP_TIMEOUT).await?;
    fixture.site.annotate(&bed, REPLACE, None).await?;
    assert_ne!(fixture.site.identity(&bed, &node).await?, old);
    trail.never_true()?;
    drop(trail);
    fixture.prove("after-the-metadata-was-lost").await?;
    assert_eq!(files(&node)?, before, "the same files, none fetched again");
    fixture.give_back();
    Ok(())
}

/// Garage creates an empty database where it finds none, and keeps its identity and its block files.
pub(crate) async fn a_site_whose_databases_are_gone_keeps_its_blocks_until_they_are_back(
    bed: Arc<Bed>,
) -> TestResult {
    let fixture = Fixture::take(&bed).await?;
    let (nodes, metadata) = (fixture.site.nodes(), fixture.site.pools[0].metadata());
    fixture
        .site
        .wait(&bed, "a record of three databases with blocks", STEP_TIMEOUT, |object| {
            let records = &object["status"]["redundancy"]["databases"];
            let has_blocks = |n: usize| records[n]["intact"]["blocks"].as_u64() > Some(10);
            if (0..3).all(has_blocks) { Ok(()) } else { Err(records.to_string()) }
        })
        .await?;
    let rename_databases = async |from: &str, to: &str| -> TestResult {
        let members = fixture.site.members(&bed).await?;
        for node in &nodes {
            let folder = bed.disks.path(node, &metadata);
            if folder.join(to).exists() {
                fs::remove_dir_all(folder.join(to))?;
            }
            fs::rename(folder.join(from), folder.join(to))?;
        }
        for member in &members {
            bed.signal(&fixture.site.namespace, member, Signal::SIGKILL)?;
        }
        Ok(())
    };
    let (blocks, before) = (fixture.blocks(&nodes[0])?, fixture.launches()?);
    rename_databases("db.lmdb", "db.aside").await?;
    fixture.request("without-metadata").await?;
    fixture.reason_with("MetadataMayBeLost", &["on 3 storage nodes", "accept-metadata-loss=loss-"]).await?;
    assert_eq!((fixture.blocks(&nodes[0])?, fixture.launches_since(before)?.blocks), (blocks, 0));

    rename_databases("db.aside", "db.lmdb").await?;
    fixture.proven("without-metadata").await?;
    fixture.give_back();
    Ok(())
}
