//! Metrics of the bucket and key controllers.

use holdfast_crds::buckets::{Catalog, Name};
use holdfast_crds::reports::conditions::ConditionType;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use super::Kind;
use super::usage::Readings;
use crate::buckets::condition;
use crate::buckets::loss::State;
use crate::buckets::unowned::Unowned;

type Labels<const N: usize> = [(&'static str, &'static str); N];

const PHASES: [&str; 6] = ["Pending", "Creating", "Ready", "Expired", "Deleting", "Failed"];

fn unowned_labels(cluster: &Name, is_retained: bool) -> [(&'static str, String); 3] {
    [
        ("namespace", cluster.namespace.clone()),
        ("cluster", cluster.name.clone()),
        ("retained", is_retained.to_string()),
    ]
}

/// The metrics. Cloning shares them.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    objects: Family<Labels<2>, Gauge>,
    unadopted: Family<Labels<1>, Gauge>,
    vanished: Family<Labels<1>, Gauge>,
    unowned: Family<[(&'static str, String); 3], Gauge>,
    reconciles: Family<Labels<2>, Counter>,
    drift: Family<Labels<1>, Counter>,
    calls: Family<Labels<1>, Counter>,
    pub(super) usage: Readings,
}

impl Metrics {
    /// Creates and registers them.
    pub fn register(registry: &mut Registry) -> Self {
        let all = Self::default();
        registry.register(
            "buckets_objects",
            "GarageBuckets and GarageKeys, by kind and phase",
            all.objects.clone(),
        );
        registry.register(
            "buckets_unadopted",
            "Objects whose differences wait for acceptance, by kind",
            all.unadopted.clone(),
        );
        registry.register(
            "buckets_vanished",
            "Objects that wait because Garage has lost buckets or keys, by kind",
            all.vanished.clone(),
        );
        registry.register(
            "buckets_unowned_keys",
            "Keys that still work although no GarageKey manages them",
            all.unowned.clone(),
        );
        registry.register(
            "buckets_reconciles",
            "Reconciles of buckets and keys, by kind and result",
            all.reconciles.clone(),
        );
        registry.register(
            "buckets_drift_repairs",
            "Reconciles that repaired drift, by kind",
            all.drift.clone(),
        );
        registry.register(
            "buckets_admin_calls",
            "Admin API calls for buckets and keys, by call",
            all.calls.clone(),
        );
        registry.register_collector(Box::new(all.usage.clone()));
        all.count(&Catalog::default());
        all
    }

    pub(super) fn count(&self, catalog: &Catalog) {
        let buckets = catalog.buckets.values().map(|one| {
            one.status.as_ref().map(|status| (&status.phase, &status.conditions, State::of(&**one)))
        });
        let keys = catalog.keys.values().map(|one| {
            one.status.as_ref().map(|status| (&status.phase, &status.conditions, State::of(&**one)))
        });
        for (kind, statuses) in [(Kind::Bucket, buckets.collect::<Vec<_>>()), (Kind::Key, keys.collect())] {
            let set = |gauge: &Gauge, count: usize| gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
            for phase in PHASES {
                let phases = statuses
                    .iter()
                    .map(|status| status.and_then(|(phase, ..)| phase.as_deref()).unwrap_or("Pending"));
                set(
                    &self.objects.get_or_create(&[("kind", kind.name()), ("phase", phase)]),
                    phases.filter(|one| *one == phase).count(),
                );
            }
            let vanished = statuses.iter().flatten().filter(|(.., state)| state.code().is_some());
            set(&self.vanished.get_or_create(&[("kind", kind.name())]), vanished.count());
            let adopted = statuses
                .iter()
                .flatten()
                .filter_map(|(_, conditions, _)| condition(conditions, ConditionType::Adopted));
            set(
                &self.unadopted.get_or_create(&[("kind", kind.name())]),
                adopted.filter(|one| one.status == "False").count(),
            );
        }
    }

    /// Sets the series of a cluster, or removes them.
    pub(super) fn unowned(&self, cluster: &Name, keys: Option<&[Unowned]>) {
        for is_retained in [false, true] {
            let labels = unowned_labels(cluster, is_retained);
            if let Some(keys) = keys {
                let count = keys.iter().filter(|key| key.is_retained == is_retained).count();
                self.unowned.get_or_create(&labels).set(i64::try_from(count).unwrap_or(i64::MAX));
            } else {
                self.unowned.remove(&labels);
            }
        }
    }

    pub(super) fn has_unowned(&self, cluster: &Name) -> bool {
        let has = |is_retained| {
            self.unowned.get(&unowned_labels(cluster, is_retained)).is_some_and(|keys| keys.get() > 0)
        };
        has(false) || has(true)
    }

    pub(super) fn reconciled(&self, kind: Kind, is_ok: bool) {
        self.reconciles
            .get_or_create(&[("kind", kind.name()), ("result", if is_ok { "ok" } else { "error" })])
            .inc();
    }

    pub(super) fn repaired(&self, kind: Kind) {
        self.drift.get_or_create(&[("kind", kind.name())]).inc();
    }

    pub(super) fn called(&self, call: &'static str) {
        self.calls.get_or_create(&[("call", call)]).inc();
    }
}
