//! Derives the inputs of a removal from an observation.

use holdfast_crds::operations::factor::FactorChange;
use holdfast_crds::operations::operation::{Kind, Start, Stored};
use holdfast_crds::operations::removal::fit::{self, Disk};
use holdfast_crds::operations::removal::{self, MemberRemoval, Removal};
use holdfast_crds::reports::conditions::FullyReplicatedReason;
use holdfast_crds::reports::status::{NodeLocalService, Time};
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

use super::heir::Heir;
use super::{Check, Facts, Proof, member, receivers};
use crate::observe::{GarageView, Observation};
use crate::operations::conflicts;
use crate::operations::maintenance::Input;
use crate::operations::proof::{ProofDecision, Timings};

/// What the other operations decided in this reconciliation, so that no two of them begin together.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Context<'a> {
    /// The hold or the replacement.
    pub(crate) maintenance: Option<&'a NodeLocalService>,
    /// The waiting times.
    pub(crate) timings: &'a Timings,
}

pub(super) fn read<'a>(
    input: &Input<'a>,
    context: &Context<'a>,
    record: &MemberRemoval,
    current: &Removal,
    now: Time,
) -> Facts<'a> {
    let Observation { kubernetes, garage } = input.observation;
    let cluster = &kubernetes.cluster;
    let nodes: Vec<&GarageNode> =
        kubernetes.garage_nodes.iter().flat_map(|all| all.values()).map(AsRef::as_ref).collect();
    let (own, others): (Vec<&GarageNode>, Vec<&GarageNode>) =
        nodes.iter().partition(|node| node.name_any() == current.garage_node);
    let own = own.first().copied();
    // D1: members without a role leave one after the other, as those of a withdrawn change of the factor.
    let has_role = |node: &GarageNode| {
        let (core, id) = (garage.core.as_ref().ok(), member::identity(node));
        core.zip(id).is_none_or(|(core, id)| {
            core.layout.roles.contains_key(&id) || core.nodes.get(&id).is_some_and(|it| it.draining)
        })
    };
    let is_next = |node: &GarageNode| {
        own.is_some_and(|own| !has_role(own)) && !has_role(node) && removal::is_requested(cluster, node)
    };
    let others: Vec<&GarageNode> = others.into_iter().filter(|node| !is_next(node)).collect();
    let acknowledged = own.and_then(removal::acknowledged);
    let states = garage.core.iter().flat_map(|core| &core.nodes);
    let disks = states.filter_map(|(id, state)| {
        let partition = state.data_partition?;
        Some((*id, Disk::of(cluster, *id, partition.available, partition.total)))
    });
    let given_away = cluster.replaced_identities();
    let databases = input.proof.redundancy.iter().flat_map(|redundancy| &redundancy.databases);
    let busy = conflicts::conflicting_except_removal(kubernetes).map(|busy| busy.what);
    let busy = busy.or_else(|| kubernetes.cluster.factor_change_under_way().map(FactorChange::describe));
    let heir = current.member_name().and_then(|member| cluster.partner_of(&member));
    let (processes, unsynced) = receivers::read(kubernetes, input.memory);
    let replacement = cluster.disk_replacement().filter(|it| it.successor.is_some());
    Facts {
        now,
        timings: context.timings,
        garage,
        requested: own.is_some_and(|node| removal::is_requested(cluster, node)),
        acknowledged,
        allowed: allowed(input, current, &others),
        idle: idle(cluster, context, current, acknowledged.is_some() && acknowledged == current.node_id),
        free: busy.or(kubernetes.clock.map(str::to_owned)).map_or(Ok(()), Err),
        spares_a_dead_node: removal::needs_two_copies(cluster).map_or(Ok(()), Err),
        factor: fit::factor(cluster),
        min_zones: record.min_zones,
        disks: disks.collect(),
        machines: nodes
            .iter()
            .filter_map(|node| Some((node.node_id()?, node.last_node()?.to_owned())))
            .collect(),
        others: others
            .iter()
            .filter(|node| node.member().is_some())
            .filter_map(|node| member::identity(node))
            .filter(|id| !given_away.contains(id) && !cluster.has_removed(*id))
            .collect(),
        database: databases.clone().find(|it| Some(it.node_id) == current.node_id).cloned(),
        suspects: databases.filter(|it| it.suspected_loss.is_some()).map(|it| it.node_id).collect(),
        unsynced,
        processes,
        reads_content: replacement.is_some_and(|it| it.content && it.member.to_string() == current.member),
        content: cluster.content_proof(),
        proof: Proof::of(input.proof, garage),
        member: member::read(input, current, own, heir.is_some()),
        heir: heir.map(|name| Heir::read(input, &name)),
    }
}

impl Proof {
    pub(super) fn of(step: &ProofDecision, garage: &GarageView) -> Self {
        use FullyReplicatedReason as Reason;
        let others = &garage.other_sites.proofs_since;
        let reason = step.condition.as_ref().map(|condition| condition.reason);
        let verification = step.redundancy.as_ref().and_then(|redundancy| redundancy.verification.as_ref());
        let own = verification.and_then(|it| it.layout_version.zip(it.started_at));
        Self {
            verified: match (reason, others) {
                (Some(Reason::Verified), None) => own,
                (Some(Reason::Verified | Reason::VerifiedLocal), Some(Ok(since))) => {
                    own.map(|(version, started)| (version, since.map_or(started, |since| since.min(started))))
                }
                _ => None,
            },
            is_stuck: matches!(
                reason,
                Some(Reason::Stalled | Reason::Partial | Reason::MetadataMayBeLost | Reason::SiteRoleUnset)
            ) || reason == Some(Reason::VerifiedLocal) && others.is_none(),
        }
    }
}

fn allowed(input: &Input<'_>, current: &Removal, others: &[&GarageNode]) -> Check {
    let cluster = &input.observation.kubernetes.cluster;
    if current.node_id.is_some() {
        let has_role = |node: &&GarageNode| {
            node.member().is_some() && node.status.as_ref().is_some_and(|it| it.in_layout)
        };
        removal::check_federation(cluster, others.iter().any(has_role))?;
    }
    let rivals =
        others.iter().copied().filter(|node| current.node_id.is_some() && member::identity(node).is_some());
    if let Some(other) = removal::requests(cluster, rivals).first().and_then(|node| node.member()) {
        return Err(format!("the removal of {other} is requested too; withdraw all requests but one"));
    }
    if let Some(busy) = conflicts::unsupported_engine(cluster) {
        return Err(format!("the remaining nodes could not be proven, because {}", busy.what));
    }
    member::is_run_here(input, current)
}

/// A dead member never returns from a hold or a restart, so those do not keep its own removal waiting.
fn idle(cluster: &GarageCluster, context: &Context<'_>, current: &Removal, is_acknowledged: bool) -> Check {
    let mut stored = Stored::new(cluster, []);
    stored.maintenance = context.maintenance;
    Start::of_member(Kind::Removal, &current.member, is_acknowledged).may_begin(&stored.activities())
}
