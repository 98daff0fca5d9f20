//! When a claim starts from the backup that `dataSourceRef` names (N126).

use holdfast_crds::claims::ClaimSpec;
use holdfast_crds::names::annotation::workload::GARAGE_NODE_UID;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use crate::observe::KubernetesView;
use crate::site::condition::Problem;
use crate::site::model::Site;
use crate::site::recovery;
use crate::site::start::waits;

/// The kind and name of the backup that a claim starts from.
pub(super) fn of(claim: &PersistentVolumeClaim) -> Option<(&str, &str)> {
    let source = claim.spec.as_ref()?.data_source_ref.as_ref()?;
    Some((&source.kind, &source.name))
}

/// What a missing claim with a `dataSourceRef` starts from.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// Nothing of the site has run or is left over.
    Backup,
    /// The site has a layout. Beside current members, a backup would bring back what was deleted since.
    Empty,
    /// This is left of an earlier site, and none of its members has answered yet.
    Undecided(String),
}

pub(super) fn start(site: &Site, view: &KubernetesView) -> Start {
    let mut nodes = view.garage_nodes.iter().flat_map(|nodes| nodes.values());
    if view
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.layout_version)
        .is_some_and(|version| version > 0)
        || nodes.any(|node| node.status.as_ref().is_some_and(|status| status.in_layout))
    {
        return Start::Empty;
    }
    let is_new = |claim: &PersistentVolumeClaim| {
        let created_for = claim.annotations().get(GARAGE_NODE_UID);
        site.claims.iter().any(|member| Some(&member.uid) == created_for)
    };
    match view.claims.values().find(|claim| !is_new(claim)) {
        Some(claim) => Start::Undecided(format!("claim {}", claim.name_any())),
        None if recovery::has_pool_disks(&site.id, view) => Start::Undecided("a pool member".to_owned()),
        None => Start::Backup,
    }
}

/// Why a claim is not created yet.
pub(super) fn undecided(claim: &str, leftover: &str) -> Problem {
    waits(format!(
        "claim {claim} is not restored from its dataSourceRef, because {leftover} may have newer data. It is created empty once a \
         member reports the layout. To restore the whole site instead, delete the GarageCluster and all its claims, and apply it again"
    ))
}

/// Whether a claim without a volume waits for another backup than the spec names, while that can still be corrected.
pub(super) fn is_mistaken(
    site: &Site,
    view: &KubernetesView,
    claim: &PersistentVolumeClaim,
    wanted: &ClaimSpec,
) -> bool {
    let named = wanted.data_source_ref.as_ref().and_then(|it| it["kind"].as_str().zip(it["name"].as_str()));
    of(claim) != named && start(site, view) == Start::Backup
}
