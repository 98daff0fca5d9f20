#![allow(clippy::unwrap_used)]

use holdfast_crds::names::previous;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::inventory::{Inventory, is_previous, name};
use super::{Report, Target, Tools, Verdict, back, report};

const SITE: &str = include_str!("../../../tests/fixtures/migration/site.yaml");
const MEMBER: &str = include_str!("../../../tests/fixtures/migration/member.yaml");
const UNINSTALL: &str = "helm uninstall old --namespace operators --cascade foreground\n";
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
    deployment["metadata"]["labels"] =
        json!({"app.kubernetes.io/name": "garage-operator", "app.kubernetes.io/instance": "old"});
    deployment["spec"] = json!({"replicas": 1, "selector": {"matchLabels": {"app": "old"}}});
    let mut token_secrets = of("Secret");
    token_secrets.retain(|it| it["metadata"]["labels"][previous::ADMIN_TOKEN_LABEL] == "true");
    let pod = json!({"metadata": {"name": "garage-storage-0-0", "namespace": "garage",
        "creationTimestamp": "2026-01-01T00:00:00Z", "labels": {"garage.rajsingh.info/cluster": "garage"}},
        "spec": {"nodeName": "kn-1", "containers": [{"name": "garage", "ports": [{"name": "admin", "containerPort": 3903}]}]}});
    let mut credentials = of("Secret");
    credentials.retain(|it| name(it).contains("credentials"));
    Inventory {
        crds: vec![crd],
        previous: vec![deployment],
        webhooks: vec![released("ValidatingWebhookConfiguration", "old-validating")],
        clusters: of("GarageCluster"),
        nodes: of("GarageNode"),
        claims: of("PersistentVolumeClaim"),
        pods: vec![pod],
        token_secrets,
        credentials,
        helm_records: vec![
            json!({"metadata": {"name": "sh.helm.release.v1.old.v1", "namespace": "operators", "labels": {"name": "old"}}}),
        ],
        ..Inventory::default()
    }
}

fn checked(change: impl FnOnce(&mut Inventory)) -> (Verdict, String) {
    let mut inventory = before();
    change(&mut inventory);
    shown(&report(&inventory, &Tools::default()))
}

fn shown(report: &Report) -> (Verdict, String) {
    (report.verdict, report.text())
}

/// Hands an object to this operator's Helm release.
fn take_over(object: &mut Value) {
    let metadata = &mut object["metadata"];
    metadata["labels"]["app.kubernetes.io/name"] = json!("garage-holdfast");
    metadata["annotations"]["meta.helm.sh/release-name"] = json!("new");
    metadata["annotations"]["meta.helm.sh/release-namespace"] = json!("garage-holdfast");
}

fn switch(inventory: &mut Inventory) {
    inventory.previous.clear();
    inventory.webhooks.clear();
    inventory.helm_records.clear();
    let mut ours = json!({"kind": "Deployment",
        "metadata": {"name": "garage-holdfast", "namespace": "garage-holdfast", "creationTimestamp": "2026-02-01T00:00:00Z"},
        "spec": {"selector": {"matchLabels": {"app": "new"}},
            "template": {"metadata": {"labels": {"app.kubernetes.io/name": "garage-holdfast"}}, "spec": {"containers": [{}]}}}});
    take_over(&mut ours);
    take_over(&mut inventory.crds[0]);
    inventory.crds[0]["spec"]["conversion"] =
        json!({"webhook": {"clientConfig": {"caBundle": "Cg==", "service": {"name": "garage-holdfast"}}}});
    inventory.ours = vec![ours];
}

fn adopt(inventory: &mut Inventory) {
    switch(inventory);
    let status = &mut inventory.clusters[0]["status"];
    status["memberRollout"] = json!({"observedGeneration": 1, "settledGeneration": 1});
    status["conditions"] = conditions(&["NodeLocalPoolsReady", "DisruptionAllowed"]);
}

fn conditions(kinds: &[&str]) -> Value {
    let condition = |kind: &&str| json!({"type": kind, "status": "True", "reason": "Converged", "message": "", "lastTransitionTime": "2026-02-01T00:00:00Z"});
    kinds.iter().map(condition).collect()
}

