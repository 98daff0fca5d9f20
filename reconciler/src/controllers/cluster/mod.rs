//! The controller loop: when each cluster is reconciled, and the order of work in a reconciliation.
//!
//! A reconciliation reads its inputs (the cluster live, other objects from caches, Garage through one live endpoint),
//! calls the pure `decision`, writes the status once, and performs the actions. Anything that must survive a crash is in the
//! status before an action depends on it. If the status write fails, no action is performed.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::runtime::controller::{Action as Requeue, Config, ReconcileReason, ReconcileRequest, applier};
use kube::runtime::reflector::{ObjectRef, Store};
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;
use tracing::Instrument as _;

use super::{Context, NotLeading};
use crate::controller_runtime::spans;
use crate::observe::kubernetes::Stores;
use crate::operations::proof;
use crate::site;
use crate::site_objects::caches::{self, ClusterMeta, Wake, Wakes};
use crate::site_objects::load;
use crate::site_objects::node_interest::NodeInterest;

mod admission_io;

mod disks_io;
mod executor;
mod factor_io;
mod federation_io;
mod files_io;
mod gateways_deletion;
mod gateways_read;
mod health_metrics;

mod inputs;

mod ledger_io;
mod maintenance_io;
#[cfg(feature = "simulation")]
mod measured;
mod memory;
mod metrics;
mod monitoring_io;
mod needs;
mod observation;
mod off_site_io;
mod outcomes;
mod read;
mod reconcile;
mod remote_io;

mod replace_disk_io;

mod rpc_secret_io;
mod site_metrics;
mod snapshots;
mod status_write;

#[cfg(feature = "simulation")]
pub use measured::Passes;
pub use metrics::Metrics;

/// The maximum number of concurrent reconciles. They mostly wait for I/O, so the limit is there to protect the API servers.
const CONCURRENCY: u16 = 8;
/// Triggers within this time of the first are merged into one reconcile. The queue's own debounce counts from the last,
/// which would starve a busy cluster.
const GATHER: Duration = Duration::from_millis(300);
/// The longest time between reconciles. An idle site needs them too, because an outage invalidates its proof.
const IDLE: Duration = Duration::from_secs(60);
/// The delay after a failed reconcile.
const FAILED: Duration = Duration::from_secs(10);

/// The reconciler's settings, from the flags of `serve`.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The settings for members.
    pub pools: site::Settings,
    /// Shortened waiting times, for test environments only.
    pub short_waits: bool,
}

/// Why a reconcile failed. The next one retries, and nothing is lost.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The GarageCluster could not be read, for this cause.
    #[error("the GarageCluster could not be read from the API server: {0}")]
    Read(String),
    /// The inputs of the reconcile could not be read.
    #[error("{0}")]
    Load(String),
    /// The status could not be written. No action that depends on it was performed.
    #[error("the status could not be written: {0}")]
    Status(String),
    /// Leadership expired during the reconcile. Nothing more was written.
    #[error("the leader lease is about to expire")]
    NotLeading,
}

impl From<NotLeading> for Error {
    fn from(_: NotLeading) -> Self {
        Self::NotLeading
    }
}

impl Error {
    /// The kind of error as one word. The full message may quote a server's response.
    fn word(&self) -> &'static str {
        match self {
            Self::Read(_) => "not read",

            Self::Load(_) => "not loaded",
            Self::Status(_) => "status not written",
            Self::NotLeading => "not leading",
        }
    }
}

/// What all reconciles share.
struct Shared {
    context: Context,
    stores: Stores,
    settings: Settings,
    metrics: Metrics,
    /// Edge gateways share a layout with each other and with their site. Changes that were staged together would block each other.
    layout_change: AsyncMutex<()>,
    /// Per-cluster state that saves calls. Losing it has no other effect.
    memories: Mutex<HashMap<ObjectRef<GarageCluster>, Arc<AsyncMutex<memory::Memory>>>>,
    /// The Nodes that concern each cluster. For one without an entry, all do.
    interests: Mutex<HashMap<ObjectRef<GarageCluster>, NodeInterest>>,
}

impl Shared {
    /// The waiting times of the proof.
    fn timings(&self) -> proof::Timings {
        if self.settings.short_waits { proof::Timings::short() } else { proof::Timings::default() }
    }

    fn memory(&self, cluster: &ObjectRef<GarageCluster>) -> Arc<AsyncMutex<memory::Memory>> {
        let mut memories = self.memories.lock().unwrap_or_else(PoisonError::into_inner);
        memories.entry(cluster.clone()).or_default().clone()
    }

    /// Notes which Nodes concern a cluster. A reconcile does this before it reads them, so that it misses no change.
    fn note_interest(&self, name: &ObjectRef<GarageCluster>, cluster: Arc<GarageCluster>) {
        let mut interests = self.interests.lock().unwrap_or_else(PoisonError::into_inner);
        interests.insert(name.clone(), NodeInterest::of(&load::cached(cluster, &self.stores)));
    }

    /// The clusters that a trigger is for.
    fn woken(&self, wake: Wake, clusters: &Store<ClusterMeta>) -> Vec<ObjectRef<GarageCluster>> {
        let all = || clusters.state().into_iter().map(|it| ObjectRef::from(&*it).into_kind_unchecked(()));
        match wake {
            Wake::Cluster(cluster) => vec![cluster],
            Wake::Namespace(namespace) => {
                all().filter(|it| it.namespace.as_ref() == Some(&namespace)).collect()
            }
            Wake::Node(name) => {
                let (nodes, interests) = (
                    self.stores.nodes.of("", ""),
                    self.interests.lock().unwrap_or_else(PoisonError::into_inner),
                );
                let node = nodes.get(&name).map(AsRef::as_ref);
                all().filter(|it| interests.get(it).is_none_or(|it| it.includes(&name, node))).collect()
            }
            Wake::All => all().collect(),
        }
    }

