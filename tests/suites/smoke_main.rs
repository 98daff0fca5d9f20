//! The suite `smoke` as a program of its own, so that `make test` compiles no other suite.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![allow(dead_code, reason = "the program `suites` has the same modules, and reports what no suite uses")]

mod buckets {
    pub(crate) mod support;
}
mod smoke;
mod steps;

fn main() -> std::process::ExitCode {
    holdfast_tests::suite::main(vec![("smoke", smoke::suite())])
}
