//! The condition `NodeLocalPoolsReady` (N17).

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::{ONE_SHOT, PREFIX, annotation};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::requests::meant_request;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::reports::details::Details;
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
    PoolsReason::MovingIn,
];

/// The condition and its details. It has the first reason in the order above, and the messages of all problems and `warnings`.
pub(crate) fn from_problems(
    mut problems: Vec<Problem>,
    warnings: Vec<String>,
    members: usize,
) -> (Condition, Details) {
    let rank = |problem: &Problem| ORDER.iter().position(|r| *r == problem.reason).unwrap_or(ORDER.len());
    problems.sort_by_key(rank);
    problems.dedup();
    let (reason, found) = match (problems.first(), members) {
        (Some(first), _) => {
            (first.reason, list::separated(problems.iter().map(|it| &it.message), NAMED, "; "))
        }
        (None, 1) => (
            PoolsReason::Converged,
            "the one selected member is active, connected and in the layout".to_owned(),
        ),
        (None, _) => (
            PoolsReason::Converged,
            format!("all {members} selected members are active, connected and in the layout"),
        ),
    };
    let message = warnings.iter().fold(found, |message, warning| message + "; " + warning);
    let condition = match reason {
        PoolsReason::Converged => Condition::yes(reason, message),
        PoolsReason::NotObserved => Condition::unknown(reason, message),
        _ => Condition::no(reason, message),
    };
    let members_with = |reason: PoolsReason| {
        problems
            .iter()
            .filter(|it| it.reason == reason)
            .flat_map(|it| &it.member)
            .map(ToString::to_string)
            .collect()
    };
    let is_only = |member: &&MemberName| problems.iter().flat_map(|it| &it.member).all(|it| it == *member);
    let details = Details {
        failing_members: members_with(PoolsReason::MemberFails),
        in_old_pods: members_with(PoolsReason::MovingIn),
        affected_member: problems
            .first()
            .and_then(|it| it.member.as_ref().filter(is_only))
            .map(ToString::to_string),
        warnings,
        ..Details::default()
    };
    (condition, details)
}

/// Adds how many members run an older template. With `OnDelete`, a Pod gets the new one only when the administrator deletes
/// it.
pub(crate) fn note_outdated(warnings: &mut Vec<String>, members: &Roster<'_>) {
    let outdated = members
        .all
        .values()
        .filter(|member| member.pod.is_some_and(|pod| !pods::is_gated(pod) && !member.is_current))
        .count();
    if outdated > 0 {
        let runs = if outdated == 1 { "runs" } else { "run" };
        warnings.push(format!(
            "{outdated} of them {runs} an older configuration: see StorageRolloutReady for when they get \
             the new one"
        ));
    }
}

/// Names members whose data disk is clearly smaller than their capacity, by which Garage distributes data.
pub(crate) fn note_small(warnings: &mut Vec<String>, members: &Roster<'_>, garage: &GarageView) {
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
    if let Some(profile) = profile {
        let (whose, how) = (profile.capacity_owner, profile.lower_capacity);
        warnings.push(format!(
            "{} a data disk that is clearly smaller than {whose} capacity: lower the capacity to the \
             size that df shows{how}",
            list(&small, "has", "have")
        ));
    }
}

/// Warns about a running Garage of an untested major version, whatever the reason is: the version may be its cause.
pub(crate) fn note_untested(warnings: &mut Vec<String>, garage: &GarageView) {
    if let Some(warning) =
        garage.core.as_ref().ok().and_then(|core| crate::garage::version::untested(&core.nodes))
    {
        warnings.push(warning);
    }
}

/// Names members that do not see each other, although the node that was asked first sees both.
pub(crate) fn note_apart(warnings: &mut Vec<String>, apart: &[Apart<'_>]) {
    if let Some((viewer, unseen)) = apart.first() {
        let unseen: BTreeSet<MemberName> = unseen.iter().map(|member| member.name.clone()).collect();
        warnings.push(format!(
            "{} does not see {} up yet, and the operator is telling it where to find {}",
            viewer.name,
            list(&unseen, "", "").trim_end(),
            if unseen.len() == 1 { "it" } else { "them" },
        ));
    }
}

/// Answers requests that another operator would act on.
pub(crate) fn note_ignored(warnings: &mut Vec<String>, annotations: &BTreeMap<String, String>) {
    let asked = ONE_SHOT.into_iter().filter(|name| annotations.contains_key(&format!("{PREFIX}{name}")));
    let asked: Vec<&str> = asked.take(NAMED).collect();
    if !asked.is_empty() {
        warnings.push(format!(
            "this operator ignores the annotation {}: run the equivalent Garage command, and remove the \
             annotation",
            asked.join(", ")
        ));
    }
}

/// Flux shows no warnings, so only the status can say that a request was misspelled.
pub(crate) fn note_misspelled(warnings: &mut Vec<String>, annotations: &BTreeMap<String, String>) {
    if let Some((key, meant)) = annotations.keys().find_map(|key| Some((key, meant_request(key)?))) {
        warnings.push(format!("the annotation {key} has no effect: did you mean {meant}?"));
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
        let mut report = |problem: Problem| problems.push(problem.about(Some(member.name.clone())));
        if member.record.is_some_and(Record::is_suspended) {
            report(Problem::new(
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
            report(problem);
        } else if let Some(problem) = member.hindrance() {
            requeue = requeue.into_iter().chain(member.wake_after).min();
            report(problem);
        } else {
            match &input.observation.garage.core {
                Err(_) => {
                    silent = true;
                    member.machine_down().into_iter().for_each(report);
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
                        member.machine_down().filter(|_| !is_heard).into_iter().for_each(report);
                        continue;
                    };
                    report(member.machine_down().unwrap_or_else(|| {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_the_affected_one_only_if_no_other_has_a_problem() {
        use PoolsReason::{IdentityCollision, MemberFails, NodeNotReady, WaitingForLayoutSync};
        for (problems, affected, failing) in [
            (&[(NodeNotReady, "attic"), (WaitingForLayoutSync, "")][..], Some("attic"), &[][..]),
            (&[(NodeNotReady, "attic"), (NodeNotReady, "cellar")], None, &[]),
            (&[(IdentityCollision, ""), (NodeNotReady, "attic")], None, &[]),
            (&[(MemberFails, "attic"), (MemberFails, "cellar")], None, &["attic", "cellar"]),
        ] {
            let problem =
                |&(reason, member)| Problem::new(reason, String::new()).about(MemberName::on_claims(member));
            let (_, details) = from_problems(problems.iter().map(problem).collect(), Vec::new(), 3);
            assert_eq!(details.affected_member.as_deref(), affected, "{problems:?}");
            assert_eq!(details.failing_members, failing);
        }
    }
}
