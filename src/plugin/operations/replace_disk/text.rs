//! The plan, the progress view and the result of a replacement, as text.

use std::fmt::Write as _;

use holdfast_crds::names::label;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_crds::reports::conditions::{ConditionType, DisksReason};
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::spec::SiteRole;
use holdfast_crds::resources::v1beta2::GarageCluster;
use holdfast_crds::text::list;
use holdfast_reconciler::operations::replace_disk::backend::disk::aside;
use holdfast_reconciler::operations::replace_disk::case::Fault;
pub(crate) use holdfast_reconciler::operations::replace_disk::text::position;
use holdfast_reconciler::operations::replace_disk::text::{subject, title};

use super::estimate;
use crate::backend::claims::kept;
use crate::cluster::SiteView;
use holdfast_reconciler::site_requests::machines::Machine;
use holdfast_terminal::style::{Style, span};

/// The case, in a sentence or two.
pub(crate) fn case(cluster: &GarageCluster, record: &Record, fault: Option<Fault>) -> String {
    let is_tested = cluster.has_reason(ConditionType::DisksHealthy, DisksReason::Tested)
        && cluster.spec.disk_watch.as_ref().is_none_or(|it| it.let_disks_sleep != Some(true));
    let state = if is_tested { "The disk works" } else { "The disk was not tested" };
    let (member, node) = (&record.member, record.node.as_ref().map_or("", |node| node.as_str()));
    match fault {
        _ if record.first == Step::Replace => {
            format!("{member} already runs on new disks, as you confirm with --swapped.")
        }
        Some(Fault::NodeDeleted) => {
            format!("The Node is gone: {node} no longer exists. Make sure that the machine is off.")
        }
        Some(Fault::NodeDown) => format!(
            "The Node is down: {node} is not Ready or out of service. If it is only rebooting, wait for it instead."
        ),
        Some(Fault::OtherIdentity) => format!(
            "The disk is dead or not mounted: {member} runs with another identity. If you have already installed the new disks, add \
             --swapped instead."
        ),
        Some(Fault::DiskFailed) => {
            let failed = cluster.failed_disks().iter().filter(|it| it.member == member.to_string());
            format!("The disk has failed: {}.", list::separated(failed, 3, ", and "))
        }
        Some(fault) => format!(
            "The disk may be dead: {member} {}. If it is only restarting, wait for it instead.",
            fault.words()
        ),
        None if record.successor.is_some() => {
            format!("{state}: {member} serves clients until a successor on new volumes has all its data.")
        }
        None if record.was_held => format!("A hold of {member} is already requested."),
        None if record.unverified => format!("{member} appears to work, but --unverified skips the proof."),
        None => format!("{state}: {member} is up, so redundancy is verified before it is stopped."),
    }
}

/// The plan that is shown before the question. `old` are the disks that are replaced.
pub(crate) fn plan(site: &SiteView, record: &Record, case: &str, old: &[String], now: Time) -> String {
    let node = record.node.as_ref().map_or_default(|node| format!(" (Node {node})"));
    let mut text = format!("{}: replace {}{node}\n{case}\n\n", site.name(), subject(record));
    for (index, step) in record.steps().into_iter().enumerate() {
        let done = if step < record.step { " (done)" } else { "" };
        let _ = writeln!(text, "  {}. {}{done}", index + 1, title(record, step));
    }
    text.push('\n');
    let subject = if record.step == record.first { "This" } else { "The rest" };
    if !old.is_empty() && record.first != Step::Replace {
        let _ = writeln!(text, "Old {}s: {}. Nothing is erased.", record.swap().noun(), old.join(", "));
    }
    let _ = writeln!(
        text,
        "{subject} takes {}. Keep {} running until it ends.",
        estimate::text(site, record, now),
        if record.successor.is_some() { "all members" } else { "the other members" }
    );
    if record.changes_identity() && record.successor.is_none() && site.cluster.spec.replication_factor() == 2
    {
        text += "With replication.factor 2, you must give the new identity its role manually: see 'With two members' in the manual.\n";
    }
    text
}

/// W9: when the other copies were last read, while the old disks still work.
pub(crate) fn content(site: &SiteView, record: &Record, is_requested: bool, now: Time) -> String {
    if record.successor.is_some() {
        let text = "Before the member is stopped, each remaining member reads every block with a scrub. The estimate does not include that.\n";
        return if is_requested { text.to_owned() } else { String::new() };
    }
    if record.unverified || record.step > Step::NewDisks {
        return String::new();
    }
    if is_requested {
        return "Step 1 begins with a scrub of each member, which reads every block. The estimate does not include that.\n".to_owned();
    }
    let how = match record.step {
        Step::Verify => "add --content",
        _ => "cancel this replacement, and begin it again with --content",
    };
    crate::operations::content::offer(site, record.identity, how, now) + "\n"
}

