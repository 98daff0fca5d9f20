//! Reads the inputs of `DisruptionAllowed` and writes the result.

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::{NodeLocalService, Phase, Time};
use jiff::Timestamp;

use super::Error;
use crate::observe::Observation;
use crate::operations::disruption::majority;
use crate::operations::disruption::{self, Condition, DisruptionDecision};
use crate::operations::proof;
use crate::site;
use crate::status::Parts;

/// Decides whether one more node may go down. `None` for a cluster without its own storage.
pub(super) fn decide(
    observation: &Observation,
    site: &proof::Site,
    memory: &site::Memory,
    maintenance: Option<&NodeLocalService>,
    proof: &proof::ProofDecision,
    settings: &proof::Settings,
    now: Timestamp,
) -> Option<DisruptionDecision> {
    if !site.storage_tier {
        return None;
    }
    let kubernetes = &observation.kubernetes;
    let facts = proof::Facts::read(site, &observation.garage, Time::new(now), settings);
    let verification = proof.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
    let input = disruption::Input {
        facts: facts.as_ref().map_err(String::as_str),
        machines: &disruption::machines(kubernetes, memory),
        service: maintenance,
        no_spare: disruption::needs_every_node(kubernetes),
        verified_at: verification.filter(|v| v.phase == Phase::Verified).and_then(|v| v.verified_at),
        timings: &settings.timings,
    };
    let previous = kubernetes.cluster.status.as_ref().and_then(|status| status.disruption.as_ref());
    Some(disruption::step(&input, previous))
}

/// Why a whole Node cannot go down although a single member could. A rollout restarts single members, so it does not ask this.
pub(super) fn shared_machine(
    observation: &Observation,
    site: &proof::Site,
    memory: &site::Memory,
) -> Option<Condition> {
    let machines = disruption::machines(&observation.kubernetes, memory);
    disruption::shared_machine(
        &machines,
        &observation.garage.core.as_ref().ok()?.layout,
        site.replication_factor?,
    )
    .or_else(|| majority::without_a_machine(observation, &machines))
}

/// Adds the decision to this reconcile's status write.
pub(super) fn add_to_status(step: Option<&DisruptionDecision>, parts: &mut Parts) -> Result<(), Error> {
    parts.remember("disruption", step.and_then(|step| step.record.as_ref())).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::DisruptionAllowed, step.map(|step| step.condition.clone()));
    Ok(())
}
