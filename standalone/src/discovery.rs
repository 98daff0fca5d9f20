//! Finds the Admin APIs of the nodes that were not listed (P42).
//!
//! Garage reports each node's RPC address, but not its Admin API. The same host is tried with the likely ports, and an address
//! counts only if the expected identity answers there.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Once;

use futures::future::join_all;
use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::{Client, Error, Http, Secret, version};
use holdfast_reconciler::observe::{Core, evaluate};

use crate::Failure;
use crate::access::{Access, Address};
use crate::causes::{is_accepted, may_use_plain_http, unknown_page};
use crate::observation::{Observation, ProbeError, observe_with_retries, probe};
use crate::scopes::{self, Needs, is_denied};

/// The first observation of a command: finds the nodes and checks the token's scopes.
///
/// # Errors
/// The scopes that the token lacks.
pub(crate) async fn survey(http: &Http, access: &mut Access, needs: Needs) -> Result<Observation, Failure> {
    let mut observation = observe(http, access, needs).await;
    // On a node, `--nodes` may list only nodes that are down or new.
    if observation.garage.core.as_ref().map_or(true, |core| core.layout.roles.is_empty())
        && let Some(own) = access.own.clone().filter(|own| !access.addresses.contains(own))
        && let Ok(id) = identify(http, access, &own).await
    {
        access.found.insert(id, own);
        observation = observe(http, access, needs).await;
    }
    scopes::check(http, access, &observation, needs).await?;
    // A second round finds the tokens for the metrics pages of the nodes that the first one found.
    for _ in 0..2 {
        if !learn(http, access, &observation, |_, _| true).await {
            break;
        }
        observation = observe(http, access, needs).await;
    }
    if let Some(form) = access.admin_origin.placeholder.filter(|_| is_accepted(access, &observation)) {
        eprintln!(
            "warning: the admin token from {} is a placeholder ({form}) that was never filled in, and Garage accepts it. Anyone \
             can guess it: set a random token",
            access.admin_origin.from
        );
        access.admin_origin.placeholder = None;
    }
    warn_of_untested(&observation);
    Ok(observation)
}

/// Warns about a Garage that this release is not tested with. `replace` surveys twice, and warns once.
fn warn_of_untested(observation: &Observation) {
    static WARNED: Once = Once::new();
    let version = observation.garage.core.as_ref().ok().and_then(|core| version::untested(&core.nodes));
    let page = observation.unknown_pages.first().copied().map(unknown_page);
    let warnings: Vec<String> = version.into_iter().chain(page).collect();
    if !warnings.is_empty() {
        WARNED.call_once(|| eprintln!("warning: {}", warnings.join("\nwarning: ")));
    }
}

/// One observation. A command that runs for minutes anyway repeats it while answers come late, as they do on a busy machine.
async fn observe(http: &Http, access: &Access, needs: Needs) -> Observation {
    let mut observation = observe_with_retries(http, access, false).await;
    for _ in 0..if needs == Needs::Read { 0 } else { 3 } {
        let has_answered = |id| {
            observation.marks.contains_key(id)
                || observation.closed.contains(id)
                || observation.reopened.contains_key(id)
        };
        let is_late = observation.nobody.iter().any(|(_, why)| *why == ProbeError::Silent(Error::Timeout))
            || access.found.keys().any(|id| !observation.met.contains_key(id))
            || !observation.met.is_empty()
                && (observation.garage.core.is_err() || !observation.met.keys().all(has_answered));
        if !is_late {
            break;
        }
        observation = observe_with_retries(http, access, false).await;
    }
    observation
}

