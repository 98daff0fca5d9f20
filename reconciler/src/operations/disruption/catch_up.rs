//! Decides whether every storage node has the writes that were made while one of them was down (N31).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::disruption::{Disruption, DisruptionPhase as Phase, run_hash};
use holdfast_crds::reports::status::Time;

use super::Input;
use super::faults::{self, Fault};
use crate::observe::evaluate::Room;
use crate::operations::proof::{Facts, NodeFacts, Timings};

/// The polling interval near the end of a wait. Only an observation can end it.
pub(super) const SOON: Duration = Duration::from_secs(5);
/// The longest polling interval. A machine can reboot within a minute, before Kubernetes reports anything.
const POLL_INTERVAL: Duration = Duration::from_secs(15);

/// What the phase of a record waits for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Waits {
    /// The earliest end of the wait.
    pub(super) until: Option<Time>,
    /// A node that has not yet been observed in the required state.
    pub(super) node: Option<NodeId>,
    /// The longest delay until the next reconcile.
    pub(super) wake_after: Option<Duration>,
}

/// How far the storage nodes have caught up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// What the next call needs as `previous`.
    pub record: Disruption,
    /// The earliest time at which they can have caught up; `None` if they have.
    pub earliest: Option<Time>,
}

/// N31 for a cluster without Kubernetes. `verified_at` is the end of a proof that is still valid.
pub fn progress(
    facts: &Facts<'_>,
    verified_at: Option<Time>,
    timings: &Timings,
    previous: Option<&Disruption>,
) -> Progress {
    let machines = BTreeMap::new();
    let input =
        Input { facts: Ok(facts), machines: &machines, service: None, no_spare: None, verified_at, timings };
    let (mut record, mut waits) = update(&input, facts, previous);
    // The caller may not observe again for a long time. If the disturbance is over, the wait starts now.
    if record.phase == Phase::Away {
        (record, waits) = update(&input, facts, Some(&record));
    }
    Progress { earliest: earliest(facts, timings, &record, &waits), record }
}

/// The earliest time at which the timers end; `None` if they have.
pub(super) fn earliest(
    facts: &Facts<'_>,
    timings: &Timings,
    record: &Disruption,
    waits: &Waits,
) -> Option<Time> {
    let (until, quiet) = (waits.until.unwrap_or(facts.now), facts.quiet_period(timings));
    match record.phase {
        Phase::Away | Phase::Hashing => Some(facts.now.plus_seconds(timings.anti_entropy + quiet)),
        Phase::Comparing => Some(until.plus_seconds(quiet)),
        Phase::Fetching => Some(record.since.unwrap_or(facts.now).plus_seconds(quiet).max(facts.now)),
        Phase::CaughtUp => None,
    }
}

/// Ends the wait, on other evidence than the timers.
pub(super) fn finish(next: &mut Disruption, facts: &Facts<'_>) {
    enter(next, Phase::CaughtUp, facts);
    count(next, facts);
}

/// Applies one observation: discards progress that is no longer valid, then advances as far as possible.
pub(super) fn update(
    input: &Input<'_>,
    facts: &Facts<'_>,
    previous: Option<&Disruption>,
) -> (Disruption, Waits) {
    let mut next = previous.cloned().unwrap_or_default();
    let runs = runs(input, facts, &next);
    if let Some(lacks) = disturbed(facts, &runs, &next) {
        if next.phase != Phase::Away {
            next = Disruption::default();
        }
        // Before the first observation every process looks new, which does not indicate a disturbance.
        if previous.is_some() {
            next.node_id = match lacks {
                Affected::Known(id) => Some(id),
                Affected::Unknown => None,
            };
            next.disturbed_at.get_or_insert(facts.now);
        }
        next.runs = runs;
        next.topology_hash.clone_from(&facts.topology_hash);
        return (next, Waits { wake_after: Some(POLL_INTERVAL), ..Waits::default() });
    }
    next.runs = runs;
    next.topology_hash.clone_from(&facts.topology_hash);
    // A gateway that restarts counts from zero again. The old sum would hide what it counts next.
    if let (Some(then), Some(now)) = (next.missed_writes, missed_writes(facts)) {
        next.missed_writes = Some(then.min(now));
    }
    // A proof is stricter than this check, and has examined every block.
    if next.phase != Phase::CaughtUp && input.verified_at.is_some_and(|at| Some(at) > next.disturbed_at) {
        finish(&mut next, facts);
    }
    let mut waits =
        if facts.site.clock.is_none() { advance(input, facts, &mut next) } else { Waits::default() };
    waits.wake_after = Some(waits.wake_after.map_or(POLL_INTERVAL, |other| other.min(POLL_INTERVAL)));
    (next, waits)
}

