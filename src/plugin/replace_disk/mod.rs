//! `replace-disk`: the whole replacement of a member's disks, with the requests and the checks of the single commands.
//!
//! [`begin`] plans it and [`next`] decides each action; both are pure. [`start`] asks for the confirmations, and [`run`] reads the
//! cluster and acts. The only state is the [`Record`] on the GarageCluster.

mod begin;
mod case;
mod check;
mod estimate;
mod next;
mod question;
mod record;
mod requests;
mod run;
mod start;
#[cfg(test)]
mod tests;
mod text;
mod trial;
pub mod turn;
mod view;

use std::time::Duration;

use holdfast_crds::ids::KubernetesNodeName;
use holdfast_crds::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use serde::Serialize;

use self::record::{Record, Step};
pub use self::run::{PATIENCE, POLL, now};
pub use self::start::{expiry, run};
use crate::backend::claims::Selection;
use crate::cli::Operator;
use crate::operands::OfMember;

/// The command line.
#[derive(Debug, Default, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Arguments {
    #[command(flatten)]
    of: OfMember,
    /// Which disks: all, metadata, data, or data-K for one of several data paths [default: all]
    #[arg(long, value_name = "DISKS")]
    new: Option<Selection>,
    /// Move the member to this Node
    #[arg(long, value_name = "NODE")]
    to_node: Option<KubernetesNodeName>,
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
    /// End the replacement. Until the member has been started on new volumes, it gets its old ones back
    #[arg(long, conflicts_with_all = ["again", "swapped"])]
    cancel: bool,
    /// Begin another replacement of a member whose disks were replaced within the last day
    #[arg(long)]
    again: bool,
    /// Maximum time to run, such as 30m or 12h. The replacement can be resumed afterwards [default: no limit]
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

/// A replacement that is not finished, as `status` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct InProgress {
    /// Its member.
    pub member: String,
    /// Its current step.
    pub step: Step,
    /// That step in words.
    pub message: String,
    /// The command that resumes it.
    pub resume: String,
}

/// The replacement in progress on a site, or why its record cannot be read.
pub fn in_progress(cluster: &GarageCluster) -> Result<Option<InProgress>, String> {
    let record = Record::of(cluster).map_err(|failure| failure.what)?;
    Ok(record.filter(|record| !record.is_over(cluster)).map(|record| InProgress {
        member: record.member.to_string(),
        step: record.step,
        message: text::position(&record),
        resume: record.resumption(&cluster.namespace().unwrap_or_default(), &cluster.name_any()),
    }))
}
