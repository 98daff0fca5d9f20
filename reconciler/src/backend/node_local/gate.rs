//! The scheduling gate of a pool's Pods. It is removed only where this exact Pod may run (N6).

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::names::{self, SCHEDULING_GATE, annotation, label};
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::apps::v1::DaemonSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use serde_json::json;

use super::membership::{Member, Members};
use crate::act::{Action, PatchBuilder};
use crate::site::desired::model::Site;
use crate::site::pods;
pub(crate) use crate::site::pods::{is_gated, target_node};
use crate::site::pods::{is_pool_pod, pod_patch};
use crate::site::problem::Problem;
use crate::site::updates::{image, running_config, upgrade};
use crate::site::{Input, SitePlan};

/// Whether the Pod's controller is exactly this DaemonSet.
pub(crate) fn is_owned_by(pod: &Pod, daemon_set: &DaemonSet) -> bool {
    daemon_set.metadata.uid.is_some()
        && pod.owner_references().iter().any(|owner| {
            owner.controller == Some(true) && Some(&owner.uid) == daemon_set.metadata.uid.as_ref()
        })
}

fn is_over(pod: &Pod) -> bool {
    pod.status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        .is_some_and(|phase| phase == "Succeeded" || phase == "Failed")
}

/// Removes scheduling gates, and records the Node on scheduled Pods.
pub(crate) fn plan(
    site: &Site,
    members: &Members<'_>,
    input: &Input<'_>,
    step: &mut SitePlan,
    problems: &mut Vec<Problem>,
) {
    let kubernetes = &input.observation.kubernetes;
    for member in members.all.values() {
        if member.is_left_alone() {
            continue;
        }
        let Some(pod) = member.pod else { continue };
        if is_gated(pod) {
            if member.held {
                continue;
            }
            let others: Vec<&str> = kubernetes
                .pods
                .iter()
                .filter(|other| {
                    other.metadata.uid != pod.metadata.uid
                        && is_pool_pod(other)
                        && !is_over(other)
                        && !is_gated(other)
                        && target_node(other) == Some(member.node_name.as_str())
                })
                .filter_map(|other| other.metadata.name.as_deref())
                .collect();
            if let Some(other) = others.first() {
                problems.push(Problem::new(
                    PoolsReason::WaitingForPreviousNodeLocalPoolPod,
                    format!(
                        "{} waits for Pod {other}, which is still on Node {}",
                        member.pair, member.node_name
                    ),
                ));
            } else if !is_from_template(member, pod) || starts_older(member, pod) {
                // It never ran, and with `OnDelete` nothing else would replace it.
                step.actions.push(pods::delete(pod));
            } else if may_run(site, member, pod)
                && !upgrade::is_unwanted(&member.pool.image, member.pool.newest.as_ref(), pod)
                && running_config::fits(site, pod, kubernetes)
            {
                step.actions.push(release(pod));
            }
        } else {
            step.actions.extend(name_node(member, pod));
        }
    }
}

/// Whether the Pod was made from the DaemonSet's template as it is now.
pub(crate) fn is_from_template(member: &Member<'_>, pod: &Pod) -> bool {
    // A DaemonSet that was created again counts its templates from the beginning.
    let creator =
        member.daemon_set.filter(|set| set.metadata.creation_timestamp <= pod.metadata.creation_timestamp);
    let revision = creator.and_then(|set| set.annotations().get("deprecated.daemonset.template.generation"));
    pods::is_from(member.daemon_set.and_then(|set| Some(&set.spec.as_ref()?.template)), pod)
        || pods::lost_its_hashes(pod, "pod-template-generation", revision)
}

/// Whether it has an older Garage than the one that wrote the disk. Its template was changed externally, or this reconcile
/// replaces it.
fn starts_older(member: &Member<'_>, pod: &Pod) -> bool {
    let image = pod.spec.as_ref().and_then(pods::garage_image);
    image.zip(member.pool.newest.as_ref()).is_some_and(|(image, newest)| image::is_before(image, newest))
}

/// Every condition but "no other Pod on the Node".
fn may_run(site: &Site, member: &Member<'_>, pod: &Pod) -> bool {
    let claim_fits = member.claim.as_ref().is_some_and(|claim| {
        !claim.retiring
            && member.pool.host_paths().iter().all(|path| claim.host_paths().contains(&names::clean_path(path)))
            // Claim and identity annotation are either both absent or equal.
            && claim.garage_node_id == member.identity_annotation
    });
    // Admission may have replaced the annotations.
    let selected =
        || pod.spec.as_ref()?.node_selector.as_ref()?.get(&site.id.activation_label(&member.pool.name));
    let token = pod.annotations().get(annotation::workload::ACTIVATION_VALUE).or_else(selected);
    is_from_template(member, pod)
        && claim_fits
        && member.is_active(site)
        && token.map(String::as_str) == member.token.as_deref()
        && pod.metadata.deletion_timestamp.is_none()
        && member.record.is_none_or(|record| record.external_operation().is_none())
}

fn release(pod: &Pod) -> Action {
    let gates = pod.spec.as_ref().and_then(|spec| spec.scheduling_gates.clone()).unwrap_or_default();
    let before = json!(gates);
    let after: Vec<_> = gates.into_iter().filter(|gate| gate.name != SCHEDULING_GATE).collect();
    let patch = PatchBuilder::new()
        .test(["metadata", "uid"], pod.metadata.uid.clone().unwrap_or_default())
        .test(["spec", "schedulingGates"], before)
        .replace(["spec", "schedulingGates"], json!(after));
    pod_patch(pod, patch)
}

/// Records the Node of a scheduled Pod in a label and an annotation.
fn name_node(member: &Member<'_>, pod: &Pod) -> Option<Action> {
    pod.spec.as_ref()?.node_name.as_ref()?;
    let node: &KubernetesNodeName = &member.node_name;
    let value = names::kubernetes_node_label_value(node);
    let have_label = pod.labels().get(label::KUBERNETES_NODE).map(String::as_str);
    let have_annotation = pod.annotations().get(annotation::node::KUBERNETES_NODE).map(String::as_str);
    if have_label == Some(value.as_str()) && have_annotation == Some(node.as_str()) {
        return None;
    }
    let patch = PatchBuilder::new()
        .test(["metadata", "uid"], pod.metadata.uid.clone().unwrap_or_default())
        .ensure_map("annotations", pod.metadata.annotations.is_some())
        .add(["metadata", "labels", label::KUBERNETES_NODE], value)
        .add(["metadata", "annotations", annotation::node::KUBERNETES_NODE], node.as_str());
    Some(pod_patch(pod, patch))
}
