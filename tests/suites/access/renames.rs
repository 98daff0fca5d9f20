//! Objects are renamed, moved and retained while an application uses their bucket and key.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::load::content;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::json;

use super::tenant::Order::{ApplyFirst, PruneFirst};
use super::tenant::{
    Application, Shared, accepted, credentials, grant, importing, login, name, refused, with,
};
use crate::buckets::support::{BUCKET, KEY, eventually, object, text, writer_of};

pub(crate) async fn a_bucket_is_renamed_without_a_failed_request(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("album").await?;
    let mut bucket = object(BUCKET, "album/photos", json!({"quotas": {"maxObjects": 100_000}}));
    world.settle(&[bucket.clone(), object(KEY, "album/app", writer_of("photos"))]).await?;
    let id = text(&world.get(BUCKET, "album/photos").await?, "bucketId").to_owned();
    let application = world.application("album/app", "photos").await?;
    for (order, new) in [(ApplyFirst, "photos-2"), (PruneFirst, "photos-3")] {
        let renamed = object(BUCKET, &format!("album/{new}"), json!({"globalAlias": "photos"}));
        // The key comes first, so that it names a missing object for a while.
        world.commit(order, &[&bucket], &[object(KEY, "album/app", writer_of(new)), renamed.clone()]).await?;
        bucket = renamed;
    }
    // An object that names its bucket by ID, with a grant for that one bucket.
    world.create(&[grant("album", "album", json!([{"kind": "GarageCluster", "bucketIds": [id]}]))]).await?;
    let pinned = object(BUCKET, "album/photos-4", json!({"globalAlias": "photos", "bucketId": id}));
    world.commit(ApplyFirst, &[&bucket], &[pinned, object(KEY, "album/app", writer_of("photos-4"))]).await?;
    let last = world.get(BUCKET, "album/photos-4").await?;
    assert_eq!(
        (text(&last, "bucketId"), &last["status"]["quotaUsage"]["objectLimit"]),
        (id.as_str(), &json!(null))
    );
    application.finish().await?;

    // An empty bucket is not deleted either.
    let empty = object(BUCKET, "album/spare", json!({}));
    world.settle(std::slice::from_ref(&empty)).await?;
    let before = world.get(BUCKET, "album/spare").await?;
    world
        .commit(PruneFirst, &[&empty], &[object(BUCKET, "album/spare-2", json!({"globalAlias": "spare"}))])
        .await?;
    assert_eq!(text(&world.get(BUCKET, "album/spare-2").await?, "bucketId"), text(&before, "bucketId"));
    Ok(())
}

pub(crate) async fn a_key_is_renamed_without_a_failed_request(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("studio").await?;
    // The bucket gives the derived key its access, so its entry is renamed too.
    let bucket = |key: &str| {
        object(
            BUCKET,
            "studio/clips",
            json!({"keyPermissions": [{"keyRef": {"name": key}, "read": true, "write": true}]}),
        )
    };
    let imported =
        |key: &str| object(KEY, &format!("studio/{key}"), with(writer_of("clips"), &importing("nas-login")));
    let (mut editor, mut camera) = (object(KEY, "studio/editor", json!({})), imported("camera"));
    world
        .settle(&[login("studio/nas-login", "camera"), editor.clone(), camera.clone(), bucket("editor")])
        .await?;
    let before = world.data("studio/editor").await?;
    let applications = [
        world.application("studio/editor", "clips").await?,
        world.application("studio/camera", "clips").await?,
    ];
    let same_secret = json!({"secretTemplate": {"name": "editor"}});
    for (order, round, spec, secret) in [
        (ApplyFirst, 2, same_secret.clone(), "editor"),
        (PruneFirst, 3, same_secret, "editor"),
        (ApplyFirst, 4, json!({"renamedFrom": {"name": "editor-3"}}), "editor-4"),
        (PruneFirst, 5, json!({"renamedFrom": {"name": "editor-4"}}), "editor-5"),
    ] {
        let new =
            [object(KEY, &format!("studio/editor-{round}"), spec), imported(&format!("camera-{round}"))];
        world
            .commit(order, &[&editor, &camera], &[&[bucket(&format!("editor-{round}"))], &new[..]].concat())
            .await?;
        [editor, camera] = new;
        world.owns_secret(&name(&editor), &format!("studio/{secret}")).await?;
        assert_eq!(world.data(&format!("studio/{secret}")).await?, before);
        assert_eq!(world.data(&name(&camera)).await?["access-key-id"], credentials("camera").0);
    }
    let mut stores = Vec::new();
    for application in applications {
        stores.push(application.finish().await?);
    }
    // The last objects own the keys.
    for key in [&editor, &camera] {
        world.delete(KEY, &name(key)).await?;
    }
    for store in stores {
        refused(&store).await?;
    }
    world.gone(KEY, &name(&editor)).await?;
    world.let_a_week_pass(&before["access-key-id"]).await?;
    world.key_deleted(&before["access-key-id"]).await
}

