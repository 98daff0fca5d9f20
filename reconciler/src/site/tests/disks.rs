//! A spec that would start members on other disks and was applied without admission validation.

use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use serde_json::{Value, json};

use super::world::World;
use crate::act::Kind;

const SET: &str = "site-a-storage-fast";

fn change(world: &mut World, field: &str, value: Value) {
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["storage"]["nodeLocalPools"][0][field] = value;
    });
    world.settle();
}

#[test]
fn a_path_that_was_mistyped_later_moves_no_member_and_the_condition_names_it() {
    let right = json!({"hostPath": "/srv/garage/fast/meta"});
    for (field, wrong, words) in [
        ("metadata", json!({"hostPath": "/srv/garage/fats/meta"}), "/srv/garage/fats/meta"),
        ("data", json!({"hostPath": "/srv/garage/fast/data2"}), "/srv/garage/fast/data2"),
        (
            "metadata",
            json!({"hostPath": "/srv/garage/fast/meta", "hostPathType": "DirectoryOrCreate"}),
            "DirectoryOrCreate",
        ),
    ] {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.settle();
        let before = world.get(Kind::DaemonSet, SET).unwrap()["spec"].clone();
        let node = world.get(Kind::Node, "kn-1").unwrap()["metadata"]["annotations"].clone();
        change(&mut world, field, wrong);
        let reported = world.plan().condition.unwrap();
        assert_eq!((reported.status, reported.reason), (ConditionStatus::False, PoolsReason::UnsafeChange));
        assert!(reported.message.contains(words), "{words}: {}", reported.message);
        world.objects.retain(|target, _| target.kind != Kind::Pod);
        world.settle();
        assert_eq!(world.get(Kind::DaemonSet, SET).unwrap()["spec"], before);
        assert_eq!(world.of(Kind::Pod).len(), 3, "they start where they were");
        assert_eq!(
            world.get(Kind::Node, "kn-1").unwrap()["metadata"]["annotations"],
            node,
            "nothing is claimed"
        );
        change(&mut world, "metadata", right.clone());
        change(&mut world, "data", json!({"hostPath": "/srv/garage/fast/data"}));
        assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
    }
}

#[test]
fn a_path_that_was_mistyped_at_first_can_be_corrected() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.disks.values_mut().for_each(|disk| disk.mounted = false);
    change(&mut world, "metadata", json!({"hostPath": "/srv/garage/fats/meta"}));
    world.disks.values_mut().for_each(|disk| disk.mounted = true);
    change(&mut world, "metadata", json!({"hostPath": "/srv/garage/fast/meta"}));
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
    let set = world.get(Kind::DaemonSet, SET).unwrap().to_string();
    assert!(!set.contains("fats"), "{set}");
}
