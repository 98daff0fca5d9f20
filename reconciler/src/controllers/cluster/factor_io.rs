//! The I/O of a change of the replication factor: gathers its inputs and performs its actions.

use holdfast_crds::operations::factor::{FactorChange, FactorPhase};
use holdfast_crds::operations::requests::Disruptive;
use holdfast_crds::reports::conditions::{ConditionType, FactorReason};
use holdfast_crds::reports::status::Phase;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::memory::Memory;
use super::read::{self, Live, target};
use super::{Error, Shared, ledger_io};
use crate::act::{Action, Event, Outcome};
use crate::decision::factor::FactorInput;
use crate::garage::Client;
use crate::garage::ledger::Entry;
use crate::node_names::Places;
use crate::observe::{GarageView, NotObserved, Observation};
use crate::operations::factor::{self, Decision};
use crate::operations::maintenance;
use crate::site_objects::load;

/// The statement that this change was completed.
fn entry(cluster: &GarageCluster, change: &FactorChange) -> Entry {
    Entry {
        cluster: format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any()),
        kind: "factor".to_owned(),
        subject: change.to.to_string(),
        value: "completed".to_owned(),
    }
}

/// Reads the ledger where the next step depends on it, and withholds Garage's answers where they would mislead the other planners.
pub(super) async fn read(shared: &Shared, observation: &mut Observation, memory: &Memory) -> FactorInput {
    let cluster = observation.kubernetes.cluster.clone();
    let mut input = FactorInput {
        snapshots: memory.factor_copies.now(),
        repaired: memory.factor_repaired.clone(),
        ..FactorInput::default()
    };
    let Some(change) = cluster.factor_change() else { return input };
    let verification = cluster.status.as_ref().and_then(|it| it.redundancy.as_ref()?.verification.as_ref());
    let is_proven = verification.is_some_and(|it| it.phase == Phase::Verified);
    let needs_ledger = change.needs_ledger() || change.phase == FactorPhase::Verifying && is_proven;
    if let Some(client) = ledger_io::member(shared, observation, memory).filter(|_| needs_ledger) {
        let ledger = client
            .ledger()
            .await
            .inspect_err(|error| tracing::warn!(%error, "could not read the ledger in Garage; retrying"));
        input.is_in_ledger =
            Some(ledger.map(|ledger| ledger.iter().any(|it| it.entry == entry(&cluster, change))));
    }
    if factor::withholds_garage(&cluster, maintenance::subject(&cluster).is_some()) {
        let withheld = GarageView::not_observed(unasked(&change.describe()));
        input.garage = Some(std::mem::replace(&mut observation.garage, withheld));
    }
    input
}

/// What the conditions report while Garage's answers are withheld.
fn unasked(change: &str) -> NotObserved {
    NotObserved { what: format!("the members, as expected while {change}") }
}

/// Performs the actions after the status write. Returns whether their effects must be observed soon.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decision: &Decision,
    observation: &Observation,
    memory: &mut Memory,
    places: &Places,
) -> Result<bool, Error> {
    let is_new_phase =
        decision.record.as_ref().map(|it| it.phase) != live.cluster.factor_change().map(|it| it.phase);
    publish(shared, live, decision, is_new_phase, places).await?;
    let Some(change) = &decision.record else { return Ok(false) };
    if decision.actions.is_empty() && decision.copy.is_none() && !decision.writes_ledger {
        return Ok(is_new_phase);
    }
    // X8: a withdrawal that admission allowed is stored before this record, so it shows here.
    let fresh = read::live(
        &shared.context.client,
        &live.cluster.namespace().unwrap_or_default(),
        &live.cluster.name_any(),
    )
    .await?;
    if !fresh.is_some_and(|it| {
        live.has_same_requests(&it, Disruptive::Maintenance) && it.cluster.factor_change() == Some(change)
    }) {
        return Ok(true);
    }
    let endpoints = load::endpoints(&observation.kubernetes, &memory.pool);
    if let Some((run, node)) = &decision.copy
        && let Some(endpoint) = endpoints.iter().find(|endpoint| endpoint.node == Some(*node))
    {
        shared.context.may_write()?;
        memory.factor_copies.begin(
            Client::new(&shared.context.http, endpoint.address, endpoint.admin.clone()),
            run,
            *node,
        );
    }
    if let Some(client) = ledger_io::member(shared, observation, memory).filter(|_| decision.writes_ledger) {
        shared.context.may_write()?;
        if let Err(error) = client.add_to_ledger(&entry(&live.cluster, change)).await {
            tracing::warn!(%error, "could not write to the ledger in Garage; retrying");
        }
    }
    let clients = shared.context.clients(endpoints);
    let mut repairs = Vec::new();
    for action in &decision.actions {
        let outcome = shared.context.perform(action, &clients).await?;
        let failure = match &outcome {
            Outcome::Executed(_) => None,
            Outcome::NotExecuted(refusal) => Some(refusal.to_string()),
            Outcome::Unknown(why) => Some(why.clone()),
        };
        tracing::info!(cluster = %live.cluster.name_any(), action = action.name(), failure, "change of the replication factor");
        repairs.extend(matches!(action, Action::LaunchRepair { .. }).then_some(outcome.executed()));
    }
    if !repairs.is_empty() && !repairs.contains(&false) {
        memory.factor_repaired = change.evidence.sync.as_ref().map(|round| round.baseline.clone());
    }
    Ok(is_new_phase || decision.actions.iter().any(|action| !matches!(action, Action::ConnectNodes { .. })))
}

/// Publishes an Event for each new phase and each new reason.
async fn publish(
    shared: &Shared,
    live: &Live,
    decision: &Decision,
    is_new_phase: bool,
    places: &Places,
) -> Result<(), Error> {
    let Some(condition) = &decision.condition else { return Ok(()) };
    let stored = live
        .cluster
        .status
        .as_ref()
        .and_then(|it| it.condition(ConditionType::ReplicationFactorRaised.as_str()));
    if !is_new_phase && stored.is_some_and(|it| it.reason == condition.reason.as_str()) {
        return Ok(());
    }
    let event = Event {
        regarding: target(&live.cluster),
        uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
        warning: matches!(condition.reason, FactorReason::Refused | FactorReason::Stalled),
        reason: format!("Factor{}", condition.reason.as_str()),
        note: places.name(&condition.message),
    };
    shared.context.write(&Action::Event(event)).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_silence_of_a_closed_site_is_explained_in_a_whole_sentence() {
        assert_eq!(
            super::unasked("the factor is being raised").describe(),
            "Garage cannot be observed: no answer from the members, as expected while the factor is being raised"
        );
    }
}
