//! Buckets, keys, grants and handles on a real site. Each test continues where the previous one ended.

mod bench;
mod faults;
mod handles;
mod quotas;
mod recovery;
mod rpc_secret;
pub(crate) mod support;
mod tenants;

use std::sync::Arc;

use bench::many_buckets_and_keys_are_measured;
use faults::{
    a_bucket_with_content_is_never_emptied_and_its_deletion_backs_off,
    a_destroyed_key_is_revoked_first_and_comes_back_with_new_credentials,
    failing_and_empty_members_cause_no_second_bucket_and_no_revocation,
    lost_responses_and_crashes_leave_no_duplicate_and_no_orphan,
};
use handles::{
    a_handle_manages_buckets_and_keys_over_http_and_https,
    inherited_objects_change_nothing_until_their_differences_are_accepted,
};
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::proxy::AdminProxy;
use holdfast_tests::site::{condition, yaml};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::{secrets, test};
use kube::ResourceExt as _;
use quotas::a_bucket_that_refuses_writes_is_reported_until_its_quota_is_raised;
use recovery::{
    a_key_or_bucket_without_evidence_is_adopted_by_the_printed_command, an_empty_garage_is_not_covered_up,
    an_outdated_manifest_gets_neither_an_empty_bucket_nor_a_key_that_has_moved,
    another_garage_gets_other_keys_and_a_restored_one_reports_revoked_access,
    buckets_and_keys_come_back_from_their_manifests_alone,
};
use rpc_secret::the_rpc_secret_is_changed_across_a_crash_and_no_credential_changes;
use serde_json::json;
use support::{BUCKET, GRANT, KEY, World, eventually, object, text, writer_of};
use tenants::many_tenants_are_measured;

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            test!(Ci, existing_manifests_become_ready_and_their_secrets_work_with_s3),
            test!(Ci, a_bucket_that_refuses_writes_is_reported_until_its_quota_is_raised),
            test!(Ci, a_settled_object_causes_no_write_and_foreign_labels_stay),
            test!(Ci, drift_is_repaired_and_reported_and_removed_settings_are_cleared),
            test!(Ci, the_rpc_secret_is_changed_across_a_crash_and_no_credential_changes),
            test!(Ci, no_namespace_reaches_the_buckets_keys_or_secrets_of_another),
            test!(Ci, a_handle_manages_buckets_and_keys_over_http_and_https),
            test!(Ci, inherited_objects_change_nothing_until_their_differences_are_accepted),
            test!(Ci, buckets_and_keys_come_back_from_their_manifests_alone),
            test!(Ci, a_key_or_bucket_without_evidence_is_adopted_by_the_printed_command),
            test!(Ci, an_outdated_manifest_gets_neither_an_empty_bucket_nor_a_key_that_has_moved),
            test!(Ci, another_garage_gets_other_keys_and_a_restored_one_reports_revoked_access),
            test!(Soak, an_empty_garage_is_not_covered_up),
            test!(Ci, a_malformed_object_does_not_stop_the_others),
            test!(Ci, failing_and_empty_members_cause_no_second_bucket_and_no_revocation),
            test!(Ci, lost_responses_and_crashes_leave_no_duplicate_and_no_orphan),
            test!(Ci, a_bucket_with_content_is_never_emptied_and_its_deletion_backs_off),
            test!(Ci, a_destroyed_key_is_revoked_first_and_comes_back_with_new_credentials),
            test!(Ci, no_secret_is_shown_and_every_bucket_permission_is_used),
        ],
    )
}

pub(crate) fn benchmark() -> Suite {
    let options = bed::Options { real_times: true, ..bed::Options::default() };
    Suite::sequence(options, vec![test!(Bench, many_buckets_and_keys_are_measured)])
}

pub(crate) fn tenants_benchmark() -> Suite {
    let options = bed::Options { real_times: true, ..bed::Options::default() };
    Suite::sequence(options, vec![test!(Bench, many_tenants_are_measured)])
}

const BUCKETS: [&str; 3] = ["plain", "site", "cache"];
const KEYS: [&str; 5] = ["writer", "templated", "imported", "auditor", "apps/reader"];

