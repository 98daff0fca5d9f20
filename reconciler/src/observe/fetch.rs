//! Reads the [`GarageView`] of one reconciliation. This is the only I/O in `observe`.
//!
//! Time budget ([`Limits`]): a healthy site answers within 0.1 s. Each unresponsive endpoint costs one read deadline (4
//! s) before the next is tried. Unresponsive nodes behind a live endpoint cost one `node=*` deadline (4 s) and then one
//! single-node deadline (4 s for all nodes together). The total of 15 s covers two unresponsive endpoints and both node
//! deadlines. It is below the 30 s that a tables turn needs between two observations, and well below the 60 s between
//! two reconciliations.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::time::Duration;

use futures::stream::{self, StreamExt};
use holdfast_crds::ids::{LayoutVersion, NodeId};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::failed_reads::{ByNode, FailedReads, separate};
use super::garage::{
    BlockErrors, Core, GarageView, Health, NodeState, NotObserved, PeerView, Requests, Silence, Worker,
};
use super::peers::{Seen, health_of_all_up, newer_version, trusted_peer_views};
use super::{databases, evaluate};
pub use crate::garage::Endpoint;
use crate::garage::{
    self, Client, Counters, Error, FailedCalls, Http, Multi, Nodes, Pages, StatusKind, TableSizes,
};

/// What a reconcile reads in addition to its five standard calls.
#[expect(clippy::struct_excessive_bools, reason = "each is one question more")]
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ask {
    /// Each endpoint's own view: one small call each, and a second if it does not see all nodes up.
    pub peer_views: bool,
    /// Each endpoint's metrics page, which shows immediately on which node a write failed.
    pub metrics: bool,
    /// `GetNodeInfo?node=*`, for Garage's own `rpc_timeout`.
    pub rpc_timeouts: bool,
    /// The block error list of every node, even if its workers count no errors, because the next decision depends on it.
    pub block_errors: bool,
    /// Each endpoint's database engine, and its table sizes also where no metrics page shows them.
    pub databases: bool,
}

/// The time and concurrency limits of one observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The time limit of the whole observation.
    pub pass: Duration,
    /// No further endpoint is tried after this time, which leaves time for the single-node fallback.
    pub failover: Duration,
    /// The maximum concurrency of per-node calls.
    pub at_once: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { pass: Duration::from_secs(15), failover: Duration::from_secs(8), at_once: 16 }
    }
}

/// Reads Garage's current state. `known` is the highest layout version recorded in the status.
///
/// Never fails. The view records what did not respond.
pub async fn observe_garage(
    http: &Http,
    endpoints: &[Endpoint],
    known: Option<LayoutVersion>,
    ask: Ask,
    limits: &Limits,
) -> GarageView {
    Box::pin(observe_with_gateways(http, endpoints, &[], known, ask, limits)).await.0
}

