//! What the Pod of a member says about itself, whichever backend runs it.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::workload::{
    ACTIVATION_VALUE, CLOSED_TO_CLIENTS, CONFIG_HASH, POD_METADATA_HASH, POD_SPEC_HASH,
};
use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Container, ContainerStatus, Pod, PodSpec, PodTemplateSpec};
use kube::ResourceExt as _;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::kubernetes::{has_ready_condition, lacks_only_watcher};

/// The one Node that a Pod is for: where it runs, else the only one that the DaemonSet's node affinity names.
pub(crate) fn target_node(pod: &Pod) -> Option<&str> {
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
pub(crate) fn is_gated(pod: &Pod) -> bool {
    pod.spec.as_ref().and_then(|spec| spec.scheduling_gates.as_ref()).is_some_and(|gates| !gates.is_empty())
}

/// Whether its Garage listens for no clients, as while the replication factor is raised.
pub(crate) fn is_closed(pod: &Pod) -> bool {
    pod.annotations().contains_key(CLOSED_TO_CLIENTS)
}

/// Whether a Pod is one of a pool of this cluster.
pub(crate) fn is_pool_pod(pod: &Pod) -> bool {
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
pub(crate) fn member_of(pod: &Pod) -> Option<MemberName> {
    match pod.labels().get(label::NODE_LOCAL_POOL) {
        Some(pool) => MemberName::in_pool(pool, target_node(pod)?),
        None => MemberName::on_claims(garage_node(pod)?),
    }
}

/// The Node that a Pod was scheduled on.
pub(crate) fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref().filter(|name| !name.is_empty())
}

/// The Node of a Pod in which Garage was started.
pub(crate) fn ran_on(pod: &Pod) -> Option<&str> {
    node_name(pod).filter(|_| garage_status(pod).is_some_and(was_started))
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

/// N160: whether admission has removed those hashes from a Pod that Kubernetes created from the current revision of its workload.
/// The Pod has that `revision` in this label. Replacing it would give another Pod without them.
pub(crate) fn lost_its_hashes(pod: &Pod, label: &str, revision: Option<&String>) -> bool {
    !pod.annotations().contains_key(CONFIG_HASH) && revision.is_some() && pod.labels().get(label) == revision
}

/// Whether a Pod is from the current template of its StatefulSet.
pub(crate) fn is_current(set: &StatefulSet, pod: &Pod) -> bool {
    let status = set.status.as_ref().filter(|it| it.observed_generation == set.metadata.generation);
    let revision = status.and_then(|it| it.update_revision.as_ref());
    set.spec.as_ref().is_some_and(|spec| {
        is_from(Some(&spec.template), pod) || lost_its_hashes(pod, "controller-revision-hash", revision)
    })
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

/// Image of the `garage` container.
pub(crate) fn garage_image(pod: &PodSpec) -> Option<&str> {
    pod.containers.iter().find(|container| container.name == "garage")?.image.as_deref()
}

/// The init containers and the others.
pub(crate) fn containers(pod: &PodSpec) -> impl Iterator<Item = &Container> {
    pod.init_containers.iter().flatten().chain(&pod.containers)
}

/// The kubelet's reason, if a container waits because its image cannot be pulled.
pub(crate) fn pull_failure(container: &ContainerStatus) -> Option<&str> {
    let reason = container.state.as_ref()?.waiting.as_ref()?.reason.as_deref()?;
    (reason.contains("Image") || matches!(reason, "RegistryUnavailable" | "SignatureValidationFailed"))
        .then_some(reason)
}

/// Status of the `garage` container.
pub(crate) fn garage_status(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|container| container.name == "garage")
}

/// N55: whether a container ran at any time. A kubelet also reports some that never ran as terminated, and counts their restarts.
pub(crate) fn was_started(container: &ContainerStatus) -> bool {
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

/// The scheduler's message, if it finds no Node for the Pod.
pub(crate) fn unschedulable(pod: &Pod) -> Option<&str> {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let refusal =
        conditions.find(|it| it.type_ == "PodScheduled" && it.reason.as_deref() == Some("Unschedulable"))?;
    Some(refusal.message.as_deref().unwrap_or_default())
}

/// Whether Kubernetes counts the Pod as ready, or would without its disk watcher.
pub(crate) fn is_ready(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && (has_ready_condition(pod) || lacks_only_watcher(pod))
}

/// Environment variable and volume of the admin token, and of the metrics token.
pub(crate) const ADMIN_TOKEN: (&str, &str) = ("GARAGE_ADMIN_TOKEN", "admin-token");
pub(crate) const METRICS_TOKEN: (&str, &str) = ("GARAGE_METRICS_TOKEN", "metrics-token");

/// The Secret and key of the token that a running Pod uses: from its environment or, on older Pods, from its volume.
pub(crate) fn token_key(pod: &Pod, (variable, volume): (&str, &str)) -> Option<(String, String)> {
    let spec = pod.spec.as_ref()?;
    let container = spec.containers.iter().find(|container| container.name == "garage")?;
    let from_env = container.env.iter().flatten().find(|env| env.name == variable).and_then(|env| {
        let key = env.value_from.as_ref()?.secret_key_ref.as_ref()?;
        Some((key.name.clone(), key.key.clone()))
    });
    from_env.or_else(|| {
        let source = spec.volumes.iter().flatten().find(|v| v.name == volume)?.secret.as_ref()?;
        Some((source.secret_name.clone()?, source.items.as_ref()?.first()?.key.clone()))
    })
}
