//! `spec.catchUp: Evidence`: allows the next stop after one table sync and the block checks that follow it. Pure. Its rules, N168 to N174, are in
//! `docs/src/internals/rules/catch-up.md`.
//!
//! The timers of N31 keep running, and this module can only end their wait earlier. The caller stores the record, then performs the
//! launches, and stores [`CatchUpRecord::launched`] if every node has accepted its own.

mod doubts;

mod round;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::catch_up::{CatchUpRecord, Doubt, History, QueueWatch, Round, Stage};
use holdfast_crds::reports::disruption::{Disruption, DisruptionPhase as Phase};
use holdfast_crds::reports::running::RpcTimeout;
use holdfast_crds::reports::status::Time;

use super::{Condition, DisruptionDecision, Input, Reason, catch_up, queues};
use crate::act::{Action, RepairKind};
use crate::garage::Pages;
use crate::observe::{FailedReads, evaluate};
use crate::operations::proof::Facts;

/// The inputs of [`step`], in addition to those of the timers.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Signals<'a> {
    pub(crate) pages: &'a Pages,
    pub(crate) failed_reads: &'a FailedReads,
    /// A process is not known to run in mode `consistent`.
    pub(crate) has_other_mode: bool,
    /// P35.
    pub(crate) suspects_metadata: bool,
    /// A node has restarted with fewer rows, as from a backup.
    pub(crate) has_older_database: bool,
    pub(crate) is_rolling_out: bool,
    /// The nodes whose current process has not been given clients (N20).
    pub(crate) without_clients: BTreeSet<NodeId>,
    /// The shortest RPC timeout of any process, in seconds.
    pub(crate) shortest_timeout: Option<i64>,
    pub(crate) longest_timeout: RpcTimeout,
    /// The image of each Pod, by its UID.
    pub(crate) images: BTreeMap<&'a str, &'a str>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Outcome {
    /// The next `status.catchUp`.
    pub(crate) record: CatchUpRecord,
    pub(crate) launches: Vec<Action>,
    /// N171: every member has the keys, so one that has returned may get clients.
    pub(crate) has_keys: bool,
}

/// Why the evidence allows no stop.
enum Lack {
    /// What the operator waits for.
    Pending(String),
    /// Why only catching up will do.
    Missing(String),
}

/// As [`super::step`], but on evidence where there is any.
pub(crate) fn step(
    input: &Input<'_>,
    signals: &Signals<'_>,
    previous: Option<&Disruption>,
    record: CatchUpRecord,
) -> (DisruptionDecision, Outcome) {
    let mut decision = super::step(input, signals.failed_reads, previous);
    let mut outcome = Outcome { record, launches: Vec::new(), has_keys: false };
    let CatchUpRecord { queues, history, .. } = &mut outcome.record;
    history.take_if(|it| {
        input.no_spare.is_some() || previous.is_none_or(|timers| timers.disturbed_at != it.disturbed_at)
    });
    let Ok(facts) = input.facts else {
        if let Some(history) = history {
            doubts::note_site(history, input, signals);
        }
        return (decision, outcome);
    };
    if facts.federated || facts.remote().next().is_some() {
        outcome.record = CatchUpRecord::default();
        if decision.condition.reason == Reason::CatchingUp {
            decision.condition.message.push_str("; spec.catchUp has no effect in a federation");
        }
        return (decision, outcome);
    }
    let Some(timers) = &mut decision.record else {
        queues::compare(queues, facts, input.verified_at, input.timings);
        return (decision, outcome);
    };
    let before = previous.filter(|_| history.is_some());
    queues::follow(queues, before, timers);
    let history = history.get_or_insert_with(|| History {
        doubts: [Doubt::Unobserved].into(),
        keys_changed: true,
        ..History::default()
    });
    doubts::note_site(history, input, signals);
    doubts::note_nodes(history, facts, signals, input.timings);
    // Garage 2.0.0 cannot be observed before its first layout, so that change is not seen.
    history.needs_round |= previous.is_none() && history.doubts.contains(&Doubt::Layout);
    let is_interrupted = note_timers(history, facts, before, timers);

    let observed = is_observed(facts, signals);
    let is_connected = observed.is_ok() && !is_interrupted;
    if is_connected {
        for id in std::mem::take(&mut history.away) {
            history.nodes.entry(id).or_default().returned_at = Some(facts.now);
        }
        if round::has_failed(history, facts, signals) {
            round::interrupt(history);
        }
    }
    let has_obstacle = !matches!(decision.condition.reason, Reason::CatchingUp | Reason::AllCaughtUp);
    if let Some(round) = history.round.as_mut().filter(|_| has_obstacle || !is_connected) {
        round.empty_since = None;
    }
    if has_obstacle {
        // A member that has just started is seconds away from its round.
        if facts.nodes.values().any(|node| node.young) {
            decision.wake_after = Some(catch_up::SOON);
        }
        return (decision, outcome);
    }
    if !trusts_queues(history) {
        // No round would end a wait.
        history.round = None;
    } else if is_connected {
        if timers.phase != Phase::CaughtUp && round::advance_round(history, facts, signals, input.timings) {
            let launch = |node: &NodeId| Action::LaunchRepair { node: *node, kind: RepairKind::Tables };
            outcome.launches = facts.storage.iter().map(launch).collect();
        }
        round::advance_push(history, facts, signals);
        shorten(history, facts, signals, queues, timers);
        outcome.has_keys =
            history.doubts.is_empty() && ended_round(history).is_some_and(|round| round.has_keys);
    }
    if timers.phase == Phase::CaughtUp {
        // Otherwise the timers may not have seen the event behind a new doubt yet.
        if is_connected {
            reset(history);
        }
        decision.condition = super::caught_up(facts, signals.failed_reads);
        return (decision, outcome);
    }
    let verdict = allow_stop(history, facts, signals, observed);
    if matches!(verdict, Err(Lack::Pending(_)))
        || history.round.as_ref().is_some_and(|it| it.stage != Stage::Ended || it.empty_since.is_some())
    {
        decision.wake_after = Some(catch_up::SOON);
    }
    decision.condition = report(history, verdict, facts, timers, &decision.condition);
    (decision, outcome)
}

