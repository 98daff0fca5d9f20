//! A replacement that adds a successor first (A1 to A10 in `docs/src/internals/rules/successor.md`).
//!
//! This module creates and checks the successor's claims, and then only advances the record. The default group starts the successor
//! from the step `Add` on, and the removal moves the data from the step `Move` on.

pub(super) mod begin;
pub(super) mod claims;

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::removal::{RemovalPhase, acknowledged};
use holdfast_crds::operations::replace_disk::Step;
use holdfast_crds::reports::conditions::{ConditionType, RemovalReason};
use holdfast_crds::text::list;
use holdfast_crds::text::units::count;

use super::helper_pod::{State as Check, state};
use super::next::{Next, RESCHEDULE_SECONDS, StepInputs, age, remove};
use super::{case, check, requests};
use crate::act::Action;
use crate::site::resources::clients::is_sent_to;
use crate::site_requests::verdict::{self, Verdict};

/// The most objects that a condition names.
pub(crate) const NAMED_OBJECTS: usize = 10;

/// The next action. Pure.
pub(super) fn next(facts: &StepInputs, successor: &MemberName) -> Next {
    let StepInputs { site, record, .. } = facts;
    let is_shared = site.cluster.partner_of(&record.member).is_some();
    let is_stopped = site.cluster.excluded_members().contains(&record.member);
    let advance = |step| Next::Write(requests::store(Some(&facts.at(step))));
    if record.step == Step::NewDisks {
        // Beside a member without a role, the Service selects only Pods with the label (N155).
        let keeps_clients = site.machines.pods.iter().any(is_sent_to);
        return match new_claims(facts, successor) {
            Some(next) => next,
            None if keeps_clients => advance(Step::Add),
            None => Next::Wait("no member has been admitted to the client Service yet".to_owned()),
        };
    }
    if let Some(next) = facts.tidy() {
        return next;
    }
    match record.step {
        Step::Add if is_shared && site.record_of(successor).is_some_and(case::is_connected) => advance(Step::Move),
        Step::Add => follow(facts, ConditionType::NodeLocalPoolsReady),
        Step::Move | Step::Cancel if record.has_left(&site.cluster) => advance(Step::Retire),
        Step::Move if is_stopped => advance(Step::Retire),
        // Another client has given it a role again, or its successor has lost its own.
        Step::Retire if is_shared && !is_stopped => advance(Step::Move),
        Step::Cancel if !is_shared => match &facts.disks.rearrange {
            Ok(Some(next)) => next.clone(),
            _ => advance(Step::Cancelled),
        },
        Step::Retire if record.has_left(&site.cluster) && !is_shared && site.cluster.removal_under_way().is_none() => {
            advance(Step::Done)
        }
        _ if !is_shared && !record.has_left(&site.cluster) => facts.give_up(format!(
            "the replacement has ended, because {} and {successor} no longer share a place in the default group. Keep the volumes of \
             both, and remove one with `kubectl holdfast remove CLUSTER MEMBER`",
            record.member
        )),
        _ => undelivered(facts).unwrap_or_else(|| removal(facts)),
    }
}

