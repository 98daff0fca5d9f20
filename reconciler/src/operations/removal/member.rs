//! The member under removal in Kubernetes: how it is stopped, and which records it leaves (D9, D11).

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::operations::removal::{self, Removal, RemovedMember};
use holdfast_crds::resources::node::GarageNode;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::{Check, Member};
use crate::act::{Action, Kind};
use crate::backend::objects::delete;
use crate::backend::{self, Retirement, SiteState};
use crate::observe::KubernetesView;
use crate::operations::maintenance::Input;
use crate::operations::maintenance::member::with_site;
use crate::site;
use crate::site::resources::clients;

/// The identity on record.
pub(super) fn identity(node: &GarageNode) -> Option<NodeId> {
    node.node_id().or_else(|| node.recovery_pin().ok().flatten())
}

/// The member's Pods, including those that are terminating.
pub(super) fn pods<'k>(kubernetes: &'k KubernetesView, member: &MemberName) -> Vec<&'k Pod> {
    kubernetes
        .pods
        .iter()
        .map(AsRef::as_ref)
        .filter(|pod| site::pods::member_of(pod).as_ref() == Some(member))
        .collect()
}

/// Checks that the operator can stop the member.
pub(super) fn is_run_here(input: &Input<'_>, current: &Removal) -> Check {
    current
        .member_name()
        .map_or(Ok(()), |member| backend::of(&member).check_removable(&input.observation.kubernetes))
}

pub(super) fn read(input: &Input<'_>, current: &Removal, own: Option<&GarageNode>, has_heir: bool) -> Member {
    let kubernetes = &input.observation.kubernetes;
    let Some((member, id)) = current.member_name().zip(kubernetes.cluster.id()) else {
        let why = "status.memberRemoval.current names no member".to_owned();
        return Member {
            has_clients: false,
            is_last_endpoint: false,
            retain: Vec::new(),
            disconnect: None,
            stop: Vec::new(),
            stopped: Err(why.clone()),
            cleanup: Err(why),
        };
    };
    let pods = pods(kubernetes, &member);
    // Without its tables it answers 403 on the connections that clients keep open. A restart ends them, where the site can spare
    // the member and would start it again.
    let may_restart = !has_heir
        && removal::needs_two_copies(&kubernetes.cluster).is_none()
        && own.and_then(removal::acknowledged).is_none();
    let served = pods.iter().find(|pod| may_restart && pod.metadata.uid == current.pod_uid).filter(|_| {
        let returns =
            |site: &SiteState<'_>| site.members.all.get(&member).is_some_and(|it| it.obstacle.is_none());
        with_site(input, Timestamp::UNIX_EPOCH, returns) == Ok(true)
    });
    // A6: the claims of a replaced member are kept, whatever the retention policy says.
    let Retirement { retain, stop, cleanup } =
        backend::of(&member).retirement(kubernetes, &id, own, current.node_id.is_some() && !has_heir);
    // The GarageNode goes last: it names the claims, and Kubernetes deletes what it owns with it.
    let last = own.and_then(|own| delete(Kind::GarageNode, own));
    let has_clients = clients::can_leave(kubernetes, &member);
    Member {
        has_clients,
        is_last_endpoint: !has_clients && pods.iter().any(|pod| clients::is_sent_to(pod)),
        retain,
        disconnect: served.and_then(|pod| delete(Kind::Pod, *pod)),
        stop: stop.into_iter().collect(),
        stopped: pods.first().map_or(Ok(()), |pod| Err(format!("Pod {} has not terminated", pod.name_any()))),
        cleanup: Ok(if cleanup.is_empty() { last.into_iter().collect() } else { cleanup }),
    }
}

/// The identities that the processes of a member report.
fn reported(input: &Input<'_>, member: &MemberName) -> Vec<NodeId> {
    let runs = pods(&input.observation.kubernetes, member)
        .into_iter()
        .filter_map(site::members::identity::incarnation);
    runs.filter_map(|run| input.memory.identities.get(&run).copied()).collect()
}

/// Whether a member that has no role runs with the identity that it had when it was removed.
pub(super) fn runs_again(input: &Input<'_>, removed: &RemovedMember) -> bool {
    let Some((member, id)) = removed.member_name().zip(removed.node_id) else { return false };
    backend::of(&member).may_have_returned(&input.observation.kubernetes)
        && reported(input, &member).contains(&id)
}

/// N122: stops a removed member that a new GarageCluster started before it could read the ledger. Its disks stay.
pub(super) fn stop_again(input: &Input<'_>, member: &MemberName) -> Vec<Action> {
    let kubernetes = &input.observation.kubernetes;
    let (Ok(core), Some(id)) = (&input.observation.garage.core, kubernetes.cluster.id()) else {
        return Vec::new();
    };
    let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let own = nodes.find(|node| node.member().as_ref() == Some(member)).map(AsRef::as_ref);
    if reported(input, member).iter().any(|id| core.layout.roles.contains_key(id)) {
        return Vec::new();
    }
    let first = backend::of(member).stop_again(kubernetes, &id, own);
    let is_generated = |node: &&GarageNode| node.owner_references().iter().any(|owner| owner.uid == id.uid);
    let last = own.filter(is_generated).and_then(|own| delete(Kind::GarageNode, own));
    if first.is_empty() { last.into_iter().collect() } else { first }
}
