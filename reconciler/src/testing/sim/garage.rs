//! The Garage model: processes, links, disks, items, blocks, queues and workers.

mod events;
#[cfg(test)]
mod removal;
#[cfg(test)]
#[allow(clippy::expect_used)]
mod site;
mod work;

use holdfast_crds::ids::NodeId;

use super::rng::Rng;

/// Most items a schedule writes; each refers to one block of the same number.
pub const ITEMS: usize = 16;
/// The first ID that a repair worker gets; the lower ones are the permanent workers.
pub(crate) const FIRST_REPAIR: u64 = 60;
const NEVER: i64 = i64::MAX;

/// A set of items or blocks.
pub type Set = u16;

/// The two ends of the supported range, as far as they behave differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GarageVersion {
    /// 2.0.0: no deferred worker, a second queue entry for now, failed block writes go unnoticed.
    V200,
    /// 2.5.0.
    V250,
}

/// The state of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alive {
    /// Running.
    Up,
    /// Dead.
    Down,
    /// Stopped: it holds its connections and answers nothing.
    Frozen,
}

/// What a loss came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FaultKind {
    /// The process was down, or just started.
    Down,
    /// Frozen.
    Frozen,
    /// The link to this node was cut.
    Cut(usize),
    /// The data disk was full.
    DataFull,
    /// The metadata disk was full.
    MetadataFull,
    /// The data disk was unmounted.
    Unmounted,
    /// The data disk was read-only.
    ReadOnly,
    /// Files vanished from a disk: nothing shows it.
    Silent,
}

/// One stretch in which something was wrong with a node.
#[derive(Debug, Clone)]
pub struct Fault {
    /// What.
    pub kind: FaultKind,
    /// Whether any observation could have shown it. What none showed cannot be held against the proof.
    pub observed: bool,
    /// It is over.
    pub over: bool,
}

/// A `Block repair worker`.
#[derive(Debug, Clone)]
pub struct RepairRun {
    /// Its worker ID.
    pub id: u64,
    /// When its scan ends; it is done from then on.
    pub ends_at: i64,
    /// Whether it ended.
    pub done: bool,
    /// The progress that it shows while it runs.
    pub percent: u8,
    /// Its errors.
    pub errors: u64,
    /// The proof launched it.
    pub ours: bool,
    /// Acknowledged items that the node was known to lack when it was asked for.
    pub lacked: Set,
}

