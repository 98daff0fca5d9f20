//! Finds which module of a crate uses which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// A path from the root of its crate, such as `["maintenance", "hold"]`.
pub type Module = Vec<String>;

/// Each module of a crate with the paths that it names. Tests and comments are left out.
pub struct Imports(pub BTreeMap<Module, BTreeSet<Module>>);

impl Imports {
    /// Reads the crate in this folder of the repository.
    pub fn of(folder: &str) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder).join("src");
        let mut files = Vec::new();
        crate::sources(&root, &mut files);
        let mut modules = BTreeMap::new();
        for file in files {
            let relative = file.strip_prefix(&root).unwrap().with_extension("");
            let mut module: Module = relative.iter().map(|part| part.to_str().unwrap().to_owned()).collect();
            module.pop_if(|last| last == "mod" || last == "lib");
            if module.iter().any(|part| ["tests", "testing", "bin"].contains(&part.as_str())) {
                continue;
            }
            let paths = paths_in(&module, &std::fs::read_to_string(&file).unwrap());
            modules.insert(module, paths);
        }
        assert!(modules.len() > 3, "{folder}");
        Self(modules)
    }

    /// For each direct child of `parent`, the siblings that it or its submodules use. Use `""` for the root of the crate.
    pub fn among_children_of(&self, parent: &str) -> BTreeMap<&str, BTreeSet<&str>> {
        let parent: Module = parent.split_terminator("::").map(str::to_owned).collect();
        let child = |path| child_of(&parent, path);
        let children: BTreeSet<&str> = self.0.keys().filter_map(child).collect();
        assert!(!children.is_empty(), "{parent:?} has no modules");
        let mut uses: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (module, paths) in &self.0 {
            let Some(own) = child(module) else { continue };
            let siblings =
                paths.iter().filter_map(child).filter(|used| *used != own && children.contains(used));
            uses.entry(own).or_default().extend(siblings);
        }
        uses
    }
}

fn child_of<'a>(parent: &[String], path: &'a Module) -> Option<&'a str> {
    path.strip_prefix(parent)?.first().map(String::as_str)
}

/// The modules that are part of a cycle, or lie between two cycles.
pub fn in_cycles<'a>(mut uses: BTreeMap<&'a str, BTreeSet<&'a str>>) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    loop {
        let before = uses.clone();
        uses.retain(|module, used| {
            used.retain(|other| before.contains_key(other));
            !used.is_empty() && before.values().any(|others| others.contains(module))
        });
        if uses == before {
            return uses;
        }
    }
}

/// Every path that starts with `crate::` or `super::` in the source of `module`.
fn paths_in(module: &[String], source: &str) -> BTreeSet<Module> {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code: Vec<_> = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let code = code.join("\n");
    let mut paths = BTreeSet::new();
    for start in ["crate::", "super::"] {
        for (at, _) in code.match_indices(start).filter(|(at, _)| !code[..*at].ends_with("::")) {
            expand(&code[at..], module.to_vec(), &mut paths);
        }
    }
    paths
}

/// Reads one path or group from the start of `text`, and returns what follows it.
fn expand<'a>(text: &'a str, mut path: Module, out: &mut BTreeSet<Module>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = expand(rest, path.clone(), out);
            // This skips `as name`.
            let end = rest.find([',', '}']).unwrap();
            if rest[end..].starts_with('}') {
                return &rest[end + 1..];
            }
            rest = &rest[end + 1..];
        }
    }
    let (word, rest) =
        text.split_at(text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len()));
    match word {
        "crate" => path.clear(),
        "super" => drop(path.pop()),
        "self" | "" => {}
        name => path.push(name.to_owned()),
    }
    if let Some(rest) = rest.strip_prefix("::") {
        return expand(rest, path, out);
    }
    if !word.is_empty() {
        out.insert(path);
    }
    rest
}

#[test]
fn a_path_is_found_however_it_is_written() {
    let source = "use crate::{\n    site::{self, gate as g},\n    proof,\n};\nuse super::super::keep;\n// crate::comment\n\
                  fn f() { super::facts::read() }\n#[cfg(test)]\nmod tests { use crate::testing; }";
    let module = ["maintenance", "hold", "end"].map(str::to_owned);
    let found: Vec<_> = paths_in(&module, source).iter().map(|path| path.join("::")).collect();
    assert_eq!(found, ["maintenance::hold::facts::read", "maintenance::keep", "proof", "site", "site::gate"]);
}

#[test]
fn a_cycle_is_found_and_a_chain_is_not() {
    let graph = |edges: &[(&'static str, &'static str)]| {
        edges.iter().map(|(from, to)| (*from, [*to].into())).collect()
    };
    assert_eq!(in_cycles(graph(&[("a", "b"), ("b", "c"), ("c", "d")])), graph(&[]));
    assert_eq!(in_cycles(graph(&[("a", "b"), ("b", "c"), ("c", "b")])), graph(&[("b", "c"), ("c", "b")]));
}
