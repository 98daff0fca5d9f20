//! Which commits apply, and when they count as ready.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::service::HOLD;
use holdfast_tests::site::{condition, yaml};
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::repository::{Repository, assert_no_drift, fails_with};
use crate::buckets::support::{BUCKET, CLUSTER, GRANT, KEY, object, text};
use crate::steps::{WITHIN, eventually};

/// A health check that is expected to fail waits this long.
const BRIEFLY: &str = "3s";

pub(crate) async fn a_site_a_grant_and_a_key_apply_in_one_commit_and_do_not_drift(
    bed: Arc<Bed>,
) -> TestResult {
    let git = Repository::applied(bed.clone()).await?;
    let world = git.world().await?;
    // The Secrets exist as soon as Flux reports the commit as ready.
    let reader = world.s3("gallery/photos-reader", "photos").await?;
    world.put("photos-app", "photos").await?;
    eventually("a read from the other namespace", async || Ok(reader.get("object").await?)).await?;
    git.rolled_out("5m").await?;
    assert_no_drift(&git.apply().await?);
    let findings = bed
        .run_operator(&["lint", "--context", "bed", workspace().join("examples/gitops").to_str().unwrap()])
        .await?;
    assert!(findings.contains("0 errors, 0 warnings"), "{findings}");
    Ok(())
}

pub(crate) async fn an_unseen_or_broken_object_is_not_ready(bed: Arc<Bed>) -> TestResult {
    let git = Repository::new(bed).await?;
    let (world, by_kstatus) =
        (git.world().await?, git.with(&json!({"healthCheckExprs": null, "timeout": BRIEFLY})));
    let of_missing_site = json!({"clusterRef": {"name": "nowhere"}});
    // The operator never looks at this bucket or this GarageNode.
    let mut bucket = object(BUCKET, "default/unseen", of_missing_site.clone());
    bucket["metadata"]["labels"] = json!({"garage.rajsingh.info/cosi-managed": "true"});
    let storage = json!({"metadata": {"size": "1Gi"}, "data": {"size": "1Gi"}});
    let node = json!({"clusterRef": {"name": "nowhere"}, "zone": "a", "capacity": "1Gi", "storage": storage});
    let mut site = git.admin.site.garage_cluster();
    site["metadata"]["namespace"] = json!("default");
    let objects = [
        bucket,
        object("GarageNode", "default/unseen", node),
        object(KEY, "default/broken", of_missing_site),
        site,
    ];
    // One at a time, because the message of a timeout can also name objects that are ready.
    for one in objects.chunks(1) {
        fails_with(git.flux(&by_kstatus, one, &[], "").await, "timeout waiting");
    }
    world.wait_message(CLUSTER, "default/site-a", "Secret site-a-admin does not exist").await?;
    git.flux(&by_kstatus, &[], &objects, "").await.map(drop)
}

