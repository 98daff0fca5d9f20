//! The buckets in the output of both `status` commands.

use std::fmt::Write as _;

use holdfast_crds::buckets::Usage;
use holdfast_crds::reports::conditions::QuotaReason;
use holdfast_crds::reports::explain::Urgency;
use holdfast_crds::text::units::{binary_size, count};
use serde::Serialize;

use crate::style::{Cell, Style, columns};

/// How many buckets the table shows.
const ROWS: usize = 10;

/// One bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Bucket {
    /// `namespace/name` of a GarageBucket, or the bucket's name in Garage.
    pub name: String,
    /// Absent if it was never read.
    #[serde(flatten)]
    pub usage: Option<Usage>,
    /// The reason of [`Usage::state`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<&'static str>,
    /// Why the numbers are missing, or may be outdated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<&'static str>,
}

impl Bucket {
    /// From its parts.
    pub fn new(name: String, usage: Option<Usage>, note: Option<&'static str>) -> Self {
        Self { name, usage, state: usage.and_then(|usage| usage.state()).map(QuotaReason::as_str), note }
    }

    fn row(&self) -> Vec<Cell> {
        let size = |bytes: u64| binary_size(bytes.try_into().unwrap_or(i64::MAX));
        let mut row = vec![Cell::from(self.name.escape_debug().to_string())];
        if let Some(usage) = self.usage {
            let quotas = [usage.quota_size_bytes.map(size), usage.quota_objects.map(|n| count(n, "object"))];
            let quotas = quotas.into_iter().flatten().reduce(|a, b| format!("{a}, {b}"));
            let used = usage.percent().map(|percent| format!("{percent}%"));
            let cells = [Some(size(usage.size_bytes)), Some(usage.objects.to_string()), quotas, used];
            row.extend(cells.map(|cell| Cell::from(cell.as_deref().unwrap_or("-"))));
        } else {
            row.extend(["?"; 4].map(Cell::from));
        }
        let urgency = match self.usage.and_then(|usage| usage.state()) {
            Some(QuotaReason::QuotaReached) => Some(Urgency::Act),
            Some(QuotaReason::QuotaNearlyReached) => Some(Urgency::Waiting),
            Some(QuotaReason::BelowQuota) | None => None,
        };
        let notes: Vec<_> = urgency.and(self.state).into_iter().chain(self.note).collect();
        row.push(Cell(notes.join("; "), urgency));
        row
    }
}

/// The buckets of a site.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Buckets {
    /// Those nearest to their quota first, then the largest, then those that were never read.
    pub items: Vec<Bucket>,
    /// How many more there are.
    pub omitted: usize,
    /// Why the list may be incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl Buckets {
    /// Sorts the buckets, and keeps at most `limit`.
    pub fn new(mut items: Vec<Bucket>, limit: usize, error: Option<String>) -> Self {
        items.sort_by_cached_key(|one| {
            (one.usage.is_none(), one.usage.map(|usage| usage.rank()), one.name.clone())
        });
        let omitted = items.len().saturating_sub(limit);
        items.truncate(limit);
        Self { items, omitted, error }
    }

    /// The first buckets as a table after an empty line; nothing if there are none.
    pub fn table(&self, style: Style) -> String {
        if self.items.is_empty() {
            return String::new();
        }
        let mut rows = vec![["BUCKET", "SIZE", "OBJECTS", "QUOTA", "USED", "NOTE"].map(Cell::from).to_vec()];
        rows.extend(self.items.iter().take(ROWS).map(Bucket::row));
        let mut out = format!("\n{}", columns(&rows, "", style));
        let more = self.items.len().saturating_sub(ROWS) + self.omitted;
        if more > 0 {
            let _ = writeln!(out, "and {more} more");
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bucket(name: &str, bytes: i64, quota: Option<i64>) -> Bucket {
        Bucket::new(name.to_owned(), Some(Usage::new((bytes, quota), (100, None))), None)
    }

    #[test]
    fn the_fullest_come_first_and_an_unread_bucket_is_not_empty() {
        let all = vec![
            Bucket::new("new".to_owned(), None, Some("not read")),
            bucket("small", 5, None),
            bucket("large\n", 5000, None),
            bucket("near", 900, Some(1000)),
            bucket("full", 100, Some(100)),
        ];
        let expected = r"
BUCKET   SIZE     OBJECTS  QUOTA   USED  NOTE
full     100 B    100      100 B   100%  QuotaReached
near     900 B    100      1000 B  90%   QuotaNearlyReached
large\n  4.9 KiB  100      -       -
small    5 B      100      -       -
new      ?        ?        ?       ?     not read
";
        assert_eq!(Buckets::new(all, 5, None).table(Style::PLAIN), expected);
    }

    #[test]
    fn the_list_and_the_table_are_bounded_and_count_the_rest() {
        let buckets = Buckets::new((0..5000).map(|n| bucket(&format!("b{n}"), n, None)).collect(), 50, None);
        assert_eq!((buckets.items.len(), buckets.omitted, &*buckets.items[0].name), (50, 4950, "b4999"));
        let table = buckets.table(Style::PLAIN);
        assert!(table.lines().count() == 13 && table.ends_with("\nand 4990 more\n"), "{table}");
    }
}
