//! Starts one scrub at a time, and decides when it has read every block (W4 to W6).

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::content::{ContentProof, Scrub};
use holdfast_crds::reports::databases::DatabaseRecord;
use holdfast_crds::reports::status::Time;

use super::Input;
use crate::act::Action;
use crate::garage::{Activity, ScrubCommand, ScrubWorker};
use crate::operations::health::{process, workers};
use crate::operations::proof::{Facts, Timings};

/// How often the scrub of one node is started.
const MAX_LAUNCHES: i32 = 3;

const DISABLED: &str = "scrubs are disabled (disable_scrub, or spec.blocks.disableScrub)";

/// What follows from one observation of a node.
enum Next {
    /// Its scrub is running, or was just told to start.
    Running,
    /// A description that completes "waiting for".
    Wait(String),
    /// Its scrub starts. The previous one ended at this time.
    Start(Time),
    Completed,
    Failed(String),
}

/// Returns the command to send, and what the scrubs wait for.
pub(super) fn advance(
    record: &mut ContentProof,
    facts: &Facts<'_>,
    input: &Input<'_>,
) -> (Option<Action>, Option<String>) {
    let (timings, obstacle) = (input.timings, || obstacle(facts, input.databases));
    if let Some(mut scrub) = record.current.take() {
        let node = scrub.node_id;
        match follow(&mut scrub, facts, timings) {
            Next::Completed => end(record, facts, node, Some(scrub.started_at), None),
            Next::Failed(why) => {
                end(record, facts, node, Some(scrub.started_at), Some(why));
                // The rest of a failing disk could take days, and would not change the result.
                return (Some(Action::Scrub { node, command: ScrubCommand::Cancel }), None);
            }
            Next::Start(previous) if obstacle().is_none() => {
                return (Some(start(record, facts, node, previous, scrub.launches)), None);
            }
            next => {
                record.current = Some(scrub);
                let waits_for = match next {
                    Next::Wait(what) => Some(what),
                    Next::Start(_) => obstacle(),
                    _ => None,
                };
                return (None, waits_for);
            }
        }
    }
    let open: Vec<NodeId> =
        record.nodes.iter().filter(|node| node.ended_at.is_none()).map(|node| node.node_id).collect();
    if record.nodes.is_empty() {
        return (None, Some("a storage node of this site in the layout".to_owned()));
    }
    if let Some(what) = obstacle().filter(|_| !open.is_empty()) {
        return (None, Some(what));
    }
    let mut waits_for = None;
    for node in open {
        match readiness(facts, node) {
            Next::Start(previous) => return (Some(start(record, facts, node, previous, 0)), None),
            Next::Failed(why) => end(record, facts, node, None, Some(why)),
            Next::Wait(what) => waits_for = waits_for.or(Some(what)),
            Next::Running | Next::Completed => {}
        }
    }
    (None, waits_for)
}

/// What keeps any scrub from starting. One that is running continues.
fn obstacle(facts: &Facts<'_>, databases: &[DatabaseRecord]) -> Option<String> {
    // The date of the last scrub is evidence of lost metadata (P36), and a new scrub replaces it.
    let why = if databases.iter().any(|record| record.suspected_loss.is_some()) {
        "metadata may be lost (see FullyReplicated)"
    } else if databases.iter().all(|record| record.intact.is_none()) {
        "its metadata databases were not checked yet"
    } else if let Some(busy) = &facts.site.busy {
        &busy.what
    } else if facts.site.serviced.is_some() {
        "a member is out of service"
    } else {
        facts.site.clock?
    };
    Some(format!("the site, because {why}"))
}

/// A node's scrub worker and what it is doing.
fn observe<'a>(facts: &Facts<'a>, node: NodeId) -> Result<(ScrubWorker<'a>, Activity), Next> {
    let wait = |what: &str| Next::Wait(format!("node {} {what}", node.short()));
    let workers = workers(facts, node).ok_or_else(|| wait("to be up and to answer"))?;
    let worker = ScrubWorker::find(workers).ok_or_else(|| Next::Failed(DISABLED.to_owned()))?;
    let unreadable = || Next::Failed("its scrub worker reports its state in an unknown form".to_owned());
    Ok((worker, worker.activity().ok_or_else(unreadable)?))
}

/// W4: a scrub that is already running has read some blocks at an unknown time, with unknown errors. It is not cancelled, because
/// Garage would start its own again at once.
fn readiness(facts: &Facts<'_>, node: NodeId) -> Next {
    match observe(facts, node) {
        Err(next) => next,
        Ok((_, Activity::Idle(previous))) => Next::Start(previous),
        Ok((_, Activity::Running(percent))) => {
            Next::Wait(format!("the end of an earlier scrub of node {} ({percent}%)", node.short()))
        }
        Ok((_, Activity::Paused(_))) => paused(node),
    }
}

