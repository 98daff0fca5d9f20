#![allow(clippy::unwrap_used)]
use super::*;
use crate::report::tests::{cluster, member};

fn site(request: Option<&str>, phase: Option<&str>, running: u8) -> SiteView {
    let at = "2030-01-01T00:00:00Z";
    let change = phase
        .map(|phase| json!({"from": 2, "to": 3, "phase": phase, "phaseStartedAt": at, "progressAt": at}));
    let status = json!({
        "factorChange": change,
        "runningConfig": {"databaseEngine": "lmdb", "replicationFactor": running, "consistencyModes": []},
    });
    let annotations = request.map_or_else(|| json!({}), |request| json!({RAISE_FACTOR: request}));
    SiteView::new(cluster(&annotations, &status), (1..=3).map(member).collect())
}

#[test]
fn a_rollback_sets_the_old_factor_and_is_refused_once_the_layout_may_be_applied() {
    for phase in [None, Some("Proving"), Some("Restarting")] {
        let edit = roll_back(&site(Some("2-to-3"), phase, 2)).unwrap();
        assert_eq!((edit.request, edit.factor), (None, 2));
    }
    for phase in ["Applying", "Verifying", "Completed"] {
        assert_eq!(roll_back(&site(Some("2-to-3"), Some(phase), 3)).unwrap_err().code, code::ACT, "{phase}");
    }
    assert_eq!(roll_back(&site(None, None, 2)).unwrap_err().code, code::NOTHING);
}

#[test]
fn the_end_of_an_earlier_change_does_not_answer_a_new_request() {
    let is_reached = |request, phase| matches!(verdict(&site(request, Some(phase), 3)), Verdict::Reached(_));
    assert!(is_reached(Some("2-to-3"), "Completed") && is_reached(None, "RolledBack"));
    assert!(is_reached(Some("1-to-2"), "RolledBack"), "a revert in Git restores the request before it");
    assert!(
        !is_reached(Some("3-to-4"), "Completed")
            && !is_reached(Some("2-to-3"), "RolledBack")
            && !is_reached(None, "Syncing")
    );
    assert!(matches!(verdict(&site(None, None, 3)), Verdict::Nothing(_)));
}

#[test]
fn a_spec_that_a_tool_applies_is_not_patched() {
    let applied_by = |manager: &str, operation: &str| {
        let mut cluster = site(None, None, 2).cluster;
        let entries = json!([{"manager": manager, "operation": operation, "fieldsV1": {"f:spec": {}}}]);
        cluster.metadata.managed_fields = serde_json::from_value(entries).unwrap();
        writers::manages_spec(&cluster).is_some()
    };
    assert!(
        applied_by("kustomize-controller", "Apply")
            && applied_by("argocd-controller", "Update")
            && applied_by("helm", "Update")
    );
    assert!(
        !applied_by("kubectl-client-side-apply", "Update")
            && !applied_by("kubectl", "Apply")
            && !applied_by("holdfast", "Update")
    );
}