async fn existing_manifests_become_ready_and_their_secrets_work_with_s3(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let mark = bed.audit_mark()?;
    bed.kubectl(&["create", "namespace", "gallery"]).await?;
    for file in ["tests/fixtures/buckets/objects.yaml", "examples/bucket.yaml", "examples/bucket-grant.yaml"]
    {
        let warnings = world.apply_text(&std::fs::read_to_string(workspace().join(file))?).await?;
        assert_eq!(warnings, "", "{file}");
    }
    for (kind, names) in
        [(BUCKET, &BUCKETS[..]), (KEY, &KEYS), (KEY, &["photos-app", "gallery/photos-reader"])]
    {
        for name in names {
            world.ready(kind, name).await?;
        }
    }
    let writes = bed.operator_writes_since(mark)?;
    let failed: Vec<_> = writes.iter().filter(|(_, body)| body["status"]["phase"] == "Failed").collect();
    assert!(failed.is_empty(), "a key that waits for its bucket has not failed: {failed:?}");

    for (secret, bucket) in
        [("writer", "plain"), ("writer", "mine"), ("site-s3", "www"), ("photos-app", "photos")]
    {
        world.put(secret, bucket).await?;
    }
    for (secret, bucket) in
        [("apps/reader", "plain"), ("auditor", "www"), ("gallery/photos-reader", "photos")]
    {
        let read =
            eventually("a read", || async { Ok(world.s3(secret, bucket).await?.get("object").await?) })
                .await?;
        assert_eq!(read.len(), 20_000);
        assert!(
            world.s3(secret, bucket).await?.put("other", "x".into()).await.is_err(),
            "{secret} only reads"
        );
    }
    assert!(world.s3("apps/reader", "www").await?.get("object").await.is_err());

    let templated = world.get(KEY, "templated").await?;
    world.wait_permissions("www", text(&templated, "accessKeyId"), "rwo").await?;
    world.wait_permissions("cache", "GK111111111111111111111111", "rwo").await?;
    let mut data = eventually("the website's URL", || async {
        let data = world.data("site-s3").await?;
        if data.contains_key("website-url") { Ok(data) } else { Err("missing".into()) }
    })
    .await?;
    assert_eq!(data.remove("AWS_SECRET_ACCESS_KEY").unwrap().len(), 64);
    let host = "site-a.objects.svc.cluster.local:3900";
    let wanted = json!({
        "AWS_ACCESS_KEY_ID": text(&templated, "accessKeyId"), "AWS_ENDPOINT_URL": format!("http://{host}"), "AWS_REGION": "garage",
        "BUCKET": "www", "FORCE_PATH_STYLE": "true", "host": host, "scheme": "http", "website-url": "http://www.site-a.objects.svc",
    });
    assert_eq!(json!(data), wanted);
    let secret = world.secret("site-s3").await?;
    let labels = json!({
        "app.kubernetes.io/managed-by": "garage-operator", "garage.rajsingh.info/key": "templated", "team": "web",
        "garage.rajsingh.info/generated-key-secret-owner": templated["metadata"]["uid"],
    });
    assert_eq!(json!(secret.labels()), labels);
    assert_eq!(templated["metadata"]["finalizers"], json!(["garagekey.garage.rajsingh.info/finalizer"]));
    assert_eq!(world.secret("imported-import-snapshot").await?.immutable, Some(true));
    assert!(world.data("auditor").await?["credentials"].starts_with("[default]\naws_access_key_id=GK"));
    let auditor = world.get(KEY, "auditor").await?;
    assert_eq!(
        (text(&auditor, "expiresAt"), &auditor["status"]["permissions"]),
        ("2099-01-01T00:00:00Z", &json!({"createBucket": true}))
    );
    // The Secret is owned from its own namespace, or the garbage collector would delete it.
    assert_eq!(world.secret("apps/reader").await?.owner_references()[0].name, "reader");

    world.poke(BUCKET, "site").await?;
    let site = world.until(BUCKET, "site", |bucket| bucket["status"]["size"] == "19.5 KiB").await?;
    let usage = json!({"objectCount": 1, "objectLimit": 1000, "sizeBytes": 20_000, "sizeLimit": 1 << 30});
    assert_eq!(site["status"]["quotaUsage"], usage);
    assert_eq!(site["status"]["managedKeyGrants"], json!([text(&templated, "accessKeyId")]));
    assert_eq!(world.admin_get("GetBucketInfo?globalAlias=www").await?["globalAliases"], json!(["www"]));
    let stores_rules = !assets::is_before_2_3(&world.site.image);
    let cache = world.get(BUCKET, "cache").await?;
    assert_eq!(
        condition(&cache, "LifecycleConfigured")["reason"],
        if stores_rules { "Applied" } else { "ApplyFailed" }
    );
    let users = json!([{"kind": "GarageKey", "namespace": "apps", "name": "reader"}]);
    world.until(GRANT, "allow-apps", |grant| grant["status"]["inUseBy"] == users).await?;
    let table = bed.kubectl(&["get", "gb,gk,grg", "-A"]).await?;
    assert!(["ALIAS", "19.5 KiB", "CLUSTERWIDE", "INUSE"].iter().all(|word| table.contains(word)), "{table}");
    Ok(())
}

