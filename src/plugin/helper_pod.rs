//! Runs a Pod that changes files on the disks of a held member, and removes it.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{Resource, ResourceExt as _};
use serde_json::Value;
use tokio::time::Instant;

use crate::cluster::{Cluster, Namespaced};
use crate::{Failure, code};

/// The default image. Any other must provide the same tools.
pub const IMAGE: &str = "busybox:1.37";
/// Covers scheduling, attaching the volume and the image pull.
pub const DEADLINE_SECONDS: u32 = 300;
const POLL: Duration = Duration::from_secs(1);
/// How long the deletion of an object is awaited.
const DELETION: Duration = Duration::from_secs(120);

/// The name of the Pod. It is fixed, so that a command finds the Pod of an interrupted one.
pub fn name(member: &str) -> String {
    format!("{member}-metadata-edit")
}

/// Returns the Pod's termination message, or why it did not succeed. Without a `limit`, only its start has a deadline.
pub async fn run(
    api: &Cluster,
    pod: Value,
    limit: Option<Duration>,
) -> Result<Result<String, String>, Failure> {
    let pod: Pod = serde_json::from_value(pod).map_err(|error| {
        Failure::error(format!("the Pod that edits the metadata cannot be built: {error}"))
    })?;
    let name = api.create(&pod).await?.name_any();
    eprintln!("waiting for Pod {name}");
    let begun = Instant::now();
    let outcome = loop {
        let Some(pod) = api.get::<Pod>(&name).await? else { break Err("it was deleted".to_owned()) };
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        let limit =
            if phase == Some("Running") { limit } else { Some(Duration::from_secs(DEADLINE_SECONDS.into())) };
        if phase == Some("Succeeded") {
            let mut containers =
                pod.status.into_iter().filter_map(|status| status.container_statuses).flatten();
            break Ok(containers.find_map(|it| it.state?.terminated?.message).unwrap_or_default());
        }
        if phase == Some("Failed") || limit.is_some_and(|limit| begun.elapsed() > limit) {
            break Err(trouble(&pod));
        }
        tokio::time::sleep(POLL).await;
    };
    let removed = remove(api, &name).await;
    if outcome.is_ok() {
        removed?;
    }
    Ok(outcome)
}

/// A Pod that mounts a claim delays its deletion, also after it has ended.
pub async fn remove(api: &Cluster, name: &str) -> Result<(), Failure> {
    let Some(pod) = api.get::<Pod>(name).await? else { return Ok(()) };
    api.delete(&pod, None).await?;
    await_deletion(api, &pod).await
}

/// Waits until exactly this object is gone.
pub async fn await_deletion<K: Namespaced>(api: &Cluster, object: &K) -> Result<(), Failure> {
    let (name, deadline) = (object.name_any(), Instant::now() + DELETION);
    while let Some(left) = api.get::<K>(&name).await?.filter(|now| now.uid() == object.uid()) {
        if Instant::now() > deadline {
            return Err(Failure::with(
                code::TIMEOUT,
                format!(
                    "{} {name} is still being deleted after {} s (finalizers: {:?}). Check that its Node is up and that no other \
                     Pod uses the claim, then run the command again",
                    <K as Resource>::kind(&()),
                    DELETION.as_secs(),
                    left.finalizers()
                ),
            ));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// What a Pod's status says about why it has not succeeded.
pub fn trouble(pod: &Pod) -> String {
    let status = pod.status.clone().unwrap_or_default();
    let state = status
        .container_statuses
        .into_iter()
        .flatten()
        .find_map(|container| container.state)
        .unwrap_or_default();
    let of_conditions = status.conditions.into_iter().flatten().find_map(|condition| condition.message);
    let cause = state
        .terminated
        .and_then(|it| it.message)
        .or_else(|| state.waiting?.message)
        .or(status.message)
        .or(of_conditions);
    let cause = cause.unwrap_or_else(|| "its status gives no reason".to_owned());
    cause.split_whitespace().collect::<Vec<_>>().join(" ").trim_end_matches('.').to_owned()
}
