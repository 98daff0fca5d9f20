//! N175: members that take over the claims and the identities of another workload's Pods. Pure.

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::conditions::{Condition, DisruptionReason, PoolsReason};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::Volumes;
use kube::ResourceExt as _;

use crate::observe::{Core, KubernetesView};
use crate::site::problem::Problem;

/// The identity in the annotation `moved-in`, if that is about the member's metadata claim. A restored claim has another UID.
fn identity(view: &KubernetesView, node: &GarageNode) -> Option<NodeId> {
    let (id, uid) = node.moved_in()?;
    let claim = Volumes::of_node(node.spec.storage.as_ref()).ok()?.metadata.claim_name(&node.name_any());
    (view.claims.get(&claim)?.metadata.uid.as_deref() == Some(uid)).then_some(id)
}

fn members(view: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.map(AsRef::as_ref).filter(|node| node.member().is_some())
}

/// The identity that this member must have at its first start.
pub(crate) fn expected(view: &KubernetesView, garage_node: &str) -> Option<NodeId> {
    let node = view.garage_nodes.as_ref()?.get(garage_node)?;
    identity(view, node).filter(|_| node.identity_node().is_none())
}

/// Why no machine may go down yet. The operator does not know the Nodes of the old Pods, and none of its budgets selects them.
pub(crate) fn bars_drains(view: &KubernetesView) -> Option<Condition<DisruptionReason>> {
    let name = members(view).map(GarageNode::name_any).find(|name| expected(view, name).is_some())?;
    let message = format!(
        "{name} has not moved in yet, and no drain waits for its old Pod; finish the move before you drain a Node"
    );
    Some(Condition::no(DisruptionReason::PreconditionsNotMet, message))
}

/// Whether every member has the disks of the Garage that other Services of the namespace lead to.
pub(crate) fn is_whole_site(view: &KubernetesView) -> bool {
    members(view).next().is_some() && members(view).all(|node| identity(view, node).is_some())
}

/// Why the roles do not get their tags yet, so that they all get them in one version. `runs`: a member runs with this identity.
pub(crate) fn holds_layout(
    cluster: &ClusterId,
    view: &KubernetesView,
    core: &Core,
    runs: impl Fn(NodeId) -> bool,
) -> Option<Problem> {
    let is_tagged = core.layout.roles.values().any(|role| role.tags.contains(&cluster.cluster_tag()));
    if is_tagged || members(view).all(|node| identity(view, node).is_none()) {
        return None;
    }
    let message = match core.layout.roles.keys().find(|id| !runs(**id)) {
        Some(id) => format!(
            "the layout is not changed until every node has moved in, and {} has not; `kubectl holdfast migrate` with --statefulset or \
             --deployment prints the next step",
            id.short()
        ),
        None if core.layout.roles.is_empty() => {
            "members that have moved in show no layout, so they do not have the metadata of that Garage. Only if that is lost for good, \
             remove the annotation moved-in from the GarageNodes"
                .to_owned()
        }
        None => return None,
    };
    let is_moving =
        members(view).any(|node| expected(view, &node.name_any()).is_some()) && !core.layout.roles.is_empty();
    Some(Problem::new(
        if is_moving { PoolsReason::MovingIn } else { PoolsReason::WaitingForMembers },
        message,
    ))
}
