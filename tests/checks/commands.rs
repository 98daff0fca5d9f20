//! The exit codes and output streams of the commands that need no cluster.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};

use holdfast_tests::bed::beside_the_program;
use serde_json::{Value, json};

/// Runs the operator's binary with the given standard input.
pub(crate) fn run(args: &[&str], input: &str) -> Output {
    run_with(args, input, None)
}

/// The same, with a kubeconfig.
fn run_with(args: &[&str], input: &str, kubeconfig: Option<&Path>) -> Output {
    let operator = beside_the_program("garage-holdfast");
    assert!(operator.exists(), "{} is not built: cargo build --workspace --bins", operator.display());
    let mut command = Command::new(operator);
    match kubeconfig {
        Some(file) => command.env("KUBECONFIG", file),
        None => command.env_remove("KUBECONFIG"),
    };
    let mut child = command
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut pipe = child.stdin.take().unwrap();
    // A command that does not read its input closes it.
    let _ = pipe.write_all(input.as_bytes());
    drop(pipe);
    child.wait_with_output().unwrap()
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../crds/tests/fixtures/lint").canonicalize().unwrap()
}

/// `(file, expected findings, unchecked)`, by the comments at the end of each fixture.
fn manifests() -> Vec<(PathBuf, Vec<String>, usize)> {
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(fixtures()).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    assert!(files.len() >= 20, "{} manifests", files.len());
    let read = |path: PathBuf| {
        let content = std::fs::read_to_string(&path).unwrap();
        let lines = |prefix: &str| -> Vec<String> {
            content
                .lines()
                .filter_map(|line| line.strip_prefix(prefix))
                .map(|l| l.trim().to_owned())
                .collect()
        };
        (path, lines("# expect:"), lines("# unchecked:").len())
    };
    files.into_iter().map(read).collect()
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("{e}: {}", text(&output.stdout)))
}

/// `LINE:COLUMN LEVEL RULE` of each finding of a JSON report.
fn findings(report: &Value) -> Vec<String> {
    let one = |f: &Value| {
        let word = |name: &str| f[name].as_str().unwrap_or_default().to_owned();
        let level = if f["blocker"] == true { "blocker".to_owned() } else { word("severity") };
        format!("{}:{} {level} {}", f["line"], f["column"], word("rule"))
    };
    report["findings"].as_array().unwrap().iter().map(one).collect()
}

