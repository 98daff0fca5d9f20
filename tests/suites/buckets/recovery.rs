//! Kubernetes or Garage loses what it knew.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::daemon::Daemon;
use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::proxy::Fault;
use holdfast_tests::site::{condition, secret};
use holdfast_tests::suite::TestResult;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::support::{
    BUCKET, CLUSTER, GRANT, KEY, Result, World, changes, eventually, object, text, writer_of,
};

fn namespace(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
}

/// The handle `nas` for the site, with its Secret. Its keys are derived from `seed`.
fn handle(world: &World, namespace: &str, token: &str, seed: &str) -> Vec<Value> {
    let entry = |key: &str| json!({"name": "nas-admin", "key": key});
    let to = json!({
        "adminApiEndpoint": format!("http://{}", world.members[0].admin()),
        "adminTokenSecretRef": entry("admin-token"), "rpcSecretRef": entry("rpc-secret"),
    });
    vec![
        secret(namespace, "nas-admin", json!({"admin-token": token, "rpc-secret": seed.repeat(32)})),
        json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": CLUSTER, "metadata": {"name": "nas", "namespace": namespace}, "spec": {"connectTo": to}}),
    ]
}

/// An object of the handle in the namespace `place`.
fn on(place: &str, kind: &str, name: &str, mut spec: Value) -> Value {
    spec["clusterRef"] = json!({"name": "nas", "namespace": place});
    object(kind, name, spec)
}

fn name(object: &Value) -> String {
    let part = |field: &str| object["metadata"][field].as_str().unwrap();
    format!("{}/{}", part("namespace"), part("name"))
}

/// Waits until these objects are ready and have their evidence, and returns their IDs.
async fn ids(world: &World, objects: &[Value]) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for object in objects {
        let (kind, name) = (object["kind"].as_str().unwrap(), name(object));
        world.ready(kind, &name).await?;
        let found =
            world.until(kind, &name, |object| condition(object, "Recoverable")["status"] == "True").await?;
        all.push(text(&found, if kind == KEY { "accessKeyId" } else { "bucketId" }).to_owned());
    }
    Ok(all)
}

/// The entries of the handle in a namespace.
async fn entries(world: &World, place: &str) -> Result<Vec<String>> {
    let (tokens, prefix) =
        (world.admin_get("ListAdminTokens").await?, format!("garage-holdfast/1 {place}/nas "));
    let names =
        tokens.as_array().unwrap().iter().filter_map(|token| token["name"].as_str()?.strip_prefix(&prefix));
    // The UIDs change with each rebuild.
    let evidence =
        names.filter(|name| !name.starts_with("salt ")).filter_map(|name| name.split(" uids=").next());
    Ok(evidence.map(str::to_owned).collect())
}

/// Deletes a handle and then its objects, so that Garage keeps everything.
async fn prune(world: &World, namespaces: &[&str]) -> Result {
    world.delete(CLUSTER, &format!("{}/nas", namespaces[0])).await?;
    world.gone(CLUSTER, &format!("{}/nas", namespaces[0])).await?;
    for namespace in namespaces {
        world.bed.kubectl(&["-n", namespace, "delete", "gb,gk", "--all"]).await?;
    }
    Ok(())
}

