//! An upgrade from the last release, whose operator, plugin and chart create the site. `tests/last-release.sh` builds them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use holdfast_tests::balancer::Balancer;
use holdfast_tests::bed::tools::{chart, workspace};
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::claims;
use holdfast_tests::load::{Load, Pace};
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{Api, ListParams, ResourceExt as _};
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};

use crate::buckets::support::{BUCKET, KEY, World};
use crate::gateways::{self, Clients, beside};
use crate::steps::{Admin, Result, WITHIN, eventually};

/// The Node whose disks are replaced.
const NODE: &str = "kn-3";
const OBJECTS: usize = 20;
/// Too large for Garage to store inline, so each of these objects has one block.
const OBJECT_SIZE: usize = 40_000;

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Soak, the_last_release_runs_a_site_with_gateways_a_bucket_and_a_key),
            test!(
                Soak,
                an_upgrade_during_a_disk_replacement_waits_for_its_end_and_then_restarts_each_member_once
            ),
        ],
    )
}

fn admin(bed: Arc<Bed>) -> Admin {
    let mut site = Site::on_claims(assets::GARAGE);
    site.spec = json!({"network": {"rpcTimeout": "10s"}});
    Admin { bed, site }
}

/// The site as seen through the members that keep running.
async fn world(Admin { bed, site }: &Admin) -> Result<World> {
    let members = site.members(bed).await?.into_iter().filter(|member| member.node != NODE).collect();
    Ok(World { bed: bed.clone(), site: site.clone(), members })
}

async fn the_last_release_runs_a_site_with_gateways_a_bucket_and_a_key(bed: Arc<Bed>) -> TestResult {
    bed.install_last_release().await?;
    let admin = admin(bed);
    admin.site.bring_up(&admin.bed).await?;
    beside::scale(&admin, 2).await?;
    gateways::serving(&admin, 2).await?;
    let world = world(&admin).await?;
    world.apply_text(&std::fs::read_to_string(workspace().join("examples/bucket.yaml"))?).await?;
    world.ready(BUCKET, "photos").await?;
    world.ready(KEY, "photos-app").await.map(drop)
}

/// What the upgrade may not change while the replacement is open.
#[derive(Debug, PartialEq, Eq)]
struct Lasting {
    /// The UID of each Pod that runs Garage on another Node, and how often its containers have restarted.
    pods: BTreeMap<String, (Option<String>, i32)>,
    secrets: BTreeMap<String, Value>,
    keys: Value,
    buckets: Value,
}

async fn lasting(world: &World) -> Result<Lasting> {
    let (client, namespace) = (&world.bed.client, &world.site.namespace);
    let pods = Api::<Pod>::namespaced(client.clone(), namespace).list(&ListParams::default()).await?;
    let runs_garage_elsewhere = |pod: &Pod| {
        pod.spec.as_ref().is_some_and(|spec| {
            spec.node_name.as_deref() != Some(NODE) && spec.containers.iter().any(|it| it.name == "garage")
        })
    };
    let restarts = |pod: &Pod| {
        let containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        containers.map(|container| container.restart_count).sum()
    };
    let secrets = Api::<Secret>::namespaced(client.clone(), namespace).list(&ListParams::default()).await?;
    Ok(Lasting {
        pods: pods
            .into_iter()
            .filter(runs_garage_elsewhere)
            .map(|pod| (pod.name_any(), (pod.uid(), restarts(&pod))))
            .collect(),
        // The operator's records are Secrets too, but hold no credentials.
        secrets: secrets
            .into_iter()
            .filter(|secret| !secret.labels().contains_key("garage.rajsingh.info/record"))
            .map(|secret| (secret.name_any(), json!(secret.data)))
            .collect(),
        keys: world.admin_get("ListKeys").await?,
        buckets: world.admin_get("ListBuckets").await?,
    })
}

/// Begins a replacement with the plugin of the last release, and ends that command when it waits for the new disks.
async fn pause_a_replacement(admin: &Admin, member: &str) -> Result<()> {
    let plugin = assets::last_release()?.join("target/debug/kubectl-holdfast");
    let command = format!("replace-disk -n objects site-a {member} --pause --yes --keep-waiting");
    let command = format!("exec '{}' {command}", plugin.display());
    tokio::select! {
        ended = admin.bed.shell(&command) => return Err(format!("the plugin has ended: {ended:?}").into()),
        paused = admin.site.wait_reason(&admin.bed, "DiskReplaced", "ConfirmSwapped", WITHIN) => drop(paused?),
    }
    admin.hold_reason("SafeToService").await
}

/// Collects the UIDs that each member's Pod has, until it is dropped.
async fn record_pods(admin: &Admin, seen: &mut BTreeMap<String, BTreeSet<String>>) -> Result<()> {
    let pods = Api::<Pod>::namespaced(admin.bed.client.clone(), &admin.site.namespace);
    let config = watcher::Config::default().labels("garage.rajsingh.info/tier=storage");
    let mut pods = watcher(pods, config).applied_objects().boxed();
    while let Some(pod) = pods.try_next().await? {
        seen.entry(pod.name_any()).or_default().extend(pod.uid());
    }
    Err("the watch of the Pods has ended".into())
}

