//! Reads the StatefulSet, the Pods and the Node of a member on claims from the API server.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt as _};

use super::ClaimsMember;
use crate::backend::live::{LiveObjects, OnClaims, is_of, within};
use crate::observe::KubernetesView;
use crate::site::pods;

pub(super) async fn fetch(client: &Client, view: &KubernetesView, member: &ClaimsMember<'_>) -> LiveObjects {
    let (namespace, cluster) = (view.cluster.namespace().unwrap_or_default(), view.cluster.name_any());
    let (member_name, name) = (member.name, member.garage_node);
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), &namespace);
    let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let selected =
        ListParams::default().labels(&format!("{}={cluster},{}={name}", label::CLUSTER, label::NODE));
    // The StatefulSet first: a Pod that it created before it was scaled down is then in the list.
    let stateful_set =
        within(format!("StatefulSet {name}"), sets.get_opt(name)).await.map(|set| set.map(Box::new));
    let pods = within(format!("the Pods of {name}"), pods.list(&selected)).await;
    let pods =
        pods.map(|list| list.items.into_iter().filter(|pod| is_of(pod, member_name)).collect::<Vec<_>>());
    let machine = machine(view, member_name, pods.as_deref().unwrap_or_default());
    let nodes: Api<Node> = Api::all(client.clone());
    let node = match &machine {
        Some(name) => {
            within(format!("Node {name}"), nodes.get_opt(name)).await.map(|node| node.map(Box::new))
        }
        None => Ok(None),
    };
    LiveObjects { pair: member_name.clone(), node, pods, on_claims: Some(OnClaims { stateful_set, machine }) }
}

/// H26: the Node whose state says whether the process of a member on claims has ended. That is where Garage was last
/// started. A later Pod that waits on another Node says nothing about it.
pub(crate) fn machine(view: &KubernetesView, member: &MemberName, pods: &[Pod]) -> Option<String> {
    let of_pod = pods.iter().find_map(pods::ran_on);
    let hold = view
        .cluster
        .service()
        .filter(|maintenance| maintenance.is_off() && maintenance.member_name().as_ref() == Some(member));
    let of_hold = hold.map(|hold| hold.kubernetes_node.as_str()).filter(|name| !name.is_empty());
    let of_record = || {
        view.garage_nodes.as_ref()?.get(member.garage_node()?)?.status.as_ref()?.kubernetes_node.as_deref()
    };
    of_pod.or(of_hold).or_else(of_record).or_else(|| pods.iter().find_map(pods::node_name)).map(str::to_owned)
}
