//! Metadata snapshots before another Garage version starts on a disk (N35, N51 to N54). Pure.
//!
//! The Pod template is live: an eviction creates a Pod from it at any time. So the pools withhold a new version from the template
//! until [`prepare`] records in `status.memberRollout.preparedImage` that every member has a snapshot.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::UPGRADE_WITHOUT_SNAPSHOT;
use holdfast_crds::operations::rollout::{MemberRollout, MemberSnapshot};
use holdfast_crds::reports::conditions::RolloutReason as Reason;
use holdfast_crds::reports::status::Time;

use super::{Facts, RolloutDecision, SOON};
use crate::garage::{Error, Snapshot};

/// Seconds until a failed snapshot is retried.
const RETRY: i64 = 600;
/// Seconds between requests while Garage is still writing a snapshot.
const POLL: i64 = 60;
/// A snapshot of this age, in seconds, is repeated before the rollout deletes the member's Pod.
const RECENT: i64 = 3600;
/// A snapshot of this age is repeated while its member waits for the new version.
const REFRESH: i64 = 12 * 3600;
/// A snapshot of this age no longer counts. Garage drops tombstones after a day, so restoring it can bring deleted objects back.
const EXPIRED: i64 = 24 * 3600;

/// The change of Garage's version, as the pools see it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Upgrade {
    /// The image that the spec asks for and that is kept out of a Pod template.
    pub withheld: Option<String>,
    /// The members with data that have yet to start the version that the spec asks for.
    pub pending: Vec<Pending>,
}

/// A member that has yet to start another Garage version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pending {
    /// Pool and Node.
    pub pair: MemberName,
    /// Its recorded identity.
    pub node: NodeId,
    /// The image that it is to start.
    pub image: String,
    /// Identifies its current process, if that runs as `node` and may be asked. A restart aborts a snapshot.
    pub run: Option<String>,
    /// Its Garage is in a crash loop. The new image may be the fix.
    pub cannot_start: bool,
    /// Its metadata may be lost. Garage keeps two snapshots, so new ones would replace those that can restore it.
    pub is_suspect: bool,
    /// The administrator allows `image` without a snapshot.
    pub is_waived: bool,
    /// Where its snapshot would be written.
    pub space: Space,
}

/// The directory of a member's snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Space {
    /// It is on one of the member's disks, which has enough free space.
    Enough,
    /// That disk lacks this many bytes.
    Missing(u64),
    /// Garage does not report the free space of that disk.
    Unknown,
    /// This directory is not below one of the member's disks.
    Unusable(String),
}

/// The state of the latest snapshot request to one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Copied {
    /// The request is in flight.
    Making,
    /// Garage reported success.
    Made {
        /// When.
        at: Time,
    },
    /// It failed.
    Failed {
        /// Why.
        why: String,
        /// When.
        at: Time,
    },
    /// Garage is writing a snapshot that somebody else requested.
    Busy {
        /// When it said so.
        at: Time,
    },
    /// Garage's RPC timeout passed, and it is still writing the snapshot.
    Slow {
        /// When the snapshot was requested.
        since: Time,
        /// When it was last known to be in progress.
        at: Time,
    },
    /// A slow snapshot has ended. The request that found this out started a second one, which must not be cut short.
    Ended {
        /// When the second one has had twice the time that the first one took.
        until: Time,
    },
}

impl Copied {
    /// N53: the state after a request that was sent at `asked`, in the state `before`, and answered at `now`.
    ///
    /// Garage holds a lock while it writes a snapshot, and the lock is all that its API shows of one that outlasts the RPC timeout.
    pub(crate) fn after(
        before: Option<&Self>,
        asked: Time,
        answer: Result<Snapshot, Error>,
        now: Time,
    ) -> Self {
        match (answer, before) {
            (Ok(Snapshot::Complete), _) => Self::Made { at: now },
            (Ok(Snapshot::Locked), Some(&Self::Slow { since, .. })) => Self::Slow { since, at: now },
            (Ok(Snapshot::Locked), _) => Self::Busy { at: now },
            (Ok(Snapshot::Continues), Some(&Self::Slow { since, at })) => {
                let took = asked.seconds_since(since).min(at.seconds_since(since) + POLL);
                Self::Ended { until: now.max(asked.plus_seconds(2 * took)) }
            }
            (Ok(Snapshot::Continues), _) => Self::Slow { since: asked, at: now },
            (Err(error), _) => Self::Failed { why: error.to_string(), at: now },
        }
    }
}