#[test]
#[ignore = "ci: it starts the unoptimized program a hundred times"]
fn lint_reports_on_each_manifest_by_exit_code_text_and_json() {
    let mut wrong = Vec::new();
    let (mut good, mut bad) = (0, 0);
    for (path, expected, unchecked) in manifests() {
        let file = path.display().to_string();
        let fails = expected.iter().any(|finding| finding.contains(" error "));
        let output = run(&["lint", &file], "");
        let machine = run(&["lint", "-o", "json", &file], "");
        let code = i32::from(fails);
        if output.status.code() != Some(code) || machine.status.code() != Some(code) {
            wrong.push(format!("{file}: exit {:?} and {:?}, not {code}", output.status, machine.status));
        }
        if !output.stderr.is_empty() || !machine.stderr.is_empty() {
            wrong.push(format!("{file}: standard error: {}{}", text(&output.stderr), text(&machine.stderr)));
        }
        let report = json(&machine);
        if findings(&report) != expected {
            wrong.push(format!("{file}: found {:?}, not {expected:?}", findings(&report)));
        }
        if report["unchecked"].as_array().map(Vec::len) != Some(unchecked) {
            wrong.push(format!("{file}: unchecked {}", report["unchecked"]));
        }
        // The text output has the same findings, each with a location that an editor can open.
        let words = text(&output.stdout);
        for finding in report["findings"].as_array().unwrap() {
            let line = format!("{file}:{}:{}: ", finding["line"], finding["column"]);
            let message = finding["message"].as_str().unwrap();
            if !words.lines().any(|l| l.starts_with(&line) && l.ends_with(message)) {
                wrong.push(format!("{file}: no line {line}… {message} in\n{words}"));
            }
        }
        if fails { bad += 1 } else { good += 1 }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(good >= 5 && bad >= 10, "{good} good, {bad} bad");
}

#[test]
fn lint_of_the_directory_is_the_lint_of_all_its_manifests() {
    let directory = fixtures().display().to_string();
    let output = run(&["lint", "-o", "json", &directory], "");
    assert_eq!(output.status.code(), Some(1));
    let report = json(&output);
    let expected: Vec<String> = manifests().into_iter().flat_map(|(_, expected, _)| expected).collect();
    assert_eq!(findings(&report), expected);
    let words = text(&run(&["lint", &directory], "").stdout);
    let [errors, blockers, warnings] = [" error ", " blocker ", " warning "]
        .map(|level| expected.iter().filter(|finding| finding.contains(level)).count());
    let blockers = holdfast_crds::text::units::count(blockers, "blocker");
    assert!(words.contains(&format!("{errors} errors, {blockers}, {warnings} warnings")), "{words}");
}

#[test]
fn lint_fails_on_a_blocker_only_with_its_flag() {
    let fixture = |name: &str| std::fs::read_to_string(fixtures().join(name)).unwrap();
    let (blocked, refused) = (fixture("warn-unsupported-fields.yaml"), fixture("bad-hold-empty.yaml"));
    for (input, codes) in [
        (fixture("good-pool-cluster.yaml"), [0, 0]),
        (fixture("warn-memory-unit.yaml"), [0, 0]),
        (blocked.clone(), [0, 3]),
        (format!("{blocked}---\n{refused}"), [1, 1]),
        // The output of a generator that has failed.
        (String::new(), [0, 3]),
        ("metadata_dir = \"/meta\"\n".to_owned(), [1, 1]),
    ] {
        let code = |args: &[&str]| run(args, &input).status.code().unwrap();
        assert_eq!([code(&["lint", "-"]), code(&["lint", "--fail-on-blockers", "-"])], codes, "{input}");
    }
}

#[test]
fn lint_finds_nothing_in_the_examples() {
    for example in std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples")).unwrap() {
        let example = example.unwrap().path();
        if example.ends_with("prometheus") {
            continue;
        }
        let output = run(&["lint", "-o", "json", &example.display().to_string()], "");
        assert_eq!(findings(&json(&output)), [""; 0], "{}", text(&output.stdout));
    }
}

#[test]
fn lint_knows_a_single_patch_by_the_kustomization_near_it() {
    let folder = tempfile::tempdir().unwrap();
    let patch = folder.path().join("patches/class.yaml");
    std::fs::create_dir(patch.parent().unwrap()).unwrap();
    let manifest = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageNode\nmetadata: {name: a}\n\
                    spec: {storage: {data: {storageClassName: fast}}}\n";
    std::fs::write(&patch, manifest).unwrap();
    let lint = |path: &Path| run(&["lint", "--fail-on-blockers", &path.display().to_string()], "");
    let unknown = lint(&patch);
    assert_eq!(unknown.status.code(), Some(1));
    assert!(text(&unknown.stdout).contains("If this is a base or a patch"), "{}", text(&unknown.stdout));

    std::fs::write(folder.path().join("kustomization.yaml"), "patches:\n- path: patches/class.yaml\n")
        .unwrap();
    for path in [&patch, patch.parent().unwrap(), folder.path()] {
        let output = lint(path);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
        assert!(text(&output.stdout).contains("this is a Kustomize patch"), "{}", text(&output.stdout));
    }
    assert_eq!(lint(tempfile::tempdir().unwrap().path()).status.code(), Some(3), "an empty directory");
}

#[test]
fn lint_reads_standard_input_and_says_what_needs_a_cluster() {
    let hold = std::fs::read_to_string(fixtures().join("good-hold.yaml")).unwrap();
    let output = run(&["lint", "-"], &hold);
    assert_eq!(output.status.code(), Some(0));
    let words = text(&output.stdout);
    assert!(words.contains("standard input:") && words.contains("needs live state"), "{words}");
    let bad = std::fs::read_to_string(fixtures().join("bad-hold-empty.yaml")).unwrap();
    assert_eq!(run(&["lint", "-"], &bad).status.code(), Some(1));
    // A stream without Garage resources has no findings.
    assert_eq!(run(&["lint", "-"], "kind: ConfigMap\napiVersion: v1\n").status.code(), Some(0));
}

