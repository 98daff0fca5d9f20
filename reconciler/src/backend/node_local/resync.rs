//! Makes Kubernetes examine a DaemonSet again when it has overlooked an activated Node (N41).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::names::annotation::workload::RESYNC_REQUESTED;
use holdfast_crds::names::sha256_hex;
use k8s_openapi::api::apps::v1::DaemonSet;
use kube::ResourceExt as _;

use super::membership::{Member, Members};
use crate::act::{Action, Kind};
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::pods::{is_pool_pod, target_node};
use crate::site::resources::owners::stripped;

/// Changes an annotation of each DaemonSet that counts fewer Nodes than are active. Any change makes Kubernetes count again.
pub(crate) fn plan(site: &Site, members: &Members<'_>, view: &KubernetesView, actions: &mut Vec<Action>) {
    if members.all.values().all(|member| member.pod.is_some()) {
        return;
    }
    let mut pools: BTreeMap<&str, Vec<&Member<'_>>> = BTreeMap::new();
    for member in members.all.values().filter(|member| member.is_active(site) && member.unmade.is_none()) {
        pools.entry(member.pool.name.as_str()).or_default().push(member);
    }
    for (set, state) in pools.values().filter_map(|active| overlooked(active, view)) {
        let updates_it = |action: &Action| match action {
            Action::Update(object) => {
                object.kind == Kind::DaemonSet && object.target().name == set.name_any()
            }
            _ => false,
        };
        if set.annotations().get(RESYNC_REQUESTED) != Some(&state)
            && !actions.iter().any(updates_it)
            && let Ok(mut next) = serde_json::to_value(set)
        {
            next["metadata"]["annotations"][RESYNC_REQUESTED] = state.into();
            actions.push(Action::Update(stripped(Kind::DaemonSet, next)));
        }
    }
}

/// The DaemonSet of a pool's active members, if some lack their Pod and its status does not count them all, and a digest of those members'
/// Nodes and of the Pods that still terminate there. A Node that is left out for a lasting reason therefore causes only one request.
fn overlooked<'a>(active: &[&Member<'a>], view: &KubernetesView) -> Option<(&'a DaemonSet, String)> {
    let waiting = || active.iter().filter(|member| member.pod.is_none() && !member.held);
    let set = waiting().next()?.daemon_set?;
    if usize::try_from(set.status.as_ref()?.desired_number_scheduled).ok()? >= active.len() {
        return None;
    }
    let nodes: BTreeSet<&str> = waiting().map(|member| member.node_name.as_str()).collect();
    let is_there = |pod| is_pool_pod(pod) && target_node(pod).is_some_and(|node| nodes.contains(node));
    let pods: BTreeSet<&str> =
        view.pods.iter().filter(|pod| is_there(pod)).filter_map(|pod| pod.metadata.uid.as_deref()).collect();
    let names: Vec<&str> = nodes.iter().chain(&pods).copied().collect();
    Some((set, sha256_hex(names.join(" "))))
}
