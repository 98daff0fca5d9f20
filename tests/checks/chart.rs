//! The chart, rendered by the real helm over a matrix of values: what it contains, what it must never contain,
//! and what its schema refuses.

use std::collections::BTreeSet;

use holdfast_reconciler::site_objects::caches;
use holdfast_tests::bed::tools::chart;
use holdfast_tests::chart::{EVERYTHING, of_kind, package, template, template_of};
use serde_json::{Value, json};

/// The rendered objects, or Helm's error. `None` if Helm is missing and may be skipped.
fn helm(set: &[&str]) -> Option<Result<Vec<Value>, String>> {
    template(set).map_err(|error| error.to_string()).transpose()
}

const MATRIX: &[&[&str]] = &[
    &[],
    EVERYTHING,
    &["pools.manage=false"],
    &["crds.install=false", "pools.manage=false"],
    &["certs.source=\"cert-manager\""],
    &[
        "certs.source=\"cert-manager\"",
        "certs.certManager.issuerRef={\"name\": \"ours\", \"kind\": \"ClusterIssuer\"}",
    ],
    &["watch.namespaces=[\"a\", \"b\"]"],
    &["webhooks.failurePolicy=\"Ignore\"", "replicas=1"],
    &[
        "topologySpreadConstraints=[{\"maxSkew\": 1, \"topologyKey\": \"zone\", \"whenUnsatisfiable\": \"DoNotSchedule\"}]",
    ],
    &["tracing.otlpEndpoint=\"http://collector.monitoring:4318\""],
    &["affinity={\"nodeAffinity\": {}}", "priorityClassName=\"high\"", "podLabels={\"a\": \"b\"}"],
];

#[test]
fn every_combination_renders_objects_with_names_and_kinds() {
    for set in MATRIX {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap_or_else(|e| panic!("{set:?}: {e}"));
        for d in &documents {
            assert!(d["apiVersion"].is_string() && d["kind"].is_string(), "{set:?}: {d}");
            assert!(d["metadata"]["name"].as_str().is_some_and(|n| n.len() <= 63), "{set:?}: {d}");
        }
        let names: Vec<String> =
            documents.iter().map(|d| format!("{}/{}", d["kind"], d["metadata"]["name"])).collect();
        let mut unique = names.clone();
        unique.sort();
        unique.dedup();
        // Each watched namespace has a RoleBinding of the same name.
        if !set.iter().any(|s| s.starts_with("watch")) {
            assert_eq!(unique.len(), names.len(), "{set:?}: {names:?}");
        }
    }
}

#[test]
fn the_webhooks_see_nothing_of_the_control_planes_own_and_never_hold_it_up() {
    for set in MATRIX {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let configurations = of_kind(&documents, "ValidatingWebhookConfiguration");
        assert_eq!(configurations.len(), 1);
        for hook in configurations[0]["webhooks"].as_array().unwrap() {
            assert_eq!(hook["sideEffects"], "None");
            assert!(hook["timeoutSeconds"].as_i64().unwrap() <= 10);
            assert!(!hook["matchConditions"].as_array().unwrap().is_empty());
            let excluded = hook["namespaceSelector"]["matchExpressions"][0]["values"].to_string();
            assert!(excluded.contains("kube-system") && excluded.contains("holdfast-system"), "{excluded}");
            for rule in hook["rules"].as_array().into_iter().flatten() {
                assert_eq!(rule["apiGroups"], serde_json::json!(["garage.rajsingh.info"]));
                for resource in rule["resources"].as_array().unwrap() {
                    let resource = resource.as_str().unwrap();
                    assert!(resource.starts_with("garage"), "{resource}");
                }
            }
        }
        assert!(of_kind(&documents, "MutatingWebhookConfiguration").is_empty());
    }
}

