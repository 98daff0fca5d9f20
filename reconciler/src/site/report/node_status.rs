//! The status of each member's GarageNode, written only when something changed.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation;
use holdfast_crds::reports::conditions::{Condition, ConditionType, NodeReadyReason};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::node::Refill;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::{Map, Value, json};

use super::status::{seconds, whole};
use super::{cycle_status, snapshot_status};
use crate::act::{Action, Kind, Target};
use crate::controller_runtime::status_merge::{merge_conditions, replacing};
use crate::garage::Version;
use crate::observe::Partition;
use crate::site::Input;
use crate::site::desired::model::Site;
use crate::site::members::member::{Member, Roster};
use crate::site::members::record::Record;
use crate::site::updates::image;

/// Plans at most one write for each GarageNode.
pub(crate) fn plan(
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    refills: &BTreeMap<MemberName, Option<Refill>>,
    now: Timestamp,
    actions: &mut Vec<Action>,
) {
    if members.stopped {
        return;
    }
    for member in members.all.values() {
        let Some(record) = member.record.filter(|record| !record.is_deleted() && !record.is_suspended())
        else {
            continue;
        };
        let mut wanted = fill(member, record, input, now);
        if let Some(refill) = refills.get(&member.name) {
            wanted.insert("refill".into(), replacing(&record.value["status"]["refill"], &json!(refill)));
        }
        let mut changed = difference(&record.value["status"], wanted);
        if let Some(name) = member.name.garage_node() {
            cycle_status::add(&mut changed, &input.observation.kubernetes, name, now);
        }
        if !changed.is_empty() {
            actions.push(Action::MergeStatus {
                target: Target::namespaced(Kind::GarageNode, &site.id.namespace, &record.name),
                resource_version: record.resource_version().to_owned(),
                status: Value::Object(changed),
            });
        }
    }
    // A member that is being stopped is no longer in the roster.
    let view = &input.observation.kubernetes;
    let stopped = view.cluster.leaving_member().filter(|member| !members.all.contains_key(member));
    if let Some(node) = stopped.and_then(|member| view.garage_nodes.as_ref()?.get(member.garage_node()?)) {
        let mut changed = Map::new();
        cycle_status::add(&mut changed, view, &node.name_any(), now);
        actions.extend((!changed.is_empty()).then(|| Action::MergeStatus {
            target: Target::namespaced(Kind::GarageNode, &site.id.namespace, &node.name_any()),
            resource_version: node.resource_version().unwrap_or_default(),
            status: Value::Object(changed),
        }));
    }
}

/// The write, if one is due, for a GarageNode that is no member: a gateway, or an external node.
pub(crate) fn of_other_node(
    node: &GarageNode,
    mut status: Value,
    ready: Condition<NodeReadyReason>,
    now: Timestamp,
) -> Option<Action> {
    let (stored, ready, generation) = (json!(node.status), ready.written(), node.metadata.generation);
    status["observedGeneration"] = json!(generation);
    status["phase"] = if ready.is_true() { "Ready" } else { "Pending" }.into();
    status["conditions"] = merge_conditions(
        &stored["conditions"],
        &[(ConditionType::Ready.as_str(), &ready)],
        &[],
        generation,
        now,
    );
    status.as_object()?.iter().any(|(field, value)| stored[field] != *value).then(|| Action::MergeStatus {
        target: Target::namespaced(Kind::GarageNode, &node.namespace().unwrap_or_default(), &node.name_any()),
        resource_version: node.resource_version().unwrap_or_default(),
        status,
    })
}

