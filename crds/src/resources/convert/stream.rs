//! Conversion of whole files, for `garage-holdfast convert`.

use serde_json::Value;

use super::rewrite::rewrite;
use super::{CARRIED_ANNOTATION, ConvertError, Version, convert_value};
use crate::names::{GROUP, meant_kind};
use crate::text::manifest::{Format, Position, documents};
use crate::text::units::count;

/// A stream that was not converted; nothing of it is written then.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{at}: {message}")]
pub struct StreamError {
    /// Where the document begins, or where it is broken.
    pub at: Position,
    /// What is wrong.
    pub message: String,
}

/// A converted stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Converted {
    /// The format of the input and of the text.
    pub format: Format,
    /// Its text.
    pub text: String,
    /// What the version has no place for, and values that other tools than kubectl read differently, with their positions.
    pub left_out: Vec<(Position, String)>,
}

/// Converts every GarageCluster in a YAML or JSON stream, those in lists too. The result is in the format of the input
/// and in its order. Documents in which nothing changes keep their text, and in the others each field that stays whole keeps
/// its lines, with the comments at it.
///
/// The result is for applying, where the webhook (V12) refuses what only the API server's own conversion may carry along:
/// a v1beta2 object has nothing in it that only v1beta1 can say.
pub fn convert_stream(text: &str, to: Version) -> Result<Converted, StreamError> {
    let (format, documents) = documents(text);
    let mut out = String::new();
    let mut left_out = Vec::new();
    // The offset up to which the input has been copied or replaced.
    let mut done = 0;
    for document in documents {
        let node = document.content.map_err(|e| StreamError { at: e.at, message: e.message })?;
        let (at, before) = (node.at, node.to_value());
        drop(node);
        let mut lost = Vec::new();
        let after = convert_document(&before, to, &mut lost)
            .map_err(|e| StreamError { at, message: e.to_string() })?
            .filter(|after| *after != before);
        drop(before);
        left_out.extend(lost.into_iter().map(|what| (at, what)));
        let (Some(after), Some(place)) = (after, text.substr_range(document.text)) else { continue };
        left_out.extend(document.ambiguity.map(|it| (it.at, it.message)));
        let (written, lost) = match format {
            Format::Yaml => rewrite(document.text, &after),
            Format::Json => (format!("{after:#}"), 0),
        };
        if lost > 0 {
            let lost = count(lost, "comment");
            left_out.push((at, format!("{lost} left out: {to} expresses the commented fields differently")));
        }
        out.push_str(&text[done..place.start]);
        out.push_str(&if document.text.contains("\r\n") { written.replace('\n', "\r\n") } else { written });
        done = place.end;
    }
    out.push_str(&text[done..]);
    if !out.is_empty() && !out.ends_with('\n') {
        out.push('\n');
    }
    Ok(Converted { format, text: out, left_out })
}

/// `None` if nothing in it is of a kind that has two versions.
fn convert_document(
    value: &Value,
    to: Version,
    left_out: &mut Vec<String>,
) -> Result<Option<Value>, ConvertError> {
    let text = |key: &str| value.get(key).and_then(Value::as_str).unwrap_or_default();
    let ours = text("apiVersion").split('/').next() == Some(GROUP);
    match (text("kind"), value.get("items").and_then(Value::as_array)) {
        ("GarageCluster", _) if ours => {
            let mut converted = convert_value(value, to)?;
            preserve_gateway_replicas(value, &mut converted);
            if to == Version::V1beta2 && text("apiVersion") != to.api_version() {
                leave_out_carried(&mut converted, left_out);
            }
            Ok(Some(converted))
        }
        // The error names it, and the kind that is meant.
        (kind, _) if ours && meant_kind(kind).is_some() => convert_value(value, to).map(Some),
        (kind, Some(items)) if kind.ends_with("List") => {
            let own_list = ours && kind == "GarageClusterList";
            let converted = items.iter().map(|item| convert_document(item, to, left_out));
            let converted = converted.collect::<Result<Vec<_>, _>>()?;
            if !own_list && converted.iter().all(Option::is_none) {
                return Ok(None);
            }
            let converted: Vec<Value> = converted
                .into_iter()
                .zip(items)
                .map(|(new, old)| new.unwrap_or_else(|| old.clone()))
                .collect();
            let mut list = value.clone();
            if let Value::Object(list) = &mut list {
                list.insert("items".into(), converted.into());
                if own_list {
                    list.insert("apiVersion".into(), to.api_version().into());
                }
            }
            Ok(Some(list))
        }
        _ => Ok(None),
    }
}

