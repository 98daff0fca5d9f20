//! Another Garage version enters the Pod template only when it is prepared.

use holdfast_crds::names::annotation::cluster::UPGRADE_WITHOUT_SNAPSHOT;
use holdfast_crds::reports::conditions::ConditionStatus;
use rstest::rstest;
use serde_json::{Value, json};

use super::world::{World, id};
use crate::act::Kind;
use crate::garage::{Database, TableSizes};
use crate::observe::Partition;
use crate::operations::rollout::{Space, Upgrade};

const SET: &str = "site-a-storage-fast";
const POD: &str = "site-a-storage-fast-kn-2";
const OLD: &str = "dxflrs/garage:v2.5.0";
const NEW: &str = "dxflrs/garage:v2.6.0";

fn site(spec: &Value) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    patch(&mut world, &json!({"spec": spec}));
    world
}

fn patch(world: &mut World, change: &Value) {
    world.edit(Kind::GarageCluster, "site-a", |cluster| json_patch::merge(cluster, change));
    world.settle();
}

fn prepare(world: &mut World, image: &str) {
    let record = json!({"settledGeneration": 0, "observedGeneration": 1, "preparedImage": image});
    patch(world, &json!({"status": {"memberRollout": record}}));
}

/// The image with which kn-2 returns from an eviction.
fn after_eviction(world: &mut World) -> String {
    world.objects.retain(|target, _| target.name != POD);
    world.settle();
    world.get(Kind::Pod, POD).unwrap()["spec"]["containers"][0]["image"].as_str().unwrap().to_owned()
}

fn upgrade(world: &World) -> Upgrade {
    world.plan().rolling.unwrap().upgrade
}

