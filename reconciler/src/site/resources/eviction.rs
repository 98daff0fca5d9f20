//! Makes `kubectl drain` respect a site with members on claims, whose Pods can be evicted (N70, N71).
//!
//! Garage's Pods are Ready as soon as they start, long before their member has caught up. So the operator labels a Pod when the
//! site may lose a node again, and the budget counts only labelled Pods. A recreated Pod starts without the label, which closes
//! the budget even while the operator is down. A second budget protects the Pods without the label.

use std::collections::BTreeMap;

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::reports::conditions::PoolsReason;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::json;

use super::objects;
use crate::act::{Action, Object, PatchBuilder};
use crate::observe::{KubernetesView, Observation, Role};
use crate::site::desired::spec;
use crate::site::members::identity;
use crate::site::members::obstacle::{Cause, Obstacle};
use crate::site::problem::Problem;
use crate::site::render::services;
use crate::site::{Input, pods};

/// What the budgets of a site depend on, apart from its [`State`]. None of it needs a valid spec.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Guard {
    cluster: ClusterId,
    /// As a budget's `minAvailable`, the number of members allows no eviction.
    members: usize,
    /// The `minAvailable` of an open budget; `None` if `podDisruptionBudget` is off.
    fewest: Option<usize>,
    /// Why a member would not start again.
    obstacle: Option<Cause>,
    /// The patches that label the Pods which have a role and lack the label.
    labels: Vec<Action>,
    /// The patches that take the label from Pods which are not known to have a role.
    unlabels: Vec<Action>,
}

/// Whether the site can lose a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// It can.
    Whole,
    /// A member is down or has not caught up, the site needs every member, or that is not known.
    Behind,
    /// It has no layout, and so no data.
    NoLayout,
}

impl State {
    /// `is_allowed`: one member may go down. A status that records no layout may have been lost, so Garage must confirm it.
    pub(crate) fn of(observation: &Observation, is_allowed: bool) -> Self {
        let Observation { kubernetes: view, garage } = observation;
        let has_no_layout = garage.core.as_ref().is_ok_and(|core| core.layout.roles.is_empty())
            && view.cluster.status.as_ref().and_then(|status| status.layout_version).is_none_or(|it| it == 0)
            && view.garage_nodes.as_ref().is_some_and(|nodes| {
                nodes.values().all(|node| node.status.as_ref().is_none_or(|it| !it.in_layout))
            });
        match (has_no_layout, is_allowed) {
            (true, _) => Self::NoLayout,
            (false, true) => Self::Whole,
            (false, false) => Self::Behind,
        }
    }
}

/// The budget of the Pods that have not caught up.
fn catching_up(cluster: &ClusterId) -> String {
    format!("{}-catching-up", cluster.name)
}

/// The budget that exists only during an operation, if `podDisruptionBudget` is off.
fn maintenance(cluster: &ClusterId) -> String {
    format!("{}-maintenance", cluster.name)
}

/// Takes a Pod out of the budget that can allow an eviction.
pub(crate) fn unlabel(pod: &Pod) -> Option<Action> {
    let patch = PatchBuilder::new().test(["metadata", "uid"], pod.uid());
    let patch = patch.remove(["metadata", "labels", label::CAUGHT_UP]);
    pod.labels().contains_key(label::CAUGHT_UP).then(|| pods::pod_patch(pod, patch))
}

fn add_label(pod: &Pod) -> Option<Action> {
    let patch = PatchBuilder::new().test(["metadata", "uid"], pod.uid());
    let patch = patch.add(["metadata", "labels", label::CAUGHT_UP], "true");
    (!pod.labels().contains_key(label::CAUGHT_UP)).then(|| pods::pod_patch(pod, patch))
}

