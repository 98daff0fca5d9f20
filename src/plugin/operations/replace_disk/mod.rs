//! `replace-disk`: requests the replacement of a member's disks, and follows the operator as it takes the steps.
//!
//! [`intent`] works out the request; it is pure. [`run`] shows the plan and asks, and [`follow`] watches. The plan and its checks are
//! the operator's own, from `holdfast_reconciler::operations::replace_disk`.

pub(crate) mod estimate;
mod follow;
pub(crate) mod followed;
pub(crate) mod intent;
mod question;
mod run;
#[cfg(test)]
mod tests;
mod text;
mod view;

use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::operations::replace_disk::{Record, Selection, Step};
use holdfast_crds::reports::conditions::{ConditionType, ReplaceDiskReason as Reason};
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use serde::Serialize;

pub(crate) use self::follow::{Flow, Follower, expiry, now};
pub(crate) use self::question::Input;
pub(crate) use self::run::run;
use crate::cli::Operator;
use crate::cluster::SiteView;
use crate::operands::OfMember;
use crate::verdict::{Verdict, not_requested, not_yet, words};

/// The command line.
#[derive(Debug, Default, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct Arguments {
    #[command(flatten)]
    of: OfMember,
    /// Which disks: all, metadata, data, or data-K for one of several data paths [default: all]
    #[arg(long, value_name = "DISKS")]
    new: Option<Selection>,
    /// Move the member to this Node
    #[arg(long, value_name = "NODE")]
    to_node: Option<KubernetesNodeName>,
    /// Start a successor on new claims, and stop the member only when that has its data. This is the default with replication factor 1 or 2
    #[arg(long, conflicts_with_all = ["new", "pause", "unverified", "swapped", "cancel"])]
    add_first: bool,
    /// On claims, wait for a physical swap before the new claims are created. A pool always waits for it
    #[arg(long)]
    pause: bool,
    /// Before the member is stopped, read and check every block with a scrub of each member. This can take days
    #[arg(long, conflicts_with_all = ["unverified", "cancel"])]
    content: bool,
    /// Do not ask whether to carry out the plan. This gives none of the three confirmations below
    #[arg(short = 'y', long)]
    yes: bool,
    /// Confirm that the member may be stopped without a proof, because its disk has failed
    #[arg(long)]
    unverified: bool,
    /// Confirm that the machine of a member on claims is powered off, so that its Node may be tainted as out of service
    #[arg(long)]
    node_is_off: bool,
    /// Confirm that the new disks are in place
    #[arg(long)]
    swapped: bool,
    /// Show the plan without changing anything
    #[arg(long)]
    dry_run: bool,
    /// End the replacement. Until the member has been started on new volumes, it gets its old ones back. A successor gives the data back
    #[arg(long, conflicts_with_all = ["again", "swapped"])]
    cancel: bool,
    /// Begin another replacement of a member whose disks were replaced within the last day
    #[arg(long)]
    again: bool,
    /// Maximum time to run, such as 30m or 12h. The replacement continues afterwards [default: no limit]
    #[arg(long, value_parser = holdfast_terminal::duration)]
    timeout: Option<Duration>,
    /// Keep waiting when an administrator must act, instead of exiting with code 3 after two minutes
    #[arg(long)]
    keep_waiting: bool,
    /// Allow this directory of a pool to be on the system disk (repeatable)
    #[arg(long, value_name = "DIRECTORY")]
    allow_system_disk: Vec<String>,
    /// Image of the Pod that checks the new disks. It must provide the tools of BusyBox [default: the operator's image]
    #[arg(long)]
    image: Option<String>,
    #[command(flatten)]
    operator: Operator,
}

impl Arguments {
    /// Those of `replace-disk CLUSTER MEMBER --cancel`.
    pub(crate) fn of_cancellation(cluster: String, member: String, yes: bool, dry_run: bool) -> Self {
        Self { of: OfMember::new(cluster, member), cancel: true, yes, dry_run, ..Self::default() }
    }
}

/// A replacement that is not finished, as `status` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InProgress {
    /// Its member.
    pub member: String,
    /// Its current step.
    pub step: Step,
    /// That step in words.
    pub message: String,
    /// The command that follows or resumes it.
    pub resume: String,
    /// The operator does not continue it until that command has run.
    pub is_paused: bool,
}

/// The replacement in progress on a site, or why its record cannot be read.
pub(crate) fn in_progress(cluster: &GarageCluster) -> Result<Option<InProgress>, String> {
    let record = Record::of(cluster)?;
    Ok(record.filter(|record| !record.is_over(cluster)).map(|record| InProgress {
        member: record.member.to_string(),
        step: record.step,
        is_paused: record.is_paused(),
        message: text::position(&record),
        resume: record.resumption(&cluster.namespace().unwrap_or_default(), &cluster.name_any()),
    }))
}

/// `wait --for replace-disk`. The result of an earlier request does not answer a new one.
pub(crate) fn verdict(site: &SiteView) -> Verdict {
    let cluster = &site.cluster;
    let reported = cluster.condition(ConditionType::DiskReplaced);
    let has = |reason: Reason| reported.filter(|it| it.reason == reason.as_str());
    let record = cluster.disk_replacement();
    let is_open =
        cluster.new_disk_request().is_some() || record.as_ref().is_some_and(|it| !it.is_over(cluster));
    let is_done = record.zip(cluster.disk_request().and_then(Result::ok)).is_some_and(|(record, request)| {
        record.step == Step::Done && record.answers(&request) && record.difference(&request).is_none()
    });
    match (has(Reason::Completed), has(Reason::Spent).or(has(Reason::Cancelled))) {
        _ if !is_open && cluster.disk_request().is_none() => {
            not_requested(site, "disk replacement", "replace-disk")
        }
        (Some(it), _) if is_done => Verdict::Reached(words(it)),
        (_, Some(it)) if !is_open && !is_done => Verdict::Nothing(words(it)),
        (None, None) if has(Reason::KeepOldDisks).is_none() || is_done => not_yet(site, reported),
        _ => Verdict::Waiting("the operator has not seen the request yet".to_owned()),
    }
}
