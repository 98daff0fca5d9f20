//! The calls to other sites: their Admin APIs, and the dials of their nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::resources::spec::{RemoteCluster, SecretKeyRef};
use k8s_openapi::api::core::v1::Secret as KubernetesSecret;
use kube::{Api, ResourceExt as _};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::Shared;
use crate::act::Dial;
use crate::garage::{AdminUrl, Client, Dialed, Endpoint, Http, Secret};
use crate::observe::{Ask, GarageView, KubernetesView, Limits, observe_garage};
use crate::operations::federation::probe::{self, Probe, Remote};
use crate::operations::federation::{self, Attempts};
use crate::site_objects::load;

/// The time between two probes while the federation is ready.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);
/// The time between two rounds of dials.
const DIAL_INTERVAL: Duration = Duration::from_secs(10);
/// Each call costs Garage a slow hash of the token.
const DIALS_AT_ONCE: usize = 4;

/// What is remembered of the other sites. Losing it costs calls.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) probes: Vec<Probe>,
    /// The token of each entry that has answered, by zone.
    tokens: BTreeMap<String, Secret>,
    probed_at: Option<Instant>,
    /// Nothing depended on a current probe in the last reconcile.
    pub(super) is_calm: bool,
    attempts: Arc<Mutex<Attempts>>,
    round: Option<(JoinHandle<()>, Instant)>,
}

impl Memory {
    pub(super) fn attempts(&self) -> Attempts {
        self.attempts.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The sites that share this one's layout, each with its token.
    fn related<'a>(&'a self, view: &'a KubernetesView) -> impl Iterator<Item = (&'a Remote, &'a Secret)> {
        let related = self.probes.iter().filter(|probe| probe.is_of_our_federation(view));
        related.filter_map(|probe| Some((probe.answer.as_ref().ok()?, self.tokens.get(&probe.entry.zone)?)))
    }

    /// A client for each of them.
    pub(super) fn clients(&self, shared: &Shared, view: &KubernetesView) -> Vec<Client> {
        self.related(view)
            .map(|(remote, token)| Client::at(&shared.context.http, remote.url.clone(), token.clone()))
            .collect()
    }
}

/// Whether this operator takes part in the site's federation. Beside another operator, that one restarts the members.
pub(super) fn takes_part(shared: &Shared, view: &KubernetesView) -> bool {
    shared.settings.pools.manage && federation::is_federated(view)
}

/// Asks the Admin API of each other site, unless the last answers will do.
pub(super) async fn probe(shared: &Shared, view: &KubernetesView, memory: &mut Memory, is_urgent: bool) {
    let entries: Vec<&RemoteCluster> =
        probe::entries(&view.cluster).filter(|_| takes_part(shared, view)).collect();
    let is_same = entries.iter().copied().eq(memory.probes.iter().map(|probe| &probe.entry));
    if is_same
        && memory.is_calm
        && !is_urgent
        && memory.probed_at.is_some_and(|at| at.elapsed() < PROBE_INTERVAL)
    {
        return;
    }
    let earlier =
        |entry: &RemoteCluster| memory.probes.iter().find(|it| it.entry == *entry)?.answer.as_ref().ok();
    let answers =
        futures::future::join_all(entries.iter().map(|entry| ask(shared, view, entry, earlier(entry)))).await;
    (memory.probes, memory.tokens, memory.probed_at) = (Vec::new(), BTreeMap::new(), Some(Instant::now()));
    for (entry, answer) in entries.into_iter().zip(answers) {
        memory.tokens.extend(answer.iter().map(|(_, token)| (entry.zone.clone(), token.clone())));
        memory.probes.push(Probe { entry: entry.clone(), answer: answer.map(|(remote, _)| remote) });
    }
}

async fn ask(
    shared: &Shared,
    view: &KubernetesView,
    entry: &RemoteCluster,
    earlier: Option<&Remote>,
) -> Result<(Remote, Secret), String> {
    let url = entry.connection.admin_api_endpoint.parse::<AdminUrl>().map_err(|error| error.to_string())?;
    let token = token(shared, view, entry).await?;
    let client = Client::at(&shared.context.http, url.clone(), token.clone());
    let earlier = earlier.and_then(|it| Some((&it.layout, it.factor?)));
    let ((_, nodes), (layout, factor)) =
        tokio::try_join!(client.status(), client.layout_and_factor_since(earlier))
            .map_err(|error| format!("{url}: {error}"))?;
    Ok((Remote { url, nodes, layout, factor }, token))
}

