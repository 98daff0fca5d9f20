//! Reads the objects on which a disk replacement works, for the operator and for the plugin.

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::{Node, Pod};
use tokio::time::Instant;

use super::backend::claims::copy;
use super::backend::{Disks, Objects};
use super::next::{self, Next, StepInputs};
use super::trial::{self, Trial, Tried};
use super::{case, helper_pod, successor, turn};
use crate::site_requests::api::until;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, SiteView, verdict};

/// What must be read before the next step is known.
#[derive(Debug)]
pub(crate) enum Read {
    /// The state of the member's Node, if its name is known.
    Machine(Option<String>),
    /// The reads and dry runs of a replacement that is about to begin.
    Trial(Box<Planned>),
    /// The objects on which the current step of this replacement works.
    Objects(Box<Record>),
}

#[derive(Debug)]
pub(crate) struct Planned {
    pub(super) record: Record,
    pub(super) machine: Machine,
    /// Otherwise only its plan is checked.
    pub(super) prepares_disks: bool,
}

/// The result of each [`Read`]; `None` until it was made.
#[derive(Default)]
pub(crate) struct Readings {
    pub(crate) machine: Option<Result<Machine, Error>>,
    pub(crate) trial: Option<Result<Option<Next>, Error>>,
    pub(crate) objects: Option<Result<StepInputs, Error>>,
}

impl Readings {
    /// Each call to the API server has a deadline of its own, and `end` limits them all together.
    pub(crate) async fn add(
        &mut self,
        wanted: Read,
        api: &Api,
        site: &SiteView,
        now: Time,
        end: Option<Instant>,
    ) {
        match wanted {
            Read::Machine(name) => {
                self.machine = Some(until(end, machine(api, name.as_deref())).await.map(|(_, state)| state));
            }
            Read::Trial(planned) => {
                self.trial = Some(until(end, Box::pin(prepare(api, site, &planned, now))).await);
            }
            Read::Objects(record) => {
                self.objects = Some(until(end, Box::pin(read(api, site, &record, now))).await);
            }
        }
    }
}

/// A Node and its state.
pub async fn machine(api: &Api, name: Option<&str>) -> Result<(Option<Node>, Machine), Error> {
    let Some(name) = name else { return Ok((None, Machine::Unknown)) };
    let node = Box::pin(api.node(name)).await?;
    let machine = Machine::of(node.as_ref());
    Ok((node, machine))
}

/// Q4: the first write is made only when nothing that the later steps need is known to be missing. Returns what must happen before.
async fn prepare(api: &Api, site: &SiteView, planned: &Planned, now: Time) -> Result<Option<Next>, Error> {
    let trial = Box::pin(Trial::read(api, site, &planned.record, planned.machine)).await?;
    Box::pin(trial.check_plan(&[])).await?;
    if !planned.prepares_disks {
        return Ok(None);
    }
    if let Some(why) = trial.objects.lack_of_volumes(api, site, &planned.record, planned.machine).await? {
        return Err(Error::refused(why));
    }
    let mut retain = trial.objects.retain(&planned.record.swap());
    if planned.record.is_rebuild && !planned.record.copies {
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
        Tried::Passed | Tried::Skipped(_) => match &trial.objects {
            Objects::Claims(member) if planned.record.copies => {
                Some(copy::announce(member, &planned.record)).filter(|it| !it.is_empty()).map(Next::Do)
            }
            _ => None,
        },
    })
}

async fn read(api: &Api, site: &SiteView, record: &Record, now: Time) -> Result<StepInputs, Error> {
    let recorded = record.node.as_ref().map(KubernetesNodeName::as_str);
    let name = case::node_of(site, &record.member).filter(|_| record.step < Step::Release).or(recorded);
    let (node, machine) = machine(api, name).await?;
    let needs_disks = match record.step {
        // A proof can take days.
        Step::Verify => matches!(verdict::redundancy(site), verdict::Verdict::Reached(_)),
        Step::Hold | Step::SetAside | Step::NewDisks => true,
        Step::Release | Step::Cancel if record.copies => true,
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
    Ok(StepInputs { site: site.clone(), record: record.clone(), node, machine, disks, pod, trial, now })
}