/// The operator neither watches nor may read other namespaces. Validating there would refuse every change of a pin, and two
/// releases with separate namespaces would block each other's holds.
#[test]
fn the_webhooks_validate_only_the_watched_namespaces() {
    let selectors = |set: &[&str]| -> Option<Vec<Vec<(Value, Value)>>> {
        let documents = helm(set)?.unwrap();
        let hooks =
            of_kind(&documents, "ValidatingWebhookConfiguration")[0]["webhooks"].as_array().unwrap().clone();
        let of = |hook: &Value| -> Vec<(Value, Value)> {
            let selector = &hook["namespaceSelector"];
            assert_eq!(selector.as_object().unwrap().len(), 1, "{selector}");
            let all = selector["matchExpressions"].as_array().unwrap();
            assert!(all.iter().all(|one| one["key"] == "kubernetes.io/metadata.name"), "{selector}");
            all.iter().map(|one| (one["operator"].clone(), one["values"].clone())).collect()
        };
        Some(hooks.iter().map(of).collect())
    };
    let never = (json!("NotIn"), json!(["kube-system", "holdfast-system"]));
    let Some(everywhere) = selectors(&[]) else { return };
    assert_eq!(everywhere, vec![vec![never.clone()]; 4]);
    let own = selectors(&["watch.namespaces=[\"a\", \"b\"]"]).unwrap();
    assert_eq!(own, vec![vec![never, (json!("In"), json!(["a", "b"]))]; 4]);
}

/// The serving certificate must not be its own CA. After a renewal, both bundles would contain only the new one, and every call
/// would fail until the kubelet refreshed the Pods' volume.
#[test]
fn cert_manager_issues_the_served_certificate_from_a_ca_that_outlives_it_by_years() {
    let Some(rendered) = helm(&["certs.source=\"cert-manager\""]) else { return };
    let documents = rendered.unwrap();
    let find = |kind: &str, pointer: &str, value: &Value| -> Value {
        let all = of_kind(&documents, kind);
        let found = all.into_iter().find(|one| one.pointer(pointer) == Some(value));
        found.unwrap_or_else(|| panic!("no {kind} with {pointer} {value}"))["spec"].clone()
    };
    let pod = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"];
    let served = find("Certificate", "/spec/secretName", &pod["volumes"][0]["secret"]["secretName"]);
    assert!(served["isCA"].is_null() && served["duration"].is_null(), "{served}");
    let issuer = find("Issuer", "/metadata/name", &served["issuerRef"]["name"]);
    let authority = find("Certificate", "/spec/secretName", &issuer["ca"]["secretName"]);
    assert_eq!(authority["isCA"], true);
    let hours: u32 = authority["duration"].as_str().unwrap().trim_end_matches('h').parse().unwrap();
    assert!(hours >= 5 * 365 * 24, "{hours}");
    assert_eq!(
        authority["privateKey"]["rotationPolicy"], "Never",
        "its successor must verify what it issued"
    );
    let root = find("Issuer", "/metadata/name", &authority["issuerRef"]["name"]);
    assert_eq!(root, json!({"selfSigned": {}}));
    // An issuer that the administrator names has its own CA.
    let named =
        helm(&["certs.source=\"cert-manager\"", "certs.certManager.issuerRef={\"name\": \"ours\"}"]).unwrap();
    let named = named.unwrap();
    assert!(of_kind(&named, "Issuer").is_empty());
    assert_eq!(of_kind(&named, "Certificate").len(), 1);
}

#[test]
fn the_definitions_are_kept_on_uninstall_and_absent_when_another_owns_them() {
    let Some(rendered) = helm(&[]) else { return };
    let documents = rendered.unwrap();
    let crds = of_kind(&documents, "CustomResourceDefinition");
    assert_eq!(crds.len(), 5);
    for crd in crds {
        assert_eq!(crd["metadata"]["annotations"]["helm.sh/resource-policy"], "keep");
    }
    let documents = helm(&["crds.install=false"]).unwrap().unwrap();
    assert!(of_kind(&documents, "CustomResourceDefinition").is_empty());
}

/// Argo CD renders without `lookup`, prunes what is no longer rendered, and applies on the client by default.
#[test]
fn argo_cd_can_apply_every_object_never_prunes_a_crd_and_leaves_the_ca_bundles_alone() {
    const ANNOTATION_LIMIT: usize = 256 * 1024;
    for set in [&[][..], EVERYTHING, &["certs.source=\"cert-manager\""]] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        for crd in of_kind(&documents, "CustomResourceDefinition") {
            let options = &crd["metadata"]["annotations"]["argocd.argoproj.io/sync-options"];
            assert_eq!(options, "Prune=false,Delete=false", "{}", crd["metadata"]["name"]);
        }
        for document in &documents {
            let (name, applied) = (&document["metadata"]["name"], document.to_string());
            // kubectl stores the object in an annotation, with six bytes for each of these characters.
            let size = applied.len() + 5 * applied.matches(['<', '>', '&']).count();
            assert!(size < ANNOTATION_LIMIT, "{name} has {size} bytes, and needs server-side apply");
            assert!(!applied.contains("\"caBundle\""), "{name}");
        }
    }
}

