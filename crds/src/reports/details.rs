//! `status.details`: the facts behind the messages of the conditions. Programs read these, and never a message.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ids::NodeId;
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
    /// The volumes that have failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_disks: Vec<FailedDisk>,
    /// The disks with so little free space that no proof can complete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub full_disks: Vec<FullDisk>,
    /// The members that are moving in, and whose Garage still runs in its old Pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_old_pods: Vec<String>,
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

/// An entry of `status.details.failedDisks`.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FailedDisk {
    /// Its member.
    pub member: String,
    /// The identity of that member.
    pub node_id: Option<NodeId>,
    /// The Node on which it runs.
    pub node: String,
    /// The UID of the Pod in which the fault was seen.
    pub pod_uid: String,
    /// The name of the volume in that Pod: `metadata`, `data` or `data-K`.
    pub volume: String,
    /// What is wrong.
    pub fault: DiskFault,
}

/// How a volume has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DiskFault {
    /// Reads or writes end with errors.
    Errors,
    /// Its file system refuses all writes.
    ReadOnly,
    /// An access has not returned for 30 seconds.
    Hanging,
    /// Garage's files are gone, or another file system has taken its place.
    Emptied,
    /// Garage's counters show that no block can be written.
    RefusesWrites,
}

impl DiskFault {
    /// As the end of a sentence about the volume.
    pub const fn words(self) -> &'static str {
        match self {
            Self::Errors => "fails reads or writes",
            Self::ReadOnly => "is read-only",
            Self::Hanging => "does not answer",
            Self::Emptied => "was emptied or exchanged while Garage ran",
            Self::RefusesWrites => "refuses writes",
        }
    }
}

impl std::fmt::Display for FailedDisk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "the {} volume of {} on Node {} {}",
            self.volume,
            self.member,
            self.node,
            self.fault.words()
        )
    }
}

/// An entry of `status.details.fullDisks`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FullDisk {
    /// Its member.
    pub member: String,
    /// `metadata`, or `data` for all data volumes together.
    pub volume: String,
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

    /// `status.details.failedDisks`.
    pub fn failed_disks(&self) -> &[FailedDisk] {
        self.details().map_or(&[], |it| &it.failed_disks)
    }

    /// `status.details.fullDisks`.
    pub fn full_disks(&self) -> &[FullDisk] {
        self.details().map_or(&[], |it| &it.full_disks)
    }

    /// Whether a disk of the member with this name is full.
    pub fn is_full(&self, member: &str) -> bool {
        self.full_disks().iter().any(|it| it.member == member)
    }

    /// `status.details.diskReplacement`.
    pub fn disk_progress(&self) -> Option<&DiskProgress> {
        self.details()?.disk_replacement.as_ref()
    }
}
