//! What the process remembers of a cluster between reconciliations, and the two guards that depend on it.

use holdfast_crds::reports::conditions::{
    AnotherControllerReason, Condition, ConditionType, DisruptionReason, FullyReplicatedReason,
    StatusPrunedReason,
};
use jiff::Timestamp;
use serde_json::Value;

use super::rollout_io;
use crate::controller_runtime::clock::Clock;
use crate::observe::KubernetesView;
use crate::operations::proof;
use crate::site;
use crate::site::SitePlan;
use crate::status::{self, Parts};

/// The seconds for which the operator takes no action after another writer changed its fields (`AnotherController`).
pub(super) const CONTESTED: i64 = 600;

/// What a process remembers of a cluster between reconciles. Losing it costs calls, never correctness.
#[derive(Default)]
pub(super) struct Memory {
    /// The cluster that this belongs to. A cluster that is recreated under the same name is a different one.
    pub uid: Option<String>,
    pub clock: Clock,
    pub pool: site::Memory,
    /// The status that our last write left.
    pub last: Option<Value>,
    /// The end of the pause that another writer caused, in seconds since the epoch.
    pub contested_until: i64,
    /// Fields that did not survive a write, and when it is tried again.
    pub pruned: Option<(Vec<String>, i64)>,
    /// The metadata snapshots that a rollout requested.
    pub copies: rollout_io::Copies,
    /// Those that a change of the replication factor requested.
    pub factor_copies: rollout_io::Copies,
    /// The sync round of that change for which every member has accepted a tables repair.
    pub factor_repaired: Option<String>,
    /// When the ledger in Garage is read again.
    pub ledger_due: Option<Timestamp>,
    /// The newest layout version under which it was read.
    pub ledger_layout: Option<holdfast_crds::ids::LayoutVersion>,
    pub remote: super::remote_io::Memory,
    pub gateways: super::gateways_read::Memory,
    pub monitoring: super::monitoring_io::Memory,
    pub replace_disk: super::replace_disk_io::Memory,
    pub admission: Option<super::admission_io::Answers>,
}

impl Memory {
    /// Detects that another writer changed the operator's status fields while this process leads.
    pub fn notice_another_hand(&mut self, raw: &Value, now: Timestamp) {
        if status::was_changed_by_another(self.last.as_ref(), &raw["status"]) {
            tracing::warn!(
                "another writer changed status.redundancy.verification or status.nodeLocalService; pausing \
                 all actions"
            );
            self.contested_until = now.as_second() + CONTESTED;
        }
    }

    pub fn may_not_act(&self, now: Timestamp) -> bool {
        self.barred(now).is_some()
    }

    /// H13: why no action is allowed now. The proof must know, because it would count an unsent repair as lost, and three of
    /// those as a failed repair.
    pub fn barred(&self, now: Timestamp) -> Option<proof::Busy> {
        let what = if self.contested_until > now.as_second() {
            "another controller changed this status within the last 10 minutes (see the condition AnotherController)"
        } else if self.pruned.is_some() {
            "the installed CustomResourceDefinition prunes status fields of the proof"
        } else {
            return None;
        };
        Some(proof::Busy { what: what.to_owned(), moves_data: false })
    }

    /// Why an operation of the whole site takes no step now.
    pub fn paused(&self, view: &KubernetesView, plan: &SitePlan, now: Timestamp) -> Option<String> {
        (self.barred(now).map(|busy| busy.what))
            .or_else(|| view.clock.map(str::to_owned))
            .or_else(|| view.unread.clone())
            .or_else(|| {
                view.cluster
                    .spec
                    .is_suspended()
                    .then(|| "spec.maintenance.suspended is set; remove it".to_owned())
            })
            .or_else(|| plan.rolling.is_none().then(|| "this operator does not run the members".to_owned()))
    }

    /// Adds the conditions about the operator's own ability to act.
    pub fn add_to_status(&mut self, parts: &mut Parts, now: Timestamp) {
        let contested = self.contested_until > now.as_second();
        let contested = contested.then(|| {
            Condition::yes(
                AnotherControllerReason::StatusContested,
                "another controller changed status.redundancy.verification or status.nodeLocalService. The \
                 operator launches no repair and takes no action until that controller has left them \
                 unchanged for 10 minutes. Run only one controller for these fields; see 'Beside another \
                 operator' in the manual"
                    .to_owned(),
            )
        });
        parts.set_or_remove(ConditionType::AnotherController, contested);
        self.pruned.take_if(|(_, until)| *until <= now.as_second());
        let pruned = self.pruned.as_ref().map(|(fields, _)| {
            Condition::yes(
                StatusPrunedReason::FieldNotStored,
                format!(
                    "the API server does not store {}: the installed CustomResourceDefinition is older \
                     than this release. The operator launches no repair until you install the CRDs of this \
                     release",
                    fields.join(", ")
                ),
            )
        });
        if pruned.is_some() {
            parts.records.clear();
            parts.set(
                ConditionType::FullyReplicated,
                Condition::unknown(
                    FullyReplicatedReason::NotVerified,
                    "the API server does not store the status fields of the proof; install the CRDs of \
                     this release"
                        .to_owned(),
                ),
            );
            if parts.conditions.contains_key(ConditionType::DisruptionAllowed.as_str()) {
                parts.set(
                    ConditionType::DisruptionAllowed,
                    Condition::unknown(
                        DisruptionReason::NotObserved,
                        "the API server does not store the status fields that this condition needs; \
                         install the CRDs of this release"
                            .to_owned(),
                    ),
                );
            }
        }
        parts.set_or_remove(ConditionType::StatusPruned, pruned);
    }
}
