//! GarageBucket, GarageKey and GarageReferenceGrant.

use serde_json::Value;

use super::{Severity, Subject, report};
use crate::buckets::{Object, Rule};
use crate::manifest::has_placeholder;
use crate::validate::Fact;

pub(super) fn check_object(subject: &mut Subject<'_>, kind: &str) {
    let value = subject.value();
    let Some(object) = Object::parse(kind, &value) else {
        // A partial manifest has a warning already, and a placeholder is listed as unchecked.
        let required = if kind == "GarageReferenceGrant" { "from" } else { "clusterRef" };
        if subject.unfilled.is_empty() && !value["spec"][required].is_null() {
            subject.report_unparsable(&format!(
                "the object is not a valid {kind}; compare it with the reference"
            ));
        }
        return;
    };
    let root = subject.object;
    let at = |field: &str| {
        root.get(&["spec"]).and_then(|spec| spec.member(field)).map_or(root.at, |(name, _)| name.at)
    };
    for (field, warning) in object.warnings() {
        subject.add(at(field), Severity::Warning, "unsupported", warning);
    }
    let live = subject.live();
    let old = match live.stored(kind, subject.namespace(), subject.name()) {
        Fact::Known(Some(json)) => serde_json::from_str(&json).ok().and_then(|old| Object::parse(kind, &old)),
        _ => None,
    };
    let catalog = match object.needs().map(|needs| live.catalog(&needs)) {
        Some(Fact::Known(catalog)) => Some(catalog),
        Some(Fact::Unknown(_)) => {
            subject.unchecked(
                at("clusterRef"),
                "B3, B4, B5",
                "whether grants allow its references, and who manages what it names",
            );
            None
        }
        None => None,
    };
    for problem in object.problems(old.as_ref(), catalog.as_ref()) {
        let field = problem.field;
        let is_unfilled = contains_placeholder(&value["spec"][field])
            || subject.unfilled.iter().any(|(_, path)| path.starts_with(&format!("spec.{field}")))
            || has_placeholder(&problem.message)
            || (problem.rule != Rule::B1 && contains_placeholder(&value["spec"]["clusterRef"]));
        // Kustomize or Flux may set the namespace later.
        let needs_namespace = field == "importKey"
            && subject.namespace().is_empty()
            && !value["spec"][field]["secretRef"]["namespace"].is_null();
        if is_unfilled || needs_namespace {
            subject.unchecked(
                at(field),
                report::PLACEHOLDER,
                format!("spec.{field} can be checked only when all values are filled in"),
            );
        } else {
            subject.error(at(field), problem.rule.id(), problem.message);
        }
    }
}

fn contains_placeholder(value: &Value) -> bool {
    match value {
        Value::String(text) => has_placeholder(text),
        Value::Array(elements) => elements.iter().any(contains_placeholder),
        Value::Object(members) => members.values().any(contains_placeholder),
        _ => false,
    }
}

/// Warns about a kind of another operator that this one does not implement.
pub(super) fn warn_if_unsupported(subject: &mut Subject<'_>) {
    let group = subject.text(&["apiVersion"]).split('/').next().unwrap_or_default();
    let is_for_garage = subject.text(&["driverName"]) == crate::names::GROUP
        || subject.text(&["spec", "driverName"]) == crate::names::GROUP;
    let message = match (group, subject.text(&["kind"])) {
        (crate::names::GROUP, "GarageAdminToken") => {
            "GarageAdminToken is not supported; create the Secret that spec.admin.adminTokenSecretRef names"
        }
        ("objectstorage.k8s.io", _) if is_for_garage => {
            "COSI is not supported; use GarageBucket and GarageKey"
        }
        _ => return,
    };
    subject.add(subject.object.at, Severity::Warning, "unsupported", message);
}
