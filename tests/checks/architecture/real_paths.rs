//! Checks that our own code names each module by its folder. An old path in `compat` would hide who uses whom.

use std::path::Path;

use regex_lite::Regex;

/// The modules at which a crate re-exports those of earlier releases: its name, its folder, and the module.
const PARENTS: [(&str, &str, &str); 3] = [
    ("holdfast_crds", "crds/src", ""),
    ("holdfast_reconciler", "reconciler/src", ""),
    ("holdfast_reconciler", "reconciler/src", "site::"),
];

/// The functions that are defined or re-exported there.
const FUNCTIONS: [&str; 2] = ["awaits_new_templates", "empty_claim"];

/// The lowercase names that follow `parent`, also in a group such as `parent::{a, b::C}`.
fn children(source: &str, parent: &str) -> Vec<String> {
    static NESTED: std::sync::LazyLock<Regex> =
        std::sync::LazyLock::new(|| Regex::new(r"::\{[^}]*\}").unwrap());
    let mut found = Vec::new();
    for rest in source.split(parent).skip(1) {
        let list = match rest.strip_prefix('{') {
            Some(group) => NESTED.replace_all(group.split(';').next().unwrap(), ""),
            None => rest.split(',').next().unwrap().into(),
        };
        let names = list
            .split(',')
            .filter_map(|it| it.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next());
        found.extend(
            names.filter(|it| it.starts_with(char::is_lowercase) && *it != "self").map(str::to_owned),
        );
    }
    found
}

#[test]
fn the_names_after_a_path_are_found_alone_and_in_groups() {
    let source = "use crate::{self, a as x, b::{y, z}, C};\nfn f() { crate::d::e(g, h) }";
    assert_eq!(children(source, "crate::"), ["a", "b", "d"]);
}

#[test]
fn only_compat_and_its_test_use_the_paths_of_earlier_releases() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    for folder in ["certs", "crds", "reconciler", "src", "standalone", "terminal", "tests", "webhook"] {
        super::rust_files(&root.join(folder), &mut files);
    }
    let mut old = Vec::new();
    for file in &files {
        let module = file.strip_prefix(root).unwrap().with_extension("");
        if module.iter().any(|part| part == "compat" || part == "public_paths" || part == "target") {
            continue;
        }
        let source = std::fs::read_to_string(file).unwrap();
        for (name, folder, parent) in PARENTS {
            let path = format!("{}::{parent}", if module.starts_with(folder) { "crate" } else { name });
            for child in children(&source, &path).into_iter().filter(|it| !FUNCTIONS.contains(&it.as_str())) {
                let place = root.join(folder).join(parent.trim_end_matches(':')).join(&child);
                if !place.is_dir() && !place.with_extension("rs").is_file() {
                    old.push(format!("{}: {path}{child}", module.display()));
                }
            }
        }
    }
    assert_eq!(old, [""; 0], "name these modules by their folders");
}