/// Whether this observation can count as evidence.
fn is_observed(facts: &Facts<'_>, signals: &Signals<'_>) -> Result<(), Lack> {
    if let Some(why) = facts.site.clock {
        return Err(Lack::Missing(why.to_owned()));
    }
    let is_writer =
        |id: &&NodeId| facts.core.layout.roles.contains_key(id) && evaluate::is_up(facts.core, **id);
    let gateways = signals.failed_reads.metrics_pages.keys().filter(is_writer);
    if let Some(id) = facts.storage.iter().chain(gateways).find(|id| !signals.pages.contains_key(id)) {
        let cause = signals.failed_reads.of_metrics_page(*id);
        return Err(Lack::Missing(format!(
            "the metrics page of node {} cannot be read{cause}; check the metrics token",
            id.short()
        )));
    }
    let silent = facts.storage.iter().copied().find(|id| !facts.reporting(*id));
    silent.or_else(|| queues::unheard(facts)).map_or(Ok(()), |id| {
        Err(Lack::Pending(format!(
            "waiting until every node has reconnected to node {}, which can take 90 seconds",
            id.short()
        )))
    })
}

/// Returns whether a node is absent or the layout has changed. `before` is `None` at the first observation.
fn note_timers(
    history: &mut History,
    facts: &Facts<'_>,
    before: Option<&Disruption>,
    timers: &Disruption,
) -> bool {
    history.disturbed_at = timers.disturbed_at;
    let Some(before) = before else { return false };
    history.needs_round |= timers.phase == Phase::Away;
    let has_moved = before.topology_hash != timers.topology_hash;
    doubts::doubt(history, Doubt::Layout, has_moved);
    let is_interrupted = has_moved || catch_up::absent(facts, &timers.runs, before).is_some();
    if is_interrupted {
        round::interrupt(history);
        history.rounds = 0;
        history.keys_changed |= !history.doubts.is_empty();
    }
    is_interrupted
}

fn ended_round(history: &History) -> Option<&Round> {
    history.round.as_ref().filter(|round| round.stage == Stage::Ended)
}

fn trusts_queues(history: &History) -> bool {
    history.doubts.iter().all(|doubt| doubt.shows_in_queues())
}

/// When every missing block was queued. A retry postpones a check, and hides its error (G14).
fn queued_at(history: &History) -> Option<Time> {
    let is_known = !history.doubts.contains(&Doubt::BlockErrors);
    ended_round(history).filter(|_| is_known).map(|round| round.stage_since)
}

