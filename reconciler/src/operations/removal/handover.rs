//! Keeps the member running until its data has moved and the remaining nodes are proven (D6, D8).
//!
//! A layout settles long before that. The member then sends its tables away, and offers each block to its new holders ten
//! minutes later (G59). Meanwhile, they fetch the blocks from it.

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::removal::{Removal, RemovalPhase as Phase};
use holdfast_crds::reports::conditions::RemovalReason as Reason;
use holdfast_crds::text::units::count;

use super::preconditions::nodes_up;
use super::{Facts, RemovalStep, Waits, enter, has_recent_progress, is_lost, receivers};
use crate::observe::{Core, evaluate};
use crate::operations::proof::Workers;
use crate::operations::transit;
use crate::site::runtime::layout::unsettled;

const VERIFYING: &str = "the remaining nodes are being proven; FullyReplicated shows the progress";

/// What a running member still has.
enum Left {
    /// Rows in its tables.
    Rows(i64),
    /// No rows, and this many blocks in its resync queue. `is_due`: it has yet to process blocks whose time has come.
    Blocks { queue: i64, is_due: bool },
}

fn left(facts: &Facts<'_>, core: &Core, id: NodeId) -> Result<Left, Waits> {
    let waits = |why: &str| (Reason::MovingData, why.to_owned());
    let silent = || waits("it does not report its tables and workers");
    let list = facts.garage.workers.get(&id).and_then(|list| list.as_ref().ok()).ok_or_else(silent)?;
    let (workers, database) = Workers::read(list).zip(facts.garage.databases.get(&id)).ok_or_else(silent)?;
    // A damaged database reports empty tables (G18).
    if evaluate::database_fault(facts.garage, core, id).is_some() {
        return Err(waits(
            "its metadata database fails; repair it, or stop its machine and acknowledge the loss",
        ));
    }
    let rows = database.sizes.objects.saturating_add(database.sizes.block_refs);
    let rows =
        i64::try_from(rows).unwrap_or(i64::MAX).saturating_add(workers.metadata_queue.ok_or_else(silent)?);
    if rows > 0 {
        return Ok(Left::Rows(rows));
    }
    // The sizes of the other tables are not known, but a table that cannot be sent away fails its sync.
    if list.iter().any(|worker| worker.name.ends_with(" sync") && worker.consecutive_errors > 0) {
        return Err(waits("it fails to send its tables to the other nodes"));
    }
    let errors = evaluate::counted_errors(list).ok_or_else(silent)?;
    if errors > 0 {
        return Err(waits(&format!(
            "it failed to hand over {}, and Garage retries within an hour",
            count(errors, "block")
        )));
    }
    let deferred = workers.resync.deferred.unwrap_or(Some(0));
    let (queue, deferred) = workers.resync.queue.zip(deferred).ok_or_else(silent)?;
    Ok(Left::Blocks { queue: queue.saturating_add(deferred), is_due: !workers.resync.nothing_due() })
}

/// Whether every block has had its turn.
fn has_offered_all(facts: &Facts<'_>, removal: &Removal, queue: i64, is_due: bool) -> bool {
    let wait = transit::handover_delay(facts.timings, queue);
    !is_due && removal.emptied_at.is_some_and(|at| facts.now.seconds_since(at) >= wait)
}

pub(super) fn wait(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<RemovalStep, Waits> {
    let proving = || {
        let next = Removal { proof_after: Some(facts.now), ..enter(removal, Phase::Verifying, facts.now) };
        Ok(RemovalStep::keep(&next, Reason::Verifying, VERIFYING))
    };
    if is_lost(facts, core, removal, id)? {
        return proving();
    }
    let mut next = removal.clone();
    let (remaining, noun) = match left(facts, core, id)? {
        Left::Blocks { queue, is_due } if has_offered_all(facts, removal, queue, is_due) => return proving(),
        Left::Blocks { queue, .. } => {
            next.emptied_at.get_or_insert(facts.now);
            (queue, "block")
        }
        Left::Rows(rows) => {
            next.emptied_at = None;
            (rows, "table row")
        }
    };
    let is_news = removal.remaining != Some(remaining) && !has_recent_progress(facts, removal);
    if is_news || next.emptied_at != removal.emptied_at {
        (next.remaining, next.last_progress_at) = (Some(remaining), Some(facts.now));
    }
    let mut why = format!("it has yet to hand over {}", count(next.remaining.unwrap_or(remaining), noun));
    let proof_at = next.emptied_at.map(|at| at.plus_seconds(facts.timings.quiet_min));
    if let Some(at) = proof_at.filter(|at| remaining > 0 && *at > facts.now) {
        why = format!(
            "{why}; Garage delays them by ten minutes, so the proof begins at about {at} at the earliest"
        );
    }
    let disconnect = facts.member.disconnect.clone().filter(|_| nodes_up(facts, core, id).is_ok());
    Ok(RemovalStep::keep(&next, Reason::MovingData, &why).with(disconnect))
}

pub(super) fn verify(
    facts: &Facts<'_>,
    core: &Core,
    removal: &Removal,
    id: NodeId,
) -> Result<RemovalStep, Waits> {
    if !is_lost(facts, core, removal, id)? {
        match left(facts, core, id)? {
            Left::Blocks { is_due: false, .. } if removal.emptied_at.is_some() => {}
            Left::Blocks { .. } if removal.emptied_at.is_some() => {
                return Err((Reason::Verifying, "it is still handing over blocks".to_owned()));
            }
            // It was dead and is back, or it got rows again. The proof does not cover what it sends now.
            _ => {
                let next = Removal {
                    emptied_at: None,
                    proof_after: None,
                    ..enter(removal, Phase::Moving, facts.now)
                };
                return Ok(RemovalStep::keep(&next, Reason::MovingData, "it has data to hand over again"));
            }
        }
    }
    proven(facts, core, removal)?;
    if facts.heir.is_some() && (facts.member.has_clients || facts.member.is_last_endpoint) {
        return Err((
            Reason::WaitingForNodes,
            "its clients have yet to be sent to another member".to_owned(),
        ));
    }
    Ok(RemovalStep::keep(
        &enter(removal, Phase::Stopping, facts.now),
        Reason::Stopping,
        "it is being stopped",
    ))
}

/// D8: a proof that began after the handover is True for the current layout, which does not contain the member.
pub(super) fn proven(facts: &Facts<'_>, core: &Core, removal: &Removal) -> Result<(), Waits> {
    if let Some(why) = unsettled(core) {
        return Err((Reason::WaitingForLayout, why));
    }
    receivers::check_content(facts, removal)?;
    match facts.proof.verified.zip(removal.proof_after) {
        Some(((version, started), after)) if version == core.layout.version && started >= after => Ok(()),
        _ if facts.proof.is_stuck => Err((
            Reason::Stalled,
            "the proof of the remaining nodes cannot finish; see FullyReplicated".to_owned(),
        )),
        _ => Err((
            Reason::Verifying,
            match &facts.garage.other_sites.proofs_since {
                Some(Err(why)) => format!("every site must prove its nodes, and {why}"),
                Some(Ok(_)) => {
                    "every site is proving its nodes; FullyReplicated shows the progress of each".to_owned()
                }
                None => VERIFYING.to_owned(),
            },
        )),
    }
}
