//! The Pod anti-affinity that keeps the members of a site on different Nodes (N200).
//!
//! It is not part of a template's hash. A change therefore restarts no member, and applies to each member's next Pod.

use std::collections::BTreeSet;

use holdfast_crds::names::annotation::workload::POD_AFFINITY_HASH;
use holdfast_crds::names::{h16, label};
use holdfast_crds::operations::replace_disk::successor::is_named_for;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{
    Affinity, NodeSelectorRequirement, NodeSelectorTerm, Pod, PodAffinityTerm, PodAntiAffinity, PodSpec,
    WeightedPodAffinityTerm,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, LabelSelectorRequirement};
use kube::ResourceExt as _;
use serde_json::{Value, json};

use crate::backend::next_pod;
use crate::observe::KubernetesView;
use crate::site::members::scheduling::{Rules, typed};
use crate::site::pods;

const HOSTNAME: &str = "kubernetes.io/hostname";
/// The place of a Pod that any other member may join. No member has this name, because names are in lower case.
const ANY_PLACE: &str = "Any";

/// The next step for a member that finds no Node of its own.
pub(crate) const NEEDS_A_NODE: &str = "Each member needs a Node of its own. For a trial on fewer Nodes, set spec.replication.allowSharedNodes to true";

/// The place of a member, which it shares only with its successor or its predecessor.
fn place(node: &GarageNode) -> String {
    let name = node.name_any();
    node.labels().get(label::AUTO_NODE_SLOT).filter(|slot| is_named_for(slot, &name)).cloned().unwrap_or(name)
}

fn of_tier(
    cluster: &GarageCluster,
    tier: &str,
    expressions: Option<Vec<LabelSelectorRequirement>>,
) -> PodAffinityTerm {
    let labels = [(label::CLUSTER.to_owned(), cluster.name_any()), (label::TIER.to_owned(), tier.to_owned())];
    PodAffinityTerm {
        topology_key: HOSTNAME.to_owned(),
        label_selector: Some(LabelSelector {
            match_labels: Some(labels.into()),
            match_expressions: expressions,
        }),
        ..PodAffinityTerm::default()
    }
}

fn preferred(cluster: &GarageCluster, tier: &str) -> WeightedPodAffinityTerm {
    WeightedPodAffinityTerm { weight: 100, pod_affinity_term: of_tier(cluster, tier, None) }
}

/// Selects the members on claims in other places. A `partner` in the same place is named too, because its Pod may be too old to have
/// the label. Pools are left out: the scheduler applies a term in both directions, and their members have no other Node.
fn required(cluster: &GarageCluster, place: &str, partner: Option<&str>) -> PodAffinityTerm {
    let expression = |key: &str, operator: &str, values: Option<Vec<String>>| LabelSelectorRequirement {
        key: key.to_owned(),
        operator: operator.to_owned(),
        values,
    };
    let mut all = vec![
        expression(label::PLACE, "NotIn", Some(vec![place.to_owned(), ANY_PLACE.to_owned()])),
        expression(label::NODE_LOCAL_POOL, "DoesNotExist", None),
    ];
    all.extend(partner.map(|name| expression(label::NODE, "NotIn", Some(vec![name.to_owned()]))));
    of_tier(cluster, label::TIER_STORAGE, Some(all))
}

fn is_ours(term: &PodAffinityTerm) -> bool {
    term.label_selector
        .iter()
        .flat_map(|it| it.match_expressions.iter().flatten())
        .any(|it| it.key == label::PLACE)
}

/// Whether a Pod has the operator's required term.
pub(crate) fn is_required(pod: &PodSpec) -> bool {
    Rules::of(pod).anti_affinity().iter().any(is_ours)
}

/// The user's part of an affinity that was rendered for a member.
pub(super) fn of_user(cluster: &GarageCluster, affinity: Option<Affinity>) -> Option<Affinity> {
    fn retain<T>(list: &mut Option<Vec<T>>, keep: impl FnMut(&T) -> bool) {
        *list =
            list.take().map(|it| it.into_iter().filter(keep).collect::<Vec<_>>()).filter(|it| !it.is_empty());
    }
    let (mut affinity, own) = (affinity?, preferred(cluster, label::TIER_STORAGE));
    if let Some(anti) = &mut affinity.pod_anti_affinity {
        retain(&mut anti.required_during_scheduling_ignored_during_execution, |it| !is_ours(it));
        retain(&mut anti.preferred_during_scheduling_ignored_during_execution, |it| *it != own);
    }
    affinity.pod_anti_affinity.take_if(|it| *it == PodAntiAffinity::default());
    Some(affinity).filter(|it| *it != Affinity::default())
}

fn with_terms(
    affinity: Option<Affinity>,
    preferred: WeightedPodAffinityTerm,
    required: Option<PodAffinityTerm>,
) -> Affinity {
    let mut affinity = affinity.unwrap_or_default();
    let anti = affinity.pod_anti_affinity.get_or_insert_default();
    anti.preferred_during_scheduling_ignored_during_execution.get_or_insert_default().push(preferred);
    if let Some(term) = required {
        anti.required_during_scheduling_ignored_during_execution.get_or_insert_default().push(term);
    }
    affinity
}

