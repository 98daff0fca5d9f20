//! What must hold after every event.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::ConditionStatus;

use super::garage::{Alive, GarageVersion};
use super::observe::endpoint;
use super::world::World;
use crate::act::{Action, RepairKind};
use crate::observe::GarageView;
use crate::operations::proof::ProofDecision;

/// What was broken. Each is one family of invariants.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Broken {
    /// True although a local node misses something that could be known.
    FalseTrue {
        /// The node.
        node: usize,
        /// The items that it has not whole.
        missing: u16,
    },
    /// True although a local storage node was observed down, full, or with unknown free space.
    TrueOverTrouble,
    /// A repair was launched during another of the operator's repairs, or during any blocks repair.
    TwoRepairs,
    /// A repair on a node that is not local.
    RemoteRepair,
    /// A launch that the written status does not account for.
    UnrecordedLaunch,
    /// More than three launches of one stage.
    TooManyLaunches,
    /// A launch without a proof that was asked for.
    UnaskedLaunch,
    /// A launch although a precondition failed.
    LaunchWhilePaused,
    /// Our repair made a node delete a block that it should keep.
    DeletedBlock(usize, usize),
    /// A blocks repair on a node that holds blocks which only a lost database references, or True over such a node.
    IgnoredLostMetadata(usize),
    /// The same input gave two outputs.
    NotDeterministic,
    /// A status was written over another one than the reconcile had started from.
    RolledBack,
    /// A blocks turn began before every node had pushed its items.
    ScanTooEarly,
    /// It did not converge when the faults stopped.
    NoProgress(String),
    /// A finished proof was not quiet: it wrote or launched.
    NotQuiet,
}

/// After a decision, before anything is written.
pub(crate) fn check_step(w: &World, view: &GarageView, step: &ProofDecision) -> Result<(), Broken> {
    let is_true = step.condition.as_ref().is_some_and(|c| c.status == ConditionStatus::True);
    if is_true {
        for (x, node) in w.garage.nodes.iter().enumerate().filter(|(_, n)| n.storage && !n.remote) {
            if orphans(w, x) != 0 {
                return Err(Broken::IgnoredLostMetadata(x));
            }
            let missing = w.garage.missing(x);
            if missing != 0 {
                return Err(Broken::FalseTrue { node: x, missing });
            }
            let trouble = node.data_full || node.metadata_full;
            let shown = view.core.as_ref().ok().and_then(|c| c.nodes.get(&node.id)).is_some_and(|s| !s.is_up);
            if trouble || shown {
                return Err(Broken::TrueOverTrouble);
            }
        }
        if w.garage.version == GarageVersion::V200 && w.garage.nodes.iter().any(|n| n.storage && n.data_full)
        {
            return Err(Broken::TrueOverTrouble);
        }
    }
    let Some(v) = step.redundancy.as_ref().and_then(|r| r.verification.as_ref()) else { return Ok(()) };
    if !step.actions.is_empty() {
        if v.trigger.is_none() || v.started_at.is_none() || !v.phase.is_active() {
            return Err(Broken::UnaskedLaunch);
        }
        if w.site.busy.is_some() || w.garage.layout.staged || w.garage.layout.draining_until.is_some() {
            return Err(Broken::LaunchWhilePaused);
        }
    }
    for action in &step.actions {
        let Action::LaunchRepair { node, .. } = action else { return Err(Broken::UnaskedLaunch) };
        let e = v.evidence.as_ref().ok_or(Broken::UnrecordedLaunch)?;
        // The launch is durable before Garage hears of it.
        if e.launches.unwrap_or(0) < 1 || v.current_node_id != Some(*node) || e.worker_baseline.is_none() {
            return Err(Broken::UnrecordedLaunch);
        }
    }
    Ok(())
}

/// Before a launch goes out, with the status that was written for it.
pub(crate) fn check_launch(w: &World, node: NodeId, kind: RepairKind) -> Result<(), Broken> {
    let Some(x) = w.garage.nodes.iter().position(|n| n.id == node) else { return Err(Broken::RemoteRepair) };
    if w.garage.nodes[x].remote || !w.garage.nodes[x].storage {
        return Err(Broken::RemoteRepair);
    }
    let v = w.stored.as_ref().and_then(|r| r.verification.as_ref()).ok_or(Broken::UnrecordedLaunch)?;
    let e = v.evidence.as_ref().ok_or(Broken::UnrecordedLaunch)?;
    if v.current_node_id != Some(node) || e.launches.unwrap_or(0) < 1 {
        return Err(Broken::UnrecordedLaunch);
    }
    // Blocks repairs are listed, so no visible one may be running, whoever started it.
    let running = w.garage.nodes.iter().enumerate().any(|(y, n)| {
        let listed = n.storage && !n.remote && n.alive == Alive::Up && w.silent != Some(y);
        listed && n.repairs.iter().any(|r| !r.done) && reachable(w, n.id)
    });
    // Our own tables repairs of this proof: one that runs on a node which is there is not left behind.
    let deferred = |y: usize| {
        w.stored.as_ref().is_some_and(|r| r.deferred_nodes.iter().any(|d| d.node_id == w.garage.nodes[y].id))
    };
    let last = w.launches.last().filter(|l| l.node != x && l.kind == RepairKind::Tables);
    let tables = last.is_some_and(|l| {
        let node = &w.garage.nodes[l.node];
        node.alive == Alive::Up && node.syncing() && !deferred(l.node) && node.start_of_sync_is_ours(l.at)
    });
    if running || tables {
        return Err(Broken::TwoRepairs);
    }
    if w.launches.iter().filter(|l| l.node == x && l.kind == kind && !l.over).count() >= 3 {
        return Err(Broken::TooManyLaunches);
    }
    if kind == RepairKind::Blocks {
        if orphans(w, x) != 0 {
            return Err(Broken::IgnoredLostMetadata(x));
        }
        // Tables come first: every other available node has pushed since it last held the only copy of an item.
        let have = w.garage.nodes[x].items;
        let early = w.garage.nodes.iter().enumerate().any(|(y, other)| {
            y != x
                && other.storage
                && !other.remote
                && other.alive == Alive::Up
                && w.garage.linked(x, y)
                && known_missing(w, x, other.items & !have) != 0
                && !w.garage.nodes.iter().any(|n| n.storage && n.alive != Alive::Up)
        });
        if early {
            return Err(Broken::ScanTooEarly);
        }
    }
    Ok(())
}

/// Blocks of a node that only its lost database references.
fn orphans(w: &World, x: usize) -> u16 {
    let node = &w.garage.nodes[x];
    node.old_database.map_or(0, |(_, items)| items & node.blocks & !node.items)
}

fn known_missing(w: &World, x: usize, items: u16) -> u16 {
    items & w.garage.missing(x)
}

fn reachable(w: &World, id: NodeId) -> bool {
    let at = endpoint(&w.garage);
    let x = w.garage.nodes.iter().position(|n| n.id == id);
    matches!((at, x), (Some(at), Some(x)) if w.garage.linked(at, x))
}

/// After time has passed.
pub(crate) fn check_garage(w: &World) -> Result<(), Broken> {
    match w.garage.deleted_by_us.first() {
        Some((x, i)) => Err(Broken::DeletedBlock(*x, *i)),
        None => Ok(()),
    }
}
