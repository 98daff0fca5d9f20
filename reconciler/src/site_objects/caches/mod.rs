//! Watches that fill the caches and trigger reconciliations.
//!
//! A change triggers a reconciliation only if it could affect one. The operator's own status writes (same generation
//! and annotations) and Node heartbeats do not.

use std::borrow::Cow;
use std::collections::HashSet;
use std::fmt::Debug;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{FutureExt as _, Stream, StreamExt as _, TryStreamExt as _};
use holdfast_crds::names::{self, label};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Node, NodeCondition, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::{DeserializeGuard, PartialObjectMeta};
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;

pub(crate) mod ended;
mod index;

use ended::Ended;
use index::{Entry, Owner};
pub use index::{Index, Objects};

/// A request to reconcile.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Wake {
    /// Reconcile one cluster.
    Cluster(ObjectRef<GarageCluster>),
    /// Reconcile the clusters of this namespace.
    Namespace(String),
    /// Reconcile the clusters that this Node concerns.
    Node(String),
    /// Reconcile every cluster.
    All,
}

/// The reconcile requests from one set of caches.
pub(crate) type Wakes = mpsc::Receiver<Wake>;

pub(crate) type Tasks = tokio::task::JoinSet<&'static str>;

/// The cached part of a GarageCluster. The rest is read live, so an object that this release cannot parse is still
/// reconciled, and reports the error.
pub(crate) type ClusterMeta = PartialObjectMeta<GarageCluster>;

/// A resource as an RBAC rule names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched {
    /// Its API group. Empty for the core group.
    pub group: Cow<'static, str>,
    /// Its plural.
    pub resource: Cow<'static, str>,
}

impl Watched {
    fn of<K: Resource<DynamicType = ()>>() -> Self {
        Self { group: K::group(&()), resource: K::plural(&()) }
    }
}

/// The watched resources. The first reconcile waits for all of them, so the chart's roles must permit each, which a test
/// checks. Unused resources are neither watched nor permitted: owned objects are read only if the operator manages the
/// members.
pub fn watched(pools_managed: bool) -> Vec<Watched> {
    let mut all = vec![
        Watched::of::<GarageCluster>(),
        Watched::of::<GarageNode>(),
        Watched::of::<Pod>(),
        Watched::of::<Node>(),
        Watched::of::<DaemonSet>(),
    ];
    if pools_managed {
        all.extend([
            Watched::of::<StatefulSet>(),
            Watched::of::<PersistentVolumeClaim>(),
            Watched::of::<ConfigMap>(),
            Watched::of::<Service>(),
            Watched::of::<PodDisruptionBudget>(),
        ]);
    }
    all
}

/// Caches that a reconcile reads, filled by watches. All of them must have been filled once before the first reconcile
/// ([`Index::filled`]).
#[derive(Clone)]
pub(crate) struct Stores {
    /// All GarageNodes. One that cannot be read counts as an unreadable list.
    pub garage_nodes: Index<GarageNode>,
    /// Pods with the label `garage.rajsingh.info/cluster`.
    pub pods: Index<Pod>,
    /// The Pods that were observed to terminate.
    pub ended: Ended,
    /// All Nodes.
    pub nodes: Index<Node>,
    /// DaemonSets with that label.
    pub daemon_sets: Index<DaemonSet>,
    /// StatefulSets with that label.
    pub stateful_sets: Index<StatefulSet>,
    /// PersistentVolumeClaims with that label.
    pub claims: Index<PersistentVolumeClaim>,
    /// ConfigMaps with that label.
    pub config_maps: Index<ConfigMap>,
    /// Services with that label.
    pub services: Index<Service>,
    /// PodDisruptionBudgets with that label.
    pub disruption_budgets: Index<PodDisruptionBudget>,
    /// All PodDisruptionBudgets, under their namespace and an empty name.
    pub namespace_budgets: Index<PodDisruptionBudget>,
    /// Pods with the label `garage.rajsingh.info/drain-guard`.
    pub drain_guards: Index<Pod>,
}

/// A Node's `Ready` condition, which its kubelet or the node controller writes.
pub(crate) fn ready_condition(node: &Node) -> Option<&NodeCondition> {
    node.status.as_ref()?.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")
}

