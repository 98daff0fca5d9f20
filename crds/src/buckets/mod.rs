//! GarageBucket, GarageKey and GarageReferenceGrant: their types, names, access rules and validation.
//!
//! `docs/src/internals/rules/buckets.md` gives the reason for each rule.

mod admission;
mod bucket;
mod catalog;
mod grant;
mod grants;
pub(crate) mod ignored;
mod key;
pub mod names;
mod references;
#[cfg(test)]
mod tests;
mod usage;
mod validate;

use std::fmt;

use kube::Resource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use bucket::*;
pub use catalog::{Catalog, Referrer, is_released, oldest_owner, parse_stored};
pub use grant::*;
pub use grants::Grants;
pub use key::*;
pub use references::{Needs, consent_step};
pub use usage::Usage;
pub use validate::{Object, Problem, Rule, check_bucket, check_grant, check_key, check_key_material};

use crate::reports::status::Time;

/// The namespace and name of an object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name {
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
}

impl Name {
    /// Builds a name from its parts.
    pub fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// The name of an object.
    pub fn of(object: &impl Resource) -> Self {
        Self::new(namespace_of(object), object.meta().name.as_deref().unwrap_or_default())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

fn namespace_of(object: &impl Resource) -> &str {
    object.meta().namespace.as_deref().unwrap_or_default()
}

/// An empty string counts as unset, as in every Kubernetes API.
pub fn set(value: Option<&String>) -> Option<&str> {
    value.map(String::as_str).filter(|value| !value.is_empty())
}

/// A reference to an object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reference {
    /// The name of the object.
    pub name: String,
    /// Its namespace. Defaults to the namespace of the referring object.
    pub namespace: Option<String>,
}

impl Reference {
    /// The object that this reference names when `from` contains it.
    pub fn resolve(&self, from: &impl Resource) -> Name {
        Name::new(set(self.namespace.as_ref()).unwrap_or(namespace_of(from)), &self.name)
    }
}

/// The bucket or key that an entry of the spec stands for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Resolution {
    /// What the entry names.
    pub entry: String,
    /// The ID in Garage, if it stands for one.
    pub id: Option<String>,
    /// The GarageBucket that last managed the bucket.
    pub object: Option<Reference>,
}

/// The data of the condition `Recoverable`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// With the reason `EvidenceStored`: what Garage's ledger says about this object.
    pub evidence: Option<String>,
    /// With the reason `Vanished`: the value of the annotation `recreate-missing` that confirms the loss.
    pub loss_code: Option<String>,
}

/// A move from another namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Move {
    /// The namespace of the previous object.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// When this object took over.
    pub time: Time,
}

/// A reference to a GarageCluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReference {
    /// The name of the GarageCluster.
    pub name: String,
    /// Its namespace. Another namespace requires a GarageReferenceGrant there.
    pub namespace: Option<String>,
    /// Not supported. Do not set it.
    #[serde(default)]
    #[schemars(schema_with = "crate::resources::schema::object")]
    pub kube_config_secret_ref: Option<serde_json::Value>,
}

impl ClusterReference {
    fn resolve(&self, from: &impl Resource) -> Name {
        Name::new(set(self.namespace.as_ref()).unwrap_or(namespace_of(from)), &self.name)
    }
}

/// The permissions of a key on a bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Permissions {
    /// Allows reading and listing objects.
    #[serde(default)]
    pub read: bool,
    /// Allows writing and deleting objects.
    #[serde(default)]
    pub write: bool,
    /// Allows changing and deleting the bucket.
    #[serde(default)]
    pub owner: bool,
}

impl Permissions {
    /// Every permission.
    pub const ALL: Self = Self { read: true, write: true, owner: true };

    /// Whether at least one is set.
    pub const fn any(self) -> bool {
        self.read || self.write || self.owner
    }

    /// The permissions that are in either.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self {
            read: self.read || other.read,
            write: self.write || other.write,
            owner: self.owner || other.owner,
        }
    }

    /// The permissions that are not in `other`.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self {
            read: self.read && !other.read,
            write: self.write && !other.write,
            owner: self.owner && !other.owner,
        }
    }
}

impl fmt::Display for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all = [(self.read, "read"), (self.write, "write"), (self.owner, "owner")];
        f.write_str(
            &all.iter().filter(|(is_set, _)| *is_set).map(|(_, word)| *word).collect::<Vec<_>>().join("+"),
        )
    }
}
