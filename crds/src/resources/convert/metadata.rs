//! The `metadata` of an object, as far as conversion reads and changes its annotations.

use super::carried::{Carried, Pointer};
use super::tree::{Fields, Json, fields_at};
use super::{CARRIED_ANNOTATION, Problem};
use crate::text::json::Text;

/// The metadata of the object being written. It always has some: the API server refuses an object without `metadata` also
/// where it sent one (kubernetes issue 117357).
pub(super) struct Metadata<'a> {
    /// The value of `metadata` if it is not an object.
    other: Option<Json<'a>>,
    fields: Fields<'a>,
    /// If there are any, they replace `annotations` in `fields`.
    annotations: Fields<'a>,
}

impl<'a> Metadata<'a> {
    pub(super) fn of(object: &Fields<'a>) -> serde_json::Result<Self> {
        let fields = fields_at(object, "metadata")?.unwrap_or_default();
        Ok(Self {
            other: object.get("metadata").filter(|metadata| !metadata.is_object()).cloned(),
            annotations: fields_at(&fields, "annotations")?.unwrap_or_default(),
            fields,
        })
    }

    pub(super) fn annotation(&self, key: &str) -> Option<&Json<'a>> {
        self.annotations.get(key)
    }

    /// The text of a carrier annotation. One that is null or empty counts as absent.
    pub(super) fn carrier(&self, key: &'static str) -> Result<Option<String>, Problem> {
        let Some(value) = self.annotation(key).filter(|value| !is_blank(value)) else { return Ok(None) };
        let damaged = || Problem::DamagedAnnotation(key, "its value is not a string".to_owned());
        value.string().map(|text| Some(text.0.into_owned())).ok_or_else(damaged)
    }

    /// Removes an annotation, and `annotations` with the last one.
    pub(super) fn remove(&mut self, key: &str) -> Option<Json<'a>> {
        let removed = self.annotations.shift_remove(key)?;
        if self.annotations.is_empty() {
            self.fields.shift_remove("annotations");
        }
        Some(removed)
    }

    /// Sets an annotation, behind all others.
    pub(super) fn set(&mut self, key: &'static str, value: Json<'a>) {
        self.other = None;
        self.annotations.shift_remove(key);
        self.annotations.insert(Text::from(key), value);
    }

    /// Restores a carried value, unless the object has one of its own there. It ignores pointers into `spec`.
    pub(super) fn put_back(&mut self, pointer: &Pointer, value: &Json<'a>) {
        let is_vacant =
            self.other.is_none() && self.annotations.is_empty() && !self.fields.contains_key("annotations");
        match pointer {
            Pointer::Annotation(key) => self.set(key, value.clone()),
            Pointer::Annotations if is_vacant => {
                self.fields.insert("annotations".into(), value.clone());
            }
            Pointer::Metadata if is_vacant && self.fields.is_empty() => self.other = Some(value.clone()),
            _ => {}
        }
    }

    /// Writes the carriers and the carried values. A value that is in the way of the annotations is carried too.
    pub(super) fn annotate(
        &mut self,
        carriers: Vec<(&'static str, String)>,
        mut carried: Carried<'a>,
    ) -> serde_json::Result<()> {
        if carriers.is_empty() && carried.is_empty() {
            return Ok(());
        }
        let annotations =
            self.fields.get("annotations").filter(|it| !it.is_object() && self.annotations.is_empty());
        carried.add("", "metadata", self.other.clone());
        carried.add("/metadata", "annotations", annotations.cloned());
        for (key, text) in carriers {
            self.set(key, Json::String(text.into()));
        }
        if !carried.is_empty() {
            self.set(CARRIED_ANNOTATION, Json::String(serde_json::to_string(&carried)?.into()));
        }
        Ok(())
    }

    /// Makes this the metadata of `object`.
    pub(super) fn write_to(mut self, object: &mut Fields<'a>) {
        if !self.annotations.is_empty() {
            self.fields.insert("annotations".into(), self.annotations.into());
        }
        object.insert("metadata".into(), self.other.unwrap_or_else(|| self.fields.into()));
    }
}

/// Whether an annotation is null or empty.
pub(super) fn is_blank(value: &Json<'_>) -> bool {
    matches!(value.raw(), Some("null" | "\"\""))
}
