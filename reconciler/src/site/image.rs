//! Which Garage version an image has, and which one has run as each member.

use std::collections::BTreeMap;

use holdfast_crds::ids::Pair;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodSpec};

use super::pods;
use super::record::Record;
pub use crate::compat::member::keep_images as keep;
use crate::garage::Version;
use crate::observe::KubernetesView;

/// Whether an image certainly has an older Garage. One whose tag names no version is believed.
pub fn is_before(image: &str, version: &Version) -> bool {
    Version::of_image(image).is_some_and(|of_image| of_image.is_before(version))
}

/// Whether two images may have different Garage versions. Two that name no version may.
pub(crate) fn is_another_version(one: &str, other: &str) -> bool {
    let version = Version::of_image(one);
    one != other && (version.is_none() || version != Version::of_image(other))
}

/// Status of the `garage` container.
pub(crate) fn garage_status(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|container| container.name == "garage")
}

/// Image of the `garage` container.
pub fn of_garage(pod: &PodSpec) -> Option<&str> {
    pod.containers.iter().find(|container| container.name == "garage")?.image.as_deref()
}

/// The newest Garage that is known to have run as each member.
pub(crate) fn newest(
    kubernetes: &KubernetesView,
    records: &BTreeMap<Pair, Record>,
) -> BTreeMap<Pair, Version> {
    let recorded = records.iter().filter_map(|(pair, record)| Some((pair.clone(), record.newest_version()?)));
    let running = kubernetes.pods.iter().filter(|pod| pods::is_member_pod(pod)).filter_map(|pod| ran(pod));
    let mut newest: BTreeMap<Pair, Version> = BTreeMap::new();
    for (pair, version) in recorded.chain(running) {
        let known = newest.entry(pair).or_insert_with(|| version.clone());
        *known = version.max(known.clone());
    }
    newest
}

/// What has run in the Pod of a member, as far as its image says it. One that ended has been on the disk too.
fn ran(pod: &Pod) -> Option<(Pair, Version)> {
    Some((pods::member_of(pod)?, started(pod)?))
}

/// The version of the Garage that was started in a Pod, at any time.
pub fn started(pod: &Pod) -> Option<Version> {
    garage_status(pod).filter(|container| was_started(container))?;
    Version::of_image(of_garage(pod.spec.as_ref()?)?)
}

/// N55: whether a container ran at any time. A kubelet also reports some that never ran as terminated, and counts their restarts.
pub fn was_started(container: &ContainerStatus) -> bool {
    const NOT_STARTED: [&str; 2] = ["StartError", "ContainerCannotRun"];
    const LOST: &str = "ContainerStatusUnknown";
    let states = || container.state.iter().chain(&container.last_state);
    let ends = || {
        states().filter_map(|state| Some(state.terminated.as_ref()?.reason.as_deref().unwrap_or_default()))
    };
    if states().any(|state| state.running.is_some())
        || ends().any(|end| end != LOST && !NOT_STARTED.contains(&end))
    {
        return true;
    }
    if ends().any(|end| NOT_STARTED.contains(&end)) {
        return false;
    }
    // A container that the kubelet lost track of may have run, unless it never had an image.
    if ends().next().is_some() { !container.image_id.is_empty() } else { container.restart_count > 0 }
}
