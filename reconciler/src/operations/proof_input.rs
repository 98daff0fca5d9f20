//! Collects what the proof needs to know about a cluster. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_crds::ids::{MemberName, NodeId, RequestToken};
use holdfast_crds::names::annotation;
use holdfast_crds::operations::operation::{Kind, Start};
use holdfast_crds::operations::removal::{Removal, RemovalPhase};
use holdfast_crds::operations::rpc_secret::RpcSecretPhase;
use holdfast_crds::operations::schedule::Plan;
use holdfast_crds::operations::transit::BlockTransit;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::observe::kubernetes::started_at;
use crate::operations::conflicts::{active_hold, activities, blocking_proof};
use crate::operations::proof::{Busy, Due, Maintenance, Member, PodFacts, PreviousCondition, Site, SiteRole};
use crate::site::members::identity;
use crate::site::recovery::Unaccounted;
use crate::site::updates::rpc_timeout;
use crate::site::{self, pods};
use holdfast_crds::operations::federation::PROOF_SECONDS;
use holdfast_crds::reports::status::{Phase, Trigger};

/// What the proof needs to know of this cluster.
pub(crate) fn for_proof(view: &KubernetesView, memory: &site::Memory) -> Site {
    let cluster = &view.cluster;
    let spec = &cluster.spec;

    let awaits_version = cluster
        .block_transit()
        .filter(|it| it.pauses_proof())
        .map(|_| Busy { what: "a layout version is about to be applied".to_owned(), moves_data: true });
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
        remote_clusters: !spec.remote_clusters.is_empty()
            || cluster.federation().is_some_and(|it| !it.others.is_empty()),
        on_topology_change: spec.verifies_on_topology_change(),
        schedule: (spec.layout_management.as_ref())
            .and_then(|layout| layout.redundancy_verification.as_ref())
            .map_or_default(Plan::of),
        maintenance: maintenance(view),
        token: cluster
            .annotation(annotation::cluster::VERIFY_REDUNDANCY)
            .and_then(|value| RequestToken::parse(value).ok().flatten())
            .map(|token| token.to_string()),
        needed_since: (cluster.removal_under_way().and_then(Removal::needed_proof))
            .or_else(|| cluster.factor_change()?.needed_proof())
            .max(cluster.block_transit().and_then(BlockTransit::needed_proof)),
        due: needed_by_another_site(cluster),
        leaving: cluster
            .removal()
            .filter(|it| {
                matches!(it.phase, RemovalPhase::Applying | RemovalPhase::Settling | RemovalPhase::Withdrawn)
            })
            .and_then(|it| it.node_id),
        accepted_loss: cluster.annotation(annotation::cluster::ACCEPT_METADATA_LOSS).map(str::to_owned),
        replication_factor: copies(cluster),
        is_restarting: cluster.renewed_member().is_some()
            || cluster.rpc_secret_change().is_some_and(|it| it.phase != RpcSecretPhase::Completed),
        rpc_timeout: (spec.network.as_ref())
            .and_then(|network| network.rpc_timeout.as_ref()?.duration().ok())
            .max(rpc_timeout::above_default(cluster).map(|it| Duration::from_secs(it.unsigned_abs()))),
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
        busy: blocking_proof(view).or(awaits_version).or_else(|| {
            let what = Unaccounted::read(&cluster.id()?, view, memory)?.objection()?;
            Some(Busy { what, moves_data: false })
        }),
        serviced: active_hold(cluster).and_then(|operation| operation.garage_node_id),
        is_out: active_hold(cluster).is_some_and(holdfast_crds::reports::status::NodeLocalService::is_out),
        clock: view.clock,
        alone: false,
        condition: previous(cluster),
    }
}

/// The replication factor. X12: until the new copies are proven, one member's loss counts as it did under the old one.
pub(crate) fn copies(cluster: &GarageCluster) -> Option<usize> {
    let running = cluster.status.as_ref().and_then(|status| status.running_config.as_ref());
    let factor = (cluster.factor_change_under_way().map(|change| change.from.into()))
        .or(running.map(|config| config.replication_factor))
        .unwrap_or(cluster.spec.replication_factor().into());
    usize::try_from(factor).ok()
}

/// F17, D15: the proof that the disk replacement or the removal of another site waits for, unless this site has or runs one that will do.
fn needed_by_another_site(cluster: &GarageCluster) -> Option<Due> {
    let others = &cluster.federation()?.others;
    let after = others.iter().filter_map(|site| site.needs_proofs_after).max();
    let since = others.iter().filter_map(|site| site.needs_proofs_since).max().max(after)?;
    let verification = cluster.status.as_ref()?.redundancy.as_ref()?.verification.as_ref()?;
    let since = match verification.phase {
        // A proof that was started for it may have become invalid since.
        Phase::Idle => verification.phase_started_at.map_or(since, |at| at.max(since)),
        _ if after > verification.started_at => after?,
        Phase::Verified
            if verification.verified_at.is_some_and(|at| since.seconds_since(at) > PROOF_SECONDS) =>
        {
            since
        }
        _ => return None,
    };
    Some(Due { since, trigger: Trigger::Requested })
}

/// The operation that goes first (P50). Requests are read from the objects, because the status shows them a reconcile later.
fn maintenance(view: &KubernetesView) -> Option<Maintenance> {
    let open = activities(&view.cluster, view);
    let first = Start::of(Kind::Proof).waits_for(&open)?;
    let needs_proof = first.kind == Kind::ReplaceDisk || first.awaits_proof && first.kind != Kind::Removal;
    Some(Maintenance { what: first.what.clone(), needs_proof })
}

