//! Edits of the spec that got past admission, followed by what an eviction or a shutdown does: new Pods from the template.

use holdfast_crds::operations::requests::HoldRequest;
use holdfast_crds::reports::conditions::{ConditionStatus, PoolsReason};
use rstest::rstest;
use serde_json::{Value, json};

use super::world::{NAME, World};
use crate::act::{Action, Kind};
use crate::operations::disruption::needs_every_node;
use crate::site::updates::running_config::acknowledges_one_copy;

const SET: &str = "site-a-storage-fast";

fn site(spec: &Value) -> World {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    let token = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "consul", "namespace": "objects"},
        "data": {"consul-token": "dG9rZW4="}});
    world.put(Kind::Secret, token);
    edit(&mut world, spec);
    world
}

fn edit(world: &mut World, spec: &Value) {
    world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(&mut cluster["spec"], spec));
    world.settle();
}

fn set_template(world: &mut World, template: &Value) {
    world.edit(Kind::GarageCluster, NAME, |c| {
        c["spec"]["storage"]["nodeLocalPools"][0]["podTemplate"] = template.clone();
    });
    world.settle();
}

fn delete_pods(world: &mut World, suffix: &str) {
    world.objects.retain(|target, _| target.kind != Kind::Pod || !target.name.ends_with(suffix));
}

fn template(world: &World) -> Value {
    world.get(Kind::DaemonSet, SET).unwrap()["spec"]["template"].clone()
}

/// The name of the configuration that each Pod mounts; it contains the hash of the file.
fn mounted(world: &World) -> Vec<Value> {
    world.of(Kind::Pod).iter().map(|pod| pod["spec"]["volumes"][0].clone()).collect()
}

fn refusal(world: &World) -> String {
    let step = world.plan();
    let condition = step.condition.unwrap();
    assert_eq!(condition.reason, PoolsReason::UnsafeChange, "{}", condition.message);
    assert!(condition.message.starts_with(&step.rolling.unwrap().refused.unwrap()));
    condition.message
}

fn outdated(world: &World) -> usize {
    world.plan().rolling.unwrap().members.unwrap().iter().filter(|member| !member.is_current).count()
}

fn consul() -> Value {
    json!({"discovery": {"consul": {"enabled": true, "httpAddr": "http://consul:8500", "serviceName": "garage",
        "tokenSecretRef": {"name": "consul", "key": "consul-token"}}}})
}

fn sqlite() -> Value {
    json!({"database": {"engine": "sqlite"}})
}

#[rstest]
fn members_restart_with_the_engine_and_factor_that_they_ran_with(
    #[values(json!({}), consul())] base: Value,
    #[values((sqlite(), "spec.database.engine back to lmdb"), (json!({"replication": {"factor": 2}}), "factor back to 3"))]
    change: (Value, &str),
    #[values(false, true)] workload_is_deleted: bool,
) {
    let mut world = site(&base);
    let before = mounted(&world);
    // Everything happens while the operator is down.
    world.edit(Kind::GarageCluster, NAME, |cluster| json_patch::merge(&mut cluster["spec"], &change.0));
    delete_pods(&mut world, "");
    world.objects.retain(|target, _| {
        !workload_is_deleted || !matches!(target.kind, Kind::DaemonSet | Kind::ConfigMap)
    });
    world.settle();
    assert_eq!((mounted(&world), world.running().len()), (before, 3));
    let message = refusal(&world);
    assert!(message.contains(change.1) && message.contains("OnDelete"), "{message}");
}

/// An earlier release wrote the refused engine into the template and kept no record.
#[test]
fn a_template_that_already_has_another_engine_is_corrected_before_a_pod_starts_from_it() {
    let mut world = site(&json!({}));
    let before = mounted(&world);
    edit(&mut world, &json!({"database": {"engine": "sqlite"}, "updateStrategy": {"type": "OnDelete"}}));
    world.edit(Kind::GarageCluster, NAME, |cluster| {
        cluster["spec"]["updateStrategy"] = Value::Null;
        cluster["status"]["runningConfig"] = Value::Null;
    });
    delete_pods(&mut world, "kn-2");
    world.controllers();
    assert_ne!(mounted(&world), before);
    let releases = |action: &Action| matches!(action, Action::Patch { target, .. } if target.name.ends_with("fast-kn-2") && target.kind == Kind::Pod);
    assert!(!world.plan().actions.iter().any(releases));
    world.settle();
    assert_eq!((mounted(&world), outdated(&world)), (before, 0));
}