/// The same for a site with gateways, of which only the metrics pages are read (O23). It also returns why values are missing,
/// and the counters of every page.
pub(crate) async fn observe_with_gateways(
    http: &Http,
    endpoints: &[Endpoint],
    gateways: &[Endpoint],
    known: Option<LayoutVersion>,
    ask: Ask,
    limits: &Limits,
) -> (GarageView, FailedReads, Pages) {
    let start = Instant::now();
    let end = start + limits.pass;
    let sites: Vec<Site<'_>> = endpoints
        .iter()
        .map(|endpoint| Site {
            endpoint,
            client: http.client(endpoint),
            status: OnceCell::new(),
            health: OnceCell::new(),
        })
        .collect();

    let (answers, peers, (pages, metrics_pages)) = tokio::join!(
        first_trusted(&sites, known, ask, start + limits.failover, end),
        async { if ask.peer_views { Some(by_identity(&sites, limits, end, peer_view).await) } else { None } },
        async {
            if ask.metrics {
                metrics(http, &[endpoints, gateways].concat(), limits, end).await
            } else {
                (BTreeMap::new(), BTreeMap::new())
            }
        },
    );
    let mut failed_reads = FailedReads { metrics_pages, ..FailedReads::default() };

    let mut view = match answers {
        Err(refusals) => {
            failed_reads.without_layout = refusals
                .iter()
                .filter_map(|it| if let Refusal::NoLayout(id) = it { *id } else { None })
                .collect();
            GarageView::not_observed(not_observed(refusals))
        }
        Ok(answers) => {
            let expected = expected(&answers.core);
            let client = &answers.client;
            let mut workers = per_node(answers.workers, &expected, limits, end, |id| async move {
                client.list_workers(Nodes::One(id)).await?.into_one(id)
            })
            .await;
            let block_errors = block_errors(client, &workers, ask.block_errors, limits, end).await;
            let core = if all_failed(&workers) {
                Err(NotObserved { what: "ListWorkers of every node".into() })
            } else if all_failed(&block_errors) {
                Err(NotObserved { what: "ListBlockErrors of every node".into() })
            } else {
                Ok(answers.core)
            };
            // Only now, because the rest of the observation is still valid.
            for list in workers.values_mut() {
                if list.as_ref().is_ok_and(|list| !garage::are_known_workers(list)) {
                    *list = Err(Silence::Failed);
                }
            }
            let (infos, unread) = node_infos(answers.node_info, &workers);
            failed_reads.databases.extend(unread.into_iter().map(|(id, error)| (id, ("GetNodeInfo", error))));
            let rpc_timeouts = infos.iter().filter_map(|(id, info)| Some((*id, info.rpc_timeout?))).collect();
            // A page counts only for an identity that answers: another one may have started at its address.
            let answering = endpoints
                .iter()
                .filter_map(|endpoint| endpoint.node)
                .filter(|id| workers.get(id).is_some_and(Result::is_ok))
                .map(|id| (id, pages.get(&id).and_then(|page| page.sizes)))
                .collect();
            let (databases, unread) =
                databases::complete(client, answering, &infos, ask.databases, limits, end).await;
            failed_reads
                .databases
                .extend(unread.into_iter().map(|(id, error)| (id, ("GetNodeStatistics", error))));
            let oldest_bucket = match &core {
                Ok(core) if ask.databases => databases::oldest_bucket(client, core, &workers, end).await,
                _ => None,
            };
            GarageView {
                core,
                workers,
                block_errors,
                peer_views: None,
                sync_rpc_errors: BTreeMap::new(),
                sync_rpc_peers: BTreeMap::new(),
                missed_writes: BTreeMap::new(),
                rpc_timeouts,
                requests: BTreeMap::new(),
                fetched_blocks: BTreeMap::new(),
                corrupt_blocks: BTreeMap::new(),
                worker_variables: BTreeMap::new(),
                databases,
                oldest_bucket,
                other_sites: super::OtherSites::NONE,
                transit: None,
                disks: super::disks::Disks::NONE,
                calls: 0,
            }
        }
    };
    if let (Some(seen), Ok(core)) = (&peers, &view.core)
        && let Some(newer) = newer_version(seen, core.layout.version)
    {
        // A node reports a newer layout than the trusted endpoint, so that endpoint is outdated.
        view.core = Err(NotObserved {
            what: format!("an endpoint with layout version {newer} or later, which another node reports"),
        });
    }
    view.peer_views = peers.map(|seen| trusted_peer_views(seen, view.core.as_ref().ok()));
    let mut counted = Pages::new();
    if let Ok(core) = &mut view.core {
        for site in &sites {
            site.read_disks_if_new(core);
        }
        for (id, Page { failed, requests, fetched, corrupt, counters, .. }) in pages {
            counted.extend(counters.map(|it| (id, it)));
            view.requests.insert(id, requests);
            view.fetched_blocks.extend(fetched.map(|blocks| (id, blocks)));
            view.corrupt_blocks.extend(corrupt.map(|blocks| (id, blocks)));
            view.sync_rpc_errors.insert(id, failed.syncs.to(evaluate::storage_nodes(core)));
            view.sync_rpc_peers
                .extend(failed.syncs.most(evaluate::storage_nodes(core)).map(|peer| (id, peer)));
            let writes =
                evaluate::storage_nodes(core).map(|peer| (peer, failed.writes.to([peer].into_iter())));
            view.missed_writes.insert(id, writes.collect());
        }
    }
    view.calls = sites.iter().map(|site| site.client.calls()).sum();
    (view, failed_reads, counted)
}

fn node_infos<T>(
    answer: Option<Result<Multi<garage::NodeInfo>, Error>>,
    nodes: &BTreeMap<NodeId, T>,
) -> ByNode<garage::NodeInfo> {
    match answer {
        Some(Ok(infos)) => {
            separate([], infos.0.into_iter().map(|(id, info)| (id, info.map_err(Error::Node))))
        }
        Some(Err(error)) => separate([], nodes.keys().map(|id| (*id, Err(error)))),
        None => ByNode::default(),
    }
}

