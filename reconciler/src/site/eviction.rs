//! Makes `kubectl drain` respect a site with members on claims, whose Pods can be evicted (N70, N71).
//!
//! Garage's Pods are Ready as soon as they start, long before their member has caught up. So the operator labels a Pod when the
//! site may lose a node again, and the budget counts only labelled Pods. A recreated Pod starts without the label, which closes
//! the budget even while the operator is down. A second budget protects the Pods without the label.

use std::collections::BTreeMap;

use holdfast_crds::conditions::PoolsReason;
use holdfast_crds::names::{ClusterId, label};
use kube::ResourceExt as _;
use serde_json::json;

use super::condition::Problem;
use super::member::{Member, Roster};
use super::model::Site;
use super::render::services;
use super::{objects, pods};
use crate::act::{Action, Object, PatchBuilder};
use crate::observe::KubernetesView;

/// What the budgets of a site depend on, apart from its [`State`].
#[derive(Debug, Clone, PartialEq)]
pub struct Guard {
    cluster: ClusterId,
    /// As a budget's `minAvailable`, the number of members allows no eviction.
    members: usize,
    /// The `minAvailable` that allows one eviction; `None` if `podDisruptionBudget` is off.
    fewest: Option<usize>,
    /// The `minAvailable` that lets any one Node be drained.
    without_a_node: usize,
    /// The patches that label the Pods which lack the label.
    labels: Vec<Action>,
}

/// Whether the site can lose a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// `DisruptionAllowed` is True.
    Whole,
    /// A member is down or has not caught up, or that is not known.
    Behind,
    /// It never can, or it has no layout and so no data. Waiting would block a drain forever.
    NoSpare,
}

/// The budget of the Pods that have not caught up.
fn catching_up(cluster: &ClusterId) -> String {
    format!("{}-catching-up", cluster.name)
}

/// The budget that exists only during an operation, if `podDisruptionBudget` is off.
fn maintenance(cluster: &ClusterId) -> String {
    format!("{}-maintenance", cluster.name)
}

/// The largest number of members on one Node.
fn most_on_a_node(members: &Roster<'_>) -> usize {
    let mut on_node: BTreeMap<&str, usize> = BTreeMap::new();
    for node in members.all.values().filter_map(Member::node_name) {
        *on_node.entry(node).or_default() += 1;
    }
    on_node.into_values().max().unwrap_or(1)
}

/// Deletes the budgets that only a site with members on claims has.
pub(crate) fn leftovers(cluster: &ClusterId, view: &KubernetesView) -> impl Iterator<Item = Action> {
    [catching_up(cluster), maintenance(cluster)]
        .into_iter()
        .filter_map(|name| objects::delete_budget(cluster, view, &name))
}

impl Guard {
    /// Reads it, and reports a budget that cannot be applied.
    pub(crate) fn read(
        site: &Site,
        members: &Roster<'_>,
        view: &KubernetesView,
        problems: &mut Vec<Problem>,
    ) -> Self {
        // A member that never got a volume is not missed by anybody.
        let with_role = members.all.values().filter(|member| member.recorded.is_some()).count();
        let all_but_one = with_role.saturating_sub(1);
        let fewest = services::fewest_available(site, with_role).map(|asked| {
            let report =
                |why: &String| problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why.clone()));
            asked.inspect_err(report).map_or(all_but_one, |asked| asked.max(all_but_one))
        });
        let serving =
            members.all.values().filter(|it| !it.held && it.recorded.is_some() && it.identity().is_some());
        let unlabelled = serving
            .filter_map(|member| member.pod)
            .filter(|pod| !pod.labels().contains_key(label::CAUGHT_UP));
        let labels = unlabelled.map(|pod| {
            let patch = PatchBuilder::new().test(["metadata", "uid"], pod.uid());
            pods::pod_patch(pod, patch.add(["metadata", "labels", label::CAUGHT_UP], "true"))
        });
        let guard = Self {
            cluster: site.id.clone(),
            members: members.all.len(),
            fewest,
            without_a_node: with_role.saturating_sub(most_on_a_node(members)),
            labels: labels.collect(),
        };
        for budget in guard.budgets(State::Behind, true) {
            guard.apply(budget, view, problems);
        }
        guard
    }

    /// For a site whose spec cannot be applied: its budgets still open and close, and no Pod is labelled.
    pub(crate) fn as_it_is(view: &KubernetesView) -> Option<Self> {
        let cluster =
            view.cluster.id().filter(|id| view.disruption_budgets.contains_key(&catching_up(id)))?;
        let members = view.garage_nodes.as_ref()?.values().filter(|node| node.member().is_some()).count();
        let fewest = members.saturating_sub(1);
        Some(Self { cluster, members, fewest: Some(fewest), without_a_node: fewest, labels: Vec::new() })
    }

    /// The writes that are due. `is_busy`: a member is being held, replaced, removed or restarted.
    pub(crate) fn plan(&self, view: &KubernetesView, state: State, is_busy: bool) -> Vec<Action> {
        let wanted = self.budgets(state, is_busy);
        let all = [self.cluster.name.clone(), catching_up(&self.cluster), maintenance(&self.cluster)];
        let unwanted = all.iter().filter(|name| wanted.iter().all(|budget| budget.target().name != **name));
        let deletions: Vec<Action> =
            unwanted.filter_map(|name| objects::delete_budget(&self.cluster, view, name)).collect();
        let mut actions: Vec<Action> =
            wanted.into_iter().filter_map(|budget| self.apply(budget, view, &mut Vec::new())).collect();
        actions.extend(deletions);
        if self.fewest.is_some() && state == State::Whole && !is_busy {
            actions.extend(self.labels.iter().cloned());
        }
        actions
    }

    fn apply(&self, budget: Object, view: &KubernetesView, problems: &mut Vec<Problem>) -> Option<Action> {
        let found = view.disruption_budgets.get(&budget.target().name);
        let found = found.and_then(|found| serde_json::to_value(found.as_ref()).ok());
        objects::reconcile(&self.cluster, budget, found, problems)
    }

    /// The budgets that should exist, in an order that leaves no Pod without one.
    fn budgets(&self, state: State, is_busy: bool) -> Vec<Object> {
        let budget = |name: &str, fewest: usize| {
            let mut budget = services::budget(&self.cluster, name, fewest);
            // A Pod that does not run serves nobody, and must not keep its Node from being drained.
            budget.value["spec"]["unhealthyPodEvictionPolicy"] = "AlwaysAllow".into();
            budget
        };
        let Some(fewest) = self.fewest else {
            return is_busy.then(|| budget(&maintenance(&self.cluster), self.members)).into_iter().collect();
        };
        if state == State::NoSpare {
            return vec![budget(
                &self.cluster.name,
                if is_busy { self.members } else { self.without_a_node },
            )];
        }
        let is_open = !is_busy && state == State::Whole;
        let mut main = budget(&self.cluster.name, if is_open { fewest } else { self.members.max(fewest) });

        main.value["spec"]["selector"]["matchLabels"][label::CAUGHT_UP] = "true".into();
        let mut rest = budget(&catching_up(&self.cluster), self.members);
        rest.value["spec"]["selector"]["matchExpressions"] =
            json!([{ "key": label::CAUGHT_UP, "operator": "DoesNotExist" }]);
        vec![rest, main]
    }
}