async fn a_settled_object_causes_no_write_and_foreign_labels_stay(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let reconcile_all = async || -> TestResult {
        for (kind, names) in [(BUCKET, &BUCKETS[..2]), (KEY, &KEYS)] {
            for name in names {
                world.reconcile(kind, name).await?;
            }
        }
        Ok(())
    };
    // Sizes and aliases in the statuses catch up first.
    world.poke(BUCKET, "plain").await?;
    world.until(BUCKET, "plain", |bucket| bucket["status"]["size"] == "19.5 KiB").await?;
    reconcile_all().await?;
    let (proxies, mark) = (world.proxies()?, bed.audit_mark()?);
    bed.kubectl(&["-n", "objects", "label", "secret", "site-s3", "reflector=on"]).await?;
    bed.kubectl(&["-n", "objects", "annotate", "secret", "site-s3", "reloader=on"]).await?;
    reconcile_all().await?;
    let mut writes = bed.operator_writes_since(mark)?;
    writes.retain(|(write, _)| {
        ["garagebuckets", "garagekeys", "secrets"].iter().any(|kind| write.contains(kind))
            && !write.ends_with(" photos")
    });
    assert!(writes.is_empty(), "{writes:?}");
    let calls = proxies.iter().flat_map(AdminProxy::take_calls).filter(|call| call.method == "POST");
    for call in calls.filter(|call| ["Bucket", "Key", "Token"].iter().any(|word| call.path.contains(word))) {
        let is_repeated = assets::is_before_2_3(&world.site.image) && call.path.contains("UpdateBucket");
        assert!(is_repeated, "{}", call.path);
    }

    world
        .patch(KEY, "templated", json!({"spec": {"secretTemplate": {"labels": {"team": null, "tier": "1"}}}}))
        .await?;
    world.ready(KEY, "templated").await?;
    let secret = world.secret("site-s3").await?;
    let has = |label: &str| secret.labels().contains_key(label);
    assert!(
        has("reflector") && has("tier") && !has("team") && secret.annotations().contains_key("reloader"),
        "{:?}",
        secret.metadata
    );

    let before = world.data("writer").await?;
    bed.kubectl(&["-n", "objects", "delete", "secret", "writer"]).await?;
    assert_eq!(eventually("the Secret", || world.data("writer")).await?, before);
    world.patch(KEY, "auditor", json!({"spec": {"secretTemplate": {"name": "audit-s3"}}})).await?;
    assert_eq!(world.ready(KEY, "auditor").await?["status"]["secretRef"]["name"], "audit-s3");
    assert!(world.secret("auditor").await.is_err() && world.secret("audit-s3").await.is_ok());
    Ok(())
}

