//! How a removal ends: the member is stopped and its records are removed, or the request is withdrawn (D9, D10).

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::removal::{Removal, RemovalPhase as Phase};
use holdfast_crds::reports::conditions::RemovalReason as Reason;

use super::preconditions::{change, roles_are_owned};
use super::{Condition, Facts, RemovalStep, Waits, enter, handover, heir, is_lost};
use crate::act::is_exactly_staged;
use crate::observe::Core;
use crate::site::runtime::layout::unsettled;

/// D10: what a request that is gone leads to; `None` if the removal continues without it.
pub(super) fn withdraw(facts: &Facts<'_>, removal: &Removal) -> Option<RemovalStep> {
    // Garage cannot revert one client's change alone, so a staged one is applied before the role is given back.
    let is_staged = || {
        let (Ok(core), Some(id)) = (&facts.garage.core, removal.node_id) else { return false };
        facts.has_role(core, id)
            && change(facts, core, id).is_ok_and(|it| is_exactly_staged(&core.layout, &it))
    };
    match removal.phase {
        Phase::Waiting => Some(RemovalStep { removal: None, condition: None, actions: Vec::new() }),
        Phase::Applying if is_staged() => None,
        Phase::Cleaning => None,
        _ => {
            let removal = enter(removal, Phase::Withdrawn, facts.now);
            Some(RemovalStep {
                condition: Some(withdrawn(&removal)),
                removal: Some(removal),
                actions: Vec::new(),
            })
        }
    }
}

pub(super) fn withdrawn(removal: &Removal) -> Condition {
    let message = format!(
        "keep the disk of {}: its removal was withdrawn. It gets its role back when it is up and the layout has settled",
        removal.member
    );
    Condition::no(Reason::Withdrawn, message)
}

/// D14: the GarageNode was deleted while its member had no role.
pub(super) fn abandoned(removal: &Removal) -> Condition {
    let message = format!(
        "keep the disk of {}: GarageNode {} was deleted before the removal ended, and the disk may have the only copy of some \
         data. Recreate it without the annotation drain. If the disk is lost, request a proof",
        removal.member, removal.garage_node
    );
    Condition::no(Reason::Stalled, message)
}

/// The operator does not fight another client over the layout. A member that is being stopped runs again.
pub(super) fn has_a_role_again(facts: &Facts<'_>, removal: &Removal, id: NodeId) -> RemovalStep {
    let mut next = removal.clone();
    if matches!(removal.phase, Phase::Moving | Phase::Verifying | Phase::Stopping) {
        next = Removal { emptied_at: None, proof_after: None, ..enter(removal, Phase::Settling, facts.now) };
    }
    let why = format!(
        "another client gave its identity ({}) a role again; remove that role, or withdraw the request",
        id.short()
    );
    RemovalStep::keep(&next, Reason::Stalled, &why)
}

/// A member that never recorded an identity never got a role from the operator, and has nothing to hand over.
pub(super) fn without_identity(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
) -> Result<RemovalStep, Waits> {
    facts.idle.clone().map_err(|why| (Reason::WaitingForOtherOperation, why))?;
    roles_are_owned(facts, core, None).map_err(|why| (Reason::Refused, why))?;
    if let Some(why) = unsettled(core) {
        return Err((Reason::WaitingForLayout, why));
    }
    // D16: the Writer may be about to give it a role.
    if facts.is_federated() && facts.now.seconds_since(removal.since) < facts.timings.leaves {
        let until = removal.since.plus_seconds(facts.timings.leaves);
        return Err((
            Reason::WaitingForLayout,
            format!("the other sites have until {until} to learn of the request"),
        ));
    }
    Ok(RemovalStep::keep(
        &enter(removal, Phase::Stopping, facts.now),
        Reason::Stopping,
        "it is being stopped",
    ))
}

fn is_redundant(facts: &Facts<'_>, core: &Core, removal: &Removal) -> Result<(), Waits> {
    roles_are_owned(facts, core, removal.node_id).map_err(|why| (Reason::Stalled, why))?;
    removal.node_id.map_or(Ok(()), |_| handover::proven(facts, core, removal))
}

pub(super) fn stop(facts: &Facts<'_>, core: &Core, removal: &Removal) -> Result<RemovalStep, Waits> {
    let gateway = removal.node_id.filter(|_| facts.heir.is_some());
    match is_redundant(facts, core, removal) {
        // A6: its request can no longer be withdrawn, so it must not wait in a phase that bars the repair of another member.
        Err(_) if gateway.is_some() && facts.member.stop.is_empty() => {}
        Err((reason, why)) if facts.heir.is_some() => {
            let back = if gateway.is_some() { Phase::Verifying } else { Phase::Waiting };
            return Ok(RemovalStep::keep(&enter(removal, back, facts.now), reason, &why));
        }
        result => result?,
    }
    if !facts.member.stop.is_empty() {
        return Ok(RemovalStep::keep(removal, Reason::Stopping, "it is being stopped")
            .with(facts.member.stop.clone()));
    }
    // No kubelet confirms the end of a Pod on a dead machine.
    if removal.node_id.is_none_or(|id| is_lost(facts, core, removal, id) != Ok(true)) {
        facts.member.stopped.clone().map_err(|why| (Reason::Stopping, why))?;
    }
    // An obstacle is reported, and waited for, in the next phase.
    if let Some(Ok(Some(step))) = gateway.map(|id| heir::drop_gateway(facts, core, removal, id)) {
        return Ok(step);
    }
    Ok(RemovalStep::keep(
        &enter(removal, Phase::Cleaning, facts.now),
        Reason::Cleaning,
        "its records are being removed",
    ))
}

pub(super) fn clean(facts: &Facts<'_>, core: &Core, removal: &Removal) -> Result<RemovalStep, Waits> {
    if let Some(id) = removal.node_id.filter(|_| facts.heir.is_some())
        && let Some(step) = heir::drop_gateway(facts, core, removal, id)?
    {
        return Ok(step);
    }
    is_redundant(facts, core, removal)?;
    let cleanup = facts.member.cleanup.clone().map_err(|why| (Reason::Cleaning, why))?;
    if !cleanup.is_empty() {
        return Ok(
            RemovalStep::keep(removal, Reason::Cleaning, "its records are being removed").with(cleanup)
        );
    }
    let removal = enter(removal, Phase::Removed, facts.now);
    Ok(RemovalStep { condition: Some(removed(&removal)), removal: Some(removal), actions: Vec::new() })
}

pub(super) fn removed(removal: &Removal) -> Condition {
    let member = &removal.member;
    let message = match removal.node_id {
        Some(_) => format!(
            "{member} was removed at {}, and its disk is free: a proof found all data on the remaining nodes",
            removal.since
        ),
        None => format!(
            "{member} was removed at {}. No role is on record for it, so its disk was kept and not examined",
            removal.since
        ),
    };
    Condition::yes(Reason::Removed, message)
}
