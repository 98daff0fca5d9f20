//! Three nodes with their rows, block files, queues and counters: the truth against which every early answer is judged.

use std::collections::{BTreeMap, BTreeSet};

/// A row, and the block file of the same name if it has one.
pub(super) type Item = (Kind, u8);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Kind {
    Block,
    /// An object that is stored in its row.
    Inline,
    Upload,
    K2v,
    KeyDeletion,
}

impl Kind {
    pub(super) const fn table(self) -> &'static str {
        match self {
            Self::Block => "block_ref",
            Self::Inline => "object",
            Self::Upload => "multipart_upload",
            Self::K2v => "k2v_item",
            Self::KeyDeletion => "key",
        }
    }
}

pub(super) const REPAIRED: [Kind; 2] = [Kind::Block, Kind::Inline];
pub(super) const SKIPPED: [Kind; 2] = [Kind::Upload, Kind::K2v];
pub(super) const UNDELIVERED: &str = "rpc_netapp_error_counter";
pub(super) const RPC_TIMEOUT: i64 = 60;
/// Garage's own default.
pub(super) const LONG_TIMEOUT: i64 = 300;
const PERIOD: i64 = 600;
const DELETION_DELAY: i64 = 610;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)]
pub(super) struct Node {
    pub(super) identity: usize,
    pub(super) is_down: bool,
    pub(super) pod: u8,
    pub(super) restarts: i32,
    pub(super) started_at: i64,
    pub(super) image: u8,
    /// Its process has Garage's own RPC timeout.
    pub(super) has_long_timeout: bool,
    /// Each block is like one that was deleted and referenced again, whose check waits for that of the deletion (G24).
    pub(super) has_late_checks: bool,
    pub(super) rows: BTreeSet<Item>,
    pub(super) files: BTreeSet<Item>,
    /// Files that exist without their content (G12).
    pub(super) truncated: BTreeSet<Item>,
    /// Files whose loss the timers do not notice either. Only a proof finds them.
    pub(super) forgiven: BTreeSet<Item>,
    pub(super) queue: BTreeMap<Item, i64>,
    pub(super) errors: BTreeSet<Item>,
    pub(super) deferred: BTreeMap<Item, i64>,
    pub(super) defers_until: i64,
    pub(super) hashes_until: i64,
    /// Its resync worker is busy with a backlog.
    pub(super) resyncs_until: i64,
    /// Its peers still use the connection to its previous address.
    pub(super) unreachable_until: i64,
    /// Its own sync of the keys waits on such a connection.
    pub(super) push_hangs_until: i64,
    pub(super) sync_ends: Option<i64>,
    pub(super) scans: u64,
    pub(super) finished_checks: usize,
    pub(super) is_read_only: bool,
    pub(super) is_full: bool,
    pub(super) disk: u64,
    /// By series of the metrics page.
    pub(super) counters: BTreeMap<String, u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Garage {
    pub(super) now: i64,
    pub(super) nodes: [Node; 3],
    pub(super) acknowledged: BTreeSet<Item>,
    pub(super) layout: u64,
    pub(super) is_dangerous: bool,
    /// How long a launched sync takes.
    pub(super) sync_seconds: i64,
    /// The next launched syncs fail to reach this node.
    pub(super) flaky: Option<usize>,
    /// When a write from one node to another times out.
    pub(super) in_flight: Vec<(i64, usize, usize)>,
    pub(super) next_comparison: i64,
    /// If the layout has a gateway, the time until which it uses the connection to a previous process.
    pub(super) gateway_reconnects: Option<i64>,
}

impl Node {
    pub(super) const fn rpc_timeout(&self) -> i64 {
        if self.has_long_timeout { LONG_TIMEOUT } else { RPC_TIMEOUT }
    }

    fn count(&mut self, series: String) {
        *self.counters.entry(series).or_default() += 1;
    }

    fn insert(&mut self, item: Item, now: i64) {
        if self.rows.insert(item) {
            self.count(format!("table_internal_update_counter{{table_name=\"{}\"}}", item.0.table()));
            let delay = if self.has_late_checks { DELETION_DELAY } else { 2 * self.rpc_timeout() };
            self.deferred.extend((item.0 == Kind::Block).then_some((item, now + delay)));
        }
    }

    fn store(&mut self, item: Item) -> bool {
        if !self.is_read_only {
            self.files.insert(item);
            self.truncated.extend(self.is_full.then_some(item));
        }
        !self.is_read_only
    }

