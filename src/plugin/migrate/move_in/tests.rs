#![allow(clippy::unwrap_used)]

mod deployment;

use holdfast_crds::ids::NodeId;
use holdfast_crds::names::label;
use rstest::rstest;
use serde_json::{Value, json};

use super::garage::Answer;
use super::*;
use crate::migrate::inventory::name;

const TOML: &str = r#"
metadata_dir = "/mnt/meta"
data_dir = "/mnt/data"
replication_factor = 3
block_size = "10 MiB"
rpc_bind_addr = "[::]:3901"
rpc_secret = "__RPC_SECRET_REPLACE__"
s3_api = { api_bind_addr = "0.0.0.0:3900", s3_region = "home" }
admin = { api_bind_addr = "[::]:3903", admin_token = "a-literal-token" }
"#;
/// `7c` in base64.
const SECRET: &str = "N2M=";

fn id(ordinal: u8) -> NodeId {
    NodeId::from_bytes([ordinal + 1; 32])
}

fn object(kind: &str, name: &str, mut rest: Value) -> Value {
    json_patch::merge(
        &mut rest,
        &json!({"kind": kind, "metadata": {"name": name, "namespace": "objects", "uid": format!("uid-{name}")}}),
    );
    rest
}

/// Three healthy Pods in the form of the chart, beside a running operator.
fn chart() -> Facts {
    let labels = json!({label::APP_NAME: "garage", label::APP_INSTANCE: "garage"});
    let mount = |name: &str, path: &str| json!({"name": name, "mountPath": path});
    let pod = json!({
        "initContainers": [{
            "name": "init", "volumeMounts": [mount("map", "/from"), mount("etc", "/to")],
            "env": [{"name": "RPC_SECRET", "valueFrom": {"secretKeyRef": {"name": "rpc", "key": "rpcSecret"}}}],
        }],
        "containers": [{
            "name": "app", "image": "dxflrs/amd64_garage:v2.1.0", "env": [{"name": "OTHER", "value": "a-literal-token"}],
            "volumeMounts": [mount("meta", "/mnt/meta"), mount("data", "/mnt/data"), mount("etc", "/etc")],
        }],
        "volumes": [{"name": "map", "configMap": {"name": "config"}}, {"name": "etc", "emptyDir": {}}],
        "securityContext": {"runAsUser": 1000},
    });
    let spec = json!({
        "replicas": 3, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod},
        "volumeClaimTemplates": [{"metadata": {"name": "meta"}}, {"metadata": {"name": "data"}}],
    });
    let mut facts = Facts {
        namespace: "objects".into(),
        name: "garage".into(),
        site: "garage".into(),
        ..Facts::default()
    };
    facts.object = Some(object("StatefulSet", "garage", json!({"spec": spec})));
    facts.inventory.ours = vec![json!({"status": {"availableReplicas": 1}})];
    facts.inventory.crds =
        vec![object("CustomResourceDefinition", "nodes", json!({"spec": {"names": {"kind": "GarageNode"}}}))];
    facts.objects = vec![
        object("ConfigMap", "config", json!({"data": {"garage.toml": TOML}})),
        object("Secret", "rpc", json!({"data": {"rpcSecret": SECRET}})),
        object(
            "Service",
            "garage",
            json!({"spec": {"selector": labels, "ports": [{"name": "s3-api", "port": 3900, "targetPort": 3900}]}}),
        ),
    ];
    let roles: Value = (0..3)
        .map(|it| json!({"id": id(it), "zone": format!("z{it}"), "capacity": 1_000_000_001, "tags": ["old"]}))
        .collect();
    let peers: Value = (0..3)
        .map(|it| json!({"id": id(it), "isUp": true, "metadataPartition": {"available": 9, "total": 10}}))
        .collect();
    for ordinal in 0..3 {
        let metadata =
            json!({"labels": labels, "ownerReferences": [{"kind": "StatefulSet", "name": "garage"}]});
        let status = json!({"podIP": format!("10.0.0.{ordinal}"), "containerStatuses": [{"name": "app", "state": {"running": {}}}]});
        facts.objects.push(object(
            "Pod",
            &format!("garage-{ordinal}"),
            json!({"metadata": metadata, "spec": pod, "status": status}),
        ));
        facts.objects.extend(
            ["meta", "data"]
                .map(|it| object("PersistentVolumeClaim", &format!("{it}-garage-{ordinal}"), json!({}))),
        );
        let answer = Answer {
            id: id(ordinal),
            version: "v2.1.0".to_owned(),
            engine: "LMDB (using Heed crate)".to_owned(),
            layout: serde_json::from_value(json!({"version": 4, "roles": roles, "stagedRoleChanges": []}))
                .unwrap(),
            is_draining: false,
            peers: serde_json::from_value(peers.clone()).unwrap(),
        };
        facts.answers.insert(format!("garage-{ordinal}"), Ok(answer));
    }
    facts
}

