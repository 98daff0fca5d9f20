//! The effects of clients, administrators and failures on the model.

use super::{Alive, FIRST_REPAIR, FaultKind, Garage, GarageVersion, ITEMS, NEVER, Node, Set, bit};

impl Garage {
    /// A client writes one object; quorum 2 of 3 in the model, whatever the number of nodes.
    pub fn write(&mut self) {
        let i = self.written;
        if i >= ITEMS {
            return;
        }
        let n = self.nodes.len();
        let start = usize::try_from(self.rng.below(n as u64)).unwrap_or(0);
        let Some(writer) = (0..n)
            .map(|k| (start + k) % n)
            .find(|w| self.nodes[*w].alive == Alive::Up && self.nodes[*w].storage)
        else {
            return;
        };
        let now = self.now;
        let due = now + 2 * self.rpc_timeout;
        let mut copies = 0;
        let mut lost: Vec<(usize, FaultKind)> = Vec::new();
        let (mut missed, mut unanswered) = (Vec::new(), Vec::new());
        for x in 0..n {
            if !self.nodes[x].storage {
                continue;
            }
            if !self.linked(writer, x) {
                lost.push((x, FaultKind::Cut(writer)));
                unanswered.push(x);
                continue;
            }
            match self.nodes[x].alive {
                Alive::Down => {
                    lost.push((x, FaultKind::Down));
                    missed.push(x);
                }
                Alive::Frozen => {
                    unanswered.push(x);
                    self.nodes[x].undelivered |= bit(i);
                    lost.push((x, FaultKind::Frozen));
                }
                // For some seconds after a quick start a write may go to the dead connection.
                Alive::Up if x != writer && now - self.nodes[x].started_at < 10 && self.rng.one_in(2) => {
                    lost.push((x, FaultKind::Down));
                }
                Alive::Up => {
                    let node = &mut self.nodes[x];
                    if node.metadata_full {
                        node.item_lost_by[i] = node.fault(FaultKind::MetadataFull);
                        missed.push(x);
                    } else {
                        node.items |= bit(i);
                        node.queue[i] = due;
                        copies += 1;
                    }
                    if node.read_only {
                        node.renew_fault(FaultKind::ReadOnly);
                        node.block_lost_by[i] = node.fault(FaultKind::ReadOnly);
                        missed.push(x);
                    } else if node.data_full {
                        node.block_lost_by[i] = node.fault(FaultKind::DataFull);
                        if self.version == GarageVersion::V200 {
                            node.blocks |= bit(i);
                            node.corrupt |= bit(i);
                        } else {
                            missed.push(x);
                        }
                    } else {
                        node.blocks |= bit(i);
                    }
                }
            }
        }
        for (x, kind) in lost {
            let node = &mut self.nodes[x];
            node.item_lost_by[i] = node.fault(kind);
            node.block_lost_by[i] = node.item_lost_by[i];
        }
        for x in missed {
            self.nodes[writer].count_missed(x);
        }
        let gives_up = now + self.rpc_timeout;
        self.nodes[writer].unanswered.extend(unanswered.into_iter().map(|x| (gives_up, i, x)));
        let storage = self.nodes.iter().filter(|n| n.storage).count();
        self.written += 1;
        if copies >= 2.min(storage) {
            self.acknowledged |= bit(i);
        }
    }

    /// Clients write so much for a moment that the Merkle trees lag behind by this many seconds.
    pub(crate) fn burst(&mut self, lag: i64) {
        let before: Vec<Set> = self.nodes.iter().map(|n| n.items).collect();
        for _ in 0..2 {
            self.write();
        }
        for (node, before) in self.nodes.iter_mut().zip(before) {
            let new = node.items & !before;
            if new != 0 {
                node.unhashed |= new;
                let since = if node.hashed_at == NEVER { self.now } else { node.hashed_at.max(self.now) };
                node.hashed_at = since.max(self.now + lag);
            }
        }
    }

    /// The process dies.
    pub fn kill(&mut self, x: usize) {
        if self.nodes[x].alive == Alive::Down {
            return;
        }
        let node = &mut self.nodes[x];
        if node.alive == Alive::Frozen {
            node.close_fault(FaultKind::Frozen);
        }
        node.alive = Alive::Down;
        node.alone_since = None;
        node.open_fault(FaultKind::Down);
        node.repairs.clear();
        node.late.clear();
        node.unanswered.clear();
        node.deferred = None;
        node.sync_ends = NEVER;
        node.sync_waiting = 0;
        node.sync_throttled = false;
        node.start_sync_at = NEVER;
        node.undelivered = 0;
        self.notice((0, 10));
    }

