//! Members that fail or lie, lost responses, crashes and deletions.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::proxy::Fault;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use serde_json::json;

use super::support::{BUCKET, KEY, World, changes, eventually, object, text, writer_of};

pub(crate) async fn failing_and_empty_members_cause_no_second_bucket_and_no_revocation(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed).await?;
    let (proxies, counts, secret) = (world.proxies()?, world.counts().await?, world.data("writer").await?);
    // Garage's own error, and a reverse proxy's "not found".
    for status in [503, 404] {
        for proxy in &proxies {
            proxy.heal();
            proxy.inject("GetBucketInfo", None, Fault::Status(status));
            proxy.inject("GetKeyInfo", None, Fault::Status(status));
        }
        for (kind, name) in [(BUCKET, "plain"), (KEY, "writer")] {
            world.poke(kind, name).await?;
            world.wait_message(kind, name, &format!("HTTP {status}")).await?;
        }
    }
    let empty = |proxy: &holdfast_tests::proxy::AdminProxy| {
        proxy.inject("GetBucketInfo", None, Fault::Refusal(404, "NoSuchBucket"));
        proxy.inject("GetKeyInfo", None, Fault::Refusal(404, "NoSuchAccessKey"));
        proxy.inject("ListBuckets", None, Fault::Garbage("[]"));
        proxy.inject("ListKeys", None, Fault::Garbage("[]"));
    };
    // Whichever member is asked first, it is an empty one in some round.
    for full in [0, 1] {
        for (index, proxy) in proxies.iter().enumerate() {
            proxy.heal();
            if index != full {
                empty(proxy);
            }
        }
        for (kind, name) in [(BUCKET, "plain"), (KEY, "writer")] {
            world.reconcile(kind, name).await?;
            world.ready(kind, name).await?;
        }
        let name = format!("twin-{full}");
        world.apply(&[object(BUCKET, &name, json!({"globalAlias": "plain"}))]).await?;
        world.wait_message(BUCKET, &name, "another bucket has the alias").await?;
        world.delete(BUCKET, &name).await?;
        world.gone(BUCKET, &name).await?;
    }
    // The only member with the data does not answer.
    proxies[1].inject("GetBucketInfo", None, Fault::Status(500));
    world.poke(BUCKET, "plain").await?;
    world.wait_message(BUCKET, "plain", "HTTP 500").await?;
    for proxy in &proxies {
        proxy.heal();
    }
    world.ready(BUCKET, "plain").await?;
    assert_eq!(changes(&proxies), [""; 0]);
    assert_eq!((world.counts().await?, world.data("writer").await?), (counts, secret));
    Ok(())
}

pub(crate) async fn lost_responses_and_crashes_leave_no_duplicate_and_no_orphan(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let (proxies, (buckets, keys)) = (world.proxies()?, world.counts().await?);
    for call in ["CreateBucket", "AddBucketAlias", "RemoveBucketAlias", "ImportKey", "AllowBucketKey"] {
        for proxy in &proxies {
            proxy.inject(call, Some(1), Fault::CutAfterProcessed);
        }
    }
    let mark = bed.audit_mark()?;
    world
        .apply(&[object(BUCKET, "fragile", json!({})), object(KEY, "fragile", writer_of("fragile"))])
        .await?;
    eventually("a lost response", || async {
        proxies
            .iter()
            .find(|proxy| proxy.armed("CreateBucket") == 0)
            .map(drop)
            .ok_or_else(|| "none yet".into())
    })
    .await?;
    // A kill within the call can leave a bucket without a name (B8).
    eventually("the end of the call", || async {
        let listed = world.admin_get("ListBuckets").await?.to_string();
        if ["garage-rsv-", "fragile"].iter().any(|alias| listed.contains(alias)) {
            Ok(())
        } else {
            Err(listed.into())
        }
    })
    .await?;
    bed.kill_leaders(mark, 1).await?;
    let bucket = world.ready(BUCKET, "fragile").await?;
    world.ready(KEY, "fragile").await?;
    assert_eq!(world.counts().await?, (buckets + 1, keys + 1));
    assert_eq!(
        world.admin_get(&format!("GetBucketInfo?id={}", text(&bucket, "bucketId"))).await?["globalAliases"],
        json!(["fragile"])
    );
    world.put("fragile", "fragile").await?;

    // Garage stored the reservation alias, but the bucket does not list it.
    for proxy in &proxies {
        proxy.heal();
        proxy.inject("CreateBucket", Some(1), Fault::CutAfterProcessed);
        proxy.inject("ListBuckets", None, Fault::Garbage("[]"));
    }
    world.apply(&[object(BUCKET, "torn", json!({}))]).await?;
    world.ready(BUCKET, "torn").await?;
    assert_eq!(world.admin_get("GetBucketInfo?globalAlias=torn").await?["globalAliases"], json!(["torn"]));
    world.delete(BUCKET, "torn").await?;
    world.gone(BUCKET, "torn").await?;

    // Deleted before the operator has learned what it created.
    for proxy in &proxies {
        proxy.heal();
        proxy.inject("CreateBucket", None, Fault::CutAfterProcessed);
        proxy.inject("ImportKey", None, Fault::CutAfterProcessed);
    }
    for kind in [BUCKET, KEY] {
        world.apply(&[object(kind, "brief", json!({}))]).await?;
        world.until(kind, "brief", |object| object["status"]["phase"].is_string()).await?;
        world.delete(kind, "brief").await?;
        world.gone(kind, "brief").await?;
    }
    assert_eq!(world.counts().await?, (buckets + 1, keys + 2));
    let listed = world.admin_get("ListKeys").await?;
    assert!(listed.as_array().unwrap().iter().any(|key| key["name"] == "brief" && key["expired"] == true));
    Ok(())
}

