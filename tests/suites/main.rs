//! The cluster suites, in one program. [`suite::main`] describes how to select one.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod access;
mod admission;
mod agent;
mod bed;
mod buckets;
mod catch_up;
mod cert_manager;
mod claims;
mod clients;
mod content;
mod defaults;
mod disk_failures;
mod disk_watch;
mod factor;
mod federation;
mod federation_turns;
mod flux;
mod gateways;
mod kubelet;
mod kubelet_claims;
mod kubelet_copies;
mod kubelet_migrate;
#[cfg(feature = "simulation")]
mod model;
mod operate;
mod ordinary;
mod proof;
mod protection;
mod refill;
mod refill_speed;
mod removal;
mod replace_disk;
mod restore;
mod rolling_rebuild;
mod rollouts;
mod service;
mod service_faults;
mod site;
mod small_site;
mod smoke;
mod snapshots;
mod soak;
mod standalone;
mod steps;
mod successor;
mod traffic;
mod transit;
mod unverified_hold;
mod upgrade;
mod writes;

use std::process::ExitCode;

use holdfast_tests::suite::{self, Suite};

/// `make ci` starts them in this order. Those that count as two clusters come first, so that no place stays free while they wait for
/// a second one. The longest follow, so that none runs alone at the end.
fn suites() -> Vec<(&'static str, Suite)> {
    vec![
        ("smoke", smoke::suite()),
        ("admission", admission::suite()),
        ("federation", federation::suite()),
        ("federation_turns", federation_turns::suite()),
        ("kubelet_claims", kubelet_claims::suite()),
        ("replace_disk", replace_disk::suite()),
        ("operate", operate::suite()),
        ("kubelet_migrate", kubelet_migrate::suite()),
        ("rollouts", rollouts::suite()),
        ("restore", restore::suite()),
        ("buckets", buckets::suite()),
        ("protection", protection::suite()),
        ("factor", factor::suite()),
        ("service_faults", service_faults::suite()),
        ("removal", removal::suite()),
        ("small_site", small_site::suite()),
        ("access", access::suite()),
        ("site", site::suite()),
        ("content", content::suite()),
        ("rolling_rebuild", rolling_rebuild::suite()),
        ("flux", flux::suite()),
        ("standalone", standalone::suite()),
        ("refill", refill::suite()),
        ("service", service::suite()),
        ("traffic", traffic::suite()),
        ("kubelet_unattended", kubelet_claims::unattended()),
        ("ordinary", ordinary::suite()),
        ("writes", writes::suite()),
        ("kubelet", kubelet::suite()),
        ("kubelet_defaults", defaults::suite()),
        ("kubelet_disks", disk_watch::with_failures()),
        ("kubelet_full", disk_watch::without_a_failure()),
        ("kubelet_copies", kubelet_copies::suite()),
        ("agent", agent::suite()),
        ("bed", bed::suite()),
        ("cert_manager", cert_manager::suite()),
        ("claims", claims::suite()),
        ("clients", clients::suite()),
        ("disk_failures", disk_failures::suite()),
        ("gateways", gateways::suite()),
        ("proof", proof::suite()),
        ("refill_speed", refill_speed::suite()),
        ("snapshots", snapshots::suite()),
        ("soak", soak::suite()),
        ("upgrade", upgrade::suite()),
        ("unverified_hold", unverified_hold::suite()),
        ("buckets_benchmark", buckets::benchmark()),
        ("tenants_benchmark", buckets::tenants_benchmark()),
        ("kubelet_stateful_set", kubelet_migrate::stateful_set::suite()),
        ("kubelet_migrate_federated", kubelet_migrate::federated::suite()),
        ("catch_up", catch_up::suite()),
        ("catch_up_withheld", catch_up::withheld()),
        ("catch_up_large", catch_up::large()),
        ("kubelet_reboots", catch_up::reboots::suite()),
        ("federation_loss", federation_turns::loss::suite()),
        ("federation_changes", federation_turns::changes::suite()),
        ("successor", successor::suite()),
        ("transit", transit::suite()),
        ("successor_large", successor::large()),
        ("pool_rollouts", rollouts::on_a_pool()),
        ("production_waits", proof::with_production_waits()),
        ("standalone_long_queue", standalone::long_queue()),
        ("standalone_sizes", standalone::sizes()),
        #[cfg(feature = "simulation")]
        ("model", model::suite()),
    ]
}

fn main() -> ExitCode {
    standalone::command().unwrap_or_else(|| suite::main(suites()))
}
