//! Measures the creation of many buckets and keys, for `make bench`.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_tests::bed::{Bed, wait};
use holdfast_tests::product::NAMESPACE;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::sleep;
use kube::api::PostParams;
use serde_json::json;
use tokio::time::Instant;

use crate::support::{BUCKET, KEY, World, object, writer_of};

/// The numbers of buckets to measure, such as `50,1000`. Each bucket gets a quota and a key.
pub const SIZES: &str = "HOLDFAST_BUCKETS";
/// The seconds for which idle calls are counted. Defaults to 300.
const IDLE: &str = "HOLDFAST_BUCKETS_IDLE";
const CALLS: &str = "buckets_admin_calls_total";

pub async fn many_buckets_and_keys_are_measured(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let idle: u64 = std::env::var(IDLE).map_or(Ok(300), |seconds| seconds.parse())?;
    let mut existing = 0;
    for size in std::env::var(SIZES)?.split(',') {
        let size: usize = size.parse()?;
        let (started, before) = (Instant::now(), world.metric(CALLS, "").await?);
        let objects = (existing..size).map(|index| format!("bench-{index}")).flat_map(|name| {
            [
                (BUCKET, object(BUCKET, &name, json!({"quotas": {"maxSize": "1Gi"}}))),
                (KEY, object(KEY, &name, writer_of(&name))),
            ]
        });
        let creations: Vec<_> = objects
            .map(|(kind, object)| {
                let api = world.api(kind, "objects");
                async move {
                    api.create(&PostParams::default(), &serde_json::from_value(object).unwrap())
                        .await
                        .map(drop)
                }
            })
            .collect();
        stream::iter(creations).buffered(4).try_collect::<()>().await?;
        for kind in [BUCKET, KEY] {
            wait::until(
                world.api(kind, "objects"),
                "all objects to be ready",
                Duration::from_secs(3000),
                |seen| {
                    let ready =
                        seen.iter().filter(|object| object.data["status"]["phase"] == "Ready").count();
                    if ready == size { Ok(()) } else { Err(format!("{ready} of {size}")) }
                },
            )
            .await?;
        }
        let took = started.elapsed().as_secs();
        // The statuses of the buckets follow their keys.
        sleep(Duration::from_secs(10)).await;
        let settled = world.metric(CALLS, "").await?;
        assert_eq!(world.counts().await?, (size, size));
        sleep(Duration::from_secs(idle)).await;
        let per_minute = (world.metric(CALLS, "").await? - settled) * 60 / idle.max(1);
        let leader = bed.leader().await?;
        let pid = leader.agent.pid_of(NAMESPACE, &leader.pod).ok_or("the leader has no process")?;
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
        let kilobytes: u64 = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse().ok())
            .ok_or("no VmRSS")?;
        println!(
            "{size} buckets and {size} keys ({} of each new): {took} s, {} Admin API calls; then {per_minute} idle calls per minute, {} MB",
            size - existing,
            settled - before,
            kilobytes / 1000
        );
        existing = size;
    }
    Ok(())
}
