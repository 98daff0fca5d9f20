#![allow(clippy::unwrap_used, clippy::panic)]
//! Tests against the Garage model, which knows what each node is missing.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::DisruptionReason as Reason;
use holdfast_crds::reports::disruption::{Disruption, DisruptionPhase};
use holdfast_crds::reports::status::{NodeLocalService, Phase};
use serde_json::json;

use super::{DisruptionDecision, Input, Machine, step};
use crate::observe::FailedReads;
use crate::operations::proof::{Facts, Settings, SiteRole, Timings};
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::rng::Rng;
use crate::testing::sim::world::time;
use crate::testing::sim::{Alive, Garage, GarageVersion, World};

struct Looker {
    world: World,
    record: Option<Disruption>,
    machines: BTreeMap<NodeId, Machine>,
    service: Option<NodeLocalService>,
    timings: Timings,
    fault: ReadFault,
}

impl Looker {
    fn new(seed: u64) -> Self {
        let mut garage = Garage::new(seed, GarageVersion::V250, 3, 0);
        garage.anti_entropy = true;
        let machine = |n: &crate::testing::sim::garage::Node| {
            let name = format!("kn-{}", n.id.short());
            (n.id, Machine { name, is_ready: true, boot_id: "one".to_owned() })
        };
        let machines = garage.nodes.iter().map(machine).collect();
        let world = World::new(garage, SiteRole::Unset);
        Self {
            world,
            record: None,
            machines,
            service: None,
            timings: Timings::default(),
            fault: ReadFault::None,
        }
    }

    fn poll(&mut self) -> DisruptionDecision {
        self.world.calm().unwrap();
        let view = observe(&mut self.world.garage, true, self.fault);
        let (now, settings) = (time(self.world.garage.now), Settings::default());
        let facts = Facts::read(&self.world.site, &view, now, &settings);
        let proof = self.world.stored.as_ref().and_then(|r| r.verification.as_ref());
        let input = Input {
            facts: facts.as_ref().map_err(String::as_str),
            machines: &self.machines,
            service: self.service.as_ref(),
            no_spare: None,
            verified_at: proof.filter(|v| v.phase == Phase::Verified).and_then(|v| v.verified_at),
            timings: &self.timings,
        };
        let step = step(&input, &FailedReads::default(), self.record.as_ref());
        self.record.clone_from(&step.record);
        step
    }

    /// Advances the time, with one observation per minute.
    fn elapse(&mut self, seconds: i64) -> DisruptionDecision {
        let mut left = seconds;
        loop {
            let some = left.min(60);
            self.world.garage.advance(some);
            left -= some;
            let step = self.poll();
            if left == 0 {
                return step;
            }
        }
    }

    /// Polls until a machine may go down, and returns the elapsed seconds.
    fn until_allowed(&mut self) -> i64 {
        let begun = self.world.garage.now;
        for _ in 0..400 {
            if self.elapse(30).is_allowed() {
                return self.world.garage.now - begun;
            }
        }
        panic!("never: {:?}", self.poll());
    }

    /// Who lacks something that could be known, or is not there.
    fn lacks(&self) -> Option<usize> {
        let garage = &self.world.garage;
        (0..garage.nodes.len()).find(|x| garage.missing(*x) != 0)
    }
}

fn reason(step: &DisruptionDecision) -> Reason {
    step.condition.reason
}

#[test]
fn the_next_machine_may_go_only_when_the_last_one_has_what_it_missed_and_nothing_is_launched_for_it() {
    let mut site = Looker::new(1);
    site.until_allowed();
    site.world.garage.kill(2);
    assert_eq!(reason(&site.elapse(30)), Reason::NodeAway);
    site.world.garage.write();
    site.world.garage.write();
    assert_eq!(reason(&site.elapse(600)), Reason::NodeAway);
    let while_down = site.record.clone();
    site.elapse(600);
    assert_eq!(site.record, while_down, "a member that is away for long costs no writes");
    site.world.garage.start(2, false);
    let back = site.elapse(60);
    assert_eq!(reason(&back), Reason::CatchingUp);
    let named = site.world.garage.nodes[2].id.short();
    assert!(back.condition.message.contains(&named), "{}", back.condition.message);
    let until = site.elapse(240);
    assert!(until.condition.message.contains("at least until"), "{}", until.condition.message);
    let waited = 240 + site.until_allowed();
    let timings = Timings::default();
    assert!(waited >= timings.anti_entropy + timings.quiet_min - 90, "{waited}");
    assert!(waited < 2400, "{waited}");
    assert_eq!((site.lacks(), site.world.launched), (None, 0));
}

