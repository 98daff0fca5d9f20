//! A replacement that adds a successor first, and then removes the member. Its rules are in `docs/src/internals/rules/successor.md`.
//!
//! `status.groupMembers` says which two members share a place, and the record says which of them leaves.

use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::{Record, Step};
use crate::ids::MemberName;
use crate::names::LONGEST_STATEFUL_SET;
use crate::names::annotation::node::CYCLE;
use crate::names::label::AUTO_NODE_SLOT;
use crate::operations::remedies::Remedies;
use crate::operations::removal;
use crate::reports::conditions::CycleReason;
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;
use crate::storage::claims::{GroupMember, group_size};

/// The condition of a GarageNode that reports on its successor.
pub const CYCLING: &str = "Cycling";
/// The tag of a member that has given its partitions to its partner, and stays a gateway until it is stopped.
pub const HANDING_OVER: &str = "handing-over";
const SUFFIX: &str = "-cycle";

/// What began a replacement that has no request on the GarageCluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The annotation `cycle` of the member's GarageNode.
    Cycle,
    /// Two members shared a place, and the record of their replacement was lost.
    Recovery,
}

/// Whether a GarageNode is named as a successor is.
pub fn is_successor_name(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// Whether the operator would give this name to a member in this place.
pub fn is_named_for(slot: &str, name: &str) -> bool {
    name == slot || is_successor_name(name)
}

/// Whether another of these GarageNodes is in the same place. The status lacks that for a moment after the GarageCluster was created again.
pub fn has_partner<'n>(nodes: impl Iterator<Item = &'n GarageNode> + Clone, member: &MemberName) -> bool {
    let place = |node: &'n GarageNode| {
        node.labels().get(AUTO_NODE_SLOT).filter(|slot| is_named_for(slot, &node.name_any()))
    };
    let own =
        nodes.clone().find(|node| node.metadata.name.as_deref() == member.garage_node()).and_then(place);
    own.is_some() && nodes.filter(|node| place(node) == own).count() > 1
}

/// A2: the name of a member's successor. It is garage-operator's, unless that is too long or was used before.
pub fn name(cluster: &GarageCluster, nodes: &[&GarageNode], member: &MemberName) -> Option<MemberName> {
    let own = member.garage_node()?;
    let removed = || cluster.member_removal().into_iter().flat_map(|record| &record.removed);
    let is_free = |name: &String| {
        name.len() <= LONGEST_STATEFUL_SET
            && removed().all(|it| it.member != *name)
            && nodes.iter().all(|node| node.name_any() != *name)
    };
    let slot = entries(cluster).iter().find(|it| it.garage_node == own).map_or(own, |it| &it.slot);
    let hashed = (0..=removed().count() + nodes.len()).map(|attempt| {
        let hash = hex::encode(&Sha256::digest(format!("{own}/{attempt}"))[..2]);
        let stem: String = slot.chars().take(LONGEST_STATEFUL_SET - SUFFIX.len() - hash.len() - 1).collect();
        format!("{}-{hash}{SUFFIX}", stem.trim_end_matches(['-', '.']))
    });
    MemberName::on_claims(&std::iter::once(format!("{own}{SUFFIX}")).chain(hashed).find(is_free)?)
}

/// A1: checks that a member can get a successor. The error is a clause with the next step.
pub fn check(cluster: &GarageCluster, node: &GarageNode) -> Result<(), String> {
    let member = node.member().map_or_default(|it| it.to_string());
    let by_hand = "see 'Without the default group' in the manual";
    let is_generated =
        node.owner_references().iter().any(|it| Some(&it.uid) == cluster.metadata.uid.as_ref());
    if !is_generated || removal::ordinal(cluster, node).is_none_or(|at| at >= group_size(&cluster.spec)) {
        return Err(format!(
            "only a member of the default group gets a successor, and {member} is not one; {by_hand}"
        ));
    }
    if let Some(fact) = removal::federation(cluster) {
        return Err(format!(
            "{fact}, so the site is federated and cannot remove {member}; see 'What is not supported' in the manual"
        ));
    }
    if !Remedies::of(cluster).is_consistent() {
        return Err("only with consistencyMode consistent does Garage read from the old member until the new one has the metadata; set \
                    spec.replication.consistencyMode to that, and restart the members"
            .to_owned());
    }
    let has_own_address = node.spec.network.as_ref().is_some_and(|it| it.rpc_public_addr.is_some())
        || cluster.spec.public_endpoint.as_ref().is_some_and(|it| it["loadBalancer"]["perNode"] == true);
    if has_own_address {
        return Err(format!(
            "{member} has a public RPC address, which its successor could not share; {by_hand}"
        ));
    }
    Ok(())
}

/// Whether the annotation `cycle` asks for a successor, whether or not that counts.
pub fn has_cycle_annotation(node: &GarageNode) -> bool {
    node.annotation(CYCLE).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// A3: the annotation counts only if this operator has seen the GarageNode without it, and has not acted on it since.
pub fn is_cycle_requested(node: &GarageNode) -> bool {
    let accepting = [CycleReason::NotRequested.as_str(), CycleReason::Requested.as_str()];
    let mut conditions = node.status.iter().flat_map(|status| &status.conditions);
    has_cycle_annotation(node) && conditions.any(|it| it.type_ == CYCLING && accepting.contains(&&*it.reason))
}

fn entries(cluster: &GarageCluster) -> &[GroupMember] {
    cluster.status.as_ref().map_or(&[], |status| &status.group_members)
}

impl GarageCluster {
    /// The other member in the place of this one.
    pub fn partner_of(&self, member: &MemberName) -> Option<MemberName> {
        let (all, name) = (entries(self), member.garage_node()?);
        let own = all.iter().find(|it| it.garage_node == name)?;
        MemberName::on_claims(
            &all.iter().find(|it| it.slot == own.slot && it.garage_node != name)?.garage_node,
        )
    }

    /// A member that shares its place, and its successor.
    pub fn shared_place(&self) -> Option<(MemberName, MemberName)> {
        let mut members = entries(self).iter().filter_map(|it| MemberName::on_claims(&it.garage_node));
        members.find_map(|member| self.partner_of(&member).map(|successor| (member, successor)))
    }

    /// A5, A7: the member whose removal is a step of the replacement. In a cancellation, that is the successor.
    pub fn leaving_member(&self) -> Option<MemberName> {
        self.shared_place()?;
        let record = self.disk_replacement()?;
        let leaving = match record.step {
            Step::Cancel if !record.has_left(self) => record.successor?,
            Step::Move | Step::Retire | Step::Cancel => record.member,
            _ => return None,
        };
        self.partner_of(&leaving).map(|_| leaving)
    }
}

impl Record {
    /// Whether its member was removed for good.
    pub fn has_left(&self, cluster: &GarageCluster) -> bool {
        let mut removed = cluster.member_removal().into_iter().flat_map(|record| &record.removed);
        let member = self.member.to_string();
        self.successor.is_some()
            && removed.any(|it| it.member == member && (it.excluded || it.node_id == Some(self.identity)))
    }
}
