//! The members that the operator does not run because they were removed, although the spec may describe them (D11).

use std::collections::BTreeSet;

use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::label;
use holdfast_crds::removal::{RemovalPhase, RemovedMember};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::condition::{Condition, Problem};
use super::member::list;
use super::pods;
use crate::observe::KubernetesView;

fn removed(view: &KubernetesView) -> &[RemovedMember] {
    view.cluster.member_removal().map_or(&[], |record| &record.removed)
}

/// The claims that a removed member left behind. A new member of the same name would start on them.
fn old_claims(view: &KubernetesView, member: &RemovedMember) -> Vec<String> {
    let claims = view.claims.values().filter(|claim| {
        member.node_id.is_some()
            && claim.labels().get(label::NODE) == Some(&member.member)
            && claim.creation_timestamp().is_none_or(|created| created.0 <= member.stopped_at.timestamp())
    });
    claims.map(|claim| claim.name_any()).collect()
}

/// The members that are not run.
pub(crate) fn excluded(view: &KubernetesView) -> BTreeSet<Pair> {
    let with_claims = removed(view).iter().filter(|member| !old_claims(view, member).is_empty());
    with_claims.filter_map(RemovedMember::pair).chain(view.cluster.excluded_members()).collect()
}

/// What keeps a member that was asked for again from starting.
pub(crate) fn in_the_way(view: &KubernetesView, name: &str) -> Option<Problem> {
    let last =
        removed(view).iter().rfind(|member| member.member == name).filter(|member| !member.excluded)?;
    let claims = Some(old_claims(view, last)).filter(|claims| !claims.is_empty())?;
    let message = format!(
        "{name} is not started on the claims of the removed member of that name, whose data is outdated: run `kubectl delete pvc \
         -n {} {}`",
        view.cluster.namespace().unwrap_or_default(),
        claims.join(" ")
    );
    Some(Problem::new(PoolsReason::RemovalNotManaged, message))
}

/// Whether this member is being removed, so that it is meant to have no role.
pub(crate) fn is_leaving(view: &KubernetesView, member: &Pair) -> bool {
    view.cluster.removal_under_way().is_some_and(|removal| removal.pair().as_ref() == Some(member))
}

/// The identity whose removal was withdrawn, until it has its role again.
pub(crate) fn withdrawn(view: &KubernetesView) -> Option<NodeId> {
    view.cluster.removal().filter(|it| it.phase == RemovalPhase::Withdrawn)?.node_id
}

/// Whether this Pod belongs to the member that is being removed.
pub(crate) fn is_pod_leaving(view: &KubernetesView, pod: &Pod) -> bool {
    view.cluster.removal_under_way().is_some()
        && pods::member_of(pod).is_some_and(|member| is_leaving(view, &member))
}

/// Names the removed members that the spec still describes.
pub(crate) fn note(condition: &mut Condition, view: &KubernetesView) {
    let described = removed(view).iter().filter(|member| member.excluded).filter_map(RemovedMember::pair);
    let described: BTreeSet<Pair> = described.collect();
    if condition.is_true() && !described.is_empty() {
        let who = list(&described, "was", "were");
        condition.message = format!(
            "{}; {who} removed and will not be started (see 'Remove a member' in the manual)",
            condition.message
        );
    }
}