fn container(world: &mut World, status: &Value) {
    world.edit(Kind::Pod, POD, |pod| {
        let mut garage =
            json!({"name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 0});
        json_patch::merge(&mut garage, status);
        pod["status"] = json!({"phase": "Unknown", "containerStatuses": [garage]});
    });
}

#[rstest]
fn an_evicted_member_keeps_its_version_until_the_new_one_is_prepared(
    #[values(NEW, "dxflrs/garage:3f4ab3a4")] image: &str,
    #[values("RollingUpdate", "OnDelete")] strategy: &str,
) {
    let mut world = site(&json!({"updateStrategy": {"type": strategy}}));
    patch(&mut world, &json!({"spec": {"image": image}}));
    assert_eq!(after_eviction(&mut world), OLD);
    let waiting = upgrade(&world);
    assert_eq!((waiting.withheld.as_deref(), waiting.pending.len()), (Some(image), 3));
    prepare(&mut world, "dxflrs/garage:v2.5.1");
    assert_eq!(after_eviction(&mut world), OLD, "another image was prepared");
    prepare(&mut world, image);
    assert_eq!(after_eviction(&mut world), image);
    let rolling = upgrade(&world);
    assert_eq!((rolling.withheld, rolling.pending.len()), (None, 2));
}

#[test]
fn a_held_member_is_released_with_the_version_that_it_had() {
    let mut world = site(&json!({}));
    world.held = Some("fast/kn-2".parse::<holdfast_crds::operations::requests::HoldRequest>().unwrap().0);
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    assert_eq!(upgrade(&world).pending[1].run, None);
    world.held = None;
    assert_eq!(after_eviction(&mut world), OLD);
    assert!(upgrade(&world).pending[1].run.is_some());
}

#[test]
fn a_daemon_set_that_is_recreated_does_not_get_the_withheld_image() {
    let mut world = site(&json!({}));
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    world.objects.retain(|target, _| !matches!(target.kind, Kind::Pod | Kind::DaemonSet));
    assert_eq!(after_eviction(&mut world), OLD);
}

#[test]
fn correcting_an_image_that_never_started_brings_the_member_back_for_its_snapshot() {
    let typo = "dxflrs/garage:v2.6.9";
    let mut world = site(&json!({}));
    patch(&mut world, &json!({"spec": {"image": typo}}));
    prepare(&mut world, typo);
    world.disks.get_mut("kn-2").unwrap().mounted = false;
    assert_eq!(after_eviction(&mut world), typo);
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    world.disks.get_mut("kn-2").unwrap().mounted = true;
    assert_eq!(after_eviction(&mut world), OLD);
    assert!(upgrade(&world).pending[1].run.is_some());
}

#[test]
fn a_member_whose_metadata_may_be_lost_is_reported_to_the_rollout() {
    let mut world = site(&json!({}));
    let loss =
        json!({"sign": "Shrunk", "since": "2026-11-30T00:00:00Z", "seen": {"blocks": 0, "blockRefs": 0}});
    let redundancy = json!({"databases": [{"nodeId": id(0x22), "suspectedLoss": loss}]});
    patch(&mut world, &json!({"spec": {"image": NEW}, "status": {"redundancy": redundancy}}));
    let suspect: Vec<bool> = upgrade(&world).pending.iter().map(|member| member.is_suspect).collect();
    assert_eq!(suspect, [false, true, false]);
}

#[test]
fn the_waiver_applies_to_exactly_its_image() {
    let mut world = site(&json!({}));
    let waiver = |image: &str| json!({"metadata": {"annotations": {UPGRADE_WITHOUT_SNAPSHOT: image}}});
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    patch(&mut world, &waiver("dxflrs/garage:v2.5.1"));
    assert_eq!(after_eviction(&mut world), OLD);
    patch(&mut world, &waiver(NEW));
    assert_eq!(after_eviction(&mut world), NEW);
    assert!(upgrade(&world).pending.iter().all(|member| member.is_waived));
}

#[test]
fn the_same_version_from_a_mirror_needs_no_snapshot() {
    let mut world = site(&json!({}));
    patch(&mut world, &json!({"spec": {"image": "mirror.example/garage:v2.5.0"}}));
    assert_eq!(upgrade(&world), Upgrade::default());
}

#[rstest]
#[case::crash_loop("CrashLoopBackOff", true)]
#[case::no_image("ImagePullBackOff", false)]
#[case::about_to_start("PodInitializing", false)]
fn only_a_member_in_a_crash_loop_is_not_waited_for(#[case] reason: &str, #[case] cannot_start: bool) {
    let mut world = site(&json!({}));
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    container(&mut world, &json!({"state": {"waiting": {"reason": reason}}}));
    let member = &upgrade(&world).pending[1];
    assert_eq!((&member.run, member.cannot_start), (&None, cannot_start));
}

const GB: u64 = 1_000_000_000;

/// The space of kn-2, whose 100 GB disks have this much available.
fn space(world: &World, metadata: Option<u64>, data: u64) -> Space {
    let mut observation = world.observe();
    let node = observation.garage.core.as_mut().unwrap().nodes.get_mut(&id(0x22)).unwrap();
    let disk = |available: u64| Partition { available: available * GB, total: 100 * GB };
    (node.metadata_partition, node.data_partition) = (metadata.map(disk), Some(disk(data)));
    world.plan_on(&observation).rolling.unwrap().upgrade.pending.swap_remove(1).space
}

#[rstest]
#[case::fits(None, Some(60), 1, Space::Enough)]
#[case::more_than_half_full(None, Some(40), 90, Space::Missing(21 * GB))]
#[case::would_leave_no_reserve(None, Some(50), 90, Space::Missing(GB))]
#[case::not_reported(None, None, 90, Space::Unknown)]
#[case::below_the_metadata(Some("/data/metadata/copies"), Some(40), 90, Space::Missing(21 * GB))]
#[case::on_the_data_disk(Some("/data/data/snapshots/"), Some(40), 90, Space::Enough)]
#[case::on_a_full_data_disk(Some("/data/data/snapshots"), Some(90), 5, Space::Missing(6 * GB))]
fn a_snapshot_needs_free_space_on_the_disk_that_it_is_written_to(
    #[case] directory: Option<&str>,
    #[case] metadata: Option<u64>,
    #[case] data: u64,
    #[case] expected: Space,
) {
    let mut world = site(&json!({"storage": {"metadataSnapshotsDir": directory}}));
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    assert_eq!(space(&world, metadata, data), expected);
}

/// Each member has 400 GB free on a 4 TB disk that also holds its blocks.
#[rstest]
#[case::small_database(json!({}), 1_000_000, true)]
#[case::large_database(json!({}), 50_000_000, false)]
#[case::with_k2v(json!({"k2vApi": {}}), 1_000_000, false)]
fn on_a_shared_disk_the_size_of_a_snapshot_is_estimated_from_the_tables(
    #[case] spec: Value,
    #[case] objects: u64,
    #[case] fits: bool,
) {
    let mut world = site(&spec);
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    let mut observation = world.observe();
    let node = observation.garage.core.as_mut().unwrap().nodes.get_mut(&id(0x22)).unwrap();
    node.metadata_partition = Some(Partition { available: 400 * GB, total: 4000 * GB });
    let sizes = TableSizes { buckets: 1, objects, block_refs: 3_600_000, blocks: 3_600_000 };
    observation.garage.databases.insert(id(0x22), Database { engine: None, sizes });
    let space = world.plan_on(&observation).rolling.unwrap().upgrade.pending.swap_remove(1).space;
    assert_eq!(space == Space::Enough, fits, "{space:?}");
}

#[rstest]
fn a_snapshot_outside_of_the_disks_does_not_count_until_the_member_runs_with_another_directory(
    #[values("/snapshots", "snapshots", "/data/metadata-copies", "/data/metadata/../x")] directory: &str,
) {
    let mut world = site(&json!({"storage": {"metadataSnapshotsDir": directory}}));
    let reported = world.plan().condition.unwrap();
    assert!(reported.message.contains("snapshots are lost"), "{}", reported.message);
    patch(&mut world, &json!({"spec": {"image": NEW, "storage": {"metadataSnapshotsDir": null}}}));
    assert_eq!(space(&world, Some(90), 90), Space::Unusable(directory.to_owned()));
    after_eviction(&mut world);
    assert_eq!(space(&world, Some(90), 90), Space::Enough);
}

#[test]
fn an_image_that_names_no_version_is_named_in_the_condition() {
    for (image, warns) in [("dxflrs/garage@sha256:00ff", true), ("dxflrs/garage:v2.5.0@sha256:00ff", false)] {
        let reported = site(&json!({"image": image})).plan().condition.unwrap();
        assert_eq!(reported.status, ConditionStatus::True);
        assert_eq!(reported.message.contains("names no Garage version"), warns, "{}", reported.message);
    }
}

#[test]
fn a_running_garage_of_an_untested_major_version_is_named_in_the_condition() {
    let world = site(&json!({}));
    let mut observation = world.observe();
    for (version, is_up, warns) in
        [("v3.0.0-beta1", true, true), ("v3.0.0", false, false), ("cargo:2.9.0", true, false)]
    {
        let node = observation.garage.core.as_mut().unwrap().nodes.values_mut().next().unwrap();
        (node.version, node.is_up) = (Some(version.to_owned()), is_up);
        let reported = world.plan_on(&observation).condition.unwrap();
        assert_eq!(reported.message.contains("not tested with"), warns, "{}", reported.message);
    }
}

/// kn-2 has a Pod of [`NEW`] with this container status, and the spec is reverted.
fn reverted_after(status: &Value) -> World {
    let mut world = site(&json!({}));
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    prepare(&mut world, NEW);
    world.disks.get_mut("kn-2").unwrap().mounted = false;
    after_eviction(&mut world);
    container(&mut world, status);
    world.settle();
    patch(&mut world, &json!({"spec": {"image": OLD}}));
    world
}

fn template_image(world: &World) -> &Value {
    &world.get(Kind::DaemonSet, SET).unwrap()["spec"]["template"]["spec"]["containers"][0]["image"]
}

fn ended(reason: &str) -> Value {
    json!({"terminated": {"exitCode": 128, "reason": reason}})
}

#[rstest]
#[case::no_binary(json!({"imageID": "i", "state": ended("StartError")}), OLD)]
#[case::no_binary_repeatedly(
    json!({"imageID": "i", "restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": ended("StartError")}),
    OLD
)]
#[case::evicted_without_an_image(json!({"state": ended("ContainerStatusUnknown")}), OLD)]
#[case::lost_with_an_image(json!({"imageID": "i", "state": ended("ContainerStatusUnknown")}), NEW)]
#[case::ran_before(json!({"imageID": "i", "state": ended("StartError"), "lastState": ended("Error")}), NEW)]
fn a_container_that_never_ran_has_not_written_the_disk(#[case] status: Value, #[case] expected: &str) {
    assert_eq!(template_image(&reverted_after(&status)), expected);
}

