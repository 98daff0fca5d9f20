//! Remembers that the last Garage process of a member has exited, for a hold that begins later (H3).
//!
//! Only the watch of Pods sees that exit. The GarageNode keeps it together with the Pod that was waiting then. The record counts only
//! while that same Pod waits, because any other Pod may have followed a process that nobody saw.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::pods;

/// Records which Pod of each member started Garage last, and which one waits since that process exited.
pub(crate) fn plan(view: &KubernetesView) -> Vec<Action> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let nodes: BTreeMap<MemberName, _> = nodes.filter_map(|node| Some((node.member()?, node))).collect();
    let record = |pod: &Pod| {
        let node = nodes.get(&pods::member_of(pod)?)?;
        let (status, uid) = (node.status.as_ref()?, pod.uid()?);
        let (field, recorded) = if pods::ran_on(pod).is_some() {
            ("startedPodUid", &status.started_pod_uid)
        } else if was_seen_to_end(view, status.started_pod_uid.as_deref()) {
            ("idlePodUid", &status.idle_pod_uid)
        } else {
            return None;
        };
        (recorded.as_ref() != Some(&uid)).then(|| Action::Patch {
            target: Target::namespaced(
                Kind::GarageNode,
                &node.namespace().unwrap_or_default(),
                &node.name_any(),
            ),
            status: true,
            patch: PatchBuilder::new()
                .test(["metadata", "uid"], node.uid())
                .add(["status", field], uid)
                .build(),
            dry_run: false,
        })
    };
    view.pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
        .filter_map(|pod| record(pod))
        .collect()
}

/// Whether the last process of a member has exited. `pods` are all of its Pods.
pub(crate) fn has_ended(view: &KubernetesView, member: &MemberName, pods: &[Pod]) -> bool {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let node = nodes.find(|node| node.member().as_ref() == Some(member));
    let Some(status) = node.and_then(|node| node.status.as_ref()) else { return false };
    // The waiting Pod may have started since, and its kubelet may have forgotten that after a reboot.
    let idle = status.idle_pod_uid.as_ref().filter(|uid| status.started_pod_uid.as_ref() != Some(uid));
    let is_recorded = |pod: &Pod| idle.is_some() && pod.metadata.uid.as_ref() == idle;
    pods.iter().all(|pod| pods::ran_on(pod).is_none())
        && (pods.iter().any(is_recorded) || was_seen_to_end(view, status.started_pod_uid.as_deref()))
}

fn was_seen_to_end(view: &KubernetesView, uid: Option<&str>) -> bool {
    uid.is_some_and(|uid| view.ended_pods.iter().any(|ended| ended == uid))
}
