//! The CronJob, the Jobs and the GarageKeys of a site's off-site copy (S1).

use std::collections::BTreeMap;

use holdfast_crds::names::annotation::workload::{COPY_GENERATION, COPY_PERMIT, COPY_SETTINGS};
use holdfast_crds::names::{ClusterId, h16, label};
use holdfast_crds::operations::off_site::{self, Acceptance, COMMAND, DESTINATION, SCHEDULE, Task, variable};
use holdfast_crds::resources::spec::OffSiteCopySpec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::text::argument::literal;
use serde_json::{Value, json};

use crate::act::{Kind, Object};
use crate::backend::trial_pod::without_mesh;
use crate::site::render::labels;

const IMAGE: &str = "rclone/rclone:1.73.3";
/// The init container that hands rclone's program over.
pub(super) const RCLONE: &str = "rclone";
/// The volume with the Secret of the GarageKey.
const KEY: &str = "key";
/// The next run continues an unfinished copy.
const DEADLINE: i64 = 23 * 3600;
const WEEK: i64 = 7 * 86_400;

/// The arguments of the container, for these words after `copy`.
pub fn escaped(words: Vec<String>) -> Vec<Value> {
    [COMMAND.to_owned()].into_iter().chain(words).map(|word| literal(&word).into()).collect()
}

/// The arguments of a run.
pub fn run_arguments(spec: &OffSiteCopySpec, accepted: Option<&Acceptance>) -> Vec<String> {
    let numbers = [
        ("max-change-percent", spec.max_change_percent),
        ("keep-days", spec.keep_days),
        ("sample-size", spec.sample_size),
        ("max-skipped-keys", spec.max_skipped_keys),
    ];
    let mut words = vec!["run".to_owned()];
    words.extend(numbers.into_iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value?))));
    for (bucket, own) in &spec.buckets {
        words.extend(own.max_change_percent.map(|percent| format!("--bucket-limit={bucket}={percent}")));
        words.extend((own.skip == Some(true)).then(|| format!("--skip={bucket}")));
    }
    if let Some(accepted) = accepted {
        words.extend(accepted.buckets.iter().map(|bucket| format!("--accept={bucket}")));
        // Clients continue to write between the refusal and this run.
        words.push(format!("--accept-at-most={}", accepted.replaced + accepted.replaced / 10));
        words.extend(accepted.takes_over.then(|| "--take-over".to_owned()));
    }
    words
}

fn metadata(id: &ClusterId, name: &str) -> Value {
    let mut all = labels::cluster(id);
    all.extend(
        [(label::APP_COMPONENT, "off-site-copy"), (label::OFF_SITE_COPY, &id.name)]
            .map(|(key, value)| (key.to_owned(), value.into())),
    );
    json!({"name": name, "namespace": id.namespace, "labels": all, "ownerReferences": labels::owner(id)})
}

/// A key for all buckets, whose Secret has the same name. That of a restore has the name of its Job, and may write.
pub(super) fn key(id: &ClusterId, name: &str, may_write: bool) -> Object {
    let spec = json!({"clusterRef": {"name": id.name}, "allBuckets": {"read": true, "write": may_write}});
    Object::new(Kind::GarageKey, json!({"metadata": metadata(id, name), "spec": spec}))
}

