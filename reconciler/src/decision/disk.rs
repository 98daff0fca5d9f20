//! The disk replacement. It is decided last, from the status that this reconcile is about to write, so it never acts on a condition of
//! an earlier observation.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::Duration;

use holdfast_crds::operations::replace_disk::successor::is_cycle_requested;
use holdfast_crds::operations::replace_disk::{KeptRecord, Step};
use holdfast_crds::reports::conditions::{Condition, ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::reports::details::DiskProgress;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{Answers, Input, Need, Plans, status};
use crate::act::Action;
use crate::controller_runtime::requeue::ACTIVE;
use crate::node_names::Places;
use crate::observe::KubernetesView;
use crate::operations::replace_disk::{self, Decision, Undecided, text, trial};
use crate::site_requests::api::Permission;
use crate::site_requests::backend::node_of;
use crate::site_requests::machines::Machines;
use crate::site_requests::{Error, ErrorKind, SiteView};

/// How often a request that cannot begin is checked again. Policies, quotas and volumes are not watched.
const WHILE_REFUSED: Duration = Duration::from_secs(20);

/// What saves calls between reconciles.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskMemory {
    may_have_trial: bool,
    /// The last action that the API server did not accept, and why.
    pub(crate) failure: Option<(Action, String)>,
    /// Some of the objects that lack a block, and when they were looked up.
    pub(crate) damaged: Option<(Time, Vec<String>)>,
}

/// What a reconcile does about a disk replacement.
#[derive(Default)]
pub(crate) struct DiskPlan {
    /// `None` leaves the condition and the progress as they are.
    pub(crate) decided: Option<Decision>,
    /// The read that has failed.
    pub(crate) unread: Option<Error>,
    /// The next `status.keptVolumes`, if it changes.
    pub(super) kept_volumes: Option<BTreeMap<String, KeptRecord>>,
    /// The step of the open replacement, if that holds its member.
    pub(super) step: Option<Step>,
    pub(crate) memory: DiskMemory,
    pub(super) wake_after: Option<Duration>,
}

pub(crate) fn plan(input: &Input<'_>, plans: &Plans, answers: &Answers) -> Result<DiskPlan, Need> {
    let idle = DiskPlan { memory: input.disk.clone(), ..DiskPlan::default() };
    let mut nodes = input.view().garage_nodes.iter().flat_map(|nodes| nodes.values());
    let has_work = replace_disk::has_work(input.cluster()) || nodes.any(|node| is_cycle_requested(node));
    // Without an evaluation, the status lacks the hold.
    if !plans.is_evaluated || !has_work && !input.disk.may_have_trial {
        return Ok(idle);
    }
    let waiting = DiskPlan { wake_after: Some(ACTIVE), ..idle };
    let next = status::render(input, plans, None, &Places::read(input.observation, input.memory));
    let Some(mut site) =
        next.applied_to(input.cluster(), input.now).and_then(|next| site(next, input.view()))
    else {
        return Ok(waiting);
    };
    site.damaged = input.disk.damaged.clone().map_or_default(|(_, objects)| objects);
    let plan = match step(&site, &input.disk, answers, input.time()) {
        Ok(plan) => plan,
        Err(Undecided::Needs(need)) => return Err(need),
        Err(Undecided::Failed(error)) => {
            DiskPlan { decided: interrupted(&site.cluster, &error), unread: Some(error), ..waiting }
        }
    };
    let record =
        site.cluster.disk_replacement().filter(|it| !it.is_over(&site.cluster) && it.successor.is_none());
    Ok(DiskPlan { step: record.map(|record| record.step), ..plan })
}

/// The report after a failed read. An outage of the API server changes no reason, and hides no question or instruction.
fn interrupted(cluster: &GarageCluster, error: &Error) -> Option<Decision> {
    if error.kind != ErrorKind::Unavailable {
        return Some(Decision {
            condition: Some(Condition::no(Reason::Blocked, error.what.clone())),
            ..Decision::default()
        });
    }
    let is_working = cluster.has_reason(ConditionType::DiskReplaced, Reason::Replacing);
    let position = cluster.disk_progress().filter(|_| is_working)?.position.clone();
    let progress = DiskProgress { position, waiting_for: Some(error.to_string()), ..DiskProgress::default() };
    Some(Decision {
        condition: Some(text::condition(&progress)),
        progress: Some(progress),
        ..Decision::default()
    })
}

