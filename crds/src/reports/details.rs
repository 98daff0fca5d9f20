//! `status.details`: the facts behind the messages of the conditions. Programs read these, and never a message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::operations::replace_disk::Question;
use crate::resources::v1beta2::GarageCluster;

/// `status.details`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Details {
    /// The members that run, but fail client requests or miss writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_members: Vec<String>,
    /// The member that keeps `NodeLocalPoolsReady` from being True, if it is the only one.
    pub affected_member: Option<String>,
    /// What is wrong but stops no member, such as a claim that does not grow. The message of `NodeLocalPoolsReady` ends with these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The message of `FullyReplicated` without its advice and its remarks. Absent if it has none.
    pub proof_summary: Option<String>,
    /// The progress of the disk replacement that the operator is working on.
    pub disk_replacement: Option<DiskProgress>,
}

/// `status.details.diskReplacement`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskProgress {
    /// The member and the current step, in words.
    pub position: String,
    /// What the step is waiting for, in words.
    pub waiting_for: Option<String>,
    /// Whether that is the proof on which `FullyReplicated` reports.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub waits_for_proof: bool,
    /// What an administrator must confirm before the replacement continues.
    pub question: Option<OpenQuestion>,
}

/// `status.details.diskReplacement.question`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenQuestion {
    /// Which question it is.
    pub name: Question,
    /// Why it is asked.
    pub why: String,
    /// The annotation that answers it.
    pub annotation: String,
    /// The value that this annotation needs.
    pub value: String,
}

impl GarageCluster {
    /// `None` if the operator has not reconciled the cluster yet, or is too old to write them.
    pub fn details(&self) -> Option<&Details> {
        self.status.as_ref()?.details.as_ref()
    }

    /// `status.details.diskReplacement`.
    pub fn disk_progress(&self) -> Option<&DiskProgress> {
        self.details()?.disk_replacement.as_ref()
    }
}