/// Starts the watches of [`watched`] in one namespace, or in all. Adds one task per watch to `tasks`. If a task ends, the
/// process exits.
pub(crate) fn start(
    client: &Client,
    namespace: Option<&str>,
    kinds: &[Watched],
    tasks: &mut Tasks,
) -> (Store<ClusterMeta>, Stores, Wakes) {
    // A full channel only delays a watch: it waits until reconciles catch up.
    let (wakes, receiver) = mpsc::channel(1024);
    let ended = Ended::default();
    let stores = Stores {
        garage_nodes: {
            let index = Index::default();
            let events = listed(api::<DeserializeGuard<GarageNode>>(client, namespace), "");
            let events = indexed(events, &index, of_garage_node);
            tasks.spawn(pump(events, "GarageNodes", wakes.clone(), garage_node_fingerprint));
            index
        },
        pods: {
            let remember = ended.clone();
            let take = move |event: &_| remember.take(event);
            watch_labelled(client, namespace, "Pods", kinds, tasks, wakes.clone(), take)
        },
        ended,
        nodes: watch_all(Api::<Node>::all(client.clone()), "Nodes", tasks, wakes.clone(), |node| {
            (Wake::Node(node.name_any()), node_fingerprint(node))
        }),
        daemon_sets: watch_labelled(client, namespace, "DaemonSets", kinds, tasks, wakes.clone(), |_| ()),
        stateful_sets: watch_labelled(client, namespace, "StatefulSets", kinds, tasks, wakes.clone(), |_| ()),
        claims: watch_labelled(
            client,
            namespace,
            "PersistentVolumeClaims",
            kinds,
            tasks,
            wakes.clone(),
            |_| (),
        ),
        config_maps: watch_labelled(client, namespace, "ConfigMaps", kinds, tasks, wakes.clone(), |_| ()),
        services: watch_labelled(client, namespace, "Services", kinds, tasks, wakes.clone(), |_| ()),
        disruption_budgets: watch_labelled(
            client,
            namespace,
            "PodDisruptionBudgets",
            kinds,
            tasks,
            wakes.clone(),
            |_| (),
        ),
        namespace_budgets: if kinds.contains(&Watched::of::<PodDisruptionBudget>()) {
            watch_all(
                api::<PodDisruptionBudget>(client, namespace),
                "all PodDisruptionBudgets",
                tasks,
                wakes.clone(),
                |budget| (Wake::Namespace(key(budget).0), hash(&budget.metadata.generation)),
            )
        } else {
            Index::unwatched()
        },
        // They are of no use without the budgets.
        drain_guards: if kinds.contains(&Watched::of::<PodDisruptionBudget>()) {
            watch_by(label::DRAIN_GUARD, client, namespace, "guard Pods", tasks, wakes.clone(), |_| ())
        } else {
            Index::unwatched()
        },
    };
    // These only cause a reconcile, which reads them itself.
    if kinds.contains(&Watched::of::<StatefulSet>()) {
        watch_by::<Pod>(
            label::OFF_SITE_COPY,
            client,
            namespace,
            "Pods of off-site copies",
            tasks,
            wakes.clone(),
            |_| (),
        );
    }
    let writer = Writer::default();
    let clusters = writer.as_reader();
    let events = listed(api::<ClusterMeta>(client, namespace), "").reflect(writer);
    tasks.spawn(pump(events, "GarageClusters", wakes, cluster_fingerprint));
    (clusters, stores, receiver)
}

/// Watches only the GarageNodes and indexes them by cluster, for the admission webhook of every replica.
pub fn index_garage_nodes(client: &Client, namespace: Option<&str>, tasks: &mut Tasks) -> Index<GarageNode> {
    let index = Index::default();
    let events = listed(api::<DeserializeGuard<GarageNode>>(client, namespace), "");
    // The channel is closed at once: no reconciliation is triggered.
    tasks.spawn(pump(
        indexed(events, &index, of_garage_node),
        "GarageNodes",
        mpsc::channel(1).0,
        garage_node_fingerprint,
    ));
    index
}

