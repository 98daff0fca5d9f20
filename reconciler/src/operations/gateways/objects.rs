//! The Kubernetes objects of the gateways: when they are written, and when they may go.

use holdfast_crds::names::annotation::cluster::RPC_IDENTITY_SHA256;
use holdfast_crds::names::previous::NODE_FINALIZER;
use holdfast_crds::names::{GATEWAYS_FINALIZER, label, rpc_fingerprint};
use holdfast_crds::operations::gateways::{OwnRole, State, tier_name};
use holdfast_crds::operations::operation::{Kind as Operation, Stage};
use holdfast_crds::reports::conditions::{GatewayReason as Reason, PoolsReason};
use kube::{Resource, ResourceExt as _};
use serde_json::json;

use super::connect;
use super::facts::{Finding, GatewayFacts};
use super::roster::Gateway;
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::backend::gateway::{self, Plan, Planner};
use crate::backend::gateway_group;
use crate::backend::objects::delete;
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::desired::model::{ServiceInput, Site};
use crate::site::desired::spec::budget_limits;
use crate::site::problem::Problem;
use crate::site::render::{labels, services};
use crate::site::resources::foreign_service;
use crate::site::resources::secrets::{self, Ready};
use crate::site::resources::{objects, owners, rpc};
use crate::site::updates::adoption::release;

