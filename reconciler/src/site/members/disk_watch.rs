//! Which volumes have failed, from the reports of the disk watchers or else from Garage's counters (N211, N212). Pure.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::replace_disk::{METADATA, is_storage};
use holdfast_crds::reports::details::{DiskFault, FailedDisk};
use holdfast_crds::reports::status::Time;
use holdfast_crds::storage::watch::{CONTAINER, Report, SetBack, State, Volume};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::identity;
use crate::garage::Error;
use crate::garage::TestedFull;
use crate::observe::disks::{Disks, Writes};
use crate::observe::evaluate::{self, Room};
use crate::observe::kubernetes::{started_at, watcher_address};
use crate::observe::{KubernetesView, Observation};
use crate::site::{Incarnation, Memory, pods};

/// A change that was seen up to so many seconds after Garage started is that of its start, or came before it.
const START: i64 = 15;
/// A Garage that has run for so many seconds has created its files.
const CREATED: i64 = 30;

/// The answer of each disk watcher that was asked, by the UID of its Pod.
pub(crate) type Reports = BTreeMap<String, Result<Report, Error>>;
/// The counters of each process when it was last seen to store a block.
pub(crate) type Baselines = BTreeMap<Incarnation, Writes>;

/// The Pods of the members that are not being deleted.
pub(crate) fn pods(view: &KubernetesView) -> impl Iterator<Item = &Pod> {
    let all = view.pods.iter().map(AsRef::as_ref);
    all.filter(|pod| pods::is_member_pod(pod) && pod.metadata.deletion_timestamp.is_none())
}

/// The findings, and the next baselines.
pub(crate) fn evaluate(
    observation: &Observation,
    memory: &Memory,
    reports: &Reports,
    writes: &BTreeMap<NodeId, Writes>,
) -> (Disks, Baselines) {
    let (view, mut disks, mut baselines) = (&observation.kubernetes, Disks::default(), Baselines::new());
    for pod in pods(view) {
        let (Some(member), Some(node), Some(uid)) = (pods::member_of(pod), pods::node_name(pod), pod.uid())
        else {
            continue;
        };
        let run = identity::incarnation(pod);
        let answering = run.as_ref().and_then(|run| memory.identities.get(run).copied());
        let mut records = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
        let node_id =
            answering.or_else(|| records.find(|it| it.member().as_ref() == Some(&member))?.node_id());
        let failed = |volume: &str, fault| FailedDisk {
            member: member.to_string(),
            node_id,
            node: node.to_owned(),
            pod_uid: uid.clone(),
            volume: volume.to_owned(),
            fault,
        };
        // A missing answer clears nothing.
        let stored = view.cluster.failed_disks().iter().filter(|it| it.pod_uid == uid);
        let (counted, seen): (Vec<_>, Vec<_>) =
            stored.cloned().partition(|it| it.fault == DiskFault::RefusesWrites);
        let report = reports.get(&uid).and_then(|it| it.as_ref().ok());
        let volumes = || report.iter().flat_map(|it| &it.volumes).filter(|it| is_storage(&it.name));
        let is_unknown = |name: &str| {
            volumes().all(|it| it.name != name || matches!(it.state, State::Untested | State::Forbidden))
        };
        let mut found: Vec<FailedDisk> = seen.into_iter().filter(|it| is_unknown(&it.volume)).collect();
        let age = |at: Time| Some(at.seconds_since(Time::new(started_at(pod)?)));
        let has_files = answering.and(report).and_then(|it| age(it.now)).is_some_and(|it| it >= CREATED);
        found.extend(volumes().filter_map(|it| Some(failed(&it.name, fault(it, has_files, age)?))));

        let is_tested = report.is_some()
            && volumes().all(|it| !matches!(it.state, State::Untested | State::Forbidden | State::Asleep));
        if is_tested {
            let is_full = |of_metadata: bool| {
                volumes().any(|it| it.state == State::Full && (it.name == METADATA) == of_metadata)
            };
            disks.are_full.extend(
                answering.map(|id| (id, TestedFull { data: is_full(false), metadata: is_full(true) })),
            );
        } else if let Some((run, id)) = run.clone().zip(answering) {
            let (refuses, next) =
                count(observation, id, writes.get(&id), memory.writes.get(&run), !counted.is_empty());
            baselines.extend(next.map(|it| (run, it)));
            found.extend((refuses && found.is_empty()).then(|| failed("data", DiskFault::RefusesWrites)));
        } else if found.is_empty() {
            found = counted;
        }
        disks.failed.append(&mut found);
        disks
            .hidden_until
            .extend(node_id.zip(report).and_then(|(id, report)| Some((id, hidden_until(view, id, report)?))));
        disks.are_watched |= watcher_address(pod).is_some();
        disks.untested.extend(
            untested(pod, reports.get(&uid)).filter(|_| run.is_some()).map(|why| format!("{member} {why}")),
        );
    }
    disks.failed.sort_by(|a, b| (&a.member, &a.volume).cmp(&(&b.member, &b.volume)));
    disks.untested.sort();
    (disks, baselines)
}

