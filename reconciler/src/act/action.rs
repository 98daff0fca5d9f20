//! Every change that the operator makes to Kubernetes or Garage for a site, as data.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use holdfast_crds::ids::{LayoutVersion, NodeId};
use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::operations::replace_disk::KeptRecord;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use serde_json::Value;

use super::object::{Kind, Object, Target};
use crate::garage::ledger::Write;
use crate::garage::{LayoutParameters, RepairKind, StagedChange};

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
    /// Sets or removes annotations, unless the object has changed since the requests on it were last checked.
    Annotate {
        /// Which object.
        target: Target,
        /// The resource version of that check.
        resource_version: String,
        /// `None` removes one.
        annotations: BTreeMap<&'static str, Option<String>>,
    },
    /// Creates the first of these objects that the API server admits.
    CreateAny(Vec<Object>),
    /// Publishes an event about an object.
    Event(Event),
    /// Gives this PersistentVolume the reclaim policy `Retain`.
    Retain(String),
    /// Copies the record of a kept volume to the volume, where it outlives the GarageCluster.
    Mark(String, Box<KeptRecord>),
    /// Lets only the next claim with the last name bind the volume with this name and UID.
    Reserve(String, Option<String>, String),
    /// Records on this volume the token of the rebuild that is about to copy it.
    Announce(String, String),
    /// Declares this Node off, unless it has changed since it was read.
    Taint(Box<Node>),
    /// Creates this claim in the site's namespace.
    CreateClaim(Box<PersistentVolumeClaim>),
    /// Lifts the protection of this claim (N165) and deletes it, unless it has changed since it was read.
    DeleteClaim(Box<PersistentVolumeClaim>),
    /// Creates this Pod, which works on disks, in the site's namespace.
    CreatePod(Box<Pod>),
    /// Deletes such a Pod.
    DeletePod(Box<Pod>),
    /// Starts a round of dials, which continues after the reconcile.
    Dial(Vec<Dial>),
    /// Starts a metadata snapshot, which continues after the reconcile.
    Snapshot {
        /// The run of the Garage process.
        run: String,
        /// Its node.
        node: NodeId,
    },
    /// Changes the ledger.
    Ledger(Write),
    /// N162: has this node save its layout again.
    SaveLayout(NodeId),
    /// F23: `ClusterLayoutSkipDeadNodes` with `allowMissingData`.
    WaiveSync {
        /// The node that is preferred for the call.
        at: Option<NodeId>,
        /// The current version.
        version: LayoutVersion,
    },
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

    /// The Kubernetes object that it writes. Those of a disk replacement have no namespace here.
    pub(crate) fn target(&self) -> Option<Target> {
        let named = |kind, name| Target { kind, namespace: None, name };
        Some(match self {
            Self::Create(object) | Self::Update(object) => object.target(),
            Self::CreateAny(objects) => objects.first()?.target(),
            Self::Patch { target, .. }
            | Self::MergeStatus { target, .. }
            | Self::KeepAnnotations { target, .. }
            | Self::Annotate { target, .. }
            | Self::Delete { target, .. } => target.clone(),
            Self::Event(event) => event.regarding.clone(),
            Self::Retain(name) | Self::Mark(name, _) | Self::Reserve(name, ..) | Self::Announce(name, _) => {
                named(Kind::PersistentVolume, name.clone())
            }
            Self::Taint(node) => named(Kind::Node, node.name_any()),
            Self::CreateClaim(it) | Self::DeleteClaim(it) => {
                named(Kind::PersistentVolumeClaim, it.name_any())
            }
            Self::CreatePod(it) | Self::DeletePod(it) => named(Kind::Pod, it.name_any()),
            _ => return None,
        })
    }

    /// Its kind and target, for logs and messages. Never its payload, which may be a Secret.
    pub fn name(&self) -> String {
        let (label, rest) = self.describe();
        format!("{label} {rest}")
    }

    /// Its kind, as the label of `actions_total`.
    pub(crate) fn label(&self) -> &'static str {
        self.describe().0
    }

    fn describe(&self) -> (&'static str, String) {
        let target = self.target().map_or_default(|it| it.to_string());
        match self {
            Self::CreateClaim(claim) => ("create", format!("claim {}", claim.name_any())),
            Self::DeleteClaim(claim) => ("delete", format!("claim {}", claim.name_any())),
            Self::Create(_) | Self::CreateAny(_) | Self::CreatePod(_) => ("create", target),
            Self::Update(_) => ("update", target),
            Self::Patch { dry_run: true, .. } => ("dry", format!("run of a patch of {target}")),
            Self::Patch { .. } => ("patch", target),
            Self::Annotate { .. } => ("patch", format!("{target} to store its next step")),
            Self::Retain(_) => ("patch", format!("{target} to have the reclaim policy Retain")),
            Self::Mark(..) => ("patch", format!("{target} to mark it as kept")),
            Self::Reserve(.., claim) => {
                ("patch", format!("{target} to remove spec.claimRef.uid, and name the claim {claim} there"))
            }
            Self::Announce(..) => ("patch", format!("{target}, as its copy will need several times")),
            Self::Taint(_) => ("patch", format!("{target} to have the taint {OUT_OF_SERVICE_TAINT}")),
            Self::MergeStatus { .. } => ("status", format!("of {target}")),
            Self::KeepAnnotations { .. } => ("keep", format!("annotations of {target}")),
            Self::Delete { dry_run: true, .. } => ("dry", format!("run of a deletion of {target}")),
            Self::Delete { .. } | Self::DeletePod(_) => ("delete", target),
            Self::Event(event) => ("event", format!("{} on {target}", event.reason)),
            Self::ConnectNodes { at, .. } => ("ConnectClusterNodes", format!("at {at}")),
            Self::Dial(dials) => ("ConnectClusterNodes", format!("to {} addresses", dials.len())),
            Self::UpdateLayout { base, .. } => ("UpdateClusterLayout", format!("on version {base}")),
            Self::ApplyLayout { version, .. } => ("ApplyClusterLayout", format!("of version {version}")),
            Self::CreateLayout { .. } => ("ApplyClusterLayout", "of version 1".to_owned()),
            Self::SaveLayout(node) => ("SaveLayout", format!("on {}", node.short())),
            Self::SkipDeadNodes { version, .. } | Self::WaiveSync { version, .. } => {
                ("ClusterLayoutSkipDeadNodes", format!("of version {version}"))
            }
            Self::LaunchRepair { node, kind } => {
                ("LaunchRepairOperation", format!("{kind:?} on {}", node.short()))
            }
            Self::Scrub { node, command } => {
                ("LaunchRepairOperation", format!("Scrub {command:?} on {}", node.short()))
            }
            Self::SetWorkerVariable { node, variable, .. } => {
                ("SetWorkerVariable", format!("{variable} on {}", node.short()))
            }
            Self::Snapshot { node, .. } => ("CreateMetadataSnapshot", format!("on {}", node.short())),
            Self::Ledger(Write::Create(_)) => ("CreateAdminToken", "for the ledger".to_owned()),
            Self::Ledger(Write::Overwrite(..)) => ("UpdateAdminToken", "for the ledger".to_owned()),
            Self::Ledger(Write::Delete(_)) => ("DeleteAdminToken", "for the ledger".to_owned()),
        }
    }
}

/// One attempt to connect a member to a node of another site.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dial {
    /// The member's Admin API.
    pub(crate) at: SocketAddr,
    pub(crate) id: NodeId,
    /// `host:port`.
    pub(crate) address: String,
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

impl Event {
    /// About a GarageCluster.
    pub(crate) fn new(cluster: &GarageCluster, warning: bool, reason: String, note: String) -> Self {
        let regarding = Target::namespaced(
            Kind::GarageCluster,
            &cluster.namespace().unwrap_or_default(),
            &cluster.name_any(),
        );
        Self { regarding, uid: cluster.uid().unwrap_or_default(), warning, reason, note }
    }
}
