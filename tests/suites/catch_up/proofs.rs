//! Empty queues end a wait, but not while anything is missing.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::fixture::{ALLOWED, Fixture, LONG, SIZE};
use crate::steps::eventually;

pub(crate) async fn a_proof_waits_for_missing_files_on_the_newest_garage(bed: Arc<Bed>) -> TestResult {
    missing_files(Fixture::new(&bed, "files").await?).await
}

pub(crate) async fn a_proof_waits_for_missing_files_on_the_oldest_garage(bed: Arc<Bed>) -> TestResult {
    missing_files(Fixture::with(&bed, "files-oldest", assets::OLDEST_GARAGE, json!({})).await?).await
}

/// The first files vanish while their checks are queued, which no scan of Garage 2.5.0 brings forward.
async fn missing_files(site: Fixture) -> TestResult {
    let files = || site.admin.bed.disks.blocks(site.node(2), &Fixture::data());
    site.load.write(100, SIZE).await?;
    let is_stored = |file: &std::path::PathBuf| !file.to_string_lossy().contains(".tmp");
    eventually("every copy is written", async || {
        if files()?.into_iter().filter(is_stored).count() == 100 { Ok(()) } else { Err("one is not".into()) }
    })
    .await?;
    for what in ["proof right after writes", "proof of an idle site"] {
        files()?.iter().take(30).try_for_each(std::fs::remove_file)?;
        site.prove(what).await?;
        assert_eq!(files()?.len(), 100, "{what}");
    }
    assert_eq!(site.admin.site.launches(&site.admin.bed)?.blocks, 6);
    site.end().await
}

pub(crate) async fn a_missed_multipart_upload_keeps_the_wait(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::new(&bed, "multipart").await?;
    site.stop(2).await?;
    site.load.store().begin_upload("parts").await?;
    waits_for_the_row(site, "multipart_upload").await
}

pub(crate) async fn a_missed_k2v_item_keeps_the_wait(bed: Arc<Bed>) -> TestResult {
    let site = Fixture::with(&bed, "k2v", assets::GARAGE, json!({"k2vApi": {"bindPort": 3904}})).await?;
    let (member, id) = (site.stop(2).await?.remove(0), site.load.store().key_id());
    let key = site.admin.site.admin_get(&member, &format!("GetKeyInfo?id={id}&showSecretKey=true")).await?;
    bed.shell(&format!(
        "curl -sS --noproxy '*' --fail-with-body --aws-sigv4 aws:amz:garage:k2v --user {id}:{} \
         -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X PUT -d value 'http://{}:3904/objects/item?sort_key=one'",
        key["secretAccessKey"], member.ip
    ))
    .await?;
    waits_for_the_row(site, "k2v_item").await
}

/// The site has no block, so its queues are empty throughout.
async fn waits_for_the_row(site: Fixture, table: &str) -> TestResult {
    let rows = format!("table_size{{table_name=\"{table}\"}}");
    site.start(2).await?;
    assert_eq!(site.gauge(2, &rows).await?, 0);
    assert_eq!(site.until_allowed().await?["reason"], "QuorumIntact");
    site.admin.run("verify", 0).await?;
    let mut has_said_why = false;
    let either = site.admin.site.wait(&site.admin.bed, "either wait to end", LONG, |object| {
        let (proof, allowed) = (condition(object, "FullyReplicated"), condition(object, ALLOWED));
        has_said_why |= proof["message"].to_string().contains("multipart uploads and K2V items");
        if proof["status"] == "True" || allowed["reason"] == "AllCaughtUp" {
            Ok(())
        } else {
            Err(format!("{proof} {allowed}"))
        }
    });
    either.await?;
    assert_eq!((site.gauge(2, &rows).await?, has_said_why), (1, true));
    site.end().await
}
