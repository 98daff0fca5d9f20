#![allow(clippy::unwrap_used)]

use holdfast_crds::reports::conditions::ConditionType::FullyReplicated;
use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use serde_json::from_value;

use super::*;
use crate::site::report::status::MembersStatus;
use crate::testing::fixtures::objects::{cluster, id};

const EARLY: &str = "2026-11-30T01:00:00Z";
const LATE: &str = "2026-11-30T02:00:00Z";

fn at(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn redundancy() -> Value {
    json!({"nodes": [{"nodeId": id(1), "observed": true}]})
}

/// What a reconcile decides after it has read this status.
fn decided(status: &Value) -> NextStatus {
    let mut next = NextStatus::of(&cluster(&json!({}), status));
    next.fields.redundancy = from_value(redundancy()).unwrap();
    (next.fields.replicas, next.fields.selector) = (Some(3), Some("a=b".to_owned()));
    next.fields.resync_queue_length = Some(7);
    next.set(FullyReplicated, Condition::unknown(Reason::NotVerified, "why".into()));
    next
}

fn written(status: &Value, next: &NextStatus, now: &str) -> Value {
    let mut status = status.clone();
    if let Some(write) = plan(&status, next, Some(4), at(now)) {
        json_patch::merge(&mut status, &Value::Object(write.patch));
    }
    status
}

fn reconciled(status: &Value) -> Value {
    written(status, &decided(status), EARLY)
}

#[test]
fn a_saved_group_member_replaces_the_entry_that_stood_in_for_it() {
    let entry = |name: &str| json!({"slot": "a", "garageNode": name});
    let saved = json!({"slot": "a", "garageNode": "a", "existingClaims": {"data": "kept"}});
    let fields = from_value(json!({"groupMembers": [entry("a"), entry("a-cycle")]})).unwrap();
    let plan = SitePlan {
        status: Some(MembersStatus { fields, conditions: Vec::new() }),
        recovered: from_value(json!({"groupMembers": [saved]})).unwrap(),
        ..SitePlan::default()
    };
    let next = NextStatus::of_members(&cluster(&json!({}), &json!({})), &plan);
    assert_eq!(json!(next.fields.group_members), json!([entry("a-cycle"), saved]));
}

#[test]
fn equal_input_makes_no_second_write() {
    let status = reconciled(&json!({}));
    assert_eq!(plan(&status, &decided(&status), Some(4), at(LATE)), None);
}

#[test]
fn a_counter_alone_causes_no_write_and_rides_along_with_one() {
    let status = reconciled(&json!({}));
    let mut moved = decided(&status);
    moved.fields.resync_queue_length = Some(9);
    assert_eq!(plan(&status, &moved, Some(4), at(LATE)), None);
    // An older CRD prunes the details. A counter beside them would make each write cause the next.
    moved.fields.details = Some(from_value(json!({})).unwrap());
    assert_eq!(json!(plan(&status, &moved, Some(4), at(LATE)).unwrap().patch), json!({"details": {}}));
    moved.fields.redundancy = None;
    assert_eq!(written(&status, &moved, LATE)["resyncQueueLength"], 9);
    // A value that becomes unknown is removed immediately.
    let mut unknown = decided(&status);
    unknown.fields.resync_queue_length = None;
    assert!(written(&status, &unknown, LATE).get("resyncQueueLength").is_none());
}

#[test]
fn fields_and_conditions_of_others_stay_as_they_are() {
    let condition = json!({"type": "Theirs", "status": "True", "reason": "R", "message": "", "lastTransitionTime": EARLY, "extra": 1});
    let theirs = json!({"storageDrain": {"x": 1}, "health": {"healthy": true, "extra": 1}, "extra": 1, "conditions": [condition]});
    let status = reconciled(&theirs);
    for field in ["storageDrain", "health", "extra"] {
        assert_eq!(status[field], theirs[field]);
    }
    assert_eq!(status["conditions"][0], theirs["conditions"][0]);
    assert_eq!(status["conditions"][1]["type"], "FullyReplicated");
    assert_eq!(status["conditions"][1]["observedGeneration"], 4);
}

#[test]
fn a_record_of_a_later_release_is_removed_unless_the_whole_cluster_is_unreadable() {
    let status = json!({"memberRemoval": {"acceptsRequests": "later"}});
    assert!(reconciled(&status).get("memberRemoval").is_none());
    assert_eq!(written(&status, &NextStatus::default(), EARLY), status);
}

#[test]
fn the_transition_time_moves_only_with_the_status() {
    let status = reconciled(&json!({}));
    let mut next = decided(&status);
    next.set(FullyReplicated, Condition::unknown(Reason::NotObserved, "other".into()));
    let status = written(&status, &next, LATE);
    assert_eq!(status["conditions"][0]["lastTransitionTime"], EARLY);
    next.set(FullyReplicated, Condition::yes(Reason::Verified, "done".into()));
    assert_eq!(written(&status, &next, LATE)["conditions"][0]["lastTransitionTime"], LATE);
}

#[test]
fn what_must_go_inside_a_field_goes() {
    let status = reconciled(&json!({"redundancy": {"nodes": [], "extra": {"a": 1}}}));
    assert_eq!(status["redundancy"], redundancy());
}

#[test]
fn a_status_without_pools_still_has_what_the_other_crd_requires() {
    let mut next = NextStatus::default();
    next.set(FullyReplicated, Condition::unknown(Reason::NotVerified, "why".into()));
    let status = written(&json!({}), &next, EARLY);
    assert_eq!((&status["replicas"], &status["selector"]), (&json!(0), &json!("")));
}

#[test]
fn a_field_that_an_older_crd_cuts_is_named() {
    let write = plan(&json!({}), &decided(&json!({})), None, at(EARLY)).unwrap();
    assert_eq!(write.pruned(&json!({"status": {"replicas": 3}})), ["redundancy"]);
    assert_eq!(
        write.pruned(&json!({"status": {"redundancy": {"nodes": [{"observed": true}]}}})),
        ["redundancy.nodes[0].nodeId"]
    );
    assert!(write.pruned(&json!({"status": {"redundancy": redundancy()}})).is_empty());
    let all = StatusWrite {
        patch: RECORDS.iter().map(|field| ((*field).to_owned(), json!({"since": EARLY}))).collect(),
    };
    assert_eq!(all.pruned(&json!({"status": {}})), RECORDS);
}

#[test]
fn on_a_conflict_newer_evidence_wins_and_other_changes_are_merged() {
    let started = json!({"redundancy": {"verification": {"phase": "Idle"}}});
    let newer = json!({"redundancy": {"verification": {"phase": "Pending"}}});
    let next = decided(&started);
    assert_eq!(after_conflict(&started, &newer, &next, None, at(EARLY)), AfterConflict::FreshWins);
    let mut beside = started.clone();
    beside["phase"] = "Running".into();
    assert!(matches!(after_conflict(&started, &beside, &next, None, at(EARLY)), AfterConflict::Retry(_)));
    let done = reconciled(&started);
    assert_eq!(after_conflict(&done, &done, &decided(&done), Some(4), at(EARLY)), AfterConflict::Nothing);
}

#[test]
fn another_writer_is_noticed_only_in_what_is_ours() {
    let ours = json!({"redundancy": {"verification": {"phase": "Idle"}}, "phase": "Running"});
    let mut now = ours.clone();
    now["phase"] = "Degraded".into();
    assert!(!was_changed_by_another(Some(&ours), &now));
    now["redundancy"]["verification"]["phase"] = "Pending".into();
    assert!(was_changed_by_another(Some(&ours), &now));
    assert!(!was_changed_by_another(None, &now));
}
