//! H13: the two faults of the status because of which the operator takes no action.

use holdfast_crds::reports::conditions::{AnotherControllerReason, Condition, StatusPrunedReason};
use jiff::Timestamp;

/// What earlier status writes have shown. Times are seconds since the epoch.
#[derive(Debug, Clone, Default)]
pub(crate) struct Guards {
    /// The end of the pause that another writer caused.
    pub(crate) contested_until: i64,
    /// Fields that did not survive a write, and when it is tried again.
    pub(crate) pruned: Option<(Vec<String>, i64)>,
}

impl Guards {
    /// Why no action is allowed now.
    pub(crate) fn barred(&self, now: Timestamp) -> Option<&'static str> {
        if self.contested_until > now.as_second() {
            Some(
                "another controller changed this status within the last 10 minutes (see the condition AnotherController)",
            )
        } else {
            self.pruned
                .as_ref()
                .map(|_| "the installed CustomResourceDefinition prunes status fields of the proof")
        }
    }

    /// `AnotherController`.
    pub(super) fn contested(&self, now: Timestamp) -> Option<Condition<AnotherControllerReason>> {
        let message = "another controller changed status.redundancy.verification or status.nodeLocalService. The \
                       operator launches no repair and takes no action until that controller has left them \
                       unchanged for 10 minutes. Run only one controller for these fields; see 'Beside another \
                       operator' in the manual";
        (self.contested_until > now.as_second())
            .then(|| Condition::yes(AnotherControllerReason::StatusContested, message.to_owned()))
    }

    /// `StatusPruned`, until the write is due to be tried again.
    pub(crate) fn still_pruned(&self, now: Timestamp) -> Option<Condition<StatusPrunedReason>> {
        let (fields, _) = self.pruned.as_ref().filter(|(_, until)| *until > now.as_second())?;
        let message = format!(
            "the API server does not store {}: the installed CustomResourceDefinition is older than this release. The \
             operator launches no repair until you install the CRDs of this release",
            fields.join(", ")
        );
        Some(Condition::yes(StatusPrunedReason::FieldNotStored, message))
    }
}
