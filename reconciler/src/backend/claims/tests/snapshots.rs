//! The default for metadata snapshots, on claims and in a pool.

use holdfast_crds::reports::snapshots::NONE_TAKEN;
use serde_json::{Value, json};

use super::{FIRST, NODES, edit, objects, reported};
use crate::act::Kind;
use crate::observe::{Partition, Worker, WorkerState};
use crate::site::members::identity;
use crate::site::{Input, Memory};
use crate::site_plan::step;
use crate::testing::sim::pools::{NAME, World, now};

const FIELD: &str = "metadataAutoSnapshotInterval";
const LINE: &str = "metadata_auto_snapshot_interval = \"6h\"\n";
const WORKLOADS: [Kind; 3] = [Kind::StatefulSet, Kind::DaemonSet, Kind::Pod];

fn set(world: &mut World, interval: Option<&str>) {
    edit(world, |spec| match interval {
        Some(interval) => spec["storage"][FIELD] = interval.into(),
        None => drop(spec["storage"].as_object_mut().unwrap().remove(FIELD)),
    });
}

/// Running sites of both kinds whose spec has no interval: new ones, or ones that an earlier release created.
fn sites(is_new: bool) -> [World; 2] {
    [World::on_claims(&NODES), World::new(&NODES)].map(|mut world| {
        set(&mut world, (!is_new).then_some(""));
        world.settle();
        set(&mut world, None);
        world
    })
}

/// Whether every configuration has the default, or none does.
fn has_default(world: &World) -> bool {
    let has = |map: &&Value| map["data"]["garage.toml"].as_str().unwrap().contains(LINE);
    let found: Vec<bool> = world.of(Kind::ConfigMap).iter().map(has).collect();
    assert!(found.iter().all(|one| *one == found[0]), "{found:?}");
    found[0]
}

fn remove(world: &mut World, kinds: &[Kind]) {
    world.objects.retain(|target, _| !kinds.contains(&target.kind));
}

#[test]
fn a_new_site_takes_snapshots_and_a_running_one_is_only_warned() {
    for is_new in [true, false] {
        for mut world in sites(is_new) {
            let before = objects(&world, &WORKLOADS);
            world.settle();
            assert_eq!((objects(&world, &WORKLOADS), has_default(&world)), (before, is_new));
            let (reason, message) = reported(&world);
            assert_eq!((reason, message.contains(NONE_TAKEN)), ("Converged", !is_new), "{message}");
        }
    }
}

#[test]
fn a_site_keeps_its_configuration_whichever_of_its_objects_are_left() {
    for is_new in [true, false] {
        for lost in [&[][..], &[Kind::ConfigMap], &[Kind::StatefulSet, Kind::DaemonSet], &WORKLOADS] {
            for mut world in sites(is_new) {
                world.edit(Kind::GarageCluster, NAME, |cluster| drop(cluster["status"].take()));
                remove(&mut world, lost);
                for _ in 0..3 {
                    for action in &world.plan().actions {
                        world.perform(action);
                    }
                    assert_eq!(has_default(&world), is_new, "without {lost:?}");
                }
            }
        }
    }
}

#[test]
fn spelling_out_the_default_changes_nothing_and_an_empty_interval_turns_it_off_without_a_warning() {
    for mut world in sites(true) {
        let before = objects(&world, &WORKLOADS);
        set(&mut world, Some("6h"));
        world.settle();
        assert_eq!(objects(&world, &WORKLOADS), before);
        set(&mut world, Some(""));
        world.settle();
        assert_ne!(objects(&world, &WORKLOADS), before);
        assert!(!reported(&world).1.contains(NONE_TAKEN));
        set(&mut world, Some("off"));
        assert_eq!(reported(&world).0, "ConfigurationInvalid");
    }
}

#[test]
fn members_with_their_own_interval_are_not_changed_by_the_default() {
    let [mut world, _] = sites(false);
    set(&mut world, Some(""));
    edit(&mut world, |spec| {
        spec["layoutPolicy"] = "Manual".into();
        spec["blocks"] = json!({"size": "2Mi"});
    });
    for ordinal in 0..3 {
        let name = format!("site-a-storage-{ordinal}");
        world.edit(Kind::GarageNode, &name, |node| {
            node["metadata"]["ownerReferences"] = json!([]);
            node["spec"]["storage"][FIELD] = "1h".into();
        });
    }
    world.settle();
    remove(&mut world, &[Kind::Pod]);
    world.settle();
    let before = objects(&world, &WORKLOADS);
    set(&mut world, None);
    world.settle();
    assert_eq!(objects(&world, &WORKLOADS), before);
    assert!(!reported(&world).1.contains(NONE_TAKEN));
}

#[test]
fn the_default_is_withheld_where_the_snapshots_would_not_be_on_a_disk() {
    // V45: the second directory is not applied, so Garage uses its own default.
    for (directory, applies) in [("/data/data/snapshots", true), ("/data/metadata", true), ("/tmp/a", false)]
    {
        for mut world in [World::on_claims(&NODES), World::new(&NODES)] {
            edit(&mut world, |spec| spec["storage"]["metadataSnapshotsDir"] = directory.into());
            world.settle();
            assert_eq!(has_default(&world), applies, "{directory}");
        }
    }
}

#[test]
fn a_member_whose_snapshots_fail_or_may_not_fit_is_named() {
    let [mut world, _] = sites(true);
    let mut observation = world.observe();
    for (index, id) in world.layout.roles.keys().enumerate() {
        let worker = Worker {
            id: 40,
            name: "Metadata snapshot worker".into(),
            state: WorkerState::Throttled,
            errors: 2,
            consecutive_errors: if index == 0 { 2 } else { 0 },
            last_error_secs_ago: Some(1),
            last_error: None,
            progress: None,
            queue_length: None,
            persistent_errors: None,
            freeform: Vec::new(),
        };
        observation.garage.workers.insert(*id, Ok(vec![worker]));
        let node = observation.garage.core.as_mut().unwrap().nodes.get_mut(id).unwrap();
        node.metadata_partition = Some(Partition { available: if index == 1 { 20 } else { 30 }, total: 100 });
    }
    let mut memory = Memory::default();
    for (pod, run) in identity::unread(&observation.kubernetes, &Memory::default()) {
        let node = pod.spec.as_ref().unwrap().node_name.as_ref().unwrap();
        memory.identities.insert(run, world.disks[node].id);
    }
    let settings = world.settings.clone();
    let input = Input {
        observation: &observation,
        memory: &memory,
        held: None,
        settings: &settings,
        entropy: &[0; 32],
    };
    let planned = step(&input, 0, now());
    let message = &planned.condition.as_ref().unwrap().message;
    assert!(message.contains("snapshots of site-a-storage-0 (last success: unknown) fail"), "{message}");
    assert!(message.contains("metadata disk of site-a-storage-1 is more than 75 % full"), "{message}");
    for action in &planned.actions {
        world.perform(action);
    }
    assert_eq!(world.get(Kind::GarageNode, FIRST).unwrap()["status"]["snapshots"]["state"], "Failing");
}