/// Calls `then` once for each Pod of a site that is terminating. It keeps no Pod, so every replica can run it.
pub(crate) fn on_terminating_pod(
    client: &Client,
    namespace: Option<&str>,
    tasks: &mut Tasks,
    then: impl Fn(&Pod) + Send + 'static,
) {
    let mut seen = HashSet::new();
    let events = listed(api::<Pod>(client, namespace), label::CLUSTER).inspect_ok(move |event| match event {
        watcher::Event::Apply(pod) | watcher::Event::InitApply(pod) => {
            if pod.metadata.deletion_timestamp.is_some() && seen.insert(pod.uid()) {
                then(pod);
            }
        }
        watcher::Event::Delete(pod) => drop(seen.remove(&pod.uid())),
        watcher::Event::Init => seen.clear(),
        watcher::Event::InitDone => {}
    });
    tasks.spawn(pump(events, "terminating Pods", mpsc::channel(1).0, |_| None));
}

#[allow(clippy::unnecessary_wraps)] // As the other faces.
fn cluster_fingerprint(cluster: &ClusterMeta) -> Option<(Wake, u64)> {
    Some((Wake::Cluster(ObjectRef::from(cluster).into_kind_unchecked(())), fingerprint(cluster)))
}

fn garage_node_fingerprint(node: &DeserializeGuard<GarageNode>) -> Option<(Wake, u64)> {
    let readable = node.0.as_ref();
    if let Err(invalid) = readable {
        let object = node.name_any();
        tracing::error!(
            object,
            error = invalid.error,
            "cannot parse a GarageNode; its clusters count as not observed"
        );
    }
    let mut cluster = ObjectRef::new(&readable.ok()?.spec.cluster_ref.name);
    cluster.namespace = node.namespace();
    Some((Wake::Cluster(cluster), fingerprint(node)))
}

fn of_garage_node(node: &DeserializeGuard<GarageNode>) -> Entry<GarageNode> {
    let whose = match &node.0 {
        Ok(node) => Owner::Of(node.spec.cluster_ref.name.clone(), node.clone()),
        Err(_) => Owner::Unknown,
    };
    Entry { key: key(node), whose }
}

fn key(object: &impl Resource) -> (String, String) {
    let meta = object.meta();
    (meta.namespace.clone().unwrap_or_default(), meta.name.clone().unwrap_or_default())
}

/// Watches the objects of a kind whoever owns them, and indexes them under an empty name.
fn watch_all<K>(
    api: Api<K>,
    kind: &'static str,
    tasks: &mut Tasks,
    wakes: mpsc::Sender<Wake>,
    fingerprint: fn(&K) -> (Wake, u64),
) -> Index<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let index = Index::default();
    let read = |object: &K| Entry { key: key(object), whose: Owner::Of(String::new(), object.clone()) };
    tasks.spawn(pump(indexed(listed(api, ""), &index, read), kind, wakes, move |it| Some(fingerprint(it))));
    index
}

/// Watches the objects of a kind that have a cluster label. The cache is empty if the kind is not in `kinds`. `also`
/// receives every event.
fn watch_labelled<K>(
    client: &Client,
    namespace: Option<&str>,
    kind: &'static str,
    kinds: &[Watched],
    tasks: &mut Tasks,
    wakes: mpsc::Sender<Wake>,
    also: impl Fn(&watcher::Event<K>) + Send + 'static,
) -> Index<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static,
{
    if !kinds.contains(&Watched::of::<K>()) {
        return Index::unwatched();
    }
    watch_by(label::CLUSTER, client, namespace, kind, tasks, wakes, also)
}

/// Watches the objects that have the name of their cluster in this label.
fn watch_by<K>(
    label: &'static str,
    client: &Client,
    namespace: Option<&str>,
    kind: &'static str,
    tasks: &mut Tasks,
    wakes: mpsc::Sender<Wake>,
    also: impl Fn(&watcher::Event<K>) + Send + 'static,
) -> Index<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Send
        + Sync
        + 'static,
{
    let index = Index::default();
    let events = indexed(listed(api::<K>(client, namespace), label), &index, move |object: &K| {
        let cluster = object.labels().get(label).cloned();
        let whose = cluster.map_or(Owner::Unowned, |cluster| Owner::Of(cluster, object.clone()));
        Entry { key: key(object), whose }
    });
    let events = events.inspect_ok(also);
    tasks.spawn(pump(events, kind, wakes, move |object: &K| {
        let mut cluster = ObjectRef::new(object.labels().get(label)?);
        cluster.namespace = object.namespace();
        // Every field of these objects affects a reconcile, including the status.
        Some((Wake::Cluster(cluster), hash(&(object.uid(), object.resource_version()))))
    }));
    index
}

fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(
    client: &Client,
    namespace: Option<&str>,
) -> Api<K> {
    match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    }
}

fn config(selector: &str) -> watcher::Config {
    let config = watcher::Config::default().page_size(500);
    if selector.is_empty() { config } else { config.labels(selector) }
}

type Events<K> = BoxStream<'static, Result<watcher::Event<K>, watcher::Error>>;

/// The events of a kind. `managedFields` are dropped: nothing here may depend on them.
fn listed<K>(api: Api<K>, selector: &str) -> Events<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let events = watcher(api, config(selector)).default_backoff();
    events.modify(|object| object.managed_fields_mut().clear()).boxed()
}

/// Applies each event to `index` before yielding it.
fn indexed<T: Send + 'static, K: Send + Sync + 'static>(
    events: Events<T>,
    index: &Index<K>,
    read: impl Fn(&T) -> Entry<K> + Send + 'static,
) -> Events<T> {
    let index = index.clone();
    events.inspect_ok(move |event| index.take(event, &read)).boxed()
}

/// Triggers a reconcile for every object whose fingerprint changed. Returns only if the watch ends.
async fn pump<K>(
    events: impl Stream<Item = Result<watcher::Event<K>, watcher::Error>> + Send,
    kind: &'static str,
    wakes: mpsc::Sender<Wake>,
    fingerprint: impl Fn(&K) -> Option<(Wake, u64)>,
) -> &'static str
where
    K: Resource<DynamicType = ()> + Send,
{
    let mut faces = std::collections::HashMap::<Option<String>, u64>::new();
    let mut events = std::pin::pin!(events.into_stream());
    let mut failing = false;
    while let Some(event) = events.next().await {
        let object = match event {
            Ok(event) => {
                // Every attempt begins with `Init`, also one that fails.
                if !matches!(event, watcher::Event::Init) && std::mem::take(&mut failing) {
                    tracing::info!(kind, "watch resumed");
                }
                match event {
                    watcher::Event::Apply(object) | watcher::Event::InitApply(object) => {
                        Some((object, false))
                    }
                    watcher::Event::Delete(object) => Some((object, true)),
                    watcher::Event::Init | watcher::Event::InitDone => None,
                }
            }
            Err(error) => {
                // Once for each outage; the watch itself backs off and tries again.
                if !std::mem::replace(&mut failing, true) {
                    tracing::warn!(kind, error = explain(&error), "watch failed; retrying");
                }
                None
            }
        };
        let Some((object, deleted)) = object else { continue };
        let Some((wake, now)) = fingerprint(&object) else { continue };
        let uid = object.meta().uid.clone();
        let changed =
            if deleted { faces.remove(&uid).is_some() } else { faces.insert(uid, now) != Some(now) };
        if changed && !wakes.is_closed() && wakes.send(wake).await.is_err() {
            tracing::debug!(kind, "nobody listens to wakes");
        }
    }
    kind
}

/// Advice for the administrator about a failing watch, without the server's raw text.
pub(crate) fn explain(error: &watcher::Error) -> &'static str {
    let source = match error {
        watcher::Error::InitialListFailed(e)
        | watcher::Error::WatchStartFailed(e)
        | watcher::Error::WatchFailed(e) => e,
        watcher::Error::WatchError(status) if status.code == 410 => return "the watch expired",
        _ => return "the watch was interrupted",
    };
    match source {
        kube::Error::Api(status) if status.is_forbidden() => {
            "not permitted (RBAC): install the chart's roles"
        }
        // An unknown path is answered without a Status.
        kube::Error::Api(status) if status.code == 404 => {
            "the API server does not know this kind: install the CRDs"
        }
        kube::Error::Api(status) if status.code == 401 => {
            "the API server rejected the operator's credentials"
        }
        kube::Error::Api(_) => "the API server refused the request",
        kube::Error::SerdeError(_) => "the API server sent an object that cannot be parsed",
        _ => "the API server is unreachable",
    }
}

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A fingerprint of what a reconcile reads from an object, excluding its status.
fn fingerprint<K: Resource>(object: &K) -> u64 {
    let meta = object.meta();
    hash(&(&meta.uid, meta.generation, &meta.annotations, &meta.labels, meta.deletion_timestamp.is_some()))
}

