//! H44 to H48: the next action of a replacement. A pure function of its record, the cluster's objects and the confirmations.

mod disks;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::federation::PROOF_SECONDS;
use holdfast_crds::operations::replace_disk::{KeptRecord, Question, Record, Step};
use holdfast_crds::reports::conditions::{
    ConditionType, FullyReplicatedReason, OutOfServiceReason as Reason,
};
use holdfast_crds::reports::status::{NodeLocalService, Time};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Resource, ResourceExt as _};

use super::backend::Disks;
use super::backend::claims::kept::{self, has_one_copy};
use super::backend::disk::aside;
use super::case::{self, Fault};
use super::helper_pod::State as Check;
use super::{begin, check, requests, successor, turn};
use crate::act::Action;
use crate::observe::kubernetes::ready_condition;
use crate::operations::content::Obstacle;
use crate::site_requests::machines::{Machine, has_other_identity};
use crate::site_requests::pending::proof_is_pending;
use crate::site_requests::request::{self, Plan};
use crate::site_requests::verdict::{self, Verdict};
use crate::site_requests::{Error, SiteView, content};

/// What the next step is decided from. All of it was read in this reconcile.
#[derive(Debug, Clone)]
pub(crate) struct StepInputs {
    pub(crate) site: SiteView,
    pub(crate) record: Record,
    /// The Node that had the old disks, and its state.
    pub(crate) node: Option<Node>,
    pub(crate) machine: Machine,
    pub(crate) disks: Disks,
    /// The Pod that works on the disks.
    pub(crate) pod: Option<Pod>,
    /// The Pod that has tried its image.
    pub(crate) trial: Option<Pod>,
    pub(crate) now: Time,
}

/// What an administrator has confirmed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Consent {
    /// [`Question::Unverified`].
    pub unverified: bool,
    /// [`Question::NodeIsOff`].
    pub node_is_off: bool,
    /// [`Question::Swapped`].
    pub swapped: bool,
}

/// What happens next.
#[derive(Debug, Clone, PartialEq)]
pub enum Next {
    /// The operator or Kubernetes is working.
    Wait(String),
    /// The same for the proof, whose state `FullyReplicated` reports.
    WaitForProof(String),
    /// The plan needs manual work, which is waited for.
    Manual(String),
    /// Something is wrong.
    Attention(String),
    /// An administrator must confirm something, for this reason and with this value.
    Ask(Question, String, String),
    /// The annotations change.
    Write(Plan),
    /// These volumes enter `status.keptVolumes`.
    Keep(Vec<(String, KeptRecord)>),
    /// Other objects change.
    Do(Vec<Action>),
}

impl Next {
    /// For two claims: both if they can be done together, and otherwise the one that changes something.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Do(first), Self::Do(second)) => Self::Do([first, second].concat()),
            (Self::Keep(first), Self::Keep(second)) => Self::Keep([first, second].concat()),
            (Self::Wait(_), other) | (_, other @ Self::Attention(_)) => other,
            (first, _) => first,
        }
    }
}

/// For this long after its request, a proof can be held up by the step before it, so no advice is given.
const SETTLING_SECONDS: i64 = 60;
/// A Pod that has had no Node for this long is replaced. The scheduler may otherwise not try it again for five minutes.
pub(super) const RESCHEDULE_SECONDS: i64 = 60;
/// How often a running copy is recorded as progress, in seconds. Its Pod fails if the copy makes no progress.
const COPY_SECONDS: i64 = 300;
/// A deletion that takes longer than this needs an administrator.
const DELETION_SECONDS: i64 = 120;

type Decision = Result<Next, Error>;

/// An error is something that an administrator must resolve.
pub(crate) fn next(facts: &StepInputs, consent: Consent) -> Decision {
    let StepInputs { site, record, .. } = facts;
    if let Some(why) = verdict::barred(site).or_else(|| turn::refusal(site, record)) {
        return Ok(facts.interrupt_swap(Next::Attention(why)));
    }
    if let Some(name) = &record.successor {
        return Ok(successor::next(facts, name));
    }
    if let Some(pod) = facts.trial.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        return Ok(remove(pod, facts.now));
    }
    if record.step < Step::Release && begin::has_another_identity(site, record) {
        return Ok(facts.overtaken("its identity was replaced by other means"));
    }
    // A turn has no request that could be confirmed.
    let consent =
        Consent { swapped: consent.swapped, ..if record.is_rebuild { Consent::default() } else { consent } };
    let next = match record.step {
        Step::Verify => facts.verify(consent)?,
        Step::Hold => facts.hold(consent)?,
        Step::SetAside => facts.gate(consent).unwrap_or_else(|| facts.set_aside()),
        Step::NewDisks => match facts.gate(consent) {
            Some(closed) => facts.interrupt_swap(closed),
            None => facts.new_disks(consent)?,
        },
        Step::Release => facts.release()?,
        Step::Replace => facts.replace()?,
        Step::Refill => facts.refill()?,
        Step::Cancel => facts.cancel()?,
        step => Next::Attention(format!("there is nothing to do in step {step:?}")),
    };
    Ok(match next {
        Next::Ask(question, why, _) if record.is_rebuild && question != Question::Swapped => {
            Next::Attention(format!(
                "{why} A rebuild continues only with a proof, so bring the member back. If it is lost, end its turn with `{} --cancel`, and \
             then replace its disks",
                facts.command()
            ))
        }
        next => next,
    })
}

