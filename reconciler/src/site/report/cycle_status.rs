//! A3: the condition `Cycling` of a member on claims, and garage-operator's fields beside it.

use holdfast_crds::operations::replace_disk::successor::{self, CYCLING, Origin};
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, CycleReason as Reason, ReplaceDiskReason,
};
use holdfast_crds::resources::node::GarageNode;
use jiff::Timestamp;
use serde_json::{Map, Value, json};

use crate::controller_runtime::status_merge::merge_conditions;
use crate::observe::KubernetesView;

const FIELDS: [&str; 3] = ["cyclePhase", "cycleSiblingName", "cycleSiblingNodeId"];

/// Adds them to the changes of a status. The typed status lacks the fields, so they are written whenever the condition changes.
pub(super) fn add(changes: &mut Map<String, Value>, view: &KubernetesView, name: &str, now: Timestamp) {
    let Some(node) = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(name)) else { return };
    let record = view.cluster.disk_replacement();
    let record = record.filter(|it| it.successor.is_some() && it.member.garage_node() == Some(name));
    let (condition, values) = match record.as_ref().filter(|it| !it.is_over(&view.cluster)) {
        Some(record) => under_way(view, record),
        None => (at_rest(node, record.as_ref()), [Value::Null, Value::Null, Value::Null]),
    };
    let stored = json!(node.status.as_ref().map(|status| &status.conditions));
    let before = changes.get("conditions").unwrap_or(&stored);
    let after =
        merge_conditions(before, &[(CYCLING, &condition.written())], &[], node.metadata.generation, now);
    if after != *before {
        changes.insert("conditions".to_owned(), after);
        changes.extend(FIELDS.map(str::to_owned).into_iter().zip(values));
    }
}

fn under_way(view: &KubernetesView, record: &Record) -> (Condition<Reason>, [Value; 3]) {
    let name = record.successor.as_ref().map_or_default(ToString::to_string);
    let id = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(&name)?.node_id());
    let (reason, phase, what) = match record.step {
        Step::Move => (Reason::SiblingSyncing, "Syncing", "gets its data"),
        Step::Retire => (Reason::Draining, "Draining", "has its data, so this member is being removed"),
        Step::Cancel => (Reason::Cancelling, "Syncing", "is being removed again"),
        _ => (Reason::SiblingProvisioning, "Provisioning", "is being created"),
    };
    let identity = id.map_or_default(|id| format!(" ({})", id.short()));
    let message = format!("its successor {name}{identity} {what}; see DiskReplaced of the GarageCluster");
    let reported =
        view.cluster.status.as_ref().and_then(|it| it.condition(ConditionType::DiskReplaced.as_str()));
    let condition = match reported.filter(|it| it.reason != ReplaceDiskReason::Replacing.as_str()) {
        None => Condition::yes(reason, message),
        Some(_) if record.step == Step::Cancel => Condition::no(Reason::CancellationBlocked, message),
        Some(_) => Condition::no(Reason::CycleBlocked, message),
    };
    (condition, [phase.into(), name.into(), json!(id)])
}

fn at_rest(node: &GarageNode, ended: Option<&Record>) -> Condition<Reason> {
    let is_spent = ended.is_some_and(|it| it.origin == Some(Origin::Cycle));
    let (reason, message) = if !successor::has_cycle_annotation(node) {
        (Reason::NotRequested, "the annotation cycle is not set to true")
    } else if successor::is_cycle_requested(node) && !is_spent {
        (Reason::Requested, "its replacement has not begun; see DiskReplaced of the GarageCluster")
    } else {
        (
            Reason::RequestIgnored,
            "the annotation cycle was set before this operator accepted it, or its replacement was cancelled. To request one, remove \
             the annotation, wait for the reason NotRequested, and set it again",
        )
    };
    Condition::no(reason, message.to_owned())
}
