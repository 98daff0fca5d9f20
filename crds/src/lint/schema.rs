//! Finds what the API server would refuse by the CRD's schema, before it calls any webhook.
//!
//! It checks types, enumerations, patterns, bounds and CEL rules. The CRDs preserve unknown fields for other operators, so
//! the API server accepts a misspelled field, or one at its location in an older version. Such a field has no effect, and
//! lint warns about it.

use std::sync::LazyLock;

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use regex_lite::Regex;
use serde_json::Value;

use super::cel::{self, Holds};
use super::report::Level;
use super::{Severity, Subject, nulls};
use crate::ids::Quoted;
use crate::resources::convert::fields::FLAT;
use crate::resources::crd;
use crate::text::manifest::{Data, Node, has_placeholder};

struct Known {
    kind: String,
    version: String,
    schema: JSONSchemaProps,
}

static SCHEMAS: LazyLock<Vec<Known>> = LazyLock::new(|| {
    // A test reads them all; a definition that cannot be built has no schema here either.
    let definitions = crd::all(None).unwrap_or_default();
    let versions = definitions.into_iter().flat_map(|crd| {
        let kind = crd.spec.names.kind;
        crd.spec.versions.into_iter().map(move |version| (kind.clone(), version))
    });
    versions
        .filter_map(|(kind, version)| {
            let schema = version.schema?.open_api_v3_schema?;
            Some(Known { kind, version: version.name, schema })
        })
        .collect()
});

/// Validates the object's `spec` against the schema of its kind and version.
pub(super) fn check_object(subject: &mut Subject<'_>, kind: &str, version: &str) {
    let known = SCHEMAS.iter().find(|known| known.kind == kind && known.version == version);
    let schema = known.and_then(|known| known.schema.properties.as_ref()).and_then(|all| all.get("spec"));
    let (Some(schema), Some((name, spec))) = (schema, subject.object.member("spec")) else { return };
    nulls::field(subject, "spec", name.at, spec, schema);
    walk(subject, "spec", spec, schema);
}

fn walk(subject: &mut Subject<'_>, path: &str, node: &Node, schema: &JSONSchemaProps) {
    let refuse = |subject: &mut Subject<'_>, what: String| {
        if node.as_str().is_some_and(has_placeholder) {
            subject.unfilled(path, node);
        } else {
            subject.error(node.at, "schema", format!("{path} {what}"));
        }
    };
    let is_text = node.as_str().is_some();
    let is_whole = matches!(&node.data, Data::Scalar(Value::Number(n)) if n.is_i64() || n.is_u64());
    let fits = match schema.type_.as_deref() {
        // The mapping or list that holds it has reported it.
        _ if nulls::is_null(node) => return,
        None if schema.x_kubernetes_int_or_string == Some(true) => is_text || is_whole,
        Some("integer") => is_whole,
        Some("number") => matches!(node.data, Data::Scalar(Value::Number(_))),
        Some("string") => is_text,
        Some("boolean") => matches!(node.data, Data::Scalar(Value::Bool(_))),
        Some("array") => matches!(node.data, Data::List(_)),
        Some("object") => matches!(node.data, Data::Map(_)),
        _ => true,
    };
    if !fits {
        let wanted = match schema.type_.as_deref() {
            Some("integer") => "a whole number",
            Some("string") => "a string; put it in quotes",
            Some("array") => "a list",
            // In v1alpha1, these were only a name.
            Some("object") if is_text && [".bucketRef", ".keyRef"].iter().any(|end| path.ends_with(end)) => {
                &format!("a mapping; write {{name: {}}}", shown(node))
            }
            Some("object") => "a mapping",
            Some("boolean") => "true or false",
            Some("number") => "a number",
            _ => "a whole number or a string",
        };
        refuse(subject, format!("is {}, but must be {wanted}", shown(node)));
        return;
    }
    if let Some(allowed) = &schema.enum_
        && !allowed.iter().any(|one| one.0 == node.to_value())
    {
        let allowed: Vec<String> = allowed.iter().map(|one| one.0.to_string()).collect();
        refuse(subject, format!("is {}, but must be one of {}", shown(node), allowed.join(", ")));
    }
    if let Some(text) = node.as_str() {
        let length = i64::try_from(text.chars().count()).unwrap_or(i64::MAX);
        if let Some(pattern) = &schema.pattern
            && Regex::new(pattern).is_ok_and(|pattern| !pattern.is_match(text))
        {
            refuse(subject, format!("is {}, but must match {pattern}", shown(node)));
        }
        bounds(subject, path, node, length, "characters", (schema.min_length, schema.max_length));
    }
    if let Data::Scalar(Value::Number(number)) = &node.data
        && let Some(value) = number.as_f64()
    {
        if let Some(least) = schema.minimum
            && value < least
        {
            refuse(subject, format!("is {value}, but must be at least {least}"));
        }
        if let Some(most) = schema.maximum
            && value > most
        {
            refuse(subject, format!("is {value}, but must be at most {most}"));
        }
    }
    match &node.data {
        Data::List(elements) => {
            let count = i64::try_from(elements.len()).unwrap_or(i64::MAX);
            bounds(subject, path, node, count, "elements", (schema.min_items, schema.max_items));
            if let Some(JSONSchemaPropsOrArray::Schema(of)) = &schema.items {
                nulls::elements(subject, path, node);
                for (index, element) in elements.iter().enumerate() {
                    walk(subject, &format!("{path}[{index}]"), element, of);
                }
            }
        }
        Data::Map(_) => members(subject, path, node, schema),
        Data::Scalar(_) => {}
    }
}

