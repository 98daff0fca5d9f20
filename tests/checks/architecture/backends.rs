//! Checks that the differences between the kinds of member stay in the `backend` folders.

use std::collections::BTreeSet;
use std::path::Path;

use regex_lite::Regex;

use super::imports::Imports;

/// This also keeps the backends from using each other.
#[test]
fn only_the_shared_files_of_the_backend_module_name_a_particular_backend() {
    let imports = Imports::of_the_reconciler();
    let in_folders = imports.0.keys().filter(|module| module.len() > 2 && module[0] == "backend");
    let backends: BTreeSet<&[String]> = in_folders.map(|module| &module[..2]).collect();
    assert!(backends.len() >= 2, "{backends:?}");
    let backend_of = |path: &[String]| backends.iter().find(|backend| path.starts_with(backend));
    for (module, paths) in &imports.0 {
        let own = backend_of(module);
        // `compat` is outside of the layers: it re-exports the paths of earlier releases.
        if own.is_none() && module.first().is_some_and(|top| top == "backend" || top == "compat") {
            continue;
        }
        let other = paths.iter().find(|path| backend_of(path).is_some_and(|used| Some(used) != own));
        assert_eq!(other, None, "in {}", module.join("::"));
    }
}

/// Imports do not show these, so the source is searched for the ways to tell the kind from a member's name.
#[test]
fn fewer_than_ten_lines_outside_of_the_backends_ask_for_the_kind_of_a_member() {
    let asks = Regex::new(
        r"\.(typed|garage_node|fixed_node)\(\)|MemberName::(typed|garage_node|fixed_node)|\.pool(\.as_str\(\))?\.is_empty\(\)",
    )
    .unwrap();
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let mut files = Vec::new();
    for folder in ["crds/src", "reconciler/src", "src", "standalone/src", "terminal/src", "webhook/src"] {
        super::sources(&root.join(folder), &mut files);
    }
    let (mut inside, mut outside) = (0, Vec::new());
    for file in files {
        let module = file.strip_prefix(root).unwrap().with_extension("");
        let is_in = |folders: &[&str]| module.iter().any(|part| folders.iter().any(|folder| part == *folder));
        let source = std::fs::read_to_string(&file).unwrap();
        let lines = source
            .lines()
            .take_while(|line| !line.ends_with("mod tests {"))
            .filter(|line| asks.is_match(line));
        if is_in(&["backend", "ids"]) {
            inside += lines.count();
        } else if !is_in(&["tests", "testing", "compat"]) {
            outside.extend(lines.map(|line| format!("{}: {}", module.display(), line.trim())));
        }
    }
    assert!(inside > 0, "the search finds nothing");
    assert!(outside.len() < 10, "ask the member's backend instead: {outside:#?}");
    assert_eq!(outside.iter().find(|line| line.starts_with("reconciler/src/operations/maintenance")), None);
}
