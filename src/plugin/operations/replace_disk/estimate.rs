//! How long the rest of a replacement takes, apart from copying data and manual work. Pure.

use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::node::GarageNode;
use holdfast_crds::text::units::decimal_size;

use holdfast_reconciler::operations::proof::Timings;

use crate::cluster::SiteView;
use crate::estimate::{Proof, about};
use holdfast_crds::operations::replace_disk::{Record, Step};

/// Seconds for a step that is not a proof.
const SHORT_STEP: i64 = 30;

/// Seconds that are left.
pub(crate) fn seconds_left(site: &SiteView, record: &Record, now: Time) -> i64 {
    let proof = |step: Step| Proof::of(site, record.proof_seconds, step == Step::Refill);
    let of = |step: Step| match step {
        Step::Verify | Step::Refill if step == record.step => proof(step).left(site, now),
        Step::Verify | Step::Refill => proof(step).whole(),
        // G59: the member offers its blocks only ten minutes after its tables.
        Step::Move
            if step == record.step
                && site.cluster.removal().is_some_and(|it| it.needed_proof().is_some()) =>
        {
            proof(Step::Refill).left(site, now)
        }
        Step::Move => {
            let emptied_at = site.cluster.removal_under_way().and_then(|it| it.emptied_at);
            let waited = emptied_at.map_or(0, |at| now.seconds_since(at));
            (Timings::default().quiet_min - waited).max(0) + proof(Step::Refill).whole()
        }
        _ => SHORT_STEP,
    };
    record.steps().into_iter().filter(|step| *step >= record.step).map(of).sum()
}

/// The estimate in words, in whole minutes.
pub(crate) fn text(site: &SiteView, record: &Record, now: Time) -> String {
    let mut rest = Vec::new();
    if record.step <= Step::NewDisks && record.pause && !record.swapped {
        rest.push("the swap".to_owned());
    }
    // During the refill, the rate of copying gives a better estimate.
    rest.extend(
        used(site, record)
            .filter(|_| record.step < Step::Refill && record.step != Step::Retire)
            .map(|bytes| format!("the time to copy up to {}", decimal_size(bytes))),
    );
    let rest = if rest.is_empty() { String::new() } else { format!(", plus {}", rest.join(" and ")) };
    format!("{}{rest}", about(seconds_left(site, record, now)))
}

/// The line that `wait` shows during a replacement. A cancellation and a pause have no estimate.
pub(crate) fn line(site: &SiteView, now: Time) -> Option<String> {
    let is_running = |it: &Record| !it.is_over(&site.cluster) && it.step != Step::Cancel && !it.is_paused();
    let record = site.cluster.disk_replacement().filter(is_running)?;
    Some(format!("Time left for {}: {}\n", record.member, text(site, &record, now)))
}

/// What the member hands over, or else what another member stores. The member's own disk may be gone, or already new. A volume that is a directory on a larger disk shows
/// the usage of that disk, so the capacity of the role limits it.
fn used(site: &SiteView, record: &Record) -> Option<u64> {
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
    if record.successor.is_some() || record.copies {
        return site.record_of(&record.member).and_then(stored);
    }
    site.members().filter(|node| node.member().as_ref() != Some(&record.member)).filter_map(stored).min()
}
