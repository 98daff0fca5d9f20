//! Brings the Pod template of a workload up to date. What the spec no longer has is removed (N59), and what admission adds stays (N160).

use holdfast_crds::names::annotation::workload::{
    ACTIVATION_LABEL, ACTIVATION_VALUE, CLOSED_TO_CLIENTS, CONFIG_HASH, POD_AFFINITY_HASH, POD_DEFAULTS,
    POD_EXTRAS_HASH, POD_METADATA_HASH, POD_SPEC_HASH, TEMPLATE_WRITTEN,
};
use holdfast_crds::names::{PREFIX, h16, label};
use holdfast_crds::reports::conditions::PoolsReason;
use kube::core::ObjectMeta;
use serde_json::{Value, json};

use super::compare::{covers, merge, same_map};
use crate::act::Object;
use crate::garage::Version;
use crate::garage::version::tag;
use crate::site::problem::Problem;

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

/// What the operator last wrote, so that it can tell the result of admission from a later edit (N160). Every change of a
/// workload's spec raises its generation.
#[derive(Debug, PartialEq)]
struct Written {
    /// A digest of the template.
    template: String,
    /// A digest of the user's labels and annotations in it.
    metadata: String,
    /// The generation that the write was to produce.
    generation: i64,
    /// Garage's image, which a policy may have rewritten.
    image: String,
}

impl Written {
    fn of(wanted: &Value, generation: i64) -> Self {
        let image = garage_image(wanted).unwrap_or_default().to_owned();
        Self {
            template: h16(&wanted["spec"]["template"].to_string()),
            metadata: users_metadata(wanted),
            generation,
            image,
        }
    }

    fn read(text: &str) -> Option<Self> {
        let mut parts = text.splitn(4, '/').map(str::to_owned);
        Some(Self {
            template: parts.next()?,
            metadata: parts.next()?,
            generation: parts.next()?.parse().ok()?,
            image: parts.next()?,
        })
    }

    fn store(&self, workload: &mut Value) {
        let Self { template, metadata, generation, image } = self;
        workload["metadata"]["annotations"][TEMPLATE_WRITTEN] =
            format!("{template}/{metadata}/{generation}/{image}").into();
    }
}

fn garage_image(workload: &Value) -> Option<&str> {
    let mut containers = workload["spec"]["template"]["spec"]["containers"].as_array()?.iter();
    containers.find(|container| container["name"] == "garage")?["image"].as_str()
}

/// Garage's image as the operator wrote it, given the one that is `stored` in the workload. A policy may have replaced its registry
/// or its tag. An image of another version comes from another writer, and counts as it is.
pub(crate) fn written_image(workload: &ObjectMeta, stored: &str) -> String {
    let written = workload.annotations.as_ref().and_then(|all| Written::read(all.get(TEMPLATE_WRITTEN)?));
    let is_same_garage = |image: &String| {
        Version::of_image(stored).is_none_or(|version| Some(version) == Version::of_image(image))
    };
    written.map(|it| it.image).filter(is_same_garage).unwrap_or_else(|| stored.to_owned())
}

/// A workload that does not exist yet, as it is created.
pub(crate) fn created(mut workload: Object) -> Object {
    Written::of(&workload.value, 1).store(&mut workload.value);
    workload
}

/// Gives a DaemonSet or StatefulSet the wanted template, labels and annotations. Returns whether it has to be written.
pub(crate) fn update(workload: &mut Value, mut wanted: Value, problems: &mut Vec<Problem>) -> bool {
    let written = workload["metadata"]["annotations"][TEMPLATE_WRITTEN].as_str().and_then(Written::read);
    mark_edited_metadata(workload, &mut wanted, written.as_ref());
    let generation = workload["metadata"]["generation"].as_i64().unwrap_or_default();
    let was_written_for = |generation| written.as_ref() == Some(&Written::of(&wanted, generation));
    let has_template = has_template(workload, &wanted);
    let is_admitted = !has_template && generation > 0 && was_written_for(generation);
    let lost = lost_field(workload, &wanted).filter(|_| is_admitted);
    let maps = ["labels", "annotations"];
    // Once the operator has written them, a policy may overwrite the values that are not its own.
    let was_written = written.as_ref().is_some_and(|it| was_written_for(it.generation));
    let has_metadata = maps.iter().all(|map| {
        wanted["metadata"][map].as_object().into_iter().flatten().all(|(key, value)| {
            let stored = workload["metadata"][map].get(key);
            stored == Some(value) || stored.is_some() && was_written && !key.starts_with(PREFIX)
        })
    });
    if has_metadata && (has_template || is_admitted && lost.is_none()) {
        return false;
    }
    problems.extend(lost.map(|field| {
        let name = workload["metadata"]["name"].as_str().unwrap_or_default();
        let message = format!("an admission policy changes {field} of the workload {name}, which the operator relies on; exempt the workload from it");
        Problem::new(PoolsReason::ConfigurationInvalid, message)
    }));
    // If admission restores what is stored, the spec does not change and keeps its generation.
    let stays = has_template || is_admitted || was_written_for(generation + 1);
    let next = Written::of(&wanted, if stays { generation } else { generation + 1 });
    for map in maps {
        merge(workload, map, &wanted["metadata"][map]);
    }
    next.store(workload);
    for field in ["updateStrategy", "template"] {
        workload["spec"][field] = wanted["spec"][field].take();
    }
    true
}

