//! Another cluster or a later namespace uses a name again.

use std::sync::Arc;

use holdfast_crds::buckets::{Name, names};
use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::tenant::{Shared, accepted, handle, refused, secret, with};
use crate::buckets::support::{BUCKET, CLUSTER, KEY, Result, eventually, object, text, writer_of};

const RPC_SECRET: [u8; 32] = [0xab; 32];

/// A handle for the site.
async fn connect(world: &Shared, name: &str) -> Result {
    let entry = |key: &str| json!({"name": "nas-admin", "key": key});
    let to = json!({
        "adminApiEndpoint": format!("http://{}", world.members[0].admin()),
        "adminTokenSecretRef": entry("admin-token"), "rpcSecretRef": entry("rpc-secret"),
    });
    let data = json!({"admin-token": world.site.token, "rpc-secret": hex::encode(RPC_SECRET)});
    let admin = secret(&format!("{}/nas-admin", name.split_once('/').unwrap().0), data);
    world.create(&[admin, handle(name, to)]).await
}

/// Removes a handle and its keys from Kubernetes, but not from Garage. They stand for those of another Kubernetes cluster.
async fn leave(world: &Shared, name: &str) -> Result {
    world.delete(CLUSTER, name).await?;
    world.gone(CLUSTER, name).await?;
    let namespace = name.split_once('/').unwrap().0;
    for kind in ["gk", "secrets"] {
        world.bed.kubectl(&["-n", namespace, "delete", kind, "--all"]).await?;
    }
    Ok(())
}

async fn id(world: &Shared, key: &str) -> Result<String> {
    world.ready(KEY, key).await?;
    let key = world.until(KEY, key, |key| condition(key, "Recoverable")["status"] == "True").await?;
    Ok(text(&key, "accessKeyId").to_owned())
}

async fn add_entry(world: &Shared, entry: &str) -> Result {
    let token = json!({"name": format!("garage-holdfast/1 {entry}"), "scope": []});
    world.admin_post("CreateAdminToken", token).await.map(drop)
}

pub(crate) async fn a_key_of_another_cluster_is_neither_adopted_nor_deleted(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("twins").await?;
    let key = |name: &str, cluster: &str, spec: Value| {
        object(KEY, &format!("twins/{name}"), with(spec, &json!({"clusterRef": {"name": cluster}})))
    };
    world.admin_post("CreateBucket", json!({"globalAlias": "prod"})).await?;
    let writer = || json!({"bucketPermissions": [{"globalAlias": "prod", "read": true, "write": true}]});
    connect(&world, "twins/nas-a").await?;
    world.create(&["shop", "till", "desk"].map(|name| key(name, "nas-a", writer()))).await?;
    let first =
        [id(&world, "twins/shop").await?, id(&world, "twins/till").await?, id(&world, "twins/desk").await?];
    let (shop, till) =
        (world.client_of("twins/shop", "prod").await?, world.client_of("twins/till", "prod").await?);
    let desk = world.data("twins/desk").await?;
    leave(&world, "twins/nas-a").await?;

    connect(&world, "twins/nas-b").await?;
    let import = json!({"importKey": {"accessKeyId": desk["access-key-id"], "secretAccessKey": desk["secret-access-key"]}});
    world
        .create(&[
            key("shop", "nas-b", json!({})),
            key("till", "nas-b", json!({})),
            key("copy", "nas-b", import),
            key("left", "nas-b", json!({"deletionPolicy": "Retain"})),
        ])
        .await?;
    for name in ["twins/shop", "twins/till", "twins/copy"] {
        let asking = world.decided(KEY, name).await?;
        assert!(
            condition(&asking, "Ready")["message"].to_string().contains("GarageCluster twins/nas-a"),
            "{asking}"
        );
        assert!(world.secret(name).await.is_err());
    }
    world
        .bed
        .kubectl(&["-n", "twins", "annotate", "gk", "shop", &format!("{}=true", names::NEW_KEY)])
        .await?;
    let shared = id(&world, "twins/shop").await?;
    assert_ne!(shared, first[0]);
    let answered = world.get(KEY, "twins/shop").await?;
    assert!(
        answered["metadata"]["annotations"][names::NEW_KEY].is_null(),
        "a backup would bring the answer back"
    );
    world.bed.shell(&world.command(KEY, "twins/till", "EvidenceMissing").await?).await?;
    assert_eq!(id(&world, "twins/till").await?, first[1]);

    // The first cluster still uses that key, and writes its evidence again. An edit of the handle has the ledger read.
    add_entry(&world, &format!("twins/nas-a key twins/till {}", first[1])).await?;
    add_entry(&world, &format!("twins/nas-a key twins/other {shared}")).await?;
    let left = id(&world, "twins/left").await?;
    add_entry(&world, &format!("twins/nas-a key twins/third {left}")).await?;
    world
        .patch(CLUSTER, "twins/nas-b", json!({"spec": {"s3Api": {"publicEndpoint": "https://nas.example"}}}))
        .await?;
    world.patch(KEY, "twins/shop", json!({"spec": {"rotation": {"revision": 1}}})).await?;
    let retirement = world.command(KEY, "twins/shop", "KeyShared").await?;
    assert!(world.admin_get(&format!("GetKeyInfo?id={shared}")).await?["expiration"].is_null());
    world.bed.shell(&retirement).await?;
    world.until(KEY, "twins/shop", |key| condition(key, "Ready")["status"] == "True").await?;
    for name in ["twins/shop", "twins/till", "twins/copy"] {
        world.delete(KEY, name).await?;
    }
    let deletion = world.command(KEY, "twins/till", "KeyShared").await?;
    world.gone(KEY, "twins/shop").await?;
    world.gone(KEY, "twins/copy").await?;
    accepted(&shop).await?;
    accepted(&till).await?;
    assert!(world.has_key(&first[2]).await?);
    world.bed.shell(&deletion).await?;
    world.gone(KEY, "twins/till").await?;
    refused(&till).await?;
    a_record_deletes_a_shared_key_only_after_a_confirmation(&world, &left).await
}

