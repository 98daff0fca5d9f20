//! The rolling rebuild of a site's members: its request, and its record `status.memberRebuild`.

pub mod check;
pub mod grow;
#[cfg(test)]
mod tests;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
use crate::names::annotation::cluster::{REBUILD, REBUILD_PAUSED};
use crate::operations::replace_disk::Step;
use crate::operations::requests::RequestToken;
use crate::reports::status::{SpentRequests, Time};
use crate::resources::node::GarageNode;
use crate::resources::spec::DatabaseEngine;
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::{self, Claim, Volumes};

/// The current or last rolling rebuild.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRebuild {
    /// The token of its request. Unset if it was withdrawn.
    pub request_token: Option<String>,
    /// The database engine that the members get.
    pub engine: String,
    /// The generation that it rolls out.
    pub generation: i64,
    /// The engine, the storage classes and the sizes that it leads to. Unset if an earlier release began it, whose plugin took the steps.
    pub target: Option<String>,
    /// When it last made progress. Unset unless it is running.
    pub progress_at: Option<Time>,
    /// When it completed.
    pub completed_at: Option<Time>,
    /// It began on a site with a full disk, and copies each member's volumes to larger ones.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// The identities that it replaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_node_ids: Vec<NodeId>,
    /// Those of them that also get new data claims.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old_data_node_ids: Vec<NodeId>,
    /// The members that are still to be rebuilt.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub remaining: Vec<String>,
    /// The member that is being rebuilt.
    pub current: Option<String>,
    /// The turn that may begin now.
    pub next: Option<Turn>,
}

/// The turn of one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Turn {
    /// The member.
    pub member: String,
    /// Its identity.
    pub node_id: NodeId,
    /// Whether its data claims are replaced too.
    pub replaces_data: bool,
    /// Whether its metadata claim stays. Only a rebuild that copies has such turns.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_metadata: bool,
}

/// What the rules need to know about the rebuild of a site. Admission and the reconciler derive it alike.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is one fact")]
pub struct State {
    /// The annotation has a token that is not spent.
    pub is_requested: bool,
    /// The annotation `rebuild-paused` is set.
    pub is_paused: bool,
    /// A member is in the middle of its turn.
    pub has_turn: bool,
    /// Some members have yet to be rebuilt.
    pub is_partial: bool,
}

impl State {
    /// Whether it keeps other operations waiting.
    pub const fn is_under_way(self) -> bool {
        self.is_requested && !self.is_paused || self.has_turn
    }

    /// U2: whether the spec may ask for an engine, a storage class or a size that a member gets only by being rebuilt.
    pub const fn allows_changes(self) -> bool {
        self.is_requested || self.is_partial || self.has_turn
    }
}

/// The token in the value of the annotation `rebuild`, without the white space around it.
pub fn token(value: Option<&str>) -> Option<&str> {
    value.map(str::trim).filter(|token| matches!(RequestToken::parse(token), Ok(Some(_))))
}

/// U1: the token, unless it is spent. `completed` is that of the record, which is complete one reconcile before its token is spent.
pub(crate) fn open_token<'v>(
    value: Option<&'v str>,
    spent: &SpentRequests,
    completed: Option<&str>,
) -> Option<&'v str> {
    token(value).filter(|token| !spent.is_spent_rebuild(token) && completed != Some(token))
}

/// Whether this value of `rebuild-paused` pauses. A malformed one does, because whoever set it wanted the rebuild to stop.
pub(crate) fn pauses(value: Option<&str>) -> bool {
    value.is_some_and(|value| !matches!(value.trim(), "" | "false"))
}

impl MemberRebuild {
    /// Its token, once it is complete.
    pub fn completed_token(&self) -> Option<&str> {
        self.completed_at.and(self.request_token.as_deref())
    }
}

impl GarageCluster {
    /// `status.memberRebuild`.
    pub fn member_rebuild(&self) -> Option<&MemberRebuild> {
        self.status.as_ref()?.member_rebuild.as_ref()
    }

    /// The token of the rebuild that is requested and not complete. A site whose members have never run has none.
    pub fn rebuild_token(&self) -> Option<&str> {
        let status = self.status.as_ref().filter(|status| status.running_config.is_some())?;
        let completed = status.member_rebuild.as_ref().and_then(MemberRebuild::completed_token);
        let none = SpentRequests::default();
        open_token(self.annotation(REBUILD), status.spent_requests.as_ref().unwrap_or(&none), completed)
    }

