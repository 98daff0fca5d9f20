//! The messages while a member returns. They name the problem of its own process, not only that its peers do not see
//! it.

use serde_json::{Value, json};

use super::super::*;
use super::world::{Backend, Goal, MEMBER, MaintainedSite, NEW, SERVICED, STAYS, old};
use crate::act::Kind;
use crate::site::tests::world::{NAME, id};

const MARKERS: [&str; 2] =
    ["/srv/garage/fast/meta/.garage-volume-id", "/srv/garage/fast/data/.garage-volume-id"];

/// A hold whose disk may be touched, and nobody who goes on with it.
fn safe() -> MaintainedSite {
    let mut world = MaintainedSite::new();
    for _ in 0..60 {
        if world.goal != Goal::Safe {
            break;
        }
        world.turn();
    }
    assert_eq!(world.goal, Goal::Named, "{:?}", world.service());
    world.admin_is_idle = true;
    world
}

/// The hold of a member whose disk is not mounted is released.
fn released_without_its_disk() -> MaintainedSite {
    let mut world = safe();
    world.kube.disks.get_mut(SERVICED).unwrap().mounted = false;
    for _ in 0..6 {
        world.turn();
    }
    assert_eq!(world.phase(), Some(Phase::Restoring));
    world
}

#[test]
fn a_member_without_its_marker_says_so_while_it_is_restored() {
    let mut world = released_without_its_disk();
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "Restoring");
    assert!(MARKERS.iter().all(|marker| message.contains(marker)), "{message}");
    assert!(message.contains("Node kn-3") && message.contains("the events of Pod"), "{message}");
    world.turn();
    assert_eq!(
        world.reported(ConditionType::NodeLocalOutOfService).1,
        message,
        "it stays while nothing changes"
    );
    world.kube.disks.get_mut(SERVICED).unwrap().mounted = true;
    world.admin_is_idle = false;
    world.finish(&"mounted");
}

/// The mode is one of the process: it keeps the one that it was started with.
#[test]
fn a_site_whose_members_were_not_restarted_since_it_was_dangerous_makes_no_disk_safe() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    let mode = |world: &mut MaintainedSite, mode: &str| {
        let mode = json!(mode);
        world.kube.edit(Kind::GarageCluster, NAME, |c| c["spec"]["replication"]["consistencyMode"] = mode);
        for _ in 0..3 {
            world.turn();
        }
    };
    let restart = |world: &mut MaintainedSite, node: &str| {
        world.kube.objects.retain(|target, _| target.kind != Kind::Pod || !target.name.ends_with(node));
        for _ in 0..3 {
            world.turn();
        }
    };
    let held = |world: &mut MaintainedSite| {
        world.prove();
        world.annotate(OUT_OF_SERVICE, Some(MEMBER));
        world.turn_to(Phase::OutOfService);
        world.turn();
        let (reason, _) = world.reported(ConditionType::NodeLocalOutOfService);
        world.annotate(OUT_OF_SERVICE, None);
        world.turn_to(Phase::InService);
        reason
    };
    mode(&mut world, "dangerous");
    restart(&mut world, STAYS[0]);
    mode(&mut world, "consistent");
    assert_eq!(held(&mut world), "NotProven", "kn-1 still acknowledges what it alone has");
    restart(&mut world, STAYS[0]);
    assert_eq!(held(&mut world), "SafeToService");
}

#[test]
fn a_replacement_that_waits_for_such_a_member_says_so_too() {
    let mut world = released_without_its_disk();
    world.annotate(REPLACE_IDENTITY, Some(&format!("{MEMBER}/{}", old())));
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalIdentityReplaced);
    assert_eq!(reason, "WaitingForNewProcess");
    assert!(MARKERS.iter().all(|marker| message.contains(marker)), "{message}");
}

#[test]
fn a_hold_of_such_a_member_says_it_too() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    world.kube.disks.get_mut(SERVICED).unwrap().mounted = false;
    world.kube.objects.retain(|target, _| target.kind != Kind::Pod || !target.name.ends_with(SERVICED));
    for _ in 0..4 {
        world.turn();
    }
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "WaitingForHealth");
    assert!(message.contains("is already down"), "{message}");
    assert!(MARKERS.iter().all(|marker| message.contains(marker)), "{message}");
}

/// Its release stayed for good, with the words that its DaemonSet had no token yet.
#[test]
fn a_member_that_left_its_pools_selector_during_the_hold_is_told_to_be_selected_again() {
    let mut world = safe();
    world.kube.edit(Kind::Node, SERVICED, |node| {
        node["metadata"]["labels"].as_object_mut().unwrap().remove("disk");
    });
    for _ in 0..6 {
        world.turn();
    }
    assert_eq!(world.phase(), Some(Phase::Restoring));
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "Restoring");
    assert!(message.contains("Node kn-3 is not selected by pool fast"), "{message}");
    assert!(message.contains("labels") && !message.contains("token"), "{message}");
    assert_eq!(world.label(SERVICED), None);
    world.turn();
    assert_eq!(
        world.reported(ConditionType::NodeLocalOutOfService).1,
        message,
        "it stays while nothing changes"
    );
    // A replacement that is asked for meanwhile changes nothing of it.
    let mut replaced = world.clone();
    replaced.annotate(REPLACE_IDENTITY, Some(&format!("{MEMBER}/{}", old())));
    replaced.turn();
    assert_eq!(replaced.reported(ConditionType::NodeLocalOutOfService).1, message);
    // The way out.
    world.kube.edit(Kind::Node, SERVICED, |node| node["metadata"]["labels"]["disk"] = "fast".into());
    world.admin_is_idle = false;
    world.finish(&"selected again");
}

