//! Decides whether the other members have everything that was written while this one was serving. A write that one of
//! them missed is on only two disks, and one of those is this member's.

use holdfast_crds::reports::status::{NodeLocalService, ServicePhase as Phase, Time};

use super::HoldFacts;

/// Persistent evidence of a missed write is recorded again only after this many seconds.
const STEP: i64 = 60;

/// What the other members report about writes that did not reach one of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Others {
    /// The sum of their counters since each started. `Err` names a node that does not report it.
    pub missed: Result<i64, String>,
    /// One that lists blocks which it lacks.
    pub lacks: Option<String>,
    /// This many seconds after a missed write, Garage has repaired it or lists the blocks that it could not fetch.
    pub made_up_after: i64,
}

/// Remembers each sign that one of them may lack something.
///
/// Once this member is stopped, a write reaches all others or is refused. So a change of a counter matters only for
/// `made_up_after` seconds: by then, an earlier write has failed and Garage has repaired it.
pub(super) fn watch(facts: &HoldFacts, next: &mut NodeLocalService) {
    let others = &facts.others;
    let off_since = next.phase_started_at.filter(|_| next.phase == Phase::OutOfService);
    let off_for = off_since.map(|since| facts.now.seconds_since(since));
    let matters = next.missed_at.is_some() || off_for.is_none_or(|seconds| seconds < others.made_up_after);
    let mut sign = others.lacks.is_some();
    if let (Some(then), Ok(now)) = (next.missed_writes, &others.missed) {
        // A lower count means that a process has restarted, and may have missed writes itself.
        sign |= matters && *now != then;
        next.missed_writes = Some(*now);
    }
    if sign && next.missed_at.is_none_or(|at| !(0..STEP).contains(&facts.now.seconds_since(at))) {
        next.missed_at = Some(facts.now);
    }
}

/// Why another member may lack something that is on this one's disk, and until when.
pub(super) fn may_lack(facts: &HoldFacts, next: &mut NodeLocalService) -> Result<(), String> {
    let others = &facts.others;
    if let Some(what) = &others.lacks {
        return Err(format!("{what}: fix that node, or remove the annotation to bring this member back"));
    }
    let untold = match (&others.missed, next.missed_writes) {
        _ if next.safe_since.is_some() => None,
        (Err(who), _) => Some(who.as_str()),
        (Ok(_), None) => {
            Some("the number of writes that the other members had missed was unknown when the hold began")
        }
        (Ok(_), Some(_)) => None,
    };
    let since = next.missed_at.max(next.phase_started_at.filter(|_| untold.is_some()));
    let end = since.map(|since| since.plus_seconds(others.made_up_after));
    match (end, facts.clock) {
        (Some(_), Some(why)) => Err(format!("another member may have missed writes, and {why}")),
        (Some(end), None) if facts.now < end => Err(told(untold, end)),
        _ => {
            next.missed_at = None;
            Ok(())
        }
    }
}

fn told(untold: Option<&str>, end: Time) -> String {
    let why = untold.unwrap_or("another member missed writes");
    format!(
        "{why}; Garage copies the missing data automatically, and the operator waits for that until {end}"
    )
}