/// Flux reads only regular files and directories, and web archives and Windows turn symbolic links into text files. A chart with
/// links would install no CRDs and still become ready.
#[test]
fn a_copy_of_the_chart_without_its_links_is_whole_and_one_without_definitions_is_refused() {
    fn copy(from: &std::path::Path, to: &std::path::Path) {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let (kind, to) = (entry.file_type().unwrap(), to.join(entry.file_name()));
            if kind.is_dir() {
                copy(&entry.path(), &to);
            } else if kind.is_file() {
                std::fs::copy(entry.path(), to).unwrap();
            }
        }
    }
    let folder = tempfile::tempdir().unwrap();
    copy(&chart(), folder.path());
    let Some(documents) = template_of(folder.path(), &[]).unwrap() else { return };
    assert_eq!(of_kind(&documents, "CustomResourceDefinition").len(), 5);
    std::fs::remove_dir_all(folder.path().join("files/crds")).unwrap();
    let refused = template_of(folder.path(), &[]).unwrap_err().to_string();
    assert!(refused.contains("has no files/crds"), "{refused}");
    template_of(folder.path(), &["crds.install=false"]).unwrap();
}

#[test]
fn a_packaged_chart_has_its_crds_and_metadata() {
    let folder = tempfile::tempdir().unwrap();
    let Some(archive) = package(folder.path()).unwrap() else { return };
    let documents = template_of(&archive, &[]).unwrap().unwrap();
    assert_eq!(of_kind(&documents, "CustomResourceDefinition").len(), 5);
    let output = std::process::Command::new("tar").arg("-tzf").arg(&archive).output().unwrap();
    let files = String::from_utf8(output.stdout).unwrap();
    assert!(files.lines().any(|file| file.split('/').nth(1) == Some("README.md")), "{files}");
}

#[test]
fn pods_have_no_privileges_and_the_replicas_survive_a_drain() {
    for set in MATRIX {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let deployment = of_kind(&documents, "Deployment")[0];
        let pod = &deployment["spec"]["template"]["spec"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
        let container = &pod["containers"][0]["securityContext"];
        assert_eq!(container["allowPrivilegeEscalation"], false);
        assert_eq!(container["readOnlyRootFilesystem"], true);
        assert_eq!(container["capabilities"]["drop"], serde_json::json!(["ALL"]));
        assert!(pod["topologySpreadConstraints"].as_array().is_some_and(|c| !c.is_empty()));
    }
}

/// On the only Node that can run the operator, a budget would block the drain for ever.
#[test]
fn the_operator_has_a_budget_only_on_request() {
    let (enabled, disabled) = ("podDisruptionBudget.enabled=true", "podDisruptionBudget.enabled=false");
    for (set, expected) in [
        (&[][..], None),
        (&[enabled], Some(json!(1))),
        (&[enabled, "replicas=1"], None),
        (&["podDisruptionBudget.minAvailable=2", "replicas=3"], Some(json!(2))),
        (&["podDisruptionBudget.minAvailable=\"50%\""], Some(json!("50%"))),
        (&["podDisruptionBudget.minAvailable=0"], Some(json!(0))),
        (&["podDisruptionBudget.minAvailable=1", disabled], None),
    ] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let fewest =
            of_kind(&documents, "PodDisruptionBudget").first().map(|it| it["spec"]["minAvailable"].clone());
        assert_eq!(fewest, expected, "{set:?}");
    }
}

/// Where the cluster assigns the user, it refuses a Pod that names another.
#[test]
fn the_operators_pod_names_a_user_only_on_request() {
    for (set, user) in
        [(&[][..], Value::Null), (&["podSecurityContext={\"runAsUser\": 1234}"][..], json!(1234))]
    {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let context = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"]["securityContext"];
        assert_eq!((&context["runAsUser"], &context["runAsNonRoot"]), (&user, &json!(true)));
        let of_test = &of_kind(&documents, "Pod")[0]["spec"]["securityContext"]["runAsUser"];
        assert_eq!(of_test, user.as_i64().unwrap_or(65_532), "that image has no user of its own");
    }
}

