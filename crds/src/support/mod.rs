//! Which spec fields the operator runs, and what an object asks for and does not get.
//!
//! The tables in this module are the only source for the reference, the warnings of admission and `lint`, the condition
//! `SpecSupported` and the check before a migration.

use std::borrow::Cow;
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::convert::{Version, convert_value};
use crate::ids::Quoted;
use crate::node::GarageNodeSpec;
use crate::v1beta2::GarageClusterSpec;

mod table;
#[cfg(test)]
mod tests;

pub use table::{CLUSTER, NODE};

/// Fields with the same parent that the operator treats alike.
#[derive(Debug)]
pub struct Row {
    /// The paths of the parents below `spec`, as in v1beta2. `[]` stands for each element of a list.
    pub parents: &'static [&'static str],
    /// The names of the fields in each parent.
    pub fields: &'static [&'static str],
    /// What the operator does with them.
    pub support: Support,
}

/// What the operator does with a field.
#[derive(Debug)]
pub enum Support {
    /// It runs the field. The text is a remark for the reference, and may be empty.
    Run(&'static str),
    /// It does not run the field, or some of its values.
    Limited(Limit),
}

/// What the operator does not run of a field.
#[derive(Debug)]
pub struct Limit {
    /// Which values are affected.
    pub values: Values,
    /// What happens instead, and what the user can do.
    pub effect: &'static str,
    /// Whether a running site that relies on the field could break, so that it must not be migrated.
    pub forbids_migration: bool,
    /// Whether the field matters in this object at all.
    applies: fn(object: &Value) -> bool,
}

/// The values of a field that the operator does not run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Values {
    /// Every value that asks for something: not `false`, zero or empty.
    Any,
    /// The field's presence, even if it is empty.
    Present,
    /// Only this value.
    Only(&'static str),
    /// The field is optional in the schema, but the operator requires it.
    Missing,
}

/// Something that an object asks for and does not get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unsupported {
    /// The keys and list indexes that lead from the object to the field, starting with `spec`.
    pub path: Vec<String>,
    /// Which values of the field are affected.
    pub values: Values,
    /// What happens instead, and what the user can do.
    pub effect: &'static str,
    /// Whether a running site could break, so that it must not be migrated.
    pub forbids_migration: bool,
    /// False for a field that this release does not know, such as a misspelled one.
    pub is_known: bool,
}

impl Unsupported {
    /// The field as messages name it, such as `spec.remoteClusters[0].connection` or `spec.deletionPolicy: Drain`.
    pub fn field(&self) -> String {
        let mut text = String::new();
        for key in &self.path {
            let part = if key.parse::<usize>().is_ok() {
                format!("[{key}]")
            } else if key.len() <= 64 && key.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
                format!(".{key}")
            } else {
                format!(".{}", Quoted(key))
            };
            text.push_str(&part);
        }
        let text = text.trim_start_matches('.');
        match self.values {
            Values::Only(value) => format!("{text}: {value}"),
            _ => text.to_owned(),
        }
    }
}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verdict = match self.values {
            _ if !self.is_known => "is unknown",
            Values::Missing => "is missing",
            _ => "is not supported",
        };
        write!(f, "{} {verdict}: {}", self.field(), self.effect)
    }
}

/// What a GarageCluster of either version or a GarageNode asks for and does not get. Other kinds give nothing.
///
/// Pass the object as the API server sent it: the typed model drops the fields that this release does not know.
pub fn unsupported(object: &Value) -> Vec<Unsupported> {
    match object["kind"].as_str() {
        Some("GarageCluster") => {
            let is_flat =
                object["apiVersion"].as_str().and_then(Version::from_api_version) == Some(Version::V1beta1);
            // A failed conversion is reported by its own rule. The limited fields have the same paths in both versions.
            let converted = is_flat.then(|| convert_value(object, Version::V1beta2).ok()).flatten();
            let is_typed = !is_flat || converted.is_some();
            let object = converted.map_or(Cow::Borrowed(object), Cow::Owned);
            let mut found = limited(CLUSTER, &object);
            if is_typed {
                add_unknown::<GarageClusterSpec>(CLUSTER, &object, &mut found);
            }
            found
        }
        Some("GarageNode") => {
            let mut found = limited(NODE, object);
            add_unknown::<GarageNodeSpec>(NODE, object, &mut found);
            found
        }
        _ => Vec::new(),
    }
}