fn edit(facts: &mut Facts, kind: &str, wanted: &str, patch: &Value) {
    json_patch::merge(
        facts.objects.iter_mut().find(|it| it["kind"] == kind && name(it) == wanted).unwrap(),
        patch,
    );
}

fn set_toml(facts: &mut Facts, from: &str, to: &str) {
    edit(facts, "ConfigMap", "config", &json!({"data": {"garage.toml": TOML.replace(from, to)}}));
}

fn spec(facts: &mut Facts) -> &mut Value {
    &mut facts.object.as_mut().unwrap()["spec"]
}

fn answers(facts: &mut Facts, change: fn(&mut Answer)) {
    facts.answers.values_mut().flatten().for_each(change);
}

fn add_tags(answer: &mut Answer) {
    answer.layout.roles.iter_mut().for_each(|role| role.tags.push("cluster:garage/objects".to_owned()));
}

fn stop(facts: &mut Facts, pod: &str) -> Option<Result<Answer, String>> {
    facts.objects.retain(|it| name(it) != pod);
    facts.answers.remove(pod)
}

fn run(facts: &Facts, direction: Direction) -> (Verdict, String) {
    let (report, manifests) = steps::report(facts, &Tools::default(), direction);
    let (verdict, text) = (report.verdict, report.text());
    assert!(!format!("{text}{manifests:?}").contains("a-literal-token") && !text.contains(SECRET), "{text}");
    (verdict, text)
}

fn documents(facts: &Facts) -> Vec<Value> {
    parse(&steps::report(facts, &Tools::default(), Direction::Here).1.unwrap())
}

fn parse(text: &str) -> Vec<Value> {
    text.split("---\n").map(|it| serde_norway::from_str(it).unwrap()).collect()
}

/// The first steps have run, and the operator has prepared its members.
fn applied() -> Facts {
    apply(chart())
}

fn apply(mut facts: Facts) -> Facts {
    let mut all = documents(&facts);
    (facts.inventory.nodes, facts.inventory.clusters, facts.fence) =
        (all.split_off(1), all, parse(&fence::manifests(&facts).unwrap()));
    let mounts = json!([{"subPath": "meta"}, {"subPath": "data"}]);
    let set = json!({"spec": {"template": {"spec": {"containers": [{"volumeMounts": mounts}]}}}});
    facts.objects.extend((0..3).map(|it| object("StatefulSet", &format!("garage-node-{it}"), set.clone())));
    facts.objects.push(object("Secret", "garage-own-rpc-secret", json!({"data": {"rpc-secret": SECRET}})));
    facts.objects.push(object(
        "Secret",
        "garage-own-admin-token",
        json!({"data": {"admin-token": "YS1saXRlcmFsLXRva2VuCg=="}}),
    ));
    facts
}

fn move_member(facts: &mut Facts, ordinal: u8) {
    let (answer, pod) =
        (stop(facts, &format!("garage-{ordinal}")).unwrap(), format!("garage-node-{ordinal}-0"));
    facts.objects.push(object("Pod", &pod, json!({"metadata": {"labels": {label::API_SERVING: "true"}}})));
    facts.answers.insert(pod, answer);
}

