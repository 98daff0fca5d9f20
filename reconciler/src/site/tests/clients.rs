//! Which members clients are sent to.

use std::collections::BTreeMap;

use holdfast_crds::ids::NodeId;
use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::world::{World, id, now};
use crate::act::Kind;
use crate::garage::{FULL_TABLES, WorkerState};
use crate::observe::{GarageView, Observation, PeerView, Silence};
use crate::site::resources::clients::{Seen, is_unsure};
use crate::site::{Input, SitePlan};
use crate::site_plan::step;
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::{Garage, GarageVersion, answers};

const LABEL: &str = "garage.rajsingh.info/api-serving";
const PODS: [&str; 3] = ["site-a-storage-fast-kn-1", "site-a-storage-fast-kn-2", "site-a-storage-fast-kn-3"];

/// A site, and what is remembered of its processes.
struct Site {
    world: World,
    seen: Seen,
    at: Timestamp,
    /// The pushes of the keys wait for an address that has vanished.
    pushes_hang: bool,
}

impl Site {
    fn new() -> Self {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.settle();
        Self { world, seen: Seen::new(), at: now(), pushes_hang: false }
    }

    fn plan(&self, observation: &Observation) -> SitePlan {
        let mut memory = self.world.memory(observation);
        memory.seen = self.seen.clone();
        let input = Input {
            observation,
            memory: &memory,
            held: self.world.held.as_ref(),
            settings: &self.world.settings,
            entropy: &[0; 32],
        };
        step(&input, 0, self.at)
    }

    /// One reconcile, 20 s after the last.
    fn reconcile(&mut self, change: impl FnOnce(&mut BTreeMap<NodeId, Result<PeerView, Silence>>)) {
        self.at += SignedDuration::from_secs(20);
        let mut observation = self.world.observe_views();
        let worker = |table| crate::garage::Worker {
            name: format!("{table} sync").into(),
            ..answers::worker(1, "", WorkerState::Idle, 0, Some(self.pushes_hang.into()))
        };
        observation.garage.workers = self
            .world
            .running()
            .into_iter()
            .map(|(_, id)| (id, Ok(FULL_TABLES.map(worker).into())))
            .collect();
        change(observation.garage.peer_views.as_mut().unwrap());
        let planned = self.plan(&observation);
        planned.actions.iter().for_each(|action| self.world.perform(action));
        self.seen = planned.seen;
    }

    fn passes(&mut self, count: usize) {
        (0..count).for_each(|_| self.reconcile(|_| ()));
    }

    /// The Pods that carry the label.
    fn sent_to(&self) -> Vec<&str> {
        let has = |name: &&str| {
            self.world.get(Kind::Pod, name).is_some_and(|pod| !pod["metadata"]["labels"][LABEL].is_null())
        };
        PODS.into_iter().filter(has).collect()
    }

    fn service(&self) -> &Value {
        &self.world.get(Kind::Service, "site-a").unwrap()["spec"]
    }
}

fn quorumless(view: &mut Result<PeerView, Silence>) {
    view.as_mut().unwrap().health.partitions_quorum = 0;
}

/// Until the first one is known, and so at an upgrade, the Service keeps every Pod.
#[test]
fn the_service_selects_members_that_serve_as_soon_as_they_are_known() {
    let mut site = Site::new();
    assert_eq!(site.service()["selector"].as_object().unwrap().len(), 2);
    site.reconcile(|_| ());
    assert!(site.sent_to().is_empty(), "connected, and not yet for long enough");
    assert_eq!(site.plan(&site.world.observe_views()).wake_after, Some(SignedDuration::from_secs(15)));
    site.reconcile(|_| ());
    assert_eq!(site.sent_to(), PODS);
    site.reconcile(|_| ());
    assert_eq!(site.service()["selector"][LABEL], "true");
    assert_ne!(site.service()["publishNotReadyAddresses"], true, "Kubernetes takes out those that died");
    assert!(site.plan(&site.world.observe_views()).actions.is_empty());
    // Once all members are known, a reconcile makes only its standard calls.
    let observation = site.world.observe_views();
    let mut memory = site.world.memory(&observation);
    assert!(is_unsure(&observation.kubernetes, &memory, site.at));
    memory.seen = site.seen.clone();
    assert!(!is_unsure(&observation.kubernetes, &memory, site.at));
}

#[test]
fn clients_leave_a_member_that_is_held_that_lost_its_role_or_reaches_nobody() {
    let mut site = Site::new();
    site.passes(3);
    site.world.held = Some(holdfast_crds::ids::MemberName::Pool {
        pool: "fast".parse().unwrap(),
        node: "kn-1".parse().unwrap(),
    });
    site.reconcile(|_| ());
    assert_eq!(site.sent_to(), PODS[1..]);
    site.world.held = None;
    site.passes(2);
    assert_eq!(site.sent_to(), PODS);

    site.reconcile(|views| quorumless(views.get_mut(&id(0x22)).unwrap()));
    assert_eq!(site.sent_to(), [PODS[0], PODS[2]]);
    site.passes(1);
    assert_eq!(site.sent_to(), [PODS[0], PODS[2]], "it has to serve for a while again");
    site.passes(1);
    assert_eq!(site.sent_to(), PODS);

    let role = site.world.layout.roles.remove(&id(0x33)).unwrap();
    let observation = site.world.observe_views();
    site.world.layout.roles.insert(id(0x33), role);
    let planned = site.plan(&observation);
    assert!(format!("{:?}", planned.actions).contains(PODS[2]), "{:?}", planned.actions);
}

