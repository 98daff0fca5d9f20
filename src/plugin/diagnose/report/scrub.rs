//! Removes secrets from text: the values that are known, in their usual encodings, and whatever has the form of a credential.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::Write as _;

use aho_corasick::AhoCorasick;
use base64::Engine as _;
use regex_lite::{Captures, Regex};
use serde_json::Value;

use super::redact::is_key_id;
use crate::Failure;

/// What takes the place of a secret.
pub(super) const REDACTED: &str = "REDACTED";
/// A shorter value would be found everywhere by chance.
const SHORTEST: usize = 6;

/// The forms of credentials. The first group of each is kept, and the second is the secret. A form is tried only on a line that
/// contains one of its words, because a regular expression is slow on a large log.
const FORMS: [(&[&str], &str); 6] = [
    (&["@"], r"(://)([^/\s]+)@"),
    (&["authorization"], r#"(?i)(authorization[\\"']*\s*[=:]\s*[\\"']*)([^"\\\n]+)"#),
    (&["bearer"], r"(?i)(bearer\s+)([\w.~+/=-]{8,})"),
    (&["eyJ"], r"()(eyJ[\w-]+\.[\w-]+\.[\w-]+)"),
    (
        &NAMES,
        concat!(
            r#"(?i)((?:secret|token|passw(?:or)?d|passphrase|signature|(?:secret|access|api|private)[-_ ]?key)"#,
            r#"[\\"']*\s*[=:]\s*(?:Some\()?\\*["'])((?:[^"\\\n]|\\[^"\n])+)"#
        ),
    ),
    (
        &NAMES,
        concat!(
            r#"(?i)((?:secret|token|passw(?:or)?d|passphrase|signature|credential|(?:secret|access|api|private)[-_ ]?key)"#,
            r#"(?:=|%3D|:[ \t]+))([^\s&,"'\\]+)"#
        ),
    ),
];
const NAMES: [&str; 15] = [
    "secret",
    "token",
    "passw",
    "passphrase",
    "signature",
    "credential",
    "accesskey",
    "access_key",
    "access-key",
    "access key",
    "apikey",
    "api_key",
    "api-key",
    "api key",
    "private",
];

/// Searches text for secrets.
pub(super) struct Scrubber {
    known: AhoCorasick,
    forms: Vec<(AhoCorasick, Regex)>,
}

impl Scrubber {
    /// A value that is part of one of `names`, the names of the report's objects, is public already and is not searched for.
    pub(super) fn new(secrets: &[String], names: &[String]) -> Result<Self, Failure> {
        // An error of these libraries may quote a pattern.
        fn failed<E>(_: E) -> Failure {
            Failure::error("no report was written, because the search for secrets could not be prepared")
        }
        let search = |words: Vec<&str>| {
            AhoCorasick::builder().ascii_case_insensitive(true).build(words).map_err(failed)
        };
        let names = names
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>()
            .join("\n");
        let lines: BTreeSet<&str> = secrets.iter().flat_map(|secret| secret.lines()).map(str::trim).collect();
        let values = lines
            .into_iter()
            .filter(|line| line.len() >= SHORTEST && !line.starts_with("-----") && !names.contains(line));
        let encoded: BTreeSet<String> = values.flat_map(encodings).collect();
        let forms = FORMS
            .iter()
            .map(|(words, form)| Ok((search(words.to_vec())?, Regex::new(form).map_err(failed)?)));
        Ok(Self {
            known: search(encoded.iter().map(String::as_str).collect())?,
            forms: forms.collect::<Result<_, Failure>>()?,
        })
    }

    /// Scrubs every key and every string.
    pub(super) fn value(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.text(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.value(item)),
            Value::Object(fields) => {
                for (field, mut inner) in std::mem::take(fields) {
                    self.value(&mut inner);
                    fields.insert(self.without_known(&field).into_owned(), inner);
                }
            }
            _ => {}
        }
    }

    /// The text without secrets, and without the colours of Garage's log, which could split one.
    pub(super) fn text(&self, text: &str) -> String {
        let text = without_colours(text);
        let text = self.without_known(&text);
        let (mut scrubbed, mut is_in_key) = (String::with_capacity(text.len()), false);
        for line in text.split_inclusive('\n') {
            let begins = line.contains("-----BEGIN") && line.contains("PRIVATE KEY");
            if begins || is_in_key {
                is_in_key = line.rfind("-----END").is_none_or(|end| line[end..].contains("-----BEGIN"));
                scrubbed.push_str(REDACTED);
                scrubbed.push_str(if line.ends_with('\n') { "\n" } else { "" });
            } else {
                scrubbed.push_str(&self.line(line));
            }
        }
        scrubbed
    }

    /// Values may overlap, and no part of either may remain.
    fn without_known<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let mut found: Vec<(usize, usize)> =
            self.known.find_overlapping_iter(text).map(|it| (it.start(), it.end())).collect();
        if found.is_empty() {
            return Cow::Borrowed(text);
        }
        found.sort_unstable();
        let (mut scrubbed, mut done) = (String::with_capacity(text.len()), 0);
        for (start, end) in found {
            if start >= done {
                scrubbed.extend([&text[done..start], REDACTED]);
            }
            done = done.max(end);
        }
        Cow::Owned(scrubbed + &text[done..])
    }

    fn line<'t>(&self, line: &'t str) -> Cow<'t, str> {
        let mut line = without_wrong_key_ids(without_admin_tokens(line));
        for (words, form) in &self.forms {
            if words.is_match(&*line) {
                line = Cow::Owned(form.replace_all(&line, replacement).into_owned());
            }
        }
        line
    }
}

