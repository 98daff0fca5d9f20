//! The status of each member's GarageNode, written only when something changed.

use std::collections::BTreeMap;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation;
use holdfast_crds::operations::replace_disk::successor::CYCLING;
use holdfast_crds::reports::conditions::{Condition, ConditionType, CycleReason, NodeReadyReason};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::{GarageNode, GarageNodeStatus, PartitionStatus, Refill};
use holdfast_crds::text::units::Quantity;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::{Map, json};

use super::status::seconds;
use super::{cycle_status, snapshot_status};
use crate::act::{Action, Kind, Target};
use crate::controller_runtime::status_merge::{changed_fields, merge_conditions, replacing};
use crate::garage::Version;
use crate::observe::Partition;
use crate::site::Input;

use crate::site::members::member::{Member, Roster};
use crate::site::members::record::Record;
use crate::site::updates::image;

/// Plans at most one write for each GarageNode.
pub(crate) fn plan(
    members: &Roster<'_>,
    input: &Input<'_>,
    refills: &BTreeMap<MemberName, Option<Refill>>,
    now: Timestamp,
    actions: &mut Vec<Action>,
) {
    if members.stopped {
        return;
    }
    let view = &input.observation.kubernetes;
    let named = |name: &str| view.garage_nodes.as_ref()?.get(name);
    for member in members.all.values() {
        let record = member.record.filter(|record| !record.is_deleted() && !record.is_suspended());
        let Some((record, node)) = record.and_then(|it| Some((it, named(&it.name)?))) else { continue };
        let mut next = node.status.clone().unwrap_or_default();
        next.observed_generation = node.metadata.generation.or(next.observed_generation);
        let ready = fill(&mut next, member, record, input, now);
        if let Some(refill) = refills.get(&member.name) {
            next.refill.clone_from(refill);
        }
        let cycling = member.name.garage_node().map(|_| cycle_status::fill(&mut next, view, node));
        actions.extend(write(node, next, ready, cycling, now));
    }
    // A member that is being stopped is no longer in the roster.
    let stopped = view.cluster.leaving_member().filter(|member| !members.all.contains_key(member));
    if let Some(node) = stopped.and_then(|member| named(member.garage_node()?)) {
        let mut next = node.status.clone().unwrap_or_default();
        let cycling = cycle_status::fill(&mut next, view, node);
        actions.extend(write(node, next, None, Some(cycling), now));
    }
}

/// The write, if one is due, for a GarageNode that is no member: a gateway, or an external node.
pub(crate) fn of_other_node(
    node: &GarageNode,
    next: GarageNodeStatus,
    ready: Condition<NodeReadyReason>,
    now: Timestamp,
) -> Option<Action> {
    write(
        node,
        GarageNodeStatus { observed_generation: node.metadata.generation, ..next },
        Some(ready),
        None,
        now,
    )
}

/// The write of what differs from the stored status. A condition that is `None` stays as it is.
fn write(
    node: &GarageNode,
    mut next: GarageNodeStatus,
    ready: Option<Condition<NodeReadyReason>>,
    cycling: Option<Condition<CycleReason>>,
    now: Timestamp,
) -> Option<Action> {
    if let Some(ready) = &ready {
        next.phase = Some(if ready.is_true() { "Ready" } else { "Pending" }.to_owned());
    }
    let conditions = [
        (ConditionType::Ready.as_str(), ready.map(Condition::written)),
        (CYCLING, cycling.map(Condition::written)),
    ];
    let set: Vec<_> = conditions.iter().filter_map(|(kind, it)| Some((*kind, it.as_ref()?))).collect();
    let (before, mut after) = (json!(node.status), json!(next));
    if !set.is_empty() {
        after["conditions"] =
            merge_conditions(&before["conditions"], &set, &[], node.metadata.generation, now);
    }
    let changes: Map<_, _> = changed_fields(&before, &after)
        .map(|it| (it.to_owned(), replacing(&before[it], &after[it])))
        .collect();
    (!changes.is_empty()).then(|| Action::MergeStatus {
        target: Target::namespaced(Kind::GarageNode, &node.namespace().unwrap_or_default(), &node.name_any()),
        resource_version: node.resource_version().unwrap_or_default(),
        status: changes.into(),
    })
}

