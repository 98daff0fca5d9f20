//! The disk replacement. It is decided last, from the status that this reconcile is about to write, so it never acts on a condition of
//! an earlier observation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::operations::replace_disk::successor::is_cycle_requested;
use holdfast_crds::operations::replace_disk::{KeptRecord, Step};
use holdfast_crds::reports::conditions::{Condition, ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::Input;
use crate::controller_runtime::requeue::ACTIVE;
use crate::observe::KubernetesView;
use crate::operations::replace_disk::text::DETAIL;
use crate::operations::replace_disk::{self, Action, Found, Inquiry, Pending, Work};
use crate::site_requests::api::Permission;
use crate::site_requests::backend::node_of;
use crate::site_requests::machines::Machines;
use crate::site_requests::{Error, ErrorKind, Site};
use crate::status::Parts;

/// How often a request that cannot begin is checked again. Policies, quotas and volumes are not watched.
const WHILE_REFUSED: Duration = Duration::from_secs(20);

/// What saves calls between reconciles.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskMemory {
    may_have_trial: bool,
    /// The last change that the API server did not accept, and why.
    pub(crate) failure: Option<(String, String)>,
    /// Some of the objects that lack a block, and when they were looked up.
    pub(crate) damaged: Option<(Time, Vec<String>)>,
}

/// What a reconcile does about a disk replacement.
#[derive(Default)]
pub(crate) struct DiskPlan {
    /// What must be asked about this site before anything is decided; see [`super::Decision::resume`].
    pub(crate) need: Option<(Box<Site>, Inquiry)>,
    /// The read that has failed.
    pub(crate) unread: Option<Error>,
    /// Otherwise the stored condition stays.
    pub(super) is_known: bool,
    /// `DiskReplaced`.
    pub(crate) condition: Option<Condition<Reason>>,
    pub(crate) work: Option<Work>,
    /// The next `status.keptVolumes`, if it changes.
    pub(super) kept_volumes: Option<BTreeMap<String, KeptRecord>>,
    /// The step of the open replacement, if that holds its member.
    pub(super) step: Option<Step>,
    pub(crate) memory: DiskMemory,
    pub(super) wake_after: Option<Duration>,
}

impl DiskPlan {
    /// It changes nothing.
    pub(super) fn idle(memory: &DiskMemory) -> Self {
        Self { memory: memory.clone(), ..Self::default() }
    }
}

/// `status` is what the other planners have decided.
pub(super) fn plan(input: &Input<'_>, status: &Parts) -> DiskPlan {
    let idle = DiskPlan::idle(&input.disk);
    let mut nodes = input.view().garage_nodes.iter().flat_map(|nodes| nodes.values());
    let has_work = replace_disk::has_work(input.cluster()) || nodes.any(|node| is_cycle_requested(node));
    if !has_work && !input.disk.may_have_trial {
        return idle;
    }
    let next = status.applied_to(input.cluster(), &input.stored["status"], input.now);
    match next.and_then(|next| site(next.into_owned(), input.view())) {
        Some(mut site) => {
            site.damaged = input.disk.damaged.clone().map_or_default(|(_, objects)| objects);
            resume(Box::new(site), &input.disk, &Found::default(), input.time())
        }
        None => DiskPlan { wake_after: Some(ACTIVE), ..idle },
    }
}

/// Decides with what has been found so far.
pub(super) fn resume(site: Box<Site>, memory: &DiskMemory, found: &Found, now: Time) -> DiskPlan {
    let mut plan = DiskPlan { wake_after: Some(ACTIVE), ..DiskPlan::idle(memory) };
    match step(&site, &mut plan.memory, found, now) {
        Ok(decided) => plan = DiskPlan { is_known: true, ..decided },
        Err(Pending::Needs(inquiry)) => {
            return DiskPlan { need: Some((site, inquiry)), ..DiskPlan::idle(memory) };
        }
        Err(Pending::Failed(error)) => {
            plan.condition = interrupted(&site.cluster, &error);
            (plan.is_known, plan.unread) = (plan.condition.is_some(), Some(error));
        }
    }
    let record =
        site.cluster.disk_replacement().filter(|it| !it.is_over(&site.cluster) && it.successor.is_none());
    DiskPlan { step: record.map(|record| record.step), ..plan }
}

/// The condition after a failed read. An outage of the API server changes no reason, and hides no question or instruction.
fn interrupted(cluster: &GarageCluster, error: &Error) -> Option<Condition<Reason>> {
    if error.kind != ErrorKind::Unavailable {
        return Some(Condition::no(Reason::Blocked, error.what.clone()));
    }
    let stored = cluster.status.as_ref()?.condition(ConditionType::DiskReplaced.as_str())?;
    let position =
        stored.message.split(DETAIL).next().filter(|_| stored.reason == Reason::Replacing.as_str())?;
    Some(Condition::no(Reason::Replacing, format!("{position}{DETAIL}{error}")))
}

