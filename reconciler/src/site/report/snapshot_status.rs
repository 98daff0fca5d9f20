//! Follows each member's automatic metadata snapshots from what its snapshot worker reports (N92, N93).

use std::collections::BTreeSet;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::reports::snapshots::{self, NONE_TAKEN, SnapshotState, Snapshots};
use holdfast_crds::reports::status::Time;
use jiff::Timestamp;
use serde::Deserialize as _;

use crate::observe::databases::may_share_file_system;
use crate::observe::kubernetes::started_at;
use crate::observe::{Observation, Worker, WorkerState};
use crate::site::desired::model::Site;
use crate::site::members::member::{Member, Roster, list};
use crate::site::updates::running_config::{self, Source};
use crate::site::updates::snapshot_default::{self, INTERVAL};

const WORKER: &str = "Metadata snapshot worker";
/// Seconds by which two reports of the same due time may differ.
const JITTER: i64 = 5;

/// One Garage process, as it was just observed.
struct Process<'a> {
    node: NodeId,
    worker: Option<&'a Worker>,
    /// Its interval in seconds, if its configuration can be read.
    interval: Option<i64>,
    started: Option<Timestamp>,
}

/// The next `status.snapshots` of a member. It stays as it is while the member does not answer.
pub(super) fn observe(member: &Member<'_>, observation: &Observation) -> Option<Snapshots> {
    let stored = member.record.and_then(|it| Snapshots::deserialize(&it.value["status"]["snapshots"]).ok());
    let Some(node) = member.identity() else { return stored };
    let stored = stored.filter(|stored| stored.node_id == node);
    let Some(Ok(workers)) = observation.garage.workers.get(&node) else { return stored };
    let text = member.pod.and_then(|pod| Source::of(pod.spec.as_ref()?)?.text(&observation.kubernetes));
    let setting = text.and_then(|text| running_config::setting(text, INTERVAL));
    let worker = workers.iter().find(|worker| worker.name == WORKER);
    if setting.is_some() && worker.is_none() {
        // A worker is listed only after its first step.
        return stored;
    }
    let interval = setting.and_then(|value| snapshots::interval(value.trim_matches('"')));
    let interval = interval.and_then(|interval| i32::try_from(interval.as_secs()).ok()).map(i64::from);
    Some(next(stored, &Process { node, worker, interval, started: member.pod.and_then(started_at) }))
}

fn next(stored: Option<Snapshots>, process: &Process<'_>) -> Snapshots {
    let state = SnapshotState::Scheduled;
    let mut next = stored.unwrap_or(Snapshots { node_id: process.node, state, last_at: None, next_at: None });
    let Some(worker) = process.worker else {
        return Snapshots { state: SnapshotState::Disabled, next_at: None, ..next };
    };
    if worker.consecutive_errors > 0 {
        return Snapshots { state: SnapshotState::Failing, ..next };
    }
    if next.state == SnapshotState::Disabled {
        next.state = state;
    }
    // While a snapshot runs, the worker reports the present as its due time.
    let Some(due) = due(worker).filter(|_| worker.state == WorkerState::Idle) else { return next };
    if next.next_at.is_some_and(|known| due.seconds_since(known).abs() <= JITTER) {
        return next;
    }
    let taken = taken(process, due, next.next_at);
    // A restart resets the worker's errors, but is no success.
    if taken.is_some() || process.interval.is_none() {
        next.state = state;
    }
    Snapshots { last_at: next.last_at.max(taken), next_at: Some(due), ..next }
}

fn due(worker: &Worker) -> Option<Time> {
    let text = worker.freeform.iter().find_map(|line| line.strip_prefix("Next snapshot: "))?;
    text.trim().parse().ok().map(Time::new)
}

/// The earliest time at which this process can have taken its last snapshot; `None` before its first one (G68).
fn taken(process: &Process<'_>, due: Time, was_due: Option<Time>) -> Option<Time> {
    let interval = process.interval?;
    let first = process.started?.as_second() + interval / 2;
    let latest = due.as_second() - interval + JITTER;
    let was_due = was_due.map(Time::as_second).filter(|at| *at <= latest);
    let earliest = first.max(due.as_second() - interval - interval / 5).max(was_due.unwrap_or(first));
    Timestamp::from_second(earliest).ok().filter(|_| first <= latest).map(Time::new)
}

