//! Replaces a wiped member's identity in one layout version, and updates its records. Pure. The rules R1 to R12 are in
//! `docs/src/internals/rules/refill.md`.
//!
//! Each reconciliation decides from its observation and from `status.nodeLocalService`. The intent is written before
//! the layout is changed. From then on, each step follows from the *roles* in Garage and the pins in Kubernetes, never
//! from the response to an action. A process that is killed between two writes resumes.

mod apply;
mod facts;
mod pins;
mod preconditions;
pub(crate) mod several;
pub mod swap;

use std::time::Duration;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::VERIFY_REDUNDANCY;
use holdfast_crds::operations::requests::ReplaceRequest;
use holdfast_crds::reports::conditions::{self, IdentityReplacedReason as Reason};
use holdfast_crds::reports::status::{
    NodeLocalService, Replacement, ServiceOperation, ServicePhase as Phase, Time,
};

use crate::act::{Action, Peer};
pub(crate) use crate::backend::Pins;
pub use crate::backend::Write;
use crate::controller_runtime::requeue::{ACTIVE, AT_ONCE};
use crate::observe::{GarageView, Role};
use crate::operations::maintenance::Check;

#[cfg(test)]
mod tests;

/// Peers see a process as soon as it is introduced. If they do not after this many seconds, frequent polling does not help.
const INTRODUCED_WITHIN: i64 = 3;

/// The process that is to take the member's role. It runs in the member's current Pod, whose own Admin API reported the identity.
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
    pub pair: MemberName,
    /// The role that its own Node asks for.
    pub role: Role,
}

/// The inputs of a replacement. All of them come from one reconcile.
#[derive(Debug)]
pub struct Facts<'a> {
    /// The time of this reconcile.
    pub now: Time,
    /// The member whose identity is replaced.
    pub pair: MemberName,
    /// The current request.
    pub request: Option<&'a ReplaceRequest>,
    /// Admission would accept it now.
    pub allowed: Check,
    /// The operator is not suspended, and nothing else is working on the members.
    pub free: Check,
    /// What Garage said; the peers' own views included.
    pub garage: &'a GarageView,
    /// `replication.factor`.
    pub factor: usize,
    /// The successor of a member without a Node, or why there is none; `None` if the member has a Node.
    pub successor: Option<Result<Successor, Waits>>,
    /// Removes the records of a member without a Node, in this order. Its successor is recorded like any new member.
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
    /// Whether this operator runs the members, in which case the site's plan introduces the process to its peers.
    pub pools_managed: bool,
    /// Otherwise, the Admin API to which the new process is introduced.
    pub introduce_at: Option<std::net::SocketAddr>,
    /// The records of the member's identity, with the writes that change them; `Err` if they could not be read. The new identity
    /// is the one in the status, or else that of the new process.
    pub pins: Result<Pins, String>,
    /// The result of the dry runs in [`RefillStep::checks`]; `None` before they are performed.
    pub dry_run: Option<Check>,
}

/// `NodeLocalIdentityReplaced`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct RefillStep {
    /// The next `status.nodeLocalService`; `None` removes it.
    pub service: Option<NodeLocalService>,
    /// `NodeLocalIdentityReplaced`; `None` removes it.
    pub condition: Option<Condition>,
    /// Dry runs to perform before anything is written, after which the step is planned again with their result. If empty, this
    /// step is final.
    pub checks: Vec<Action>,
    /// To be performed after the status write has succeeded, until one is not executed.
    pub actions: Vec<Action>,
    /// The latest time for the next reconcile.
    pub wake_after: Option<Duration>,
}

/// Why a replacement does not continue.
pub type Waits = (Reason, String);

impl Facts<'_> {
    fn taken_over_by(&self) -> Option<&Successor> {
        self.successor.as_ref()?.as_ref().ok()
    }
}

/// Plans one reconcile of a replacement.
pub(crate) fn step(facts: &Facts<'_>, previous: Option<&NodeLocalService>) -> RefillStep {
    let ours = previous.filter(|maintenance| !maintenance.is_hold());
    let under_way = ours.and_then(|maintenance| Some((maintenance, maintenance.replacement.as_ref()?)));
    match under_way {
        Some((maintenance, replacement)) => match maintenance.phase {
            Phase::Applying => apply::applying(facts, maintenance, replacement),
            Phase::Settling => apply::settling(facts, maintenance, replacement),
            Phase::RepairingPins => pins::repair(facts, maintenance, replacement),
            Phase::Completed if is_answered(facts.request, maintenance) => {
                let mut step = RefillStep { service: Some(maintenance.clone()), ..RefillStep::default() };
                step.condition = Some(completed(&facts.pair, replacement, facts.garage));
                step
            }
            _ => waiting(facts, previous),
        },
        None => waiting(facts, previous),
    }
}

/// R5: whether the recorded replacement is complete, and no other one is requested.
pub(crate) fn is_answered(request: Option<&ReplaceRequest>, maintenance: &NodeLocalService) -> bool {
    let old = maintenance.replacement.as_ref().map(|replacement| replacement.old_node_id);
    maintenance.phase == Phase::Completed
        && request
            .is_none_or(|request| is_about(maintenance, &request.pair) && Some(request.old_node_id) == old)
}

