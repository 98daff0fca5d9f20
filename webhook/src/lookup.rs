//! Provides the facts that rules need beyond the request: members from a cache, and a GarageNode's GarageCluster from a
//! live read.

mod site;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use holdfast_crds::buckets::{Catalog, Needs};
use holdfast_crds::ids::{Quoted, is_dns_label, is_dns_subdomain};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::validate::{ClusterView, Fact, Parent, StoredMember, StoredSite};
use tokio::time::Instant;

use crate::catalog::{Lists, read_with};
use crate::log_limit::LogLimiter;

/// The server's source of facts. An unavailable fact is [`Fact::Unknown`], and the rule then refuses the request.
pub trait Lookups: Send + Sync + 'static {
    /// The storage members of a GarageCluster. Answers at once.
    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>>;

    /// The GarageCluster as the API server has it now; `None` when there is none. Ends within a deadline of its own.
    fn parent<'a>(&'a self, namespace: &'a str, name: &'a str) -> BoxFuture<'a, Fact<Option<Parent>>>;

    /// Whether another operator runs the members.
    fn is_unmanaged(&self) -> bool {
        false
    }

    /// The buckets, keys and grants that validating an object's references needs, as the API server has them now.
    fn catalog<'a>(&'a self, _needs: &'a Needs) -> BoxFuture<'a, Fact<Catalog>> {
        Box::pin(std::future::ready(Fact::default()))
    }

    /// The same from a recent read, if there is one. It may allow an object, but never refuse one.
    fn recent_catalog<'a>(&'a self, _needs: &'a Needs) -> BoxFuture<'a, Fact<Catalog>> {
        Box::pin(std::future::ready(Fact::default()))
    }

    /// Whether that read was only moments ago.
    fn is_catalog_new(&self, _needs: &Needs) -> bool {
        false
    }

    /// The GarageCluster as [`Self::parent`] reads it, with its GarageNodes.
    fn site<'a>(&'a self, _namespace: &'a str, _name: &'a str) -> BoxFuture<'a, Fact<Option<StoredSite>>> {
        std::future::ready(Fact::default()).boxed()
    }
}

/// A lookup that knows nothing: every rule that needs a fact refuses. For tests and for a server without caches.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoLookups;

impl Lookups for NoLookups {
    fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
        Fact::default()
    }

    fn parent<'a>(&'a self, _: &'a str, _: &'a str) -> BoxFuture<'a, Fact<Option<Parent>>> {
        Box::pin(std::future::ready(Fact::default()))
    }
}

/// What a cache knows of the GarageNodes of one cluster.
#[derive(Debug, Clone)]
pub enum CachedNodes {
    /// They are all among these.
    Listed(Vec<Arc<GarageNode>>),
    /// The cache has not been filled yet.
    NotLoaded,
    /// A GarageNode of the namespace cannot be parsed, and may belong to any cluster.
    Unparsable,
}

/// Returns the GarageNodes of the cluster with this namespace and name.
type NodeIndex = Box<dyn Fn(&str, &str) -> CachedNodes + Send + Sync>;

const LONGEST_LIST: Duration = Duration::from_secs(20);

/// Lookups over a cache of GarageNodes and a client.
pub struct KubeLookups {
    client: kube::Client,
    /// The client's runtime. The tasks that own its connections must outlive the webhook server.
    runtime: tokio::runtime::Handle,
    nodes: NodeIndex,
    /// The watched namespaces. Empty means all.
    namespaces: Vec<String>,
    unmanaged: bool,
    deadline: Duration,
    failed: LogLimiter,
    pub(crate) lists: Arc<Lists>,
}

/// The URL path of a GarageCluster, or `None` for an invalid name, which could address something else. It uses the storage
/// version, so the read needs no conversion and never calls this webhook.
fn path(namespace: &str, name: &str) -> Option<String> {
    let can_be = is_dns_label(namespace) && is_dns_subdomain(name);
    can_be.then(|| format!("/apis/garage.rajsingh.info/v1beta2/namespaces/{namespace}/garageclusters/{name}"))
}

impl KubeLookups {
    /// `nodes` returns the GarageNodes of the cluster with a namespace and a name, without blocking.
    /// `deadline` is for a live read and must leave room in the admission deadline (2 s is a good value).
    ///
    /// # Panics
    /// Outside the runtime in which the client lives: that is where it is used, wherever the server runs.
    pub fn indexed(
        client: kube::Client,
        nodes: impl Fn(&str, &str) -> CachedNodes + Send + Sync + 'static,
        deadline: Duration,
    ) -> Self {
        let nodes = Box::new(nodes);
        let runtime = tokio::runtime::Handle::current();
        Self {
            client,
            runtime,
            nodes,
            namespaces: Vec::new(),
            unmanaged: false,
            deadline,
            failed: LogLimiter::default(),
            lists: Arc::default(),
        }
    }

