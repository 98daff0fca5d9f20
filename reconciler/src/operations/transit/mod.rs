//! Follows the blocks that a layout change has set in motion (T2, T3, T6). Pure.
//!
//! Garage shows neither which partitions have moved nor why a block is queued. So each node that may have lost a partition is
//! followed through the stages of a handover (G59), whoever applied the version. [`super::layout_change`] uses the result.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::operations::removal::{self, RemovalPhase};
use holdfast_crds::operations::transit::{BlockTransit, ClearedQueues, Sender, SenderStage as Stage};
use holdfast_crds::reports::status::{Phase, Time};
use holdfast_crds::text::version::Version;

use crate::act::{Action, RepairKind};
use crate::observe::transit::{Pending, Unfinished, assignment};
use crate::observe::{Core, GarageView, HistoryStatus, Observation, Role, Transit, WorkerState, evaluate};
use crate::operations::proof::{Timings, Workers};
use crate::operations::proof_input;
use crate::site;
use crate::site::updates::rpc_timeout;

/// What [`follow`] decides from.
pub(crate) struct Input<'a> {
    pub(crate) garage: &'a GarageView,
    pub(crate) factor: usize,
    /// The site has never had a layout with another replication factor.
    pub(crate) has_first_factor: bool,
    /// A member that has lost its storage role, and is expected back if it is down.
    pub(crate) leaving: Option<NodeId>,
    /// When the process of each node of this site started.
    pub(crate) started: BTreeMap<NodeId, Time>,
    /// When the proof that is verified now started.
    pub(crate) proven_since: Option<Time>,
    pub(crate) is_clock_trusted: bool,
    pub(crate) timings: &'a Timings,
    pub(crate) now: Time,
}

/// Adds the blocks in transit to an observation, and returns the next record.
pub(crate) fn observe(
    observation: &mut Observation,
    memory: &site::Memory,
    timings: &Timings,
    now: Time,
) -> Option<BlockTransit> {
    let (view, garage) = (&observation.kubernetes, &observation.garage);
    let cluster = &view.cluster;
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let factor = running.map_or(cluster.spec.replication_factor().into(), |it| it.replication_factor);
    let leaving = cluster.removal().filter(|it| {
        let node = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(&it.garage_node));
        let is_expected = |node| removal::acknowledged(node).is_none() && node.node_id() == it.node_id;
        let has_blocks =
            it.phase.moves_data() || matches!(it.phase, RemovalPhase::Verifying | RemovalPhase::Withdrawn);
        has_blocks && node.map(AsRef::as_ref).is_some_and(is_expected)
    });
    let pods = proof_input::pods(view, memory);
    // G24: a block that was written just before it moved keeps its later check.
    let quiet_min =
        rpc_timeout::above_default(cluster).map_or(timings.quiet_min, |it| timings.quiet_period(it));
    let timings = &Timings { quiet_min, ..timings.clone() };
    let input = Input {
        garage,
        factor: usize::try_from(factor).unwrap_or(1),
        has_first_factor: cluster.factor_change().is_none(),
        leaving: leaving.and_then(|it| it.node_id),
        started: pods.iter().filter_map(|(id, pod)| Some((*id, pod.started_at?))).collect(),
        proven_since: cluster
            .verification()
            .filter(|it| it.phase == Phase::Verified)
            .and_then(|it| it.started_at),
        is_clock_trusted: view.clock.is_none(),
        timings,
        now,
    };
    let (record, transit) = follow(&input, cluster.block_transit());
    observation.garage.transit = transit;
    record
}

