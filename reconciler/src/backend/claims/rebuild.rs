//! The claims that only a rolling rebuild can bring to the spec: those with another storage class or a larger size (U4).

use holdfast_crds::operations::rebuild::wanted_volumes;
use holdfast_crds::reports::status::ServicePhase;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::{ClaimSpec, Volume, Volumes};
use holdfast_crds::text::units::{amount, coarse_size};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use super::volumes;
use crate::backend::member::OutdatedDisks;
use crate::observe::KubernetesView;

fn class(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.spec.as_ref()?.storage_class_name.as_ref()
}

/// Whether the spec names another class than a claim has. Without a class in the spec, a claim gets the default one.
pub(super) fn has_other_class(claim: &PersistentVolumeClaim, wanted: &ClaimSpec) -> bool {
    wanted.storage_class_name.as_ref().is_some_and(|wanted| class(claim) != Some(wanted))
}

pub(crate) fn is_outdated_claim(claim: &PersistentVolumeClaim, wanted: &ClaimSpec) -> bool {
    has_other_class(claim, wanted) || volumes::granted(claim).and_then(amount) > amount(wanted.size.as_str())
}

fn has_outdated_template(set: &StatefulSet, volume: &str, wanted: &ClaimSpec) -> bool {
    volumes::templates(set).filter(|template| template.name_any() == volume).any(|template| {
        class(template) != wanted.storage_class_name.as_ref()
            || volumes::requested(template).and_then(amount) > amount(wanted.size.as_str())
    })
}

/// Whether the operator is about to recreate this StatefulSet, because its member is out of service and its claim templates, which
/// cannot be changed, have the class or the size from before the rebuild.
pub(crate) fn awaits_new_templates(cluster: &GarageCluster, set: &StatefulSet, wanted: &Volumes) -> bool {
    let is_out = cluster.service().is_some_and(|maintenance| {
        maintenance.phase == ServicePhase::OutOfService && maintenance.garage_node == set.metadata.name
    });
    let mut managed = wanted.all().filter_map(|volume| Some((volume, volume.managed()?)));
    is_out
        && cluster.rebuild().allows_changes()
        && managed.any(|(volume, wanted)| has_outdated_template(set, &volume.name, wanted))
}

pub(super) fn outdated(view: &KubernetesView, node: &GarageNode) -> OutdatedDisks {
    let Some(wanted) = wanted_volumes(&view.cluster, node, view.cluster.group_volumes().as_ref()) else {
        return OutdatedDisks::None;
    };
    let name = node.name_any();
    let set = view.stateful_sets.get(&name);
    let is_outdated = |volume: &Volume| {
        let Some(wanted) = volume.managed() else { return false };
        let claim = view.claims.get(&volume.claim_name(&name)).filter(|claim| volumes::is_bound(claim));
        set.is_some_and(|set| has_outdated_template(set, &volume.name, wanted))
            || claim.is_some_and(|claim| is_outdated_claim(claim, wanted))
    };
    if wanted.data.iter().any(is_outdated) {
        OutdatedDisks::Data
    } else if is_outdated(&wanted.metadata) {
        OutdatedDisks::Metadata
    } else {
        OutdatedDisks::None
    }
}

/// A replacement waits for a data disk that is as large as the role says, so the capacity has to fall before the member's turn.
pub(super) fn check_capacity(node: &GarageNode) -> Result<(), String> {
    let (Ok(wanted), Some(capacity)) = (Volumes::of_node(node.spec.storage.as_ref()), &node.spec.capacity)
    else {
        return Ok(());
    };
    let bound = |name: &str| node.status.as_ref()?.bound_volumes.get(name)?.bytes().ok();
    let size = |volume: &Volume| volume.managed()?.size.bytes().ok();
    let shrinks =
        wanted.data.iter().any(|volume| size(volume).is_some_and(|size| Some(size) < bound(&volume.name)));
    let total: Option<u64> =
        wanted.data.iter().map(|volume| size(volume).or_else(|| bound(&volume.name))).sum();
    match total.filter(|total| shrinks && capacity.bytes().is_ok_and(|capacity| capacity > *total)) {
        Some(total) => Err(format!(
            "the capacity of {} is {capacity}, but its new data volumes have {}; lower the capacity",
            node.name_any(),
            coarse_size(total.into())
        )),
        None => Ok(()),
    }
}