pub(crate) async fn an_object_without_its_grant_gets_nothing_and_learns_nothing(bed: Arc<Bed>) -> TestResult {
    let git = Repository::applied(bed.clone()).await?;
    let world = git.world().await?;
    let (photos, app) = (world.get(BUCKET, "photos").await?, world.get(KEY, "photos-app").await?);
    let existing = ["objects", "site-a", "photos", text(&photos, "bucketId"), text(&app, "accessKeyId")];
    let made_up = ["nowhere", "site-z", "videos", &"ab".repeat(32), &format!("GK{}", "cd".repeat(12))];
    let before = world.counts().await?;
    let mut answers = Vec::new();
    for (own, names) in [("first-guest", existing), ("second-guest", made_up)] {
        let [namespace, site, bucket, bucket_id, key_id] = names;
        let reference = |name: &str| json!({"name": name, "namespace": namespace});
        let asked = [
            (BUCKET, "wanted", json!({})),
            (BUCKET, "by-id", json!({"bucketId": bucket_id, "globalAlias": bucket})),
            (KEY, "reader", json!({"bucketPermissions": [{"bucketRef": reference(bucket), "read": true}]})),
            (KEY, "heir", json!({"renamedFrom": reference(&format!("{bucket}-app"))})),
            (
                KEY,
                "importer",
                json!({"importKey": {"accessKeyId": key_id, "secretAccessKey": "3".repeat(64)}}),
            ),
        ];
        let objects = asked.clone().map(|(kind, name, mut spec)| {
            spec["clusterRef"] = reference(site);
            object(kind, &format!("{own}/{name}"), spec)
        });
        bed.kubectl(&["create", "namespace", own]).await?;
        let mut answer = vec![world.apply_text(&yaml(&objects)?).await?];
        assert!(answer[0].contains("no GarageReferenceGrant allows that"), "{answer:?}");
        for (kind, name, _) in asked {
            let mut stored = world
                .until(kind, &format!("{own}/{name}"), |it| condition(it, "Ready")["status"] == "False")
                .await?;
            stored["status"]["conditions"][0]["lastTransitionTime"].take();
            answer.push(json!([stored["status"], stored["metadata"]["finalizers"]]).to_string());
        }
        answers.push(
            names.into_iter().chain([own]).fold(answer.join("\n"), |text, name| text.replace(name, "NAME")),
        );
        assert_eq!(bed.kubectl(&["-n", own, "get", "secrets", "-o", "name"]).await?, "");
    }
    assert_eq!(answers[0], answers[1], "the answers show which names exist");
    assert_eq!(world.counts().await?, before);
    let import = json!({"importKey": {"secretRef": {"name": "photos-app", "namespace": "objects"}}});
    fails_with(world.apply_text(&object(KEY, "first-guest/copy", import).to_string()).await, "B1");

    // The guest asked for this name first.
    world.apply(&[object(BUCKET, "wanted", json!({"deletionPolicy": "Retain"}))]).await?;
    world.ready(BUCKET, "wanted").await?;

    // A grant for the site alone gives a key, but neither the bucket nor another key.
    let from = [KEY, BUCKET].map(|kind| json!({"kind": kind, "namespace": "first-guest"}));
    world.apply(&[object(GRANT, "guest", json!({"from": from, "to": [{"kind": CLUSTER}]}))]).await?;
    let reader = world.wait_message(KEY, "first-guest/reader", "names GarageBucket objects/photos").await?;
    assert_eq!(world.permissions("photos", text(&reader, "accessKeyId")).await?, "");
    assert!(!reader.to_string().contains(text(&photos, "bucketId")), "{reader}");
    for (kind, name, rule) in [(BUCKET, "by-id", "B4"), (KEY, "heir", "B5"), (KEY, "importer", "B5")] {
        world.wait_message(kind, &format!("first-guest/{name}"), rule).await?;
    }
    assert_eq!(
        bed.kubectl(&["-n", "first-guest", "get", "secrets", "-o", "name"]).await?.trim(),
        "secret/reader"
    );
    bed.kubectl(&["delete", "namespaces", "first-guest", "second-guest", "--wait=false"]).await?;
    world.delete(BUCKET, "wanted").await?;
    world.gone(BUCKET, "wanted").await
}

pub(crate) async fn a_bad_annotation_fails_the_commit_and_stores_nothing(bed: Arc<Bed>) -> TestResult {
    let mut git = Repository::applied(bed).await?;
    let before = git.objects.clone();
    git.edit("site-a", &json!({"metadata": {"annotations": {HOLD: "site-a-storage-9"}}}));
    git.edit("photos", &json!({"spec": {"quotas": {"maxObjects": 1}}}));
    fails_with(git.apply().await, "denied the request: V4");
    git.objects = before;
    assert_no_drift(&git.apply().await?);
    Ok(())
}

pub(crate) async fn a_bad_image_is_not_rolled_out_and_a_stopped_member_blocks_no_application(
    bed: Arc<Bed>,
) -> TestResult {
    let mut git = Repository::applied(bed.clone()).await?;
    let before = git.objects.clone();
    git.edit("site-a", &json!({"spec": {"image": "dxflrs/garaeg:v2.5.0"}}));
    git.commit().await?;
    fails_with(git.rolled_out(BRIEFLY).await, "GarageCluster/objects/site-a");
    git.objects = before;
    git.commit().await?;
    git.rolled_out("5m").await?;

    let member = git.admin.member_on("kn-2").await?;
    git.admin.kubectl("cordon kn-2").await?;
    git.admin.kubectl(&format!("delete pod {member}-0")).await?;
    let names_it = |site: &Value| {
        let ready = condition(site, "Ready");
        if ready["status"] == "False" && ready["message"].to_string().contains(&member) {
            Ok(())
        } else {
            Err(ready.to_string())
        }
    };
    git.admin.site.wait(&bed, "Ready to name the member", WITHIN, names_it).await?;
    git.commit().await?;
    fails_with(git.rolled_out(BRIEFLY).await, "GarageCluster/objects/site-a");
    git.admin.kubectl("uncordon kn-2").await?;
    git.rolled_out("5m").await.map(drop)
}
