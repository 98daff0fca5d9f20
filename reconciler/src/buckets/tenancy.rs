//! Tells a namespace from an earlier one of the same name (B24).
//!
//! After a rebuild, every namespace is new, and so is the GarageCluster. A namespace that is new beside the same GarageCluster may
//! belong to somebody else.

use std::collections::BTreeMap;

use holdfast_crds::buckets::{Name, Referrer};
use jiff::Timestamp;
use kube::core::ObjectMeta;
use serde::{Deserialize, Serialize};

/// What distinguishes a Kubernetes object from an earlier one of its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Identity {
    /// The start of its UID.
    uid: String,
    created: Timestamp,
}

impl Identity {
    pub(crate) fn of(metadata: &ObjectMeta) -> Option<Self> {
        let uid = format!("{:.8}", metadata.uid.as_ref()?);
        Some(Self { uid, created: metadata.creation_timestamp.as_ref()?.0 })
    }
}

/// The GarageCluster and the other namespace that had a bucket or key, by the start of their UIDs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tenancy {
    pub cluster: String,
    pub namespace: String,
}

/// What is known of the namespace that had a bucket or key.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Held<'a> {
    By(&'a Tenancy),
    /// An earlier release stored no UIDs, and neither does Garage itself.
    At(Timestamp),
}

/// The current GarageClusters and namespaces.
#[derive(Debug, Default)]
pub(crate) struct Identities {
    pub clusters: BTreeMap<Name, Identity>,
    pub namespaces: BTreeMap<String, Identity>,
}

impl Identities {
    /// `None` in the namespace of the GarageCluster, which cannot be newer than that.
    pub(crate) fn tenancy(&self, object: &impl Referrer) -> Option<Tenancy> {
        let (cluster, namespace) = (object.cluster_name(), Name::of(object).namespace);
        Some(Tenancy {
            cluster: self.clusters.get(&cluster).filter(|_| cluster.namespace != namespace)?.uid.clone(),
            namespace: self.namespaces.get(&namespace)?.uid.clone(),
        })
    }

    /// Whether the namespace of this name is still the one that had a bucket or key.
    pub(crate) fn has_namespace(&self, namespace: &str, then: &Tenancy) -> bool {
        self.namespaces.get(namespace).is_some_and(|now| now.uid == then.namespace)
    }

    /// Whether the namespace that had a bucket or key was deleted while its GarageCluster stayed.
    pub(crate) fn is_former(&self, cluster: &Name, namespace: &str, held: Held<'_>) -> bool {
        let Some(cluster) = self.clusters.get(cluster).filter(|_| cluster.namespace != namespace) else {
            return false;
        };
        let current = self.namespaces.get(namespace);
        match held {
            Held::By(then) => then.cluster == cluster.uid && !self.has_namespace(namespace, then),
            Held::At(time) => time >= cluster.created && current.is_none_or(|now| time < now.created),
        }
    }
}
