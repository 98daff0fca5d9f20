//! The I/O of a federated site: reads the reports of all sites before the decisions, and publishes its own after them.

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::reports::conditions::{ConditionType, FederationReason};
use holdfast_crds::reports::status::Time;

use super::memory::Memory;
use super::read::Live;
use super::{Error, Shared, events, remote_io};
use crate::garage::Client;
use crate::garage::ledger::Stored;
use crate::node_names::Places;
use crate::observe::{Observation, evaluate, majority};
use crate::operations::federation::{Decision, Sources, Survey, Write};
use crate::site_objects::load;

/// The most nodes that are asked for the ledger. The first may be the member whose disk fails.
const TRIES: usize = 2;

/// What was read of the federation.
pub(super) struct Reports {
    pub(super) survey: Survey,
    /// The node that has answered with the ledger, if enough nodes are up for a write.
    client: Option<Client>,
}

/// Reads the reports, and adds what follows from them to the observation. `None` for a site that is not federated.
pub(super) async fn read(
    shared: &Shared,
    observation: &mut Observation,
    memory: &Memory,
    now: Time,
) -> Option<Reports> {
    if !remote_io::takes_part(shared, &observation.kubernetes) {
        return None;
    }
    let read = read_ledger(shared, observation, memory).await;
    let sources = Sources {
        observation,
        memory: &memory.pool,
        ledger: read.as_ref().map(|(ledger, _)| ledger.as_slice()).map_err(String::as_str),
        probes: &memory.remote.probes,
        timings: &shared.timings(),
    };
    let survey = Survey::read(&sources, now);
    observation.garage.other_sites = survey.other_sites(observation);
    let has_majority = majority::missing(observation).is_none();
    Some(Reports { survey, client: read.ok().filter(|_| has_majority).map(|(_, client)| client) })
}

async fn read_ledger(
    shared: &Shared,
    observation: &Observation,
    memory: &Memory,
) -> Result<(Vec<Stored>, Client), String> {
    let view = &observation.kubernetes;
    let core = observation.garage.core.as_ref().map_err(|why| format!("no answer from {}", why.what))?;
    if core.layout.roles.is_empty() {
        return Err("there is no layout".to_owned());
    }
    let mut endpoints = load::endpoints(view, &memory.pool);
    endpoints.retain(|endpoint| endpoint.node.is_some_and(|id| evaluate::is_up(core, id)));
    endpoints.sort_by_key(|it| {
        (it.node.is_none_or(|id| !core.layout.roles.contains_key(&id)), it.node != core.answering)
    });
    let local = endpoints.iter().map(|endpoint| shared.context.http.client(endpoint));
    // A site that is cut off must see that, so it asks another site only while one of its members is serviced or none answers.
    let is_serviced = crate::operations::maintenance::subject(&view.cluster).is_some();
    let remote =
        memory.remote.clients(shared, view).into_iter().filter(|_| is_serviced || endpoints.is_empty());
    let clients: Vec<Client> = local.chain(remote).take(TRIES).collect();
    let mut why = "no member is connected".to_owned();
    for client in clients {
        match client.ledger().await {
            Ok(ledger) => return Ok((ledger, client)),
            Err(error) => why = format!("ListAdminTokens: {error}"),
        }
    }
    Err(why)
}

/// Dials the nodes that are missing. This goes before all else, because nothing that waits may keep the sites apart.
pub(super) fn connect(
    shared: &Shared,
    decision: &Decision,
    observation: &Observation,
    memory: &mut Memory,
) -> Result<(), Error> {
    shared.context.may_write()?;
    memory.remote.is_calm = decision.dials.is_empty()
        && matches!(
            decision.ready.reason,
            FederationReason::NotCoordinated | FederationReason::NoWriter | FederationReason::Coordinated
        );
    let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
    remote_io::dial(shared, &shared.context.http, &endpoints, &decision.dials, &mut memory.remote);
    Ok(())
}

/// F23. The next observation shows whether it had an effect.
async fn waive_sync(
    shared: &Shared,
    observation: &Observation,
    memory: &Memory,
    version: LayoutVersion,
) -> Result<(), Error> {
    let answering = observation.garage.core.as_ref().ok().and_then(|core| core.answering);
    let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
    let Some(endpoint) = endpoints.iter().min_by_key(|it| it.node != answering) else { return Ok(()) };
    shared.context.may_write()?;
    let result = shared.context.http.client(endpoint).waive_sync(version).await;
    shared
        .context
        .actions
        .count("ClusterLayoutSkipDeadNodes", if result.is_ok() { "executed" } else { "unknown" });
    match result {
        Ok(()) => {
            tracing::info!(%version, "declared the layout synced, because only the tables that all nodes keep lacked a majority");
        }
        Err(error) => tracing::warn!(%error, "could not declare the layout synced; retrying"),
    }
    Ok(())
}

/// Performs the actions after the status write. Returns whether their effects must be observed soon.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    (reports, decision): (&Reports, &Decision),
    observation: &Observation,
    memory: &Memory,
    places: &Places,
) -> Result<bool, Error> {
    let clients = shared.context.clients(load::endpoints(&observation.kubernetes, &memory.pool));
    for action in &decision.swap {
        if !shared.context.perform(action, &clients).await?.executed() {
            break;
        }
    }
    if let Some(version) = decision.waiver {
        waive_sync(shared, observation, memory, version).await?;
    }
    for action in &decision.actions {
        shared.context.write(action).await?;
    }
    events::publish_new_reason(
        shared,
        live,
        (ConditionType::FederationReady, "Federation"),
        Some(&decision.ready),
        places,
    )
    .await?;
    let Some(client) = &reports.client else { return Ok(!decision.swap.is_empty()) };
    for write in &decision.writes {
        shared.context.may_write()?;
        let (call, result) = match write {
            Write::Create(entry) => ("CreateAdminToken", client.add_to_ledger(entry).await.map(drop)),
            Write::Overwrite(token, entry) => {
                ("UpdateAdminToken", client.change_in_ledger(token, entry).await)
            }
            Write::Delete(token) => ("DeleteAdminToken", client.remove_from_ledger(token).await),
        };
        shared.context.actions.count(call, if result.is_ok() { "executed" } else { "unknown" });
        if let Err(error) = result {
            tracing::warn!(%error, call, "could not publish this site's report in Garage; retrying");
            break;
        }
    }
    Ok(!decision.swap.is_empty())
}
