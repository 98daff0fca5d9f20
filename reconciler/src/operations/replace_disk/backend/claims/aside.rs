//! H31: deletes the claims of a stopped member, and keeps their volumes. Pure.

use holdfast_crds::operations::replace_disk::Selection;
use holdfast_crds::reports::status::Time;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt as _;

use super::plan::{self, ClaimAction, Found, Mounted};
use super::{Member, kept};
use crate::act::Action;
use crate::operations::replace_disk::next::{Next, deletion};
use crate::site_requests::{Error, SiteView};

/// The next change; `None` once no selected claim has an old volume. `since` is when the member was stopped.
pub(super) fn next(
    site: &SiteView,
    member: &Member,
    new: &Selection,
    since: Option<Time>,
    now: Time,
) -> Result<Option<Next>, Error> {
    let mut steps = Vec::new();
    for (mounted, found) in member.selected(new) {
        steps.push((found, plan::step(mounted, found.clone(), since)?));
    }
    let retain = member.retain(new);
    let replaces = steps.iter().any(|(_, step)| matches!(step, ClaimAction::Replace { .. }));
    // No claim is deleted while another one would have to wait.
    if replaces && !retain.is_empty() {
        return Ok(Some(Next::Do(retain)));
    }
    let each = steps.into_iter().filter_map(|(found, step)| of_claim(site, member, found, step, since, now));
    Ok(each.reduce(Next::and))
}

/// The next change of a claim that is in the way of an old volume.
pub(super) fn remove(
    site: &SiteView,
    member: &Member,
    (mounted, found): (&Mounted, &Found),
    since: Option<Time>,
    now: Time,
) -> Result<Option<Next>, Error> {
    Ok(of_claim(site, member, found, plan::step(mounted, found.clone(), None)?, since, now))
}

fn of_claim(
    site: &SiteView,
    member: &Member,
    found: &Found,
    step: ClaimAction,
    since: Option<Time>,
    now: Time,
) -> Option<Next> {
    let (claim, successor) = match step {
        ClaimAction::Absent | ClaimAction::AlreadyNew => return None,
        ClaimAction::Create(claim) => return Some(Next::Do(vec![Action::CreateClaim(claim)])),
        ClaimAction::Replace { claim, successor, .. } => (claim, successor),
    };
    let Some(volume) = &found.volume else { return Some(delete(claim, None, now)) };
    let name = volume.name_any();
    if !kept::is_retained(volume) {
        return Some(Next::Do(vec![Action::Retain(name)]));
    }
    // If this machine's clock is behind, a proof from before the hold must still not count.
    let is_current = |at: Time| Some(at) >= since;
    let listed = kept::listed(site).find(|(listed, it)| {
        **listed == name && Some(&it.claim_uid) == claim.metadata.uid.as_ref() && is_current(it.replaced_at)
    });
    Some(match listed {
        Some((_, record)) => delete(claim, Some(Action::Mark(name, Box::new(record.clone()))), now),
        None => Next::Keep(vec![(
            name,
            kept::record(site, &member.name, &claim, successor.map(|it| *it), since, now),
        )]),
    })
}

fn delete(claim: Box<PersistentVolumeClaim>, mark: Option<Action>, now: Time) -> Next {
    deletion(&*claim, now)
        .unwrap_or_else(|| Next::Do(mark.into_iter().chain([Action::DeleteClaim(claim)]).collect()))
}
