//! Public items of earlier releases that the operator no longer uses. They are re-exported at their original paths.
#![allow(deprecated)]

use std::borrow::Cow;

use crate::names::{ClusterId, PREFIX, h16, sha256_hex};
use crate::reports::cluster_status::GarageClusterStatus;
use crate::resources::node::GarageNode;
use crate::resources::v1beta2::GarageCluster;
use crate::validate::{Annotations, ClusterView, Request};

/// The modules that earlier releases had at the root of the crate.
pub(crate) mod paths {
    pub use crate::operations::{
        content, factor, federation, gateways, operation, rebuild, removal, replace_disk, requests, rollout,
        rpc_secret, schedule,
    };
    pub use crate::reports::{
        cluster_status, conditions, databases, disruption, explain, health, running, snapshots, status,
    };
    pub use crate::resources::{
        convert, crd, extras, merge, node, reference, schema, spec, support, v1beta1, v1beta2,
    };
    pub use crate::storage::{claims, destructive, disks, placement, start};
    pub use crate::text::{json, lenient, manifest, shell, units, version};
}

/// The earlier name of [`crate::ids::MemberName`].
pub type Pair = crate::ids::MemberName;

/// Keeps the method `pair` of each type.
macro_rules! pair {
    ($($owner:ty => $name:ident -> $result:ty,)*) => {$(
        impl $owner {
            #[doc = concat!("The earlier name of [`Self::", stringify!($name), "`].")]
            pub fn pair(&self) -> $result {
                self.$name()
            }
        }
    )*};
}

pair! {
    crate::operations::removal::Removal => member_name -> Option<Pair>,
    crate::operations::removal::RemovedMember => member_name -> Option<Pair>,
    crate::operations::rollout::RenewedMember => member_name -> Option<Pair>,
    crate::reports::status::NodeLocalService => member_name -> Option<Pair>,
    crate::validate::Service => member_name -> String,
    GarageNode => pool_member -> Option<Pair>,
}

/// The finalizers that garage-operator adds and removes.
#[deprecated(note = "use `names::previous`")]
pub mod finalizer {
    /// On a GarageCluster.
    pub const GARAGE_CLUSTER: &str = crate::names::previous::CLUSTER_FINALIZER;
    /// On a GarageNode.
    pub const GARAGE_NODE: &str = crate::names::previous::NODE_FINALIZER;
}

/// The names of leader Leases.
#[deprecated(note = "the name of the operator's Lease is set with `serve --lease`")]
pub mod lease {
    /// The default Lease of this operator.
    pub const HOLDFAST: &str = "garage-holdfast";
    /// The Lease of garage-operator, which this operator never takes.
    pub const FULL_OPERATOR: &str = "150a9873.garage.rajsingh.info";
}

/// An annotation with which garage-operator fences a DaemonSet during a rollout.
#[deprecated(note = "this operator neither reads nor writes this annotation")]
pub const ROLLOUT_ADOPTION_FENCE: &str = "garage.rajsingh.info/rollout-adoption-fence";

/// An annotation with which garage-operator fences a DaemonSet during a change of membership.
#[deprecated(note = "this operator neither reads nor writes this annotation")]
pub const MEMBERSHIP_FENCE: &str = "garage.rajsingh.info/node-local-pool-membership-fence";

/// The reasons of garage-operator's condition `PeerUnreachable`.
#[deprecated(note = "this operator does not set this condition")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PeerReason {
    /// The condition is true.
    SustainedUnreachable,
    /// The condition is false.
    AllReachable,
}

impl PeerReason {
    /// All reasons.
    pub const ALL: &'static [Self] = &[Self::SustainedUnreachable, Self::AllReachable];

    /// The reason as written in the condition.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::SustainedUnreachable => "SustainedUnreachable",
            Self::AllReachable => "AllReachable",
        }
    }
}

impl std::fmt::Display for PeerReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

