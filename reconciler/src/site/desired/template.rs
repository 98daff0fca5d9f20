//! Compares the Pod template of an existing workload with the rendered one, including what the spec no longer has (N59).

use holdfast_crds::names::annotation::workload::{
    ACTIVATION_LABEL, ACTIVATION_VALUE, CLOSED_TO_CLIENTS, CONFIG_HASH, POD_EXTRAS_HASH, POD_METADATA_HASH,
    POD_SPEC_HASH,
};
use holdfast_crds::names::h16;
use serde_json::{Value, json};

use super::compare::{covers, has_texts, same_map};
use crate::garage::version::tag;

/// Parts of a Pod spec that the API server never adds.
const NEVER_DEFAULTED: [&str; 7] = [
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "priorityClassName",
    "serviceAccountName",
    "imagePullSecrets",
    "initContainers",
];

/// Parts of the `garage` container that the API server never adds.
const NEVER_DEFAULTED_IN_CONTAINER: [&str; 3] = ["resources", "securityContext", "envFrom"];

/// Whether a DaemonSet or StatefulSet has the wanted template. The comparison is by content, because garage-operator
/// computes another `pod-spec-hash` for the same Pod.
pub(crate) fn is_current(found: &Value, wanted: &Value) -> bool {
    let (have, want) = (&found["spec"]["template"], &wanted["spec"]["template"]);
    let annotations = |template: &Value| without(&template["metadata"]["annotations"], &[POD_SPEC_HASH]);
    let hash = |template: &Value| template["metadata"]["annotations"][POD_SPEC_HASH].clone();
    let present = |value: &Value| match value {
        Value::Null => false,
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => !map.is_empty(),
        _ => true,
    };
    let (have_garage, want_garage) = (&have["spec"]["containers"][0], &want["spec"]["containers"][0]);
    found["spec"]["updateStrategy"]["type"] == "OnDelete"
        && has_texts(&found["metadata"]["labels"], &wanted["metadata"]["labels"])
        && has_texts(&found["metadata"]["annotations"], &wanted["metadata"]["annotations"])
        && same_map(Some(&have["metadata"]["labels"]), Some(&want["metadata"]["labels"]))
        && same_map(Some(&annotations(have)), Some(&annotations(want)))
        && same_map(Some(&have["spec"]["nodeSelector"]), Some(&want["spec"]["nodeSelector"]))
        && covers(&have["spec"], &want["spec"])
        && NEVER_DEFAULTED.iter().all(|key| present(&have["spec"][key]) == present(&want["spec"][key]))
        && NEVER_DEFAULTED_IN_CONTAINER.iter().all(|key| present(&have_garage[key]) == present(&want_garage[key]))
        // With the same hash the operator wrote this very template, and further keys come from a mutating webhook.
        && (hash(have) == hash(want) || !has_removed_keys(&have["spec"], &want["spec"]))
}

/// Whether the stored Pod spec has a key from the user's spec that the rendered one lacks.
fn has_removed_keys(have: &Value, want: &Value) -> bool {
    let (have_garage, want_garage) = (&have["containers"][0], &want["containers"][0]);
    let extra = |have: &Value, want: &Value| {
        !have.is_null() && !covers(&json!({ "part": want }), &json!({ "part": have })) && *have != json!({})
    };
    let of_pod = ["tolerations", "affinity", "topologySpreadConstraints", "securityContext"];
    let of_variables = || {
        let variables = |container: &'_ Value| container["env"].as_array().cloned().unwrap_or_default();
        // The API server adds defaults to the other sources.
        let parts = [
            "/value",
            "/valueFrom/secretKeyRef",
            "/valueFrom/configMapKeyRef",
            "/valueFrom/resourceFieldRef/containerName",
        ];
        variables(have_garage).iter().zip(&variables(want_garage)).any(|(have, want)| {
            parts.iter().any(|part| {
                have.pointer(part).is_some_and(|have| extra(have, want.pointer(part).unwrap_or(&Value::Null)))
            })
        })
    };
    let policy = &have_garage["imagePullPolicy"];
    of_pod.iter().any(|key| extra(&have[key], &want[key]))
        || NEVER_DEFAULTED_IN_CONTAINER.iter().any(|key| extra(&have_garage[key], &want_garage[key]))
        || of_variables()
        || want_garage["imagePullPolicy"].is_null()
            && !policy.is_null()
            && *policy != default_pull_policy(want_garage)
}

/// What the API server sets where a container names no policy.
fn default_pull_policy(container: &Value) -> &'static str {
    let image = container["image"].as_str().unwrap_or_default();
    match tag(image) {
        Some("latest") => "Always",
        None if !image.contains('@') => "Always",
        _ => "IfNotPresent",
    }
}

/// Makes older Pods outdated once the user's labels or annotations change. A template that was never edited gets no hash, so
/// an upgrade of the operator makes no member outdated.
pub(crate) fn mark_edited_metadata(found: &Value, wanted: &mut Value) {
    let of_user = |set: &Value| {
        let metadata = &set["spec"]["template"]["metadata"];
        let not_the_users = [
            ACTIVATION_LABEL,
            ACTIVATION_VALUE,
            CLOSED_TO_CLIENTS,
            CONFIG_HASH,
            POD_EXTRAS_HASH,
            POD_METADATA_HASH,
            POD_SPEC_HASH,
            "kubectl.kubernetes.io/restartedAt",
        ];
        json!([without(&metadata["labels"], &[]), without(&metadata["annotations"], &not_the_users)])
    };
    let next = of_user(wanted);
    let hash = if of_user(found) == next {
        found["spec"]["template"]["metadata"]["annotations"][POD_METADATA_HASH].clone()
    } else {
        h16(&next.to_string()).into()
    };
    if !hash.is_null() {
        wanted["spec"]["template"]["metadata"]["annotations"][POD_METADATA_HASH] = hash;
    }
}

fn without(map: &Value, keys: &[&str]) -> Value {
    let mut map = map.as_object().cloned().unwrap_or_default();
    map.retain(|key, _| !keys.contains(&key.as_str()));
    Value::Object(map)
}
