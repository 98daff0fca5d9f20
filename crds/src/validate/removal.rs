//! V30 to V32: requests to remove a member.

use std::fmt;

use super::about::{About, Refused};
use super::view::{ClusterView, NodeView};
use super::{Change, Fact, Lookup, Refusal, Rule};
use crate::ids::{NodeId, Quoted};
use crate::names::annotation::node::{ACKNOWLEDGE_LOST_SOURCE, DRAIN};
use crate::operations::operation::{Kind, Start, Stored};
use crate::operations::removal::{self, fit};
use crate::operations::requests::RemovalRequestKind;
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;

/// A GarageCluster as the API server has it, with its GarageNodes.
#[derive(Debug, Clone)]
pub struct StoredSite {
    /// The cluster.
    pub cluster: GarageCluster,
    /// Its GarageNodes.
    pub nodes: Vec<GarageNode>,
}

/// The value to which this update sets an annotation, unless it is unchanged or counts as unset.
fn newly_set<'v>(change: &'v Change<NodeView<'_>>, kind: RemovalRequestKind) -> Option<&'v str> {
    let (old, new) = (change.old.as_ref()?.request(kind), change.new.as_ref()?.request(kind));
    new.filter(|value| old != new && RemovalRequestKind::is_set(value))
}

/// The new GarageNode, if this update sets an annotation of a removal and the cluster is in the same namespace.
fn requesting<'v, 'a>(change: &'v Change<NodeView<'a>>) -> Option<&'v NodeView<'a>> {
    let sets_any = RemovalRequestKind::all().any(|kind| newly_set(change, kind).is_some());
    change.new.as_ref().filter(|new| sets_any && !new.foreign_namespace)
}

/// The site that the rules need for this change of a GarageNode.
pub(super) fn needs_site<'r>(change: &'r Change<NodeView<'_>>) -> Option<(&'r str, &'r str)> {
    requesting(change).map(|new| (&*new.namespace, &*new.cluster))
}

/// The site, unless its removals are another operator's.
fn managed(lookup: &Lookup) -> Result<Option<&StoredSite>, Refusal> {
    match &lookup.site {
        _ if lookup.unmanaged => Ok(None),
        Fact::Unknown(why) => Err(Refusal::undecided(Rule::V30, why)),
        Fact::Known(site) => Ok(site
            .as_ref()
            .filter(|site| site.cluster.member_removal().is_some_and(|it| it.accepts_requests))),
    }
}

/// Whether a lower `replicas` is a request to this operator. A `scale` has no status, so the stored site decides then.
pub(super) fn is_accepted(old: &ClusterView<'_>, lookup: &Lookup) -> bool {
    old.accepts_removals || matches!(managed(lookup), Ok(Some(_)))
}

/// Validates the annotations of a GarageNode.
pub(super) fn of_node(change: &Change<NodeView<'_>>, lookup: &Lookup) -> Result<(), Refusal> {
    let Some(new) = requesting(change) else { return Ok(()) };
    let Some(site) = managed(lookup)? else { return Ok(()) };
    let Some(stored) = site.nodes.iter().find(|node| node.metadata.name.as_deref() == Some(&new.name)) else {
        return Err(Refusal::undecided(Rule::V30, "the operator has not seen this GarageNode yet"));
    };
    if stored.member().is_none() {
        return Ok(());
    }
    for kind in RemovalRequestKind::all() {
        let Some(value) = newly_set(change, kind) else { continue };
        kind.check(value).map_err(|expected| {
            let (key, value) = (kind.key(), Quoted(value));
            Refusal::new(
                Rule::V1,
                format_args!("{key} is {value}; use \"{expected}\", or remove the annotation"),
            )
        })?;
    }
    let mut node = stored.clone();
    let values = RemovalRequestKind::all()
        .filter_map(|kind| Some((kind.key().to_owned(), new.request(kind)?.to_owned())));
    node.metadata.annotations = Some(values.collect());
    if newly_set(change, RemovalRequestKind::Drain).is_some() && !removal::is_ours(&site.cluster, &node) {
        return Err(Refusal::undecided(
            Rule::V31,
            "the operator has not yet seen that an earlier request was removed",
        ));
    }
    if newly_set(change, RemovalRequestKind::AcknowledgeLostSource).is_some() {
        acknowledgement(&site.cluster, &node)?;
    }
    // A removal that has begun has passed these checks, and its member may no longer have a role.
    let is_begun = site.cluster.removal_under_way().is_some_and(|it| it.garage_node == new.name);
    if is_begun { Ok(()) } else { request(site, &node) }
}

