//! H31: what is recorded about a PersistentVolume before its claim is deleted.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::ids::MemberName;
use crate::names::{annotation, label};
use crate::reports::status::Time;

/// The reclaim policy of a volume that outlives its claim.
pub const RETAIN: &str = "Retain";

/// An entry of `status.keptVolumes`, and the value of the annotation `kept-for` of the volume.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeptRecord {
    /// The GarageCluster, as `namespace/name`.
    pub site: String,
    /// The member's GarageNode.
    pub member: String,
    /// The name of the claim.
    pub claim: String,
    /// The UID of the claim.
    pub claim_uid: String,
    /// When the claim was replaced.
    pub replaced_at: Time,
    /// H15: the site acknowledged a write after one copy at that time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_copy: bool,
    /// The claim that takes the place of an `existingClaim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<PersistentVolumeClaim>,
}

impl KeptRecord {
    /// For the volume of this claim.
    pub fn new(site: String, member: &MemberName, claim: &PersistentVolumeClaim, replaced_at: Time) -> Self {
        Self {
            site,
            member: member.to_string(),
            claim: claim.metadata.name.clone().unwrap_or_default(),
            claim_uid: claim.metadata.uid.clone().unwrap_or_default(),
            replaced_at,
            one_copy: false,
            successor: None,
        }
    }
}

impl KeptRecord {
    /// The merge patch that keeps and marks a volume.
    pub fn patch(&self) -> Value {
        json!({
            "metadata": {
                "labels": {label::KEPT_VOLUME: "true"},
                "annotations": {annotation::volume::KEPT_FOR: json!(self).to_string()},
            },
            "spec": {"persistentVolumeReclaimPolicy": RETAIN},
        })
    }
}
