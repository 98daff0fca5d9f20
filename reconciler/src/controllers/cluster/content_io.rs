//! Reads the inputs of the members' health and of the proof of content, and writes the results.

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::units::count;
use kube::ResourceExt as _;

use super::read::{Live, target};
use super::{Error, Shared};
use crate::act::{Action, Clients, Endpoints, Event};
use crate::node_names::Places;
use crate::observe::Observation;
use crate::operations::{content, health, proof};
use crate::status::Parts;

/// What one reconcile decided.
pub(super) struct Decision {
    pub health: Vec<MemberHealth>,
    /// The next reconcile should follow soon.
    pub is_active: bool,
    step: content::Step,
    condition: Option<content::Condition>,
}

/// Decides the proof of redundancy, and then the scrubs, which depend on what it knows of the metadata.
pub(super) fn decide(
    observation: &Observation,
    site: &proof::Site,
    settings: &proof::Settings,
    now: Time,
) -> (Decision, proof::ProofDecision) {
    let (cluster, garage) = (&observation.kubernetes.cluster, &observation.garage);
    let status = cluster.status.as_ref();
    let previous = status.and_then(|status| status.redundancy.as_ref());
    if !site.storage_tier {
        let nothing = Decision {
            health: Vec::new(),
            is_active: false,
            step: content::Step::default(),
            condition: None,
        };
        return (nothing, proof::step(site, garage, previous, now, settings));
    }
    let (token, record) = (cluster.content_token(), cluster.content_proof());
    let proof = match content::due(token, record, now) {
        Some(due) => {
            proof::step(&proof::Site { due: Some(due), ..site.clone() }, garage, previous, now, settings)
        }
        None => proof::step(site, garage, previous, now, settings),
    };
    let facts = proof::Facts::read(site, garage, now, settings);
    let health = health::follow(facts.as_ref().ok(), status.map_or(&[], |status| &status.member_health));
    let input = content::Input {
        token,
        facts: facts.as_ref().map_err(String::as_str),
        health: &health,
        databases: proof.redundancy.as_ref().map_or(&[], |redundancy| &redundancy.databases),
        timings: &settings.timings,
        now,
    };
    let mut step = content::step(&input, record);
    let verification = proof.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
    let redundant = content::Redundant { verification, condition: proof.condition.as_ref() };
    let condition = content::conclude(&input, &mut step, redundant);
    (Decision { health, is_active: step.is_active(now), step, condition }, proof)
}

/// Adds the decision to this reconcile's status write.
pub(super) fn add_to_status(decision: &Decision, parts: &mut Parts) -> Result<(), Error> {
    let health = Some(&decision.health).filter(|health| !health.is_empty());
    parts.remember("memberHealth", health).map_err(Error::Status)?;
    parts.remember("contentProof", decision.step.record.as_ref()).map_err(Error::Status)?;
    parts.set_or_remove(ConditionType::ContentVerified, decision.condition.clone());
    Ok(())
}

/// Sends the command to the scrub worker, and reports new corrupt blocks. Returns whether a command was sent.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decision: &Decision,
    clients: impl FnOnce() -> Clients<Endpoints>,
    places: &Places,
) -> Result<bool, Error> {
    let before = live.cluster.status.as_ref().map_or(&[][..], |status| &status.member_health);
    for record in &decision.health {
        // Without a stored record, as under a CRD that prunes it, the same blocks would be reported in every reconcile.
        let Some(known) = before.iter().find(|known| known.node_id == record.node_id) else { continue };
        let Some(total) = record.corrupt_blocks.filter(|total| *total > known.corrupt_blocks.unwrap_or(0))
        else {
            continue;
        };
        let note = format!(
            "Node {} has found {} so far. Garage fetches each again from another node, but the disk may be failing. See \
             'Corrupt blocks' in the manual",
            record.node_id.short(),
            count(total, "corrupt block")
        );
        let event = Event {
            regarding: target(&live.cluster),
            uid: live.cluster.metadata.uid.clone().unwrap_or_default(),
            warning: true,
            reason: "CorruptBlocks".to_owned(),
            note: places.name(&note),
        };
        shared.context.write(&Action::Event(event)).await?;
    }
    let Some(action) = &decision.step.action else { return Ok(false) };
    let outcome = shared.context.perform(action, &clients()).await?;
    tracing::info!(cluster = %live.cluster.name_any(), action = action.name(), ?outcome, "scrub command");
    Ok(true)
}