/// The lines below a title of the report.
fn section<'a>(text: &'a str, title: &str) -> &'a str {
    text.split("\n\n").find_map(|part| part.strip_prefix(title)).unwrap_or_default()
}

#[track_caller]
fn assert_in_order(text: &str, parts: &[&str]) {
    let mut rest = text;
    for part in parts {
        assert!(rest.contains(part), "{part} is missing or too early in:\n{text}");
        rest = rest.split_once(part).unwrap().1;
    }
}

/// An object of the site `garage/garage`.
fn of_site(kind: &str, place: &str, name: &str, mut spec: Value) -> Value {
    spec["clusterRef"] = json!({"name": "garage", "namespace": "garage"});
    json!({"kind": kind, "metadata": {"name": name, "namespace": place}, "spec": spec, "status": {"phase": "Ready"}})
}

#[test]
fn a_healthy_site_gets_its_steps_in_order() {
    let (verdict, text) = checked(|_| ());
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
        let (_, text) = checked(change);
        assert!(
            !text.contains("helm uninstall") && text.contains(SCALE) && text.contains(DELETE_WEBHOOK),
            "{text}"
        );
    }
}

#[test]
fn unfinished_operations_and_fields_that_could_break_a_site_forbid_a_migration() {
    type Change = fn(&mut Inventory);
    let cases: [(&str, Change); 14] = [
        ("GarageReplication garage/offsite", |it| {
            it.unknown.push(of_site("GarageReplication", "garage", "offsite", json!({})));
        }),
        ("status.storageDrain", |it| it.clusters[0]["status"]["storageDrain"] = json!({})),
        ("status.storageRollout", |it| it.clusters[0]["status"]["storageRollout"] = json!({})),
        ("autoModePvcHandoffs", |it| it.clusters[0]["status"]["autoModePvcHandoffs"] = json!([{}])),
        ("latest change", |it| it.clusters[0]["metadata"]["generation"] = json!(2)),
        ("spec.gateway.rpcPublicAddr", |it| {
            it.clusters[0]["spec"]["gateway"] = json!({"rpcPublicAddr": "a:3901"});
        }),
        ("ForwardOnly", |it| {
            it.clusters[0]["spec"]["gateway"] = json!({});
            it.clusters[0]["status"]["conditions"][0]["type"] = json!("GatewayConnected");
            it.clusters[0]["status"]["conditions"][0]["reason"] = json!("ForwardOnly");
        }),
        ("former gateways", |it| {
            it.clusters[0]["spec"]["gateway"] = json!({});
            it.clusters[0]["status"]["pendingGatewayTombstones"] = json!(["ab"]);
        }),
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
        let (verdict, text) = checked(change);
        assert_eq!(verdict, Verdict::Blocked, "{named}: {text}");
        assert!(section(&text, "Blockers").contains(named) && !text.contains("helm "), "{named}: {text}");
    }
}

#[test]
fn a_field_that_only_a_newer_garage_operator_has_forbids_a_migration_unless_it_is_the_default() {
    let with = |field: &str, value: &str| {
        checked(|it| {
            it.crds[0]["spec"]["versions"][0]["schema"]["openAPIV3Schema"] = json!({"properties": {"spec": {"properties": {"novelty": {"type": "string", "default": "Usual"}}}}});
            it.clusters[0]["spec"][field] = json!(value);
        })
    };
    let (verdict, text) = with("novelty", "Other");
    assert!(verdict == Verdict::Blocked && section(&text, "Blockers").contains("spec.novelty"), "{text}");
    assert_ne!(with("novelty", "Usual").0, Verdict::Blocked);
    assert_ne!(with("mistyped", "Other").0, Verdict::Blocked);
}

