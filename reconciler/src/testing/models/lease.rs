//! Leader election (`lease.rs`): two replicas and one Lease. Reads, writes and responses are separate steps, so a write
//! may fail, take effect unnoticed, or take effect long after its sender gave up. A process may be slow, killed or told
//! to stop, and its machine may be paused, which stops its clock. The operator's own code makes every decision,
//! observation and Lease.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use stateright::{Model, Property};

use super::{Bounds, catches, check, is_sample};
use crate::controller_runtime::lease::{
    Decision, Seen, Timing, claimed, decide, ends_in_time, holds_until, is_held_by_another, is_lost, observe,
    released,
};

/// The shortest times that keep the order of the real ones: a write (1 s) ends well before a lease (3 s).
const TIMING: Timing = Timing { duration: s(3), retry: s(1), call: s(1) };
/// Deadline of a write of the reconciler.
const DEADLINE: Duration = s(1);

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const LEADERS: &str = "never two leaders";
const WRITERS: &str = "never two leaders writing";
const READS: &str = "who read another's name in the lease does not lead";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// The API server does not compare resource versions.
    NoCompareAndSwap,
    /// A renewal counts from its answer and not from the start of its turn.
    CountsFromTheAnswer,
    /// A write may begin as long as the lease holds, however long it takes.
    IgnoresTheDeadline,
    /// Another replica's lease is taken over before it was observed unchanged for its duration.
    DoesNotWatch,
    /// The lease is given back while a write is under way.
    GivesBackTooEarly,
    /// A leader trusts its clock more than the lease.
    BelievesItsClock,
}

/// A Lease as far as it matters here.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stored {
    holder: Option<String>,
    version: u8,
}

impl Stored {
    fn lease(&self) -> Lease {
        Lease {
            metadata: ObjectMeta {
                resource_version: Some(self.version.to_string()),
                ..ObjectMeta::default()
            },
            spec: Some(LeaseSpec {
                holder_identity: self.holder.clone(),
                lease_duration_seconds: i32::try_from(TIMING.duration.as_secs()).ok(),
                ..LeaseSpec::default()
            }),
        }
    }
}

/// A write on its way: on which version (`None` creates), with whom as holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Write {
    on: Option<u8>,
    holder: Option<String>,
}

