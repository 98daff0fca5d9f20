//! `lint` and the API server agree on which nulls a server-side apply refuses.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_crds::lint::{Offline, lint};
use holdfast_crds::resources::crd;
use holdfast_tests::bed::Bed;
use holdfast_tests::suite::TestResult;
use http::Method;
use serde_json::{Value, json};

use super::support::request;

/// Places that are tried for each kind of place in a schema.
const EXAMPLES: usize = 2;

/// For each kind of place below `schema`, values with one null at such a place.
fn examples(place: &str, schema: &Value) -> BTreeMap<String, Vec<Value>> {
    let kind = format!("{place} {} {}", schema["type"], schema.get("default").is_some());
    let mut all = BTreeMap::from([(kind, vec![Value::Null])]);
    let mut add = |place: &str, inner: &Value, wrap: &dyn Fn(Value) -> Value| {
        for (kind, values) in examples(place, inner) {
            let known: &mut Vec<Value> = all.entry(kind).or_default();
            known.extend(values.into_iter().map(wrap));
            known.truncate(EXAMPLES);
        }
    };
    for (name, inner) in schema["properties"].as_object().into_iter().flatten() {
        add("field", inner, &|value| json!({name: value}));
    }
    if schema["x-kubernetes-preserve-unknown-fields"] == true {
        add("unknown field", &json!({}), &|value| json!({"ofAnotherOperator": value}));
    }
    if schema["additionalProperties"].is_object() {
        add("map entry", &schema["additionalProperties"], &|value| json!({"key": value}));
    }
    if schema["items"].is_object() {
        let keys = schema["x-kubernetes-list-map-keys"].as_array().cloned().unwrap_or_default();
        let place = format!("element of {}", schema["x-kubernetes-list-type"]);
        add(&place, &schema["items"], &|mut value| {
            if let Some(element) = value.as_object_mut() {
                for key in &keys {
                    element.entry(key.as_str().unwrap()).or_insert(json!("key"));
                }
            }
            json!([value])
        });
    }
    all
}

pub(crate) async fn lint_names_exactly_the_nulls_that_a_server_side_apply_refuses(
    bed: Arc<Bed>,
) -> TestResult {
    let (mut refused, mut accepted) = (0, 0);
    for crd in [crd::garage_cluster(None)?, crd::garage_node()?] {
        let names = &crd.spec.names;
        for version in crd.spec.versions.iter().filter(|version| version.served) {
            let schema = serde_json::to_value(&version.schema)?;
            let specs = examples("spec", &schema["openAPIV3Schema"]["properties"]["spec"]);
            let mut parts: Vec<Value> =
                specs.into_values().flatten().map(|spec| json!({"spec": spec})).collect();
            parts.extend([
                json!({"status": null}),
                json!({"status": {"phase": null}}),
                json!({"metadata": {"labels": null, "annotations": {"a": null}, "creationTimestamp": null}}),
                json!({"metadata": {"labels": {"a": null}, "annotations": null, "finalizers": null}}),
                json!({"metadata": {"finalizers": [null]}}),
                json!({"metadata": {"ownerReferences": [null]}}),
            ]);
            let api_version = format!("{}/{}", crd.spec.group, version.name);
            let path = format!(
                "/apis/{api_version}/namespaces/default/{}/nulls?fieldManager=t&dryRun=All",
                names.plural
            );
            for mut object in parts {
                object["apiVersion"] = json!(api_version);
                object["kind"] = json!(names.kind);
                object["metadata"]["name"] = json!("nulls");
                let applied =
                    request(&bed.client, Method::PATCH, &path, "application/apply-patch+yaml", Some(&object));
                // These objects lack required fields too. Only a refusal of the null counts.
                let output = applied.await.err().map_or_default(|error| error.to_string());
                let rejects_null = ["must be of type", "null element", "explicit null"]
                    .iter()
                    .any(|words| output.contains(words));
                let report = lint("nulls.json", &object.to_string(), &Offline);
                let findings = report.findings.iter().filter(|finding| finding.rule == "null").count();
                assert_eq!(findings, usize::from(rejects_null), "{object}\n{output}\n{}", report.to_text());
                *(if rejects_null { &mut refused } else { &mut accepted }) += 1;
            }
        }
    }
    assert!(refused > 50 && accepted > 20, "{refused} refused, {accepted} accepted");
    Ok(())
}
