//! Metrics of reconciliations and sites. Labels contain no object names other than the namespace, the cluster and its members.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use holdfast_crds::v1beta2::GarageCluster;
use kube::runtime::reflector::ObjectRef;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use super::figures::{Cluster, Figures, Sites};
use crate::controllers::ActionCounter;
use crate::observe::{GarageView, KubernetesView};
use crate::status::Parts;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Pass {
    result: &'static str,
}

/// The metrics of all reconciles in this process.
#[derive(Debug, Clone)]
pub struct Metrics {
    passes: Family<Pass, Counter>,
    duration: Histogram,
    calls: Family<Cluster, Counter>,
    errors: Family<Cluster, Counter>,
    observed: Family<Cluster, Gauge>,
    actions: ActionCounter,
    sites: Arc<Mutex<BTreeMap<Cluster, Figures>>>,
}

impl Metrics {
    /// Registers them.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self {
            passes: Family::default(),
            duration: Histogram::new([0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0]),
            calls: Family::default(),
            errors: Family::default(),
            observed: Family::default(),
            actions: ActionCounter::register(registry),
            sites: Arc::default(),
        };
        registry.register("passes", "Reconciliations of a GarageCluster, by result", metrics.passes.clone());
        registry.register_with_unit(
            "pass_duration",
            "Duration of one reconciliation",
            Unit::Seconds,
            metrics.duration.clone(),
        );
        registry.register("admin_calls", "Admin API calls made by reconciliations", metrics.calls.clone());
        registry.register(
            "admin_errors",
            "Admin API responses that a reconciliation did not get, by node or for the whole site",
            metrics.errors.clone(),
        );
        registry.register(
            "garage_observed",
            "1 if the last reconciliation could observe Garage",
            metrics.observed.clone(),
        );
        registry.register_collector(Box::new(Sites(metrics.sites.clone())));
        metrics
    }

    /// The counter of actions, which all controllers share through their [`Context`](crate::controllers::Context).
    pub fn actions(&self) -> ActionCounter {
        self.actions.clone()
    }

    pub(super) fn pass(&self, cluster: &ObjectRef<GarageCluster>, took: Duration, ok: bool) {
        tracing::debug!(%cluster, ?took, ok, "pass");
        self.passes.get_or_create(&Pass { result: if ok { "ok" } else { "error" } }).inc();
        self.duration.observe(took.as_secs_f64());
    }

    pub(super) fn observed(&self, namespace: &str, cluster: &str, view: &GarageView) {
        let labels = Cluster::new(namespace, cluster);
        self.calls.get_or_create(&labels).inc_by(u64::from(view.calls));
        self.errors.get_or_create(&labels).inc_by(silences(view));
        self.observed.get_or_create(&labels).set(i64::from(view.core.is_ok()));
        self.figures(labels, |figures| figures.room(view));
    }

    pub(super) fn members(&self, namespace: &str, cluster: &str, view: &KubernetesView) {
        if let Some(nodes) = &view.garage_nodes {
            self.figures(Cluster::new(namespace, cluster), |figures| {
                figures.members(nodes.values().map(AsRef::as_ref));
            });
        }
    }

    /// Records a site's status. Without `news`, it does so only if the site has no metrics yet.
    pub(super) fn said(&self, namespace: &str, cluster: &str, parts: &Parts, news: bool) {
        self.figures(Cluster::new(namespace, cluster), |figures| {
            if news || !figures.is_known() {
                figures.take(parts);
            }
        });
    }

    /// Removes the metrics of a deleted cluster.
    pub(super) fn forget(&self, namespace: &str, cluster: &str) {
        let labels = Cluster::new(namespace, cluster);
        self.calls.remove(&labels);
        self.errors.remove(&labels);
        self.observed.remove(&labels);
        self.sites.lock().unwrap_or_else(PoisonError::into_inner).remove(&labels);
    }

    fn figures(&self, labels: Cluster, change: impl FnOnce(&mut Figures)) {
        let mut sites = self.sites.lock().unwrap_or_else(PoisonError::into_inner);
        change(sites.entry(labels).or_default());
    }
}

/// Counts the missing responses.
fn silences(view: &GarageView) -> u64 {
    let missing = [
        usize::from(view.core.is_err()),
        view.workers.values().filter(|answer| answer.is_err()).count(),
        view.block_errors.values().filter(|answer| answer.is_err()).count(),
        view.peer_views.iter().flat_map(BTreeMap::values).filter(|answer| answer.is_err()).count(),
    ];
    missing.into_iter().map(|n| u64::try_from(n).unwrap_or(u64::MAX)).sum()
}
