//! What counts as a request to remove a member (D1, D2).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::names::label;
use crate::operations::requests::RemovalRequestKind::{AcknowledgeLostSource, Drain};
use crate::resources::node::GarageNode;
use crate::resources::spec::{ConsistencyMode, SiteRole};
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims;

/// A request to remove a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Request {
    /// The name of the member's GarageNode.
    pub garage_node: String,
    /// True if `spec.storage.replicas` requests it, and false if the annotation `drain` does.
    pub by_replicas: bool,
}

/// The position of a GarageNode in the default group of this cluster.
pub fn ordinal(cluster: &GarageCluster, node: &GarageNode) -> Option<usize> {
    let slot = node.metadata.labels.as_ref()?.get(label::AUTO_NODE_SLOT)?;
    let number = slot.rsplit_once('-')?.1.parse().ok()?;
    let is_in_group = !claims::is_manual(&cluster.spec) && cluster.spec.storage.is_some();
    (is_in_group && *slot == claims::slot_name(cluster.metadata.name.as_deref()?, number)).then_some(number)
}

/// The requests for one member as they are written, including those that are ignored.
pub fn written(cluster: &GarageCluster, node: &GarageNode) -> Vec<Request> {
    let (Some(name), Some(_)) = (&node.metadata.name, node.member()) else { return Vec::new() };
    let is_above = ordinal(cluster, node).is_some_and(|number| number >= claims::group_size(&cluster.spec));
    let is_annotated = node.request(Drain).is_some_and(|value| Drain.check(value).is_ok());
    let kinds = [is_annotated.then_some(false), is_above.then_some(true)];
    kinds
        .into_iter()
        .flatten()
        .map(|by_replicas| Request { garage_node: name.clone(), by_replicas })
        .collect()
}

/// Whether this operator is asked to remove the member.
pub fn is_requested(cluster: &GarageCluster, node: &GarageNode) -> bool {
    let Some(record) = cluster.member_removal().filter(|record| record.accepts_requests) else {
        return false;
    };
    written(cluster, node).iter().any(|request| !record.ignored_requests.contains(request))
        || is_handing_over(cluster, node)
}

/// Whether its removal is a step of a disk replacement.
pub(crate) fn is_handing_over(cluster: &GarageCluster, node: &GarageNode) -> bool {
    cluster.leaving_member().is_some_and(|leaving| node.member() == Some(leaving))
}

/// The members that this operator is asked to remove and has not stopped yet.
pub fn requests<'n>(
    cluster: &GarageCluster,
    nodes: impl IntoIterator<Item = &'n GarageNode>,
) -> Vec<&'n GarageNode> {
    let is_open = |node: &&GarageNode| {
        is_requested(cluster, node)
            && node.metadata.deletion_timestamp.is_none()
            && node.member().is_some_and(|member| !cluster.excluded_members().contains(&member))
    };
    nodes.into_iter().filter(is_open).collect()
}

/// Whether the annotations `drain` and `acknowledge-lost-source` of this GarageNode are meant for this operator. Otherwise they
/// mean that another operator has the member.
pub fn is_ours(cluster: &GarageCluster, node: &GarageNode) -> bool {
    let is_ignored =
        |request: &Request| !request.by_replicas && node.metadata.name.as_ref() == Some(&request.garage_node);
    is_requested(cluster, node)
        && node.request(Drain).is_none_or(|value| Drain.check(value).is_ok())
        && cluster.member_removal().is_some_and(|record| !record.ignored_requests.iter().any(is_ignored))
}

/// The identity whose loss the administrator acknowledged on this GarageNode.
pub fn acknowledged(node: &GarageNode) -> Option<NodeId> {
    node.request(AcknowledgeLostSource)?.parse().ok()
}

/// What shows that the site is federated.
pub fn federation(cluster: &GarageCluster) -> Option<&'static str> {
    let redundancy = cluster.status.as_ref().and_then(|status| status.redundancy.as_ref());
    if cluster.spec.site_role() == Some(SiteRole::Follower) {
        Some("spec.layoutManagement.siteRole is Follower")
    } else if !cluster.spec.remote_clusters.is_empty() {
        Some("spec.remoteClusters is not empty")
    } else if redundancy.is_some_and(|redundancy| redundancy.coordination.is_some()) {
        Some("the layout has storage roles of other sites")
    } else {
        None
    }
}

/// D15: checks that a federated site may remove a member that has had a role. `has_others`: another of its members has one.
pub fn check_federation(cluster: &GarageCluster, has_others: bool) -> Result<(), String> {
    let Some(fact) = federation(cluster) else { return Ok(()) };
    let Some(record) = cluster.federation().filter(|it| it.coordinated) else {
        return Err(format!(
            "{fact}, so the site is federated, and not every site reports its proofs; see the condition FederationReady"
        ));
    };
    if record.sites().any(|site| !site.unmanaged_nodes.is_empty()) {
        return Err("no proof covers the unmanaged nodes of this federation; see 'What is not supported' in the manual".to_owned());
    }
    if has_others {
        Ok(())
    } else {
        Err("it is the last member of a federated site; see 'Give up a site' in the manual".to_owned())
    }
}

/// Why the site cannot remove a dead member: it may have the only copy of a write, or the layout cannot settle without it (D7).
pub fn needs_two_copies(cluster: &GarageCluster) -> Option<String> {
    let factor = super::fit::factor(cluster);
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let dangerous = ConsistencyMode::Dangerous;
    if factor < 3 {
        Some(format!(
            "with replication factor {factor}, Garage gives up a dead node only by accepting missing data"
        ))
    } else if cluster.spec.consistency_mode() == dangerous
        || running
            .is_some_and(|running| running.consistency_modes.iter().any(|mode| mode == dangerous.as_str()))
    {
        Some("with consistencyMode dangerous, a dead node may have the only copy of a write".to_owned())
    } else {
        None
    }
}
