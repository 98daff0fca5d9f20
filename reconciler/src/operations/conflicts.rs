//! Finds the operations in progress on a cluster, for which proofs and maintenance must wait. Pure.

use std::sync::Arc;

use holdfast_crds::names::HostPathClaim;
use holdfast_crds::operations::operation::{Activity, ForProofs, Kind, Stored};
use holdfast_crds::operations::removal;
use holdfast_crds::operations::rollout::RenewalPhase;
use holdfast_crds::reports::conditions::FullyReplicatedReason as ProofReason;
use holdfast_crds::reports::status::{NodeLocalService, Redundancy, ServicePhase};
use holdfast_crds::resources::spec;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::operations::proof::Busy;

/// The open operations of a cluster with the GarageNodes of this view.
pub(crate) fn activities(cluster: &GarageCluster, view: &KubernetesView) -> Vec<Activity> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    Stored::new(cluster, nodes.map(AsRef::as_ref)).activities()
}

/// What pauses a proof: a conflicting operation, one of this operator's, or an engine on which no proof can finish.
pub(crate) fn blocking_proof(view: &KubernetesView) -> Option<Busy> {
    let own = || {
        let open = Stored::new(&view.cluster, []).activities();
        let first = |effect| open.iter().find(|it| it.for_proofs == effect);
        first(ForProofs::MovesData).or_else(|| first(ForProofs::Pauses)).map(busy)
    };
    conflicting_except_removal(view).or_else(own).or_else(|| unsupported_engine(&view.cluster))
}

/// N70: the operation that waits for the running proof, which every restart of a member sets back.
pub(crate) fn awaiting_proof(
    cluster: &GarageCluster,
    proof: Option<&Redundancy>,
    reason: Option<ProofReason>,
) -> Option<Kind> {
    // A proof that waits for an administrator must not keep every drain waiting too.
    let stuck = [
        ProofReason::Stalled,
        ProofReason::BlockErrors,
        ProofReason::MetadataMayBeLost,
        ProofReason::WaitingForOtherSite,
    ];
    let mut stored = Stored::new(cluster, []);
    stored.redundancy = proof.filter(|_| !reason.is_some_and(|reason| stuck.contains(&reason)));
    let open = stored.activities();
    open.iter().find(|it| it.kind == Kind::Proof)?;
    open.iter().find(|it| it.awaits_proof && !it.is_proof()).map(|it| it.kind)
}

pub(crate) fn busy(activity: &Activity) -> Busy {
    Busy { what: activity.what.clone(), moves_data: activity.for_proofs == ForProofs::MovesData }
}

/// The operation of this kind, while it needs every member.
fn exclusive(cluster: &GarageCluster, kind: Kind) -> Option<Busy> {
    Stored::new(cluster, [])
        .activities()
        .iter()
        .find(|it| it.kind == kind && it.needs_every_member())
        .map(busy)
}

/// Fjall keeps counting entries that were removed from a queue, so a queue that was ever used never appears empty.
pub(crate) fn unsupported_engine(cluster: &GarageCluster) -> Option<Busy> {
    let engine = cluster.spec.database.as_ref()?.engine?;
    let what = "spec.database.engine is fjall, with which Garage does not report when its queues are empty: \
         convert the nodes to lmdb or sqlite";
    (engine == spec::DatabaseEngine::Fjall).then(|| Busy { what: what.to_owned(), moves_data: false })
}

/// The hold that has stopped its member or is restoring it. During `Deactivating`, the disks have not been touched yet.
pub(crate) fn active_hold(cluster: &GarageCluster) -> Option<&NodeLocalService> {
    cluster.service().filter(|maintenance| {
        maintenance.is_hold() && maintenance.is_under_way() && maintenance.phase != ServicePhase::Deactivating
    })
}

/// The first other operation that controls a member or the layout, with a stable description.
pub(crate) fn conflicting(view: &KubernetesView) -> Option<Busy> {
    conflicting_except_removal(view).or_else(|| exclusive(&view.cluster, Kind::Removal))
}

