//! Makes `kubectl drain` respect a site (N70, N71). For a member of a pool, the budgets count a Pod of `drain_guard`.
//!
//! Garage's Pods are Ready as soon as they start, long before their member has caught up. So the operator labels a Pod when the
//! site may lose a node again, and the budget counts only labelled Pods. A recreated Pod starts without the label, which closes
//! the budget even while the operator is down. A second budget protects the Pods without the label.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::{ClusterId, label};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::spec::PodDisruptionBudgetSpec;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt as _;
use kube::core::{Selector, SelectorExt as _};
use serde_json::json;

use super::drain_guard::{self, Guards, Standing};
use super::objects;
use crate::act::{Action, Kind, Object, PatchBuilder, Target};
use crate::observe::kubernetes::lacks_only_watcher;
use crate::observe::{KubernetesView, Observation, Role};
use crate::site::desired::spec;
use crate::site::members::identity;
use crate::site::members::obstacle::{Cause, Obstacle};
use crate::site::problem::Problem;
use crate::site::render::services;
use crate::site::{Input, pods};

/// What the budgets of a site depend on, apart from its [`State`]. None of it needs a valid spec.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is one fact")]
pub(crate) struct Guard {
    cluster: ClusterId,
    /// As a budget's `minAvailable`, the number of members allows no eviction.
    members: usize,
    /// The `minAvailable` of an open budget; `None` if drains do not wait for the site.
    fewest: Option<usize>,
    /// `podDisruptionBudget` asks for a budget.
    is_requested: bool,
    /// The site has members on claims.
    has_claims: bool,
    /// It has pools, whose members get guard Pods.
    has_guards: bool,
    /// The GarageNodes of the members whose eviction must not wait, because the wait would never end.
    let_go: BTreeSet<String>,
    /// Why a member would not start again.
    obstacle: Option<Cause>,
    /// N210: a member serves, and its Pod is not ready because of its disk watcher.
    has_unready: bool,
    /// The patches that label the Pods which have a role and lack the label.
    labels: Vec<Action>,
    /// The patches that take the label from Pods which are not known to have a role.
    unlabels: Vec<Action>,
    /// The creations of guard Pods.
    new_guards: Vec<Action>,
    /// Their deletions.
    old_guards: Vec<Action>,
    /// Why a drain does not wait, or waits although the site is whole.
    remark: String,
}

/// What kind of site it is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    /// It has members on claims.
    pub(crate) has_claims: bool,
    /// Its quorum survives the loss of a member. Without a setting, drains wait only then (N71).
    pub(crate) has_spare: bool,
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

/// The budget of the guard Pods whose members have not caught up.
fn guards_catching_up(cluster: &ClusterId) -> String {
    format!("{}-pools-catching-up", cluster.name)
}

/// The budget that exists only during an operation, if drains do not wait otherwise.
fn maintenance(cluster: &ClusterId) -> String {
    format!("{}-maintenance", cluster.name)
}

