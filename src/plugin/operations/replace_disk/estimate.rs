//! How long the rest of a replacement takes, apart from copying data and manual work. Pure.

use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::text::units::decimal_size;
use holdfast_reconciler::operations::proof::Timings;

use crate::cluster::Site;
use crate::request::running_proof;
use holdfast_crds::operations::replace_disk::{Record, Step};
use holdfast_terminal::style::span;

/// Seconds for a step that is not a proof.
const SHORT_STEP: i64 = 30;

/// Seconds that are left. A proof is expected to take as long as the last one, or else as long as its fixed waits.
pub fn seconds_left(site: &Site, record: &Record, now: Time) -> i64 {
    let timings = Timings::default();
    let rpc_timeout =
        site.cluster.spec.network.as_ref().and_then(|network| network.effective_rpc_timeout().ok());
    let rpc_timeout = rpc_timeout.and_then(|timeout| i64::try_from(timeout.as_secs()).ok());
    let quiet = timings.quiet_period(rpc_timeout.unwrap_or(timings.rpc_timeout));
    let members = i64::try_from(site.members().count()).unwrap_or(0);
    let proof = record.proof_seconds.unwrap_or(quiet + members * (timings.clean_gap + timings.findings / 2));
    let quiet = quiet.min(proof);
    let rest_of_proof = running_proof(site).map_or(proof, |running| {
        match running.evidence.as_ref().and_then(|evidence| evidence.quiet_since) {
            Some(since) => (quiet - now.seconds_since(since)).clamp(0, quiet),
            None => (proof - running.started_at.map_or(0, |at| now.seconds_since(at))).clamp(quiet, proof),
        }
    });
    let of = |step: Step| match step {
        Step::Verify | Step::Refill if step == record.step => rest_of_proof,
        Step::Verify | Step::Refill => proof,
        _ => SHORT_STEP,
    };
    record.steps().into_iter().filter(|step| *step >= record.step).map(of).sum()
}

/// The estimate in words, in whole minutes.
pub fn text(site: &Site, record: &Record, now: Time) -> String {
    let minutes = (seconds_left(site, record, now) + 59) / 60;
    let mut rest = Vec::new();
    if record.step <= Step::NewDisks && record.pause && !record.swapped {
        rest.push("the swap".to_owned());
    }
    // During the refill, the rate of copying gives a better estimate.
    rest.extend(
        used(site, record)
            .filter(|_| record.step < Step::Refill)
            .map(|bytes| format!("the time to copy up to {}", decimal_size(bytes))),
    );
    let rest = if rest.is_empty() { String::new() } else { format!(", plus {}", rest.join(" and ")) };
    format!("about {}{rest}", span(minutes.max(1) * 60))
}

/// What another member stores. The member's own disk may be gone, or already new. A volume that is a directory on a larger disk shows
/// the usage of that disk, so the capacity of the role limits it.
fn used(site: &Site, record: &Record) -> Option<u64> {
    let stored = |node: &GarageNode| {
        let disk = node.status.as_ref()?.data_partition.as_ref()?;
        let used = disk.total.as_ref()?.bytes().ok()?.checked_sub(disk.available.as_ref()?.bytes().ok()?)?;
        Some(
            node.spec
                .capacity
                .as_ref()
                .and_then(|it| it.bytes().ok())
                .map_or(used, |capacity| used.min(capacity)),
        )
    };
    site.members().filter(|node| node.member().as_ref() != Some(&record.member)).filter_map(stored).min()
}