/// N172: starts the wait for the blocks at the end of the round, and ends it if the queues are empty.
fn shorten(
    history: &mut History,
    facts: &Facts<'_>,
    signals: &Signals<'_>,
    queues: &QueueWatch,
    timers: &mut Disruption,
) {
    if let Some(queued_at) = queued_at(history).filter(|_| timers.phase == Phase::Fetching) {
        timers.since = timers.since.min(Some(queued_at));
    }
    let may_end = timers.phase != Phase::CaughtUp;
    let Some(round) = history.round.as_mut().filter(|it| may_end && it.stage == Stage::Ended && it.has_keys)
    else {
        return;
    };
    let drained = queues::drained(queues, facts, signals.pages, Some(timers));
    if queues::confirm(&mut round.empty_since, drained, facts.now).is_ok()
        && facts.storage.is_disjoint(&signals.without_clients)
        && !round::awaits_gateways(round, facts)
    {
        catch_up::finish(timers, facts);
    }
}

/// N169.
fn allow_stop(
    history: &mut History,
    facts: &Facts<'_>,
    signals: &Signals<'_>,
    observed: Result<(), Lack>,
) -> Result<(), Lack> {
    if let Some(doubt) = history.doubts.first() {
        return Err(Lack::Missing(doubt.cause().to_owned()));
    }
    observed?;
    if round::has_given_up(history) {
        return Err(Lack::Missing(
            "restarts or failed calls keep interrupting it; see Garage's logs".to_owned(),
        ));
    }
    let Some(round) = history.round.as_mut().filter(|round| round.stage == Stage::Ended) else {
        return Err(Lack::Pending(syncing(history.round.as_ref(), facts)));
    };
    // A check that has failed is an obstacle, and then a doubt.
    round::note_checks(round, facts, signals);
    // A rollout takes the clients from its next member, and clients keep changing the rest.
    if !round.allows_stop {
        if !round.has_keys {
            return Err(Lack::Pending(
                "keys or buckets have changed, and their sync can take one RPC timeout".to_owned(),
            ));
        }
        if let Some(id) = facts.storage.intersection(&signals.without_clients).next() {
            return Err(Lack::Pending(format!("node {} does not serve clients yet", id.short())));
        }
        if round::awaits_gateways(round, facts) {
            return Err(Lack::Pending(
                "waiting until the gateways have reconnected to every storage node, which can take two minutes".to_owned(),
            ));
        }
    }
    if let Some(id) = facts.storage.difference(&round.done).next() {
        let due = round::checks_due(round, signals);
        return Err(Lack::Pending(if facts.now < due {
            format!(
                "the tables are synced, and Garage fetches missed blocks two RPC timeouts later. The wait lasts until {due}, or \
                 until the resync queues are empty"
            )
        } else {
            format!("node {} is still checking and fetching blocks", id.short())
        }));
    }
    round.allows_stop = true;
    Ok(())
}

/// The site has caught up.
fn reset(history: &mut History) {
    history.doubts.clear();
    (history.round, history.needs_round, history.launches, history.rounds) = (None, false, 0, 0);
}

fn report(
    history: &History,
    verdict: Result<(), Lack>,
    facts: &Facts<'_>,
    timers: &Disruption,
    by_timers: &Condition,
) -> Condition {
    let who = super::who_is_behind(timers);
    let message = match verdict {
        Ok(()) => {
            let message = format!(
                "you may take one node down temporarily: all {} storage nodes are up and have the objects that they missed. Do \
                 not wipe a disk based on this condition, because it does not verify redundancy",
                facts.storage.len()
            );
            return Condition::yes(Reason::QuorumIntact, message);
        }
        Err(Lack::Pending(what)) => format!("{who}: {what}"),
        Err(Lack::Missing(why))
            if history.round.is_some()
                && !history.doubts.is_empty()
                && !history.doubts.contains(&Doubt::BlockErrors) =>
        {
            format!(
                "{who}: one table sync is not enough, because {why}. The wait ends when the resync queues are empty, or under \
             writes after about 13 minutes"
            )
        }
        Err(Lack::Missing(why)) => {
            format!("{}; one table sync is not enough, because {why}", by_timers.message)
        }
    };
    Condition::no(Reason::CatchingUp, message)
}

/// A stage that takes more seconds than this is not one of a small site.
const SLOW_STAGE: i64 = 60;

fn syncing(round: Option<&Round>, facts: &Facts<'_>) -> String {
    let slow = round.filter(|it| facts.now.seconds_since(it.stage_since) > SLOW_STAGE);
    match slow.and_then(|it| facts.storage.difference(&it.done).next()) {
        Some(id) => format!(
            "node {} is still syncing its tables: it has many rows to hash or send, or waits for one RPC timeout on an old connection",
            id.short()
        ),
        None => "the nodes are syncing their tables, which usually takes less than a minute".to_owned(),
    }
}
