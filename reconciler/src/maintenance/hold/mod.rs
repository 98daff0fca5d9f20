//! Takes one member out of service and brings it back. Pure. The rules H1 to H19 are in `docs/src/rules/hold.md`.
//!
//! Each reconciliation decides from its observation and from `status.nodeLocalService`. A phase is written before the
//! action that it announces, and the action runs in a later reconciliation, on fresh facts. A process that is killed
//! between two writes therefore resumes, and a precondition that has failed in the meantime still blocks the action.

use std::time::Duration;

use holdfast_crds::conditions::{self, OutOfServiceReason as Reason};
use holdfast_crds::ids::{KubernetesNodeName, NodeId, Pair};
use holdfast_crds::names::annotation::cluster::REPLACE_IDENTITY;
use holdfast_crds::status::{NodeLocalService, ServiceOperation, ServicePhase as Phase, Time};

use crate::act::{Action, Kind, Target};
use crate::backend::{Switch, words};

mod cordon;
mod end;
mod off;
mod others;
mod restore;
#[cfg(test)]
mod tests;
mod unverified;

use off::{confirm_end, holding};
pub use others::Others;
pub use restore::{in_service, no_node};
use restore::{release, restore, restoring};

/// Returns of the activation label after which the condition is `ActivationContested`: two are no accident.
const CONTESTED: i32 = 2;

/// So many seconds a hold waits for the pools to send the member's clients elsewhere.
const CLIENTS_LEAVE: i64 = 30;

/// Why something does not hold, in words that do not change from pass to pass.
pub type Judged = Result<(), String>;

/// The member's switch and its machine, as the API server has them now. For a pool member both are its Node. For a member on
/// claims, the switch is its StatefulSet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct NodeFacts {
    /// The name of the Node, for a member that can move between Nodes.
    pub name: Option<String>,
    /// That Node no longer exists.
    pub is_deleted: bool,
    /// Another member that runs on the same Node.
    pub shared_with: Option<Pair>,
    /// The UID of the switch; empty if it does not exist.
    pub uid: String,
    /// The version that was read.
    pub resource_version: String,
    /// The value of the activation label, or the number of replicas; `None` while the member is stopped.
    pub label: Option<String>,
    /// Whether it has labels at all.
    pub has_labels: bool,
    /// Its `Ready` condition is `True`.
    pub ready: bool,
    /// Since when that condition is as it is; absent is not known, and no Node is believed for it.
    pub ready_since: Option<Time>,
    /// When its kubelet last reported.
    pub heartbeat: Option<Time>,
    /// It carries `node.kubernetes.io/out-of-service`: Kubernetes' own statement that the machine is off.
    pub out_of_service: bool,
    /// The machine's run, another one after each start; absent where its kubelet does not tell.
    pub boot_id: Option<String>,
}

/// A Pod of the pair that is not over, whether or not it is on its way out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PairPod {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// It never ran: no Node has it, or not the one on which the member last ran.
    /// Nobody else would remove one that waits for its scheduling gate.
    pub gated: bool,
    /// It is on its way out.
    pub deleting: bool,
    /// It should have ended a minute ago and more.
    pub overdue: bool,
}

