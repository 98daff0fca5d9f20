//! A serde deserializer built on the conversion's JSON scanner. It validates and skips unused values sixteen bytes at a
//! time, whereas `serde_json` examines every byte.
//!
//! It accepts the same input as `serde_json`, except for an array in place of a struct. Its errors never quote the input.

use std::borrow::Cow;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::value::BorrowedStrDeserializer;
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::resources::convert::scan::{Key, ScanError, Scanner};

/// Why a text was not read, and where.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Error {
    /// The byte offset, or `None` until a caller that knows it fills it in.
    at: Option<usize>,
    /// Broken JSON, not only another shape.
    syntax: bool,
}

impl Error {
    fn shape(at: usize) -> Self {
        Self { at: Some(at), syntax: false }
    }

    fn or_at(self, at: usize) -> Self {
        Self { at: self.at.or(Some(at)), ..self }
    }

    /// Whether the text is invalid JSON, as opposed to JSON of an unexpected shape.
    pub const fn is_syntax(&self) -> bool {
        self.syntax
    }

    /// Line and column in `text`, from 1; the column counts bytes.
    pub fn position(&self, text: &str) -> (usize, usize) {
        let before = text.as_bytes();
        let before = before.get(..self.at.unwrap_or(0).min(before.len())).unwrap_or_default();
        let mut lines = before.split(|&b| b == b'\n');
        (lines.clone().count(), lines.next_back().map_or(0, <[u8]>::len) + 1)
    }
}

impl std::fmt::Display for Error {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.syntax { "not JSON" } else { "JSON of another shape" })
    }
}

impl std::error::Error for Error {}

impl de::Error for Error {
    /// The message is dropped: serde quotes values of the text in it.
    fn custom<T: std::fmt::Display>(_: T) -> Self {
        Self { at: None, syntax: false }
    }
}

impl From<ScanError> for Error {
    fn from(error: ScanError) -> Self {
        Self { at: Some(error.at), syntax: true }
    }
}

/// A string that borrows from the JSON where it holds no escape. A `Cow` within an `Option` does not: serde copies it, whatever
/// the field's attribute says.
#[derive(Debug, Default, Deserialize)]
pub struct Text<'a>(#[serde(borrow)] pub Cow<'a, str>);

impl std::ops::Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// A value as written in the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Raw<'a>(pub &'a str);

/// By this name the reader below knows that the text is wanted. No other deserializer gives it.
const RAW: &str = "holdfast::Raw";

impl<'de: 'a, 'a> Deserialize<'de> for Raw<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read;
        impl<'de> Visitor<'de> for Read {
            type Value = Raw<'de>;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("the text of a value")
            }
            fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Raw<'de>, E> {
                Ok(Raw(text))
            }
        }
        deserializer.deserialize_newtype_struct(RAW, Read)
    }
}

/// A value as written in the text, which the same scan also parses as a `T`. A failure is reported only when the `T` is
/// requested.
#[derive(Debug)]
pub(crate) struct Ahead<'a, T> {
    pub text: &'a str,
    read: Option<T>,
}

/// As [`RAW`].
const AHEAD: &str = "holdfast::Ahead";

impl<'a, T: Deserialize<'a>> Ahead<'a, T> {
    /// Wraps a text that has not been scanned yet.
    pub const fn unread(text: &'a str) -> Self {
        Self { text, read: None }
    }

    /// As [`from_str`] of the text: an error says where within it.
    pub fn read(self) -> Result<T, Error> {
        self.read.map_or_else(|| from_str(self.text), Ok)
    }
}

impl<'de: 'a, 'a, T: Deserialize<'de>> Deserialize<'de> for Ahead<'a, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Read<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Read<T> {
            type Value = Ahead<'de, T>;
            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a value and its text")
            }
            fn visit_seq<A: SeqAccess<'de>>(self, mut both: A) -> Result<Self::Value, A::Error> {
                let read = both.next_element()?;
                let text = both.next_element()?.ok_or_else(|| de::Error::invalid_length(1, &self))?;
                Ok(Ahead { text, read })
            }
        }
        deserializer.deserialize_newtype_struct(AHEAD, Read(PhantomData))
    }
}

/// Reads one value, with nothing but white space around it.
///
/// # Errors
/// The text is no JSON, or not that of a `T`.
pub fn from_str<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, Error> {
    let mut reader = Reader { scanner: Scanner::new(text.as_bytes()), text, remaining_depth: MAX_DEPTH };
    reader.scanner.space();
    let value = T::deserialize(&mut reader)?;
    if reader.scanner.at_end() {
        Ok(value)
    } else {
        Err(ScanError { at: reader.scanner.pos, what: "text after the value" }.into())
    }
}

