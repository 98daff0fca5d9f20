//! Decides references to other namespaces from the grants of the input (V43).
//!
//! An input can leave open what a grant allows: a namespace is set later, a value is a placeholder, or a selector needs
//! labels. The rules therefore run on two catalogs. A reference is allowed if the certain one allows it, and is a finding only
//! if the possible one does not.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::catalog::{Index, UNPLACED, narrow};
use super::kustomize::{self, Role};
use super::report::Level;
use super::stored::Stored;
use super::subject::{Parsed, contains_placeholder, is_known};
use super::{Live, Subject};
use crate::buckets::{
    BucketScope, Catalog, FromKind, GarageReferenceGrantSpec, GrantFrom, GrantTo, Name, Needs, Object,
    Problem, Rule, ToKind,
};
use crate::ids::Quoted;
use crate::names::GROUP;
use crate::text::manifest::{Node, has_placeholder};

/// The label that Kubernetes sets on every namespace.
const NAME_LABEL: &str = "kubernetes.io/metadata.name";
/// In the possible catalog, the label of a namespace that is set later, and could be any.
const ANY_NAMESPACE: &str = "any";

#[derive(Default)]
pub(super) struct Grants {
    certain: Index,
    possible: Index,
    stored: Stored,
    /// The grants of the input. The namespace is [`UNPLACED`] if it is set later.
    names: BTreeSet<Name>,
    /// The namespaces of which the input has a grant.
    namespaces: BTreeSet<String>,
    /// The namespace of a grant is set later.
    has_unplaced: bool,
}

impl Grants {
    pub(super) fn of(subjects: &[Subject<'_>]) -> Self {
        let mut grants = Self::default();
        for subject in subjects {
            if subject.text(&["kind"]) == "Namespace" {
                grants.add_namespace(subject);
            }
            let Parsed::Access(object) = &subject.parsed else { continue };
            let labels = if is_known(subject.namespace()) { BTreeMap::new() } else { any_namespace() };
            grants.possible.namespaces.insert(subject.namespace().to_owned(), labels);
            if let Object::Bucket(bucket) = object {
                let bucket = Arc::from(bucket.clone());
                grants.certain.add_bucket(&bucket);
                grants.possible.add_bucket(&bucket);
            }
        }
        let is_grant = |subject: &&Subject<'_>| {
            subject.text(&["kind"]) == "GarageReferenceGrant"
                && subject.text(&["apiVersion"]).starts_with(GROUP)
        };
        for subject in subjects.iter().filter(is_grant) {
            grants.add_grant(subject);
        }
        grants
    }

    fn add_namespace(&mut self, subject: &Subject<'_>) {
        let labels = subject.object.get(&["metadata", "labels"]).map_or_default(Node::members);
        let labels = labels.iter().filter_map(|(name, value)| Some((name.text.as_str(), value.as_str()?)));
        let labels = labels.chain([(NAME_LABEL, subject.name())]);
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.certain.namespaces.insert(subject.name().to_owned(), labels.collect());
    }

    fn add_grant(&mut self, subject: &Subject<'_>) {
        let written = match &subject.parsed {
            Parsed::Access(Object::Grant(grant)) if subject.role == Role::Whole => Some(&**grant),
            _ => None,
        };
        let namespace = subject.namespace();
        if let Some(grant) = written.filter(|_| !namespace.is_empty()) {
            self.certain.add_grant(namespace, &grant.spec);
        }
        let has_open_value =
            subject.object.get(&["spec"]).is_some_and(|spec| contains_placeholder(&spec.to_value()));
        let specs = written
            .filter(|_| !has_open_value)
            .map_or_else(|| vec![everything()], |grant| widened(&grant.spec));
        let namespace = if is_known(namespace) {
            self.namespaces.insert(namespace.to_owned());
            namespace
        } else {
            self.has_unplaced = true;
            UNPLACED
        };
        self.names.insert(Name::new(namespace, subject.name()));
        for spec in &specs {
            self.possible.add_grant(namespace, spec);
        }
    }

