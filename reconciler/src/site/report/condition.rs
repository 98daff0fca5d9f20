//! The condition `NodeLocalPoolsReady` (N17).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{ONE_SHOT, PREFIX, annotation};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::requests::meant_request;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::text::list;
use jiff::SignedDuration;

use crate::observe::{GarageView, evaluate};
use crate::site::desired::spec::ClusterView;
use crate::site::members::disk_check;
use crate::site::members::member::{Member, Roster, list};
use crate::site::members::record::Record;
use crate::site::problem::{Condition, Problem};
use crate::site::runtime::connect::Apart;
use crate::site::{Input, pods};

/// The maximum number of problems in one message.
const NAMED: usize = 4;

/// Which reason is shown first.
const ORDER: &[PoolsReason] = &[
    PoolsReason::Suspended,
    PoolsReason::MemberFails,
    PoolsReason::BlocksWithoutMetadata,
    PoolsReason::DiskRefused,
    PoolsReason::ConfigurationInvalid,
    PoolsReason::IdentityCollision,
    PoolsReason::RecordDamaged,
    PoolsReason::UnsafeChange,
    PoolsReason::MemberLimitExceeded,
    PoolsReason::SelectorConflict,
    PoolsReason::HostPathConflict,
    PoolsReason::NotManaged,
    PoolsReason::RemovalNotManaged,
    PoolsReason::NoNodesSelected,
    PoolsReason::NodeNotReady,
    PoolsReason::Stopping,
    PoolsReason::OutOfService,
    PoolsReason::WaitingForReplacement,
    PoolsReason::MarkerMissing,
    PoolsReason::VolumeUnavailable,
    PoolsReason::PodRefused,
    PoolsReason::WaitingForPreviousNodeLocalPoolPod,
    PoolsReason::WaitingForData,
    PoolsReason::WaitingForMembers,
    PoolsReason::WaitingForLayoutSync,
    PoolsReason::NotObserved,
];

/// The condition from everything that was found: the first reason in the order above, and the
/// messages of all.
pub(crate) fn from_problems(mut problems: Vec<Problem>, members: usize) -> Condition {
    let rank = |problem: &Problem| ORDER.iter().position(|r| *r == problem.reason).unwrap_or(ORDER.len());
    problems.sort_by_key(rank);
    problems.dedup();
    let Some(first) = problems.first() else {
        let message = match members {
            1 => "the one selected member is active, connected and in the layout".to_owned(),
            _ => format!("all {members} selected members are active, connected and in the layout"),
        };
        return Condition::yes(PoolsReason::Converged, message);
    };
    let reason = first.reason;
    let message = list::separated(problems.iter().map(|problem| &problem.message), NAMED, "; ");
    match reason {
        PoolsReason::NotObserved => Condition::unknown(reason, message),
        _ => Condition::no(reason, message),
    }
}

/// Adds how many members run an older template. With `OnDelete`, a Pod gets the new one only when the administrator deletes
/// it.
pub(crate) fn note_outdated(condition: &mut Condition, members: &Roster<'_>) {
    let outdated = members
        .all
        .values()
        .filter(|member| member.pod.is_some_and(|pod| !pods::is_gated(pod) && !member.is_current))
        .count();
    if condition.reason == PoolsReason::Converged && outdated > 0 {
        let runs = if outdated == 1 { "runs" } else { "run" };
        let _ = write!(
            condition.message,
            "; {outdated} of them {runs} an older configuration: see StorageRolloutReady for when they get \
             the new one"
        );
    }
}

