//! The actions of a reconciliation, as data. [`perform`] is the only function that writes.
//!
//! Every action is safe to repeat, so a process that is killed between two actions resumes from what it observes. An
//! [`Outcome`] says whether an action certainly did not happen, happened, or may have happened.

mod endpoints;
mod events;
mod garage;
mod kubernetes;
mod object;
mod spans;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use serde_json::Value;

pub use endpoints::Endpoints;
pub(crate) use events::NewEvent;
#[cfg(test)]
pub(crate) use garage::perform as perform_on_garage;
pub use garage::{CallFailure, GarageCalls};
pub(crate) use object::PatchBuilder;
pub use object::{Kind, Object, Target};

pub use crate::garage::RepairKind;
pub(crate) use crate::garage::same_role;
use crate::garage::{Layout, LayoutParameters, StagedChange};

/// The field manager of every write, and the reporter of every event.
pub(crate) const FIELD_MANAGER: &str = "garage-holdfast";

/// The time limit of one action, enough for a read and a write on an overloaded Garage. It must be below the minimum remaining
/// time of a renewed lease (15 s, renewed every 2 s within 4 s), or the leader would never act.
pub(crate) const DEADLINE: Duration = Duration::from_secs(9);

/// One thing to do.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Creates an object; one that is already there is left as it is.
    Create(Object),
    /// Replaces an object; its `metadata.resourceVersion` makes it a compare-and-swap.
    Update(Object),
    /// A JSON patch whose `test` operations are its preconditions.
    Patch {
        /// Which object.
        target: Target,
        /// Whether it goes to the `status` subresource.
        status: bool,
        /// The patch.
        patch: json_patch::Patch,
        /// Only asks whether it would be accepted.
        dry_run: bool,
    },
    /// A JSON merge patch of `status` on the resource version that was read.
    MergeStatus {
        /// Which object.
        target: Target,
        /// The resource version that was read.
        resource_version: String,
        /// The changed fields of `status`; `null` removes one.
        status: Value,
    },
    /// Makes the operator a co-owner of existing annotations, so that another field manager's apply does not remove them.
    KeepAnnotations {
        /// Which object.
        target: Target,
        /// Its UID, so that a deleted object is not recreated.
        uid: String,
        /// The resource version that was read, so that an annotation removed since then is not restored.
        resource_version: String,
        /// All annotations to keep, with their current values.
        annotations: BTreeMap<String, String>,
    },
    /// Deletes exactly the object with this UID.
    Delete {
        /// Which object.
        target: Target,
        /// Its UID.
        uid: String,
        /// Only asks whether it would be accepted.
        dry_run: bool,
    },
    /// Publishes an event about an object.
    Event(Event),
    /// `ConnectClusterNodes` on one Pod's own endpoint.
    ConnectNodes {
        /// Where: an Admin API address of a running Pod.
        at: SocketAddr,
        /// The peers to connect to.
        peers: Vec<Peer>,
    },
    /// `UpdateClusterLayout`: stages role changes beside what is staged already.
    UpdateLayout {
        /// The node that receives both the update and the apply. `None` is the endpoint that this reconciliation trusted.
        at: Option<NodeId>,
        /// The layout version that the decision is based on. Nothing is staged if the node has another.
        base: LayoutVersion,
        /// What to stage.
        changes: Vec<StagedChange>,
        /// All changes that may be staged afterwards. Nothing is staged if the node has any other.
        staged: Vec<StagedChange>,
    },
    /// `ApplyClusterLayout`: re-reads staging on the same node first and applies only exactly
    /// what is expected, then compares the roles of the answer. Only `operations::layout_change` plans it.
    ApplyLayout {
        /// As in `UpdateLayout`.
        at: Option<NodeId>,
        /// The version that this makes: current + 1.
        version: LayoutVersion,
        /// Exactly what must be staged, in any order.
        staged: Vec<StagedChange>,
    },
    /// Stages and applies layout version 1 on a node that has no layout.
    CreateLayout {
        /// The node that receives both calls.
        at: NodeId,
        /// Every role. Nothing is applied if any other is staged.
        roles: Vec<StagedChange>,
        /// The zone redundancy.
        parameters: LayoutParameters,
    },
    /// `ClusterLayoutSkipDeadNodes`, never with `allowMissingData`.
    SkipDeadNodes {
        /// As in `UpdateLayout`.
        at: Option<NodeId>,
        /// The current version.
        version: LayoutVersion,
    },
    /// Launch a repair on one node.
    LaunchRepair {
        /// The target node.
        node: NodeId,
        /// The kind of repair.
        kind: RepairKind,
    },
    /// Send a command to the scrub worker of one node.
    Scrub {
        /// The target node.
        node: NodeId,
        /// The command.
        command: crate::garage::ScrubCommand,
    },
    /// `SetWorkerVariable` on one node.
    SetWorkerVariable {
        /// The target node.
        node: NodeId,
        /// Its name, such as `resync-tranquility`.
        variable: String,
        /// Its value.
        value: String,
    },
}

