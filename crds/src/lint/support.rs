//! Reports the fields that the operator does not run (V40), and values that are probably mistakes.

use std::collections::BTreeSet;

use super::kustomize::{self, Role};
use super::report::Level;
use super::{Severity, Subject};
use crate::resources::support::{Values, unsupported};
use crate::validate::{federation_slips, unit_slips};

pub(super) fn warn(subject: &mut Subject<'_>) {
    let value = subject.value();
    let mut reported: BTreeSet<_> = subject.found.findings.iter().map(|it| it.finding.at).collect();
    for finding in unsupported(&value) {
        let (at, level) = (subject.locate(&finding.path).0, Level::blocker_if(finding.forbids_migration));
        if finding.values == Values::Missing {
            let field = finding.field();
            let is_parent = |path: &str| {
                field.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
            };
            if !subject.unfilled.iter().any(|(_, path)| is_parent(path)) {
                subject.missing(at, level, "V40", &finding.to_string());
            }
        } else if finding.is_known {
            subject.add(at, level, "V40", finding.to_string());
        } else {
            // The schema's warning is more specific: it suggests a spelling or a place.
            let is_reported = !reported.insert(at);
            let is_directive = subject.role == Role::Patch
                && finding.path.last().is_some_and(|key| kustomize::is_directive(key));
            if !is_reported && !is_directive {
                subject.add(at, level, "unknown field", finding.to_string());
            }
        }
    }
    for (rule, slips) in [("V41", unit_slips(&value)), ("V48", federation_slips(&value))] {
        for slip in slips {
            subject.add(subject.locate(&slip.path).0, Severity::Warning, rule, slip.message);
        }
    }
}
