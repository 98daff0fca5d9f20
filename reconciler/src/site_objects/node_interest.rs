//! Which Nodes concern a site. A change of any other waits for the periodic reconcile, and so causes no call to Garage.

use std::collections::BTreeSet;

use holdfast_crds::names;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};

use crate::observe::KubernetesView;
use crate::site::pods;

/// The Nodes on which a site runs or has run a Pod, and those that its pools select.
#[derive(Debug)]
pub(crate) struct NodeInterest {
    known: BTreeSet<String>,
    selectors: Vec<Selector>,
}

impl NodeInterest {
    pub(crate) fn of(view: &KubernetesView) -> Self {
        let pools = view.cluster.spec.node_local_pools().iter();
        let selectors = pools.filter_map(|pool| Selector::try_from(pool.selector.clone()).ok()).collect();
        let mut interest = Self { known: BTreeSet::new(), selectors };
        let members = view.garage_nodes.iter().flat_map(|all| all.values()).filter_map(|it| it.last_node());
        let candidates =
            view.nodes.iter().filter(|(_, node)| interest.is_candidate(node)).map(|(name, _)| &**name);
        let known = view.pods.iter().filter_map(|pod| pods::node_name(pod)).chain(members).chain(candidates);
        interest.known = known.map(str::to_owned).collect();
        interest
    }

    /// Whether a pool selects the Node, or the Node has a record of some site.
    fn is_candidate(&self, node: &Node) -> bool {
        self.selectors.iter().any(|it| it.matches(node.labels()))
            || node.labels().keys().chain(node.annotations().keys()).any(|key| key.starts_with(names::PREFIX))
    }

    /// Whether a change of this Node needs a reconcile. `now` is `None` if it was deleted.
    pub(crate) fn includes(&self, name: &str, now: Option<&Node>) -> bool {
        self.known.contains(name) || now.is_some_and(|node| self.is_candidate(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sim::pools::World;

    #[test]
    fn a_node_matters_if_it_runs_a_member_or_a_pool_selects_it() {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.settle();
        let view = world.kubernetes();
        let (interest, bare) = (NodeInterest::of(&view), Node::default());
        assert!(!interest.includes("other", Some(&bare)) && !interest.includes("other", None));
        assert!(interest.includes("kn-1", Some(&bare)) && interest.includes("kn-1", None));

        let mut selected = bare;
        selected.metadata.labels.clone_from(&view.cluster.spec.node_local_pools()[0].selector.match_labels);
        assert!(interest.includes("other", Some(&selected)));
    }
}
