//! The I/O of a disk replacement. It is decided last, from the status that this reconcile is about to write, so it never acts on a
//! condition of an earlier observation.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Duration;

use holdfast_crds::operations::replace_disk::{KeptRecord, Record, Step};
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, RebuildReason, ReplaceDiskReason as Reason,
};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::read::{self, Live};
use super::{Error, Shared, events};
use crate::act::{DEADLINE, FIELD_MANAGER};
use crate::controller_runtime::requeue::ACTIVE;
use crate::node_names::Places;
use crate::observe::KubernetesView;
use crate::operations::maintenance::hold::HOW_TO_RELEASE;
use crate::operations::replace_disk::{self, Action, Work, trial};
use crate::site_requests::backend::node_of;
use crate::site_requests::machines::Machines;
use crate::site_requests::{self, Api, Site};
use crate::status::Parts;

/// The time for all reads of one decision.
const READS: Duration = Duration::from_secs(10);
/// How often a request that cannot begin is checked again. Policies, quotas and volumes are not watched.
const WHILE_REFUSED: Duration = Duration::from_secs(20);

/// What saves calls between reconciles.
#[derive(Default)]
pub(super) struct Memory {
    may_have_trial: bool,
    /// The last change that the API server did not accept, and why.
    failure: Option<(String, String)>,
}

/// What a reconcile does about a disk replacement.
#[derive(Default)]
pub(super) struct Decided {
    work: Option<Work>,
    condition: Option<Condition<Reason>>,
    pub(super) wake_after: Option<Duration>,
}

