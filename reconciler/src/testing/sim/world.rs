//! A reconciliation around the pure step, with every failure that can occur between its parts.

use std::borrow::Cow;

use holdfast_crds::reports::status::{Phase, Redundancy, Time};
use jiff::Timestamp;

use super::garage::Garage;
use super::invariants::{self, Broken};
use super::mutation::Mutation;
use super::observe::{ReadFault, observe, spare_lists};
use crate::act::{Action, RepairKind};
use crate::controller_runtime::clock::TOLERANCE;
use crate::operations::proof::{
    self, LaunchOutcome, Member, Merged, PodFacts, PreviousCondition, ProofDecision, Settings, Site, SiteRole,
};

/// What happens to a status write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WriteFault {
    /// It succeeds.
    #[default]
    None,
    /// It fails and nothing is stored.
    Before,
    /// It is stored, and the answer is lost.
    After,
}

/// What happens to a launch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LaunchFault {
    /// It is executed and the answer says so.
    #[default]
    None,
    /// The process is killed before it.
    CrashBefore,
    /// It is executed and the process is killed.
    CrashAfter,
    /// Certainly not executed.
    Refused,
    /// Not executed, and the response is lost.
    LostBefore,
    /// Executed, and the response is lost.
    LostAfter,
    /// A time-out; executed this many seconds later.
    Late(i64),
}

/// Everything that can go wrong in one reconcile.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PassFault {
    /// The reads.
    pub read: ReadFault,
    /// The status that it starts from is an older one.
    pub stale: bool,
    /// The status write.
    pub write: WriteFault,
    /// The launch.
    pub launch: LaunchFault,
    /// The write after the launch.
    pub after: WriteFault,
    /// The adopted scan will end with errors.
    pub failing_scan: bool,
    /// This process's clock is off by so much.
    pub clock: i64,
}

/// One launch that went out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Launch {
    /// On which node (index).
    pub node: usize,
    /// Which.
    pub kind: RepairKind,
    /// When.
    pub at: i64,
    /// Its node was finished or deferred since: the next turn there has launches of its own.
    pub over: bool,
}

/// Garage, the status, and the reconciler.
#[derive(Debug, Clone)]
pub struct World {
    /// The Garage model.
    pub garage: Garage,
    /// What is set on the GarageCluster.
    pub site: Site,
    /// The stored status.
    pub stored: Option<Redundancy>,
    older: Option<Redundancy>,
    /// Settings of the operator.
    pub settings: Settings,
    /// A seeded bug.
    pub mutation: Mutation,
    /// Launches in this proof.
    pub launches: Vec<Launch>,
    /// All launches.
    pub launched: u32,
    /// Status writes.
    pub writes: u32,
    /// The number of reconciles.
    pub passes: u32,
    /// The processes as the site shows them.
    processes: Vec<(u32, i32, i64, super::Alive)>,
    /// A node that did not answer in this reconcile: what runs there cannot be seen.
    pub silent: Option<usize>,
    /// What the disk watchers have found.
    pub disks: crate::observe::disks::Disks,
}

/// Seconds as the operator's time.
pub fn time(seconds: i64) -> Time {
    Time::new(Timestamp::from_second(seconds).unwrap_or(Timestamp::UNIX_EPOCH))
}

impl World {
    /// A site with the given Garage.
    pub fn new(garage: Garage, site_role: SiteRole) -> Self {
        let remote = garage.nodes.iter().any(|n| n.remote);
        let mut world = Self {
            garage,
            site: Site {
                namespace: "objects".to_owned(),
                name: "site-a".to_owned(),
                uid: "uid-here".to_owned(),
                storage_tier: true,
                site_role,
                remote_clusters: remote,
                replication_factor: Some(3),
                ..Site::default()
            },
            stored: None,
            older: None,
            settings: Settings::default(),
            mutation: Mutation::None,
            launches: Vec::new(),
            launched: 0,
            writes: 0,
            passes: 0,
            processes: Vec::new(),
            silent: None,
            disks: crate::observe::disks::Disks::NONE,
        };
        world.refresh_site();
        world
    }

    /// The phase, for short.
    pub fn phase(&self) -> Phase {
        self.stored.as_ref().and_then(|r| r.verification.as_ref()).map_or_default(|v| v.phase)
    }

