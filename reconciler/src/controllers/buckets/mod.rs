//! The controllers of GarageBuckets, GarageKeys, GarageReferenceGrants and handles.
//!
//! They share one directory of those objects (`watch.rs`), and take turns at each cluster (`gate.rs`), so two objects never
//! claim the same bucket at once. The decisions are in `crate::buckets`.

mod adoption;
mod bucket;
mod connect;
mod credentials;
mod deletion;
mod filing;
mod gate;
mod grant;
mod handle;
mod handover;
mod key;
mod kubernetes;
mod ledger;
mod loss;
mod memory;
mod metrics;
mod object;
mod queue;
mod records;
mod recovery;
mod retirement;
mod revocation;
mod rotation;
mod running;
mod secret;
mod session;
mod triggers;
mod unowned;
mod usage;
mod watch;

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockWriteGuard};
use std::time::Duration;

use futures::FutureExt as _;
use holdfast_crds::buckets::{GarageBucket, GarageKey, GarageReferenceGrant, Name};
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Secret;
use kube::api::ApiResource;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tracing::Instrument as _;

pub use metrics::Metrics;

use super::Context;
use crate::buckets::directory::Directory;
use gate::Gate;
use queue::Queue;

/// The time within which a settled object is checked again.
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
    /// The record of a key.
    Record,
    /// The keys of a GarageCluster that have no object.
    Unowned,
}

impl Kind {
    const ALL: [Self; 6] = [Self::Bucket, Self::Key, Self::Grant, Self::Handle, Self::Record, Self::Unowned];

    const fn name(self) -> &'static str {
        match self {
            Self::Bucket => "GarageBucket",
            Self::Key => "GarageKey",
            Self::Grant => "GarageReferenceGrant",
            Self::Handle | Self::Unowned => "GarageCluster",
            Self::Record => "Secret",
        }
    }

    fn resource(self) -> ApiResource {
        match self {
            Self::Bucket => ApiResource::erase::<GarageBucket>(&()),
            Self::Key => ApiResource::erase::<GarageKey>(&()),
            Self::Grant => ApiResource::erase::<GarageReferenceGrant>(&()),
            Self::Handle | Self::Unowned => ApiResource::erase::<GarageCluster>(&()),
            Self::Record => ApiResource::erase::<Secret>(&()),
        }
    }
}

/// What is remembered of an object. Losing it costs a call or an early retry.
#[derive(Debug, Clone, Copy, Default)]
struct Attempts {
    /// The spec and annotations that were reconciled last.
    face: u64,
    failures: u32,
    /// When the watch first showed that it is being deleted, and whether that began while no operator was watching.
    deletion: Option<(tokio::time::Instant, bool)>,
}

struct Shared {
    context: Context,
    settings: Settings,
    metrics: Metrics,
    directory: RwLock<Directory>,
    /// The newest known resource version of each record.
    versions: Mutex<HashMap<Name, u64>>,
    /// The namespaces whose permitted references have changed since the last round.
    regranted: Mutex<BTreeSet<String>>,
    /// Signals an addition to those.
    access: Notify,
    queues: [Arc<Queue>; 6],
    gates: Mutex<HashMap<Name, Arc<Gate>>>,
    /// Tells an object that waits for its turn that its priority may have changed.
    waiting: Mutex<HashMap<(Kind, Name), Arc<Notify>>>,
    attempts: Mutex<HashMap<(Kind, Name), Attempts>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    /// Runs a decision on the directory. The lock cannot be held across an `await` this way.
    fn decide<T>(&self, decision: impl FnOnce(&Directory) -> T) -> T {
        decision(&self.directory.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn edit(&self) -> RwLockWriteGuard<'_, Directory> {
        self.directory.write().unwrap_or_else(PoisonError::into_inner)
    }

    fn enqueue(&self, kind: Kind, name: &Name) {
        self.queues[kind as usize].enqueue(name);
        if let Some(waiting) = lock(&self.waiting).get(&(kind, name.clone())) {
            waiting.notify_one();
        }
    }

    /// The time within which a settled object is checked for drift.
    fn period(&self) -> Duration {
        let count = self.decide(|directory| directory.buckets.len() + directory.keys.len());
        SETTLED.max(SETTLED_PER_OBJECT.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX)))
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
        directory: RwLock::default(),
        versions: Mutex::default(),
        regranted: Mutex::default(),
        access: Notify::new(),
        queues: std::array::from_fn(|_| Arc::default()),
        gates: Mutex::default(),
        waiting: Mutex::default(),
        attempts: Mutex::default(),
    });
    let mut tasks = JoinSet::new();
    // A missing grant revokes permissions, so nothing is decided on a directory that is still loading.
    watch::start(&shared, &mut tasks).await;
    for kind in Kind::ALL {
        let of_task = shared.clone();
        // No limit on concurrency: the gates queue the work, and a cluster that is down delays no other.
        let work = shared.queues[kind as usize].open(move |name| {
            let span =
                tracing::info_span!("reconciling object", object.kind = kind.name(), object.name = %name);
            reconcile(kind, name, of_task.clone()).instrument(span)
        });
        tasks.spawn(work.map(move |()| kind.name()));
    }
    tasks.spawn(triggers::follow_access(shared.clone()));
    tasks.spawn(async move {
        loop {
            let (period, now) = (shared.period(), tokio::time::Instant::now());
            shared.decide(|directory| {
                shared.metrics.count(directory);
                shared.metrics.usage.prune(directory, period, now);
            });
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    });
    match tasks.join_next().await {
        Some(Ok(what)) => format!("the watch or queue of {what} ended"),
        _ => "a task failed".to_owned(),
    }
}

async fn reconcile(kind: Kind, name: Name, shared: Arc<Shared>) -> Option<Duration> {
    match kind {
        Kind::Bucket => object::reconcile::<GarageBucket>(&shared, &name).await,
        Kind::Key => object::reconcile::<GarageKey>(&shared, &name).await,
        Kind::Grant => Box::pin(grant::reconcile(&shared, &name)).await,
        Kind::Handle => Box::pin(handle::reconcile(&shared, &name)).await,
        Kind::Record => revocation::reconcile(&shared, &name).await,
        Kind::Unowned => Some(unowned::reconcile(&shared, &name).await),
    }
}
