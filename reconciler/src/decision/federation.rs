//! Tells the federation's planner what this site has planned for itself.

use holdfast_crds::operations::rollout::RenewalPhase;
use holdfast_crds::reports::conditions::DisruptionReason as Reason;
use holdfast_crds::reports::status::NodeLocalService;

use super::Input;
use super::gateways::GatewayPlan;
use super::rollout::RolloutPlan;
use crate::operations::disruption::verdicts::{Grounds, Restart};
use crate::operations::federation::probe::Probe;
use crate::operations::federation::{self, Attempts, Local, Survey};
use crate::operations::maintenance::ServiceStep;
use crate::operations::proof::ProofDecision;
use crate::site::{self, SitePlan};
use crate::site_objects::load;

/// What was read of the other sites.
pub(crate) struct FederationInput<'a> {
    pub(crate) survey: &'a Survey,
    pub(crate) probes: &'a [Probe],
    pub(crate) attempts: Attempts,
}

pub(super) struct OwnPlans<'a> {
    pub(super) local: Local,
    /// The members or the gateways need a change of roles.
    pub(super) changes_roles: bool,
    pub(super) proof: &'a ProofDecision,
    pub(super) maintenance: &'a ServiceStep,
    pub(super) gateways: Option<&'a GatewayPlan>,
}

pub(super) fn local(
    input: &Input<'_>,
    site: &SitePlan,
    grounds: &Grounds<'_>,
    restart: &Restart,
    rollout: &RolloutPlan,
    maintenance: Option<&NodeLocalService>,
) -> Local {
    let (nodes, phase) = (grounds.nodes.as_ref().map(|it| it.reason), rollout.member().map(|it| it.phase));
    Local {
        is_caught_up: nodes == Some(Reason::AllCaughtUp),
        is_recovering: matches!(
            nodes,
            Some(Reason::NodeAway | Reason::CatchingUp | Reason::QuorumIntact | Reason::NotObserved)
        ),
        may_disrupt: restart.has_spare_member,
        would_restart: rollout.needs_turn,
        is_restarting: phase.is_some_and(|it| it != RenewalPhase::Returning),
        is_returning: phase == Some(RenewalPhase::Returning),
        is_serviced: maintenance.is_some_and(NodeLocalService::is_under_way),
        has_open_budget: site.eviction.as_ref().is_some_and(|guard| guard.is_open(input.view())),
    }
}

/// `None` for a site that is not federated.
pub(super) fn plan(
    input: &Input<'_>,
    site: &site::Input<'_>,
    own: &OwnPlans<'_>,
) -> Option<federation::Decision> {
    let FederationInput { survey, probes, attempts } = input.federation.as_ref()?;
    let of_sites = federation::Input {
        site,
        survey,
        probes,
        attempts,
        endpoints: &load::endpoints(input.view(), input.memory),
        proof: own.proof,
        local: own.local,
        changes_roles: own.changes_roles,
        maintenance: own.maintenance,
        gateway_roles: own.gateways.filter(|it| it.are_run).map(|it| it.step.for_writer.as_slice()),
        timings: &input.timings,
    };
    Some(federation::step(&of_sites, input.time()))
}
