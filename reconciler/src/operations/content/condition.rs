//! The end of a proof of content, and the `ContentVerified` condition (W7).

use holdfast_crds::operations::content::ContentProof;
use holdfast_crds::reports::conditions::ContentReason as Reason;
use holdfast_crds::reports::health::SCRUB_OVERDUE_DAYS;
use holdfast_crds::reports::status::{Phase, Verification};
use holdfast_crds::text::units::count;

use super::{Input, Step};
use crate::operations::proof;

/// The `ContentVerified` condition.
pub type Condition = holdfast_crds::reports::conditions::Condition<Reason>;

/// The state of the proof of redundancy in the same reconciliation.
#[derive(Debug, Clone, Copy, Default)]
pub struct Redundant<'a> {
    /// Its record.
    pub verification: Option<&'a Verification>,
    /// Its condition.
    pub condition: Option<&'a proof::Condition>,
}

impl Redundant<'_> {
    fn is_verified(self) -> bool {
        self.condition.is_some_and(proof::Condition::is_true)
    }

    fn state(self) -> String {
        self.condition.map_or_else(|| "it has not started".to_owned(), |it| it.message.clone())
    }
}

/// Completes the record once redundancy is verified after the scrubs. Returns its condition.
pub fn conclude(input: &Input<'_>, step: &mut Step, redundant: Redundant<'_>) -> Option<Condition> {
    let record = step.record.as_mut()?;
    let Some(scrubbed_at) = record.scrubbed_at else {
        return Some(scrubbing(record, step.waits_for.as_deref()));
    };
    let later = redundant.verification.filter(|proof| proof.started_at >= Some(scrubbed_at));
    if later.is_some() && redundant.is_verified() && input.facts.is_ok() {
        record.completed_at.get_or_insert(input.now);
    }
    if let Some(failures) = failures(record) {
        let message = format!("not every block was read: {failures}{}", found(record));
        return Some(Condition::no(Reason::ScrubFailed, message));
    }
    if record.completed_at.is_none() {
        let scrubbed = format!("scrubbed {}{}", count(record.nodes.len(), "storage node"), found(record));
        return Some(if later.is_some_and(|proof| proof.phase == Phase::Idle) {
            let message =
                format!("{scrubbed}; the proof of redundancy after that has stopped: {}", redundant.state());
            Condition::no(Reason::Interrupted, message)
        } else {
            Condition::no(
                Reason::Verifying,
                format!("{scrubbed}; now verifying redundancy: {}", redundant.state()),
            )
        });
    }
    let since = record.nodes.iter().filter_map(|node| node.started_at).min().unwrap_or(record.started_at);
    let read = format!("between {since} and {scrubbed_at}");
    let has_other_sites = input.facts.is_ok_and(|facts| facts.remote().next().is_some());
    let scope = if has_other_sites { ". The copies on other sites were not read" } else { "" };
    Some(match outdated(input, record, redundant) {
        Some(why) => Condition::no(Reason::Outdated, format!("the content was read {read}, but {why}")),
        None => Condition::yes(
            Reason::Verified,
            format!(
                "the content of every block was read and checked on {} {read}{}; after that, redundancy was verified{scope}",
                count(record.nodes.len(), "storage node"),
                found(record)
            ),
        ),
    })
}

/// Why a completed proof no longer describes the site.
fn outdated(input: &Input<'_>, record: &ContentProof, redundant: Redundant<'_>) -> Option<String> {
    let is_read = |id| record.nodes.iter().any(|node| node.node_id == id);
    if let Some(node) = input.health.iter().find(|node| !is_read(node.node_id)) {
        return Some(format!("node {} has joined or was out of service since", node.node_id.short()));
    }
    if let Some(node) = input.health.iter().find(|node| node.last_corruption_at > record.completed_at) {
        return Some(format!("node {} has found a corrupt block since", node.node_id.short()));
    }
    if input.now.seconds_since(record.scrubbed_at?) > SCRUB_OVERDUE_DAYS * 86_400 {
        return Some(format!("that was more than {SCRUB_OVERDUE_DAYS} days ago"));
    }
    (!redundant.is_verified()).then(|| "redundancy is no longer verified".to_owned())
}

fn scrubbing(record: &ContentProof, waits_for: Option<&str>) -> Condition {
    let done = record.nodes.iter().filter(|node| node.ended_at.is_some()).count();
    let failures = failures(record).map_or_default(|failures| format!("; {failures}"));
    let so_far = format!("{done} of {} done{}{failures}", count(record.nodes.len(), "node"), found(record));
    match (waits_for, &record.current) {
        (Some(what), _) => Condition::no(Reason::Waiting, format!("waiting for {what}; {so_far}")),
        (None, Some(scrub)) => {
            let left = record
                .scrub_seconds_left()
                .map(|seconds| format!("; the scrubs need {} more", about(seconds)));
            let (node, percent, left) = (scrub.node_id.short(), scrub.percent, left.unwrap_or_default());
            Condition::no(
                Reason::Scrubbing,
                format!("reading the blocks of node {node} ({percent}%); {so_far}{left}"),
            )
        }
        (None, None) => Condition::no(Reason::Scrubbing, format!("starting the next scrub; {so_far}")),
    }
}

fn failures(record: &ContentProof) -> Option<String> {
    let each: Vec<String> =
        record.failures().map(|(id, why)| format!("on node {}, {why}", id.short())).collect();
    (!each.is_empty()).then(|| each.join("; "))
}

/// The corrupt blocks of each node, as a clause. Empty without any.
fn found(record: &ContentProof) -> String {
    let each = record.nodes.iter().filter_map(|node| {
        let blocks = node.corrupt_blocks.filter(|blocks| *blocks > 0)?;
        Some(format!("{} on node {}", count(blocks, "corrupt block"), node.node_id.short()))
    });
    let each: Vec<String> = each.collect();
    if each.is_empty() { String::new() } else { format!("; found {}", each.join(", ")) }
}

/// An estimate, coarse enough that it does not change with each observation.
fn about(seconds: i64) -> String {
    let (minutes, hours) = ((seconds + 59) / 60, (seconds + 1800) / 3600);
    match (minutes, hours) {
        (..=90, _) => format!("about {}", count(minutes.max(1), "minute")),
        (_, ..=48) => format!("about {hours} hours"),
        _ => format!("about {} days", (hours + 12) / 24),
    }
}