    /// It starts again: the same container restarted, or in a new Pod. IDs and counters begin again.
    pub fn start(&mut self, x: usize, new_pod: bool) {
        if self.nodes[x].alive != Alive::Down {
            return;
        }
        let now = self.now;
        let node = &mut self.nodes[x];
        node.alive = Alive::Up;
        node.started_at = now;
        node.next_worker = FIRST_REPAIR;
        node.sync_errors = 0;
        node.sync_rpc_errors = 0;
        node.missed_writes.clear();
        node.persistent_shown = 0;
        node.start_sync_at = now + 20;
        // What was to be hashed is on disk.
        if node.unhashed != 0 {
            node.hashed_at = node.hashed_at.max(now + 5);
        }
        node.close_fault(FaultKind::Down);
        // A restart always shows: another Pod, or one more restart of the container.
        for f in node.faults.iter_mut().filter(|f| f.kind == FaultKind::Down) {
            f.observed = true;
        }
        if new_pod {
            node.pod += 1;
            node.restarts = 0;
        } else {
            node.restarts += 1;
        }
        for i in 0..ITEMS {
            if node.errored & bit(i) != 0 {
                node.queue[i] = now;
            }
        }
        self.notice((0, 10));
    }

    /// Every storage node restarts with an empty database, of another engine or of the same. Identities and blocks stay.
    pub(crate) fn empty_databases(&mut self, other_engine: bool) {
        let storage: Vec<usize> = (0..self.nodes.len()).filter(|x| self.nodes[*x].storage).collect();
        for x in storage {
            self.kill(x);
            let node = &mut self.nodes[x];
            node.old_database.get_or_insert((node.engine, node.items));
            if other_engine {
                node.engine = "sqlite";
            }
            (node.items, node.unhashed, node.errored, node.queue) = (0, 0, 0, [NEVER; ITEMS]);
            self.start(x, true);
        }
    }

    /// Every node restarts with the database that it had before. What was written meanwhile is given up.
    pub(crate) fn restore_databases(&mut self) {
        for x in 0..self.nodes.len() {
            let Some((engine, items)) = self.nodes[x].old_database.take() else { continue };
            self.kill(x);
            let node = &mut self.nodes[x];
            (node.engine, node.items) = (engine, items);
            self.start(x, true);
        }
    }

    /// SIGSTOP.
    pub fn freeze(&mut self, x: usize) {
        if self.nodes[x].alive == Alive::Up {
            self.nodes[x].alive = Alive::Frozen;
            self.nodes[x].frozen_at = self.now;
            self.nodes[x].open_fault(FaultKind::Frozen);
            self.notice((56, 80));
        }
    }

    /// SIGCONT: what was in flight arrives, launches included.
    pub fn thaw(&mut self, x: usize) {
        if self.nodes[x].alive != Alive::Frozen {
            return;
        }
        let due = self.now + 2 * self.rpc_timeout;
        let now = self.now;
        let node = &mut self.nodes[x];
        node.alive = Alive::Up;
        if now - node.frozen_at < 56 && !node.metadata_full {
            for i in 0..ITEMS {
                if node.undelivered & bit(i) != 0 {
                    node.items |= bit(i);
                    node.queue[i] = due;
                    if !node.data_full && !node.read_only {
                        node.blocks |= bit(i);
                    }
                }
            }
        }
        node.undelivered = 0;
        node.close_fault(FaultKind::Frozen);
        self.notice((0, 10));
    }

    /// Two nodes no longer reach each other.
    pub fn cut(&mut self, a: usize, b: usize) {
        let pair = (a.min(b), a.max(b));
        if a != b && !self.cuts.contains(&pair) {
            self.cuts.push(pair);
            self.nodes[a].open_fault(FaultKind::Cut(b));
            self.nodes[b].open_fault(FaultKind::Cut(a));
            for x in [a, b] {
                let peers = (0..self.nodes.len()).filter(|y| *y != x && self.nodes[*y].storage);
                let (there, away): (Vec<_>, Vec<_>) = peers.partition(|y| self.linked(x, *y));
                if away.len() > there.len() {
                    self.nodes[x].alone_since.get_or_insert(self.now);
                }
            }
            self.notice((70, 90));
        }
    }

    /// All links are whole again.
    pub fn heal(&mut self) {
        for (a, b) in std::mem::take(&mut self.cuts) {
            self.nodes[a].close_fault(FaultKind::Cut(b));
            self.nodes[b].close_fault(FaultKind::Cut(a));
        }
        // Buckets and keys are synced every 10 s. Without a quorum that fails when the first calls time out, which reveals
        // an unobserved partition. In a federation, the cause may be an outage of the other sites.
        let federated = self.nodes.iter().any(|n| n.remote);
        let since = self.now - self.rpc_timeout - 10;
        for node in &mut self.nodes {
            if node.alone_since.take().is_some_and(|t| t <= since) && node.alive == Alive::Up {
                node.sync_errors += 6;
                for f in node.faults.iter_mut().filter(|f| matches!(f.kind, FaultKind::Cut(_)) && !federated)
                {
                    f.observed = true;
                }
            }
        }
        self.notice((70, 90));
    }

