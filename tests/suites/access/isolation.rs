//! What a namespace cannot see, reach or prevent.

use std::sync::Arc;

use holdfast_tests::bed::{Bed, assets};
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::tenant::{Shared, accepted, credentials, grant, importing, login, refused, secret, with};
use crate::buckets::support::{BUCKET, GRANT, KEY, Result, eventually, object, text, writer_of};

const COSI: &str = "garage.rajsingh.info/cosi-managed";

fn entries(source: &str, id: &str, key: &str) -> Value {
    json!({"importKey": {"secretRef": {"name": source}, "accessKeyIdKey": id, "secretAccessKeyKey": key}})
}

/// What a user without access to Secrets can read of buckets and keys.
async fn objects(world: &Shared) -> Result<String> {
    Ok(world.bed.kubectl(&["get", "gb,gk", "-A", "-o", "json"]).await?)
}

pub(crate) async fn an_import_shows_no_confidential_entry(bed: Arc<Bed>) -> TestResult {
    const PASSWORD: &str = "the-password-of-the-database";
    let world = Shared::beside_others(bed).await?;
    let (admin, (id, key)) = (world.site.secret(), credentials("swapped"));
    let refusal = world
        .create(&[object(KEY, "same-entry", entries(&admin, "admin-token", "admin-token"))])
        .await
        .unwrap_err();
    assert!(refusal.to_string().contains("B1: spec.importKey"), "{refusal}");
    world
        .create(&[
            secret("objects/database", json!({"password": PASSWORD, "username": "the-user-of-the-database"})),
            secret("objects/swapped", json!({"access-key-id": key, "secret-access-key": id})),
        ])
        .await?;
    for (name, spec, words) in [
        ("reads-token", entries(&admin, "admin-token", "other"), "uses its entry"),
        ("reads-password", entries("database", "password", "username"), "may be confidential"),
        ("reads-swapped", importing("swapped"), "swapped"),
    ] {
        world.create(&[object(KEY, name, spec)]).await?;
        let failed = world
            .until(KEY, name, |key| key["status"]["phase"] == "Failed" || key["status"]["phase"] == "Ready")
            .await?;
        assert!(condition(&failed, "Ready")["message"].as_str().unwrap().contains(words), "{failed}");
    }
    let mut shown = world.bed.shown().await?;
    shown.insert("the objects".to_owned(), objects(&world).await?);
    for (place, text) in &shown {
        assert!([PASSWORD, &key, &world.site.token].iter().all(|value| !text.contains(value)), "{place}");
    }

    // Whoever may change the Secret can allow it.
    world.create(&[object(KEY, "reads-user", entries("database", "username", "password"))]).await?;
    let failed = world.wait_message(KEY, "reads-user", "may be confidential").await?;
    world.delete(KEY, "reads-password").await?;
    world.gone(KEY, "reads-password").await?;
    world
        .bed
        .shell(condition(&failed, "Ready")["message"].as_str().unwrap().split_once("run: ").unwrap().1)
        .await?;
    world.poke(KEY, "reads-user").await?;
    let is_old = assets::is_before_2_3(&world.site.image);
    world
        .wait_message(KEY, "reads-user", if is_old { "rejects the format" } else { "Key is ready" })
        .await
        .map(drop)
}