    /// The reason of the condition, for short.
    pub(crate) fn reason(&self) -> &str {
        self.site.condition.as_ref().map_or("", |c| c.reason.as_str())
    }

    /// Requests a proof.
    pub fn request(&mut self, token: &str) {
        self.site.token = Some(token.to_owned());
    }

    /// The administrator accepts the loss of metadata that the condition reports, with the code in its message.
    pub(crate) fn accept_loss(&mut self) {
        let message = self.site.condition.as_ref().map_or("", |c| c.message.as_str());
        let last_word = message.trim_end_matches(['`', ')']).rsplit(['=', ' ']).next();
        self.site.accepted_loss = last_word.map(str::to_owned);
        for node in &mut self.garage.nodes {
            node.old_database = None;
        }
    }

    fn refresh_site(&mut self) {
        let nodes = self.garage.nodes.iter();
        let now: Vec<_> = nodes.map(|n| (n.pod, n.restarts, n.started_at, n.alive)).collect();
        if now == self.processes {
            return;
        }
        self.processes = now;
        let here = self.garage.nodes.iter().filter(|n| !n.remote);
        let members = here.map(|n| Member { id: Some(n.id), external: false, gateway: false });
        self.site.members = Some(members.collect());
        let here = self.garage.nodes.iter().filter(|n| !n.remote && n.alive != super::Alive::Down);
        self.site.pods = here
            .map(|n| {
                let facts = PodFacts {
                    uid: format!("pod-{}", n.pod),
                    restarts: n.restarts,
                    started_at: Some(time(n.started_at)),
                };
                (n.id, facts)
            })
            .collect();
    }

    /// One reconcile: read, decide, write, launch, write. Returns what was broken.
    pub(crate) fn pass(&mut self, fault: PassFault) -> Result<ProofDecision, Broken> {
        self.passes += 1;
        self.silent = match fault.read {
            ReadFault::Silent(x) => Some(x),
            _ => None,
        };
        self.refresh_site();
        let previous = if fault.stale { self.older.as_ref() } else { self.stored.as_ref() };
        let views = proof::needs_peer_views(&self.site, previous);
        // What a reconcile saw and could not write is lost with it.
        let lost = fault.stale || fault.write == WriteFault::Before;
        let known = lost.then(|| self.garage.known_faults());
        let mut view = observe(&mut self.garage, views, fault.read);
        view.disks.clone_from(&self.disks);
        if let Some(known) = known {
            self.garage.know_only(&known);
        }
        let now = time(self.garage.now + fault.clock);
        let settings = self.mutation.settings(&self.settings);
        if !proof::needs_block_errors(previous, now, &settings) {
            spare_lists(&mut view);
        }
        let mut site = Cow::Borrowed(&self.site);
        if fault.clock.abs() > TOLERANCE {
            // As the controller finds it.
            site.to_mut().clock = Some("the clock is off");
        }
        if self.mutation != Mutation::None {
            self.mutation.blind(&mut view, site.to_mut());
        }
        let mut step = proof::step(&site, &view, previous, now, &settings);
        let again = if self.mutation == Mutation::OwnClock { now.plus_seconds(1) } else { now };
        if self.passes.is_multiple_of(8) && proof::step(&site, &view, previous, again, &settings) != step {
            return Err(Broken::NotDeterministic);
        }
        self.mutation.corrupt(&mut step, previous, self);
        invariants::check_step(self, &view, &step)?;

        let same_condition = match (&self.site.condition, &step.condition) {
            (Some(old), Some(new)) => old.reason == new.reason.as_str() && old.message == new.message,
            (None, None) => true,
            _ => false,
        };
        let changed = step.redundancy.as_ref() != previous || !same_condition;
        let mut may_act = !step.actions.is_empty();
        if changed {
            let fresh = proof::merge(previous, self.stored.as_ref()) == Merged::Fresh || fault.stale;
            if fresh && self.mutation != Mutation::WriteOverFresh {
                return Ok(step);
            }
            if previous != self.stored.as_ref() {
                return Err(Broken::RolledBack);
            }
            match fault.write {
                WriteFault::Before => {
                    // A seeded bug may launch although the write failed.
                    may_act &= self.mutation == Mutation::LaunchWithoutWrite;
                }
                WriteFault::After | WriteFault::None => {
                    self.store(step.redundancy.clone());
                    if let Some(new) = &step.condition {
                        let status = new.status.as_str();
                        let since = match &self.site.condition {
                            Some(old) if old.status == status => old.since,
                            _ => Some(now),
                        };
                        self.site.condition = Some(PreviousCondition {
                            status: status.to_owned(),
                            reason: new.reason.as_str().to_owned(),
                            message: new.message.clone(),
                            summary: step.summary.clone(),
                            since,
                        });
                    }
                    may_act &= fault.write == WriteFault::None;
                }
            }
        }
        if may_act {
            for action in &step.actions {
                self.launch(action, fault)?;
            }
        }
        Ok(step)
    }