/// One node.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)] // Each is a fault or a fact of its own that a schedule flips.
pub struct Node {
    /// Its identity.
    pub id: NodeId,
    /// It is another site's.
    pub remote: bool,
    /// It holds a storage role in the current layout.
    pub storage: bool,
    /// Its process.
    pub alive: Alive,
    /// When the process started.
    pub started_at: i64,
    /// When it was frozen.
    pub frozen_at: i64,
    /// Number of its Pod.
    pub pod: u32,
    /// Restarts of the container in this Pod.
    pub restarts: i32,
    /// Its data disk is full.
    pub data_full: bool,
    /// Its metadata disk is full.
    pub metadata_full: bool,
    /// Its data disk is read-only: it has free space, but stores no block.
    pub read_only: bool,
    /// Its data disk is unmounted: the blocks it had lie hidden.
    pub unmounted: Option<Set>,
    /// Items that it has.
    pub items: Set,
    /// Its database engine.
    pub engine: &'static str,
    /// The engine and the items of a database that it no longer opens, and that an administrator can restore.
    pub old_database: Option<(&'static str, Set)>,
    /// Blocks that it has, or believes to have.
    pub blocks: Set,
    /// Blocks whose write failed unnoticed (2.0.0).
    pub corrupt: Set,
    /// When each block is checked next.
    pub queue: [i64; ITEMS],
    /// Blocks with resync errors.
    pub errored: Set,
    /// Blocks in error that only wait to be deleted.
    pub deletions: u8,
    tries: [u32; ITEMS],
    /// 2.5.0: findings of a repair that wait in the deferred worker, and until when.
    pub deferred: Option<(i64, Set)>,
    /// The running table sync's end.
    pub sync_ends: i64,
    /// When it began.
    pub sync_began: i64,
    /// Further syncs that were requested.
    pub sync_waiting: u32,
    /// Items that are not in its Merkle trees yet, which no sync sees.
    pub unhashed: Set,
    hashed_at: i64,
    /// The items that the running sync skips, because they were not hashed when it began.
    sync_skips: Set,
    /// The sync lost its quorum and backs off.
    pub sync_throttled: bool,
    /// Failed steps of its sync workers.
    pub sync_errors: u64,
    /// Since when it reaches too few others for a quorum.
    alone_since: Option<i64>,
    /// Failed sync calls on its metrics page.
    pub sync_rpc_errors: u64,
    /// Writes of its clients that others missed, on its metrics page, by their numbers.
    pub missed_writes: Vec<u64>,
    /// Of those that were not answered: when it gives up, and which item whom was to reach.
    unanswered: Vec<(i64, usize, usize)>,
    start_sync_at: i64,
    anti_entropy_at: i64,
    /// Its repairs since its start.
    pub repairs: Vec<RepairRun>,
    /// The next worker's ID.
    pub next_worker: u64,
    /// Launches that are executed only later: when, whether of blocks, and what it was known to lack when it was asked.
    late: Vec<(i64, bool, Set)>,
    /// `persistentErrors` as the worker showed it at its last step.
    pub persistent_shown: u32,
    wakes_at: i64,
    /// End of its last scrub.
    pub last_scrub: Option<i64>,
    undelivered: Set,
    /// Faults so far.
    pub faults: Vec<Fault>,
    /// Which fault cost it an item.
    pub item_lost_by: [Option<u8>; ITEMS],
    /// Which fault cost it a block.
    pub block_lost_by: [Option<u8>; ITEMS],
}

/// The layout's history.
#[derive(Debug, Clone)]
pub struct Layout {
    /// Current version.
    pub version: u64,
    /// While an older version is live: when it ends.
    pub draining_until: Option<i64>,
    /// A role change is staged.
    pub staged: bool,
    /// Part of every tag list: a tag-only change raises it.
    pub tag: u32,
    /// Capacity of every storage role, in bytes.
    pub capacity: u64,
}

/// All of it.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools)] // As those of a node.
pub struct Garage {
    /// True time.
    pub now: i64,
    /// Its version.
    pub version: GarageVersion,
    /// Its `rpc_timeout`.
    pub rpc_timeout: i64,
    /// Nodes.
    pub nodes: Vec<Node>,
    /// Layout.
    pub layout: Layout,
    /// Cut links, lower index first.
    pub cuts: Vec<(usize, usize)>,
    /// Per observer and target: seen up, and a change to come.
    seen: Vec<Vec<(bool, i64, bool)>>,
    /// Items written and acknowledged.
    pub acknowledged: Set,
    /// Items written.
    pub written: usize,
    /// Periodic syncs every 10 minutes. Without them nothing heals automatically, which exposes more bugs.
    pub anti_entropy: bool,
    /// The periodic syncs of remote nodes, on which a federated site's proof depends.
    pub remote_anti_entropy: bool,
    /// Clients write continuously: references go through the resync queue, and earlier ones are checked.
    pub busy: bool,
    /// The nodes' metrics pages can be read.
    pub metrics: bool,
    /// The deferred workers fail at every step.
    pub deferred_fails: bool,
    /// A repair of ours deleted a block that its node should keep: (node, item).
    pub deleted_by_us: Vec<(usize, usize)>,
    /// The size of each data disk, in bytes.
    pub disk_size: u64,
    /// Repairs take this long at most.
    pub slowness: i64,
    /// Chance.
    pub rng: Rng,
}

fn bit(i: usize) -> Set {
    1 << i
}

/// A made-up identity.
pub fn identity(n: usize) -> NodeId {
    let mut bytes = [0u8; 32];
    bytes[0] = u8::try_from(n + 1).unwrap_or(255).wrapping_mul(0x11);
    bytes[31] = u8::try_from(n).unwrap_or(0);
    NodeId::from_bytes(bytes)
}

impl Node {
    fn new(n: usize, remote: bool, storage: bool, now: i64) -> Self {
        Self {
            id: identity(n),
            remote,
            storage,
            alive: Alive::Up,
            started_at: now - 10_000,
            frozen_at: 0,
            pod: 1,
            restarts: 0,
            data_full: false,
            metadata_full: false,
            read_only: false,
            unmounted: None,
            items: 0,
            engine: "lmdb",
            old_database: None,
            blocks: 0,
            corrupt: 0,
            queue: [NEVER; ITEMS],
            errored: 0,
            deletions: 0,
            tries: [0; ITEMS],
            deferred: None,
            sync_ends: NEVER,
            sync_began: 0,
            sync_waiting: 0,
            unhashed: 0,
            hashed_at: NEVER,
            sync_skips: 0,
            sync_throttled: false,
            sync_errors: 0,
            alone_since: None,
            sync_rpc_errors: 0,
            missed_writes: Vec::new(),
            unanswered: Vec::new(),
            start_sync_at: NEVER,
            anti_entropy_at: now + 300,
            repairs: Vec::new(),
            next_worker: FIRST_REPAIR,
            late: Vec::new(),
            persistent_shown: 0,
            wakes_at: NEVER,
            last_scrub: None,
            undelivered: 0,
            faults: Vec::new(),
            item_lost_by: [None; ITEMS],
            block_lost_by: [None; ITEMS],
        }
    }

