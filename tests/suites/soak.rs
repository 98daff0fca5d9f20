//! `make soak` in short: one disruption after the other, on a site under load, and nothing lost.

use std::sync::Arc;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::soak::{self, Options};
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;

pub(crate) fn suite() -> Suite {
    Suite::sequence(bed::Options::default(), vec![test!(Soak, minutes_of_disruptions_lose_no_object)])
}

async fn minutes_of_disruptions_lose_no_object(bed: Arc<Bed>) -> TestResult {
    // The seed that kills the leader and the API server, changes the layout, cuts a node off, rotates the certificates
    // and swaps a disk.
    soak::run(bed, &Options { minutes: 3, seed: 359, garage: assets::GARAGE.to_owned() }).await?;
    Ok(())
}