/// An API server that has these answers by path, and records the requested paths.
fn api_server(
    answer: impl Fn(&str) -> Option<(&'static str, String)> + Send + 'static,
) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let asked = Arc::new(Mutex::new(Vec::new()));
    let seen = asked.clone();
    // It ends with the test's process.
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = BufReader::new(stream.unwrap());
            let (mut first, mut line) = (String::new(), String::new());
            stream.read_line(&mut first).unwrap();
            while stream.read_line(&mut line).unwrap() > 2 {
                line.clear();
            }
            let target = first.split(' ').nth(1).unwrap_or_default();
            let asked = target.split('?').next().unwrap_or_default().to_owned();
            let (code, body) = if let Some(answer) = answer(target.trim_end_matches('?')) {
                answer
            } else if asked.ends_with("/garagenodes") {
                let list = json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": "GarageNodeList",
                                  "metadata": {}, "items": []});
                ("200 OK", list.to_string())
            } else {
                let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure",
                                    "reason": "NotFound", "message": "not found", "code": 404});
                ("404 Not Found", status.to_string())
            };
            seen.lock().unwrap().push(asked);
            let length = body.len();
            let answer = format!(
                "HTTP/1.1 {code}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
            );
            stream.get_mut().write_all(answer.as_bytes()).unwrap();
        }
    });
    (url, asked)
}

#[test]
fn lint_with_a_context_reads_each_list_once() {
    let object = |kind: &str, namespace: &str, index: usize, spec: Value| {
        let metadata = json!({"namespace": namespace, "name": format!("app-{index}")});
        json!({"apiVersion": "garage.rajsingh.info/v1beta1", "kind": kind, "metadata": metadata, "spec": spec})
    };
    let keys = (0..20).map(|index| {
        let spec = json!({"clusterRef": {"name": "site", "namespace": "objects"}});
        object("GarageKey", &format!("team-{}", index % 2), index, spec).to_string()
    });
    let keys: String = keys.collect();
    // A user who may read only some namespaces costs one list for each of them.
    for (may_list_all, reads) in [(true, 3), (false, 6)] {
        let (url, asked) = api_server(move |target| {
            if !may_list_all && !target.contains("/namespaces/") {
                return Some((
                    "403 Forbidden",
                    json!({"status": "Failure", "reason": "Forbidden", "code": 403}).to_string(),
                ));
            }
            let from = json!({"from": [{"kind": "GarageKey", "namespace": "team-0"}]});
            let (next, items) =
                match (target.contains("/garagereferencegrants?"), target.contains("continue=")) {
                    (true, false) => ("next", vec![]),
                    (true, true) => ("", vec![object("GarageReferenceGrant", "objects", 0, from)]),
                    (false, _) => ("", vec![]),
                };
            let list = json!({"metadata": {"continue": next}, "items": items});
            target.contains('?').then(|| ("200 OK", list.to_string()))
        });
        let kubeconfig = tempfile::NamedTempFile::new().unwrap();
        let written = json!({
            "clusters": [{"name": "one", "cluster": {"server": url}}],
            "contexts": [{"name": "one", "context": {"cluster": "one"}}],
        });
        std::fs::write(&kubeconfig, written.to_string()).unwrap();
        let output = run_with(&["lint", "-", "--context", "one"], &keys, Some(kubeconfig.path()));
        let printed = text(&output.stdout) + &text(&output.stderr);
        assert!(printed.contains("0 errors, 10 blockers, 0 warnings, 0 unchecked"), "{printed}");
        let asked = asked.lock().unwrap();
        assert_eq!(asked.len(), reads, "{asked:?}");
    }
}

