//! One run: plans every bucket, copies those that pass, compares a sample, and prunes.

use std::collections::BTreeSet;

use holdfast_crds::operations::off_site::{Acceptance, KEEP_DAYS, Outcome, Report};
use holdfast_crds::text::list;
use holdfast_crds::text::units::count;
use jiff::Timestamp;

use super::check::{Check, log};
use super::layout::{self, Layout};
use super::permit::Permits;
use super::plan::{Extent, Finding, Judgement, Limits, Origin, Table};
use super::rclone::{Lines, PARTIAL, Rclone};
use super::{Result, Stop, say};

/// The most buckets in a report.
const NAMED: usize = 30;

/// Flags of `copy run`.
#[derive(Debug, clap::Args)]
pub(super) struct Settings {
    #[command(flatten)]
    limits: Limits,
    /// Do not copy this bucket (repeatable)
    #[arg(long, value_name = "BUCKET")]
    skip: Vec<String>,
    /// For how many days deleted and overwritten objects are kept
    #[arg(long, default_value_t = KEEP_DAYS, value_name = "DAYS", value_parser = clap::value_parser!(u16).range(1..=9999))]
    keep_days: u16,
    /// How many objects of each bucket are downloaded from both sides and compared
    #[arg(long, default_value = "10", value_name = "OBJECTS")]
    sample_size: std::num::NonZeroUsize,
    /// How many keys that rclone cannot copy a bucket may have
    #[arg(long, default_value_t = 0, value_name = "KEYS")]
    max_skipped_keys: usize,
    /// Continue the copy of a site with another name
    #[arg(long)]
    take_over: bool,
    /// Show what would change, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// The listings of a bucket, and the keys that change. Only these do, whatever happens to the site meanwhile.
struct Bucket<'a> {
    name: &'a str,
    extent: Extent,
    listings: Listings,
    new: Lines,
    /// The new and the changed ones.
    written: Lines,
    deleted: Lines,
    /// The changed and the deleted ones.
    replaced: Lines,
    /// The files that a run which was stopped has left.
    partial: Lines,
}

struct Listings {
    site: Lines,
    copy: Lines,
    record: Option<Lines>,
}

impl Listings {
    /// The table, and the directory markers of the site.
    fn table(&self) -> Result<(Table, Vec<String>)> {
        let (mut table, mut markers) = (Table::new(), Vec::new());
        self.site.objects(|key, stamp, _| match stamp {
            Some(_) => table.entry(key.into()).or_default().site = stamp,
            None => markers.push(key.to_owned()),
        })?;
        self.copy.objects(|key, stamp, _| table.entry(key.into()).or_default().copy = stamp)?;
        if let Some(record) = &self.record {
            layout::read_record(record, |key, it| {
                table.get_mut(key).into_iter().for_each(|row| row.recorded = Some(it));
            })?;
        }
        Ok((table, markers))
    }
}

struct Run<'a> {
    rclone: &'a Rclone,
    layout: &'a Layout,
    settings: &'a Settings,
    name: String,
}

