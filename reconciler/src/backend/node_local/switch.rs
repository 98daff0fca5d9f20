//! Stops and starts a pool member by the activation label on its Node. The pool's DaemonSet selects Nodes by that label.

use holdfast_crds::ids::Pair;
use kube::ResourceExt as _;

use crate::act::{Action, PatchBuilder, Target};
use crate::backend::{Switch, Words};
use crate::observe::KubernetesView;

pub(crate) const WORDS: Words = Words {
    stopping: "removing the activation label from its Node",
    starting: "restoring the activation label on its Node",
    stopped: "its activation label is removed",
    started_by_another: "restored its activation label",
    stopping_again: "removing it again",
    leaves: "leaves the label in place",
    stays: "the activation label stays in place",
    already_stopped: "its activation label was already missing when the hold was requested, and is not restored",
};

pub(crate) fn stop(switch: &Switch<'_>) -> Action {
    let label = ["metadata", "labels", switch.label_key];
    let patch =
        PatchBuilder::new().test(["metadata", "uid"], switch.uid).test(label, switch.state).remove(label);
    on_node(switch, patch)
}

pub(crate) fn start(switch: &Switch<'_>, token: &str) -> Action {
    let patch = PatchBuilder::new()
        .unchanged(switch.uid, switch.resource_version)
        .ensure_map("labels", switch.has_labels)
        .set_entry("labels", switch.label_key, switch.state, token.to_owned());
    on_node(switch, patch)
}

fn on_node(switch: &Switch<'_>, patch: PatchBuilder) -> Action {
    let target = Target::node(switch.member.node.as_str());
    Action::Patch { target, status: false, patch: patch.build(), dry_run: false }
}

/// Whether the member's Node exists and lacks the label.
pub(crate) fn is_stopped(view: &KubernetesView, member: &Pair) -> bool {
    let label = view.cluster.id().map(|id| id.activation_label(&member.pool));
    view.nodes
        .get(member.node.as_str())
        .zip(label)
        .is_some_and(|(node, label)| !node.labels().contains_key(&label))
}

/// Whether the member's Node has a HostPath claim of its pool.
pub(crate) fn has_disks(view: &KubernetesView, member: &Pair) -> bool {
    let claim = view.cluster.id().map(|id| id.host_path_claim_annotation(&member.pool));
    view.nodes
        .get(member.node.as_str())
        .zip(claim)
        .is_some_and(|(node, claim)| node.annotations().contains_key(&claim))
}
