//! N220: Kubernetes evicts no Pod that two PodDisruptionBudgets select, and its error names neither.

use holdfast_crds::operations::gateways::tier_name;
use holdfast_crds::reports::conditions::{Condition, DisruptionReason};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};

use super::eviction;
use crate::observe::KubernetesView;
use crate::site::pods;

fn selects(budget: &PodDisruptionBudget, pod: &Pod) -> bool {
    let selector = budget.spec.as_ref().and_then(|spec| Selector::try_from(spec.selector.clone()?).ok());
    selector.is_some_and(|it| it.matches(pod.labels()))
}

/// Names the budgets of others that make the eviction of one of the site's Pods fail.
pub(crate) fn conflict(view: &KubernetesView) -> Option<Condition<DisruptionReason>> {
    let id = view.cluster.id()?;
    let own = eviction::names(&id);
    let is_own = |name: &String| own.contains(name) || *name == tier_name(&id.name);
    // A drain skips the Pods of a pool.
    let mut evicted =
        view.pods.iter().filter(|pod| !pods::is_pool_pod(pod)).chain(view.drain_guards.values());
    evicted.find_map(|pod| {
        let selecting: Vec<&String> =
            view.namespace_budgets.iter().filter(|(_, budget)| selects(budget, pod)).map(|(name, _)| name).collect();
        let foreign: Vec<&str> = selecting.iter().filter(|name| !is_own(name)).map(|name| name.as_str()).take(5).collect();
        (selecting.len() > 1 && !foreign.is_empty()).then(|| {
            let message = format!(
                "a drain cannot evict Pod {}, because more than one PodDisruptionBudget selects it; delete {} in namespace {}, \
                 or exclude the site's Pods there",
                pod.name_any(),
                foreign.join(" and "),
                id.namespace,
            );
            Condition::no(DisruptionReason::BudgetConflict, message)
        })
    })
}
