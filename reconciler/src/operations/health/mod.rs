//! Follows the signs of a failing disk on each local storage node (W1 to W3). Pure.

#[cfg(test)]
pub(crate) mod tests;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::health::{CorruptionCounters, FailingWorker, MemberHealth, ScrubState};

use crate::garage::{Activity, ScrubWorker, Worker, WorkerState};
use crate::observe::databases::is_completed;
use crate::operations::proof::Facts;

/// As many as the CRD allows.
const MOST_WORKERS: usize = 8;
/// For how long an error of the scrub worker is reported, in seconds. It goes on to the next block, so its errors are not in a row.
const READ_ERROR_SHOWN: u64 = 86_400;

/// The next records, sorted by identity. Without `facts`, Garage was not observed.
pub fn follow(facts: Option<&Facts<'_>>, previous: &[MemberHealth]) -> Vec<MemberHealth> {
    let unobserved = |record: &MemberHealth| MemberHealth { observed: false, ..record.clone() };
    let Some(facts) = facts else { return previous.iter().map(unobserved).collect() };
    let mut records: Vec<MemberHealth> = Vec::new();
    for id in facts.local.iter().copied().chain(facts.without) {
        let known = previous.iter().find(|record| record.node_id == id);
        let mut record = known.map_or_else(|| MemberHealth::unknown(id), unobserved);
        if let Some(workers) = workers(facts, id) {
            record.observed = true;
            count_corruption(&mut record, facts, workers);
            follow_scrub(&mut record, facts, workers);
            record.failing_workers = failing(facts, workers, &record.failing_workers);
        }
        records.push(record);
    }
    records.sort_by_key(|record| record.node_id);
    records
}

/// The workers of a node that has run long enough to list them all.
pub(crate) fn workers<'a>(facts: &Facts<'a>, id: NodeId) -> Option<&'a [Worker]> {
    facts.garage.workers.get(&id)?.as_deref().ok().filter(|_| facts.up(id))
}

/// Identifies a node's process. Empty if it is unknown.
pub(crate) fn process(facts: &Facts<'_>, id: NodeId) -> String {
    facts.site.pods.get(&id).map_or_default(|pod| format!("{}/{}", pod.uid, pod.restarts))
}

/// W1. The two counts are read at different moments, so each is compared with its value at the start of the process, and their
/// rises are never added.
fn count_corruption(record: &mut MemberHealth, facts: &Facts<'_>, workers: &[Worker]) {
    let signed = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let process = process(facts, record.node_id);
    let since_start = facts.garage.corrupt_blocks.get(&record.node_id).filter(|_| !process.is_empty());
    let since_start = since_start.copied().map(signed);
    let scrubs = ScrubWorker::find(workers).and_then(|worker| worker.0.persistent_errors).map(signed);
    if since_start.is_none() && scrubs.is_none() {
        return;
    }
    let known = record.corrupt_blocks.unwrap_or(0);
    let is_new = record.counters.as_ref().is_none_or(|it| it.process != process && !process.is_empty());
    let mut counters = record.counters.take().unwrap_or_default();
    let (since_start, scrubs) = (since_start.unwrap_or(0), scrubs.unwrap_or(counters.scrubs));
    if is_new {
        // The scrub worker has no count while scrubs are disabled, and a lower one after its file was lost.
        let last = counters.scrubs.min(scrubs);
        let unobserved = (scrubs - last).saturating_sub(since_start).max(0);
        counters = CorruptionCounters {
            process,
            before_process: known.saturating_add(unobserved),
            scrubs_before_process: last + unobserved,
            scrubs,
        };
    }
    counters.scrubs = scrubs;
    let in_process = since_start.max(scrubs.saturating_sub(counters.scrubs_before_process));
    let total = counters.before_process.saturating_add(in_process).max(known);
    if total > known {
        record.last_corruption_at = Some(facts.now);
    }
    (record.corrupt_blocks, record.counters) = (Some(total), Some(counters));
}

/// W2. While a scrub runs, Garage does not report the end of the last one, so the record keeps it.
fn follow_scrub(record: &mut MemberHealth, facts: &Facts<'_>, workers: &[Worker]) {
    record.scrub = match ScrubWorker::find(workers).map(ScrubWorker::activity) {
        None => Some(ScrubState::Disabled),
        Some(None) => None,
        Some(Some(Activity::Running(_))) => Some(ScrubState::Running),
        Some(Some(Activity::Paused(_))) => Some(ScrubState::Paused),
        Some(Some(Activity::Idle(last))) => {
            record.never_scrubbed = !is_completed(last);
            record.last_scrub_at = is_completed(last).then_some(last);
            Some(ScrubState::Idle)
        }
    };
    let since = record.unscrubbed_since.filter(|since| *since <= facts.now).unwrap_or(facts.now);
    record.unscrubbed_since = record.last_scrub_at.is_none().then_some(since);
}

/// W3. A worker keeps the error with which it was first listed, because each new text would write the status.
fn failing(facts: &Facts<'_>, workers: &[Worker], previous: &[FailingWorker]) -> Vec<FailingWorker> {
    let scrub = ScrubWorker::find(workers);
    let is_whole = facts.without.is_none() && facts.core.layout.roles.keys().all(|id| is_up(facts, *id));
    let is_failing = |worker: &&Worker| {
        if let Some(scrub) = scrub.filter(|scrub| scrub.0.id == worker.id) {
            let is_known = worker.errors > 0 && previous.iter().any(|known| known.name == worker.name);
            let is_recent = worker.last_error_secs_ago.is_none_or(|ago| ago < READ_ERROR_SHOWN);
            return (scrub.has_read_error() || is_known) && is_recent;
        }
        // The others call their peers, and also fail because of those.
        let is_local = worker.name.ends_with(" Merkle") || worker.name.starts_with("Block resync worker");
        worker.consecutive_errors > 1 && worker.state != WorkerState::Done && (is_local || is_whole)
    };
    let describe = |worker: &Worker| {
        let known = previous.iter().find(|known| known.name == worker.name).cloned();
        known.unwrap_or_else(|| FailingWorker {
            name: worker.name.to_string(),
            error: worker.last_error.clone(),
        })
    };
    workers.iter().filter(is_failing).take(MOST_WORKERS).map(describe).collect()
}

fn is_up(facts: &Facts<'_>, id: NodeId) -> bool {
    facts.core.nodes.get(&id).is_some_and(|node| node.is_up)
}
