//! Runs the queries of the dashboard, the alerts and the manual on a real Prometheus, which scrapes the operator and a recorded
//! Garage page. Each query must be valid and return data. Each metric must exist, or be known to appear only after an event.

use std::collections::BTreeSet;

use axum::Router;
use axum::http::header;
use axum::routing::get;
use holdfast_tests::bed::tools::workspace;
use holdfast_tests::chart::{EVERYTHING, of_kind, template};
use holdfast_tests::mock_cluster::{MockCluster, SERVICE, SITE, SITE_NAMESPACE, serve};
use holdfast_tests::prometheus::{Prometheus, Target};
use holdfast_tests::queries::{Query, of_alerts, of_dashboard, of_documentation, selected};
use holdfast_tests::webhook_client::WebhookClient;
use serde_json::json;
use tokio::task::JoinSet;

/// Metrics that this site does not have, with the reasons. The suites `operate` and `buckets` find those of members, buckets and keys.
const LATER: &[(&str, &str)] = &[
    ("garage_holdfast_deferred_since_timestamp_seconds", "there only while a node is deferred"),
    ("garage_holdfast_member_rollout_since_timestamp_seconds", "there only during a roll"),
    ("garage_holdfast_member_disk_failed", "there only while a volume has failed"),
    ("garage_holdfast_gateways", "there only for a site with gateways"),
    ("garage_holdfast_off_site_copy_timestamp_seconds", "there only with spec.offSiteCopy"),
    ("garage_holdfast_federation_turn_timestamp_seconds", "there only while a site has the turn"),
    ("garage_holdfast_federation_essential_site", "there only while a site has half of all roles"),
    ("garage_holdfast_member_snapshots_failing", "there only where the operator runs the members"),
    ("garage_holdfast_member_corrupt_blocks", "there only for a local storage node"),
    ("garage_holdfast_member_scrub_overdue", "there only for a local storage node"),
    ("garage_holdfast_member_failing_workers", "there only for a local storage node"),
    ("garage_holdfast_member_disk_size_bytes", "there only for a local storage node"),
    ("garage_holdfast_member_disk_available_bytes", "there only for a local storage node"),
    ("disk:garage_holdfast_used_bytes:max", "there only for a local storage node"),
    ("disk:garage_holdfast_available_bytes:max", "there only for a local storage node"),
    ("garage_holdfast_bucket_size_bytes", "there only with a GarageBucket"),
    ("garage_holdfast_bucket_objects", "there only with a GarageBucket"),
    ("garage_holdfast_bucket_quota_size_bytes", "there only with a GarageBucket"),
    ("garage_holdfast_bucket_quota_objects", "there only with a GarageBucket"),
    ("garage_holdfast_buckets_unowned_keys", "there only after the keys of a site were listed"),
];

/// Panels that are empty here although their metrics exist, with the reasons.
const EMPTY: &[(&str, &str)] =
    &[("Time since the last proof", "the time of the last proof is 0 before the first, and then left out")];

/// Sends a request to each route, so that the request metrics have values.
async fn request_each_route(operator: &MockCluster) {
    let client = WebhookClient::new(operator.ca.as_bytes(), SERVICE).unwrap();
    let kind = json!({"group": "garage.rajsingh.info", "version": "v1beta2", "kind": "GarageCluster"});
    let object = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
        "metadata": {"name": SITE, "namespace": SITE_NAMESPACE}, "spec": {"replication": {"factor": 3}}});
    let review = json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": {
        "uid": "u", "kind": kind, "requestKind": kind, "operation": "UPDATE", "object": object, "oldObject": object}});
    let path = "/validate-garage-rajsingh-info-v1beta2-garagecluster";
    client.post(operator.webhooks, path, &review).await.unwrap();
    let review = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "ConversionReview", "request": {
        "uid": "c", "desiredAPIVersion": "garage.rajsingh.info/v1beta1", "objects": [object]}});
    client.post(operator.webhooks, "/convert", &review).await.unwrap();
}

/// The recorded metrics of a real Garage with a resync queue, without histogram buckets.
async fn garage(servers: &mut JoinSet<()>) -> Target {
    let page = workspace().join("tests/fixtures/garage/2.5.0/metrics-resyncing.txt");
    let page = std::fs::read_to_string(page).unwrap();
    let give = move || async move { ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], page) };
    let address = serve(Router::new().route("/metrics", get(give)), servers).await.unwrap();
    Target::new("garage", address)
}

#[tokio::test]
#[ignore = "ci: it needs Prometheus"]
async fn every_query_of_dashboard_alerts_and_documentation_runs_and_finds_what_it_looks_for() {
    let Some(documents) = template(EVERYTHING).unwrap() else { return };
    let rules = of_kind(&documents, "PrometheusRule")[0]["spec"].clone();
    let mut servers = JoinSet::new();
    let operator = MockCluster::start(&[]).await.unwrap();
    request_each_route(&operator).await;
    let observed = || async {
        let page = operator.page().await.unwrap();
        page.contains("garage_holdfast_service_phase{")
    };
    operator.until("observed", observed).await.unwrap();
    let targets = [Target::new("garage-holdfast", operator.metrics), garage(&mut servers).await];
    let Some(prometheus) = Prometheus::start(&targets, Some(&rules)).await.unwrap() else { return };

    let mut queries = of_dashboard();
    let panels = queries.len();
    queries.extend(of_alerts(&rules));
    let alerts = queries.len() - panels;
    queries.extend(of_documentation());
    let documented = queries.len() - panels - alerts;
    assert!(panels >= 18 && alerts >= 11 && documented >= 3, "{panels} {alerts} {documented}");

    let there = prometheus.names().await.unwrap();
    let (mut wrong, mut used) = (Vec::new(), BTreeSet::new());
    for Query { place, expression, finds } in &queries {
        let found = match prometheus.query(expression).await {
            Ok(found) => found,
            Err(error) => {
                wrong.push(format!("{place}: {error}"));
                continue;
            }
        };
        let names = selected(expression);
        assert!(!names.is_empty(), "{place}: {expression} selects nothing by name");
        for name in names.difference(&there) {
            if !LATER.iter().any(|(later, _)| later == name) {
                wrong.push(format!("{place}: {name} is on no page"));
            }
        }
        if *finds && names.is_subset(&there) {
            let empty = EMPTY.iter().any(|(panel, _)| *place == format!("panel {panel:?}"));
            match (found.is_empty(), empty) {
                (true, false) => wrong.push(format!("{place}: {expression} finds nothing")),
                (false, true) => wrong.push(format!("{place}: {expression} finds something after all")),
                _ => {}
            }
        }
        used.extend(names);
    }
    for (later, why) in LATER {
        if there.contains(*later) || !used.contains(*later) {
            wrong.push(format!(
                "{later} is said to be missing ({why}), yet it is there, or nobody asks for it"
            ));
        }
    }
    let rules = prometheus.rules().await.unwrap();
    assert_eq!(rules.len(), alerts);
    for rule in rules.iter().filter(|rule| rule["health"] != "ok") {
        wrong.push(format!("alert {}: {}", rule["name"], rule["lastError"]));
    }
    assert!(wrong.is_empty(), "{}\n{}", wrong.join("\n"), operator.page().await.unwrap());
    println!("{} queries of {} metrics", queries.len(), used.len());
}