/// H47: the value that answers a question now. It names the identity and the occasion: the request, the outage of the Node, or the
/// moment since which the swap is awaited.
pub fn answer(question: Question, record: &Record, node: Option<&Node>) -> String {
    let occasion = match question {
        Question::NodeIsOff => node
            .and_then(ready_condition)
            .and_then(|it| it.last_transition_time.as_ref())
            .map_or(0, |it| it.0.as_second()),
        Question::Swapped => record.step_since.as_second(),
        Question::Unverified => {
            return record
                .request
                .clone()
                .filter(|key| !key.is_empty())
                .unwrap_or_else(|| record.identity.to_string());
        }
    };
    format!("{}/{occasion}", record.identity)
}

/// The seconds since an object was created.
pub(super) fn age(pod: &Pod, now: Time) -> i64 {
    pod.creation_timestamp().map_or(0, |at| now.seconds_since(Time::new(at.0)))
}

/// The wait for an object that is being deleted; `None` for any other.
pub(super) fn deletion<K: Resource<DynamicType = ()>>(object: &K, now: Time) -> Option<Next> {
    let since = Time::new(object.meta().deletion_timestamp.as_ref()?.0);
    let what = format!("{} {} is being deleted", K::kind(&()), object.name_any());
    Some(if now.seconds_since(since) > DELETION_SECONDS {
        let finalizers = object.finalizers();
        Next::Attention(format!(
            "{what} since {since} (finalizers: {finalizers:?}). Check that its Node is up and that no other Pod uses the claim"
        ))
    } else {
        Next::Wait(what)
    })
}

/// Deletes a Pod, and waits until it is gone.
pub(super) fn remove(pod: &Pod, now: Time) -> Next {
    deletion(pod, now).unwrap_or_else(|| Next::Do(vec![Action::DeletePod(Box::new(pod.clone()))]))
}

/// Whether a finished replacement exits with code 0, after which a script may wipe the old disks.
pub fn has_succeeded(site: &SiteView, record: &Record) -> bool {
    // An old volume can be older than this record, as after a prune and a new apply.
    let member = record.member.to_string();
    let have_other_copies = record.swap().is_tied_to_node()
        || site.volumes.as_ref().is_ok_and(|inventory| {
            let mut records = inventory.volumes.iter().filter_map(|volume| kept::record_of(volume, site));
            !records.any(|it| it.member == member && it.one_copy)
        });
    kept::valid_proof(site).is_some() && !record.one_copy && have_other_copies
}

fn of_verdict(verdict: Verdict) -> Next {
    match verdict {
        Verdict::Waiting(message) | Verdict::Reached(message) => Next::Wait(message),
        Verdict::Act(message) | Verdict::Expected(message) | Verdict::Nothing(message) => {
            Next::Attention(message)
        }
    }
}

fn append(next: Next, advice: &str) -> Next {
    let both = |message: String| format!("{}. {advice}", message.trim_end_matches('.'));
    match next {
        Next::Wait(message) | Next::WaitForProof(message) | Next::Manual(message) => {
            Next::Manual(both(message))
        }
        Next::Attention(message) => Next::Attention(both(message)),
        other => other,
    }
}

impl StepInputs {
    /// The confirmations that are stored for the questions as they would be asked now.
    pub(crate) fn consent(&self) -> Consent {
        let is_given = |question: Question| {
            question.is_answered(&self.site.cluster, &answer(question, &self.record, self.node.as_ref()))
        };
        Consent {
            unverified: is_given(Question::Unverified),
            node_is_off: is_given(Question::NodeIsOff),
            swapped: is_given(Question::Swapped),
        }
    }

    fn ask(&self, question: Question, why: String) -> Next {
        Next::Ask(question, why, answer(question, &self.record, self.node.as_ref()))
    }

