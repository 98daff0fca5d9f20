//! Requests that do nothing: those of a manifest that makes a cluster, and completed ones.

use serde_json::json;

use super::super::requests::spent;
use super::super::*;
use super::world::{MEMBER, MaintainedSite, NEW, old};
use crate::act::Kind;
use crate::site::tests::world::{NAME, World as Kube, id};

/// A site that is created from a manifest with a hold in it, before its first reconcile.
fn made_from_git() -> Kube {
    let mut kube = Kube::new(&["kn-1", "kn-2", "kn-3"]);
    kube.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["annotations"] = json!({(OUT_OF_SERVICE): MEMBER});
        cluster.as_object_mut().unwrap().remove("status");
    });
    kube
}

#[test]
fn a_hold_that_came_with_the_cluster_keeps_nobody_off_until_its_value_changes() {
    let mut kube = made_from_git();
    assert_eq!(held(&kube.kubernetes()), None);
    let remembered = spent(&kube.kubernetes());
    assert_eq!(remembered.out_of_service.as_deref(), Some(MEMBER));
    // On record, and long after the first reconcile.
    kube.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["status"] = json!({"replicas": 0, "selector": "", "spentRequests": remembered});
    });
    assert_eq!((held(&kube.kubernetes()), spent(&kube.kubernetes())), (None, remembered));
    kube.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["annotations"][OUT_OF_SERVICE] = "fast/kn-2".into();
    });
    assert_eq!(spent(&kube.kubernetes()), SpentRequests::default());
    assert_eq!(held(&kube.kubernetes()).unwrap().to_string(), "fast/kn-2");
}

#[test]
fn a_replacement_that_a_release_without_successors_refused_is_recorded_as_spent() {
    for (message, expected) in [("refused by V9 (a hold needs a write quorum)", 1), ("refused by V2", 0)] {
        let mut kube = made_from_git();
        kube.edit(Kind::GarageCluster, NAME, |cluster| {
            cluster["metadata"]["annotations"] =
                json!({"garage.rajsingh.info/replace-disk-request": format!("{MEMBER}/{}", old())});
            let refused = json!({"type": "DiskReplaced", "status": "False", "reason": "Refused", "message": message,
                "lastTransitionTime": "2026-11-30T01:00:00Z"});
            cluster["status"] = json!({"replicas": 0, "selector": "", "spentRequests": {}, "conditions": [refused]});
        });
        assert_eq!(spent(&kube.kubernetes()).disk_replacements.len(), expected, "{message}");
    }
}

/// The GarageCluster was deleted during a hold, and recreated from Git.
#[test]
fn a_hold_of_a_disk_with_data_continues_when_the_cluster_is_recreated() {
    let mut kube = made_from_git();
    let cluster = kube.kubernetes().cluster;
    let claim = cluster.id().unwrap().host_path_claim_annotation(&"fast".parse().unwrap());
    kube.edit(Kind::Node, "kn-3", |node| node["metadata"]["annotations"] = json!({(claim): "{}"}));
    assert_eq!(spent(&kube.kubernetes()), SpentRequests::default());
    assert_eq!(held(&kube.kubernetes()).unwrap().to_string(), MEMBER);
}

#[test]
fn a_member_is_held_while_the_request_of_a_completed_replacement_stays_in_git() {
    let mut world = MaintainedSite::new();
    world.finish(&"replaced");
    let request = format!("{MEMBER}/{}", old());
    world.admin_is_idle = true;
    world.annotate(REPLACE_IDENTITY, Some(&request));
    world.turn();
    assert_eq!(world.reported(ConditionType::NodeLocalIdentityReplaced).0, "Replaced");
    world.prove();
    world.annotate(OUT_OF_SERVICE, Some("fast/kn-2"));
    world.turn_to(Phase::OutOfService);
    let (reason, message) = world.reported(ConditionType::NodeLocalIdentityReplaced);
    assert_eq!(reason, "Spent", "{message}");
    // And when the hold is over and on record.
    world.annotate(OUT_OF_SERVICE, None);
    world.turn_to(Phase::InService);
    world.turn();
    assert_eq!(world.reported(ConditionType::NodeLocalIdentityReplaced).0, "Spent");
    assert_eq!(world.phase(), Some(Phase::InService));
    assert!(world.garage.newest().roles.contains_key(&id(NEW)));
}
