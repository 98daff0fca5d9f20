//! S9: lists what can be restored, and restores it. It deletes nothing, and overwrites only what was confirmed.

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;

use garage_holdfast::restore_target::RestoreTarget;
use holdfast_crds::operations::off_site::{Outcome, Overwrites, Report};
use holdfast_crds::text::list;
use holdfast_crds::text::units::{count, decimal_size};

use super::layout::{self, Layout};
use super::rclone::{Lines, Rclone, encoded};
use super::state::{State, Stored};
use super::{Result, Stop, say};

/// The version of an object that is in `current`.
const CURRENT: &str = "current";
/// The most keys of one kind that a plan shows.
const SHOWN: usize = 10;

/// What a restore may overwrite.
#[derive(Debug, clap::Args)]
pub(super) struct Consent {
    /// Overwrite the objects that differ, without asking
    #[arg(short = 'y', long)]
    yes: bool,
    /// What an administrator has confirmed after a plan: see [`Overwrites::newest`].
    #[arg(long, hide = true)]
    confirmed_until: Option<i64>,
    /// Change nothing in the copy, so that the site that writes there can continue
    #[arg(long)]
    drill: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,
}

pub(super) fn runs(layout: &Layout) -> Report {
    let mut runs = BTreeMap::<&str, Vec<&str>>::new();
    layout.lists.iter().for_each(|(run, bucket)| runs.entry(run).or_default().push(bucket));
    say("RUN               BUCKETS");
    for (run, buckets) in &runs {
        say(format_args!("{run}  {}", buckets.join(", ")));
    }
    let owner = layout.owner.as_deref().unwrap_or_default();
    Report::new(
        Outcome::Done,
        format!("The copy of {owner} has {}. Their names are times in UTC.", count(runs.len(), "run")),
    )
}

/// The versions of an object with their directories and sizes, the newest first. One in `kept` has the name of the run that replaced it.
fn find(rclone: &Rclone, layout: &Layout, bucket: &str, key: &str) -> Result<Vec<(String, String, u64)>> {
    let runs =
        Layout::runs(&layout.kept, bucket).rev().map(|run| (run.to_owned(), format!("kept/{run}/{bucket}")));
    let places: Vec<_> =
        [(CURRENT.to_owned(), format!("{CURRENT}/{bucket}"))].into_iter().chain(runs).collect();
    let (paths, mut sizes) =
        (Lines::of(places.iter().map(|(_, path)| format!("{path}/{key}")))?, BTreeMap::new());
    rclone
        .stored("copy:", Some(&paths))?
        .objects(|path, stamp, _| sizes.extend(stamp.map(|it| (path.to_owned(), it.size))))?;
    let size = |path: &str| sizes.get(&format!("{path}/{key}")).copied();
    let found: Vec<_> = places
        .into_iter()
        .filter_map(|(version, path)| Some((version, format!("copy:{path}"), size(&path)?)))
        .collect();
    if found.is_empty() {
        return Err(Stop::refused(not_found(layout, bucket, key)));
    }
    Ok(found)
}

/// Says whether the copy lacks the bucket or only the key.
pub(super) fn not_found(layout: &Layout, bucket: &str, key: &str) -> String {
    let mut earlier = layout.lists.iter().chain(&layout.kept);
    if layout.buckets.contains(bucket) || earlier.any(|it| it.1 == bucket) {
        format!("The copy has no version of {key:?} in bucket {bucket}. Check the key.")
    } else {
        format!("The copy has no bucket {bucket:?}. `copy runs` lists its buckets.")
    }
}

pub(super) fn versions(rclone: &Rclone, layout: &Layout, bucket: &str, key: &str) -> Result<Report> {
    let all = find(rclone, layout, bucket, &encoded(key))?;
    say("VERSION           BYTES");
    for (version, _, size) in &all {
        say(format_args!("{version:16}  {size}"));
    }
    let message = format!(
        "The copy has {}. An older one has the name of the run that replaced or deleted it.",
        count(all.len(), "version")
    );
    Ok(Report::new(Outcome::Done, message))
}

/// The state that is to be restored.
fn wanted(rclone: &Rclone, layout: &Layout, bucket: &str, target: &RestoreTarget) -> Result<State> {
    let key = target.key.as_deref().map(encoded);
    let (Some(key), None) = (&key, &target.run) else {
        return State::read(rclone, layout, bucket, target.run.as_deref(), key.as_deref());
    };
    let found = find(rclone, layout, bucket, key)?
        .into_iter()
        .find(|it| target.version.as_ref().is_none_or(|version| *version == it.0));
    match found {
        None => Err(Stop::refused(format!(
            "The copy has no such version of {key:?}. `copy versions` lists them."
        ))),
        Some((version, ..)) if version == CURRENT => State::read(rclone, layout, bucket, None, Some(key)),
        Some((_, directory, size)) => {
            let objects = [(key.clone(), Stored { directory: 0, size, recorded: None })].into();
            Ok(State { directories: vec![directory], objects, missing: BTreeSet::new() })
        }
    }
}

