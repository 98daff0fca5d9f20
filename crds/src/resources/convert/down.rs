//! v1beta2 to v1beta1.

use super::carried::{self, Carried, Pointer};
use super::fields::{
    add_words, is_flat, is_gateway_flat, is_gateway_volume, looks_like_handle, remove_words,
};
use super::metadata::{Metadata, is_blank};
use super::tree::{Fields, Json, fields_at, take};
use super::{
    CARRIED_ANNOTATION, GATEWAY_ANNOTATION, GATEWAY_WORD, MARKER_ANNOTATION, POOLS_ANNOTATION, POOLS_WORD,
    Problem, Version, convert, open, write,
};
use crate::text::json::Text;

/// The levels of an object that conversion takes apart: the object, `spec` and a tier, or `metadata` and its annotations.
const LEVELS: usize = 3;

/// The v1beta2 content that v1beta1 cannot express (C3).
#[derive(Default)]
struct Carriers<'a> {
    gateway: Option<&'a str>,
    pools: Option<&'a str>,
    carried: Carried<'a>,
}

/// Appends the v1beta1 form of the v1beta2 object `source`, which has these fields and this spec.
///
/// The v1beta1 values that it carries are put back only if the result converts back to exactly this object. Otherwise the
/// object was edited since, and the annotation is carried along unread.
pub(super) fn down(
    source: &Json<'_>,
    object: Fields<'_>,
    spec: Fields<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Problem> {
    let mut metadata = Metadata::of(&object)?;
    let text = metadata.carrier(CARRIED_ANNOTATION).unwrap_or_default();
    let Some(Ok(values)) = text.as_deref().map(|text| carried::read(text, Version::V1beta1)) else {
        return flatten(object, metadata, spec, Vec::new(), out);
    };
    metadata.remove(CARRIED_ANNOTATION);
    let mut restored = Vec::new();
    flatten(object, metadata, spec, values, &mut restored)?;
    if comes_back(source, &restored)? {
        out.extend(restored);
        return Ok(());
    }
    let object = open(source)?;
    let (metadata, spec) = (Metadata::of(&object)?, fields_at(&object, "spec")?.unwrap_or_default());
    flatten(object, metadata, spec, Vec::new(), out)
}

/// Whether the v1beta1 text `flat` converts back to `source`.
fn comes_back(source: &Json<'_>, flat: &[u8]) -> Result<bool, Problem> {
    let mut back = Vec::new();
    Ok(convert(&serde_json::from_slice(flat)?, Version::V1beta2, &mut back).is_ok()
        && source.is_same(&serde_json::from_slice(&back)?, LEVELS))
}

/// Appends the v1beta1 form, with the `carried` values wherever the object has none of its own.
fn flatten<'a>(
    mut object: Fields<'a>,
    mut metadata: Metadata<'a>,
    mut spec: Fields<'a>,
    carried: Vec<(Pointer, Json<'a>)>,
    out: &mut Vec<u8>,
) -> Result<(), Problem> {
    let carriers = flatten_tier(&mut spec)?;
    for (pointer, value) in carried {
        match pointer {
            Pointer::Spec(key) => drop(spec.entry(Text(key.into())).or_insert(value)),
            Pointer::Storage(key) => {
                if let Json::Object(storage) = spec.entry("storage".into()).or_insert_with(Json::empty_object)
                {
                    storage.entry(Text(key.into())).or_insert(value);
                }
            }
            _ => metadata.put_back(&pointer, &value),
        }
    }
    annotate(&mut metadata, carriers)?;
    metadata.write_to(&mut object);
    object.insert("spec".into(), spec.into());
    write(object, Version::V1beta1.api_version(), out)
}

/// Replaces the tiers with the flat form of the storage tier, or else of the gateway tier. Returns what that leaves out.
fn flatten_tier<'a>(spec: &mut Fields<'a>) -> Result<Carriers<'a>, Problem> {
    let mut carriers = Carriers::default();
    let carried = &mut carriers.carried;
    // v1beta2 knows no such fields at the top of spec. In v1beta1 they would be the tier's.
    carried.add_all("/spec", take(spec, is_flat));
    // Both versions can have `gateway: null`.
    if spec.get("gateway").is_some_and(|value| !value.is_object() && !value.is_null()) {
        carried.add("/spec", "gateway", spec.shift_remove("gateway"));
    }
    let gateway = spec.get("gateway").filter(|value| value.is_object()).and_then(Json::raw);

    if let Some(mut tier) = fields_at(spec, "storage")? {
        if gateway.is_some() {
            carriers.gateway = gateway;
            spec.shift_remove("gateway");
        }
        match tier.shift_remove("nodeLocalPools") {
            Some(pools) if pools.is_array() && !pools.is_empty() => carriers.pools = pools.raw(),
            other => carried.add("/spec/storage", "nodeLocalPools", other),
        }
        let mut flat = take(&mut tier, is_flat);
        if looks_like_handle(spec, &flat, &tier) {
            carried.add("/spec", "storage", Some(Json::empty_object()));
        }
        // Something must say that there is a tier.
        if !tier.is_empty() || (flat.is_empty() && carriers.gateway.is_none() && carriers.pools.is_none()) {
            flat.insert("storage".into(), tier.into());
        }
        replace(spec, "storage", flat);
    } else if let Some(mut tier) = fields_at(spec, "gateway")? {
        carried.add("/spec", "storage", spec.shift_remove("storage"));
        let mut flat = Fields::from([("gateway".into(), Json::TRUE)]);
        flat.extend(take(&mut tier, is_gateway_flat));
        let volumes = take(&mut tier, is_gateway_volume);
        if !volumes.is_empty() {
            flat.insert("storage".into(), volumes.into());
        }
        carriers.gateway = gateway.filter(|_| !tier.is_empty());
        replace(spec, "gateway", flat);
    }
    Ok(carriers)
}

