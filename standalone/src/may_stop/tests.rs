#![allow(clippy::unwrap_used)]

use holdfast_crds::ids::LayoutVersion;
use holdfast_reconciler::garage::{NodeInfo, Secret, TableSizes};
use holdfast_reconciler::observe::{
    BlockError, Endpoint, GarageView, Health, History, HistoryStatus, HistoryVersion, Layout,
    LayoutParameters, NodeState, NotObserved, Partition, PeerView, Role, Silence, Worker, WorkerState,
    ZoneRedundancy,
};
use holdfast_reconciler::operations::proof::REPAIRED_TABLES;

use super::*;
use crate::access::Address;
use crate::backlog::Backlog;
use crate::observation::ReachedNode;
use crate::status::checks;
use crate::watch::Waits;

pub(crate) type Change = fn(&mut Observation);

pub(crate) fn id(byte: u8) -> NodeId {
    NodeId::from_bytes([byte; 32])
}

fn workers() -> Vec<Worker> {
    let of_tables = REPAIRED_TABLES
        .iter()
        .flat_map(|table| ["sync", "Merkle", "queue"].map(|kind| format!("{table} {kind}")));
    let idle = |(name, id): (String, u64)| Worker {
        id,
        name: name.into(),
        state: WorkerState::Idle,
        errors: 0,
        consecutive_errors: 0,
        last_error_secs_ago: None,
        last_error: None,
        progress: None,
        queue_length: Some(0),
        persistent_errors: None,
        freeform: Vec::new(),
    };
    ["Block resync worker #1".to_owned()].into_iter().chain(of_tables).zip(1..).map(idle).collect()
}

/// Three busy storage nodes with nothing wrong, and node 4, which has no role and no data.
fn whole() -> Observation {
    let ids = [id(1), id(2), id(3), id(4)];
    let storage = &ids[..3];
    let disk = Some(Partition { available: 1 << 40, total: 1 << 41 });
    let state = NodeState {
        is_up: true,
        draining: false,
        addr: None,
        hostname: None,
        version: None,
        last_seen_secs_ago: None,
        data_partition: disk,
        metadata_partition: disk,
        tested_full: holdfast_reconciler::garage::TestedFull::default(),
    };
    let health = Health {
        status: "healthy".to_owned(),
        known_nodes: 4,
        connected_nodes: 4,
        storage_nodes: 3,
        storage_nodes_up: 3,
        partitions: 256,
        partitions_quorum: 256,
        partitions_all_ok: 256,
    };
    let role = Role { zone: "here".to_owned(), capacity: Some(1 << 40), tags: Vec::new() };
    let version = LayoutVersion(2);
    let core = Core {
        answering: Some(id(1)),
        health: health.clone(),
        status_layout_version: version,
        nodes: ids.iter().map(|id| (*id, state.clone())).collect(),
        layout: Layout {
            version,
            roles: storage.iter().map(|id| (*id, role.clone())).collect(),
            parameters: LayoutParameters { zone_redundancy: ZoneRedundancy::Maximum },
            staged: Vec::new(),
            staged_parameters: None,
        },
        history: History {
            current: version,
            min_ack: version,
            versions: vec![HistoryVersion { version, status: HistoryStatus::Current }],
            trackers: None,
        },
    };
    let view = PeerView { health, up: ids.into_iter().collect(), heard: BTreeMap::new() };
    let met = |id: NodeId| ReachedNode {
        given: Address::parse("127.0.0.1", 3903).unwrap(),
        endpoint: Endpoint {
            address: "127.0.0.1:3903".parse().unwrap(),
            node: Some(id),
            admin: Secret::new("a"),
            metrics: None,
        },
        info: NodeInfo { node_id: id, version: "v2.5.0".to_owned(), database: None, rpc_timeout: None },
    };
    let backlog = |id: &NodeId| {
        let rows = if storage.contains(id) { 10_000 } else { 0 };
        let sizes = TableSizes { buckets: 1, objects: rows, block_refs: rows, blocks: rows };
        (
            *id,
            Backlog {
                sizes,
                queued: rows / 2,
                errors: 0,
                refs_changed: rows,
                refs_synced: rows / 1000,
                fetched: 0,
            },
        )
    };
    let mut garage = GarageView::not_observed(NotObserved { what: String::new() });
    garage.core = Ok(core);
    garage.workers = ids.iter().map(|id| (*id, Ok(workers()))).collect();
    garage.block_errors = ids.iter().map(|id| (*id, Ok([].into_iter().collect()))).collect();
    garage.peer_views = Some(ids.iter().map(|id| (*id, Ok(view.clone()))).collect());
    garage.missed_writes = ids.iter().map(|id| (*id, storage.iter().map(|to| (*to, 0)).collect())).collect();
    Observation {
        met: ids.iter().map(|id| (*id, met(*id))).collect(),
        nobody: Vec::new(),
        garage,
        marks: ids.iter().map(|id| (*id, "1".to_owned())).collect(),
        backlogs: ids.iter().map(backlog).collect(),
        factor: Some(3),
        clock: None,
        counters: BTreeMap::new(),
        failed_resyncs: BTreeMap::new(),
        begun: (Instant::now(), at(0)),
        closed: BTreeSet::new(),
        unknown_pages: BTreeSet::new(),
        reopened: BTreeMap::new(),
    }
}

