//! The records of a member's identity, and the writes that change them.

use holdfast_crds::ids::NodeId;

use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::site::members::record::Record;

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
    pub(super) fn of_record(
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
    pub(super) fn node_id(namespace: &str, record: &Record, new: NodeId) -> Self {
        Self::of_record(namespace, record, true, |patch| {
            if record.value["status"].is_object() {
                patch.add(["status", "nodeId"], new.to_string())
            } else {
                patch.add(["status"], serde_json::json!({ "nodeId": new.to_string() }))
            }
        })
    }
}
