//! P53, N172: empty queues end a wait. Pure.
//!
//! A block leaves the resync queue only after a successful check, so an empty queue hides no missing block.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::catch_up::QueueWatch;
use holdfast_crds::reports::disruption::{Disruption, DisruptionPhase};
use holdfast_crds::reports::status::{Phase, Redundancy, Time};

use super::catch_up;
use crate::garage::{Counters, Pages, Worker, WorkerState};
use crate::observe::{FailedReads, GarageView};
use crate::operations::proof::{self, Difference, EarlyEnd, Facts, ProofDecision, Settings, Site, Timings};

/// The seconds between the two observations. The deferred worker keeps a check for two (G24).
const GAP: i64 = 3;
/// A live peer answers a ping every 16 seconds.
const HEARD_WITHIN: i64 = 30;
/// Garage and Kubernetes each round a time to whole seconds.
const ROUNDING: i64 = 2;

/// As [`proof::step`] for a cluster without Kubernetes, but empty queues end the quiet period. Save it with the proof.
pub fn prove(
    watch: &mut QueueWatch,
    site: &Site,
    garage: &GarageView,
    pages: &Pages,
    previous: Option<&Redundancy>,
    now: Time,
    settings: &Settings,
) -> ProofDecision {
    let facts = Facts::read(site, garage, now, settings).ok();
    let early_end = early_end(watch, facts.as_ref(), pages, None, previous);
    let step =
        proof::step_with_causes(site, garage, &FailedReads::default(), early_end, previous, now, settings);
    if let Some(facts) = &facts {
        compare(watch, facts, verified_at(step.redundancy.as_ref()), &settings.timings);
    }
    step
}

/// Whether the quiet period of the stored proof may end now; `None` outside of one.
pub(crate) fn early_end(
    watch: &mut QueueWatch,
    facts: Option<&Facts<'_>>,
    pages: &Pages,
    disruption: Option<&Disruption>,
    proof: Option<&Redundancy>,
) -> Option<EarlyEnd> {
    let before = watch.empty_since.take();
    let (proof, comparison) = (proof?.verification.as_ref()?, disruption.or(watch.comparison.as_ref()));
    let (facts, quiet_since) = facts.zip(proof.evidence.as_ref()?.quiet_since)?;
    // With more nodes than copies, the tables turns that were still to come may not have had the rows.
    let drained = if comparison
        .is_some_and(|it| it.disturbed_at > proof.started_at && it.phase < DisruptionPhase::Fetching)
    {
        Err("the nodes catch up on the writes that they missed during the proof".to_owned())
    } else {
        drained(watch, facts, pages, comparison)
    };
    watch.empty_since = before.filter(|since| *since >= quiet_since);
    Some(
        confirm(&mut watch.empty_since, drained, facts.now)
            .map_err(|when| format!("it ends earlier if {when}")),
    )
}

/// Keeps its own record of N31.
pub(super) fn compare(
    watch: &mut QueueWatch,
    facts: &Facts<'_>,
    verified_at: Option<Time>,
    timings: &Timings,
) {
    let before = watch.comparison.take();
    let mut after = catch_up::progress(facts, verified_at, timings, before.as_ref()).record;
    if before.is_none() {
        // A proof that is already running may have been disturbed before this record began.
        after.disturbed_at = Some(facts.now);
    }
    follow(watch, before.as_ref(), &after);
    watch.comparison = Some(after);
}

/// Follows one step of a record of N31.
pub(super) fn follow(watch: &mut QueueWatch, before: Option<&Disruption>, after: &Disruption) {
    watch.comparison = None;
    watch.newcomer = before.and_then(|before| {
        let changed: Vec<_> =
            after.runs.keys().filter(|id| before.runs.get(id) != after.runs.get(id)).collect();
        match (proof::difference(before.topology_hash.as_ref()?, after.topology_hash.as_ref()?), &changed[..])
        {
            (Some(Difference::Nodes), [id]) if !before.runs.contains_key(id) => Some(**id),
            (None, []) if before.disturbed_at == after.disturbed_at => watch.newcomer,
            _ => None,
        }
    });
}

