//! Single runs of the model, for what the checker does not state: that waits end, what they cost, and what they say.

use holdfast_crds::reports::status::Time;
use serde_json::json;

use super::faults::{C, Fault};
use super::garage::Kind;
use super::world::{Bug, CAUGHT_UP, Status, TICK, World};
use super::{MISSED_BLOCK, MISSED_UPLOAD};
use crate::operations::disruption::{prove, verified_at};
use crate::operations::proof::{self, Settings};
use crate::testing::sim::world::time;
use holdfast_crds::reports::catch_up::CatchUpRecord;
use holdfast_crds::reports::catch_up::QueueWatch;

impl World {
    fn after(fault: Fault) -> Self {
        let mut world = Self::new(None);
        world.suffer(fault);
        world
    }

    /// The seconds of the model's clock until the test passes.
    fn until(&mut self, test: impl Fn(&Self) -> bool) -> i64 {
        let begun = self.garage.now;
        while !test(self) {
            assert!(self.garage.now - begun < 4000, "{}: {}", self.reason, self.message);
            self.pass(TICK);
        }
        assert!(self.broken.is_empty() || self.bug.is_some(), "{:?}", self.broken);
        self.garage.now - begun
    }

    fn until_reason(&mut self, reason: &str) -> i64 {
        self.until(|it| it.reason == reason)
    }

    /// As [`Self::until_reason`], while clients keep the queues from becoming empty.
    fn under_writes_until(&mut self, reason: &str) -> i64 {
        let begun = self.garage.now;
        while self.reason != reason {
            assert!(self.garage.now - begun < 2000, "{}: {}", self.reason, self.message);
            self.garage.write(Kind::Block, 0, &[]);
            self.pass(TICK);
        }
        assert!(self.broken.is_empty(), "{:?}", self.broken);
        self.garage.now - begun
    }

    fn verified_at(&self) -> Option<Time> {
        verified_at(self.status().proof.as_ref())
    }
}

#[test]
fn the_next_stop_follows_one_round_and_the_checks_of_the_missed_blocks() {
    let mut world = World::after(MISSED_BLOCK);
    assert_eq!(world.under_writes_until("QuorumIntact"), 210);
    assert!(world.garage.has_caught_up());
    let record = world.status().evidence.clone();
    for _ in 0..33 {
        world.garage.write(Kind::Block, 0, &[]);
        world.pass(TICK);
        assert_eq!(
            (world.reason, &world.status().evidence),
            ("QuorumIntact", &record),
            "clients cause no status write"
        );
    }
    assert_eq!((world.until_reason("AllCaughtUp"), world.rounds), (45, 1));
}

#[test]
fn a_single_write_during_an_outage_needs_no_further_upload() {
    let mut world = World::new(None);
    world.garage.nodes[C].is_down = true;
    world.garage.write(Kind::Block, 0, &[]);
    world.pass(TICK);
    world.garage.start(C);
    assert!(world.until(|it| it.reason == "AllCaughtUp") <= 210);
}

#[test]
fn the_stop_waits_for_a_backlog_and_for_checks_that_a_longer_timeout_has_scheduled() {
    for (fault, says, seconds) in [
        (Fault::Backlog, "is still checking and fetching blocks", 600),
        (Fault::LongTimeout, "two RPC timeouts later", 690),
        (Fault::ShorterTimeout, "two RPC timeouts later", 600),
    ] {
        let mut world = World::after(fault);
        let waited = world.until(|it| it.message.contains(says)) + world.under_writes_until("QuorumIntact");
        assert_eq!((waited, world.garage.has_caught_up()), (seconds, true), "{fault:?}");
    }
}

#[test]
fn only_the_first_member_with_a_new_image_keeps_the_full_wait() {
    let mut world = World::after(Fault::BadImage);
    world.until(|it| it.message.contains("the first to run a new image"));
    assert!(world.until(|it| it.reason != "CatchingUp") >= 1390);
    for x in [0, 1] {
        world.garage.start(x);
        world.garage.nodes[x].image = 1;
        world.reconcile();
        assert_eq!(world.under_writes_until("QuorumIntact"), 210);
    }
}

