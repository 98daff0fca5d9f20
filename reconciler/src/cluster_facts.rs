//! What the proof needs to know about a cluster, and which other operations are in progress on it. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::conditions::ConditionType;
use holdfast_crds::ids::{NodeId, Pair, RequestToken};
use holdfast_crds::names::{HostPathClaim, annotation};
use holdfast_crds::removal::{self, Removal, RemovalPhase};
use holdfast_crds::rollout::RenewalPhase;
use holdfast_crds::spec;
use holdfast_crds::status::{NodeLocalService, ServicePhase, Time};
use holdfast_crds::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::observe::kubernetes::started_at;
use crate::proof::{Busy, Member, PodFacts, PreviousCondition, Site, SiteRole};
use crate::site::{self, identity, pods};

/// What the proof needs to know of this cluster.
pub fn for_proof(view: &KubernetesView, memory: &site::Memory) -> Site {
    let cluster = &view.cluster;
    let spec = &cluster.spec;
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    Site {
        namespace: cluster.namespace().unwrap_or_default(),
        name: cluster.name_any(),
        uid: cluster.metadata.uid.clone().unwrap_or_default(),
        storage_tier: spec.storage.is_some() && spec.connect_to.is_none(),
        site_role: match spec.site_role() {
            None => SiteRole::Unset,
            Some(spec::SiteRole::Writer) => SiteRole::Writer,
            Some(spec::SiteRole::Follower) => SiteRole::Follower,
        },
        remote_clusters: !spec.remote_clusters.is_empty(),
        on_topology_change: spec.verifies_on_topology_change(),
        token: cluster
            .annotation(annotation::cluster::VERIFY_REDUNDANCY)
            .and_then(|value| RequestToken::parse(value).ok().flatten())
            .map(|token| token.to_string()),
        needed_since: cluster.removal_under_way().and_then(Removal::needed_proof),
        leaving: cluster
            .removal()
            .filter(|it| {
                matches!(it.phase, RemovalPhase::Applying | RemovalPhase::Settling | RemovalPhase::Withdrawn)
            })
            .and_then(|it| it.node_id),
        accepted_loss: cluster.annotation(annotation::cluster::ACCEPT_METADATA_LOSS).map(str::to_owned),
        replication_factor: usize::try_from(
            running.map_or(spec.replication_factor().into(), |config| config.replication_factor),
        )
        .ok(),
        rpc_timeout: spec
            .network
            .as_ref()
            .filter(|n| n.rpc_timeout.is_some())
            .and_then(|n| n.effective_rpc_timeout().ok()),
        members: view.garage_nodes.as_ref().map(|nodes| {
            nodes
                .values()
                .map(|node| Member {
                    id: node.node_id(),
                    external: node.spec.external.is_some(),
                    gateway: node.spec.gateway.unwrap_or(false),
                })
                .collect()
        }),
        pods: pods(view, memory),
        busy: busy(view),
        serviced: in_hand(cluster).and_then(|service| service.garage_node_id),
        is_out: in_hand(cluster).is_some_and(is_out),
        clock: view.clock,
        alone: false,
        condition: previous(cluster),
    }
}

/// The running Pod of each identity: the one whose process answered with it, else the one in its member's place. Where
/// another identity runs now, or a process that did not answer yet, that is another run than the one which was proven
/// then, long before Garage's peers miss the one that is gone.
fn pods(view: &KubernetesView, memory: &site::Memory) -> BTreeMap<NodeId, PodFacts> {
    let answered = |pod: &Arc<Pod>| {
        let run = identity::incarnation(pod)?;
        Some((*memory.identities.get(&run)?, running(pod)?))
    };
    let mut pods: BTreeMap<NodeId, PodFacts> = view.pods.iter().filter_map(answered).collect();
    for node in
        view.garage_nodes.iter().flat_map(|nodes| nodes.values()).filter(|node| node.spec.external.is_none())
    {
        let (Some(id), Some(pair)) = (node.node_id(), node.member()) else { continue };
        if pods.contains_key(&id) {
            continue;
        }
        let in_place = view.pods.iter().filter(|pod| is_in_place(pod, &pair)).find_map(|pod| running(pod));
        pods.extend(in_place.map(|facts| (id, facts)));
    }
    pods
}

/// The run of a Pod's `garage` process.
fn running(pod: &Pod) -> Option<PodFacts> {
    let run = identity::incarnation(pod)?;
    let started_at = Some(Time::new(started_at(pod)?));
    Some(PodFacts { uid: run.pod_uid, restarts: run.restarts, started_at })
}

