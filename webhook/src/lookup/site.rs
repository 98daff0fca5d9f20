//! Provides a whole site for the rules about removals: its GarageCluster from a live read, and its GarageNodes from the cache.

use std::borrow::Cow;

use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::validate::{Fact, StoredSite};

use super::{CachedNodes, KubeLookups};

impl KubeLookups {
    pub(super) async fn read_site(&self, namespace: &str, name: &str) -> Fact<Option<StoredSite>> {
        if let Some(why) = self.unwatched(namespace) {
            return Fact::Unknown(why);
        }
        let text = match tokio::time::timeout(self.deadline, self.read_cluster(namespace, name)).await {
            Ok(Fact::Known(Some(text))) => text,
            Ok(Fact::Known(None)) => return Fact::Known(None),
            Ok(Fact::Unknown(why)) => return Fact::Unknown(why),
            Err(_) => {
                return Fact::Unknown(Cow::Borrowed(
                    "the API server did not return the GarageCluster in time",
                ));
            }
        };
        let Ok(cluster) = serde_json::from_str(&text) else {
            return Fact::Unknown(Cow::Borrowed("the live GarageCluster is unreadable"));
        };
        let CachedNodes::Listed(nodes) = (self.nodes)(namespace, name) else {
            return Fact::Unknown(Cow::Borrowed("the list of GarageNodes is incomplete"));
        };
        let own = nodes
            .iter()
            .filter(|node| node.metadata.namespace.as_deref() == Some(namespace) && node.belongs_to(name));
        Fact::Known(Some(StoredSite { cluster, nodes: own.map(|node| GarageNode::clone(node)).collect() }))
    }
}
