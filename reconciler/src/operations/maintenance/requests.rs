//! Reads the requests in the two annotations. A spent request is ignored.

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::{OUT_OF_SERVICE, REBUILD, REPLACE_IDENTITY};
use holdfast_crds::operations::rebuild::{self, MemberRebuild};
use holdfast_crds::operations::replace_disk::{DiskRequest, Record};
use holdfast_crds::operations::requests::{HoldRequest, ReplaceRequest};
use holdfast_crds::reports::conditions::{
    Condition, ConditionType, IdentityReplacedReason, OutOfServiceReason,
};
use holdfast_crds::reports::status::{NodeLocalService, ServicePhase, SpentRequests};
use holdfast_crds::resources::v1beta2::GarageCluster;

use crate::backend;
use crate::observe::KubernetesView;
use crate::operations::maintenance::refill;

/// The hold and the replacement that a cluster requests.
pub(super) struct Requests {
    pub(super) hold: Option<Result<MemberName, String>>,
    pub(super) replace: Option<Result<ReplaceRequest, String>>,
}

impl Requests {
    /// Those that are not spent.
    pub(super) fn read(cluster: &GarageCluster, spent: &SpentRequests) -> Self {
        let hold = cluster.annotation(OUT_OF_SERVICE).filter(|value| !spent.is_spent_hold(value));
        let replace = cluster.annotation(REPLACE_IDENTITY).map(str::parse::<ReplaceRequest>);
        // A replacement that is done keeps its condition while `status.nodeLocalService` is about it and no hold is requested.
        let is_answered = |request: &ReplaceRequest| {
            hold.is_none()
                && cluster
                    .service()
                    .is_some_and(|maintenance| refill::is_answered(Some(request), maintenance))
        };
        let is_spent = |request: &ReplaceRequest| spent.is_spent_replacement(&request.to_string());
        Self {
            hold: hold.map(|value| {
                value.parse::<HoldRequest>().map(|request| request.0).map_err(|error| error.to_string())
            }),
            replace: replace
                .filter(|request| {
                    !request.as_ref().is_ok_and(|request| is_spent(request) && !is_answered(request))
                })
                .map(|request| request.map_err(|error| error.to_string())),
        }
    }

    pub(super) fn member(&self) -> Option<&MemberName> {
        match (&self.hold, &self.replace) {
            (Some(Ok(member)), _) => Some(member),
            (None, Some(Ok(request))) => Some(&request.pair),
            _ => None,
        }
    }
}

/// H16: the requests that no longer have an effect, as the status records them.
pub(crate) fn spent(kubernetes: &KubernetesView) -> SpentRequests {
    let cluster = &kubernetes.cluster;
    let recorded = cluster.status.as_ref().and_then(|status| status.spent_requests.clone());
    let mut spent = recorded.unwrap_or_default();
    if is_new(cluster) {
        let came_with_it = |key, member: fn(&str) -> Option<MemberName>| {
            let value = cluster.annotation(key)?;
            (!is_known(kubernetes, &member(value)?)).then(|| value.to_owned())
        };
        spent.out_of_service =
            came_with_it(OUT_OF_SERVICE, |value| Some(value.parse::<HoldRequest>().ok()?.0));
        spent.replace_identity =
            came_with_it(REPLACE_IDENTITY, |value| Some(value.parse::<ReplaceRequest>().ok()?.pair));
    }
    spent.out_of_service.take_if(|value| cluster.annotation(OUT_OF_SERVICE) != Some(value));
    spent.replace_identity.take_if(|value| cluster.annotation(REPLACE_IDENTITY) != Some(value));
    spent.completed_replacement = cluster.service().and_then(completed).or(spent.completed_replacement);
    spent.replaced_identities = cluster.replaced_identities();
    spent.replaced_identities.retain(|id| !has_role(kubernetes, *id));
    // The old identity is the member's current one again: its disk may die once more, and the same request must work then.
    let runs_again = |done: &mut String| {
        done.parse::<ReplaceRequest>().is_ok_and(|done| {
            is_identity_of(kubernetes, &done) && !spent.replaced_identities.contains(&done.old_node_id)
        })
    };
    spent.completed_replacement.take_if(runs_again);
    spend_tokens(cluster, &mut spent);
    spent
}

