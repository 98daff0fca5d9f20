//! Explains why a member that should run has no process yet, as far as its Pod shows it.

use holdfast_crds::ids::MemberName;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::start::CHECK_DISKS;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use kube::ResourceExt as _;

use super::disk_check;
use super::member::{Process, Profile};
use crate::garage::Version;
use crate::site::pods::garage_image;
use crate::site::problem::Problem;
use crate::site::render::pod::POSTPONE_LIFECYCLE;

/// How long a Pod may wait for its volumes before they are named as the cause.
const GRACE: SignedDuration = SignedDuration::from_secs(20);

/// A problem that needs no action yet.
pub(crate) fn waits(message: String) -> Problem {
    Problem::new(PoolsReason::WaitingForMembers, message)
}

/// What is left of the grace period that began at `since`; `None` once it is over.
pub(crate) fn grace_left(since: Option<Timestamp>, now: Timestamp) -> Option<SignedDuration> {
    Some(GRACE - now.duration_since(since?)).filter(SignedDuration::is_positive)
}

/// A member that is held. `ended`: its process was seen to end.
pub(crate) fn held(member: &MemberName, ended: bool) -> Problem {
    if ended {
        let what = "is out of service; check NodeLocalOutOfService before you touch its disk";
        Problem::new(PoolsReason::OutOfService, format!("{member} {what}"))
    } else {
        let what = "is being taken out of service; do not touch its disk yet";
        Problem::new(PoolsReason::Stopping, format!("{member} {what}"))
    }
}

/// The scheduler's reason for not placing a Pod, after a colon; empty if it gave none.
pub(crate) fn scheduler_says(pod: &Pod) -> String {
    let conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let why = conditions.filter(|c| c.type_ == "PodScheduled").find_map(|c| c.message.as_deref());
    why.map_or_default(|why| format!(": {}", why.trim_end_matches('.')))
}

/// A process that runs but has not reported its identity.
pub(crate) fn unidentified(member: &MemberName, pod: &Pod, process: &Process) -> Option<Problem> {
    if process.id.is_some() {
        return None;
    }
    let runs = pod.spec.as_ref().and_then(garage_image).and_then(Version::of_image);
    Some(match runs.filter(|version| !version.is_from(2, 0)) {
        Some(old) => Problem::new(
            PoolsReason::ConfigurationInvalid,
            format!("{member} runs Garage {old}, but the oldest supported version is 2.0.0: set spec.image"),
        ),
        None => waits(format!("Pod {} of {member} has not reported its identity", pod.name_any())),
    })
}

/// Why Garage does not run in a Pod that is scheduled.
pub(crate) enum NotRunning {
    /// Its volumes are not the cause.
    Known(Problem),
    /// Its volumes are not mounted yet. The backend knows what that can mean.
    Mounting {
        /// What to report until it does.
        problem: Problem,
        /// Since when.
        since: Option<Timestamp>,
    },
}

/// Reports a Node that cannot pull the operator's image, which every new Pod of a pool runs first (N23).
pub(crate) fn without_own_image(member: &MemberName, node: &str, pod: &Pod) -> Option<Problem> {
    let inits = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let mut ours =
        inits.iter().filter(|init| [CHECK_DISKS, POSTPONE_LIFECYCLE].contains(&init.name.as_str()));
    let found = ours.find_map(|init| {
        let reason = init.state.as_ref()?.waiting.as_ref()?.reason.as_deref()?;
        reason.contains("Image").then_some((init, reason))
    });
    found.map(|(ours, reason)| {
        Problem::new(
            PoolsReason::WaitingForMembers,
            format!(
                "Node {} cannot pull the image {} ({reason}), which Pod {} of {} runs before Garage. Load \
                 the image on the Node or add its pull secret to spec.imagePullSecrets, then delete the \
                 Pod. With the chart value members.postponeLifecycle=false, a new Pod does not need this image",
                node,
                ours.image,
                pod.name_any(),
                member,
            ),
        )
    })
}