#[test]
fn with_on_delete_the_engine_changes_and_stays_changed_afterwards() {
    let mut world = site(&json!({}));
    let before = mounted(&world);
    edit(&mut world, &json!({"database": {"engine": "sqlite"}, "updateStrategy": {"type": "OnDelete"}}));
    delete_pods(&mut world, "");
    world.settle();
    let converted = mounted(&world);
    assert_ne!(converted, before);
    edit(&mut world, &json!({"updateStrategy": null}));
    delete_pods(&mut world, "");
    world.settle();
    assert_eq!(mounted(&world), converted);
    assert_eq!(world.plan().condition.unwrap().status, ConditionStatus::True);
}

#[test]
fn before_any_member_has_started_the_engine_can_be_corrected() {
    let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
    world.disks.values_mut().for_each(|disk| disk.mounted = false);
    world.settle();
    let before = template(&world);
    edit(&mut world, &sqlite());
    assert_ne!(template(&world), before);
}

#[test]
fn a_configuration_in_a_secret_is_rolled_out_like_any_other() {
    let mut world = site(&consul());
    edit(&mut world, &json!({"network": {"rpcTimeout": "20s"}}));
    assert_eq!((world.plan().rolling.unwrap().refused, outdated(&world)), (None, 3));
}

#[rstest]
fn the_quorum_is_that_of_the_running_processes(
    #[values(json!({}), consul())] base: Value,
    #[values(json!({"factor": 3}), json!({"consistencyMode": "dangerous"}))] change: Value,
) {
    let mut spec = base;
    spec["replication"] = json!({"factor": 2});
    let mut world = site(&spec);
    assert_eq!(world.running().len(), 3);
    world.edit(Kind::GarageCluster, NAME, |c| json_patch::merge(&mut c["spec"]["replication"], &change));
    let why = needs_every_node(&world.kubernetes()).unwrap_or_default();
    assert!(why.contains("factor 2 with consistencyMode consistent needs both nodes"), "{why}");
}

#[test]
fn a_member_that_still_acknowledges_one_copy_is_found_in_a_secret_too() {
    let mut dangerous = consul();
    dangerous["replication"] = json!({"consistencyMode": "dangerous"});
    let mut world = site(&dangerous);
    edit(&mut world, &json!({"replication": {"consistencyMode": "consistent"}}));
    assert!(acknowledges_one_copy(&world.kubernetes()));
    delete_pods(&mut world, "");
    world.settle();
    assert!(!acknowledges_one_copy(&world.kubernetes()));
}

fn requiring(expression: &Value) -> Value {
    json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [expression]}}}})
}

#[rstest]
#[case(json!({"matchExpressions": [{"key": "nosuch", "operator": "In", "values": ["label"]}]}), false)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "NotIn", "values": ["fast"]}]}), false)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "DoesNotExist"}]}), false)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "Gt", "values": ["1"]}]}), false)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "exists"}]}), false)]
#[case(json!({"matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": ["kn-3"]}]}), false)]
#[case(json!({}), false)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "In", "values": ["slow", "fast"]}]}), true)]
#[case(json!({"matchExpressions": [{"key": "disk", "operator": "Exists"}, {"key": "x", "operator": "NotIn", "values": ["y"]}]}), true)]
fn a_node_affinity_is_applied_only_if_every_member_matches(#[case] term: Value, #[case] applied: bool) {
    let mut world = site(&json!({}));
    set_template(&mut world, &requiring(&term));
    assert_eq!(template(&world)["spec"]["affinity"].is_object(), applied);
    assert!(applied || refusal(&world).contains("required node affinity"));
}

