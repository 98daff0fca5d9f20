//! Reads the workload and the claims of a member on claims.

use holdfast_crds::claims::Volumes;
use holdfast_crds::ids::MemberName;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;

use super::kept::Record;
use super::plan::{self, Found, METADATA, Mounted, Selection, Stopped};
use crate::cluster::{Cluster, Site};
use crate::{Failure, code};

/// A member on claims, as the API server has it now.
pub struct Member {
    pub name: MemberName,
    pub workload: StatefulSet,
    pub mounted: Vec<Mounted>,
    /// The UID of its GarageNode, and the volumes that this declares.
    declared: Option<(String, Volumes)>,
    has_pod: bool,
    node_exists: bool,
}

impl Member {
    pub async fn read(api: &Cluster, site: &Site, member: &MemberName) -> Result<Self, Failure> {
        let Some(name) = member.garage_node() else {
            let what = format!(
                "{member} is a member of a pool and has no claims; prepare its disks with `kubectl holdfast disk{} {member} --new all` \
                 (or --new data)",
                site.arguments()
            );
            return Err(Failure::with(code::USAGE, what));
        };
        let workload: StatefulSet = api.get(name).await?.ok_or_else(|| {
            Failure::error(format!(
                "{member} has no StatefulSet; `kubectl holdfast status{}` says why",
                site.arguments()
            ))
        })?;
        let has_pod = api.get::<Pod>(&format!("{name}-0")).await?.is_some();
        let last_node = site.cluster.service().map(|service| service.kubernetes_node.as_str());
        let node_exists = match last_node.filter(|node| !node.is_empty()) {
            Some(node) => api.node(node).await?.is_some(),
            None => false,
        };
        let record = site.members().find(|node| node.name_any() == name);
        let declared = record.and_then(|node| {
            Some((node.uid().unwrap_or_default(), Volumes::of_node(node.spec.storage.as_ref()).ok()?))
        });
        let mounted = plan::mounted(&workload, declared.as_ref().map(|(_, volumes)| volumes));
        Ok(Self { name: member.clone(), workload, mounted, declared, has_pod, node_exists })
    }

    pub const fn stopped<'a>(&'a self, site: &'a Site) -> Stopped<'a> {
        Stopped { site, workload: &self.workload, has_pod: self.has_pod, node_exists: self.node_exists }
    }

    /// U4: whether its StatefulSet still has the claim templates from before a rebuild. It can be recreated only during the hold.
    pub fn awaits_new_templates(&self, site: &Site) -> bool {
        let mut declared = self.declared.iter();
        declared.any(|(_, volumes)| {
            holdfast_reconciler::awaits_new_templates(&site.cluster, &self.workload, volumes)
        })
    }

    /// Whether it uses one of its volumes again if these are replaced.
    pub fn keeps_some(&self, replaced: Option<&Selection>) -> bool {
        self.mounted.iter().any(|one| !replaced.is_some_and(|new| new.includes(&one.volume)))
    }

    pub fn selected<'a>(&'a self, new: &'a Selection) -> impl Iterator<Item = &'a Mounted> {
        self.mounted.iter().filter(|one| new.includes(&one.volume))
    }

    pub fn metadata(&self) -> Option<&Mounted> {
        self.mounted.iter().find(|one| one.volume == METADATA)
    }

    /// Reads a claim and what belongs to it.
    pub async fn find(api: &Cluster, site: &Site, mounted: &Mounted) -> Result<Found, Failure> {
        let mut found = Found { claim: api.get(&mounted.claim).await?, ..Found::default() };
        if let Some(name) = found.claim.as_ref().and_then(plan::volume_name) {
            found.volume = api.volume(name).await?;
        }
        if found.claim.is_none() && mounted.existing {
            let volumes = api.kept_volumes().await?;
            let records = volumes.iter().filter_map(|volume| Record::read(volume, site));
            let last = records
                .filter(|record| record.claim == mounted.claim)
                .max_by_key(|record| record.replaced_at);
            found.recorded = last.and_then(|record| record.successor);
        }
        Ok(found)
    }

    /// The empty claim that takes the place of a deleted one: what the operator would create, or else the recorded successor.
    pub fn empty_claim(&self, mounted: &Mounted, found: Found) -> Result<PersistentVolumeClaim, Failure> {
        let managed = self.declared.as_ref().filter(|_| !mounted.existing).and_then(|(uid, volumes)| {
            let wanted = volumes.all().find(|volume| volume.name == mounted.volume)?.managed()?;
            Some(holdfast_reconciler::empty_claim(&self.workload, uid, &mounted.claim, wanted))
        });
        let Some(claim) = managed else {
            return found.recorded.ok_or_else(|| plan::not_created(mounted));
        };
        serde_json::from_value(claim)
            .map_err(|error| Failure::error(format!("claim {} cannot be built: {error}", mounted.claim)))
    }
}
