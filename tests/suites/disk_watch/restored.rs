//! P55: every member gets an old snapshot, and the operator has no status that could show that.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use serde_json::Value;

use super::machines::{GIB, Kind, Machines, path};
use crate::steps::{Admin, Result, WITHIN, eventually};

pub(crate) async fn a_proof_deletes_no_block_after_a_restore_that_no_status_shows(
    bed: Arc<Bed>,
) -> TestResult {
    loses_no_block(&Machines::simulated(&bed).await?).await
}

/// Changes the metadata directory of each member, and starts them all under a new GarageCluster, which has no status.
async fn change_databases(machines: &Machines, admin: &Admin, line: &str) -> Result<()> {
    for node in &machines.names {
        machines.shell(node, &path(&admin.site, 0, "metadata"), line).await?;
    }
    admin.kubectl("delete garagecluster site-a --cascade=foreground --timeout=10m").await?;
    admin.bed.apply(&admin.site.manifest()?).await?;
    Ok(admin.site.wait_up_within(&admin.bed, WITHIN).await?)
}

pub(super) async fn loses_no_block(machines: &Machines) -> Result<()> {
    let (admin, load) = machines.site("restored", Kind::Claims, 3, 2 * GIB).await?;
    let (bed, site) = (&admin.bed, &admin.site);
    site.admin_post(&site.members(bed).await?[0], "CreateMetadataSnapshot?node=*", Value::Null).await?;
    // They are too few to change a count noticeably.
    load.write(3, 50_000).await?;
    let data = path(site, 0, "data");
    let blocks = async || {
        futures::future::try_join_all(machines.names.iter().map(|it| machines.blocks(it, &data))).await
    };
    let before = eventually("each member has every block", async || {
        let all = blocks().await?;
        if all.iter().all(|it| it.len() == load.objects()) { Ok(all) } else { Err(format!("{all:?}").into()) }
    })
    .await?;

    let restore =
        "mv db.lmdb db.newer; mkdir db.lmdb; cp -p $(ls -d snapshots/2*/* | head -1) db.lmdb/data.mdb
                   chown -R --reference=db.newer db.lmdb";
    change_databases(machines, &admin, restore).await?;
    admin.run("verify", 0).await?;
    let refusal = site.wait_reason(bed, "FullyReplicated", "MetadataMayBeLost", WITHIN).await?;
    assert!(refusal["message"].as_str().unwrap().contains("that no node knows"), "{refusal}");
    // Garage deletes a block ten minutes after a repair has found it without a reference.
    let_pass(Duration::from_secs(if machines.real.is_some() { 12 * 60 } else { 20 })).await;
    assert_eq!(
        condition(&site.get(&bed.client).await?.data, "FullyReplicated")["reason"],
        "MetadataMayBeLost"
    );
    for member in site.members(bed).await? {
        let workers =
            site.admin_post(&member, "ListWorkers?node=self", serde_json::json!({})).await?.to_string();
        assert!(
            workers.contains("Block resync worker") && !workers.contains("Block repair worker"),
            "{workers}"
        );
    }
    assert_eq!(blocks().await?, before);

    change_databases(machines, &admin, "mv db.lmdb db.older; mv db.newer db.lmdb").await?;
    admin.prove().await?;
    admin.read_back_from_members(&load).await
}