/// Whether no node has work left in this observation. The error completes the sentence "it ends earlier if".
pub(super) fn drained(
    watch: &QueueWatch,
    facts: &Facts<'_>,
    pages: &Pages,
    comparison: Option<&Disruption>,
) -> Result<(), String> {
    let mut all = Vec::new();
    for id in &facts.storage {
        let unread = || format!("the metrics page of node {} can be read", id.short());
        all.push((*id, pages.get(id).ok_or_else(unread)?));
    }
    // A node that has left the layout may still have the only copy of a block (G59).
    let is_handing_over = |id: &NodeId| facts.workers(*id).is_some_and(|it| it.resync.queue > Some(0));
    let mut others = facts.nodes.keys().filter(|id| !facts.storage.contains(id));
    if all.iter().any(|(_, page)| page.has_checks) || others.any(is_handing_over) {
        return Err("the resync queues become empty, usually ten minutes after the last write".to_owned());
    }
    let are_skipped_tables_synced = all.len() == 1
        || comparison.is_some_and(|it| it.phase >= DisruptionPhase::Fetching)
        || all.iter().all(|(_, page)| page.skipped.iter().all(|table| !table.has_rows))
        || watch
            .newcomer
            .is_some_and(|new| all.iter().all(|(id, page)| *id == new || has_filled(facts, page, new)));
    if !are_skipped_tables_synced {
        return Err("Garage's periodic sync of multipart uploads and K2V items completes first".to_owned());
    }
    let is_at_rest = |id: &NodeId| workers(facts, *id).iter().all(has_no_work);
    if unheard(facts).is_some()
        || !facts.storage.iter().all(|id| facts.reporting(*id))
        || !facts.nodes.keys().all(is_at_rest)
    {
        return Err(STAY_IDLE.to_owned());
    }
    Ok(())
}

const STAY_IDLE: &str = "all nodes stay connected and idle";

/// When a proof that is still valid was completed.
pub(crate) fn verified_at(proof: Option<&Redundancy>) -> Option<Time> {
    proof?.verification.as_ref().filter(|it| it.phase == Phase::Verified)?.verified_at
}

/// Requires a second observation. Workers and pages are read at the same time, so one can miss a check that moves between them.
pub(super) fn confirm(
    since: &mut Option<Time>,
    drained: Result<(), String>,
    now: Time,
) -> Result<(), String> {
    let first = since.take().filter(|it| *it <= now).unwrap_or(now);
    drained?;
    *since = Some(first);
    if now.seconds_since(first) >= GAP { Ok(()) } else { Err(STAY_IDLE.to_owned()) }
}

/// A change of the layout syncs every table, and the calls to a new identity are counted from zero.
fn has_filled(facts: &Facts<'_>, page: &Counters, newcomer: NodeId) -> bool {
    page.skipped.iter().filter(|table| table.has_rows).all(|table| {
        table.syncs.to([newcomer].into_iter()) > 0 && table.failed.to(facts.storage.iter().copied()) == 0
    })
}

/// False for a worker that may yet deliver a row or queue a check.
fn has_no_work(worker: &Worker) -> bool {
    if worker.name.starts_with("Block resync worker") {
        // Its own figure for the queue can be stale.
        return worker.state == WorkerState::Idle && worker.consecutive_errors == 0;
    }
    ![" sync", " Merkle", " queue", " deferred worker"].iter().any(|kind| worker.name.ends_with(kind))
        || is_idle(worker)
}

pub(super) fn is_idle(worker: &Worker) -> bool {
    worker.state == WorkerState::Idle && worker.queue_length == Some(0)
}

/// Empty for a node that does not report.
pub(super) fn workers<'a>(facts: &Facts<'a>, id: NodeId) -> &'a [Worker] {
    facts.garage.workers.get(&id).and_then(|it| it.as_deref().ok()).unwrap_or_default()
}

/// A storage node whose current process has not answered a recent ping of every other. "Up" alone can be the dead connection to its
/// previous process (G35).
pub(super) fn unheard(facts: &Facts<'_>) -> Option<NodeId> {
    let hears = |viewer: &NodeId, id: &NodeId| {
        let view = facts.garage.peer_views.as_ref()?.get(viewer)?.as_ref().ok()?;
        let ago = i64::try_from(*view.heard.get(id)?).ok()?;
        let age = facts.now.seconds_since(facts.site.pods.get(id)?.started_at?);
        // A start far in the future came from a wrong clock.
        Some(ago < if age < -HEARD_WITHIN { HEARD_WITHIN } else { age.min(HEARD_WITHIN) } - ROUNDING)
    };
    let all = &facts.storage;
    all.iter().copied().find(|id| all.iter().any(|viewer| viewer != id && hears(viewer, id) != Some(true)))
}
