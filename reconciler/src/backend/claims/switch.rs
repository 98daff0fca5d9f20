//! Stops a member on claims by scaling its StatefulSet, and moves the records of its identity.

use holdfast_crds::ids::NodeId;
use k8s_openapi::api::apps::v1::StatefulSet;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::backend::{Pins, Start, Words, Write};
use crate::site::members::record::Record;

/// The replicas of a member that is in service.
pub(crate) const RUNNING: i32 = 1;

pub(crate) const WORDS: Words = Words {
    stopping: "scaling its StatefulSet to 0",
    starting: "scaling its StatefulSet up",
    stopped: "its StatefulSet is scaled to 0",
    started_by_another: "scaled its StatefulSet up",
    stopping_again: "scaling it to 0 again",
    leaves: "leaves it running",
    stays: "its StatefulSet stays scaled up",
    already_stopped: "its StatefulSet was already scaled to 0 when the hold was requested, and is not scaled up",
    if_node_deleted: ". If that machine is permanently gone, give the member new claims with `kubectl holdfast replace-claims CLUSTER MEMBER --new all`, \
         which keeps the old volumes",
    without_restart: ". To continue without a restart, run `kubectl holdfast replace-claims CLUSTER MEMBER` with --new all, which keeps the old volumes",
};

/// The replicas of a member's StatefulSet, as they were read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Replicas {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// The UID of the StatefulSet; empty if it does not exist.
    pub(crate) uid: String,
    pub(crate) count: i32,
}

impl Replicas {
    pub(crate) fn stop(&self) -> Action {
        stop(&self.namespace, &self.name, &self.uid)
    }

    /// Only the reconcile of the workload scales a StatefulSet up or creates it.
    pub(crate) fn start(&self) -> Start {
        if !self.uid.is_empty() && self.count == RUNNING { Start::Done } else { Start::Pending(Vec::new()) }
    }
}

/// The replicas that a StatefulSet asks for.
pub(crate) fn replicas(set: &StatefulSet) -> i32 {
    set.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or(RUNNING)
}

/// N66: Kubernetes deletes the claims of a StatefulSet that is scaled down with `whenScaled: Delete`, so the same write sets
/// `Retain`.
pub(crate) fn stop(namespace: &str, name: &str, uid: &str) -> Action {
    let patch = PatchBuilder::new()
        .test(["metadata", "uid"], uid)
        .add(["spec", "persistentVolumeClaimRetentionPolicy", "whenScaled"], "Retain")
        .add(["spec", "replicas"], 0);
    let target = Target::namespaced(Kind::StatefulSet, namespace, name);
    Action::Patch { target, status: false, patch: patch.build(), dry_run: false }
}

/// The member's records, and the writes that move them to an identity.
pub(crate) fn pins(namespace: &str, record: &Record, new: NodeId) -> Pins {
    let move_status = Write::node_id(namespace, record, new);
    let move_pin = match record.declared_id() {
        Some(_) => {
            Write::of_record(namespace, record, false, |patch| patch.add(["spec", "nodeId"], new.to_string()))
        }
        None => move_status.clone(),
    };
    Pins {
        node: [Some(new); 2],
        pin: record.declared_id().or(Some(new)),
        status: record.node_id(),
        move_node: move_status.clone(),
        move_pin,
        move_status,
    }
}
