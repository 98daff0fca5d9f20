//! Removes a storage member from a site that has more nodes than it needs. Pure. The rules D1 to D17 are in
//! `docs/src/internals/rules/removal.md`.
//!
//! ```text
//! Waiting -> Applying -> Settling -> Moving -> Verifying -> Stopping -> Cleaning -> Removed
//! layout.rs ------------------------ handover.rs --------- end.rs ------------------------
//! ```
//!
//! `heir.rs` has what differs if the member hands over to a successor.
//!
//! Each phase is written to the status before anything is done in it, and each step follows from what Garage and
//! Kubernetes show, never from the response to an action.

mod end;
mod facts;
mod handover;
mod heir;
mod layout;
mod member;
mod preconditions;
mod receivers;
mod record;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::annotation::node::ACKNOWLEDGE_LOST_SOURCE;
use holdfast_crds::operations::content::ContentProof;
use holdfast_crds::operations::removal::fit::Disk;
use holdfast_crds::operations::removal::{Removal, RemovalPhase as Phase};
use holdfast_crds::reports::conditions::{self, RemovalReason as Reason};
use holdfast_crds::reports::databases::DatabaseRecord;
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::units::count;

pub(crate) use facts::Context;
pub(crate) use record::{Outcome, is_active, plan};

use crate::act::Action;
use crate::observe::{Core, GarageView, evaluate};
use crate::operations::maintenance::Check;
use crate::operations::proof::Timings;
use crate::site::runtime::layout::unsettled;

/// `MemberRemoved`.
pub(crate) type Condition = conditions::Condition<Reason>;
/// Why a removal does not continue.
type Waits = (Reason, String);

/// What a removal decides from. All of it comes from one reconciliation.
#[derive(Debug)]
struct Facts<'a> {
    now: Time,
    timings: &'a Timings,
    garage: &'a GarageView,
    /// The removal is still requested.
    requested: bool,
    /// The identity whose loss the administrator acknowledged.
    acknowledged: Option<NodeId>,
    /// The site and the request allow a removal to begin.
    allowed: Check,
    /// No hold, replacement or rollout is in progress.
    idle: Check,
    /// Nobody has suspended the operator or is working on the members, and the clock is right.
    free: Check,
    /// The site can do without a dead member.
    spares_a_dead_node: Check,
    factor: usize,
    min_zones: Option<i32>,
    /// The data disks that Garage reports.
    disks: BTreeMap<NodeId, Disk>,
    /// The Node of each member.
    machines: BTreeMap<NodeId, String>,
    /// The identities of the other members.
    others: BTreeSet<NodeId>,
    /// The nodes whose metadata may be lost.
    suspects: BTreeSet<NodeId>,
    /// The member's database as it was recorded while it had its role.
    database: Option<DatabaseRecord>,
    /// The process of each member that runs without `data_fsync`.
    unsynced: BTreeMap<NodeId, String>,
    /// The process of each member that runs.
    processes: BTreeMap<NodeId, String>,
    /// The request asks for a proof of content.
    reads_content: bool,
    /// The proof of content, as it is stored.
    content: Option<&'a ContentProof>,
    proof: Proof,
    member: Member,
    /// The other member in its place.
    heir: Option<heir::Heir>,
}

impl Facts<'_> {
    const fn is_federated(&self) -> bool {
        self.garage.other_sites.proofs_since.is_some()
    }

    /// Whether the member has the role that the removal takes first. One with an heir stays a gateway.
    fn has_role(&self, core: &Core, id: NodeId) -> bool {
        if self.heir.is_some() { heir::stores(core, id) } else { core.layout.roles.contains_key(&id) }
    }
}

/// The state of the proof after this reconciliation.
#[derive(Debug, Clone, Copy, Default)]
struct Proof {
    /// The layout version and the start of the proof that is True. In a federation, it is the oldest start among all sites.
    verified: Option<(LayoutVersion, Time)>,
    /// It cannot continue without an administrator.
    is_stuck: bool,
}

/// The member in Kubernetes.
#[derive(Debug, Clone)]
struct Member {
    /// The client Service routes to it, and could route to others instead.
    has_clients: bool,
    /// The client Service routes to it, and to no other.
    is_last_endpoint: bool,
    /// What remains to be done so that its claims outlive its GarageNode.
    retain: Vec<Action>,
    /// Deletes the Pod that may still have client connections.
    disconnect: Option<Action>,
    /// What remains to be done to stop it.
    stop: Vec<Action>,
    /// It has no Pod.
    stopped: Check,
    /// What remains to be done to remove its records, in order.
    cleanup: Result<Vec<Action>, String>,
}

/// What [`step`] decided.
#[derive(Debug, Clone, PartialEq)]
struct RemovalStep {
    /// The next record; `None` if nothing was changed and nothing is requested.
    removal: Option<Removal>,
    condition: Option<Condition>,
    /// To be done in this order after the status is written. The first that fails ends the list.
    actions: Vec<Action>,
}

impl RemovalStep {
    fn stay(removal: &Removal, reason: Reason, message: String) -> Self {
        Self {
            removal: Some(removal.clone()),
            condition: Some(Condition::no(reason, message)),
            actions: Vec::new(),
        }
    }

    /// A step of a removal that has begun. Every such message first says that the disk is still needed.
    fn keep(removal: &Removal, reason: Reason, why: &str) -> Self {
        Self::stay(removal, reason, format!("keep the disk of {}: {why}", removal.member))
    }

    /// A step that leaves the record as it is.
    fn waiting(removal: &Removal, reason: Reason, why: &str) -> Self {
        match removal.phase {
            Phase::Waiting => {
                Self::stay(removal, reason, format!("{} is not being removed yet: {why}", removal.member))
            }
            _ => Self::keep(removal, reason, why),
        }
    }

