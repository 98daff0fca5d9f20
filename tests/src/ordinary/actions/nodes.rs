//! What happens to machines and Pods.

use nix::sys::signal::Signal;

use super::super::plan::Pick;
use super::super::world::{MINUTE, World};
use super::{Action, any};
use crate::error::Result;

pub(super) const ALL: &[Action] = &[
    action!("power-cut", any, power_cut),
    action!("crash", any, crash),
    action!("delete-pod", any, delete_pod),
    action!("unlabel-node", any, unlabel_node),
    action!("delete-node", any, delete_node),
    action!("restore-nodes", any, restore_nodes),
];

async fn power_cut(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    world.force_on(&node)?;
    world.power(&node, false).await?;
    if pick.coin() {
        world.pause(20).await;
        world.power(&node, true).await?;
        world.force_on(&node)?;
    } else {
        world.noticed_within(2 * MINUTE);
    }
    Ok(())
}

/// Garage is killed, and restarts in the same Pod.
async fn crash(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(pod) = world.pod_of(&member).await? else { return Ok(()) };
    world.force_on(&pod.node)?;
    world.recorder.note(&format!("# kill Garage in {}", pod.pod));
    if let Err(error) = world.bed.agent(&pod.node)?.signal(&world.site.namespace, &pod.pod, Signal::SIGKILL) {
        world.recorder.note_refusal(&error);
    }
    Ok(())
}

async fn delete_pod(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(pod) = world.pod_of(&member).await? else { return Ok(()) };
    world.force_on(&pod.node)?;
    world.kubectl(&format!("delete pod {} --wait=false", pod.pod)).await.map(drop)
}

async fn unlabel_node(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    let label = format!("bed/{}", world.site.namespace);
    world.must(&format!("kubectl label node {node} {label}-")).await?;
    world.undo.push(format!("kubectl label --overwrite node {node} {label}="));
    world.noticed_within(MINUTE / 2);
    Ok(())
}

/// A Node is deleted, and its machine joins again after a reboot. The new Node lacks the labels and annotations of the old one.
async fn delete_node(world: &mut World, mut pick: Pick) -> Result<()> {
    let member = world.member(&mut pick);
    let Some(node) = world.node_of(&member).await? else { return Ok(()) };
    world.force_on(&node)?;
    world.power(&node, false).await?;
    world.must(&format!("kubectl delete node {node}")).await?;
    // Kubernetes deletes the Pods of a missing Node after about a minute.
    world.pause(*pick.of(&[5, 70])).await;
    world.power(&node, true).await?;
    world.force_on(&node)?;
    world.must(&format!("kubectl wait --for=create node/{node} --timeout=2m")).await?;
    let label = format!("kubectl label --overwrite node {node} bed/{}=", world.site.namespace);
    if pick.coin() {
        world.must(&label).await?;
    } else {
        world.undo.push(label);
    }
    world.noticed_within(MINUTE);
    Ok(())
}

async fn restore_nodes(world: &mut World, _: Pick) -> Result<()> {
    world.restore_nodes().await
}
