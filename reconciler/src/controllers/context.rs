//! What all controllers of a process share.

use kube::Client;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use crate::act::{self, Action, Clients, DEADLINE, Endpoints, Outcome};
use crate::controller_runtime::lease::Leadership;
use crate::garage::{Deadlines, Endpoint, Http};

/// The clients, the leadership and the shared metrics of the process. Cloning is cheap.
#[derive(Clone)]
pub struct Context {
    pub(crate) client: Client,
    pub(crate) http: Http,
    leadership: Leadership,
    pub(crate) actions: ActionCounter,
    namespaces: Vec<String>,
}

/// A write was not started because the leader lease could expire before it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the leader lease is about to expire")]
pub(crate) struct NotLeading;

impl Context {
    /// Fails if the HTTP client for Garage's Admin API cannot be created.
    pub fn new(client: Client, leadership: Leadership, actions: ActionCounter) -> Result<Self, String> {
        let http = Http::new(Deadlines::default())
            .map_err(|error| format!("could not create the Admin API client: {error}"))?;
        Ok(Self { client, http, leadership, actions, namespaces: Vec::new() })
    }

    /// Names the namespaces that the process watches. Without any, it watches all.
    #[must_use]
    pub fn watching(self, namespaces: Vec<String>) -> Self {
        Self { namespaces, ..self }
    }

    /// Each watched namespace, or `None` for all.
    pub(crate) fn namespaces(&self) -> impl Iterator<Item = Option<&str>> {
        self.namespaces.iter().map(|it| Some(it.as_str())).chain(self.namespaces.is_empty().then_some(None))
    }

    /// Resolves once this process is the leader. A controller awaits this before it starts its watches.
    pub(crate) async fn leading(&self) {
        self.leadership.clone().gained().await;
    }

    /// Checks that the lease outlasts one write. Call it before every write that does not go through [`Self::perform`].
    pub(crate) fn may_write(&self) -> Result<(), NotLeading> {
        if self.leadership.may_write(DEADLINE) { Ok(()) } else { Err(NotLeading) }
    }

    /// Where actions go: the API server, and the given Garage processes.
    pub(crate) fn clients(&self, running: Vec<Endpoint>) -> Clients {
        let garage = Endpoints::new(self.http.clone(), running);
        Clients { kube: self.client.clone(), namespace: String::new(), garage, ledger: None }
    }

    /// Performs an action that needs only the API server.
    pub(crate) async fn write(&self, action: &Action) -> Result<Outcome, NotLeading> {
        self.perform(action, &self.clients(Vec::new())).await
    }

    /// Performs, logs and counts one action. Its payload is never logged, because it may be a Secret.
    pub(crate) async fn perform(&self, action: &Action, clients: &Clients) -> Result<Outcome, NotLeading> {
        self.may_write()?;
        let outcome = act::perform(action, clients).await;
        let (label, action) = (action.label(), action.name());
        match &outcome {
            Outcome::Executed(_) => {
                tracing::debug!(action, "done");
                self.actions.count(label, "executed");
            }
            Outcome::NotExecuted(refusal) => {
                tracing::info!(action, %refusal, "action not performed");
                self.actions.count(label, "refused");
            }
            Outcome::Unknown(why) => {
                tracing::warn!(action, why, "outcome unknown; the next reconciliation checks it");
                self.actions.count(label, "unknown");
            }
        }
        Ok(outcome)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ActionLabels {
    action: &'static str,
    result: &'static str,
}

/// The metric `actions_total`.
#[derive(Debug, Clone, Default)]
pub struct ActionCounter(Family<ActionLabels, Counter>);

impl ActionCounter {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let counter = Self::default();
        registry.register(
            "actions",
            "Writes to Kubernetes and Garage, by kind and result",
            counter.0.clone(),
        );
        counter
    }

    pub(crate) fn count(&self, action: &'static str, result: &'static str) {
        self.0.get_or_create(&ActionLabels { action, result }).inc();
    }
}
