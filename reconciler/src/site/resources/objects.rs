//! Finds the site's Services, configuration and disruption budget that are missing or outdated.

use std::collections::BTreeSet;

use holdfast_crds::names::{ClusterId, annotation};
use holdfast_crds::reports::conditions::PoolsReason;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::owners::{self, is_ours, stripped};
use super::secrets::{Ready, shared_config};
use super::{clients, foreign_service};
use crate::act::{Action, Kind, Object, Target};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::container_port;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::compare::{covers, has_texts, merge, same_map};
use crate::site::desired::model::Site;
use crate::site::problem::Problem;
use crate::site::render::services;

/// Plans the Services and the shared configuration. Returns the name of that configuration, as the first of those in use.
pub(crate) fn plan_shared(
    site: &Site,
    ready: &Ready,
    kubernetes: &KubernetesView,
    actions: &mut Vec<Action>,
    problems: &mut Vec<Problem>,
) -> BTreeSet<String> {
    let api = services::api(site, clients::selection(kubernetes));
    let internal = services::internal(site, &api);
    let unused = kubernetes.services.get(&site.id.internal_service()).filter(|_| internal.is_none());
    actions.extend(unused.filter(|it| is_ours(&site.id, &json!(***it))).map(|it| Action::Delete {
        target: Target::namespaced(Kind::Service, &site.id.namespace, &it.name_any()),
        uid: it.uid().unwrap_or_default(),
        dry_run: false,
    }));
    let headless = (!has_users_headless_service(&site.id, kubernetes)).then(|| services::headless(site));
    for wanted in [api].into_iter().chain(headless).chain(internal) {
        if kubernetes.services.contains_key(&wanted.target().name) || !foreign_service::is_shared(kubernetes)
        {
            actions.extend(service(&site.id, wanted, kubernetes, problems));
        }
    }
    let shared = shared_config(site, ready);
    create_config(&shared, kubernetes, actions);
    BTreeSet::from([shared.target().name])
}

/// N175: whether the user keeps a headless Service under the name of the site's. It gives the members their DNS names whatever its ports
/// are. The cache has it only if it has the site's label.
fn has_users_headless_service(cluster: &ClusterId, kubernetes: &KubernetesView) -> bool {
    kubernetes.services.get(&cluster.headless_service()).is_some_and(|it| {
        it.spec.as_ref().is_some_and(|spec| spec.cluster_ip.as_deref() == Some("None"))
            && it.owner_references().is_empty()
            && !owners::is_orphan(cluster, &json!(**it))
    })
}

/// Creates or updates a Service.
pub(crate) fn service(
    cluster: &ClusterId,
    mut wanted: Object,
    kubernetes: &KubernetesView,
    problems: &mut Vec<Problem>,
) -> Option<Action> {
    follow_running_ports(&mut wanted, kubernetes);
    let found = kubernetes
        .services
        .get(&wanted.target().name)
        .and_then(|found| serde_json::to_value(found.as_ref()).ok());
    reconcile(cluster, wanted, found, problems)
}

/// A Service changes at once, but a Pod keeps its ports until it is replaced. While they differ, the Service targets the port
/// by name, which Kubernetes resolves for each Pod.
fn follow_running_ports(service: &mut Object, kubernetes: &KubernetesView) {
    for port in service.value["spec"]["ports"].as_array_mut().into_iter().flatten() {
        let name = port["name"].as_str().unwrap_or_default().to_owned();
        let mut running = kubernetes.pods.iter().filter_map(|pod| container_port(pod, &name));
        if running.any(|number| port["targetPort"] != number) {
            port["targetPort"] = name.into();
        }
    }
}

/// Deletes a budget of this cluster, if it exists.
pub(crate) fn delete_budget(cluster: &ClusterId, kubernetes: &KubernetesView, name: &str) -> Option<Action> {
    let budget = kubernetes.disruption_budgets.get(name)?;
    let value = serde_json::to_value(budget.as_ref()).ok()?;
    (is_ours(cluster, &value) || owners::is_orphan(cluster, &value)).then(|| Action::Delete {
        target: Target::namespaced(Kind::PodDisruptionBudget, &cluster.namespace, name),
        uid: budget.uid().unwrap_or_default(),
        dry_run: false,
    })
}