/// Puts `fields` in the place of the field `key`.
fn replace<'a>(spec: &mut Fields<'a>, key: &str, fields: Fields<'a>) {
    if let Some(position) = spec.get_index_of(key) {
        spec.splice(position..=position, fields);
    }
}

/// Writes the carriers. The object's own values under their keys are carried, because the reverse conversion would mistake
/// them for carriers.
fn annotate<'a>(metadata: &mut Metadata<'a>, carriers: Carriers<'a>) -> Result<(), Problem> {
    let Carriers { gateway, pools, mut carried } = carriers;
    // A blank value does no harm, unless it is about to be overwritten.
    let carry_own = |carried: &mut Carried<'a>, metadata: &mut Metadata<'a>, key, is_overwritten: bool| {
        if metadata.annotation(key).is_some_and(|value| is_overwritten || !is_blank(value)) {
            carried.add("/metadata/annotations", key, metadata.remove(key));
        }
    };
    let (mut annotations, mut words) = (Vec::new(), Vec::new());
    for (key, word, text) in
        [(GATEWAY_ANNOTATION, GATEWAY_WORD, gateway), (POOLS_ANNOTATION, POOLS_WORD, pools)]
    {
        carry_own(&mut carried, metadata, key, text.is_some());
        if let Some(text) = text {
            annotations.push((key, text.to_owned()));
            words.push(word);
        }
    }
    if !words.is_empty() {
        let own = metadata.annotation(MARKER_ANNOTATION).and_then(Json::string);
        let marker = add_words(own.as_deref().unwrap_or_default(), &words);
        // The words of others stay in the marker, if removing ours restores them exactly.
        if own.is_none() || remove_words(&marker, &words).as_deref() != own.as_deref() {
            carry_own(&mut carried, metadata, MARKER_ANNOTATION, true);
        }
        annotations.push((MARKER_ANNOTATION, marker));
    }
    let is_overwritten = !carried.is_empty() || !annotations.is_empty();
    carry_own(&mut carried, metadata, CARRIED_ANNOTATION, is_overwritten);
    Ok(metadata.annotate(annotations, carried)?)
}
