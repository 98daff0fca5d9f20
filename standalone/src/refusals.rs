//! N212: names a node that refuses writes, from two readings of Garage's counters.

use std::time::Duration;

use holdfast_crds::reports::details::{DiskFault, FailedDisk};
use holdfast_reconciler::garage::Http;
use holdfast_reconciler::observe::disks::Writes;
use holdfast_reconciler::observe::evaluate::{self, Room};

use crate::access::Access;
use crate::observation::{Observation, observe_once};

const BETWEEN: Duration = Duration::from_secs(5);

/// Adds such nodes to an observation. It takes the second reading only if a node with free space has refused writes since it started.
pub(crate) async fn add(http: &Http, access: &Access, seen: &mut Observation) {
    let mut first = Writes::of(&seen.counters);
    let has_room = |id| {
        seen.garage
            .core
            .as_ref()
            .is_ok_and(|core| core.nodes.get(id).map(evaluate::room) == Some(Room::Enough))
    };
    first = first
        .iter()
        .filter(|(id, it)| it.has_refused() && has_room(*id))
        .map(|(id, it)| (*id, *it))
        .collect();
    if first.is_empty() {
        return;
    }
    tokio::time::sleep(BETWEEN).await;
    let second = Writes::of(&observe_once(http, access, None, false).await.counters);
    let refusing =
        first.into_iter().filter(|(id, then)| second.get(id).is_some_and(|now| now.refuses_since(*then)));
    seen.garage.disks.failed.extend(refusing.map(|(id, _)| FailedDisk {
        member: id.short(),
        node_id: Some(id),
        node: String::new(),
        pod_uid: String::new(),
        volume: "data".to_owned(),
        fault: DiskFault::RefusesWrites,
    }));
}