#[test]
fn the_manifests_have_the_settings_the_claims_and_the_exact_roles() {
    let all = documents(&chart());
    let kinds: Vec<&Value> = all.iter().map(|it| &it["kind"]).collect();
    assert_eq!(
        kinds,
        ["GarageCluster", "GarageNode", "GarageNode", "GarageNode"],
        "a prune deletes all of these"
    );
    let (spec, node) = (&all[0]["spec"], &all[2]["spec"]);
    assert_eq!((&spec["blocks"]["size"], &spec["s3Api"]["region"]), (&json!("10485760"), &json!("home")));
    assert_eq!(
        (&spec["s3Api"]["bindAddress"], &spec["webApi"]["enabled"]),
        (&json!("0.0.0.0"), &json!(false))
    );
    assert_eq!(
        (&spec["storage"]["metadataAutoSnapshotInterval"], &spec["storage"]["securityContext"]["runAsUser"]),
        (&json!(""), &json!(1000))
    );
    assert_eq!(spec["admin"]["adminTokenSecretRef"]["name"], "garage-own-admin-token");
    let storage =
        json!({"metadata": {"existingClaim": "meta-garage-1"}, "data": {"existingClaim": "data-garage-1"}});
    assert_eq!(
        *node,
        json!({"clusterRef": {"name": "garage"}, "zone": "z1", "capacity": "1000000001", "storage": storage, "tags": ["old"]})
    );
}

#[test]
fn a_file_with_a_byte_order_mark_and_windows_line_ends_gives_the_same_manifests() {
    let mut facts = chart();
    edit(
        &mut facts,
        "ConfigMap",
        "config",
        &json!({"data": {"garage.toml": format!("\u{feff}{}", TOML.replace('\n', "\r\n"))}}),
    );
    assert_eq!(documents(&facts), documents(&chart()));
}

