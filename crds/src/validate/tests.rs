//! Tests for what the cases in `tests/fixtures/admission` cannot show: parsing, stored requests and unknown status values.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use rstest::rstest;
use serde_json::{Value, json};

use super::*;

const HOLD: &str = "garage.rajsingh.info/node-local-out-of-service";
const REPLACE: &str = "garage.rajsingh.info/node-local-replace-identity";

fn cluster(annotations: &Value, status: &Value) -> String {
    json!({
        "apiVersion": "garage.rajsingh.info/v1beta2",
        "kind": "GarageCluster",
        "metadata": {"name": "site-a", "namespace": "objects", "annotations": annotations},
        "spec": {"storage": {"nodeLocalPools": [{"name": "fast"}], "podDisruptionBudget": {}}},
        "status": status,
    })
    .to_string()
}

fn members() -> Lookup {
    let member = |i: u8| StoredMember {
        pool: "fast".into(),
        kubernetes_node: format!("kn-{i}"),
        node_id: Some(format!("{i}{i}").repeat(32)),
        ..StoredMember::default()
    };
    Lookup { members: Fact::Known((1..=3).map(member).collect()), ..Lookup::default() }
}

fn validate_update(old: &str, new: &str, lookup: &Lookup) -> Verdict {
    let request = Request::from_json(
        Kind::GarageCluster,
        Operation::Update,
        Version::V1beta2,
        "",
        Some(old),
        Some(new),
    )
    .unwrap();
    validate(&request, lookup)
}

#[test]
fn stored_requests_are_validated_as_if_they_were_set_now() {
    let text = cluster(&json!({HOLD: "fast/kn-9"}), &Value::Null);
    let view = ClusterView::from_json("object", &text).unwrap();
    let request = stored_requests(&view);
    assert_eq!(needs(&request).members, Some(("objects", "site-a")));
    assert_eq!(validate(&request, &members()).rule(), Some(Rule::V4));

    let text = cluster(&json!({HOLD: "fast/kn-2"}), &Value::Null);
    let view = ClusterView::from_json("object", &text).unwrap();
    assert!(validate(&stored_requests(&view), &members()).allowed());
    assert!(
        validate(&stored_requests(&ClusterView::default()), &Lookup::default()).allowed(),
        "nothing stands"
    );

    let text = cluster(&json!({HOLD: "fast/kn-2", REPLACE: "fast/kn-2/x"}), &Value::Null);
    let view = ClusterView::from_json("object", &text).unwrap();
    assert_eq!(validate(&stored_requests(&view), &members()).rule(), Some(Rule::V1));
}

#[test]
fn a_request_that_changes_no_request_needs_no_fact() {
    let held = cluster(&json!({HOLD: "fast/kn-2"}), &Value::Null);
    let free = cluster(&json!({"other": "x"}), &Value::Null);
    for (old, new) in [(&held, &held), (&held, &free), (&free, &free)] {
        let request = Request::from_json(
            Kind::GarageCluster,
            Operation::Update,
            Version::V1beta2,
            "",
            Some(old),
            Some(new),
        )
        .unwrap();
        assert_eq!(needs(&request), Needs::default());
        assert!(validate(&request, &Lookup::default()).allowed());
    }
}

#[rstest]
#[case::phase("OutOfService", "Frozen")]
#[case::operation("Polish", "Waiting")]
#[case::nothing("", "")]
fn words_of_a_status_that_are_not_known_count_as_unfinished(#[case] operation: &str, #[case] phase: &str) {
    let maintenance = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": operation, "phase": phase}});
    let old = cluster(&json!({}), &maintenance);
    let new = cluster(&json!({HOLD: "fast/kn-2"}), &maintenance);
    assert_eq!(validate_update(&old, &new, &members()).rule(), Some(Rule::V6));
}

#[test]
fn an_unknown_phase_of_a_replacement_counts_as_mid_way() {
    let maintenance = json!({"nodeLocalService": {"pool": "fast", "kubernetesNode": "kn-1", "operation": "ReplaceIdentity", "phase": "Polishing"}});
    let request = json!({REPLACE: format!("fast/kn-1/{}", "11".repeat(32))});
    let verdict =
        validate_update(&cluster(&request, &maintenance), &cluster(&json!({}), &maintenance), &members());
    assert_eq!(verdict.rule(), Some(Rule::V7));
}

