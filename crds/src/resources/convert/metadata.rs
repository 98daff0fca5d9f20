//! Tracks changes to `metadata.annotations` over the indexed text, and rewrites them only if they changed.

use std::borrow::Cow;

use super::fields::{Pointer, Shape};
use super::index::{Field, Index};
use super::raw::{Carried, Members};

/// The value of `metadata.annotations`.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Place<'a> {
    Absent,
    /// Something else than an object.
    Other(Cow<'a, [u8]>),
    Object,
}

/// The metadata of the object being written. It always has some: the API server refuses an object without `metadata` also
/// where it sent one (kubernetes issue 117357).
pub(super) struct Metadata<'a> {
    index: &'a Index,
    text: &'a [u8],
    /// The value of `metadata` if it is not an object.
    other: Option<Cow<'a, [u8]>>,
    annotations: Place<'a>,
    /// Our annotations of the source that are not taken over.
    removed: u64,
    /// The conversion annotations to write, with their values as JSON.
    set: Vec<(&'static str, Field, Vec<u8>)>,
    changed: bool,
}

/// The index's name of one of our annotations.
fn name_of(key: &str) -> Field {
    match key {
        super::GATEWAY_ANNOTATION => Field::GatewayCarrier,
        super::POOLS_ANNOTATION => Field::PoolsCarrier,
        super::MARKER_ANNOTATION => Field::Marker,
        _ => Field::Carried,
    }
}

impl<'a> Metadata<'a> {
    pub(super) fn new(index: &'a Index, text: &'a [u8]) -> Self {
        let metadata = index.top.get(Field::Metadata).filter(|_| !index.metadata.present);
        let annotations = match index.metadata.get(Field::Annotations) {
            None => Place::Absent,
            Some(_) if index.annotations.present => Place::Object,
            Some(other) => Place::Other(Cow::Borrowed(other.value(text))),
        };
        Self {
            index,
            text,
            other: metadata.map(|e| Cow::Borrowed(e.value(text))),
            annotations,
            removed: 0,
            set: Vec::new(),
            changed: false,
        }
    }

    /// The JSON text of one of our annotations.
    pub(super) fn get(&self, key: &'static str) -> Option<&[u8]> {
        let name = name_of(key);
        if let Some((_, _, value)) = self.set.iter().find(|(_, n, _)| *n == name) {
            return Some(value);
        }
        if self.removed & name.bit() != 0 {
            return None;
        }
        self.index.annotations.get(name).map(|e| e.value(self.text))
    }

    /// Removes one of our annotations; an `annotations` that becomes empty by it goes too.
    pub(super) fn remove(&mut self, key: &'static str) {
        if self.get(key).is_none() {
            return;
        }
        let name = name_of(key);
        self.changed = true;
        self.removed |= name.bit();
        self.set.retain(|(_, n, _)| *n != name);
        if self.has_no_annotations() {
            self.annotations = Place::Absent;
        }
    }

    /// Sets one of our annotations to a JSON text.
    pub(super) fn set(&mut self, key: &'static str, value: Vec<u8>) {
        let name = name_of(key);
        self.changed = true;
        self.other = None;
        self.annotations = Place::Object;
        self.removed |= name.bit();
        self.set.retain(|(_, n, _)| *n != name);
        self.set.push((key, name, value));
    }

    fn has_no_annotations(&self) -> bool {
        let annotations = &self.index.annotations;
        let gone = (self.removed & annotations.seen).count_ones() as usize;
        self.set.is_empty() && annotations.entries.len() == gone
    }

    fn has_other_members(&self) -> bool {
        let metadata = &self.index.metadata;
        metadata.entries.len() > usize::from(metadata.has(Field::Annotations.bit()))
    }

    /// Remembers a place that writing annotations is about to hide.
    pub(super) fn carry_place(&self, carried: &mut Carried) {
        match (&self.other, &self.annotations) {
            (Some(value), _) => carried.push("/metadata", value),
            (None, Place::Other(value)) => carried.push("/metadata/annotations", value),
            (None, Place::Absent | Place::Object) => {}
        }
    }

    /// Restores a carried value. Returns `false` if the pointer is not handled here or the value is invalid there.
    pub(super) fn put_back(&mut self, pointer: &Pointer, value: &[u8]) -> bool {
        match pointer {
            Pointer::Annotation(key) => self.set(key, value.to_vec()),
            Pointer::Spec(_) | Pointer::Storage(_) => return false,
            // An object there hides nothing, so none is carried.
            Pointer::Metadata | Pointer::Annotations if Shape::of(value).is_object() => return false,
            // The live object wins where it says something.
            _ if self.other.is_some() || self.annotations != Place::Absent => {}
            Pointer::Annotations => self.annotations = Place::Other(Cow::Owned(value.to_vec())),
            Pointer::Metadata if self.has_other_members() => {}
            Pointer::Metadata => self.other = Some(Cow::Owned(value.to_vec())),
        }
        self.changed = true;
        true
    }

    /// Writes `metadata` as a member: at its place in the source, or at the end if the source had none.
    pub(super) fn write(&self, members: &mut Members<'_>) {
        match (self.index.top.get(Field::Metadata), &self.other) {
            (Some(entry), _) if !self.changed => members.member(entry.member(self.text)),
            (_, Some(value)) => members.pair("metadata", value),
            (_, None) => {
                let mut inner = members.open("metadata");
                let mut written = false;
                for entry in &self.index.metadata.entries {
                    if entry.name == Field::Annotations {
                        self.write_annotations(&mut inner);
                        written = true;
                    } else {
                        inner.member(entry.member(self.text));
                    }
                }
                if !written {
                    self.write_annotations(&mut inner);
                }
                inner.close();
            }
        }
    }

    fn write_annotations(&self, members: &mut Members<'_>) {
        match &self.annotations {
            Place::Absent => {}
            Place::Other(value) => members.pair("annotations", value),
            Place::Object => {
                let mut inner = members.open("annotations");
                for entry in &self.index.annotations.entries {
                    if self.removed & entry.name.bit() == 0 || entry.name == Field::Other {
                        inner.member(entry.member(self.text));
                    }
                }
                for (key, _, value) in &self.set {
                    inner.pair(key, value);
                }
                inner.close();
            }
        }
    }
}
