//! The content of [`CARRIED_ANNOTATION`]: a JSON object that maps JSON pointers to values without a place in this version.

use serde::{Serialize, Serializer};

use super::fields::is_flat;
use super::tree::{Fields, Json};
use super::{CARRIED_ANNOTATION, MAX_ANNOTATIONS, Problem, RESERVED, Version};
use crate::ids::Quoted;

/// The values to write into the annotation: groups of fields, each with the pointer to their parent. Their order is part of
/// the stored text.
#[derive(Default)]
pub(super) struct Carried<'a>(Vec<(&'static str, Fields<'a>)>);

impl<'a> Carried<'a> {
    /// Carries these fields of the object at `parent`.
    pub(super) fn add_all(&mut self, parent: &'static str, fields: Fields<'a>) {
        if !fields.is_empty() {
            self.0.push((parent, fields));
        }
    }

    /// Carries one field, if it has a value.
    pub(super) fn add(&mut self, parent: &'static str, key: &'static str, value: Option<Json<'a>>) {
        if let Some(value) = value {
            self.add_all(parent, Fields::from([(key.into(), value)]));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Serialize for Carried<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let escape = |key: &str| key.replace('~', "~0").replace('/', "~1");
        serializer.collect_map(self.0.iter().flat_map(|(parent, fields)| {
            fields.iter().map(move |(key, value)| (format!("{parent}/{}", escape(key)), value))
        }))
    }
}

/// Reads the annotation of an object that is converted to `to`.
pub(super) fn read(text: &str, to: Version) -> Result<Vec<(Pointer, Json<'_>)>, Problem> {
    let damaged = |why| Problem::DamagedAnnotation(CARRIED_ANNOTATION, why);
    if text.len() > MAX_ANNOTATIONS {
        return Err(damaged(format!(
            "it has {} bytes, more than an object's annotations may have",
            text.len()
        )));
    }
    let fields = parse(CARRIED_ANNOTATION, text, "an object")?.fields()?.unwrap_or_default();
    let entries = fields.into_iter().map(|(key, value)| match Pointer::parse(&key) {
        Some(pointer) if to == Version::V1beta1 || pointer.is_from_v1beta2(&value) => Ok((pointer, value)),
        _ => Err(damaged(format!("{} with this value was not written by a conversion", Quoted(&key)))),
    });
    entries.collect()
}

/// Parses the text of the annotation `key`, whose type must be the one that [`Json::type_name`] calls `expected`.
pub(super) fn parse<'a>(key: &'static str, text: &'a str, expected: &str) -> Result<Json<'a>, Problem> {
    let damaged = |why| Problem::DamagedAnnotation(key, why);
    let value: Json<'_> =
        serde_json::from_str(text).map_err(|error| damaged(format!("not JSON: {error}")))?;
    match value.type_name() {
        found if found == expected => Ok(value),
        found => Err(damaged(format!("expected the JSON text of {expected}, found {found}"))),
    }
}

/// Where a carried value belongs in an object of the version that it came from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Pointer {
    /// `/spec/<flat field>`, `/spec/gateway` or `/spec/storage`.
    Spec(String),
    /// `/spec/storage/<key>`.
    Storage(String),
    /// `/metadata`.
    Metadata,
    /// `/metadata/annotations`.
    Annotations,
    /// `/metadata/annotations/<one of ours>`.
    Annotation(&'static str),
}

impl Pointer {
    /// Reads an RFC 6901 pointer; `None` if it is not one that conversion writes.
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix('/')?.split('/');
        let unescape = |part: &str| part.replace("~1", "/").replace("~0", "~");
        let pointer = match (parts.next()?, parts.next(), parts.next()) {
            ("metadata", None, None) => Self::Metadata,
            ("metadata", Some("annotations"), None) => Self::Annotations,
            ("metadata", Some("annotations"), Some(key)) => {
                let key = unescape(key);
                Self::Annotation(RESERVED.into_iter().find(|k| **k == key)?)
            }
            ("spec", Some(key), None) if is_flat(key) || matches!(key, "gateway" | "storage") => {
                Self::Spec(key.to_owned())
            }
            ("spec", Some("storage"), Some(key)) => Self::Storage(unescape(key)),
            _ => return None,
        };
        parts.next().is_none().then_some(pointer)
    }

    /// Whether going down can have written this pair. Anything else did not come from here: above all no tier and
    /// no pools may enter a v1beta2 object this way.
    fn is_from_v1beta2(&self, value: &Json<'_>) -> bool {
        match self {
            Self::Spec(key) if key == "gateway" => !value.is_object(),
            Self::Spec(key) if key == "storage" => !value.is_object() || value.is_empty(),
            Self::Storage(key) => key == "nodeLocalPools" && (!value.is_array() || value.is_empty()),
            Self::Metadata | Self::Annotations => !value.is_object(),
            Self::Spec(_) | Self::Annotation(_) => true,
        }
    }
}
