//! H33: the Pod that changes files on the metadata claim of a held member. Garage's image has no shell for that.

use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::backend::disk::{self, New};
use crate::helper_pod::{DEADLINE_SECONDS, name};

const MOUNT_PATH: &str = "/metadata";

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

fn copy(from: &Value, to: &mut Value, fields: &[&str]) {
    for (field, value) in fields.iter().filter_map(|field| Some((field, from.get(field)?))) {
        to[field] = value.clone();
    }
}
