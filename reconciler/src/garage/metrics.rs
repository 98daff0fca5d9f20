//! Reads a node's metrics page: its failed calls to other nodes, which show what those may be missing, and the
//! statistics of its client requests.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use prometheus_parse::{Labels, Scrape, Value};

use super::answers::Requests;
use super::known::is_known_page;

/// The metric families of failed calls: undelivered, answered with an error, and timed out. A dead peer raises the first. A
/// frozen peer raises only the last until it is detected, as a recorded page of 2.5.0 shows.
pub(super) const FAILURES: [&str; 3] = ["rpc_netapp_error_counter", REFUSED, TIMED_OUT];
pub(super) const REFUSED: &str = "rpc_garage_error_counter";
pub(super) const TIMED_OUT: &str = "rpc_timeout_counter";
/// The RPC endpoint of table sync; the table's name follows.
pub(super) const TABLE_SYNC: &str = "garage_table/sync.rs/Rpc:";
/// The RPC endpoints by which clients' writes reach the nodes: blocks, and the items of a table, whose name follows.
pub(super) const WRITES: [&str; 2] = ["garage_block/manager.rs/Rpc", "garage_table/table.rs/Rpc:"];

/// A node's failed calls since it started, by the first 16 digits of the peer's identity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FailedCalls {
    /// Table syncs.
    pub syncs: ByPeer,
    /// Writes (and reads of tables, which share their endpoint).
    pub writes: ByPeer,
}

impl FailedCalls {
    /// Reads them from a metrics page.
    ///
    /// A counter has no line before its first failure, so a page of Garage without one means none. `None`: the page
    /// lacks the names that every tested Garage has, or a line of these counters cannot be read.
    pub(crate) fn read(page: &str) -> Option<Self> {
        if !is_known_page(page) {
            return None;
        }
        let mut failed = Self::default();
        for (_, line) in lines(page).filter(|(name, _)| FAILURES.contains(name)) {
            let sample = sample(line).filter(|sample| !sample.endpoint.is_empty())?;
            if sample.endpoint.starts_with(TABLE_SYNC) {
                failed.syncs.add(&sample)?;
            } else if WRITES.iter().any(|endpoint| sample.endpoint.starts_with(endpoint)) {
                failed.writes.add(&sample)?;
            }
        }
        Some(failed)
    }
}

/// The node's S3 requests since its start. A missing metric means none, so call this only for a known page.
pub(crate) fn requests(page: &str) -> Requests {
    let (mut answered, mut seconds, mut failed) = (0.0, 0.0, 0.0);
    for (name, line) in lines(page) {
        let sum = match name {
            "api_s3_request_duration_count" => &mut answered,
            "api_s3_request_duration_sum" => &mut seconds,
            "api_s3_error_counter" => &mut failed,
            _ => continue,
        };
        // Errors of the client do not count.
        let counted = parse(line).filter(|(labels, _)| {
            name != "api_s3_error_counter"
                || labels.get("status_code").is_some_and(|code| code.starts_with('5'))
        });
        *sum += counted.map_or(0.0, |(_, value)| value);
    }
    // NaN and negative values become zero.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let [answered, millis, failed] = [answered, seconds * 1000.0, failed].map(|value: f64| value as u64);
    Requests { answered, millis, failed }
}

/// The blocks that a node's resync has fetched since its start, including each one that it then failed to write. Call this only
/// for a known page.
pub(crate) fn fetched_blocks(page: &str) -> Option<u64> {
    counter(page, "block_resync_recv_counter")
}

/// The corrupt blocks that reads and scrubs have found since the node's start. Call this only for a known page.
pub(crate) fn corrupt_blocks(page: &str) -> Option<u64> {
    counter(page, "block_corruption_counter")
}

/// A counter without labels. It has no line until it first rises.
fn counter(page: &str, name: &str) -> Option<u64> {
    lines(page).find(|(found, _)| *found == name).map_or(Some(0), |(_, line)| Some(sample(line)?.value))
}

/// Calls of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ByPeer(BTreeMap<String, u64>);

impl ByPeer {
    pub(super) fn add(&mut self, sample: &Sample) -> Option<()> {
        let sum = self.0.entry(sample.to.clone()).or_default();
        *sum = sum.checked_add(sample.value)?;
        Some(())
    }

    /// The failed calls to these peers, and those without a peer label.
    ///
    /// Garage keeps buckets and keys on gateways too, and syncs them every 10 s: one that is down fails all the time,
    /// and misses nothing that a proof is about.
    pub(crate) fn to(&self, mut peers: impl Iterator<Item = NodeId>) -> u64 {
        let nameless = self.0.get("").copied().unwrap_or(0);
        peers
            .try_fold(nameless, |sum, id| sum.checked_add(*self.0.get(&id.short()).unwrap_or(&0)))
            .unwrap_or(u64::MAX)
    }

    /// The one of these peers with the most failed calls.
    pub(crate) fn most(&self, peers: impl Iterator<Item = NodeId>) -> Option<NodeId> {
        let failed = |id: NodeId| Some((*self.0.get(&id.short())?, id));
        peers.filter_map(failed).filter(|(count, _)| *count > 0).max().map(|(_, id)| id)
    }
}

/// A line of a counter: three of its labels, empty where it has none, and the count.
pub(super) struct Sample {
    pub(super) endpoint: String,
    pub(super) table: String,
    to: String,
    pub(super) value: u64,
}

/// Reads a line of a counter or a gauge. `None` if it is malformed, or its value is not a count.
pub(super) fn sample(line: &str) -> Option<Sample> {
    let (labels, value) = parse(line)?;
    let label = |name| labels.get(name).unwrap_or_default().to_owned();
    // 2^53: above it a float no longer counts single calls.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    (0.0..9.0e15).contains(&value).then(|| Sample {
        endpoint: label("rpc_endpoint"),
        table: label("table_name"),
        to: label("to"),
        value: value as u64,
    })
}

/// Parses one line at a time, because in a whole page the parser skips a malformed line, and a lost failure would count as none.
fn parse(line: &str) -> Option<(Labels, f64)> {
    let sample = Scrape::parse(std::iter::once(Ok(line.to_owned()))).ok()?.samples.pop()?;
    // Without its `# TYPE` line, every sample is untyped.
    let Value::Untyped(value) = sample.value else { return None };
    Some((sample.labels, value))
}

/// The lines of a page, each with the name of its metric. Most are not needed, and are never parsed.
pub(super) fn lines(page: &str) -> impl Iterator<Item = (&str, &str)> {
    page.lines().map(str::trim).map(|line| (line.split(['{', ' ']).next().unwrap_or_default(), line))
}