#[rstest]
#[case::not_json("{\"secret", true)]
#[case::spec_of_another_shape(r#"{"apiVersion":"garage.rajsingh.info/v1beta2","spec":"secret"}"#, false)]
#[case::annotation_of_another_shape(
    r#"{"apiVersion":"garage.rajsingh.info/v1beta2","metadata":{"annotations":{"secret":["secret"]}}}"#,
    false
)]
fn an_unreadable_object_is_described_without_its_content(#[case] text: &str, #[case] syntax: bool) {
    let error = ClusterView::from_json("object", text).unwrap_err();
    assert!(matches!(error, Unreadable::Json { syntax: s, .. } if s == syntax), "{error:?}");
    assert!(!error.to_string().contains("secret"), "{error}");
    assert!(NodeView::from_json("object", text).is_err());
}

#[test]
fn nulls_are_read_as_absent() {
    let text = r#"{"apiVersion":"garage.rajsingh.info/v1beta2","metadata":{"annotations":null,"deletionTimestamp":null},
        "spec":{"storage":null,"gateway":null,"connectTo":null,"remoteClusters":null,"replication":null,"workers":null},
        "status":{"nodeLocalService":null,"redundancy":null}}"#;
    let view = ClusterView::from_json("object", text).unwrap();
    assert!(!view.storage && !view.connect_to && !view.remote_clusters && !view.deleting);
    assert_eq!((view.factor, &*view.consistency_mode), (3, "consistent"));
    assert!(view.service.is_none());
    let text = r#"{"apiVersion":"garage.rajsingh.info/v1beta1","metadata":null,"spec":null,"status":null}"#;
    assert!(NodeView::from_json("object", text).unwrap().pin.is_none());
    let view = ClusterView::from_json("object", text).unwrap();
    assert!(view.storage, "an empty v1beta1 spec is a storage tier");
}

#[test]
fn an_escaped_annotation_name_is_still_that_annotation() {
    let text =
        cluster(&json!({HOLD: "fast/kn-9"}), &Value::Null).replace("node-local-out", r"node\u002dlocal-out");
    let old = cluster(&json!({}), &Value::Null);
    assert_eq!(validate_update(&old, &text, &members()).rule(), Some(Rule::V4));
}

#[test]
fn the_longest_values_make_no_message_longer_than_allowed() {
    let node = format!("{}.{}.{}", "n".repeat(63), "n".repeat(63), "n".repeat(63));
    let pool = "p".repeat(63);
    let maintenance = json!({"nodeLocalService": {"pool": "q".repeat(400), "kubernetesNode": node, "operation": "ReplaceIdentity", "phase": "é".repeat(500)}});
    let old = cluster(&json!({REPLACE: "x".repeat(4000)}), &maintenance);
    for (new, status) in [
        (json!({HOLD: format!("{pool}/{node}")}), &Value::Null),
        (json!({REPLACE: format!("{pool}/{node}/{}", "0f".repeat(32))}), &maintenance),
        (json!({HOLD: "x".repeat(4000)}), &Value::Null),
        (json!({HOLD: format!("{pool}/{}", "N".repeat(4000))}), &Value::Null),
    ] {
        let verdict = validate_update(&old, &cluster(&new, status), &members());
        let message = verdict.message();
        assert!(!message.is_empty() && message.chars().count() <= MAX_MESSAGE, "{message}");
    }
}

#[test]
fn typed_services_read_as_their_json_does() {
    use crate::reports::status::{NodeLocalService, ServiceOperation, ServicePhase};
    for phase in ["Waiting", "Applying", "Settling", "RepairingPins", "Completed"] {
        let text = json!({"pool": "fast", "kubernetesNode": "kn-1", "operation": "ReplaceIdentity", "phase": phase,
            "replacement": {"oldNodeId": "0f".repeat(32), "newNodeId": "c3".repeat(32)}});
        let typed: NodeLocalService = serde_json::from_value(text.clone()).unwrap();
        assert_eq!(typed.operation, ServiceOperation::ReplaceIdentity);
        assert_eq!(typed.phase == ServicePhase::Completed, phase == "Completed");
        let object = cluster(&json!({}), &json!({"nodeLocalService": text}));
        let view = ClusterView::from_json("object", &object).unwrap();
        assert_eq!(view.service, Some(Service::from(&typed)));
    }
}