#[test]
fn users_get_no_permission_unless_that_is_requested() {
    let aggregated = ["userRoles.enabled=true", "userRoles.aggregateBuckets=true"];
    for (set, expected) in [(&aggregated[..0], 0), (&aggregated[..1], 0), (&aggregated[..], 1)] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let roles = of_kind(&documents, "ClusterRole");
        let to_all: Vec<_> = roles
            .iter()
            .filter(|role| role["metadata"]["labels"].to_string().contains("aggregate-to"))
            .collect();
        assert_eq!(to_all.len(), expected, "{set:?}");
        assert!(
            to_all.iter().all(|role| role["rules"][0]["resources"] == json!(["garagebuckets", "garagekeys"]))
        );
    }
    assert!(
        helm(&aggregated[1..])
            .is_none_or(|rendered| rendered.is_err_and(|why| why.contains("userRoles.enabled")))
    );
    let Some(rendered) = helm(&["members.dryRunPods=false"]) else { return };
    let granted = holdfast_tests::roles::granted(&rendered.unwrap());
    assert!(!granted.contains(&holdfast_tests::roles::Permission::new("", "pods", "create")));
}

/// Holds write a Node label, and refills write the claim, pin and identity, regardless of who manages the pools.
#[test]
fn the_roles_cover_hold_and_refill_also_beside_another_operator() {
    for set in [&[][..], &["pools.manage=false"][..]] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let rules: Vec<&Value> = documents
            .iter()
            .filter(|d| d["kind"] == "ClusterRole")
            .flat_map(|d| d["rules"].as_array().unwrap())
            .collect();
        let may = |resource: &str, verb: &str| {
            let has = |list: &Value, word: &str| list.as_array().is_some_and(|l| l.iter().any(|w| w == word));
            rules.iter().any(|r| has(&r["resources"], resource) && has(&r["verbs"], verb))
        };
        for (resource, verb) in [
            ("nodes", "get"),
            ("nodes", "patch"),
            ("garagenodes", "list"),
            ("garagenodes", "patch"),
            ("garagenodes/status", "patch"),
            ("garageclusters", "get"),
            ("garageclusters", "patch"),
            ("garageclusters/status", "patch"),
            ("pods", "get"),
            ("events", "create"),
        ] {
            assert!(may(resource, verb), "{set:?}: {verb} {resource}");
        }
        assert!(!rules.iter().any(|r| r.to_string().contains("\"*\"")), "a wildcard in a role");
    }
}

/// The first reconcile waits until every watched kind is listed, so a missing permission would block the operator, also beside
/// another operator. Kinds that are not watched are not permitted.
#[test]
fn the_roles_permit_to_watch_exactly_what_the_caches_watch_with_and_without_the_pools() {
    for (manage, set) in [
        (true, &[][..]),
        (false, &["pools.manage=false"][..]),
        (true, &["watch.namespaces=[\"a\", \"b\"]"][..]),
        (false, &["pools.manage=false", "watch.namespaces=[\"a\", \"b\"]"][..]),
    ] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        let words = |list: &Value| -> Vec<String> {
            list.as_array().into_iter().flatten().map(|word| word.as_str().unwrap().to_owned()).collect()
        };
        let permitted: BTreeSet<String> = documents
            .iter()
            .filter(|d| d["kind"] == "ClusterRole")
            .flat_map(|d| d["rules"].as_array().unwrap())
            // Read occasionally, and never watched.
            .filter(|rule| {
                ["events", "jobs", "persistentvolumes", "storageclasses"]
                    .iter()
                    .all(|it| rule["resources"] != json!([it]))
            })
            .filter(|rule| rule["resources"] != json!(["garagekeys"]))
            // The two objects with a CA bundle, which are watched by name.
            .filter(|rule| rule["resourceNames"].is_null())
            .filter(|rule| {
                ["list", "watch"].iter().any(|verb| words(&rule["verbs"]).contains(&(*verb).into()))
            })
            .flat_map(|rule| {
                for verb in ["list", "watch"] {
                    assert!(
                        words(&rule["verbs"]).contains(&verb.into()),
                        "{set:?}: one without the other: {rule}"
                    );
                }
                let groups = words(&rule["apiGroups"]);
                let resources = words(&rule["resources"]);
                groups.into_iter().flat_map(move |group| {
                    let named = resources.iter().map(|resource| format!("{group}/{resource}"));
                    named.collect::<Vec<_>>()
                })
            })
            .collect();
        let mut watched: BTreeSet<String> =
            caches::watched(manage).iter().map(|kind| format!("{}/{}", kind.group, kind.resource)).collect();
        if manage {
            let kinds = ["garagebuckets", "garagekeys", "garagereferencegrants"];
            watched.extend(kinds.map(|kind| format!("garage.rajsingh.info/{kind}")));
            watched.extend(["/namespaces", "/secrets"].map(str::to_owned));
        }
        assert_eq!(permitted, watched, "{set:?}");
    }
}

