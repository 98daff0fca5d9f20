#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;
use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use holdfast_crds::names::label;
use serde_json::{Value, json};

use super::*;
use crate::diagnose::{Command, mock};

/// Every secret of these tests starts with this, and nothing else does.
const MARK: &str = "s3cr3t";
const KEY_ID: &str = "GK0123456789abcdef01234567";

fn pod_spec() -> Value {
    json!({"nodeName": "kn-1",
        "containers": [
            {"name": "garage", "command": ["/garage", "--admin-token", "s3cr3t-flag", "server"],
                "env": [{"name": "RUST_LOG", "value": "garage=debug"}, {"name": "X", "value": "s3cr3t-in-a-variable"},
                    {"name": "GARAGE_ADMIN_TOKEN", "valueFrom": {"secretKeyRef": {"name": "tokens", "key": "admin"}}}]},
            {"name": "holdfast-watch-disks", "args": ["watch-disks"]},
            {"name": "backup", "args": ["-p", "s3cr3t1"], "lifecycle": {"preStop": {"exec": {"command": ["login", "s3cr3t2"]}}},
                "readinessProbe": {"httpGet": {"port": 1, "path": "/?token=s3cr3t3", "httpHeaders": [{"name": "X", "value": "s3cr3t4"}]}}}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "existing"}},
            {"name": "config", "secret": {"secretName": "config"}}]})
}

/// The objects of a cluster, by the last segment of their list's path.
fn objects() -> BTreeMap<&'static str, Vec<Value>> {
    let meta =
        |name: &str| json!({"name": name, "namespace": "objects", "labels": {label::CLUSTER: "site-a"}});
    let applied = json!({"spec": {"env": [{"name": "PASSWORD", "value": "s3cr3t-old"}]}}).to_string();
    let toml = "\u{feff}# was s3cr3t5\r\nrpc_secret = 's3cr3t-rpc'\r\nrpc_secret_file = \"/secrets/rpc\"\r\nadmin = { metrics_token = \"\"\"\ns3cr3t6\"\"\" }\r\n";
    let of_site = json!({"name": "site-a", "namespace": "objects"});
    let secret = |name: &str, entry: &str, value: &str| json!({"metadata": {"name": name}, "data": {entry: STANDARD.encode(value)}});
    let event = |name: &str, reason: &str, message: &str| {
        json!({"metadata": {}, "involvedObject": {"kind": "Pod", "name": name, "fieldPath": "spec.containers{backup}"},
            "reason": reason, "message": message})
    };
    BTreeMap::from([
        (
            "garageclusters",
            vec![json!({
            "metadata": {"name": "site-a", "namespace": "objects", "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": applied, "note": "s3cr3t7",
                "garage.rajsingh.info/holdfast-carried": applied, "garage.rajsingh.info/verify-redundancy": "monday"}},
            "spec": {"replication": {"factor": "not a number"}, "network": {"rpcSecret": "s3cr3t8"},
                "discovery": {"consul": {"httpAddr": "https://me:s3cr3t9@consul:8500"}},
                "storage": {"env": [{"name": "A", "value": "s3cr3ta"}], "podAnnotations": {"vault": "s3cr3tb"}}},
            "status": {"conditions": [{"message": "the admin token: create it; was s3cr3t-old"}]}})],
        ),
        (
            "garagekeys",
            vec![
                json!({"metadata": {"name": "app", "namespace": "apps"}, "spec": {"clusterRef": of_site,
                "importKey": {"accessKeyId": KEY_ID, "secretAccessKey": "s3cr3t-inline"},
                "secretTemplate": {"additionalData": {"RESTIC": "s3cr3tc"}}}}),
                json!({"metadata": meta("swapped"), "spec": {"clusterRef": of_site, "importKey": {"accessKeyId": "s3cr3td"}}}),
                json!({"metadata": {"name": "of-another-site", "namespace": "apps"}, "spec": {"clusterRef": {"name": "site-a"}}}),
            ],
        ),
        (
            "configmaps",
            vec![
                json!({"metadata": meta("config"), "data": {"garage.toml": toml, "other": "s3cr3te"}, "binaryData": {"b": "s3cr3tf"}}),
                json!({"metadata": meta("broken"), "data": {"garage.toml": "rpc_secret s3cr3tg"}}),
            ],
        ),
        (
            "pods",
            vec![json!({"metadata": meta("site-a-0"), "spec": pod_spec(), "status": {"containerStatuses": [
            {"name": "garage", "lastState": {"terminated": {"exitCode": 1, "message": "x-key:s3cr3tn\nError: disk full"}}},
            {"name": "backup", "state": {"terminated": {"exitCode": 1, "message": "s3cr3th"}}}]}})],
        ),
        (
            "statefulsets",
            vec![
                json!({"metadata": meta("site-a"), "spec": {"template": {"spec": pod_spec()}}}),
                json!({"metadata": {"name": "postgres", "namespace": "objects"}}),
            ],
        ),
        (
            "persistentvolumeclaims",
            vec![
                json!({"metadata": {"name": "existing", "namespace": "objects"}, "spec": {"volumeName": "pv-1"}}),
            ],
        ),
        (
            "persistentvolumes",
            vec![json!({"metadata": {"name": "pv-1"}, "spec": {"storageClassName": "smb",
            "mountOptions": ["pass=s3cr3ti"], "csi": {"volumeAttributes": {"chap": "s3cr3tj"}}}})],
        ),
        (
            "storageclasses",
            vec![json!({"metadata": {"name": "smb"}, "parameters": {"restuserkey": "s3cr3tk"}})],
        ),
        (
            "secrets",
            vec![
                secret("tokens", "admin", "s3cr3t+admin/token\n"),
                secret("app", "secret-access-key", "s3cr3t-generated"),
                secret(
                    "config",
                    "garage.toml",
                    "db_engine = \"sqlite\"\n[consul_discovery]\ntoken = \"s3cr3t-consul\"",
                ),
            ],
        ),
        (
            "events",
            vec![
                event("site-a-0", "FailedPreStopHook", "[login s3cr3t2] failed"),
                event("postgres-0", "Killing", "unrelated"),
                event("site-a-9", "FailedMount", "mount -o username=me,password=s3cr3tl failed"),
            ],
        ),
    ])
}

