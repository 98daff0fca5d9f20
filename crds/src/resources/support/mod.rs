//! Which spec fields the operator runs, and what an object asks for and does not get.
//!
//! The tables in this module are the only source for the reference, the warnings of admission and `lint`, the condition
//! `UnsupportedFields` and the check before a migration.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::Value;

use crate::ids::Quoted;
use crate::resources::convert::{Version, convert_value};
use crate::resources::managers::irreversible_edits;
use crate::validate::{ascii, federation_slips, unit_slips};

mod admin_token;
mod gateways;
mod reference;
mod table;
#[cfg(test)]
mod tests;

use admin_token::may_generate_admin_token;
pub use gateways::gateway_faults;
pub(crate) use reference::section;
pub(crate) use table::CLUSTER;
pub(crate) use table::NODE;

/// Fields with the same parent that the operator treats alike.
#[derive(Debug)]
pub(crate) struct Row {
    /// The paths of the parents below `spec`, as in v1beta2. `[]` stands for each element of a list.
    pub parents: &'static [&'static str],
    /// The names of the fields in each parent.
    pub fields: &'static [&'static str],
    /// What the operator does with them.
    pub support: Support,
}

/// What the operator does with a field.
#[derive(Debug)]
pub(crate) enum Support {
    /// It runs the field. The text is a remark for the reference, and may be empty.
    Run(&'static str),
    /// It does not run the field, or some of its values.
    Limited(Limit),
}

/// What the operator does not run of a field.
#[derive(Debug)]
pub(crate) struct Limit {
    /// Which values are affected.
    pub values: Values,
    /// What happens instead, and what the user can do.
    pub effect: &'static str,
    /// Whether a running site that relies on the field could break, so that it must not be migrated.
    pub forbids_migration: bool,
    /// For the reference, the case in which a field is not run that otherwise is.
    when: &'static str,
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
    let is_flat = object["apiVersion"].as_str().and_then(Version::from_api_version) == Some(Version::V1beta1);
    let all = |table, object: &Value| {
        [gateway_faults(object), limited(table, object), unknown(table, object)].concat()
    };
    match object["kind"].as_str() {
        Some("GarageCluster") if is_flat => match convert_value(object, Version::V1beta2) {
            Ok(converted) => all(CLUSTER, &converted),
            // Its own rule reports that. The limited fields have the same paths in both versions.
            Err(_) => limited(CLUSTER, object),
        },
        Some("GarageCluster") => all(CLUSTER, object),
        Some("GarageNode") => all(NODE, object),
        _ => Vec::new(),
    }
}

impl Row {
    /// The path of each of its fields below `spec`.
    pub(crate) fn paths(&self) -> impl Iterator<Item = String> {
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
    for step in path.split('.').filter(|step| !step.is_empty()) {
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

/// The fields that the table does not have. The CRDs keep them, so the API server does not report them.
fn unknown(table: &[Row], object: &Value) -> Vec<Unsupported> {
    let mut known: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for row in table {
        for &parent in row.parents {
            known.entry(parent).or_default().extend(row.fields);
            let mut rest = parent;
            while !rest.is_empty() {
                let (above, name) = rest.rsplit_once('.').unwrap_or(("", rest));
                known.entry(above).or_default().insert(name.trim_end_matches("[]"));
                rest = above;
            }
        }
    }
    let mut found = Vec::new();
    for (parent, names) in known {
        for (path, value) in select(object, parent) {
            let fields = value.as_object().into_iter().flatten();
            let others =
                fields.filter(|(name, value)| !names.contains(name.as_str()) && asks_for_something(value));
            found.extend(others.map(|(name, _)| Unsupported {
                path: path.iter().chain([name]).cloned().collect(),
                values: Values::Any,
                effect: "the operator ignores it; check its spelling and its place",
                forbids_migration: false,
                is_known: false,
            }));
        }
    }
    found
}

/// Admission's warnings: what `new` asks for and does not get, unless `old` asked for it already (V40), its new values with a
/// wrong unit or that keep sites apart, and manual edits that its manifest cannot take back.
pub fn warnings(old: Option<&Value>, new: &Value) -> Vec<String> {
    /// The API server truncates a response whose warnings exceed 4096 characters.
    const MOST: usize = 12;
    let before = old.map_or_default(unsupported);
    let mut added = unsupported(new);
    added.retain(|finding| !before.contains(finding));
    let mut warnings: Vec<String> =
        added.iter().take(MOST).map(|finding| ascii(finding.to_string())).collect();
    if added.len() > MOST {
        warnings
            .push(format!("{} more fields are not run; garage-holdfast lint lists them", added.len() - MOST));
    }
    let slips = |object| [unit_slips(object), federation_slips(object)].concat();
    let known = old.map_or_default(slips);
    let slips = slips(new).into_iter().filter(|slip| !known.contains(slip));
    warnings.extend(slips.map(|slip| slip.message).take(MOST.saturating_sub(added.len())));
    warnings.extend(old.into_iter().flat_map(|old| irreversible_edits(old, new)).map(ascii));
    warnings
}
