//! Reads what the decisions about gateways need: the view of the storage nodes, the gateways' own, and the Secrets of edge gateways.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt as _;
use holdfast_crds::ids::{NodeId, is_dns_subdomain};
use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::conditions::GatewayReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::ConnectTo;
use holdfast_crds::resources::support::gateway_faults;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};

use super::read::{self, Live};
use super::{Shared, remote_io};
use crate::backend::{self, gateway::site_for_gateways};
use crate::controllers::admin::{admin_clients, endpoint_client};
use crate::decision::gateways::{GatewayPlan, GatewayView};
use crate::garage::{self, Client, Endpoint, Http, NodeState, Nodes, Role};
use crate::observe::{self, Core, KubernetesView, Observation, PeerView};
use crate::operations::gateways::{Answers, Finding, OwnView, Runs, Storage};
use crate::site;
use crate::site::desired::model::{SecretKey, Site};
use crate::site::desired::spec;
use crate::site::members::keys;
use crate::site::resources::{rpc, secrets};
use crate::site::updates::running_config;
use crate::site_objects::load;

/// The most members of `connectTo.clusterRef` that are tried in one reconcile.
const TRIES: usize = 3;
/// How many gateways are asked at once.
const AT_ONCE: usize = 16;

/// What is remembered of the gateways. Losing it costs calls and some seconds.
#[derive(Default)]
pub(super) struct Memory {
    pub(super) runs: Runs,
    pub(super) dials: remote_io::Memory,
    /// What the API server answered to the writes that it refused in the last reconcile.
    pub(super) refused: Vec<String>,
    pub(super) is_calm: bool,
    /// When the failed syncs were last read.
    syncs_read_at: Option<Time>,
    /// The storage node of edge gateways that answered last, and its answer.
    last: Option<(Client, Storage)>,
}

impl Memory {
    /// Takes over what a decision leaves for the next one.
    pub(super) fn keep(&mut self, plan: Option<&GatewayPlan>) {
        if let Some(GatewayPlan { step, .. }) = plan.filter(|it| it.are_run) {
            (self.runs, self.is_calm, self.refused) = (step.runs.clone(), step.is_calm, Vec::new());
        }
    }
}

/// What was read.
pub(super) struct GatewayReads {
    pub(super) view: GatewayView,
    /// It reaches the endpoints of the storage nodes and those of the gateways.
    pub(super) http: Http,
    /// The GarageCluster of `connectTo.clusterRef` no longer exists, and nor do the storage nodes.
    pub(super) is_target_gone: bool,
}

fn not_observed(why: &str) -> Finding {
    (Reason::StorageNotObserved, format!("the storage nodes cannot be observed: {why}"))
}

/// Adds the Secrets of edge gateways to the observation.
pub(super) async fn read(
    shared: &Shared,
    live: &Live,
    observation: &mut Observation,
    (of_site, memory): (&site::Memory, &mut Memory),
    now: Time,
) -> GatewayReads {
    let mut seen = if let Some(to) = &live.cluster.spec.connect_to {
        Box::pin(of_edge(shared, to, &mut observation.kubernetes, memory)).await
    } else {
        let input = site::Input {
            observation,
            memory: of_site,
            held: None,
            settings: &shared.settings.pools,
            entropy: &[0; 32],
        };
        let view = GatewayView {
            site: backend::with_site(&input, now.timestamp(), |it| it.site.clone()),
            storage: of_members(observation, of_site).map_err(|why| not_observed(&why)),
            answers: Answers::default(),
            target: None,
        };
        GatewayReads { view, http: shared.context.http.clone(), is_target_gone: false }
    };
    seen.view.site = gateway_faults(&live.raw)
        .first()
        .map_or(seen.view.site.map(site_for_gateways), |fault| Err(fault.to_string()));
    if let Ok(storage) = &seen.view.storage {
        let pushed = ask_witnesses(&seen.http, storage, &memory.runs, now).await;
        let endpoints = load::gateway_endpoints(&observation.kubernetes, of_site);
        let asked: Vec<_> = endpoints
            .iter()
            .map(|it| ask_gateway(&shared.context.http, it, storage, !pushed.is_empty()))
            .collect();
        let own: Vec<_> = futures::stream::iter(asked).buffer_unordered(AT_ONCE).collect().await;
        seen.view.answers = Answers { own: own.into_iter().flatten().collect(), pushed, failed_syncs: None };
        if !endpoints.is_empty()
            && memory.syncs_read_at.is_none_or(|at| !(0..29).contains(&now.seconds_since(at)))
        {
            memory.syncs_read_at = Some(now);
            seen.view.answers.failed_syncs = ask_failed_syncs(&seen.http, storage, &endpoints).await;
        }
    }
    seen
}