    /// Fills a disk, or frees space on it.
    pub(crate) fn fill(&mut self, x: usize, data: bool, full: bool) {
        let node = &mut self.nodes[x];
        let kind = if data { FaultKind::DataFull } else { FaultKind::MetadataFull };
        if full {
            node.open_fault(kind);
        } else {
            node.close_fault(kind);
        }
        if data {
            node.data_full = full;
        } else {
            node.metadata_full = full;
        }
    }

    /// The data disk is read-only, or can be written again.
    pub(crate) fn read_only(&mut self, x: usize, on: bool) {
        let node = &mut self.nodes[x];
        if on {
            node.open_fault(FaultKind::ReadOnly);
        } else {
            node.close_fault(FaultKind::ReadOnly);
        }
        node.read_only = on;
    }

    /// The data disk goes from under the running process: what comes now lies beneath.
    pub(crate) fn unmount(&mut self, x: usize) {
        let node = &mut self.nodes[x];
        if node.unmounted.is_none() && node.alive == Alive::Up {
            node.open_fault(FaultKind::Unmounted);
            let fault = node.fault(FaultKind::Unmounted);
            for i in 0..ITEMS {
                if node.blocks & bit(i) != 0 {
                    node.block_lost_by[i] = fault;
                }
            }
            node.unmounted = Some(node.blocks);
            node.blocks = 0;
        }
    }

    /// Mounts the disk again. The blocks that were written meanwhile are silently missing.
    pub(crate) fn mount(&mut self, x: usize) {
        let node = &mut self.nodes[x];
        if let Some(hidden) = node.unmounted.take() {
            let fault = node.fault(FaultKind::Unmounted);
            for i in 0..ITEMS {
                if node.blocks & bit(i) != 0 && hidden & bit(i) == 0 {
                    node.block_lost_by[i] = fault;
                }
            }
            node.blocks = hidden;
            node.close_fault(FaultKind::Unmounted);
        }
    }

    /// Files vanish from a data disk.
    pub fn lose_blocks(&mut self, x: usize, which: Set) {
        let node = &mut self.nodes[x];
        node.open_fault(FaultKind::Silent);
        let fault = node.fault(FaultKind::Silent);
        for i in 0..ITEMS {
            if node.blocks & which & bit(i) != 0 {
                node.block_lost_by[i] = fault;
            }
        }
        node.blocks &= !which;
        node.close_fault(FaultKind::Silent);
    }

    /// An administrator retries all errors. In 2.5.0 the list empties immediately, and no worker is notified.
    pub(crate) fn retry_errors(&mut self, x: usize) {
        let wakes = if self.version == GarageVersion::V250 { self.now + 60 } else { self.now };
        let node = &mut self.nodes[x];
        if node.alive == Alive::Up {
            for i in 0..ITEMS {
                if node.errored & bit(i) != 0 {
                    node.queue[i] = wakes;
                    node.tries[i] = 0;
                }
            }
            node.errored = 0;
            node.wakes_at = wakes;
        }
    }

    /// A whole scrub: what lies there wrong is found and fetched again.
    pub(crate) fn scrub(&mut self, x: usize) {
        let now = self.now;
        let node = &mut self.nodes[x];
        if node.alive == Alive::Up {
            node.last_scrub = Some(now);
            for i in 0..ITEMS {
                if node.corrupt & bit(i) != 0 {
                    node.blocks &= !bit(i);
                    node.queue[i] = now;
                }
            }
            node.corrupt = 0;
        }
    }

    /// One more version with other tags or another capacity; it settles some seconds later.
    pub(crate) fn change_layout(&mut self, tags_only: bool) {
        self.layout.version += 1;
        if tags_only {
            self.layout.tag += 1;
        } else {
            self.layout.capacity += 1 << 30;
        }
        self.settle_later();
    }

    fn settle_later(&mut self) {
        self.layout.draining_until = Some(self.now + self.rng.between(2, 100));
        self.layout.staged = false;
        for x in 0..self.nodes.len() {
            if self.nodes[x].alive == Alive::Up && self.rng.one_in(2) {
                self.ask_sync(x);
            }
        }
    }

    /// One version takes a dead node's role for an empty new identity (the refill). Its metadata
    /// comes with the syncs, and a settled history does not say that it did.
    pub(crate) fn replace(&mut self, x: usize) {
        if self.nodes[x].alive != Alive::Down || !self.nodes[x].storage || self.nodes.len() > 6 {
            return;
        }
        let n = self.nodes.len();
        let mut new = Node::new(n, self.nodes[x].remote, true, self.now);
        new.started_at = self.now;
        self.nodes[x].storage = false;
        self.add(new);
        for o in 0..n {
            self.seen[n][o].0 = self.nodes[o].alive == Alive::Up;
        }
        self.layout.version += 1;
        self.settle_later();
    }
}
