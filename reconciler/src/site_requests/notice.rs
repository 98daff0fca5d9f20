//! What a reader must know before reading a site's status.

use serde::Serialize;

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
}

impl Notice {
    /// From its parts.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }

    /// Whether the status must not be used as an answer.
    pub const fn is_stale(&self) -> bool {
        matches!(self.reason, Reason::OperatorNotRunning | Reason::StatusOutdated | Reason::OperatorStarting)
    }
}
