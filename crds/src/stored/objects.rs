//! What earlier releases have left outside of the status.

use std::collections::BTreeMap;

use kube::core::ObjectMeta;

use crate::names::label;
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;

/// How the name of the Pod that works on a member's disks ended, up to `83591cee`.
pub const HELPER_POD_SUFFIX: &str = "metadata-edit";

/// The source of each credential, if `static-credentials-sources` is the list that `b74730e` and `85d7f61` wrote. Later releases
/// write a JSON object.
pub fn listed_credential_sources(annotation: &str) -> Option<BTreeMap<&str, &str>> {
    (!annotation.starts_with('{'))
        .then(|| annotation.split(',').filter_map(|entry| entry.split_once('=')).collect())
}

/// The objects that show which members a site has run. Those of gateways are left out.
#[derive(Debug, Clone, Default)]
pub struct Workloads<'a> {
    /// Its GarageNodes.
    pub garage_nodes: Vec<&'a GarageNode>,
    /// Its PersistentVolumeClaims.
    pub claims: Vec<&'a ObjectMeta>,
    /// Whether it has a StatefulSet.
    pub has_stateful_set: bool,
    /// Whether it has a DaemonSet.
    pub has_daemon_set: bool,
    /// The Kubernetes Nodes.
    pub nodes: Vec<&'a ObjectMeta>,
}

impl Workloads<'_> {
    /// N62: whether the site has run pools, and never a member on claims. `b74730e` and `85d7f61` ignored `spec.storage.replicas`,
    /// and wrote no `status.runsClaimMembers`.
    pub fn are_only_of_pools(&self, cluster: &GarageCluster) -> bool {
        let members = || self.garage_nodes.iter().filter_map(|node| node.member());
        let ran_claims = self.claims.iter().any(|it| has(it.labels.as_ref(), label::NODE))
            || self.has_stateful_set && members().any(|member| member.garage_node().is_some());
        // The HostPath claims on the Nodes outlive a GarageCluster that is deleted and applied again.
        let id = cluster.id();
        let pools = cluster.spec.node_local_pools().iter();
        let mut claims = pools.filter_map(|pool| Some(id.as_ref()?.host_path_claim_annotation(&pool.name)));
        let ran_pools = self.has_daemon_set
            || self.garage_nodes.iter().any(|node| node.pool_member().is_some())
            || claims.any(|claim| self.nodes.iter().any(|node| has(node.annotations.as_ref(), &claim)));
        ran_pools && !ran_claims
    }
}

fn has(entries: Option<&BTreeMap<String, String>>, key: &str) -> bool {
    entries.is_some_and(|entries| entries.contains_key(key))
}
