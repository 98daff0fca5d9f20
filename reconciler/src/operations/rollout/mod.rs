//! Applies a change of the spec or of a token, or a requested restart, to the members one at a time. Pure. Its rules are N32 to N39,
//! N110 and N140 in `docs/src/internals/rules/members.md`.
//!
//! The workloads of both backends use `OnDelete`, so deleting a Pod updates it. The operator deletes one Pod at a time, when the site
//! can tolerate the loss of a node (`disruption`). It records each step in `status.memberRollout` before it acts.

mod restart;
mod snapshots;
#[cfg(test)]
mod tests;
mod tokens;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::operations::rollout::{MemberRollout, RenewalPhase as Phase, RenewedMember};
use holdfast_crds::reports::conditions::{self, OldTokenReason, RolloutReason as Reason};
use holdfast_crds::reports::status::Time;

use crate::act::{Action, Kind, Target};
pub(crate) use restart::Restart;
pub(crate) use snapshots::{Attempt, next_snapshot, snapshot_completed_at};
pub(crate) use snapshots::{Copied, Upgrade};
pub(crate) use snapshots::{Pending, Space};
pub(crate) use tokens::{OldToken, Tokens};

/// This many seconds after a Pod was to be deleted, no request from that time is still in flight.
const DELETED_WITHIN: i64 = 30;
/// If several sites share a layout, each storage node has a turn of this many seconds.
const TURN: i64 = 300;
/// Its Pod is deleted within this many seconds of its turn. In the remainder, every site notices that it is down: Garage keeps
/// the connection of a terminated Pod for up to two minutes.
const TURN_BEGINS: i64 = 60;
const SOON: Duration = Duration::from_secs(5);

/// What a rollout knows about a selected member.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Member {
    /// Its name.
    pub pair: MemberName,
    /// Its Pod, unless that is terminating.
    pub pod: Option<PodName>,
    /// That Pod is of the current template.
    pub is_current: bool,
    /// Its Garage runs.
    pub runs: bool,
    /// It runs, and its peers see it up.
    pub is_up: bool,
    /// Its Garage never started or keeps exiting, and no node sees it up.
    pub is_stuck: bool,
    /// Its identity, while it runs.
    pub node: Option<NodeId>,
    /// The current template has another Garage than its Pod.
    pub changes_version: bool,
    /// Its Node is cordoned, which is how reboot tools announce a reboot.
    pub is_cordoned: bool,
}

/// A Pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PodName {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
}

/// What the site's plan reports for a rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Pools {
    /// The members; `None` while the workloads do not match the spec yet, or their state is unknown.
    pub members: Option<Vec<Member>>,
    /// What of the spec is not taken, and what to do.
    pub refused: Option<String>,
    /// Why an outdated member would not start again.
    pub obstacle: Option<String>,
    /// `spec.updateStrategy` leaves the deletion of Pods to the administrator.
    pub by_hand: bool,
    /// The change of Garage's version, if there is one.
    pub upgrade: Upgrade,
    /// A digest that changes when a hand-written GarageNode is edited; `None` if there is none.
    pub written_nodes: Option<String>,
    /// The admin and metrics tokens; `None` while their Secrets cannot be read.
    pub tokens: Option<Tokens>,
    /// The request for a restart.
    pub restart: Restart,
    /// An outdated Pod is from before this release's defaults (N205).
    pub lacks_defaults: bool,
}

/// The Pod that `status.memberRollout` names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NamedPod {
    /// It is gone, or on its way out.
    Gone,
    /// The cache shows it, which may be behind.
    Cached {
        /// Whether the API server has it too, if that was checked (see [`is_overdue`]).
        is_there: Option<bool>,
    },
}

/// An operation that an administrator requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct First {
    /// What it is.
    pub what: String,
    /// A member is out for it, or its identity moves.
    pub is_under_way: bool,
    /// The member that has to run for it to go on.
    pub waits_for: Option<MemberName>,
}