fn api(shared: &Shared, cluster: &GarageCluster) -> Api {
    Api::new(shared.context.client.clone(), cluster.namespace().unwrap_or_default(), FIELD_MANAGER)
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

/// Adds the condition to `parts`. `cluster` has their status. If something cannot be read, the condition stays as it is.
pub(super) async fn decide(
    shared: &Shared,
    cluster: &GarageCluster,
    view: &KubernetesView,
    parts: &mut Parts,
    memory: &mut Memory,
    now: Time,
) -> Result<Decided, Error> {
    let again = || Decided { wake_after: Some(ACTIVE), ..Decided::default() };
    if !replace_disk::has_work(cluster) && !memory.may_have_trial {
        return Ok(Decided::default());
    }
    let (Some(site), api) = (site(cluster.clone(), view), api(shared, cluster)) else { return Ok(again()) };
    let decision = async {
        let mut decision = Box::pin(replace_disk::decide(&api, &site, now)).await?;
        if memory.may_have_trial && !decision.is_trying && decision.work.is_none() {
            let left: Option<Pod> = Box::pin(api.get(&trial::name(&site))).await?;
            let left = left.filter(|pod| pod.metadata.deletion_timestamp.is_none());
            memory.may_have_trial = left.is_some();
            decision.work = left.map(|pod| Work::Do(vec![Action::DeletePod(Box::new(pod))]));
        }
        memory.may_have_trial |= decision.is_trying;
        let mut kept = None;
        match &mut decision.work {
            Some(Work::Do(actions)) => {
                if let Some(why) = Box::pin(forbidden(&api, &site, actions)).await? {
                    (decision.condition, decision.work) =
                        (Some(Condition::no(Reason::NeedsPermission, why)), None);
                }
            }
            Some(Work::Keep(added)) => kept = Some(Box::pin(kept_volumes(&api, &site, added)).await?),
            Some(Work::Write(_)) | None => {}
        }
        Ok::<_, site_requests::Error>((decision, kept))
    };
    let (decision, kept) = match tokio::time::timeout(READS, Box::pin(decision)).await {
        Ok(Ok(decision)) => decision,
        Ok(Err(error)) if error.kind != site_requests::ErrorKind::Unavailable => {
            parts.set(ConditionType::DiskReplaced, Condition::no(Reason::Blocked, error.what));
            return Ok(again());
        }
        unread => {
            tracing::warn!(error = ?unread.map(Result::err), "the disk replacement waits, because the API server did not answer");
            return Ok(again());
        }
    };
    if let Some(kept) = kept {
        parts.remember("keptVolumes", Some(&kept)).map_err(Error::Status)?;
    }
    let (mut condition, work) = (decision.condition, decision.work);
    // The same change is tried again, and the condition says why it has not happened.
    let failure =
        memory.failure.take().filter(|(change, _)| work.iter().flat_map(changes).any(|it| it == *change));
    if let Some((change, why)) = failure {
        condition = Some(Condition::no(Reason::Blocked, format!("the operator could not {change}: {why}")));
    }
    report(cluster, condition.as_ref(), parts);
    let wake_after = condition.as_ref().and_then(|it| match it.reason {
        Reason::Completed | Reason::KeepOldDisks | Reason::Cancelled | Reason::Spent | Reason::Paused => None,
        Reason::Refused => Some(WHILE_REFUSED),
        _ => Some(ACTIVE),
    });
    Ok(Decided { work, condition, wake_after })
}

/// H51: drops the optional actions that the operator may not perform, and says why it cannot perform the others.
async fn forbidden(
    api: &Api,
    site: &Site,
    actions: &mut Vec<Action>,
) -> Result<Option<String>, site_requests::Error> {
    let mut answers = BTreeMap::new();
    for (permission, _) in actions.iter().filter_map(Action::grant) {
        if let Entry::Vacant(answer) = answers.entry(permission) {
            answer.insert(api.may(permission).await?);
        }
    }
    let lacking =
        |action: &Action| action.grant().filter(|(permission, _)| answers.get(permission) != Some(&true));
    actions.retain(|action| !action.is_optional() || lacking(action).is_none());
    let Some((_, value)) = actions.iter().find_map(lacking) else { return Ok(None) };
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
    Ok(Some(format!(
        "the operator may not {}. Run `{command}`, which does that with your credentials; or do it yourself, or set the chart value \
         {value} to true",
        words.join(", or ")
    )))
}

/// The next `status.keptVolumes`. A volume leaves the list once it is deleted.
async fn kept_volumes(
    api: &Api,
    site: &Site,
    added: &[(String, KeptRecord)],
) -> Result<BTreeMap<String, KeptRecord>, site_requests::Error> {
    let mut all = site.cluster.status.as_ref().map(|status| status.kept_volumes.clone()).unwrap_or_default();
    if !all.is_empty() {
        let existing = api.volumes().await?;
        all.retain(|name, _| existing.iter().any(|volume| volume.metadata.name.as_ref() == Some(name)));
    }
    all.extend(added.iter().cloned());
    Ok(all)
}

/// Sets the condition, and corrects those whose advice does not apply during a replacement.
fn report(cluster: &GarageCluster, condition: Option<&Condition<Reason>>, parts: &mut Parts) {
    parts.set_or_remove(ConditionType::DiskReplaced, condition.cloned());
    let record = cluster.disk_replacement().filter(|record| !record.is_over(cluster));
    let has_no_disks = |record: &Record| matches!(record.step, Step::SetAside | Step::NewDisks);
    if let Some(hold) = parts.conditions.get_mut(ConditionType::NodeLocalOutOfService.as_str())
        && record.as_ref().is_some_and(has_no_disks)
    {
        hold.message = hold.message.replace(HOW_TO_RELEASE, "");
        hold.message += ". However, its disks are being replaced: do not remove the annotation, and follow DiskReplaced instead";
    }
    let is_stuck = |it: &&Condition<Reason>| {
        !matches!(it.reason, Reason::Replacing | Reason::Completed | Reason::Cancelled | Reason::Spent)
    };
    if let Some(rebuild) = parts.conditions.get_mut(ConditionType::MembersRebuilt.as_str())
        && let Some(turn) = condition.filter(is_stuck)
        && rebuild.reason == RebuildReason::Rebuilding.as_str()
    {
        *rebuild = Condition::no(
            RebuildReason::Blocked.as_str(),
            format!("{}, but {}", rebuild.message, turn.message),
        );
    }
}

const WRITE: &str = "store its next step";

fn changes(work: &Work) -> Vec<String> {
    match work {
        Work::Write(_) => vec![WRITE.to_owned()],
        Work::Keep(_) => Vec::new(),
        Work::Do(actions) => actions.iter().map(Action::words).collect(),
    }
}

/// Performs the work after the status write, unless the requests have changed meanwhile. Returns whether anything has happened.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decided: &Decided,
    memory: &mut Memory,
    places: &Places,
) -> Result<bool, Error> {
    let kind = (ConditionType::DiskReplaced, "DiskReplacement");
    events::publish_new_reason(shared, live, kind, decided.condition.as_ref(), places).await?;
    let Some(work) = &decided.work else { return Ok(false) };
    let api = api(shared, &live.cluster);
    let Some(fresh) = read::live(&shared.context.client, &api.namespace, &live.cluster.name_any()).await?
    else {
        return Ok(false);
    };
    let (before, now) = (&live.cluster.metadata, &fresh.cluster.metadata);
    if (&before.uid, before.generation, &before.annotations) != (&now.uid, now.generation, &now.annotations) {
        return Ok(true);
    }
    match work {
        Work::Write(plan) => {
            let site = Site::new((*fresh.cluster).clone(), Vec::new());
            perform(shared, WRITE, async { api.write(&site, plan, false, false).await.map(drop) }, memory)
                .await?;
        }
        Work::Keep(_) => {}
        Work::Do(actions) => {
            for action in actions {
                if !perform(shared, &action.words(), action.perform(&api), memory).await?
                    && !action.is_optional()
                {
                    break;
                }
            }
        }
    }
    Ok(memory.failure.is_none())
}

