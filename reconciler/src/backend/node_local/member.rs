//! A member of a pool, for holds, replacements and removals.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use holdfast_crds::ids::{KubernetesNodeName, MemberName, NodeId, PoolName};
use holdfast_crds::names::annotation::node::ACKNOWLEDGE_LOST_SOURCE;
use holdfast_crds::names::{ClusterId, tag};
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::core::{Selector, SelectorExt as _};
use kube::{Client, ResourceExt as _};

use super::switch::{self, ActivationLabel};
use super::{absence, live, pins};
use crate::act::{Action, PatchBuilder, Target};
use crate::backend::{
    LiveObjects, LiveState, Machine, MemberBackend, OutdatedDisks, Pins, Retirement, SiteState, Succession,
    Switch, Words,
};
use crate::observe::{KubernetesView, Role};
use crate::site::members::record::Record;
use crate::site::pods;

/// A member of a pool.
pub(crate) struct PoolMember<'a> {
    pub(crate) name: &'a MemberName,
    pub(crate) pool: &'a PoolName,
    pub(crate) node: &'a KubernetesNodeName,
}

impl PoolMember<'_> {
    fn cached_node<'v>(&self, view: &'v KubernetesView) -> Option<&'v Node> {
        view.nodes.get(self.node.as_str()).map(AsRef::as_ref)
    }
}

