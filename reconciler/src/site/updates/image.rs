//! Which Garage version an image has, and which one has run as each member.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use k8s_openapi::api::core::v1::Pod;

use crate::garage::Version;
use crate::observe::KubernetesView;
use crate::site::members::record::Record;
use crate::site::pods::{self, garage_image, garage_status, was_started};

/// Whether an image certainly has an older Garage. One whose tag names no version is believed.
pub(crate) fn is_before(image: &str, version: &Version) -> bool {
    Version::of_image(image).is_some_and(|of_image| of_image.is_before(version))
}

/// Whether two images may have different Garage versions. Two that name no version may.
pub(crate) fn is_another_version(one: &str, other: &str) -> bool {
    let version = Version::of_image(one);
    one != other && (version.is_none() || version != Version::of_image(other))
}

/// The newest Garage that is known to have run as each member.
pub(crate) fn newest(
    kubernetes: &KubernetesView,
    records: &BTreeMap<MemberName, Record>,
) -> BTreeMap<MemberName, Version> {
    let recorded =
        records.iter().filter_map(|(member, record)| Some((member.clone(), record.newest_version()?)));
    let running = kubernetes.pods.iter().filter(|pod| pods::is_member_pod(pod)).filter_map(|pod| ran(pod));
    let mut newest: BTreeMap<MemberName, Version> = BTreeMap::new();
    for (member, version) in recorded.chain(running) {
        let known = newest.entry(member).or_insert_with(|| version.clone());
        *known = version.max(known.clone());
    }
    newest
}

/// The version that ran in a member's Pod, according to its image. A process that has exited has used the disk too.
fn ran(pod: &Pod) -> Option<(MemberName, Version)> {
    Some((pods::member_of(pod)?, started(pod)?))
}

/// The version of the Garage that was started in a Pod, at any time.
pub(crate) fn started(pod: &Pod) -> Option<Version> {
    garage_status(pod).filter(|container| was_started(container))?;
    Version::of_image(garage_image(pod.spec.as_ref()?)?)
}
