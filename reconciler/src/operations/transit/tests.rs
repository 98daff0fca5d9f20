//! The rules one by one. `testing::models::transit` checks them together, in every order of events.
#![allow(clippy::unwrap_used)]

use super::*;
use crate::garage::BlockErrors;
use crate::observe::{Database, NotObserved, Partition, StagedChange, TableSizes, Worker};
use crate::operations::layout_change::{self, Withheld};
use crate::testing::sim::answers;

fn id(n: u8) -> NodeId {
    NodeId::from_bytes([n; 32])
}

fn at(second: i64) -> Time {
    Time::new(jiff::Timestamp::from_second(1_800_000_000 + second).unwrap())
}

fn storage(capacity: u64) -> Role {
    Role { zone: "z".to_owned(), capacity: Some(capacity), tags: Vec::new() }
}

fn add(n: u8) -> StagedChange {
    StagedChange { id: id(n), role: Some(storage(100)) }
}

fn remove(n: u8) -> StagedChange {
    StagedChange { id: id(n), role: None }
}

/// Five nodes that run, of which the first ones store data.
struct Site {
    view: GarageView,
    factor: usize,
    record: Option<BlockTransit>,
    started: BTreeMap<NodeId, Time>,
    proven_since: Option<Time>,
    now: i64,
}

impl Site {
    fn new(factor: usize, members: u8) -> Self {
        let nodes = (1..=5).map(|n| (id(n), answers::node(true, Partition { available: 1, total: 1 })));
        let layout = answers::layout(1, (1..=members).map(|n| (id(n), storage(100))).collect());
        let mut view = GarageView::not_observed(NotObserved { what: String::new() });
        view.core = Ok(answers::core(id(1), answers::health([5, 5], [3, 3]), nodes.collect(), layout, None));
        let started = (1..=5).map(|n| (id(n), at(-1))).collect();
        let mut site = Self { view, factor, record: None, started, proven_since: None, now: 0 };
        for n in 1..=5 {
            let sizes = TableSizes { buckets: 1, objects: 0, block_refs: 0, blocks: (n <= members).into() };
            site.view.databases.insert(id(n), Database { engine: None, sizes });
            site.view.block_errors.insert(id(n), Ok(BlockErrors { listed: true, ..BlockErrors::counted(0) }));
            site.resync(n, WorkerState::Idle, 0);
        }
        site.after(0, &[]).unwrap();
        site
    }

    /// With factor 1, node 1 has sent its references to node 2, and its checks are due.
    fn handing_over() -> Self {
        let mut site = Self::new(1, 1);
        site.apply(&[remove(1), add(2)]);
        site.resync(1, WorkerState::Busy, 9);
        for seconds in [0, 30, 670] {
            site.after(seconds, &[]).unwrap();
        }
        site
    }

    fn core(&mut self) -> &mut Core {
        self.view.core.as_mut().unwrap()
    }

    fn resync(&mut self, n: u8, state: WorkerState, queue: u64) {
        let sync = answers::worker(1, "block_ref sync", WorkerState::Idle, 0, Some(0));
        self.view.workers.insert(
            id(n),
            Ok(vec![sync, answers::worker(2, "Block resync worker #1", state, 0, Some(queue))]),
        );
    }

    fn workers(&mut self, n: u8) -> &mut Vec<Worker> {
        self.view.workers.get_mut(&id(n)).unwrap().as_mut().unwrap()
    }

    fn stop(&mut self, n: u8) {
        self.core().nodes.get_mut(&id(n)).unwrap().is_up = false;
        self.view.workers.remove(&id(n));
    }

    /// A version that settles at once.
    fn apply(&mut self, changes: &[StagedChange]) {
        let core = self.core();
        for StagedChange { id, role } in changes {
            core.layout.roles.remove(id);
            core.layout.roles.extend(role.clone().map(|role| (*id, role)));
        }
        core.layout.version = core.layout.version.next();
        core.history = answers::history(core.layout.version, None);
    }

