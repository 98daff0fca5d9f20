//! `examples/gitops`, applied and checked by Flux's own libraries (`tests/flux`).

mod commits;
mod deletion;
mod repository;
mod requests;

use holdfast_tests::suite::Suite;
use holdfast_tests::{bed, test};

use self::commits::{
    a_bad_annotation_fails_the_commit_and_stores_nothing,
    a_bad_image_is_not_rolled_out_and_a_stopped_member_blocks_no_application,
    a_site_a_grant_and_a_key_apply_in_one_commit_and_do_not_drift,
    an_object_without_its_grant_gets_nothing_and_learns_nothing, an_unseen_or_broken_object_is_not_ready,
};
use self::deletion::{
    a_pruned_namespace_keeps_serving_also_without_the_operator,
    a_site_whose_namespace_was_deleted_names_its_volumes_and_returns, a_typo_with_force_deletes_nothing,
};
use self::requests::{
    a_cleanup_in_git_runs_once, a_disk_that_plain_kubectl_freed_stays_free_when_flux_comes,
    a_hold_survives_flux_whoever_set_it_and_is_released_manually,
    a_manual_change_of_a_size_from_git_gets_a_warning, a_restored_token_restarts_no_proof,
    a_used_revision_gets_a_warning_and_an_event,
};

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options::default(),
        vec![
            test!(Ci, a_site_a_grant_and_a_key_apply_in_one_commit_and_do_not_drift),
            test!(Ci, an_unseen_or_broken_object_is_not_ready),
            test!(Ci, an_object_without_its_grant_gets_nothing_and_learns_nothing),
            test!(Ci, a_bad_annotation_fails_the_commit_and_stores_nothing),
            test!(Ci, a_hold_survives_flux_whoever_set_it_and_is_released_manually),
            test!(Ci, a_manual_change_of_a_size_from_git_gets_a_warning),
            test!(Ci, a_used_revision_gets_a_warning_and_an_event),
            test!(Ci, a_restored_token_restarts_no_proof),
            test!(Ci, a_cleanup_in_git_runs_once),
            test!(Soak, a_disk_that_plain_kubectl_freed_stays_free_when_flux_comes),
            test!(Ci, a_typo_with_force_deletes_nothing),
            test!(Ci, a_pruned_namespace_keeps_serving_also_without_the_operator),
            test!(Ci, a_bad_image_is_not_rolled_out_and_a_stopped_member_blocks_no_application),
            test!(Ci, a_site_whose_namespace_was_deleted_names_its_volumes_and_returns),
        ],
    )
}
