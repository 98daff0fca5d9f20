//! Validates user-defined containers and volumes in Garage's Pod (N42). The reserved names match those of garage-operator.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, Volume};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::ids::Quoted;
use crate::resources::spec::PodFields;

/// Containers of the operators.
const CONTAINERS: [&str; 3] = ["garage", "postpone-lifecycle", "purge-cluster-layout"];
/// Volumes of the operators, beside `data-0`, `verify-metadata` and their like.
const VOLUMES: [&str; 6] = ["admin-token", "config", "data", "metadata", "metrics-token", "rpc-secret"];

/// Returns the first problem that keeps them from running beside Garage, with its location in the template.
pub fn check(pod: &PodFields) -> Result<(), String> {
    let mut volumes = BTreeSet::new();
    for (index, written) in pod.extra_volumes.iter().enumerate() {
        let name = typed::<Volume>(written).map_err(|why| format!("extraVolumes[{index}] {why}"))?.name;
        let of_ours = name.strip_prefix("data-").is_some_and(|rest| rest.bytes().all(|b| b.is_ascii_digit()));
        if of_ours || name.starts_with("verify-") || VOLUMES.contains(&name.as_str()) {
            return Err(format!(
                "extraVolumes[{index}] has the name {}, which is reserved for a Garage volume; rename it",
                Quoted(&name)
            ));
        }
        volumes.insert(name);
    }
    let mut names = BTreeSet::new();
    let lists = [("initContainers", &pod.init_containers), ("extraContainers", &pod.extra_containers)];
    for (list, containers) in lists {
        for (index, written) in containers.iter().enumerate() {
            let container = typed::<Container>(written).map_err(|why| format!("{list}[{index}] {why}"))?;
            let name = &container.name;
            if CONTAINERS.contains(&name.as_str()) || name.starts_with("garage-operator-") {
                return Err(format!(
                    "{list}[{index}] has the name {}, which is reserved; rename it",
                    Quoted(name)
                ));
            }
            let mounts = container.volume_mounts.iter().flatten();
            // Garage's own disks hold the node's key, and no second writer may be there.
            if let Some(mount) = mounts.into_iter().find(|mount| !volumes.contains(&mount.name)) {
                return Err(format!(
                    "{list}[{index}] mounts {}, which extraVolumes does not declare; only Garage may mount Garage's volumes",
                    Quoted(&mount.name)
                ));
            }
            if !names.insert(container.name.clone()) {
                return Err(format!(
                    "{list}[{index}] has the name {}, which another container uses; rename it",
                    Quoted(name)
                ));
            }
        }
    }
    Ok(())
}

/// The CRDs keep whatever is written there, so a misspelled field would be dropped by the API server without a word.
fn typed<T: DeserializeOwned + Serialize>(written: &Value) -> Result<T, String> {
    let read: T =
        serde_json::from_value(written.clone()).map_err(|error| format!("cannot be read: {error}"))?;
    let known = serde_json::to_value(&read).unwrap_or_default();
    match unknown(written, &known) {
        Some(field) => Err(format!("has the field {}, which Kubernetes does not know", Quoted(&field))),
        None => Ok(read),
    }
}

/// The first field that is not in what was understood.
fn unknown(written: &Value, known: &Value) -> Option<String> {
    match (written, known) {
        (Value::Object(written), Value::Object(known)) => {
            written.iter().find_map(|(name, value)| match known.get(name) {
                Some(known) => unknown(value, known).map(|below| format!("{name}.{below}")),
                None => (!value.is_null()).then(|| name.clone()),
            })
        }
        (Value::Array(written), Value::Array(known)) => {
            written.iter().zip(known).find_map(|(written, known)| unknown(written, known))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;

    fn check_pod(pod: Value) -> Result<(), String> {
        check(&serde_json::from_value(pod).unwrap())
    }

    #[test]
    fn containers_and_volumes_of_ones_own_are_accepted_as_kubernetes_has_them() {
        let pod = json!({
            "initContainers": [{"name": "unlock", "image": "a", "restartPolicy": "Always", "securityContext": {"privileged": true},
                                "volumeMounts": [{"name": "keys", "mountPath": "/keys"}]}],
            "extraContainers": [{"name": "ddns", "image": "b", "env": [{"name": "A", "value": ""}], "resources": {"limits": {"cpu": 1}}}],
            "extraVolumes": [{"name": "keys", "secret": {"secretName": "keys"}}, {"name": "data-x", "emptyDir": {}}],
        });
        assert_eq!(check_pod(pod), Ok(()));
        assert_eq!(check_pod(json!({})), Ok(()));
    }

    #[test]
    fn what_would_touch_garage_or_do_nothing_is_refused_by_its_place() {
        let container = |more: Value| {
            let mut all = json!({"name": "x", "image": "a"});
            all.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            all
        };
        for (pod, words) in [
            (
                json!({"extraContainers": [container(json!({"name": "garage"}))]}),
                "extraContainers[0] has the name \"garage\"",
            ),
            (
                json!({"initContainers": [container(json!({"volumeMounts": [{"name": "metadata", "mountPath": "/m"}]}))]}),
                "mounts \"metadata\"",
            ),
            (
                json!({"extraVolumes": [{"name": "data-0", "emptyDir": {}}]}),
                "extraVolumes[0] has the name \"data-0\"",
            ),
            (
                json!({"extraContainers": [container(json!({"volumeMount": []}))]}),
                "the field \"volumeMount\"",
            ),
            (
                json!({"extraContainers": [container(json!({"ports": [{"containerPort": "x"}]}))]}),
                "extraContainers[0] cannot be read",
            ),
            (
                json!({"initContainers": [container(json!({}))], "extraContainers": [container(json!({}))]}),
                "which another container uses",
            ),
        ] {
            let error = check_pod(pod).unwrap_err();
            assert!(error.contains(words), "{words}: {error}");
        }
    }
}