    /// Its resync worker has something due.
    pub(crate) fn resync_due(&self, now: i64) -> bool {
        self.queue.iter().any(|at| *at <= now)
    }

    /// Entries of its resync queue.
    pub(crate) fn queue_length(&self) -> usize {
        self.queue.iter().filter(|at| **at != NEVER).count()
    }

    /// Whether the running sync may be the launched one. A sync at startup or after a backoff is Garage's own.
    pub(crate) fn start_of_sync_is_ours(&self, launched_at: i64) -> bool {
        self.sync_began <= launched_at + 1 && !self.sync_throttled
    }

    /// Its table sync runs or waits.
    pub(crate) fn syncing(&self) -> bool {
        self.sync_ends != NEVER || self.sync_waiting > 0
    }

    fn open_fault(&mut self, kind: FaultKind) {
        if self.faults.iter().any(|f| f.kind == kind && !f.over) {
            return;
        }
        if self.faults.len() < 255 {
            self.faults.push(Fault { kind, observed: false, over: false });
        }
    }

    /// One of its calls to another node that brought a write failed.
    fn count_missed(&mut self, by: usize) {
        if self.missed_writes.len() <= by {
            self.missed_writes.resize(by + 1, 0);
        }
        self.missed_writes[by] += 1;
    }

    fn close_fault(&mut self, kind: FaultKind) {
        for f in self.faults.iter_mut().filter(|f| f.kind == kind) {
            f.over = true;
        }
    }

    /// What was shown excuses nothing that comes later: that is a loss of its own.
    fn renew_fault(&mut self, kind: FaultKind) {
        if self.faults.iter().any(|f| f.kind == kind && !f.over && f.observed) {
            self.close_fault(kind);
            self.open_fault(kind);
        }
    }

    /// Marks what an observation showed.
    pub(crate) fn observe_fault(&mut self, kind: FaultKind) {
        for f in self.faults.iter_mut().filter(|f| f.kind == kind && !f.over) {
            f.observed = true;
        }
    }

    fn fault(&self, kind: FaultKind) -> Option<u8> {
        self.faults.iter().rposition(|f| f.kind == kind).and_then(|i| u8::try_from(i).ok())
    }
}

impl Garage {
    /// A settled cluster of `local` and `remote` storage nodes that all have the first items.
    pub fn new(seed: u64, version: GarageVersion, local: usize, remote: usize) -> Self {
        let mut g = Self::without_nodes(seed, version, 1_800_000_000);
        for n in 0..local + remote {
            g.add(Node::new(n, n >= local, true, g.now));
        }
        g.write_first_items();
        g
    }

    /// A cluster in which no process has started yet.
    pub(crate) const fn without_nodes(seed: u64, version: GarageVersion, now: i64) -> Self {
        Self {
            now,
            version,
            rpc_timeout: 300,
            nodes: Vec::new(),
            layout: Layout { version: 1, draining_until: None, staged: false, tag: 0, capacity: 1 << 40 },
            cuts: Vec::new(),
            seen: Vec::new(),
            acknowledged: 0,
            written: 0,
            anti_entropy: false,
            remote_anti_entropy: true,
            busy: false,
            metrics: true,
            deferred_fails: false,
            deleted_by_us: Vec::new(),
            disk_size: 1 << 40,
            slowness: 90,
            rng: Rng::new(seed),
        }
    }

