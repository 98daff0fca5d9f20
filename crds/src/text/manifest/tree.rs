//! Builds the tree of one document from a parser's events, and enforces the limits of a document.

use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;
use indexmap::map::MutableKeys as _;
use serde_json::Value;

use super::{Data, Document, Name, Node, Position, SyntaxError, declares_our_kind};
use crate::ids::Quoted;

/// Deeper documents are refused. Manifests are a tenth of it; trees of this depth are safe to walk.
const MAX_NESTING: usize = 100;

/// The largest size of a document. It is meant for a `List`, because the API server takes no object above 3 MiB.
const MAX_BYTES: usize = 64 << 20;

/// What each key and value adds to the size besides its text, so that the limit also bounds the memory of short values.
const NODE_BYTES: usize = 16;

/// How many times its own size a document's aliases may repeat, so that many small documents cannot exhaust the memory either.
const MAX_EXPANSION: usize = 100;

/// A list or mapping that has not ended yet.
struct Open {
    node: Node,
    anchor: Option<String>,
    /// The key whose value comes next.
    key: Option<Key>,
    /// The members that only a merge has set so far, by index.
    merged: HashSet<usize>,
}

enum Key {
    Name(Name),
    Merge(Position),
}

#[derive(Default)]
pub(super) struct Builder {
    open: Vec<Open>,
    anchors: HashMap<String, Node>,
    root: Option<Node>,
    /// The size of what the text has, and of the copies for anchors and aliases.
    written: usize,
    copied: usize,
    duplicate: Option<SyntaxError>,
    ambiguity: Option<SyntaxError>,
}

fn too_large(at: Position) -> SyntaxError {
    at.error(format!(
        "the document is larger than {} MiB, counting {NODE_BYTES} more bytes for each key and value; split it into several",
        MAX_BYTES >> 20
    ))
}

impl Builder {
    /// The document that `parse` describes, unless it is empty.
    pub(super) fn document(
        text: &str,
        at: Position,
        parse: impl FnOnce(&mut Self) -> Result<(), SyntaxError>,
    ) -> Option<Document<'_>> {
        let mut builder = Self::default();
        let parsed = if text.len() > MAX_BYTES { Err(too_large(at)) } else { parse(&mut builder) };
        // kubectl takes the last of two equal keys, and charts rely on that. In our objects, it would hide a mistake.
        let is_ours = |_: &SyntaxError| declares_our_kind(text);
        let content = match parsed.err().or_else(|| builder.duplicate.filter(is_ours)) {
            Some(error) => Err(error),
            None => Ok(builder.root.filter(|root| !matches!(root.data, Data::Scalar(Value::Null)))?),
        };
        Some(Document { text, content, ambiguity: builder.ambiguity.filter(is_ours) })
    }

    pub(super) fn scalar(
        &mut self,
        at: Position,
        value: Value,
        anchor: Option<String>,
    ) -> Result<(), SyntaxError> {
        let node = Node { at, data: Data::Scalar(value) };
        self.count(at, measure(&node).0, 0)?;
        self.add(node, anchor)
    }

    /// Begins a list or mapping.
    pub(super) fn open(
        &mut self,
        at: Position,
        data: Data,
        anchor: Option<String>,
    ) -> Result<(), SyntaxError> {
        self.count(at, NODE_BYTES, 0)?;
        self.check_depth(at, 1)?;
        self.open.push(Open { node: Node { at, data }, anchor, key: None, merged: HashSet::new() });
        Ok(())
    }

    pub(super) fn close(&mut self) -> Result<(), SyntaxError> {
        let Some(Open { mut node, anchor, .. }) = self.open.pop() else { return Ok(()) };
        match &mut node.data {
            Data::List(elements) => elements.shrink_to_fit(),
            Data::Map(members) => members.shrink_to_fit(),
            Data::Scalar(_) => {}
        }
        self.add(node, anchor)
    }

    pub(super) fn alias(&mut self, at: Position, anchor: &str) -> Result<(), SyntaxError> {
        // The name is not shown, because it may be the rest of a password that begins with an asterisk.
        let unknown =
            || at.error("no anchor before this alias has its name; if it is text, put it in quotes");
        let (size, depth) = measure(self.anchors.get(anchor).ok_or_else(unknown)?);
        self.count(at, NODE_BYTES, size)?;
        self.check_depth(at, depth)?;
        self.add(self.anchors[anchor].clone(), None)
    }

    /// Takes `<<` as a key, if a key comes next.
    pub(super) fn begin_merge(&mut self, at: Position) -> bool {
        let Some(Open { node: Node { data: Data::Map(_), .. }, key: key @ None, .. }) = self.open.last_mut()
        else {
            return false;
        };
        *key = Some(Key::Merge(at));
        true
    }

    fn count(&mut self, at: Position, written: usize, copied: usize) -> Result<(), SyntaxError> {
        self.written += written;
        self.copied += copied;
        if self.copied > (MAX_EXPANSION * self.written).min(MAX_BYTES) {
            let limit = format!("{MAX_EXPANSION} times the document, or {} MiB", MAX_BYTES >> 20);
            Err(at
                .error(format!("the aliases expand to too much data (more than {limit}); use fewer of them")))
        } else if self.written + self.copied > MAX_BYTES {
            Err(too_large(at))
        } else {
            Ok(())
        }
    }

    fn check_depth(&self, at: Position, more: usize) -> Result<(), SyntaxError> {
        if self.open.len() + more > MAX_NESTING {
            return Err(
                at.error(format!("lists and mappings are nested more than {MAX_NESTING} levels deep"))
            );
        }
        Ok(())
    }

    fn add(&mut self, node: Node, anchor: Option<String>) -> Result<(), SyntaxError> {
        if let Some(anchor) = anchor {
            self.count(node.at, 0, measure(&node).0)?;
            self.anchors.insert(anchor, node.clone());
        }
        let Some(Open { node: parent, key, merged, .. }) = self.open.last_mut() else {
            self.root = Some(node);
            return Ok(());
        };
        match (&mut parent.data, key.take()) {
            (Data::Map(_), None) => *key = Some(Key::Name(name(node)?)),
            (Data::Map(members), Some(Key::Name(name))) => {
                if let Some(index) = members.get_index_of(&name)
                    && !merged.remove(&index)
                {
                    let twice = || name.at.error(format!("the key {} is given twice", Quoted(&name.text)));
                    self.duplicate.get_or_insert_with(twice);
                }
                set(members, name, node);
            }
            (Data::Map(members), Some(Key::Merge(at))) => {
                for (name, value) in sources(node)? {
                    if members.get(&name).is_some_and(|old| old.to_value() != value.to_value()) {
                        self.ambiguity.get_or_insert_with(|| overridden(at, &name));
                    }
                    merged.insert(set(members, name, value));
                }
            }
            (Data::List(elements), _) => elements.push(node),
            (Data::Scalar(_), _) => {}
        }
        Ok(())
    }
}

