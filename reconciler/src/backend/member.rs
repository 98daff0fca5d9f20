//! What a backend says about one of its members. Holds, replacements and removals know a member only through this.

use futures::future::BoxFuture;
use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::ClusterId;
use holdfast_crds::reports::conditions::IdentityReplacedReason;
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;

use super::{LiveObjects, LiveState, Pins, SiteState, Write};
use crate::act::Action;
use crate::observe::{Core, KubernetesView, Role};
use crate::site::members::record::Record;

/// One member. No method has a default, so that a guard cannot exist for only one backend by omission.
pub(crate) trait MemberBackend: Send + Sync {
    /// How the messages of a hold speak of it.
    fn words(&self) -> &'static Words;

    /// Whether it is stopped, as far as the caches show.
    fn is_stopped(&self, view: &KubernetesView) -> bool;

    /// Whether its disks exist from an earlier GarageCluster of the same name.
    fn has_disks(&self, view: &KubernetesView) -> bool;

    /// Reads its objects from the API server. `None` if the operator may read them only where it `manages` the members.
    fn fetch<'f>(
        &'f self,
        client: &'f Client,
        view: &'f KubernetesView,
        manages: bool,
    ) -> BoxFuture<'f, Option<LiveObjects>>;

    /// Its switch and its machine, or what could not be read. Without `site`, the switch cannot start it.
    fn state(
        &self,
        view: &KubernetesView,
        live: &LiveObjects,
        site: Option<&SiteState<'_>>,
    ) -> Result<LiveState, String>;

    /// Whether this Pod of the member has certainly never run Garage.
    fn never_ran(&self, live: &LiveObjects, pod: &Pod) -> bool;

    /// Why the operator does not run it, with the next step; `None` if it does.
    fn absent(&self, site: &SiteState<'_>) -> Option<String>;

    /// The problem of the site that keeps the operator from starting it.
    fn blocked(&self, site: &SiteState<'_>) -> Option<String>;

    /// Checks that there is a workload for it to return to.
    fn check_workload(&self, site: &SiteState<'_>) -> Result<(), String>;

    /// R8: checks that the disks of its process are reserved for it.
    fn check_disks(&self, site: &SiteState<'_>) -> Result<(), String>;

    /// Whether the tags of a role allow that it is this member's.
    fn may_own(&self, role: &Role) -> bool;

    /// The records of its identity, and the writes that change them to `new`.
    fn pins(
        &self,
        site: &SiteState<'_>,
        record: &Record,
        live: Option<&LiveObjects>,
        new: NodeId,
    ) -> Result<Pins, String>;

    /// How another member takes over its role; `None` if it keeps its name on a new machine.
    fn succession(&self) -> Option<&dyn Succession>;

    /// U4: which of its disks only a rolling rebuild can bring to the spec. `own` is its GarageNode.
    fn outdated_disks(&self, view: &KubernetesView, own: &GarageNode) -> OutdatedDisks;

    /// Checks that its role can move to the disks that a rolling rebuild gives it.
    fn check_rebuild(&self, own: &GarageNode) -> Result<(), String>;

    /// Whether the GarageCluster's spec asks for it now.
    fn is_selected(&self, view: &KubernetesView) -> bool;

    /// Checks that the operator can stop it for a removal.
    fn check_removable(&self, view: &KubernetesView) -> Result<(), String>;

    /// What remains to be done to remove it. `own` is its GarageNode; `had_identity`: it has joined the site.
    fn retirement(
        &self,
        view: &KubernetesView,
        id: &ClusterId,
        own: Option<&GarageNode>,
        had_identity: bool,
    ) -> Retirement;

    /// D11: whether it must still not be started, after it was removed with this identity.
    fn stays_excluded(&self, view: &KubernetesView, id: Option<NodeId>) -> bool;

    /// Whether it was declared again after its removal and has no role yet, so that it may have its old disks.
    fn may_have_returned(&self, view: &KubernetesView) -> bool;

    /// N122: stops it after it was removed and started again. Its disks stay.
    fn stop_again(&self, view: &KubernetesView, id: &ClusterId, own: Option<&GarageNode>) -> Vec<Action>;
}

/// The disks of a member that have another storage class or a larger size than the spec.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutdatedDisks {
    None,
    /// Only the metadata disk.
    Metadata,
    /// At least one data disk.
    Data,
}

/// R12: the replacement of a member that is named after its machine, by one with another name.
pub(crate) trait Succession {
    /// Whether the site has no machine for the member any more.
    fn is_due(&self, site: &SiteState<'_>) -> bool;

    /// The member that is to get the role of `old`. `noted` is the one that the last reconcile found.
    fn find(
        &self,
        site: &SiteState<'_>,
        core: &Core,
        old: NodeId,
        noted: Option<&MemberName>,
    ) -> Result<MemberName, (IdentityReplacedReason, String)>;

    /// The role that the successor asks for. The role of its predecessor would have to be changed in a second layout version.
    fn role_of(
        &self,
        site: &SiteState<'_>,
        successor: &MemberName,
    ) -> Result<Role, (IdentityReplacedReason, String)>;

    /// The writes that remove the records of the predecessor, in order.
    fn leftovers(&self, site: &SiteState<'_>) -> Vec<Write>;
}

/// The actions that remain to remove a member from Kubernetes, apart from deleting its GarageNode.
#[derive(Default)]
pub(crate) struct Retirement {
    /// Lets its disks outlive its GarageNode.
    pub(crate) retain: Vec<Action>,
    /// Stops it.
    pub(crate) stop: Option<Action>,
    /// Removes its workload and records, in order.
    pub(crate) cleanup: Vec<Action>,
}

/// How messages describe stopping and starting a member, and what they advise.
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
    /// A sentence to append when the member's Node was deleted; may be empty.
    pub(crate) if_node_deleted: &'static str,
    /// A sentence to append that says how to continue without restarting its machine; may be empty.
    pub(crate) without_restart: &'static str,
}
