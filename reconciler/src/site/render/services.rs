//! Services and the disruption budget of a site.

use holdfast_crds::names::{ClusterId, label};
use serde_json::{Map, Value, json};

use super::labels;
use crate::act::{Kind, Object};
use crate::site::desired::model::Site;

/// Value of the label of Pods that clients are sent to.
pub const SERVES: &str = "true";

/// How the client Service selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Selection {
    /// By the label too. While no Pod has it and every member has a role, as after an upgrade, every Pod is an endpoint.
    pub by_label: bool,
    /// Also Pods that Kubernetes does not call ready: the last endpoint stays.
    pub not_ready: bool,
}

fn port(name: &str, port: u16) -> Value {
    json!({ "name": name, "port": port, "targetPort": port, "protocol": "TCP" })
}

/// The Service `<cluster>`: the APIs of the members that clients are sent to (N20).
pub(crate) fn api(site: &Site, selection: Selection) -> Object {
    let input = &site.service;
    let ports = site.ports;
    let mut list = vec![port("s3", ports.s3)];
    list.extend((!input.hides_admin).then(|| port("admin", ports.admin)));
    list.extend(ports.k2v.map(|number| port("k2v", number)));
    list.extend(ports.web.map(|number| port("web", number)));
    let mut spec = Map::new();
    spec.insert("type".into(), input.service_type.clone().unwrap_or_else(|| "ClusterIP".to_owned()).into());
    let mut selector = json!({ label::CLUSTER: site.id.name, label::TIER: label::TIER_STORAGE });
    if selection.by_label {
        selector[label::API_SERVING] = SERVES.into();
    }
    spec.insert("selector".into(), selector);
    spec.insert("ports".into(), list.into());
    // The API server leaves out `false`.
    spec.insert("publishNotReadyAddresses".into(), selection.not_ready.then_some(true).into());
    for (key, value) in &input.rest {
        spec.insert((*key).to_owned(), value.clone());
    }
    Object::new(
        Kind::Service,
        json!({
            "metadata": {
                "name": site.id.name,
                "namespace": site.id.namespace,
                "labels": labels::with_user(&input.labels, labels::cluster(&site.id)),
                "annotations": input.annotations,
                "ownerReferences": labels::owner(&site.id),
            },
            "spec": spec,
        }),
    )
}

/// N203: the Service with the Admin API and the metrics of the Pods that `api` selects, if that lacks their port.
pub(crate) fn internal(site: &Site, api: &Object) -> Option<Object> {
    let value = json!({
        "metadata": {
            "name": site.id.internal_service(),
            "namespace": site.id.namespace,
            "labels": api.value["metadata"]["labels"],
            "ownerReferences": labels::owner(&site.id),
        },
        "spec": {
            "selector": api.value["spec"]["selector"],
            "ports": [port("admin", site.ports.admin)],
            "publishNotReadyAddresses": api.value["spec"]["publishNotReadyAddresses"],
        },
    });
    site.service.hides_admin.then(|| Object::new(Kind::Service, value))
}

/// The headless Service of all tiers, for the nodes' RPC.
pub(crate) fn headless(site: &Site) -> Object {
    Object::new(
        Kind::Service,
        json!({
            "metadata": {
                "name": site.id.headless_service(),
                "namespace": site.id.namespace,
                "labels": labels::cluster(&site.id),
                "ownerReferences": labels::owner(&site.id),
            },
            "spec": {
                "clusterIP": "None",
                "selector": { label::CLUSTER: site.id.name },
                "ports": [port("rpc", site.ports.rpc)],
                "publishNotReadyAddresses": true,
            },
        }),
    )
}

/// N71: how many of so many members a budget keeps available. That is what its `minAvailable` or `maxUnavailable` says, and at
/// least all but one, because the quorum does not survive more.
pub(crate) fn fewest_available(
    budget: &(Option<Value>, Option<Value>),
    members: usize,
) -> Result<usize, String> {
    let asked = match budget {
        (Some(min), _) => share("minAvailable", min, members)?,
        (None, Some(max)) => members.saturating_sub(share("maxUnavailable", max, members)?),
        (None, None) => 0,
    };
    Ok(asked.max(members.saturating_sub(1)))
}

/// A number, or a percentage of the members rounded up, as Kubernetes rounds both fields.
fn share(field: &str, value: &Value, members: usize) -> Result<usize, String> {
    let percent = || value.as_str()?.trim().strip_suffix('%')?.parse::<usize>().ok();
    let number = value.as_u64().and_then(|number| usize::try_from(number).ok());
    number.or_else(|| Some(percent()?.checked_mul(members)?.div_ceil(100))).ok_or_else(|| {
        format!(
            "podDisruptionBudget.{field} is {value}; it must be a whole number or a \
             percentage such as \"50%\""
        )
    })
}

/// A budget that keeps so many of the site's storage Pods available. Kubernetes supports neither a percentage nor `maxUnavailable` for
/// the Pods of a pool or their guards.
pub(crate) fn budget(id: &ClusterId, name: &str, fewest: usize) -> Object {
    Object::new(
        Kind::PodDisruptionBudget,
        json!({
            "metadata": {
                "name": name,
                "namespace": id.namespace,
                "labels": labels::cluster(id),
                "ownerReferences": labels::owner(id),
            },
            "spec": {
                "minAvailable": fewest,
                // The API server takes one of the two: an older budget may have this one.
                "maxUnavailable": null,
                "selector": { "matchLabels": {
                    label::APP_NAME: label::APP_NAME_GARAGE,
                    label::APP_INSTANCE: id.name,
                    label::TIER: label::TIER_STORAGE,
                }},
            },
        }),
    )
}
