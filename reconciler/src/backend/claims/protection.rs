//! Extends a site's protection from deletion to its claims (N165). The chart's policy refuses to delete a claim with the label.

use holdfast_crds::names::label::{DELETION_PROTECTION, PROTECTED_BY};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use super::workloads::patch;
use super::{switch, volumes};
use crate::act::{Action, Kind};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;

/// Makes the claims follow the label of their site.
pub(super) fn plan(view: &KubernetesView) -> Vec<Action> {
    let site = view.cluster.name_any();
    if view.cluster.labels().get(DELETION_PROTECTION).is_none_or(|value| value == "false") {
        let own = view.claims.values().filter(|claim| claim.labels().get(PROTECTED_BY) == Some(&site));
        return own.filter_map(|claim| lift(claim)).collect();
    }
    // A replacement or a removal may have lifted the protection of a stopped member. A claim without a volume has nothing to lose.
    let running =
        view.stateful_sets.values().filter(|set| !is_of_gateway(&set.metadata) && switch::replicas(set) != 0);
    running
        .flat_map(|set| mounted(view, set))
        .filter(|claim| volumes::is_bound(claim) && !claim.labels().contains_key(PROTECTED_BY))
        .map(|claim| {
            patch(Kind::PersistentVolumeClaim, claim, |it| {
                it.ensure_map("labels", !claim.labels().is_empty())
                    .add(["metadata", "labels", PROTECTED_BY], site.as_str())
            })
        })
        .collect()
}

/// Ends the protection of the claims of a removed member.
pub(super) fn lift_member(view: &KubernetesView, member: &str) -> Vec<Action> {
    view.stateful_sets.get(member).into_iter().flat_map(|set| mounted(view, set)).filter_map(lift).collect()
}

fn mounted<'v>(
    view: &'v KubernetesView,
    set: &'v StatefulSet,
) -> impl Iterator<Item = &'v PersistentVolumeClaim> {
    volumes::mounted_claims(set).filter_map(|name| view.claims.get(&name)).map(AsRef::as_ref)
}

fn lift(claim: &PersistentVolumeClaim) -> Option<Action> {
    let remove =
        || patch(Kind::PersistentVolumeClaim, claim, |it| it.remove(["metadata", "labels", PROTECTED_BY]));
    claim.labels().contains_key(PROTECTED_BY).then(remove)
}
