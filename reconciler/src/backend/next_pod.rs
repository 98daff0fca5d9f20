//! The Pod that Kubernetes would create next for a running member or gateway, to ask the API server about it (N159).

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::core::v1::{PersistentVolumeClaimVolumeSource, Pod, PodSpec, PodTemplateSpec, Volume};
use kube::ResourceExt as _;

use super::scope::Scope;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::pods;

/// The labels that a StatefulSet or a DaemonSet adds to those of its template.
const OF_THE_CONTROLLER: [&str; 4] = [
    "controller-revision-hash",
    "pod-template-generation",
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
];

/// A running Pod and its successor.
pub(crate) struct Succession<'a> {
    pub(crate) running: &'a Pod,
    /// It has the name of the running Pod, so the API server could not store it even without a dry run.
    pub(crate) next: Pod,
}

/// The key in [`KubernetesView::refused_pods`] for the next Pod of a member.
pub(super) fn key(member: &MemberName) -> String {
    format!("Next/{}", Scope::of(member))
}

/// The same for the gateway that runs in this Pod.
pub(crate) fn gateway_key(pod: &str) -> String {
    format!("NextGateway/{pod}")
}

/// The template of a Pod's successor, unless the Pod is known to be from that very revision. Its spec cannot show this, because
/// admission may have rewritten its images.
pub(super) fn changed_template<'a>(view: &'a KubernetesView, pod: &Pod) -> Option<&'a PodSpec> {
    let (template, label, revision) = if pods::is_pool_pod(pod) {
        let (set, template) = Scope::of(&pods::member_of(pod)?).workload(view)?;
        // A DaemonSet that was created again starts again at generation 1.
        let annotations =
            set.annotations.as_ref().filter(|_| set.creation_timestamp <= pod.metadata.creation_timestamp);
        (
            template,
            "pod-template-generation",
            annotations.and_then(|it| it.get("deprecated.daemonset.template.generation")),
        )
    } else {
        let set = view.stateful_sets.get(pod.metadata.name.as_ref()?.rsplit_once('-')?.0)?;
        let status = set.status.as_ref().filter(|it| it.observed_generation == set.metadata.generation);
        (
            &set.spec.as_ref()?.template,
            "controller-revision-hash",
            status.and_then(|it| it.update_revision.as_ref()),
        )
    };
    template.spec.as_ref().filter(|_| revision.is_none() || pod.labels().get(label) != revision)
}

/// One succession for each workload with a running member, and for each gateway, by its key.
pub(crate) fn successions(view: &KubernetesView) -> BTreeMap<String, Succession<'_>> {
    let set = |name: &str| view.stateful_sets.get(name)?.spec.as_ref();
    let workload = |pod: &Pod| {
        if is_of_gateway(&pod.metadata) {
            let name = pod.name_any();
            let set = set(name.rsplit_once('-')?.0)?;
            return Some((gateway_key(&name), &set.template, Some(set)));
        }
        let member = pods::member_of(pod)?;
        Some((key(&member), Scope::of(&member).whole_template(view)?, member.garage_node().and_then(set)))
    };
    let mut all = BTreeMap::new();
    for running in view
        .pods
        .iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none() && pods::ran_on(pod).is_some())
    {
        if let Some((key, template, set)) = workload(running)
            && !all.contains_key(&key)
            && let Some(next) = successor(template.clone(), set, running)
        {
            all.insert(key, Succession { running, next });
        }
    }
    all
}

fn successor(template: PodTemplateSpec, set: Option<&StatefulSetSpec>, running: &Pod) -> Option<Pod> {
    let (mut metadata, mut spec) = (template.metadata.unwrap_or_default(), template.spec?);
    let name = running.name_any();
    let added = running.labels().iter().filter(|(key, _)| OF_THE_CONTROLLER.contains(&key.as_str()));
    metadata.labels.get_or_insert_default().extend(added.map(|(key, value)| (key.clone(), value.clone())));
    metadata.owner_references.clone_from(&running.metadata.owner_references);
    // Setting it can need a permission on the owner.
    metadata.owner_references.iter_mut().flatten().for_each(|owner| owner.block_owner_deletion = None);
    if let Some(set) = set {
        spec.hostname = Some(name.clone());
        spec.subdomain.clone_from(&set.service_name);
        let volumes = spec.volumes.get_or_insert_default();
        for volume in set.volume_claim_templates.iter().flatten().map(kube::ResourceExt::name_any) {
            let claim =
                PersistentVolumeClaimVolumeSource { claim_name: format!("{volume}-{name}"), read_only: None };
            volumes.retain(|other| other.name != volume);
            volumes.push(Volume { name: volume, persistent_volume_claim: Some(claim), ..Volume::default() });
        }
    }
    metadata.name = Some(name);
    Some(Pod { metadata, spec: Some(spec), status: None })
}
