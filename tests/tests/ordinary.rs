//! `make ordinary` in short: one fixed plan for each kind of member, side by side. They are kept as text, because a new action changes
//! the plans of all seeds.

use std::process::ExitCode;
use std::sync::Arc;

use holdfast_tests::bed::{self, Bed};
use holdfast_tests::ordinary::{Plan, Player};
use holdfast_tests::suite::{self, TestResult};
use holdfast_tests::test;

const PLANS: [&str; 3] = [
    "group,budget,delete-claims size-typo:0 suspend:0 drain-all:0",
    "written rename-key:0 rename-bucket:0 rotate-key:0 restart-if-allowed:6",
    // The site is applied again while its old Pods still terminate (N41).
    "pool prune-site:21",
];

fn main() -> ExitCode {
    let options = bed::Options { long_tests: true, ..bed::Options::default() };
    suite::run("ordinary", &options, vec![test!(fixed_plans_of_ordinary_actions_break_no_invariant)])
}

async fn fixed_plans_of_ordinary_actions_break_no_invariant(bed: Arc<Bed>) -> TestResult {
    let plans = PLANS.into_iter().map(str::parse).collect::<Result<Vec<Plan>, _>>()?;
    Ok(Player::new(bed, plans.len()).await?.check(plans.into_iter()).await?)
}