pub(crate) async fn buckets_and_keys_come_back_from_their_manifests_alone(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let login = |digit: &str| {
        let data = json!({"access-key-id": format!("GK{}", digit.repeat(24)), "secret-access-key": digit.repeat(64)});
        secret("shop", "login", data)
    };
    let from = json!([{"kind": KEY, "namespace": "shop"}, {"kind": BUCKET, "namespace": "shop"}]);
    let grant = object(GRANT, "git/shop", json!({"from": from, "to": [{"kind": CLUSTER}]}));
    let mut imported = writer_of("orders");
    imported["importKey"] = json!({"secretRef": {"name": "login"}});
    let mut keys = [
        on("git", KEY, "shop/till", writer_of("orders")),
        on("git", KEY, "shop/scanner", imported),
        on("git", KEY, "git/dumper", json!({"bucketPermissions": [{"globalAlias": "dumps", "read": true}]})),
    ];
    let buckets = [
        on("git", BUCKET, "shop/orders", json!({})),
        on(
            "git",
            BUCKET,
            "git/dumps",
            json!({"keyPermissions": [{"keyRef": {"name": "dumper"}, "write": true}]}),
        ),
    ];
    let base = vec![namespace("git"), namespace("shop"), grant, login("7")];
    world.apply(&[base, handle(&world, "git", &world.site.token, "aa")].concat()).await?;
    world.apply(&[&buckets[..], &keys].concat()).await?;
    let replaced = ids(&world, &keys).await?.remove(0);
    keys[0]["spec"]["rotation"] = json!({"revision": 1});
    world.apply(&keys[..1]).await?;
    let all = [&keys[..], &buckets].concat();
    let before = ids(&world, &all).await?;
    world.wait_permissions("dumps", &before[2], "rw").await?;
    let credentials = async || -> Result<_> {
        Ok([
            world.data("shop/till").await?,
            world.data("shop/scanner").await?,
            world.data("git/dumper").await?,
        ])
    };
    let (secrets, mut ledger) = (credentials().await?, entries(&world, "git").await?);
    ledger.sort();
    assert_eq!(ledger.len(), all.len(), "{ledger:?}");
    assert!(
        ledger.contains(&format!("key shop/till {} revision=1 previous={replaced}", before[0])),
        "{ledger:?}"
    );

    let backup = bed.kubectl(&["-n", "shop", "get", "secrets", "-o", "json"]).await?;
    let records = bed.kubectl(&["-n", "git", "get", "secrets", "-o", "json"]).await?;
    // The imported Secret has changed, but no rotation has asked for it.
    world.apply(&[login("8")]).await?;
    let proxies = world.proxies()?;
    for has_backup in [false, true] {
        prune(&world, &["git", "shop"]).await?;
        bed.kubectl(&["-n", "git", "delete", "secrets", "--all"]).await?;
        bed.kubectl(&["-n", "shop", "delete", "secrets", "--field-selector=metadata.name!=login"]).await?;
        for list in [&backup, &records].into_iter().filter(|_| has_backup) {
            let mut items = serde_json::from_str::<Value>(list)?["items"].as_array().unwrap().clone();
            items
                .retain(|item| !["login", "nas-admin"].contains(&item["metadata"]["name"].as_str().unwrap()));
            for item in &mut items {
                let metadata = item["metadata"].as_object_mut().unwrap();
                metadata.retain(|field, _| ["name", "namespace", "labels"].contains(&field.as_str()));
            }
            world.apply(&items).await?;
        }
        // The keys come first, and the secret that they were derived from is lost.
        world.apply(&[&handle(&world, "git", &world.site.token, "bb")[..], &keys].concat()).await?;
        world.ready(KEY, "git/dumper").await?;
        world.apply(&buckets).await?;
        assert_eq!(ids(&world, &all).await?, before);
        assert_eq!(credentials().await?, secrets);
        assert_eq!(world.get(KEY, "shop/till").await?["status"]["previousKeys"][0]["accessKeyId"], replaced);
        assert_eq!(changes(&proxies), [""; 0]);
    }
    assert!(world.secret("shop/scanner-import-snapshot").await?.metadata.owner_references.is_some());
    let mut now = entries(&world, "git").await?;
    now.sort();
    assert_eq!(now, ledger);

    world.destroy("shop/till").await?;
    world.delete(BUCKET, "git/dumps").await?;
    eventually("the removal of both entries", || async {
        let left = entries(&world, "git").await?;
        let is_deleted = |entry: &String| entry.contains("shop/till") || entry.contains("git/dumps");
        if left.iter().any(is_deleted) { Err(format!("{left:?}").into()) } else { Ok(()) }
    })
    .await
}

