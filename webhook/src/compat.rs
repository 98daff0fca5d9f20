//! The constructors of earlier releases.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use holdfast_crds::resources::node::GarageNode;
use kube::Resource as _;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;

use crate::{CachedNodes, KubeLookups};

type Nodes = Store<DeserializeGuard<GarageNode>>;

impl KubeLookups {
    /// As [`Self::indexed`], over reflectors' stores: one for each watched namespace, or one for all. Each lookup of members
    /// walks all GarageNodes.
    pub fn new(client: kube::Client, nodes: Vec<Nodes>, deadline: Duration) -> Self {
        Self::indexed(client, move |namespace, cluster| walk(&nodes, namespace, cluster), deadline)
    }
}

fn walk(stores: &[Nodes], namespace: &str, cluster: &str) -> CachedNodes {
    if !stores.iter().all(|store| matches!(store.wait_until_ready().now_or_never(), Some(Ok(())))) {
        return CachedNodes::NotLoaded;
    }
    let mut nodes = Vec::new();
    let all = stores.iter().flat_map(Store::state);
    for node in all.filter(|node| node.meta().namespace.as_deref() == Some(namespace)) {
        match &node.0 {
            Ok(node) if node.spec.cluster_ref.name == cluster => nodes.push(Arc::new(node.clone())),
            Ok(_) => {}
            Err(_) => return CachedNodes::Unparsable,
        }
    }
    CachedNodes::Listed(nodes)
}
