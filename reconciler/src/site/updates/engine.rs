//! U3: while the members of a site may have different database engines, each one's disk decides which it starts with.

use holdfast_crds::names::annotation::cluster::REBUILD;
use holdfast_crds::reports::running::RunningConfig;
use holdfast_crds::reports::status::NodeLocalService;
use holdfast_crds::resources::node::GarageNode;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};

use super::mounted::{Source, setting};
use crate::observe::KubernetesView;
use crate::site::desired::model::{EngineChooser, Site};
use crate::site::pods;
use crate::site::render::engine::CHOOSE_ENGINE;

fn chooser(pod: &PodSpec) -> Option<&Container> {
    pod.init_containers.iter().flatten().find(|container| container.name == CHOOSE_ENGINE)
}

/// Whether a Pod template lets the disk decide.
pub(crate) fn is_chosen_by_disks(view: &KubernetesView) -> bool {
    view.templates().any(|template| chooser(template).is_some())
}

/// The engine that the init container of this Pod has chosen, from its termination message.
pub(super) fn chosen(pod: &Pod) -> Option<&str> {
    let inits = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let end = inits.iter().find(|init| init.name == CHOOSE_ENGINE)?.state.as_ref()?.terminated.as_ref()?;
    end.message.as_deref().filter(|engine| end.exit_code == 0 && !engine.is_empty())
}

/// The engine of a Pod in which Garage has started.
fn of_pod<'v>(pod: &'v Pod, view: &'v KubernetesView) -> Option<&'v str> {
    let spec = pod.spec.as_ref().filter(|_| pods::ran_on(pod).is_some())?;
    if chooser(spec).is_some() {
        return chosen(pod);
    }
    let text = Source::of(spec)?.text(view)?;
    Some(setting(text, "db_engine").map_or("lmdb", |value| value.trim_matches('"')))
}

/// The engine of a member: what its identity has reported, or else that of the Pod in which this identity ran.
pub(crate) fn of_member<'v>(node: &GarageNode, view: &'v KubernetesView) -> Option<&'v str> {
    view.cluster.reported_engine(node.node_id()?).or_else(|| {
        let uid = node.status.as_ref()?.observed_pod_uid.as_ref()?;
        of_pod(view.pods.iter().find(|pod| pod.metadata.uid.as_ref() == Some(uid))?, view)
    })
}

fn members(view: &KubernetesView) -> impl Iterator<Item = &GarageNode> {
    let nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    nodes.map(AsRef::as_ref).filter(|node| node.member().is_some())
}

/// An engine that a member or a Pod uses, and that is not the spec's.
pub(super) fn other(view: &KubernetesView) -> Option<&str> {
    let of_pods = view.pods.iter().filter(|pod| pods::is_member_pod(pod)).filter_map(|pod| of_pod(pod, view));
    let mut all = members(view).filter_map(|node| of_member(node, view)).chain(of_pods);
    all.find(|engine| *engine != view.cluster.engine().as_str())
}

/// Whether every storage node of the site is known to have the engine of the spec. A member under maintenance may have a disk that
/// nobody has seen yet.
fn are_all_as_specified(view: &KubernetesView) -> bool {
    let cluster = &view.cluster;
    let roles = cluster.status.as_ref().and_then(|status| status.redundancy.as_ref()?.storage_nodes);
    let with_role = members(view).filter(|node| node.status.as_ref().is_some_and(|it| it.in_layout)).count();
    roles.is_some_and(|roles| {
        roles.local > 0 && usize::try_from(roles.local).is_ok_and(|local| local <= with_role)
    }) && members(view).all(|node| of_member(node, view).is_some())
        && other(view).is_none()
        && !cluster.service().is_some_and(NodeLocalService::is_under_way)
}

/// Decides whether the templates get the init container. `has_earlier_disks`: disks of an earlier GarageCluster are left.
pub(crate) fn keep(
    site: &mut Site,
    view: &KubernetesView,
    running: Option<RunningConfig>,
    has_earlier_disks: impl FnOnce() -> bool,
) {
    let cluster = &view.cluster;
    let is_rebuilt = cluster.annotation(REBUILD).is_some() || cluster.member_rebuild().is_some();
    let begins = match running {
        Some(running) => cluster.rebuild().allows_changes() && running.database_engine != site.toml.db_engine,
        // The GarageCluster was recreated, and may have been partly rebuilt.
        None => is_rebuilt || has_earlier_disks(),
    };
    if begins || is_chosen_by_disks(view) && !are_all_as_specified(view) {
        let of_template = || view.templates().find_map(|template| chooser(template)?.image.clone());
        let image = site.own_image.clone().or_else(of_template);
        site.engine_chooser = image.map(|image| EngineChooser { image, prefers_newest: is_rebuilt });
    }
}