fn members(subject: &mut Subject<'_>, path: &str, node: &Node, schema: &JSONSchemaProps) {
    for wanted in schema.required.iter().flatten() {
        if node.member(wanted).is_none() {
            // Not an error, because an apply merges: another manifest may have it.
            let message = format!("{path} has no {wanted}, which a new object requires");
            subject.missing(node.at, Level::Blocker, "schema", &message);
        }
    }
    for rule in schema.x_kubernetes_validations.iter().flatten() {
        let what = rule.message.as_deref().unwrap_or(&rule.rule);
        match cel::evaluate(&rule.rule, node) {
            Some(Holds::No) => subject.error(node.at, "schema", format!("{path}: {what}")),
            // As with a field that is required.
            Some(Holds::Incomplete) => {
                let message =
                    format!("{path}: {what}; the API server refuses a new object that breaks this rule");
                subject.missing(node.at, Level::Blocker, "schema", &message);
            }
            Some(Holds::Yes) | None => {}
        }
    }
    let Some(properties) = &schema.properties else {
        if let Some(JSONSchemaPropsOrBool::Schema(of)) = &schema.additional_properties {
            for (name, value) in node.members() {
                let path = format!("{path}.{}", name.text);
                nulls::field(subject, &path, name.at, value, of);
                walk(subject, &path, value, of);
            }
        }
        return;
    };
    for (name, value) in node.members() {
        if let Some(schema) = properties.get(&name.text) {
            let path = format!("{path}.{}", name.text);
            nulls::field(subject, &path, name.at, value, schema);
            walk(subject, &path, value, schema);
            continue;
        }
        if name.text == "enabled" && matches!(path, "spec.admin" | "spec.s3Api") {
            let message =
                format!("{path}.enabled has no effect, because this API is always on; remove the field");
            subject.add(name.at, Severity::Warning, "unknown field", message);
            continue;
        }
        if let Some(place) = moved(subject, path, &name.text) {
            let message = format!("{path}.{} has no effect in this version; move it to {place}", name.text);
            subject.add(name.at, Severity::Warning, "unknown field", message);
            continue;
        }
        let near = properties
            .keys()
            .filter(|key| key.len() > 3 && node.member(key).is_none())
            .find(|key| strsim::levenshtein(key, &name.text) <= 2);
        if let Some(meant) = near {
            let message = format!("{path}.{} is unknown and has no effect; did you mean {meant}?", name.text);
            subject.add(name.at, Severity::Warning, "unknown field", message);
        }
    }
}

