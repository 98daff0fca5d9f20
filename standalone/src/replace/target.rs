//! The first observation of `replace`: the process at the given address, and the cluster around it.

use std::net::SocketAddr;

use futures::future::join_all;
use holdfast_crds::ids::NodeId;
use holdfast_reconciler::garage::{Error, Http, TableSizes};
use holdfast_reconciler::observe::{Layout, evaluate};

use super::text;
use crate::access::{Access, Address, Token};
use crate::cli::Replace;
use crate::discovery::survey;
use crate::observation::{Observation, ProbeError, ReachedNode, probe};
use crate::scopes::Needs;
use crate::{Failure, causes};
use holdfast_terminal::code;

/// The process that answers at the address.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub address: Address,
    pub node: NodeId,
    /// Its `rpc_public_addr`, if it has one.
    pub rpc: Option<SocketAddr>,
    pub hostname: Option<String>,
    /// The rows in its tables, if its metrics page was not readable with the cluster's tokens.
    pub sizes: Option<TableSizes>,
}

/// Finds the process and the cluster.
///
/// # Errors
/// If nothing answers there (the message lists the manual steps), or the process belongs to another cluster.
pub(super) async fn find(
    args: &Replace,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<(Http, Access, Target, Observation), Failure> {
    let mut access = Access::read(&args.flags, variable, false)?;
    let address = Address::parse(args.address.trim(), access.port)?;
    let others: Vec<Address> = access.addresses.iter().filter(|other| **other != address).cloned().collect();
    access.addresses = [others.clone(), vec![address.clone()]].concat();
    access.spare.extend(access.own_tokens[0].clone().map(|token| (address.clone(), token)));
    // It is needed only if the node refuses the admin token.
    let own_token = args.node_token_file.as_deref().map(|file| Token::read(file, "--node-token-file"));
    access.spare.extend(own_token.iter().flatten().map(|token| (address.clone(), token.secret.clone())));
    let http = access.http()?;
    let answer = process(&http, &access, &address).await?;

    // The other nodes say which cluster is meant. The process itself may belong to none, or to another.
    let mut around = access.clone();
    around.addresses = others;
    let mut cluster = None;
    if !around.addresses.is_empty() {
        cluster = Some(survey(&http, &mut around, Needs::Plan).await?);
    }
    let core = cluster.as_ref().and_then(|observation| observation.garage.core.as_ref().ok());
    let is_any_down =
        core.is_some_and(|core| evaluate::storage_nodes(core).any(|id| !evaluate::is_up(core, id)));
    let met = match answer {
        Ok(met) => met,
        // A process that accepts connections is no reason to replace a disk.
        Err(ProbeError::Silent(error @ (Error::Timeout | Error::Cut))) if !is_any_down => {
            return Err(Failure::error(format!(
                "{address}: {error}; check that this is the Admin API's port and that the node is not overloaded. If Garage hangs \
                 on a failing disk, stop it and run the same command again"
            )));
        }
        Err(
            why @ (ProbeError::NoSuchName
            | ProbeError::Silent(
                Error::Refused | Error::Timeout | Error::Cut | Error::Status { code: 502..=504, .. },
            )),
        ) => {
            let factor = cluster.as_ref().and_then(|observation| observation.factor);
            let mut why = why.to_string();
            if let Some(observation) = cluster.as_ref().filter(|observation| observation.met.is_empty()) {
                why.extend(
                    causes::silent(&around, observation)
                        .into_iter()
                        .map(|(at, why)| format!("; {at}: {why}")),
                );
            }
            return Err(Failure::with(code::ACT, text::no_process(&address, &why, core, factor)));
        }
        Err(why) => {
            let is_accepted =
                cluster.as_ref().is_some_and(|observation| causes::is_accepted(&around, observation));
            return Err(Failure::error(format!(
                "{address}: {}",
                refused(&access, why, is_accepted, own_token)
            )));
        }
    };

    let (node, client) = (
        met.info.node_id,
        match address.url() {
            Some(url) => {
                holdfast_reconciler::garage::Client::at(&http, url.clone(), met.endpoint.admin.clone())
            }
            None => http.client(&met.endpoint),
        },
    );
    (access.found, access.page_tokens) = (around.found, around.page_tokens);
    access.admin_origin = around.admin_origin;
    // A dry run sends no request to an endpoint that writes.
    let observation =
        survey(&http, &mut access, if args.dry_run { Needs::Plan } else { Needs::Replace }).await?;
    let failed = |error: Error| Failure::error(format!("{address}: {error}; run the same command again"));
    let own = client.layout().await.map_err(failed)?;
    if core.is_some_and(|core| is_foreign(&own, &core.layout)) {
        let why = format!(
            "node {} at {address} belongs to another cluster than the nodes in --nodes: check both",
            node.short()
        );
        return Err(Failure::with(code::ACT, why));
    }
    let state = client.status().await.map_err(failed)?.1.remove(&node);
    let sizes = match observation.backlogs.get(&node) {
        Some(backlog) => Some(backlog.sizes),
        None => client.table_sizes(node).await.ok(),
    };
    let (rpc, hostname) = state.map_or_default(|state| (state.addr, state.hostname));
    Ok((http, access, Target { address, node, rpc, hostname, sizes }, observation))
}

/// The one process at the address, or why there is none.
async fn process(
    http: &Http,
    access: &Access,
    address: &Address,
) -> Result<Result<ReachedNode, ProbeError>, Failure> {
    let mut answer = Err(ProbeError::NoSuchName);
    // A late answer on a busy machine must not lead to the steps for a dead disk.
    for _ in 0..3 {
        let places = address.resolve().await;
        for next in join_all(places.into_iter().map(|place| probe(http, access, address, place))).await {
            match (&answer, next) {
                (Ok(ReachedNode { info, .. }), Ok((other, _))) if info.node_id != other.info.node_id => {
                    return Err(Failure::usage(format!(
                        "{address} leads to several nodes: use the address of one"
                    )));
                }
                (Ok(_), _) | (Err(ProbeError::TokenRefused), Err(_)) => {}
                (Err(_), next) => answer = next.map(|(met, _)| met),
            }
        }
        if !matches!(answer, Err(ProbeError::Silent(Error::Timeout))) {
            break;
        }
    }
    Ok(answer)
}

/// Why a process that answers cannot be used.
fn refused(
    access: &Access,
    why: ProbeError,
    others_accept: bool,
    own: Option<Result<Token, String>>,
) -> String {
    match (why, own) {
        (ProbeError::TokenRefused, Some(Err(why))) => {
            format!("the admin token was refused, and its own cannot be read: {why}")
        }
        (ProbeError::TokenRefused, Some(Ok(token))) => format!(
            "it refused both the admin token from {} and the one from {}: pass the admin_token that this Garage runs with",
            access.admin_origin.from, token.origin.from
        ),
        (ProbeError::TokenRefused, None) if others_accept => format!(
            "the admin token from {} was refused there, but not by other nodes. A node without a role accepts only the admin_token \
             of its own configuration: set one, and pass it with --node-token-file",
            access.admin_origin.from
        ),
        _ => causes::explain(access, why, others_accept),
    }
}

/// Whether a process has a layout that shares no node with the cluster's.
fn is_foreign(own: &Layout, cluster: &Layout) -> bool {
    !own.roles.is_empty()
        && !cluster.roles.is_empty()
        && !own.roles.keys().any(|id| cluster.roles.contains_key(id))
}
