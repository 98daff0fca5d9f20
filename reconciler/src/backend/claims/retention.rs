//! When the claims of a site are deleted (N66, N75).
//!
//! Kubernetes deletes a claim that a StatefulSet owns, whatever the spec says by then and whether or not an operator runs. So no
//! claim of a live site has that owner. With `whenDeleted: Delete`, a finalizer lets the operator read the policy at the moment of
//! the deletion, and only then hand the claims to Kubernetes.

use std::collections::BTreeSet;

use holdfast_crds::names::annotation::workload::GARAGE_NODE_UID;
use holdfast_crds::names::{DELETE_CLAIMS_FINALIZER, label};
use holdfast_crds::resources::spec::PvcRetention;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::{Volumes, group_size, slot_name};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::ResourceExt as _;
use serde_json::json;

use super::workloads::{RETENTION, patch};
use super::{group, protection, volumes};
use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::members::removed;
use crate::site::updates::adoption;

/// Releases and protects the claims of a live site, and keeps its finalizer in step with its policy.
pub(crate) fn plan(view: &KubernetesView) -> Vec<Action> {
    let mut actions = release_all(view);
    actions.extend(protection::plan(view));
    // Each of these writes requires an unchanged claim.
    if actions.is_empty() {
        actions = super::defaults::mark_claims(view);
    }
    let cluster = &*view.cluster;
    if !deletes_claims(cluster) {
        actions.extend(remove_finalizer(cluster));
    } else if !has_finalizer(cluster) && members(view).next().is_some() {
        let all = [cluster.finalizers(), &[DELETE_CLAIMS_FINALIZER.to_owned()]].concat();
        actions.push(patch(Kind::GarageCluster, cluster, |it| it.add(["metadata", "finalizers"], all)));
    }
    actions
}

/// Keeps Kubernetes from deleting the claims of this member together with its StatefulSet or Pod. Empty once that is so. The policy
/// goes first, or the StatefulSet would own them again.
pub(crate) fn release(view: &KubernetesView, member: &str) -> Vec<Action> {
    let pod = format!("{member}-0");
    let is_workload = |owner: &OwnerReference| {
        owner.kind == Kind::StatefulSet.as_str() && owner.name == member
            || owner.kind == Kind::Pod.as_str() && owner.name == pod
    };
    let owned = view.claims.values().filter(|claim| claim.owner_references().iter().any(is_workload));
    // Kubernetes itself releases only the claims of a Pod that exists.
    let disown = owned.map(|claim| {
        let others: Vec<_> = claim.owner_references().iter().filter(|owner| !is_workload(owner)).collect();
        patch(Kind::PersistentVolumeClaim, &**claim, |it| {
            it.replace(["metadata", "ownerReferences"], json!(others))
        })
    });
    view.stateful_sets
        .get(member)
        .and_then(|set| set_policy(set, "Retain"))
        .into_iter()
        .chain(disown)
        .collect()
}

/// Applies the policy of a deleted cluster, and then removes the finalizer. `manages`: this operator runs the members.
pub(crate) fn on_deletion(view: &KubernetesView, manages: bool) -> Vec<Action> {
    let cluster = &*view.cluster;
    if !has_finalizer(cluster) {
        return Vec::new();
    }
    let actions = match (manages, deletes_claims(cluster) && !is_orphaning(view)) {
        (false, _) => Vec::new(),
        (true, false) => release_all(view),
        (true, true) => give_up(view),
    };
    if actions.is_empty() { remove_finalizer(cluster).into_iter().collect() } else { actions }
}

/// Whether the cluster was deleted with `--cascade=orphan`. Kubernetes removes that finalizer as soon as it has taken the owner from
/// the site's objects, so the headless Service is the witness afterwards. It must have been read after the cluster.
fn is_orphaning(view: &KubernetesView) -> bool {
    let cluster = &view.cluster;
    let Some(id) = cluster.id() else { return true };
    let service = view.services.get(&id.headless_service());
    cluster.finalizers().iter().any(|name| name == "orphan")
        || service.is_some_and(|it| it.owner_references().iter().all(|owner| owner.uid != id.uid))
}