/// The command of the manual.
async fn upgrade(bed: &Bed) -> Result<()> {
    let chart = chart().display().to_string();
    let flags = ["--reset-then-reuse-values", "--set", "image.tag=bed", "--wait", "--timeout", "6m"];
    bed.helm(&[&["upgrade", NAMESPACE, &chart, "--namespace", NAMESPACE], &flags[..]].concat()).await?;
    eventually("only the new operator runs", async || {
        let list = ["-n", NAMESPACE, "get", "pods", "-o", "jsonpath={.items[*].spec.containers[*].image}"];
        let images = bed.kubectl(&list).await?;
        if images.split(' ').all(|image| image == bed::OPERATOR_IMAGE) { Ok(()) } else { Err(images.into()) }
    })
    .await
}

async fn an_upgrade_during_a_disk_replacement_waits_for_its_end_and_then_restarts_each_member_once(
    bed: Arc<Bed>,
) -> TestResult {
    let admin = admin(bed);
    let Admin { bed, site } = &admin;
    let (world, member) = (world(&admin).await?, admin.member_on(NODE).await?);
    let identity = site.identity(bed, &member).await?;
    world.put("photos-app", "photos").await?;
    let (_route, service) = Balancer::for_clients(bed, &site.namespace, &site.name).await?;
    let mut load = Load::new(Arc::new(world.s3("photos-app", "photos").await?.through_service(service)?));
    load.write(OBJECTS as u64, OBJECT_SIZE).await?;
    load.run(Pace { object_size: 2_000, pause: Duration::from_millis(500), writers: 1 });
    let through_the_gateway = site.store(&site.gateways(bed).await?, "through-a-gateway").await?;
    let clients = Clients::start(&admin, beside::SERVICE, &through_the_gateway).await?;
    pause_a_replacement(&admin, &member).await?;

    let layout =
        async |world: &World| Result::Ok(world.admin_get("GetClusterLayout").await?["version"].take());
    let (before, version, repairs) = (lasting(&world).await?, layout(&world).await?, site.launches(bed)?);
    assert_eq!(before.pods.len(), 4, "two members and the gateways: {:?}", before.pods);
    upgrade(bed).await?;
    bed.wait_until_idle(site, WITHIN).await?;
    world.reconcile(BUCKET, "photos").await?;
    world.reconcile(KEY, "photos-app").await?;
    assert_eq!(lasting(&world).await?, before);
    assert_eq!((layout(&world).await?, site.launches(bed)?), (version.clone(), repairs));
    admin.hold_reason("SafeToService").await?;

    claims::add_volumes(bed, NODE, "second").await?;
    let mut seen = BTreeMap::<String, BTreeSet<String>>::new();
    let finish = async {
        let output = admin.run(&format!("replace-disk {member} --swapped --yes --keep-waiting"), 0).await?;
        site.wait_reason(bed, "StorageRolloutReady", "Converged", WITHIN).await?;
        Result::Ok(output)
    };
    let output = tokio::select! {
        output = finish => output?,
        failed = record_pods(&admin, &mut seen) => return failed,
    };
    let pods: Vec<usize> =
        seen.iter().filter(|(pod, _)| **pod != format!("{member}-0")).map(|(_, uids)| uids.len()).collect();
    assert_eq!(
        (pods, seen.get(&format!("{member}-0")).map(BTreeSet::len)),
        (vec![2, 2], Some(1)),
        "{seen:?}"
    );
    let users =
        admin.kubectl("get statefulsets -o jsonpath={..containers[0].securityContext.runAsUser}").await?;
    assert_eq!(users, "", "the files keep their owner");
    assert!(output.contains("may be deleted: kubectl delete persistentvolume kn-3-first-data"), "{output}");
    site.wait_reason(bed, "DiskReplaced", "Completed", WITHIN).await?;
    assert_ne!(site.identity(bed, &member).await?, identity);
    // The members have new addresses.
    let world = self::world(&admin).await?;
    assert_eq!(layout(&world).await?.as_i64(), version.as_i64().map(|version| version + 1));
    // One more object was written to wait for the key's permission.
    assert_eq!(bed.disks.blocks(NODE, &claims::path("second", "data"))?.len(), OBJECTS + 1);
    let after = lasting(&world).await?;
    assert_eq!(
        (&after.secrets, &after.keys, &after.buckets),
        (&before.secrets, &before.keys, &before.buckets)
    );
    world.ready(BUCKET, "photos").await?;
    world.ready(KEY, "photos-app").await?;
    eventually("the gateways have new Pods too", async || {
        let now = lasting(&world).await?.pods;
        let is_new = |(name, pod): (&String, _)| now.get(name).is_some_and(|it| it != pod);
        if before.pods.iter().all(is_new) { Ok(()) } else { Err(format!("{now:?}").into()) }
    })
    .await?;
    gateways::serving(&admin, 2).await?;

    clients.finish().await?;
    let report = load.stop().await;
    assert!(report.written > 0 && report.failures.is_empty(), "{report:?}");
    println!("measured: {report:?}");
    admin.read_back_from_members(&load).await
}
