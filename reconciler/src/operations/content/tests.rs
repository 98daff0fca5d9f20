#![allow(clippy::unwrap_used, clippy::panic)]

use holdfast_crds::reports::conditions::{ContentReason as Reason, FullyReplicatedReason};
use holdfast_crds::reports::databases::{LossSign, SuspectedLoss};
use holdfast_crds::reports::status::{Phase, Verification};

use super::*;
use crate::observe::WorkerState;
use crate::operations::health::tests::{GONE, READ_ERROR, Scene};
use crate::operations::proof::{self, Busy, Settings};
use crate::testing::sim::garage::identity;

/// A requested proof of content. Its record is stored as JSON between two steps.
struct Run {
    scene: Scene,
    token: Option<&'static str>,
    needed_since: Option<Time>,
    stored: String,
    /// The proof of redundancy, which is valid from the beginning.
    proof: Verification,
    condition: Option<Condition>,
    due: Option<Due>,
    databases: Vec<DatabaseRecord>,
    /// The nodes in the order of their turns.
    order: Vec<usize>,
}

impl Run {
    fn new() -> Self {
        let scene = Scene::new();
        let proof =
            Verification { phase: Phase::Verified, started_at: Some(scene.now), ..Verification::default() };
        let Scene { site, view, now, .. } = &scene;
        let databases =
            proof::step(site, view, None, *now, &Settings::default()).redundancy.unwrap().databases;
        let mut order = vec![0, 1, 2];
        order.sort_by_key(|n| identity(*n));
        Self {
            scene,
            token: Some("one"),
            needed_since: None,
            stored: "null".to_owned(),
            proof,
            condition: None,
            due: None,
            databases,
            order,
        }
    }

    /// The first scrub is running. Returns its node.
    fn started() -> (Self, usize) {
        let mut run = Self::new();
        let (node, _) = run.step(5).unwrap();
        run.scene.running(node, 10);
        assert_eq!(run.step(5), None);
        (run, node)
    }

    fn record(&self) -> Option<ContentProof> {
        serde_json::from_str(&self.stored).unwrap()
    }

    fn step(&mut self, seconds: i64) -> Option<(usize, ScrubCommand)> {
        self.scene.look(seconds);
        let (Scene { site, view, now, health }, settings) = (&self.scene, Settings::default());
        let facts = Facts::read(site, view, *now, &settings);
        let facts = facts.as_ref().map_err(String::as_str);
        let input = Input {
            token: self.token,
            needed_since: self.needed_since,
            facts,
            health,
            databases: &self.databases,
            timings: &settings.timings,
            now: *now,
        };
        let mut step = step(&input, self.record().as_ref());
        self.due = due(self.token, step.record.as_ref(), *now);
        let condition = match self.proof.phase {
            Phase::Verified => proof::Condition::yes(FullyReplicatedReason::Verified, String::new()),
            _ => proof::Condition::no(FullyReplicatedReason::Verifying, String::new()),
        };
        let redundant = Redundant { verification: Some(&self.proof), condition: Some(&condition) };
        self.condition = conclude(&input, &mut step, redundant);
        self.stored = serde_json::to_string(&step.record).unwrap();
        let Action::Scrub { node, command } = step.action? else { panic!() };
        Some(((0..3).find(|n| identity(*n) == node).unwrap(), command))
    }

    fn complete(&mut self, node: usize) -> Option<(usize, ScrubCommand)> {
        self.scene.idle(node, self.scene.now);
        self.step(5)
    }

    /// Completes each scrub from this one on, and then the proof of redundancy.
    fn finish(&mut self, mut node: usize) {
        while let Some((next, _)) = self.complete(node) {
            node = next;
        }
        self.proof.started_at = self.due.map(|due| due.since);
        self.step(5);
    }

