//! Access to buckets while their objects are renamed, moved, rotated and revoked, on a site with claims. Each test has its own namespaces.

mod identity;
mod isolation;
mod renames;
mod requests;
mod retirement;
mod revocation;
mod rotation;
pub(crate) mod tenant;

use holdfast_tests::suite::Suite;
use holdfast_tests::{bed, test};
use identity::{
    a_key_of_another_cluster_is_neither_adopted_nor_deleted,
    a_new_namespace_inherits_nothing_from_an_earlier_one_of_its_name,
    the_keys_of_an_earlier_release_keep_their_credentials,
};
use isolation::{
    a_label_does_not_defeat_the_withdrawal_of_a_grant,
    a_value_that_was_shown_as_an_id_is_removed_and_its_key_keeps_working,
    an_import_does_not_revive_a_key_with_access_to_other_buckets, an_import_shows_no_confidential_entry,
    nothing_in_the_losing_namespace_prevents_a_revocation,
};
use renames::{
    a_bucket_and_its_key_move_to_another_namespace_without_a_failed_request,
    a_bucket_is_renamed_without_a_failed_request, a_bucket_with_only_an_unfinished_upload_is_not_deleted,
    a_key_is_renamed_without_a_failed_request,
    a_key_that_is_renamed_while_the_operator_is_down_is_not_destroyed,
    a_mistyped_or_reverted_rename_destroys_no_key,
    a_retained_bucket_and_key_are_taken_up_again_by_their_namespace,
    without_consent_nothing_moves_and_nothing_is_destroyed,
};
use requests::{
    a_request_without_an_effect_is_reported_at_once_and_in_the_status,
    a_secret_stays_until_its_replacement_is_valid,
    an_expired_key_is_not_ready_and_its_rotation_gives_one_that_works,
    the_copy_of_imported_credentials_stays_until_garage_accepts_the_next,
};
use retirement::{
    a_later_namespace_does_not_get_a_deleted_key, a_pruned_key_stops_and_comes_back_unless_it_is_destroyed,
    a_site_that_returns_finishes_the_revocations_that_it_missed,
};
use revocation::{
    a_bucket_and_its_key_take_six_calls, a_key_is_derived_from_the_rpc_secret_that_the_site_uses,
    a_key_whose_deletion_is_slow_stops_working_first_and_is_deleted, a_revocation_goes_ahead_of_queued_work,
    a_revocation_needs_no_list_and_no_quorum_of_every_partition,
    admission_does_not_list_many_buckets_again_for_each_object,
    deleting_the_namespace_of_a_cluster_changes_nothing_in_garage,
};
use rotation::{
    a_changed_import_is_reported_and_rotated_on_request, a_key_is_rotated_without_a_failed_request,
};

pub(crate) fn suite() -> Suite {
    let tests = vec![
        test!(Ci, a_pruned_key_stops_and_comes_back_unless_it_is_destroyed),
        test!(Ci, a_later_namespace_does_not_get_a_deleted_key),
        test!(Ci, a_site_that_returns_finishes_the_revocations_that_it_missed),
        test!(Ci, a_key_is_renamed_without_a_failed_request),
        test!(Ci, a_bucket_is_renamed_without_a_failed_request),
        test!(Ci, a_bucket_and_its_key_move_to_another_namespace_without_a_failed_request),
        test!(Ci, a_mistyped_or_reverted_rename_destroys_no_key),
        test!(Ci, without_consent_nothing_moves_and_nothing_is_destroyed),
        test!(Ci, a_retained_bucket_and_key_are_taken_up_again_by_their_namespace),
        test!(Ci, a_bucket_with_only_an_unfinished_upload_is_not_deleted),
        test!(Ci, a_key_is_rotated_without_a_failed_request),
        test!(Ci, a_changed_import_is_reported_and_rotated_on_request),
        test!(Ci, a_label_does_not_defeat_the_withdrawal_of_a_grant),
        test!(Ci, nothing_in_the_losing_namespace_prevents_a_revocation),
        test!(Ci, an_import_shows_no_confidential_entry),
        test!(Soak, a_value_that_was_shown_as_an_id_is_removed_and_its_key_keeps_working),
        test!(Ci, an_import_does_not_revive_a_key_with_access_to_other_buckets),
        test!(Ci, deleting_the_namespace_of_a_cluster_changes_nothing_in_garage),
        test!(Ci, a_key_of_another_cluster_is_neither_adopted_nor_deleted),
        test!(Ci, a_new_namespace_inherits_nothing_from_an_earlier_one_of_its_name),
        test!(Ci, the_keys_of_an_earlier_release_keep_their_credentials),
        test!(Ci, an_expired_key_is_not_ready_and_its_rotation_gives_one_that_works),
        test!(Ci, a_secret_stays_until_its_replacement_is_valid),
        test!(Ci, the_copy_of_imported_credentials_stays_until_garage_accepts_the_next),
        test!(Ci, a_request_without_an_effect_is_reported_at_once_and_in_the_status),
        // Each of these has the site to itself.
        test!(Ci, a_bucket_and_its_key_take_six_calls),
        test!(Ci, a_key_whose_deletion_is_slow_stops_working_first_and_is_deleted),
        test!(Ci, a_revocation_goes_ahead_of_queued_work),
        test!(Ci, a_key_is_derived_from_the_rpc_secret_that_the_site_uses),
        test!(Ci, a_revocation_needs_no_list_and_no_quorum_of_every_partition),
        test!(Ci, a_key_that_is_renamed_while_the_operator_is_down_is_not_destroyed),
        test!(Ci, admission_does_not_list_many_buckets_again_for_each_object),
    ];
    Suite::parallel(bed::Options::default(), 3, tests)
}
