//! S7: where the copy has each object of a bucket's state, and what a run has recorded of it.

use std::collections::{BTreeMap, BTreeSet};

use super::layout::{self, Layout};
use super::plan::can_be_copied;
use super::rclone::{Lines, Md5, Rclone};
use super::{Result, Stop};

/// One object of the copy.
#[derive(Debug, Clone, Copy)]
pub(super) struct Stored {
    /// An index into [`State::directories`].
    pub(super) directory: usize,
    pub(super) size: u64,
    /// The size and the sum that it should have.
    pub(super) recorded: Option<(u64, Option<Md5>)>,
}

impl Stored {
    /// Whether it may be what the run has stored, if it has this sum.
    pub(super) fn matches(self, sum: Option<&Md5>) -> bool {
        sum.is_some()
            && self
                .recorded
                .is_none_or(|(size, md5)| size == self.size && md5.is_none_or(|it| Some(&it) == sum))
    }
}

/// The objects of a bucket at one time.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) directories: Vec<String>,
    pub(super) objects: BTreeMap<String, Stored>,
    /// The keys of the run's list that no directory has.
    pub(super) missing: BTreeSet<String>,
}

impl State {
    /// After a run, each object is in the oldest later directory of `kept` that has it, or else in `current`. Without a run, it is all of
    /// `current`. `key` selects one object.
    pub(super) fn read(
        rclone: &Rclone,
        layout: &Layout,
        bucket: &str,
        run: Option<&str>,
        key: Option<&str>,
    ) -> Result<Self> {
        let since = run.or_else(|| Layout::runs(&layout.records, bucket).next_back());
        let later = Layout::runs(&layout.kept, bucket).filter(|it| since.is_some_and(|since| *it > since));
        let mut state = Self {
            directories: later
                .map(|run| layout::kept(run, bucket))
                .chain([layout::current(bucket)])
                .collect(),
            ..Self::default()
        };
        if let Some(run) = run {
            if !Layout::runs(&layout.lists, bucket).any(|it| it == run) {
                return Err(Stop::refused(format!(
                    "The copy has no run {run:?} of bucket {bucket}. `copy runs` lists the runs."
                )));
            }
            let keys = rclone.read(&format!("copy:runs/{run}/{bucket}"))?.all()?;
            state.missing = keys.into_iter().filter(|it| key.is_none_or(|key| key == it)).collect();
        }
        let (only, mut replaced) = (key.map(|key| Lines::of([key])).transpose()?, BTreeSet::new());
        for (directory, path) in state.directories.iter().enumerate() {
            let is_current = directory + 1 == state.directories.len();
            rclone.stored(path, only.as_ref())?.objects(|key, stamp, _| {
                if run.map_or(is_current && can_be_copied(key), |_| state.missing.remove(key)) {
                    state.objects.insert(
                        key.to_owned(),
                        Stored { directory, size: stamp.map_or(0, |it| it.size), recorded: None },
                    );
                } else if run.is_none() {
                    // A run that has not ended has replaced it since the record.
                    replaced.insert(key.to_owned());
                }
            })?;
        }
        if let Some(record) = since.map(|run| layout.record(rclone, run, bucket)).transpose()?.flatten() {
            layout::read_record(&record, |key, it| {
                state
                    .objects
                    .get_mut(key)
                    .filter(|_| !replaced.contains(key))
                    .into_iter()
                    .for_each(|stored| stored.recorded = Some((it.size, it.md5)));
            })?;
        }
        Ok(state)
    }

    /// Each directory, with those of these keys that it has.
    pub(super) fn by_directory(&self, keys: &[&str]) -> Result<Vec<(&str, Lines)>> {
        let of = |index: usize| {
            Lines::of(
                keys.iter().filter(|key| self.objects.get(**key).is_some_and(|it| it.directory == index)),
            )
        };
        self.directories.iter().enumerate().map(|(index, path)| Ok((path.as_str(), of(index)?))).collect()
    }

    /// Downloads these objects, as [`Rclone::sums`] does.
    pub(super) fn sums(
        &self,
        rclone: &Rclone,
        keys: &[&str],
    ) -> Result<(BTreeMap<String, Md5>, Option<String>)> {
        let (mut all, mut first) = (BTreeMap::new(), None);
        for (path, keys) in self.by_directory(keys)? {
            let (mut sums, cause) = rclone.sums(path, &keys)?;
            all.append(&mut sums);
            first = first.or(cause);
        }
        Ok((all, first))
    }
}
