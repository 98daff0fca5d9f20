//! Failed, full and restored disks on real kubelets, with the production waits. The sites of a test run side by side.
//!
//! `kubelet_claims`, `rolling_rebuild`, `small_site` and `content` run the short forms.

pub(crate) mod faults;
pub(crate) mod full;
mod machines;
pub(crate) mod restored;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::future::{BoxFuture, FutureExt as _, join_all};
use holdfast_tests::bed::Bed;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;

use self::faults::Fault;
use self::machines::{Kind, Machines};

pub(crate) fn with_failures() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(
        Soak,
        each_failure_is_named_and_repaired_on_claims_and_in_a_pool
    )])
}

pub(crate) fn without_a_failure() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(Soak, a_busy_a_full_and_a_restored_site_lose_nothing)])
}

async fn each_failure_is_named_and_repaired_on_claims_and_in_a_pool(bed: Arc<Bed>) -> TestResult {
    let machines = Machines::real(&bed).await?;
    let cases = Fault::ALL.into_iter().flat_map(|fault| [(Kind::Claims, fault), (Kind::Pool, fault)]);
    side_by_side(
        cases.map(|(kind, fault)| faults::idle_and_under_writes(&machines, kind, fault).boxed()).collect(),
    )
    .await
}

/// A failure is printed at once, and the other sites continue.
async fn side_by_side(sites: Vec<BoxFuture<'_, TestResult>>) -> TestResult {
    let mut each = Vec::new();
    for site in sites {
        each.push(async move {
            let ended = AssertUnwindSafe(site)
                .catch_unwind()
                .await
                .unwrap_or_else(|_| Err("an assertion has failed".into()));
            if let Err(error) = &ended {
                println!("a site has failed: {error}");
            }
            ended
        });
    }
    join_all(each).await.into_iter().collect()
}

async fn a_busy_a_full_and_a_restored_site_lose_nothing(bed: Arc<Bed>) -> TestResult {
    let machines = Machines::real(&bed).await?;
    side_by_side(vec![
        faults::heavy_writes_raise_no_alarm(&machines).boxed(),
        full::moves(&machines, 3).boxed(),
        restored::loses_no_block(&machines).boxed(),
    ])
    .await
}
