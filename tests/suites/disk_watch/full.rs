//! U11: a site whose disks are all full moves to larger ones.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::Value;

use super::machines::{GIB, Kind, Machines, path};
use crate::steps::{Result, WITHIN, eventually};

pub(crate) async fn three_full_disks_are_copied_to_larger_ones(bed: Arc<Bed>) -> TestResult {
    moves(&Machines::simulated(&bed).await?, 3).await
}

pub(crate) async fn the_full_disk_of_the_only_member_is_copied_to_a_larger_one(bed: Arc<Bed>) -> TestResult {
    moves(&Machines::simulated(&bed).await?, 1).await
}

pub(super) async fn moves(machines: &Machines, copies: usize) -> Result<()> {
    let (admin, load) = machines.site("full", Kind::Claims, copies, 32 << 20).await?;
    let (bed, site) = (&admin.bed, &admin.site);
    // Garage before 2.3.0 acknowledges the uploads that do not fit.
    let data = path(site, 0, "data");
    let free = async || {
        Result::Ok(
            machines
                .shell(&machines.names[0], &data, "df -k --output=avail . | tail -1")
                .await?
                .trim()
                .parse::<u64>()?,
        )
    };
    while let kib @ 1000.. = free().await? {
        load.write(kib / 1000, 256 << 10).await?;
    }

    eventually("status says that uploads fail", async || {
        let full = admin
            .kubectl("get garagecluster site-a -o jsonpath={.status.details.fullDisks[*].member}")
            .await?;
        let status = admin.run("status --view short", 0).await?;
        if status.contains("reads only") && full.split_whitespace().count() == copies {
            Ok(())
        } else {
            Err(status.into())
        }
    })
    .await?;
    if copies > 1 {
        assert!(
            admin.run(&format!("replace-disk {} --yes", machines.names[0]), 3).await?.contains("rebuild")
        );
    }
    assert!(admin.run("rebuild --data-size 3Gi --yes", 3).await?.contains("PersistentVolume"));

    let (nodes, mut before) = (&machines.names[..copies], Vec::new());
    for node in nodes {
        machines.add_volumes(site, node, 1, (3, 3 * GIB)).await?;
        before.push((
            site.identity(bed, &admin.member_on(node).await?).await?,
            machines.blocks(node, &path(site, 0, "data")).await?,
        ));
    }
    // The command and the operator end while the first member is stopped.
    let mut run = admin.start("rebuild --data-size 3Gi --yes --keep-waiting")?;
    eventually("a copy has begun", async || {
        let claims = admin.kubectl("get pvc -o name").await?;
        if claims.contains("-copied") { Ok(()) } else { Err(claims.into()) }
    })
    .await?;
    run.prints("Rebuilding").await?;
    drop(run);
    // The only replica on real kubelets also serves other sites.
    if machines.real.is_none() {
        eventually("a leader is killed", async || Ok(bed.replace_leader().await?)).await?;
    }
    if copies > 1 {
        admin.read_back_from_members(&load).await?;
    }
    let mut end = Box::pin(admin.start("rebuild --yes --keep-waiting")?.ends(0));
    // The last proof can ask for that with Garage before 2.3.0.
    let needs_scrub = |object: &Value| {
        let message = condition(object, "FullyReplicated")["message"].to_string();
        if message.contains("scrub that node") { Ok(()) } else { Err(message) }
    };
    let output = tokio::select! {
            output = &mut end => output?,
            asked = site.wait(bed, "the end of the rebuild", 3 * WITHIN, needs_scrub) => {
                asked?;
                admin.run("verify --content", 0).await?;
                end.await?
            }
    };
    println!("{output}");

    site.wait_condition(bed, "FullyReplicated", "True", WITHIN).await?;
    for (node, (identity, blocks)) in nodes.iter().zip(before) {
        assert_eq!(site.identity(bed, &admin.member_on(node).await?).await?, identity);
        assert!(
            machines.blocks(node, &path(site, 0, "data")).await?.len() >= blocks.len(),
            "the old disk has changed"
        );
        assert!(machines.blocks(node, &path(site, 1, "data")).await?.len() >= load.objects());
        let policy = format!("get pv {node}-full-0-data -o jsonpath={{.spec.persistentVolumeReclaimPolicy}}");
        assert_eq!(admin.kubectl(&policy).await?, "Retain");
    }
    assert!(!admin.kubectl("get pvc -o name").await?.contains("-copied"));
    admin.read_back_from_members(&load).await?;
    load.write(40, 1 << 20).await?;
    let status = admin.run("status", 0).await?;
    assert!(!status.contains("reads only") && status.contains("full-0-data"), "{status}");
    admin.read_back(&load).await
}
