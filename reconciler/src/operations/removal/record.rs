//! Keeps `status.memberRemoval`: which requests count, which one is handled, and which members stay excluded (D1, D2, D11).

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::annotation::node::DRAIN;
use holdfast_crds::operations::removal::{
    self, MAX_REMOVED, MemberRemoval, Removal, RemovalPhase as Phase, RemovedMember,
};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::RemovalReason as Reason;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::spec::ZoneRedundancyMode;
use kube::ResourceExt as _;

use super::{Condition, Context, Proof, end, facts, member};
use crate::act::Action;
use crate::backend;
use crate::observe::{KubernetesView, Observation, Worker, ZoneRedundancy, evaluate};
use crate::operations::maintenance::Input;

/// What [`plan`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Outcome {
    /// The next `status.memberRemoval`.
    pub(crate) record: Option<MemberRemoval>,
    /// `MemberRemoved`; `None` removes it.
    pub(crate) condition: Option<Condition>,
    /// To be done in this order after the status is written. The first that fails ends the list.
    pub(crate) actions: Vec<Action>,
}

impl Outcome {
    fn current(&self) -> Option<&Removal> {
        self.record.as_ref().filter(|record| record.accepts_requests)?.current.as_ref()
    }

    /// The removal that has begun and has not ended.
    pub(crate) fn under_way(&self) -> Option<&Removal> {
        self.current().filter(|it| it.phase.is_under_way())
    }

    /// Whether a removal is requested or in progress.
    pub(crate) fn is_open(&self) -> bool {
        self.current().is_some_and(|it| it.phase == Phase::Waiting || it.phase.is_under_way())
    }
}

fn nodes(kubernetes: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values()).map(AsRef::as_ref)
}

/// Whether a removal is requested or in progress, so that every node must be asked for its own view and its statistics.
pub(crate) fn is_active(kubernetes: &KubernetesView) -> bool {
    let cluster = &kubernetes.cluster;
    cluster.removal_under_way().is_some() || !removal::requests(cluster, nodes(kubernetes)).is_empty()
}

/// Plans one reconciliation of the removals of a site.
pub(crate) fn plan(input: &Input<'_>, context: &Context<'_>, now: Time) -> Outcome {
    let kubernetes = &input.observation.kubernetes;
    let cluster = &kubernetes.cluster;
    let previous = cluster.member_removal().cloned();
    if !input.settings.manage || cluster.spec.storage.is_none() || cluster.spec.connect_to.is_some() {
        let record = previous.map(|record| MemberRemoval { accepts_requests: false, ..record });
        return Outcome { record, ..Outcome::default() };
    }
    if kubernetes.garage_nodes.is_none() || kubernetes.unread.is_some() {
        let condition = cluster.removal_under_way().map(|removal| {
            let message = format!("keep the disk of {}: {}", removal.member, kubernetes.why_unread());
            Condition::no(Reason::NotObserved, message)
        });
        return Outcome { record: previous, condition, actions: Vec::new() };
    }
    let mut record = previous.unwrap_or_default();
    let written: Vec<_> = nodes(kubernetes).flat_map(|node| removal::written(cluster, node)).collect();
    if !record.accepts_requests {
        // D2: nothing that was written for another operator, or for none, changes the layout now.
        let own = record.current.as_ref().filter(|it| it.phase.is_under_way()).map(|it| &it.garage_node);
        record.ignored_requests = written.into_iter().filter(|it| Some(&it.garage_node) != own).collect();
        record.accepts_requests = true;
        record.min_zones = min_zones(input.observation, record.min_zones);
        return Outcome { condition: ignored(&record), record: Some(record), actions: Vec::new() };
    }
    record.ignored_requests.retain(|request| written.contains(request));
    record.min_zones = min_zones(input.observation, record.min_zones);
    let Some(current) = current(input, &record, now) else {
        return at_rest(input, record, now);
    };
    let step = super::step(&facts::read(input, context, &record, &current, now), &current);
    if current.phase == Phase::Stopping && step.removal.as_ref().is_some_and(|it| it.phase == Phase::Cleaning)
    {
        record.removed.push(RemovedMember {
            member: current.member,
            node_id: current.node_id,
            stopped_at: now,
            excluded: true,
        });
        record.removed.drain(..record.removed.len().saturating_sub(MAX_REMOVED));
    }
    record.current = step.removal;
    Outcome { record: Some(record), condition: step.condition, actions: step.actions }
}

/// The removal in progress, or else the first request.
fn current(input: &Input<'_>, record: &MemberRemoval, now: Time) -> Option<Removal> {
    let Observation { kubernetes, garage } = input.observation;
    if let Some(current) = record.current.as_ref().filter(|it| it.phase.is_under_way()) {
        return Some(current.clone());
    }
    let requests = removal::requests(&kubernetes.cluster, nodes(kubernetes));
    // Members that never started go first, because they need no layout change.
    let node = requests.into_iter().min_by_key(|node| member::identity(node).is_some())?;
    let waiting =
        record.current.as_ref().filter(|it| it.phase == Phase::Waiting && it.garage_node == node.name_any());
    // A7: a successor that is cancelled before it has a role has nothing to hand over, and need not run.
    let is_cancelled = kubernetes
        .cluster
        .disk_replacement()
        .is_some_and(|it| it.step == Step::Cancel && it.successor == node.member());
    let is_unused = |id: &NodeId| {
        garage.core.as_ref().is_ok_and(|core| !core.layout.roles.contains_key(id))
            && (is_cancelled
                || removal::federation(&kubernetes.cluster).is_some() && never_had_a_role(input, *id))
    };
    Some(Removal {
        member: node.member()?.to_string(),
        garage_node: node.name_any(),
        node_id: member::identity(node).filter(|id| !is_unused(id)),
        pod_uid: member::pods(kubernetes, &node.member()?).iter().find_map(|pod| pod.uid()),
        phase: Phase::Waiting,
        since: waiting.map_or(now, |it| it.since),
        layout_version: None,
        skipped_at: None,
        emptied_at: None,
        proof_after: None,
        remaining: None,
        last_progress_at: None,
        unsynced_receivers: BTreeMap::new(),
        unclean_stop_at: None,
        reads_content: false,
    })
}

