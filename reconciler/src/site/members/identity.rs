//! The identity that a member's process reports, and what its role says about it.

use holdfast_crds::ids::{MemberName, NodeId};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::{Incarnation, Input, Memory};

/// The run of a Pod's `garage` process; `None` while it does not run or has no address.
pub fn incarnation(pod: &Pod) -> Option<Incarnation> {
    if pod.metadata.deletion_timestamp.is_some() {
        return None;
    }
    let status = pod.status.as_ref()?;
    let container =
        status.container_statuses.iter().flatten().find(|container| container.name == "garage")?;
    container.state.as_ref()?.running.as_ref()?;
    Some(Incarnation {
        pod_uid: pod.metadata.uid.clone()?,
        restarts: container.restart_count,
        address: status.pod_ip.as_deref()?.parse().ok()?,
    })
}

/// The Pods whose identity has not been read yet, each with the key under which to store it. In steady state there are none,
/// so the calls per reconcile do not grow with the number of nodes.
pub(crate) fn unread<'a>(kubernetes: &'a KubernetesView, memory: &Memory) -> Vec<(&'a Pod, Incarnation)> {
    kubernetes
        .pods
        .iter()
        .filter_map(|pod| incarnation(pod).map(|run| (pod.as_ref(), run)))
        .filter(|(_, run)| !memory.identities.contains_key(run))
        .collect()
}

/// Drops the cached data of processes that have exited.
pub(crate) fn forget(kubernetes: &KubernetesView, memory: &mut Memory) {
    let runs: std::collections::BTreeSet<Incarnation> =
        kubernetes.pods.iter().filter_map(|pod| incarnation(pod)).collect();
    memory.identities.retain(|run, _| runs.contains(run));
    memory.variables.retain(|run, _| runs.contains(run));
}

/// The member whose pins a replacement is moving, with the old and the new identity. If the role goes to a successor, no pin
/// moves: the records of both follow the layout.
pub(crate) fn replacement(input: &Input<'_>) -> Option<(MemberName, NodeId, Option<NodeId>)> {
    let maintenance = input.observation.kubernetes.cluster.service();
    let maintenance = maintenance
        .filter(|maintenance| maintenance.moves_identity() && maintenance.successor_node.is_none())?;
    let replacement = maintenance.replacement.as_ref()?;
    Some((maintenance.member_name()?, replacement.old_node_id, replacement.new_node_id))
}

/// The member whose role is moving to a successor, and that successor.
pub(crate) fn succession(input: &Input<'_>) -> Option<(MemberName, MemberName)> {
    let maintenance = input.observation.kubernetes.cluster.service();
    let maintenance = maintenance.filter(|maintenance| maintenance.moves_identity())?;
    Some((maintenance.member_name()?, maintenance.successor()?))
}

/// The identity that currently holds the role during a replacement. A Node that is recreated meanwhile is claimed for it.
pub(crate) fn of_role(input: &Input<'_>) -> Option<NodeId> {
    let (_, from, to) = replacement(input)?;
    let roles = &input.observation.garage.core.as_ref().ok()?.layout.roles;
    [Some(from), to].into_iter().flatten().find(|id| roles.contains_key(id))
}

/// A member's zone: the label of its Node if `label` names one, else `fallback`. `None` if the label is missing and the
/// fallback is only the default.
pub(crate) fn zone_of(fallback: &str, label: Option<&str>, node: Option<&Node>) -> Option<String> {
    let Some(key) = label else { return Some(fallback.to_owned()) };
    let labelled = node?.labels().get(key).filter(|zone| !zone.is_empty()).cloned();
    labelled.or_else(|| (fallback != "default").then(|| fallback.to_owned()))
}

/// Why a member has no zone.
pub(crate) fn lacks_zone(node: &str, label: Option<&str>) -> String {
    format!("Node {node} lacks the label {} that spec.zoneFrom names; set it", label.unwrap_or_default())
}

/// An RPC address, with the site's port if it has none.
pub(crate) fn with_port(site: &Site, address: String) -> String {
    let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    if has_port { address } else { format!("{address}:{}", site.ports.rpc) }
}

/// N123: whether the running processes show that a member does not have the identity that was inferred for it. Disks can be bound to
/// other members than before: then another member reports this identity, or this one reports another that has a role.
pub(crate) fn is_elsewhere(inferred: NodeId, reported: Option<NodeId>, input: &Input<'_>) -> bool {
    let roles = input.observation.garage.core.as_ref().ok().map(|core| &core.layout.roles);
    reported != Some(inferred)
        && (input.memory.identities.values().any(|id| *id == inferred)
            || reported.zip(roles).is_some_and(|(id, roles)| roles.contains_key(&id)))
}
