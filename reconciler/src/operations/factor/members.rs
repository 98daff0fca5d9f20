//! What a change of the replication factor does to all members: snapshots, restarts and connections.

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::factor::FactorMember;

use super::facts::{Facts, Member};
use crate::act::{Action, Peer};
use crate::operations::rollout::{Attempt, next_snapshot, snapshot_completed_at};

/// A snapshot of this age, in seconds, is taken again.
const SNAPSHOT_VALID: i64 = 12 * 3600;
/// The most members that are asked to connect in one reconcile. Each may spend seconds on an unreachable address.
const MAX_CONNECTING: usize = 4;

/// Records the finished snapshots, and requests the next one. `before` has those of the last reconcile.
pub(super) fn take_snapshots(
    facts: &Facts<'_>,
    members: &[Member],
    before: &[FactorMember],
    planned: &mut [FactorMember],
    copy: &mut Option<(String, NodeId)>,
) -> Result<(), String> {
    let mut missing = None;
    for entry in planned.iter_mut().filter(|entry| !entry.is_new) {
        let pending = members
            .iter()
            .find(|member| member.id() == Some(entry.node_id))
            .and_then(|it| it.snapshot.as_ref());
        let pending = pending.ok_or_else(|| format!("{} does not run", entry.member))?;
        let recorded = before.iter().find(|it| it.node_id == entry.node_id).and_then(|it| it.snapshot_at);
        let taken = snapshot_completed_at(pending, facts.copies, facts.now).map(|(at, _)| at).max(recorded);
        entry.snapshot_at = taken.filter(|at| (0..SNAPSHOT_VALID).contains(&facts.now.seconds_since(*at)));
        missing = missing.or(entry.snapshot_at.is_none().then_some(pending));
    }
    let Some(pending) = missing else { return Ok(()) };
    match next_snapshot(pending, facts.copies, facts.now) {
        Attempt::Blocked(why) => {
            return Err(format!("{} needs a metadata snapshot, but {why}", pending.pair));
        }
        Attempt::Request(run) => *copy = Some((run, pending.node)),
        Attempt::InProgress => {}
    }
    Err(format!("{} is taking a metadata snapshot", pending.pair))
}

/// Deletes every Pod that is not of the current template, unless one of them would not start again.
pub(super) fn restart(
    facts: &Facts<'_>,
    members: &[Member],
    actions: &mut Vec<Action>,
) -> Result<(), String> {
    let outdated: Vec<&Member> = members.iter().filter(|member| member.restart.is_some()).collect();
    outdated.iter().find_map(|member| member.obstacle.clone()).map_or(Ok(()), Err)?;
    delete(facts, &outdated, actions)
}

/// Deletes the Pods that do not listen for clients. Any other change of the spec is left to a rollout.
pub(super) fn reopen(facts: &Facts<'_>, members: &[Member], actions: &mut Vec<Action>) -> Result<(), String> {
    let (free, kept): (Vec<&Member>, Vec<&Member>) =
        members.iter().filter(|member| member.is_closed).partition(|it| it.obstacle.is_none());
    delete(facts, &free, actions)?;
    kept.iter().find_map(|member| member.obstacle.clone()).map_or(Ok(()), Err)
}

fn delete(facts: &Facts<'_>, members: &[&Member], actions: &mut Vec<Action>) -> Result<(), String> {
    if !facts.has_templates {
        return Err("the workloads do not have their new templates yet; see NodeLocalPoolsReady".to_owned());
    }
    actions.extend(members.iter().filter_map(|member| member.restart.clone()));
    if members.is_empty() { Ok(()) } else { Err("the members are restarting".to_owned()) }
}

/// Introduces the restarted members to each other, at their new addresses. Once there is a layout, only its members are introduced: another
/// one may be a removed member with outdated tables.
pub(super) fn connect(facts: &Facts<'_>, members: &[Member], actions: &mut Vec<Action>) {
    let has_role = |id: &NodeId| {
        facts.core().is_ok()
            && !facts.cluster.has_removed(*id)
            && facts
                .layout()
                .map_or(!facts.cluster.has_retired(*id), |core| core.layout.roles.contains_key(id))
    };
    let running =
        members.iter().filter(|member| member.is_closed).filter_map(|member| member.process.as_ref());
    let running: Vec<_> = running.filter(|(id, _)| has_role(id)).collect();
    let connections = running.iter().filter_map(|(id, process)| {
        let view = facts.garage.peer_views.as_ref()?.get(id)?.as_ref().ok();
        let is_unseen = |other: &NodeId| other != id && view.is_none_or(|view| !view.up.contains(other));
        let unseen = running.iter().filter(|(other, _)| is_unseen(other));
        let peers: Vec<Peer> = unseen.map(|(id, process)| Peer { id: *id, address: process.rpc }).collect();
        (!peers.is_empty()).then_some(Action::ConnectNodes { at: process.admin, peers })
    });
    actions.extend(connections.take(MAX_CONNECTING));
}
