//! What happens to the site. Unless a fault names a node, clients write through A, and C is the one that suffers.

use super::garage::{Kind, LONG_TIMEOUT, Node, REPAIRED, RPC_TIMEOUT, SKIPPED};
use super::world::{TICK, World};
use holdfast_crds::reports::catch_up::CatchUpRecord;

const A: usize = 0;
pub(super) const B: usize = 1;
pub(super) const C: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Fault {
    /// The node misses one write, and a client stores a block after its return if the write had one.
    Outage(usize, Kind),
    /// The same between two observations.
    QuickRestart,
    /// G35. The write waits on the old connection.
    VanishedPod(Kind),
    /// The storage nodes notice at once that the Pod has vanished, but an idle gateway does not.
    IdleGateway(Kind),
    /// A dies with the third copy of a write, which no counter shows.
    SenderDies,
    /// A write times out. The model lets no time pass for that, so it picks a node that has run since before such a write was sent.
    Timeout,
    ReturnsReadOnly,
    /// The process that received the references is not observed.
    ReturnsReadOnlyTwice,
    /// The sender of the refused write then restarts.
    TurnsReadOnly,
    /// A write with a single copy is acknowledged, and the mode is then changed back.
    DangerousMode,
    /// Two nodes lose the file that they had not flushed.
    PowerCut,
    EmptiedDuringHold,
    OtherFileSystem,
    OlderBackup,
    /// The data disk is emptied while no record is kept.
    EmptiedUnrecorded,
    FullDisk,
    /// With `true`, the sync that the new layout starts misses the new node.
    NewIdentity(bool),
    /// A block is on no node, and an administrator retries its error (G14).
    RetriedError,
    /// The node returns with Garage's own RPC timeout, as before a rollout has reached it.
    LongTimeout,
    /// The node restarts with a shorter timeout, while the check of a missing block is queued.
    ShorterTimeout,
    /// The node is the first to run an image that fails after some minutes.
    BadImage,
    CrashOnNewVersion,
    /// Outside of a rollout. With `true`, the first process of the Pod is not observed.
    CrashLoop(bool),
    SlowHashing,
    SlowSync,
    SlowDeferredWorker,
    /// The node has missed more blocks than it fetches in a few minutes.
    Backlog,
    FlakyLink,
    OperatorDies,
    PagesClosed,
    NoClients,
    /// Files vanish, and a proof is requested. With `true`, one of them still has its check queued.
    Proof(bool),
}

impl World {
    fn outage(&mut self, x: usize, meanwhile: impl FnOnce(&mut Self)) {
        self.garage.nodes[x].is_down = true;
        meanwhile(self);
        self.pass(TICK);
        self.garage.start(x);
    }

    fn write(&mut self, kind: Kind) {
        self.garage.write(kind, A, &[]);
    }

    /// An outage of C that leaves every queue empty, followed by another problem.
    fn after_outage(&mut self, problem: impl FnOnce(&mut Self, i64)) {
        self.outage(C, |it| it.write(Kind::Inline));
        problem(self, self.garage.now + 9 * TICK);
    }

