//! A problem that a planner reports in the condition `NodeLocalPoolsReady` (N17).

use holdfast_crds::ids::{KubernetesNodeName, MemberName};
use holdfast_crds::reports::conditions::{self, PoolsReason};

/// Something that keeps the members from being ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    /// Its reason.
    pub reason: PoolsReason,
    /// What the administrator reads: the fact and the next step. No code may inspect it.
    pub message: String,
    /// The Node whose members this problem blocks, if it concerns the selection or the records of one Node.
    pub node: Option<KubernetesNodeName>,
    /// The member that it is about, for `status.details`.
    pub member: Option<MemberName>,
}

impl Problem {
    /// A problem.
    pub(crate) const fn new(reason: PoolsReason, message: String) -> Self {
        Self { reason, message, node: None, member: None }
    }

    /// A problem that blocks the members on one Node.
    pub(crate) fn on_node(node: &KubernetesNodeName, reason: PoolsReason, message: String) -> Self {
        Self { reason, message, node: Some(node.clone()), member: None }
    }

    /// Says which member it is about.
    pub(crate) fn about(self, member: Option<MemberName>) -> Self {
        Self { member, ..self }
    }
}

/// `NodeLocalPoolsReady`.
pub(crate) type Condition = conditions::Condition<PoolsReason>;