    fn store(&mut self, next: Option<Redundancy>) {
        self.writes += 1;
        let started = |r: &Option<Redundancy>| {
            let v = r.as_ref().and_then(|r| r.verification.as_ref());
            v.map(|v| (v.started_at, v.request_token.clone()))
        };
        if started(&next) != started(&self.stored) {
            self.launches.clear();
            self.garage.forgive_nothing();
        }
        if let Some(r) = &next
            && let Some(v) = &r.verification
        {
            for launch in &mut self.launches {
                let id = self.garage.nodes[launch.node].id;
                let pushed = v.evidence.as_ref().is_some_and(|e| e.tables_done_node_ids.contains(&id));
                launch.over |= pushed && launch.kind == RepairKind::Tables
                    || v.completed_node_ids.contains(&id)
                    || r.deferred_nodes.iter().any(|d| d.node_id == id);
            }
        }
        // From then on, the proof depends on the nodes' periodic table sync.
        let evidence = next.as_ref().and_then(|r| r.verification.as_ref()?.evidence.as_ref());
        self.garage.anti_entropy |= evidence.is_some_and(|e| e.missed_writes_node_id.is_some());
        self.older = std::mem::replace(&mut self.stored, next);
    }

    fn launch(&mut self, action: &Action, fault: PassFault) -> Result<(), Broken> {
        let Action::LaunchRepair { node, kind } = action else { return Ok(()) };
        if fault.launch == LaunchFault::CrashBefore {
            return Ok(());
        }
        invariants::check_launch(self, *node, *kind)?;
        let Some(x) = self.garage.nodes.iter().position(|n| n.id == *node) else { return Ok(()) };
        self.launched += 1;
        let reachable = self.garage.nodes[x].alive == super::Alive::Up;
        let outcome = match fault.launch {
            _ if !reachable => LaunchOutcome::NotExecuted,
            LaunchFault::Refused => LaunchOutcome::NotExecuted,
            LaunchFault::LostBefore | LaunchFault::Late(_) | LaunchFault::LostAfter => LaunchOutcome::Unknown,
            _ => LaunchOutcome::Accepted,
        };
        let blocks = *kind == RepairKind::Blocks;
        match fault.launch {
            _ if !reachable => {}
            LaunchFault::Refused | LaunchFault::LostBefore => {}
            LaunchFault::Late(after) => self.garage.begin_later(x, blocks, after),
            _ if blocks => self.garage.begin_blocks(x, true, u64::from(fault.failing_scan)),
            _ => self.garage.ask_sync(x),
        }
        if outcome != LaunchOutcome::NotExecuted {
            self.launches.push(Launch { node: x, kind: *kind, at: self.garage.now, over: false });
        }
        if fault.launch == LaunchFault::CrashAfter {
            return Ok(());
        }
        let Some(written) = &self.stored else { return Ok(()) };
        let now = time(self.garage.now + fault.clock);
        let next = proof::after_launch(written, action, outcome, now);
        if next != *written && fault.after != WriteFault::Before {
            self.store(Some(next));
        }
        Ok(())
    }

    /// A fault-free reconcile.
    pub fn calm(&mut self) -> Result<ProofDecision, Broken> {
        self.pass(PassFault::default())
    }

    /// Time passes, with a fault-free reconcile every `every` seconds.
    pub fn run(&mut self, seconds: i64, every: i64) -> Result<(), Broken> {
        let end = self.garage.now + seconds;
        while self.garage.now < end {
            self.garage.advance(every);
            invariants::check_garage(self)?;
            self.calm()?;
        }
        Ok(())
    }
}
