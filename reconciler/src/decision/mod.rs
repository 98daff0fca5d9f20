//! The decision of one reconcile of a GarageCluster. Pure.
//!
//! [`plan`] runs the planners in order. Each can only read the answers of earlier ones. Where one restricts another, as a federation
//! does a change of the layout, it says so in its own answer, and this module combines the two. [`disk::plan`] follows, because its
//! reads must not delay the [urgent actions](actions::urgent). [`conclude`] then renders the status and puts the actions in order.

pub(crate) mod actions;
pub(crate) mod disk;
mod disruption;
mod events;
mod evidence;
pub(crate) mod factor;
pub(crate) mod federation;
pub(crate) mod gateways;
pub(crate) mod guards;
mod input;
pub(crate) mod last_edit;
pub(crate) mod proofs;
mod requeue;
pub(crate) mod rollout;
mod status;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use holdfast_crds::operations::operation::{Activity, Stored};
use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;

use self::actions::Batch;
pub(crate) use self::input::{Answers, DryRun, Input, Need};
pub(crate) use self::status::unwatched;
use crate::act::Action;
use crate::backend::image_trial;
use crate::node_names::Places;
use crate::operations::disruption::DisruptionDecision;
use crate::operations::disruption::evidence::Outcome;
use crate::operations::disruption::verdicts::{Commitments, Verdicts, verdicts};
use crate::operations::factor::Decision as FactorDecision;
use crate::operations::federation::Decision as FederationDecision;
use crate::operations::maintenance::{self, ServiceStep};
use crate::operations::proof::ProofDecision;

use crate::operations::rollout::RolloutDecision;
use crate::operations::{conflicts, off_site, rebuild, removal, rpc_secret, transit};
use crate::site::resources::clients;
use crate::site::runtime::layout_file;
use crate::site::{self, SitePlan};
use crate::site_plan;

use crate::status::NextStatus;

/// What a reconcile writes, and what it does after that.
pub(crate) struct Decision {
    pub(crate) plans: Plans,
    pub(crate) disk: disk::DiskPlan,
    pub(crate) status: NextStatus,
    /// What follows the status write, in this order.
    pub(crate) actions: Vec<Batch>,
    /// The operations that are open after that write.
    pub(crate) open: Option<Vec<Activity>>,
    /// When the off-site copy needs the next reconcile.
    copy_wakes_after: Option<std::time::Duration>,
}

/// The answer of each planner.
pub(crate) struct Plans {
    /// Its actions include the budgets, and the roles of gateways beside the members.
    pub(crate) site: SitePlan,
    pub(crate) image_trials: Vec<image_trial::Step>,
    pub(crate) proof: ProofDecision,
    pub(crate) scrubs: proofs::Scrubs,
    pub(crate) rpc_secret: rpc_secret::Decision,
    pub(crate) factor: FactorDecision,
    pub(crate) maintenance: ServiceStep,
    /// False after an inconclusive dry run. The record and the conditions of `maintenance` then stay as they are stored.
    pub(crate) is_evaluated: bool,
    pub(crate) removal: removal::Outcome,
    transit: Option<BlockTransit>,
    catch_up: Option<DisruptionDecision>,
    /// `None` with `spec.catchUp: Timers`.
    pub(crate) evidence: Option<Outcome>,
    pub(crate) verdicts: Verdicts,
    pub(crate) rollout: Option<RolloutDecision>,
    pub(crate) gateways: Option<gateways::GatewayPlan>,
    pub(crate) federation: Option<FederationDecision>,
    rebuild: Option<rebuild::Decision>,
}

/// Renders the status and the actions from the answers of all planners.
pub(crate) fn conclude(input: &Input<'_>, plans: Plans, disk: disk::DiskPlan) -> Decision {
    let places = Places::read(input.observation, input.memory);
    let mut status = status::render(input, &plans, Some(&disk), &places);
    let next = status.applied_to(input.cluster(), input.now);
    let open = next.as_ref().map(|it| conflicts::activities(it, input.view()));
    let copy = next.as_ref().zip(input.off_site).map(|(cluster, found)| {
        off_site::plan(cluster, found.as_ref().map_err(String::as_str), input.settings, input.time())
    });
    if let Some(copy) = &copy {
        status.fields.off_site_copy = copy.record.clone().map(Box::new);
        status.set_or_remove(ConditionType::CopiedOffSite, copy.condition.clone());
    }
    if let Some(open) = open.as_ref().filter(|_| input.guards.still_pruned(input.now).is_none()) {
        status.fields.operation = status::operation(open);
    }
    let mut actions =
        actions::in_order(input, &plans, &disk, events::of_plans(input, &plans, &status, &places));
    let copy = copy.unwrap_or_default();
    actions.push(Batch { source: actions::Source::OffSiteCopy, actions: copy.actions });
    Decision { plans, disk, status, actions, open, copy_wakes_after: copy.wake_after }
}

