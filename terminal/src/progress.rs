//! How long a refill will take: blocks fetched and left, the rate, and an estimate (P44). Time is an argument.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use holdfast_crds::ids::NodeId;
use holdfast_crds::text::units::count;
use serde::{Deserialize, Serialize};

use crate::screen::Screen;
use crate::style::span;

/// The rate is measured over this many seconds.
const WINDOW: i64 = 120;
/// A log gets new numbers at most this often, in seconds.
const LOG_EVERY: i64 = 30;

/// One storage node at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sample {
    /// Its identity.
    pub id: NodeId,
    /// Its name in messages.
    pub name: String,
    /// Blocks that it has fetched since the work began, if that is known.
    pub fetched: Option<u64>,
    /// Blocks in its resync queue that are not in error.
    pub queued: u64,
    /// Whether none of them is due.
    pub idle: bool,
    /// Whether a table sync is running on it.
    pub syncing: bool,
}

/// The blocks that a node has fetched since its counter was first read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetched {
    /// Garage's counter when it was last read. It starts at zero with the process.
    counter: u64,
    /// Garage's count of failed resync attempts when it was last read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    failed: Option<u64>,
    /// The sum, across restarts of Garage.
    pub total: u64,
}

impl Fetched {
    /// With the first reading of the counter.
    pub const fn starting_at(counter: u64) -> Self {
        Self { counter, failed: None, total: 0 }
    }

    /// Takes a further reading.
    pub fn add(&mut self, counter: u64) {
        self.add_less(counter, None);
    }

    /// Takes a further reading, with Garage's count of failed resync attempts. Garage counts a block as fetched before it writes
    /// it, so a full disk raises both counters with each retry. Failures of other kinds raise only one, and take nothing back.
    pub fn add_less(&mut self, counter: u64, failed: Option<u64>) {
        let counts = self.failed.zip(failed);
        let has_restarted = counter < self.counter || counts.is_some_and(|(then, now)| now < then);
        let (received, lost) = if has_restarted {
            (counter, failed.unwrap_or(0))
        } else {
            (counter - self.counter, counts.map_or(0, |(then, now)| now - then))
        };
        self.total = self.total.saturating_add(received.saturating_sub(lost));
        (self.counter, self.failed) = (counter, failed);
    }
}

/// The nodes that have clearly more blocks queued than their peers.
#[derive(Debug, Default)]
pub struct Progress {
    behind: BTreeMap<NodeId, Track>,
    /// When the log last got numbers, and the lines.
    logged: Option<(i64, Vec<String>)>,
    /// Garage's RPC timeout, if it is known.
    rpc_timeout: Option<Duration>,
    /// The number of blocks that each node should store, where it is known.
    blocks: BTreeMap<NodeId, u64>,
}

#[derive(Debug)]
struct Track {
    last: Sample,
    /// Whether the metadata has synced since the queue last grew. Until then, more blocks may be queued.
    synced: bool,
    /// The time and the blocks left, oldest first.
    left: VecDeque<(i64, u64)>,
}

impl Progress {
    /// For a cluster with this RPC timeout; `None` if it is not known.
    pub fn with_rpc_timeout(rpc_timeout: Option<Duration>) -> Self {
        Self { rpc_timeout, ..Self::default() }
    }

    /// Takes the number of blocks that each node should store.
    pub fn set_blocks(&mut self, blocks: impl IntoIterator<Item = (NodeId, u64)>) {
        self.blocks = blocks.into_iter().collect();
    }

    /// Takes the samples of all storage nodes at the second `at`.
    pub fn observe(&mut self, at: i64, samples: &[Sample]) {
        let mut before = std::mem::take(&mut self.behind);
        // Nodes push their tables to each other, so a sync on any of them may bring more references.
        let syncing = samples.iter().any(|sample| sample.syncing);
        for sample in samples {
            // Each client write queues a check on every node that stores it.
            let usual = samples.iter().filter(|other| other.id != sample.id).map(|other| other.queued).min();
            let left = sample.queued.saturating_sub(usual.unwrap_or(0));
            if left <= usual.unwrap_or(0) / 2 {
                continue;
            }
            let (mut synced, mut history) =
                before.remove(&sample.id).map_or_default(|track| (track.synced, track.left));
            match history.back() {
                Some(&(then, _)) if then >= at => drop(history.pop_back()),
                Some(&(_, then)) if left > then + then / 10 => (synced, history) = (false, VecDeque::new()),
                // The time before the first check is due says nothing about the rate.
                Some(&(_, then)) if sample.idle && left >= then => history.clear(),
                _ => {}
            }
            history.push_back((at, left));
            while history.get(1).is_some_and(|(then, _)| at - then >= WINDOW) {
                history.pop_front();
            }
            self.behind
                .insert(sample.id, Track { last: sample.clone(), synced: synced || !syncing, left: history });
        }
    }

