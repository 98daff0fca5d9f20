//! How fast a member fetches its missing blocks, and that Garage's settings are restored afterwards.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::operations::replace_disk::successor::HANDING_OVER;
use holdfast_crds::resources::node::Refill;
use holdfast_crds::resources::spec::RefillSpeed;
use jiff::{SignedDuration, Timestamp};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::world::{World, id, now};
use crate::act::{Action, Kind};
use crate::observe::{BlockError, BlockErrors, Observation, Requests, Silence, WorkerState};
use crate::site::runtime::speed::needs_variables;
use crate::site::{Input, SitePlan};
use crate::site_plan::step;

const MEMBER: u8 = 0x33;

/// A settled site in which one member has this many pending block checks.
fn site(blocks: u64) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world.queues = BTreeMap::from([(id(0x11), 40), (id(0x22), 30), (id(MEMBER), blocks)]);
    // So that clients are watched.
    world.requests = world.queues.keys().map(|id| (*id, Requests::default())).collect();
    world
}

fn set(world: &World, name: &str) -> String {
    world.variables.get(&(id(MEMBER), name.to_owned())).cloned().unwrap_or_default()
}

/// Worker count and tranquility of the member; empty where nobody set them.
fn settings(world: &World) -> [String; 2] {
    ["resync-worker-count", "resync-tranquility"].map(|name| set(world, name))
}

fn refill(world: &World) -> Option<Refill> {
    let nodes = world.of(Kind::GarageNode);
    let mut refills = nodes.iter().map(|node| &node["status"]["refill"]).filter(|refill| !refill.is_null());
    let refill = refills.next().map(|refill| serde_json::from_value(refill.clone()).unwrap());
    assert!(refills.next().is_none(), "one member is behind");
    refill
}

fn is_set(action: &Action) -> bool {
    matches!(action, Action::SetWorkerVariable { .. })
}

#[test]
fn a_member_that_lacks_many_blocks_is_sped_up_once_that_is_stored_and_slowed_when_it_has_them() {
    let mut world = site(2000);
    let planned = world.plan();
    assert!(!planned.actions.iter().any(is_set), "{:?}", planned.actions);
    world.settle();
    assert_eq!(settings(&world), ["8", "0"]);
    let written = refill(&world).unwrap();
    assert_eq!((written.node_id, written.speed), (id(MEMBER), RefillSpeed::Fast));
    assert_eq!(world.plan().wake_after, Some(SignedDuration::from_secs(5)));
    // Nearly there, and idle for the moment: its last checks are not made yet.
    world.queues.insert(id(MEMBER), 400);
    world.settle();
    assert_eq!(settings(&world), ["8", "0"]);
    // It has as many pending checks as its peers, all caused by client writes.
    world.queues.insert(id(MEMBER), 45);
    world.settle();
    assert_eq!((settings(&world), refill(&world)), (["1".to_owned(), "2".to_owned()], None));
}

/// A client that writes one object again and again keeps its block in the queues of some nodes, and not in those of all.
#[test]
fn a_refill_ends_although_clients_keep_a_few_blocks_in_its_queue_and_none_in_a_peers() {
    for (queues, ends) in [([0, 1, 1], true), ([0, 0, 20], true), ([0, 0, 21], false), ([0, 400, 400], false)]
    {
        let mut world = site(2000);
        world.settle();
        world.queues = [0x11, 0x22, MEMBER].map(id).into_iter().zip(queues).collect();
        world.settle();
        assert_eq!(settings(&world), if ends { ["1", "2"] } else { ["8", "0"] }, "{queues:?}");
    }
}

#[test]
fn nothing_is_changed_for_few_blocks_nor_for_what_clients_write_everywhere() {
    for queues in [[0, 0, 500], [3000, 2500, 9000], [0, 9000, 9000]] {
        let mut world = site(0);
        world.queues = [0x11, 0x22, MEMBER].map(id).into_iter().zip(queues).collect();
        let behind: Vec<NodeId> = world
            .queues
            .iter()
            .filter(|(_, queue)| queues[0] == 0 && **queue > 500)
            .map(|(id, _)| *id)
            .collect();
        world.settle();
        let changed: std::collections::BTreeSet<NodeId> = world.variables.keys().map(|(id, _)| *id).collect();
        assert!(changed.iter().eq(&behind), "{queues:?}: {changed:?}");
    }
    // Who has a larger disk has more of what is written.
    let mut world = site(9000);
    world.queues = BTreeMap::from([(id(0x11), 1000), (id(0x22), 1000), (id(MEMBER), 9000)]);
    world.layout.roles.get_mut(&id(MEMBER)).unwrap().capacity = Some(16 << 40);
    assert!(
        !world.plan().actions.iter().any(
            |action| matches!(action, Action::MergeStatus { status, .. } if !status["refill"].is_null())
        )
    );
}

