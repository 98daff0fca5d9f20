//! When a claim starts from the backup that `dataSourceRef` names (N126).

use holdfast_crds::ids::Quoted;
use holdfast_crds::names::annotation::workload::GARAGE_NODE_UID;
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::claims::{Claim, ClaimSpec, Volume, Volumes};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;
use serde_json::Value;

use crate::observe::KubernetesView;
use crate::site::desired::model::{OnClaims, Site};
use crate::site::members::startup::waits;
use crate::site::problem::Problem;
use crate::site::recovery;

/// The kind and name of the backup that a claim starts from.
pub(super) fn of(claim: &PersistentVolumeClaim) -> Option<(&str, &str)> {
    let source = claim.spec.as_ref()?.data_source_ref.as_ref()?;
    Some((&source.kind, &source.name))
}

/// What a missing claim with a `dataSourceRef` starts from.
#[derive(Debug, PartialEq, Eq)]
enum Start {
    /// Nothing of the site has run or is left over.
    Backup,
    /// The site has a layout. Beside current members, a backup would bring back what was deleted since.
    Empty,
    /// This is left of an earlier site, and none of its members has answered yet.
    Undecided(String),
}

/// The `dataSourceRef` of a claim that is created now, or why it is not created.
pub(super) fn for_new(
    site: &Site,
    view: &KubernetesView,
    claim: &str,
    wanted: &ClaimSpec,
) -> Result<Option<Value>, Problem> {
    let Some(written) = &wanted.data_source_ref else { return Ok(None) };
    match start(site, view) {
        Start::Backup => reference(site, claim, written).map(Some),
        Start::Empty => Ok(None),
        Start::Undecided(leftover) => Err(undecided(claim, &leftover)),
    }
}

fn start(site: &Site, view: &KubernetesView) -> Start {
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
        site.claims.iter().any(|member| Some(&member.uid) == created_for || is_restored_with(member, claim))
    };
    match view.claims.values().find(|claim| !is_new(claim)) {
        Some(claim) => Start::Undecided(format!("claim {}", claim.name_any())),
        None if recovery::has_pool_disks(&site.id, view) => Start::Undecided("a pool member".to_owned()),
        None => Start::Backup,
    }
}

/// Whether the claim is an `existingClaim` of a member that cannot start without its other volumes from the backup.
fn is_restored_with(member: &OnClaims, claim: &PersistentVolumeClaim) -> bool {
    let volumes = || member.volumes.iter().flat_map(Volumes::all);
    volumes().any(|volume| volume.claim == Claim::Existing(claim.name_any()))
        && volumes().filter_map(Volume::managed).any(|wanted| wanted.data_source_ref.is_some())
}

/// The reference as a claim gets it. Unless a feature gate is on, the API server silently drops one that has a namespace.
fn reference(site: &Site, claim: &str, written: &Value) -> Result<Value, Problem> {
    let mut reference = written.clone();
    match reference.as_object_mut().and_then(|fields| fields.remove("namespace")) {
        Some(Value::String(other)) if !other.is_empty() && other != site.id.namespace => Err(Problem::new(
            PoolsReason::ConfigurationInvalid,
            format!(
                "claim {claim} is not created, because its dataSourceRef names the namespace {}, and Kubernetes may then create it \
                 empty: name a backup in {}",
                Quoted(&other),
                site.id.namespace
            ),
        )),
        _ => Ok(reference),
    }
}

/// Why a claim is not created yet.
fn undecided(claim: &str, leftover: &str) -> Problem {
    waits(format!(
        "claim {claim} is not restored from its dataSourceRef, because {leftover} may have newer data. It is created empty once a \
         member reports the layout. To restore the whole site instead, see 'Start from volume backups' in the manual"
    ))
}

/// Whether a claim without a volume waits for another backup than the spec names, while that can still be corrected. Where
/// the spec names none, a policy of the cluster may have added one.
pub(super) fn is_mistaken(
    site: &Site,
    view: &KubernetesView,
    claim: &PersistentVolumeClaim,
    wanted: &ClaimSpec,
) -> bool {
    let named = wanted.data_source_ref.as_ref().and_then(|it| it["kind"].as_str().zip(it["name"].as_str()));
    named.is_some() && of(claim) != named && start(site, view) == Start::Backup
}
