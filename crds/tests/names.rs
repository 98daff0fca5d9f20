//! Checks that the names shared with the cluster are defined only in `crds/src/names`, and that the chart uses them.
// The names are of this repository.
#![allow(clippy::case_sensitive_file_extension_comparisons, clippy::format_push_string)]

use std::path::{Path, PathBuf};

use holdfast_crds::names::annotation::{cluster, node};
use holdfast_crds::names::{PREFIX, kubernetes, label, tag};
use holdfast_crds::operations::requests::RequestKind;
use holdfast_crds::validate::Annotations;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Whether a rule reads this annotation: the view refuses it a second time.
fn is_validated(key: &str) -> bool {
    let mut seen = Annotations::default();
    seen.insert(key, "one".into());
    !seen.insert(key, "two".into())
}

/// A change that is not sent to the webhook is not validated when it is applied.
#[test]
fn the_chart_sends_every_annotation_that_a_rule_reads() {
    let chart = Path::new(ROOT).join("charts/garage-holdfast/templates/webhooks.yaml");
    let text = std::fs::read_to_string(chart).unwrap();
    let list = holdfast_crds::resources::reference::validated_annotations();
    let mut sent: Vec<&str> = list.lines().filter_map(|line| line.strip_prefix("- ")).collect();
    let mut validated: Vec<&str> = cluster::ALL.iter().copied().filter(|key| is_validated(key)).collect();
    // V24 reads this one only to permit a change of the factor, and the chart sends that change.
    validated.retain(|key| *key != cluster::PURGE_CLUSTER_LAYOUT);
    validated.retain(|key| RequestKind::of_key(key).is_none_or(|kind| kind.spec().check.is_some()));
    sent.sort_unstable();
    validated.sort_unstable();
    assert_eq!(sent, validated);
    let removal = "files/removal-annotations.yaml";
    assert!(text.contains(removal));
    let removal =
        std::fs::read_to_string(Path::new(ROOT).join("charts/garage-holdfast").join(removal)).unwrap();
    for key in node::ALL.iter().filter(|key| is_validated(key)) {
        assert!(text.contains(&format!("'{key}'")) || removal.contains(&format!("- {key}\n")), "{key}");
    }
}

/// The operator's source files, except those that only tests use.
fn sources(directory: &Path, out: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let for_tests = ["tests", "testing", "sim", "models", "names"].contains(&name.as_str())
            || name.ends_with("tests.rs")
            || name == "reference.rs";
        if for_tests {
            continue;
        }
        if path.is_dir() {
            sources(&path, out);
        } else if name.ends_with(".rs") {
            out.push(path);
        }
    }
}

/// The text of a file before its trailing test module.
fn without_tests(text: &str) -> &str {
    let tests = text.match_indices("#[cfg(test)]").find(|(at, _)| {
        let next = text[at + "#[cfg(test)]".len()..].trim_start().lines().next().unwrap_or_default();
        next.contains("mod ") && next.ends_with('{')
    });
    tests.map_or(text, |(at, _)| &text[..at])
}

/// The strings of a line of code. Good enough for names, which need no escapes.
fn strings(line: &str) -> impl Iterator<Item = &str> {
    line.split('"').skip(1).step_by(2)
}

/// A rename would miss a name that is repeated as a literal. Messages may spell names out.
#[test]
fn every_name_is_written_once() {
    let mut files = Vec::new();
    for folder in ["src", "crds/src", "webhook/src", "certs/src", "reconciler/src"] {
        sources(&Path::new(ROOT).join(folder), &mut files);
    }
    assert!(files.len() > 100, "{} files", files.len());
    let is_name = |text: &str| {
        let ours = text.strip_prefix(PREFIX).is_some_and(|rest| !rest.is_empty() && !rest.starts_with("v1"));
        ours || text.starts_with("app.kubernetes.io/")
            || text.starts_with(kubernetes::OUT_OF_SERVICE_TAINT)
            || tag::RESERVED.iter().any(|prefix| text.starts_with(prefix))
    };
    let mut found = String::new();
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        for (number, line) in without_tests(&text).lines().enumerate() {
            if line.trim_start().starts_with("//") {
                continue;
            }
            for name in strings(line).filter(|text| !text.contains(' ') && is_name(text)) {
                found += &format!("{}:{}: {name}\n", file.display(), number + 1);
            }
        }
    }
    assert!(found.is_empty(), "write these through holdfast_crds::names:\n{found}");
    assert!(is_name(label::APP_NAME) && is_name(cluster::OUT_OF_SERVICE) && is_name("tier:storage"));
}
