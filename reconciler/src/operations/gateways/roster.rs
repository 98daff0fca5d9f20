//! Describes generated, hand-written and edge gateways in one form.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::workload::GATEWAY_ADMITTED;
use holdfast_crds::names::{label, tag};
use holdfast_crds::operations::gateways::{LIMIT, State, slot_name, tier_name};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::facts::{GatewayFacts, OwnView, Run};
use crate::backend::gateway_group;
use crate::garage::Role;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::members::identity;
use crate::site::members::keys::admission;
use crate::site::{Incarnation, pods};

/// One gateway in one reconcile.
pub(super) struct Gateway<'a> {
    pub(super) name: String,
    pub(super) pod_name: String,
    /// An edge gateway has none.
    pub(super) node: Option<&'a GarageNode>,
    pub(super) set: Option<&'a StatefulSet>,
    /// Unless it is terminating.
    pub(super) pod: Option<&'a Pod>,
    /// Once it has reported its identity.
    pub(super) process: Option<Process<'a>>,
    /// That identity, or else the last one.
    pub(super) id: Option<NodeId>,
    /// The role that it should have; `None` if it is to be removed.
    pub(super) role: Option<Role>,
    pub(super) state: State,
    pub(super) since: Time,
}

pub(super) struct Process<'a> {
    pub(super) incarnation: Incarnation,
    pub(super) id: NodeId,
    pub(super) run: Run,
    pub(super) own: Option<&'a OwnView>,
    /// The storage nodes that have reached this very process.
    pub(super) reached_by: BTreeSet<NodeId>,
}

impl Gateway<'_> {
    pub(super) const fn is_leaving(&self) -> bool {
        self.role.is_none()
    }

    pub(super) fn is_suspended(&self) -> bool {
        self.node.is_some_and(GarageNode::is_suspended)
    }

    pub(super) fn is_reached(&self) -> bool {
        self.process.as_ref().is_some_and(|it| !it.reached_by.is_empty())
    }

    pub(super) fn is_admitted(&self) -> bool {
        self.pod.is_some_and(is_admitted)
    }

    pub(super) fn is_ready(&self) -> bool {
        self.pod.is_some_and(pods::is_ready)
    }

    /// Whether a client may have a connection to its Pod. Leaving the Service ends none.
    pub(super) fn has_had_clients(&self) -> bool {
        self.pod.is_some_and(|pod| pod.annotations().contains_key(GATEWAY_ADMITTED))
    }

    pub(super) fn is_outdated(&self) -> bool {
        self.set.zip(self.pod).is_some_and(|(set, pod)| !pods::is_current(set, pod))
    }
}

/// Whether the Service selects the Pod for the process that runs in it now. One that has restarted may have missed changes.
fn is_admitted(pod: &Pod) -> bool {
    pod.labels().contains_key(label::API_SERVING)
        && admission(pod).is_some_and(|it| pod.annotations().get(GATEWAY_ADMITTED) == Some(&it))
}

/// All gateways. Edge gateways are in the order of their ordinals.
pub(super) fn read<'a>(facts: &GatewayFacts<'a>) -> Vec<Gateway<'a>> {
    let (view, cluster) = (facts.view(), &facts.view().cluster);
    let set = |name: &str| {
        view.stateful_sets
            .get(name)
            .map(AsRef::as_ref)
            .filter(|it: &&StatefulSet| is_of_gateway(&it.metadata))
    };
    if facts.is_edge() {
        let set = set(&tier_name(&facts.cluster.name));
        let running = set.and_then(|it| usize::try_from(it.spec.as_ref()?.replicas?).ok()).unwrap_or(0);
        let wanted = if facts.is_deleted() { 0 } else { cluster.spec.gateway_replicas() };
        let zone = facts.zone();
        let of_ordinal = |ordinal| {
            let name = slot_name(&facts.cluster.name, ordinal);
            let tags = [&cluster.spec.default_node_tags, std::slice::from_ref(&name)].concat();
            describe(facts, name, None, set, (ordinal < wanted).then(|| role(facts, zone, &tags, None)))
        };
        return (0..running.max(wanted).min(LIMIT)).map(of_ordinal).collect();
    }
    let of_node = |node: &'a GarageNode| {
        let stays = node.metadata.deletion_timestamp.is_none() && !gateway_group::is_left_out(cluster, node);
        let address = node
            .spec
            .network
            .as_ref()
            .and_then(|it| it.rpc_public_addr.as_deref())
            .filter(|it| it.contains(':'));
        let role = stays.then(|| role(facts, &node.spec.zone, &node.spec.tags, address));
        describe(facts, node.name_any(), Some(node), set(&node.name_any()), role)
    };
    view.garage_nodes
        .iter()
        .flat_map(|nodes| nodes.values())
        .filter(|it| it.is_local_gateway())
        .map(|it| of_node(it))
        .collect()
}

