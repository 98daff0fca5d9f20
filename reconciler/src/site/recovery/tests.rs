#![allow(clippy::unwrap_used, clippy::panic)]

mod disk_check;

use std::collections::BTreeSet;

use holdfast_crds::ids::NodeId;
use serde_json::{Value, json};

use crate::act::{Action, Kind, Object};
use crate::garage::ledger::{Entry, Stored};
use crate::testing::sim::claims::CLASS;
use crate::testing::sim::pools::{NAME, NAMESPACE, World, id, now};

const NODES: [&str; 4] = ["kn-1", "kn-2", "kn-3", "kn-4"];
const NEW_UID: &str = "9f0c1d2e-0000-4000-8000-00000000000b";
/// The identities on the disks of the first two Nodes.
const FIRST: NodeId = NodeId::from_bytes([0x11; 32]);
const SECOND: NodeId = NodeId::from_bytes([0x22; 32]);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Members {
    Group,
    Written,
    Pool,
}
const ALL: [Members; 3] = [Members::Group, Members::Written, Members::Pool];

impl Members {
    fn name(self, index: usize) -> String {
        match self {
            Self::Group => format!("site-a-storage-{index}"),
            Self::Written => format!("disk-{index}"),
            Self::Pool => format!("fast/{}", NODES[index]),
        }
    }

    /// Applies the GarageNodes that are in Git.
    fn apply(self, world: &mut World) {
        let volume = json!({ "size": "1Gi", "storageClassName": CLASS });
        let spec = json!({ "clusterRef": { "name": NAME }, "zone": "rack-1", "capacity": "1Gi",
            "storage": { "metadata": volume, "data": volume } });
        for index in (0..NODES.len()).filter(|_| self == Self::Written) {
            let node =
                json!({ "metadata": { "name": self.name(index), "namespace": NAMESPACE }, "spec": spec });
            world.perform(&Action::Create(Object::new(Kind::GarageNode, node)));
        }
    }

    fn settled(self) -> World {
        let mut world = if self == Self::Pool { World::new(&NODES) } else { World::on_claims(&NODES) };
        world.edit(Kind::GarageCluster, NAME, |cluster| match self {
            Self::Group => cluster["spec"]["storage"]["replicas"] = json!(NODES.len()),
            Self::Written => cluster["spec"]["storage"]["layoutPolicy"] = json!("Manual"),
            Self::Pool => {}
        });
        self.apply(&mut world);
        world.settle();
        assert_eq!(world.layout.roles.len(), NODES.len());
        world
    }

    /// A site whose first member was removed.
    fn without_the_first(self) -> World {
        let mut world = self.settled();
        world.layout.roles.remove(&FIRST);
        world.edit(Kind::GarageCluster, NAME, |cluster| {
            let removed =
                json!({ "member": self.name(0), "nodeId": FIRST, "stoppedAt": now(), "excluded": true });
            cluster["status"]["memberRemoval"] = json!({ "acceptsRequests": true, "removed": [removed] });
        });
        world.settle();
        world
    }

    /// Only the disks, the ledger and the manifests are left.
    fn new_kubernetes(self, world: &mut World) {
        world.objects.retain(|target, _| {
            matches!(target.kind, Kind::Node | Kind::GarageCluster) || target.name == "site-a-admin"
        });
        for node in NODES {
            world.edit(Kind::Node, node, |node| {
                node["metadata"]["labels"] = json!({ "disk": "fast" });
                node["metadata"]["annotations"] = Value::Null;
            });
        }
        world.connected.clear();
        recreate(world);
        self.apply(world);
    }
}

fn recreate(world: &mut World) {
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["metadata"]["uid"] = NEW_UID.into();
        cluster["metadata"]["annotations"] = Value::Null;
        cluster["status"] = Value::Null;
    });
}

/// Deletes the GarageCluster with what only it owns, and applies it again.
fn prune(world: &mut World) {
    let mut gone = vec![world.get(Kind::GarageCluster, NAME).unwrap()["metadata"]["uid"].clone()];
    while let Some(uid) = gone.pop() {
        for (target, object) in world.objects.clone() {
            let Some(owners) = object["metadata"]["ownerReferences"].as_array() else { continue };
            let left: Vec<&Value> = owners.iter().filter(|owner| owner["uid"] != uid).collect();
            if left.is_empty() {
                gone.push(world.objects.remove(&target).unwrap()["metadata"]["uid"].clone());
            } else {
                world.edit(target.kind, &target.name, |it| it["metadata"]["ownerReferences"] = json!(left));
            }
        }
    }
    world.controllers();
    recreate(world);
}

