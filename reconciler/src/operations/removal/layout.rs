//! Removes the member's role in one layout version, and follows that version until it has settled (D5, D7).

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::removal::{Removal, RemovalPhase as Phase};
use holdfast_crds::reports::conditions::RemovalReason as Reason;
use holdfast_crds::text::units::count;

use super::preconditions::{self, is_anything_staged};
use super::{Facts, RemovalStep, Waits, enter, has_recent_progress, heir, is_lost, receivers};
use crate::act::Action;
use crate::observe::{Core, StagedChange, evaluate};
use crate::operations::layout_change::{self, Withheld};
use crate::operations::proof;
use crate::site::runtime::layout::unsettled;

/// A skip that has changed nothing is repeated after this many seconds.
const SKIP_AGAIN: i64 = 10;
/// How many seconds the only endpoint of the client Service keeps its role, so that a new member can get clients first (N20).
const NEXT_ENDPOINT: i64 = 120;
const APPLYING: &str = "its role is being removed from the layout";

/// Writes the intent.
pub(super) fn begin(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<RemovalStep, Waits> {
    preconditions::check(facts, core, removal, id)?;
    if let Some(step) = await_transit(facts, core, removal, id)? {
        return Ok(step);
    }
    let mut next = enter(removal, Phase::Applying, facts.now);
    next.unsynced_receivers = receivers::unsynced(facts, removal);
    // D17: if the role is gone already, the handover has been running unobserved.
    let is_unobserved = !facts.has_role(core, id) && !next.unsynced_receivers.is_empty();
    next.unclean_stop_at = is_unobserved.then_some(facts.now);
    Ok(RemovalStep::keep(&next, Reason::Applying, APPLYING))
}

/// T1: the step of a removal whose version must wait for the blocks of an earlier one.
fn await_transit(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<Option<RemovalStep>, Waits> {
    let change = preconditions::change(facts, core, id)?;
    let checked = layout_change::check(facts.garage.transit.as_ref(), core, &change);
    Ok(checked.err().map(|withheld| waiting(removal, withheld)))
}

fn waiting(removal: &Removal, withheld: Withheld) -> RemovalStep {
    let reason = if withheld.is_stuck { Reason::WaitingForLayout } else { Reason::WaitingForData };
    RemovalStep::waiting(removal, reason, &withheld.why).with(withheld.clears)
}

/// Adds to a step the actions that apply a version with these changes, unless that has to wait.
pub(super) fn with_version(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    step: RemovalStep,
    at: Option<NodeId>,
    changes: Vec<StagedChange>,
) -> RemovalStep {
    layout_change::plan(facts.garage.transit.as_ref(), core, at, changes.clone(), changes)
        .map_or_else(|withheld| waiting(removal, withheld), |actions| step.with(actions))
}

/// What became of earlier calls is read from the roles.
pub(super) fn apply(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<RemovalStep, Waits> {
    if !facts.member.retain.is_empty() {
        let step =
            RemovalStep::keep(removal, Reason::Applying, "its claims are being protected from deletion");
        return Ok(step.with(facts.member.retain.clone()));
    }
    let version = core.layout.version;
    if !facts.has_role(core, id) {
        if facts.heir.as_ref().is_some_and(|it| !it.id.is_some_and(|heir| heir::stores(core, heir))) {
            let why = "neither it nor the other member in its place has a storage role; give one of them its role again";
            return Err((Reason::Stalled, why.to_owned()));
        }
        // A version that only one node knows is lost with that node.
        let confirms = |other: &NodeId| core.answering.is_some_and(|answering| answering != *other);
        let trackers = core.history.trackers.as_ref();
        if trackers.is_some_and(|all| !all.iter().any(|(other, it)| confirms(other) && it.ack >= version)) {
            return Err((
                Reason::Applying,
                format!("no second node has confirmed layout version {version} yet"),
            ));
        }
        let next = Removal { layout_version: Some(version), ..enter(removal, Phase::Settling, facts.now) };
        return Ok(RemovalStep::keep(
            &next,
            Reason::Settling,
            &format!("layout version {version} is settling"),
        ));
    }
    if let Err((reason, why)) = preconditions::check(facts, core, removal, id) {
        if is_anything_staged(core) {
            return Err((
                reason,
                format!("{why}; to cancel, withdraw the request and run `garage layout revert --yes`"),
            ));
        }
        return Ok(RemovalStep::keep(&enter(removal, Phase::Waiting, facts.now), reason, &why));
    }
    let awaits_endpoint = facts.member.is_last_endpoint
        && evaluate::is_up(core, id)
        && (0..NEXT_ENDPOINT).contains(&facts.now.seconds_since(removal.since));
    if (facts.member.has_clients || awaits_endpoint) && facts.heir.is_none() {
        return Err((Reason::Applying, "its clients are being sent to the other members".to_owned()));
    }
    if facts.is_federated() {
        if let Some(step) = await_transit(facts, core, removal, id)? {
            return Ok(step);
        }
        // D15.
        let why = format!(
            "the site is ready, but in a federation you remove the role yourself. In a member of the Writer, run `garage layout remove \
             {id}` and `garage layout apply --version {}`; see 'Remove a member' in the federation runbook",
            version.0 + 1
        );
        return Err((Reason::Stalled, why));
    }
    let at = evaluate::storage_nodes(core).find(|other| *other != id).or(Some(id));
    let step = RemovalStep::keep(removal, Reason::Applying, APPLYING);
    Ok(with_version(facts, core, removal, step, at, preconditions::change(facts, core, id)?))
}

/// D13: a member that restarts with an empty database lets the layout settle, and the others never learn what it had.
fn kept_its_database(facts: &Facts<'_>, core: &Core, removal: &Removal, id: NodeId) -> Result<(), Waits> {
    let Some(record) = facts.database.as_ref().filter(|_| facts.spares_a_dead_node.is_err()) else {
        return Ok(());
    };
    // An heir that has as much as the member had shows that the member was emptied by its handover.
    let heir = facts.heir.as_ref().and_then(|heir| facts.garage.databases.get(&heir.id?));
    if is_lost(facts, core, removal, id)? || heir.is_some_and(|database| !proof::is_emptied(record, database))
    {
        return Ok(());
    }
    let Some(database) = facts.garage.databases.get(&id) else {
        return Err((Reason::Settling, "it does not report its tables".to_owned()));
    };
    if proof::is_emptied(record, database) {
        let why = "its metadata database has less than half of what it had, and the other nodes may never have received the \
                   rest. Restore it from a snapshot; see 'Remove a member' in the manual";
        return Err((Reason::Stalled, why.to_owned()));
    }
    Ok(())
}

pub(super) fn settle(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<RemovalStep, Waits> {
    kept_its_database(facts, core, removal, id)?;
    let Some(why) = unsettled(core) else {
        let next = enter(removal, Phase::Moving, facts.now);
        return Ok(RemovalStep::keep(
            &next,
            Reason::MovingData,
            "the layout has settled, but its data has yet to move",
        ));
    };
    if is_lost(facts, core, removal, id)? {
        return skip(facts, core, removal, id, &why);
    }
    preconditions::nodes_up(facts, core, id)?;
    let next = with_copied_rows(facts, removal, id).unwrap_or_else(|| removal.clone());
    let rows = next.remaining.filter(|rows| *rows > 0).map(|rows| count(rows, "table row"));
    let lack = rows.map_or_default(|rows| format!("; its successor lacks about {rows}"));
    Ok(settling(&next, &format!("{why}{lack}")))
}

/// D12: the record after a successor has come closer to the member's number of rows, which counts as progress.
fn with_copied_rows(facts: &Facts<'_>, removal: &Removal, id: NodeId) -> Option<Removal> {
    let rows = |id: NodeId| {
        facts.garage.databases.get(&id).map(|it| it.sizes.objects.saturating_add(it.sizes.block_refs))
    };
    let lack = i64::try_from(rows(id)?.saturating_sub(rows(facts.heir.as_ref()?.id?)?)).ok()?;
    let is_news =
        removal.remaining.is_none_or(|before| lack < before) && !has_recent_progress(facts, removal);
    is_news.then(|| Removal { remaining: Some(lack), last_progress_at: Some(facts.now), ..removal.clone() })
}

fn settling(removal: &Removal, why: &str) -> RemovalStep {
    RemovalStep::keep(removal, Reason::Settling, &format!("do not stop another node ({why})"))
}

/// Lets the layout settle without a member that will not return. `why` says why it has not settled.
pub(super) fn skip(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
    why: &str,
) -> Result<RemovalStep, Waits> {
    // The skip acknowledges the version for every node that is down, so that must be this member alone.
    preconditions::nodes_up(facts, core, id)?;
    let waits = |removal: &Removal| settling(removal, why);
    let version = core.layout.version;
    let tracker = core.history.trackers.as_ref().and_then(|trackers| trackers.get(&id));
    let was_asked =
        removal.skipped_at.is_some_and(|at| (0..SKIP_AGAIN).contains(&facts.now.seconds_since(at)));
    if was_asked || core.answering.is_none() || tracker.is_none_or(|tracker| tracker.ack >= version) {
        return Ok(waits(removal));
    }
    let next = Removal { skipped_at: Some(facts.now), ..removal.clone() };
    Ok(waits(&next).with([Action::SkipDeadNodes { at: core.answering, version }]))
}
