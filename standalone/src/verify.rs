//! `garage-holdfast verify`: runs a proof from start to finish.

mod due;
mod open;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::{ConditionStatus, FullyReplicatedReason as Reason};
use holdfast_crds::reports::status::{DeferReason, Phase, Time};
use holdfast_reconciler::controller_runtime::requeue::{ACTIVE, AFTER_ACTION};
use holdfast_reconciler::observe::evaluate;
use holdfast_reconciler::operations::proof::{self, Condition, Settings, Timings};
use holdfast_terminal::progress::{self, Progress};
use jiff::Timestamp;
use serde::Serialize;

pub use self::due::DueFlags;
use self::open::open;
pub(crate) use self::open::operated;
pub(crate) use self::open::{reached, refuse_closed, refuse_operated, unasked};
use crate::access::Access;
use crate::cli::{Verify, Waits};
use crate::evidence::Record;
use crate::observation::Observation;
use crate::session::{Reconciled, Session, has_launched, is_unfinished, is_young};
use crate::{Content, Failure, backlog, confirm, content, fetched, first_proof, missing_blocks};
use holdfast_terminal::code;
use holdfast_terminal::nodes::{Member, Node, State, nodes};
use holdfast_terminal::screen::{self, Screen};
use holdfast_terminal::style::span;

/// A failure must persist this long.
const FAILURE_GRACE: Duration = Duration::from_secs(8);
/// How long an unavailable cluster is tolerated without `--timeout`.
pub(crate) const MAX_OUTAGE: Duration = Duration::from_secs(120);

/// How a proof ended, for programs.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Outcome {
    /// Whether every block is proven to be on every node that should hold it.
    pub proven: bool,
    /// The reason, as the condition `FullyReplicated` has it on Kubernetes.
    pub reason: &'static str,
    /// The message.
    pub message: String,
    /// No block scan of this proof began before this time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_scan_at: Option<Time>,
    /// The file that keeps it.
    pub state: String,
    /// The storage nodes.
    pub nodes: Vec<Node>,
    /// The missing blocks that each node fetched during the proof.
    pub fetched_blocks: BTreeMap<NodeId, u64>,
    /// The result of `--content`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<Content>,
}

impl Outcome {
    /// The result, and a final line with what was repaired.
    pub fn text(&self) -> String {
        let named = |node: &'_ Node| Some((node.member.clone()?, *self.fetched_blocks.get(&node.node_id?)?));
        let fetched: Vec<(String, u64)> = self.nodes.iter().filter_map(named).collect();
        let repaired = progress::repaired(fetched.iter().map(|(name, blocks)| (name.as_str(), *blocks)));
        let content = self.content.as_ref().map_or_default(Content::line);
        format!("{}: {}\n{content}{repaired}\n", self.reason, self.message)
    }
}

/// What a reconciliation means for the command.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Verdict {
    Proven,
    Waiting,
    /// A failure, with its exit code.
    Ends(u8),
}

/// Runs a proof. Returns the outcome, or a failure with its exit code.
///
/// # Errors
/// Whatever ends it without a proof.
pub async fn run(
    args: &Verify,
    timings: &Timings,
    variable: impl Fn(&str) -> Option<String>,
    screen: &mut Screen,
) -> Result<Outcome, (Failure, Option<Box<Outcome>>)> {
    let begun = Instant::now();
    let left = || args.timeout.map(|timeout| timeout.saturating_sub(begun.elapsed()));
    let without_outcome = |failure| (failure, None);
    let mut access = Access::find(&args.flags, &variable).map_err(without_outcome)?;
    let http = access.http().map_err(without_outcome)?;
    let settings = Settings { timings: timings.clone() };
    due::require(args, &mut access, &http, &settings, &variable).await?;
    let (mut session, observation) = loop {
        match Box::pin(open(args, &mut access, &http, &settings, &variable, screen)).await {
            Ok(opened) => break opened,
            Err(failure)
                if args.keep_waiting
                    && failure.code == code::ACT
                    && left().is_none_or(|left| !left.is_zero()) =>
            {
                screen.show(format!("waiting: {}\n", failure.what));
                tokio::time::sleep(left().map_or(every(timings), |left| left.min(every(timings)))).await;
            }
            Err(failure) => return Err(without_outcome(failure)),
        }
    };
    Box::pin(confirm_first_proof(args, &session, &observation, screen)).await.map_err(without_outcome)?;
    let mut options = ProofOptions {
        resumes: continues(args, &session.record),
        begun,
        timeout: args.timeout,
        keep_waiting: args.keep_waiting,
        failure_grace: FAILURE_GRACE,
        waits: args.waits,
    };
    if args.content {
        let is_later = Box::pin(content::scrub(&mut session, args.again, options, screen)).await;
        options.resumes &= is_later.map_err(without_outcome)?;
    }
    if !options.resumes {
        session.record.fetched.clear();
    }
    screen.say(Some(introduction(&session, options, true)));
    let mut outcome = prove(&mut session, options, screen, async |_, _, _| Ok(())).await?;
    if args.content {
        outcome.content =
            Some(Box::pin(content::conclude(&mut session, screen)).await.map_err(without_outcome)?);
    }
    // The proof was the last step of any replacement.
    let finish = |record: &mut Record| {
        record.replacing = None;
        // Only the identities that have no role yet may still get one.
        record.manual_swaps.retain(|id, _| !outcome.nodes.iter().any(|node| node.node_id == Some(*id)));
    };
    session.update(finish).map_err(without_outcome)?;
    match outcome.content.as_ref().and_then(Content::failure) {
        Some(failure) => Err((failure, Some(Box::new(outcome)))),
        None => Ok(outcome),
    }
}

