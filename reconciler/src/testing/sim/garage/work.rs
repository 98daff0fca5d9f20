//! The model's background work: syncs, repairs and resyncs.

use super::{Alive, FaultKind, Garage, GarageVersion, ITEMS, NEVER, RepairRun, bit};

impl Garage {
    /// Starts a tables repair on a node, which is one more full sync.
    pub fn ask_sync(&mut self, x: usize) {
        if self.nodes[x].alive == Alive::Down {
            return;
        }
        let node = &mut self.nodes[x];
        if node.sync_ends == NEVER {
            let ends = self.now + self.sync_duration(x);
            self.nodes[x].sync_ends = ends;
            self.nodes[x].sync_began = self.now;
            self.nodes[x].sync_skips = self.nodes[x].unhashed;
        } else if node.sync_waiting < 3 {
            node.sync_waiting += 1;
        }
    }

    fn sync_duration(&mut self, x: usize) -> i64 {
        // A peer that is gone but still counts as up stalls the sync for the RPC timeout.
        let stalled = (0..self.nodes.len()).any(|y| {
            y != x
                && self.nodes[y].storage
                && !self.reaches(x, y)
                && self.sees_up(x, y)
                && self.nodes[y].alive != Alive::Down
        });
        let own = 1 + self.rng.between(0, self.slowness / 2);
        if stalled { own + self.rpc_timeout } else { own }
    }

    /// A blocks repair begins on a node.
    pub fn begin_blocks(&mut self, x: usize, ours: bool, errors: u64) {
        let ends_at = self.now + 1 + self.rng.between(0, self.slowness);
        if self.nodes[x].alive == Alive::Down {
            return;
        }
        let lacked = self.missing(x) & !self.nodes[x].items;
        let node = &mut self.nodes[x];
        let id = node.next_worker;
        node.next_worker += 1;
        node.repairs.push(RepairRun { id, ends_at, done: false, percent: 0, errors, ours, lacked });
    }

    /// A launch that is executed only later.
    pub(crate) fn begin_later(&mut self, x: usize, blocks: bool, after: i64) {
        let at = self.now + after;
        let lacked = self.missing(x) & !self.nodes[x].items;
        self.nodes[x].late.push((at, blocks, lacked));
    }

    /// Lets time pass, everything in its order.
    pub fn advance(&mut self, seconds: i64) {
        let end = self.now + seconds.max(0);
        loop {
            let next = self.next_event();
            if next > end {
                break;
            }
            self.now = self.now.max(next);
            self.happen();
        }
        self.now = end;
    }

    fn next_event(&self) -> i64 {
        let mut next = self.layout.draining_until.unwrap_or(NEVER);
        for row in &self.seen {
            for (_, at, _) in row {
                next = next.min(*at);
            }
        }
        for node in self.nodes.iter().filter(|n| n.alive == Alive::Up) {
            next = next.min(node.sync_ends).min(node.start_sync_at).min(node.wakes_at).min(node.hashed_at);
            if self.anti_entropy || node.remote && self.remote_anti_entropy {
                next = next.min(node.anti_entropy_at);
            }
            next = next.min(node.deferred.map_or(NEVER, |d| d.0));
            next = node.queue.iter().fold(next, |n, at| n.min(*at));
            next = node.repairs.iter().filter(|r| !r.done).fold(next, |n, r| n.min(r.ends_at));
            next = node.late.iter().fold(next, |n, l| n.min(l.0));
            next = node.unanswered.iter().fold(next, |n, call| n.min(call.0));
        }
        next
    }

    fn happen(&mut self) {
        let now = self.now;
        if self.layout.draining_until.is_some_and(|t| t <= now) {
            self.layout.draining_until = None;
        }
        for row in &mut self.seen {
            for cell in row.iter_mut().filter(|c| c.1 <= now) {
                *cell = (cell.2, NEVER, cell.2);
            }
        }
        for x in 0..self.nodes.len() {
            if self.nodes[x].alive != Alive::Up {
                continue;
            }
            if self.nodes[x].start_sync_at <= now {
                self.nodes[x].start_sync_at = NEVER;
                self.ask_sync(x);
            }
            if self.nodes[x].anti_entropy_at <= now {
                self.nodes[x].anti_entropy_at = now + self.rng.between(593, 611);
                if self.anti_entropy || self.nodes[x].remote && self.remote_anti_entropy {
                    self.ask_sync(x);
                }
            }
            if self.nodes[x].wakes_at <= now {
                self.nodes[x].wakes_at = NEVER;
            }
            if self.nodes[x].hashed_at <= now {
                self.nodes[x].hashed_at = NEVER;
                self.nodes[x].unhashed = 0;
            }
            let due: Vec<_> = {
                let late = &mut self.nodes[x].late;
                let due = late.iter().copied().filter(|l| l.0 <= now).collect();
                late.retain(|l| l.0 > now);
                due
            };
            for (_, blocks, lacked) in due {
                if blocks {
                    self.begin_blocks(x, true, 0);
                    // The call cannot be cancelled if the node loses data before it runs.
                    if let Some(run) = self.nodes[x].repairs.last_mut() {
                        run.lacked &= lacked;
                    }
                } else {
                    self.ask_sync(x);
                }
            }
            self.give_up(x);
            if self.nodes[x].sync_ends <= now {
                self.end_sync(x);
            }
            self.end_repairs(x);
            if self.nodes[x].deferred.is_some_and(|d| d.0 <= now)
                && let Some((_, found)) = self.nodes[x].deferred.take()
            {
                // 2.5.0: one entry a block, the later time wins.
                for i in (0..ITEMS).filter(|i| found & bit(*i) != 0) {
                    if self.nodes[x].queue[i] == NEVER {
                        self.nodes[x].queue[i] = now;
                    }
                }
            }
            self.resync(x);
        }
    }

