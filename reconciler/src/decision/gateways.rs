//! The gateways, beside what the members are doing.

use std::sync::Arc;

use holdfast_crds::operations::operation::{Activity, Kind, Start, Stored};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::last_edit::LastEdit;
use super::{Answers, Input, Need, rollout};
use crate::act::Action;
use crate::observe::KubernetesView;
use crate::operations::conflicts;
use crate::operations::federation::{Attempts, Survey};
use crate::operations::gateways::{self, Decision, Finding, GatewayFacts, Runs, Storage};
use crate::operations::rollout::NamedPod;
use crate::site;
use crate::site::desired::model::Site;

/// What was read for the gateways.
pub(crate) struct GatewayView {
    pub(crate) site: Result<Site, String>,
    pub(crate) storage: Result<Storage, Finding>,
    pub(crate) answers: gateways::Answers,
    /// The GarageCluster of `connectTo.clusterRef`.
    pub(crate) target: Option<Arc<GarageCluster>>,
}

pub(crate) struct GatewayInput<'a> {
    pub(crate) view: &'a GatewayView,
    pub(crate) runs: &'a Runs,
    pub(crate) attempts: Attempts,
    /// What the API server answered to the writes that it refused in the last reconcile.
    pub(crate) refused: &'a [String],
}

pub(crate) struct GatewayPlan {
    pub(crate) step: Decision,
    /// Beside storage, a change of the layout is one of the site's, and so passes the guard of its federation.
    pub(super) site_layout: Vec<Action>,
    pub(crate) are_run: bool,
}

/// Whether there are gateways to run. A Writer also looks after the roles of those on other sites.
pub(crate) fn are_run(view: &KubernetesView, settings: &site::Settings, survey: Option<&Survey>) -> bool {
    let has_any = gateways::is_declared(view)
        || view.cluster.gateways().is_some()
        || survey.is_some_and(|it| !it.gateway_requests().is_empty());
    has_any
        && settings.manage
        && view.garage_nodes.is_some()
        && view.unread.is_none()
        && !view.cluster.has_dormant_gateways()
}

pub(super) fn named_pod(input: &Input<'_>, answers: &Answers) -> Result<NamedPod, Need> {
    let record = input.cluster().gateways().filter(|_| input.gateways.is_some());
    rollout::named_pod(input, answers, record.and_then(|it| it.rollout.as_ref()))
}

/// Whether an operation that the gateways wait for begins or takes a step in this reconcile. Their planner sees only what is stored.
pub(super) fn must_yield(cluster: &GarageCluster, next: &[Activity]) -> bool {
    let stored = Stored::new(cluster, []).activities();
    let is_new = |new: &&Activity| stored.iter().all(|old| (old.kind, &old.step) != (new.kind, &new.step));
    let steps: Vec<Activity> = next.iter().filter(is_new).cloned().collect();
    Start::of(Kind::Gateways).waits_for(&steps).is_some()
}

/// `is_busy`: this reconcile changes a member or the layout. `None` leaves the record as it is.
pub(super) fn plan(
    input: &Input<'_>,
    of_site: &site::Input<'_>,
    named: NamedPod,
    is_busy: bool,
) -> Option<GatewayPlan> {
    let (view, cluster) = (input.view(), input.cluster());
    let Some(GatewayInput { view: read, runs, attempts, refused }) = &input.gateways else {
        let step = match (input.settings.manage, &view.garage_nodes) {
            (true, Some(_)) if cluster.has_dormant_gateways() => gateways::dormant(view),
            (true, nodes) if nodes.is_none() || view.unread.is_some() => return None,
            _ => Decision { actions: gateways::release_all(view), ..Decision::default() },
        };
        return Some(GatewayPlan { step, site_layout: Vec::new(), are_run: false });
    };
    let target = read.target.as_deref();
    let mut previous = cluster.gateways().cloned().unwrap_or_default();
    previous.rollout =
        previous.rollout.map(|record| LastEdit::of(input.stored, input.cluster()).settle(record));
    let facts = GatewayFacts {
        cluster: cluster.id()?,
        input: of_site,
        previous,
        site: read.site.as_ref(),
        storage: read.storage.as_ref(),
        answers: &read.answers,
        runs,
        attempts,
        open: &target
            .map_or_else(|| conflicts::activities(cluster, view), |it| Stored::new(it, []).activities()),
        paused: paused(input, target.unwrap_or(cluster), is_busy),
        lacks_turn: input.federation.as_ref().and_then(|it| it.survey.bars_gateway_eviction()),
        requests: &input.federation.as_ref().map_or_default(|it| it.survey.gateway_requests()),
        named,
        timings: &input.timings,
        now: input.time(),
    };
    let mut step = gateways::step(&facts, refused);
    let site_layout =
        if cluster.spec.has_remote_storage() { Vec::new() } else { std::mem::take(&mut step.layout) };
    Some(GatewayPlan { step, site_layout, are_run: true })
}

/// Why no role is changed and no gateway is restarted. `owner` has the storage nodes.
fn paused(input: &Input<'_>, owner: &GarageCluster, is_busy: bool) -> Option<String> {
    let suspended = [input.cluster(), owner].into_iter().find(|it| it.spec.is_suspended());
    let external = owner.external_layout_operation();
    input
        .unable()
        .or_else(|| {
            suspended
                .map(|it| format!("spec.maintenance.suspended of GarageCluster {} is set", it.name_any()))
        })
        .or_else(|| external.map(|what| format!("another operator is working on the layout ({what})")))
        .or_else(|| is_busy.then(|| "the members are being changed".to_owned()))
}
