//! The steps of a replacement in which the member is stopped: its old disks are set aside, and the new ones are checked or copied to.

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{Question, Step};
use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason as Reason};
use holdfast_crds::reports::status::ServicePhase;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{
    COPY_SECONDS, Consent, Decision, Next, RESCHEDULE_SECONDS, StepInputs, age, append, of_verdict, remove,
};
use crate::act::Action;
use crate::operations::replace_disk::backend::claims::kept::has_one_copy;
use crate::operations::replace_disk::case;
use crate::operations::replace_disk::helper_pod::{State as Check, state};
use crate::operations::replace_disk::{begin, check, requests};
use crate::site_requests::machines::Machine;
use crate::site_requests::verdict::{self, Verdict};

impl StepInputs {
    /// H31. A Pod that mounts a claim delays its deletion, also after it has ended.
    pub(super) fn set_aside(&self) -> Next {
        let left = self.disks.rearrange.clone().unwrap_or_else(|why| Some(Next::Attention(why)));
        self.tidy().or(left).unwrap_or_else(|| Next::Write(requests::store(Some(&self.at(Step::NewDisks)))))
    }

    /// H45: why the member's disks may not be changed now; `None` if they may. It is checked before every change.
    pub(super) fn gate(&self, consent: Consent) -> Option<Next> {
        let Self { site, record, disks, .. } = self;
        let member = &record.member;
        if self.has_left() {
            let is_safe = record.step > Step::Hold || site.has_hold_reason(Reason::SafeToService);
            return self.without_proof(consent).filter(|_| !is_safe);
        }
        if !requests::is_held(site, record) || !begin::is_same_hold(site, record) {
            return Some(self.overtaken("another client has ended its hold"));
        }
        if !case::is_off(site, member) {
            let is_answer =
                case::hold_of(site, member).is_some_and(|hold| hold.phase != ServicePhase::InService);
            let unseen = || Next::Wait("the operator has not seen the request yet".to_owned());
            return Some(if is_answer { of_verdict(verdict::hold(site)) } else { unseen() });
        }
        let is_unconfirmed = site.has_hold_reason(Reason::TerminationUnconfirmed);
        if is_unconfirmed && let Some(next) = self.await_machine(consent) {
            return Some(next);
        }
        // In this state, the operator does not report on the other members.
        if let Some(other) = case::other_down(site, member).filter(|_| is_unconfirmed) {
            return Some(Next::Attention(format!(
                "another member, {other}, is down, so the site may need the disks of {member}; bring {other} back first"
            )));
        }
        let lacks_proof = is_unconfirmed
            || site.has_hold_reason(Reason::Stopped)
            || site.has_hold_reason(Reason::NotProven);
        let verdict = verdict::hold(site);
        match (&disks.stopped, verdict) {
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
        }
    }

    /// H45: what is needed to continue although the hold is not safe; `None` once the confirmation is stored.
    pub(super) fn without_proof(&self, consent: Consent) -> Option<Next> {
        let Self { site, record, .. } = self;
        if record.unverified {
            return None;
        }
        if consent.unverified {
            return Some(self.store(|it| it.unverified = true));
        }
        let reported =
            site.cluster.condition(ConditionType::NodeLocalOutOfService).filter(|_| has_one_copy(site));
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
        Some(self.ask(Question::Unverified, why))
    }

