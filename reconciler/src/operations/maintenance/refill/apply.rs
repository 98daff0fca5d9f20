//! Applies one layout version with exactly the two planned changes, and follows it until the site can tolerate another
//! failure.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::reports::conditions::IdentityReplacedReason as Reason;
use holdfast_crds::reports::status::{NodeLocalService, Replacement, ServicePhase as Phase};

use super::{Condition, Facts, RefillStep, preconditions, reappeared};
use crate::act::Action;
use crate::controller_runtime::requeue::AT_ONCE;
use crate::observe::Core;
use crate::observe::evaluate::{self, MissedHow};
use crate::operations::layout_change;
use crate::site::runtime::layout::unsettled;

/// A skip that has had no effect is repeated after this many seconds.
const SKIP_AGAIN: i64 = 10;
/// Where the manual describes a new disk that dies before its layout version has settled.
const LOST_TOO: &str = "see 'The new disk dies as well' in the manual";

pub(super) fn applying_condition(facts: &Facts<'_>, old: NodeId, new: NodeId) -> Condition {
    Condition::no(
        Reason::Applying,
        format!(
            "{} is changing from its old identity ({}) to its new one ({}) in one layout version",
            facts.pair,
            old.short(),
            new.short()
        ),
    )
}

fn step_with(maintenance: &NodeLocalService, reported: Condition) -> RefillStep {
    RefillStep {
        service: Some(maintenance.clone()),
        condition: Some(reported),
        wake_after: Some(Duration::from_secs(2)),
        ..RefillStep::default()
    }
}

/// R3: the layout is being applied, and what happened is read from the roles.
pub(super) fn applying(
    facts: &Facts<'_>,
    maintenance: &NodeLocalService,
    intent: &Replacement,
) -> RefillStep {
    let old = intent.old_node_id;
    let (Some(new), Some(base)) = (intent.new_node_id, intent.base_layout_version) else {
        let why = format!(
            "status.nodeLocalService.replacement of {} lacks the new identity or the base version, so the \
             operator takes no action: restore the status, or remove the record",
            facts.pair
        );
        return step_with(maintenance, Condition::no(Reason::Applying, why));
    };
    let core = match &facts.garage.core {
        Ok(core) => core,
        Err(why) => {
            let why = format!(
                "the identity of {} is being replaced, but the Garage Admin API does not answer ({})",
                facts.pair, why.what
            );
            return step_with(maintenance, Condition::no(Reason::Applying, why));
        }
    };
    let roles = &core.layout.roles;
    match (roles.contains_key(&old), roles.contains_key(&new)) {
        (false, true) => applied(facts, maintenance, core),
        (true, true) => step_with(
            maintenance,
            Condition::no(
                Reason::BothIdentitiesInLayout,
                format!(
                    "another client changed the layout, which now contains both identities of {2}, the old \
                     one ({0}) and the new one ({1}); {3}",
                    old.short(),
                    new.short(),
                    facts.pair,
                    preconditions::BOTH
                ),
            ),
        ),
        (false, false) => step_with(
            maintenance,
            Condition::no(
                Reason::WaitingForLayoutRoles,
                format!(
                    "another client removed the role of {2}, and the layout contains neither its old \
                     identity ({0}) nor its new one ({1}). Manually give {3} a role with the zone, \
                     capacity and tags of the old one",
                    old.short(),
                    new.short(),
                    facts.pair,
                    new.short()
                ),
            ),
        ),
        (true, false) => not_applied(facts, maintenance, intent, core, base),
    }
}

/// The roles are as planned, whoever applied them. A second node must confirm the new version.
fn applied(facts: &Facts<'_>, maintenance: &NodeLocalService, core: &Core) -> RefillStep {
    let version = core.layout.version;
    if !seen_by_another(core, version) {
        let why = format!(
            "layout version {version} with the new identity of {} is applied, but no second node has \
             confirmed it yet",
            facts.pair
        );
        return step_with(maintenance, Condition::no(Reason::Applying, why));
    }
    let mut next = maintenance.clone();
    next.phase = Phase::Settling;
    next.phase_started_at = Some(facts.now);
    if let Some(replacement) = &mut next.replacement {
        replacement.layout_version = Some(version);
    }
    let why = format!(
        "layout version {version} with the new identity of {} is applied and is settling",
        facts.pair
    );
    RefillStep { wake_after: Some(AT_ONCE), ..step_with(&next, Condition::no(Reason::Settling, why)) }
}

/// A node that acknowledged the version has it; without trackers one version is live everywhere.
fn seen_by_another(core: &Core, version: LayoutVersion) -> bool {
    core.history.trackers.as_ref().is_none_or(|trackers| {
        let other = |id: NodeId| core.answering.is_some_and(|answering| answering != id);
        trackers.iter().any(|(id, tracker)| other(*id) && tracker.ack >= version)
    })
}

