//! Which spec fields move between the versions.

use super::tree::{Fields, Json};

/// C1: fields that v1beta1 keeps at the top of `spec` and v1beta2 in the storage tier.
pub(crate) const FLAT: [&str; 16] = [
    "replicas",
    "resources",
    "nodeSelector",
    "tolerations",
    "affinity",
    "topologySpreadConstraints",
    "podAnnotations",
    "podLabels",
    "priorityClassName",
    "securityContext",
    "containerSecurityContext",
    "podDisruptionBudget",
    "capacityReservePercent",
    "initContainers",
    "extraContainers",
    "extraVolumes",
];

/// Whether `key` is one of [`FLAT`].
pub(super) fn is_flat(key: &str) -> bool {
    FLAT.contains(&key)
}

/// Whether it is a flat field that a gateway tier has too: all but the reserve, which is about stored data.
pub(super) fn is_gateway_flat(key: &str) -> bool {
    key != "capacityReservePercent" && is_flat(key)
}

/// Whether it is a field of a gateway tier that v1beta1 keeps in `spec.storage`.
pub(super) fn is_gateway_volume(key: &str) -> bool {
    matches!(key, "metadata" | "pvcRetentionPolicy")
}

/// C2: whether a v1beta1 spec with these flat fields and this `spec.storage` is only a handle on another cluster, unless it
/// says `gateway: true`.
pub(super) fn looks_like_handle(spec: &Fields<'_>, flat: &Fields<'_>, storage: &Fields<'_>) -> bool {
    let is_set = |fields: &Fields<'_>, key: &str| fields.get(key).is_some_and(|value| !value.is_null());
    let replicas = flat.get("replicas").and_then(Json::raw);
    is_set(spec, "connectTo")
        && replicas.is_none_or(|text| text == "null" || text.parse() == Ok(0.0))
        && !is_set(storage, "metadata")
        && !is_set(storage, "data")
}

/// The marker with `words` appended, each once.
pub(super) fn add_words(marker: &str, words: &[&str]) -> String {
    let mut text = marker.to_owned();
    for word in words {
        if text.is_empty() {
            (*word).clone_into(&mut text);
        } else if !text.split(',').any(|w| w == *word) {
            text.push(',');
            text.push_str(word);
        }
    }
    text
}

/// The marker without `words`; `None` when nothing is left.
pub(super) fn remove_words(marker: &str, words: &[&str]) -> Option<String> {
    let left: Vec<&str> = marker.split(',').filter(|w| !words.contains(w)).collect();
    if left.iter().all(|w| w.is_empty()) && left.len() < 2 { None } else { Some(left.join(",")) }
}
