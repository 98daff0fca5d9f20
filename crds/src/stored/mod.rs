//! The migration: recognizes what earlier releases have stored, so that an upgrade changes no layout and restarts no Garage.
//!
//! [`Inherited::read`] runs whenever the status of a GarageCluster is parsed. All other code asks for its typed results. It changes
//! nothing that is stored, so a rollback finds what it left. A record whose old form only lacks an optional field needs no entry here.
//!
//! Some releases said only in a message that they ignored something. These phrases are therefore a stored format: never edit one.
//! `crds/tests/fixtures/releases` has objects of each release.

mod buckets;
mod objects;

use crate::ids::NodeId;
use crate::operations::requests::ReplaceRequest;
use crate::operations::rollout::MemberRollout;
use crate::reports::conditions::{ConditionType, RolloutReason};
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::{GarageCluster, GarageClusterStatus, SiteRole};

pub use buckets::{evidence, loss_code};
pub use objects::{HELPER_POD_SUFFIX, Workloads, listed_credential_sources};

/// How `UnsupportedFields` begins while ignored addresses stay without effect. Since `012dba91`, the next reconcile reads it back.
pub const DORMANT: &str =
    "an earlier release ignored publicEndpoint, network.rpcPublicAddr and external GarageNodes";
/// How each release, including this one, says that a site waits for its admin token.
pub const TOKEN_REQUIRED: &str = "spec.admin.adminTokenSecretRef is required";
/// How a helper Pod's message begins if it has refused the disks. Up to `2be934a8`, its exit code did not tell that from a failure.
pub const REFUSAL: &str = "Nothing was changed. ";

/// The reason for a refusal, if this message of a helper Pod has one. The Pod can run the image of an earlier release.
pub fn refusal(message: &str) -> Option<&str> {
    message.split_once(REFUSAL).map(|(_, why)| why)
}

/// In `UnsupportedFields`, since `252dbfb`.
const TOKEN_MISSING: &str = "spec.admin.adminTokenSecretRef is missing";
/// In `UnsupportedFields`. All but the first are from `252dbfb` and `83591cee`.
const IGNORED_ADDRESSES: [&str; 4] = [
    DORMANT,
    "members do not advertise this address",
    "creates no RPC Service",
    "does not connect this node or assign its role",
];
/// In `UnsupportedFields` of `252dbfb` and `83591cee`.
const IGNORED_GATEWAYS: &str = "does not create, update or reconnect";
/// In `NodeLocalPoolsReady`, up to `83591cee`.
const IGNORED_GATEWAY_TIER: &str = "the gateway tier (spec.gateway)";
/// How `DiskReplaced` of `012dba91` begins for a site that needs a successor.
const NO_SUCCESSORS: &str = "refused by V9";
/// In `DiskReplaced` of `2be934a8`, for a successor with the option `content`.
const NO_CONTENT: &str = "--content does not apply: ";

/// What a status says about work that an earlier release left undone, and that an upgrade must not begin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inherited {
    gateways: Dormant,
    addresses: Dormant,
    admin_token: Dormant,
    /// The site has a layout, and was last run by a release that knew only pools and had no `UnsupportedFields`.
    is_before_claims: bool,
    refused_disk_request: bool,
    refused_rollout: Option<RefusedRollout>,
    /// Up to `83591cee`, `replacedIdentities` lacked an identity that was replaced on its own Node, and only the last one was kept.
    last_replaced_identity: Option<NodeId>,
}

/// For which specs something has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Dormant {
    /// Those with one of these generations.
    During(Vec<Option<i64>>),
    /// The release did not say which spec it ignored.
    Always,
}

/// Which change a release has refused to roll out, although this one would.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RefusedRollout {
    /// `85d7f61`, which wrote no `runningConfig`, refused a configuration in a Secret.
    Any,
    /// `252dbfb`, which wrote no `groupMembers`, refused every change beside an `existingClaim`.
    BesideExistingClaims,
}

impl Default for Dormant {
    fn default() -> Self {
        Self::During(Vec::new())
    }
}

impl Dormant {
    /// The generations of the conditions that have one of these phrases. A phrase without a type counts in any condition.
    fn reported(status: &GarageClusterStatus, phrases: &[(Option<ConditionType>, &str)]) -> Self {
        let matching = status.conditions.iter().filter(|condition| {
            phrases.iter().any(|(kind, phrase)| {
                kind.is_none_or(|kind| condition.type_ == kind.as_str()) && condition.message.contains(phrase)
            })
        });
        Self::During(matching.map(|condition| condition.observed_generation).collect())
    }

    fn includes(&self, generation: Option<i64>) -> bool {
        match self {
            Self::During(generations) => generations.contains(&generation),
            Self::Always => true,
        }
    }
}

