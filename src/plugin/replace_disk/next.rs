//! H44 to H48: the next action of a replacement. A pure function of its record, the cluster's objects and the confirmations.

use holdfast_crds::conditions::{ConditionType, FullyReplicatedReason, OutOfServiceReason as Reason};
use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::status::{NodeLocalService, ServicePhase, Time};
use holdfast_reconciler::content::Obstacle;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};

use super::case::{self, Fault};
use super::question::{Consent, Question};
use super::record::{Record, Step, verified_at};
use super::{begin, check, requests};
use crate::backend::claims::kept::{self, has_one_copy};
use crate::backend::swap::Disks;
use crate::cli::Goal;
use crate::cluster::Site;
use crate::helper_pod::{State as Check, state};
use crate::machines::{Machine, has_other_identity};
use crate::notice::Reason as NoticeReason;
use crate::pending::proof_is_pending;
use crate::request::{self, Plan};
use crate::verdict::{self, Verdict, condition, evaluate};
use crate::{Failure, code, content};

/// What was read just now.
pub struct Facts {
    pub site: Site,
    pub record: Record,
    /// The Node that had the old disks.
    pub machine: Machine,
    pub disks: Disks,
    /// The Pod that works on the disks.
    pub pod: Option<Pod>,
    pub now: Time,
}

/// What happens next.
#[derive(Debug, PartialEq)]
pub enum Next {
    /// The operator or Kubernetes is working.
    Wait(String),
    /// The plan needs manual work, which is waited for.
    Manual(String),
    /// Something is wrong. The command ends if that lasts.
    Attention(String),
    /// An administrator must confirm something, for this reason.
    Ask(Question, String),
    /// The annotations change.
    Write(Plan),
    /// Other objects change.
    Do(Action),
    /// The replacement is complete.
    Done,
}

/// A change of other objects than the GarageCluster.
#[derive(Debug, PartialEq)]
pub enum Action {
    /// Declare this Node off.
    Taint(String),
    /// Keep the old volumes and delete their claims, then go to the next step.
    SetAside,
    /// Create these claims.
    Create(Vec<PersistentVolumeClaim>),
    /// Create the Pod that checks the new disks.
    Check,
    /// Delete that Pod.
    RemovePod,
    /// The check refused the disks for this reason. End the command, so that the next one checks again.
    Reject(String),
    /// The same, if the check had no result.
    Abandon(String),
    /// Give the member its old volumes back, then end the replacement.
    GoBack,
    /// The same for metadata that was moved into a subdirectory.
    MoveBack,
}

/// For this long after its request, a proof can be held up by the step before it, so no advice is given.
const SETTLING_SECONDS: i64 = 60;

type Decision = Result<Next, Failure>;

/// An error ends the command.
pub fn next(facts: &Facts, consent: Consent) -> Decision {
    let Facts { site, record, .. } = facts;
    // A cancellation relies on no condition, so it needs no operator.
    if record.step == Step::Cancel {
        return facts.cancel();
    }
    if record.step == Step::Done {
        return Ok(Next::Done);
    }
    if let Some(stale) = site.notices.iter().find(|notice| notice.is_stale()) {
        let message = stale.message.clone();
        let is_down = stale.reason == NoticeReason::OperatorNotRunning;
        return Ok(facts.interrupt_swap(if is_down { Next::Manual(message) } else { Next::Wait(message) }));
    }
    if let Some(why) = verdict::barred(site) {
        return Ok(Next::Attention(why));
    }
    if record.step < Step::Release && begin::has_another_identity(site, record) {
        return facts.overtaken("its identity was replaced by other means");
    }
    match record.step {
        Step::Verify => facts.verify(consent),
        Step::Hold => facts.hold(consent),
        Step::SetAside => Ok(facts.gate(consent)?.unwrap_or(Next::Do(Action::SetAside))),
        Step::NewDisks => match facts.gate(consent)? {
            Some(closed) => Ok(facts.interrupt_swap(closed)),
            None => facts.new_disks(consent),
        },
        Step::Release => facts.release(),
        Step::Replace => facts.replace(),
        Step::Refill | Step::Done | Step::Cancel => facts.refill(),
    }
}

