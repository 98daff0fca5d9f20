//! The actions of a reconciliation, as data. [`perform`] is the only function that writes.
//!
//! Every action is safe to repeat, so a process that is killed between two actions resumes from what it observes. An
//! [`Outcome`] says whether an action certainly did not happen, happened, or may have happened.

mod action;
mod disks;
mod endpoints;
mod events;
mod garage;
mod kubernetes;
mod object;
mod spans;

use std::time::Duration;

use holdfast_crds::ids::NodeId;

use serde_json::Value;

pub use action::{Action, Dial, Event, Peer};
pub(crate) use disks::perform as perform_on_disks;
pub use endpoints::Endpoints;
pub(crate) use events::NewEvent;
#[cfg(test)]
pub(crate) use garage::perform as perform_on_garage;
pub use garage::{CallFailure, GarageCalls};
pub(crate) use object::PatchBuilder;
pub use object::{Kind, Object, Target};

pub use crate::garage::RepairKind;
use crate::garage::ledger::{Stored, Write};
pub(crate) use crate::garage::same_role;
use crate::garage::{Client, Layout, StagedChange};

/// The field manager of every write, and the reporter of every event.
pub(crate) const FIELD_MANAGER: &str = "garage-holdfast";

/// The time limit of one action, enough for a read and a write on an overloaded Garage. It must be below the minimum remaining
/// time of a renewed lease (15 s, renewed every 2 s within 4 s), or the leader would never act.
pub(crate) const DEADLINE: Duration = Duration::from_secs(9);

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

    /// Why it was not done, or may not have been.
    pub(crate) fn failure(&self) -> Option<String> {
        match self {
            Self::Executed(_) => None,
            Self::NotExecuted(refusal) => Some(refusal.to_string()),
            Self::Unknown(why) => Some(why.clone()),
        }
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
    /// The new entry of the ledger.
    Entry(Box<Stored>),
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
pub(crate) struct Clients {
    /// Kubernetes.
    pub kube: kube::Client,
    /// The namespace of the site's claims and Pods.
    pub namespace: String,
    /// Garage.
    pub garage: Endpoints,
    /// A node that can write to the ledger.
    pub ledger: Option<Client>,
}

/// Performs one action within [`DEADLINE`].
pub(crate) async fn perform(action: &Action, clients: &Clients) -> Outcome {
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
            Action::CreateAny(objects) => kubernetes::create_any(&clients.kube, objects).await,
            other if other.target().is_some() => {
                disks::perform(&clients.kube, FIELD_MANAGER, &clients.namespace, other).await
            }
            Action::Ledger(write) => match &clients.ledger {
                Some(client) => answered(write_ledger(client, write).await),
                None => Outcome::NotExecuted(Refusal::Unreachable("a node with a quorum".to_owned())),
            },
            Action::SaveLayout(node) => answered(clients.garage.save_layout(*node).await),
            Action::WaiveSync { at, version } => answered(clients.garage.waive_sync(*at, *version).await),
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

fn answered(result: Result<Answer, CallFailure>) -> Outcome {
    result.map_or_else(Outcome::from, Outcome::Executed)
}

async fn write_ledger(client: &Client, write: &Write) -> Result<Answer, CallFailure> {
    match write {
        Write::Create(entry) => return Ok(Answer::Entry(Box::new(client.add_to_ledger(entry).await?))),
        Write::Overwrite(token, entry) => client.change_in_ledger(token, entry).await?,
        Write::Delete(token) => client.remove_from_ledger(token).await?,
    }
    Ok(Answer::Done)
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