#[test]
fn calls_to_a_vanished_pod_that_time_out_later_do_not_repeat_the_round() {
    let mut world = World::new(None);
    world.garage.nodes.iter_mut().for_each(|node| node.has_long_timeout = true);
    world.suffer(Fault::VanishedPod(Kind::Inline));
    world.until_reason("AllCaughtUp");
    assert_eq!((world.reason, world.rounds, world.garage.in_flight.len()), ("AllCaughtUp", 1, 0));
}

#[test]
fn a_round_is_launched_three_times_and_then_the_timers_apply() {
    let mut world = World::after(Fault::QuickRestart);
    for _ in 0..20 {
        world.garage.flaky = Some(C);
        world.pass(TICK);
    }
    assert!(
        world.message.contains("keep interrupting it") && world.message.contains("at least until"),
        "{}",
        world.message
    );
    world.until_reason("AllCaughtUp");
    assert_eq!(world.rounds, 3);
}

#[test]
fn no_round_is_launched_at_a_first_observation_in_a_federation_or_over_suspect_metadata() {
    type Change = fn(&mut World);
    let cases: [(Change, &str); 4] = [
        (|it| it.edit(|status| status.evidence = CatchUpRecord::default()), "began to collect evidence"),
        // Another release has followed an outage meanwhile.
        (
            |it| it.edit(|status| status.disruption.as_mut().unwrap().disturbed_at = None),
            "began to collect evidence",
        ),
        (|it| it.is_federated = true, "no effect in a federation"),
        (|it| it.suspects_metadata = true, "may have lost metadata"),
    ];
    for (change, says) in cases {
        let mut world = World::after(MISSED_BLOCK);
        change(&mut world);
        world.until(|it| it.message.contains(says));
        assert!(world.until(|it| it.reason != "CatchingUp") >= 1390, "{says}");
        assert_eq!(world.rounds, 0, "{says}");
    }
}

#[test]
fn a_site_without_a_status_gets_a_round_only_if_it_is_empty() {
    for is_empty in [false, true] {
        let mut world = World::new(None);
        world.garage.acknowledged.retain(|_| !is_empty);
        world.garage.nodes.iter_mut().for_each(|node| node.rows.retain(|_| !is_empty));
        world.edit(|status| *status = Status::default());
        world.reconcile();
        assert_eq!((world.until_reason("AllCaughtUp") < 1390, world.rounds), (is_empty, is_empty.into()));
    }
}

#[test]
fn a_link_that_keeps_failing_gets_six_rounds_until_the_next_outage() {
    let mut world = World::after(MISSED_BLOCK);
    for _ in 0..10 {
        (0..8).for_each(|_| world.pass(TICK));
        world.garage.write(Kind::Block, 0, &[]);
        world.suffer(Fault::Timeout);
    }
    assert_eq!(world.rounds, 6);
    world.suffer(MISSED_BLOCK);
    assert_eq!(world.under_writes_until("QuorumIntact"), 210);
}

/// After a hold, no round delivers the write either.
#[test]
fn a_write_that_is_missed_during_the_tables_turns_keeps_the_quiet_period() {
    for is_missed in [false, true] {
        let mut world = World::after(Fault::EmptiedDuringHold);
        world.pass(TICK);
        world.suffer(Fault::Proof(false));
        world.pass(TICK);
        if is_missed {
            world.suffer(Fault::Timeout);
        }
        assert_eq!(world.until(|it| it.verified_at().is_some()) > 670, is_missed);
    }
}

#[test]
fn a_queue_that_looks_empty_once_does_not_excuse_a_read_only_disk() {
    for reconciles in 0..6 {
        let mut world = World::after(Fault::SlowDeferredWorker);
        (0..reconciles).for_each(|_| world.pass(TICK));
        world.suffer(Fault::ReturnsReadOnly);
        world.until_reason("BlocksMissing");
    }
}

#[test]
fn only_the_first_crash_of_a_member_gets_the_short_wait() {
    let mut world = World::new(None);
    for (uptime, is_short) in [(0, true), (1500, true), (300, false)] {
        (0..uptime / TICK).for_each(|_| world.pass(TICK));
        world.garage.crash(C);
        world.reconcile();
        assert_eq!(world.until_reason("AllCaughtUp") < 1390, is_short, "{uptime}");
    }
}

