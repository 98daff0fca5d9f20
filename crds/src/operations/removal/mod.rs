//! The removal of a storage member: what requests one, `status.memberRemoval`, and whether the remaining nodes suffice.
//! The rules are in `docs/src/internals/rules/removal.md`.

pub mod fit;
mod request;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use request::is_handing_over;
pub use request::{
    Request, acknowledged, check_federation, federation, is_ours, is_requested, needs_two_copies, ordinal,
    requests, written,
};

use crate::ids::{LayoutVersion, MemberName, NodeId};
use crate::reports::status::Time;
use crate::resources::v1beta2::GarageCluster;

/// The most removed members that the status keeps.
pub const MAX_REMOVED: usize = 256;

/// The removal of storage members.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRemoval {
    /// Whether this operator removes members on request.
    pub accepts_requests: bool,
    /// Requests from before it did. They have no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored_requests: Vec<Request>,
    /// The number of zones that the spec or the layout requires.
    pub min_zones: Option<i32>,
    /// The current or last removal.
    pub current: Option<Removal>,
    /// Members that were removed, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<RemovedMember>,
}

/// The removal of one member.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Removal {
    /// The name of the member.
    pub member: String,
    /// The name of its GarageNode.
    pub garage_node: String,
    /// Its identity. Unset if it never recorded one.
    pub node_id: Option<NodeId>,
    /// The UID of the Pod that served clients when the removal began.
    pub pod_uid: Option<String>,
    /// The current phase.
    pub phase: RemovalPhase,
    /// When this phase started.
    pub since: Time,
    /// The layout version without its role.
    pub layout_version: Option<LayoutVersion>,
    /// When the operator last asked Garage to skip the dead identity.
    pub skipped_at: Option<Time>,
    /// Since when the member's tables have been empty.
    pub emptied_at: Option<Time>,
    /// Only a proof that started at or after this time counts.
    pub proof_after: Option<Time>,
    /// The rows or blocks that it has yet to hand over.
    pub remaining: Option<i64>,
    /// When `remaining` was last recorded.
    pub last_progress_at: Option<Time>,
    /// The process of each other member that receives its data without fsync, by node ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub unsynced_receivers: BTreeMap<NodeId, String>,
    /// When one of those was last found to have restarted, or to have run unobserved.
    pub unclean_stop_at: Option<Time>,
    /// The request asks for a proof of content.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reads_content: bool,
}

/// The phases of a removal, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum RemovalPhase {
    /// Nothing has been changed.
    Waiting,
    /// The member's role is being removed from the layout.
    Applying,
    /// The old layout version is still active.
    Settling,
    /// The member hands over its metadata and blocks.
    Moving,
    /// The remaining nodes are being proven.
    Verifying,
    /// The member is being stopped.
    Stopping,
    /// Its records are being removed. The request can no longer be withdrawn.
    Cleaning,
    /// The member is gone.
    Removed,
    /// The request was withdrawn, and the member has yet to get its role back.
    Withdrawn,
}

/// A member that was removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RemovedMember {
    /// The name of the member.
    pub member: String,
    /// The identity that it had.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<NodeId>,
    /// When it was stopped.
    pub stopped_at: Time,
    /// The spec still describes this member, and the operator does not start it.
    pub excluded: bool,
}

impl RemovalPhase {
    /// Whether no other operation may begin. `Cleaning` does not count: it waits for a proof, which a failed member would
    /// prevent until it is replaced.
    pub(crate) const fn is_exclusive(self) -> bool {
        matches!(self, Self::Applying | Self::Settling | Self::Moving | Self::Verifying | Self::Stopping)
    }

    /// Whether data is changing places, so that a proof must wait.
    pub const fn moves_data(self) -> bool {
        matches!(self, Self::Applying | Self::Settling | Self::Moving)
    }

    /// Whether the removal has begun and not ended.
    pub const fn is_under_way(self) -> bool {
        self.is_exclusive() || matches!(self, Self::Cleaning)
    }
}

fn name_of(member: &str) -> Option<MemberName> {
    match member.split_once('/') {
        Some((pool, node)) => MemberName::of_record(None, pool, node),
        None => MemberName::on_claims(member),
    }
}

impl Removal {
    /// The earliest start of the proof that it needs now.
    pub fn needed_proof(&self) -> Option<Time> {
        self.proof_after.filter(|_| self.phase.is_under_way())
    }

    /// D17: the earliest start of the proof of content that it needs. One that was requested begins after the handover.
    pub fn needed_content(&self) -> Option<Time> {
        let requested = self.proof_after.filter(|_| self.reads_content);
        requested.max(self.unclean_stop_at).filter(|_| self.phase.is_under_way())
    }

    /// The member; `None` if the record names none.
    pub fn member_name(&self) -> Option<MemberName> {
        name_of(&self.member)
    }
}

impl RemovedMember {
    /// The member; `None` if the record names none.
    pub fn member_name(&self) -> Option<MemberName> {
        name_of(&self.member)
    }
}

impl GarageCluster {
    /// `status.memberRemoval`.
    pub fn member_removal(&self) -> Option<&MemberRemoval> {
        self.status.as_ref()?.member_removal.as_ref()
    }

    /// The current or last removal.
    pub fn removal(&self) -> Option<&Removal> {
        self.member_removal()?.current.as_ref()
    }

    /// The removal that this operator is carrying out.
    pub fn removal_under_way(&self) -> Option<&Removal> {
        let record = self.member_removal().filter(|record| record.accepts_requests)?;
        record.current.as_ref().filter(|removal| removal.phase.is_under_way())
    }

    /// The removal that keeps every other operation waiting.
    pub fn exclusive_removal(&self) -> Option<&Removal> {
        self.removal_under_way().filter(|removal| removal.phase.is_exclusive())
    }

    /// The members that the operator must not run although the spec may describe them.
    pub fn excluded_members(&self) -> Vec<MemberName> {
        let is_stopped = |it: &&Removal| matches!(it.phase, RemovalPhase::Stopping | RemovalPhase::Cleaning);
        let stopped = self.removal().filter(is_stopped).and_then(Removal::member_name);
        let removed = self.member_removal().into_iter().flat_map(|record| &record.removed);
        removed.filter(|it| it.excluded).filter_map(RemovedMember::member_name).chain(stopped).collect()
    }

    /// Whether this identity belongs to a member that was removed.
    pub fn has_removed(&self, id: NodeId) -> bool {
        self.member_removal().is_some_and(|record| record.removed.iter().any(|it| it.node_id == Some(id)))
    }
}
