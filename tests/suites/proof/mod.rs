//! The proof on real Garage, with full or missing disks, nodes that are down, broken links, lost blocks, failing calls and killed
//! processes. It may report True only when the data is fully replicated.

mod calls;
mod disks;
mod nodes;
mod real_times;
mod sites;

use holdfast_tests::bed;
use holdfast_tests::suite::Suite;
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

/// The proof with production waits, which takes half an hour.
pub(crate) fn with_production_waits() -> Suite {
    let options = bed::Options { real_times: true, ..bed::Options::default() };
    let test = test!(Soak, a_proof_with_production_waits_succeeds_on_the_oldest_and_the_newest_garage);
    Suite::sequence(options, vec![test])
}

pub(crate) fn suite() -> Suite {
    Suite::parallel(
        bed::Options::default(),
        sites::AT_ONCE,
        vec![
            // The longest first.
            test!(Soak, a_garage_restarted_in_every_stage_is_scanned_again_within_bounds),
            test!(
                Soak,
                a_node_down_in_its_turn_is_deferred_its_peers_are_checked_again_and_it_is_finished_later
            ),
            test!(Soak, full_data_and_metadata_disks_are_named_and_fixed_before_it_is_true),
            test!(Soak, a_block_that_is_nowhere_gives_block_errors_until_it_is_back),
            test!(Soak, a_data_disk_unmounted_under_garage_voids_the_proof_and_the_next_one_repairs_it),
            test!(Soak, two_nodes_that_do_not_reach_each_other_are_never_true),
            test!(Soak, a_member_that_lost_its_metadata_is_replaced_and_keeps_its_blocks),
            test!(Soak, a_site_whose_databases_are_gone_keeps_its_blocks_until_they_are_back),
            test!(Soak, every_kind_of_admin_call_of_a_proof_may_fail_before_or_after_it_was_processed),
            test!(Soak, a_proof_scans_each_node_once_and_shows_its_phases),
            test!(Soak, a_proof_whose_leader_is_killed_in_every_stage_ends_true),
        ],
    )
}
