//! The name of a storage member, and the forms in which it is stored.

use std::fmt;

use super::{KubernetesNodeName, PoolName};
use crate::names::tag;

/// A member, by its kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberRef<'a> {
    /// A member of a node-local pool, written `pool/kubernetes-node`.
    Pool {
        /// The pool.
        pool: &'a PoolName,
        /// The Node that has its disks.
        node: &'a KubernetesNodeName,
    },
    /// A member on PersistentVolumeClaims, which can move between Nodes.
    Claims {
        /// The name of its GarageNode and of its StatefulSet.
        garage_node: &'a str,
    },
}

/// The owned form of a [`MemberRef`], for use as a key and in messages.
///
/// The fields are public for compatibility, and have their literal meaning only for a member of a pool. Use [`Self::typed`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberName {
    /// The pool. Empty for a member on claims.
    pub pool: PoolName,
    /// The Kubernetes Node. For a member on claims, the name of its GarageNode.
    pub node: KubernetesNodeName,
}

impl MemberName {
    /// The kind of the member, with the parts of its name.
    pub fn typed(&self) -> MemberRef<'_> {
        if self.pool.0.is_empty() {
            MemberRef::Claims { garage_node: self.node.as_str() }
        } else {
            MemberRef::Pool { pool: &self.pool, node: &self.node }
        }
    }

    /// The member of a pool on this Node; `None` if a name is not valid.
    pub fn in_pool(pool: &str, node: &str) -> Option<Self> {
        Some(Self { pool: pool.parse().ok()?, node: node.parse().ok()? })
    }

    /// The member on claims that this GarageNode describes; `None` if that is not a valid name.
    pub fn on_claims(garage_node: &str) -> Option<Self> {
        Some(Self { pool: PoolName(String::new()), node: garage_node.parse().ok()? })
    }

    /// The member that the tags of a layout role name. Only pools write such tags.
    pub fn of_tags(tags: &[String]) -> Option<Self> {
        let value = |prefix| tags.iter().find_map(|tag| tag.strip_prefix(prefix));
        Self::in_pool(value(tag::NODE_LOCAL_POOL)?, value(tag::KUBERNETES_NODE)?)
    }

    /// The member that a status record names, by its GarageNode or else by pool and Node.
    pub(crate) fn of_record(garage_node: Option<&str>, pool: &str, node: &str) -> Option<Self> {
        garage_node.map_or_else(|| Self::in_pool(pool, node), Self::on_claims)
    }

    /// The fields `garageNode`, `pool` and `kubernetesNode` with which a status record names this member.
    pub fn to_record(&self) -> (Option<String>, String, String) {
        match self.typed() {
            MemberRef::Pool { pool, node } => (None, pool.to_string(), node.to_string()),
            MemberRef::Claims { garage_node } => (Some(garage_node.to_owned()), String::new(), String::new()),
        }
    }

    /// The two strings with which the inputs of admission name a member, as in [`crate::validate::Member`].
    pub(crate) fn key(&self) -> (&str, &str) {
        (self.pool.as_str(), self.node.as_str())
    }

    /// Whether both members are in the same pool, or both are on claims.
    pub fn is_in_group_of(&self, other: &Self) -> bool {
        self.pool == other.pool
    }

    /// The name of the GarageNode and of the StatefulSet of a member on claims; `None` for a member of a pool.
    pub fn garage_node(&self) -> Option<&str> {
        match self.typed() {
            MemberRef::Pool { .. } => None,
            MemberRef::Claims { garage_node } => Some(garage_node),
        }
    }

    /// The Kubernetes Node of a member that cannot move to another one.
    pub fn fixed_node(&self) -> Option<&str> {
        match self.typed() {
            MemberRef::Pool { node, .. } => Some(node.as_str()),
            MemberRef::Claims { .. } => None,
        }
    }
}

impl fmt::Display for MemberName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.typed() {
            MemberRef::Pool { pool, node } => write!(f, "{pool}/{node}"),
            MemberRef::Claims { garage_node } => f.write_str(garage_node),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_name_keeps_its_kind_through_a_status_record() {
        let (pool, node) = ("fast".parse().unwrap(), "attic".parse().unwrap());
        for (name, kind, text) in [
            (
                MemberName::in_pool("fast", "attic"),
                MemberRef::Pool { pool: &pool, node: &node },
                "fast/attic",
            ),
            (MemberName::on_claims("attic"), MemberRef::Claims { garage_node: "attic" }, "attic"),
        ] {
            let (garage_node, pool, node) = name.unwrap().to_record();
            let read = MemberName::of_record(garage_node.as_deref(), &pool, &node).unwrap();
            assert_eq!((read.typed(), read.to_string().as_str()), (kind, text));
        }
    }

    #[test]
    fn an_empty_pool_name_does_not_make_a_member_on_claims() {
        assert_eq!(MemberName::of_record(None, "", "attic"), None);
        assert_eq!(MemberName::of_tags(&["node-local-pool:".into(), "kubernetes-node:attic".into()]), None);
    }
}
