//! What must hold before a member's role is removed (D3, D4). It is checked before the intent is written, and again in the
//! reconciliation that changes the layout.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::removal::Removal;
use holdfast_crds::operations::removal::fit::{self, Holder};
use holdfast_crds::reports::conditions::RemovalReason as Reason;
use holdfast_crds::text::units::count;

use super::heir::{self, Heir};
use super::{Check, Facts, Waits, is_lost};
use crate::act::is_exactly_staged;
use crate::observe::{Core, StagedChange, evaluate};
use crate::site::runtime::layout::unsettled;

pub(super) const STAGED_BY_ANOTHER: &str = "another client has staged layout changes; apply or revert them";

/// The changes of the layout version that takes the member's partitions.
pub(super) fn change(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<Vec<StagedChange>, Waits> {
    facts
        .heir
        .as_ref()
        .map_or_else(|| Ok(vec![StagedChange { id, role: None }]), |heir| heir.takes_over(core, id))
}

pub(super) fn check(facts: &Facts<'_>, core: &Core, removal: &Removal, id: NodeId) -> Result<(), Waits> {
    facts.allowed.clone().map_err(|why| (Reason::Refused, why))?;
    facts.idle.clone().map_err(|why| (Reason::WaitingForOtherOperation, why))?;
    // No member gets a role while this one is down, so waiting for that would never end.
    let is_up = evaluate::is_seen_up(facts.garage, core, id);
    let heir = facts.heir.as_ref().map(Heir::wanted).transpose()?.map(|(heir, _)| heir);
    let lacks_role = |other: &&NodeId| !core.layout.roles.contains_key(other) && Some(**other) != heir;
    if let Some(other) = facts.others.iter().filter(|_| is_up).find(lacks_role) {
        return Err((Reason::WaitingForLayout, format!("node {} has yet to get its role", other.short())));
    }
    roles_are_owned(facts, core, Some(id)).map_err(|why| (Reason::Refused, why))?;
    nodes_up(facts, core, id)?;
    if let Some(heir) = heir {
        if !evaluate::is_heard(facts.garage, core, heir, evaluate::SILENT_AFTER) {
            return Err((Reason::WaitingForNodes, format!("node {} is down", heir.short())));
        }
        is_lost(facts, core, removal, id)?;
        seen_by_the_rest(facts, core, heir, &BTreeSet::from([heir]))?;
    }
    rest_suffices(facts, core, id).map_err(|(reason, why)| {
        let note = if is_up {
            ""
        } else {
            ". A new member gets no role while this one is down: if it is lost, replace it instead"
        };
        (reason, format!("{why}{note}"))
    })?;
    let lost = is_lost(facts, core, removal, id)?;
    if !lost {
        can_hand_over(facts, core, id)?;
    }
    nothing_is_missing(facts, core, id)?;
    // A role that is already gone may have left a version that only this removal can settle.
    let is_kept_by_it = !facts.has_role(core, id) || lost && evaluate::is_held_up_by(core, id);
    if let Some(why) = unsettled(core).filter(|_| !is_kept_by_it) {
        return Err((Reason::WaitingForLayout, why));
    }
    if is_anything_staged(core) && !is_exactly_staged(&core.layout, &change(facts, core, id)?) {
        return Err((Reason::WaitingForLayout, STAGED_BY_ANOTHER.to_owned()));
    }
    Ok(())
}

/// Every other storage role belongs to another member. Otherwise this member's disk may serve a role under an identity that its
/// records do not show.
pub(super) fn roles_are_owned(facts: &Facts<'_>, core: &Core, own: Option<NodeId>) -> Check {
    if let Some(id) = own.filter(|id| facts.others.contains(id)) {
        return Err(format!(
            "another GarageNode records its identity ({}) too; see NodeLocalPoolsReady",
            id.short()
        ));
    }
    // A member that hands over to its successor is a gateway, but may still have data.
    let with_data = core.layout.roles.iter().filter(|(_, role)| role.is_storage() || role.is_handing_over());
    let is_owned = |id: &NodeId| {
        Some(*id) == own || facts.others.contains(id) || facts.garage.other_sites.nodes.contains(id)
    };
    let unowned = with_data.map(|(id, _)| *id).find(|id| !is_owned(id));
    unowned.map_or(Ok(()), |id| {
        Err(format!(
            "no other member records storage node {}, so it may run on this disk; see NodeLocalPoolsReady",
            id.short()
        ))
    })
}

pub(super) const fn is_anything_staged(core: &Core) -> bool {
    !core.layout.staged.is_empty() || core.layout.staged_parameters.is_some()
}

/// Every other node of every active version is up in the view of every remaining storage node. Gateways count, because no
/// version settles without them.
pub(super) fn nodes_up(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<(), Waits> {
    let tracked = core.history.trackers.iter().flat_map(|trackers| trackers.keys());
    let others: BTreeSet<NodeId> =
        core.layout.roles.keys().chain(tracked).copied().filter(|other| *other != id).collect();
    let is_there = |id: NodeId| {
        evaluate::is_up(core, id) && evaluate::is_heard(facts.garage, core, id, evaluate::SILENT_AFTER)
    };
    if let Some(down) = others.iter().find(|other| !is_there(**other)) {
        return Err((Reason::WaitingForNodes, format!("node {} is down", down.short())));
    }
    facts.garage.other_sites.vouch_for(&core.nodes, &others).map_err(|why| (Reason::WaitingForNodes, why))?;
    seen_by_the_rest(facts, core, id, &others)
}

fn seen_by_the_rest(
    facts: &Facts<'_>,
    core: &Core,
    id: NodeId,
    nodes: &BTreeSet<NodeId>,
) -> Result<(), Waits> {
    let viewers = facts.garage.viewers(evaluate::storage_nodes(core).filter(|other| *other != id));
    let missed = evaluate::peers_missed(facts.garage.peer_views.as_ref(), viewers, nodes);
    missed.first().map_or(Ok(()), |missed| Err((Reason::WaitingForNodes, missed.to_string())))
}

fn rest_suffices(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<(), Waits> {
    let heir = facts.heir.as_ref().map(Heir::wanted).transpose()?.filter(|(it, _)| !heir::stores(core, *it));
    let holder = |id: NodeId| {
        let has = core.layout.roles.get(&id);
        let role = heir.filter(|(heir, _)| *heir == id).map(|(_, role)| role).or(has)?;
        // Whatever is on the file system of a node that has no role yet is not the site's data.
        let disk =
            facts.disks.get(&id).map(|disk| fit::Disk { stored: has.map_or(0, |_| disk.stored), ..*disk });
        let name = format!("node {}", id.short());
        Some(Holder { name, zone: role.zone.clone(), capacity: role.capacity?, disk })
    };
    let Some(leaving) = holder(id) else { return Ok(()) };
    let rest: Vec<NodeId> = evaluate::storage_nodes(core)
        .filter(|other| *other != id)
        .chain(heir.map(|(heir, _)| heir))
        .collect();
    let holders: Vec<Holder> = rest.iter().copied().filter_map(holder).collect();
    let mut locations = holdfast_crds::storage::placement::Locations::default();
    for (id, node) in &facts.machines {
        locations.insert(format!("node {}", id.short()), node, None);
    }
    fit::check(facts.factor, facts.min_zones, &leaving, &holders, &locations)
        .map_err(|why| (Reason::Refused, why))?;
    evaluate::gateway_zones_fit(core, &change(facts, core, id)?, facts.factor)
        .map_err(|why| (Reason::Refused, why))?;
    for other in rest {
        if let Some(evaluate::Room::None(disk)) = core.nodes.get(&other).map(evaluate::room) {
            return Err((
                Reason::Refused,
                format!("node {} has no free space in its {disk}; free some", other.short()),
            ));
        }
    }
    Ok(())
}

fn can_hand_over(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<(), Waits> {
    if facts.suspects.contains(&id) || evaluate::database_fault(facts.garage, core, id).is_some() {
        let why = "its metadata database fails or may be lost, so it cannot hand over its data; repair it, or stop its machine and \
                   acknowledge the loss";
        return Err((Reason::Refused, why.to_owned()));
    }
    // Garage counts a machine without power as up for over a minute.
    if !evaluate::is_heard(facts.garage, core, id, evaluate::SILENT_AFTER) {
        return Err((
            Reason::WaitingForNodes,
            "it has stopped answering, and must run to hand over its data".to_owned(),
        ));
    }
    seen_by_the_rest(facts, core, id, &BTreeSet::from([id]))
}

/// The member's disk may have the last copy of what another node lacks.
fn nothing_is_missing(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<(), Waits> {
    for other in evaluate::storage_nodes(core).filter(|other| *other != id) {
        let lacks = |what: &str| Err((Reason::WaitingForNodes, format!("node {} {what}", other.short())));
        if facts.suspects.contains(&other) {
            return lacks("may have lost its metadata; see FullyReplicated");
        }
        match facts.garage.block_errors.get(&other) {
            Some(Ok(errors)) if errors.missing == 0 => {}
            Some(Ok(errors)) => return lacks(&format!("is missing {}", count(errors.missing, "block"))),
            _ => return lacks("does not report its block errors"),
        }
    }
    Ok(())
}