    /// One line for each node that is behind.
    pub fn lines(&self) -> Vec<String> {
        let line =
            |(id, track): (&NodeId, &Track)| track.line(self.blocks.get(id).copied(), self.rpc_timeout);
        self.behind.iter().filter_map(line).collect()
    }

    /// Shows `picture` with the progress below it. A log gets the progress only now and then.
    pub fn show(&mut self, screen: &mut Screen, mut picture: String, now: i64) {
        if screen.live {
            picture.extend(self.lines().into_iter().map(|line| line + "\n"));
        }
        screen.show(picture);
        if !screen.live {
            self.due(now).into_iter().for_each(|line| screen.say(Some(format!("  {line}"))));
        }
    }

    fn due(&mut self, now: i64) -> Vec<String> {
        let lines = self.lines();
        let is_old = |(then, printed): &(i64, Vec<String>)| now - then >= LOG_EVERY && *printed != lines;
        if lines.is_empty() || !self.logged.as_ref().is_none_or(is_old) {
            return Vec::new();
        }
        self.logged = Some((now, lines.clone()));
        lines
    }
}

impl Track {
    fn line(&self, blocks: Option<u64>, rpc_timeout: Option<Duration>) -> Option<String> {
        let (&(begun, first), &(at, left)) = self.left.front().zip(self.left.back())?;
        let (done, seconds) = (first.saturating_sub(left), (at - begun).unsigned_abs());
        let outlook = if !self.synced {
            "no estimate until the metadata has synced".to_owned()
        } else if done > 0 && seconds > 0 {
            let tenths = done.saturating_mul(10) / seconds;
            let rate = if tenths >= 100 {
                (tenths / 10).to_string()
            } else {
                format!("{}.{}", tenths / 10, tenths % 10)
            };
            let remaining = i64::try_from(left.saturating_mul(seconds).div_ceil(done)).unwrap_or(i64::MAX);
            format!("{rate} blocks/s, about {} to go", span(remaining))
        } else if self.last.idle {
            let twice =
                |timeout: Duration| span(timeout.as_secs().saturating_mul(2).try_into().unwrap_or(i64::MAX));
            let delay = rpc_timeout.map_or_else(|| "10m by default".to_owned(), twice);
            format!("Garage starts on them two RPC timeouts ({delay}) after it learned of them")
        } else {
            "measuring the rate".to_owned()
        };
        let fetched = self.last.fetched.map(|blocks| format!("{} fetched, ", count(blocks, "block")));
        // A blocks repair queues the fetched blocks again.
        let work = match blocks.zip(self.last.fetched).map(|(all, fetched)| all.saturating_sub(fetched)) {
            Some(0) if self.synced => "check and none to fetch".to_owned(),
            Some(most) if self.synced && most < left => format!("check and at most {most} to fetch"),
            _ => "check or fetch".to_owned(),
        };
        Some(format!("{}: {}{left} left to {work}; {outlook}", self.last.name, fetched.unwrap_or_default()))
    }
}