#[test]
fn buckets_are_managed_with_the_pools_unless_their_own_value_says_otherwise() {
    for (set, is_managed, flag) in [
        (&[][..], true, None),
        (&["buckets=null"], true, None),
        (&["pools.manage=false"], false, None),
        (&["buckets.manage=false"], false, Some("--buckets-manage=false")),
        (&["pools.manage=false", "buckets.manage=true"], true, Some("--buckets-manage=true")),
    ] {
        let Some(rendered) = helm(set) else { return };
        let documents = rendered.unwrap();
        for kind in ["CustomResourceDefinition", "ClusterRole", "ValidatingWebhookConfiguration"] {
            assert_eq!(
                json!(of_kind(&documents, kind)).to_string().contains("garagebuckets"),
                is_managed,
                "{set:?}: {kind}"
            );
        }
        let args = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0]["args"];
        let mut args = args.as_array().unwrap().iter().filter_map(Value::as_str);
        assert_eq!(args.find(|arg| arg.starts_with("--buckets")), flag, "{set:?}");
    }
}

#[test]
fn alerts_have_what_an_administrator_needs_in_an_incident() {
    let Some(rendered) = helm(EVERYTHING) else { return };
    let documents = rendered.unwrap();
    let rules = of_kind(&documents, "PrometheusRule")[0]["spec"]["groups"][0]["rules"].as_array().unwrap();
    assert!(rules.len() >= 9);
    for rule in rules {
        let name = rule["alert"].as_str().unwrap();
        assert!(rule["expr"].as_str().unwrap().contains("garage_holdfast_"), "{name}");
        assert!(rule["for"].is_string() && rule["labels"]["severity"].is_string(), "{name}");
        for text in ["summary", "description"] {
            let message = rule["annotations"][text].as_str().unwrap();
            assert!(message.ends_with('.') && !message.contains("{{ `"), "{name}: {message}");
        }
    }
    let off = helm(&["metrics.prometheusRule.enabled=true", "metrics.prometheusRule.notVerifiedDays=0"]);
    let off = off.unwrap().unwrap();
    assert!(!of_kind(&off, "PrometheusRule")[0].to_string().contains("GarageNotVerified"));
}

#[test]
fn the_dashboard_is_one_that_grafana_reads() {
    let Some(rendered) = helm(EVERYTHING) else { return };
    let documents = rendered.unwrap();
    let site = of_kind(&documents, "ConfigMap")[0]["data"]["garage-site.json"].as_str().unwrap();
    assert_eq!(serde_json::from_str::<Value>(site).unwrap()["uid"], "garage-holdfast-site");
    let text =
        of_kind(&documents, "ConfigMap")[0]["data"]["garage-holdfast.json"].as_str().unwrap().to_owned();
    let dashboard: Value = serde_json::from_str(&text).unwrap();
    assert!(dashboard["panels"].as_array().unwrap().len() > 10);
    for panel in dashboard["panels"].as_array().unwrap() {
        assert!(
            panel["targets"][0]["expr"].as_str().unwrap().contains("garage_holdfast_"),
            "{}",
            panel["title"]
        );
    }
}

#[test]
fn what_is_opt_in_is_absent_by_default() {
    let Some(rendered) = helm(&[]) else { return };
    let documents = rendered.unwrap();
    for kind in ["PodMonitor", "ServiceMonitor", "PrometheusRule", "NetworkPolicy", "ConfigMap"] {
        assert!(of_kind(&documents, kind).is_empty(), "{kind}");
    }
}

