//! Raising the replication factor: the request, and its record in `status.factorChange`.

pub mod fit;
#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::names::annotation::cluster::RAISE_FACTOR;
use crate::operations::requests::InvalidRequest;
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;
use crate::text::units::count;

/// The highest factor that the spec accepts.
const HIGHEST: u8 = 7;

/// The value of `raise-replication-factor`, such as `1-to-3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FactorRequest {
    /// The factor that the members run with.
    pub from: u8,
    /// The higher factor.
    pub to: u8,
}

impl FromStr for FactorRequest {
    type Err = InvalidRequest;

    fn from_str(value: &str) -> Result<Self, Self::Err> {
        let factor = |text: &str| text.parse().ok().filter(|factor| (1..=HIGHEST).contains(factor));
        let text = value.trim().to_ascii_lowercase();
        match text.split_once("-to-").and_then(|(from, to)| factor(from).zip(factor(to))) {
            Some((from, to)) if from < to => Ok(Self { from, to }),
            Some((from, to)) => Err(InvalidRequest::NotHigher { from, to }),
            None => Err(InvalidRequest::NotTwoFactors { value: value.to_owned() }),
        }
    }
}

impl fmt::Display for FactorRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-to-{}", self.from, self.to)
    }
}

/// The current or last change of the replication factor.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FactorChange {
    /// The old factor.
    #[schemars(with = "i32", range(min = 1, max = 7))]
    pub from: u8,
    /// The new factor.
    #[schemars(with = "i32", range(min = 1, max = 7))]
    pub to: u8,
    /// The current phase.
    pub phase: FactorPhase,
    /// When this phase started.
    pub phase_started_at: Time,
    /// When progress was last observed.
    pub progress_at: Time,
    /// When the members were told to stop serving clients.
    pub closed_at: Option<Time>,
    /// When they served clients again.
    pub opened_at: Option<Time>,
    /// What the operator needs to resume.
    #[serde(default)]
    #[schemars(schema_with = "crate::resources::schema::object")]
    pub evidence: FactorEvidence,
}

/// `factorChange.phase`, in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum FactorPhase {
    /// A precondition does not hold.
    Waiting,
    /// The site is proven with the old factor.
    Proving,
    /// Each member takes a metadata snapshot.
    Snapshotting,
    /// All members restart with the new factor, without their layout and closed to clients.
    Restarting,
    /// The new layout is being applied.
    Applying,
    /// The members copy their metadata.
    Syncing,
    /// Blocks move to members on which clients can find them.
    Copying,
    /// All members restart and serve clients.
    Opening,
    /// The site is proven with the new factor.
    Verifying,
    /// Every object has its new copies.
    Completed,
    /// The members restart with the old factor and their old layout.
    RollingBack,
    /// The request was withdrawn, and the site has its old factor.
    RolledBack,
}

impl FactorPhase {
    /// Whether the change has not ended.
    pub const fn is_open(self) -> bool {
        !matches!(self, Self::Completed | Self::RolledBack)
    }

    /// Whether other operations wait.
    pub const fn is_exclusive(self) -> bool {
        self.is_open() && !matches!(self, Self::Waiting)
    }

    /// Whether withdrawing the request returns the site to the old factor.
    pub const fn is_reversible(self) -> bool {
        matches!(self, Self::Waiting | Self::Proving | Self::Snapshotting | Self::Restarting)
    }

    /// Whether the members do not listen for clients.
    pub const fn is_closed(self) -> bool {
        matches!(self, Self::Restarting | Self::Applying | Self::Syncing | Self::Copying)
    }
}

impl fmt::Display for FactorPhase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// `factorChange.evidence`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct FactorEvidence {
    /// The members of the new layout.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<FactorMember>,
    /// The version of the old layout.
    pub old_layout_version: Option<u64>,
    /// The zone redundancy of the old layout, unless it was the maximum.
    pub min_zones: Option<u32>,
    /// How many members had each acknowledged write under the old factor.
    pub old_copies: Option<u8>,
    /// The node that was asked to apply the new layout.
    pub applied_on: Option<NodeId>,
    /// The evidence of the metadata sync.
    pub sync: Option<SyncRound>,
    /// The GarageCluster was created with the request, on disks that exist. The change may be at any step, or long finished.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_recovered: bool,
    /// The site had the new factor, with all its copies, before this GarageCluster was created.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_completed: bool,
}