pub(crate) async fn a_mistyped_or_reverted_rename_destroys_no_key(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("tired").await?;
    let key = |name: &str, previous: Option<&str>| {
        object(
            KEY,
            name,
            with(writer_of("notes"), &json!({"renamedFrom": previous.map(|name| json!({"name": name}))})),
        )
    };
    let first = key("tired/app", None);
    world.settle(&[object(BUCKET, "tired/notes", json!({})), first.clone()]).await?;
    let store = world.client_of("tired/app", "notes").await?;
    accepted(&store).await?;
    world.create(&[key("tired/web", Some("ap"))]).await?;
    world.until(KEY, "tired/web", |key| key["status"]["phase"].is_string()).await?;
    world.delete(KEY, "tired/app").await?;
    world.gone(KEY, "tired/app").await?;
    refused(&store).await?;
    let corrected = key("tired/web", Some("app"));
    world.settle(std::slice::from_ref(&corrected)).await?;
    accepted(&store).await?;

    let application = Application::start(store);
    world.commit(ApplyFirst, &[&corrected], &[first]).await?;
    application.finish().await.map(drop)
}

pub(crate) async fn a_key_that_is_renamed_while_the_operator_is_down_is_not_destroyed(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::exclusive(bed.clone()).await?;
    world.settle(&[object(BUCKET, "outage", json!({})), object(KEY, "outage", writer_of("outage"))]).await?;
    let store = world.client_of("outage", "outage").await?;
    accepted(&store).await?;
    let scale = async |replicas: &str| {
        bed.kubectl(&["-n", NAMESPACE, "scale", "deployment", NAMESPACE, "--replicas", replicas]).await
    };
    scale("0").await?;
    eventually("the operator to stop", || async {
        let pods = bed.kubectl(&["-n", NAMESPACE, "get", "pods", "-o", "name"]).await?;
        if pods.trim().is_empty() { Ok(()) } else { Err(pods.into()) }
    })
    .await?;
    // Admission lets the deletion pass, and refuses the new object.
    world.delete(KEY, "outage").await?;
    scale("2").await?;
    refused(&store).await?;
    world
        .settle(&[object(
            KEY,
            "outage-2",
            with(writer_of("outage"), &json!({"secretTemplate": {"name": "outage"}})),
        )])
        .await?;
    accepted(&store).await
}

fn consent(from: &str, to: &str) -> serde_json::Value {
    let objects = json!([{"kind": BUCKET, "name": "ledger", "handOver": true}, {"kind": KEY, "name": "app", "handOver": true},
        {"kind": KEY, "name": "scanner", "handOver": true}]);
    grant(&format!("{from}/move"), to, objects)
}