    /// U11: whether the requested rebuild, or the turn that is left of one, copies volumes.
    pub fn copies_volumes(&self) -> bool {
        let token = self.rebuild_token();
        match self.member_rebuild() {
            Some(record)
                if record.current.is_some()
                    || token.is_some() && record.request_token.as_deref() == token =>
            {
                record.copies
            }
            _ => token.is_some() && self.new_rebuild_copies(),
        }
    }

    /// U11: the same for a request with a new token. It copies if a disk is full, unless it continues a turn that does not.
    pub fn new_rebuild_copies(&self) -> bool {
        self.member_rebuild()
            .filter(|it| it.current.is_some())
            .map_or(!self.full_disks().is_empty(), |it| it.copies)
    }

    /// U11: whether the claims and the capacities wait for a copy. After a cancellation they may grow in place.
    pub fn awaits_copy(&self) -> bool {
        self.copies_volumes() && !self.has_cancelled_turn()
    }

    /// The state of its rolling rebuild.
    pub fn rebuild(&self) -> State {
        let record = self.member_rebuild();
        State {
            is_requested: self.rebuild_token().is_some(),
            is_paused: pauses(self.annotation(REBUILD_PAUSED)),
            has_turn: record.is_some_and(|record| record.current.is_some()),
            is_partial: record.is_some_and(|record| !record.remaining.is_empty()),
        }
    }

    /// Whether a turn of the requested rebuild was cancelled, so that no other begins until the rebuild is resumed.
    pub fn has_cancelled_turn(&self) -> bool {
        self.disk_replacement().is_some_and(|turn| {
            turn.is_rebuild && turn.step == Step::Cancelled && turn.request.as_deref() == self.rebuild_token()
        })
    }

    /// `spec.database.engine`, or its default.
    pub fn engine(&self) -> DatabaseEngine {
        self.spec.database.as_ref().and_then(|database| database.engine).unwrap_or_default()
    }

    /// The engine of a member that does not run that of the spec.
    pub fn other_engine(&self) -> Option<&str> {
        let running = self.status.as_ref()?.running_config.as_ref()?.database_engine.as_str();
        (running != self.engine().as_str()).then_some(running)
    }

    /// The engine that the storage node with this identity last reported.
    pub fn reported_engine(&self, id: NodeId) -> Option<&str> {
        let records = &self.status.as_ref()?.redundancy.as_ref()?.databases;
        let record = records.iter().find(|record| record.node_id == id)?;
        record.suspected_loss.as_ref().map(|loss| &loss.seen).or(record.intact.as_ref())?.engine.as_deref()
    }

    /// The volumes of each member of the default group, if the site has one.
    pub fn group_volumes(&self) -> Option<Volumes> {
        Volumes::of_group(self.spec.storage.as_ref().filter(|_| claims::group_size(&self.spec) > 0)?).ok()
    }
}

/// The volumes that a member on claims gets in its turn. `group` are those of the default group, which a generated GarageNode follows
/// only after a reconcile.
pub fn wanted_volumes(
    cluster: &GarageCluster,
    node: &GarageNode,
    group: Option<&Volumes>,
) -> Option<Volumes> {
    let own = Volumes::of_node(Some(node.spec.storage.as_ref()?)).ok()?;
    let mut owners = node.metadata.owner_references.iter().flatten();
    let is_generated = owners.any(|owner| Some(&owner.uid) == cluster.metadata.uid.as_ref());
    Some(match group.filter(|_| is_generated) {
        Some(group) => own.as_rebuilt(group),
        None => own,
    })
}

impl claims::Volume {
    /// Its name, size and class, if the operator creates its claim.
    pub fn describe(&self) -> Option<String> {
        let claim = self.managed()?;
        let class = claim.storage_class_name.as_deref().unwrap_or("the default class");
        Some(format!("{} {} on {class}", self.name, claim.size))
    }
}

impl Volumes {
    /// These volumes with the storage classes and the sizes of `next`. Any difference that is left is one that no rebuild resolves.
    #[must_use]
    pub fn as_rebuilt(mut self, next: &Self) -> Self {
        for volume in std::iter::once(&mut self.metadata).chain(&mut self.data) {
            let wanted = next.all().find(|it| it.name == volume.name).and_then(claims::Volume::managed);
            if let (Claim::Managed(spec), Some(wanted)) = (&mut volume.claim, wanted) {
                spec.storage_class_name.clone_from(&wanted.storage_class_name);
                spec.size = wanted.size.clone();
            }
        }
        self
    }
}