    /// Without a cluster, reports the references that the input's grants do not allow, and lists what they leave open.
    pub(super) fn decide(&self, subject: &mut Subject<'_>, object: &Object, needs: &Needs) {
        if subject.role == Role::Patch {
            return;
        }
        let forbidden = |index| object.forbidden(&narrow(&[index], &[object], needs));
        let (mut open, has_namespace) = (forbidden(&self.certain), is_known(subject.namespace()));
        open.retain(|problem| problem.rule != Rule::B5);
        let ungranted = needs.grants.iter().find(|namespace| !self.namespaces.contains(*namespace));
        let mut is_reported = false;
        for problem in if open.is_empty() { Vec::new() } else { forbidden(&self.possible) } {
            if problem.names.iter().any(|name| has_placeholder(name)) {
                continue;
            }
            let (level, condition) = match (problem.rule, problem.field) {
                (Rule::B4, "bucketId" | "allBuckets") if has_namespace && open.contains(&problem) => {
                    (Level::Blocker, "")
                }
                (Rule::B4, "bucketId" | "allBuckets") => (
                    Level::Warning,
                    "unless the object is in the namespace of its cluster, or another grant allows it, ",
                ),
                (Rule::B3 | Rule::B4, _) if has_namespace && ungranted.is_none() => {
                    (Level::Warning, "unless an object outside the input allows it, ")
                }
                _ => continue,
            };
            let at = subject.at(&["spec", problem.field]);
            subject.add(at, level, problem.rule.id(), format!("{condition}{}", problem.message));
            is_reported = true;
        }
        if is_reported {
            return;
        }
        if !open.is_empty() {
            let why = match ungranted {
                _ if !has_namespace => format!("its namespace is set later, so {}", kustomize::STEP),
                _ if self.has_unplaced => {
                    format!("the namespace of a grant is set later, so {}", kustomize::STEP)
                }
                Some(namespace) => format!("the input has no grant in namespace {}", Quoted(namespace)),
                None => "that depends on a placeholder, a patch or the labels of its namespace".to_owned(),
            };
            let message = format!("whether a grant allows its references; {why}");
            subject.unchecked(subject.at(&["spec", "clusterRef"]), "B3, B4, B5", message);
        } else if needs.keys || needs.buckets && matches!(object, Object::Bucket(_)) {
            let at = subject.at(&["spec", if needs.keys { "importKey" } else { "bucketId" }]);
            subject.unchecked(
                at,
                Rule::B5.id(),
                "whether an object outside the input manages the same bucket or key",
            );
        }
    }

    /// What admission would read now for this change, if the cluster shows it.
    pub(super) fn stored(
        &mut self,
        live: &dyn Live,
        object: &Object,
        old: Option<&Object>,
        needs: &Needs,
    ) -> Option<Catalog> {
        let is_replaced =
            |name: &Name| self.names.contains(name) || self.names.contains(&Name::new(UNPLACED, &name.name));
        let versions: Vec<&Object> = old.into_iter().chain([object]).collect();
        let is_known = self.stored.load(live, needs, &is_replaced);
        is_known.then(|| narrow(&[&self.stored.kept, &self.stored.replaced], &versions, needs))
    }

    /// With a cluster, the references that admission accepts, but that nothing will allow once the input is applied.
    pub(super) fn once_applied(&self, object: &Object, needs: &Needs, refused: &[Problem]) -> Vec<Problem> {
        let catalog = narrow(&[&self.stored.kept, &self.possible], &[object], needs);
        let mut lost = object.admission(None, Some(&catalog)).postponed;
        lost.retain(|problem| !refused.iter().any(|it| it.field == problem.field));
        lost
    }
}

fn any_namespace() -> BTreeMap<String, String> {
    BTreeMap::from([(ANY_NAMESPACE.to_owned(), String::new())])
}

fn selecting(kind: FromKind, match_labels: Option<BTreeMap<String, String>>) -> GrantFrom {
    let selector = LabelSelector { match_labels, match_expressions: None };
    GrantFrom { kind, namespace: None, namespace_selector: Some(selector) }
}

/// Grants in which the selectors match every namespace, and the named namespaces also match one that is set later.
fn widened(spec: &GarageReferenceGrantSpec) -> Vec<GarageReferenceGrantSpec> {
    let named = spec.from.iter().filter(|entry| entry.namespace_selector.is_none()).cloned().collect();
    let wide: BTreeSet<_> =
        spec.from.iter().map(|entry| (entry.kind, entry.namespace_selector.is_none())).collect();
    let wide =
        wide.into_iter().map(|(kind, is_named)| selecting(kind, is_named.then(any_namespace))).collect();
    // The second one names no tenant, so the index keeps it once for all tenants.
    [named, wide].map(|from| GarageReferenceGrantSpec { from, to: spec.to.clone() }).into()
}

/// The most that a grant can allow.
fn everything() -> GarageReferenceGrantSpec {
    let to = |kind| GrantTo {
        kind,
        name: None,
        bucket_scope: Some(BucketScope::Cluster),
        bucket_ids: Vec::new(),
        hand_over: None,
    };
    GarageReferenceGrantSpec {
        from: [FromKind::GarageBucket, FromKind::GarageKey].map(|kind| selecting(kind, None)).into(),
        to: [ToKind::GarageCluster, ToKind::GarageBucket, ToKind::GarageKey].map(to).into(),
    }
}
