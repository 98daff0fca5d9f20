//! Revocations under load and faults, deleted namespaces, and the cost of an object.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::buckets::{Name, names};
use holdfast_tests::bed::Bed;
use holdfast_tests::operator::is_operator_request;
use holdfast_tests::proxy::{AdminProxy, Fault};
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::tenant::{Shared, accepted, grant, handle, refused, secret};
use crate::buckets::support::{BUCKET, CLUSTER, GRANT, KEY, Result, eventually, object, text, writer_of};

/// Longer than the operator reuses the health and the lists of a cluster.
const REUSED: Duration = Duration::from_secs(16);

fn inject(proxies: &[AdminProxy], call: &str, fault: &Fault) {
    for proxy in proxies {
        proxy.inject(call, None, fault.clone());
    }
}

pub(crate) async fn deleting_the_namespace_of_a_cluster_changes_nothing_in_garage(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("edge").await?;
    let entry = |key: &str| json!({"name": "nas-admin", "key": key});
    let to = json!({"adminApiEndpoint": format!("http://{}", world.members[0].admin()), "adminTokenSecretRef": entry("admin-token"), "rpcSecretRef": entry("rpc-secret")});
    let on = |kind, name: &str, cluster: &str| {
        object(kind, &format!("edge/{name}"), json!({"clusterRef": {"name": cluster}}))
    };
    let admin =
        secret("edge/nas-admin", json!({"admin-token": world.site.token, "rpc-secret": "ab".repeat(32)}));
    world.create(&[admin, handle("edge/nas", to.clone())]).await?;
    world
        .create(&[
            handle("edge/old-nas", to),
            handle("edge/alias", json!({"clusterRef": {"name": "old-nas"}})),
        ])
        .await?;
    let objects = [
        on(KEY, "job-1", "nas"),
        on(KEY, "job-2", "nas"),
        on(KEY, "aliased", "alias"),
        on(BUCKET, "edge-empty", "nas"),
    ];
    world.settle(&objects).await?;
    let mut ids = Vec::new();
    for name in ["edge/job-1", "edge/job-2", "edge/aliased"] {
        ids.push(text(&world.get(KEY, name).await?, "accessKeyId").to_owned());
    }

    world.tenant("edge-guest").await?;
    let entry = json!({"clusterRef": {"name": "nas", "namespace": "edge"},
        "bucketPermissions": [{"bucketRef": {"name": "edge-empty", "namespace": "edge"}, "read": true}]});
    world
        .settle(&[grant("edge/guest", "edge-guest", json!([])), object(KEY, "edge-guest/reader", entry)])
        .await?;

    // The cluster behind a handle is gone.
    world.delete(CLUSTER, "edge/old-nas").await?;
    world.gone(CLUSTER, "edge/old-nas").await?;
    world.delete(KEY, "edge/aliased").await?;
    world.gone(KEY, "edge/aliased").await?;

    world.bed.kubectl(&["delete", "namespace", "edge", "--wait=false"]).await?;
    for (kind, name) in
        [(KEY, "edge/job-1"), (GRANT, "edge/guest"), (KEY, "edge/job-2"), (BUCKET, "edge/edge-empty")]
    {
        // Kubernetes waits a few seconds before it deletes the content, so these come before the handle.
        if let Err(error) = world.delete(kind, name).await {
            assert!(world.get(kind, name).await?.is_null(), "{error}");
        }
        world.gone(kind, name).await?;
    }
    let shown = world.bed.shown().await?;
    for id in &ids {
        assert!(world.has_key(id).await?, "{id}");
        assert!(
            shown.values().any(|text| text.contains(&format!("{id} stays in Garage"))),
            "{id} is not in the log"
        );
    }
    assert!(shown.values().all(|text| !text.contains("403 Forbidden metadata.namespace")));
    let guest = world.until(KEY, "edge-guest/reader", |key| key["status"]["phase"] != "Ready").await?;
    world.reconcile(KEY, "edge-guest/reader").await?;
    assert_eq!(
        world.permissions("edge-empty", text(&guest, "accessKeyId")).await?,
        "r",
        "its grant went with the namespace"
    );
    Ok(())
}

const PAIRS: usize = 5;

/// Creates buckets with a quota and a key each, and counts the calls for them.
async fn calls(world: &Shared, proxies: &[AdminProxy], round: u32) -> Result<BTreeMap<String, usize>> {
    let names: Vec<String> = (0..PAIRS).map(|index| format!("counted-{round}-{index}")).collect();
    let pair = |name: &String| {
        [object(BUCKET, name, json!({"quotas": {"maxSize": "1Gi"}})), object(KEY, name, writer_of(name))]
    };
    world.settle(&names.iter().flat_map(pair).collect::<Vec<_>>()).await?;
    let mut ids = Vec::new();
    for name in &names {
        let bucket = world.until(BUCKET, name, |bucket| bucket["status"]["keys"].is_array()).await?;
        ids.extend([
            text(&bucket, "bucketId").to_owned(),
            bucket["status"]["keys"][0]["keyId"].as_str().unwrap().to_owned(),
        ]);
    }
    let mut counts = BTreeMap::<String, usize>::new();
    for call in proxies.iter().flat_map(AdminProxy::take_calls) {
        let name = call.path.split('?').next().unwrap().rsplit('/').next().unwrap();
        let is_change = call.method == "POST" && (name.contains("Bucket") || name.contains("Key"));
        // The periodic checks of other objects do not count.
        if is_change || ids.iter().any(|id| call.path.contains(id)) {
            *counts.entry(name.to_owned()).or_default() += 1;
        }
    }
    Ok(counts)
}