/// Makes each StatefulSet the owner of the claims that were created for it, so that they last exactly as long as it does. A
/// deletion in the foreground may have removed the StatefulSets of the default group already, and their claims are deleted here.
fn give_up(view: &KubernetesView) -> Vec<Action> {
    // The site may have been deleted just after its protection was lifted.
    let labels = protection::plan(view);
    if !labels.is_empty() {
        return labels;
    }
    // Without the GarageNodes, an existing claim cannot be told from another.
    let Some(nodes) = &view.garage_nodes else { return Vec::new() };
    let mut existing: BTreeSet<String> =
        group::recorded(&view.cluster).iter().flat_map(|it| it.existing_claims.values().cloned()).collect();
    for volumes in nodes.values().filter_map(|node| Volumes::of_node(node.spec.storage.as_ref()).ok()) {
        existing.extend(group::existing_claims(&volumes).into_values());
    }
    let mut actions: Vec<Action> = members(view).filter_map(|set| set_policy(set, "Delete")).collect();
    let live = view
        .claims
        .values()
        .filter(|claim| claim.metadata.deletion_timestamp.is_none() && !is_of_gateway(&claim.metadata));
    for claim in live.filter(|claim| !existing.contains(&claim.name_any())) {
        let Some(member) = created_for(claim) else { continue };
        actions.extend(match view.stateful_sets.get(member) {
            Some(set) => own(set, claim),
            None => is_in_group(view, member).then(|| Action::Delete {
                target: target(Kind::PersistentVolumeClaim, &**claim),
                uid: claim.uid().unwrap_or_default(),
                dry_run: false,
            }),
        });
    }
    actions
}

fn own(set: &StatefulSet, claim: &PersistentVolumeClaim) -> Option<Action> {
    let mut owners = claim.owner_references().to_vec();
    let is_mounted = volumes::mounted_claims(set).any(|name| name == claim.name_any());
    let uid = set.uid().filter(|uid| is_mounted && owners.iter().all(|owner| owner.uid != *uid))?;
    owners.push(OwnerReference {
        api_version: Kind::StatefulSet.api_version().to_owned(),
        kind: Kind::StatefulSet.as_str().to_owned(),
        name: set.name_any(),
        uid,
        ..OwnerReference::default()
    });
    Some(patch(Kind::PersistentVolumeClaim, claim, |it| {
        it.add(["metadata", "ownerReferences"], json!(owners))
    }))
}

/// The member for which an operator created this claim.
fn created_for(claim: &PersistentVolumeClaim) -> Option<&String> {
    let member =
        claim.labels().get(label::NODE).filter(|_| claim.annotations().contains_key(GARAGE_NODE_UID))?;
    claim.name_any().ends_with(&format!("-{member}-0")).then_some(member)
}

/// The claims that `whenScaled` has retained for a removed member stay.
fn is_in_group(view: &KubernetesView, member: &str) -> bool {
    let cluster = &*view.cluster;
    let slots = (0..group_size(&cluster.spec)).map(|ordinal| slot_name(&cluster.name_any(), ordinal));
    slots.take(group::LIMIT).any(|slot| group::name_in(cluster, &slot) == member)
        && removed::excluded(view).iter().all(|it| it.garage_node() != Some(member))
}

fn release_all(view: &KubernetesView) -> Vec<Action> {
    members(view).flat_map(|set| release(view, &set.name_any())).collect()
}

/// The StatefulSets of storage members.
fn members(view: &KubernetesView) -> impl Iterator<Item = &StatefulSet> {
    let all = view.stateful_sets.values().map(AsRef::as_ref);
    all.filter(|set| set.labels().get(label::TIER).is_some_and(|tier| tier == label::TIER_STORAGE))
}

/// Sets `whenDeleted`, and `whenScaled: Retain`. Both default to `Retain`.
fn set_policy(set: &StatefulSet, when_deleted: &str) -> Option<Action> {
    let policy = set.spec.as_ref()?.persistent_volume_claim_retention_policy.clone().unwrap_or_default();
    let current = [&policy.when_deleted, &policy.when_scaled].map(|it| it.as_deref().unwrap_or("Retain"));
    let patch = PatchBuilder::new()
        .test(["metadata", "uid"], set.uid())
        .add(["spec", RETENTION], json!({ "whenDeleted": when_deleted, "whenScaled": "Retain" }));
    (current != [when_deleted, "Retain"]).then(|| Action::Patch {
        target: target(Kind::StatefulSet, set),
        status: false,
        patch: patch.build(),
        dry_run: false,
    })
}

fn target(kind: Kind, object: &impl kube::Resource) -> Target {
    Target::namespaced(kind, &object.namespace().unwrap_or_default(), &object.name_any())
}

pub(super) fn deletes_claims(cluster: &GarageCluster) -> bool {
    let policy = cluster.spec.storage.as_ref().and_then(|tier| tier.pvc_retention_policy.as_ref());
    policy.and_then(|policy| policy.when_deleted) == Some(PvcRetention::Delete)
}

pub(crate) fn has_finalizer(cluster: &GarageCluster) -> bool {
    cluster.finalizers().iter().any(|name| name == DELETE_CLAIMS_FINALIZER)
}

/// Lets a deleted cluster go, and keeps its claims.
pub(crate) fn remove_finalizer(cluster: &GarageCluster) -> Option<Action> {
    adoption::release(Kind::GarageCluster, cluster, DELETE_CLAIMS_FINALIZER)
}
