//! Turn-taking between the sites of one layout (`proof/federation.rs`, F1 to F5): a Writer and Followers. Each has its
//! own reconciler and status, and sees the others only through Garage. Proofs are requested at any time, scans vary in
//! length, reconciliations and launches come in any order, and a Garage restarts.
//!
//! A tick is five minutes, and the waiting times are the real ones in ticks. A site's reconciliations within a tick are
//! one step, up to a launch. The launch is another step, so two sites can both decide before either sees the other's
//! launch.
//!
//! Assumption: no restart hides a scan before the other sites next reconcile. They detect a scan by a running worker or
//! by its ID, and a restarted Garage forgets the worker and reuses the ID.

use std::sync::LazyLock;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::FullyReplicatedReason as Reason;
use holdfast_crds::reports::status::{Phase, Redundancy, Time};
use stateright::{Model, Property};

use super::turns::Status;
use super::{Bounds, catches, check};
use crate::act::{Action as Launch, RepairKind};
use crate::operations::proof::{self, LaunchOutcome, Member, PodFacts, Settings, SiteRole, Timings};
use crate::testing::sim::GarageVersion;
use crate::testing::sim::garage::{FIRST_REPAIR, Garage, RepairRun};
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::world::time;

/// The Writer is the first site.
const WRITER: usize = 0;
/// Ticks that a scan takes at most.
const LONGEST: i64 = 2;
/// Ticks after which it makes no difference how long something is ago.
const AGES: i64 = 7;
/// Ticks after the last request in which every proof must have ended.
const ENOUGH: i64 = 40;

const ONE: &str = "a Follower has one turn at most beside a Writer's scans";
const YIELDS: &str = "no turn begins before the others were quiet for the hold-down";
const WAITS: &str = "a site waits for nothing but scans of others";
const ENDS: &str = "every proof ends";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    None,
    /// A Follower that has started continues like a Writer.
    NeverYields,
    /// The next site starts as soon as a scan has ended.
    NoHoldDown,
    /// A lower worker ID is activity, not a restart.
    TakesRestartsForScans,
    /// The observed IDs are not stored, so an old repair appears new in every reconcile.
    ForgetsWhatItSaw,
}

static SETTINGS: LazyLock<Settings> = LazyLock::new(|| Settings {
    timings: Timings {
        clean_gap: 0,
        pause: 0,
        retry: 2,
        silence: 1,
        late_answer: 0,
        lost_launch: 1,
        findings: 0,
        rpc_timeout: 0,
        quiet_margin: 0,
        quiet_min: 2,
        anti_entropy: 2,
        hold_down: 3,
        follower_offset_min: 1,
        follower_offset_max: 2,
        stalled: 6,
        progress_step: 0,
        settled_start: 0,
        ..Timings::default()
    },
});

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Node {
    restarts: i32,
    /// Scans since its start.
    scans: u64,
    /// Since when the last of them runs.
    scanning: Option<i64>,
    /// A tables repair runs, until the next tick.
    syncing: bool,
}

impl Node {
    /// Whether its scan may end now: after a restart not before every other site has seen it.
    fn may_end(&self, now: i64) -> bool {
        let least = if self.restarts > 0 { LONGEST } else { 1 };
        self.scanning.is_some_and(|since| now - since >= least)
    }
}

/// A launch that a site decided on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Due {
    at: usize,
    blocks: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[allow(clippy::struct_excessive_bools)] // Each is a fact of its own.
struct Site {
    nodes: Vec<Node>,
    asked: bool,
    /// It has had all its turns. What is left is its quiet period.
    over: bool,
    stored: Status,
    /// It has reconciled in this tick.
    reconciled: bool,
    due: Option<Due>,
    /// It waits between two of its turns.
    yields: bool,
    /// When one of its scans was last running.
    scanned: i64,
    /// Its turns beside scans of the Writer, and whether this one is counted.
    beside: u8,
    counted: bool,
}

impl Site {
    fn scans(&self) -> bool {
        self.nodes.iter().any(|node| node.scanning.is_some())
    }

    fn works(&self) -> bool {
        self.scans() || self.nodes.iter().any(|node| node.syncing)
    }

    /// Whether its first Garage may restart now: every other site has seen its last scan.
    fn may_restart(&self, now: i64) -> bool {
        let scans = |node: &Node| node.scanning.is_some_and(|since| now - since < LONGEST);
        now - self.scanned >= LONGEST && !self.nodes.iter().any(scans)
    }