/// A fingerprint of a Node's identity, labels, annotations, taints, readiness and boot ID. Heartbeats are excluded.
fn node_fingerprint(node: &Node) -> u64 {
    let ready = ready_condition(node);
    let spec = node.spec.as_ref();
    let taints: Vec<_> = spec
        .iter()
        .flat_map(|s| s.taints.iter().flatten())
        .map(|t| (t.key.as_str(), t.effect.as_str(), t.value.as_deref()))
        .collect();
    // Many controllers annotate Nodes, some every few seconds.
    let ours = |(key, _): &(&String, &String)| key.starts_with(names::PREFIX);
    let annotations: Vec<_> = node.annotations().iter().filter(ours).collect();
    let meta = &node.metadata;
    let identity = (&meta.uid, &meta.labels, annotations, meta.deletion_timestamp.is_some());
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    let run = info.map(|info| info.boot_id.as_str());
    hash(&(identity, ready.map(|c| c.status.as_str()), run, taints, spec.and_then(|s| s.unschedulable)))
}

/// Waits for the initial listing of every cache. The error names a cache that missed the deadline `within`.
pub(crate) async fn filled(
    clusters: &Store<ClusterMeta>,
    stores: &Stores,
    wakes: &mut Wakes,
    within: Duration,
) -> Result<(), &'static str> {
    let until = tokio::time::Instant::now() + within;
    let one = async |kind: &'static str, filled: &mut (dyn Future<Output = ()> + Send + Unpin)| {
        tokio::time::timeout_at(until, filled).await.map_err(|_| kind)
    };
    let all = async {
        // The writer lives as long as its watch, and that as long as the process.
        let clusters = async { drop(clusters.wait_until_ready().await) };
        one("GarageClusters", &mut clusters.boxed()).await?;
        one("GarageNodes", &mut stores.garage_nodes.filled().boxed()).await?;
        one("Pods", &mut stores.pods.filled().boxed()).await?;
        one("guard Pods", &mut stores.drain_guards.filled().boxed()).await?;
        one("Nodes", &mut stores.nodes.filled().boxed()).await?;
        one("DaemonSets", &mut stores.daemon_sets.filled().boxed()).await?;
        one("StatefulSets", &mut stores.stateful_sets.filled().boxed()).await?;
        one("PersistentVolumeClaims", &mut stores.claims.filled().boxed()).await?;
        one("ConfigMaps", &mut stores.config_maps.filled().boxed()).await?;
        one("Services", &mut stores.services.filled().boxed()).await?;
        one("PodDisruptionBudgets", &mut stores.namespace_budgets.filled().boxed()).await?;
        one("PodDisruptionBudgets", &mut stores.disruption_budgets.filled().boxed()).await
    };
    discarding_triggers(wakes, all).await
}

