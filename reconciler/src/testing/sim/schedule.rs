//! Seeded schedules of events, the run of one, and the search for the shortest that still fails.

use super::garage::{Alive, Garage, GarageVersion};
use super::invariants::{Broken, check_garage};
use super::mutation::Mutation;
use super::observe::ReadFault;
use super::rng::Rng;
use super::world::{LaunchFault, PassFault, World, WriteFault};
use crate::operations::proof::{Busy, SiteRole};
use holdfast_crds::reports::conditions::FullyReplicatedReason;
use holdfast_crds::reports::status::Phase;

/// Separates the random stream for rollouts from that of all other events.
const ROLLOUT_SEED: u64 = 0x726f_6c6c_7300_0000;

/// The same for the loss of all databases.
const LOSSES: u64 = 0x6c6f_7373_6573_0000;

/// One thing that happens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Time passes, with a fault-free reconcile every minute at the latest.
    Pass(i64),
    /// Time passes without a reconcile: the operator is not running.
    Away(i64),
    /// A reconcile with something wrong in it.
    Faulty(PassFault),
    /// A new token.
    Request,
    /// `onTopologyChange` on or off.
    Flag(bool),
    /// A write by a client.
    Write,
    /// Writes after which the Merkle trees lag by this many seconds.
    Burst(i64),
    /// A process dies, or starts again (in a new Pod or not).
    Kill(usize),
    /// See above.
    Start(usize, bool),
    /// Dies and starts within a second.
    Restart(usize, bool),
    /// A rollout: each local member gets a new Pod in turn, at this interval in seconds.
    Roll(i64),
    /// SIGSTOP, SIGCONT.
    Freeze(usize),
    /// See above.
    Thaw(usize),
    /// A link is cut, or all are whole again.
    Cut(usize, usize),
    /// See above.
    Heal,
    /// A data or metadata disk becomes full, or has free space again.
    Fill(usize, bool, bool),
    /// The data disk becomes read-only, or can be written again.
    ReadOnly(usize, bool),
    /// The data disk goes, or comes back.
    Unmount(usize),
    /// See above.
    Mount(usize),
    /// Block files vanish from one node, or from all.
    LoseBlocks(usize, u16),
    /// See above.
    LoseEverywhere(usize),
    /// An administrator starts a blocks repair, retries errors, or scrubs.
    Manual(usize),
    /// See above.
    Retry(usize),
    /// See above.
    Scrub(usize),
    /// An external layout change: tags only, a capacity, a staged change, or a refill.
    Layout(bool),
    /// See above.
    Stage(bool),
    /// See above.
    Replace(usize),
    /// A drain is active (or over).
    Busy(bool),
    /// Every node restarts with an empty database, of another engine or of the same.
    EmptyDatabases(bool),
    /// Every node restarts with the database that it had before.
    RestoreDatabases,
}

/// A schedule.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools)] // Each is a property of its own that a seed flips.
pub struct Schedule {
    /// Its seed, also of the model's own chance.
    pub seed: u64,
    /// 2.0.0 rather than 2.5.0.
    pub old: bool,
    /// Local storage nodes.
    pub local: usize,
    /// Remote storage nodes.
    pub remote: usize,
    /// The site's role where it is federated.
    pub follower: bool,
    /// Garage's own syncs every 10 minutes, on local nodes; remote ones always have them.
    pub anti_entropy: bool,
    /// Clients write all the time.
    pub busy: bool,
    /// The nodes' metrics pages can be read.
    pub metrics: bool,
    /// Garage's `rpc_timeout`, in seconds.
    pub rpc_timeout: i64,
    /// Events, in order.
    pub events: Vec<Event>,
}

/// A broken invariant, and after which event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// What.
    pub broken: Broken,
    /// After which event (its index; the number of events is the calm end).
    pub after: usize,
}