/// Asks before a proof whose repairs may delete blocks that are still needed.
async fn confirm_first_proof(
    args: &Verify,
    session: &Session,
    observation: &Observation,
    screen: &mut Screen,
) -> Result<(), Failure> {
    let Some(question) = first_proof::question(session, observation, screen).await else { return Ok(()) };
    screen.say(Some(question));
    let what = match if args.yes { Some(true) } else { confirm::ask().await } {
        Some(true) => return Ok(()),
        Some(false) => "not confirmed",
        None => "no answer on standard input: run the command once in a terminal or with --yes",
    };
    Err(Failure::with(code::ACT, format!("{what}; no repair was started")))
}

/// How a proof is run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ProofOptions {
    /// Whether it continues the proof in the state file.
    pub resumes: bool,
    /// When the command began.
    pub begun: Instant,
    pub timeout: Option<Duration>,
    pub keep_waiting: bool,
    /// How long a failure must persist.
    pub failure_grace: Duration,
    pub waits: Waits,
}

/// The pause between two observations: at least two fit into the shortest wait that ends with one.
pub(crate) fn every(timings: &Timings) -> Duration {
    Duration::from_secs((timings.clean_gap / 2).max(1).unsigned_abs()).min(ACTIVE)
}

/// Runs the proof to its end, and calls `after_each` after each step.
pub(crate) async fn prove(
    session: &mut Session,
    options: ProofOptions,
    screen: &mut Screen,
    mut after_each: impl AsyncFnMut(&mut Session, &Observation, &mut Screen) -> Result<(), Failure>,
) -> Result<Outcome, (Failure, Option<Box<Outcome>>)> {
    let left = || options.timeout.map(|timeout| timeout.saturating_sub(options.begun.elapsed()));
    let without_outcome = |failure| (failure, None);
    let timings = &session.settings.timings.clone();
    if !options.resumes && has_expired(&session.record) {
        screen.say(Some(
            "The unfinished proof made no progress for more than a day, so it starts again.".to_owned(),
        ));
    }
    // A node counts as up some seconds after its start, whose time is unknown.
    while is_young(&session.record, timings, Time::new(Timestamp::now())) {
        screen.show(format!(
            "observing the nodes for {} s before the proof starts\n",
            timings.settled_start + 1
        ));
        tokio::time::sleep(AFTER_ACTION).await;
        Box::pin(session.meet()).await;
    }
    if !options.resumes {
        session.record.request = Some(Timestamp::now().to_string());
    }

    let mut bad: Option<(Verdict, Instant)> = None;
    let (mut answered, mut progress) =
        (Instant::now(), Progress::with_rpc_timeout(session.access.rpc_timeout));
    loop {
        let (previous, observed_at) = (session.record.redundancy.clone(), Time::new(Timestamp::now()));
        let reconciled = Box::pin(session.reconcile(options.waits)).await.map_err(without_outcome)?;
        after_each(session, &reconciled.look, screen).await.map_err(without_outcome)?;
        let verdict = verdict_of(&reconciled.condition, &session.record, options.keep_waiting);
        if reconciled.condition.reason != Reason::NotObserved {
            answered = Instant::now();
        }
        let outcome = outcome(session, &reconciled);
        match &verdict {
            Verdict::Proven => return Ok(outcome),
            Verdict::Ends(code) => {
                let since = bad
                    .as_ref()
                    .filter(|(before, _)| *before == verdict)
                    .map_or_else(Instant::now, |(_, at)| *at);
                if since.elapsed() >= options.failure_grace {
                    return Err((Failure::with(*code, outcome.message.clone()), Some(Box::new(outcome))));
                }
                bad = Some((verdict, since));
            }
            Verdict::Waiting
                if !options.keep_waiting && has_only_lost_blocks_left(&session.record, &reconciled) =>
            {
                return Err((Failure::with(code::ACT, outcome.message.clone()), Some(Box::new(outcome))));
            }
            Verdict::Waiting => bad = None,
        }
        let samples = fetched::samples(
            &reconciled.look,
            &session.record.fetched,
            &names(&session.record, &reconciled.look),
        );
        progress.set_blocks(reconciled.look.backlogs.iter().map(|(id, own)| (*id, own.sizes.blocks)));
        progress.observe(observed_at.as_second(), &samples);
        let picture = picture(screen, session, &outcome);
        progress.show(screen, picture, observed_at.as_second());
        if options.timeout.is_none() && answered.elapsed() > MAX_OUTAGE {
            return Err((Failure::error(outcome.message.clone()), Some(Box::new(outcome))));
        }
        if left().is_some_and(|left| left.is_zero()) {
            let waited = span(i64::try_from(options.begun.elapsed().as_secs()).unwrap_or(i64::MAX));
            return Err((
                Failure::with(code::TIMEOUT, format!("not proven after {waited}: {}", outcome.message)),
                Some(Box::new(outcome)),
            ));
        }
        let pause = if reconciled.acted { AFTER_ACTION.min(every(timings)) } else { every(timings) };
        let due =
            proof::next_look(previous.as_ref(), session.record.redundancy.as_ref(), observed_at, timings);
        let pause = due.map_or(pause, |due| due.min(pause));
        tokio::time::sleep(left().map_or(pause, |left| left.min(pause))).await;
    }
}

