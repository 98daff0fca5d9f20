//! One clear condition for each bad input, and nothing changed by it.

use holdfast_crds::reports::conditions::{ConditionStatus, ConditionType, PoolsReason};
use holdfast_crds::reports::status::GarageClusterStatus;
use serde_json::json;

use super::world::{NAMESPACE, World, id};
use crate::act::{Action, Kind};
use crate::observe::{BlockError, NotObserved, Observation, Role, StagedChange};
use crate::testing::sim::observe::{ReadFault, observe};
use crate::testing::sim::{Garage, GarageVersion};

fn site() -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world
}

#[track_caller]
fn shows(world: &World, reason: PoolsReason, words: &[&str]) {
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.reason, reason, "{}", condition.message);
    for word in words {
        assert!(condition.message.contains(word), "{word:?} in {:?}", condition.message);
    }
}

fn layout_writes(world: &World) -> usize {
    world
        .plan()
        .actions
        .iter()
        .filter(|a| matches!(a, Action::UpdateLayout { .. } | Action::ApplyLayout { .. }))
        .count()
}

#[test]
fn nothing_of_this_acts_where_pools_are_not_managed() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.settings.manage = false;
    assert_eq!(world.plan(), crate::site::SitePlan::default());
}

/// `FullyReplicated` informs, and never gates `Ready`.
#[test]
fn members_are_ready_whatever_the_proof_says() {
    let mut world = site();
    let of = |world: &World| {
        let part = world.plan().status.unwrap();
        part.conditions.into_iter().find(|c| c.0 == ConditionType::Ready)
    };
    let before = of(&world);
    assert_eq!(before.as_ref().map(|(_, ready)| ready.status), Some(ConditionStatus::True));
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["status"]["redundancy"] = json!({"verification": {"phase": "Partial"}});
        c["status"]["conditions"].as_array_mut().unwrap().push(json!({
            "type": "FullyReplicated", "status": "False", "reason": "Partial", "message": "m",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }));
    });
    assert_eq!(of(&world), before);
}

#[test]
fn a_silent_garage_leaves_the_quorum_unknown() {
    let world = site();
    let mut observation = world.observe();
    let quorum = |observation: &Observation| {
        let part = world.plan_on(observation).status.unwrap();
        let quorum = part.conditions.into_iter().find(|c| c.0 == ConditionType::QuorumAtRisk);
        quorum.map(|(_, quorum)| (quorum.status, quorum.reason))
    };
    assert_eq!(quorum(&observation), Some((ConditionStatus::False, "AllPartitionsQuorate")));
    observation.garage.core = Err(NotObserved { what: "GetClusterHealth".to_owned() });
    assert_eq!(quorum(&observation), Some((ConditionStatus::Unknown, "NotObserved")));
}

#[test]
fn counters_that_jump_beyond_all_bounds_leave_a_status_that_can_be_written() {
    let world = site();
    let seen = observe(&mut Garage::new(1, GarageVersion::V250, 1, 0), false, ReadFault::None);
    let mut workers = seen.workers.into_values().next().unwrap().unwrap();
    for n in [u64::MAX, 1 << 40] {
        for worker in &mut workers {
            worker.queue_length = worker.queue_length.map(|_| n);
        }
        let error = BlockError {
            hash: "ab".repeat(32),
            refcount: n,
            error_count: n,
            last_try_secs_ago: n,
            next_try_in_secs: n,
        };
        let mut observation = world.observe();
        let garage = &mut observation.garage;
        for (id, node) in &mut garage.core.as_mut().unwrap().nodes {
            (node.is_up, node.last_seen_secs_ago) = (false, Some(n));
            garage.workers.insert(*id, Ok(workers.clone()));
            garage.block_errors.insert(*id, Ok([error.clone()].into_iter().collect()));
        }
        let planned = world.plan_on(&observation);
        let counters = json!(planned.status.unwrap().fields);
        serde_json::from_value::<GarageClusterStatus>(counters).unwrap();
        let written = planned.actions.iter().filter_map(|action| match action {
            Action::MergeStatus { status, .. } => status["lastSeen"].as_str(),
            _ => None,
        });
        assert_eq!(written.filter(|at| at.starts_with("19")).count(), 3);
    }
}

