//! `kubectl holdfast replace-disk` on the simulated kubelet: interrupted, cancelled, mistyped, and for each kind of member.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod on_claims;
mod pool;
#[allow(dead_code, reason = "other suites use the rest")]
#[path = "../claims/steps.rs"]
mod steps;

use std::process::ExitCode;

use holdfast_tests::bed;
use holdfast_tests::load::Load;
use holdfast_tests::site::Member;
use holdfast_tests::{suite, test};
use on_claims::{
    a_cancelled_replacement_gives_the_member_its_old_volume_back,
    a_mistake_is_refused_before_anything_is_changed,
    a_replacement_that_is_killed_after_each_write_resumes_and_no_request_fails,
    status_tells_how_to_finish_a_replacement_whose_site_was_pruned,
};
use pool::{
    a_dead_disk_of_a_pool_is_swapped_while_the_command_waits,
    a_pool_member_whose_node_is_gone_moves_to_another,
};
use steps::{Admin, Result};

const OBJECTS: usize = 20;

fn main() -> ExitCode {
    suite::run(
        "replace_disk",
        &bed::Options { long_tests: true, ..bed::Options::default() },
        vec![
            test!(a_mistake_is_refused_before_anything_is_changed),
            test!(a_replacement_that_is_killed_after_each_write_resumes_and_no_request_fails),
            test!(a_cancelled_replacement_gives_the_member_its_old_volume_back),
            // `tests/run.sh` runs the rest beside these, in a test environment of its own.
            test!(status_tells_how_to_finish_a_replacement_whose_site_was_pruned),
            test!(a_dead_disk_of_a_pool_is_swapped_while_the_command_waits),
            test!(a_pool_member_whose_node_is_gone_moves_to_another),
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

/// Reads them back through the Pods that run now.
async fn read_back(admin: &Admin, load: &Load) -> Result<()> {
    let members = admin.site.members(&admin.bed).await?;
    load.store().set_endpoints(&members.iter().map(Member::s3).collect::<Vec<_>>());
    admin.read_back(load).await
}
