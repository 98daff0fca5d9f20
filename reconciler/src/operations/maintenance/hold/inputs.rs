//! What a hold decides from.

use holdfast_crds::ids::{KubernetesNodeName, MemberName, NodeId};
use holdfast_crds::reports::status::Time;

use super::Others;
use crate::backend::{self, LiveState, Words};
use crate::operations::maintenance::Check;

/// The inputs of a hold. All of them come from one reconcile.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct HoldFacts {
    pub(crate) now: Time,
    /// Why this process's clock cannot be trusted to measure a wait.
    pub(crate) clock: Option<&'static str>,
    /// The member to hold.
    pub(crate) member: MemberName,
    /// The namespace of the cluster and of its Pods.
    pub(crate) namespace: String,
    /// What the hold annotation asks for.
    pub(crate) request: Annotation,
    /// No GitOps tool is about to remove the annotation, which would end the hold.
    pub(crate) kept: Check,
    /// The identity that may be stopped without a proof.
    pub(crate) acknowledged: Option<NodeId>,
    /// Admission would accept the request now.
    pub(crate) allowed: Check,
    /// The operator is not suspended, and nothing else is working on the members.
    pub(crate) free: Check,
    /// Garage answered.
    pub(crate) observed: Check,
    /// Every node reports that all nodes are up and all partitions are complete.
    pub(crate) health: Check,
    /// The layout is settled.
    pub(crate) layout: Check,
    /// The layout is settled, or only this member keeps it from settling.
    pub(crate) rest_layout: Check,
    /// Every other selected member is active and up.
    pub(crate) members: Check,
    /// The cordoned Nodes of other members.
    pub(crate) cordoned: Vec<KubernetesNodeName>,
    /// Every other storage node has free space.
    pub(crate) free_space: Check,
    /// `FullyReplicated` is True/Verified for the current layout version.
    pub(crate) proof: Check,
    /// The site has the turn of its federation, or needs none.
    pub(crate) turn: Check,
    /// Garage acknowledges a write that a single node has: `consistencyMode` is `dangerous`, or a process runs with it.
    pub(crate) one_copy: bool,
    /// The other members are active and up, and keep the write quorum without this one.
    pub(crate) rest: Check,
    /// The result of a proof without this member: whether its disk cannot have data that the others do not know of. `Err`: why
    /// there is no such proof.
    pub(crate) rest_proof: Result<bool, String>,
    /// The fault of this member that keeps a proof of the site from completing.
    pub(crate) fault: Option<String>,
    /// What the other members report about missed writes.
    pub(crate) others: Others,
    /// Nothing keeps the member from being started again.
    pub(crate) startable: Check,
    /// This operator reconciles the member's workload.
    pub(crate) manages: bool,
    /// Its switch and its machine; `Err` if they could not be read.
    pub(crate) state: Result<LiveState, String>,
    /// Another member that runs on the same machine.
    pub(crate) shared_with: Option<MemberName>,
    /// Its Pods, read live; `Err` if they could not be read.
    pub(crate) pods: Result<Vec<MemberPod>, String>,
    /// The kubelet has reported that all containers of the recorded Pod have exited.
    pub(crate) process_ended: bool,
    /// The identity on which the member's records agree.
    pub(crate) identity: Option<NodeId>,
    /// Whether any node sees that identity up, or another one that the process started with; `None` if unknown.
    pub(crate) is_up: Option<bool>,
    /// It has not answered any node recently, although one may still count it as up.
    pub(crate) is_silent: bool,
    /// The recorded identity was up at some time in this phase, as far as any node reports.
    pub(crate) own_served: bool,
    /// The identity has a role, and every node sees it up.
    pub(crate) is_back: Check,
    /// The process answers with this other identity.
    pub(crate) other_identity: Option<NodeId>,
    /// That other identity has a storage role: it holds data, and the records are wrong.
    pub(crate) other_serves: bool,
    /// A disruption budget keeps every other member from being evicted.
    pub(crate) evictions_blocked: Check,
    /// Clients are sent to it, and can be sent to others.
    pub(crate) has_clients: bool,
}

impl HoldFacts {
    pub(super) fn words(&self) -> &'static Words {
        backend::of(&self.member).words()
    }
}

/// What the hold annotation says about the member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Annotation {
    /// It asks for this hold.
    Matches,
    /// It is not set.
    Absent,
    /// It names another member or is malformed. An existing hold continues.
    Differs,
}

/// A Pod of the member that has not completed. It may be terminating.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MemberPod {
    /// Its name.
    pub name: String,
    /// Its UID.
    pub uid: String,
    /// It never ran: it has no Node, or not the one on which the member last ran.
    /// Nothing else would delete one that waits for its scheduling gate.
    pub gated: bool,
    /// It is terminating.
    pub deleting: bool,
    /// Its grace period ended more than a minute ago.
    pub overdue: bool,
}
