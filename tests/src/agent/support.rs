//! Checks a Pod before it starts. Every field is handled, irrelevant in the test environment, noted as not applied, or refused. No
//! field is ignored silently.

use k8s_openapi::api::core::v1::PodSpec;
use serde_json::Value;

/// Handled, or decided by others before the Pod came here.
const POD: &[&str] = &[
    "affinity",
    "automountServiceAccountToken",
    "containers",
    "enableServiceLinks",
    "hostAliases",
    "hostname",
    "imagePullSecrets",
    "initContainers",
    "nodeName",
    "nodeSelector",
    "preemptionPolicy",
    "priority",
    "priorityClassName",
    "readinessGates",
    "restartPolicy",
    "schedulerName",
    "schedulingGates",
    "securityContext",
    "serviceAccount",
    "serviceAccountName",
    "terminationGracePeriodSeconds",
    "tolerations",
    "topologySpreadConstraints",
    "volumes",
    "subdomain",
];
const CONTAINER: &[&str] = &[
    "args",
    "command",
    "env",
    "envFrom",
    "image",
    "imagePullPolicy",
    "lifecycle",
    "livenessProbe",
    "name",
    "ports",
    "readinessProbe",
    "securityContext",
    "startupProbe",
    "terminationMessagePath",
    "terminationMessagePolicy",
    "volumeMounts",
    "workingDir",
    "resizePolicy",
];
const VOLUMES: &[&str] = &[
    "configMap",
    "downwardAPI",
    "emptyDir",
    "hostPath",
    "name",
    "persistentVolumeClaim",
    "projected",
    "secret",
];
const PROJECTIONS: &[&str] = &["configMap", "downwardAPI", "secret", "serviceAccountToken"];
const MOUNT: &[&str] = &["mountPath", "name", "readOnly", "subPath"];
const HANDLERS: &[&str] = &["exec", "httpGet", "tcpSocket", "sleep"];
/// Handled, or without effect on what a process in a test environment can do.
const SECURITY: &[&str] = &[
    "allowPrivilegeEscalation",
    "capabilities",
    "fsGroup",
    "fsGroupChangePolicy",
    "readOnlyRootFilesystem",
    "runAsGroup",
    "runAsNonRoot",
    "runAsUser",
    "supplementalGroups",
];

/// The unsupported features that a Pod requests, as refusals and notes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Validation {
    /// The Pod must not start; one sentence each.
    pub refused: Vec<String>,
    /// The Pod starts without this; one sentence each.
    pub notes: Vec<String>,
}

/// Validates a Pod's spec.
pub(crate) fn validate(spec: &PodSpec) -> Validation {
    let mut validation = Validation::default();
    let Ok(value) = serde_json::to_value(spec) else {
        validation.refused.push("the spec cannot be read".to_owned());
        return validation;
    };
    for (key, value) in set_fields(&value) {
        match key.as_str() {
            known if POD.contains(&known) => {}
            "dnsPolicy" | "dnsConfig" => note_once(&mut validation, "a bed has no DNS"),
            "activeDeadlineSeconds" => {
                note_once(&mut validation, "activeDeadlineSeconds is not enforced here");
            }
            // Disabling the feature matches the behaviour of every Pod here.
            "hostNetwork" | "hostPID" | "hostIPC" | "shareProcessNamespace" | "setHostnameAsFQDN"
                if value == &Value::Bool(false) => {}
            "hostUsers" if value == &Value::Bool(true) => {}
            _ => validation.refuse(&format!("spec.{key}")),
        }
    }
    security(&mut validation, "spec.securityContext", &value["securityContext"]);
    for volume in list(&value["volumes"]) {
        let name = volume["name"].as_str().unwrap_or_default();
        for (key, _) in set_fields(volume) {
            if !VOLUMES.contains(&key.as_str()) {
                validation.refuse(&format!("volume {name}: {key}"));
            }
        }
        for source in list(&volume["projected"]["sources"]) {
            for (key, _) in set_fields(source) {
                if !PROJECTIONS.contains(&key.as_str()) {
                    validation.refuse(&format!("volume {name}: projected {key}"));
                }
            }
        }
        let downward = list(&volume["downwardAPI"]["items"]).iter().chain(
            list(&volume["projected"]["sources"])
                .iter()
                .flat_map(|source| list(&source["downwardAPI"]["items"])),
        );
        for item in downward {
            if item.get("resourceFieldRef").is_some() {
                validation.refuse(&format!("volume {name}: resourceFieldRef"));
            }
        }
        let medium = volume["emptyDir"]["medium"].as_str().unwrap_or_default();
        if !matches!(medium, "" | "Memory") {
            validation.refuse(&format!("volume {name}: emptyDir medium {medium}"));
        }
    }
    for (kind, is_init) in [("initContainers", true), ("containers", false)] {
        for container in list(&value[kind]) {
            validate_container(&mut validation, container, is_init);
        }
    }
    validation
}

