#![allow(clippy::unwrap_used)]

use holdfast_crds::names::previous;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::inventory::{Inventory, is_previous};
use super::{Target, Tools, Verdict, report};

const SITE: &str = include_str!("../../../tests/fixtures/migration/site.yaml");
const MEMBER: &str = include_str!("../../../tests/fixtures/migration/member.yaml");
const UNINSTALL: &str = "helm uninstall old --namespace operators --cascade foreground --wait";
const SCALE: &str = "kubectl -n operators scale deployment old --replicas=0";
const DELETE_WEBHOOK: &str = "kubectl delete validatingwebhookconfiguration old-validating";

/// An object of garage-operator's Helm release.
fn released(kind: &str, name: &str) -> Value {
    json!({"kind": kind, "metadata": {"name": name, "annotations":
        {"meta.helm.sh/release-name": "old", "meta.helm.sh/release-namespace": "operators"}}})
}

/// A healthy site under garage-operator.
fn before() -> Inventory {
    let text = format!(
        "{SITE}{}",
        MEMBER.replace("MEMBER", "garage-storage-0").replace("IDENTITY", &"ab".repeat(32))
    );
    let all: Vec<Value> =
        serde_norway::Deserializer::from_str(&text).map(|it| Value::deserialize(it).unwrap()).collect();
    let of = |kind: &str| -> Vec<Value> { all.iter().filter(|it| it["kind"] == kind).cloned().collect() };
    let mut crd = released("CustomResourceDefinition", "garageclusters.garage.rajsingh.info");
    crd["spec"] =
        json!({"names": {"kind": "GarageCluster"}, "versions": [{"name": "v1beta2", "storage": true}]});
    crd["metadata"]["annotations"]["helm.sh/resource-policy"] = json!("keep");
    crd["metadata"]["managedFields"] = json!([{"manager": "helm", "fieldsV1": {"f:metadata": {"f:annotations": {"f:helm.sh/resource-policy": {}}}}}]);
    let mut deployment = released("Deployment", "old");
    deployment["metadata"]["namespace"] = json!("operators");
    deployment["spec"] = json!({"replicas": 1, "selector": {"matchLabels": {"app": "old"}}});
    let mut token_secrets = of("Secret");
    token_secrets.retain(|it| it["metadata"]["labels"][previous::ADMIN_TOKEN_LABEL] == "true");
    let pod = json!({"metadata": {"name": "garage-storage-0-0", "namespace": "garage",
        "creationTimestamp": "2026-01-01T00:00:00Z", "labels": {"garage.rajsingh.info/cluster": "garage"}}});
    Inventory {
        crds: vec![crd],
        previous: vec![deployment],
        webhooks: vec![released("ValidatingWebhookConfiguration", "old-validating")],
        clusters: of("GarageCluster"),
        nodes: of("GarageNode"),
        claims: of("PersistentVolumeClaim"),
        pods: vec![pod],
        token_secrets,
        ..Inventory::default()
    }
}

fn said(change: impl FnOnce(&mut Inventory)) -> (Verdict, String) {
    let mut inventory = before();
    change(&mut inventory);
    report(&inventory, &Tools::default())
}

fn switch(inventory: &mut Inventory) {
    inventory.previous.clear();
    inventory.webhooks.clear();
    inventory.ours = vec![
        json!({"kind": "Deployment", "metadata": {"name": "garage-holdfast", "namespace": "garage-holdfast",
        "creationTimestamp": "2026-02-01T00:00:00Z"}}),
    ];
}

fn adopt(inventory: &mut Inventory) {
    switch(inventory);
    let status = &mut inventory.clusters[0]["status"];
    status["memberRollout"] = json!({"observedGeneration": 1, "settledGeneration": 1});
    status["conditions"] = json!([{"type": "NodeLocalPoolsReady", "status": "True", "reason": "Converged", "message": "",
        "lastTransitionTime": "2026-02-01T00:00:00Z"}]);
}

#[test]
fn a_healthy_site_gets_its_steps_in_order() {
    let (verdict, text) = said(|_| ());
    assert_eq!(verdict, Verdict::Ready, "{text}");
    let expected = [
        "members 1, claims 2, layout version 1",
        "garage-operator-8723a4a0",
        UNINSTALL,
        "--take-ownership",
        "--verify",
    ];
    let places = expected.map(|part| text.find(part));
    assert!(places[0].is_some() && places.is_sorted(), "{text}");
    assert!(!text.contains(DELETE_WEBHOOK) && !text.contains("GarageCluster garage/garage:"), "{text}");
}