#[rstest]
#[case::garage_1(|it: &mut Facts| { it.answers.clear(); spec(it)["template"]["spec"]["containers"][0]["image"] = "garage:v1.2.0".into(); }, "upgrade it to Garage 2")]
#[case::empty_dir(|it: &mut Facts| spec(it)["template"]["spec"]["containers"][0]["volumeMounts"][1]["name"] = "etc".into(), "data_dir is on an emptyDir")]
#[case::subdirectory(|it: &mut Facts| set_toml(it, "/mnt/meta", "/mnt/data/meta"), "inside each other")]
#[case::unsettled(|it: &mut Facts| answers(it, |it| it.is_draining = true), "has not settled")]
#[case::staged(|it: &mut Facts| answers(it, |it| it.layout.staged_role_changes.push(json!({}))), "staged changes")]
#[case::down(|it: &mut Facts| drop(stop(it, "garage-1")), "Pod garage-1 does not run")]
#[case::scaled_down(|it: &mut Facts| { stop(it, "garage-2"); spec(it)["replicas"] = 2.into(); }, "runs outside of the StatefulSet")]
#[case::apart(|it: &mut Facts| answers(it, |it| it.peers[2].is_up = false), "is not connected")]
#[case::no_role(|it: &mut Facts| answers(it, |it| drop(it.layout.roles.pop())), "has no role")]
#[case::retention(|it: &mut Facts| spec(it)["persistentVolumeClaimRetentionPolicy"]["whenScaled"] = "Delete".into(), "would delete the claims")]
#[case::owned_claim(|it: &mut Facts| edit(it, "PersistentVolumeClaim", "data-garage-0", &json!({"metadata": {"ownerReferences": [{}]}})), "has an owner")]
#[case::no_field(|it: &mut Facts| set_toml(it, "block_size", "block_colour"), "block_colour of garage.toml has no field")]
#[case::placeholder(|it: &mut Facts| set_toml(it, "home", "${REGION}"), "has a placeholder")]
#[case::not_toml(|it: &mut Facts| set_toml(it, "= 3", "= a-literal-token"), "line 4")]
#[case::engine(|it: &mut Facts| set_toml(it, "block_size", "db_engine = 'sqlite'\nblock_size"), "another db_engine")]
#[case::refused(|it: &mut Facts| set_toml(it, "10 MiB", "0"), "would be refused")]
#[case::host_network(|it: &mut Facts| spec(it)["template"]["spec"]["hostNetwork"] = true.into(), "hostNetwork")]
#[case::rollout(|it: &mut Facts| it.object.as_mut().unwrap()["status"]["updateRevision"] = "new".into(), "finish or revert that rollout")]
#[case::other_name(|it: &mut Facts| it.site = "store".into(), "which the members cannot have")]
#[case::selector_of_other_pods(|it: &mut Facts| {
    let labels = it.get("Service", "garage").unwrap()["spec"]["selector"].clone();
    it.objects.push(object("Pod", "web-ui", json!({"metadata": {"labels": labels}})));
    spec(it)["template"]["metadata"]["labels"][label::APP_COMPONENT] = "main".into();
    edit(it, "Service", "garage", &json!({"spec": {"selector": {label::APP_COMPONENT: "main"}}}));
}, "which the members cannot have")]
#[case::other_port(|it: &mut Facts| edit(it, "Service", "garage", &json!({"spec": {"ports": [{"port": 80, "targetPort": 3900}]}})), "would lose its port 80")]
#[case::rewritten_secret(|it: &mut Facts| {
    let write = json!({"time": "2031-01-01T00:00:00Z", "fieldsV1": {"f:data": {}}});
    edit(it, "Secret", "rpc", &json!({"metadata": {"managedFields": [write]}}));
}, "may run with another RPC secret")]
#[case::expanded_token(|it: &mut Facts| spec(it)["template"]["spec"]["containers"][0]["env"] = json!([{"name": "GARAGE_ADMIN_TOKEN", "value": "$(TOKEN)"}]), "comes from no Secret")]
#[case::token_of_a_config_map(|it: &mut Facts| spec(it)["template"]["spec"]["containers"][0]["env"] = json!([{"name": "GARAGE_ADMIN_TOKEN", "valueFrom": {}}]), "comes from no Secret")]
#[case::named_route(|it: &mut Facts| {
    let backend = json!({"service": {"name": "garage", "port": {"name": "s3-api"}}});
    it.objects.push(object("Ingress", "s3", json!({"spec": {"defaultBackend": backend}})));
}, "use the number 3900")]
fn what_the_move_cannot_keep_is_named_before_any_step(#[case] change: fn(&mut Facts), #[case] words: &str) {
    let mut facts = chart();
    change(&mut facts);
    let (verdict, text) = run(&facts, Direction::Here);
    assert!(verdict == Verdict::Blocked && text.contains(words) && !text.contains("\n1. "), "{text}");
}

#[rstest]
#[case::ready(|_: &mut Facts| (), "--replicas=2")]
#[case::policy_deleted(|it: &mut Facts| drop(it.fence.pop()), "--print policies")]
#[case::reverted(|it: &mut Facts| it.inventory.nodes.clear(), "Apply the manifests")]
#[case::operator_down(|it: &mut Facts| it.inventory.ours = vec![json!({})], "the operator does not run")]
#[case::wrong_copy(|it: &mut Facts| edit(it, "Secret", "rpc", &json!({"data": {"rpcSecret": "eA=="}})), "is not what Garage runs with")]
#[case::other_capacity(|it: &mut Facts| it.inventory.nodes[0]["spec"]["capacity"] = "1G".into(), "would move data")]
#[case::other_data(|it: &mut Facts| it.inventory.nodes[0]["spec"]["storage"]["data"]["existingClaim"] = "new".into(), "as its data volume")]
#[case::restored_claim(|it: &mut Facts| edit(it, "PersistentVolumeClaim", "meta-garage-0", &json!({"metadata": {"uid": "new"}})), "has no annotation")]
#[case::on_its_way(|it: &mut Facts| drop(stop(it, "garage-2")), "member garage-node-2 does not run yet")]
#[case::apart(|it: &mut Facts| { move_member(it, 2); answers(it, |it| it.peers[1].is_up = false); }, "node connect")]
#[case::apart_from_the_second(|it: &mut Facts| { move_member(it, 2); answers(it, |it| it.peers[1].is_up = false); }, "exec garage-1 -c app -- /garage node connect")]
#[case::dead_connection(|it: &mut Facts| { move_member(it, 2); answers(it, |it| it.peers[2].last_seen_secs_ago = Some(36)); }, "is not connected")]
#[case::evicted_early(|it: &mut Facts| move_member(it, 0), "--replicas=2")]
#[case::without_tags(|it: &mut Facts| (0..3).for_each(|ordinal| move_member(it, ordinal)), "has not added its tags")]
fn a_pod_is_stopped_only_while_everything_else_is_in_place(
    #[case] change: fn(&mut Facts),
    #[case] words: &str,
) {
    let mut facts = applied();
    change(&mut facts);
    let (_, text) = run(&facts, Direction::Here);
    assert!(text.contains(words) && text.contains("Stop Pod") == words.contains("--replicas"), "{text}");
}

