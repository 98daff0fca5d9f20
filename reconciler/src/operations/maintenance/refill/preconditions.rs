//! The preconditions of a replacement, each with its own reason, in the order in which an administrator can fix them.

use std::collections::BTreeSet;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::tag;
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::reports::status::Replacement;

use super::{Facts, Successor, Waits};
use crate::act::is_exactly_staged;
use crate::backend;
use crate::observe::{Core, GarageView, Role, StagedChange, evaluate};
use crate::site::runtime::layout::unsettled;

/// How to settle a layout that has both identities while the old one is dead.
pub(super) const BOTH: &str = "it cannot settle automatically while the old identity is down: see 'Both identities are in the \
     layout' in the manual";

/// A node's tables count as synced when a write quorum of each live version has them. With factor 2, that quorum includes the
/// dead node, and only an administrator may tell Garage to continue without it.
const WITH_TWO: &str = ", and with replication.factor 2 this does not resolve automatically: see 'With two members' in the manual";

/// Everything holds.
pub(super) struct PlannedSwap {
    /// The new identity.
    pub(super) new: NodeId,
    /// The version that the decision rests on.
    pub(super) base: LayoutVersion,
    /// What is to be staged: the new identity with the old one's role, and the removal of the old one.
    pub(super) changes: Vec<StagedChange>,
}

/// R2: the two changes of the layout version. The `rpc-address:` tag belongs to the dead Pod, so it is dropped or replaced.
pub(super) fn changes(old: NodeId, role: &Role, new: NodeId, rpc_tag: Option<&str>) -> Vec<StagedChange> {
    let mut role = role.clone();
    role.tags.retain(|have| !have.starts_with(tag::RPC_ADDRESS));
    role.tags.extend(rpc_tag.map(str::to_owned));
    vec![StagedChange { id: new, role: Some(role) }, StagedChange { id: old, role: None }]
}

/// R12: a successor gets the zone and tags of its own Node, which would otherwise need a second version.
fn taken_over(old: NodeId, successor: &Successor, new: NodeId) -> Vec<StagedChange> {
    vec![StagedChange { id: new, role: Some(successor.role.clone()) }, StagedChange { id: old, role: None }]
}

/// R1. With `intent` the replacement has begun: the process must be the recorded one, and admission is not asked again, since it refuses
/// changes during a replacement.
pub(super) fn check(
    facts: &Facts<'_>,
    old: NodeId,
    intent: Option<&Replacement>,
) -> Result<PlannedSwap, Waits> {
    if intent.is_none() {
        facts.allowed.clone().map_err(|why| (Reason::Refused, why))?;
    }
    facts.free.clone().map_err(|why| (Reason::WaitingForOtherOperation, why))?;
    let core = match &facts.garage.core {
        Ok(core) => core,
        Err(why) => {
            return Err((Reason::WaitingForQuorum, why.describe()));
        }
    };
    if let Some(Err(why)) = &facts.successor {
        return Err(why.clone());
    }
    let role = old_role(facts, core, old, intent)?;
    let new = new_process(facts, core, old, intent)?;
    if core.layout.roles.contains_key(&new) {
        return Err((
            Reason::BothIdentitiesInLayout,
            format!(
                "another client changed the layout, which now contains both the old identity ({}) and the \
                 new one ({}); {BOTH}",
                old.short(),
                new.short()
            ),
        ));
    }
    let lost = BTreeSet::from([old]);
    counts(core, facts.factor, &lost)?;
    evaluate::gateways_are_up(core).map_err(|why| (Reason::WaitingForQuorum, why))?;
    quorum(facts.garage, core, &lost, if facts.factor == 2 { WITH_TWO } else { "" })?;
    // Only the replacement settles a version that the dead identity holds up.
    if let Some(why) = unsettled(core).filter(|_| !evaluate::is_held_up_by(core, old)) {
        return Err((Reason::WaitingForLayout, why));
    }
    let changes = match facts.taken_over_by() {
        Some(successor) => taken_over(old, successor, new),
        None => changes(old, role, new, facts.rpc_tag.as_deref()),
    };
    staging(core, &changes)?;
    peers(facts.garage, core, &lost, new)?;
    if let Some(other) = &facts.used_by {
        return Err((
            Reason::IdentityInUse,
            format!("the new identity ({}) belongs to GarageNode {other} (was a disk copied?)", new.short()),
        ));
    }
    let role = facts.taken_over_by().map_or(role, |successor| &successor.role);
    check_free_space(core, new, role, old_disk(facts, core, old))?;
    Ok(PlannedSwap { new, base: core.layout.version, changes })
}

