//! Follows a rolling rebuild: which members remain, whose turn may begin, and when it is complete. Pure. Its rules are in
//! `docs/src/internals/rules/rebuild.md`.
//!
//! Each turn is a disk replacement, which `replace_disk` begins and carries out.

mod facts;
#[cfg(test)]
mod tests;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::rebuild::grow::Growth;
use holdfast_crds::operations::rebuild::{MemberRebuild, Turn};
use holdfast_crds::reports::conditions::{self, RebuildReason as Reason};
use holdfast_crds::reports::status::Time;

use crate::backend::OutdatedDisks;
pub(crate) use facts::{Input, plan};

/// The most names in a message.
const NAMED: usize = 5;

/// `MembersRebuilt`.
pub(crate) type Condition = conditions::Condition<Reason>;

/// A member of the site.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Member {
    name: String,
    id: Option<NodeId>,
    /// Whether it runs the engine of the spec; `None` if that is not known.
    has_engine: Option<bool>,
    disks: OutdatedDisks,
    /// Its generated GarageNode has yet to get the storage class or the size of the spec.
    is_behind: bool,
    /// U11: the volumes that a rebuild which copies would replace.
    growth: Growth,
    is_full: bool,
}

impl Member {
    fn differs(&self) -> bool {
        self.has_engine == Some(false) || self.disks != OutdatedDisks::None
    }
}

/// The turn that has begun and not ended.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Current {
    member: String,
    /// Its member was not asked to stop yet.
    is_before_hold: bool,
    /// When it, its hold or its proof last made progress.
    progress_at: Option<Time>,
}

/// The annotation `rebuild`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Request<'a> {
    None,
    Spent(&'a str),
    Open(&'a str),
}

/// The state of the site's proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    None,
    /// It is running, and last made progress at this time.
    Running(Option<Time>),
    /// It verifies the current layout.
    Valid,
}

/// What [`step`] decides from.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is one fact")]
struct Facts<'a> {
    now: Time,
    generation: i64,
    /// The engine of the spec.
    engine: &'a str,
    /// What the spec asks of the members.
    target: String,
    /// The annotation `rebuild-resumed` names the token.
    is_resumed: bool,
    /// A turn was cancelled, or does not continue until an administrator says so.
    is_interrupted: bool,
    /// U11: the rebuild copies volumes.
    copies: bool,
    /// The members run with different engines, whatever the request says.
    is_mixed: bool,
    request: Request<'a>,
    is_paused: bool,
    members: Vec<Member>,
    /// The identities that have a storage role.
    with_role: Vec<NodeId>,
    current: Option<Current>,
    proof: Proof,
    /// Why no member can be rebuilt until an administrator acts.
    possible: Result<(), String>,
    /// Why no turn may begin now.
    idle: Result<(), String>,
    /// The seconds without progress after which a rebuild is stalled.
    stalls_after: i64,
}

/// The next record and condition; `None` removes them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) record: Option<MemberRebuild>,
    pub(crate) condition: Option<Condition>,
}

fn step(facts: &Facts<'_>, previous: Option<&MemberRebuild>) -> Decision {
    let Request::Open(token) = facts.request else { return without_request(facts, previous) };
    let kept = previous.filter(|record| record.request_token.as_deref() == Some(token));
    let mut record = kept.cloned().unwrap_or_else(|| begin(facts, token, previous));
    let before = (record.remaining.clone(), record.current.clone());
    observe(facts, &mut record);
    // A cancelled turn leaves the old volume with a claim and a template that match the spec.
    let with_old_data = facts.members.iter().filter(|member| member.disks == OutdatedDisks::Data);
    for id in with_old_data.filter_map(|member| member.id) {
        if record.old_node_ids.contains(&id) && !record.old_data_node_ids.contains(&id) {
            record.old_data_node_ids.push(id);
        }
    }
    let of_work = match (&facts.current, facts.proof) {
        (Some(current), _) => current.progress_at,
        (None, Proof::Running(at)) if record.remaining.is_empty() => at,
        (None, _) => None,
    };
    let has_moved = before != (record.remaining.clone(), record.current.clone());
    // A time in the future was recorded before the clock was set back.
    let last = record.progress_at.filter(|_| !has_moved).max(of_work.filter(|_| !has_moved));
    record.progress_at = Some(last.map_or(facts.now, |at| at.min(facts.now)));
    let condition = decide(facts, &mut record);
    Decision { record: Some(record), condition: Some(condition) }
}

