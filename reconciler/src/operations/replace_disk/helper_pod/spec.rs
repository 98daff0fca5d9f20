//! H49: what the Pods that work on a member's disks have in common. They fit wherever the member's own Pod does.

use holdfast_crds::storage::start::{CHECK_DISKS, TASK_FORMAT};
use holdfast_crds::text::argument::literal;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde_json::{Value, json};

use super::{DEADLINE_SECONDS, script};
use crate::backend::trial_pod::without_mesh;
use crate::operations::replace_disk::helper_pod::task::{COMMAND, Task};
use crate::site_requests::Error;

/// The name of the container.
pub const CONTAINER: &str = "disk";
/// The image for a site whose members do not run the operator's, or run one that is too old.
const FALLBACK: &str = "busybox:1.37";
const PROFILES: [&str; 3] = ["seccompProfile", "appArmorProfile", "seLinuxOptions"];

/// What a Pod is derived from.
#[derive(Debug, Clone, Default)]
pub struct Helper {
    /// The Pod template of the member.
    pub template: PodSpec,
    /// `--image`; empty for the default.
    pub image: String,
}

impl Helper {
    /// The operator's image, if it is to be used.
    fn own_image(&self) -> Option<&str> {
        let check = self.template.init_containers.iter().flatten().find(|it| it.name == CHECK_DISKS)?;
        let mut variables = check.env.iter().flatten();
        let runs_tasks = variables
            .any(|it| (it.name.as_str(), it.value.as_deref()) == (TASK_FORMAT.0, Some(TASK_FORMAT.1)));
        check.image.as_deref().filter(|_| runs_tasks && self.image.is_empty())
    }

    fn garage(&self) -> Value {
        json!(self.template.containers.iter().find(|container| container.name == "garage"))
    }

    /// A Pod spec without security settings, volumes or a task.
    fn base(&self) -> Value {
        let mut container = match self.own_image() {
            Some(image) => {
                json!({"name": CONTAINER, "image": image, "imagePullPolicy": "IfNotPresent", "args": []})
            }
            None => {
                json!({"name": CONTAINER, "image": if self.image.is_empty() { FALLBACK } else { &self.image }})
            }
        };
        container["terminationMessagePolicy"] = "FallbackToLogsOnError".into();
        // `claims` would name devices that only the member's Pod has.
        copy(&self.garage()["resources"], &mut container["resources"], &["requests", "limits"]);
        let mut spec = json!({"restartPolicy": "Never", "automountServiceAccountToken": false, "containers": [container]});
        copy(
            &json!(self.template),
            &mut spec,
            &["serviceAccountName", "imagePullSecrets", "priorityClassName"],
        );
        spec
    }

    /// A Pod spec that runs as Garage does, so it has the same access to the files.
    pub(crate) fn as_garage(&self) -> Value {
        let (mut spec, garage, template) = (self.base(), self.garage(), json!(self.template));
        copy(&template, &mut spec, &["securityContext"]);
        copy(&garage, &mut spec["containers"][0], &["securityContext"]);
        let setting =
            |key: &str| garage["securityContext"].get(key).or_else(|| template["securityContext"].get(key));
        // Garage's image sets no user, but the operator's does.
        if self.own_image().is_some()
            && setting("runAsUser").is_none()
            && setting("runAsNonRoot") != Some(&Value::Bool(true))
        {
            spec["containers"][0]["securityContext"]["runAsUser"] = 0.into();
        }
        spec
    }

    /// A Pod spec that runs as root, to prepare a new file system for Garage's user. Otherwise it is as confined as Garage.
    pub(crate) fn as_root(&self) -> Value {
        let (mut spec, of_garage) = (self.base(), self.garage()["securityContext"].take());
        let mut context = json!({"runAsUser": 0});
        copy(&json!(self.template.security_context), &mut context, &PROFILES);
        copy(&of_garage, &mut context, &PROFILES);
        copy(&of_garage, &mut context, &["privileged", "allowPrivilegeEscalation", "readOnlyRootFilesystem"]);
        if of_garage.get("capabilities").is_some() {
            context["capabilities"] = json!({"drop": ["ALL"], "add": ["CHOWN", "DAC_OVERRIDE", "FOWNER"]});
        }
        spec["containers"][0]["securityContext"] = context;
        spec
    }
}

/// Copies those of the fields that are set.
pub(crate) fn copy(from: &Value, to: &mut Value, fields: &[&str]) {
    for (field, value) in fields.iter().filter_map(|field| Some((field, from.get(field)?))) {
        to[field] = value.clone();
    }
}