/// What can be done now about a member's next snapshot.
pub(crate) enum Attempt {
    /// Ask this run of its process.
    Request(String),
    InProgress,
    /// The reason, with the next step.
    Blocked(String),
}

/// Why the rollout does not continue yet.
pub(super) type Wait = (Reason, String);

/// Records finished snapshots and requests the next one, one member at a time. `Some` while an image is withheld.
pub(super) fn prepare(facts: &Facts<'_>, step: &mut RolloutDecision) -> Option<Wait> {
    let Upgrade { withheld, pending } = &facts.pools.upgrade;
    record_finished(facts, &mut step.record);
    step.record.prepared_image = None;
    let Some(image) = withheld else {
        let due = pending.iter().filter(|member| is_older(facts, &step.record, member, REFRESH));
        request_first(facts, &due.collect::<Vec<_>>(), step);
        return None;
    };
    let needed = || pending.iter().filter(|member| member.image == *image && !member.cannot_start);
    let blocked =
        needed().filter(|member| is_older(facts, &step.record, member, EXPIRED)).find_map(|member| {
            let Attempt::Blocked(why) = attempt(facts, member) else { return None };
            Some((member, why))
        });
    if let Some((member, why)) = blocked {
        // Only here do they expire: a large site may need more than a day to take them all.
        step.record.snapshots.retain(|snapshot| is_within(facts.now, snapshot.completed_at, EXPIRED));
        return Some(waits(member, &why, step));
    }
    let missing: Vec<&Pending> = needed().filter(|member| latest(&step.record, member).is_none()).collect();
    step.wake_after = Some(SOON);
    let progress = if let Some(member) = request_first(facts, &missing, step) {
        format!("{} is taking its metadata snapshot", member.pair)
    } else {
        step.record.prepared_image = Some(image.clone());
        "the snapshots are complete".to_owned()
    };
    Some((
        Reason::RollingOut,
        format!("new Pods get {image} once every member has a metadata snapshot: {progress}"),
    ))
}

/// N35: whether the rollout may delete this member's Pod, as far as its snapshot is concerned.
pub(super) fn before_deletion(
    facts: &Facts<'_>,
    member_name: &MemberName,
    step: &mut RolloutDecision,
) -> Result<(), Wait> {
    let Some(member) = facts.pools.upgrade.pending.iter().find(|member| member.pair == *member_name) else {
        return Ok(());
    };
    let is_slow = latest(&step.record, member).is_some_and(|snapshot| !snapshot.confirmed);
    if !is_older(facts, &step.record, member, if is_slow { REFRESH } else { RECENT }) {
        return Ok(());
    }
    match attempt(facts, member) {
        Attempt::Blocked(_) if member.is_waived || !is_older(facts, &step.record, member, EXPIRED) => {
            return Ok(());
        }
        Attempt::Blocked(why) => return Err(waits(member, &why, step)),
        Attempt::Request(run) => step.copy = Some((run, member.node)),
        Attempt::InProgress => {}
    }
    Err((Reason::RollingOut, format!("{member_name} is next, and is taking a metadata snapshot first")))
}

fn waits(member: &Pending, why: &str, step: &mut RolloutDecision) -> Wait {
    let Pending { pair: member_name, image, .. } = member;
    step.wake_after.get_or_insert(Duration::from_secs(POLL.unsigned_abs()));
    let message = format!(
        "{member_name} needs a metadata snapshot before {image} may start on its disk, but {why}. To upgrade without the snapshot, set the \
         annotation {UPGRADE_WITHOUT_SNAPSHOT} to that image"
    );
    (Reason::Waiting, message)
}

/// Requests a snapshot from the first of these that can take one, unless one is in progress. Returns who is taking one.
fn request_first<'a>(
    facts: &Facts<'_>,
    members: &[&'a Pending],
    step: &mut RolloutDecision,
) -> Option<&'a Pending> {
    let attempts = || members.iter().map(|member| (*member, attempt(facts, member)));
    let in_progress = attempts().find(|(_, attempt)| matches!(attempt, Attempt::InProgress));
    let (member, attempt) =
        in_progress.or_else(|| attempts().find(|(_, attempt)| matches!(attempt, Attempt::Request(_))))?;
    if let Attempt::Request(run) = attempt {
        step.copy = Some((run, member.node));
    }
    step.wake_after = Some(SOON);
    Some(member)
}

fn attempt(facts: &Facts<'_>, member: &Pending) -> Attempt {
    next_snapshot(member, facts.copies, facts.now)
}