/// What is left to do for a deleted GarageCluster.
pub(crate) struct Deletion {
    pub(crate) gateways: Option<gateways::GatewayPlan>,
    pub(crate) status: NextStatus,
    pub(crate) actions: Vec<Batch>,
}

/// E6: the decision for a deleted GarageCluster, of which only the edge gateways have anything left to do.
pub(crate) fn on_deletion(input: &Input<'_>, answers: &Answers) -> Result<Deletion, Need> {
    let gateways = gateways::plan(input, &input.for_site(None), gateways::named_pod(input, answers)?, false);
    let mut status = NextStatus::of(input.cluster());
    status::edge(gateways.as_ref(), &mut status);
    status::gateways(input, gateways.as_ref(), &mut status);
    let events =
        events::of_new_reasons(input.cluster(), &status, &Places::read(input.observation, input.memory));
    let events = Batch { source: actions::Source::Events, actions: events };
    let actions = actions::of_gateways(gateways.as_ref()).into_iter().chain([events]).collect();
    Ok(Deletion { gateways, status, actions })
}

/// Runs the planners, or returns what must be read first. The caller adds that to `answers` and calls again.
pub(crate) fn plan(input: &Input<'_>, answers: &Answers) -> Result<Plans, Need> {
    let Input { observation, stored, memory, settings, ref timings, .. } = *input;
    let (cluster, now) = (input.cluster(), input.time());
    // These needs follow from the stored records, so no planner runs twice for them.
    let live = answers.member(cluster)?;
    let member_pod = rollout::named_pod(input, answers, rollout::stored(cluster))?;
    let gateway_pod = gateways::named_pod(input, answers)?;
    let image_trials = try_images(input, answers)?;

    // The members, and what is proven of their data.
    let held = maintenance::held(&observation.kubernetes);
    let of_site = input.for_site(held.as_ref());
    let site = site_plan::step(&of_site, timings.writeback, input.now);
    let for_proofs = proofs::site(input);
    let mut evidence = evidence::stored(input);
    let proof = proofs::redundancy(input, &for_proofs, evidence.as_mut());
    let scrubs = proofs::scrubs(input, &for_proofs, &proof);

    // The operations that an administrator has requested.
    let rpc_secret = change_rpc_secret(input, answers, &of_site, &site)?;
    let factor = factor::plan(input, &of_site, &site, &proof);
    let is_layout_lost =
        input.paused(&site).is_none() && layout_file::is_lost(input.view(), input.failed_reads);
    let proof = if is_layout_lost || factor::replaces_layout(cluster, &factor) {
        proof.without_layout(now)
    } else {
        proof
    };
    let of_members = if factor::outdates_members(cluster, &factor) { &[] } else { &site.actions[..] };
    let of_member =
        maintenance::Input { observation, stored, live, memory, settings, proof: &proof, dry_run: None };
    let (maintenance, is_evaluated) = maintain(&of_member, answers, now)?;
    let service = if is_evaluated { maintenance.service.as_ref() } else { cluster.service() };
    let removal = removal::plan(&of_member, &removal::Context { maintenance: service, timings }, now);
    let rebuild =
        rebuild::plan(&rebuild::Input { observation, site: &site, proof: &proof, settings, timings }, now);

    // An operation keeps the others waiting from the reconcile in which it begins.
    let mut next = Stored::new(cluster, []);
    (next.maintenance, next.redundancy, next.removal) =
        (service, proof.redundancy.as_ref(), removal.under_way());
    (next.factor, next.rpc_secret) = (factor.record.as_ref(), rpc_secret.record.as_ref());

    // What may go down. The operator's own restarts go first, and drains get what is left.
    let (catch_up, evidence) = disruption::catch_up(input, &for_proofs, &next, evidence);
    let grounds = disruption::grounds(input, &for_proofs, &site, catch_up.as_ref());
    let restart = verdicts(&grounds, &Commitments::default()).restart;
    let notice = evidence::notice(input, evidence.as_ref().and_then(|it| it.record.withheld_since));
    let rollout = rollout::plan(input, &site, &restart, &next, member_pod, notice);
    next.rollout = rollout.step.as_ref().map(|step| &step.record);
    let open = next.activities();

    let changes_roles =
        of_members.iter().chain(&maintenance.actions).chain(&removal.actions).any(Action::changes_roles);
    let is_busy = changes_roles || gateways::must_yield(cluster, &open);
    let gateways = gateways::plan(input, &of_site, gateway_pod, is_busy);
    let planned = of_members.iter().chain(gateways.iter().flat_map(|it| &it.site_layout));
    let own = federation::OwnPlans {
        local: federation::local(input, &site, &grounds, &restart, &rollout, service),
        changes_roles: planned.clone().any(crate::operations::federation::needs_turn),
        proof: &proof,
        maintenance: &maintenance,
        gateways: gateways.as_ref(),
    };
    let federation = federation::plan(input, &of_site, &own);
    let commitments = disruption::commitments(cluster, &site, &open, &proof, &rollout, federation.as_ref());
    let verdicts = verdicts(&grounds, &commitments);

    let guard = federation.as_ref().map(|it| &it.layout);
    let permitted = planned.filter(|action| guard.is_none_or(|it| it.permits(action))).cloned();
    let admitted = evidence
        .iter()
        .filter(|it| it.has_keys)
        .flat_map(|_| clients::admit(input.view(), &site.seen, input.now));
    let actions: Vec<Action> =
        permitted.chain(admitted).chain(disruption::budgets(observation, &site, verdicts.eviction)).collect();
    let transit = transit::with_clears(input.transit.cloned(), actions.iter().chain(&removal.actions), now);
    Ok(Plans {
        site: SitePlan { actions, ..site },
        maintenance: match guard {
            Some(guard) => guard.own_part(maintenance),
            None => maintenance,
        },
        rollout: rollout.step,
        image_trials,
        proof,
        scrubs,
        rpc_secret,
        factor,
        is_evaluated,
        removal,
        transit,
        catch_up,
        evidence,
        verdicts,
        gateways,
        federation,
        rebuild,
    })
}

