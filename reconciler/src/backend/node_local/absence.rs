//! Explains why a pool does not have or does not start a member.

#[cfg(test)]
mod tests;

use holdfast_crds::ids::{KubernetesNodeName, MemberName};
use holdfast_crds::reports::conditions::PoolsReason;
use kube::core::Selector;

use super::PoolMember;
use super::membership::Members;
use crate::observe::KubernetesView;
use crate::site::desired::model::Site;
use crate::site::problem::Problem;

/// Why the pools do not have this member, with the next step; `None` if they do.
pub(crate) fn absent(
    view: &KubernetesView,
    site: &Site,
    members: &Members<'_>,
    problems: &[Problem],
    &PoolMember { name, pool, node }: &PoolMember<'_>,
) -> Option<String> {
    if members.all.contains_key(name) {
        return None;
    }
    // The pools select too many Nodes, so no member was evaluated.
    if let Some(problem) = problems.first().filter(|_| members.stopped && members.all.is_empty()) {
        return Some(problem.message.clone());
    }
    let Some(declared) = site.pools.iter().find(|declared| declared.name == *pool) else {
        return Some(format!("pool {pool} is no longer in the spec; add it again"));
    };
    if Selector::try_from(declared.selector.clone()).is_err() {
        return Some(format!("the selector of pool {pool} is not a valid label selector; correct it"));
    }
    if view.nodes.get(node.as_str()).is_none_or(|found| found.metadata.deletion_timestamp.is_some()) {
        return Some(no_node(node));
    }
    Some(format!(
        "Node {node} is not selected by pool {pool}; give it the labels that the pool's selector requires"
    ))
}

/// Whether a declared pool has no Node for a member: none of that name, or one that it does not select.
pub(crate) fn is_gone(site: &Site, members: &Members<'_>, member: &MemberName) -> bool {
    let mut pools = site.pools.iter();
    // The pools select too many Nodes, so no member was evaluated.
    !(members.all.contains_key(member) || members.stopped && members.all.is_empty())
        && pools.any(|pool| {
            member.pool() == Some(&pool.name) && Selector::try_from(pool.selector.clone()).is_ok()
        })
}

/// Why the pools do not activate a member, as their condition says it. `None` if nothing blocks the activation.
pub(crate) fn blocked(
    site: &Site,
    members: &Members<'_>,
    problems: &[Problem],
    member_name: &MemberName,
) -> Option<String> {
    let member = members.all.get(member_name)?;
    if member.is_active(site) || !(members.stopped || member.is_left_alone()) {
        return None;
    }
    let blocks = |problem: &&Problem| match problem.reason {
        PoolsReason::IdentityCollision => members.stopped,
        _ => problem.node.as_ref() == Some(&member.node_name),
    };
    problems.iter().find(blocks).map(|problem| problem.message.clone())
}

/// The message for a member whose Node object is gone.
pub(crate) fn no_node(node: &KubernetesNodeName) -> String {
    format!(
        "Node {node} does not exist; let its kubelet register it again, or register the new machine under the \
         same name. For a different name, see 'The new machine has another name' in the manual"
    )
}
