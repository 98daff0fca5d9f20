//! Checks that the differences between the kinds of member stay in the `backend` folders.

use std::collections::BTreeSet;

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
        if own.is_none() && module.first().is_some_and(|top| top == "backend") {
            continue;
        }
        let other = paths.iter().find(|path| backend_of(path).is_some_and(|used| Some(used) != own));
        assert_eq!(other, None, "in {}", module.join("::"));
    }
}
