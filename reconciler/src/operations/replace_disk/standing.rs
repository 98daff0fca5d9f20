//! Q3: what the request and the record of a site ask of the operator. Pure.

use holdfast_crds::names::annotation::cluster::REPLACE_DISK_REQUEST;
use holdfast_crds::operations::replace_disk::successor::Origin;
use holdfast_crds::operations::replace_disk::{DiskRequest, Question, Record, Step};
use holdfast_crds::reports::conditions::{Condition, ReplaceDiskReason as Reason};
use holdfast_crds::reports::status::Time;

use super::backend::claims::kept::ONE_COPY;
use super::successor::begin::{cycle_request, is_cycle_withdrawn, recovered};
use super::{begin, next, requests, text};
use crate::site_requests::SiteView;
use crate::site_requests::request::Plan;

/// A released member that has no role after this many seconds is not waited for once its request is gone.
const RETURNS_WITHIN: i64 = 1800;

/// What is to be worked on.
#[derive(Debug, PartialEq)]
pub(crate) enum Standing {
    /// This replacement continues.
    Open(Record),
    /// Its record changes first, as the request says.
    Write(Box<Plan>, Option<Record>),
    /// This request has not begun.
    Requested(DiskRequest),
    /// A replacement is open, but the operator does not continue it.
    Stuck(Condition<Reason>),
    /// None is open. The condition reports on the request.
    Idle(Option<Condition<Reason>>),
}

pub(crate) fn standing(site: &SiteView, now: Time) -> Standing {
    let cluster = &site.cluster;
    let record = match Record::of(cluster) {
        Ok(record) => record,
        Err(why) => return Standing::Stuck(Condition::no(Reason::Paused, why)),
    };
    let store = |record: Option<Record>| Standing::Write(Box::new(requests::store(record.as_ref())), record);
    let (request, new) = (cluster.disk_request().and_then(Result::ok), cluster.new_disk_request());
    let cycle = cycle_request(site);
    // The GarageNode has yet to show that the annotation is spent.
    let is_cycled = |it: &Record| {
        it.origin == Some(Origin::Cycle) && cycle.as_ref().is_some_and(|cycle| it.answers(cycle))
    };
    if record.as_ref().is_none_or(|it| matches!(it.step, Step::Done | Step::Cancelled)) {
        match recovered(site, now) {
            Some(Ok(record)) => return store(Some(record)),
            Some(Err(what)) => return Standing::Stuck(Condition::no(Reason::Replacing, what)),
            None => {}
        }
    }
    match record {
        Some(record) if record.request.is_none() && !record.is_over(cluster) => {
            match new.filter(|request| record.is_adopted_by(request)) {
                Some(request) => store(Some(record.with(|it| it.request = Some(request.key())))),
                None => paused(site, &record),
            }
        }
        Some(record) if record.request.is_some() && !matches!(record.step, Step::Done | Step::Cancelled) => {
            if record.is_withdrawn(cluster) && record.is_being_swapped() {
                let (question, value) = (Question::Swapped, next::answer(Question::Swapped, &record, None));
                if !question.is_answered(cluster, &value) {
                    let why = format!(
                        "the request is gone, but somebody may be swapping the disks of {}. When the old ones are in place, run `kubectl \
                         holdfast cancel{}`, or set the annotation {}={value}. To continue instead, restore the request",
                        record.member,
                        site.arguments(),
                        question.key()
                    );
                    return Standing::Stuck(Condition::no(Reason::Blocked, why));
                }
            }
            // The last proof may need the member that the next request is about.
            let is_superseded = new.is_some() && record.step == Step::Refill;
            let is_withdrawn = record.is_withdrawn(cluster) || is_cycle_withdrawn(site, &record);
            if (is_withdrawn || is_superseded) && may_end(site, &record, now) {
                return store(Some(begin::cancellation(site, &record, now).0));
            }
            if record.halted.is_some() {
                return paused(site, &record);
            }
            match request.filter(|request| record.answers(request) && record.step != Step::Cancel) {
                Some(request) => follow(site, record, &request),
                None => Standing::Open(record),
            }
        }
        _ if new.is_some() => new.map_or(Standing::Idle(None), Standing::Requested),
        Some(record) if is_cycled(&record) => Standing::Idle(outcome(site, Some(&record))),
        _ if cycle.is_some() => cycle.map_or(Standing::Idle(None), Standing::Requested),
        Some(record) if record.step == Step::Cancelled && !is_needed(site, &record, request.as_ref()) => {
            store(None)
        }
        // The same request may return months later, for the next failure of the disk. This result must not answer it.
        Some(record) if record.step == Step::Done && !record.is_rebuild && record.is_withdrawn(cluster) => {
            store(Some(record.with(|it| it.request = None)))
        }
        record => Standing::Idle(outcome(site, record.as_ref())),
    }
}

