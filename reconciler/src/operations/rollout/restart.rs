//! N140: restarts the members whose Pods are older than the time in the annotation `restart-at`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::cluster::RESTART_AT;
use holdfast_crds::operations::requests::{InvalidRequest, RestartRequest};
use holdfast_crds::operations::rollout::MemberRollout;
use holdfast_crds::reports::status::Time;

use super::{Facts, Pools, RolloutDecision};

/// A request that is due within this time gets a reconcile of its own. A longer delay would replace the periodic reconciles.
const IMMINENT: Duration = Duration::from_secs(30);

/// A request for a restart, and the Pods that it may apply to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Restart {
    /// The annotation; `None` if it is absent or empty.
    pub(crate) request: Option<Result<RestartRequest, InvalidRequest>>,
    /// When the Pod of each member was created.
    pub(crate) created: BTreeMap<MemberName, Time>,
}

/// Updates `restartAt`. It never decreases while the annotation is set, so a restart continues when a GitOps tool restores an earlier
/// value. A time that has not come is not recorded, so a mistyped year can be corrected.
pub(super) fn observe(facts: &Facts<'_>, record: &mut MemberRollout) {
    match &facts.pools.restart.request {
        Some(Ok(RestartRequest(at))) if *at <= facts.now => {
            record.restart_at = record.restart_at.max(Some(*at));
        }
        // Without members, as on a suspended site, the annotation may not have been read.
        None if facts.pools.members.is_some() => record.restart_at = None,
        _ => {}
    }
}

/// The members that have yet to restart.
pub(super) fn remaining<'a>(site: &'a Pools, record: &MemberRollout) -> BTreeSet<&'a MemberName> {
    let is_older = |name: &&MemberName| {
        site.restart.created.get(*name).zip(record.restart_at).is_some_and(|(created, at)| *created < at)
    };
    let with_pod = site.members.iter().flatten().filter(|member| member.pod.is_some());
    with_pod.map(|member| &member.pair).filter(is_older).collect()
}

/// Adds a request that is invalid or not due yet to the message, and schedules the reconcile that starts it.
pub(super) fn report_waiting(facts: &Facts<'_>, step: &mut RolloutDecision) {
    let note = match &facts.pools.restart.request {
        Some(Err(why)) => format!("{RESTART_AT} is ignored: {why}"),
        Some(Ok(RestartRequest(at))) if *at > facts.now => {
            let due = Duration::from_secs(at.seconds_since(facts.now).unsigned_abs());
            if due <= IMMINENT {
                step.wake_after = Some(step.wake_after.map_or(due, |wake| wake.min(due)));
            }
            format!("a restart is scheduled for {at}")
        }
        _ => return,
    };
    step.condition.message = format!("{}; {note}", step.condition.message);
}
