#![allow(clippy::unwrap_used)]

use rstest::rstest;
use serde_json::{Value, json};

use super::*;
use crate::act::Kind;
use crate::observe::Partition;
use crate::site::report::disks;
use crate::testing::sim::pools::{NAME, World};

const POD: &str = "site-a-storage-fast-kn-2";

fn site(spec: &Value) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settings.own_image = Some("holdfast:1".to_owned());
    world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(&mut cluster["spec"], spec));
    world.settle();
    world
}

/// So many seconds after every Garage started.
fn at(seconds: i64) -> Time {
    Time::new("2026-11-30T00:00:00Z".parse().unwrap()).plus_seconds(seconds)
}

fn report(state: State, changed: Option<i64>, now: i64) -> Report {
    Report {
        now: at(now),
        volumes: vec![Volume { name: "data".to_owned(), state, changed_at: changed.map(at), set_back: None }],
    }
}

/// The observation in which the watcher on kn-2 gives this answer, and the others find nothing.
fn observe(world: &World, answer: Option<&Report>) -> Observation {
    let (mut observation, works) = (world.observe(), report(State::Works, None, 600));
    let of = |pod: &Pod| Some((pod.uid()?, Ok(if pod.name_any() == POD { answer? } else { &works }.clone())));
    let reports = pods(&observation.kubernetes).filter_map(of).collect();
    let (disks, _) = evaluate(&observation, &world.memory(&observation), &reports, &BTreeMap::new());
    observation.garage.add_disks(disks);
    observation
}

#[rstest]
#[case(State::Works, None, 600, None)]
#[case(State::Asleep, None, 600, None)]
#[case(State::Full, None, 600, None)]
#[case(State::Forbidden, None, 600, None)]
#[case(State::Failed, None, 600, Some(DiskFault::Errors))]
#[case(State::ReadOnly, None, 600, Some(DiskFault::ReadOnly))]
#[case(State::Hanging, None, 600, Some(DiskFault::Hanging))]
#[case(State::Empty, None, 600, Some(DiskFault::Emptied))]
#[case::not_yet_created(State::Empty, None, 5, None)]
#[case::exchanged(State::Works, Some(300), 600, Some(DiskFault::Emptied))]
#[case::before_this_garage(State::Works, Some(-5), 600, None)]
fn a_report_names_a_fault(
    #[case] state: State,
    #[case] changed: Option<i64>,
    #[case] now: i64,
    #[case] fault: Option<DiskFault>,
) {
    let observation = observe(&site(&json!({})), Some(&report(state, changed, now)));
    assert_eq!(
        observation.garage.disks.failed.iter().map(|it| it.fault).collect::<Vec<_>>(),
        Vec::from_iter(fault)
    );
    let message = disks::condition(&observation).unwrap().message;
    let words = ["the data volume of fast/kn-2 on Node kn-2", "site-a fast/kn-2 --new data`"];
    assert_eq!(words.map(|it| message.contains(it)), [fault.is_some(); 2], "{message}");
}

#[test]
fn a_missing_answer_is_unknown_and_clears_no_fault() {
    let mut world = site(&json!({}));
    let silent = disks::condition(&observe(&world, None)).unwrap();
    assert!(!silent.is_true() && silent.message.contains("port 3909"), "{silent:?}");
    let failed = observe(&world, Some(&report(State::Failed, None, 600))).garage.disks.failed;
    world.edit(Kind::GarageCluster, NAME, |it| it["status"]["details"] = json!({"failedDisks": failed}));
    for answer in [None, Some(report(State::Untested, None, 600))] {
        assert_eq!(observe(&world, answer.as_ref()).garage.disks.failed, failed);
    }
    assert!(disks::condition(&observe(&world, Some(&report(State::Works, None, 600)))).unwrap().is_true());
}

#[rstest]
#[case::only_errors(5, 5, 0, 1 << 40, true)]
#[case::one_error(1, 1, 0, 1 << 40, false)]
#[case::stores_blocks_too(5, 9, 100, 1 << 40, false)]
#[case::reads_of_missing_blocks(5, 0, 0, 1 << 40, false)]
#[case::full(5, 5, 0, 0, false)]
fn without_a_watcher_the_counters_name_a_node(
    #[case] refused: u64,
    #[case] attempts: u64,
    #[case] bytes: u64,
    #[case] available: u64,
    #[case] is_named: bool,
) {
    let world = site(&json!({"diskWatch": {"enabled": false}}));
    let (id, mut observation) = (world.disks["kn-2"].id, world.observe());
    let node = observation.garage.core.as_mut().unwrap().nodes.get_mut(&id).unwrap();
    node.data_partition = Some(Partition { available, total: 1 << 41 });
    let mut memory = world.memory(&observation);
    // Errors and attempts at different times do not add up.
    let (errors, both) =
        (Writes { refused: 9, ..Writes::default() }, Writes { refused: 9, attempts: 9, bytes: 0 });
    let last = Writes { refused: 9 + refused, attempts: 9 + attempts, bytes };
    for (writes, expected) in [(Writes::default(), false), (errors, false), (both, false), (last, is_named)] {
        let (found, baselines) = evaluate(&observation, &memory, &Reports::new(), &[(id, writes)].into());
        memory.writes = baselines;
        assert_eq!(
            (found.fault(id), found.are_watched),
            (expected.then_some(DiskFault::RefusesWrites), false)
        );
    }
}