fn orphan(world: &mut World) {
    for (target, object) in world.objects.clone() {
        if object["metadata"]["ownerReferences"][0]["kind"] == "GarageCluster" {
            world.edit(target.kind, &target.name, |it| it["metadata"]["ownerReferences"] = Value::Null);
        }
    }
    recreate(world);
}

fn reported(world: &World) -> String {
    let condition = world.plan().condition.unwrap();
    format!("{}: {}", condition.reason.as_str(), condition.message)
}

fn roles(world: &World) -> BTreeSet<NodeId> {
    world.layout.roles.keys().copied().collect()
}

fn uids(world: &World, kind: Kind) -> Vec<Value> {
    world.of(kind).into_iter().map(|object| object["metadata"]["uid"].clone()).collect()
}

/// Settles, and fails if this identity is ever introduced to another or another to it.
fn settle_without(world: &mut World, outdated: NodeId) {
    for _ in 0..60 {
        let (observation, step) = (world.observe(), world.plan());
        let identities = world.memory(&observation).identities;
        for action in &step.actions {
            if let Action::ConnectNodes { at, peers } = action {
                let told = identities.iter().find(|(run, _)| run.address == at.ip()).map(|(_, id)| *id);
                assert!(told != Some(outdated) && peers.iter().all(|peer| peer.id != outdated), "{action:?}");
            }
        }
        world.write_status(&step);
        step.actions.iter().for_each(|action| world.perform(action));
        world.controllers();
        // In the simulation, a node is connected only after it was introduced to another.
        world.connected.extend(identities.into_values().filter(|id| *id == SECOND && *id != outdated));
    }
}

#[test]
fn a_site_gains_its_evidence_without_a_restart_or_a_layout_version_and_writes_it_once() {
    for members in ALL {
        let mut world = members.settled();
        let before = (world.layout.version, uids(&world, Kind::Pod), world.ledger.len());
        world.ledger.clear();
        world.settle();
        assert_eq!((world.layout.version, uids(&world, Kind::Pod), world.ledger.len()), before);
        assert_eq!((world.ledger.len(), world.plan().ledger), (NODES.len(), Vec::new()), "{members:?}");
    }
}

#[test]
fn roles_that_a_deleted_garage_cluster_had_staged_are_applied_unless_they_differ() {
    for (members, zone) in ALL.into_iter().flat_map(|it| [(it, None), (it, Some("elsewhere"))]) {
        let mut world = members.settled();
        for (id, mut role) in world.layout.roles.clone() {
            role.tags.retain(|tag| !tag.starts_with("cluster-uid:"));
            role.tags.push("cluster-uid:of-a-short-lived-cluster".to_owned());
            role.zone = zone.map_or(role.zone, str::to_owned);
            world.layout.staged.push(crate::observe::StagedChange { id, role: Some(role) });
        }
        prune(&mut world);
        world.settle();
        let expected = if zone.is_some() { "another client has staged" } else { "Converged" };
        assert!(reported(&world).contains(expected), "{members:?}: {}", reported(&world));
        assert_eq!(world.layout.staged.is_empty(), zone.is_none(), "{members:?}");
    }
}

#[test]
fn an_empty_member_on_a_new_kubernetes_is_offered_the_replacement_of_its_old_identity() {
    for (members, answers_first) in ALL.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let mut world = members.settled();
        let before = roles(&world);
        members.new_kubernetes(&mut world);
        world.disks.get_mut("kn-2").unwrap().id = id(0xee);
        if answers_first {
            let layout = world.layout.clone();
            (world.layout.version.0, world.layout.roles) = (0, std::collections::BTreeMap::new());
            world.disks.iter_mut().for_each(|(node, disk)| disk.mounted = node == "kn-2");
            world.settle();
            world.layout = layout;
            world.disks.values_mut().for_each(|disk| disk.mounted = true);
        }
        world.settle();
        assert!(reported(&world).contains(&format!("={}/{SECOND}", members.name(1))), "{}", reported(&world));
        assert_eq!(roles(&world), before);
        let on_record = world.of(Kind::GarageNode)[1]["status"]["nodeId"].clone();
        assert_eq!(on_record, json!(SECOND), "{members:?}, {answers_first}");
    }
}

