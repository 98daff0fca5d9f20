//! H44: the annotation in which `replace-disk` keeps its plan and its current step. Nothing else is needed to resume it.

use holdfast_crds::ids::{KubernetesNodeName, MemberName, NodeId};
use holdfast_crds::names::annotation::cluster::REPLACE_DISK;
use holdfast_crds::requests::{HoldRequest, ReplaceRequest};
use holdfast_crds::status::Time;
use holdfast_crds::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::backend::claims::{METADATA, Selection};
use crate::backend::swap::{Swap, VolumeOfClaim};
use crate::pending::proof_is_pending;
use crate::{Failure, code};

/// The steps, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Step {
    /// A proof of the site.
    Verify,
    /// The member is stopped.
    Hold,
    /// Its old volumes are kept, and their claims deleted.
    SetAside,
    /// The new disks are installed and checked.
    NewDisks,
    /// The member starts on them.
    Release,
    /// Its new identity gets its role.
    Replace,
    /// A proof that began after that.
    Refill,
    /// The end.
    Done,
    /// The member gets its old volumes back.
    Cancel,
}

/// A disk replacement. A release that adds a field must expect older ones to refuse the record, because they would skip a step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Record {
    /// The UID of the GarageCluster. A copy of the annotation on another object has no effect.
    pub site_uid: String,
    #[serde(serialize_with = "as_text", deserialize_with = "member")]
    pub member: MemberName,
    /// The member's identity when the replacement began.
    pub identity: NodeId,
    /// Its Node at that time.
    pub node: Option<KubernetesNodeName>,
    #[serde(serialize_with = "as_text", deserialize_with = "selection")]
    pub new: Selection,
    pub to_node: Option<KubernetesNodeName>,
    /// The image of the Pods that work on the disks; empty for the default.
    pub image: String,
    pub on_system_disk: Vec<String>,
    /// An administrator has confirmed that the member is stopped without a proof.
    pub unverified: bool,
    /// H15: no proof makes the old disks unnecessary.
    pub one_copy: bool,
    /// The plan waits for a physical swap.
    pub pause: bool,
    /// An administrator has confirmed that swap.
    pub swapped: bool,
    /// The hold was requested before this replacement, so a cancellation leaves it.
    pub was_held: bool,
    pub started_at: Time,
    /// The first step of the plan.
    pub first: Step,
    pub step: Step,
    pub step_since: Time,
    /// When the last proof had completed at the time that one was requested. That proof does not answer the request.
    pub verified_before: Option<Time>,
    /// How long the last proof took, for the estimate.
    pub proof_seconds: Option<i64>,
    /// Identifies the hold during which the disks are changed.
    pub hold_started_at: Option<Time>,
    /// The volumes that the member had then.
    pub old_volumes: VolumeOfClaim,
    /// It is the member's turn in a rolling rebuild.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_rebuild: bool,
}

fn as_text<S: Serializer>(value: &impl std::fmt::Display, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(value)
}

fn member<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MemberName, D::Error> {
    String::deserialize(deserializer)?
        .parse::<HoldRequest>()
        .map(|request| request.0)
        .map_err(serde::de::Error::custom)
}

fn selection<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Selection, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

impl Record {
    /// The record of this GarageCluster.
    pub fn of(cluster: &GarageCluster) -> Result<Option<Self>, Failure> {
        let Some(text) = cluster.annotation(REPLACE_DISK) else { return Ok(None) };
        let record: Self = serde_json::from_str(text).map_err(|error| {
            let what = format!(
                "the annotation {REPLACE_DISK} cannot be read ({error}). Use the version of the plugin that wrote it, or remove it \
                 with `kubectl annotate garagecluster -n {} {} {REPLACE_DISK}-`, which undoes nothing",
                cluster.namespace().unwrap_or_default(),
                cluster.name_any()
            );
            Failure::with(code::ACT, what)
        })?;
        Ok((cluster.uid().unwrap_or_default() == record.site_uid).then_some(record))
    }

    /// The value of the annotation.
    pub fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }

    pub fn swap(&self) -> Swap<'_> {
        let swap = Swap {
            member: &self.member,
            new: &self.new,
            to_node: self.to_node.as_ref().map(KubernetesNodeName::as_str),
            on_system_disk: &self.on_system_disk,
            in_place: None,
        };
        Swap { in_place: (self.is_rebuild && swap.is_tied_to_node()).then_some(self.identity), ..swap }
    }

    /// Whether the member is to come back with a new identity.
    pub fn changes_identity(&self) -> bool {
        self.new.includes(METADATA)
    }

    /// The request that replaces exactly the identity with which the replacement began.
    pub fn replacement(&self) -> ReplaceRequest {
        ReplaceRequest { pair: self.member.clone(), old_node_id: self.identity }
    }

    /// The steps of the plan.
    pub fn steps(&self) -> Vec<Step> {
        use Step::{Hold, NewDisks, Refill, Release, Replace, SetAside, Verify};
        let applies = |step: &Step| match step {
            SetAside => !self.swap().is_tied_to_node(),
            Replace => self.changes_identity(),
            _ => true,
        };
        let all = [Verify, Hold, SetAside, NewDisks, Release, Replace, Refill].into_iter();
        all.filter(|step| *step >= self.first).filter(applies).collect()
    }

    /// This record at another step.
    pub fn at(&self, step: Step, now: Time) -> Self {
        Self { step, step_since: now, ..self.clone() }
    }

    /// Whether both would do the same to the same identity.
    pub fn has_plan_of(&self, other: &Self) -> bool {
        self.replacement() == other.replacement()
            && self.steps() == other.steps()
            && self.unverified == other.unverified
    }

    /// Whether no disk has been changed, so that the plan can still be changed.
    pub fn is_untouched(&self) -> bool {
        self.step <= Step::Hold
            || self.step == Step::NewDisks
                && self.swap().is_tied_to_node()
                && !self.swapped
                && !self.is_rebuild
    }

    /// Whether nothing is left to do. The last proof also completes while the command is not running.
    pub fn is_over(&self, cluster: &GarageCluster) -> bool {
        self.step == Step::Done
            || self.step == Step::Refill
                && !proof_is_pending(cluster)
                && verified_at(cluster) > self.verified_before
    }

    /// The command that resumes it as it was begun.
    pub fn resumption(&self, namespace: &str, cluster: &str) -> String {
        match (self.step, self.is_rebuild) {
            (Step::Cancel, _) => {
                format!("kubectl holdfast replace-disk -n {namespace} {cluster} {} --cancel", self.member)
            }
            (_, false) => format!("kubectl holdfast replace-disk -n {namespace} {cluster} {}", self.member),
            (_, true) => format!("kubectl holdfast rebuild -n {namespace} {cluster}"),
        }
    }

    /// The command that works on it.
    pub fn command(&self, cluster: &GarageCluster) -> String {
        let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        format!("kubectl holdfast replace-disk -n {namespace} {name} {}", self.member)
    }
}

/// When a proof of the site last completed.
pub fn verified_at(cluster: &GarageCluster) -> Option<Time> {
    cluster.status.as_ref()?.redundancy.as_ref()?.verification.as_ref()?.verified_at
}