pub(super) fn perform(
    rclone: &Rclone,
    layout: &Layout,
    permits: &Permits,
    site: &str,
    settings: &Settings,
) -> Result<Report> {
    let accept = |outcome, message: String, acceptance| {
        Stop(Report { acceptance: Some(acceptance), ..Report::new(outcome, message) })
    };
    let of_buckets = |names: Vec<&str>, replaced: usize| Acceptance {
        buckets: if names.len() > NAMED {
            vec!["*".to_owned()]
        } else {
            names.into_iter().map(str::to_owned).collect()
        },
        replaced: replaced as u64,
        takes_over: settings.take_over,
    };
    if let Some(owner) = layout.owner.as_deref().filter(|owner| *owner != site && !settings.take_over) {
        let message = format!(
            "The copy belongs to the site {owner}, not to {site}, so nothing was changed. Choose another directory in rclone.conf. If this site \
             has replaced that one, accept the run (--take-over)."
        );
        return Err(accept(
            Outcome::Refused,
            message,
            Acceptance { takes_over: true, ..Acceptance::default() },
        ));
    }
    let created = layout::site_buckets(rclone)?;
    let run = Run { rclone, layout, settings, name: layout.next_run(Timestamp::now()) };
    let (mut buckets, mut problems) = (Vec::new(), Vec::new());
    for name in created.keys().chain(&layout.buckets).collect::<BTreeSet<_>>() {
        if settings.skip.contains(name) {
            say(format_args!("{name}: not copied, because it is skipped."));
            continue;
        }
        match run.plan(name, Origin::of(layout, name, created.get(name).copied())) {
            Ok(bucket) => buckets.push(bucket),
            Err(stop) => problems.push((name.as_str(), stop)),
        }
    }
    if !settings.dry_run && buckets.iter().any(|it| it.extent.replaced > 0) {
        permits.confirm()?;
    }
    let extents: Vec<_> = buckets.iter().map(|it| (it.name, it.extent)).collect();
    let Judgement { refused, replaced, is_another_site } = settings.limits.judge(&extents);
    let names: Vec<&str> = refused.iter().map(|it| it.0).collect();
    if is_another_site {
        let message = format!(
            "The site has none of the buckets that were copied ({}), or only new ones with their names, so nothing was changed. If it is a new \
             site, it can be restored from the copy. If another site writes there, choose another directory in rclone.conf.",
            list::some_of(&names, 5)
        );
        return Err(accept(Outcome::Restorable, message, of_buckets(names, replaced)));
    }
    buckets.retain(|it| !names.contains(&it.name));
    let next = "Its copy is unchanged. Restore the bucket, or accept the change (--accept).";
    problems.extend(refused.iter().map(|(name, why)| (*name, Stop::refused(format!("{why}. {next}")))));
    if settings.dry_run {
        for bucket in &buckets {
            say(format_args!("{}.", bucket.summary()));
        }
    } else {
        if layout.owner.as_deref() != Some(site) {
            Layout::set_owner(rclone, site)?;
        }
        layout.set_origins(
            rclone,
            buckets.iter().filter_map(|it| Some((it.name.to_owned(), *created.get(it.name)?))),
        )?;
        for bucket in &buckets {
            permits.check()?;
            problems.extend(run.copy(bucket).err().map(|stop| (bucket.name, stop)));
        }
    }
    problems.sort_by_key(|(_, stop)| stop.0.outcome != Outcome::Failed);
    let mut texts =
        problems.iter().map(|(name, stop)| (stop.0.outcome, format!("Bucket {name}: {}", stop.0.message)));
    if let Some((outcome, first)) = texts.next() {
        texts.for_each(|(_, text)| say(text));
        let others = (problems.len() > 1).then(|| {
            format!(" Also not copied: {}.", list::some_of(problems[1..].iter().map(|it| it.0), 10))
        });
        let acceptance = (!names.is_empty()).then(|| of_buckets(names, replaced));
        return Err(Stop(Report { acceptance, ..Report::new(outcome, first + &others.unwrap_or_default()) }));
    }
    if settings.dry_run {
        return Ok(Report::new(Outcome::Done, "Nothing was changed."));
    }
    if created.is_empty() {
        return Ok(Report::new(Outcome::NoBuckets, "The site lists no bucket, so there is nothing to copy."));
    }
    layout.prune(rclone, settings.keep_days, Timestamp::now())?;
    Ok(Report::new(Outcome::Done, format!("Run {} has copied {}.", run.name, count(buckets.len(), "bucket"))))
}

impl Bucket<'_> {
    fn summary(&self) -> String {
        let all = self.extent.existing + self.new.count() - self.deleted.count();
        format!(
            "{}: {} new, {} deleted or overwritten, {all} in the copy",
            self.name,
            self.new.count(),
            self.replaced.count()
        )
    }
}