    fn store(&self, change: impl FnOnce(&mut Record)) -> Next {
        Next::Write(requests::store(Some(&self.record.with(change))))
    }

    /// Deletes a Pod that has done its work, without waiting for it.
    pub(super) fn tidy(&self) -> Option<Next> {
        let pod = self.pod.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        pod.map(|pod| remove(pod, self.now))
    }

    pub(super) fn at(&self, step: Step) -> Record {
        self.record.at(step, self.now)
    }

    pub(super) fn command(&self) -> String {
        self.record.command(&self.site.cluster)
    }

    fn node(&self) -> &str {
        case::node_of(&self.site, &self.record.member)
            .or(self.record.node.as_ref().map(KubernetesNodeName::as_str))
            .unwrap_or_default()
    }

    /// Another client has changed what the replacement relies on. It may have had a reason, so nothing is requested again, and a
    /// later hold or a later identity is not taken for the one that was awaited.
    fn overtaken(&self, what: &str) -> Next {
        let what = format!(
            "the replacement of {} cannot continue, because {what}. Keep its old disks, end the replacement with `{} --cancel`, and run \
             `kubectl holdfast status{}`",
            self.record.member,
            self.command(),
            self.site.arguments()
        );
        self.store(|it| it.halted = Some(what))
    }

    /// Whether the member moves, and its old Node is gone. Its old disks are then neither used nor touched.
    fn has_left(&self) -> bool {
        self.record.swap().successor().is_some() && self.machine == Machine::Deleted
    }

    /// Someone who was told to swap a disk must learn at once that this no longer holds.
    fn interrupt_swap(&self, next: Next) -> Next {
        let is_swapping = self.record.step == Step::NewDisks && self.record.awaits_swap();
        if is_swapping {
            append(next, "Do not work on the disks until you are asked for the swap again.")
        } else {
            next
        }
    }

    /// The state of the proof that the current step waits for; `None` once it has verified the site.
    fn proof(&self, if_stuck: &str) -> Result<Option<Next>, Error> {
        let Self { site, record, .. } = self;
        Ok(Some(match verdict::redundancy(site) {
            Verdict::Reached(_) if site.cluster.verified_at() > record.verified_before => {
                return Ok(verdict::other_sites(site).map(of_verdict));
            }
            // The proof was invalidated, or another client took the request back before the operator saw it.
            Verdict::Reached(_) | Verdict::Nothing(_) => {
                Next::Write(requests::verify(site, record, true, self.now)?)
            }
            verdict => {
                let reason = site.cluster.reason(ConditionType::FullyReplicated);
                let cannot_complete = [
                    FullyReplicatedReason::PreconditionsNotMet,
                    FullyReplicatedReason::BlockErrors,
                    FullyReplicatedReason::Partial,
                    FullyReplicatedReason::Stalled,
                ]
                .iter()
                .any(|stuck| reason == Some(stuck.as_str()));
                let has_lasted = self.now.seconds_since(record.step_since) > SETTLING_SECONDS;
                match verdict {
                    _ if proof_is_pending(&site.cluster) => of_verdict(verdict),
                    _ if cannot_complete && has_lasted => append(of_verdict(verdict), if_stuck),
                    Verdict::Waiting(state) if reason.is_some() => Next::WaitForProof(state),
                    _ => of_verdict(verdict),
                }
            }
        }))
    }

    /// W8: the state of a requested proof of content, while it keeps the member in service.
    fn content(&self) -> Option<Next> {
        let Self { site, record, .. } = self;
        Some(match content::obstacle(&site.cluster, record.identity)? {
            unread @ Obstacle::Unread(..) => Next::Attention(format!(
                "{unread}, so {} stays in service. If that disk is failing, cancel this replacement and replace it first. To continue \
                 without this proof, run `kubectl holdfast withdraw{} verify-content`",
                record.member,
                site.arguments()
            )),
            // What is left is the proof of redundancy, which the caller waits for.
            Obstacle::Unfinished
                if site.cluster.content_proof().is_some_and(|it| it.scrubbed_at.is_some())
                    && !content::is_pending(&site.cluster) =>
            {
                return None;
            }
            Obstacle::Unfinished => of_verdict(content::verdict(site)),
        })
    }

    fn without_a_proof(&self) -> String {
        format!(
            "If the disk of {} is what keeps the proof from completing, run `{} --unverified`.",
            self.record.member,
            self.command()
        )
    }

