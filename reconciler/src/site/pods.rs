//! What the Pod of a member says about itself, whichever backend runs it.

use holdfast_crds::ids::Pair;
use holdfast_crds::names::annotation::workload::{
    ACTIVATION_VALUE, CONFIG_HASH, POD_METADATA_HASH, POD_SPEC_HASH,
};
use holdfast_crds::names::label;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use kube::ResourceExt as _;

use super::image;
use crate::act::{Action, Kind, PatchBuilder, Target};

/// The one Node that a Pod is for: where it runs, else the only one that the DaemonSet's node affinity names.
pub fn target_node(pod: &Pod) -> Option<&str> {
    let spec = pod.spec.as_ref()?;
    if let Some(node) = spec.node_name.as_deref().filter(|name| !name.is_empty()) {
        return Some(node);
    }
    let terms = &spec
        .affinity
        .as_ref()?
        .node_affinity
        .as_ref()?
        .required_during_scheduling_ignored_during_execution
        .as_ref()?
        .node_selector_terms;
    let mut target = None;
    for term in terms {
        let mut named = None;
        for field in term.match_fields.iter().flatten() {
            if field.key == "metadata.name" && field.operator == "In" {
                let [name] = field.values.as_deref()? else { return None };
                named = Some(name.as_str());
            }
        }
        // A term without a name would let the Pod go anywhere.
        let named = named?;
        if target.is_some_and(|other| other != named) {
            return None;
        }
        target = Some(named);
    }
    target
}

/// Whether the gate is still on.
pub fn is_gated(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.scheduling_gates.as_ref()).is_some_and(|gates| !gates.is_empty())
}

/// Whether a Pod is one of a pool of this cluster.
pub fn is_pool_pod(pod: &Pod) -> bool {
    pod.labels().get(label::STORAGE_GROUP).map(String::as_str) == Some(label::STORAGE_GROUP_NODE_LOCAL)
}

/// The GarageNode of the member on claims that a Pod belongs to.
pub(crate) fn garage_node(pod: &Pod) -> Option<&str> {
    let is_storage = pod.labels().get(label::TIER).is_some_and(|tier| tier == label::TIER_STORAGE);
    pod.labels().get(label::NODE).filter(|_| is_storage && !is_pool_pod(pod)).map(String::as_str)
}

/// Whether a Pod belongs to a storage member of either kind.
pub(crate) fn is_member_pod(pod: &Pod) -> bool {
    is_pool_pod(pod) || garage_node(pod).is_some()
}

/// The member that a Pod belongs to.
pub(crate) fn member_of(pod: &Pod) -> Option<Pair> {
    match pod.labels().get(label::NODE_LOCAL_POOL) {
        Some(pool) => Pair::in_pool(pool, target_node(pod)?),
        None => Pair::on_claims(garage_node(pod)?),
    }
}

/// The Node that a Pod was scheduled on.
pub(crate) fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref().filter(|name| !name.is_empty())
}

/// The Node of a Pod in which Garage was started.
pub(crate) fn ran_on(pod: &Pod) -> Option<&str> {
    node_name(pod).filter(|_| image::garage_status(pod).is_some_and(image::was_started))
}

/// Whether a Pod was created from this template, by the hashes that both carry.
pub(crate) fn is_from(template: Option<&PodTemplateSpec>, pod: &Pod) -> bool {
    let annotations = template.and_then(|template| template.metadata.as_ref()?.annotations.as_ref());
    let of_template = |key: &str| annotations.and_then(|map| map.get(key));
    [ACTIVATION_VALUE, CONFIG_HASH, POD_SPEC_HASH]
        .iter()
        .all(|key| pod.annotations().get(*key) == of_template(key))
        && of_template(POD_METADATA_HASH)
            .is_none_or(|hash| pod.annotations().get(POD_METADATA_HASH) == Some(hash))
}

/// Deletes exactly this Pod. Its workload then creates one from the current template, so this is how a member restarts.
pub(crate) fn delete(pod: &Pod) -> Action {
    Action::Delete {
        target: Target::namespaced(Kind::Pod, &pod.namespace().unwrap_or_default(), &pod.name_any()),
        uid: pod.uid().unwrap_or_default(),
        dry_run: false,
    }
}

pub(crate) fn pod_patch(pod: &Pod, patch: PatchBuilder) -> Action {
    Action::Patch {
        target: Target::namespaced(Kind::Pod, &pod.namespace().unwrap_or_default(), &pod.name_any()),
        status: false,
        patch: patch.build(),
        dry_run: false,
    }
}