fn is_in_place(pod: &Pod, pair: &Pair) -> bool {
    pods::node_name(pod).is_some() && pods::member_of(pod).as_ref() == Some(pair)
}

/// Another hand, or a service of ours; or what no proof can end with.
fn busy(view: &KubernetesView) -> Option<Busy> {
    let moving = || under_removal(&view.cluster).filter(|busy| busy.moves_data);
    outside_hands(view)
        .or_else(moving)
        .or_else(|| under_service(&view.cluster))
        .or_else(|| uncounted(&view.cluster))
}

fn under_removal(cluster: &GarageCluster) -> Option<Busy> {
    cluster.removal_under_way().and_then(of_removal)
}

/// A removal, if it keeps every other operation waiting.
pub(crate) fn of_removal(removal: &Removal) -> Option<Busy> {
    let what = format!("{} is being removed", removal.member);
    removal.phase.is_exclusive().then(|| Busy { what, moves_data: removal.phase.moves_data() })
}

/// What is taken out of a queue in Fjall goes on counting, so that one which ever had something never reads empty.
pub(crate) fn uncounted(cluster: &GarageCluster) -> Option<Busy> {
    let engine = cluster.spec.database.as_ref()?.engine?;
    let what = "spec.database.engine is fjall, with which Garage does not report when its queues are empty: \
         convert the nodes to lmdb or sqlite";
    (engine == spec::DatabaseEngine::Fjall).then(|| Busy { what: what.to_owned(), moves_data: false })
}

/// The hold that has taken its member away, or brings it back. While its activation is only being removed, nobody has touched it.
fn in_hand(cluster: &GarageCluster) -> Option<&NodeLocalService> {
    cluster.service().filter(|service| {
        service.is_hold() && service.is_under_way() && service.phase != ServicePhase::Deactivating
    })
}

/// Its process was seen to end: the others can be proven without it.
fn is_out(service: &NodeLocalService) -> bool {
    service.phase == ServicePhase::OutOfService && service.garage_node_id.is_some()
}

/// A hold or a replacement of ours that is under way, or a replacement that is asked for.
fn under_service(cluster: &GarageCluster) -> Option<Busy> {
    let service = cluster.service().filter(|service| !(service.is_hold() && is_out(service)))?;
    let pair = service.member();
    let (what, moves_data) = if service.is_hold() {
        (format!("{pair} is held out of service"), false)
    } else if service.phase == ServicePhase::Waiting {
        // Somebody says that this member's disk is gone: nothing is True over that until it is settled or withdrawn.
        return Some(Busy {
            what: format!("a replacement of the identity of {pair} is pending"),
            moves_data: false,
        });
    } else {
        (format!("the identity of {pair} is being replaced"), true)
    };
    service.is_under_way().then_some(Busy { what, moves_data })
}

/// Who else has a member or the layout in hand, the first of them, in words that do not change.
pub fn other_hands(view: &KubernetesView) -> Option<Busy> {
    outside_hands(view).or_else(|| under_removal(&view.cluster))
}

/// As [`other_hands`], apart from this operator's own removal.
pub(crate) fn outside_hands(view: &KubernetesView) -> Option<Busy> {
    let cluster = &view.cluster;
    let stays = |what: String| Busy { what, moves_data: false };
    if cluster.spec.is_suspended() {
        return Some(stays("maintenance.suspended is set".to_owned()));
    }
    if let Some(renewed) = being_renewed(view) {
        return Some(stays(format!("a rollout is restarting {renewed}")));
    }
    if let Some(what) = cluster.external_layout_operation() {
        let moves_data = what != "status.storageRollout";
        return Some(Busy {
            what: format!("another operator is working on the layout ({what})"),
            moves_data,
        });
    }
    for node in view.garage_nodes.iter().flat_map(|nodes| nodes.values()) {
        if let Some(what) = node.removal_annotation().filter(|_| !removal::is_ours(cluster, node)) {
            return Some(stays(format!("GarageNode {} has the {what}", node.name_any())));
        }
        if node.is_suspended() {
            return Some(stays(format!("GarageNode {} is suspended", node.name_any())));
        }
    }
    let id = cluster.id()?;
    let claims: Vec<_> = cluster
        .spec
        .node_local_pools()
        .iter()
        .map(|pool| (pool, id.host_path_claim_annotation(&pool.name)))
        .collect();
    for node in view.nodes.values() {
        for (pool, annotation) in &claims {
            let claim = node.annotations().get(annotation).map(|text| HostPathClaim::parse(text));
            if let Some(Ok(claim)) = claim
                && claim.retiring
            {
                return Some(stays(format!(
                    "the HostPath claim of {}/{} is retiring",
                    pool.name,
                    node.name_any()
                )));
            }
        }
    }
    None
}