/// A node that lists blocks which it needs and lacks, and how many.
pub(super) fn lacking(facts: &Facts<'_>) -> Option<(NodeId, Fault)> {
    facts.local.iter().find_map(|id| Some((*id, faults::blocks(facts, *id)?)))
}

/// A hash that identifies each local node's process. A node without a running Pod keeps its previous hash.
fn runs(input: &Input<'_>, facts: &Facts<'_>, before: &Disruption) -> BTreeMap<NodeId, String> {
    let run = |id: &NodeId| {
        let Some(pod) = facts.site.pods.get(id) else { return Some((*id, before.runs.get(id)?.clone())) };
        let boot = input.machines.get(id).map_or("", |machine| machine.boot_id.as_str());
        Some((*id, run_hash(&pod.uid, pod.restarts, boot)))
    };
    facts.local.iter().filter_map(run).collect()
}

/// The node that may have missed writes.
enum Affected {
    Known(NodeId),
    Unknown,
}

/// A node that is down, full or cut off, or that has restarted since the last observation.
pub(super) fn absent(
    facts: &Facts<'_>,
    runs: &BTreeMap<NodeId, String>,
    before: &Disruption,
) -> Option<NodeId> {
    let is_down = |id: &&NodeId| !facts.up(**id);
    let is_new = |id: &&NodeId| runs.get(*id).is_some_and(|run| before.runs.get(*id) != Some(run));
    let is_full = |id: &&NodeId| matches!(facts.node(**id).map(|node| node.room), Some(Room::None(_)));
    let cut = || facts.unseen.iter().map(|(_, unseen)| *unseen).next();
    let found = facts.storage.iter().find(is_down).or_else(|| facts.storage.iter().find(is_new));
    found.or_else(|| facts.storage.iter().find(is_full)).copied().or_else(cut)
}

/// Whether a node may have missed writes since the last observation.
fn disturbed(facts: &Facts<'_>, runs: &BTreeMap<NodeId, String>, before: &Disruption) -> Option<Affected> {
    if let Some(id) = absent(facts, runs, before) {
        return Some(Affected::Known(id));
    }
    let rose =
        |then: Option<i64>, now: Option<i64>| matches!((then, now), (Some(then), Some(now)) if now > then);
    // During the table comparison, an error restarts only that comparison.
    let errors = before.phase > Phase::Comparing && rose(before.sync_errors, sync_errors(facts));
    // Counters that were not readable when the wait began may have risen at any time since.
    let counted = before.missed_writes.or((before.phase >= Phase::Comparing).then_some(0));
    // A record of an older release has no hash, which is not a change.
    let moved = before.topology_hash.is_some() && before.topology_hash != facts.topology_hash;
    (rose(counted, missed_writes(facts)) || errors || moved).then_some(Affected::Unknown)
}

/// The total sync errors of all storage nodes. `None` if a node does not report them, and in a federation, where an outage
/// of another site causes errors too.
fn sync_errors(facts: &Facts<'_>) -> Option<i64> {
    if facts.remote().next().is_some() {
        return None;
    }
    sum(facts.storage.iter().map(|id| facts.node(*id)?.incarnation.sync_errors))
}

fn failed_sync_calls(facts: &Facts<'_>) -> Option<i64> {
    sum(facts.local.iter().map(|id| facts.node(*id)?.sync_rpc_errors))
}

fn missed_writes(facts: &Facts<'_>) -> Option<i64> {
    sum(facts.local.iter().map(|id| facts.node(*id)?.missed_writes))
}

fn sum(mut counts: impl Iterator<Item = Option<i64>>) -> Option<i64> {
    counts.try_fold(0_i64, |sum, count| Some(sum.saturating_add(count?)))
}

fn enter(next: &mut Disruption, phase: Phase, facts: &Facts<'_>) {
    next.phase = phase;
    next.since = Some(facts.now);
    next.waits_for_node_ids = match phase {
        Phase::Away | Phase::CaughtUp => BTreeSet::new(),
        Phase::Hashing | Phase::Comparing => facts.storage.clone(),
        Phase::Fetching => facts.local.clone(),
    };
}