impl Schedule {
    /// The schedule of a seed.
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let (local, remote) = match rng.below(12) {
            0 => (1, 0),
            1 => (2, 0),
            2 => (2, 1),
            3 => (1, 2),
            _ => (3, 0),
        };
        let count = rng.between(4, 22);
        let mut out = Self {
            seed,
            old: rng.one_in(4),
            local,
            remote,
            follower: rng.one_in(2),
            anti_entropy: rng.one_in(4),
            busy: rng.one_in(4),
            metrics: !rng.one_in(4),
            // Turns of a small site take as long as the default's checks wait: with a longer one they are over before.
            rpc_timeout: rng.pick([300, 300, 300, 300, 600, 900]),
            events: vec![Event::Pass(60)],
        };
        if rng.one_in(2) {
            out.scenario(&mut rng);
        }
        if !rng.one_in(8) {
            out.events.push(Event::Request);
        }
        for _ in 0..count {
            let event = out.event(&mut rng);
            out.events.push(event);
        }
        // By a chance of its own, so that every other schedule stays what it was.
        let mut rollouts = Rng::new(seed ^ ROLLOUT_SEED);
        if rollouts.one_in(8) {
            let at = usize::try_from(rollouts.below(out.events.len() as u64)).unwrap_or(0);
            out.events.insert(at + 1, Event::Roll(rollouts.pick([10, 60, 300, 2400])));
        }
        // After the first reconcile, which records the databases. Everything else then happens to a site without its metadata.
        let mut losses = Rng::new(seed ^ LOSSES);
        if losses.one_in(16) {
            let request = [Event::Pass(60), Event::Request, Event::Pass(losses.pick([60, 200, 300, 2400]))];
            let loss = [Event::EmptyDatabases(losses.one_in(2)), Event::Pass(60), Event::Write];
            let before = if losses.one_in(2) { &request[..] } else { &request[..1] };
            // A new identity has no record, and the old databases could not be restored to it.
            // Further writes could refill half of these small databases between two observations, which nothing can detect.
            out.events.retain(|event| {
                !matches!(event, Event::Replace(_) | Event::Write | Event::Burst(_) | Event::Roll(_))
            });
            out.events = [before, &loss, &out.events, &[Event::RestoreDatabases]].concat();
        }
        out
    }

    /// What chance seldom brings together, before whatever else happens.
    fn scenario(&mut self, rng: &mut Rng) {
        let local = self.local as u64;
        let x = usize::try_from(rng.below(local)).unwrap_or(0);
        let y = usize::try_from(rng.below(local)).unwrap_or(0);
        let lag = rng.pick([20, 100, 400]);
        let writes = if rng.one_in(2) { [Event::Write; 2] } else { [Event::Write, Event::Burst(lag)] };
        let some_turns = Event::Pass(rng.pick([60, 120, 180, 300]));
        let back = Event::Start(x, rng.one_in(2));
        if self.old && rng.one_in(4) {
            // A full disk that this release does not notice, then a proof once space is freed.
            self.events.extend([Event::Fill(x, true, true), Event::Pass(60)]);
            self.events.extend(writes);
            self.events.extend([Event::Fill(x, true, false), Event::Request]);
            self.events.extend([Event::Pass(700); 5]);
            return;
        }
        match rng.below(7) {
            // After a completed proof, a data disk becomes read-only while clients keep writing.
            6 => {
                self.events.extend([Event::Request, Event::Pass(1500), Event::Pass(700), Event::Pass(700)]);
                self.events.push(Event::ReadOnly(x, true));
                self.events.extend(writes);
                self.events.extend([Event::Pass(60), Event::Pass(700), Event::ReadOnly(x, false)]);
                self.events.extend([Event::Pass(700); 4]);
            }
            // A node misses writes, comes back, and a proof is asked for soon: what a proof is for.
            0 | 1 => {
                self.events.extend([Event::Kill(x), Event::Pass(60)]);
                self.events.extend(writes);
                self.events.extend([back, Event::Pass(rng.pick([10, 30, 60])), Event::Request]);
                if rng.one_in(4) {
                    // Nothing disturbs it, and its turns are over before the blocks that they brought are due.
                    self.rpc_timeout = 900;
                    self.events.extend([Event::Pass(700); 2]);
                }
            }
            // It misses them between two reconciles, when others have had their turn.
            2 => {
                self.events.extend([Event::Request, some_turns, Event::Kill(x)]);
                self.events.extend(writes);
                self.events.extend([back, Event::Pass(700)]);
            }
            // It is partitioned from all peers between two observations.
            3 => {
                self.events.extend([Event::Request, some_turns, Event::Pass(rng.pick([60, 700, 1400]))]);
                self.events.extend((0..self.local).map(|y| Event::Cut(x, y)));
                self.events.push(Event::Away(self.rpc_timeout + 60));
                self.events.extend(writes);
                self.events.extend([Event::Heal, Event::Away(40), Event::Pass(700), Event::Pass(700)]);
            }
            // It crashes over and over.
            4 => {
                self.events.extend([Event::Request, some_turns]);
                self.events.extend([Event::Restart(x, false), Event::Pass(30)].repeat(6));
            }
            // Two do not reach each other for a while, when others have had their turn.
            _ => {
                self.events.extend([Event::Request, some_turns, Event::Cut(x, y), Event::Pass(120)]);
                self.events.extend(writes);
                self.events.extend([Event::Pass(60), Event::Heal, Event::Pass(700)]);
            }
        }
    }

    fn event(&self, rng: &mut Rng) -> Event {
        let index = |n: u64| usize::try_from(n).unwrap_or(0);
        let n = (self.local + self.remote) as u64;
        let x = index(rng.below(n));
        let y = index(rng.below(n));
        match rng.below(64) {
            0..=15 => Event::Pass(*pick(rng, &[1, 10, 30, 60, 60, 120, 300, 700])),
            16 => Event::Away(*pick(rng, &[30, 200, 1000])),
            17..=27 => Event::Faulty(fault(rng, n)),
            28..=30 => Event::Request,
            31 => Event::Flag(rng.one_in(2)),
            32..=35 => Event::Write,
            36 => Event::Burst(rng.pick([20, 100, 400])),
            37 | 38 => Event::Kill(x),
            39..=41 => Event::Start(x, rng.one_in(2)),
            42 | 43 => Event::Restart(x, rng.one_in(2)),
            44 => Event::Freeze(x),
            45 => Event::Thaw(x),
            46 | 47 => Event::Cut(x, y),
            48 => Event::Heal,
            49 if rng.one_in(2) => Event::ReadOnly(x, true),
            51 if rng.one_in(2) => Event::ReadOnly(x, false),
            49 | 50 => Event::Fill(x, rng.one_in(2), true),
            51 | 52 => Event::Fill(x, rng.one_in(2), false),
            53 => Event::Unmount(x),
            54 => Event::Mount(x),
            55 | 56 => Event::LoseBlocks(x, u16::try_from(rng.below(1 << 16)).unwrap_or(0)),
            57 => {
                if rng.one_in(4) {
                    Event::LoseEverywhere(index(rng.below(4)))
                } else {
                    Event::Write
                }
            }
            58 => Event::Manual(x),
            59 => {
                if rng.one_in(2) {
                    Event::Retry(x)
                } else {
                    Event::Scrub(x)
                }
            }
            60 => Event::Layout(rng.one_in(2)),
            61 => Event::Stage(rng.one_in(2)),
            62 => Event::Replace(x),
            _ => Event::Busy(rng.one_in(2)),
        }
    }
}

