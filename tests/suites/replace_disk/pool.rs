//! Members of a pool.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::plugin::Running;
use holdfast_tests::site::{Pool, Site};
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::{OBJECTS, write};
use crate::steps::{Admin, Result, eventually};

async fn admin(bed: &Arc<Bed>) -> Result<Admin> {
    let mut site = Site::new(assets::GARAGE);
    "pools".clone_into(&mut site.namespace);
    site.pools = vec![Pool::new("fast", &["kn-11", "kn-12", "kn-13"])];
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    Admin::with_site_up(bed, site).await
}

pub(crate) async fn a_dead_disk_of_a_pool_is_swapped_while_the_command_waits(bed: Arc<Bed>) -> TestResult {
    let admin = admin(&bed).await?;
    let (site, pool) = (&admin.site, &admin.site.pools[0]);
    let (identity, load) = (site.identity(&bed, "kn-12").await?, write(&admin, "swapped", 40_000).await?);
    let machine = bed.agent("kn-12")?;
    machine.power_off().await;
    bed.disks.unplug("kn-12", &pool.data())?;
    machine.power_on();
    eventually("the member counts as broken", async || {
        let plan = admin.run("replace-disk kn-12 --dry-run", 0).await?;
        if plan.contains("The disk may be dead") { Ok(()) } else { Err(plan.into()) }
    })
    .await?;
    assert!(admin.run("replace-disk kn-12 --yes", 3).await?.contains("with --unverified"));
    assert!(
        admin
            .run("replace-disk kn-11 --yes --unverified", 3)
            .await?
            .contains("If fast/kn-12 has the failed disk")
    );

    // The swap is confirmed although no disk was replaced.
    let mut run = admin.start("replace-disk kn-12 --yes --unverified --keep-waiting")?;
    run.prints("with --swapped").await?;
    drop(run);
    // A script finds the open question without reading a message.
    eventually("the status names the question", async || {
        let name = admin
            .kubectl("get garagecluster site-a -o jsonpath={.status.details.diskReplacement.question.name}")
            .await?;
        if name == "Swapped" { Ok(()) } else { Err(name.into()) }
    })
    .await?;
    assert!(
        admin
            .run("replace-disk kn-12 --swapped --keep-waiting", 3)
            .await?
            .contains("The old metadata disk is still mounted")
    );
    admin.hold_reason("Stopped").await?;

    let mut run = Running::on_a_terminal(&bed, &["replace-disk", "-n", "pools", "kn-12", "--keep-waiting"])?;
    run.prints("type \"swapped\"").await?;
    run.enter("").await?;
    run.prints("type \"swapped\"").await?;
    bed.disks.plug("kn-12", &pool.data())?;
    for path in [pool.metadata(), pool.data()] {
        bed.disks.replace("kn-12", &path)?;
    }
    run.enter("swapped").await?;
    run.prints("Time left: about").await?;
    let output = run.ends(0).await?;
    assert!(output.contains("The disks that you took out are no longer needed"), "{output}");
    assert_ne!(site.identity(&bed, "kn-12").await?, identity);
    assert!(bed.disks.blocks("kn-12", &pool.data())?.len() >= OBJECTS);
    admin.read_back_from_members(&load).await
}

pub(crate) async fn a_pool_member_whose_node_is_gone_moves_to_another(bed: Arc<Bed>) -> TestResult {
    let admin = admin(&bed).await?;
    let (pool, load) = (&admin.site.pools[0], write(&admin, "moved", 41_000).await?);
    bed.agent("kn-13")?.power_off().await;
    admin.kubectl("delete node kn-13").await?;
    bed.disks.mount("kn-14", &pool.metadata(), pool.metadata_size)?;
    bed.disks.mount("kn-14", &pool.data(), pool.data_size)?;
    bed.add_node("kn-14", &[]).await?;
    assert!(admin.run("replace-disk fast/kn-13 --yes --unverified", 3).await?.contains("--to-node"));

    let command = "replace-disk fast/kn-13 --to-node kn-14 --yes --unverified --swapped --keep-waiting";
    let mut run = admin.start(command)?;
    let label = format!("kubectl label node kn-14 '{}='", pool.label());
    run.prints(&label).await?;
    bed.shell(&label).await?;
    println!("{}", run.ends(0).await?);
    let nodes = admin.kubectl("get garagenodes -o jsonpath={.items[*].spec.kubernetesNodeName}").await?;
    assert_eq!(nodes, "kn-11 kn-12 kn-14");
    assert!(bed.disks.blocks("kn-14", &pool.data())?.len() >= OBJECTS);
    // The member's name is gone with its GarageNode.
    assert!(admin.run(command, 0).await?.contains("This replacement is complete"));
    admin.read_back_from_members(&load).await
}
