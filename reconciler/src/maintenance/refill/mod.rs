//! Replaces a wiped member's identity in one layout version, and updates its records. Pure. The rules R1 to R12 are in
//! `docs/src/rules/refill.md`.
//!
//! Each reconciliation decides from its observation and from `status.nodeLocalService`. The intent is written before
//! the layout is changed. From then on, each step follows from the *roles* in Garage and the pins in Kubernetes, never
//! from the response to an action. A process that is killed between two writes resumes.

mod apply;
mod facts;
mod pins;
mod preconditions;
pub mod swap;

use std::time::Duration;

use holdfast_crds::conditions::{self, IdentityReplacedReason as Reason};
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::annotation::cluster::VERIFY_REDUNDANCY;
use holdfast_crds::requests::ReplaceRequest;
use holdfast_crds::status::{NodeLocalService, Replacement, ServiceOperation, ServicePhase as Phase, Time};

use crate::act::{Action, Peer};
pub use crate::backend::{Pins, Write};
pub use crate::compat::hold_inputs::Judged;
use crate::maintenance::Check;
use crate::observe::{GarageView, Role};
use crate::requeue::{ACTIVE, AT_ONCE};

#[cfg(test)]
mod tests;

/// Peers that are told of a process see it at once. Where they do not after so many seconds, looking often does not help.
const INTRODUCED_WITHIN: i64 = 3;

/// The process that is to take the pair's role, proven: the member's exact current Pod,
/// running, whose own Admin API answered with the identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NewProcess {
    /// Its identity.
    pub id: NodeId,
    /// Where its peers reach it.
    pub rpc: std::net::SocketAddr,
}

/// The member that takes the role of one whose Node is gone (R12).
#[derive(Debug, Clone, PartialEq)]
pub struct Successor {
    /// Pool and Node.
    pub pair: Pair,
    /// The role that its own Node asks for.
    pub role: Role,
}

/// What a refill decides from. All of it is of one pass.
#[derive(Debug)]
pub struct Facts<'a> {
    /// Now.
    pub now: Time,
    /// Whom it is about.
    pub pair: Pair,
    /// The request that stands.
    pub request: Option<&'a ReplaceRequest>,
    /// Admission would accept it now.
    pub allowed: Check,
    /// Nobody has suspended us or has the members in hand.
    pub free: Check,
    /// What Garage said; the peers' own views included.
    pub garage: &'a GarageView,
    /// `replication.factor`.
    pub factor: usize,
    /// Who takes the role where the pair has no Node any more, or why nobody does; `None` where it has one.
    pub successor: Option<Result<Successor, Waits>>,
    /// Takes away what is left of a pair without a Node, in this order. Its successor is recorded by the pools, as any new member.
    pub left: Vec<Write>,
    /// The new process, or what it lacks.
    pub process: Result<NewProcess, String>,
    /// UID of its Pod.
    pub pod_uid: Option<String>,
    /// The GarageNode that has the new identity already.
    pub used_by: Option<String>,
    /// Size of the old identity's data disk as its GarageNode has it.
    pub old_disk: Option<u64>,
    /// The tag with the member's stable RPC address, where `network.rpcPublicAddrTemplate` gives one.
    pub rpc_tag: Option<String>,
    /// Whether the pools are run here: then they introduce the process to its peers.
    pub pools_managed: bool,
    /// The Admin API that is told of the new process where they are not.
    pub introduce_at: Option<std::net::SocketAddr>,
    /// The records that hold the member's identity, with the writes that change them to the new one; `Err` where they could not be
    /// read. New is the identity on record, or that of the new process where none is.
    pub pins: Result<Pins, String>,
    /// What the API server said to the dry runs of [`RefillStep::checks`]; `None`: not asked yet.
    pub dry_run: Option<Check>,
}