/// Names members whose data disk is clearly smaller than their capacity, by which Garage distributes data.
pub(crate) fn note_small(condition: &mut Condition, members: &Roster<'_>, garage: &GarageView) {
    let Ok(core) = &garage.core else { return };
    let is_small = |member: &&Member<'_>| {
        let state = member.identity().and_then(|id| core.nodes.get(&id));
        let disk = state.and_then(|state| state.data_partition);
        disk.is_some_and(|disk| evaluate::is_clearly_smaller(disk.total, member.capacity))
    };
    let small = members.all.values().filter(is_small).take(NAMED);
    // Of members with different backends, the one with the most to say decides the advice.
    let profile = small.clone().map(|member| member.profile).max_by_key(|it| it.lower_capacity.len());
    let small: BTreeSet<MemberName> = small.map(|member| member.name.clone()).collect();
    if let Some(profile) = profile.filter(|_| condition.reason == PoolsReason::Converged) {
        let (whose, how) = (profile.capacity_owner, profile.lower_capacity);
        let _ = write!(
            condition.message,
            "; {} a data disk that is clearly smaller than {whose} capacity: lower the capacity to the \
             size that df shows{how}",
            list(&small, "has", "have")
        );
    }
}

/// Warns about a running Garage of an untested major version, whatever the reason is: the version may be its cause.
pub(crate) fn note_untested(condition: &mut Condition, garage: &GarageView) {
    if let Some(warning) =
        garage.core.as_ref().ok().and_then(|core| crate::garage::version::untested(&core.nodes))
    {
        let _ = write!(condition.message, "; {warning}");
    }
}

/// Names members that do not see each other, although the node that was asked first sees both.
pub(crate) fn note_apart(condition: &mut Condition, apart: &[Apart<'_>]) {
    if condition.reason == PoolsReason::Converged
        && let Some((viewer, unseen)) = apart.first()
    {
        let unseen: BTreeSet<MemberName> = unseen.iter().map(|member| member.name.clone()).collect();
        let _ = write!(
            condition.message,
            "; {} does not see {} up yet, and the operator is telling it where to find {}",
            viewer.name,
            list(&unseen, "", "").trim_end(),
            if unseen.len() == 1 { "it" } else { "them" },
        );
    }
}

/// Answers requests that another operator would act on.
pub(crate) fn note_ignored(condition: &mut Condition, annotations: &BTreeMap<String, String>) {
    let asked = ONE_SHOT.into_iter().filter(|name| annotations.contains_key(&format!("{PREFIX}{name}")));
    let asked: Vec<&str> = asked.take(NAMED).collect();
    if condition.reason == PoolsReason::Converged && !asked.is_empty() {
        let _ = write!(
            condition.message,
            "; this operator ignores the annotation {}: run the equivalent Garage command, and remove the \
             annotation",
            asked.join(", ")
        );
    }
    // Flux shows no warnings, so only the status can say that a request was misspelled.
    if let Some((key, meant)) = annotations.keys().find_map(|key| Some((key, meant_request(key)?))) {
        let _ = write!(condition.message, "; the annotation {key} has no effect: did you mean {meant}?");
    }
}

/// Whether progress requires manual action.
pub(crate) const fn is_failure(reason: PoolsReason) -> bool {
    matches!(
        reason,
        PoolsReason::ConfigurationInvalid
            | PoolsReason::IdentityCollision
            | PoolsReason::RecordDamaged
            | PoolsReason::MemberLimitExceeded
            | PoolsReason::SelectorConflict
            | PoolsReason::HostPathConflict
    )
}

/// Another operator's operations on a member or the layout. While there is one, no Node is activated and no layout is
/// written (N4).
pub(crate) fn external_operations(
    cluster: &ClusterView,
    records: &BTreeMap<MemberName, Record>,
) -> Vec<Problem> {
    let mut operations: Vec<Problem> = cluster
        .other_operations()
        .into_iter()
        .map(|what| {
            Problem::new(
                PoolsReason::WaitingForLayoutSync,
                format!(
                    "{what} belongs to another operator: members and the layout are not changed until it \
                     is gone"
                ),
            )
        })
        .collect();
    for (member, record) in records {
        if let Some(what) = record.external_operation() {
            operations.push(Problem::new(
                PoolsReason::RemovalNotManaged,
                format!(
                    "GarageNode {} ({member}) has the annotation {what}, which another operator must handle",
                    record.name
                ),
            ));
        }
    }
    operations
}

/// Reports every member that is not ready yet. Returns when a timer will next change the report.
pub(crate) fn waiting(
    members: &Roster<'_>,
    input: &Input<'_>,
    problems: &mut Vec<Problem>,
) -> Option<SignedDuration> {
    let mut requeue = None;
    let mut silent = false;
    // MemberRemoved reports on the member that is being removed.
    let stays = |member: &&Member<'_>| {
        !crate::site::members::removed::is_leaving(&input.observation.kubernetes, &member.name)
    };
    for member in members.all.values().filter(stays) {
        if member.record.is_some_and(Record::is_suspended) {
            problems.push(Problem::new(
                PoolsReason::Suspended,
                format!(
                    "{} is suspended: the operator changes nothing and launches no repair there",
                    member.name
                ),
            ));
            continue;
        }
        if member.pod.is_some_and(|pod| disk_check::is_provisional(pod, input)) {
            continue;
        }
        if let Some(problem) = different_identity(member, input) {
            problems.push(problem);
        } else if let Some(problem) = member.hindrance() {
            requeue = requeue.into_iter().chain(member.wake_after).min();
            problems.push(problem);
        } else {
            match &input.observation.garage.core {
                Err(_) => {
                    silent = true;
                    problems.extend(member.machine_down());
                }
                Ok(core) => {
                    let Some(id) = member.identity() else { continue };
                    let what = if !core.nodes.get(&id).is_some_and(|node| node.is_up) {
                        "is not connected to its peers"
                    } else if !core.layout.roles.contains_key(&id) {
                        "is not in the layout"
                    } else {
                        // Garage counts a machine without power as up for over a minute.
                        let is_heard =
                            evaluate::is_heard(&input.observation.garage, core, id, evaluate::SILENT_AFTER);
                        problems.extend(member.machine_down().filter(|_| !is_heard));
                        continue;
                    };
                    problems.push(member.machine_down().unwrap_or_else(|| {
                        Problem::new(
                            PoolsReason::WaitingForMembers,
                            format!("{} ({}) {what}", member.name, id.short()),
                        )
                    }));
                }
            }
        }
    }
    if silent && let Err(error) = &input.observation.garage.core {
        problems.push(Problem::new(PoolsReason::NotObserved, error.describe()));
    }
    requeue
}

