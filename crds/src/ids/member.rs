//! The name of a storage member, and the forms in which it is stored.

use std::fmt;

use super::{GarageNodeName, KubernetesNodeName, PoolName};
use crate::names::tag;

/// The name of a storage member. Members on claims sort before those of pools.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MemberName {
    /// A member on PersistentVolumeClaims, which can move between Nodes.
    Claims {
        /// The name of its GarageNode and of its StatefulSet.
        garage_node: GarageNodeName,
    },
    /// A member of a node-local pool, written `pool/kubernetes-node`.
    Pool {
        /// The pool.
        pool: PoolName,
        /// The Node that has its disks.
        node: KubernetesNodeName,
    },
}

impl MemberName {
    /// The member of a pool on this Node; `None` if a name is not valid.
    pub fn in_pool(pool: &str, node: &str) -> Option<Self> {
        Some(Self::Pool { pool: pool.parse().ok()?, node: node.parse().ok()? })
    }

    /// The member on claims that this GarageNode describes; `None` if that is not a valid name.
    pub fn on_claims(garage_node: &str) -> Option<Self> {
        Some(Self::Claims { garage_node: garage_node.parse().ok()? })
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
        match self {
            Self::Claims { garage_node } => (Some(garage_node.to_string()), String::new(), String::new()),
            Self::Pool { pool, node } => (None, pool.to_string(), node.to_string()),
        }
    }

    /// The two strings with which the inputs of admission name a member, as in [`crate::validate::StoredMember`].
    pub(crate) fn key(&self) -> (&str, &str) {
        match self {
            Self::Claims { garage_node } => ("", garage_node.as_str()),
            Self::Pool { pool, node } => (pool.as_str(), node.as_str()),
        }
    }

    /// Whether both members are in the same pool, or both are on claims.
    pub fn is_in_group_of(&self, other: &Self) -> bool {
        self.pool() == other.pool()
    }

    /// The name of the GarageNode and of the StatefulSet of a member on claims; `None` for a member of a pool.
    pub fn garage_node(&self) -> Option<&str> {
        match self {
            Self::Claims { garage_node } => Some(garage_node.as_str()),
            Self::Pool { .. } => None,
        }
    }

    /// The pool; `None` for a member on claims.
    pub const fn pool(&self) -> Option<&PoolName> {
        match self {
            Self::Claims { .. } => None,
            Self::Pool { pool, .. } => Some(pool),
        }
    }

    /// The Kubernetes Node of a member that cannot move to another one.
    pub fn fixed_node(&self) -> Option<&str> {
        match self {
            Self::Claims { .. } => None,
            Self::Pool { node, .. } => Some(node.as_str()),
        }
    }
}

impl fmt::Display for MemberName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claims { garage_node } => garage_node.fmt(f),
            Self::Pool { pool, node } => write!(f, "{pool}/{node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn a_name_keeps_its_kind_through_a_status_record() {
        let in_pool = (None, "fast".to_owned(), "attic".to_owned());
        let on_claims = (Some("attic".to_owned()), String::new(), String::new());
        for (name, record, text) in [
            (MemberName::in_pool("fast", "attic").unwrap(), in_pool, "fast/attic"),
            (MemberName::on_claims("attic").unwrap(), on_claims, "attic"),
        ] {
            assert_eq!((&name.to_record(), name.to_string().as_str()), (&record, text));
            assert_eq!(MemberName::of_record(record.0.as_deref(), &record.1, &record.2), Some(name));
        }
    }

    /// Rollouts and rebuilds take the members in this order.
    #[test]
    fn members_on_claims_sort_first_and_the_others_by_pool_and_node() {
        let pools = [("a", "y"), ("a", "z"), ("b", "x")].map(|(pool, node)| MemberName::in_pool(pool, node));
        assert!(MemberName::on_claims("z") < pools[0] && pools.is_sorted());
    }

    #[test]
    fn an_empty_pool_name_does_not_make_a_member_on_claims() {
        assert_eq!(MemberName::of_record(None, "", "attic"), None);
        assert_eq!(MemberName::of_tags(&["node-local-pool:".into(), "kubernetes-node:attic".into()]), None);
    }
}