/// F18: what a federation adds before a replacement begins.
pub(super) fn federation(garage: &GarageView) -> Result<(), Waits> {
    let sites = &garage.other_sites;
    let writer = sites.lacks_writer.clone().map(|why| (Reason::WaitingForLayout, why));
    writer.or_else(|| Some((Reason::WaitingForTurn, sites.lacks_turn.clone()?))).map_or(Ok(()), Err)
}

/// R11: the swap is in the layout without a record, because the answer and the record were lost, or an administrator applied it.
/// The remaining steps are the same.
pub(super) fn applied_already(facts: &Facts<'_>, old: NodeId) -> Option<Replacement> {
    if facts.allowed.is_err() || facts.free.is_err() || facts.used_by.is_some() {
        return None;
    }
    let core = facts.garage.core.as_ref().ok()?;
    let new = facts.process.as_ref().ok()?.id;
    // A manually assigned role may lack the tags, which the operator adds later. The process is known to be the member's.
    let role = core.layout.roles.get(&new).filter(|role| role.is_storage() && !is_of_another(facts, role))?;
    if new == old || core.layout.roles.contains_key(&old) || role.capacity.is_none() {
        return None;
    }
    Some(swapped(old, new, Some(core.layout.version)))
}

/// Neither identity has a role, because the old one was drained or removed externally. Only the records are changed, and the new
/// identity joins like any new member.
pub(super) fn records_only(facts: &Facts<'_>, old: NodeId) -> Option<Replacement> {
    if facts.allowed.is_err() || facts.free.is_err() || facts.used_by.is_some() {
        return None;
    }
    let core = facts.garage.core.as_ref().ok()?;
    let new = facts.process.as_ref().ok()?.id;
    let has_role = |id| core.layout.roles.contains_key(&id);
    // Another client may have given the role to a storage node that is down now.
    let is_over = evaluate::settled(core).is_ok()
        && evaluate::storage_nodes(core).next().is_some()
        && evaluate::storage_nodes(core).all(|id| evaluate::is_up(core, id));
    let alone =
        new != old && !has_role(old) && !has_role(new) && !evaluate::is_seen_up(facts.garage, core, old);
    (alone && is_over).then(|| swapped(old, new, None))
}

/// During a replacement, the old disk returned with its role and the new one is gone. The reverse replacement settles the layout
/// and restores the pins.
pub(super) fn reverted(facts: &Facts<'_>, core: &Core, intent: &Replacement) -> Option<Replacement> {
    let (old, new) = (intent.old_node_id, intent.new_node_id?);
    let is_back = core.layout.roles.contains_key(&old) && !core.layout.roles.contains_key(&new);
    let runs = facts.process.as_ref().is_ok_and(|process| process.id == old);
    (is_back && runs).then(|| swapped(new, old, Some(core.layout.version)))
}

pub(super) const fn swapped(old: NodeId, new: NodeId, layout_version: Option<LayoutVersion>) -> Replacement {
    Replacement {
        old_node_id: old,
        new_node_id: Some(new),
        base_layout_version: None,
        layout_version,
        skipped_at: None,
        completed_at: None,
    }
}

fn is_of_another(facts: &Facts<'_>, role: &Role) -> bool {
    let is_tagged = |prefix: &str| role.tags.iter().any(|have| have.starts_with(prefix));
    let successor = facts.taken_over_by().map(|successor| &successor.pair);
    (is_tagged(tag::NODE_LOCAL_POOL) || is_tagged(tag::KUBERNETES_NODE))
        && ![Some(&facts.pair), successor]
            .into_iter()
            .flatten()
            .any(|member| backend::of(member).may_own(role))
}

