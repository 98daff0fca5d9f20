//! The manifests of the site. Pure.

use holdfast_crds::names::annotation::node::MOVED_IN;
use holdfast_crds::names::{GROUP, tag};
use holdfast_crds::text::manifest::to_yaml;
use serde_json::{Value, json};

use super::facts::Facts;
use super::members::Member;

pub(crate) fn cluster(facts: &Facts, spec: &Value) -> Value {
    let metadata = json!({"name": facts.site, "namespace": facts.namespace});
    json!({"apiVersion": format!("{GROUP}/v1beta2"), "kind": "GarageCluster", "metadata": metadata, "spec": spec})
}

/// It has no `nodeId`, which Git would restore after a disk replacement. Another zone or capacity would move data.
fn garage_node(facts: &Facts, member: &Member<'_>) -> Option<Value> {
    let role = member.role()?;
    let annotations = json!({MOVED_IN: format!("{}/{}", role.id, member.claim_uid())});
    let mut spec = json!({
        "clusterRef": {"name": facts.site}, "zone": role.zone, "capacity": role.capacity?.to_string(),
        "storage": member.storage(),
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

/// What goes into Git. `None` while the role of a member is not known.
pub(crate) fn site(facts: &Facts, spec: &Value, members: &[Member<'_>]) -> Option<String> {
    let nodes: Vec<Value> = members.iter().map(|it| garage_node(facts, it)).collect::<Option<_>>()?;
    Some(documents([cluster(facts, spec)].into_iter().chain(nodes)))
}

pub(crate) fn documents(objects: impl Iterator<Item = Value>) -> String {
    objects.map(|it| to_yaml(&it)).collect::<Vec<_>>().join("---\n")
}
