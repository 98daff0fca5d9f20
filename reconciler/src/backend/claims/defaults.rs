//! The user and the memory request that a new member gets if the spec names none (N201).
//!
//! Either could keep an existing member from starting: its files belong to another user, and its Node may be full. So each is
//! decided when the StatefulSet is created, and then read back from there.

use holdfast_crds::names::annotation::workload::FILES_OWNER;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::{Volume, Volumes};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::observe::KubernetesView;
use crate::site::desired::model::PodTemplate;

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
    let (has_user, has_request) = match (view.stateful_sets.get(&name), volumes) {
        (Some(set), _) => {
            (owner_of_workload(set).is_some(), garage(set).0["resources"]["requests"]["memory"] == MEMORY)
        }
        (None, Some(volumes)) => {
            let claims: Vec<_> =
                volumes.all().filter_map(|it| view.claims.get(&it.claim_name(&name))).collect();
            let is_empty = |it: &Volume| it.managed().is_some_and(|it| it.data_source_ref.is_none());
            let is_new = claims.is_empty()
                && volumes.all().all(is_empty)
                && (node.spec.gateway == Some(true) || node.node_id().is_none());
            let is_marked =
                claims.iter().any(|it| it.annotations().get(FILES_OWNER) == Some(&USER.to_string()));
            (is_new || is_marked, is_new || is_marked)
        }
        (None, None) => (false, false),
    };
    if has_user {
        restrict(template);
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
fn restrict(template: &mut PodTemplate) {
    let contexts = [template.security_context.clone(), template.container_security_context.clone()];
    let is_given = |key: &str| contexts.iter().flatten().any(|it| !it[key].is_null());
    if is_given("runAsUser")
        || is_given("runAsNonRoot")
        || contexts.iter().flatten().any(|it| it["privileged"] == true)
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

/// Garage's container in a StatefulSet, and the security context of its Pod.
fn garage(set: &StatefulSet) -> (Value, Value) {
    let pod = set.spec.as_ref().and_then(|it| it.template.spec.as_ref());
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
    let (container, of_pod) = garage(set);
    default_user([&container["securityContext"], &of_pod].into_iter())
}

fn default_user<'c>(mut contexts: impl Iterator<Item = &'c Value>) -> Option<String> {
    (contexts.find_map(|it| it["runAsUser"].as_i64()) == Some(USER)).then(|| USER.to_string())
}
