//! The CEL rules of the CRDs, repeated in Rust. They are few and only check which fields are present. A test fails if one
//! is missing here.

use serde_json::Value;

use crate::text::manifest::{Data, Node, has_placeholder};

/// The result of a rule for a mapping in a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holds {
    Yes,
    /// Something is missing that another manifest of the same object may have.
    Incomplete,
    No,
}

/// Evaluates one rule. Returns `None` if it is not implemented here.
pub(super) fn evaluate(rule: &str, node: &Node) -> Option<Holds> {
    let holds = holds(rule, node)?;
    // A tier, a flag or a list that is filled in later can be anything.
    let is_open = node.members().iter().any(|(name, value)| {
        value.as_str().is_some_and(has_placeholder) && rule.contains(&format!("self.{}", name.text))
    });
    Some(if is_open { Holds::Yes } else { holds })
}

fn holds(rule: &str, node: &Node) -> Option<Holds> {
    let value = |name: &str| node.member(name).map(|(_, value)| value).filter(|v| v.type_name() != "null");
    let has = |name: &str| value(name).is_some();
    let is_true = |name: &str| value(name).is_some_and(|v| matches!(v.data, Data::Scalar(Value::Bool(true))));
    let unless = |wrong: bool| if wrong { Holds::No } else { Holds::Yes };
    let needs = |there: bool| if there { Holds::Yes } else { Holds::Incomplete };
    Some(match rule {
        "has(self.storage) || has(self.gateway) || has(self.connectTo)" => {
            needs(has("storage") || has("gateway") || has("connectTo"))
        }
        "!has(self.gateway) || has(self.storage) || has(self.connectTo)" => {
            needs(!has("gateway") || has("storage") || has("connectTo"))
        }
        "(has(self.gateway) && self.gateway) == has(self.connectTo)" => {
            needs(is_true("gateway") == has("connectTo"))
        }
        "has(self.data) != (has(self.dataPaths) && size(self.dataPaths) > 0)" => {
            let several = value("dataPaths").is_some_and(|paths| !paths.elements().is_empty());
            if has("data") && several { Holds::No } else { needs(has("data") || several) }
        }
        "(has(self.readOnly) && self.readOnly) != has(self.capacity)" => {
            unless(is_true("readOnly") == has("capacity"))
        }
        "!has(self.env) || self.env.all(e, e.name != 'GARAGE_CONFIG_FILE')" => {
            let names = |env: &Node| {
                env.elements()
                    .iter()
                    .any(|e| e.get(&["name"]).and_then(Node::as_str) == Some("GARAGE_CONFIG_FILE"))
            };
            unless(value("env").is_some_and(names))
        }
        "!(has(self.data) && has(self.dataPaths))" => unless(has("data") && has("dataPaths")),
        "(has(self.gateway) && self.gateway) || has(self.external) || has(self.capacity)" => {
            needs(is_true("gateway") || has("external") || has("capacity"))
        }
        // A manifest has no earlier value.
        "(has(self.gateway) && self.gateway) == (has(oldSelf.gateway) && oldSelf.gateway)" => Holds::Yes,
        _ => return None,
    })
}