/// What a hold decides from. All of it is of one pass.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Facts {
    /// Now.
    pub now: Time,
    /// Why nothing may be counted by this process' clock in this pass.
    pub clock: Option<&'static str>,
    /// Whom it is about.
    pub pair: Pair,
    /// Namespace of the cluster and of its Pods.
    pub namespace: String,
    /// What the hold annotation asks for.
    pub request: Request,
    /// Nobody is about to take the annotation away, and with it the hold.
    pub kept: Judged,
    /// The identity that may be stopped without a proof, by the annotation beside the hold.
    pub acknowledged: Option<NodeId>,
    /// Admission would accept the request that stands.
    pub allowed: Judged,
    /// Nobody has suspended us or has the members in hand.
    pub free: Judged,
    /// Garage answered.
    pub observed: Judged,
    /// Garage is healthy, with every node up and every partition complete, in the view of every node.
    pub health: Judged,
    /// The layout is settled.
    pub layout: Judged,
    /// The layout is settled, or only this member keeps it open.
    pub rest_layout: Judged,
    /// Every other selected member is active and up.
    pub members: Judged,
    /// The Nodes of other members that are cordoned.
    pub cordoned: Vec<KubernetesNodeName>,
    /// Every other storage node has room.
    pub room: Judged,
    /// `FullyReplicated` is True/Verified for the current layout version.
    pub proof: Judged,
    /// Garage acknowledges a write that a single node has: `consistencyMode` is `dangerous`, or a process runs with it.
    pub one_copy: bool,
    /// The others carry the site without this member: they are active and up, and keep the write quorum.
    pub rest: Judged,
    /// The others have all that any of them knows of, by a proof without this member; whether they can miss nothing that only its
    /// disk knows of. `Err`: why that is not known.
    pub rest_proof: Result<bool, String>,
    /// What is wrong with this member itself, so that no proof of the site can end.
    pub broken: Option<String>,
    /// What the other members tell of writes that one of them missed.
    pub others: Others,
    /// Key of the activation label.
    pub label_key: String,
    /// The state of its switch while it runs, such as the token of its DaemonSet, or why there is none.
    pub token: Result<String, String>,
    /// Whether the pools are run here: then they put the label back.
    pub pools_managed: bool,
    /// The Node, live; `Err` when it could not be read.
    pub node: Result<NodeFacts, String>,
    /// The Pods of the pair, live; `Err` when they could not be read.
    pub pods: Result<Vec<PairPod>, String>,
    /// The kubelet of the exact Pod of the record has reported that all of it ended.
    pub process_ended: bool,
    /// The identity on which the member's records agree.
    pub identity: Option<NodeId>,
    /// Whether any node sees the identity up, or another one that the process came up with; `None` is unknown.
    pub is_up: Option<bool>,
    /// It counts as up in somebody's view, and has answered nobody of late.
    pub is_silent: bool,
    /// The identity itself was up at some time in this phase, as far as any node tells.
    pub own_served: bool,
    /// The identity has a role and is up in every node's view.
    pub is_back: Judged,
    /// The process answers with another identity.
    pub other_identity: Option<NodeId>,
    /// That other identity has a storage role: it holds data, and the records are what is wrong.
    pub other_serves: bool,
    /// Clients are sent to it, and can be sent to others.
    pub has_clients: bool,
}

impl Facts {
    fn switch<'a>(&'a self, node: &'a NodeFacts) -> Switch<'a> {
        Switch {
            member: &self.pair,
            namespace: &self.namespace,
            label_key: &self.label_key,
            uid: &node.uid,
            resource_version: &node.resource_version,
            state: node.label.as_deref(),
            has_labels: node.has_labels,
        }
    }
}

/// What the annotation says about the pair of [`Facts`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Request {
    /// It asks for this hold.
    Stands,
    /// It is gone.
    Gone,
    /// It asks for something else, or for nothing that can be understood: a hold that is there stays.
    Differs,
}

/// `NodeLocalOutOfService`.
pub type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, PartialEq)]
pub struct HoldStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// `NodeLocalOutOfService`; `None` removes it.
    pub condition: Option<Condition>,
    /// To be done after the status was written, if it stood.
    pub actions: Vec<Action>,
    /// Another pass is due then at the latest.
    pub wake_after: Option<Duration>,
}

/// A new hold, before anything was done.
pub fn begin(pair: &Pair, now: Time) -> NodeLocalService {
    NodeLocalService {
        pool: pair.pool.to_string(),
        kubernetes_node: pair.fixed_node().unwrap_or_default().to_owned(),
        garage_node: pair.garage_node().map(str::to_owned),
        operation: ServiceOperation::OutOfService,
        phase: Phase::Waiting,
        garage_node_id: None,
        pod_uid: None,
        started_at: Some(now),
        phase_started_at: Some(now),
        safe_since: None,
        termination_unconfirmed_since: None,
        activation_returns: None,
        activation_seen: None,
        returned_at: None,
        returned_as: None,
        proven: None,
        unverified: None,
        process_ended_at: None,
        boot_id: None,
        missed_writes: None,
        missed_at: None,
        replacement: None,
        successor_node: None,
    }
}

