//! `make ordinary` in short: one fixed plan for each kind of member, side by side. They are kept as text, because a new action changes
//! the plans of all seeds.

use std::sync::Arc;

use holdfast_tests::bed::{self, Bed, assets};
use holdfast_tests::ordinary::{Plan, Player};
use holdfast_tests::site::Site;
use holdfast_tests::suite::{Suite, TestResult};
use holdfast_tests::test;

const PLANS: [&str; 5] = [
    "group,budget,delete-claims size-typo:0 suspend:0 drain-all:0",
    "written rename-key:0 rename-bucket:0 rotate-key:0 restart-if-allowed:6",
    "pool prune-site:21",
    "group request-disk:1",
    "group,single upgrade-operator:0 image-typo:2 hold:0 rollout:0",
];

pub(crate) fn suite() -> Suite {
    let options = bed::Options { long_tests: true, ..bed::Options::default() };
    Suite::sequence(
        options,
        vec![
            test!(Soak, fixed_plans_of_ordinary_actions_break_no_invariant),
            test!(Soak, a_pool_that_is_applied_again_while_its_old_pods_terminate_starts),
        ],
    )
}

async fn fixed_plans_of_ordinary_actions_break_no_invariant(bed: Arc<Bed>) -> TestResult {
    let plans = PLANS.into_iter().map(str::parse).collect::<Result<Vec<Plan>, _>>()?;
    Ok(Player::new(bed, plans.len()).await?.check(plans.into_iter()).await?)
}

/// A finalizer keeps the old Pods until their Nodes are active again, which a plan achieves only by chance.
async fn a_pool_that_is_applied_again_while_its_old_pods_terminate_starts(bed: Arc<Bed>) -> TestResult {
    bed.ensure_operator().await?;
    let site = Site::new(assets::GARAGE);
    site.prepare(&bed).await?;
    bed.apply(&site.manifest()?).await?;
    site.wait_up(&bed).await?;
    let kubectl = format!("kubectl -n {}", site.namespace);
    let old: Vec<String> = site.members(&bed).await?.iter().map(|it| format!("pod/{}", it.pod)).collect();
    let old = old.join(" ");
    let set_finalizers = |finalizers: &str| {
        format!(r#"{kubectl} patch {old} --type=merge -p '{{"metadata":{{"finalizers":{finalizers}}}}}'"#)
    };
    bed.shell(&set_finalizers(r#"["example.org/slow"]"#)).await?;
    bed.shell(&format!("{kubectl} delete garagecluster {} --timeout=5m", site.name)).await?;
    let set = format!("daemonset/{}-storage-{}", site.name, site.pools[0].name);
    bed.shell(&format!("{kubectl} wait {set} --for=delete --timeout=5m")).await?;
    bed.shell(&format!("{kubectl} wait {old} --for=jsonpath={{.metadata.deletionTimestamp}} --timeout=5m"))
        .await?;

    bed.apply(&site.manifest()?).await?;
    bed.shell(&format!("{kubectl} wait {set} --for=create --timeout=5m")).await?;
    bed.shell(&format!(
        "{kubectl} wait {set} --for=jsonpath={{.status.desiredNumberScheduled}}=3 --timeout=5m"
    ))
    .await?;
    bed.shell(&set_finalizers("null")).await?;
    Ok(site.wait_up(&bed).await?)
}
