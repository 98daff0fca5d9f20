//! A member on claims, for holds, replacements and removals.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use holdfast_crds::ids::{MemberName, NodeId};
use holdfast_crds::names::{ClusterId, label, tag};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::claims::group_size;
use k8s_openapi::api::core::v1::Pod;
use kube::{Client, ResourceExt as _};

use super::switch::{self, Replicas};
use super::{live, opt_in, rebuild, retention, retirement};
use crate::act::Action;
use crate::backend::{
    LiveObjects, LiveState, Machine, MemberBackend, OutdatedDisks, Pins, Retirement, SiteState, Succession,
    Switch, Words,
};
use crate::observe::{KubernetesView, Role};
use crate::site::members::record::Record;
use crate::site::pods;
use crate::site::resources::owners;

/// A member on claims.
pub(crate) struct ClaimsMember<'a> {
    pub(crate) name: &'a MemberName,
    /// The name of its GarageNode and of its StatefulSet.
    pub(crate) garage_node: &'a str,
}

impl MemberBackend for ClaimsMember<'_> {
    fn words(&self) -> &'static Words {
        &switch::WORDS
    }

    fn is_stopped(&self, view: &KubernetesView) -> bool {
        view.stateful_sets.get(self.garage_node).is_none_or(|set| switch::replicas(set) == 0)
    }

    fn has_disks(&self, view: &KubernetesView) -> bool {
        view.claims
            .values()
            .any(|claim| claim.labels().get(label::NODE).is_some_and(|node| node == self.garage_node))
    }

    /// The operator may read StatefulSets only where it runs them.
    fn fetch<'f>(
        &'f self,
        client: &'f Client,
        view: &'f KubernetesView,
        manages: bool,
    ) -> BoxFuture<'f, Option<LiveObjects>> {
        async move { if manages { Some(live::fetch(client, view, self).await) } else { None } }.boxed()
    }

    fn state(
        &self,
        view: &KubernetesView,
        live: &LiveObjects,
        _: Option<&SiteState<'_>>,
    ) -> Result<LiveState, String> {
        let node = live.node.as_ref().map_err(Clone::clone)?.as_deref();
        let own = live.on_claims.as_ref().ok_or_else(|| "the StatefulSet was not read".to_owned())?;
        let set = own.stateful_set.as_ref().map_err(Clone::clone)?.as_deref();
        Ok(LiveState {
            switch: Switch::Replicas(Replicas {
                namespace: view.cluster.namespace().unwrap_or_default(),
                name: self.garage_node.to_owned(),
                uid: set.and_then(kube::ResourceExt::uid).unwrap_or_default(),
                count: set.map_or(0, switch::replicas),
            }),
            machine: Machine {
                name: own.machine.clone(),
                is_deleted: own.machine.is_some() && node.is_none(),
                ..node.map_or_default(Machine::of)
            },
        })
    }

    /// Had Garage started in the Pod, its Node would be the member's machine.
    fn never_ran(&self, live: &LiveObjects, pod: &Pod) -> bool {
        let node = pods::node_name(pod);
        live.on_claims.as_ref().is_some_and(|own| node.is_none() || node != own.machine.as_deref())
    }

    fn absent(&self, site: &SiteState<'_>) -> Option<String> {
        let name = self.name;
        match site.members.all.get(name) {
            Some(member) => {
                (!member.has_workload).then(|| format!("{name} has no StatefulSet; see NodeLocalPoolsReady"))
            }
            None if site.manages => {
                Some(format!("{name} is not a member that the operator runs; see NodeLocalPoolsReady"))
            }
            None => Some(format!(
                "another operator runs {name} and would start it again: members on claims can be held and replaced only with \
                 members.manage=true"
            )),
        }
    }

    fn blocked(&self, site: &SiteState<'_>) -> Option<String> {
        if let Some(why) = super::users::of(site.view, self.garage_node) {
            return Some(why.clone());
        }
        site.members.all.get(self.name).filter(|member| member.inactive.is_some() && site.members.stopped)?;
        let collision = site.problems.iter().find(|problem| problem.reason == PoolsReason::IdentityCollision);
        collision.map(|problem| problem.message.clone())
    }

    /// A member without a StatefulSet counts as absent.
    fn check_workload(&self, _: &SiteState<'_>) -> Result<(), String> {
        Ok(())
    }

    /// The guards on the spec keep two members from sharing a claim.
    fn check_disks(&self, _: &SiteState<'_>) -> Result<(), String> {
        Ok(())
    }

    /// No tag names a hand-written member, so only the tag of a pool rules a role out.
    fn may_own(&self, role: &Role) -> bool {
        !role.tags.iter().any(|have| have.starts_with(tag::NODE_LOCAL_POOL))
    }

    fn pins(
        &self,
        site: &SiteState<'_>,
        record: &Record,
        _: Option<&LiveObjects>,
        new: NodeId,
    ) -> Result<Pins, String> {
        Ok(switch::pins(&site.site.id.namespace, record, new))
    }

    fn succession(&self) -> Option<&dyn Succession> {
        None
    }

    fn outdated_disks(&self, view: &KubernetesView, own: &GarageNode) -> OutdatedDisks {
        rebuild::outdated(view, own)
    }

    fn check_rebuild(&self, own: &GarageNode) -> Result<(), String> {
        rebuild::check_capacity(own)
    }

    fn is_selected(&self, view: &KubernetesView) -> bool {
        retirement::slot(view, self.garage_node).is_some_and(|number| number < group_size(&view.cluster.spec))
    }

    fn check_removable(&self, view: &KubernetesView) -> Result<(), String> {
        if opt_in::is_allowed(view) {
            return Ok(());
        }
        Err("the operator does not run the members on claims of this site; see NodeLocalPoolsReady"
            .to_owned())
    }

    fn retirement(
        &self,
        view: &KubernetesView,
        id: &ClusterId,
        own: Option<&GarageNode>,
        had_identity: bool,
    ) -> Retirement {
        retirement::plan(view, &id.namespace, self.garage_node, own.filter(|_| had_identity))
    }

    /// A GitOps tool can recreate a GarageNode that the user wrote.
    fn stays_excluded(&self, view: &KubernetesView, _: Option<NodeId>) -> bool {
        retirement::slot(view, self.garage_node).is_none() || self.is_selected(view)
    }

    fn may_have_returned(&self, view: &KubernetesView) -> bool {
        let own = view.garage_nodes.as_ref().and_then(|nodes| nodes.get(self.garage_node));
        own.and_then(|node| node.status.as_ref()).is_some_and(|status| !status.in_layout)
    }

    fn stop_again(&self, view: &KubernetesView, id: &ClusterId, own: Option<&GarageNode>) -> Vec<Action> {
        let name = self.garage_node;
        let adopt = || owners::adopt_stateful_set(id, view.stateful_sets.get(name)?, own?);
        let first = retirement::stop(view, &id.namespace, name).or_else(adopt);
        first.into_iter().chain(retention::release(view, name)).collect()
    }
}