/// Adds the members whose snapshots fail or may not fit, and says if the site takes none.
pub(crate) fn note(warnings: &mut Vec<String>, site: &Site, members: &Roster<'_>, observation: &Observation) {
    let (mut failing, mut tight) = (Vec::new(), BTreeSet::<MemberName>::new());
    for member in members.all.values() {
        let Some(snapshots) = observe(member, observation) else { continue };
        match snapshots.state {
            SnapshotState::Failing => failing.push((&member.name, snapshots.last_at)),
            SnapshotState::Scheduled if is_tight(member, snapshots.node_id, observation) => {
                tight.insert(member.name.clone());
            }
            _ => {}
        }
    }
    if let Some((first, last)) = failing.first() {
        let last = last.map_or_else(|| "unknown".to_owned(), |at| format!("about {at}"));
        let others =
            if failing.len() > 1 { format!(" and of {} more", failing.len() - 1) } else { String::new() };
        warnings.push(format!("the metadata snapshots of {first} (last success: {last}){others} fail: read Garage's log, and check the free \
             space and the permissions of the snapshot directory"));
    }
    if !tight.is_empty() {
        warnings.push(format!(
            "the metadata disk of {} is more than 75 % full, so the next snapshot may fill it: enlarge it",
            list(&tight, "", "").trim_end()
        ));
    }
    let has_own = |lines: &[(&str, String)]| lines.iter().any(|(key, _)| *key == INTERVAL);
    let lacks = !site.pools.is_empty() || site.claims.iter().any(|member| !has_own(&member.own_settings));
    if lacks && !site.has_default_snapshots && snapshot_default::is_unset(&observation.kubernetes.cluster) {
        warnings.push(NONE_TAKEN.to_owned());
    }
}

/// The database and two snapshots leave no space for a third. The usage of a shared file system does not show their size.
fn is_tight(member: &Member<'_>, node: NodeId, observation: &Observation) -> bool {
    let state = observation.garage.core.as_ref().ok().and_then(|core| core.nodes.get(&node));
    let disk = state.filter(|state| !may_share_file_system(state)).and_then(|state| state.metadata_partition);
    disk.is_some_and(|disk| disk.available < disk.total / 4)
        && crate::site::updates::upgrade::running_directory(member, &observation.kubernetes).is_none()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const HOUR: i64 = 3600;

    fn at(second: i64) -> Time {
        Time::new(Timestamp::from_second(second).unwrap())
    }

    /// One observation of a process with an interval of ten hours.
    fn sees(stored: Option<Snapshots>, started: i64, due: i64, state: WorkerState, errors: u64) -> Snapshots {
        let worker = Worker {
            id: 40,
            name: WORKER.into(),
            state,
            errors,
            consecutive_errors: errors,
            last_error_secs_ago: None,
            last_error: None,
            progress: None,
            queue_length: None,
            persistent_errors: None,
            freeform: vec![format!(
                "Next snapshot: {}",
                at(due).to_string().replace('Z', ".123456789+00:00")
            )],
        };
        let (node, started) = (NodeId::from_bytes([1; 32]), Some(at(started).timestamp()));
        next(stored, &Process { node, worker: Some(&worker), interval: Some(10 * HOUR), started })
    }

    fn idle(stored: Option<Snapshots>, started: i64, due: i64) -> Snapshots {
        sees(stored, started, due, WorkerState::Idle, 0)
    }

    #[test]
    fn the_last_snapshot_is_unknown_until_the_schedule_shows_one() {
        let first = idle(None, 0, 5 * HOUR + 30);
        assert_eq!((first.state, first.last_at), (SnapshotState::Scheduled, None));
        assert_eq!(idle(Some(first.clone()), 0, 5 * HOUR + 31), first);
        assert_eq!(sees(Some(first.clone()), 0, 5 * HOUR + 90, WorkerState::Busy, 0), first);
        let second = idle(Some(first.clone()), 0, 16 * HOUR);
        assert_eq!((second.last_at, second.next_at), (first.next_at, Some(at(16 * HOUR))));
        assert_eq!(idle(Some(second.clone()), 12 * HOUR, 17 * HOUR).last_at, second.last_at, "a restart");
    }

    #[test]
    fn without_a_record_the_earliest_possible_time_is_reported() {
        assert_eq!(idle(None, 0, 100 * HOUR).last_at, Some(at(88 * HOUR)));
        assert_eq!(idle(None, 0, 16 * HOUR).last_at, Some(at(5 * HOUR)));
    }

    #[test]
    fn a_failure_is_written_once_and_ends_only_with_a_success() {
        let before = idle(None, 0, 16 * HOUR);
        let failing = sees(Some(before.clone()), 0, 16 * HOUR + 40, WorkerState::Throttled, 1);
        assert_eq!(failing, Snapshots { state: SnapshotState::Failing, ..before });
        assert_eq!(sees(Some(failing.clone()), 0, 17 * HOUR, WorkerState::Busy, 90), failing);
        let restarted = idle(Some(failing), 18 * HOUR, 23 * HOUR);
        assert_eq!(restarted.state, SnapshotState::Failing);
        let fixed = idle(Some(restarted), 18 * HOUR, 34 * HOUR);
        assert_eq!((fixed.state, fixed.last_at), (SnapshotState::Scheduled, Some(at(23 * HOUR))));
    }
}
