//! Steps that a procedure of the manual must not lose, because it leads to a dead end without them.

use rstest::rstest;

#[rstest]
#[case::a_member_on_claims_is_stopped_before_its_version_is_reset(
    "upgrade-garage.md",
    &["\"suspended\":true", "patch statefulset", "\"replicas\":0", "\"newestVersion\"", "\"suspended\":false"]
)]
#[case::the_taint_of_a_dead_node_is_removed_again(
    "replace-steps.md",
    &["## The Node is gone", "out-of-service=nodeshutdown", "node.kubernetes.io/out-of-service-"]
)]
#[case::the_way_back_to_an_old_volume_announces_how_its_hold_ends(
    "replace-special-cases.md",
    &["## Go back to an old volume", "`NotProven`", "patch persistentvolume"]
)]
fn a_procedure_has_its_steps_in_order(#[case] page: &str, #[case] steps: &[&str]) {
    let text = std::fs::read_to_string(super::root().join("docs/src").join(page)).unwrap();
    let mut rest = text.as_str();
    for step in steps {
        rest = rest.split_once(step).unwrap_or_else(|| panic!("{page} lacks {step} at its place")).1;
    }
}
