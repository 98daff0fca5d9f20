//! The admission policies that keep a Pod of the old StatefulSet or Deployment from running beside its member (N176). Pure.
//!
//! Two Pods on one Node can mount a claim, so nothing else would stop a tool that restores the replicas. The policies are not part
//! of the site's manifests, because a prune of those would remove them while the members still run.

use holdfast_crds::names::{GROUP, h16, label};
use serde_json::{Value, json};

use super::controller::Controller;
use super::facts::Facts;
use super::manifests::documents;
use super::workload::filtered;
use crate::migrate::inventory::{name, text};
use crate::migrate::steps::{Tools, words};

/// The names of the two policies, which their bindings share. The digest keeps the pairs of a namespace and a name apart.
pub(crate) fn names(Facts { namespace, kind, name, .. }: &Facts) -> [String; 2] {
    let digest = match kind {
        Controller::StatefulSet => h16(&format!("{namespace}/{name}")),
        Controller::Deployment => h16(&format!("{namespace}/{name}/{kind}")),
    };
    ["nodes", "pods"].map(|by| format!("garage-holdfast-moved-{name}-{digest:.8}-{by}"))
}

/// Whether both policies and both bindings exist.
pub(crate) fn is_complete(facts: &Facts) -> bool {
    facts.fence.len() == 4
}

/// The command that deletes those that exist.
pub(crate) fn delete(facts: &Facts, tools: &Tools) -> Option<String> {
    let title = |it: &Value| format!("{}/{}", text(&it["kind"]).to_lowercase(), name(it));
    let all: Vec<String> = facts.fence.iter().rev().map(title).collect();
    (!all.is_empty()).then(|| format!("{} delete {}", tools.kubectl(), words(all.iter().map(String::as_str))))
}

/// The first policy refuses an old Pod while its GarageNode exists, also between two Pods of that member. The second refuses it while
/// the member's Pod exists, which outlives a deleted GarageNode. Each knows a member by its name or by a claim.
///
/// `None` if neither their controller nor an earlier policy shows the labels of the old Pods.
pub(crate) fn manifests(facts: &Facts) -> Option<String> {
    let Facts { kind, name: old, site, .. } = facts;
    let earlier = facts.fence.iter().map(|it| &it["spec"]["matchConstraints"]["objectSelector"]);
    let selector =
        facts.object.iter().map(|it| &it["spec"]["selector"]).chain(earlier).find(|it| it.is_object())?;
    let [by_nodes, by_pods] = names(facts);
    let member = format!("{} + {}", json!(format!("{site}-node-")), kind.pod_rules(old).2);
    let uses = |pod: &str, volume: &str, test: &str| {
        format!(
            "{pod}.spec.?volumes.orValue([]).exists({volume}, has({volume}.persistentVolumeClaim) && {test})"
        )
    };
    let is_claim = |claim: &str| format!("old.persistentVolumeClaim.claimName == {claim}");
    // Without the CRD of its parameters, a policy refuses every Pod that it selects. It therefore ends with that CRD.
    let nodes = facts.inventory.crd("GarageNode").map(|crd| Rule {
        name: by_nodes,
        owner: Some(json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "name": name(crd), "uid": crd["metadata"]["uid"],
        })),
        kind: json!({"apiVersion": format!("{GROUP}/v1beta1"), "kind": "GarageNode"}),
        selector: json!({}),
        refuses: format!(
            "params.metadata.name == {member} || {}",
            uses("object", "old", &is_claim("params.spec.?storage.?metadata.?existingClaim.orValue('')"))
        ),
        message: format!("GarageCluster {site} has taken over the identity of this Pod, which must not run twice"),
    });
    // The API server always watches Pods. For another built-in kind, it can stop watching for good when a policy is deleted.
    let pods = Rule {
        name: by_pods,
        owner: None,
        kind: json!({"apiVersion": "v1", "kind": "Pod"}),
        selector: json!({
            "matchLabels": {label::CLUSTER: site}, "matchExpressions": [{"key": label::NODE, "operator": "Exists"}],
        }),
        refuses: format!(
            "params.metadata.labels[{}] == {member} || {}",
            json!(label::NODE),
            uses("object", "old", &uses("params", "new", &is_claim("new.persistentVolumeClaim.claimName")))
        ),
        message: format!(
            "a Pod of GarageCluster {site} still has the identity of this Pod, which must not run twice"
        ),
    };
    Some(documents(nodes.into_iter().chain([pods]).flat_map(|rule| rule.objects(facts, selector))))
}

/// One policy, which looks at each object of the namespace that has this kind and matches this selector.
struct Rule {
    name: String,
    owner: Option<Value>,
    kind: Value,
    selector: Value,
    /// A CEL expression over the old Pod, `object`, and that other object, `params`.
    refuses: String,
    message: String,
}

impl Rule {
    fn objects(&self, facts: &Facts, old_pods: &Value) -> [Value; 2] {
        let Facts { namespace, kind, name, site, .. } = facts;
        let (key, is_old_pod, _) = kind.pod_rules(name);
        // While the API server cannot read the parameters, it refuses every Pod that the selectors match.
        let labels = filtered(&old_pods["matchLabels"], |_| true);
        let policy = json!({
            "failurePolicy": "Fail",
            "paramKind": self.kind,
            "matchConstraints": {
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
                "objectSelector": {"matchLabels": labels, "matchExpressions": [
                    {"key": key, "operator": "Exists"},
                    {"key": label::CLUSTER, "operator": "DoesNotExist"},
                ]},
                "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
            },
            "matchConditions": [{"name": "old-pod", "expression": is_old_pod}],
            "validations": [{"expression": format!("!({})", self.refuses), "message": self.message}],
        });
        let binding = json!({
            "policyName": self.name,
            "validationActions": ["Deny"],
            "paramRef": {"namespace": namespace, "selector": self.selector, "parameterNotFoundAction": "Allow"},
        });
        let mut metadata = json!({"name": self.name, "labels": {label::CLUSTER: site}});
        if let Some(owner) = &self.owner {
            metadata["ownerReferences"] = json!([owner]);
        }
        [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)].map(|(kind, spec)| {
            json!({"apiVersion": "admissionregistration.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
        })
    }
}