/// P57: until when a node does not show the block checks that it queued before its clock was set back. A later blocks repair has queued
/// them all again.
fn hidden_until(view: &KubernetesView, id: NodeId, report: &Report) -> Option<Time> {
    let SetBack { from, to } = report.volumes.iter().filter_map(|it| it.set_back).max_by_key(|it| it.from)?;
    let is_repaired = view.cluster.verification().is_some_and(|proof| {
        proof.verified_at > Some(to) && proof.verified_at <= Some(report.now)
            || proof.started_at > Some(to) && proof.completed_node_ids.contains(&id)
    });
    (report.now < from && !is_repaired).then_some(from)
}

/// P57: names the first such node.
pub(crate) fn note(warnings: &mut Vec<String>, disks: &Disks) {
    warnings.extend(disks.hidden_until.first_key_value().map(|(id, until)| {
        format!(
            "the clock of storage node {} was set back, so it may not fetch missing blocks before {until}: request a new proof, or wait until then",
            id.short()
        )
    }));
}

/// `age` gives the seconds for which the running Garage had run at a time. `has_files`: it has had the time to create them.
fn fault(volume: &Volume, has_files: bool, age: impl Fn(Time) -> Option<i64>) -> Option<DiskFault> {
    let is_empty = volume.state == State::Empty;
    match volume.state {
        State::Failed => Some(DiskFault::Errors),
        State::ReadOnly => Some(DiskFault::ReadOnly),
        State::Hanging => Some(DiskFault::Hanging),
        // A later process has started on the files that are there now.
        _ if is_empty && has_files
            || volume.changed_at.is_some_and(|at| age(at).map_or(is_empty, |it| it > START)) =>
        {
            Some(DiskFault::Emptied)
        }
        _ => None,
    }
}

/// N212: whether a node refuses writes, and its next baseline. That lasts until it stores a block again.
fn count(
    observation: &Observation,
    id: NodeId,
    now: Option<&Writes>,
    then: Option<&Writes>,
    did_refuse: bool,
) -> (bool, Option<Writes>) {
    let state = observation.garage.core.as_ref().ok().and_then(|core| core.nodes.get(&id));
    let Some((now, state)) = now.copied().zip(state) else { return (did_refuse, then.copied()) };
    // A full disk refuses writes too, and has not failed.
    if evaluate::room(state) != Room::Enough {
        return (false, Some(now));
    }
    match then {
        Some(then) if now.is_stuck_since(*then) && now.has_other_cause_since(*then) => {
            (did_refuse, Some(now))
        }
        Some(then) if now.is_stuck_since(*then) => (did_refuse || now.refuses_since(*then), Some(*then)),
        Some(_) => (false, Some(now)),
        None => (did_refuse, Some(now)),
    }
}

/// Why the volumes of a Pod are not tested, to follow its member's name.
fn untested(pod: &Pod, answer: Option<&Result<Report, Error>>) -> Option<String> {
    let Some(address) = watcher_address(pod) else {
        return Some("has no disk watcher, and gets one when its Pod is replaced".to_owned());
    };
    let has = |report: &Report, state| report.volumes.iter().any(|it| it.state == state);
    let log = format!("read the log of container {CONTAINER} in Pod {}", pod.name_any());
    match answer {
        Some(Ok(report)) if has(report, State::Forbidden) => Some(format!(
            "has a volume to which its disk watcher may not write; set runAsUser to Garage's user, or {log}"
        )),
        Some(Ok(report)) => {
            has(report, State::Untested).then(|| "has a disk watcher that has only just started".to_owned())
        }
        Some(Err(_)) | None => Some(format!(
            "has a disk watcher that does not answer; let the operator reach port {} of the members, or {log}",
            address.port()
        )),
    }
}

#[cfg(test)]
mod tests;
