//! Decides the condition of a disk replacement and the work that is next. Pure.

use holdfast_crds::names::annotation::cluster::{REBUILD, REPLACE_DISK, REPLACE_DISK_REQUEST};
use holdfast_crds::operations::rebuild::Turn;
use holdfast_crds::operations::replace_disk::successor::Origin;
use holdfast_crds::operations::replace_disk::{DiskRequest, KeptRecord, Question, Record};
use holdfast_crds::reports::conditions::{Condition, ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::case::{self, Fault};
use super::inquiry::{Found, Inquiry, Pending, Planned};
use super::next::{Consent, Next, next};
use super::standing::{Standing, standing};
use super::turn::{self, Due};
use super::{Action, begin, text};
use crate::site_requests::request::{self, Plan};
use crate::site_requests::verdict::condition;
use crate::site_requests::{Error, ErrorKind, Site};

/// What the operator reports and does.
#[derive(Debug, Default, PartialEq)]
pub struct Decision {
    /// `DiskReplaced`; `None` removes it.
    pub condition: Option<Condition<Reason>>,
    /// What is done after the status is written.
    pub work: Option<Work>,
    /// The Pod of a trial may be left over when the request is gone.
    pub is_trying: bool,
}

/// The changes of one reconcile.
#[derive(Debug, PartialEq)]
pub enum Work {
    /// The annotations change.
    Write(Box<Plan>),
    /// These volumes enter `status.keptVolumes`.
    Keep(Vec<(String, KeptRecord)>),
    /// Other objects change, in this order.
    Do(Vec<Action>),
}

/// Whether [`plan`] can have anything to say about this cluster.
pub(crate) fn has_work(cluster: &GarageCluster) -> bool {
    [REPLACE_DISK, REPLACE_DISK_REQUEST, REBUILD].into_iter().any(|key| cluster.annotation(key).is_some())
        || condition(cluster, ConditionType::DiskReplaced).is_some()
        || cluster.shared_place().is_some()
}

/// Decides for a site whose status is current, or returns what must be added to `found` first.
pub(crate) fn plan(site: &Site, found: &Found, now: Time) -> Result<Decision, Pending> {
    let suspended =
        || Error::refused("spec.maintenance.suspended is set, so the operator does not act; remove it");
    let is_suspended = site.cluster.spec.is_suspended();
    let (subject, next) = match (standing(site, now), turn::due(site)) {
        (Standing::Idle(_), Some(Due::Turn(turn))) => {
            (Subject::Planned(turn.member.clone()), begin_turn(site, turn, found, now))
        }
        (Standing::Idle(condition), Some(Due::LastProof)) if !is_suspended => {
            let work = Work::Write(Box::new(request::verify(site, true, now.timestamp())?));
            return Ok(Decision { condition, work: Some(work), is_trying: false });
        }
        (Standing::Idle(condition), _) => return Ok(Decision { condition, ..Decision::default() }),
        (Standing::Stuck(condition), _) => {
            return Ok(Decision { condition: Some(condition), ..Decision::default() });
        }
        (Standing::Requested(request), _) => {
            (Subject::Planned(request.member.to_string()), begin_request(site, &request, found, now))
        }
        (Standing::Write(_, None), _) if is_suspended => return Ok(Decision::default()),
        (Standing::Write(plan, None), _) => {
            return Ok(Decision { work: Some(Work::Write(plan)), ..Decision::default() });
        }
        (Standing::Write(_, Some(record)) | Standing::Open(record), _) if is_suspended => {
            (Subject::Begun(Box::new(record)), Err(suspended().into()))
        }
        (Standing::Write(plan, Some(record)), _) => {
            (Subject::Begun(Box::new(record)), Ok(Next::Write(*plan)))
        }
        (Standing::Open(record), _) => {
            let facts = Inquiry::Objects(Box::new(record.clone())).or_answer(found.objects.as_ref());
            (Subject::Begun(Box::new(record)), facts.and_then(|facts| Ok(next(facts, facts.consent())?)))
        }
    };
    match next {
        Err(Pending::Failed(error)) if error.kind != ErrorKind::Unavailable => {
            Ok(subject.report(Next::Attention(error.what)))
        }
        next => Ok(subject.report(next?)),
    }
}

fn begin_request(site: &Site, request: &DiskRequest, found: &Found, now: Time) -> Result<Next, Pending> {
    let node = case::node_of(site, &request.member).map(str::to_owned);
    let machine = *Inquiry::Machine(node).or_answer(found.machine.as_ref())?;
    let is_confirmed = |question: Question| question.is_answered(&site.cluster, &request.key());
    let consent = Consent {
        unverified: is_confirmed(Question::Unverified),
        swapped: is_confirmed(Question::Swapped),
        node_is_off: false,
    };
    if let Some(write) = begin::refuse_for_good(site, request, consent, now) {
        return Ok(Next::Write(write));
    }
    let mut record = begin::plan(site, request, machine, consent, now)?;
    record.origin = (site.cluster.new_disk_request().as_ref() != Some(request)).then_some(Origin::Cycle);
    let write = begin::first_write(site, &record, request.content, now)?;
    let question = (record.unverified && !consent.unverified).then(|| {
        let why = Fault::of(site, &record.member, machine).map_or("is held without a proof", Fault::words);
        let why = format!("{} {why}, so no proof can complete.", record.member);
        Next::Ask(Question::Unverified, why, request.key())
    });
    // A member that runs on its new disks already needs nothing of them.
    let prepares_disks = question.is_none() && record.is_untouched();
    let first = tried(Planned { record, machine, prepares_disks }, found)?;
    Ok(question.or(first).unwrap_or(Next::Write(write)))
}

fn begin_turn(site: &Site, turn: &Turn, found: &Found, now: Time) -> Result<Next, Pending> {
    let record = turn::plan(site, turn, now)?;
    let write = begin::first_write(site, &record, false, now)?;
    let node = record.node.as_ref().map(ToString::to_string);
    let machine = *Inquiry::Machine(node).or_answer(found.machine.as_ref())?;
    let first = tried(Planned { prepares_disks: record.is_untouched(), record, machine }, found)?;
    Ok(first.unwrap_or(Next::Write(write)))
}

/// What must happen before the first write.
fn tried(planned: Planned, found: &Found) -> Result<Option<Next>, Pending> {
    Inquiry::Trial(Box::new(planned)).or_answer(found.trial.as_ref()).cloned()
}

/// What a condition is about.
enum Subject {
    /// The replacement of this member, which has not begun.
    Planned(String),
    Begun(Box<Record>),
}

impl Subject {
    fn report(&self, next: Next) -> Decision {
        let (position, if_wrong) = match self {
            Self::Planned(member) => (format!("checking the plan for {member}"), Reason::Refused),
            Self::Begun(record) => {
                (format!("{}, {}", record.member, text::position(record)), Reason::Blocked)
            }
        };
        let (reason, message, work) = match next {
            Next::Wait(what) => (Reason::Replacing, format!("{position}{}{what}", text::DETAIL), None),
            Next::Manual(what) => (Reason::NeedsWork, what, None),
            Next::Attention(what) => (if_wrong, what, None),
            Next::Ask(question, why, value) => {
                let message =
                    format!("{why} {}, set the annotation {}={value}", question.stake(), question.key());
                (text::reason_of(question), message, None)
            }
            Next::Write(plan) => (Reason::Replacing, position, Some(Work::Write(Box::new(plan)))),
            Next::Keep(volumes) => (Reason::Replacing, position, Some(Work::Keep(volumes))),
            Next::Do(actions) => (Reason::Replacing, position, Some(Work::Do(actions))),
        };
        Decision {
            condition: Some(Condition::no(reason, message)),
            work,
            is_trying: matches!(self, Self::Planned(_)),
        }
    }
}