/// Looks for the `wanted` nodes that are up and did not answer. Returns whether the next observation will see more.
pub(crate) async fn learn(
    http: &Http,
    access: &mut Access,
    observation: &Observation,
    wanted: impl Fn(&Core, NodeId) -> bool,
) -> bool {
    let new_tokens = !observation.reopened.is_empty();
    access.page_tokens.extend(observation.reopened.clone());
    let Ok(core) = &observation.garage.core else { return new_tokens };
    let unmet = |id: &NodeId| !observation.met.contains_key(id);
    let was_found: Vec<NodeId> = access.found.keys().copied().collect();
    // The address of a node that is down may go to another machine.
    access.found.retain(|id, _| !unmet(id) || evaluate::is_up(core, *id));
    access.missed.retain(|id, _| unmet(id));
    let is_sought = |id: &NodeId| {
        let is_wanted = wanted(core, *id) || was_found.contains(id) || access.page_tokens.contains_key(id);
        unmet(id) && evaluate::is_up(core, *id) && is_wanted
    };
    let shared = &*access;
    let searches = core.nodes.keys().copied().filter(is_sought).map(|id| async move {
        (id, search(http, shared, id, candidates(shared, observation, core, id)).await)
    });
    let mut more = new_tokens;
    for (id, result) in join_all(searches).await {
        match result {
            Ok(address) => {
                access.missed.remove(&id);
                access.found.insert(id, address);
                more = true;
            }
            Err(failure) => access.missed.extend(failure.map(|failure| (id, failure))),
        }
    }
    more
}

pub(crate) fn has_storage_role(core: &Core, id: NodeId) -> bool {
    evaluate::storage_nodes(core).any(|node| node == id)
}

/// Asks who answers now at the last known address of each storage node that is down.
pub(crate) async fn revisit(http: &Http, access: &mut Access, core: &Core, last: &BTreeMap<NodeId, String>) {
    if !access.discover || !may_use_plain_http(access) {
        return;
    }
    for id in evaluate::storage_nodes(core).filter(|id| !evaluate::is_up(core, *id)) {
        let address = last.get(&id).and_then(|text| Address::parse(text, access.port).ok());
        if let Err(Some(failure)) = search(http, access, id, address.into_iter().collect()).await {
            access.missed.insert(id, failure);
        }
    }
}

/// The node of the configuration file, and then the node's own host with each likely port.
fn candidates(access: &Access, observation: &Observation, core: &Core, id: NodeId) -> Vec<Address> {
    let mut all: Vec<Address> = access.own.iter().cloned().collect();
    let rpc = |id: &NodeId| core.nodes.get(id)?.addr;
    if let Some(own) = rpc(&id).filter(|_| access.discover && may_use_plain_http(access)) {
        let direct = || observation.met.iter().filter(|(_, met)| met.given.url().is_none());
        let same = direct().map(|(_, met)| met.endpoint.address.port());
        // Nodes that share a host have the same distance between their RPC and admin ports.
        let shifted = direct().filter_map(|(id, met)| {
            let distance = i32::from(met.endpoint.address.port()) - i32::from(rpc(id)?.port());
            u16::try_from(i32::from(own.port()) + distance).ok()
        });
        for port in same.chain(shifted).chain([access.port]) {
            let address = Address::from(SocketAddr::new(own.ip(), port));
            if !all.contains(&address) {
                all.push(address);
            }
        }
    }
    all.retain(|address| !observation.met.values().any(|met| met.given == *address));
    all
}

/// The first candidate at which `id` answers, or the most telling failure.
#[expect(clippy::result_large_err, reason = "both variants hold an address")]
async fn search(
    http: &Http,
    access: &Access,
    id: NodeId,
    candidates: Vec<Address>,
) -> Result<Address, Option<(Address, ProbeError)>> {
    let mut failures = Vec::new();
    for address in candidates {
        let why = match identify(http, access, &address).await {
            Ok(answering) if answering == id => return Ok(address),
            Ok(other) => ProbeError::Other(other),
            Err(why) => why,
        };
        failures.push((address, why));
    }
    Err(failures.into_iter().min_by_key(|(address, why)| {
        (
            !matches!(why, ProbeError::TokenRefused | ProbeError::LacksScope),
            access.own.as_ref() == Some(address),
        )
    }))
}

/// The identity at an address that nobody listed. Only a server that refuses an invalid token gets the real one.
async fn identify(http: &Http, access: &Access, address: &Address) -> Result<NodeId, ProbeError> {
    let place = *address.resolve().await.first().ok_or(ProbeError::NoSuchName)?;
    let url = address.url().cloned().unwrap_or_else(|| place.into());
    match Client::at(http, url, Secret::new("holdfast.probe")).own_info().await {
        Err(error) if is_denied(error) => Ok(probe(http, access, address, place).await?.0.info.node_id),
        Err(error) => Err(ProbeError::from(error)),
        Ok(_) => Err(ProbeError::NotGarage2),
    }
}
