//! `GatewaysReady`, and the status of each gateway's GarageNode and of an edge GarageCluster.

use holdfast_crds::names::label;
use holdfast_crds::operations::gateways::State;
use holdfast_crds::reports::cluster_status::GarageClusterStatus;
use holdfast_crds::reports::conditions::{Condition, GatewayReason as Reason, NodeReadyReason, cut_message};
use holdfast_crds::resources::node::GarageNodeStatus;
use kube::ResourceExt;

use super::NAMED;
use super::facts::{Finding, GatewayFacts};
use super::roster::Gateway;
use crate::act::Action;
use crate::site::report::{node_status, status};

pub(super) fn serving(gateways: &[Gateway<'_>]) -> usize {
    gateways.iter().filter(|it| it.state == State::Serving).count()
}

pub(super) fn condition(
    gateways: &[Gateway<'_>],
    mut findings: Vec<Finding>,
    remarks: &[String],
) -> Condition<Reason> {
    findings.sort();
    findings.dedup();
    let reason = findings.first().map_or(Reason::Serving, |(reason, _)| *reason);
    let count = format!("gateways that get clients: {} of {}", serving(gateways), gateways.len());
    let parts =
        findings.iter().take(NAMED).map(|(_, it)| it).chain([&count]).chain(remarks.iter().take(NAMED));
    let message = cut_message(parts.map(String::as_str).collect::<Vec<_>>().join("; "));
    match reason {
        Reason::Serving => Condition::yes(reason, message),
        Reason::StorageNotObserved => Condition::unknown(reason, message),
        _ => Condition::no(reason, message),
    }
}

pub(super) fn of_node(facts: &GatewayFacts<'_>, gateway: &Gateway<'_>) -> Option<Action> {
    let (node, storage) = (gateway.node.filter(|it| !it.is_suspended())?, facts.storage.ok()?);
    // The status of a member that was turned into a gateway is the record of its identity.
    let role = gateway.id.and_then(|id| storage.role(id));
    if role.is_some_and(crate::garage::Role::is_storage) {
        return None;
    }
    let not_ready = |reason| {
        Condition::no(
            reason,
            format!(
                "the gateway is in the state {:?}; see GatewaysReady of its GarageCluster",
                gateway.state
            ),
        )
    };
    let ready = match gateway.state {
        State::Serving => Condition::yes(NodeReadyReason::NodeReady, "the gateway gets clients".to_owned()),
        _ if role.is_none() => not_ready(NodeReadyReason::NotInLayout),
        _ => not_ready(NodeReadyReason::NodeDisconnected),
    };
    let stored = node.status.clone().unwrap_or_default();
    let fields = GarageNodeStatus {
        node_id: gateway.id,
        in_layout: role.is_some(),
        connected: gateway.is_reached(),
        zone: role.map(|it| it.zone.clone()),
        observed_pod_uid: gateway
            .pod
            .filter(|_| gateway.process.is_some())
            .and_then(ResourceExt::uid)
            .or(stored.observed_pod_uid),
        ..stored
    };
    node_status::of_other_node(node, fields, ready, facts.now.timestamp())
}

/// The fields that the members fill in on a site with storage.
pub(super) fn of_edge(
    facts: &GatewayFacts<'_>,
    gateways: &[Gateway<'_>],
    reason: Reason,
) -> GarageClusterStatus {
    let phase = match reason {
        Reason::Serving => "Running",
        _ if serving(gateways) > 0 => "Degraded",
        Reason::Progressing | Reason::WaitingForLayout | Reason::StorageNotObserved => "Pending",
        _ => "Failed",
    };
    let selector =
        format!("{}={},{}={}", label::CLUSTER, facts.cluster.name, label::TIER, label::TIER_GATEWAY);
    let cluster = &facts.view().cluster;
    let stored = cluster.status.clone().unwrap_or_default();
    let endpoints = facts.site.ok().map(|site| status::endpoints(site, &facts.input.settings.cluster_domain));
    let version = facts.storage.ok().and_then(|it| it.core.layout.version.0.try_into().ok());
    GarageClusterStatus {
        phase: Some(phase.to_owned()),
        replicas: gateways.len().try_into().ok(),
        ready_replicas: serving(gateways).try_into().ok(),
        selector: Some(selector),
        observed_generation: cluster.metadata.generation,
        endpoints: endpoints.or(stored.endpoints),
        layout_version: version.or(stored.layout_version),
        ..stored
    }
}
