//! Who owns the objects of a site, and which objects without an owner the operator takes back (N124, N125).
//!
//! A backup tool restores objects without their owners, and `--cascade=orphan` leaves them so.

use holdfast_crds::names::annotation::workload::CONFIG_BASE_NAME;
use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::is_manual;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Resource, ResourceExt as _};
use serde::Serialize;
use serde_json::{Value, json};

use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::members::record::Record;
use crate::site::render::labels;

fn owners(object: &Value) -> impl Iterator<Item = &Value> {
    object["metadata"]["ownerReferences"].as_array().into_iter().flatten()
}

/// Whether an operator made this object for a GarageCluster of this name, and nothing controls it now.
pub(crate) fn is_orphan(cluster: &ClusterId, object: &Value) -> bool {
    let (metadata, labels) = (&object["metadata"], &object["metadata"]["labels"]);
    labels[label::CLUSTER] == *cluster.name
        && [label::MANAGED_BY_WORKLOAD, label::MANAGED_BY_NODE]
            .iter()
            .any(|it| labels[label::APP_MANAGED_BY] == *it)
        && metadata["deletionTimestamp"].is_null()
        && owners(object).all(|owner| owner["controller"] != true)
}

/// The owners of an object, with the GarageCluster as its controller.
fn with_controller(cluster: &ClusterId, object: &Value) -> Vec<Value> {
    let others = owners(object).filter(|owner| owner["uid"] != *cluster.uid).cloned();
    others.chain([labels::owner(cluster)[0].clone()]).collect()
}

/// The update that makes the GarageCluster the controller of an orphan, and changes nothing else.
pub(crate) fn adopt(cluster: &ClusterId, kind: Kind, object: &Value) -> Option<Action> {
    is_orphan(cluster, object).then(|| set_owners(kind, object, &with_controller(cluster, object)))
}

fn set_owners(kind: Kind, object: &Value, owners: &[Value]) -> Action {
    let mut next = object.clone();
    next["metadata"]["ownerReferences"] = json!(owners);
    Action::Update(stripped(kind, next))
}

/// The same for a generated GarageNode.
pub(crate) fn adopt_garage_node(cluster: &ClusterId, record: &Record) -> Option<Action> {
    is_orphan(cluster, &record.value).then(|| {
        let patch = PatchBuilder::new()
            .unchanged(record.uid(), record.resource_version())
            .add(["metadata", "ownerReferences"], json!(with_controller(cluster, &record.value)));
        let target = Target::namespaced(Kind::GarageNode, &cluster.namespace, &record.name);
        Action::Patch { target, status: false, patch: patch.build(), dry_run: false }
    })
}

/// Gives the StatefulSet of a member that is not run back to its GarageNode, so that both are deleted together.
pub(crate) fn adopt_stateful_set(
    cluster: &ClusterId,
    set: &StatefulSet,
    node: &GarageNode,
) -> Option<Action> {
    let object = as_json(set).filter(|object| is_orphan(cluster, object))?;
    let kind = Kind::GarageNode;
    let controller = json!({ "apiVersion": kind.api_version(), "kind": kind.as_str(), "name": node.name_any(), "uid": node.uid()?,
        "controller": true, "blockOwnerDeletion": true });
    let all: Vec<Value> = owners(&object).cloned().chain([controller]).collect();
    Some(set_owners(Kind::StatefulSet, &object, &all))
}

/// Takes back the configurations and the generated Secrets. Hand-written GarageNodes become further owners of those Secrets, because
/// their Pods outlive the GarageCluster.
pub(crate) fn plan(site: &Site, view: &KubernetesView, actions: &mut Vec<Action>) {
    let maps = view.config_maps.values().map(AsRef::as_ref);
    let configs = maps.filter(|map: &&ConfigMap| lacks_controller(*map) && has_config_name(*map));
    actions.extend(configs.filter_map(|map| adopt(&site.id, Kind::ConfigMap, &as_json(map)?)));

    let written: Vec<Value> = hand_written(site, view);
    let generated = view.secrets.values().filter(|secret| is_generated(site, secret));
    for secret in generated.filter(|secret| !written.is_empty() || lacks_controller(&***secret)) {
        let Some(secret) = as_json(&**secret) else { continue };
        let is_orphan = is_orphan(&site.id, &secret);
        let mut next = with_controller(&site.id, &secret);
        let new = written.iter().filter(|node| owners(&secret).all(|owner| owner["uid"] != node["uid"]));
        let new: Vec<Value> = new.cloned().collect();
        if is_orphan || is_ours(&site.id, &secret) && !new.is_empty() {
            next.extend(new);
            actions.push(set_owners(Kind::Secret, &secret, &next));
        }
    }
}

fn as_json(object: &impl Serialize) -> Option<Value> {
    serde_json::to_value(object).ok()
}

fn lacks_controller(object: &impl Resource) -> bool {
    object.owner_references().iter().all(|owner| owner.controller != Some(true))
}

fn has_config_name(object: &impl Resource) -> bool {
    object.annotations().contains_key(CONFIG_BASE_NAME)
}

/// A Secret that the spec names is the user's, whatever it is called.
fn is_generated(site: &Site, secret: &Secret) -> bool {
    let (name, sources) = (secret.name_any(), &site.secrets);
    let mut named = [&sources.rpc, &sources.admin_token, &sources.metrics_token].into_iter().flatten();
    let is_copy = [site.id.rpc_secret(), site.id.rpc_secret_snapshot(), site.id.generated_admin_token()]
        .contains(&name)
        || secret.labels().contains_key(label::STATIC_CREDENTIALS_SNAPSHOT)
        || has_config_name(secret);
    is_copy && named.all(|source| source.name != name)
}

/// A reference to each hand-written GarageNode.
fn hand_written(site: &Site, view: &KubernetesView) -> Vec<Value> {
    let is_written = |name: &str| {
        let node = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(name));
        node.is_some_and(|node| {
            let is_orphan = [label::AUTO_NODE_SLOT, label::APP_MANAGED_BY]
                .iter()
                .all(|it| node.labels().contains_key(*it));
            node.metadata.deletion_timestamp.is_none() && (!is_orphan || is_manual(&view.cluster.spec))
        })
    };
    let members = site.claims.iter().filter(|member| !member.is_generated && is_written(member.name()));
    let kind = Kind::GarageNode;
    members
        .map(|it| json!({ "apiVersion": kind.api_version(), "kind": kind.as_str(), "name": it.name(), "uid": it.uid }))
        .collect()
}

/// Whether the object's controller is this GarageCluster.
pub(crate) fn is_ours(cluster: &ClusterId, object: &Value) -> bool {
    object["metadata"]["ownerReferences"].as_array().is_some_and(|owners| {
        owners.iter().any(|owner| owner["uid"] == *cluster.uid && owner["controller"] == true)
    })
}

/// An object that was read, as it is sent back.
pub(crate) fn stripped(kind: Kind, mut value: Value) -> Object {
    if let Some(object) = value.as_object_mut() {
        object.remove("status");
        object.remove("apiVersion");
        object.remove("kind");
    }
    if let Some(metadata) = value["metadata"].as_object_mut() {
        metadata.remove("managedFields");
    }
    Object::new(kind, value)
}