/// `NodeLocalIdentityReplaced`.
pub type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RefillStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// `NodeLocalIdentityReplaced`; `None` removes it.
    pub condition: Option<Condition>,
    /// Dry runs to be performed before anything is written; then the step is asked again with what came of them.
    /// Empty: this step stands.
    pub checks: Vec<Action>,
    /// To be done after the status was written, if it stood; the first that was not executed ends the row.
    pub actions: Vec<Action>,
    /// Another pass is due then at the latest.
    pub wake_after: Option<Duration>,
}

/// Why a step stands where it stands.
pub type Waits = (Reason, String);

impl Facts<'_> {
    fn taken_over_by(&self) -> Option<&Successor> {
        self.successor.as_ref()?.as_ref().ok()
    }
}

/// One pass of a refill.
pub fn step(facts: &Facts<'_>, previous: Option<&NodeLocalService>) -> RefillStep {
    let ours = previous.filter(|service| !service.is_hold());
    let under_way = ours.and_then(|service| Some((service, service.replacement.as_ref()?)));
    match under_way {
        Some((service, replacement)) => match service.phase {
            Phase::Applying => apply::applying(facts, service, replacement),
            Phase::Settling => apply::settling(facts, service, replacement),
            Phase::RepairingPins => pins::repair(facts, service, replacement),
            Phase::Completed if is_answered(facts.request, service) => {
                let mut step = RefillStep { service: Some(service.clone()), ..RefillStep::default() };
                step.condition = Some(completed(&facts.pair, replacement, facts.garage));
                step
            }
            _ => waiting(facts, previous),
        },
        None => waiting(facts, previous),
    }
}

/// R5: the request is the one that was completed. Without a request the record stands as well.
pub fn is_answered(request: Option<&ReplaceRequest>, service: &NodeLocalService) -> bool {
    let old = service.replacement.as_ref().map(|replacement| replacement.old_node_id);
    service.phase == Phase::Completed
        && request.is_none_or(|request| is_about(service, &request.pair) && Some(request.old_node_id) == old)
}

/// What a replacement that is done says (R6), or that another hand undid it.
pub fn completed(pair: &Pair, replacement: &Replacement, garage: &GarageView) -> Condition {
    let old = replacement.old_node_id;
    let core = garage.core.as_ref().ok();
    if core.is_some_and(|core| core.layout.roles.contains_key(&old)) {
        return reappeared(pair, old);
    }
    let new = replacement.new_node_id.map_or_else(|| "unknown".to_owned(), |id| id.short());
    Condition::yes(
        Reason::Replaced,
        format!(
            "do not touch another node unless FullyReplicated is True; a new value of {VERIFY_REDUNDANCY} \
             requests that proof. The old identity of {pair} ({}) was replaced by a new one \
             ({new})",
            old.short(),
        ),
    )
}

fn reappeared(pair: &Pair, old: NodeId) -> Condition {
    Condition::no(
        Reason::IdentityReappeared,
        format!(
            "another client gave the replaced identity of {pair} ({}) a role in the layout again. The \
             operator does not undo this: find out what applies layouts, and remove that role",
            old.short(),
        ),
    )
}