/// Whether this run continues the proof in the state file.
fn continues(args: &Verify, record: &Record) -> bool {
    !args.again && is_resumable(record)
}

pub(crate) fn is_resumable(record: &Record) -> bool {
    is_unfinished(record) && !has_expired(record)
}

fn has_expired(record: &Record) -> bool {
    record.redundancy.as_ref().is_some_and(|status| proof::has_expired(status, Time::new(Timestamp::now())))
}

fn picture(screen: &Screen, session: &Session, outcome: &Outcome) -> String {
    let phase = session.record.redundancy.as_ref().and_then(|r| r.verification.as_ref());
    let phase = phase.map(|v| (v.phase, v.phase_started_at));
    let title = format!("{}: {}", outcome.reason, outcome.message);
    screen::picture(&title, phase, &outcome.nodes, screen.style, screen.live, Timestamp::now())
}

/// What a proof is about to do, and with `gentler` how to reduce its load.
pub(crate) fn introduction(session: &Session, options: ProofOptions, gentler: bool) -> String {
    let ProofOptions { resumes, waits, .. } = options;
    let (record, timings) = (&session.record, &session.settings.timings);
    let gentler = if gentler {
        " To reduce disk load, run `garage worker set -a resync-tranquility 4` (the default is 2)."
    } else {
        ""
    };
    let begins = if resumes { "Resuming the unfinished proof. " } else { "" };
    let timeout = session
        .access
        .rpc_timeout
        .map_or(timings.rpc_timeout, |t| i64::try_from(t.as_secs()).unwrap_or(i64::MAX));
    let nodes = i64::try_from(record.asked.len().max(1)).unwrap_or(1);
    let takes = if resumes {
        "Finished steps are not repeated.".to_owned()
    } else if waits.end_early {
        let (idle, busy) = (nodes * timings.clean_gap, least_duration(nodes, timings, timeout));
        format!(
            "This takes at least {}, or {} after recent writes, for a refill, or if multipart uploads have yet to be synced.",
            span(idle),
            span(busy)
        )
    } else {
        format!(
            "This takes at least {}. On an idle cluster, --end-early shortens it.",
            span(least_duration(nodes, timings, timeout))
        )
    };
    format!(
        "{begins}The nodes run Garage's `tables` and `blocks` repairs, one node at a time: each compares its tables with its \
         peers and fetches the blocks that it lacks. A quiet period follows, in which no block may be missing. {takes}\n\
         Clients are still served.{gentler}\n\
         The proof assumes an rpc_timeout_msec of at most {timeout} s on every node. If yours is longer, set --rpc-timeout, or \
         the proof may miss lost blocks.\n\
         Progress is saved in {}. After Ctrl-C, run the same command to resume.",
        session.store.path().display()
    )
}

/// The shortest time that a proof can take, in seconds. The pause after a node's scan is only as long as that scan, so it adds nothing.
fn least_duration(nodes: i64, timings: &Timings, rpc_timeout: i64) -> i64 {
    nodes * timings.clean_gap + timings.quiet_period(rpc_timeout)
}