#[test]
fn a_move_that_waits_shows_all_that_the_operator_reports() {
    let mut facts = applied();
    stop(&mut facts, "garage-2");
    let message = "members that have moved in show no layout";
    facts.inventory.clusters[0]["status"] =
        json!({"conditions": [{"type": "NodeLocalPoolsReady", "status": "False", "message": message}]});
    let (_, text) = run(&facts, Direction::Here);
    assert!(text.contains(message), "{text}");
}

#[test]
fn the_last_steps_keep_every_service_and_the_records_of_a_release_with_other_workloads() {
    let mut facts = applied();
    (0..3).for_each(|ordinal| move_member(&mut facts, ordinal));
    answers(&mut facts, add_tags);
    let release = json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "all", "meta.helm.sh/release-namespace": "objects"}}});
    json_patch::merge(facts.object.as_mut().unwrap(), &release);
    facts.inventory.helm_records =
        vec![object("Secret", "record", json!({"metadata": {"labels": {"name": "all"}}}))];
    facts.objects.push(object("Service", "public", facts.get("Service", "garage").unwrap().clone()));
    let (_, text) = run(&facts, Direction::Here);
    assert!(
        ["label service garage ", "patch service public ", "delete secret record"]
            .iter()
            .all(|it| text.contains(it)),
        "{text}"
    );
    facts.inventory.bystanders = vec![object("Deployment", "gallery", release)];
    assert!(!run(&facts, Direction::Here).1.contains("delete secret"));
}

#[test]
fn the_way_back_returns_one_pod_at_a_time_in_the_order_of_the_stateful_set() {
    let mut facts = applied();
    move_member(&mut facts, 1);
    move_member(&mut facts, 2);
    let (_, text) = run(&facts, Direction::Back);
    assert!(
        text.contains("garage-node-0 garage-node-1 --cascade") && text.contains("--replicas=2"),
        "{text}"
    );
    stop(&mut facts, "garage-node-2-0");
    let (verdict, text) = run(&facts, Direction::Back);
    assert!(verdict == Verdict::Blocked && text.contains("would stop a second node"), "{text}");
}

#[test]
fn after_a_revert_the_way_back_waits_for_the_pod_of_the_member() {
    let mut facts = applied();
    move_member(&mut facts, 2);
    facts.inventory.nodes.clear();
    let (verdict, text) = run(&facts, Direction::Back);
    assert!(verdict == Verdict::Adopting && text.contains("garage-node-2-0 has outlived"), "{text}");
    stop(&mut facts, "garage-node-2-0");
    assert!(run(&facts, Direction::Back).1.contains("back to Pod garage-2"));
}

#[test]
fn the_policies_never_select_more_than_the_old_pods_or_need_a_missing_crd() {
    let mut facts = applied();
    facts.object = None;
    assert_eq!(parse(&fence::manifests(&facts).unwrap()), facts.fence);
    facts.inventory.crds.clear();
    assert_eq!(parse(&fence::manifests(&facts).unwrap()), facts.fence[2..]);
    facts.fence.clear();
    assert_eq!(fence::manifests(&facts), None);
}