    /// A reconcile, some seconds later, that wants these changes. The record is stored as JSON.
    fn after(&mut self, seconds: i64, changes: &[StagedChange]) -> Result<(), Withheld> {
        self.now += seconds;
        let input = Input {
            garage: &self.view,
            factor: self.factor,
            has_first_factor: true,
            leaving: None,
            started: self.started.clone(),
            proven_since: self.proven_since,
            is_clock_trusted: true,
            timings: &Timings::default(),
            now: at(self.now),
        };
        let (record, transit) = follow(&input, self.record.as_ref());
        let checked = layout_change::check(transit.as_ref(), self.view.core.as_ref().unwrap(), changes);
        let clears = checked.as_ref().err().into_iter().flat_map(|it| &it.clears);
        self.record =
            serde_json::from_value(serde_json::json!(with_clears(record, clears, input.now))).unwrap();
        checked
    }

    #[track_caller]
    fn waits(&mut self, seconds: i64, changes: &[StagedChange], words: &str) -> Withheld {
        let withheld = self.after(seconds, changes).unwrap_err();
        assert!(withheld.why.contains(words), "{withheld:?}");
        withheld
    }
}

#[test]
fn a_second_growth_waits_for_each_stage_of_the_first_and_says_which() {
    let (mut site, second) = (Site::new(1, 1), [add(3)]);
    site.after(0, &[add(2)]).unwrap();
    site.apply(&[add(2)]);
    site.workers(1)[0].state = WorkerState::Busy;
    site.waits(0, &second, "sending its tables");
    site.waits(600, &second, "sending its tables");
    site.resync(1, WorkerState::Idle, 9);
    site.waits(5, &second, "sending its tables");
    site.waits(30, &second, &format!("delays until about {}", at(635 + 670)));
    site.resync(1, WorkerState::Busy, 9);
    assert!(site.waits(670, &second, "still handing over").clears.is_empty());
    // Client writes keep checks in the queue, and the new member may fetch for as long as it needs.
    site.resync(1, WorkerState::Idle, 3);
    site.resync(2, WorkerState::Busy, 9);
    site.after(5, &second).unwrap();
    site.resync(1, WorkerState::Busy, 9);
    site.after(5, &second).unwrap();
}

#[test]
fn a_node_that_knew_no_block_is_a_sender_again_once_its_database_is_restored() {
    let (mut site, cancel) = (Site::new(1, 1), [add(1), remove(2)]);
    site.apply(&[remove(1), add(2)]);
    site.view.databases.get_mut(&id(1)).unwrap().sizes.blocks = 0;
    site.after(5, &cancel).unwrap();
    site.started.insert(id(1), at(site.now + 1));
    site.view.databases.get_mut(&id(1)).unwrap().sizes.blocks = 9;
    site.waits(5, &cancel, "sending its tables");
    // A handover that has really ended stays so.
    for seconds in [30, 30] {
        site.after(seconds, &[]).unwrap();
    }
    site.started.insert(id(1), at(site.now + 1));
    site.after(5, &cancel).unwrap();
}

#[test]
fn a_version_that_moves_no_partition_never_waits() {
    let mut site = Site::handing_over();
    let gateway = StagedChange { id: id(4), role: Some(Role { capacity: None, ..storage(0) }) };
    let tagged =
        StagedChange { id: id(2), role: Some(Role { tags: vec!["new".to_owned()], ..storage(100) }) };
    let larger = StagedChange { id: id(2), role: Some(storage(200)) };
    for change in [gateway, tagged, larger] {
        site.after(5, std::slice::from_ref(&change)).unwrap();
        site.apply(&[change]);
        site.waits(5, &[add(3)], "still handing over");
    }
    // With more members than copies, a capacity decides about partitions.
    site.apply(&[add(3)]);
    site.waits(5, &[StagedChange { id: id(2), role: Some(storage(300)) }], "sending its tables");
}

