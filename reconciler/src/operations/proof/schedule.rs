//! Proofs that start automatically: by an interval or a cron schedule, and after an outage (P48 to P51).

use holdfast_crds::operations::schedule::{Cadence, Plan, SHORTEST};
use holdfast_crds::reports::status::{Phase, Redundancy, Schedule, Time, Trigger, Verification};

use super::losses::is_completed;
use super::timings::Timings;
use super::turns::Evaluation;

/// The seconds after a requested proof in which a scheduled time is skipped. Its requester may be about to use it for a hold.
const RESERVED: i64 = SHORTEST;

/// What the schedule needs to know of one reconcile.
#[derive(Debug)]
struct Situation<'a> {
    now: Time,
    /// Standalone mode, in which the record may be absent between two runs.
    alone: bool,
    /// Why the clock cannot be trusted.
    clock: Option<&'static str>,
    /// The proof after this reconcile.
    proof: &'a Verification,
    /// This reconcile completed it for the first time.
    completed: bool,
    /// An outage invalidated it in this reconcile.
    outage: bool,
    /// The last time at which a Garage process started or a proof was discarded.
    disturbed_at: Option<Time>,
    /// Why the site is not steady.
    obstacle: Option<String>,
    /// Why no proof can start at this moment, although the site is steady.
    delay: Option<String>,
}

const fn is_automatic(proof: &Verification) -> bool {
    matches!(proof.trigger, Some(Trigger::Scheduled | Trigger::Outage))
}

fn is_running(proof: &Verification) -> bool {
    proof.phase.is_active() || proof.phase == Phase::Partial
}

/// The next record, and the trigger of a proof that starts now.
fn decide(
    plan: &Plan,
    stored: Schedule,
    s: &Situation<'_>,
    timings: &Timings,
) -> (Schedule, Option<Trigger>) {
    let cadence = plan.cadence.as_ref().and_then(|cadence| cadence.as_ref().ok());
    let mut record = Schedule {
        error: plan.cadence.as_ref().and_then(|cadence| Some(cadence.as_ref().err()?.to_string())),
        outage_at: stored
            .outage_at
            .or(s.outage.then_some(s.now))
            .filter(|_| plan.after_outage && !s.completed),
        ..Schedule::default()
    };
    if let Some(why) = s.clock {
        // No time of this clock is compared, and none is stored that could start a proof.
        let (cadence, next_at) = (stored.cadence, stored.next_at);
        return (Schedule { cadence, next_at, waits_for: Some(why.to_owned()), ..record }, None);
    }
    record.cadence = cadence.map(Cadence::to_string);
    let kept = stored.next_at.filter(|_| stored.cadence == record.cadence);
    record.next_at = cadence.and_then(|cadence| next_time(cadence, kept, s));
    let is_undisturbed = |since: &Time| *since <= s.now && Some(*since) >= s.disturbed_at;
    record.steady_since =
        s.obstacle.is_none().then(|| stored.steady_since.filter(is_undisturbed).unwrap_or(s.now));

    let trigger = if record.next_at.is_some_and(|at| at <= s.now) {
        Trigger::Scheduled
    } else if record.outage_at.is_some() {
        Trigger::Outage
    } else {
        return (record, None);
    };
    if is_running(s.proof) {
        // It stays due until a proof completes. One that it started itself needs no explanation.
        let is_own = is_automatic(s.proof) && !is_completed(s.proof) && s.proof.phase != Phase::Partial;
        record.waits_for = (!is_own).then(|| "the last proof has not ended; see FullyReplicated".to_owned());
        return (record, None);
    }
    record.waits_for =
        s.obstacle.clone().or_else(|| too_early(trigger, &record, s, timings)).or_else(|| s.delay.clone());
    let starts = record.waits_for.is_none().then_some(trigger);
    (record, starts)
}

