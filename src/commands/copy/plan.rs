//! S6: what a run does with each key, with each bucket, and with a copy that is not its own. Pure.

use std::collections::BTreeMap;

use holdfast_crds::text::units::count;

use super::layout::{Layout, Recorded, time_of};
use super::rclone::{PARTIAL, Stamp};

/// What is known of one key.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Row {
    pub(super) site: Option<Stamp>,
    pub(super) copy: Option<Stamp>,
    /// By the last run.
    pub(super) recorded: Option<Recorded>,
}

pub(super) type Table = BTreeMap<Box<str>, Row>;

/// What the listings say about a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finding {
    /// Neither side has changed since the last run.
    Settled,
    New,
    Changed,
    Deleted,
    /// Both have it at the same size, so rclone compares their modification times.
    Undecided,
    /// Neither has it, or rclone cannot restore it.
    Ignored,
}

/// rclone cannot restore a key with an empty segment, a segment of dots, which it lists in full width, or its escape character. A
/// partial file is no object.
pub(super) fn can_be_copied(key: &str) -> bool {
    !key.contains("‛‛")
        && !key.ends_with(PARTIAL)
        && key.split('/').all(|segment| !["", "．", "．．"].contains(&segment))
}

impl Row {
    pub(super) fn finding(&self, key: &str) -> Finding {
        match (self.site, self.copy) {
            _ if !can_be_copied(key) => Finding::Ignored,
            (None, None) => Finding::Ignored,
            (Some(_), None) => Finding::New,
            (None, Some(_)) => Finding::Deleted,
            (Some(site), Some(copy)) if site.size != copy.size => Finding::Changed,
            (Some(site), Some(copy))
                if self.recorded.is_some_and(|it| {
                    (it.site_time, it.copy_time, it.size) == (site.time, copy.time, site.size)
                }) =>
            {
                Finding::Settled
            }
            (Some(_), Some(_)) => Finding::Undecided,
        }
    }

    /// Whether a client has written it since the last run. A client can keep its modification time.
    pub(super) fn was_written(&self) -> bool {
        self.recorded.zip(self.site).is_some_and(|(then, now)| then.site_time != now.time)
    }
}

/// Whether the site's bucket is the one that was copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Same,
    /// It was created again, or belongs to another site with the same name.
    Other,
    Gone,
}

impl Origin {
    /// `created` is when the site's bucket was created. The last release did not record that, but a bucket is older than its runs.
    pub(super) fn of(layout: &Layout, bucket: &str, created: Option<i64>) -> Self {
        let Some(created) = created else { return Self::Gone };
        let last_run = || Layout::runs(&layout.lists, bucket).next_back().and_then(time_of);
        let is_other = match layout.origins.get(bucket) {
            Some(known) => *known != created,
            None => last_run().is_some_and(|at| created / 1_000_000_000 > at.as_second()),
        };
        if is_other { Self::Other } else { Self::Same }
    }
}

/// How much of a bucket's copy a run would change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Extent {
    pub(super) origin: Origin,
    /// The objects that the copy has.
    pub(super) existing: usize,
    /// Those among them that would be deleted or overwritten.
    pub(super) replaced: usize,
}

impl Extent {
    /// Whether it would replace objects of another bucket than its own.
    fn is_foreign(self) -> bool {
        self.replaced > 0 && self.origin != Origin::Same
    }

    /// Why the run may not do that unless it is accepted.
    pub(super) fn refusal(self, limit: u8) -> Option<String> {
        let Self { existing, replaced, .. } = self;
        let share = format!("{replaced} of {} would be deleted or overwritten", count(existing, "key"));
        match self.origin {
            _ if replaced == 0 => None,
            Origin::Gone => Some("the copy has this bucket, but the site no longer lists it".to_owned()),
            Origin::Other => Some(format!(
                "it is not the bucket that was copied, but a new one with its name, and {share}"
            )),
            Origin::Same => (100 * replaced > usize::from(limit) * existing)
                .then(|| format!("{share}, which is more than {limit}%")),
        }
    }
}

/// Whether no bucket of the copy continues on this site. It is then a new site or another one, and not even its new buckets are copied.
pub(super) fn is_another_site(all: impl Iterator<Item = Extent>) -> bool {
    let mut copied = all.filter(|it| it.existing > 0).peekable();
    copied.peek().is_some() && copied.all(Extent::is_foreign)
}

/// The flags of `copy run` that say how much it may replace.
#[derive(Debug, clap::Args)]
pub(super) struct Limits {
    /// The share of a bucket's copy that the run may delete or overwrite
    #[arg(long, default_value_t = 20, value_name = "PERCENT", value_parser = percent)]
    max_change_percent: u8,
    /// Another limit for a small or busy bucket (repeatable)
    #[arg(long, value_name = "BUCKET=PERCENT", value_parser = bucket_limit)]
    bucket_limit: Vec<(String, u8)>,
    /// Lift the limit of this bucket, or with * that of all, for this run. The old objects are still kept (repeatable)
    #[arg(long, value_name = "BUCKET")]
    accept: Vec<String>,
    /// How many objects an administrator has seen refused in those buckets.
    #[arg(long, hide = true)]
    accept_at_most: Option<usize>,
}

fn percent(text: &str) -> std::result::Result<u8, &'static str> {
    text.parse().ok().filter(|it| *it <= 100).ok_or("write a whole number from 0 to 100")
}

fn bucket_limit(text: &str) -> std::result::Result<(String, u8), &'static str> {
    let (bucket, limit) = text.rsplit_once('=').ok_or("write it as logs=60")?;
    Ok((bucket.to_owned(), percent(limit)?))
}

/// What a run may not do.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Judgement<'a> {
    /// Each bucket that stays as it is, with the reason.
    pub(super) refused: Vec<(&'a str, String)>,
    /// How many objects those would have replaced.
    pub(super) replaced: usize,
    /// No bucket at all may be copied.
    pub(super) is_another_site: bool,
}

impl Limits {
    pub(super) fn judge<'a>(&self, buckets: &[(&'a str, Extent)]) -> Judgement<'a> {
        let limit = |bucket: &str| {
            self.bucket_limit.iter().rfind(|it| it.0 == bucket).map_or(self.max_change_percent, |it| it.1)
        };
        let mut over: Vec<_> = buckets
            .iter()
            .filter_map(|&(name, it)| Some((name, it.refusal(limit(name))?, it.replaced)))
            .collect();
        let is_named = |bucket: &str| self.accept.iter().any(|it| it == bucket || it == "*");
        let named: usize = over.iter().filter(|it| is_named(it.0)).map(|it| it.2).sum();
        // What has changed since the refusal was not accepted.
        let is_accepted = named > 0 && self.accept_at_most.is_none_or(|most| named <= most);
        over.retain(|it| !(is_accepted && is_named(it.0)));
        Judgement {
            replaced: over.iter().map(|it| it.2).sum(),
            refused: over.into_iter().map(|(name, why, _)| (name, why)).collect(),
            is_another_site: !is_accepted && is_another_site(buckets.iter().map(|it| it.1)),
        }
    }
}