    /// H45: only a confirmation lets a member be stopped without a proof, also if it breaks while the proof runs.
    fn unverified_hold(&self, consent: Consent) -> Result<Option<Next>, Error> {
        let Self { site, record, .. } = self;
        if consent.unverified {
            let first = if record.step == Step::Verify { Step::Hold } else { record.first };
            let held = self.at(Step::Hold).with(|it| (it.unverified, it.first) = (true, first));
            return Ok(Some(Next::Write(requests::hold(site, &held)?)));
        }
        let fault = Fault::of(site, &record.member, self.machine).filter(|_| !record.unverified);
        Ok(fault.map(|fault| {
            self.ask(
                Question::Unverified,
                format!("{} {}, so no proof can complete.", record.member, fault.words()),
            )
        }))
    }

    fn verify(&self, consent: Consent) -> Decision {
        if let Some(next) = self.unverified_hold(consent)? {
            return Ok(next);
        }
        if let Some(next) = self.content() {
            return Ok(next);
        }
        if let Some(next) = self.proof(&self.without_a_proof())? {
            return Ok(next);
        }
        if self.site.cluster.verified_at().is_some_and(|at| self.now.seconds_since(at) > PROOF_SECONDS) {
            return Ok(Next::Write(requests::verify(&self.site, &self.record, true, self.now)?));
        }
        // Each such site has seen this replacement, and repeats its proof (F17).
        let mut others = self.site.cluster.federation().into_iter().flat_map(|it| &it.others);
        if let Some(site) = others.find(|site| {
            site.verified_at.is_some_and(|at| self.record.step_since.seconds_since(at) > PROOF_SECONDS)
        }) {
            return Ok(of_verdict(Verdict::Waiting(format!(
                "the proof of {} is older than a day, and is repeated",
                site.title()
            ))));
        }
        // The volumes may have changed during the proof, and other claims may have taken the free ones.
        if let Some(why) = &self.disks.before_hold {
            return Ok(Next::Manual(why.clone()));
        }
        if !self.disks.retain.is_empty() {
            return Ok(Next::Do(self.disks.retain.clone()));
        }
        let proof = self.site.verification();
        let proof_seconds = proof.and_then(|proof| Some(proof.verified_at?.seconds_since(proof.started_at?)));
        Ok(Next::Write(requests::hold(
            &self.site,
            &self.at(Step::Hold).with(|it| it.proof_seconds = proof_seconds),
        )?))
    }

    fn hold(&self, consent: Consent) -> Decision {
        let Self { site, record, .. } = self;
        if requests::is_held(site, record) && !case::is_off(site, &record.member) && !self.has_left() {
            let is_acknowledged =
                record.unverified && site.cluster.annotation(key::ACKNOWLEDGE_UNVERIFIED).is_some();
            if !is_acknowledged && let Some(next) = self.unverified_hold(consent)? {
                return Ok(next);
            }
            if let Some(next) = self.content().filter(|_| site.has_hold_reason(Reason::WaitingForProof)) {
                return Ok(next);
            }
            if site.has_hold_reason(Reason::WaitingForProof)
                && let Some(next) = self.proof(&self.without_a_proof())?
            {
                return Ok(next);
            }
        }
        if let Some(closed) = self.gate(consent) {
            return Ok(closed);
        }
        let step = if record.swap().is_tied_to_node() { Step::NewDisks } else { Step::SetAside };
        let hold_started_at = case::hold_of(site, &record.member).and_then(|hold| hold.started_at);
        Ok(self.store(|it| {
            (it.step, it.step_since, it.hold_started_at) = (step, self.now, hold_started_at);
            it.one_copy |= has_one_copy(site);
            it.old_volumes.clone_from(&self.disks.volumes);
        }))
    }

    /// Whether the identity with which the replacement began has been replaced, by whichever client.
    fn is_replaced(&self) -> bool {
        let Self { site, record, .. } = self;
        let maintenance = site.cluster.service();
        request::is_completed(site, &record.replacement())
            || begin::has_another_identity(site, record)
                && !maintenance.is_some_and(NodeLocalService::moves_identity)
    }

    fn is_replacement_requested(&self) -> bool {
        request::requested_replacement(&self.site).is_some_and(|asked| asked == self.record.replacement())
    }

    /// The last proof must begin after the member is back, so one that is running is restarted.
    fn begin_refill(&self) -> Decision {
        Ok(Next::Write(requests::verify(&self.site, &self.at(Step::Refill), true, self.now)?))
    }

