//! The new claims of `replace-disk`. They are created and checked while the member is still held (H46).

use holdfast_crds::ids::Quoted;
use holdfast_crds::operations::replace_disk::{Record, Selection, Step, Swap};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::storage::placement::occupied_nodes;
use holdfast_crds::text::units::amount;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt as _;

use super::helper::Nodes;
use super::supply::Supply;
use super::{Member, aside, back, copy, kept, plan, storage};
use crate::controller_runtime::admission::Freed;
use crate::operations::replace_disk::backend::{Disks, Preview};
use crate::operations::replace_disk::case::{self, Fault};
use crate::operations::replace_disk::next::Next;
use crate::site_requests::machines::Machine;
use crate::site_requests::{Api, Error, SiteView};

pub(crate) fn preview(
    site: &SiteView,
    member: &Member,
    swap: &Swap<'_>,
    volumes: &[PersistentVolume],
) -> Result<Preview, Error> {
    member.check(swap.new)?;
    let mut preview = Preview::default();
    let old: Vec<_> = member.selected(swap.new).filter_map(|(_, found)| found.volume.clone()).collect();
    for volume in &old {
        preview.old.push(volume.name_any());
        preview.warnings.extend(kept::reuse_warning(&volume.name_any(), volumes));
    }
    preview.warnings.extend(too_few_free(&old, volumes));
    let node = site.record_of(swap.member).and_then(GarageNode::last_node);
    preview.may_get_same_disk = node.is_some_and(|node| {
        swap.to_node.is_none_or(|target| target == node)
            && old.iter().any(|volume| is_provisioned_on(volume, node))
    });
    Ok(preview)
}

/// Whether a provisioner created this volume for its claim, on a disk of this Node.
pub(crate) fn is_provisioned_on(volume: &PersistentVolume, node: &str) -> bool {
    let affinity = volume.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref());
    let terms = affinity.into_iter().flat_map(|required| &required.node_selector_terms);
    let requirements =
        terms.flat_map(|term| term.match_expressions.iter().chain(&term.match_fields).flatten());
    let names_node = requirements.flat_map(|it| it.values.iter().flatten()).any(|value| value == node);
    plan::bound_claim(volume).is_some_and(|uid| volume.name_any().ends_with(uid))
        && (names_node || storage::is_on_a_host(volume))
}

/// A warning if the old volumes were created manually, and fewer are free in their class.
pub(super) fn too_few_free(old: &[PersistentVolume], all: &[PersistentVolume]) -> Option<String> {
    let class =
        |volume: &PersistentVolume| volume.spec.as_ref().and_then(|spec| spec.storage_class_name.clone());
    let manual =
        || old.iter().filter(|volume| !volume.annotations().contains_key("pv.kubernetes.io/provisioned-by"));
    manual().map(class).find_map(|name| {
        let needed = manual().filter(|volume| class(volume) == name).count();
        let free = all.iter().filter(|volume| kept::is_free(volume) && class(volume) == name).count();
        (free < needed).then(|| {
            format!(
                "StorageClass {} has {free} of the {needed} free PersistentVolumes that the new claims need. Unless it has a \
                 provisioner, create them on the new disks; the replacement cannot do without them",
                Quoted(name.as_deref().unwrap_or_default())
            )
        })
    })
}