fn paused(node: NodeId) -> Next {
    Next::Wait(format!(
        "the scrub of node {}, which someone has paused: run `garage repair --yes scrub resume` on that node",
        node.short()
    ))
}

fn start(
    record: &mut ContentProof,
    facts: &Facts<'_>,
    node: NodeId,
    previous: Time,
    launches: i32,
) -> Action {
    let worker = workers(facts, node).and_then(ScrubWorker::find);
    record.current = Some(Scrub {
        node_id: node,
        started_at: facts.now,
        launches: launches + 1,
        previous_scrub_at: previous,
        process: process(facts, node),
        errors: worker.map_or(0, errors),
        has_unseen_errors: false,
        percent: 0,
        observed_at: facts.now,
    });
    Action::Scrub { node, command: ScrubCommand::Start }
}

fn errors(worker: ScrubWorker<'_>) -> i64 {
    i64::try_from(worker.0.errors).unwrap_or(i64::MAX)
}

fn end(
    record: &mut ContentProof,
    facts: &Facts<'_>,
    id: NodeId,
    began: Option<Time>,
    failure: Option<String>,
) {
    if let Some(node) = record.nodes.iter_mut().find(|node| node.node_id == id) {
        (node.started_at, node.ended_at, node.failure) = (began, Some(facts.now), failure);
    }
}

/// Updates a started scrub with one observation.
fn follow(scrub: &mut Scrub, facts: &Facts<'_>, timings: &Timings) -> Next {
    let (worker, activity) = match observe(facts, scrub.node_id) {
        Ok(seen) => seen,
        Err(next) => return next,
    };
    let percent = match activity {
        Activity::Running(percent) | Activity::Paused(percent) => percent,
        Activity::Idle(last) if last > scrub.previous_scrub_at => 100,
        Activity::Idle(_) => scrub.percent,
    };
    let (process, unobserved) = (process(facts, scrub.node_id), facts.now.seconds_since(scrub.observed_at));
    // W6: a restart resets the count of errors, and the scrub continues from its last checkpoint.
    if process != scrub.process && !process.is_empty() || errors(worker) < scrub.errors {
        scrub.has_unseen_errors |= unobserved > timings.silence && percent > scrub.percent + 1;
        (scrub.process, scrub.errors) = (process, 0);
    }
    // W5: Garage skips a block that it cannot read, and still completes the scrub. It shows only the last error.
    let new_errors = errors(worker) - std::mem::replace(&mut scrub.errors, errors(worker));
    if new_errors > 0 && worker.has_read_error() {
        let error = worker.0.last_error.as_deref().unwrap_or("Garage does not name the error");
        return Next::Failed(format!("its scrub could not read a block ({error})"));
    }
    scrub.has_unseen_errors |= new_errors > 1 || new_errors > 0 && worker.was_overloaded();
    if percent != scrub.percent || !(0..timings.progress_step).contains(&unobserved) {
        (scrub.percent, scrub.observed_at) = (percent, facts.now);
    }
    let Activity::Idle(last) = activity else {
        return if matches!(activity, Activity::Paused(_)) { paused(scrub.node_id) } else { Next::Running };
    };
    let why = match (last > scrub.previous_scrub_at, scrub.has_unseen_errors) {
        (true, false) => return Next::Completed,
        (true, true) => {
            "may have skipped a block. This need not be a fault of the disk: see 'A scrub that may have skipped a block' in the manual"
        }
        (false, _) if (0..timings.lost_launch).contains(&facts.now.seconds_since(scrub.started_at)) => {
            return Next::Running;
        }
        (false, _) => {
            "did not start or was cancelled; check its log, and that the admin token may launch repairs"
        }
    };
    if scrub.launches >= MAX_LAUNCHES {
        return Next::Failed(format!("its scrub was started {MAX_LAUNCHES} times, and the last one {why}"));
    }
    // W5: until a corrupt block is fetched again, its `.corrupted` file is an error of the next scrub. A lost block never returns.
    if is_fetching(facts, scrub.node_id) && facts.now.seconds_since(last).abs() < timings.stalled {
        let node = scrub.node_id.short();
        return Next::Wait(format!("node {node} to fetch its missing blocks, before its scrub is repeated"));
    }
    Next::Start(last)
}

/// Whether a node may have a block left to fetch.
fn is_fetching(facts: &Facts<'_>, id: NodeId) -> bool {
    facts.node(id).is_none_or(|node| {
        node.block_errors != Some(0) || !node.workers.as_ref().is_some_and(|it| it.resync.nothing_due())
    })
}