impl MemberBackend for PoolMember<'_> {
    fn words(&self) -> &'static Words {
        &switch::WORDS
    }

    /// Its Node exists and lacks the activation label.
    fn is_stopped(&self, view: &KubernetesView) -> bool {
        let label = view.cluster.id().map(|id| id.activation_label(self.pool));
        self.cached_node(view).zip(label).is_some_and(|(node, label)| !node.labels().contains_key(&label))
    }

    /// Its Node has a HostPath claim of its pool.
    fn has_disks(&self, view: &KubernetesView) -> bool {
        let claim = view.cluster.id().map(|id| id.host_path_claim_annotation(self.pool));
        self.cached_node(view).zip(claim).is_some_and(|(node, claim)| node.annotations().contains_key(&claim))
    }

    fn fetch<'f>(
        &'f self,
        client: &'f Client,
        view: &'f KubernetesView,
        _: bool,
    ) -> BoxFuture<'f, Option<LiveObjects>> {
        let (namespace, cluster) = (view.cluster.namespace().unwrap_or_default(), view.cluster.name_any());
        async move { Some(live::fetch(client, &namespace, &cluster, self).await) }.boxed()
    }

    fn state(
        &self,
        view: &KubernetesView,
        live: &LiveObjects,
        site: Option<&SiteState<'_>>,
    ) -> Result<LiveState, String> {
        let node = live.node.as_ref().map_err(Clone::clone)?.as_deref();
        let key = view.cluster.id().map_or_default(|id| id.activation_label(self.pool));
        Ok(LiveState {
            switch: Switch::Label(ActivationLabel {
                node: self.node.clone(),
                uid: node.and_then(kube::ResourceExt::uid).unwrap_or_default(),
                resource_version: node.and_then(kube::ResourceExt::resource_version).unwrap_or_default(),
                has_labels: node.is_some_and(|node| node.metadata.labels.is_some()),
                value: node.and_then(|node| node.labels().get(&key)).cloned(),
                key,
                token: site.and_then(|site| site.pools.all.get(self.name)?.token.clone()),
            }),
            machine: node.map_or_default(Machine::of),
        })
    }

    fn never_ran(&self, _: &LiveObjects, pod: &Pod) -> bool {
        pods::node_name(pod).is_none() && pods::is_gated(pod)
    }

    fn absent(&self, site: &SiteState<'_>) -> Option<String> {
        absence::absent(site.view, site.site, site.pools, site.problems, self)
    }

    fn blocked(&self, site: &SiteState<'_>) -> Option<String> {
        absence::blocked(site.site, site.pools, site.problems, self.name)
    }

    fn check_workload(&self, site: &SiteState<'_>) -> Result<(), String> {
        match site.pools.all.get(self.name).map(|member| (&member.token, member.daemon_set)) {
            Some((Some(_), _)) => Ok(()),
            Some((None, Some(_))) => Err("its DaemonSet has no activation token yet".to_owned()),
            _ => Err(format!("the DaemonSet of pool {} does not exist yet", self.pool)),
        }
    }

    fn check_disks(&self, site: &SiteState<'_>) -> Result<(), String> {
        if site.pools.all.get(self.name).is_some_and(pins::covers_directories) {
            return Ok(());
        }
        Err(format!("the HostPath claim of {} does not cover the pool's directories", self.name))
    }

    fn may_own(&self, role: &Role) -> bool {
        role.tags.contains(&format!("{}{}", tag::NODE_LOCAL_POOL, self.pool))
            && role.tags.contains(&format!("{}{}", tag::KUBERNETES_NODE, self.node))
    }

    fn pins(
        &self,
        site: &SiteState<'_>,
        record: &Record,
        live: Option<&LiveObjects>,
        new: NodeId,
    ) -> Result<Pins, String> {
        let member = site
            .pools
            .all
            .get(self.name)
            .ok_or_else(|| format!("{} is not a member of its pool", self.name))?;
        let node =
            live.ok_or_else(|| "its Node was not read".to_owned())?.node.as_ref().map_err(Clone::clone)?;
        let node = node.as_ref().ok_or_else(|| format!("Node {} does not exist", self.node))?;
        pins::pins(site.site, member, record, node, new)
    }

    fn succession(&self) -> Option<&dyn Succession> {
        Some(self)
    }

    /// The spec gives a directory no class and no size.
    fn outdated_disks(&self, _: &KubernetesView, _: &GarageNode) -> OutdatedDisks {
        OutdatedDisks::None
    }

    /// It keeps its disks.
    fn check_rebuild(&self, _: &GarageNode) -> Result<(), String> {
        Ok(())
    }

    fn is_selected(&self, view: &KubernetesView) -> bool {
        let pool = view.cluster.spec.node_local_pools().iter().find(|pool| pool.name == *self.pool);
        pool.zip(self.cached_node(view)).is_some_and(|(pool, node)| {
            Selector::try_from(pool.selector.clone()).map_or(true, |selector| selector.matches(node.labels()))
        })
    }

    fn check_removable(&self, _: &KubernetesView) -> Result<(), String> {
        Ok(())
    }

    fn retirement(
        &self,
        view: &KubernetesView,
        id: &ClusterId,
        _: Option<&GarageNode>,
        _: bool,
    ) -> Retirement {
        let Some(node) = self.cached_node(view) else { return Retirement::default() };
        let label = ("labels", id.activation_label(self.pool));
        let claim = ("annotations", id.host_path_claim_annotation(self.pool));
        let identity = ("annotations", id.identity_annotation(self.pool));
        Retirement {
            retain: Vec::new(),
            stop: without(node, std::slice::from_ref(&label)),
            cleanup: without(node, &[label, claim, identity]).into_iter().collect(),
        }
    }

    /// A GitOps tool can restore a Node's label. The operator cannot inspect the disks before Garage starts on them, so only the
    /// administrator can say that the old identity is gone.
    fn stays_excluded(&self, view: &KubernetesView, id: Option<NodeId>) -> bool {
        let Some(node) = self.cached_node(view) else { return true };
        let wiped =
            node.annotations().get(ACKNOWLEDGE_LOST_SOURCE).and_then(|value| value.parse::<NodeId>().ok());
        if id.is_some() { wiped != id } else { self.is_selected(view) }
    }

    /// It stays excluded until the administrator has said that its disks are wiped.
    fn may_have_returned(&self, _: &KubernetesView) -> bool {
        false
    }

    fn stop_again(&self, view: &KubernetesView, id: &ClusterId, own: Option<&GarageNode>) -> Vec<Action> {
        self.retirement(view, id, own, true).cleanup
    }
}

/// Removes these labels or annotations from a Node, if it has any of them.
fn without(node: &Node, entries: &[(&str, String)]) -> Option<Action> {
    let of = |map: &str| if map == "labels" { node.labels() } else { node.annotations() };
    let present: Vec<_> = entries.iter().filter(|(map, key)| of(map).contains_key(key)).collect();
    let same = PatchBuilder::new().test(["metadata", "uid"], node.uid().unwrap_or_default());
    let patch = present.iter().fold(same, |patch, (map, key)| patch.remove(["metadata", *map, key.as_str()]));
    let target = Target::node(&node.name_any());
    (!present.is_empty()).then(|| Action::Patch {
        target,
        status: false,
        patch: patch.build(),
        dry_run: false,
    })
}