/// What [`step`] decides from.
#[derive(Debug)]
pub(crate) struct Facts<'a> {
    /// Now.
    pub now: Time,
    /// `metadata.generation`.
    pub generation: i64,
    /// `status.observedGeneration`, whoever wrote it.
    pub observed_generation: Option<i64>,
    /// The members.
    pub pools: &'a Pools,
    /// Whether the site can do without one more node, or why not.
    pub allowed: Result<(), String>,
    /// Why it never can, by arithmetic.
    pub no_spare: Option<String>,
    /// The seconds between announcing the next member and deleting its Pod. By then, its clients are sent elsewhere, and a
    /// disruption that began on an earlier `DisruptionAllowed` is visible.
    pub leaves: i64,
    /// The Pod that is on record.
    pub named: NamedPod,
    /// An operation that an administrator requested, which takes precedence.
    pub first: Option<First>,
    /// All storage nodes of a layout that other sites share; empty if there is no other site.
    pub shared_with: &'a BTreeSet<NodeId>,
    /// Snapshot requests, by [`Pending::run`].
    pub copies: &'a BTreeMap<String, Copied>,
}

/// `StorageRolloutReady`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// What [`step`] decided.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RolloutDecision {
    /// The next `status.memberRollout`.
    pub record: MemberRollout,
    /// `StorageRolloutReady`.
    pub condition: Condition,
    /// `OldTokenAccepted`; `None` if no Pod has an old token.
    pub old_token: Option<conditions::Condition<OldTokenReason>>,
    /// The Pod to delete after the status write has succeeded.
    pub delete: Option<PodName>,
    /// The node whose metadata is to be copied, with its [`Pending::run`].
    pub copy: Option<(String, NodeId)>,
    /// The latest time for the next reconcile.
    pub wake_after: Option<Duration>,
}

impl RolloutDecision {
    /// The deletion as an action.
    pub(crate) fn action(&self, namespace: &str) -> Option<Action> {
        let pod = self.delete.as_ref()?;
        let target = Target::namespaced(Kind::Pod, namespace, &pod.name);
        Some(Action::Delete { target, uid: pod.uid.clone(), dry_run: false })
    }
}

/// Whether it is time to ask the API server about the Pod that was to be deleted. Either the deletion was lost, or the cache is
/// stale.
pub(crate) fn is_overdue(record: &MemberRollout, now: Time) -> bool {
    let deleting = record.member.as_ref().filter(|member| member.phase == Phase::Deleting);
    // A begin in the future means that the clock went back.
    deleting.is_some_and(|member| !(0..=DELETED_WITHIN).contains(&now.seconds_since(member.since)))
}

/// N32: plans one reconcile of a rollout. `previous` is `status.memberRollout` as it was read.
pub(crate) fn step(facts: &Facts<'_>, previous: Option<&MemberRollout>) -> RolloutDecision {
    let mut record = previous.cloned().unwrap_or_default();
    if previous.is_none() || facts.observed_generation > Some(record.observed_generation) {
        // A difference that predates the first observation is not rolled out automatically.
        record.settled_generation = facts.generation;
        record.settled_nodes = None;
        record.settled_tokens = None;
    }
    tokens::observe(facts.pools, &mut record);
    restart::observe(facts, &mut record);
    record.settled_nodes = record.settled_nodes.take().or_else(|| facts.pools.written_nodes.clone());
    record.observed_generation = facts.generation;
    let mut step = RolloutDecision {
        record,
        condition: Condition::no(Reason::Initializing, String::new()),
        old_token: None,
        delete: None,
        copy: None,
        wake_after: None,
    };
    let checked = decide(facts, &mut step);
    step.condition = match checked {
        Ok(message) => Condition::yes(Reason::Converged, message),
        Err((reason, message)) => Condition::no(reason, message),
    };
    restart::report_waiting(facts, &mut step);
    step.old_token = tokens::condition(facts, &step);
    let rolls = step.record.member.is_some()
        || step.condition.reason == Reason::RollingOut
        || step.condition.reason == Reason::Waiting && is_requested(facts, &step.record);
    step.record.since = step.record.since.filter(|_| rolls).or_else(|| rolls.then_some(facts.now));
    step
}

/// Whether an edit or a request for a restart asks for a rollout.
fn is_requested(facts: &Facts<'_>, record: &MemberRollout) -> bool {
    is_edited(facts, record) || !restart::remaining(facts.pools, record).is_empty()
}

