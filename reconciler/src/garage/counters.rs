//! The values of a metrics page that can end a wait early (N168 to N172, P53).

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;

use super::database::FULL_TABLES;
use super::known::CALLS;
use super::metrics::{ByPeer, FAILURES, REFUSED, Sample, TABLE_SYNC, TIMED_OUT, WRITES, lines, sample};

/// The tables that a read of an object needs. A tables repair syncs them.
pub(crate) const SHARDED_TABLES: [&str; 3] = ["object", "version", "block_ref"];
/// The tables with clients' data that a tables repair skips. A Garage can be built without the second.
const SKIPPED_TABLES: [&str; 2] = ["multipart_upload", "k2v_item"];

/// The counters of each node whose metrics page was read.
pub type Pages = BTreeMap<NodeId, Counters>;

/// What one Garage process reports. Counts begin at its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Counters {
    /// A block check is queued, or its last attempt has failed.
    pub(crate) has_checks: bool,
    pub(crate) has_references: bool,
    /// Changes of keys, buckets, aliases and tokens, and the rows of these that a peer has sent because its own differ.
    pub(crate) key_changes: u64,
    /// The attempts to store a block, and the bytes that they have written.
    pub(crate) block_writes: u64,
    pub(crate) bytes_written: u64,
    /// Writes that a peer has answered with an error.
    pub(crate) refused: ByPeer,
    /// Writes and syncs of the [`SHARDED_TABLES`] that failed without a timeout.
    pub(crate) failed: ByPeer,
    /// Those that timed out.
    pub(crate) timed_out: ByPeer,
    /// Failed writes and syncs of keys, buckets, aliases and tokens.
    pub(crate) failed_pushes: ByPeer,
    pub(crate) skipped: [SkippedTable; 2],
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SkippedTable {
    pub(crate) has_rows: bool,
    pub(crate) syncs: ByPeer,
    /// Failed writes and syncs.
    pub(crate) failed: ByPeer,
}

impl Counters {
    /// Reads a page for which [`super::is_known_page`] holds. `None` if a gauge is missing or a line cannot be read.
    pub fn read(page: &str) -> Option<Self> {
        let mut all = Self::default();
        let (mut queued, mut errored, mut rows) = (None, None, BTreeMap::new());
        for (name, line) in lines(page) {
            match name {
                "block_resync_queue_length" => queued = Some(sample(line)?.value),
                "block_resync_errored_blocks" => errored = Some(sample(line)?.value),
                "block_write_duration_count" => all.block_writes = sample(line)?.value,
                "block_bytes_written" => all.bytes_written = sample(line)?.value,
                "table_size" => rows.extend([sample(line).map(|it| (it.table, it.value))?]),
                "table_internal_update_counter" | "table_sync_items_received" => {
                    all.count_rows(&sample(line)?);
                }
                _ if name == CALLS || FAILURES.contains(&name) => all.count_calls(name, &sample(line)?)?,
                _ => {}
            }
        }
        all.has_checks = queued?.max(errored?) > 0;
        all.has_references = *rows.get("block_ref")? > 0;
        all.skipped[0].has_rows = *rows.get(SKIPPED_TABLES[0])? > 0;
        all.skipped[1].has_rows = rows.get(SKIPPED_TABLES[1]).is_some_and(|rows| *rows > 0);
        Some(all)
    }

    fn count_rows(&mut self, sample: &Sample) {
        if FULL_TABLES.contains(&sample.table.as_str()) {
            self.key_changes = self.key_changes.saturating_add(sample.value);
        }
    }

    fn count_calls(&mut self, family: &str, sample: &Sample) -> Option<()> {
        let synced = sample.endpoint.strip_prefix(TABLE_SYNC);
        let written = WRITES.iter().find_map(|prefix| sample.endpoint.strip_prefix(prefix));
        let Some(table) = synced.or(written) else { return Some(()) };
        let skipped =
            self.skipped.iter_mut().zip(SKIPPED_TABLES).find_map(|(it, name)| (name == table).then_some(it));
        if family == CALLS {
            return skipped.filter(|_| synced.is_some()).map_or(Some(()), |it| it.syncs.add(sample));
        }
        let counted_in = [
            skipped.map(|it| &mut it.failed),
            FULL_TABLES.contains(&table).then_some(&mut self.failed_pushes),
            (family == REFUSED && written.is_some()).then_some(&mut self.refused),
            (written.is_some() || SHARDED_TABLES.contains(&table)).then_some(if family == TIMED_OUT {
                &mut self.timed_out
            } else {
                &mut self.failed
            }),
        ];
        counted_in.into_iter().flatten().try_for_each(|calls| calls.add(sample))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::Counters;

    const RESYNCING: &str = include_str!("../../../tests/fixtures/garage/2.5.0/metrics-resyncing.txt");
    const OLDEST: &str = include_str!("../../../tests/fixtures/garage/2.0.0/metrics-first-answer.txt");

    #[test]
    fn recorded_pages_are_read_and_a_missing_gauge_is_not_zero() {
        let read = Counters::read(RESYNCING).unwrap();
        assert_eq!((read.has_checks, read.has_references), (true, true));
        assert!(!Counters::read(OLDEST).unwrap().has_checks);
        for name in
            ["block_resync_queue_length", "block_resync_errored_blocks", "multipart_upload", "block_ref"]
        {
            assert_eq!(Counters::read(&RESYNCING.replace(name, "renamed")), None, "{name}");
        }
        assert_eq!(Counters::read(&RESYNCING.replace("queue_length 5", "queue_length NaN")), None);
    }
}
