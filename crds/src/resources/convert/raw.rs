//! Conversion on text: members move as byte ranges, nothing below them is parsed into a tree.

use std::borrow::Cow;

use super::error::object_name;
use super::index::{Entry, Field, Index, Level, unescape};
use super::metadata::Metadata;
use super::scan::{ScanError, Scanner, specials};
use super::{ConvertError, MAX_ANNOTATIONS, MAX_OBJECT, Problem, Version};

mod down;
mod up;

/// Converts objects one after the other and keeps its memory between them.
#[derive(Debug, Default)]
pub struct Converter {
    index: Index,
}

/// A value in a stream that could not be converted.
#[derive(Debug)]
pub(super) enum Failed {
    /// The text itself is at fault; nothing after it can be read.
    Text(ScanError),
    /// The object is invalid. The scanner is positioned after it.
    Object(ConvertError),
}

impl Converter {
    /// Converts the JSON text of one object and appends the result to `out`; on an error `out` is as it was.
    pub fn convert(&mut self, object: &[u8], to: Version, out: &mut Vec<u8>) -> Result<(), ConvertError> {
        check_text(object).map_err(|p| ConvertError::new("the object", p))?;
        let start = out.len();
        let mut scanner = Scanner::new(object);
        scanner.space();
        match self.convert_next(&mut scanner, to, out) {
            Ok(()) if scanner.at_end() => Ok(()),
            Ok(()) => {
                out.truncate(start);
                let problem = ScanError { at: scanner.pos, what: "text after the object" }.into();
                Err(ConvertError::new(self.name(object), problem))
            }
            Err(Failed::Object(error)) => Err(error),
            Err(Failed::Text(error)) => Err(ConvertError::new("the object", error.into())),
        }
    }

    /// Converts the value at the scanner's position. On an error `out` is as it was.
    pub(super) fn convert_next(
        &mut self,
        scanner: &mut Scanner<'_>,
        to: Version,
        out: &mut Vec<u8>,
    ) -> Result<(), Failed> {
        let start = scanner.pos;
        if scanner.peek() != b'{' {
            scanner.value().map_err(Failed::Text)?;
            let found = type_name(scanner.slice(start, scanner.pos));
            return Err(Failed::Object(ConvertError::new("the object", Problem::NotAnObject(found))));
        }
        let text = scanner.text();
        if let Err(error) = scanner.within(MAX_OBJECT, |s| self.index.read(s)) {
            // It is broken, or was cut off there.
            scanner.pos = start;
            scanner.value().map_err(Failed::Text)?;
            let length = scanner.pos - start;
            if length <= MAX_OBJECT {
                return Err(Failed::Text(error));
            }
            // The names before the truncation were read.
            return Err(Failed::Object(ConvertError::new(self.name(text), Problem::TooLarge(length))));
        }
        let length = out.len();
        self.convert_indexed(text, (start, scanner.pos), to, out).map_err(|problem| {
            out.truncate(length);
            Failed::Object(ConvertError::new(self.name(text), problem))
        })
    }

    /// Appends `object` with another `apiVersion` and no other change.
    pub(super) fn rename_version(
        &mut self,
        object: &[u8],
        api_version: &'static str,
        out: &mut Vec<u8>,
    ) -> Result<(), ScanError> {
        self.index.read(&mut Scanner::new(object))?;
        let mut members = Members::begin(out);
        for entry in &self.index.top.entries {
            match entry.name {
                Field::ApiVersion => members.text("apiVersion", api_version),
                _ => members.member(entry.member(object)),
            }
        }
        members.close();
        Ok(())
    }

