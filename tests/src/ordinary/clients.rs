//! The S3 clients of a site. They reach it through the ready endpoints of its Service.
//!
//! A witness with a key of its own writes all the time, and so shows whether the site has quorum. While it has, each application reads
//! with the credentials that it last took from its Secret.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::Api;
use kube::api::ListParams;
use tokio::time::{Instant, timeout};

use super::invariants::{Invariant, Recorder};
use super::world::SITE;
use crate::error::{Doing as _, Error, Result};
use crate::load::{Load, Store};

/// Longer than the RPC timeout of the site.
const REQUEST: Duration = Duration::from_secs(10);
/// Requests that all fail for this long are an outage, or a revocation.
const LASTING: Duration = Duration::from_secs(25);
/// The manual gives the operator this long to notice that a member has stopped.
pub(super) const NOTICED_WITHIN: Duration = Duration::from_secs(30);
/// Garage stores an object of this size in one block.
pub(super) const OBJECT_SIZE: usize = 8_000;
/// What each application has stored.
const PROBE: &str = "probe";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Credentials {
    pub(super) id: String,
    pub(super) secret: String,
}

/// What the steps so far mean for the credentials of an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Expected {
    /// They work at all times.
    Working,
    /// They may be refused until the mistakes are undone.
    Interrupted,
    /// The application may end with other credentials.
    Replaced,
}

#[derive(Debug, Clone)]
pub(super) struct App {
    /// Also the alias of its bucket.
    pub(super) name: &'static str,
    pub(super) credentials: Credentials,
    pub(super) expected: Expected,
    /// Earlier credentials that must never work again.
    pub(super) revoked: Vec<Credentials>,
    refused_since: Option<Instant>,
}

/// Decides whether the administrator or the operator caused an outage.
#[derive(Debug, Default)]
struct Blame {
    /// When the administrator last stopped a member without being told that this is safe.
    forced_at: Option<Instant>,
    /// The site was deleted, and has not been healthy since.
    is_deleted: bool,
    /// The administrator has accepted the downtime of a change of the replication factor.
    is_announced: bool,
    /// Since when the site, which was healthy then, has had nothing but requests.
    healthy_at: Option<Instant>,
    outage_since: Option<Instant>,
    failed_rounds: u32,
}

impl Blame {
    /// Whether a request has interrupted a healthy site. Even the restart of a single member makes three rounds fail.
    fn is_interrupted(&self) -> bool {
        let is_undisturbed = |since| self.forced_at.is_none_or(|forced| forced + NOTICED_WITHIN < since);
        self.failed_rounds >= 3
            && self.healthy_at.is_some_and(is_undisturbed)
            && !self.is_announced
            && !self.is_deleted
    }

    /// Records a round of requests that began at `begun`, and returns whether the operator has taken quorum away.
    fn round(&mut self, begun: Instant, now: Instant, succeeded: bool) -> bool {
        if succeeded {
            (self.outage_since, self.failed_rounds) = (None, 0);
            return false;
        }
        self.failed_rounds += 1;
        let since = *self.outage_since.get_or_insert(begun);
        let is_excused = self.is_deleted
            || self.is_announced
            || self.forced_at.is_some_and(|forced| since <= forced + NOTICED_WITHIN);
        // On a busy machine, the timeouts of a single round can last that long.
        !is_excused && now - since >= LASTING && self.failed_rounds >= 3
    }
}

#[derive(Default)]
struct State {
    blame: Blame,
    apps: Vec<App>,
    is_paused: bool,
}

pub(super) struct Clients {
    slices: Api<EndpointSlice>,
    recorder: Arc<Recorder>,
    witness: Load,
    state: Mutex<State>,
}

fn is_refusal(error: &Error) -> bool {
    error.to_string().contains("403 Forbidden")
}

async fn in_time<T>(request: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(REQUEST, request).await.map_err(|_| Error::other("no answer in time"))?
}

fn store(app: &str, credentials: &Credentials, endpoint: SocketAddr) -> Store {
    Store::with_key(app, &credentials.id, &credentials.secret, endpoint)
}

