//! What the operator publishes for the check of the disks, and what it does with the reports.

use holdfast_crds::names::annotation::cluster::{ACCEPT_METADATA_LOSS, ALLOW_START};
use holdfast_crds::reports::conditions::PoolsReason;
use holdfast_crds::storage::start::List;
use jiff::SignedDuration;

use super::*;
use crate::operations::proof_input::for_proof;

const LIST: &str = "site-a-disk-check";
const CHECK: &str = "holdfast-check-disks";

fn with_image(mut world: World) -> World {
    world.settings.own_image = Some("registry.example/garage-holdfast:0.1.0".to_owned());
    world
}

/// A site whose Pods have passed the check.
fn checked(members: Members) -> World {
    let mut world = with_image(members.settled());
    world.settle();
    world.objects.retain(|target, _| target.kind != Kind::Pod);
    settle_reporting(&mut world, |_| None);
    world
}

fn list(world: &World) -> List {
    serde_json::from_str(world.get(Kind::ConfigMap, LIST).unwrap()["data"]["list.json"].as_str().unwrap())
        .unwrap()
}

fn pod_on(world: &World, node: &str) -> String {
    let pods = world.of(Kind::Pod);
    pods.iter().find(|pod| pod["spec"]["nodeName"] == node).unwrap()["metadata"]["name"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn set_report(pod: &mut Value, report: &Value) {
    let end = json!({"terminated": {"exitCode": i32::from(report.get("refusal").is_some()), "message": report.to_string()}});
    pod["status"]["initContainerStatuses"] = json!([{"name": CHECK, "image": "i", "imageID": "i", "ready": false, "restartCount": 0, "state": end}]);
}

/// Settles while each Pod that starts reports its identity, and how many hours ago it found blocks beside empty metadata.
fn settle_reporting(world: &mut World, found_hours_ago: impl Fn(&str) -> Option<i64>) {
    for _ in 0..40 {
        let before = (world.version, world.writes, world.ledger.len());
        for pod in world.of(Kind::Pod).into_iter().cloned().collect::<Vec<_>>() {
            let Some(node) = pod["spec"]["nodeName"].as_str().filter(|_| pod["status"]["phase"] == "Running")
            else {
                continue;
            };
            let at = found_hours_ago(node).map(|hours| now() - SignedDuration::from_hours(hours));
            let report = json!({"identity": world.disks[node].id, "blocksFoundAt": at});
            if pod["status"]["initContainerStatuses"].is_null() {
                world.edit(Kind::Pod, pod["metadata"]["name"].as_str().unwrap(), |pod| {
                    set_report(pod, &report);
                });
            }
        }
        let step = world.plan();
        step.actions.iter().for_each(|action| world.perform(action));
        world.write_status(&step);
        if !world.controllers() && before == (world.version, world.writes, world.ledger.len()) {
            return;
        }
    }
}

fn annotate(world: &mut World, key: &str, value: Option<&str>) {
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        json_patch::merge(cluster, &json!({"metadata": {"annotations": {key: value}}}));
    });
}

fn pauses_proofs(world: &World) -> bool {
    let observation = world.observe();
    for_proof(&observation.kubernetes, &world.memory(&observation)).busy.is_some()
}

/// The member on the second Node got a new identity, and only the ledger has the old one.
fn replaced_by_an_earlier_release() -> World {
    let mut world = checked(Members::Group);
    let role = world.layout.roles.remove(&SECOND).unwrap();
    world.layout.roles.insert(id(0xee), role);
    world.disks.get_mut("kn-2").unwrap().id = id(0xee);
    world.edit(Kind::GarageNode, "site-a-storage-1", |node| node["status"]["nodeId"] = json!(id(0xee)));
    world.settle();
    world
}

#[test]
fn each_pod_checks_its_disks_first_and_only_reads_the_data() {
    for members in ALL {
        let world = checked(members);
        let spec = &world.get(Kind::Pod, &pod_on(&world, "kn-1")).unwrap()["spec"];
        let check = &spec["initContainers"][0];
        assert_eq!((&check["name"], &check["args"][0]), (&json!(CHECK), &json!("check-disks")));
        assert_eq!(
            check["volumeMounts"][2],
            json!({"name": "data", "mountPath": "/disks/data", "readOnly": true})
        );
        assert!(!check["args"].to_string().contains("--fixed-peers") && !reported(&world).contains("check"));
    }
    for spec in [
        json!({"network": {"bootstrapPeers": [format!("{}@west:3901", id(9))]}}),
        json!({"discovery": {"kubernetes": {"enabled": true}}}),
        json!({"layoutManagement": {"siteRole": "Writer"}}),
    ] {
        let mut world = checked(Members::Group);
        world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(&mut cluster["spec"], &spec));
        world.settle();
        assert!(world.of(Kind::StatefulSet)[0].to_string().contains("--fixed-peers"), "{spec}");
    }
}

