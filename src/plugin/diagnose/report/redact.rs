//! Removes the fields of an object in which people put secrets. Where a field is free text, only known uses of it are kept.
//!
//! Removed values that are likely to be secrets are returned, so that they are also found where a message or a log quotes them.

use holdfast_crds::names::annotation::{cluster, node, volume, workload};
use holdfast_crds::names::{PREFIX, buckets};
use holdfast_crds::storage::start::CHECK_DISKS;
use holdfast_crds::storage::watch;
use holdfast_reconciler::site::render::engine::CHOOSE_ENGINE;
use holdfast_reconciler::site::render::pod::POSTPONE_LIFECYCLE;
use serde_json::{Map, Value};

use super::collect::text;
use super::logs::Filter;
use super::scrub::REDACTED;
use crate::cluster::OPERATOR;
use crate::diagnose::members::GARAGE;

/// The entry of a ConfigMap or a Secret that holds Garage's configuration.
pub(super) const CONFIG: &str = "garage.toml";
/// A removed value of this length counts as a secret whatever its name. Shorter ones are often words such as `disabled`.
const LONG: usize = 16;

/// The variables whose values are kept.
const VARIABLES: [&str; 8] = [
    "GARAGE_CONFIG_FILE",
    "GARAGE_LOG_TO_JOURNALD",
    "GARAGE_LOG_TO_SYSLOG",
    "HOLDFAST_IMAGE",
    "HOLDFAST_LOG",
    "HOLDFAST_NAMESPACES",
    "RUST_LOG",
    "TZ",
];
/// The annotations of other programs whose values are kept, by the start of their keys.
const ANNOTATIONS: [&str; 12] = [
    "argocd.argoproj.io/sync-options",
    "cert-manager.io/inject-ca-from",
    "deployment.kubernetes.io/revision",
    "helm.sh/resource-policy",
    "kubectl.kubernetes.io/restartedAt",
    "kustomize.toolkit.fluxcd.io/",
    "meta.helm.sh/",
    "pv.kubernetes.io/",
    "storageclass.kubernetes.io/is-default-class",
    "volume.beta.kubernetes.io/storage-",
    "volume.kubernetes.io/",
    "weave.works/kured-",
];
/// The fields whose values are all free text. Their keys are kept.
const FREE_TEXT: [&str; 10] = [
    "additionalData",
    "binaryData",
    "gmsaCredentialSpec",
    "headers",
    "httpHeaders",
    "meta",
    "mountOptions",
    "options",
    "parameters",
    "volumeAttributes",
];

/// Whether this project defines the container, and so knows its arguments and what it prints.
pub(super) fn is_own_container(name: &str) -> bool {
    [GARAGE, CHECK_DISKS, watch::CONTAINER, CHOOSE_ENGINE, POSTPONE_LIFECYCLE, OPERATOR].contains(&name)
}

/// Reduces the termination messages of a Pod, which may be the end of a log.
pub(super) fn last_lines(pod: &mut Value, filter: &Filter) {
    for status in
        pod.pointer_mut("/status/containerStatuses").and_then(Value::as_array_mut).into_iter().flatten()
    {
        let container = text(status, "/name").to_owned();
        for state in ["/state/terminated/message", "/lastState/terminated/message"] {
            if let Some(Value::String(message)) = status.pointer_mut(state) {
                *message = filter.log(&container, message);
            }
        }
    }
}

/// Redacts an object, and drops its bulky parts.
pub(super) fn object(object: &mut Value, secrets: &mut Vec<String>) {
    let kind = text(object, "/kind").to_owned();
    let mut drop = |parent: &str, field: &str| {
        object.pointer_mut(parent).and_then(Value::as_object_mut).and_then(|it| it.shift_remove(field))
    };
    // The field managers of a GarageCluster decide whether Flux removes a request.
    if kind != "GarageCluster" {
        drop("/metadata", "managedFields");
    }
    match kind.as_str() {
        "Node" => _ = drop("/status", "images"),
        "CustomResourceDefinition" => {
            let versions = object.pointer_mut("/spec/versions").and_then(Value::as_array_mut);
            for version in versions.into_iter().flatten().filter_map(Value::as_object_mut) {
                version.shift_remove("schema");
            }
        }
        "ConfigMap" => {
            for (entry, value) in object.get_mut("data").and_then(Value::as_object_mut).into_iter().flatten()
            {
                let kept = value.as_str().filter(|_| entry == CONFIG).and_then(|toml| config(toml, secrets));
                *value = kept.unwrap_or_else(|| REDACTED.into());
            }
        }
        _ => {}
    }
    walk(object, secrets);
}

/// Garage's configuration as data, without its comments and secrets; `None` if it is not valid TOML.
pub(super) fn config(text: &str, secrets: &mut Vec<String>) -> Option<Value> {
    let mut settings: Value = toml::from_str(text).ok()?;
    walk(&mut settings, secrets);
    Some(settings)
}

/// The message of an Event, unless it quotes the command or the output of a user's probe or hook.
pub(super) fn event_message(event: &Value) -> &str {
    let quotes = ["Unhealthy", "ProbeWarning", "FailedPostStartHook", "FailedPreStopHook"]
        .contains(&text(event, "/reason"));
    let container = text(event, "/involvedObject/fieldPath").split(['{', '}']).nth(1).unwrap_or_default();
    if quotes && !is_own_container(container) { REDACTED } else { text(event, "/message") }
}

