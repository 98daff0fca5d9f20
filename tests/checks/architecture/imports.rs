//! Finds which module of a crate uses which.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use proc_macro2::TokenTree;
use syn::parse::{ParseStream, Parser as _};
use syn::visit::{self, Visit};
use syn::{Attribute, Ident, ItemMod, ItemUse, LitStr, Macro, MetaList, UseTree};

/// A path from the root of its crate, such as `["operations", "proof"]`.
pub(crate) type Module = Vec<String>;

/// Each module of a crate with the paths that it names. Tests and comments are left out.
pub(crate) struct Imports(pub BTreeMap<Module, BTreeSet<Module>>);

impl Imports {
    /// Those of the reconciler, which several tests need and which take seconds to parse.
    pub(crate) fn of_the_reconciler() -> &'static Self {
        static RECONCILER: std::sync::LazyLock<Imports> =
            std::sync::LazyLock::new(|| Imports::of("reconciler"));
        &RECONCILER
    }

    /// Reads the crate in this folder of the repository.
    pub(crate) fn of(folder: &str) -> Self {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(folder).join("src");
        let mut files = Vec::new();
        super::sources(&root, &mut files);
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
    pub(crate) fn among_children_of(&self, parent: &str) -> BTreeMap<&str, BTreeSet<&str>> {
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
pub(crate) fn in_cycles<'a>(
    mut uses: BTreeMap<&'a str, BTreeSet<&'a str>>,
) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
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
    let file = syn::parse_file(source).unwrap_or_else(|error| panic!("{}: {error}", module.join("::")));
    let mut collector = PathCollector { module: module.to_vec(), paths: BTreeSet::new() };
    collector.visit_file(&file);
    collector.paths
}

struct PathCollector {
    /// The module that is being visited, which may be an inline one.
    module: Module,
    paths: BTreeSet<Module>,
}

impl PathCollector {
    fn record(&mut self, segments: &[&Ident]) {
        // A single segment is a visibility, such as `pub(super)`.
        if !matches!(segments, [first, _, ..] if *first == "crate" || *first == "super") {
            return;
        }
        let mut path = self.module.clone();
        for segment in segments {
            match segment.to_string().as_str() {
                "crate" => path.clear(),
                "super" => drop(path.pop()),
                "self" => {}
                name => path.push(name.to_owned()),
            }
        }
        self.paths.insert(path);
    }

    fn record_use(&mut self, prefix: &[&Ident], tree: &UseTree) {
        let with = |segment| [prefix, &[segment]].concat();
        match tree {
            UseTree::Path(path) => self.record_use(&with(&path.ident), &path.tree),
            UseTree::Name(name) => self.record(&with(&name.ident)),
            UseTree::Rename(rename) => self.record(&with(&rename.ident)),
            UseTree::Glob(_) => self.record(prefix),
            UseTree::Group(group) => group.items.iter().for_each(|item| self.record_use(prefix, item)),
        }
    }

    /// Searches the arguments of a macro or an attribute, which have no fixed syntax.
    fn scan(&mut self, input: ParseStream) -> syn::Result<()> {
        while !input.is_empty() {
            if input.fork().parse::<ItemUse>().is_ok() {
                self.visit_item_use(&input.parse()?);
            } else if input.fork().parse::<syn::ExprPath>().is_ok() {
                self.visit_expr_path(&input.parse()?);
            } else if input.peek(LitStr) {
                // Such as `#[serde(with = "crate::clock")]`.
                if let Ok(path) = input.parse::<LitStr>()?.parse() {
                    self.visit_path(&path);
                }
            } else if let TokenTree::Group(group) = input.parse()? {
                (|inner: ParseStream| self.scan(inner)).parse2(group.stream())?;
            }
        }
        Ok(())
    }
}

impl Visit<'_> for PathCollector {
    fn visit_item_mod(&mut self, item: &ItemMod) {
        if !item.attrs.iter().any(is_cfg_test) {
            self.module.push(item.ident.to_string());
            visit::visit_item_mod(self, item);
            self.module.pop();
        }
    }

    fn visit_item_use(&mut self, item: &ItemUse) {
        self.record_use(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &syn::Path) {
        self.record(&path.segments.iter().map(|segment| &segment.ident).collect::<Vec<_>>());
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, invocation: &Macro) {
        self.visit_path(&invocation.path);
        invocation.parse_body_with(|input: ParseStream| self.scan(input)).unwrap();
    }

    fn visit_meta_list(&mut self, list: &MetaList) {
        list.parse_args_with(|input: ParseStream| self.scan(input)).unwrap();
    }
}

pub(super) fn is_cfg_test(attribute: &Attribute) -> bool {
    attribute.path().is_ident("cfg") && attribute.parse_args::<Ident>().is_ok_and(|option| option == "test")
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
fn a_path_is_found_in_macros_attributes_and_inline_modules() {
    for (source, expected) in [
        (r#"fn f() { json!({ "a": [crate::site::read::<u8>()] }) }"#, "site::read"),
        ("fn f() { assert!(crate::site::MAX < 3) }", "site::MAX"),
        ("macro_rules! m { () => { $crate::site::read() } }", "site::read"),
        ("m! { use crate::{site::gate}; }", "site::gate"),
        ("crate::site::m!();", "site::m"),
        (r#"struct S(#[serde(with = "crate::clock")] u8);"#, "clock"),
        ("pub(super) type T = Vec<crate::site::Member>;", "site::Member"),
        ("use crate::site::*;", "site"),
        ("mod inner { use super::facts; }", "proof::facts"),
        ("#[cfg(test)]\nmod tests {}\nuse crate::site;", "site"),
    ] {
        let found: Vec<_> =
            paths_in(&["proof".to_owned()], source).iter().map(|path| path.join("::")).collect();
        assert_eq!(found, [expected], "{source}");
    }
}

#[test]
fn a_cycle_is_found_and_a_chain_is_not() {
    let graph = |edges: &[(&'static str, &'static str)]| {
        edges.iter().map(|(from, to)| (*from, [*to].into())).collect()
    };
    assert_eq!(in_cycles(graph(&[("a", "b"), ("b", "c"), ("c", "d")])), graph(&[]));
    assert_eq!(in_cycles(graph(&[("a", "b"), ("b", "c"), ("c", "b")])), graph(&[("b", "c"), ("c", "b")]));
}