#[test]
fn what_is_not_observed_changes_no_endpoint_and_the_last_one_stays() {
    let mut site = Site::new();
    site.passes(3);
    // The operator has restarted, and no node reports its own view.
    site.seen.clear();
    site.reconcile(|views| views.values_mut().for_each(|view| *view = Err(Silence::TimedOut)));
    assert_eq!(site.sent_to(), PODS);
    site.reconcile(|views| views.values_mut().for_each(quorumless));
    assert_eq!(site.sent_to(), PODS, "nobody is better off without any");
    for pod in PODS {
        site.world.edit(Kind::Pod, pod, |pod| {
            pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
        });
    }
    site.reconcile(|_| ());
    assert_eq!(site.service()["publishNotReadyAddresses"], true, "the Nodes are cut off, and Garage goes on");
}

/// It comes back within a second, and needs half a minute to find its peers.
#[test]
fn a_container_that_was_restarted_has_to_serve_again() {
    let mut site = Site::new();
    site.passes(3);
    site.world
        .edit(Kind::Pod, PODS[0], |pod| pod["status"]["containerStatuses"][0]["restartCount"] = 1.into());
    site.reconcile(|views| quorumless(views.get_mut(&id(0x11)).unwrap()));
    assert_eq!(site.sent_to(), PODS[1..]);
    site.passes(2);
    assert_eq!(site.sent_to(), PODS);
}

/// Garage calls the site healthy, and the member up.
#[test]
fn a_member_that_cannot_read_its_database_is_named_and_clients_leave_it() {
    let mut site = Site::new();
    site.passes(3);
    let reported = |site: &Site, garage: &dyn Fn(&mut GarageView)| {
        let mut observation = site.world.observe_views();
        garage(&mut observation.garage);
        site.plan(&observation)
    };
    let workers = |errors: u64| {
        let mut worker = observe(&mut Garage::new(1, GarageVersion::V250, 1, 0), false, ReadFault::None);
        let mut all = worker.workers.pop_first().unwrap().1.unwrap();
        let merkle = all.iter_mut().find(|worker| worker.name == "version Merkle").unwrap();
        merkle.consecutive_errors = errors;
        Ok(all)
    };
    let unlisted = |garage: &mut GarageView| {
        garage.workers.insert(id(0x22), workers(0));
        garage.block_errors.insert(id(0x22), Err(Silence::Failed));
    };
    let failing = |garage: &mut GarageView| drop(garage.workers.insert(id(0x22), workers(3)));
    for damaged in [&unlisted as &dyn Fn(&mut GarageView), &failing] {
        let first = reported(&site, damaged);
        assert!(first.actions.is_empty(), "a process that ends answers so too: {:?}", first.actions);
        assert_eq!(first.wake_after, Some(SignedDuration::from_secs(5)));
        let (seen, at) = (std::mem::replace(&mut site.seen, first.seen), site.at);
        site.at += SignedDuration::from_secs(5);
        let then = reported(&site, damaged);
        let condition = then.condition.unwrap();
        assert_eq!((condition.status, condition.reason), (ConditionStatus::False, PoolsReason::MemberFails));
        assert!(
            condition.message.contains("fast/kn-2 is running but fails client requests"),
            "{}",
            condition.message
        );
        assert!(format!("{:?}", then.actions).contains(PODS[1]), "{:?}", then.actions);
        (site.seen, site.at) = (seen, at);
    }
    let one_error = |garage: &mut GarageView| drop(garage.workers.insert(id(0x22), workers(1)));
    assert!(reported(&site, &one_error).wake_after.is_none());
}

#[test]
fn a_returning_member_gets_clients_once_the_keys_were_pushed_unless_no_other_has_any() {
    let reboot = |site: &mut Site, pod: &str| {
        site.world.edit(Kind::Pod, pod, |it| it["status"]["containerStatuses"][0]["restartCount"] = 1.into());
    };
    let mut site = Site::new();
    site.passes(2);
    site.pushes_hang = true;
    site.world.objects.retain(|target, _| target.name != PODS[2]);
    site.world.settle();
    reboot(&mut site, PODS[1]);
    site.passes(5);
    assert_eq!(site.sent_to(), PODS[..1]);

    let mut alone = Site { world: site.world.clone(), seen: site.seen.clone(), ..site };
    reboot(&mut alone, PODS[0]);
    alone.passes(2);
    assert_eq!(alone.sent_to(), PODS[1..]);

    site.pushes_hang = false;
    site.passes(1);
    assert_eq!(site.sent_to(), PODS);
}

#[test]
fn the_pod_on_a_dead_node_takes_no_clients_from_members_that_have_rebooted() {
    let mut site = Site::new();
    site.passes(2);
    site.world.disks.remove("kn-3");
    for pod in &PODS[..2] {
        site.world.edit(Kind::Pod, pod, |it| it["status"]["containerStatuses"][0]["restartCount"] = 1.into());
    }
    for _ in 0..3 {
        site.reconcile(|views| {
            views.values_mut().flatten().for_each(|it| it.health.partitions_quorum = it.health.partitions);
        });
        assert_eq!(site.sent_to(), PODS);
    }
}
