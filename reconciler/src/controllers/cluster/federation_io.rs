//! Reads the reports of all sites of a federation.

use holdfast_crds::reports::status::Time;

use super::memory::Memory;
use super::{Shared, remote_io};
use crate::garage::Client;
use crate::garage::ledger::Stored;

use crate::observe::{Observation, evaluate, majority};
use crate::operations::federation::{Sources, Survey};
use crate::site_objects::load;

/// The most nodes that are asked for the ledger. The first may be the member whose disk fails.
const TRIES: usize = 2;

/// What was read of the federation.
pub(super) struct Reports {
    pub(super) survey: Survey,
    /// The node that has answered with the ledger, if enough nodes are up for a write.
    pub(super) client: Option<Client>,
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