/// Garage's worker variables of these nodes, each asked at its own endpoint.
pub(crate) async fn worker_variables(
    http: &Http,
    endpoints: &[Endpoint],
    nodes: &BTreeSet<NodeId>,
    limits: &Limits,
) -> BTreeMap<NodeId, BTreeMap<String, String>> {
    let asked = |endpoint: &&Endpoint| endpoint.node.is_some_and(|id| nodes.contains(&id));
    let asks = endpoints
        .iter()
        .filter(asked)
        .filter_map(|endpoint| {
            let (id, client) = (endpoint.node?, http.client(endpoint));
            Some(async move { (id, client.worker_variables(id).await) })
        })
        .collect();
    let answers = until(Instant::now() + limits.pass, limits, asks).await;
    answers.into_iter().filter_map(|(id, answer)| Some((id, answer.ok()?))).collect()
}

struct Site<'a> {
    endpoint: &'a Endpoint,
    client: Client,
    // Each is asked once, since each call costs Garage a slow hash of the token.
    status: OnceCell<Result<Status, Error>>,
    health: OnceCell<Result<Health, Error>>,
}

type Status = (LayoutVersion, BTreeMap<NodeId, NodeState>);

impl Site<'_> {
    async fn status(&self) -> &Result<Status, Error> {
        self.status.get_or_init(|| self.client.status()).await
    }

    async fn health(&self) -> &Result<Health, Error> {
        self.health.get_or_init(|| self.client.health()).await
    }

    /// R8: peers learn a new process's disk usage ten seconds after it starts, but its own status has it immediately.
    fn read_disks_if_new(&self, core: &mut Core) {
        let (Some(id), Some(Ok((_, nodes)))) = (self.endpoint.node, self.status.get()) else { return };
        if core.layout.roles.contains_key(&id) {
            return;
        }
        // The responding node cannot be identified yet, because it has just connected to its peers.
        let own = nodes.get(&id).filter(|node| may_be_answering(node));
        if let (Some(heard), Some(own)) = (core.nodes.get_mut(&id).filter(|node| node.is_up), own) {
            heard.data_partition = heard.data_partition.or(own.data_partition);
            heard.metadata_partition = heard.metadata_partition.or(own.metadata_partition);
        }
    }
}

/// The answers of one endpoint.
struct Answers {
    core: Core,
    client: Client,
    workers: Result<Multi<Vec<Worker>>, Error>,
    node_info: Option<Result<Multi<garage::NodeInfo>, Error>>,
}