/// The steps as a list, for a terminal.
pub(crate) fn steps(site: &SiteView, record: &Record, style: Style, now: Time) -> String {
    let mut text = style.heading(&format!("{}: replacing {}", site.name(), subject(record))) + "\n";
    for step in record.steps() {
        let title = title(record, step);
        let line = match step.cmp(&record.step) {
            std::cmp::Ordering::Less => format!("{} {title}", style.paint(Some(Urgency::Good), "✔")),
            std::cmp::Ordering::Equal => style.paint(
                Some(Urgency::Working),
                &format!("▶ {title} ({})", span(now.seconds_since(record.step_since))),
            ),
            std::cmp::Ordering::Greater => format!("  {title}"),
        };
        let _ = writeln!(text, "  {line}");
    }
    text + &format!("Time left: {}\n", estimate::text(site, record, now))
}

/// The result, with what may be deleted. `machine` is the Node that had the old disks.
pub(crate) fn result(site: &SiteView, record: &Record, machine: Machine) -> String {
    let is_proven = kept::valid_proof(site).is_some();
    let mut text = format!("{}: replaced {}", site.name(), subject(record));
    text +=
        if is_proven { ", and verified full redundancy.\n" } else { ", but the proof is no longer valid.\n" };
    let member = record.member.to_string();
    match &site.volumes {
        _ if record.successor.is_some() => {
            let successor = record.successor.as_ref().map_or_default(ToString::to_string);
            let _ = writeln!(
                text,
                "{successor} has its place now. {}",
                kept_claims(site, &record.member.to_string())
            );
        }
        _ if record.swap().in_place.is_some() => {
            let directory = aside::directory(record.identity);
            let _ = writeln!(
                text,
                "The old metadata is in the subdirectory {directory}. Keep it until the rebuild is complete."
            );
        }
        _ if record.swap().is_tied_to_node() && record.one_copy => {
            let _ = writeln!(text, "Keep the old disks {}.", kept::ONE_COPY);
        }
        _ if record.swap().is_tied_to_node() && is_proven => {
            text +=
                "The disks that you took out are no longer needed. Wipe them before you use them again.\n";
        }
        _ if record.swap().is_tied_to_node() => {
            text += "Keep the old disks until a new proof verifies the site.\n";
        }
        Err(why) => {
            let _ = writeln!(text, "Keep the old volumes for now, because they cannot be listed: {why}");
        }
        Ok(inventory) => {
            let volumes: Vec<_> =
                kept::of_site(site, inventory).into_iter().filter(|volume| volume.member == member).collect();
            for volume in &volumes {
                let _ = writeln!(text, "  {}: {}", volume.name, volume.advice());
            }
            if volumes.iter().any(|volume| volume.state == kept::State::MayBeDeleted) {
                text += "Deleting a PersistentVolume does not erase its storage. Wipe that before you offer it as a volume again.\n";
            }
        }
    }
    if record.changes_identity() && site.cluster.spec.site_role() == Some(SiteRole::Follower) {
        text += "One step is left on the Writer: its external GarageNode still names the old identity. Its FederationReady has the \
                 new value for spec.nodeId.\n";
    }
    text + &how_to_untaint(record, machine)
}

/// How to find the claims of a member that has left its place.
fn kept_claims(site: &SiteView, member: &str) -> String {
    format!(
        "The claims of {member} are kept: kubectl get pvc -n {} -l {}={member}",
        site.namespace(),
        label::NODE
    )
}

fn how_to_untaint(record: &Record, machine: Machine) -> String {
    let node = record.node.as_ref().filter(|_| machine == Machine::DeclaredOff);
    node.map_or_default(|node| {
        format!("If Node {node} returns, run `{}`.\n", Machine::untaint_command(node.as_str()))
    })
}

/// The result of a cancellation.
pub(crate) fn cancelled(site: &SiteView, record: &Record, machine: Machine) -> String {
    let volumes = match &record.successor {
        Some(successor) => format!(" {}", kept_claims(site, &successor.to_string())),
        None if record.swap().is_tied_to_node() => String::new(),
        None => " Volumes that got the reclaim policy Retain for it keep that.".to_owned(),
    };
    format!(
        "{}: the replacement of {} is cancelled.{volumes}\n{}  next: run `kubectl holdfast status{}`\n",
        site.name(),
        subject(record),
        how_to_untaint(record, machine),
        site.arguments()
    )
}
