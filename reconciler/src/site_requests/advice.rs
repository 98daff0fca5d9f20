//! H41: makes advice ready to run, for the site and the member that a condition is about.

use holdfast_crds::ids::MemberName;
use holdfast_crds::operations::remedies::Remedies;
use holdfast_crds::operations::removal::Removal;
use holdfast_crds::reports::conditions::{ConditionType, ContentReason, RemovalReason};
use holdfast_crds::reports::explain::{Explanation, Target};
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

/// The message of a condition, ready to print. A writer that does not know the operands of a command writes the placeholder
/// `CLUSTER` or `CLUSTER MEMBER` after the subcommand, and this fills it in.
pub fn message(condition: &Condition, cluster: &GarageCluster) -> String {
    let (site, member) = operands(cluster, on_record(condition, cluster).as_ref());
    let text = &condition.message;
    text.replace(" CLUSTER MEMBER", &format!(" {site} {member}")).replace(" CLUSTER", &format!(" {site}"))
}

/// The next step after a condition. `nodes` may include those of other sites.
pub fn step(
    entry: &Explanation,
    condition: &Condition,
    cluster: &GarageCluster,
    nodes: &[GarageNode],
) -> String {
    let name = cluster.name_any();
    let own = nodes.iter().filter(|node| node.namespace() == cluster.namespace() && node.belongs_to(&name));
    let members: Vec<MemberName> = own.clone().filter_map(GarageNode::member).collect();
    let mut affected = own.filter(|node| is_affected(node, condition, cluster));
    let only = affected.next().filter(|_| affected.next().is_none());
    let subject = on_record(condition, cluster).or_else(|| only?.member());
    let meant = subject.as_ref().map_or(&members[..], std::slice::from_ref);
    let is_new = cluster.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"))
        && cluster.factor_change().is_none();
    let (site, member) = &operands(cluster, subject.as_ref());
    entry.next(meant, Some(&Target { site, member, remedies: Remedies::of(cluster), is_new }))
}

/// The site and the member on a command line. An unknown member keeps its placeholder, because a guess could stop the wrong one.
fn operands(cluster: &GarageCluster, member: Option<&MemberName>) -> (String, String) {
    let site = format!("-n {} {}", cluster.namespace().unwrap_or_default(), cluster.name_any());
    (site, member.map_or_else(|| "MEMBER".to_owned(), MemberName::to_string))
}

/// Whether the status names this member as a cause of the condition.
fn is_affected(node: &GarageNode, condition: &Condition, cluster: &GarageCluster) -> bool {
    if condition.reason == ContentReason::ScrubFailed.as_str() {
        return cluster
            .content_proof()
            .is_some_and(|it| it.failures().any(|(id, _)| node.node_id() == Some(id)));
    }
    let affected = cluster.details().and_then(|details| details.affected_member.clone());
    condition.type_ == ConditionType::NodeLocalPoolsReady.as_str()
        && affected.is_some_and(|name| node.member().is_some_and(|member| member.to_string() == name))
}

/// The member of the hold, the replacement or the removal that a condition reports on.
fn on_record(condition: &Condition, cluster: &GarageCluster) -> Option<MemberName> {
    let is = |kind: ConditionType| condition.type_ == kind.as_str();
    if is(ConditionType::MemberRemoved) && condition.reason != RemovalReason::RequestIgnored.as_str() {
        return cluster.removal().and_then(Removal::member_name);
    }
    let kind = |maintenance: &NodeLocalService| {
        if maintenance.is_hold() {
            ConditionType::NodeLocalOutOfService
        } else {
            ConditionType::NodeLocalIdentityReplaced
        }
    };
    cluster.service().filter(|maintenance| is(kind(maintenance)))?.member_name()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::testing::fixtures::objects::cluster;

    #[test]
    fn only_placeholders_are_filled_and_an_unknown_member_is_not_guessed() {
        let text = |first, second| {
            format!(
                "`kubectl holdfast remove {first}`, `kubectl holdfast wait {second}`, `kubectl holdfast hold -n other b cellar`"
            )
        };
        let condition = json!({"type": "NodeLocalPoolsReady", "status": "False", "reason": "RemovalNotManaged",
            "message": text("CLUSTER MEMBER", "CLUSTER"), "lastTransitionTime": "2026-01-02T03:00:00Z"});
        let filled = message(&serde_json::from_value(condition).unwrap(), &cluster(&json!({}), &json!({})));
        assert_eq!(filled, text("-n objects site-a MEMBER", "-n objects site-a"));
    }
}