const LOG: &str = "2026-01-01T00:00:00Z  INFO garage: GET /b/s3cr3t%2Badmin%2Ftoken s3cr3t-generated s3cr3t-consul s3cr3t-inline \
                   s3cr3t-in-a-variable s3cr3t-rpc\nuses sqlite\n";

/// Runs `report` against these objects, and returns the files of the archive.
async fn report(
    flags: &str,
    forbidden: &'static [&'static str],
) -> Result<BTreeMap<String, String>, Failure> {
    let all = objects();
    let api = mock::api(move |path, query| {
        let (parent, last) = path.rsplit_once('/').unwrap();
        let parent = parent.rsplit('/').next().unwrap();
        if forbidden.iter().any(|part| path.contains(part)) {
            return (403, b"forbidden by RBAC".to_vec());
        }
        let body = if last == "log" {
            let logs = [("container=garage", LOG), ("container=holdfast-watch-disks", "data: Failed")];
            return (200, logs.iter().find(|it| query.contains(it.0)).map_or("s3cr3tm", |it| it.1).into());
        } else if all.contains_key(parent)
            || ["nodes", "customresourcedefinitions", "leases"].contains(&parent)
        {
            let Some(found) = all.get(parent).into_iter().flatten().find(|it| it["metadata"]["name"] == last)
            else {
                return (404, last.into());
            };
            found.clone()
        } else {
            json!({"metadata": {}, "items": all.get(last).cloned().unwrap_or_default()})
        };
        (200, body.to_string().into())
    });
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("report.tar.gz");
    let Command::Report(arguments) = mock::parse(&format!("report {flags} -f {}", file.display())) else {
        unreachable!()
    };
    Box::pin(run(&api, &arguments)).await.inspect_err(|_| assert!(!file.exists()))?;
    assert!(
        Box::pin(run(&api, &arguments)).await.unwrap_err().what.contains("exists"),
        "a file was replaced"
    );
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(std::fs::File::open(file).unwrap()));
    let read = |entry: std::io::Result<tar::Entry<'_, _>>| {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        (entry.path().unwrap().to_str().unwrap().split_once('/').unwrap().1.to_owned(), text)
    };
    Ok(archive.entries().unwrap().map(read).collect())
}

