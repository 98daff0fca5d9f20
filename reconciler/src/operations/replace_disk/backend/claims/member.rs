//! Reads the workload and the claims of a member on claims.

use holdfast_crds::ids::MemberName;
use holdfast_crds::names::label;
use holdfast_crds::operations::replace_disk::{METADATA, Selection, is_storage};
use holdfast_crds::storage::claims::{Volume, Volumes};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{
    PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimVolumeSource, Pod, Volume as PodVolume,
};
use kube::ResourceExt as _;

use super::kept;
use super::plan::{self, Found, Mounted, Stopped};
use crate::act::Action;
use crate::site_requests::{Api, Error, SiteView};

/// A member on claims, as the API server has it now.
#[derive(Debug, Clone)]
pub struct Member {
    /// Its name.
    pub name: MemberName,
    /// Its StatefulSet.
    pub workload: StatefulSet,
    /// Its claims.
    pub mounted: Vec<Mounted>,
    /// What belongs to each of them.
    pub(crate) found: Vec<Found>,
    /// In a cancellation or a copy, the volumes that it had.
    pub(crate) old: Vec<PersistentVolume>,
    /// The claims through which a copy reads them.
    pub(crate) sources: Vec<PersistentVolumeClaim>,
    /// The UID of its GarageNode, and the volumes that this declares.
    pub(crate) declared: Option<(String, Volumes)>,
    pub(crate) has_pod: bool,
    pub(crate) node_exists: bool,
}

impl Member {
    /// Reads it.
    pub async fn read(api: &Api, site: &SiteView, member: &MemberName) -> Result<Self, Error> {
        let Some(name) = member.garage_node() else {
            let what = format!(
                "{member} is a member of a pool and has no claims; prepare its disks with `kubectl holdfast disk{} {member} --new all` \
                 (or --new data)",
                site.arguments()
            );
            return Err(Error::usage(what));
        };
        let workload: StatefulSet = api.get(name).await?.ok_or_else(|| {
            Error::failed(format!(
                "{member} has no StatefulSet; `kubectl holdfast status{}` says why",
                site.arguments()
            ))
        })?;
        let has_pod = api.get::<Pod>(&format!("{name}-0")).await?.is_some();
        let last_node = site.cluster.service().map(|maintenance| maintenance.kubernetes_node.as_str());
        let node_exists = match last_node.filter(|node| !node.is_empty()) {
            Some(node) => api.node(node).await?.is_some(),
            None => false,
        };
        let record = site.members().find(|node| node.name_any() == name);
        let declared = record.and_then(|node| {
            Some((node.uid().unwrap_or_default(), Volumes::of_node(node.spec.storage.as_ref()).ok()?))
        });
        let mounted = plan::mounted(&workload, declared.as_ref().map(|(_, volumes)| volumes));
        let mut found = Vec::new();
        for one in &mounted {
            found.push(Box::pin(find(api, site, one)).await?);
        }
        Ok(Self {
            name: member.clone(),
            workload,
            mounted,
            found,
            old: Vec::new(),
            sources: Vec::new(),
            declared,
            has_pod,
            node_exists,
        })
    }

