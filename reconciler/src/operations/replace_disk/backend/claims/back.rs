//! H48: gives a member that is still held its old volumes back, when its replacement is cancelled. Pure.

use holdfast_crds::operations::replace_disk::{Selection, VolumeOfClaim};
use holdfast_crds::reports::status::Time;
use holdfast_crds::text::units::amount;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt as _;

use super::{Member, aside, copy, fresh, kept, plan};
use crate::act::Action;
use crate::operations::replace_disk::next::Next;
use crate::site_requests::SiteView;

/// The next change; `None` once each claim has its old volume. The error says why that is impossible.
pub(super) fn next(
    site: &SiteView,
    member: &Member,
    old: &VolumeOfClaim,
    now: Time,
) -> Result<Option<Next>, String> {
    let mut steps = Vec::new();
    for (mounted, found) in member.selected(&Selection::All) {
        let Some(volume) = old.get(&mounted.claim) else { continue };
        let naming = found.claim.as_ref().filter(|claim| names(claim, volume));
        if naming.zip(found.volume.as_ref()).is_some_and(|(claim, volume)| !fresh::is_taken(volume, claim)) {
            continue;
        }
        let kept =
            member.old.iter().find(|it| it.name_any() == *volume && is_kept_for(it, site, &mounted.claim));
        let kept = kept.ok_or_else(|| {
            format!("volume {volume} no longer exists, or is no longer kept for claim {}", mounted.claim)
        })?;
        let since = member
            .stopped(site)
            .has_ended(&member.name, true)
            .map_err(|_| "nothing confirms that Garage has exited on them")?;
        let reserve = reserve(kept, &mounted.claim);
        let step = match (naming, &found.claim) {
            (Some(_), _) => Ok(Some(Next::Do(reserve.into_iter().collect()))),
            // The new claim goes first, because it could otherwise bind the old volume while it is being deleted.
            (None, Some(_)) => aside::remove(site, member, (mounted, found), since, now),
            (None, None) => member.empty_claim(mounted, found).map(|claim| {
                let create = Action::CreateClaim(Box::new(bound_to(claim, kept)));
                Some(Next::Do(reserve.into_iter().chain([create]).collect()))
            }),
        };
        steps.extend(step.unwrap_or_else(|error| Some(Next::Attention(error.what))));
    }
    Ok(steps.into_iter().reduce(Next::and))
}

/// Makes a kept volume wait for the next claim with this name, unless it does.
pub(super) fn reserve(volume: &PersistentVolume, claim: &str) -> Option<Action> {
    let reference = volume.spec.as_ref()?.claim_ref.as_ref()?;
    (reference.uid.is_some() || reference.name.as_deref() != Some(claim))
        .then(|| Action::Reserve(volume.name_any(), volume.uid(), claim.to_owned()))
}

fn names(claim: &PersistentVolumeClaim, volume: &str) -> bool {
    claim.metadata.deletion_timestamp.is_none() && plan::volume_name(claim) == Some(volume)
}

/// The record of `replace-disk` can be edited, so only the volume and the status show whose it is.
pub(super) fn is_kept_for(volume: &PersistentVolume, site: &SiteView, claim: &str) -> bool {
    let reference = volume.spec.as_ref().and_then(|spec| spec.claim_ref.as_ref());
    reference.is_some_and(|it| {
        it.name.as_ref().is_some_and(|name| name == claim || *name == copy::source_name(claim))
            && it.namespace.as_deref() == Some(site.namespace())
    }) && kept::last_record(volume, site).is_some_and(|record| record.claim == claim)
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