impl Run<'_> {
    fn plan<'b>(&self, name: &'b str, origin: Origin) -> Result<Bucket<'b>> {
        let (rclone, from, to) = (self.rclone, self.rclone.site(name), layout::current(name));
        let of_site = || {
            if origin == Origin::Gone {
                Lines::of([""; 0])
            } else {
                rclone.list(&from, None, false)?.or("it cannot be listed")
            }
        };
        let of_copy = || {
            let last = Layout::runs(&self.layout.records, name).next_back();
            Result::Ok((
                rclone.stored(&to, None)?,
                last.map(|run| self.layout.record(rclone, run, name)).transpose()?.flatten(),
            ))
        };
        let (site, (copy, record)) = std::thread::scope(|scope| {
            let site = scope.spawn(of_site);
            let copy = of_copy();
            Result::Ok((site.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?, copy?))
        })?;
        let listings = Listings { site, copy, record };
        let (table, _) = listings.table()?;
        let found = |wanted: &'static [Finding]| {
            table.iter().filter(move |(key, row)| wanted.contains(&row.finding(key))).map(|it| &**it.0)
        };

        let (undecided, mut changed, mut rewritten) =
            (Lines::of(found(&[Finding::Undecided]))?, BTreeSet::new(), Vec::new());
        if undecided.count() > 0 {
            let compared = rclone.call(
                &["sync", "--dry-run", "--retries=1", "--combined=-"],
                Some(&undecided),
                &[&from, &to],
            )?;
            let mut equal = BTreeSet::new();
            compared.or("it cannot be compared with its copy")?.each(|line| {
                equal.extend(
                    line.strip_prefix("= ").and_then(|key| table.get_key_value(key)).map(|it| &**it.0),
                );
            })?;
            changed.extend(found(&[Finding::Undecided]).filter(|key| !equal.contains(key)));
            rewritten
                .extend(equal.into_iter().filter(|key| origin == Origin::Same && table[*key].was_written()));
        }
        let keys = Lines::of(&rewritten)?;
        let ((of_site, _), (of_copy, _)) = (rclone.sums(&from, &keys)?, rclone.sums(&to, &keys)?);
        changed.extend(
            rewritten
                .into_iter()
                .filter(|key| of_site.get(*key).is_none_or(|sum| of_copy.get(*key) != Some(sum))),
        );

        let with_changed = |wanted| Lines::of(found(wanted).chain(changed.iter().copied()));
        let replaced = with_changed(&[Finding::Changed, Finding::Deleted])?;
        let existing =
            found(&[Finding::Settled, Finding::Changed, Finding::Deleted, Finding::Undecided]).count();
        Ok(Bucket {
            name,
            extent: Extent { origin, existing, replaced: replaced.count() },
            new: Lines::of(found(&[Finding::New]))?,
            written: with_changed(&[Finding::New, Finding::Changed])?,
            deleted: Lines::of(found(&[Finding::Deleted]))?,
            replaced,
            partial: Lines::of(
                table.iter().filter(|(key, row)| row.copy.is_some() && key.ends_with(PARTIAL)).map(|it| it.0),
            )?,
            listings,
        })
    }

    /// Unlike `--backup-dir`, this leaves no gap in `current` if the run is stopped. Returns the keys that were not kept, and why.
    fn keep(&self, bucket: &Bucket<'_>) -> Result<(BTreeSet<String>, String)> {
        let (from, kept) = (layout::current(bucket.name), layout::kept(&self.name, bucket.name));
        let cause = self.rclone.copy(&from, &kept, &bucket.replaced, true)?.cause;
        let mut unsaved: BTreeSet<String> = bucket.replaced.all()?.into_iter().collect();
        if !unsaved.is_empty() {
            self.rclone.stored(&kept, None)?.objects(|key, _, _| _ = unsaved.remove(key))?;
        }
        Ok((unsaved, cause.unwrap_or_else(|| format!("it did not arrive in {kept}"))))
    }

    fn copy(&self, bucket: &Bucket<'_>) -> Result<()> {
        let (rclone, name) = (self.rclone, bucket.name);
        let (from, to) = (rclone.site(name), layout::current(name));
        rclone.delete(&to, &bucket.partial)?;
        let (unsaved, cause) = self.keep(bucket)?;
        let saved = |keys: &Lines| Lines::of(keys.all()?.into_iter().filter(|key| !unsaved.contains(key)));
        rclone.delete(&to, &saved(&bucket.deleted)?)?;
        if bucket.deleted.count() > 0 {
            // On a file system, a key can take the name of a directory.
            rclone
                .call(&["rmdirs"], None, &[&to])?
                .or_empty()
                .or("its empty directories cannot be removed")?;
        }
        rclone
            .copy(&from, &to, &saved(&bucket.written)?, true)?
            .or("its copy is incomplete, and the next run continues it")?;
        if let Some(key) = unsaved.first() {
            return Err(Stop::failed(format!(
                "{} could not be kept and stayed as they were, such as {key:?}: {cause}. If that object is damaged, delete it from {to}.",
                count(unsaved.len(), "old object")
            )));
        }
        say(format_args!("{}.", bucket.summary()));
        if bucket.extent.origin == Origin::Gone {
            return Ok(());
        }
        let (mut table, markers) = bucket.listings.table()?;
        if bucket.written.count() + bucket.deleted.count() > 0 {
            for row in table.values_mut() {
                row.copy = None;
            }
            rclone
                .stored(&to, None)?
                .objects(|key, stamp, _| table.entry(key.into()).or_default().copy = stamp)?;
        }
        log(name, "skipped directory marker", &markers);
        let (sample_size, most_skipped) = (self.settings.sample_size.get(), self.settings.max_skipped_keys);
        Check { rclone, layout: self.layout, run: &self.name, sample_size, most_skipped }
            .perform(name, &table)
    }
}