/// kubectl would update the existing object, so the report must not validate it as a creation.
#[test]
fn lint_with_a_context_defaults_the_namespace_as_kubectl_does() {
    let manifest = std::fs::read_to_string(fixtures().join("good-hold.yaml")).unwrap();
    let named = manifest.lines().filter(|line| line.trim_start().starts_with("namespace:")).count();
    assert_eq!(named, 1, "{manifest}");
    let nameless: String =
        manifest.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("namespace:")).collect();
    let object: Value = serde_norway::from_str(&manifest).unwrap();
    let name = object["metadata"]["name"].as_str().unwrap();
    let path = format!("/apis/garage.rajsingh.info/v1beta2/namespaces/objects/garageclusters/{name}");
    let (url, asked) = api_server(move |asked| (asked == path).then(|| ("200 OK", object.to_string())));
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("config");
    let context = |name: &str, namespace: Value| json!({"name": name, "context": {"cluster": "one", "user": "one", "namespace": namespace}});
    let written = json!({
        "apiVersion": "v1", "kind": "Config",
        "clusters": [{"name": "one", "cluster": {"server": url}}],
        "users": [{"name": "one", "user": {}}],
        "contexts": [
            context("there", "objects".into()), context("nowhere", Value::Null), context("empty", "".into())],
    });
    std::fs::write(&kubeconfig, written.to_string()).unwrap();
    for (context, manifest, namespace, is_new) in [
        // The same hold is already stored, so it is not validated.
        ("there", &nameless, "objects", false),
        ("nowhere", &manifest, "objects", false),
        // There it would be new, and a hold that comes with a new object does nothing.
        ("nowhere", &nameless, "default", true),
        ("empty", &nameless, "default", true),
    ] {
        asked.lock().unwrap().clear();
        let output = run_with(&["lint", "-", "--context", context], manifest, Some(&kubeconfig));
        let printed = format!("{context}: {}{}", text(&output.stdout), text(&output.stderr));
        assert_eq!(output.status.code(), Some(0), "{printed}");
        assert_eq!(printed.contains("is in the manifest that creates"), is_new, "{printed}");
        let asked = asked.lock().unwrap();
        let of = format!("/namespaces/{namespace}/");
        assert!(!asked.is_empty() && asked.iter().all(|path| path.contains(&of)), "{asked:?}\n{printed}");
    }
}

/// A SOCKS 5 or HTTP `CONNECT` proxy that forwards everything to one address, and records the requested targets.
fn proxy(to: String) -> (String, Arc<Mutex<Vec<String>>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let asked = Arc::new(Mutex::new(Vec::new()));
    let seen = asked.clone();
    let lead = move |mut client: TcpStream| -> std::io::Result<()> {
        let mut first = [0];
        client.read_exact(&mut first)?;
        if first == [5] {
            let mut greeting = [0; 2];
            client.read_exact(&mut greeting)?;
            client.write_all(&[5, 0])?;
            // Version, connect, reserved, a name, its length.
            let mut head = [0; 5];
            client.read_exact(&mut head)?;
            assert_eq!(head[..4], [5, 1, 0, 3], "the name is the proxy's to look up");
            let mut name = vec![0; usize::from(head[4]) + 2];
            client.read_exact(&mut name)?;
            let port = name.split_off(name.len() - 2);
            let port = u16::from_be_bytes([port[0], port[1]]);
            seen.lock().unwrap().push(format!("{}:{port}", String::from_utf8(name).unwrap()));
            client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0])?;
        } else {
            let mut head = first.to_vec();
            while !head.ends_with(b"\r\n\r\n") {
                client.read_exact(&mut first)?;
                head.extend(first);
            }
            let head = String::from_utf8(head).unwrap();
            let target = head.strip_prefix("CONNECT ").and_then(|rest| rest.split(' ').next()).unwrap();
            seen.lock().unwrap().push(target.to_owned());
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
        }
        let server = TcpStream::connect(&to)?;
        let (mut from, mut into) = (client.try_clone()?, server.try_clone()?);
        std::thread::spawn(move || std::io::copy(&mut from, &mut into));
        std::io::copy(&mut &server, &mut client)?;
        client.shutdown(std::net::Shutdown::Both)
    };
    // It ends with the test's process.
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let lead = lead.clone();
            std::thread::spawn(move || lead(client.unwrap()));
        }
    });
    (address, asked)
}

