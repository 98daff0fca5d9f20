//! GarageBucket, GarageKey and GarageReferenceGrant.

use serde_json::Value;

use super::Subject;
use super::grants::Grants;
use super::report::{self, Level};
use super::subject::{Parsed, contains_placeholder};
use crate::buckets::ignored::Place;
use crate::buckets::{Object, Problem, Rule};
use crate::text::manifest::has_placeholder;
use crate::validate::Fact;

/// Parses the object, and reports what it asks for and does not get.
pub(super) fn check_object(subject: &mut Subject<'_>, kind: &str) {
    let value = subject.value();
    let Some(object) = Object::parse(kind, &value) else {
        // A partial manifest has a finding already, and a placeholder is listed as unchecked.
        let required = if kind == "GarageReferenceGrant" { "from" } else { "clusterRef" };
        if subject.unfilled.is_empty() && !value["spec"][required].is_null() {
            subject.report_unparsable(&format!(
                "the object is not a valid {kind}; compare it with the reference"
            ));
        }
        return;
    };
    for (field, warning) in object.warnings() {
        // A warning about `clusterRef` means that the operator does not manage the object at all.
        let level = Level::blocker_if(field == "clusterRef");
        subject.add(subject.at(&["spec", field]), level, "unsupported", warning);
    }
    subject.parsed = Parsed::Access(object);
}

/// Runs the admission rules. What the cluster cannot answer, the grants of the input may.
pub(super) fn check_rules(subject: &mut Subject<'_>, grants: &mut Grants) {
    let Parsed::Access(object) = &subject.parsed else { return };
    let (object, value) = (object.clone(), subject.value());
    let (kind, live) = (subject.text(&["kind"]), subject.live());
    let old = match live.stored(kind, subject.namespace(), subject.name()) {
        Fact::Known(Some(json)) => serde_json::from_str(&json).ok().and_then(|old| Object::parse(kind, &old)),
        _ => None,
    };
    let needs = object.needs();
    let catalog = needs.as_ref().and_then(|needs| {
        let catalog = grants.stored(live, &object, old.as_ref(), needs);
        if catalog.is_none() {
            grants.decide(subject, &object, needs);
        }
        catalog
    });
    let refused = object.admission(old.as_ref(), catalog.as_ref()).refused;
    if let Some(needs) = needs.filter(|_| catalog.is_some()) {
        for problem in grants.once_applied(&object, &needs, &refused) {
            report_problem(subject, &value, Level::Blocker, problem);
        }
    }
    for problem in refused {
        report_problem(subject, &value, Level::Error, problem);
    }
    for ignored in object.ignored(old.as_ref()) {
        let (at, asked) = match &ignored.place {
            Place::Field(field) => (subject.at(&["spec", field]), &value["spec"]),
            Place::Annotation(key) => (subject.annotation_at(key), &value["metadata"]["annotations"]),
        };
        if subject.unfilled.is_empty() && !contains_placeholder(asked) {
            subject.add(at, Level::Warning, "B25", ignored.message);
        }
    }
}

fn report_problem(subject: &mut Subject<'_>, value: &Value, level: Level, problem: Problem) {
    let (field, path) = (problem.field, format!("spec.{}", problem.field));
    let at = subject.at(&["spec", field]);
    if subject.unfilled.iter().any(|(_, unfilled)| unfilled.starts_with(&path)) {
        // The schema's check has listed it as unchecked.
        return;
    }
    let is_unfilled = contains_placeholder(&value["spec"][field])
        || problem.names.iter().any(|name| has_placeholder(name))
        || (problem.rule != Rule::B1 && contains_placeholder(&value["spec"]["clusterRef"]));
    // Kustomize or Flux may set the namespace later.
    let needs_namespace = field == "importKey"
        && subject.namespace().is_empty()
        && !value["spec"][field]["secretRef"]["namespace"].is_null();
    if is_unfilled || needs_namespace {
        subject.unchecked(
            at,
            report::PLACEHOLDER,
            format!("{path} can be checked only when all values are filled in"),
        );
    } else {
        subject.add(at, level, problem.rule.id(), problem.message);
    }
}
