//! What the operator does about the init container of N23 after it has run: it reports a failure (N56), and runs it again for a
//! member that is in a crash loop or is cut off (N57). The disk check runs again in the same way (N214).

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt as _;

use crate::act::Action;
use crate::observe::kubernetes::started_at;
use crate::observe::{evaluate, is_representative};
use crate::site::desired::model::Site;
use crate::site::members::identity;
use crate::site::members::member::{Member, Roster};
use crate::site::render::pod::POSTPONE_LIFECYCLE;
use crate::site::{Input, pods};

/// Half of the time by which the init container postpones the lifecycle worker.
const LASTS: SignedDuration = SignedDuration::from_hours(6);
/// For how many seconds the peers have not heard from a member that counts as cut off.
const CUT_OFF: i64 = 120;
/// How long before midnight its Pod is replaced.
const AHEAD: SignedDuration = SignedDuration::from_mins(10);
/// How long a Garage with a suspect database runs before its disks are checked. Its first snapshot is due after three hours by default.
const UNCHECKED: SignedDuration = SignedDuration::from_mins(30);
/// Most characters of the init container's report that the condition repeats.
const REPORT: usize = 120;

/// The last run of the init container.
fn last_run(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let inits = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    inits.iter().find(|init| init.name == POSTPONE_LIFECYCLE)?.state.as_ref()?.terminated.as_ref()
}

/// The Pod of a member in a crash loop whose init container ran long ago. A kubelet restarts only the container that failed.
fn expired<'a>(member: &Member<'a>, input: &Input<'_>, now: Timestamp) -> Option<&'a Pod> {
    let pod = member.pod.filter(|_| !member.held)?;
    let waiting = pods::garage_status(pod)?.state.as_ref()?.waiting.as_ref()?;
    let ran = last_run(pod)?.finished_at.as_ref()?.0;
    // The Pod's status may be out of date.
    let core = input.observation.garage.core.as_ref().ok();
    let is_up = core.zip(member.recorded).is_some_and(|(core, id)| evaluate::is_up(core, id));
    let loops = waiting.reason.as_deref() == Some("CrashLoopBackOff") && !is_up;
    (loops && now.duration_since(ran) >= LASTS).then_some(pod)
}

/// The Pod of a member whose Garage may be running through a midnight without its peers. Its lifecycle worker then waits for them, and
/// continues before its tables are synced.
fn cut_off<'a>(site: &Site, member: &Member<'a>, input: &Input<'_>, now: Timestamp) -> Option<&'a Pod> {
    let pod = member.pod.filter(|pod| !member.held && identity::incarnation(pod).is_some())?;
    let core = input.observation.garage.core.as_ref().ok().filter(|core| is_representative(core))?;
    let silence =
        i64::try_from(core.nodes.get(&member.recorded?).filter(|it| !it.is_up)?.last_seen_secs_ago?).ok()?;
    misses_midnight(site, pod, silence, now).then_some(pod)
}

/// Whether a Pod's init container is too old for a midnight within so many seconds of silence, or just after them.
fn misses_midnight(site: &Site, pod: &Pod, silence: i64, now: Timestamp) -> bool {
    let day = |second: i64| second.div_euclid(86_400);
    let has_midnight = site.local_days
        || day(now.as_second().saturating_sub(silence)) < day(now.as_second() + AHEAD.as_secs());
    let ran = last_run(pod).and_then(|it| it.finished_at.as_ref());
    silence >= CUT_OFF && has_midnight && ran.is_some_and(|it| now.duration_since(it.0) >= LASTS)
}

/// For how many seconds the members, which all see each other, have lacked a quorum because they do not hear the other sites. A member
/// that has just started counts as down, so their Pods are replaced one at a time.
fn site_cut_off(members: &Roster<'_>, input: &Input<'_>, now: Timestamp) -> Option<i64> {
    let core = input
        .observation
        .garage
        .core
        .as_ref()
        .ok()
        .filter(|it| it.health.partitions_quorum < it.health.partitions)?;
    let runs = |member: &Member<'_>| {
        member.identity().is_some_and(|id| evaluate::is_up(core, id))
            && member.pod.and_then(started_at).is_some_and(|at| now.duration_since(at).as_secs() >= CUT_OFF)
    };
    let down = evaluate::storage_nodes(core).filter_map(|id| core.nodes.get(&id)).filter(|it| !it.is_up);
    // A process that has started since has never heard them.
    let silences =
        down.map(|it| it.last_seen_secs_ago.and_then(|ago| i64::try_from(ago).ok()).unwrap_or(i64::MAX));
    silences.min().filter(|_| members.all.values().all(runs))
}