pub(crate) async fn a_bucket_and_its_key_move_to_another_namespace_without_a_failed_request(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    let objects = |namespace: &str, previous: Option<&str>| {
        let renamed =
            json!({"renamedFrom": previous.map(|previous| json!({"name": "app", "namespace": previous}))});
        vec![
            object(KEY, &format!("{namespace}/app"), with(writer_of("ledger"), &renamed)),
            object(KEY, &format!("{namespace}/scanner"), with(writer_of("ledger"), &importing("login"))),
            object(BUCKET, &format!("{namespace}/ledger"), json!({})),
        ]
    };
    for namespace in ["books-1", "books-2", "books-3"] {
        world.tenant(namespace).await?;
        world.create(&[login(&format!("{namespace}/login"), "scanner")]).await?;
    }
    let mut current = objects("books-1", None);
    world.settle(&current).await?;
    let before = world.data("books-1/app").await?;
    let applications = [
        world.application("books-1/app", "ledger").await?,
        world.application("books-1/scanner", "ledger").await?,
    ];
    for (order, from, to) in [(ApplyFirst, "books-1", "books-2"), (PruneFirst, "books-2", "books-3")] {
        let moved = objects(to, Some(from));
        world
            .commit(
                order,
                &current.iter().rev().collect::<Vec<_>>(),
                &[&[consent(from, to)], &moved[..]].concat(),
            )
            .await?;
        assert_eq!(world.data(&format!("{to}/app")).await?, before);
        current = moved;
    }
    // Nothing depends on the previous namespaces any longer.
    for namespace in ["books-1", "books-2"] {
        world.delete(crate::buckets::support::GRANT, &format!("{namespace}/move")).await?;
        world.delete(crate::buckets::support::GRANT, namespace).await?;
    }
    world.bed.kubectl(&["-n", "books-3", "delete", "secret", "app"]).await?;
    world.owns_secret("books-3/app", "books-3/app").await?;
    assert_eq!(world.data("books-3/app").await?, before);
    for application in applications {
        application.finish().await?;
    }
    Ok(())
}

pub(crate) async fn without_consent_nothing_moves_and_nothing_is_destroyed(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    for namespace in ["mine", "theirs"] {
        world.tenant(namespace).await?;
    }
    let key = |name: &str, source: &str| object(KEY, name, with(writer_of("diary"), &importing(source)));
    let old =
        [object(BUCKET, "mine/diary", json!({})), key("mine/pen", "pen-login"), key("mine/ink", "ink-login")];
    for namespace in ["mine", "theirs"] {
        world.create(&["pen", "ink"].map(|seed| login(&format!("{namespace}/{seed}-login"), seed))).await?;
    }
    world.settle(&old).await?;
    let (pen, ink) =
        (world.client_of("mine/pen", "diary").await?, world.client_of("mine/ink", "diary").await?);
    accepted(&pen).await?;
    world
        .create(&[
            object(BUCKET, "theirs/diary", json!({})),
            key("theirs/pen", "pen-login"),
            key("theirs/ink", "ink-login"),
        ])
        .await?;
    for object in &old {
        world.delete(object["kind"].as_str().unwrap(), &name(object)).await?;
    }
    // The other namespace delays neither the revocation nor the deletion of the objects.
    for (store, key) in [(&pen, "mine/pen"), (&ink, "mine/ink")] {
        refused(store).await?;
        world.gone(KEY, key).await?;
    }
    assert!(world.has_key(&credentials("pen").0).await?, "Garage would never accept the ID again");
    let blocked = world
        .until(BUCKET, "mine/diary", |bucket| condition(bucket, "DeletionBlocked")["status"] == "True")
        .await?;
    let advice = condition(&blocked, "DeletionBlocked")["message"].as_str().unwrap();
    assert!(advice.contains(text(&blocked, "bucketId")) && !advice.contains("empty it"), "{advice}");
    for (kind, name) in [(BUCKET, "theirs/diary"), (KEY, "theirs/pen")] {
        let waiting = world.wait_message(kind, name, "handOver: true").await?;
        assert!(
            waiting["status"]["bucketId"].is_null() && waiting["status"]["accessKeyId"].is_null(),
            "{waiting}"
        );
    }
    assert!(world.secret("theirs/pen").await.is_err());

    let to = json!([{"kind": BUCKET, "name": "diary", "handOver": true}, {"kind": KEY, "name": "pen", "handOver": true}]);
    world.create(&[grant("mine/move", "theirs", to)]).await?;
    accepted(&pen).await?;
    assert!(world.ready(KEY, "theirs/pen").await?["status"]["expiresAt"].is_null());
    world.gone(BUCKET, "mine/diary").await?;
    // The consent is for one key. The other is destroyed when its time is over and nobody asks for it.
    refused(&ink).await?;
    world.let_a_week_pass(&credentials("ink").0).await?;
    world.delete(KEY, "theirs/ink").await?;
    world.key_deleted(&credentials("ink").0).await
}

