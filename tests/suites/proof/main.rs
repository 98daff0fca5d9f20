//! The proof on real Garage, with full or missing disks, nodes that are down, broken links, lost blocks, failing calls and killed
//! processes. It may report True only when the data is fully replicated.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod calls;
mod disks;
mod nodes;
mod real_times;
mod sites;

use std::process::ExitCode;

use holdfast_tests::bed;
use holdfast_tests::suite;
use holdfast_tests::test;

use calls::{
    a_proof_scans_each_node_once_and_shows_its_phases,
    a_proof_whose_leader_is_killed_in_every_stage_ends_true,
    every_kind_of_admin_call_of_a_proof_may_fail_before_or_after_it_was_processed,
};
use disks::{
    a_block_that_is_nowhere_gives_block_errors_until_it_is_back,
    a_data_disk_unmounted_under_garage_voids_the_proof_and_the_next_one_repairs_it,
    a_member_that_lost_its_metadata_is_replaced_and_keeps_its_blocks,
    a_site_whose_databases_are_gone_keeps_its_blocks_until_they_are_back,
    full_data_and_metadata_disks_are_named_and_fixed_before_it_is_true,
};
use nodes::{
    a_garage_restarted_in_every_stage_is_scanned_again_within_bounds,
    a_node_down_in_its_turn_is_deferred_its_peers_are_checked_again_and_it_is_finished_later,
    two_nodes_that_do_not_reach_each_other_are_never_true,
};
use real_times::a_proof_with_production_waits_succeeds_on_the_oldest_and_the_newest_garage;

/// If this is set, only the proof with production waits runs. It takes half an hour (`make soak`).
const REAL_TIMES: &str = "HOLDFAST_REAL_TIMES";

fn main() -> ExitCode {
    if std::env::var_os(REAL_TIMES).is_some() {
        let options = bed::Options { real_times: true, ..bed::Options::default() };
        let tests = vec![test!(a_proof_with_production_waits_succeeds_on_the_oldest_and_the_newest_garage)];
        return suite::run("proof", &options, tests);
    }
    suite::run_parallel(
        "proof",
        &bed::Options::default(),
        sites::AT_ONCE,
        vec![
            // The longest first.
            test!(a_garage_restarted_in_every_stage_is_scanned_again_within_bounds),
            test!(a_node_down_in_its_turn_is_deferred_its_peers_are_checked_again_and_it_is_finished_later),
            test!(full_data_and_metadata_disks_are_named_and_fixed_before_it_is_true),
            test!(a_block_that_is_nowhere_gives_block_errors_until_it_is_back),
            test!(a_data_disk_unmounted_under_garage_voids_the_proof_and_the_next_one_repairs_it),
            test!(two_nodes_that_do_not_reach_each_other_are_never_true),
            test!(a_member_that_lost_its_metadata_is_replaced_and_keeps_its_blocks),
            test!(a_site_whose_databases_are_gone_keeps_its_blocks_until_they_are_back),
            test!(every_kind_of_admin_call_of_a_proof_may_fail_before_or_after_it_was_processed),
            test!(a_proof_scans_each_node_once_and_shows_its_phases),
            test!(a_proof_whose_leader_is_killed_in_every_stage_ends_true),
        ],
    )
}