/// What takes the place of one match of a form.
fn replacement(found: &Captures<'_>) -> String {
    let (all, before, value) = (&found[0], &found[1], &found[2]);
    // In a message such as "the admin token: create it", a word follows the colon.
    let is_prose = before.trim_end().ends_with(':')
        && !before.to_ascii_lowercase().starts_with("pass")
        && value.len() < 12
        && value.bytes().all(|it| it.is_ascii_lowercase());
    if is_prose || is_key_id(value) {
        return all.to_owned();
    }
    format!("{before}{REDACTED}{}", &all[before.len() + value.len()..])
}

/// Garage repeats what a client sent as its key ID, which is the secret key if the client has swapped the two. Nearly every line of
/// its log has a key ID, so this uses no regular expression.
fn without_wrong_key_ids(mut line: Cow<'_, str>) -> Cow<'_, str> {
    for before in ["(key ", "No such key: "] {
        let mut end = line.len();
        while let Some(at) = line[..end].rfind(before) {
            let start = at + before.len();
            let id = line[start..].split([' ', ')', '"', '\n', '\r']).next().unwrap_or_default();
            if !id.is_empty() && !is_key_id(id) {
                let range = start..start + id.len();
                line.to_mut().replace_range(range, REDACTED);
            }
            end = at;
        }
    }
    line
}

/// An admin token that Garage generates is an ID of 24 hex digits, a dot, and a secret of 43 characters of base64url.
fn without_admin_tokens(line: &str) -> Cow<'_, str> {
    let mut scrubbed = Cow::Borrowed(line);
    for (dot, _) in line.rmatch_indices('.').filter(|(dot, _)| *dot >= 24) {
        let is_id = line.get(dot - 24..dot).is_some_and(|id| id.bytes().all(|it| it.is_ascii_hexdigit()));
        let secret = || {
            scrubbed[dot + 1..]
                .bytes()
                .take_while(|it| it.is_ascii_alphanumeric() || b"-_".contains(it))
                .count()
        };
        if let Some(length) = is_id.then(secret).filter(|length| *length >= 43) {
            scrubbed.to_mut().replace_range(dot + 1..=dot + length, REDACTED);
        }
    }
    scrubbed
}

pub(super) fn without_colours(text: &str) -> String {
    let mut parts = text.split("\u{1b}[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        plain.push_str(
            part.trim_start_matches(|it: char| it.is_ascii_digit() || it == ';')
                .strip_prefix('m')
                .unwrap_or(part),
        );
    }
    plain
}

/// A value as it is, in a JSON string, in a URL, and inside any base64 text.
fn encodings(value: &str) -> Vec<String> {
    let json = Value::from(value).to_string();
    let in_url = |kept: &[u8]| {
        value.bytes().fold(String::new(), |mut url, byte| {
            if byte.is_ascii_alphanumeric() || kept.contains(&byte) {
                url.push(char::from(byte));
            } else {
                _ = write!(url, "%{byte:02X}");
            }
            url
        })
    };
    let mut all =
        vec![value.to_owned(), json[1..json.len() - 1].to_owned(), in_url(b"-._~"), in_url(b"-._~/")];
    // Base64 encodes three bytes at a time, so the groups that lie wholly in the value depend on where it starts.
    for skipped in 0..3 {
        let bytes = &value.as_bytes()[skipped..];
        let groups = base64::engine::general_purpose::STANDARD.encode(&bytes[..bytes.len() / 3 * 3]);
        all.extend(Some(groups).filter(|groups| groups.len() >= SHORTEST));
    }
    all
}