/// A node that is cut off from most storage nodes says nothing about who reaches the gateways.
fn check_view(core: &Core) -> Result<(), String> {
    if core.layout.roles.is_empty() {
        Err("they have no layout yet".to_owned())
    } else if observe::is_representative(core) {
        Ok(())
    } else {
        Err("most of them are down".to_owned())
    }
}

fn of_members(observation: &Observation, memory: &site::Memory) -> Result<Storage, String> {
    let Observation { kubernetes: view, garage } = observation;
    let core = garage.core.as_ref().map_err(|why| format!("no answer from {}", why.what))?;
    check_view(core)?;
    let answered =
        garage.peer_views.iter().flatten().filter_map(|(id, view)| Some((*id, view.clone().ok()?)));
    let answered =
        answered.chain(core.answering.map(|id| (id, PeerView::of(core.health.clone(), &core.nodes))));
    let views: BTreeMap<_, _> =
        answered.filter(|(id, _)| core.layout.roles.get(id).is_some_and(Role::is_storage)).collect();
    let factor = running_config::observe(view).and_then(|it| usize::try_from(it.replication_factor).ok());
    let factor = factor.filter(|_| !views.is_empty()).ok_or("no member with a role has answered")?;
    Ok(Storage { core: core.clone(), views, endpoints: load::endpoints(view, memory), factor, host: None })
}

async fn of_edge(
    shared: &Shared,
    to: &ConnectTo,
    view: &mut KubernetesView,
    memory: &mut Memory,
) -> GatewayReads {
    let namespace = view.cluster.namespace().unwrap_or_default();
    let (mut target, mut is_target_gone) = (Ok(None), false);
    if let Some(name) = to.cluster_ref.as_ref().map(|it| &it.name) {
        let found = if is_dns_subdomain(name) {
            read::live(&shared.context.client, &namespace, name).await
        } else {
            Ok(None)
        };
        is_target_gone = matches!(found, Ok(None));
        let missing = || format!("GarageCluster {name} does not exist; correct spec.connectTo.clusterRef");
        target = found
            .map_err(|error| error.to_string())
            .and_then(|it| it.ok_or_else(missing))
            .map(|it| Some(it.cluster));
    }
    let site = match &target {
        Ok(target) => edge_site(shared, view, target.as_deref()).await,
        Err(why) => Err(why.clone()),
    };
    let (last, mut http) = (memory.last.take(), shared.context.http.clone());
    let clients = match (clients(shared, to, view).await, &last) {
        // A prune deletes the token together with the GarageCluster, whose roles have yet to be removed.
        (Err(_), Some((client, _))) if view.cluster.metadata.deletion_timestamp.is_some() => {
            Ok(vec![client.clone()])
        }
        (clients, _) => clients,
    };
    let mut storage = Err(clients.as_ref().err().cloned().unwrap_or_else(|| not_observed("none runs")));
    for client in clients.iter().flatten().take(TRIES) {
        let known =
            last.as_ref().filter(|(it, _)| memory.is_calm && it.url() == client.url()).map(|(_, it)| it);
        match ask_storage(client, known).await {
            Ok((means, mut answer)) => {
                answer.host = has_url(to).then(|| client.url().host().to_owned());
                memory.last = Some((client.clone(), answer.clone()));
                (http, storage) = (means, Ok(answer));
                break;
            }
            Err(why) => storage = Err(not_observed(&format!("{}: {why}", client.url()))),
        }
    }
    memory.last = memory.last.take().or(last);
    let view = GatewayView { site, storage, answers: Answers::default(), target: target.ok().flatten() };
    GatewayReads { view, http, is_target_gone }
}

