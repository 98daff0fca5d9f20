//! The next member stops after one table sync and the block checks that follow it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::claims::{self, FIRST};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::load::Load;
use holdfast_tests::site::{condition, garage_image};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::fixture::{Fixture, LONG, PACE, SIZE, serve_everything};
use crate::gateways;
use crate::rollouts::restarted_one_at_a_time;
use crate::steps::eventually;

pub(crate) async fn the_next_member_stops_after_one_sync_on_the_newest_garage(bed: Arc<Bed>) -> TestResult {
    let mut site = Fixture::new(&bed, "newest").await?;
    three_outages(&mut site).await?;
    site.end().await
}

pub(crate) async fn the_next_member_stops_after_one_sync_on_the_oldest_garage(bed: Arc<Bed>) -> TestResult {
    let mut site = Fixture::with(&bed, "oldest", assets::OLDEST_GARAGE, json!({})).await?;
    three_outages(&mut site).await?;
    site.end().await
}

async fn three_outages(site: &mut Fixture) -> TestResult {
    site.load.store().use_members([&site.member(1).await?]);
    site.load.write(100, SIZE).await?;
    site.load.run(PACE);
    let begun = Instant::now();
    site.restart(0).await?;
    assert_eq!(site.until_allowed().await?["reason"], "QuorumIntact");
    site.measured("next stop after a restart at the same address", begun);

    site.vanish(1).await?;
    site.start(1).await?;
    let begun = Instant::now();
    assert_eq!(site.until_allowed().await?["reason"], "QuorumIntact");
    site.measured("next stop after a new Pod has started", begun);

    let others = site.stop(2).await?;
    serve_everything(&mut site.load, &others).await
}

/// No client writes through the gateway, so it is the last to notice that a Pod has vanished.
pub(crate) async fn the_next_member_stops_only_after_a_gateway_has_reconnected(bed: Arc<Bed>) -> TestResult {
    let mut site = Fixture::new(&bed, "gateway").await?;
    let metadata = gateways::volumes(&bed, "gateway-4", "gateways").await?;
    site.admin.edit(json!({"gateway": {"replicas": 1, "metadata": metadata}})).await?;
    gateways::serving(&site.admin, 1).await?;
    site.until_allowed().await?;
    let (of_site, gateway) = (site.admin.site.clone(), site.admin.site.gateways(&bed).await?.remove(0));

    site.load.run(PACE);
    site.vanish(1).await?;
    site.start(1).await?;
    let begun = Instant::now();
    assert_eq!(site.until_allowed().await?["reason"], "QuorumIntact");
    site.measured("next stop after a new Pod has started, with a gateway", begun);
    let status = of_site.admin_get(&gateway, "GetClusterStatus").await?;
    let is_heard = |node: &&Value| node["isUp"] == true && node["lastSeenSecsAgo"].as_u64() < Some(30);
    assert_eq!(status["nodes"].as_array().unwrap().iter().filter(is_heard).count(), 4, "{status}");

    let other = site.stop(2).await?.remove(0);
    eventually("the gateway sees a member down", async || {
        let health = of_site.admin_get(&gateway, "GetClusterHealth").await?;
        if health["status"] == "degraded" { Ok(()) } else { Err(health.to_string().into()) }
    })
    .await?;
    serve_everything(&mut site.load, &[gateway, other]).await?;
    site.start(2).await?;
    site.end().await
}

pub(crate) async fn a_new_version_is_rolled_out_under_writes_with_its_snapshots(bed: Arc<Bed>) -> TestResult {
    let mut site = Fixture::with(&bed, "rollout", assets::OLDEST_GARAGE, json!({})).await?;
    site.load.run(PACE);
    let (begun, image, admin) = (Instant::now(), garage_image(assets::GARAGE), &site.admin);
    admin.edit(json!({"image": image})).await?;
    let deadline = Deadline::new(2 * LONG, Duration::from_secs(1));
    let follow_endpoints = async {
        admin.site.wait_reason(&bed, "StorageRolloutReady", "RollingOut", LONG).await?;
        while condition(&admin.site.get(&bed.client).await?.data, "StorageRolloutReady")["status"] != "True" {
            site.load.store().use_members(&admin.site.serving_members(&bed).await?);
            deadline.pause("the rollout has not ended").await?;
        }
        Ok(())
    };
    let restarts = async {
        site.says("the first to run a new image").await?;
        site.until("the full wait to end", |it, _| it["reason"] != "CatchingUp").await?;
        TestResult::Ok(restarted_one_at_a_time(&bed, &admin.site, &image).await?)
    };
    tokio::try_join!(restarts, follow_endpoints)?;
    site.measured("rollout of three members", begun);
    for node in &admin.site.claim_nodes {
        let snapshots = bed.disks.path(node, &format!("{}/snapshots", claims::path(FIRST, "metadata")));
        assert!(std::fs::read_dir(snapshots)?.count() > 0, "no snapshot on {node}");
    }
    assert_eq!(site.load.stop().await.wrong, 0);
    site.load.verify().await?;
    site.end().await
}

pub(crate) async fn a_site_with_many_objects_is_restarted_and_proven(bed: Arc<Bed>) -> TestResult {
    const WRITERS: u64 = 16;
    let mut site = Fixture::new(&bed, "large").await?;
    let many =
        Load::new(Arc::new(site.admin.site.store(&site.admin.site.members(&bed).await?, "many").await?));
    let begun = Instant::now();
    futures::future::try_join_all((0..WRITERS).map(|_| many.write(200_000 / WRITERS, SIZE))).await?;
    site.measured("writing 200,000 objects", begun);
    three_outages(&mut site).await?;
    site.start(2).await?;
    site.load.run(PACE);
    site.until_allowed().await?;
    site.load.stop().await;

    let begun = Instant::now();
    site.admin.run("restart --wait --timeout 40m", 0).await?;
    site.measured("rollout of three members", begun);
    site.until_idle().await?;
    site.prove("proof of an idle site").await
}