pub(crate) async fn a_key_or_bucket_without_evidence_is_adopted_by_the_printed_command(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let bucket = world.admin_post("CreateBucket", json!({"globalAlias": "archive"})).await?;
    let key = world.admin_post("CreateKey", json!({"name": "archivist"})).await?;
    world.admin_post("CreateKey", json!({"name": "visitor"})).await?;
    // After a change of the handle, the operator reuses no list from before.
    world
        .patch(CLUSTER, "git/nas", json!({"spec": {"s3Api": {"publicEndpoint": "https://s3.nas.example"}}}))
        .await?;
    world.until(CLUSTER, "git/nas", |handle| handle["status"]["observedGeneration"] == 2).await?;
    let objects = [
        on("git", BUCKET, "shop/archive", json!({})),
        on("git", KEY, "shop/archivist", json!({})),
        on("git", KEY, "shop/visitor", json!({})),
    ];
    let proxies = world.proxies()?;
    world.apply(&objects).await?;
    let mut commands = Vec::new();
    for object in &objects {
        commands
            .push(world.command(object["kind"].as_str().unwrap(), &name(object), "EvidenceMissing").await?);
    }
    assert!(changes(&proxies).iter().all(|call| !call.contains("Create") && !call.contains("Import")));
    "kubectl annotate garagekey visitor -n shop garage.rajsingh.info/new-key=true"
        .clone_into(&mut commands[2]);
    world.wait_message(KEY, "shop/visitor", &commands[2]).await?;
    bed.shell(&commands.join(" && ")).await?;
    assert_eq!(json!(ids(&world, &objects).await?[..2]), json!([bucket["id"], key["accessKeyId"]]));
    assert_eq!(world.data("shop/archivist").await?["secret-access-key"], key["secretAccessKey"]);
    assert!(!world.get(CLUSTER, "git/nas").await?["metadata"]["annotations"].to_string().contains("adopt-"));

    // A token with a limited scope keeps no evidence.
    proxies[0].inject("AdminToken", None, Fault::Refusal(403, "AccessDenied"));
    let scoped = [
        on("scoped", BUCKET, "scoped/unrecorded", json!({})),
        on("scoped", KEY, "scoped/unrecorded", writer_of("unrecorded")),
    ];
    world
        .apply(
            &[&[namespace("scoped")], &handle(&world, "scoped", &world.site.token, "cc")[..], &scoped]
                .concat(),
        )
        .await?;
    for kind in [BUCKET, KEY] {
        assert_eq!(
            condition(&world.ready(kind, "scoped/unrecorded").await?, "Recoverable")["reason"],
            "EvidenceNotAllowed"
        );
    }
    Ok(())
}

pub(crate) async fn an_outdated_manifest_gets_neither_an_empty_bucket_nor_a_key_that_has_moved(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let mut objects = [
        on("old", BUCKET, "old/pictures", json!({"globalAlias": "media"})),
        on("old", KEY, "old/moved", json!({"name": "moved-away"})),
    ];
    let site = [&[namespace("old")], &handle(&world, "old", &world.site.token, "ab")[..]].concat();
    world.apply(&[&site[..], &objects].concat()).await?;
    let before = ids(&world, &objects).await?;
    prune(&world, &["old"]).await?;
    bed.kubectl(&["-n", "old", "delete", "secrets", "--all"]).await?;
    let entry = format!("garage-holdfast/1 old/nas key elsewhere/moved {}", before[1]);
    world.admin_post("CreateAdminToken", json!({"name": entry, "scope": []})).await?;

    objects[0]["spec"]["globalAlias"] = json!("pictures");
    world.apply(&[&site[..], &objects].concat()).await?;
    bed.shell(&world.command(BUCKET, "old/pictures", "EvidenceMissing").await?).await?;
    let after = ids(&world, &objects).await?;
    assert!(after[0] == before[0] && after[1] != before[1], "{before:?} became {after:?}");
    prune(&world, &["old"]).await
}

/// A Garage with a layout and nothing else, which accepts the site's token.
struct Empty {
    url: String,
    token: String,
    daemon: Daemon,
    folder: tempfile::TempDir,
}

impl Empty {
    async fn start(world: &World) -> Result<Self> {
        let (folder, host, token) =
            (tempfile::tempdir()?, world.bed.control_plane.address, world.site.token.clone());
        let (path, file) = (folder.path().display(), folder.path().join("garage.toml"));
        let configuration = format!(
            "metadata_dir = '{path}/meta'\ndata_dir = '{path}/data'\nreplication_factor = 1\nrpc_bind_addr = '{host}:4901'\n\
             rpc_public_addr = '{host}:4901'\nrpc_secret = '{}'\n[s3_api]\ns3_region = 'garage'\n\
             [admin]\napi_bind_addr = '{host}:4903'\nadmin_token = '{token}'\n",
            "ee".repeat(32)
        );
        std::fs::write(&file, configuration)?;
        let arguments = vec!["-c".to_owned(), file.display().to_string(), "server".to_owned()];
        let mut daemon =
            Daemon::new("empty-garage", assets::garage(assets::GARAGE)?, arguments, folder.path());
        daemon.start()?;
        let empty = Self { url: format!("http://{host}:4903"), token, daemon, folder };
        let status = eventually("the empty Garage", || empty.call("GetClusterStatus", None)).await?;
        let role =
            json!({"id": status["nodes"][0]["id"], "zone": "here", "capacity": 1_000_000_000, "tags": []});
        empty.call("UpdateClusterLayout", Some(json!({"roles": [role]}))).await?;
        empty.call("ApplyClusterLayout", Some(json!({"version": 1}))).await?;
        Ok(empty)
    }