/// N214: the Pod of a member whose database may have been emptied since its init containers ran. Only one is down at a time.
fn unchecked<'a>(
    members: &Roster<'a>,
    member: &Member<'a>,
    input: &Input<'_>,
    now: Timestamp,
) -> Option<&'a Pod> {
    let pod = member.pod.filter(|_| !member.held)?;
    let mut records =
        input.observation.kubernetes.cluster.status.as_ref()?.redundancy.as_ref()?.databases.iter();
    let since =
        records.find(|it| Some(it.node_id) == member.recorded)?.suspected_loss.as_ref()?.since.timestamp();
    let (ran, started) = (last_run(pod)?.finished_at.as_ref()?.0, started_at(pod)?);
    let core = input.observation.garage.core.as_ref().ok()?;
    let are_all_up = members.all.values().all(|it| it.identity().is_some_and(|id| evaluate::is_up(core, id)));
    let has_restarted =
        pods::garage_status(pod)?.restart_count > 0 && started.duration_since(ran).as_secs() > CUT_OFF;
    (has_restarted && ran < since && now.duration_since(since.max(started)) >= UNCHECKED && are_all_up)
        .then_some(pod)
}

/// Whether the operator may replace the Pod: the next one must be the same and able to start, and nobody else may be working on
/// the member.
fn may_replace(site: &Site, member: &Member<'_>) -> bool {
    !site.by_hand
        && !member.replacing
        && !member.is_left_alone()
        && member.is_current
        && member.obstacle.is_none()
}

/// N57: deletes the Pods whose init container has to run again.
pub(crate) fn plan(
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    now: Timestamp,
    actions: &mut Vec<Action>,
) {
    if members.stopped || members.conflict || input.observation.kubernetes.clock.is_some() {
        return;
    }
    let replaceable = || members.all.values().filter(|member| may_replace(site, member));
    let due = replaceable()
        .filter_map(|member| expired(member, input, now).or_else(|| cut_off(site, member, input, now)));
    let of_site = site_cut_off(members, input, now).and_then(|silence| {
        replaceable().filter(|it| !it.held).find_map(|it| {
            it.pod.filter(|pod| {
                pod.metadata.deletion_timestamp.is_none() && misses_midnight(site, pod, silence, now)
            })
        })
    });
    let one = of_site.or_else(|| replaceable().find_map(|member| unchecked(members, member, input, now)));
    actions.extend(due.chain(one).map(pods::delete));
}

/// N56: names the first member that the init container does not protect.
pub(crate) fn note(
    warnings: &mut Vec<String>,
    site: &Site,
    members: &Roster<'_>,
    input: &Input<'_>,
    now: Timestamp,
) {
    let mut unprotected = members.all.values().filter_map(|member| {
        let (member_name, pod) = (&member.name, member.pod?);
        let name = pod.name_any();
        // The init container writes a termination message only if it failed.
        if let Some(report) = last_run(pod)?.message.as_deref().filter(|report| !report.is_empty()) {
            let report: String = report.chars().take(REPORT).collect();
            return Some(format!(
                "{POSTPONE_LIFECYCLE} failed in Pod {name} of {member_name} ({report:?}), so after downtime over midnight that member may \
                 delete objects in buckets with lifecycle rules: fix the cause before the member restarts"
            ));
        }
        expired(member, input, now).filter(|_| !may_replace(site, member)).map(|_| match &member.obstacle {
            Some(obstacle) => format!(
                "leave the crash loop of {member_name} unfixed until its Pod can be replaced, or that member may delete objects in buckets \
                 with lifecycle rules; {}",
                obstacle.message
            ),
            None => format!(
                "delete Pod {name} of {member_name} before you fix its crash loop, so that {POSTPONE_LIFECYCLE} runs again: otherwise that \
                 member may delete objects in buckets with lifecycle rules"
            ),
        })
    });
    if let Some(first) = unprotected.next() {
        warnings.push(match unprotected.count() {
            0 => first,
            more => format!("{first} ({more} more members are unprotected too)"),
        });
    }
}