/// Whether a volume that a claim names is still reserved for another one, as after a GitOps tool has created the claim again.
pub(super) fn is_taken(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> bool {
    plan::bound_claim(volume).is_some_and(|uid| Some(uid) != claim.metadata.uid.as_deref())
}

pub(crate) fn disks(site: &SiteView, member: &Member, record: &Record, now: Time) -> Disks {
    let swap = record.swap();
    let since = member.stopped(site).permits(swap.member, record.copies || member.keeps_some(Some(swap.new)));
    // The member can be given other volumes during its hold.
    let since = since.and_then(|it| {
        if record.step == Step::Cancel { Ok(it) } else { member.check(swap.new).map(|()| it) }
    });
    let rearrange = match (record.step, &since) {
        (Step::Cancel, _) => back::next(site, member, &record.old_volumes, now),
        (_, Ok(since)) => Ok(aside::next(site, member, swap.new, *since, now)
            .unwrap_or_else(|error| Some(Next::Attention(error.what)))),
        (_, Err(error)) => Ok(Some(Next::Attention(error.what.clone()))),
    };
    let mut disks = Disks {
        stopped: since.map(drop).map_err(|it| it.what),
        retain: member.retain(swap.new),
        rearrange,
        before_release: member
            .awaits_new_templates(site)
            .then(|| format!("Waiting until the operator has recreated the StatefulSet of {}", swap.member)),
        sources: match record.step {
            _ if !record.copies => None,
            Step::NewDisks => copy::attach(site, member, record, now),
            _ => copy::detach(site, member, record, now),
        },
        ..Disks::default()
    };
    for (mounted, found) in member.selected(swap.new) {
        match &found.claim {
            Some(claim) if claim.metadata.deletion_timestamp.is_some() => disks.is_deleting = true,
            Some(claim) if found.volume.as_ref().is_some_and(|volume| is_taken(volume, claim)) => {
                disks.before_check = Some(format!(
                    "Claim {claim} cannot bind, because its spec.volumeName names a volume that belongs to an earlier claim. If a manifest \
                     defines the claim, name a new volume there. Then run `kubectl delete pvc -n {} {claim}`",
                    site.namespace(),
                    claim = mounted.claim
                ));
            }
            Some(_) => {
                disks
                    .volumes
                    .extend(found.volume.as_ref().map(|volume| (mounted.claim.clone(), volume.name_any())));
            }
            None => match member.empty_claim(mounted, found) {
                Ok(claim) => disks.missing.push(claim),
                Err(failure) => disks.before_check = Some(failure.what),
            },
        }
    }
    // A volume that is not empty may be the storage of a kept volume or of another member. Deleting its claim must not erase that.
    let (claims, volumes): (Vec<&str>, Vec<&str>) =
        disks.volumes.iter().map(|(claim, volume)| (&**claim, &**volume)).unzip();
    disks.if_refused = format!(
        "The new claims are bound to {}, whose reclaim policy is now Retain. Do not wipe a volume that may be the storage of this or \
         another member. Mount empty disks there, or run `kubectl delete pvc -n {} {}` so that other volumes are bound",
        volumes.join(" and "),
        site.namespace(),
        claims.join(" ")
    );
    disks
}

/// N157: the new volumes wait for the member's Node, unless that is gone or off, or a move was requested.
pub(crate) fn nodes<'a>(site: &'a SiteView, swap: &Swap<'a>, machine: Machine) -> Nodes<'a> {
    let own = site.record_of(swap.member).and_then(GarageNode::last_node);
    let own = own.filter(|_| matches!(machine, Machine::Ready | Machine::Down));
    swap.to_node.or(own).map_or_else(
        || Nodes::Except(occupied_nodes(&site.cluster, site.members(), swap.member).into_keys().collect()),
        Nodes::Only,
    )
}

/// H50: why a member that works must not be stopped yet. With `pause`, the volumes can be created only after it has stopped.
pub(crate) async fn lack_of_volumes(
    api: &Api,
    site: &SiteView,
    member: &Member,
    record: &Record,
    machine: Machine,
) -> Result<Option<String>, Error> {
    let (name, swap) = (&member.name, record.swap());
    if record.pause || case::is_off(site, name) || Fault::of(site, name, machine).is_some() {
        return Ok(None);
    }
    let node = match nodes(site, &swap, machine) {
        Nodes::Only(node) => api.node(node).await?,
        Nodes::Except(_) => None,
    };
    // A claim that the operator does not manage is created again as it is.
    let new = member.selected(swap.new).filter_map(|(mounted, found)| {
        member.empty_claim(mounted, &plan::Found::default()).ok().or_else(|| found.claim.clone())
    });
    let claims: Vec<_> = new.collect();
    let supply = Supply { classes: api.storage_classes().await?, volumes: api.volumes().await? };
    let otherwise = if record.is_rebuild {
        ""
    } else {
        ". If the old disk must be taken out first, use the option pause (--pause)"
    };
    let lack = supply.serves(&claims, node.as_ref()).err();
    Ok(lack.map(|why| format!("{name} stays in service, because {why}{otherwise}")))
}

/// H50: asks the API server whether it would admit the new claims in place of the old ones. Returns its first refusal.
/// With `keeps_old`, as in a copy, the old ones count for a quota too.
pub async fn refusal(api: &Api, member: &Member, selection: &Selection, keeps_old: bool) -> Option<String> {
    let mut pairs = Vec::new();
    for (mounted, found) in member.selected(selection) {
        // A claim that the operator does not manage is created again as it is.
        let Ok(new) = member.empty_claim(mounted, &plan::Found::default()) else { continue };
        if let Some(why) = api
            .refusal(&new, found.claim.as_ref().filter(|_| !keeps_old).map_or(Freed::Nothing, Freed::Claim))
            .await
        {
            return Some(format!("the new claim {} ({why})", mounted.claim));
        }
        pairs.extend(found.claim.clone().map(|old| (new, old)));
    }
    let (new, old): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
    let (new, old) = as_one(&new).zip(as_one(&old))?;
    // A limit for the size of each claim does not apply to their sum.
    let why = api
        .refusal(&new, if keeps_old { Freed::Nothing } else { Freed::Claim(&old) })
        .await
        .filter(|why| why.starts_with("exceeded quota"));
    why.map(|why| format!("the new claims together ({why})"))
}

/// One claim that takes as much of a quota for storage as these do; `None` unless there are several of one class.
pub(crate) fn as_one(claims: &[PersistentVolumeClaim]) -> Option<PersistentVolumeClaim> {
    let [first, _, ..] = claims else { return None };
    let class = |claim: &PersistentVolumeClaim| claim.spec.as_ref()?.storage_class_name.clone();
    let size = |claim: &PersistentVolumeClaim| {
        amount(&claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
    };
    let billionths: i128 =
        claims.iter().map(|claim| size(claim).filter(|_| class(claim) == class(first))).sum::<Option<_>>()?;
    let mut one = first.clone();
    let requests = one.spec.as_mut()?.resources.as_mut()?.requests.as_mut()?;
    requests.insert("storage".to_owned(), Quantity((billionths / 1_000_000_000).to_string()));
    Some(one)
}
