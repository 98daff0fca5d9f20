//! N20, E2: when a member or a gateway knows of every revoked key. It looks keys up only in its own tables, which its peers fill.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::identity;
use crate::garage::{FULL_TABLES, Worker, WorkerState};

/// After this many seconds of connection, a peer has begun a push, unless an earlier one still runs. Garage begins one every 10 s.
pub(crate) const PUSH_BEGINS: i64 = 15;

/// Whether the last push of each full table has ended without an error. A push to a node that hangs delays the next by minutes.
pub(crate) fn has_pushed(workers: &[Worker]) -> bool {
    FULL_TABLES.iter().all(|table| {
        let mut own = workers.iter().filter(|it| it.name.strip_suffix(" sync") == Some(table));
        own.any(|it| it.state == WorkerState::Idle && it.queue_length == Some(0))
    })
}

/// The annotation that records which process was given clients. A backup tool restores it on a Pod with another UID.
pub(crate) fn admission(pod: &Pod) -> Option<String> {
    Some(format!("{}/{}", pod.uid()?, identity::incarnation(pod)?.restarts))
}
