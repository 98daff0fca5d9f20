//! Disk replacements on the simulated kubelet: interrupted, cancelled, mistyped, and for each kind of member.

pub(crate) mod on_claims;
mod pool;

use crate::gateways::beside::gateways_scale_lose_a_disk_and_fall_behind_without_a_wrong_answer;
use crate::gateways::edge::an_edge_gateway_serves_a_garage_outside_of_kubernetes;
use crate::steps::{Admin, Result};
use holdfast_tests::bed;
use holdfast_tests::load::Load;
use holdfast_tests::suite::Suite;
use holdfast_tests::test;
use on_claims::{
    a_cancelled_replacement_gives_the_member_its_old_volume_back,
    a_mistake_is_refused_before_anything_is_changed,
    a_replacement_from_git_ends_although_the_operator_is_killed_at_each_step,
    status_tells_how_to_finish_a_replacement_whose_site_was_pruned,
};
use pool::{
    a_dead_disk_of_a_pool_is_swapped_while_the_command_waits,
    a_pool_member_whose_node_is_gone_moves_to_another,
};

const OBJECTS: usize = 20;

pub(crate) fn suite() -> Suite {
    Suite::sequence(
        bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(Ci, a_mistake_is_refused_before_anything_is_changed),
            test!(Ci, an_edge_gateway_serves_a_garage_outside_of_kubernetes),
            test!(Ci, gateways_scale_lose_a_disk_and_fall_behind_without_a_wrong_answer),
            test!(Ci, a_replacement_from_git_ends_although_the_operator_is_killed_at_each_step),
            test!(Soak, a_cancelled_replacement_gives_the_member_its_old_volume_back),
            test!(Soak, status_tells_how_to_finish_a_replacement_whose_site_was_pruned),
            test!(Soak, a_dead_disk_of_a_pool_is_swapped_while_the_command_waits),
            test!(Soak, a_pool_member_whose_node_is_gone_moves_to_another),
        ],
    )
}

/// Writes objects of one block each into a new bucket. Tests use different sizes, so that they share no block.
async fn write(admin: &Admin, bucket: &str, size: usize) -> Result<Load> {
    let members = admin.site.members(&admin.bed).await?;
    let load = Load::new(std::sync::Arc::new(admin.site.store(&members, bucket).await?));
    load.write(OBJECTS as u64, size).await?;
    Ok(load)
}
