//! Measures the operator with many tenants, each with a namespace, a grant, five buckets and five keys. For `make bench`.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_tests::bed::Bed;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::support::{BUCKET, GRANT, KEY, Result, World, eventually, object, writer_of};

/// The growing numbers of buckets to measure, such as `100,1000`.
const SIZES: &str = "HOLDFAST_TENANT_BUCKETS";
const PER_TENANT: usize = 5;

pub(crate) async fn many_tenants_are_measured(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed).await?;
    let (started, idle) = (Instant::now(), Usage::of_leader(&world).await?);
    let mut tenants = 0;
    for size in std::env::var(SIZES)?.split(',') {
        let size: usize = size.parse()?;
        let added: Vec<_> = (tenants..size / PER_TENANT).map(|tenant| add(&world, tenant)).collect();
        stream::iter(added).buffered(4).try_collect::<()>().await?;
        tenants = size / PER_TENANT;
        while world.metric("buckets_objects", r#"phase="Ready""#).await? < 2 * size as u64 {
            assert!(started.elapsed() < Duration::from_hours(3), "the keys did not become ready");
            let_pass(Duration::from_secs(2)).await;
        }
        let now = Usage::of_leader(&world).await?;
        println!(
            "{size} buckets and keys with {tenants} grants: {} s, {:.1} s of CPU, {} reconciles, {} Admin API calls, {} MiB at the peak",
            started.elapsed().as_secs(),
            now.cpu.saturating_sub(idle.cpu).as_secs_f32(),
            world.metric("buckets_reconciles_total", "").await?,
            world.metric("buckets_admin_calls_total", "").await?,
            now.peak_mebibytes,
        );
        time_commands(&world).await?;
    }
    // The first listing and the reconcile of every object need memory too.
    world.bed.replace_leader().await?;
    eventually("every key is reconciled again", || async {
        let done = world.metric("buckets_reconciles_total", "GarageKey").await?;
        if done >= (tenants * PER_TENANT) as u64 / 10 { Ok(()) } else { Err(done.to_string().into()) }
    })
    .await?;
    println!("the next leader: {} MiB at the peak", Usage::of_leader(&world).await?.peak_mebibytes);
    Ok(())
}

/// Applies the objects of a tenant in the order of a user: the grant first.
async fn add(world: &World, tenant: usize) -> Result {
    let namespace = format!("tenant-{tenant}");
    let created = serde_json::from_value(json!({"metadata": {"name": namespace}}))?;
    Api::<Namespace>::all(world.bed.client.clone()).create(&PostParams::default(), &created).await?;
    let from = [BUCKET, KEY].map(|kind| json!({"kind": kind, "namespace": namespace}));
    create(world, &object(GRANT, &namespace, json!({"from": from, "to": [{"kind": "GarageCluster"}]})))
        .await?;
    for name in (0..PER_TENANT).map(|index| format!("{namespace}-{index}")) {
        create(world, &object(BUCKET, &format!("{namespace}/{name}"), json!({}))).await?;
        create(world, &object(KEY, &format!("{namespace}/{name}"), writer_of(&name))).await?;
    }
    Ok(())
}

async fn create(world: &World, object: &Value) -> Result {
    let api = world.api(object["kind"].as_str().unwrap(), object["metadata"]["namespace"].as_str().unwrap());
    api.create(&PostParams::default(), &serde_json::from_value(object.clone())?).await?;
    Ok(())
}

/// Prints the time of each command of the plugin that needs no request.
async fn time_commands(world: &World) -> Result {
    let folder = tempfile::tempdir()?;
    let report = format!("report -n objects site-a --file {}", folder.path().join("report.tar.gz").display());
    for command in [
        "status -A",
        "status -n objects site-a",
        "replace-disk -n objects site-a fast/kn-1 --dry-run",
        "migrate",
        &report,
    ] {
        let started = Instant::now();
        let output = world.bed.plugin(&command.split(' ').collect::<Vec<_>>()).await?;
        println!("  {command}: {} ms, exit code {:?}", started.elapsed().as_millis(), output.code);
    }
    Ok(())
}

struct Usage {
    cpu: Duration,
    peak_mebibytes: u64,
}

impl Usage {
    async fn of_leader(world: &World) -> Result<Self> {
        let leader = world.bed.leader().await?;
        let pid = leader.agent.pid_of(NAMESPACE, &leader.pod).ok_or("the leader has no process")?;
        let process = procfs::process::Process::new(pid.to_string().parse()?)?;
        let (stat, peak) = (process.stat()?, process.status()?.vmhwm.ok_or("no VmHWM")?);
        let cpu = Duration::from_millis((stat.utime + stat.stime) * 1000 / procfs::ticks_per_second());
        Ok(Self { cpu, peak_mebibytes: peak / 1024 })
    }
}