/// Whether it is certain that no part of an intent was staged or applied. A silent node may have applied it and died before it
/// informed its peers.
fn nothing_was_begun(facts: &Facts<'_>, core: &Core, old: NodeId) -> bool {
    let answered = |id: NodeId| {
        let views = facts.garage.peer_views.as_ref();
        let is_elsewhere = facts.garage.other_sites.nodes.contains(&id);
        evaluate::is_up(core, id)
            && (is_elsewhere || views.is_some_and(|views| matches!(views.get(&id), Some(Ok(_)))))
    };
    core.layout.staged.is_empty()
        && core.layout.staged_parameters.is_none()
        && evaluate::storage_nodes(core).filter(|id| *id != old).all(answered)
}

fn not_applied(
    facts: &Facts<'_>,
    maintenance: &NodeLocalService,
    intent: &Replacement,
    core: &Core,
    base: LayoutVersion,
) -> RefillStep {
    let ready = match preconditions::check(facts, intent.old_node_id, Some(intent)) {
        Ok(ready) => ready,
        Err((reason, why)) => {
            let why = format!("the identity of {} is not replaced yet: {why}", facts.pair);
            if nothing_was_begun(facts, core, intent.old_node_id) {
                // The next attempt writes an intent of its own.
                let mut next = maintenance.clone();
                next.phase = Phase::Waiting;
                next.phase_started_at = Some(facts.now);
                next.replacement = None;
                return step_with(&next, Condition::no(reason, why));
            }
            return step_with(maintenance, Condition::no(reason, why));
        }
    };
    let reported = applying_condition(facts, intent.old_node_id, ready.new);
    if ready.base < base {
        let why = format!(
            "the node that answered reports layout version {}, but the operator has already seen version \
             {base}",
            ready.base
        );
        return step_with(maintenance, Condition::no(Reason::WaitingForLayout, why));
    }
    if ready.base > base {
        // Another client applied a version. It becomes the base of the plan, which is recorded before any action.
        let mut next = maintenance.clone();
        if let Some(replacement) = &mut next.replacement {
            replacement.base_layout_version = Some(ready.base);
        }
        return step_with(&next, reported);
    }
    let own = facts.garage.viewers(evaluate::storage_nodes(core));
    let at = own.into_iter().find(|id| *id != intent.old_node_id).or(Some(ready.new));
    match layout_change::plan(facts.garage.transit.as_ref(), core, at, ready.changes.clone(), ready.changes) {
        Ok(actions) => RefillStep { actions, ..step_with(maintenance, reported) },
        Err(withheld) => step_with(maintenance, Condition::no(Reason::WaitingForLayout, withheld.why)),
    }
}

/// The old disk is back and has its role, so the same steps undo the replacement.
pub(super) fn revert(
    facts: &Facts<'_>,
    maintenance: &NodeLocalService,
    core: &Core,
    intent: &Replacement,
) -> Option<RefillStep> {
    let mut next = maintenance.clone();
    next.replacement = Some(preconditions::reverted(facts, core, intent)?);
    next.phase = Phase::Settling;
    next.phase_started_at = Some(facts.now);
    let why = format!(
        "the role of {} returned to its old identity ({}), whose disk is back; the layout is settling",
        facts.pair,
        intent.old_node_id.short()
    );
    Some(step_with(&next, Condition::no(Reason::Settling, why)))
}