/// A4: the successor starts only on volumes that a Pod has found empty. `None` once it has.
fn new_claims(facts: &StepInputs, successor: &MemberName) -> Option<Next> {
    let StepInputs { site, record, disks, pod, now, .. } = facts;
    let check = check::state(pod.as_ref(), disks.pod.as_ref());
    let is_overdue = |pod| matches!(check, Check::Unscheduled(_)) && age(pod, *now) > RESCHEDULE_SECONDS;
    if let Some(pod) =
        pod.as_ref().filter(|pod| disks.is_deleting || check == Check::Absent || is_overdue(pod))
    {
        return Some(remove(pod, *now));
    }
    if let Ok(Some(next)) = &disks.rearrange {
        return Some(next.clone());
    }
    if disks.is_deleting {
        return Some(Next::Wait(format!("a claim of {successor} is being deleted")));
    }
    if !disks.missing.is_empty() {
        return Some(Next::Do(
            disks.missing.iter().cloned().map(Box::new).map(Action::CreateClaim).collect(),
        ));
    }
    let stays =
        |why: String| format!("{} stays in service without a successor, because {why}", record.member);
    let (namespace, name) = (site.namespace(), check::name(record));
    let again = format!("To repeat the check, run `kubectl delete pod -n {namespace} {name}`");
    Some(match check {
        Check::Passed => return None,
        Check::Absent => facts.create_pod(),
        Check::Starting | Check::Running => Next::Wait(format!(
            "a Pod is checking the new volumes; if that lasts, see `kubectl describe pod -n {namespace} {name}`"
        )),
        Check::Unscheduled(why) => Next::Manual(format!(
            "The claims of {successor} have no volumes yet ({why}). If that lasts, create PersistentVolumes for them, name another Node \
             with to-node, or run `{} --cancel`.",
            facts.command()
        )),
        Check::NoImage(why) => {
            Next::Attention(stays(pod.as_ref().map_or(why, |pod| state::no_image(pod, check::CONTAINER))))
        }
        Check::Refused(_) if !disks.retain.is_empty() => Next::Do(disks.retain.clone()),
        Check::Refused(why) => Next::Attention(stays(format!(
            "the new volumes failed their check: {why}. {}. {again}",
            disks.if_refused
        ))),
        Check::NotStarted(why) | Check::Failed(why) => {
            Next::Attention(stays(format!("the check of the new volumes could not run: {why}. {again}")))
        }
    })
}

/// What the condition of another step says.
fn follow(facts: &StepInputs, kind: ConditionType) -> Next {
    match verdict::not_yet(&facts.site, facts.site.cluster.condition(kind)) {
        Verdict::Waiting(what) | Verdict::Reached(what) => Next::Wait(what),
        Verdict::Act(_) | Verdict::Expected(_) | Verdict::Nothing(_) => {
            // The advice for a single removal would be to withdraw it.
            let message = facts.site.cluster.condition(kind).map_or("", |it| &it.message);
            let way_back = if facts.record.step < Step::Retire {
                format!(". To turn back, run `{} --cancel`", facts.command())
            } else {
                String::new()
            };
            Next::Attention(format!("{kind} reports: {}{way_back}", message.trim_end_matches('.')))
        }
    }
}

fn removal(facts: &StepInputs) -> Next {
    let cluster = &facts.site.cluster;
    let is_its = cluster.removal().is_some_and(|it| {
        !matches!(it.phase, RemovalPhase::Removed | RemovalPhase::Withdrawn)
            && cluster.leaving_member().is_none_or(|leaving| it.member_name() == Some(leaving))
    });
    if is_its {
        follow(facts, ConditionType::MemberRemoved)
    } else {
        Next::Wait("the removal is about to begin".to_owned())
    }
}

/// A10: the proof cannot complete while a block is missing, so the member that may have it keeps running.
fn undelivered(facts: &StepInputs) -> Option<Next> {
    let site = &facts.site;
    let nodes = site.cluster.status.iter().filter_map(|it| it.redundancy.as_ref()).flat_map(|it| &it.nodes);
    let blocks = nodes.filter_map(|node| node.block_errors).max().filter(|blocks| *blocks > 0)?;
    let (leaving, arguments) = (site.cluster.leaving_member()?, site.arguments());
    // The blocks of a member that is down, or that is still handing over, may yet arrive.
    let reason = site.cluster.reason(ConditionType::MemberRemoved);
    let has_ended = match site.cluster.removal()?.phase {
        RemovalPhase::Moving => reason == Some(RemovalReason::Stalled.as_str()),
        phase => phase == RemovalPhase::Verifying,
    };
    let node = site.record_of(&leaving)?;
    if !has_ended || !case::is_connected(node) && acknowledged(node).is_none() {
        return None;
    }
    let objects = match &site.damaged[..] {
        [] => String::new(),
        named => format!(", needed by {}", list::separated(named, NAMED_OBJECTS, ", ")),
    };
    Some(Next::Attention(format!(
        "{leaving} keeps running, because no member has delivered {}{objects}. `kubectl holdfast missing-blocks{arguments}` lists all \
         with their hashes. If they stay missing, upload those objects again, or give them up with `kubectl holdfast garage{arguments} -- block purge --yes \
         HASH`; see 'A block cannot be delivered' in the manual",
        count(blocks, "block")
    )))
}
