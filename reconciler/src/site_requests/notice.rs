//! What a reader must know before reading a site's status.

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::resources::v1beta2::GarageCluster;
use serde::Serialize;

/// What the plugin says about a status without `details`.
pub const OLDER_OPERATOR: &str = "The operator or its CRDs are older than this plugin, so the status lacks the failing members, the \
                                  warnings and the progress of a disk replacement. Upgrade them, or use the plugin of their release";

/// One such fact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Notice {
    /// What it is about.
    pub reason: Reason,
    /// The fact and the next step.
    pub message: String,
}

/// In the order in which notices are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Reason {
    /// Nobody maintains the status.
    OperatorNotRunning,
    /// A member's machine is down.
    NodeDown,
    /// A Node, a Pod or the spec contradicts a condition that is True.
    StatusOutdated,
    /// The leader is so new that the status may still be its predecessor's.
    OperatorStarting,
    /// Something that the checks need could not be read.
    NotChecked,
    /// The operator does not write `status.details`.
    OlderOperator,
}

impl Notice {
    /// From its parts.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// For a site that was last reconciled by a release without `status.details`.
    pub fn of_older_operator(cluster: &GarageCluster) -> Option<Self> {
        (cluster.details().is_none() && cluster.condition(ConditionType::FullyReplicated).is_some())
            .then(|| Self::new(Reason::OlderOperator, OLDER_OPERATOR))
    }

    /// Whether it puts in doubt what the status says. An older operator only says less.
    pub fn is_doubt(&self) -> bool {
        self.reason != Reason::OlderOperator
    }

    /// Whether the status must not be used as an answer.
    pub const fn is_stale(&self) -> bool {
        matches!(self.reason, Reason::OperatorNotRunning | Reason::StatusOutdated | Reason::OperatorStarting)
    }
}
