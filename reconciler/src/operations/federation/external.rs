//! F19: external GarageNodes, with which the Writer is told the roles of other sites. Pure.

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::previous::NODE_FINALIZER;
use holdfast_crds::names::{h16, label, tag};
use holdfast_crds::operations::federation::SiteReport;
use holdfast_crds::reports::conditions::{Condition, FederationReason as Reason, NodeReadyReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::node::GarageNodeStatus;
use holdfast_crds::resources::spec::SiteRole;
use holdfast_crds::text::units::Quantity;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::report::Findings;
use super::survey::Survey;
use crate::act::{Action, Kind};
use crate::backend;
use crate::observe::{Core, KubernetesView, Observation, Role, StagedChange, evaluate};
use crate::site::{self, runtime::layout, updates::adoption};

pub(super) const DEFAULT_PORT: i32 = 3901;

/// The external GarageNodes that are not being deleted.
pub(super) fn declared(view: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref);
    nodes.filter(|node: &&GarageNode| {
        node.spec.external.is_some() && node.metadata.deletion_timestamp.is_none()
    })
}

pub(crate) fn join(host: &str, port: i32) -> String {
    let host = host.trim().trim_matches(['[', ']']);
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

pub(super) fn address(node: &GarageNode) -> Option<String> {
    let external = node.spec.external.as_ref().filter(|it| !it.address.trim().is_empty())?;
    Some(join(&external.address, external.port.unwrap_or(DEFAULT_PORT)))
}

/// Whether a role has all that is wanted. Further tags, such as those that garage-operator adds, are no reason for a new layout.
fn covers(role: &Role, wanted: &Role) -> bool {
    (&role.zone, role.capacity) == (&wanted.zone, wanted.capacity)
        && wanted.tags.iter().all(|it| role.tags.contains(it))
}

/// The role that a GarageNode asks for, or why it gets none.
fn wanted(node: &GarageNode, survey: &Survey, core: &Core) -> Result<StagedChange, (Reason, String)> {
    let invalid = |why: &str| {
        (Reason::ConfigurationInvalid, format!("the external GarageNode {} {why}", node.name_any()))
    };
    let (spec, own) = (&node.spec, &survey.record.own.nodes);
    let id =
        spec.node_id.ok_or_else(|| invalid("has no spec.nodeId; set it to the identity of that node"))?;
    if own.contains(&id) {
        return Err(invalid("names a member of this site; delete it"));
    }
    let capacity = spec.capacity.as_ref().and_then(|it| it.bytes().ok()).filter(|bytes| *bytes >= 1024);
    let capacity = capacity.ok_or_else(|| invalid("has no capacity of at least 1Ki; set spec.capacity"))?;
    let host = spec.external.as_ref().map_or("", |it| it.address.trim().trim_matches(['[', ']']));
    let address = address(node)
        .filter(|_| !host.contains([':', '/', ' ']) || host.parse::<std::net::Ipv6Addr>().is_ok());
    let address = address.ok_or_else(|| {
        invalid("needs a host name or an IP address, without a port, in spec.external.address")
    })?;

    let current = core.layout.roles.get(&id);
    let is_own_zone = spec.zone == survey.record.own.zone
        || core.layout.roles.iter().any(|(id, role)| own.contains(id) && role.zone == spec.zone);
    if is_own_zone && current.is_none_or(|role| role.zone != spec.zone) {
        let why = format!(
            "the external GarageNode {} has the zone {} of this site; give its site another",
            node.name_any(),
            spec.zone
        );
        return Err((Reason::ZoneUsedTwice, why));
    }
    let is_contradicted = |site: &&SiteReport| {
        site.nodes.contains(&id) && !site.zones.is_empty() && !site.zones.contains(&spec.zone)
    };
    if let Some(site) = survey
        .record
        .others
        .iter()
        .find(is_contradicted)
        .filter(|_| current.is_none_or(|role| role.zone != spec.zone))
    {
        return Err(invalid(&format!(
            "has the zone {}, which no member of {} has; correct its spec.zone",
            spec.zone,
            site.title()
        )));
    }
    let is_address = |tag: &String| tag.starts_with(tag::RPC_ADDRESS);
    let mut tags: Vec<String> = spec.tags.iter().filter(|it| !is_address(it)).cloned().collect();
    // A role without an address belongs to a member that has no fixed one, or was assigned by hand.
    if current.is_none_or(|role| role.tags.iter().chain(&spec.tags).any(is_address)) {
        tags.push(format!("{}{address}", tag::RPC_ADDRESS));
    }
    let mut role = Role { zone: spec.zone.clone(), capacity: Some(capacity), tags };
    if let Some(current) = current.filter(|current| covers(current, &role)) {
        role.clone_from(current);
    } else if !role.tags.iter().any(|it| it.starts_with(tag::TIER)) {
        role.tags.insert(0, format!("{}{}", tag::TIER, label::TIER_STORAGE));
    }
    Ok(StagedChange { id, role: Some(role) })
}

/// Why a GarageNode is ignored: the role of its identity went to another one or was removed, or is on its way there.
pub(super) fn outdated(
    node: &GarageNode,
    survey: &Survey,
    view: &KubernetesView,
    core: &Core,
) -> Option<String> {
    let (id, name, others) = (node.spec.node_id?, node.name_any(), &survey.record.others);
    let replaced = |new: NodeId| {
        format!("the identity of the external GarageNode {name} was replaced; set its spec.nodeId to {new}")
    };
    if let Some(swap) = others.iter().filter_map(|site| site.swap.as_ref()).find(|swap| swap.old == id) {
        return Some(replaced(swap.new));
    }
    if core.layout.roles.contains_key(&id) {
        return None;
    }
    if others.iter().any(|site| site.leaving_nodes.contains(&id)) {
        return Some(format!(
            "the member of the external GarageNode {name} is being removed; delete that GarageNode"
        ));
    }
    // The old identity of a replacement has lost its role before it counts as retired.
    let is_serviced = !evaluate::is_up(core, id)
        && survey.voters().iter().any(|site| site.held_turn().is_some() && site.nodes.contains(&id));
    let is_retired = survey.retired.contains(&id);
    successor(node, view, core).filter(|_| is_retired || is_serviced).map(replaced).or_else(|| {
        is_retired.then(|| {
            format!("the identity of the external GarageNode {name} was replaced or removed; set its spec.nodeId to the new one, or delete it")
        })
    })
}

/// The only storage node in the zone of this GarageNode that no GarageNode names.
fn successor(node: &GarageNode, view: &KubernetesView, core: &Core) -> Option<NodeId> {
    let of_zone = core
        .layout
        .roles
        .iter()
        .filter(|(_, role)| role.is_storage() && role.zone == node.spec.zone)
        .map(|(id, _)| *id);
    let mut undeclared = of_zone.filter(|id| declared(view).all(|it| it.spec.node_id != Some(*id)));
    undeclared.next().filter(|_| undeclared.next().is_none())
}

fn storage(view: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    declared(view).filter(|node| node.is_external_storage())
}

/// F20: whether the external GarageNodes stay without effect.
pub(crate) fn are_dormant(view: &KubernetesView) -> bool {
    view.cluster.is_federation_dormant(declared(view))
}

/// The roles that the layout should have. A node gets its first one only once it is connected.
pub(super) fn roles(survey: &Survey, observation: &Observation) -> Vec<StagedChange> {
    let view = &observation.kubernetes;
    let may_assign = survey.record.own.role == Some(SiteRole::Writer) && !are_dormant(view);
    let Some(core) = observation.garage.core.as_ref().ok().filter(|_| may_assign) else { return Vec::new() };
    let is_due = |id: NodeId| core.layout.roles.contains_key(&id) || evaluate::is_up(core, id);
    let is_unique = |id: NodeId| storage(view).filter(|node| node.spec.node_id == Some(id)).count() == 1;
    let current = storage(view).filter(|node| outdated(node, survey, view, core).is_none());
    let changes = current.filter_map(|node| wanted(node, survey, core).ok());
    changes.filter(|change| is_due(change.id) && is_unique(change.id)).collect()
}

/// Reports on the external GarageNodes, and returns the writes to them.
pub(super) fn follow(
    survey: &Survey,
    observation: &Observation,
    now: Time,
    findings: &mut Findings,
) -> Vec<Action> {
    let view = &observation.kubernetes;
    let all = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let deleted =
        all.filter(|node| node.spec.external.is_some() && node.metadata.deletion_timestamp.is_some());
    let mut actions: Vec<Action> =
        deleted.filter_map(|node| adoption::release(Kind::GarageNode, &**node, NODE_FINALIZER)).collect();
    let Ok(core) = &observation.garage.core else { return actions };
    for node in storage(view) {
        let (name, id) = (node.name_any(), node.spec.node_id);
        let in_layout = id.is_some_and(|id| core.layout.roles.contains_key(&id));
        let connected = id.is_some_and(|id| evaluate::is_up(core, id));
        let twin = storage(view).find(|it| it.spec.node_id == id && it.name_any() != name);
        let twin = twin.map(|it| {
            let (one, other) = (name.clone().min(it.name_any()), name.clone().max(it.name_any()));
            format!("the external GarageNodes {one} and {other} name one identity; delete the older one, which removes no role")
        });
        let ready = if let Some(why) = outdated(node, survey, view, core) {
            findings.remark(why.clone());
            Condition::no(NodeReadyReason::NotInLayout, why)
        } else if let Some((reason, why)) =
            wanted(node, survey, core).err().or(twin.map(|why| (Reason::ConfigurationInvalid, why)))
        {
            findings.problem(reason, why.clone());
            Condition::no(NodeReadyReason::ReconcileFailed, why)
        } else if !connected {
            Condition::no(
                NodeReadyReason::NodeDisconnected,
                "Garage does not see this node up; see FederationReady".to_owned(),
            )
        } else if in_layout {
            Condition::yes(NodeReadyReason::NodeReady, "connected and in the layout".to_owned())
        } else {
            let why = "this node has no role yet, which only the Writer assigns; see FederationReady and NodeLocalPoolsReady";
            Condition::no(NodeReadyReason::NotInLayout, why.to_owned())
        };
        let fields =
            GarageNodeStatus { node_id: id, in_layout, connected, ..node.status.clone().unwrap_or_default() };
        actions.extend(site::report::node_status::of_other_node(node, fields, ready, now.timestamp()));
    }
    actions
}

/// The zones that the members' roles should have; `None` while the members cannot be read.
pub(super) fn zones(input: &site::Input<'_>, now: Time) -> Option<BTreeSet<String>> {
    let zones = backend::with_site(input, now.timestamp(), |site| {
        site.members.all.values().filter_map(|member| Some(member.role.as_ref().ok()?.zone.clone())).collect()
    });
    zones.ok()
}

/// On a site that is not the Writer: the List of external GarageNodes for the members whose roles are missing or outdated.
pub(super) fn for_writer(
    survey: &Survey,
    input: &site::Input<'_>,
    writeback: i64,
    now: Time,
    findings: &mut Findings,
) -> Option<Value> {
    let Observation { kubernetes: view, garage } = input.observation;
    let core = garage.core.as_ref().ok().filter(|_| survey.record.own.role != Some(SiteRole::Writer))?;
    if survey.given_up().is_some() {
        return None;
    }
    let writer = survey.writers().first().and_then(|site| Some(site.name.split_once('/')?.1.to_owned()));
    let cluster = writer.clone().unwrap_or_else(|| view.cluster.name_any());
    let members = backend::with_site(input, now.timestamp(), |site| {
        let members = site
            .members
            .all
            .values()
            .filter(|member| !member.skipped && !member.record.is_some_and(|it| it.is_to_be_removed));
        let describe = |member: &site::members::member::Member<'_>| {
            let id = member.identity().filter(|id| !view.cluster.has_retired(*id))?;
            let (role, current) = (member.role.as_ref().ok()?, core.layout.roles.get(&id));
            let addresses = role.tags.iter().filter(|it| it.starts_with(tag::RPC_ADDRESS));
            let is_current = current
                .is_some_and(|it| covers(it, &Role { tags: addresses.cloned().collect(), ..role.clone() }));
            let address = member
                .advertised_address
                .clone()
                .or_else(|| Some(member.process.as_ref()?.rpc.to_string()))?;
            let name = object_name(&survey.record.own.zone, &member.name.to_string());
            let object = object(&cluster, &name, id, role, &address);
            (!is_current).then(|| (current.is_none(), member.name.clone(), object))
        };
        let unsynced = layout::unsynced(site.members, writeback, now.timestamp());
        (members.filter_map(describe).collect::<Vec<_>>(), unsynced)
    });
    // `NodeLocalPoolsReady` says why the members cannot be read.
    let (members, mut early) = members.ok().filter(|(members, _)| !members.is_empty())?;
    // N207. The whole List waits, because a script applies the first one that it sees.
    early.retain(|name| members.iter().any(|(is_new, it, _)| *is_new && it == name));
    if !early.is_empty() {
        findings.problem(Reason::WaitingForLayout, layout::just_started(&early));
        return None;
    }
    let list = json!({"apiVersion": "v1", "kind": "List", "items": members.iter().map(|(.., it)| it).collect::<Vec<_>>()});
    let names: Vec<String> = members.iter().take(super::NAMED).map(|(_, name, _)| name.to_string()).collect();
    let name = if writer.is_some() { "" } else { ", with the name of its GarageCluster in clusterRef" };
    let how = format!("apply status.federation.forWriter in the namespace of the Writer{name}");
    if members.iter().any(|(is_new, ..)| *is_new) {
        findings.problem(
            Reason::AwaitingWriter,
            format!("the Writer has yet to assign a role to {}: {how}", names.join(", ")),
        );
        findings.objects = Some(list.to_string());
    } else {
        findings.remark(format!("the role of {} differs from its spec: {how}", names.join(", ")));
    }
    Some(list)
}

/// It does not depend on the identity, so that a later object for the same member replaces the earlier one.
fn object_name(zone: &str, member: &str) -> String {
    let readable: String =
        zone.to_ascii_lowercase().chars().filter(char::is_ascii_alphanumeric).take(40).collect();
    format!("remote-{readable}-{:.8}", h16(&format!("{zone} {member}")))
}

fn object(cluster: &str, name: &str, id: NodeId, role: &Role, address: &str) -> Value {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    json!({
        "apiVersion": Kind::GarageNode.api_version(), "kind": Kind::GarageNode.as_str(),
        "metadata": {"name": name},
        "spec": {
            "clusterRef": {"name": cluster}, "nodeId": id, "zone": role.zone, "capacity": role.capacity.map(Quantity::from_bytes),
            "tags": role.tags,
            "external": {"address": host.trim_matches(['[', ']']), "port": port.parse().unwrap_or(DEFAULT_PORT)},
        },
    })
}
