//! H44: the annotation with the plan and the current step of a disk replacement. Nothing else is needed to resume it.
//!
//! It is not in the status, because a step must change in the same write as the request that the step makes.

use std::collections::BTreeMap;

use kube::ResourceExt as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::successor::Origin;
use super::{DiskRequest, METADATA, Selection, Swap};
use crate::ids::{KubernetesNodeName, MemberName, NodeId};
use crate::names::annotation::cluster::{REPLACE_DISK, VERIFY_REDUNDANCY};
use crate::operations::requests::{HoldRequest, ReplaceRequest, RequestToken};
use crate::reports::status::{Time, Verification};
use crate::resources::v1beta2::GarageCluster;

/// The PersistentVolume of each claim.
pub type VolumeOfClaim = BTreeMap<String, String>;

/// The steps. They compare in the order in which they run.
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
    /// The successor starts on the new disks, while the member keeps running.
    Add,
    /// The member's role and data move to the successor, and the site is proven.
    Move,
    /// The member is stopped and removed.
    Retire,
    /// The member starts on the new disks.
    Release,
    /// Its new identity gets its role.
    Replace,
    /// A proof that began after that.
    Refill,
    /// The end.
    Done,
    /// The member gets its old volumes back, or its data from its successor.
    Cancel,
    /// The end of a cancellation. The record stays while its request does, which would otherwise begin again.
    Cancelled,
}

/// A disk replacement. A release that adds a field must expect older ones to refuse the record, because they would skip a step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[allow(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Record {
    /// The UID of the GarageCluster. A copy of the annotation on another object has no effect.
    pub site_uid: String,
    /// Whose disks are replaced.
    #[serde(serialize_with = "as_text", deserialize_with = "member")]
    pub member: MemberName,
    /// The member's identity when the replacement began.
    pub identity: NodeId,
    /// Its Node at that time.
    pub node: Option<KubernetesNodeName>,
    /// Which disks.
    #[serde(serialize_with = "as_text", deserialize_with = "selection")]
    pub new: Selection,
    /// The Node to which the member moves.
    pub to_node: Option<KubernetesNodeName>,
    /// The image that an earlier release was given for the Pods that work on the disks; empty for the default.
    pub image: String,
    /// The directories of a pool that need no disk of their own.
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
    /// When it began.
    pub started_at: Time,
    /// The first step of the plan.
    pub first: Step,
    /// The current step.
    pub step: Step,
    /// When that began, or when its last check failed.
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
    /// The key of its request, or the token of its rebuild. Unset if the plugin of an earlier release began it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// It has requested a proof of content.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub content: bool,
    /// Why the last check of the new disks did not pass. The next one waits for a confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_check: Option<String>,
    /// Why the operator has given up. It does not continue on its own, even if that changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub halted: Option<String>,
    /// `kubectl holdfast replace-disk` has shown its result.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_reported: bool,
    /// The member that takes its place. Without one, the member itself gets the new disks.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "optional_member")]
    pub successor: Option<MemberName>,
    /// Unset if a request on the GarageCluster began it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// U11: the new volumes get the files of the old ones, so the member keeps its identity and needs no refill.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
    /// When that copy was last seen running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copying_at: Option<Time>,
}

mod optional_member {
    use serde::{Deserializer, Serialize as _, Serializer};

    use crate::ids::MemberName;