fn site(cluster: GarageCluster, view: &KubernetesView) -> Option<Site> {
    let nodes = view.garage_nodes.as_ref().filter(|_| view.unread.is_none() && view.clock.is_none())?;
    let mut site = Site::new(cluster, nodes.values().map(|node| (**node).clone()).collect());
    let pods: Vec<Pod> = view.pods.iter().map(|pod| (**pod).clone()).collect();
    let names = pods.iter().filter_map(node_of).chain(nodes.values().filter_map(|node| node.last_node()));
    let nodes = names.filter_map(|name| Some((name.to_owned(), (**view.nodes.get(name)?).clone()))).collect();
    site.machines = Machines { pods, nodes };
    Some(site)
}

fn step(site: &Site, memory: &mut DiskMemory, found: &Found, now: Time) -> Result<DiskPlan, Pending> {
    let decision = replace_disk::plan(site, found, now)?;
    let (work, may_have_trial) = if memory.may_have_trial && !decision.is_trying && decision.work.is_none() {
        let left = Inquiry::TrialPod.or_answer(found.trial_pod.as_ref())?;
        let left = left.as_ref().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        (left.map(|pod| Work::Do(vec![Action::DeletePod(Box::new(pod.clone()))])), left.is_some())
    } else {
        (decision.work, memory.may_have_trial || decision.is_trying)
    };
    memory.may_have_trial = may_have_trial;
    let (work, forbidden) = match work {
        Some(Work::Do(actions)) => match permitted(site, actions, found)? {
            Ok(actions) => (Some(Work::Do(actions)), None),
            Err(why) => (None, Some(Condition::no(Reason::NeedsPermission, why))),
        },
        work => (work, None),
    };
    let kept_volumes = match &work {
        Some(Work::Keep(added)) => Some(kept_volumes(site, added, found)?),
        _ => None,
    };
    // The same change is tried again, and the condition says why it has not happened.
    let failure =
        memory.failure.as_ref().filter(|(change, _)| work.iter().flat_map(changes).any(|it| it == *change));
    let failed = failure.map(|(change, why)| {
        Condition::no(Reason::Blocked, format!("the operator could not {change}: {why}"))
    });
    let condition = failed.or(forbidden).or(decision.condition);
    let wake_after = condition.as_ref().and_then(|it| match it.reason {
        Reason::Completed | Reason::KeepOldDisks | Reason::Cancelled | Reason::Spent | Reason::Paused => None,
        Reason::Refused => Some(WHILE_REFUSED),
        _ => Some(ACTIVE),
    });
    let memory = DiskMemory { may_have_trial, failure: None, damaged: memory.damaged.clone() };
    Ok(DiskPlan { condition, work, kept_volumes, memory, wake_after, ..DiskPlan::default() })
}

/// H51: leaves out the optional actions that the operator may not perform, or says why it cannot perform the others.
fn permitted(
    site: &Site,
    mut actions: Vec<Action>,
    found: &Found,
) -> Result<Result<Vec<Action>, String>, Pending> {
    let needed: BTreeSet<Permission> = actions.iter().filter_map(|action| Some(action.grant()?.0)).collect();
    if needed.is_empty() {
        return Ok(Ok(actions));
    }
    let granted = Inquiry::Permissions(needed).or_answer(found.permissions.as_ref())?;
    let lacking = |action: &Action| action.grant().filter(|(permission, _)| !granted.contains(permission));
    actions.retain(|action| !action.is_optional() || lacking(action).is_none());
    let Some((_, value)) = actions.iter().find_map(lacking) else { return Ok(Ok(actions)) };
    let words: Vec<String> = actions.iter().filter(|it| lacking(it).is_some()).map(Action::words).collect();
    let name = site.cluster.name_any();
    let open = site.cluster.disk_replacement().filter(|record| !record.is_over(&site.cluster));
    let command = match (open, site.cluster.new_disk_request()) {
        (Some(record), _) => record.resumption(site.namespace(), &name),
        (None, Some(request)) => {
            format!("kubectl holdfast replace-disk{} {}", site.arguments(), request.member)
        }
        (None, None) => format!("kubectl holdfast rebuild{}", site.arguments()),
    };
    Ok(Err(format!(
        "the operator may not {}. Run `{command}`, which does that with your credentials; or do it yourself, or set the chart value \
         {value} to true",
        words.join(", or ")
    )))
}

/// The next `status.keptVolumes`. A volume leaves the list once it is deleted.
fn kept_volumes(
    site: &Site,
    added: &[(String, KeptRecord)],
    found: &Found,
) -> Result<BTreeMap<String, KeptRecord>, Pending> {
    let mut all = site.cluster.status.as_ref().map_or_default(|status| status.kept_volumes.clone());
    if !all.is_empty() {
        let existing = Inquiry::Volumes.or_answer(found.volumes.as_ref())?;
        all.retain(|name, _| existing.iter().any(|volume| volume.metadata.name.as_ref() == Some(name)));
    }
    all.extend(added.iter().cloned());
    Ok(all)
}

/// The change of the annotations, in the words of [`Action::words`].
pub(crate) const WRITE: &str = "store its next step";

fn changes(work: &Work) -> Vec<String> {
    match work {
        Work::Write(_) => vec![WRITE.to_owned()],
        Work::Keep(_) => Vec::new(),
        Work::Do(actions) => actions.iter().map(Action::words).collect(),
    }
}