pub(crate) fn core(observation: &mut Observation) -> &mut Core {
    observation.garage.core.as_mut().unwrap()
}

pub(crate) fn backlog(observation: &mut Observation, node: u8) -> &mut Backlog {
    observation.backlogs.get_mut(&id(node)).unwrap()
}

fn worker(observation: &mut Observation, node: u8, n: usize) -> &mut Worker {
    &mut observation.garage.workers.get_mut(&id(node)).unwrap().as_mut().unwrap()[n]
}

fn miss(observation: &mut Observation, writer: u8, to: u8) {
    *observation.garage.missed_writes.get_mut(&id(writer)).unwrap().get_mut(&id(to)).unwrap() += 30;
}

fn unask(observation: &mut Observation, node: u8) {
    observation.met.remove(&id(node));
    observation.marks.remove(&id(node));
    observation.backlogs.remove(&id(node));
    observation.garage.missed_writes.remove(&id(node));
    observation.garage.peer_views.as_mut().unwrap().remove(&id(node));
}

pub(crate) fn kill(observation: &mut Observation, node: u8) {
    unask(observation, node);
    core(observation).nodes.get_mut(&id(node)).unwrap().is_up = false;
    observation.garage.workers.insert(id(node), Err(Silence::NotConnected));
    for view in observation.garage.peer_views.iter_mut().flat_map(|views| views.values_mut()).flatten() {
        view.up.remove(&id(node));
    }
}

pub(crate) fn changed(change: Change) -> Observation {
    let mut observation = whole();
    change(&mut observation);
    observation
}

fn at(second: i64) -> Time {
    Time::new(Timestamp::from_second(second).unwrap())
}