/// N74: the trials protect the members, so they continue on a suspended site.
fn try_images(input: &Input<'_>, answers: &Answers) -> Result<Vec<image_trial::Step>, Need> {
    if !input.settings.manage {
        return Ok(Vec::new());
    }
    let open = image_trial::open(input.view());
    match &answers.trial_pods {
        None if open.is_empty() => Ok(image_trial::plan(input.view(), &BTreeMap::new(), input.time())),
        None => Err(Need::TrialPods(open)),
        Some(Ok(pods)) => Ok(image_trial::plan(input.view(), pods, input.time())),
        Some(Err(_)) => Ok(Vec::new()),
    }
}

fn change_rpc_secret(
    input: &Input<'_>,
    answers: &Answers,
    site: &site::Input<'_>,
    plan: &SitePlan,
) -> Result<rpc_secret::Decision, Need> {
    let facts = rpc_secret::Facts {
        site,
        paused: input.paused(plan),
        keys: answers.keys.as_ref(),
        secrets: answers.secrets.as_ref(),
        budgets: plan.eviction.as_ref(),
        now: input.time(),
    };
    let decision = rpc_secret::step(&facts);
    if !decision.untried.is_empty() {
        return Err(Need::Secrets(decision.untried));
    }
    if decision.needs_keys && answers.keys.is_none() { Err(Need::Keys) } else { Ok(decision) }
}

/// The step of the hold or the replacement, and whether its dry run was conclusive.
fn maintain(
    input: &maintenance::Input<'_>,
    answers: &Answers,
    now: Time,
) -> Result<(ServiceStep, bool), Need> {
    let dry_run = match &answers.dry_run {
        Some(DryRun::Evaluated(verdict)) => Some(verdict.clone()),
        Some(DryRun::Inconclusive) | None => None,
    };
    let step = maintenance::step(&maintenance::Input { dry_run, ..*input }, now);
    match answers.dry_run {
        None if !step.checks.is_empty() => Err(Need::DryRun(step.checks)),
        Some(DryRun::Inconclusive) => Ok((step, false)),
        _ => Ok((step, true)),
    }
}
