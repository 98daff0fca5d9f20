//! Runs gateways: beside the members of a site, or as edge gateways of storage nodes elsewhere. Pure. The rules are in
//! `docs/src/internals/rules/gateways.md`.

mod clients;
mod connect;
mod facts;
mod layout;
mod objects;
mod report;
mod restarts;
mod roles;
mod roster;
#[cfg(test)]
pub(crate) mod tests;

use holdfast_crds::names::GATEWAYS_FINALIZER;
use holdfast_crds::operations::gateways::{self, Gateways};
use holdfast_crds::reports::cluster_status::GarageClusterStatus;
use holdfast_crds::reports::conditions::{Condition, GatewayReason as Reason, OldTokenReason};

pub(crate) use self::facts::{Answers, Finding, GatewayFacts, OwnView, Runs, Storage};
pub(crate) use self::objects::release_all;
use crate::act::Dial;
use crate::act::{Action, Kind};
use crate::garage::StagedChange;
use crate::observe::{KubernetesView, evaluate};

/// The most gateways or problems in one message.
const NAMED: usize = 4;

/// What [`step`] decided.
#[derive(Debug, Clone, Default)]
pub(crate) struct Decision {
    /// The next `status.gateways`; `None` once nothing is left of the gateways.
    pub(crate) record: Option<Gateways>,
    pub(crate) condition: Option<Condition<Reason>>,
    pub(crate) old_token: Option<Condition<OldTokenReason>>,
    /// For an edge GarageCluster: the stored status, in which the fields that members would set describe the gateways.
    pub(crate) edge: Option<Box<GarageClusterStatus>>,
    pub(crate) runs: Runs,
    /// The changes to the endpoints of the Service, and the finalizer. They go before the status write.
    pub(crate) routing: Vec<Action>,
    pub(crate) dials: Vec<Dial>,
    /// The calls that change the layout.
    pub(crate) layout: Vec<Action>,
    /// What a Follower asks of the Writer instead.
    pub(crate) for_writer: Vec<StagedChange>,
    /// The writes to Kubernetes, to be performed after the status write has succeeded.
    pub(crate) actions: Vec<Action>,

    /// Nothing is changing, so the gateways are observed less often.
    pub(crate) is_calm: bool,
    /// No role of these gateways is left in any live version of the layout.
    pub(crate) has_left_layout: bool,
}

/// Whether the spec or a GarageNode asks for gateways.
pub(crate) fn is_declared(view: &KubernetesView) -> bool {
    view.cluster.spec.gateway.is_some()
        || view.garage_nodes.iter().flat_map(|it| it.values()).any(|it| it.is_local_gateway())
}

/// E12: the decision while an upgrade leaves the gateways as they are.
pub(crate) fn dormant(view: &KubernetesView) -> Decision {
    if !is_declared(view) {
        return Decision::default();
    }
    let record = Gateways { dormant_generation: view.cluster.metadata.generation, ..Gateways::default() };
    let why = "an earlier release ignored these gateways, so the operator runs them only after the next change of this GarageCluster's \
               spec. An upgrade must not change the layout";
    Decision {
        record: Some(record),
        condition: Some(Condition::no(Reason::Dormant, why.to_owned())),
        is_calm: true,
        ..Decision::default()
    }
}

/// Decides one reconcile. `refused` is what the API server answered to the writes of the last one.
pub(crate) fn step(facts: &GatewayFacts<'_>, refused: &[String]) -> Decision {
    let (view, mut gateways) = (facts.view(), roster::read(facts));
    let mut findings: Vec<Finding> = facts.storage.err().cloned().into_iter().collect();
    findings.extend(refused.iter().map(|why| (Reason::ConfigurationInvalid, why.clone())));
    clients::assess(facts, &mut gateways, &mut findings);
    let roles = roles::plan(facts, &gateways, &mut findings);
    let may_evict = restarts::may_stop_one(facts, &roles.own)
        .and(restarts::would_return(facts, &gateways))
        .and(restarts::have_images(facts, &gateways))
        .is_ok()
        && facts.lacks_turn.is_none();
    let (mut plan, is_rendered) = objects::plan(facts, &gateways, &roles.own, may_evict, &mut findings);
    let restarts =
        restarts::plan(facts, &gateways, &roles.own, is_rendered && roles.actions.is_empty(), &mut findings);
    let is_settling = facts.storage.is_ok_and(has_former_gateway);
    findings.extend(is_settling.then(|| {
        (Reason::Progressing, "the layout version without a former gateway has not settled yet".to_owned())
    }));
    if findings.is_empty() && !is_rendered {
        findings.push((
            Reason::Progressing,
            facts.paused.clone().unwrap_or_else(|| "the workloads are being updated".to_owned()),
        ));
    }

    let was_observed = view.cluster.status.as_ref().is_some_and(|it| it.layout_version.is_some());
    let has_left_layout = (facts.storage.is_ok() || !was_observed)
        && roles.own.is_empty()
        && roles.actions.is_empty()
        && !is_settling;
    if findings.is_empty() && has_left_layout && plan.actions.is_empty() && !is_declared(view) {
        return Decision { has_left_layout, ..Decision::default() };
    }
    let mut routing = clients::route(facts, &gateways);
    let is_suspended = view.cluster.spec.is_suspended();
    if !is_suspended {
        plan.actions.extend(gateways.iter().filter_map(|it| report::of_node(facts, it)));
        plan.actions.extend(restarts.delete.filter(|_| roles.actions.is_empty()));
        routing.extend(
            objects::protect(Kind::GarageCluster, &*view.cluster, GATEWAYS_FINALIZER)
                .filter(|_| is_declared(view)),
        );
    }
    plan.remarks.extend(restarts.remark);
    if facts.lacks_turn.is_some() && !gateways.is_empty() {
        plan.remarks.push(
            "their budget opens only in a turn of this site, which a cordoned Node asks for, and while a majority would remain".to_owned(),
        );
    }
    let condition = report::condition(&gateways, findings, &plan.remarks);
    let nodes = gateways
        .iter()
        .map(|it| gateways::Gateway::new(it.name.clone(), it.pod_name.clone(), it.id, it.state, it.since))
        .collect();
    let record =
        Gateways { nodes, roles: roles.own, rollout: Some(restarts.record), dormant_generation: None };
    let runs: Runs = gateways
        .iter()
        .filter_map(|it| it.process.as_ref())
        .map(|it| (it.incarnation.clone(), it.run.clone()))
        .collect();
    let storage = facts.storage.ok().filter(|_| !is_suspended);
    Decision {
        edge: (facts.is_edge() && view.cluster.spec.gateway.is_some())
            .then(|| Box::new(report::of_edge(facts, &gateways, condition.reason))),
        is_calm: condition.is_true() && runs.values().all(|it| it.failing_since.is_none()),
        record: Some(record),
        condition: Some(condition),
        old_token: restarts.old_token,
        runs,
        routing,
        dials: storage
            .iter()
            .flat_map(|storage| gateways.iter().flat_map(|it| connect::dials(facts, storage, it)))
            .collect(),
        layout: roles.actions,
        for_writer: roles.for_writer,
        actions: plan.actions,

        has_left_layout,
    }
}

/// Whether an older live version has a gateway that the current one lacks. Garage counts the storage nodes of all live versions.
fn has_former_gateway(storage: &Storage) -> bool {
    let core = &storage.core;
    let former =
        core.history.trackers.iter().flatten().filter(|(id, _)| storage.role(**id).is_none()).count();
    former + evaluate::storage_nodes(core).count()
        > usize::try_from(core.health.storage_nodes).unwrap_or(usize::MAX)
}