impl Row {
    /// The path of each of its fields below `spec`.
    pub fn paths(&self) -> impl Iterator<Item = String> {
        self.parents.iter().flat_map(|parent| {
            let dot = if parent.is_empty() { "" } else { "." };
            self.fields.iter().map(move |field| format!("{parent}{dot}{field}"))
        })
    }
}

fn limited(table: &[Row], object: &Value) -> Vec<Unsupported> {
    let mut found = Vec::new();
    for row in table {
        let Support::Limited(limit) = &row.support else { continue };
        if !(limit.applies)(object) {
            continue;
        }
        // One finding for each field, however many elements of a list have it.
        for path in row.paths() {
            let mut matches =
                select(object, &path).into_iter().filter(|(_, value)| limit.values.cover(value));
            found.extend(matches.next().map(|(path, _)| Unsupported {
                path,
                values: limit.values,
                effect: limit.effect,
                forbids_migration: limit.forbids_migration,
                is_known: true,
            }));
        }
    }
    found
}

/// The values at a path of the table, each with its own path. A missing field is null.
fn select<'a>(object: &'a Value, path: &str) -> Vec<(Vec<String>, &'a Value)> {
    let mut found = vec![(vec!["spec".to_owned()], &object["spec"])];
    for step in path.split('.') {
        let key = step.trim_end_matches("[]");
        for (path, value) in &mut found {
            path.push(key.to_owned());
            *value = &(*value)[key];
        }
        if key != step {
            let elements = |(path, list): (Vec<String>, &'a Value)| {
                let elements = list.as_array().into_iter().flatten().enumerate();
                elements.map(move |(index, value)| ([&path[..], &[index.to_string()]].concat(), value))
            };
            found = found.into_iter().flat_map(elements).collect();
        }
    }
    found
}

impl Values {
    fn cover(self, value: &Value) -> bool {
        match self {
            Self::Any => asks_for_something(value),
            Self::Present => !value.is_null(),
            Self::Only(only) => value == only,
            Self::Missing => !asks_for_something(value),
        }
    }
}

/// garage-operator stores the zero values of many fields that the user never wrote.
fn asks_for_something(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_i64() != Some(0),
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(fields) => fields.values().any(asks_for_something),
    }
}

/// Adds the fields that neither the typed model nor the table has. The CRDs keep them, so nothing else reports them.
fn add_unknown<Spec: DeserializeOwned + Serialize>(
    table: &[Row],
    object: &Value,
    found: &mut Vec<Unsupported>,
) {
    // A spec of the wrong shape is refused by the schema.
    let Ok(known) = Spec::deserialize(&object["spec"]).and_then(serde_json::to_value) else { return };
    let mut paths = Vec::new();
    dropped(&object["spec"], &known, &mut vec!["spec".to_owned()], &mut paths);
    if paths.is_empty() {
        return;
    }
    let listed: Vec<_> = table.iter().flat_map(Row::paths).flat_map(|path| select(object, &path)).collect();
    paths.retain(|path| listed.iter().all(|(listed, _)| listed != path));
    found.extend(paths.into_iter().map(|path| Unsupported {
        path,
        values: Values::Any,
        effect: "the operator ignores it; check its spelling and its place",
        forbids_migration: false,
        is_known: false,
    }));
}

fn dropped(written: &Value, known: &Value, path: &mut Vec<String>, found: &mut Vec<Vec<String>>) {
    let children: Vec<(String, &Value, Option<&Value>)> = match written {
        Value::Object(fields) => {
            fields.iter().map(|(key, value)| (key.clone(), value, known.get(key))).collect()
        }
        Value::Array(list) => list
            .iter()
            .enumerate()
            .map(|(index, value)| (index.to_string(), value, known.get(index)))
            .collect(),
        _ => return,
    };
    for (key, written, known) in children {
        path.push(key);
        match known {
            Some(known) => dropped(written, known, path, found),
            None if asks_for_something(written) => found.push(path.clone()),
            None => {}
        }
        path.pop();
    }
}
