//! The one guard that every new layout version passes, in the operator and in the standalone commands (T1, T4, T5). Pure.
//!
//! A node that has lost a partition deletes each of its blocks unless a current holder asks for it, and a holder asks only once it
//! has the reference (G75). A version that reassigns the partition meanwhile leaves nobody to ask.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;

use crate::act::{Action, RepairKind};
use crate::observe::transit::{Pending, Unfinished, assignment};
use crate::observe::{Core, Role, StagedChange, Transit, evaluate};

/// Why a version is not applied yet.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Withheld {
    /// What it waits for.
    pub(crate) why: String,
    /// The wait may not end without an administrator.
    pub(crate) is_stuck: bool,
    /// What shortens the wait. Perform these actions only after the status is stored.
    pub(crate) clears: Vec<Action>,
}

/// Stages `missing`, and applies the next version once exactly `staged` is staged.
///
/// Pass the same node `at` for every attempt, because an unanswered call may still run there. One node creates a version only
/// once, while two that have not synchronized would create it twice.
pub(crate) fn plan(
    transit: Option<&Transit>,
    core: &Core,
    at: Option<NodeId>,
    missing: Vec<StagedChange>,
    staged: Vec<StagedChange>,
) -> Result<Vec<Action>, Withheld> {
    check(transit, core, &staged)?;
    let base = core.layout.version;
    let stage = (!missing.is_empty()).then(|| Action::UpdateLayout {
        at,
        base,
        changes: missing,
        staged: staged.clone(),
    });
    Ok(stage.into_iter().chain([Action::ApplyLayout { at, version: base.next(), staged }]).collect())
}

/// T1: checks that a version with these changes can lose no copy. Without `transit`, any block may be in transit.
pub(crate) fn check(
    transit: Option<&Transit>,
    core: &Core,
    changes: &[StagedChange],
) -> Result<(), Withheld> {
    let (before, after) = (&core.layout.roles, with_changes(&core.layout.roles, changes));
    let stores = |roles: &BTreeMap<NodeId, Role>, id: NodeId| roles.get(&id).is_some_and(Role::is_storage);
    let assigned =
        |roles| assignment(roles, core.layout.parameters.zone_redundancy, transit.map_or(0, |it| it.factor));
    let leaving: Vec<NodeId> = evaluate::storage_nodes(core).filter(|id| !stores(&after, *id)).collect();
    if evaluate::storage_nodes(core).next().is_none()
        || assigned(before) == assigned(&after)
        || replaces_dead_nodes(core, &leaving)
    {
        return Ok(());
    }
    let returns = |id: NodeId| !stores(before, id) && stores(&after, id);
    let senders: Vec<(NodeId, Unfinished)> = senders(transit)?.collect();
    // T4: a node that returns needs no other holder to take its blocks. Any other gives up only if it cannot finish.
    let may_clear = |(id, sender): &(NodeId, Unfinished)| {
        sender.can_clear
            && match sender.pending {
                Pending::Failed | Pending::Unproven => true,
                Pending::Blocks { .. } => returns(*id),
                Pending::Unknown | Pending::Tables | Pending::Repair | Pending::Clearing => false,
            }
    };
    if let Some((id, sender)) = senders.iter().find(|it| !may_clear(it) && it.1.pending != Pending::Clearing)
    {
        return Err(waits_for(*id, sender.pending));
    }
    let Some((first, _)) = senders.first() else { return Ok(()) };
    let clear =
        |(node, _): &(NodeId, Unfinished)| Action::LaunchRepair { node: *node, kind: RepairKind::ClearQueue };
    let clears = senders.iter().filter(|it| may_clear(it)).map(clear).collect();
    Err(Withheld { clears, ..waits_for(*first, Pending::Clearing) })
}

/// Checks that no block is in transit, for a change that discards the layout with its history.
pub(crate) fn check_at_rest(transit: Option<&Transit>) -> Result<(), Withheld> {
    senders(transit)?.next().map_or(Ok(()), |(id, sender)| Err(waits_for(id, sender.pending)))
}

fn senders(transit: Option<&Transit>) -> Result<impl Iterator<Item = (NodeId, Unfinished)>, Withheld> {
    let unknown = || Withheld {
        why: "it is not known whether blocks of the last layout change are still in transit".to_owned(),
        is_stuck: true,
        clears: Vec::new(),
    };
    Ok(transit.ok_or_else(unknown)?.senders.iter().map(|(id, sender)| (*id, *sender)))
}

fn with_changes(roles: &BTreeMap<NodeId, Role>, changes: &[StagedChange]) -> BTreeMap<NodeId, Role> {
    let mut roles = roles.clone();
    for StagedChange { id, role } in changes {
        match role {
            Some(role) => roles.insert(*id, role.clone()),
            None => roles.remove(id),
        };
    }
    roles
}

/// T5: no handover ends while a holder is dead. Every partition keeps holders that have its references, and that get each block
/// before it is deleted.
fn replaces_dead_nodes(core: &Core, leaving: &[NodeId]) -> bool {
    !leaving.is_empty()
        && leaving.iter().all(|id| !evaluate::is_up(core, *id))
        && core.health.partitions > 0
        && core.health.partitions_quorum == core.health.partitions
}

fn waits_for(id: NodeId, pending: Pending) -> Withheld {
    let what = match pending {
        Pending::Unknown => {
            "may still have blocks to hand over, and does not report them; bring it back, and check the operator's clock".to_owned()
        }
        Pending::Tables => "may still be sending its tables to the new holders of its blocks".to_owned(),
        Pending::Blocks { delayed_until: Some(time) } => {
            format!("may still have blocks to hand over, which Garage delays until about {time}")
        }
        Pending::Blocks { delayed_until: None } => "is still handing over blocks".to_owned(),
        Pending::Failed => "has failed to hand over some blocks, and Garage retries within an hour; check that every member is up and \
                            has free space, and see 'A layout change waits' in the manual"
            .to_owned(),
        Pending::Repair => "is running a blocks repair, which may find blocks to hand over".to_owned(),
        Pending::Clearing => "is being told to stop handing over blocks, which takes about a minute".to_owned(),
        Pending::Unproven => "may have undelivered blocks until a proof succeeds; see FullyReplicated".to_owned(),
    };
    Withheld {
        why: format!(
            "a new layout version could destroy blocks that the last one is still moving: node {} {what}",
            id.short()
        ),
        is_stuck: matches!(pending, Pending::Unknown | Pending::Failed),
        clears: Vec::new(),
    }
}