/// The outage was shorter than the reconcile interval, so it was never observed.
#[test]
fn a_machine_that_restarted_between_two_observations_has_yet_to_catch_up() {
    let restarts: [fn(&mut Looker); 2] = [
        |site| {
            site.world.garage.kill(1);
            site.world.garage.advance(1);
            site.world.garage.start(1, true);
        },
        // Its kubelet has reported the new boot, and nothing yet of the Pod.
        |site| site.machines.values_mut().next().unwrap().boot_id = "two".to_owned(),
    ];
    for restart in restarts {
        let mut site = Looker::new(2);
        site.until_allowed();
        restart(&mut site);
        site.world.garage.advance(40);
        assert!(!site.poll().is_allowed());
        assert!(site.until_allowed() > 1200);
    }
}

#[test]
fn what_keeps_a_machine_from_going_is_named_and_costs_no_time_afterwards() {
    let mut site = Looker::new(3);
    site.until_allowed();
    let first = *site.machines.keys().next().unwrap();
    site.machines.get_mut(&first).unwrap().is_ready = false;
    let reported = site.poll();
    assert_eq!(reason(&reported), Reason::NodeAway);
    assert!(reported.condition.message.contains("is not Ready"), "{}", reported.condition.message);
    site.machines.get_mut(&first).unwrap().is_ready = true;

    let service = |operation: &str, phase: &str| {
        let service =
            json!({"pool": "fast", "kubernetesNode": "kn-1", "operation": operation, "phase": phase});
        Some(serde_json::from_value(service).unwrap())
    };
    for (operation, phase, allowed) in [
        ("OutOfService", "Waiting", true),
        ("OutOfService", "Deactivating", false),
        ("OutOfService", "OutOfService", false),
        ("OutOfService", "Restoring", false),
        ("OutOfService", "InService", true),
        ("ReplaceIdentity", "Applying", false),
        ("ReplaceIdentity", "Completed", true),
    ] {
        site.service = service(operation, phase);
        let reported = site.poll();
        assert_eq!(reported.is_allowed(), allowed, "{operation} {phase}: {reported:?}");
    }
    site.service = None;
    site.world.garage.layout.staged = true;
    assert_eq!(reason(&site.poll()), Reason::PreconditionsNotMet);
    site.world.garage.layout.staged = false;
    assert!(site.poll().is_allowed());
}

#[test]
fn two_nodes_that_do_not_reach_each_other_keep_the_third_where_it_is() {
    let mut site = Looker::new(4);
    site.until_allowed();
    site.world.garage.cut(0, 1);
    let reported = site.elapse(120);
    assert_eq!(reason(&reported), Reason::NodeAway, "{reported:?}");
    site.world.garage.heal();
    site.until_allowed();
}

#[test]
fn a_lost_block_forbids_disruption_even_after_a_retry() {
    let mut site = Looker::new(5);
    site.until_allowed();
    for x in 0..3 {
        site.world.garage.lose_blocks(x, 1);
    }
    site.world.garage.begin_blocks(0, false, 0);
    site.elapse(240);
    assert_eq!(reason(&site.poll()), Reason::BlocksMissing);
    site.world.garage.retry_errors(0);
    assert_eq!(reason(&site.poll()), Reason::CatchingUp, "an empty list right after a retry");
    assert_eq!(reason(&site.elapse(120)), Reason::BlocksMissing);
}

#[test]
fn a_proof_that_ended_lets_the_next_machine_go_at_once() {
    let mut site = Looker::new(6);
    site.timings.anti_entropy = 1_000_000;
    site.world.request("one");
    for _ in 0..100 {
        let allowed = site.elapse(60).is_allowed();
        assert_eq!(allowed, site.world.phase() == Phase::Verified);
        if allowed {
            return;
        }
    }
    panic!("no proof ended");
}

#[test]
fn a_site_at_rest_writes_nothing_and_one_that_is_written_to_neither() {
    for busy in [false, true] {
        let mut site = Looker::new(7);
        site.world.garage.busy = busy;
        site.until_allowed();
        let record = site.record.clone();
        for _ in 0..20 {
            assert!(site.elapse(60).is_allowed());
            assert_eq!(site.record, record);
        }
    }
}

#[test]
fn without_an_answer_nothing_is_concluded_and_nothing_forgotten() {
    let mut site = Looker::new(8);
    site.until_allowed();
    let input = Input {
        facts: Err("GetClusterHealth"),
        machines: &site.machines,
        service: None,
        no_spare: None,
        verified_at: None,
        timings: &site.timings,
    };
    let reported = step(&input, &FailedReads::default(), site.record.as_ref());
    assert_eq!((reason(&reported), &reported.record), (Reason::NotObserved, &site.record));
    let never =
        step(&Input { no_spare: Some("one copy".to_owned()), ..input }, &FailedReads::default(), None);
    assert_eq!((reason(&never), never.record), (Reason::NoSpareNode, None));
}