/// The member whose Pod a roll deletes at this moment, or has deleted while the cache still shows it. Before, nothing was done to it,
/// and afterwards it is seen to be away.
fn being_renewed(view: &KubernetesView) -> Option<String> {
    let member = view.cluster.renewed_member()?;
    let is_deleted = match member.phase {
        RenewalPhase::Leaving => false,
        RenewalPhase::Deleting => true,
        RenewalPhase::Returning => named_by_roll(view).is_some(),
    };
    is_deleted.then(|| member.member())
}

/// The Pod that `status.memberRollout` names, as long as nobody is seen to have deleted it.
pub fn named_by_roll(view: &KubernetesView) -> Option<&Arc<Pod>> {
    let uid = view.cluster.renewed_member()?.pod_uid.as_str();
    let stands = |pod: &&Arc<Pod>| {
        pod.metadata.uid.as_deref() == Some(uid) && pod.metadata.deletion_timestamp.is_none()
    };
    view.pods.iter().find(stands)
}

/// The condition that the proof wrote last. Under `StatusPruned`, `NotVerified` comes from the controller instead.
fn previous(cluster: &GarageCluster) -> Option<PreviousCondition> {
    let status = cluster.status.as_ref()?;
    let condition = status.condition(ConditionType::FullyReplicated.as_str())?;
    if condition.reason == holdfast_crds::conditions::FullyReplicatedReason::NotVerified.as_str()
        && status.condition(ConditionType::StatusPruned.as_str()).is_some()
    {
        return None;
    }
    Some(PreviousCondition {
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        message: condition.message.clone(),
        since: Some(Time::new(condition.last_transition_time.0)),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use serde_json::{Value, json};

    use super::*;

    fn read<T: serde::de::DeserializeOwned>(value: Value) -> Arc<T> {
        Arc::new(serde_json::from_value(value).unwrap())
    }

    /// One member with an identity, and a Pod in its place that was restarted once.
    fn view(id: NodeId) -> KubernetesView {
        let cluster = json!({
            "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
            "metadata": {"name": "site", "namespace": "objects"}, "spec": {"storage": {}},
        });
        let node = json!({
            "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
            "metadata": {"name": "member", "namespace": "objects"},
            "spec": {
                "clusterRef": {"name": "site"}, "zone": "rack-1", "capacity": "1Gi", "backing": "NodeLocalPool",
                "nodeLocalPoolName": "fast", "kubernetesNodeName": "kn-1",
            },
            "status": {"nodeId": id.to_string()},
        });
        let pod = json!({
            "metadata": {"name": "pod", "uid": "of-the-pod", "labels": {(holdfast_crds::names::label::NODE_LOCAL_POOL): "fast"}},
            "spec": {"nodeName": "kn-1", "containers": []},
            "status": {"podIP": "10.0.0.1", "containerStatuses": [{
                "name": "garage", "restartCount": 1, "ready": true, "image": "", "imageID": "",
                "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}},
            }]},
        });
        KubernetesView {
            unread: None,
            clock: None,
            ended_pods: Arc::default(),
            cluster: read(cluster),
            garage_nodes: Some(Arc::new(BTreeMap::from([("member".to_owned(), read(node))]))),
            pods: vec![read(pod)],
            nodes: Arc::default(),
            daemon_sets: Arc::default(),
            stateful_sets: Arc::default(),
            claims: Arc::default(),
            refused_pods: BTreeMap::new(),
            config_maps: Arc::default(),
            services: Arc::default(),
            disruption_budgets: Arc::default(),
            secrets: BTreeMap::new(),
        }
    }

    #[test]
    fn the_message_about_a_pruned_status_is_not_carried_over_as_that_of_the_proof() {
        let condition = |kind: &str, reason: &str| {
            json!({
                "type": kind, "status": "Unknown", "reason": reason, "message": "any",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let previous_of = |conditions: Value| {
            previous(&read::<GarageCluster>(json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
                "metadata": {"name": "site"}, "spec": {"storage": {}}, "status": {"conditions": conditions},
            })))
        };
        let proof = condition("FullyReplicated", "NotVerified");
        assert!(previous_of(json!([proof])).is_some());
        assert!(previous_of(json!([proof, condition("StatusPruned", "FieldNotStored")])).is_none());
    }

    #[test]
    fn an_identity_whose_place_runs_another_one_or_does_not_say_has_the_run_of_that_place() {
        let [old, new] = ["0a", "0b"].map(|half| half.repeat(32).parse::<NodeId>().unwrap());
        let view = view(old);
        let run = identity::incarnation(&view.pods[0]).unwrap();
        let mut memory = site::Memory::default();
        let facts =
            |memory: &site::Memory| pods(&view, memory).get(&old).cloned().map(|p| (p.uid, p.restarts));
        let place = Some(("of-the-pod".to_owned(), 1));
        assert_eq!(facts(&memory), place, "nobody was asked yet");
        memory.identities.insert(run, new);
        assert_eq!(facts(&memory), place, "metadata was lost");
        assert!(pods(&view, &memory).contains_key(&new));
    }

    #[test]
    fn a_replacement_that_is_only_asked_for_pauses_a_proof_like_one_that_runs_and_a_requested_hold_does_not()
    {
        let id = "0a".repeat(32).parse::<NodeId>().unwrap();
        let mut view = view(id);
        for (operation, phase, what) in [
            ("ReplaceIdentity", "Waiting", Some("a replacement of the identity of fast/kn-1 is pending")),
            ("ReplaceIdentity", "Applying", Some("the identity of fast/kn-1 is being replaced")),
            ("ReplaceIdentity", "Completed", None),
            ("OutOfService", "Waiting", None),
            ("OutOfService", "Terminating", Some("fast/kn-1 is held out of service")),
            // The others can be proven meanwhile.
            ("OutOfService", "OutOfService", None),
        ] {
            let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
            cluster["status"] = json!({"nodeLocalService": {
                "pool": "fast", "kubernetesNode": "kn-1", "operation": operation, "phase": phase, "garageNodeId": id,
            }});
            view.cluster = read(cluster);
            let facts = for_proof(&view, &site::Memory::default());
            let held = operation == "OutOfService" && phase != "Waiting";
            assert_eq!((facts.serviced, facts.is_out), (held.then_some(id), phase == "OutOfService"));
            assert_eq!(busy(&view).map(|busy| busy.what).as_deref(), what, "{operation} {phase}");
        }
    }

    #[test]
    fn nobody_else_begins_while_a_roll_deletes_a_pod_or_the_cache_still_shows_it() {
        let mut view = view("0a".repeat(32).parse().unwrap());
        for (phase, is_cached, is_busy) in [
            ("Leaving", true, false),
            ("Deleting", true, true),
            ("Deleting", false, true),
            ("Returning", true, true),
            ("Returning", false, false),
        ] {
            let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
            let uid = if is_cached { "of-the-pod" } else { "of-another" };
            cluster["status"] = json!({"memberRollout": {
                "settledGeneration": 1, "observedGeneration": 2,
                "member": {
                    "pool": "fast", "kubernetesNode": "kn-1", "podUid": uid, "phase": phase,
                    "since": "2026-01-01T00:00:00Z",
                },
            }});
            view.cluster = read(cluster);
            let what = is_busy.then_some("a rollout is restarting fast/kn-1");
            assert_eq!(other_hands(&view).map(|busy| busy.what).as_deref(), what, "{phase} {is_cached}");
        }
    }

    #[test]
    fn a_proof_that_cannot_end_with_the_metadata_engine_says_so() {
        let mut view = view("0a".repeat(32).parse().unwrap());
        for (engine, told) in [("lmdb", false), ("sqlite", false), ("fjall", true)] {
            let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
            cluster["spec"]["database"] = json!({"engine": engine});
            view.cluster = read(cluster);
            assert_eq!(busy(&view).is_some(), told, "{engine}");
        }
    }

    #[test]
    fn a_pod_in_another_place_says_nothing_of_an_identity() {
        let id = "0a".repeat(32).parse::<NodeId>().unwrap();
        let mut view = view(id);
        let mut pod = (*view.pods[0]).clone();
        pod.spec.as_mut().unwrap().node_name = Some("kn-2".to_owned());
        view.pods = vec![Arc::new(pod)];
        assert_eq!(pods(&view, &site::Memory::default()), BTreeMap::new());
    }
}