/// Sets a member with the position of its key, and returns its index.
fn set(members: &mut IndexMap<Name, Node>, name: Name, value: Node) -> usize {
    let Some((index, old_name, old_value)) = members.get_full_mut2(&name) else {
        return members.insert_full(name, value).0;
    };
    (*old_name, *old_value) = (name, value);
    index
}

fn overridden(at: Position, name: &Name) -> SyntaxError {
    at.error(format!(
        "kubectl lets this << replace the key {} before it, but Kustomize keeps that key; move << to the top of its mapping",
        Quoted(&name.text)
    ))
}

/// The size of a node, and how many levels of lists and mappings it has.
fn measure(node: &Node) -> (usize, usize) {
    if let Data::Scalar(value) = &node.data {
        return (NODE_BYTES + value.as_str().map_or(0, str::len), 0);
    }
    let keys: usize = node.members().keys().map(|name| NODE_BYTES + name.text.len()).sum();
    let children = node.members().values().chain(node.elements()).map(measure);
    children.fold((NODE_BYTES + keys, 1), |(size, depth), child| (size + child.0, depth.max(child.1 + 1)))
}

/// kubectl resolves a key like a value, so `on` becomes `true`.
fn name(node: Node) -> Result<Name, SyntaxError> {
    let text = match node.data {
        Data::Scalar(Value::String(text)) => text,
        Data::Scalar(value) if !value.is_null() => value.to_string(),
        _ => return Err(node.at.error(format!("a key must be a string, but this is {}", node.type_name()))),
    };
    Ok(Name { text, at: node.at })
}

/// The members that `<<` adds. In a list, the first mapping with a key wins.
fn sources(node: Node) -> Result<IndexMap<Name, Node>, SyntaxError> {
    let mappings = if let Data::List(elements) = node.data { elements } else { vec![node] };
    let mut all = IndexMap::new();
    for mapping in mappings {
        let Data::Map(members) = mapping.data else { return Err(mapping.at.error("<< needs a mapping")) };
        for (name, value) in members {
            all.entry(name).or_insert(value);
        }
    }
    Ok(all)
}
