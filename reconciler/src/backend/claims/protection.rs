//! Protects the claims of a site from deletion (N165). The chart's policies refuse to delete a claim with the label, and the namespace
//! of a GarageNode with it.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::names::label::{DELETION_PROTECTION, PROTECTED_BY};
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Resource, ResourceExt as _};

use super::workloads::patch;
use super::{retention, switch, volumes};
use crate::act::{Action, Kind, PatchBuilder};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;

/// Whether the site's claims are protected. Its label decides, and without one its retention policy.
fn is_protected(cluster: &GarageCluster) -> bool {
    let label = cluster.labels().get(DELETION_PROTECTION);
    label.map_or_else(|| !retention::deletes_claims(cluster), |value| value != "false")
}

/// Makes the claims follow their site, and the GarageNodes their claims. Those protect the namespace, so they are lifted last.
pub(super) fn plan(view: &KubernetesView) -> Vec<Action> {
    let site = view.cluster.name_any();
    let is_own = |labels: &BTreeMap<String, String>| labels.get(PROTECTED_BY) == Some(&site);
    if !is_protected(&view.cluster) {
        let claims = view.claims.values().filter(|claim| is_own(claim.labels()));
        let mut actions: Vec<Action> =
            claims.filter_map(|claim| lift(Kind::PersistentVolumeClaim, &**claim)).collect();
        if actions.is_empty() {
            let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
            actions.extend(
                nodes.filter(|it| is_own(it.labels())).filter_map(|it| lift(Kind::GarageNode, &**it)),
            );
        }
        return actions;
    }
    // A replacement or a removal may have lifted the protection of a stopped member. A claim without a volume has nothing to lose.
    let running =
        view.stateful_sets.values().filter(|set| !is_of_gateway(&set.metadata) && switch::replicas(set) != 0);
    let mut actions = Vec::new();
    for set in running {
        let bound = mounted(view, set).filter(|claim| volumes::is_bound(claim));
        actions.extend(bound.filter_map(|claim| protect(Kind::PersistentVolumeClaim, claim, &site)));
        if mounted(view, set).any(|claim| is_own(claim.labels())) {
            let node = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(&set.name_any()));
            actions.extend(node.and_then(|node| protect(Kind::GarageNode, &**node, &site)));
        }
    }
    actions
}

/// Ends the protection of the claims of a removed member: those that its StatefulSet mounts, and those that are `given_up`.
pub(super) fn lift_member(view: &KubernetesView, member: &str, given_up: &[String]) -> Vec<Action> {
    let mut names: BTreeSet<String> = given_up.iter().cloned().collect();
    names.extend(view.stateful_sets.get(member).into_iter().flat_map(|set| volumes::mounted_claims(set)));
    names.iter().filter_map(|name| lift(Kind::PersistentVolumeClaim, &**view.claims.get(name)?)).collect()
}

fn mounted<'v>(
    view: &'v KubernetesView,
    set: &'v StatefulSet,
) -> impl Iterator<Item = &'v PersistentVolumeClaim> {
    volumes::mounted_claims(set).filter_map(|name| view.claims.get(&name)).map(AsRef::as_ref)
}

fn protect(kind: Kind, object: &impl Resource, site: &str) -> Option<Action> {
    let add = |it: PatchBuilder| {
        it.ensure_map("labels", !object.labels().is_empty()).add(["metadata", "labels", PROTECTED_BY], site)
    };
    (!object.labels().contains_key(PROTECTED_BY)).then(|| patch(kind, object, add))
}

fn lift(kind: Kind, object: &impl Resource) -> Option<Action> {
    let remove = || patch(kind, object, |it| it.remove(["metadata", "labels", PROTECTED_BY]));
    object.labels().contains_key(PROTECTED_BY).then(remove)
}