pub(crate) async fn a_retained_bucket_and_key_are_taken_up_again_by_their_namespace(
    bed: Arc<Bed>,
) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    for namespace in ["shop", "rival"] {
        world.tenant(namespace).await?;
    }
    let (bucket, key) =
        (object(BUCKET, "shop/orders", json!({})), object(KEY, "shop/orders", writer_of("orders")));
    world.settle(&[bucket.clone(), key.clone()]).await?;
    let (before, application) =
        (world.data("shop/orders").await?, world.application("shop/orders", "orders").await?);
    // A prune by mistake, and the way back that the message gives.
    world.delete(BUCKET, "shop/orders").await?;
    let blocked = world
        .until(BUCKET, "shop/orders", |bucket| condition(bucket, "DeletionBlocked")["status"] == "True")
        .await?;
    let message = condition(&blocked, "DeletionBlocked")["message"].as_str().unwrap();
    let command = message.split_once("run: ").ok_or(message)?.1;
    world.bed.shell(command).await?;
    world.gone(BUCKET, "shop/orders").await?;
    world.wait_message(KEY, "shop/orders", "does not exist").await?;
    world.patch(KEY, "shop/orders", json!({"spec": {"deletionPolicy": "Retain"}})).await?;
    world.delete(KEY, "shop/orders").await?;
    world.gone(KEY, "shop/orders").await?;
    assert!(world.secret("shop/orders").await?.metadata.owner_references.is_none());

    world.create(&[object(BUCKET, "rival/orders", json!({}))]).await?;
    world.wait_message(BUCKET, "rival/orders", "another bucket has the alias").await?;
    world.settle(&[key, bucket]).await?;
    assert_eq!(text(&world.get(BUCKET, "shop/orders").await?, "bucketId"), text(&blocked, "bucketId"));
    world.owns_secret("shop/orders", "shop/orders").await?;
    assert_eq!(world.data("shop/orders").await?, before);
    application.finish().await.map(drop)
}

pub(crate) async fn a_bucket_with_only_an_unfinished_upload_is_not_deleted(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world
        .settle(&[
            object(BUCKET, "first-upload", json!({})),
            object(KEY, "first-upload", writer_of("first-upload")),
        ])
        .await?;
    let store = world.client_of("first-upload", "first-upload").await?;
    let upload = eventually("an upload", || async { Ok(store.begin_upload("large").await?) }).await?;
    eventually("Garage to count it", || async {
        let info = world.admin_get("GetBucketInfo?globalAlias=first-upload").await?;
        if info["unfinishedMultipartUploads"] == 1 { Ok(()) } else { Err(info.to_string().into()) }
    })
    .await?;
    world.delete(BUCKET, "first-upload").await?;
    let left = world
        .until(BUCKET, "first-upload", |bucket| {
            bucket.is_null() || condition(bucket, "DeletionBlocked")["status"] == "True"
        })
        .await?;
    assert!(
        condition(&left, "DeletionBlocked")["message"]
            .as_str()
            .is_some_and(|message| message.contains("unfinished uploads")),
        "{left}"
    );
    store.put_part("large", &upload, content("large", 10_000)).await?;

    let cleanup = json!({"garage.rajsingh.info/cleanup-mpu": "now", "garage.rajsingh.info/cleanup-mpu-older-than": "0"});
    world.patch(BUCKET, "first-upload", json!({"metadata": {"annotations": cleanup}})).await?;
    world.gone(BUCKET, "first-upload").await
}