#[test]
fn what_is_not_observed_changes_no_speed() {
    let mut world = site(2000);
    world.settle();
    let peers = world.queues.clone();
    world.queues.clear();
    assert!(!world.plan().actions.iter().any(is_set));
    world.queues = peers;
    world.queues.retain(|node, _| *node == id(MEMBER));
    world.queues.insert(id(MEMBER), 0);
    assert!(!world.plan().actions.iter().any(is_set), "nobody to compare with");
    assert!(refill(&world).is_some());
}

/// The identities that are sped up, after reconciles that change nothing but the speed.
fn sped_up(site: &mut Watched, state: WorkerState) -> Vec<NodeId> {
    let is_record = |action: &Action| matches!(action, Action::MergeStatus { status, .. } if status.get("refill").is_some());
    for _ in 0..3 {
        let mut observation = site.world.observe();
        observation.garage.workers.values_mut().for_each(|list| list.as_mut().unwrap()[0].state = state);
        for id in needs_variables(&observation.kubernetes, &observation.garage) {
            let defaults = [("resync-worker-count", "1"), ("resync-tranquility", "2")];
            let defaults = defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
            observation.garage.worker_variables.entry(id).or_insert_with(|| defaults.into());
        }
        let actions = site.plan(&observation).actions;
        actions.iter().filter(|it| is_set(it) || is_record(it)).for_each(|action| site.world.perform(action));
    }
    site.world.variables.iter().filter(|(_, value)| *value == "8").map(|((id, _), _)| *id).collect()
}

#[test]
fn a_handover_speeds_up_the_old_member_and_a_successor_that_has_no_peer() {
    let (old, successor) = (id(0x11), id(MEMBER));
    let mut site = Watched { world: site(9000), before: BTreeMap::new(), at: now() };
    site.world.layout.roles.remove(&id(0x22));
    site.world.layout.roles.get_mut(&old).unwrap().capacity = None;
    assert_eq!(sped_up(&mut site, WorkerState::Busy), [], "clients fill the queue of a single node too");

    site.world.layout.roles.get_mut(&old).unwrap().tags.push(HANDING_OVER.to_owned());
    assert_eq!(sped_up(&mut site, WorkerState::Idle), [], "no check is due yet");
    assert_eq!(sped_up(&mut site, WorkerState::Busy), [successor]);
    site.world.queues.extend([(old, 9000), (successor, 0)]);
    assert_eq!(
        sped_up(&mut site, WorkerState::Busy),
        [old, successor],
        "the proof will queue every block again"
    );

    // A cancellation exchanges the roles, and ends with the old member alone.
    let storage = site.world.layout.roles[&successor].clone();
    site.world.layout.roles = BTreeMap::from([(old, storage)]);
    assert!(!sped_up(&mut site, WorkerState::Busy).contains(&old));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    /// After a crash at any point, the operator has only the status, and Garage has the settings on its disk.
    #[test]
    fn killed_after_any_write_the_settings_are_put_back(picks in prop::collection::vec(0usize..8, 1..20), stop in 0u32..6) {
        let mut world = site(2000);
        let mut next = picks.iter().cycle();
        for _ in 0..stop {
            let planned = world.plan();
            if let Some(action) = planned.actions.get(next.next().unwrap() % planned.actions.len().max(1)) {
                world.perform(&action.clone());
            }
        }
        world.queues.insert(id(MEMBER), 0);
        world.settle_crashing(|_| *next.next().unwrap());
        prop_assert!(refill(&world).is_none());
        let [count, tranquility] = settings(&world);
        prop_assert!(["", "1"].contains(&count.as_str()) && ["", "2"].contains(&tranquility.as_str()));
    }
}

#[test]
fn a_value_that_somebody_set_meanwhile_stays() {
    let mut world = site(2000);
    world.settle();
    world.variables.insert((id(MEMBER), "resync-worker-count".to_owned()), "5".to_owned());
    world.settle();
    assert_eq!(settings(&world), ["5", "0"]);
    world.queues.insert(id(MEMBER), 0);
    world.settle();
    assert_eq!(settings(&world), ["5", "2"]);
}

fn ask(world: &mut World, workers: Value) {
    world.edit(Kind::GarageCluster, "site-a", |cluster| cluster["spec"]["workers"] = workers);
}

#[test]
fn what_the_spec_names_is_set_by_the_spec_alone_also_when_it_comes_later() {
    let mut world = site(2000);
    ask(&mut world, json!({"resyncWorkerCount": 3}));
    world.settle();
    assert_eq!(settings(&world), ["3", "0"]);
    ask(&mut world, json!({"resyncWorkerCount": 3, "resyncTranquility": 1}));
    world.settle();
    assert_eq!(settings(&world), ["3", "1"]);
    world.queues.insert(id(MEMBER), 0);
    world.settle();
    assert_eq!((settings(&world), refill(&world)), (["3".to_owned(), "1".to_owned()], None));
}