/// One pass of a hold.
pub fn step(facts: &Facts, previous: &NodeLocalService) -> HoldStep {
    let mut next = previous.clone();
    // Once its Pod is gone nobody tells that identity any more, and its process may still run.
    next.returned_as = facts.other_identity.or(next.returned_as);
    end::follow_machine(facts, &mut next);
    if served_since_its_proof(facts, previous) {
        next.proven = None;
    }
    if matches!(previous.phase, Phase::Deactivating | Phase::Terminating | Phase::OutOfService) {
        end::watch(facts, &mut next);
        others::watch(facts, &mut next);
    }
    let mut actions = Vec::new();
    let condition = match previous.phase {
        Phase::Deactivating => deactivate(facts, &mut next, &mut actions),
        Phase::Terminating => Some(confirm_end(facts, &mut next)),
        Phase::OutOfService => Some(holding(facts, &mut next)),
        Phase::Restoring => Some(restore(facts, &mut next, &mut actions)),
        Phase::InService => Some(in_service(&facts.pair)),
        _ => gate(facts, &mut next),
    };
    if previous.phase == Phase::Terminating && next.phase == Phase::Terminating && facts.free.is_ok() {
        actions.extend(never_ran(facts));
    }
    let Some(mut condition) = condition else {
        return HoldStep { service: None, condition: None, actions: Vec::new(), wake_after: None };
    };
    cordon::warn(facts, next.phase, &mut condition);
    let wake = if next.phase == previous.phase { 10 } else { 2 };
    let wake_after = (next.phase != Phase::InService).then_some(Duration::from_secs(wake));
    HoldStep { service: Some(next), condition: Some(condition), actions, wake_after }
}

/// Whether this member took writes that its proof does not cover. While a hold begins it did not: the others were whole when that was
/// judged. Nor after its label came back while they are whole, since they get the same writes.
fn served_since_its_proof(facts: &Facts, previous: &NodeLocalService) -> bool {
    let counts = match previous.phase {
        Phase::Waiting | Phase::Restoring => true,
        Phase::Deactivating => match previous.activation_returns {
            None => false,
            Some(0) => true,
            Some(_) => facts.rest.is_err(),
        },
        _ => false,
    };
    counts && facts.own_served
}

/// A Pod that came while the label was back and whose gate was never taken off would stay for good.
fn never_ran(facts: &Facts) -> impl Iterator<Item = Action> {
    facts.pods.iter().flatten().filter(|pod| pod.gated).map(|pod| Action::Delete {
        target: Target::namespaced(Kind::Pod, &facts.namespace, &pod.name),
        uid: pod.uid.clone(),
        dry_run: false,
    })
}

fn enter(service: &mut NodeLocalService, phase: Phase, now: Time) {
    if service.phase != phase {
        service.phase = phase;
        service.phase_started_at = Some(now);
    }
}

/// H1, in the order in which a person can mend it: the proof last, since all else voids or blocks one.
fn judge(facts: &Facts) -> Result<(), (Reason, String)> {
    let named = |judged: &Judged, reason| judged.clone().map_err(|why| (reason, why));
    named(&facts.kept, Reason::Refused)?;
    named(&facts.allowed, Reason::Refused)?;
    named(&facts.free, Reason::WaitingForLayout)?;
    named(&facts.observed, Reason::WaitingForHealth)?;
    named(&facts.health, Reason::WaitingForHealth)?;
    named(&facts.layout, Reason::WaitingForLayout)?;
    named(&facts.members, Reason::WaitingForMembers)?;
    named(&facts.room, Reason::WaitingForRoom)?;
    cordon::check(facts)?;
    named(&facts.proof, Reason::WaitingForProof)
}

fn waits(facts: &Facts, reason: Reason, why: &str) -> Condition {
    Condition::no(
        reason,
        format!("do not touch the disk of {}, which is not out of service yet: {why}", facts.pair),
    )
}

