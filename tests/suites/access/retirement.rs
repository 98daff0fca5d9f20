//! Keys are deleted, and their manifests are applied again.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::tenant::{Shared, accepted, credentials, handle, importing, login, name, refused, with};
use crate::buckets::support::{BUCKET, CLUSTER, GRANT, KEY, Result, object, writer_of};

async fn prune(world: &Shared, keys: &[Value]) -> Result {
    for key in keys {
        world.delete(KEY, &name(key)).await?;
    }
    for key in keys {
        world.gone(KEY, &name(key)).await?;
    }
    Ok(())
}

pub(crate) async fn a_pruned_key_stops_and_comes_back_unless_it_is_destroyed(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("pruned").await?;
    let by_bucket = json!({"keyPermissions": [{"keyRef": {"name": "derived"}, "read": true, "write": true}]});
    let mut all = [
        object(KEY, "pruned/derived", json!({})),
        object(KEY, "pruned/imported", with(writer_of("reports"), &importing("login"))),
        object(KEY, "pruned/leaked", writer_of("reports")),
        object(BUCKET, "pruned/reports", by_bucket),
    ];
    world.create(&[login("pruned/login", "pruned")]).await?;
    world.settle(&all).await?;
    let (before, mut stores) = (world.data("pruned/derived").await?, Vec::new());
    for key in &all[..3] {
        stores.push(world.client_of(&name(key), "reports").await?);
        accepted(stores.last().unwrap()).await?;
    }
    let leaked = world.data("pruned/leaked").await?["access-key-id"].clone();
    world.delete(BUCKET, "pruned/reports").await?;
    prune(&world, &all[..3]).await?;
    for store in &stores {
        refused(store).await?;
    }
    assert!(world.event("imported", "Retired").await?.contains(&credentials("pruned").0));

    // Another secret key under the same ID does not bring the old one back.
    let mut changed = login("pruned/login", "pruned");
    changed["stringData"]["secret-access-key"] = credentials("changed").1.into();
    world.create(&[changed, all[1].clone()]).await?;
    world.wait_message(KEY, "pruned/imported", "with another secret key").await?;
    refused(&stores[1]).await?;
    world.create(&[login("pruned/login", "pruned")]).await?;
    world.reconcile(KEY, "pruned/imported").await?;

    // The GarageBucket waits for its content, and serves the keys meanwhile. One manifest asks for other credentials.
    all[2]["spec"]["rotation"] = json!({"revision": 1});
    world.create(&all[3..]).await?;
    world.settle(&all[..3]).await?;
    world.owns_secret("pruned/derived", "pruned/derived").await?;
    assert_eq!(world.data("pruned/derived").await?, before);
    accepted(&stores[0]).await?;
    accepted(&stores[1]).await?;
    accepted(&world.client_of("pruned/leaked", "reports").await?).await?;
    world.key_deleted(&leaked).await?;

    world.destroy("pruned/imported").await?;
    world.gone(KEY, "pruned/imported").await?;
    assert!(!world.has_key(&credentials("pruned").0).await?);
    world.create(&all[1..2]).await?;
    world.wait_message(KEY, "pruned/imported", "never reuses an ID").await.map(drop)
}

pub(crate) async fn a_later_namespace_does_not_get_a_deleted_key(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    let key = [object(KEY, "preview/app", json!({}))];
    world.tenant("preview").await?;
    world.settle(&key).await?;
    let first = world.data("preview/app").await?["access-key-id"].clone();
    world.bed.kubectl(&["delete", "namespace", "preview"]).await?;
    world.tenant("preview").await?;
    world.settle(&key).await?;
    assert_ne!(world.data("preview/app").await?["access-key-id"], first);
    assert_eq!(world.admin_get(&format!("GetKeyInfo?id={first}")).await?["expired"], true);
    Ok(())
}

pub(crate) async fn a_site_that_returns_finishes_the_revocations_that_it_missed(bed: Arc<Bed>) -> TestResult {
    let world = Shared::beside_others(bed).await?;
    world.tenant("absent").await?;
    let site = [handle("away", json!({"clusterRef": {"name": "site-a"}}))];
    let there = |spec| with(spec, &json!({"clusterRef": {"name": "away", "namespace": "objects"}}));
    let keys = [
        object(KEY, "missed", there(writer_of("missed"))),
        object(KEY, "absent/ungranted", there(writer_of("absent"))),
    ];
    world.create(&site).await?;
    world.settle(&["missed", "absent/absent"].map(|name| object(BUCKET, name, there(json!({}))))).await?;
    world.settle(&keys).await?;
    let stores =
        [world.client_of("missed", "missed").await?, world.client_of("absent/ungranted", "absent").await?];
    let before = world.data("absent/ungranted").await?;
    world.until(KEY, "absent/ungranted", |key| condition(key, "Recoverable")["status"] == "True").await?;
    world.delete(CLUSTER, "away").await?;
    world.gone(CLUSTER, "away").await?;
    prune(&world, &keys[..1]).await?;
    world.delete(GRANT, "absent").await?;
    for store in &stores {
        accepted(store).await?;
    }
    world.create(&site).await?;
    for store in &stores {
        refused(store).await?;
    }
    world.settle(&keys[..1]).await?;
    accepted(&stores[0]).await?;

    // A prune takes everything, the records too. Garage's ledger still leads to the key that lost its grant.
    world.delete(CLUSTER, "away").await?;
    world.gone(CLUSTER, "away").await?;
    prune(&world, &keys[1..]).await?;
    let id = before["access-key-id"].as_str();
    let record = format!("garagekey-record-{}", holdfast_crds::names::h32(&format!("away\0{id}")));
    world.bed.kubectl(&["-n", "objects", "delete", "secret", &record]).await?;
    world.tenant("absent").await?;
    world.settle(&[&site[..], &keys[1..]].concat()).await?;
    accepted(&stores[1]).await
}
