//! One observation of all nodes: which node answers at each address, what Garage reports, and which process answered.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Instant;

use futures::future::join_all;
use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::garage::{Client, Counters, Error, Http, NodeInfo, Pages, Secret, is_known_page};
use holdfast_reconciler::observe::{Ask, Endpoint, GarageView, Limits, NotObserved, Silence, observe_garage};
use jiff::Timestamp;

use crate::access::{Access, Address};
use crate::backlog::{self, Backlog};
use crate::run;
use crate::scopes::is_denied;

/// A node that answered at its own address.
#[derive(Debug, Clone)]
pub(crate) struct ReachedNode {
    /// The address as it was given.
    pub given: Address,
    /// The resolved endpoint.
    pub endpoint: Endpoint,
    /// Its `GetNodeInfo`.
    pub info: NodeInfo,
}

/// Why no node could be queried at an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProbeError {
    /// The name does not resolve.
    NoSuchName,
    /// It does not answer.
    Silent(Error),
    /// It rejects the token.
    TokenRefused,
    /// It answers, but knows no Admin API v2: Garage 1, or something else.
    NotGarage2,
    /// It accepts the token, but not for `GetNodeInfo`.
    LacksScope,
    /// Another node than the expected one answers.
    Other(NodeId),
}

impl From<Error> for ProbeError {
    fn from(error: Error) -> Self {
        match error {
            _ if is_denied(error) => Self::TokenRefused,
            Error::Status { code: 400..=499, .. } | Error::Malformed => Self::NotGarage2,
            _ => Self::Silent(error),
        }
    }
}

impl std::fmt::Display for ProbeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoSuchName => f.write_str("no such name"),
            Self::Silent(error) => error.fmt(f),
            Self::TokenRefused => {
                f.write_str("the admin token was refused, or this is not the Admin API's port")
            }
            Self::NotGarage2 => f.write_str("no Admin API v2: Garage 2 is required"),
            Self::LacksScope => f.write_str("the admin token lacks the scope GetNodeInfo"),
            Self::Other(id) => write!(f, "node {} answers there", id.short()),
        }
    }
}

/// One observation of the cluster.
#[derive(Debug, Clone)]
pub(crate) struct Observation {
    /// The nodes that answered at their own addresses.
    pub met: BTreeMap<NodeId, ReachedNode>,
    /// Addresses without a node.
    pub nobody: Vec<(Address, ProbeError)>,
    /// The cluster's state, as reported by a trusted node.
    pub garage: GarageView,
    /// Marks of the processes whose metrics page could be read.
    pub marks: BTreeMap<NodeId, String>,
    /// What these pages say about the resync queues.
    pub backlogs: BTreeMap<NodeId, Backlog>,
    /// Garage's replication factor, if a metrics page reported it.
    pub factor: Option<u32>,
    /// The median of the nodes' clocks.
    pub clock: Option<Timestamp>,
    /// Each process's count of failed resync attempts.
    pub(crate) failed_resyncs: BTreeMap<NodeId, u64>,
    /// What can end a proof early.
    pub(crate) counters: Pages,
    /// When the observation began.
    pub(crate) begun: (Instant, Time),
    /// Nodes that refused every token for their metrics page.
    pub(crate) closed: BTreeSet<NodeId>,
    /// Nodes whose metrics page lacks the names that this release reads. Nothing is taken from such a page.
    pub(crate) unknown_pages: BTreeSet<NodeId>,
    /// Nodes whose metrics page opened only with another token than the first. This observation lacks their counters.
    pub(crate) reopened: BTreeMap<NodeId, Secret>,
}

impl Observation {
    /// `http`, set up to reach the nodes of this observation that are behind a proxy.
    pub(crate) fn http(&self, http: &Http) -> Http {
        routed(http, &self.met)
    }

    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.met.values().map(|met| met.endpoint.clone()).collect()
    }
}

