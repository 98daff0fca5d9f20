//! E7: the next layout version for gateways. Only one that can settle is made.

use holdfast_crds::ids::NodeId;

use super::facts::Storage;
use crate::act::Action;
use crate::garage::{Role, StagedChange};
use crate::observe::evaluate::{self, Unsettled};
use crate::operations::layout_change;
use crate::site::runtime::layout::{describe, unsettled};

pub(super) enum Next {
    Nothing,
    Waits(String),
    Act(Vec<Action>),
}

/// Whether a version with `after` roles can follow one with `before` roles even if every gateway is lost. While both are live, the sync
/// of keys and buckets needs the same number of nodes of each.
fn can_settle(storage_nodes: usize, before: usize, after: usize) -> bool {
    storage_nodes >= (before.max(after) / 2 + 1).min(before.min(after))
}

/// `is_ours` tells whether a staged change is one that this operator may have left, and that harms no client.
pub(super) fn next(
    storage: &Storage,
    due: &[StagedChange],
    is_alive: &dyn Fn(NodeId) -> bool,
    is_ours: &dyn Fn(&StagedChange) -> bool,
) -> Next {
    let (core, layout) = (&storage.core, &storage.core.layout);
    if let Some(id) =
        evaluate::storage_nodes(core).find(|id| !storage.hears(*id) || !evaluate::is_up(core, *id))
    {
        return Next::Waits(format!(
            "storage node {} is down; if it is lost, see 'A gateway is down' in the manual",
            id.short()
        ));
    }
    if core.health.storage_nodes_up < core.health.storage_nodes {
        return Next::Waits("a storage node of an older layout version is down".to_owned());
    }
    if let Err(why @ Unsettled::VersionsDisagree { .. }) = evaluate::settled(core) {
        return Next::Waits(why.to_string());
    }
    let at = storage.views.keys().next().copied();
    // The roles of gateways move no partition, whatever is in transit.
    let apply = |changes: Vec<StagedChange>| {
        layout_change::plan(None, core, at, changes.clone(), changes)
            .map_or_else(|withheld| Next::Waits(withheld.why), Next::Act)
    };

    let is_left_over = |it: &StagedChange| {
        due.contains(it) || is_ours(it) && !storage.role(it.id).is_some_and(Role::is_storage)
    };
    let foreign = layout.staged.iter().find(|it| !is_left_over(it)).map(describe);
    if let Some(what) = foreign.or(layout.staged_parameters.map(|_| "layout parameters".to_owned())) {
        return Next::Waits(format!("another client has staged {what}; apply or revert that"));
    }
    if !layout.staged.is_empty() {
        return apply(layout.staged.clone());
    }

    let (added, removed): (Vec<_>, Vec<_>) = due.iter().cloned().partition(|it| it.role.is_some());
    let (mut dead, live): (Vec<_>, Vec<_>) = removed.into_iter().partition(|it| !is_alive(it.id));
    let is_down = |id: &&NodeId| {
        (!is_alive(**id) || !evaluate::is_up(core, **id)) && dead.iter().all(|it| it.id != **id)
    };
    let (down, is_draining) = (layout.roles.keys().find(is_down), core.history.trackers.is_some());
    if !dead.is_empty() {
        let new = added.iter().filter(|it| storage.role(it.id).is_none()).count();
        let before = layout.roles.len();
        if down.is_none()
            && !is_draining
            && can_settle(evaluate::storage_nodes(core).count(), before, before - dead.len() + new)
        {
            dead.extend(added);
        }
        return apply(dead);
    }
    if let Some(id) = down {
        return Next::Waits(format!(
            "gateway {} is down, and no version settles without it; see 'A gateway is down' in the manual",
            id.short()
        ));
    }
    // Every node with a role is up, so a skip affects only former gateways.
    if core
        .history
        .trackers
        .iter()
        .flatten()
        .any(|(id, it)| it.ack < layout.version && !evaluate::is_up(core, *id))
    {
        return Next::Act(vec![Action::SkipDeadNodes { at: core.answering, version: layout.version }]);
    }
    if is_draining {
        return Next::Waits(
            unsettled(core).unwrap_or_else(|| "an older version is still draining".to_owned()),
        );
    }
    [added, live].into_iter().find(|it| !it.is_empty()).map_or(Next::Nothing, apply)
}
