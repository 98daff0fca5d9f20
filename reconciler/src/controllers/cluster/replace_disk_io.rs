//! The I/O of a disk replacement.

use std::time::Duration;

use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use tokio::time::Instant;

use super::read::{self, Live};
use super::{Error, Shared, events};
use crate::act::{DEADLINE, FIELD_MANAGER};
use crate::decision::Decision;
use crate::decision::disk::{DiskMemory, DiskPlan, WRITE};
use crate::node_names::Places;
use crate::operations::replace_disk::{Found, Work};
use crate::site_requests::{self, Api, Site};

/// The time for all reads of one decision.
const READS: Duration = Duration::from_secs(10);

fn api(shared: &Shared, cluster: &GarageCluster) -> Api {
    Api::new(shared.context.client.clone(), cluster.namespace().unwrap_or_default(), FIELD_MANAGER)
}

/// Answers the needs of the disk replacement until it has none.
pub(super) async fn complete(
    shared: &Shared,
    mut decision: Decision,
    memory: &mut DiskMemory,
    now: Time,
) -> Decision {
    let (mut found, end) = (Box::<Found>::default(), Instant::now() + READS);
    while let Some((site, inquiry)) = decision.disk.need.take() {
        found.ask(inquiry, &api(shared, &site.cluster), &site, now, Some(end)).await;
        decision = decision.resume(site, &found, now);
    }
    if let Some(error) = &decision.disk.unread {
        tracing::warn!(%error, "the disk replacement waits");
    }
    memory.clone_from(&decision.disk.memory);
    decision
}

/// Performs the work after the status write, unless the requests have changed meanwhile. Returns whether anything has happened.
pub(super) async fn act(
    shared: &Shared,
    live: &Live,
    decided: &DiskPlan,
    memory: &mut DiskMemory,
    places: &Places,
) -> Result<bool, Error> {
    let kind = (ConditionType::DiskReplaced, "DiskReplacement");
    events::publish_new_reason(shared, live, kind, decided.condition.as_ref(), places).await?;
    let Some(work) = &decided.work else { return Ok(false) };
    let api = api(shared, &live.cluster);
    let Some(fresh) = read::live(&shared.context.client, &api.namespace, &live.cluster.name_any()).await?
    else {
        return Ok(false);
    };
    let (before, now) = (&live.cluster.metadata, &fresh.cluster.metadata);
    if (&before.uid, before.generation, &before.annotations) != (&now.uid, now.generation, &now.annotations) {
        return Ok(true);
    }
    match work {
        Work::Write(plan) => {
            let site = Site::new((*fresh.cluster).clone(), Vec::new());
            perform(shared, WRITE, async { api.write(&site, plan, false, false).await.map(drop) }, memory)
                .await?;
        }
        Work::Keep(_) => {}
        Work::Do(actions) => {
            for action in actions {
                if !perform(shared, &action.words(), action.perform(&api), memory).await?
                    && !action.is_optional()
                {
                    break;
                }
            }
        }
    }
    Ok(memory.failure.is_none())
}

/// Performs, logs and counts one change. Returns whether it was made.
async fn perform(
    shared: &Shared,
    change: &str,
    call: impl Future<Output = Result<(), site_requests::Error>>,
    memory: &mut DiskMemory,
) -> Result<bool, Error> {
    shared.context.may_write()?;
    let result = tokio::time::timeout(DEADLINE, Box::pin(call)).await;
    let result =
        result.unwrap_or_else(|_| Err(site_requests::Error::unavailable("the API server did not answer")));
    tracing::info!(change, error = result.as_ref().err().map(|it| it.what.as_str()), "disk replacement");
    let word = match &result {
        Ok(()) => "executed",
        Err(error) if error.kind == site_requests::ErrorKind::Unavailable => "unknown",
        Err(_) => "refused",
    };
    shared.context.actions.count(if change == WRITE { "patch" } else { change }, word);
    memory.failure = result.err().map(|error| (change.to_owned(), error.what));
    Ok(memory.failure.is_none())
}