#[test]
fn an_uninstall_that_could_delete_the_crds_is_never_suggested() {
    let changes: [fn(&mut Inventory); 4] = [
        |it| it.crds[0]["metadata"]["annotations"]["helm.sh/resource-policy"] = Value::Null,
        |it| it.crds[0]["metadata"]["managedFields"][0]["manager"] = json!("kubectl-annotate"),
        |it| it.previous[0]["metadata"]["labels"] = json!({"helm.toolkit.fluxcd.io/name": "old"}),
        |it| it.previous[0]["metadata"]["annotations"] = Value::Null,
    ];
    for change in changes {
        let (_, text) = said(change);
        assert!(
            !text.contains("helm uninstall") && text.contains(SCALE) && text.contains(DELETE_WEBHOOK),
            "{text}"
        );
    }
}

#[test]
fn unfinished_operations_and_fields_that_could_break_a_site_forbid_a_migration() {
    type Change = fn(&mut Inventory);
    let cases: [(&str, Change); 11] = [
        ("status.storageDrain", |it| it.clusters[0]["status"]["storageDrain"] = json!({})),
        ("status.storageRollout", |it| it.clusters[0]["status"]["storageRollout"] = json!({})),
        ("autoModePvcHandoffs", |it| it.clusters[0]["status"]["autoModePvcHandoffs"] = json!([{}])),
        ("latest change", |it| it.clusters[0]["metadata"]["generation"] = json!(2)),
        ("spec.gateway", |it| it.clusters[0]["spec"]["gateway"] = json!({"replicas": 2})),
        ("cyclePhase", |it| it.nodes[0]["status"]["cyclePhase"] = json!("Syncing")),
        ("to the layout", |it| it.nodes[0]["status"]["inLayout"] = json!(false)),
        ("deletion of GarageNode", |it| {
            it.nodes[0]["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        }),
        ("deletion of Persistent", |it| {
            it.claims[0]["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        }),
        ("v1beta2", |it| it.crds[0]["spec"]["versions"][0]["name"] = json!("v1beta1")),
        ("COSI", |it| {
            it.others
                .push(json!({"kind": "GarageKey", "metadata": {"labels": {"garage.rajsingh.info/cosi-managed": "true"}}}));
        }),
    ];
    for (named, change) in cases {
        let (verdict, text) = said(change);
        assert_eq!(verdict, Verdict::Blocked, "{named}: {text}");
        assert!(
            text.split_once("Blockers").unwrap().1.contains(named) && !text.contains("helm "),
            "{named}: {text}"
        );
    }
}

#[test]
fn a_migration_is_complete_only_when_a_running_operator_has_adopted_every_site() {
    assert_eq!(said(switch).0, Verdict::Adopting);
    let (verdict, text) = said(adopt);
    assert_eq!(verdict, Verdict::Complete, "{text}");
    for part in [
        "1 of 1 Pods are older",
        "verify -n garage garage",
        "admin-token delete --yes 58af76b13160ce857c597efb",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let changes: [fn(&mut Inventory); 5] = [
        |it| it.webhooks = before().webhooks,
        |it| it.previous = before().previous,
        |it| it.doubts.push("No operator is running".to_owned()),
        |it| it.clusters[0]["status"]["conditions"][0]["status"] = json!("False"),
        |it| {
            it.others.push(json!({"kind": "GarageKey", "status": {"conditions": [{"type": "Adopted", "status": "False"}]}}));
        },
    ];
    for change in changes {
        let (verdict, text) = said(|it| {
            adopt(it);
            change(it);
        });
        assert_ne!(verdict, Verdict::Complete, "{text}");
    }
}

#[test]
fn printed_commands_reach_the_checked_cluster_and_quote_what_it_says() {
    let mut inventory = before();
    inventory.previous[0]["metadata"]["annotations"]["meta.helm.sh/release-name"] = json!("a'; b");
    let (_, text) =
        report(&inventory, &Tools::new(&Target { context: Some("prod".to_owned()), ..Target::default() }));
    assert!(text.contains(r"helm --kube-context prod uninstall 'a'\''; b' "), "{text}");
    assert!(text.contains("kubectl --context prod delete"), "{text}");
}

#[test]
fn the_other_operator_is_recognized_by_its_image() {
    let with = |image: &str| {
        is_previous(&json!({"spec": {"template": {"spec": {"containers": [{"image": image}]}}}}))
    };
    assert!(with("mirror.example:5000/a/garage-operator:v0.7.5") && with("garage-operator@sha256:00"));
    assert!(!with("garage-operator/dashboard:1") && !with("dxflrs/garage:v2.5.0"));
}
