//! What other people's Nodes and budgets do to the operator and to a site.

use std::sync::Arc;
use std::time::Duration;

use holdfast_tests::bed::Bed;
use holdfast_tests::operator::{NAMESPACE, is_operator_request};
use holdfast_tests::suite::TestResult;
use holdfast_tests::times::let_pass;
use serde_json::json;

use super::{STEP_TIMEOUT, plugin, site};
use crate::steps::eventually;

pub(super) async fn the_only_nodes_that_can_run_the_operator_are_drained(bed: Arc<Bed>) -> TestResult {
    bed.kubectl(&["drain", "infra-1", "infra-2", "--force", "--timeout=3m"]).await?;
    bed.kubectl(&["uncordon", "infra-1", "infra-2"]).await?;
    bed.kubectl(&["-n", NAMESPACE, "rollout", "status", "deployment/garage-holdfast", "--timeout=5m"])
        .await?;
    Ok(bed.wait_serving(STEP_TIMEOUT).await?)
}

pub(super) async fn a_node_without_a_member_causes_no_reconcile(bed: Arc<Bed>) -> TestResult {
    const CHANGES: usize = 16;
    bed.wait_until_idle(&site(), STEP_TIMEOUT).await?;
    let mark = bed.audit_mark()?;
    for change in 0..CHANGES {
        bed.kubectl(&["label", "--overwrite", "node", "infra-1", &format!("change={change}")]).await?;
        // Closer changes would be merged into one reconcile.
        let_pass(Duration::from_millis(400)).await;
    }
    let reads = bed.audited_since(mark)?.into_iter().filter(|event| {
        is_operator_request(event)
            && event["verb"] == "get"
            && event["objectRef"]["resource"] == "garageclusters"
    });
    let reconciles = reads.count();
    assert!(reconciles < CHANGES / 2, "{reconciles} reconciles");
    Ok(())
}

pub(super) async fn a_second_budget_is_named_until_it_is_deleted(bed: Arc<Bed>) -> TestResult {
    let next = "wait -n objects site-a --for next --timeout 5m";
    plugin(&bed, next, 0).await?;
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "left-over", "namespace": "objects"},
                        "spec": {"maxUnavailable": 1, "selector": {}}});
    bed.apply(&budget.to_string()).await?;
    let named = eventually("status names the budget", async || {
        let status = bed.plugin(&["status", "-n", "objects", "site-a", "--view", "short"]).await?.out;
        let needs = status.split_once("Needs you").map_or("", |(_, rest)| rest);
        if needs.contains("left-over") { Ok(()) } else { Err(status.into()) }
    })
    .await;
    let waited = plugin(&bed, next, 3).await;
    bed.kubectl(&["-n", "objects", "delete", "poddisruptionbudget", "left-over"]).await?;
    named?;
    assert!(waited?.contains("left-over"));
    eventually("the next machine may go down", async || Ok(plugin(&bed, next, 0).await.map(drop)?)).await
}
