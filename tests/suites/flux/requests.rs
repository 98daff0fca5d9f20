//! Requests on objects that Flux applies. Before each apply, Flux takes over the fields of managers whose name begins with `kubectl`,
//! and the apply removes them.

use std::sync::Arc;

use holdfast_tests::bed::Bed;
use holdfast_tests::service::HOLD;
use holdfast_tests::site::{Site, condition};
use holdfast_tests::suite::TestResult;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

use super::repository::{Repository, assert_no_drift};
use crate::buckets::support::{BUCKET, KEY, object};
use crate::steps::{WITHIN, eventually};

/// The field manager with which the operator preserves requests.
const OURS: &str = "garage-holdfast";
const MEMBER: &str = "site-a-storage-1";

async fn held(bed: &Bed, site: &Site) -> Result<Value, holdfast_tests::Error> {
    Ok(json!(site.get(&bed.client).await?.metadata.annotations.unwrap_or_default().get(HOLD)))
}

/// Without a proof, the hold only waits. It must merely be acknowledged before Flux runs.
pub(crate) async fn a_hold_survives_flux_whoever_set_it_and_is_released_manually(
    bed: Arc<Bed>,
) -> TestResult {
    let git = Repository::applied(bed.clone()).await?;
    let site = git.admin.site.clone();
    let before = site.get(&bed.client).await?;
    for by_plugin in [true, false] {
        if by_plugin {
            git.admin.run(&format!("hold {MEMBER}"), 0).await?;
        } else {
            site.annotate(&bed, HOLD, Some(MEMBER)).await?;
        }
        site.wait_reason(&bed, "NodeLocalOutOfService", "WaitingForProof", WITHIN).await?;
        git.apply().await?;
        let object = site.get(&bed.client).await?;
        assert_eq!(held(&bed, &site).await?, MEMBER, "by the plugin: {by_plugin}");
        assert_eq!(object.data["spec"], before.data["spec"]);
        assert_eq!(object.metadata.generation, before.metadata.generation);

        // Removing the annotation removes it for all field managers.
        if by_plugin {
            site.annotate(&bed, HOLD, None).await?;
        } else {
            git.admin.run("release", 0).await?;
        }
        assert_eq!(held(&bed, &site).await?, Value::Null, "by the plugin: {by_plugin}");
        site.wait(&bed, "the answer to go", WITHIN, |object| {
            let reported = condition(object, "NodeLocalOutOfService");
            if reported.is_null() { Ok(()) } else { Err(reported.to_string()) }
        })
        .await?;
        // A stale read does not restore it.
        let late = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"uid": object.metadata.uid, "resourceVersion": object.metadata.resource_version,
                         "annotations": {HOLD: MEMBER}},
        });
        let late = site
            .api(bed.client.clone())
            .patch(&site.name, &PatchParams::apply(OURS), &Patch::Apply(&late))
            .await;
        assert!(matches!(&late, Err(kube::Error::Api(status)) if status.code == 409), "{late:?}");
    }
    Ok(())
}

pub(crate) async fn a_disk_that_plain_kubectl_freed_stays_free_when_flux_comes(bed: Arc<Bed>) -> TestResult {
    let git = Repository::applied(bed.clone()).await?;
    let site = git.admin.site.clone();
    git.admin.prove().await?;
    site.annotate(&bed, HOLD, Some(MEMBER)).await?;
    git.admin.wait_for("hold").await?;
    git.apply().await?;
    bed.wait_until_idle(&site, WITHIN).await?;
    assert_eq!(held(&bed, &site).await?, MEMBER);
    let object = site.get(&bed.client).await?.data;
    assert_eq!(condition(&object, "NodeLocalOutOfService")["reason"], "SafeToService");
    assert!(
        site.members(&bed).await?.iter().all(|member| member.garage_node() != Some(MEMBER)),
        "Garage runs on a held disk"
    );

    // The hold is lost if Flux also takes over the operator's field manager, which shows that this ownership preserves it.
    git.flux(&git.serving, &git.objects, &[], OURS).await?;
    assert_eq!(held(&bed, &site).await?, Value::Null);
    site.wait_reason(&bed, "NodeLocalOutOfService", "InService", WITHIN).await?;
    site.claim_member(&bed, MEMBER).await?;
    Ok(())
}