impl Action {
    pub(crate) const fn changes_roles(&self) -> bool {
        matches!(self, Self::UpdateLayout { .. } | Self::ApplyLayout { .. } | Self::CreateLayout { .. })
    }

    /// Its kind and target, for the log. Never its payload, which may be a Secret.
    pub fn name(&self) -> String {
        match self {
            Self::Create(object) => format!("create {}", object.target()),
            Self::Update(object) => format!("update {}", object.target()),
            Self::Patch { target, dry_run: true, .. } => format!("dry run of a patch of {target}"),
            Self::Patch { target, .. } => format!("patch {target}"),
            Self::MergeStatus { target, .. } => format!("status of {target}"),
            Self::KeepAnnotations { target, .. } => format!("keep annotations of {target}"),
            Self::Delete { target, dry_run: true, .. } => format!("dry run of a deletion of {target}"),
            Self::Delete { target, .. } => format!("delete {target}"),
            Self::Event(event) => format!("event {} on {}", event.reason, event.regarding),
            Self::ConnectNodes { at, .. } => format!("ConnectClusterNodes at {at}"),
            Self::UpdateLayout { base, .. } => format!("UpdateClusterLayout on version {base}"),
            Self::ApplyLayout { version, .. } => format!("ApplyClusterLayout of version {version}"),
            Self::CreateLayout { .. } => "ApplyClusterLayout of version 1".to_owned(),
            Self::SkipDeadNodes { version, .. } => format!("ClusterLayoutSkipDeadNodes of version {version}"),
            Self::LaunchRepair { node, kind } => {
                format!("LaunchRepairOperation {kind:?} on {}", node.short())
            }
            Self::Scrub { node, command } => {
                format!("LaunchRepairOperation Scrub {command:?} on {}", node.short())
            }
            Self::SetWorkerVariable { node, variable, .. } => {
                format!("SetWorkerVariable {variable} on {}", node.short())
            }
        }
    }
}

/// A peer to introduce: `<id>@<address>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    /// Its identity.
    pub id: NodeId,
    /// Its RPC address.
    pub address: SocketAddr,
}

impl std::fmt::Display for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{}", self.id, self.address)
    }
}

/// An event to publish.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// About which object.
    pub regarding: Target,
    /// Its UID.
    pub uid: String,
    /// A warning, or else normal.
    pub warning: bool,
    /// `CamelCase`, at most 128 characters.
    pub reason: String,
    /// One sentence, at most 1 kB.
    pub note: String,
}

/// The result of an action.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// It was done, or was done already.
    Executed(Answer),
    /// It certainly was not done; nothing changed.
    NotExecuted(Refusal),
    /// It may have been executed, or may still be; the next reconciliation finds out. The message is a fixed phrase.
    Unknown(String),
}

impl Outcome {
    /// Whether it was done.
    pub(crate) const fn executed(&self) -> bool {
        matches!(self, Self::Executed(_))
    }
}

