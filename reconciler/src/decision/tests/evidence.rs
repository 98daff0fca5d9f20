//! `spec.catchUp` beside the rollout.

use holdfast_crds::reports::conditions::ConditionType::StorageRolloutReady;
use holdfast_crds::reports::status::Time;
use serde_json::{Value, json};

use super::patch;
use super::single::{caught_up, scene};
use crate::decision::evidence::{notice, signals, stored};
use crate::testing::sim::pools::{World, id, now};

fn rollout_after(world: &mut World, generation: i64, spec: &Value) -> &'static str {
    patch(world, &json!({"metadata": {"generation": generation}, "spec": spec}));
    for _ in 0..3 {
        world.reconcile(&scene(world));
    }
    world.decide(&scene(world)).published(StorageRolloutReady).reason
}

#[test]
fn changing_the_field_rolls_out_no_difference_that_waits_for_an_edit() {
    let mut world = caught_up();
    // As after an upgrade of the operator.
    patch(&mut world, &json!({"status": {"memberRollout": null}}));
    assert_eq!(rollout_after(&mut world, 10, &json!({"network": {"rpcTimeout": "60s"}})), "Waiting");
    for (generation, value) in [(20, json!("Evidence")), (30, json!("Timers")), (40, Value::Null)] {
        assert_eq!(rollout_after(&mut world, generation, &json!({"catchUp": value})), "Waiting");
    }
    let with_another = json!({"catchUp": "Evidence", "updateStrategy": {"type": "RollingUpdate"}});
    assert_eq!(rollout_after(&mut world, 50, &with_another), "RollingOut");
    assert_eq!(rollout_after(&mut world, 60, &json!({"catchUp": null})), "RollingOut");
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
        let scene = scene(&world);
        assert_eq!(notice(&scene.input(), stored(&scene.input()).and_then(|it| it.withheld_since)), expected);
    }
}

#[test]
fn the_signals_come_from_the_processes_that_run() {
    let counts = |process: &str, rows: i64| json!({"databases": [{"nodeId": id(1), "latest": {"process": process, "blocks": rows, "refs": rows}}]});
    let mut world = caught_up();
    patch(
        &mut world,
        &json!({"spec": {"network": {"rpcTimeout": "1h"}}, "status": {"redundancy": counts("one", 100)}}),
    );
    let scene = scene(&world);
    for (process, rows, is_older) in [("two", 99, true), ("two", 100, false), ("one", 99, false)] {
        let read = signals(&scene.input(), Some(&serde_json::from_value(counts(process, rows)).unwrap()));
        assert_eq!(
            (read.has_older_database, read.rpc_timeout, read.has_other_mode),
            (is_older, Some(300), false)
        );
    }
}