/// The members that a rollout has yet to restart, and the words for them. A requested restart on its own takes only the members that it
/// names, so that a difference that appears meanwhile restarts none of them twice (N34).
fn outdated<'a>(
    facts: &Facts<'a>,
    members: &'a [Member],
    record: &MemberRollout,
) -> (Vec<&'a Member>, String) {
    let requested = restart::remaining(facts.pools, record);
    let takes_older = requested.is_empty() || is_edited(facts, record);
    let is_older = |member: &Member| takes_older && member.pod.is_some() && !member.is_current;
    let outdated: Vec<&Member> =
        members.iter().filter(|member| is_older(member) || requested.contains(&member.pair)).collect();
    let state = match (outdated.len() == 1, outdated.iter().all(|member| is_older(member))) {
        (true, true) => "runs an older configuration",
        (false, true) => "run an older configuration",
        (true, false) => "has yet to restart",
        (false, false) => "have yet to restart",
    };
    let words = format!("{} of {} members {state}", outdated.len(), members.len());
    (outdated, words)
}

/// Whether the cluster, a hand-written GarageNode, a token or the defaults have changed since the last rollout.
fn is_edited(facts: &Facts<'_>, record: &MemberRollout) -> bool {
    let nodes = &facts.pools.written_nodes;
    facts.generation > record.settled_generation
        || nodes.is_some() && *nodes != record.settled_nodes
        || tokens::is_pending(facts.pools, record)
        || facts.pools.lacks_defaults
}

fn decide(facts: &Facts<'_>, step: &mut RolloutDecision) -> Result<String, (Reason, String)> {
    follow(facts, &mut step.record);
    // It was not changed yet, and is chosen again below if it is still the next member.
    let leaving = step.record.member.take_if(|member| member.phase == Phase::Leaving);
    let Some(members) = &facts.pools.members else {
        return Err((
            Reason::Initializing,
            "the members' workloads do not match the spec yet; see NodeLocalPoolsReady".to_owned(),
        ));
    };
    let (outdated, old) = outdated(facts, members, &step.record);
    let withheld = snapshots::prepare(facts, step);
    if let Some(why) = &facts.pools.refused {
        return Err((Reason::Refused, why.clone()));
    }
    let stuck = stuck(members, &outdated, &step.record);
    // No client loses anything with a member that does not run.
    let no_spare = facts.no_spare.as_ref().filter(|_| stuck.is_none() || !is_requested(facts, &step.record));
    let rolls = !outdated.is_empty()
        && !facts.pools.by_hand
        && no_spare.is_none()
        && is_requested(facts, &step.record);
    // The generation is not settled while its image is withheld: it has yet to be rolled out.
    if let Some(wait) = withheld.as_ref().filter(|_| !rolls) {
        return Err(wait.clone());
    }
    if outdated.is_empty() {
        step.record.settled_generation = facts.generation;
        step.record.settled_nodes.clone_from(&facts.pools.written_nodes);
        return returned(facts, members, step);
    }
    let but_first = facts.pools.obstacle.as_ref().map_or_default(|why| format!(". For now, {why}"));
    if facts.pools.by_hand && facts.no_spare.is_none() {
        return Err((
            Reason::OnDelete,
            format!(
                "{old}, and spec.updateStrategy leaves the restarts to you: delete their Pods one at a \
                 time, each when DisruptionAllowed is True{but_first}"
            ),
        ));
    }
    if let Some(why) = no_spare.or(facts.no_spare.as_ref().filter(|_| facts.pools.by_hand)) {
        return Err((
            Reason::OnDelete,
            format!(
                "{old}, and {why}: delete their Pods one at a time, when clients can tolerate an \
                 interruption{but_first}"
            ),
        ));
    }
    if !is_requested(facts, &step.record) {
        return Err((
            Reason::Waiting,
            format!(
                "{old}. The spec did not change, so the rollout waits for the next change, such as setting \
                 spec.updateStrategy.type to RollingUpdate. You can also delete their Pods one at a time, \
                 each when DisruptionAllowed is True"
            ),
        ));
    }
    if let Some(restarted) = step.record.member.as_ref().filter(|member| member.phase == Phase::Deleting) {
        step.wake_after = Some(SOON);
        return Err((Reason::RollingOut, format!("{old}: {} is restarting", restarted.member())));
    }
    let goes_first = |first: &&First| match stuck {
        Some((stuck, _)) => first.is_under_way && first.waits_for.as_ref() != Some(&stuck.pair),
        None => true,
    };
    if let Some(first) = facts.first.as_ref().filter(goes_first) {
        return Err((Reason::Waiting, format!("{old}, but the rollout waits while {}", first.what)));
    }
    if let Some((stuck, pod)) = stuck {
        delete(facts, stuck, pod, step);
        return Err((
            Reason::RollingOut,
            format!("{old}: {} is not running, so the operator is replacing its Pod", stuck.pair),
        ));
    }
    // Snapshots go first, so that each member restarts once. If they are blocked, the rest of the spec may be what unblocks them,
    // but a version that the spec no longer asks for is not rolled out any further.
    let is_superseded = outdated.iter().any(|member| member.changes_version);
    if let Some(wait) = withheld.filter(|(reason, _)| *reason == Reason::RollingOut || is_superseded) {
        return Err(wait);
    }
    renew(facts, members, &outdated, leaving, &old, step)
}