    #[expect(clippy::ref_option, reason = "serde passes the field by reference")]
    pub(super) fn serialize<S: Serializer>(value: &Option<MemberName>, to: S) -> Result<S::Ok, S::Error> {
        value.as_ref().map(ToString::to_string).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<MemberName>, D::Error> {
        super::member(from).map(Some)
    }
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
    /// The record with which a request begins. The caller decides about its first step.
    pub fn new(cluster: &GarageCluster, request: &DiskRequest, now: Time) -> Self {
        let record = Self {
            site_uid: cluster.uid().unwrap_or_default(),
            member: request.member.clone(),
            identity: request.identity,
            node: None,
            new: Selection::All,
            to_node: None,
            image: String::new(),
            on_system_disk: Vec::new(),
            unverified: false,
            one_copy: false,
            pause: false,
            swapped: false,
            was_held: false,
            started_at: now,
            first: Step::Verify,
            step: Step::Verify,
            step_since: now,
            verified_before: None,
            proof_seconds: None,
            hold_started_at: None,
            old_volumes: BTreeMap::new(),
            is_rebuild: false,
            request: Some(request.key()),
            content: false,
            failed_check: None,
            halted: None,
            is_reported: false,
            successor: None,
            origin: None,
            copies: false,
            copying_at: None,
        };
        record.with_target_of(request)
    }

    /// The record of this GarageCluster, or why it cannot be read.
    pub fn of(cluster: &GarageCluster) -> Result<Option<Self>, String> {
        let Some(text) = cluster.annotation(REPLACE_DISK) else { return Ok(None) };
        let record: Self = serde_json::from_str(text).map_err(|error| {
            format!(
                "the annotation {REPLACE_DISK} cannot be read ({error}). Use the release that wrote it, or remove it with `kubectl \
                 annotate garagecluster -n {} {} {REPLACE_DISK}-`, which undoes nothing",
                cluster.namespace().unwrap_or_default(),
                cluster.name_any()
            )
        })?;
        Ok((cluster.uid().unwrap_or_default() == record.site_uid).then_some(record))
    }

    /// Q3: the request whose replacement is complete or cancelled, or was restored from a backup. It must not begin again.
    pub fn ended_request(cluster: &GarageCluster) -> Option<String> {
        let record: Self = serde_json::from_str(cluster.annotation(REPLACE_DISK)?).ok()?;
        let has_ended = matches!(record.step, Step::Done | Step::Cancel | Step::Cancelled)
            || cluster.uid().unwrap_or_default() != record.site_uid;
        record
            .request
            .filter(|key| has_ended && !record.is_rebuild && record.origin.is_none() && !key.is_empty())
    }

    /// A changed copy.
    #[must_use]
    pub fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut record = self.clone();
        change(&mut record);
        record
    }

    fn with_target_of(&self, request: &DiskRequest) -> Self {
        Self {
            new: request.new.clone(),
            to_node: request.to_node.clone(),
            on_system_disk: request.on_system_disk.clone(),
            pause: request.pause || self.swap().is_tied_to_node() && !self.is_rebuild,
            ..self.clone()
        }
    }

    /// The request that asks for exactly this replacement.
    pub fn as_request(&self, token: String) -> DiskRequest {
        DiskRequest {
            new: self.new.clone(),
            to_node: self.to_node.clone(),
            pause: self.pause && !self.swap().is_tied_to_node(),
            add_first: self.successor.is_some(),
            content: self.content,
            on_system_disk: self.on_system_disk.clone(),
            ..DiskRequest::new(self.member.clone(), self.identity, token)
        }
    }

    /// Whether it was begun for this request, with whichever options.
    pub fn answers(&self, request: &DiskRequest) -> bool {
        !self.is_rebuild && self.member == request.member && self.request == Some(request.key())
    }

    /// Q5: whether an earlier release began it, and this request lets the operator continue it.
    pub fn is_adopted_by(&self, request: &DiskRequest) -> bool {
        self.request.is_none()
            && !self.is_rebuild
            && (&self.member, self.identity) == (&request.member, request.identity)
    }

