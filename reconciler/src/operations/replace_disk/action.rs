//! The changes that a replacement makes to other objects than the GarageCluster.

use holdfast_crds::names::kubernetes::OUT_OF_SERVICE_TAINT;
use holdfast_crds::operations::replace_disk::KeptRecord;
use k8s_openapi::api::core::v1::{Node, PersistentVolumeClaim, Pod};
use kube::ResourceExt as _;
use serde_json::json;

use super::backend::claims::kept::{self, RETAIN};
use crate::site_requests::api::Permission;
use crate::site_requests::{Api, Error};

/// One change. Each follows from the objects, and can be repeated.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Give this PersistentVolume the reclaim policy `Retain`.
    Retain(String),
    /// Copy the record of a kept volume to the volume, where it outlives the GarageCluster. The replacement does not depend on it.
    Mark(String, Box<KeptRecord>),
    /// Let the next claim with the name of its last one bind the volume with this name and UID.
    Reserve(String, Option<String>),
    /// Declare this Node off, unless it has changed since it was read.
    Taint(Box<Node>),
    /// Create this claim.
    CreateClaim(Box<PersistentVolumeClaim>),
    /// Delete this claim, unless it has changed since it was read.
    DeleteClaim(Box<PersistentVolumeClaim>),
    /// Create this Pod.
    CreatePod(Box<Pod>),
    /// Delete this Pod.
    DeletePod(Box<Pod>),
}

impl Action {
    /// H51: the permission that the operator needs for it and may lack, and the chart value that grants it.
    pub const fn grant(&self) -> Option<(Permission, &'static str)> {
        match self {
            Self::Retain(_) | Self::Mark(..) | Self::Reserve(..) => {
                Some((("patch", "persistentvolumes", false), "diskReplacement.patchVolumes"))
            }
            // The operator may patch Nodes for its pools. A taint affects every tenant, so it has a verb of its own.
            Self::Taint(_) => Some((("taint", "nodes", false), "diskReplacement.taintNodes")),
            Self::CreatePod(_) => Some((("create", "pods", true), "members.dryRunPods")),
            Self::CreateClaim(_) | Self::DeleteClaim(_) | Self::DeletePod(_) => None,
        }
    }

    /// Whether the replacement continues without it.
    pub(crate) const fn is_optional(&self) -> bool {
        matches!(self, Self::Mark(..))
    }

    /// What it does, after "may not". The first word is the label of `actions_total`.
    pub(crate) fn words(&self) -> String {
        match self {
            Self::Retain(volume) => {
                format!("patch PersistentVolume {volume} to have the reclaim policy Retain")
            }
            Self::Mark(volume, _) => format!("patch PersistentVolume {volume} to mark it as kept"),
            Self::Reserve(volume, _) => {
                format!("patch PersistentVolume {volume} to remove spec.claimRef.uid")
            }
            Self::Taint(node) => {
                format!("patch Node {} to have the taint {OUT_OF_SERVICE_TAINT}", node.name_any())
            }
            Self::CreateClaim(claim) => format!("create claim {}", claim.name_any()),
            Self::DeleteClaim(claim) => format!("delete claim {}", claim.name_any()),
            Self::CreatePod(pod) => format!("create Pod {}", pod.name_any()),
            Self::DeletePod(pod) => format!("delete Pod {}", pod.name_any()),
        }
    }

    /// Performs it.
    pub async fn perform(&self, api: &Api) -> Result<(), Error> {
        match self {
            Self::Retain(volume) => {
                let stored = api
                    .patch_volume(volume, json!({"spec": {"persistentVolumeReclaimPolicy": RETAIN}}))
                    .await?;
                kept::is_retained(&stored).then_some(()).ok_or_else(|| {
                    Error::failed(format!(
                        "volume {volume} did not get the reclaim policy Retain; check whether an admission policy changes PersistentVolumes"
                    ))
                })
            }
            Self::Mark(volume, record) => api.patch_volume(volume, kept::patch(record)).await.map(drop),
            Self::Reserve(volume, uid) => {
                let patch = json!({"metadata": {"uid": uid}, "spec": {"claimRef": {"uid": null, "resourceVersion": null}}});
                api.patch_volume(volume, patch).await.map(drop)
            }
            Self::Taint(node) => {
                let taints =
                    node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).map(|taint| json!(taint));
                let off =
                    json!({"key": OUT_OF_SERVICE_TAINT, "value": "nodeshutdown", "effect": "NoExecute"});
                let taints: Vec<_> = taints.chain([off]).collect();
                let patch = json!({"metadata": {"resourceVersion": node.resource_version()}, "spec": {"taints": taints}});
                api.patch_node(&node.name_any(), patch).await
            }
            Self::CreateClaim(claim) => Box::pin(api.create(&**claim)).await.map(drop),
            Self::DeleteClaim(claim) => Box::pin(api.delete_claim(claim)).await,
            Self::CreatePod(pod) => Box::pin(api.create(&**pod)).await.map(drop),
            Self::DeletePod(pod) => Box::pin(api.delete(&**pod, None)).await,
        }
    }
}
