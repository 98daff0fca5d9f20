//! What a rollout needs to know about the members.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::RESTART_AT;
use holdfast_crds::names::annotation::workload::POD_DEFAULTS;
use holdfast_crds::names::h16;
use holdfast_crds::operations::requests::RestartRequest;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{image, upgrade};
use crate::act::{Action, Kind};
use crate::observe::{Core, Observation, evaluate};
use crate::operations::rollout::{self, PodName, Pools, Restart};
use crate::site::desired::model::Site;
use crate::site::members::member::{Member, Roster};
use crate::site::pods;
use crate::site::problem::Problem;
use crate::site::render::pod::DEFAULTS;

/// Collects the rollout's inputs. `planned` holds this reconcile's actions: no member is current while its workload awaits
/// an update, and a layout change needs every member.
pub(crate) fn read(
    site: &Site,
    members: &Roster<'_>,
    observation: &Observation,
    planned: &[Action],
    problems: &[Problem],
) -> Pools {
    let follows = |action: &Action| match action {
        // No workload is evaluated without its Secrets.
        Action::Create(object) | Action::Update(object) => {
            matches!(object.kind, Kind::DaemonSet | Kind::StatefulSet | Kind::Secret)
        }
        // The StatefulSet of the default group follows its GarageNode one reconcile later.
        Action::Patch { target, status: false, .. } if target.kind == Kind::GarageNode => {
            site.claims.iter().any(|member| member.name() == target.name)
        }
        Action::UpdateLayout { .. } | Action::ApplyLayout { .. } => true,
        _ => false,
    };
    let is_invalid = |problem: &Problem| problem.reason == PoolsReason::ConfigurationInvalid;
    let has_workload = |member: &Member<'_>| member.has_workload;
    let is_known = !members.stopped
        && !members.all.is_empty()
        && !planned.iter().any(follows)
        && !problems.iter().any(is_invalid)
        && site.claims.iter().all(|member| member.pending_service.is_none())
        && members.all.values().all(has_workload);
    let refused = problems.iter().find(|problem| problem.reason == PoolsReason::UnsafeChange);
    let core = observation.garage.core.as_ref().ok();
    let managed = || members.all.values().filter(|member| !member.is_left_alone());
    Pools {
        members: is_known.then(|| managed().map(|member| member_facts(member, core)).collect()),
        refused: refused.map(|problem| problem.message.clone()),
        obstacle: managed().filter(|it| !it.is_current).find_map(|it| Some(it.obstacle.clone()?.message)),
        by_hand: site.by_hand,
        upgrade: upgrade::read(members, observation),
        written_nodes: written_nodes(site),
        // `site_plan::step` reads them, also for a site that is not operated.
        tokens: None,
        restart: restart(members.all.values().filter_map(|it| Some((&it.name, it.pod?))), observation),
        lacks_defaults: managed().filter(|it| !it.is_current).filter_map(|it| it.pod).any(lacks_defaults),
    }
}

/// N205: whether a Pod was created before this release's defaults.
pub(crate) fn lacks_defaults(pod: &Pod) -> bool {
    pod.annotations().get(POD_DEFAULTS).is_none_or(|it| it != DEFAULTS)
}

/// The annotation `restart-at`, and the age of each member's Pod.
pub(crate) fn restart<'a>(
    pods: impl Iterator<Item = (&'a MemberName, &'a Pod)>,
    observation: &Observation,
) -> Restart {
    let Some(value) = observation.kubernetes.cluster.annotation(RESTART_AT) else {
        return Restart::default();
    };
    let created = pods.filter_map(|(name, pod)| {
        Some((name.clone(), Time::new(pod.metadata.creation_timestamp.as_ref()?.0)))
    });
    Restart { request: RestartRequest::parse(value).transpose(), created: created.collect() }
}

/// A digest of the generations of the hand-written GarageNodes. Editing one does not change the cluster's generation.
fn written_nodes(site: &Site) -> Option<String> {
    let written = site.claims.iter().filter(|member| !member.is_generated);
    let written: Vec<String> =
        written.map(|member| format!("{} {}", member.uid, member.generation)).collect();
    (!written.is_empty()).then(|| h16(&written.join(" ")))
}

fn member_facts(member: &Member<'_>, core: Option<&Core>) -> rollout::Member {
    let pod = member.pod.filter(|pod| !pods::is_gated(pod));
    let runs = member.process.is_some();
    // Its Pod may have started since the cache was updated.
    let is_seen = member.recorded.is_some_and(|id| core.is_some_and(|core| evaluate::is_up(core, id)));
    rollout::Member {
        pair: member.name.clone(),
        pod: pod
            .map(|pod| PodName { name: pod.name_any(), uid: pod.metadata.uid.clone().unwrap_or_default() }),
        is_current: pod.is_some() && member.is_current,
        runs,
        is_up: runs && is_seen,
        is_stuck: !runs && !is_seen && pod.is_some_and(is_stuck) && member.obstacle.is_none(),
        node: member.identity(),
        changes_version: pod.is_some_and(|pod| changes_version(pod, member.image)),
        is_cordoned: member.is_cordoned(),
    }
}

/// Whether its Garage never started, or its kubelet is backing off from restarting it.
fn is_stuck(pod: &Pod) -> bool {
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    let Some(garage) = statuses.into_iter().flatten().find(|container| container.name == "garage") else {
        return true;
    };
    let state = garage.state.as_ref();
    let backs_off = state
        .and_then(|state| state.waiting.as_ref()?.reason.as_deref())
        .is_some_and(|reason| reason == "CrashLoopBackOff");
    backs_off || !pods::was_started(garage)
}

/// Whether the next Pod may run another Garage version.
fn changes_version(pod: &Pod, next: &str) -> bool {
    pod.spec.as_ref().and_then(pods::garage_image).is_some_and(|runs| image::is_another_version(runs, next))
}