#[test]
fn the_pods_get_the_trace_collector_and_no_policy_blocks_it() {
    for (endpoint, expected) in [
        ("", None),
        ("http://collector.monitoring:4318", Some("http://collector.monitoring:4318")),
        ("https://collector.example/otlp", Some("https://collector.example/otlp")),
    ] {
        let set = format!("tracing.otlpEndpoint={endpoint:?}");
        let Some(rendered) = helm(&[set.as_str(), "networkPolicy.enabled=true"]) else { return };
        let documents = rendered.unwrap();
        let deployment = of_kind(&documents, "Deployment")[0];
        let environment = deployment["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap();
        let named = environment.iter().find(|env| env["name"] == "OTEL_EXPORTER_OTLP_ENDPOINT");
        assert_eq!(named.and_then(|env| env["value"].as_str()), expected);
        // A policy that limited egress would have to let them through.
        let policy = &of_kind(&documents, "NetworkPolicy")[0]["spec"];
        assert_eq!(policy["policyTypes"], serde_json::json!(["Ingress"]));
    }
}

#[test]
fn the_schema_refuses_what_it_does_not_know_and_names_the_path() {
    for (value, path) in [
        ("replicas=0", "replicas"),
        ("replicas=\"two\"", "replicas"),
        ("webhooks.failurePolicy=\"Maybe\"", "failurePolicy"),
        ("certs.source=\"acme\"", "source"),
        ("watch.namespaces=[\"Not A Name\"]", "namespaces"),
        ("metrics.podMonitor.interval=\"often\"", "interval"),
        ("metrics.prometheusRule.notVerifiedDays=-1", "notVerifiedDays"),
        ("podDisruptionBudget.minAvailable=\"half\"", "minAvailable"),
        ("networkPolicy.metricsFrom=\"all\"", "metricsFrom"),
        ("podDisruptionBudget.minAvailable=\"250%\"", "minAvailable"),
        ("podDisruptionBudget.minAvailable=-1", "minAvailable"),
        ("imagee={}", "imagee"),
        ("image.digest=\"0f0f\"", "digest"),
        ("log.level=\"verbose\"", "level"),
        ("log.level=\"info,debugg\"", "level"),
        ("log.level=\"holdfast_reconciler=loud\"", "level"),
        ("log.level=\"\"", "level"),
        ("log.level=5", "level"),
        ("resources.limits.memory=\"lots\"", "memory"),
        ("resources.limits.memory=\"256\"", "memory"),
        ("resources.limits.memory=256", "memory"),
        ("resources.limits.memory=\"256m\"", "memory"),
        ("resources.limits.memory=\"256MB\"", "memory"),
        ("resources.limits.memory=\"0Gi\"", "memory"),
        ("resources.limits.memory=\"8Mi\"", "memory"),
        ("resources.requests.memory=\"-1Mi\"", "memory"),
        ("resources.requests.cpu=\"half\"", "cpu"),
        ("resources.limit={}", "limit"),
        ("certs.certManager.issuerRef=\"ours\"", "issuerRef"),
        ("certs.certManager.issuerRef={\"name\": \"Not A Name\"}", "name"),
        ("certs.certManager.issuerRef={\"nam\": \"ours\"}", "nam"),
        ("log.colour=true", "colour"),
        ("tracing.otlpEndpoint=\"collector:4318\"", "otlpEndpoint"),
        ("tracing.otlpEndpoint=\"grpc://collector:4317\"", "otlpEndpoint"),
        ("tracing.otlpEndpoint=\"http://u:p@collector:4318\"", "otlpEndpoint"),
        ("tracing.otlpEndpoint=\"http://collector:4318?x\"", "otlpEndpoint"),
    ] {
        let Some(rendered) = helm(&[value]) else { return };
        let error = rendered.expect_err(value);
        assert!(error.contains(path), "{value}: {error}");
    }
}

#[test]
fn a_collector_gets_its_token_from_a_secret() {
    let headers = r#"{"name": "OTEL_EXPORTER_OTLP_HEADERS", "valueFrom": {"secretKeyRef": {"name": "collector", "key": "headers"}}}"#;
    let Some(rendered) = helm(&[&format!("extraEnv=[{headers}]")]) else { return };
    let documents = rendered.unwrap();
    let container = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0];
    let wanted: Value = serde_json::from_str(headers).unwrap();
    assert!(container["env"].as_array().unwrap().contains(&wanted), "{container}");
}