/// Performs, logs and counts one change. Returns whether it was made.
async fn perform(
    shared: &Shared,
    change: &str,
    call: impl Future<Output = Result<(), site_requests::Error>>,
    memory: &mut Memory,
) -> Result<bool, Error> {
    shared.context.may_write()?;
    let result = tokio::time::timeout(DEADLINE, Box::pin(call)).await;
    let result =
        result.unwrap_or_else(|_| Err(site_requests::Error::unavailable("the API server did not answer")));
    tracing::info!(change, error = result.as_ref().err().map(|it| it.what.as_str()), "disk replacement");
    let word = match &result {
        Ok(()) => "executed",
        Err(error) if error.kind == site_requests::ErrorKind::Unavailable => "unknown",
        Err(_) => "refused",
    };
    shared.context.actions.count(if change == WRITE { "patch" } else { change }, word);
    memory.failure = result.err().map(|error| (change.to_owned(), error.what));
    Ok(memory.failure.is_none())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use holdfast_crds::names::annotation::cluster::REPLACE_DISK;
    use holdfast_crds::reports::conditions::OutOfServiceReason;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hold_does_not_advise_releasing_a_member_without_disks() {
        let site = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "site-a"}, "spec": {}});
        let mut cluster: GarageCluster = serde_json::from_value(site).unwrap();
        let request = format!("site-a-storage-1/{}", "1".repeat(64)).parse().unwrap();
        let now = Time::new(jiff::Timestamp::UNIX_EPOCH);
        for (step, is_advised) in [(Step::Verify, true), (Step::SetAside, false), (Step::NewDisks, false)] {
            let record = Record::new(&cluster, &request, now).at(step, now);
            cluster.annotations_mut().insert(REPLACE_DISK.to_owned(), record.text());
            let (kind, mut parts) = (ConditionType::NodeLocalOutOfService, Parts::default());
            parts.set(
                kind,
                Condition::yes(OutOfServiceReason::SafeToService, format!("it is off{HOW_TO_RELEASE}")),
            );
            report(&cluster, None, &mut parts);
            let message = &parts.conditions[kind.as_str()].message;
            assert_eq!(message.contains("bring the member back"), is_advised, "{message}");
            assert_eq!(message.contains("follow DiskReplaced"), !is_advised, "{message}");
        }
    }
}