impl ClusterId {
    /// The common prefix of this cluster's host path claims and identity annotations on a Node.
    #[deprecated(note = "use `identity_annotation` or `host_path_claim_annotation`")]
    pub fn record_prefix(&self) -> String {
        format!("{PREFIX}gc-{}-node-local-", h16(&format!("{}/{}", self.namespace, self.name)))
    }

    /// The Secret with garage-operator's own Admin API token, in the keys `admin-token` and `token-id`.
    #[deprecated(note = "this operator uses the token that each Pod mounts")]
    pub fn operator_token_secret(&self) -> String {
        self.token_secret("operator")
    }

    /// The Secret with garage-operator's own metrics token, in the key `metrics-token`.
    #[deprecated(note = "this operator uses the token that each Pod mounts")]
    pub fn metrics_token_secret(&self) -> String {
        self.token_secret("metrics")
    }

    fn token_secret(&self, purpose: &str) -> String {
        let hash = sha256_hex(format!("{}/{}:{}", self.namespace, self.name, self.uid).as_bytes());
        format!("{}-{purpose}-{hash:.8}", self.name)
    }
}

impl<'a> Annotations<'a> {
    /// Reads the annotations of a typed object.
    #[deprecated(note = "call `insert` for each annotation")]
    pub fn from_pairs<'b: 'a>(pairs: impl IntoIterator<Item = (&'b str, &'b str)>) -> Self {
        let mut all = Self::default();
        for (name, value) in pairs {
            all.insert(name, Cow::Borrowed(value));
        }
        all
    }
}

impl GarageClusterStatus {
    /// The earlier name of [`Self::external_operation`].
    #[deprecated(note = "use `external_operation`")]
    pub fn other_hand(&self) -> Option<&'static str> {
        self.external_operation()
    }
}

impl GarageCluster {
    /// The earlier name of [`Self::external_layout_operation`].
    #[deprecated(note = "use `external_layout_operation`")]
    pub fn layout_in_other_hands(&self) -> Option<&'static str> {
        self.external_layout_operation()
    }
}

impl GarageNode {
    /// The earlier name of [`Self::removal_annotation`].
    #[deprecated(note = "use `removal_annotation`")]
    pub fn in_other_hands(&self) -> Option<&'static str> {
        self.removal_annotation()
    }
}

/// The earlier name of [`crate::resources::node::is_suspended_by`].
#[deprecated(note = "use `is_suspended_by`")]
pub fn says_suspended(maintenance: Option<bool>, annotation: Option<&str>) -> bool {
    crate::resources::node::is_suspended_by(maintenance, annotation)
}

/// The earlier name of [`crate::validate::stored_requests`].
#[deprecated(note = "use `stored_requests`")]
pub fn standing<'a>(cluster: &ClusterView<'a>) -> Request<'a> {
    crate::validate::stored_requests(cluster)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::names::annotation::cluster::OUT_OF_SERVICE;

    #[test]
    fn computed_names_are_those_of_earlier_releases() {
        let cluster = ClusterId::new("objects", "site-a", "2b7c9e10-4d3f-4a6b-8c21-0f5e6d7a8b9c");
        assert_eq!(cluster.operator_token_secret(), "site-a-operator-0390858e");
        assert_eq!(cluster.metrics_token_secret(), "site-a-metrics-0390858e");
        let pool = "fast".parse().unwrap();
        for key in [cluster.identity_annotation(&pool), cluster.host_path_claim_annotation(&pool)] {
            assert!(key.starts_with(&cluster.record_prefix()), "{key}");
        }
    }

    #[test]
    fn annotations_are_read_from_pairs() {
        let annotations = Annotations::from_pairs([(OUT_OF_SERVICE, "fast/kn-1"), ("a", "b")]);
        assert_eq!(annotations.hold.as_deref(), Some("fast/kn-1"));
        assert_eq!(annotations.bytes, OUT_OF_SERVICE.len() + "fast/kn-1ab".len());
    }
}
