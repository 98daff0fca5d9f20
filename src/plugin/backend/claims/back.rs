//! H48: gives a member that is still held its old volumes back, when `replace-disk` is cancelled.

use holdfast_crds::ids::MemberName;
use holdfast_crds::units::amount;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt as _;
use serde_json::json;

use super::fresh;
use super::kept::Record;
use super::member::Member;
use super::plan::{self, ClaimAction};
use super::run::delete_claim;
use crate::Failure;
use crate::backend::swap::VolumeOfClaim;
use crate::cluster::{Cluster, Site};

/// The inner error says why that is impossible. Each step follows from the objects, so this can be repeated after an interruption.
pub async fn restore(
    api: &Cluster,
    site: &Site,
    name: &MemberName,
    old: &VolumeOfClaim,
) -> Result<Result<(), String>, Failure> {
    let member = Member::read(api, site, name).await?;
    for (mounted, volume) in member.mounted.iter().filter_map(|one| Some((one, old.get(&one.claim)?))) {
        let found = Member::find(api, site, mounted).await?;
        let naming = found.claim.as_ref().filter(|claim| names(claim, volume));
        if naming.zip(found.volume.as_ref()).is_some_and(|(claim, volume)| !fresh::is_taken(volume, claim)) {
            continue;
        }
        let kept = api.volume(volume).await?.filter(|volume| is_kept_for(volume, site, &mounted.claim));
        let Some(kept) = kept else {
            return Ok(Err(format!(
                "volume {volume} no longer exists, or is no longer kept for claim {}",
                mounted.claim
            )));
        };
        let Ok(since) = member.stopped(site).has_ended(name, true) else {
            return Ok(Err("nothing confirms that Garage has exited on them".to_owned()));
        };
        let reserve = json!({"metadata": {"uid": kept.uid()}, "spec": {"claimRef": {"uid": null, "resourceVersion": null}}});
        if naming.is_some() {
            api.patch_volume(volume, reserve).await?;
            continue;
        }
        // The new claim goes first, because it could otherwise bind the old volume while it is being deleted.
        if found.claim.is_some()
            && let ClaimAction::Replace { claim, keep, successor } = plan::step(mounted, found, None)?
        {
            Box::pin(delete_claim(api, site, name, since, &claim, keep, successor.as_deref())).await?;
        }
        let claim = member.empty_claim(mounted, Member::find(api, site, mounted).await?)?;
        api.patch_volume(volume, reserve).await?;
        api.create(&bound_to(claim, &kept)).await?;
    }
    Ok(Ok(()))
}

fn names(claim: &PersistentVolumeClaim, volume: &str) -> bool {
    claim.metadata.deletion_timestamp.is_none() && plan::volume_name(claim) == Some(volume)
}

/// The record of `replace-disk` can be edited, so only the volume itself shows whose it is.
pub(super) fn is_kept_for(volume: &PersistentVolume, site: &Site, claim: &str) -> bool {
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    reference.is_some_and(|it| {
        it.name.as_deref() == Some(claim) && it.namespace.as_deref() == Some(site.namespace())
    }) && Record::read(volume, site).is_some_and(|record| record.claim == claim)
}

/// A claim that can bind only this volume, and does not ask for more than it has.
pub(super) fn bound_to(mut claim: PersistentVolumeClaim, volume: &PersistentVolume) -> PersistentVolumeClaim {
    let offered = volume.spec.clone().unwrap_or_default();
    let spec = claim.spec.get_or_insert_default();
    spec.volume_name = Some(volume.name_any());
    spec.storage_class_name = Some(offered.storage_class_name.unwrap_or_default());
    let asked = spec.resources.as_mut().and_then(|it| it.requests.as_mut()?.get_mut("storage"));
    if let Some((asked, size)) = asked.zip(offered.capacity.and_then(|mut all| all.remove("storage")))
        && amount(&size.0) < amount(&asked.0)
    {
        *asked = size;
    }
    claim
}