/// What is to be written to one bucket.
struct Plan<'a> {
    from: &'a str,
    to: &'a str,
    /// It has only the objects that are to be written.
    state: State,
    overwritten: BTreeSet<String>,
    /// When the site stored the newest of those.
    newest: i64,
    /// Those that differ too, but were written after the confirmation.
    unconfirmed: Vec<String>,
}

/// Those of these objects that the site has with other bytes, or cannot read. Garage lists an object whose blocks it has lost.
fn differing<'k>(rclone: &Rclone, state: &State, site: &str, keys: &[&'k str]) -> Result<Vec<&'k str>> {
    let recorded = |key: &str| state.objects.get(key)?.recorded?.1;
    let unrecorded: Vec<&str> = keys.iter().copied().filter(|key| recorded(key).is_none()).collect();
    let ((of_site, _), (of_copy, _)) =
        (rclone.sums(site, &Lines::of(keys)?)?, state.sums(rclone, &unrecorded)?);
    let is_equal = |key: &str| {
        of_site.get(key).is_some_and(|sum| Some(*sum) == recorded(key).or_else(|| of_copy.get(key).copied()))
    };
    Ok(keys.iter().copied().filter(|key| !is_equal(key)).collect())
}

impl<'a> Plan<'a> {
    fn new(
        rclone: &Rclone,
        from: &'a str,
        to: &'a str,
        mut state: State,
        until: Option<i64>,
    ) -> Result<Self> {
        let (site, all) = (rclone.site(to), Lines::of(state.objects.keys())?);
        let mut existing = BTreeMap::new();
        let listed = rclone
            .list(&site, Some(&all).filter(|it| it.count() == 1), false)?
            .or(format_args!("Bucket {to} cannot be listed"))?;
        listed.objects(|key, stamp, _| {
            existing.extend(stamp.filter(|_| state.objects.contains_key(key)).map(|it| (key.to_owned(), it)));
        })?;
        let (same_size, mut differ): (Vec<&str>, Vec<&str>) = existing
            .keys()
            .map(String::as_str)
            .partition(|key| existing[*key].size == state.objects[*key].size);
        if same_size.len() > 1000 {
            say(format_args!("{to}: comparing {} that both sides have.", count(same_size.len(), "object")));
        }
        differ.extend(differing(rclone, &state, &site, &same_size)?);
        let equal = existing.len() - differ.len();
        let (overwritten, unconfirmed): (Vec<String>, Vec<String>) = differ
            .into_iter()
            .map(str::to_owned)
            .partition(|key| until.is_none_or(|until| existing[key].time <= until));
        let newest = overwritten.iter().map(|key| existing[key].time).max().unwrap_or_default();
        let overwritten = BTreeSet::from_iter(overwritten);
        state.objects.retain(|key, _| !existing.contains_key(key) || overwritten.contains(key));
        let (new, bytes) =
            (state.objects.len() - overwritten.len(), state.objects.values().map(|it| it.size).sum());
        say(format_args!(
            "{to}: {new} to add, {} to overwrite, {equal} already equal; {} to write.",
            overwritten.len(),
            decimal_size(bytes)
        ));
        state
            .objects
            .keys()
            .filter(|key| !overwritten.contains(*key))
            .take(SHOWN)
            .for_each(|key| say(format_args!("{to}: adds {key}")));
        overwritten.iter().take(SHOWN).for_each(|key| say(format_args!("{to}: overwrites {key}")));
        Ok(Self { from, to, state, overwritten, newest, unconfirmed })
    }

    /// Returns what has not been restored, as sentences, and whether another attempt may do it.
    fn perform(&self, rclone: &Rclone) -> Result<(Vec<String>, bool)> {
        let (Self { from, to, state, .. }, site) = (self, rclone.site(self.to));
        let (old, new): (Vec<&str>, Vec<&str>) =
            state.objects.keys().map(String::as_str).partition(|key| self.overwritten.contains(*key));
        // A damaged object of the copy replaces none of the site.
        let (sums, mut cause) = state.sums(rclone, &old)?;
        let (old, damaged): (Vec<&str>, Vec<&str>) =
            old.into_iter().partition(|key| state.objects[*key].matches(sums.get(*key)));
        for (keys, may_replace) in [(&new, false), (&old, true)] {
            for (path, keys) in state.by_directory(keys)? {
                cause = cause.or(rclone.copy(path, &site, &keys, may_replace)?.cause);
            }
        }
        let written = [new, old].concat();
        let wrong = differing(rclone, state, &site, &written)?;
        say(format_args!("{to}: {} restored and compared.", count(written.len() - wrong.len(), "object")));
        let because = cause.as_ref().map_or_default(|cause| format!(" ({cause})"));
        let faults =
            (state.missing.iter().map(|key| format!("{key:?} of bucket {from} is missing in the copy")))
                .chain(damaged.iter().map(|key| {
                    format!(
                        "{key:?} of bucket {from} is damaged in the copy, so the site keeps its own{because}"
                    )
                }))
                .chain(self.unconfirmed.iter().map(|key| {
                    format!("{key:?} in bucket {to} was written after the plan, so the site keeps it")
                }))
                .chain(wrong.iter().map(|key| {
                    format!("{key:?} in bucket {to} is missing or differs from what was copied{because}")
                }));
        Ok((faults.collect(), cause.is_some()))
    }
}