/// U6: a request rebuilds the members that differ from the spec, or all of them if none does and it does not turn another one back.
fn begin(facts: &Facts<'_>, token: &str, previous: Option<&MemberRebuild>) -> MemberRebuild {
    // The record of an earlier release has no target.
    let has_another_target = |it: &MemberRebuild| {
        it.target.as_ref().map_or(it.generation != facts.generation, |target| *target != facts.target)
    };
    let turns_back = previous.is_some_and(|it| it.completed_at.is_none() && has_another_target(it));
    let takes_all = !turns_back && !facts.members.iter().any(Member::differs);
    let chosen = facts.members.iter().filter(|member| !facts.copies && (takes_all || member.differs()));
    MemberRebuild {
        request_token: Some(token.to_owned()),
        target: Some(facts.target.clone()),
        old_node_ids: chosen.filter_map(|member| member.id).collect(),
        ..MemberRebuild::default()
    }
}

fn remaining<'f>(facts: &'f Facts<'_>, record: &MemberRebuild) -> Vec<&'f Member> {
    let is_left = |member: &&Member| {
        member.differs()
            || facts.copies && member.growth != Growth::default()
            // Admission lets that GarageNode follow a reverted spec only while the record lasts.
            || member.is_behind && record.request_token.is_none()
            || member.id.is_some_and(|id| record.old_node_ids.contains(&id))
            || facts.current.as_ref().is_some_and(|current| current.member == member.name)
    };
    facts.members.iter().filter(is_left).collect()
}

fn observe(facts: &Facts<'_>, record: &mut MemberRebuild) {
    if record.engine != facts.engine {
        (record.engine, record.generation) = (facts.engine.to_owned(), facts.generation);
    }
    if record.target.is_some() || facts.is_resumed {
        record.target = Some(facts.target.clone());
    }
    record.copies = facts.copies;
    record.remaining = remaining(facts, record).into_iter().map(|member| member.name.clone()).collect();
    record.current = facts.current.as_ref().map(|current| current.member.clone());
    record.next = None;
}

