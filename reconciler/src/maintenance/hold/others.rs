//! Decides whether the other members have everything that was written while this one was serving. A write that one of
//! them missed is on only two disks, and one of those is this member's.

use holdfast_crds::status::{NodeLocalService, ServicePhase as Phase, Time};

use super::HoldFacts;

/// A sign that lasts is written down anew only after so many seconds.
const STEP: i64 = 60;

/// What the other members tell of writes that did not reach one of them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Others {
    /// How many, as they have counted them since each started; `Err`: who does not tell.
    pub missed: Result<i64, String>,
    /// One that lists blocks which it lacks.
    pub lacks: Option<String>,
    /// So many seconds after a write was missed Garage has made up for it, or lists what it could not get.
    pub made_up_after: i64,
}

/// Remembers each sign that one of them may lack something.
///
/// What is written once this member is off reaches all others or is refused. So a counter that changed matters only until
/// `made_up_after` seconds later: by then its write has failed, and Garage has made up for it.
pub(super) fn watch(facts: &HoldFacts, next: &mut NodeLocalService) {
    let others = &facts.others;
    let off_since = next.phase_started_at.filter(|_| next.phase == Phase::OutOfService);
    let off_for = off_since.map(|since| facts.now.seconds_since(since));
    let matters = next.missed_at.is_some() || off_for.is_none_or(|seconds| seconds < others.made_up_after);
    let mut sign = others.lacks.is_some();
    if let (Some(then), Ok(now)) = (next.missed_writes, &others.missed) {
        // Fewer are those of a process that started since, and may have missed some itself.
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