/// The plan, and whether every workload already has the template of the spec. `may_evict`: one gateway may go down.
pub(super) fn plan(
    facts: &GatewayFacts<'_>,
    gateways: &[Gateway<'_>],
    own: &[OwnRole],
    may_evict: bool,
    findings: &mut Vec<Finding>,
) -> (Plan, bool) {
    let (mut plan, view) = (Plan::default(), facts.view());
    if view.cluster.spec.is_suspended() {
        return (plan, false);
    }
    let replicas = retire(facts, gateways, own, &mut plan.actions);
    if facts.is_deleted() {
        return (plan, false);
    }
    let mut is_rendered = false;
    match facts.site {
        Err(why) => findings.push((Reason::ConfigurationInvalid, why.clone())),
        Ok(site) => {
            match workloads(facts, site, gateways, replicas, &mut plan) {
                Ok(is_complete) => {
                    is_rendered = is_complete && plan.actions.is_empty() && plan.problems.is_empty();
                }
                Err(finding) => findings.push(finding),
            }
            shared(facts, site, gateways, &mut plan);
            if is_rendered {
                clean_up(facts, site, &mut plan);
            }
        }
    }
    budget(facts, gateways, may_evict, &mut plan);
    let reason = |it: &Problem| {
        if it.reason == PoolsReason::WaitingForMembers {
            Reason::Progressing
        } else {
            Reason::ConfigurationInvalid
        }
    };
    findings.extend(plan.problems.iter().map(|it| (reason(it), it.message.clone())));
    (plan, is_rendered)
}

/// E6: deletes the gateways that have left the layout, and keeps the others. Returns the replicas that edge gateways need.
fn retire(
    facts: &GatewayFacts<'_>,
    gateways: &[Gateway<'_>],
    own: &[OwnRole],
    actions: &mut Vec<Action>,
) -> i32 {
    let may_go = |it: &Gateway<'_>| {
        let is_needed = |id| match facts.storage {
            Ok(storage) => {
                let core = &storage.core;
                // A single storage node finishes a layout change only when it hears from a peer.
                let is_tracked = core.history.trackers.as_ref().is_some_and(|it| it.contains_key(&id));
                is_tracked && it.is_reached() || core.layout.staged.iter().any(|it| it.id == id)
            }
            Err(_) => true,
        };
        // Its StatefulSet gets the retention policy for scaling in the meantime.
        it.is_leaving()
            && facts.has_lasted(it.since, facts.drain())
            && !it.id.is_some_and(|id| is_needed(id) || own.iter().any(|it| it.node_id == id))
    };
    let is_protected = facts.view().cluster.finalizers().iter().any(|it| it == GATEWAYS_FINALIZER);
    for (gateway, node) in gateways.iter().filter_map(|it| Some((it, it.node?))) {
        actions.extend(if may_go(gateway) {
            delete(Kind::GarageNode, node).or_else(|| release(Kind::GarageNode, node, NODE_FINALIZER))
        } else {
            // Only the finalizer of the GarageCluster makes sure that this one is removed again.
            protect(Kind::GarageNode, node, NODE_FINALIZER).filter(|_| is_protected)
        });
    }
    let replicas = gateways
        .iter()
        .rposition(|it| !may_go(it))
        .map_or(0, |last| i32::try_from(last + 1).unwrap_or(i32::MAX));
    let set = facts.view().stateful_sets.get(&tier_name(&facts.cluster.name));
    if let Some(set) = set.filter(|it| {
        facts.is_edge()
            && !facts.is_deleted()
            && owners::is_ours(&facts.cluster, &json!({ "metadata": it.metadata }))
    }) {
        let is_unwanted = gateways.is_empty() && facts.view().cluster.spec.gateway.is_none();
        actions.extend(if is_unwanted {
            delete(Kind::StatefulSet, &**set)
        } else {
            gateway::shrink(set, replicas)
        });
    }
    replicas
}

/// Adds a finalizer, unless the object has it or is being deleted.
pub(super) fn protect(kind: Kind, object: &impl Resource, finalizer: &str) -> Option<Action> {
    if object.meta().deletion_timestamp.is_some() || object.finalizers().iter().any(|it| it == finalizer) {
        return None;
    }
    let all = [object.finalizers(), &[finalizer.to_owned()]].concat();
    let patch = PatchBuilder::new()
        .unchanged(&object.uid()?, &object.resource_version()?)
        .add(["metadata", "finalizers"], all);
    Some(Action::Patch {
        target: Target::namespaced(kind, &object.namespace()?, &object.name_any()),
        status: false,
        patch: patch.build(),
        dry_run: false,
    })
}

/// Removes the finalizers of the gateways, and then that of the GarageCluster.
pub(crate) fn release_all(view: &KubernetesView) -> Vec<Action> {
    let Some(last) = release(Kind::GarageCluster, &*view.cluster, GATEWAYS_FINALIZER) else {
        return Vec::new();
    };
    let nodes = view.garage_nodes.iter().flat_map(|it| it.values()).filter(|it| it.is_local_gateway());
    let first: Vec<Action> =
        nodes.filter_map(|it| release(Kind::GarageNode, &**it, NODE_FINALIZER)).collect();
    if first.is_empty() { vec![last] } else { first }
}

/// E4: no template is written before its factor has been compared with that of the storage nodes. Returns whether all were planned.
fn workloads(
    facts: &GatewayFacts<'_>,
    site: &Site,
    gateways: &[Gateway<'_>],
    replicas: i32,
    plan: &mut Plan,
) -> Result<bool, Finding> {
    let (view, tier) = (facts.view(), facts.view().cluster.spec.gateway.as_ref());
    if tier.is_none() && (facts.is_edge() || gateways.is_empty()) {
        return Ok(true);
    }
    if let Some(problem) = foreign_service::pause(view) {
        return Err((Reason::ConfigurationInvalid, problem.message));
    }
    let changes_all_nodes = facts
        .open
        .iter()
        .find(|it| matches!(it.kind, Operation::Factor | Operation::RpcSecret) && it.stage == Stage::Running);
    if let Some(other) = changes_all_nodes {
        return Err((Reason::Progressing, format!("no gateway starts while {}", other.what)));
    }
    let (Some(ready), Ok(storage)) = (credentials(facts, site, gateways, &mut plan.actions)?, facts.storage)
    else {
        return Ok(false);
    };
    connect::check_factor(storage, "the gateways would have", site.factor)?;
    let mut planner = Planner { site, ready: &ready, view, settings: facts.input.settings, plan };
    if let Some(tier) = tier.filter(|_| facts.is_edge()) {
        planner.edge(tier, replicas);
        return Ok(true);
    }
    planner.plan.actions.extend(gateway_group::plan(site, view));
    for (gateway, node) in
        gateways.iter().filter(|it| !it.is_suspended()).filter_map(|it| Some((it, it.node?)))
    {
        // Without `spec.gateway`, the template of a gateway that leaves would get the fields of the storage tier.
        if tier.is_some() || !gateway.is_leaving() {
            planner.workload(node, 1, gateway.is_leaving());
        }
    }
    Ok(true)
}

/// The Secrets that the Pods mount, once they exist. Beside storage, they are those of the members.
fn credentials(
    facts: &GatewayFacts<'_>,
    site: &Site,
    gateways: &[Gateway<'_>],
    actions: &mut Vec<Action>,
) -> Result<Option<Ready>, Finding> {
    let (cluster, have) = (&facts.view().cluster, &facts.view().secrets);
    // E10: the storage nodes decide which RPC secret is right. The copy follows its source while it connects no gateway to them.
    let is_unused = facts.is_edge()
        && facts
            .storage
            .is_ok_and(|storage| !gateways.iter().any(|it| it.id.is_some_and(|id| storage.hears(id))));
    if let (true, Some(source), Some(old)) =
        (is_unused, &site.secrets.rpc, cluster.annotation(RPC_IDENTITY_SHA256))
        && let Ok(next) = rpc::of_source(have, source)
        && rpc::read(site, have).map_or(rpc_fingerprint(&next) != old, |copy| copy.bytes != next)
    {
        actions.extend(rpc::replace(site, have, &next, old));
        return Ok(None);
    }
    let (ready, due) = match secrets::plan(
        site,
        cluster.annotations(),
        have,
        facts.input.entropy,
        &cluster.resource_version().unwrap_or_default(),
    ) {
        secrets::Plan::Ready(ready, due) => (Some(ready), due),
        secrets::Plan::Making(due) => (None, due),
        secrets::Plan::Refused(why) => return Err((Reason::ConfigurationInvalid, why)),
    };
    actions.extend(due.into_iter().filter(|_| facts.is_edge()));
    Ok(ready)
}

/// The Services. They stay while `spec.gateway` does, so that their addresses survive a scale to zero.
fn shared(facts: &GatewayFacts<'_>, site: &Site, gateways: &[Gateway<'_>], plan: &mut Plan) {
    let view = facts.view();
    if view.cluster.spec.gateway.is_none() && gateways.is_empty() {
        return;
    }
    let headless = facts.is_edge().then(|| services::headless(site));
    let api = client_service(facts, site, gateways);
    let internal = services::internal(site, &api).filter(|_| facts.is_edge());
    for mut service in headless.into_iter().chain([api]).chain(internal) {
        for (key, value) in labels::gateways(&site.id) {
            service.value["metadata"]["labels"][key] = value;
        }
        plan.in_use.insert(service.target().name);
        plan.actions.extend(objects::service(&site.id, service, view, &mut plan.problems));
    }
    if facts.is_edge() {
        owners::plan(site, view, &mut plan.actions);
    }
}

fn client_service(facts: &GatewayFacts<'_>, site: &Site, gateways: &[Gateway<'_>]) -> Object {
    let (name, service) = if facts.is_edge() {
        (site.id.name.clone(), site.service.clone())
    } else {
        (tier_name(&site.id.name), ServiceInput::default())
    };
    // E12: an adopted Service selects every Pod. It stays so until one is admitted, or one may give wrong answers.
    let selector = facts.view().services.get(&name).and_then(|it| it.spec.as_ref()?.selector.as_ref());
    let may_be_right = |it: &Gateway<'_>| match it.state {
        State::Starting | State::Connecting => facts
            .storage
            .ok()
            .zip(it.id)
            .is_none_or(|(storage, id)| storage.hears(id) && storage.role(id).is_some()),
        State::Syncing | State::Serving => !it.is_admitted(),
        _ => false,
    };
    let selects_all = selector.is_some_and(|it| !it.contains_key(label::API_SERVING))
        && gateways.iter().any(Gateway::is_ready)
        && gateways.iter().filter(|it| it.is_ready()).all(may_be_right);
    let mut object = services::api(
        &Site { service, ..site.clone() },
        services::Selection { by_label: false, not_ready: false },
    );
    object.value["metadata"]["name"] = name.into();
    object.value["spec"]["selector"] = labels::gateway_selector(&site.id);
    if !selects_all {
        object.value["spec"]["selector"][label::API_SERVING] = services::SERVES.into();
    }
    object
}