    /// Drops the state and metrics of a deleted cluster.
    fn forget(&self, cluster: &ObjectRef<GarageCluster>) {
        self.interests.lock().unwrap_or_else(PoisonError::into_inner).remove(cluster);
        self.memories.lock().unwrap_or_else(PoisonError::into_inner).remove(cluster);
        self.metrics.forget(cluster.namespace.as_deref().unwrap_or_default(), &cluster.name);
    }
}

/// Reconciles one namespace (or all) from the moment of leadership on. Returns only what ended it.
pub async fn run_in(
    context: Context,
    namespace: Option<String>,
    settings: Settings,
    metrics: Metrics,
) -> String {
    context.leading().await;
    let mut watches = JoinSet::new();
    let kinds = caches::watched(settings.pools.manage);
    let (clusters, stores, mut wakes) =
        caches::start(&context.client, namespace.as_deref(), &kinds, &mut watches);
    while let Err(kind) = caches::filled(&clusters, &stores, &mut wakes, Duration::from_secs(30)).await {
        // The watches log the cause. This logs what is waiting for them.
        tracing::error!(
            kind,
            "cannot reconcile yet: this kind could not be listed; see the error of its watch"
        );
    }
    let shared = Arc::new(Shared {
        context,
        stores,
        settings,
        metrics,
        layout_change: AsyncMutex::default(),
        memories: Mutex::default(),
        interests: Mutex::default(),
    });
    let config = Config::default().concurrency(CONCURRENCY);
    let requests = requests(wakes, shared.clone(), clusters.clone());
    let reconciles = applier(reconcile, on_error, shared.clone(), clusters, requests, config);
    let mut reconciles = std::pin::pin!(reconciles);
    loop {
        tokio::select! {
            result = reconciles.next() => match result {
                // Without a reconcile: it is gone from the cache.
                Some(Err(kube::runtime::controller::Error::ObjectNotFound(gone))) => {
                    shared.forget(&gone.into_kind_unchecked(()));
                }
                // An error was already logged.
                Some(_) => {}
                None => return "the reconcile queue ended".to_owned(),
            },
            watch = watches.join_next() => return match watch {
                Some(Ok(kind)) => format!("the watch of {kind} ended"),
                _ => "a watch failed".to_owned(),
            },
        }
    }
}

/// Converts triggers into one request per affected cluster. Every cluster is requested once at the start, because the
/// triggers of the initial listing were discarded.
fn requests(
    wakes: Wakes,
    shared: Arc<Shared>,
    clusters: Store<ClusterMeta>,
) -> impl futures::Stream<Item = Result<ReconcileRequest<ClusterMeta>, Infallible>> {
    let polled = disks_io::changes(shared.clone(), clusters.clone()).boxed();
    let later = stream::unfold(wakes, |mut wakes| async move { Some((gathered(&mut wakes).await?, wakes)) });
    stream::once(std::future::ready(vec![Wake::All])).chain(stream::select(later, polled)).flat_map(
        move |wakes| {
            let woken =
                HashSet::<Wake>::from_iter(wakes).into_iter().flat_map(|wake| shared.woken(wake, &clusters));
            let refs: HashSet<_> = woken.map(|cluster| cluster.into_kind_unchecked(())).collect();
            stream::iter(
                refs.into_iter()
                    .map(|obj_ref| Ok(ReconcileRequest { obj_ref, reason: ReconcileReason::Unknown })),
            )
        },
    )
}

/// The next trigger and those that follow shortly after it. `None` if the channel is closed.
async fn gathered(wakes: &mut Wakes) -> Option<Vec<Wake>> {
    let mut all = vec![wakes.recv().await?];
    tokio::time::sleep(GATHER).await;
    while let Ok(wake) = wakes.try_recv() {
        all.push(wake);
    }
    Some(all)
}

async fn reconcile_one(name: ObjectRef<GarageCluster>, shared: Arc<Shared>) -> Result<Requeue, Error> {
    let memory = shared.memory(&name);
    let mut memory = memory.lock().await;
    let started = tokio::time::Instant::now();
    let span = spans::pass(name.namespace.as_deref(), &name.name);
    let result = Box::pin(reconcile::run(&name, &shared, &mut memory)).instrument(span.clone()).await;
    shared.metrics.record_reconcile(&name, started.elapsed(), result.is_ok());
    match &result {
        Ok(_) => span.record("result", "ok"),
        Err(error) => span.record("result", error.word()).record("otel.status_code", "error"),
    };
    drop(span);
    match result {
        Ok(reconcile::Next::Gone) => {
            shared.forget(&name);
            Ok(Requeue::await_change())
        }
        Ok(reconcile::Next::Idle) => Ok(Requeue::requeue(IDLE)),
        Ok(reconcile::Next::Active(after)) => Ok(Requeue::requeue(after.min(IDLE))),
        Err(error) => Err(error),
    }
}

#[allow(clippy::needless_pass_by_value)] // The shape that `applier` asks for.
fn reconcile(
    cluster: Arc<ClusterMeta>,
    shared: Arc<Shared>,
) -> futures::future::BoxFuture<'static, Result<Requeue, Error>> {
    Box::pin(reconcile_one(ObjectRef::from(&*cluster).into_kind_unchecked(()), shared))
}

#[allow(clippy::needless_pass_by_value)] // The shape that `applier` asks for.
fn on_error(cluster: Arc<ClusterMeta>, error: &Error, _: Arc<Shared>) -> Requeue {
    tracing::warn!(cluster = %ObjectRef::from(&*cluster), %error, "pass");
    Requeue::requeue(FAILED)
}
