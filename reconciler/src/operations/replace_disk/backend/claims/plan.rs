//! H30 and H31: whether a member's claims may be replaced, and the steps for each claim. Pure functions.

use holdfast_crds::ids::{MemberName, Quoted};
use holdfast_crds::names::label::PROTECTED_BY;
use holdfast_crds::operations::replace_disk::{Selection, is_storage};
use holdfast_crds::reports::conditions::OutOfServiceReason;
use holdfast_crds::reports::status::{ServicePhase, Time};
use holdfast_crds::storage::claims::{Volumes, disk_name};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, PersistentVolumeClaimSpec};
use kube::ResourceExt as _;
use kube::api::ObjectMeta;
use serde_json::{Value, json};

use crate::operations::replace_disk::backend::permit::hold_allows;
use crate::site_requests::Error;
use crate::site_requests::SiteView;
use crate::site_requests::pending::is_hold_requested;

/// A claim that a member's StatefulSet mounts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounted {
    /// The name of the volume in the Pod.
    pub volume: String,
    /// The name of the claim.
    pub claim: String,
    /// It is an `existingClaim`, which the operator never creates.
    pub existing: bool,
    /// Garage's directories on it: one, or the metadata and the data (N177).
    pub directories: Vec<Directory>,
}

/// A directory of Garage on a claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directory {
    /// `metadata`, `data` or `data-K`.
    pub name: String,
    /// Its path on the claim, unless it is the root.
    pub sub_path: Option<String>,
}

impl Directory {
    /// The entry of `volumeMounts` that shows it at `path`.
    pub(super) fn mount(&self, volume: &str, path: &str) -> Value {
        let mut mount = json!({"name": volume, "mountPath": path});
        if let Some(below) = &self.sub_path {
            mount["subPath"] = below.as_str().into();
        }
        mount
    }
}

impl Mounted {
    /// A claim is replaced only if each of its directories is to be new.
    pub fn is_selected(&self, new: &Selection) -> bool {
        self.directories.iter().all(|it| new.includes(&it.name))
    }
}

/// Garage's directories on a volume of a StatefulSet's Pod. There is at least one.
pub(super) fn directories(workload: &StatefulSet, volume: &str) -> Vec<Directory> {
    let pod = workload.spec.iter().filter_map(|spec| spec.template.spec.as_ref());
    let garage = pod.flat_map(|pod| &pod.containers).filter(|container| container.name == "garage");
    let mounts = garage.flat_map(|it| it.volume_mounts.iter().flatten()).filter(|it| it.name == volume);
    let all: Vec<Directory> = mounts
        .map(|it| Directory { name: disk_name(it).to_owned(), sub_path: it.sub_path.clone() })
        .collect();
    if all.is_empty() { vec![Directory { name: volume.to_owned(), sub_path: None }] } else { all }
}

/// The metadata and data claims of a StatefulSet. A data path that was added later has no claim template, so only the
/// `declared` volumes of the GarageNode show that the operator creates its claim.
pub(crate) fn mounted(workload: &StatefulSet, declared: Option<&Volumes>) -> Vec<Mounted> {
    let Some(spec) = &workload.spec else { return Vec::new() };
    let templates = spec.volume_claim_templates.iter().flatten().map(|template| {
        let volume = template.name_any();
        let (claim, directories) =
            (format!("{volume}-{}-0", workload.name_any()), directories(workload, &volume));
        Mounted { claim, volume, existing: false, directories }
    });
    let volumes = spec.template.spec.iter().flat_map(|pod| pod.volumes.iter().flatten());
    let named = volumes.filter_map(|volume| {
        let claim = volume.persistent_volume_claim.as_ref()?.claim_name.clone();
        let mut managed = declared.into_iter().flat_map(Volumes::all).filter(|it| it.managed().is_some());
        let existing = !managed.any(|it| it.claim_name(&workload.name_any()) == claim);
        Some(Mounted {
            volume: volume.name.clone(),
            claim,
            existing,
            directories: directories(workload, &volume.name),
        })
    });
    templates.chain(named).filter(|one| is_storage(&one.volume)).collect()
}

/// What shows that a member is stopped, read from the API server just now.
pub struct Stopped<'a> {
    /// The site.
    pub site: &'a SiteView,
    /// The member's StatefulSet.
    pub workload: &'a StatefulSet,
    /// Whether the member has a Pod.
    pub has_pod: bool,
    /// Whether the Node on which the member last ran exists.
    pub node_exists: bool,
}