    /// Q3: the first option with which a request asks for something else than this replacement does.
    pub fn difference(&self, request: &DiskRequest) -> Option<&'static str> {
        let asked = self.with_target_of(request);
        let differs = [
            ("new", asked.new != self.new),
            ("to-node", asked.to_node != self.to_node),
            ("pause", asked.pause != self.pause),
            ("add-first", request.add_first && self.successor.is_none()),
        ];
        differs.into_iter().find_map(|(option, differs)| differs.then_some(option))
    }

    /// Whether a proof of content can still precede the stop of the member.
    pub(crate) fn may_read_content(&self) -> bool {
        let steps = if self.successor.is_some() {
            &[Step::NewDisks, Step::Add, Step::Move][..]
        } else {
            &[Step::Verify]
        };
        steps.contains(&self.step)
    }

    /// This replacement with the options of its request, or why it can no longer follow them.
    pub fn amended(&self, request: &DiskRequest) -> Result<Self, String> {
        // New claims that wait for a Node can still be sent to another one.
        let may_move = self.step <= Step::NewDisks && !self.swap().is_tied_to_node();
        let moved = Self { to_node: request.to_node.clone(), ..self.clone() };
        match if may_move { &moved } else { self }.difference(request) {
            Some("add-first") => Err(format!(
                "--add-first differs from the replacement that is in progress, which takes {} out of service",
                self.member
            )),
            Some(option) if !self.is_untouched() => Err(format!(
                "--{option} differs from the replacement that is in progress (--new {}), whose disks are already being changed",
                self.new
            )),
            Some(option) if self.is_rebuild => Err(format!(
                "--{option} does not apply, because this is the turn of {} in a rolling rebuild",
                self.member
            )),
            _ if request.content && !self.content && !self.may_read_content() => Err(format!(
                "--content reads the other copies while {} still runs, but its {} is already requested",
                self.member,
                if self.successor.is_some() { "stop" } else { "hold" }
            )),
            _ if request.to_node.is_some()
                && request.new != Selection::All
                && request.to_node != self.to_node =>
            {
                Err(format!(
                    "{} cannot keep one of its disks on another Node, so --new {} is not possible",
                    self.member, request.new
                ))
            }
            _ => Ok(self.with_target_of(request)),
        }
    }

    /// Q3: whether its request was removed, or reverted to an earlier one. A turn ends with its rebuild only while its member runs.
    pub fn is_withdrawn(&self, cluster: &GarageCluster) -> bool {
        let runs = self.step == Step::Verify || self.successor.is_some() && self.step < Step::Retire;
        self.request.is_some()
            && self.origin.is_none()
            && match cluster.disk_request() {
                _ if self.is_rebuild => runs && cluster.rebuild_token().is_none(),
                None => true,
                Some(Ok(request)) => !self.answers(&request) && cluster.new_disk_request().is_none(),
                Some(Err(_)) => false,
            }
    }

    /// Whether the operator leaves it alone until its command is repeated.
    pub const fn is_paused(&self) -> bool {
        self.request.is_none() || self.halted.is_some()
    }

    /// H48: whether somebody was asked to swap its disks, so that a revert alone must not start its member.
    pub fn is_being_swapped(&self) -> bool {
        self.step == Step::NewDisks && self.awaits_swap() && self.halted.is_none() && !self.is_rebuild
    }

    /// Whether the next check of the new disks waits for a confirmation.
    pub const fn awaits_swap(&self) -> bool {
        (self.pause || self.failed_check.is_some()) && !self.swapped
    }

    /// The value of the annotation.
    pub fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// The disks that are to be new.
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
        self.new.includes(METADATA) && !self.copies
    }

    /// The request that replaces exactly the identity with which the replacement began.
    pub fn replacement(&self) -> ReplaceRequest {
        ReplaceRequest { pair: self.member.clone(), old_node_id: self.identity }
    }

    /// The steps of the plan.
    pub fn steps(&self) -> Vec<Step> {
        use Step::{Add, Hold, Move, NewDisks, Refill, Release, Replace, Retire, SetAside, Verify};
        if self.successor.is_some() {
            return vec![NewDisks, Add, Move, Retire];
        }
        let applies = |step: &Step| match step {
            SetAside => !self.swap().is_tied_to_node(),
            Replace => self.changes_identity(),
            Refill => !self.copies,
            _ => true,
        };
        let all = [Verify, Hold, SetAside, NewDisks, Release, Replace, Refill].into_iter();
        all.filter(|step| *step >= self.first).filter(applies).collect()
    }

    /// This record at another step.
    #[must_use]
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

    /// Whether nothing is left to do. The last proof can have completed before that is recorded.
    pub fn is_over(&self, cluster: &GarageCluster) -> bool {
        matches!(self.step, Step::Done | Step::Cancelled)
            || self.step == Step::Refill
                && !cluster.has_pending_proof()
                && cluster.verified_at() > self.verified_before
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

impl GarageCluster {
    /// The current or last disk replacement, if its record can be read.
    pub fn disk_replacement(&self) -> Option<Record> {
        Record::of(self).ok().flatten()
    }

    /// Whether a disk replacement has steps left before its last proof. A record that cannot be read counts as unfinished.
    pub fn is_replacing_disk(&self) -> bool {
        Record::of(self)
            .map_or(true, |record| record.is_some_and(|it| it.step < Step::Refill || it.step == Step::Cancel))
    }

    /// U11: whether this member is stopped, or is to be stopped, so that its volumes can be copied.
    pub fn is_copying(&self, member: &MemberName) -> bool {
        self.copies_volumes()
            && self
                .disk_replacement()
                .is_some_and(|it| it.copies && it.member == *member && !it.is_over(self))
    }

    /// The record of the current or last proof.
    pub fn verification(&self) -> Option<&Verification> {
        self.status.as_ref()?.redundancy.as_ref()?.verification.as_ref()
    }

    /// When a proof of the site last completed.
    pub fn verified_at(&self) -> Option<Time> {
        self.verification()?.verified_at
    }

    /// Whether a proof is asked for by a token that the operator has not seen yet.
    pub fn has_pending_proof(&self) -> bool {
        let handled = self.verification().and_then(|proof| proof.request_token.as_deref());
        self.annotation(VERIFY_REDUNDANCY)
            .is_some_and(|token| !token.is_empty() && RequestToken::is_new(token, handled))
    }
}