pub(crate) fn create_config(wanted: &Object, kubernetes: &KubernetesView, actions: &mut Vec<Action>) {
    let name = wanted.target().name;
    let exists = match wanted.kind {
        Kind::Secret => kubernetes.secrets.contains_key(&name),
        _ => kubernetes.config_maps.contains_key(&name),
    };
    if !exists {
        actions.push(Action::Create(wanted.clone()));
    }
}

/// Creates an object, or updates its `spec`, labels and annotations.
pub(crate) fn reconcile(
    cluster: &ClusterId,
    wanted: Object,
    found: Option<Value>,
    problems: &mut Vec<Problem>,
) -> Option<Action> {
    let Some(mut found) = found else { return Some(Action::Create(wanted)) };
    let target = wanted.target();
    if let Some(adoption) = owners::adopt(cluster, wanted.kind, &found) {
        return Some(adoption);
    }
    if !is_ours(cluster, &found) {
        problems.push(Problem::new(
            PoolsReason::ConfigurationInvalid,
            format!("{target} exists and does not belong to this GarageCluster; remove or rename it"),
        ));
        return None;
    }
    let want = &wanted.value;
    let (selects, selector) = (&found["spec"]["selector"], &want["spec"]["selector"]);
    let same = covers(&found["spec"], &want["spec"])
        // Flat in a Service, and one level deeper in a budget: one key too many, and it selects nothing.
        && same_map(Some(selects), Some(selector))
        && same_map(Some(&selects["matchLabels"]), Some(&selector["matchLabels"]))
        && has_texts(&found["metadata"]["labels"], &want["metadata"]["labels"])
        && want["metadata"]["annotations"].as_object().is_none_or(|map| {
            map.is_empty() || has_texts(&found["metadata"]["annotations"], &want["metadata"]["annotations"])
        });
    if same {
        return None;
    }
    merge(&mut found, "labels", &want["metadata"]["labels"]);
    merge(&mut found, "annotations", &want["metadata"]["annotations"]);
    if let (Some(spec), Some(wanted)) = (found["spec"].as_object_mut(), want["spec"].as_object()) {
        for (key, value) in wanted {
            spec.insert(key.clone(), value.clone());
        }
    }
    Some(Action::Update(stripped(wanted.kind, found)))
}

/// Deletes the old revisions of the members or of the gateways, once no Pod mounts them and the rollout is complete.
pub(crate) fn drop_old_configs(
    site: &Site,
    of_gateways: bool,
    current: &BTreeSet<String>,
    kubernetes: &KubernetesView,
    actions: &mut Vec<Action>,
) {
    let mounted: BTreeSet<&str> = kubernetes
        .pods
        .iter()
        .filter_map(|pod| pod.spec.as_ref())
        .chain(kubernetes.stateful_sets.values().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref()))
        .flat_map(|spec| spec.volumes.iter().flatten())
        .filter_map(|volume| volume.config_map.as_ref().map(|map| map.name.as_str()))
        .collect();
    for (name, map) in kubernetes.config_maps.iter() {
        let old = map.annotations().contains_key(annotation::workload::CONFIG_BASE_NAME)
            && !current.contains(name)
            && (is_of_gateway(&map.metadata) || kubernetes.cluster.spec.has_remote_storage()) == of_gateways
            && !mounted.contains(name.as_str())
            && map
                .owner_references()
                .iter()
                .any(|owner| owner.uid == site.id.uid && owner.controller == Some(true));
        if old && map.metadata.deletion_timestamp.is_none() {
            actions.push(Action::Delete {
                target: Target::namespaced(Kind::ConfigMap, &site.id.namespace, name),
                uid: map.metadata.uid.clone().unwrap_or_default(),
                dry_run: false,
            });
        }
    }
}
