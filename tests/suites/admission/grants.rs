//! `lint` and admission agree on what a grant allows.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::suite::TestResult;
use http::Method;
use serde_json::{Value, json};

use super::support::{post, request};

const API: &str = "/apis/garage.rajsingh.info/v1beta1/namespaces";

fn grant(scope: &str) -> Value {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageReferenceGrant",
        "metadata": {"name": "readers", "namespace": "default"},
        "spec": {
            "from": [{"kind": "GarageKey", "namespace": "readers"}],
            "to": [{"kind": "GarageCluster", "bucketScope": scope}],
        },
    })
}

pub(crate) async fn lint_predicts_what_a_grant_allows(bed: Arc<Bed>) -> TestResult {
    let key = json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageKey",
        "metadata": {"name": "backup", "namespace": "readers"},
        "spec": {"clusterRef": {"name": "site", "namespace": "default"}, "allBuckets": {"read": true}},
    });
    post(&bed.client, "/api/v1/namespaces", &json!({"metadata": {"name": "readers"}})).await?;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("input.json").display().to_string();
    let lint = async |scope: &str, more: &[&str]| {
        std::fs::write(&file, format!("{}\n{key}", grant(scope))).unwrap();
        let args = [&["lint", "--fail-on-blockers", &file], more].concat();
        bed.run_operator_for(&args, None, Duration::from_secs(60)).await
    };
    let stored = format!("{API}/default/garagereferencegrants/readers");
    let context = ["--context", "bed"];

    let (code, output) = lint("Cluster", &context).await?;
    assert_eq!(code, Some(0), "{output}");
    for (scope, is_allowed) in [("Referenced", false), ("Cluster", true)] {
        let (code, output) = lint(scope, &[]).await?;
        assert_eq!(code, Some(if is_allowed { 0 } else { 3 }), "{output}");
        let apply = format!("{stored}?fieldManager=test");
        request(&bed.client, Method::PATCH, &apply, "application/apply-patch+yaml", Some(&grant(scope)))
            .await?;
        let (_, warning) = bed
            .kubectl_with_warnings(&["create", "--dry-run=server", "-f", "-"], Some(&key.to_string()))
            .await?;
        assert!(if is_allowed { warning.is_empty() } else { warning.contains("B4") }, "{scope}: {warning}");
    }
    // The stored grant admits the key, but the input narrows that grant.
    let (code, output) = lint("Referenced", &context).await?;
    assert!(code == Some(3) && output.contains("B4"), "{code:?}: {output}");
    request(&bed.client, Method::DELETE, &stored, "application/json", None).await?;
    Ok(())
}