/// A container that the kubelet cannot create, for lack of its image or of something that its environment names.
pub(crate) fn not_created(member: &MemberName, node: &str, pod: &Pod) -> Option<Problem> {
    let status = pod.status.as_ref()?;
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let name = pod.name_any();
    containers.find_map(|container| {
        let waiting = container.state.as_ref()?.waiting.as_ref()?;
        let reason = waiting.reason.as_deref()?;
        if reason.contains("Image") {
            let field = if container.name == "garage" { "spec.image" } else { "the image of that container" };
            Some(waits(format!(
                "Node {node} cannot pull the image {} ({reason}) for container {} in Pod {name} of {member}: correct {field}, or add \
                 its pull secret to spec.imagePullSecrets",
                container.image, container.name
            )))
        } else {
            let why = waiting.message.as_deref().filter(|_| reason == "CreateContainerConfigError")?;
            Some(waits(format!("Pod {name} of {member} on Node {node} is not running: {why}")))
        }
    })
}

/// Reads the status of a Pod that is scheduled on `node` and does not run Garage.
pub(crate) fn not_running(member: &MemberName, profile: &Profile, node: &str, pod: &Pod) -> NotRunning {
    let known = disk_check::refusal(member, node, pod).or_else(|| without_own_image(member, node, pod));
    if let Some(problem) = known.or_else(|| not_created(member, node, pod)) {
        return NotRunning::Known(problem);
    }
    let status = pod.status.as_ref();
    let container = status.and_then(|s| s.container_statuses.iter().flatten().find(|c| c.name == "garage"));
    // A container that was created had its volumes mounted. One that is being recreated after its Node restarted has a
    // history, but its volumes must be mounted again.
    let state = container.and_then(|container| container.state.as_ref());
    let waiting =
        state.and_then(|state| state.waiting.as_ref()).and_then(|waiting| waiting.reason.as_deref());
    let has_history = container.is_some_and(|container| {
        container.restart_count > 0
            || container.last_state.as_ref().is_some_and(|last| last.terminated.is_some())
    });
    let began = |state: &ContainerState| state.running.is_some() || state.terminated.is_some();
    let made = if matches!(waiting, Some("ContainerCreating" | "PodInitializing")) {
        let mut inits = status.iter().flat_map(|s| s.init_container_statuses.iter().flatten());
        !has_history && inits.any(|init| init.state.as_ref().is_some_and(began))
    } else {
        has_history || state.is_some_and(began) || waiting == Some("CrashLoopBackOff")
    };
    // Since it was scheduled, or since its containers were last seen ready.
    let since = status
        .iter()
        .flat_map(|s| s.conditions.iter().flatten())
        .filter(|c| c.type_ == "PodScheduled" || (c.type_ == "ContainersReady" && c.status == "False"))
        .filter_map(|c| c.last_transition_time.as_ref())
        .map(|time| time.0)
        .max();
    let ended = container.and_then(|container| {
        let last = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
        state.and_then(|state| state.terminated.as_ref()).or(last)
    });
    if ended.is_some_and(|ended| made && ended.reason.as_deref() == Some("OOMKilled")) {
        return NotRunning::Known(Problem::new(
            PoolsReason::WaitingForMembers,
            format!(
                "Garage in Pod {} of {member} on Node {node} ran out of memory (OOMKilled): raise its memory limit. During a \
                 refill, a lower refillSpeed needs less",
                pod.name_any(),
            ),
        ));
    }
    if let Some(ended) = ended.filter(|ended| made && ended.exit_code != 0) {
        let steps = profile.new_data_disk;
        return NotRunning::Known(Problem::new(
            PoolsReason::WaitingForMembers,
            format!(
                "Garage in Pod {pod} of {member} on Node {} ended with exit code {}: read its log (kubectl \
                 logs -n {} {pod} --previous). If you installed a new data disk and kept the old metadata, \
                 see {steps}",
                node,
                ended.exit_code,
                pod.namespace().unwrap_or_default(),
                pod = pod.name_any(),
            ),
        ));
    }
    let problem = waits(format!("Pod {} of {member} on Node {node} is not running", pod.name_any()));
    if made { NotRunning::Known(problem) } else { NotRunning::Mounting { problem, since } }
}