pub(crate) async fn a_bucket_and_its_key_take_six_calls(bed: Arc<Bed>) -> TestResult {
    let world = Shared::exclusive(bed).await?;
    let proxies = world.proxies()?;
    let mut counts = calls(&world, &proxies, 1).await?;
    if counts.values().sum::<usize>() > 6 * PAIRS {
        // A call that times out on a busy machine is repeated.
        counts = calls(&world, &proxies, 2).await?;
    }
    assert_eq!(counts.values().sum::<usize>(), 6 * PAIRS, "{counts:?}");

    // A token without this scope creates keys too.
    inject(&proxies, "ListKeys", &Fault::Refusal(403, "AccessDenied"));
    let to = json!({"clusterRef": {"name": "site-a"}});
    world.create(&[handle("scoped", to)]).await?;
    world.settle(&[object(KEY, "unlisted", json!({"clusterRef": {"name": "scoped"}}))]).await
}

pub(crate) async fn admission_does_not_list_many_buckets_again_for_each_object(bed: Arc<Bed>) -> TestResult {
    const PINNED: usize = 20;
    let world = Shared::exclusive(bed.clone()).await?;
    // The label spares Garage.
    let ignored = |name: String, spec: Value| {
        let mut bucket = object(BUCKET, &name, spec);
        bucket["metadata"]["labels"] = json!({names::COSI_MANAGED: "true"});
        bucket
    };
    world.settle(&[object(BUCKET, "taken", json!({}))]).await?;
    world
        .create(&(0..200).map(|index| ignored(format!("many-{index}"), json!({}))).collect::<Vec<_>>())
        .await?;
    let mark = bed.audit_mark()?;
    let pinned = (0..PINNED)
        .map(|index| ignored(format!("pinned-{index}"), json!({"bucketId": format!("{index:064}")})));
    world.create(&pinned.collect::<Vec<_>>()).await?;
    let is_list = |event: &&Value| {
        is_operator_request(event)
            && event["verb"] == "list"
            && event["objectRef"]["resource"] == "garagebuckets"
    };
    let lists = bed.audited_since(mark)?.iter().filter(is_list).count();
    assert!(lists < PINNED / 2, "{lists} lists");

    let taken = ignored(
        "second-owner".to_owned(),
        json!({"bucketId": text(&world.get(BUCKET, "taken").await?, "bucketId")}),
    );
    assert!(world.create(&[taken]).await.unwrap_err().to_string().contains("B5"));
    Ok(())
}

pub(crate) async fn a_key_whose_deletion_is_slow_stops_working_first_and_is_deleted(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::exclusive(bed).await?;
    world.settle(&[object(BUCKET, "slow", json!({})), object(KEY, "slow", writer_of("slow"))]).await?;
    let (store, key) = (world.client_of("slow", "slow").await?, world.get(KEY, "slow").await?);
    accepted(&store).await?;
    // As long as Garage takes for some hundred buckets. No revocation of a single permission gets through.
    let proxies = world.proxies()?;
    inject(&proxies, "DeleteKey", &Fault::Delay(Duration::from_secs(10)));
    inject(&proxies, "DenyBucketKey", &Fault::Status(503));
    world.destroy("slow").await?;
    refused(&store).await?;
    world.gone(KEY, "slow").await?;
    world.key_deleted(text(&key, "accessKeyId")).await
}

