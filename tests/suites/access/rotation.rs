//! Keys get new credentials while an application uses the old ones.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::tenant::{Application, Shared, credentials, grant, importing, login, refused, with};
use crate::buckets::support::{BUCKET, KEY, Result, eventually, object, text, writer_of};

/// Starts an application as soon as the Secret has other credentials than `old`. Its first request must succeed.
async fn reloaded(world: &Shared, secret: &str, bucket: &str, old: &str) -> Result<Application> {
    eventually("new credentials", || async {
        let data = world.data(secret).await?;
        if data["access-key-id"] == old {
            return Err("the old ones".into());
        }
        Ok(Application::start(world.client(bucket, &data["access-key-id"], &data["secret-access-key"])))
    })
    .await
}

pub(crate) async fn a_key_is_rotated_without_a_failed_request(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("mail").await?;
    // The application needs the entries of both objects, and a local alias.
    let entries = json!({"keyPermissions": [{"keyRef": {"name": "app"}, "write": true}], "localAliases": [{"keyRef": "app", "alias": "inbox"}]});
    let reads = |buckets: &[&str]| json!({"bucketPermissions": buckets.iter().map(|name| json!({"bucketRef": {"name": name}, "read": true})).collect::<Vec<_>>()});
    let key = |buckets: &[&str], rotation| {
        object(KEY, "mail/app", with(reads(buckets), &json!({"rotation": rotation})))
    };
    world
        .settle(&[
            object(BUCKET, "mail/letters", entries),
            object(BUCKET, "mail/drafts", json!({})),
            key(&["letters", "drafts"], json!(null)),
        ])
        .await?;
    let old = world.data("mail/app").await?["access-key-id"].clone();
    let unmanaged = world.admin_post("CreateBucket", json!({"globalAlias": "mail-archive"})).await?;
    world
        .admin_post(
            "AllowBucketKey",
            json!({"bucketId": unmanaged["id"], "accessKeyId": old, "permissions": {"read": true}}),
        )
        .await?;
    let first = world.application("mail/app", "inbox").await?;
    // An entry that Garage refuses does not hold up the rotation.
    let spam = world.admin_post("CreateBucket", json!({"globalAlias": "spam"})).await?["id"].clone();
    let listed = grant("mail-spam", "mail", json!([{"kind": "GarageCluster", "bucketIds": [spam]}]));
    world.settle(&[listed, object(BUCKET, "mail/spam", json!({"bucketId": spam}))]).await?;
    world.admin_post(&format!("DeleteBucket?id={}", spam.as_str().unwrap()), json!({})).await?;

    world.create(&[key(&["letters", "drafts", "spam"], json!({"revision": 1}))]).await?;
    let second = reloaded(&world, "mail/app", "inbox", &old).await?;
    let rotated = world
        .until(KEY, "mail/app", |key| condition(key, "CredentialsCurrent")["reason"] == "PreviousKeyValid")
        .await?;
    let new = text(&rotated, "accessKeyId");
    assert_eq!(world.permissions("mail-archive", new).await?, "r");
    assert!(
        world.admin_get(&format!("GetKeyInfo?id={old}")).await?["expiration"].is_string(),
        "Garage ends the overlap without the operator"
    );

    // A revocation reaches both keys, and a revert of the rotation brings nothing back.
    world.settle(&[key(&["letters"], json!(null))]).await?;
    for id in [&old, new] {
        world.wait_permissions("drafts", id, "").await?;
    }
    world.reconcile(BUCKET, "mail/letters").await?;
    let first = first.finish().await?;
    world.create(&[key(&["letters"], json!({"revision": 1, "overlap": "0s"}))]).await?;
    refused(&first).await?;
    world.key_deleted(&old).await?;
    let last = world.until(KEY, "mail/app", |key| condition(key, "CredentialsCurrent").is_null()).await?;
    assert_eq!((text(&last, "accessKeyId"), &last["status"]["previousKeys"]), (new, &json!(null)));
    second.finish().await.map(drop)
}

pub(crate) async fn a_changed_import_is_reported_and_rotated_on_request(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("vault").await?;
    let key = |rotation| {
        object(
            KEY,
            "vault/app",
            with(with(writer_of("safe"), &importing("login")), &json!({"rotation": rotation})),
        )
    };
    world
        .settle(&[login("vault/login", "first"), object(BUCKET, "vault/safe", json!({})), key(json!(null))])
        .await?;
    let first = world.application("vault/app", "safe").await?;
    world.create(&[login("vault/login", "second")]).await?;
    world.poke(KEY, "vault/app").await?;
    let reported = world
        .until(KEY, "vault/app", |key| {
            condition(key, "CredentialsCurrent")["reason"] == "ImportSourceChanged"
        })
        .await?;
    assert!(
        condition(&reported, "CredentialsCurrent")["message"]
            .as_str()
            .unwrap()
            .contains("spec.rotation.revision to 1")
    );
    world.event("app", "ImportSourceChanged").await?;

    world.create(&[key(json!({"revision": 1}))]).await?;
    let second = reloaded(&world, "vault/app", "safe", &credentials("first").0).await?;
    assert_eq!(text(&world.ready(KEY, "vault/app").await?, "accessKeyId"), credentials("second").0);
    // The revision may arrive before the Secret.
    world.create(&[key(json!({"revision": 2}))]).await?;
    world.wait_message(KEY, "vault/app", "already uses").await?;
    let stores = [first.finish().await?, second.finish().await?];
    world.delete(KEY, "vault/app").await?;
    world.gone(KEY, "vault/app").await?;
    for store in &stores {
        refused(store).await?;
    }
    world.let_a_week_pass(&credentials("second").0).await?;
    for seed in ["first", "second"] {
        world.key_deleted(&credentials(seed).0).await?;
    }
    Ok(())
}
