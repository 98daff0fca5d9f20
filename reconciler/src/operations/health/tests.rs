#![allow(clippy::unwrap_used, clippy::panic)]

use holdfast_crds::reports::status::Time;
use proptest::prelude::*;

use super::*;
use crate::observe::{GarageView, Silence};
use crate::operations::proof::{PodFacts, Settings, Site, SiteRole};
use crate::testing::sim::garage::identity;
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::world::time;
use crate::testing::sim::{Garage, GarageVersion, World};

pub(crate) const READ_ERROR: &str = "IO error: Input/output error (os error 5)";
pub(crate) const GONE: &str = "block 0a1b2c3d4e5f6a7b not found on node";

/// A healthy site of three, whose reports a test changes.
pub(crate) struct Scene {
    pub site: Site,
    pub view: GarageView,
    pub now: Time,
    pub health: Vec<MemberHealth>,
}

impl Scene {
    pub(crate) fn new() -> Self {
        let mut world = World::new(Garage::new(7, GarageVersion::V250, 3, 0), SiteRole::Unset);
        let view = observe(&mut world.garage, true, ReadFault::None);
        let mut scene = Self { site: world.site, view, now: time(1_000_000), health: Vec::new() };
        for n in 0..3 {
            let workers = scene.workers(n);
            workers.retain(|worker| worker.name != holdfast_crds::reports::health::SCRUB_WORKER);
            workers.push(Worker {
                id: 999,
                name: holdfast_crds::reports::health::SCRUB_WORKER.into(),
                persistent_errors: Some(0),
                ..workers[0].clone()
            });
            scene.idle(n, Time::new(jiff::Timestamp::UNIX_EPOCH));
            scene.restart(n);
        }
        scene
    }

    pub(crate) fn workers(&mut self, n: usize) -> &mut Vec<Worker> {
        self.view.workers.get_mut(&identity(n)).unwrap().as_mut().unwrap()
    }

    pub(crate) fn scrub(&mut self, n: usize) -> &mut Worker {
        self.workers(n).last_mut().unwrap()
    }

    pub(crate) fn idle(&mut self, n: usize, last: Time) {
        let scrub = self.scrub(n);
        (scrub.progress, scrub.freeform) = (None, vec![format!("Last scrub completed at {last}")]);
    }

    pub(crate) fn running(&mut self, n: usize, percent: u8) {
        let scrub = self.scrub(n);
        (scrub.progress, scrub.freeform) = (Some(format!("{percent}.60%")), Vec::new());
    }

    pub(crate) fn fail(&mut self, n: usize, error: &str) {
        let scrub = self.scrub(n);
        scrub.errors += 1;
        (scrub.last_error, scrub.last_error_secs_ago) = (Some(error.to_owned()), Some(1));
    }

    pub(crate) fn restart(&mut self, n: usize) {
        let restarts = self.site.pods.get(&identity(n)).map_or(0, |pod| pod.restarts + 1);
        self.site.pods.insert(identity(n), PodFacts { uid: "pod".to_owned(), restarts, started_at: None });
        self.view.corrupt_blocks.insert(identity(n), 0);
        let scrub = self.scrub(n);
        (scrub.errors, scrub.last_error, scrub.last_error_secs_ago) = (0, None, None);
    }

    pub(crate) fn set_up(&mut self, n: usize, is_up: bool) {
        self.view.core.as_mut().unwrap().nodes.get_mut(&identity(n)).unwrap().is_up = is_up;
    }

    pub(crate) fn corrupt(&mut self, n: usize, by_scrub: bool) {
        *self.view.corrupt_blocks.get_mut(&identity(n)).unwrap() += 1;
        *self.scrub(n).persistent_errors.as_mut().unwrap() += u64::from(by_scrub);
    }

    /// One observation, so many seconds after the last.
    pub(crate) fn look(&mut self, seconds: i64) -> MemberHealth {
        self.now = self.now.plus_seconds(seconds);
        let facts = Facts::read(&self.site, &self.view, self.now, &Settings::default());
        self.health = follow(facts.as_ref().ok(), &self.health);
        self.health.iter().find(|record| record.node_id == identity(0)).unwrap().clone()
    }
}