/// Whether a replacement that is no longer requested ends now. A member on new disks gets its role first, unless that is stuck.
fn may_end(site: &SiteView, record: &Record, now: Time) -> bool {
    let is_overdue = now.seconds_since(record.step_since) > RETURNS_WITHIN;
    match record.step {
        _ if record.halted.is_some() => true,
        Step::Retire => false,
        Step::Release => is_overdue,
        Step::Replace => is_overdue && requests::withdraw(site, record).is_some(),
        Step::Refill => !record.is_over(&site.cluster),
        step => step < Step::Release,
    }
}

/// Takes over the options of the request. Admission has refused those that can no longer be followed.
fn follow(site: &SiteView, record: Record, request: &DiskRequest) -> Standing {
    let Ok(amended) = record.amended(request) else { return Standing::Open(record) };
    if request.content && !amended.content {
        return match begin::with_content(site, &amended) {
            Ok(plan) => Standing::Write(
                Box::new(
                    plan.unwrap_or_else(|| requests::store(Some(&amended.with(|it| it.content = true)))),
                ),
                Some(amended),
            ),
            Err(why) => Standing::Stuck(Condition::no(Reason::Blocked, why.what)),
        };
    }
    if amended == record {
        Standing::Open(record)
    } else {
        Standing::Write(Box::new(requests::store(Some(&amended))), Some(amended))
    }
}

fn paused(site: &SiteView, record: &Record) -> Standing {
    let resume =
        record.resumption(site.namespace(), site.cluster.metadata.name.as_deref().unwrap_or_default());
    let message = record.halted.clone().unwrap_or_else(|| {
        format!(
            "an earlier release began to replace {}, which is at {}. To let the operator continue it, run `{resume}`",
            text::subject(record),
            text::position(record)
        )
    });
    Standing::Stuck(Condition::no(Reason::Paused, message))
}

/// Whether the record of a cancellation still says something: that its request is answered, or why its member stays stopped.
fn is_needed(site: &SiteView, record: &Record, request: Option<&DiskRequest>) -> bool {
    site.cluster.has_cancelled_turn()
        || request.is_some_and(|request| record.answers(request))
        || record.halted.is_some() && (record.successor.is_some() || requests::is_held(site, record))
}

/// A result counts only for a request that asks for exactly what was done.
fn outcome(site: &SiteView, record: Option<&Record>) -> Option<Condition<Reason>> {
    if let Some(why) = record.and_then(|record| record.halted.clone()) {
        return Some(Condition::no(Reason::Blocked, why));
    }
    let request = match site.cluster.disk_request()? {
        Ok(request) => request,
        Err(error) => {
            return Some(Condition::no(Reason::Refused, format!("{REPLACE_DISK_REQUEST}: {error}")));
        }
    };
    let again = "To request another replacement, use another token";
    let Some(record) = record.filter(|record| record.answers(&request)) else {
        let what = format!(
            "this request was used before, was refused by an earlier release, or was in the manifest that created this GarageCluster, so no disk of {} is replaced",
            request.member
        );
        return Some(Condition::no(Reason::Spent, format!("{what}. {again}")));
    };
    let subject = text::subject(record);
    let successor = record.successor.as_ref().map_or_default(|it| format!(" with those of {it}"));
    let done = format!(
        "replaced {subject} (old identity {}){successor}, and verified redundancy at {}",
        record.identity.short(),
        record.step_since
    );
    Some(match record.difference(&request) {
        _ if record.step == Step::Cancelled => {
            Condition::no(Reason::Cancelled, format!("the replacement of {subject} is cancelled. {again}"))
        }
        Some(option) => Condition::no(
            Reason::Spent,
            format!(
                "this token was used to replace {subject}, with another value of {option}, so nothing else is replaced. {again}"
            ),
        ),
        None if record.one_copy => {
            Condition::no(Reason::KeepOldDisks, format!("{done}. Keep the old disks {ONE_COPY}"))
        }
        None => Condition::yes(Reason::Completed, done),
    })
}