#[test]
fn a_held_member_and_the_pods_of_a_deleted_daemon_set_are_protected_too() {
    let excluding = requiring(
        &json!({"matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": ["kn-2"]}]}),
    );
    let mut world = site(&json!({}));
    world.held = Some("fast/kn-2".parse::<HoldRequest>().unwrap().0);
    world.edit(Kind::Node, "kn-2", |node| node["metadata"]["labels"] = json!({"disk": "fast"}));
    set_template(&mut world, &excluding);
    assert!(refusal(&world).contains("Node kn-2"));

    let mut world = site(&json!({}));
    world.objects.retain(|target, _| target.kind != Kind::DaemonSet);
    set_template(&mut world, &excluding);
    assert!(template(&world)["spec"]["affinity"].is_null());
}

#[rstest]
#[case("NoExecute", json!([]), false)]
#[case("NoSchedule", json!([{"key": "other", "operator": "Exists"}]), false)]
#[case("NoExecute", json!([{"key": "storage", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 60}]), false)]
#[case("NoExecute", json!([{"key": "storage", "operator": "Exists"}]), true)]
#[case("PreferNoSchedule", json!([]), true)]
fn a_toleration_is_removed_only_if_no_member_needs_it(
    #[case] effect: &str,
    #[case] next: Value,
    #[case] applied: bool,
) {
    let mut world = site(&json!({}));
    let all = json!([{"operator": "Exists"}]);
    set_template(&mut world, &json!({"tolerations": all}));
    world.edit(Kind::Node, "kn-3", |node| {
        node["spec"] = json!({"taints": [{"key": "storage", "effect": effect}]});
    });
    set_template(&mut world, &json!({"tolerations": next}));
    assert_eq!(template(&world)["spec"]["tolerations"] != all, applied);
    assert!(applied || refusal(&world).contains(&format!("storage:{effect}")));
}

#[rstest]
#[case("/resources/limits")]
#[case("/securityContext")]
#[case("/securityContext/fsGroup")]
#[case("/containerSecurityContext/capabilities/add")]
#[case("/tolerations/0/effect")]
#[case("/affinity/podAntiAffinity")]
#[case("/env/0/value")]
#[case("/env/1/valueFrom/secretKeyRef/optional")]
#[case("/envFrom/0/prefix")]
#[case("/podLabels/team")]
#[case("/podAnnotations/scrape")]
fn a_key_that_is_removed_from_the_spec_is_removed_from_the_pods(#[case] path: &str) {
    let mut spec = json!({
        "resources": {"requests": {"memory": "1Gi"}, "limits": {"memory": "2Gi"}},
        "securityContext": {"runAsUser": 1000, "fsGroup": 1000},
        "containerSecurityContext": {"capabilities": {"add": ["CHOWN"], "drop": ["ALL"]}},
        "tolerations": [{"key": "a", "operator": "Exists", "effect": "NoSchedule"}],
        "affinity": {
            "nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": {}}]},
            "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]},
        },
        "env": [{"name": "A", "value": "1"}, {"name": "B", "valueFrom": {"secretKeyRef": {"name": "s", "key": "k", "optional": true}}}],
        "envFrom": [{"prefix": "X_", "configMapRef": {"name": "c"}}],
        "podLabels": {"team": "storage"},
        "podAnnotations": {"scrape": "true"},
    });
    let fresh = |spec: &Value| {
        let mut world = World::new(&["kn-1", "kn-2", "kn-3"]);
        set_template(&mut world, spec);
        world
    };
    let mut world = fresh(&spec);
    let (parent, key) = path.rsplit_once('/').unwrap();
    spec.pointer_mut(parent).unwrap().as_object_mut().unwrap().remove(key).unwrap();
    set_template(&mut world, &spec);
    assert_eq!(template(&world)["spec"], template(&fresh(&spec))["spec"]);
    assert_eq!(outdated(&world), 3);
    delete_pods(&mut world, "");
    world.settle();
    assert_eq!(outdated(&world), 0);
}

#[test]
fn a_removed_pull_policy_returns_to_the_default() {
    let mut world = site(&json!({"imagePullPolicy": "Never"}));
    edit(&mut world, &json!({"imagePullPolicy": null}));
    assert_ne!(template(&world)["spec"]["containers"][0]["imagePullPolicy"], "Never");
}

