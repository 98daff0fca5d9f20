//! Looks up the objects that a disk replacement names when a block is missing.

use std::collections::BTreeSet;

use holdfast_crds::ids::Quoted;
use holdfast_crds::reports::status::Time;
use tokio::runtime::Handle;

use super::memory::Memory;
use super::needs::READS;
use super::{Shared, ledger_io};
use crate::garage::missing_blocks::{self, Call, Object, State};
use crate::observe::Observation;
use crate::operations::replace_disk::successor::NAMED_OBJECTS;

/// The seconds after which the objects that lack a block are looked up again.
const LOOK_UP_AGAIN: i64 = 60;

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