/// Q3: records each token whose operation has ended, or that the cluster was created with.
fn spend_tokens(cluster: &GarageCluster, spent: &mut SpentRequests) {
    const REMEMBERED: usize = 8;
    let remember = |list: &mut Vec<String>, requested: Option<String>, ended: Option<String>| {
        if let Some(token) =
            requested.filter(|_| is_new(cluster)).or(ended).filter(|token| !list.contains(token))
        {
            list.push(token);
            list.drain(..list.len().saturating_sub(REMEMBERED));
        }
    };
    let completed = cluster.member_rebuild().and_then(MemberRebuild::completed_token);
    remember(
        &mut spent.rebuilds,
        rebuild::token(cluster.annotation(REBUILD)).map(str::to_owned),
        completed.map(str::to_owned),
    );
    let completed = cluster.rpc_secret_change().and_then(|it| it.completed_token().map(str::to_owned));
    remember(&mut spent.rpc_secret_changes, cluster.rpc_secret_token().map(str::to_owned), completed);
    let request = cluster.disk_request().and_then(Result::ok);
    let key = request.as_ref().map(DiskRequest::key);
    remember(&mut spent.disk_replacements, None, key.clone().filter(|_| cluster.has_outdated_refusal()));
    remember(&mut spent.disk_replacements, key, Record::ended_request(cluster));
}

/// The request that a record answered.
fn completed(maintenance: &NodeLocalService) -> Option<String> {
    let done = maintenance.replacement.as_ref().filter(|_| maintenance.phase == ServicePhase::Completed)?;
    Some(ReplaceRequest { pair: maintenance.member_name()?, old_node_id: done.old_node_id }.to_string())
}

fn is_identity_of(kubernetes: &KubernetesView, done: &ReplaceRequest) -> bool {
    let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.any(|node| node.node_id() == Some(done.old_node_id) && node.member().as_ref() == Some(&done.pair))
}

/// Whether a member has this identity and a role, which another client must have assigned.
fn has_role(kubernetes: &KubernetesView, id: NodeId) -> bool {
    let mut nodes = kubernetes.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.any(|node| {
        node.node_id() == Some(id)
            && node.metadata.deletion_timestamp.is_none()
            && node.status.as_ref().is_some_and(|status| status.in_layout)
    })
}

/// What is said of requests that are there and do nothing.
pub(super) fn reported(cluster: &GarageCluster, spent: &SpentRequests) -> [Option<Condition>; 2] {
    let no = |reason, message| Some(Condition::no(reason, message));
    let hold = cluster.annotation(OUT_OF_SERVICE).filter(|value| spent.is_spent_hold(value));
    let replace = cluster.annotation(REPLACE_IDENTITY).filter(|value| spent.is_spent_replacement(value));
    let hold = hold.and_then(|member| {
        no(
            OutOfServiceReason::Spent.as_str(),
            format!(
                "the hold of {member} has no effect, because it was in the manifest that created this \
                 GarageCluster: remove it from that manifest. To hold the member now, remove the \
                 annotation and set it again"
            ),
        )
    });
    let replace = replace.and_then(|value| {
        let why = if spent.replace_identity.as_deref() == Some(value) {
            "was in the manifest that created this GarageCluster"
        } else {
            "is complete"
        };
        no(
            IdentityReplacedReason::Spent.as_str(),
            format!(
                "the replacement {value} {why} and has no effect: remove the annotation, including from \
                 any manifest that has it"
            ),
        )
    });
    [hold, replace]
}

/// No reconcile has seen it yet.
pub(crate) fn is_new(cluster: &GarageCluster) -> bool {
    cluster.status.as_ref().is_none_or(|status| {
        status.redundancy.is_none()
            && status.node_local_service.is_none()
            && status.spent_requests.is_none()
            && status.condition(ConditionType::FullyReplicated.as_str()).is_none()
    })
}

/// The member existed under this cluster's name. If a GarageCluster is deleted and recreated during a hold, someone may still be
/// working on the disk.
fn is_known(kubernetes: &KubernetesView, member: &MemberName) -> bool {
    let Some(nodes) = &kubernetes.garage_nodes else { return true };
    nodes.values().any(|node| node.member().as_ref() == Some(member))
        || backend::of(member).has_disks(kubernetes)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::act::Kind;
    use crate::testing::sim::pools::{NAME, World};

    #[test]
    fn a_token_is_spent_by_its_completion_or_by_the_creation_of_the_site() {
        let mut world = World::on_claims(&[]);
        world.edit(Kind::GarageCluster, NAME, |cluster| {
            cluster["metadata"]["annotations"] = json!({REBUILD: "created"});
        });
        assert_eq!(spent(&world.kubernetes()).rebuilds, ["created"]);

        let earlier: Vec<String> = (0..8).map(|n| format!("t{n}")).collect();
        let mut record = json!({"requestToken": "created", "engine": "lmdb", "generation": 1});
        let mut spent_with = |record: &Value| {
            let status = json!({"spentRequests": {"rebuilds": earlier}, "memberRebuild": record});
            world.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"] = status);
            spent(&world.kubernetes()).rebuilds.join(" ")
        };
        assert_eq!(spent_with(&record), earlier.join(" "));
        record["completedAt"] = json!("2026-01-02T03:00:00Z");
        assert_eq!(spent_with(&record), "t1 t2 t3 t4 t5 t6 t7 created");
    }
}