#[test]
fn a_site_may_ask_for_a_slow_refill_or_for_none_at_any_time() {
    let mut world = site(2000);
    ask(&mut world, json!({"refillSpeed": "Slow"}));
    world.settle();
    assert_eq!(settings(&world), ["2", "1"]);
    ask(&mut world, json!({"refillSpeed": "Off"}));
    world.settle();
    assert_eq!((settings(&world), refill(&world)), (["1".to_owned(), "2".to_owned()], None));
}

/// A site whose reconciles remember what clients had asked before.
struct Watched {
    world: World,
    before: BTreeMap<NodeId, Requests>,
    at: Timestamp,
}

impl Watched {
    /// So much later, after so many requests at each node that took so long and of which so many failed.
    fn reconcile(&mut self, seconds: i64, [answered, each, failed]: [u64; 3]) -> [String; 2] {
        self.at += SignedDuration::from_secs(seconds);
        for requests in self.world.requests.values_mut() {
            requests.answered += answered;
            requests.millis += answered * each;
            requests.failed += failed;
        }
        // The first reconcile decides, and the following ones act.
        for _ in 0..3 {
            let observation = self.world.observe();
            let planned = self.plan(&observation);
            planned.actions.iter().for_each(|action| self.world.perform(action));
            self.before = planned.requests;
        }
        settings(&self.world)
    }

    fn plan(&self, observation: &Observation) -> SitePlan {
        let mut memory = self.world.memory(observation);
        memory.requests.clone_from(&self.before);
        let settings = &self.world.settings;
        step(&Input { observation, memory: &memory, held: None, settings, entropy: &[0; 32] }, 0, self.at)
    }
}

#[test]
fn a_refill_goes_down_at_once_when_clients_suffer_and_up_after_ten_minutes() {
    let mut site = Watched { world: site(2000), before: BTreeMap::new(), at: now() };
    assert_eq!(site.reconcile(5, [1000, 20, 0]), ["8", "0"]);
    assert_eq!(refill(&site.world).unwrap().request_millis, Some(20));
    assert_eq!(site.reconcile(5, [100, 39, 0]), ["8", "0"], "less than twice as long");
    assert_eq!(site.reconcile(5, [5, 900, 0]), ["8", "0"], "few requests say nothing");
    assert_eq!(site.reconcile(5, [1000, 60, 0]), ["2", "1"], "three times as long");
    assert_eq!(site.reconcile(5, [100, 20, 0]), ["2", "1"]);
    assert_eq!(site.reconcile(600, [100, 20, 0]), ["8", "0"]);
    assert_eq!(site.reconcile(5, [100, 20, 5]), ["2", "1"], "errors");
    assert_eq!(site.reconcile(5, [100, 20, 5]), ["1", "2"]);
    // What they take without us is the new measure: clients may ask for more today.
    assert_eq!(site.reconcile(595, [100, 70, 0]), ["1", "2"]);
    assert_eq!(site.reconcile(5, [100, 70, 0]), ["2", "1"]);
    assert_eq!(site.reconcile(5, [100, 90, 0]), ["2", "1"]);
}

#[test]
fn blocks_that_failed_while_a_garage_started_keep_its_refill_going_and_lost_ones_do_not() {
    let listed = |refcount, error_count| {
        let mut errors = BlockErrors { listed: true, ..BlockErrors::counted(0) };
        let hash = "0f".repeat(32);
        errors.add(BlockError { hash, refcount, error_count, last_try_secs_ago: 1, next_try_in_secs: 59 });
        Ok(errors)
    };
    for (errors, ends) in [
        (listed(1, 1), false),
        (listed(1, 6), false),
        (listed(1, 7), true),
        (listed(0, 1), true),
        (Ok(BlockErrors::counted(2000)), false),
        (Err(Silence::TimedOut), false),
    ] {
        let mut site = Watched { world: site(2000), before: BTreeMap::new(), at: now() };
        assert_eq!(site.reconcile(5, [0; 3]), ["8", "0"]);
        let mut observation = site.world.observe();
        let garage = &mut observation.garage;
        garage.workers.get_mut(&id(MEMBER)).unwrap().as_mut().unwrap()[0].persistent_errors = Some(2000);
        garage.block_errors.insert(id(MEMBER), errors.clone());
        assert_eq!(site.plan(&observation).actions.iter().any(is_set), ends, "{errors:?}");
    }
}

#[test]
fn without_client_metrics_a_refill_is_slow() {
    let mut world = site(2000);
    world.requests.clear();
    world.settle();
    assert_eq!(settings(&world), ["2", "1"]);
}
