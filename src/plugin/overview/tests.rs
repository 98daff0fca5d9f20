#![allow(clippy::unwrap_used)]

use holdfast_crds::names::annotation::cluster as key;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::explain::{TABLE, Urgency, explain};
use holdfast_crds::reports::status::Time;
use holdfast_reconciler::site_requests::notice::{Notice, Reason};
use holdfast_terminal::buckets::{Bucket, Buckets};
use holdfast_terminal::style::Style;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::show;
use crate::cluster::SiteView;
use crate::fixtures::{cluster, id, member, service};

const THEN: &str = "2026-01-02T03:00:00Z";

fn now() -> Timestamp {
    "2026-01-02T03:05:00Z".parse().unwrap()
}

/// Sets a field of the GarageCluster.
fn set(mut site: SiteView, path: &str, value: Value) -> SiteView {
    let mut object = json!(site.cluster);
    *path.split('.').fold(&mut object, |it, name| match name.parse::<usize>() {
        Ok(index) => &mut it[index],
        Err(_) => &mut it[name],
    }) = value;
    site.cluster = serde_json::from_value(object).unwrap();
    site
}

fn without(mut site: SiteView, kind: &str) -> SiteView {
    site.cluster.status.as_mut().unwrap().conditions.retain(|it| it.type_ != kind);
    site
}

/// Sets conditions, each written as `TYPE/REASON`, which is also its message.
fn with(site: SiteView, conditions: &str) -> SiteView {
    conditions.split_whitespace().fold(site, |site, both| {
        let (kind, reason) = both.split_once('/').unwrap();
        let mut site = without(site, kind);
        let condition = json!({"type": kind, "status": explain(kind, reason).map_or("False", |it| it.status),
            "reason": reason, "message": both, "observedGeneration": site.cluster.metadata.generation, "lastTransitionTime": THEN});
        site.cluster.status.as_mut().unwrap().conditions.push(serde_json::from_value(condition).unwrap());
        site
    })
}

fn noticed(mut site: SiteView, reason: Reason) -> SiteView {
    site.notices.push(Notice::new(reason, "the notice"));
    site
}

fn of_size(members: u8) -> SiteView {
    let nodes: Vec<Value> = (1..=members).map(|n| json!({"nodeId": id(n), "observed": true})).collect();
    let status = json!({"phase": "Running", "observedGeneration": 1, "readyReplicas": members, "memberHealth": nodes,
        "health": {"storageNodes": members, "storageNodesOk": members},
        "redundancy": {"verification": {"phase": "Verified", "verifiedAt": THEN}, "nodes": nodes}});
    let site = SiteView::new(cluster(&json!({}), &status), (1..=members).map(member).collect());
    with(
        set(site, "metadata.generation", json!(1)),
        "QuorumAtRisk/AllPartitionsQuorate FullyReplicated/Verified NodeLocalPoolsReady/Converged Ready/ClusterReady",
    )
}

fn healthy() -> SiteView {
    of_size(3)
}

fn held() -> SiteView {
    let mut site = set(healthy(), "status.nodeLocalService", service("kn-2", "OutOfService", "OutOfService"));
    site.cluster.annotations_mut().insert(key::OUT_OF_SERVICE.to_owned(), "fast/kn-2".to_owned());
    site.nodes[1].status.as_mut().unwrap().connected = false;
    site = set(site, "status.redundancy.verification.phase", json!("Idle"));
    with(
        set(set(site, "status.health.storageNodesOk", json!(2)), "status.phase", json!("Degraded")),
        "FullyReplicated/NotVerified DisruptionAllowed/PreconditionsNotMet NodeLocalPoolsReady/OutOfService \
         Ready/NodeLocalPoolsNotReady StorageRolloutReady/Waiting NodeLocalOutOfService/SafeToService",
    )
}

fn replacing() -> SiteView {
    let (mut site, at) = (set(held(), "metadata.uid", json!("uid")), Time::new(THEN.parse().unwrap()));
    let request = format!("fast/kn-2/{}", id(2));
    let record = Record::new(&site.cluster, &request.parse().unwrap(), at).at(Step::NewDisks, at);
    site.cluster.annotations_mut().extend([
        (key::REPLACE_DISK.to_owned(), json!(record).to_string()),
        (key::REPLACE_DISK_REQUEST.to_owned(), request),
    ]);
    with(site, "DiskReplaced/Replacing")
}