fn validate_container(validation: &mut Validation, container: &Value, is_init: bool) {
    let name = container["name"].as_str().unwrap_or_default();
    for (key, value) in set_fields(container) {
        match key.as_str() {
            known if CONTAINER.contains(&known) => {}
            "resources" => {
                note_once(validation, "resources are counted by the scheduler and not enforced here");
            }
            "stdin" | "stdinOnce" | "tty" if value == &Value::Bool(false) => {}
            "lifecycle" | "livenessProbe" | "readinessProbe" | "startupProbe" if !is_init => {}
            _ => validation.refuse(&format!("container {name}: {key}")),
        }
    }
    security(validation, &format!("container {name}: securityContext"), &container["securityContext"]);
    for mount in list(&container["volumeMounts"]) {
        for (key, value) in set_fields(mount) {
            let fine = MOUNT.contains(&key.as_str())
                || (key == "mountPropagation" && value == "None")
                || (key == "recursiveReadOnly" && value == "Disabled");
            if !fine {
                validation.refuse(&format!("container {name}: volumeMount {}: {key}", mount["name"]));
            }
        }
    }
    for port in list(&container["ports"]) {
        if port.get("hostPort").is_some_and(|port| port != 0) {
            validation.refuse(&format!("container {name}: hostPort"));
        }
    }
    if container["lifecycle"].get("postStart").is_some() {
        validation.refuse(&format!("container {name}: lifecycle.postStart"));
    }
    let stop = &container["lifecycle"]["preStop"];
    if stop.get("tcpSocket").is_some() || container["lifecycle"].get("stopSignal").is_some() {
        validation.refuse(&format!("container {name}: this lifecycle"));
    }
    for kind in ["livenessProbe", "readinessProbe", "startupProbe"] {
        let probe = &container[kind];
        if probe.is_object() && !HANDLERS[..3].iter().any(|handler| probe.get(*handler).is_some()) {
            validation.refuse(&format!("container {name}: {kind} of this kind"));
        }
    }
    for var in list(&container["env"]) {
        for (key, _) in set_fields(&var["valueFrom"]) {
            if !["fieldRef", "secretKeyRef", "configMapKeyRef"].contains(&key.as_str()) {
                validation.refuse(&format!("container {name}: env {}: {key}", var["name"]));
            }
        }
    }
}

fn security(validation: &mut Validation, at: &str, context: &Value) {
    for (key, value) in set_fields(context) {
        match key.as_str() {
            known if SECURITY.contains(&known) => {}
            "privileged" if value == &Value::Bool(false) => {}
            "procMount" if value == "Default" => {}
            "supplementalGroupsPolicy" if value == "Merge" => {}
            "seccompProfile" | "appArmorProfile" | "seLinuxOptions" => {
                note_once(validation, &format!("{key} is not applied in a bed"));
            }
            _ => validation.refuse(&format!("{at}.{key}")),
        }
    }
}

impl Validation {
    fn refuse(&mut self, what: &str) {
        self.refused.push(format!("{what} is not supported by the bed's node agent"));
    }
}

fn note_once(validation: &mut Validation, note: &str) {
    if !validation.notes.iter().any(|known| known == note) {
        validation.notes.push(note.to_owned());
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or_default(Vec::as_slice)
}

/// The fields that are set. An empty list or object counts as unset.
fn set_fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten().filter(|(key, value)| {
        let empty = match value {
            Value::Null => true,
            Value::Array(items) => items.is_empty(),
            Value::Object(fields) => fields.is_empty() && *key != "emptyDir",
            _ => false,
        };
        !empty
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use super::*;
    use serde_json::json;

    fn validated(spec: Value) -> Validation {
        validate(&serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn what_an_ordinary_pod_has_is_handled() {
        let validation = validated(json!({
            "nodeName": "a", "restartPolicy": "Always", "hostNetwork": false,
            "volumes": [{"name": "e", "emptyDir": {}}, {"name": "h", "hostPath": {"path": "/x"}},
                {"name": "t", "projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}],
            "containers": [{"name": "c", "image": "i", "readinessProbe": {"httpGet": {"port": 1}},
                "volumeMounts": [{"name": "e", "mountPath": "/e", "readOnly": true}],
                "securityContext": {"runAsNonRoot": true, "capabilities": {"drop": ["ALL"]}}}],
        }));
        assert_eq!(validation, Validation::default());
    }

    #[rstest::rstest]
    #[case(json!({"containers": [], "volumes": [{"name": "v", "nfs": {"path": "/", "server": "s"}}]}), "volume v: nfs")]
    #[case(json!({"containers": [], "hostNetwork": true}), "spec.hostNetwork")]
    #[case(json!({"containers": [{"name": "c", "volumeMounts": [{"name": "v", "mountPath": "/v", "subPathExpr": "x"}]}]}),
        "container c: volumeMount \"v\": subPathExpr")]
    #[case(json!({"containers": [], "initContainers": [{"name": "c", "restartPolicy": "Always"}]}),
        "container c: restartPolicy")]
    #[case(json!({"containers": [{"name": "c", "livenessProbe": {"grpc": {"port": 1}}}]}),
        "container c: livenessProbe of this kind")]
    #[case(json!({"containers": [{"name": "c", "securityContext": {"privileged": true}}]}),
        "container c: securityContext.privileged")]
    #[case(json!({"containers": [{"name": "c", "env": [{"name": "E", "valueFrom":
        {"resourceFieldRef": {"resource": "limits.cpu"}}}]}]}), "container c: env \"E\": resourceFieldRef")]
    fn what_it_does_not_do_is_refused_by_name(#[case] spec: Value, #[case] what: &str) {
        assert_eq!(validated(spec).refused, [format!("{what} is not supported by the bed's node agent")]);
    }

    #[test]
    fn what_is_left_out_is_noted() {
        let validation = validated(json!({"containers": [{"name": "c",
            "resources": {"requests": {"cpu": "1"}}, "securityContext": {"seccompProfile": {"type": "RuntimeDefault"}}}]}));
        assert_eq!(validation.refused, Vec::<String>::new());
        assert_eq!(validation.notes.len(), 2);
    }
}
