//! The identity that a member's process reports, and what its role says about it.

use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::tag;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;

use super::model::Site;
use super::recovery::Lineage;
use super::{Incarnation, Input, Memory};
pub use crate::compat::member::has_a_past;
use crate::observe::{KubernetesView, Role};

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

/// The Pods whose process was not asked for its identity yet, with the run to file the answer under.
/// In steady state there are none, so that the calls of a pass do not grow with the nodes.
pub fn unread<'a>(kubernetes: &'a KubernetesView, memory: &Memory) -> Vec<(&'a Pod, Incarnation)> {
    kubernetes
        .pods
        .iter()
        .filter_map(|pod| incarnation(pod).map(|run| (pod.as_ref(), run)))
        .filter(|(_, run)| !memory.identities.contains_key(run))
        .collect()
}

/// Drops what is remembered of runs that are over.
pub fn forget(kubernetes: &KubernetesView, memory: &mut Memory) {
    let runs: std::collections::BTreeSet<Incarnation> =
        kubernetes.pods.iter().filter_map(|pod| incarnation(pod)).collect();
    memory.identities.retain(|run, _| runs.contains(run));
    memory.variables.retain(|run, _| runs.contains(run));
}

/// The pair whose pins a refill is moving just now, with the old and the new identity. Where a role goes to another pair, no pin
/// moves: the records of both follow the layout.
pub fn replacement(input: &Input<'_>) -> Option<(Pair, NodeId, Option<NodeId>)> {
    let service = input.observation.kubernetes.cluster.service();
    let service = service.filter(|service| service.moves_identity() && service.successor_node.is_none())?;
    let replacement = service.replacement.as_ref()?;
    Some((service.pair()?, replacement.old_node_id, replacement.new_node_id))
}

/// The pair whose role another one takes over just now, and that one.
pub fn succession(input: &Input<'_>) -> Option<(Pair, Pair)> {
    let service = input.observation.kubernetes.cluster.service();
    let service = service.filter(|service| service.moves_identity())?;
    Some((service.pair()?, service.successor()?))
}

/// The identity of a replacement that holds the role now: a Node that is recreated meanwhile is claimed for it.
pub fn of_role(input: &Input<'_>) -> Option<NodeId> {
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

/// The identity whose role is this site's and has all of `tags`: what is left when every record of a member is gone.
pub(crate) fn by_tags(site: &Site, input: &Input<'_>, zone: Option<&str>, tags: &[String]) -> Option<NodeId> {
    let core = input.observation.garage.core.as_ref().ok()?;
    let lineage = Lineage::read(&site.id, input);
    let is_ours = |role: &Role| {
        if role.tags.iter().any(|have| have.starts_with(tag::CLUSTER_UID)) {
            lineage.has(role)
        } else {
            role.tags.contains(&site.id.cluster_tag()) && Some(role.zone.as_str()) == zone
        }
    };
    let mut roles = core.layout.roles.iter();
    roles.find(|(_, role)| is_ours(role) && tags.iter().all(|tag| role.tags.contains(tag))).map(|(id, _)| *id)
}

/// N123: whether the running processes show that a member does not have the identity that was inferred for it. Disks can be bound to
/// other members than before: then another member reports this identity, or this one reports another that has a role.
pub(crate) fn is_elsewhere(inferred: NodeId, reported: Option<NodeId>, input: &Input<'_>) -> bool {
    let roles = input.observation.garage.core.as_ref().ok().map(|core| &core.layout.roles);
    reported != Some(inferred)
        && (input.memory.identities.values().any(|id| *id == inferred)
            || reported.zip(roles).is_some_and(|(id, roles)| roles.contains_key(&id)))
}