/// A cluster that `applied_by` applies from Git, with a hold that `set_by` owns.
fn applied(applied_by: &str, set_by: &[&str], label: Option<&str>) -> String {
    let mut object: Value =
        serde_json::from_str(&cluster(&json!({HOLD: "fast/kn-2"}), &Value::Null)).unwrap();
    let entry = |manager: &str, operation: &str, fields: Value| {
        json!({"manager": manager, "operation": operation, "apiVersion": "garage.rajsingh.info/v1beta2",
               "time": "2026-11-30T00:00:00Z", "fieldsType": "FieldsV1", "fieldsV1": fields})
    };
    let key = format!("f:{HOLD}");
    let mut entries = vec![entry(applied_by, "Apply", json!({"f:spec": {"f:storage": {}}}))];
    entries.extend(set_by.iter().map(|manager| {
        entry(manager, "Update", json!({"f:metadata": {"f:annotations": {".": {}, (key.clone()): {}}}}))
    }));
    object["metadata"]["managedFields"] = Value::Array(entries);
    object["metadata"]["labels"] = json!({"kustomize.toolkit.fluxcd.io/name": "storage"});
    if let Some(value) = label {
        object["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/ssa"] = value.into();
    }
    object.to_string()
}

#[rstest]
#[case::plain_kubectl("kustomize-controller", &["kubectl-annotate"], None, Some("at its next reconciliation"))]
#[case::an_editor("kustomize-controller", &["kubectl-edit"], None, Some("at its next reconciliation"))]
#[case::a_chart("helm-controller", &["kubectl-annotate"], None, Some("--override-manager"))]
#[case::our_plugin("kustomize-controller", &["holdfast"], None, None)]
#[case::kept_by_another_owner("kustomize-controller", &["kubectl-annotate", "garage-holdfast"], None, None)]
#[case::configured_to_merge("kustomize-controller", &["kubectl-annotate"], Some("Merge"), None)]
#[case::no_flux("argocd-controller", &["kubectl-annotate"], None, None)]
#[case::nobody("kustomize-controller", &[], None, None)]
fn a_hold_that_flux_takes_back_deserves_a_warning(
    #[case] applied_by: &str,
    #[case] set_by: &[&str],
    #[case] label: Option<&str>,
    #[case] expected_warning: Option<&str>,
) {
    let verdict =
        validate_update(&cluster(&json!({}), &Value::Null), &applied(applied_by, set_by, label), &members());
    assert!(verdict.allowed(), "{verdict:?}");
    let warning = verdict.warnings.iter().find(|warning| warning.contains("Flux"));
    assert_eq!(warning.is_some(), expected_warning.is_some(), "{verdict:?}");
    for part in
        expected_warning.into_iter().chain(expected_warning.map(|_| "if Flux removes it first, set it again"))
    {
        assert!(warning.unwrap().contains(part), "{warning:?}");
    }
}

#[test]
fn the_reconciler_takes_a_spent_request_for_none() {
    let status = json!({"spentRequests": {"outOfService": "fast/kn-9", "replaceIdentity": "fast/kn-9/x"}});
    let text = cluster(&json!({HOLD: "fast/kn-9", REPLACE: "fast/kn-9/x"}), &status);
    let view = ClusterView::from_json("object", &text).unwrap();
    assert_eq!(needs(&stored_requests(&view)), Needs::default());
    assert!(validate(&stored_requests(&view), &Lookup::default()).allowed());
}

#[test]
fn what_is_read_of_an_object_is_not_copied_unless_it_has_an_escape() {
    let plain = cluster(&json!({}), &json!({}));
    let view = ClusterView::from_json("object", &plain).unwrap();
    assert!(matches!((view.namespace, view.name), (Cow::Borrowed("objects"), Cow::Borrowed("site-a"))));
    let escaped = plain.replace("site-a", r"site\u002da");
    assert_eq!(ClusterView::from_json("object", &escaped).unwrap().name, "site-a");
}