/// Appends a text as a JSON string.
pub fn write_string(text: &str, out: &mut Vec<u8>) {
    crate::resources::convert::write_string(out, text.as_bytes());
}

/// The maximum nesting of parsed values, as in `serde_json`, because each level is a call. Skipped values use no stack.
const MAX_DEPTH: usize = 127;

/// A reader that is positioned at a value.
struct Reader<'a> {
    scanner: Scanner<'a>,
    text: &'a str,
    /// Levels that are left.
    remaining_depth: usize,
}

impl<'a> Reader<'a> {
    /// Skips a value: its text.
    fn skip(&mut self) -> Result<&'a str, Error> {
        let start = self.scanner.pos;
        self.scanner.value()?;
        Ok(self.between(start, self.scanner.pos))
    }

    /// Reads the string that begins here.
    fn string(&mut self) -> Result<Unescaped<'a>, Error> {
        if let Some((from, to)) = self.scanner.plain_string() {
            return Ok(Unescaped(Cow::Borrowed(self.between(from, to))));
        }
        let start = self.scanner.pos;
        self.scanner.value()?;
        unescaped(self.between(start + 1, self.scanner.pos - 1), start)
    }

    /// Reads the key that begins here, and its colon.
    fn key(&mut self) -> Result<Unescaped<'a>, Error> {
        if let Some((from, to)) = self.scanner.plain_key() {
            return Ok(Unescaped(Cow::Borrowed(self.between(from, to))));
        }
        let Key { start, raw } = self.scanner.key()?;
        unescaped(self.between(start + 1, start + 1 + raw.len()), start)
    }

    /// Reads what is one level deeper.
    fn deeper<T>(&mut self, read: impl FnOnce(Within<'_, 'a>) -> Result<T, Error>) -> Result<T, Error> {
        let remaining_depth = self.remaining_depth;
        self.remaining_depth =
            remaining_depth.checked_sub(1).ok_or(Error { at: Some(self.scanner.pos), syntax: true })?;
        let value = read(Within { reader: self, begun: false });
        self.remaining_depth = remaining_depth;
        value
    }

    /// The scanner stops only at ASCII, so these are boundaries of characters.
    fn between(&self, start: usize, end: usize) -> &'a str {
        self.text.get(start..end).unwrap_or_default()
    }
}

/// The string whose content, escapes as they are, is `raw` and begins at `start`.
fn unescaped(raw: &str, start: usize) -> Result<Unescaped<'_>, Error> {
    // A text is UTF-8 already: what conversion checks of its bytes would be checked again.
    if !raw.as_bytes().contains(&b'\\') {
        return Ok(Unescaped(Cow::Borrowed(raw)));
    }
    // A lone surrogate is not a valid string.
    crate::resources::convert::unescape(raw.as_bytes())
        .map(Unescaped)
        .ok_or(Error { at: Some(start), syntax: true })
}

/// A string that was read.
struct Unescaped<'a>(Cow<'a, str>);

impl<'de> Deserializer<'de> for Unescaped<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
            Cow::Owned(text) => visitor.visit_string(text),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let start = self.scanner.pos;
        let value = match self.scanner.peek() {
            b'{' => self.deeper(|within| visitor.visit_map(within)),
            b'[' => self.deeper(|within| visitor.visit_seq(within)),
            b'"' => self.string().and_then(|text| text.deserialize_any(visitor)),
            b'n' => self.skip().and_then(|_| visitor.visit_unit()),
            b't' | b'f' => self.skip().and_then(|word| visitor.visit_bool(word == "true")),
            _ => {
                let digits = self.skip()?;
                let number: serde_json::Number =
                    serde_json::from_str(digits).map_err(|_| Error { at: Some(start), syntax: true })?;
                number.deserialize_any(visitor).map_err(|_| Error::shape(start))
            }
        };
        value.map_err(|e| e.or_at(start))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.scanner.peek() == b'n' {
            self.skip()?;
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        match name {
            RAW => visitor.visit_borrowed_str(self.skip()?),
            AHEAD => visitor.visit_seq(Both { start: self.scanner.pos, reader: self, tried: false }),
            _ => visitor.visit_newtype_struct(self),
        }
    }

    /// Only from an object. From an array serde would take the fields in their order, and not stop where it ends.
    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let start = self.scanner.pos;
        if self.scanner.peek() != b'{' {
            self.scanner.value()?;
            return Err(Error::shape(start));
        }
        self.deeper(|within| visitor.visit_map(within)).map_err(|e| e.or_at(start))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.scanner.value()?;
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map enum identifier
    }
}

/// The parts of an [`Ahead`]: the parsed value, or none if it has another type, and then its text.
struct Both<'r, 'a> {
    reader: &'r mut Reader<'a>,
    start: usize,
    tried: bool,
}