/// D16: whether the ledger has no entry for an identity without a role, no live version has it, and it has no blocks to hand over.
fn never_had_a_role(input: &Input<'_>, id: NodeId) -> bool {
    let garage = &input.observation.garage;
    let mut trackers = garage.core.iter().filter_map(|core| core.history.trackers.as_ref());
    let is_up = garage.core.as_ref().is_ok_and(|core| evaluate::is_seen_up(garage, core, id));
    let has_checks = |it: &Worker| it.name.starts_with("Block resync") && it.queue_length > Some(0);
    let is_empty = matches!(garage.workers.get(&id), Some(Ok(workers)) if !workers.iter().any(has_checks))
        && garage.databases.get(&id).is_none_or(|it| it.sizes.objects == 0 && it.sizes.block_refs == 0);
    input.memory.evidence.lacks(id) && trackers.all(|all| !all.contains_key(&id)) && (is_empty || !is_up)
}

/// No removal is requested or in progress. The result of the last one is shown for as long as it is true.
fn at_rest(input: &Input<'_>, mut record: MemberRemoval, now: Time) -> Outcome {
    let Observation { kubernetes, garage } = input.observation;
    for removed in record.removed.iter_mut().filter(|removed| removed.excluded) {
        removed.excluded = removed
            .member_name()
            .is_some_and(|member| backend::of(&member).stays_excluded(kubernetes, removed.node_id));
    }
    // Restored claims are younger than the removal, so only their process shows whose they are.
    for removed in record.removed.iter_mut().filter(|it| !it.excluded && member::runs_again(input, it)) {
        (removed.excluded, removed.stopped_at) = (true, now);
    }
    let exists = |it: &Removal| nodes(kubernetes).any(|node| node.name_any() == it.garage_node);
    let is_proven = |it: &Removal| {
        Proof::of(input.proof, garage).verified.is_some_and(|(_, started)| started >= it.since)
    };
    let current = record.current.take().filter(|it| {
        let has_role = garage
            .core
            .as_ref()
            .is_ok_and(|core| it.node_id.is_some_and(|id| core.layout.roles.contains_key(&id)));
        let is_excluded =
            record.removed.iter().any(|removed| removed.excluded && removed.member == it.member);
        // A member of the same name may have new data on the same disk.
        let is_back = !is_excluded
            && (exists(it)
                || it.member_name().is_some_and(|member| backend::of(&member).is_selected(kubernetes)));
        match it.phase {
            Phase::Removed => !has_role && !is_back,
            Phase::Withdrawn => !has_role && it.node_id.is_some() && (exists(it) || !is_proven(it)),
            _ => false,
        }
    });
    let condition = current.as_ref().map(|it| match it.phase {
        Phase::Removed => end::removed(it),
        _ if exists(it) => end::withdrawn(it),
        _ => end::abandoned(it),
    });
    record.current = current;
    let excluded =
        record.removed.iter().filter(|removed| removed.excluded).filter_map(RemovedMember::member_name);
    let actions = excluded.flat_map(|member| member::stop_again(input, &member)).collect();
    Outcome { condition: condition.or_else(|| ignored(&record)), record: Some(record), actions }
}

fn ignored(record: &MemberRemoval) -> Option<Condition> {
    let request = record.ignored_requests.first()?;
    let (what, next) = if request.by_replicas {
        ("is above spec.storage.replicas".to_owned(), "run `kubectl holdfast remove CLUSTER MEMBER`")
    } else {
        (
            format!("has the annotation {DRAIN}"),
            "remove the annotation, wait until this condition is gone, and set it again",
        )
    };
    let message = format!(
        "GarageNode {} {what}, but that was already so before this operator removed members, so it is not removed. To remove it, {next}",
        request.garage_node
    );
    Some(Condition::no(Reason::RequestIgnored, message))
}

/// The number of zones that the spec or the layout requires, whichever is higher.
fn min_zones(observation: &Observation, recorded: Option<i32>) -> Option<i32> {
    let Ok(core) = &observation.garage.core else { return recorded };
    let replication = observation.kubernetes.cluster.spec.replication.as_ref();
    let of_spec = replication.filter(|it| it.zone_redundancy_mode == Some(ZoneRedundancyMode::AtLeast));
    let of_layout = match core.layout.parameters.zone_redundancy {
        ZoneRedundancy::Maximum => None,
        ZoneRedundancy::AtLeast(zones) => i32::try_from(zones).ok(),
    };
    of_spec.and_then(|it| it.zone_redundancy_min_zones).max(of_layout)
}
