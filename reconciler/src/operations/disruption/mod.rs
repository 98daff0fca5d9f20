//! The condition `DisruptionAllowed`: whether one more storage node may go down without clients losing reads or writes.
//! Pure. Its rules, N30 and N31, are in `docs/src/internals/rules/members.md`.
//!
//! Rolling reboots and rollouts wait for it. A node that was down catches up through the table comparison that Garage runs
//! automatically, or through one that `evidence` launches. [`step`] decides whether the nodes have caught up, and `verdicts` what may go down.

mod catch_up;
pub(crate) mod evidence;
pub mod faults;
pub(crate) mod majority;
mod placement;
mod queues;
#[cfg(test)]
mod tests;
pub(crate) mod verdicts;

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::{self, DisruptionReason as Reason};
use holdfast_crds::reports::disruption::{Disruption, DisruptionPhase as Phase};
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase, Time};
use holdfast_crds::resources::spec::ReplicationSpec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;

pub use catch_up::{Progress, progress};
pub(crate) use placement::shared_machine;
pub(crate) use queues::early_end;
pub use queues::prove;
pub(crate) use queues::verified_at;

use crate::observe::kubernetes::ready_condition;
use crate::observe::{FailedReads, KubernetesView, evaluate};
use crate::operations::proof::{Facts, Timings};
use crate::site;
use crate::site::members::identity;

/// The Kubernetes Node under a storage node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Machine {
    /// Its name.
    pub name: String,
    /// Its kubelet is reporting, and the Node is Ready.
    pub is_ready: bool,
    /// Changes with every boot. Empty if the kubelet does not report it.
    pub boot_id: String,
}

/// The inputs of [`step`], in addition to those of the proof.
#[derive(Debug)]
pub(crate) struct Input<'a> {
    /// The current observation, or what failed to respond.
    pub facts: Result<&'a Facts<'a>, &'a str>,
    /// The machine of each storage node of this site.
    pub machines: &'a BTreeMap<NodeId, Machine>,
    /// The hold or replacement after this reconcile.
    pub service: Option<&'a NodeLocalService>,
    /// Why the site needs every node to reach a quorum.
    pub no_spare: Option<String>,
    /// When the currently valid proof was completed.
    pub verified_at: Option<Time>,
    /// Waiting times.
    pub timings: &'a Timings,
}

/// F8.
const NOT_COORDINATED: &str = ". Other sites are not coordinated and may allow a disruption at the same time, so take only one node of the whole federation down";

/// `DisruptionAllowed`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct DisruptionDecision {
    /// The next `status.disruption`.
    pub record: Option<Disruption>,
    /// `DisruptionAllowed`.
    pub condition: Condition,
    /// The longest delay until the next reconcile.
    pub wake_after: Option<Duration>,
}

impl DisruptionDecision {
    /// Whether one more node may go down.
    #[cfg(test)]
    pub(crate) fn is_allowed(&self) -> bool {
        self.condition.is_true()
    }
}

/// N30: decides one reconcile. `previous` is the stored `status.disruption`, and `failed_reads` explains a missing answer.
pub(crate) fn step(
    input: &Input<'_>,
    failed_reads: &FailedReads,
    previous: Option<&Disruption>,
) -> DisruptionDecision {
    let no = Condition::no;
    if let Some(why) = &input.no_spare {
        return DisruptionDecision {
            record: None,
            condition: no(Reason::NoSpareNode, why.clone()),
            wake_after: None,
        };
    }
    let facts = match input.facts {
        Ok(facts) => facts,
        Err(what) => {
            let message = format!(
                "do not take a node down, because the state of the site is unknown: no answer from {what}"
            );
            let condition = Condition::unknown(Reason::NotObserved, message);
            return DisruptionDecision { record: previous.cloned(), condition, wake_after: None };
        }
    };
    let (record, waits) = catch_up::update(input, facts, previous);
    let condition = obstacle(input, facts).unwrap_or_else(|| match record.phase {
        Phase::CaughtUp => caught_up(facts, failed_reads),
        _ => no(Reason::CatchingUp, catching_up(facts, input.timings, &record, &waits)),
    });
    DisruptionDecision { record: Some(record), condition, wake_after: waits.wake_after }
}

/// What forbids a stop, however far the nodes have caught up.
fn obstacle(input: &Input<'_>, facts: &Facts<'_>) -> Option<Condition> {
    blocking_operation(input, facts)
        .map(|why| Condition::no(Reason::PreconditionsNotMet, why))
        .or_else(|| first_unavailable(input, facts).map(|why| Condition::no(Reason::NodeAway, why)))
        .or_else(|| unasked(facts).map(|why| Condition::unknown(Reason::NotObserved, why)))
        .or_else(|| {
            catch_up::lacking(facts).map(|(id, fault)| Condition::no(Reason::BlocksMissing, fault.of(id)))
        })
}

fn caught_up(facts: &Facts<'_>, failed_reads: &FailedReads) -> Condition {
    let all = facts.storage.len();
    let message = format!(
        "you may take one node down temporarily: all {all} storage nodes are up and have caught up. Do \
         not wipe a disk based on this condition, because it does not verify redundancy{}{}",
        if facts.federated && !facts.garage.other_sites.is_coordinated { NOT_COORDINATED } else { "" },
        unread_counters(facts, failed_reads).unwrap_or_default()
    );
    Condition::yes(Reason::AllCaughtUp, message)
}

/// The state of a member whose hold is in progress, as the end of a sentence.
pub(crate) fn hold_state(hold: &NodeLocalService) -> &'static str {
    if hold.phase == ServicePhase::Restoring { "is returning to service" } else { "is held out of service" }
}