#[test]
fn a_pod_without_the_check_is_not_outdated_and_the_status_says_where_the_check_is_off() {
    for members in [Members::Group, Members::Pool] {
        assert!(reported(&members.settled()).contains("members.postponeLifecycle is false"));
        let mut world = checked(members);
        let name = pod_on(&world, "kn-1");
        world.edit(Kind::Pod, &name, |pod| {
            pod["spec"]["initContainers"].as_array_mut().unwrap().retain(|it| it["name"] != CHECK);
        });
        let pods = uids(&world, Kind::Pod);
        world.settle();
        let reported = reported(&world);
        assert!(reported.starts_with("Converged") && !reported.contains("older"), "{reported}");
        assert!(reported.contains(&format!("the disk check is off in Pod {name}")), "{reported}");
        assert_eq!((uids(&world, Kind::Pod), list(&world).residents), (pods, [FIRST].into()));
    }
}

#[test]
fn the_list_has_removed_identities_and_those_that_only_the_ledger_knows() {
    assert_eq!(list(&replaced_by_an_earlier_release()).retired, [SECOND].into());
    for members in ALL {
        let mut world = with_image(members.without_the_first());
        world.settle();
        assert_eq!(list(&world).retired, [FIRST].into());
        prune(&mut world);
        world.settle();
        assert_eq!(list(&world).retired, [FIRST].into(), "{members:?}");
    }
}

#[test]
fn a_replaced_identity_gets_no_role_as_a_new_member_until_it_is_allowed() {
    let mut world = replaced_by_an_earlier_release();
    let mut node = world.get(Kind::Node, "kn-4").unwrap().clone();
    node["metadata"]["name"] = json!("kn-5");
    world.put(Kind::Node, node);
    world.disks.insert("kn-5".to_owned(), crate::testing::sim::pools::Disk { id: SECOND, mounted: true });
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["replicas"] = json!(5));
    settle_without(&mut world, SECOND);
    assert!(!roles(&world).contains(&SECOND));

    // It passed the check before the list had it.
    let name = pod_on(&world, "kn-5");
    world.edit(Kind::Pod, &name, |pod| set_report(pod, &json!({"identity": SECOND})));
    let deletes = |action: &Action| matches!(action, Action::Delete { target, .. } if target.name == name);
    assert!(world.plan().actions.iter().any(deletes));

    annotate(&mut world, ALLOW_START, Some(&SECOND.to_string()));
    world.settle();
    assert!(roles(&world).contains(&SECOND) && list(&world).allowed.contains(&SECOND.to_string()));
}

#[test]
fn a_refusal_names_the_member_its_disk_and_its_node() {
    for (members, disk) in
        [(Members::Group, "claim metadata-site-a-storage-1-0"), (Members::Pool, "/srv/garage/fast/meta")]
    {
        let mut world = checked(members);
        world.edit(Kind::Pod, &pod_on(&world, "kn-2"), |pod| {
            pod["status"]["containerStatuses"][0]["state"] =
                json!({"waiting": {"reason": "PodInitializing"}});
            set_report(pod, &json!({"refusal": "it is the wrong one"}));
        });
        let reported = reported(&world);
        let expected = format!(
            "of {} does not start Garage on {disk} on Node kn-2: it is the wrong one",
            members.name(1)
        );
        assert!(reported.starts_with("DiskRefused") && reported.contains(&expected), "{reported}");
        assert!(
            !reported.contains("holdfast remove"),
            "a member with a role needs its disk back: {reported}"
        );
    }
}

/// Only the data disks and the manifests are left.
fn with_empty_metadata(members: Members) -> World {
    let mut world = checked(members);
    members.new_kubernetes(&mut world);
    (world.layout.version.0, world.layout.roles) = (0, std::collections::BTreeMap::new());
    world.ledger.clear();
    for (byte, disk) in (0xa0..).zip(world.disks.values_mut()) {
        disk.id = id(byte);
    }
    settle_reporting(&mut world, |_| Some(1));
    world
}