/// A process under another identity than recorded (N10): nothing is inferred from it.
fn different_identity(member: &Member<'_>, input: &Input<'_>) -> Option<Problem> {
    let (recorded, actual) = member.other_identity()?;
    if crate::site::members::identity::replacement(input)
        .is_some_and(|(member_name, ..)| member_name == member.name)
    {
        return Some(Problem::new(
            PoolsReason::WaitingForReplacement,
            format!("the identity of {} is being replaced", member.name),
        ));
    }
    if input.observation.kubernetes.cluster.has_retired(actual) {
        let message = format!(
            "{} runs on the disk of an identity that was replaced or removed ({}), which can bring deleted objects back. It gets no \
             role. {} the member, and put its current disk back",
            member.name,
            actual.short(),
            if Remedies::of(&input.observation.kubernetes.cluster).permit(Remedy::Rescue) {
                "Hold"
            } else {
                "Stop"
            }
        );
        return Some(Problem::new(PoolsReason::DiskRefused, message));
    }
    Some(Problem::new(
        PoolsReason::WaitingForReplacement,
        format!(
            "{} reports an identity ({}) that differs from its recorded one ({}), so it is kept out of the \
             layout. If you wiped or replaced its disk on purpose, set the annotation {}={}/{recorded}. \
             Otherwise, put the correct disk back",
            member.name,
            actual.short(),
            recorded.short(),
            annotation::cluster::REPLACE_IDENTITY,
            member.name,
        ),
    ))
}