/// Every budget that the operator may create for the members of a site.
pub(super) fn names(id: &ClusterId) -> [String; 4] {
    [id.name.clone(), catching_up(id), guards_catching_up(id), maintenance(id)]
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
    let all = || view.pods.iter().chain(view.drain_guards.values());
    let live = || all().filter(|pod| pod.metadata.deletion_timestamp.is_none());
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

fn setting(view: &KubernetesView) -> Option<&PodDisruptionBudgetSpec> {
    view.cluster.spec.storage.as_ref()?.pod_disruption_budget.as_ref()
}

/// Whether the site is ready although the API server refuses this object, a key of [`crate::site::Memory::refused`]. That is so for
/// what the spec does not ask for.
pub(crate) fn is_optional(view: &KubernetesView, target: &str) -> bool {
    let is_default_budget = |id: &ClusterId| {
        let named =
            |name: &String| Target::namespaced(Kind::PodDisruptionBudget, &id.namespace, name).to_string();
        setting(view).is_none()
            && [id.name.clone(), catching_up(id), guards_catching_up(id)].iter().any(|it| named(it) == target)
    };
    view.cluster.id().is_some_and(|id| drain_guard::is_target(&id, target) || is_default_budget(&id))
}

/// N72: the members that are left on a cordoned Node, from which another was evicted and finds no place. That one cannot catch up
/// before the drain has ended. Empty while a member elsewhere is down.
fn left_behind(view: &KubernetesView, with_role: &[&GarageNode]) -> BTreeSet<String> {
    let pod_of = |node: &GarageNode| view.pods.iter().find(|pod| pods::member_of(pod) == node.member());
    let is_cordoned =
        |name: &&str| view.nodes.get(*name).and_then(|node| node.spec.as_ref()?.unschedulable) == Some(true);
    let homeless =
        with_role.iter().filter(|it| pod_of(it).is_some_and(|pod| pods::unschedulable(pod).is_some()));
    let Some(drained) = homeless.filter_map(|it| it.last_node()).find(is_cordoned) else {
        return BTreeSet::new();
    };
    let (there, elsewhere): (Vec<&GarageNode>, Vec<&GarageNode>) =
        with_role.iter().partition(|it| it.last_node() == Some(drained));
    let are_others_up = elsewhere.iter().all(|it| pod_of(it).is_some_and(|pod| pods::is_ready(pod)));
    let left = there.into_iter().filter_map(pod_of).filter(|pod| pods::node_name(pod) == Some(drained));
    left.filter(|_| are_others_up).filter_map(|pod| Some(pods::garage_node(pod)?.to_owned())).collect()
}

impl Guard {
    /// Reads it, and reports a budget that cannot be applied.
    pub(crate) fn read(
        input: &Input<'_>,
        Shape { has_claims, has_spare }: Shape,
        obstacle: Option<&Obstacle>,
        problems: &mut Vec<Problem>,
    ) -> Option<Self> {
        let Observation { kubernetes: view, garage } = input.observation;
        let cluster = view.cluster.id()?;
        let has_role = |id: Option<NodeId>| {
            let role = garage.core.as_ref().ok().zip(id).and_then(|(core, id)| core.layout.roles.get(&id));
            role.is_some_and(Role::is_storage)
        };
        let serves = |pod: &Pod| {
            has_role(identity::incarnation(pod).and_then(|run| input.memory.identities.get(&run).copied()))
        };
        let of_members = || view.pods.iter().map(AsRef::as_ref).filter(|pod| pods::is_member_pod(pod));
        let (serving, others): (Vec<&Pod>, Vec<&Pod>) = of_members().partition(|pod| serves(pod));
        let nodes = || view.garage_nodes.iter().flat_map(|it| it.values()).filter(|it| it.member().is_some());
        // Nothing depends on a member that never got a role.
        let with_role: Vec<&GarageNode> =
            nodes().map(AsRef::as_ref).filter(|node| has_role(node.node_id())).collect();
        let roles = with_role.len().max(serving.len());
        let running = others.iter().filter(|pod| pods::ran_on(pod).is_some()).count();
        let counted = if roles == 0 { running } else { roles };

        let requested = spec::budget_limits(setting(view));
        let limits =
            requested.clone().or_else(|| (has_spare && setting(view).is_none()).then_some((None, None)));
        let has_guards = limits.is_some() && !view.daemon_sets.is_empty();
        let lacks_pod = of_members().filter(|pod| pod.metadata.deletion_timestamp.is_none()).count() < roles;
        let guards = if has_guards {
            drain_guard::read(&cluster, input, lacks_pod)
        } else {
            Guards { deletions: drain_guard::delete_all(view).collect(), ..Guards::default() }
        };
        let of_serving = || guards.members.iter().filter(|(member, _)| serves(member)).map(|(_, it)| it);
        let unguarded = of_serving().filter(|it| matches!(it, Standing::Unguarded(_))).count();
        let fewest = limits.map(|limits| {
            let report =
                |why: &String| problems.push(Problem::new(PoolsReason::ConfigurationInvalid, why.clone()));
            let fewest = services::fewest_available(&limits, counted).inspect_err(report).unwrap_or(counted);
            fewest.saturating_sub(unguarded)
        });
        // The Pods that the open budget counts.
        let mut stand_ins: Vec<&Pod> =
            serving.iter().copied().filter(|pod| !pods::is_pool_pod(pod)).collect();
        stand_ins.extend(
            of_serving().filter_map(|it| if let Standing::Runs(pod) = it { Some(*pod) } else { None }),
        );
        let all = of_members().chain(view.drain_guards.values().map(AsRef::as_ref));
        let uncounted = all.filter(|pod| stand_ins.iter().all(|it| it.metadata.name != pod.metadata.name));
        let refused = input
            .memory
            .refused
            .iter()
            .find(|(target, _)| is_optional(view, target) && !drain_guard::is_target(&cluster, target));
        let refused = refused.map(|(target, why)| {
            format!(
                "; drains may not wait for the site, because the API server refuses {target} ({why:.200}). Correct that, or set \
                 spec.storage.podDisruptionBudget.enabled to false"
            )
        });
        let guard = Self {
            members: nodes().count().max(serving.len() + others.len()),
            fewest,
            is_requested: requested.is_some(),
            has_claims,
            has_guards,
            let_go: if requested.is_none() { left_behind(view, &with_role) } else { BTreeSet::new() },
            obstacle: obstacle.map(|it| it.cause),
            has_unready: of_members()
                .any(|pod| pod.metadata.deletion_timestamp.is_none() && lacks_only_watcher(pod)),
            unlabels: uncounted.filter_map(unlabel).collect(),
            labels: stand_ins.into_iter().filter_map(add_label).collect(),
            remark: refused.or_else(|| guards.remark()).unwrap_or_default(),
            new_guards: guards.creations,
            old_guards: guards.deletions,
            cluster,
        };
        for budget in guard.budgets(State::Behind, true) {
            guard.apply(budget, view, problems);
        }
        Some(guard)
    }

    /// Whether drains wait for the site, and a member can be evicted now.
    pub(crate) fn is_open(&self, view: &KubernetesView) -> bool {
        let spec = view.disruption_budgets.get(&self.cluster.name).and_then(|budget| budget.spec.as_ref());
        let is_low = |fewest: &IntOrString| !matches!(fewest, IntOrString::Int(it) if usize::try_from(*it).is_ok_and(|it| it >= self.members));
        self.fewest.is_some() && spec.and_then(|spec| spec.min_available.as_ref()).is_some_and(is_low)
    }

    /// Whether `podDisruptionBudget` asks for a budget.
    pub(crate) const fn is_requested(&self) -> bool {
        self.is_requested
    }

    /// Whether an operation can keep a drain waiting.
    pub(crate) const fn can_block(&self) -> bool {
        self.has_claims || self.has_guards
    }

    /// What `DisruptionAllowed` adds about drains.
    pub(crate) fn remark(&self) -> &str {
        &self.remark
    }

    /// The writes that are due. `is_busy`: a member is being held, replaced, removed or restarted.
    pub(crate) fn plan(&self, view: &KubernetesView, state: State, is_busy: bool) -> Vec<Action> {
        let wanted = self.budgets(state, is_busy);
        let all = names(&self.cluster);
        let unwanted = all.iter().filter(|name| wanted.iter().all(|budget| budget.target().name != **name));
        let deletions: Vec<Action> =
            unwanted.filter_map(|name| objects::delete_budget(&self.cluster, view, name)).collect();
        let mut actions: Vec<Action> =
            wanted.into_iter().filter_map(|budget| self.apply(budget, view, &mut Vec::new())).collect();
        // After a failed read, an obstacle may only be out of sight.
        if view.unread.is_none() {
            actions.extend(deletions);
        }
        actions.extend(self.old_guards.iter().cloned());
        if state != State::NoLayout {
            actions.extend(self.new_guards.iter().cloned());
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
            let policy = if self.obstacle == Some(Cause::DeletedClaim) || self.has_unready {
                "IfHealthyBudget"
            } else {
                "AlwaysAllow"
            };
            budget.value["spec"]["unhealthyPodEvictionPolicy"] = policy.into();
            budget
        };
        let is_blocked = is_busy || self.obstacle.is_some();
        let Some(fewest) = self.fewest else {
            return (is_blocked && self.has_claims)
                .then(|| budget(&maintenance(&self.cluster), self.members))
                .into_iter()
                .collect();
        };
        if state == State::NoLayout && !is_blocked {
            return self.is_requested.then(|| budget(&self.cluster.name, fewest)).into_iter().collect();
        }
        // A labelled Pod without a role would count as a spare one.
        let is_open = !is_blocked && state == State::Whole && self.unlabels.is_empty();
        let mut main = budget(&self.cluster.name, if is_open { fewest } else { self.members.max(fewest) });
        let selector = &mut main.value["spec"]["selector"];
        if self.has_guards {
            selector["matchLabels"] = json!({ label::APP_INSTANCE: self.cluster.name });
        }
        selector["matchLabels"][label::CAUGHT_UP] = "true".into();
        let mut behind = vec![json!({ "key": label::CAUGHT_UP, "operator": "DoesNotExist" })];
        if !is_blocked && !self.let_go.is_empty() {
            let others = json!({ "key": label::NODE, "operator": "NotIn", "values": self.let_go });
            selector["matchExpressions"] = json!([others]);
            behind.push(others);
        }

        let mut rest = budget(&catching_up(&self.cluster), self.members);
        rest.value["spec"]["selector"]["matchExpressions"] = json!(behind);
        let mut of_guards = budget(&guards_catching_up(&self.cluster), self.members);
        of_guards.value["spec"]["selector"] =
            json!({ "matchLabels": { label::DRAIN_GUARD: self.cluster.name }, "matchExpressions": behind });
        let all = [(rest, self.has_claims || self.is_requested), (of_guards, self.has_guards), (main, true)];
        all.into_iter().filter_map(|(budget, is_wanted)| is_wanted.then_some(budget)).collect()
    }
}
