//! How members run. There are two backends: [`node_local`] runs a pool as a DaemonSet on HostPaths, and [`claims`] runs each
//! member as a StatefulSet on PersistentVolumeClaims.
//!
//! A backend creates its workloads and describes its members as [`crate::site::members::member::Member`]. Holds, replacements and
//! rollouts decide in four terms, which are carried out here:
//!
//! | Decision | Pool | Claims |
//! | --- | --- | --- |
//! | stop ([`Switch::stop`]) | remove the Node's activation label | scale the StatefulSet to 0 |
//! | start ([`Switch::start`]) | restore the label | scale it to 1 |
//! | restart | delete the Pod | delete the Pod |
//! | move the pin ([`Pins`]) | Node annotations, recovery pin, status | `spec.nodeId`, status |

pub(crate) mod claims;
pub(crate) mod node_local;

use holdfast_crds::ids::{NodeId, Pair};

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::observe::KubernetesView;
use crate::site::members::record::Record;

/// The object that decides whether a member runs, as it was read: the Node of a pool member, or a StatefulSet.
pub(crate) struct Switch<'a> {
    pub(crate) member: &'a Pair,
    pub(crate) namespace: &'a str,
    /// The key of a pool's activation label.
    pub(crate) label_key: &'a str,
    pub(crate) uid: &'a str,
    pub(crate) resource_version: &'a str,
    /// The value of the activation label, or the number of replicas; `None` while the member is stopped.
    pub(crate) state: Option<&'a str>,
    /// Whether the Node has any labels.
    pub(crate) has_labels: bool,
}

impl Switch<'_> {
    /// Stops the member and changes nothing else.
    pub(crate) fn stop(&self) -> Action {
        match self.member.garage_node() {
            Some(name) => claims::switch::stop(self.namespace, name, self.uid),
            None => node_local::switch::stop(self),
        }
    }

    /// Starts a member whose workload another operator manages. `None` where only the workload's own reconcile may do that.
    pub(crate) fn start(&self, token: &str) -> Option<Action> {
        self.member.fixed_node().map(|_| node_local::switch::start(self, token))
    }
}

/// Whether a member is stopped, as far as the caches show it.
pub(crate) fn is_stopped(view: &KubernetesView, member: &Pair) -> bool {
    match member.garage_node() {
        Some(name) => claims::switch::is_stopped(view, name),
        None => node_local::switch::is_stopped(view, member),
    }
}

/// Whether the disks of a member exist from an earlier GarageCluster of the same name.
pub(crate) fn has_disks(view: &KubernetesView, member: &Pair) -> bool {
    match member.garage_node() {
        Some(name) => claims::switch::has_disks(view, name),
        None => node_local::switch::has_disks(view, member),
    }
}

/// How messages describe stopping and starting a member.
pub(crate) struct Words {
    /// After "the operator is".
    pub(crate) stopping: &'static str,
    /// After "the operator is".
    pub(crate) starting: &'static str,
    /// The state of a stopped member.
    pub(crate) stopped: &'static str,
    /// After "another client".
    pub(crate) started_by_another: &'static str,
    /// After "the operator is", when that has to be undone.
    pub(crate) stopping_again: &'static str,
    /// After "the operator", when it is not undone.
    pub(crate) leaves: &'static str,
    /// The state of a member that is not stopped although a hold asks for it.
    pub(crate) stays: &'static str,
    /// A member that was stopped before its hold was requested.
    pub(crate) already_stopped: &'static str,
}

/// The words for this member's backend.
pub(crate) fn words(member: &Pair) -> &'static Words {
    if member.garage_node().is_some() { &claims::switch::WORDS } else { &node_local::switch::WORDS }
}

/// The records of a member's identity, and the writes that move them to a new one. A backend without one of these records
/// reports it as already moved.
#[derive(Debug, Clone, PartialEq)]
pub struct Pins {
    /// Node claim and identity annotation, HostPath claim first.
    pub node: [Option<NodeId>; 2],
    /// The recovery pin of the GarageNode, or its `spec.nodeId` for a member on claims.
    pub pin: Option<NodeId>,
    /// `status.nodeId` of the GarageNode.
    pub status: Option<NodeId>,
    /// Moves both records on the Node in one patch, so that they are never seen to differ.
    pub move_node: Write,
    /// Moves the pin.
    pub move_pin: Write,
    /// Moves `status.nodeId`.
    pub move_status: Write,
}

/// A write that is ready to be sent, or to be tried in a dry run.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// Changes an object.
    Patch {
        /// Which object.
        target: Target,
        /// Whether it goes to the `status` subresource.
        status: bool,
        /// The change; it tests what was read.
        patch: json_patch::Patch,
    },
    /// Deletes an object.
    Delete {
        /// Which object.
        target: Target,
        /// Its UID.
        uid: String,
    },
}

impl Write {
    pub(crate) fn action(&self, dry_run: bool) -> Action {
        match self.clone() {
            Self::Patch { target, status, patch } => Action::Patch { target, status, patch, dry_run },
            Self::Delete { target, uid } => Action::Delete { target, uid, dry_run },
        }
    }

    /// A change to a GarageNode that is still as it was read.
    fn of_record(
        namespace: &str,
        record: &Record,
        status: bool,
        change: impl FnOnce(PatchBuilder) -> PatchBuilder,
    ) -> Self {
        let unchanged = PatchBuilder::new().unchanged(record.uid(), record.resource_version());
        let target = Target::namespaced(Kind::GarageNode, namespace, &record.name);
        Self::Patch { target, status, patch: change(unchanged).build() }
    }

    /// Sets `status.nodeId`.
    fn node_id(namespace: &str, record: &Record, new: NodeId) -> Self {
        Self::of_record(namespace, record, true, |patch| {
            if record.value["status"].is_object() {
                patch.add(["status", "nodeId"], new.to_string())
            } else {
                patch.add(["status"], serde_json::json!({ "nodeId": new.to_string() }))
            }
        })
    }
}