    fn with(self, actions: impl IntoIterator<Item = Action>) -> Self {
        Self { actions: actions.into_iter().collect(), ..self }
    }
}

fn enter(removal: &Removal, phase: Phase, now: Time) -> Removal {
    Removal { phase, since: now, remaining: None, last_progress_at: None, ..removal.clone() }
}

/// Whether progress was recorded so recently that more of it is not worth a write.
fn has_recent_progress(facts: &Facts<'_>, removal: &Removal) -> bool {
    removal
        .last_progress_at
        .is_some_and(|at| (0..facts.timings.progress_step).contains(&facts.now.seconds_since(at)))
}

/// One reconciliation of a removal that has not ended.
fn step(facts: &Facts<'_>, removal: &Removal) -> RemovalStep {
    if !facts.requested
        && let Some(step) = end::withdraw(facts, removal)
    {
        return step;
    }
    let removal = &receivers::follow(facts, removal);
    let step =
        advance(facts, removal).unwrap_or_else(|(reason, why)| RemovalStep::waiting(removal, reason, &why));
    mark_stalled(facts, step)
}

fn advance(facts: &Facts<'_>, removal: &Removal) -> Result<RemovalStep, Waits> {
    if removal.phase == Phase::Waiting {
        facts.allowed.clone().map_err(|why| (Reason::Refused, why))?;
    }
    facts.free.clone().map_err(|why| (Reason::WaitingForOtherOperation, why))?;
    let core = facts.garage.core.as_ref();
    let core = core.map_err(|why| (Reason::NotObserved, why.describe()))?;
    if let Some(seen) = removal.layout_version.filter(|seen| core.layout.version < *seen) {
        return Err((Reason::NotObserved, format!("no node that answered has layout version {seen} yet")));
    }
    if let (Phase::Moving | Phase::Verifying, Some(id), Some(_)) =
        (removal.phase, removal.node_id, &facts.heir)
        && !facts.has_role(core, id)
        && is_lost(facts, core, removal, id)?
        && let Some(step) = heir::drop_gateway(facts, core, removal, id)?
    {
        return Ok(step);
    }
    match (removal.phase, removal.node_id) {
        (Phase::Waiting, None) => end::without_identity(facts, core, removal),
        (Phase::Waiting, Some(id)) => layout::begin(facts, core, removal, id),
        (Phase::Applying, Some(id)) => layout::apply(facts, core, removal, id),
        (_, Some(id)) if facts.has_role(core, id) => Ok(end::has_a_role_again(facts, removal, id)),
        (Phase::Settling, Some(id)) => layout::settle(facts, core, removal, id),
        (Phase::Moving, Some(id)) => handover::wait(facts, core, removal, id),
        (Phase::Verifying, Some(id)) => handover::verify(facts, core, removal, id),
        (Phase::Stopping, _) => end::stop(facts, core, removal),
        (Phase::Cleaning, _) => end::clean(facts, core, removal),
        _ => Err((
            Reason::Stalled,
            "status.memberRemoval.current lacks its identity; withdraw the request".to_owned(),
        )),
    }
}

/// D7: whether the member is down and its loss is acknowledged. An acknowledged member that runs hands over its data like any other.
fn is_lost(facts: &Facts<'_>, core: &Core, removal: &Removal, id: NodeId) -> Result<bool, Waits> {
    if evaluate::is_seen_up(facts.garage, core, id) {
        return Ok(false);
    }
    let reason = if removal.phase == Phase::Waiting { Reason::Refused } else { Reason::MemberDown };
    if facts.heir.is_some() {
        // A8: once the layout has settled, the heir has the metadata, and the proof finds every block that it lacks.
        let is_early = matches!(removal.phase, Phase::Waiting | Phase::Applying | Phase::Settling);
        if heir::stores(core, id) || is_early && unsettled(core).is_some() {
            let why = "it is down before it has handed over its metadata; bring it back, or see 'A member dies meanwhile' in the manual";
            return Err((reason, why.to_owned()));
        }
    } else if let (Err(why), None) = (&facts.spares_a_dead_node, removal.proof_after) {
        return Err((reason, format!("it is down, and {why}; bring it back")));
    }
    if facts.acknowledged == Some(id) {
        return Ok(true);
    }
    Err((
        reason,
        format!(
            "it is down, and must run to hand over its data. Only if its disk is lost, run `kubectl holdfast remove CLUSTER MEMBER` with --lost, \
             or set {ACKNOWLEDGE_LOST_SOURCE} on its GarageNode to its identity"
        ),
    ))
}

/// D12: a removal that makes no progress needs an administrator. The proof has its own measure of progress.
fn mark_stalled(facts: &Facts<'_>, mut step: RemovalStep) -> RemovalStep {
    let (Some(removal), Some(condition)) = (&step.removal, &mut step.condition) else { return step };
    // A refusal and another operation have their own alerts.
    let waits_for_the_site = removal.phase == Phase::Waiting
        && matches!(condition.reason, Reason::WaitingForNodes | Reason::WaitingForLayout);
    if !(removal.phase.is_under_way() || waits_for_the_site)
        || matches!(condition.reason, Reason::Verifying | Reason::Stalled | Reason::WaitingForData)
    {
        return step;
    }
    let blocks_due = removal.emptied_at.map(|at| at.plus_seconds(facts.timings.quiet_min));
    let last = [removal.last_progress_at, blocks_due].into_iter().flatten().fold(removal.since, Time::max);
    if facts.now.seconds_since(last) >= facts.timings.stalled {
        condition.reason = Reason::Stalled;
        condition.message =
            format!("{}; no progress for {}", condition.message, count(facts.timings.stalled / 60, "minute"));
    }
    step
}
