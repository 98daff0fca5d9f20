//! Gathers what the verdicts on restarts, evictions and machines depend on.

use holdfast_crds::operations::operation::{Activity, Stored};
use holdfast_crds::operations::rollout::{RenewalPhase, RenewedMember};
use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::conditions::DisruptionReason;
use holdfast_crds::resources::v1beta2::GarageCluster;

use super::Input;
use super::evidence::{has_other_mode, signals};
use super::rollout::RolloutPlan;
use crate::act::Action;
use crate::observe::Observation;
use crate::operations::disruption::evidence::{self, Outcome};
use crate::operations::disruption::verdicts::{Commitments, Eviction, Grounds};
use crate::operations::disruption::{self, DisruptionDecision, majority};
use crate::operations::{conflicts, federation, proof};
use crate::site::SitePlan;
use crate::site::members::moved_in;
use crate::site::resources::eviction::{Guard, State};
use crate::site::resources::foreign_budget;

/// Whether all storage nodes have caught up. `None` for a cluster without storage of its own.
pub(super) fn catch_up(
    input: &Input<'_>,
    site: &proof::Site,
    next: &Stored<'_>,
    record: Option<CatchUpRecord>,
) -> (Option<DisruptionDecision>, Option<Outcome>) {
    if !site.storage_tier {
        return (None, None);
    }
    let beginning = || next.activities().iter().find(|it| it.needs_every_member()).map(conflicts::busy);
    let site = proof::Site { busy: site.busy.clone().or_else(beginning), ..site.clone() };
    let facts = proof::Facts::read(&site, &input.observation.garage, input.time(), &input.proof_settings());
    let of_nodes = disruption::Input {
        facts: facts.as_ref().map_err(String::as_str),
        machines: &disruption::machines(input.view(), input.memory),
        service: next.maintenance,
        no_spare: disruption::needs_every_node(input.view()),
        verified_at: disruption::verified_at(next.redundancy),
        timings: &input.timings,
    };
    let previous = input.cluster().status.as_ref().and_then(|status| status.disruption.as_ref());
    if let Some(record) = record {
        let (decision, outcome) =
            evidence::step(&of_nodes, &signals(input, next.redundancy), previous, record);
        return (Some(decision), Some(outcome));
    }
    let mut decision = disruption::step(&of_nodes, input.failed_reads, previous);
    if decision.condition.reason == DisruptionReason::CatchingUp
        && facts.is_ok_and(|it| !it.federated)
        && !has_other_mode(input)
    {
        decision
            .condition
            .message
            .push_str("; spec.catchUp: Evidence shortens the wait after later restarts to a few minutes");
    }
    (Some(decision), None)
}

pub(super) fn grounds<'a>(
    input: &Input<'_>,
    site: &proof::Site,
    plan: &'a SitePlan,
    catch_up: Option<&DisruptionDecision>,
) -> Grounds<'a> {
    let observation = input.observation;
    let core = observation.garage.core.as_ref().ok();
    let shared_machine = core.zip(site.replication_factor).and_then(|(core, factor)| {
        let machines = disruption::machines(input.view(), input.memory);
        disruption::shared_machine(&machines, &core.layout, factor)
            .or_else(|| majority::without_a_machine(observation, &machines))
    });
    Grounds {
        nodes: catch_up.map(|it| it.condition.clone()),
        obstacle: plan.obstacle.as_ref(),
        no_majority: majority::without_a_member(observation).err(),
        shared_machine: moved_in::bars_drains(input.view()).or(shared_machine),
        budget_conflict: foreign_budget::conflict(input.view()),
        lacks_turn: input.federation.as_ref().and_then(|it| it.survey.bars_disruption()),
        clock: input.view().clock,
        is_pruned: input.guards.still_pruned(input.now).is_some(),
        has_budget: plan.eviction.as_ref().is_some_and(Guard::is_requested),
        drain_note: plan.eviction.as_ref().map_or("", Guard::remark),
    }
}

pub(super) fn commitments<'a>(
    cluster: &GarageCluster,
    plan: &SitePlan,
    open: &'a [Activity],
    proof: &proof::ProofDecision,
    rollout: &RolloutPlan,
    federation: Option<&'a federation::Decision>,
) -> Commitments<'a> {
    let (redundancy, reason) = (proof.redundancy.as_ref(), proof.condition.as_ref().map(|it| it.reason));
    Commitments {
        open,
        awaits_proof: plan
            .eviction
            .as_ref()
            .filter(|guard| guard.can_block())
            .and_then(|_| conflicts::awaiting_proof(cluster, redundancy, reason)),
        restarts_next: rollout
            .member()
            .filter(|it| it.phase != RenewalPhase::Returning)
            .map(RenewedMember::member),
        closed_turn: federation.and_then(|it| it.withheld.as_ref()),
        turn_note: federation.map_or("", |it| &it.note),
        has_voted: federation.is_some_and(|it| !it.record.own.votes.is_empty()),
    }
}

/// The writes that make the disruption budgets follow the verdict.
pub(super) fn budgets(observation: &Observation, plan: &SitePlan, verdict: Eviction) -> Vec<Action> {
    let Some(guard) = &plan.eviction else { return Vec::new() };
    let state = State::of(observation, verdict == Eviction::Allowed);
    guard.plan(&observation.kubernetes, state, verdict == Eviction::Busy)
}