fn pod(
    cluster: &GarageCluster,
    id: &ClusterId,
    spec: &OffSiteCopySpec,
    own_image: &str,
    unnamed: &[&str],
) -> Value {
    let given = json!(spec);
    let or = |field: &str, default: Value| given.get(field).cloned().unwrap_or(default);
    let resources =
        or("resources", json!({"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "1Gi"}}));
    let confined = json!({"allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]}});
    let permit = json!({"path": "permit", "fieldRef": {"fieldPath": format!("metadata.annotations['{COPY_PERMIT}']")}});
    let mut volumes = vec![
        ("/programs", json!({"name": "programs", "emptyDir": {}})),
        // The program says what is missing.
        (
            "/secrets",
            json!({"name": "secrets", "secret": {"secretName": spec.secret_name, "optional": true}}),
        ),
        ("/key", json!({"name": KEY, "secret": {"secretName": off_site::name(&id.name)}})),
        ("/pod", json!({"name": "pod", "downwardAPI": {"items": [permit]}})),
        ("/private", json!({"name": "private", "emptyDir": {"medium": "Memory"}})),
        ("/tmp", json!({"name": "lists", "emptyDir": {}})),
    ];
    volumes.extend(spec.claim_name.iter().map(|name| {
        (DESTINATION, json!({"name": "destination", "persistentVolumeClaim": {"claimName": name}}))
    }));
    let mounts: Vec<Value> =
        volumes.iter().map(|(path, it)| json!({"name": it["name"], "mountPath": path})).collect();
    let limit = resources["limits"]["memory"].as_str().and_then(holdfast_crds::text::units::amount);
    let own = [
        (variable::RCLONE, "/programs/rclone".to_owned()),
        (variable::CONFIG, "/secrets/rclone.conf".to_owned()),
        (variable::SITE, format!("{}/{}", id.namespace, id.name)),
        (variable::KEY, "/key".to_owned()),
        (variable::PERMIT, "/pod/permit".to_owned()),
        (variable::REPORT, "/dev/termination-log".to_owned()),
        (variable::PRIVATE, "/private".to_owned()),
    ];
    // `amount` counts billionths. The other half is for the lists of keys.
    let own = own.into_iter().chain(limit.map(|it| ("GOMEMLIMIT", (it / 2_000_000_000).to_string())));
    let own = own.chain((!unnamed.is_empty()).then(|| (variable::UNNAMED, literal(&unnamed.join(",")))));
    let own = own.filter(|(name, _)| spec.env.iter().all(|it| it.name != *name));
    let env: Vec<Value> = own
        .map(|(name, value)| json!({"name": name, "value": value}))
        .chain(spec.env.iter().map(|it| json!(it)))
        .collect();
    let user = json!({"runAsNonRoot": true, "runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532, "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"}});
    let mut metadata = without_mesh();
    let own_labels = BTreeMap::from([(label::OFF_SITE_COPY.to_owned(), id.name.clone())]);
    for (key, value) in spec.pod_labels.iter().filter(|(key, _)| !labels::is_reserved(key)).chain(&own_labels)
    {
        metadata["labels"][key] = json!(value);
    }
    for (key, value) in spec.pod_annotations.iter().filter(|(key, _)| *key != COPY_PERMIT) {
        metadata["annotations"][key] = json!(value);
    }
    // A volume may be attached to only one Node.
    let beside =
        json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": own_labels}});
    let affinity = spec.claim_name.as_ref().map(|_| json!({"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "podAffinityTerm": beside}]}}));
    json!({
        "metadata": metadata,
        "spec": {
            "affinity": affinity,
            "initContainers": [{
                "name": RCLONE, "image": spec.image.as_deref().unwrap_or(IMAGE), "imagePullPolicy": "IfNotPresent",
                "command": ["sh", "-c", "cp \"$(command -v rclone)\" /programs/rclone"], "terminationMessagePolicy": "FallbackToLogsOnError",
                "resources": resources, "securityContext": confined, "volumeMounts": mounts[..1],
            }],
            "containers": [{
                "name": COMMAND, "image": own_image, "imagePullPolicy": "IfNotPresent", "args": escaped(run_arguments(spec, None)),
                "env": env, "terminationMessagePolicy": "FallbackToLogsOnError",
                "resources": resources, "securityContext": confined, "volumeMounts": mounts,
            }],
            "volumes": volumes.into_iter().map(|(_, it)| it).collect::<Vec<_>>(),
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "automountServiceAccountToken": false,
            // A Service named rclone would set variables that rclone reads.
            "enableServiceLinks": false,
            "securityContext": or("securityContext", user),
            "serviceAccountName": spec.service_account_name.as_deref().unwrap_or("default"),
            "imagePullSecrets": cluster.spec.image_pull_secrets,
            "nodeSelector": spec.node_selector,
            "tolerations": spec.tolerations,
        },
    })
}

/// The CronJob. It and its Jobs have a digest of the Pod's settings as an annotation. `unnamed` are the IDs of the buckets without a
/// global alias.
pub(super) fn cron_job(
    cluster: &GarageCluster,
    id: &ClusterId,
    spec: &OffSiteCopySpec,
    own_image: &str,
    unnamed: &[&str],
) -> Object {
    let pod = pod(cluster, id, spec, own_image, unnamed);
    let settings = json!({COPY_SETTINGS: h16(&pod.to_string())});
    let written =
        |text: &Option<String>| text.as_deref().map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned);
    let rules = json!([
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
        // This exit code needs an administrator, so it is not retried.
        {"action": "FailJob", "onExitCodes": {"containerName": COMMAND, "operator": "In", "values": [3]}},
    ]);
    let mut body = json!({
        "metadata": metadata(id, &off_site::name(&id.name)),
        "spec": {
            "schedule": written(&spec.schedule).unwrap_or_else(|| SCHEDULE.to_owned()),
            "timeZone": written(&spec.time_zone).unwrap_or_else(|| "Etc/UTC".to_owned()),
            "suspend": spec.suspend == Some(true),
            "concurrencyPolicy": "Forbid",
            "failedJobsHistoryLimit": 3,
            "jobTemplate": {
                "metadata": {"labels": {label::OFF_SITE_COPY: id.name, label::COPY_TASK: Task::Copy.word()}, "annotations": settings},
                "spec": {"activeDeadlineSeconds": DEADLINE, "backoffLimit": 2, "podFailurePolicy": {"rules": rules}, "template": pod},
            },
        },
    });
    body["metadata"]["annotations"] = settings;
    body["metadata"]["annotations"][COPY_GENERATION] =
        cluster.metadata.generation.unwrap_or_default().to_string().into();
    Object::new(Kind::CronJob, body)
}

/// A Job with the Pod of a site's CronJob. `occasion` makes its name, so that a repetition creates no second one.
pub fn job(id: &ClusterId, cron_job: &Value, task: Task, occasion: &str, arguments: Vec<String>) -> Object {
    let mut job = cron_job["spec"]["jobTemplate"].clone();
    let name = format!(
        "{}-{}-{}",
        off_site::name(&id.name),
        task.word(),
        &h16(&format!("{} {occasion}", id.uid))[..8]
    );
    let metadata = &mut job["metadata"];
    (metadata["name"], metadata["namespace"]) = (json!(name), json!(id.namespace));
    metadata["labels"][label::COPY_TASK] = task.word().into();
    metadata["ownerReferences"] = json!([{"apiVersion": Kind::GarageCluster.api_version(), "kind": "GarageCluster", "name": id.name, "uid": id.uid}]);
    let spec = &mut job["spec"];
    spec["ttlSecondsAfterFinished"] = if task == Task::Query { 600 } else { WEEK }.into();
    match task {
        Task::Restore => spec["activeDeadlineSeconds"] = Value::Null,
        Task::Query => spec["backoffLimit"] = 0.into(),
        Task::Copy | Task::Rehearsal => {}
    }
    let pod = &mut spec["template"]["spec"];
    // A rehearsal has no access to the site, and nor has a query that does not need it.
    let needs_site = matches!(arguments.first().map(String::as_str), Some("run" | "restore"));
    pod["containers"][0]["args"] = escaped(arguments).into();
    for volume in pod["volumes"].as_array_mut().into_iter().flatten().filter(|it| it["name"] == KEY) {
        if task == Task::Restore {
            volume["secret"]["secretName"] = json!(name);
        } else if !needs_site {
            *volume = json!({"name": KEY, "emptyDir": {}});
        }
    }
    Object::new(Kind::Job, job)
}