/// The next record, and what is in transit now. That is unknown while Garage is not observed.
pub(crate) fn follow(
    input: &Input<'_>,
    previous: Option<&BlockTransit>,
) -> (Option<BlockTransit>, Option<Transit>) {
    let Ok(core) = &input.garage.core else { return (previous.cloned(), None) };
    let (layout, factor) = (&core.layout, input.factor);
    let assignment = assignment(&layout.roles, layout.parameters.zone_redundancy, factor);
    // A version that was not observed may have moved partitions, and the next one may have moved them back.
    let continued = previous.filter(|it| {
        it.assignment == assignment && [it.layout_version, it.layout_version.next()].contains(&layout.version)
    });
    let cleared = previous.and_then(|it| it.cleared.clone());
    let cleared = cleared.and_then(|it| follow_cleared(input, it, continued.is_none()));

    let known = |id: NodeId| continued.and_then(|it| it.senders.iter().find(|sender| sender.node_id == id));
    let storage_node_ids: Vec<NodeId> = evaluate::storage_nodes(core).collect();
    // A node that gets its first partitions in this version only receives.
    let has_joined = |id: NodeId| {
        storage_node_ids.contains(&id)
            && previous.is_some_and(|it| {
                it.layout_version.next() == layout.version
                    && !it.storage_node_ids.contains(&id)
                    && it.senders.iter().all(|sender| sender.node_id != id || sender.stage == Stage::Done)
            })
    };
    let (mut senders, mut unfinished) = (Vec::new(), BTreeMap::new());
    for id in candidates(input, core) {
        let stage = if has_joined(id) { Stage::Done } else { Stage::Tables };
        let mut sender = known(id).cloned().unwrap_or(Sender { node_id: id, stage, since: None });
        let cleared = cleared.as_ref().filter(|it| it.node_ids.contains(&id));
        if let Some(pending) = advance(input, core, &mut sender, Report::read(input, id).as_ref(), cleared) {
            unfinished.insert(id, Unfinished { pending, can_clear: can_clear(input, core, id) });
        }
        senders.push(sender);
    }
    let record =
        BlockTransit { layout_version: layout.version, assignment, storage_node_ids, senders, cleared };
    (Some(record), Some(Transit { factor, senders: unfinished }))
}

/// T6: records the queues that these actions clear, so that a proof follows even if the operator is killed.
pub(crate) fn with_clears<'a>(
    record: Option<BlockTransit>,
    actions: impl Iterator<Item = &'a Action>,
    now: Time,
) -> Option<BlockTransit> {
    let mut record = record?;
    let mut nodes: BTreeSet<NodeId> = actions.filter_map(cleared_node).collect();
    if !nodes.is_empty() {
        nodes.extend(record.cleared.iter().flat_map(|it| &it.node_ids));
        record.cleared =
            Some(ClearedQueues { node_ids: nodes.into_iter().collect(), at: now, proof_after: None });
    }
    Some(record)
}

/// The node whose resync queue an action clears.
pub(crate) const fn cleared_node(action: &Action) -> Option<NodeId> {
    match action {
        Action::LaunchRepair { node, kind: RepairKind::ClearQueue } => Some(*node),
        _ => None,
    }
}

/// The seconds after a node has sent its last reference, from which on an idle resync worker shows that every block has had its
/// turn. The queue is filled a moment after the references leave.
pub(crate) const fn handover_delay(timings: &Timings, queue: i64) -> i64 {
    if queue == 0 { timings.findings } else { timings.quiet_min }
}

/// Asks for the proof once the version is applied or no longer wanted. `None` once that proof has succeeded.
fn follow_cleared(input: &Input<'_>, mut cleared: ClearedQueues, has_moved: bool) -> Option<ClearedQueues> {
    let is_over = !(0..input.timings.quiet_min).contains(&input.now.seconds_since(cleared.at));
    if has_moved || is_over && cleared.proof_after.is_none() {
        cleared.proof_after = Some(input.now);
    }
    cleared.proof_after.is_none_or(|after| input.proven_since < Some(after)).then_some(cleared)
}

/// T2: the nodes that may have blocks of a partition that they do not store, in order.
fn candidates<'a>(input: &'a Input<'_>, core: &'a Core) -> impl Iterator<Item = NodeId> + 'a {
    let has_moved = core.layout.version > LayoutVersion(1) || !input.has_first_factor;
    let is_spread = has_moved && evaluate::storage_nodes(core).count() > input.factor;
    let all: BTreeSet<NodeId> =
        core.nodes.keys().chain(core.layout.roles.keys()).copied().chain(input.leaving).collect();
    all.into_iter().filter(move |id| {
        if core.layout.roles.get(id).is_some_and(Role::is_storage) {
            is_spread
        } else {
            has_moved && evaluate::is_up(core, *id) || input.leaving == Some(*id)
        }
    })
}

fn can_clear(input: &Input<'_>, core: &Core, id: NodeId) -> bool {
    let version = core.nodes.get(&id).and_then(|node| Version::parse(node.version.as_deref()?));
    input.started.contains_key(&id) && version.is_none_or(|version| version.is_from(2, 1))
}

