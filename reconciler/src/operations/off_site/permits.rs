//! S2: which Pod of an off-site copy may work now.

use holdfast_crds::names::annotation::workload::COPY_PERMIT;
use holdfast_crds::operations::off_site::{Permit, Task, Verdict};
use holdfast_crds::reports::conditions::{ConditionType, FullyReplicatedReason as Reason};
use holdfast_crds::reports::disruption::DisruptionPhase;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::ConsistencyMode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::jobs::{Work, created, permit, runs};
use crate::act::{Action, PatchBuilder};
use crate::site::pods::pod_patch;

/// The seconds between two renewals in a Pod's first minutes, and after them.
const RENEWALS: (i64, i64) = (4, 20);
const FIRST_MINUTES: i64 = 180;
/// So many seconds after it should have ended, a Pod on a Node that is down keeps no other waiting.
const GONE_AFTER: i64 = 120;

/// Why the listings of a site may lack objects, so that they would look deleted.
pub(super) fn doubt(cluster: &GarageCluster) -> Option<String> {
    if cluster.spec.has_remote_storage() {
        let is_allowed = cluster.spec.off_site_copy.as_ref().is_some_and(|it| it.unverified == Some(true));
        return (!is_allowed).then(|| "the members are elsewhere, so lost metadata would go unnoticed; set spec.offSiteCopy.unverified".to_owned());
    }
    let (status, kind) = (cluster.status.as_ref(), ConditionType::FullyReplicated);
    let has = |reasons: &[Reason]| reasons.iter().any(|it| cluster.has_reason(kind, *it));
    let mut databases = status.iter().flat_map(|it| &it.redundancy).flat_map(|it| &it.databases);
    if has(&[Reason::MetadataMayBeLost]) || databases.any(|it| it.suspected_loss.is_some()) {
        return Some("metadata may be lost, so objects would look deleted; see FullyReplicated".to_owned());
    }
    if cluster.condition(kind).is_none() || has(&[Reason::NotObserved, Reason::SiteRoleUnset]) {
        return Some("the operator does not observe the members; see FullyReplicated".to_owned());
    }
    let stale = [ConditionType::AnotherController, ConditionType::StatusPruned];
    if let Some(kind) =
        stale.into_iter().find(|it| cluster.condition(*it).is_some_and(|it| it.status == "True"))
    {
        return Some(format!("the status cannot be trusted; see {kind}"));
    }
    let running = status?.running_config.as_ref().filter(|it| it.replication_factor > 1)?;
    let mode = running.consistency_modes.iter().find(|it| *it != ConsistencyMode::Consistent.as_str())?;
    let is_caught_up = status?.disruption.as_ref().is_some_and(|it| it.phase == DisruptionPhase::CaughtUp);
    (!is_caught_up && !has(&[Reason::Verified, Reason::VerifiedLocal])).then(|| {
        format!("the consistency mode is {mode}, and the members have not caught up; see DisruptionAllowed")
    })
}

/// The verdicts of one reconcile.
#[derive(Debug, Default)]
pub(super) struct Permits<'a> {
    pub(super) actions: Vec<Action>,
    /// The Job that may work.
    pub(super) working: Option<&'a Work<'a>>,
    /// Why a copy does not.
    pub(super) waits: Option<String>,
}

/// Whether a Pod was allowed to begin, and may still be working.
pub(super) fn has_turn(pod: &Pod, now: Time) -> bool {
    let is_gone = pod
        .metadata
        .deletion_timestamp
        .as_ref()
        .is_some_and(|at| now.seconds_since(Time::new(at.0)) >= GONE_AFTER);
    runs(pod) && !is_gone && permit(pod).is_some_and(|it| !matches!(it.verdict, Verdict::Wait(_)))
}

/// `open` are the Jobs that have not ended, restores first. `pods` also has the Pods of Jobs that were deleted.
pub(super) fn plan<'a>(
    open: &'a [Work<'a>],
    pods: &[Pod],
    doubt: Option<&str>,
    unready_key: impl Fn(&Work<'_>) -> Option<String>,
    now: Time,
) -> Permits<'a> {
    let mut holder = pods.iter().find(|pod| has_turn(pod, now)).map(Pod::name_any);
    let restore = open.iter().find(|it| it.task == Task::Restore);
    let mut permits = Permits::default();
    for work in open.iter().filter(|it| it.task != Task::Query) {
        let doubt = doubt.filter(|_| !work.ignores_doubt()).map(str::to_owned);
        for pod in work.pods.iter().filter(|pod| runs(pod) && pod.metadata.deletion_timestamp.is_none()) {
            let last = permit(pod);
            let verdict = match (last.as_ref().map(|it| &it.verdict), doubt.clone(), &holder) {
                (Some(stop @ Verdict::Stop(_)), ..) => stop.clone(),
                (Some(Verdict::Go), doubt, _) => doubt.map_or(Verdict::Go, Verdict::Stop),
                _ if let Some(restore) = restore.filter(|_| work.task != Task::Restore) => {
                    Verdict::Wait(format!("Job {} restores objects", restore.job.name_any()))
                }
                (_, Some(doubt), _) => Verdict::Wait(doubt),
                (_, None, Some(other)) => Verdict::Wait(format!("Pod {other} is working")),
                (_, None, None) => unready_key(work).map_or(Verdict::Go, Verdict::Wait),
            };
            if verdict == Verdict::Go {
                (holder, permits.working) = (Some(pod.name_any()), Some(work));
            }
            permits.waits = permits.waits.take().or_else(|| doubt.clone());
            let is_young = created(*pod).is_some_and(|at| now.seconds_since(at) < FIRST_MINUTES);
            let interval = if is_young { RENEWALS.0 } else { RENEWALS.1 };
            if last
                .is_none_or(|it| it.verdict != verdict || !(0..interval).contains(&now.seconds_since(it.at)))
            {
                let text = serde_json::json!(Permit { at: now, verdict }).to_string();
                let patch = PatchBuilder::new().test(["metadata", "uid"], pod.uid().unwrap_or_default());
                let patch = patch.ensure_map("annotations", !pod.annotations().is_empty());
                permits
                    .actions
                    .push(pod_patch(pod, patch.add(["metadata", "annotations", COPY_PERMIT], text)));
            }
        }
    }
    permits
}
