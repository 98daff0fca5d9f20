//! Fields that the operator does not run, and `spec.monitoring`.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::deadline::Deadline;
use holdfast_tests::site::condition;
use holdfast_tests::suite::TestResult;
use serde_json::{Value, json};

use super::{STEP_TIMEOUT, site};

/// Changes the site's spec, and returns the warnings.
pub(crate) async fn patch(bed: &Bed, spec: Value) -> holdfast_tests::Result<String> {
    patch_with(bed, &spec, "--dry-run=none").await
}

async fn patch_with(bed: &Bed, spec: &Value, flag: &str) -> holdfast_tests::Result<String> {
    let change = json!({ "spec": spec }).to_string();
    let args = ["-n", "objects", "patch", "garagecluster", "site-a", "--type=merge", "-p", &change, flag];
    Ok(bed.kubectl_with_warnings(&args, None).await?.1)
}

/// Waits until a condition has this reason for the current spec, or is gone. Returns its message.
pub(crate) async fn wait_for(bed: &Bed, kind: &str, reason: Option<&str>) -> holdfast_tests::Result<String> {
    let site = site();
    let generation = site.get(&bed.client).await?.metadata.generation;
    site.wait(bed, &format!("{kind} with the reason {reason:?}"), STEP_TIMEOUT, |object| {
        let found = condition(object, kind);
        let is_current = reason.is_none() || found["observedGeneration"].as_i64() == generation;
        let message = found["message"].as_str().unwrap_or_default().to_owned();
        if is_current && found["reason"].as_str() == reason { Ok(message) } else { Err(found.to_string()) }
    })
    .await
}

pub(crate) async fn an_unsupported_field_gets_a_warning_and_a_condition(bed: Arc<Bed>) -> TestResult {
    site().ensure_up(&bed).await?;
    let spec = json!({"publicEndpoint": {"type": "NodePort"}});
    // The API server skips this webhook if it responds late.
    let deadline = Deadline::new(STEP_TIMEOUT, Duration::from_secs(1));
    loop {
        let warnings = patch_with(&bed, &spec, "--dry-run=server").await?;
        if warnings.contains("spec.publicEndpoint is not supported") {
            break;
        }
        deadline.pause(warnings).await?;
    }
    patch(&bed, spec).await?;
    let message = wait_for(&bed, "UnsupportedFields", Some("FeatureNotRun")).await?;
    assert!(message.starts_with("spec.publicEndpoint is not supported"), "{message}");
    assert_eq!(patch(&bed, json!({"publicEndpoint": null})).await?, "");
    wait_for(&bed, "UnsupportedFields", None).await?;
    Ok(())
}

/// As much of the Prometheus Operator's CRD as the test needs: it validates the interval, and keeps the rest.
fn service_monitor_crd() -> Value {
    let open = |properties: Value| json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": properties});
    let endpoint = open(json!({"interval": {"type": "string", "pattern": "^[0-9]+[smh]$"}}));
    let schema = open(json!({"spec": open(json!({"endpoints": {"type": "array", "items": endpoint}}))}));
    json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "servicemonitors.monitoring.coreos.com"},
        "spec": {
            "group": "monitoring.coreos.com",
            "scope": "Namespaced",
            "names": {"kind": "ServiceMonitor", "plural": "servicemonitors"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    })
}

pub(crate) async fn get(bed: &Bed, path: &str) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
    Ok(serde_json::from_str(&bed.kubectl(&["get", "--raw", path]).await?)?)
}

pub(crate) async fn a_service_monitor_follows_the_spec_once_its_crd_exists(bed: Arc<Bed>) -> TestResult {
    const MONITORS: &str = "/apis/monitoring.coreos.com/v1/namespaces/objects/servicemonitors";
    const KIND: &str = "MonitoringReady";
    let asked = bed.asked_since(0)?.used;
    assert!(asked.iter().all(|it| it.resource != "servicemonitors"), "no site has asked for one yet");

    patch(&bed, json!({"monitoring": {"enabled": true}})).await?;
    wait_for(&bed, KIND, Some("ServiceMonitorCrdMissing")).await?;
    bed.kubectl_with(&["apply", "-f", "-"], Some(&service_monitor_crd().to_string())).await?;
    bed.kubectl(&[
        "wait",
        "--for=condition=Established",
        "--timeout=5m",
        "crd/servicemonitors.monitoring.coreos.com",
    ])
    .await?;

    patch(&bed, json!({"monitoring": {"interval": "often"}})).await?;
    let message = wait_for(&bed, KIND, Some("ServiceMonitorFailed")).await?;
    assert!(message.contains("interval"), "{message}");

    patch(&bed, json!({"monitoring": {"interval": "30s", "additionalLabels": {"release": "stack"}}})).await?;
    wait_for(&bed, KIND, Some("ServiceMonitorReady")).await?;
    let monitor = get(&bed, &format!("{MONITORS}/site-a-garage")).await?;
    assert_eq!(monitor["metadata"]["labels"]["release"], "stack");
    assert_eq!(
        monitor["spec"]["endpoints"],
        json!([{"port": "admin", "path": "/metrics", "interval": "30s"}])
    );
    let selects = &monitor["spec"]["selector"]["matchExpressions"][0];
    let service = get(&bed, "/api/v1/namespaces/objects/services/site-a").await?;
    assert_eq!(service["metadata"]["labels"][selects["key"].as_str().unwrap()], selects["values"][0]);
    assert!(service["spec"]["ports"].as_array().unwrap().iter().any(|port| port["name"] == "admin"));

    patch(&bed, json!({"monitoring": {"interval": null, "additionalLabels": null}})).await?;
    wait_for(&bed, KIND, Some("ServiceMonitorReady")).await?;
    let updated = get(&bed, &format!("{MONITORS}/site-a-garage")).await?;
    assert_eq!(updated["metadata"]["uid"], monitor["metadata"]["uid"]);
    assert_eq!(updated["metadata"]["labels"]["release"], Value::Null);
    assert_eq!(updated["spec"]["endpoints"], json!([{"port": "admin", "path": "/metrics"}]));

    patch(&bed, json!({"monitoring": null})).await?;
    wait_for(&bed, KIND, None).await?;
    assert_eq!(get(&bed, MONITORS).await?["items"], json!([]));
    bed.wait_until_idle(&site(), STEP_TIMEOUT).await?;
    Ok(())
}