#[test]
fn a_suspended_cluster_is_left_alone_and_says_so() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::GarageCluster, "site-a", |c| c["spec"]["maintenance"] = json!({"suspended": true}));
    shows(&world, PoolsReason::Suspended, &["maintenance.suspended"]);
    assert!(world.plan().actions.is_empty());
}

/// The proof and the member planners interpret the annotation alike: neither acts on a suspended member.
#[test]
fn a_suspended_member_is_left_alone_by_the_pools_and_by_all_else() {
    let name = "site-a-node-local-fast-kn-1";
    for (value, suspended) in
        [("true", true), ("factor-migration", true), ("", true), ("False", true), ("false", false)]
    {
        let mut world = site();
        world.edit(Kind::GarageNode, name, |n| {
            n["metadata"]["annotations"]["garage.rajsingh.info/operator-suspended"] = value.into();
        });
        let conflict = crate::operations::conflicts::conflicting(&world.observe().kubernetes);
        assert_eq!(conflict.is_some_and(|busy| busy.what.contains("is suspended")), suspended, "{value:?}");
        let pools = world.plan().condition.unwrap();
        assert_eq!(pools.reason == PoolsReason::Suspended, suspended, "{value:?}: {}", pools.message);
    }
}

#[test]
fn a_missing_admin_token_is_named() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.objects.retain(|target, _| target.name != "site-a-admin");
    world.settle();
    shows(&world, PoolsReason::ConfigurationInvalid, &["site-a-admin", "admin-token", "create it"]);
    assert!(world.get(Kind::DaemonSet, "site-a-storage-fast").is_none());
}

#[test]
fn a_token_with_a_dot_is_refused() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::Secret, "site-a-admin", |s| s["data"]["admin-token"] = "YS5i".into());
    world.settle();
    shows(&world, PoolsReason::ConfigurationInvalid, &["'.'"]);
    // Garage never compares it: Prometheus was refused for good, and nothing said why.
    world.edit(Kind::Secret, "site-a-admin", |s| {
        s["data"]["admin-token"] = "YWI=".into();
        s["data"]["metrics"] = "YS5i".into();
    });
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["admin"]["metricsTokenSecretRef"] = json!({"name": "site-a-admin", "key": "metrics"});
    });
    shows(&world, PoolsReason::ConfigurationInvalid, &["key metrics of Secret site-a-admin", "'.'"]);
}

#[test]
fn a_lost_rpc_secret_is_never_generated_a_second_time() {
    let mut world = site();
    world.objects.retain(|target, _| target.name != "site-a-rpc-secret");
    shows(&world, PoolsReason::ConfigurationInvalid, &["site-a-rpc-secret", "restore it"]);
    assert!(!world.plan().actions.iter().any(|a| matches!(a, Action::Create(_))));
}

#[test]
fn a_selector_that_matches_no_node_is_named() {
    let mut world = World::new(&[]);
    world.settle();
    shows(&world, PoolsReason::NoNodesSelected, &["fast", "label a Node"]);
}

#[test]
fn a_node_in_two_pools_is_named_and_not_activated() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::GarageCluster, "site-a", |c| {
        let mut second = c["spec"]["storage"]["nodeLocalPools"][0].clone();
        second["name"] = "slow".into();
        second["selector"] = json!({"matchLabels": {"also": "slow"}});
        c["spec"]["storage"]["nodeLocalPools"].as_array_mut().unwrap().push(second);
    });
    world.edit(Kind::Node, "kn-2", |n| n["metadata"]["labels"]["also"] = "slow".into());
    world.settle();
    shows(&world, PoolsReason::SelectorConflict, &["kn-2", "fast and slow"]);
    let node = world.get(Kind::Node, "kn-2").unwrap();
    assert_eq!(node["metadata"]["labels"].as_object().unwrap().len(), 2, "{node}");
    assert!(world.versions.is_empty());
}