#[test]
fn a_member_whose_pool_is_gone_or_cannot_select_says_that() {
    let held = safe();
    for (change, word) in [
        (
            json!([{"op": "replace", "path": "/spec/storage/nodeLocalPools/0/name", "value": "slow"}]),
            "pool fast is no longer in the spec",
        ),
        (
            json!([{"op": "replace", "path": "/spec/storage/nodeLocalPools/0/selector",
                    "value": {"matchExpressions": [{"key": "disk", "operator": "Near"}]}}]),
            "the selector of pool fast is not a valid label selector",
        ),
    ] {
        let mut world = held.clone();
        let patch: json_patch::Patch = serde_json::from_value(change).unwrap();
        world.kube.edit(Kind::GarageCluster, "site-a", |cluster| json_patch::patch(cluster, &patch).unwrap());
        for _ in 0..3 {
            world.turn();
        }
        let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
        assert_eq!(reason, "Restoring");
        assert!(message.contains(word), "{word}: {message}");
    }
}

/// An administrator acts on a machine because of what a condition says.
#[test]
fn an_identity_in_a_condition_has_its_node() {
    let mut world = MaintainedSite::new();
    (world.admin_is_idle, world.second_failure) = (true, true);
    let [stays, _] = STAYS;
    world.kube.disks.get_mut(stays).unwrap().mounted = false;
    world.kube.objects.retain(|target, _| target.kind != Kind::Pod || !target.name.ends_with(stays));
    world.turn();
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    let named = format!("node fast/{stays} ({})", id(0x11).short());
    assert!(reason == "WaitingForHealth" && message.contains(&named), "{reason}: {message}");
}

/// What the webhook would have refused, had it been asked.
fn is_refused_beside(world: &mut MaintainedSite, key: &str, condition: ConditionType) {
    let before = world.service();
    assert!(before.is_some());
    world.annotate(key, Some("fast/kn-3/x/y"));
    world.turn();
    let (reason, message) = world.reported(condition);
    assert_eq!(reason, "Refused", "{message}");
    assert_eq!(world.service(), before, "what is finished stays on record");
}

#[test]
fn a_replacement_that_is_not_understood_is_refused_although_an_earlier_one_is_on_record() {
    let mut world = MaintainedSite::new();
    world.finish(&"once");
    world.admin_is_idle = true;
    world.annotate(REPLACE_IDENTITY, None);
    world.turn();
    is_refused_beside(&mut world, REPLACE_IDENTITY, ConditionType::NodeLocalIdentityReplaced);
}

#[test]
fn a_hold_that_is_not_understood_is_refused_although_an_earlier_one_is_on_record() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn_to(Phase::OutOfService);
    world.annotate(OUT_OF_SERVICE, None);
    world.turn_to(Phase::InService);
    is_refused_beside(&mut world, OUT_OF_SERVICE, ConditionType::NodeLocalOutOfService);
}

/// The released member never was in service again, since the dead one was asked whether it saw it; and its replacement was
/// refused because of an annotation that was gone.
#[test]
fn a_second_disk_that_dies_during_a_hold_is_replaced_once_the_held_member_is_back() {
    let mut world = safe();
    world.second_failure = true;
    world.kube.disks.get_mut(SERVICED).unwrap().id = old();
    world.kube.disks.get_mut(STAYS[1]).unwrap().id = id(0xd4);
    world.annotate(REPLACE_IDENTITY, Some(&format!("fast/{}/{}", STAYS[1], id(0x22))));
    world.turn();
    let (reason, message) = world.reported(ConditionType::NodeLocalIdentityReplaced);
    assert_eq!(reason, "WaitingForService");
    assert!(message.contains("until fast/kn-3 is InService"), "{message}");
    world.turn_to(Phase::Completed);
    assert_eq!(world.reported(ConditionType::NodeLocalIdentityReplaced).0, "Replaced");
    assert!(world.garage.newest().roles.contains_key(&id(0xd4)), "{:?}", world.garage.newest());
}

/// It was out of service without a proof: the hold waited for its health, and its health for the hold.
#[test]
fn a_member_that_loses_its_label_while_its_hold_only_waits_gets_it_back() {
    let mut world = MaintainedSite::unproven(Backend::Pool);
    world.admin_is_idle = true;
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn();
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "WaitingForProof");
    let labels = json!({"disk": "fast"});
    world.kube.put(
        Kind::Node,
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": SERVICED, "uid": "anew", "labels": labels}}),
    );
    for _ in 0..12 {
        world.turn();
    }
    assert!(world.label(SERVICED).is_some());
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "WaitingForProof");
}

