//! U11: copies a member's old volumes to its new ones.
//!
//! The old volumes have been set aside as in any replacement. A temporary claim binds each of them while a Pod reads it.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::annotation::volume::COPIED_BY;
use holdfast_crds::operations::rebuild::grow::{self, Growth};
use holdfast_crds::operations::rebuild::wanted_volumes;
use holdfast_crds::operations::replace_disk::{KeptRecord, METADATA, Record};
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::storage::claims::Volumes;
use k8s_openapi::api::core::v1::{
    PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements,
};
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use super::supply::Supply;
use super::{Member, back, fresh, helper, kept, plan};
use crate::act::Action;
use crate::operations::replace_disk::helper_pod::assign;
use crate::operations::replace_disk::helper_pod::task::{Copying, Task};
use crate::operations::replace_disk::next::{Next, deletion};
use crate::site_requests::{Api, Error, SiteView};

/// The name of the claim through which the old volume of this one is read.
pub(crate) fn source_name(claim: &str) -> String {
    format!("{claim}-copied")
}

/// The old volume of each claim that is copied, and the temporary claim if that exists. Another claim with its name is not touched.
fn pairs<'m>(
    site: &SiteView,
    member: &'m Member,
    record: &'m Record,
) -> impl Iterator<Item = Result<(&'m str, &'m PersistentVolume, Option<&'m PersistentVolumeClaim>), String>>
{
    record.old_volumes.iter().map(move |(claim, name)| {
        let source = member.sources.iter().find(|it| it.name_any() == source_name(claim));
        if source.is_some_and(|it| plan::volume_name(it) != Some(name)) {
            return Err(format!(
                "the claim {} is in the way, because it is not for volume {name}; delete it",
                source_name(claim)
            ));
        }
        let volume = member
            .old
            .iter()
            .find(|it| it.name_any() == *name && back::is_kept_for(it, site, claim) && kept::is_retained(it));
        Ok((
            claim.as_str(),
            volume.ok_or_else(|| {
                format!("volume {name} no longer exists, or is no longer kept for claim {claim}")
            })?,
            source,
        ))
    })
}

/// What is left to do until a Pod can read the old volumes.
pub(super) fn attach(site: &SiteView, member: &Member, record: &Record, now: Time) -> Option<Next> {
    if let Some((lost, _)) =
        member.selected(&record.new).find(|(it, _)| !record.old_volumes.contains_key(&it.claim))
    {
        return Some(Next::Attention(format!(
            "the old volume of claim {} is not known, so it cannot be copied",
            lost.claim
        )));
    }
    let each = pairs(site, member, record).filter_map(|pair| match pair {
        Err(why) => Some(Next::Attention(why)),
        Ok((claim, volume, None)) => Some(Next::Do(match back::reserve(volume, &source_name(claim)) {
            Some(reserve) => vec![reserve],
            None => vec![Action::CreateClaim(Box::new(source(claim, volume)))],
        })),
        Ok((_, volume, Some(source)))
            if plan::bound_claim(volume) != source.uid().as_deref()
                || source.status.as_ref().is_none_or(|it| it.phase.as_deref() != Some("Bound")) =>
        {
            Some(Next::Wait(format!("claim {} is not bound yet", source.name_any())))
        }
        Ok((_, volume, Some(source))) => deletion(source, now).or_else(|| keep(site, volume, source)),
    });
    each.reduce(Next::and)
}

/// What is left to do until the temporary claims are gone.
pub(super) fn detach(site: &SiteView, member: &Member, record: &Record, now: Time) -> Option<Next> {
    let each = pairs(site, member, record).flatten().filter_map(|(_, volume, source)| {
        let source = source?;
        let delete = || Some(Next::Do(vec![Action::DeleteClaim(Box::new(source.clone()))]));
        keep(site, volume, source).or_else(|| deletion(source, now)).or_else(delete)
    });
    each.reduce(Next::and)
}

/// H32: a volume counts as kept only while its record names the claim that it was last bound to.
fn keep(site: &SiteView, volume: &PersistentVolume, source: &PersistentVolumeClaim) -> Option<Next> {
    let (record, claim_uid) = (kept::last_record(volume, site)?, source.uid()?);
    (plan::bound_claim(volume) == Some(&claim_uid) && record.claim_uid != claim_uid)
        .then(|| Next::Keep(vec![(volume.name_any(), KeptRecord { claim_uid, ..record })]))
}

/// It has no labels, so nothing takes it for the claim of a member.
fn source(claim: &str, volume: &PersistentVolume) -> PersistentVolumeClaim {
    let offered = volume.spec.clone().unwrap_or_default();
    PersistentVolumeClaim {
        metadata: ObjectMeta { name: Some(source_name(claim)), ..ObjectMeta::default() },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: offered.access_modes,
            resources: Some(VolumeResourceRequirements { requests: offered.capacity, limits: None }),
            storage_class_name: Some(offered.storage_class_name.unwrap_or_default()),
            volume_name: Some(volume.name_any()),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// Makes the Pod that would check the new volumes fill them instead. It may take any time.
pub(crate) fn extend(spec: &mut Value, member: &Member, record: &Record) {
    let mut pairs = Vec::new();
    for (mounted, _) in member.selected(&record.new) {
        let name = format!("old-{}", mounted.volume);
        helper::push(
            &mut spec["volumes"],
            json!({"name": name, "persistentVolumeClaim": {"claimName": source_name(&mounted.claim)}}),
        );
        for directory in &mounted.directories {
            let path = format!("/old/{}", directory.name);
            let mut mount = directory.mount(&name, &path);
            mount["readOnly"] = true.into();
            helper::push(&mut spec["containers"][0]["volumeMounts"], mount);
            pairs.push((path, helper::path(&directory.name)));
        }
    }
    let metadata = helper::path(METADATA);
    let old_metadata =
        if record.new.includes(METADATA) { format!("/old/{METADATA}") } else { metadata.clone() };
    let stamp = format!("{} {}", record.identity, record.started_at);
    assign(spec, &Task::Copy(Copying { pairs, metadata, old_metadata, identity: record.identity, stamp }));
    spec["activeDeadlineSeconds"] = Value::Null;
}

/// H51: the old volumes can be read only after a patch. This one comes first, so that no member is stopped while nobody may make it.
pub(crate) fn announce(member: &Member, record: &Record) -> Vec<Action> {
    let token = record.request.clone().unwrap_or_default();
    let volumes = member.selected(&record.new).filter_map(|(_, found)| found.volume.as_ref());
    let due = volumes.filter(|it| it.annotations().get(COPIED_BY) != Some(&token));
    due.map(|it| Action::Announce(it.name_any(), token.clone())).collect()
}

/// Why the new volumes of a member would be as full as the old ones.
pub(crate) fn same_disk(
    site: &SiteView,
    member: &Member,
    node: &GarageNode,
    wanted: &Volumes,
) -> Option<String> {
    grow::full_directories(&site.cluster, node, wanted).into_iter().find_map(|volume| {
        let (_, found) = member.mounted.iter().zip(&member.found).find(|(it, _)| it.volume == volume.name)?;
        let is_beside = !member.is_outdated(volume) && fresh::is_provisioned_on(found.volume.as_ref()?, node.last_node()?);
        is_beside.then(|| {
            format!(
                "the {} volume of {} is a directory on a full disk, where its provisioner would create the new one too; choose a \
                 StorageClass on a larger disk with --storage-class",
                volume.name, member.name
            )
        })
    })
}

/// Refuses a rebuild in which a full member could get no larger volume. `target` has the new spec.
pub async fn check_supply(api: &Api, site: &SiteView, target: &GarageCluster) -> Result<(), Error> {
    let (supply, group) = (
        Supply { classes: api.storage_classes().await?, volumes: api.volumes().await? },
        target.group_volumes(),
    );
    let is_due =
        |name: &MemberName| site.cluster.is_full(&name.to_string()) && !site.cluster.is_copying(name);
    for node in site.members() {
        let Some((name, wanted)) =
            node.member().filter(is_due).zip(wanted_volumes(target, node, group.as_ref()))
        else {
            continue;
        };
        let mut member = Box::pin(Member::read(api, site, &name)).await?;
        let beside = same_disk(site, &member, node, &wanted);
        let new = Growth::of(&site.cluster, node, &wanted).selection();
        member.declared = Some((String::new(), wanted));
        let selected = new.iter().flat_map(|new| member.selected(new));
        let claims: Vec<_> = selected
            .filter_map(|(mounted, _)| member.empty_claim(mounted, &plan::Found::default()).ok())
            .collect();
        let machine = api.node(node.last_node().unwrap_or_default()).await?;
        if let Some(why) = beside.or_else(|| supply.serves(&claims, machine.as_ref()).err()) {
            return Err(Error::refused(format!("nothing was changed, because {why}")));
        }
    }
    Ok(())
}