/// A member that serves no data, and so can be restarted at once. It might still recover, so it must not get a configuration with
/// which another member failed. Therefore one of its group must already run with that configuration, or it was restarted last, or
/// it is the only one that is down, or none runs at all.
fn stuck<'a>(
    members: &[Member],
    outdated: &[&'a Member],
    record: &MemberRollout,
) -> Option<(&'a Member, &'a PodName)> {
    let is_tried = |member_name: &MemberName| {
        members.iter().any(|it| it.pair.is_in_group_of(member_name) && it.is_current && it.is_up)
    };
    let may = |member_name: &MemberName| match &record.member {
        Some(last) => last.member_name().as_ref() == Some(member_name),
        None => {
            members.iter().all(|other| other.is_up || other.pair == *member_name)
                || members.iter().all(|other| other.is_stuck)
        }
    };
    let member =
        outdated.iter().find(|member| member.is_stuck && (is_tried(&member.pair) || may(&member.pair)))?;
    Some((member, member.pod.as_ref()?))
}

/// Every member has a Pod of the current template, or will get one.
fn returned(
    facts: &Facts<'_>,
    members: &[Member],
    step: &mut RolloutDecision,
) -> Result<String, (Reason, String)> {
    if let Some(member) = &step.record.member {
        let name = member.member();
        let why = facts.allowed.as_ref().err().map_or("it has only just come back", String::as_str);
        return Err((Reason::RollingOut, format!("{name} was restarted last: {why}")));
    }
    match members.iter().find(|member| !member.runs) {
        Some(away) => {
            Err((Reason::Waiting, format!("{} is not running; see NodeLocalPoolsReady", away.pair)))
        }
        None if members.len() == 1 => Ok("the member runs the current configuration".to_owned()),
        None => Ok(format!("all {} members run the current configuration", members.len())),
    }
}

/// Advances the record of the restarting member by what was observed.
fn follow(facts: &Facts<'_>, record: &mut MemberRollout) {
    let is_overdue = is_overdue(record, facts.now);
    let Some(restarted) = &mut record.member else { return };
    match (restarted.phase, facts.named) {
        (Phase::Leaving | Phase::Deleting, NamedPod::Gone | NamedPod::Cached { is_there: Some(false) }) => {
            restarted.phase = Phase::Returning;
        }
        // Whoever was to delete it did not come to it.
        (Phase::Deleting, NamedPod::Cached { is_there: Some(true) }) if is_overdue => {
            (restarted.phase, restarted.since) = (Phase::Leaving, facts.now);
        }
        (Phase::Returning, NamedPod::Gone) if has_returned(facts, restarted) => {
            record.member = None;
            record.since = Some(facts.now);
        }
        _ => {}
    }
}

/// Its new Pod runs, and all have caught up. The first reconcile that sees a new Pod withdraws `DisruptionAllowed` automatically.
fn has_returned(facts: &Facts<'_>, restarted: &RenewedMember) -> bool {
    let Some(members) = &facts.pools.members else { return false };
    let waits = !facts.pools.by_hand && facts.no_spare.is_none();
    match members.iter().find(|member| Some(&member.pair) == restarted.member_name().as_ref()) {
        // It is no longer a member. `DisruptionAllowed` reports what the site lacks without it.
        None => true,
        Some(member) => member.runs && (facts.allowed.is_ok() || !waits),
    }
}