fn seen<T>(observation: &Observation, second: i64, with: impl FnOnce(&Seen<'_>) -> T) -> T {
    let access = Access::new(Secret::new("a"));
    let core = observation.garage.core.as_ref().unwrap();
    with(&Seen {
        observation,
        core,
        access: &access,
        timings: &Timings::default(),
        clock: None,
        now: at(second),
    })
}

/// The answer after these observations, with no earlier wait on record.
fn asked(node: u8, observations: &[&Observation]) -> Result<String, String> {
    let mut window = Window::default();
    for observation in observations {
        window.add(id(node), observation, observation.garage.core.as_ref().unwrap());
    }
    seen(observations.last().unwrap(), 0, |seen| {
        decide(id(node), seen, &window, Some("wait"), &BTreeMap::new())
    })
    .map_err(|why| why.what)
}

/// What `status` reports as wrong.
fn wrong(observation: &Observation) -> String {
    let all = seen(observation, 0, |seen| checks(seen, Some("wait"), &BTreeMap::new()));
    all.into_iter().filter(|check| !check.ok).map(|check| check.what).collect::<Vec<_>>().join("\n")
}

#[test]
fn a_busy_healthy_cluster_lets_a_node_stop_whatever_is_wrong_with_that_node() {
    assert_eq!(wrong(&changed(|observation| unask(observation, 4))), "");
    let changes: [Change; 6] = [
        |_| {},
        |observation| kill(observation, 1),
        |observation| miss(observation, 2, 1),
        |observation| backlog(observation, 1).refs_synced = 10_000,
        |observation| worker(observation, 1, 0).consecutive_errors = 5,
        // With more nodes than copies, each node has its own share of the rows.
        |observation| {
            let role = core(observation).layout.roles[&id(1)].clone();
            core(observation).layout.roles.insert(id(4), role);
            backlog(observation, 4).sizes.block_refs = 100;
        },
    ];
    for change in changes {
        let message = asked(1, &[&changed(change)]).unwrap();
        assert!(
            message.contains("may be stopped") && message.contains("leave its disk as it is"),
            "{message}"
        );
    }
}

#[test]
fn writes_that_cannot_be_checked_are_never_passed_over_in_silence() {
    let mut observation = changed(|observation| {
        core(observation).nodes.values_mut().for_each(|node| node.version = Some("v2.5.0".to_owned()));
        core(observation)
            .layout
            .roles
            .insert(id(4), Role { zone: "here".to_owned(), capacity: None, tags: Vec::new() });
    });
    assert!(asked(1, &[&observation]).unwrap().ends_with("does not verify the data"));
    observation.garage.missed_writes.remove(&id(1));
    assert!(asked(1, &[&observation]).unwrap().contains("Its own failed writes were not read"));
    core(&mut observation).nodes.get_mut(&id(2)).unwrap().version = Some("v2.0.0".to_owned());
    assert!(asked(1, &[&observation]).unwrap().contains("older than 2.3.0"));
    unask(&mut observation, 4);
    assert!(
        asked(1, &[&observation])
            .unwrap_err()
            .contains("0404040404040404 does not report which of its writes failed")
    );
}

#[test]
fn a_fault_of_another_node_is_a_no_and_status_reports_it() {
    let changes: [(Change, &str); 16] = [
        (|observation| unask(observation, 2), "was not queried directly"),
        (|observation| kill(observation, 2), "is down"),
        (
            |observation| {
                core(observation).layout.staged_parameters = Some(core(observation).layout.parameters);
            },
            "staged",
        ),
        (
            |observation| core(observation).nodes.get_mut(&id(2)).unwrap().data_partition = None,
            "does not report the free space",
        ),
        (
            |observation| {
                core(observation)
                    .nodes
                    .get_mut(&id(2))
                    .unwrap()
                    .metadata_partition
                    .as_mut()
                    .unwrap()
                    .available = 0;
            },
            "too little free space in its metadata partition (0 B, and less than 21 GB counts as full)",
        ),
        (|observation| drop(observation.garage.block_errors.remove(&id(2))), "does not report"),
        (
            |observation| drop(observation.garage.block_errors.insert(id(2), Err(Silence::Failed))),
            "damaged metadata database",
        ),
        (
            |observation| worker(observation, 2, 2).consecutive_errors = 5,
            "Merkle\" failed 5 times in a row, and `garage worker info 3`",
        ),
        (
            |observation| {
                let views = observation.garage.peer_views.as_mut().unwrap();
                views.get_mut(&id(2)).unwrap().as_mut().unwrap().up.remove(&id(3));
            },
            "does not see",
        ),
        (
            |observation| {
                let block = BlockError {
                    hash: "a".to_owned(),
                    refcount: 1,
                    error_count: 1,
                    last_try_secs_ago: 0,
                    next_try_in_secs: 60,
                };
                observation.garage.block_errors.insert(id(3), Ok([block].into_iter().collect()));
            },
            "is missing 1 block",
        ),
        (|observation| miss(observation, 1, 3), "has missed writes"),
        (|observation| backlog(observation, 3).sizes.objects = 5000, "one of its tables has 5000 rows"),
        (|observation| backlog(observation, 3).refs_synced = 10_000, "may lack up to 5000 blocks"),
        (|observation| backlog(observation, 3).refs_changed = 0, "has not yet checked 5000 blocks"),
        (|observation| backlog(observation, 4).queued = 1, "which has left the layout"),
        (|observation| observation.backlogs.retain(|node, _| *node != id(3)), "does not show its tables"),
    ];
    for (change, why) in changes {
        let observation = changed(change);
        let message = asked(1, &[&observation]).unwrap_err();
        assert!(message.contains(why), "{why}: {message}");
        assert!(wrong(&observation).contains(why), "{why}: {}", wrong(&observation));
    }
}

fn lack(observation: &mut Observation, node: u8, hashes: &[&str]) {
    let block = |hash: &&str| BlockError {
        hash: (*hash).to_owned(),
        refcount: 1,
        error_count: 1,
        last_try_secs_ago: 0,
        next_try_in_secs: 60,
    };
    observation.garage.block_errors.insert(id(node), Ok(hashes.iter().map(block).collect()));
}

#[test]
fn a_node_that_lacks_a_block_too_is_not_said_to_have_the_only_copy() {
    let mut observation = changed(|observation| (1..=3).for_each(|node| lack(observation, node, &["a"])));
    let message = asked(1, &[&observation]).unwrap_err();
    assert!(message.contains("and so is this node") && message.contains("missing-blocks"), "{message}");
    assert!(wrong(&observation).contains("1 block is missing on every node"));
    lack(&mut observation, 1, &["b"]);
    assert!(asked(1, &[&observation]).unwrap_err().contains("may have the only copy"));
    assert!(!wrong(&observation).contains("on every node"));
}

#[test]
fn a_proof_does_not_give_up_on_a_lost_block_while_others_are_still_to_be_fetched() {
    assert!(backlog::is_fetching_over(&whole()));
    let changes: [Change; 3] = [
        |observation| worker(observation, 3, 0).state = WorkerState::Busy,
        |observation| backlog(observation, 3).refs_synced = 10_000,
        |observation| kill(observation, 3),
    ];
    for change in changes {
        assert!(!backlog::is_fetching_over(&changed(change)));
    }
}

#[test]
fn a_node_that_gave_partitions_away_is_rebalancing_and_the_answer_is_still_no() {
    let mut observation = changed(|observation| {
        let role = core(observation).layout.roles[&id(1)].clone();
        core(observation).layout.roles.insert(id(4), role);
        backlog(observation, 4).sizes.block_refs = 100;
        let giver = backlog(observation, 2);
        (giver.sizes.block_refs, giver.queued, giver.refs_synced) = (7500, 2500, 3000);
    });
    for message in [asked(1, &[&observation]).unwrap_err(), wrong(&observation)] {
        assert!(message.contains("is rebalancing: it has up to 2500 blocks to hand over"), "{message}");
        assert!(!message.contains("refilled"), "{message}");
    }
    let mut without_references = observation.clone();
    backlog(&mut without_references, 2).sizes.block_refs = 0;
    assert!(asked(1, &[&without_references]).unwrap_err().contains("is rebalancing"));
    backlog(&mut observation, 2).queued = 4000;
    assert!(wrong(&observation).contains("refilled or rebalanced"));
    backlog(&mut observation, 2).refs_synced = 0;
    let all = seen(&observation, 0, |seen| checks(seen, Some("wait"), &BTreeMap::new()));
    assert!(
        all.iter().all(|check| check.ok) && all.iter().any(|check| check.name == "rebalancing"),
        "{all:?}"
    );
}

#[test]
fn a_cluster_without_a_known_spare_node_is_a_no() {
    let changes: [(Change, &str); 6] = [
        (|observation| observation.factor = None, "replication factor"),
        (|observation| observation.factor = Some(1), "only copy of its data"),
        (|observation| observation.factor = Some(2), "writes fail while"),
        (|observation| drop(observation.marks.remove(&id(2))), "metrics page"),
        (|observation| drop(observation.garage.missed_writes.remove(&id(2))), "which of its writes failed"),
        (|observation| worker(observation, 3, 0).state = WorkerState::Busy, "is still fetching"),
    ];
    for (change, why) in changes {
        let message = asked(1, &[&changed(change)]).unwrap_err();
        assert!(message.contains(why), "{why}: {message}");
    }
}

#[test]
fn old_failed_writes_do_not_count_against_a_node_with_every_row_and_an_empty_queue() {
    let mut observation = changed(|observation| miss(observation, 2, 3));
    backlog(&mut observation, 3).queued = 0;
    assert!(asked(1, &[&observation, &observation]).is_ok());
    let mut later = observation.clone();
    miss(&mut later, 2, 3);
    assert!(asked(1, &[&observation, &later]).unwrap_err().contains("writes do not reach"));
    backlog(&mut observation, 3).sizes.block_refs -= 1;
    assert!(asked(1, &[&observation]).unwrap_err().contains("has missed writes"));
}

#[test]
fn a_node_without_a_storage_role_may_stop_only_with_nothing_to_hand_over() {
    let message = asked(4, &[&whole()]).unwrap();
    assert!(message.contains("Do not wipe its disk") && !message.contains("stores nothing"), "{message}");
    let mut gateway = changed(|observation| unask(observation, 4));
    core(&mut gateway)
        .layout
        .roles
        .insert(id(4), Role { zone: "here".to_owned(), capacity: None, tags: Vec::new() });
    assert!(asked(4, &[&gateway]).is_ok());
    worker(&mut gateway, 4, 0).queue_length = Some(7);
    assert!(asked(4, &[&gateway]).unwrap_err().contains("7 blocks to hand over"));

    let changes: [(Change, &str); 7] = [
        (|observation| core(observation).nodes.get_mut(&id(4)).unwrap().draining = true, "still serves data"),
        (
            |observation| {
                let older = HistoryVersion { version: LayoutVersion(1), status: HistoryStatus::Draining };
                core(observation).history.versions.push(older);
            },
            "older layout version",
        ),
        (|observation| backlog(observation, 4).sizes.block_refs = 9, "9 metadata rows"),
        (|observation| backlog(observation, 4).queued = 9, "9 blocks"),
        (|observation| worker(observation, 4, 1).state = WorkerState::Throttled, "finished handing over"),
        (|observation| unask(observation, 4), "--nodes"),
        (|observation| kill(observation, 4), "is down"),
    ];
    for (change, why) in changes {
        let message = asked(4, &[&changed(change)]).unwrap_err();
        assert!(message.contains(why), "{why}: {message}");
    }
}

/// Commands at these times, each of which reads what the one before it saved. Returns the answer of the last.
fn waited(
    waits: &mut Waits,
    observation: &Observation,
    seconds: &[i64],
    verified_at: Option<Time>,
) -> Caught {
    let mut caught = Caught::NotBefore(None);
    for second in seconds {
        *waits = serde_json::from_str(&serde_json::to_string(waits).unwrap()).unwrap();
        caught = seen(observation, *second, |seen| waits.advance(seen, Some(id(1)), verified_at));
    }
    caught
}

#[test]
fn the_wait_takes_as_long_as_the_operators_and_starts_again_after_any_new_disturbance() {
    let observation = changed(|observation| miss(observation, 2, 3));
    let mut waits = Waits::default();
    assert_eq!(waited(&mut waits, &observation, &[0], None), Caught::NotBefore(Some(at(1390))));
    assert_eq!(waited(&mut waits, &observation, &[720, 1389], None), Caught::NotBefore(Some(at(1390))));
    assert_eq!(waited(&mut waits, &observation, &[1390], None), Caught::Up);
    let changes: [(Change, bool); 8] = [
        (|observation| miss(observation, 2, 3), true),
        (|observation| miss(observation, 1, 3), true),
        (|observation| miss(observation, 4, 3), true),
        (|observation| drop(observation.marks.insert(id(3), "2".to_owned())), true),
        (
            |observation| core(observation).layout.roles.get_mut(&id(2)).unwrap().capacity = Some(1 << 30),
            true,
        ),
        // The faults of the node that is to stop do not count.
        (|observation| miss(observation, 2, 1), false),
        (|observation| kill(observation, 1), false),
        (|observation| drop(observation.marks.insert(id(1), "2".to_owned())), false),
    ];
    for (n, (change, disturbs)) in changes.into_iter().enumerate() {
        let (mut observation, mut waits) = (observation.clone(), waits.clone());
        change(&mut observation);
        let expected = if disturbs { Caught::NotBefore(Some(at(3390))) } else { Caught::Up };
        assert_eq!(waited(&mut waits, &observation, &[2000], None), expected, "{n}");
        assert_eq!(waited(&mut waits, &observation, &[2720, 3390], None), Caught::Up, "{n}");
    }
}

#[test]
fn a_valid_proof_ends_the_wait_unless_a_writer_that_it_does_not_cover_failed_since() {
    let mut observation = changed(|observation| miss(observation, 2, 3));
    let mut waits = Waits::default();
    waited(&mut waits, &observation, &[0], None);
    // This restart was before the proof, and is first seen after it.
    observation.marks.insert(id(3), "2".to_owned());
    assert_eq!(waited(&mut waits, &observation, &[100], Some(at(50))), Caught::Up);
    miss(&mut observation, 4, 3);
    assert_ne!(waited(&mut waits, &observation, &[110], Some(at(50))), Caught::Up);
    assert_eq!(waited(&mut waits, &observation, &[130], Some(at(120))), Caught::Up);
}

#[test]
fn a_wait_that_cannot_be_saved_says_so_and_goes_on_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let state = folder.path().join("state.json");
    let observation = changed(|observation| miss(observation, 2, 3));
    let advance =
        |watch: &mut Watch, second| seen(&observation, second, |seen| watch.advance(seen, None, None));
    let saved = [0, 720, 1390].map(|second| advance(&mut Watch::open(Ok(&state)), second));
    assert_eq!(saved[2], Caught::Up);
    std::fs::write(state.with_extension("catch-up"), "{").unwrap();
    let mut watch = Watch::open(Ok(&state));
    assert_ne!(advance(&mut watch, 2000), Caught::Up);
    assert!(watch.advice("wait", None, None).contains("state.catch-up"));
    assert_eq!([2720, 3390].map(|second| advance(&mut watch, second))[1], Caught::Up);
}
