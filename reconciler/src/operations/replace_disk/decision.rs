//! Reads what the pure functions need, and turns their result into a condition and the work that is next.

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::annotation::cluster::{REBUILD, REPLACE_DISK, REPLACE_DISK_REQUEST};
use holdfast_crds::operations::rebuild::Turn;
use holdfast_crds::operations::replace_disk::{DiskRequest, KeptRecord, Question, Record, Step};
use holdfast_crds::reports::conditions::{Condition, ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{Node, Pod};

use super::backend::{Disks, Objects};
use super::case::{self, Fault};
use super::next::{self, Consent, Facts, Next, next};
use super::standing::{Standing, standing};
use super::trial::{self, Trial, Tried};
use super::turn::{self, Due};
use super::{Action, begin, helper_pod, text};
use crate::site_requests::machines::Machine;
use crate::site_requests::request::{self, Plan};
use crate::site_requests::verdict::{self, condition};
use crate::site_requests::{Api, Error, ErrorKind, Site};

/// What the operator reports and does.
#[derive(Debug, Default, PartialEq)]
#[non_exhaustive]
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
#[non_exhaustive]
pub enum Work {
    /// The annotations change.
    Write(Box<Plan>),
    /// These volumes enter `status.keptVolumes`.
    Keep(Vec<(String, KeptRecord)>),
    /// Other objects change, in this order.
    Do(Vec<Action>),
}

/// Whether [`decide`] can have anything to say about this cluster.
pub(crate) fn has_work(cluster: &GarageCluster) -> bool {
    [REPLACE_DISK, REPLACE_DISK_REQUEST, REBUILD].into_iter().any(|key| cluster.annotation(key).is_some())
        || condition(cluster, ConditionType::DiskReplaced).is_some()
}

/// Decides for a site whose status is current. It fails only if the API server does not answer.
pub async fn decide(api: &Api, site: &Site, now: Time) -> Result<Decision, Error> {
    let suspended =
        || Error::refused("spec.maintenance.suspended is set, so the operator does not act; remove it");
    let is_suspended = site.cluster.spec.is_suspended();
    let (subject, next) = match (standing(site, now), turn::due(site)) {
        (Standing::Idle(_), Some(Due::Turn(turn))) => {
            (Subject::Planned(turn.member.clone()), Box::pin(begin_turn(api, site, turn, now)).await)
        }
        (Standing::Idle(condition), Some(Due::LastProof)) if !is_suspended => {
            let work = Work::Write(Box::new(request::verify(site, true, now.timestamp())?));
            return Ok(Decision { condition, work: Some(work), is_trying: false });
        }
        (Standing::Idle(condition), _) => return Ok(Decision { condition, ..Decision::default() }),
        (Standing::Stuck(condition), _) => {
            return Ok(Decision { condition: Some(condition), ..Decision::default() });
        }
        (Standing::Requested(request), _) => (
            Subject::Planned(request.member.to_string()),
            Box::pin(begin_request(api, site, &request, now)).await,
        ),
        (Standing::Write(_, None), _) if is_suspended => return Ok(Decision::default()),
        (Standing::Write(plan, None), _) => {
            return Ok(Decision { work: Some(Work::Write(plan)), ..Decision::default() });
        }
        (Standing::Write(_, Some(record)) | Standing::Open(record), _) if is_suspended => {
            (Subject::Begun(Box::new(record)), Err(suspended()))
        }
        (Standing::Write(plan, Some(record)), _) => {
            (Subject::Begun(Box::new(record)), Ok(Next::Write(*plan)))
        }
        (Standing::Open(record), _) => {
            let facts = Box::pin(read(api, site, &record, now)).await;
            (Subject::Begun(Box::new(record)), facts.and_then(|facts| next(&facts, facts.consent())))
        }
    };
    match next {
        Err(error) if error.kind == ErrorKind::Unavailable => Err(error),
        next => Ok(subject.report(next.unwrap_or_else(|error| Next::Attention(error.what)))),
    }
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

/// A Node and its state.
async fn machine(api: &Api, name: Option<&str>) -> Result<(Option<Node>, Machine), Error> {
    let Some(name) = name else { return Ok((None, Machine::Unknown)) };
    let node = Box::pin(api.node(name)).await?;
    let machine = Machine::of(node.as_ref());
    Ok((node, machine))
}

async fn begin_request(api: &Api, site: &Site, request: &DiskRequest, now: Time) -> Result<Next, Error> {
    let (_, machine) = machine(api, case::node_of(site, &request.member)).await?;
    let is_confirmed = |question: Question| question.is_answered(&site.cluster, &request.key());
    let consent = Consent {
        unverified: is_confirmed(Question::Unverified),
        swapped: is_confirmed(Question::Swapped),
        node_is_off: false,
    };
    if let Some(write) = begin::refuse_for_good(site, request, consent, now) {
        return Ok(Next::Write(write));
    }
    let record = begin::plan(site, request, machine, consent, now)?;
    let write = begin::first_write(site, &record, request.content, now)?;
    let trial = Box::pin(Trial::read(api, site, &record, machine)).await?;
    Box::pin(trial.check_plan(&[])).await?;
    if record.unverified && !consent.unverified {
        let why = Fault::of(site, &record.member, machine).map_or("is held without a proof", Fault::words);
        let why = format!("{} {why}, so no proof can complete.", record.member);
        return Ok(Next::Ask(Question::Unverified, why, request.key()));
    }
    // A member that runs on its new disks already needs nothing of them.
    if !record.is_untouched() {
        return Ok(Next::Write(write));
    }
    Box::pin(prepare(&trial, trial.objects.retain(&record.swap()), write, now)).await
}

async fn begin_turn(api: &Api, site: &Site, turn: &Turn, now: Time) -> Result<Next, Error> {
    let record = turn::plan(site, turn, now)?;
    let write = begin::first_write(site, &record, false, now)?;
    let (_, machine) = machine(api, record.node.as_ref().map(KubernetesNodeName::as_str)).await?;
    let trial = Box::pin(Trial::read(api, site, &record, machine)).await?;
    Box::pin(trial.check_plan(&[])).await?;
    let mut retain = trial.objects.retain(&record.swap());
    for action in Box::pin(turn::check_volumes(api, site, turn)).await? {
        retain.extend((!retain.contains(&action)).then_some(action));
    }
    Box::pin(prepare(&trial, retain, write, now)).await
}

/// Q4: the first write is made only when nothing that the later steps need is known to be missing.
async fn prepare(trial: &Trial<'_>, retain: Vec<Action>, write: Plan, now: Time) -> Result<Next, Error> {
    // The Pod of the trial takes a share of the quota that the dry runs ask about.
    if trial.pod.is_none() {
        Box::pin(trial.ask_admission()).await?;
    }
    if !retain.is_empty() {
        return Ok(Next::Do(retain));
    }
    Ok(match Box::pin(trial.run_image(now)).await? {
        Tried::Pending(next) => next,
        Tried::Passed | Tried::Skipped(_) => Next::Write(write),
    })
}

async fn read(api: &Api, site: &Site, record: &Record, now: Time) -> Result<Facts, Error> {
    let recorded = record.node.as_ref().map(KubernetesNodeName::as_str);
    let name = case::node_of(site, &record.member).filter(|_| record.step < Step::Release).or(recorded);
    let (node, machine) = machine(api, name).await?;
    let needs_disks = match record.step {
        // A proof can take days.
        Step::Verify => matches!(verdict::redundancy(site), verdict::Verdict::Reached(_)),
        Step::Hold | Step::SetAside | Step::NewDisks => true,
        Step::Cancel => !record.was_held && record.hold_started_at.is_some(),
        _ => false,
    };
    let disks = if needs_disks {
        Box::pin(Objects::read(api, site, record)).await?.disks(site, record, machine, now)?
    } else {
        Disks::default()
    };
    let (mut pod, mut trial) = (None, None);
    if matches!(record.step, Step::SetAside | Step::NewDisks | Step::Release | Step::Cancel) {
        for name in helper_pod::names(&record.member.to_string()) {
            pod = Box::pin(api.get(&name)).await?.or(pod);
        }
    }
    if record.step == record.first || record.step == Step::Cancel {
        // A later one belongs to a command that tries another image.
        let is_own = |pod: &Pod| next::age(pod, now) >= now.seconds_since(record.started_at);
        trial = Box::pin(api.get(&trial::name(site))).await?.filter(is_own);
    }
    Ok(Facts { site: site.clone(), record: record.clone(), node, machine, disks, pod, trial, now })
}
