//! The manifests of the site. Pure.

use holdfast_crds::names::annotation::node::MOVED_IN;
use holdfast_crds::names::{GROUP, h16, label, tag};
use holdfast_crds::text::manifest::to_yaml;
use serde_json::{Value, json};

use super::facts::Facts;
use super::members::Member;
use super::workload::filtered;

/// The name of the policy and of its binding. The digest keeps the pairs of a namespace and a name apart.
pub fn fence_name(Facts { namespace, name, .. }: &Facts) -> String {
    format!("garage-holdfast-moved-{name}-{:.8}", h16(&format!("{namespace}/{name}")))
}

/// A policy that refuses a Pod of the old StatefulSet while a GarageNode has its name or its metadata claim. Two Pods on one Node can
/// mount a claim, so nothing else would stop a tool that restores the replicas.
fn fence(facts: &Facts) -> [Value; 2] {
    let Facts { namespace, name: set, site, .. } = facts;
    let (api, name) = ("admissionregistration.k8s.io/v1", fence_name(facts));
    let metadata = json!({"name": name, "labels": {label::CLUSTER: site}});
    let (pattern, after) = (json!(format!("^{}-[0-9]+$", set.replace('.', "[.]"))), set.len() + 1);
    let has_name = format!(
        "params.metadata.name == {} + request.name.substring({after})",
        json!(format!("{site}-node-"))
    );
    let has_claim = "object.spec.?volumes.orValue([]).exists(volume, has(volume.persistentVolumeClaim) && \
                     volume.persistentVolumeClaim.claimName == params.spec.?storage.?metadata.?existingClaim.orValue(''))";
    // While the API server cannot read GarageNodes, it refuses every Pod that the selectors match.
    let labels = facts.set.as_ref().map(|it| filtered(&it["spec"]["selector"]["matchLabels"], |_| true));
    let policy = json!({
        "failurePolicy": "Fail",
        "paramKind": {"apiVersion": format!("{GROUP}/v1beta1"), "kind": "GarageNode"},
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "objectSelector": {"matchLabels": labels, "matchExpressions": [
                {"key": "statefulset.kubernetes.io/pod-name", "operator": "Exists"},
                {"key": label::CLUSTER, "operator": "DoesNotExist"},
            ]},
            "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        },
        "matchConditions": [{"name": "old-pod", "expression": format!("request.name.matches({pattern})")}],
        "validations": [{
            "expression": format!("!({has_name} || {has_claim})"),
            "message": format!("GarageCluster {site} has taken over the identity of this Pod, which must not run twice"),
        }],
    });
    let binding = json!({
        "policyName": name,
        "validationActions": ["Deny"],
        "paramRef": {"namespace": namespace, "selector": {}, "parameterNotFoundAction": "Allow"},
    });
    [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)]
        .map(|(kind, spec)| json!({"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}))
}

pub fn cluster(facts: &Facts, spec: &Value) -> Value {
    let metadata = json!({"name": facts.site, "namespace": facts.namespace});
    json!({"apiVersion": format!("{GROUP}/v1beta2"), "kind": "GarageCluster", "metadata": metadata, "spec": spec})
}

/// It has no `nodeId`, which Git would restore after a disk replacement. Another zone or capacity would move data.
fn garage_node(facts: &Facts, member: &Member<'_>) -> Option<Value> {
    let role = member.role()?;
    let annotations = json!({MOVED_IN: format!("{}/{}", role.id, member.claim_uid())});
    let [metadata, data] = member.claims.each_ref().map(|claim| json!({"existingClaim": claim}));
    let mut spec = json!({
        "clusterRef": {"name": facts.site}, "zone": role.zone, "capacity": role.capacity?.to_string(),
        "storage": {"metadata": metadata, "data": data},
    });
    let tags: Vec<&String> = role.tags.iter().filter(|it| !tag::is_reserved(it)).collect();
    if !tags.is_empty() {
        spec["tags"] = json!(tags);
    }
    Some(json!({
        "apiVersion": format!("{GROUP}/v1beta1"), "kind": "GarageNode",
        "metadata": {"name": member.node_name(), "namespace": facts.namespace, "annotations": annotations}, "spec": spec,
    }))
}

/// All documents, with the policy first. `None` while the role of a member is not known.
pub fn site(facts: &Facts, spec: &Value, members: &[Member<'_>]) -> Option<String> {
    let nodes: Vec<Value> = members.iter().map(|it| garage_node(facts, it)).collect::<Option<_>>()?;
    let all = fence(facts).into_iter().chain([cluster(facts, spec)]).chain(nodes);
    Some(all.map(|it| to_yaml(&it)).collect::<Vec<_>>().join("---\n"))
}
