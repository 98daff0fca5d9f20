//! What a client does differently for each kind of member.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label;
use holdfast_crds::reports::explain::Explanation;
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

/// The next step for these members. If they are unknown or of both kinds, it gives the step for each kind.
pub(crate) fn next_step(entry: &Explanation, members: &[MemberName]) -> String {
    let on_claims = members.iter().filter(|member| has_claims(member)).count();
    match entry.next_on_claims() {
        Some(next) if on_claims > 0 && on_claims == members.len() => next.to_owned(),
        Some(_) if on_claims > 0 || members.is_empty() => entry.next_for_both(),
        _ => entry.next.to_owned(),
    }
}

/// Whether it is a member on claims.
pub fn has_claims(member: &MemberName) -> bool {
    match member {
        MemberName::Pool { .. } => false,
        MemberName::Claims { .. } => true,
    }
}