/// When the next scheduled proof is due. A time that has passed stays until a proof completes, however many others follow it.
fn next_time(cadence: &Cadence, stored: Option<Time>, s: &Situation<'_>) -> Option<Time> {
    if s.completed {
        return cadence.next(s.now, if is_automatic(s.proof) { 0 } else { RESERVED });
    }
    // A later time was computed before the clock was set back.
    let latest = cadence.next(s.now, RESERVED);
    stored.filter(|at| Some(*at) <= latest).or_else(|| {
        // The operator counts from the moment at which it sees a schedule, so that applying one starts nothing.
        let last = s.proof.verified_at.filter(|at| s.alone && *at <= s.now);
        cadence.next(last.unwrap_or(s.now), 0)
    })
}

/// Why a due proof does not start yet on a site without an obstacle.
fn too_early(trigger: Trigger, record: &Schedule, s: &Situation<'_>, timings: &Timings) -> Option<String> {
    if s.alone && trigger == Trigger::Scheduled {
        // The site is observed only when a timer runs the command, which may be once a week.
        return None;
    }
    let rested = (s.proof.started_at.zip(s.proof.verified_at))
        .filter(|(started, ended)| started < ended && *ended <= s.now)
        .filter(|_| trigger == Trigger::Outage && (s.alone || is_automatic(s.proof)))
        .map(|(started, ended)| ended.plus_seconds(ended.seconds_since(started).max(timings.outage_gap)));
    let steady = record.steady_since?.plus_seconds(timings.steady);
    match rested {
        Some(at) if at > s.now.max(steady) => {
            Some(format!("the last proof is too recent; the next one starts at {at}"))
        }
        _ => (steady > s.now).then(|| format!("the site must stay healthy until {steady}")),
    }
}

impl Evaluation<'_> {
    /// Stops an unfinished automatic proof that would delay maintenance. It stays due.
    pub(super) fn yield_to_maintenance(&mut self) {
        let Some(maintenance) = self.facts.site.maintenance.as_ref().filter(|it| !it.needs_proof) else {
            return;
        };
        if is_automatic(&self.verification) && is_running(&self.verification) && !self.was_true() {
            self.stop(&format!("the automatic proof stopped, because {}", maintenance.what));
        }
    }

    /// Starts a proof that is due, and returns `status.redundancy.schedule`.
    pub(super) fn follow_schedule(&mut self, previous: Option<&Redundancy>) -> Option<Schedule> {
        let (f, site) = (self.facts, self.facts.site);
        let stored = previous.and_then(|r| r.schedule.clone());
        let before = previous.and_then(|r| r.verification.as_ref());
        let completed = self.was_true() && !before.is_some_and(is_completed);
        if site.schedule.is_off() {
            // A standalone command without a schedule shares its state file with one that has it.
            return stored.filter(|_| site.alone && !completed);
        }
        let is_discarded =
            self.verification.phase == Phase::Idle && before.is_some_and(|v| v.phase != Phase::Idle);
        let starts =
            f.local.iter().filter_map(|id| site.pods.get(id)?.started_at).filter(|at| *at <= self.now);
        let silent = f.storage.iter().find(|id| !f.reporting(**id));
        let situation = Situation {
            now: self.now,
            alone: site.alone,
            clock: site.clock,
            proof: &self.verification,
            completed,
            outage: self.notes.outage,
            disturbed_at: starts.chain(is_discarded.then_some(self.now)).max(),
            obstacle: self.obstacle(),
            delay: silent.map(|id| format!("storage node {} does not answer", id.short())),
        };
        let (record, trigger) = decide(&site.schedule, stored.unwrap_or_default(), &situation, self.timings);
        if let Some(trigger) = trigger {
            self.restart(trigger);
        }
        Some(record)
    }

    /// Why a proof should not start: it would be in the way, or it could not complete.
    fn obstacle(&self) -> Option<String> {
        let f = self.facts;
        if let Some(maintenance) = &f.site.maintenance {
            return Some(maintenance.what.clone());
        }
        if self.suspects_metadata_loss() {
            return Some("metadata may be lost; see FullyReplicated".to_owned());
        }
        let down = || f.storage.iter().find(|id| !f.up(**id));
        (self.first_failing().map(|(what, _)| what))
            .or_else(|| down().map(|id| format!("storage node {} is down", id.short())))
    }
}