    fn phase(&self) -> Phase {
        self.stored.verification().map_or_default(|v| v.phase)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    now: i64,
    sites: Vec<Site>,
    faults: u8,
    violated: Option<&'static str>,
}

impl World {
    /// For how long no other site scans.
    fn quiet(&self, at: usize) -> i64 {
        let others = self.sites.iter().enumerate().filter(|(other, _)| *other != at);
        let quiet = others.map(|(_, site)| if site.scans() { 0 } else { self.now - site.scanned });
        quiet.min().unwrap_or(i64::MAX)
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Tick,
    /// A site runs its reconciles of this tick, optionally after a proof was requested.
    Reconciles(usize, bool),
    Launches(usize),
    ScanEnds(usize),
    Restarts(usize),
}

struct Sites {
    /// All their nodes.
    garage: Garage,
    /// How many each site has.
    nodes: Vec<usize>,
    bug: Bug,
    bounds: Bounds,
}

impl Sites {
    fn new(nodes: &[usize], bug: Bug, bounds: Bounds) -> Self {
        let garage = Garage::new(1, GarageVersion::V250, nodes.iter().sum(), 0);
        Self { garage, nodes: nodes.to_vec(), bug, bounds }
    }

    /// The first of a site's nodes among all.
    fn first(&self, at: usize) -> usize {
        self.nodes[..at].iter().sum()
    }

    fn id(&self, at: usize, node: usize) -> NodeId {
        self.garage.nodes[self.first(at) + node].id
    }

    fn hold_down(at: usize) -> i64 {
        proof::hold_down(&uid(at), at != WRITER, &SETTINGS.timings)
    }

    /// Garage as this site sees it.
    fn seen_by(&self, world: &World, at: usize) -> Garage {
        let mut garage = self.garage.clone();
        garage.now += world.now;
        let now = garage.now;
        let all =
            world.sites.iter().enumerate().flat_map(|(of, site)| site.nodes.iter().map(move |n| (of, n)));
        for (node, (of, has)) in garage.nodes.iter_mut().zip(all) {
            node.remote = of != at;
            node.restarts = has.restarts;
            node.sync_ends = if has.syncing { now + 1 } else { i64::MAX };
            node.next_worker = FIRST_REPAIR + has.scans;
            let done = |scan| has.scanning.is_none() || scan + 1 < has.scans;
            let run = |scan| RepairRun {
                id: FIRST_REPAIR + scan,
                ends_at: now,
                percent: 0,
                done: done(scan),
                errors: 0,
                ours: true,
                lacked: 0,
            };
            node.repairs = (0..has.scans).map(run).collect();
        }
        garage
    }

    fn site(&self, world: &World, at: usize) -> proof::Site {
        let here = &world.sites[at];
        let member = |node| Member { id: Some(self.id(at, node)), external: false, gateway: false };
        let pod = |has: &Node| PodFacts {
            uid: "pod".to_owned(),
            restarts: has.restarts,
            started_at: Some(time(self.garage.now - 100)),
        };
        let started = !matches!(here.phase(), Phase::Idle | Phase::Pending);
        let writes = at == WRITER || (self.bug == Bug::NeverYields && started);
        proof::Site {
            namespace: "objects".to_owned(),
            name: "site".to_owned(),
            uid: uid(at),
            storage_tier: true,
            site_role: if writes { SiteRole::Writer } else { SiteRole::Follower },
            remote_clusters: true,
            token: here.asked.then(|| "one".to_owned()),
            members: Some((0..here.nodes.len()).map(member).collect()),
            pods: here.nodes.iter().enumerate().map(|(x, has)| (self.id(at, x), pod(has))).collect(),
            ..proof::Site::default()
        }
    }