fn walk(value: &mut Value, secrets: &mut Vec<String>) {
    let fields = match value {
        Value::Object(fields) => fields,
        Value::Array(items) => return items.iter_mut().for_each(|item| walk(item, secrets)),
        _ => return,
    };
    let name = fields.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
    for (field, inner) in fields {
        match field.as_str() {
            "annotations" | "podAnnotations" => match inner.as_object_mut() {
                Some(entries) => annotations(entries, secrets),
                None => remove(field, inner, secrets),
            },
            "env" => match inner.as_array_mut() {
                Some(variables) => variables.iter_mut().for_each(|it| variable(it, secrets)),
                None => remove(field, inner, secrets),
            },
            "command" | "args" => arguments(inner, is_own_container(&name), secrets),
            // The termination message of a container may be the end of its log.
            "state" | "lastState"
                if inner["terminated"]["message"].is_string() && !is_own_container(&name) =>
            {
                inner["terminated"]["message"] = REDACTED.into();
            }
            // A value of another form may be the secret key, in the wrong field.
            "accessKeyId" if inner.as_str().is_some_and(|id| !id.is_empty() && !is_key_id(id)) => {
                remove("secret", inner, secrets);
            }
            _ if FREE_TEXT.contains(&field.as_str()) => remove(field, inner, secrets),
            _ if names_a_secret(field) && (inner.is_string() || inner.is_number()) => {
                remove(field, inner, secrets);
            }
            _ => walk(inner, secrets),
        }
    }
}

/// Whether a text has the form of the access key IDs that Garage generates.
pub(super) fn is_key_id(text: &str) -> bool {
    text.strip_prefix("GK")
        .is_some_and(|rest| rest.len() == 24 && rest.bytes().all(|it| it.is_ascii_hexdigit()))
}

/// Whether a field holds a secret itself, as `rpc_secret` does and `rpc_secret_file` does not.
fn names_a_secret(field: &str) -> bool {
    let field = field.to_ascii_lowercase().replace(['-', '_'], "");
    let endings =
        ["secret", "token", "password", "passphrase", "secretkey", "secretaccesskey", "apikey", "privatekey"];
    // The token of a proof is the user's name for it.
    field != "requesttoken" && endings.iter().any(|ending| field.ends_with(ending))
}

/// Whether a name that the user chose suggests a secret.
fn suggests_a_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["secret", "token", "pass", "key", "credential", "auth"].iter().any(|word| name.contains(word))
}

/// Replaces every scalar in a value. `name` is what the value is called.
fn remove(name: &str, value: &mut Value, secrets: &mut Vec<String>) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(field, inner)| remove(field, inner, secrets)),
        Value::Array(items) => items.iter_mut().for_each(|item| remove(name, item, secrets)),
        Value::Null | Value::Bool(_) => {}
        Value::String(_) | Value::Number(_) => {
            let old = std::mem::replace(value, REDACTED.into());
            let old = old.as_str().map_or_else(|| old.to_string(), str::to_owned);
            if old != REDACTED && (suggests_a_secret(name) || old.len() >= LONG && !old.contains(['/', ' ']))
            {
                secrets.push(old);
            }
        }
    }
}

fn variable(variable: &mut Value, secrets: &mut Vec<String>) {
    let name = text(variable, "/name").to_owned();
    if !variable.is_object() {
        remove("", variable, secrets);
    } else if let Some(value) = variable.get_mut("value").filter(|_| !VARIABLES.contains(&name.as_str())) {
        remove(&name, value, secrets);
    }
}

/// Removes the words of a user's command, and in any command the word after a flag that names a secret.
fn arguments(words: &mut Value, is_own: bool, secrets: &mut Vec<String>) {
    let Some(words) = words.as_array_mut() else { return remove("", words, secrets) };
    let mut flag = String::new();
    for word in words {
        let next = word.as_str().filter(|it| it.starts_with('-') && names_a_secret(it) && !it.contains('='));
        let next = next.unwrap_or_default().to_owned();
        if !flag.is_empty() {
            remove(&flag, word, secrets);
        } else if !is_own {
            *word = REDACTED.into();
        }
        flag = next;
    }
}

fn annotations(entries: &mut Map<String, Value>, secrets: &mut Vec<String>) {
    for (key, value) in entries.iter_mut().filter(|(key, _)| !is_kept_annotation(key)) {
        // A copy of a manifest, such as the last applied one, may have secrets that the object no longer has.
        match value.as_str().map(serde_json::from_str::<Value>) {
            Some(Ok(mut copy)) if copy.is_object() || copy.is_array() => {
                object(&mut copy, secrets);
                *value = REDACTED.into();
            }
            _ if suggests_a_secret(key) => remove(key, value, secrets),
            _ => *value = REDACTED.into(),
        }
    }
}

fn is_kept_annotation(key: &str) -> bool {
    if !key.starts_with(PREFIX) {
        return ANNOTATIONS.iter().any(|start| key.starts_with(start));
    }
    // Conversion carries parts of the spec in these, including its variables.
    let carried =
        [cluster::V1BETA2_NODE_LOCAL_POOLS, cluster::V1BETA2_GATEWAY_TIER, cluster::HOLDFAST_CARRIED];
    let of_buckets = [
        buckets::ACCEPT_DRIFT,
        buckets::RECREATE_MISSING,
        buckets::NEW_KEY,
        buckets::DESTROY_ON_DELETE,
        buckets::CLEANUP_UPLOADS,
        buckets::CLEANUP_OLDER_THAN,
    ];
    let known = [cluster::ALL, node::ALL, volume::ALL, workload::ALL, &of_buckets];
    !carried.contains(&key)
        && (known.iter().any(|keys| keys.contains(&key)) || key.starts_with(buckets::ADOPT))
}
