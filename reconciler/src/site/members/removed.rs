//! The members that the operator does not run because they were removed, although the spec may describe them (D11).

use std::collections::BTreeSet;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::label;
use holdfast_crds::operations::removal::{RemovalPhase, RemovedMember};
use holdfast_crds::operations::replace_disk::successor::is_successor_name;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

use super::member::list;
use crate::observe::KubernetesView;
use crate::site::pods;
use crate::site::problem::Problem;

/// The most claims in one message. It names the next ones when these are deleted.
const NAMED_CLAIMS: usize = 12;

fn removed(view: &KubernetesView) -> &[RemovedMember] {
    view.cluster.member_removal().map_or(&[], |record| &record.removed)
}

/// The claims that a removed member left behind. A new member of the same name would start on them.
fn old_claims(view: &KubernetesView, member: &RemovedMember) -> Vec<String> {
    let claims = view.claims.values().filter(|claim| {
        member.node_id.is_some()
            && claim.labels().get(label::NODE) == Some(&member.member)
            && claim.creation_timestamp().is_none_or(|created| created.0 <= member.stopped_at.timestamp())
    });
    claims.map(|claim| claim.name_any()).collect()
}

/// The members that are not run.
pub(crate) fn excluded(view: &KubernetesView) -> BTreeSet<MemberName> {
    let with_claims = removed(view).iter().filter(|member| !old_claims(view, member).is_empty());
    with_claims.filter_map(RemovedMember::member_name).chain(view.cluster.excluded_members()).collect()
}

/// Another member that names this claim.
fn other_user<'v>(view: &'v KubernetesView, member: &str, claim: &str) -> Option<&'v str> {
    let mut others =
        view.garage_nodes.iter().flat_map(|nodes| nodes.iter()).filter(|(name, _)| *name != member);
    let user = others.find(|(name, node)| {
        Volumes::of_node(node.spec.storage.as_ref())
            .is_ok_and(|it| it.all().any(|one| one.claim_name(name) == claim))
    });
    user.map(|(name, _)| name.as_str())
}

/// What keeps a member that was asked for again from starting.
pub(crate) fn in_the_way(view: &KubernetesView, name: &str) -> Option<Problem> {
    let last =
        removed(view).iter().rfind(|member| member.member == name).filter(|member| !member.excluded)?;
    let claims = Some(old_claims(view, last)).filter(|claims| !claims.is_empty())?;
    if let Some((claim, user)) = claims.iter().find_map(|claim| Some((claim, other_user(view, name, claim)?)))
    {
        let message = format!(
            "{name} is not started on the claims of the removed member of that name. Do not delete them: {user} uses {claim}. Hold \
             {user} and name another claim in its existingClaim, or lower spec.storage.replicas again"
        );
        return Some(Problem::new(PoolsReason::RemovalNotManaged, message));
    }
    let message = format!(
        "{name} is not started on the claims of the removed member of that name, whose data is outdated: run `kubectl delete pvc \
         -n {} {}`",
        view.cluster.namespace().unwrap_or_default(),
        claims.join(" ")
    );
    Some(Problem::new(PoolsReason::RemovalNotManaged, message))
}

/// Whether this member is being removed, so that it is meant to have no role.
pub(crate) fn is_leaving(view: &KubernetesView, member: &MemberName) -> bool {
    view.cluster.removal_under_way().is_some_and(|removal| removal.member_name().as_ref() == Some(member))
}

/// The identity whose removal was withdrawn, until it has its role again.
pub(crate) fn withdrawn(view: &KubernetesView) -> Option<NodeId> {
    view.cluster.removal().filter(|it| it.phase == RemovalPhase::Withdrawn)?.node_id
}

/// Whether this Pod belongs to the member that is being removed. One with a successor keeps its clients until the layout has settled.
pub(crate) fn is_pod_leaving(view: &KubernetesView, pod: &Pod) -> bool {
    let Some(removal) = view.cluster.removal_under_way() else { return false };
    let is_early = matches!(removal.phase, RemovalPhase::Applying | RemovalPhase::Settling);
    pods::member_of(pod).is_some_and(|member| {
        is_leaving(view, &member) && !(is_early && view.cluster.partner_of(&member).is_some())
    })
}

/// Whether another member has the place of this one in the default group.
fn was_replaced(view: &KubernetesView, member: &RemovedMember) -> bool {
    let (name, mut entries) = (&member.member, view.cluster.status.iter().flat_map(|it| &it.group_members));
    entries.clone().all(|it| it.garage_node != *name)
        && (is_successor_name(name) || entries.any(|it| it.slot == *name))
}

/// Names the removed members that the spec still describes, and the claims that replaced members have left.
pub(crate) fn note(warnings: &mut Vec<String>, view: &KubernetesView) {
    let (replaced, described): (Vec<_>, Vec<_>) =
        removed(view).iter().filter(|member| member.excluded).partition(|member| was_replaced(view, member));
    let left = replaced.into_iter().flat_map(|member| {
        old_claims(view, member).into_iter().filter(|claim| other_user(view, &member.member, claim).is_none())
    });
    let left: Vec<String> = left.take(NAMED_CLAIMS).collect();
    if !left.is_empty() {
        warnings.push(format!("members that have handed over their data left claims, which you can remove with `kubectl delete pvc -n {} {}`",
            view.cluster.namespace().unwrap_or_default(),
            left.join(" ")));
    }
    let described: BTreeSet<MemberName> =
        described.into_iter().filter_map(RemovedMember::member_name).collect();
    if !described.is_empty() {
        let who = list(&described, "was", "were");
        warnings.push(format!("{who} removed and will not be started (see 'Remove a member' in the manual)"));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::act::Kind;
    use crate::testing::sim::pools::{NAME, NAMESPACE, World, id};

    #[test]
    fn an_old_claim_that_another_member_uses_is_not_offered_for_deletion() {
        let (removed, claim) = ("site-a-storage-3", "data-site-a-storage-3-0");
        let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
        world.settle();
        world.edit(Kind::GarageCluster, NAME, |cluster| {
            cluster["status"]["memberRemoval"] = json!({"acceptsRequests": true,
                "removed": [{"member": removed, "nodeId": id(0x44), "stoppedAt": "2100-01-01T00:00:00Z", "excluded": false}]});
        });
        let metadata = json!({"name": claim, "namespace": NAMESPACE, "labels": {label::NODE: removed}});
        world.put(
            Kind::PersistentVolumeClaim,
            json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata}),
        );
        let reported = |world: &World| in_the_way(&world.kubernetes(), removed).unwrap().message;
        assert!(reported(&world).contains("kubectl delete pvc"), "{}", reported(&world));
        world.edit(Kind::GarageNode, "site-a-storage-1", |node| {
            node["spec"]["storage"]["data"] = json!({"existingClaim": claim});
        });
        let reported = reported(&world);
        assert!(
            !reported.contains("kubectl delete") && reported.contains("site-a-storage-1 uses"),
            "{reported}"
        );
    }
}
