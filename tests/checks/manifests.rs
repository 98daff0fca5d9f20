//! `lint` and `convert` read what a real kubectl reads, in any repository and within their limits.

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Output};

use holdfast_tests::bed::{assets, beside_the_program};
use serde_json::Value;

use crate::commands::{run, text};

const BUCKET: &str = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageBucket\nmetadata: {name: photos, namespace: objects}\nspec: {clusterRef: {name: site}}\n";
const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\n";
const CLUSTER: &str = "apiVersion: garage.rajsingh.info/v1beta1\nkind: GarageCluster\nmetadata: {name: site, namespace: objects}\n";
const CONVERT: [&str; 5] = ["convert", "--to", "v1beta2", "-f", "-"];

fn printed(output: &Output) -> String {
    text(&output.stdout) + &text(&output.stderr)
}

/// The objects that kubectl would send, or `None` if it refuses the stream.
fn as_kubectl_reads(kubectl: &Path, stream: &str) -> Option<Vec<Value>> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, stream).unwrap();
    let mut command = Command::new(kubectl);
    command.args(["patch", "--local", "--type=merge", "--patch={}", "--output=json", "--filename"]);
    let output = command.arg(file.path()).env("KUBECONFIG", "/dev/null").output().unwrap();
    let values = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    output.status.success().then(|| values.map(Result::unwrap).collect())
}

fn kubectl() -> Option<std::path::PathBuf> {
    holdfast_tests::chart::built(assets::control_plane("kubectl", assets::KUBERNETES)).unwrap()
}

/// The ends of a manifest.
const FORMS: &[&str] = &[
    "a: 1\n\t\nb: 2\n",
    "a: 1\n\t# note\nb: 2\n",
    "a:\n-\tb\n",
    "a:\tb\t# note\nc: |\n  d\n  \te\n",
    "a: {link: http://wiki/page?id=1}\n",
    "a: http://wiki/page?id=1\nb: {link: 'http://wiki/page?id=1', plain: http://wiki/page}\n",
    "a: \"b\\/c\"\n",
    "a: \"b\\\\/c\"\n",
    "a: [08, 0089, 010, 0o17, 0X1F, 0b11, -0x1, +1, 0, -0, 1_000, 3.0, 1e3, .5, 1., 1.10, 1e, 0x, 1:30, 2026-01-01, 9999999999]\n",
    "a: [inf, +inf, -nan, +-1, 0+1, _1, '.inf']\n",
    "a: .inf\n",
    "a: [yes, No, on, y, ~, 'yes', !!str 5, !!int '5', !!float 2, ! 5]\n",
    "a: !!int five\n",
    "a: !!binary |\n  aGVs\n  bG8=\n",
    "a: !!binary no\n",
    "a: !vault |\n  text\nb: !reference [c, d]\ne: !!map {f: g}\nh: !count 5\n",
    "a: {on: 1, n: 2, 010: 3, 1.50: 4, 'y': 5}\n",
    "a: {~: 1}\n",
    "a: &a {b: 1, c: 2}\nd: {!!merge <<: *a, b: 3}\ne: {b: 3, <<: *a}\nf: {<<: [{b: 4}, *a]}\ng: {'<<': *a}\n",
    "a: 1\na: 2\n",
    "a: &a 1\n---\nb: *a\n",
    "a: |\n  no line end",
    "a: |+\r\n  Windows\r\n\r\n--- # end\r\n",
    "a: 1\n...\n",
    "a: 1\n--- {}\n",
    "a: 1\n------\n",
    "a: \"\u{1b}\"\n",
];