fn has_url(to: &ConnectTo) -> bool {
    to.admin_api_endpoint.as_ref().is_some_and(|it| !it.is_empty())
}

async fn read_secrets(
    shared: &Shared,
    view: &mut KubernetesView,
    mut names: BTreeSet<String>,
) -> Result<(), String> {
    names.retain(|name| is_dns_subdomain(name) && !view.secrets.contains_key(name));
    let api: Api<Secret> =
        Api::namespaced(shared.context.client.clone(), &view.cluster.namespace().unwrap_or_default());
    view.secrets.extend(load::read_by_name(&api, names).await?);
    Ok(())
}

async fn edge_site(
    shared: &Shared,
    view: &mut KubernetesView,
    target: Option<&GarageCluster>,
) -> Result<Site, String> {
    let read = |cluster| {
        spec::read(&spec::ClusterView::new(cluster), &shared.settings.pools).map_err(|(_, why)| why)
    };
    if view.cluster.spec.storage.is_some() || view.templates().next().is_some() {
        return Err("this GarageCluster has storage members and spec.connectTo; give edge gateways a GarageCluster of their own".to_owned());
    }
    let mut site = read(&view.cluster)?;
    site.logging.journald = false;
    if let Some(target) = target.map(read).transpose()? {
        // A gateway decides by itself when a write has enough copies.
        let (own, theirs) = (&site.toml.consistency_mode, &target.toml.consistency_mode);
        if own != theirs {
            return Err(format!(
                "spec.replication.consistencyMode is {own}, but GarageCluster {} has {theirs}; set the same",
                target.id.name
            ));
        }
        site.secrets
            .rpc
            .get_or_insert(SecretKey { name: rpc::name(&target), key: ClusterId::RPC_SECRET_KEY.to_owned() });
    }
    // Two rounds, because the name of the copied credentials depends on the contents of their sources.
    for _ in 0..2 {
        let names = secrets::to_read(&site, &view.secrets);
        read_secrets(shared, view, names).await?;
    }
    Ok(site)
}

async fn clients(shared: &Shared, to: &ConnectTo, view: &mut KubernetesView) -> Result<Vec<Client>, Finding> {
    if let Some(target) = to.cluster_ref.as_ref().filter(|it| !has_url(to) && is_dns_subdomain(&it.name)) {
        let members =
            admin_clients(&shared.context, &view.cluster.namespace().unwrap_or_default(), &target.name).await;
        return members.map_err(|error| not_observed(&format!("{}: {error}", target.name)));
    }
    let name = to.admin_token_secret_ref.as_ref().map(|it| it.name.clone());
    read_secrets(shared, view, name.iter().cloned().collect()).await.map_err(|why| not_observed(&why))?;
    let secret = name.and_then(|name| view.secrets.get(&name));
    Ok(vec![
        endpoint_client(&shared.context, to, secret.map(AsRef::as_ref))
            .map_err(|why| (Reason::ConfigurationInvalid, why))?,
    ])
}

