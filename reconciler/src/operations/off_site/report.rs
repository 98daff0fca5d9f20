//! S4: the record of a site's off-site copy, and the condition `CopiedOffSite`.

use holdfast_crds::names::annotation::cluster::ACCEPT_COPY;
use holdfast_crds::names::{ClusterId, h16};
use holdfast_crds::operations::off_site::{Ended, OffSiteCopy, Outcome, Task};
use holdfast_crds::operations::schedule::Cadence;
use holdfast_crds::reports::conditions::{Condition, CopyReason as Reason};
use holdfast_crds::reports::status::Time;

use super::jobs::{Work, created};

const DAY: i64 = 86_400;
/// The seconds between two rehearsals, and after which the last one is too old.
pub(super) const REHEARSAL: i64 = 30 * DAY;
const REHEARSAL_OLD: i64 = 35 * DAY;
/// By how much a run may take longer than the last good one.
const GRACE: i64 = 2 * 3600;

/// Adds the results of the Jobs that have ended. Doing that again changes nothing.
pub(super) fn follow(record: &mut OffSiteCopy, ended: &[(&Work<'_>, Ended)]) {
    for (work, end) in ended {
        let is_done = end.report.outcome == Outcome::Done;
        let last = match work.task {
            Task::Copy => {
                if is_done && record.copied_at < Some(end.at) {
                    (record.copy_began_at, record.copied_at) = (created(work.job), Some(end.at));
                }
                &mut record.run
            }
            Task::Rehearsal => {
                record.rehearsed_at = record.rehearsed_at.max(is_done.then_some(end.at));
                &mut record.rehearsal
            }
            Task::Restore => &mut record.restore,
            Task::Query => continue,
        };
        if last.as_ref().is_some_and(|it| (it.at, &it.job) >= (end.at, &end.job)) {
            continue;
        }
        // The code lasts while the same is refused, because a commit can take longer than a night.
        let is_same =
            last.replace(end.clone()).is_some_and(|it| it.report.acceptance == end.report.acceptance);
        if work.task == Task::Copy && !is_same {
            record.code = end
                .report
                .acceptance
                .as_ref()
                .map(|_| h16(&format!("{} {}", end.job, end.at))[..10].to_owned());
        }
    }
}

/// What the Jobs that have not ended show.
#[derive(Debug, Default)]
pub(super) struct Now {
    /// Why one cannot run, or cannot be created.
    pub(super) obstacle: Option<String>,
    /// The Job of a restore.
    pub(super) restore: Option<String>,
    /// Why a copy waits.
    pub(super) waits: Option<String>,
    pub(super) is_suspended: bool,
}

pub(super) fn condition(
    id: &ClusterId,
    record: &OffSiteCopy,
    cadence: &Cadence,
    state: Now,
    now: Time,
) -> Condition<Reason> {
    let site = format!("-n {} {}", id.namespace, id.name);
    let failure = |last: &Option<Ended>| {
        last.clone().filter(|it| !matches!(it.report.outcome, Outcome::Done | Outcome::NoBuckets))
    };
    let said = |end: &Ended| {
        format!("{} (Job {}, at {})", end.report.message.trim_end_matches('.'), end.job, end.at)
    };
    if let Some(why) = state.obstacle {
        return Condition::no(Reason::NotRun, format!("{why}; {record}"));
    }
    if let Some(job) = state.restore {
        return Condition::unknown(
            Reason::Restoring,
            format!("Job {job} restores objects, and no copy runs meanwhile"),
        );
    }
    if let Some(end) = failure(&record.restore).filter(|it| Some(it.at) > record.copied_at) {
        return Condition::no(Reason::RestoreFailed, said(&end));
    }
    if let Some(end) = failure(&record.run) {
        let is_restored =
            record.restore.as_ref().is_some_and(|it| it.at >= end.at && it.report.outcome == Outcome::Done);
        if is_restored && !state.is_suspended && state.waits.is_none() {
            return Condition::unknown(
                Reason::Restoring,
                format!("a restore has ended, and a run follows it; {record}"),
            );
        }
        let accept = record.code.as_ref().map_or_default(|code| {
            format!(" To accept it, run `kubectl holdfast copy accept {site}`, or set the annotation {ACCEPT_COPY} to {code}.")
        });
        let (reason, restore) = match end.report.outcome {
            Outcome::Restorable => (
                Reason::Restorable,
                format!(" To restore the site, run `kubectl holdfast copy restore {site} --all`."),
            ),
            Outcome::Refused => (Reason::Refused, String::new()),
            _ => (Reason::Failed, String::new()),
        };
        return Condition::no(reason, format!("{}; {record}.{restore}{accept}", said(&end)));
    }
    let has_no_buckets =
        record.run.as_ref().filter(|it| it.report.outcome == Outcome::NoBuckets).map(|it| it.at);
    let took = record.copied_at.zip(record.copy_began_at).map_or(0, |(end, begin)| end.seconds_since(begin));
    let due = match record.copied_at.max(has_no_buckets) {
        Some(last) => cadence.next(last, 0).map(|it| it.plus_seconds(took + GRACE)),
        None => record.since.map(|it| it.plus_seconds(DAY + GRACE)),
    };
    let why = if state.is_suspended {
        Some("spec.offSiteCopy.suspend is set".to_owned())
    } else {
        state.waits.map(|why| format!("the copy waits, because {why}"))
    };
    let message = why.as_ref().map_or_else(|| record.to_string(), |why| format!("{record}; {why}"));
    if due.is_some_and(|due| now > due) {
        return Condition::no(Reason::Old, message);
    }
    if let Some(end) = failure(&record.rehearsal) {
        return Condition::no(Reason::RehearsalFailed, format!("{}; {record}", said(&end)));
    }
    match record.copied_at {
        None if has_no_buckets.is_some() => {
            Condition::unknown(Reason::FirstCopy, "the site has no bucket yet".to_owned())
        }
        None => Condition::unknown(Reason::FirstCopy, message),
        Some(_)
            if record
                .rehearsed_at
                .or(record.since)
                .is_some_and(|at| now.seconds_since(at) > REHEARSAL_OLD)
                && record.running != Some(Task::Rehearsal) =>
        {
            Condition::no(Reason::RehearsalOld, message)
        }
        Some(_) => Condition::yes(Reason::Current, message),
    }
}
