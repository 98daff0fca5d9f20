//! A3: the condition `Cycling` of a member on claims, and garage-operator's fields beside it.

use holdfast_crds::operations::replace_disk::successor::{self, Origin};
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, CycleReason as Reason, ReplaceDiskReason,
};
use holdfast_crds::resources::node::{GarageNode, GarageNodeStatus};

use crate::observe::KubernetesView;

/// Sets the fields in the next `status` of the node, and returns the condition.
pub(super) fn fill(
    status: &mut GarageNodeStatus,
    view: &KubernetesView,
    node: &GarageNode,
) -> Condition<Reason> {
    let record = view.cluster.disk_replacement();
    let record = record
        .filter(|it| it.successor.is_some() && it.member.garage_node() == node.metadata.name.as_deref());
    if let Some(record) = record.as_ref().filter(|it| !it.is_over(&view.cluster)) {
        return under_way(status, view, record);
    }
    (status.cycle_phase, status.cycle_sibling_name, status.cycle_sibling_node_id) = (None, None, None);
    at_rest(node, record.as_ref())
}

fn under_way(status: &mut GarageNodeStatus, view: &KubernetesView, record: &Record) -> Condition<Reason> {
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
    let reported = view.cluster.condition(ConditionType::DiskReplaced);
    (status.cycle_phase, status.cycle_sibling_name) = (Some(phase.to_owned()), Some(name));
    status.cycle_sibling_node_id = id.map(|id| id.to_string());
    match reported.filter(|it| it.reason != ReplaceDiskReason::Replacing.as_str()) {
        None => Condition::yes(reason, message),
        Some(_) if record.step == Step::Cancel => Condition::no(Reason::CancellationBlocked, message),
        Some(_) => Condition::no(Reason::CycleBlocked, message),
    }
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