    fn convert_indexed(
        &self,
        text: &[u8],
        span: (usize, usize),
        to: Version,
        out: &mut Vec<u8>,
    ) -> Result<(), Problem> {
        let value = |name| self.index.top.get(name).map(|e| e.value(text)).unwrap_or_default();
        if value(Field::Kind) != br#""GarageCluster""# {
            let kind = string(value(Field::Kind)).unwrap_or_default();
            if kind != "GarageCluster" {
                return Err(Problem::UnknownKind(kind.into_owned()));
            }
        }
        let api_version = string(value(Field::ApiVersion)).unwrap_or_default();
        let from = Version::from_api_version(&api_version)
            .ok_or_else(|| Problem::UnknownVersion(api_version.clone().into_owned()))?;
        match to {
            _ if from == to => out.extend_from_slice(text.get(span.0..span.1).unwrap_or_default()),
            // Without a spec nothing moves, and what our annotations hold has no place: they stay as they are. While it
            // applies an object the API server sends what is left without the fields of one manager.
            _ if !self.index.spec.present => {
                let metadata = Metadata::new(&self.index, text);
                write_object(&self.index, text, to, &metadata, out, |spec, members| {
                    members.member(spec.member(text));
                });
            }
            Version::V1beta2 => up::up(&self.index, text, out)?,
            Version::V1beta1 => down::down(&self.index, text, out),
        }
        Ok(())
    }

    fn name(&self, text: &[u8]) -> String {
        let field = |level: &Level, name| level.get(name).and_then(|e| string(e.value(text)));
        object_name(
            field(&self.index.top, Field::Kind).as_deref().unwrap_or_default(),
            field(&self.index.metadata, Field::Namespace).as_deref(),
            field(&self.index.metadata, Field::ObjectName).as_deref(),
        )
    }
}

/// Checks a whole text before scanning: it must be valid UTF-8, and its offsets must fit.
pub(super) fn check_text(text: &[u8]) -> Result<(), Problem> {
    if let Err(error) = std::str::from_utf8(text) {
        let at = error.valid_up_to();
        return Err(ScanError { at, what: "not UTF-8" }.into());
    }
    if u32::try_from(text.len()).is_err() {
        return Err(ScanError { at: 0, what: "larger than 4 GiB" }.into());
    }
    Ok(())
}

/// The string that a JSON text holds; `None` if it holds something else.
pub(super) fn string(value: &[u8]) -> Option<Cow<'_, str>> {
    unescape(value.strip_prefix(b"\"")?.strip_suffix(b"\"")?)
}

/// The type name of a valid JSON text.
fn type_name(text: &[u8]) -> &'static str {
    match text.iter().find(|b| !b.is_ascii_whitespace()) {
        Some(b'{') => "an object",
        Some(b'[') => "an array",
        Some(b'"') => "a string",
        Some(b't' | b'f') => "a boolean",
        Some(b'n') => "null",
        _ => "a number",
    }
}

/// Whether a member is there and not null.
fn some(level: &Level, name: Field, text: &[u8]) -> bool {
    level.get(name).is_some_and(|e| e.value(text) != b"null")
}

/// Whether `replicas` is absent, null or a zero.
fn no_replicas(level: &Level, text: &[u8]) -> bool {
    level.get(Field::Replicas).is_none_or(|e| {
        let value = e.value(text);
        value == b"null"
            || value == b"0"
            || std::str::from_utf8(value).ok().and_then(|v| v.parse::<f64>().ok()) == Some(0.0)
    })
}

/// Writes the members of a JSON object.
pub(super) struct Members<'o> {
    out: &'o mut Vec<u8>,
    first: bool,
}

impl<'o> Members<'o> {
    /// Begins an object.
    pub(super) fn begin(out: &'o mut Vec<u8>) -> Self {
        out.push(b'{');
        Self { out, first: true }
    }

    #[inline]
    fn comma(&mut self) {
        if self.first {
            self.first = false;
        } else {
            self.out.push(b',');
        }
    }

    /// A member as written in a text.
    #[inline]
    pub(super) fn member(&mut self, text: &[u8]) {
        self.comma();
        self.out.extend_from_slice(text);
    }

    #[inline]
    fn key(&mut self, key: &str) {
        self.comma();
        self.out.push(b'"');
        self.out.extend_from_slice(key.as_bytes());
        self.out.extend_from_slice(b"\":");
    }

    /// A member with a key that needs no escapes.
    pub(super) fn pair(&mut self, key: &'static str, value: &[u8]) {
        self.key(key);
        self.out.extend_from_slice(value);
    }

    /// A member with any key.
    pub(super) fn pair_escaped(&mut self, key: &str, value: &[u8]) {
        self.comma();
        write_string(self.out, key.as_bytes());
        self.out.push(b':');
        self.out.extend_from_slice(value);
    }

