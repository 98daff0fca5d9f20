//! Checks which modules may use which.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::{Imports, in_cycles};

/// The layers of the reconciler, lowest first. A module may use only the modules that are listed before it.
const LAYERS: [(&str, &[&str]); 5] = [
    ("utilities", &["spans", "clock", "requeue", "status_merge", "finalizers", "lease", "admission"]),
    ("access to Garage and Kubernetes", &["garage", "act", "caches", "observe"]),
    ("running a site", &["rollout", "site", "backend", "site_plan", "load"]),
    (
        "decisions",
        &[
            "proof",
            "health",
            "content",
            "last_check",
            "disruption",
            "conflicts",
            "proof_input",
            "factor",
            "node_names",
            "status",
            "maintenance",
            "removal",
            "rebuild",
            "client",
            "replace_disk",
            "buckets",
            "rpc_secret",
            "federation",
            "gateways",
        ],
    ),
    ("controllers", &["controllers"]),
];

#[test]
fn each_module_of_the_reconciler_uses_only_those_listed_before_it() {
    let order: Vec<_> =
        LAYERS.iter().flat_map(|(layer, modules)| modules.iter().map(move |m| (*m, *layer))).collect();
    let position = |module: &str| {
        let found = order.iter().position(|(known, _)| *known == module);
        found.unwrap_or_else(|| panic!("add the module {module} to LAYERS"))
    };
    let imports = Imports::of_the_reconciler();
    let mut upwards = Vec::new();
    // `compat` uses everything, and modules re-export its items at their old paths.
    for (module, uses) in imports.among_children_of("").into_iter().filter(|(module, _)| *module != "compat")
    {
        let own = position(module);
        for used in uses.into_iter().filter(|used| *used != "compat").map(position).filter(|used| *used > own)
        {
            upwards.push(format!("{module} ({}) uses {} ({})", order[own].1, order[used].0, order[used].1));
        }
    }
    assert_eq!(upwards, [""; 0]);
}

/// They are re-exported at the root of the crate, where they would bypass the check above.
#[test]
fn the_reconciler_does_not_use_its_own_old_paths() {
    let old =
        ["controller", "hold", "operate", "pace", "pool", "reading", "refill", "service", "serviced", "sim"];
    for (module, paths) in &Imports::of_the_reconciler().0 {
        let found = paths.iter().find(|path| path.first().is_some_and(|first| old.contains(&first.as_str())));
        assert_eq!(found, None, "in {}", module.join("::"));
    }
}

#[test]
fn controllers_share_only_the_context_and_the_admin_api() {
    let shared = ["admin", "context"];
    for (module, uses) in Imports::of_the_reconciler().among_children_of("controllers") {
        assert_eq!(
            uses.iter().find(|used| !shared.contains(used)),
            None,
            "controllers::{module} uses a controller"
        );
    }
}

#[test]
fn the_modules_of_a_controller_of_maintenance_of_site_of_validate_and_of_certs_form_no_cycle() {
    let reconciler = Imports::of_the_reconciler();
    let in_controllers = reconciler.0.keys().filter(|module| module.len() == 3 && module[0] == "controllers");
    let controllers: BTreeSet<_> = in_controllers.map(|module| module[..2].join("::")).collect();
    assert!(controllers.contains("controllers::cluster"));
    let in_site = reconciler.0.keys().filter(|module| module.len() == 3 && module[0] == "site");
    let site: BTreeSet<_> = in_site.map(|module| module[..2].join("::")).collect();
    assert!(site.contains("site::members"));
    for parent in controllers.iter().chain(&site).map(String::as_str).chain(["maintenance", "site"]) {
        assert_eq!(in_cycles(reconciler.among_children_of(parent)), BTreeMap::new(), "in {parent}");
    }
    assert_eq!(in_cycles(Imports::of("certs").among_children_of("")), BTreeMap::new(), "in certs");
    assert_eq!(in_cycles(Imports::of("crds").among_children_of("validate")), BTreeMap::new(), "in validate");
}

/// The plugin shares a package with the operator, so Cargo does not enforce this.
#[test]
fn the_plugin_does_not_use_the_standalone_commands() {
    let mut files = Vec::new();
    super::sources(std::path::Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../src/plugin")), &mut files);
    assert!(files.len() > 5);
    for file in files {
        assert!(!std::fs::read_to_string(&file).unwrap().contains("holdfast_alone"), "{}", file.display());
    }
}

/// `site` re-exports them, where they would bypass the check for cycles.
#[test]
fn the_modules_of_site_do_not_use_its_old_paths() {
    let imports = Imports::of_the_reconciler();
    let children = imports.among_children_of("site");
    let is_old = |path: &[String]| match path {
        [site, name, ..] => {
            site == "site" && name.starts_with(char::is_lowercase) && !children.contains_key(name.as_str())
        }
        _ => false,
    };
    for (module, paths) in
        imports.0.iter().filter(|(module, _)| module.first().is_some_and(|first| first == "site"))
    {
        assert_eq!(paths.iter().find(|path| is_old(path)), None, "in {}", module.join("::"));
    }
}