/// A gateway-only cluster defaults to three replicas in v1beta1 and two in v1beta2. The API server fills in the default before
/// it converts. A manifest that was never applied may omit the number, and conversion must not change it.
fn preserve_gateway_replicas(before: &Value, after: &mut Value) {
    let is_old = |object: &Value| object["spec"]["gateway"] == true;
    let (was, is) = (is_old(before), is_old(after));
    if was == is {
        return;
    }
    let (tier, replicas) = if was { (&mut after["spec"]["gateway"], 3) } else { (&mut after["spec"], 2) };
    if let Some(tier) = tier.as_object_mut() {
        tier.entry("replicas").or_insert(replicas.into());
    }
}

/// Removes the values that the API server's conversion would carry, and reports those that are not empty.
fn leave_out_carried(object: &mut Value, left_out: &mut Vec<String>) {
    let Some(metadata) = object.get_mut("metadata").and_then(Value::as_object_mut) else { return };
    let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut) else { return };
    let Some(carried) = annotations.shift_remove(CARRIED_ANNOTATION) else { return };
    if annotations.is_empty() {
        metadata.shift_remove("annotations");
    }
    let name = metadata.get("name").and_then(Value::as_str).unwrap_or("without a name");
    let carried: Value =
        carried.as_str().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    for (pointer, value) in carried.as_object().into_iter().flatten() {
        let is_blank = match value {
            Value::Null => true,
            Value::Bool(on) => !on && pointer == "/spec/gateway",
            Value::Array(list) => list.is_empty(),
            Value::Object(members) => members.is_empty(),
            _ => false,
        };
        if !is_blank {
            let field =
                pointer.trim_start_matches('/').replace('/', ".").replace("~1", "/").replace("~0", "~");
            left_out.push(format!(
                "GarageCluster {name}: {field} is left out: v1beta2 cannot express it in this object"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use serde_json::json;

    use super::*;
    use crate::lint::{Offline, lint};
    use crate::text::manifest::read;

    const STREAM: &str = "# the namespace\napiVersion: v1\nkind: Namespace # kept\nmetadata: {name: objects}\n---\napiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata:\n  name: site-a\n  annotations:\n    note: 'yes'\nspec:\n  replicas: 3\n  gateway: false\n";

    #[test]
    fn a_yaml_stream_stays_yaml_and_foreign_documents_keep_their_text() {
        let out = convert_stream(STREAM, Version::V1beta2).unwrap();
        assert_eq!(
            out.text,
            "# the namespace\napiVersion: v1\nkind: Namespace # kept\nmetadata: {name: objects}\n---\napiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: site-a\n  annotations:\n    note: 'yes'\nspec:\n  storage:\n    replicas: 3\n"
        );
        assert_eq!(out.left_out, [], "gateway: false says nothing");
        // A second run changes nothing, whoever saved it meanwhile.
        let saved = out.text.replace('\n', "\r\n");
        assert_eq!(convert_stream(&saved, Version::V1beta2).unwrap().text, saved);
        let back = convert_stream(&out.text, Version::V1beta1).unwrap().text;
        let value = |text: &str| read(text).1.pop().unwrap().content.unwrap().to_value();
        let mut stream = value(STREAM);
        stream["spec"].as_object_mut().unwrap().remove("gateway");
        assert_eq!(value(&back), stream);
        assert_eq!(
            convert_stream(&out.text, Version::V1beta2).unwrap(),
            out,
            "what is there already is not touched"
        );
    }

    #[test]
    fn what_is_converted_for_applying_is_accepted_and_what_had_no_place_is_named() {
        let old = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {name: edge, namespace: o}\nspec:\n  connectTo: {clusterRef: {name: main}}\n  gateway: true\n  replicas: 2\n  capacityReservePercent: 5\n  storage: {data: {size: 1Ti}, env: []}\n";
        for text in [STREAM, old] {
            let out = convert_stream(text, Version::V1beta2).unwrap();
            let report = lint("f", &out.text, &Offline);
            assert!(!report.failed(), "{}\n{}", report.to_text(), out.text);
        }
        let out = convert_stream(old, Version::V1beta2).unwrap();
        let named: Vec<&str> = out.left_out.iter().map(|(_, what)| what.as_str()).collect();
        assert_eq!(
            named,
            [
                "GarageCluster edge: spec.capacityReservePercent is left out: v1beta2 cannot express it in this object",
                "GarageCluster edge: spec.storage.data is left out: v1beta2 cannot express it in this object",
            ]
        );
        assert!(!out.text.contains("annotations"), "{}", out.text);
    }

    #[test]
    fn documents_of_others_keep_the_empty_lines_that_end_a_text() {
        let others =
            "kind: ConfigMap\ndata:\n  a: |+\n    x\n\n\n---\nkind: ConfigMap\ndata:\n  b: |+\n    y\n\n";
        let values = |text: &str| -> Vec<Value> {
            read(text).1.into_iter().map(|document| document.content.unwrap().to_value()).collect()
        };
        assert_eq!(values(others)[0]["data"]["a"], "x\n\n\n");
        for text in [others.to_owned(), format!("{STREAM}---\n{others}"), others.trim_end().to_owned()] {
            let out = convert_stream(&text, Version::V1beta1).unwrap().text;
            assert_eq!(values(&out), values(&text), "{out}");
        }
    }

    #[test]
    fn the_text_between_documents_is_kept() {
        let around = |text: &str| format!("# Licence\n--- # first\n{text}---\n# Source: empty.yaml\n");
        let converted = |text: &str| convert_stream(text, Version::V1beta2).unwrap().text;
        assert_eq!(converted(&around(STREAM)), around(&converted(STREAM)));
    }

    #[test]
    fn a_misspelled_kind_is_an_error_that_names_the_one_that_is_meant() {
        let text = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageClustr\nmetadata: {name: a}\n";
        let error = convert_stream(text, Version::V1beta2).unwrap_err().to_string();
        assert_eq!(
            error,
            "1:1: GarageClustr a: kind \"GarageClustr\" is unknown; did you mean GarageCluster?"
        );
        let other = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageBucket\n";
        assert_eq!(convert_stream(other, Version::V1beta2).unwrap().text, other);
    }

    #[test]
    fn a_json_stream_stays_json() {
        let object = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "a"}, "spec": {"gateway": {}}});
        let text = format!("{object}\n{{\"kind\":\"Other\"}}");
        let out = convert_stream(&text, Version::V1beta1).unwrap().text;
        let values: Vec<Value> =
            serde_json::Deserializer::from_str(&out).into_iter().map(Result::unwrap).collect();
        assert_eq!(values[0]["spec"], json!({"gateway": true, "replicas": 2}));
        assert!(out.ends_with("{\"kind\":\"Other\"}\n"));
    }

    /// The default is three in v1beta1 and two in v1beta2.
    #[test]
    fn a_gateway_keeps_its_number_of_replicas() {
        for (from, spec, to, wanted) in [
            ("v1beta1", json!({"gateway": true}), Version::V1beta2, json!({"gateway": {"replicas": 3}})),
            (
                "v1beta1",
                json!({"gateway": true, "replicas": 5}),
                Version::V1beta2,
                json!({"gateway": {"replicas": 5}}),
            ),
            (
                "v1beta2",
                json!({"gateway": {"replicas": 1}}),
                Version::V1beta1,
                json!({"gateway": true, "replicas": 1}),
            ),
            ("v1beta2", json!({"gateway": {}}), Version::V1beta2, json!({"gateway": {}})),
        ] {
            let text =
                json!({"apiVersion": format!("{GROUP}/{from}"), "kind": "GarageCluster", "spec": spec})
                    .to_string();
            let out: Value = serde_json::from_str(&convert_stream(&text, to).unwrap().text).unwrap();
            assert_eq!(out["spec"], wanted, "{text}");
        }
    }

    #[test]
    fn the_items_of_lists_are_converted() {
        let object = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageCluster", "metadata": {}, "spec": {"replicas": 1}});
        for (api, kind, expected) in [
            ("v1", "List", "v1"),
            ("garage.rajsingh.info/v1beta1", "GarageClusterList", "garage.rajsingh.info/v1beta2"),
        ] {
            let list =
                json!({"apiVersion": api, "kind": kind, "items": [object, {"kind": "Secret"}]}).to_string();
            let out: Value =
                serde_json::from_str(&convert_stream(&list, Version::V1beta2).unwrap().text).unwrap();
            assert_eq!(out["apiVersion"], expected);
            assert_eq!(out["items"][0]["spec"], json!({"storage": {"replicas": 1}}));
            assert_eq!(out["items"][1], json!({"kind": "Secret"}));
        }
    }

    #[test]
    fn a_garage_node_has_one_version_and_passes() {
        let text = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageNode\n";
        assert_eq!(convert_stream(text, Version::V1beta2).unwrap().text, text);
    }

    #[test]
    fn an_error_says_where() {
        let error = convert_stream("a: 1\n---\nb: [\n", Version::V1beta2).unwrap_err();
        assert!(error.at.line >= 3, "{error}");
        let bad =
            "---\n---\napiVersion: garage.rajsingh.info/v1alpha1\nkind: GarageCluster\nmetadata: {name: x}\n";
        let error = convert_stream(bad, Version::V1beta2).unwrap_err().to_string();
        assert!(error.starts_with("3:1: GarageCluster x:") && error.contains("v1alpha1"), "{error}");
    }
}