/// The first trustworthy endpoint, in the given order. An isolated endpoint is used only if there is no better one. Without
/// a layout it may be a new identity that is not part of the site, and if it sees most storage nodes down it may itself be
/// partitioned.
async fn first_trusted(
    sites: &[Site<'_>],
    known: Option<LayoutVersion>,
    ask: Ask,
    last_start: Instant,
    end: Instant,
) -> Result<Answers, Vec<Refusal>> {
    let mut isolated: Option<Answers> = None;
    let mut refusals: Vec<Refusal> = Vec::new();
    for site in sites {
        if Instant::now() >= last_start {
            break;
        }
        let asked = tokio::time::timeout_at(end, ask_site(site, ask)).await;
        match asked.unwrap_or(Err(Refusal::Call("GetClusterHealth", Error::Timeout))) {
            Err(refusal) => refusals.push(refusal),
            Ok(answers) => {
                let version = lowest_version(&answers.core);
                if known.is_some_and(|known| version < known) {
                    refusals.push(match answers.core.layout.version {
                        LayoutVersion(0) => Refusal::NoLayout(answers.core.answering),
                        _ => Refusal::OldLayout(version),
                    });
                } else if is_representative(&answers.core)
                    && !is_outdated(&answers.core, sites, last_start).await
                {
                    return Ok(answers);
                } else if isolated.as_ref().is_none_or(|other| reach(&other.core) < reach(&answers.core)) {
                    isolated = Some(answers);
                }
            }
        }
    }
    isolated.ok_or(refusals)
}

/// Whether the endpoint has a layout and sees at least half of its storage nodes up. Exactly half is enough: of two nodes
/// that cannot reach each other, neither has a better view.
pub(crate) fn is_representative(core: &Core) -> bool {
    let health = &core.health;
    lowest_version(core) > LayoutVersion(0) && health.storage_nodes_up >= health.storage_nodes.div_ceil(2)
}

/// N122: whether a process that this view does not see up has a newer layout. The recorded version does not rule out the
/// disk of a removed member, because a new GarageCluster records that of the first member that answers.
async fn is_outdated(core: &Core, sites: &[Site<'_>], end: Instant) -> bool {
    let is_unseen = |id: NodeId| !core.nodes.get(&id).is_some_and(|node| node.is_up);
    let unseen: Vec<_> =
        sites.iter().filter(|site| site.endpoint.node.is_some_and(is_unseen)).map(Site::status).collect();
    let answers = tokio::time::timeout_at(end, futures::future::join_all(unseen)).await;
    answers
        .iter()
        .flatten()
        .any(|status| status.as_ref().is_ok_and(|(version, _)| *version > core.layout.version))
}

/// Ranks an endpoint by how much of the site it sees. The newest layout comes first, because a member with an older one may
/// have been removed.
fn reach(core: &Core) -> (LayoutVersion, u32) {
    (lowest_version(core), core.health.storage_nodes_up)
}

/// The lowest layout version in an endpoint's responses. They can differ by one while a change propagates, which counts as
/// unsettled. The lowest must never decrease.
fn lowest_version(core: &Core) -> LayoutVersion {
    core.status_layout_version.min(core.layout.version).min(core.history.current)
}

/// Why an endpoint was not trusted, ordered by relevance to the administrator.
#[derive(Debug, Clone, Copy)]
enum Refusal {
    Call(&'static str, Error),
    OldLayout(LayoutVersion),
    NoLayout(Option<NodeId>),
}

impl Refusal {
    /// A higher value means a more actionable reason.
    const fn weight(self) -> u8 {
        match self {
            Self::Call(_, Error::BadToken | Error::Status { kind: StatusKind::AccessDenied, .. }) => 5,
            Self::OldLayout(_) | Self::NoLayout(_) => 4,
            Self::Call(_, Error::Malformed) => 3,
            Self::Call(_, Error::Status { .. } | Error::Node(_)) => 2,
            Self::Call(_, Error::Timeout | Error::Cut) => 1,
            Self::Call(_, Error::Refused | Error::Tls(_)) => 0,
        }
    }
}

/// One stable message for all endpoints: the most actionable reason, from the first endpoint that had it.
fn not_observed(refusals: Vec<Refusal>) -> NotObserved {
    let mut worst: Option<Refusal> = None;
    for refusal in refusals {
        if worst.is_none_or(|w| refusal.weight() > w.weight()) {
            worst = Some(refusal);
        }
    }
    let what = match worst {
        None => "no Pod with an address".to_owned(),
        Some(Refusal::Call(call, Error::Status { kind: StatusKind::AccessDenied, .. })) => {
            format!("{call}: the admin token was refused")
        }
        // The call has no parameter that could be invalid, so the endpoint does not know the path.
        Some(Refusal::Call("GetClusterHealth", Error::Status { kind: StatusKind::InvalidRequest, .. })) => {
            "this Garage is older than 2.0.0 and has no Admin API v2: run Garage 2".to_owned()
        }
        Some(Refusal::Call(call, error)) => format!("{call}: {error}"),
        Some(Refusal::NoLayout(_)) => {
            "an endpoint with the recorded layout: one accepts the admin token, but has no layout; see 'A member has no layout' in the manual".to_owned()
        }
        Some(Refusal::OldLayout(version)) => {
            format!("an endpoint with layout version {version}, which is older than the recorded one")
        }
    };
    NotObserved { what }
}

/// All calls to one endpoint, together.
async fn ask_site(site: &Site<'_>, ask: Ask) -> Result<Answers, Refusal> {
    let client = &site.client;
    let (health, status, layout, history, workers, node_info) = tokio::join!(
        site.health(),
        site.status(),
        client.layout(),
        client.history(),
        client.list_workers(Nodes::All),
        async {
            if ask.rpc_timeouts || ask.databases { Some(client.node_info(Nodes::All).await) } else { None }
        },
    );
    // The fixed order keeps the message for the same problem stable across reconciles.
    let health = health.clone().map_err(|e| Refusal::Call("GetClusterHealth", e))?;
    let (status_layout_version, nodes) = status.clone().map_err(|e| Refusal::Call("GetClusterStatus", e))?;
    let layout = layout.map_err(|e| Refusal::Call("GetClusterLayout", e))?;
    let history = history.map_err(|e| Refusal::Call("GetClusterLayoutHistory", e))?;
    let answering = answering(&nodes).or(site.endpoint.node);
    Ok(Answers {
        core: Core { answering, health, status_layout_version, nodes, layout, history },
        client: client.clone(),
        workers,
        node_info,
    })
}

/// A node does not ping itself, so the responding node is up and has no last-seen time. For a second, the same is true of a
/// newly connected peer (G51).
const fn may_be_answering(node: &NodeState) -> bool {
    node.is_up && node.last_seen_secs_ago.is_none()
}

/// The node that responded to `GetClusterStatus`. `None` unless there is exactly one candidate.
pub(crate) fn answering(nodes: &BTreeMap<NodeId, super::NodeState>) -> Option<NodeId> {
    let mut own = nodes.iter().filter(|(_, n)| may_be_answering(n)).map(|(&id, _)| id);
    own.next().filter(|_| own.next().is_none())
}

/// The nodes that a `node=*` response must cover: those in the current or an older live layout, and all that are up.
fn expected(core: &Core) -> BTreeSet<NodeId> {
    let mut ids: BTreeSet<NodeId> = core.layout.roles.keys().copied().collect();
    ids.extend(core.nodes.iter().filter(|(_, n)| n.is_up || n.draining).map(|(&id, _)| id));
    ids.extend(core.history.trackers.iter().flatten().map(|(&id, _)| id));
    ids
}

/// Splits a `node=*` response into one entry per node. Without a response, queries each node separately through the same
/// endpoint, so that an unresponsive node does not hide the others.
async fn per_node<T, F: Future<Output = Result<T, Error>>>(
    all: Result<Multi<T>, Error>,
    expected: &BTreeSet<NodeId>,
    limits: &Limits,
    end: Instant,
    one: impl Fn(NodeId) -> F,
) -> BTreeMap<NodeId, Result<T, Silence>> {
    let (mut answers, rest) = if let Ok(Multi(answers)) = all {
        (answers, Silence::Missing)
    } else {
        let one = &one;
        let asks =
            expected.iter().map(|&id| async move { (id, one(id).await.map_err(Error::silence)) }).collect();
        (until(end, limits, asks).await, Silence::TimedOut)
    };
    for &id in expected {
        answers.entry(id).or_insert(Err(rest));
    }
    answers
}

/// The longest block error list that is requested. Garage builds the whole list in memory, at 0.4 kB per block, and needs 3
/// s for a million before it sends the first (G40). Such a request would probably time out, and be repeated in every
/// reconcile.
const LONGEST_LIST: u64 = 500_000;

/// The block errors of each node (O20). To list them, Garage 2.5.0 pauses resync and scans its whole queue. A node is
/// therefore queried only if its workers count errors or report no count, or if `all` is set. There is no retry, because a
/// node that times out is still working on the first request.
async fn block_errors(
    client: &Client,
    workers: &BTreeMap<NodeId, Result<Vec<Worker>, Silence>>,
    all: bool,
    limits: &Limits,
    end: Instant,
) -> BTreeMap<NodeId, Result<BlockErrors, Silence>> {
    let mut answers = BTreeMap::new();
    let mut asked: BTreeMap<NodeId, Option<u64>> = BTreeMap::new();
    for (&id, answer) in workers {
        match answer.as_ref().map(|workers| evaluate::counted_errors(workers)) {
            Ok(Some(0)) if !all => {
                answers.insert(id, Ok(BlockErrors::counted(0)));
            }
            Ok(Some(blocks)) if blocks > LONGEST_LIST => {
                answers.insert(id, Ok(BlockErrors::counted(blocks)));
            }
            Ok(counted) => {
                asked.insert(id, counted);
            }
            Err(silence @ (Silence::NotConnected | Silence::TimedOut)) => {
                answers.insert(id, Err(*silence));
            }
            // The database is damaged, which the list would also report.
            Err(Silence::Failed | Silence::Missing) => {
                asked.insert(id, None);
            }
        }
    }
    // A node that hangs or has a long list would delay a call to all nodes.
    let is_slow = |answer: &Result<Vec<Worker>, Silence>| match answer {
        Ok(workers) => {
            evaluate::counted_errors(workers).is_some_and(|blocks| blocks > BlockErrors::KEPT as u64)
        }
        Err(silence) => *silence == Silence::TimedOut,
    };
    let (mut lists, rest) = if asked.len() > 1 && !workers.values().any(is_slow) {
        match tokio::time::timeout_at(end, client.list_block_errors(Nodes::All)).await {
            Ok(Ok(Multi(lists))) => (lists, Silence::Missing),
            Ok(Err(error)) => (BTreeMap::new(), error.silence()),
            Err(_) => (BTreeMap::new(), Silence::TimedOut),
        }
    } else {
        let one = |id| async move { client.list_block_errors(Nodes::One(id)).await?.into_one(id) };
        let asks =
            asked.keys().map(|&id| async move { (id, one(id).await.map_err(Error::silence)) }).collect();
        (until(end, limits, asks).await, Silence::TimedOut)
    };
    for (id, counted) in asked {
        let list = lists.remove(&id).unwrap_or(Err(rest));
        // There are too many to list in time. The node reported their number, so it does not count as silent.
        let counted = counted.filter(|blocks| *blocks > 0 && list.is_err());
        answers.insert(id, counted.map_or(list, |blocks| Ok(BlockErrors::counted(blocks))));
    }
    answers
}

/// Runs calls with limited concurrency, and keeps the results that arrive before the deadline. It takes a list, because the
/// closures of a lazy iterator would keep the future from being `Send`.
pub(super) async fn until<K: Ord, T, F: Future<Output = (K, T)>>(
    end: Instant,
    limits: &Limits,
    asks: Vec<F>,
) -> BTreeMap<K, T> {
    let mut answers = BTreeMap::new();
    let mut running = std::pin::pin!(stream::iter(asks).buffer_unordered(limits.at_once.max(1)));
    while let Ok(Some((key, answer))) = tokio::time::timeout_at(end, running.next()).await {
        answers.insert(key, answer);
    }
    answers
}

/// Whether no response was usable.
fn all_failed<T>(answers: &BTreeMap<NodeId, Result<T, Silence>>) -> bool {
    answers.values().all(Result::is_err)
}

async fn peer_view(site: &Site<'_>) -> Result<Seen, Error> {
    let (version, nodes) = site.status().await.as_ref().map_err(|error| *error)?;
    let health = match health_of_all_up(*version, nodes) {
        Some(health) => health,
        None => site.health().await.clone()?,
    };
    Ok(Seen { identity: answering(nodes), version: *version, view: PeerView::of(health, nodes) })
}

/// Each endpoint's response, with its known identity.
async fn by_identity<'a, T, F: Future<Output = Result<T, Error>>>(
    sites: &'a [Site<'a>],
    limits: &Limits,
    end: Instant,
    ask: impl Fn(&'a Site<'a>) -> F,
) -> Vec<(Option<NodeId>, Result<T, Silence>)> {
    let ask = &ask;
    let asks = sites
        .iter()
        .enumerate()
        .map(|(place, site)| async move { (place, ask(site).await.map_err(Error::silence)) })
        .collect();
    let mut answers = until(end, limits, asks).await;
    sites
        .iter()
        .enumerate()
        .map(|(place, site)| (site.endpoint.node, answers.remove(&place).unwrap_or(Err(Silence::TimedOut))))
        .collect()
}

/// The contents of one metrics page.
struct Page {
    failed: FailedCalls,
    requests: Requests,
    fetched: Option<u64>,
    corrupt: Option<u64>,
    sizes: Option<TableSizes>,
    counters: Option<Counters>,
}

impl Page {
    fn read(text: &str) -> Option<Self> {
        let (requests, sizes) = (garage::requests(text), TableSizes::from_metrics(text));
        Some(Self {
            failed: FailedCalls::read(text)?,
            requests,
            fetched: garage::fetched_blocks(text),
            corrupt: garage::corrupt_blocks(text),
            sizes,
            counters: Counters::read(text),
        })
    }
}

/// The metrics pages. A page carries no identity that can be trusted more than the
/// endpoint's own, so only endpoints whose identity is known are asked.
async fn metrics(http: &Http, endpoints: &[Endpoint], limits: &Limits, end: Instant) -> ByNode<Page> {
    let asks = endpoints
        .iter()
        .filter_map(|endpoint| {
            let id = endpoint.node?;
            Some(async move {
                let text = http.client(endpoint).metrics_page(endpoint.metrics.as_ref()).await;
                (id, text.and_then(|text| Page::read(&text).ok_or(Error::Malformed)))
            })
        })
        .collect();
    separate(endpoints.iter().filter_map(|endpoint| endpoint.node), until(end, limits, asks).await)
}

#[cfg(test)]
mod tests;