/// Records the current error counters as the baseline.
fn count(next: &mut Disruption, facts: &Facts<'_>) {
    next.sync_errors = sync_errors(facts);
    next.failed_sync_calls = failed_sync_calls(facts);
    next.missed_writes = missed_writes(facts).or(next.missed_writes);
}

fn advance(input: &Input<'_>, facts: &Facts<'_>, next: &mut Disruption) -> Waits {
    if let Some(id) = facts.storage.iter().find(|id| !facts.reporting(**id)) {
        // A late response discards no progress, but this reconcile cannot advance.
        return Waits { node: Some(*id), ..Waits::default() };
    }
    if next.phase == Phase::Away {
        enter(next, Phase::Hashing, facts);
        next.missed_writes = missed_writes(facts);
    }
    if next.phase == Phase::Hashing {
        // A comparison that is already running may be past the missing items, and a new one skips items that are not hashed
        // yet.
        if !all_seen(facts, next, |node| is_synced(node) && is_hashed(node)) {
            return waits_for_node(next);
        }
        enter(next, Phase::Comparing, facts);
        count(next, facts);
    }
    if next.phase == Phase::Comparing {
        // A comparison skips an unreachable node and still completes.
        let failed = |then: Option<i64>, now: Option<i64>| matches!((then, now), (Some(then), Some(now)) if now != then);
        if failed(next.sync_errors, sync_errors(facts))
            || failed(next.failed_sync_calls, failed_sync_calls(facts))
        {
            enter(next, Phase::Hashing, facts);
            return waits_for_node(next);
        }
        next.failed_sync_calls = next.failed_sync_calls.or_else(|| failed_sync_calls(facts));
        if let Some(waits) = waits_until(facts, next, input.timings.anti_entropy) {
            return waits;
        }
        if !all_seen(facts, next, is_synced) {
            return waits_for_node(next);
        }
        enter(next, Phase::Fetching, facts);
    }
    if lacking(facts).is_some() {
        // The list empties on a retry while the blocks are still missing.
        if next.phase != Phase::Fetching || next.since.is_some() {
            enter(next, Phase::Fetching, facts);
            next.since = None;
        }
        return Waits::default();
    }
    if next.phase == Phase::Fetching {
        if next.since.is_none() {
            next.since = Some(facts.now);
        }
        if let Some(waits) = waits_until(facts, next, facts.quiet_period(input.timings)) {
            return waits;
        }
        if !all_seen(facts, next, |node| {
            node.workers.as_ref().is_some_and(|workers| workers.resync.nothing_due())
        }) {
            return waits_for_node(next);
        }
        enter(next, Phase::CaughtUp, facts);
    }
    Waits::default()
}

/// The remaining wait, until this phase has lasted `seconds`. A start in the future means that the clock went back, so the
/// wait restarts.
fn waits_until(facts: &Facts<'_>, next: &mut Disruption, seconds: i64) -> Option<Waits> {
    let since = next.since.filter(|since| *since <= facts.now).unwrap_or(facts.now);
    next.since = Some(since);
    let until = since.plus_seconds(seconds);
    let rest = u64::try_from(until.seconds_since(facts.now)).ok().filter(|rest| *rest > 0)?;
    Some(Waits { until: Some(until), node: None, wake_after: Some(Duration::from_secs(rest).max(SOON)) })
}

fn waits_for_node(next: &Disruption) -> Waits {
    Waits { until: None, node: next.waits_for_node_ids.first().copied(), wake_after: Some(SOON) }
}

/// Stops waiting for each node that meets the condition now, and returns whether none is left. Under write load, the nodes
/// never all meet it in the same reconcile.
fn all_seen(facts: &Facts<'_>, next: &mut Disruption, meets_condition: impl Fn(&NodeFacts) -> bool) -> bool {
    next.waits_for_node_ids
        .retain(|id| !facts.node(*id).is_some_and(|node| node.reporting && meets_condition(node)));
    next.waits_for_node_ids.is_empty()
}

/// Whether no table comparison is running on the node.
fn is_synced(node: &NodeFacts) -> bool {
    let tables = node.workers.as_ref().and_then(|workers| workers.tables.as_ref());
    tables.is_some_and(|tables| tables.idle_and_empty)
}

/// Whether all of the node's items are in its Merkle trees, and so can be compared.
fn is_hashed(node: &NodeFacts) -> bool {
    node.workers.as_ref().is_some_and(|workers| workers.metadata_queue == Some(0))
}
