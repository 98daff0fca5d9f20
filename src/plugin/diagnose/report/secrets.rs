//! Reads the Secrets that a report's objects refer to. Their values are only searched for, and never written.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use futures::StreamExt as _;
use holdfast_crds::names::GROUP;
use serde_json::Value;

use super::collect::{CONCURRENCY, text};
use crate::cluster::{Cluster, Resource};

const SECRETS: Resource = Resource("v1", "Secret", "secrets");

/// For the namespace and name of each Secret, the entries that are secret. An empty name stands for all of them.
type References<'v> = BTreeMap<(&'v str, &'v str), BTreeSet<&'v str>>;

/// Returns the values, and a line for each Secret that could not be read. One that does not exist has no value to leak.
pub(super) async fn read<'v>(
    api: &Cluster,
    objects: impl Iterator<Item = &'v Value>,
) -> (Vec<String>, Vec<String>) {
    let mut references = References::new();
    for object in objects {
        let namespace = text(object, "/metadata/namespace");
        if object["kind"] == "GarageKey" {
            of_key(object, namespace, &mut references);
        } else if object["kind"] == "Pod"
            || object["spec"]["template"].is_object()
            || text(object, "/apiVersion").starts_with(GROUP)
        {
            find(&object["spec"], namespace, &mut references);
        }
    }
    references.retain(|(_, name), _| !name.is_empty());
    let reads = futures::stream::iter(&references).map(|(&(namespace, name), entries)| async move {
        (namespace, name, entries, api.get_json(SECRETS, Some(namespace), name).await)
    });
    let (mut values, mut unread) = (Vec::new(), Vec::new());
    for (namespace, name, entries, answer) in reads.buffered(CONCURRENCY).collect::<Vec<_>>().await {
        match answer {
            Ok(secret) => values.extend(secret.iter().flat_map(|secret| decode(secret, entries))),
            Err(failure) => unread
                .push(format!("the search for the values of Secret {namespace}/{name}: {}", failure.what)),
        }
    }
    (values, unread)
}

/// The Secrets of a key also hold its endpoint, region and ID, which a report needs.
fn of_key<'v>(key: &'v Value, namespace: &'v str, references: &mut References<'v>) {
    let or = |pointer: &str, default| Some(text(key, pointer)).filter(|it| !it.is_empty()).unwrap_or(default);
    let generated = or("/spec/secretTemplate/name", text(key, "/metadata/name"));
    for (name, entry) in [
        (generated, "/spec/secretTemplate/secretAccessKeyKey"),
        (text(key, "/status/secretRef/name"), "/spec/secretTemplate/secretAccessKeyKey"),
        (text(key, "/spec/importKey/secretRef/name"), "/spec/importKey/secretAccessKeyKey"),
    ] {
        references.entry((namespace, name)).or_default().insert(or(entry, "secret-access-key"));
    }
}

/// Finds the references at any depth, in the forms of the CRDs and of a Pod.
fn find<'v>(value: &'v Value, namespace: &'v str, references: &mut References<'v>) {
    for (field, inner) in value.as_object().into_iter().flatten() {
        if field.ends_with("SecretRef") || ["secretRef", "secretKeyRef", "secret"].contains(&field.as_str()) {
            let name = inner.get("secretName").unwrap_or(&inner["name"]).as_str().unwrap_or_default();
            references.entry((namespace, name)).or_default().insert(text(inner, "/key"));
        }
        find(inner, namespace, references);
    }
    for item in value.as_array().into_iter().flatten() {
        find(item, namespace, references);
    }
}

fn decode(secret: &Value, entries: &BTreeSet<&str>) -> Vec<String> {
    let data = secret["data"].as_object().into_iter().flatten();
    let wanted = data.filter(|(entry, _)| entries.contains("") || entries.contains(entry.as_str()));
    let mut values = Vec::new();
    for (entry, encoded) in wanted.filter_map(|(entry, value)| Some((entry, value.as_str()?))) {
        values.push(encoded.to_owned());
        let Ok(bytes) = base64::engine::general_purpose::STANDARD.decode(encoded) else { continue };
        let value = String::from_utf8_lossy(&bytes);
        // Only the tokens in Garage's configuration are secret. Its other lines belong in the logs.
        if entry == super::redact::CONFIG {
            super::redact::config(&value, &mut values);
        } else {
            values.push(value.into_owned());
        }
    }
    values
}