fn text(site: SiteView) -> String {
    show(&[site], &[], Style::PLAIN, now())
}

fn long(site: SiteView) -> String {
    crate::table::show(&[site], &[], None, true, Style::PLAIN, now()).unwrap()
}

#[track_caller]
fn line<'t>(text: &'t str, label: &str) -> &'t str {
    let found = text.lines().find_map(|line| line.strip_prefix(label));
    assert!(found.is_some(), "no {label} in\n{text}");
    found.unwrap().trim()
}

/// Compares the first word of the first two answers.
#[track_caller]
fn answers(site: SiteView, served: &str, verified: &str) -> String {
    let text = text(site);
    let word = |label| line(&text, label).split(':').next().unwrap();
    assert_eq!((word("Clients served:"), word("Data verified:")), (served, verified), "{text}");
    text
}

#[test]
fn a_replacement_fits_on_one_screen_and_says_that_clients_are_served() {
    let expected = "\
objects/site-a  Degraded
Clients served:  yes: 2 of 3 storage nodes are up
Data verified:   no: a copy is unavailable; FullyReplicated/NotVerified
Off-site copy:   none: spec.offSiteCopy is not set
Running:         replace-disk: DiskReplaced/Replacing (last progress 5m ago)
Needs you:       nothing

MEMBER     STATE           PROOF  DATA FREE  META FREE  NOTE
fast/kn-1  up              -      ?          ?
fast/kn-2  out of service  -      ?          ?          replace-disk
fast/kn-3  up              -      ?          ?

Next: Keep the other members running. To follow it, run `kubectl holdfast wait -n objects site-a --for replace-disk`.
More: kubectl holdfast status -n objects site-a --view long
";
    assert_eq!(text(replacing()), expected);
}

#[test]
fn a_replacement_does_not_repeat_the_state_of_its_proof() {
    let mut site = with(replacing(), "FullyReplicated/Verifying DiskReplaced/Replacing");
    let own = site.cluster.status.as_mut().unwrap().conditions.last_mut().unwrap();
    own.message = "step 7 of 7; now: Verifying: FullyReplicated/Verifying".to_owned();
    let progress = json!({"diskReplacement": {"position": "step 7 of 7", "waitsForProof": true}});
    let text = answers(set(site, "status.details", progress), "yes", "no");
    assert!(
        text.matches("FullyReplicated/Verifying").count() == 1 && text.contains("step 7 of 7 ("),
        "{text}"
    );
}

#[test]
fn a_member_that_may_still_run_is_not_out_of_service() {
    let text = text(set(held(), "status.nodeLocalService.phase", json!("Deactivating")));
    assert!(line(&text, "fast/kn-2").starts_with("stopping"), "{text}");
}

#[test]
fn the_long_form_says_once_that_the_replacement_takes_the_steps() {
    let text = long(replacing());
    assert_eq!(text.matches("To follow or resume it").count(), 1, "{text}");
    assert!(!text.contains("single step"), "{text}");
}

#[test]
fn a_site_without_a_layout_is_not_told_to_replace_a_disk_or_to_request_a_proof() {
    for reason in ["WaitingForMembers", "VolumeUnavailable", "MarkerMissing", "NodeNotReady"] {
        let old = with(healthy(), &format!("NodeLocalPoolsReady/{reason} FullyReplicated/NotVerified"));
        let new = without(set(old.clone(), "status.phase", json!("Pending")), "QuorumAtRisk");
        assert!(long(old).contains("replace-disk"), "{reason}");
        let details = long(new.clone());
        assert!(!details.contains("replace-disk") && !details.contains("holdfast verify"), "{details}");
        let text = answers(new, "unknown", "not checked");
        assert!(text.contains(reason) && !line(&text, "Next:").contains("kubectl"), "{text}");
    }
}

#[test]
fn a_site_without_a_ready_member_is_not_served_and_shows_its_own_cause() {
    let site = with(
        set(healthy(), "status.readyReplicas", json!(0)),
        "NodeLocalPoolsReady/VolumeUnavailable FullyReplicated/NotObserved",
    );
    let text = answers(site, "no", "unknown");
    assert!(
        line(&text, "Needs you:").contains("VolumeUnavailable") && text.matches("NotObserved").count() == 1,
        "{text}"
    );
}

