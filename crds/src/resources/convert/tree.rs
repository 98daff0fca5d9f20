//! JSON that is parsed only as far as conversion changes it. Everything else stays text and is copied as it was written, which
//! also keeps the bytes of the carrier annotations stable.

use indexmap::IndexMap;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::text::json::Text;

/// The fields of a JSON object, in their order. A repeated key counts with its last value.
pub(super) type Fields<'a> = IndexMap<Text<'a>, Json<'a>>;

/// A JSON value.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub(super) enum Json<'a> {
    /// Any value, as it was written.
    Raw(&'a RawValue),
    /// A string that conversion writes.
    String(Box<str>),
    /// An object that conversion changes or writes.
    Object(Box<Fields<'a>>),
}

impl<'de: 'a, 'a> Deserialize<'de> for Json<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Deserialize::deserialize(deserializer).map(Self::Raw)
    }
}

impl<'a> From<Fields<'a>> for Json<'a> {
    fn from(fields: Fields<'a>) -> Self {
        Self::Object(Box::new(fields))
    }
}

impl<'a> Json<'a> {
    pub(super) const TRUE: Self = Self::Raw(RawValue::TRUE);

    pub(super) fn empty_object() -> Self {
        Fields::new().into()
    }

    /// The text of a value that is still as it was written.
    pub(super) fn raw(&self) -> Option<&'a str> {
        match self {
            Self::Raw(raw) => Some(raw.get()),
            Self::String(_) | Self::Object(_) => None,
        }
    }

    /// The first character of its text, which tells its type.
    fn first(&self) -> Option<char> {
        match self {
            Self::Raw(raw) => raw.get().chars().next(),
            Self::String(_) => Some('"'),
            Self::Object(_) => Some('{'),
        }
    }

    pub(super) fn is_null(&self) -> bool {
        self.first() == Some('n')
    }

    pub(super) fn is_true(&self) -> bool {
        self.first() == Some('t')
    }

    pub(super) fn is_object(&self) -> bool {
        self.first() == Some('{')
    }

    pub(super) fn is_array(&self) -> bool {
        self.first() == Some('[')
    }

    /// Whether it is `{}` or `[]`.
    pub(super) fn is_empty(&self) -> bool {
        match self {
            Self::Raw(raw) => {
                raw.get().strip_prefix(['{', '[']).is_some_and(|rest| rest.trim_start().len() == 1)
            }
            Self::String(_) => false,
            Self::Object(fields) => fields.is_empty(),
        }
    }

    /// Its type, in words.
    pub(super) fn type_name(&self) -> &'static str {
        match self.first() {
            Some('{') => "an object",
            Some('[') => "an array",
            Some('"') => "a string",
            Some('t' | 'f') => "a boolean",
            Some('n') => "null",
            _ => "a number",
        }
    }

    /// The content of a string.
    pub(super) fn string(&self) -> Option<Text<'_>> {
        match self {
            Self::Raw(raw) => serde_json::from_str(raw.get()).ok(),
            Self::String(text) => Some(Text::from(&**text)),
            Self::Object(_) => None,
        }
    }

    /// The fields of an object, or `None` for any other value. It fails for a key that is not valid Unicode.
    pub(super) fn fields(&self) -> serde_json::Result<Option<Fields<'a>>> {
        match self {
            Self::Raw(raw) if self.is_object() => serde_json::from_str(raw.get()).map(Some),
            Self::Object(fields) => Ok(Some((**fields).clone())),
            Self::Raw(_) | Self::String(_) => Ok(None),
        }
    }

    /// Whether both values are the same. Only within the first `levels` of objects may the order and the spelling of keys
    /// and strings differ.
    pub(super) fn is_same(&self, other: &Self, levels: usize) -> bool {
        if self.raw().is_some_and(|text| Some(text) == other.raw()) {
            return true;
        }
        match (self.fields(), other.fields()) {
            (Ok(Some(ours)), Ok(Some(theirs))) if levels > 0 => {
                ours.len() == theirs.len()
                    && ours
                        .iter()
                        .all(|(key, ours)| theirs.get(key).is_some_and(|it| ours.is_same(it, levels - 1)))
            }
            _ => self.string().is_some_and(|text| Some(text) == other.string()),
        }
    }
}

/// The fields of the object under `key`; `None` if there is none.
pub(super) fn fields_at<'a>(parent: &Fields<'a>, key: &str) -> serde_json::Result<Option<Fields<'a>>> {
    parent.get(key).map_or(Ok(None), Json::fields)
}

/// Removes the fields whose key is `wanted`, and returns them.
pub(super) fn take<'a>(fields: &mut Fields<'a>, wanted: impl Fn(&str) -> bool) -> Fields<'a> {
    fields.extract_if(.., |key, _| wanted(key)).collect()
}