#[test]
fn a_member_that_returns_has_its_queue_cleared_and_a_proof_follows() {
    let (mut site, cancel) = (Site::handing_over(), [add(1), remove(2)]);
    let clears = site.waits(5, &cancel, "told to stop").clears;
    assert_eq!(clears, [Action::LaunchRepair { node: id(1), kind: RepairKind::ClearQueue }]);
    assert!(site.record.as_ref().unwrap().pauses_proof());
    assert_eq!(site.waits(5, &cancel, "told to stop").clears, clears, "the call was lost");
    site.resync(1, WorkerState::Idle, 0);
    assert!(site.waits(59, &cancel, "told to stop").clears.is_empty());
    site.after(1, &cancel).unwrap();
    site.apply(&cancel);
    site.proven_since = Some(at(site.now));
    site.after(5, &[]).unwrap();
    assert_eq!(site.record.as_ref().unwrap().needed_proof(), Some(at(site.now)));
    site.proven_since = Some(at(site.now));
    site.after(900, &[]).unwrap();
    assert_eq!(site.record.unwrap().cleared, None);
}

#[test]
fn a_queue_that_was_cleared_in_vain_gets_its_proof_too() {
    let mut site = Site::handing_over();
    site.waits(5, &[add(1), remove(2)], "told to stop");
    site.after(670, &[]).unwrap();
    assert_eq!(site.record.unwrap().needed_proof(), Some(at(site.now)));
}

#[test]
fn a_node_that_cannot_clear_its_queue_finishes_the_copy_first() {
    let oldest =
        |site: &mut Site| site.core().nodes.get_mut(&id(1)).unwrap().version = Some("v2.0.0".to_owned());
    let of_another_site = |site: &mut Site| site.started.clear();
    for change in [&oldest as &dyn Fn(&mut Site), &of_another_site] {
        let (mut site, cancel) = (Site::handing_over(), [add(1), remove(2)]);
        change(&mut site);
        assert!(site.waits(5, &cancel, "still handing over").clears.is_empty());
        site.resync(1, WorkerState::Idle, 0);
        site.after(5, &cancel).unwrap();
    }
}

#[test]
fn a_block_that_cannot_be_handed_over_does_not_stop_the_layout_for_good() {
    let mut site = Site::handing_over();
    site.resync(1, WorkerState::Idle, 1);
    site.view
        .block_errors
        .insert(id(1), Ok(BlockErrors { deletions: 1, listed: true, ..BlockErrors::counted(0) }));
    assert_eq!(site.waits(5, &[add(3)], "told to stop").clears.len(), 1);
    site.started.clear();
    assert!(site.waits(5, &[add(3)], "has failed to hand over").is_stuck);
}

#[test]
fn what_was_not_observed_is_followed_from_the_beginning() {
    let restarts = |site: &mut Site| site.started = [(id(1), at(site.now + 1))].into();
    let is_reverted = |site: &mut Site| [add(3), remove(3)].into_iter().for_each(|it| site.apply(&[it]));
    let loses_record = |site: &mut Site| site.record = None;
    for change in [&restarts as &dyn Fn(&mut Site), &is_reverted, &loses_record] {
        let mut site = Site::handing_over();
        site.resync(1, WorkerState::Idle, 3);
        change(&mut site);
        site.waits(5, &[add(3)], "sending its tables");
        site.waits(30, &[add(3)], "delays until");
        site.after(670, &[add(3)]).unwrap();
    }
    let mut site = Site::handing_over();
    site.view.workers.remove(&id(1));
    assert!(site.waits(5, &[add(3)], "does not report").is_stuck);
}

#[test]
fn a_dead_member_is_replaced_at_once_if_the_others_have_their_quorum() {
    let mut site = Site::new(3, 3);
    site.apply(&[add(4)]);
    site.resync(1, WorkerState::Busy, 9);
    site.waits(0, &[remove(3), add(5)], "sending its tables");
    site.stop(3);
    site.after(5, &[remove(3), add(5)]).unwrap();
    site.after(5, &[remove(3)]).unwrap();
    site.core().health.partitions_quorum = 255;
    site.waits(5, &[remove(3), add(5)], "sending its tables");
}
