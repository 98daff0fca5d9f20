//! N168: launches the table sync after a disturbance, and follows it. N171: follows Garage's own sync of the keys.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::catch_up::{History, Push, Round, Stage};
use holdfast_crds::reports::status::Time;

use super::Signals;
use crate::garage::{Counters, SHARDED_TABLES, Worker};
use crate::operations::disruption::queues::{is_idle, workers};
use crate::operations::proof::{Facts, MAX_LAUNCHES, Timings};
use crate::site::members::keys;

/// The seconds that an observation may take, and that may pass until the next one.
const OBSERVATION: i64 = 15;
/// The rounds without an outage in between. A link that keeps failing would otherwise cause one every minute.
const MAX_ROUNDS: i32 = 6;
/// The seconds in which a check that has become due shows as a busy worker.
const WAKES: i64 = 3;
/// The seconds in which a node gives up a dead connection (G35), and then dials again (G2).
const RECONNECTS: i64 = 90 + 30;

pub(super) const fn has_given_up(history: &History) -> bool {
    history.round.is_none() && (history.launches >= MAX_LAUNCHES || history.rounds >= MAX_ROUNDS)
}

/// Discards what was delivered so far, because a node may have missed more.
pub(super) fn interrupt(history: &mut History) {
    history.round = None;
    history.keys_changed |= history.push.take().is_some();
}

/// Whether a call that the round does not cover has failed since it began.
pub(super) fn has_failed(history: &History, facts: &Facts<'_>, signals: &Signals<'_>) -> bool {
    let Some(round) = &history.round else { return false };
    // Calls to a vanished Pod time out minutes after its successor has started (G35). They were sent before the round.
    let is_from_outage = |id: &NodeId| {
        let returned_at = history.nodes.get(id).and_then(|node| node.returned_at);
        returned_at.zip(signals.shortest_timeout).is_some_and(|(returned_at, timeout)| {
            facts.now.seconds_since(round.began_at) + OBSERVATION < timeout
                && facts.now.seconds_since(returned_at) < timeout + 2 * OBSERVATION
        })
    };
    round.stage_since > facts.now
        || failures(facts, signals) != round.failures
        || timeouts(facts, signals)
            .iter()
            .any(|(id, now)| round.timeouts.get(id) != Some(now) && !is_from_outage(id))
}

/// Advances the round by an observation of a whole site. Returns whether to launch it.
pub(super) fn advance_round(
    history: &mut History,
    facts: &Facts<'_>,
    signals: &Signals<'_>,
    timings: &Timings,
) -> bool {
    let Some(round) = &mut history.round else {
        // The launch waits for the next observation, which shows whether calls are still failing.
        if history.needs_round && !has_given_up(history) {
            interrupt(history);
            history.round = Some(begin(facts, signals));
        }
        return false;
    };
    round.timeouts = timeouts(facts, signals);
    let has_waited = facts.now.seconds_since(round.stage_since) >= timings.clean_gap;
    // A sync skips the rows that are not hashed yet (G21).
    let is_empty = |worker: &Worker| worker.queue_length == Some(0);
    let stage = round.stage;
    let next = match stage {
        Stage::Hashing if history.launches >= MAX_LAUNCHES => {
            history.round = None;
            return false;
        }
        // The last attempt was not recorded as accepted.
        Stage::Hashing if round.stage_since > round.began_at && !has_waited => return false,
        Stage::Hashing if completes(round, facts, &["Merkle", "queue"], is_empty) => {
            (history.launches, round.stage_since) = (history.launches + 1, facts.now);
            return true;
        }
        Stage::Syncing if completes(round, facts, &["sync"], is_idle) => Stage::Confirming,
        Stage::Confirming if has_waited && completes(round, facts, &["sync"], is_idle) => {
            (history.launches, history.rounds) = (0, history.rounds + 1);
            // By now, a node with other keys than its peers has sent them, which counts as a change.
            round.has_keys |= !history.keys_changed && history.push.is_none();
            Stage::Ended
        }
        _ => return false,
    };
    (round.stage, round.stage_since) = (next, facts.now);
    false
}