/// A member and its role in the new layout.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FactorMember {
    /// Its name.
    pub member: String,
    /// Its identity.
    pub node_id: NodeId,
    /// The zone of its role.
    pub zone: String,
    /// The capacity of its role, in bytes.
    pub capacity: u64,
    /// The tags of its role.
    pub tags: Vec<String>,
    /// It has no role in the old layout.
    pub is_new: bool,
    /// When its metadata snapshot completed.
    pub snapshot_at: Option<Time>,
    /// The size of its tables under the old layout.
    pub rows: Option<Rows>,
    /// Identifies its process when the new layout was applied.
    pub run: Option<String>,
}

/// The rows of two tables, including those of recent deletions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rows {
    /// Objects.
    pub objects: u64,
    /// References to blocks.
    pub block_refs: u64,
}

impl fmt::Display for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} and {}", count(self.objects, "object"), count(self.block_refs, "block reference"))
    }
}

/// A period in which no member has restarted and no table sync has failed.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SyncRound {
    /// A digest of the layout version, the processes and their error counters.
    pub baseline: String,
    /// An earlier period ended, so the sync that the new layout started may have missed a member.
    pub is_repeated: bool,
    /// When every member had accepted a tables repair.
    pub repaired_at: Option<Time>,
    /// Since when no member has been syncing.
    pub idle_since: Option<Time>,
    /// A digest of the table sizes and queues, which shows progress.
    pub sizes: String,
}

impl FactorChange {
    /// The request that this record answers.
    pub const fn request(&self) -> FactorRequest {
        FactorRequest { from: self.from, to: self.to }
    }

    /// What is happening, for the messages of the operations that wait for it.
    pub fn describe(&self) -> String {
        let Self { from, to, .. } = self;
        if self.phase == FactorPhase::RollingBack {
            format!("the replication factor is being rolled back to {from}")
        } else {
            format!("the replication factor is being raised from {from} to {to}")
        }
    }

    /// Since when the change needs a proof.
    pub fn needed_proof(&self) -> Option<Time> {
        match self.phase {
            FactorPhase::Proving | FactorPhase::Copying => Some(self.phase_started_at),
            FactorPhase::Verifying => self.opened_at,
            _ => None,
        }
    }

    /// Whether the next step depends on the ledger in Garage, whatever the proof says.
    pub const fn needs_ledger(&self) -> bool {
        match self.phase {
            FactorPhase::Restarting => self.evidence.is_recovered,
            FactorPhase::Verifying | FactorPhase::Completed => {
                self.opened_at.is_none() && !self.evidence.was_completed
            }
            _ => false,
        }
    }

    /// X9: why this member may not be held or replaced now, with the next step; `None` if it may. Once the change cannot be
    /// withdrawn, a dead member would otherwise block it for good.
    pub(crate) fn bars(&self, member: &str, is_replacement: bool) -> Option<String> {
        let what = self.describe();
        let has_only_copy = || {
            self.evidence.old_copies == Some(1)
                && !self.evidence.members.iter().any(|it| it.member == member && it.is_new)
        };
        match self.phase {
            phase if phase.is_reversible() => {
                Some(format!("{what}; wait until ReplicationFactorRaised is True, or withdraw that request"))
            }
            FactorPhase::Applying => Some(format!("{what}; wait until status.factorChange.phase is Syncing")),
            FactorPhase::Syncing if is_replacement && has_only_copy() => Some(format!(
                "{what}, and this member still has the only copy of some metadata; bring it back"
            )),
            _ => None,
        }
    }
}

impl GarageCluster {
    /// The request to raise the replication factor.
    pub fn factor_request(&self) -> Option<Result<FactorRequest, InvalidRequest>> {
        self.annotation(RAISE_FACTOR).map(str::parse)
    }

    /// The current or last change of the replication factor.
    pub fn factor_change(&self) -> Option<&FactorChange> {
        self.status.as_ref()?.factor_change.as_ref()
    }

    /// The change of the replication factor, if other operations wait for it.
    pub fn factor_change_under_way(&self) -> Option<&FactorChange> {
        self.factor_change().filter(|change| change.phase.is_exclusive())
    }
}