#[test]
fn a_member_whose_hold_is_on_no_record_any_more_gets_no_label_before_the_annotation_goes() {
    let mut world = MaintainedSite::new();
    world.admin_is_idle = true;
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn_to(Phase::OutOfService);
    world.kube.edit(Kind::GarageCluster, NAME, |cluster| cluster["status"] = json!({}));
    for _ in 0..12 {
        world.turn();
        assert_eq!(world.label(SERVICED), None, "somebody may have its disk in his hands");
    }
    let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
    assert_eq!(reason, "WaitingForMembers");
    assert!(message.contains("remove the annotation to bring the member back"), "{message}");
    world.annotate(OUT_OF_SERVICE, None);
    for _ in 0..3 {
        world.turn();
    }
    assert!(world.label(SERVICED).is_some());
}

/// "Put the right disk back", and no way to be told when it may be touched.
#[test]
fn a_member_that_came_back_with_the_wrong_disk_is_held_again_until_nothing_of_it_runs() {
    for mounted in [true, false] {
        let mut world = safe();
        world.kube.disks.get_mut(SERVICED).unwrap().mounted = mounted;
        for _ in 0..6 {
            world.turn();
        }
        assert_eq!(world.phase(), Some(Phase::Restoring));
        world.annotate(OUT_OF_SERVICE, Some(MEMBER));
        if mounted {
            // Its peers are slow to miss it, and its Pod tells nobody any more who it was.
            for _ in 0..12 {
                world.advance(10);
                world.garage.up.insert(id(NEW));
                world.reconcile();
            }
            assert_eq!(world.phase(), Some(Phase::Terminating));
            let message = world.reported(ConditionType::NodeLocalOutOfService).1;
            assert!(message.contains("still see it as up"), "{message}");
        }
        world.turn_to(Phase::OutOfService);
        assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "SafeToService");
        let disk = world.kube.disks.get_mut(SERVICED).unwrap();
        (disk.id, disk.mounted) = (old(), true);
        world.annotate(OUT_OF_SERVICE, None);
        world.turn_to(Phase::InService);
    }
}

/// The two requests are never set together, so a reconcile can run between them.
#[test]
fn a_member_whose_replacement_was_withdrawn_is_as_safe_as_the_hold_before_it_was() {
    let mut world = released_without_its_disk();
    world.annotate(REPLACE_IDENTITY, Some(&format!("{MEMBER}/{}", old())));
    world.turn();
    assert_eq!(world.phase(), Some(Phase::Waiting));
    world.annotate(REPLACE_IDENTITY, None);
    world.reconcile();
    assert_eq!(world.phase(), Some(Phase::Restoring));
    world.annotate(OUT_OF_SERVICE, Some(MEMBER));
    world.turn_to(Phase::OutOfService);
    assert_eq!(world.reported(ConditionType::NodeLocalOutOfService).0, "SafeToService");
}

/// It said for good that the activation returns.
#[test]
fn a_member_that_the_pools_leave_alone_says_why_it_does_not_return() {
    type Change = fn(&mut Value);
    let damage: Change = |node| {
        let annotations = node["metadata"]["annotations"].as_object_mut().unwrap();
        let claim = annotations.iter_mut().find(|(key, _)| key.ends_with("-hostpath-claim"));
        *claim.unwrap().1 = "{".into();
    };
    let claimed: Change = |node| {
        node["metadata"]["annotations"]["garage.rajsingh.info/gc-0-node-local-0-hostpath-claim"] = "{".into();
    };
    let collision: Change = |node| {
        let annotations = node["metadata"]["annotations"].as_object_mut().unwrap();
        let identity = annotations.iter_mut().find(|(key, _)| key.ends_with("-node-id"));
        *identity.unwrap().1 = id(0x77).to_string().into();
    };
    for (change, word) in [
        (damage, "the HostPath claim of fast/kn-3 on its Node cannot be read"),
        (claimed, "a HostPath claim on Node kn-3 cannot be read"),
        (collision, "the records of fast/kn-3 name different identities"),
    ] {
        let mut world = MaintainedSite::new();
        world.admin_is_idle = true;
        world.annotate(OUT_OF_SERVICE, Some(MEMBER));
        world.turn_to(Phase::OutOfService);
        world.kube.edit(Kind::Node, SERVICED, change);
        world.annotate(OUT_OF_SERVICE, None);
        for _ in 0..3 {
            world.turn();
        }
        let (reason, message) = world.reported(ConditionType::NodeLocalOutOfService);
        assert_eq!(reason, "Restoring");
        assert!(message.contains(word), "{word}: {message}");
    }
    let mut world = safe();
    world.kube.objects.retain(|target, _| target.kind != Kind::Node || target.name != SERVICED);
    world.turn();
    let message = world.reported(ConditionType::NodeLocalOutOfService).1;
    assert!(message.contains("Node kn-3 does not exist; let its kubelet register it again"), "{message}");
}