#[tokio::test]
async fn a_report_has_no_secret_wherever_one_was_put_and_keeps_what_a_diagnosis_needs() {
    let files = report("site-a", &[]).await.unwrap();
    for (path, text) in &files {
        assert!(!text.contains(MARK), "{path}:\n{text}");
        assert!(!["postgres", "of-another-site"].iter().any(|name| text.contains(name)), "{path}:\n{text}");
    }
    for (path, kept) in [
        (
            "site/GarageCluster/objects_site-a.yaml",
            &["monday", "not a number", "@consul:8500", "token: create it"][..],
        ),
        ("site/GarageKey/apps_app.yaml", &[KEY_ID, "RESTIC"]),
        ("site/ConfigMap/objects_config.yaml", &["/secrets/rpc", "metrics_token"]),
        (
            "site/Pod/objects_site-a-0.yaml",
            &["garage=debug", "server", "disk full", "name: tokens", "- watch-disks"],
        ),
        ("site/PersistentVolumeClaim/objects_existing.yaml", &["pv-1"]),
        ("cluster/StorageClass/smb.yaml", &["restuserkey"]),
        ("events.txt", &["FailedPreStopHook", "username=me"]),
        ("logs/objects_site-a-0/garage.log", &["GET /b/REDACTED", "uses sqlite"]),
        ("logs/objects_site-a-0/garage.previous.log", &["uses sqlite"]),
        ("logs/objects_site-a-0/holdfast-watch-disks.log", &["data: Failed"]),
        (
            "omitted.txt",
            &["backup.log: the container is user-defined", "Node kn-1: it does not exist", "status.txt: "],
        ),
    ] {
        assert!(files.contains_key(path), "{path} is not in {:?}", files.keys());
        assert!(kept.iter().all(|words| files[path].contains(words)), "{path}:\n{}", files[path]);
    }
}

#[tokio::test]
async fn what_cannot_be_read_is_listed_and_a_report_of_nothing_is_an_error() {
    let files = report("site-a", &["secrets", "/log", "v1beta1/garagekeys", "deployments"]).await.unwrap();
    for what in
        ["Secret objects/tokens", "garage.log", "garagekeys of the cluster", "deployments of the cluster"]
    {
        assert!(
            files["omitted.txt"].contains(&format!("{what}: forbidden by RBAC")),
            "{}",
            files["omitted.txt"]
        );
    }
    assert!(
        files.contains_key("site/GarageKey/objects_swapped.yaml"),
        "the site's own namespace is still read"
    );
    assert!(files.values().all(|text| !text.contains(MARK)));

    assert!(report("site-a --tail 0", &[]).await.unwrap().keys().all(|path| !path.starts_with("logs/")));
    assert!(report("site-b", &[]).await.unwrap_err().what.contains("no GarageCluster \"site-b\""));
    assert!(report("site-a", &["/"]).await.unwrap_err().what.contains("nothing could be read"));
}

