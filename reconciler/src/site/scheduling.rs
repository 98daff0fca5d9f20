//! Evaluates node affinity and tolerations as Kubernetes does.

use k8s_openapi::api::core::v1::{
    Affinity, Node, NodeSelectorRequirement, NodeSelectorTerm, Taint, Toleration,
};
use kube::ResourceExt as _;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// Reads a part of a Pod template, which holds values that were serialized from these types.
pub(crate) fn typed<T: DeserializeOwned>(value: Option<&Value>) -> Option<T> {
    T::deserialize(value?).ok()
}

/// Whether the required node affinity allows a Node.
pub(crate) fn allows(affinity: Option<&Affinity>, node: &Node) -> bool {
    let of_nodes = affinity.and_then(|affinity| affinity.node_affinity.as_ref());
    let required = of_nodes.and_then(|it| it.required_during_scheduling_ignored_during_execution.as_ref());
    required.is_none_or(|required| required.node_selector_terms.iter().any(|term| matches(term, node)))
}

/// Whether a toleration matches a taint.
pub(crate) fn bears(toleration: &Toleration, taint: &Taint) -> bool {
    let named = |of: &Option<String>| of.clone().filter(|text| !text.is_empty());
    let exists = toleration.operator.as_deref() == Some("Exists");
    named(&toleration.effect).is_none_or(|effect| effect == taint.effect)
        && named(&toleration.key).map_or(exists, |key| key == taint.key)
        && (exists || named(&toleration.value) == named(&taint.value))
}

/// As Kubernetes evaluates a term: an empty one matches no Node.
fn matches(term: &NodeSelectorTerm, node: &Node) -> bool {
    let labels = term.match_expressions.iter().flatten().map(|it| holds(it, node.labels().get(&it.key)));
    let name = |key: &str| node.metadata.name.as_ref().filter(|_| key == "metadata.name");
    let fields = term.match_fields.iter().flatten().map(|it| holds(it, name(&it.key)));
    labels.chain(fields).reduce(|one, other| one && other).unwrap_or(false)
}

fn holds(requirement: &NodeSelectorRequirement, value: Option<&String>) -> bool {
    let values = requirement.values.as_deref().unwrap_or_default();
    let numbers = || match values {
        [limit] => Some((value?.parse::<i64>().ok()?, limit.parse::<i64>().ok()?)),
        _ => None,
    };
    match requirement.operator.as_str() {
        "In" => value.is_some_and(|value| values.contains(value)),
        "NotIn" => !values.is_empty() && value.is_none_or(|value| !values.contains(value)),
        "Exists" => values.is_empty() && value.is_some(),
        "DoesNotExist" => values.is_empty() && value.is_none(),
        "Gt" => numbers().is_some_and(|(value, limit)| value > limit),
        "Lt" => numbers().is_some_and(|(value, limit)| value < limit),
        _ => false,
    }
}