/// What can be done now about a member's next snapshot.
pub(crate) fn next_snapshot(member: &Pending, copies: &BTreeMap<String, Copied>, now: Time) -> Attempt {
    let Some(run) = &member.run else {
        return Attempt::Blocked("it is down, held or suspended: bring it back into service".to_owned());
    };
    if member.is_suspect {
        let why = "its metadata may be lost, and a new snapshot would replace an older one: resolve what FullyReplicated reports";
        return Attempt::Blocked(why.to_owned());
    }
    let state = copies.get(run);
    match state {
        Some(Copied::Making) => return Attempt::InProgress,
        // The waiver must also end a wait for a snapshot that never finishes.
        Some(_) if member.is_waived => return Attempt::Blocked("it was tried once".to_owned()),
        Some(Copied::Ended { until }) if now < *until => return Attempt::InProgress,
        Some(Copied::Busy { at } | Copied::Slow { at, .. }) if is_within(now, *at, POLL) => {
            return Attempt::InProgress;
        }
        Some(Copied::Failed { why, at }) if is_within(now, *at, RETRY) => {
            return Attempt::Blocked(format!(
                "the last attempt failed ({why}): check its log and its disk; it is retried every 10 minutes"
            ));
        }
        _ => {}
    }
    Attempt::Blocked(match (&member.space, state) {
        (Space::Enough, _) => return Attempt::Request(run.clone()),
        (Space::Missing(bytes), Some(Copied::Slow { .. })) => format!(
            "its snapshot outlasted Garage's RPC timeout, and checking for its end starts a second one, for which {} of free \
             space are missing: free that much, or look for \"Metadata db snapshot finished\" in its log",
            rounded_up(*bytes)
        ),
        (Space::Missing(bytes), _) => format!(
            "{} of free space are missing for it: free that much on the disk of the snapshots, for example by removing old ones",
            rounded_up(*bytes)
        ),
        (Space::Unknown, _) => {
            "Garage does not report the free space of its disk: wait until it is connected".to_owned()
        }
        (Space::Unusable(directory), _) => format!(
            "it runs with spec.storage.metadataSnapshotsDir {directory:?}, which is not a subdirectory of one of its disks, so the \
             snapshot would be lost: remove or correct that field, and let the member restart with it"
        ),
    })
}

/// When the member's process has recently finished a snapshot, and whether Garage confirmed it.
pub(crate) fn snapshot_completed_at(
    member: &Pending,
    copies: &BTreeMap<String, Copied>,
    now: Time,
) -> Option<(Time, bool)> {
    let finished = match copies.get(member.run.as_ref()?)? {
        Copied::Made { at } => (*at, true),
        Copied::Ended { until } => (*until, false),
        _ => return None,
    };
    is_within(now, finished.0, RECENT).then_some(finished)
}

/// Keeps the snapshots of pending members, and adds those that have finished.
fn record_finished(facts: &Facts<'_>, record: &mut MemberRollout) {
    let newest = |member: &Pending| {
        let finished = snapshot_completed_at(member, facts.copies, facts.now);
        let finished = finished.map(|(completed_at, confirmed)| MemberSnapshot {
            member: member.pair.to_string(),
            node_id: member.node,
            completed_at,
            confirmed,
        });
        finished.or_else(|| latest(record, member).cloned())
    };
    record.snapshots = facts.pools.upgrade.pending.iter().filter_map(newest).collect();
}

fn latest<'a>(record: &'a MemberRollout, member: &Pending) -> Option<&'a MemberSnapshot> {
    record.snapshots.iter().find(|snapshot| snapshot.node_id == member.node)
}

/// Whether the member has no snapshot of the last `seconds`.
fn is_older(facts: &Facts<'_>, record: &MemberRollout, member: &Pending, seconds: i64) -> bool {
    latest(record, member).is_none_or(|snapshot| !is_within(facts.now, snapshot.completed_at, seconds))
}

/// A time in the future means that the clock went back, and does not count.
fn is_within(now: Time, at: Time, seconds: i64) -> bool {
    (0..seconds).contains(&now.seconds_since(at))
}

/// A size with two significant digits, so that the message does not change with every write to the disk.
fn rounded_up(bytes: u64) -> String {
    let megabytes = bytes.div_ceil(1_000_000);
    let step = 10u64.pow(megabytes.checked_ilog10().unwrap_or(0).saturating_sub(1));
    match megabytes.div_ceil(step) * step {
        few @ ..10_000 => format!("{few} MB"),
        many => format!("{} GB", many / 1000),
    }
}
