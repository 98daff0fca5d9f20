//! The I/O of a disk replacement.

use std::collections::BTreeSet;
use std::time::Duration;

use holdfast_crds::ids::Quoted;
use holdfast_crds::reports::conditions::ConditionType;
use holdfast_crds::reports::status::Time;
use holdfast_crds::resources::v1beta2::GarageCluster;
use kube::ResourceExt as _;
use tokio::runtime::Handle;
use tokio::time::Instant;

use super::memory::Memory;
use super::read::{self, Live};
use super::{Error, Shared, events, ledger_io};
use crate::act::{DEADLINE, FIELD_MANAGER};
use crate::decision::Decision;
use crate::decision::disk::{DiskMemory, DiskPlan, WRITE};
use crate::garage::missing_blocks::{self, Call, Object, State};
use crate::node_names::Places;
use crate::observe::Observation;
use crate::operations::replace_disk::successor::NAMED_OBJECTS;
use crate::operations::replace_disk::{Found, Work};
use crate::site_requests::{self, Api, Site};

/// The time for all reads of one decision.
const READS: Duration = Duration::from_secs(10);
/// The seconds after which the objects that lack a block are looked up again.
const LOOK_UP_AGAIN: i64 = 60;

fn api(shared: &Shared, cluster: &GarageCluster) -> Api {
    Api::new(shared.context.client.clone(), cluster.namespace().unwrap_or_default(), FIELD_MANAGER)
}

/// A10: looks up the objects that lack a block while a member hands over its data.
pub(super) async fn read_damaged(shared: &Shared, observation: &Observation, memory: &mut Memory, now: Time) {
    let is_missing = observation.garage.block_errors.values().flatten().any(|errors| errors.missing > 0);
    if !is_missing || observation.kubernetes.cluster.leaving_member().is_none() {
        memory.replace_disk.damaged = None;
        return;
    }
    let is_recent = |(at, _): &(Time, _)| (0..LOOK_UP_AGAIN).contains(&now.seconds_since(*at));
    let client = ledger_io::member(shared, observation, memory);
    let Some(client) = client.filter(|_| !memory.replace_disk.damaged.as_ref().is_some_and(is_recent)) else {
        return;
    };
    let look_up = move || {
        let call = async |call: Call| client.look_up(&call).await.map_err(|error| error.to_string());
        let report =
            async { tokio::time::timeout(READS, missing_blocks::collect(call, NAMED_OBJECTS)).await };
        Handle::current().block_on(report).unwrap_or_else(|_| Err("no answer in time".to_owned()))
    };
    // The compiler cannot show that a future with an asynchronous closure may move between threads.
    let blocks = match tokio::task::spawn_blocking(look_up).await.unwrap_or_else(|it| Err(it.to_string())) {
        Ok(report) => report.blocks,
        Err(why) => {
            tracing::warn!(why, "the objects that lack a block could not be looked up");
            Vec::new()
        }
    };
    let objects = blocks.into_iter().flat_map(|block| block.objects.unwrap_or_default());
    let name = |it: Object| {
        format!("{} in bucket {}", Quoted(&it.key), Quoted(it.bucket_names.first().unwrap_or(&it.bucket_id)))
    };
    let named: BTreeSet<String> = objects.filter(|it| it.state <= State::Unknown).map(name).collect();
    memory.replace_disk.damaged = Some((now, named.into_iter().collect()));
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