/// The size of the default group, if this change lowers it.
fn lowered(old: &ClusterView<'_>, new: &ClusterView<'_>) -> Option<usize> {
    let is_lowered = new.storage && !new.manual && new.replicas < old.replicas;
    usize::try_from(new.replicas).ok().filter(|_| is_lowered)
}

/// The site that the rules need for this change of a GarageCluster.
pub(super) fn needs_site_of_cluster<'r>(change: &'r Change<ClusterView<'_>>) -> Option<(&'r str, &'r str)> {
    let (old, new) = (change.old.as_ref()?, change.new.as_ref()?);
    lowered(old, new).map(|_| (&*new.namespace, &*new.name))
}

/// Validates a lower `spec.storage.replicas`.
pub(super) fn of_cluster(
    old: &ClusterView<'_>,
    new: &ClusterView<'_>,
    lookup: &Lookup,
) -> Result<(), Refused> {
    let is_withdrawal = super::factor::is_withdrawn(old, new);
    let result = lowered(old, new).map_or(Ok(()), |replicas| of_replicas(replicas, is_withdrawal, lookup));
    result.map_err(|refusal| Refused { about: About::Field(&["spec", "storage", "replicas"]), refusal })
}

/// `is_withdrawal`: the update takes back a request to raise the factor, and with it the members that were added for it.
fn of_replicas(replicas: usize, is_withdrawal: bool, lookup: &Lookup) -> Result<(), Refusal> {
    let Some(site) = managed(lookup)? else { return Ok(()) };
    let before = crate::storage::claims::group_size(&site.cluster.spec);
    let leaves = |node: &&GarageNode| {
        removal::ordinal(&site.cluster, node).is_some_and(|n| (replicas..before).contains(&n))
    };
    let is_begun = |node: &GarageNode| {
        site.cluster
            .removal_under_way()
            .is_some_and(|it| node.metadata.name.as_ref() == Some(&it.garage_node))
    };
    // Members that never started hold nothing, so any number of them may go. Those of a federation can run without a role for long.
    let waits_for_roles = is_withdrawal || removal::federation(&site.cluster).is_some();
    let may_hold_data = |node: &&GarageNode| {
        node.node_id().is_some() && (!waits_for_roles || node.status.as_ref().is_some_and(|it| it.in_layout))
    };
    match site.nodes.iter().filter(leaves).filter(may_hold_data).collect::<Vec<_>>()[..] {
        [] => Ok(()),
        [node] if is_begun(node) => Ok(()),
        [node] => request(site, node),
        ref nodes => Err(Refusal::new(
            Rule::V31,
            format_args!(
                "lowering spec.storage.replicas from {before} to {replicas} would remove {} members at once; lower it by one, and \
                 wait until MemberRemoved is True before the next step",
                nodes.len()
            ),
        )),
    }
}

fn name(node: &GarageNode) -> String {
    node.member().map_or_default(|member| member.to_string())
}

/// V32.
fn acknowledgement(cluster: &GarageCluster, node: &GarageNode) -> Result<(), Refusal> {
    let member = name(node);
    let refuse = |why: fmt::Arguments<'_>| {
        Err(Refusal::new(
            Rule::V32,
            format_args!("{ACKNOWLEDGE_LOST_SOURCE} cannot be set on {}: {why}", Quoted(&member)),
        ))
    };
    let Some(id) = node.node_id() else {
        return refuse(format_args!("it records no identity, so its removal needs no acknowledgement"));
    };
    if removal::acknowledged(node) != Some(id) {
        let value = Quoted(node.annotation(ACKNOWLEDGE_LOST_SOURCE).unwrap_or_default());
        return refuse(format_args!("{value} is not its identity; only if its disk is lost, use {id}"));
    }
    if !removal::is_requested(cluster, node) {
        return refuse(format_args!("its removal is not requested; also set {DRAIN} to \"true\""));
    }
    // Once it has handed over its data, the proof of the others decides. Only the layout shows that for a member with a successor (A8).
    let is_emptied = removal::is_handing_over(cluster, node)
        || cluster.removal_under_way().is_some_and(|it| it.node_id == Some(id) && it.proof_after.is_some());
    match removal::needs_two_copies(cluster).filter(|_| !is_emptied) {
        Some(why) => refuse(format_args!("{why}; bring the member back")),
        None => Ok(()),
    }
}