    /// Stops Garage, copies a directory of its metadata to another, and starts it again.
    async fn copy(&mut self, from: &str, to: &str) -> Result {
        self.daemon.terminate().await?;
        let script = format!("rm -rf {to} && cp -r {from} {to}");
        assert!(
            std::process::Command::new("sh")
                .args(["-c", &script])
                .current_dir(self.folder.path())
                .status()?
                .success()
        );
        self.daemon.start()?;
        eventually("Garage", || self.call("GetClusterHealth", None)).await.map(drop)
    }

    async fn call(&self, call: &str, body: Option<Value>) -> Result<Value> {
        let (client, url) = (holdfast_tests::http::client(), format!("{}/v2/{call}", self.url));
        let request = body.map_or_else(|| client.get(&url), |body| client.post(&url).body(body.to_string()));
        Ok(serde_json::from_str(
            &request.bearer_auth(&self.token).send().await?.error_for_status()?.text().await?,
        )?)
    }
}

/// The next test needs the same ports, also after a failure.
impl Drop for Empty {
    fn drop(&mut self) {
        while self.daemon.is_running() && self.daemon.signal(Signal::SIGKILL).is_ok() {
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

pub(crate) async fn another_garage_gets_other_keys_and_a_restored_one_reports_revoked_access(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let mut other = Empty::start(&world).await?;
    let mut keys =
        ["deleted", "narrowed", "rotated"].map(|name| on("again", KEY, &format!("again/{name}"), json!({})));
    let mut site = [&[namespace("again")], &handle(&world, "again", &world.site.token, "ef")[..]].concat();
    world.apply(&[&site[..], &keys[..1]].concat()).await?;
    let first = ids(&world, &keys[..1]).await?;
    prune(&world, &["again"]).await?;
    bed.kubectl(&["-n", "again", "delete", "secrets", "--all"]).await?;

    site[2]["spec"]["connectTo"]["adminApiEndpoint"] = json!(other.url);
    keys[1] = on("again", KEY, "again/narrowed", writer_of("ledgers"));
    world.apply(&[&site[..], &[on("again", BUCKET, "again/ledgers", json!({}))], &keys].concat()).await?;
    let before = ids(&world, &keys).await?;
    assert_ne!(before[0], first[0], "only the RPC secret is the same");

    world.patch(KEY, "again/rotated", json!({"spec": {"rotation": {"revision": 1}}})).await?;
    ids(&world, &keys[2..]).await?;
    other.copy("meta", "snapshot").await?;
    world.destroy("again/deleted").await?;
    world.patch(KEY, "again/narrowed", json!({"spec": {"bucketPermissions": null}})).await?;
    world.patch(KEY, "again/rotated", json!({"spec": {"rotation": {"overlap": "0s"}}})).await?;
    world.gone(KEY, "again/deleted").await?;
    world.ready(KEY, "again/narrowed").await?;
    world.until(KEY, "again/rotated", |key| key["status"]["previousKeys"].is_null()).await?;

    other.copy("snapshot", "meta").await?;
    // After an edit of the handle, the operator checks everything at once.
    let check = async |url: &str| {
        world.patch(CLUSTER, "again/nas", json!({"spec": {"s3Api": {"publicEndpoint": url}}})).await
    };
    check("https://one.example").await?;
    let lists =
        |handle: &Value, id: &str| condition(handle, "UnownedKeys")["message"].to_string().contains(id);
    world
        .until(CLUSTER, "again/nas", |handle| lists(handle, &before[0]) && lists(handle, &before[2]))
        .await?;
    assert_eq!(world.metric("buckets_unowned_keys", "namespace=\"again\"").await?, 2);
    let has_returned =
        |key: &Value| condition(key, "PermissionsConfigured")["reason"] == "RevokedPermissionReturned";
    world.until(KEY, "again/narrowed", has_returned).await?;

    for id in [&before[0], &before[2]] {
        other
            .call(&format!("UpdateKey?id={id}"), Some(json!({"expiration": "2020-01-01T00:00:00Z"})))
            .await?;
    }
    world.apply(&keys[1..2]).await?;
    check("https://two.example").await?;
    world.until(CLUSTER, "again/nas", |handle| condition(handle, "UnownedKeys").is_null()).await?;
    world.until(KEY, "again/narrowed", |key| !has_returned(key)).await?;
    prune(&world, &["again"]).await?;
    a_new_bucket_goes_to_the_new_address(&world, &other).await
}

/// The operator has just connected to the old address, through a second handle that does not change itself.
async fn a_new_bucket_goes_to_the_new_address(world: &World, other: &Empty) -> Result {
    let mut site = [&[namespace("moved")], &handle(world, "moved", &world.site.token, "ab")[..]].concat();
    let mut indirect = site[2].clone();
    indirect["metadata"]["name"] = json!("indirect");
    indirect["spec"]["connectTo"] = json!({"clusterRef": {"name": "nas"}});
    world.apply(&[&site[..], &[indirect]].concat()).await?;
    world.until(CLUSTER, "moved/indirect", |handle| handle["status"]["phase"] == "Running").await?;

    site[2]["spec"]["connectTo"]["adminApiEndpoint"] = json!(other.url);
    let bucket = object(BUCKET, "moved/arrivals", json!({"clusterRef": {"name": "indirect"}}));
    world.apply(&[site[2].clone(), bucket]).await?;
    let bucket = world.ready(BUCKET, "moved/arrivals").await?;
    let listed = other.call("ListBuckets", None).await?;
    assert!(listed.as_array().unwrap().iter().any(|it| it["id"] == bucket["status"]["bucketId"]), "{listed}");
    world.delete(CLUSTER, "moved/indirect").await?;
    prune(world, &["moved"]).await
}

pub(crate) async fn an_empty_garage_is_not_covered_up(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let empty = Empty::start(&world).await?;
    let point = async |place: &str, url: &str| {
        world
            .patch(
                CLUSTER,
                &format!("{place}/nas"),
                json!({"spec": {"connectTo": {"adminApiEndpoint": url}}}),
            )
            .await
    };
    // The handle in `scoped` is pointed back, and the one in `spare` starts over.
    let lost =
        [on("spare", BUCKET, "spare/only", json!({})), on("spare", KEY, "spare/only", writer_of("only"))];
    world
        .apply(
            &[&[namespace("spare")], &handle(&world, "spare", &world.site.token, "dd")[..], &lost].concat(),
        )
        .await?;
    let (before, kept) = (ids(&world, &lost).await?, world.get(BUCKET, "scoped/unrecorded").await?);
    for place in ["scoped", "spare"] {
        point(place, &empty.url).await?;
        world
            .wait_message(
                BUCKET,
                &format!("{place}/{}", if place == "spare" { "only" } else { "unrecorded" }),
                "does not find",
            )
            .await?;
    }
    let added = [on("scoped", BUCKET, "scoped/added", json!({})), on("spare", KEY, "spare/added", json!({}))];
    world.apply(&added).await?;
    let confirmation = world.command(BUCKET, "spare/only", "LossUnconfirmed").await?;
    for name in ["spare/only", "spare/added"] {
        assert_eq!(world.command(KEY, name, "LossUnconfirmed").await?, confirmation);
    }
    world.command(BUCKET, "scoped/unrecorded", "LossUnconfirmed").await?;
    for list in ["ListBuckets", "ListKeys"] {
        assert_eq!(empty.call(list, None).await?, json!([]));
    }
    assert!(!empty.call("ListAdminTokens", None).await?.to_string().contains("holdfast"));
    eventually("the metric", || async {
        if world.metric("buckets_vanished", BUCKET).await? >= 2 { Ok(()) } else { Err("too low".into()) }
    })
    .await?;

    point("scoped", &format!("http://{}", world.members[0].admin())).await?;
    bed.shell(&confirmation).await?;
    assert_eq!(
        world.ready(BUCKET, "scoped/unrecorded").await?["status"]["bucketId"],
        kept["status"]["bucketId"]
    );
    ids(&world, &added).await?;
    let after = ids(&world, &lost).await?;
    assert!(after.iter().all(|id| !before.contains(id)), "{after:?}");
    assert!(world.event("only", "DriftRepaired").await?.contains(&before[0]));
    assert_eq!(empty.call("ListBuckets", None).await?.as_array().unwrap().len(), 1);

    // The first Garage has the earlier bucket and key, as one that was restored from a snapshot would.
    point("spare", &format!("http://{}", world.members[0].admin())).await?;
    for kind in [BUCKET, KEY] {
        bed.shell(&world.command(kind, "spare/only", "EvidenceMissing").await?).await?;
    }
    assert_eq!(ids(&world, &lost).await?, before);
    prune(&world, &["spare"]).await
}
