//! Measures the creation and deletion of many buckets and keys, for `make bench`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_crds::buckets::names::DESTROY_ON_DELETE;
use holdfast_tests::bed::{Bed, wait};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use kube::api::{DeleteParams, DynamicObject, ListParams, PostParams};
use serde_json::json;
use tokio::time::Instant;

use super::support::{BUCKET, KEY, Result, World, eventually, object, writer_of};

/// The numbers of buckets to measure, such as `50,1000`. Each bucket gets a quota and a key, and one more key reads them all.
const SIZES: &str = "HOLDFAST_BUCKETS";
/// The seconds for which idle calls are counted. Defaults to 300.
const IDLE: &str = "HOLDFAST_BUCKETS_IDLE";
const CALLS: &str = "buckets_admin_calls_total";
const WITHIN: Duration = Duration::from_mins(50);

pub(crate) async fn many_buckets_and_keys_are_measured(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed).await?;
    let idle: u64 = std::env::var(IDLE).map_or(Ok(300), |seconds| seconds.parse())?;
    // Each round leaves one retired key in Garage.
    for (round, size) in std::env::var(SIZES)?.split(',').enumerate() {
        let size: usize = size.parse()?;
        let everywhere = format!("all-{size}");
        world.apply(&[object(KEY, &everywhere, json!({"allBuckets": {"read": true}}))]).await?;
        world.ready(KEY, &everywhere).await?;
        println!("{size} buckets and {size} keys:");
        measure(&world, "create", create(&world, size, &everywhere)).await?;
        assert_eq!(world.counts().await?, (size, size + round + 1));

        let before = world.metric(CALLS, "").await?;
        let_pass(Duration::from_secs(idle)).await;
        let per_minute = (world.metric(CALLS, "").await? - before) * 60 / idle.max(1);
        println!("  idle: {per_minute} Admin API calls per minute, {} MB", megabytes(&world).await?);

        let store = world.s3(&everywhere, &format!("bench-{size}-0")).await?;
        let refusal = async {
            world.delete(KEY, &everywhere).await?;
            eventually("a refusal", || async {
                let output = store.get("nothing").await.err().map_or_default(|error| error.to_string());
                if output.contains("403") { Ok(()) } else { Err(output.into()) }
            })
            .await
        };
        measure(&world, "revoke the allBuckets key", refusal).await?;
        measure(
            &world,
            "then delete its object",
            all(&world, KEY, "its deletion", |key| key.metadata.deletion_timestamp.is_none()),
        )
        .await?;
        let before = calls(&world).await?.remove("DeleteAdminToken").unwrap_or(0);
        measure(&world, "delete the rest", delete(&world)).await?;
        let removals = calls(&world).await?["DeleteAdminToken"] - before;
        assert!(removals <= 2 * size as u64 + 1, "{removals} calls removed the evidence");
        assert_eq!(world.counts().await?, (0, round + 1));
    }
    Ok(())
}

/// The number of Admin API calls so far, by their names.
async fn calls(world: &World) -> Result<BTreeMap<String, u64>> {
    let series = |line: &str| {
        let (call, count) = line.split_once(&format!("{CALLS}{{call=\""))?.1.split_once("\"} ")?;
        Some((call.to_owned(), count.parse().ok()?))
    };
    Ok(world.metrics().await?.lines().filter_map(series).collect())
}

async fn measure(world: &World, what: &str, work: impl Future<Output = Result>) -> Result {
    let (started, before) = (Instant::now(), calls(world).await?);
    work.await?;
    let (took, mut made) = (started.elapsed().as_secs(), calls(world).await?);
    made.retain(|call, count| {
        *count -= before.get(call).unwrap_or(&0);
        *count > 0
    });
    println!("  {what}: {took} s, {} Admin API calls: {made:?}", made.values().sum::<u64>());
    Ok(())
}

/// Waits until something holds for every object of a kind.
async fn all(world: &World, kind: &str, what: &str, holds: impl Fn(&DynamicObject) -> bool) -> Result {
    wait::until(world.api(kind, "objects"), what, WITHIN, |seen| {
        match seen.iter().filter(|object| !holds(object)).count() {
            0 => Ok(()),
            left => Err(format!("{left} are left")),
        }
    })
    .await?;
    Ok(())
}

async fn create(world: &World, size: usize, everywhere: &str) -> Result {
    let objects = (0..size).map(|index| format!("bench-{size}-{index}")).flat_map(|name| {
        let mut key = object(KEY, &name, writer_of(&name));
        key["metadata"]["annotations"] = json!({DESTROY_ON_DELETE: "true"});
        [(BUCKET, object(BUCKET, &name, json!({"quotas": {"maxSize": "1Gi"}}))), (KEY, key)]
    });
    let creations: Vec<_> = objects
        .map(|(kind, object)| {
            let api = world.api(kind, "objects");
            async move {
                api.create(&PostParams::default(), &serde_json::from_value(object).unwrap()).await.map(drop)
            }
        })
        .collect();
    stream::iter(creations).buffered(4).try_collect::<()>().await?;
    // The status of a bucket follows its keys.
    all(world, BUCKET, "both keys in each status", |bucket| {
        bucket.data["status"]["keys"].as_array().is_some_and(|keys| keys.len() == 2)
    })
    .await?;
    all(world, KEY, "all keys to be ready", |key| key.data["status"]["phase"] == "Ready").await?;
    world.ready(KEY, everywhere).await.map(drop)
}

async fn delete(world: &World) -> Result {
    for kind in [KEY, BUCKET] {
        let api = world.api(kind, "objects");
        for object in api.list_metadata(&ListParams::default()).await? {
            api.delete(object.metadata.name.as_deref().unwrap(), &DeleteParams::default()).await?;
        }
    }
    for kind in [KEY, BUCKET] {
        all(world, kind, "all objects to be gone", |_| false).await?;
    }
    Ok(())
}

/// The leader's resident memory.
async fn megabytes(world: &World) -> Result<u64> {
    let leader = world.bed.leader().await?;
    let pid = leader.agent.pid_of(NAMESPACE, &leader.pod).ok_or("the leader has no process")?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kilobytes = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next()?.parse::<u64>().ok());
    Ok(kilobytes.ok_or("no VmRSS")? / 1000)
}