    fn says(&self, reason: Reason, words: &str) {
        let condition = self.condition.as_ref().unwrap();
        assert!(condition.reason == reason && condition.message.contains(words), "{condition:?}");
        assert_eq!(condition.is_true(), reason == Reason::Verified);
    }

    fn obstacle(&self, node: usize) -> Option<Obstacle> {
        obstacle(self.token, self.record().as_ref(), Some(identity(node)))
    }
}

const START: ScrubCommand = ScrubCommand::Start;

#[test]
fn nothing_is_scrubbed_without_a_request() {
    let mut run = Run { token: None, ..Run::new() };
    assert_eq!((run.step(5), run.record(), run.obstacle(0), run.condition), (None, None, None, None));
}

#[test]
fn the_nodes_are_scrubbed_one_at_a_time_and_only_a_later_proof_of_redundancy_completes_it() {
    let (mut run, first) = Run::started();
    let [_, second, third] = run.order[..] else { panic!() };
    run.scene.running(first, 25);
    run.scene.corrupt(first, true);
    run.scene.corrupt(third, false);
    assert_eq!(run.step(3595), None);
    run.says(Reason::Scrubbing, "(25%); 0 of 3 nodes done; found 1 corrupt block on node");
    run.says(Reason::Scrubbing, "need about 11 hours more");
    assert_eq!((run.complete(first), run.complete(second)), (Some((second, START)), Some((third, START))));
    assert_eq!((run.due, run.complete(third)), (None, None));
    assert_eq!((run.step(5), run.due.unwrap().trigger), (None, Trigger::Content));
    run.says(Reason::Verifying, "scrubbed 3 storage nodes");
    assert_eq!(run.obstacle(0), Some(Obstacle::Unfinished));

    (run.proof.started_at, run.proof.phase) = (Some(run.scene.now), Phase::Idle);
    run.step(5);
    run.says(Reason::Interrupted, "has stopped");
    run.proof.phase = Phase::Verified;
    run.step(5);
    run.says(Reason::Verified, "the content of every block was read");
    assert_eq!(run.condition.as_ref().unwrap().message.matches("1 corrupt block").count(), 2);
    assert_eq!((run.step(5), run.due, run.obstacle(0)), (None, None, None));
}

#[test]
fn a_proof_that_began_before_it_was_needed_starts_again_once() {
    let (mut run, node) = Run::started();
    run.finish(node);
    run.says(Reason::Verified, "the content of every block was read");
    run.needed_since = Some(run.scene.now);
    let (node, _) = run.step(5).unwrap();
    let started_at = run.record().unwrap().started_at;
    run.finish(node);
    run.says(Reason::Verified, "the content of every block was read");
    assert!(Some(started_at) > run.needed_since && run.record().unwrap().started_at == started_at);
}

#[test]
fn a_scrub_that_is_ignored_or_cancelled_is_not_complete() {
    let (mut run, node) = Run::started();
    run.scene.idle(node, Time::new(jiff::Timestamp::UNIX_EPOCH));
    for _ in 0..2 {
        assert_eq!((run.step(5), run.step(600)), (None, Some((node, START))));
    }
    run.step(600);
    let (next, _) = run.step(5).unwrap();
    run.finish(next);
    run.says(Reason::ScrubFailed, "did not start or was cancelled");
}

#[test]
fn a_scrub_that_was_already_running_does_not_count() {
    let mut run = Run::new();
    (0..3).for_each(|node| run.scene.running(node, 99));
    assert_eq!(run.step(5), None);
    run.says(Reason::Waiting, "an earlier scrub");
    assert_eq!(run.complete(2), Some((2, START)));
    run.scene.running(2, 5);
    run.scene.scrub(2).freeform = vec!["Scrub paused, resumes at 2030-01-01T00:00:00.000Z".to_owned()];
    assert_eq!(run.step(600), None);
    run.says(Reason::Waiting, "scrub resume");
}