/// While nothing changes, this makes one call: the rest is still as it is `known`.
async fn ask_storage(client: &Client, known: Option<&Storage>) -> Result<(Http, Storage), String> {
    let text = |error: garage::Error| error.to_string();
    let (version, nodes) = client.status().await.map_err(text)?;
    let id = match observe::answering(&nodes) {
        Some(id) => id,
        None => client.own_info().await.map_err(text)?.node_id,
    };
    let up = |nodes: &BTreeMap<NodeId, NodeState>| {
        nodes.iter().filter(|(_, it)| it.is_up).map(|(id, _)| *id).collect::<Vec<_>>()
    };
    let is_same = |it: &&Storage| {
        it.core.layout.version == version
            && it.core.history.trackers.is_none()
            && up(&it.core.nodes) == up(&nodes)
    };
    let (health, (layout, factor), history) = match known.filter(is_same).cloned() {
        Some(Storage { core, factor, .. }) => (core.health, (core.layout, Some(factor)), core.history),
        None => {
            tokio::try_join!(client.health(), client.layout_and_factor(), client.history()).map_err(text)?
        }
    };
    let core = Core { answering: Some(id), health, status_layout_version: version, nodes, layout, history };
    check_view(&core)?;
    if !core.layout.roles.get(&id).is_some_and(Role::is_storage) {
        return Err("that is not a storage node; name the Admin API of one".to_owned());
    }
    let (factor, (http, endpoint)) =
        (factor.ok_or("it does not show its replication factor")?, client.as_endpoint(id));
    let views = BTreeMap::from([(id, PeerView::of(core.health.clone(), &core.nodes))]);
    Ok((http, Storage { core, views, endpoints: vec![endpoint], factor, host: None }))
}

/// Finds one witness that has completed its push for each gateway that waits for its keys.
async fn ask_witnesses(http: &Http, storage: &Storage, runs: &Runs, now: Time) -> BTreeMap<NodeId, Vec<u64>> {
    let mut pushed = BTreeMap::new();
    for (id, endpoint) in storage
        .endpoints
        .iter()
        .filter_map(|it| Some((it.node.filter(|id| storage.views.contains_key(id))?, it)))
    {
        let mut waiting = runs.values().filter(|run| !run.witnesses(now).any(|it| pushed.contains_key(&it)));
        if !waiting.any(|run| run.witnesses(now).any(|it| it == id)) {
            continue;
        }
        let client = http.client(endpoint);
        let rows = async {
            let workers = client.list_workers(Nodes::One(id)).await?.into_one(id)?;
            if keys::has_pushed(&workers) { client.full_table_rows(id).await.map(Some) } else { Ok(None) }
        };
        match rows.await {
            Ok(rows) => pushed.extend(rows.map(|rows| (id, rows))),
            Err(error) => {
                tracing::warn!(%error, node = id.short(), "could not read the tables of a storage node, so a gateway waits");
            }
        }
    }
    pushed
}

/// Garage counts a push as complete once a majority has it, so only these counters show a gateway that cannot store it.
async fn ask_failed_syncs(
    http: &Http,
    storage: &Storage,
    gateways: &[Endpoint],
) -> Option<(NodeId, BTreeMap<NodeId, u64>)> {
    let viewer = *storage.views.keys().next()?;
    let endpoint = storage.endpoints.iter().find(|it| it.node == Some(viewer))?;
    let page = http.client(endpoint).metrics(endpoint.metrics.as_ref()).await;
    let (failed, _) = page
        .inspect_err(|error| tracing::debug!(%error, "could not read the failed syncs with gateways"))
        .ok()?;
    Some((
        viewer,
        gateways.iter().filter_map(|it| it.node).map(|id| (id, failed.syncs.to([id].into_iter()))).collect(),
    ))
}

async fn ask_gateway(
    http: &Http,
    endpoint: &Endpoint,
    storage: &Storage,
    needs_rows: bool,
) -> Option<(NodeId, OwnView)> {
    let (id, client, core) = (endpoint.node?, http.client(endpoint), &storage.core);
    let answer = async {
        let (version, nodes) = client.status().await?;
        let is_member = version == core.layout.version
            && core.layout.roles.contains_key(&id)
            && observe::evaluate::is_up(core, id)
            && storage.views.keys().any(|it| nodes.get(it).is_some_and(|it| it.is_up));
        let layout = if is_member { None } else { Some(client.layout_and_factor().await?) };
        let rows = if needs_rows { Some(client.full_table_rows(id).await?) } else { None };
        Ok::<_, garage::Error>((id, OwnView { version, nodes, layout, rows }))
    };
    answer
        .await
        .inspect_err(|error| tracing::info!(%error, node = id.short(), "a gateway did not answer"))
        .ok()
}