    /// The successor of this member, as the default group will create it. It has no objects yet but its claims.
    pub(crate) async fn successor(
        &self,
        api: &Api,
        site: &SiteView,
        name: &MemberName,
    ) -> Result<Self, Error> {
        let (tier, volumes) =
            site.cluster.spec.storage.as_ref().zip(site.cluster.group_volumes()).ok_or_else(|| {
                Error::refused("spec.storage has no usable default group; see NodeLocalPoolsReady")
            })?;
        let (own, mut workload) = (name.to_string(), self.workload.clone());
        let spec = workload.spec.get_or_insert_default();
        spec.volume_claim_templates = None;
        for metadata in [&mut workload.metadata, spec.template.metadata.get_or_insert_default()] {
            metadata.name = Some(own.clone());
            metadata.labels.get_or_insert_default().insert(label::NODE.to_owned(), own.clone());
        }
        // The member may have kept rules that the spec has changed since (N65).
        let pod = spec.template.spec.get_or_insert_default();
        pod.node_selector = Some(tier.pod.node_selector.clone());
        let record = site
            .record_of(&self.name)
            .ok_or_else(|| Error::refused(format!("{} has no GarageNode", self.name)))?;
        pod.affinity =
            Some(crate::backend::separation::of_successor(&site.cluster, tier.pod.affinity.clone(), record));
        pod.tolerations = Some(tier.pod.tolerations.clone());
        pod.topology_spread_constraints = Some(tier.pod.topology_spread_constraints.clone());
        let of_pod = pod.volumes.get_or_insert_default();
        of_pod.retain(|volume| !is_storage(&volume.name));
        of_pod.extend(volumes.all().map(|volume| PodVolume {
            name: volume.name.clone(),
            persistent_volume_claim: Some(PersistentVolumeClaimVolumeSource {
                claim_name: volume.claim_name(&own),
                read_only: None,
            }),
            ..PodVolume::default()
        }));
        let (mounted, mut found) = (plan::mounted(&workload, Some(&volumes)), Vec::new());
        for one in &mounted {
            found.push(Box::pin(find(api, site, one)).await?);
        }
        // Its own GarageNode has no UID yet.
        let declared = Some((self.declared.as_ref().map_or_default(|(uid, _)| uid.clone()), volumes));
        Ok(Self {
            name: name.clone(),
            workload,
            mounted,
            found,
            old: Vec::new(),
            sources: Vec::new(),
            declared,
            has_pod: false,
            node_exists: false,
        })
    }

    /// The Pod of a [`Self::successor`].
    pub(crate) fn pod(&self) -> Pod {
        let template = self.workload.spec.clone().unwrap_or_default().template;
        Pod { metadata: template.metadata.unwrap_or_default(), spec: template.spec, status: None }
    }

    /// What shows that it is stopped.
    pub const fn stopped<'a>(&'a self, site: &'a SiteView) -> Stopped<'a> {
        Stopped { site, workload: &self.workload, has_pod: self.has_pod, node_exists: self.node_exists }
    }

    /// U4: whether its StatefulSet still has the claim templates from before a rebuild. It can be recreated only during the hold.
    pub(crate) fn awaits_new_templates(&self, site: &SiteView) -> bool {
        let mut declared = self.declared.iter();
        declared
            .any(|(_, volumes)| crate::backend::awaits_new_templates(&site.cluster, &self.workload, volumes))
    }

    /// Whether it uses one of its volumes again if these are replaced.
    pub fn keeps_some(&self, replaced: Option<&Selection>) -> bool {
        self.mounted.iter().any(|one| !replaced.is_some_and(|new| one.is_selected(new)))
    }

    /// Refuses a selection that has none of its directories, or only one of two on a claim (N177).
    pub fn check(&self, new: &Selection) -> Result<(), Error> {
        let directories = self.mounted.iter().flat_map(|one| &one.directories);
        new.check(&self.name, directories.map(|it| it.name.as_str())).map_err(Error::usage)?;
        let is_split =
            |one: &&Mounted| !one.is_selected(new) && one.directories.iter().any(|it| new.includes(&it.name));
        self.mounted.iter().find(is_split).map_or(Ok(()), |one| {
            Err(Error::refused(format!(
                "{} has its metadata and its data on claim {}, so --new {new} would take both away; use --new all",
                self.name, one.claim
            )))
        })
    }

    /// N177: refuses to replace a claim of which it has only subdirectories while another Pod uses that. `helper` is a Pod of ours.
    pub async fn check_users(&self, api: &Api, new: &Selection, helper: &str) -> Result<(), Error> {
        if self.partly_used(new).next().is_none() {
            return Ok(());
        }
        self.refuse_users(new, helper, &api.pods().await?)
    }

    fn partly_used<'a>(&'a self, new: &'a Selection) -> impl Iterator<Item = &'a str> {
        let claims = self.selected(new).map(|(one, _)| one);
        claims
            .filter(|one| one.directories.iter().any(|it| it.sub_path.is_some()))
            .map(|one| one.claim.as_str())
    }