#[test]
fn without_a_ledger_the_command_that_names_a_lost_member_is_printed_and_works() {
    let mut world = Members::Written.settled();
    Members::Written.new_kubernetes(&mut world);
    world.ledger.clear();
    world.disks.get_mut("kn-2").unwrap().id = id(0xee);
    world.settle();
    let command =
        format!(r#"garagenode -n objects disk-1 --type=merge -p '{{"spec":{{"nodeId":"{SECOND}"}}}}'"#);
    assert!(reported(&world).contains(&command), "{}", reported(&world));
    assert!(!roles(&world).contains(&id(0xee)));
    world.edit(Kind::GarageNode, "disk-1", |node| node["spec"]["nodeId"] = json!(SECOND));
    world.settle();
    assert!(reported(&world).contains(&format!("=disk-1/{SECOND}")), "{}", reported(&world));
    assert_eq!(world.get(Kind::GarageNode, "disk-1").unwrap()["status"]["nodeId"], json!(SECOND));
}

#[test]
fn members_that_got_each_others_volumes_keep_their_roles() {
    for members in ALL {
        let mut world = members.settled();
        let before = roles(&world);
        members.new_kubernetes(&mut world);
        for (node, id) in [("kn-1", SECOND), ("kn-2", FIRST)] {
            let disk = world.disks.get_mut(node).unwrap();
            (disk.id, disk.mounted) = (id, false);
        }
        // Until they start, each is taken for what it was before.
        world.settle();
        world.disks.values_mut().for_each(|disk| disk.mounted = true);
        world.settle();
        assert!(reported(&world).starts_with("Converged"), "{members:?}: {}", reported(&world));
        assert_eq!(roles(&world), before);
    }
}

#[test]
fn a_removed_member_is_not_started_after_a_prune() {
    for members in [Members::Group, Members::Pool] {
        let mut world = members.without_the_first();
        prune(&mut world);
        world.ledger.clear();
        for _ in 0..40 {
            let step = world.plan();
            world.write_status(&step);
            step.actions.iter().for_each(|action| world.perform(action));
            world.controllers();
            assert!(world.running().iter().all(|(_, id)| *id != FIRST), "{members:?}");
        }
        assert!(reported(&world).starts_with("Converged"), "{}", reported(&world));
    }
}

#[test]
fn a_removed_member_meets_nobody_and_gets_no_role_on_a_new_kubernetes() {
    for members in ALL {
        let mut world = members.without_the_first();
        let before = roles(&world);
        members.new_kubernetes(&mut world);
        settle_without(&mut world, FIRST);
        assert_eq!(roles(&world), before, "{members:?}");
        assert!(
            reported(&world).contains(&format!("{} was removed", members.name(0))),
            "{}",
            reported(&world)
        );
    }
}

#[test]
fn a_disk_that_missed_its_removal_stays_out_without_a_ledger() {
    let mut world = Members::Group.settled();
    world.layout.roles.remove(&FIRST);
    world.missed_removal.insert(FIRST);
    Members::Group.new_kubernetes(&mut world);
    world.ledger.clear();
    settle_without(&mut world, FIRST);
    assert!(
        !roles(&world).contains(&FIRST) && reported(&world).contains("It gets no role"),
        "{}",
        reported(&world)
    );
}

#[test]
fn the_volumes_that_a_replacement_kept_stay_out() {
    let mut world = Members::Group.settled();
    let role = world.layout.roles.remove(&SECOND).unwrap();
    world.layout.roles.insert(id(0xee), role);
    world.disks.get_mut("kn-2").unwrap().id = id(0xee);
    world.edit(Kind::GarageNode, "site-a-storage-1", |node| node["status"]["nodeId"] = json!(id(0xee)));
    world.settle();
    Members::Group.new_kubernetes(&mut world);
    world.disks.get_mut("kn-2").unwrap().id = SECOND;
    settle_without(&mut world, SECOND);
    assert!(!roles(&world).contains(&SECOND));
}

#[test]
fn a_removal_on_another_site_of_the_same_name_excludes_nobody() {
    let mut world = Members::Group.settled();
    let entry = Entry {
        cluster: format!("{NAMESPACE}/{NAME}"),
        kind: "removed".to_owned(),
        subject: id(0xee).to_string(),
        value: "another-uid site-a-storage-0 2100-01-01T00:00:00Z".to_owned(),
    };
    world.ledger.push(Stored { token: String::new(), created: now(), entry });
    assert!(world.plan().recovered.is_empty());
}

#[test]
fn the_records_of_a_site_whose_disks_are_gone_do_not_apply_to_a_new_one() {
    let mut world = Members::Group.without_the_first();
    prune(&mut world);
    world.objects.retain(|target, _| target.kind != Kind::PersistentVolumeClaim);
    (world.layout.version.0, world.layout.roles) = (0, std::collections::BTreeMap::new());
    world.ledger.clear();
    world.settle();
    assert_eq!((world.layout.roles.len(), world.get(Kind::ConfigMap, "site-a-records")), (NODES.len(), None));
}

#[test]
fn a_member_of_the_group_returns_on_its_existing_claim_after_a_prune() {
    let mut world = Members::Group.settled();
    world.edit(Kind::GarageNode, "site-a-storage-0", |node| {
        node["spec"]["storage"]["data"] = json!({ "existingClaim": "own" });
    });
    world.settle();
    prune(&mut world);
    world.settle();
    let node = world.get(Kind::GarageNode, "site-a-storage-0").unwrap();
    assert_eq!(node["spec"]["storage"]["data"], json!({ "existingClaim": "own" }));
}

#[test]
fn orphans_are_taken_back_and_no_pod_is_deleted() {
    for members in ALL {
        let mut world = members.settled();
        let before = [Kind::Pod, Kind::Service].map(|kind| uids(&world, kind));
        orphan(&mut world);
        world.settle();
        assert!(reported(&world).starts_with("Converged"), "{members:?}: {}", reported(&world));
        assert_eq!([Kind::Pod, Kind::Service].map(|kind| uids(&world, kind)), before, "{members:?}");
        let generated = world
            .objects
            .values()
            .filter(|it| it["metadata"]["labels"]["garage.rajsingh.info/cluster"] == NAME);
        for object in generated.filter(|it| it["kind"] != "PersistentVolumeClaim") {
            assert!(object["metadata"]["ownerReferences"].is_array(), "{}", object["metadata"]);
        }
    }
}

#[test]
fn an_adopted_garage_node_follows_the_group_and_a_copy_of_it_does_not() {
    let mut world = Members::Group.settled();
    orphan(&mut world);
    let mut copy = world.get(Kind::GarageNode, "site-a-storage-0").unwrap().clone();
    (copy["metadata"]["name"], copy["metadata"]["uid"], copy["status"]) =
        (json!("copy-9"), json!("copy"), Value::Null);
    world.put(Kind::GarageNode, copy);
    world
        .edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["data"]["size"] = json!("8Gi"));
    world.settle();
    let size = |name| world.get(Kind::GarageNode, name).unwrap()["spec"]["storage"]["data"]["size"].clone();
    assert_eq!([size("site-a-storage-0"), size("copy-9")], ["8Gi", "5Gi"]);
}