/// The steps of the manual. Without scaling down, the StatefulSet would start the wrong image again.
#[test]
fn a_version_that_was_recorded_by_mistake_can_be_reset_on_claims() {
    const MEMBER: &str = "site-a-storage-1";
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    patch(&mut world, &json!({"spec": {"image": NEW}}));
    prepare(&mut world, NEW);
    let pod = format!("{MEMBER}-0");
    let image = |world: &World| world.get(Kind::Pod, &pod).unwrap()["spec"]["containers"][0]["image"].clone();
    world.remove(Kind::Pod, &pod);
    world.settle();
    assert_eq!(image(&world), NEW);
    patch(&mut world, &json!({"spec": {"image": OLD, "maintenance": {"suspended": true}}}));
    world.edit(Kind::StatefulSet, MEMBER, |set| set["spec"]["replicas"] = 0.into());
    world.settle();
    world.edit(Kind::GarageNode, MEMBER, |node| node["status"]["newestVersion"] = "2.5.0".into());
    patch(&mut world, &json!({"spec": {"maintenance": null}}));
    assert_eq!(image(&world), OLD);
}

/// The steps of the manual.
#[test]
fn a_version_that_was_recorded_by_mistake_can_be_reset() {
    let mut world = reverted_after(&json!({"imageID": "i", "state": ended("Error")}));
    assert_eq!(template_image(&world), NEW);
    patch(&mut world, &json!({"spec": {"maintenance": {"suspended": true}}}));
    world.disks.get_mut("kn-2").unwrap().mounted = true;
    after_eviction(&mut world);
    let is_its = |node: &&Value| node["spec"]["kubernetesNodeName"] == "kn-2";
    let name = world.of(Kind::GarageNode).into_iter().find(is_its).unwrap()["metadata"]["name"].clone();
    world.edit(Kind::GarageNode, name.as_str().unwrap(), |node| {
        node["status"]["newestVersion"] = "2.5.0".into();
    });
    patch(&mut world, &json!({"spec": {"maintenance": null}}));
    assert_eq!(template_image(&world), OLD);
    assert_eq!(world.get(Kind::Pod, POD).unwrap()["spec"]["containers"][0]["image"], OLD);
}