fn site(cluster: GarageCluster, view: &KubernetesView) -> Option<SiteView> {
    let nodes = view.garage_nodes.as_ref().filter(|_| view.unread.is_none() && view.clock.is_none())?;
    let mut site = SiteView::new(cluster, nodes.values().map(|node| (**node).clone()).collect());
    let pods: Vec<Pod> = view.pods.iter().map(|pod| (**pod).clone()).collect();
    let names = pods.iter().filter_map(node_of).chain(nodes.values().filter_map(|node| node.last_node()));
    let nodes = names.filter_map(|name| Some((name.to_owned(), (**view.nodes.get(name)?).clone()))).collect();
    site.machines = Machines { pods, nodes };
    Some(site)
}

fn step(
    site: &SiteView,
    memory: &DiskMemory,
    answers: &Answers,
    now: Time,
) -> Result<DiskPlan, Undecided<Need>> {
    let mut decision = replace_disk::plan(site, &answers.disks, now).map_err(|why| match why {
        Undecided::Needs(read) => Undecided::Needs(Need::Disks(Box::new(site.clone()), read)),
        Undecided::Failed(error) => Undecided::Failed(error),
    })?;
    let mut may_have_trial = memory.may_have_trial || decision.is_trying;
    if memory.may_have_trial && !decision.is_trying && decision.actions.is_empty() && decision.kept.is_empty()
    {
        let left = Undecided::unless(answers.left_pod.as_ref(), Need::LeftPod(trial::name(site)))?;
        let left = left.clone().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        may_have_trial = left.is_some();
        decision.actions.extend(left.map(Action::DeletePod));
    }
    match permitted(site, std::mem::take(&mut decision.actions), answers)? {
        Ok(actions) => decision.actions = actions,
        Err(why) => decision.condition = Some(Condition::no(Reason::NeedsPermission, why)),
    }
    let kept_volumes =
        (!decision.kept.is_empty()).then(|| kept_volumes(site, &decision.kept, answers)).transpose()?;
    // The same change is tried again, and the condition says why it has not happened.
    if let Some((failed, why)) = &memory.failure
        && decision
            .actions
            .iter()
            .any(|it| discriminant(it) == discriminant(failed) && it.target() == failed.target())
    {
        decision.condition =
            Some(Condition::no(Reason::Blocked, format!("the operator could not {}: {why}", failed.name())));
    }
    let wake_after = decision.condition.as_ref().and_then(|it| match it.reason {
        Reason::Completed | Reason::KeepOldDisks | Reason::Cancelled | Reason::Spent | Reason::Paused => None,
        Reason::Refused => Some(WHILE_REFUSED),
        _ => Some(ACTIVE),
    });
    let memory = DiskMemory { may_have_trial, failure: None, damaged: memory.damaged.clone() };
    Ok(DiskPlan { decided: Some(decision), kept_volumes, memory, wake_after, ..DiskPlan::default() })
}

/// H51: leaves out the optional actions that the operator may not perform, or says why it cannot perform the others.
fn permitted(
    site: &SiteView,
    mut actions: Vec<Action>,
    answers: &Answers,
) -> Result<Result<Vec<Action>, String>, Undecided<Need>> {
    let needed: BTreeSet<Permission> = actions.iter().filter_map(|action| Some(action.grant()?.0)).collect();
    if needed.is_empty() {
        return Ok(Ok(actions));
    }
    let granted = Undecided::unless(answers.permissions.as_ref(), Need::Permissions(needed))?;
    let lacking = |action: &Action| action.grant().filter(|(permission, _)| !granted.contains(permission));
    actions.retain(|action| !action.is_optional() || lacking(action).is_none());
    let Some((_, value)) = actions.iter().find_map(lacking) else { return Ok(Ok(actions)) };
    let words: Vec<String> = actions.iter().filter(|it| lacking(it).is_some()).map(Action::name).collect();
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
    site: &SiteView,
    added: &[(String, KeptRecord)],
    answers: &Answers,
) -> Result<BTreeMap<String, KeptRecord>, Undecided<Need>> {
    let mut all = site.cluster.status.as_ref().map_or_default(|status| status.kept_volumes.clone());
    if !all.is_empty() {
        let existing = Undecided::unless(answers.volumes.as_ref(), Need::Volumes)?;
        all.retain(|name, _| existing.iter().any(|volume| volume.metadata.name.as_ref() == Some(name)));
    }
    all.extend(added.iter().cloned());
    Ok(all)
}
