//! Reads a site's entries in the ledger, and chooses the member through which they are written.

use jiff::{SignedDuration, Timestamp};

use super::Shared;
use super::memory::Memory;
use crate::garage::Client;
use crate::garage::ledger::Entry;
use crate::observe::Observation;
use crate::site::{self, recovery};
use crate::site_objects::load;

/// How long the ledger is used before it is read again. Only an administrator or a restored database removes entries.
const REUSE: SignedDuration = SignedDuration::from_hours(1);
/// How long after a failed call the next one is made.
pub(super) const RETRY: SignedDuration = SignedDuration::from_secs(15);

/// A member with a role that the observation shows up, preferably the one that answered it.
pub(super) fn member(shared: &Shared, observation: &Observation, memory: &Memory) -> Option<Client> {
    let core = observation.garage.core.as_ref().ok().filter(|core| recovery::has_quorum(core))?;
    let is_up =
        |id| core.layout.roles.contains_key(&id) && core.nodes.get(&id).is_some_and(|node| node.is_up);
    let mut endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
    endpoints.retain(|endpoint| endpoint.node.is_some_and(is_up));
    let first = endpoints.iter().min_by_key(|endpoint| endpoint.node != core.answering)?;
    Some(shared.context.http.client(first))
}

/// Brings `memory.pool.evidence` up to date.
pub(super) async fn read(shared: &Shared, observation: &Observation, memory: &mut Memory, now: Timestamp) {
    let settings = &shared.settings.pools;
    let Some(cluster) = observation.kubernetes.cluster.id().filter(|_| settings.manage) else { return };
    // What was read under an older layout may have come from an outdated disk.
    let version = observation.garage.core.as_ref().ok().map(|core| core.layout.version);
    if version > memory.ledger_layout {
        (memory.ledger_layout, memory.ledger_due, memory.pool.evidence.ledger) = (version, None, None);
    }
    // Members without a layout may have new databases.
    if version.is_some_and(|version| version.0 == 0) {
        (memory.ledger_layout, memory.pool.evidence.ledger, memory.pool.evidence.oldest_entry) =
            (version, None, None);
    }
    if memory.ledger_due.is_none_or(|due| due <= now)
        && let Some(client) = member(shared, observation, memory)
    {
        let ledger = client.ledger().await.map_err(|error| error.to_string());
        memory.ledger_due = Some(now + if ledger.is_ok() { REUSE } else { RETRY });
        if let Ok(all) = &ledger {
            let of_members = all.iter().filter(|it| recovery::is_about_members(&it.entry));
            memory.pool.evidence.oldest_entry = of_members.map(|it| it.created).min();
        }
        let name = format!("{}/{}", cluster.namespace, cluster.name);
        let is_about_members = |entry: &Entry| entry.cluster == name && recovery::is_about_members(entry);
        let own = ledger.map(|all| all.into_iter().filter(|it| is_about_members(&it.entry)).collect());
        memory.pool.evidence.ledger = Some(own);
    }
    let input = site::Input { observation, memory: &memory.pool, held: None, settings, entropy: &[0; 32] };
    let asked = recovery::to_ask(&cluster, &input);
    for endpoint in
        load::endpoints(&observation.kubernetes, &memory.pool).iter().filter(|_| !asked.is_empty())
    {
        let Some(id) = endpoint.node.filter(|id| asked.contains(id)) else { continue };
        match (shared.context.http.client(endpoint).layout().await, &observation.garage.core) {
            (Ok(own), Ok(core)) if own.version <= core.layout.version => {
                memory.pool.evidence.missed_removal.insert(id, own.roles.contains_key(&id));
            }
            // The next observation starts from this newer layout.
            (Ok(_), _) => {}
            (Err(error), _) => {
                tracing::debug!(%error, node = id.short(), "the layout of a member without a role");
            }
        }
    }
}