pub(super) fn advance_push(history: &mut History, facts: &Facts<'_>, signals: &Signals<'_>) {
    let failures = total(signals, |page| page.failed_pushes.to(facts.storage.iter().copied()));
    let has_pushed = |id: &NodeId| keys::has_pushed(workers(facts, *id));
    match history.push {
        Some(push) if push.failures == failures && push.since <= facts.now => {
            if facts.now.seconds_since(push.since) >= keys::PUSH_BEGINS
                && facts.storage.iter().all(has_pushed)
            {
                history.push = None;
                history.round.iter_mut().for_each(|round| round.has_keys = true);
            }
        }
        None if !history.keys_changed => {}
        _ => (history.push, history.keys_changed) = (Some(Push { since: facts.now, failures }), false),
    }
}

fn begin(facts: &Facts<'_>, signals: &Signals<'_>) -> Round {
    Round {
        began_at: facts.now,
        stage: Stage::Hashing,
        stage_since: facts.now,
        done: BTreeSet::new(),
        failures: failures(facts, signals),
        timeouts: timeouts(facts, signals),
        has_keys: false,
        allows_stop: false,
        empty_since: None,
    }
}

/// Whether a gateway may still use the connection to a previous process. With one more node down, it would lack a quorum. The
/// operator cannot ask every gateway, because some belong to another GarageCluster or to none.
pub(super) fn awaits_gateways(round: &Round, facts: &Facts<'_>) -> bool {
    facts.core.layout.roles.keys().any(|id| !facts.storage.contains(id))
        && facts.now.seconds_since(round.began_at) < RECONNECTS
}

/// When the checks of all blocks that a node missed are due (G13). Only for a round that has ended.
pub(super) fn checks_due(round: &Round, signals: &Signals<'_>) -> Time {
    signals.longest_timeout.checks_due(round.stage_since).plus_seconds(WAKES)
}

/// N169: notes the nodes that have run those checks. Under writes, the nodes are rarely idle together.
pub(super) fn note_checks(round: &mut Round, facts: &Facts<'_>, signals: &Signals<'_>) {
    if round.stage == Stage::Ended && facts.now >= checks_due(round, signals) {
        let has_nothing_due = |id: &&NodeId| facts.workers(**id).is_some_and(|it| it.resync.nothing_due());
        round.done.extend(facts.storage.iter().filter(has_nothing_due));
    }
}

/// Whether these workers of each node have now passed the test once. Under writes, the nodes rarely pass it together.
fn completes(round: &mut Round, facts: &Facts<'_>, kinds: &[&str], test: impl Fn(&Worker) -> bool) -> bool {
    let passes = |id: &&NodeId| {
        table_workers(facts, **id, kinds).filter(|worker| test(worker)).count()
            == kinds.len() * SHARDED_TABLES.len()
    };
    round.done.extend(facts.storage.iter().filter(passes));
    let is_complete = facts.storage.is_subset(&round.done);
    if is_complete {
        round.done.clear();
    }
    is_complete
}

fn table_workers<'a>(facts: &Facts<'a>, id: NodeId, kinds: &[&str]) -> impl Iterator<Item = &'a Worker> {
    workers(facts, id).iter().filter(|worker| {
        worker
            .name
            .split_once(' ')
            .is_some_and(|(table, kind)| SHARDED_TABLES.contains(&table) && kinds.contains(&kind))
    })
}

fn total(signals: &Signals<'_>, count: impl Fn(&Counters) -> u64) -> u64 {
    signals.pages.values().map(count).fold(0, u64::saturating_add)
}

fn failures(facts: &Facts<'_>, signals: &Signals<'_>) -> u64 {
    let calls = total(signals, |page| page.failed.to(facts.storage.iter().copied()));
    let workers = facts.storage.iter().flat_map(|id| table_workers(facts, *id, &["Merkle", "queue", "sync"]));
    workers.map(|worker| worker.errors).fold(calls, u64::saturating_add)
}

fn timeouts(facts: &Facts<'_>, signals: &Signals<'_>) -> BTreeMap<NodeId, u64> {
    facts
        .storage
        .iter()
        .map(|id| (*id, total(signals, |page| page.timed_out.to([*id].into_iter()))))
        .collect()
}