impl Stopped<'_> {
    /// H30. Returns the time since which the member is in this phase of its hold. `keeps_some`: an old volume is used again.
    pub fn permits(&self, member: &MemberName, keeps_some: bool) -> Result<Option<Time>, Error> {
        let since = self.has_ended(member, keeps_some)?;
        hold_allows(self.site, member)?;
        Ok(since)
    }

    /// The same, whatever the state of the other members.
    pub(crate) fn has_ended(&self, member: &MemberName, keeps_some: bool) -> Result<Option<Time>, Error> {
        let (cluster, arguments) = (&self.site.cluster, self.site.arguments());
        let refuse = |what: String| Err(Error::refused(what));
        let maintenance = cluster.service().filter(|maintenance| {
            maintenance.member_name().as_ref() == Some(member) && is_hold_requested(cluster)
        });
        let Some(maintenance) = maintenance else {
            return refuse(format!(
                "{member} is not out of service, so Garage may be running. {}",
                self.site.how_to_hold(member)
            ));
        };
        // No kubelet will report the end of the process: its Node is gone, or its Pod was gone before the hold.
        let stays_unconfirmed = maintenance.is_off()
            && self.site.has_hold_reason(OutOfServiceReason::TerminationUnconfirmed)
            && (!self.node_exists || maintenance.unverified == Some(true));
        let scaled_down = self.workload.spec.as_ref().and_then(|spec| spec.replicas) == Some(0);
        if !(maintenance.phase == ServicePhase::OutOfService || stays_unconfirmed)
            || !scaled_down
            || self.has_pod
        {
            return refuse(format!(
                "Garage may still be running on {member}. Run `kubectl holdfast wait{arguments} --for hold`, and follow its message"
            ));
        }
        if maintenance.phase != ServicePhase::OutOfService && keeps_some {
            return refuse(format!(
                "nothing confirmed that Garage has exited on {member}, so none of its volumes can be used \
                 again; run `kubectl holdfast replace-claims{arguments} {member} --new all`"
            ));
        }
        Ok(maintenance.phase_started_at)
    }
}

/// What is done to one claim.
#[derive(Debug, Clone, PartialEq)]
pub enum ClaimAction {
    /// The claim does not exist. The operator creates it at the release.
    Absent,
    /// The claim was created while the member was stopped, so Garage has never used it.
    AlreadyNew,
    /// An interrupted command deleted an `existingClaim`; this is the claim that it recorded.
    Create(Box<PersistentVolumeClaim>),
    /// The volume, if there is one, is kept. Then the claim is deleted, and an `existingClaim` is created again.
    Replace {
        /// The claim as it was read.
        claim: Box<PersistentVolumeClaim>,
        /// The name of its PersistentVolume.
        keep: Option<String>,
        /// The new claim, for an `existingClaim`.
        successor: Option<Box<PersistentVolumeClaim>>,
    },
}

/// A claim and what belongs to it, as they were read.
#[derive(Debug, Clone, Default)]
pub struct Found {
    /// The claim.
    pub claim: Option<PersistentVolumeClaim>,
    /// The PersistentVolume that the claim names.
    pub volume: Option<PersistentVolume>,
    /// The new claim that an earlier command recorded on a kept volume.
    pub recorded: Option<PersistentVolumeClaim>,
}

/// H31.
pub fn step(mounted: &Mounted, found: Found, stopped_since: Option<Time>) -> Result<ClaimAction, Error> {
    let Some(claim) = found.claim else {
        return match (mounted.existing, found.recorded) {
            (false, _) => Ok(ClaimAction::Absent),
            (true, Some(recorded)) => Ok(ClaimAction::Create(Box::new(recorded))),
            (true, None) => Err(not_created(mounted)),
        };
    };
    let created = claim.creation_timestamp().map(|time| Time::new(time.0));
    if claim.metadata.deletion_timestamp.is_none()
        && created.zip(stopped_since).is_some_and(|(at, since)| at >= since)
    {
        return Ok(ClaimAction::AlreadyNew);
    }
    if let Some(volume) = found.volume.as_ref().filter(|volume| bound_claim(volume) != claim.uid().as_deref())
    {
        return Err(Error::refused(format!(
            "claim {} names the volume {}, which is not bound to it; wait until it is bound, or delete the claim manually",
            Quoted(&mounted.claim),
            Quoted(&volume.name_any())
        )));
    }
    Ok(ClaimAction::Replace {
        keep: found.volume.map(|volume| volume.name_any()),
        successor: mounted.existing.then(|| Box::new(successor(&claim))),
        claim: Box::new(claim),
    })
}

/// The refusal for an `existingClaim` that is gone without a record.
pub(crate) fn not_created(mounted: &Mounted) -> Error {
    let what = format!(
        "the existingClaim {} does not exist, and the operator does not create it; create it, then run this command again",
        Quoted(&mounted.claim)
    );
    Error::refused(what)
}

/// The PersistentVolume that a claim names.
pub(crate) fn volume_name(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.spec.as_ref()?.volume_name.as_deref().filter(|name| !name.is_empty())
}

/// The UID of the claim that a volume is, or was, bound to.
pub(crate) fn bound_claim(volume: &PersistentVolume) -> Option<&str> {
    volume.spec.as_ref()?.claim_ref.as_ref()?.uid.as_deref()
}

/// A claim that asks for the same as this one, but for an empty volume on any Node.
fn successor(old: &PersistentVolumeClaim) -> PersistentVolumeClaim {
    let mut annotations = old.annotations().clone();
    // Kubernetes records the binding, the selected Node and the provisioner in these.
    annotations
        .retain(|key, _| !key.split_once('/').is_some_and(|(prefix, _)| prefix.ends_with("kubernetes.io")));
    // It is protected once the member has started on it.
    let mut labels = old.metadata.labels.clone();
    if let Some(labels) = &mut labels {
        labels.remove(PROTECTED_BY);
    }
    let spec = old.spec.clone().unwrap_or_default();
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: old.metadata.name.clone(),
            namespace: old.metadata.namespace.clone(),
            labels,
            annotations: Some(annotations),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            volume_name: None,
            data_source: None,
            data_source_ref: None,
            ..spec
        }),
        status: None,
    }
}