#[test]
fn a_read_error_fails_its_node_which_may_still_be_replaced() {
    let (mut run, node) = Run::started();
    run.scene.fail(node, GONE);
    assert_eq!(run.step(5), None);
    run.scene.fail(node, READ_ERROR);
    assert_eq!(run.complete(node), Some((node, ScrubCommand::Cancel)));
    let (next, _) = run.step(5).unwrap();
    run.finish(next);
    run.says(Reason::ScrubFailed, READ_ERROR);
    assert!(run.obstacle(node).is_none() && matches!(run.obstacle(next), Some(Obstacle::Unread(..))));
    run.token = None;
    assert_eq!((run.obstacle(next), run.step(5), run.condition), (None, None, None));
}

#[test]
fn an_old_error_is_not_counted_and_one_that_another_may_hide_repeats_the_scrub() {
    let mut run = Run::new();
    (0..3).for_each(|node| run.scene.fail(node, READ_ERROR));
    let (node, _) = run.step(5).unwrap();
    run.scene.fail(node, READ_ERROR);
    run.scene.fail(node, GONE);
    assert_eq!(run.complete(node), Some((node, START)));
    run.finish(node);
    run.says(Reason::Verified, "");
}

#[test]
fn a_scrub_is_repeated_once_its_corrupt_blocks_are_fetched_again_or_have_had_time_for_it() {
    type Fetching = fn(&mut Scene, usize, bool);
    let has_failed: Fetching = |scene, node, is_so| {
        scene.view.block_errors.get_mut(&identity(node)).unwrap().as_mut().unwrap().missing = is_so.into();
    };
    let is_queued: Fetching = |scene, node, is_so| {
        let resync = scene.workers(node).iter_mut().find(|it| it.name == "Block resync worker #1");
        resync.unwrap().state = if is_so { WorkerState::Busy } else { WorkerState::Idle };
    };
    for (fetching, seconds, stays) in
        [(has_failed, 60, false), (is_queued, 60, false), (has_failed, 1800, true)]
    {
        let (mut run, node) = Run::started();
        fetching(&mut run.scene, node, true);
        run.scene.fail(node, GONE);
        run.scene.fail(node, GONE);
        assert_eq!((run.complete(node), run.step(600)), (None, None));
        run.says(Reason::Waiting, "to fetch its missing blocks");
        fetching(&mut run.scene, node, stays);
        assert_eq!(run.step(seconds), Some((node, START)));
        run.finish(node);
        run.says(Reason::Verified, "");
    }
}

#[test]
fn a_scrub_survives_a_restart_unless_it_ran_unobserved_before_it() {
    for (seconds, percent, is_repeated) in [(30, 40, false), (3600, 9, false), (3600, 40, true)] {
        let (mut run, node) = Run::started();
        run.scene.restart(node);
        run.scene.running(node, percent);
        assert_eq!(run.step(seconds), None);
        assert_eq!(run.complete(node).unwrap().0 == node, is_repeated, "{seconds} {percent}");
    }
}

#[test]
fn no_scrub_starts_during_another_operation_and_a_node_that_is_down_is_left_for_last() {
    let mut run = Run::new();
    let [first, second, third] = run.order[..] else { panic!() };
    run.scene.site.busy = Some(Busy { what: "maintenance.suspended is set".to_owned(), moves_data: false });
    assert_eq!(run.step(5), None);
    run.says(Reason::Waiting, "suspended");
    run.scene.site.busy = None;
    run.scene.set_up(first, false);
    assert_eq!((run.step(5), run.complete(second)), (Some((second, START)), Some((third, START))));
    assert_eq!((run.complete(third), run.due), (None, None));
    run.says(Reason::Waiting, "to be up");
    run.scene.set_up(first, true);
    assert_eq!(run.step(5), Some((first, START)));
}

