//! S5: the directories and the files of a copy, apart from its objects.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use tempfile::NamedTempFile;

use super::rclone::{Ended, Lines, Md5, PARTIAL, Rclone, md5};
use super::{Result, Stop, say};

const RUN: &str = "%Y%m%dT%H%M%SZ";
const OWNER: &str = "copy:site";
const ORIGINS: &str = "copy:origins";
pub(super) const UNREHEARSED: &str = "copy:unrehearsed";
const PASSWORD: &str = "The copy cannot be decrypted. Restore the earlier password in rclone.conf, because that of a copy cannot change.";

/// A run and a bucket.
pub(super) type Entries = BTreeSet<(String, String)>;

/// What a run knew of one object of the copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Recorded {
    /// When the site stored it; 0 if it has changed during the run.
    pub(super) site_time: i64,
    pub(super) copy_time: i64,
    pub(super) size: u64,
    pub(super) md5: Option<Md5>,
}

/// What a copy consists of.
#[derive(Debug, Default)]
pub(super) struct Layout {
    /// The name of its site; `None` for an empty destination.
    pub(super) owner: Option<String>,
    /// When each bucket that was copied or restored last had been created, in nanoseconds.
    pub(super) origins: BTreeMap<String, i64>,
    /// The directories in `current`.
    pub(super) buckets: BTreeSet<String>,
    /// The files in `runs`, which list the keys after a run.
    pub(super) lists: Entries,
    /// The files in `records`.
    pub(super) records: Entries,
    /// The directories in `kept`.
    pub(super) kept: Entries,
    /// The files in `damaged`.
    pub(super) damaged: BTreeSet<String>,
    /// `BUCKET/KEY` of the objects that have failed the last rehearsal.
    pub(super) unrehearsed: BTreeSet<String>,
}

pub(super) fn current(bucket: &str) -> String {
    format!("copy:current/{bucket}")
}

pub(super) fn kept(run: &str, bucket: &str) -> String {
    format!("copy:kept/{run}/{bucket}")
}

pub(super) fn time_of(run: &str) -> Option<Timestamp> {
    Some(DateTime::strptime(RUN, run).ok()?.to_zoned(TimeZone::UTC).ok()?.timestamp())
}

impl Layout {
    pub(super) fn read(rclone: &Rclone) -> Result<Self> {
        // A destination that is down is named within a minute.
        let top =
            rclone.call(&["lsf", "--low-level-retries=2", "--contimeout=15s"], None, &["copy:"])?.or_empty();
        let readable = |ended: Ended| {
            let is_encrypted = |cause: &str| {
                ["decrypt", "authenticate"].iter().any(|it| cause.contains(it)) && !cause.contains("ssh")
            };
            if ended.cause.as_deref().is_some_and(is_encrypted) {
                Err(Stop::refused(PASSWORD))
            } else {
                Ok(ended)
            }
        };
        let top = readable(top)?
            .or("The destination cannot be read; check its address and its credentials in rclone.conf")?
            .all()?;
        let has = |name: &str| top.iter().any(|it| it == name);
        match top.iter().find(|it| !it.ends_with(PARTIAL)) {
            None => return Ok(Self::default()),
            Some(first) if !has("site") => {
                return Err(Stop::refused(format!(
                    "The destination contains {first:?}, but no readable copy. Restore the earlier type and password in rclone.conf, or choose an \
                     empty directory."
                )));
            }
            Some(_) => {}
        }
        let owner =
            readable(rclone.call(&["cat"], None, &[OWNER])?)?.or(format_args!("{OWNER} cannot be read"))?;
        let names = |directory: &str, words: &[&str]| -> Result<Vec<String>> {
            let path = format!("copy:{directory}");
            if !has(&format!("{directory}/")) {
                return Ok(Vec::new());
            }
            let listed = rclone.call(&[&["lsf", "--dir-slash=false"], words].concat(), None, &[&path])?;
            let all = listed.or_empty().or(format_args!("{path} cannot be listed"))?.all()?;
            Ok(all.into_iter().filter(|it| !it.ends_with(PARTIAL)).collect())
        };
        let entries = |directory: &str, words: &[&str]| -> Result<Entries> {
            let all = names(directory, &[&["-R"], words].concat())?;
            let pairs = all
                .iter()
                .filter_map(|it| it.split_once('/'))
                .filter(|(run, bucket)| time_of(run).is_some() && !bucket.contains('/'));
            Ok(pairs.map(|(run, bucket)| (run.to_owned(), bucket.to_owned())).collect())
        };
        let origins = if has("origins") { rclone.read(ORIGINS)?.all()? } else { Vec::new() };
        Ok(Self {
            owner: Some(owner.all()?.concat()),
            origins: origins
                .iter()
                .filter_map(|it| it.split_once(';'))
                .filter_map(|(time, name)| Some((name.to_owned(), time.parse().ok()?)))
                .collect(),
            buckets: names("current", &["--dirs-only"])?.into_iter().collect(),
            lists: entries("runs", &["--files-only"])?,
            records: entries("records", &["--files-only"])?,
            kept: entries("kept", &["--dirs-only", "--max-depth=2"])?,
            unrehearsed: if has("unrehearsed") {
                rclone.read(UNREHEARSED)?.all()?.into_iter().collect()
            } else {
                BTreeSet::new()
            },
            damaged: names("damaged", &["--files-only"])?.into_iter().collect(),
        })
    }