/// The condition of a completed replacement (R6), which also reports if another client has undone it.
pub(crate) fn completed(member: &MemberName, replacement: &Replacement, garage: &GarageView) -> Condition {
    let old = replacement.old_node_id;
    let core = garage.core.as_ref().ok();
    if core.is_some_and(|core| core.layout.roles.contains_key(&old)) {
        return reappeared(member, old);
    }
    let new = replacement.new_node_id.map_or_else(|| "unknown".to_owned(), |id| id.short());
    Condition::yes(
        Reason::Replaced,
        format!(
            "do not touch another node unless FullyReplicated is True; a new value of {VERIFY_REDUNDANCY} \
             requests that proof. The old identity of {member} ({}) was replaced by a new one \
             ({new})",
            old.short(),
        ),
    )
}

fn reappeared(member: &MemberName, old: NodeId) -> Condition {
    Condition::no(
        Reason::IdentityReappeared,
        format!(
            "another client gave the replaced identity of {member} ({}) a role in the layout again. The \
             operator does not undo this: find out what applies layouts, and remove that role",
            old.short(),
        ),
    )
}

/// Changes nothing until all preconditions hold, and then records the intent first.
fn waiting(facts: &Facts<'_>, previous: Option<&NodeLocalService>) -> RefillStep {
    let Some(request) = facts.request else { return RefillStep::default() };
    let old = request.old_node_id;
    let previous = previous.filter(|maintenance| is_about(maintenance, &facts.pair));
    let maintenance = previous
        .filter(|maintenance| !maintenance.is_hold() && maintenance.phase == Phase::Waiting)
        .cloned()
        .unwrap_or_else(|| NodeLocalService {
            // The preceding hold may be requested again, to install the right disk.
            proven: previous.and_then(|maintenance| maintenance.proven),
            ..begin(&facts.pair, facts.now)
        });
    // The next reconcile reads this member live.
    let successor_node = facts.taken_over_by().map(|successor| successor.pair.to_record().2);
    let maintenance = NodeLocalService { successor_node, ..maintenance };
    let mut step = RefillStep { wake_after: Some(ACTIVE), ..RefillStep::default() };
    if let Some(done) = preconditions::applied_already(facts, old) {
        step.condition = Some(Condition::no(
            Reason::Settling,
            format!(
                "the new identity of {} already has the role of the old one; the layout is settling",
                facts.pair
            ),
        ));
        step.service = Some(intent(facts, maintenance, Phase::Settling, done));
        return step;
    }
    if let Some(moved) = preconditions::records_only(facts, old) {
        step.condition = Some(Condition::no(
            Reason::RepairingPins,
            format!(
                "neither identity of {} has a role in the layout: the operator records the new identity, \
                 which then joins as a new member",
                facts.pair
            ),
        ));
        step.service = Some(intent(facts, maintenance, Phase::RepairingPins, moved));
        return step;
    }
    match preconditions::check(facts, old, None)
        .and_then(|ready| preconditions::federation(facts.garage).map(|()| ready))
    {
        Err((reason, why)) => {
            if reason == Reason::WaitingForPeers && !facts.pools_managed {
                step.actions.extend(introduce(facts));
            }
            let is_recent = |since| (0..INTRODUCED_WITHIN).contains(&facts.now.seconds_since(since));
            if reason == Reason::WaitingForPeers && maintenance.phase_started_at.is_some_and(is_recent) {
                step.wake_after = Some(AT_ONCE);
            }
            let message = if reason == Reason::Refused {
                why
            } else {
                format!("the identity of {} is not replaced yet: {why}", facts.pair)
            };
            step.condition = Some(Condition::no(reason, message));
            step.service = Some(maintenance);
        }
        Ok(ready) => match (&facts.dry_run, &facts.pins) {
            (_, Err(why)) => {
                let message = format!("the identity of {} is not replaced yet: {why}", facts.pair);
                step.condition = Some(Condition::no(Reason::WaitingForNewProcess, message));
                step.service = Some(maintenance);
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
                step.service = Some(maintenance);
            }
            (Some(Ok(())), Ok(_)) => {
                let planned = Replacement {
                    base_layout_version: Some(ready.base),
                    ..preconditions::swapped(old, ready.new, None)
                };
                step.condition = Some(apply::applying_condition(facts, old, ready.new));
                step.service = Some(intent(facts, maintenance, Phase::Applying, planned));
                step.wake_after = Some(AT_ONCE);
            }
        },
    }
    step
}

/// The record that is written before any action. From then on, the replacement continues automatically.
fn intent(
    facts: &Facts<'_>,
    maintenance: NodeLocalService,
    phase: Phase,
    replacement: Replacement,
) -> NodeLocalService {
    NodeLocalService {
        garage_node_id: Some(replacement.old_node_id),
        pod_uid: facts.pod_uid.clone(),
        phase,
        phase_started_at: Some(facts.now),
        replacement: Some(replacement),
        ..maintenance
    }
}

fn is_about(maintenance: &NodeLocalService, member: &MemberName) -> bool {
    maintenance.member_name().as_ref() == Some(member)
}

fn begin(member: &MemberName, now: Time) -> NodeLocalService {
    NodeLocalService {
        operation: ServiceOperation::ReplaceIdentity,
        ..crate::operations::maintenance::hold::begin(member, now)
    }
}

/// Without bootstrap peers, a new process and the site do not know of each other.
fn introduce(facts: &Facts<'_>) -> Option<Action> {
    let process = facts.process.as_ref().ok()?;
    Some(Action::ConnectNodes {
        at: facts.introduce_at?,
        peers: vec![Peer { id: process.id, address: process.rpc }],
    })
}

pub use facts::read;