/// A field that guards the members, and that the stored workload lacks.
fn lost_field(found: &Value, wanted: &Value) -> Option<String> {
    if found["spec"]["updateStrategy"]["type"] != "OnDelete" {
        return Some("updateStrategy".to_owned());
    }
    let version = |workload| garage_image(workload).and_then(Version::of_image);
    if version(wanted).is_some() && version(wanted) != version(found) {
        return Some("the tag of Garage's image".to_owned());
    }
    let (have, want) = (&found["spec"]["template"], &wanted["spec"]["template"]);
    let of_maps = [("metadata", "labels"), ("metadata", "annotations"), ("spec", "nodeSelector")]
        .into_iter()
        .find_map(|(part, map)| {
            let mut ours = want[part][map].as_object()?.iter().filter(|(key, _)| key.starts_with(PREFIX));
            ours.find(|(key, value)| have[part][map][key.as_str()] != **value)
                .map(|(key, _)| format!("{key} in the {map} of the Pod template"))
        });
    of_maps.or_else(|| {
        ["containers", "initContainers", "schedulingGates"].into_iter().find_map(|list| {
            let has = |name: &Value| {
                have["spec"][list].as_array().into_iter().flatten().any(|it| it["name"] == *name)
            };
            let lost = want["spec"][list].as_array()?.iter().find(|it| !has(&it["name"]))?;
            Some(format!("{} in the {list} of the Pod template", lost["name"].as_str()?))
        })
    })
}

/// Whether a workload has the wanted template. The comparison is by content, because garage-operator computes another
/// `pod-spec-hash` for the same Pod. A template that differs only in its hash stays, or its Pod would count as outdated.
fn has_template(found: &Value, wanted: &Value) -> bool {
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
fn mark_edited_metadata(found: &Value, wanted: &mut Value, written: Option<&Written>) {
    let next = users_metadata(wanted);
    let hash = if written.is_some_and(|it| it.metadata == next) || users_metadata(found) == next {
        found["spec"]["template"]["metadata"]["annotations"][POD_METADATA_HASH].clone()
    } else {
        next.into()
    };
    if !hash.is_null() {
        wanted["spec"]["template"]["metadata"]["annotations"][POD_METADATA_HASH] = hash;
    }
}

/// A digest of the labels and annotations in a workload's template, without those that the operator maintains.
fn users_metadata(workload: &Value) -> String {
    let metadata = &workload["spec"]["template"]["metadata"];
    let not_the_users = [
        ACTIVATION_LABEL,
        ACTIVATION_VALUE,
        CLOSED_TO_CLIENTS,
        CONFIG_HASH,
        POD_AFFINITY_HASH,
        POD_DEFAULTS,
        POD_EXTRAS_HASH,
        POD_METADATA_HASH,
        POD_SPEC_HASH,
        "kubectl.kubernetes.io/restartedAt",
    ];
    let mut both = json!([
        without(&metadata["labels"], &[label::PLACE]),
        without(&metadata["annotations"], &not_the_users)
    ]);
    both.sort_all_objects();
    h16(&both.to_string())
}

fn without(map: &Value, keys: &[&str]) -> Value {
    let mut map = map.as_object().cloned().unwrap_or_default();
    map.retain(|key, _| !keys.contains(&key.as_str()));
    Value::Object(map)
}