#[test]
fn directories_that_another_cluster_claims_are_named() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::Node, "kn-2", |n| {
        n["metadata"]["annotations"] = json!({"garage.rajsingh.info/gc-0000000000000000-node-local-0000000000000000-hostpath-claim":
            r#"{"version":1,"clusterNamespace":"other","clusterName":"site-b","nodeLocalPoolName":"p","hostPaths":["/srv/garage"]}"#});
    });
    world.settle();
    shows(&world, PoolsReason::HostPathConflict, &["/srv/garage on Node kn-2", "other/site-b"]);
    assert!(world.versions.is_empty());
}

#[test]
fn directories_of_a_pool_that_lie_in_each_other_are_refused() {
    for data in ["/srv/garage/fast/meta/inside", "/srv/garage/fast", "/srv/garage/fast/./meta/"] {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.edit(Kind::GarageCluster, "site-a", |c| {
            c["spec"]["storage"]["nodeLocalPools"][0]["data"]["hostPath"] = data.into();
        });
        world.settle();
        shows(&world, PoolsReason::HostPathConflict, &["/srv/garage/fast/meta", "of pool fast", "choose"]);
        assert!(world.get(Kind::DaemonSet, "site-a-storage-fast").is_none(), "{data}");
    }
}

#[test]
fn more_nodes_than_fit_are_refused() {
    let names: Vec<String> = (0..256).map(|n| format!("n{n}")).collect();
    let mut world = World::new(&[]);
    for name in &names {
        world.put(Kind::Node, json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "uid": name, "labels": {"disk": "fast"}}}));
    }
    shows(&world, PoolsReason::MemberLimitExceeded, &["256"]);
}

#[test]
fn records_that_differ_stop_all_work() {
    let mut world = site();
    world.edit(Kind::GarageNode, "site-a-node-local-fast-kn-1", |n| {
        n["metadata"]["annotations"]["garage.rajsingh.info/node-local-pool-recovery-node-id"] =
            id(0xee).to_string().into();
    });
    world.put(
        Kind::Node,
        json!({"apiVersion": "v1", "kind": "Node",
        "metadata": {"name": "kn-4", "uid": "u", "labels": {"disk": "fast"}}}),
    );
    shows(
        &world,
        PoolsReason::IdentityCollision,
        &["fast/kn-1", "recovery pin (eeeeeeeeeeeeeeee)", "1111111111111111"],
    );
    assert!(world.plan().actions.is_empty(), "{:?}", world.plan().actions);
}

#[test]
fn a_wiped_disk_never_enters_the_layout_and_the_message_has_the_annotation_to_set() {
    let mut world = site();
    world.disks.get_mut("kn-1").unwrap().id = id(0x99);
    world.edit(Kind::Pod, "site-a-storage-fast-kn-1", |p| {
        p["status"]["containerStatuses"][0]["restartCount"] = 1.into();
    });
    world.settle();
    shows(
        &world,
        PoolsReason::WaitingForReplacement,
        &[
            "9999999999999999",
            "1111111111111111",
            &format!("garage.rajsingh.info/node-local-replace-identity=fast/kn-1/{}", id(0x11)),
        ],
    );
    assert_eq!(world.versions.len(), 1);
    let record = world.get(Kind::GarageNode, "site-a-node-local-fast-kn-1").unwrap();
    assert_eq!(record["status"]["nodeId"], id(0x11).to_string());
}

#[test]
fn foreign_staged_changes_are_named_and_never_touched() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.layout.staged.push(StagedChange {
        id: id(0xab),
        role: Some(Role { zone: "z".into(), capacity: Some(1 << 30), tags: vec![] }),
    });
    world.settle();
    shows(&world, PoolsReason::WaitingForMembers, &["a role for abababababababab", "another client"]);
    assert_eq!(layout_writes(&world), 0);
    assert_eq!(world.layout.staged.len(), 1);
    assert!(world.versions.is_empty());
}