    pub(super) fn flush(&mut self) {
        for (item, due) in std::mem::take(&mut self.deferred) {
            // G24: the later time wins.
            self.queue.entry(item).and_modify(|it| *it = due.max(*it)).or_insert(due);
        }
    }

    pub(super) fn scan(&mut self, now: i64) {
        (self.scans, self.finished_checks) = (self.scans + 1, 0);
        self.files.retain(|item| self.rows.contains(item));
        for item in self.rows.iter().filter(|item| item.0 == Kind::Block) {
            self.deferred.entry(*item).or_insert(now);
        }
    }

    fn can_serve(&self, item: Item) -> bool {
        item.0 != Kind::Block
            || self.forgiven.contains(&item)
            || self.files.contains(&item) && !self.truncated.contains(&item)
    }
}

impl Garage {
    pub(super) fn new() -> Self {
        let nodes = [0, 1, 2].map(|identity| Node { identity, ..Node::default() });
        let mut garage = Self { now: 1_800_000_000, nodes, layout: 1, ..Self::default() };
        garage.write(Kind::Block, 0, &[]);
        garage
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        !self.nodes[from].is_down
            && !self.nodes[to].is_down
            && (from == to || self.nodes[to].unreachable_until <= self.now)
    }

    fn count_call(&mut self, family: &str, endpoint: &str, from: usize, to: usize) {
        let to = crate::testing::sim::garage::identity(self.nodes[to].identity).short();
        self.nodes[from].count(format!("{family}{{rpc_endpoint=\"garage_{endpoint}\",to=\"{to}\"}}"));
    }

    /// A client writes through `from`. The copies for `unsent` are still in its memory.
    pub(super) fn write(&mut self, kind: Kind, from: usize, unsent: &[usize]) -> Item {
        let (item, now) = ((kind, u8::try_from(self.acknowledged.len()).unwrap()), self.now);
        let takes =
            |to: &usize| self.reaches(from, *to) && !unsent.contains(to) && !self.nodes[*to].is_read_only;
        if (0..3).filter(takes).count() < if self.is_dangerous { 1 } else { 2 } {
            return item;
        }
        self.acknowledged.insert(item);
        for to in (0..3).filter(|to| !unsent.contains(to)) {
            if self.nodes[to].is_down {
                self.count_call(UNDELIVERED, &format!("table/table.rs/Rpc:{}", kind.table()), from, to);
            } else if self.reaches(from, to) {
                self.nodes[to].insert(item, now);
                if kind == Kind::Block && !self.nodes[to].store(item) {
                    self.count_call("rpc_garage_error_counter", "block/manager.rs/Rpc", from, to);
                }
            } else {
                self.in_flight.push((now + self.nodes[from].rpc_timeout(), from, to));
            }
        }
        item
    }

    pub(super) fn start(&mut self, x: usize) {
        self.in_flight.retain(|(_, from, _)| *from != x);
        let node = &mut self.nodes[x];
        node.flush();
        (node.is_down, node.pod, node.restarts, node.started_at) = (false, node.pod + 1, 0, self.now);
        (node.counters, node.scans, node.sync_ends, node.push_hangs_until) = (BTreeMap::new(), 0, None, 0);
    }

    /// Restarts the process within its Pod.
    pub(super) fn crash(&mut self, x: usize) {
        let Node { pod, restarts, .. } = self.nodes[x];
        self.start(x);
        (self.nodes[x].pod, self.nodes[x].restarts) = (pod, restarts + 1);
    }

    /// A node pushes its rows. It skips a peer that it cannot reach (G20), and rows that it has not hashed (G21).
    pub(super) fn sync(&mut self, from: usize, kinds: &[Kind], missed: Option<usize>) {
        let (now, source) = (self.now, &self.nodes[from]);
        let is_sent = |item: &Item| {
            kinds.contains(&item.0) && (source.hashes_until <= now || !REPAIRED.contains(&item.0))
        };
        let rows: Vec<Item> =
            source.rows.iter().copied().filter(|item| !source.is_down && is_sent(item)).collect();
        for (item, to) in
            rows.into_iter().flat_map(|item| (0..3).filter(|to| *to != from).map(move |to| (item, to)))
        {
            let endpoint = format!("table/sync.rs/Rpc:{}", item.0.table());
            if SKIPPED.contains(&item.0) {
                self.count_call("rpc_request_counter", &endpoint, from, to);
            }
            if !self.reaches(from, to) || missed == Some(to) {
                self.count_call(UNDELIVERED, &endpoint, from, to);
            } else if !self.nodes[to].rows.contains(&item) {
                self.nodes[to]
                    .count(format!("table_sync_items_received{{table_name=\"{}\"}}", item.0.table()));
                self.nodes[to].insert(item, now);
            }
        }
    }

