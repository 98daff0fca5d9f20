//! The controllers of GarageBuckets, GarageKeys, GarageReferenceGrants and handles.
//!
//! They share one catalog of those objects (`watch.rs`) and one `Session` for each cluster (`session.rs`). A reconcile
//! holds its cluster's session from start to end, so two objects never claim the same bucket at once. The decisions
//! are in `crate::buckets`.

mod bucket;
mod connect;
mod credentials;
mod grant;
mod handle;
mod key;
mod kubernetes;
mod metrics;
mod object;
mod session;
mod watch;

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use holdfast_crds::buckets::{Catalog, GarageBucket, GarageKey, GarageReferenceGrant, Name};
use holdfast_crds::v1beta2::GarageCluster;
use kube::api::{ApiResource, DynamicObject};
use kube::runtime::controller::{Action as Requeue, Config, applier};
use tokio::task::JoinSet;

pub use metrics::Metrics;

use super::Context;
use session::Session;
use watch::Queue;

/// The shortest time between two checks of a settled object.
const SETTLED: Duration = Duration::from_secs(300);
/// With many objects the checks are spread out further: each costs Garage about 30 ms.
const SETTLED_PER_OBJECT: Duration = Duration::from_secs(1);

/// What the controllers are told (flags of `serve`).
#[derive(Debug, Clone)]
pub struct Settings {
    /// The namespaces to watch. Empty means all.
    pub namespaces: Vec<String>,
    /// The DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Bucket,
    Key,
    Grant,
    Handle,
}

impl Kind {
    const ALL: [Self; 4] = [Self::Bucket, Self::Key, Self::Grant, Self::Handle];

    const fn name(self) -> &'static str {
        match self {
            Self::Bucket => "GarageBucket",
            Self::Key => "GarageKey",
            Self::Grant => "GarageReferenceGrant",
            Self::Handle => "GarageCluster",
        }
    }

    fn resource(self) -> ApiResource {
        match self {
            Self::Bucket => ApiResource::erase::<GarageBucket>(&()),
            Self::Key => ApiResource::erase::<GarageKey>(&()),
            Self::Grant => ApiResource::erase::<GarageReferenceGrant>(&()),
            Self::Handle => ApiResource::erase::<GarageCluster>(&()),
        }
    }
}

/// What is remembered of an object. Losing it costs a call or an early retry.
#[derive(Debug, Clone, Copy, Default)]
struct Attempts {
    /// The spec and annotations that were reconciled last.
    face: u64,
    failures: u32,
}

struct Shared {
    context: Context,
    settings: Settings,
    metrics: Metrics,
    catalog: RwLock<Catalog>,
    queues: [Queue; 4],
    sessions: Mutex<HashMap<Name, Arc<tokio::sync::Mutex<Session>>>>,
    attempts: Mutex<HashMap<(Kind, Name), Attempts>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    fn catalog(&self) -> RwLockReadGuard<'_, Catalog> {
        self.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a decision on the catalog. The lock cannot be held across an `await` this way.
    fn decide<T>(&self, decision: impl FnOnce(&Catalog) -> T) -> T {
        decision(&self.catalog())
    }

    fn wake(&self, kind: Kind, name: &Name) {
        self.queues[kind as usize].wake(name);
    }

    fn session(&self, cluster: &Name) -> Arc<tokio::sync::Mutex<Session>> {
        let new = || Arc::new(Session::new(cluster.clone(), self.metrics.clone()).into());
        lock(&self.sessions).entry(cluster.clone()).or_insert_with(new).clone()
    }

    /// When a settled object is checked for drift. The jitter keeps objects that were created together apart.
    fn settled(&self) -> Duration {
        let count = self.decide(|catalog| catalog.buckets.len() + catalog.keys.len());
        let period = SETTLED.max(SETTLED_PER_OBJECT.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX)));
        period.mul_f64(rand::random_range(0.5..1.5))
    }
}

/// Reconciles from the moment of leadership on. Returns only what ended it.
///
/// If the CRDs or permissions are missing, it logs that and waits; the rest of the operator keeps working.
pub async fn run(context: Context, settings: Settings, metrics: Metrics) -> String {
    context.leading().await;
    let shared = Arc::new(Shared {
        context,
        settings,
        metrics,
        catalog: RwLock::default(),
        queues: Kind::ALL.map(Queue::new),
        sessions: Mutex::default(),
        attempts: Mutex::default(),
    });
    let mut tasks = JoinSet::new();
    // A missing grant revokes permissions, so nothing is decided on a catalog that is still loading.
    watch::start(&shared, &mut tasks).await;
    for kind in Kind::ALL {
        let (store, requests) = shared.queues[kind as usize].open();
        let reconcile = move |object: Arc<DynamicObject>, shared| reconcile(kind, Name::of(&*object), shared);
        // No limit on concurrency: the sessions queue the work, and a cluster that is down delays no other.
        let results = applier(
            reconcile,
            |_, never, _| match *never {},
            shared.clone(),
            store,
            requests,
            Config::default(),
        );
        tasks.spawn(results.for_each(|_| async {}).map(move |()| kind.name()));
    }
    tasks.spawn(async move {
        loop {
            shared.decide(|catalog| shared.metrics.count(catalog));
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    });
    match tasks.join_next().await {
        Some(Ok(what)) => format!("the watch or queue of {what} ended"),
        _ => "a task failed".to_owned(),
    }
}

fn reconcile(kind: Kind, name: Name, shared: Arc<Shared>) -> BoxFuture<'static, Result<Requeue, Infallible>> {
    Box::pin(async move {
        let next = match kind {
            Kind::Bucket => object::reconcile::<GarageBucket>(&shared, &name).await,
            Kind::Key => object::reconcile::<GarageKey>(&shared, &name).await,
            Kind::Grant => Box::pin(grant::reconcile(&shared, &name)).await,
            Kind::Handle => Box::pin(handle::reconcile(&shared, &name)).await,
        };
        Ok(next.map_or_else(Requeue::await_change, Requeue::requeue))
    })
}
