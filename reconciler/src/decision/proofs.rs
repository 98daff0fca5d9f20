//! The proof of redundancy, the members' health and the proof of content.

use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::{Redundancy, Time};
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::{Input, evidence};
use crate::operations::proof::{self, Busy, ProofDecision, Site};
use crate::operations::{content, health, proof_input};

/// What was decided about the content of the blocks.
#[derive(Default)]
pub(crate) struct Scrubs {
    pub(crate) health: Vec<MemberHealth>,
    pub(crate) step: content::Step,
    pub(super) condition: Option<content::Condition>,
}

pub(super) fn stored(cluster: &GarageCluster) -> Option<&Redundancy> {
    cluster.status.as_ref()?.redundancy.as_ref()
}

fn needed_content(cluster: &GarageCluster) -> Option<Time> {
    cluster.removal_under_way()?.needed_content()
}

/// D17: a removal that needs a proof of content uses the administrator's request, or makes its own.
fn content_token(cluster: &GarageCluster) -> Option<&str> {
    cluster.content_token().or_else(|| needed_content(cluster).map(|_| "removal"))
}

/// H13: the proof must know when no action is allowed. It would count an unsent repair as lost, and three of those as a failed repair.
pub(super) fn site(input: &Input<'_>) -> Site {
    let site = proof_input::for_proof(input.view(), input.memory);
    let barred = input.guards.barred(input.now).map(|why| Busy { what: why.to_owned(), moves_data: false });
    Site { busy: barred.or(site.busy), ..site }
}

pub(super) fn redundancy(
    input: &Input<'_>,
    site: &Site,
    record: Option<&mut CatchUpRecord>,
) -> ProofDecision {
    let (cluster, now) = (input.cluster(), input.time());
    let due =
        content::due(content_token(cluster), cluster.content_proof(), now).filter(|_| site.storage_tier);
    let after_scrubs = due.map(|due| Site { due: Some(due), ..site.clone() });
    let site = after_scrubs.as_ref().unwrap_or(site);
    proof::step_with_causes(
        site,
        &input.observation.garage,
        input.failed_reads,
        evidence::early_end(input, site, record),
        stored(cluster),
        now,
        &input.proof_settings(),
    )
}

/// The scrubs depend on what the proof knows of the metadata.
pub(super) fn scrubs(input: &Input<'_>, site: &Site, proof: &ProofDecision) -> Scrubs {
    if !site.storage_tier {
        return Scrubs::default();
    }
    let (cluster, now) = (input.cluster(), input.time());
    let facts = proof::Facts::read(site, &input.observation.garage, now, &input.proof_settings());
    let health = health::follow(
        facts.as_ref().ok(),
        cluster.status.as_ref().map_or(&[], |status| &status.member_health),
    );
    let input = content::Input {
        token: content_token(cluster),
        needed_since: needed_content(cluster),
        facts: facts.as_ref().map_err(String::as_str),
        health: &health,
        databases: proof.redundancy.as_ref().map_or(&[], |redundancy| &redundancy.databases),
        timings: &input.timings,
        now,
    };
    let mut step = content::step(&input, cluster.content_proof());
    let verification = proof.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
    let redundant = content::Redundant { verification, condition: proof.condition.as_ref() };
    let condition = content::conclude(&input, &mut step, redundant);
    Scrubs { health, step, condition }
}
