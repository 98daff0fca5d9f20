//! Evaluates the scheduling rules of a Pod as Kubernetes does.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::MemberName;
use k8s_openapi::api::core::v1::{
    Affinity, Node, NodeSelectorRequirement, NodeSelectorTerm, PodAffinityTerm, PodSpec, Taint, Toleration,
    TopologySpreadConstraint,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::observe::KubernetesView;
use crate::site::pods;

/// The parts of a Pod template that decide which Nodes can run it.
pub(crate) struct Rules {
    pub(crate) selector: BTreeMap<String, String>,
    pub(crate) affinity: Option<Affinity>,
    pub(crate) tolerations: Vec<Toleration>,
    pub(crate) spread: Vec<TopologySpreadConstraint>,
}

impl Rules {
    pub(crate) fn of(pod: &PodSpec) -> Self {
        Self {
            selector: pod.node_selector.clone().unwrap_or_default(),
            affinity: pod.affinity.clone(),
            tolerations: pod.tolerations.clone().unwrap_or_default(),
            spread: pod.topology_spread_constraints.clone().unwrap_or_default(),
        }
    }

    /// Names the rule that keeps a new Pod of this member off a Node, apart from taints. Only the site's own Pods are known, and
    /// rules that depend on the labels of the new Pod are not evaluated.
    pub(crate) fn excluding(
        &self,
        view: &KubernetesView,
        member: &MemberName,
        node: &Node,
    ) -> Option<&'static str> {
        if !self.selects(node) {
            Some("nodeSelector or node affinity")
        } else if self.anti_affinity().iter().any(|term| meets_another(term, view, member, node)) {
            Some("Pod anti-affinity")
        } else if self.spread.iter().any(|constraint| self.is_skewed(constraint, view, member, node)) {
            Some("topologySpreadConstraints")
        } else {
            None
        }
    }

    /// The taints that keep the Pod off a Node.
    pub(crate) fn untolerated<'n>(&self, node: &'n Node) -> impl Iterator<Item = &'n Taint> {
        let taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        taints.filter(|taint| {
            taint.effect != "PreferNoSchedule" && !self.tolerations.iter().any(|it| bears(it, taint))
        })
    }

    /// The terms of the required Pod anti-affinity.
    pub(crate) fn anti_affinity(&self) -> &[PodAffinityTerm] {
        let of_pods = self.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
        of_pods
            .and_then(|it| it.required_during_scheduling_ignored_during_execution.as_deref())
            .unwrap_or_default()
    }

    /// Whether the `nodeSelector` and the node affinity allow a Node.
    pub(crate) fn selects(&self, node: &Node) -> bool {
        self.selector.iter().all(|(key, value)| node.labels().get(key) == Some(value))
            && allows(self.affinity.as_ref(), node)
    }

    fn is_skewed(
        &self,
        rule: &TopologySpreadConstraint,
        view: &KubernetesView,
        member: &MemberName,
        node: &Node,
    ) -> bool {
        if rule.when_unsatisfiable != "DoNotSchedule" || rule.match_label_keys.is_some() {
            return false;
        }
        let Some(own) = node.labels().get(&rule.topology_key) else { return true };
        let is_eligible = |node: &&Node| {
            (rule.node_affinity_policy.as_deref() == Some("Ignore") || self.selects(node))
                && (rule.node_taints_policy.as_deref() != Some("Honor")
                    || self.untolerated(node).next().is_none())
        };
        let eligible = view.nodes.values().map(AsRef::as_ref).filter(is_eligible);
        let mut counts: BTreeMap<&String, i32> =
            eligible.filter_map(|node| Some((node.labels().get(&rule.topology_key)?, 0))).collect();
        for other in nodes_of_others(rule.label_selector.as_ref(), view, member).filter(is_eligible) {
            if let Some(domain) = other.labels().get(&rule.topology_key) {
                *counts.entry(domain).or_default() += 1;
            }
        }
        let has_enough =
            rule.min_domains.is_none_or(|it| usize::try_from(it).is_ok_and(|it| counts.len() >= it));
        let fewest = counts.values().copied().min().filter(|_| has_enough).unwrap_or(0);
        counts.get(own).is_some_and(|count| count + 1 - fewest > rule.max_skew)
    }
}

/// Whether a Pod that the term names runs in the same topology domain as the Node.
fn meets_another(term: &PodAffinityTerm, view: &KubernetesView, member: &MemberName, node: &Node) -> bool {
    let listed = term.namespaces.as_deref().unwrap_or_default();
    let names_the_site = view.cluster.namespace().is_some_and(|own| listed.contains(&own))
        || term.namespace_selector.as_ref().map_or(listed.is_empty(), |it| *it == LabelSelector::default());
    let Some(domain) = node.labels().get(&term.topology_key) else { return false };
    names_the_site
        && term.match_label_keys.is_none()
        && term.mismatch_label_keys.is_none()
        && nodes_of_others(term.label_selector.as_ref(), view, member)
            .any(|other| other.labels().get(&term.topology_key) == Some(domain))
}

/// The Node of each other Pod of the site that the selector matches. A member on claims without a scheduled Pod counts on the Node
/// where it last ran, because it is expected back there.
fn nodes_of_others<'v>(
    selector: Option<&LabelSelector>,
    view: &'v KubernetesView,
    member: &MemberName,
) -> impl Iterator<Item = &'v Node> {
    let scheduled = view.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let mut all: Vec<_> = scheduled
        .filter_map(|pod| Some((pods::member_of(pod), pod.labels(), pods::node_name(pod)?)))
        .collect();
    let placed: BTreeSet<MemberName> = all.iter().filter_map(|(member, ..)| member.clone()).collect();
    all.extend(view.stateful_sets.iter().filter_map(|(name, set)| {
        let member = MemberName::on_claims(name).filter(|it| !placed.contains(it))?;
        let labels = set.spec.as_ref()?.template.metadata.as_ref()?.labels.as_ref()?;
        let node = view.garage_nodes.as_ref()?.get(name)?.status.as_ref()?.kubernetes_node.as_deref()?;
        Some((Some(member), labels, node))
    }));
    let selector = selector.cloned().and_then(|it| Selector::try_from(it).ok());
    all.retain(|(other, labels, _)| {
        other.as_ref() != Some(member) && selector.as_ref().is_some_and(|it| it.matches(labels))
    });
    all.into_iter().filter_map(|(.., node)| view.nodes.get(node)).map(AsRef::as_ref)
}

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

/// Whether Kubernetes sets this taint for the current state of a Node.
pub(crate) fn is_about_state(taint: &Taint) -> bool {
    taint.key.starts_with("node.kubernetes.io/")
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
pub(crate) fn matches(term: &NodeSelectorTerm, node: &Node) -> bool {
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
