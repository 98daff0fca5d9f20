//! Detects databases that went back in time, as after restoring snapshots on all nodes (P45).
//!
//! A snapshot can be only a little smaller than the database that it replaces. So the exact counts of each process are kept, and
//! the first counts of the next process are compared with them.

use holdfast_crds::reports::databases::{Counts, DatabaseRecord};
use holdfast_crds::reports::status::{Redundancy, Time};

/// Seconds by which a Pod's status may lag behind a restart.
pub(super) const POD_STATUS_LAG: i64 = 60;
/// Garage's default block size.
const USUAL_BLOCK: i64 = 1 << 20;
/// Counts alone cause a status write only once in this many progress steps.
pub(super) const STEPS_PER_WRITE: i64 = 10;

/// How a node's counts compare with the recorded ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trend {
    /// Nothing suggests an older database.
    Continued,
    /// They are lower, and the Pod's status may yet show a restart.
    Undecided,
    /// They are lower after a restart, and the data disk does not show deletions.
    Fell,
}

/// `is_exact`: a process is identified at the moment of the observation, which is so only without Kubernetes.
pub(super) fn trend(then: &Counts, now: &Counts, is_exact: bool, at: Time) -> Trend {
    // A deletion lowers only the blocks, and the removal of its tombstones only the references.
    if now.blocks >= then.blocks || now.refs >= then.refs || was_freed(then, now) {
        Trend::Continued
    } else if now.process != then.process {
        Trend::Fell
    } else if is_exact || then.lower_since.is_some_and(|since| at.seconds_since(since) >= POD_STATUS_LAG) {
        Trend::Continued
    } else {
        Trend::Undecided
    }
}

/// Whether a node has restarted with an older database, even if other nodes have what it lacks.
pub(crate) fn has_fallen(then: &Counts, now: &Counts, at: Time) -> bool {
    trend(then, now, false, at) == Trend::Fell
}

/// Whether at least half of the space of the missing blocks was freed. A restore frees none.
fn was_freed(then: &Counts, now: &Counts) -> bool {
    then.used.zip(now.used).is_some_and(|(before, after)| {
        let block = (before / then.blocks.max(1)).clamp(1, USUAL_BLOCK);
        before.saturating_sub(after).saturating_mul(2)
            >= then.blocks.saturating_sub(now.blocks).saturating_mul(block)
    })
}

/// Follows the counts of a node that is not suspect. `is_vouched`: other nodes have what it may have lost.
pub(super) fn follow(latest: &mut Option<Counts>, now: &Counts, trend: Trend, is_vouched: bool, at: Time) {
    match (latest.as_mut(), trend) {
        (Some(then), Trend::Undecided) => then.lower_since = then.lower_since.or(Some(at)),
        (Some(_), Trend::Fell) if !is_vouched => {}
        // The usage of a disk changes all the time.
        (Some(then), _)
            if (&then.process, then.blocks, then.refs) == (&now.process, now.blocks, now.refs) =>
        {
            then.lower_since = None;
        }
        _ => *latest = Some(now.clone()),
    }
}

/// Takes new counts of the same processes out of `next`, and returns the records that have them. They can wait for another write.
pub(super) fn set_aside(next: &mut Redundancy, previous: Option<&Redundancy>) -> Option<Vec<DatabaseRecord>> {
    let before = &previous?.databases;
    if next.databases == *before {
        return None;
    }
    let exact = next.databases.clone();
    for (record, old) in next.databases.iter_mut().zip(before) {
        let both = record.latest.as_ref().zip(old.latest.as_ref());
        if record.node_id == old.node_id && both.is_some_and(|(new, old)| new.process == old.process) {
            record.latest.clone_from(&old.latest);
        }
    }
    Some(exact)
}