pub(super) fn tier_tag() -> String {
    format!("{}{}", tag::TIER, label::TIER_GATEWAY)
}

fn role(facts: &GatewayFacts<'_>, zone: &str, tags: &[String], address: Option<&str>) -> Role {
    let of_member = facts.cluster.claim_role_tags(tags, address).into_iter();
    let tags = of_member.map(|it| if it.starts_with(tag::TIER) { tier_tag() } else { it }).collect();
    Role { zone: zone.to_owned(), capacity: None, tags }
}

fn describe<'a>(
    facts: &GatewayFacts<'a>,
    name: String,
    node: Option<&'a GarageNode>,
    set: Option<&'a StatefulSet>,
    role: Option<Role>,
) -> Gateway<'a> {
    let pod_name = if node.is_some() { format!("{name}-0") } else { name.clone() };
    let is_its = |pod: &&Pod| {
        pod.metadata.name.as_ref() == Some(&pod_name)
            && is_of_gateway(&pod.metadata)
            && pod.metadata.deletion_timestamp.is_none()
    };
    let pod = facts.view().pods.iter().map(AsRef::as_ref).find(is_its);
    let (process, before) =
        (pod.and_then(|pod| process(facts, pod)), facts.previous.nodes.iter().find(|it| it.name == name));
    let id = process
        .as_ref()
        .map(|it| it.id)
        .or_else(|| before?.node_id)
        .or_else(|| node?.node_id())
        .filter(|id| !facts.is_anothers(*id));
    // A time in the future means that the clock went back.
    let (state, since) =
        before.map_or((State::Starting, facts.now), |it| (it.state, it.since.min(facts.now)));
    Gateway { name, pod_name, node, set, pod, process, id, role, state, since }
}

fn process<'a>(facts: &GatewayFacts<'a>, pod: &Pod) -> Option<Process<'a>> {
    let incarnation = identity::incarnation(pod)?;
    let id = *facts.input.memory.identities.get(&incarnation)?;
    let known = facts.runs.get(&incarnation).filter(|it| it.first_seen <= facts.now).cloned();
    let mut run = known.unwrap_or(Run {
        first_seen: facts.now,
        failing_since: None,
        reached_since: BTreeMap::new(),
        failed_syncs: None,
        rises: 0,
    });
    // An older answer may have come from the previous process.
    let within =
        if is_admitted(pod) { u64::MAX } else { facts.now.seconds_since(run.first_seen).unsigned_abs() };
    let reached_by = facts.storage.map_or_default(|it| it.hearing(id, within));
    if let Some((viewer, counts)) = &facts.answers.failed_syncs {
        let count = counts.get(&id).filter(|_| reached_by.contains(viewer)).map(|it| (*viewer, *it));
        let has_risen =
            run.failed_syncs.zip(count).is_some_and(|(then, now)| then.0 == now.0 && then.1 < now.1);
        (run.failed_syncs, run.rises) = (count, if has_risen { run.rises.saturating_add(1) } else { 0 });
    }
    Some(Process { incarnation, id, run, own: facts.answers.own.get(&id), reached_by })
}
