//! S8: reads a sample from the copy as a restore would, and compares it with what its run has recorded. It has no access to the site.

use std::collections::BTreeSet;

use holdfast_crds::operations::off_site::{Outcome, Report};
use holdfast_crds::text::units::{count, decimal_size};
use rand::seq::IteratorRandom as _;

use super::layout::{Layout, UNREHEARSED};
use super::rclone::{Lines, Rclone};
use super::state::State;
use super::{Result, Stop, say};

/// The most objects of one run of a bucket.
const OBJECTS: usize = 100;
/// The most bytes of all buckets together, apart from the smallest object of each sample.
const BYTES: u64 = 2 << 30;

/// The first of these objects that fit into so many bytes, or else the smallest.
pub(super) fn within<'k>(candidates: &[(&'k str, u64)], mut bytes: u64) -> Vec<(&'k str, u64)> {
    let mut fits = |size: u64| bytes.checked_sub(size).map(|left| bytes = left).is_some();
    let sample: Vec<_> = candidates.iter().copied().filter(|it| fits(it.1)).collect();
    if sample.is_empty() {
        candidates.iter().copied().min_by_key(|it| it.1).into_iter().collect()
    } else {
        sample
    }
}

pub(super) fn perform(rclone: &Rclone, layout: &Layout) -> Result<Report> {
    let ends = |(_, bucket): &'_ (String, String)| {
        let mut runs = Layout::runs(&layout.lists, bucket).map(|run| (bucket.clone(), run.to_owned()));
        [runs.next(), runs.next_back()]
    };
    let all: BTreeSet<(String, String)> = layout.lists.iter().flat_map(ends).flatten().collect();
    if all.is_empty() {
        return Err(Stop::refused(
            "The copy has no complete run, so no earlier state can be restored. Start a run.",
        ));
    }
    let (mut objects, mut bytes, mut without_sum) = (0, 0, 0);
    let (mut faults, mut failed) = (Vec::new(), BTreeSet::new());
    for (bucket, run) in &all {
        let state = State::read(rclone, layout, bucket, Some(run), None)?;
        let candidates =
            state.objects.iter().map(|(key, it)| (key.as_str(), it.size)).sample(&mut rand::rng(), OBJECTS);
        let mut sample: BTreeSet<_> = within(&candidates, BYTES / all.len() as u64).into_iter().collect();
        // Those that have failed are read again, so that another sample cannot hide them.
        let again = layout.unrehearsed.iter().filter_map(|it| {
            state.objects.get_key_value(it.strip_prefix(bucket.as_str())?.strip_prefix('/')?)
        });
        sample.extend(again.map(|(key, it)| (key.as_str(), it.size)));
        let keys: Vec<&str> = sample.iter().map(|it| it.0).collect();
        let (sums, cause) = state.sums(rclone, &keys)?;
        (objects, bytes) = (objects + keys.len(), bytes + sample.iter().map(|it| it.1).sum::<u64>());
        without_sum +=
            keys.iter().filter(|key| state.objects[**key].recorded.is_none_or(|it| it.1.is_none())).count();
        let before = faults.len();
        faults.extend(
            state.missing.iter().map(|key| format!("{key:?} of bucket {bucket} in run {run} is missing")),
        );
        for (key, stored) in &state.objects {
            let is_sampled = keys.contains(&key.as_str());
            let why = match (sums.get(key), &cause) {
                (None, Some(cause)) if is_sampled => format!("cannot be read ({cause})"),
                (sum, _)
                    if is_sampled && !stored.matches(sum)
                        || stored.recorded.is_some_and(|it| it.0 != stored.size) =>
                {
                    "differs from what that run recorded".to_owned()
                }
                _ => continue,
            };
            failed.extend(is_sampled.then(|| format!("{bucket}/{key}")));
            faults.push(format!("{key:?} in {} {why}", state.directories[stored.directory]));
        }
        say(format_args!(
            "{bucket}, run {run}: {} listed, {} read, {} damaged or missing.",
            count(state.objects.len(), "object"),
            keys.len(),
            faults.len() - before
        ));
    }
    if failed != layout.unrehearsed
        && let Err(Stop(it)) = rclone.write(UNREHEARSED, Lines::of(&failed)?.path())
    {
        say(format_args!("The next rehearsal may read other objects, because {}", it.message));
    }
    let only_read = (without_sum > 0)
        .then(|| format!(" No sum is recorded for {without_sum} of them, so those were only read."));
    faults.sort();
    faults.dedup();
    faults.iter().skip(1).take(100).for_each(say);
    match faults.first() {
        None => Ok(Report::new(
            Outcome::Done,
            format!(
                "The rehearsal has read {} with {}, and all match.{}",
                count(objects, "object"),
                decimal_size(bytes),
                only_read.unwrap_or_default()
            ),
        )),
        Some(first) => Err(Stop::refused(format!(
            "The rehearsal has found {}: {first}. Delete a damaged object from copy:current if the site has the right content, and start a run. One in copy:kept is lost.",
            count(faults.len(), "fault")
        ))),
    }
}
