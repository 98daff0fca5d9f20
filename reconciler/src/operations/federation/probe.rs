//! What the Admin API of an entry of `spec.remoteClusters` has answered.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::resources::spec::RemoteCluster;
use holdfast_crds::resources::v1beta2::GarageCluster;

use crate::garage::AdminUrl;
use crate::observe::{KubernetesView, Layout, NodeState};

/// The entries that describe other sites. All sites can share one list.
pub(crate) fn entries(cluster: &GarageCluster) -> impl Iterator<Item = &RemoteCluster> {
    cluster.spec.remote_clusters.iter().filter(|entry| Some(&entry.zone) != cluster.spec.zone.as_ref())
}

/// One entry, and its answer.
#[derive(Debug, Clone)]
pub(crate) struct Probe {
    pub(crate) entry: RemoteCluster,
    /// The error is a fixed phrase.
    pub(crate) answer: Result<Remote, String>,
}

/// What one node of another site knows.
#[derive(Debug, Clone)]
pub(crate) struct Remote {
    pub(crate) url: AdminUrl,
    pub(crate) nodes: BTreeMap<NodeId, NodeState>,
    pub(crate) layout: Layout,
    pub(crate) factor: Option<usize>,
}

impl Probe {
    pub(super) fn title(&self) -> String {
        format!("site {}", self.entry.zone)
    }

    /// The site's layout, if it has one.
    pub(super) fn layout(&self) -> Option<&Layout> {
        self.answer.as_ref().ok().map(|remote| &remote.layout).filter(|layout| !layout.roles.is_empty())
    }

    /// Whether one of these nodes has a role in that layout.
    pub(super) fn knows_any<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> bool {
        self.layout().is_some_and(|layout| nodes.into_iter().any(|id| layout.roles.contains_key(id)))
    }

    /// Whether a member of this site has a role there, so that its answers are about the same Garage cluster.
    pub(crate) fn is_of_our_federation(&self, view: &KubernetesView) -> bool {
        self.knows_any(&super::survey::recorded_identities(view))
    }
}