pub(crate) async fn a_bucket_with_content_is_never_emptied_and_its_deletion_backs_off(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed.clone()).await?;
    for name in ["photos", "fragile"] {
        world.delete(BUCKET, name).await?;
        let blocked = world
            .until(BUCKET, name, |bucket| condition(bucket, "DeletionBlocked")["reason"] == "BucketNotEmpty")
            .await?;
        assert_eq!(text(&blocked, "phase"), "Deleting");
    }
    let mark = bed.audit_mark()?;
    let_pass(Duration::from_secs(8)).await;
    let attempts = bed
        .audited_since(mark)?
        .iter()
        .filter(|event| event["verb"] == "get" && event["objectRef"]["name"] == "photos")
        .count();
    assert!(attempts <= 4, "{attempts} attempts");
    assert_eq!(world.s3("photos-app", "photos").await?.get("object").await?.len(), 20_000);

    world.patch(BUCKET, "photos", json!({"spec": {"deletionPolicy": "Retain"}})).await?;
    world.gone(BUCKET, "photos").await?;
    assert_eq!(world.admin_get("GetBucketInfo?globalAlias=photos").await?["objects"], 1);
    world.s3("fragile", "fragile").await?.delete("object").await?;
    world.gone(BUCKET, "fragile").await?;
    assert!(world.admin_get("GetBucketInfo?globalAlias=fragile").await.is_err());
    Ok(())
}

pub(crate) async fn a_destroyed_key_is_revoked_first_and_comes_back_with_new_credentials(
    bed: Arc<Bed>,
) -> TestResult {
    let world = World::new(bed).await?;
    let (proxies, old) = (world.proxies()?, world.get(KEY, "later").await?);
    for proxy in &proxies {
        proxy.inject("DeleteKey", None, Fault::Hang);
    }
    world.destroy("later").await?;
    world.wait_permissions("plain", text(&old, "accessKeyId"), "").await?;
    world.wait_message(KEY, "later", "(Garage: no answer in time)").await?;
    for proxy in &proxies {
        proxy.heal();
    }
    world.gone(KEY, "later").await?;
    eventually("the Secret to be collected", || async {
        world.secret("later").await.err().ok_or_else(|| "exists".into())
    })
    .await?;
    world.apply(&[object(KEY, "later", writer_of("plain"))]).await?;
    let new = world.ready(KEY, "later").await?;
    assert_ne!(text(&new, "accessKeyId"), text(&old, "accessKeyId"));
    world.put("later", "plain").await?;

    // Deleting in Garage is drift too.
    let cache = world.get(BUCKET, "cache").await?;
    for call in [
        format!("DeleteKey?id={}", text(&new, "accessKeyId")),
        format!("DeleteBucket?id={}", text(&cache, "bucketId")),
    ] {
        world.admin_post(&call, json!({})).await?;
    }
    world.poke(KEY, "later").await?;
    world.poke(BUCKET, "cache").await?;
    world.until(KEY, "later", |key| key["status"]["accessKeyId"] != new["status"]["accessKeyId"]).await?;
    world.put("later", "plain").await?;
    world.event("cache", "DriftRepaired").await?;
    world.put("imported", "cache").await
}
