//! Metrics of reconciliations and sites. Labels contain no object names other than the namespace, the cluster and its members.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::runtime::reflector::ObjectRef;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::{Registry, Unit};

use super::health_metrics::{Health, Members};
use super::site_metrics::{Cluster, SiteMetrics, Sites};
use crate::controllers::ActionCounter;
use crate::observe::{GarageView, KubernetesView};
use crate::status::NextStatus;

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ResultLabel {
    result: &'static str,
}

/// The metrics of all reconciles in this process.
#[derive(Debug, Clone)]
pub struct Metrics {
    passes: Family<ResultLabel, Counter>,
    duration: Histogram,
    calls: Family<Cluster, Counter>,
    errors: Family<Cluster, Counter>,
    observed: Family<Cluster, Gauge>,
    actions: ActionCounter,
    sites: Arc<Mutex<BTreeMap<Cluster, SiteMetrics>>>,
    health: Health,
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
            health: Health::default(),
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
        registry.register_collector(Box::new(metrics.health.clone()));
        metrics
    }

    /// The counter of actions, which all controllers share through their [`Context`](crate::controllers::Context).
    pub fn actions(&self) -> ActionCounter {
        self.actions.clone()
    }

    pub(super) fn record_reconcile(&self, cluster: &ObjectRef<GarageCluster>, took: Duration, ok: bool) {
        tracing::debug!(%cluster, ?took, ok, "pass");
        self.passes.get_or_create(&ResultLabel { result: if ok { "ok" } else { "error" } }).inc();
        self.duration.observe(took.as_secs_f64());
    }

    pub(super) fn observed(&self, namespace: &str, cluster: &str, view: &GarageView) {
        let labels = Cluster::new(namespace, cluster);
        self.calls.get_or_create(&labels).inc_by(u64::from(view.calls));
        self.errors.get_or_create(&labels).inc_by(silences(view));
        self.observed.get_or_create(&labels).set(i64::from(view.core.is_ok()));
        self.site_metrics(labels, |site_metrics| site_metrics.record_disks(view));
    }

    pub(super) fn members(&self, namespace: &str, cluster: &str, view: &KubernetesView) {
        if let Some(nodes) = &view.garage_nodes {
            self.site_metrics(Cluster::new(namespace, cluster), |site_metrics| {
                site_metrics.members(nodes.values().map(AsRef::as_ref));
            });
        }
    }

    pub(super) fn operations(
        &self,
        namespace: &str,
        cluster: &str,
        open: Vec<holdfast_crds::operations::operation::Activity>,
    ) {
        self.site_metrics(Cluster::new(namespace, cluster), |site_metrics| site_metrics.operations = open);
    }

    pub(super) fn health(&self, namespace: &str, cluster: &str, members: Members) {
        self.health.set(Cluster::new(namespace, cluster), members);
    }

    /// Records a site's status. Without `news`, it does so only if the site has no metrics yet.
    pub(super) fn record_status(&self, namespace: &str, cluster: &str, next: &NextStatus, news: bool) {
        self.site_metrics(Cluster::new(namespace, cluster), |site_metrics| {
            if news || !site_metrics.is_known() {
                site_metrics.take(next);
            }
        });
    }

    /// Removes the metrics of a deleted cluster.
    pub(super) fn forget(&self, namespace: &str, cluster: &str) {
        let labels = Cluster::new(namespace, cluster);
        self.calls.remove(&labels);
        self.errors.remove(&labels);
        self.observed.remove(&labels);
        self.health.forget(&labels);
        self.sites.lock().unwrap_or_else(PoisonError::into_inner).remove(&labels);
    }

    fn site_metrics(&self, labels: Cluster, change: impl FnOnce(&mut SiteMetrics)) {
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