    /// The reconciles of a site in this tick: until one launches a repair, or nothing changes any more.
    fn reconciles(&self, world: &mut World, at: usize) {
        let site = self.site(world, at);
        let mut garage = self.seen_by(world, at);
        // An idle reconcile neither reads nor uses the nodes' own views.
        let view = observe(&mut garage, true, ReadFault::None);
        let mut settings = SETTINGS.clone();
        if self.bug == Bug::NoHoldDown {
            settings.timings.hold_down = 0;
            (settings.timings.follower_offset_min, settings.timings.follower_offset_max) = (0, 0);
        }
        let mut stored = world.sites[at].stored.get().cloned();
        for (id, known) in
            stored.iter_mut().flat_map(|r| &mut r.coordination).flat_map(|c| &mut c.remote_repair_worker_ids)
        {
            let node = garage.nodes.iter().find(|node| node.id == *id);
            let shown = node.and_then(|node| node.repairs.last()).map_or(0, |run| run.id.cast_signed());
            match self.bug {
                Bug::ForgetsWhatItSaw => *known = 0,
                Bug::TakesRestartsForScans if shown < *known => *known = shown - 1,
                _ => {}
            }
        }
        let (launch, waits) = loop {
            let step = proof::step(&site, &view, stored.as_ref(), time(garage.now), &settings);
            let changed = step.redundancy != stored;
            stored = step.redundancy;
            if !changed || !step.actions.is_empty() {
                let waits =
                    step.condition.is_some_and(|reported| reported.reason == Reason::WaitingForOtherSite);
                break (step.actions.into_iter().next(), waits);
            }
        };
        let (now, quiet) = (world.now, world.quiet(at));
        let here = &mut world.sites[at];
        let first = matches!(here.phase(), Phase::Idle | Phase::Pending);
        here.reconciled = true;
        here.stored = Status::new(stored.map(|stored| essence(stored, time(garage.now - AGES))));
        here.over = here.phase() == Phase::Settling;
        if here.over {
            here.stored = Status::new(None);
        }
        here.scanned = here.scanned.max(now - AGES);
        if waits && quiet > Self::hold_down(at) {
            world.violated.get_or_insert(WAITS);
        }
        here.yields = waits && at != WRITER && !first;
        let Some(Launch::LaunchRepair { node, kind }) = launch else { return };
        let node = (0..self.nodes[at]).find(|x| self.id(at, *x) == node);
        here.due = node.map(|node| Due { at: node, blocks: kind == RepairKind::Blocks });
        let used = here.stored.verification().and_then(|v| v.evidence.as_ref()?.launches);
        if used == Some(1) {
            here.counted = false;
            // A scan that ended after the last reconcile was seen up to a tick before.
            if (first || at != WRITER) && quiet < Self::hold_down(at) - 1 {
                world.violated.get_or_insert(YIELDS);
            }
        }
    }

    fn launches(&self, world: &mut World, at: usize) -> Option<()> {
        let now = world.now;
        let here = &mut world.sites[at];
        let due = here.due.take()?;
        let node = &mut here.nodes[due.at];
        let kind = if due.blocks {
            node.scans += 1;
            node.scanning = Some(now);
            RepairKind::Blocks
        } else {
            node.syncing = true;
            RepairKind::Tables
        };
        let action = Launch::LaunchRepair { node: self.id(at, due.at), kind };
        let written = here.stored.get()?;
        let now = time(self.garage.now + now);
        here.stored = Status::new(Some(proof::after_launch(written, &action, LaunchOutcome::Accepted, now)));
        if world.sites[WRITER].scans() {
            for site in world.sites.iter_mut().skip(1).filter(|site| site.works() && !site.counted) {
                site.counted = true;
                site.beside += 1;
            }
        }
        Some(())
    }
}

/// A status without what no turn depends on, and with one time for all that is long ago: fewer states.
fn essence(mut stored: Redundancy, ages_ago: Time) -> Redundancy {
    stored.nodes.clear();
    (stored.progress_observed_at, stored.last_progress_at) = (None, None);
    let mut times = Vec::new();
    if let Some(v) = &mut stored.verification {
        (v.started_at, v.oldest_scan_at) = (None, None);
        times.push(&mut v.phase_started_at);
        times.extend(v.evidence.as_mut().map(|e| &mut e.stage_launched_at));
    }
    if let Some(record) = &mut stored.coordination {
        record.last_remote_repair_node_id = None;
        times.push(&mut record.last_remote_repair_at);
    }
    for time in times.into_iter().flatten() {
        *time = (*time).max(ages_ago);
    }
    stored
}

fn uid(at: usize) -> String {
    format!("site-{at}")
}

impl Model for Sites {
    type State = World;
    type Action = Action;

