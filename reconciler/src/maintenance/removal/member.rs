//! The member under removal in Kubernetes: how it is stopped, and which records it leaves (D9, D11).

use holdfast_crds::claims::{self, Volumes};
use holdfast_crds::ids::{NodeId, Pair};
use holdfast_crds::names::ClusterId;
use holdfast_crds::names::annotation::node::ACKNOWLEDGE_LOST_SOURCE;
use holdfast_crds::node::GarageNode;
use holdfast_crds::removal::{self, Removal, RemovedMember};
use holdfast_crds::spec::PvcRetention;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};

use super::{Judged, Member};
use crate::act::{Action, Kind, PatchBuilder, Target};
use crate::backend::claims::{group, opt_in, retention, switch};
use crate::maintenance::Input;
use crate::maintenance::member::{Seen, with_site};
use crate::observe::KubernetesView;
use crate::site;
use crate::site::resources::clients;

/// The identity on record.
pub(super) fn identity(node: &GarageNode) -> Option<NodeId> {
    node.node_id().or_else(|| node.recovery_pin().ok().flatten())
}

/// The member's Pods, including those that are terminating.
pub(super) fn pods<'k>(kubernetes: &'k KubernetesView, pair: &Pair) -> Vec<&'k Pod> {
    kubernetes
        .pods
        .iter()
        .map(AsRef::as_ref)
        .filter(|pod| site::pods::member_of(pod).as_ref() == Some(pair))
        .collect()
}

/// The position that a member on claims has in the default group.
fn slot(kubernetes: &KubernetesView, name: &str) -> Option<usize> {
    let name = group::slot_of(&kubernetes.cluster, name);
    let number = name.rsplit_once('-')?.1.parse().ok()?;
    let cluster = &kubernetes.cluster;
    (!claims::is_manual(&cluster.spec) && claims::slot_name(&cluster.name_any(), number) == name)
        .then_some(number)
}

/// Whether a pool or the default group asks for this member now.
pub(super) fn is_selected(kubernetes: &KubernetesView, pair: &Pair) -> bool {
    let spec = &kubernetes.cluster.spec;
    if let Some(name) = pair.garage_node() {
        return slot(kubernetes, name).is_some_and(|number| number < claims::group_size(spec));
    }
    let pool = spec.node_local_pools().iter().find(|pool| pool.name == pair.pool);
    pool.zip(kubernetes.nodes.get(pair.node.as_str())).is_some_and(|(pool, node)| {
        Selector::try_from(pool.selector.clone()).map_or(true, |selector| selector.matches(node.labels()))
    })
}

/// D11: whether a removed member must still not be started. A GitOps tool can recreate a GarageNode that the user wrote, and
/// restore a Node's label. The operator cannot look at a pool's disks before Garage starts on them, so only the administrator can
/// say that the old identity is gone.
pub(super) fn stays_excluded(kubernetes: &KubernetesView, pair: &Pair, id: Option<NodeId>) -> bool {
    if let Some(name) = pair.garage_node() {
        return slot(kubernetes, name).is_none() || is_selected(kubernetes, pair);
    }
    let Some(node) = kubernetes.nodes.get(pair.node.as_str()) else { return true };
    let wiped =
        node.annotations().get(ACKNOWLEDGE_LOST_SOURCE).and_then(|value| value.parse::<NodeId>().ok());
    if id.is_some() { wiped != id } else { is_selected(kubernetes, pair) }
}

/// A member on claims that the operator does not run cannot be stopped by it either.
pub(super) fn is_run_here(input: &Input<'_>, current: &Removal) -> Judged {
    let is_on_claims = current.pair().is_some_and(|pair| pair.garage_node().is_some());
    if is_on_claims && !opt_in::is_allowed(&input.observation.kubernetes) {
        return Err("the operator does not run the members on claims of this site; see NodeLocalPoolsReady"
            .to_owned());
    }
    Ok(())
}

fn target(kind: Kind, object: &impl kube::Resource) -> Target {
    Target::namespaced(kind, &object.namespace().unwrap_or_default(), &object.name_any())
}

/// Deletes exactly this object, unless its deletion has begun.
fn delete(kind: Kind, object: &impl kube::Resource) -> Option<Action> {
    let uid = object.uid().filter(|_| object.meta().deletion_timestamp.is_none())?;
    Some(Action::Delete { target: target(kind, object), uid, dry_run: false })
}

pub(super) fn read(input: &Input<'_>, current: &Removal, own: Option<&GarageNode>) -> Member {
    let kubernetes = &input.observation.kubernetes;
    let Some((pair, id)) = current.pair().zip(kubernetes.cluster.id()) else {
        let why = "status.memberRemoval.current names no member".to_owned();
        return Member {
            has_clients: false,
            retain: Vec::new(),
            disconnect: None,
            stop: Vec::new(),
            stopped: Err(why.clone()),
            cleanup: Err(why),
        };
    };
    let pods = pods(kubernetes, &pair);
    // Without its tables it answers 403 on the connections that clients keep open. A restart ends them, where the site can spare
    // the member and would start it again.
    let may_restart = removal::needs_two_copies(&kubernetes.cluster).is_none()
        && own.and_then(removal::acknowledged).is_none();
    let served = pods.iter().find(|pod| may_restart && pod.metadata.uid == current.pod_uid).filter(|_| {
        let returns = |seen: &Seen<'_>| seen.members.all.get(&pair).is_some_and(|it| it.obstacle.is_none());
        with_site(input, Timestamp::UNIX_EPOCH, returns) == Ok(true)
    });
    let (stop, records) = match pair.garage_node() {
        Some(name) => on_claims(kubernetes, name, current, own),
        None => in_a_pool(kubernetes, &pair, &id),
    };
    // The GarageNode goes last: it names the claims, and Kubernetes deletes what it owns with it.
    let last = own.and_then(|own| delete(Kind::GarageNode, own));
    Member {
        has_clients: clients::can_leave(kubernetes, &pair),
        retain: pair.garage_node().map(|name| retention::release(kubernetes, name)).unwrap_or_default(),
        disconnect: served.and_then(|pod| delete(Kind::Pod, *pod)),
        stop: stop.into_iter().collect(),
        stopped: pods.first().map_or(Ok(()), |pod| Err(format!("Pod {} has not terminated", pod.name_any()))),
        cleanup: Ok(if records.is_empty() { last.into_iter().collect() } else { records }),
    }
}

