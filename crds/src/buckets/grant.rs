//! GarageReferenceGrant v1beta1.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use kube::CustomResource;
use kube::core::{Selector, SelectorExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::set;
use crate::resources::schema;

/// Allows objects in other namespaces to refer to objects in this one.
#[derive(CustomResource, Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[kube(group = "garage.rajsingh.info", version = "v1beta1", kind = "GarageReferenceGrant", namespaced)]
#[kube(status = "GarageReferenceGrantStatus", shortname = "grg", derive = "PartialEq")]
pub struct GarageReferenceGrantSpec {
    /// Who may refer to this namespace.
    #[schemars(length(min = 1))]
    pub from: Vec<GrantFrom>,
    /// What they may refer to. Defaults to all GarageClusters and GarageBuckets, but no GarageKeys.
    #[serde(default)]
    pub to: Vec<GrantTo>,
}

/// Objects that may refer to the grant's namespace. Set exactly one of `namespace` and `namespaceSelector`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantFrom {
    /// Their kind. `GarageAdminToken` has no effect.
    pub kind: FromKind,
    /// Their namespace.
    pub namespace: Option<String>,
    /// Selects their namespaces by label. An empty selector selects all.
    #[serde(default)]
    #[schemars(schema_with = "schema::label_selector")]
    pub namespace_selector: Option<LabelSelector>,
}

/// A kind that refers to others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub enum FromKind {
    GarageBucket,
    GarageKey,
    GarageAdminToken,
}

/// Objects that may be referred to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantTo {
    /// Their kind.
    pub kind: ToKind,
    /// The name of one object. Defaults to all of the kind.
    pub name: Option<String>,
    /// For a GarageCluster. `Referenced`, the default, allows only buckets whose GarageBucket the referrer may name. `Cluster` allows every bucket.
    pub bucket_scope: Option<BucketScope>,
    /// For a GarageCluster. The existing buckets that a GarageBucket may manage with `spec.bucketId`.
    #[serde(default)]
    pub bucket_ids: Vec<String>,
    /// For one named GarageBucket or GarageKey. When it is deleted, an object of the same kind may take over its bucket or key.
    pub hand_over: Option<bool>,
}

/// A kind that is referred to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub enum ToKind {
    GarageCluster,
    GarageBucket,
    GarageKey,
}

/// Which buckets of a cluster an object may reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub enum BucketScope {
    /// Those whose GarageBucket it may name.
    #[default]
    Referenced,
    /// All of them.
    Cluster,
}

impl GrantFrom {
    /// Its `namespaceSelector`, if that is valid.
    pub(super) fn selector(&self) -> Option<Selector> {
        Selector::try_from(self.namespace_selector.clone()?).ok()
    }
}

impl GarageReferenceGrantSpec {
    /// Whether `from` includes these objects. Without `labels` no selector matches.
    fn selects(&self, (from, namespace, labels): Origin<'_>) -> bool {
        let selects = |entry: &GrantFrom| match (set(entry.namespace.as_ref()), &entry.namespace_selector) {
            (Some(named), None) => named == namespace,
            (None, Some(_)) => {
                entry.selector().zip(labels).is_some_and(|(selector, labels)| selector.matches(labels))
            }
            _ => false,
        };
        self.from.iter().any(|entry| entry.kind == from && selects(entry))
    }

    /// The entries of `to` that cover an object.
    pub(super) fn entries(
        &self,
        from: Origin<'_>,
        (to, name): (ToKind, &str),
    ) -> impl Iterator<Item = &GrantTo> {
        let is_selected = self.selects(from);
        self.to.iter().filter(move |entry| {
            is_selected && entry.kind == to && set(entry.name.as_ref()).is_none_or(|one| one == name)
        })
    }

    /// The scope with which this grant allows a reference, if it does.
    pub(super) fn allows(&self, from: Origin<'_>, to: (ToKind, &str)) -> Option<BucketScope> {
        if self.to.is_empty() {
            return (self.selects(from) && to.0 != ToKind::GarageKey).then_some(BucketScope::Referenced);
        }
        self.entries(from, to).map(|entry| entry.bucket_scope.unwrap_or_default()).max()
    }
}

/// The kind of a referring object, its namespace, and the labels of that namespace.
pub(super) type Origin<'a> = (FromKind, &'a str, Option<&'a BTreeMap<String, String>>);

/// The observed state of a grant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct GarageReferenceGrantStatus {
    /// The objects with a reference that this grant allows.
    pub in_use_by: Vec<GrantUser>,
    /// The conditions.
    #[schemars(schema_with = "schema::conditions")]
    pub conditions: Vec<Condition>,
}

/// An object that uses a grant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct GrantUser {
    /// Its kind.
    pub kind: FromKind,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}