    pub(super) fn set_owner(rclone: &Rclone, site: &str) -> Result<()> {
        rclone.write(OWNER, Lines::of([site])?.path()).map_err(|Stop(it)| {
            Stop::failed(format!(
                "{} Check that the bucket in rclone.conf exists, has space, and may be written to.",
                it.message
            ))
        })
    }

    pub(super) fn set_origins(
        &self,
        rclone: &Rclone,
        new: impl Iterator<Item = (String, i64)>,
    ) -> Result<()> {
        let all: BTreeMap<String, i64> = self.origins.clone().into_iter().chain(new).collect();
        if all == self.origins {
            return Ok(());
        }
        rclone.write(ORIGINS, Lines::of(all.iter().map(|(name, time)| format!("{time};{name}")))?.path())
    }

    /// The runs among these entries that have a bucket, the oldest first.
    pub(super) fn runs<'e>(
        entries: &'e Entries,
        bucket: &'e str,
    ) -> impl DoubleEndedIterator<Item = &'e str> {
        entries.iter().filter(move |it| it.1 == bucket).map(|it| it.0.as_str())
    }

    /// The name of a new run. An earlier state is found by the order of the names, so it is the last one whatever the clock says.
    pub(super) fn next_run(&self, now: Timestamp) -> String {
        let last = self.lists.iter().chain(&self.kept).filter_map(|it| time_of(&it.0)).max();
        last.map_or(now, |it| now.max(it + jiff::SignedDuration::from_secs(1))).strftime(RUN).to_string()
    }

    /// The file in which a run has recorded the objects of a bucket. The runs of the last release have none.
    pub(super) fn record(&self, rclone: &Rclone, run: &str, bucket: &str) -> Result<Option<Lines>> {
        let exists = self.records.contains(&(run.to_owned(), bucket.to_owned()));
        exists.then(|| rclone.read(&format!("copy:records/{run}/{bucket}"))).transpose()
    }

    /// The lists that have expired. The last of a bucket stays, unless it needs versions that expire now: after a long gap, it is the only
    /// earlier state.
    pub(super) fn expired_lists(&self, oldest: &str) -> impl Iterator<Item = &(String, String)> {
        self.lists.iter().filter(move |(run, bucket)| {
            let is_between = |it: &str| run.as_str() < it && it < oldest;
            Self::runs(&self.lists, bucket).chain(Self::runs(&self.kept, bucket)).any(is_between)
        })
    }

    /// Removes what is older than so many days. The lists go first, so that every run that is still listed can be restored.
    pub(super) fn prune(&self, rclone: &Rclone, days: u16, now: Timestamp) -> Result<()> {
        let oldest = (now - jiff::SignedDuration::from_hours(24 * i64::from(days))).strftime(RUN).to_string();
        let lists: Entries = self.expired_lists(&oldest).cloned().collect();
        let records = self
            .records
            .iter()
            .filter(|it| lists.contains(*it) || it.0 < oldest && !self.lists.contains(*it));
        let tidy = |path: &str| {
            rclone.call(&["rmdirs"], None, &[path])?.or_empty().or(format_args!("{path} cannot be pruned"))
        };
        for (path, entries) in
            [("copy:runs", lists.iter().collect::<Vec<_>>()), ("copy:records", records.collect())]
        {
            if !entries.is_empty() {
                rclone.delete(
                    path,
                    &Lines::of(entries.iter().map(|(run, bucket)| format!("{run}/{bucket}")))?,
                )?;
                tidy(path)?;
            }
        }
        for run in self.kept.iter().map(|it| &it.0).filter(|run| **run < oldest).collect::<BTreeSet<_>>() {
            let path = format!("copy:kept/{run}");
            rclone.call(&["delete"], None, &[&path])?.or(format_args!("{path} cannot be pruned"))?;
            tidy(&path)?;
            say(format_args!("Pruned kept/{run}."));
        }
        Ok(())
    }
}

