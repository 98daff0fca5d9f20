//! Merges a new status into the stored one: which fields are kept or removed, and each condition's transition time.

use holdfast_crds::reports::conditions::{Condition, cut_message};
use jiff::Timestamp;
use serde_json::{Map, Value, json};

/// The merge patch that makes `have` exactly `wanted`: keys that must go are set to null.
pub(crate) fn replacing(have: &Value, wanted: &Value) -> Value {
    match (have, wanted) {
        (Value::Object(have), Value::Object(wanted)) => {
            let mut patch = Map::new();
            for (key, value) in wanted {
                match have.get(key) {
                    Some(old) if old == value => {}
                    Some(old) => {
                        patch.insert(key.clone(), replacing(old, value));
                    }
                    None => {
                        patch.insert(key.clone(), value.clone());
                    }
                }
            }
            for key in have.keys().filter(|key| !wanted.contains_key(*key)) {
                patch.insert(key.clone(), Value::Null);
            }
            Value::Object(patch)
        }
        _ => wanted.clone(),
    }
}

/// The fields in which two statuses differ, apart from those that only another writer knows.
pub(crate) fn changed_fields<'v>(before: &'v Value, after: &'v Value) -> impl Iterator<Item = &'v str> {
    let fields = [before, after].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
    fields.map(String::as_str).filter(move |field| before[field] != after[field])
}

/// The list of conditions with `set` put in by their types and `removed` taken out, all others as they are.
/// `lastTransitionTime` moves only when a status changes.
pub(crate) fn merge_conditions(
    have: &Value,
    set: &[(&str, &Condition)],
    removed: &[&str],
    generation: Option<i64>,
    now: Timestamp,
) -> Value {
    let mut list: Vec<Value> = have.as_array().cloned().unwrap_or_default();
    list.retain(|condition| !removed.iter().any(|kind| condition["type"] == *kind));
    for (kind, reported) in set {
        let old = list.iter().position(|condition| condition["type"] == *kind);
        let transition = old
            .map(|at| &list[at])
            .filter(|condition| condition["status"] == reported.status.as_str())
            .and_then(|condition| condition["lastTransitionTime"].as_str())
            .map_or_else(|| whole(now), str::to_owned);
        let mut next = json!({
            "type": kind,
            "status": reported.status.as_str(),
            "reason": reported.reason,
            "message": cut_message(reported.message.clone()),
            "lastTransitionTime": transition,
        });
        if let Some(generation) = generation {
            next["observedGeneration"] = generation.into();
        }
        match old {
            Some(at) if same_condition(&list[at], &next) => {}
            Some(at) => list[at] = next,
            None => list.push(next),
        }
    }
    Value::Array(list)
}

fn same_condition(a: &Value, b: &Value) -> bool {
    ["type", "status", "reason", "message", "lastTransitionTime", "observedGeneration"]
        .iter()
        .all(|key| a[key] == b[key])
}

/// RFC 3339 in whole seconds.
pub(crate) fn whole(time: Timestamp) -> String {
    Timestamp::from_second(time.as_second()).unwrap_or(time).to_string()
}