/// The running Pod of each identity: the one whose process reported it, or else its member's Pod. If that Pod runs another
/// identity or has not responded yet, it differs from the proven process. This reveals the change long before Garage's peers
/// notice it.
pub(crate) fn pods(view: &KubernetesView, memory: &site::Memory) -> BTreeMap<NodeId, PodFacts> {
    let answered = |pod: &Arc<Pod>| {
        let run = identity::incarnation(pod)?;
        Some((*memory.identities.get(&run)?, running(pod)?))
    };
    let mut pods: BTreeMap<NodeId, PodFacts> = view.pods.iter().filter_map(answered).collect();
    for node in
        view.garage_nodes.iter().flat_map(|nodes| nodes.values()).filter(|node| node.spec.external.is_none())
    {
        let (Some(id), Some(member)) = (node.node_id(), node.member()) else { continue };
        if pods.contains_key(&id) {
            continue;
        }
        let in_place = view.pods.iter().filter(|pod| is_in_place(pod, &member)).find_map(|pod| running(pod));
        pods.extend(in_place.map(|facts| (id, facts)));
    }
    pods
}

/// Identifies a Pod's running `garage` process.
fn running(pod: &Pod) -> Option<PodFacts> {
    let run = identity::incarnation(pod)?;
    let started_at = Some(Time::new(started_at(pod)?));
    Some(PodFacts { uid: run.pod_uid, restarts: run.restarts, started_at })
}

fn is_in_place(pod: &Pod, member: &MemberName) -> bool {
    pods::node_name(pod).is_some() && pods::member_of(pod).as_ref() == Some(member)
}

/// The condition that the proof wrote last. Under `StatusPruned`, `NotVerified` comes from the controller instead.
fn previous(cluster: &GarageCluster) -> Option<PreviousCondition> {
    let status = cluster.status.as_ref()?;
    let condition = status.condition(ConditionType::FullyReplicated.as_str())?;
    if condition.reason == holdfast_crds::reports::conditions::FullyReplicatedReason::NotVerified.as_str()
        && status.condition(ConditionType::StatusPruned.as_str()).is_some()
    {
        return None;
    }
    Some(PreviousCondition {
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        message: condition.message.clone(),
        summary: cluster.details().and_then(|it| it.proof_summary.clone()),
        since: Some(Time::new(condition.last_transition_time.0)),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::fixtures::kubernetes::{read, view};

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
            ("OutOfService", "Restoring", Some("fast/kn-1 is returning to service")),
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
            assert_eq!(blocking_proof(&view).map(|busy| busy.what).as_deref(), what, "{operation} {phase}");
        }
    }

    #[test]
    fn requested_and_running_maintenance_goes_first_and_a_spent_request_does_not() {
        use annotation::cluster::{OUT_OF_SERVICE, REPLACE_DISK, REPLACE_IDENTITY};
        let id = "0a".repeat(32).parse::<NodeId>().unwrap();
        let (replace, since) = (format!("fast/kn-1/{id}"), "2026-01-01T00:00:00Z");
        let rollout = |since: Option<&str>| json!({"memberRollout": {"settledGeneration": 1, "observedGeneration": 2, "since": since}});
        let hold = |phase| json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": "OutOfService", "phase": phase}});
        let removal = |phase| {
            let current = json!({"member": "a", "garageNode": "a", "phase": phase, "since": since});
            json!({"memberRemoval": {"acceptsRequests": true, "current": current}})
        };
        for (annotations, status, needs_proof) in [
            (json!({}), rollout(None), None),
            (json!({}), rollout(Some(since)), Some(false)),
            (json!({OUT_OF_SERVICE: "fast/kn-1"}), json!({}), Some(true)),
            (json!({OUT_OF_SERVICE: "fast/kn-1"}), rollout(Some(since)), Some(true)),
            (
                json!({OUT_OF_SERVICE: "fast/kn-1"}),
                json!({"spentRequests": {"outOfService": "fast/kn-1"}}),
                None,
            ),
            (json!({OUT_OF_SERVICE: "fast/kn-1"}), hold("OutOfService"), Some(false)),
            (json!({}), hold("Restoring"), Some(false)),
            (json!({}), hold("InService"), None),
            (json!({REPLACE_DISK: "{}"}), json!({}), Some(true)),
            (json!({REPLACE_IDENTITY: replace}), json!({}), Some(false)),
            (
                json!({REPLACE_IDENTITY: replace}),
                json!({"spentRequests": {"completedReplacement": replace}}),
                None,
            ),
            (json!({}), removal("Verifying"), Some(false)),
            (json!({}), removal("Removed"), None),
        ] {
            let mut view = view(id);
            let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
            (cluster["metadata"]["annotations"], cluster["status"]) = (annotations.clone(), status.clone());
            view.cluster = read(cluster);
            assert_eq!(maintenance(&view).map(|it| it.needs_proof), needs_proof, "{annotations} {status}");
        }
    }

    #[test]
    fn a_removal_that_is_only_requested_goes_first() {
        let mut view = view("0a".repeat(32).parse().unwrap());
        let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
        cluster["status"] = json!({"memberRemoval": {"acceptsRequests": true}});
        view.cluster = read(cluster);
        assert_eq!(maintenance(&view), None);
        for node in view.garage_nodes.iter_mut().flat_map(|nodes| Arc::make_mut(nodes).values_mut()) {
            Arc::make_mut(node)
                .annotations_mut()
                .insert(annotation::node::DRAIN.to_owned(), "true".to_owned());
        }
        assert!(maintenance(&view).unwrap().what.starts_with("the removal of "));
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