#[test]
fn a_healthy_site_needs_nothing_but_a_proof() {
    let text = answers(healthy(), "yes", "yes");
    assert_eq!(
        ["Running:", "Needs you:", "Next:"].map(|it| line(&text, it)),
        ["nothing", "nothing", "Nothing."]
    );
    let new = with(healthy(), "FullyReplicated/NotVerified DisruptionAllowed/CatchingUp");
    let text = answers(new, "yes", "not checked");
    assert!(
        line(&text, "Next:").starts_with("Verify the data with `kubectl") && text.contains("CatchingUp"),
        "{text}"
    );
}

#[test]
fn a_status_that_may_be_outdated_answers_nothing_and_permits_nothing() {
    let spoilers: [fn(SiteView) -> SiteView; 9] = [
        |it| noticed(it, Reason::OperatorNotRunning),
        |it| noticed(it, Reason::OperatorStarting),
        |it| noticed(it, Reason::StatusOutdated),
        |it| noticed(it, Reason::NotChecked),
        |it| set(it, "metadata.generation", json!(2)),
        |it| set(it, "metadata.deletionTimestamp", json!(THEN)),
        |it| set(it, "status", Value::Null),
        |it| set(it, "status", json!({"observedGeneration": -1})),
        |it| with(it, "AnotherController/StatusContested"),
    ];
    let permitted = text(held());
    assert!(permitted.contains("SafeToService") && permitted.contains("holdfast release"), "{permitted}");
    for site in spoilers.into_iter().flat_map(|spoil| vec![spoil(healthy()), spoil(held())]) {
        let text = answers(site, "unknown", "unknown");
        for words in ["nothing\n", "Nothing.", " up ", "100%", "SafeToService", "holdfast release"] {
            assert!(!text.contains(words), "{words} in\n{text}");
        }
    }
}

#[test]
fn a_released_hold_is_not_shown_as_safe() {
    let text = text(set(held(), "metadata.annotations", json!({})));
    assert!(!text.contains("SafeToService") && line(&text, "Next:").starts_with("Do not touch"), "{text}");
}

#[test]
fn what_is_not_observed_is_unknown() {
    answers(without(healthy(), "QuorumAtRisk"), "unknown", "yes");
    answers(without(healthy(), "FullyReplicated"), "yes", "unknown");
    answers(with(healthy(), "QuorumAtRisk/NotObserved"), "unknown", "yes");
    answers(with(healthy(), "FullyReplicated/NotObserved"), "unknown", "unknown");
    answers(with(healthy(), "NodeLocalPoolsReady/NotObserved"), "unknown", "yes");
    answers(set(healthy(), "spec.maintenance", json!({"suspended": true})), "unknown", "yes");
    answers(
        noticed(with(healthy(), "FullyReplicated/NotVerified"), Reason::NodeDown),
        "unknown",
        "not checked",
    );
    let text =
        answers(set(healthy(), "status.redundancy.nodes.2.observed", json!(false)), "unknown", "unknown");
    assert!(line(&text, "fast/kn-3").starts_with("unknown"), "{text}");
    // A spec that the operator refuses updates only some conditions.
    let refused =
        with(set(healthy(), "metadata.generation", json!(2)), "NodeLocalPoolsReady/ConfigurationInvalid");
    assert!(line(&answers(refused, "unknown", "unknown"), "Next:").starts_with("Fix"));
}

#[test]
fn a_quorum_alone_does_not_serve_clients() {
    for (phase, served) in
        [("Proving", "yes"), ("Syncing", "no"), ("Opening", "unknown"), ("RollingBack", "unknown")]
    {
        let change = json!({"from": 1, "to": 3, "phase": phase, "phaseStartedAt": THEN, "progressAt": THEN});
        answers(set(healthy(), "status.factorChange", change), served, "yes");
    }
    for (phase, served) in [("Restarting", "no"), ("Connecting", "unknown"), ("Completed", "yes")] {
        let change = json!({"token": "t", "replaces": "r", "phase": phase, "since": THEN});
        answers(set(healthy(), "status.rpcSecretChange", change), served, "yes");
    }
    answers(set(healthy(), "status.readyReplicas", json!(0)), "no", "yes");
    answers(with(healthy(), "NodeLocalPoolsReady/MemberFails"), "partly", "yes");
}

