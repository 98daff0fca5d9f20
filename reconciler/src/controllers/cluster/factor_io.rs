//! The I/O of a change of the replication factor: gathers its inputs, writes its status and performs its actions.

use holdfast_crds::operations::factor::{FactorChange, FactorPhase};
use holdfast_crds::operations::requests::Disruptive;
use holdfast_crds::reports::conditions::{ConditionType, FactorReason};
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::status::{Phase, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::memory::Memory;
use super::read::{self, Live, target};
use super::{Error, Shared, ledger_io};
use crate::act::{Action, Event, Outcome};
use crate::backend;
use crate::garage::Client;
use crate::garage::ledger::Entry;
use crate::node_names::Places;
use crate::observe::{GarageView, NotObserved, Observation};
use crate::operations::factor::facts::{self, Facts, Proof};
use crate::operations::factor::{self, Decision};
use crate::operations::{conflicts, maintenance, proof};
use crate::site::members::disk_check::FoundBlocks;
use crate::site::updates::factor_change::Mode;
use crate::site::{self, SitePlan};
use crate::site_objects::load;
use crate::status::Parts;

/// What only this planner is shown.
#[derive(Default)]
pub(super) struct Seen {
    /// Garage's answers, while they are withheld from the observation.
    garage: Option<GarageView>,
    is_in_ledger: Option<bool>,
}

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
pub(super) async fn read(shared: &Shared, observation: &mut Observation, memory: &Memory) -> Seen {
    let cluster = observation.kubernetes.cluster.clone();
    let Some(change) = cluster.factor_change() else { return Seen::default() };
    let verification = cluster.status.as_ref().and_then(|it| it.redundancy.as_ref()?.verification.as_ref());
    let is_proven = verification.is_some_and(|it| it.phase == Phase::Verified);
    let needs_ledger = change.needs_ledger() || change.phase == FactorPhase::Verifying && is_proven;
    let mut seen = Seen::default();
    if let Some(client) = ledger_io::member(shared, observation, memory).filter(|_| needs_ledger) {
        match client.ledger().await {
            Ok(ledger) => {
                seen.is_in_ledger = Some(ledger.iter().any(|it| it.entry == entry(&cluster, change)));
            }
            Err(error) => tracing::warn!(%error, "could not read the ledger in Garage; retrying"),
        }
    }
    if factor::withholds_garage(&cluster, maintenance::subject(&cluster).is_some()) {
        let withheld = GarageView::not_observed(unasked(&change.describe()));
        seen.garage = Some(std::mem::replace(&mut observation.garage, withheld));
    }
    seen
}

/// What the conditions report while Garage's answers are withheld.
fn unasked(change: &str) -> NotObserved {
    NotObserved { what: format!("the members, as expected while {change}") }
}

/// The inputs in addition to those of the site's plan.
pub(super) struct Input<'a> {
    pub(super) site: &'a site::Input<'a>,
    pub(super) seen: &'a Seen,
    pub(super) memory: &'a Memory,
    pub(super) timings: &'a proof::Timings,
}

/// Decides the next step, and adjusts the earlier decisions to a new phase.
pub(super) fn decide(
    input: &Input<'_>,
    pools: &mut SitePlan,
    proof: &mut proof::ProofDecision,
    now: Time,
) -> Decision {
    let observation = input.site.observation;
    let (view, settings) = (&observation.kubernetes, input.site.settings);
    let cluster = &*view.cluster;
    // Without the objects of the site, a request in its first manifest would be taken for that of a new site.
    if cluster.factor_change().is_none() && (cluster.factor_request().is_none() || view.unread.is_some()) {
        return Decision::default();
    }
    let paused = input.memory.paused(view, pools, now.timestamp());
    let members = paused.map_or_else(
        || backend::with_site(input.site, now.timestamp(), |site| facts::members(site.members, observation))?,
        Err,
    );
    let decision = factor::step(&Facts {
        cluster,
        nodes: view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref).collect(),
        garage: input.seen.garage.as_ref().unwrap_or(&observation.garage),
        members,
        has_templates: pools.rolling.as_ref().is_some_and(|rolling| rolling.members.is_some()),
        conflict: conflicts::conflicting(view).map(|busy| busy.what),
        running: pools.running.as_ref().map(|running| running.replication_factor),
        is_managed: pools.rolling.is_some(),
        has_closed_pod: view.pods.iter().any(|pod| site::pods::is_closed(pod)),
        found_blocks: FoundBlocks::read(view)
            .filter(|found| !found.is_accepted())
            .map(|found| found.message()),
        has_own_image: settings.own_image.is_some(),
        proof: state_of(proof),
        copies: &input.memory.factor_copies.now(),
        repaired: input.memory.factor_repaired.as_deref(),
        is_in_ledger: input.seen.is_in_ledger,
        timings: input.timings,
        now,
    });
    let next = decision.record.as_ref();
    if next.is_some_and(|next| next.phase.is_open() && Mode::of_change(next) != Mode::of(cluster)) {
        // They were planned for the phase that has just ended.
        pools.actions.clear();
    }
    let is_syncing =
        |change: Option<&FactorChange>| change.is_some_and(|it| it.phase == FactorPhase::Syncing);
    if is_syncing(next) && !is_syncing(cluster.factor_change()) {
        proof::forget_layout(&mut proof.redundancy, now);
    }
    decision
}

fn state_of(proof: &proof::ProofDecision) -> Proof {
    let Some(condition) = &proof.condition else { return Proof::default() };
    let verification = proof.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
    let reason = condition.reason.as_str();
    Proof {
        valid_since: verification
            .filter(|it| condition.is_true() && it.phase == Phase::Verified)
            .and_then(|it| it.started_at),
        is_working: explain(ConditionType::FullyReplicated.as_str(), reason)
            .is_some_and(|it| it.urgency == Urgency::Working),
        reason,
    }
}

/// What the other operations wait for, from the reconcile in which the change begins.
pub(super) fn busy(decision: &Decision) -> Option<proof::Busy> {
    let change = decision.record.as_ref().filter(|change| change.phase.is_exclusive())?;
    Some(proof::Busy { what: change.describe(), moves_data: true })
}

/// Adds the decision to this reconcile's status write.
pub(super) fn add_to_status(decision: &Decision, parts: &mut Parts) -> Result<(), Error> {
    parts.remember("factorChange", decision.record.as_ref()).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::ReplicationFactorRaised, decision.condition.clone());
    Ok(())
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