    /// Sets the namespaces that the cache covers. Every fact about another namespace is unknown: its objects may exist without
    /// being cached, and no role permits a live read.
    #[must_use]
    pub fn only_in(self, namespaces: Vec<String>) -> Self {
        Self { namespaces, ..self }
    }

    /// Says whether this operator runs the members. It does by default.
    #[must_use]
    pub fn managing(self, manage: bool) -> Self {
        Self { unmanaged: !manage, ..self }
    }

    /// Why nothing is known of a namespace, if so.
    fn unwatched(&self, namespace: &str) -> Option<Cow<'static, str>> {
        let watched = self.namespaces.is_empty() || self.namespaces.iter().any(|one| one == namespace);
        (!watched).then(|| {
            Cow::Owned(format!(
                "namespace {} is not one of watch.namespaces, so the operator cannot read its objects; add it there, or \
                 exclude it with the webhooks' namespaceSelector",
                Quoted(namespace)
            ))
        })
    }

    fn tell(&self, why: &dyn std::fmt::Display) {
        if let Some(times) = self.failed.due(Instant::now()) {
            tracing::warn!(%why, times, "the live read of a GarageCluster failed");
        }
    }

    async fn read_cluster(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        let request = path(namespace, name).and_then(|path| http::Request::get(path).body(Vec::new()).ok());
        let Some(request) = request else { return Fact::Known(None) };
        let client = self.client.clone();
        let read = self.runtime.spawn(async move { client.request_text(request).await });
        // Abort the read if the request is cancelled.
        let read = tokio_util::task::AbortOnDropHandle::new(read);
        let Ok(answer) = read.await else {
            return Fact::Unknown(Cow::Borrowed("the operator is shutting down"));
        };
        let text = match answer {
            Ok(text) => text,
            Err(kube::Error::Api(status)) if status.code == 404 => return Fact::Known(None),
            Err(kube::Error::Api(status)) => {
                self.tell(&format!("refused with {}", status.code));
                return Fact::Unknown(Cow::Borrowed("the API server refused to return the GarageCluster"));
            }
            Err(_) => {
                self.tell(&"no response");
                return Fact::Unknown(Cow::Borrowed(
                    "the GarageCluster could not be read from the API server",
                ));
            }
        };
        Fact::Known(Some(text))
    }

    async fn read_catalog(&self, needs: &Needs, may_reuse: bool) -> Fact<Catalog> {
        if let Some(why) = needs.grants.iter().find_map(|namespace| self.unwatched(namespace)) {
            return Fact::Unknown(why);
        }
        let (client, namespaces, needs, lists) =
            (self.client.clone(), self.namespaces.clone(), needs.clone(), self.lists.clone());
        // A list that is too long for this request goes on for a while, so that the next request finds it.
        let read = async move {
            tokio::time::timeout(LONGEST_LIST, read_with(&client, &namespaces, &needs, (&lists, may_reuse)))
                .await
        };
        match tokio::time::timeout(self.deadline, self.runtime.spawn(read)).await {
            Ok(Ok(Ok(Ok(catalog)))) => Fact::Known(catalog),
            _ => Fact::Unknown(Cow::Borrowed("the grants could not be read from the API server")),
        }
    }

    async fn read_parent(&self, namespace: &str, name: &str) -> Fact<Option<Parent>> {
        let text = match self.read_cluster(namespace, name).await {
            Fact::Known(Some(text)) => text,
            Fact::Known(None) => return Fact::Known(None),
            Fact::Unknown(why) => return Fact::Unknown(why),
        };
        match ClusterView::from_json("the live GarageCluster", &text) {
            Ok(view) => Fact::Known(Some(Parent::from(&view))),
            Err(error) => {
                self.tell(&error);
                Fact::Unknown(Cow::Borrowed("the live GarageCluster is unreadable"))
            }
        }
    }
}

impl Lookups for KubeLookups {
    fn is_unmanaged(&self) -> bool {
        self.unmanaged
    }

    fn catalog<'a>(&'a self, needs: &'a Needs) -> BoxFuture<'a, Fact<Catalog>> {
        self.read_catalog(needs, false).boxed()
    }

    fn recent_catalog<'a>(&'a self, needs: &'a Needs) -> BoxFuture<'a, Fact<Catalog>> {
        if self.lists.cover(needs) {
            self.read_catalog(needs, true).boxed()
        } else {
            std::future::ready(Fact::default()).boxed()
        }
    }

    fn is_catalog_new(&self, needs: &Needs) -> bool {
        self.lists.are_new(needs)
    }