#[test]
fn a_member_that_was_out_of_service_is_scrubbed_again() {
    let (mut run, first) = Run::started();
    let (second, _) = run.complete(first).unwrap();
    (run.scene.site.serviced, run.scene.site.is_out) = (Some(identity(first)), true);
    assert_eq!(run.complete(second), None);
    run.says(Reason::Waiting, "out of service");
    (run.scene.site.serviced, run.scene.site.is_out) = (None, false);
    assert_eq!(run.step(5), Some((first, START)));
}

#[test]
fn a_read_error_outlives_a_hold_and_a_good_result_does_not() {
    let (mut run, node) = Run::started();
    run.scene.fail(node, READ_ERROR);
    run.step(5);
    let (next, _) = run.step(5).unwrap();
    run.finish(next);
    let hold = |run: &mut Run, node| {
        (run.scene.site.serviced, run.scene.site.is_out) = (Some(identity(node)), true);
        run.step(5);
        (run.scene.site.serviced, run.scene.site.is_out) = (None, false);
        assert_eq!(run.step(5), None);
    };
    hold(&mut run, node);
    run.says(Reason::ScrubFailed, READ_ERROR);
    assert!(matches!(run.obstacle(next), Some(Obstacle::Unread(..))));

    let (mut run, node) = Run::started();
    run.finish(node);
    hold(&mut run, node);
    run.says(Reason::Outdated, "was out of service");
}

#[test]
fn no_scrub_replaces_a_date_that_may_show_lost_metadata() {
    let mut run = Run::new();
    let intact = std::mem::take(&mut run.databases);
    assert_eq!(run.step(5), None);
    run.databases.clone_from(&intact);
    let (seen, since) = (intact[0].intact.clone().unwrap(), run.scene.now);
    run.databases[0].suspected_loss =
        Some(SuspectedLoss { sign: LossSign::UnaccountedData, since, seen, leap: None });
    assert_eq!(run.step(5), None);
    run.says(Reason::Waiting, "metadata may be lost");
    run.databases = intact;
    assert!(run.step(5).is_some());
}

#[test]
fn a_block_that_was_skipped_under_load_repeats_the_scrub_and_is_no_fault_of_the_disk() {
    let (mut run, node) = Run::started();
    run.scene.fail(node, "read block: read_semaphore acquire timeout");
    assert_eq!(run.complete(node), Some((node, START)));
    assert!(run.scene.health.iter().all(|record| record.failing_workers.is_empty()));
}

#[test]
fn a_node_without_a_scrub_worker_fails() {
    let mut run = Run::new();
    (0..3).for_each(|node| drop(run.scene.workers(node).pop()));
    assert_eq!(run.step(5), None);
    run.says(Reason::ScrubFailed, "disableScrub");
}

#[test]
fn a_withdrawn_or_new_request_cancels_the_scrub() {
    for token in [None, Some("two")] {
        let (mut run, node) = Run::started();
        run.token = token;
        assert_eq!(run.obstacle(node).is_some(), token.is_some());
        assert_eq!(run.step(5), Some((node, ScrubCommand::Cancel)));
        assert_eq!(run.record().map(|record| record.request_token).as_deref(), token);
    }
}

#[test]
fn a_result_is_outdated_by_corruption_a_lost_proof_a_new_node_and_age() {
    type Change = fn(&mut Run);
    let changes: [(Change, &str); 4] = [
        (|run| run.scene.corrupt(1, false), "corrupt block since"),
        (|run| run.proof.phase = Phase::Idle, "no longer verified"),
        (
            |run| run.stored = run.stored.replace(&identity(1).to_string(), &identity(9).to_string()),
            "has joined",
        ),
        (|run| run.scene.now = run.scene.now.plus_seconds(46 * 86_400), "45 days ago"),
    ];
    for (change, words) in changes {
        let (mut run, node) = Run::started();
        run.finish(node);
        run.says(Reason::Verified, "");
        change(&mut run);
        assert_eq!(run.step(5), None);
        run.says(Reason::Outdated, words);
    }
}