impl Write {
    fn of(lease: &Lease) -> Self {
        Self {
            on: lease.metadata.resource_version.as_ref().map(|version| version.parse().unwrap()),
            holder: lease.spec.as_ref().unwrap().holder_identity.clone(),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Activity {
    Sleeping(Duration),
    Reading { before: Duration },
    Writing { before: Duration, write: Write, answer: Option<Option<Stored>> },
    Releasing,
    Ended,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Process {
    me: String,
    /// Its own clock, and whether that is paused with its machine.
    clock: Duration,
    paused: bool,
    seen: Option<Seen>,
    /// As `Leadership::until`.
    until: u64,
    leads: bool,
    step: Activity,
    /// When a write of the reconciler began that is still under way.
    work: Option<Duration>,
}

impl Process {
    fn new(me: &str, clock: Duration) -> Self {
        let step = Activity::Sleeping(Duration::ZERO);
        let me = me.to_owned();
        Self { me, clock, paused: false, seen: None, until: 0, leads: false, step, work: None }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    now: Duration,
    lease: Option<Stored>,
    processes: [Process; 2],
    /// A write whose sender gave up: it may still take effect.
    late: Option<Write>,
    /// Faults that may still happen.
    faults: u8,
    /// How many different ones led so far.
    takeovers: u8,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    /// A second passes.
    Tick,
    Poll(usize),
    ReadFails(usize),
    ReadAnswers(usize),
    /// The API server takes the write, or finds a conflict.
    Stores(usize),
    Answers(usize),
    /// No answer in time: the write was lost.
    LostBefore(usize),
    /// No answer in time: the write was stored, or refused.
    LostAfter(usize),
    /// No answer in time: the write comes later.
    Late(usize),
    LateStores,
    BeginsWork(usize),
    EndsWork(usize),
    /// The process is killed and another one takes its place.
    Killed(usize),
    /// It is asked to shut down.
    Stopped(usize),
    Paused(usize),
    Resumed(usize),
    GivesBack(usize),
}

struct Election {
    bug: Bug,
    bounds: Bounds,
}

impl Election {
    fn end(&self) -> Duration {
        s(self.bounds.end.unsigned_abs())
    }
}

impl Election {
    fn store(&self, state: &mut State, write: &Write) -> Option<Stored> {
        let current = state.lease.as_ref().map(|stored| stored.version);
        if current != write.on && self.bug != Bug::NoCompareAndSwap {
            return None;
        }
        let stored = Stored { holder: write.holder.clone(), version: current.unwrap_or(0) + 1 };
        state.lease = Some(stored.clone());
        Some(stored)
    }

    fn is_leader(state: &State, at: usize) -> bool {
        ends_in_time(state.processes[at].clock, Duration::ZERO, state.processes[at].until)
    }

    fn may_write(&self, state: &State, at: usize) -> bool {
        let deadline = if self.bug == Bug::IgnoresTheDeadline { Duration::ZERO } else { DEADLINE };
        ends_in_time(state.processes[at].clock, deadline, state.processes[at].until)
    }

    /// Whether no clock was ever paused. A paused leader cannot know that it lost the lease until it reads it.
    fn in_time(state: &State) -> bool {
        state.processes.iter().all(|process| process.clock == state.now)
    }

    fn tick(state: &mut State) {
        state.now += s(1);
        for process in state.processes.iter_mut().filter(|process| !process.paused) {
            process.clock += s(1);
        }
    }

    /// The turn's end without a renewal.
    fn missed(&self, process: &mut Process) {
        let now = process.clock;
        let seen = process.seen.as_ref().filter(|_| self.bug != Bug::BelievesItsClock);
        process.step = if process.leads && is_lost(seen, &process.me, now, process.until, &TIMING) {
            process.until = 0;
            process.work = None;
            Activity::Ended
        } else {
            Activity::Sleeping(now + TIMING.retry)
        };
    }

    /// Once the faults stop, a replica soon becomes the leader.
    fn settles(&self, state: &State) -> bool {
        let mut state = state.clone();
        for _ in 0..12 {
            for at in 0..2 {
                state.processes[at].paused = false;
                for action in [Action::EndsWork(at), Action::Poll(at), Action::ReadAnswers(at)] {
                    state = self.next_state(&state, action).unwrap_or(state);
                }
                for action in [Action::Stores(at), Action::Answers(at), Action::GivesBack(at)] {
                    state = self.next_state(&state, action).unwrap_or(state);
                }
                if state.processes[at].step == Activity::Ended {
                    // Kubernetes starts another.
                    state.processes[at] = Process::new(&format!("later-{at}"), state.now);
                }
            }
            if (0..2).any(|at| self.may_write(&state, at)) {
                return true;
            }
            Self::tick(&mut state);
        }
        false
    }
}

impl Model for Election {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            now: Duration::ZERO,
            lease: None,
            processes: ["a", "b"].map(|me| Process::new(me, Duration::ZERO)),
            late: None,
            faults: self.bounds.faults,
            takeovers: 0,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        actions.push(Action::Tick);
        for at in 0..2 {
            let may_fail = state.faults > 0;
            if state.processes[at].paused {
                // What it sent is on its way.
                actions.extend([Action::Resumed(at), Action::Stores(at)]);
                continue;
            }
            match &state.processes[at].step {
                Activity::Sleeping(until) if *until <= state.processes[at].clock => {
                    actions.push(Action::Poll(at));
                }
                Activity::Reading { .. } => {
                    actions.push(Action::ReadAnswers(at));
                    if may_fail {
                        actions.push(Action::ReadFails(at));
                    }
                }
                Activity::Writing { answer: None, .. } => {
                    actions.push(Action::Stores(at));
                    if may_fail {
                        actions.push(Action::LostBefore(at));
                        if state.late.is_none() {
                            actions.push(Action::Late(at));
                        }
                    }
                }
                Activity::Writing { .. } => {
                    actions.push(Action::Answers(at));
                    if may_fail {
                        actions.push(Action::LostAfter(at));
                    }
                }
                Activity::Releasing => actions.push(Action::GivesBack(at)),
                _ => {}
            }
            if state.processes[at].work.is_some() {
                actions.push(Action::EndsWork(at));
            } else {
                actions.push(Action::BeginsWork(at));
            }
            if may_fail && state.processes[at].step != Activity::Ended {
                actions.extend([Action::Killed(at), Action::Stopped(at), Action::Paused(at)]);
            }
        }
        if state.late.is_some() {
            actions.push(Action::LateStores);
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Tick => {
                // A write of the reconciler is given up at its deadline, whatever else the process does.
                let is_due = |p: &Process| p.work.is_some_and(|begun| p.clock >= begun + DEADLINE);
                if state.processes.iter().any(|p| !p.paused && is_due(p)) {
                    return None;
                }
                Self::tick(&mut state);
            }
            Action::Poll(at) => {
                let process = &mut state.processes[at];
                if !matches!(process.step, Activity::Sleeping(until) if until <= process.clock) {
                    return None;
                }
                process.step = Activity::Reading { before: process.clock };
            }
            Action::ReadFails(at) => {
                state.faults -= 1;
                self.missed(&mut state.processes[at]);
            }
            Action::ReadAnswers(at) => {
                let current = state.lease.as_ref().map(Stored::lease);
                let process = &mut state.processes[at];
                let Activity::Reading { before } = process.step else { return None };
                let now = process.clock;
                process.seen =
                    current.as_ref().map(|lease| observe(lease, process.seen.as_ref(), now, &TIMING));
                let mut decision = decide(process.seen.as_ref(), &process.me, now);
                if self.bug == Bug::DoesNotWatch && decision == Decision::Wait && now >= TIMING.duration {
                    decision = Decision::TakeOver;
                }
                if decision == Decision::Wait {
                    self.missed(process);
                } else {
                    let lease =
                        claimed("lease", &process.me, current.as_ref(), &TIMING, Timestamp::UNIX_EPOCH);
                    process.step = Activity::Writing { before, write: Write::of(&lease), answer: None };
                }
            }
            Action::Stores(at) => {
                let Activity::Writing { write, answer: None, .. } = state.processes[at].step.clone() else {
                    return None;
                };
                let stored = self.store(&mut state, &write);
                let Activity::Writing { answer, .. } = &mut state.processes[at].step else { return None };
                *answer = Some(stored);
            }
            Action::Answers(at) => {
                let process = &mut state.processes[at];
                let Activity::Writing { before, answer: Some(answer), .. } = process.step.clone() else {
                    return None;
                };
                let now = process.clock;
                match answer {
                    None => self.missed(process),
                    Some(stored) => {
                        process.seen = Some(observe(&stored.lease(), process.seen.as_ref(), now, &TIMING));
                        let before = if self.bug == Bug::CountsFromTheAnswer { now } else { before };
                        process.until = holds_until(before, &TIMING).unwrap();
                        process.step = Activity::Sleeping(now + TIMING.retry);
                        if !std::mem::replace(&mut process.leads, true) {
                            state.takeovers += 1;
                        }
                    }
                }
            }
            Action::LostBefore(at) | Action::LostAfter(at) => {
                state.faults -= 1;
                self.missed(&mut state.processes[at]);
            }
            Action::Late(at) => {
                let Activity::Writing { write, .. } = state.processes[at].step.clone() else { return None };
                state.faults -= 1;
                state.late = Some(write);
                self.missed(&mut state.processes[at]);
            }
            Action::LateStores => {
                let write = state.late.take()?;
                self.store(&mut state, &write);
            }
            Action::BeginsWork(at) => {
                if !state.processes[at].leads || !self.may_write(&state, at) {
                    return None;
                }
                state.processes[at].work = Some(state.processes[at].clock);
            }
            Action::EndsWork(at) => {
                state.processes[at].work.take()?;
            }
            Action::Killed(at) => {
                state.faults -= 1;
                state.processes[at] = Process::new(&format!("{}'", state.processes[at].me), state.now);
            }
            Action::Paused(at) => {
                state.faults -= 1;
                state.processes[at].paused = true;
            }
            Action::Resumed(at) => state.processes[at].paused = false,
            Action::Stopped(at) => {
                state.faults -= 1;
                let process = &mut state.processes[at];
                process.until = 0;
                // The reconciler is aborted before the lease is given back.
                if self.bug != Bug::GivesBackTooEarly {
                    process.work = None;
                }
                let held = process.seen.as_ref().and_then(|seen| seen.holder.as_deref())
                    == Some(process.me.as_str());
                process.step = if held { Activity::Releasing } else { Activity::Ended };
            }
            Action::GivesBack(at) => {
                if state.processes[at].step != Activity::Releasing {
                    return None;
                }
                let lease = state.lease.as_ref().map(Stored::lease);
                if let Some(lease) = lease.and_then(|lease| released(lease, &state.processes[at].me)) {
                    self.store(&mut state, &Write::of(&lease));
                }
                state.processes[at].step = Activity::Ended;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(LEADERS, |_, state: &State| {
                !Self::in_time(state) || (0..2).filter(|at| Self::is_leader(state, *at)).count() < 2
            }),
            Property::always(WRITERS, |_, state: &State| {
                !Self::in_time(state) || state.processes.iter().filter(|p| p.work.is_some()).count() < 2
            }),
            Property::always(READS, |_, state: &State| {
                let read = |p: &Process| is_held_by_another(p.seen.as_ref(), &p.me);
                (0..2).all(|at| !Self::is_leader(state, at) || !read(&state.processes[at]))
            }),
            Property::always("somebody leads soon after the last fault", |model: &Self, state: &State| {
                state.now < model.end() || !is_sample(state) || model.settles(state)
            }),
            Property::sometimes("a leader writes", |_, state: &State| state.processes[0].work.is_some()),
            Property::sometimes("a lease that ran out is taken over", |_, state: &State| {
                state.takeovers == 2 && state.faults > 0 && state.now == s(3)
            }),
            Property::sometimes("a lease that was given back is taken at once", |_, state: &State| {
                state.processes[0].step == Activity::Ended && state.takeovers == 2 && state.now <= s(1)
            }),
        ]
    }

    fn within_boundary(&self, state: &State) -> bool {
        state.now <= self.end()
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn two_replicas_never_lead_or_write_at_once_and_one_leads_soon_after_the_last_fault() {
    // A lease runs out and is taken over in that time.
    check("lease", Election { bug: Bug::None, bounds: Bounds::of(4, 1) }, 20_000);
}

#[test]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_the_lease_finds_each_seeded_bug() {
    for (bug, faults, property) in [
        (Bug::NoCompareAndSwap, 1, LEADERS),
        (Bug::CountsFromTheAnswer, 0, LEADERS),
        (Bug::IgnoresTheDeadline, 0, WRITERS),
        (Bug::DoesNotWatch, 0, LEADERS),
        (Bug::GivesBackTooEarly, 1, WRITERS),
        (Bug::BelievesItsClock, 1, READS),
    ] {
        catches(&format!("{bug:?}"), Election { bug, bounds: Bounds { end: 4, faults } }, property);
    }
}
