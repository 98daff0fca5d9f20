//! Derives the inputs of a rolling rebuild from an observation.

use std::collections::BTreeSet;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::{REBUILD, REBUILD_RESUMED};
use holdfast_crds::operations::operation::{Kind, Stored};
use holdfast_crds::operations::rebuild::grow::Growth;
use holdfast_crds::operations::rebuild::{self, MemberRebuild, check};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::FullyReplicatedReason;
use holdfast_crds::reports::status::{Redundancy, Time};
use holdfast_crds::resources::node::{GarageNode, PartitionStatus};
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::{Volume, Volumes};

use super::{Current, Decision, Facts, Member, Proof, Request, step};
use crate::backend::{self, OutdatedDisks};
use crate::observe::{Core, KubernetesView, Observation, Partition, evaluate};
use crate::operations::proof::{ProofDecision, Timings};
use crate::site::updates::engine;
use crate::site::{Settings, SitePlan};

/// What this reconcile has observed and decided so far.
pub(crate) struct Input<'a> {
    pub(crate) observation: &'a Observation,
    pub(crate) site: &'a SitePlan,
    pub(crate) proof: &'a ProofDecision,
    pub(crate) settings: &'a Settings,
    pub(crate) timings: &'a Timings,
}

/// The next record and condition; `None` leaves both as they are, because the members could not be read.
pub(crate) fn plan(input: &Input<'_>, now: Time) -> Option<Decision> {
    let view = &input.observation.kubernetes;
    let cluster = &*view.cluster;
    let (previous, written) = (cluster.member_rebuild(), rebuild::token(cluster.annotation(REBUILD)));
    let is_mixed = engine::is_chosen_by_disks(view) && cluster.other_engine().is_some();
    if !input.settings.manage || previous.is_none() && written.is_none() && !is_mixed {
        return Some(Decision::default());
    }
    let nodes = view.garage_nodes.as_ref().filter(|_| view.unread.is_none())?.values().map(AsRef::as_ref);
    let successor = uncounted(cluster.shared_place(), nodes.clone().filter_map(GarageNode::member));
    let nodes: Vec<&GarageNode> =
        nodes.filter(|node| node.member().is_some_and(|it| Some(it) != successor)).collect();
    let members: Vec<Member> = nodes.iter().filter_map(|node| member(view, node)).collect();
    let redundancy = input.proof.redundancy.as_ref();
    let roles = input.observation.garage.core.iter().flat_map(evaluate::storage_nodes);
    let facts = Facts {
        now,
        generation: cluster.metadata.generation.unwrap_or_default(),
        engine: cluster.engine().as_str(),
        target: target(cluster, &nodes),
        is_resumed: written.is_some() && rebuild::token(cluster.annotation(REBUILD_RESUMED)) == written,
        is_interrupted: cluster.has_cancelled_turn()
            || cluster
                .disk_replacement()
                .is_some_and(|it| it.is_rebuild && it.is_paused() && !it.is_over(cluster)),
        is_mixed,
        copies: cluster.copies_volumes(),
        request: cluster
            .rebuild_token()
            .map(Request::Open)
            .or(written.map(Request::Spent))
            .unwrap_or(Request::None),
        is_paused: cluster.rebuild().is_paused,
        with_role: roles.collect(),
        current: current(cluster, redundancy),
        proof: proof(input.proof),
        possible: possible(input, &nodes, &members, previous),
        idle: check::idle(cluster, nodes.iter().copied()).and_then(|()| is_settled(input)),
        // The longest wait of a proof must not count as a stall.
        stalls_after: 2 * input.timings.stalled,
        members,
    };
    Some(step(&facts, previous))
}

/// A successor counts once the GarageNode of its member is gone.
pub(super) fn uncounted(
    shared_place: Option<(MemberName, MemberName)>,
    mut present: impl Iterator<Item = MemberName>,
) -> Option<MemberName> {
    let (member, successor) = shared_place?;
    present.any(|it| it == member).then_some(successor)
}

fn member(view: &KubernetesView, node: &GarageNode) -> Option<Member> {
    let name = node.member()?;
    let disks = backend::of(&name).outdated_disks(view, node);
    let volumes = |group: Option<&Volumes>| rebuild::wanted_volumes(&view.cluster, node, group);
    let smaller = volumes(view.cluster.group_volumes().as_ref())
        .map_or_default(|it| Growth::of(&view.cluster, node, &it));
    Some(Member {
        growth: Growth {
            metadata: smaller.metadata || disks != OutdatedDisks::None,
            data: smaller.data || disks == OutdatedDisks::Data,
        },
        is_full: view.cluster.is_full(&name.to_string()),
        name: name.to_string(),
        id: node.node_id(),
        has_engine: engine::of_member(node, view).map(|engine| engine == view.cluster.engine().as_str()),
        disks,
        is_behind: volumes(view.cluster.group_volumes().as_ref()) != volumes(None),
    })
}

/// The same for all members whose spec is alike.
fn target(cluster: &GarageCluster, nodes: &[&GarageNode]) -> String {
    let group = cluster.group_volumes();
    let wanted: Vec<Volumes> =
        nodes.iter().filter_map(|node| rebuild::wanted_volumes(cluster, node, group.as_ref())).collect();
    let volumes: BTreeSet<String> =
        wanted.iter().flat_map(Volumes::all).filter_map(Volume::describe).collect();
    [cluster.engine().as_str().to_owned()].into_iter().chain(volumes).collect::<Vec<_>>().join(", ")
}

