//! Streams of Kubernetes manifests in YAML or JSON, as Kustomize and Helm write them. Reading records the position of every
//! key. Writing ensures that kubectl reads back the same values.

mod json;
mod read;
mod scalar;
#[cfg(test)]
mod tests;
mod tree;
mod write;
mod yaml;

pub(crate) use read::documents;
pub use read::read;
pub use write::to_yaml;
pub(crate) use yaml::comments;

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::sync::LazyLock;

use indexmap::IndexMap;
use indexmap::map::Slice;
use regex_lite::Regex;
use serde_json::Value;

use crate::names::GROUP;

/// A place in a file, both from 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub struct Position {
    /// Line.
    pub line: usize,
    /// Column, in characters.
    pub column: usize,
}

impl Position {
    /// The position after a text that begins here.
    fn after(self, text: &str) -> Self {
        match text.rsplit_once('\n') {
            Some((_, last)) => {
                Self { line: self.line + text.matches('\n').count(), column: last.chars().count() + 1 }
            }
            None => Self { column: self.column + text.chars().count(), ..self },
        }
    }

    fn error(self, message: impl Into<String>) -> SyntaxError {
        SyntaxError { at: self, message: message.into() }
    }
}

impl std::fmt::Display for Position {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

/// How a stream is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Documents between `---` lines.
    Yaml,
    /// JSON values one after the other.
    Json,
}

/// A document that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{at}: {message}")]
pub struct SyntaxError {
    /// Where.
    pub at: Position,
    /// What is wrong.
    pub message: String,
}

/// One document of a stream.
#[derive(Debug, Clone)]
pub struct Document<'t> {
    /// Its own part of the stream, without the line of its `---`.
    pub text: &'t str,
    /// Its content; `Err` if it cannot be read, the documents after it still are.
    pub content: Result<Node, SyntaxError>,
    /// The first place in one of our objects that kubectl and Kustomize read differently. `content` follows kubectl.
    pub ambiguity: Option<SyntaxError>,
}

/// A value and where it begins.
#[derive(Debug, Clone)]
pub struct Node {
    /// Its first character.
    pub at: Position,
    /// The value.
    pub data: Data,
}

/// What a node is.
#[derive(Debug, Clone)]
pub enum Data {
    /// null, a boolean, a number or a string.
    Scalar(Value),
    /// A list.
    List(Vec<Node>),
    /// A mapping in the order of the file.
    Map(IndexMap<Name, Node>),
}

/// A key of a mapping. Keys are compared by their text.
#[derive(Debug, Clone, Eq)]
pub struct Name {
    /// The key.
    pub text: String,
    /// Its first character.
    pub at: Position,
}

impl PartialEq for Name {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Hash for Name {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.text
    }
}

impl Node {
    /// The value under a path of keys.
    pub fn get(&self, path: &[&str]) -> Option<&Self> {
        let Some((first, rest)) = path.split_first() else { return Some(self) };
        self.member(first)?.1.get(rest)
    }

    /// A key of a mapping with its value.
    pub(crate) fn member(&self, key: &str) -> Option<(&Name, &Self)> {
        match &self.data {
            Data::Map(members) => members.get_key_value(key),
            _ => None,
        }
    }

    /// The members of a mapping; none of anything else.
    pub(crate) fn members(&self) -> &Slice<Name, Self> {
        match &self.data {
            Data::Map(members) => members.as_slice(),
            _ => Slice::new(),
        }
    }

    /// The elements of a list; none of anything else.
    pub(crate) fn elements(&self) -> &[Self] {
        match &self.data {
            Data::List(elements) => elements,
            _ => &[],
        }
    }

    /// The text of a string.
    pub fn as_str(&self) -> Option<&str> {
        match &self.data {
            Data::Scalar(Value::String(text)) => Some(text),
            _ => None,
        }
    }

    /// The value without its places.
    pub fn to_value(&self) -> Value {
        match &self.data {
            Data::Scalar(value) => value.clone(),
            Data::List(elements) => elements.iter().map(Self::to_value).collect(),
            Data::Map(members) => Value::Object(
                members.iter().map(|(name, node)| (name.text.clone(), node.to_value())).collect(),
            ),
        }
    }

    /// What it is, in words.
    pub(crate) fn type_name(&self) -> &'static str {
        match &self.data {
            Data::Scalar(Value::Null) => "null",
            Data::Scalar(Value::Bool(_)) => "a boolean",
            Data::Scalar(Value::Number(_)) => "a number",
            Data::Scalar(_) => "a string",
            Data::List(_) => "a list",
            Data::Map(_) => "a mapping",
        }
    }
}

/// Whether Flux or envsubst puts something into a text before it is applied: `${NAME}`, also with a default, or `$NAME`.
pub(crate) fn has_placeholder(text: &str) -> bool {
    static PLACEHOLDER: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"\$([A-Za-z_]|\{[A-Za-z_][A-Za-z0-9_]*[^}]*\})").ok());
    text.contains('$') && PLACEHOLDER.as_ref().is_some_and(|placeholder| placeholder.is_match(text))
}

/// Whether a text, which need not be valid, has one of our kinds or API versions as a value.
pub fn declares_our_kind(text: &str) -> bool {
    // UTF-16 without a byte order mark has a zero beside each letter.
    let text = text.replace('\0', "");
    let values_of = |key: &'static str| {
        let values = text.match_indices(key).map(|(at, key)| &text[at + key.len()..]);
        values.map(|value| value.trim_start_matches(|c: char| !c.is_ascii_alphanumeric()))
    };
    let kinds = ["GarageCluster", "GarageNode", "GarageBucket", "GarageKey", "GarageReferenceGrant"];
    values_of("apiVersion").any(|value| value.starts_with(GROUP))
        || values_of("kind").any(|value| kinds.iter().any(|kind| value.starts_with(kind)))
}

/// The objects of a document: itself, or the items of a `List`.
pub fn objects(document: &Node) -> Vec<&Node> {
    let is_list = document.get(&["kind"]).and_then(Node::as_str).is_some_and(|kind| kind.ends_with("List"));
    match document.get(&["items"]) {
        Some(items) if is_list => items.elements().iter().flat_map(objects).collect(),
        _ => vec![document],
    }
}
