//! Reads the Node and Pods of the member under maintenance live, because a stale cache must not decide whether a disk
//! may be touched.

use holdfast_crds::ids::Pair;
use holdfast_crds::names::label;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt as _};
use std::time::Duration;

use crate::observe::KubernetesView;
use crate::site::pods;

/// How long each of the two reads may take.
const DEADLINE: Duration = Duration::from_secs(5);

/// The Node and the Pods of one pair as the API server has them now.
#[derive(Debug, Clone)]
pub struct Pairs {
    /// Whose.
    pub pair: Pair,
    /// The Node; `None`: there is none. `Err`: it could not be read.
    pub node: Result<Option<Box<Node>>, String>,
    /// Every Pod of the member that is not over, terminating ones included.
    pub pods: Result<Vec<Pod>, String>,
    /// What is read only of a member on claims.
    pub on_claims: Option<OnClaims>,
}

/// The live objects of a member on claims.
#[derive(Debug, Clone)]
pub struct OnClaims {
    /// Its StatefulSet; `None`: there is none. `Err`: it could not be read.
    pub stateful_set: Result<Option<Box<StatefulSet>>, String>,
    /// The name of the Node on which it runs or last ran, if that is known.
    pub machine: Option<String>,
}

/// Reads a member of either kind.
pub(crate) async fn fetch_member(client: &Client, view: &KubernetesView, pair: &Pair) -> Pairs {
    let (namespace, cluster) = (view.cluster.namespace().unwrap_or_default(), view.cluster.name_any());
    let Some(name) = pair.garage_node() else { return fetch(client, &namespace, &cluster, pair).await };
    let sets: Api<StatefulSet> = Api::namespaced(client.clone(), &namespace);
    let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let selected =
        ListParams::default().labels(&format!("{}={cluster},{}={name}", label::CLUSTER, label::NODE));
    // The StatefulSet first: a Pod that it created before it was scaled down is then in the list.
    let stateful_set =
        within(format!("StatefulSet {name}"), sets.get_opt(name)).await.map(|set| set.map(Box::new));
    let pods = within(format!("the Pods of {name}"), pods.list(&selected)).await;
    let pods = pods.map(|list| list.items.into_iter().filter(|pod| is_of(pod, pair)).collect::<Vec<_>>());
    let machine = machine(view, pair, pods.as_deref().unwrap_or_default());
    let nodes: Api<Node> = Api::all(client.clone());
    let node = match &machine {
        Some(name) => {
            within(format!("Node {name}"), nodes.get_opt(name)).await.map(|node| node.map(Box::new))
        }
        None => Ok(None),
    };
    Pairs { pair: pair.clone(), node, pods, on_claims: Some(OnClaims { stateful_set, machine }) }
}

/// H26: the Node whose state says whether the process of a member on claims has ended. That is where Garage was last
/// started. A later Pod that waits on another Node says nothing about it.
pub(crate) fn machine(view: &KubernetesView, pair: &Pair, pods: &[Pod]) -> Option<String> {
    let of_pod = pods.iter().find_map(pods::ran_on);
    let hold =
        view.cluster.service().filter(|service| service.is_off() && service.pair().as_ref() == Some(pair));
    let of_hold = hold.map(|hold| hold.kubernetes_node.as_str()).filter(|name| !name.is_empty());
    let of_record =
        || view.garage_nodes.as_ref()?.get(pair.garage_node()?)?.status.as_ref()?.kubernetes_node.as_deref();
    of_pod.or(of_hold).or_else(of_record).or_else(|| pods.iter().find_map(pods::node_name)).map(str::to_owned)
}

async fn within<T>(what: String, read: impl Future<Output = kube::Result<T>>) -> Result<T, String> {
    let answer = tokio::time::timeout(DEADLINE, read).await.ok().and_then(Result::ok);
    answer.ok_or_else(|| format!("{what} could not be read from the API server"))
}

/// Reads the Node and the Pods of a pool member, each with a deadline. What could not be read is no error of the pass: it is unknown.
pub async fn fetch(client: &Client, namespace: &str, cluster: &str, pair: &Pair) -> Pairs {
    let nodes: Api<Node> = Api::all(client.clone());
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let labels = format!("{}={cluster},{}={}", label::CLUSTER, label::NODE_LOCAL_POOL, pair.pool);
    let selected = ListParams::default().labels(&labels);
    let (node, pods) = tokio::join!(
        within(format!("Node {}", pair.node), nodes.get_opt(pair.node.as_str())),
        within(format!("the Pods of pool {}", pair.pool), pods.list(&selected)),
    );
    Pairs {
        pair: pair.clone(),
        node: node.map(|node| node.map(Box::new)),
        pods: pods.map(|list| list.items.into_iter().filter(|pod| is_of(pod, pair)).collect()),
        on_claims: None,
    }
}

fn is_of(pod: &Pod, pair: &Pair) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let over = matches!(phase, Some("Succeeded" | "Failed")) && pod.metadata.deletion_timestamp.is_none();
    !over && pods::member_of(pod).as_ref() == Some(pair)
}