#[test]
fn corrupt_blocks_of_reads_and_scrubs_are_counted_once_and_survive_a_restart() {
    let mut scene = Scene::new();
    assert_eq!((scene.look(0).corrupt_blocks, scene.look(0).last_corruption_at), (Some(0), None));
    // The scrub worker is read after the metrics page.
    scene.scrub(0).persistent_errors = Some(10);
    assert_eq!(scene.look(5).corrupt_blocks, Some(10));
    scene.view.corrupt_blocks.insert(identity(0), 12);
    let found = scene.look(5);
    assert_eq!((found.corrupt_blocks, found.last_corruption_at), (Some(12), Some(scene.now)));
    scene.restart(0);
    assert_eq!(scene.look(5).last_corruption_at, found.last_corruption_at);
    scene.corrupt(0, false);
    assert_eq!(scene.look(5).corrupt_blocks, Some(13));
}

proptest! {
    /// Events: a read finds a block, a scrub finds one, Garage restarts, the operator looks.
    #[test]
    fn the_count_lacks_only_reads_that_a_restart_has_hidden(events in prop::collection::vec(0..4_u8, 0..40)) {
        let mut scene = Scene::new();
        let (mut truth, mut by_scrubs, mut last, mut is_exact, mut is_seen) = (0, 0, 0, true, true);
        for event in events.into_iter().chain([3]) {
            match event {
                0 | 1 => {
                    scene.corrupt(0, event == 1);
                    (truth, by_scrubs, is_seen) = (truth + 1, by_scrubs + i64::from(event), false);
                }
                2 => {
                    scene.restart(0);
                    is_exact &= is_seen;
                }
                _ => {
                    let count = scene.look(5).corrupt_blocks.unwrap();
                    prop_assert!(by_scrubs.max(last) <= count && count <= truth && (!is_exact || count == truth));
                    (last, is_seen) = (count, true);
                }
            }
        }
    }
}

#[test]
fn a_count_that_cannot_be_read_is_unknown_and_a_silent_node_keeps_its_values() {
    let mut scene = Scene::new();
    scene.view.corrupt_blocks.clear();
    let scrub = scene.workers(0).pop().unwrap();
    let disabled = scene.look(0);
    assert_eq!((disabled.corrupt_blocks, disabled.scrub), (None, Some(ScrubState::Disabled)));
    assert_eq!(disabled.is_scrub_overdue(scene.now.plus_seconds(999 * 86_400)), None);
    scene.workers(0).push(Worker { persistent_errors: Some(3), ..scrub });
    let seen = scene.look(5);
    scene.view.workers.insert(identity(0), Err(Silence::TimedOut));
    assert_eq!(scene.look(5), MemberHealth { observed: false, corrupt_blocks: Some(3), ..seen });
    assert!(follow(None, &scene.health).iter().all(|record| !record.observed));
}

#[test]
fn a_scrub_is_overdue_after_45_days_also_if_there_never_was_one_or_one_is_running() {
    let mut scene = Scene::new();
    let overdue = |scene: &mut Scene, days: i64| scene.look(days * 86_400).is_scrub_overdue(scene.now);
    assert_eq!((overdue(&mut scene, 0), overdue(&mut scene, 45)), (Some(false), Some(false)));
    assert!(overdue(&mut scene, 1) == Some(true) && scene.look(0).never_scrubbed);
    let completed = scene.now;
    scene.idle(0, completed);
    assert_eq!(overdue(&mut scene, 1), Some(false));
    scene.running(0, 40);
    assert_eq!((overdue(&mut scene, 45), scene.look(0).last_scrub_at), (Some(true), Some(completed)));
}

#[test]
fn a_worker_fails_by_its_own_errors_and_not_by_those_of_a_node_that_is_down() {
    let mut scene = Scene::new();
    let failing =
        |scene: &mut Scene| scene.look(5).failing_workers.into_iter().map(|it| it.name).collect::<Vec<_>>();
    scene.fail(0, GONE);
    assert_eq!(failing(&mut scene), [""; 0]);
    for worker in scene.workers(0).iter_mut().filter(|worker| worker.name.starts_with("object ")) {
        worker.consecutive_errors = 2;
    }
    assert_eq!(failing(&mut scene), ["object Merkle", "object sync", "object queue"]);
    scene.set_up(2, false);
    assert_eq!(failing(&mut scene), ["object Merkle"]);
    scene.fail(0, READ_ERROR);
    assert_eq!(scene.look(5).failing_workers[1].error.as_deref(), Some(READ_ERROR));
    // A later harmless error does not hide it.
    scene.fail(0, GONE);
    assert_eq!(scene.look(5).failing_workers[1].error.as_deref(), Some(READ_ERROR));
    scene.scrub(0).last_error_secs_ago = Some(READ_ERROR_SHOWN);
    assert_eq!(failing(&mut scene), ["object Merkle"]);
}