async fn drift_is_repaired_and_reported_and_removed_settings_are_cleared(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed).await?;
    assert_eq!(
        world.metric("buckets_drift_repairs_total", "GarageBucket").await?,
        0,
        "nothing has drifted so far"
    );
    let (site, plain, writer) = (
        world.get(BUCKET, "site").await?,
        world.get(BUCKET, "plain").await?,
        world.get(KEY, "writer").await?,
    );
    let (site, plain, writer) =
        (text(&site, "bucketId"), text(&plain, "bucketId"), text(&writer, "accessKeyId"));
    let pair = |bucket: &str, flag: &str| json!({"bucketId": bucket, "accessKeyId": writer, "permissions": {flag: true}});
    world.admin_post("AllowBucketKey", pair(site, "read")).await?;
    world.admin_post("DenyBucketKey", pair(plain, "write")).await?;
    world.admin_post("AllowBucketKey", pair(plain, "owner")).await?;
    world
        .admin_post(
            &format!("UpdateBucket?id={site}"),
            json!({"quotas": {"maxObjects": 5}, "websiteAccess": {"enabled": false}}),
        )
        .await?;
    world.poke(KEY, "writer").await?;
    world.poke(BUCKET, "site").await?;
    assert!(world.event("site", "DriftRepaired").await?.contains("1000 objects"));
    world.wait_permissions("plain", writer, "rw").await?;
    eventually("the Event", || async {
        let notes = world.event("writer", "DriftRepaired").await?;
        if notes.contains("revoke owner") { Ok(()) } else { Err(notes.into()) }
    })
    .await?;
    assert_eq!(world.permissions("www", writer).await?, "r", "a pair that no object declares is left alone");
    let info = world.admin_get(&format!("GetBucketInfo?id={site}")).await?;
    assert_eq!((&info["websiteAccess"], &info["quotas"]["maxObjects"]), (&json!(true), &json!(1000)));

    let spec = json!({"website": null, "quotas": null, "keyPermissions": null, "globalAlias": "web"});
    world
        .patch(
            BUCKET,
            "site",
            json!({"spec": spec, "metadata": {"annotations": {"garage.rajsingh.info/cleanup-mpu": "now"}}}),
        )
        .await?;
    world.ready(BUCKET, "site").await?;
    // The cleanup waits until the members have compared their tables.
    world
        .until(BUCKET, "site", |it| {
            it["metadata"]["annotations"]["garage.rajsingh.info/cleanup-mpu"].is_null()
        })
        .await?;
    let info = world.admin_get(&format!("GetBucketInfo?id={site}")).await?;
    assert_eq!(
        json!([info["websiteAccess"], info["quotas"]["maxSize"], info["globalAliases"]]),
        json!([false, null, ["web"]])
    );
    world.wait_permissions("web", text(&world.get(KEY, "templated").await?, "accessKeyId"), "w").await?;
    world.patch(BUCKET, "cache", json!({"spec": {"lifecycle": null}})).await?;
    assert!(condition(&world.ready(BUCKET, "cache").await?, "LifecycleConfigured").is_null());
    assert!(world.admin_get("GetBucketInfo?globalAlias=cache").await?["lifecycleRules"].is_null());
    world
        .patch(KEY, "auditor", json!({"spec": {"allBuckets": null, "expiresAt": "2020-01-01T00:00:00Z"}}))
        .await?;
    let auditor = world.decided(KEY, "auditor").await?;
    assert_eq!(
        json!([auditor["status"]["phase"], auditor["status"]["clusterWide"], auditor["status"]["buckets"]]),
        json!(["Expired", false, null])
    );
    Ok(())
}

