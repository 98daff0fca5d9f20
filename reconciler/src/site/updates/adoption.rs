//! Handles what garage-operator left on a site that this operator now runs (N81, N82).
//!
//! Its finalizers stay until their object is deleted, so installing or upgrading the operator removes none from a live object.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::previous::{CLAIM_FINALIZER, CLUSTER_FINALIZER, NODE_FINALIZER};
use holdfast_crds::reports::cluster_status::GarageClusterStatus;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Resource, ResourceExt as _};
use serde_json::json;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::{KubernetesView, Observation};
use crate::site::members::record::Record;

/// N80: removes the fields of a cluster's status that only garage-operator keeps up to date.
pub(crate) fn clear_unmaintained(status: &mut GarageClusterStatus) {
    (status.build_info, status.layout_history, status.storage_stats) = (None, None, None);
}

/// Whether an earlier reconcile has run the whole site.
fn is_adopted(cluster: &GarageCluster) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.runs_claim_members == Some(true))
}

/// Releases the deleted claims and GarageNodes of a running site, and keeps `status.managedPVCs` true.
pub(crate) fn plan(
    observation: &Observation,
    records: &BTreeMap<MemberName, Record>,
    actions: &mut Vec<Action>,
) {
    let view = &observation.kubernetes;
    if !is_adopted(&view.cluster) {
        return;
    }
    // Kubernetes' own finalizer still protects a claim that a Pod uses.
    let deleted = view.claims.values().filter(|claim| claim.metadata.deletion_timestamp.is_some());
    actions.extend(deleted.filter_map(|it| release(Kind::PersistentVolumeClaim, &**it, CLAIM_FINALIZER)));

    for record in records.values() {
        if !record.is_deleted() {
            actions.extend(record_claims(record, view));
            continue;
        }
        // Only this operator records the Node, and never on a deleted object. Any other deletion may be a drain that garage-operator
        // has not finished, and the member must outlive its role.
        let was_run_here = record.last_node().is_some();
        let layout = observation.garage.core.as_ref().ok().map(|core| &core.layout.roles);
        let has_no_role = layout.zip(record.node_id()).is_some_and(|(roles, id)| !roles.contains_key(&id));
        let node = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(&record.name));
        let node = node.filter(|_| was_run_here || has_no_role);
        actions.extend(node.and_then(|node| release(Kind::GarageNode, &**node, NODE_FINALIZER)));
    }
}

/// Releases a deleted cluster. Its GarageNodes and claims go first, because nothing reconciles them once it is gone. Releasing a claim
/// does not delete it.
pub(crate) fn on_deletion(
    cluster: &GarageCluster,
    nodes: &BTreeMap<String, Arc<GarageNode>>,
    claims: &BTreeMap<String, Arc<PersistentVolumeClaim>>,
) -> Vec<Action> {
    let is_handle = cluster.spec.connect_to.is_some() && cluster.spec.storage.is_none();
    if !(is_adopted(cluster) || is_handle)
        || cluster.spec.gateway.is_some()
            && cluster.gateways().is_none_or(|it| it.dormant_generation.is_some())
    {
        return Vec::new();
    }
    let nodes = nodes.values().filter_map(|it| release(Kind::GarageNode, &**it, NODE_FINALIZER));
    let claims =
        claims.values().filter_map(|it| release(Kind::PersistentVolumeClaim, &**it, CLAIM_FINALIZER));
    let mut actions: Vec<Action> = nodes.chain(claims).collect();
    if actions.is_empty() {
        actions.extend(release(Kind::GarageCluster, cluster, CLUSTER_FINALIZER));
    }
    actions
}

/// Removes one finalizer, and leaves the others.
pub(crate) fn release(kind: Kind, object: &impl Resource, finalizer: &str) -> Option<Action> {
    let index = object.finalizers().iter().position(|name| name == finalizer)?.to_string();
    let entry = ["metadata", "finalizers", &index];
    let patch =
        PatchBuilder::new().test(["metadata", "uid"], object.uid()).test(entry, finalizer).remove(entry);
    let target = Target::namespaced(kind, &object.namespace().unwrap_or_default(), &object.name_any());
    Some(Action::Patch { target, status: false, patch: patch.build(), dry_run: false })
}

/// garage-operator refuses a claim whose UID is not the recorded one, so the record follows a replaced claim.
pub(crate) fn record_claims(record: &Record, view: &KubernetesView) -> Option<Action> {
    let stored = record.value["status"]["managedPVCs"].as_array()?;
    let mut next = stored.clone();
    for entry in &mut next {
        let claim = entry["name"].as_str().and_then(|name| view.claims.get(name));
        if let Some(claim) = claim.filter(|claim| entry["uid"] != json!(claim.uid())) {
            *entry = json!({ "name": claim.name_any(), "uid": claim.uid() });
        }
    }
    if next == *stored {
        return None;
    }
    let field = ["status", "managedPVCs"];
    let patch = PatchBuilder::new().test(["metadata", "uid"], record.uid()).replace(field, next);
    let target = Target::namespaced(Kind::GarageNode, &view.cluster.namespace()?, &record.name);
    Some(Action::Patch { target, status: true, patch: patch.build(), dry_run: false })
}
