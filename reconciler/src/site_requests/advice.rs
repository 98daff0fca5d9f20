//! H41: makes advice ready to run. It chooses the next step for the kind of member, and fills the site and the member into commands
//! such as `kubectl holdfast replace CLUSTER MEMBER`.

use holdfast_crds::ids::{MemberName, is_named_in};
use holdfast_crds::operations::remedies::{Remedies, Remedy};
use holdfast_crds::operations::removal::Removal;
use holdfast_crds::reports::conditions::{ConditionType, ContentReason, PoolsReason, RemovalReason};
use holdfast_crds::reports::explain::Explanation;
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt as _;

const COMMAND: &str = "`kubectl holdfast ";
const MEMBER: &str = "MEMBER";
/// The subcommands that take a site and a member.
const OF_A_MEMBER: [&str; 6] = ["hold", "replace", "replace-disk", "replace-claims", "disk", "remove"];
/// The subcommands that take only a site.
const OF_A_SITE: [&str; 9] = [
    "cancel",
    "missing-blocks",
    "raise-factor",
    "status",
    "wait",
    "rebuild",
    "release",
    "verify",
    "withdraw",
];

/// The message of a condition, with the commands completed that it names without a site.
pub fn message(condition: &Condition, cluster: &GarageCluster) -> String {
    addressed(&condition.message, cluster, on_record(condition, cluster).as_ref())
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
    let step = relevant(&super::backend::next_step(entry, meant), entry, cluster);
    let step = permitted(&step, entry, Remedies::of(cluster));
    addressed(&step, cluster, subject.as_ref())
}

/// Before its first layout, a site has no disk to replace and no factor to change. Ends the advice before it turns to those.
fn relevant(text: &str, entry: &Explanation, cluster: &GarageCluster) -> String {
    let is_new = entry.condition == ConditionType::NodeLocalPoolsReady
        && cluster.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Pending"))
        && cluster.factor_change().is_none();
    let later = ["holdfast replace-disk", ConditionType::ReplicationFactorRaised.as_str()];
    let applies = |sentence: &&str| !is_new || !later.iter().any(|words| sentence.contains(words));
    text.split_inclusive(". ").take_while(applies).collect()
}

/// Q7: replaces the sentences with a command that this site would refuse.
fn permitted(text: &str, entry: &Explanation, remedies: Remedies) -> String {
    let runs =
        [PoolsReason::MemberFails.as_str(), ContentReason::ScrubFailed.as_str()].contains(&entry.reason);
    let remedy = |command: &str| match command.split(' ').next()? {
        _ if command.contains("--cancel") || command.contains("--withdraw") => None,
        "replace-disk" if runs => Some(Remedy::ReplaceDisk),
        "hold" | "replace-disk" => Some(if runs { Remedy::Hold } else { Remedy::Rescue }),
        // By then it has handed over its data.
        "remove" if entry.reason == RemovalReason::Stopping.as_str() => None,
        "remove" => command.contains("--lost").then_some(Remedy::RemoveLost),
        _ => None,
    };
    let mut sentences: Vec<String> = Vec::new();
    for sentence in text.split_inclusive(". ") {
        let mut advised = sentence.split(COMMAND).skip(1).filter_map(|rest| remedy(rest.split('`').next()?));
        let instead = |it| format!("If a disk has failed, {}. ", remedies.advise(it, ""));
        sentences.push(advised.find(|it| !remedies.permit(*it)).map_or_else(|| sentence.to_owned(), instead));
    }
    sentences.dedup();
    sentences.concat().trim_end().to_owned()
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

/// Completes each of our commands that a text has between backticks.
fn addressed(text: &str, cluster: &GarageCluster, member: Option<&MemberName>) -> String {
    let site = format!("-n {} {}", cluster.namespace().unwrap_or_default(), cluster.name_any());
    let member = member.map_or_else(|| MEMBER.to_owned(), MemberName::to_string);
    let mut out = String::with_capacity(text.len() + 64);
    let mut rest = text;
    while let Some((before, (command, after))) =
        rest.split_once(COMMAND).and_then(|(before, rest)| Some((before, rest.split_once('`')?)))
    {
        out.extend([before, COMMAND, &completed(command, &site, &member), "`"]);
        rest = after;
    }
    out + rest
}

fn completed(command: &str, site: &str, member: &str) -> String {
    let mut words: Vec<&str> = command.split(' ').collect();
    let Some(&verb) = words.first() else { return String::new() };
    let takes_member = OF_A_MEMBER.contains(&verb);
    let has_operands = words.get(1).is_some_and(|word| *word != "CLUSTER" && !word.starts_with("--"));
    if has_operands || words.contains(&"-n") || !(takes_member || OF_A_SITE.contains(&verb)) {
        return command.to_owned();
    }
    words.retain(|word| !["CLUSTER", MEMBER].contains(word));
    words.insert(1, site);
    if takes_member && words.get(2).is_none_or(|word| word.starts_with("--")) {
        words.insert(2, member);
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::json;

    use super::*;
    use crate::testing::fixtures::objects::cluster;

    #[test]
    fn a_command_gets_its_site_and_its_member_once() {
        let (site, member) = (cluster(&json!({}), &json!({})), MemberName::on_claims("attic"));
        for (command, expected) in [
            ("wait", "wait -n objects site-a"),
            ("replace CLUSTER MEMBER --withdraw", "replace -n objects site-a attic --withdraw"),
            ("hold CLUSTER cellar", "hold -n objects site-a cellar"),
            ("hold --unverified", "hold -n objects site-a attic --unverified"),
            ("hold -n other b cellar", "hold -n other b cellar"),
            ("explain Stalled", "explain Stalled"),
        ] {
            let text = |command: &str| format!("Run {COMMAND}{command}` or `garage layout`.");
            assert_eq!(addressed(&text(command), &site, member.as_ref()), text(expected));
        }
        let unknown = addressed("`kubectl holdfast remove`", &site, None);
        assert_eq!(unknown, "`kubectl holdfast remove -n objects site-a MEMBER`");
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