/// Nothing is changed until everything holds, and then the intent is written first.
fn gate(facts: &Facts, next: &mut NodeLocalService) -> Option<Condition> {
    if facts.request == Request::Gone {
        return None;
    }
    let node = facts.node.as_ref().ok().filter(|node| !node.uid.is_empty());
    if node.is_some_and(|node| node.label.is_some()) {
        next.activation_seen = Some(true);
    }
    // What runs on a disk that is not the member's own serves nobody, and may be stopped for the right one.
    let on_wrong_disk = facts.other_identity.is_some() && may_stop_idle_member(facts).is_ok();
    let judged = serves_as_another(facts).map_or_else(|| judge(facts), Err);
    let is_proven = judged.is_ok();
    let is_unverified =
        !is_proven && serves_as_another(facts).is_none() && unverified::is_acknowledged(facts);
    let open = match judged {
        Err((Reason::Refused, why)) => Err((Reason::Refused, why)),
        _ if is_unverified => unverified::judge(facts),
        // It may be off by a hold whose record was lost, and its disk in somebody's hands (H10).
        _ if node.is_some() && next.activation_seen.is_none() => {
            let stopped = words(&facts.pair).already_stopped;
            let why = format!(
                "{stopped} while the annotation is set: remove the annotation to bring the member back"
            );
            Err((Reason::WaitingForMembers, why))
        }
        Err(_) if on_wrong_disk => Ok(()),
        judged => judged,
    };
    if let Err((reason, why)) = open {
        enter(next, Phase::Waiting, facts.now);
        return Some(match reason {
            Reason::Refused => Condition::no(reason, why),
            reason => waits(facts, reason, &(why + &unverified::way_out(facts))),
        });
    }
    let pods = match &facts.pods {
        Ok(pods) => pods,
        Err(why) => return Some(waits(facts, Reason::WaitingForMembers, why)),
    };
    let pod = match pods.as_slice() {
        [pod] => Some(Some(pod)),
        // It may have gone before anybody asked.
        [] if is_unverified => Some(None),
        _ => None,
    };
    let (Some(pod), Some(identity)) = (pod, facts.identity) else {
        let why = format!(
            "it has {} Pods and its identity is {}; wait until it runs as one Pod with a known identity",
            pods.len(),
            facts.identity.map_or_else(|| "unknown".to_owned(), |id| id.short()),
        );
        return Some(waits(facts, Reason::WaitingForMembers, &why));
    };
    if let Err(why) = &facts.node {
        return Some(waits(facts, Reason::WaitingForMembers, why));
    }
    next.garage_node_id = Some(identity);
    next.pod_uid = pod.filter(|pod| !pod.gated).map(|pod| pod.uid.clone());
    next.boot_id = facts.node.as_ref().ok().and_then(|node| node.boot_id.clone());
    next.process_ended_at = None;
    next.unverified = is_unverified.then_some(true);
    next.proven = match (is_proven, is_unverified) {
        (true, _) => Some(!facts.one_copy),
        (false, true) => None,
        (false, false) => next.proven,
    };
    next.activation_returns = on_wrong_disk.then_some(0);
    next.missed_writes = facts.others.missed.as_ref().ok().copied();
    next.missed_at = None;
    enter(next, Phase::Deactivating, facts.now);
    Some(deactivating(facts))
}

fn deactivating(facts: &Facts) -> Condition {
    Condition::no(
        Reason::Deactivating,
        format!(
            "do not touch the disk of {} yet: the operator is {}",
            facts.pair,
            words(&facts.pair).stopping
        ),
    )
}