/// A member on claims, other than this one, that no closed budget selects.
pub(crate) fn unprotected(view: &KubernetesView, except: &MemberName) -> Option<MemberName> {
    let live = || view.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let closed = view.disruption_budgets.values().filter_map(|budget| {
        let spec = budget.spec.as_ref()?;
        let selector = Selector::try_from(spec.selector.clone()?).ok()?;
        let IntOrString::Int(fewest) = spec.min_available.as_ref()? else { return None };
        let selected = live().filter(|pod| selector.matches(pod.labels())).count();
        (usize::try_from(*fewest).ok()? >= selected).then_some(selector)
    });
    let closed: Vec<Selector> = closed.collect();
    let open = live()
        .filter(|pod| pods::garage_node(pod).is_some() && !closed.iter().any(|it| it.matches(pod.labels())));
    open.filter_map(|pod| pods::member_of(pod)).find(|member| member != except)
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
        input: &Input<'_>,
        obstacle: Option<&Obstacle>,
        problems: &mut Vec<Problem>,
    ) -> Option<Self> {
        let Observation { kubernetes: view, garage } = input.observation;
        let has_role = |id: Option<NodeId>| {
            let role = garage.core.as_ref().ok().zip(id).and_then(|(core, id)| core.layout.roles.get(&id));
            role.is_some_and(Role::is_storage)
        };
        let of_members = view.pods.iter().map(AsRef::as_ref).filter(|pod| pods::is_member_pod(pod));
        let (serving, others): (Vec<&Pod>, Vec<&Pod>) = of_members.partition(|pod| {
            has_role(identity::incarnation(pod).and_then(|run| input.memory.identities.get(&run).copied()))
        });
        let nodes = || view.garage_nodes.iter().flat_map(|it| it.values()).filter(|it| it.member().is_some());
        // Nothing depends on a member that never got a role.
        let with_role = nodes().filter(|node| has_role(node.node_id())).count().max(serving.len());
        let running = others.iter().filter(|pod| pods::ran_on(pod).is_some()).count();
        let counted = if with_role == 0 { running } else { with_role };
        let fewest = spec::disruption_budget(&view.cluster.spec).map(|budget| {
            let report =
                |why: &String| problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why.clone()));
            services::fewest_available(&budget, counted).inspect_err(report).unwrap_or(counted)
        });
        let guard = Self {
            cluster: view.cluster.id()?,
            members: nodes().count().max(serving.len() + others.len()),
            fewest,
            obstacle: obstacle.map(|it| it.cause),
            labels: serving.into_iter().filter_map(add_label).collect(),
            unlabels: others.into_iter().filter_map(unlabel).collect(),
        };
        for budget in guard.budgets(State::Behind, true) {
            guard.apply(budget, view, problems);
        }
        Some(guard)
    }

    /// Whether `podDisruptionBudget` is on, and lets a member be evicted now.
    pub(crate) fn is_open(&self, view: &KubernetesView) -> bool {
        let spec = view.disruption_budgets.get(&self.cluster.name).and_then(|budget| budget.spec.as_ref());
        let is_low = |fewest: &IntOrString| !matches!(fewest, IntOrString::Int(it) if usize::try_from(*it).is_ok_and(|it| it >= self.members));
        self.fewest.is_some() && spec.and_then(|spec| spec.min_available.as_ref()).is_some_and(is_low)
    }

    /// Whether `podDisruptionBudget` is on.
    pub(crate) const fn is_requested(&self) -> bool {
        self.fewest.is_some()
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
        // After a failed read, an obstacle may only be out of sight.
        if view.unread.is_none() {
            actions.extend(deletions);
        }
        if self.fewest.is_some() && state == State::Whole && !is_busy {
            actions.extend(self.unlabels.iter().chain(&self.labels).cloned());
        }
        actions
    }

    /// Whether a budget has yet to be closed for an operation. One that the API server has `refused` is not waited for.
    pub(crate) fn is_closing(&self, view: &KubernetesView, refused: &BTreeMap<String, String>) -> bool {
        let mut wanted = self.budgets(State::Whole, true).into_iter();
        wanted.any(|it| {
            !refused.contains_key(&it.target().to_string()) && self.apply(it, view, &mut Vec::new()).is_some()
        })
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
            // A Pod that does not run serves nobody, and must not keep its Node from being drained. It still keeps a deleted claim.
            let policy =
                if self.obstacle == Some(Cause::DeletedClaim) { "IfHealthyBudget" } else { "AlwaysAllow" };
            budget.value["spec"]["unhealthyPodEvictionPolicy"] = policy.into();
            budget
        };
        let is_blocked = is_busy || self.obstacle.is_some();
        let Some(fewest) = self.fewest else {
            return is_blocked
                .then(|| budget(&maintenance(&self.cluster), self.members))
                .into_iter()
                .collect();
        };
        if state == State::NoLayout && !is_blocked {
            return vec![budget(&self.cluster.name, fewest)];
        }
        // A labelled Pod without a role would count as a spare one.
        let is_open = !is_blocked && state == State::Whole && self.unlabels.is_empty();
        let mut main = budget(&self.cluster.name, if is_open { fewest } else { self.members.max(fewest) });

        main.value["spec"]["selector"]["matchLabels"][label::CAUGHT_UP] = "true".into();
        let mut rest = budget(&catching_up(&self.cluster), self.members);
        rest.value["spec"]["selector"]["matchExpressions"] =
            json!([{ "key": label::CAUGHT_UP, "operator": "DoesNotExist" }]);
        vec![rest, main]
    }
}
