//! Remembers that the last Garage process of a member has exited, for a hold that begins later (H3).
//!
//! Only the watch of Pods sees that exit. The GarageNode keeps it together with the Pod that was waiting then. The record counts only
//! while that same Pod waits, because any other Pod may have followed a process that nobody saw.

use holdfast_crds::ids::Pair;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use serde_json::Value;

use super::pods;
use super::record::Record;
use crate::observe::KubernetesView;

/// The fields of a GarageNode's status that this Pod changes.
pub(crate) fn status(view: &KubernetesView, record: &Record, pod: &Pod) -> Vec<(String, Value)> {
    let (started, idle) = ("startedPodUid".to_owned(), "idlePodUid".to_owned());
    if pods::ran_on(pod).is_some() {
        return vec![(started, pod.uid().into()), (idle, Value::Null)];
    }
    let has_ended = was_seen_to_end(view, record.value["status"][&started].as_str());
    has_ended.then(|| (idle, pod.uid().into())).into_iter().collect()
}

/// Whether the last process of a member has exited. `pods` are all of its Pods.
pub(crate) fn has_ended(view: &KubernetesView, member: &Pair, pods: &[Pod]) -> bool {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let node = nodes.find(|node| node.member().as_ref() == Some(member));
    let Some(status) = node.and_then(|node| node.status.as_ref()) else { return false };
    let is_recorded = |pod: &Pod| status.idle_pod_uid.is_some() && pod.metadata.uid == status.idle_pod_uid;
    pods.iter().all(|pod| pods::ran_on(pod).is_none())
        && (pods.iter().any(is_recorded) || was_seen_to_end(view, status.started_pod_uid.as_deref()))
}

fn was_seen_to_end(view: &KubernetesView, uid: Option<&str>) -> bool {
    uid.is_some_and(|uid| view.ended_pods.iter().any(|ended| ended == uid))
}