/// Chooses and restarts the next member, as far as this reconcile allows.
fn renew(
    facts: &Facts<'_>,
    members: &[Member],
    outdated: &[&Member],
    leaving: Option<RenewedMember>,
    old: &str,
    step: &mut RolloutDecision,
) -> Result<String, (Reason, String)> {
    let rolling = |what: String| Err((Reason::RollingOut, format!("{old}: {what}")));
    step.wake_after = Some(SOON);
    if let Some(renewed) = &step.record.member {
        let why = facts.allowed.as_ref().err().map_or("it is restarting", String::as_str);
        return rolling(format!("the next member waits for {}: {why}", renewed.member()));
    }
    let cordoned = members.iter().find(|member| member.is_cordoned).map(|member| {
        let member_name = &member.pair;
        let node = member_name
            .fixed_node()
            .map_or_else(|| format!("the Node of {member_name}"), |node| format!("Node {node}"));
        format!("{node} is cordoned, as before a reboot: uncordon it when that maintenance is finished")
    });
    if let Some(why) = facts.allowed.as_ref().err().or(cordoned.as_ref()).or(facts.pools.obstacle.as_ref()) {
        return Err((Reason::Waiting, format!("{old}, but no member may restart now: {why}")));
    }
    let named = leaving.as_ref().and_then(RenewedMember::member_name);
    let next =
        outdated.iter().find(|member| Some(&member.pair) == named.as_ref()).or_else(|| outdated.first());
    let Some((member, pod)) = next.and_then(|member| Some((member, member.pod.as_ref()?))) else {
        return rolling("the operator is choosing the next member".to_owned());
    };
    let member_name = &member.pair;
    if member.changes_version {
        snapshots::before_deletion(facts, member_name, step)
            .map_err(|(reason, why)| (reason, format!("{old}: {why}")))?;
    }
    let turn =
        || rolling(format!("{member_name} is next, and waits for its turn among the nodes of all sites"));
    // Another one has to be named first.
    let Some(leaving) = leaving.filter(|leaving| leaving.pod_uid == pod.uid) else {
        if !has_turn(facts, member.node, facts.now.plus_seconds(facts.leaves)) {
            return turn();
        }
        step.record.member = Some(restart_of(facts, member, pod, Phase::Leaving));
        return rolling(format!("{member_name} is next, and its clients are being sent to other members"));
    };
    if facts.now.seconds_since(leaving.since) < facts.leaves {
        step.record.member = Some(leaving);
        return rolling(format!("{member_name} is next, and its clients are being sent to other members"));
    }
    if !has_turn(facts, member.node, facts.now) {
        return turn();
    }
    delete(facts, member, pod, step);
    rolling(format!("{member_name} is restarting"))
}

fn restart_of(facts: &Facts<'_>, member: &Member, pod: &PodName, phase: Phase) -> RenewedMember {
    let (garage_node, pool, kubernetes_node) = member.pair.to_record();
    RenewedMember { pool, kubernetes_node, garage_node, pod_uid: pod.uid.clone(), phase, since: facts.now }
}

fn delete(facts: &Facts<'_>, member: &Member, pod: &PodName, step: &mut RolloutDecision) {
    step.record.member = Some(restart_of(facts, member, pod, Phase::Deleting));
    step.delete = Some(pod.clone());
    step.wake_after = Some(SOON);
}

/// Sites that share a layout get a change at the same time, and each notices the others' actions late. So their nodes take turns
/// by the clock, in an order that all of them know.
fn has_turn(facts: &Facts<'_>, node: Option<NodeId>, at: Time) -> bool {
    let all = i64::try_from(facts.shared_with.len()).unwrap_or(i64::MAX);
    let Some(place) = facts.shared_with.iter().position(|other| Some(*other) == node) else {
        return all == 0;
    };
    let second = at.as_second();
    i64::try_from(place).is_ok_and(|place| second.div_euclid(TURN).rem_euclid(all) == place)
        && second.rem_euclid(TURN) < TURN_BEGINS
}