/// Whether a finished replacement exits with code 0, after which a script may wipe the old disks.
pub fn has_succeeded(site: &Site, record: &Record) -> bool {
    // An old volume can be older than this record, as after a prune and a new apply.
    let member = record.member.to_string();
    let have_other_copies = record.swap().is_tied_to_node()
        || site.volumes.as_ref().is_ok_and(|inventory| {
            let mut records = inventory.volumes.iter().filter_map(|volume| kept::Record::of(volume, site));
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
        Next::Wait(message) | Next::Manual(message) => Next::Manual(both(message)),
        Next::Attention(message) => Next::Attention(both(message)),
        other => other,
    }
}

impl Facts {
    fn at(&self, step: Step) -> Record {
        self.record.at(step, self.now)
    }

    fn command(&self) -> String {
        self.record.command(&self.site.cluster)
    }

    fn node(&self) -> &str {
        case::node_of(&self.site, &self.record.member)
            .or(self.record.node.as_ref().map(KubernetesNodeName::as_str))
            .unwrap_or_default()
    }

    /// Another client has changed what the replacement relies on. It may have had a reason, so nothing is requested again.
    fn overtaken<T>(&self, what: &str) -> Result<T, Failure> {
        let what = format!(
            "the replacement of {} cannot continue, because {what}. Keep its old disks, end the replacement with `{} --cancel`, and run \
             `kubectl holdfast status{}`",
            self.record.member,
            self.command(),
            self.site.arguments()
        );
        Err(Failure::with(code::ACT, what))
    }

    /// Whether the member moves, and its old Node is gone. Its old disks are then neither used nor touched.
    fn has_left(&self) -> bool {
        self.record.swap().successor().is_some() && self.machine == Machine::Deleted
    }

    /// Someone who was told to swap a disk must learn at once that this no longer holds.
    fn interrupt_swap(&self, next: Next) -> Next {
        let is_swapping = self.record.step == Step::NewDisks && self.record.pause && !self.record.swapped;
        if is_swapping {
            append(next, "Do not work on the disks until this command asks for the swap again.")
        } else {
            next
        }
    }

    /// The state of the proof that the current step waits for; `None` once it has verified the site.
    fn proof(&self, if_stuck: &str) -> Result<Option<Next>, Failure> {
        let Self { site, record, .. } = self;
        Ok(Some(match evaluate(site, Goal::Redundancy) {
            Verdict::Reached(_) if verified_at(&site.cluster) > record.verified_before => return Ok(None),
            // The proof was invalidated, or another client took the request back before the operator saw it.
            Verdict::Reached(_) | Verdict::Nothing(_) => {
                Next::Write(requests::verify(site, record, true, self.now)?)
            }
            verdict => {
                let reason =
                    condition(&site.cluster, ConditionType::FullyReplicated).map(|it| it.reason.as_str());
                let cannot_complete = [
                    FullyReplicatedReason::PreconditionsNotMet,
                    FullyReplicatedReason::BlockErrors,
                    FullyReplicatedReason::Partial,
                    FullyReplicatedReason::Stalled,
                ]
                .iter()
                .any(|stuck| reason == Some(stuck.as_str()));
                let has_lasted = self.now.seconds_since(record.step_since) > SETTLING_SECONDS;
                if cannot_complete && has_lasted && !proof_is_pending(&site.cluster) {
                    append(of_verdict(verdict), if_stuck)
                } else {
                    of_verdict(verdict)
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
    fn unverified_hold(&self, consent: Consent) -> Result<Option<Next>, Failure> {
        let Self { site, record, .. } = self;
        if consent.unverified {
            let first = if record.step == Step::Verify { Step::Hold } else { record.first };
            return Ok(Some(Next::Write(requests::hold(
                site,
                &Record { unverified: true, first, ..self.at(Step::Hold) },
            )?)));
        }
        let fault = Fault::of(site, &record.member, self.machine).filter(|_| !record.unverified);
        Ok(fault.map(|fault| {
            Next::Ask(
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
        let proof = self.site.verification();
        let proof_seconds = proof.and_then(|proof| Some(proof.verified_at?.seconds_since(proof.started_at?)));
        Ok(Next::Write(requests::hold(&self.site, &Record { proof_seconds, ..self.at(Step::Hold) })?))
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
        if let Some(closed) = self.gate(consent)? {
            return Ok(closed);
        }
        let step = if record.swap().is_tied_to_node() { Step::NewDisks } else { Step::SetAside };
        let hold_started_at = case::hold_of(site, &record.member).and_then(|hold| hold.started_at);
        Ok(Next::Write(requests::store(Some(&Record {
            hold_started_at,
            one_copy: record.one_copy || has_one_copy(site),
            old_volumes: self.disks.volumes.clone(),
            ..self.at(step)
        }))))
    }

    /// H45: why the member's disks may not be changed now; `None` if they may. It is checked before every change.
    fn gate(&self, consent: Consent) -> Result<Option<Next>, Failure> {
        let Self { site, record, disks, .. } = self;
        let member = &record.member;
        if self.has_left() {
            let is_safe = record.step > Step::Hold || site.has_hold_reason(Reason::SafeToService);
            return Ok(self.without_proof(consent).filter(|_| !is_safe));
        }
        if !requests::is_held(site, record) || !begin::is_same_hold(site, record) {
            return self.overtaken("another client has ended its hold");
        }
        if !case::is_off(site, member) {
            let is_answer =
                case::hold_of(site, member).is_some_and(|hold| hold.phase != ServicePhase::InService);
            let unseen = || Next::Wait("the operator has not seen the request yet".to_owned());
            return Ok(Some(if is_answer { of_verdict(evaluate(site, Goal::Hold)) } else { unseen() }));
        }
        let is_unconfirmed = site.has_hold_reason(Reason::TerminationUnconfirmed);
        if is_unconfirmed && let Some(next) = self.await_machine(consent) {
            return Ok(Some(next));
        }
        // In this state, the operator does not report on the other members.
        if let Some(other) = case::other_down(site, member).filter(|_| is_unconfirmed) {
            return Ok(Some(Next::Attention(format!(
                "another member, {other}, is down, so the site may need the disks of {member}; bring {other} back first"
            ))));
        }
        let lacks_proof = is_unconfirmed
            || site.has_hold_reason(Reason::Stopped)
            || site.has_hold_reason(Reason::NotProven);
        let verdict = evaluate(site, Goal::Hold);
        Ok(match (&disks.stopped, verdict) {
            (Ok(()), Verdict::Reached(_)) => None,
            (Ok(()), _) if lacks_proof => self.without_proof(consent),
            (Err(why), Verdict::Reached(_) | Verdict::Expected(_)) => Some(Next::Attention(why.clone())),
            // The operator's advice is to release the hold, which would start the member without its old volumes.
            (_, verdict) if !record.old_volumes.is_empty() => Some(append(
                of_verdict(verdict),
                &format!(
                    "To start it on its old volumes, run `{} --cancel` instead of `release`.",
                    self.command()
                ),
            )),
            (_, verdict) => Some(of_verdict(verdict)),
        })
    }

    /// H45: what is needed to continue although the hold is not safe; `None` once the confirmation is stored.
    fn without_proof(&self, consent: Consent) -> Option<Next> {
        let Self { site, record, .. } = self;
        if record.unverified {
            return None;
        }
        if consent.unverified {
            return Some(Next::Write(requests::store(Some(&Record { unverified: true, ..record.clone() }))));
        }
        let reported =
            condition(&site.cluster, ConditionType::NodeLocalOutOfService).filter(|_| has_one_copy(site));
        let why = reported.map_or_else(
            || {
                format!(
                    "The operator cannot confirm that the other members have all data of {}.",
                    record.member
                )
            },
            |it| {
                format!(
                    "The operator reports: {}. To follow that, first run `{} --cancel`.",
                    it.message,
                    self.command()
                )
            },
        );
        Some(Next::Ask(Question::Unverified, why))
    }

    /// H47: what must happen to a machine on which Garage was not seen to exit; `None` if its state is not the cause.
    fn await_machine(&self, consent: Consent) -> Option<Next> {
        let (swap, node, member) = (self.record.swap(), self.node(), &self.record.member);
        Some(match (self.machine, swap.is_tied_to_node()) {
            (Machine::Down, false) if consent.node_is_off => Next::Do(Action::Taint(node.to_owned())),
            (Machine::Down, false) => Next::Ask(
                Question::NodeIsOff,
                format!("Node {node} is not Ready, so Garage may still be running there."),
            ),
            (Machine::Deleted | Machine::DeclaredOff, false) if self.disks.stopped.is_err() => Next::Wait(
                format!("waiting until Kubernetes has removed the Pod of {member} from Node {node}"),
            ),
            (Machine::Down, true) if swap.to_node.is_some() => Next::Manual(format!(
                "Make sure that the old machine is off, and then run `kubectl delete node {node}`."
            )),
            (Machine::Down | Machine::Deleted, true) => Next::Manual(format!(
                "Node {node} is down. Power the machine off before you work on it, keep its old disks, and start it again under the same \
                 name; Garage stays stopped. If another machine takes its place, run `{} --to-node NODE`.",
                self.command()
            )),
            _ => return None,
        })
    }

    /// H46: the member starts only on disks that a Pod has found empty.
    fn new_disks(&self, consent: Consent) -> Decision {
        let Self { site, record, disks, .. } = self;
        let check = check::state(self.pod.as_ref());
        let awaits_swap = record.pause && !record.swapped;
        if self.pod.is_some() && (awaits_swap || disks.is_deleting || check == Check::Absent) {
            return Ok(Next::Do(Action::RemovePod));
        }
        if awaits_swap && consent.swapped {
            return Ok(Next::Write(requests::store(Some(&Record { swapped: true, ..record.clone() }))));
        }
        if awaits_swap {
            return Ok(Next::Ask(Question::Swapped, self.swap_instruction()));
        }
        if disks.is_deleting {
            return Ok(Next::Wait("a claim of the member is being deleted".to_owned()));
        }
        if !disks.missing.is_empty() {
            return Ok(Next::Do(Action::Create(disks.missing.clone())));
        }
        match check {
            _ if !disks.needs_check => {}
            Check::Passed => {}
            Check::Absent | Check::Unscheduled(_) if disks.before_check.is_some() => {
                return Ok(Next::Manual(format!("{}.", disks.before_check.as_deref().unwrap_or_default())));
            }
            Check::Absent => return Ok(Next::Do(Action::Check)),
            Check::Unscheduled(_) if self.waits_for_another_node() => return Ok(Next::Do(Action::RemovePod)),
            Check::Unscheduled(why) if !record.swap().is_tied_to_node() => {
                return Ok(Next::Manual(format!(
                    "The new claims have no volumes yet ({why}). If their StorageClass has no provisioner, create PersistentVolumes on the \
                     new disks. {} To start the member on its old volumes instead, run `{} --cancel`.",
                    self.placement(),
                    self.command()
                )));
            }
            Check::Unscheduled(why) => {
                return Ok(Next::Attention(format!(
                    "the Pod that checks the new disks is not scheduled: {why}"
                )));
            }
            Check::Starting | Check::Running => {
                return Ok(Next::Wait(format!(
                    "a Pod is checking the new disks; if that lasts, see `kubectl describe pod -n {} {}`",
                    site.namespace(),
                    check::name(record)
                )));
            }
            Check::NotStarted(why) => {
                return Ok(Next::Attention(format!(
                    "the Pod that checks the new disks does not start: {why}"
                )));
            }
            Check::NoImage(why) => {
                return Ok(Next::Attention(
                    self.pod.as_ref().map_or(why, |pod| state::no_image(pod, check::CONTAINER)),
                ));
            }
            Check::Refused(why) => return Ok(Next::Do(Action::Reject(why))),
            Check::Failed(why) => return Ok(Next::Do(Action::Abandon(why))),
        }
        if let Some(what) = &disks.before_release {
            return Ok(Next::Manual(format!("{what}.")));
        }
        if let Some(why) = begin::held_from_git(site) {
            return Ok(Next::Attention(why));
        }
        Ok(Next::Write(requests::release(site, record, Some(&self.at(Step::Release)))?))
    }

    /// Whether the check is tied to the member's Node, which has been deleted or declared off since.
    fn waits_for_another_node(&self) -> bool {
        let affinity =
            self.pod.as_ref().and_then(|pod| pod.spec.as_ref()?.affinity.as_ref()?.node_affinity.as_ref());
        let required =
            affinity.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
        let mut fields = required
            .iter()
            .flat_map(|it| &it.node_selector_terms)
            .flat_map(|it| it.match_fields.iter().flatten());
        let is_gone = matches!(self.machine, Machine::Deleted | Machine::DeclaredOff);
        is_gone
            && self.record.to_node.is_none()
            && !self.record.swap().is_tied_to_node()
            && fields
                .next_back()
                .is_some_and(|it| it.operator == "In" && it.values.iter().flatten().eq([self.node()]))
    }

    /// N157: where the new volumes must be, as a sentence.
    fn placement(&self) -> String {
        match (self.record.swap().to_node, self.machine) {
            (Some(node), _) => format!("They must be on Node {node}."),
            (None, Machine::Ready | Machine::Down) => format!(
                "They wait for the member's Node {}, which must be Ready and uncordoned; to move the member, run `{} --to-node NODE`.",
                self.node(),
                self.command()
            ),
            (None, _) => format!(
                "They must be on a Node without another member, unless the annotation {} names it.",
                key::SHARE_NODE
            ),
        }
    }

    fn swap_instruction(&self) -> String {
        let (record, swap) = (&self.record, self.record.swap());
        let node = swap.to_node.unwrap_or_else(|| self.node());
        let mount = if swap.is_tied_to_node() {
            format!("Mount empty file systems on Node {node} at {}.", self.disks.directories.join(" and "))
        } else {
            "Install the new disks, so that the StorageClass can offer volumes on them.".to_owned()
        };
        let keep = if record.unverified {
            "Do not wipe the old disks: they may have the only copy of some data."
        } else {
            "If you can, keep the old disks until this command ends."
        };
        format!("{} is out of service. {mount} {keep}", record.member)
    }

    /// Whether the identity with which the replacement began has been replaced, by whichever client.
    fn is_replaced(&self) -> bool {
        let Self { site, record, .. } = self;
        let service = site.cluster.service();
        request::is_completed(site, &record.replacement())
            || begin::has_another_identity(site, record)
                && !service.is_some_and(NodeLocalService::moves_identity)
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
        if self.pod.is_some() && check::state(self.pod.as_ref()) != Check::Absent {
            return Ok(Next::Do(Action::RemovePod));
        }
        if requests::is_held(site, record) {
            return self.overtaken("another client has held it again");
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
        match (record.changes_identity(), is_new, evaluate(site, Goal::Release)) {
            (true, true, _) => Ok(Next::Write(requests::replace(site, &self.at(Step::Replace))?)),
            (false, true, _) => {
                self.overtaken("it came back with another identity, although its metadata disk was to stay")
            }
            (false, false, Verdict::Reached(_)) => self.begin_refill(),
            (true, false, Verdict::Reached(_)) if node.is_some_and(case::is_connected) => {
                self.overtaken("it came back with its old identity, so it still runs on its old disks")
            }
            (_, _, verdict) => Ok(of_verdict(verdict)),
        }
    }

    fn replace(&self) -> Decision {
        if self.is_replaced() {
            return self.begin_refill();
        }
        if !self.is_replacement_requested() {
            return self.overtaken("another client has withdrawn the replacement of its identity");
        }
        match evaluate(&self.site, Goal::Replacement) {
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
        if self.pod.is_some() && check::state(self.pod.as_ref()) != Check::Absent {
            return Ok(Next::Do(Action::RemovePod));
        }
        if record.was_held || !requests::is_held(site, record) || !begin::is_same_hold(site, record) {
            return Ok(Next::Write(
                requests::withdraw(site, record).unwrap_or_else(|| requests::store(None)),
            ));
        }
        if record.swap().in_place.is_some() && record.hold_started_at.is_some() {
            return Ok(Next::Do(Action::MoveBack));
        }
        if record.old_volumes.is_empty() {
            return Ok(Next::Write(requests::release(site, record, None)?));
        }
        Ok(Next::Do(Action::GoBack))
    }
}
