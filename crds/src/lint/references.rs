//! Finds a `bucketRef` or `keyRef` that names no object of the input.

use std::collections::BTreeMap;

use super::kustomize::Role;
use super::subject::{ByNamespace, Parsed, is_known};
use super::{Severity, Subject};
use crate::buckets::{Name, Object, Referrer as _, ToKind};
use crate::ids::Quoted;
use crate::text::manifest::has_placeholder;
use crate::validate::Fact;

const RULE: &str = "reference";
/// How many names on each side in alphabetical order are compared with a misspelled one.
const NEIGHBOURS: usize = 25;

/// The objects of one kind.
struct Declared<'s> {
    kind: &'static str,
    /// The namespaces that have each name.
    names: BTreeMap<&'s str, ByNamespace<'s, &'s str>>,
    /// A name is filled in later, so any reference may match it.
    is_open: bool,
}

impl<'s> Declared<'s> {
    fn of(kind: &'static str, subjects: &[Subject<'s>]) -> Self {
        let mut names: BTreeMap<&str, ByNamespace<'_, &str>> = BTreeMap::new();
        for subject in subjects.iter().filter(|subject| subject.text(&["kind"]) == kind) {
            names.entry(subject.name()).or_default().add(subject.namespace(), subject.namespace());
        }
        Self { kind, is_open: names.keys().any(|name| has_placeholder(name)), names }
    }

    fn contains(&self, wanted: &Name) -> bool {
        self.names
            .get(wanted.name.as_str())
            .is_some_and(|all| all.maybe_in(&wanted.namespace).next().is_some())
    }

    fn advice(&self, wanted: &Name) -> String {
        let name = wanted.name.as_str();
        if let Some(namespace) = self.names.get(name).and_then(|all| all.maybe_in("").next()) {
            return format!("did you mean the one in namespace {}?", Quoted(namespace));
        }
        let before = self.names.range(..name).rev().take(NEIGHBOURS);
        let near = before.chain(self.names.range(name..).take(NEIGHBOURS));
        match near.map(|(other, _)| (strsim::osa_distance(other, name), other)).min() {
            Some((..=2, meant)) => format!("did you mean {}?", Quoted(meant)),
            _ => "correct the name, unless it is declared elsewhere".to_owned(),
        }
    }

    fn check(&self, subject: &mut Subject<'_>, field: &str, wanted: &Name) {
        if self.contains(wanted) || has_placeholder(&wanted.name) {
            return;
        }
        let (kind, at) = (self.kind, subject.at(&["spec", field]));
        let stored = if is_known(&wanted.namespace) {
            subject.live().stored(kind, &wanted.namespace, &wanted.name)
        } else {
            Fact::default()
        };
        let place = match stored {
            Fact::Known(Some(_)) => return,
            Fact::Known(None) if !self.is_open => "neither in the input nor in the cluster",
            Fact::Unknown(_) if !self.is_open && !self.names.is_empty() => "not in the input",
            _ => return subject.unchecked(at, RULE, format!("whether each {kind} that it names exists")),
        };
        let (name, advice) = (Quoted(&wanted.name), self.advice(wanted));
        subject.add(
            at,
            Severity::Warning,
            RULE,
            format!("spec.{field} names {kind} {name}, which is {place}; {advice}"),
        );
    }
}

pub(super) fn check(subjects: &mut [Subject<'_>]) {
    let (buckets, keys) = (Declared::of("GarageBucket", subjects), Declared::of("GarageKey", subjects));
    for subject in subjects.iter_mut().filter(|subject| subject.role != Role::Patch) {
        let (references, permissions) = match &subject.parsed {
            Parsed::Access(Object::Bucket(bucket)) => {
                (bucket.references(), bucket.spec.key_permissions.len())
            }
            Parsed::Access(Object::Key(key)) => (key.references(), 0),
            _ => continue,
        };
        // A bucket lists its cluster, then the keys of its permissions, then those of its local aliases.
        for (index, (kind, wanted)) in references.iter().enumerate() {
            match kind {
                ToKind::GarageCluster => {}
                ToKind::GarageBucket => buckets.check(subject, "bucketPermissions", wanted),
                ToKind::GarageKey if index <= permissions => keys.check(subject, "keyPermissions", wanted),
                ToKind::GarageKey => keys.check(subject, "localAliases", wanted),
            }
        }
    }
}
