//! The manifests for the buckets and keys that Garage has. They adopt what exists, and deleting them deletes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use futures::{StreamExt as _, TryStreamExt as _};
use holdfast_crds::names::{GROUP, h16};
use holdfast_crds::text::manifest::to_yaml;
use serde_json::{Value, json};

use super::facts::Facts;
use super::garage::{AT_ONCE, Process};
use super::workload::filtered;
use crate::Failure;
use crate::cli::Target;
use crate::migrate::inventory::{items, text};
use crate::migrate::steps::{Tools, word, words};
use holdfast_terminal::code;

/// Garage cuts its lists at this length.
const MOST: usize = 10_000;

pub(crate) async fn print(facts: &Facts, target: &Target) -> Result<String, Failure> {
    let processes = facts.processes();
    let answers = |it: &&Process| facts.answers.get(&it.pod).is_some_and(Result::is_ok);
    let process = processes.iter().find(answers).ok_or_else(|| {
        Failure::with(code::ACT, "no Pod of this Garage answers; run this command without --print to see why")
    })?;
    let details = async |list: &str, one: &str| -> Result<Vec<Value>, String> {
        let all: Vec<Value> = process.call(target, list, &Value::Null).await?;
        if all.len() >= MOST {
            return Err(format!("{list} has {MOST} entries or more, which the operator does not manage"));
        }
        let asked = all.iter().map(async |it| {
            process.call(target, one, &json!({"id": it["id"], "showSecretKey": false})).await
        });
        futures::stream::iter(asked).buffered(AT_ONCE).try_collect().await
    };
    let failed = |why| Failure::error(format!("Garage in Pod {} could not be asked: {why}", process.pod));
    let buckets = details("ListBuckets", "GetBucketInfo").await.map_err(failed)?;
    let keys = details("ListKeys", "GetKeyInfo").await.map_err(failed)?;
    Ok(manifests(facts, &Tools::new(target), process, &buckets, &keys))
}

/// A name for an object that is like Garage's, and that no other has.
fn object_name(wanted: &str, id: &str, used: &mut BTreeSet<String>) -> String {
    let plain: String = wanted
        .chars()
        .map(|it| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { '-' })
        .take(50)
        .collect();
    let plain = plain.trim_matches('-');
    if !plain.is_empty() && used.insert(plain.to_owned()) {
        return plain.to_owned();
    }
    format!("{plain}-{:.8}", h16(id)).trim_start_matches('-').to_owned()
}

/// Pure. A key's secret is never printed: a comment has the command that copies it into a Secret.
pub(crate) fn manifests(
    facts: &Facts,
    tools: &Tools,
    process: &Process,
    buckets: &[Value],
    keys: &[Value],
) -> String {
    let object = |kind: &str, name: &str, mut spec: Value| {
        (spec["clusterRef"], spec["deletionPolicy"]) = (json!({"name": facts.site}), json!("Retain"));
        let metadata = json!({"name": name, "namespace": facts.namespace});
        to_yaml(
            &json!({"apiVersion": format!("{GROUP}/v1beta1"), "kind": kind, "metadata": metadata, "spec": spec}),
        )
    };
    let set = |map: &Value| Value::from(filtered(map, |key| !map[key].is_null() && map[key] != false));
    let (mut out, mut names, mut used) = (String::new(), BTreeMap::new(), BTreeSet::new());
    for bucket in buckets {
        let id = text(&bucket["id"]);
        let Some(alias) = bucket["globalAliases"][0].as_str() else {
            let _ = writeln!(
                out,
                "# Bucket {} has no global alias, and keeps working without an object.",
                word(id)
            );
            continue;
        };
        let mut spec = json!({"bucketId": id, "globalAlias": alias});
        for (key, value) in filtered(&bucket["quotas"], |key| !bucket["quotas"][key].is_null()) {
            spec["quotas"][key] = value;
        }
        if bucket["websiteAccess"] == true {
            let config = &bucket["websiteConfig"];
            spec["website"] = set(
                &json!({"enabled": true, "indexDocument": config["indexDocument"], "errorDocument": config["errorDocument"]}),
            );
        }
        let name = object_name(alias, id, &mut used);
        let _ = write!(out, "---\n{}", object("GarageBucket", &name, spec));
        names.insert(id, name);
    }
    used.clear();
    let kubectl = tools.kubectl_in(&facts.namespace);
    for key in keys {
        let id = text(&key["accessKeyId"]);
        let name = object_name(text(&key["name"]), id, &mut used);
        let (source, generated) = (format!("{name}-import"), format!("{name}-s3"));
        let permission = |bucket: &Value| {
            let mut entry = set(&bucket["permissions"]);
            entry.as_object().filter(|it| !it.is_empty())?;
            match names.get(text(&bucket["id"])) {
                Some(name) => entry["bucketRef"] = json!({"name": name}),
                None => entry["bucketId"] = bucket["id"].clone(),
            }
            Some(entry)
        };
        // An application may already have a Secret with the name of its key.
        let spec = json!({
            "name": key["name"], "importKey": {"secretRef": {"name": source}}, "secretTemplate": {"name": generated},
            "bucketPermissions": items(&key["buckets"]).filter_map(permission).collect::<Value>(),
        });
        let payload = json!({"id": id, "showSecretKey": true}).to_string();
        let read = ["exec", process.pod.as_str(), "-c", process.container.as_str(), "--", "/garage"]
            .into_iter()
            .chain(process.flags());
        let _ = write!(
            out,
            "---\n# First copy its credentials:\n#   {kubectl} {} | jq -r {} | {kubectl} create secret generic {source} --from-env-file=/dev/stdin\n{}",
            words(read.chain(["json-api", "GetKeyInfo", payload.as_str()])),
            word(r#""access-key-id=" + .accessKeyId, "secret-access-key=" + .secretAccessKey"#),
            object("GarageKey", &name, spec)
        );
    }
    out
}
