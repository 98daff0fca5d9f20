//! The user and the memory request that a new member gets if the spec names none (N201).
//!
//! Either could keep an existing member from starting: its files belong to another user, and its Node may be full. So each is
//! decided when the StatefulSet is created, and then read back from there. The claims and the status of the GarageNode record the
//! user too: the claims outlast a prune, and the GarageNode outlasts a move to other claims.

use holdfast_crds::names::annotation::workload::FILES_OWNER;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::{Volume, Volumes};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, PodSpec};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::volumes;
use super::workloads::patch;
use crate::act::{Action, Kind};
use crate::observe::KubernetesView;
use crate::site::desired::model::PodTemplate;
use crate::site::pods;

const USER: i64 = 65532;
const MEMORY: &str = "512Mi";

/// Completes the Pod fields of the member or gateway with this GarageNode.
pub(super) fn apply(
    template: &mut PodTemplate,
    node: &GarageNode,
    volumes: Option<&Volumes>,
    view: &KubernetesView,
) {
    let name = node.name_any();
    let all = || volumes.into_iter().flat_map(Volumes::all);
    let claims: Vec<_> = all().filter_map(|it| view.claims.get(&it.claim_name(&name))).collect();
    let is_marked =
        |claim: &PersistentVolumeClaim| claim.annotations().get(FILES_OWNER) == Some(&USER.to_string());
    let has_run = node.status.as_ref().is_some_and(|it| it.ran_as_default_user == Some(true));
    let owns_files = has_run || claims.iter().any(|it| is_marked(it) && volumes::is_bound(it));
    let (has_user, has_request) = if let Some(set) = view.stateful_sets.get(&name) {
        (owner_of_workload(set).is_some(), garage(pod_of(set)).0["resources"]["requests"]["memory"] == MEMORY)
    } else {
        let is_empty = |it: &Volume| it.managed().is_some_and(|it| it.data_source_ref.is_none());
        let is_new = claims.is_empty()
            && all().all(is_empty)
            && (node.spec.gateway == Some(true) || node.node_id().is_none());
        let applies = is_new || has_run || claims.iter().any(|it| is_marked(it));
        (applies, applies)
    };
    if has_user || owns_files {
        restrict(template, owns_files);
    }
    let names_memory = template
        .resources
        .iter()
        .any(|it| ["requests", "limits"].iter().any(|kind| !it[kind]["memory"].is_null()));
    if has_request && !names_memory {
        template.resources.get_or_insert_default()["requests"]["memory"] = MEMORY.into();
    }
}

/// Adds what the Pod Security level `restricted` requires, unless the spec decides who Garage runs as. The user is set on Garage's
/// container, so that other containers keep their own.
fn restrict(template: &mut PodTemplate, owns_files: bool) {
    let contexts = [template.security_context.clone(), template.container_security_context.clone()];
    let has = |key: &str, value: bool| contexts.iter().flatten().any(|it| it[key] == value);
    let is_given = |key: &str| contexts.iter().flatten().any(|it| !it[key].is_null());
    // `runAsNonRoot` alone asks the cluster to assign a user, which only a member without files can change to.
    if is_given("runAsUser")
        || has("privileged", true)
        || has("runAsNonRoot", false)
        || has("runAsNonRoot", true) && !owns_files
    {
        return;
    }
    // Without that policy, each start would change the group of every block file.
    let of_pod = [("fsGroup", json!(USER)), ("fsGroupChangePolicy", json!("OnRootMismatch"))];
    let of_container = [
        ("runAsUser", json!(USER)),
        ("runAsGroup", json!(USER)),
        ("runAsNonRoot", json!(true)),
        ("allowPrivilegeEscalation", json!(false)),
        ("capabilities", json!({ "drop": ["ALL"] })),
        ("seccompProfile", json!({ "type": "RuntimeDefault" })),
    ];
    for (context, defaults) in [
        (&mut template.security_context, &of_pod[..]),
        (&mut template.container_security_context, &of_container[..]),
    ] {
        for (key, value) in defaults.iter().filter(|(key, _)| !is_given(key)) {
            context.get_or_insert_default()[*key] = value.clone();
        }
    }
}

/// Makes the annotation of each claim follow the user that Garage has started with.
pub(super) fn mark_claims(view: &KubernetesView) -> Vec<Action> {
    let mut actions = Vec::new();
    for (name, set) in view.stateful_sets.iter() {
        let Some(pod) =
            view.pods.iter().find(|pod| pods::garage_node(pod) == Some(name) && pods::ran_on(pod).is_some())
        else {
            continue;
        };
        let owner = owner_of_pod(pod.spec.as_ref());
        let claims = volumes::mounted_claims(set).filter_map(|it| view.claims.get(&it));
        for claim in claims.filter(|it| it.annotations().get(FILES_OWNER) != owner.as_ref()) {
            let path = ["metadata", "annotations", FILES_OWNER];
            actions.push(patch(Kind::PersistentVolumeClaim, &**claim, |it| match &owner {
                Some(owner) => {
                    it.ensure_map("annotations", !claim.annotations().is_empty()).add(path, owner.as_str())
                }
                None => it.remove(path),
            }));
        }
    }
    actions
}

/// Whether Garage has started as the default user in this Pod; `None` if it has not started.
pub(super) fn ran_as_default_user(pod: &Pod) -> Option<bool> {
    pods::ran_on(pod).map(|_| owner_of_pod(pod.spec.as_ref()).is_some())
}

fn pod_of(set: &StatefulSet) -> Option<&PodSpec> {
    set.spec.as_ref()?.template.spec.as_ref()
}

/// Garage's container, and the security context of its Pod.
fn garage(pod: Option<&PodSpec>) -> (Value, Value) {
    let container = pod.and_then(|it| it.containers.iter().find(|it| it.name == "garage"));
    (json!(container), json!(pod.map(|it| &it.security_context)))
}

/// The value of [`FILES_OWNER`] for the claims of a member with these Pod fields.
pub(super) fn owner(template: &PodTemplate) -> Option<String> {
    default_user(
        [template.container_security_context.as_ref(), template.security_context.as_ref()]
            .into_iter()
            .flatten(),
    )
}

/// The same for the member with this StatefulSet.
pub(super) fn owner_of_workload(set: &StatefulSet) -> Option<String> {
    owner_of_pod(pod_of(set))
}

fn owner_of_pod(pod: Option<&PodSpec>) -> Option<String> {
    let (container, of_pod) = garage(pod);
    default_user([&container["securityContext"], &of_pod].into_iter())
}

fn default_user<'c>(mut contexts: impl Iterator<Item = &'c Value>) -> Option<String> {
    (contexts.find_map(|it| it["runAsUser"].as_i64()) == Some(USER)).then(|| USER.to_string())
}
