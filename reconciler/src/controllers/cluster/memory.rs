//! What the process remembers of a cluster between reconciliations.

use holdfast_crds::ids::LayoutVersion;
use holdfast_crds::reports::conditions::FederationReason;
use jiff::Timestamp;
use serde_json::Value;

use super::snapshots::Copies;
use crate::controller_runtime::clock::Clock;
use crate::decision::Plans;
use crate::decision::disk::DiskMemory;
use crate::decision::guards::Guards;
use crate::site;
use crate::status;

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
    pub guards: Guards,
    /// The metadata snapshots that a rollout requested.
    pub copies: Copies,
    /// Those that a change of the replication factor requested.
    pub factor_copies: Copies,
    /// The sync round of that change for which every member has accepted a tables repair.
    pub factor_repaired: Option<String>,
    /// When the ledger in Garage is read again.
    pub ledger_due: Option<Timestamp>,
    /// The newest layout version under which it was read.
    pub ledger_layout: Option<LayoutVersion>,

    pub remote: super::remote_io::Memory,
    pub gateways: super::gateways_read::Memory,
    pub monitoring: super::monitoring_io::Memory,
    /// The last write for the off-site copy that the API server has refused.
    pub off_site_refusal: Option<String>,
    pub replace_disk: DiskMemory,
    pub cleared: super::files_io::Cleared,
    pub admission: Option<super::admission_io::Answers>,
}

impl Memory {
    /// Detects that another writer changed the operator's status fields while this process leads.
    pub(crate) fn notice_another_hand(&mut self, raw: &Value, now: Timestamp) {
        if status::was_changed_by_another(self.last.as_ref(), &raw["status"]) {
            tracing::warn!(
                "another writer changed status.redundancy.verification or status.nodeLocalService; pausing \
                 all actions"
            );
            self.guards.contested_until = now.as_second() + CONTESTED;
        }
    }

    pub(crate) fn may_not_act(&self, now: Timestamp) -> bool {
        self.guards.barred(now).is_some()
    }

    /// Takes over what a decision leaves for the next one.
    pub(crate) fn keep(&mut self, plans: &Plans, now: Timestamp) {
        let site = &plans.site;
        if let Some(federation) = &plans.federation {
            use FederationReason::{Coordinated, NoWriter, NotCoordinated};
            self.remote.is_calm = federation.dials.is_empty()
                && matches!(federation.ready.reason, NotCoordinated | NoWriter | Coordinated);
        }
        self.gateways.keep(plans.gateways.as_ref());
        self.pool.seen.clone_from(&site.seen);
        self.pool.requests.clone_from(&site.requests);
        if let Some(rolling) = site.rolling.as_ref().filter(|it| it.members.is_some()) {
            self.copies.retain(&rolling.upgrade.pending);
        }
        // The status write tries the records again.
        if self.guards.still_pruned(now).is_none() {
            self.guards.pruned = None;
        }
    }
}