/// Deletes the Services and configurations that no gateway uses.
fn clean_up(facts: &GatewayFacts<'_>, site: &Site, plan: &mut Plan) {
    let view = facts.view();
    if view
        .garage_nodes
        .iter()
        .flat_map(|it| it.values())
        .any(|it| it.is_local_gateway() && it.is_suspended())
    {
        return;
    }
    let unused = view
        .services
        .values()
        .filter(|it| is_of_gateway(&it.metadata) && !plan.in_use.contains(&it.name_any()));
    let unused = unused.filter(|it| owners::is_ours(&site.id, &json!({ "metadata": it.metadata })));
    plan.actions.extend(unused.filter_map(|it| delete(Kind::Service, &**it)));
    objects::drop_old_configs(site, true, &plan.in_use, view, &mut plan.actions);
}

/// `spec.gateway.podDisruptionBudget` allows one eviction, while every gateway serves and a majority would remain.
fn budget(facts: &GatewayFacts<'_>, gateways: &[Gateway<'_>], may_evict: bool, plan: &mut Plan) {
    let (view, name) = (facts.view(), tier_name(&facts.cluster.name));
    let tier = view.cluster.spec.gateway.as_ref().filter(|_| !gateways.is_empty());
    let Some(limits) = budget_limits(tier.and_then(|it| it.pod_disruption_budget.as_ref())) else {
        return plan.actions.extend(objects::delete_budget(&facts.cluster, view, &name));
    };
    let is_open = may_evict && gateways.iter().all(|it| it.state == State::Serving);
    let fewest = services::fewest_available(&limits, gateways.len())
        .map_err(|why| plan.problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why)));
    let mut wanted =
        services::budget(&facts.cluster, &name, fewest.ok().filter(|_| is_open).unwrap_or(gateways.len()));
    wanted.value["metadata"]["labels"] = labels::gateways(&facts.cluster).into();
    wanted.value["spec"]["selector"]["matchLabels"] = labels::gateway_selector(&facts.cluster);
    // A new Pod is ready long before it serves, and never serves while the operator is down.
    wanted.value["spec"]["selector"]["matchLabels"][label::API_SERVING] = services::SERVES.into();
    wanted.value["spec"]["unhealthyPodEvictionPolicy"] = "AlwaysAllow".into();
    let found = view.disruption_budgets.get(&name).map(|it| json!(**it));
    plan.actions.extend(objects::reconcile(&facts.cluster, wanted, found, &mut plan.problems));
}