/// An operation in progress on a member or the layout, or a problem that must be fixed first.
fn blocking_operation(input: &Input<'_>, facts: &Facts<'_>) -> Option<String> {
    if let Some(maintenance) = input.service.filter(|maintenance| maintenance.is_under_way()) {
        let what =
            if maintenance.is_hold() { hold_state(maintenance) } else { "is having its identity replaced" };
        return Some(format!("{} {what}", maintenance.member()));
    }
    if let Some(busy) = &facts.site.busy {
        return Some(busy.what.clone());
    }
    if let Err(why) = evaluate::settled(facts.core) {
        return Some(why.to_string());
    }
    facts.storage.iter().find_map(|id| Some(faults::disk(facts, *id)?.of(*id)))
}

/// The first storage node that is unavailable to any other node.
fn first_unavailable(input: &Input<'_>, facts: &Facts<'_>) -> Option<String> {
    if facts.storage.is_empty() {
        return Some("the layout has no storage node".to_owned());
    }
    for id in &facts.storage {
        let short = id.short();
        if let Some(fault) = faults::down(facts, *id) {
            return Some(fault.of(*id));
        }
        if facts.local.contains(id) && !facts.site.pods.contains_key(id) {
            return Some(format!("the Pod of storage node {short} is not running"));
        }
        if let Some(machine) = input.machines.get(id).filter(|machine| !machine.is_ready) {
            return Some(format!("Node {} of storage node {short} is not Ready", machine.name));
        }
    }
    let views = facts.garage.peer_views.as_ref();
    let viewers = facts.local.difference(&facts.unasked).copied().collect();
    evaluate::all_healthy(views, &viewers, &facts.storage).err().map(|missed| missed.to_string())
}

/// A node that did not report its own view in this reconcile. It may reach fewer peers than the others do.
fn unasked(facts: &Facts<'_>) -> Option<String> {
    let id = facts.unasked.first().or_else(|| facts.local.iter().find(|id| !facts.reporting(**id)))?;
    Some(format!(
        "do not take a node down, because the state of the site is unknown: no answer from node {}",
        id.short()
    ))
}

/// The remark for a True that lacks the counters of a node. It does not withhold the True, which would also stop the rollout that
/// makes them readable.
fn unread_counters(facts: &Facts<'_>, failed_reads: &FailedReads) -> Option<String> {
    let id = facts.local.iter().find(|id| !facts.garage.missed_writes.contains_key(id))?;
    Some(format!(
        "; the counters of failed calls could not be read from the metrics page of node {}{}, so a write that missed a running node \
         is not noticed: check the metrics token and the Garage version",
        id.short(),
        failed_reads.of_metrics_page(*id)
    ))
}

fn who_is_behind(record: &Disruption) -> String {
    match record.node_id {
        Some(id) => format!(
            "storage node {} is new, has restarted or has missed writes, so it may still be catching up",
            id.short()
        ),
        None => "it is not yet known whether every storage node has the latest writes".to_owned(),
    }
}

fn catching_up(facts: &Facts<'_>, timings: &Timings, record: &Disruption, waits: &catch_up::Waits) -> String {
    let who = who_is_behind(record);
    let what = match record.phase {
        Phase::Away | Phase::Hashing => {
            "the nodes are preparing to compare their tables, which needs no action"
        }
        Phase::Comparing => "the nodes are comparing their tables",
        Phase::Fetching | Phase::CaughtUp => "the nodes are checking their blocks",
    };
    match (waits.until.and(catch_up::earliest(facts, timings, record, waits)), waits.node) {
        (Some(until), _) => format!("{who}: {what}, and the wait lasts at least until {until}"),
        (None, Some(id)) => format!("{who}: {what}; waiting for node {}", id.short()),
        (None, None) => format!("{who}: {what}"),
    }
}

/// Explains why the site needs every node: by its spec, or by the settings that its processes still run with.
pub(crate) fn needs_every_node(view: &KubernetesView) -> Option<String> {
    no_spare(&view.cluster).or_else(|| site::updates::running_config::needs_every_node(view))
}

/// Explains why a site that runs as its spec says needs every node.
pub fn no_spare(cluster: &GarageCluster) -> Option<String> {
    let (factor, mode) = (cluster.spec.replication_factor(), cluster.spec.consistency_mode());
    let why = ReplicationSpec::needs_every_node(factor.into(), mode.as_str())?;
    Some(format!("spec.replication.factor {factor} with consistencyMode {} {why}", mode.as_str()))
}

/// The machine of each storage node of this site, by its GarageNode and by the process that answered.
pub(crate) fn machines(view: &KubernetesView, memory: &site::Memory) -> BTreeMap<NodeId, Machine> {
    let members = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let recorded = members
        .filter(|node| node.spec.external.is_none())
        .filter_map(|node| Some((node.node_id()?, node.last_node()?.to_owned())));
    let answered = view.pods.iter().filter_map(|pod| {
        let id = memory.identities.get(&identity::incarnation(pod)?)?;
        Some((*id, pod.spec.as_ref()?.node_name.clone()?))
    });
    let machine = |(id, name): (NodeId, String)| {
        let node = view.nodes.get(&name)?;
        let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
        let machine = Machine {
            name: node.name_any(),
            is_ready: ready_condition(node).is_none_or(|ready| ready.status == "True"),
            boot_id: info.map_or_default(|info| info.boot_id.clone()),
        };
        Some((id, machine))
    };
    recorded.chain(answered).filter_map(machine).collect()
}

/// Whether a reconcile must read each node's own view and counters. A third node cannot see a broken link between two
/// others, and only the sender of a write knows immediately which node missed it.
pub(crate) fn needs_peer_views(cluster: &GarageCluster) -> bool {
    cluster.spec.storage.is_some() && cluster.spec.connect_to.is_none() && no_spare(cluster).is_none()
}