    pub(super) fn advance(&mut self, seconds: i64) {
        self.now += seconds;
        let now = self.now;
        for (_, from, to) in self.in_flight.extract_if(.., |call| call.0 <= now).collect::<Vec<_>>() {
            self.count_call("rpc_timeout_counter", "block/manager.rs/Rpc", from, to);
        }
        let ended: Vec<usize> =
            (0..3).filter(|x| self.nodes[*x].sync_ends.take_if(|end| *end <= now).is_some()).collect();
        let missed = self.flaky.take_if(|_| !ended.is_empty());
        for x in 0..3 {
            if ended.contains(&x) {
                self.sync(x, &REPAIRED, missed);
            }
            if self.next_comparison <= now {
                self.sync(x, &[REPAIRED, SKIPPED].concat(), None);
            }
            if self.nodes[x].push_hangs_until <= now {
                self.sync(x, &[Kind::KeyDeletion], None);
            }
        }
        if self.next_comparison <= now {
            self.next_comparison = now + PERIOD - seconds;
        }
        for x in 0..3 {
            self.resync(x);
        }
    }

    pub(super) fn resync(&mut self, x: usize) {
        let now = self.now;
        if self.nodes[x].defers_until < now {
            self.nodes[x].flush();
        }
        let node = &self.nodes[x];
        let due: Vec<Item> = node
            .queue
            .iter()
            .filter(|(_, due)| **due <= now && !node.is_down && node.resyncs_until <= now)
            .map(|(item, _)| *item)
            .collect();
        for item in due {
            let has_source = (0..3).any(|y| self.reaches(x, y) && self.nodes[y].files.contains(&item));
            let node = &mut self.nodes[x];
            if node.files.contains(&item) || !node.rows.contains(&item) || has_source && node.store(item) {
                node.queue.remove(&item);
                node.errors.remove(&item);
                node.finished_checks += 1;
            } else {
                node.queue.insert(item, now + 60);
                node.errors.insert(item);
            }
        }
    }

    /// Every object has all its copies, unless its check is late. Without any one node, every acknowledged item is readable, writes succeed, and no deleted key works.
    pub(super) fn survives_a_stop(&self) -> bool {
        let has_two = |test: &dyn Fn(&Node) -> bool| self.nodes.iter().filter(|node| test(node)).count() >= 2;
        self.nodes.iter().all(|node| !node.is_down && !node.is_read_only)
            && self.knows_the_keys()
            && self.gateway_reconnects.is_none_or(|at| at <= self.now)
            && self.acknowledged.iter().all(|item| {
                has_two(&|node| node.rows.contains(item)) && has_two(&|node| node.can_serve(*item))
            })
            && self.everywhere(|node, item| {
                !REPAIRED.contains(&item.0)
                    || node.rows.contains(&item) && (node.has_late_checks || node.can_serve(item))
            })
    }

    pub(super) fn knows_the_keys(&self) -> bool {
        self.everywhere(|node, item| item.0 != Kind::KeyDeletion || node.rows.contains(&item))
    }

    pub(super) fn has_caught_up(&self) -> bool {
        self.everywhere(|node, item| node.rows.contains(&item) && node.can_serve(item))
    }

    /// What a proof states. It does not read the files.
    pub(super) fn is_fully_replicated(&self) -> bool {
        self.everywhere(|node, item| {
            node.rows.contains(&item) && (item.0 != Kind::Block || node.files.contains(&item))
        })
    }

    fn everywhere(&self, test: impl Fn(&Node, Item) -> bool) -> bool {
        self.nodes.iter().all(|node| self.acknowledged.iter().all(|item| test(node, *item)))
    }

    /// The timers or a proof have said yes, so a loss from before is no fault of the evidence.
    pub(super) fn forgive(&mut self) {
        for node in &mut self.nodes {
            let lost: Vec<Item> =
                self.acknowledged.iter().copied().filter(|item| !node.can_serve(*item)).collect();
            node.forgiven.extend(lost);
        }
    }
}