impl<'de> SeqAccess<'de> for Both<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if std::mem::replace(&mut self.tried, true) {
            let text = self.reader.between(self.start, self.reader.scanner.pos);
            return seed.deserialize(BorrowedStrDeserializer::new(text)).map(Some);
        }
        // A caller that requests the value gets this error by parsing the text again.
        let read = seed.deserialize(&mut *self.reader).ok();
        if read.is_none() {
            self.reader.scanner.pos = self.start;
            self.reader.scanner.value()?;
        }
        Ok(read)
    }
}

/// A reader inside an object or array, after its opening bracket or after a value.
struct Within<'r, 'a> {
    reader: &'r mut Reader<'a>,
    begun: bool,
}

impl Within<'_, '_> {
    /// Goes on to the next member or element; `false` at the end, which is then behind.
    fn next(&mut self, end: u8) -> Result<bool, Error> {
        let scanner = &mut self.reader.scanner;
        if !self.begun {
            // The bracket.
            scanner.pos += 1;
        }
        Ok(scanner.next(!std::mem::replace(&mut self.begun, true), end)?)
    }
}

impl<'de> MapAccess<'de> for Within<'_, 'de> {
    type Error = Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, Error> {
        if !self.next(b'}')? {
            return Ok(None);
        }
        let start = self.reader.scanner.pos;
        seed.deserialize(self.reader.key()?).map(Some).map_err(|e| e.or_at(start))
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, Error> {
        seed.deserialize(&mut *self.reader)
    }
}

impl<'de> SeqAccess<'de> for Within<'_, 'de> {
    type Error = Error;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        if self.next(b']')? { seed.deserialize(&mut *self.reader).map(Some) } else { Ok(None) }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use proptest::prelude::*;
    use serde::de::IgnoredAny;
    use serde_json::Value;

    use super::*;

    /// Of every kind that the views and the envelope have.
    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Shape<'a> {
        #[serde(borrow)]
        text: Option<Cow<'a, str>>,
        number: Option<i64>,
        flag: Option<bool>,
        anything: Option<IgnoredAny>,
        list: Option<Vec<IgnoredAny>>,
        #[serde(borrow)]
        inner: Option<Box<Shape<'a>>>,
        #[serde(borrow)]
        map: Option<std::collections::BTreeMap<Name<'a>, Option<Name<'a>>>>,
    }

    #[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
    struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