/// R4: until the layout settles, one more failed node stops the whole site, so it is settled at once.
pub(super) fn settling(
    facts: &Facts<'_>,
    maintenance: &NodeLocalService,
    intent: &Replacement,
) -> RefillStep {
    let old = intent.old_node_id;
    let core = match &facts.garage.core {
        Ok(core) => core,
        Err(why) => {
            let why = format!(
                "do not touch another node: the layout is settling after the replacement of {}, and the \
                 Garage Admin API does not answer ({})",
                facts.pair, why.what
            );
            return step_with(maintenance, Condition::no(Reason::Settling, why));
        }
    };
    if core.layout.roles.contains_key(&old) {
        let reverted = revert(facts, maintenance, core, intent);
        return reverted.unwrap_or_else(|| step_with(maintenance, reappeared(&facts.pair, old)));
    }
    if intent.new_node_id.is_none_or(|new| !core.layout.roles.contains_key(&new)) {
        if let Some(passed_on) = preconditions::applied_already(facts, old) {
            // The new disk was lost too, and an administrator gave its role to the next one.
            let mut next = maintenance.clone();
            next.replacement = Some(passed_on);
            let why =
                format!("the role of {} moved to its latest identity; the layout is settling", facts.pair);
            return step_with(&next, Condition::no(Reason::Settling, why));
        }
        if facts.successor.is_some() && unsettled(core).is_none() {
            // The successor is gone as well, and an administrator gave the role to a third machine.
            let mut next = maintenance.clone();
            next.phase = Phase::RepairingPins;
            next.phase_started_at = Some(facts.now);
            next.replacement = Some(Replacement { layout_version: None, ..intent.clone() });
            let why = format!(
                "another client moved the role of {}; the operator is removing the member's remaining \
                     records",
                facts.pair
            );
            return step_with(&next, Condition::no(Reason::RepairingPins, why));
        }
        let why = format!(
            "the layout no longer contains the new identity of {}: another client removed its role. Assign \
             the role again, with the zone, capacity and tags of the old one",
            facts.pair
        );
        return step_with(maintenance, Condition::no(Reason::WaitingForLayoutRoles, why));
    }
    let Some(why) = unsettled(core) else {
        let mut next = maintenance.clone();
        next.phase = Phase::RepairingPins;
        next.phase_started_at = Some(facts.now);
        let why =
            format!("the layout is settled; the operator is recording the new identity of {}", facts.pair);
        let mut step = step_with(&next, Condition::no(Reason::RepairingPins, why));
        step.wake_after = Some(AT_ONCE);
        return step;
    };
    match blocked(facts, core, intent) {
        None => {}
        Some(Blocked::Unheard(missed)) => {
            let why = format!(
                "do not touch another node: the replacement of {} is settling ({missed})",
                facts.pair
            );
            return step_with(maintenance, Condition::no(Reason::Settling, why));
        }
        Some(Blocked::Down(who)) => {
            let why = format!(
                "do not touch another node, because one more failure stops the site. The replacement of {} \
                 cannot settle yet: {who}. Every node in the layout except the replaced one must be up",
                facts.pair
            );
            return step_with(maintenance, Condition::no(Reason::SettlingBlocked, why));
        }
    }
    let mut next = maintenance.clone();
    let reported = Condition::no(
        Reason::Settling,
        format!("do not touch another node: the replacement of {} is settling ({why})", facts.pair),
    );
    if let Err(operation) = &facts.free {
        let why = format!(
            "do not touch another node: the replacement of {} is settling ({why}), and the operator does \
             not skip the dead identity while {operation}",
            facts.pair
        );
        return step_with(maintenance, Condition::no(Reason::SettlingBlocked, why));
    }
    let asked = intent.skipped_at.is_some_and(|at| (0..SKIP_AGAIN).contains(&facts.now.seconds_since(at)));
    if asked || !holds_back(core, old) || core.answering.is_none() {
        return step_with(&next, reported);
    }
    if let Some(replacement) = &mut next.replacement {
        replacement.skipped_at = Some(facts.now);
    }
    let mut step = step_with(&next, reported);
    step.actions.push(Action::SkipDeadNodes { at: core.answering, version: core.layout.version });
    step
}

/// Whether the old version stays live only for lack of the dead identity's acknowledgement.
fn holds_back(core: &Core, old: NodeId) -> bool {
    let current = core.layout.version;
    let trackers = core.history.trackers.as_ref();
    trackers.is_some_and(|trackers| trackers.get(&old).is_some_and(|tracker| tracker.ack < current))
}

/// Why the dead identity is not skipped now.
enum Blocked {
    /// A node is down or does not see another, which needs an administrator.
    Down(String),
    /// Every known view is complete, and the missing ones are requested again. Garage also does not answer while it computes a
    /// layout.
    Unheard(evaluate::Missed),
}

/// In the view of every running node, the removed identity must be the only node of the live versions that is down.
fn blocked(facts: &Facts<'_>, core: &Core, intent: &Replacement) -> Option<Blocked> {
    let old = intent.old_node_id;
    let trackers = core.history.trackers.iter().flat_map(|trackers| trackers.keys());
    let live: BTreeSet<NodeId> =
        core.layout.roles.keys().chain(trackers).copied().filter(|id| *id != old).collect();
    if let Some(down) = live.iter().find(|id| !evaluate::is_up(core, **id)) {
        let is_new = intent.new_node_id == Some(*down);
        return Some(Blocked::Down(match facts.process.as_ref().map(|process| process.id) {
            Ok(third) if is_new && third != *down => format!(
                "its new node {} is down, and {} identity ({}) runs in its place. The new disk was lost \
                 too, and you must move its role manually; {LOST_TOO}",
                down.short(),
                if third == old { "the old" } else { "a third" },
                third.short()
            ),
            _ if is_new => {
                format!("its new node {} is down; if the new disk is lost too, {LOST_TOO}", down.short())
            }
            _ => format!("node {} is down as well", down.short()),
        }));
    }
    if evaluate::is_seen_up(facts.garage, core, old) {
        return Some(Blocked::Down(format!("the replaced node {} is still seen as up", old.short())));
    }
    let viewers = facts.garage.viewers(evaluate::storage_nodes(core));
    let missed = evaluate::peers_missed(facts.garage.peer_views.as_ref(), viewers, &live);
    let unseen = missed.iter().find(|missed| !matches!(missed.how, MissedHow::NotAsked(_)));
    unseen.map_or_else(
        || missed.first().copied().map(Blocked::Unheard),
        |missed| Some(Blocked::Down(missed.to_string())),
    )
}
