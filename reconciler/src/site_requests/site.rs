//! The objects of one site, as a client has read them.

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::operation::{Activity, Stored};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::reports::conditions::{ConditionType, OutOfServiceReason};
use holdfast_crds::reports::status::Verification;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::ObjectMeta;

use super::machines::Machines;
use super::notice::Notice;

/// A GarageCluster with the GarageNodes of its namespace.
#[derive(Debug, Clone)]
pub struct SiteView {
    /// The cluster.
    pub cluster: GarageCluster,
    /// GarageNodes; perhaps of other clusters too.
    pub nodes: Vec<GarageNode>,
    /// Notices to show before its status, the most important first.
    pub notices: Vec<Notice>,
    /// Its Pods and Nodes. They are read only together with the notices.
    pub machines: Machines,
    /// The volumes, or why they cannot be listed. Only `status` reads them.
    pub volumes: Result<Inventory, String>,
    /// Some of the objects that lack a block. Only the operator reads them, while a member hands over its data.
    pub(crate) damaged: Vec<String>,
}

impl SiteView {
    /// The next step for a member whose disks may not be changed because it is not held.
    pub(crate) fn how_to_hold(&self, member: &MemberName) -> String {
        let (arguments, remedies) = (self.arguments(), Remedies::of(&self.cluster));
        let hold = format!(
            "Run `kubectl holdfast hold{arguments} {member}` (with --unverified if the member is broken), then `kubectl holdfast \
             wait{arguments} --for hold`"
        );
        let is_down =
            self.record_of(member).and_then(|it| it.status.as_ref()).is_some_and(|it| !it.connected);
        let remedy = if is_down { Remedy::Rescue } else { Remedy::Hold };
        if remedies.permit(remedy) {
            hold
        } else {
            format!("It cannot be held: {}", remedies.advise(remedy, ""))
        }
    }

    /// From its objects.
    pub fn new(cluster: GarageCluster, nodes: Vec<GarageNode>) -> Self {
        Self {
            cluster,
            nodes,
            notices: Vec::new(),
            machines: Machines::default(),
            volumes: Ok(Inventory::EMPTY),
            damaged: Vec::new(),
        }
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        self.cluster.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// `namespace/name`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.namespace(), self.cluster.metadata.name.as_deref().unwrap_or_default())
    }

    /// How to name it on a command line.
    pub fn arguments(&self) -> String {
        format!(" -n {} {}", self.namespace(), self.cluster.metadata.name.as_deref().unwrap_or_default())
    }

    /// The record of its current or last proof.
    pub(crate) fn verification(&self) -> Option<&Verification> {
        self.cluster.verification()
    }

    /// Whether the condition of its hold has this reason.
    pub(crate) fn has_hold_reason(&self, reason: OutOfServiceReason) -> bool {
        self.cluster.has_reason(ConditionType::NodeLocalOutOfService, reason)
    }

    /// The GarageNode of a member.
    pub fn record_of(&self, member: &MemberName) -> Option<&GarageNode> {
        self.members().find(|node| node.member().as_ref() == Some(member))
    }

    /// Its operations that have not ended.
    pub fn activities(&self) -> Vec<Activity> {
        Stored::new(&self.cluster, self.members()).activities()
    }

    /// Its own GarageNodes.
    pub fn members(&self) -> impl Iterator<Item = &GarageNode> {
        let name = self.cluster.metadata.name.as_deref().unwrap_or_default();
        self.nodes.iter().filter(move |n| n.belongs_to(name))
    }
}

/// What `status` reads to decide about kept volumes.
#[derive(Debug, Clone)]
pub struct Inventory {
    /// All PersistentVolumes. Empty if none of the sites that are shown has a kept one.
    pub volumes: Vec<PersistentVolume>,
    /// All Nodes, or why they are not known.
    pub nodes: Result<Vec<ObjectMeta>, String>,
}

impl Inventory {
    /// Of a site without kept volumes.
    pub const EMPTY: Self = Self { volumes: Vec::new(), nodes: Ok(Vec::new()) };
}
