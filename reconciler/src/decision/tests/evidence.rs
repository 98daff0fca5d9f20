//! `spec.catchUp` beside the rollout.

use holdfast_crds::reports::conditions::ConditionType::StorageRolloutReady;
use holdfast_crds::reports::status::Time;
use serde_json::{Value, json};

use super::patch;
use super::single::caught_up;
use crate::decision::evidence::{notice, signals, stored};
use crate::operations::proof_input::for_proof;
use crate::testing::sim::pools::{World, id, now};

fn rollout_after(world: &mut World, generation: i64, spec: &Value) -> &'static str {
    patch(world, &json!({"metadata": {"generation": generation}, "spec": spec}));
    for _ in 0..3 {
        world.reconcile(&world.scene());
    }
    world.decide(&world.scene()).published(StorageRolloutReady).reason
}

#[test]
fn changing_the_field_rolls_out_no_difference_that_waits_for_an_edit() {
    let mut world = caught_up();
    // As after an upgrade of the operator.
    patch(&mut world, &json!({"status": {"memberRollout": null}}));
    assert_eq!(rollout_after(&mut world, 10, &json!({"network": {"rpcTimeout": "20s"}})), "Waiting");
    for (generation, value) in [(20, json!("Evidence")), (30, json!("Timers")), (40, Value::Null)] {
        assert_eq!(rollout_after(&mut world, generation, &json!({"catchUp": value})), "Waiting");
    }
    let with_another = json!({"catchUp": "Evidence", "updateStrategy": {"type": "RollingUpdate"}});
    assert_eq!(rollout_after(&mut world, 50, &with_another), "RollingOut");
    assert_eq!(rollout_after(&mut world, 60, &json!({"catchUp": null})), "RollingOut");
}

#[test]
fn changing_the_field_wakes_neither_dormant_gateways_nor_dormant_addresses() {
    let mut world = caught_up();
    rollout_after(
        &mut world,
        10,
        &json!({"gateway": {"replicas": 1}, "network": {"rpcPublicAddr": "a.example:3901"}}),
    );
    let ignored = json!({"type": "UnsupportedFields", "status": "True", "reason": "FeatureNotRun", "observedGeneration": 10,
        "message": "members do not advertise this address", "lastTransitionTime": Time::new(now())});
    patch(&mut world, &json!({"status": {"conditions": [ignored], "gateways": {"dormantGeneration": 10}}}));
    let dormant = |world: &World| {
        let cluster = world.kubernetes().cluster;
        [cluster.has_dormant_gateways(), cluster.has_dormant_federation_fields()]
    };
    for (generation, spec, expected) in [
        (11, json!({"catchUp": "Evidence"}), true),
        (12, json!({"catchUp": null}), true),
        (13, json!({"catchUp": "Evidence", "zone": "cellar"}), false),
    ] {
        patch(&mut world, &json!({"metadata": {"generation": generation}, "spec": spec}));
        assert_eq!(dormant(&world), [expected; 2], "{spec}");
    }
}

#[test]
fn the_notice_of_a_restart_is_short_only_after_a_long_time_without_permission() {
    for (mode, status, seconds, expected) in [
        ("Evidence", "False", 150, 30),
        ("Evidence", "False", 149, 150),
        ("Evidence", "True", 900, 150),
        ("Timers", "False", 900, 150),
    ] {
        let (mut world, since) = (caught_up(), Time::new(now()).plus_seconds(-seconds));
        let condition = json!({"type": "DisruptionAllowed", "status": status, "reason": "Any", "message": "", "lastTransitionTime": since});
        let status = json!({"conditions": [condition], "catchUp": {"history": {}, "withheldSince": since}});
        patch(&mut world, &json!({"spec": {"catchUp": mode}, "status": status}));
        let scene = world.scene();
        assert_eq!(notice(&scene.input(), stored(&scene.input()).and_then(|it| it.withheld_since)), expected);
    }
}

#[test]
fn the_signals_come_from_the_processes_that_run() {
    let counts = |process: &str, rows: i64, files: i64| {
        let latest = json!({"process": process, "blocks": rows, "refs": rows, "used": files << 20});
        json!({"databases": [{"nodeId": id(1), "latest": latest}]})
    };
    let mut world = caught_up();
    patch(
        &mut world,
        &json!({"spec": {"network": {"rpcTimeout": "1h"}}, "status": {"redundancy": counts("one", 100, 100)}}),
    );
    let scene = world.scene();
    // In the last case, clients have deleted objects since the counts were recorded.
    for (process, rows, files, is_older) in
        [("two", 99, 100, true), ("two", 100, 100, false), ("one", 99, 100, false), ("two", 90, 90, false)]
    {
        let proof = serde_json::from_value(counts(process, rows, files)).unwrap();
        let read = signals(&scene.input(), Some(&proof));
        assert_eq!(
            (read.has_older_database, read.shortest_timeout, read.has_other_mode),
            (is_older, Some(60), false)
        );
    }
}

#[test]
fn evidence_is_the_default_and_the_timers_can_be_chosen() {
    for (value, has_evidence) in [(Value::Null, true), (json!("Evidence"), true), (json!("Timers"), false)] {
        let mut world = caught_up();
        patch(&mut world, &json!({"spec": {"catchUp": value}}));
        assert_eq!(stored(&world.scene().input()).is_some(), has_evidence, "{value}");
    }
}

#[test]
fn an_upgrade_that_makes_evidence_the_default_launches_nothing() {
    for phase in ["Away", "Comparing", "CaughtUp"] {
        let mut world = caught_up();
        patch(&mut world, &json!({"status": {"catchUp": null, "disruption": {"phase": phase}}}));
        for _ in 0..4 {
            assert_eq!(world.decide(&world.scene()).plans.evidence.unwrap().launches, [], "{phase}");
            world.reconcile(&world.scene());
        }
    }
}

/// The members run with the default of 60 s.
#[test]
fn no_wait_assumes_a_shorter_timeout_than_a_member_has_or_recently_had() {
    let now = Time::new(now());
    for (recorded, due_in, of_proof) in [
        (json!({"seconds": 60}), 120, 10),
        (json!({"seconds": 300}), 600, 10),
        // The status of a release that did not record it.
        (Value::Null, 600, 10),
        (json!({"seconds": 900}), 1800, 900),
        (json!({"seconds": 90, "earlier": {"seconds": 900, "until": now.plus_seconds(5)}}), 180, 900),
        (json!({"seconds": 60, "earlier": {"seconds": 300, "until": now}}), 120, 10),
    ] {
        let mut world = caught_up();
        let status = json!({"runningConfig": {"rpcTimeout": recorded}});
        patch(&mut world, &json!({"spec": {"network": {"rpcTimeout": "10s"}}, "status": status}));
        // The second time, the values come from the status that the first reconcile has written.
        for _ in 0..2 {
            let scene = world.scene();
            let input = scene.input();
            let due = signals(&input, None).longest_timeout.checks_due(now);
            let timeout = for_proof(input.view(), input.memory).rpc_timeout.unwrap();
            assert_eq!((due.seconds_since(now), timeout.as_secs()), (due_in, of_proof), "{recorded}");
            world.reconcile(&scene);
        }
    }
}