fn confirm(overwrites: usize, consent: &Consent) -> Result<()> {
    if overwrites == 0 || consent.yes || consent.confirmed_until.is_some() {
        return Ok(());
    }
    let stake = format!("This overwrites {}", count(overwrites, "object"));
    if !std::io::stdin().is_terminal() {
        return Err(Stop::refused(format!(
            "{stake}, so nothing was changed. Repeat the restore with --yes, or with --to."
        )));
    }
    eprint!("{stake}. ");
    (holdfast_terminal::prompt::confirm() == Some(true))
        .then_some(())
        .ok_or_else(|| Stop::refused("Nothing was changed."))
}

pub(super) fn perform(
    rclone: &Rclone,
    layout: &Layout,
    site: Option<&str>,
    target: &RestoreTarget,
    consent: &Consent,
) -> Result<Report> {
    // A bucket that a run has refused is in the state of the last one that copied it.
    let buckets: BTreeMap<&String, Option<&String>> = match (&target.bucket, &target.run) {
        (Some(bucket), run) => [(bucket, run.as_ref())].into(),
        (None, Some(run)) if layout.lists.iter().all(|it| it.0 != *run) => BTreeMap::new(),
        (None, Some(run)) => {
            layout.lists.iter().filter(|it| it.0 <= *run).map(|it| (&it.1, Some(&it.0))).collect()
        }
        (None, None) => layout.buckets.iter().map(|it| (it, None)).collect(),
    };
    let created = layout::site_buckets(rclone)?;
    let (mut plans, mut absent) = (Vec::new(), Vec::new());
    for (from, run) in buckets {
        let (state, to) = (
            wanted(rclone, layout, from, &RestoreTarget { run: run.cloned(), ..target.clone() })?,
            target.to.as_ref().unwrap_or(from),
        );
        match created.get(to) {
            _ if state.objects.is_empty() && state.missing.is_empty() => {}
            Some(_) => plans.push(Plan::new(rclone, from, to, state, consent.confirmed_until)?),
            None => absent.push(to),
        }
    }
    let lacks = (!absent.is_empty()).then(|| {
        format!(
            "The site lacks these buckets: {}. Create them, and repeat the restore. One that has only an ID needs --bucket and --to.",
            list::some_of(&absent, 20)
        )
    });
    if plans.is_empty() {
        let nothing = || {
            format!(
                "The copy has no such bucket, run or object. Its buckets are: {}. `copy runs` lists its runs.",
                list::some_of(&layout.buckets, 20)
            )
        };
        return Err(Stop::refused(lacks.unwrap_or_else(nothing)));
    }
    let overwrites: usize = plans.iter().map(|it| it.overwritten.len()).sum();
    if consent.dry_run {
        lacks.iter().for_each(say);
        return Ok(Report {
            overwrites: Some(Overwrites {
                count: overwrites,
                newest: plans.iter().map(|it| it.newest).max().unwrap_or_default(),
            }),
            ..Report::new(Outcome::Done, "That is the plan. Other objects of the site stay as they are.")
        });
    }
    confirm(overwrites, consent)?;
    let (mut faults, mut may_retry, mut whole) = (Vec::new(), false, Vec::new());
    for plan in &plans {
        let (mut more, has_cause) = plan.perform(rclone)?;
        whole.extend(
            created
                .get_key_value(plan.to)
                .filter(|_| more.is_empty() && plan.from == plan.to && target.key.is_none()),
        );
        may_retry |= has_cause;
        faults.append(&mut more);
    }
    // From now on, the runs take these buckets for the ones that were copied.
    if !consent.drill
        && site == layout.owner.as_deref()
        && let Err(Stop(it)) =
            layout.set_origins(rclone, whole.into_iter().map(|(name, time)| (name.clone(), *time)))
    {
        say(format_args!("The next run may need to be accepted, because {}", it.message));
    }
    faults.iter().skip(1).take(100).for_each(say);
    if let Some(first) = faults.first() {
        let message = format!(
            "{} not restored: {first}. Repeat the restore, or choose an earlier run.",
            count(faults.len(), "object")
        );
        return Err(if may_retry { Stop::failed(message) } else { Stop::refused(message) });
    }
    let restored = plans.iter().map(|it| it.state.objects.len()).sum::<usize>();
    let done =
        format!("Restored and compared {} in {}.", count(restored, "object"), count(plans.len(), "bucket"));
    match lacks {
        None => Ok(Report::new(Outcome::Done, done)),
        Some(lacks) => Err(Stop::refused(format!("{done} {lacks}"))),
    }
}
