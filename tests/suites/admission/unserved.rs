//! The unserved v1alpha1, in a cluster that once stored objects in it.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::Result;
use holdfast_tests::bed::{Bed, tools};
use holdfast_tests::deadline::Deadline;
use holdfast_tests::operator::NAMESPACE;
use holdfast_tests::suite::TestResult;
use http::Method;
use serde_json::{Value, json};

use super::support::{CRD, clusters, get, replicas, request};

/// A server-side apply of the GarageCluster `default/old`.
async fn apply(bed: &Bed, manager: &str, version: &str, spec: &Value) -> Result<Value> {
    let object = json!({
        "apiVersion": format!("garage.rajsingh.info/{version}"), "kind": "GarageCluster",
        "metadata": {"name": "old"}, "spec": spec,
    });
    let path = format!("{}/old?fieldManager={manager}", clusters(version, "default"));
    request(&bed.client, Method::PATCH, &path, "application/apply-patch+yaml", Some(&object)).await
}

/// The API server acts on a changed CRD a moment after it has stored it.
async fn until_served(bed: &Bed, served: bool) -> Result<()> {
    let deadline = Deadline::new(Duration::from_secs(60), Duration::from_millis(200));
    loop {
        let listed = get(bed, "/apis/garage.rajsingh.info/v1alpha1/namespaces/default/garageclusters").await;
        if listed.is_ok() == served {
            return Ok(());
        }
        deadline.pause(format!("v1alpha1 still answers {listed:?}")).await?;
    }
}

pub(crate) async fn an_object_stored_as_v1alpha1_survives_an_upgrade_and_no_conversion_fails(
    bed: Arc<Bed>,
) -> TestResult {
    let as_it_was = json!([
        {"op": "test", "path": "/spec/versions/0/name", "value": "v1alpha1"},
        {"op": "replace", "path": "/spec/versions/0/served", "value": true},
        {"op": "replace", "path": "/spec/versions/0/storage", "value": true},
        {"op": "replace", "path": "/spec/versions/2/storage", "value": false},
    ]);
    bed.kubectl(&["patch", "crd", CRD, "--type", "json", "-p", &as_it_was.to_string()]).await?;
    until_served(&bed, true).await?;
    let old = json!({
        "zone": "rack-1", "replicas": 0, "podLabels": {"team": "storage"},
        "replication": {"factor": 3, "zoneRedundancy": "AtLeast(2)"},
    });
    apply(&bed, "gitops", "v1alpha1", &old).await?;

    let chart = tools::chart().display().to_string();
    bed.helm(&["upgrade", NAMESPACE, &chart, "-n", NAMESPACE, "--reuse-values", "--force-conflicts"]).await?;
    until_served(&bed, false).await?;
    let stored = bed.kubectl(&["get", "crd", CRD, "-o", "jsonpath={.status.storedVersions}"]).await?;
    assert!(stored.contains("v1alpha1"), "{stored}");

    let is_whole = |spec: &Value| {
        assert_eq!(spec["zone"], "rack-1", "{spec}");
        assert_eq!(spec["storage"]["podLabels"], old["podLabels"], "{spec}");
        assert_eq!(spec["replication"]["zoneRedundancy"], "AtLeast(2)", "{spec}");
    };
    is_whole(&get(&bed, &clusters("v1beta2", "default")).await?["items"][0]["spec"]);
    // The API server converts the object to the version of each field manager, and for the manager that applies also back.
    let other = apply(&bed, "other", "v1beta2", &json!({"image": "example.com/garage:v2.5.0"})).await?;
    is_whole(&other["spec"]);
    let mut new = old.clone();
    let flat = new.as_object_mut().unwrap();
    let storage = json!({"replicas": flat.remove("replicas"), "podLabels": flat.remove("podLabels")});
    new["storage"] = storage;
    let moved = apply(&bed, "gitops", "v1beta2", &new).await?;
    is_whole(&moved["spec"]);
    assert_eq!(moved["spec"]["image"], other["spec"]["image"]);

    // An API server such as 1.34 also fills a watch cache for the unserved version, and retries every second if that fails.
    let mut conversions = Vec::new();
    for (_, webhooks) in replicas(&bed).await? {
        let page =
            holdfast_tests::http::get(format!("http://{}/metrics", SocketAddr::new(webhooks.ip(), 8080)))
                .await?;
        let page = page.text().await?;
        let counted =
            |line: &&str| line.starts_with("garage_holdfast_webhook_requests") && line.contains("conver");
        conversions
            .extend(page.lines().filter(counted).filter(|line| !line.ends_with(" 0")).map(str::to_owned));
    }
    assert!(
        !conversions.is_empty() && conversions.iter().all(|line| line.contains("success")),
        "{conversions:?}"
    );
    bed.kubectl(&["delete", "garagecluster", "old"]).await?;
    Ok(())
}
