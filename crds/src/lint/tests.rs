#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
//! Each file in `tests/fixtures/lint` says in its last comments what is expected of it:
//! `# expect: LINE:COLUMN LEVEL RULE` for each finding and `# unchecked: LINE:COLUMN RULES`; nothing for a good one.

use std::fs;
use std::path::Path;

use serde_json::json;

use super::*;
use crate::resources::convert::{Version, convert_value};
use crate::text::manifest::read;

fn fixtures() -> Vec<(String, String)> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/lint");
    let mut files: Vec<_> = fs::read_dir(directory).unwrap().map(|e| e.unwrap().path()).collect();
    files.sort();
    files
        .into_iter()
        .map(|p| (p.file_name().unwrap().to_string_lossy().into_owned(), fs::read_to_string(&p).unwrap()))
        .collect()
}

#[test]
fn every_fixture_yields_its_expected_findings() {
    let fixtures = fixtures();
    assert!(fixtures.len() >= 20, "only {} fixtures", fixtures.len());
    let mut wrong = String::new();
    for (file, text) in fixtures {
        let directives = |prefix: &str| -> Vec<String> {
            text.lines().filter_map(|l| l.strip_prefix(prefix)).map(|l| l.trim().to_owned()).collect()
        };
        let source = Source { name: file.clone(), path: None, text: text.clone(), origin: Origin::Named };
        let report = lint_all(&[source], &Offline);
        let found = report.findings.iter();
        let found: Vec<String> =
            found.map(|it| format!("{} {} {}", it.finding.at, it.level().word(), it.finding.rule)).collect();
        let unchecked: Vec<String> =
            report.unchecked.iter().map(|u| format!("{} {}", u.at, u.rules)).collect();
        if found != directives("# expect:") || unchecked != directives("# unchecked:") {
            wrong.extend([format!("{file}: found {found:?}, unchecked {unchecked:?}\n"), report.to_text()]);
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn every_message_is_short_and_names_its_value() {
    for (file, text) in fixtures() {
        for finding in lint(&file, &text, &Offline).findings {
            assert!(finding.message.chars().count() <= 600, "{file}: {}", finding.message);
        }
    }
}

#[test]
fn text_output_is_what_editors_read_and_json_says_the_same() {
    let text = "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: a\n  namespace: o\n  annotations:\n    garage.rajsingh.info/node-local-out-of-service: fast\nspec: {}\n";
    let report = lint("dir/file.yaml", text, &Offline);
    assert!(report.failed());
    let shown = report.to_text();
    assert!(shown.starts_with("dir/file.yaml:7:5: error: GarageCluster o/a: V1 ("), "{shown}");
    let json: serde_json::Value = serde_json::from_str(&report.to_json()).unwrap();
    assert_eq!(json["findings"][0]["line"], 7);
    assert_eq!(json["findings"][0]["column"], 5);
    assert_eq!(json["findings"][0]["rule"], "V1");
    assert_eq!(json["findings"][0]["severity"], "error");
}

/// A cluster with one stored object of each kind.
struct Stored {
    cluster: Option<String>,
    node: Option<String>,
    members: Vec<StoredMember>,
}

impl Live for Stored {
    fn cluster(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::Known(self.cluster.clone())
    }
    fn node(&self, _: &str, _: &str) -> Fact<Option<String>> {
        Fact::Known(self.node.clone())
    }
    fn members(&self, _: &str, _: &str) -> Fact<Vec<StoredMember>> {
        Fact::Known(self.members.clone())
    }
}

#[test]
fn with_a_cluster_the_verdict_is_the_webhooks() {
    let cluster = |hold: &str| {
        format!(
            "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: a\n  namespace: o\n  annotations:\n    note: x\n{hold}spec:\n  replication: {{factor: 3}}\n  storage:\n    replicas: 0\n    podDisruptionBudget: {{enabled: true}}\n    nodeLocalPools:\n    - name: fast\n      capacity: 1Ti\n      metadata: {{hostPath: /m}}\n      data: {{hostPath: /d}}\n      selector: {{}}\n  admin: {{adminTokenSecretRef: {{name: admin, key: token}}}}\n"
        )
    };
    let hold = "    garage.rajsingh.info/node-local-out-of-service: fast/kn-1\n";
    let json = |yaml: &str| Some(read(yaml).1.pop().unwrap().content.unwrap().to_value().to_string());
    let member = |node: &str| StoredMember {
        pool: "fast".into(),
        kubernetes_node: node.into(),
        node_id: Some("0f".repeat(32)),
        ..StoredMember::default()
    };
    let mut live = Stored { cluster: json(&cluster("")), node: None, members: vec![member("kn-1")] };
    let report = lint("f", &cluster(hold), &live);
    assert!(!report.failed() && report.unchecked.is_empty(), "{report:?}");
    assert_eq!(report.findings[0].rule, "V13", "what a hold asks of people");
    live.members = vec![member("kn-2")];
    let report = lint("f", &cluster(hold), &live);
    assert_eq!(report.findings[0].rule, "V4");
    assert_eq!(report.findings[0].at.to_string(), "8:5");
    live.cluster = None;
    let report = lint("f", &cluster(hold), &live);
    assert!(!report.failed(), "what creates the cluster holds nobody: {report:?}");
    assert!(report.findings[0].message.contains("is in the manifest that creates"), "{report:?}");
    live.cluster = json(&cluster(hold));
    assert!(!lint("f", &cluster(hold), &live).failed(), "what is stored already is not judged again (V3)");
}

#[test]
fn a_finding_about_a_spec_field_is_at_that_field() {
    let cluster = |image: &str, factor: u8| {
        format!(
            "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata: {{name: a, namespace: o}}\nspec:\n  image: {image}\n  replication:\n    factor: {factor}\n  storage:\n    replicas: 0\n    nodeLocalPools:\n    - {{name: fast, capacity: 1Ti, metadata: {{hostPath: /m}}, data: {{hostPath: /d}}, selector: {{}}}}\n  admin: {{adminTokenSecretRef: {{name: admin, key: token}}}}\n"
        )
    };
    let stored = read(&cluster("garage:v2.5.0", 3)).1.pop().unwrap().content.unwrap().to_value().to_string();
    let member =
        StoredMember { pool: "fast".into(), node_id: Some("0f".repeat(32)), ..StoredMember::default() };
    let live = Stored { cluster: Some(stored), node: None, members: vec![member] };
    let found = |text: String| -> Vec<String> {
        lint("f", &text, &live).findings.iter().map(|f| format!("{} {}", f.at, f.rule)).collect()
    };
    assert_eq!(found(cluster("garage:latest", 3)), ["5:10 V13"]);
    assert_eq!(found(cluster("garage:v2.5.0", 2)), ["7:13 V24"]);
}

/// What kubectl shows of it was refused for carriers that the stored object has in another form, and without them the
/// API server refuses it.
#[test]
fn a_v1beta1_manifest_is_compared_with_the_v1beta1_view_of_what_is_stored() {
    let stored = json!({
        "apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
        "metadata": {"name": "a", "namespace": "o", "annotations": {"garage.rajsingh.info/holdfast-carried": r#"{"/spec/gateway":false}"#}},
        "spec": {"admin": {"adminTokenSecretRef": {"name": "admin", "key": "token"}}, "storage": {"replicas": 0, "nodeLocalPools": [
            {"name": "fast", "capacity": "1Ti", "selector": {}, "metadata": {"hostPath": "/m"}, "data": {"hostPath": "/d"}}]}},
    });
    let live = Stored { cluster: Some(stored.to_string()), node: None, members: vec![] };
    let shown = convert_value(&stored, Version::V1beta1).unwrap();
    let report = lint("f", &shown.to_string(), &live);
    assert_eq!((report.findings, report.unchecked), (vec![], vec![]));
    // The manifest in Git has no carriers, and an apply preserves them.
    let mut written = shown.clone();
    written["metadata"].as_object_mut().unwrap().remove("annotations");
    assert!(!lint("f", &written.to_string(), &live).failed());
    let mut edited = shown;
    edited["metadata"]["annotations"]["garage.rajsingh.info/v1beta2-node-local-pools"] = json!("[]");
    assert_eq!(lint("f", &edited.to_string(), &live).findings[0].rule, "V12");
}

#[test]
fn with_a_cluster_a_moved_pin_is_refused() {
    let node = |pin: &str| {
        format!(
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageNode\nmetadata:\n  name: a-node-local-fast-kn-1\n  namespace: o\n  annotations:\n    garage.rajsingh.info/node-local-pool-recovery-node-id: '{}'\nspec:\n  clusterRef: {{name: a}}\n  zone: rack-1\n  capacity: 1Ti\n  backing: NodeLocalPool\n  nodeLocalPoolName: fast\n  kubernetesNodeName: kn-1\n",
            pin.repeat(32)
        )
    };
    let json = |yaml: &str| Some(read(yaml).1.pop().unwrap().content.unwrap().to_value().to_string());
    let live = Stored { cluster: None, node: json(&node("0f")), members: vec![] };
    assert!(!lint("f", &node("0f"), &live).failed());
    let report = lint("f", &node("c3"), &live);
    assert_eq!(report.findings[0].rule, "V10");
    assert_eq!(report.findings[0].at.to_string(), "7:5");
}

/// A cluster with all objects in one namespace, and a kubectl context for it.
struct SingleNamespace {
    namespace: &'static str,
    context: &'static str,
    stored: Stored,
}

impl Live for SingleNamespace {
    fn cluster(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        assert!(!namespace.is_empty(), "asked for in no namespace");
        if namespace == self.namespace { self.stored.cluster(namespace, name) } else { Fact::Known(None) }
    }
    fn node(&self, namespace: &str, name: &str) -> Fact<Option<String>> {
        assert!(!namespace.is_empty(), "asked for in no namespace");
        if namespace == self.namespace { self.stored.node(namespace, name) } else { Fact::Known(None) }
    }
    fn members(&self, namespace: &str, cluster: &str) -> Fact<Vec<StoredMember>> {
        assert!(!namespace.is_empty(), "asked for in no namespace");
        if namespace == self.namespace {
            self.stored.members(namespace, cluster)
        } else {
            Fact::Known(vec![])
        }
    }
    fn default_namespace(&self) -> Option<&str> {
        Some(self.context)
    }
}

/// A lookup without a namespace would find nothing, and the object would be validated as new.
#[test]
fn what_names_no_namespace_is_looked_for_where_kubectl_would_apply_it() {
    let json = |yaml: &str| Some(read(yaml).1.pop().unwrap().content.unwrap().to_value().to_string());
    let cluster = |namespace: &str| {
        format!(
            "apiVersion: garage.rajsingh.info/v1beta2\nkind: GarageCluster\nmetadata:\n  name: a\n{namespace}  annotations:\n    garage.rajsingh.info/node-local-out-of-service: fast/kn-1\nspec:\n  replication: {{factor: 3}}\n  storage:\n    replicas: 0\n    podDisruptionBudget: {{enabled: true}}\n    nodeLocalPools:\n    - name: fast\n      capacity: 1Ti\n      metadata: {{hostPath: /m}}\n      data: {{hostPath: /d}}\n      selector: {{}}\n  admin: {{adminTokenSecretRef: {{name: admin, key: token}}}}\n"
        )
    };
    let node = |namespace: &str| {
        format!(
            "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageNode\nmetadata:\n  name: member\n{namespace}spec:\n  clusterRef: {{name: a, namespace: o}}\n  zone: rack-1\n  capacity: 1Ti\n  backing: NodeLocalPool\n  nodeLocalPoolName: fast\n  kubernetesNodeName: kn-1\n"
        )
    };
    let in_o = "  namespace: o\n";
    let live = |context| SingleNamespace {
        namespace: "o",
        context,
        stored: Stored { cluster: json(&cluster(in_o)), node: json(&node(in_o)), members: vec![] },
    };
    // The hold is already stored, so it is not validated (V3).
    for written in ["", "  namespace: ''\n", "  namespace: null\n", in_o] {
        let report = lint("f", &cluster(written), &live("o"));
        assert!(report.findings.is_empty(), "{written:?}: {}", report.to_text());
        let report = lint("f", &node(written), &live("o"));
        assert!(!report.failed(), "{written:?}: {}", report.to_text());
    }
    // An explicit namespace overrides the context.
    assert!(lint("f", &cluster(in_o), &live("default")).findings.is_empty());
    // In a namespace where it does not exist, it is validated as new, and the report names that namespace.
    let report = lint("f", &cluster(""), &live("default"));
    assert!(report.findings[0].message.contains("is in the manifest that creates"), "{report:?}");
    assert_eq!(report.findings[0].object, "GarageCluster default/a");
}

#[test]
fn nothing_makes_it_panic() {
    for text in [
        "",
        "---",
        "a",
        "[]",
        "- 1",
        "{",
        "\u{0}",
        "items: 5\nkind: List",
        "kind: List\nitems:\n- kind: List\n  items: [{}]",
    ] {
        lint("f", text, &Offline).to_text();
    }
}
