//! The Pods that work on the claims of a held member (H33, H46). Garage's image has no shell for that.

use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::plan::{METADATA, Mounted};
use crate::backend::disk::{self, New};
use crate::backend::swap::Swap;
use crate::helper_pod::{DEADLINE_SECONDS, name};

const MOUNT_PATH: &str = "/metadata";

/// Where the new volumes of a member may be (N157).
#[derive(Debug, PartialEq, Eq)]
pub enum Nodes<'a> {
    /// On this Node, even if they have to wait for it.
    Only(&'a str),
    /// On any but these.
    Except(Vec<&'a str>),
}

/// The Pod that `replace-claims` runs to remove `data_layout`.
pub fn pod(workload: &StatefulSet, claim: &str, image: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name(&workload.name_any()), "namespace": workload.namespace()},
        "spec": spec(workload, claim, New::Data, image),
    })
}

/// The Job that `disk --job` prints.
pub fn job(workload: &StatefulSet, claim: &str, new: New, image: &str) -> Value {
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"generateName": "garage-disk-", "namespace": workload.namespace()},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": DEADLINE_SECONDS,
            "ttlSecondsAfterFinished": 86400,
            "template": {"spec": spec(workload, claim, new, image)},
        },
    })
}

/// It runs as Garage does, so it has the same access to the files and passes the same policies and quotas. The anti-affinity
/// keeps it and Garage apart if the hold ends in the meantime.
pub fn spec(workload: &StatefulSet, claim: &str, new: New, image: &str) -> Value {
    let template = workload.spec.as_ref().and_then(|spec| spec.template.spec.clone()).unwrap_or_default();
    let garage =
        template.containers.iter().find(|container| container.name == "garage").cloned().unwrap_or_default();
    let cordon = json!({"key": "node.kubernetes.io/unschedulable", "operator": "Exists"});
    let tolerations: Vec<Value> =
        template.tolerations.iter().flatten().map(|one| json!(one)).chain([cordon]).collect();
    let member = json!({
        "topologyKey": "kubernetes.io/hostname",
        "labelSelector": {"matchLabels": {label::NODE: workload.name_any()}},
    });
    let mut spec = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "tolerations": tolerations,
        "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [member]}},
        "volumes": [{"name": "metadata", "persistentVolumeClaim": {"claimName": claim}}],
    });
    let mut container = json!({
        "name": "disk",
        "image": image,
        "command": ["sh", "-c", disk::on_metadata(new, MOUNT_PATH)],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "metadata", "mountPath": MOUNT_PATH}],
    });
    copy(&json!(garage), &mut container, &["securityContext", "resources"]);
    copy(
        &json!(template),
        &mut spec,
        &["securityContext", "serviceAccountName", "imagePullSecrets", "nodeSelector"],
    );
    copy(&json!(template.affinity), &mut spec["affinity"], &["nodeAffinity"]);
    spec["containers"] = json!([container]);
    spec
}

/// The spec of the Pod that checks that the new claims are empty. It is their first consumer, so its Node decides where their volumes
/// are. It therefore has Garage's scheduling rules, and mounts the claims that stay as well.
pub fn check(
    workload: &StatefulSet,
    mounted: &[Mounted],
    swap: &Swap<'_>,
    nodes: &Nodes<'_>,
    image: &str,
) -> Value {
    let template = json!(workload.spec.as_ref().map(|spec| &spec.template.spec));
    let mut spec = spec(workload, "", New::All, image);
    let scheduling = [
        "affinity",
        "tolerations",
        "topologySpreadConstraints",
        "priorityClassName",
        "schedulerName",
        "runtimeClassName",
    ];
    for field in scheduling {
        spec[field] = template[field].clone();
    }
    // A spread constraint does not count this Pod, which lacks a member's labels, and would let it join another member.
    for constraint in template["topologySpreadConstraints"].as_array().into_iter().flatten() {
        let term =
            json!({"topologyKey": constraint["topologyKey"], "labelSelector": constraint["labelSelector"]});
        let preferred =
            &mut spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"];
        push(preferred, json!({"weight": 100, "podAffinityTerm": term}));
    }
    let name =
        |operator: &str, node: &str| json!({"key": "metadata.name", "operator": operator, "values": [node]});
    let fields: Vec<Value> = match nodes {
        Nodes::Only(node) => vec![name("In", node)],
        Nodes::Except(occupied) => occupied.iter().map(|node| name("NotIn", node)).collect(),
    };
    for field in fields {
        let required =
            &mut spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let mut terms = required["nodeSelectorTerms"].as_array().cloned().unwrap_or_else(|| vec![json!({})]);
        for term in &mut terms {
            push(&mut term["matchFields"], field.clone());
        }
        required["nodeSelectorTerms"] = terms.into();
    }
    let path = |one: &Mounted| format!("/volumes/{}", one.volume);
    let new: Vec<String> = mounted.iter().filter(|one| swap.new.includes(&one.volume)).map(path).collect();
    spec["volumes"] = mounted
        .iter()
        .map(|one| json!({"name": one.volume, "persistentVolumeClaim": {"claimName": one.claim}}))
        .collect();
    let container = &mut spec["containers"][0];
    container["volumeMounts"] =
        mounted.iter().map(|one| json!({"name": one.volume, "mountPath": path(one)})).collect();
    let metadata =
        mounted.iter().find(|one| one.volume == METADATA && !swap.new.includes(METADATA)).map(path);
    container["command"] = json!(["sh", "-c", disk::require_unused(&new, metadata.as_deref())]);
    spec
}

fn push(list: &mut Value, item: Value) {
    match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    }
}

fn copy(from: &Value, to: &mut Value, fields: &[&str]) {
    for (field, value) in fields.iter().filter_map(|field| Some((field, from.get(field)?))) {
        to[field] = value.clone();
    }
}
