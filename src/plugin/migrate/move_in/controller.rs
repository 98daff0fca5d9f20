//! What differs between a StatefulSet and a Deployment. Pure.

use std::fmt;

use serde_json::{Value, json};

use super::facts::Facts;
use crate::cluster::Resource;
use crate::migrate::inventory::{items, label_of, name, text};
use crate::migrate::steps::word;

/// The label with which a Deployment tells its ReplicaSets apart. Their names end with its value.
const TEMPLATE_HASH: &str = "pod-template-hash";

/// The kind of the object that runs the old Pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Controller {
    #[default]
    StatefulSet,
    /// It runs one node, because all its Pods have the same claims.
    Deployment,
}

impl fmt::Display for Controller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.resource().1)
    }
}

impl Controller {
    pub(crate) const ALL: [Self; 2] = [Self::StatefulSet, Self::Deployment];

    pub(crate) const fn resource(self) -> Resource<'static> {
        match self {
            Self::StatefulSet => Resource("apps/v1", "StatefulSet", "statefulsets"),
            Self::Deployment => Resource("apps/v1", "Deployment", "deployments"),
        }
    }

    /// Its name for kubectl, which is also that of our flag.
    pub(crate) fn word(self) -> String {
        self.to_string().to_lowercase()
    }

    /// Whether a Pod belongs to the object with this name, and runs or may still run.
    pub(crate) fn owns(self, object: &str, pod: &Value) -> bool {
        let mut owners = items(&pod["metadata"]["ownerReferences"]);
        match self {
            Self::StatefulSet => owners.any(|it| it["kind"] == "StatefulSet" && it["name"] == object),
            Self::Deployment => {
                let set = label_of(pod, TEMPLATE_HASH).map(|hash| format!("{object}-{hash}"));
                // A Pod that a kubelet has evicted stays, beside the one that replaces it.
                !["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]))
                    && owners.any(|it| it["kind"] == "ReplicaSet" && it["name"].as_str() == set.as_deref())
            }
        }
    }

    /// For the policies: a label that each of its Pods has, a CEL expression that is true only for those, and one for the ordinal.
    pub(crate) fn pod_rules(self, object: &str) -> (&'static str, String, String) {
        let pattern = |suffix: &str| json!(format!("^{}-{suffix}$", object.replace('.', "[.]")));
        match self {
            Self::StatefulSet => (
                "statefulset.kubernetes.io/pod-name",
                format!("request.name.matches({})", pattern("[0-9]+")),
                format!("request.name.substring({})", object.len() + 1),
            ),
            Self::Deployment => (
                TEMPLATE_HASH,
                format!(
                    "has(object.metadata.ownerReferences) && object.metadata.ownerReferences.exists(it, it.kind == 'ReplicaSet' && \
                     it.name.matches({}))",
                    pattern("[a-z0-9]+")
                ),
                "'0'".to_owned(),
            ),
        }
    }
}

/// Whether an old Pod has the template that `object` has now.
pub(crate) fn is_current(facts: &Facts, object: &Value, pod: &Value) -> bool {
    match facts.kind {
        Controller::StatefulSet => {
            pod["metadata"]["labels"]["controller-revision-hash"] == object["status"]["updateRevision"]
        }
        Controller::Deployment => label_of(pod, TEMPLATE_HASH)
            .and_then(|hash| facts.get("ReplicaSet", &format!("{}-{hash}", name(object))))
            .is_some_and(|set| set["spec"]["template"]["spec"] == object["spec"]["template"]["spec"]),
    }
}

/// The command that keeps a Deployment from starting a Pod beside another, if it would. It restarts nothing.
pub(crate) fn stop_overlap(facts: &Facts, object: &Value, kubectl: &str) -> Option<String> {
    (facts.kind == Controller::Deployment && object["spec"]["strategy"]["type"] != "Recreate").then(|| {
        let patch = json!({"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}});
        format!(
            "{kubectl} patch deployment {} --type=merge -p {}",
            word(&facts.name),
            word(&patch.to_string())
        )
    })
}
