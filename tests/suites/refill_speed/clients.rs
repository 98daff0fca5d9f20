//! Clients that write and read small objects at a fixed rate, and how long each request took.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use holdfast_tests::Error;
use holdfast_tests::load::Store;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval};

/// The clients always write the same content: one block, which a new disk gets immediately.
pub(crate) const BLOCKS: usize = 1;
const OBJECT: usize = 20_000;
/// Enough keys that none is overwritten while it is read.
const KEYS: usize = 256;

/// Dropping it stops the clients.
pub(crate) struct Clients {
    took: Arc<Mutex<Vec<Duration>>>,
    _asking: JoinSet<()>,
}

/// The clients' latencies.
pub(crate) struct Latency {
    pub median: Duration,
    /// The 99th percentile.
    pub p99: Duration,
}

impl Clients {
    /// A late response delays no other request. Otherwise a slow site would get fewer requests, which would hide its latency.
    pub(crate) fn begin(store: &Arc<Store>, requests_a_second: u32) -> Self {
        let took: Arc<Mutex<Vec<Duration>>> = Arc::default();
        let (store, kept) = (store.clone(), took.clone());
        let mut asking = JoinSet::new();
        asking.spawn(async move {
            // Each turn is two requests.
            let mut turns = interval(Duration::from_secs(2) / requests_a_second);
            let mut under_way = JoinSet::new();
            for key in (0..KEYS).cycle().map(|number| format!("client-{number}")) {
                turns.tick().await;
                while let Some(ended) = under_way.try_join_next() {
                    ended.unwrap();
                }
                let (store, kept) = (store.clone(), kept.clone());
                under_way.spawn(async move {
                    let written = timed(store.put(&key, vec![7; OBJECT].into())).await;
                    let read = timed(store.get(&key)).await;
                    kept.lock().unwrap().extend([written, read]);
                });
            }
        });
        Self { took, _asking: asking }
    }

    pub(crate) fn forget(&self) {
        self.took.lock().unwrap().clear();
    }

    /// The latencies since the start or the last reset.
    pub(crate) fn latency(&self) -> Latency {
        let mut took = self.took.lock().unwrap().clone();
        took.sort_unstable();
        let percentile = |share: usize| *took.get(took.len() * share / 100).expect("no client had an answer");
        Latency { median: percentile(50), p99: percentile(99) }
    }
}

/// A failed request counts as slower than any other.
async fn timed<T>(request: impl Future<Output = Result<T, Error>>) -> Duration {
    let begun = Instant::now();
    request.await.map_or(super::STEP_TIMEOUT, |_| begun.elapsed())
}
