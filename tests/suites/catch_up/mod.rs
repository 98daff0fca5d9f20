//! `spec.catchUp: Evidence` with the production waits and the default timeouts. Each test has a site of its own, and prints its
//! times after the word `measured`.

mod fixture;
mod proofs;
pub(crate) mod reboots;
mod restarts;
mod withheld;

use holdfast_tests::suite::Suite;
use holdfast_tests::{bed, test};

fn options() -> bed::Options {
    bed::Options { real_times: true, ..bed::Options::default() }
}

/// The sites wait for nearly all of their time, so they run together.
pub(crate) fn suite() -> Suite {
    Suite::parallel(
        options(),
        8,
        vec![
            test!(Soak, proofs::a_proof_waits_for_missing_files_on_the_newest_garage),
            test!(Soak, proofs::a_proof_waits_for_missing_files_on_the_oldest_garage),
            test!(Soak, proofs::a_missed_multipart_upload_keeps_the_wait),
            test!(Soak, proofs::a_missed_k2v_item_keeps_the_wait),
            test!(Soak, restarts::a_new_version_is_rolled_out_under_writes_with_its_snapshots),
            test!(Soak, restarts::the_next_member_stops_only_after_a_gateway_has_reconnected),
            test!(Soak, restarts::the_next_member_stops_after_one_sync_on_the_newest_garage),
            test!(Soak, restarts::the_next_member_stops_after_one_sync_on_the_oldest_garage),
        ],
    )
}

/// These restart the operator, which would distort the times of the others.
pub(crate) fn withheld() -> Suite {
    Suite::parallel(
        options(),
        7,
        vec![
            test!(Soak, withheld::a_new_identity_withholds_the_stop),
            test!(Soak, withheld::a_hold_withholds_the_stop),
            test!(Soak, withheld::a_member_that_crashes_on_a_new_version_stops_the_rollout),
            test!(Soak, withheld::no_stop_is_allowed_while_a_member_accepts_a_deleted_key),
            test!(Soak, withheld::a_member_that_returns_and_refuses_blocks_withholds_the_stop),
            test!(Soak, withheld::another_file_system_withholds_the_stop),
            test!(Soak, withheld::lost_metadata_withholds_the_stop),
            test!(Soak, withheld::a_full_disk_withholds_the_stop),
            test!(Soak, withheld::a_refused_write_withholds_the_stop),
            test!(Soak, withheld::a_changed_layout_withholds_the_stop),
            test!(Soak, withheld::another_mode_withholds_the_stop),
            test!(Soak, withheld::neither_the_field_nor_a_new_operator_launches_or_restarts_anything),
        ],
    )
}

pub(crate) fn large() -> Suite {
    let options = bed::Options { optimized_garage: true, ..options() };
    Suite::sequence(options, vec![test!(Bench, restarts::a_site_with_many_objects_is_restarted_and_proven)])
}