#[test]
fn a_site_with_a_gateway_waits_until_it_has_reconnected() {
    let mut world = World::after(Fault::IdleGateway(Kind::Inline));
    world.until(|it| it.message.contains("gateways have reconnected"));
    assert!(world.until_reason("AllCaughtUp") <= 120);
}

/// As when `--end-early` is added to a command that resumes its proof.
#[test]
fn a_watch_that_begins_during_a_proof_keeps_the_quiet_period() {
    for (joins_after, is_early) in [(0, true), (1, false)] {
        let (mut world, mut watch, settings) = (World::new(None), QueueWatch::default(), Settings::default());
        let (begun, mut record) = (world.garage.now, world.status().proof.clone());
        for observation in 0.. {
            let ((view, pages), now) = (world.garage.observe(), time(world.garage.now));
            let site = proof::Site { token: Some("1".to_owned()), ..world.garage.site() };
            let step = if observation < joins_after {
                proof::step(&site, &view, record.as_ref(), now, &settings)
            } else {
                prove(&mut watch, &site, &view, &pages, record.as_ref(), now, &settings)
            };
            record = step.redundancy;
            world.launch_repairs(&step.actions, &mut record);
            if verified_at(record.as_ref()).is_some() || observation > 200 {
                break;
            }
            world.garage.advance(TICK);
        }
        assert!(verified_at(record.as_ref()).is_some());
        assert_eq!(world.garage.now - begun < 670, is_early);
    }
}

#[test]
fn a_doubt_ends_when_the_site_has_caught_up() {
    let mut world = World::after(Fault::EmptiedDuringHold);
    assert!(world.until_reason("AllCaughtUp") >= 1390);
    world.suffer(MISSED_BLOCK);
    assert_eq!(world.under_writes_until("QuorumIntact"), 210);
}

#[test]
fn a_proof_ends_early_on_an_idle_site_but_not_after_missed_writes() {
    let mut world = World::after(MISSED_UPLOAD);
    world.until_reason("AllCaughtUp");
    world.suffer(Fault::Proof(false));
    assert!(world.until(|it| it.verified_at().is_some()) < 670);
    world.suffer(Fault::Timeout);
    assert!(world.until(|it| it.verified_at().is_some()) >= 1390);
}

/// The site has no block, whose check would outlast Garage's periodic sync.
#[test]
fn a_new_identity_has_the_skipped_tables_unless_their_sync_has_failed() {
    for (is_missed, bug, is_early) in
        [(false, None, true), (true, None, false), (true, Some(Bug::IgnoreFailedRefill), true)]
    {
        let mut world = World::new(bug);
        world.garage.acknowledged.clear();
        world.garage.nodes.iter_mut().for_each(|node| node.rows.clear());
        world.garage.write(Kind::Upload, 0, &[]);
        world.suffer(Fault::NewIdentity(is_missed));
        assert_eq!(world.until_reason("AllCaughtUp") < 720, is_early, "{is_missed} {bug:?}");
        assert_eq!(world.broken.contains(CAUGHT_UP), bug.is_some());
    }
}

#[test]
fn every_record_is_read_back_and_one_of_another_release_counts_as_empty() {
    let read = |mode: &str, record| {
        let cluster = json!({"metadata": {}, "spec": {"catchUp": mode}, "status": {"catchUp": record}});
        CatchUpRecord::of(&holdfast_crds::resources::parse::cluster(&cluster).unwrap())
    };
    let mut world = World::after(Fault::VanishedPod(Kind::KeyDeletion));
    world.until(|it| {
        assert_eq!(read("Evidence", json!(it.status().evidence)).as_ref(), Some(&it.status().evidence));
        it.reason == "AllCaughtUp"
    });
    assert_eq!(read("Evidence", json!({"history": {"doubts": ["Later"]}})), Some(CatchUpRecord::default()));
    assert_eq!(read("Timers", json!({})), None);
    let id = world.garage.nodes[C].id();
    let node = json!({"refused": 1, "referencesReceived": 2, "bytesWritten": 3, "mustStore": true, "seenEmpty": 1, "hasRestarted": true});
    let earlier = read("Evidence", json!({"history": {"doubts": ["Hold"], "nodes": {id.to_string(): node}}}));
    assert_eq!(earlier.unwrap().history.unwrap().nodes[&id].refused, 1);
}
