//! The one ordered list of a reconcile's actions, and the rules for performing each part of it. The order is a safety rule.

use holdfast_crds::operations::requests::{Disruptive, RequestKind};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::disk::DiskPlan;
use super::gateways::GatewayPlan;
use super::{Input, Plans, factor, rollout};
use crate::act::Action;
use crate::garage::ledger::Write;
use crate::site::runtime::layout_file;

/// The most entries that one reconcile adds to the ledger. The next one plans the rest again.
const ENTRIES_AT_ONCE: usize = 8;

/// Consecutive actions with the same rules.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Batch {
    pub(crate) source: Source,
    pub(crate) actions: Vec<Action>,
}

/// What a batch is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Source {
    /// The endpoints of the gateways' Service, and their dials.
    Routing,
    FederationDials,
    Maintenance,
    Events,
    Removal,
    RolloutSnapshot,
    Rollout,
    GatewayRoles,
    Gateways,
    Factor,
    RpcSecret,
    Scrub,
    /// The change of roles that a Writer makes for another site.
    FederationSwap,
    Federation,
    /// This site's report to the others.
    FederationReport,
    CatchUp,
    Members,
    Proof,
    DiskReplacement,
    /// One of [`Plans::image_trials`].
    ImageTrial(usize),
    LayoutFile,
    Ledger,
    Monitor,
    OffSiteCopy,
}

impl Source {
    /// H14: whether the action is performed only if the status of this reconcile is stored.
    pub(crate) const fn needs_status(self, action: &Action) -> bool {
        match self {
            Self::Routing | Self::FederationDials | Self::ImageTrial(_) | Self::LayoutFile | Self::Ledger => {
                false
            }
            Self::Members => matches!(action, Action::LaunchRepair { .. }),
            _ => true,
        }
    }

    /// Whether each action depends on the success of the one before it.
    pub(crate) const fn stops_at_failure(self) -> bool {
        matches!(
            self,
            Self::Maintenance
                | Self::Removal
                | Self::RpcSecret
                | Self::FederationSwap
                | Self::FederationReport
                | Self::CatchUp
                | Self::DiskReplacement
                | Self::ImageTrial(_)
                | Self::Ledger
        )
    }

    /// Whether the GarageCluster is read again before the first action, for [`Self::still_applies`].
    pub(crate) const fn is_disruptive(self) -> bool {
        matches!(
            self,
            Self::Maintenance | Self::Rollout | Self::Factor | Self::RpcSecret | Self::DiskReplacement
        )
    }

    /// Whether nothing that the batch depends on has changed since the cluster was `read`. A withdrawal, a new request or a new leader
    /// takes priority.
    pub(crate) fn still_applies(self, plans: &Plans, read: &GarageCluster, fresh: &GarageCluster) -> bool {
        let has_same_requests = |operation: Disruptive| {
            let mut requests =
                RequestKind::all().filter(|kind| kind.spec().reread_before.contains(&operation));
            requests.all(|kind| fresh.annotation(kind.key()) == read.annotation(kind.key()))
        };
        let has_same_spec = fresh.metadata.generation == read.metadata.generation;
        let is_same = match self {
            Self::Rollout => {
                has_same_requests(Disruptive::Rollout)
                    && has_same_spec
                    && rollout::stored(fresh) == plans.rollout.as_ref().map(|it| &it.record)
            }
            // X8: a withdrawal that admission allowed is stored before this record, so it shows here.
            Self::Factor => {
                has_same_requests(Disruptive::Maintenance)
                    && fresh.factor_change() == plans.factor.record.as_ref()
            }
            Self::DiskReplacement => has_same_spec && fresh.metadata.annotations == read.metadata.annotations,
            _ => has_same_requests(Disruptive::Maintenance),
        };
        is_same && fresh.metadata.uid == read.metadata.uid
    }
}

fn batch(source: Source, actions: impl IntoIterator<Item = Action>) -> Batch {
    Batch { source, actions: actions.into_iter().collect() }
}

/// What goes before the status write, because nothing may keep a gateway that is behind in the Service.
pub(crate) fn urgent(plan: Option<&GatewayPlan>) -> Option<Batch> {
    let step = &plan.filter(|it| it.are_run)?.step;
    Some(batch(Source::Routing, step.routing.iter().cloned().chain([Action::Dial(step.dials.clone())])))
}

