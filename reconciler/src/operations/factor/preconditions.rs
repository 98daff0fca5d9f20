//! X2: what must hold before any member is stopped. It is checked in every reconcile until then.

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::factor::{FactorMember, FactorRequest, fit};
use holdfast_crds::operations::removal::fit::{Disk, Holder};
use holdfast_crds::storage::placement::Locations;

use super::facts::{Facts, Member};
use crate::observe::{Core, Role, evaluate};
use crate::operations::{conflicts, layout_change};
use crate::site::updates::upgrade;

/// Why the change does not begin.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Unmet {
    /// Only an administrator can change it.
    Refused(String),
    /// It may pass.
    Waiting(String),
}

/// The members of the new layout.
pub(super) fn check(
    facts: &Facts<'_>,
    members: &[Member],
    request: FactorRequest,
) -> Result<Vec<FactorMember>, Unmet> {
    let cluster = facts.cluster;
    fit::check_request(cluster, request, facts.running.unwrap_or_default()).map_err(Unmet::Refused)?;
    if !facts.has_own_image {
        return Err(Unmet::Refused(
            "an init container must set the old layout aside, and the operator does not know its own image; set the chart value \
             members.postponeLifecycle to true"
                .to_owned(),
        ));
    }
    if let Some(busy) = conflicts::unsupported_engine(cluster) {
        return Err(Unmet::Refused(format!("the site could not be proven, because {}", busy.what)));
    }
    facts.conflict.clone().map_or(Ok(()), Err).map_err(Unmet::Waiting)?;
    fit::check_idle(cluster, &facts.nodes).map_err(Unmet::Waiting)?;
    let running = all_running(facts, members).map_err(Unmet::Waiting)?;
    let core = facts.core().map_err(Unmet::Waiting)?;
    if let Some((id, _)) = core
        .layout
        .roles
        .iter()
        .find(|(id, role)| !role.is_storage() || running.iter().all(|it| it.1 != **id))
    {
        return Err(Unmet::Refused(format!(
            "node {} has a role, but is not a storage member that this operator runs, so it would keep the old factor and exit; stop it \
             and remove its role first",
            id.short()
        )));
    }
    is_steady(facts, core, &running).map_err(Unmet::Waiting)?;
    let planned = running.iter().map(|(member, id)| plan(facts, core, member, *id));
    let planned = planned.collect::<Result<Vec<_>, _>>()?;
    fit::check_members(request, fit::min_zones(cluster), &holders(&planned, |_| None))
        .map_err(Unmet::Refused)?;
    check_space(facts, core, request, members, &planned)?;
    Ok(planned)
}

/// Every member with its identity, once those that the spec adds run too.
pub(super) fn all_running<'m>(
    facts: &Facts<'_>,
    members: &'m [Member],
) -> Result<Vec<(&'m Member, NodeId)>, String> {
    let running =
        members.iter().map(|member| Ok((member, member.started()?))).collect::<Result<Vec<_>, String>>()?;
    let expected = fit::recorded_members(facts.cluster, &facts.nodes)?.len();
    if running.len() < expected || !facts.has_templates {
        return Err("the members do not match the spec yet; see NodeLocalPoolsReady".to_owned());
    }
    Ok(running)
}

fn is_steady(facts: &Facts<'_>, core: &Core, running: &[(&Member, NodeId)]) -> Result<(), String> {
    facts.layout().ok_or("the site has no layout yet")?;
    evaluate::settled(core).map_err(|why| evaluate::way_to_settle(core, &why))?;
    facts.check_connected(running)?;
    layout_change::check_at_rest(facts.garage.transit.as_ref()).map_err(|withheld| withheld.why)?;
    for (member, id) in running {
        if let Some(why) = &member.obstacle {
            return Err(why.clone());
        }
        if member.changes_version {
            return Err(format!(
                "{} has yet to restart with another Garage version; finish that upgrade first",
                member.name
            ));
        }
        if !facts.garage.sync_rpc_errors.contains_key(id) {
            return Err(format!(
                "the metrics page of {} cannot be read{}, and only that shows a failed table sync",
                member.name,
                facts.failed_reads.of_metrics_page(*id)
            ));
        }
    }
    Ok(())
}

/// A member keeps its role. One without a role gets that of its spec.
fn plan(facts: &Facts<'_>, core: &Core, member: &Member, id: NodeId) -> Result<FactorMember, Unmet> {
    if let Some(role) = core.layout.roles.get(&id) {
        return Ok(with_role(member.name.to_string(), id, role, false));
    }
    let name = &member.name;
    let database = facts.garage.databases.get(&id);
    let sizes =
        database.ok_or_else(|| Unmet::Waiting(format!("{name} has not reported its database")))?.sizes;
    if sizes.objects > 0 || sizes.block_refs > 0 || facts.cluster.has_retired(id) {
        return Err(Unmet::Refused(format!(
            "{name} has no role, but its disk was used before ({} objects) and could bring deleted objects back; give it empty disks, or \
             remove it",
            sizes.objects
        )));
    }
    Ok(with_role(
        member.name.to_string(),
        id,
        member.role.as_ref().map_err(|why| Unmet::Waiting(why.clone()))?,
        true,
    ))
}

pub(super) fn with_role(member: String, node_id: NodeId, role: &Role, is_new: bool) -> FactorMember {
    FactorMember {
        member,
        node_id,
        zone: role.zone.clone(),
        capacity: role.capacity.unwrap_or_default(),
        tags: role.tags.clone(),
        is_new,
        snapshot_at: None,
        rows: None,
        run: None,
    }
}

fn holders(planned: &[FactorMember], disk: impl Fn(&FactorMember) -> Option<Disk>) -> Vec<Holder> {
    let holder = |it: &FactorMember| Holder {
        name: it.member.clone(),
        zone: it.zone.clone(),
        capacity: it.capacity,
        disk: disk(it),
    };
    planned.iter().map(holder).collect()
}

fn check_space(
    facts: &Facts<'_>,
    core: &Core,
    request: FactorRequest,
    members: &[Member],
    planned: &[FactorMember],
) -> Result<(), Unmet> {
    let data = holders(planned, |member| {
        let disk = core.nodes.get(&member.node_id)?.data_partition?;
        let disk = Disk::of(facts.cluster, member.node_id, disk.available, disk.total);
        Some(Disk { stored: if member.is_new { 0 } else { disk.stored }, ..disk })
    });
    let metadata = holders(planned, |member| {
        let disk = core.nodes.get(&member.node_id)?.metadata_partition?;
        let rows = facts.garage.databases.get(&member.node_id).map(|database| database.sizes);
        let stored = if member.is_new { 0 } else { upgrade::largest_snapshot(disk, rows) };
        Some(Disk { stored, available: disk.available, total: disk.total })
    });
    for (kind, holders, device) in [("data", data, 1), ("metadata", metadata, 0)] {
        let mut locations = Locations::default();
        for (member, node) in members.iter().filter_map(|member| Some((member, member.node.as_ref()?))) {
            locations.insert(member.name.to_string(), node, member.disk_check.devices.map(|all| all[device]));
        }
        let unmet =
            if holders.iter().all(|holder| holder.disk.is_some()) { Unmet::Refused } else { Unmet::Waiting };
        fit::check_space(request, kind, &holders, &locations).map_err(unmet)?;
    }
    Ok(())
}
