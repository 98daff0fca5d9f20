//! Asks the API server what the decision of a disk replacement needs.

use std::collections::BTreeSet;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use tokio::time::{Instant, timeout_at};

use super::backend::{Disks, Objects};
use super::next::{self, Facts, Next};
use super::trial::{self, Trial, Tried};
use super::{case, helper_pod, successor, turn};
use crate::site_requests::api::Permission;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, Site, verdict};

/// What a decision needs.
#[derive(Debug)]
pub(crate) enum Inquiry {
    /// The state of the member's Node, if its name is known.
    Machine(Option<String>),
    /// The reads and dry runs of a replacement that is about to begin.
    Trial(Box<Planned>),
    /// The objects on which the current step of this replacement works.
    Objects(Box<Record>),
    /// The Pod that a trial may have left.
    TrialPod,
    /// Which of these the operator has.
    Permissions(BTreeSet<Permission>),
    Volumes,
}

#[derive(Debug)]
pub(crate) struct Planned {
    pub(super) record: Record,
    pub(super) machine: Machine,
    /// Otherwise only its plan is checked.
    pub(super) prepares_disks: bool,
}

/// `None` until it was asked for. A failure is an answer too, so no inquiry is made twice.
type Answer<T> = Option<Result<T, Error>>;

/// The answer to each [`Inquiry`].
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) machine: Answer<Machine>,
    pub(crate) trial: Answer<Option<Next>>,
    pub(crate) objects: Answer<Facts>,
    pub(crate) trial_pod: Answer<Option<Pod>>,
    pub(crate) permissions: Answer<BTreeSet<Permission>>,
    pub(crate) volumes: Answer<Vec<PersistentVolume>>,
}

/// Why there is no decision.
pub(crate) enum Pending {
    Needs(Inquiry),
    Failed(Error),
}

impl From<Error> for Pending {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Inquiry {
    /// The answer, or else the need for it.
    pub(crate) fn or_answer<T>(self, answer: Option<&Result<T, Error>>) -> Result<&T, Pending> {
        Ok(answer.ok_or(Pending::Needs(self))?.as_ref().map_err(Error::clone)?)
    }
}

impl Found {
    /// Adds an answer. Each call to the API server has a deadline of its own, and `end` limits them all together.
    pub(crate) async fn ask(
        &mut self,
        inquiry: Inquiry,
        api: &Api,
        site: &Site,
        now: Time,
        end: Option<Instant>,
    ) {
        match inquiry {
            Inquiry::Machine(name) => {
                self.machine = Some(until(end, machine(api, name.as_deref())).await.map(|(_, state)| state));
            }
            Inquiry::Trial(planned) => {
                self.trial = Some(until(end, Box::pin(prepare(api, site, &planned, now))).await);
            }
            Inquiry::Objects(record) => {
                self.objects = Some(until(end, Box::pin(read(api, site, &record, now))).await);
            }
            Inquiry::TrialPod => {
                self.trial_pod = Some(until(end, Box::pin(api.get(&trial::name(site)))).await);
            }
            Inquiry::Permissions(needed) => {
                self.permissions = Some(until(end, Box::pin(granted(api, needed))).await);
            }
            Inquiry::Volumes => self.volumes = Some(until(end, Box::pin(api.volumes())).await),
        }
    }
}

async fn until<T>(end: Option<Instant>, read: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let Some(end) = end else { return read.await };
    timeout_at(end, read)
        .await
        .unwrap_or_else(|_| Err(Error::unavailable("the API server did not answer in time")))
}

async fn granted(api: &Api, needed: BTreeSet<Permission>) -> Result<BTreeSet<Permission>, Error> {
    let mut granted = BTreeSet::new();
    for permission in needed {
        granted.extend(api.may(permission).await?.then_some(permission));
    }
    Ok(granted)
}

/// A Node and its state.
async fn machine(api: &Api, name: Option<&str>) -> Result<(Option<Node>, Machine), Error> {
    let Some(name) = name else { return Ok((None, Machine::Unknown)) };
    let node = Box::pin(api.node(name)).await?;
    let machine = Machine::of(node.as_ref());
    Ok((node, machine))
}

/// Q4: the first write is made only when nothing that the later steps need is known to be missing. Returns what must happen before.
async fn prepare(api: &Api, site: &Site, planned: &Planned, now: Time) -> Result<Option<Next>, Error> {
    let trial = Box::pin(Trial::read(api, site, &planned.record, planned.machine)).await?;
    Box::pin(trial.check_plan(&[])).await?;
    if !planned.prepares_disks {
        return Ok(None);
    }
    if let Some(why) = trial.objects.lack_of_volumes(api, site, &planned.record, planned.machine).await? {
        return Err(Error::refused(why));
    }
    let mut retain = trial.objects.retain(&planned.record.swap());
    if planned.record.is_rebuild {
        for action in Box::pin(turn::retain_remaining(api, site)).await? {
            retain.extend((!retain.contains(&action)).then_some(action));
        }
    }
    // The Pod of the trial takes a share of the quota that the dry runs ask about.
    if trial.pod.is_none() {
        Box::pin(trial.ask_admission()).await?;
    }
    if !retain.is_empty() {
        return Ok(Some(Next::Do(retain)));
    }
    Ok(match Box::pin(trial.run_image(now)).await? {
        Tried::Pending(next) => Some(next),
        Tried::Passed | Tried::Skipped(_) => None,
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
    let disks = if let Some(name) = &record.successor {
        Box::pin(successor::claims::read(api, site, record, name)).await?
    } else if needs_disks {
        let objects = Box::pin(Objects::read(api, site, record)).await?;
        let before_hold = match record.step {
            Step::Verify => objects.lack_of_volumes(api, site, record, machine).await?,
            _ => None,
        };
        Disks { before_hold, ..objects.disks(site, record, machine, now)? }
    } else {
        Disks::default()
    };
    let (mut pod, mut trial) = (None, None);
    if matches!(record.step, Step::SetAside | Step::NewDisks | Step::Add | Step::Release | Step::Cancel) {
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
