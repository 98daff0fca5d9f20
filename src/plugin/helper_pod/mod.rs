//! Runs a Pod that changes files on the disks of a held member, and removes it.

#[cfg(test)]
pub(crate) mod tests;

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{Resource, ResourceExt as _};
use tokio::time::Instant;

use self::spec::CONTAINER;
use crate::Failure;
use crate::cluster::{Cluster, Namespaced};
pub(crate) use holdfast_reconciler::operations::replace_disk::helper_pod::*;
use holdfast_terminal::code;

/// [`DEADLINE_SECONDS`] as a duration.
pub(crate) const DEADLINE: Duration = Duration::from_secs(DEADLINE_SECONDS as u64);
/// For how long a pull may fail. The kubelet tries it three times by then.
const PULL: Duration = Duration::from_secs(45);
pub(crate) const POLL: Duration = Duration::from_secs(1);
/// How long the deletion of an object is awaited.
const DELETION: Duration = Duration::from_secs(120);

/// Returns the container's termination message, or why it did not succeed. `limit` applies once it runs.
pub(crate) async fn run(
    api: &Cluster,
    pod: &Pod,
    limit: Duration,
) -> Result<Result<String, String>, Failure> {
    let name = api.create(pod).await?.name_any();
    eprintln!("waiting for Pod {name}");
    let begun = Instant::now();
    let outcome = loop {
        let Some(pod) = api.get::<Pod>(&name).await? else { break Err("it was deleted".to_owned()) };
        let waited = begun.elapsed();
        match State::of(Some(&pod), CONTAINER) {
            State::Passed => {
                break Ok(state::container(&pod, CONTAINER)
                    .terminated
                    .and_then(|end| end.message)
                    .unwrap_or_default());
            }
            State::Absent => break Err("it was deleted".to_owned()),
            State::Running if waited > limit => {
                break Err(format!("it has not finished within {} s", limit.as_secs()));
            }
            State::Running => {}
            State::NoImage(_) if waited > PULL => break Err(state::no_image(&pod, CONTAINER)),
            State::Refused(_) | State::Failed(_) => break Err(state::trouble(&pod, CONTAINER)),
            _ if waited > DEADLINE => break Err(state::trouble(&pod, CONTAINER)),
            _ => {}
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
pub(crate) async fn remove(api: &Cluster, name: &str) -> Result<(), Failure> {
    let Some(pod) = api.get::<Pod>(name).await? else { return Ok(()) };
    api.delete(&pod).await?;
    await_deletion(api, &pod).await
}

/// Waits until exactly this object is gone.
pub(crate) async fn await_deletion<K: Namespaced>(api: &Cluster, object: &K) -> Result<(), Failure> {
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
