//! Decides what to write when the object changed during a reconciliation.

use holdfast_crds::reports::status::Redundancy;

/// The redundancy part to write after a status conflict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Merged {
    /// It is unchanged: write what this reconcile computed, and perform its actions.
    Computed,
    /// It has changed: keep the stored value and drop this reconcile's actions. A stale reconcile never rolls evidence back.
    Fresh,
}

/// Decides from what this reconcile started from and what the fresh object holds.
pub(crate) fn merge(started_from: Option<&Redundancy>, fresh: Option<&Redundancy>) -> Merged {
    if started_from == fresh { Merged::Computed } else { Merged::Fresh }
}
