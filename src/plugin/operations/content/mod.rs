//! The members' disks and the proof of content: its request, its verdict, and what is said before a working disk is wiped.

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::health::MemberHealth;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::{GarageNode, PartitionStatus};
use holdfast_crds::resources::v1beta2::GarageCluster;
pub(crate) use holdfast_reconciler::site_requests::content::*;
use holdfast_terminal::disks::{self, Disks, Finding, Space};
use jiff::Timestamp;

use crate::cluster::SiteView;
use crate::report::Report;
use holdfast_terminal::style::Style;

/// The disks of a site's storage nodes. `nodes` are its GarageNodes.
pub(crate) fn disks(cluster: &GarageCluster, nodes: &[&GarageNode]) -> Vec<Disks> {
    let space = |disk: &PartitionStatus| {
        let (total, available) = (disk.total.as_ref()?, disk.available.as_ref()?);
        Some(Space { total_bytes: total.bytes().ok()?, available_bytes: available.bytes().ok()? })
    };
    let of = |health: &MemberHealth| {
        let node = nodes.iter().copied().find(|node| node.node_id() == Some(health.node_id));
        let status = node.and_then(|node| node.status.as_ref()).filter(|_| health.observed);
        Disks {
            name: node
                .and_then(GarageNode::member)
                .map_or_else(|| health.node_id.short(), |it| it.to_string()),
            data: status.and_then(|status| space(status.data_partition.as_ref()?)),
            metadata: status.and_then(|status| space(status.metadata_partition.as_ref()?)),
            health: MemberHealth { counters: None, ..health.clone() },
        }
    };
    let mut all: Vec<Disks> =
        cluster.status.iter().flat_map(|status| &status.member_health).map(of).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

/// What needs attention on the disks of one of a site's nodes.
pub(crate) fn findings(report: &Report, node: &Disks, now: Time) -> Vec<Finding> {
    node.findings(&format!("kubectl holdfast verify -n {} {} --content", report.namespace, report.name), now)
}

/// The disks in `status`: a table, and what needs attention.
pub(crate) fn text(report: &Report, style: Style, now: Timestamp) -> String {
    if report.disks.is_empty() {
        return String::new();
    }
    let findings = report.disks.iter().flat_map(|node| findings(report, node, Time::new(now)));
    let line = |finding: Finding| {
        let urgency = if finding.is_fault { Urgency::Act } else { Urgency::Waiting };
        format!("{} {}\n", style.paint(Some(urgency), "warning:"), finding.what)
    };
    let table = disks::table(&report.disks, "MEMBER", style, Time::new(now));
    format!("\n{table}{}", findings.map(line).collect::<String>())
}

/// W9: what is known of the copies that remain when the disk of `identity` is wiped. `how` says how to have them read.
pub(crate) fn offer(site: &SiteView, identity: NodeId, how: &str, now: Time) -> String {
    let last_read =
        disks::last_read(&disks(&site.cluster, &site.members().collect::<Vec<_>>()), identity, now);
    match site.cluster.condition(ConditionType::ContentVerified) {
        _ if is_running(&site.cluster) => {
            format!("{last_read} The member keeps running until the proof of content has read them again.")
        }
        Some(it) if it.status == "True" => format!("{last_read} The last proof of content is still valid."),
        _ => format!("{last_read} {} To read the other copies first, {how}.", disks::WHY_CONTENT),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use serde_json::{Value, json};

    use holdfast_crds::names::annotation::cluster as key;
    use holdfast_reconciler::site_requests::ErrorKind;

    use super::*;
    use crate::report::tests::{cluster, id, member};
    use crate::verdict::Verdict;

    fn site(token: &str, conditions: &[(&str, &str, &str)], completed: bool) -> SiteView {
        let at = "2026-01-02T03:00:00Z";
        let condition = |(kind, status, reason): &(&str, &str, &str)| json!({"type": kind, "status": status, "reason": reason, "message": "m", "lastTransitionTime": at});
        let status = json!({
            "conditions": conditions.iter().map(condition).collect::<Value>(),
            "contentProof": {"requestToken": "one", "startedAt": at, "completedAt": completed.then_some(at)},
            "memberHealth": [{"nodeId": id(1), "observed": true}, {"nodeId": id(2), "observed": true, "neverScrubbed": true}],
        });
        SiteView::new(cluster(&json!({key::VERIFY_CONTENT: token}), &status), (1..=3).map(member).collect())
    }

    #[test]
    fn the_result_of_an_earlier_request_does_not_end_a_wait() {
        let verified = [("ContentVerified", "True", "Verified")];
        assert!(matches!(verdict(&site("one\n", &verified, true)), Verdict::Reached(_)));
        assert!(matches!(verdict(&site("two", &verified, true)), Verdict::Waiting(_)));
        assert!(matches!(verdict(&site("", &[], true)), Verdict::Nothing(_)));
        let ended = |reason| verdict(&site("one", &[("ContentVerified", "False", reason)], true));
        assert!(matches!((ended("Outdated"), ended("ScrubFailed")), (Verdict::Nothing(_), Verdict::Act(_))));
    }

    #[test]
    fn a_wait_ends_if_the_proof_after_the_scrubs_needs_an_administrator() {
        let with = |status, reason| {
            verdict(&site(
                "one",
                &[("ContentVerified", "False", "Verifying"), ("FullyReplicated", status, reason)],
                false,
            ))
        };
        assert!(matches!(with("False", "Stalled"), Verdict::Act(_)));
        assert!(matches!(with("True", "Verified"), Verdict::Waiting(_)));
    }

    #[test]
    fn a_running_proof_is_restarted_only_on_request_and_none_starts_without_scrubs() {
        let now = Timestamp::UNIX_EPOCH;
        assert_eq!(request(&site("one", &[], false), false, now).unwrap_err().kind, ErrorKind::Nothing);
        assert_eq!(request(&site("one", &[], false), true, now).unwrap().key, key::VERIFY_CONTENT);
        let mut done = site("one", &[], true);
        assert!(request(&done, false, now).is_ok());
        done.cluster.spec.blocks = serde_json::from_value(json!({"disableScrub": true})).unwrap();
        assert!(request(&done, false, now).unwrap_err().what.contains("disableScrub"));
    }

    #[test]
    fn the_offer_names_only_the_copies_that_remain() {
        let text = offer(
            &site("", &[], true),
            id(1).parse().unwrap(),
            "add --content",
            Time::new(Timestamp::UNIX_EPOCH),
        );
        assert!(text.contains("scrub: fast/kn-2 never.") && text.ends_with("add --content."), "{text}");
    }
}