/// What an administrator must do about the operator's obsolete staged changes before it plans again.
fn revert(core: &Core) -> &'static str {
    if core.layout.staged.is_empty() {
        return "";
    }
    "; revert the staged layout changes (garage layout revert --yes), and the operator plans the \
     replacement again"
}

/// Checks that the old identity has the member's role, and that no node sees it up.
fn old_role<'a>(
    facts: &Facts<'_>,
    core: &'a Core,
    old: NodeId,
    intent: Option<&Replacement>,
) -> Result<&'a Role, Waits> {
    let lacks = |what: String| Err((Reason::WaitingForOldIdentity, what));
    let Some(role) = core.layout.roles.get(&old).filter(|role| role.is_storage()) else {
        return lacks(format!("the old identity ({}) has no storage role in the layout", old.short()));
    };
    if !backend::of(&facts.pair).may_own(role) {
        return lacks(format!(
            "the role of the old identity ({}) is not tagged as belonging to {}",
            old.short(),
            facts.pair
        ));
    }
    if evaluate::is_seen_up(facts.garage, core, old) {
        return lacks(format!(
            "the old identity ({}) is still seen as up, and a running member is not replaced{}",
            old.short(),
            if intent.is_some() { revert(core) } else { "" },
        ));
    }
    Ok(role)
}

fn new_process(
    facts: &Facts<'_>,
    core: &Core,
    old: NodeId,
    intent: Option<&Replacement>,
) -> Result<NodeId, Waits> {
    let lacks = |what: String| Err((Reason::WaitingForNewProcess, what));
    let process = match &facts.process {
        Ok(process) => process,
        Err(why) => return lacks(why.clone()),
    };
    if process.id == old {
        return lacks(format!(
            "the process of {} still reports the old identity ({}): its disk was not replaced, so there is \
             nothing to do",
            facts.pair,
            old.short()
        ));
    }
    match intent.and_then(|intent| intent.new_node_id) {
        Some(recorded) if recorded != process.id => lacks(format!(
            "the process of {} now reports an identity ({}) that differs from the recorded new one ({}){}",
            facts.pair,
            process.id.short(),
            recorded.short(),
            revert(core),
        )),
        _ => Ok(process.id),
    }
}

/// At least `factor` storage roles, and all of them but the lost ones up.
pub(super) fn counts(core: &Core, factor: usize, lost: &BTreeSet<NodeId>) -> Result<(), Waits> {
    let storage: BTreeSet<NodeId> = evaluate::storage_nodes(core).collect();
    if storage.len() < factor {
        return Err((
            Reason::WaitingForLayoutRoles,
            format!(
                "the layout has {} storage roles and replication.factor is {}; set the factor to the value \
                 that Garage runs with",
                storage.len(),
                factor
            ),
        ));
    }
    if let Some(down) = storage.difference(lost).find(|id| !evaluate::is_up(core, **id)) {
        return Err((Reason::WaitingForQuorum, format!("storage node {} is down too", down.short())));
    }
    let up = usize::try_from(core.health.storage_nodes_up).unwrap_or(usize::MAX);
    let needed = storage.difference(lost).count();
    if up != needed {
        return Err((
            Reason::WaitingForQuorum,
            format!("Garage counts {up} storage nodes up, and {needed} are needed"),
        ));
    }
    Ok(())
}