/// Observes the cluster once. `known` is the highest recorded layout version. Set `listed` if the decision depends on each
/// node's own list of block errors (O20).
pub(crate) async fn observe_once(
    http: &Http,
    access: &Access,
    known: Option<LayoutVersion>,
    listed: bool,
) -> Observation {
    let begun = (Instant::now(), Time::new(Timestamp::now()));
    let given = access.addresses.iter().map(|address| (address, None));
    let found = access.found.iter().map(|(id, address)| (address, Some(*id)));
    let places =
        given.chain(found).map(|(address, id)| async move { (address, id, address.resolve().await) });
    let places = join_all(places).await;
    let asked =
        places.iter().flat_map(|(address, id, found)| found.iter().map(move |place| (*address, *id, *place)));
    let answers =
        join_all(asked.map(|(address, id, place)| async move {
            (address, id, probe(http, access, address, place).await)
        }))
        .await;
    let mut met = BTreeMap::new();
    let mut nobody: Vec<(Address, ProbeError)> = places
        .iter()
        .filter(|(_, id, found)| id.is_none() && found.is_empty())
        .map(|(address, ..)| ((*address).clone(), ProbeError::NoSuchName))
        .collect();
    let mut clocks = Vec::new();
    for (given, expected, answer) in answers {
        match (answer, expected) {
            (Ok((one, clock)), _) if expected.is_none_or(|id| id == one.info.node_id) => {
                clocks.extend(clock);
                // A node may answer at several addresses, or over both IPv4 and IPv6.
                met.entry(one.info.node_id).or_insert(one);
            }
            (Err(why), None) => nobody.push((given.clone(), why)),
            // A discovered address is not the administrator's mistake. Its node counts as not queried.
            _ => {}
        }
    }
    // A name counts as reached if a node answered at any of its addresses.
    nobody.retain(|(address, _)| !met.values().any(|one: &ReachedNode| one.given == *address));
    nobody.dedup_by(|a, b| a.0 == b.0);
    clocks.sort_unstable();
    let clock = clocks.get(clocks.len() / 2).copied();

    let http = &routed(http, &met);
    let endpoints: Vec<Endpoint> = met.values().map(|one| one.endpoint.clone()).collect();
    let ask =
        Ask { peer_views: true, metrics: true, rpc_timeouts: true, block_errors: listed, databases: true };
    let mut garage = Box::pin(observe_garage(http, &endpoints, known, ask, &Limits::default())).await;
    if endpoints.is_empty() {
        garage.core = Err(NotObserved { what: "any of the addresses".to_owned() });
    }
    // Read last: a process that still has its mark ran throughout the observation.
    let pages =
        join_all(met.iter().map(|(id, one)| async move { (*id, one, page(http, access, one).await) })).await;
    let mut marks = BTreeMap::new();
    let (mut backlogs, mut failed_resyncs) = (BTreeMap::new(), BTreeMap::new());
    let (mut factor, mut counters) = (None, Pages::new());
    let (mut closed, mut reopened) = (BTreeSet::new(), BTreeMap::new());
    let mut unknown_pages = BTreeSet::new();
    for (id, one, page) in pages {
        let page = match page {
            Ok((page, _)) if !is_known_page(&page) => {
                unknown_pages.insert(id);
                None
            }
            Ok((page, token)) if one.endpoint.metrics.as_ref() == Some(token) => Some(page),
            Ok((_, token)) => {
                reopened.insert(id, token.clone());
                None
            }
            Err(error) => {
                closed.extend(is_denied(error).then_some(id));
                None
            }
        };
        let mark = page.as_deref().and_then(run::mark);
        backlogs.extend(page.as_deref().and_then(Backlog::read).map(|backlog| (id, backlog)));
        failed_resyncs.extend(page.as_deref().and_then(backlog::failed_resyncs).map(|failed| (id, failed)));
        counters.extend(page.as_deref().and_then(Counters::read).map(|read| (id, read)));
        factor = factor.or_else(|| run::replication_factor(page.as_deref()?));
        match (mark, &mut garage.peer_views) {
            (Some(mark), _) => {
                marks.insert(id, mark);
            }
            // If a node's run is unknown, discard its view of its peers, so that no decision relies on this observation.
            (None, Some(views)) => {
                views.insert(id, Err(Silence::Failed));
            }
            (None, None) => {}
        }
    }
    Observation {
        met,
        nobody,
        garage,
        marks,
        backlogs,
        factor,
        clock,
        failed_resyncs,
        counters,
        begun,
        closed,
        unknown_pages,
        reopened,
    }
}