/// Discards triggers until the caches are filled. A watch blocks while the channel is full, so a listing larger than the
/// channel would otherwise deadlock.
async fn discarding_triggers<T>(wakes: &mut Wakes, filled: impl Future<Output = T>) -> T {
    let mut filled = std::pin::pin!(filled);
    loop {
        tokio::select! {
            done = &mut filled => return done,
            Some(_) = wakes.recv() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::collections::BTreeSet;
    use std::sync::{Arc, Mutex};

    use futures::stream;
    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// The collection that a request is for, as `group/resource`.
    fn collection(path: &str) -> String {
        let parts: Vec<&str> = path.trim_start_matches('/').split('/').collect();
        let group = if parts[0] == "apis" { parts[1] } else { "" };
        format!("{group}/{}", parts[parts.len() - 1])
    }

    /// Runs against an API server that allows only `permitted`. Returns whether all caches were filled, and what was
    /// requested.
    async fn fills(kinds: &[Watched], permitted: &[Watched]) -> (Result<(), &'static str>, BTreeSet<String>) {
        let name = |kind: &Watched| format!("{}/{}", kind.group, kind.resource);
        let permitted: BTreeSet<String> = permitted.iter().map(name).collect();
        let asked = Arc::new(Mutex::new(BTreeSet::new()));
        let seen = asked.clone();
        let server = tower::service_fn(move |request: Request<Body>| {
            let kind = collection(request.uri().path());
            let watches = request.uri().query().is_some_and(|query| query.contains("watch="));
            let may = permitted.contains(&kind);
            let clusters = kind.ends_with("/garageclusters");
            seen.lock().unwrap().insert(kind);
            async move {
                if watches {
                    std::future::pending::<()>().await;
                }
                let (code, body) = if may {
                    // A value that this release does not know.
                    let odd = json!({"metadata": {"name": "odd", "namespace": "objects", "uid": "a"},
                                     "spec": {"layoutPolicy": "Later"}});
                    let items = if clusters { vec![odd] } else { vec![] };
                    let list = json!({"kind": "List", "apiVersion": "v1", "metadata": {"resourceVersion": "1"},
                                      "items": items});
                    (200, list)
                } else {
                    let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                                        "reason": "Forbidden", "message": "no", "code": 403});
                    (403, status)
                };
                Response::builder().status(code).body(Body::from(body.to_string().into_bytes()))
            }
        });
        let client = Client::new(server, "default");
        let mut tasks = Tasks::new();
        let (clusters, stores, mut wakes) = start(&client, Some("objects"), kinds, &mut tasks);
        let filled = filled(&clusters, &stores, &mut wakes, Duration::from_secs(2)).await;
        assert_eq!(clusters.len(), 1, "one that cannot be read gets passes too");
        let asked = asked.lock().unwrap().clone();
        (filled, asked)
    }

    /// Regression: beside another operator, three kinds were watched without permission, so no reconcile ever ran.
    #[tokio::test]
    async fn exactly_the_declared_kinds_are_watched_and_suffice_for_the_first_reconcile() {
        for pools_managed in [true, false] {
            let kinds = watched(pools_managed);
            let (filled, asked) = fills(&kinds, &kinds).await;
            assert_eq!(filled, Ok(()), "members.manage={pools_managed}");
            let declared: BTreeSet<String> =
                kinds.iter().map(|k| format!("{}/{}", k.group, k.resource)).collect();
            assert_eq!(asked, declared);
        }
        assert_eq!(
            fills(&watched(true), &watched(false)).await.0,
            Err("StatefulSets"),
            "one that is not permitted"
        );
    }

    #[tokio::test]
    async fn the_operators_status_write_triggers_no_reconcile_and_a_new_token_does() {
        let events = [("1", "one", "Idle"), ("2", "one", "Pending"), ("3", "two", "Pending")];
        let events = events.map(|(version, token, phase)| {
            let object = json!({
                "metadata": {"name": "site-a", "namespace": "objects", "uid": "a", "generation": 1,
                             "resourceVersion": version,
                             "annotations": {"garage.rajsingh.info/verify-redundancy": token}},
                "spec": {},
                "status": {"redundancy": {"verification": {"phase": phase}}},
            });
            watcher::Event::Apply(serde_json::from_value::<ClusterMeta>(object).unwrap())
        });
        for (seen, woken) in [(1, 1), (2, 1), (3, 2)] {
            let (sender, wakes) = mpsc::channel(8);
            let events = stream::iter(events[..seen].iter().cloned().map(Ok));
            Box::pin(pump(events, "GarageClusters", sender, cluster_fingerprint)).await;
            assert_eq!(wakes.len(), woken, "P19: after event {seen}");
        }
    }

    /// Regression: a listing larger than the trigger channel deadlocked. The watch waited for the consumer, which waited for
    /// the cache.
    #[tokio::test]
    async fn a_first_listing_of_more_objects_than_the_channel_holds_fills_the_cache() {
        let (sender, mut wakes) = mpsc::channel(8);
        let node = |i: usize| Node {
            metadata: kube::core::ObjectMeta {
                name: Some(format!("kn-{i}")),
                uid: Some(format!("{i}")),
                ..Default::default()
            },
            ..Node::default()
        };
        let events = std::iter::once(watcher::Event::Init)
            .chain((0..1000).map(move |i| watcher::Event::InitApply(node(i))))
            .chain([watcher::Event::InitDone]);
        let writer = Writer::<Node>::default();
        let store = writer.as_reader();
        let reflected =
            kube::runtime::reflector(writer, stream::iter(events.map(Ok)).chain(stream::pending()));
        let pumped =
            tokio::spawn(pump(reflected, "Nodes", sender, |node| Some((Wake::All, fingerprint(node)))));
        let filled = discarding_triggers(&mut wakes, store.wait_until_ready());
        tokio::time::timeout(Duration::from_secs(5), filled).await.unwrap().unwrap();
        assert_eq!(store.len(), 1000);
        pumped.abort();
    }
}