/// Every living storage node sees every other, and every partition has its quorum in each of their views. `way` ends the message if not.
pub(super) fn quorum(
    garage: &GarageView,
    core: &Core,
    lost: &BTreeSet<NodeId>,
    way: &str,
) -> Result<(), Waits> {
    let living: BTreeSet<NodeId> = evaluate::storage_nodes(core).filter(|id| !lost.contains(id)).collect();
    let lacks = |what: String| Err((Reason::WaitingForQuorum, what));
    let views = garage.peer_views.as_ref();
    garage.other_sites.vouch_for(&core.nodes, &living).or_else(lacks)?;
    if let Some(missed) =
        evaluate::peers_missed(views, garage.viewers(living.iter().copied()), &living).first()
    {
        return lacks(missed.to_string());
    }
    let own = views.iter().flat_map(|views| living.iter().filter_map(|id| views.get(id)?.as_ref().ok()));
    let short = own
        .map(|view| &view.health)
        .chain([&core.health])
        .find(|health| health.partitions == 0 || health.partitions_quorum != health.partitions);
    short.map_or(Ok(()), |health| {
        lacks(format!(
            "only {} of {} partitions have their quorum{way}",
            health.partitions_quorum, health.partitions
        ))
    })
}

/// Staging is empty, or exactly ours.
pub(super) fn staging(core: &Core, ours: &[StagedChange]) -> Result<(), Waits> {
    let layout = &core.layout;
    if (layout.staged.is_empty() && layout.staged_parameters.is_none()) || is_exactly_staged(layout, ours) {
        return Ok(());
    }
    let told: Vec<String> = layout
        .staged
        .iter()
        .map(|change| match &change.role {
            Some(_) => format!("a role for {}", change.id.short()),
            None => format!("the removal of {}", change.id.short()),
        })
        .chain(layout.staged_parameters.is_some().then(|| "layout parameters".to_owned()))
        .collect();
    Err((
        Reason::ForeignStagedChanges,
        format!(
            "another client has staged changes ({}); revert them, because they may never settle if they \
             are applied while a node is down",
            told.join(", ")
        ),
    ))
}

/// Every living storage node sees the new identity up.
pub(super) fn peers(
    garage: &GarageView,
    core: &Core,
    lost: &BTreeSet<NodeId>,
    new: NodeId,
) -> Result<(), Waits> {
    let lacks = |what: String| Err((Reason::WaitingForPeers, what));
    if !evaluate::is_up(core, new) {
        return lacks(format!("its peers do not see the new node {} up", new.short()));
    }
    let living = evaluate::storage_nodes(core).filter(|id| !lost.contains(id));
    let missed =
        evaluate::peers_missed(garage.peer_views.as_ref(), garage.viewers(living), &BTreeSet::from([new]));
    missed.first().map_or(Ok(()), |missed| lacks(missed.to_string()))
}

/// The last reported size of the old identity's data file system.
fn old_disk(facts: &Facts<'_>, core: &Core, old: NodeId) -> Option<u64> {
    let told = core.nodes.get(&old).and_then(|state| state.data_partition);
    told.map(|partition| partition.total).filter(|total| *total > 0).or(facts.old_disk)
}

/// Checks that the new disks exist, and that the data disk is not clearly smaller than both the old one and the role's capacity.
/// The smaller of the two counts, because a capacity may exceed the real disk.
pub(super) fn check_free_space(
    core: &Core,
    new: NodeId,
    role: &Role,
    before: Option<u64>,
) -> Result<(), Waits> {
    let lacks = |what: String| Err((Reason::WaitingForRoom, what));
    let Some(state) = core.nodes.get(&new) else {
        return lacks(format!("the new node {} reports nothing about its disks", new.short()));
    };
    match evaluate::room(state) {
        evaluate::Room::Enough => {}
        evaluate::Room::None(disk) => {
            return lacks(format!("the new node {} has no free space in its {disk}", new.short()));
        }
        evaluate::Room::Unknown(disk) => {
            return lacks(format!(
                "the new node {} does not report the free space in its {disk}",
                new.short()
            ));
        }
    }
    let total = state.data_partition.map_or(0, |partition| partition.total);
    let promised = role.capacity.unwrap_or(0);
    let wanted = before.map_or(promised, |before| before.min(promised));
    if evaluate::is_clearly_smaller(total, wanted) {
        return lacks(format!(
            "the new data disk has {total} bytes, but about {wanted} are expected: is the correct disk \
             mounted?"
        ));
    }
    Ok(())
}
