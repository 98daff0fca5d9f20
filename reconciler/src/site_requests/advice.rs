//! H41: makes advice ready to run, for the site and the member that a condition is about.

use holdfast_crds::ids::{MemberName, is_named_in};
use holdfast_crds::operations::remedies::Remedies;
use holdfast_crds::operations::removal::Removal;
use holdfast_crds::reports::conditions::{ConditionType, PoolsReason, RemovalReason};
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
    let members: Vec<MemberName> = own.filter_map(GarageNode::member).collect();
    let subject = on_record(condition, cluster).or_else(|| named(condition, &members));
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

/// The member that a message begins with, if it names no other. A report of a member that is down begins with its Pod or its Node.
fn named(condition: &Condition, members: &[MemberName]) -> Option<MemberName> {
    let message = &condition.message;
    let is_down = condition.type_ == ConditionType::NodeLocalPoolsReady.as_str()
        && [PoolsReason::NodeNotReady, PoolsReason::WaitingForMembers, PoolsReason::MarkerMissing]
            .iter()
            .any(|it| condition.reason == it.as_str());
    let mut named = members.iter().filter(|member| is_named_in(message, &member.to_string()));
    let first = named.next().filter(|member| is_down || message.starts_with(&member.to_string()))?;
    named.next().is_none().then(|| first.clone())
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

    #[test]
    fn a_message_about_several_members_names_none() {
        let members: Vec<MemberName> =
            ["attic", "cellar"].into_iter().filter_map(MemberName::on_claims).collect();
        for (reason, message, expected) in [
            ("IdentityCollision", "cellar is down", "cellar"),
            ("NodeNotReady", "cellar and attic are down", ""),
            ("IdentityCollision", "a node cannot reach attic", ""),
            ("NodeNotReady", "Node kn-1 of member attic is down", "attic"),
        ] {
            let condition = json!({"type": "NodeLocalPoolsReady", "status": "False", "reason": reason, "message": message,
                "lastTransitionTime": "2026-01-02T03:00:00Z"});
            let condition = serde_json::from_value(condition).unwrap();
            assert_eq!(named(&condition, &members), MemberName::on_claims(expected), "{message}");
        }
    }
}