/// What one node reports about its handover.
#[allow(clippy::struct_excessive_bools, reason = "each is an observation of its own")]
struct Report {
    /// Its database knows no block, not even one that awaits deletion.
    has_no_blocks: bool,
    /// It is not syncing or sending its block references.
    is_sync_idle: bool,
    /// Its block checks, due or not.
    queue: i64,
    is_nothing_due: bool,
    /// A check of a block that it does not reference has failed.
    has_failures: bool,
    is_repairing: bool,
}

impl Report {
    fn read(input: &Input<'_>, id: NodeId) -> Option<Self> {
        let list = input.garage.workers.get(&id)?.as_ref().ok().filter(|_| input.is_clock_trusted)?;
        let (workers, errors) = (Workers::read(list)?, input.garage.block_errors.get(&id)?.as_ref().ok()?);
        let sync = list.iter().find(|worker| worker.name == "block_ref sync")?;
        let queue = workers.resync.queue?.saturating_add(workers.resync.deferred.unwrap_or(Some(0))?);
        Some(Self {
            has_no_blocks: queue == 0
                && input.garage.databases.get(&id).is_some_and(|it| it.sizes.blocks == 0),
            is_sync_idle: sync.state == WorkerState::Idle
                && sync.queue_length == Some(0)
                && sync.consecutive_errors == 0,
            queue,
            is_nothing_due: workers.resync.nothing_due(),
            // A count that comes without its list does not tell the two kinds of error apart.
            has_failures: errors.deletions > 0 || !errors.listed && errors.missing > 0,
            is_repairing: workers.running_repair().is_some(),
        })
    }
}

/// T3: moves a sender to its next stage, and returns what it has yet to do.
fn advance(
    input: &Input<'_>,
    core: &Core,
    sender: &mut Sender,
    report: Option<&Report>,
    cleared: Option<&ClearedQueues>,
) -> Option<Pending> {
    let (now, timings) = (input.now, input.timings);
    // A power cut can bring back references that the node had sent. It sends them again 20 s after its start.
    let started = input.started.get(&sender.node_id);
    if sender.since.is_some_and(|since| since > now || started.is_some_and(|started| *started > since)) {
        (sender.stage, sender.since) = (Stage::Tables, None);
    }
    if cleared.is_none() && sender.stage == Stage::Done {
        return None;
    }
    // The time makes the next restart count, which may restore a database that was lost.
    if cleared.is_none() && report.is_some_and(|it| it.has_no_blocks) {
        (sender.stage, sender.since) = (Stage::Done, Some(now));
        return None;
    }
    if sender.stage == Stage::Tables {
        // A node keeps its references while an older version is live.
        let is_retired = core.history.current == core.layout.version
            && core.history.versions.iter().all(|it| it.status != HistoryStatus::Draining);
        let is_idle = is_retired && report.is_some_and(|it| it.is_sync_idle);
        sender.since = is_idle.then(|| sender.since.unwrap_or(now));
        if sender.since.is_none_or(|since| now.seconds_since(since) < timings.clean_gap) {
            return Some(report.map_or(Pending::Unknown, |_| Pending::Tables));
        }
        (sender.stage, sender.since) = (Stage::Blocks, Some(now));
    }
    let Some(report) = report else { return Some(Pending::Unknown) };
    let due_at = sender.since.map(|since| since.plus_seconds(handover_delay(timings, report.queue)));
    let delayed_until = due_at.filter(|at| *at > now);
    if report.is_repairing {
        return Some(Pending::Repair);
    } else if report.has_failures && delayed_until.is_none() {
        return Some(Pending::Failed);
    } else if report.queue == 0 && delayed_until.is_some() && cleared.is_some() {
        return Some(Pending::Clearing);
    } else if delayed_until.is_some() || !report.is_nothing_due {
        return Some(Pending::Blocks { delayed_until });
    }
    sender.stage = Stage::Done;
    sender.since = sender.since.filter(|_| cleared.is_some());
    let cleared = cleared?;
    match cleared.proof_after {
        Some(_) => Some(Pending::Unproven),
        None => (now.seconds_since(cleared.at) < timings.writeback).then_some(Pending::Clearing),
    }
}
