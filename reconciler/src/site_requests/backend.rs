//! What a client does differently for each kind of member.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;

/// The Node that a Pod is bound to.
pub fn node_of(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

/// Whether this is a Pod of the member.
pub fn is_pod_of(pod: &Pod, member: &MemberName) -> bool {
    let has = |key: &str, value: &str| pod.labels().get(key).is_some_and(|it| it == value);
    match member {
        MemberName::Pool { pool, node } => {
            has(label::NODE_LOCAL_POOL, pool.as_str()) && node_of(pod) == Some(node.as_str())
        }
        MemberName::Claims { garage_node } => has(label::NODE, garage_node.as_str()),
    }
}

/// Whether it is a member on claims.
pub fn has_claims(member: &MemberName) -> bool {
    match member {
        MemberName::Pool { .. } => false,
        MemberName::Claims { .. } => true,
    }
}
