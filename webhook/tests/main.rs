//! The tests of the server over real connections.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod bad_input;
mod common;
mod floods;
mod memory;
mod serving;
mod slow_clients;

#[test]
#[ignore = "helper: the server of the other tests, which start it themselves"]
fn serves_for_the_other_tests() {
    common::process::serve();
}