/// The record is that of a deleted key whose heir has disappeared before it took over.
async fn a_record_deletes_a_shared_key_only_after_a_confirmation(world: &Shared, id: &str) -> TestResult {
    world.delete(KEY, "twins/left").await?;
    world.gone(KEY, "twins/left").await?;
    let name = format!("garagekey-record-{}", holdfast_crds::names::h32(&format!("nas-b\0{id}")));
    let mut record: Value =
        serde_json::from_str(&world.data(&format!("twins/{name}")).await?["record.json"])?;
    record["deleted"] = true.into();
    let patch = json!({"stringData": {"record.json": record.to_string()}}).to_string();
    world.bed.kubectl(&["-n", "twins", "patch", "secret", &name, "--patch", &patch]).await?;
    let question = eventually("a decision about the key", || async {
        if !world.has_key(id).await? {
            return Ok(None);
        }
        let selector = "--field-selector=involvedObject.name=left,reason=KeyShared";
        let notes = ["-n", "twins", "get", "events", selector, "-o", "jsonpath={.items[0].message}"];
        Ok(Some(world.bed.kubectl(&notes).await?))
    });
    let question = question.await?.ok_or("the key was deleted without a confirmation")?;
    assert!(world.admin_get(&format!("GetKeyInfo?id={id}")).await?["expiration"].is_null());
    world.bed.shell(question.split_once("run: ").unwrap().1).await?;
    world.key_deleted(id).await
}

pub(crate) async fn the_keys_of_an_earlier_release_keep_their_credentials(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("earlier").await?;
    let mut expected = Vec::new();
    // Only the first two have evidence. No earlier release used a salt.
    for (name, revision) in
        [("plain", None), ("rotated", Some(1)), ("unlisted", None), ("unlisted-rotated", Some(2))]
    {
        let nonce = revision.map(|revision| format!("revision-{revision}"));
        let derived = names::derive(&RPC_SECRET, &Name::new("earlier-app", name), nonce.as_deref());
        world
            .admin_post(
                "ImportKey",
                json!({"accessKeyId": derived.id, "secretAccessKey": derived.secret, "name": name}),
            )
            .await?;
        if !name.starts_with("unlisted") {
            let revision = revision.map_or_default(|revision| format!(" revision={revision}"));
            add_entry(&world, &format!("earlier/nas key earlier-app/{name} {}{revision}", derived.id))
                .await?;
        }
        let mut spec = json!({"clusterRef": {"name": "nas", "namespace": "earlier"}});
        if let Some(revision) = revision {
            spec["rotation"] = json!({"revision": revision});
        }
        expected.push((object(KEY, &format!("earlier-app/{name}"), spec), derived));
    }
    // Kubernetes stores the time of a creation in whole seconds.
    holdfast_tests::times::let_pass(std::time::Duration::from_secs(1)).await;
    for _rebuild in 0..2 {
        connect(&world, "earlier/nas").await?;
        world.tenant("earlier-app").await?;
        world.create(&[super::tenant::grant("earlier/app", "earlier-app", json!([]))]).await?;
        world.create(&expected.iter().map(|(key, _)| key.clone()).collect::<Vec<_>>()).await?;
        for (key, derived) in &expected {
            let name = super::tenant::name(key);
            assert_eq!(condition(&world.decided(KEY, &name).await?, "Ready")["status"], "True", "{name}");
            assert_eq!(id(&world, &name).await?, derived.id);
            assert_eq!(world.data(&name).await?["secret-access-key"], derived.secret.0);
        }
        leave(&world, "earlier/nas").await?;
        world.bed.kubectl(&["delete", "namespace", "earlier-app"]).await?;
        // Those deletions have left records, which a new Kubernetes lacks.
        world.bed.kubectl(&["-n", "earlier", "delete", "secrets", "--all"]).await?;
    }
    Ok(())
}

