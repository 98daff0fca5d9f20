//! Whether an object that exists is already what was rendered.

use holdfast_crds::text::units::amount;
use serde_json::{Map, Value};

/// Whether `found` has everything that `wanted` says. The API server adds defaults, so keys that only
/// `found` has do not count; lists are compared element by element, in order and in number. Quantities
/// are compared by amount (the API server rewrites `1000m` to `1`).
pub(crate) fn covers(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(found), Value::Object(wanted)) => {
            wanted.iter().all(|(key, value)| match found.get(key) {
                Some(have) if is_amounts(key) => same_amounts(have, value),
                Some(have) if is_texts(key) => has_texts(have, value),
                Some(have) => covers(have, value),
                None => is_left_out(value),
            })
        }
        (Value::Array(found), Value::Array(wanted)) => {
            found.len() == wanted.len() && found.iter().zip(wanted).all(|(f, w)| covers(f, w))
        }
        (found, wanted) => found == wanted,
    }
}

/// Whether `found` has everything of `wanted` and no other keys (labels, annotations, selectors: the API
/// server adds none).
pub(crate) fn same_map(found: Option<&Value>, wanted: Option<&Value>) -> bool {
    let size = |value: Option<&Value>| value.and_then(Value::as_object).map_or(0, serde_json::Map::len);
    size(found) == size(wanted)
        && match (found, wanted) {
            (Some(found), Some(wanted)) => has_texts(found, wanted),
            _ => true,
        }
}

/// Whether `found` has every entry of `wanted`, a map of user-defined strings in which an empty value is significant.
pub(crate) fn has_texts(found: &Value, wanted: &Value) -> bool {
    wanted.as_object().is_none_or(|wanted| wanted.iter().all(|(key, value)| found.get(key) == Some(value)))
}

/// Adds the wanted entries to the `labels` or `annotations` of an object.
pub(crate) fn merge(found: &mut Value, map: &str, wanted: &Value) {
    let Some(wanted) = wanted.as_object().filter(|map| !map.is_empty()) else { return };
    let have = &mut found["metadata"][map];
    if !have.is_object() {
        *have = Value::Object(Map::new());
    }
    if let Some(have) = have.as_object_mut() {
        have.extend(wanted.clone());
    }
}

/// Whether the API server stores this value as absent. `false` and 0 are excluded, because they can be meaningful, as in
/// `runAsUser: 0`.
fn is_left_out(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Object(map) => map.is_empty(),
        Value::Array(list) => list.is_empty(),
        _ => false,
    }
}

fn is_texts(key: &str) -> bool {
    matches!(key, "labels" | "annotations" | "matchLabels" | "nodeSelector")
}

fn is_amounts(key: &str) -> bool {
    matches!(key, "requests" | "limits")
}

/// Whether two quantities are the same amount, in whatever notation.
pub(crate) fn same_amount(one: &str, other: &str) -> bool {
    one == other || amount(one).is_some_and(|one| Some(one) == amount(other))
}

fn same_amounts(found: &Value, wanted: &Value) -> bool {
    let (Some(found), Some(wanted)) = (found.as_object(), wanted.as_object()) else {
        return covers(found, wanted);
    };
    found.len() == wanted.len()
        && wanted.iter().all(|(name, amount)| {
            found.get(name).is_some_and(|have| match (have.as_str(), amount.as_str()) {
                (Some(a), Some(b)) => same_amount(a, b),
                _ => have == amount,
            })
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn defaults_of_the_api_server_are_no_difference() {
        let wanted =
            json!({"containers": [{"name": "garage", "env": []}], "schedulingGates": [{"name": "g"}]});
        let found = json!({"restartPolicy": "Always", "containers": [{"name": "garage", "imagePullPolicy": "Always"}],
                           "schedulingGates": [{"name": "g"}]});
        assert!(covers(&found, &wanted));
        assert!(!covers(&wanted, &json!({"containers": [{"name": "garage"}, {"name": "other"}]})));
    }

    #[test]
    fn an_empty_text_is_left_out_by_the_api_server_and_no_difference() {
        for wanted in [
            json!({"name": "A", "value": ""}),
            json!({"name": "A", "effect": "", "operator": ""}),
            json!({"name": "A", "prefix": ""}),
        ] {
            assert!(covers(&json!({"name": "A"}), &wanted), "{wanted}");
        }
        assert!(!covers(&json!({"name": "A", "value": "b"}), &json!({"name": "A", "value": ""})));
        // The API server preserves these values, and they differ from an absent field.
        assert!(!covers(&json!({}), &json!({"runAsUser": 0})));
        assert!(!covers(&json!({}), &json!({"allowPrivilegeEscalation": false})));
    }

    #[test]
    fn an_empty_label_is_a_label() {
        assert!(!same_map(Some(&json!({"b": "2"})), Some(&json!({"a": ""}))));
        assert!(!covers(&json!({"matchLabels": {}}), &json!({"matchLabels": {"a": ""}})));
    }

    #[test]
    fn the_same_amount_in_another_notation_is_no_difference() {
        // As the API server stores them, and as people write them.
        for (stored, written) in [("1", "1000m"), ("500m", "500000u"), ("1e9", "1000e6"), ("1Ei", "1024Pi")] {
            assert!(
                covers(&json!({"limits": {"cpu": stored}}), &json!({"limits": {"cpu": written}})),
                "{written}"
            );
        }
        assert!(!covers(&json!({"limits": {"cpu": "2"}}), &json!({"limits": {"cpu": "1000m"}})));
        assert!(!covers(&json!({"limits": {"cpu": "1", "memory": "1Gi"}}), &json!({"limits": {"cpu": "1"}})));
    }

    #[test]
    fn a_label_too_many_is_a_difference() {
        assert!(!same_map(Some(&json!({"a": "1", "b": "2"})), Some(&json!({"a": "1"}))));
        assert!(same_map(None, Some(&json!({}))));
    }
}