#[test]
fn there_is_no_way_back_after_a_service_was_handed_over() {
    let mut facts = applied();
    facts.inventory.clusters[0]["metadata"]["creationTimestamp"] = "2031-01-02T00:00:00Z".into();
    for (created, verdict) in
        [("2031-01-03T00:00:00Z", Verdict::Ready), ("2031-01-01T00:00:00Z", Verdict::Blocked)]
    {
        edit(
            &mut facts,
            "Service",
            "garage",
            &json!({"metadata": {"creationTimestamp": created, "labels": {label::CLUSTER: "garage"}}}),
        );
        assert_eq!(run(&facts, Direction::Back).0, verdict);
    }
}

#[test]
fn a_move_is_not_complete_only_because_its_stateful_set_is_missing() {
    let mut facts = applied();
    facts.object = None;
    answers(&mut facts, add_tags);
    for (ordinal, verdict) in (0..).zip([Verdict::Blocked, Verdict::Blocked, Verdict::Complete]) {
        move_member(&mut facts, ordinal);
        assert_eq!(run(&facts, Direction::Here).0, verdict);
    }
    stop(&mut facts, "garage-node-1-0");
    assert_eq!(run(&facts, Direction::Here).0, Verdict::Blocked);
}

#[test]
fn a_chart_that_argo_cd_renders_keeps_its_namespace_and_not_its_service_account() {
    let mut facts = chart();
    let labels = json!({label::APP_MANAGED_BY: "Helm", "argocd.argoproj.io/instance": "garage"});
    facts.object.as_mut().unwrap()["metadata"]["labels"] = labels;
    spec(&mut facts)["template"]["spec"]["serviceAccountName"] = "garage".into();
    facts.inventory.namespaces = vec![object("Namespace", "objects", json!({}))];
    let (_, text) = run(&facts, Direction::Here);
    assert!(
        ["namespace/objects", "service/garage", "persistentvolumeclaim/data-garage-2"]
            .iter()
            .all(|it| text.contains(it)),
        "{text}"
    );
    assert!(documents(&facts)[0]["spec"]["serviceAccountName"].is_null());
}

#[test]
fn buckets_and_keys_get_valid_manifests_whatever_their_names_are() {
    let facts = chart();
    let bucket = json!({"id": "ab".repeat(32), "globalAliases": ["www.example.org"], "websiteAccess": true,
        "websiteConfig": {"indexDocument": "index.html"}, "quotas": {"maxSize": 1024, "maxObjects": null}});
    let key = |id: &str, name: &str| {
        let buckets = json!([{"id": bucket["id"], "permissions": {"read": true, "write": false}}, {"id": "cd".repeat(32), "permissions": {"owner": true}}]);
        json!({"accessKeyId": id, "name": name, "buckets": buckets})
    };
    let keys = [key("GK1", "My App"), key("GK2", "my\napp"), key("GK3", "")];
    let text = access::manifests(
        &facts,
        &Tools::default(),
        &facts.processes()[0],
        &[bucket.clone(), json!({"id": "cd"})],
        &keys,
    );
    let report = holdfast_crds::lint::lint("access", &text, &holdfast_crds::lint::Offline);
    let errors: Vec<_> =
        report.findings.iter().filter(|it| it.severity == holdfast_crds::lint::Severity::Error).collect();
    assert!(
        report.objects == 4 && errors.is_empty() && text.matches("Retain").count() == 4,
        "{text}{errors:?}"
    );
    assert!(text.contains("maxSize: 1024") && text.contains("indexDocument"), "{text}");
}

/// A Service for the old Pods with this port.
fn service(facts: &mut Facts, name: &str, port: &Value) {
    let selector = facts.get("Service", "garage").unwrap()["spec"]["selector"].clone();
    facts.objects.push(object("Service", name, json!({"spec": {"selector": selector, "ports": [port]}})));
}

