//! What a node reports about its metadata database.

use serde::Deserialize;

use super::error::Error;

/// A node's metadata database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    /// `lmdb`, `sqlite` or `fjall`; `None` if it was not asked for or not reported.
    pub engine: Option<String>,
    /// The sizes of its tables.
    pub sizes: TableSizes,
}

impl Database {
    /// The engine's name in Garage's description of it, such as `sqlite3 v3.50.2 (using rusqlite crate)`. Library versions are left out,
    /// because they change with an upgrade.
    pub(crate) fn engine_name(description: &str) -> Option<String> {
        let name: String = description.chars().take_while(char::is_ascii_alphabetic).take(16).collect();
        (!name.is_empty()).then(|| name.to_ascii_lowercase())
    }
}

/// Rows in a node's tables. The rows of deleted objects remain for a day, those of deleted buckets forever.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableSizes {
    /// Buckets.
    pub buckets: u64,
    /// Objects.
    pub objects: u64,
    /// References to blocks.
    pub block_refs: u64,
    /// Blocks with a reference count. A blocks repair deletes every other block file.
    pub blocks: u64,
}

impl TableSizes {
    /// Reads them from a metrics page; `None` unless all are there.
    pub fn from_metrics(page: &str) -> Option<Self> {
        let value = |series: &str| {
            page.lines().find_map(|line| first_number(line.strip_prefix(series)?.strip_prefix(' ')?))
        };
        Self::read(|table| value(&format!("table_size{{table_name=\"{table}\"}}")), value("block_rc_size"))
    }

    /// Reads one node's `GetNodeStatistics`.
    pub(super) fn from_statistics(answer: &str) -> Result<Self, Error> {
        let answer: Statistics = serde_json::from_str(answer).map_err(|_| Error::Malformed)?;
        let blocks = answer
            .block_manager_stats
            .as_ref()
            .map(|it| it.rc_entries)
            .or_else(|| answer.after("number of RC entries:"));
        Self::read(|table| answer.rows(table), blocks).ok_or(Error::Malformed)
    }

    fn read(rows: impl Fn(&str) -> Option<u64>, blocks: Option<u64>) -> Option<Self> {
        Some(Self {
            buckets: rows("bucket_v2")?,
            objects: rows("object")?,
            block_refs: rows("block_ref")?,
            blocks: blocks?,
        })
    }
}

/// The tables of which every node with a role has a full copy.
pub(crate) const FULL_TABLES: [&str; 4] = ["key", "bucket_v2", "bucket_alias", "admin_token"];

/// The rows of each of the [`FULL_TABLES`] in one node's `GetNodeStatistics`.
pub(super) fn full_table_rows(answer: &str) -> Result<Vec<u64>, Error> {
    let answer: Statistics = serde_json::from_str(answer).map_err(|_| Error::Malformed)?;
    FULL_TABLES.iter().map(|table| answer.rows(table).ok_or(Error::Malformed)).collect()
}

/// An answer to `GetNodeStatistics`. Before 2.3.0 it has the numbers only as text.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Statistics {
    #[serde(default)]
    freeform: String,
    table_stats: Option<Vec<Table>>,
    block_manager_stats: Option<Blocks>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Table {
    table_name: String,
    items: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Blocks {
    rc_entries: u64,
}

impl Statistics {
    fn rows(&self, table: &str) -> Option<u64> {
        match &self.table_stats {
            Some(tables) => tables.iter().find(|it| it.table_name == table).map(|it| it.items),
            None => self.after(table),
        }
    }

    fn after(&self, label: &str) -> Option<u64> {
        self.freeform
            .lines()
            .find_map(|line| first_number(line.trim_start().strip_prefix(label)?.strip_prefix(' ')?))
    }
}

fn first_number(text: &str) -> Option<u64> {
    text.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::garage::wire;

    #[test]
    fn table_sizes_are_read_from_the_statistics_of_the_oldest_and_the_newest_garage() {
        for answer in [
            include_str!("../../../tests/fixtures/garage/2.0.0/GetNodeStatistics.json"),
            include_str!("../../../tests/fixtures/garage/2.5.0/GetNodeStatistics.json"),
        ] {
            let nodes = wire::multi(answer.as_bytes(), TableSizes::from_statistics).unwrap();
            let sizes = TableSizes { buckets: 1, objects: 200, block_refs: 200, blocks: 200 };
            assert_eq!(nodes.into_values().next(), Some(Ok(sizes)));
        }
        assert!(TableSizes::from_statistics(r#"{"freeform": "  object  3"}"#).is_err());
    }

    #[test]
    fn a_metrics_page_gives_table_sizes_only_if_it_has_them_all() {
        let page = include_str!("../../../tests/fixtures/garage/2.5.0/metrics-resyncing.txt");
        let sizes = TableSizes::from_metrics(page).unwrap();
        assert_eq!((sizes.buckets, sizes.block_refs, sizes.blocks), (1, 10, 10));
        assert_eq!(TableSizes::from_metrics(&page.replace("block_rc_size", "other")), None);
    }

    #[test]
    fn an_engine_keeps_its_name_when_its_library_is_upgraded() {
        for (description, name) in [
            ("LMDB (using Heed crate)", Some("lmdb")),
            ("sqlite3 v3.46.0 (using rusqlite crate)", Some("sqlite")),
            ("sqlite3 v3.50.2 (using rusqlite crate)", Some("sqlite")),
            ("", None),
        ] {
            assert_eq!(Database::engine_name(description).as_deref(), name);
        }
    }
}
