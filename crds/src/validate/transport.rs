//! V12: the annotations that carry v1beta2 fields through v1beta1 must not be edited manually.

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::Rule;
use super::about::{About, Refused};
use super::view::{Annotations, ClusterView, RawCluster};
use crate::names::annotation::cluster as key;
use crate::resources::convert::{MAX_ANNOTATIONS, Version, convert_raw};

const WORDS: [&str; 2] = [key::GATEWAY_TIER_PRESENT, key::NODE_LOCAL_POOLS_PRESENT];

/// The three carriers with their annotation's key.
fn carriers<'v>(annotations: &'v Annotations<'_>) -> [(&'static str, Option<&'v str>); 3] {
    [
        (key::V1BETA2_NODE_LOCAL_POOLS, annotations.pools_carrier.as_deref()),
        (key::V1BETA2_GATEWAY_TIER, annotations.gateway_carrier.as_deref()),
        (key::HOLDFAST_CARRIED, annotations.carried.as_deref()),
    ]
}

fn has_word(annotations: &Annotations<'_>, word: &str) -> bool {
    annotations.marker.as_deref().is_some_and(|m| m.split(',').any(|w| w == word))
}

pub(super) fn validate(
    addressed: Version,
    old: Option<&ClusterView<'_>>,
    new: &ClusterView<'_>,
) -> Result<(), Refused> {
    let none = Annotations::default();
    let old_annotations = old.map_or(&none, |o| &o.annotations);
    match (addressed, new.version) {
        (Version::V1beta1, Version::V1beta1) => through_v1beta1(old_annotations, &new.annotations)?,
        // The API server has converted the object, so the carriers' content is already in its v1beta2 fields.
        (Version::V1beta1, Version::V1beta2) => {
            nothing_left_over(addressed, old_annotations, &new.annotations)?;
            if let Some(raw) = &new.raw {
                same_tiers(old.and_then(|o| o.raw.as_ref()), raw)?;
            }
        }
        (Version::V1beta2, Version::V1beta2) => {
            nothing_left_over(addressed, old_annotations, &new.annotations)?;
        }
        // A converted view of a v1beta2 object: its carriers are the conversion's own.
        (Version::V1beta2, Version::V1beta1) => {}
    }
    size(old, new)
}

/// A v1beta1 request must preserve the carriers byte for byte, and their entries in the marker annotation.
fn through_v1beta1(old: &Annotations<'_>, new: &Annotations<'_>) -> Result<(), Refused> {
    for ((name, was), (_, is)) in carriers(old).into_iter().zip(carriers(new)) {
        let what = match (was, is) {
            (was, is) if was == is => continue,
            // An empty carrier carries nothing, so nothing is lost with it.
            (Some(""), None) => continue,
            (None, _) => "added",
            (_, None) => "removed",
            (Some(_), Some(_)) => "changed",
        };
        return Err(About::Annotation(name).refuse(
            Rule::V12,
            format_args!(
                "{name} cannot be {what} through v1beta1: it carries what only v1beta2 can express; {}",
                if was.is_some() {
                    "keep it byte for byte, or make the change through garage.rajsingh.info/v1beta2"
                } else {
                    "remove it and make the change through garage.rajsingh.info/v1beta2"
                },
            ),
        ));
    }
    for (word, carrier) in WORDS.into_iter().zip([&old.gateway_carrier, &old.pools_carrier]) {
        let carried = carrier.as_deref().is_some_and(|c| !c.is_empty());
        let what = match (has_word(old, word), has_word(new, word)) {
            (false, true) => "added to",
            (true, false) if carried => "removed from",
            _ => continue,
        };
        return Err(About::Annotation(key::V1BETA2_ONLY).refuse(
            Rule::V12,
            format_args!(
                "the value {word} cannot be {what} {} through v1beta1: it records what the conversion annotations hold; leave \
                 it unchanged, or make the change through garage.rajsingh.info/v1beta2",
                key::V1BETA2_ONLY,
            ),
        ));
    }
    Ok(())
}

/// A v1beta2 object must have no carriers and no marker entries for them, unless the old object had them.
fn nothing_left_over(
    addressed: Version,
    old: &Annotations<'_>,
    new: &Annotations<'_>,
) -> Result<(), Refused> {
    let next = match addressed {
        Version::V1beta2 => "remove it and define the tier or pool in spec",
        Version::V1beta1 => "remove it and make the change through garage.rajsingh.info/v1beta2",
    };
    for ((name, was), (_, is)) in carriers(old).into_iter().zip(carriers(new)) {
        // Conversion uses this annotation for v1beta1 values that have no field in v1beta2.
        if name == key::HOLDFAST_CARRIED && addressed == Version::V1beta1 {
            continue;
        }
        if is.is_some() && is != was {
            return Err(About::Annotation(name).refuse(
                Rule::V12,
                format_args!(
                    "{name} cannot be set through {addressed}: only the conversion webhook writes it; {next}"
                ),
            ));
        }
    }
    for word in WORDS {
        if has_word(new, word) && !has_word(old, word) {
            return Err(About::Annotation(key::V1BETA2_ONLY).refuse(
                Rule::V12,
                format_args!(
                    "the value {word} cannot be added to {} through {}: only the conversion to v1beta1 writes it; remove this \
                     value from the list",
                    key::V1BETA2_ONLY,
                    addressed,
                ),
            ));
        }
    }
    Ok(())
}