fn verdict_of(condition: &Condition, record: &Record, keep_waiting: bool) -> Verdict {
    let phase = record.redundancy.as_ref().and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    if condition.status == ConditionStatus::True {
        return Verdict::Proven;
    }
    match condition.reason {
        Reason::Partial if phase == Some(Phase::Verified) => Verdict::Ends(code::UNASKED),
        // A node that is down is waited for. A repair that failed three times is not retried automatically.
        Reason::Partial if has_only_failures(record) && !keep_waiting => Verdict::Ends(code::ACT),
        Reason::NotVerified => Verdict::Ends(code::NOTHING),
        Reason::Stalled | Reason::MetadataMayBeLost if !keep_waiting => Verdict::Ends(code::ACT),
        Reason::PreconditionsNotMet if !keep_waiting && !has_launched(record.redundancy.as_ref()) => {
            Verdict::Ends(code::ACT)
        }
        _ => Verdict::Waiting,
    }
}

/// P47: a block is on no node, so the proof cannot end, and the repairs of all other blocks are done.
fn has_only_lost_blocks_left(record: &Record, reconciled: &Reconciled) -> bool {
    let phase = record.redundancy.as_ref().and_then(|r| r.verification.as_ref()).map(|v| v.phase);
    reconciled.condition.reason == Reason::BlockErrors
        && phase == Some(Phase::Settling)
        && missing_blocks::lost(&reconciled.look).is_some()
        && backlog::is_fetching_over(&reconciled.look)
}

fn has_only_failures(record: &Record) -> bool {
    let deferred = record.redundancy.as_ref().map_or(&[][..], |r| &r.deferred_nodes);
    !deferred.is_empty() && deferred.iter().all(|node| node.reason == DeferReason::RepairFailed)
}

fn outcome(session: &Session, reconciled: &Reconciled) -> Outcome {
    let silent = reconciled.condition.reason == Reason::NotObserved;
    let mut message = reconciled.condition.message.clone();
    if matches!(reconciled.condition.reason, Reason::BlockErrors | Reason::Stalled)
        && missing_blocks::is_any_reported(&reconciled.look)
    {
        message.extend(missing_blocks::lost(&reconciled.look).map(|lost| format!("; {lost}")));
        message = format!("{message}. {}", missing_blocks::LIST);
    }
    Outcome {
        proven: reconciled.condition.status == ConditionStatus::True,
        reason: reconciled.condition.reason.as_str(),
        message,
        oldest_scan_at: session
            .record
            .redundancy
            .as_ref()
            .and_then(|r| r.verification.as_ref()?.oldest_scan_at),
        state: session.store.path().display().to_string(),
        nodes: table(&session.record, &reconciled.look, silent),
        fetched_blocks: session.record.fetched.iter().map(|(id, fetched)| (*id, fetched.total)).collect(),
        content: None,
    }
}

/// The storage nodes with their display names.
pub(crate) fn table(record: &Record, observation: &Observation, silent: bool) -> Vec<Node> {
    let names = names(record, observation);
    let name = |id: &NodeId| names.get(id).cloned();
    let core = observation.garage.core.as_ref().ok();
    let asked = record
        .asked
        .keys()
        .filter(|id| core.is_none_or(|core| evaluate::storage_nodes(core).any(|one| one == **id)));
    let members: Vec<Member> = asked
        .map(|id| Member {
            id: Some(*id),
            name: name(id).unwrap_or_else(|| id.short()),
            connected: core.map(|core| evaluate::is_up(core, *id)),
            in_layout: true,
        })
        .collect();
    let mut all = nodes(record.redundancy.as_ref(), &members, silent);
    for node in &mut all {
        if node.state == State::Remote {
            node.state = State::NotAsked;
            node.member = node.node_id.as_ref().and_then(name);
        }
    }
    all
}

/// Hostnames where each node has one of its own, else the addresses as they were given.
pub(crate) fn names(record: &Record, observation: &Observation) -> BTreeMap<NodeId, String> {
    let core = observation.garage.core.as_ref().ok();
    let hostnames: BTreeMap<NodeId, String> = core
        .into_iter()
        .flat_map(|core| &core.nodes)
        .filter_map(|(id, node)| Some((*id, node.hostname.clone()?)))
        .collect();
    let once = |name: &String| hostnames.values().filter(|other| *other == name).count() == 1;
    let mut names: BTreeMap<NodeId, String> =
        hostnames.iter().filter(|(_, name)| once(name)).map(|(id, name)| (*id, name.clone())).collect();
    for (id, given) in &record.asked {
        names.entry(*id).or_insert_with(|| given.clone());
    }
    // A wiped node shares its hostname with its successor.
    for (id, name) in hostnames {
        names.entry(id).or_insert(name);
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_announced_minimum_includes_no_pause() {
        let timings = Timings::default();
        assert_eq!(least_duration(3, &timings, timings.rpc_timeout), 3 * 30 + 670);
    }
}