    /// H47: what must happen to a machine on which Garage was not seen to exit; `None` if its state is not the cause.
    pub(super) fn await_machine(&self, consent: Consent) -> Option<Next> {
        let (swap, node, member) = (self.record.swap(), self.node(), &self.record.member);
        Some(match (self.machine, swap.is_tied_to_node()) {
            (Machine::Down, false) if consent.node_is_off => {
                Next::Do(vec![Action::Taint(Box::new(self.node.clone()?))])
            }
            (Machine::Down, false) => self.ask(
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
    pub(super) fn new_disks(&self, consent: Consent) -> Decision {
        let Self { site, record, disks, .. } = self;
        let check = check::state(self.pod.as_ref(), disks.pod.as_ref());
        let is_in_the_way = record.awaits_swap() || disks.is_deleting || check == Check::Absent;
        if let Some(pod) = self.pod.as_ref().filter(|_| is_in_the_way) {
            return Ok(remove(pod, self.now));
        }
        if record.awaits_swap() && consent.swapped {
            return Ok(self.store(|it| it.swapped = true));
        }
        if record.awaits_swap() {
            return Ok(self.ask(
                Question::Swapped,
                record.failed_check.clone().unwrap_or_else(|| self.swap_instruction()),
            ));
        }
        if disks.is_deleting {
            return Ok(Next::Wait("a claim of the member is being deleted".to_owned()));
        }
        if !disks.missing.is_empty() {
            return Ok(Next::Do(
                disks.missing.iter().cloned().map(Box::new).map(Action::CreateClaim).collect(),
            ));
        }
        if let Some(next) = disks.sources.clone().or_else(|| self.copy(&check)) {
            return Ok(next);
        }
        let is_overdue = |pod: &Pod| self.waits_for_another_node() || age(pod, self.now) > RESCHEDULE_SECONDS;
        match check {
            _ if disks.pod.is_none() => {}
            Check::Passed => {}
            Check::Absent | Check::Unscheduled(_) if disks.before_check.is_some() => {
                return Ok(Next::Manual(format!("{}.", disks.before_check.as_deref().unwrap_or_default())));
            }
            Check::Absent => return Ok(self.create_pod()),
            Check::Unscheduled(_) if self.pod.as_ref().is_some_and(is_overdue) => {
                return Ok(Next::Do(self.pod.iter().cloned().map(Box::new).map(Action::DeletePod).collect()));
            }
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
            Check::Refused(_) if !disks.retain.is_empty() => return Ok(Next::Do(disks.retain.clone())),
            Check::Refused(why) => {
                let noun = record.swap().noun();
                return Ok(self.fail_check(&format!(
                    "its new {noun}s failed their check: {why}. {}",
                    disks.if_refused
                )));
            }
            Check::Failed(why) => {
                return Ok(self.fail_check(&format!(
                    "the check of its new {}s could not run: {why}. Make sure that they are writable, and that an image which you name \
                     with --image has the tools of BusyBox",
                    record.swap().noun()
                )));
            }
        }
        if let Some(what) = &disks.before_release {
            return Ok(Next::Manual(format!("{what}.")));
        }
        if let Some(why) = begin::held_from_git(site) {
            return Ok(Next::Attention(why));
        }
        Ok(Next::Write(requests::release(site, &self.at(Step::Release))?))
    }

    /// U11: what differs from a check in a copy. One that was killed, as by a reboot, continues in a new Pod.
    fn copy(&self, check: &Check) -> Option<Next> {
        let (record, pod) = (&self.record, self.pod.as_ref().filter(|_| self.record.copies)?);
        let code = state::container(pod, check::CONTAINER).terminated.map(|it| it.exit_code);
        Some(match check {
            Check::Running
                if self.now.seconds_since(record.copying_at.unwrap_or(record.step_since)) >= COPY_SECONDS =>
            {
                self.store(|it| it.copying_at = Some(self.now))
            }
            Check::Starting | Check::Running => Next::Wait(format!(
                "a Pod is copying; `kubectl logs -n {} {}` shows its progress",
                self.site.namespace(),
                pod.name_any()
            )),
            Check::Refused(why) if self.disks.retain.is_empty() => self.fail_check(&format!(
"its copy was refused: {why}. Run `{} --cancel` to start it on its old volumes. Or correct that: {}", self.command(), self.disks.if_refused)),
Check::Failed(why) if code == Some(1) => self.fail_check(&format!(
                "its copy failed: {why}. Correct that, or run `{} --cancel` to start it on its old volumes",
                self.command()
            )),
            Check::Failed(why) if age(pod, self.now) < RESCHEDULE_SECONDS => {
                Next::Wait(format!("the copy was interrupted ({why}), and continues soon"))
            }
            Check::Failed(_) => remove(pod, self.now),
            _ => return None,
        })
    }

    pub(in super::super) fn create_pod(&self) -> Next {
        Next::Do(self.disks.pod.iter().cloned().map(Box::new).map(Action::CreatePod).collect())
    }

    /// Someone may now work on the disks, so the next check waits for a confirmation, which differs from the last one.
    fn fail_check(&self, why: &str) -> Next {
        self.store(|it| {
            it.failed_check = Some(format!("{} stays out of service, because {why}.", it.member));
            (it.swapped, it.step_since) = (false, self.now.max(it.step_since.plus_seconds(1)));
        })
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
            "If you can, keep the old disks until the replacement ends."
        };
        format!("{} is out of service. {mount} {keep}", record.member)
    }
}