/// The final line: the blocks that each node fetched.
pub fn repaired<'a>(fetched: impl IntoIterator<Item = (&'a str, u64)>) -> String {
    let nodes = fetched.into_iter().filter(|(_, blocks)| *blocks > 0);
    let nodes: Vec<String> =
        nodes.map(|(name, blocks)| format!("{name} fetched {}", count(blocks, "missing block"))).collect();
    if nodes.is_empty() {
        "Repaired: nothing; no node had to fetch a block.".to_owned()
    } else {
        format!("Repaired: {}.", nodes.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node `new` with this queue, beside a peer whose queue holds 100 checks of client writes.
    fn see(progress: &mut Progress, at: i64, queued: u64, idle: bool, syncing: bool) -> String {
        let sample = |byte, name: &str, queued, idle| Sample {
            id: NodeId::from_bytes([byte; 32]),
            name: name.to_owned(),
            fetched: Some(7),
            queued,
            idle,
            syncing: syncing && byte == 2,
        };
        progress.observe(at, &[sample(1, "new", queued, idle), sample(2, "peer", 100, true)]);
        progress.lines().join("\n")
    }

    #[test]
    fn an_estimate_comes_after_the_metadata_and_ignores_the_wait_for_the_first_check() {
        let mut progress = Progress::default();
        assert_eq!(see(&mut progress, 0, 110, true, true), "", "client writes are no refill");
        assert!(
            see(&mut progress, 5, 5000, true, true).ends_with("no estimate until the metadata has synced")
        );
        assert!(see(&mut progress, 10, 10_100, true, false).contains("two RPC timeouts"));
        see(&mut progress, 600, 10_100, true, false);
        assert_eq!(
            see(&mut progress, 610, 9900, false, false),
            "new: 7 blocks fetched, 9800 left to check or fetch; 20 blocks/s, about 8m10s to go"
        );
        assert!(
            see(&mut progress, 620, 9700, false, true).contains("20 blocks/s"),
            "a periodic sync changes nothing"
        );
        assert!(
            see(&mut progress, 630, 30_000, false, true).contains("no estimate"),
            "more references arrived"
        );
        assert_eq!(see(&mut progress, 9000, 100, true, false), "");
    }

    #[test]
    fn the_rate_is_that_of_the_last_minutes_and_a_repeated_sample_keeps_it() {
        let mut progress = Progress::default();
        for (at, queued) in [(0, 100_000), (60, 1280), (120, 1190), (180, 1100), (180, 1100)] {
            see(&mut progress, at, queued, false, false);
        }
        assert!(progress.lines()[0].ends_with("1.5 blocks/s, about 11m to go"), "{:?}", progress.lines());
    }

    #[test]
    fn a_log_gets_new_numbers_every_half_minute() {
        let mut progress = Progress::default();
        let logged = [0, 10, 30, 40].map(|at| {
            see(&mut progress, at, 9000 - at.unsigned_abs(), false, false);
            progress.due(at).len()
        });
        assert_eq!(logged, [1, 0, 1, 0]);
    }

    #[test]
    fn blocks_fetched_before_the_first_reading_do_not_count_and_a_restart_loses_none() {
        let mut fetched = Fetched::starting_at(500);
        for counter in [500, 520, 3, 10] {
            fetched.add(counter);
        }
        assert_eq!(fetched.total, 30);
    }

    #[test]
    fn a_block_that_could_not_be_written_does_not_count_as_fetched() {
        let mut fetched = Fetched::starting_at(0);
        // Twenty blocks fail twice on a full disk. After a restart, a peer is down for a while, and then all ninety arrive.
        for (counter, failed) in [(0, 0), (20, 20), (40, 40), (0, 0), (0, 15), (90, 15)] {
            fetched.add_less(counter, Some(failed));
        }
        assert_eq!(fetched.total, 90);
    }

    #[test]
    fn a_line_has_the_real_timeout_and_no_more_to_fetch_than_the_node_stores() {
        let mut progress = Progress::with_rpc_timeout(Some(Duration::from_secs(7)));
        for (blocks, words) in
            [(7, "and none to fetch"), (57, "and at most 50 to fetch"), (900, "check or fetch")]
        {
            progress.set_blocks([(NodeId::from_bytes([1; 32]), blocks)]);
            let line = see(&mut progress, 0, 400, true, false);
            assert!(line.contains(words) && line.contains("two RPC timeouts (14s)"), "{line}");
        }
    }

    #[test]
    fn the_final_line_names_only_nodes_that_fetched_blocks() {
        assert_eq!(repaired([("a", 0), ("b", 1)]), "Repaired: b fetched 1 missing block.");
        assert!(repaired([("a", 0)]).contains("nothing"));
    }
}