#[test]
fn hand_written_members_keep_their_rpc_secret_through_a_prune() {
    let mut world = Members::Written.settled();
    let before = uids(&world, Kind::Pod);
    prune(&mut world);
    assert!(world.get(Kind::Secret, "site-a-rpc-secret").is_some());
    world.settle();
    assert!(reported(&world).starts_with("Converged"), "{}", reported(&world));
    assert_eq!(uids(&world, Kind::Pod), before);
}

#[test]
fn no_second_rpc_secret_is_generated_while_a_pod_runs_with_the_first() {
    let mut world = Members::Written.settled();
    prune(&mut world);
    world.remove(Kind::Secret, "site-a-rpc-secret");
    world.settle();
    assert!(reported(&world).contains("kubectl delete pods -n objects"), "{}", reported(&world));
    assert_eq!(world.get(Kind::Secret, "site-a-rpc-secret"), None);
    world.objects.retain(|target, _| target.kind != Kind::Pod);
    world.settle();
    assert!(reported(&world).starts_with("Converged"), "{}", reported(&world));
}

#[test]
fn a_live_disk_under_the_name_of_a_removed_member_is_not_excluded_because_it_starts_late() {
    let mut world = Members::Group.without_the_first();
    let before = roles(&world);
    Members::Group.new_kubernetes(&mut world);
    world.edit(Kind::GarageCluster, NAME, |cluster| cluster["spec"]["storage"]["replicas"] = json!(3));
    let disk = world.disks.get_mut("kn-1").unwrap();
    (disk.id, disk.mounted) = (id(0x44), false);
    world.settle();
    for volume in ["metadata", "data"] {
        world.edit(Kind::PersistentVolumeClaim, &format!("{volume}-site-a-storage-0-0"), |claim| {
            claim["metadata"]["creationTimestamp"] = json!(now() + jiff::SignedDuration::from_hours(1));
        });
    }
    world.disks.get_mut("kn-1").unwrap().mounted = true;
    world.connected.insert(SECOND);
    world.settle();
    assert!(
        reported(&world).starts_with("Converged") && !reported(&world).contains("was removed"),
        "{}",
        reported(&world)
    );
    assert_eq!(roles(&world), before);
}

