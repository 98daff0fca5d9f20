//! Stops and starts a pool member by the activation label on its Node. The pool's DaemonSet selects Nodes by that label.

use holdfast_crds::ids::KubernetesNodeName;

use super::absence;
use crate::act::{Action, PatchBuilder, Target};
use crate::backend::{Start, Words};

pub(crate) const WORDS: Words = Words {
    stopping: "removing the activation label from its Node",
    starting: "restoring the activation label on its Node",
    stopped: "its activation label is removed",
    started_by_another: "restored its activation label",
    stopping_again: "removing it again",
    leaves: "leaves the label in place",
    stays: "the activation label stays in place",
    already_stopped: "its activation label was already missing when the hold was requested, and is not restored",
    if_node_deleted: "",
    without_restart: "",
};

/// The activation label on a member's Node, as it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ActivationLabel {
    pub(crate) node: KubernetesNodeName,
    /// The UID of the Node; empty if it does not exist.
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    /// Whether the Node has any labels.
    pub(crate) has_labels: bool,
    pub(crate) key: String,
    pub(crate) value: Option<String>,
    /// The value that the pool's DaemonSet selects, if that is known.
    pub(crate) token: Option<String>,
}

impl ActivationLabel {
    pub(crate) fn stop(&self) -> Action {
        let label = ["metadata", "labels", &self.key];
        let same_node = PatchBuilder::new().test(["metadata", "uid"], self.uid.as_str());
        self.patch(same_node.test(label, self.value.as_deref()).remove(label))
    }

    /// Beside another operator, no reconcile of the pool restores the label.
    pub(crate) fn start(&self, manages: bool) -> Start {
        match &self.token {
            _ if self.uid.is_empty() => Start::Impossible(absence::no_node(&self.node)),
            Some(_) if self.value == self.token => Start::Done,
            Some(token) if !manages => {
                let patch = PatchBuilder::new()
                    .unchanged(&self.uid, &self.resource_version)
                    .ensure_map("labels", self.has_labels)
                    .set_entry("labels", &self.key, self.value.as_deref(), token.clone());
                Start::Pending(vec![self.patch(patch)])
            }
            _ => Start::Pending(Vec::new()),
        }
    }

    fn patch(&self, patch: PatchBuilder) -> Action {
        Action::Patch {
            target: Target::node(self.node.as_str()),
            status: false,
            patch: patch.build(),
            dry_run: false,
        }
    }
}