/// Gives the Pod its task, in the form that its image understands.
pub fn assign(spec: &mut Value, task: &Task) {
    let container = &mut spec["containers"][0];
    let (field, words) = if container["args"].is_array() {
        ("args", vec![COMMAND.to_owned(), json!(task).to_string()])
    } else {
        ("command", script::command(task, "/dev/termination-log"))
    };
    container[field] = words.iter().map(|word| literal(word)).collect();
}

/// The Pod with this spec.
pub fn pod(name: &str, spec: &Value) -> Result<Pod, Error> {
    let mut metadata = without_mesh();
    metadata["name"] = name.into();
    // As text, it shares the deserializer of the Kubernetes client.
    serde_json::from_str(
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string(),
    )
    .map_err(|error| Error::failed(format!("Pod {name} cannot be built: {error}")))
}

/// The Job that `disk --job` prints. Its deadline covers scheduling and the image pull too.
pub fn job(namespace: &str, spec: &Value) -> Value {
    let mut spec = spec.clone();
    if let Some(container) = spec["containers"][0].as_object_mut() {
        container.retain(|_, value| !value.is_null());
    }
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"generateName": "garage-disk-", "namespace": namespace},
        "spec": {
            "backoffLimit": 0,
            "activeDeadlineSeconds": DEADLINE_SECONDS,
            "ttlSecondsAfterFinished": 86400,
            "template": {"metadata": without_mesh(), "spec": spec},
        },
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// For a member of this release with these further fields in its Pod spec.
    fn helper(image: &str, fields: &Value) -> Helper {
        let check = json!({"name": CHECK_DISKS, "image": "operator:1", "env": [{"name": TASK_FORMAT.0, "value": TASK_FORMAT.1}]});
        let mut template = json!({"initContainers": [check], "containers": [{"name": "garage"}]});
        template.as_object_mut().unwrap().extend(fields.as_object().cloned().unwrap_or_default());
        Helper { template: serde_json::from_value(template).unwrap(), image: image.to_owned() }
    }

    #[test]
    fn the_operators_image_runs_the_task_unless_another_is_named_or_the_members_lack_it() {
        let older = json!({"initContainers": [{"name": CHECK_DISKS, "image": "operator:0"}]});
        for (helper, image, field, first) in [
            (helper("", &json!({})), "operator:1", "args", COMMAND),
            (helper("mine:1", &json!({})), "mine:1", "command", "sh"),
            (helper("", &older), FALLBACK, "command", "sh"),
            (helper("", &json!({"initContainers": null})), FALLBACK, "command", "sh"),
        ] {
            let mut spec = helper.as_garage();
            assign(&mut spec, &Task::Nothing);
            let container = &spec["containers"][0];
            assert_eq!((&container["image"], &container[field][0]), (&json!(image), &json!(first)));
            assert_eq!(
                container["securityContext"]["runAsUser"] == 0,
                field == "args",
                "as Garage, which is root"
            );
        }
    }

    #[test]
    fn a_pod_takes_the_settings_of_its_member_and_no_sidecar_of_a_mesh() {
        let context = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        let resources = json!({"limits": {"memory": "1Gi"}});
        let fields = json!({
            "serviceAccountName": "garage", "imagePullSecrets": [{"name": "registry"}],
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{"name": "proxy"}, {"name": "garage", "resources": resources, "securityContext": context}],
        });
        let helper = helper("", &fields);
        let (same, root) = (helper.as_garage(), helper.as_root());
        for spec in [&same, &root] {
            assert_eq!(
                (&spec["serviceAccountName"], &spec["imagePullSecrets"]),
                (&fields["serviceAccountName"], &fields["imagePullSecrets"])
            );
            assert_eq!(spec["containers"][0]["resources"], resources);
        }
        assert_eq!(
            (&same["securityContext"], &same["containers"][0]["securityContext"]),
            (&fields["securityContext"], &context)
        );
        let expected = json!({"runAsUser": 0, "seccompProfile": {"type": "RuntimeDefault"}, "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"], "add": ["CHOWN", "DAC_OVERRIDE", "FOWNER"]}});
        assert_eq!(
            (&root["securityContext"], &root["containers"][0]["securityContext"]),
            (&Value::Null, &expected)
        );
        for metadata in
            [&json!(pod("a", &same).unwrap().metadata), &job("b", &same)["spec"]["template"]["metadata"]]
        {
            assert_eq!(metadata["labels"], json!({"sidecar.istio.io/inject": "false"}));
            assert_eq!(metadata["annotations"]["linkerd.io/inject"], "disabled");
        }
    }
}
