//! Admission, conversion and certificates, called by a real API server through the Service of the chart.

mod cases;
mod certificates;
mod conversion;
mod flux;
mod grants;
mod nulls;
mod support;
mod unserved;
mod verdict;

use cases::{
    every_case_gets_its_verdict_from_the_real_api_server,
    the_installed_webhooks_answer_at_once_without_a_leader,
    the_printed_crds_applied_over_those_of_the_chart_leave_conversion_alone,
};
use certificates::{
    a_killed_replica_is_replaced_and_no_certificate_is_refused,
    a_stale_bundle_in_one_of_the_two_places_is_repaired, an_idle_leader_does_not_read_the_bundles,
    certificates_rotate_under_load_without_a_failed_request,
};
use conversion::{
    a_list_of_500_objects_is_whole_in_both_versions_with_one_damaged,
    a_manifest_moves_to_v1beta2_by_server_side_apply,
    a_terminating_object_keeps_its_finalizers_in_both_versions,
    a_v1beta1_client_edits_an_object_with_pools_and_a_gateway_and_nothing_is_lost,
    an_unknown_version_and_a_damaged_carrier_fail_by_name, conversion_answers_while_the_api_server_is_down,
};
use flux::a_hold_by_plain_kubectl_gets_a_warning_that_flux_reverts_it;
use grants::lint_predicts_what_a_grant_allows;
use holdfast_tests::suite::Suite;
use holdfast_tests::{admission_cases, bed, test};
use nulls::lint_names_exactly_the_nulls_that_a_server_side_apply_refuses;
use unserved::an_object_stored_as_v1alpha1_survives_an_upgrade_and_no_conversion_fails;

pub(crate) fn suite() -> Suite {
    Suite::scenario(
        bed::Options::default(),
        vec![
            // There is no leader until the certificate tests, so only the webhooks touch the objects.
            test!(Ci, the_installed_webhooks_answer_at_once_without_a_leader),
            test!(Ci, an_object_stored_as_v1alpha1_survives_an_upgrade_and_no_conversion_fails),
            test!(Ci, lint_names_exactly_the_nulls_that_a_server_side_apply_refuses),
            test!(Ci, lint_predicts_what_a_grant_allows),
            test!(Ci, every_case_gets_its_verdict_from_the_real_api_server),
            test!(Ci, a_hold_by_plain_kubectl_gets_a_warning_that_flux_reverts_it),
            test!(Ci, a_v1beta1_client_edits_an_object_with_pools_and_a_gateway_and_nothing_is_lost),
            test!(Ci, a_manifest_moves_to_v1beta2_by_server_side_apply),
            test!(Ci, a_list_of_500_objects_is_whole_in_both_versions_with_one_damaged),
            test!(Ci, a_terminating_object_keeps_its_finalizers_in_both_versions),
            test!(Ci, an_unknown_version_and_a_damaged_carrier_fail_by_name),
            test!(Ci, conversion_answers_while_the_api_server_is_down),
            test!(Ci, the_printed_crds_applied_over_those_of_the_chart_leave_conversion_alone),
            test!(Soak, an_idle_leader_does_not_read_the_bundles),
            test!(Ci, a_stale_bundle_in_one_of_the_two_places_is_repaired),
            test!(Ci, certificates_rotate_under_load_without_a_failed_request),
            test!(Ci, a_killed_replica_is_replaced_and_no_certificate_is_refused),
        ],
    )
}