/// The host name of the Node on which a member runs or last ran.
fn machine<'v>(view: &'v KubernetesView, node: &'v GarageNode) -> Option<&'v str> {
    let of_pod = || {
        let own = view.pods.iter().filter(|pod| pods::garage_node(pod) == node.metadata.name.as_deref());
        own.into_iter().find_map(|pod| pods::node_name(pod))
    };
    let name = node.last_node().or_else(of_pod)?;
    Some(view.nodes.get(name).and_then(|it| it.labels().get(HOSTNAME)).map_or(name, String::as_str))
}

/// Adds the label and the terms to the Pod template of the member with this GarageNode.
pub(super) fn add_to_member(template: &mut Value, view: &KubernetesView, name: &str) {
    let cluster = &view.cluster;
    let Some((nodes, node)) = view.garage_nodes.as_ref().and_then(|all| Some((all, all.get(name)?))) else {
        return;
    };
    let (own, home) = (place(node), machine(view, node));
    let others = nodes
        .values()
        .filter(|it| it.name_any() != name && it.member().is_some_and(|it| it.garage_node().is_some()));
    let (partners, others): (Vec<_>, Vec<_>) = others.partition(|it| place(it) == own);
    // Local volumes cannot move, so members that already share a Node must be able to start there again. A member that has the term
    // keeps it, or another one that took its Node during a drain would turn it off.
    let applied = view.stateful_sets.get(name).and_then(|set| set.spec.as_ref()?.template.spec.as_ref());
    let shares = home.is_some()
        && !applied.is_some_and(is_required)
        && others.iter().any(|it| machine(view, it) == home);
    let is_apart = cluster.spec.keeps_members_apart();
    let partner = partners.first().and_then(|it| it.metadata.name.as_deref());
    let term = (is_apart && !shares).then(|| required(cluster, &own, partner));
    let mut affinity =
        with_terms(typed(template["spec"].get("affinity")), preferred(cluster, label::TIER_STORAGE), term);
    if is_apart && home.is_none() {
        avoid(&mut affinity, others.iter().filter_map(|it| machine(view, it)).collect());
    }
    let affinity = json!(affinity);
    template["metadata"]["annotations"][POD_AFFINITY_HASH] = h16(&affinity.to_string()).into();
    template["spec"]["affinity"] = affinity;
    // A single copy has its place too, so that the members which a higher factor adds stay away from it.
    template["metadata"]["labels"][label::PLACE] =
        if cluster.spec.allows_shared_nodes() { ANY_PLACE } else { &own }.into();
}

/// Keeps a new member off the Nodes of the others by name. An anti-affinity sees only Pods, so the new one could take the Node of a
/// member that is restarting or held.
fn avoid(affinity: &mut Affinity, hosts: BTreeSet<&str>) {
    if hosts.is_empty() {
        return;
    }
    let of_nodes = affinity.node_affinity.get_or_insert_default();
    let terms = &mut of_nodes
        .required_during_scheduling_ignored_during_execution
        .get_or_insert_default()
        .node_selector_terms;
    if terms.is_empty() {
        terms.push(NodeSelectorTerm::default());
    }
    let values = Some(hosts.into_iter().map(str::to_owned).collect());
    let others = NodeSelectorRequirement { key: HOSTNAME.to_owned(), operator: "NotIn".to_owned(), values };
    for term in terms {
        term.match_expressions.get_or_insert_default().push(others.clone());
    }
}

/// A gateway holds no copy, so it only prefers a Node without another, and only if the user has no rules for it.
pub(super) fn add_to_gateway(template: &mut Value, cluster: &GarageCluster) {
    let spec = &mut template["spec"];
    if spec.get("affinity").is_none() && spec.get("topologySpreadConstraints").is_none() {
        spec["affinity"] = json!(with_terms(None, preferred(cluster, label::TIER_GATEWAY), None));
    }
}

/// The affinity that the successor of this member will get.
pub(crate) fn of_successor(cluster: &GarageCluster, user: Option<Affinity>, member: &GarageNode) -> Affinity {
    let term = cluster
        .spec
        .keeps_members_apart()
        .then(|| required(cluster, &place(member), member.metadata.name.as_deref()));
    with_terms(user, preferred(cluster, label::TIER_STORAGE), term)
}

/// Whether a Pod finds no Node under rules that its template no longer has.
pub(crate) fn waits_in_vain(view: &KubernetesView, pod: &Pod) -> bool {
    let rules =
        |pod: &PodSpec| (is_required(pod), pod.affinity.as_ref().and_then(|it| it.node_affinity.clone()));
    let specs = pod.spec.as_ref().filter(|it| is_required(it)).zip(next_pod::changed_template(view, pod));
    pods::unschedulable(pod).is_some() && specs.is_some_and(|(own, template)| rules(own) != rules(template))
}