    fn release(&self) -> Decision {
        let Self { site, record, .. } = self;
        if let Some(next) = self.tidy().or_else(|| self.disks.sources.clone()) {
            return Ok(next);
        }
        if requests::is_held(site, record) {
            return Ok(self.overtaken("another client has held it again"));
        }
        if self.is_replaced() {
            return self.begin_refill();
        }
        let node = site.record_of(&record.member);
        // Without the record of the hold, only the GarageNode shows the new identity.
        let is_other = match case::hold_of(site, &record.member) {
            Some(_) => site.has_hold_reason(Reason::DifferentIdentity),
            None => node.is_some_and(has_other_identity),
        };
        let is_new = is_other || self.has_left() || self.is_replacement_requested();
        match (record.changes_identity(), is_new, verdict::release(site)) {
            (true, true, _) => Ok(Next::Write(requests::replace(site, &self.at(Step::Replace))?)),
            (false, true, _) => {
                Ok(self
                    .overtaken("it came back with another identity, although its metadata disk was to stay"))
            }
            (false, false, Verdict::Reached(_)) if record.copies => {
                Ok(Next::Write(requests::store(Some(&self.at(Step::Done)))))
            }
            (false, false, Verdict::Reached(_)) => self.begin_refill(),
            (true, false, Verdict::Reached(_)) if node.is_some_and(case::is_connected) => {
                Ok(self.overtaken("it came back with its old identity, so it still runs on its old disks"))
            }
            (_, _, verdict) => Ok(of_verdict(verdict)),
        }
    }

    fn replace(&self) -> Decision {
        if self.is_replaced() {
            return self.begin_refill();
        }
        if !self.is_replacement_requested() {
            return Ok(self.overtaken("another client has withdrawn the replacement of its identity"));
        }
        match verdict::replacement(&self.site) {
            Verdict::Reached(_) => self.begin_refill(),
            verdict => Ok(of_verdict(verdict)),
        }
    }

    fn refill(&self) -> Decision {
        let advice = format!(
            "Keep the old disks. If a new disk has failed too, run `{} --cancel` and begin again.",
            self.command()
        );
        Ok(self.proof(&advice)?.unwrap_or_else(|| Next::Write(requests::store(Some(&self.at(Step::Done))))))
    }

    /// H48.
    fn cancel(&self) -> Decision {
        let Self { site, record, .. } = self;
        let is_own_hold =
            !record.was_held && requests::is_held(site, record) && begin::is_same_hold(site, record);
        if is_own_hold && record.swap().in_place.is_some() && record.hold_started_at.is_some() {
            return Ok(self.move_back());
        }
        if let Some(next) = self.tidy().or_else(|| self.disks.sources.clone()) {
            return Ok(next);
        }
        let ended = self.at(Step::Cancelled);
        if !is_own_hold {
            return Ok(Next::Write(
                requests::withdraw(site, &ended).unwrap_or_else(|| requests::store(Some(&ended))),
            ));
        }
        match &self.disks.rearrange {
            _ if record.old_volumes.is_empty() => {}
            Ok(None) => {}
            Ok(Some(next)) => return Ok(next.clone()),
            Err(why) => {
                return Ok(self.give_up(format!(
                    "the replacement is cancelled, but {} stays out of service without its old volumes: {why}. To give it new ones, run `{}`",
                    record.member,
                    self.command()
                )));
            }
        }
        Ok(Next::Write(requests::release(site, &ended)?))
    }

    /// U10: a pool member whose turn is cancelled is released only when its old metadata is back.
    fn move_back(&self) -> Next {
        let Self { site, record, disks, .. } = self;
        match (check::state(self.pod.as_ref(), disks.pod.as_ref()), &self.pod, &disks.stopped) {
            (Check::Passed, ..) => self.store(|it| it.hold_started_at = None),
            (Check::Absent, Some(pod), _) => remove(pod, self.now),
            (Check::Absent, None, Err(why)) => Next::Attention(why.clone()),
            (Check::Absent, None, Ok(())) => self.create_pod(),
            (Check::Starting | Check::Running, ..) => Next::Wait("a Pod is moving the metadata back".to_owned()),
            (Check::Unscheduled(why) | Check::NotStarted(why) | Check::NoImage(why), ..) => {
                Next::Attention(format!("the Pod that moves the metadata back does not start: {why}"))
            }
            (Check::Refused(why) | Check::Failed(why), ..) => self.give_up(format!(
                "the turn is cancelled, but {} stays out of service, because its metadata could not be moved back: {why}. If its metadata \
                 directory has a subdirectory {}, move the contents of that back. Then run `kubectl holdfast release{}`",
                record.member,
                aside::directory(record.identity),
                site.arguments()
            )),
        }
    }

    /// Ends a cancellation that cannot be completed. The hold stays.
    pub(super) fn give_up(&self, why: String) -> Next {
        Next::Write(requests::store(Some(&self.at(Step::Cancelled).with(|it| it.halted = Some(why)))))
    }
}
