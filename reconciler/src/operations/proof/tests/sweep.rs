//! Fails every read, write and call of a full proof, before or after it takes effect, singly and in pairs, with a
//! restart afterwards. One node missed writes while it was down, so the proof has something to find.

use rstest::rstest;

use super::*;
use crate::testing::fixtures::faults::{Fault, Faults, pairs, sampled, singles};
use crate::testing::sim::invariants::Broken;

/// Until another leads after a crash.
const LEASE: i64 = 25;

/// A proof under way, and what fails in it.
#[derive(Clone)]
struct Proof {
    world: World,
    faults: Faults,
    /// The reconcile interval in seconds.
    every: i64,
    /// How a launch fails that did not take effect.
    unheard: LaunchFault,
    /// When it was asked for.
    asked: i64,
    /// The previous write arrives late: this reconcile read before it, so its own write is rejected.
    stale: bool,
    /// A tables repair runs late. It no longer belongs to a turn, and Garage does not distinguish it from a periodic sync.
    late_tables: bool,
}

impl Proof {
    fn new(remote: usize, every: i64) -> Self {
        let role = if remote == 0 { SiteRole::Unset } else { SiteRole::Writer };
        let mut world = World::new(Garage::new(7, GarageVersion::V250, 3 - remote, remote), role);
        world.calm().unwrap();
        world.garage.kill(1);
        world.garage.advance(30);
        world.garage.write();
        world.garage.write();
        world.garage.start(1, false);
        // Longer than the hold-down of a federated site.
        world.run(1200, 60).unwrap();
        world.request("one");
        Self {
            asked: world.garage.now,
            world,
            faults: Faults::default(),
            every,
            unheard: LaunchFault::LostBefore,
            stale: false,
            late_tables: false,
        }
    }

    /// One reconcile. What it writes and launches is counted, and fails as planned.
    fn pass(&mut self) -> Result<(), Broken> {
        // A reconcile every few seconds would make the long waits of a proof long here too.
        let waits = self.world.phase() == Phase::Settling;
        self.world.garage.advance(if waits { 60 } else { self.every });
        if std::mem::take(&mut self.stale) {
            return self.world.pass(PassFault { stale: true, ..PassFault::default() }).map(|_| ());
        }
        let before = self.world.clone();
        self.world.calm()?;
        let writes = self.world.writes - before.writes;
        let launch = self.world.launches.last().filter(|_| self.world.launched > before.launched);
        let launch = launch.map(|launch| launch.kind);

        let mut fault = PassFault::default();
        let mut failed = if writes > 0 { self.faults.next("status") } else { None };
        fault.write = match failed {
            None => WriteFault::None,
            Some(Fault::Before) => WriteFault::Before,
            Some(_) => WriteFault::After,
        };
        if let (None, Some(kind)) = (failed, launch) {
            failed = self.faults.next(if kind == RepairKind::Tables { "tables" } else { "blocks" });
            fault.launch = match failed {
                None => LaunchFault::None,
                Some(Fault::Before) => self.unheard,
                Some(Fault::After) => LaunchFault::LostAfter,
                Some(Fault::Crash) => LaunchFault::CrashAfter,
                Some(Fault::Late) => LaunchFault::Late(80),
            };
            self.late_tables |= failed == Some(Fault::Late) && kind == RepairKind::Tables;
            if failed.is_none() && writes > 1 {
                failed = self.faults.next("launched");
                fault.after =
                    if failed == Some(Fault::Before) { WriteFault::Before } else { WriteFault::None };
            }
        }
        if failed.is_some() {
            self.world = before;
            self.world.pass(fault)?;
        }
        self.stale = failed == Some(Fault::Late) && fault.launch == LaunchFault::None;
        if failed == Some(Fault::Crash) {
            self.world.garage.advance(LEASE);
        }
        Ok(())
    }

    /// Runs until the proof is verified, and checks the invariants in every reconcile.
    fn run(mut self, about: &dyn std::fmt::Debug) -> Self {
        for _ in 0..600 {
            self.pass().unwrap_or_else(|broken| panic!("{about:?}: {broken:?}"));
            let at_work = self.local().filter(|n| n.syncing() || n.repairs.iter().any(|r| !r.done)).count();
            assert!(at_work < 2 || self.late_tables, "{about:?}: two repairs of ours");
            if self.world.phase() == Phase::Verified {
                return self;
            }
        }
        panic!("{about:?}: {:?}, {:?}", self.world.phase(), self.world.site.condition);
    }

    fn local(&self) -> impl Iterator<Item = &crate::testing::sim::garage::Node> {
        self.world.garage.nodes.iter().filter(|node| !node.remote)
    }