#[test]
fn the_plugin_takes_the_proxy_and_the_namespace_that_kubectl_would_take() {
    let site = json!({"apiVersion": "garage.rajsingh.info/v1beta2", "kind": "GarageCluster",
        "metadata": {"name": "site-a", "namespace": "default"}, "spec": {"replication": {"factor": 3}}});
    let path = "/apis/garage.rajsingh.info/v1beta2/namespaces/default/garageclusters/site-a";
    let (url, asked) = api_server(move |asked| (asked == path).then(|| ("200 OK", site.to_string())));
    let (address, through) = proxy(url.strip_prefix("http://").unwrap().to_owned());
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("config");
    let far = "http://api.example:8080";
    for (server, proxy, environment, way) in [
        (url.as_str(), None, &[][..], None),
        // Nothing listens there, so it must not be used.
        (&url, None, &[("HTTPS_PROXY", "http://127.0.0.1:9"), ("NO_PROXY", "*")], None),
        (&url, None, &[("https_proxy", "127.0.0.1:9")], None),
        (far, Some(format!("http://{address}")), &[("NO_PROXY", "*")], Some("api.example:8080")),
        (far, Some(format!("socks5://{address}")), &[], Some("api.example:8080")),
    ] {
        let written = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "one",
            "clusters": [{"name": "one", "cluster": {"server": server, "proxy-url": proxy}}],
            "users": [{"name": "one", "user": {}}],
            "contexts": [{"name": "one", "context": {"cluster": "one", "user": "one", "namespace": ""}}],
        });
        std::fs::write(&kubeconfig, written.to_string()).unwrap();
        asked.lock().unwrap().clear();
        through.lock().unwrap().clear();
        let mut command = Command::new(beside_the_program("kubectl-holdfast"));
        for name in ["HTTPS_PROXY", "https_proxy", "HTTP_PROXY", "http_proxy", "NO_PROXY", "no_proxy"] {
            command.env_remove(name);
        }
        command.env("KUBECONFIG", &kubeconfig).envs(environment.iter().copied()).args(["status", "site-a"]);
        let output = command.output().unwrap();
        let printed = format!("{server} {proxy:?}: {}{}", text(&output.stdout), text(&output.stderr));
        assert_eq!(output.status.code(), Some(0), "{printed}");
        assert!(printed.contains("default/site-a"), "{printed}");
        assert!(asked.lock().unwrap().iter().any(|asked| asked == path), "{printed}");
        assert_eq!(through.lock().unwrap().first().map(String::as_str), way, "{printed}");
    }
}

#[test]
fn what_cannot_be_read_has_an_exit_code_of_its_own_and_is_named_on_standard_error() {
    for args in [
        &["lint", "no-such-file.yaml"][..],
        &["convert", "-f", "no-such-file.yaml", "--to", "v1beta2"],
        &["lint", "-", "--context", "no-such-context"],
    ] {
        let output = run(args, "");
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(text(&output.stderr).contains("no-such-"), "{}", text(&output.stderr));
        assert!(output.stdout.is_empty());
    }
}

#[test]
fn a_file_that_is_no_text_is_named_with_the_place_of_its_first_such_byte() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("site.yaml");
    std::fs::write(&file, b"kind: GarageCluster\nzone: \xc3\xa9t\xe9\n").unwrap();
    let (file, folder) = (file.display().to_string(), folder.path().display().to_string());
    for args in [&["lint", &folder][..], &["lint", &file], &["convert", "-f", &file, "--to", "v1beta2"]] {
        let output = run(args, "");
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        let printed = text(&output.stderr);
        assert!(printed.contains(&format!("{file}: line 2 column 9: the byte 0xe9")), "{printed}");
    }
}

