//! F23: the preconditions of a replacement, for all nodes of a lost site at once. Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;

use super::{Waits, preconditions};
use crate::observe::{Core, GarageView, StagedChange, evaluate};
use crate::site::runtime::layout::unsettled;

/// Checks one layout version that takes the roles of the `lost` nodes, and gives roles to new ones.
pub(crate) fn check(
    garage: &GarageView,
    core: &Core,
    factor: usize,
    lost: &BTreeSet<NodeId>,
    changes: &[StagedChange],
) -> Result<(), Waits> {
    preconditions::counts(core, factor, lost)?;
    if let Some(id) = core.layout.roles.keys().find(|id| !lost.contains(id) && !evaluate::is_up(core, **id)) {
        return Err((
            Reason::WaitingForQuorum,
            format!("gateway {id} is down too; start it, or name it if it is lost"),
        ));
    }
    preconditions::quorum(garage, core, lost, ", and a site cannot be replaced without one")?;
    // Only the replacement settles a version that the lost nodes hold up.
    let is_held_up = core
        .history
        .trackers
        .iter()
        .flatten()
        .any(|(id, it)| lost.contains(id) && it.sync_ack < core.layout.version)
        && core.status_layout_version == core.layout.version;
    if let Some(why) = unsettled(core).filter(|_| !is_held_up) {
        return Err((Reason::WaitingForLayout, why));
    }
    preconditions::staging(core, changes)?;
    evaluate::gateway_zones_fit(core, changes, factor).map_err(|why| (Reason::WaitingForLayout, why))?;
    let disks = lost.iter().filter_map(|id| core.nodes.get(id)?.data_partition);
    let smallest = disks.map(|it| it.total).filter(|total| *total > 0).min();
    for (id, role) in changes.iter().filter_map(|it| Some((it.id, it.role.as_ref()?))) {
        preconditions::peers(garage, core, lost, id)?;
        preconditions::check_free_space(core, id, role, smallest)?;
    }
    Ok(())
}