    /// Calls that nobody answered for the RPC timeout count as failed.
    fn give_up(&mut self, x: usize) {
        let now = self.now;
        let (due, rest) =
            std::mem::take(&mut self.nodes[x].unanswered).into_iter().partition(|call| call.0 <= now);
        self.nodes[x].unanswered = rest;
        let due: Vec<(i64, usize, usize)> = due;
        for (_, i, peer) in due {
            if self.nodes[peer].items & bit(i) == 0 {
                self.nodes[x].count_missed(peer);
            }
        }
    }

    /// A sync pushes the node's items to the reachable peers. It succeeds with a quorum.
    fn end_sync(&mut self, x: usize) {
        let now = self.now;
        let due = now + 2 * self.rpc_timeout;
        let mine = self.nodes[x].items & !self.nodes[x].unhashed & !self.nodes[x].sync_skips;
        let (mut peers, mut missed) = (0, 0);
        for y in 0..self.nodes.len() {
            if y == x || !self.nodes[y].storage {
                continue;
            }
            peers += 1;
            let dead_connection = now - self.nodes[y].started_at < 8 && self.rng.one_in(2);
            if !self.reaches(x, y) || self.nodes[y].metadata_full || dead_connection {
                missed += 1;
                continue;
            }
            let node = &mut self.nodes[y];
            for i in (0..ITEMS).filter(|i| mine & !node.items & bit(*i) != 0) {
                node.queue[i] = due;
            }
            node.items |= mine;
        }
        let node = &mut self.nodes[x];
        node.sync_rpc_errors += missed;
        if peers > 0 && missed > peers / 2 {
            node.sync_errors += 1;
            node.sync_throttled = true;
            node.sync_ends = now + 45;
            node.sync_skips = node.unhashed;
            return;
        }
        node.sync_throttled = false;
        node.sync_ends = NEVER;
        if node.sync_waiting > 0 {
            node.sync_waiting -= 1;
            self.ask_sync(x);
        }
    }

    fn end_repairs(&mut self, x: usize) {
        let now = self.now;
        let mut ended = None;
        for r in self.nodes[x].repairs.iter_mut().filter(|r| !r.done && r.ends_at <= now) {
            r.done = true;
            ended = Some(ended.unwrap_or(0) | if r.ours { r.lacked } else { 0 });
        }
        let Some(lacked) = ended else { return };
        // Blocks without a reference go at once.
        let unreferenced = self.nodes[x].blocks & !self.nodes[x].items;
        let ours = unreferenced & lacked;
        self.deleted_by_us.extend((0..ITEMS).filter(|i| ours & bit(*i) != 0).map(|i| (x, i)));
        let node = &mut self.nodes[x];
        node.blocks &= !unreferenced;
        let found = node.items & !node.blocks;
        match self.version {
            GarageVersion::V250 => {
                let before = node.deferred.map_or(0, |d| d.1);
                node.deferred = Some((now + 2, before | found)).filter(|d| d.1 != 0);
            }
            GarageVersion::V200 => {
                for i in (0..ITEMS).filter(|i| found & bit(*i) != 0) {
                    node.queue[i] = now;
                }
            }
        }
    }

    fn resync(&mut self, x: usize) {
        let now = self.now;
        let mut stepped = false;
        for i in 0..ITEMS {
            if self.nodes[x].queue[i] > now {
                continue;
            }
            stepped = true;
            self.nodes[x].queue[i] = NEVER;
            let wanted = self.nodes[x].items & bit(i) != 0 && self.nodes[x].blocks & bit(i) == 0;
            let source = (0..self.nodes.len()).any(|y| {
                y != x && self.reaches(x, y) && self.nodes[y].blocks & !self.nodes[y].corrupt & bit(i) != 0
            });
            let silent_loss = self.version == GarageVersion::V200 && self.nodes[x].data_full;
            let node = &mut self.nodes[x];
            let writes = !node.data_full && !node.read_only;
            if !wanted {
                node.errored &= !bit(i);
            } else if source && silent_loss && !node.read_only {
                node.blocks |= bit(i);
                node.corrupt |= bit(i);
                node.errored &= !bit(i);
                node.block_lost_by[i] = node.fault(FaultKind::DataFull);
            } else if source && writes {
                node.blocks |= bit(i);
                node.errored &= !bit(i);
                node.tries[i] = 0;
            } else {
                node.errored |= bit(i);
                node.queue[i] = now + (60i64 << node.tries[i].min(6));
                node.tries[i] += 1;
            }
        }
        if stepped {
            self.nodes[x].persistent_shown = self.nodes[x].errored.count_ones();
        }
    }
}
