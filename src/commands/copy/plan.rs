//! S6: what a run does with each key, with each bucket, and with a copy that is not its own. Pure.

use std::collections::BTreeMap;

use holdfast_crds::text::units::count;

use super::layout::{Layout, Recorded, time_of};
use super::rclone::Stamp;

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

/// rclone cannot restore a key with an empty segment, a segment of dots, which it lists in full width, or its escape character.
pub(super) fn can_be_copied(key: &str) -> bool {
    !key.contains("‛‛") && key.split('/').all(|segment| !["", "．", "．．"].contains(&segment))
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