/// What an executed action answered.
#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    /// Nothing of interest.
    Done,
    /// The object as it is stored now.
    Stored(Value),
    /// The layout as it is now.
    Layout(Layout),
    /// Per peer whether it was connected, in the order asked.
    Connected(Vec<bool>),
    /// The nodes whose `ack` a skip moved.
    Skipped(Vec<NodeId>),
}

/// Why an action certainly was not done.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The object changed since it was read, or a `test` of the patch failed.
    #[error("{0} changed since it was read")]
    Conflict(String),
    /// The API server or an admission webhook rejected the request.
    #[error("{target} was refused: {message}")]
    Denied {
        /// Which object.
        target: String,
        /// The server's message.
        message: String,
    },
    /// The API server was busy or did not accept the credentials. The request itself may be valid.
    #[error("{0} could not be written: the API server asked to retry later")]
    Later(String),
    /// The object does not exist.
    #[error("{0} does not exist")]
    NotFound(String),
    /// Garage cannot be reached there.
    #[error("the Admin API at {0} cannot be reached")]
    Unreachable(String),
    /// Garage rejected the call. The message is a fixed phrase.
    #[error("Garage refused: {0}")]
    Garage(String),
    /// The current or staged layout differs from the one that the decision is based on.
    #[error("the layout is not in the state that this change requires: {0}")]
    Layout(String),
}

/// What [`perform`] needs.
pub(crate) struct Clients<G> {
    /// Kubernetes.
    pub kube: kube::Client,
    /// Garage.
    pub garage: G,
}

/// Performs one action within [`DEADLINE`].
pub(crate) async fn perform<G: GarageCalls>(action: &Action, clients: &Clients<G>) -> Outcome {
    let work = async {
        match action {
            Action::Create(object) => kubernetes::create(&clients.kube, object).await,
            Action::Update(object) => kubernetes::update(&clients.kube, object).await,
            Action::Patch { target, status, patch, dry_run } => {
                kubernetes::patch(&clients.kube, target, *status, patch, *dry_run).await
            }
            Action::MergeStatus { target, resource_version, status } => {
                kubernetes::merge_status(&clients.kube, target, resource_version, status).await
            }
            Action::KeepAnnotations { target, uid, resource_version, annotations } => {
                kubernetes::keep_annotations(&clients.kube, target, uid, resource_version, annotations).await
            }
            Action::Delete { target, uid, dry_run } => {
                kubernetes::delete(&clients.kube, target, uid, *dry_run).await
            }
            Action::Event(event) => kubernetes::publish(&clients.kube, event).await,
            other => garage::perform(other, &clients.garage).await,
        }
    };
    let span = spans::write(action);
    let outcome = match tokio::time::timeout(DEADLINE, work).await {
        Ok(outcome) => outcome,
        Err(_) => Outcome::Unknown(format!("no answer within {} s", DEADLINE.as_secs())),
    };
    spans::done(&span, &outcome);
    outcome
}

/// Whether exactly the expected changes are staged, in any order. Another writer's removal of an ID without a role changes
/// nothing, but still prevents an apply.
pub(crate) fn is_exactly_staged(layout: &Layout, expected: &[StagedChange]) -> bool {
    layout.staged_parameters.is_none()
        && layout.staged.len() == expected.len()
        && expected.iter().all(|change| layout.staged.iter().any(|have| same_change(have, change)))
}

/// Whether the roles of `layout` reflect `changes`.
pub(crate) fn roles_hold(layout: &Layout, changes: &[StagedChange]) -> bool {
    changes.iter().all(|change| match (&change.role, layout.roles.get(&change.id)) {
        (None, None) => true,
        (Some(wanted), Some(role)) => same_role(wanted, role),
        _ => false,
    })
}

/// The same node and the same role.
pub(crate) fn same_change(a: &StagedChange, b: &StagedChange) -> bool {
    a.id == b.id
        && match (&a.role, &b.role) {
            (Some(a), Some(b)) => same_role(a, b),
            (None, None) => true,
            _ => false,
        }
}