pub(crate) async fn a_restored_token_restarts_no_proof(bed: Arc<Bed>) -> TestResult {
    const VERIFY: &str = "garage.rajsingh.info/verify-redundancy";
    let mut git = Repository::applied(bed.clone()).await?;
    let site = git.admin.site.clone();
    // When the proof for the current token began.
    let began = async || {
        let token = site.get(&bed.client).await?.metadata.annotations.unwrap()[VERIFY].clone();
        site.wait(&bed, "the answer to the token", WITHIN, |object| {
            let proof = &object["status"]["redundancy"]["verification"];
            let is_answered = proof["requestToken"] == token;
            Ok(proof["startedAt"]
                .as_str()
                .filter(|_| is_answered)
                .ok_or_else(|| proof.to_string())?
                .parse::<jiff::Timestamp>()
                .unwrap())
        })
        .await
    };
    // The status has whole seconds.
    let after = async |time: jiff::Timestamp| {
        let has_passed = || jiff::Timestamp::now().as_second() > time.as_second();
        eventually("the next second", async || if has_passed() { Ok(()) } else { Err("not yet".into()) })
            .await
    };
    git.edit("site-a", &json!({"metadata": {"annotations": {VERIFY: "one"}}}));
    git.apply().await?;
    began().await?;
    for _ in 0..2 {
        git.admin.run("verify --again", 0).await?;
    }
    let manual = began().await?;
    after(manual).await?;
    assert!(git.apply().await?.contains("site-a configured"));
    assert_eq!(began().await?, manual);
    git.edit("site-a", &json!({"metadata": {"annotations": {VERIFY: "two"}}}));
    git.apply().await?;
    assert!(began().await? > manual);
    Ok(())
}

pub(crate) async fn a_cleanup_in_git_runs_once(bed: Arc<Bed>) -> TestResult {
    let mut git = Repository::applied(bed).await?;
    let world = git.world().await?;
    let store = world.s3("photos-app", "photos").await?;
    let request = |token: &str| json!({"metadata": {"annotations": {"garage.rajsingh.info/cleanup-mpu": token, "garage.rajsingh.info/cleanup-mpu-older-than": "0"}}});
    git.edit("photos", &request("one"));
    git.apply().await?;
    world.event("photos", "UploadsRemoved").await?;
    let upload = store.begin_upload("unfinished").await?;
    assert_no_drift(&git.apply().await?);
    git.edit("photos", &json!({"spec": {"quotas": {"maxObjects": 1000}}}));
    git.commit().await?;
    store.put_part("unfinished", &upload, "still open".into()).await?;
    git.edit("photos", &request("two"));
    git.apply().await?;
    eventually("the second cleanup", async || {
        match store.put_part("unfinished", &upload, "too late".into()).await {
            Err(error) if error.to_string().contains("404") => Ok(()),
            other => Err(format!("{other:?}").into()),
        }
    })
    .await?;
    assert!(condition(&world.get(BUCKET, "photos").await?, "RequestIgnored").is_null());
    Ok(())
}

pub(crate) async fn a_manual_change_of_a_size_from_git_gets_a_warning(bed: Arc<Bed>) -> TestResult {
    Repository::applied(bed.clone()).await?;
    let patch = json!({"spec": {"storage": {"data": {"size": "6Gi"}}}}).to_string();
    let command = [
        "-n",
        "objects",
        "patch",
        "garagecluster",
        "site-a",
        "--dry-run=server",
        "--type=merge",
        "-p",
        &patch,
    ];
    // On a busy machine, the API server skips the webhook that only warns.
    eventually("the warning", async || {
        let (_, warning) = bed.kubectl_with_warnings(&command, None).await?;
        if warning.contains("kustomize-controller") && warning.contains("spec.storage.data.size") {
            Ok(())
        } else {
            Err(warning.into())
        }
    })
    .await
}

pub(crate) async fn a_used_revision_gets_a_warning_and_an_event(bed: Arc<Bed>) -> TestResult {
    let world = Repository::applied(bed).await?.world().await?;
    let set = async |spec: Value| {
        let warnings = world.apply_text(&object(KEY, "leaked", spec).to_string()).await?;
        world.ready(KEY, "leaked").await.map(|key| (warnings, key))
    };
    let revision = |number: u8| json!({"rotation": {"revision": number}});
    for spec in [json!({}), revision(1), json!({})] {
        let (warnings, key) = set(spec).await?;
        assert!(warnings.is_empty() && condition(&key, "RequestIgnored").is_null(), "{warnings}{key}");
    }
    let (warnings, same) = set(revision(1)).await?;
    assert!(warnings.contains("set 2 for new credentials"), "{warnings}");
    assert!(world.event("leaked", "NoEffect").await?.contains("set 2 for new credentials"));
    let (warnings, next) = set(revision(2)).await?;
    assert!(warnings.is_empty() && condition(&next, "RequestIgnored").is_null(), "{warnings}{next}");
    assert_ne!(next["status"]["accessKeyId"], same["status"]["accessKeyId"]);
    world.patch(KEY, "leaked", json!({"spec": {"deletionPolicy": "Retain"}})).await?;
    world.delete(KEY, "leaked").await?;
    world.gone(KEY, "leaked").await
}