    fn as_serde_json_does(text: &str) {
        let ours = from_str::<Shape<'_>>(text);
        match serde_json::from_str::<Shape<'_>>(text) {
            Ok(theirs) => assert_eq!(ours, Ok(theirs), "{text}"),
            Err(error) => {
                let ours = ours.expect_err(text);
                let shape = error.classify() == serde_json::error::Category::Data;
                // A later syntax error may be found before or after a shape error.
                assert!(!ours.is_syntax() || !shape || from_str::<IgnoredAny>(text).is_err(), "{text}");
            }
        }
        assert_eq!(from_str::<Value>(text).ok(), serde_json::from_str::<Value>(text).ok(), "{text}");
    }

    #[test]
    fn texts_are_read_as_serde_json_reads_them() {
        for text in [
            r#"{"text":"a","number":-3,"flag":true,"anything":{"a":[1,2.5,{}]},"list":[1,"b",null],"inner":{"text":"é\n"}}"#,
            r#" { "te\u0078t" : "\ud83d\ude00" , "other" : [ ] } "#,
            r#"{"text":null,"number":null,"flag":null,"anything":null,"list":null,"inner":null}"#,
            r#"{"map":{"a":"b","c\u0064":null}}"#,
            r#"{"map":{"a":1}}"#,
            r#"{"text":"a","text":"b"}"#,
            r#"{"number":1.5}"#,
            r#"{"number":99999999999999999999}"#,
            r#"{"number":"1"}"#,
            r#"{"number":-0}"#,
            r#"{"number":1e2}"#,
            r#"{"number":18446744073709551615}"#,
            r#"{"inner":[null,1,true]}"#,
            r#"{"flag":0}"#,
            r#"{"list":{}}"#,
            r#"{"inner":[]}"#,
            r#"{"text":"\ud83d"}"#,
            r#"{"\ud83d":1}"#,
            r#"{"other":"\ud83d"}"#,
            r#"{"a":1}x"#,
            r#"{"a":1,}"#,
            r#"{"list":[1,]}"#,
            r#"{"list":[1 2]}"#,
            "null",
            "[]",
            "",
            " ",
            "{",
            r#"{"text":"#,
        ] {
            as_serde_json_does(text);
        }
    }

    #[test]
    fn what_is_wanted_may_be_nested_as_deep_as_in_serde_json_and_what_is_skipped_deeper() {
        let nested = |depth: usize| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        for depth in [1, 126, 127, 128, 129, 100_000] {
            as_serde_json_does(&nested(depth));
        }
        assert!(from_str::<IgnoredAny>(&nested(10_000)).is_ok());
        assert!(from_str::<Raw<'_>>(&nested(20_000)).unwrap_err().is_syntax());
    }

    #[test]
    fn a_raw_value_is_its_text() {
        #[derive(Deserialize)]
        struct Of<'a> {
            #[serde(borrow)]
            a: Option<Raw<'a>>,
            #[serde(borrow)]
            b: Option<Raw<'a>>,
        }
        let of: Of<'_> = from_str(r#"{"a": {"é": [1, "\n"]} ,"b":null}"#).unwrap();
        assert_eq!(of.a, Some(Raw(r#"{"é": [1, "\n"]}"#)));
        assert_eq!(of.b, None);
    }

    #[test]
    fn an_array_is_no_struct_whatever_its_length() {
        #[derive(Debug, Default, Deserialize)]
        #[serde(default)]
        struct Two {
            _one: Option<i64>,
            _other: Option<i64>,
        }
        for text in ["[[]]", "[[],1]", "[[1],2]", "[[1,2]]", "[[1,2,3]]"] {
            assert_eq!(from_str::<Vec<Two>>(text).unwrap_err(), Error::shape(1), "{text}");
        }
    }

    /// Read ahead, `a` is what it is when it is skipped first and read from its text afterwards.
    fn as_in_two_scans(text: &str) {
        #[derive(Deserialize)]
        struct Of<A> {
            a: A,
            behind: i64,
        }
        let one = from_str::<Of<Ahead<'_, Shape<'_>>>>(text).map(|of| (of.a.text, of.a.read(), of.behind));
        let two = from_str::<Of<Raw<'_>>>(text).map(|of| (of.a.0, from_str(of.a.0), of.behind));
        assert_eq!(one, two, "{text}");
    }

    #[test]
    fn a_value_is_read_ahead_with_its_text_and_one_of_another_shape_is_passed_over() {
        let ahead = |text| from_str::<Vec<Ahead<'_, Shape<'_>>>>(text).unwrap();
        let both = ahead(r#"[ {"number": 1} , {"flag": true, "number": "1", "text": "a"} ]"#);
        assert_eq!((both[0].text, both[0].read.as_ref().unwrap().number), (r#"{"number": 1}"#, Some(1)));
        assert!(both[1].read.is_none() && both[1].text.ends_with(r#""a"}"#));
        for a in ["{}", "null", "[]", "[1]", "1", r#"{"text":"\ud83d"}"#, r#"{"text":}"#, r#"{"inner":[]}"#] {
            as_in_two_scans(&format!(r#"{{"a": {a} ,"behind":7}}"#));
        }
    }

    #[test]
    fn a_string_is_the_same_wherever_its_escape_and_its_end_lie() {
        for length in 0..40 {
            for special in ["", "é", r"\n", r#"\""#, r"\\", "\n", "\\"] {
                let string = format!("{}{special}", "a".repeat(length));
                for (colon, behind) in [(":", 0), (":", 20), (" : ", 20)] {
                    let map = format!(r#"{{"map":{{"{string}"{colon}"{string}"}}}}{}"#, " ".repeat(behind));
                    as_serde_json_does(&map);
                }
            }
        }
    }

    #[test]
    fn an_error_says_where_and_quotes_nothing() {
        let text = "{\n  \"text\": \"fine\",\n  \"flag\": \"secret\"\n}";
        let error = from_str::<Shape<'_>>(text).unwrap_err();
        assert_eq!(error.position(text), (3, 11));
        assert!(!error.is_syntax() && !format!("{error} {error:?}").contains("secret"));
        let text = "{\"text\": secret}";
        let error = from_str::<Shape<'_>>(text).unwrap_err();
        assert_eq!((error.is_syntax(), error.position(text)), (true, (1, 10)));
    }

    proptest! {
        #[test]
        fn the_parser_agrees_with_serde_json_on_any_damaged_text(
            at in any::<prop::sample::Index>(), with in "[\\[\\]{}:,\"\\\\u0-9a-d \n.é-]{0,3}", cut in 0usize..4,
        ) {
            let mut text = r#"{"text":"a\"b","number":-12,"flag":false,"anything":{"k":[1,{"x":null}]},"list":[true,"s"],"inner":{"number":7,"map":{"a":"é","b":null}}}"#.to_owned();
            let from = at.index(text.len());
            if text.is_char_boundary(from) && text.is_char_boundary((from + cut).min(text.len())) {
                text.replace_range(from..(from + cut).min(text.len()), &with);
            }
            as_serde_json_does(&text);
            as_in_two_scans(&format!(r#"{{"a":{text},"behind":7}}"#));
        }
    }
}