fn fill(member: &Member<'_>, record: &Record, input: &Input<'_>, now: Timestamp) -> Map<String, Value> {
    let core = input.observation.garage.core.as_ref().ok();
    let mut status = Map::new();
    // A contradicting identity changes nothing here; a refill writes it itself, last.
    let refilling = crate::site::members::identity::replacement(input)
        .is_some_and(|(member_name, ..)| member_name == member.name);
    let id = if refilling { None } else { member.identity() };
    if let Some(id) = id
        && record.node_id() != Some(id)
        && record.pin().is_none_or(|pin| pin == id)
    {
        status.insert("nodeId".into(), id.to_string().into());
    }
    // A recreated GarageNode gets the identity that its Node still records. Otherwise no replacement could name the old
    // identity.
    let is_pinned = !member.profile.has_recovery_pin || record.pin() == member.recorded;
    // N123: an empty disk can report its identity before the other members show whose role it lacks.
    let is_superseded = record.node_id().is_some() && !record.in_layout() && record.pin().is_none();
    if !refilling && id.is_none() && (record.node_id().is_none() && is_pinned || is_superseded) {
        status.extend(member.recorded.map(|id| ("nodeId".to_owned(), id.to_string().into())));
        if member.recorded.is_some_and(|inferred| Some(inferred) != record.node_id()) {
            status.insert("observedPodUid".into(), Value::Null);
        }
    }
    let is_misplaced = |inferred| crate::site::members::identity::is_elsewhere(inferred, None, input);
    if id.or(member.recorded).is_none()
        && !record.was_observed()
        && record.node_id().is_some_and(is_misplaced)
    {
        status.insert("nodeId".into(), Value::Null);
    }
    if let Some(pod) = id.and(member.pod) {
        status.insert("observedPodUid".into(), pod.metadata.uid.clone().unwrap_or_default().into());
    }
    status.extend(member.own_status.clone());
    if let Some(generation) = record.value["metadata"]["generation"].as_i64() {
        status.insert("observedGeneration".into(), generation.into());
    }
    // This includes a process that exited before it could report to its peers.
    let newest = member.pod.and_then(image::started).max(record.newest_version());
    let as_field = |newest: Version| ("newestVersion".to_owned(), newest.to_string().into());
    status.extend(newest.clone().map(as_field));
    let Some(core) = core else {
        // N164: with its generation and no condition, a new GarageNode would count as ready.
        if record.value["status"]["conditions"].is_null() {
            let why = "no member of the site has answered yet; see Ready of its GarageCluster".to_owned();
            set_ready(
                &mut status,
                record,
                &Condition::no(NodeReadyReason::NodeDisconnected, why).written(),
                now,
            );
        }
        return status;
    };
    let (stored, snapshots) =
        (&record.value["status"]["snapshots"], json!(snapshot_status::observe(member, input.observation)));
    if *stored != snapshots {
        status.insert("snapshots".into(), replacing(stored, &snapshots));
    }
    let shown = id.or_else(|| record.node_id());
    let node = shown.and_then(|id| core.nodes.get(&id));
    let role = shown.and_then(|id| core.layout.roles.get(&id));
    let connected = id.is_some() && node.is_some_and(|node| node.is_up);
    status.insert("inLayout".into(), role.is_some().into());
    status.insert("connected".into(), connected.into());
    status.insert("layoutVersion".into(), core.layout.version.0.into());
    if let Some(role) = role {
        status.insert("zone".into(), role.zone.clone().into());
        // An empty list is read back as a missing field.
        status.insert("tags".into(), json!(Some(&role.tags).filter(|tags| !tags.is_empty())));
    }
    if let Some(process) = member.process.as_ref().filter(|_| id.is_some()) {
        status.insert("address".into(), process.rpc.to_string().into());
    }
    if let Some(node) = node {
        if let Some(hostname) = &node.hostname {
            status.insert("hostname".into(), hostname.clone().into());
        }
        if let Some(version) = &node.version {
            status.insert("version".into(), version.clone().into());
            status.extend(Version::parse(version).max(newest).map(as_field));
        }
        for (key, partition) in
            [("dataPartition", node.data_partition), ("metadataPartition", node.metadata_partition)]
        {
            if let Some(partition) = partition {
                status.insert(key.into(), disk_usage(partition, &record.value["status"][key]));
            }
        }
        // Written once, when the connection is lost. A time that advanced with every reconcile would cause a write each
        // time.
        let just_gone =
            record.value["status"]["connected"] == true || record.value["status"]["lastSeen"].is_null();
        if !connected
            && just_gone
            && let Some(ago) = node.last_seen_secs_ago
        {
            status.insert("lastSeen".into(), whole(now - seconds(ago)).into());
        }
    }
    let ready = readiness(member, connected, role.is_some()).written();
    set_ready(&mut status, record, &ready, now);
    status
}

fn set_ready(status: &mut Map<String, Value>, record: &Record, ready: &Condition, now: Timestamp) {
    status.insert("phase".into(), if ready.is_true() { "Ready" } else { "Pending" }.into());
    let conditions = merge_conditions(
        &record.value["status"]["conditions"],
        &[(ConditionType::Ready.as_str(), ready)],
        &[],
        record.value["metadata"]["generation"].as_i64(),
        now,
    );
    status.insert("conditions".into(), conditions);
}

fn readiness(member: &Member<'_>, connected: bool, in_layout: bool) -> Condition<NodeReadyReason> {
    if let Some((recorded, actual)) = member.other_identity() {
        return Condition::no(
            NodeReadyReason::ReconcileFailed,
            format!(
                "the process reports an identity ({}) that differs from this member's recorded one ({}). \
                 If you wiped or replaced its disk on purpose, set the annotation {}={}/{recorded} on the \
                 GarageCluster",
                actual.short(),
                recorded.short(),
                annotation::cluster::REPLACE_IDENTITY,
                member.name,
            ),
        );
    }
    if !connected {
        let message = "Garage does not see this node up".to_owned();
        return Condition::no(NodeReadyReason::NodeDisconnected, message);
    }
    if !in_layout {
        return Condition::no(NodeReadyReason::NotInLayout, "this node has no role in the layout".to_owned());
    }
    Condition::yes(NodeReadyReason::NodeReady, "connected and in the layout".to_owned())
}

/// A file system's usage. The available bytes change constantly, so they are rewritten only when the percentage or the size
/// changes.
fn disk_usage(partition: Partition, before: &Value) -> Value {
    let used = partition.total.saturating_sub(partition.available);
    let percent = used.saturating_mul(100).checked_div(partition.total).unwrap_or(0);
    let total = partition.total.to_string();
    if before["usedPercent"].as_u64() == Some(percent) && before["total"].as_str() == Some(&total) {
        return before.clone();
    }
    json!({ "available": partition.available.to_string(), "total": total, "usedPercent": percent })
}

/// The entries of `wanted` that differ from what is there.
fn difference(have: &Value, wanted: Map<String, Value>) -> Map<String, Value> {
    wanted.into_iter().filter(|(key, value)| have[key] != *value).collect()
}