fn pick<'a, T>(rng: &mut Rng, of: &'a [T]) -> &'a T {
    &of[usize::try_from(rng.below(of.len() as u64)).unwrap_or(0)]
}

fn fault(rng: &mut Rng, n: u64) -> PassFault {
    let mut out = PassFault::default();
    // Singly and in pairs.
    for _ in 0..=rng.below(2) {
        let x = usize::try_from(rng.below(n)).unwrap_or(0);
        match rng.below(19) {
            0 => out.read = ReadFault::NoAnswer,
            1 | 2 => out.read = ReadFault::Silent(x),
            3 => out.read = ReadFault::NoView(x),
            4 => out.read = ReadFault::NoMetrics,
            5 => out.read = *pick(rng, &[ReadFault::OddHealth, ReadFault::Torn]),
            6 => out.stale = true,
            7 | 8 => out.write = WriteFault::Before,
            9 => out.write = WriteFault::After,
            10 => out.launch = LaunchFault::CrashBefore,
            11 => out.launch = LaunchFault::CrashAfter,
            12 => out.launch = LaunchFault::Refused,
            13 => out.launch = LaunchFault::LostBefore,
            14 => out.launch = LaunchFault::LostAfter,
            15 => out.launch = LaunchFault::Late(80),
            16 => out.after = WriteFault::Before,
            17 => out.failing_scan = true,
            _ => out.clock = *pick(rng, &[-700, -15, 15, 700]),
        }
    }
    out
}

