//! v1beta1 to v1beta2.

use super::carried::{self, Carried, Pointer};
use super::fields::{is_flat, is_gateway_flat, is_gateway_volume, looks_like_handle, remove_words};
use super::metadata::Metadata;
use super::tree::{Fields, Json, fields_at, take};
use super::{
    CARRIED_ANNOTATION, GATEWAY_ANNOTATION, GATEWAY_WORD, MARKER_ANNOTATION, POOLS_ANNOTATION, POOLS_WORD,
    Problem, Version, write,
};
use crate::text::json::Text;

/// The v1beta2 content that the annotations of a v1beta1 object hold (C3).
struct Carriers<'a> {
    gateway: Option<Json<'a>>,
    pools: Option<Json<'a>>,
    carried: Option<Vec<(Pointer, Json<'a>)>>,
}

/// The tier that a v1beta1 spec declares (C2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tier {
    Storage,
    Gateway,
    None,
}

/// Appends the v1beta2 form of a v1beta1 object with this spec.
pub(super) fn up(object: Fields<'_>, spec: Fields<'_>, out: &mut Vec<u8>) -> Result<(), Problem> {
    let metadata = Metadata::of(&object)?;
    let gateway = metadata.carrier(GATEWAY_ANNOTATION)?;
    let pools = metadata.carrier(POOLS_ANNOTATION)?;
    let carried = metadata.carrier(CARRIED_ANNOTATION)?;
    let carriers = Carriers {
        gateway: gateway
            .as_deref()
            .map(|it| carried::parse(GATEWAY_ANNOTATION, it, "an object"))
            .transpose()?,
        pools: pools.as_deref().map(|it| carried::parse(POOLS_ANNOTATION, it, "an array")).transpose()?,
        carried: carried.as_deref().map(|it| carried::read(it, Version::V1beta2)).transpose()?,
    };
    // From here on, they also borrow from the texts above.
    let (mut object, mut spec, mut metadata) = (object, spec, metadata);
    let carried = write_tiers(&mut spec, &carriers)?;
    consume(&mut metadata, &carriers);
    for (pointer, value) in carriers.carried.into_iter().flatten() {
        match pointer {
            // As an object, it only said that there is a tier.
            Pointer::Spec(key) if key == "storage" && value.is_object() => {}
            Pointer::Spec(key) => drop(spec.entry(Text(key.into())).or_insert(value)),
            Pointer::Storage(key) => {
                if let Some(Json::Object(tier)) = spec.get_mut("storage") {
                    tier.entry(Text(key.into())).or_insert(value);
                }
            }
            _ => metadata.put_back(&pointer, &value),
        }
    }
    metadata.annotate(Vec::new(), carried)?;
    metadata.write_to(&mut object);
    object.insert("spec".into(), spec.into());
    write(object, Version::V1beta2.api_version(), out)
}

/// Removes the carriers that were read, and their words in the marker.
fn consume(metadata: &mut Metadata<'_>, carriers: &Carriers<'_>) {
    let mut words = Vec::new();
    if carriers.gateway.is_some() {
        words.push(GATEWAY_WORD);
        metadata.remove(GATEWAY_ANNOTATION);
    }
    if carriers.pools.is_some() {
        words.push(POOLS_WORD);
        metadata.remove(POOLS_ANNOTATION);
    }
    if !words.is_empty()
        && let Some(marker) = metadata.annotation(MARKER_ANNOTATION).and_then(Json::string)
    {
        match remove_words(&marker, &words) {
            Some(left) if left == *marker => {}
            Some(left) => metadata.set(MARKER_ANNOTATION, Json::String(left.into())),
            None => drop(metadata.remove(MARKER_ANNOTATION)),
        }
    }
    if carriers.carried.is_some() {
        metadata.remove(CARRIED_ANNOTATION);
    }
}

/// Replaces the flat fields, `storage` and `gateway` with the tiers. Returns the values that have no place in them.
fn write_tiers<'a>(spec: &mut Fields<'a>, carriers: &Carriers<'a>) -> Result<Carried<'a>, Problem> {
    let position = spec.keys().position(|key| is_flat(key) || matches!(&**key, "storage" | "gateway"));
    let position = position.unwrap_or(spec.len());
    let mut flat = take(spec, is_flat);
    let mut storage = fields_at(spec, "storage")?.unwrap_or_default();
    let has_storage = spec.get("storage").is_some_and(Json::is_object);
    let implies_tier = !flat.is_empty() || carriers.gateway.is_some() || carriers.pools.is_some();
    // Going down says so if a storage tier would look like a handle.
    let was_tier = carriers.carried.iter().flatten().any(|(pointer, value)| {
        matches!(pointer, Pointer::Spec(key) if key == "storage") && value.is_object()
    });
    let tier = if spec.get("gateway").is_some_and(Json::is_true) {
        Tier::Gateway
    } else if was_tier || ((implies_tier || has_storage) && !looks_like_handle(spec, &flat, &storage)) {
        Tier::Storage
    } else {
        Tier::None
    };
    if carriers.pools.is_some() && tier != Tier::Storage {
        return Err(Problem::PoolsWithoutStorage);
    }
    if carriers.gateway.is_some() && tier == Tier::None {
        return Err(Problem::GatewayWithoutTier);
    }

    let mut carried = Carried::default();
    // Both versions can have `gateway: null`.
    if carriers.gateway.is_some() || !spec.get("gateway").is_some_and(Json::is_null) {
        carried.add("/spec", "gateway", spec.shift_remove("gateway").filter(|value| !value.is_true()));
    }
    match tier {
        Tier::None => {
            carried.add_all("/spec", flat);
            if has_storage {
                carried.add("/spec", "storage", spec.shift_remove("storage"));
            }
        }
        Tier::Gateway => {
            let mut live = take(&mut flat, is_gateway_flat);
            let whole = spec.shift_remove("storage").filter(|_| storage.is_empty());
            live.extend(take(&mut storage, is_gateway_volume));
            carried.add_all("/spec", flat);
            carried.add("/spec", "storage", whole);
            carried.add_all("/spec/storage", storage);
            // The live flat fields win, also where one was removed. Volumes win only where there are any.
            let mut gateway = carriers.gateway.as_ref().map_or(Ok(None), Json::fields)?.unwrap_or_default();
            gateway.retain(|key, _| !is_gateway_flat(key) && !live.contains_key(key));
            gateway.extend(live);
            spec.shift_insert(position, "gateway".into(), gateway.into());
        }
        Tier::Storage => {
            // Going down writes an empty `storage` only if nothing else says that there is a tier.
            let is_lost = !has_storage || (storage.is_empty() && implies_tier);
            carried.add("/spec", "storage", spec.shift_remove("storage").filter(|_| is_lost));
            carried
                .add_all("/spec/storage", take(&mut storage, |key| is_flat(key) || key == "nodeLocalPools"));
            storage.splice(..0, flat);
            storage.extend(carriers.pools.clone().map(|pools| ("nodeLocalPools".into(), pools)));
            spec.shift_insert(position, "storage".into(), storage.into());
            if let Some(gateway) = carriers.gateway.clone() {
                spec.shift_insert(position + 1, "gateway".into(), gateway);
            }
        }
    }
    Ok(carried)
}