#[test]
fn blocks_beside_empty_metadata_get_no_first_layout_until_their_loss_is_confirmed() {
    for members in ALL {
        let mut world = with_empty_metadata(members);
        let refusal = reported(&world);
        assert!(refusal.starts_with("BlocksWithoutMetadata") && roles(&world).is_empty(), "{refusal}");
        // Otherwise, the old metadata would contradict the records.
        assert!(world.of(Kind::GarageNode).iter().all(|node| node["status"]["nodeId"].is_null()));
        let code = refusal.split_once("accept-metadata-loss=").unwrap().1.split(';').next().unwrap();
        annotate(&mut world, ACCEPT_METADATA_LOSS, Some("true"));
        world.settle();
        assert!(reported(&world).contains("its value 'true' is not that code"), "{}", reported(&world));
        annotate(&mut world, ACCEPT_METADATA_LOSS, Some(code));
        world.settle();
        annotate(&mut world, ACCEPT_METADATA_LOSS, None);
        world.settle();
        assert!(reported(&world).starts_with("Converged") && !pauses_proofs(&world), "{}", reported(&world));
    }
}

#[test]
fn blocks_beside_empty_metadata_get_no_repair_if_someone_else_makes_the_layout() {
    let mut world = with_empty_metadata(Members::Group);
    let role = Members::Group.settled().layout.roles[&FIRST].clone();
    let role = crate::observe::Role { tags: Vec::new(), ..role };
    world.layout.roles = world.disks.values().map(|disk| (disk.id, role.clone())).collect();
    world.layout.version.0 = 1;
    world.settle();
    assert!(
        reported(&world).starts_with("BlocksWithoutMetadata") && pauses_proofs(&world),
        "{}",
        reported(&world)
    );
}

#[test]
fn members_that_got_new_metadata_one_after_another_need_no_confirmation() {
    let mut world = checked(Members::Group);
    world.objects.retain(|target, _| target.kind != Kind::Pod);
    settle_reporting(&mut world, |_| Some(-1));
    assert!(reported(&world).starts_with("Converged") && !pauses_proofs(&world), "{}", reported(&world));
}

#[test]
fn a_member_that_keeps_running_under_a_new_garage_cluster_is_a_resident_until_its_next_check() {
    let mut world = checked(Members::Written);
    assert!(list(&world).residents.is_empty());
    prune(&mut world);
    world.settle();
    assert_eq!(list(&world).residents, roles(&world));
    world.objects.retain(|target, _| target.kind != Kind::Pod);
    settle_reporting(&mut world, |_| None);
    assert!(list(&world).residents.is_empty());
}

#[test]
fn a_member_that_brings_blocks_to_a_site_that_was_just_made_pauses_its_proofs() {
    let mut world = checked(Members::Group);
    let mut node = world.get(Kind::Node, "kn-4").unwrap().clone();
    node["metadata"]["name"] = json!("kn-5");
    world.put(Kind::Node, node);
    world.disks.insert("kn-5".to_owned(), crate::testing::sim::pools::Disk { id: id(0x55), mounted: true });
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["replicas"] = json!(5));
    settle_reporting(&mut world, |node| (node == "kn-5").then_some(-1));
    let reported = reported(&world);
    assert!(reported.starts_with("BlocksWithoutMetadata") && pauses_proofs(&world), "{reported}");
}

#[test]
fn empty_metadata_on_every_member_is_reported_although_the_answers_of_garage_are_outdated() {
    for members in ALL {
        let mut world = checked(members);
        for (byte, disk) in (0xa0..).zip(world.disks.values_mut()) {
            disk.id = id(byte);
        }
        world.objects.retain(|target, _| target.kind != Kind::Pod);
        settle_reporting(&mut world, |_| Some(-1));
        let mut observation = world.observe();
        observation.garage = crate::observe::GarageView::not_observed(crate::observe::NotObserved {
            what: "a current layout".to_owned(),
        });
        let condition = world.plan_on(&observation).condition.unwrap();
        assert_eq!(condition.reason, PoolsReason::BlocksWithoutMetadata, "{}", condition.message);
    }
}