#[test]
fn a_handle_and_gateways_answer_for_what_they_see() {
    let gateway = |site, state: &str| {
        let site = set(
            site,
            "status.gateways",
            json!({"nodes": [{"name": "gw-0", "pod": "gw-0", "state": state, "since": THEN}]}),
        );
        with(site, if state == "Serving" { "GatewaysReady/Serving" } else { "GatewaysReady/Progressing" })
    };
    let text = answers(gateway(healthy(), "Syncing"), "partly", "yes");
    assert!(line(&text, "gw-0").starts_with("Syncing"), "{text}");
    let handle = set(set(of_size(0), "spec", json!({"connectTo": {}})), "status", json!({}));
    let handle = with(handle, "ManagementHandleReady/ReconcileSuccess");
    answers(with(handle.clone(), "ManagementHandleReady/AdminUnreachable"), "unknown", "unknown");
    // Edge gateways do not report the quorum of their storage.
    let edge = without(handle.clone(), "ManagementHandleReady");
    assert!(
        answers(gateway(edge.clone(), "Serving"), "unknown", "unknown").contains("1 of 1 gateways serve")
    );
    answers(gateway(edge, "Starting"), "no", "unknown");
    assert_eq!(line(&answers(handle, "yes", "unknown"), "Next:"), "Nothing.");
}

#[test]
fn a_proof_says_what_it_does_not_cover() {
    let single = set(of_size(1), "spec.replication.factor", json!(1));
    assert!(answers(single, "yes", "yes").contains("only one copy"));
    let local = with(healthy(), "FullyReplicated/VerifiedLocal");
    answers(local.clone(), "yes", "partly");
    answers(with(local, "FederationVerified/AllSitesVerified"), "yes", "yes");
}

#[test]
fn every_reason_that_needs_an_administrator_is_shown() {
    for entry in TABLE.iter().filter(|it| it.urgency == Urgency::Act && it.reason != "NotVerified") {
        let both = format!("{}/{}", entry.condition.as_str(), entry.reason);
        let text = text(with(healthy(), &both));
        assert!(line(&text, "Needs you:").contains(&both) && line(&text, "Next:") != "Nothing.", "{text}");
    }
    assert!(text(with(healthy(), "NodeLocalPoolsReady/OfALaterRelease")).contains("OfALaterRelease"));
}

#[test]
fn a_remark_about_converged_members_is_a_warning() {
    let details = json!({"warnings": ["a claim stays smaller", "a Service is foreign"]});
    let text = text(set(healthy(), "status.details", details));
    assert_eq!(line(&text, "Warning:"), "a claim stays smaller; a Service is foreign");
}

#[test]
fn a_lost_quorum_comes_before_a_question_and_that_before_other_faults() {
    let asking = with(replacing(), "MonitoringReady/ServiceMonitorFailed DiskReplaced/ConfirmNodeIsOff");
    assert!(line(&text(asking.clone()), "Next:").contains("powered off"));
    let text = answers(with(asking, "QuorumAtRisk/PartitionsBelowQuorum"), "no", "no");
    assert!(line(&text, "Next:").starts_with("Bring the storage nodes back"), "{text}");
}

#[test]
fn thirty_members_hide_no_kind_of_fault() {
    let corrupt = json!({"nodeId": id(9), "observed": true, "corruptBlocks": 2, "lastCorruptionAt": THEN});
    let mut site = set(of_size(30), "status.memberHealth.8", corrupt);
    for (index, node) in site.nodes.iter_mut().enumerate() {
        let status = node.status.as_mut().unwrap();
        let available = if index == 20 { "1G" } else { "15G" };
        status.data_partition =
            serde_json::from_value(json!({"total": "100G", "available": available})).unwrap();
        status.connected = index != 7;
    }
    let buckets =
        Buckets::new(vec![Bucket::new("objects/photos".to_owned(), None, Some("not ready"))], 9, None);
    let text = show(&[site], &[buckets], Style::PLAIN, now());
    assert!(text.lines().count() <= 20, "{text}");
    for words in
        ["2 corrupt blocks", "fast/kn-21 is 99% full", "29 more", "objects/photos", "and 24 more: 24 up"]
    {
        assert!(text.contains(words), "{words} in\n{text}");
    }
    assert!(line(&text, "fast/kn-8").starts_with("down") && line(&text, "Next:") != "Nothing.", "{text}");
}

