//! Removes a member on claims from Kubernetes, and follows the retention policy for its claims (D9).

use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::spec::PvcRetention;
use holdfast_crds::storage::claims::{self, Volumes};
use kube::ResourceExt as _;

use super::{group, protection, retention, switch};
use crate::act::{Action, Kind};
use crate::backend::Retirement;
use crate::backend::objects::delete;
use crate::observe::KubernetesView;

/// The position that a member on claims has in the default group.
pub(super) fn slot(kubernetes: &KubernetesView, name: &str) -> Option<usize> {
    let name = group::slot_of(&kubernetes.cluster, name);
    let number = name.rsplit_once('-')?.1.parse().ok()?;
    let cluster = &kubernetes.cluster;
    (!claims::is_manual(&cluster.spec) && claims::slot_name(&cluster.name_any(), number) == name)
        .then_some(number)
}

/// Scales the member's StatefulSet to 0, unless that is done.
pub(super) fn stop(view: &KubernetesView, namespace: &str, name: &str) -> Option<Action> {
    let set = view.stateful_sets.get(name).filter(|set| switch::replicas(set) != 0)?;
    Some(switch::stop(namespace, name, &set.uid().unwrap_or_default()))
}

/// The remaining actions. `with_claims` is the member's GarageNode, if the retention policy applies to its claims.
pub(super) fn plan(
    view: &KubernetesView,
    namespace: &str,
    name: &str,
    with_claims: Option<&GarageNode>,
) -> Retirement {
    let (stop, retain) = (stop(view, namespace, name), retention::release(view, name));
    // Only whenScaled decides about the claims of a removed member, so the StatefulSet must not own them when it is deleted.
    let mut cleanup: Vec<Action> = stop.iter().chain(&retain).cloned().collect();
    let given_up = with_claims.map_or_default(|own| given_up(view, own));
    if cleanup.is_empty() {
        cleanup = protection::lift_member(view, name, &given_up);
    }
    if cleanup.is_empty() {
        cleanup.extend(view.stateful_sets.get(name).and_then(|set| delete(Kind::StatefulSet, set.as_ref())));
        let claims = given_up.iter().filter_map(|name| view.claims.get(name));
        cleanup.extend(claims.filter_map(|claim| delete(Kind::PersistentVolumeClaim, claim.as_ref())));
    }
    Retirement { retain, stop, cleanup }
}

/// The claims that `whenScaled: Delete` gives up: those that the spec made for this member, unless another one uses them.
fn given_up(kubernetes: &KubernetesView, own: &GarageNode) -> Vec<String> {
    let policy = kubernetes.cluster.spec.storage.as_ref().and_then(|tier| tier.pvc_retention_policy.as_ref());
    if policy.and_then(|policy| policy.when_scaled) != Some(PvcRetention::Delete) {
        return Vec::new();
    }
    let names = |node: &GarageNode, only_managed: bool| -> Vec<String> {
        let volumes = Volumes::of_node(node.spec.storage.as_ref());
        let volumes =
            volumes.iter().flat_map(Volumes::all).filter(|it| !only_managed || it.managed().is_some());
        volumes.map(|volume| volume.claim_name(&node.name_any())).collect()
    };
    let nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let used: Vec<String> =
        nodes.filter(|it| it.metadata.name != own.metadata.name).flat_map(|it| names(it, false)).collect();
    names(own, true).into_iter().filter(|name| !used.contains(name)).collect()
}