#[test]
fn keys_from_a_mutating_webhook_or_another_operators_hash_cause_no_write() {
    let mut world = site(&json!({}));
    world.edit(Kind::DaemonSet, SET, |set| {
        set["spec"]["template"]["spec"]["securityContext"] = json!({"fsGroup": 7});
    });
    assert_eq!(world.plan().actions, []);
    world.edit(Kind::DaemonSet, SET, |set| {
        let template = &mut set["spec"]["template"];
        template["metadata"]["annotations"]["garage.rajsingh.info/pod-spec-hash"] = "0123456789abcdef".into();
        template["spec"]["securityContext"] = json!({});
        template["spec"]["containers"][0]["resources"] = json!({});
        template["spec"]["containers"][0]["imagePullPolicy"] = "IfNotPresent".into();
    });
    assert_eq!(world.plan().actions, []);
}

/// Reconciles as with an API server that applies a policy to each write of the DaemonSet. Returns the number of those writes.
fn admit(world: &mut World, policy: impl Fn(&mut Value)) -> usize {
    let mut writes = 0;
    for _ in 0..5 {
        for mut action in world.plan().actions {
            if let Action::Update(set) = &mut action
                && set.kind == Kind::DaemonSet
            {
                policy(&mut set.value["spec"]);
                let is_changed = world.get(Kind::DaemonSet, SET).unwrap()["spec"] != set.value["spec"];
                let generation = &mut set.value["metadata"]["generation"];
                *generation = (generation.as_i64().unwrap_or(0) + i64::from(is_changed)).into();
                writes += 1;
            }
            world.perform(&action);
        }
    }
    writes
}

fn edit_template(world: &mut World, change: impl Fn(&mut Value)) {
    world.edit(Kind::DaemonSet, SET, |set| {
        change(&mut set["spec"]);
        set["metadata"]["generation"] = (set["metadata"]["generation"].as_i64().unwrap_or(5) + 1).into();
    });
}

#[test]
fn what_a_policy_makes_of_the_template_is_current_and_a_later_edit_is_still_undone() {
    let policies: [fn(&mut Value); 3] = [
        |spec| spec["template"]["spec"]["imagePullSecrets"] = json!([{"name": "registry"}]),
        |spec| spec["template"]["metadata"]["labels"]["team"] = "storage".into(),
        |spec| {
            spec["template"]["spec"]["containers"]
                .as_array_mut()
                .unwrap()
                .insert(0, json!({"name": "proxy"}));
        },
    ];
    for policy in policies {
        let mut world = site(&json!({}));
        edit_template(&mut world, policy);
        let admitted = template(&world);
        assert!(admit(&mut world, policy) <= 2);
        assert_eq!((template(&world), outdated(&world)), (admitted.clone(), 0));
        edit_template(&mut world, |spec| spec["template"]["spec"]["priorityClassName"] = "by-hand".into());
        assert_eq!((admit(&mut world, policy), template(&world)), (1, admitted));
    }
}

#[test]
fn a_rewritten_image_is_not_taken_for_the_wanted_one_and_a_lost_tag_is_named() {
    let mut world = site(&json!({"image": null}));
    let image =
        |spec: &mut Value, new: String| spec["template"]["spec"]["containers"][0]["image"] = new.into();
    let mirror = |spec: &mut Value| {
        image(
            spec,
            format!("mirror.test/{}", spec["template"]["spec"]["containers"][0]["image"].as_str().unwrap()),
        );
    };
    edit_template(&mut world, mirror);
    assert!(admit(&mut world, mirror) <= 2);
    assert_eq!(outdated(&world), 0);
    let digest = |spec: &mut Value| image(spec, format!("garage@sha256:{}", "0".repeat(64)));
    edit_template(&mut world, digest);
    admit(&mut world, digest);
    let step = world.plan();
    assert!(
        step.condition.unwrap().message.contains("the tag of Garage's image")
            && step.rolling.unwrap().members.is_none()
    );
}

#[test]
fn a_label_of_the_workload_that_a_policy_overwrites_causes_no_write() {
    let mut world = site(&json!({}));
    world.edit(Kind::DaemonSet, SET, |set| {
        set["metadata"]["labels"]["app.kubernetes.io/name"] = "shop".into();
    });
    assert_eq!(world.plan().actions, []);
}

