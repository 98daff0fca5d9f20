//! Checks the direction of dependencies between crates: `src -> {webhook, reconciler, certs, terminal} -> crds`. The crates in the
//! middle never import each other, and `crds` does no I/O. `layers` checks the modules within the crates.

mod backends;
mod imports;
mod layers;
mod messages;
mod sleeps;
mod targets;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

fn metadata() -> Value {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["metadata", "--format-version", "1", "--no-deps"])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Direct normal and build dependencies of each workspace member, by name.
fn direct(metadata: &Value) -> BTreeMap<String, BTreeSet<String>> {
    metadata["packages"]
        .as_array()
        .unwrap()
        .iter()
        .map(|p| {
            let dependencies = p["dependencies"].as_array().unwrap().iter();
            let names = dependencies
                .filter(|d| d["kind"] != "dev")
                .map(|d| d["name"].as_str().unwrap().to_owned())
                .collect();
            (p["name"].as_str().unwrap().to_owned(), names)
        })
        .collect()
}

#[test]
fn crates_depend_on_each_other_in_one_direction_only() {
    let direct = direct(&metadata());
    let ours = |name: &str| -> Vec<&str> {
        direct[name].iter().map(String::as_str).filter(|d| direct.contains_key(*d)).collect()
    };
    assert_eq!(ours("holdfast-crds"), [""; 0]);
    for middle in ["holdfast-webhook", "holdfast-reconciler", "holdfast-certs", "holdfast-terminal"] {
        assert_eq!(ours(middle), ["holdfast-crds"], "{middle}");
    }
    assert_eq!(ours("holdfast-standalone"), ["holdfast-crds", "holdfast-reconciler", "holdfast-terminal"]);
    for (name, dependencies) in &direct {
        assert!(!dependencies.contains("holdfast-tests"), "{name} depends on the tests");
        if name != "holdfast-tests" {
            assert!(!dependencies.contains("garage-holdfast"), "{name} depends on the binary");
        }
    }
}

#[test]
fn the_typed_model_does_no_io() {
    let direct = direct(&metadata());
    for io in [
        "tokio",
        "futures",
        "reqwest",
        "hyper",
        "axum",
        "tower",
        "rustls",
        "http",
        "kube-client",
        "kube-runtime",
        "tracing",
        "prometheus-client",
        "rand",
        "clap",
    ] {
        assert!(!direct["holdfast-crds"].contains(io), "holdfast-crds depends on {io}");
    }
}

/// An unused dependency is still built, audited and updated.
#[test]
fn each_dependency_of_a_shipped_crate_is_used() {
    let metadata = metadata();
    let is_shipped = |name: &str| !["holdfast-tests", FEATURES].contains(&name);
    for (name, dependencies) in direct(&metadata).iter().filter(|(name, _)| is_shipped(name)) {
        let package = metadata["packages"].as_array().unwrap().iter().find(|p| p["name"] == name.as_str());
        let manifest = Path::new(package.unwrap()["manifest_path"].as_str().unwrap());
        let mut files = Vec::new();
        sources(&manifest.with_file_name("src"), &mut files);
        let text: String = files.iter().map(|file| std::fs::read_to_string(file).unwrap()).collect();
        for dependency in dependencies {
            let path = format!("{}::", dependency.replace('-', "_"));
            assert!(text.contains(&path), "{name} does not use {dependency}");
        }
    }
}

const FEATURES: &str = "holdfast-features";

/// Otherwise `cargo test -p CRATE` rebuilds dependencies with other features than `cargo test --workspace`.
#[test]
fn the_tests_of_every_crate_select_the_same_features() {
    let metadata = metadata();
    let direct = direct(&metadata);
    for package in metadata["packages"].as_array().unwrap().iter().filter(|p| p["name"] != FEATURES) {
        let dependencies = package["dependencies"].as_array().unwrap();
        let uses_it = dependencies.iter().any(|d| d["name"] == FEATURES && d["kind"] == "dev");
        assert!(uses_it, "{} needs {FEATURES} as a dev-dependency", package["name"]);
        for name in dependencies.iter().map(|d| d["name"].as_str().unwrap()) {
            let listed = direct.contains_key(name) || direct[FEATURES].contains(name);
            assert!(listed, "add {name} to tests/features/Cargo.toml");
        }
    }
}

/// Collects the sources below a folder, except test files, which may read their fixtures.
fn sources(directory: &Path, out: &mut Vec<PathBuf>) {
    rust_files(directory, out);
    out.retain(|path| !path.ends_with("tests.rs"));
}

fn rust_files(directory: &Path, out: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            rust_files(&path, out);
        } else if path.extension().is_some_and(|e| e == "rs") {
            out.push(path);
        }
    }
}

/// With unified features, a dependency on `kube` includes its client, so this test reads the sources instead.
#[test]
fn the_typed_model_names_no_client_no_clock_and_no_file() {
    let mut files = Vec::new();
    sources(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../crds/src")), &mut files);
    assert!(files.len() > 5);
    for file in files {
        let text = std::fs::read_to_string(&file).unwrap();
        for name in [
            "kube::Client",
            "kube::Api",
            "kube::client",
            "kube::api::Api",
            "kube::runtime",
            "std::fs",
            "std::net",
            "std::env",
            "std::process",
            "std::io::",
            "SystemTime::now",
            "Instant::now",
            "Timestamp::now",
            "Zoned::now",
            "tokio::",
        ] {
            let used = text.lines().any(|l| l.contains(name) && !l.trim_start().starts_with("//"));
            assert!(!used, "{} names {name}", file.display());
        }
    }
}