impl Inherited {
    /// Recognizes the marks of each release in a status that was just parsed.
    pub(crate) fn read(status: &GarageClusterStatus) -> Self {
        let (unsupported, pools) =
            (Some(ConditionType::UnsupportedFields), Some(ConditionType::NodeLocalPoolsReady));
        let is_before_claims = status.runs_claim_members.is_none() && status.layout_version > Some(0);
        let gateways = match &status.gateways {
            Some(record) => Dormant::During(record.dormant_generation.into_iter().map(Some).collect()),
            // `85d7f61` did not name hand-written gateways. Another operator writes no `memberRollout`.
            None if is_before_claims && status.member_rollout.is_some() => Dormant::Always,
            None => {
                Dormant::reported(status, &[(unsupported, IGNORED_GATEWAYS), (pools, IGNORED_GATEWAY_TIER)])
            }
        };
        let condition = |kind: ConditionType| status.condition(kind.as_str());
        let refused_rollout = match condition(ConditionType::StorageRolloutReady) {
            Some(it) if it.reason != RolloutReason::Refused.as_str() => None,
            Some(_) if status.running_config.is_none() => Some(RefusedRollout::Any),
            Some(_) if status.group_members.is_empty() => Some(RefusedRollout::BesideExistingClaims),
            _ => None,
        };
        let completed = status.spent_requests.as_ref().and_then(|spent| spent.completed_replacement.as_ref());
        Self {
            gateways,
            addresses: Dormant::reported(status, &IGNORED_ADDRESSES.map(|phrase| (unsupported, phrase))),
            admin_token: Dormant::reported(status, &[(None, TOKEN_REQUIRED), (None, TOKEN_MISSING)]),
            is_before_claims,
            refused_disk_request: condition(ConditionType::DiskReplaced)
                .is_some_and(|it| it.message.starts_with(NO_SUCCESSORS) || it.message.contains(NO_CONTENT)),
            refused_rollout,
            last_replaced_identity: completed
                .and_then(|request| request.parse::<ReplaceRequest>().ok())
                .map(|request| request.old_node_id),
        }
    }

    /// N174: the generations from `edited` to `current` have the same spec, so what was dormant in one of them still is.
    pub fn keep_dormant(&mut self, edited: i64, current: i64) {
        for dormant in [&mut self.gateways, &mut self.addresses, &mut self.admin_token] {
            if let Dormant::During(generations) = dormant {
                generations.iter_mut().flatten().filter(|it| **it >= edited).for_each(|it| *it = current);
            }
        }
    }

    /// N167: whether a release has left the spec of this generation waiting for an admin token.
    pub(crate) fn awaits_admin_token(&self, generation: Option<i64>) -> bool {
        self.admin_token.includes(generation)
    }

    /// A replaced identity that `status.spentRequests.replacedIdentities` may lack.
    pub(crate) const fn last_replaced_identity(&self) -> Option<NodeId> {
        self.last_replaced_identity
    }
}

impl GarageCluster {
    fn has_inherited(&self, fact: impl FnOnce(&Inherited) -> bool) -> bool {
        self.status.as_ref().is_some_and(|status| fact(&status.inherited))
    }

    /// E12: whether the spec is still one whose gateways an earlier release has ignored. Starting them would change the layout.
    pub fn has_dormant_gateways(&self) -> bool {
        self.has_inherited(|it| it.gateways.includes(self.metadata.generation))
    }

    /// [`Self::is_federation_dormant`] for the addresses, which do not depend on a GarageNode.
    pub fn has_dormant_federation_fields(&self) -> bool {
        self.has_inherited(|it| it.addresses.includes(self.metadata.generation))
    }

    /// F20: whether the spec is still the one for which an earlier release ignored an address, or an external one of these
    /// GarageNodes. Applying them could change the layout.
    pub fn is_federation_dormant<'n>(&self, nodes: impl IntoIterator<Item = &'n GarageNode>) -> bool {
        self.has_dormant_federation_fields()
            || self.has_inherited(|it| it.is_before_claims)
                && !self.spec.node_local_pools().is_empty()
                && self.spec.site_role() == Some(SiteRole::Writer)
                && nodes.into_iter().any(GarageNode::is_external_storage)
    }

    /// A1: whether an earlier release has refused the request to replace disks, because it lacked successors or their option `content`. It then counts as spent.
    pub fn has_outdated_refusal(&self) -> bool {
        self.has_inherited(|it| it.refused_disk_request)
            && self.disk_replacement().is_none_or(|record| record.is_over(self))
            && !self.rebuild().allows_changes()
    }

    /// `status.memberRollout`, in which a change that an earlier release refused to roll out counts as settled.
    /// `has_existing_claims`: a member of the default group has an `existingClaim`.
    pub fn rollout_after_upgrade(&self, has_existing_claims: bool) -> Option<MemberRollout> {
        let status = self.status.as_ref()?;
        let mut record = status.member_rollout.clone()?;
        if status.inherited.refused_rollout.is_some_and(|it| it == RefusedRollout::Any || has_existing_claims)
        {
            record.settled_generation = record.observed_generation;
        }
        Some(record)
    }
}
