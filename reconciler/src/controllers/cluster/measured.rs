//! Runs single reconciliations without the controller's queue, for the benchmarks.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::Client;
use kube::runtime::reflector::{ObjectRef, Store};
use tokio::task::JoinSet;

use super::{Error, Metrics, Settings, Shared, reconcile_one};
use crate::controller_runtime::lease::Leadership;
use crate::controllers::Context;
use crate::site_objects::caches::{self, ClusterMeta, Wakes};

/// A reconciler that its caller drives.
pub struct Passes {
    shared: Arc<Shared>,
    clusters: Store<ClusterMeta>,
    _wakes: Wakes,
    _watches: JoinSet<&'static str>,
}

impl Passes {
    /// Fills the caches.
    ///
    /// # Errors
    /// What could not be listed.
    pub async fn start(client: Client, settings: Settings, metrics: Metrics) -> Result<Self, String> {
        let mut watches = JoinSet::new();
        let (clusters, stores, mut wakes) =
            caches::start(&client, None, &caches::watched(true), &mut watches);
        caches::filled(&clusters, &stores, &mut wakes, Duration::from_secs(120)).await?;
        let context = Context::new(client, Leadership::always(), metrics.actions())?;
        let shared = Shared {
            context,
            stores,
            settings,
            metrics,
            layout_change: tokio::sync::Mutex::default(),
            memories: Mutex::default(),
            interests: std::sync::Mutex::default(),
        };
        Ok(Self { shared: Arc::new(shared), clusters, _wakes: wakes, _watches: watches })
    }

    /// The clusters that are there.
    pub fn clusters(&self) -> Vec<ObjectRef<GarageCluster>> {
        self.clusters.state().iter().map(|c| ObjectRef::from(&**c).into_kind_unchecked(())).collect()
    }

    /// Reconciles `cluster` once.
    ///
    /// # Errors
    /// As the loop would log it.
    pub async fn pass(&self, cluster: ObjectRef<GarageCluster>) -> Result<(), Error> {
        reconcile_one(cluster, self.shared.clone()).await.map(|_| ())
    }
}
