//! Failed, full and restored disks on real kubelets, with the production waits. The sites of a test run side by side.
//!
//! `kubelet_claims`, `rolling_rebuild`, `small_site` and `content` run the short forms.

pub(crate) mod faults;
pub(crate) mod full;
mod machines;
pub(crate) mod restored;

use std::sync::Arc;

use futures::future::{FutureExt as _, join_all};
use holdfast_tests::bed::Bed;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;

use self::faults::Fault;
use self::machines::{Kind, Machines};

pub(crate) fn on_claims() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(Soak, each_failure_on_claims_is_named_and_repaired)])
}

pub(crate) fn in_a_pool() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(Soak, each_failure_in_a_pool_is_named_and_repaired)])
}

pub(crate) fn without_a_failure() -> Suite {
    Suite::long_on_real_kubelets(vec![test!(Soak, a_busy_a_full_and_a_restored_site_lose_nothing)])
}

async fn each_failure_on_claims_is_named_and_repaired(bed: Arc<Bed>) -> TestResult {
    each_failure(&bed, Kind::Claims).await
}

async fn each_failure_in_a_pool_is_named_and_repaired(bed: Arc<Bed>) -> TestResult {
    each_failure(&bed, Kind::Pool).await
}

async fn each_failure(bed: &Arc<Bed>, kind: Kind) -> TestResult {
    let machines = Machines::real(bed).await?;
    let all = Fault::ALL.map(|fault| Box::pin(faults::idle_and_under_writes(&machines, kind, fault)));
    join_all(all).await.into_iter().collect()
}

async fn a_busy_a_full_and_a_restored_site_lose_nothing(bed: Arc<Bed>) -> TestResult {
    let machines = Machines::real(&bed).await?;
    let all = [
        faults::heavy_writes_raise_no_alarm(&machines).boxed(),
        full::moves(&machines, 3).boxed(),
        restored::loses_no_block(&machines).boxed(),
    ];
    join_all(all).await.into_iter().collect()
}