impl Clients {
    pub(super) fn new(slices: Api<EndpointSlice>, recorder: Arc<Recorder>, witness: Load) -> Self {
        Self { slices, recorder, witness, state: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the object that an application reads from now on.
    pub(super) async fn add_app(&self, name: &'static str, credentials: &Credentials) -> Result<()> {
        in_time(store(name, credentials, self.endpoints().await?[0]).put(PROBE, Bytes::from(name))).await?;
        let credentials = credentials.clone();
        self.lock().apps.push(App {
            name,
            credentials,
            expected: Expected::Working,
            revoked: Vec::new(),
            refused_since: None,
        });
        Ok(())
    }

    pub(super) fn apps(&self) -> Vec<App> {
        self.lock().apps.clone()
    }

    pub(super) fn change_app(&self, name: &str, change: impl FnMut(&mut App)) {
        self.lock().apps.iter_mut().filter(|app| app.name == name).for_each(change);
    }

    /// The administrator stops a member now, without being told that this is safe.
    pub(super) fn force(&self) {
        self.lock().blame.forced_at = Some(Instant::now());
    }

    pub(super) fn set_deleted(&self, is_deleted: bool) {
        self.lock().blame.is_deleted = is_deleted;
    }

    /// From now on, not even a short outage is accepted, unless the administrator causes it or was told of it.
    pub(super) fn expect_service(&self, is_expected: bool) {
        let blame = &mut self.lock().blame;
        blame.healthy_at = (is_expected && blame.outage_since.is_none()).then(Instant::now);
    }

    /// An announced downtime lasts until requests succeed again.
    pub(super) fn expect_downtime(&self, is_expected: bool) {
        let blame = &mut self.lock().blame;
        blame.is_announced = is_expected || blame.is_announced && blame.outage_since.is_some();
    }

    /// Whether the last round of the witness succeeded.
    pub(super) fn have_quorum(&self) -> bool {
        self.lock().blame.outage_since.is_none()
    }

    /// The witness writes no more, so that a proof covers all that it wrote. It goes on reading.
    pub(super) fn stop_writing(&self) {
        self.lock().is_paused = true;
    }

    pub(super) fn written(&self) -> usize {
        self.witness.objects()
    }

    /// Never empty.
    async fn endpoints(&self) -> Result<Vec<SocketAddr>> {
        let ours = ListParams::default().labels(&format!("kubernetes.io/service-name={SITE}"));
        let slices = self.slices.list(&ours).await.doing(|| "listing endpoints")?;
        let ready = slices.into_iter().flat_map(|slice| slice.endpoints).filter(|endpoint| {
            endpoint.conditions.as_ref().is_none_or(|conditions| conditions.ready != Some(false))
        });
        let addresses = ready
            .flat_map(|endpoint| endpoint.addresses)
            .filter_map(|address| address.parse::<IpAddr>().ok());
        let endpoints: Vec<SocketAddr> = addresses.map(|ip| SocketAddr::new(ip, 3900)).collect();
        if endpoints.is_empty() { Err(Error::other("the Service has no endpoint")) } else { Ok(endpoints) }
    }

    pub(super) async fn watch(self: Arc<Self>) {
        for turn in 0..usize::MAX {
            let begun = Instant::now();
            let round = self.witness_round(turn).await;
            let (had_quorum, now) = (self.have_quorum(), Instant::now());
            let is_fault = self.lock().blame.round(begun, now, round.is_ok());
            let is_interrupted = self.lock().blame.is_interrupted();
            match round {
                Ok(endpoint) => {
                    if !had_quorum {
                        self.recorder.note("# requests succeed again");
                    }
                    self.app_round(endpoint).await;
                }
                Err(error) if is_interrupted => {
                    self.recorder
                        .fail(Invariant::Serving, format!("a healthy site has stopped serving: {error}"));
                }
                Err(error) if is_fault => self
                    .recorder
                    .fail(Invariant::Quorum, format!("every request has failed for {LASTING:?}: {error}")),
                Err(error) if had_quorum => self.recorder.note(&format!("# requests fail: {error}")),
                Err(_) => {}
            }
            tokio::time::sleep(Duration::from_secs(2)).await;
        }
    }

    /// Returns the endpoint that answered. Like an S3 client, the witness tries again when one fails.
    async fn witness_round(&self, turn: usize) -> Result<SocketAddr> {
        let mut endpoints = self.endpoints().await?;
        let first = turn % endpoints.len();
        endpoints.rotate_left(first);
        let mut failures = Vec::new();
        for endpoint in endpoints {
            let is_paused = self.lock().is_paused;
            let answer = if is_paused {
                in_time(self.witness.store().get_at(endpoint, PROBE)).await.map(drop)
            } else {
                self.witness.store().set_endpoints(&[endpoint]);
                in_time(self.witness.write(1, OBJECT_SIZE)).await
            };
            match answer {
                Ok(()) => return Ok(endpoint),
                Err(error) => failures.push(error.to_string()),
            }
        }
        Err(Error::other(failures.join("; ")))
    }

    async fn app_round(&self, endpoint: SocketAddr) {
        for app in self.apps() {
            let answer = in_time(store(app.name, &app.credentials, endpoint).get(PROBE)).await;
            let is_refused =
                answer.as_ref().is_err_and(|error| is_refusal(error) || error.to_string().contains("404"));
            self.change_app(app.name, |app| {
                if !is_refused || app.expected != Expected::Working {
                    app.refused_since = None;
                } else if app.refused_since.get_or_insert_with(Instant::now).elapsed() >= LASTING {
                    self.recorder.fail(
                        Invariant::Credentials,
                        format!("{} has been locked out for {LASTING:?}: {answer:?}", app.name),
                    );
                }
            });
        }
    }

    /// Stores the object that the witness reads while it does not write.
    pub(super) async fn prepare(&self) -> Result<()> {
        self.witness.store().put(PROBE, Bytes::from(PROBE)).await?;
        self.witness.write(20, OBJECT_SIZE).await
    }

    /// Reads every acknowledged object through all endpoints in turn.
    pub(super) async fn read_back(&self) -> Result<()> {
        self.witness.store().set_endpoints(&self.endpoints().await?);
        self.witness.verify().await.map(drop)
    }

    /// Succeeds if these credentials can read the application's object, and write, through every endpoint.
    pub(super) async fn use_bucket(&self, app: &str, credentials: &Credentials) -> Result<()> {
        for endpoint in self.endpoints().await? {
            let store = store(app, credentials, endpoint);
            if in_time(store.get(PROBE)).await? != app.as_bytes() {
                return Err(Error::other("its object has other content"));
            }
            in_time(store.put("written", Bytes::new())).await?;
        }
        Ok(())
    }

    /// Succeeds if an endpoint refuses these credentials and none accepts them.
    pub(super) async fn is_refused(&self, app: &str, credentials: &Credentials) -> Result<()> {
        let mut is_refused = false;
        for endpoint in self.endpoints().await? {
            match in_time(store(app, credentials, endpoint).get(PROBE)).await {
                Ok(_) => {
                    return Err(Error::other(format!("key {} still reads at {endpoint}", credentials.id)));
                }
                Err(error) => is_refused |= is_refusal(&error),
            }
        }
        if is_refused { Ok(()) } else { Err(Error::other("no endpoint has answered")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether requests that fail from second 100 until `until` are the operator's fault.
    fn is_fault(forced_at: Option<u64>, is_deleted: bool, until: u64) -> bool {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut blame = Blame { forced_at: forced_at.map(at), is_deleted, ..Blame::default() };
        assert!(!blame.round(at(0), at(1), false) && !blame.round(at(50), at(51), true));
        (100..until).any(|second| blame.round(at(second), at(second + 1), false))
    }

    #[test]
    fn a_short_outage_is_a_fault_only_on_a_site_that_has_had_nothing_but_requests() {
        let now = Some(Instant::now());
        let outage = || Blame { healthy_at: now, failed_rounds: 3, ..Blame::default() };
        assert!(outage().is_interrupted());
        for excused in [
            Blame { healthy_at: None, ..outage() },
            Blame { forced_at: now, ..outage() },
            Blame { is_announced: true, ..outage() },
        ] {
            assert!(!excused.is_interrupted(), "{excused:?}");
        }
    }

    #[test]
    fn a_lasting_outage_is_a_fault_unless_the_administrator_has_just_caused_it() {
        assert!(is_fault(None, false, 130));
        assert!(is_fault(Some(60), false, 130));
        assert!(!is_fault(None, false, 120));
        assert!(!is_fault(Some(80), false, 900));
        assert!(!is_fault(None, true, 900));
    }
}