/// An observation for a command's answer. It is retried if a node answered but the cluster's state did not arrive in time, as
/// under load.
pub(crate) async fn observe_with_retries(http: &Http, access: &Access, listed: bool) -> Observation {
    let mut seen = observe_once(http, access, None, listed).await;
    for _ in 0..2 {
        if seen.met.is_empty() || seen.garage.core.is_ok() {
            break;
        }
        seen = observe_once(http, access, None, listed).await;
    }
    seen
}

/// Reads the identity and the clock of the node at one resolved address.
pub(crate) async fn probe(
    http: &Http,
    access: &Access,
    given: &Address,
    place: SocketAddr,
) -> Result<(ReachedNode, Option<Timestamp>), ProbeError> {
    let url = given.url().cloned();
    let client = |token: &Secret| match &url {
        Some(url) => Client::at(http, url.clone(), token.clone()),
        None => Client::new(http, place, token.clone()),
    };
    let first = client(&access.admin);
    let (mut info, clock) = tokio::join!(first.own_info(), first.clock());
    let mut admin = &access.admin;
    for (_, token) in
        access.spare.iter().filter(|(address, token)| address == given && *token != access.admin)
    {
        if info.as_ref().is_err_and(|error| is_denied(*error)) {
            (info, admin) = (client(token).own_info().await, token);
        }
    }
    let info = match info.map_err(ProbeError::from) {
        Err(ProbeError::TokenRefused)
            if access.admin_origin.scoped
                && (first.health().await.is_ok() || first.status().await.is_ok()) =>
        {
            Err(ProbeError::LacksScope)
        }
        info => info,
    }?;
    // An open page ignores the token.
    let metrics = access.page_tokens.get(&info.node_id).or(access.metrics.as_ref()).unwrap_or(&access.admin);
    let endpoint = Endpoint {
        address: place,
        node: Some(info.node_id),
        admin: admin.clone(),
        metrics: Some(metrics.clone()),
    };
    Ok((ReachedNode { given: given.clone(), endpoint, info }, clock.ok().flatten()))
}

/// The metrics page of a process, with a mark on it, and the token that opened it.
async fn page<'a>(
    http: &Http,
    access: &'a Access,
    met: &'a ReachedNode,
) -> Result<(String, &'a Secret), Error> {
    let client = http.client(&met.endpoint);
    let own = access.own_tokens[1].as_ref().filter(|_| access.spare.iter().any(|(at, _)| *at == met.given));
    let mut tried = Vec::new();
    let mut refusal = Error::BadToken;
    let others = [access.metrics.as_ref(), Some(&access.admin), own];
    for token in met.endpoint.metrics.iter().chain(others.into_iter().flatten()) {
        if tried.contains(&token) {
            continue;
        }
        tried.push(token);
        match client.metrics_page(Some(token)).await {
            Ok(page) if run::mark(&page).is_some() || !is_known_page(&page) => return Ok((page, token)),
            Ok(_) => {
                // Garage counts a rejected call too. The next page shows whether the mark was set.
                let _ = client.first_worker().await;
                return Ok((client.metrics_page(Some(token)).await?, token));
            }
            Err(error) if is_denied(error) => refusal = error,
            Err(error) => return Err(error),
        }
    }
    Err(refusal)
}

fn routed(http: &Http, met: &BTreeMap<NodeId, ReachedNode>) -> Http {
    http.with_urls(met.iter().filter_map(|(id, met)| Some((*id, met.given.url()?.clone()))).collect())
}