    /// Long after all sites were installed; each node was scanned once.
    fn init_states(&self) -> Vec<World> {
        let site = |nodes: &usize| Site {
            nodes: vec![Node { scans: 1, ..Node::default() }; *nodes],
            asked: false,
            over: false,
            stored: Status::new(None),
            reconciled: false,
            due: None,
            yields: false,
            scanned: -10,
            beside: 0,
            counted: false,
        };
        let sites: Vec<Site> = self.nodes.iter().map(site).collect();
        let mut world = World { now: -10, sites, faults: self.bounds.faults, violated: None };
        for at in 0..world.sites.len() {
            self.reconciles(&mut world, at);
            world.sites[at].reconciled = false;
        }
        world.now = 0;
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        // Until a proof is requested, all ticks are alike.
        if world.sites.iter().any(|site| site.asked) {
            actions.push(Action::Tick);
        }
        for (at, site) in world.sites.iter().enumerate() {
            if !site.reconciled && !site.over {
                actions.push(Action::Reconciles(at, false));
                if !site.asked && world.now <= self.bounds.end {
                    actions.push(Action::Reconciles(at, true));
                }
            }
            if site.due.is_some() {
                actions.push(Action::Launches(at));
            }
            if site.nodes.iter().any(|node| node.may_end(world.now)) {
                actions.push(Action::ScanEnds(at));
            }
            if world.faults > 0 && site.may_restart(world.now) {
                actions.push(Action::Restarts(at));
            }
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let mut world = before.clone();
        let now = world.now;
        match action {
            Action::Tick => {
                let overdue = |node: &Node| node.scanning.is_some_and(|since| now - since >= LONGEST);
                let open = |site: &Site| site.due.is_some() || !(site.reconciled || site.over);
                let asks =
                    |site: &Site| if now < self.bounds.end { !site.over } else { site.asked && !site.over };
                if world.sites.iter().any(|site| open(site) || site.nodes.iter().any(overdue))
                    || !world.sites.iter().any(asks)
                {
                    return None;
                }
                world.now += 1;
                for site in &mut world.sites {
                    site.reconciled = false;
                    site.nodes.iter_mut().for_each(|node| node.syncing = false);
                }
            }
            Action::Reconciles(at, asks) => {
                world.sites[at].asked |= asks;
                self.reconciles(&mut world, at);
                // No site is left that could observe before the launch.
                if world.sites.iter().all(|site| site.reconciled || site.over) {
                    self.launches(&mut world, at);
                }
            }
            Action::Launches(at) => self.launches(&mut world, at)?,
            Action::ScanEnds(at) => {
                let site = &mut world.sites[at];
                site.nodes.iter_mut().for_each(|node| node.scanning = None);
                site.scanned = now;
            }
            Action::Restarts(at) => {
                world.faults -= 1;
                let site = &mut world.sites[at];
                let node = &mut site.nodes[0];
                if node.scanning.is_some() {
                    site.scanned = now;
                }
                *node = Node { restarts: node.restarts + 1, ..Node::default() };
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            // A Writer whose Garage restarts syncs its tables again, and that is another gap in which one may begin.
            Property::always(ONE, |model: &Self, world: &World| {
                world.faults < model.bounds.faults || world.sites.iter().all(|site| site.beside <= 1)
            }),
            Property::always(YIELDS, |_, world: &World| world.violated != Some(YIELDS)),
            Property::always(WAITS, |_, world: &World| world.violated != Some(WAITS)),
            Property::always(ENDS, |model: &Self, world: &World| world.now < model.bounds.end + ENOUGH),
            Property::sometimes("a Follower has a turn beside a Writer's scan", |_, world: &World| {
                world.sites.iter().any(|site| site.beside == 1)
            }),
            Property::sometimes("a Follower waits between its turns", |_, world: &World| {
                world.sites.iter().any(|site| site.yields)
            }),
            Property::sometimes("all proofs end", |_, world: &World| {
                world.sites.iter().all(|site| site.over)
            }),
        ]
    }

    fn within_boundary(&self, world: &World) -> bool {
        world.now <= self.bounds.end + ENOUGH
    }
}

#[test]
#[ignore = "ci: the model is slow"]
fn sites_take_turns_by_what_they_see_of_each_other_and_every_proof_ends() {
    check("sites", Sites::new(&[1, 2], Bug::None, Bounds::of(12, 0)), 5_000);
}

#[test]
#[ignore = "soak: it takes too long unless it is optimized"]
fn sites_take_turns_also_when_a_garage_restarts() {
    check("sites and a restart", Sites::new(&[1, 2], Bug::None, Bounds::of(8, 1)), 50_000);
}

#[test]
#[ignore = "soak: it takes too long unless it is optimized"]
fn two_followers_take_turns_too() {
    check("three sites", Sites::new(&[1, 1, 1], Bug::None, Bounds::of(12, 0)), 100_000);
}

/// Tables repairs of other sites cannot be seen: whole rounds of them may run beside each other.
#[test]
#[ignore = "ci: the model is slow"]
fn two_sites_that_are_asked_at_once_sync_their_tables_side_by_side() {
    let model = Sites::new(&[2, 2], Bug::None, Bounds { end: 0, faults: 0 });
    let mut world = model.init_states().remove(0);
    let mut go = |action| {
        world = model.next_state(&world, action).unwrap();
        world.sites.iter().all(|site| site.nodes.iter().any(|node| node.syncing))
    };
    for tick in 0..2 {
        go(Action::Reconciles(0, tick == 0));
        go(Action::Reconciles(1, tick == 0));
        assert!(go(Action::Launches(0)));
        go(Action::Tick);
    }
}

#[test]
#[ignore = "soak: it explores the model once for each bug"]
fn the_model_of_the_sites_finds_each_seeded_bug() {
    for (bug, faults, property) in [
        (Bug::NeverYields, 0, ONE),
        (Bug::NoHoldDown, 0, YIELDS),
        (Bug::TakesRestartsForScans, 1, WAITS),
        (Bug::ForgetsWhatItSaw, 0, ENDS),
    ] {
        catches(&format!("{bug:?}"), Sites::new(&[1, 2], bug, Bounds { end: 12, faults }), property);
    }
}
