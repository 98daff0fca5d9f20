//! The ServiceMonitor of `spec.monitoring` (N90). Its name and shape are those of garage-operator, so an existing one is adopted.

use std::collections::BTreeMap;

use holdfast_crds::names::annotation::cluster::STATIC_CREDENTIALS_SECRET;
use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::reports::conditions::{Condition, MonitoringReason};
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::owners::{is_ours, stripped};
use crate::act::{Action, Kind, Object, Target};
use crate::site::render::labels;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Monitoring {
    interval: Option<String>,
    additional_labels: Option<BTreeMap<String, String>>,
    metric_relabelings: Option<Vec<Map<String, Value>>>,
}

/// What the API server has under the ServiceMonitor's name.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Found {
    /// It does not know the kind.
    NoCrd,
    /// There is no such object.
    Nothing,
    /// The object.
    Object(Value),
}

/// What to report and what to do. Without a condition, the site neither has nor wants a ServiceMonitor.
#[derive(Debug, Default)]
pub(crate) struct MonitorPlan {
    pub(crate) condition: Option<Condition<MonitoringReason>>,
    pub(crate) action: Option<Action>,
}

pub(crate) fn target(id: &ClusterId) -> Target {
    Target::namespaced(Kind::ServiceMonitor, &id.namespace, &format!("{}-garage", id.name))
}

pub(crate) const fn failed(message: String) -> MonitorPlan {
    MonitorPlan {
        condition: Some(Condition::no(MonitoringReason::ServiceMonitorFailed, message)),
        action: None,
    }
}

/// The ServiceMonitor that the spec asks for, if any. The error says why the spec cannot be read.
pub(crate) fn wanted(cluster: &GarageCluster, id: &ClusterId) -> Result<Option<Object>, String> {
    let spec = &cluster.spec;
    let has_service = spec.storage.is_some() && spec.connect_to.is_none() || cluster.runs_edge_gateways();
    let Some(written) = spec.monitoring.as_ref().filter(|_| has_service) else { return Ok(None) };
    match &written["enabled"] {
        Value::Bool(true) => {}
        Value::Bool(false) | Value::Null => return Ok(None),
        _ => return Err("spec.monitoring.enabled must be true or false, without quotes".to_owned()),
    }
    let monitoring: Monitoring = serde_path_to_error::deserialize(written)
        .map_err(|error| format!("spec.monitoring.{} cannot be read: {}", error.path(), error.inner()))?;

    let mut endpoint = json!({ "port": "admin", "path": "/metrics" });
    if let Some(interval) = monitoring.interval.filter(|interval| !interval.is_empty()) {
        endpoint["interval"] = interval.into();
    }
    if let Some(mut rules) = monitoring.metric_relabelings.filter(|rules| !rules.is_empty()) {
        // As the API server stores them.
        for rule in &mut rules {
            rule.retain(|_, value| !value.is_null());
            rule.entry("action").or_insert_with(|| "replace".into());
        }
        endpoint["metricRelabelings"] = json!(rules);
    }
    let token = spec.admin.as_ref().and_then(|admin| admin.metrics_token_secret_ref.as_ref());
    if let Some(token) = token.filter(|token| !token.name.is_empty()) {
        // The members run with the operator's copy of the token.
        let credentials = match cluster.annotation(STATIC_CREDENTIALS_SECRET) {
            Some(copy) => json!({ "name": copy, "key": "metrics-token" }),
            None => json!({ "name": token.name, "key": token.key }),
        };
        endpoint["authorization"] = json!({ "type": "Bearer", "credentials": credentials });
    }
    let mut all = labels::cluster(id);
    all.extend(monitoring.additional_labels.into_iter().flatten().map(|(key, value)| (key, value.into())));
    let body = json!({
        "metadata": {
            "name": target(id).name,
            "namespace": id.namespace,
            "labels": all,
            "ownerReferences": labels::owner(id),
        },
        "spec": {
            // It gives job="garage", which Garage's own dashboard expects.
            "jobLabel": label::APP_NAME,
            "selector": { "matchExpressions": [{ "key": label::CLUSTER, "operator": "In", "values": [id.name] }] },
            "namespaceSelector": { "matchNames": [id.namespace] },
            "endpoints": [endpoint],
        },
    });
    Ok(Some(Object::new(Kind::ServiceMonitor, body)))
}