    fn site<'a>(&'a self, namespace: &'a str, name: &'a str) -> BoxFuture<'a, Fact<Option<StoredSite>>> {
        self.read_site(namespace, name).boxed()
    }

    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>> {
        if let Some(why) = self.unwatched(namespace) {
            return Fact::Unknown(why);
        }
        match (self.nodes)(namespace, cluster) {
            CachedNodes::Listed(nodes) => {
                Fact::Known(nodes.iter().filter_map(|node| member(node, namespace, cluster)).collect())
            }
            CachedNodes::NotLoaded => {
                Fact::Unknown(Cow::Borrowed("the list of GarageNodes is not loaded yet"))
            }
            CachedNodes::Unparsable => {
                Fact::Unknown(Cow::Borrowed("a GarageNode of this namespace cannot be parsed"))
            }
        }
    }

    fn parent<'a>(&'a self, namespace: &'a str, name: &'a str) -> BoxFuture<'a, Fact<Option<Parent>>> {
        async move {
            if let Some(why) = self.unwatched(namespace) {
                return Fact::Unknown(why);
            }
            tokio::time::timeout(self.deadline, self.read_parent(namespace, name)).await.unwrap_or_else(
                |_| {
                    self.tell(&"timed out");
                    Fact::Unknown(Cow::Borrowed("the API server did not return the GarageCluster in time"))
                },
            )
        }
        .boxed()
    }
}

/// The member that a GarageNode is; `None` if it is not a storage member of that cluster.
pub fn member(node: &GarageNode, namespace: &str, cluster: &str) -> Option<StoredMember> {
    let is_ours = node.metadata.namespace.as_deref() == Some(namespace) && node.belongs_to(cluster);
    is_ours.then(|| StoredMember::of(node))?
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use holdfast_crds::names::annotation::node::RECOVERY_PIN;
    use serde_json::json;

    use super::*;

    fn node(spec: &serde_json::Value) -> GarageNode {
        let id = "0F".repeat(32);
        serde_json::from_value(json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
            "metadata": {"name": "n", "namespace": "objects", "annotations": {RECOVERY_PIN: id}},
            "spec": spec, "status": {"nodeId": id},
        }))
        .unwrap()
    }

    #[test]
    fn only_storage_nodes_of_the_cluster_in_its_namespace_are_members() {
        let spec = json!({"clusterRef": {"name": "site-a"}, "zone": "z", "backing": "NodeLocalPool",
            "nodeLocalPoolName": "fast", "kubernetesNodeName": "kn-1", "capacity": "2Ti"});
        let found = member(&node(&spec), "objects", "site-a").unwrap();
        assert_eq!((&*found.pool, &*found.kubernetes_node), ("fast", "kn-1"));
        assert_eq!(found.node_id, Some("0f".repeat(32)));
        assert_eq!(found.pin, Some("0F".repeat(32)), "the pin is compared as it is written");
        assert_eq!(member(&node(&spec), "elsewhere", "site-a"), None);
        assert_eq!(member(&node(&spec), "objects", "site-b"), None);
        let mut other = spec.clone();
        other["backing"] = json!("StatefulSet");
        let on_claims = member(&node(&other), "objects", "site-a").unwrap();
        assert_eq!((&*on_claims.pool, &*on_claims.kubernetes_node), ("", "n"));
        other["gateway"] = json!(true);
        assert_eq!(member(&node(&other), "objects", "site-a"), None);
    }

    #[tokio::test]
    async fn a_cache_that_was_never_filled_is_unknown_and_an_empty_one_is_known() {
        assert!(matches!(over(CachedNodes::NotLoaded).members("objects", "site-a"), Fact::Unknown(_)));
        let lookups = over(CachedNodes::Listed(Vec::new()));
        assert_eq!(lookups.members("objects", "site-a"), Fact::Known(Vec::new()));
        // Nothing listens on that address.
        assert!(matches!(lookups.parent("objects", "site-a").await, Fact::Unknown(_)));
    }

    /// Clusters there must not appear to have no members, and a refusal must not blame the API server.
    #[tokio::test]
    async fn facts_of_an_unwatched_namespace_are_unknown_with_a_reason() {
        let lookups = over(CachedNodes::Listed(Vec::new())).only_in(vec!["objects".to_owned()]);
        assert_eq!(lookups.members("objects", "site-a"), Fact::Known(Vec::new()));
        let Fact::Unknown(members) = lookups.members("elsewhere", "site-a") else { panic!("known") };
        let Fact::Unknown(parent) = lookups.parent("elsewhere", "site-a").await else { panic!("known") };
        assert_eq!(members, parent, "no read is tried that no role permits");
        for word in ["\"elsewhere\"", "watch.namespaces", "namespaceSelector"] {
            assert!(members.contains(word), "{word}: {members}");
        }
        let Fact::Unknown(watched) = lookups.parent("objects", "site-a").await else { panic!("known") };
        assert!(!watched.contains("watch.namespaces"), "{watched}");
    }

    fn over(nodes: CachedNodes) -> KubeLookups {
        KubeLookups::indexed(unreachable_client(), move |_, _| nodes.clone(), Duration::from_millis(100))
    }

    fn unreachable_client() -> kube::Client {
        let _ = crate::crypto_provider().install_default();
        kube::Client::try_from(kube::Config::new("http://127.0.0.1:1".parse().unwrap())).unwrap()
    }
}