#[test]
#[ignore = "ci: it starts kubectl thirty times"]
fn the_reader_agrees_with_kubectl() {
    let Some(kubectl) = kubectl() else { return };
    let json = r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "a": ["\/", "\ud83d\ude00", 3.0]}"#;
    let whole = [format!("%YAML 1.1\n---\n{CONFIG_MAP}"), format!("{json}\n\t{json}")];
    let mut wrong = Vec::new();
    for stream in FORMS.iter().map(|form| format!("{CONFIG_MAP}{form}")).chain(whole) {
        let documents = holdfast_crds::text::manifest::read(&stream).1;
        let ours: Option<Vec<Value>> =
            documents.into_iter().map(|it| Some(it.content.ok()?.to_value())).collect();
        let theirs = as_kubectl_reads(&kubectl, &stream);
        let is_accepted = run(&["lint", "-"], &stream).status.success();
        if ours != theirs || is_accepted != theirs.is_some() {
            wrong.push(format!("{stream:?}\n  lint: {is_accepted}\n  ours: {ours:?}\n  kubectl: {theirs:?}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn convert_keeps_the_values_that_kubectl_reads() {
    let Some(kubectl) = kubectl() else { return };
    let spec = "spec: {replicas: 3.0, podLabels: {on: '08', 'y': !!binary b24=},\n  storage: {metadata: &v {size: 1Gi}, data: {size: 500Gi, <<: *v}}}\n";
    let old = format!("{CLUSTER}{spec}---\n{CONFIG_MAP}data:\n  a: 1\n  a: |\n    no line end");
    let output = run(&CONVERT, &old);
    assert!(text(&output.stderr).contains("-:5:59: kubectl lets this << replace"), "{}", printed(&output));
    let [before, after] = [old, text(&output.stdout)].map(|it| as_kubectl_reads(&kubectl, &it).unwrap());
    let (flat, tier) = (&before[0]["spec"], &after[0]["spec"]["storage"]);
    assert_eq!(
        [&tier["replicas"], &tier["podLabels"], &tier["data"], &after[1]],
        [&flat["replicas"], &flat["podLabels"], &flat["storage"]["data"], &before[1]]
    );
}

#[test]
fn convert_joins_files_of_any_style_into_one_stream() {
    let Some(kubectl) = kubectl() else { return };
    let folder = tempfile::tempdir().unwrap();
    let json = r#"{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}"#;
    let mut args = ["convert", "--to", "v1beta2"].map(str::to_owned).to_vec();
    for (index, content) in [BUCKET, &json.repeat(2), &json.replace('"', "")].into_iter().enumerate() {
        let file = folder.path().join(index.to_string());
        std::fs::write(&file, content).unwrap();
        args.push(format!("--filename={}", file.display()));
    }
    let output = run(&args.iter().map(String::as_str).collect::<Vec<_>>(), "");
    assert_eq!(
        as_kubectl_reads(&kubectl, &text(&output.stdout)).map(|it| it.len()),
        Some(4),
        "{}",
        printed(&output)
    );
}

#[test]
fn lint_judges_our_objects_by_the_values_that_kubectl_sends() {
    let annotated =
        |value: &str| BUCKET.replace("{name: photos", &format!("{{annotations: {value}, name: photos"));
    for (manifest, code, words) in [
        (format!("{CLUSTER}spec: {{replicas: 3.0}}\n"), 0, "0 errors"),
        (annotated("{ticket: 0089}"), 1, "ticket is a number"),
        (annotated("{a: b, <<: {a: c}}"), 0, "warning: merge: kubectl lets this << replace the key \"a\""),
        (annotated("{a: b, a: c}"), 1, "given twice"),
        // Without `---`, kubectl applies only the ConfigMap.
        (format!("{BUCKET}{CONFIG_MAP}"), 1, "given twice"),
        (format!("{BUCKET}---\n{CONFIG_MAP}data: {{a: b, a: c}}\n"), 0, "0 errors"),
    ] {
        let output = run(&["lint", "-"], &manifest);
        assert!(
            output.status.code() == Some(code) && printed(&output).contains(words),
            "{manifest}{}",
            printed(&output)
        );
    }
}

#[test]
fn a_directory_may_hold_any_other_file_but_no_broken_manifest_of_ours() {
    let folder = tempfile::tempdir().unwrap();
    let lint = |name: &str, content: &[u8]| {
        std::fs::write(folder.path().join(name), content).unwrap();
        run(&["lint", "--fail-on-blockers", &folder.path().display().to_string()], "")
    };
    let template = lint("template.yaml", b"apiVersion: v1\nkind: Secret\n{{- if .Values.on }}\n");
    assert_eq!(template.status.code(), Some(3), "nothing was checked: {}", printed(&template));
    for (name, content) in [
        ("bucket.yaml", BUCKET.as_bytes()),
        (
            "mkdocs.yml",
            b"emoji: !!python/name:material.extensions.emoji.twemoji\nnav: [GarageBucket: page]\n",
        ),
        (".gitlab-ci.yml", b"a:\n  script: !reference [.setup, script]\nb: *included\n"),
        ("devcontainer.json", b"// See the manual.\n{\n  \"image\": \"a\", /* b */\n}\n"),
        ("latin-1.yaml", b"title: Gr\xf6\xdfe\n"),
        ("scene.yml", b"%YAML 1.1\n--- !u!1 &2\na: b\n"),
        ("binary.json", b"\x1f\x8b\x08\0\0"),
    ] {
        let output = lint(name, content);
        assert_eq!(output.status.code(), Some(0), "{name}: {}", printed(&output));
        assert!(
            printed(&output).contains("1 object of") && printed(&output).contains("1 warning"),
            "{}",
            printed(&output)
        );
    }
    let utf16: Vec<u8> = BUCKET.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (content, code) in [
        (format!("{BUCKET} indented: wrongly\n").into_bytes(), 1),
        (BUCKET.replace(": ", ":\u{a0}").replace("spec", "\tspec").into_bytes(), 1),
        (br#"{"kind":"GarageKey","metadata":{"#.to_vec(), 1),
        (utf16, 1),
        ([BUCKET.as_bytes(), b"# Gr\xf6\xdfe\n"].concat(), 2),
    ] {
        let output = lint("broken.yaml", &content);
        assert!(
            output.status.code() == Some(code) && printed(&output).contains("broken.yaml"),
            "{}",
            printed(&output)
        );
    }
}

/// Runs `lint` and `convert` with 1 GB of address space.
fn with_little_memory(stream: &str) -> [Output; 2] {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, stream).unwrap();
    [&["lint", "-"][..], &CONVERT].map(|args| {
        let mut command = Command::new("sh");
        command
            .args(["-c", "ulimit -v 1000000 && exec \"$@\"", "sh"])
            .arg(beside_the_program("garage-holdfast"));
        command.args(args).stdin(file.reopen().unwrap()).output().unwrap()
    })
}

#[test]
fn a_document_past_a_limit_gets_one_error_that_names_it() {
    let mut aliases = format!("a0: &a0 {}\n", "x".repeat(50_000));
    for level in 1..=5 {
        let _ = writeln!(aliases, "a{level}: &a{level} [{}]", format!("*a{}, ", level - 1).repeat(9));
    }
    for (form, words) in [
        (aliases, "the aliases expand to too much data (more than 100 times"),
        (format!("a: {}\n", "x".repeat(64 << 20)), "larger than 64 MiB"),
        (format!("a: {}\n", "[".repeat(5000)), "more than 100 levels"),
    ] {
        for output in with_little_memory(&format!("{CONFIG_MAP}{form}---\n{BUCKET}")) {
            assert_eq!(output.status.code(), Some(1), "{words}: {}", text(&output.stderr));
            assert_eq!(printed(&output).matches(words).count(), 1, "{}", printed(&output));
        }
    }
}

#[test]
#[ignore = "ci: the unoptimized program reads a million values twice"]
fn a_long_stream_and_a_large_mapping_are_read() {
    let mut stream = format!("{CONFIG_MAP}a: [{}]\n---\n", "1,".repeat(500)).repeat(2000);
    let _ = writeln!(stream, "{CONFIG_MAP}data:");
    for key in 0..100_000 {
        let _ = writeln!(stream, "  key-{key}: a");
    }
    let [lint, convert] = with_little_memory(&stream);
    assert!(text(&lint.stdout).contains("in 2001 documents: 0 errors"), "{:.500}", printed(&lint));
    assert!(text(&convert.stdout) == stream, "{}", text(&convert.stderr));
}