/// H2: stops the member, after checking the preconditions again. Kubernetes then ends its Pod.
fn deactivate(facts: &Facts, next: &mut NodeLocalService, actions: &mut Vec<Action>) -> Option<Condition> {
    let node = match &facts.node {
        Ok(node) => node,
        Err(why) => return Some(unknown(facts, why)),
    };
    if node.label.is_none() {
        // Ours or another's hand: it is off, and what runs now ends.
        if facts.request == Request::Gone {
            return Some(release(facts, next));
        }
        enter(next, Phase::Terminating, facts.now);
        return Some(terminating(facts));
    }
    let returns = next.activation_returns;
    if facts.request != Request::Stands && returns.is_none() {
        // The label stands: nothing was done yet that would have to be undone.
        return None;
    }
    if facts.request == Request::Gone {
        return Some(release(facts, next));
    }
    // The proof is void once the member was down: a label that came back is judged without one.
    let open = match returns {
        None | Some(0) if next.unverified == Some(true) => unverified::judge(facts),
        None => judge(facts),
        Some(0) => may_stop_idle_member(facts),
        Some(_) => may_remove_returned_label(facts),
    };
    if let Err((reason, why)) = open {
        return Some(match returns {
            None => {
                // Nothing was changed yet.
                next.garage_node_id = None;
                end::forget(next);
                next.proven = None;
                next.unverified = None;
                enter(next, Phase::Waiting, facts.now);
                match reason {
                    Reason::Refused => Condition::no(reason, why),
                    reason => waits(facts, reason, &why),
                }
            }
            Some(0) => {
                enter(next, Phase::Restoring, facts.now);
                restoring(facts, &stays(facts, &why))
            }
            Some(_) => Condition::no(
                Reason::ActivationContested,
                format!(
                    "do not touch the disk of {}: another client {}, and the operator {} because {why}",
                    facts.pair,
                    words(&facts.pair).started_by_another,
                    words(&facts.pair).leaves
                ),
            ),
        });
    }
    // The pools send its clients elsewhere first: who asks a process that ends gets no answer.
    let since = next.phase_started_at.map_or(0, |since| facts.now.seconds_since(since));
    if facts.has_clients && since < CLIENTS_LEAVE {
        return Some(deactivating(facts));
    }
    actions.push(facts.switch(node).stop());
    let returns = returns.unwrap_or(0);
    Some(if returns >= CONTESTED { contested(facts, returns) } else { deactivating(facts) })
}

/// H5: what must hold before a label that came back is removed again.
fn may_remove_returned_label(facts: &Facts) -> Result<(), (Reason, String)> {
    if facts.request != Request::Stands {
        return Err((Reason::Refused, "the annotation no longer requests this hold".to_owned()));
    }
    let named = |judged: &Judged| judged.clone().map_err(|why| (Reason::QuorumLost, why));
    named(&facts.free)?;
    named(&facts.observed)?;
    named(&facts.rest)?;
    cordon::check_unless_broken(facts)
}

/// The member serves nobody: it is down, or its process runs on a disk that is not its own.
fn is_away(facts: &Facts) -> bool {
    (facts.other_identity.is_some() && !facts.other_serves) || facts.is_up == Some(false)
}

/// Another hand gave the other identity a role: it holds data like any member.
fn serves_as_another(facts: &Facts) -> Option<(Reason, String)> {
    let (other, own) = (facts.other_identity.filter(|_| facts.other_serves)?, facts.identity?);
    let why = format!(
        "it is serving with an identity ({}) that differs from its recorded one ({}). Update the records \
         first: remove this annotation and set {REPLACE_IDENTITY}={}/{own}",
        other.short(),
        own.short(),
        facts.pair,
    );
    Some((Reason::WaitingForMembers, why))
}

/// H9: what must hold before a member that serves nobody is taken out of service without a proof.
fn may_stop_idle_member(facts: &Facts) -> Result<(), (Reason, String)> {
    facts.allowed.clone().map_err(|why| (Reason::Refused, why))?;
    if !is_away(facts) {
        return Err((Reason::WaitingForProof, "it is up again with its recorded identity".to_owned()));
    }
    may_remove_returned_label(facts)
}

fn stays(facts: &Facts, why: &str) -> String {
    format!("a new hold is requested, but {} because {why}", words(&facts.pair).stays)
}

fn contested(facts: &Facts, returns: i32) -> Condition {
    Condition::no(
        Reason::ActivationContested,
        format!(
            "do not touch the disk of {}: another client {} {returns} times. The operator is {}. Find and stop that client",
            facts.pair,
            words(&facts.pair).started_by_another,
            words(&facts.pair).stopping_again
        ),
    )
}

fn terminating(facts: &Facts) -> Condition {
    Condition::no(
        Reason::Terminating,
        format!("do not touch the disk of {} yet: its Pod is terminating", facts.pair),
    )
}

fn unknown(facts: &Facts, why: &str) -> Condition {
    Condition::unknown(
        Reason::NotObserved,
        format!("do not touch the disk of {}, because its state is unknown: {why}", facts.pair),
    )
}