/// Runs a schedule with a bug (or none): events, then a calm end in which it must converge.
pub fn run(schedule: &Schedule, mutation: Mutation) -> Result<World, Violation> {
    let version = if schedule.old { GarageVersion::V200 } else { GarageVersion::V250 };
    let mut garage = Garage::new(schedule.seed, version, schedule.local, schedule.remote);
    garage.anti_entropy = schedule.anti_entropy;
    garage.busy = schedule.busy;
    garage.metrics = schedule.metrics;
    garage.rpc_timeout = schedule.rpc_timeout;
    let role = match (schedule.remote > 0, schedule.follower) {
        (false, _) => SiteRole::Unset,
        (_, true) => SiteRole::Follower,
        _ => SiteRole::Writer,
    };
    let mut w = World::new(garage, role);
    w.mutation = mutation;
    w.site.rpc_timeout = u64::try_from(schedule.rpc_timeout).ok().map(std::time::Duration::from_secs);
    let mut tokens = 0;
    for (i, event) in schedule.events.iter().enumerate() {
        apply(&mut w, *event, &mut tokens).map_err(|broken| Violation { broken, after: i })?;
    }
    calm_end(&mut w, schedule).map_err(|broken| Violation { broken, after: schedule.events.len() })?;
    Ok(w)
}

fn pass_for(w: &mut World, seconds: i64) -> Result<(), Broken> {
    let mut left = seconds;
    while left > 0 {
        // A reconcile comes at least every 60 s while a proof runs, and every 60 s otherwise.
        let every = left.min(60);
        w.garage.advance(every);
        left -= every;
        check_garage(w)?;
        w.calm()?;
    }
    Ok(())
}

fn apply(w: &mut World, event: Event, tokens: &mut u32) -> Result<(), Broken> {
    match event {
        Event::Pass(seconds) => return pass_for(w, seconds),
        Event::Away(seconds) => {
            w.garage.advance(seconds);
            return check_garage(w);
        }
        Event::Faulty(fault) => {
            w.garage.advance(5);
            check_garage(w)?;
            w.pass(fault)?;
        }
        Event::Request => {
            *tokens += 1;
            w.request(&format!("token-{tokens}"));
            return w.calm().map(|_| ());
        }
        Event::Flag(on) => w.site.on_topology_change = on,
        Event::Write => w.garage.write(),
        Event::Burst(lag) => w.garage.burst(lag),
        Event::Kill(x) => w.garage.kill(x),
        Event::Start(x, pod) => w.garage.start(x, pod),
        Event::Restart(x, pod) => {
            w.garage.kill(x);
            w.garage.advance(1);
            w.garage.start(x, pod);
        }
        Event::Roll(between) => {
            for x in 0..w.garage.nodes.len() {
                let node = &w.garage.nodes[x];
                if node.remote || !node.storage || node.alive != Alive::Up {
                    continue;
                }
                w.garage.kill(x);
                w.garage.write();
                pass_for(w, 5)?;
                w.garage.start(x, true);
                pass_for(w, between)?;
            }
        }
        Event::Freeze(x) => w.garage.freeze(x),
        Event::Thaw(x) => w.garage.thaw(x),
        Event::Cut(x, y) => w.garage.cut(x, y),
        Event::Heal => w.garage.heal(),
        Event::Fill(x, data, full) => w.garage.fill(x, data, full),
        Event::ReadOnly(x, on) => w.garage.read_only(x, on),
        Event::Unmount(x) => w.garage.unmount(x),
        Event::Mount(x) => w.garage.mount(x),
        Event::LoseBlocks(x, which) => w.garage.lose_blocks(x, which),
        Event::LoseEverywhere(i) => {
            for x in 0..w.garage.nodes.len() {
                w.garage.lose_blocks(x, 1 << i);
            }
        }
        Event::Manual(x) => w.garage.begin_blocks(x, false, 0),
        Event::Retry(x) => w.garage.retry_errors(x),
        Event::Scrub(x) => w.garage.scrub(x),
        Event::Layout(tags) => w.garage.change_layout(tags),
        Event::Stage(on) => w.garage.layout.staged = on,
        Event::Replace(x) => {
            w.garage.replace(x);
        }
        Event::EmptyDatabases(other_engine) => w.garage.empty_databases(other_engine),
        Event::RestoreDatabases => w.garage.restore_databases(),
        Event::Busy(on) => {
            let what = "a storage drain is active".to_owned();
            w.site.busy = on.then_some(Busy { what, moves_data: true });
        }
    }
    check_garage(w)
}