#[rstest]
#[case::by_default(json!({}), json!({"requests": {"memory": "32Mi"}}))]
#[case::burstable(json!({"limits": {"memory": "1Gi"}}), json!({"requests": {"memory": "32Mi"}, "limits": {"memory": "64Mi"}}))]
#[case::guaranteed(
    json!({"limits": {"cpu": "1", "memory": "1Gi"}}),
    json!({"requests": {"cpu": "200m", "memory": "64Mi"}, "limits": {"cpu": "200m", "memory": "64Mi"}})
)]
fn the_watcher_has_no_probe_and_keeps_the_qos_class(#[case] of_garage: Value, #[case] own: Value) {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    world.settings.own_image = Some("holdfast:1".to_owned());
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["resources"] = of_garage);
    world.settle();
    let watcher = &world.of(Kind::StatefulSet)[0]["spec"]["template"]["spec"]["containers"][1];
    assert_eq!((&watcher["name"], &watcher["resources"]), (&json!(CONTAINER), &own));
    assert!(!watcher.to_string().contains("Probe") && !watcher.to_string().contains("RPC"), "{watcher}");
    assert_eq!(watcher["volumeMounts"].as_array().unwrap().len(), 2, "{watcher}");
}

#[test]
fn a_member_whose_watcher_is_not_ready_stays_in_the_service() {
    let mut world = site(&json!({}));
    world.edit(Kind::Pod, POD, |pod| {
        let watcher =
            json!({"name": CONTAINER, "image": "i", "imageID": "", "ready": false, "restartCount": 3});
        pod["status"]["containerStatuses"].as_array_mut().unwrap().push(watcher);
        pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False"}]);
    });
    world.settle();
    assert_eq!(world.get(Kind::Service, NAME).unwrap()["spec"]["publishNotReadyAddresses"], true);
    assert!(world.plan().condition.unwrap().is_true());
}

#[test]
fn a_disk_that_a_test_finds_full_is_full_whatever_garage_reports() {
    let mut world = site(&json!({}));
    let id = world.disks["kn-2"].id;
    let observation = observe(&world, Some(&report(State::Full, None, 600)));
    assert_eq!(
        evaluate::room(&observation.garage.core.as_ref().unwrap().nodes[&id]),
        Room::None(evaluate::Disk::Data)
    );
    let full = json!([{"member": "fast/kn-2", "volume": "data"}]);
    assert_eq!(json!(disks::full(&observation)), full);

    world.edit(Kind::GarageCluster, NAME, |it| it["status"]["details"] = json!({"fullDisks": full}));
    assert_eq!(disks::full(&observe(&world, Some(&report(State::Works, None, 600)))), []);
    world.connected.remove(&id);
    assert_eq!(json!(disks::full(&observe(&world, None))), full, "it is down, so nothing newer is known");
}

#[rstest]
#[case::no_proof(600, json!(null), true)]
#[case::the_clock_has_caught_up(7200, json!(null), false)]
#[case::earlier_proof(600, json!({"phase": "Verified", "startedAt": at(0), "verifiedAt": at(100)}), true)]
#[case::proof_by_the_wrong_clock(600, json!({"phase": "Verified", "verifiedAt": at(7000)}), true)]
#[case::later_proof(600, json!({"phase": "Verified", "startedAt": at(400), "verifiedAt": at(500)}), false)]
#[case::before_its_turn(600, json!({"phase": "ScanningBlocks", "startedAt": at(400)}), true)]
fn checks_are_hidden_after_a_clock_was_set_back(
    #[case] now: i64,
    #[case] proof: Value,
    #[case] is_hidden: bool,
) {
    let mut world = site(&json!({}));
    world.edit(Kind::GarageCluster, NAME, |it| it["status"]["redundancy"] = json!({"verification": proof}));
    let mut answer = report(State::Works, None, now);
    answer.volumes[0].set_back = Some(SetBack { from: at(7200), to: at(300) });
    let mut warnings = Vec::new();
    note(&mut warnings, &observe(&world, Some(&answer)).garage.disks);
    assert_eq!(warnings.concat().contains(&format!("before {}", at(7200))), is_hidden, "{warnings:?}");
}
