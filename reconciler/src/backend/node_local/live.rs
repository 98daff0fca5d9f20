//! Reads the Node and the Pods of a pool member from the API server.

use holdfast_crds::names::label;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::Client;
use kube::api::{Api, ListParams};

use super::PoolMember;
use crate::backend::live::{LiveObjects, is_of, within};

/// Reads the Node and the Pods of a pool member, each with a deadline. A failed read does not fail the reconcile.
pub(super) async fn fetch(
    client: &Client,
    namespace: &str,
    cluster: &str,
    member: &PoolMember<'_>,
) -> LiveObjects {
    let nodes: Api<Node> = Api::all(client.clone());
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let labels = format!("{}={cluster},{}={}", label::CLUSTER, label::NODE_LOCAL_POOL, member.pool);
    let selected = ListParams::default().labels(&labels);
    let (node, pods) = tokio::join!(
        within(format!("Node {}", member.node), nodes.get_opt(member.node.as_str())),
        within(format!("the Pods of pool {}", member.pool), pods.list(&selected)),
    );
    LiveObjects {
        pair: member.name.clone(),
        node: node.map(|node| node.map(Box::new)),
        pods: pods.map(|list| list.items.into_iter().filter(|pod| is_of(pod, member.name)).collect()),
        on_claims: None,
    }
}
