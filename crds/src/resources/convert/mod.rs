//! Conversion of GarageCluster between `v1beta1` and `v1beta2`.
//!
//! v1beta1 has one flat tier. v1beta2 has two tiers, each with its own fields. Reserved annotations carry what the other
//! version cannot express. Node-local pools and a gateway tier (beside storage, or with fields that v1beta1 lacks) use the
//! same two annotations as garage-operator. Everything else goes into [`CARRIED_ANNOTATION`], a JSON object that maps JSON
//! pointers to values. So `v1beta2 -> v1beta1 -> v1beta2` returns every object unchanged. Conversion applies no defaults.
//! It adds only an empty `metadata` if there is none, because the API server requires it. During an apply the API server
//! also sends objects without a spec: only their `apiVersion` changes, and their annotations are not read.
//!
//! * In a **v1beta1** object the carriers hold v1beta2 content; going up consumes them. Carried values are put
//!   back only where the live object says nothing, so an edit made through v1beta1 wins.
//! * In a **v1beta2** object [`CARRIED_ANNOTATION`] holds v1beta1 content (`gateway: false`, pod fields on a handle).
//!   Going down consumes it only if the result converts back to exactly this object; otherwise (somebody edited the
//!   object since) it is carried along unread.

use std::fmt;

pub use crate::names::GROUP;
use crate::names::annotation::cluster as key;

mod carried;
mod down;
mod error;
pub(crate) mod fields;
mod metadata;
#[cfg(test)]
mod property_tests;
pub mod review;
mod rewrite;
pub mod stream;
#[cfg(test)]
mod table_tests;
mod tree;
mod up;

pub(crate) use error::ConvertError;
pub use error::Problem;
use tree::{Fields, Json, fields_at};

/// Carrier: JSON of `spec.gateway` of a v1beta2 object.
pub(crate) const GATEWAY_ANNOTATION: &str = key::V1BETA2_GATEWAY_TIER;
/// Carrier: JSON array of `spec.storage.nodeLocalPools` of a v1beta2 object.
pub(crate) const POOLS_ANNOTATION: &str = key::V1BETA2_NODE_LOCAL_POOLS;
/// Marker: comma list that names the carriers in use, beside words of others.
pub(crate) const MARKER_ANNOTATION: &str = key::V1BETA2_ONLY;
/// Everything else without a place in this version: JSON object of JSON pointers (into the other version) to values.
pub(crate) const CARRIED_ANNOTATION: &str = key::HOLDFAST_CARRIED;
/// The annotations that conversion writes and consumes.
pub(crate) const RESERVED: [&str; 4] =
    [GATEWAY_ANNOTATION, POOLS_ANNOTATION, MARKER_ANNOTATION, CARRIED_ANNOTATION];
/// The marker's word for [`GATEWAY_ANNOTATION`].
pub(crate) const GATEWAY_WORD: &str = key::GATEWAY_TIER_PRESENT;
/// The marker's word for [`POOLS_ANNOTATION`].
pub(crate) const POOLS_WORD: &str = key::NODE_LOCAL_POOLS_PRESENT;

/// The longest object that is converted, in bytes. The API server takes no request above 3 MiB; and what an object costs
/// in memory while it is converted is many times its text.
pub(crate) const MAX_OBJECT: usize = 4 << 20;

/// Kubernetes' limit for the annotations of an object: bytes of all keys and values. No longer one was written by a
/// conversion, and what one holds costs many times its text.
pub(crate) const MAX_ANNOTATIONS: usize = 262_144;

/// A served version of GarageCluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Version {
    /// Served, deprecated: one flat tier.
    V1beta1,
    /// The hub and storage version: two tiers.
    V1beta2,
}

impl Version {
    /// The `apiVersion` of an object in this version.
    pub const fn api_version(self) -> &'static str {
        match self {
            Self::V1beta1 => "garage.rajsingh.info/v1beta1",
            Self::V1beta2 => "garage.rajsingh.info/v1beta2",
        }
    }

    /// The version that an `apiVersion` names, `None` if it is not one that can be converted.
    pub(crate) fn from_api_version(api_version: &str) -> Option<Self> {
        match api_version.strip_prefix(GROUP)?.strip_prefix('/')? {
            "v1beta1" => Some(Self::V1beta1),
            "v1beta2" => Some(Self::V1beta2),
            _ => None,
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::V1beta1 => "v1beta1",
            Self::V1beta2 => "v1beta2",
        })
    }
}

/// Converts one object. An object that already is in `to` passes through unchanged.
pub fn convert_value(object: &serde_json::Value, to: Version) -> Result<serde_json::Value, ConvertError> {
    let mut out = Vec::new();
    convert_raw(object.to_string().as_bytes(), to, &mut out)?;
    serde_json::from_slice(&out).map_err(|error| ConvertError::new("the object", error.into()))
}

/// Converts the JSON text of one object and appends the result to `out`; on an error `out` is as it was.
pub fn convert_raw(object: &[u8], to: Version, out: &mut Vec<u8>) -> Result<(), ConvertError> {
    let object: Json<'_> =
        serde_json::from_slice(object).map_err(|error| ConvertError::new("the object", error.into()))?;
    convert(&object, to, out).map_err(|problem| ConvertError::about(&object, problem))
}

fn convert(source: &Json<'_>, to: Version, out: &mut Vec<u8>) -> Result<(), Problem> {
    let mut object = open(source)?;
    let text = |key: &str| object.get(key).and_then(Json::string).unwrap_or_default();
    let (kind, api_version) = (text("kind"), text("apiVersion"));
    if &*kind != "GarageCluster" {
        return Err(Problem::UnknownKind(kind.to_string()));
    }
    let from = Version::from_api_version(&api_version)
        .ok_or_else(|| Problem::UnknownVersion(api_version.to_string()))?;
    if from == to {
        return Ok(serde_json::to_writer(out, source)?);
    }
    let Some(spec) = fields_at(&object, "spec")? else {
        // Nothing moves, and what our annotations hold has no place: they stay as they are. While it applies an object, the
        // API server sends what is left without the fields of one manager.
        object.entry("metadata".into()).or_insert_with(Json::empty_object);
        return write(object, to.api_version(), out);
    };
    match to {
        Version::V1beta2 => up::up(object, spec, out),
        Version::V1beta1 => down::down(source, object, spec, out),
    }
}

/// The top-level fields of an object that is not too large to convert.
fn open<'a>(source: &Json<'a>) -> Result<Fields<'a>, Problem> {
    match source.raw().map_or(0, str::len) {
        length if length > MAX_OBJECT => Err(Problem::TooLarge(length)),
        _ => source.fields()?.ok_or_else(|| Problem::NotAnObject(source.type_name())),
    }
}

/// Appends an object with this `apiVersion`.
fn write(mut object: Fields<'_>, api_version: &str, out: &mut Vec<u8>) -> Result<(), Problem> {
    object.insert("apiVersion".into(), Json::String(api_version.into()));
    Ok(serde_json::to_writer(out, &object)?)
}
