//! When a proof can next make progress (P23).

use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::status::{NodeStage, Redundancy, Time};

use super::timings::Timings;

/// Seconds after the end of a scan by which Garage has handed over its findings (G24).
const HANDED_OVER: i64 = 3;

/// The time from this reconcile until the current turn's wait ends. `previous` is the status that was read, and `next` the
/// one written. `None` if there is no wait, or its end is unknown.
///
/// Safety does not depend on this value: a reconcile may happen at any time.
pub fn next_look(
    previous: Option<&Redundancy>,
    next: Option<&Redundancy>,
    now: Time,
    timings: &Timings,
) -> Option<Duration> {
    let evidence = next?.verification.as_ref()?.evidence.as_ref()?;
    let end = match evidence.node_stage? {
        NodeStage::Tables => evidence.idle_since?.plus_seconds(timings.clean_gap),
        // The launch waits only for this status write. If it does not follow, it is waiting for something else, which may
        // take hours.
        NodeStage::Blocks if turn(previous) != turn(next) => now.plus_seconds(1),
        NodeStage::Blocks => evidence.repair_done_seen_at?.plus_seconds(HANDED_OVER),
        NodeStage::Pause => evidence.pause_until?,
    };
    u64::try_from(end.seconds_since(now)).ok().filter(|left| *left > 0).map(Duration::from_secs)
}

fn turn(status: Option<&Redundancy>) -> Option<(NodeId, NodeStage)> {
    let verification = status?.verification.as_ref()?;
    Some((verification.current_node_id?, verification.evidence.as_ref()?.node_stage?))
}