    /// A member whose key and value need no escapes.
    pub(super) fn text(&mut self, key: &'static str, value: &'static str) {
        self.key(key);
        self.out.push(b'"');
        self.out.extend_from_slice(value.as_bytes());
        self.out.push(b'"');
    }

    /// A member that is an object.
    pub(super) fn open(&mut self, key: &'static str) -> Members<'_> {
        self.key(key);
        Members::begin(self.out)
    }

    /// Ends the object.
    pub(super) fn close(self) {
        self.out.push(b'}');
    }
}

/// Writes an indexed object in another version, with what `spec` writes in place of its spec.
fn write_object(
    index: &Index,
    text: &[u8],
    to: Version,
    metadata: &Metadata<'_>,
    out: &mut Vec<u8>,
    spec: impl Fn(Entry, &mut Members<'_>),
) {
    let mut members = Members::begin(out);
    for &entry in &index.top.entries {
        match entry.name {
            Field::ApiVersion => members.text("apiVersion", to.api_version()),
            Field::Metadata => metadata.write(&mut members),
            Field::Spec => spec(entry, &mut members),
            _ => members.member(entry.member(text)),
        }
    }
    if !index.top.has(Field::Metadata.bit()) {
        metadata.write(&mut members);
    }
    members.close();
}

/// What a byte becomes in a JSON string: 0 itself, `u` a `\\u` escape, anything else a backslash and that.
const ESCAPES: [u8; 256] = {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 0x20 {
        table[byte] = b'u';
        byte += 1;
    }
    table[b'\n' as usize] = b'n';
    table[b'\r' as usize] = b'r';
    table[b'\t' as usize] = b't';
    table[b'"' as usize] = b'"';
    table[b'\\' as usize] = b'\\';
    table
};

/// Writes a text as a JSON string.
///
/// The input is mostly JSON itself, which needs an escape every few bytes. So this examines sixteen bytes at a time, and copies
/// the run between two escapes as sixteen bytes and truncates it, which is cheaper than a short copy.
pub(crate) fn write_string(out: &mut Vec<u8>, text: &[u8]) {
    out.reserve(text.len() + text.len() / 4 + 18);
    out.push(b'"');
    // All before `done` is written; all before `at` is looked at.
    let (mut done, mut at) = (0, 0);
    while let Some(chunk) = text.get(at..).and_then(|t| t.first_chunk::<16>()) {
        let mut marks = specials(*chunk);
        while marks != 0 {
            let mark = at + marks.trailing_zeros() as usize;
            marks &= marks - 1;
            write_plain(out, text, done, mark);
            write_escaped(out, text.get(mark).copied().unwrap_or_default());
            done = mark + 1;
        }
        at += 16;
        write_plain(out, text, done, at);
        done = at;
    }
    for &byte in text.get(done..).unwrap_or_default() {
        write_escaped(out, byte);
    }
    out.push(b'"');
}

/// The content of a string that escapes only quotes and backslashes, as JSON within JSON does. `None` for any other string.
pub(super) fn without_backslashes(text: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(text.len() + 16);
    let (whole, rest) = text.as_chunks::<16>();
    let last = std::array::from_fn(|at| rest.get(at).copied().unwrap_or(b' '));
    // The mark of the byte behind a backslash, which may be the first of the next sixteen.
    let mut escaped = 0;
    for (at, chunk) in (0..).step_by(16).zip(whole.iter().chain([&last])) {
        let mut marks = specials(*chunk) & !(std::mem::take(&mut escaped) >> 16);
        let mut done = at;
        while marks != 0 {
            let mark = at + marks.trailing_zeros() as usize;
            let [b'\\', b'"' | b'\\', ..] = text.get(mark..)? else { return None };
            escaped = 2u32 << marks.trailing_zeros();
            marks &= (marks - 1) & !escaped;
            write_plain(&mut out, text, done, mark);
            done = mark + 1;
        }
        write_plain(&mut out, text, done, text.len().min(at + 16));
    }
    Some(out)
}

/// Appends `text[from..to]`, at most sixteen bytes.
#[inline]
fn write_plain(out: &mut Vec<u8>, text: &[u8], from: usize, to: usize) {
    match text.get(from..).and_then(|t| t.first_chunk::<16>()) {
        Some(chunk) => {
            let length = out.len() + (to - from);
            out.extend_from_slice(chunk);
            out.truncate(length);
        }
        None => out.extend_from_slice(text.get(from..to).unwrap_or_default()),
    }
}

/// Appends a byte of a JSON string, escaped if it must be.
#[inline]
fn write_escaped(out: &mut Vec<u8>, byte: u8) {
    const HEX: [u8; 16] = *b"0123456789abcdef";
    match ESCAPES[usize::from(byte)] {
        0 => out.push(byte),
        b'u' => {
            let digit = |n: u8| HEX[usize::from(n & 15)];
            out.extend_from_slice(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte)]);
        }
        letter => out.extend_from_slice(&[b'\\', letter]),
    }
}

