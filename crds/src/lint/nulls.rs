//! Nulls that the API server refuses (C12).
//!
//! A create or a client-side apply drops a null field before validation. A server-side apply does not: it only replaces a null
//! that has a default. No request drops a null element of a list.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::JSONSchemaProps;

use super::kustomize::Role;
use super::{Severity, Subject};
use crate::text::manifest::{Data, Node, Position};

/// The name of the rule in a report.
pub(super) const RULE: &str = "null";

pub(super) fn is_null(node: &Node) -> bool {
    matches!(node.data, Data::Scalar(serde_json::Value::Null))
}

/// Checks a field or a map entry whose key is at `at`. The finding is a warning, because a Kustomize patch uses null to remove a field.
pub(super) fn field(
    subject: &mut Subject<'_>,
    path: &str,
    at: Position,
    node: &Node,
    schema: &JSONSchemaProps,
) {
    let is_typed = schema.type_.is_some() || schema.x_kubernetes_int_or_string == Some(true);
    let is_refused = is_null(node) && is_typed && schema.default.is_none() && schema.nullable != Some(true);
    if is_refused && subject.role != Role::Patch {
        let message = format!(
            "{path} has no value (null), which a server-side apply refuses; give it a value or remove the key"
        );
        subject.add(at, Severity::Warning, RULE, message);
    }
}

/// Checks the elements of a list that the schema describes.
pub(super) fn elements(subject: &mut Subject<'_>, path: &str, list: &Node) {
    let Data::List(elements) = &list.data else { return };
    for (index, element) in elements.iter().enumerate().filter(|(_, element)| is_null(element)) {
        let message = format!(
            "{path}[{index}] has no value (null), which the API server refuses; give it a value or remove the element"
        );
        subject.error(element.at, RULE, message);
    }
}

/// Checks the lists of `metadata`. The API server accepts a null for any of its fields, labels and annotations.
pub(super) fn metadata(subject: &mut Subject<'_>) {
    for name in ["finalizers", "ownerReferences"] {
        if let Some(list) = subject.object.get(&["metadata", name]) {
            elements(subject, &format!("metadata.{name}"), list);
        }
    }
}