/// Updates the stored `status`. Returns `Ready`, unless that stays as it is.
fn fill(
    status: &mut GarageNodeStatus,
    member: &Member<'_>,
    record: &Record,
    input: &Input<'_>,
    now: Timestamp,
) -> Option<Condition<NodeReadyReason>> {
    // A contradicting identity changes nothing here; a refill writes it itself, last.
    let refilling = crate::site::members::identity::replacement(input)
        .is_some_and(|(member_name, ..)| member_name == member.name);
    let id = if refilling { None } else { member.identity() };
    if let Some(id) = id
        && record.node_id() != Some(id)
        && record.pin().is_none_or(|pin| pin == id)
    {
        status.node_id = Some(id);
    }
    // A recreated GarageNode gets the identity that its Node still records. Otherwise no replacement could name the old
    // identity.
    let is_pinned = !member.profile.has_recovery_pin || record.pin() == member.recorded;
    // N123: an empty disk can report its identity before the other members show whose role it lacks.
    let is_superseded = record.node_id().is_some() && !record.in_layout() && record.pin().is_none();
    if !refilling && id.is_none() && (record.node_id().is_none() && is_pinned || is_superseded) {
        status.node_id = member.recorded.or(status.node_id);
        if member.recorded.is_some_and(|inferred| Some(inferred) != record.node_id()) {
            status.observed_pod_uid = None;
        }
    }
    let is_misplaced = |inferred| crate::site::members::identity::is_elsewhere(inferred, None, input);
    if id.or(member.recorded).is_none()
        && !record.was_observed()
        && record.node_id().is_some_and(is_misplaced)
    {
        status.node_id = None;
    }
    if let Some(pod) = id.and(member.pod) {
        status.observed_pod_uid = Some(pod.uid().unwrap_or_default());
    }
    status.kubernetes_node = member.place.kubernetes_node.clone().or(status.kubernetes_node.take());
    status.identity_node = member.place.identity_node.clone().or(status.identity_node.take());
    status.bound_volumes.extend(member.place.bound_volumes.clone());
    status.ran_as_default_user =
        member.place.ran_as_default_user.or(status.ran_as_default_user).filter(|it| *it);
    // This includes a process that exited before it could report to its peers.
    let newest = member.pod.and_then(image::started).max(record.newest_version());
    status.newest_version = newest.as_ref().map(ToString::to_string).or(status.newest_version.take());
    let Ok(core) = &input.observation.garage.core else {
        // N164: with its generation and no condition, a new GarageNode would count as ready.
        let why = "no member of the site has answered yet; see Ready of its GarageCluster";
        return status
            .conditions
            .is_empty()
            .then(|| Condition::no(NodeReadyReason::NodeDisconnected, why.to_owned()));
    };
    status.snapshots = snapshot_status::observe(member, input.observation);
    let shown = id.or_else(|| record.node_id());
    let node = shown.and_then(|id| core.nodes.get(&id));
    let role = shown.and_then(|id| core.layout.roles.get(&id));
    let connected = id.is_some() && node.is_some_and(|node| node.is_up);
    let has_just_gone = !connected && (status.connected || status.last_seen.is_none());
    (status.in_layout, status.connected) = (role.is_some(), connected);
    status.layout_version = core.layout.version.0.try_into().ok();
    if let Some(role) = role {
        (status.zone, status.tags) = (Some(role.zone.clone()), role.tags.clone());
    }
    if let Some(process) = member.process.as_ref().filter(|_| id.is_some()) {
        status.address = Some(process.rpc.to_string());
    }
    if let Some(node) = node {
        status.hostname = node.hostname.clone().or(status.hostname.take());
        if let Some(version) = &node.version {
            status.version = Some(version.clone());
            status.newest_version =
                Version::parse(version).max(newest).map(|it| it.to_string()).or(status.newest_version.take());
        }
        note_usage(&mut status.data_partition, node.data_partition);
        note_usage(&mut status.metadata_partition, node.metadata_partition);
        // Written once, when the connection is lost. A time that advanced with every reconcile would cause a write each time.
        if let Some(ago) = node.last_seen_secs_ago.filter(|_| has_just_gone) {
            status.last_seen = Some(Time::new(now - seconds(ago)));
        }
    }
    Some(readiness(member, connected, role.is_some()))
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
fn note_usage(stored: &mut Option<PartitionStatus>, partition: Option<Partition>) {
    let Some(Partition { available, total }) = partition else { return };
    let percent = total.saturating_sub(available).saturating_mul(100).checked_div(total).unwrap_or(0);
    let (used_percent, total) = (percent.try_into().ok(), Some(Quantity::from_bytes(total)));
    if stored.as_ref().is_none_or(|it| (it.used_percent, &it.total) != (used_percent, &total)) {
        *stored =
            Some(PartitionStatus { available: Some(Quantity::from_bytes(available)), total, used_percent });
    }
}