    #[allow(clippy::too_many_lines)]
    pub(super) fn suffer(&mut self, fault: Fault) {
        let empty = |it: &mut Self| it.garage.nodes[C].files.clear();
        match fault {
            Fault::Outage(x, kind) => {
                self.outage(x, |it| it.write(kind));
                if kind == Kind::Block {
                    self.write(kind);
                }
            }
            Fault::QuickRestart => {
                self.garage.write(Kind::Inline, A, &[C]);
                self.garage.start(C);
            }
            Fault::VanishedPod(kind) => {
                self.garage.start(C);
                let (now, nodes) = (self.garage.now, &mut self.garage.nodes);
                nodes[C].unreachable_until = now + 75;
                (nodes[A].push_hangs_until, nodes[B].push_hangs_until) =
                    (now + LONG_TIMEOUT, now + LONG_TIMEOUT);
                self.write(kind);
            }
            Fault::IdleGateway(kind) => {
                self.garage.gateway_reconnects = Some(self.garage.now + 120);
                self.garage.start(C);
                self.write(kind);
            }
            Fault::SenderDies => {
                self.garage.write(Kind::Inline, A, &[C]);
                self.garage.start(A);
            }
            Fault::Timeout => {
                let to = (0..3).min_by_key(|x| self.garage.nodes[*x].started_at).unwrap();
                let from = (to + 1) % 3;
                self.garage.write(Kind::Inline, from, &[to]);
                self.garage.in_flight.push((self.garage.now, from, to));
                self.garage.advance(0);
            }
            Fault::ReturnsReadOnly => {
                self.pass_until_reachable();
                self.outage(C, |it| it.write(Kind::Block));
                self.garage.nodes[C].is_read_only = true;
            }
            Fault::ReturnsReadOnlyTwice => {
                self.suffer(Fault::ReturnsReadOnly);
                self.garage.sync(A, &REPAIRED, None);
                self.garage.start(C);
            }
            Fault::TurnsReadOnly => {
                self.pass_until_reachable();
                self.garage.nodes[C].is_read_only = true;
                self.write(Kind::Block);
                self.pass(TICK);
                self.garage.start(A);
            }
            Fault::DangerousMode => {
                self.garage.is_dangerous = true;
                self.garage.write(Kind::Block, A, &[B, C]);
                self.outage(A, |_| ());
                self.garage.is_dangerous = false;
                self.write(Kind::Block);
            }
            Fault::PowerCut => {
                let item = self.garage.write(Kind::Block, A, &[]);
                for x in [B, C] {
                    self.garage.nodes[x].files.remove(&item);
                    self.garage.start(x);
                }
            }
            Fault::EmptiedDuringHold => {
                self.is_held = true;
                self.outage(C, empty);
                self.is_held = false;
            }
            Fault::OtherFileSystem => {
                self.outage(C, empty);
                self.garage.nodes[C].disk += 1;
                self.pass(TICK);
            }
            Fault::OlderBackup => {
                self.suspects_metadata = true;
                self.outage(C, empty);
                self.suspects_metadata = false;
            }
            Fault::EmptiedUnrecorded => {
                self.edit(|status| status.evidence = CatchUpRecord::default());
                self.outage(C, empty);
            }
            Fault::FullDisk => {
                self.garage.nodes[C].is_full = true;
                self.outage(B, |it| it.write(Kind::Block));
                self.garage.nodes[C].is_full = false;
                self.write(Kind::Block);
            }
            Fault::NewIdentity(is_missed) => {
                self.outage(C, |it| {
                    let Node { identity, has_late_checks, .. } = it.garage.nodes[C];
                    it.garage.nodes[C] = Node { identity, has_late_checks, is_down: true, ..Node::default() };
                });
                self.garage.nodes[C].identity += 1;
                self.garage.layout += 1;
                for x in [A, B] {
                    self.garage.sync(x, &[REPAIRED, SKIPPED].concat(), is_missed.then_some(C));
                }
            }
            Fault::RetriedError => {
                self.outage(C, |_| ());
                let (item, now) = ((Kind::Block, 0), self.garage.now);
                self.garage.nodes.iter_mut().for_each(|node| node.files.retain(|it| *it != item));
                self.garage.nodes[A].queue.insert(item, now);
                self.pass(TICK);
                self.garage.nodes[A].errors.clear();
                self.garage.nodes[A].queue.insert(item, now + 2 * LONG_TIMEOUT);
            }
            Fault::LongTimeout => {
                self.outage(C, |it| it.write(Kind::Block));
                self.garage.nodes[C].has_long_timeout = true;
            }
            Fault::ShorterTimeout => {
                self.garage.nodes[C].has_long_timeout = true;
                self.reconcile();
                self.outage(C, |it| {
                    let item = it.garage.write(Kind::Block, A, &[C]);
                    let node = &mut it.garage.nodes[C];
                    node.rows.insert(item);
                    node.queue.insert(item, it.garage.now + 2 * LONG_TIMEOUT);
                });
                self.garage.nodes[C].has_long_timeout = false;
            }
            Fault::BadImage => {
                self.outage(C, |_| ());
                self.garage.nodes[C].image += 1;
                self.unstable_until = self.garage.now + 600;
            }
            Fault::Backlog => {
                self.outage(C, |it| it.write(Kind::Block));
                self.garage.nodes[C].resyncs_until = self.garage.now + 600;
            }
            Fault::CrashOnNewVersion => {
                self.is_rolling_out = true;
                self.garage.crash(C);
                self.unstable_until = self.garage.now + 600;
            }
            Fault::CrashLoop(is_quick) => {
                self.garage.start(C);
                (0..if is_quick { 0 } else { 8 }).for_each(|_| self.pass(TICK));
                self.garage.crash(C);
                self.unstable_until = self.garage.now + 600;
            }
            Fault::SlowHashing => self
                .after_outage(|it, end| it.garage.nodes.iter_mut().for_each(|node| node.hashes_until = end)),
            Fault::SlowSync => self.after_outage(|it, _| it.garage.sync_seconds = 6 * TICK),
            Fault::SlowDeferredWorker => {
                self.outage(C, |it| {
                    it.write(Kind::Block);
                    it.pass(2 * RPC_TIMEOUT);
                });
                self.garage.nodes[C].defers_until = self.garage.now + 9 * TICK;
            }
            Fault::FlakyLink => self.after_outage(|it, _| it.garage.flaky = Some(C)),
            Fault::OperatorDies => self.after_outage(|it, _| it.dies_before_launch = true),
            Fault::PagesClosed => {
                self.outage(C, |it| it.write(Kind::Block));
                self.pages_closed_until = self.garage.now + 9 * TICK;
            }
            Fault::NoClients => self.after_outage(|it, end| it.without_clients_until = end),
            Fault::Proof(is_young) => {
                if is_young {
                    // The check must outlast the repairs of the proof. A node that the write has missed has queued none.
                    let item = self.garage.write(Kind::Block, A, &[]);
                    let (due, node) = (self.garage.now + 2 * LONG_TIMEOUT, &mut self.garage.nodes[C]);
                    node.queue.extend(node.rows.contains(&item).then_some((item, due)));
                }
                let node = &mut self.garage.nodes[C];
                node.forgiven.append(&mut node.files);
                self.proofs += 1;
            }
        }
        self.reconcile();
    }

    /// A read-only disk shows only through a write that was meant for it, and a page that was read afterwards.
    fn pass_until_reachable(&mut self) {
        while self.garage.nodes[C].unreachable_until.max(self.pages_closed_until) > self.garage.now {
            self.pass(TICK);
        }
    }
}
