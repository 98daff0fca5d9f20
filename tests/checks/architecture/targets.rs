//! Checks that every file of tests is built. Cargo does not discover them, so an undeclared file would be ignored silently.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use syn::{Expr, ExprLit, Item, ItemMod, Lit};

/// The root file of each test target of the workspace.
fn test_targets() -> Vec<PathBuf> {
    let metadata = super::metadata();
    let targets =
        metadata["packages"].as_array().unwrap().iter().flat_map(|p| p["targets"].as_array().unwrap());
    targets.filter(|t| t["kind"][0] == "test").map(|t| t["src_path"].as_str().unwrap().into()).collect()
}

fn path_attribute(module: &ItemMod) -> Option<String> {
    let attribute = module.attrs.iter().find(|attribute| attribute.path().is_ident("path"))?;
    match &attribute.meta.require_name_value().ok()?.value {
        Expr::Lit(ExprLit { lit: Lit::Str(path), .. }) => Some(path.value()),
        _ => None,
    }
}

/// Collects `file` and the files of its modules, which are in `folder` unless they have a `path` attribute.
fn module_files(file: &Path, folder: &Path, out: &mut BTreeSet<PathBuf>) {
    out.insert(file.canonicalize().unwrap());
    for item in syn::parse_file(&std::fs::read_to_string(file).unwrap()).unwrap().items {
        let Item::Mod(module @ ItemMod { content: None, .. }) = item else { continue };
        if let Some(path) = path_attribute(&module) {
            let child = file.parent().unwrap().join(path);
            module_files(&child, child.parent().unwrap(), out);
        } else {
            let folder = folder.join(module.ident.to_string());
            let child = [folder.with_extension("rs"), folder.join("mod.rs")].into_iter().find(|c| c.exists());
            module_files(&child.unwrap(), &folder, out);
        }
    }
}

#[test]
fn every_file_of_a_check_or_a_suite_belongs_to_a_test_target() {
    let mut built = BTreeSet::new();
    for root in test_targets() {
        module_files(&root, root.parent().unwrap(), &mut built);
    }
    let mut files = Vec::new();
    for folder in ["checks", "suites", "../crds/tests", "../webhook/tests"] {
        super::rust_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut files);
    }
    assert!(files.len() > 50);
    files.retain(|file| !built.contains(&file.canonicalize().unwrap()));
    assert!(files.is_empty(), "declare {files:?} with `mod`");
}