fn current(cluster: &GarageCluster, redundancy: Option<&Redundancy>) -> Option<Current> {
    let record = cluster.disk_replacement().filter(|record| record.is_rebuild && !record.is_over(cluster))?;
    let mut stored = Stored::new(cluster, []);
    stored.redundancy = redundancy;
    let turn = stored
        .activities()
        .into_iter()
        .find(|it| it.parent == Some(Kind::Rebuild) && it.kind == Kind::ReplaceDisk);
    Some(Current {
        member: record.member.to_string(),
        is_before_hold: record.step == Step::Verify,
        progress_at: turn.and_then(|turn| turn.progress_at),
    })
}

fn proof(decision: &ProofDecision) -> Proof {
    let redundancy = decision.redundancy.as_ref();
    if decision.condition.as_ref().is_some_and(|it| it.reason == FullyReplicatedReason::Verified) {
        Proof::Valid
    } else if redundancy.and_then(|it| it.verification.as_ref()).is_some_and(|it| it.phase.is_active()) {
        Proof::Running(redundancy.and_then(|it| it.last_progress_at))
    } else {
        Proof::None
    }
}

fn possible(
    input: &Input<'_>,
    nodes: &[&GarageNode],
    members: &[Member],
    previous: Option<&MemberRebuild>,
) -> Result<(), String> {
    let view = &input.observation.kubernetes;
    let cluster = &*view.cluster;
    let record = previous.filter(|record| record.request_token.as_deref() == cluster.rebuild_token());
    let copies = cluster.copies_volumes();
    let is_left = |member: &Member| {
        copies
            || member.differs()
            || record.is_none_or(|it| member.id.is_some_and(|id| it.old_node_ids.contains(&id)))
    };
    let core = input.observation.garage.core.as_ref().ok();
    let left = nodes.iter().zip(members).filter(|(_, member)| is_left(member));
    let remaining: Vec<GarageNode> = left.map(|(node, _)| with_current_usage(node, core)).collect();
    let group = cluster.group_volumes();
    check::possible(
        cluster,
        &remaining,
        check::Target { engine: cluster.engine().as_str(), group: group.as_ref(), copies },
    )?;
    if copies && input.settings.own_image.is_none() {
        return Err("a copy needs the operator's image, which the operator does not know; set the chart value members.postponeLifecycle \
                    to true".to_owned());
    }
    if let Some(member) = members.iter().find(|it| copies && it.is_full && it.growth == Growth::default()) {
        return Err(format!(
            "a disk of {} is full, and its claims have the size of the spec; raise that, or free some space",
            member.name
        ));
    }
    if cluster.other_engine().is_some()
        && input.settings.own_image.is_none()
        && !engine::is_chosen_by_disks(view)
    {
        return Err("a change of the engine needs an init container with the operator's image, which the operator does not know; set \
                    the chart value members.postponeLifecycle to true"
            .to_owned());
    }
    remaining
        .iter()
        .try_for_each(|node| node.member().map_or(Ok(()), |name| backend::of(&name).check_rebuild(node)))
}

/// The status shows the used space only in steps of 1%, which can be more than a much smaller volume holds.
pub(super) fn with_current_usage(node: &GarageNode, core: Option<&Core>) -> GarageNode {
    let state = core.zip(node.node_id()).and_then(|(core, id)| core.nodes.get(&id));
    let mut node = node.clone();
    if let Some((status, state)) = node.status.as_mut().zip(state) {
        let quantity = |bytes: u64| bytes.to_string().parse().ok();
        let usage = |it: Partition| PartitionStatus {
            available: quantity(it.available),
            total: quantity(it.total),
            used_percent: None,
        };
        status.data_partition = state.data_partition.map(usage).or_else(|| status.data_partition.take());
        status.metadata_partition =
            state.metadata_partition.map(usage).or_else(|| status.metadata_partition.take());
    }
    node
}

/// A member must start from a template that has the spec, and be held under the layout that the spec asks for.
fn is_settled(input: &Input<'_>) -> Result<(), String> {
    if let Some(why) = input.observation.kubernetes.clock {
        return Err(why.to_owned());
    }
    let (cluster, failing) = (&input.observation.kubernetes.cluster, &input.site.details.failing_members);
    // U11: a member with a full metadata disk fails until its turn.
    let is_only_full =
        cluster.copies_volumes() && !failing.is_empty() && failing.iter().all(|it| cluster.is_full(it));
    if !is_only_full
        && !input.site.condition.as_ref().is_some_and(holdfast_crds::reports::conditions::Condition::is_true)
    {
        return Err("NodeLocalPoolsReady is not True; follow its message".to_owned());
    }
    if let Some(obstacle) = &input.site.obstacle {
        return Err(obstacle.message.clone());
    }
    match &input.site.rolling {
        Some(rolling) if rolling.members.is_some() && rolling.upgrade.withheld.is_none() => Ok(()),
        _ => {
            Err("the members' workloads and roles do not match the spec yet; see StorageRolloutReady"
                .to_owned())
        }
    }
}
