//! N162: keeps the layout of a site with a single node, which has no peer to restore it from.

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::operations::removal;

use crate::observe::evaluate;
use crate::observe::{FailedReads, GarageView, KubernetesView};

/// The node whose layout is saved once more for each version, because whoever applied that may have hung up.
pub(crate) fn to_save(garage: &GarageView) -> Option<(NodeId, LayoutVersion)> {
    let core = garage.core.as_ref().ok()?;
    let id = *core.layout.roles.keys().next().filter(|_| core.layout.roles.len() == 1)?;
    // On a full disk, the attempt would empty the file.
    core.nodes
        .get(&id)?
        .metadata_partition
        .is_some_and(evaluate::has_room)
        .then_some((id, core.layout.version))
}

/// G73: whether the only node has synced the current version, and retires the older one only when its layout is saved.
pub(crate) fn awaits_save(garage: &GarageView) -> bool {
    let tracker = |(id, version): (NodeId, LayoutVersion)| {
        let tracker = garage.core.as_ref().ok()?.history.trackers.as_ref()?.get(&id)?;
        Some(tracker.sync >= version && tracker.sync_ack < version)
    };
    to_save(garage).and_then(tracker).unwrap_or(false)
}

/// Whether the only node that the layout had runs with its identity, but without a layout. The site then gets a first layout again.
pub(crate) fn is_lost(view: &KubernetesView, failed: &FailedReads) -> bool {
    let cluster = &view.cluster;
    let recorded =
        view.garage_nodes.iter().flat_map(|nodes| nodes.values()).filter_map(|node| node.node_id());
    let last_seen = cluster.status.as_ref().and_then(|status| status.health.as_ref());
    failed.without_layout.len() == 1
        && recorded.eq(failed.without_layout.iter().copied())
        && last_seen.is_some_and(|health| health.storage_nodes == Some(1))
        && removal::federation(cluster).is_none()
        && cluster.factor_change_under_way().is_none()
}
