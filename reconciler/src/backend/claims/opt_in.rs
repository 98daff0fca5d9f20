//! Decides whether a site runs its members on claims at all (N62).
//!
//! `spec.storage.replicas` defaults to 3, and earlier releases ignored it. A site that they ran with only its pools must not gain
//! members when the operator is upgraded.

use holdfast_crds::names::annotation::cluster::RUN_CLAIM_MEMBERS;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::group_size;
use holdfast_crds::stored::Workloads;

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
    let workloads = Workloads {
        garage_nodes: view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref).collect(),
        claims: view.claims.values().map(|claim| &claim.metadata).filter(|it| !is_of_gateway(it)).collect(),
        has_stateful_set: view.stateful_sets.values().any(|set| !is_of_gateway(&set.metadata)),
        has_daemon_set: !view.daemon_sets.is_empty(),
        nodes: view.nodes.values().map(|node| &node.metadata).collect(),
    };
    !workloads.are_only_of_pools(cluster) || !is_asked(view)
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
