//! Warns about the fields that the operator does not run (V40), and about values with a wrong unit.

use super::{Severity, Subject};
use crate::manifest::{Node, Position};
use crate::support::{Values, unsupported};
use crate::validate::unit_slips;

pub(super) fn warn(subject: &mut Subject<'_>) {
    for finding in unsupported(&subject.value()) {
        let (at, depth) = locate(subject.object, &finding.path);
        // A manifest that lacks the field's parent too may be a patch.
        let is_partial = finding.values == Values::Missing && depth + 1 < finding.path.len();
        let is_unfilled = finding.values == Values::Missing
            && subject.unfilled.iter().any(|(_, path)| finding.field().starts_with(path.as_str()));
        // The schema's warning is more specific: it suggests a spelling or a place.
        let is_reported = !finding.is_known && subject.report.findings.iter().any(|other| other.at == at);
        if !is_partial && !is_unfilled && !is_reported {
            let rule = if finding.is_known { "V40" } else { "unknown field" };
            subject.add(at, Severity::Warning, rule, finding.to_string());
        }
    }
    for slip in unit_slips(&subject.value()) {
        subject.add(locate(subject.object, &slip.path).0, Severity::Warning, "V41", slip.message);
    }
}

/// The position of the last step of the path that the manifest has, and the number of steps to it.
fn locate(object: &Node, path: &[String]) -> (Position, usize) {
    let (mut node, mut at) = (object, object.at);
    for (depth, key) in path.iter().enumerate() {
        let element = || node.elements().get(key.parse::<usize>().ok()?).map(|element| (element.at, element));
        let member = node.member(key).map(|(name, value)| (name.at, value));
        let Some(next) = member.or_else(element) else { return (at, depth) };
        (at, node) = next;
    }
    (at, path.len())
}
