#![allow(clippy::unwrap_used)]
use serde_json::{Value, json};

use super::fit::{self, Disk, Holder};
use super::*;
use crate::resources::node::GarageNode;
use crate::storage::placement::Locations;

/// For nodes that share no file system.
fn check(factor: usize, min_zones: Option<i32>, leaving: &Holder, rest: &[Holder]) -> Result<(), String> {
    fit::check(factor, min_zones, leaving, rest, &Locations::default())
}

/// Sizes are in GiB, on a disk of 1,000.
fn holder(zone: &str, capacity: u64, stored: u64, available: u64) -> Holder {
    let disk = Disk { stored: stored << 30, available: available << 30, total: 1000 << 30 };
    Holder {
        name: format!("{zone}-{capacity}"),
        zone: zone.to_owned(),
        capacity: capacity << 30,
        disk: Some(disk),
    }
}

#[test]
fn fewer_nodes_than_the_factor_are_refused_with_both_numbers() {
    let node = holder("a", 100, 1, 900);
    let why = check(3, None, &node, &[node.clone(), node.clone()]).unwrap_err();
    assert!(why.starts_with("2 storage nodes would remain, but the replication factor is 3"), "{why}");
    assert_eq!(check(2, None, &node, &[node.clone(), node.clone()]), Ok(()));
}

#[test]
fn a_removal_keeps_the_zone_redundancy_unless_fewer_zones_are_allowed() {
    let [a, b, c, d] = ["a", "b", "c", "d"].map(|zone| holder(zone, 100, 1, 900));
    let rest = [a.clone(), a.clone(), b.clone()];
    let why = check(3, None, &c, &rest).unwrap_err();
    assert!(why.starts_with("2 zones would remain, but each object is kept in 3"), "{why}");
    assert!(check(3, Some(3), &c, &rest).is_err());
    assert_eq!(check(3, Some(2), &c, &rest), Ok(()));
    assert_eq!(check(3, None, &b, &rest), Ok(()));
    assert_eq!(check(3, None, &d, &[a, b, c]), Ok(()));
}

#[test]
fn each_remaining_node_needs_free_space_for_its_own_share() {
    // Four nodes with 300 each become three with 400 each, and 10 stay free.
    let rest = |available| {
        [holder("a", 500, 300, 700), holder("a", 500, 300, 700), holder("a", 500, 300, available)]
    };
    let leaving = holder("a", 500, 300, 700);
    assert_eq!(check(3, None, &leaving, &rest(111)), Ok(()));
    let why = check(3, None, &leaving, &rest(109)).unwrap_err();
    assert!(why.contains("about 110 GiB of free space, but has 109 GiB"), "{why}");
    let dead = Holder { disk: None, ..leaving };
    assert_eq!(check(3, None, &dead, &rest(109)), Err(why));
}

#[test]
fn a_small_node_gets_a_whole_copy_when_only_as_many_nodes_as_the_factor_remain() {
    let rest = [holder("a", 900, 400, 600), holder("a", 900, 400, 600), holder("a", 100, 40, 200)];
    let why = check(3, None, &holder("a", 900, 360, 640), &rest).unwrap_err();
    assert!(why.starts_with("a-100 would need about 370 GiB"), "{why}");
}

#[test]
fn the_data_of_a_member_stays_in_its_zone_when_each_zone_has_one_copy() {
    let half = |zone, available| holder(zone, 500, 200, available);
    let rest = [half("a", 150), half("b", 20), half("b", 20), half("c", 20), half("c", 20)];
    let why = check(3, None, &half("a", 800), &rest).unwrap_err();
    assert!(why.starts_with("a-500 would need about 210 GiB"), "{why}");
}

#[test]
fn unknown_free_space_is_not_enough() {
    let node = holder("a", 100, 1, 900);
    let silent = Holder { disk: None, ..node.clone() };
    assert!(check(1, None, &node, &[silent]).unwrap_err().contains("does not report"));
}

fn cluster(replicas: i32, record: &Value) -> GarageCluster {
    serde_json::from_value(json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster", "metadata": {"name": "site"},
        "spec": {"storage": {"replicas": replicas}}, "status": {"memberRemoval": record},
    }))
    .unwrap()
}

fn fourth(drain: &str) -> GarageNode {
    serde_json::from_value(json!({
        "apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNode",
        "metadata": {
            "name": "site-storage-3", "annotations": {"garage.rajsingh.info/drain": drain},
            "labels": {"garage.rajsingh.info/auto-node-slot": "site-storage-3"},
        },
        "spec": {"clusterRef": {"name": "site"}, "zone": "a"},
    }))
    .unwrap()
}

#[test]
fn a_request_is_ours_only_if_it_was_made_while_the_operator_accepted_requests() {
    let accepts = json!({"acceptsRequests": true});
    let ignores = |by_replicas: bool| json!({"acceptsRequests": true, "ignoredRequests": [{"garageNode": "site-storage-3", "byReplicas": by_replicas}]});
    for (replicas, record, drain, requested, ours) in [
        (4, &accepts, "true", true, true),
        (3, &accepts, "false", true, true),
        (4, &accepts, "false", false, false),
        (4, &accepts, "yes", false, false),
        (3, &accepts, "yes", true, false),
        (3, &Value::Null, "true", false, false),
        (3, &json!({"acceptsRequests": false}), "true", false, false),
        (3, &json!({"acceptsRequests": "a later shape"}), "true", false, false),
        (4, &ignores(false), "true", false, false),
        (3, &ignores(true), "false", false, false),
        (3, &ignores(true), "true", true, true),
        (3, &ignores(false), "true", true, false),
    ] {
        let (cluster, node) = (cluster(replicas, record), fourth(drain));
        assert_eq!(
            (is_requested(&cluster, &node), is_ours(&cluster, &node)),
            (requested, ours),
            "{replicas} {record} {drain}"
        );
    }
}

#[test]
fn a_change_to_manual_members_requests_no_removal() {
    let mut cluster = cluster(4, &json!({"acceptsRequests": true}));
    cluster.spec.storage.as_mut().unwrap().layout_policy = Some("Manual".to_owned());
    assert!(!is_requested(&cluster, &fourth("")));
    cluster.spec.storage = None;
    assert!(!is_requested(&cluster, &fourth("")));
}