/// Reads a record. A line is `SITE-TIME;COPY-TIME;SIZE;MD5;KEY`.
pub(super) fn read_record(record: &Lines, mut take: impl FnMut(&str, Recorded)) -> Result<()> {
    let unreadable = || {
        Stop::refused(
            "A file in copy:records is damaged. Delete the newest one of this bucket, and run again.",
        )
    };
    for line in BufReader::new(GzDecoder::new(File::open(record.path())?)).lines() {
        let line = line.map_err(|_| unreadable())?;
        let [stored, copy, size, sum, key] = *line.splitn(5, ';').collect::<Vec<_>>() else {
            return Err(unreadable());
        };
        let (Ok(site_time), Ok(copy_time), Ok(size)) = (stored.parse(), copy.parse(), size.parse()) else {
            return Err(unreadable());
        };
        take(key, Recorded { site_time, copy_time, size, md5: md5(sum) });
    }
    Ok(())
}

/// Stores the record of a run, and then its list, which makes it one that can be restored.
pub(super) fn write_run<'k>(
    rclone: &Rclone,
    run: &str,
    bucket: &str,
    all: impl Iterator<Item = (&'k str, Recorded)> + Clone,
) -> Result<()> {
    let file = NamedTempFile::new()?;
    let mut writer = BufWriter::new(GzEncoder::new(file.as_file(), Compression::fast()));
    for (key, Recorded { site_time, copy_time, size, md5 }) in all.clone() {
        writeln!(writer, "{site_time};{copy_time};{size};{};{key}", md5.map_or_default(hex::encode))?;
    }
    writer.into_inner().map_err(std::io::IntoInnerError::into_error)?.finish()?;
    rclone.write(&format!("copy:records/{run}/{bucket}"), file.path())?;
    rclone.write(&format!("copy:runs/{run}/{bucket}"), Lines::of(all.map(|it| it.0))?.path())
}

/// The buckets of the site, and when each was created. An ID is never that of another bucket, so it needs no time.
pub(super) fn site_buckets(rclone: &Rclone) -> Result<BTreeMap<String, i64>> {
    let words = [
        "lsf",
        "--dirs-only",
        "--dir-slash=false",
        "--format=tp",
        "--time-format=unixnano",
        "--low-level-retries=3",
    ];
    let lines = rclone
        .call(&words, None, &[&rclone.site("")])?
        .or("The buckets of the site cannot be listed")?
        .all()?;
    Ok(lines
        .iter()
        .filter_map(|it| it.split_once(';'))
        .map(|(time, name)| (name.to_owned(), time.parse().unwrap_or_default()))
        .chain(rclone.unnamed.iter().map(|id| (id.clone(), 0)))
        .collect())
}