/// The entry's token, or else this site's.
async fn token(shared: &Shared, view: &KubernetesView, entry: &RemoteCluster) -> Result<Secret, String> {
    let own = view.cluster.spec.admin.as_ref().and_then(|admin| admin.admin_token_secret_ref.as_ref());
    let source = entry.connection.admin_token_secret_ref.iter().chain(own).find(|it| !it.name.is_empty());
    let SecretKeyRef { name, key, .. } = source.ok_or("no adminTokenSecretRef is set")?;
    let key = if key.is_empty() { "admin-token" } else { key };
    let secret = if let Some(secret) = view.secrets.get(name) {
        Some(secret.clone())
    } else {
        let namespace = view.cluster.namespace().unwrap_or_default();
        let api: Api<KubernetesSecret> = Api::namespaced(shared.context.client.clone(), &namespace);
        load::read_by_name(&api, BTreeSet::from([name.clone()])).await?.pop().map(|(_, secret)| secret)
    };
    let secret = secret.ok_or_else(|| format!("Secret {name} does not exist"))?;
    let token = secret.data.as_ref().and_then(|data| std::str::from_utf8(&data.get(key)?.0).ok());
    token
        .map(|token| Secret::new(token.trim()))
        .ok_or_else(|| format!("Secret {name} has no token under the key {key}"))
}

/// F21: observes Garage through another site. A site with one member has nobody else to ask while that is stopped.
pub(super) async fn observe(
    shared: &Shared,
    view: &KubernetesView,
    memory: &Memory,
    known: Option<LayoutVersion>,
    ask: Ask,
) -> Option<GarageView> {
    let (mut endpoints, mut urls) = (Vec::new(), BTreeMap::new());
    for (remote, token) in memory.related(view) {
        let answering = remote
            .nodes
            .iter()
            .filter(|(_, node)| node.is_up)
            .min_by_key(|(_, node)| node.last_seen_secs_ago);
        let Some((id, _)) = answering else { continue };
        let address = Client::at(&shared.context.http, remote.url.clone(), token.clone()).address();
        endpoints.push(Endpoint { address, node: Some(*id), admin: token.clone(), metrics: None });
        urls.insert(*id, remote.url.clone());
    }
    if endpoints.is_empty() {
        return None;
    }
    let ask = Ask { peer_views: true, block_errors: ask.block_errors, ..Ask::default() };
    let garage =
        observe_garage(&shared.context.http.with_urls(urls), &endpoints, known, ask, &Limits::default())
            .await;
    garage.core.as_ref().is_ok_and(|core| !core.layout.roles.is_empty()).then_some(garage)
}

/// Starts a round of dials. An address that drops packets takes seconds, so no reconcile waits for it.
pub(super) fn dial(
    shared: &Shared,
    http: &Http,
    endpoints: &[Endpoint],
    dials: &[Dial],
    memory: &mut Memory,
) {
    if memory.round.as_ref().is_some_and(|(task, at)| !task.is_finished() || at.elapsed() < DIAL_INTERVAL) {
        return;
    }
    let with_client =
        |dial: &Dial| Some((http.client(endpoints.iter().find(|it| it.address == dial.at)?), dial.clone()));
    let dials: Vec<(Client, Dial)> = dials.iter().filter_map(with_client).collect();
    if dials.is_empty() {
        memory.attempts = Arc::default();
        return;
    }
    let (attempts, counter) = (memory.attempts.clone(), shared.context.actions.clone());
    let round = async move {
        let calls = dials.into_iter().map(|(client, Dial { id, address, .. })| async move {
            let answer = client.dial(id, &address).await;
            tracing::debug!(node = id.short(), address, ?answer, "dialed a node");
            ((id, address), answer)
        });
        let answers: Vec<_> =
            futures::stream::iter(calls.collect::<Vec<_>>()).buffer_unordered(DIALS_AT_ONCE).collect().await;
        let results = answers.into_iter().map(|(target, answer)| {
            counter.count("ConnectClusterNodes", if answer.is_ok() { "executed" } else { "unknown" });
            (target, answer.unwrap_or(Dialed::Unreachable))
        });
        *attempts.lock().unwrap_or_else(PoisonError::into_inner) = results.collect();
    };
    memory.round = Some((tokio::spawn(round), Instant::now()));
}
