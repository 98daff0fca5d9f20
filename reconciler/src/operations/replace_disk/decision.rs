//! Decides the condition of a disk replacement and the work that is next. Pure.

use holdfast_crds::names::annotation::cluster::{REBUILD, REPLACE_DISK, REPLACE_DISK_REQUEST};
use holdfast_crds::operations::rebuild::Turn;
use holdfast_crds::operations::replace_disk::successor::Origin;
use holdfast_crds::operations::replace_disk::{DiskRequest, KeptRecord, Question, Record};
use holdfast_crds::reports::conditions::{Condition, ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::details::{DiskProgress, OpenQuestion};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::case::{self, Fault};
use super::next::{Consent, Next, next};
use super::reads::{Planned, Read, Readings};
use super::standing::{Standing, standing};
use super::turn::{self, Due};
use super::{begin, text};
use crate::act::Action;
use crate::site_requests::request;
use crate::site_requests::{Error, ErrorKind, SiteView};

/// What the operator reports and does.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Decision {
    /// `DiskReplaced`; `None` removes it.
    pub(crate) condition: Option<Condition<Reason>>,
    pub(crate) progress: Option<DiskProgress>,
    /// What is done after the status is written, in this order.
    pub(crate) actions: Vec<Action>,
    /// The volumes that enter `status.keptVolumes`.
    pub(crate) kept: Vec<(String, KeptRecord)>,
    /// The Pod of a trial may be left over when the request is gone.
    pub(crate) is_trying: bool,
}

/// Why there is no decision. `N` says what must be read first.
pub(crate) enum Undecided<N = Read> {
    Needs(N),
    Failed(Error),
}

impl<N> From<Error> for Undecided<N> {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl<N> Undecided<N> {
    /// The result of a read, or else the need for it. A failure is a result too, so nothing is read twice.
    pub(crate) fn unless<T>(result: Option<&Result<T, Error>>, need: N) -> Result<&T, Self> {
        Ok(result.ok_or(Self::Needs(need))?.as_ref().map_err(Error::clone)?)
    }
}

/// Whether [`plan`] can have anything to say about this cluster.
pub(crate) fn has_work(cluster: &GarageCluster) -> bool {
    [REPLACE_DISK, REPLACE_DISK_REQUEST, REBUILD].into_iter().any(|key| cluster.annotation(key).is_some())
        || cluster.condition(ConditionType::DiskReplaced).is_some()
        || cluster.shared_place().is_some()
}

/// Decides for a site whose status is current, or returns what must be added to `readings` first.
pub(crate) fn plan(site: &SiteView, readings: &Readings, now: Time) -> Result<Decision, Undecided> {
    let suspended =
        || Error::refused("spec.maintenance.suspended is set, so the operator does not act; remove it");
    let is_suspended = site.cluster.spec.is_suspended();
    let (subject, next) = match (standing(site, now), turn::due(site)) {
        (Standing::Idle(_), Some(Due::Turn(turn))) => {
            (Subject::Planned(turn.member.clone()), begin_turn(site, turn, readings, now))
        }
        (Standing::Idle(condition), Some(Due::LastProof)) if !is_suspended => {
            return Ok(Decision {
                condition,
                actions: vec![request::verify(site, true, now.timestamp())?.action(site)],
                ..Decision::default()
            });
        }
        (Standing::Idle(condition), _) => return Ok(Decision { condition, ..Decision::default() }),
        (Standing::Stuck(condition), _) => {
            return Ok(Decision { condition: Some(condition), ..Decision::default() });
        }
        (Standing::Requested(request), _) => {
            (Subject::Planned(request.member.to_string()), begin_request(site, &request, readings, now))
        }
        (Standing::Write(_, None), _) if is_suspended => return Ok(Decision::default()),
        (Standing::Write(plan, None), _) => {
            return Ok(Decision { actions: vec![plan.action(site)], ..Decision::default() });
        }
        (Standing::Write(_, Some(record)) | Standing::Open(record), _) if is_suspended => {
            (Subject::Begun(Box::new(record)), Err(suspended().into()))
        }
        (Standing::Write(plan, Some(record)), _) => {
            (Subject::Begun(Box::new(record)), Ok(Next::Write(*plan)))
        }
        (Standing::Open(record), _) => {
            let facts = Undecided::unless(readings.objects.as_ref(), Read::Objects(Box::new(record.clone())));
            (Subject::Begun(Box::new(record)), facts.and_then(|facts| Ok(next(facts, facts.consent())?)))
        }
    };
    match next {
        Err(Undecided::Failed(error)) if error.kind != ErrorKind::Unavailable => {
            Ok(subject.report(site, Next::Attention(error.what)))
        }
        next => Ok(subject.report(site, next?)),
    }
}

fn begin_request(
    site: &SiteView,
    request: &DiskRequest,
    readings: &Readings,
    now: Time,
) -> Result<Next, Undecided> {
    let node = case::node_of(site, &request.member).map(str::to_owned);
    let machine = *Undecided::unless(readings.machine.as_ref(), Read::Machine(node))?;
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
    let first = tried(Planned { record, machine, prepares_disks }, readings)?;
    Ok(question.or(first).unwrap_or(Next::Write(write)))
}

fn begin_turn(site: &SiteView, turn: &Turn, readings: &Readings, now: Time) -> Result<Next, Undecided> {
    let record = turn::plan(site, turn, now)?;
    let write = begin::first_write(site, &record, false, now)?;
    let node = record.node.as_ref().map(ToString::to_string);
    let machine = *Undecided::unless(readings.machine.as_ref(), Read::Machine(node))?;
    let first = tried(Planned { prepares_disks: record.is_untouched(), record, machine }, readings)?;
    Ok(first.unwrap_or(Next::Write(write)))
}

/// What must happen before the first write.
fn tried(planned: Planned, readings: &Readings) -> Result<Option<Next>, Undecided> {
    Undecided::unless(readings.trial.as_ref(), Read::Trial(Box::new(planned))).cloned()
}

/// What a condition is about.
enum Subject {
    /// The replacement of this member, which has not begun.
    Planned(String),
    Begun(Box<Record>),
}

impl Subject {
    fn report(&self, site: &SiteView, next: Next) -> Decision {
        let (position, if_wrong) = match self {
            Self::Planned(member) => (format!("checking the plan for {member}"), Reason::Refused),
            Self::Begun(record) => {
                (format!("{}, {}", record.member, text::position(record)), Reason::Blocked)
            }
        };
        let mut decision = Decision { is_trying: matches!(self, Self::Planned(_)), ..Decision::default() };
        let mut progress = DiskProgress {
            position,
            waits_for_proof: matches!(next, Next::WaitForProof(_)),
            ..DiskProgress::default()
        };
        let mut stopped = None;
        match next {
            Next::Wait(what) | Next::WaitForProof(what) => progress.waiting_for = Some(what),
            Next::Manual(what) => stopped = Some(Condition::no(Reason::NeedsWork, what)),
            Next::Attention(what) => stopped = Some(Condition::no(if_wrong, what)),
            Next::Ask(name, why, value) => {
                progress.question =
                    Some(OpenQuestion { name, why, annotation: name.key().to_owned(), value });
            }
            Next::Write(plan) => decision.actions.push(plan.action(site)),
            Next::Keep(volumes) => decision.kept = volumes,
            Next::Do(actions) => decision.actions = actions,
        }
        Decision {
            condition: stopped.or_else(|| Some(text::condition(&progress))),
            progress: Some(progress),
            ..decision
        }
    }
}