#[test]
fn the_first_layout_waits_for_factor_members() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.disks.get_mut("kn-3").unwrap().mounted = false;
    world.settle();
    assert!(world.versions.is_empty());
    shows(
        &world,
        PoolsReason::MarkerMissing,
        &["fast/kn-3", "/srv/garage/fast/data/.garage-volume-id", "Node kn-3", "2 of the 3"],
    );
    world.disks.get_mut("kn-3").unwrap().mounted = true;
    world.settle();
    assert_eq!(world.versions.len(), 1);
}

#[test]
fn the_first_layout_waits_until_new_keys_are_on_the_disks() {
    let started = |world: &mut World, seconds: i64, restarts: i32| {
        let at = crate::testing::sim::pools::now() - jiff::SignedDuration::from_secs(seconds);
        world.edit(Kind::Pod, "site-a-storage-fast-kn-1", |pod| {
            pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = json!(at);
            pod["status"]["containerStatuses"][0]["restartCount"] = json!(restarts);
        });
    };
    // A start in the far future comes from a wrong clock.
    for (seconds, restarts, versions) in [(59, 0, 0), (-5, 0, 0), (60, 0, 1), (5, 1, 1), (-3600, 0, 1)] {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.disks.get_mut("kn-3").unwrap().mounted = false;
        world.settle();
        started(&mut world, seconds, restarts);
        world.disks.get_mut("kn-3").unwrap().mounted = true;
        world.settle();
        assert_eq!(world.versions.len(), versions, "{seconds} s, {restarts} restarts");
        if versions == 0 {
            shows(&world, PoolsReason::WaitingForMembers, &["fast/kn-1 has just started", "after a minute"]);
        } else {
            started(&mut world, 5, 0);
            shows(&world, PoolsReason::Converged, &[]);
        }
    }
}

#[test]
fn a_member_that_joins_later_waits_until_its_key_is_on_the_disk() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3", "kn-4"]);
    world.disks.get_mut("kn-4").unwrap().mounted = false;
    world.settle();
    world.disks.get_mut("kn-4").unwrap().mounted = true;
    while world.controllers() {}
    for (seconds, versions) in [(10, 1), (60, 2)] {
        let at = crate::testing::sim::pools::now() - jiff::SignedDuration::from_secs(seconds);
        world.edit(Kind::Pod, "site-a-storage-fast-kn-4", |pod| {
            pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"] = json!(at);
        });
        world.settle();
        assert_eq!(world.versions.len(), versions, "after {seconds} s");
    }
}

#[test]
fn a_disk_that_is_gone_after_its_node_restarted_is_named_too() {
    let mut world = site();
    world.edit(Kind::Pod, "site-a-storage-fast-kn-3", |p| {
        // What a kubelet reports of a Pod that ran before, and whose volumes cannot be mounted now.
        p["status"] = json!({
            "phase": "Running",
            "conditions": [
                {"type": "PodScheduled", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"},
                {"type": "ContainersReady", "status": "False", "lastTransitionTime": "2026-01-01T01:00:00Z"},
            ],
            "containerStatuses": [{
                "name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 1,
                "state": {"waiting": {"reason": "ContainerCreating"}},
                "lastState": {"terminated": {"exitCode": 255, "reason": "Unknown"}},
            }],
        });
    });
    world.settle();
    let marker = "/srv/garage/fast/data/.garage-volume-id";
    shows(&world, PoolsReason::MarkerMissing, &["fast/kn-3", "Node kn-3", marker]);
}

#[test]
fn a_garage_on_claims_that_exits_is_sent_to_the_steps_for_claims() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world.edit(Kind::Pod, "site-a-storage-2-0", |p| {
        p["status"]["containerStatuses"] = json!([{
            "name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}},
        }]);
    });
    shows(&world, PoolsReason::WaitingForMembers, &["exit code 1", "'A data claim was replaced manually'"]);
}

#[test]
fn a_garage_that_ran_out_of_memory_is_not_taken_for_a_new_disk() {
    let mut world = World::on_claims(&["kn-1", "kn-2", "kn-3"]);
    world.settle();
    world.edit(Kind::Pod, "site-a-storage-2-0", |p| {
        p["status"]["containerStatuses"] = json!([{
            "name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 3,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
        }]);
    });
    shows(&world, PoolsReason::WaitingForMembers, &["OOMKilled", "memory limit"]);
}