fn decide(facts: &Facts<'_>, record: &mut MemberRebuild) -> Condition {
    let all = facts.members.len();
    let done = format!("{} of {all} members are rebuilt", all - record.remaining.len());
    let unknown = facts.members.iter().find(|member| member.has_engine.is_none());
    let is_rebuilt = record.remaining.is_empty()
        && facts.current.is_none()
        && unknown.is_none()
        && !record.old_node_ids.iter().any(|id| facts.with_role.contains(id));
    if is_rebuilt && facts.proof == Proof::Valid && all > 0 {
        (record.completed_at, record.progress_at) = (Some(facts.now), None);
        record.old_node_ids.clear();
        record.old_data_node_ids.clear();
        return completed(record);
    }
    if facts.is_paused && facts.current.is_none() {
        record.progress_at = None;
        return Condition::no(Reason::Paused, format!("{done}, and the rebuild is paused"));
    }
    // While a member that is full is stopped, no write fails that would otherwise succeed.
    let next = remaining(facts, record).into_iter().min_by_key(|it| !(facts.copies && it.is_full)).and_then(
        |member| {
            let (replaces_data, keeps_metadata) = if facts.copies {
                (member.growth.data, member.growth.data && !member.growth.metadata)
            } else {
                (member.disks == OutdatedDisks::Data || record.old_data_node_ids.contains(&member.id?), false)
            };
            Some(Turn { member: member.name.clone(), node_id: member.id?, replaces_data, keeps_metadata })
        },
    );
    let waits = facts.is_interrupted || record.target.is_none();
    let resume = "`kubectl holdfast rebuild CLUSTER` resumes the rebuild";
    let (reason, what) = match (&facts.current, &facts.possible, &facts.idle, next) {
        (current, Err(why), ..) if current.as_ref().is_none_or(|it| it.is_before_hold) => {
            return Condition::no(Reason::Refused, format!("{done}, but {why}"));
        }
        (Some(current), ..) if facts.is_interrupted => {
            (Reason::Waiting, format!("the turn of {} is paused, and {resume}", current.member))
        }
        (Some(current), ..) => {
            let pause = if facts.is_paused { ", after which the rebuild pauses" } else { "" };
            (Reason::Rebuilding, format!("it is the turn of {}{pause}", current.member))
        }
        (None, _, Err(why), _) => (Reason::Blocked, why.clone()),
        (None, _, _, Some(next)) => {
            let what = format!("{} is next", next.member);
            record.next = Some(next);
            if waits {
                (Reason::Waiting, format!("{what}, and {resume}"))
            } else {
                (Reason::Rebuilding, what)
            }
        }
        _ if !is_rebuilt => {
            let what = unknown.map_or_else(
                || "an old identity still has its role; see NodeLocalPoolsReady".to_owned(),
                |member| format!("the database engine of {} is not known yet", member.name),
            );
            (Reason::Blocked, what)
        }
        _ if facts.proof == Proof::None && waits => {
            (Reason::Waiting, format!("the last proof is left, and {resume}"))
        }
        _ => (Reason::Rebuilding, "the last proof is running".to_owned()),
    };
    match record.progress_at.filter(|at| facts.now.seconds_since(*at) >= facts.stalls_after) {
        Some(at) => {
            Condition::no(Reason::Stalled, format!("{done}, and there was no progress since {at}: {what}"))
        }
        None => Condition::no(reason, format!("{done}: {what}")),
    }
}

fn completed(record: &MemberRebuild) -> Condition {
    let at = record.completed_at.map_or_default(|at| format!(" at {at}"));
    Condition::yes(Reason::Completed, format!("the members were rebuilt, and redundancy was verified{at}"))
}

/// U7: a site stays visibly partly rebuilt after its request was withdrawn, or lost with an earlier GarageCluster.
fn without_request(facts: &Facts<'_>, previous: Option<&MemberRebuild>) -> Decision {
    let is_spent = matches!(facts.request, Request::Spent(_));
    if let Some(record) = previous.filter(|record| record.completed_at.is_some() && !facts.is_mixed) {
        let is_its = record.request_token.as_deref().map(Request::Spent) == Some(facts.request);
        if is_its || !is_spent {
            return Decision { record: Some(record.clone()), condition: is_its.then(|| completed(record)) };
        }
    }
    let is_open = previous.is_some_and(|record| record.completed_at.is_none());
    let mut record = MemberRebuild {
        engine: previous.map_or_default(|record| record.engine.clone()),
        generation: previous.map_or(0, |record| record.generation),
        target: previous.and_then(|record| record.target.clone()),
        ..MemberRebuild::default()
    };
    observe(facts, &mut record);
    if (is_open || is_spent || facts.is_mixed) && !record.remaining.is_empty() {
        let (count, names) = (record.remaining.len(), &record.remaining);
        let more = if count > NAMED { " and others" } else { "" };
        let rest = record.current.as_ref().map_or_else(
            || "they keep what they have".to_owned(),
            |member| format!("the turn of {member} has not ended; see DiskReplaced"),
        );
        let message = format!(
            "{count} of {} members ({}{more}) do not have the engine, the storage class or the size of the spec, and no rebuild is \
             requested; {rest}",
            facts.members.len(),
            names[..count.min(NAMED)].join(", ")
        );
        return Decision {
            record: Some(record),
            condition: Some(Condition::no(Reason::Incomplete, message)),
        };
    }
    let spent = || {
        let message = "the token of the annotation rebuild was used before, or was in the manifest that created this GarageCluster, so \
                       nothing is rebuilt";
        Condition::no(Reason::Spent, message.to_owned())
    };
    Decision { record: None, condition: is_spent.then(spent) }
}
