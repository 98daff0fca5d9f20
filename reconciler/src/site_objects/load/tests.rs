#![allow(clippy::unwrap_used)]

use k8s_openapi::api::core::v1::Node;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;

fn read<T: DeserializeOwned>(value: Value) -> Arc<T> {
    Arc::new(serde_json::from_value(value).unwrap())
}

/// A running Pod on the Node `kn-<place>`, started in that year.
fn pod(place: u8, year: u16) -> Arc<Pod> {
    let key = json!({"secretKeyRef": {"name": "admin", "key": "token"}});
    read(json!({
        "metadata": {"name": format!("pod-{place}"), "uid": format!("pod-{place}")},
        "spec": {"nodeName": format!("kn-{place}"), "containers": [{
            "name": "garage", "env": [{"name": "GARAGE_ADMIN_TOKEN", "valueFrom": key}],
        }]},
        "status": {"podIP": format!("10.0.0.{place}"), "containerStatuses": [{
            "name": "garage", "restartCount": 0, "ready": true, "image": "", "imageID": "",
            "state": {"running": {"startedAt": format!("{year}-01-01T00:00:00Z")}},
        }]},
    }))
}

fn node(place: u8, ready: &str) -> (String, Arc<Node>) {
    let name = format!("kn-{place}");
    let status = json!({"conditions": [{"type": "Ready", "status": ready}]});
    (name.clone(), read(json!({"metadata": {"name": name}, "status": status})))
}

/// Four machines that are off cost two seconds each, which would use up the time of the reconcile.
#[test]
fn endpoints_on_nodes_that_are_not_ready_come_last_and_of_the_others_the_oldest_first() {
    let view = KubernetesView {
        ended_pods: Arc::default(),
        cluster: read(json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site-a", "namespace": "objects"}, "spec": {},
        })),
        garage_nodes: None,
        pods: vec![pod(1, 2020), pod(2, 2021), pod(3, 2024), pod(4, 2023), pod(5, 2022)],
        // The fifth one was removed.
        nodes: Arc::new([node(1, "Unknown"), node(2, "False"), node(3, "True"), node(4, "True")].into()),
        daemon_sets: Arc::default(),
        stateful_sets: Arc::default(),
        claims: Arc::default(),
        refused_pods: BTreeMap::new(),
        config_maps: Arc::default(),
        services: Arc::default(),
        disruption_budgets: Arc::default(),
        namespace_budgets: Arc::default(),
        drain_guards: Arc::default(),
        secrets: [("admin".to_owned(), read(json!({"data": {"token": "eA=="}})))].into(),
        unread: None,
        clock: None,
    };
    let asked: Vec<_> =
        endpoints(&view, &Memory::default()).iter().map(|e| e.address.ip().to_string()).collect();
    assert_eq!(asked, ["10.0.0.4", "10.0.0.3", "10.0.0.1", "10.0.0.2", "10.0.0.5"]);
}