#[test]
fn a_garage_that_ends_again_and_again_is_named_with_its_exit_code_and_where_its_log_is() {
    let mut world = site();
    world.edit(Kind::Pod, "site-a-storage-fast-kn-3", |p| {
        p["status"]["containerStatuses"] = json!([{
            "name": "garage", "image": "i", "imageID": "", "ready": false, "restartCount": 71,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 1, "reason": "Error"}},
        }]);
    });
    world.settle();
    let log = format!("kubectl logs -n {NAMESPACE} site-a-storage-fast-kn-3 --previous");
    shows(&world, PoolsReason::WaitingForMembers, &["fast/kn-3", "Node kn-3", "exit code 1", &log]);
}

#[test]
fn a_member_that_is_down_with_its_node_is_reported_by_that_node() {
    let mut world = site();
    world.edit(Kind::Node, "kn-3", |n| {
        n["status"] = json!({"conditions": [{"type": "Ready", "status": "Unknown"}]});
    });
    // Only its kubelet is silent.
    shows(&world, PoolsReason::Converged, &[]);
    let mut observation = world.observe();
    let down = world.running().into_iter().find(|(name, _)| name.ends_with("kn-3")).unwrap().1;
    observation.garage.core.as_mut().unwrap().nodes.get_mut(&down).unwrap().is_up = false;
    assert_eq!(world.plan_on(&observation).condition.unwrap().reason, PoolsReason::NodeNotReady);
    world.edit(Kind::Pod, "site-a-storage-fast-kn-3", |p| p["status"]["containerStatuses"] = json!([]));
    shows(&world, PoolsReason::NodeNotReady, &["Node kn-3 of member fast/kn-3 is down"]);
}

#[test]
fn a_held_member_is_skipped_by_activation() {
    let mut world = site();
    let label = "garage.rajsingh.info/gc-f9cd9413b7e1ed0a-node-local-pool-115dc3606fbf8691";
    world.edit(Kind::Node, "kn-1", |n| {
        n["metadata"]["labels"].as_object_mut().unwrap().remove(label);
    });
    world.held = Some(holdfast_crds::ids::MemberName::Pool {
        pool: "fast".parse().unwrap(),
        node: "kn-1".parse().unwrap(),
    });
    world.settle();
    assert!(world.get(Kind::Node, "kn-1").unwrap()["metadata"]["labels"][label].is_null());
    shows(&world, PoolsReason::Stopping, &["fast/kn-1 is being taken out of service"]);
    world.held = None;
    world.settle();
    assert!(
        !world.get(Kind::Node, "kn-1").unwrap()["metadata"]["labels"][label].is_null(),
        "the label returns"
    );
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
}

#[test]
fn a_node_that_is_no_longer_selected_is_left_alone() {
    let mut world = site();
    world.edit(Kind::Node, "kn-3", |n| {
        n["metadata"]["labels"].as_object_mut().unwrap().remove("disk");
    });
    world.settle();
    shows(&world, PoolsReason::RemovalNotManaged, &["fast/kn-3"]);
    assert_eq!(world.layout.roles.len(), 3);
    assert!(world.get(Kind::Pod, "site-a-storage-fast-kn-3").is_some());
}

#[test]
fn a_gateway_tier_does_not_concern_the_pools() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["spec"]["gateway"] = json!({"replicas": 2});
    });
    world.settle();
    shows(&world, PoolsReason::Converged, &[]);
    assert_eq!(world.versions.len(), 1);
}

#[test]
fn another_operators_drain_stops_layout_and_activation() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.edit(Kind::GarageCluster, "site-a", |c| {
        c["status"] = json!({"replicas": 0, "selector": "", "storageDrain": {"anything": 1}});
    });
    world.settle();
    assert!(world.versions.is_empty());
    shows(&world, PoolsReason::WaitingForMembers, &["storageDrain"]);
}