/// Whatever failed, and in which order: the first seed with which a machine was let go over a node that lacked something.
fn first_false_true(timings: &Timings, seeds: u64) -> Option<(u64, usize)> {
    for seed in 0..seeds {
        let mut rng = Rng::new(seed ^ 0xd15);
        let mut site = Looker::new(seed);
        site.timings = timings.clone();
        site.until_allowed();
        for _ in 0..rng.between(3, 12) {
            let x = usize::try_from(rng.below(3)).unwrap();
            let garage = &mut site.world.garage;
            match rng.below(12) {
                0..=2 => garage.kill(x),
                3 | 4 => garage.start(x, rng.one_in(2)),
                5 | 6 => garage.write(),
                7 => garage.burst(rng.pick([20, 100, 400])),
                8 => garage.cut(x, (x + 1) % 3),
                9 => garage.heal(),
                10 => garage.read_only(x, rng.one_in(2)),
                _ => {
                    garage.kill(x);
                    garage.advance(1);
                    garage.start(x, rng.one_in(2));
                }
            }
            for _ in 0..rng.between(1, 40) {
                let allowed = site.elapse(rng.pick([5, 30, 60])).is_allowed();
                let down = site.world.garage.nodes.iter().position(|node| node.alive != Alive::Up);
                let seen_down = down.filter(|x| (0..3).all(|o| !site.world.garage.sees_up(o, *x) || o == *x));
                if allowed && let Some(x) = site.lacks().or(seen_down) {
                    return Some((seed, x));
                }
            }
        }
        // When nothing fails any more the next machine may go.
        let garage = &mut site.world.garage;
        garage.heal();
        for x in 0..3 {
            garage.read_only(x, false);
            garage.start(x, false);
        }
        // A block with no remaining copy is listed forever.
        garage.advance(8_000);
        if garage.lost_everywhere() == 0 {
            site.until_allowed();
        }
    }
    None
}

#[test]
#[ignore = "ci: the model is slow"]
fn no_machine_is_let_go_over_a_node_that_lacks_something_and_each_wait_is_needed_for_that() {
    assert_eq!(first_false_true(&Timings::default(), 60), None);
    let without_comparison = Timings { anti_entropy: 0, ..Timings::default() };
    assert!(first_false_true(&without_comparison, 150).is_some(), "a comparison that was not waited for");
    let without_checks = Timings { quiet_min: 0, quiet_margin: -600, ..Timings::default() };
    assert!(first_false_true(&without_checks, 150).is_some(), "checks of blocks that were not waited for");
}

#[test]
fn a_record_begins_at_the_first_observation() {
    let mut site = Looker::new(9);
    let first = site.poll();
    assert_eq!(first.record.unwrap().phase, DisruptionPhase::Away);
    assert_eq!(reason(&site.elapse(10)), Reason::CatchingUp);
}

#[test]
fn a_site_that_starts_for_the_first_time_is_not_reported_to_have_had_an_outage() {
    let mut site = Looker::new(9);
    site.record = Some(Disruption::default());
    site.poll();
    let reported = site.elapse(10).condition.message;
    assert!(reported.contains("is new") && !reported.contains("was down"), "{reported}");
}

#[test]
fn a_layout_change_that_moves_data_makes_all_nodes_catch_up_again() {
    let mut site = Looker::new(10);
    site.until_allowed();
    // As an older release wrote it.
    site.record.as_mut().unwrap().topology_hash = None;
    assert!(site.poll().is_allowed());
    for tags_only in [true, false] {
        site.world.garage.change_layout(tags_only);
        // The layout settles before the next reconcile.
        site.world.garage.advance(200);
        assert_eq!(site.poll().is_allowed(), tags_only);
    }
    assert!(site.until_allowed() > 1200);
}

#[test]
fn the_condition_says_when_it_could_not_read_the_counters() {
    let mut site = Looker::new(11);
    site.until_allowed();
    for (fault, says) in [(ReadFault::None, false), (ReadFault::NoMetrics, true)] {
        site.fault = fault;
        let step = site.poll();
        assert!(step.is_allowed());
        assert_eq!(step.condition.message.contains("could not be read"), says, "{}", step.condition.message);
    }
}

#[test]
fn missed_writes_count_even_if_the_counters_were_unreadable_or_higher_before() {
    for before in [None, Some(1000)] {
        let mut site = Looker::new(11);
        site.until_allowed();
        site.record.as_mut().unwrap().missed_writes = before;
        assert!(site.poll().is_allowed());
        site.world.garage.read_only(2, true);
        site.world.garage.write();
        assert_eq!(reason(&site.elapse(5)), Reason::CatchingUp, "{before:?}");
    }
}

#[test]
fn a_federated_site_says_that_the_other_sites_are_not_coordinated() {
    for is_federated in [false, true] {
        let mut site = Looker::new(1);
        site.world.site.remote_clusters = is_federated;
        site.until_allowed();
        assert_eq!(site.poll().condition.message.contains("Other sites are not coordinated"), is_federated);
    }
}
