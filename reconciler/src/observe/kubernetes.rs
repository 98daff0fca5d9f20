//! The Kubernetes half of an observation.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use holdfast_crds::names::label;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::watch;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolumeClaim, Pod, PodSpec, Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ObjectMeta;

use crate::site_objects::caches::Objects;
pub(crate) use crate::site_objects::caches::{Stores, ready_condition};

/// The objects one reconcile saw. Shared with the caches, never cloned.
#[derive(Debug, Clone)]
pub struct KubernetesView {
    /// The cluster itself.
    pub cluster: Arc<GarageCluster>,
    /// Its GarageNodes (same namespace, `spec.clusterRef.name`), by name; `None` when they could not be read.
    pub garage_nodes: Option<Objects<GarageNode>>,
    /// Its Pods: label `garage.rajsingh.info/cluster`, same namespace.
    pub pods: Vec<Arc<Pod>>,
    /// UIDs of Pods that were observed to terminate, whether or not they still exist.
    pub ended_pods: Arc<VecDeque<String>>,
    /// All Nodes, by name.
    pub nodes: Objects<Node>,
    /// Its DaemonSets, by name.
    pub daemon_sets: Objects<DaemonSet>,
    /// Its StatefulSets, by name.
    pub stateful_sets: Objects<StatefulSet>,
    /// The PersistentVolumeClaims of its members, by name. An `existingClaim` is here only if it has the cluster's label.
    pub claims: Objects<PersistentVolumeClaim>,
    /// Why a workload gets no Pod. The API server's words are under a DaemonSet's name or `StatefulSet/NAME`, and another user of a
    /// member's claims is under `InUse/NAME`. Keys that begin with `Next/` have its refusal of a running member's next Pod.
    pub refused_pods: BTreeMap<String, String>,
    /// Its ConfigMaps, by name.
    pub config_maps: Objects<ConfigMap>,
    /// Its Services, by name.
    pub services: Objects<Service>,
    /// Its PodDisruptionBudgets, by name.
    pub disruption_budgets: Objects<PodDisruptionBudget>,
    /// All PodDisruptionBudgets of its namespace, by name.
    pub namespace_budgets: Objects<PodDisruptionBudget>,
    /// The Pods that stand in for the members of its pools in a drain, by name.
    pub drain_guards: Objects<Pod>,
    /// The Secrets it names or owns, by name. Read live, by name, never listed.
    pub secrets: BTreeMap<String, Arc<Secret>>,
    /// Why a required Secret could not be read. An unread Secret is not a missing one, so no decision is made.
    pub unread: Option<String>,
    /// Why this process's clock cannot be trusted in this reconcile.
    pub clock: Option<&'static str>,
}

/// Why [`KubernetesView::garage_nodes`] is `None`.
pub(crate) const UNREAD_GARAGE_NODES: &str =
    "the GarageNodes could not be read, because one in this namespace cannot be parsed";

impl KubernetesView {
    /// Only what the scheduling of a further Pod depends on.
    pub(crate) fn of_pods(cluster: GarageCluster, pods: &[Pod], nodes: BTreeMap<String, Arc<Node>>) -> Self {
        Self {
            cluster: Arc::new(cluster),
            garage_nodes: None,
            pods: pods.iter().cloned().map(Arc::new).collect(),
            ended_pods: Arc::default(),
            nodes: Arc::new(nodes),
            daemon_sets: Arc::default(),
            stateful_sets: Arc::default(),
            claims: Arc::default(),
            refused_pods: BTreeMap::new(),
            config_maps: Arc::default(),
            services: Arc::default(),
            disruption_budgets: Arc::default(),
            namespace_budgets: Arc::default(),
            drain_guards: Arc::default(),
            secrets: BTreeMap::new(),
            unread: None,
            clock: None,
        }
    }

    /// What a condition says while `unread` is set or the GarageNodes are unknown.
    pub(crate) fn why_unread(&self) -> &str {
        self.unread.as_deref().unwrap_or(UNREAD_GARAGE_NODES)
    }
}

impl KubernetesView {
    /// The Pod template of each workload of storage members.
    pub(crate) fn templates(&self) -> impl Iterator<Item = &PodSpec> {
        let of_pools = self.daemon_sets.values().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        of_pools.chain(
            self.stateful_sets
                .values()
                .filter(|set| !is_of_gateway(&set.metadata))
                .filter_map(|set| set.spec.as_ref()?.template.spec.as_ref()),
        )
    }
}

/// Whether a Pod, a workload or a Service belongs to a gateway.
pub(crate) fn is_of_gateway(object: &ObjectMeta) -> bool {
    object
        .labels
        .as_ref()
        .and_then(|labels| labels.get(label::TIER))
        .is_some_and(|tier| tier == label::TIER_GATEWAY)
}

/// Start of the running `garage` container.
pub(crate) fn started_at(pod: &Pod) -> Option<Timestamp> {
    let containers = &pod.status.as_ref()?.container_statuses;
    let garage = containers.iter().flatten().find(|container| container.name == "garage")?;
    garage.state.as_ref()?.running.as_ref()?.started_at.as_ref().map(|at| at.0)
}

/// A named port of the `garage` container. A Pod keeps its ports until it is replaced, whatever the spec says.
pub(crate) fn container_port(pod: &Pod, name: &str) -> Option<u16> {
    port_of(pod, "garage", name)
}

fn port_of(pod: &Pod, container: &str, name: &str) -> Option<u16> {
    let container = pod.spec.as_ref()?.containers.iter().find(|it| it.name == container)?;
    let port = container.ports.iter().flatten().find(|port| port.name.as_deref() == Some(name))?;
    u16::try_from(port.container_port).ok()
}

/// Where the disk watcher of a Pod listens, if it has one and an address.
pub(crate) fn watcher_address(pod: &Pod) -> Option<SocketAddr> {
    let address = pod.status.as_ref()?.pod_ip.as_deref()?.parse().ok()?;
    Some(SocketAddr::new(address, port_of(pod, watch::CONTAINER, watch::PORT_NAME)?))
}

/// N210: whether the disk watcher is the only container of a Pod that is not ready.
pub(crate) fn lacks_only_watcher(pod: &Pod) -> bool {
    let all = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    all.filter(|it| !it.ready).map(|it| it.name.as_str()).eq([watch::CONTAINER]) && started_at(pod).is_some()
}

/// Whether the Pod's condition `Ready` is True, which it can still be while the Pod terminates.
pub fn has_ready_condition(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