/// Values that are valid individually but not together. The error is one sentence that says what to set.
#[test]
fn values_that_do_not_go_together_are_refused_with_what_to_write() {
    let issuer = |value: &str| format!("certs.certManager.issuerRef={value}");
    let manager = "certs.source=\"cert-manager\"".to_owned();
    for (set, expected) in [
        (vec!["podDisruptionBudget.minAvailable=2".to_owned()], "minAvailable is 2"),
        (vec!["podDisruptionBudget.minAvailable=\"51%\"".to_owned()], "minAvailable is 51%"),
        (
            vec!["podDisruptionBudget.minAvailable=\"100%\"".to_owned(), "replicas=3".to_owned()],
            "set it to at most 2",
        ),
        (vec![issuer("{\"name\": \"ours\"}")], "set certs.source to cert-manager"),
        (vec![manager.clone(), issuer("{\"kind\": \"ClusterIssuer\"}")], "set the name of the issuer"),
        (
            vec![manager.clone(), issuer("{\"name\": \"a\", \"kind\": \"Issuers\"}")],
            "use Issuer or ClusterIssuer",
        ),
    ] {
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        let Some(rendered) = helm(&set) else { return };
        let error = rendered.expect_err(expected);
        assert!(error.contains(expected), "{set:?}: {error}");
    }
    for set in [
        vec!["podDisruptionBudget.minAvailable=\"50%\"".to_owned()],
        vec!["podDisruptionBudget.minAvailable=5".to_owned(), "podDisruptionBudget.enabled=false".to_owned()],
        vec![manager, issuer("{\"name\": \"a\", \"kind\": \"PrivateIssuer\", \"group\": \"ca.example\"}")],
    ] {
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        helm(&set).unwrap().unwrap_or_else(|error| panic!("{set:?}: {error}"));
    }
}

#[test]
fn levels_and_quantities_as_kubernetes_and_the_log_take_them_are_accepted() {
    let levels = ["off", "INFO", "info,holdfast_reconciler=debug", "warn,kube::client=error"];
    let memory = [
        "\"256Mi\"",
        "\"0.5Gi\"",
        "\"1.5Gi\"",
        "\"20M\"",
        "\"268435456\"",
        "268435456",
        "\"65536Ki\"",
        "null",
    ];
    let levels = levels.map(|level| format!("log.level={level:?}"));
    let memory = memory.map(|value| format!("resources.limits.memory={value}"));
    for value in levels.iter().chain(&memory) {
        let Some(rendered) = helm(&[value]) else { return };
        rendered.unwrap_or_else(|error| panic!("{value}: {error}"));
    }
}

#[test]
fn the_schema_describes_every_value() {
    fn walk(path: &str, values: &Value, schema: &Value, root: &Value) {
        let schema = schema["$ref"].as_str().map_or(schema, |r| root.pointer(&r[1..]).unwrap());
        for (key, value) in values.as_object().unwrap() {
            let here = format!("{path}.{key}");
            let known = &schema["properties"][key];
            if known.is_null() {
                assert!(
                    schema["additionalProperties"].is_object() || schema.get("properties").is_none(),
                    "{here} is not described"
                );
            } else if value.is_object() {
                walk(&here, value, known, root);
            }
        }
    }
    let values = std::fs::read_to_string(chart().join("values.yaml")).unwrap();
    let schema = std::fs::read_to_string(chart().join("values.schema.json")).unwrap();
    let (values, schema): (Value, Value) =
        (serde_norway::from_str(&values).unwrap(), serde_json::from_str(&schema).unwrap());
    walk("", &values, &schema, &schema);
}

#[test]
fn a_digest_pins_the_operator_and_the_init_container_of_the_members() {
    let digest = format!("sha256:{}", "0f".repeat(32));
    let pinned = format!("image.digest=\"{digest}\"");
    let Some(rendered) = helm(&[&pinned, "image.repository=\"r/o\"", "image.tag=\"1\""]) else { return };
    let documents = rendered.unwrap();
    let container = &of_kind(&documents, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0];
    let image = format!("r/o:1@{digest}");
    assert_eq!(container["image"], image);
    assert!(container["env"].as_array().unwrap().iter().any(|variable| variable["value"] == image));
    let twice = helm(&[&pinned, &format!("image.tag=\"1@{digest}\"")]).unwrap().unwrap_err();
    assert!(twice.contains("remove the digest from image.tag"), "{twice}");
}

