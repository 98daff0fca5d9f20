//! Which storage roles are this site's own, and whether other sites share the layout.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;

use super::garage::{Layout, Role};

/// The prefix of the tag that holds a cluster's UID.
const UID_TAG: &str = holdfast_crds::names::tag::CLUSTER_UID;

/// The Kubernetes inputs that determine locality.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Site<'a> {
    /// The GarageCluster's name.
    pub name: &'a str,
    /// Its namespace.
    pub namespace: &'a str,
    /// Its UID.
    pub uid: &'a str,
    /// `spec.remoteClusters` is not empty.
    pub has_remote_clusters: bool,
    /// The cluster's GarageNodes. This is deliberately not optional: an unreadable list must not be treated as an empty one.
    pub garage_nodes: &'a [Member],
}

/// One GarageNode of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Member {
    /// `status.nodeId` and `spec.nodeId`, those that are set and can be read.
    pub ids: BTreeSet<NodeId>,
    /// `spec.external` is set.
    pub external: bool,
    /// `spec.gateway` is true.
    pub gateway: bool,
}

/// The storage roles of the layout by where they live.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Locality {
    /// Whether other sites share the layout.
    pub federated: bool,
    /// Storage nodes of this site: the only ones that are ever repaired.
    pub local: BTreeSet<NodeId>,
    /// All other storage nodes: of other sites, or external ones of this cluster.
    pub remote: BTreeSet<NodeId>,
}

impl Locality {
    /// All storage nodes.
    pub(crate) fn all(&self) -> BTreeSet<NodeId> {
        self.local.union(&self.remote).copied().collect()
    }
}

/// Classifies the storage roles of a layout as local or remote (P4).
pub(crate) fn locality(layout: &Layout, site: &Site<'_>) -> Locality {
    let members: BTreeMap<NodeId, &Member> =
        site.garage_nodes.iter().flat_map(|m| m.ids.iter().map(move |&id| (id, m))).collect();
    // An ID that two GarageNodes claim, one of them external, is not ours to repair.
    let external: BTreeSet<NodeId> =
        site.garage_nodes.iter().filter(|m| m.external).flat_map(|m| m.ids.iter().copied()).collect();
    let own =
        |id: &NodeId| members.get(id).is_some_and(|m| !m.external && !m.gateway) && !external.contains(id);

    let storage: Vec<(NodeId, &Role)> =
        layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(&id, role)| (id, role)).collect();
    // A role with another UID is another site's, unless a member here has that UID too: then this GarageCluster was created again
    // (N121).
    let name_tag = format!("{}{}/{}", holdfast_crds::names::tag::CLUSTER, site.name, site.namespace);
    let of_members = storage.iter().filter(|(id, role)| own(id) && role.tags.contains(&name_tag));
    let own_uids: BTreeSet<&str> = of_members.flat_map(|(_, role)| uids(role)).chain([site.uid]).collect();
    let federated = site.has_remote_clusters
        || storage.iter().any(|(id, role)| uids(role).any(|uid| !own_uids.contains(uid)) && !own(id));

    let (local, remote) =
        storage.iter().map(|&(id, role)| (id, role)).partition::<Vec<_>, _>(|(id, role)| {
            if federated {
                own(id)
            } else if external.contains(id) {
                false
            } else if uids(role).next().is_some() {
                uids(role).any(|uid| own_uids.contains(uid)) || own(id)
            } else {
                role.tags.contains(&name_tag)
            }
        });
    let ids = |roles: Vec<(NodeId, &Role)>| roles.into_iter().map(|(id, _)| id).collect();
    Locality { federated, local: ids(local), remote: ids(remote) }
}

/// F7: whether a storage node that a GarageCluster has tagged is up, although it is none of this site's. Its tags may be copied from this
/// site.
pub(crate) fn runs_elsewhere(core: &super::Core, is_here: impl Fn(&NodeId) -> bool) -> bool {
    core.layout.roles.iter().any(|(id, role)| {
        role.is_storage()
            && role.tags.iter().any(|tag| tag.starts_with(holdfast_crds::names::tag::CLUSTER))
            && core.nodes.get(id).is_some_and(|node| node.is_up)
            && !is_here(id)
    })
}

/// Locality without Kubernetes: a node is local if it can be queried at its own address (P30).
pub(crate) fn among(layout: &Layout, asked: &BTreeSet<NodeId>) -> Locality {
    let storage = layout.roles.iter().filter(|(_, role)| role.is_storage()).map(|(id, _)| *id);
    let (local, remote) = storage.partition(|id| asked.contains(id));
    Locality { federated: false, local, remote }
}

fn uids(role: &Role) -> impl Iterator<Item = &str> {
    role.tags.iter().filter_map(|tag| tag.strip_prefix(UID_TAG))
}

#[cfg(test)]
mod tests;