async fn no_namespace_reaches_the_buckets_keys_or_secrets_of_another(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let cache = world.get(BUCKET, "cache").await?;
    let cache = text(&cache, "bucketId");
    let reads = |field: &str, value| json!({"bucketPermissions": [{field: value, "read": true}]});
    let import = json!({"accessKeyId": "GK111111111111111111111111", "secretAccessKey": "3".repeat(64)});
    for (kind, name, spec, rule) in [
        (KEY, "default/other", json!({}), "B3"),
        (BUCKET, "default/other", json!({}), "B3"),
        (KEY, "apps/other", reads("bucketRef", json!({"name": "cache", "namespace": "objects"})), "B3"),
        (KEY, "apps/other", reads("globalAlias", json!("cache")), "B4"),
        (KEY, "apps/other", reads("bucketId", json!(cache)), "B4"),
        (KEY, "apps/other", json!({"allBuckets": {"read": true}}), "B4"),
        (
            KEY,
            "apps/other",
            json!({"importKey": {"secretRef": {"name": "writer", "namespace": "objects"}}}),
            "B1",
        ),
        (KEY, "apps/other", json!({"importKey": import}), "B5"),
        (BUCKET, "apps/other", json!({"bucketId": cache}), "B4"),
        (
            BUCKET,
            "apps/other",
            json!({"keyPermissions": [{"keyRef": {"name": "writer", "namespace": "objects"}, "read": true}]}),
            "B3",
        ),
        (BUCKET, "other", json!({"bucketId": cache}), "B5"),
        (BUCKET, "plain", json!({"clusterRef": {"name": "site-b"}}), "B2"),
    ] {
        let manifest = object(kind, name, spec.clone()).to_string();
        let answer = eventually("a decision of the webhook", async || {
            let answer =
                bed.kubectl_with_warnings(&["apply", "--dry-run=server", "-f", "-"], Some(&manifest)).await;
            let text = answer.as_ref().map_or_else(ToString::to_string, |(_, warnings)| warnings.clone());
            if text.contains(&format!("{rule}: spec.")) { Ok(answer) } else { Err(text.into()) }
        });
        // Only what a grant could allow is admitted, with a warning. The suite `flux` shows that it gets nothing.
        assert_eq!(answer.await?.is_ok(), name.contains('/') && rule != "B1", "{spec}");
    }
    let exposed = yaml(&[object(BUCKET, "other", json!({"websiteExposure": {"hostnames": ["a.example"]}}))])?;
    let (_, warning) =
        bed.kubectl_with_warnings(&["apply", "--dry-run=server", "-f", "-"], Some(&exposed)).await?;
    assert!(warning.contains("websiteExposure is not supported"), "{warning}");

    // Admission allows these. Asking for an alias does not lead to the bucket that has it.
    world
        .apply(&[object(BUCKET, "apps/shadow", json!({"globalAlias": "by-hand"}))].map(|mut bucket| {
            bucket["metadata"]["labels"] = json!({"garage.rajsingh.info/cosi-managed": "true"});
            bucket
        }))
        .await?;
    world.admin_post("CreateBucket", json!({"globalAlias": "by-hand"})).await?;
    world
        .apply(&[
            object(KEY, "apps/shadow", reads("globalAlias", json!("by-hand"))),
            object(BUCKET, "apps/cache", json!({})),
        ])
        .await?;
    world.wait_message(BUCKET, "apps/cache", "another bucket has the alias").await?;
    let shadow = world.wait_message(KEY, "apps/shadow", "B4").await?;
    assert_eq!(world.permissions("by-hand", text(&shadow, "accessKeyId")).await?, "");

    let theirs = world.data("old-credentials").await?;
    world.apply(&[object(KEY, "clash", json!({"secretTemplate": {"name": "old-credentials"}}))]).await?;
    world.wait_message(KEY, "clash", "Secret objects/old-credentials exists and does not belong").await?;
    assert_eq!(world.data("old-credentials").await?, theirs);

    // A grant is checked at every reconcile.
    let reader = world.get(KEY, "apps/reader").await?;
    world.patch(GRANT, "allow-apps", json!({"spec": {"to": [{"kind": "GarageCluster"}]}})).await?;
    world.wait_permissions("plain", text(&reader, "accessKeyId"), "").await?;
    world
        .until(KEY, "apps/reader", |key| {
            condition(key, "PermissionsConfigured")["reason"] == "BucketScopeDenied"
        })
        .await?;
    world.patch(GRANT, "allow-apps", json!({"spec": {"to": null}})).await?;
    world.wait_permissions("plain", text(&reader, "accessKeyId"), "r").await?;
    for (kind, name) in
        [(BUCKET, "apps/cache"), (BUCKET, "apps/shadow"), (KEY, "apps/shadow"), (KEY, "clash")]
    {
        world.delete(kind, name).await?;
        world.gone(kind, name).await?;
    }
    assert_eq!(world.admin_get("GetBucketInfo?globalAlias=cache").await?["id"], cache);
    Ok(())
}

async fn a_malformed_object_does_not_stop_the_others(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed).await?;
    // The webhooks do not validate the operator's own namespace.
    world
        .apply(&[object(
            KEY,
            "garage-holdfast/old",
            json!({"bucketPermissions": [{"bucketRef": "plain", "read": true}]}),
        )])
        .await?;
    world.wait_message(KEY, "garage-holdfast/old", "cannot be parsed").await?;
    world.apply(&[object(KEY, "later", writer_of("plain"))]).await?;
    world.ready(KEY, "later").await?;
    world.put("later", "plain").await
}

async fn no_secret_is_shown_and_every_bucket_permission_is_used(bed: Arc<Bed>) -> TestResult {
    let world = World::new(bed.clone()).await?;
    let mut hidden = bed.secrets(&world.site).await?;
    // Access key IDs and addresses are in Secrets too, but they are not secret.
    hidden.retain(|what, _| {
        what.starts_with("S3 key")
            || ["secret-access-key", "admin-token", "rpc-secret"].iter().any(|entry| what.ends_with(entry))
    });
    assert!(hidden.len() > 10, "{:?}", hidden.keys());
    let mut shown = bed.shown().await?;
    shown.insert("the objects".to_owned(), bed.kubectl(&["get", "gb,gk,grg", "-A", "-o", "json"]).await?);
    assert_eq!(secrets::leaks(&hidden, &shown), [""; 0]);

    let asked = bed.asked_since(0)?;
    assert!(asked.forbidden.is_empty(), "{:?}", asked.forbidden);
    let granted = bed.granted().await?;
    // Only the API server asks for the permission on finalizers.
    let unused = granted
        .difference(&asked.used)
        .filter(|one| one.is_for_buckets() && !one.resource.ends_with("/finalizers"));
    assert_eq!(unused.map(ToString::to_string).collect::<Vec<_>>(), [""; 0]);
    Ok(())
}
