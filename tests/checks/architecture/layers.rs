//! Checks which modules may use which.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::{Imports, in_cycles};

/// The layers of the reconciler, lowest first. A module may use only the modules that are listed before it.
const LAYERS: [(&str, &[&str]); 5] = [
    ("what any controller needs", &["controller_runtime"]),
    ("access to Garage and Kubernetes", &["garage", "act", "site_objects::caches", "observe"]),
    (
        "running a site",
        &[
            "operations::layout_change",
            "operations::rollout",
            "site",
            "backend",
            "site_plan",
            "site_objects::load",
            "site_objects::node_interest",
        ],
    ),
    (
        "decisions",
        &[
            "operations::proof",
            "operations::health",
            "operations::content",
            "operations::last_check",
            "operations::disruption",
            "operations::conflicts",
            "operations::proof_input",
            "operations::transit",
            "operations::factor",
            "node_names",
            "status",
            "operations::maintenance",
            "operations::removal",
            "operations::rebuild",
            "site_requests",
            "operations::replace_disk",
            "buckets",
            "operations::rpc_secret",
            "operations::federation",
            "operations::gateways",
            "operations::off_site",
            "decision",
        ],
    ),
    ("controllers", &["controllers"]),
];

#[test]
fn each_module_of_the_reconciler_uses_only_those_listed_before_it() {
    let order: Vec<_> =
        LAYERS.iter().flat_map(|(layer, modules)| modules.iter().map(move |m| (*m, *layer))).collect();
    let position = |path: &[String]| {
        let path = path.join("::") + "::";
        order.iter().position(|(known, _)| path.starts_with(&format!("{known}::")))
    };
    // `testing` is not part of the operator.
    let is_layered = |path: &[String]| path.first().is_some_and(|first| first != "testing");
    let mut upwards = BTreeSet::new();
    for (module, paths) in Imports::of_the_reconciler().0.iter().filter(|(module, _)| is_layered(module)) {
        for path in paths.iter().filter(|path| is_layered(path) && path[0].starts_with(char::is_lowercase)) {
            let [own, used] = [module, path].map(|it| {
                position(it).unwrap_or_else(|| panic!("add the module of {} to LAYERS", it.join("::")))
            });
            if used > own {
                upwards.insert(format!("{:?} uses {:?}", order[own], order[used]));
            }
        }
    }
    assert_eq!(upwards, BTreeSet::new());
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
    for parent in controllers.iter().chain(&site).map(String::as_str).chain([
        "operations::maintenance",
        "controller_runtime",
        "site",
    ]) {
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
        assert!(
            !std::fs::read_to_string(&file).unwrap().contains("holdfast_standalone"),
            "{}",
            file.display()
        );
    }
}