/// V30 and V31.
fn request(site: &StoredSite, node: &GarageNode) -> Result<(), Refusal> {
    let (cluster, member) = (&site.cluster, name(node));
    let refuse =
        |rule, why: &str| Refusal::new(rule, format_args!("{} cannot be removed: {why}", Quoted(&member)));
    let others = || site.nodes.iter().filter(|other| other.metadata.name != node.metadata.name);
    let open = Stored::new(cluster, others().filter(|other| other.node_id().is_some())).activities();
    let start = Start::of_member(Kind::Removal, &member, removal::acknowledged(node).is_some());
    start.may_be_requested(&open).map_err(|why| refuse(Rule::V31, &why))?;
    let Some(leaving) = holder(cluster, node) else { return Ok(()) };
    let rest: Vec<fit::Holder> = others().filter_map(|other| holder(cluster, other)).collect();
    removal::check_federation(cluster, !rest.is_empty()).map_err(|why| refuse(Rule::V30, &why))?;
    // Only the operator sees the disks of the other sites.
    if removal::federation(cluster).is_some() {
        return Ok(());
    }
    let min_zones = cluster.member_removal().and_then(|record| record.min_zones);
    let locations = crate::storage::placement::Locations::of(others());
    fit::check(fit::factor(cluster), min_zones, &leaving, &rest, &locations)
        .map_err(|why| refuse(Rule::V30, &why))
}

/// The storage role of a GarageNode, as its status shows it.
fn holder(cluster: &GarageCluster, node: &GarageNode) -> Option<fit::Holder> {
    let status = node.status.as_ref().filter(|status| status.in_layout)?;
    let disk = |id: NodeId| {
        let partition = status.data_partition.as_ref()?;
        let (available, total) = (partition.available.as_ref()?, partition.total.as_ref()?);
        Some(fit::Disk::of(cluster, id, available.bytes().ok()?, total.bytes().ok()?))
    };
    Some(fit::Holder {
        name: Quoted(&node.member()?.to_string()).to_string(),
        zone: status.zone.clone().unwrap_or_else(|| node.spec.zone.clone()),
        capacity: node.spec.capacity.as_ref().and_then(|capacity| capacity.bytes().ok()).unwrap_or(1),
        disk: node.node_id().and_then(disk),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::names::label::AUTO_NODE_SLOT;

    #[test]
    fn a_federated_site_can_drop_any_number_of_members_without_a_role() {
        let cluster = json!({
            "metadata": {"name": "store"}, "status": {"memberRemoval": {"acceptsRequests": true}},
            "spec": {"storage": {"replicas": 3}, "layoutManagement": {"siteRole": "Follower"}},
        });
        for (roles, refusal) in [(1, None), (2, Some(Rule::V30)), (3, Some(Rule::V31))] {
            let node = |ordinal: usize| {
                let name = format!("store-storage-{ordinal}");
                let node = json!({
                    "metadata": {"name": name, "labels": {AUTO_NODE_SLOT: name}}, "spec": {"clusterRef": {"name": "store"}, "zone": "west"},
                    "status": {"nodeId": format!("{:064}", ordinal + 1), "inLayout": ordinal < roles},
                });
                serde_json::from_value(node).unwrap()
            };
            let cluster = serde_json::from_value(cluster.clone()).unwrap();
            let site = Fact::Known(Some(StoredSite { cluster, nodes: (0..3).map(node).collect() }));
            let verdict = of_replicas(1, false, &Lookup { site, ..Lookup::default() });
            assert_eq!(verdict.err().map(|it| it.rule), refusal, "{roles} members have a role");
        }
    }
}
