//! Decides whether a site runs its members on claims at all (N62).
//!
//! `spec.storage.replicas` defaults to 3, and earlier releases ignored it. A site that they ran with only its pools must not gain
//! members when the operator is upgraded.

use holdfast_crds::names::annotation::cluster::RUN_CLAIM_MEMBERS;
use holdfast_crds::names::label;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::group_size;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::problem::Problem;

/// The number of GarageNodes that describe members on claims.
fn written(view: &KubernetesView) -> usize {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.filter(|node| node.member().is_some_and(|member| member.garage_node().is_some())).count()
}

/// Whether the spec or a GarageNode asks for a member on claims.
pub(crate) fn is_asked(view: &KubernetesView) -> bool {
    view.cluster.spec.storage.is_some() && (group_size(&view.cluster.spec) > 0 || written(view) > 0)
}

/// Whether the operator may run such members. The first answer stays in `status.runsClaimMembers`, and only the annotation turns a
/// no into a yes: reverting an edit of `replicas` is not consent.
pub(crate) fn is_allowed(view: &KubernetesView) -> bool {
    let cluster = &view.cluster;
    if cluster.annotation(RUN_CLAIM_MEMBERS) == Some("true") {
        return true;
    }
    if let Some(recorded) = cluster.status.as_ref().and_then(|status| status.runs_claim_members) {
        return recorded;
    }
    let ran_claims = view
        .claims
        .values()
        .any(|claim| claim.labels().contains_key(label::NODE) && !is_of_gateway(&claim.metadata))
        || view.stateful_sets.values().any(|set| !is_of_gateway(&set.metadata)) && written(view) > 0;
    ran_claims || !ran_pools(view) || !is_asked(view)
}

/// The HostPath claims on the Nodes outlive a GarageCluster that is deleted and applied again.
fn ran_pools(view: &KubernetesView) -> bool {
    let id = view.cluster.id();
    let pools = view.cluster.spec.node_local_pools().iter();
    let mut claims = pools.filter_map(|pool| Some(id.as_ref()?.host_path_claim_annotation(&pool.name)));
    !view.daemon_sets.is_empty()
        || view.garage_nodes.iter().flat_map(|nodes| nodes.values()).any(|node| node.pool_member().is_some())
        || claims.any(|claim| view.nodes.values().any(|node| node.annotations().contains_key(&claim)))
}

/// What a site that has not opted in is told.
pub(crate) fn withheld(view: &KubernetesView) -> Problem {
    let (what, otherwise) = match group_size(&view.cluster.spec) {
        0 => (format!("its {} hand-written GarageNodes", written(view)), "delete them"),
        size => (
            format!(
                "the default storage group of {size} members (spec.storage.replicas, which defaults to 3)"
            ),
            "set spec.storage.replicas to 0",
        ),
    };
    Problem::new(
        PoolsReason::NotManaged,
        format!(
            "this site has run only its node-local pools so far, so the operator does not start {what}. To add these members to \
             the layout, set the annotation {RUN_CLAIM_MEMBERS}=true. Otherwise, {otherwise}"
        ),
    )
}