/// A text as a JSON string.
fn quoted(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    write_string(&mut out, text);
    out
}

/// Values without a place in the target version, by JSON pointer: the text of an object that is not closed yet. Usually
/// empty.
#[derive(Default)]
pub(super) struct Carried(Vec<u8>);

impl Carried {
    pub(super) fn push(&mut self, pointer: &str, value: &[u8]) {
        self.0.push(if self.is_empty() { b'{' } else { b',' });
        write_string(&mut self.0, pointer.as_bytes());
        self.0.push(b':');
        self.0.extend_from_slice(value);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The annotation's value as a JSON string.
    pub(super) fn into_json(mut self) -> Vec<u8> {
        self.0.push(b'}');
        quoted(&self.0)
    }
}

/// The pointer to a flat field of spec.
fn flat_pointer(name: Field) -> String {
    let at = (name as usize).wrapping_sub(Field::Replicas as usize);
    format!("/spec/{}", super::fields::FLAT.get(at).unwrap_or(&""))
}

/// One of our annotations as it was found: nothing (absent, null or empty), a text, or damaged.
fn annotation_text<'a>(value: Option<&'a [u8]>, key: &'static str) -> Result<Option<Cow<'a, str>>, Problem> {
    match value {
        None | Some(b"null" | b"\"\"") => Ok(None),
        Some(value) if value.starts_with(b"\"") => string(value)
            .map(Some)
            .ok_or_else(|| Problem::DamagedAnnotation(key, "its value is not valid Unicode".into())),
        Some(_) => Err(Problem::DamagedAnnotation(key, "its value is not a string".into())),
    }
}

/// The members of the JSON object that [`super::CARRIED_ANNOTATION`] holds.
fn carried_members(text: &str) -> Result<Vec<(String, Vec<u8>)>, Problem> {
    let damaged = |why: String| Problem::DamagedAnnotation(super::CARRIED_ANNOTATION, why);
    if text.len() > MAX_ANNOTATIONS {
        return Err(damaged(format!(
            "it has {} bytes, more than an object's annotations may have",
            text.len()
        )));
    }
    let mut scanner = Scanner::new(text.as_bytes());
    scanner.space();
    if scanner.peek() != b'{' {
        scanner.value().map_err(|e| damaged(format!("not JSON: {e}")))?;
        return Err(damaged(format!(
            "expected the JSON text of an object, found {}",
            type_name(text.as_bytes())
        )));
    }
    let mut members: Vec<(String, Vec<u8>)> = Vec::new();
    let mut at = std::collections::HashMap::new();
    scanner
        .object(|s, key| {
            let start = s.pos;
            s.value()?;
            let value = s.slice(start, s.pos).to_vec();
            let name = unescape(key.raw)
                .ok_or(ScanError { at: key.start, what: "a key that is not valid Unicode" })?
                .into_owned();
            // For a duplicate key, the last value wins.
            let known: usize = *at.entry(name.clone()).or_insert(members.len());
            match members.get_mut(known) {
                Some((_, old)) => *old = value,
                None => members.push((name, value)),
            }
            Ok::<(), ScanError>(())
        })
        .map_err(|e| damaged(format!("not JSON: {e}")))?;
    if !scanner.at_end() {
        return Err(damaged("not JSON: text after the value".into()));
    }
    Ok(members)
}
