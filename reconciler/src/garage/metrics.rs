//! Reads a node's metrics page: its failed calls to other nodes, which show what those may be missing, and the
//! statistics of its client requests.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;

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
pub struct FailedCalls {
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
    pub fn read(page: &str) -> Option<Self> {
        if !is_known_page(page) {
            return None;
        }
        let mut failed = Self::default();
        for line in page.lines() {
            let line = line.trim();
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let name = line.split(['{', ' ']).next().unwrap_or_default();
            if FAILURES.contains(&name) {
                let sample = sample(&line[name.len()..]).filter(|sample| !sample.endpoint.is_empty())?;
                let calls = if sample.endpoint.starts_with(TABLE_SYNC) {
                    &mut failed.syncs
                } else if WRITES.iter().any(|endpoint| sample.endpoint.starts_with(endpoint)) {
                    &mut failed.writes
                } else {
                    continue;
                };
                calls.add(&sample)?;
            }
        }
        Some(failed)
    }
}

/// The node's S3 requests since its start. A missing metric means none, so call this only for a known page.
pub fn requests(page: &str) -> Requests {
    let (mut answered, mut seconds, mut failed) = (0.0, 0.0, 0.0);
    for line in page.lines().filter(|line| line.starts_with("api_s3_")) {
        let Some((labels, rest)) = line.rsplit_once('}') else { continue };
        let Some(value) = rest.split_whitespace().next().and_then(|value| value.parse::<f64>().ok()) else {
            continue;
        };
        if labels.starts_with("api_s3_request_duration_count") {
            answered += value;
        } else if labels.starts_with("api_s3_request_duration_sum") {
            seconds += value;
        } else if labels.starts_with("api_s3_error_counter") && labels.contains("status_code=\"5") {
            failed += value;
        }
    }
    // NaN and negative values become zero.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    let [answered, millis, failed] = [answered, seconds * 1000.0, failed].map(|value: f64| value as u64);
    Requests { answered, millis, failed }
}

/// The blocks that a node's resync has fetched since its start, including each one that it then failed to write. Call this only
/// for a known page.
pub fn fetched_blocks(page: &str) -> Option<u64> {
    counter(page, "block_resync_recv_counter")
}

/// The corrupt blocks that reads and scrubs have found since the node's start. Call this only for a known page.
pub(crate) fn corrupt_blocks(page: &str) -> Option<u64> {
    counter(page, "block_corruption_counter")
}

/// A counter without labels. It has no line until it first rises.
fn counter(page: &str, name: &str) -> Option<u64> {
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map_or(Some(0), |value| value.trim().parse().ok())
}

/// Calls of one kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ByPeer(BTreeMap<String, u64>);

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
    pub fn to(&self, mut peers: impl Iterator<Item = NodeId>) -> u64 {
        let nameless = self.0.get("").copied().unwrap_or(0);
        peers
            .try_fold(nameless, |sum, id| sum.checked_add(*self.0.get(&id.short()).unwrap_or(&0)))
            .unwrap_or(u64::MAX)
    }

    /// The one of these peers with the most failed calls.
    pub fn most(&self, peers: impl Iterator<Item = NodeId>) -> Option<NodeId> {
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

/// Reads `{label="value",…} count`.
pub(super) fn sample(rest: &str) -> Option<Sample> {
    let (mut endpoint, mut table, mut to) = (String::new(), String::new(), String::new());
    let mut chars = rest.char_indices().peekable();
    let mut after = 0;
    if chars.next_if(|&(_, c)| c == '{').is_some() {
        loop {
            while chars.next_if(|&(_, c)| c == ',' || c == ' ').is_some() {}
            if let Some((end, _)) = chars.next_if(|&(_, c)| c == '}') {
                after = end + 1;
                break;
            }
            let mut label = String::new();
            loop {
                match chars.next()? {
                    (_, '=') => break,
                    (_, c) => label.push(c),
                }
            }
            chars.next_if(|&(_, c)| c == '"')?;
            let mut value = String::new();
            loop {
                match chars.next()? {
                    (_, '"') => break,
                    (_, '\\') => value.push(chars.next()?.1),
                    (_, c) => value.push(c),
                }
            }
            match label.trim() {
                "rpc_endpoint" => endpoint = value,
                "table_name" => table = value,
                "to" => to = value,
                _ => {}
            }
        }
    }
    // A time stamp may follow the value.
    let value: f64 = rest[after..].split_whitespace().next()?.parse().ok()?;
    // 2^53: above it a float no longer counts single calls.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)]
    (value.is_finite() && (0.0..9.0e15).contains(&value)).then_some(Sample {
        endpoint,
        table,
        to,
        value: value as u64,
    })
}