/// Nothing is changed until everything holds, and then the intent is written first.
fn waiting(facts: &Facts<'_>, previous: Option<&NodeLocalService>) -> RefillStep {
    let Some(request) = facts.request else { return RefillStep::default() };
    let old = request.old_node_id;
    let previous = previous.filter(|service| is_about(service, &facts.pair));
    let service = previous
        .filter(|service| !service.is_hold() && service.phase == Phase::Waiting)
        .cloned()
        .unwrap_or_else(|| NodeLocalService {
            // The hold before it may be asked for again, for the right disk.
            proven: previous.and_then(|service| service.proven),
            ..begin(&facts.pair, facts.now)
        });
    // Whom the next pass looks at closely.
    let successor_node = facts.taken_over_by().map(|successor| successor.pair.to_record().2);
    let service = NodeLocalService { successor_node, ..service };
    let mut step = RefillStep { wake_after: Some(ACTIVE), ..RefillStep::default() };
    if let Some(done) = preconditions::applied_already(facts, old) {
        step.condition = Some(Condition::no(
            Reason::Settling,
            format!(
                "the new identity of {} already has the role of the old one; the layout is settling",
                facts.pair
            ),
        ));
        step.service = Some(intent(facts, service, Phase::Settling, done));
        return step;
    }
    if let Some(moved) = preconditions::records_alone(facts, old) {
        step.condition = Some(Condition::no(
            Reason::RepairingPins,
            format!(
                "neither identity of {} has a role in the layout: the operator records the new identity, \
                 which then joins as a new member",
                facts.pair
            ),
        ));
        step.service = Some(intent(facts, service, Phase::RepairingPins, moved));
        return step;
    }
    match preconditions::judge(facts, old, None) {
        Err((reason, why)) => {
            if reason == Reason::WaitingForPeers && !facts.pools_managed {
                step.actions.extend(introduce(facts));
            }
            let is_recent = |since| (0..INTRODUCED_WITHIN).contains(&facts.now.seconds_since(since));
            if reason == Reason::WaitingForPeers && service.phase_started_at.is_some_and(is_recent) {
                step.wake_after = Some(AT_ONCE);
            }
            let message = if reason == Reason::Refused {
                why
            } else {
                format!("the identity of {} is not replaced yet: {why}", facts.pair)
            };
            step.condition = Some(Condition::no(reason, message));
            step.service = Some(service);
        }
        Ok(ready) => match (&facts.dry_run, &facts.pins) {
            (_, Err(why)) => {
                let message = format!("the identity of {} is not replaced yet: {why}", facts.pair);
                step.condition = Some(Condition::no(Reason::WaitingForNewProcess, message));
                step.service = Some(service);
            }
            (None, Ok(pins)) => {
                step.checks = pins.all().chain(&facts.left).map(|write| write.action(true)).collect();
            }
            (Some(Err(why)), Ok(_)) => {
                step.condition = Some(Condition::no(
                    Reason::PinWriteRefused,
                    format!(
                        "the identity of {} is not replaced yet: the API server would refuse a write that \
                         must follow ({why}); fix the cause",
                        facts.pair
                    ),
                ));
                step.service = Some(service);
            }
            (Some(Ok(())), Ok(_)) => {
                let planned = Replacement {
                    base_layout_version: Some(ready.base),
                    ..preconditions::swapped(old, ready.new, None)
                };
                step.condition = Some(apply::applying_condition(facts, old, ready.new));
                step.service = Some(intent(facts, service, Phase::Applying, planned));
                step.wake_after = Some(AT_ONCE);
            }
        },
    }
    step
}

/// What is written before anything is done: from here on it goes on by itself.
fn intent(
    facts: &Facts<'_>,
    service: NodeLocalService,
    phase: Phase,
    replacement: Replacement,
) -> NodeLocalService {
    NodeLocalService {
        garage_node_id: Some(replacement.old_node_id),
        pod_uid: facts.pod_uid.clone(),
        phase,
        phase_started_at: Some(facts.now),
        replacement: Some(replacement),
        ..service
    }
}

fn is_about(service: &NodeLocalService, pair: &Pair) -> bool {
    service.pair().as_ref() == Some(pair)
}

fn begin(pair: &Pair, now: Time) -> NodeLocalService {
    NodeLocalService {
        operation: ServiceOperation::ReplaceIdentity,
        ..crate::maintenance::hold::begin(pair, now)
    }
}

/// Without bootstrap peers a new process knows nobody, and nobody it.
fn introduce(facts: &Facts<'_>) -> Option<Action> {
    let process = facts.process.as_ref().ok()?;
    Some(Action::ConnectNodes {
        at: facts.introduce_at?,
        peers: vec![Peer { id: process.id, address: process.rpc }],
    })
}

pub use facts::read;
