//! V41: warns about a memory or storage resource that is too small to be meant, such as `512m`, which is half a byte.

use serde_json::Value;

use super::ascii;
use crate::ids::Quoted;
use crate::text::units::amount;

/// One MiB, in the billionths that [`amount`] counts.
const LEAST: i128 = 1_000_000_000 << 20;

/// A value that is probably a mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Slip {
    /// The keys and list indexes that lead from the object to the value.
    pub(crate) path: Vec<String>,
    /// The warning.
    pub(crate) message: String,
}

/// Those in any `limits` or `requests` of an object's spec.
pub(crate) fn unit_slips(object: &Value) -> Vec<Slip> {
    let mut found = Vec::new();
    walk(&object["spec"], &mut vec!["spec".to_owned()], &mut found);
    found
}

fn walk(value: &Value, path: &mut Vec<String>, found: &mut Vec<Slip>) {
    let mut enter = |key: String, inner: &Value| {
        path.push(key);
        walk(inner, path, found);
        path.pop();
    };
    match value {
        Value::Object(fields) => fields.iter().for_each(|(key, inner)| enter(key.clone(), inner)),
        Value::Array(list) => list.iter().enumerate().for_each(|(at, inner)| enter(at.to_string(), inner)),
        _ => found.extend(slip(value, path)),
    }
}

fn slip(value: &Value, path: &[String]) -> Option<Slip> {
    let [.., parent, name] = path else { return None };
    if !matches!((parent.as_str(), name.as_str()), ("limits" | "requests", "memory" | "ephemeral-storage")) {
        return None;
    }
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    amount(&text).filter(|amount| (1..LEAST).contains(amount))?;
    let number: String = text.chars().take_while(|c| c.is_ascii_digit() || *c == '.').take(8).collect();
    let field: String = path.join(".").chars().filter(|c| !c.is_control()).take(120).collect();
    let message = format!(
        "{field}: {} is less than one MiB, because a plain number counts bytes and m means a thousandth; write a unit, such as \
         {number}Mi",
        Quoted(&text)
    );
    Some(Slip { path: path.to_vec(), message: ascii(message) })
}