pub(crate) async fn a_new_namespace_inherits_nothing_from_an_earlier_one_of_its_name(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("team").await?;
    let retained =
        |kind, name: &str, spec: Value| object(kind, name, with(spec, &json!({"deletionPolicy": "Retain"})));
    let keys = ["team/app", "team/unrecorded", "team/forgotten"];
    world.settle(&[retained(BUCKET, "team/backups", json!({}))]).await?;
    world.create(&keys.map(|name| retained(KEY, name, writer_of("backups")))).await?;
    let old = [id(&world, keys[0]).await?, id(&world, keys[1]).await?, id(&world, keys[2]).await?];
    let (former, bucket) =
        (world.client_of("team/app", "backups").await?, world.get(BUCKET, "team/backups").await?);
    accepted(&former).await?;
    world.bed.kubectl(&["delete", "namespace", "team"]).await?;
    let records = "kubectl -n objects get secrets -o 'custom-columns=N:.metadata.name,O:.metadata.annotations.garage\\.rajsingh\\.info/record-of' \
                   | awk '/team.(unrecorded|forgotten)/ { print $1 }' | xargs kubectl -n objects delete secret";
    world.bed.shell(records).await?;
    let tokens = world.admin_get("ListAdminTokens").await?;
    let entry =
        tokens.as_array().unwrap().iter().find(|token| token["name"].to_string().contains(&old[2])).unwrap();
    world.admin_post(&format!("DeleteAdminToken?id={}", entry["id"].as_str().unwrap()), json!({})).await?;

    world.tenant("team").await?;
    let by_alias = json!({"bucketPermissions": [{"globalAlias": "backups", "read": true}]});
    world.create(&[object(BUCKET, "team/backups", json!({})), object(KEY, "team/nosy", by_alias)]).await?;
    world.create(&keys.map(|name| object(KEY, name, json!({})))).await?;
    for (kind, name) in keys.map(|name| (KEY, name)).into_iter().chain([(BUCKET, "team/backups")]) {
        let asking = world.decided(kind, name).await?;
        assert!(
            condition(&asking, "Ready")["message"].to_string().contains("namespace team was deleted"),
            "{asking}"
        );
        assert!(world.secret(name).await.is_err());
    }
    let nosy = world.wait_message(KEY, "team/nosy", "B4").await?;
    assert_eq!(world.permissions("backups", text(&nosy, "accessKeyId")).await?, "");
    accepted(&former).await?;

    // The new team wants a key of its own, and the administrator gives it the rest.
    world.bed.kubectl(&["-n", "team", "annotate", "gk", "app", &format!("{}=true", names::NEW_KEY)]).await?;
    assert_ne!(id(&world, "team/app").await?, old[0]);
    for (kind, name) in [(BUCKET, "team/backups"), (KEY, "team/unrecorded")] {
        world.bed.shell(&world.command(kind, name, "EvidenceMissing").await?).await?;
    }
    assert_eq!(id(&world, "team/unrecorded").await?, old[1]);
    assert_eq!(text(&world.ready(BUCKET, "team/backups").await?, "bucketId"), text(&bucket, "bucketId"));
    let lists = |site: &Value, id: &str| condition(site, "UnownedKeys")["message"].to_string().contains(id);
    let site = world.until(CLUSTER, "site-a", |site| lists(site, &old[0]) && !lists(site, &old[1])).await?;
    assert_eq!(condition(&site, "UnownedKeys")["reason"], "Unexpected");
    Ok(())
}