/// Compares what is wanted with what exists. `written` is the resource version that the last write of `wanted` returned: the API
/// server may have dropped or added fields, and writing it again would not change that.
pub(crate) fn plan(
    id: &ClusterId,
    wanted: Option<&Object>,
    found: Found,
    written: Option<&str>,
) -> MonitorPlan {
    let target = target(id);
    let pending = |verb: &str, action| MonitorPlan {
        condition: Some(Condition::no(MonitoringReason::ServiceMonitorPending, format!("{verb} {target}"))),
        action: Some(action),
    };
    if let Found::Object(found) = &found
        && let Some(adoption) = super::owners::adopt(id, Kind::ServiceMonitor, found)
    {
        return pending("adopting", adoption);
    }
    match (wanted, found) {
        (None, Found::Object(found)) if is_ours(id, &found) => {
            let uid = found["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
            pending("deleting", Action::Delete { target: target.clone(), uid, dry_run: false })
        }
        (None, _) => MonitorPlan::default(),
        (Some(_), Found::NoCrd) => {
            let message = "spec.monitoring.enabled is true, but the CRD servicemonitors.monitoring.coreos.com is not installed: \
                           install the Prometheus Operator, or set the field to false";
            let condition = Condition::no(MonitoringReason::ServiceMonitorCrdMissing, message.to_owned());
            MonitorPlan { condition: Some(condition), action: None }
        }
        (Some(wanted), Found::Nothing) => pending("creating", Action::Create(wanted.clone())),
        (Some(_), Found::Object(found)) if !is_ours(id, &found) => failed(format!(
            "{target} exists and does not belong to this GarageCluster: remove it, or set spec.monitoring.enabled to false"
        )),
        (Some(Object { value: wanted, .. }), Found::Object(mut found)) => {
            let is_same = found["spec"] == wanted["spec"]
                && found["metadata"]["labels"] == wanted["metadata"]["labels"];
            if is_same || written.is_some_and(|version| found["metadata"]["resourceVersion"] == version) {
                let condition =
                    Condition::yes(MonitoringReason::ServiceMonitorReady, format!("{target} is up to date"));
                return MonitorPlan { condition: Some(condition), action: None };
            }
            found["spec"] = wanted["spec"].clone();
            found["metadata"]["labels"] = wanted["metadata"]["labels"].clone();
            pending("updating", Action::Update(stripped(Kind::ServiceMonitor, found)))
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn id() -> ClusterId {
        ClusterId::new("objects".to_owned(), "site-a".to_owned(), "uid".to_owned())
    }

    fn cluster(monitoring: &Value) -> GarageCluster {
        let spec = json!({"storage": {}, "monitoring": monitoring, "admin": {"metricsTokenSecretRef": {"name": "own", "key": "k"}}});
        GarageCluster::new("site-a", serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn the_service_monitor_uses_the_token_that_the_members_run_with() {
        let mut cluster = cluster(&json!({"enabled": true, "interval": null}));
        cluster.metadata.annotations =
            Some([(STATIC_CREDENTIALS_SECRET.to_owned(), "copy".to_owned())].into());
        let authorization =
            json!({"type": "Bearer", "credentials": {"name": "copy", "key": "metrics-token"}});
        assert_eq!(
            wanted(&cluster, &id()).unwrap().unwrap().value["spec"]["endpoints"],
            json!([{"port": "admin", "path": "/metrics", "authorization": authorization}])
        );
    }

    #[test]
    fn a_value_of_the_wrong_type_is_named() {
        let error = |monitoring: Value| wanted(&cluster(&monitoring), &id()).unwrap_err();
        assert!(error(json!({"enabled": "true"})).starts_with("spec.monitoring.enabled "));
        assert!(error(json!({"enabled": true, "interval": 30})).starts_with("spec.monitoring.interval "));
    }

    #[test]
    fn a_service_monitor_of_another_owner_is_neither_changed_nor_deleted() {
        let wanted = wanted(&cluster(&json!({"enabled": true})), &id()).unwrap();
        let foreign = Found::Object(json!({"metadata": {"name": "site-a-garage"}}));
        let step = plan(&id(), wanted.as_ref(), foreign.clone(), None);
        assert_eq!(step.condition.unwrap().reason, MonitoringReason::ServiceMonitorFailed);
        assert!(step.action.is_none() && plan(&id(), None, foreign, None).action.is_none());
    }

    #[test]
    fn what_the_api_server_changed_in_a_write_is_not_written_again() {
        let wanted = wanted(&cluster(&json!({"enabled": true})), &id()).unwrap();
        let mut stored = wanted.clone().unwrap().value;
        stored["metadata"]["resourceVersion"] = "7".into();
        stored["spec"]["sampleLimit"] = 1.into();
        let step = |written| plan(&id(), wanted.as_ref(), Found::Object(stored.clone()), written);
        assert!(step(Some("7")).action.is_none());
        assert!(matches!(step(Some("6")).action, Some(Action::Update(_))));
    }
}