#[test]
fn a_credential_is_recognized_by_its_form() {
    let scrubber = Scrubber::new(&[], &[]).unwrap();
    let admin_token = format!("{}.{}", "a".repeat(24), "Z-_9".repeat(10) + "abc");
    assert_eq!(scrubber.text(&format!("({admin_token})")), format!("({}.REDACTED)", "a".repeat(24)));
    for line in [
        "GET /b/o?X-Amz-Signature=s3cr3t&X-Amz-Security-Token=s3cr3t&X-Amz-Credential=s3cr3t%2F2026",
        r#"headers: {"authorization": "AWS4-HMAC-SHA256 Credential=GK/x, Signature=s3cr3t"}"#,
        "Authorization: Basic s3cr3t",
        "sent Bearer s3cr3t-token",
        r#"{"message":"body {\"secretAccessKey\":\"s3cr3t s3cr3t\"}"}"#,
        r#"KeyInfo { secret_access_key: Some("s3cr3t") }"#,
        "Secret key:    s3cr3t",
        "\u{1b}[3mtoken\u{1b}[0m\u{1b}[2m=\u{1b}[0ms3cr3t",
        "3 | admin_token = 's3cr3t'",
        "10.0.0.1 (key s3cr3t) GET /b: Forbidden: No such key: s3cr3t",
        "--otlp-endpoint=https://s3cr3t@collector",
        "https://me:s3cr3t@s3cr3t@collector/path",
        "eyJhbGc.eyJzdWI.s3cr3t",
        "-----BEGIN EC PRIVATE KEY-----\ns3cr3t\n-----END EC PRIVATE KEY-----",
    ] {
        let text = scrubber.text(&format!("{line}\nthe next line"));
        assert!(!text.contains(MARK) && text.ends_with("\nthe next line"), "{text}");
    }
    let identity = "0f".repeat(32);
    let harmless = format!(
        "(key {KEY_ID}) node {identity}@10.0.0.1:3901 rpc_secret_file = \"/a\" dxflrs/garage@sha256:{identity} é"
    );
    assert_eq!(scrubber.text(&harmless), harmless);
}

#[test]
fn a_known_value_is_found_in_any_encoding_unless_it_is_the_name_of_an_object() {
    let secret = "a \"quoted\" value/é";
    let secrets = [secret, "abcdefgh", "efghijkl", "site-a", "true"].map(str::to_owned);
    let scrubber = Scrubber::new(&secrets, &["site-a-0".to_owned()]).unwrap();
    assert_eq!(scrubber.text(&json!(secret).to_string()), "\"REDACTED\"");
    assert_eq!(scrubber.text("a%20%22quoted%22%20value/%c3%a9"), "REDACTED");
    for before in ["", "u:", "user"] {
        assert!(
            scrubber.text(&STANDARD.encode(format!("{before}{secret}\n"))).contains("REDACTED"),
            "{before}"
        );
    }
    assert_eq!(scrubber.text("(abcdefghijkl) site-a true"), "(REDACTED) site-a true");
}

#[test]
fn a_log_keeps_only_what_is_known_to_be_harmless() {
    let filter = logs::Filter::new().unwrap();
    let at = |record: &str| format!("2026-01-01T00:00:00.1Z 2026-01-01T00:00:00Z {record}");
    let server = "DEBUG garage_api_common::generic_server:";
    for (container, log, kept) in [
        (
            "garage",
            format!("x-key:s3cr3t\n{}\n  and more", at("WARN garage_rpc::system: no quorum")),
            "no quorum\n  and more",
        ),
        (
            "garage",
            at("TRACE garage_new::part: one\nx-key:s3cr3t\n======== PANIC\nwhy"),
            "part: REDACTED\n======== PANIC\nwhy",
        ),
        (
            "garage",
            at("INFO garage_web: GET /b?s3cr3t&prefix=a&key=s3cr3t x"),
            "/b?REDACTED&prefix=a&key=REDACTED x",
        ),
        (
            "garage",
            at(&format!(r#"{server} 200 OK {{"host": "a\", "x-key": "s3cr3t", "range": "0-1"}}"#)),
            r#""range": "0-1""#,
        ),
        ("garage", at(&format!("{server} Request {{ s3cr3t")), "generic_server: REDACTED"),
        ("garage-holdfast", at("WARN kube_client::client: s3cr3t\ns3cr3t"), "kube_client::client: REDACTED"),
        ("garage-holdfast", at("DEBUG holdfast_reconciler::act: changed"), "act: changed"),
        (
            "garage-holdfast",
            json!({"level": "TRACE", "target": "hyper", "message": "s3cr3t"}).to_string(),
            "hyper",
        ),
        (
            "garage-holdfast",
            json!({"level": "INFO", "target": "garage_holdfast::serve", "message": "ready"}).to_string(),
            "ready",
        ),
    ] {
        let reduced = filter.log(container, &log);
        assert!(!reduced.contains(MARK) && reduced.contains(kept), "{log}\nbecame\n{reduced}");
    }
}