#[test]
fn a_removed_disk_under_the_name_of_a_live_member_does_not_exclude_that_member() {
    let mut world = Members::Group.without_the_first();
    Members::Group.new_kubernetes(&mut world);
    world.disks.get_mut("kn-1").unwrap().mounted = false;
    world.disks.get_mut("kn-4").unwrap().id = FIRST;
    settle_without(&mut world, FIRST);
    assert_eq!(world.kubernetes().cluster.excluded_members(), []);
}

#[test]
fn a_guess_for_an_empty_member_gives_way_to_the_member_that_reports_that_identity() {
    let mut world = Members::Group.settled();
    let layout = world.layout.clone();
    Members::Group.new_kubernetes(&mut world);
    (world.layout.version.0, world.layout.roles) = (0, std::collections::BTreeMap::new());
    world.disks.get_mut("kn-2").unwrap().id = id(0xee);
    world.disks.get_mut("kn-4").unwrap().id = SECOND;
    for started in [&["kn-2"][..], &["kn-1", "kn-2", "kn-3"], &NODES] {
        world.disks.iter_mut().for_each(|(node, disk)| disk.mounted = started.contains(&node.as_str()));
        world.settle();
        world.layout = layout.clone();
    }
    assert!(reported(&world).contains(&format!(r#""nodeId":"{}""#, id(0x44))), "{}", reported(&world));
}

#[test]
fn a_group_on_existing_claims_only_is_not_taken_for_a_new_site() {
    let mut world = Members::Group.settled();
    world.edit(Kind::GarageNode, "site-a-storage-0", |node| {
        node["spec"]["storage"]["data"] = json!({ "existingClaim": "own" });
    });
    world.settle();
    prune(&mut world);
    world.objects.retain(|target, _| target.kind != Kind::PersistentVolumeClaim);
    assert_eq!(world.plan().recovered.group_members.len(), 1);
}

#[test]
fn only_a_pod_that_can_never_start_is_replaced_after_a_restore_without_secrets() {
    for members in ALL {
        let mut world = members.settled();
        world.objects.retain(|target, _| target.kind != Kind::Secret || target.name == "site-a-admin");
        let pods: Vec<String> = world
            .of(Kind::Pod)
            .iter()
            .map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned())
            .collect();
        let before = uids(&world, Kind::Pod);
        world.edit(Kind::GarageCluster, NAME, |cluster| cluster["metadata"]["annotations"] = Value::Null);
        // The world generates the same RPC secret again, so only a new token gives the copy another name.
        world.edit(Kind::Secret, "site-a-admin", |secret| secret["data"]["admin-token"] = "bmV3".into());
        for pod in &pods {
            world.edit(Kind::Pod, pod, |pod| pod["status"] = json!({ "phase": "Pending" }));
        }
        for _ in 0..20 {
            let step = world.plan();
            if step
                .actions
                .iter()
                .any(|it| matches!(it, Action::Delete { target, .. } if target.kind == Kind::Pod))
            {
                assert_eq!(
                    world.of(Kind::Secret).len(),
                    3,
                    "{members:?}: deleted before its successor can start"
                );
            }
            world.write_status(&step);
            step.actions.iter().for_each(|action| world.perform(action));
        }
        assert!(
            uids(&world, Kind::Pod).iter().all(|uid| !before.contains(uid)),
            "{members:?}: {}",
            reported(&world)
        );

        let mut world = members.settled();
        world.objects.retain(|target, _| !target.name.starts_with("site-a-credentials"));
        world.edit(Kind::Secret, "site-a-admin", |secret| secret["data"]["admin-token"] = "bmV3".into());
        let before = uids(&world, Kind::Pod);
        world.settle();
        assert_eq!(uids(&world, Kind::Pod), before, "{members:?}: a running Pod was deleted");
    }
}

#[test]
fn the_kept_volumes_are_listed_again_after_a_prune() {
    let kept = json!({"pv-1": {"site": "objects/site-a", "member": "site-a-storage-1", "claim": "data-site-a-storage-1-0",
        "claimUid": "old", "replacedAt": "2026-11-30T00:00:00Z", "oneCopy": true}});
    let mut world = Members::Group.settled();
    world.edit(Kind::GarageCluster, "site-a", |it| it["status"]["keptVolumes"] = kept.clone());
    world.settle();
    prune(&mut world);
    world.settle();
    assert_eq!(world.get(Kind::GarageCluster, "site-a").unwrap()["status"]["keptVolumes"], kept);
}