/// The identities that the processes of a member report.
fn reported(input: &Input<'_>, pair: &Pair) -> Vec<NodeId> {
    let runs = pods(&input.observation.kubernetes, pair)
        .into_iter()
        .filter_map(site::members::identity::incarnation);
    runs.filter_map(|run| input.memory.identities.get(&run).copied()).collect()
}

/// Whether a member on claims that has no role runs with the identity that it had when it was removed.
pub(super) fn runs_again(input: &Input<'_>, removed: &RemovedMember) -> bool {
    let Some((pair, id)) = removed.pair().zip(removed.node_id) else { return false };
    let nodes = input.observation.kubernetes.garage_nodes.as_ref();
    let own = pair.garage_node().and_then(|name| nodes?.get(name));
    own.and_then(|node| node.status.as_ref()).is_some_and(|status| !status.in_layout)
        && reported(input, &pair).contains(&id)
}

/// N122: stops a removed member that a new GarageCluster started before it could read the ledger. Its claims stay.
pub(super) fn stop_again(input: &Input<'_>, pair: &Pair) -> Vec<Action> {
    let kubernetes = &input.observation.kubernetes;
    let (Ok(core), Some(id)) = (&input.observation.garage.core, kubernetes.cluster.id()) else {
        return Vec::new();
    };
    let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    let own = nodes.find(|node| node.member().as_ref() == Some(pair)).map(AsRef::as_ref);
    if reported(input, pair).iter().any(|id| core.layout.roles.contains_key(id)) {
        return Vec::new();
    }
    let first: Vec<Action> = match pair.garage_node() {
        Some(name) => {
            let set = kubernetes.stateful_sets.get(name).filter(|set| switch::replicas(set) != 0);
            let stop = set.map(|set| switch::stop(&id.namespace, name, &set.uid().unwrap_or_default()));
            let adopt = || {
                site::resources::owners::adopt_stateful_set(&id, kubernetes.stateful_sets.get(name)?, own?)
            };
            stop.or_else(adopt).into_iter().chain(retention::release(kubernetes, name)).collect()
        }
        None => in_a_pool(kubernetes, pair, &id).1,
    };
    let is_generated = |node: &&GarageNode| node.owner_references().iter().any(|owner| owner.uid == id.uid);
    let last = own.filter(is_generated).and_then(|own| delete(Kind::GarageNode, own));
    if first.is_empty() { last.into_iter().collect() } else { first }
}

/// What stops a pool member, and what removes its records from its Node.
fn in_a_pool(kubernetes: &KubernetesView, pair: &Pair, id: &ClusterId) -> (Option<Action>, Vec<Action>) {
    let Some(node) = kubernetes.nodes.get(pair.node.as_str()) else { return (None, Vec::new()) };
    let label = ("labels", id.activation_label(&pair.pool));
    let claim = ("annotations", id.host_path_claim_annotation(&pair.pool));
    let identity = ("annotations", id.identity_annotation(&pair.pool));
    (
        without(node, std::slice::from_ref(&label)),
        without(node, &[label, claim, identity]).into_iter().collect(),
    )
}

/// Removes these labels or annotations from a Node, if it has any of them.
fn without(node: &Node, entries: &[(&str, String)]) -> Option<Action> {
    let of = |map: &str| if map == "labels" { node.labels() } else { node.annotations() };
    let present: Vec<_> = entries.iter().filter(|(map, key)| of(map).contains_key(key)).collect();
    let same = PatchBuilder::new().test(["metadata", "uid"], node.uid().unwrap_or_default());
    let patch = present.iter().fold(same, |patch, (map, key)| patch.remove(["metadata", *map, key.as_str()]));
    let target = Target::node(&node.name_any());
    (!present.is_empty()).then(|| Action::Patch {
        target,
        status: false,
        patch: patch.build(),
        dry_run: false,
    })
}

/// What stops a member on claims, and what removes its StatefulSet and follows the retention policy.
fn on_claims(
    kubernetes: &KubernetesView,
    name: &str,
    current: &Removal,
    own: Option<&GarageNode>,
) -> (Option<Action>, Vec<Action>) {
    let set = kubernetes.stateful_sets.get(name).map(AsRef::as_ref);
    let stop = set.filter(|set| switch::replicas(set) != 0);
    let stop = stop
        .map(|set| switch::stop(&set.namespace().unwrap_or_default(), name, &set.uid().unwrap_or_default()));
    // Only whenScaled decides about the claims of a removed member, so the StatefulSet must not own them when it is deleted.
    let mut records: Vec<Action> =
        stop.clone().into_iter().chain(retention::release(kubernetes, name)).collect();
    if records.is_empty() {
        records.extend(set.and_then(|set| delete(Kind::StatefulSet, set)));
        let given_up = own.filter(|_| current.node_id.is_some()).map(|own| given_up(kubernetes, own));
        let claims = given_up.iter().flatten().filter_map(|name| kubernetes.claims.get(name));
        records.extend(claims.filter_map(|claim| delete(Kind::PersistentVolumeClaim, claim.as_ref())));
    }
    (stop, records)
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