pub(crate) async fn a_revocation_goes_ahead_of_queued_work(bed: Arc<Bed>) -> TestResult {
    const QUEUED: usize = 40;
    let world = Shared::exclusive(bed).await?;
    world.tenant("hurry").await?;
    let shared = json!({"bucketPermissions": [{"bucketRef": {"name": "urgent", "namespace": "objects"}, "read": true, "write": true}]});
    let keys = [
        object(KEY, "leaked", writer_of("urgent")),
        object(KEY, "narrowed", writer_of("urgent")),
        object(KEY, "hurry/withdrawn", shared),
    ];
    world.create(&[grant("hurry-bucket", "hurry", json!([{"kind": BUCKET, "name": "urgent"}]))]).await?;
    world.settle(&[&[object(BUCKET, "urgent", json!({}))], &keys[..]].concat()).await?;
    let mut stores = Vec::new();
    for name in ["leaked", "narrowed", "hurry/withdrawn"] {
        stores.push(world.client_of(name, "urgent").await?);
        accepted(stores.last().unwrap()).await?;
    }
    let proxies = world.proxies()?;
    inject(&proxies, "CreateBucket", &Fault::Delay(Duration::from_secs(3)));
    world
        .create(
            &(0..QUEUED)
                .map(|index| object(BUCKET, &format!("queued-{index}"), json!({})))
                .collect::<Vec<_>>(),
        )
        .await?;
    world.ready(BUCKET, "queued-0").await?;
    // It is already waiting when it is deleted.
    world.poke(KEY, "leaked").await?;
    world.delete(KEY, "leaked").await?;
    world.patch(KEY, "narrowed", json!({"spec": {"bucketPermissions": null}})).await?;
    world.delete(GRANT, "hurry-bucket").await?;
    for store in &stores {
        refused(store).await?;
    }
    let last = format!("queued-{}", QUEUED - 1);
    assert!(world.get(BUCKET, &last).await?["status"]["phase"].is_null(), "the queue was done first");
    proxies.iter().for_each(AdminProxy::heal);
    world.ready(BUCKET, &last).await.map(drop)
}

pub(crate) async fn a_key_is_derived_from_the_rpc_secret_that_the_site_uses(bed: Arc<Bed>) -> TestResult {
    let world = Shared::exclusive(bed).await?;
    let used = holdfast_crds::names::parse_rpc_secret(&world.data("site-a-rpc-secret").await?["rpc-secret"])
        .unwrap();
    let source = |value| json!({"spec": {"network": {"rpcSecretRef": value}}});
    world.create(&[secret("objects/other-rpc", json!({"rpc-secret": "cd".repeat(32)}))]).await?;
    world.patch(CLUSTER, "site-a", source(json!({"name": "other-rpc", "key": "rpc-secret"}))).await?;
    world
        .until(CLUSTER, "site-a", |site| site["status"].to_string().contains("different RPC secret"))
        .await?;
    let created = world.settle(&[object(KEY, "meanwhile", json!({}))]).await;
    world.patch(CLUSTER, "site-a", source(json!(null))).await?;
    created?;
    let tokens = world.admin_get("ListAdminTokens").await?;
    let mut all = tokens.as_array().unwrap().iter().filter_map(|token| token["name"].as_str());
    let salt = all.find_map(|name| name.strip_prefix("garage-holdfast/1 objects/site-a salt keys ")).unwrap();
    assert_eq!(
        text(&world.get(KEY, "meanwhile").await?, "accessKeyId"),
        names::derive(&names::salted(&used, salt), &Name::new("objects", "meanwhile"), None).id
    );
    Ok(())
}

pub(crate) async fn a_revocation_needs_no_list_and_no_quorum_of_every_partition(bed: Arc<Bed>) -> TestResult {
    let world = Shared::exclusive(bed.clone()).await?;
    let by_alias = |write: bool| {
        object(
            KEY,
            "aliased",
            json!({"bucketPermissions": [{"globalAlias": "degraded", "read": true, "write": write}]}),
        )
    };
    world
        .settle(&[
            object(BUCKET, "degraded", json!({})),
            object(KEY, "degraded", writer_of("degraded")),
            by_alias(true),
        ])
        .await?;
    let (aliased, deleted) = (world.get(KEY, "aliased").await?, world.get(KEY, "degraded").await?);
    let agent = bed.agent(&world.members[2].node)?;
    // The others notice at once that a process has ended, and only after minutes that a machine is silent.
    agent.ignore_container_exit("objects", &world.members[2].pod)?;
    agent.signal("objects", &world.members[2].pod, Signal::SIGKILL)?;
    let result = async {
        eventually("the loss of a quorum", || async {
            let health = world.admin_get("GetClusterHealth").await?;
            if health["partitionsQuorum"] == health["partitions"] {
                Err(health.to_string().into())
            } else {
                Ok(())
            }
        })
        .await?;
        // Garage cuts a list of 10,000 buckets, which makes it as useless as this one.
        let proxies = [bed.admin_proxy(&world.members[0])?, bed.admin_proxy(&world.members[1])?];
        inject(&proxies, "ListBuckets", &Fault::Garbage("{}"));
        let_pass(REUSED).await;
        world.create(&[object(BUCKET, "too-early", json!({}))]).await?;
        world.until(BUCKET, "too-early", |bucket| bucket["status"]["phase"] == "Pending").await?;
        world.create(&[by_alias(false)]).await?;
        world.destroy("degraded").await?;
        world.wait_permissions("degraded", text(&aliased, "accessKeyId"), "r").await?;
        world.key_deleted(text(&deleted, "accessKeyId")).await?;
        world.gone(KEY, "degraded").await?;
        proxies.iter().for_each(AdminProxy::heal);
        world.poke(BUCKET, "too-early").await?;
        world.wait_message(BUCKET, "too-early", "no quorum").await.map(drop)
    };
    let result = result.await;
    agent.power_off().await;
    agent.power_on();
    world.site.wait_up(&bed).await?;
    result
}
