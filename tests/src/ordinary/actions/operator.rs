//! What happens to the operator.

use super::super::plan::Pick;
use super::super::world::World;
use super::{Action, any};
use crate::bed::NEXT_TAG;
use crate::error::Result;
use crate::operator::NAMESPACE;

pub(super) const ALL: &[Action] = &[
    action!("stop-operator", any, stop),
    action!("uninstall-operator", any, uninstall),
    action!("upgrade-operator", any, upgrade),
    action!("restart-operator", any, restart),
];

async fn stop(world: &mut World, _: Pick) -> Result<()> {
    world.begin_outage().await;
    world.run(&format!("kubectl -n {NAMESPACE} scale deployment {NAMESPACE} --replicas=0")).await?;
    world.pause(10).await;
    Ok(())
}

async fn uninstall(world: &mut World, _: Pick) -> Result<()> {
    world.begin_outage().await;
    world.recorder.note(&format!("helm uninstall {NAMESPACE} -n {NAMESPACE} --ignore-not-found --wait"));
    world
        .bed
        .helm(&["uninstall", NAMESPACE, "-n", NAMESPACE, "--ignore-not-found", "--wait", "--timeout", "3m"])
        .await
        .map(drop)
}

/// Changes the operator's image, which every new Pod of a member runs too. Also brings back an operator that is down.
async fn upgrade(world: &mut World, _: Pick) -> Result<()> {
    world.begin_outage().await;
    let images = world.get(&format!("deployments -n {NAMESPACE} -o jsonpath={{..image}}")).await?;
    let next = format!("image.tag={NEXT_TAG}");
    world.install_operator((!images.ends_with(NEXT_TAG)).then_some(next.as_str()).as_slice()).await
}

async fn restart(world: &mut World, _: Pick) -> Result<()> {
    world.begin_outage().await;
    world.run(&format!("kubectl -n {NAMESPACE} delete pods --all --grace-period=1")).await?;
    world.restore_operator().await
}
