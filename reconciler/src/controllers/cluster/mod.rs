//! The controller loop: when each cluster is reconciled, and the order of work in a reconciliation.
//!
//! A reconciliation reads its inputs (the cluster live, other objects from caches, Garage through one live endpoint),
//! calls the pure steps, writes the status once, and performs the actions. Anything that must survive a crash is in the
//! status before an action depends on it. If the status write fails, no action is performed.

use std::collections::{HashMap, HashSet};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use holdfast_crds::v1beta2::GarageCluster;
use kube::Client;
use kube::runtime::controller::{Action as Requeue, Config, ReconcileReason, ReconcileRequest, applier};
use kube::runtime::reflector::{ObjectRef, Store};
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;
use tracing::Instrument as _;

use super::{Context, NotLeading};
use crate::caches::{self, ClusterMeta, Wake, Wakes};
use crate::lease::Leadership;
use crate::observe::kubernetes::Stores;
use crate::{proof, site, spans};

mod disruption_pass;
mod figures;
mod ledger_pass;
#[cfg(feature = "simulation")]
mod measured;
mod memory;
mod metrics;
mod monitoring_pass;
mod observation;
mod pass;
mod read;
mod removal_pass;
mod rollout_pass;
mod service_pass;
mod status_write;
#[cfg(test)]
pub(crate) use service_pass::add_to_status;

#[cfg(feature = "simulation")]
pub use measured::Passes;
pub use metrics::Metrics;

/// Passes under way at once. Each is mostly waiting; the bound is for the API servers' sake.
const CONCURRENCY: u16 = 8;
/// Wakes within this time of the first make one pass. Counted from the last, as the queue itself would, a busy cluster
/// would put every pass off for good.
const GATHER: Duration = Duration::from_millis(300);
/// A pass comes at least this often, also when nothing happens: a proof falls when a node was down.
const IDLE: Duration = Duration::from_secs(60);
/// After a pass that failed.
const FAILED: Duration = Duration::from_secs(10);
/// Deadline of one read of the API server.
const READ_DEADLINE: Duration = Duration::from_secs(5);

/// What the reconciler is told (flags of `serve`).
#[derive(Debug, Clone)]
pub struct Settings {
    /// Pools.
    pub pools: site::Settings,
    /// Shortened waiting times (test beds only).
    pub short_waits: bool,
}

/// Why a pass did not come to its end. The next one tries again; nothing is lost.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server could not be read.
    #[error("{0} could not be read from the API server")]
    Read(&'static str),
    /// What the pass rests on could not be read.
    #[error("{0}")]
    Load(String),
    /// The status could not be written; nothing was done that rests on it.
    #[error("the status could not be written: {0}")]
    Status(String),
    /// Leadership ran out in the middle; nothing more was written.
    #[error("the leader lease is about to expire")]
    NotLeading,
}

impl From<NotLeading> for Error {
    fn from(_: NotLeading) -> Self {
        Self::NotLeading
    }
}

impl Error {
    /// The same in one word: the rest may quote what a server said.
    const fn word(&self) -> &'static str {
        match self {
            Self::Read(_) => "not read",
            Self::Load(_) => "not loaded",
            Self::Status(_) => "status not written",
            Self::NotLeading => "not leading",
        }
    }
}

/// What all passes share.
struct Shared {
    context: Context,
    stores: Stores,
    settings: Settings,
    metrics: Metrics,
    /// Per cluster what spares calls; losing it costs nothing else.
    memories: Mutex<HashMap<ObjectRef<GarageCluster>, Arc<AsyncMutex<memory::Memory>>>>,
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

    /// Forgets a cluster that is gone, and its figures.
    fn forget(&self, cluster: &ObjectRef<GarageCluster>) {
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
        // The watches say why; this says what waits for them.
        tracing::error!(
            kind,
            "cannot reconcile yet: this kind could not be listed; see the error of its watch"
        );
    }
    let shared = Arc::new(Shared { context, stores, settings, metrics, memories: Mutex::default() });
    let config = Config::default().concurrency(CONCURRENCY);
    let passes =
        applier(reconcile, on_error, shared.clone(), clusters.clone(), requests(wakes, clusters), config);
    let mut passes = std::pin::pin!(passes);
    loop {
        tokio::select! {
            pass = passes.next() => match pass {
                // Without a pass: it is gone from the cache.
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

/// [`run_in`] with a context of its own.
pub async fn run(
    client: Client,
    namespace: Option<String>,
    settings: Settings,
    leadership: Leadership,
    metrics: Metrics,
) -> String {
    match Context::new(client, leadership, metrics.actions()) {
        Ok(context) => run_in(context, namespace, settings, metrics).await,
        Err(why) => why,
    }
}

/// Turns wakes into requests; a wake of all is one for each cluster. Each is woken once to begin with: the wakes of the
/// first listing were thrown away.
fn requests(
    wakes: Wakes,
    clusters: Store<ClusterMeta>,
) -> impl futures::Stream<Item = Result<ReconcileRequest<ClusterMeta>, Infallible>> {
    let later = stream::unfold(wakes, |mut wakes| async move { Some((gathered(&mut wakes).await?, wakes)) });
    stream::once(std::future::ready(vec![Wake::All])).chain(later).flat_map(move |wakes| {
        let all = || clusters.state().iter().map(|c| ObjectRef::from(&**c)).collect();
        let one = |wake| match wake {
            Wake::Cluster(cluster) => Some(cluster.into_kind_unchecked(())),
            Wake::All => None,
        };
        let refs: HashSet<_> = wakes.into_iter().map(one).collect::<Option<_>>().unwrap_or_else(all);
        stream::iter(
            refs.into_iter()
                .map(|obj_ref| Ok(ReconcileRequest { obj_ref, reason: ReconcileReason::Unknown })),
        )
    })
}

/// A wake and those that come soon after it; `None`: there will be no more.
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
    let result = pass::run(&name, &shared, &mut memory).instrument(span.clone()).await;
    shared.metrics.pass(&name, started.elapsed(), result.is_ok());
    match &result {
        Ok(_) => span.record("result", "ok"),
        Err(error) => span.record("result", error.word()).record("otel.status_code", "error"),
    };
    drop(span);
    match result {
        Ok(pass::Next::Gone) => {
            shared.forget(&name);
            Ok(Requeue::await_change())
        }
        Ok(pass::Next::Idle) => Ok(Requeue::requeue(IDLE)),
        Ok(pass::Next::Active(after)) => Ok(Requeue::requeue(after.min(IDLE))),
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