/// Server-side apply cannot remove a webhook whose `caBundle` another tool has applied.
#[test]
fn a_disabled_webhook_stays_without_rules_and_the_one_that_warns_never_blocks() {
    let hooks = |set: &[&str]| {
        let documents = helm(set)?.unwrap();
        of_kind(&documents, "ValidatingWebhookConfiguration")[0]["webhooks"].as_array().cloned()
    };
    let names = |hooks: &[Value]| hooks.iter().map(|hook| hook["name"].clone()).collect::<Vec<_>>();
    let enabled = |hooks: &[Value]| hooks.iter().map(|hook| hook["rules"].is_array()).collect::<Vec<_>>();
    let Some(default) = hooks(&[]) else { return };
    assert_eq!(default[3]["name"], "warnings.holdfast.garage.rajsingh.info");
    assert_eq!(default[3]["failurePolicy"], "Ignore");
    assert_eq!(enabled(&default), [true; 4]);
    assert_eq!(enabled(&hooks(&["pools.manage=false"]).unwrap()), [true, true, false, false]);
    for set in MATRIX {
        assert_eq!(names(&hooks(set).unwrap()), names(&default), "{set:?}");
    }
}

/// Each value of `members`, with its default and another setting.
const MEMBER_VALUES: [(&str, &str, &str); 3] = [
    ("manage", "true", "false"),
    ("garageTag", "\"\"", "\"v2.1.0\""),
    ("postponeLifecycle", "true", "false"),
];

/// Checks that both names of each value render the same objects from this chart, and that `members` takes precedence.
fn assert_members_override_pools(folder: &std::path::Path) {
    let Some(defaults) = template(&["crds.install=false"]).unwrap() else { return };
    let render =
        |set: &[&str]| template_of(folder, &[set, &["crds.install=false"]].concat()).unwrap().unwrap();
    assert_eq!(render(&[]), defaults);
    assert_eq!(render(&["members=null"]), defaults);
    for (key, default, other) in MEMBER_VALUES {
        let (old, new) = (|value| format!("pools.{key}={value}"), |value| format!("members.{key}={value}"));
        let changed = render(&[&old(other)]);
        assert_ne!(changed, defaults, "{key}");
        assert_eq!(render(&[&new(other)]), changed, "{key}");
        assert_eq!(render(&[&old(other), &new("null")]), changed, "{key}");
        assert_eq!(render(&[&old(default), &new(other)]), changed, "{key}");
        assert_eq!(render(&[&old(other), &new(default)]), defaults, "{key}");
    }
    let mixed = render(&["pools.manage=false", "members.garageTag=\"v2.1.0\""]);
    let container = &of_kind(&mixed, "Deployment")[0]["spec"]["template"]["spec"]["containers"][0];
    for argument in ["--pools-manage=false", "--garage-tag=v2.1.0"] {
        assert!(container["args"].as_array().unwrap().contains(&json!(argument)), "{container}");
    }
}

#[test]
fn each_members_value_overrides_its_older_name_in_pools() {
    assert_members_override_pools(&chart());
}

/// `helm upgrade --reuse-values` replaces the chart's defaults with those of the installed release.
#[test]
fn both_names_work_with_the_reused_values_of_a_release_without_members() {
    let folder = tempfile::tempdir().unwrap();
    let copy = folder.path().join("chart");
    assert!(std::process::Command::new("cp").arg("-R").arg(chart()).arg(&copy).status().unwrap().success());
    let file = copy.join("values.yaml");
    let mut values: Value = serde_norway::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
    values.as_object_mut().unwrap().remove("members").unwrap();
    std::fs::write(file, values.to_string()).unwrap();
    assert_members_override_pools(&copy);
}

/// A values file that has lost its line `manage: false` must not make the operator take over a site.
#[test]
fn an_empty_pools_section_needs_an_explicit_members_manage() {
    let Some(defaults) = template(&[]).unwrap() else { return };
    assert!(helm(&["pools=null"]).unwrap().unwrap_err().contains("set members.manage"));
    assert_eq!(template(&["pools=null", "members.manage=true"]).unwrap().unwrap(), defaults);
}

#[test]
fn the_schema_rejects_invalid_members_values() {
    for set in [
        "members.manage=\"false\"",
        "members.managed=false",
        "members.garageTag=\"a:b\"",
        "members.postponeLifecycle=0",
    ] {
        let Some(rendered) = helm(&[set]) else { return };
        let error = rendered.unwrap_err();
        assert!(error.contains("members"), "{set}: {error}");
    }
}