/// The parts of a gateway tier that v1beta1 cannot express.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct GatewayOnly<'a> {
    #[serde(borrow)]
    rpc_public_addr: Option<&'a RawValue>,
    #[serde(borrow)]
    readiness_probe: Option<&'a RawValue>,
    #[serde(borrow)]
    env: Option<&'a RawValue>,
    #[serde(borrow)]
    env_from: Option<&'a RawValue>,
}

/// A v1beta1 request, seen as v1beta2: the pools, and what is carried of the gateway tier, are as before.
fn same_tiers(old: Option<&RawCluster<'_>>, new: &RawCluster<'_>) -> Result<(), Refused> {
    let refuse = |path: &'static [&'static str], was: bool, is: bool| {
        let field = path.join(".");
        let what = match (was, is) {
            (false, _) => "added",
            (true, false) => "removed",
            (true, true) => "changed",
        };
        Err(About::Field(path).refuse(
            Rule::V12,
            format_args!(
                "{field} cannot be {what} through v1beta1, which cannot express it; keep the conversion annotations byte for \
                 byte, or make the change through garage.rajsingh.info/v1beta2"
            ),
        ))
    };
    let (was, is) = (old.and_then(|o| o.pools), new.pools);
    if !same_json(was, is) {
        return refuse(&["spec", "storage", "nodeLocalPools"], was.is_some(), is.is_some());
    }
    let (was, is) = (old.and_then(|o| o.gateway), new.gateway);
    if was == is {
        return Ok(());
    }
    let was_whole = old.is_some_and(|o| o.storage);
    // With a storage tier, the whole gateway is carried. Without one, only the fields that v1beta1 lacks are.
    let same = match (was.is_some() && was_whole, is.is_some() && new.storage) {
        (_, true) => same_json(was, is),
        (true, false) if is.is_none() => false,
        _ => match (gateway_only(was), gateway_only(is)) {
            (Some(was), Some(is)) => was.into_iter().zip(is).all(|(was, is)| same_json(was, is)),
            _ => false,
        },
    };
    if same { Ok(()) } else { refuse(&["spec", "gateway"], was.is_some(), is.is_some()) }
}

fn same_json(a: Option<&str>, b: Option<&str>) -> bool {
    // A parsed tree can take fifty times the size of its text, and a value too large for an annotation cannot have come through
    // v1beta1.
    let value = |text: &str| {
        (text.len() <= MAX_ANNOTATIONS).then(|| serde_json::from_str::<Value>(text).ok()).flatten()
    };
    match (a, b) {
        (Some(a), Some(b)) => a == b || value(a).is_some_and(|a| Some(a) == value(b)),
        (a, b) => a.is_none() && b.is_none(),
    }
}

/// `None`: a gateway of another shape.
fn gateway_only(gateway: Option<&str>) -> Option<[Option<&str>; 4]> {
    let parts: Option<GatewayOnly<'_>> = serde_json::from_str(gateway.unwrap_or("null")).ok()?;
    let GatewayOnly { rpc_public_addr, readiness_probe, env, env_from } = parts.unwrap_or_default();
    Some([rpc_public_addr, readiness_probe, env, env_from].map(|part| part.map(RawValue::get)))
}

/// The view in the other version stays within Kubernetes' limit, or at least does not grow.
fn size(old: Option<&ClusterView<'_>>, new: &ClusterView<'_>) -> Result<(), Refused> {
    if !may_be_oversize(new) {
        return Ok(());
    }
    let size = other_view_bytes(new)?;
    if size <= MAX_ANNOTATIONS {
        return Ok(());
    }
    // An oversized new object is refused even if the old one cannot be measured.
    let before = old.and_then(|o| other_view_bytes(o).ok());
    if before.is_some_and(|before| size <= before) {
        return Ok(());
    }
    Err(About::Object.refuse(
        Rule::V12,
        format_args!(
            "the object's {} view would have {size} bytes of annotations{}, but Kubernetes allows {MAX_ANNOTATIONS}; shorten \
             annotations, pools or the gateway tier by {} bytes",
            other(new.version),
            before.map_or_else(String::new, |b| format!(" ({b} before)")),
            size - MAX_ANNOTATIONS,
        ),
    ))
}

/// A cheap upper bound, so that ordinary objects are never converted here: carried values are parts of `spec`, and
/// the pointers that name them are shorter than what surrounds them there.
fn may_be_oversize(view: &ClusterView<'_>) -> bool {
    view.raw.is_some_and(|raw| view.annotations.bytes + 4 * raw.spec_bytes + 4096 > MAX_ANNOTATIONS)
}

fn other_view_bytes(view: &ClusterView<'_>) -> Result<usize, Refused> {
    let Some(raw) = view.raw else { return Ok(0) };
    let mut converted = Vec::with_capacity(raw.object.len());
    convert_raw(raw.object.as_bytes(), other(view.version), &mut converted).map_err(|e| {
        About::Object
            .refuse(Rule::V12, format_args!("the object cannot be converted to {}: {e}", other(view.version)))
    })?;
    let measured = serde_json::from_slice::<Measured<'_>>(&converted).ok();
    Ok(measured.and_then(|m| m.metadata.annotations).map_or(0, |a| a.bytes))
}

const fn other(version: Version) -> Version {
    match version {
        Version::V1beta1 => Version::V1beta2,
        Version::V1beta2 => Version::V1beta1,
    }
}

/// The part of a converted object whose size is measured.
#[derive(Deserialize)]
struct Measured<'a> {
    #[serde(borrow, default)]
    metadata: MeasuredMeta<'a>,
}

#[derive(Default, Deserialize)]
struct MeasuredMeta<'a> {
    #[serde(borrow)]
    annotations: Option<Annotations<'a>>,
}
