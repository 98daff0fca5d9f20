//! The blocks that each node has fetched during a proof or a replacement, across restarts of Garage and of the command. Pure.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_reconciler::observe::evaluate;
use holdfast_reconciler::operations::proof::Workers;
use holdfast_terminal::progress::{Fetched, Sample};

use crate::observation::Observation;

/// Adds an observation to the counts.
pub(crate) fn count(fetched: &mut BTreeMap<NodeId, Fetched>, observation: &Observation) {
    for (id, backlog) in &observation.backlogs {
        let failed = observation.failed_resyncs.get(id).copied();
        fetched.entry(*id).or_insert(Fetched::starting_at(backlog.fetched)).add_less(backlog.fetched, failed);
    }
}

/// The storage nodes that reported their queues.
pub(crate) fn samples(
    observation: &Observation,
    fetched: &BTreeMap<NodeId, Fetched>,
    names: &BTreeMap<NodeId, String>,
) -> Vec<Sample> {
    let sample = |id: NodeId| {
        let backlog = observation.backlogs.get(&id)?;
        let workers = Workers::read(observation.garage.workers.get(&id)?.as_ref().ok()?)?;
        let deferred = workers.resync.deferred.flatten().map_or(0, i64::unsigned_abs);
        Some(Sample {
            id,
            name: names.get(&id).cloned().unwrap_or_else(|| id.short()),
            fetched: fetched.get(&id).map(|fetched| fetched.total),
            queued: backlog.queued.saturating_add(deferred).saturating_sub(backlog.errors),
            idle: workers.resync.idle == Some(true),
            syncing: workers.tables.is_none_or(|tables| tables.queue != Some(0)),
        })
    };
    observation.garage.core.iter().flat_map(evaluate::storage_nodes).filter_map(sample).collect()
}