#[test]
fn a_migration_is_complete_only_when_a_running_operator_has_adopted_every_site() {
    assert_eq!(checked(switch).0, Verdict::Adopting);
    let (verdict, text) = checked(adopt);
    assert_eq!(verdict, Verdict::Complete, "{text}");
    for part in [
        "1 of 1 Pods are older",
        "verify -n garage garage",
        "admin-token delete --yes 58af76b13160ce857c597efb",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    let changes: [fn(&mut Inventory); 6] = [
        |it| it.clusters[0]["spec"]["gateway"] = json!({}),
        |it| it.webhooks = before().webhooks,
        |it| it.previous = before().previous,
        |it| it.doubts.push("No operator is running".to_owned()),
        |it| it.clusters[0]["status"]["conditions"][0]["status"] = json!("False"),
        |it| {
            it.others.push(json!({"kind": "GarageKey", "status": {"conditions": [{"type": "Adopted", "status": "False"}]}}));
        },
    ];
    for change in changes {
        let (verdict, text) = checked(|it| {
            adopt(it);
            change(it);
        });
        assert_ne!(verdict, Verdict::Complete, "{text}");
    }
}

#[test]
fn printed_commands_reach_the_checked_cluster_and_quote_what_it_says() {
    let mut inventory = before();
    for object in [&mut inventory.previous[0], &mut inventory.crds[0]] {
        object["metadata"]["annotations"]["meta.helm.sh/release-name"] = json!("a'; b");
    }
    let text =
        report(&inventory, &Tools::new(&Target { context: Some("prod".to_owned()), ..Target::default() }))
            .text();
    assert!(text.contains(r#"helm --kube-context prod uninstall "a'; b" "#), "{text}");
    assert!(text.contains("kubectl --context prod delete"), "{text}");
    let text =
        report(&inventory, &Tools::new(&Target { as_user: Some("ops".to_owned()), ..Target::default() }))
            .text();
    assert!(
        text.contains("helm --kube-as-user ops uninstall") && text.contains("kubectl --as ops delete"),
        "{text}"
    );
}

#[test]
fn a_custom_dns_domain_is_carried_over_also_when_the_other_operator_is_already_gone() {
    let printed = |inventory: &Inventory| report(inventory, &Tools::default()).text();
    assert!(!printed(&before()).contains("clusterDomain"));
    for args in [json!(["--cluster-domain=k8s.example"]), json!(["--cluster-domain", "k8s.example"])] {
        let mut inventory = before();
        inventory.previous[0]["spec"]["template"]["spec"]["containers"] = json!([{"args": args}]);
        assert!(printed(&inventory).contains(" --set clusterDomain=k8s.example "), "{}", printed(&inventory));
    }
    let mut inventory = Inventory { previous: Vec::new(), ..before() };
    inventory.clusters[0]["status"]["endpoints"]["admin"] = json!("garage.garage.svc.k8s.example:3903");
    assert!(printed(&inventory).contains(" --set clusterDomain=k8s.example "), "{}", printed(&inventory));
}

#[test]
fn the_other_operator_is_recognized_by_its_image() {
    let with = |image: &str| {
        is_previous(&json!({"spec": {"template": {"spec": {"containers": [{"image": image}]}}}}))
    };
    assert!(with("mirror.example:5000/a/garage-operator:v0.7.5") && with("garage-operator@sha256:00"));
    assert!(!with("garage-operator/dashboard:1") && !with("dxflrs/garage:v2.5.0"));
}

#[test]
fn a_release_is_not_uninstalled_if_its_manifest_is_unknown_or_has_more_than_the_operator() {
    let changes: [fn(&mut Inventory); 4] = [
        // The keep policy on the CRD is now this operator's, and says nothing about the old manifest.
        |it| take_over(&mut it.crds[0]),
        |it| it.clusters[0]["metadata"]["annotations"] = it.previous[0]["metadata"]["annotations"].clone(),
        |it| it.bystanders.push(released("Secret", "garage-admin-token")),
        |it| it.namespaces.push(released("Namespace", "garage")),
    ];
    for change in changes {
        let (_, text) = checked(change);
        assert!(!text.contains("helm uninstall old") && text.contains(SCALE), "{text}");
    }
}

#[test]
fn an_operator_that_is_being_deleted_is_only_awaited() {
    let (_, text) =
        checked(|it| it.previous[0]["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z"));
    assert!(text.contains("garage-operator is being deleted") && text.contains("--for=delete"), "{text}");
    assert!(!text.contains("helm uninstall") && !text.contains(SCALE), "{text}");
}

/// The report of a complete migration that left garage-operator scaled to 0.
fn with_idle(change: impl FnOnce(&mut Inventory)) -> String {
    let (verdict, text) = checked(|it| {
        let (previous, records) = (it.previous.clone(), it.helm_records.clone());
        adopt(it);
        (it.previous, it.helm_records) = (previous, records);
        it.previous[0]["spec"]["replicas"] = json!(0);
        change(it);
    });
    assert_eq!(verdict, Verdict::Complete, "{text}");
    assert!(section(&text, "Warnings").contains("every site"), "{text}");
    let mut commands = text.lines().filter(|line| line.starts_with("     "));
    assert!(
        !commands.any(|it| it.contains("uninstall") || it.contains("delete crd") || it.contains(" -f ")),
        "{text}"
    );
    text
}

#[test]
fn a_complete_migration_ends_with_the_safe_removal_of_each_kind_of_installation() {
    const RECORD: &str = "kubectl -n operators delete secret sh.helm.release.v1.old.v1";
    const OBJECTS: &str = "--selector 'app.kubernetes.io/name=garage-operator,app.kubernetes.io/instance=old,!garage.rajsingh.info/cluster'";
    const DEPLOYMENT: &str = "kubectl -n operators delete deployment old";
    const FLUX: &str = "kustomize.toolkit.fluxcd.io/prune=disabled";
    let not_helm = |it: &mut Inventory| it.previous[0]["metadata"]["annotations"] = Value::Null;

    assert_in_order(&with_idle(|_| ()), &[RECORD, OBJECTS, DEPLOYMENT]);

    let text = with_idle(not_helm);
    assert_in_order(&text, &["kubectl delete -f", OBJECTS, DEPLOYMENT]);
    assert!(!text.contains(RECORD), "{text}");

    let text = with_idle(|it| {
        it.previous[0]["metadata"]["labels"]["helm.toolkit.fluxcd.io/name"] = json!("old");
        it.previous[0]["metadata"]["labels"]["helm.toolkit.fluxcd.io/namespace"] = json!("flux-system");
        it.helm_records[0]["metadata"]["namespace"] = json!("flux-system");
    });
    assert_in_order(&text, &[FLUX, "-n flux-system delete secret sh.helm", DEPLOYMENT, "from Git"]);

    let text = with_idle(|it| {
        not_helm(it);
        it.previous[0]["metadata"]["labels"]["kustomize.toolkit.fluxcd.io/name"] = json!("old");
        // Its manifest has this namespace, and the site is in it.
        it.previous[0]["metadata"]["namespace"] = json!("garage");
        it.namespaces.push(json!({"kind": "Namespace", "metadata": {"name": "garage"}}));
    });
    assert_in_order(
        &text,
        &["annotate crd garageclusters", FLUX, "annotate namespace garage", FLUX, "from Git"],
    );

    let text = with_idle(|it| {
        not_helm(it);
        it.previous[0]["metadata"]["managedFields"] = json!([{"manager": "argocd-controller"}]);
    });
    assert_in_order(
        &text,
        &["argocd.argoproj.io/sync-options=Prune=false,Delete=false", DEPLOYMENT, "from Git"],
    );
}

#[test]
fn the_removal_of_an_installation_spares_whatever_shares_its_release_or_its_labels() {
    let text = with_idle(|it| {
        it.bystanders.push(released("Deployment", "shop"));
        it.previous[0]["metadata"]["labels"]["app.kubernetes.io/name"] = json!("shop");
        it.helm_records
            .push(json!({"metadata": {"name": "other", "namespace": "b", "labels": {"name": "old"}}}));
    });
    assert!(text.contains("delete deployment old") && text.contains("Deployment shop"), "{text}");
    assert!(!text.contains("delete secret sh.helm") && !text.contains("--selector"), "{text}");

    let text = with_idle(|it| it.helm_records[0]["metadata"]["namespace"] = json!("elsewhere"));
    assert!(!text.contains("delete secret sh.helm"), "{text}");
}

#[test]
fn a_release_that_outlived_its_deployment_is_named() {
    let (_, text) = checked(|it| {
        adopt(it);
        it.helm_records = before().helm_records;
        it.crds.push(released("CustomResourceDefinition", "garageadmintokens.garage.rajsingh.info"));
    });
    assert_in_order(section(&text, "Warnings"), &["Helm release operators/old", "every site"]);
}

#[test]
fn crds_that_lack_retain_or_bucket_scope_are_replaced_before_a_migration_is_complete() {
    let with = |field: &str, args: Value| {
        checked(|it| {
            adopt(it);
            let mut crd = released("CustomResourceDefinition", "garagebuckets.garage.rajsingh.info");
            let schema = json!({"properties": {"spec": {"properties": {field: {}}}}});
            crd["spec"] = json!({"names": {"kind": "GarageBucket"}, "versions": [{"storage": true, "schema": {"openAPIV3Schema": schema}}]});
            it.crds.push(crd);
            it.ours[0]["spec"]["template"]["spec"]["containers"][0]["args"] = args;
        })
    };
    let (verdict, text) = with("globalAlias", json!([]));
    assert_eq!(verdict, Verdict::Ready, "{text}");
    assert_in_order(&text, &["annotate crd garagebuckets.", "release-name=new", "helm upgrade new CHART"]);
    assert_eq!(with("deletionPolicy", json!([])).0, Verdict::Complete);
    assert_eq!(
        with("globalAlias", json!(["--pools-manage=true", "--buckets-manage=false"])).0,
        Verdict::Complete
    );
}

#[test]
fn a_network_policy_is_named_unless_it_admits_the_operator_to_the_admin_port() {
    let is_named = |place: &str, spec: &Value| {
        let (_, text) = checked(|it| {
            it.namespaces.push(
                json!({"metadata": {"name": "garage", "labels": {"kubernetes.io/metadata.name": "garage"}}}),
            );
            it.policies.push(
                json!({"kind": "NetworkPolicy", "metadata": {"name": "p", "namespace": place}, "spec": spec}),
            );
        });
        section(&text, "Warnings").contains(&format!("NetworkPolicy {place}/p"))
    };
    let from =
        |name: &str| json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}});
    let pods = |name: &str| json!({"namespaceSelector": {}, "podSelector": {"matchLabels": {"app.kubernetes.io/name": name}}});
    for (rule, expected) in [
        (json!({"from": [from("operators")], "ports": [{"port": 3903}]}), true),
        (json!({"from": [from("garage-holdfast")], "ports": [{"port": 3903}]}), true),
        (json!({"from": [from("garage-holdfast")], "ports": [{"port": 3903}, {"port": 3909}]}), false),
        (json!({"from": [from("garage-holdfast")], "ports": [{"port": 3900}]}), true),
        (json!({"from": [{"podSelector": {}}]}), true),
        (json!({"from": [pods("garage-operator")]}), true),
        (json!({"from": [pods("garage-holdfast")]}), false),
        (json!({"from": [{"ipBlock": {"cidr": "10.0.0.0/8"}}]}), true),
        (json!({"ports": [{"port": "admin"}, {"port": "holdfast-disks"}]}), false),
        (json!({"ports": [{"port": 3900, "endPort": 3909}]}), false),
        (json!({"ports": [{"port": 3903, "protocol": "UDP"}]}), true),
        (json!({}), false),
    ] {
        let spec = json!({"podSelector": {}, "policyTypes": ["Ingress"], "ingress": [rule]});
        assert_eq!(is_named("garage", &spec), expected, "{rule}");
    }
    let closed = |direction: &str| json!({"podSelector": {}, "policyTypes": [direction]});
    assert!(is_named("garage", &closed("Ingress")) && is_named("garage-holdfast", &closed("Egress")));
    assert!(!is_named("garage", &closed("Egress")) && !is_named("shop", &closed("Ingress")));
    assert!(!is_named(
        "garage",
        &json!({"podSelector": {"matchLabels": {"app": "web"}}, "policyTypes": ["Ingress"]})
    ));
    let open = json!({"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"to": [from("garage")]}]});
    assert!(!is_named("garage-holdfast", &open));
}

#[test]
fn an_init_image_that_a_storage_node_may_not_get_is_named() {
    const IMAGE: &str = "registry.example/garage-holdfast:0.1.0";
    let with = |change: fn(&mut Inventory)| {
        checked(|it| {
            adopt(it);
            it.ours[0]["spec"]["template"]["spec"]["containers"][0]["env"] =
                json!([{"name": "HOLDFAST_IMAGE", "value": IMAGE}]);
            change(it);
        })
    };
    assert!(checked(|_| ()).1.contains("spec.imagePullSecrets"));

    let (_, text) = with(|it| it.pods[0]["spec"]["imagePullSecrets"] = json!([{"name": "of-the-site"}]));
    assert_in_order(section(&text, "Warnings"), &["kn-1", IMAGE]);
    assert_in_order(&text, &["kubectl -n garage run", "of-the-site", "kn-1"]);

    let (_, text) = with(|it| {
        it.ours[0]["spec"]["template"]["spec"]["imagePullSecrets"] = json!([{"name": "of-the-chart"}]);
    });
    assert_in_order(section(&text, "Warnings"), &["of-the-chart", "spec.imagePullSecrets"]);

    let (verdict, text) = with(|it| {
        it.pods[0]["spec"]["initContainers"] = json!([{"name": "init", "image": IMAGE}]);
        it.pods[0]["status"]["initContainerStatuses"] =
            json!([{"name": "init", "state": {"waiting": {"reason": "ErrImagePull"}}}]);
    });
    assert_eq!(verdict, Verdict::Adopting, "{text}");
    assert_in_order(section(&text, "Waiting for you"), &["kn-1", IMAGE, "delete"]);

    let (_, text) = with(|it| {
        it.machines.push(json!({"metadata": {"name": "kn-1"}, "status": {"images": [{"names": [IMAGE]}]}}));
    });
    assert!(!text.contains(IMAGE), "{text}");
}

#[test]
fn a_missing_bucket_scope_is_named_before_the_switch_and_awaited_after_it() {
    let objects = |scope: Value| {
        let from = ["GarageKey", "GarageBucket"].map(|kind| json!({"kind": kind, "namespace": "apps"}));
        vec![
            of_site("GarageKey", "apps", "all", json!({"allBuckets": {"read": true}})),
            of_site(
                "GarageKey",
                "apps",
                "by-alias",
                json!({"bucketPermissions": [{"globalAlias": "unmanaged", "read": true}]}),
            ),
            of_site("GarageBucket", "apps", "pinned", json!({"bucketId": "ab".repeat(32)})),
            json!({"kind": "GarageReferenceGrant", "metadata": {"name": "apps", "namespace": "garage"},
                "spec": {"from": from, "to": [{"kind": "GarageCluster", "bucketScope": scope}]}}),
        ]
    };
    let (_, text) = checked(|it| it.others = objects(Value::Null));
    for name in ["apps/all", "apps/by-alias", "apps/pinned"] {
        assert!(
            section(&text, "Warnings").lines().any(|it| it.contains(name) && it.contains("bucketScope")),
            "{name}: {text}"
        );
    }
    assert!(!checked(|it| it.others = objects(json!("Cluster"))).1.contains("bucketScope"));

    // Such a bucket fails before it is compared, so it has no condition `Adopted`.
    let (verdict, text) = checked(|it| {
        adopt(it);
        it.others = objects(Value::Null).split_off(2);
        it.others[0]["status"]["phase"] = json!("Failed");
    });
    assert_eq!(verdict, Verdict::Adopting, "{text}");
}

#[test]
fn a_difference_asks_for_a_review_and_names_the_bucket() {
    let (_, text) = checked(|it| {
        adopt(it);
        it.others = vec![
            of_site("GarageBucket", "garage", "b", json!({})),
            of_site("GarageKey", "garage", "k", json!({})),
        ];
        let message = "revoke read on bucket photos from key GK1";
        it.others[1]["status"]["conditions"] =
            json!([{"type": "Adopted", "status": "False", "message": message}]);
    });
    assert!(
        section(&text, "Waiting for you").contains("on bucket photos") && !text.contains("--wait."),
        "{text}"
    );
}

#[test]
fn a_manifest_in_a_version_that_ends_is_named() {
    let (_, text) = checked(|it| {
        it.others.push(of_site("GarageBucket", "garage", "b", json!({})));
        it.others[0]["metadata"]["managedFields"] = json!([{"apiVersion": "garage.rajsingh.info/v1alpha1"}]);
    });
    assert_in_order(section(&text, "Warnings"), &["garage/b", "v1alpha1", "v1beta1"]);
}

/// A site that this operator runs, with a bucket that it adopted after a review.
fn run_here(inventory: &mut Inventory) {
    adopt(inventory);
    inventory.clusters[0]["metadata"]["annotations"]["garage.rajsingh.info/verify-redundancy"] = json!("1");
    let mut bucket = of_site("GarageBucket", "garage", "plain", json!({"deletionPolicy": "Retain"}));
    bucket["metadata"]["annotations"] = json!({"garage.rajsingh.info/accept-drift": "true"});
    bucket["status"]["conditions"] = conditions(&["Ready", "Adopted"]);
    inventory.others.push(bucket);
}

fn checked_back(change: impl FnOnce(&mut Inventory)) -> (Verdict, String) {
    let mut inventory = before();
    run_here(&mut inventory);
    change(&mut inventory);
    shown(&back::report(&inventory, &Tools::default()))
}

/// garage-operator runs again, and nobody has cleaned up.
fn reinstall_previous(inventory: &mut Inventory) {
    let Inventory { previous, crds, .. } = before();
    (inventory.previous, inventory.crds, inventory.ours) = (previous, crds, Vec::new());
}

#[test]
fn the_way_back_removes_conditions_and_requests_between_the_two_operators() {
    let (verdict, text) = checked_back(|_| ());
    assert_eq!(verdict, Verdict::Ready, "{text}");
    assert_in_order(section(&text, "Warnings"), &["restart", "garage/plain", "Retain"]);
    let steps = [
        "helm uninstall new --namespace garage-holdfast",
        "annotate garagecluster/garage garage.rajsingh.info/verify-redundancy-",
        "annotate garagebucket/plain garage.rajsingh.info/accept-drift-",
        r#"patch garagecluster/garage garagebucket/plain --subresource=status --type=merge --patch '{"status":{"conditions":null}}'"#,
        "helm.sh/resource-policy-",
        "helm upgrade --install garage-operator CHART",
        "--force-conflicts",
        "migrate --back --verify",
    ];
    assert_in_order(&text, &steps);

    let (_, text) = checked_back(|it| {
        it.previous = before().previous;
        it.previous[0]["spec"]["replicas"] = json!(0);
    });
    assert!(text.contains("helm upgrade --install old CHART --namespace operators"), "{text}");
}

#[test]
fn the_way_back_removes_only_the_finalizer_of_this_operator() {
    assert!(!checked_back(|_| ()).1.contains("finalizers"));
    let (_, text) = checked_back(|it| {
        it.clusters[0]["metadata"]["finalizers"] = json!([
            "garage.rajsingh.info/gateways",
            "example.org/other",
            "garage.rajsingh.info/delete-claims"
        ]);
    });
    assert_in_order(
        &text,
        &[
            "helm uninstall",
            r#"{"op":"replace","path":"/metadata/finalizers","value":["example.org/other"]}"#,
            "helm upgrade",
        ],
    );
}

#[test]
fn the_way_back_waits_for_every_operation() {
    type Change = fn(&mut Value);
    let cases: [(&str, Change); 5] = [
        ("replication factor", |it| {
            let at = "2026-02-01T00:00:00Z";
            it["status"]["factorChange"] =
                json!({"from": 1, "to": 3, "phase": "Syncing", "phaseStartedAt": at, "progressAt": at});
        }),
        ("replace-disk", |it| {
            it["metadata"]["annotations"]["garage.rajsingh.info/replace-disk"] = json!("{}");
        }),
        ("RPC secret", |it| {
            it["metadata"]["annotations"]["garage.rajsingh.info/change-rpc-secret"] = json!("one");
        }),
        ("hold", |it| {
            it["metadata"]["annotations"]["garage.rajsingh.info/node-local-out-of-service"] =
                json!("garage-storage-0");
        }),
        ("rollout", |it| it["status"]["memberRollout"]["since"] = json!("2026-02-01T00:00:00Z")),
    ];
    for (named, change) in cases {
        let (verdict, text) = checked_back(|it| change(&mut it.clusters[0]));
        assert_eq!(verdict, Verdict::Blocked, "{text}");
        assert!(section(&text, "Blockers").contains(named) && !text.contains("     "), "{text}");
    }
}

#[test]
fn the_way_back_completes_the_records_that_earlier_releases_wrote() {
    const REVISION: &str = "annotate secret garage-credentials-6ba21b2169815c93 --overwrite 'garage.rajsingh.info/static-credentials-revision=6ba21b2169815c93ea9f";
    const SOURCES: &str =
        r#"static-credentials-sources={"admin-token":"garage/a:b","metrics-token":"garage/c:d"}"#;
    assert!(!checked_back(|_| ()).1.contains("static-credentials"));
    let (_, text) = checked_back(|it| {
        it.credentials[0]["metadata"]["annotations"] = Value::Null;
        it.clusters[0]["metadata"]["annotations"]["garage.rajsingh.info/static-credentials-sources"] =
            json!("admin-token=garage/a:b,metrics-token=garage/c:d");
    });
    assert_in_order(&text, &[REVISION, SOURCES, "helm upgrade"]);
}

#[test]
fn conditions_that_outlived_this_operator_are_removed_and_those_of_garage_operator_stay() {
    const REMOVAL: &str = r#"[{"op":"test","path":"/status/conditions/1/type","value":"DisruptionAllowed"},{"op":"remove","path":"/status/conditions/1"}]"#;
    let (verdict, back) = checked_back(reinstall_previous);
    assert_eq!(verdict, Verdict::Ready, "{back}");
    // Otherwise a second migration would skip the review of every bucket and key.
    let (_, again) = checked(|it| {
        run_here(it);
        reinstall_previous(it);
    });
    for text in [&back, &again] {
        assert_in_order(text, &["accept-drift-", REMOVAL, r#""value":"Adopted""#]);
        assert!(!text.contains(r#""conditions":null"#), "{text}");
    }
    assert_in_order(&again, &[UNINSTALL, REMOVAL, "helm install"]);

    let (verdict, text) = checked_back(|it| {
        reinstall_previous(it);
        it.clusters[0]["status"]["conditions"] = conditions(&["Ready", "FullyReplicated"]);
        it.others.clear();
    });
    assert_eq!(verdict, Verdict::Complete, "{text}");
}

#[test]
fn a_federated_site_may_move_and_is_told_when_to_set_its_role() {
    let (verdict, text) = checked(|it| {
        let connection = json!({"adminApiEndpoint": "http://west.example:3903", "storageRpcEndpointTemplate": "west-{ordinal}.example:3901"});
        it.clusters[0]["spec"]["remoteClusters"] =
            json!([{"name": "west", "zone": "west", "connection": connection}]);
        it.clusters[0]["spec"]["publicEndpoint"] =
            json!({"type": "LoadBalancer", "loadBalancer": {"perNode": true}});
        let mut external = it.nodes[0].clone();
        external["metadata"]["name"] = json!("nas");
        external["spec"] = json!({"clusterRef": {"name": "garage"}, "nodeId": "cd".repeat(32), "zone": "west", "capacity": "1Ti",
            "external": {"address": "west.example"}});
        it.nodes.push(external);
    });
    assert_eq!(verdict, Verdict::Ready, "{text}");
    assert!(
        text.contains("members 1,") && text.contains("Set the roles when no site runs garage-operator"),
        "{text}"
    );
}