#[test]
fn convert_names_what_has_no_place_in_v1beta2_on_standard_error() {
    let old = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {name: edge, namespace: o}\nspec: {connectTo: {}, gateway: true, capacityReservePercent: 5}\n";
    let output = run(&["convert", "-f", "-", "--to", "v1beta2"], old);
    assert_eq!(output.status.code(), Some(0));
    assert!(!text(&output.stdout).contains("holdfast-carried"), "{}", text(&output.stdout));
    let printed = text(&output.stderr);
    assert!(
        printed.starts_with("-:1:1: GarageCluster edge: spec.capacityReservePercent is left out"),
        "{printed}"
    );
}

#[test]
fn convert_prints_nothing_when_one_document_cannot_be_converted_and_says_where() {
    let good = std::fs::read_to_string(fixtures().join("good-v1beta1.yaml")).unwrap();
    let damaged = std::fs::read_to_string(fixtures().join("bad-damaged-carrier.yaml")).unwrap();
    let output = run(&["convert", "-f", "-", "--to", "v1beta2"], &format!("{good}\n---\n{damaged}"));
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty(), "{}", text(&output.stdout));
    assert!(text(&output.stderr).contains("v1beta2-node-local-pools"), "{}", text(&output.stderr));
}

#[test]
fn convert_there_and_back_is_the_same_in_yaml_and_in_json() {
    let yaml = std::fs::read_to_string(fixtures().join("good-pool-cluster.yaml")).unwrap();
    let value: Value = serde_norway::from_str(&yaml).unwrap();
    let there = |input: &str, to: &str| {
        let output = run(&["convert", "-f", "-", "--to", to], input);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        text(&output.stdout)
    };
    let old = there(&yaml, "v1beta1");
    assert!(old.contains("garage.rajsingh.info/v1beta1") && !old.trim_start().starts_with('{'), "{old}");
    assert_eq!(serde_norway::from_str::<Value>(&there(&old, "v1beta2")).unwrap(), value);
    let old = there(&value.to_string(), "v1beta1");
    assert!(old.trim_start().starts_with('{'), "the output is in the input's format: {old}");
    assert_eq!(serde_json::from_str::<Value>(&there(&old, "v1beta2")).unwrap(), value);
}

/// kubectl reads `on` as a boolean, so its `replace` would send the other operator a value of the wrong type.
#[test]
fn crds_merge_keeps_another_operators_strings_as_strings_for_kubectl() {
    let ours = text(&run(&["crds"], "").stdout);
    let (_, theirs) = holdfast_crds::text::manifest::read(&ours);
    let mut theirs = theirs[0].content.as_ref().unwrap().to_value();
    let words = json!(["on", "off", "yes", "n", "1e3", "0x1f", "~", "012"]);
    let schema = &mut theirs["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    schema["properties"]["theirs"] = json!({"type": "string", "enum": words});
    for input in [theirs.to_string(), holdfast_crds::text::manifest::to_yaml(&theirs)] {
        let merged = run(&["crds", "merge", "-f", "-"], &input);
        assert_eq!(merged.status.code(), Some(0), "{}", text(&merged.stderr));
        let merged = text(&merged.stdout);
        // Read as kubectl reads it.
        let (_, read) = holdfast_crds::text::manifest::read(&merged);
        let read = read[0].content.as_ref().unwrap().to_value();
        let schema = &read["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
        assert_eq!(schema["properties"]["theirs"]["enum"], words);
    }
}

#[test]
fn crds_prints_no_conversion_unless_the_service_is_given() {
    let without = text(&run(&["crds"], "").stdout);
    assert_eq!(without.matches("kind: CustomResourceDefinition").count(), 5);
    assert!(!without.contains("\n  conversion:"), "what is in the cluster is left alone");
    let with = text(&run(&["crds", "--conversion-service", "ns/svc"], "").stdout);
    assert!(with.contains("strategy: Webhook") && !with.contains("caBundle"), "the bundle is injected");
    let wrong = run(&["crds", "--conversion-service", "svc"], "");
    assert_eq!(wrong.status.code(), Some(1));
    assert!(text(&wrong.stderr).contains("NAMESPACE/NAME"), "{}", text(&wrong.stderr));
}
