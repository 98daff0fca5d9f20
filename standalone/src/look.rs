//! One observation of all nodes: which node answers at each address, what Garage reports, and which process answered.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use futures::future::join_all;
use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_reconciler::garage::{Client, Error, Http, NodeInfo, StatusKind};
use holdfast_reconciler::observe::{Ask, Endpoint, GarageView, Limits, NotObserved, Silence, observe_garage};
use jiff::Timestamp;

use crate::access::{Access, Address};
use crate::backlog::Backlog;
use crate::run;

/// A node that answered at an address of its own.
#[derive(Debug, Clone)]
pub struct Met {
    /// The address as it was given.
    pub given: Address,
    /// Where that led.
    pub endpoint: Endpoint,
    /// What it says of itself.
    pub info: NodeInfo,
}

/// Why an address has no node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nobody {
    /// The name leads nowhere.
    NoSuchName,
    /// It does not answer.
    Silent(Error),
    /// It does not take the token.
    TokenRefused,
    /// It answers, but knows no Admin API v2: Garage 1, or something else.
    NotGarage2,
}

impl std::fmt::Display for Nobody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoSuchName => f.write_str("no such name"),
            Self::Silent(error) => error.fmt(f),
            Self::TokenRefused => {
                f.write_str("the admin token was refused, or this is not the Admin API's port")
            }
            Self::NotGarage2 => f.write_str("no Admin API v2: Garage 2.0.0 or newer is required"),
        }
    }
}

/// What one look saw.
#[derive(Debug, Clone)]
pub struct Look {
    /// Who answered for itself.
    pub met: BTreeMap<NodeId, Met>,
    /// Addresses without a node.
    pub nobody: Vec<(Address, Nobody)>,
    /// What Garage says, through one of them that is believed.
    pub garage: GarageView,
    /// Marks of the processes whose metrics page could be read.
    pub marks: BTreeMap<NodeId, String>,
    /// What these pages say about the resync queues.
    pub backlogs: BTreeMap<NodeId, Backlog>,
    /// Garage's replication factor, where a page told it.
    pub factor: Option<u32>,
    /// What the clocks of the nodes' machines showed, in the middle of them.
    pub clock: Option<Timestamp>,
}

/// Looks once. `known` is the highest layout version on record; `listed`: what is decided now rests on each node's own list of
/// blocks in error (O20).
pub async fn look(http: &Http, access: &Access, known: Option<LayoutVersion>, listed: bool) -> Look {
    let places =
        join_all(access.addresses.iter().map(|address| async move { (address, address.resolve().await) }))
            .await;
    let asked = places.iter().flat_map(|(address, found)| found.iter().map(move |place| (*address, *place)));
    let answers = join_all(
        asked.map(|(address, place)| async move { (address, place, meet(http, access, place).await) }),
    )
    .await;
    let mut met = BTreeMap::new();
    let mut nobody: Vec<(Address, Nobody)> = places
        .iter()
        .filter(|(_, found)| found.is_empty())
        .map(|(address, _)| ((*address).clone(), Nobody::NoSuchName))
        .collect();
    let mut clocks = Vec::new();
    for (given, place, answer) in answers {
        match answer {
            Ok((info, clock)) => {
                clocks.extend(clock);
                let endpoint = Endpoint {
                    address: place,
                    node: Some(info.node_id),
                    admin: access.admin.clone(),
                    metrics: access.metrics.clone(),
                };
                // By two addresses or two families of them it is still one node.
                met.entry(info.node_id).or_insert(Met { given: given.clone(), endpoint, info });
            }
            Err(why) => nobody.push((given.clone(), why)),
        }
    }
    // A name that led to a node at one of its places is somebody.
    nobody.retain(|(address, _)| !met.values().any(|one: &Met| one.given == *address));
    nobody.dedup_by(|a, b| a.0 == b.0);
    clocks.sort_unstable();
    let clock = clocks.get(clocks.len() / 2).copied();

    let endpoints: Vec<Endpoint> = met.values().map(|one| one.endpoint.clone()).collect();
    let ask =
        Ask { peer_views: true, metrics: true, rpc_timeouts: true, block_errors: listed, databases: true };
    let mut garage = Box::pin(observe_garage(http, &endpoints, known, ask, &Limits::default())).await;
    if endpoints.is_empty() {
        garage.core = Err(NotObserved { what: "any of the addresses".to_owned() });
    }
    // After everything else was read: a process that still has its mark was there all the time.
    let pages =
        join_all(met.iter().map(|(id, one)| async move { (*id, page(http, &one.endpoint).await) })).await;
    let mut marks = BTreeMap::new();
    let mut backlogs = BTreeMap::new();
    let mut factor = None;
    for (id, page) in pages {
        let mark = page.as_deref().and_then(run::mark);
        backlogs.extend(page.as_deref().and_then(Backlog::read).map(|backlog| (id, backlog)));
        factor = factor.or_else(|| run::replication_factor(page.as_deref()?));
        match (mark, &mut garage.peer_views) {
            (Some(mark), _) => {
                marks.insert(id, mark);
            }
            // Whoever does not tell which run it is was not asked whom it sees: nothing rests on this look.
            (None, Some(views)) => {
                views.insert(id, Err(Silence::Failed));
            }
            (None, None) => {}
        }
    }
    Look { met, nobody, garage, marks, backlogs, factor, clock }
}

/// A look on which a command's answer rests: once more where somebody answered and the rest came too late, as from machines
/// under load.
pub async fn whole_look(http: &Http, access: &Access, listed: bool) -> Look {
    let mut seen = look(http, access, None, listed).await;
    for _ in 0..2 {
        if seen.met.is_empty() || seen.garage.core.is_ok() {
            break;
        }
        seen = look(http, access, None, listed).await;
    }
    seen
}

async fn meet(
    http: &Http,
    access: &Access,
    place: SocketAddr,
) -> Result<(NodeInfo, Option<Timestamp>), Nobody> {
    let client = Client::new(http, place, access.admin.clone());
    let (info, clock) = tokio::join!(client.own_info(), client.clock());
    match info {
        Ok(info) => Ok((info, clock.ok().flatten())),
        Err(Error::Status { kind: StatusKind::AccessDenied, .. } | Error::BadToken) => {
            Err(Nobody::TokenRefused)
        }
        Err(Error::Status { code: 400..=499, .. } | Error::Malformed) => Err(Nobody::NotGarage2),
        Err(error) => Err(Nobody::Silent(error)),
    }
}

/// The metrics page of a process, with a mark on it.
async fn page(http: &Http, endpoint: &Endpoint) -> Option<String> {
    let client = Client::new(http, endpoint.address, endpoint.admin.clone());
    let page = client.metrics_page(endpoint.metrics.as_ref()).await.ok()?;
    if run::mark(&page).is_some() {
        return Some(page);
    }
    // A refusal is counted like an answer, and the next page tells whether it was.
    let _ = client.first_worker().await;
    client.metrics_page(endpoint.metrics.as_ref()).await.ok()
}