#[test]
fn a_policy_that_removes_a_guard_is_named_until_it_is_gone() {
    let policy = |spec: &mut Value| spec["template"]["spec"]["schedulingGates"] = json!([]);
    let mut world = site(&json!({}));
    edit_template(&mut world, policy);
    admit(&mut world, policy);
    let message = world.plan().condition.unwrap().message;
    assert!(
        message.contains("an admission policy changes") && message.contains("schedulingGates"),
        "{message}"
    );
    assert_eq!((admit(&mut world, |_| ()), outdated(&world)), (1, 0));
}

#[test]
fn a_pod_whose_annotations_a_policy_has_replaced_is_current_until_the_template_changes() {
    let mut world = site(&json!({}));
    let revise = |world: &mut World, revision: &str| {
        world.edit(Kind::DaemonSet, SET, |set| {
            set["metadata"]["annotations"]["deprecated.daemonset.template.generation"] = revision.into();
        });
    };
    let name = world.of(Kind::Pod)[0]["metadata"]["name"].as_str().unwrap().to_owned();
    world.edit(Kind::Pod, &name, |pod| {
        pod["metadata"]["annotations"] = json!({"owner": "storage"});
        pod["metadata"]["labels"]["pod-template-generation"] = "2".into();
    });
    revise(&mut world, "2");
    let gate = json!([{"name": holdfast_crds::names::SCHEDULING_GATE}]);
    world.edit(Kind::Pod, &name, |pod| pod["spec"]["schedulingGates"] = gate.clone());
    let release = world
        .plan()
        .actions
        .into_iter()
        .find(|it| matches!(it, Action::Patch { target, .. } if target.name == name));
    world.perform(&release.expect("the gate is removed"));
    for (revision, expected) in [("2", 0), ("3", 1)] {
        revise(&mut world, revision);
        assert_eq!(outdated(&world), expected);
    }
}

#[test]
fn the_init_containers_get_the_profiles_of_garage_and_no_pod_is_outdated_by_that() {
    let mut world = site(&json!({}));
    world.settings.own_image = Some("operator:1".to_owned());
    let context =
        json!({"seccompProfile": {"type": "RuntimeDefault"}, "appArmorProfile": {"type": "RuntimeDefault"}});
    set_template(&mut world, &json!({"containerSecurityContext": context}));
    let template = template(&world);
    // The hash of this spec without the profiles of the init containers.
    assert_eq!(template["metadata"]["annotations"]["garage.rajsingh.info/pod-spec-hash"], "c55dd1f761c3310c");
    for (init, profile) in [(0, "seccompProfile"), (1, "seccompProfile"), (1, "appArmorProfile")] {
        assert_eq!(template["spec"]["initContainers"][init]["securityContext"][profile], context[profile]);
    }
}

#[test]
fn the_service_reaches_old_and_new_pods_while_a_port_changes() {
    let mut world = site(&json!({}));
    let s3 =
        |world: &World| world.get(Kind::Service, NAME).unwrap()["spec"]["ports"][0]["targetPort"].clone();
    edit(&mut world, &json!({"s3Api": {"bindPort": 9000}}));
    assert_eq!(s3(&world), "s3");
    delete_pods(&mut world, "");
    world.settle();
    assert_eq!(s3(&world), 9000);
}

#[test]
fn members_are_introduced_at_the_ports_that_they_listen_on() {
    let mut world = site(&json!({}));
    edit(&mut world, &json!({"network": {"rpcBindPort": 4901}, "admin": {"bindPort": 4903}}));
    world.connected.clear();
    let actions = world.plan().actions;
    let Some(Action::ConnectNodes { at, peers }) =
        actions.iter().find(|a| matches!(a, Action::ConnectNodes { .. }))
    else {
        panic!("{actions:?}")
    };
    assert_eq!(at.port(), 3903);
    assert!(peers.iter().all(|peer| peer.address.port() == 3901), "{peers:?}");
}

#[test]
fn logging_to_journald_is_not_applied_because_garage_would_not_start() {
    let mut world = site(&json!({}));
    let before = template(&world);
    edit(&mut world, &json!({"logging": {"journald": true}}));
    assert_eq!(template(&world), before);
    assert!(refusal(&world).contains("spec.logging.journald"));
}