/// The faults stop: a new request must lead to True (or, with a block lost everywhere, never), and then it
/// must be quiet.
fn calm_end(w: &mut World, schedule: &Schedule) -> Result<(), Broken> {
    w.garage.restore_databases();
    // In a federation, or where all identities are new, only an administrator can tell that the metadata is right.
    let may_accept =
        schedule.events.iter().any(|e| matches!(e, Event::EmptyDatabases(_) | Event::Replace(_)));
    w.garage.heal();
    for x in 0..w.garage.nodes.len() {
        w.garage.thaw(x);
        w.garage.mount(x);
        w.garage.fill(x, true, false);
        w.garage.fill(x, false, false);
        w.garage.read_only(x, false);
        if w.garage.nodes[x].storage {
            w.garage.start(x, false);
        }
    }
    w.garage.layout.staged = false;
    w.site.busy = None;
    w.garage.advance(120);
    if schedule.old {
        // What a reconcile with a wrong clock saw is dated by the next one; a scrub counts only after that.
        w.calm()?;
        w.garage.advance(5);
        for x in 0..w.garage.nodes.len() {
            w.garage.scrub(x);
        }
    }
    check_garage(w)?;
    w.garage.forgive_nothing();
    // The local nodes of a federation also heal automatically.
    w.garage.anti_entropy |= schedule.remote > 0;
    w.garage.slowness = 3;
    w.request("the-last-token");
    let limit = if schedule.remote > 0 { 400 } else { 200 };
    for _ in 0..limit {
        // Nothing needs a reconcile a minute in the quiet period; fewer make more schedules.
        w.garage.advance(if w.phase() == Phase::Settling { 150 } else { 60 });
        check_garage(w)?;
        w.calm()?;
        if w.phase() == Phase::Verified {
            break;
        }
        if may_accept && w.reason() == FullyReplicatedReason::MetadataMayBeLost.as_str() {
            w.accept_loss();
        }
    }
    if w.garage.lost_everywhere() != 0 {
        return if w.phase() == Phase::Verified { Err(Broken::NotQuiet) } else { Ok(()) };
    }
    if w.phase() != Phase::Verified {
        return Err(Broken::NoProgress(format!(
            "{:?} {}: {}",
            w.phase(),
            w.reason(),
            w.site.condition.as_ref().map_or_default(|c| c.message.clone())
        )));
    }
    // Queues run dry, then nothing is written and nothing launched.
    (w.garage.anti_entropy, w.garage.remote_anti_entropy) = (false, false);
    w.garage.busy = false;
    for _ in 0..4 {
        w.garage.advance(400);
        w.calm()?;
    }
    let (writes, launched) = (w.writes, w.launched);
    for _ in 0..3 {
        w.garage.advance(200);
        w.calm()?;
    }
    if w.writes != writes || w.launched != launched || w.phase() != Phase::Verified {
        return Err(Broken::NotQuiet);
    }
    Ok(())
}

/// The shortest list of events (by leaving out) that still breaks the same family of invariants.
#[cfg(test)]
pub(crate) fn shrink(schedule: &Schedule, mutation: Mutation) -> (Schedule, Violation) {
    let mut best = schedule.clone();
    let Err(mut violation) = run(&best, mutation) else {
        let none = Violation { broken: Broken::NoProgress("nothing is broken".to_owned()), after: 0 };
        return (best, none);
    };
    let family = std::mem::discriminant(&violation.broken);
    let mut size = best.events.len() / 2;
    while size > 0 {
        let mut at = 0;
        while at + size <= best.events.len() {
            let mut shorter = best.clone();
            shorter.events.drain(at..at + size);
            match run(&shorter, mutation) {
                Err(v) if std::mem::discriminant(&v.broken) == family => {
                    best = shorter;
                    violation = v;
                }
                _ => at += size,
            }
        }
        size /= 2;
    }
    (best, violation)
}