pub(crate) async fn a_value_that_was_shown_as_an_id_is_removed_and_its_key_keeps_working(
    bed: Arc<Bed>,
) -> TestResult {
    const TOKEN: &str = "a-token-that-became-an-id";
    let world = Shared::beside_others(bed).await?;
    if assets::is_before_2_3(&world.site.image) {
        println!("this Garage accepts no such ID");
        return Ok(());
    }
    world.tenant("leak").await?;
    world
        .settle(&[
            secret("leak/service", json!({"token": TOKEN, "url": "a-value-beside-the-token"})),
            object(BUCKET, "leak/leaky", json!({})),
        ])
        .await?;
    let bucket = text(&world.get(BUCKET, "leak/leaky").await?, "bucketId").to_owned();
    // An object from an earlier release. The label makes the operator ignore it until the status is complete.
    let mut key = object(KEY, "leak/old", with(writer_of("leaky"), &entries("service", "token", "url")));
    key["metadata"]["labels"] = json!({COSI: "true"});
    key["metadata"]["finalizers"] = json!(["garagekey.garage.rajsingh.info/finalizer"]);
    world.create(&[key]).await?;
    world.patch(KEY, "leak/old", json!({"metadata": {"annotations": {"garage.rajsingh.info/resolved-import-access-key-id": TOKEN}}})).await?;
    let owner = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": KEY, "name": "old", "controller": true,
        "uid": world.get(KEY, "leak/old").await?["metadata"]["uid"]});
    for name in ["leak/old", "leak/old-import-snapshot"] {
        let mut copy =
            secret(name, json!({"access-key-id": TOKEN, "secret-access-key": "a-value-beside-the-token"}));
        copy["metadata"]["ownerReferences"] = json!([owner]);
        world.create(&[copy]).await?;
    }
    world
        .admin_post(
            "ImportKey",
            json!({"accessKeyId": TOKEN, "secretAccessKey": "a-value-beside-the-token", "name": "old"}),
        )
        .await?;
    world
        .admin_post(
            "AllowBucketKey",
            json!({"bucketId": bucket, "accessKeyId": TOKEN, "permissions": {"read": true, "write": true}}),
        )
        .await?;
    world.poke(BUCKET, "leak/leaky").await?;
    world.until(BUCKET, "leak/leaky", |bucket| bucket["status"]["keys"][0]["keyId"] == TOKEN).await?;
    let adopted = json!([{"type": "Adopted", "status": "True", "reason": "Managed", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    let status =
        json!({"keyId": TOKEN, "accessKeyId": TOKEN, "managedBucketGrants": [bucket], "conditions": adopted});
    world.patch(KEY, "leak/old", json!({"status": status})).await?;
    let application = world.application("leak/old", "leaky").await?;
    world.patch(KEY, "leak/old", json!({"metadata": {"labels": {COSI: null}}})).await?;

    let key = world.ready(KEY, "leak/old").await?;
    assert_eq!(condition(&key, "CredentialsCurrent")["reason"], "ImportDisclosed");
    eventually("the value to be gone", || async {
        if objects(&world).await?.contains(TOKEN) { Err("shown".into()) } else { Ok(()) }
    })
    .await?;
    assert_eq!(world.data("leak/old").await?["access-key-id"], TOKEN);
    application.finish().await?;
    // The key is still managed.
    world
        .patch(
            KEY,
            "leak/old",
            json!({"spec": {"bucketPermissions": [{"bucketRef": {"name": "leaky"}, "read": true}]}}),
        )
        .await?;
    world.wait_permissions("leaky", TOKEN, "r").await?;
    world.destroy("leak/old").await?;
    world.key_deleted(TOKEN).await?;
    world.gone(KEY, "leak/old").await?;
    // Garage logs the ID of each request, and the audit log has what this test wrote.
    for (place, text) in world.bed.shown().await? {
        assert!(
            place.contains("audit") || place.contains("site-a-storage") || !text.contains(TOKEN),
            "{place}"
        );
    }
    assert!(!objects(&world).await?.contains(TOKEN));
    Ok(())
}

pub(crate) async fn a_label_does_not_defeat_the_withdrawal_of_a_grant(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("visitor").await?;
    let entry = json!({"bucketPermissions": [{"bucketRef": {"name": "exhibit", "namespace": "objects"}, "read": true, "write": true}]});
    let allowed = grant("exhibit", "visitor", json!([{"kind": BUCKET, "name": "exhibit"}]));
    world
        .settle(&[allowed, object(BUCKET, "exhibit", json!({})), object(KEY, "visitor/labelled", entry)])
        .await?;
    let store = world.client_of("visitor/labelled", "exhibit").await?;
    accepted(&store).await?;
    world.patch(KEY, "visitor/labelled", json!({"metadata": {"labels": {COSI: "true"}}})).await?;
    world.delete(GRANT, "exhibit").await?;
    refused(&store).await?;
    let id = text(&world.wait_message(KEY, "visitor/labelled", "B3").await?, "accessKeyId").to_owned();
    world.destroy("visitor/labelled").await?;
    world.gone(KEY, "visitor/labelled").await?;
    world.key_deleted(&id).await
}

pub(crate) async fn nothing_in_the_losing_namespace_prevents_a_revocation(bed: Arc<Bed>) -> TestResult {
    const NAMES: [&str; 5] = ["labelled", "abandoned", "retained", "everywhere", "own"];
    let world = Shared::beside_others(bed).await?;
    world.tenant("guest").await?;
    let allow = |to| grant("guest", "guest", to);
    let shared = json!({"bucketPermissions": [{"bucketRef": {"name": "gallery", "namespace": "objects"}, "read": true, "write": true}]});
    world
        .create(&[allow(
            json!([{"kind": "GarageCluster", "bucketScope": "Cluster"}, {"kind": BUCKET, "name": "gallery"}]),
        )])
        .await?;
    world.admin_post("CreateBucket", json!({"globalAlias": "unmanaged"})).await?;
    let by_alias = json!({"bucketPermissions": [{"globalAlias": "unmanaged", "read": true, "write": true}]});
    let specs = [
        shared.clone(),
        shared.clone(),
        with(shared.clone(), &json!({"deletionPolicy": "Retain"})),
        by_alias,
        writer_of("guest-book"),
    ];
    let mut all = vec![
        object(BUCKET, "gallery", json!({})),
        object(BUCKET, "guest/guest-book", json!({})),
        object(KEY, "guest/ungranted", shared),
    ];
    all.extend(NAMES.iter().zip(specs).map(|(name, spec)| object(KEY, &format!("guest/{name}"), spec)));
    world.settle(&all).await?;
    let mut stores = Vec::new();
    for (name, bucket) in NAMES.iter().zip(["gallery", "gallery", "gallery", "unmanaged", "guest-book"]) {
        stores.push(world.client_of(&format!("guest/{name}"), bucket).await?);
        accepted(stores.last().unwrap()).await?;
    }
    let ungranted = world.client_of("guest/ungranted", "gallery").await?;
    world.patch(KEY, "guest/labelled", json!({"metadata": {"labels": {COSI: "true"}}})).await?;
    world.delete(KEY, "guest/retained").await?;
    for name in ["guest/abandoned", "guest/everywhere"] {
        world.delete(KEY, name).await?;
        world.patch(KEY, name, json!({"metadata": {"finalizers": null}})).await?;
    }
    for name in ["guest/abandoned", "guest/everywhere", "guest/retained"] {
        world.gone(KEY, name).await?;
    }
    for store in &stores {
        accepted(store).await?;
    }

    // With a grant for the cluster alone, only the namespace's own bucket is left.
    world.create(&[allow(json!([{"kind": "GarageCluster"}]))]).await?;
    let own = stores.pop().unwrap();
    for store in stores.iter().chain([&ungranted]) {
        refused(store).await?;
    }
    accepted(&own).await?;
    world.event("abandoned", "Revoked").await?;

    // Without any grant, a key stops whether or not it has an object.
    let kept = object(KEY, "guest/kept", with(writer_of("guest-book"), &json!({"deletionPolicy": "Retain"})));
    world.settle(std::slice::from_ref(&kept)).await?;
    let retained = world.client_of("guest/kept", "guest-book").await?;
    accepted(&retained).await?;
    world.delete(KEY, "guest/kept").await?;
    world.gone(KEY, "guest/kept").await?;
    world.delete(GRANT, "guest").await?;
    refused(&own).await?;
    refused(&retained).await?;
    world.wait_message(KEY, "guest/own", "the operator stops this key").await?;
    world.settle(&[allow(json!([{"kind": "GarageCluster"}])), kept]).await?;
    accepted(&own).await?;
    accepted(&retained).await
}

pub(crate) async fn an_import_does_not_revive_a_key_with_access_to_other_buckets(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("borrower").await?;
    world.settle(&[object(BUCKET, "lent-out", json!({}))]).await?;
    let ((id, key), bucket) = (credentials("lent"), world.get(BUCKET, "lent-out").await?);
    world.admin_post("ImportKey", json!({"accessKeyId": id, "secretAccessKey": key})).await?;
    world
        .admin_post(
            "AllowBucketKey",
            json!({"bucketId": text(&bucket, "bucketId"), "accessKeyId": id, "permissions": {"read": true}}),
        )
        .await?;
    world.admin_post(&format!("UpdateKey?id={id}"), json!({"expiration": "2020-01-01T00:00:00Z"})).await?;
    let mut import = object(KEY, "borrower/lent", with(importing("login"), &json!({"neverExpires": true})));
    // With this annotation, the object claims to have created the key.
    import["metadata"]["annotations"] = json!({"garage.rajsingh.info/resolved-import-access-key-id": id});
    world.create(&[login("borrower/login", "lent"), import]).await?;
    let decided = world
        .until(KEY, "borrower/lent", |key| {
            key["status"]["phase"] == "Failed" || key["status"]["phase"] == "Ready"
        })
        .await?;
    assert!(condition(&decided, "Ready")["message"].as_str().unwrap().contains("B4"), "{decided}");
    refused(&world.client("lent-out", &id, &key)).await?;
    world.delete(KEY, "borrower/lent").await?;
    world.gone(KEY, "borrower/lent").await?;
    assert!(world.has_key(&id).await?);
    Ok(())
}