#[test]
fn an_object_of_somebody_else_under_our_name_is_not_overwritten() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.put(Kind::Service, json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "site-a", "namespace": NAMESPACE, "uid": "x"}, "spec": {"ports": [{"port": 80}]}}));
    world.settle();
    shows(&world, PoolsReason::ConfigurationInvalid, &["Service objects/site-a", "does not belong"]);
    assert_eq!(world.get(Kind::Service, "site-a").unwrap()["spec"]["ports"][0]["port"], 80);
}

/// One key too many in a selector and nothing is selected any more.
#[test]
fn a_selector_that_somebody_narrowed_is_set_back() {
    let mut world = site();
    let selector = |world: &World, kind, name| world.get(kind, name).unwrap()["spec"]["selector"].clone();
    for (kind, name) in [(Kind::Service, "site-a"), (Kind::Service, "site-a-headless")] {
        let before = selector(&world, kind, name);
        world.edit(kind, name, |object| object["spec"]["selector"]["astray"] = json!("yes"));
        world.settle();
        assert_eq!(selector(&world, kind, name), before, "{kind:?} {name}");
    }
}

#[test]
fn a_retiring_claim_is_never_activated_again() {
    let mut world = site();
    let claim = "garage.rajsingh.info/gc-5572c0d0d2fcde6b-node-local-115dc3606fbf8691-hostpath-claim";
    let label = "garage.rajsingh.info/gc-f9cd9413b7e1ed0a-node-local-pool-115dc3606fbf8691";
    world.edit(Kind::Node, "kn-1", |n| {
        let mut value: serde_json::Value =
            serde_json::from_str(n["metadata"]["annotations"][claim].as_str().unwrap()).unwrap();
        value["retiring"] = true.into();
        n["metadata"]["annotations"][claim] = value.to_string().into();
        n["metadata"]["labels"].as_object_mut().unwrap().remove(label);
    });
    world.settle();
    let node = world.get(Kind::Node, "kn-1").unwrap();
    assert!(node["metadata"]["labels"][label].is_null());
    assert!(node["metadata"]["annotations"][claim].as_str().unwrap().contains("retiring"));
}

#[test]
fn a_changed_configuration_is_reported_and_taken_when_a_pod_is_deleted() {
    let mut world = site();
    world.edit(Kind::GarageCluster, "site-a", |c| c["spec"]["s3Api"] = json!({"region": "rack"}));
    world.settle();
    let condition = world.plan().condition.unwrap();
    assert_eq!(condition.status, ConditionStatus::True);
    assert!(condition.message.contains("3 of them run an older configuration"), "{}", condition.message);
    assert_eq!(world.of(Kind::ConfigMap).len(), 4, "nothing goes while the rollout is not complete");
    world.objects.retain(|target, _| target.kind != Kind::Pod);
    world.settle();
    assert_eq!(world.of(Kind::ConfigMap).len(), 2, "old revisions go when no Pod mounts them");
    assert!(!world.plan().condition.unwrap().message.contains("older"));
    assert_eq!(world.versions.len(), 1);
}

/// It ends at each start with one of these.
#[test]
fn a_public_endpoint_that_garage_does_not_start_with_is_named() {
    for (s3, words) in [
        (json!({"publicEndpoint": "/s3"}), "has no host"),
        (json!({"publicEndpoint": "https://s3 example"}), "is not a URL"),
        (json!({"publicEndpointPathStyle": false}), "rootDomain"),
    ] {
        let mut world = site();
        world.edit(Kind::GarageCluster, "site-a", |c| c["spec"]["s3Api"] = s3.clone());
        let condition = world.plan().condition.unwrap();
        assert_eq!(condition.status, ConditionStatus::False);
        assert!(condition.message.contains(words), "{}", condition.message);
    }
}

#[test]
fn a_gated_pod_of_an_older_template_is_recreated() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    while world.of(Kind::Pod).is_empty() {
        for action in world.plan().actions {
            world.perform(&action);
        }
        world.controllers();
    }
    world.edit(Kind::GarageCluster, "site-a", |c| c["spec"]["s3Api"] = json!({"region": "rack"}));
    world.settle();
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
}