    /// Adds a running node, which the others see at once.
    fn add(&mut self, node: Node) {
        for row in &mut self.seen {
            row.push((true, NEVER, true));
        }
        self.nodes.push(node);
        self.seen.push(vec![(true, NEVER, true); self.nodes.len()]);
    }

    /// Writes three items, whose block checks have already run.
    fn write_first_items(&mut self) {
        for _ in 0..3 {
            self.write();
        }
        for node in &mut self.nodes {
            node.queue = [NEVER; ITEMS];
        }
    }

    /// Whether two processes reach each other now.
    pub(crate) fn linked(&self, a: usize, b: usize) -> bool {
        a == b || !self.cuts.contains(&(a.min(b), a.max(b)))
    }

    fn reaches(&self, a: usize, b: usize) -> bool {
        self.linked(a, b) && self.nodes[b].alive == Alive::Up && self.nodes[a].alive == Alive::Up
    }

    /// Whether `observer` counts `target` as up (with its lag).
    pub fn sees_up(&self, observer: usize, target: usize) -> bool {
        observer == target || self.seen[observer][target].0
    }

    /// Something changed between two processes: the observers notice later.
    fn notice(&mut self, lag_down: (i64, i64)) {
        let n = self.nodes.len();
        for o in 0..n {
            for t in 0..n {
                if o == t {
                    continue;
                }
                let truth = self.linked(o, t)
                    && self.nodes[t].alive == Alive::Up
                    && self.nodes[o].alive != Alive::Down;
                let (up, at, next) = self.seen[o][t];
                let heading = if at == NEVER { up } else { next };
                if heading != truth {
                    let lag = if truth {
                        self.rng.between(1, 30)
                    } else {
                        self.rng.between(lag_down.0, lag_down.1)
                    };
                    self.seen[o][t] = if up == truth { (up, NEVER, up) } else { (up, self.now + lag, truth) };
                }
            }
        }
    }

    /// Items that some node has and whose block is nowhere any more.
    pub(crate) fn lost_everywhere(&self) -> Set {
        let here = || self.nodes.iter().filter(|n| n.storage);
        let can_give = self.nodes.iter().filter(|n| n.storage || n.alive == Alive::Up);
        let blocks = can_give.fold(0, |s, n| s | (n.blocks & !n.corrupt));
        here().fold(0, |s, n| s | n.items) & !blocks
    }

    /// Which faults an observation has seen, by node.
    pub(crate) fn known_faults(&self) -> Vec<Vec<bool>> {
        self.nodes.iter().map(|node| node.faults.iter().map(|f| f.observed).collect()).collect()
    }

    /// Forgets what was seen since.
    pub(crate) fn know_only(&mut self, known: &[Vec<bool>]) {
        for (node, known) in self.nodes.iter_mut().zip(known) {
            for (fault, known) in node.faults.iter_mut().zip(known) {
                fault.observed &= known;
            }
        }
    }

    /// Acknowledged items that a node does not have whole, and that an observation could have known of.
    pub(crate) fn missing(&self, x: usize) -> Set {
        let node = &self.nodes[x];
        // What no node of the layout has any more is lost, and nothing can know of it.
        let somewhere = self.nodes.iter().filter(|n| n.storage).fold(0, |s, n| s | n.items);
        let bad = self.acknowledged & somewhere & !(node.items & node.blocks & !node.corrupt);
        let unseen =
            |f: Option<u8>| f.and_then(|f| node.faults.get(usize::from(f))).is_some_and(|f| !f.observed);
        (0..ITEMS)
            .filter(|i| bad & bit(*i) != 0)
            .filter(|i| {
                let by =
                    if node.items & bit(*i) == 0 { node.item_lost_by[*i] } else { node.block_lost_by[*i] };
                !unseen(by)
            })
            .fold(0, |s, i| s | bit(i))
    }

    /// A proof starts: whatever is missing now is for it to find.
    pub(crate) fn forgive_nothing(&mut self) {
        for node in &mut self.nodes {
            for f in &mut node.faults {
                f.observed = f.observed || f.over;
            }
        }
    }
}