    pub(super) fn refuse_users(&self, new: &Selection, helper: &str, pods: &[Pod]) -> Result<(), Error> {
        let own = self.workload.name_any();
        for pod in
            pods.iter().filter(|it| it.labels().get(label::NODE) != Some(&own) && it.name_any() != helper)
        {
            let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
            let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
            let mut used =
                volumes.filter_map(|it| Some(it.persistent_volume_claim.as_ref()?.claim_name.as_str()));
            if !matches!(phase, Some("Succeeded" | "Failed"))
                && let Some(claim) = used.find(|claim| self.partly_used(new).any(|it| it == *claim))
            {
                return Err(Error::refused(format!(
                    "Pod {} uses claim {claim} too, which a replacement of {own} would delete and create empty; move that Pod's files \
                     to another claim first",
                    pod.name_any()
                )));
            }
        }
        Ok(())
    }

    /// These of its claims.
    pub fn selected<'a>(&'a self, new: &'a Selection) -> impl Iterator<Item = (&'a Mounted, &'a Found)> {
        self.mounted.iter().zip(&self.found).filter(|(one, _)| one.is_selected(new))
    }

    /// Its metadata claim.
    pub fn metadata(&self) -> Option<(&Mounted, &Found)> {
        self.mounted.iter().zip(&self.found).find(|(one, _)| one.volume == METADATA)
    }

    /// H31: gives the volumes of these claims the reclaim policy `Retain`, unless they have it.
    pub fn retain(&self, new: &Selection) -> Vec<Action> {
        // A rebuild that needs a new metadata volume also replaces the data that is on it.
        let claims = self.mounted.iter().zip(&self.found).filter(|(one, _)| new.includes(&one.volume));
        claims
            .filter_map(|(_, found)| found.volume.as_ref())
            .filter(|volume| !kept::is_retained(volume))
            .map(|volume| Action::Retain(volume.name_any()))
            .collect()
    }

    /// U4: whether the claim of a volume has another class than this, or is larger.
    pub fn is_outdated(&self, volume: &Volume) -> bool {
        let found = self.mounted.iter().zip(&self.found).find(|(one, _)| one.volume == volume.name);
        let claim = found.and_then(|(_, found)| found.claim.as_ref());
        claim
            .zip(volume.managed())
            .is_some_and(|(claim, wanted)| crate::backend::is_outdated_claim(claim, wanted))
    }

    pub(crate) fn claim_uids(&self) -> Vec<Option<String>> {
        self.found.iter().map(|found| found.claim.as_ref()?.uid()).collect()
    }

    /// The empty claim that takes the place of a deleted one: what the operator would create, or else the recorded successor.
    pub(crate) fn empty_claim(
        &self,
        mounted: &Mounted,
        found: &Found,
    ) -> Result<PersistentVolumeClaim, Error> {
        let managed = self.declared.as_ref().filter(|_| !mounted.existing).and_then(|(uid, volumes)| {
            let wanted = volumes.all().find(|volume| volume.name == mounted.volume)?.managed()?;
            Some(crate::backend::empty_claim(&self.workload, uid, &mounted.claim, wanted))
        });
        let Some(claim) = managed else {
            return found.recorded.clone().ok_or_else(|| plan::not_created(mounted));
        };
        serde_json::from_value(claim)
            .map_err(|error| Error::failed(format!("claim {} cannot be built: {error}", mounted.claim)))
    }
}

/// Reads a claim and what belongs to it.
async fn find(api: &Api, site: &SiteView, mounted: &Mounted) -> Result<Found, Error> {
    let mut found = Found { claim: api.get(&mounted.claim).await?, ..Found::default() };
    if let Some(name) = found.claim.as_ref().and_then(plan::volume_name) {
        found.volume = api.volume(name).await?;
    }
    if found.claim.is_none() && mounted.existing {
        let volumes = api.kept_volumes().await?;
        let marks = volumes.iter().filter_map(|volume| kept::mark_of(volume, site));
        let records = marks.chain(kept::listed(site).map(|(_, record)| record.clone()));
        let last =
            records.filter(|record| record.claim == mounted.claim).max_by_key(|record| record.replaced_at);
        found.recorded = last.and_then(|record| record.successor);
    }
    Ok(found)
}