/// Two sites that each created a first layout could never be merged.
#[test]
fn only_the_writer_of_a_federation_changes_the_layout() {
    for (management, remote, words) in [
        (json!({"siteRole": "Follower"}), json!([]), "Writer site"),
        (
            json!({}),
            json!([{"name": "south", "zone": "south", "connection": {"adminApiEndpoint": "http://south:3903"}}]),
            "siteRole",
        ),
    ] {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        world.edit(Kind::GarageCluster, "site-a", |c| {
            c["spec"]["layoutManagement"] = management;
            c["spec"]["remoteClusters"] = remote;
        });
        world.settle();
        assert_eq!((world.versions.len(), world.layout.staged.len()), (0, 0));
        shows(&world, PoolsReason::WaitingForMembers, &["members are not in the layout, and", words]);
        world.edit(Kind::GarageCluster, "site-a", |c| {
            c["spec"]["layoutManagement"]["siteRole"] = "Writer".into();
        });
        world.settle();
        assert_eq!(world.layout.roles.len(), 3);
    }
}

/// A Pod on a powered-off machine never finishes terminating, so the others must not wait for it.
#[test]
fn a_new_daemon_set_does_not_wait_for_a_pod_that_is_ending() {
    let mut world = site();
    let set = world.of(Kind::DaemonSet)[0]["metadata"]["name"].as_str().unwrap().to_owned();
    let pods: Vec<String> =
        world.of(Kind::Pod).iter().map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned()).collect();
    world.objects.retain(|target, _| target.kind != Kind::DaemonSet && !pods[1..].contains(&target.name));
    let older = |world: &mut World, ending: bool| {
        world.edit(Kind::Pod, &pods[0], |pod| {
            pod["metadata"]["ownerReferences"][0]["uid"] = "of-the-one-before".into();
            pod["metadata"]["deletionTimestamp"] =
                if ending { "2026-01-01T00:00:00Z".into() } else { json!(null) };
        });
    };
    older(&mut world, true);
    for action in world.plan().actions.into_iter().filter(|a| matches!(a, Action::Create(_))) {
        world.perform(&action);
    }
    let updates = |world: &World| {
        let ours = |a: &&Action| matches!(a, Action::Update(o) if o.target().name == set);
        world.plan().actions.iter().filter(ours).count()
    };
    assert_eq!(updates(&world), 1, "the token comes: {:?}", world.plan().condition);
    older(&mut world, false);
    assert_eq!(updates(&world), 0);
}

#[test]
fn what_the_api_server_refuses_is_reported_in_the_next_reconcile() {
    let world = site();
    let observation = world.observe();
    let mut memory = world.memory(&observation);
    memory.refused.insert("DaemonSet objects/x".to_owned(), "a label is invalid".to_owned());
    let input = crate::site::Input {
        observation: &observation,
        memory: &memory,
        held: None,
        settings: &world.settings,
        entropy: &[0; 32],
    };
    let condition = crate::site_plan::step(&input, 0, crate::testing::sim::pools::now()).condition.unwrap();
    assert_eq!(condition.reason, PoolsReason::ConfigurationInvalid);
    assert!(condition.message.contains("refuses DaemonSet objects/x: a label is invalid"));
}

/// The garbage collector takes it soon; a site that had adopted it could never start again.
#[test]
fn the_rpc_secret_of_a_deleted_cluster_is_not_adopted() {
    let mut world = site();
    let rpc = world.get(Kind::Secret, "site-a-rpc-secret").unwrap().clone();
    let mut new = World::new(&["kn-1", "kn-2", "kn-3"]);
    let mut old = rpc;
    old["metadata"]["ownerReferences"][0]["uid"] = "of-the-one-before".into();
    new.put(Kind::Secret, old);
    shows(&new, PoolsReason::ConfigurationInvalid, &["site-a-rpc-secret", "a deleted GarageCluster"]);
    new.objects.retain(|target, _| target.name != "site-a-rpc-secret");
    new.settle();
    assert_eq!(new.layout.roles.len(), 3);
    world.settle();
}
