//! Actions that take a budget or the plugin at its word.

use super::super::invariants::Invariant;
use super::super::plan::{Pick, Trait};
use super::super::world::{MINUTE, World};
use super::{Action, any, claims};
use crate::error::{Error, Result};

pub(super) const ALL: &[Action] = &[
    action!("drain", claims, drain),
    action!("drain-all", claims, drain_all),
    action!("restart-if-allowed", any, restart_if_allowed),
];

/// A drain that a budget lets through is safe. With the budget off, or a site that cannot spare the Node, the manual promises that only
/// during a hold.
async fn drain_node(world: &mut World, node: &str) -> Result<bool> {
    world.await_notice().await;
    let has_spare_node = ![Trait::Single, Trait::Crowded].into_iter().any(|it| world.shape.has(it));
    let is_guarded = world.spec("/storage/podDisruptionBudget/enabled").as_bool().unwrap_or(has_spare_node)
        || ["Stopped", "SafeToService"].contains(&world.reason("NodeLocalOutOfService").await?.as_str());
    if world.is_operator_down() || !is_guarded {
        world.clients()?.force();
    }
    let line = format!("kubectl drain {node} --ignore-daemonsets --delete-emptydir-data --timeout=12s");
    let is_drained = world.run(&line).await?.is_some();
    // An eviction that was granted just before the timeout takes a moment.
    world.pause(3).await;
    Ok(is_drained)
}

async fn drain(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    drain_node(world, &node).await?;
    if pick.below(3) == 0 {
        world.run(&format!("kubectl uncordon {node}")).await?;
    }
    Ok(())
}

/// As an upgrade tool does: one Node after another, each kept out for a while if its drain succeeds.
async fn drain_all(world: &mut World, _: Pick) -> Result<()> {
    for node in world.lane.nodes.clone() {
        let is_used =
            !world.get(&format!("pods --field-selector=spec.nodeName={node} -o name")).await?.is_empty();
        if is_used {
            if drain_node(world, &node).await? {
                world.pause(30).await;
            }
            world.run(&format!("kubectl uncordon {node}")).await?;
        }
    }
    Ok(())
}

/// Takes the plugin at its word: the site keeps its quorum, and the member returns.
async fn restart_if_allowed(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    world.await_notice().await;
    if !world.holdfast("wait", "--for next --timeout 20s").await? {
        return Ok(());
    }
    let Some(pod) = world.pod_of(&member).await? else { return Ok(()) };
    if pick.coin() && world.json(&format!("node {}", pod.node)).await?["spec"]["unschedulable"] != true {
        world.kubectl(&format!("delete pod {}", pod.pod)).await?;
    } else {
        world.power(&pod.node, false).await?;
        world.pause(30).await;
        world.power(&pod.node, true).await?;
    }
    world.pause(10).await;
    let returns =
        || async { world.pod_of(&member).await?.ok_or_else(|| Error::other("its Pod does not run")) };
    if let Err(error) = world.retry(2 * MINUTE, returns).await {
        world.recorder.fail(Invariant::Safe, format!("{member} was allowed to go down, but {error} again"));
    }
    Ok(())
}