/// As [`conflicting`], apart from this operator's own removal.
pub(crate) fn conflicting_except_removal(view: &KubernetesView) -> Option<Busy> {
    let cluster = &view.cluster;
    let stays = |what: String| Busy { what, moves_data: false };
    if cluster.spec.is_suspended() {
        return Some(stays("maintenance.suspended is set".to_owned()));
    }
    if let Some(restarted) = restarting_member(view) {
        return Some(stays(format!("a rollout is restarting {restarted}")));
    }
    if let Some(change) = exclusive(cluster, Kind::RpcSecret) {
        return Some(change);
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

/// The member whose Pod a rollout is deleting, or has deleted while the cache still shows it. Before that the member is
/// unaffected, and afterwards it is observed as down.
fn restarting_member(view: &KubernetesView) -> Option<String> {
    let member = view.cluster.renewed_member()?;
    let is_deleted = match member.phase {
        RenewalPhase::Leaving => false,
        RenewalPhase::Deleting => true,
        RenewalPhase::Returning => named_by_roll(view).is_some(),
    };
    is_deleted.then(|| member.member())
}

/// The Pod that `status.memberRollout` names, until its deletion is observed.
pub(crate) fn named_by_roll(view: &KubernetesView) -> Option<&Arc<Pod>> {
    live_pod(view, &view.cluster.renewed_member()?.pod_uid)
}

/// The Pod with this UID, unless it is terminating.
pub(crate) fn live_pod<'a>(view: &'a KubernetesView, uid: &str) -> Option<&'a Arc<Pod>> {
    let is_live = |pod: &&Arc<Pod>| {
        pod.metadata.uid.as_deref() == Some(uid) && pod.metadata.deletion_timestamp.is_none()
    };
    view.pods.iter().find(is_live)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use holdfast_crds::names::annotation::cluster::REPLACE_DISK;
    use serde_json::json;

    use super::*;
    use crate::testing::fixtures::kubernetes::{read, view};

    #[test]
    fn a_replacement_awaits_only_its_own_proofs() {
        let [before, since] = ["2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z"];
        for (uid, step, phase, verified_at, expected) in [
            ("own", "Verify", "Settling", before, true),
            ("own", "Refill", "ScanningBlocks", before, true),
            ("own", "Verify", "Partial", before, false),
            ("own", "Refill", "Settling", since, false),
            ("own", "Done", "Settling", before, false),
            ("restored", "Verify", "Settling", before, false),
        ] {
            let record = json!({"siteUid": uid, "member": "a", "identity": "0a".repeat(32), "new": "all", "image": "", "onSystemDisk": [],
                "unverified": false, "oneCopy": false, "pause": false, "swapped": false, "wasHeld": false, "startedAt": before,
                "first": "Verify", "step": step, "stepSince": before, "verifiedBefore": before, "oldVolumes": {}});
            let cluster: Arc<GarageCluster> = read(json!({
                "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "spec": {},
                "metadata": {"uid": "own", "annotations": {REPLACE_DISK: record.to_string()}},
            }));
            let proof: Arc<Redundancy> =
                read(json!({"verification": {"phase": phase, "verifiedAt": verified_at}}));
            assert_eq!(
                awaiting_proof(&cluster, Some(&proof), None).is_some(),
                expected,
                "{record} {proof:?}"
            );
            assert_eq!(awaiting_proof(&cluster, Some(&proof), Some(ProofReason::BlockErrors)), None);
        }
    }

    #[test]
    fn no_other_operation_begins_while_a_rollout_deletes_a_pod_or_the_cache_still_shows_it() {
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
            assert_eq!(conflicting(&view).map(|busy| busy.what).as_deref(), what, "{phase} {is_cached}");
        }
    }

    #[test]
    fn a_proof_that_cannot_end_with_the_metadata_engine_says_so() {
        let mut view = view("0a".repeat(32).parse().unwrap());
        for (engine, is_blocked) in [("lmdb", false), ("sqlite", false), ("fjall", true)] {
            let mut cluster = serde_json::to_value(&*view.cluster).unwrap();
            cluster["spec"]["database"] = json!({"engine": engine});
            view.cluster = read(cluster);
            assert_eq!(blocking_proof(&view).is_some(), is_blocked, "{engine}");
        }
    }
}
