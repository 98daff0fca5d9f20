//! S6: what follows the copy of a bucket. It compares a sample, records the run, and reports the keys that the copy lacks.

use std::collections::{BTreeMap, BTreeSet};

use holdfast_crds::text::units::count;
use rand::seq::IteratorRandom as _;

use super::layout::{self, Layout, Recorded};
use super::plan::{Finding, Row, Table, can_be_copied};
use super::rclone::{Lines, Md5, Rclone};
use super::{Result, Stop, say};

/// The most keys of one kind in the log.
const LOGGED: usize = 100;
/// The smallest part of an upload in several parts, which has no sum in a listing.
const SMALLEST_PART: u64 = 5 << 20;

pub(super) fn log(bucket: &str, what: &str, keys: &[impl AsRef<str>]) {
    keys.iter().take(LOGGED).for_each(|key| say(format_args!("{bucket}: {what}: {}", key.as_ref())));
    if keys.len() > LOGGED {
        say(format_args!("{bucket}: {what}, and {} more", keys.len() - LOGGED));
    }
}

/// What was read after the copy. Its methods are pure.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The sampled keys, with their sum if both sides agree.
    pub(super) sample: BTreeMap<String, Option<Md5>>,
    /// The keys that were asked for again and that no client has written or deleted during the run, with their sum on the site. Any
    /// other key is neither skipped nor damaged, and the next run compares it.
    pub(super) stable: BTreeMap<String, Option<Md5>>,
}

impl Evidence {
    /// Whether it matters that a key is stable.
    fn is_open(&self, key: &str, row: &Row) -> bool {
        let differs = self.sample.get(key).is_some_and(Option::is_none);
        can_be_copied(key) && row.site.is_some() && (row.finding(key) != Finding::Settled || differs)
    }

    /// `None` for a key that the copy lacks.
    pub(super) fn recorded(&self, key: &str, row: &Row) -> Option<Recorded> {
        let (copy, agreed) =
            (row.copy.filter(|_| can_be_copied(key))?, self.sample.get(key).copied().flatten());
        let (site_time, md5) = match (row.finding(key), self.stable.get(key), row.site) {
            (Finding::Settled, _, Some(site)) => (site.time, row.recorded.and_then(|it| it.md5).or(agreed)),
            (Finding::Undecided, Some(md5), Some(site)) => (site.time, agreed.or(*md5)),
            _ => (0, None),
        };
        Some(Recorded { site_time, copy_time: copy.time, size: copy.size, md5 })
    }

    /// Whether the copy lacks what the site has had throughout the run.
    pub(super) fn is_skipped(&self, key: &str, row: &Row) -> bool {
        let is_missing =
            matches!(row.finding(key), Finding::New | Finding::Changed) && self.stable.contains_key(key);
        is_missing || row.site.is_some() && !can_be_copied(key)
    }

    pub(super) fn damaged(&self) -> Vec<&String> {
        self.sample
            .iter()
            .filter(|(key, sum)| sum.is_none() && self.stable.contains_key(*key))
            .map(|it| it.0)
            .collect()
    }
}

pub(super) struct Check<'a> {
    pub(super) rclone: &'a Rclone,
    pub(super) layout: &'a Layout,
    pub(super) run: &'a str,
    pub(super) sample_size: usize,
    pub(super) most_skipped: usize,
}

impl Check<'_> {
    /// `earlier` are the keys that have differed. They are checked again, so that another sample cannot hide them.
    fn read(&self, name: &str, table: &Table, earlier: Vec<String>) -> Result<Evidence> {
        let (rclone, from, to) = (self.rclone, self.rclone.site(name), layout::current(name));
        let copied = table
            .iter()
            .filter(|(key, row)| row.copy.is_some() && can_be_copied(key))
            .map(|it| it.0.to_string());
        let sample: BTreeSet<String> = earlier
            .into_iter()
            .chain(copied.sample(&mut rand::rng(), self.sample_size.min(table.len())))
            .collect();
        let keys = Lines::of(&sample)?;
        let ((of_site, _), (of_copy, _)) = (rclone.sums(&from, &keys)?, rclone.sums(&to, &keys)?);
        let agreed = |key: &str| of_site.get(key).copied().filter(|sum| of_copy.get(key) == Some(sum));
        let mut evidence = Evidence {
            sample: sample.iter().map(|key| (key.clone(), agreed(key))).collect(),
            ..Evidence::default()
        };

        let is_large = |key: &str, row: &Row| {
            row.finding(key) == Finding::Undecided && row.site.is_some_and(|it| it.size >= SMALLEST_PART)
        };
        let (of_large, _) = rclone
            .sums(&from, &Lines::of(table.iter().filter(|(key, row)| is_large(key, row)).map(|it| it.0))?)?;
        let open = Lines::of(table.iter().filter(|(key, row)| evidence.is_open(key, row)).map(|it| it.0))?;
        if open.count() > 0 {
            rclone.list(&from, Some(&open), true)?.or("it cannot be listed")?.objects(
                |key, stamp, md5| {
                    if stamp.is_some() && table.get(key).is_some_and(|it| it.site == stamp) {
                        evidence.stable.insert(key.to_owned(), of_large.get(key).copied().or(md5));
                    }
                },
            )?;
        }
        Ok(evidence)
    }

    /// `table` has the site as it was before the copy, and the copy as it is now.
    pub(super) fn perform(&self, name: &str, table: &Table) -> Result<()> {
        let (rclone, file, had_damage) =
            (self.rclone, format!("copy:damaged/{name}"), self.layout.damaged.contains(name));
        let evidence =
            self.read(name, table, if had_damage { rclone.read(&file)?.all()? } else { Vec::new() })?;
        let recorded = table.iter().filter_map(|(key, row)| Some((&**key, evidence.recorded(key, row)?)));
        layout::write_run(rclone, self.run, name, recorded)?;

        let skipped: Vec<&str> =
            table.iter().filter(|(key, row)| evidence.is_skipped(key, row)).map(|it| &**it.0).collect();
        let damaged = evidence.damaged();
        log(name, "skipped", &skipped);
        log(name, "damaged", &damaged);
        if let Some(first) = damaged.first() {
            rclone.write(&file, Lines::of(&damaged)?.path())?;
            return Err(Stop::refused(format!(
                "{} of {} differ from their copy or cannot be read, such as {first:?}. Run again. If they stay damaged and the site has the right \
                 content, delete them from {}.",
                damaged.len(),
                count(evidence.sample.len(), "sampled key"),
                layout::current(name)
            )));
        }
        if had_damage {
            rclone.delete("copy:damaged", &Lines::of([name])?)?;
        }
        match skipped.first().filter(|_| skipped.len() > self.most_skipped) {
            None => Ok(()),
            Some(first) => Err(Stop::refused(format!(
                "rclone cannot copy {} of its keys, such as {first:?}, and at most {} may be skipped. Rename them, or raise maxSkippedKeys \
                 (--max-skipped-keys).",
                skipped.len(),
                self.most_skipped
            ))),
        }
    }
}
