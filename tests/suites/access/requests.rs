//! Edits of a key that cannot work, or that have no effect.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::{condition, yaml};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::tenant::{Shared, accepted, credentials, importing, login, refused, with};
use crate::buckets::support::{BUCKET, KEY, object, text, writer_of};

pub(crate) async fn an_expired_key_is_not_ready_and_its_rotation_gives_one_that_works(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("leak").await?;
    let key = |more: Value| object(KEY, "leak/app", with(writer_of("papers"), &more));
    world.settle(&[object(BUCKET, "leak/papers", json!({})), key(json!({}))]).await?;
    let (old, leaked) = (world.get(KEY, "leak/app").await?, world.client_of("leak/app", "papers").await?);
    accepted(&leaked).await?;
    world.create(&[key(json!({"expiresAt": "2020-01-01T00:00:00Z"}))]).await?;
    refused(&leaked).await?;
    let ready = condition(&world.decided(KEY, "leak/app").await?, "Ready").clone();
    assert_eq!((&ready["status"], &ready["reason"]), (&json!("False"), &json!("KeyExpired")), "{ready}");
    assert!(ready["message"].to_string().contains("neverExpires"), "{ready}");

    world.create(&[key(json!({"expiresAt": "2020-01-01T00:00:00Z", "rotation": {"revision": 1}}))]).await?;
    let waiting = world.decided(KEY, "leak/app").await?;
    assert_eq!(text(&waiting, "accessKeyId"), text(&old, "accessKeyId"));
    assert!(
        condition(&waiting, "RequestIgnored")["message"].to_string().contains("would be expired"),
        "{waiting}"
    );

    world.settle(&[key(json!({"rotation": {"revision": 1}}))]).await?;
    assert_eq!(world.get(KEY, "leak/app").await?["status"]["expiresAt"], json!(null));
    accepted(&world.client_of("leak/app", "papers").await?).await?;
    refused(&leaked).await
}

pub(crate) async fn a_secret_stays_until_its_replacement_is_valid(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("typed").await?;
    let key = |template: Value| object(KEY, "typed/app", json!({"secretTemplate": template}));
    world.settle(&[key(json!({}))]).await?;
    let before = world.secret("typed/app").await?;
    world.create(&[key(json!({"type": "kubernetes.io/basic-auth"}))]).await?;
    world.wait_message(KEY, "typed/app", "data[username]").await?;
    assert_eq!(world.secret("typed/app").await?, before);
    let valid = json!({"type": "kubernetes.io/basic-auth", "accessKeyIdKey": "username", "secretAccessKeyKey": "password"});
    world.settle(&[key(valid)]).await?;
    assert_eq!(
        world.secret("typed/app").await?.data.unwrap()["password"],
        before.data.unwrap()["secret-access-key"]
    );
    Ok(())
}

pub(crate) async fn the_copy_of_imported_credentials_stays_until_garage_accepts_the_next(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("copied").await?;
    let key = |rotation| object(KEY, "copied/app", with(importing("login"), &json!({"rotation": rotation})));
    world.settle(&[login("copied/login", "working"), key(json!(null))]).await?;
    let (used, _) = credentials("used before");
    world.admin_post("ImportKey", json!({"accessKeyId": used, "secretAccessKey": "0".repeat(64)})).await?;
    world.admin_post(&format!("DeleteKey?id={used}"), json!({})).await?;
    world.create(&[login("copied/login", "used before"), key(json!({"revision": 1}))]).await?;
    world.wait_message(KEY, "copied/app", "never reuses an ID").await?;
    assert_eq!(world.data("copied/app-import-snapshot").await?["access-key-id"], credentials("working").0);

    world.create(&[login("copied/login", "next")]).await?;
    world.poke(KEY, "copied/app").await?;
    assert_eq!(text(&world.ready(KEY, "copied/app").await?, "accessKeyId"), credentials("next").0);
    assert_eq!(world.data("copied/app-import-snapshot").await?["access-key-id"], credentials("next").0);
    Ok(())
}

pub(crate) async fn a_request_without_an_effect_is_reported_at_once_and_in_the_status(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("idle").await?;
    let mut bucket = object(BUCKET, "idle/pages", json!({"website": {"errorDocument": "404.html"}}));
    bucket["metadata"]["annotations"] = json!({"garage.rajsingh.info/cleanup-mpu": "now", "garage.rajsingh.info/cleanup-mpu-older-than": "7d"});
    let key = |more: Value| object(KEY, "idle/app", with(writer_of("pages"), &more));
    let template = json!({"bucketNameKey": "BUCKET", "includeWebsiteUrl": true});
    let asked = key(json!({"secretTemplate": template, "permissions": {"createBucket": true}}));
    let warnings = world.apply_text(&yaml(&[bucket, asked])?).await?;
    for (kind, name, words) in [
        (BUCKET, "idle/pages", "\"7d\""),
        (BUCKET, "idle/pages", "spec.website"),
        (KEY, "idle/app", "bucketNameKey"),
    ] {
        assert!(warnings.contains(words), "{words}: {warnings}");
        let ready = world.ready(kind, name).await?;
        assert!(condition(&ready, "RequestIgnored")["message"].as_str().unwrap().contains(words), "{ready}");
    }
    assert!(
        world.get(BUCKET, "idle/pages").await?["metadata"]["annotations"]["garage.rajsingh.info/cleanup-mpu"]
            .is_string()
    );
    world
        .until(KEY, "idle/app", |key| {
            condition(key, "RequestIgnored")["message"].to_string().contains("no website URL")
        })
        .await?;

    let warnings = world.apply_text(&yaml(&[key(json!({}))])?).await?;
    assert!(warnings.contains("can still create buckets"), "{warnings}");
    assert!(condition(&world.ready(KEY, "idle/app").await?, "RequestIgnored").is_null());
    Ok(())
}