    /// Asserts that Garage did what the proof claims: a full tables repair and one clean scan on each node, then a quiet
    /// period. Each fault may cause one extra launch, and none may follow the proof.
    fn assert_proven(mut self, about: &dyn std::fmt::Debug, faults: usize) {
        for (x, node) in self.local().enumerate() {
            assert!(node.sync_began >= self.asked && !node.syncing(), "{about:?}: no tables repair on {x}");
            let [scan] = node.repairs.as_slice() else {
                panic!("{about:?}: {} scans of node {x}", node.repairs.len());
            };
            assert!(scan.done && scan.errors == 0, "{about:?}: no clean scan of node {x}");
            let quiet = self.world.garage.now - scan.ends_at;
            assert!(quiet >= 670, "{about:?}: {quiet} s after the scan of node {x}");
            for kind in [RepairKind::Tables, RepairKind::Blocks] {
                let launches = launched_on(&self.world, kind).iter().filter(|at| **at == x).count();
                assert!(
                    (1..=(1 + faults).min(3)).contains(&launches),
                    "{about:?}: {launches} of {kind:?} on {x}"
                );
            }
        }
        let launches = self.world.launches.len();
        assert!(launches <= 2 * self.local().count() + faults, "{about:?}: {launches} launches");
        self.world.run(180, 60).unwrap();
        let after = (self.world.phase(), self.world.launches.len());
        assert_eq!(after, (Phase::Verified, launches), "{about:?}: quiet");
    }
}

/// The states of a proof without faults: before each reconcile, and once verified.
fn calm(remote: usize, every: i64) -> Vec<Proof> {
    let mut passes = vec![Proof::new(remote, every)];
    while passes[passes.len() - 1].world.phase() != Phase::Verified {
        let mut next = passes[passes.len() - 1].clone();
        next.pass().unwrap();
        passes.push(next);
    }
    passes
}

/// How many writes and launches that were, and one more.
fn made(passes: &[Proof]) -> usize {
    passes[passes.len() - 1].faults.made() + 1
}

/// Runs a proof with these faults, from the reconcile of the first.
fn sweep(passes: &[Proof], plan: &[(usize, Fault)], unheard: LaunchFault) {
    let before = passes.iter().rev().find(|proof| proof.faults.made() <= plan[0].0).unwrap();
    let mut proof = Proof { unheard, ..before.clone() };
    for (at, fault) in plan {
        proof.faults.fail(*at, *fault);
    }
    proof.run(&plan).assert_proven(&plan, plan.len());
}

#[test]
fn a_sweep_knows_every_write_and_launch_of_a_proof() {
    let mut passes = calm(0, 30);
    assert_ne!(passes[0].world.garage.missing(1), 0, "there is something to be found");
    let names = passes.pop().unwrap().faults.names;
    let launches: Vec<_> = names.iter().copied().filter(|name| *name != "status").collect();
    let tables = ["tables", "launched"].repeat(3);
    assert_eq!(launches, [tables, vec!["blocks"; 3]].concat(), "{names:?}");
}

#[rstest]
#[case::of_a_single_site(0, 5)]
#[case::of_a_federated_site(1, 30)]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_write_or_launch_fails_and_however_it_ends_verified_by_one_clean_scan_of_each_node(
    #[case] remote: usize,
    #[case] every: i64,
) {
    let passes = calm(remote, every);
    for plan in singles(made(&passes)) {
        sweep(&passes, &plan, LaunchFault::LostBefore);
    }
}

#[test]
fn a_launch_that_is_refused_is_made_again() {
    let passes = calm(0, 30);
    for at in 0..made(&passes) {
        sweep(&passes, &[(at, Fault::Before)], LaunchFault::Refused);
    }
}

#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_two_writes_or_launches_fail_and_however_it_ends_verified_by_one_clean_scan_of_each_node() {
    let passes = calm(0, 30);
    for plan in sampled(pairs(made(&passes)), 23) {
        sweep(&passes, &plan, LaunchFault::LostBefore);
    }
}

/// A node that does not answer, or does not say whom it sees, counts as missed by the stage that ends in this reconcile and
/// by the one that begins in it: each has another turn.
#[test]
#[ignore = "ci: it repeats a scenario for each fault"]
fn whichever_read_fails_it_ends_verified_by_one_clean_scan_of_each_node() {
    let nodes = (0..3).flat_map(|x| [ReadFault::Silent(x), ReadFault::NoView(x)]);
    let others = [ReadFault::NoAnswer, ReadFault::NoMetrics, ReadFault::OddHealth, ReadFault::Torn];
    let reads: Vec<ReadFault> = nodes.chain(others).collect();
    let passes = calm(0, 30);
    let each = passes.iter().flat_map(|proof| reads.iter().map(move |read| (proof, *read)));
    for (before, read) in sampled(each, 3) {
        let mut proof = before.clone();
        let about = (proof.world.phase(), proof.world.garage.now - proof.asked, read);
        proof.world.garage.advance(proof.every);
        proof.world.pass(PassFault { read, ..PassFault::default() }).unwrap();
        proof.run(&about).assert_proven(&about, 2);
    }
}