pub(super) fn of_gateways(plan: Option<&GatewayPlan>) -> [Batch; 2] {
    [
        batch(Source::GatewayRoles, plan.map_or_default(|it| it.step.layout.clone())),
        batch(Source::Gateways, plan.map_or_default(|it| it.step.actions.clone())),
    ]
}

/// What follows the status write.
pub(super) fn in_order(input: &Input<'_>, plans: &Plans, disk: &DiskPlan, events: Vec<Action>) -> Vec<Batch> {
    let Plans { site, factor, .. } = plans;
    let (cluster, garage) = (input.cluster(), &input.observation.garage);
    if input.view().unread.is_some() {
        // Only the budgets and the retention of claims were decided.
        return vec![batch(Source::Members, site.actions.clone())];
    }
    let (rollout, federation) = (plans.rollout.as_ref(), plans.federation.as_ref());
    let snapshot =
        |copy: Option<&(String, _)>| copy.cloned().map(|(run, node)| Action::Snapshot { run, node });
    let completed =
        factor.record.as_ref().filter(|_| factor.writes_ledger).map(|it| factor::entry(cluster, it));
    let of_factor = (snapshot(factor.copy.as_ref()).into_iter())
        .chain(completed.map(|entry| Action::Ledger(Write::Create(entry))))
        .chain(factor.actions.clone());
    let at = garage.core.as_ref().ok().and_then(|core| core.answering);
    let waiver = federation.and_then(|it| it.waiver).map(|version| Action::WaiveSync { at, version });
    let [gateway_roles, gateways] = of_gateways(plans.gateways.as_ref());
    let mut all = vec![
        // Nothing that waits may keep the sites apart.
        batch(Source::FederationDials, federation.map(|it| Action::Dial(it.dials.clone()))),
        // While the observation is fresh: `SkipDeadNodes` acknowledges for every node that is down when it runs.
        batch(Source::Maintenance, plans.maintenance.actions.clone()),
        batch(Source::Removal, plans.removal.actions.clone()),
        batch(Source::Events, events),
        batch(Source::RolloutSnapshot, snapshot(rollout.and_then(|it| it.copy.as_ref()))),
        batch(Source::Rollout, rollout.and_then(|it| it.action(&cluster.namespace().unwrap_or_default()))),
        gateway_roles,
        gateways,
        batch(Source::Factor, of_factor),
        batch(Source::RpcSecret, plans.rpc_secret.actions.clone()),
        batch(Source::Scrub, plans.scrubs.step.action.clone()),
        batch(Source::FederationSwap, federation.map_or_default(|it| it.swap.clone())),
        batch(
            Source::Federation,
            waiver.into_iter().chain(federation.map_or_default(|it| it.actions.clone())),
        ),
        batch(
            Source::FederationReport,
            federation.iter().flat_map(|it| it.writes.clone()).map(Action::Ledger),
        ),
        batch(Source::CatchUp, plans.evidence.iter().flat_map(|it| it.launches.clone())),
        batch(Source::Members, site.actions.clone()),
        batch(Source::Proof, plans.proof.actions.clone()),
        batch(Source::DiskReplacement, disk.decided.iter().flat_map(|it| it.actions.clone())),
    ];
    all.extend(plans.image_trials.iter().enumerate().map(|(index, step)| {
        let start = step.start.iter().map(|it| Action::CreateAny(it.pods.to_vec()));
        batch(Source::ImageTrial(index), step.actions.iter().cloned().chain(start))
    }));
    let may_save = site.status.is_some() && !site.actions.iter().any(Action::changes_roles);
    let unsaved = layout_file::to_save(garage).filter(|_| may_save && input.memory.saved_layout.is_none());
    let entries = site.ledger.iter().take(ENTRIES_AT_ONCE).cloned();
    all.extend([
        batch(Source::LayoutFile, unsaved.map(|(node, _)| Action::SaveLayout(node))),
        batch(Source::Ledger, entries.map(|entry| Action::Ledger(Write::Create(entry)))),
        batch(Source::Monitor, input.monitor.and_then(|it| it.action.clone())),
    ]);
    all
}