#[test]
fn several_sites_get_a_line_each_and_the_worst_is_named() {
    let asking = set(with(replacing(), "DiskReplaced/NeedsWork"), "metadata.name", json!("site-b"));
    let sites = vec![healthy(), noticed(healthy(), Reason::NotChecked), asking];
    let expected = "\
NAMESPACE  NAME    SERVED   VERIFIED  COPY  RUNNING       NEEDS YOU  WARNINGS
objects    site-a  yes      yes       none  -             -          -
objects    site-a  unknown  unknown   none  unknown       unknown    NotChecked
objects    site-b  yes      no        none  replace-disk  NeedsWork  -

Next: kubectl holdfast status -n objects site-b
";
    assert_eq!(show(&sites, &[], Style::PLAIN, now()), expected);
}

#[test]
fn the_off_site_copy_is_answered_and_its_failure_needs_an_administrator() {
    assert!(line(&text(healthy()), "Off-site copy:").starts_with("none"));
    let copied = |condition: &str| {
        let site = set(healthy(), "spec.offSiteCopy", json!({"secretName": "destination"}));
        text(with(set(site, "status.offSiteCopy", json!({"copiedAt": THEN})), condition))
    };
    let (current, failed) = (copied("CopiedOffSite/Current"), copied("CopiedOffSite/Failed"));
    assert_eq!(line(&current, "Off-site copy:"), "yes: copied 5m ago, not rehearsed yet");
    assert_eq!(line(&current, "Needs you:"), "nothing");
    assert_eq!(line(&failed, "Off-site copy:"), "no: copied 5m ago, not rehearsed yet");
    assert!(line(&failed, "Needs you:").starts_with("CopiedOffSite=False Failed"), "{failed}");
}

#[test]
fn a_message_cannot_control_the_terminal_or_add_a_line() {
    let site = with(healthy(), "MonitoringReady/ServiceMonitorFailed");
    let site = set(site, "status.conditions.4.message", json!("a\x1b[2J\nNext: b"));
    let text = text(set(site, "status.phase", json!("\x1b[2J")));
    assert!(!text.contains('\x1b') && text.matches("\nNext:").count() == 1, "{text:?}");
}

#[test]
fn a_missing_copy_is_told_from_one_that_was_not_checked() {
    let unproven = || with(healthy(), "FullyReplicated/NotVerified");
    assert!(answers(unproven(), "yes", "not checked").contains("nothing is known to be missing"));
    assert!(
        answers(set(unproven(), "status.blockErrors", json!(1)), "yes", "no").contains("a copy is missing")
    );
    let returned = set(
        with(unproven(), "DisruptionAllowed/CatchingUp"),
        "status.redundancy.verification.phase",
        json!("Idle"),
    );
    answers(returned.clone(), "yes", "no");
    answers(
        set(returned, "status.redundancy.verification.endedByRestart", json!(true)),
        "yes",
        "not checked",
    );
}

#[test]
fn a_failed_disk_comes_first_and_ends_the_proof() {
    let disk =
        json!({"member": "fast/kn-2", "node": "kn-2", "podUid": "u", "volume": "data", "fault": "Errors"});
    let site = with(healthy(), "NodeLocalPoolsReady/MemberFails DisksHealthy/DiskFailed");
    let details = json!({"failedDisks": [disk], "failingMembers": ["fast/kn-2"]});
    let text = answers(set(site, "status.details", details), "yes", "no");
    assert!(line(&text, "Needs you:").contains("DiskFailed") && !text.contains("MemberFails"), "{text}");
    assert!(line(&text, "fast/kn-2").starts_with("disk failed"), "{text}");
}

#[test]
fn a_site_with_full_disks_serves_only_reads() {
    let full = with(healthy(), "QuorumAtRisk/DisksRefuseWrites");
    assert!(line(&answers(full.clone(), "reads only", "yes"), "Next:").contains("rebuild --data-size"));
    let record = json!({"engine": "lmdb", "generation": 1, "copies": true, "progressAt": THEN});
    let copying = answers(set(full, "status.memberRebuild", record), "reads only", "yes");
    assert_eq!(line(&copying, "Needs you:"), "nothing");
}

#[test]
fn a_site_that_is_moving_in_needs_nothing() {
    let site = with(
        set(healthy(), "status.readyReplicas", json!(0)),
        "NodeLocalPoolsReady/MovingIn FullyReplicated/NotObserved",
    );
    let details = json!({"inOldPods": ["fast/kn-1", "fast/kn-2", "fast/kn-3"]});
    let text = answers(set(site, "status.details", details), "unknown", "not checked");
    assert_eq!(
        ["Running:", "Needs you:"].map(|it| line(&text, it)),
        ["moving in: 0 of 3 members", "nothing"],
        "{text}"
    );
}
