//! `garage-holdfast lint`: runs the admission rules on files before they are applied.
//!
//! [`crate::validate`] decides, with the same rules as the webhook. Each object is checked on its own, and then against the
//! other objects of the input. A [`Live`] provides the cluster's state. [`Offline`] provides none, and the report then lists
//! what was not checked.

mod buckets;
mod catalog;
mod cel;
mod cluster;
mod duplicates;
mod force;
mod grants;
#[cfg(test)]
mod input_tests;
mod kustomize;
mod node;
mod nulls;
mod object;
mod references;
mod report;
mod schema;
mod sites;
mod snapshots;
mod source;
mod stored;
mod subject;
mod support;
#[cfg(test)]
mod tests;

pub use kustomize::KUSTOMIZATION_FILES;
pub(crate) use report::Unchecked;
pub use report::{Finding, Outcome, Report, Severity};
pub use source::{Origin, Source};

use crate::validate::{Fact, StoredMember};
use subject::Subject;

/// State of a cluster that rules ask for. Every answer may be [`Fact::Unknown`].
pub trait Live {
    /// JSON of the stored GarageCluster; `None` if there is none.
    fn cluster(&self, namespace: &str, name: &str) -> Fact<Option<String>>;
    /// JSON of the stored GarageNode; `None` if there is none.
    fn node(&self, namespace: &str, name: &str) -> Fact<Option<String>>;
    /// Pool members of a GarageCluster.
    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>>;
    /// JSON of the stored GarageBucket or GarageKey; `None` if there is none.
    fn stored(&self, _kind: &str, _namespace: &str, _name: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    /// JSON of every GarageBucket, GarageKey, GarageReferenceGrant or Namespace, in one namespace or in all.
    fn list(&self, _kind: &str, _namespace: Option<&str>) -> Fact<Vec<String>> {
        Fact::default()
    }
    /// The namespace that kubectl uses for an object without one, or `None` if it is unknown.
    fn default_namespace(&self) -> Option<&str> {
        None
    }
}

/// Lints without a cluster.
#[derive(Debug, Clone, Copy, Default)]
pub struct Offline;

impl Live for Offline {
    fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::default()
    }
    fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
        Fact::default()
    }
}

/// Validates every object of this API group in a YAML or JSON stream. `file` is only shown.
///
/// The report lists blockers as warnings. [`lint_all`] tells them apart.
pub fn lint(file: &str, text: &str, live: &dyn Live) -> Report {
    let source = Source { name: file.to_owned(), path: None, text: text.to_owned(), origin: Origin::Named };
    lint_all(&[source], live).into()
}

/// Validates several files as one input, so that the objects of one file can answer questions about those of another.
pub fn lint_all(sources: &[Source], live: &dyn Live) -> Outcome {
    let (files, patches) = source::read_all(sources);
    let subjects = files.iter().flat_map(|file| file.objects.iter().map(|object| (file.source, object)));
    let mut subjects: Vec<Subject<'_>> = subjects
        .map(|(source, object)| Subject::new(source, object, patches.role(source, object), live))
        .collect();
    subjects.iter_mut().for_each(object::check);

    let mut grants = grants::Grants::of(&subjects);
    for subject in &mut subjects {
        buckets::check_rules(subject, &mut grants);
    }
    references::check(&mut subjects);
    duplicates::check(&mut subjects);
    sites::check(&mut subjects);

    let mut outcome = Outcome::default();
    let mut subjects = subjects.into_iter();
    for file in &files {
        let mut of_file = file.outcome.clone();
        subjects.by_ref().take(file.objects.len()).for_each(|subject| of_file.append(subject.found));
        of_file.sort();
        outcome.append(of_file);
    }
    outcome
}
