//! What the controller asks about the backends' objects outside of the plan for a site's members.

use std::collections::BTreeSet;

use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use kube::ResourceExt as _;

use super::claims;
pub(crate) use super::claims::endpoints::not_cached as services_to_read;
pub(crate) use super::claims::group::has_existing_claims;
pub(crate) use super::claims::retention::{has_finalizer, on_deletion, remove_finalizer};
pub(crate) use super::claims::roster::refusal_key;
pub(crate) use super::claims::users::{find as claims_in_use, unattended as unattended_claims};
use crate::act::{Action, Kind, Target};
use crate::observe::KubernetesView;
use crate::observe::kubernetes::is_of_gateway;
use crate::site::pods;

/// The names of the claims that members use and the cache lacks.
pub(crate) fn claims_to_read(view: &KubernetesView) -> BTreeSet<String> {
    if claims::opt_in::is_allowed(view) { claims::volumes::not_cached(view) } else { BTreeSet::new() }
}

pub(crate) use claims::released::{advice as released_volumes, waiting as claims_without_volumes};

/// The workloads that lack a Pod: the kind, the name, and the key in [`KubernetesView::refused_pods`].
pub(crate) fn workloads_without_pods(view: &KubernetesView) -> Vec<(&'static str, &String, String)> {
    let lacks = |set: &DaemonSet| {
        set.status
            .as_ref()
            .is_some_and(|status| status.current_number_scheduled < status.desired_number_scheduled)
    };
    let of_pools = view
        .daemon_sets
        .iter()
        .filter(|(_, set)| lacks(set))
        .map(|(name, _)| ("DaemonSet", name, name.clone()));
    let has_pod = |name: &str| view.pods.iter().any(|pod| pods::garage_node(pod) == Some(name));
    let lacks_pod = |name: &str, set: &StatefulSet| {
        let replicas = claims::switch::replicas(set);
        if is_of_gateway(&set.metadata) {
            set.status.as_ref().is_some_and(|it| it.replicas < replicas)
        } else {
            replicas > 0 && !has_pod(name)
        }
    };
    let on_claims = view.stateful_sets.iter().filter(|(name, set)| lacks_pod(name, set));
    let on_claims = on_claims.map(|(name, _)| ("StatefulSet", name, claims::roster::refusal_key(name)));
    of_pools.chain(on_claims).collect()
}

/// Whether a drain would evict the Pod of a member. It leaves those of a DaemonSet.
pub(crate) fn has_evictable_pods(view: &KubernetesView) -> bool {
    claims::opt_in::is_allowed(view) && view.pods.iter().any(|pod| pods::garage_node(pod).is_some())
}

/// Makes the members' disks follow the site's retention policy.
pub(crate) fn plan_retention(view: &KubernetesView) -> Vec<Action> {
    if claims::opt_in::is_allowed(view) { claims::retention::plan(view) } else { Vec::new() }
}

/// Deletes exactly this object, unless its deletion has begun.
pub(crate) fn delete(kind: Kind, object: &impl kube::Resource) -> Option<Action> {
    let uid = object.uid().filter(|_| object.meta().deletion_timestamp.is_none())?;
    let target = Target::namespaced(kind, &object.namespace().unwrap_or_default(), &object.name_any());
    Some(Action::Delete { target, uid, dry_run: false })
}