#[rstest]
#[case::other_name("api", 3900, Some(3900))]
#[case::name_of_another_port("admin", 3900, Some(3900))]
#[case::same_name("s3", 3900, None)]
fn a_named_target_port_gets_its_number_before_any_pod_is_stopped(
    #[case] port: &str,
    #[case] number: u16,
    #[case] patched: Option<u16>,
) {
    let mut facts = applied();
    spec(&mut facts)["template"]["spec"]["containers"][0]["ports"] =
        json!([{"name": port, "containerPort": number}]);
    service(&mut facts, "public", &json!({"port": 80, "targetPort": port}));
    edit(&mut facts, "Service", "garage", &json!({"spec": {"ports": [{"port": 3900, "targetPort": port}]}}));
    let (verdict, text) = run(&facts, Direction::Here);
    assert!(verdict == Verdict::Ready && text.contains("Stop Pod") == patched.is_none(), "{text}");
    let patch = format!(r#""path":"/spec/ports/0/targetPort","value":{number}"#);
    assert_eq!(text.matches(&patch).count(), if patched.is_some() { 2 } else { 0 }, "{text}");
}

#[test]
fn a_service_stops_selecting_by_a_label_that_no_member_can_have() {
    let mut facts = applied();
    spec(&mut facts)["template"]["metadata"]["labels"][label::APP_COMPONENT] = "main".into();
    edit(&mut facts, "Service", "garage", &json!({"spec": {"selector": {label::APP_COMPONENT: "main"}}}));
    let (verdict, text) = run(&facts, Direction::Here);
    assert!(verdict == Verdict::Ready && !text.contains("Stop Pod"), "{text}");
    assert!(
        text.contains(r#"{"op":"remove","path":"/spec/selector/app.kubernetes.io~1component"}"#),
        "{text}"
    );
}

#[test]
fn the_port_for_rpc_is_no_blocker_while_only_the_cluster_can_reach_it() {
    for (kind, verdict) in [("ClusterIP", Verdict::Ready), ("LoadBalancer", Verdict::Blocked)] {
        let mut facts = chart();
        let ports = json!([{"port": 3900, "targetPort": 3900}, {"port": 3901, "targetPort": 3901}]);
        edit(&mut facts, "Service", "garage", &json!({"spec": {"type": kind, "ports": ports}}));
        let (found, text) = run(&facts, Direction::Here);
        assert!(found == verdict && text.contains("port 3901"), "{text}");
    }
}

#[test]
fn the_headless_service_is_not_handed_over() {
    let mut facts = applied();
    (0..3).for_each(|ordinal| move_member(&mut facts, ordinal));
    answers(&mut facts, add_tags);
    service(&mut facts, "garage-headless", &json!({"port": 3900, "targetPort": 3900}));
    edit(&mut facts, "Service", "garage-headless", &json!({"spec": {"clusterIP": "None"}}));
    let route = json!({"spec": {"defaultBackend": {"service": {"name": "garage-headless"}}}});
    facts.objects.push(object("Ingress", "s3", route));
    let (verdict, text) = run(&facts, Direction::Here);
    let commands: Vec<&str> = text.lines().filter(|it| it.contains("service garage-headless")).collect();
    assert!(verdict == Verdict::Ready && commands.len() == 1, "{text}");
    assert!(commands[0].contains(label::CLUSTER) && !commands[0].contains(label::APP_MANAGED_BY), "{text}");
}

#[test]
fn a_token_from_a_config_map_is_copied_too() {
    let mut facts = chart();
    set_toml(&mut facts, r#", admin_token = "a-literal-token""#, "");
    spec(&mut facts)["template"]["spec"]["containers"][0]["envFrom"] =
        json!([{"configMapRef": {"name": "env"}}]);
    facts.objects.push(object(
        "ConfigMap",
        "env",
        json!({"data": {"GARAGE_ADMIN_TOKEN": "a-literal-token", "LANG": "C"}}),
    ));
    let (_, text) = run(&facts, Direction::Here);
    assert!(text.contains("get configmap env") && text.contains("the variable LANG"), "{text}");
}