/// The location in this version of a field from an older one.
fn moved(subject: &Subject<'_>, path: &str, name: &str) -> Option<String> {
    if subject.text(&["kind"]) != "GarageCluster" {
        return None;
    }
    let place = match (path, name) {
        ("spec", name) if FLAT.contains(&name) => {
            let has = |tier: &str| subject.object.get(&["spec", tier]).is_some();
            let tier = if has("gateway") && !has("storage") { "gateway" } else { "storage" };
            return Some(format!("spec.{tier}.{name}"));
        }
        ("spec.replication", "zoneRedundancy") => {
            "spec.replication.zoneRedundancyMode, with zoneRedundancyMinZones"
        }
        ("spec.security", "allowWorldReadableSecrets") => "spec.security.allowInsecureSecretPermissions",
        ("spec.storage.data" | "spec.storage.metadata", "volume") => "the parent mapping",
        _ => return None,
    };
    Some(place.to_owned())
}

fn bounds(
    subject: &mut Subject<'_>,
    path: &str,
    node: &Node,
    count: i64,
    of: &str,
    (least, most): (Option<i64>, Option<i64>),
) {
    if node.as_str().is_some_and(has_placeholder) {
        return;
    }
    if let Some(least) = least
        && count < least
    {
        subject.error(node.at, "schema", format!("{path} has {count} {of}, but must have at least {least}"));
    }
    if let Some(most) = most
        && count > most
    {
        subject.error(node.at, "schema", format!("{path} has {count} {of}, but must have at most {most}"));
    }
}

/// A value in a message.
fn shown(node: &Node) -> String {
    match &node.data {
        Data::Scalar(Value::String(text)) => Quoted(text).to_string(),
        Data::Scalar(value) => value.to_string(),
        Data::List(_) | Data::Map(_) => node.type_name().to_owned(),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
    use super::*;
    use crate::text::manifest::Position;

    fn each(schema: &JSONSchemaProps, see: &mut dyn FnMut(&JSONSchemaProps)) {
        see(schema);
        for inner in schema.properties.iter().flat_map(|all| all.values()) {
            each(inner, see);
        }
        if let Some(JSONSchemaPropsOrArray::Schema(inner)) = &schema.items {
            each(inner, see);
        }
        if let Some(JSONSchemaPropsOrBool::Schema(inner)) = &schema.additional_properties {
            each(inner, see);
        }
    }

    #[test]
    fn every_cel_rule_of_a_spec_is_evaluated() {
        let mut rules = 0;
        for known in SCHEMAS.iter() {
            let Some(spec) = known.schema.properties.as_ref().and_then(|all| all.get("spec")) else {
                continue;
            };
            each(spec, &mut |schema| {
                for rule in schema.x_kubernetes_validations.iter().flatten() {
                    rules += 1;
                    let nothing = Node {
                        at: Position { line: 1, column: 1 },
                        data: Data::Map(indexmap::IndexMap::new()),
                    };
                    assert!(cel::evaluate(&rule.rule, &nothing).is_some(), "{}", rule.rule);
                }
            });
        }
        assert!(rules >= 8, "{rules}");
    }

    #[test]
    fn every_served_version_has_a_schema_whose_patterns_are_understood() {
        let mut patterns = 0;
        for (kind, version) in
            [("GarageCluster", "v1beta1"), ("GarageCluster", "v1beta2"), ("GarageNode", "v1beta1")]
        {
            let known = SCHEMAS.iter().find(|known| known.kind == kind && known.version == version).unwrap();
            assert!(known.schema.properties.as_ref().unwrap().contains_key("spec"), "{kind} {version}");
            each(&known.schema, &mut |schema| {
                if let Some(pattern) = &schema.pattern {
                    patterns += 1;
                    Regex::new(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
                }
            });
        }
        assert!(patterns > 20, "{patterns}");
    }
}
