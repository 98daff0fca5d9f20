//! A change of the replication factor, and what its next phase means for the other planners.

use std::collections::BTreeMap;

use holdfast_crds::operations::factor::{FactorChange, FactorPhase};
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::explain::{Urgency, explain};
use holdfast_crds::reports::status::Phase;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::Input;
use crate::backend;
use crate::garage::ledger::Entry;
use crate::observe::GarageView;
use crate::operations::factor::facts::{self, Facts, Proof};
use crate::operations::factor::{self, Decision};
use crate::operations::rollout::Copied;
use crate::operations::{conflicts, proof};
use crate::site::members::disk_check::FoundBlocks;
use crate::site::updates::factor_change::Mode;
use crate::site::{self, SitePlan};

/// What only this planner is shown.
#[derive(Default)]
pub(crate) struct FactorInput {
    /// Garage's answers, while they are withheld from the observation.
    pub(crate) garage: Option<GarageView>,
    pub(crate) is_in_ledger: Option<Result<bool, crate::garage::Error>>,
    /// The metadata snapshots that the change has requested, by run of the Garage process.
    pub(crate) snapshots: BTreeMap<String, Copied>,
    /// The sync round for which every member has accepted a tables repair.
    pub(crate) repaired: Option<String>,
}

pub(super) fn plan(
    input: &Input<'_>,
    of_site: &site::Input<'_>,
    plan: &SitePlan,
    proof: &proof::ProofDecision,
) -> Decision {
    let (observation, view, cluster) = (input.observation, input.view(), input.cluster());
    // Without the objects of the site, a request in its first manifest would be taken for that of a new site.
    if cluster.factor_change().is_none() && (cluster.factor_request().is_none() || view.unread.is_some()) {
        return Decision::default();
    }
    let now = input.time();
    let members = input.paused(plan).map_or_else(
        || backend::with_site(of_site, now.timestamp(), |site| facts::members(site.members, observation))?,
        Err,
    );
    factor::step(&Facts {
        cluster,
        nodes: view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref).collect(),
        garage: input.factor.garage.as_ref().unwrap_or(&observation.garage),
        failed_reads: input.failed_reads,
        members,
        has_templates: plan.rolling.as_ref().is_some_and(|rolling| rolling.members.is_some()),
        conflict: conflicts::conflicting(view).map(|busy| busy.what),
        running: plan.running.as_ref().map(|running| running.replication_factor),
        is_managed: plan.rolling.is_some(),
        has_closed_pod: view.pods.iter().any(|pod| site::pods::is_closed(pod)),
        found_blocks: FoundBlocks::read(view)
            .filter(|found| !found.is_accepted())
            .map(|found| found.message()),
        has_own_image: input.settings.own_image.is_some(),
        proof: state_of(proof),
        copies: &input.factor.snapshots,
        repaired: input.factor.repaired.as_deref(),
        is_in_ledger: input.factor.is_in_ledger.and_then(Result::ok),
        ledger_error: input.factor.is_in_ledger.and_then(Result::err),
        timings: &input.timings,
        now,
    })
}

/// The statement that this change was completed.
pub(crate) fn entry(cluster: &GarageCluster, change: &FactorChange) -> Entry {
    Entry {
        cluster: format!("{}/{}", cluster.namespace().unwrap_or_default(), cluster.name_any()),
        kind: "factor".to_owned(),
        subject: change.to.to_string(),
        value: "completed".to_owned(),
    }
}

/// Whether the members' actions were planned for a phase that has just ended.
pub(super) fn outdates_members(cluster: &GarageCluster, decision: &Decision) -> bool {
    decision
        .record
        .as_ref()
        .is_some_and(|next| next.phase.is_open() && Mode::of_change(next) != Mode::of(cluster))
}

/// Whether the layout that the proof has on record has just been replaced.
pub(super) fn replaces_layout(cluster: &GarageCluster, decision: &Decision) -> bool {
    let is_syncing =
        |change: Option<&FactorChange>| change.is_some_and(|it| it.phase == FactorPhase::Syncing);
    is_syncing(decision.record.as_ref()) && !is_syncing(cluster.factor_change())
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
